//! Lints a keepalived.conf that moves a virtual address between load balancers.

mod instance;
mod rules;
mod syntax;
mod tracking;

use std::net::IpAddr;

use conf::keepalived::{Config, Node};
pub(super) use instance::Instance;
pub(super) use tracking::Track;

use super::{Report, script};
use crate::VrrpVersion;

/// Returns the node's own addresses, from the `unicast_src_ip` of its instances.
pub(super) fn local_addresses(config: &Config) -> Vec<IpAddr> {
    Instance::all_in_config(config).iter().filter_map(Instance::source_address).collect()
}

pub(super) fn lint(config: &Config, report: &mut Report) {
    syntax::lint(config, report);
    for node in config.find("vrrp_script") {
        lint_vrrp_script(node, report);
    }

    let instances = Instance::all_in_config(config);
    for (index, instance) in instances.iter().enumerate() {
        lint_election(instance, report);
        syntax::lint_required(instance, report);
        lint_tracking(instance, report);
        lint_accept(instance, report);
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
        script::lint_invocation(command, report);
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
    if !instance.is_unicast() {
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
fn lint_tracking(instance: &Instance, report: &mut Report) {
    let tracks = Track::all_of(instance);
    for track in &tracks {
        let line = Some(track.node.line);
        let weight = track.weight;
        let has_weight = weight != 0 && track.kind != "track_bfd";

        if let Some(reason) = &track.ignored_because {
            report.add_finding(&rules::TRACK_IGNORED, line, reason);
        } else if has_weight && instance.priority == 255 {
            report.add_finding(
                &rules::OWNER_IGNORES_WEIGHT,
                line,
                format!("weight {weight} and priority 255"),
            );
        } else if has_weight && !instance.preempts() {
            report.add_finding(&rules::WEIGHT_NOPREEMPT, line, format!("weight {weight} and nopreempt"));
        } else if has_weight && track.kind == "track_script" {
            report.add_finding(&rules::WEIGHT_SLOW, line, format!("weight {weight}"));
        }
    }

    // With virtual servers the kernel balances, so there is no process to track.
    let config = instance.config;
    if tracks.is_empty() && !config.is_partial && config.find("virtual_server").next().is_none() {
        report.add_finding(&rules::HAPROXY_UNTRACKED, Some(instance.node.line), "");
    }

    let find_track = |kind: &str| tracks.iter().find(|track| track.kind == kind);
    if let Some(track) = find_track("track_file")
        && find_track("track_script").is_none()
    {
        report.add_finding(&rules::TRACK_FILE_ALONE, Some(track.node.line), track.node.statement());
    }
    if let Some(track) = find_track("track_process") {
        report.add_finding(&rules::TRACK_PROCESS, Some(track.node.line), track.node.statement());
    }
}

/// Reports an instance whose node drops the packets to its own virtual addresses.
fn lint_accept(instance: &Instance, report: &mut Report) {
    let node = instance.node;
    // Strict mode allows `accept` only in version 3.
    let may_accept = instance.version == VrrpVersion::V3 && node.get("accept").is_some();
    let strict = node.get("strict_mode").or_else(|| instance.config.global("vrrp_strict"));
    let cause = node.get("no_accept").or(strict.filter(|_| instance.is_strict() && !may_accept));

    if instance.priority < 255
        && let Some(cause) = cause
    {
        let current_setting = format!("{} for {}", cause.statement(), node.word(1));
        report.add_finding(&rules::VRRP_STRICT, Some(cause.line), current_setting);
    }
}

fn lint_global_defs(config: &Config, instances: &[Instance], report: &mut Report) {
    let global_setting = |name: &str| config.global(name);
    let line = config.find("global_defs").last().map(|node| node.line);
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

    let has_subsecond_adverts = instances.iter().any(|instance| instance.advert_ms < 1000);
    if has_subsecond_adverts
        && global_setting("vrrp_priority").or_else(|| global_setting("vrrp_rt_priority")).is_none()
    {
        report.add_finding(&rules::PROCESS_PRIORITY_UNSET, line, "");
    }
}
