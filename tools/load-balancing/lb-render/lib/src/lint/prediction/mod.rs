//! Predicts the effect of a single fault on a virtual address: which node holds it afterwards, how long the
//! outage lasts, and why.
//!
//! The timers follow the manuals and sources of keepalived 2.2.7 and haproxy 2.6. Anything that the files do
//! not determine is reported as unknown.

mod api_down;
mod dead_haproxy;
mod election;
mod node;
mod probe;
mod servers;
mod shell;

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::path::Path;

pub(super) use api_down::lint as lint_api_down;
use cluster_records::{FailoverOutcome, Prediction};
use conf::haproxy;
pub(super) use dead_haproxy::lint as lint_dead_haproxy;
use election::Outcome;
use node::VrrpNode;
use probe::HostInfo;
use servers::{ClientImpact, ServerFailure};

use super::keepalived::Instance;
use super::pair::{self, RouterMember};
use super::{ParsedFiles, SourceFile};
use crate::VrrpVersion;
use crate::timing::round_ms;

pub(super) fn predict_all(parsed_files: &ParsedFiles) -> Vec<Prediction> {
    let routers = pair::group_by_router(&parsed_files.keepalived_configs);
    routers
        .iter()
        .filter(|members| members.len() > 1)
        .flat_map(|members| predict_router(members, parsed_files))
        .collect()
}

/// Predicts the faults of one virtual router, which moves one or more addresses together.
fn predict_router(members: &[RouterMember], parsed_files: &ParsedFiles) -> Vec<Prediction> {
    let member_names = node_names(members);
    let mut vips: Vec<String> = Vec::new();
    for vip in virtual_addresses(members).map(|address| address.to_string()) {
        if !vips.contains(&vip) {
            vips.push(vip);
        }
    }

    let router = VirtualRouter { vips, nodes: vrrp_nodes(members, parsed_files) };
    if let Some(rule) = split_brain_rule(members) {
        let explanation =
            format!("they do not get each other's adverts, so each holds the address: see {rule}");
        return vec![router.unknown_prediction(
            "none",
            Some(member_names.clone()),
            Some(member_names),
            &explanation,
        )];
    }

    let Some(master) = election::initial_master(&router.nodes) else {
        let explanation =
            "their priorities are equal, and the source addresses, which then decide, are not in the files";
        return vec![router.unknown_prediction("none", None, None, explanation)];
    };
    let config = matching_haproxy_config(members[master].0, parsed_files);
    let addresses: Vec<_> = virtual_addresses(members).collect();
    let mut predictions = router.predictions(master, config);
    if config.is_some_and(|config| servers::serves_applications(config, &addresses)) {
        predictions.push(api_down::predict(&router, master));
    }

    predictions
}

fn virtual_addresses(members: &[RouterMember]) -> impl Iterator<Item = IpAddr> {
    members.iter().flat_map(|(_, instance)| instance.addresses()).map(|(_, address)| address)
}

/// Evaluates the timers and checks of each member of a virtual router.
fn vrrp_nodes(members: &[RouterMember], parsed_files: &ParsedFiles) -> Vec<VrrpNode> {
    let node = |((file, instance), name): (&RouterMember, String)| {
        let host = HostInfo {
            ports: matching_haproxy_config(file, parsed_files).and_then(servers::listen_ports),
            api_ports: matching_haproxy_config(file, parsed_files).map_or_default(servers::api_ports),
            addresses: virtual_addresses(members).chain(instance.source_address()).collect(),
        };
        VrrpNode::new(&name, instance, &host, parsed_files)
    };
    members.iter().zip(node_names(members)).map(node).collect()
}

/// A set of virtual addresses and the nodes that share them.
struct VirtualRouter {
    vips: Vec<String>,
    nodes: Vec<VrrpNode>,
}

