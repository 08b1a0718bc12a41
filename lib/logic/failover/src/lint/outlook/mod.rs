//! What becomes of an address when one thing breaks: who holds it then, after how long clients
//! are served again, and why.
//!
//! The timers are those of keepalived 2.2.7 and haproxy 2.6, as their manuals and sources have
//! them. What the files leave open is said to be unknown.

mod election;
mod node;
mod probe;
mod servers;
mod shell;

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::path::Path;

use conf::haproxy;
use election::Outcome;
use load_balancing_records::{FailoverOutcome, Prediction};
use node::Node;
use probe::Machine;
use servers::{Loss, Seen};

use super::pair::{self, Side};
use super::{File, Read};
use crate::Version;
use crate::timing::whole;

pub(super) fn of(read: &Read) -> Vec<Prediction> {
    let shared = pair::sides(&read.routers);
    shared.iter().filter(|sides| sides.len() > 1).flat_map(|sides| of_one(sides, read)).collect()
}

/// The fates of one address, or of those that one instance moves.
fn of_one(sides: &[Side], read: &Read) -> Vec<Prediction> {
    let names = names(sides);
    let addresses =
        || sides.iter().flat_map(|(_, instance)| instance.addresses()).map(|(_, address)| address);
    let mut vips: Vec<String> = Vec::new();
    addresses().map(|address| address.to_string()).for_each(|vip| {
        if !vips.contains(&vip) {
            vips.push(vip);
        }
    });
    let balancers: Vec<_> = sides.iter().map(|(file, _)| beside(file, read)).collect();
    let mut nodes = Vec::new();
    for (number, (file, instance)) in sides.iter().enumerate() {
        let Some((_, config)) = read.routers.iter().find(|(other, _)| other.name == file.name) else {
            continue;
        };
        let machine = Machine {
            ports: balancers[number].map(servers::ports),
            addresses: addresses().chain(instance.source()).collect(),
        };
        nodes.push(Node::of(&names[number], instance, config, &machine, read));
    }
    let story = Story { vips, nodes };
    if let Some(rule) = deaf(sides) {
        let why = format!("they do not get each other's adverts, so each holds the address: see {rule}");
        return vec![story.unsaid("none", Some(names.clone()), Some(names), &why)];
    }
    let Some(holder) = election::holder(&story.nodes) else {
        let why =
            "their priorities are equal, and the source addresses, which then decide, are not in the files";
        return vec![story.unsaid("none", None, None, why)];
    };
    story.told(holder, balancers[holder])
}

/// An address and who shares it.
struct Story {
    vips: Vec<String>,
    nodes: Vec<Node>,
}

impl Story {
    fn told(&self, holder: usize, balancer: Option<&haproxy::Config>) -> Vec<Prediction> {
        let nodes = &self.nodes;
        let mut all = vec![
            self.moved("haproxy-killed", holder, election::noticed(nodes, holder, |check| &check.killed)),
            self.moved("haproxy-hung", holder, election::noticed(nodes, holder, |check| &check.hung)),
            self.moved("keepalived-stopped", holder, election::graceful(nodes, holder)),
        ];
        let held = || Some(vec![nodes[holder].name.clone()]);
        for case in ["host-killed", "carrier"] {
            all.push(if nodes.iter().any(|node| node.bfd) {
                self.unsaid(case, held(), None, "track_bfd was not evaluated")
            } else {
                let moved = self.moved(case, holder, election::silent(nodes, holder));
                with_its_server(moved, nodes[holder].source, balancer)
            });
        }
        all.extend(self.back(holder));
        all.extend([("api-killed", Loss::Killed), ("api-silent", Loss::Silent)].map(|(case, loss)| {
            let held = held();
            match balancer.map(|config| servers::lost(config, loss)) {
                None => self.unsaid(case, held.clone(), held, "no haproxy.cfg given"),
                Some(None) => self.unsaid(case, held.clone(), held, "its haproxy.cfg has no API server"),
                Some(Some(seen)) => self.served(case, held, seen),
            }
        }));
        all
    }

