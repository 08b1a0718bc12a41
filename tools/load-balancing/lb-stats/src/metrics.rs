//! Converts haproxy's servers and processes to metric records and a Prometheus textfile.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;

use balancer::haproxy::{LbServer, LbWorker, WorkerRole};
use cli::Context;
use files::Attributes;
use monitoring_records::Metric;

/// Name, unit and help text of every metric.
const METRIC_DEFINITIONS: [(&str, Option<&str>, &str); 9] = [
    ("lb_server_up", None, "1 if the server gets new sessions, else 0"),
    ("lb_server_sessions", None, "Sessions the server has now"),
    ("lb_server_rate", Some("1/s"), "New sessions in the last second"),
    ("lb_server_check_failures_total", None, "Health checks that failed since the process began"),
    ("lb_server_downtime_seconds_total", Some("s"), "Time the server was down since the process began"),
    ("lb_server_last_change_seconds", Some("s"), "Time since the server's status changed"),
    ("lb_backend_up", None, "Servers of the backend that get new sessions"),
    ("lb_old_workers", None, "Worker processes from before a reload"),
    ("lb_failed_reloads", None, "Reloads in a row that failed"),
];

/// Builds the metrics of the servers and processes. Values that haproxy did not report are omitted.
pub(crate) fn collect(servers: &[LbServer], workers: &[LbWorker]) -> Vec<Metric> {
    let time = cli::rfc3339(SystemTime::now()).to_string();
    let metric = |name: &str, target: String, labels: &[(&str, &str)], value: u64| Metric {
        name: name.to_owned(),
        target,
        #[expect(clippy::cast_precision_loss, reason = "counts stay below 2^53")]
        value: Some(value as f64),
        unit: METRIC_DEFINITIONS
            .iter()
            .find(|entry| entry.0 == name)
            .and_then(|entry| entry.1)
            .map(str::to_owned),
        labels: labels.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned())).collect(),
        time: time.clone(),
        ..Metric::default()
    };

    let mut metrics = Vec::new();
    for server in servers {
        let values = [
            Some(u64::from(server.status.accepts_sessions())),
            Some(server.sessions),
            server.rate,
            server.check_failures,
            server.downtime_s,
            server.last_change_s,
        ];

        let labels = [("backend", server.backend.as_str()), ("server", server.server.as_str())];
        for ((name, ..), value) in METRIC_DEFINITIONS.iter().zip(values) {
            let target = format!("{}/{}", server.backend, server.server);
            metrics.extend(value.map(|value| metric(name, target, &labels, value)));
        }
    }

    let backends: BTreeSet<_> = servers.iter().map(|server| server.backend.as_str()).collect();
    for backend in backends {
        let servers_up =
            servers.iter().filter(|server| server.backend == backend && server.status.accepts_sessions());
        metrics.push(metric(
            "lb_backend_up",
            backend.to_owned(),
            &[("backend", backend)],
            servers_up.count() as u64,
        ));
    }

    if let Some(master) = workers.iter().find(|process| process.role == WorkerRole::Master) {
        let old_workers = workers.iter().filter(|process| process.role == WorkerRole::OldWorker).count();
        metrics.push(metric("lb_old_workers", "haproxy".into(), &[], old_workers as u64));
        let failed_reloads = master.failed_reloads.unwrap_or_default();
        metrics.push(metric("lb_failed_reloads", "haproxy".into(), &[], failed_reloads));
    }
    metrics
}

/// Writes metrics as a Prometheus textfile.
pub(crate) fn write(file: &Path, metrics: &[Metric]) -> cli::Result<()> {
    files::replace(file, textfile(metrics).as_bytes(), &Attributes::mode(0o644)).context("writing metrics")
}

fn textfile(metrics: &[Metric]) -> String {
    let mut page = cli::exposition::MetricsPage::new(cli::exposition::Format::Prometheus);
    for (name, _, help) in METRIC_DEFINITIONS {
        let series = metrics.iter().filter(|metric| metric.name == name);
        let series = series.filter_map(|metric| Some((&metric.labels, metric.value?)));
        page.add_family(&format!("bareplane_{name}"), help, series);
    }
    page.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omits_unknown_values_and_groups_the_textfile_by_name() {
        let stats_output = "S.3.1.0.pxname.1:K:str:api\nS.3.1.1.svname.1:K:str:cp1\nS.3.1.4.scur.1:M:u32:2\nS.3.1.17.status.1:S:str:UP\n";
        let stats_output = format!(
            "{stats_output}{}",
            stats_output.replace(".3.1.", ".3.2.").replace("cp1", "cp2").replace("UP", "DOWN")
        );
        let servers = balancer::haproxy::parse_servers(&stats_output).unwrap();
        let metrics = collect(&servers, &[]);
        assert!(metrics.iter().all(|metric| metric.name != "lb_server_rate"));

        assert_eq!(
            textfile(&metrics),
            "# HELP bareplane_lb_server_up 1 if the server gets new sessions, else 0
# TYPE bareplane_lb_server_up gauge
bareplane_lb_server_up{backend=\"api\",server=\"cp1\"} 1
bareplane_lb_server_up{backend=\"api\",server=\"cp2\"} 0
# HELP bareplane_lb_server_sessions Sessions the server has now
# TYPE bareplane_lb_server_sessions gauge
bareplane_lb_server_sessions{backend=\"api\",server=\"cp1\"} 2
bareplane_lb_server_sessions{backend=\"api\",server=\"cp2\"} 2
# HELP bareplane_lb_backend_up Servers of the backend that get new sessions
# TYPE bareplane_lb_backend_up gauge
bareplane_lb_backend_up{backend=\"api\"} 1
"
        );
    }
}