impl VirtualRouter {
    fn predictions(&self, master: usize, haproxy_config: Option<&haproxy::Config>) -> Vec<Prediction> {
        let nodes = &self.nodes;
        let mut predictions = vec![
            self.failover_prediction(
                "haproxy-killed",
                master,
                election::failover_after_check(nodes, master, |check| &check.when_killed),
            ),
            self.failover_prediction(
                "haproxy-hung",
                master,
                election::failover_after_check(nodes, master, |check| &check.when_hung),
            ),
            self.failover_prediction(
                "keepalived-stopped",
                master,
                election::graceful_failover(nodes, master),
            ),
        ];

        let holders = || Some(vec![nodes[master].name.clone()]);
        for case in ["host-killed", "carrier"] {
            predictions.push(if nodes.iter().any(|node| node.tracks_bfd) {
                self.unknown_prediction(case, holders(), None, "track_bfd was not evaluated")
            } else {
                let prediction =
                    self.failover_prediction(case, master, election::silent_failover(nodes, master));
                with_local_server_loss(prediction, nodes[master].source_address, haproxy_config)
            });
        }

        predictions.extend(self.failback_prediction(master));
        predictions.extend(
            [("api-killed", ServerFailure::Killed), ("api-silent", ServerFailure::Silent)].map(
                |(case, loss)| {
                    let holders = holders();
                    match haproxy_config.map(|config| servers::predict_server_loss(config, loss)) {
                        None => {
                            self.unknown_prediction(case, holders.clone(), holders, "no haproxy.cfg given")
                        }
                        Some(None) => self.unknown_prediction(
                            case,
                            holders.clone(),
                            holders,
                            "its haproxy.cfg has no API server",
                        ),
                        Some(Some(impact)) => self.server_loss_prediction(case, holders, impact),
                    }
                },
            ),
        );
        predictions
    }

    fn failover_prediction(&self, case: &str, master: usize, outcome: Outcome) -> Prediction {
        let name = |index: usize| vec![self.nodes[index].name.clone()];
        Prediction {
            case: case.into(),
            min_ms: outcome
                .outage_ms
                .filter(|_| outcome.master.is_some())
                .map_or(0, |(min, _)| round_ms(min)),
            max_ms: outcome.outage_ms.map(|(_, max)| round_ms(max)),
            unknown: outcome.master.is_none(),
            formula: outcome.formula,
            why: outcome.explanation,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: Some(self.nodes[master].name.clone()),
                holders_before: Some(name(master)),
                holders_after: outcome.master.map(name),
                partial: None,
            }),
        }
    }

    /// Predicts the failback when the failed master recovers.
    fn failback_prediction(&self, master: usize) -> Option<Prediction> {
        let recovered_node = &self.nodes[master];
        let successor = election::silent_failover(&self.nodes, master).master?;
        let current_master = &self.nodes[successor];
        let advert_ms = self.nodes[successor].advert_ms;
        let fails_back = recovered_node.preempts && recovered_node.priority > current_master.priority;
        let delay_ms = recovered_node.master_down_ms(advert_ms)
            + f64::from(recovered_node.preempt_delay_ms)
            + f64::from(recovered_node.startup_delay_ms);
        let explanation = if fails_back {
            let delays = [
                ("preempt_delay", recovered_node.preempt_delay_ms),
                ("vrrp_startup_delay", recovered_node.startup_delay_ms),
            ];
            let delays = delays.iter().filter(|(_, ms)| *ms > 0).map(|(name, _)| format!(", {name}"));
            let delays: String = delays.collect();
            format!(
                "{} takes it back {:.1} s after it started: its adverts, its skew{delays}",
                recovered_node.name,
                delay_ms / 1000.0
            )
        } else {
            format!("{} has nopreempt, and does not take it back", recovered_node.name)
        };

        let max_ms = if fails_back { advert_ms } else { 0 };
        let name = |node: &VrrpNode| Some(vec![node.name.clone()]);
        Some(Prediction {
            case: "failback".into(),
            min_ms: 0,
            max_ms: Some(max_ms),
            unknown: false,
            formula: if fails_back { format!("0 ... advert {advert_ms}") } else { "0".into() },
            why: explanation,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: Some(recovered_node.name.clone()),
                holders_before: name(current_master),
                holders_after: name(if fails_back { recovered_node } else { current_master }),
                partial: None,
            }),
        })
    }

    fn server_loss_prediction(
        &self,
        case: &str,
        holders: Option<Vec<String>>,
        impact: ClientImpact,
    ) -> Prediction {
        Prediction {
            case: case.into(),
            min_ms: 0,
            max_ms: impact.max_outage_ms.map(round_ms),
            unknown: false,
            formula: impact.formula,
            why: impact.explanation,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: None,
                holders_before: holders.clone(),
                holders_after: holders,
                partial: impact.partial,
            }),
        }
    }

    /// Builds the prediction for a case that the files do not determine.
    fn unknown_prediction(
        &self,
        case: &str,
        holders_before: Option<Vec<String>>,
        holders_after: Option<Vec<String>>,
        explanation: &str,
    ) -> Prediction {
        let effect = FailoverOutcome {
            vips: self.vips.clone(),
            node: None,
            holders_before,
            holders_after,
            partial: None,
        };

        let formula = "unknown".into();
        let explanation = explanation.into();
        Prediction {
            case: case.into(),
            min_ms: 0,
            max_ms: None,
            unknown: true,
            formula,
            why: explanation,
            fate: Some(effect),
        }
    }
}

