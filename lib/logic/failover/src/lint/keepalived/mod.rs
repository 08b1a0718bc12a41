//! Lints a keepalived.conf that moves a virtual address between load balancers.

mod instance;
mod rules;

use std::net::IpAddr;

use conf::keepalived::{Config, Node};
pub(super) use instance::{Instance, TrackDefinitions, TrackEntry};

use super::{Report, script};
use crate::VrrpVersion;

/// Returns the node's own addresses, from the `unicast_src_ip` of its instances.
pub(super) fn local_addresses(config: &Config) -> Vec<IpAddr> {
    Instance::all_in_config(config).iter().filter_map(Instance::source_address).collect()
}

pub(super) fn lint(config: &Config, report: &mut Report) {
    let track_definitions = TrackDefinitions::from_config(config);
    for node in config.find("vrrp_script") {
        lint_vrrp_script(node, report);
    }
    let instances = Instance::all_in_config(config);
    for (index, instance) in instances.iter().enumerate() {
        lint_election(instance, report);
        lint_tracking(instance, &track_definitions, report);
        if let Some(earlier_instance) = instances[..index].iter().find(|other| instance.is_same_router(other))
        {
            let line = instance.node.get("virtual_router_id").unwrap_or(instance.node).line;
            let current_setting =
                format!("as in {}, line {}", earlier_instance.node.statement(), earlier_instance.node.line);
            report.add_finding(&rules::DUPLICATE_VRID, Some(line), current_setting);
        }
    }
    if !instances.is_empty() {
        lint_global_defs(config, &instances, report);
    }
}

fn lint_vrrp_script(node: &Node, report: &mut Report) {
    if let Some(command) = node.get("script") {
        script::lint_command(command.word(1), command.line, report);
    }
    let integer_setting = |name: &str| node.get(name).and_then(|value| value.word(1).parse::<u32>().ok());
    if let Some(interval) = node.get("interval").filter(|_| integer_setting("interval").is_none()) {
        report.add_finding(&rules::INTERVAL_FRACTION, Some(interval.line), interval.statement());
    }
    let interval = integer_setting("interval").unwrap_or(1);
    let fall = integer_setting("fall").unwrap_or(1);
    if interval.saturating_mul(fall) > 3 {
        let line = node.get("fall").or(node.get("interval")).unwrap_or(node).line;
        let current_setting =
            format!("interval {interval} x fall {fall} = {} s", interval.saturating_mul(fall));
        report.add_finding(&rules::DETECTION_SLOW, Some(line), current_setting);
    }
    if let Some(timeout) =
        node.get("timeout").filter(|_| integer_setting("timeout").is_some_and(|timeout| timeout > interval))
    {
        report.add_finding(&rules::SCRIPT_TIMEOUT, Some(timeout.line), timeout.statement());
    }
    if node.get("init_fail").is_none() {
        report.add_finding(&rules::INIT_FAIL, Some(node.line), node.statement());
    }
}

/// Lints the settings that decide which node becomes master, and how fast.
fn lint_election(instance: &Instance, report: &mut Report) {
    let node = instance.node;
    if let Some(authentication) = node.get("authentication") {
        report.add_finding(&rules::AUTHENTICATION, Some(authentication.line), authentication.statement());
    }
    if node.get("unicast_peer").is_none() {
        report.add_finding(&rules::MULTICAST, Some(node.line), "no unicast_peer");
    }
    let advert = node.get("advert_int");
    let advert_line = Some(advert.unwrap_or(node).line);
    let current_setting = advert.map_or("advert_int 1, by default".into(), Node::statement);
    if instance.version == VrrpVersion::V2 {
        if !instance.advert_ms.is_multiple_of(1000) {
            report.add_finding(&rules::ADVERT_FRACTION, advert_line, &current_setting);
        }
        report.add_finding(&rules::VERSION_2, Some(node.line), "version 2");
    }
    if instance.advert_ms >= 1000 {
        report.add_finding(&rules::ADVERT_SLOW, advert_line, current_setting);
    }
    let skew = instance.timing().skew_ms();
    if skew > 150.0 {
        let line = node.get("priority").unwrap_or(node);
        report.add_finding(
            &rules::SKEW_TIME_LONG,
            Some(line.line),
            format!("{}: {skew:.0} ms", line.statement()),
        );
    }
    if let Some(state) = node.get("state").filter(|state| state.word(1) == "MASTER") {
        let rule = if instance.nopreempt() { &rules::MASTER_NOPREEMPT } else { &rules::STATE_MASTER };
        report.add_finding(rule, Some(state.line), state.statement());
    }
    let addresses = instance.addresses();
    if let Some((line, address)) =
        addresses.iter().find(|(_, address)| address.is_ipv4() != addresses[0].1.is_ipv4())
    {
        report.add_finding(&rules::MIXED_ADDRESS_FAMILIES, Some(*line), address.to_string());
    }
}

