//! Models the VRRP election: which node takes an address over from the master, and how fast.

use super::node::{Check, DetectionTime, VrrpNode};

/// The predicted result of a fault for one virtual address.
#[derive(Debug, PartialEq)]
pub(super) struct Outcome {
    /// The index of the node that holds the address afterwards, or `None` if the files do not determine it.
    pub(super) master: Option<usize>,
    /// The shortest and longest outage in milliseconds, or `None` if it is endless or unknown.
    pub(super) outage_ms: Option<(f64, f64)>,
    pub(super) formula: String,
    pub(super) explanation: String,
}

/// Returns the node that is master when all are healthy: the highest priority wins, then the highest source
/// address. Returns `None` for a tie between nodes whose addresses are not configured.
pub(super) fn initial_master(nodes: &[VrrpNode]) -> Option<usize> {
    let rank = |node: &VrrpNode| (node.priority, node.source_address);
    let best_index = (0..nodes.len()).max_by_key(|index| rank(&nodes[*index]))?;
    let is_tied = |index: usize| index != best_index && nodes[index].priority == nodes[best_index].priority;
    let is_decided = (0..nodes.len()).all(|index| {
        !is_tied(index) || nodes[index].source_address.is_some() && nodes[best_index].source_address.is_some()
    });
    if is_decided { Some(best_index) } else { None }
}

/// Returns the candidate whose timer expires first, and the length of that timer.
fn first_to_expire(
    nodes: &[VrrpNode],
    is_candidate: impl Fn(usize) -> bool,
    wait: impl Fn(&VrrpNode) -> f64,
) -> Option<(usize, f64)> {
    let waits =
        (0..nodes.len()).filter(|index| is_candidate(*index)).map(|index| (index, wait(&nodes[index])));
    waits.min_by(|(_, left), (_, right)| left.total_cmp(right))
}

/// Predicts the failover when the master stops sending adverts.
pub(super) fn silent_failover(nodes: &[VrrpNode], master: usize) -> Outcome {
    let advert_ms = nodes[master].advert_ms;
    let Some((successor, wait)) =
        first_to_expire(nodes, |index| index != master, |node| node.master_down_ms(advert_ms))
    else {
        return no_successor();
    };

    let node = &nodes[successor];
    Outcome {
        master: Some(successor),
        outage_ms: Some((wait - f64::from(advert_ms), wait)),
        formula: format!("{} - (0 ... {advert_ms})", master_down_formula(node, advert_ms)),
        explanation: format!(
            "{} gets no more adverts, and waits for {} adverts and its skew",
            node.name, node.down_timer_adverts
        ),
    }
}

/// Predicts the failover when the master resigns by advertising priority 0.
pub(super) fn graceful_failover(nodes: &[VrrpNode], master: usize) -> Outcome {
    let advert_ms = nodes[master].advert_ms;
    let Some((successor, skew)) =
        first_to_expire(nodes, |index| index != master, |node| node.skew_ms(advert_ms))
    else {
        return no_successor();
    };

    Outcome {
        master: Some(successor),
        outage_ms: Some((skew, skew)),
        formula: format!("skew {skew:.0}"),
        explanation: format!(
            "{} announces that it stops, and {} waits its skew",
            nodes[master].name, nodes[successor].name
        ),
    }
}

