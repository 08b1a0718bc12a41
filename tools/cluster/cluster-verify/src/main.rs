//! Checks a running cluster against the platform document.
//!
//! It asks the API server of the kubeconfig, each control plane, and the virtual
//! address. Each check prints a finding: pass, warn, fail, unknown (could not be
//! checked; never counts as a pass) or `not_applicable`. Only the check traffic
//! creates anything. To measure how long an outage lasts, use ha-drill(1).
//!
//! The last three commands add the results of vip-status(1) and etcd-check(1):
//!
//! ```sh
//! $ cluster-verify run --kubeconfig admin.conf platform.yaml | jq -c 'select(.status != "pass")'
//! $ cluster-verify run --kubeconfig admin.conf --checks nodes,api --format text platform.yaml
//! $ inventory select role=lb platform.yaml | ssh-fan run --records -- vip-status >vip.ndjson
//! $ etcd-check check --ca ca.crt --cert client.crt --key client.key platform.yaml >etcd.ndjson
//! $ cluster-verify run --kubeconfig admin.conf --vip vip.ndjson --etcd etcd.ndjson platform.yaml
//! ```
//!
//! If only another machine reaches the cluster, save the objects there:
//!
//! ```sh
//! $ kubectl get -A nodes,deployments,services,endpointslices,daemonsets,ippools -o json >cluster.json
//! ```
//!
//! To check the saved objects:
//!
//! ```console
//! $ cluster-verify run --objects cluster.json --checks nodes,addresses platform.yaml >findings || echo "status $?"
//! status 1
//! $ grep -v '"status":"pass"' findings
//! {"record":"finding","tool":"cluster-verify","target":"w2","check":"node-ready","status":"fail",[..]"current":"NodeStatusUnknown: Kubelet stopped posting node status.","want":"ready",[..]
//! {"record":"finding","tool":"cluster-verify","target":"w1","check":"node-address","status":"fail",[..]"current":"10.77.0.131","want":"10.77.0.31",[..]
//! ```
//!
//! # Checks
//!
//! - nodes: every host that should be a node is one, is Ready and not under
//!   pressure, and has the right roles and taints; there are no other nodes
//! - versions: kubelets and API servers run the platform's version; no kubelet is
//!   newer than an API server, or more than three minor versions older
//! - addresses: each node's `InternalIP` is the platform's and not a virtual
//!   address; its pod network lies in the platform's and overlaps no other node's
//! - vip: the API answers at the virtual address and at `network.api_endpoint`,
//!   with a certificate signed by the kubeconfig's CA; with `--vip` also: one balancer
//!   holds the address
//! - api: `/readyz` of each control plane, with the lines that fail
//! - etcd: each API server reaches etcd; with `--etcd` also: the findings of
//!   etcd-check
//! - coredns: it runs, its pods are ready, and its service has an address in the
//!   platform's network
//! - calico: it is ready on every node and assigns the platform's addresses; its
//!   version, block size, encapsulation, address autodetection and `WireGuard` are
//!   reported if they differ from the platform's. Pools for load balancers and
//!   tunnels are not compared
//! - time: the clocks of API servers and nodes agree with this machine's
//! - traffic: only with `--checks`; cluster-up(1) and the flows that roll end with it
//! - redundancy: only with `--checks`; warns of each single point of failure: too few
//!   hosts with a role, all pods of a workload on one node, half or more of the three or
//!   more pods of a `StatefulSet` or of Kafka on one node, a local volume, or a node whose
//!   pods fit nowhere else by their CPU and memory requests, node selectors and tolerations
//! - workloads: only with `--checks`; the scheduler and the controller manager have a
//!   leader. Reports workloads, jobs and Argo CD's applications, as described below; and
//!   volumes, claims, autoscalers, disruption budgets, quotas and aggregated APIs in trouble.
//!   Gives each claim the age of its last backup, or without an off-site store names the
//!   claims that lack the annotation `bareplane/backup`. Reports certificates that
//!   cert-manager does not issue or renew
//! - kubelets: only with `--checks`; each answers the API server. A volume warns from 85 %
//!   of its space or inodes, and fails from 97 %, unless it is a block device or read-only
//!
//! # Workloads
//! Pods are reported under the name of their owner, whatever its kind. The severity is high if none of them serves, and
//! medium otherwise. It is `info` while the problem may be an ordinary start or rollout, and no alarm is raised then.
//!
//! - no pod serves: after 150 seconds; after ten minutes if a new workload is only slow to start
//! - a pod is not ready, is missing, or does not end: after ten minutes
//! - a container crashes: from its fifth restart, or once its pod is 150 seconds old; so does one that is killed again
//!   after up to half an hour of running
//! - a job has failed, gets no pod for ten minutes, or runs for twelve hours
//! - a cron job's last run has failed, or it has had no start or no success for two of its periods; not while it is suspended
//!
//! `ref` names the cause if it is a node that is not ready, or a registry: `node/NAME`, `registry/HOST`.
//!
//! # Rates
//!
//! With `--state`, kubelets and `components` compare counters with those of up to five
//! minutes ago, so run them every minute. Both print only problems. A component that does not respond is
//! unknown. They warn if more than
//! 1 % of the requests of the API server, etcd or a component's API client fail, or of the
//! attempts to schedule; or if more than 1 % of these take longer than:
//!
//! - API server: 1 s for a request for one object, 0.2 s for one to etcd
//! - etcd: 0.5 s for an fsync, 0.25 s for a commit, 0.2 s for a round trip to a peer
//! - kubelet: 10 s for a listing of containers, 60 s for the start of a pod
//!
//! They also warn of repeated elections, failed proposals, terminated requests, outages of
//! aggregated APIs and failed renewals of a kubelet's certificates; of an etcd that will reach
//! its quota in four hours; and of haproxy's queues, errors, and sessions above 80 %.
//!
//! # URLs
//!
//! `urls` sends a GET without a proxy, and follows no redirect. It accepts the statuses 200
//! to 399, and 401. A certificate warns from 14 days before its end, and fails from two.
//!
//! # Traffic
//!
//! A pod on each ready node requests 256 KiB, which takes full-size packets, from the
//! pods of the other nodes (eight of them in a larger cluster) and from a Service. It
//! resolves a name, and reaches the API through the balancers. A finding names the
//! node, and the peers from which it got nothing, or only small packets. This machine
//! connects to each listener of the balancers whose node port is served. `--skip coredns`
//! and `--skip vip` leave out the findings about DNS and the balancers.
//!
//! The pods run in kube-system without privileges, and are removed afterwards; after a
//! kill, the cluster removes them within five minutes. `--timeout` limits each request.
//! Their image is `busybox:1.37.0`, from Docker Hub, its entry in `cluster.registry_mirrors`,
//! or below `cluster.image_repository`. A node that cannot pull or schedule it gets the
//! finding `traffic-not-checked`, which is unknown. Network policies in kube-system must allow the pods
//! with the label `bareplane-verify`.
//!
//! # Exit status
//!
//! 0 no problems found, or only warnings; 1 a check failed or is unknown; 2 invalid
//! arguments, document or kubeconfig, rejected credentials, or an untrusted API
//! server; 3 no API server could be reached: try again.
//!
//! # Notes
//!
//! If the kubeconfig's server does not answer, the first control plane that does is
//! asked instead.
//!
//! `--vip` and `--etcd` read the records of vip-status and etcd-check, directly or
//! through ssh-fan(1), and ignore other records. Without them, these two checks are
//! `not_applicable`. With `--objects`, the checks vip, api, etcd and time are left
//! out.
//!
//! BGP sessions are not checked one by one: if Calico uses BGP, its pods are ready
//! only while their sessions are up.
//!
//! A node's clock is read from its lease, which the kubelet renews every ten
//! seconds, or four with `cluster.failover: fast`. A clock that is behind by less than
//! twice that looks like a slow kubelet.

