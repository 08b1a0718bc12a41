//! Checks that the API responds at each virtual address, and that exactly one balancer holds the address.

use std::net::IpAddr;

use load_balancing_records::{Vip, VipVerdict};
use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, api, comma_list, rule};
use crate::snapshot::ApiServer;

const API: Rule =
    rule("vip-api", Severity::Critical, "kubelets and kubectl reach the API at the virtual address")
        .fix("vip-status and lb-stats on the balancers");
const HOLDER: Rule = rule("vip-holder", Severity::Critical, "exactly one balancer must hold the address")
    .fix("vip-status on the balancers");

pub(super) fn check(
    platform: &Platform,
    servers: &[ApiServer],
    vip_records: Option<&[(Option<String>, Vip)]>,
) -> Vec<Finding> {
    if platform.network.vips.is_empty() {
        let reason = "the platform has no virtual address";
        return vec![API.not_applicable(CLUSTER, reason), HOLDER.not_applicable(CLUSTER, reason)];
    }
    let mut findings: Vec<_> = servers.iter().map(|server| api::check_ready(&API, server)).collect();
    findings.extend(platform.network.vips.iter().map(|vip| check_holder(platform, *vip, vip_records)));
    findings
}

fn check_holder(platform: &Platform, vip: IpAddr, vip_records: Option<&[(Option<String>, Vip)]>) -> Finding {
    let target = vip.to_string();
    let Some(vip_records) = vip_records else {
        let reason = "the balancers were not checked: pass the output of vip-status with --vip";
        return HOLDER.not_applicable(&target, reason);
    };
    let matching: Vec<_> = vip_records.iter().filter(|(_, record)| record.vip == vip).collect();
    let name = |host: &Option<String>| host.clone().unwrap_or_else(|| "a balancer".to_owned());
    let holders: Vec<_> = matching.iter().filter(|(_, r)| r.local).map(|(host, _)| name(host)).collect();
    let unreported: Vec<_> = platform
        .balancers()
        .filter(|host| !matching.iter().any(|(reporter, _)| reporter.as_ref() == Some(&host.name)))
        .map(|host| host.name.as_str())
        .collect();
    let has_verdict = |verdict| matching.iter().any(|(_, record)| record.verdict == verdict);
    let non_balancers: Vec<_> = holders
        .iter()
        .filter(|name| platform.host(name).is_some_and(|host| !host.has_role(platform::Role::Lb)))
        .collect();
    let fail = || HOLDER.finding(&target, Status::Fail);
    let finding = if matching.is_empty() {
        HOLDER.unknown(&target, "no record for it")
    } else if has_verdict(VipVerdict::Duplicate) || holders.len() > 1 {
        fail().with_current(if holders.is_empty() {
            "several hold it".to_owned()
        } else {
            comma_list(&holders)
        })
    } else if has_verdict(VipVerdict::Stale) {
        fail().with_current(format!("{}, although its keepalived is not master", comma_list(&holders)))
    } else if !non_balancers.is_empty() {
        fail().with_current(format!("{}, no balancer", comma_list(non_balancers)))
    } else if has_verdict(VipVerdict::One) {
        let holder = if holders.is_empty() {
            "one machine that was not asked".to_owned()
        } else {
            comma_list(&holders)
        };
        HOLDER.finding(&target, Status::Pass).with_current(holder)
    } else if unreported.is_empty() || has_verdict(VipVerdict::None) {
        fail().with_current("nobody")
    } else {
        HOLDER.unknown(&target, &format!("{} reported nothing", comma_list(unreported)))
    };
    finding.with_expected("one balancer")
}
