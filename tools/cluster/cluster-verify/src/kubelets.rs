//! The check `kubelets`: the metrics of each ready node's kubelet, through the API server.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use cli::Context;
use cluster_records::alarms::Origin;
use cluster_records::subject::{Component, Subject};
use kubernetes::{Client, Node};
use records::Finding;

use crate::checks::{failure, no_response, warning};
use crate::components::CLIENT_ERRORS;
use crate::rates::Limit::{PerMinute, Slower};
use crate::rates::{RateRule, Rates, samples};

const MAX_PARALLEL: usize = 32;
const WARNING_PERCENT: f64 = 85.0;
const FULL_PERCENT: f64 = 97.0;
const RULES: &[RateRule] = &[
    RateRule::new(
        "kubelet-runtime",
        "kubelet_pleg_relist_duration_seconds_bucket",
        Slower(10.0),
        "listings of containers",
    ),
    RateRule::new(
        "kubelet-pod-start",
        "kubelet_pod_start_sli_duration_seconds_bucket",
        Slower(60.0),
        "pod starts",
    ),
    RateRule::new(
        "kubelet-client-renewal",
        "kubelet_certificate_manager_client_expiration_renew_errors",
        PerMinute(0.0),
        "failed renewals of its client certificate",
    ),
    RateRule::new(
        "kubelet-server-renewal",
        "kubelet_server_expiration_renew_errors",
        PerMinute(0.0),
        "failed renewals of its serving certificate",
    ),
    CLIENT_ERRORS,
];

pub(crate) fn check(client: &Client, rates: &mut Rates, deadline: Instant) -> cli::Result<Vec<Finding>> {
    let mut nodes: Vec<Node> = client.list("/api/v1/nodes", "", deadline).context("listing the nodes")?;
    nodes.retain(Node::is_ready);
    let shared = Mutex::new((rates, Vec::new()));
    let check_node = |node: &Node| {
        let page = client.metrics(&format!("{}/proxy/metrics", Node::path(&node.metadata.name)), deadline);
        let target =
            Subject::Component { component: Component::Kubelet, host: &node.metadata.name }.to_string();
        let (rates, findings) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);

        match page {
            Ok(page) => {
                let reference = Some(Origin::Kubelet(&node.metadata.name).to_reference());
                let own = [rates.judge(&target, &page, RULES), check_volumes(&page)].concat();
                findings.extend(
                    own.into_iter().map(|finding| Finding { reference: reference.clone(), ..finding }),
                );
            }
            Err(error) => {
                findings
                    .push(no_response(&target, format!("it does not respond to the API server: {error}")));
            }
        }
    };

    thread::scope(|scope| {
        for share in nodes.chunks(nodes.len().div_ceil(MAX_PARALLEL).max(1)) {
            scope.spawn(|| share.iter().for_each(&check_node));
        }
    });

    let (_, mut findings) = shared.into_inner().unwrap_or_else(PoisonError::into_inner);
    findings.sort_by_key(|finding| (finding.target.clone(), finding.check.clone()));

    // Several nodes may have the same volume.
    findings.dedup_by(|later, first| (&later.target, &later.why) == (&first.target, &first.why));
    Ok(findings)
}

fn check_volumes(page: &str) -> Vec<Finding> {
    let by_claim = |suffix: &str| -> BTreeMap<_, _> {
        samples(page, &format!("kubelet_volume_stats_{suffix}"))
            .map(|sample| {
                (
                    format!("{}/pvc/{}", sample.label("namespace"), sample.label("persistentvolumeclaim")),
                    sample.value,
                )
            })
            .collect()
    };

    let mut findings = Vec::new();
    for (kind, [free, used, total]) in [
        ("space", ["available_bytes", "used_bytes", "capacity_bytes"]),
        ("inodes", ["inodes_free", "inodes_used", "inodes"]),
    ] {
        let free = by_claim(free);
        let used = by_claim(used);

        // The kubelet reports zero for what a driver leaves out, as for a block device.
        let has_figures =
            |claim: &String, total: f64| total > 0.0 && used.get(claim).is_none_or(|used| *used > 0.0);
        for (claim, total) in by_claim(total).into_iter().filter(|(claim, total)| has_figures(claim, *total))
        {
            let percent = free.get(&claim).map_or(0.0, |free| 100.0 * (1.0 - free / total));
            let report = if percent >= FULL_PERCENT { failure } else { warning };
            if percent >= WARNING_PERCENT {
                findings.push(report("volume-full", &claim, format!("it uses {percent:.0} % of its {kind}")));
            }
        }
    }

    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_judged_by_space_and_inodes_unless_it_has_none() {
        let figures = [("db", [2, 100, 10, 100]), ("nfs", [50, 100, 0, 0])];
        let lines = figures.iter().flat_map(|(claim, values)| {
            let names = ["available_bytes", "capacity_bytes", "inodes_free", "inodes"].iter().zip(values);
            names.map(move |(name, value)| format!("kubelet_volume_stats_{name}{{namespace=\"shop\",persistentvolumeclaim=\"{claim}\"}} {value}\n"))
        });

        assert_eq!(
            check_volumes(&lines.collect::<String>()),
            [
                failure("volume-full", "shop/pvc/db", "it uses 98 % of its space"),
                warning("volume-full", "shop/pvc/db", "it uses 90 % of its inodes")
            ]
        );
    }
}