    fn moved(&self, case: &str, holder: usize, outcome: Outcome) -> Prediction {
        let name = |at: usize| vec![self.nodes[at].name.clone()];
        Prediction {
            case: case.into(),
            min_ms: outcome.span.filter(|_| outcome.holder.is_some()).map_or(0, |(min, _)| whole(min)),
            max_ms: outcome.span.map(|(_, max)| whole(max)),
            unknown: outcome.holder.is_none(),
            formula: outcome.formula,
            why: outcome.why,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: Some(self.nodes[holder].name.clone()),
                holders_before: Some(name(holder)),
                holders_after: outcome.holder.map(name),
                partial: None,
            }),
        }
    }

    /// The node that was lost returns.
    fn back(&self, holder: usize) -> Option<Prediction> {
        let lost = &self.nodes[holder];
        let taker = election::silent(&self.nodes, holder).holder?;
        let (now, advert) = (&self.nodes[taker], self.nodes[taker].advert_ms);
        let returns = lost.preempts && lost.priority > now.priority;
        let after =
            lost.down_ms(advert) + f64::from(lost.preempt_delay_ms) + f64::from(lost.startup_delay_ms);
        let why = if returns {
            let more =
                [("preempt_delay", lost.preempt_delay_ms), ("vrrp_startup_delay", lost.startup_delay_ms)];
            let more = more.iter().filter(|(_, ms)| *ms > 0).map(|(name, _)| format!(", {name}"));
            let more: String = more.collect();
            format!(
                "{} takes it back {:.1} s after it started: its adverts, its skew{more}",
                lost.name,
                after / 1000.0
            )
        } else {
            format!("{} has nopreempt, and does not take it back", lost.name)
        };
        let most = if returns { advert } else { 0 };
        let name = |node: &Node| Some(vec![node.name.clone()]);
        Some(Prediction {
            case: "failback".into(),
            min_ms: 0,
            max_ms: Some(most),
            unknown: false,
            formula: if returns { format!("0 ... advert {advert}") } else { "0".into() },
            why,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: Some(lost.name.clone()),
                holders_before: name(now),
                holders_after: name(if returns { lost } else { now }),
                partial: None,
            }),
        })
    }

    fn served(&self, case: &str, held: Option<Vec<String>>, seen: Seen) -> Prediction {
        Prediction {
            case: case.into(),
            min_ms: 0,
            max_ms: seen.max.map(whole),
            unknown: false,
            formula: seen.formula,
            why: seen.why,
            fate: Some(FailoverOutcome {
                vips: self.vips.clone(),
                node: None,
                holders_before: held.clone(),
                holders_after: held,
                partial: seen.partial,
            }),
        }
    }

    /// What the files do not tell.
    fn unsaid(
        &self,
        case: &str,
        holders_before: Option<Vec<String>>,
        holders_after: Option<Vec<String>>,
        why: &str,
    ) -> Prediction {
        let fate = FailoverOutcome {
            vips: self.vips.clone(),
            node: None,
            holders_before,
            holders_after,
            partial: None,
        };
        let (formula, why) = ("unknown".into(), why.into());
        Prediction {
            case: case.into(),
            min_ms: 0,
            max_ms: None,
            unknown: true,
            formula,
            why,
            fate: Some(fate),
        }
    }
}

/// A balancer that is a control plane takes its API server with it.
fn with_its_server(
    mut moved: Prediction,
    source: Option<IpAddr>,
    balancer: Option<&haproxy::Config>,
) -> Prediction {
    let lost = balancer
        .filter(|config| source.is_some_and(|source| servers::addresses(config).contains(&source)))
        .and_then(|config| servers::lost(config, Loss::Silent)?.partial);
    if let (Some(fate), Some(partial)) = (&mut moved.fate, lost) {
        fate.partial = Some(partial);
        moved.why += "; its API server is lost as well: see api-silent";
    }
    moved
}

/// The rule because of which two of them do not hear one another; `None` if they do.
fn deaf(sides: &[Side]) -> Option<&'static str> {
    let (_, first) = sides.first()?;
    sides[1..].iter().find_map(|(_, other)| {
        let unicast = |side: &Side| side.1.node.get("unicast_peer").is_some();
        let told = |one: &super::keepalived::Instance, other: &super::keepalived::Instance| {
            one.node.get("unicast_peer").is_none()
                || other.source().is_none_or(|source| one.peers().contains(&source))
        };
        let version_2 = first.version == Version::V2;
        [
            ("pair-vrid", first.vrid() != other.vrid()),
            ("pair-version", first.version != other.version),
            ("pair-password", first.password() != other.password()),
            // Version 3 goes by the interval in the adverts.
            ("pair-advert", version_2 && first.advert_ms != other.advert_ms),
            ("pair-addresses", {
                let of = |side: &super::keepalived::Instance| {
                    side.addresses().into_iter().map(|(_, address)| address).collect::<Vec<_>>()
                };
                of(first) != of(other)
            }),
            (
                "pair-peer",
                sides.iter().any(unicast) != sides.iter().all(unicast)
                    || !told(first, other)
                    || !told(other, first),
            ),
        ]
        .into_iter()
        .find_map(|(rule, broken)| broken.then_some(rule))
    })
}

/// The haproxy.cfg of a node: the one in the same folder, or the only one there is.
fn beside<'a>(file: &File, read: &'a Read) -> Option<&'a haproxy::Config> {
    let folder = |file: &File| Path::new(&file.name).parent().map(Path::to_owned);
    match &read.balancers[..] {
        [] => None,
        [(_, only)] => Some(only),
        all => {
            let mut near = all.iter().filter(|(other, _)| folder(other) == folder(file));
            let found = near.next();
            // Of several in one folder, the one that stands in the same place among its kind.
            let place = read.routers.iter().position(|(other, _)| other.name == file.name)?;
            let config = if near.next().is_none() { found } else { all.get(place) };
            config.or_else(|| all.get(place)).map(|(_, config)| config)
        }
    }
}

/// A short name for each node: what its file's path has that the others' have not.
fn names(sides: &[Side]) -> Vec<String> {
    let paths: Vec<Vec<&str>> = sides.iter().map(|(file, _)| file.name.split('/').collect()).collect();
    let deepest = paths.iter().map(Vec::len).min().unwrap_or_default();
    let differ = |at: usize| {
        paths.iter().enumerate().all(|(n, path)| paths[..n].iter().all(|other| other[at] != path[at]))
    };
    let at = (0..deepest).find(|at| differ(*at));
    let name = |path: &Vec<&str>| match at {
        Some(at) => path[at].strip_suffix(".conf").unwrap_or(path[at]).to_owned(),
        None => path.join("/"),
    };
    paths.iter().map(name).collect()
}
