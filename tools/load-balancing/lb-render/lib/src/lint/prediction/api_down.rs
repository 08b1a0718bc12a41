//! Predicts whether applications keep the virtual address while no API server responds.

use cluster_records::Prediction;
use records::{Finding, Severity};

use super::node::VrrpNode;
use super::probe::ProbeResult;
use super::{VirtualRouter, matching_haproxy_config, servers, vrrp_nodes};
use crate::lint::rule::{Rule, warn};
use crate::lint::{ParsedFiles, Report, pair};

const CASE: &str = "api-down";
const NEEDS_API: Rule = warn(
    "check-needs-api",
    Severity::High,
    [
        "a check that passes while haproxy can serve applications",
        "without an API server every node releases the address, and the applications behind it go down too",
        "use ha-vipcheck with --fallback-url and --peer-url, or check only haproxy",
        "ha-vipcheck(1)",
    ],
);

/// Returns the checks that can release the address, with their results. A weight lowers all priorities alike.
fn results(node: &VrrpNode) -> impl Iterator<Item = (&str, &ProbeResult)> {
    node.checks.iter().filter(|check| check.weight == 0).map(|check| (&*check.name, &check.when_api_down))
}

fn failing_check(node: &VrrpNode) -> Option<&str> {
    results(node).find(|(_, result)| matches!(result, ProbeResult::Fails(_))).map(|(name, _)| name)
}

pub(super) fn predict(router: &VirtualRouter, master: usize) -> Prediction {
    let holders = Some(vec![router.nodes[master].name.clone()]);
    let prediction = |after, why: &str| router.unknown_prediction(CASE, holders.clone(), after, why);
    if router.nodes.iter().all(|node| failing_check(node).is_some()) {
        return Prediction {
            unknown: false,
            formula: "no end".into(),
            ..prediction(Some(Vec::new()), NEEDS_API.reason)
        };
    }

    match results(&router.nodes[master]).find(|(_, result)| !matches!(result, ProbeResult::Passes(_))) {
        Some((_, ProbeResult::Unknown(reason))) => prediction(None, reason),
        Some(_) => prediction(None, "the holder releases the address, and the other nodes have other checks"),
        None => {
            Prediction { fate: prediction(holders.clone(), "").fate, ..crate::address_stays_without_api() }
        }
    }
}

pub(in crate::lint) fn lint(tool: &str, parsed_files: &ParsedFiles, findings: &mut Vec<Finding>) {
    for members in pair::group_by_router(&parsed_files.keepalived_configs) {
        let nodes = vrrp_nodes(&members, parsed_files);
        let Some(checks) = nodes.iter().map(failing_check).collect::<Option<Vec<_>>>() else { continue };
        let addresses: Vec<_> = super::virtual_addresses(&members).collect();

        for ((file, instance), check) in members.iter().zip(checks) {
            let config = matching_haproxy_config(file, parsed_files);
            if config.is_some_and(|config| servers::serves_applications(config, &addresses)) {
                let mut report = Report { tool, file: &file.name, findings };
                report.add_finding(
                    &NEEDS_API,
                    Some(instance.node.line),
                    format!("{check} needs an API server"),
                );
            }
        }
    }
}
