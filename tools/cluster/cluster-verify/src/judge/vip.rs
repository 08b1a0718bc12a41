//! Whether the API answers at the virtual addresses, and one balancer holds each.

use std::net::IpAddr;

use load_balancing_records::{Vip, VipVerdict};
use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, api, joined, rule};
use crate::ask::Server;

const API: Rule =
    rule("vip-api", Severity::Critical, "kubelets and kubectl reach the API at the virtual address")
        .fix("vip-status and lb-stats on the balancers");
const HOLDER: Rule = rule("vip-holder", Severity::Critical, "exactly one balancer must hold the address")
    .fix("vip-status on the balancers");

pub(super) fn judge(
    platform: &Platform,
    servers: &[Server],
    told: Option<&[(Option<String>, Vip)]>,
) -> Vec<Finding> {
    if platform.network.vips.is_empty() {
        let why = "the platform has no virtual address";
        return vec![API.not_applicable(CLUSTER, why), HOLDER.not_applicable(CLUSTER, why)];
    }
    let mut found: Vec<_> = servers.iter().map(|server| api::ready(&API, server)).collect();
    found.extend(platform.network.vips.iter().map(|vip| holder(platform, *vip, told)));
    found
}

fn holder(platform: &Platform, vip: IpAddr, told: Option<&[(Option<String>, Vip)]>) -> Finding {
    let target = vip.to_string();
    let Some(told) = told else {
        let why = "the balancers were not checked: pass the output of vip-status with --vip";
        return HOLDER.not_applicable(&target, why);
    };
    let about: Vec<_> = told.iter().filter(|(_, record)| record.vip == vip).collect();
    let name = |host: &Option<String>| host.clone().unwrap_or_else(|| "a balancer".to_owned());
    let holders: Vec<_> = about.iter().filter(|(_, r)| r.local).map(|(host, _)| name(host)).collect();
    let silent: Vec<_> = platform
        .balancers()
        .filter(|host| !about.iter().any(|(who, _)| who.as_ref() == Some(&host.name)))
        .map(|host| host.name.as_str())
        .collect();
    let any = |verdict| about.iter().any(|(_, record)| record.verdict == verdict);
    let strangers: Vec<_> = holders
        .iter()
        .filter(|name| platform.host(name).is_some_and(|host| !host.has_role(platform::Role::Lb)))
        .collect();
    let fail = || HOLDER.finding(&target, Status::Fail);
    let finding = if about.is_empty() {
        HOLDER.unknown(&target, "no record for it")
    } else if any(VipVerdict::Duplicate) || holders.len() > 1 {
        fail().with_current(if holders.is_empty() { "several hold it".to_owned() } else { joined(&holders) })
    } else if any(VipVerdict::Stale) {
        fail().with_current(format!("{}, although its keepalived is not master", joined(&holders)))
    } else if !strangers.is_empty() {
        fail().with_current(format!("{}, no balancer", joined(strangers)))
    } else if any(VipVerdict::One) {
        let who =
            if holders.is_empty() { "one machine that was not asked".to_owned() } else { joined(&holders) };
        HOLDER.finding(&target, Status::Pass).with_current(who)
    } else if silent.is_empty() || any(VipVerdict::None) {
        fail().with_current("nobody")
    } else {
        HOLDER.unknown(&target, &format!("{} reported nothing", joined(silent)))
    };
    finding.with_expected("one balancer")
}
