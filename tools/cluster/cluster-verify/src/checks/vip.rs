//! Checks that the API responds at each virtual address, and that exactly one balancer holds the address.

use std::net::IpAddr;

use cluster_records::{Vip, VipVerdict};
use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER_TARGET, api, comma_list, rule};
use crate::snapshot::ApiServer;

const VIP_API_RULE: Rule =
    rule("vip-api", Severity::Critical, "kubelets and kubectl reach the API at the virtual address")
        .failure("the API does not answer at the virtual address")
        .fix("vip-status and lb-stats on the balancers");
const VIP_HOLDER_RULE: Rule =
    rule("vip-holder", Severity::Critical, "exactly one balancer must hold the address")
        .failure("no balancer holds the address, or several do")
        .fix("vip-status on the balancers");

pub(super) fn check(
    platform: &Platform,
    servers: &[ApiServer],
    vip_records: Option<&[(Option<String>, Vip)]>,
) -> Vec<Finding> {
    if platform.network.vips.is_empty() && platform.api_endpoint().is_none() {
        let reason = "the platform has no virtual address";
        return vec![
            VIP_API_RULE.not_applicable(CLUSTER_TARGET, reason),
            VIP_HOLDER_RULE.not_applicable(CLUSTER_TARGET, reason),
        ];
    }

    let mut findings: Vec<_> = servers.iter().map(|server| api::check_ready(&VIP_API_RULE, server)).collect();
    if platform.has_balancers() {
        findings.extend(platform.network.vips.iter().map(|vip| check_holder(platform, *vip, vip_records)));
    } else {
        findings.push(VIP_HOLDER_RULE.not_applicable(CLUSTER_TARGET, "no host has the role lb"));
    }
    findings
}

fn check_holder(platform: &Platform, vip: IpAddr, vip_records: Option<&[(Option<String>, Vip)]>) -> Finding {
    let target = vip.to_string();
    let Some(vip_records) = vip_records else {
        let reason = "the balancers were not checked: pass the output of vip-status with --vip";
        return VIP_HOLDER_RULE.not_applicable(&target, reason);
    };
    let address_records: Vec<_> = vip_records.iter().filter(|(_, record)| record.vip == vip).collect();
    let host_label = |host: &Option<String>| host.clone().unwrap_or_else(|| "a balancer".to_owned());
    let holders: Vec<_> =
        address_records.iter().filter(|(_, r)| r.local).map(|(host, _)| host_label(host)).collect();

    let unreported_balancers: Vec<_> = platform
        .balancers()
        .filter(|host| !address_records.iter().any(|(reporter, _)| reporter.as_ref() == Some(&host.name)))
        .map(|host| host.name.as_str())
        .collect();

    let has_verdict = |verdict| address_records.iter().any(|(_, record)| record.verdict == verdict);
    let non_balancers: Vec<_> = holders
        .iter()
        .filter(|host_label| platform.host(host_label).is_some_and(|host| !host.has_role(platform::Role::Lb)))
        .collect();
    let failed_finding = || VIP_HOLDER_RULE.finding(&target, Status::Fail);
    let finding = if address_records.is_empty() {
        VIP_HOLDER_RULE.unknown(&target, "no record for it")
    } else if has_verdict(VipVerdict::Duplicate) || holders.len() > 1 {
        failed_finding().with_current(if holders.is_empty() {
            "several hold it".to_owned()
        } else {
            comma_list(&holders)
        })
    } else if has_verdict(VipVerdict::Stale) {
        failed_finding()
            .with_current(format!("{}, although its keepalived is not master", comma_list(&holders)))
    } else if !non_balancers.is_empty() {
        failed_finding().with_current(format!("{}, no balancer", comma_list(non_balancers)))
    } else if has_verdict(VipVerdict::One) {
        let holder = if holders.is_empty() {
            "one machine that was not asked".to_owned()
        } else {
            comma_list(&holders)
        };
        VIP_HOLDER_RULE.finding(&target, Status::Pass).with_current(holder)
    } else if unreported_balancers.is_empty() || has_verdict(VipVerdict::None) {
        failed_finding().with_current("nobody")
    } else {
        VIP_HOLDER_RULE.unknown(&target, &format!("{} reported nothing", comma_list(unreported_balancers)))
    };
    finding.with_expected("one balancer")
}