// `snapshot` queries a live cluster, and `objects` reads saved kubectl output; both yield a `Snapshot`.
// `external` reads the records of vip-status and etcd-check. `checks` compares these with the platform
// document and returns the findings. `traffic` runs pods. `components`, `proxies` and `kubelets` judge metrics with `rates`.
mod calico_node;
mod checks;
mod components;
mod external;
mod kubelets;
mod objects;
mod proxies;
mod rates;
mod redundancy;
mod snapshot;
mod traffic;
mod urls;
mod workloads;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use clap::{Args as Group, Parser, Subcommand, ValueEnum};
use cli::{Error, Input, Out, Progress};
use fault::FaultKind;
use kube_options::KubeconfigArgs;
use kubernetes::Client;
use platform::Platform;
use records::Finding;

use crate::external::ExternalRecords;
use crate::snapshot::Snapshot;

/// Delay between two rounds of checks with `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the checks
    Run(Box<RunArgs>),
    /// Check this host's control plane, etcd and haproxy
    Components(components::ComponentsArgs),
    /// Check that sites respond, and that their certificates stay valid
    Urls(urls::UrlsArgs),
}

#[derive(Group)]
struct RunArgs {
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// Check the saved output of `kubectl get … -o json` instead of a live cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kubeconfig", "context", "vip", "etcd"])]
    objects: Option<Input>,
    /// Run only these checks [default: those before traffic]
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    checks: Vec<CheckGroup>,
    /// Skip these checks [default without --checks: the document's `cluster.skip_checks`]
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    skip: Vec<CheckGroup>,
    /// Records of vip-status from the balancers
    #[arg(long, value_name = "FILE")]
    vip: Option<Input>,
    /// Records of etcd-check
    #[arg(long, value_name = "FILE")]
    etcd: Option<Input>,
    /// Largest allowed clock difference
    #[arg(long, value_name = "DURATION", default_value = "2s")]
    max_skew: cli::Duration,
    /// Time limit for one round of checks
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: cli::Duration,
    /// Repeat the checks until they pass, for at most this long
    #[arg(long, value_name = "DURATION", default_value = "0s", conflicts_with = "objects")]
    wait: cli::Duration,
    #[command(flatten)]
    state: cli::StateArgs,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

/// A group of checks, as named in `--checks` and `--skip`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CheckGroup {
    Nodes,
    Versions,
    Addresses,
    Vip,
    Api,
    Etcd,
    Coredns,
    Calico,
    Time,
    Traffic,
    Redundancy,
    Workloads,
    Kubelets,
}

