//! The check `traffic`: a pod on each node sends requests to other pods, a Service, DNS and the balancers.

mod listeners;
mod targets;
mod workload;

use std::time::{Duration, Instant};

use cli::{Context, Error};
use fault::{Fault, FaultKind};
use kubernetes::{Client, Node};
use platform::Platform;
use process::{Retry, StopSignal};
use records::{Finding, Rule, Severity, Status};

use crate::POLL_INTERVAL;
use crate::checks::{CLUSTER_TARGET, rule};
use targets::{KINDS, POD_RULE, Round};
use workload::{Pod, Workload};

const START_TIMEOUT: Duration = Duration::from_mins(2);
/// The time after which a node without a pod is taken to be full, or the pod to be refused by a policy.
const SCHEDULE_TIMEOUT: Duration = Duration::from_secs(45);
/// A kubelet may take a minute and a half to update the volume with the targets.
const RESULT_TIMEOUT: Duration = Duration::from_mins(2);
/// Routes and kube-proxy's rules follow a new pod after some seconds.
const MAX_ROUNDS: u32 = 4;

const START_RULE: Rule = rule("pod-start", Severity::Critical, "a pod must start on every ready node")
    .failure("a pod did not start on this node")
    .fix("kubectl -n kube-system get events, and the network plugin's pod on this node");
pub(crate) const NOT_CHECKED: &str = "traffic-not-checked";
const NOT_CHECKED_RULE: Rule = rule(NOT_CHECKED, Severity::Medium, "no traffic was sent from here")
    .fix("let the nodes pull the image and run its pods, or add traffic to cluster.skip_checks");

struct Check<'a> {
    client: &'a Client,
    platform: &'a Platform,
    request_timeout: Duration,
    stop: StopSignal,
}

pub(crate) fn check(
    client: &Client,
    platform: &Platform,
    request_timeout: Duration,
) -> cli::Result<Vec<Finding>> {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    let findings = Check { client, platform, request_timeout, stop }.run()?;
    Ok([findings, listeners::check(platform)].concat())
}

/// Returns the time until the next poll. A healthy cluster is done within seconds; a slow one is asked less often.
fn poll_delay(started_at: Instant) -> Duration {
    (started_at.elapsed() / 20).clamp(POLL_INTERVAL / 10, POLL_INTERVAL)
}

fn not_checked(target: &str, reason: impl ToString) -> Finding {
    NOT_CHECKED_RULE.finding(target, Status::Unknown).with_current(reason)
}

impl Check<'_> {
    fn run(&self) -> cli::Result<Vec<Finding>> {
        let nodes = self.nodes()?;
        if !nodes.iter().any(Node::is_ready) {
            return Ok(vec![not_checked(CLUSTER_TARGET, "no node is ready")]);
        }

        let workload =
            match Workload::create(self.client, &nodes, &self.platform.busybox_image(), self.request_timeout)
            {
                Err(error) if error.kind() == FaultKind::Invalid => {
                    return Ok(vec![not_checked(CLUSTER_TARGET, error)]);
                }
                result => result.context("creating the pods that send traffic")?,
            };
        let (pods, mut findings) = self.await_pods(&workload)?;
        findings.extend(self.exchange(&workload, &pods)?);
        Ok(findings)
    }

    fn nodes(&self) -> cli::Result<Vec<Node>> {
        self.retry()
            .run(|| self.client.list("/api/v1/nodes", "", Instant::now() + self.request_timeout))
            .context("listing the nodes")
    }

    /// The balancers close their connections to an API server that misses its health checks, as after a roll.
    fn retry(&self) -> Retry {
        Retry::new(POLL_INTERVAL, POLL_INTERVAL * 4).timeout(self.request_timeout * 3)
    }

    fn pause(&self, started_at: Instant) -> cli::Result<()> {
        self.stop.sleep(poll_delay(started_at));
        if self.stop.is_requested() {
            Err(Error::unavailable("sending traffic", self.stop.reason()))
        } else {
            Ok(())
        }
    }

    /// Returns the pods that run, and a finding for each other node.
    fn await_pods(&self, workload: &Workload) -> cli::Result<(Vec<Pod>, Vec<Finding>)> {
        let started_at = Instant::now();
        loop {
            self.pause(started_at)?;
            let listed =
                self.retry().run(|| workload.pods()).context("listing the pods that send traffic")?;
            let mut by_node: std::collections::BTreeMap<_, _> =
                listed.into_iter().map(|pod| (pod.spec.node_name.clone(), pod)).collect();
            let mut running = Vec::new();
            let mut findings = Vec::new();
            // The longest wait that any node's state justifies. It stays zero if no pod is worth waiting for.
            let mut timeout = Duration::ZERO;

            for node in self.nodes()? {
                let name = &node.metadata.name;
                match by_node.remove(name) {
                    _ if !node.is_ready() => findings.push(not_checked(name, "the node is not ready")),
                    Some(pod) if pod.is_running() => running.push(pod),
                    Some(pod) if pod.lacks_image() => {
                        findings.push(not_checked(
                            name,
                            format!("{} cannot be pulled", self.platform.busybox_image()),
                        ));
                    }
                    Some(pod) => {
                        findings.push(START_RULE.pass_if(name, false).with_current(pod.waiting_reason()));
                        timeout = START_TIMEOUT;
                    }
                    None => {
                        findings
                            .push(not_checked(name, "no pod was scheduled; see the events of kube-system"));
                        timeout = timeout.max(SCHEDULE_TIMEOUT);
                    }
                }
            }

            if started_at.elapsed() >= timeout {
                return Ok((running, findings));
            }
        }
    }

    /// Gives the pods their targets, and waits for the results.
    fn exchange(&self, workload: &Workload, pods: &[Pod]) -> cli::Result<Vec<Finding>> {
        let mut senders = Vec::new();
        for (index, pod) in pods.iter().enumerate() {
            let targets = targets::choose(self.platform, pods, index, &workload.service_addresses);
            let lines = targets
                .iter()
                .enumerate()
                .map(|(index, target)| format!("{index} {} {}\n", target.kind, target.address));
            let lines: String = lines.collect();
            self.retry().run(|| workload.send_targets(pod, &lines)).context("giving a pod its targets")?;
            senders.push((pod, targets, Err("no result in time".to_owned())));
        }

        let started_at = Instant::now();
        let is_due = |result: &Result<Round, String>| {
            started_at.elapsed() < RESULT_TIMEOUT
                && !result.as_ref().is_ok_and(|round| round.has_passed() || round.number >= MAX_ROUNDS)
        };
        while senders.iter().any(|(.., result)| is_due(result)) {
            self.pause(started_at)?;
            for (pod, _, result) in senders.iter_mut().filter(|(.., result)| is_due(result)) {
                *result =
                    workload.last_log_line(pod).map_err(|error| format!("reading the pod's log: {error}"));
            }
        }

        let mut findings = Vec::new();
        for kind in &KINDS {
            for (pod, targets, result) in &senders {
                let node = &pod.spec.node_name;
                match result {
                    Ok(round) => findings.extend(round.finding(node, targets, kind)),
                    // A pod without a result is reported once, not for each kind of target.
                    Err(reason) if kind.0 == "pod" => findings.push(POD_RULE.unknown(node, reason)),
                    Err(_) => {}
                }
            }
        }

        Ok(findings)
    }
}