/// Lints how the instance detects a failed haproxy.
fn lint_tracking(instance: &Instance, definitions: &TrackDefinitions, report: &mut Report) {
    let track_entries = instance.track_entries();
    for track in track_entries.iter().filter(|track| matches!(track.kind, "track_script" | "track_file")) {
        let weight = definitions.weight(track);
        if weight != 0 && instance.priority == 255 {
            report.add_finding(
                &rules::OWNER_IGNORES_WEIGHT,
                Some(track.node.line),
                format!("weight {weight} and priority 255"),
            );
        } else if weight != 0 && instance.nopreempt() {
            report.add_finding(
                &rules::WEIGHT_NOPREEMPT,
                Some(track.node.line),
                format!("weight {weight} and nopreempt"),
            );
        } else if weight != 0 && track.kind == "track_script" {
            report.add_finding(&rules::WEIGHT_SLOW, Some(track.node.line), format!("weight {weight}"));
        }
    }
    let line = Some(instance.node.line);
    let find_track = |kind: &str| track_entries.iter().find(|track| track.kind == kind);
    if !["track_script", "track_file", "track_process", "track_bfd"]
        .iter()
        .any(|kind| find_track(kind).is_some())
    {
        report.add_finding(&rules::HAPROXY_UNTRACKED, line, "");
    }
    if let Some(track) = find_track("track_file").filter(|_| find_track("track_script").is_none()) {
        report.add_finding(&rules::TRACK_FILE_ALONE, Some(track.node.line), track.node.statement());
    }
    if let Some(track) = find_track("track_process") {
        report.add_finding(&rules::TRACK_PROCESS, Some(track.node.line), track.node.statement());
    }
}

fn lint_global_defs(config: &Config, instances: &[Instance], report: &mut Report) {
    let globals: Vec<_> = config.find("global_defs").collect();
    let global_setting = |name: &str| globals.iter().rev().find_map(|node| node.get(name));
    let line = globals.last().map(|node| node.line);
    let has_scripts = config.find("vrrp_script").next().is_some();
    if has_scripts
        && (global_setting("enable_script_security").is_none() || global_setting("script_user").is_none())
    {
        report.add_finding(&rules::SCRIPT_SECURITY, line, "");
    }
    if global_setting("vrrp_garp_master_refresh").is_none()
        && instances.iter().all(|i| i.node.get("garp_master_refresh").is_none())
    {
        report.add_finding(&rules::GARP_REFRESH, line, "");
    }
    if global_setting("vrrp_higher_prio_send_advert").is_none()
        && instances.iter().all(|i| i.node.get("higher_prio_send_advert").is_none())
    {
        report.add_finding(&rules::SPLIT_BRAIN_REPAIR, line, "");
    }
    if let Some(node) = global_setting("vrrp_rt_priority") {
        report.add_finding(&rules::REALTIME_RELOAD, Some(node.line), node.statement());
    }
    // The address owner, and an instance with `accept`, still receive packets in strict mode.
    let accepts =
        |i: &Instance| i.priority == 255 || i.version == VrrpVersion::V3 && i.node.get("accept").is_some();
    if let Some(strict) = global_setting("vrrp_strict").filter(|_| !instances.iter().all(accepts)) {
        report.add_finding(&rules::VRRP_STRICT, Some(strict.line), strict.statement());
    }
    let has_subsecond_adverts = instances.iter().any(|instance| instance.advert_ms < 1000);
    if has_subsecond_adverts
        && global_setting("vrrp_priority").or_else(|| global_setting("vrrp_rt_priority")).is_none()
    {
        report.add_finding(&rules::PROCESS_PRIORITY_UNSET, line, "");
    }
}
