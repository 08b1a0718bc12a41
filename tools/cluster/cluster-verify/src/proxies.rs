//! Judges haproxy's queues, errors and limits.

use cluster_records::subject::{Component, Subject};
use records::Finding;

use crate::checks::warning;
use crate::rates::Rates;

const MAX_QUEUED: f64 = 10.0;
const MAX_QUEUE_TIME_MS: f64 = 10_000.0;
const MAX_SESSION_SHARE: f64 = 0.8;
const MAX_ERRORS_PER_MINUTE: f64 = 60.0;

/// Judges the response to `show stat typed`.
pub(crate) fn check(host: &str, statistics: &str, rates: &mut Rates) -> Vec<Finding> {
    let mut findings = Vec::new();
    for fields in balancer::haproxy::parse_statistics(statistics) {
        let [proxy, object] = ["pxname", "svname"].map(|name| fields.get(name).copied().unwrap_or_default());
        let [queued, queue_time_ms, sessions, limit, connection_errors, response_errors] =
            ["qcur", "qtime", "scur", "slim", "econ", "eresp"]
                .map(|name| fields.get(name).and_then(|value| value.parse().ok()).unwrap_or(0.0));
        let name = format!("{proxy}/{object}");
        let target =
            Subject::Component { component: Component::Haproxy { proxy: Some(&name) }, host }.to_string();

        if queued > MAX_QUEUED || queue_time_ms > MAX_QUEUE_TIME_MS {
            findings.push(warning(
                "proxy-queue",
                &target,
                format!("it has {queued} connections waiting, for {queue_time_ms} ms on average"),
            ));
        }
        if object == "FRONTEND" && limit > 0.0 && sessions > limit * MAX_SESSION_SHARE {
            findings.push(warning(
                "proxy-sessions",
                &target,
                format!("it uses {sessions} of its {limit} sessions"),
            ));
        }

        // A backend's counters include those of its servers.
        if object == "BACKEND"
            && let Some((errors, minutes)) =
                rates.increase(target.clone(), connection_errors + response_errors)
            && errors / minutes > MAX_ERRORS_PER_MINUTE
        {
            findings.push(warning(
                "proxy-errors",
                &target,
                format!("it had {errors} failed connections and responses in {minutes:.0} min"),
            ));
        }
    }

    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_queues_and_new_errors_warn() {
        let mut rates = Rates::default();
        let found = [(0.0, 80, 10, 5000), (60.0, 81, 11, 5061)].map(|(now, sessions, queued, errors)| {
            rates.advance(now);
            let statistics = format!(
                "F.2.0.1.svname.1:KNSV:str:FRONTEND\nF.2.0.4.scur.1:MGP:u32:{sessions}\nF.2.0.6.slim.1:CLP:u32:100\n\
                 B.3.0.1.svname.1:KNSV:str:BACKEND\nB.3.0.2.qcur.1:MGP:u32:{queued}\nB.3.0.14.eresp.1:MCP:u64:{errors}\n"
            );
            crate::checks::comma_list(check("lb1", &statistics, &mut rates).iter().map(|finding| &finding.check))
        });
        assert_eq!(found, ["", "proxy-sessions, proxy-queue, proxy-errors"]);
    }
}