impl CheckGroup {
    fn is_default(self) -> bool {
        !matches!(self, Self::Traffic | Self::Redundancy | Self::Workloads | Self::Kubelets)
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let findings = match &args.command {
        Command::Run(options) => check_cluster(options)?,
        Command::Components(options) => components::check(options)?,
        Command::Urls(options) => urls::check(options)?,
    };
    out.emit_findings(findings)
}

/// Repeats the checks until they pass or `--wait` has ended, and returns the findings of the last round.
fn check_cluster(options: &RunArgs) -> cli::Result<Vec<Finding>> {
    let wait_deadline = Instant::now() + *options.wait;
    let platform = options.file.parse_document(platform::parse)?;
    let external_records = ExternalRecords::read(options.vip.as_ref(), options.etcd.as_ref())?;
    let groups = options.selected_groups(&platform)?;

    let progress = Progress::default();
    loop {
        let round_result = options.run_round(&platform, &groups, &external_records);
        let Some(reason) = retry_reason(&round_result) else { return round_result };
        if Instant::now() + POLL_INTERVAL >= wait_deadline {
            return round_result;
        }

        progress.update(format!("not yet well: {reason}"));
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the first problem of a round that waiting may solve.
fn retry_reason(round_result: &cli::Result<Vec<Finding>>) -> Option<String> {
    let findings = match round_result {
        Ok(findings) => findings,
        Err(error) if error.kind() == FaultKind::Unavailable => return Some(error.to_string()),
        Err(_) => return None,
    };

    // The traffic check has waited for its pods, and no image appears by waiting longer.
    let failure =
        findings.iter().find(|finding| finding.is_failing() && finding.check != traffic::NOT_CHECKED)?;
    Some(format!("{}: {}", failure.target, failure.check))
}

impl RunArgs {
    /// Returns the selected check groups. Fails if `--checks` names one that needs a live cluster and
    /// `--objects` is given.
    fn selected_groups(&self, platform: &Platform) -> cli::Result<Vec<CheckGroup>> {
        if self.checks.iter().any(|group| !self.is_available(*group)) {
            return Err(self.needs_live_cluster_error());
        }

        let skipped = self.skipped_groups(platform);
        let mut groups = CheckGroup::value_variants().to_vec();
        groups.retain(|group| {
            self.is_available(*group) && self.is_selected(*group) && !skipped.contains(group)
        });
        Ok(groups)
    }

    fn is_available(&self, group: CheckGroup) -> bool {
        self.objects.is_none() || objects::OFFLINE_GROUPS.contains(&group)
    }

    fn is_selected(&self, group: CheckGroup) -> bool {
        if self.checks.is_empty() { group.is_default() } else { self.checks.contains(&group) }
    }

    /// Returns the groups of `--skip`, or without `--skip` and `--checks` those that the document skips.
    fn skipped_groups(&self, platform: &Platform) -> Vec<CheckGroup> {
        if !self.skip.is_empty() || !self.checks.is_empty() {
            return self.skip.clone();
        }

        let names = platform.cluster.skip_checks.iter();
        names.filter_map(|name| CheckGroup::from_str(name, false).ok()).collect()
    }

    fn needs_live_cluster_error(&self) -> Error {
        let optional_group = self.checks.iter().find(|group| !group.is_default());
        let reason = match optional_group.and_then(ValueEnum::to_possible_value) {
            Some(group) => format!("{} needs a live cluster", group.get_name()),
            None => "vip, api, etcd and time need a live cluster".to_owned(),
        };
        Error::invalid("reading arguments", reason).hint("give --kubeconfig in place of --objects")
    }

    fn run_round(
        &self,
        platform: &Platform,
        groups: &[CheckGroup],
        external: &ExternalRecords,
    ) -> cli::Result<Vec<Finding>> {
        if let Some(input) = &self.objects {
            let snapshot = objects::read_snapshot(input)?;
            return Ok(checks::findings(platform, &snapshot, external, groups, *self.max_skew));
        }

        let config = self.cluster.config()?;
        let (snapshot, client) = Snapshot::fetch(&config, platform, groups, Instant::now() + *self.timeout)?;
        let mut findings = checks::findings(platform, &snapshot, external, groups, *self.max_skew);
        // The objects of a large cluster should not stay in memory while the next checks list theirs.
        drop(snapshot);

        if groups.contains(&CheckGroup::Redundancy) {
            findings.extend(redundancy::check(&client, platform, Instant::now() + *self.timeout)?);
        }

        let mut read_only_claims = BTreeSet::new();
        if groups.contains(&CheckGroup::Workloads) {
            let verdict = workloads::check(&client, platform, *self.timeout);
            findings.extend(verdict.findings);
            read_only_claims = verdict.read_only_claims;
        }

        if groups.contains(&CheckGroup::Kubelets) {
            findings.extend(self.check_kubelets(&client, &read_only_claims)?);
        }
        if groups.contains(&CheckGroup::Traffic) {
            findings.extend(self.check_traffic(&client, platform)?);
        }

        Ok(findings)
    }

    fn check_kubelets(
        &self,
        client: &Client,
        read_only_claims: &BTreeSet<String>,
    ) -> cli::Result<Vec<Finding>> {
        let mut rates = rates::Rates::load(&self.state);
        let mut findings = kubelets::check(client, &mut rates, Instant::now() + *self.timeout / 2)?;
        rates.save(&self.state);

        // Nothing can fill a read-only volume any further.
        findings
            .retain(|finding| finding.check != "volume-full" || !read_only_claims.contains(&finding.target));
        Ok(findings)
    }

    fn check_traffic(&self, client: &Client, platform: &Platform) -> cli::Result<Vec<Finding>> {
        let mut findings = traffic::check(client, platform, *self.timeout)?;

        if self.skip.contains(&CheckGroup::Coredns) {
            findings.retain(|finding| finding.check != "dns-traffic");
        }
        if self.skip.contains(&CheckGroup::Vip) {
            findings
                .retain(|finding| !matches!(finding.check.as_str(), "balancer-traffic" | "listener-traffic"));
        }
        Ok(findings)
    }
}