/// Adds the loss of the local API server to a prediction, if the failed balancer is also a control-plane
/// node.
fn with_local_server_loss(
    mut prediction: Prediction,
    source: Option<IpAddr>,
    haproxy_config: Option<&haproxy::Config>,
) -> Prediction {
    let server_loss = haproxy_config
        .filter(|config| source.is_some_and(|source| servers::api_server_addresses(config).contains(&source)))
        .and_then(|config| servers::predict_server_loss(config, ServerFailure::Silent)?.partial);
    if let (Some(effect), Some(partial)) = (&mut prediction.fate, server_loss) {
        effect.partial = Some(partial);
        prediction.why += "; its API server is lost as well: see api-silent";
    }
    prediction
}

/// Returns the ID of the violated rule that keeps two nodes from accepting each other's adverts, if there is
/// one.
fn split_brain_rule(members: &[RouterMember]) -> Option<&'static str> {
    let (_, first_instance) = members.first()?;
    members[1..].iter().find_map(|(_, other)| {
        let is_unicast = |member: &RouterMember| member.1.is_unicast();
        let advertises_to = |sender: &Instance, receiver: &Instance| {
            !sender.is_unicast()
                || receiver.source_address().is_none_or(|source| sender.peers().contains(&source))
        };
        let is_version_2 = first_instance.version == VrrpVersion::V2;

        [
            ("pair-vrid", first_instance.vrid() != other.vrid()),
            ("pair-version", first_instance.version != other.version),
            ("pair-password", first_instance.authentication() != other.authentication()),
            // Version 3 uses the interval in the received adverts, so only version 2 needs equal intervals.
            (
                "pair-advert",
                is_version_2 && first_instance.effective_advert_ms() != other.effective_advert_ms(),
            ),
            ("pair-addresses", first_instance.address_set() != other.address_set()),
            (
                "pair-peer",
                members.iter().any(is_unicast) != members.iter().all(is_unicast)
                    || !advertises_to(first_instance, other)
                    || !advertises_to(other, first_instance),
            ),
        ]
        .into_iter()
        .find_map(|(rule, is_violated)| if is_violated { Some(rule) } else { None })
    })
}

/// Finds the haproxy.cfg of a keepalived.conf's node: the only one given, or the one in the same directory.
fn matching_haproxy_config<'a>(
    file: &SourceFile,
    parsed_files: &'a ParsedFiles,
) -> Option<&'a haproxy::Config> {
    let directory = |file: &SourceFile| Path::new(&file.name).parent().map(Path::to_owned);
    match &parsed_files.haproxy_configs[..] {
        [] => None,
        [(_, config)] => Some(config),
        configs => {
            let mut siblings = configs.iter().filter(|(other, _)| directory(other) == directory(file));
            let sibling = siblings.next();
            // If a directory has several, pair the nth keepalived.conf with the nth haproxy.cfg.
            let position =
                parsed_files.keepalived_configs.iter().position(|(other, _)| other.name == file.name)?;
            let config = if siblings.next().is_none() { sibling } else { configs.get(position) };
            config.or_else(|| configs.get(position)).map(|(_, config)| config)
        }
    }
}

/// Derives a short name for each node from the first path component in which all their files differ.
fn node_names(members: &[RouterMember]) -> Vec<String> {
    let paths: Vec<Vec<&str>> = members.iter().map(|(file, _)| file.name.split('/').collect()).collect();
    let min_depth = paths.iter().map(Vec::len).min().unwrap_or_default();
    let all_differ = |depth: usize| {
        paths.iter().enumerate().all(|(n, path)| paths[..n].iter().all(|other| other[depth] != path[depth]))
    };
    let depth = (0..min_depth).find(|depth| all_differ(*depth));
    let name = |path: &Vec<&str>| match depth {
        Some(depth) => path[depth].trim_suffix(".conf").to_owned(),
        None => path.join("/"),
    };
    paths.iter().map(name).collect()
}
