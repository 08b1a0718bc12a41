//! Finds the nodes that hold the virtual IP (VIP), and tracks them during a run.

use std::net::IpAddr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use process::RunOptions;
use serde::Deserialize;

/// Timeout for the command that lists a node's addresses.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// A node, and the command that prints its addresses.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) address_command: Vec<String>,
}

#[derive(Deserialize)]
struct Link {
    #[serde(default)]
    addr_info: Vec<Address>,
}

#[derive(Deserialize)]
struct Address {
    local: Option<String>,
}

/// Returns whether the output of `ip -json address` contains `vip`, or `None` if it cannot be parsed.
fn contains_vip(ip_output: &[u8], vip: IpAddr) -> Option<bool> {
    let links: Vec<Link> = serde_json::from_slice(ip_output).ok()?;
    let mut local_addresses =
        links.iter().flat_map(|link| &link.addr_info).filter_map(|address| address.local.as_deref());
    Some(local_addresses.any(|text| text.parse() == Ok(vip)))
}

/// Returns whether `node` holds `vip`, or `None` if the query fails.
fn holds_vip(node: &Node, vip: IpAddr) -> Option<bool> {
    let (program, args) = node.address_command.split_first()?;
    let output =
        process::run(Command::new(program).args(args), &RunOptions::with_timeout(QUERY_TIMEOUT)).ok()?;
    if output.exit.success() { contains_vip(&output.stdout, vip) } else { None }
}

/// Returns the names of the nodes that hold `vip`, in order. `Err` names the first node that cannot be
/// queried.
pub(crate) fn find_holders(nodes: &[Node], vip: IpAddr) -> Result<Vec<String>, String> {
    let mut holders = Vec::new();
    for node in nodes {
        match holds_vip(node, vip) {
            Some(true) => holders.push(node.name.clone()),
            Some(false) => {}
            None => return Err(node.name.clone()),
        }
    }
    Ok(holders)
}

/// One poll of a node: the time since polling started, and whether the node held the VIP (`None` if the query
/// failed).
pub(crate) type Observation = (Duration, Option<bool>);

/// Polls every node for the VIP, with one thread per node.
#[derive(Debug)]
pub(crate) struct HolderWatcher {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Observation>>>,
}

impl HolderWatcher {
    /// Starts polling each node once per `interval`.
    pub(crate) fn start(nodes: &[Node], vip: IpAddr, interval: Duration) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let started_at = Instant::now();
        let spawn_poller = |node: &Node| {
            let node = node.clone();
            let stop = Arc::clone(&stop);
            thread::spawn(move || {
                let mut observations = Vec::new();
                while !stop.load(Ordering::SeqCst) {
                    let queried_at = Instant::now();
                    let has_vip = holds_vip(&node, vip);
                    // The node read its addresses at some point during the query, so record the midpoint.
                    observations.push((queried_at - started_at + queried_at.elapsed() / 2, has_vip));
                    thread::sleep(interval.saturating_sub(queried_at.elapsed()));
                }
                observations
            })
        };
        let threads = nodes.iter().map(spawn_poller).collect();
        Self { stop, threads }
    }

    /// Stops polling and returns each node's observations.
    pub(crate) fn finish(self) -> Vec<Vec<Observation>> {
        self.stop.store(true, Ordering::SeqCst);
        self.threads.into_iter().map(|poller| poller.join().unwrap_or_default()).collect()
    }
}

/// Returns the intervals in which a node certainly held the VIP: those between two consecutive positive
/// observations. A handover between two observations therefore never counts as a duplicate.
fn holding_intervals(observations: &[Observation]) -> impl Iterator<Item = (Duration, Duration)> {
    observations.array_windows().filter_map(|pair| match pair {
        [(from, Some(true)), (to, Some(true))] => Some((*from, *to)),
        _ => None,
    })
}

/// Returns the total time for which two or more nodes certainly held the VIP at once.
pub(crate) fn duplicate_time(nodes: &[Vec<Observation>]) -> Duration {
    let mut edges: Vec<(Duration, i32)> = Vec::new();
    for (from, to) in nodes.iter().flat_map(|observations| holding_intervals(observations)) {
        edges.extend([(from, 1), (to, -1)]);
    }

    // At equal times, ends sort before starts, so adjacent intervals do not overlap.
    edges.sort_unstable();
    let mut holder_count = 0;
    let mut previous_edge_at = Duration::ZERO;
    let mut total_overlap = Duration::ZERO;
    for (at, delta) in edges {
        if holder_count > 1 {
            total_overlap += at.saturating_sub(previous_edge_at);
        }
        holder_count += delta;
        previous_edge_at = at;
    }

    total_overlap
}