/// Predicts the failover when haproxy fails on the master. `detection_of` selects how each check reacts to
/// that kind of failure.
pub(super) fn failover_after_check(
    nodes: &[VrrpNode],
    master: usize,
    detection_of: fn(&Check) -> &DetectionTime,
) -> Outcome {
    let master_node = &nodes[master];
    let checks = || master_node.checks.iter().map(|check| (check, detection_of(check)));
    let unknown_reason = checks().find_map(|(_, detection)| match detection {
        DetectionTime::Unknown(explanation) => Some(explanation),
        _ => None,
    });
    let mut failing_checks: Vec<_> = checks()
        .filter_map(|(check, detection)| match detection {
            DetectionTime::Within { min, max, formula, explanation } => {
                Some((check, *min, *max, formula, explanation))
            }
            _ => None,
        })
        .collect();

    // The checks fail in the order of their longest detection time. The first that moves the address decides.
    failing_checks.sort_by(|(_, _, left_max, ..), (_, _, right_max, ..)| left_max.total_cmp(right_max));
    let mut priority = master_node.priority;
    for (check, min, max, formula, explanation) in &failing_checks {
        // A check without a weight puts the instance into FAULT, which sends priority 0. A weight only lowers
        // the priority.
        let (failover, effect) = if check.weight == 0 {
            (graceful_failover(nodes, master), format!("then {}", master_node.name))
        } else {
            let previous_priority = priority;
            priority = (priority - check.weight.abs()).max(1);
            (
                preemption(nodes, master, priority),
                format!("that lowers {} from {previous_priority} to {priority}", master_node.name),
            )
        };

        let Some((failover_min, failover_max)) = failover.outage_ms else { continue };
        // A check whose result is unknown might fail at once.
        let min_detection_ms = if unknown_reason.is_some() { 0.0 } else { *min };
        let takeover = failover.explanation.trim_prefix(&master_node.name);

        return Outcome {
            outage_ms: Some((min_detection_ms + failover_min, max + failover_max)),
            formula: format!("{formula} + {}", failover.formula),
            explanation: format!("{explanation}; {effect}{takeover}"),
            ..failover
        };
    }

    if let Some(explanation) = unknown_reason {
        return Outcome {
            master: None,
            outage_ms: None,
            formula: "unknown".into(),
            explanation: explanation.clone(),
        };
    }

    let explanation = match (failing_checks.last(), checks().next()) {
        (Some((check, ..)), _) => explain_no_failover(nodes, master, priority, &check.name),
        (None, Some((_, DetectionTime::Never(explanation)))) => explanation.clone(),
        _ => "keepalived does not watch haproxy".into(),
    };
    Outcome { master: Some(master), outage_ms: None, formula: "no end".into(), explanation }
}

/// Predicts the failover when the master's priority drops to `priority`. A backup with a higher priority
/// ignores the master's adverts until its own timer expires.
///
/// The explanation is the second half of a sentence, which `failover_after_check` begins.
fn preemption(nodes: &[VrrpNode], master: usize, priority: i32) -> Outcome {
    let advert_ms = nodes[master].advert_ms;
    let can_preempt =
        |index: usize| index != master && nodes[index].preempts && nodes[index].priority > priority;
    let wait = |node: &VrrpNode| node.master_down_ms(advert_ms) + f64::from(node.preempt_delay_ms);
    let Some((successor, wait)) = first_to_expire(nodes, can_preempt, wait) else { return no_successor() };
    let node = &nodes[successor];

    // `preempt_delay` starts at the first advert with a lower priority (keepalived 2.2.7).
    let delay_term = if node.preempt_delay_ms > 0 {
        format!(" + preempt_delay {}", node.preempt_delay_ms)
    } else {
        String::new()
    };
    Outcome {
        master: Some(successor),
        outage_ms: Some((wait - f64::from(advert_ms), wait)),
        formula: format!("{} - (0 ... {advert_ms}){delay_term}", master_down_formula(node, advert_ms)),
        explanation: format!(
            ", below the {} of {}, which ignores its adverts from then on, and waits out {} of them and its skew",
            node.priority, node.name, node.down_timer_adverts
        ),
    }
}

/// Explains why the master keeps the address although a check has failed.
fn explain_no_failover(nodes: &[VrrpNode], master: usize, priority: i32, check: &str) -> String {
    let backup_nodes =
        || nodes.iter().enumerate().filter(|(index, _)| *index != master).map(|(_, node)| node);
    let priority_drop_text =
        format!("{check} lowers {} from {} to {priority}", nodes[master].name, nodes[master].priority);

    match backup_nodes().max_by_key(|node| node.priority) {
        Some(best) if best.priority > priority => {
            format!(
                "{priority_drop_text}, but {} has nopreempt: it does not take over from a living holder",
                best.name
            )
        }
        Some(best) => format!("{priority_drop_text}, and {} has no more than {}", best.name, best.priority),
        None => priority_drop_text,
    }
}

fn master_down_formula(node: &VrrpNode, advert: u32) -> String {
    format!("{} x advert {advert} + skew {:.0}", node.down_timer_adverts, node.skew_ms(advert))
}

/// Returns the outcome when no other node can take the address over.
fn no_successor() -> Outcome {
    Outcome {
        master: None,
        outage_ms: None,
        formula: "no end".into(),
        explanation: "no other node has the address".into(),
    }
}
