//! Lints the lines that keepalived refuses, skips or replaces with a default.

use std::ops::RangeInclusive;

use conf::keepalived::{Config, IssueKind, Node};

use super::{Instance, rules};
use crate::VrrpVersion;
use crate::lint::Report;

/// keepalived exits if one of these has no value.
const KEYWORDS_WITH_VALUE: [&str; 12] = [
    "state",
    "interface",
    "virtual_router_id",
    "priority",
    "advert_int",
    "mcast_src_ip",
    "unicast_src_ip",
    "auth_type",
    "auth_pass",
    "interval",
    "weight",
    "fall",
];

const RANGES: [(&str, RangeInclusive<i32>); 4] =
    [("priority", 1..=255), ("weight", -254..=254), ("fall", 1..=i32::MAX), ("rise", 1..=i32::MAX)];

pub(super) fn lint(config: &Config, report: &mut Report) {
    for issue in &config.issues {
        let line = Some(issue.line);
        let keyword = &issue.keyword;
        match issue.kind {
            IssueKind::UnknownKeyword => {
                report.add_finding(&rules::UNKNOWN_KEYWORD, line, keyword);
                if keyword.starts_with("vrrp_instance") {
                    report.add_finding(&rules::NO_ADDRESS, line, "the instance is skipped");
                }
            }
            IssueKind::InvalidName => {
                report.add_finding(&rules::NO_ADDRESS, line, "the instance needs one name of its own");
            }
            IssueKind::MissingOpenBrace => {
                report.add_finding(&rules::BRACES, line, format!("no `{{` after {keyword}"));
            }
            IssueKind::UnclosedBlock => {
                report.add_finding(&rules::BRACES, line, format!("{keyword} is not closed"));
            }
        }
    }

    let blocks = config.find("vrrp_instance").chain(config.find("vrrp_script"));
    for block in blocks.flat_map(|block| [Some(block), block.get("authentication")]).flatten() {
        for node in block.nodes() {
            lint_value(node, report);
        }
    }
}

fn lint_value(node: &Node, report: &mut Report) {
    let keyword = node.keyword();
    let value = node.word(1);
    let is_valid = match RANGES.iter().find(|(name, _)| *name == keyword) {
        Some((_, range)) => value.parse().is_ok_and(|number| range.contains(&number)),
        None if keyword == "state" => matches!(value, "MASTER" | "BACKUP"),
        None if keyword == "advert_int" => value.parse::<f64>().is_ok_and(|seconds| seconds >= 0.01),
        None => true,
    };

    if value.is_empty() && KEYWORDS_WITH_VALUE.contains(&keyword) {
        report.add_finding(&rules::REFUSED, Some(node.line), format!("`{keyword}` has no value"));
    } else if !is_valid && !value.contains("${_") {
        report.add_finding(&rules::INVALID_VALUE, Some(node.line), node.statement());
    }
}

/// Lints the settings without which an instance does not start, or holds no address.
pub(super) fn lint_required(instance: &Instance, report: &mut Report) {
    let node = instance.node;
    let line = Some(node.line);
    let is_address =
        |entry: &Node| Instance::address_of(entry).is_some() || entry.statement().contains("${_");
    for entry in node.values("virtual_ipaddress").filter(|entry| !is_address(entry)) {
        report.add_finding(
            &rules::NO_ADDRESS,
            Some(entry.line),
            format!("`{}` is not an address", entry.keyword()),
        );
    }

    if instance.is_strict() && instance.is_unicast() {
        report.add_finding(&rules::REFUSED, line, "strict mode does not allow unicast_peer");
    }

    // What is missing may be in a file that was not read.
    if instance.config.is_partial {
        return;
    }
    if !instance.vrid().parse::<u8>().is_ok_and(|id| id > 0) {
        report.add_finding(&rules::REFUSED, line, "no virtual_router_id from 1 to 255");
    }
    if node.get("interface").is_none() && (!instance.is_unicast() || instance.source_address().is_none()) {
        report.add_finding(&rules::REFUSED, line, "no interface");
    }

    if !instance.addresses().is_empty() || node.get("no_virtual_ipaddress").is_some() {
        return;
    }

    // An instance can also move routes, or run a script that moves a cloud's address.
    let other_effects =
        ["virtual_ipaddress_excluded", "virtual_routes", "virtual_rules", "notify", "notify_master"];
    let has_other_effect = other_effects.iter().any(|keyword| node.get(keyword).is_some());
    if instance.version == VrrpVersion::V3 || instance.is_strict() {
        report.add_finding(&rules::REFUSED, line, "no virtual address");
    } else if !has_other_effect && node.values("virtual_ipaddress").next().is_none() {
        report.add_finding(&rules::NO_ADDRESS, line, "no virtual address");
    }
}