pub(crate) fn sole_holder_index(nodes: &[Node], holders: Option<&[String]>) -> Option<usize> {
    let [holder] = holders? else { return None };
    nodes.iter().position(|node| node.name == *holder)
}

/// Counts how often the VIP moved from one sole holder to another. The holders `before` and `after` the run
/// count too, because a node may have been unreachable during it.
pub(crate) fn count_moves(before: Option<usize>, nodes: &[Vec<Observation>], after: Option<usize>) -> u32 {
    let mut timeline: Vec<_> = nodes
        .iter()
        .enumerate()
        .flat_map(|(node, observations)| observations.iter().map(move |(at, has_vip)| (*at, node, *has_vip)))
        .collect();
    timeline.sort_unstable();

    let mut node_states = vec![None; nodes.len()];
    let mut last_holder = before;
    let mut move_count = 0;
    for (_, node, has_vip) in timeline {
        node_states[node] = has_vip;
        let mut holders = node_states.iter().enumerate().filter(|(_, has_vip)| **has_vip == Some(true));
        if let (Some((sole_holder, _)), None) = (holders.next(), holders.next()) {
            move_count += u32::from(last_holder.is_some_and(|last_holder| last_holder != sole_holder));
            last_holder = Some(sole_holder);
        }
    }

    move_count + u32::from(last_holder.zip(after).is_some_and(|(last_holder, after)| last_holder != after))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds observations 100 ms apart from `offset`: `1` holds the VIP, `0` does not, `?` query failed.
    fn observations(offset: u64, states: &str) -> Vec<Observation> {
        let observation = |(n, state): (u64, char)| {
            let has_vip = match state {
                '1' => Some(true),
                '0' => Some(false),
                _ => None,
            };
            (Duration::from_millis(offset + 100 * n), has_vip)
        };
        (0..).zip(states.chars()).map(observation).collect()
    }

    #[test]
    fn does_not_match_an_address_prefix() {
        let links = br#"[{},{"ifname":"eth0","addr_info":[{"family":"inet","local":"10.77.0.11"}]}]"#;
        assert_eq!(contains_vip(links, "10.77.0.1".parse().unwrap()), Some(false));
        assert_eq!(contains_vip(links, "10.77.0.11".parse().unwrap()), Some(true));
        assert_eq!(contains_vip(b"ssh: no route", "10.77.0.11".parse().unwrap()), None);
    }

    #[test]
    fn measures_the_overlap_of_two_holders() {
        let nodes = [observations(0, "11111111"), observations(0, "00111111")];
        assert_eq!(duplicate_time(&nodes), Duration::from_millis(500));
    }

    #[test]
    fn handover_between_observations_is_not_a_duplicate() {
        let handover = [observations(0, "1111000"), observations(50, "0001111")];
        assert_eq!(duplicate_time(&handover), Duration::ZERO);
        assert_eq!(count_moves(Some(0), &handover, Some(1)), 1);
    }

    #[test]
    fn failed_queries_do_not_count_as_duplicates() {
        assert_eq!(duplicate_time(&[observations(0, "1?1?1"), observations(0, "11111")]), Duration::ZERO);
    }

    #[test]
    fn gap_without_a_holder_is_not_an_extra_move() {
        assert_eq!(count_moves(None, &[observations(0, "110000"), observations(0, "000011")], None), 1);
        assert_eq!(count_moves(None, &[observations(0, "110011"), observations(0, "000000")], None), 0);
        assert_eq!(count_moves(None, &[observations(0, "110011"), observations(0, "001100")], None), 2);
    }

    #[test]
    fn counts_moves_of_unreachable_nodes_from_holders_before_and_after() {
        assert_eq!(count_moves(Some(0), &[observations(0, "????"), observations(0, "0011")], None), 1);
        assert_eq!(count_moves(Some(0), &[observations(0, "1100"), observations(0, "????")], Some(1)), 1);
        assert_eq!(count_moves(Some(0), &[observations(0, "????"), observations(0, "????")], Some(1)), 1);
        assert_eq!(count_moves(Some(0), &[observations(0, "????"), observations(0, "0110")], Some(0)), 2);
        assert_eq!(count_moves(Some(0), &[observations(0, "????"), observations(0, "0000")], Some(0)), 0);
    }
}
