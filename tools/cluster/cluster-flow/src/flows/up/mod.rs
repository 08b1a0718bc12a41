//! Turns bare machines into the cluster of a platform document, with its add-ons,
//! monitoring and logging, over ssh. A later run repairs hosts and balancers, joins
//! new nodes, and rolls out a new version or changed settings node by node.
//!
//! The document has keys for the options that describe the cluster or the way to
//! it; see bareplane-platform(5). An option replaces its key.
//!
//! ```text
//! cluster-up plan platform.yaml
//! cluster-up apply --kubeconfig-out admin.conf platform.yaml
//! ```
//!
//! # The preflight
//!
//! It needs Bareplane's commands and ssh in the PATH, and helm for charts.
//! cluster-download(1) fetches the keys and the manifest that the document names, a
//! key without which new nodes lack packages, and Calico's manifest if the cluster
//! lacks it or has an older one in kube-system.
//!
//! A document on which a part would fail is refused before any login, and a machine
//! that is not its entry's before any copy; see cluster-flow(1). A preflight then
//! lists all that the parts lack: local commands and files, host keys, logins,
//! root, valid signing keys, packages, a free virtual address, and Calico's
//! manifest (unless the cluster runs Calico, or with `--skip-checks calico`). If
//! one is missing, the run is refused; a plan continues where it can. For a joined
//! node that is not upgraded, an expired key is only a warning. It also checks the
//! size, processor, identity and routes of new nodes, and tries the servers'
//! logins. With the area delivery, it looks up the shippers' and updater's images.
//! A plan and a first run also look up those of Kubernetes, Calico and the add-ons,
//! if the document names their registry or a mirror.
//!
//! # Changes
//!
//! containerd is installed or upgraded to cluster.runtime.containerd, and never
//! downgraded. Without that key, any version from 1.6 will do; version 2 is
//! installed from Kubernetes 1.38, and with Docker's repository from 1.36. On
//! joined nodes the part runtime restarts it in a roll, after the part balancers.
//!
//! Joined nodes are compared with the document and --extra; the parts upgrade and
//! reconfigure roll out what differs, with node-roll(1). The run is refused before
//! any change if a node has another role, name or address, or another version and
//! no upgrade runs; if the cluster has another name, endpoint or network; if
//! Calico's pool contradicts --calico; or if a host belongs to another cluster.
//! Other differences that no selected part resolves are findings: the run goes on,
//! and ends with status 1. The parts repositories and packages compare only the
//! versions and the cluster's CA.
//!
//! The control planes keep the document that was applied last. Whatever --select
//! and --part say, a run compares the whole document with it, and refuses a change
//! that a running cluster cannot make. A plan starts with the keys by their class
//! of change; see bareplane-platform(5).
//!
//! A danger stops the run before any change: lost data, an exposed secret, an
//! outage, or a setting without effect. Its finding gives the name for --accept. A
//! cluster that lacks a default gets it in a run of all parts on all hosts. If that
//! could cause an outage, the run stops, and prints two lines for the document: one
//! keeps the present state, the other switches over.
//!
//! # Parts
//!
//! An apply with the part verify, or with a roll, ends with the check traffic of
//! cluster-verify(1), which runs a pod on each node for some seconds.
//!
//! The part backup installs the timer of cluster.backup on each control plane, and
//! renewal that of `cluster.certificate_renewal` on each node. The last seven parts
//! apply the optional sections of bareplane-platform(5), after a check of their
//! secrets and downloads. monitoring and logging wait for each host's first data,
//! offsite takes the first backup, and volumes installs restic and the timers that
//! back up the claims. They remove the agents and the job of a section that has
//! left the document.
//!
//! # Hosts that are down
//!
//! A worker that is down or fails a step is left out and named. Any other host that
//! is down refuses the run, unless --select excludes it. No cluster is created
//! while a control plane is unreachable. Hosts outside --select are still read;
//! control planes and balancers among them serve the run, and get the commands.
//!
//! # The lock
//!
//! An apply holds the cluster's lock: a second one ends with status 3, and names
//! the holder. A plan can run at any time. See cluster-flow(1).
//!
//! # Output
//!
//! Prints a record for each change, applied or planned; a second run prints none.
//!
//! # Exit status
//!
//! 0 everything matches the document; 1 a change is pending, a check failed or has
//! no result, or the run was refused; 2 the document or an option is invalid, or a
//! local command or file is missing; 3 a host, a repository or the cluster is
//! unreachable.

// The flow first collects the facts that several parts need: the `prerequisites`, the `sources` of packages and of
// `calico`, and a `comparison` of the joined nodes and of the `applied` document with this one. It refuses what is
// `impossible`. Then it runs its `parts`.
mod addon_files;

mod applied;
mod calico;
mod catalog;
mod comparison;
mod defaults;
mod departures;
mod directory;
mod drift;
mod failover;
mod images;
mod impossible;
mod issuer;
mod kubeadm;
mod kubelet_certificates;
mod machines;
mod mirror_list;
mod operators;
mod parts;
mod prerequisites;
mod sections;
mod servers;
mod sources;
mod tls;
mod trial;
mod zabbix_server;

use self::applied::Applied;
use self::calico::Calico;
use self::comparison::Comparison;
use self::directory::Directory;
use self::drift::Drift;
use self::kubeadm::Kubeadm;
use self::parts::Selection;
use self::sources::Sources;
use crate::hosts::Hosts;
use crate::manual::Manual;
use crate::options::DrainArgs;
use crate::outcome::Outcome;
use crate::part::{ListedPart, Parts};
use crate::reply::HostFinding;
use crate::run::Run;

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("mod.rs"),
    plan: "prints what would change, and writes nothing outside the hosts' /run/bareplane",
    shared_options: &[
        ("select", "Change only the hosts that match, as in inventory(1)"),
        ("allow_downtime", "Roll although there is only one control plane or balancer"),
        ("accept", "Go on despite the danger of this name; may be repeated"),
        ("max_unavailable", "The workers that a roll takes out at once"),
        ("trailing", "Arguments for kubeadm"),
    ],
};

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long, value_name = "LIST", help = parts::option_help())]
    part: Option<String>,
    #[command(flatten)]
    sources: sources::SourceArgs,
    /// An extra kubeadm document, such as kube-proxy's settings
    #[arg(long, value_name = "FILE")]
    extra: Vec<String>,
    /// The checks of cluster-verify to skip
    #[arg(long, value_name = "LIST")]
    skip_checks: Option<String>,
    /// Save the administrator's kubeconfig, with mode 0600
    #[arg(long, value_name = "FILE")]
    kubeconfig_out: Option<std::path::PathBuf>,
    /// Raise a problem in Zabbix, and wait for its messages
    #[arg(long)]
    test_alarm: bool,
    /// Only list the images, charts and packages that it needs
    #[arg(long)]
    mirror_list: bool,
    /// Delete this object when it leaves the add-on, although it may hold data; may be repeated
    #[arg(long, value_parser = addon_files::parse_object, value_name = "ADDON/KIND/NAME")]
    delete_data: Vec<(String, String)>,
    #[command(flatten)]
    drain: DrainArgs,
}

/// The facts that the parts share.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Up {
    /// Whether the part `monitoring` ends with a test message.
    sends_test_alarm: bool,
    selection: Selection,
    kubeadm: Kubeadm,
    sources: Sources,
    calico: Calico,
    applied: Applied,
    /// The add-on and the `KIND/NAME` of each object with data that may be deleted.
    deletable: Vec<(String, String)>,
    /// Whether the operator's machine has the commands of all selected parts.
    has_local_commands: bool,
    /// Whether Bareplane's commands run on the hosts.
    is_runnable: bool,
    /// `None` if the hosts could not be compared with the document; a preflight then leaves them alone.
    comparison: Option<Comparison>,
    drift: Drift,
    /// Whether a preflight has found that the cluster will change.
    expects_change: bool,
    /// The nodes that the part `upgrade` changes.
    upgrading: Hosts,
    /// Those of them on which an earlier upgrade has stopped. Their files say nothing about their settings.
    resumed: Hosts,
}

pub(super) fn run(run: &mut Run, args: Args) -> Outcome {
    if args.mirror_list {
        return mirror_list::print(run);
    }

    let selection = Selection::parse(args.part.as_deref())?;
    check_options(run, &args, &selection)?;
    run.give_notice("set up, upgrade or reconfigure all hosts of")?;
    run.roll_options.extend(args.drain.to_words());
    if let Some(list) = &args.skip_checks {
        run.skipped_checks = list.split(',').map(str::to_owned).collect();
    }

    let kubeadm = Kubeadm::stage(run, args.extra);
    prerequisites::check_document(run, &selection, &kubeadm)?;
    let sources = Sources::new(run, &selection, args.sources);
    let mut up = Up {
        sends_test_alarm: args.test_alarm,
        selection,
        kubeadm,
        sources,
        calico: Calico::default(),
        applied: Applied::default(),
        deletable: args.delete_data,
        has_local_commands: false,
        is_runnable: false,
        comparison: None,
        drift: Drift::default(),
        expects_change: false,
        upgrading: Hosts::default(),
        resumed: Hosts::default(),
    };

    let directory = Directory::read(run);
    let kubeconfig = parts::Kubeconfig::new(run, args.kubeconfig_out.as_deref());
    let parts = up.parts(run, &kubeconfig);
    up.has_local_commands = prerequisites::check_local_commands(run, &up, &parts);
    run.announce_preflight("preflight", &parts);
    if run.findings.has_local_failure() {
        run.log_in()?;
    } else {
        up.survey(run, &parts, args.part.clone())?;
    }

    if args.part.is_some() {
        for name in up.selection.idle_parts(run) {
            run.report
                .message(format!("the part {name} has nothing to do: the document does not ask for it"));
        }
    }

    // The order depends on the hosts' state.
    let parts = up.parts(run, &kubeconfig);
    up.run_parts(run, &parts)?;

    up.applied.finish(run, &up.selection)?;
    if up.applied.is_recorded() && !run.is_plan() && !run.findings.is_unresolved {
        directory.save(run, &up.applied.holders(run))?;
    }
    Ok(())
}

/// Refuses the options that the document or the selected parts leave without effect.
fn check_options(run: &mut Run, args: &Args, selection: &Selection) -> Outcome {
    let applies_monitoring =
        !run.is_plan() && selection.has(&parts::Monitoring) && run.platform().monitoring.is_some();
    if args.test_alarm && !applies_monitoring {
        return run.refuse(2, "--test-alarm needs an apply of the part monitoring");
    }

    let addons = run.platform().resolved_addons();
    for (name, _) in &args.delete_data {
        if addons.iter().all(|addon| addon.name != *name) {
            return run.refuse(2, format!("--delete-data: the document has no add-on {name}"));
        }
    }
    Ok(())
}

impl Up {
    /// Collects the shared facts, and continues after each problem as far as it can.
    fn survey(&mut self, run: &mut Run, parts: &Parts<Self>, part_list: Option<String>) -> Outcome {
        prerequisites::check_networks(run)?;
        self.sources.download(run)?;
        run.log_in_and_lock()?;

        // A control plane without a login may be the one that has the CA.
        if run.is_running() || run.has_logins() {
            run.check_authorities(&run.hosts())?;
        }

        self.applied = Applied::read(run, part_list)?;
        defaults::settle(run, &self.selection, self.applied.platform.as_ref())?;
        self.is_runnable = prerequisites::check_host_commands(run, self, parts)?;
        if self.is_runnable {
            self.prefetch(run, parts)?;
            self.applied.compare(run);
            machines::check(run, self)?;
            sources::check_and_complete(run, self)?;
            self.comparison = Comparison::make(run, self)?;
            impossible::check(run, self)?;
            departures::check(run, self)?;
            self.applied.summarize(run);
        }

        prerequisites::check_new_cluster(run, &self.selection);
        Ok(())
    }

    /// Lets the hosts of a running cluster answer the queries of a plan, all at once.
    fn prefetch(&self, run: &mut Run, parts: &Parts<Self>) -> Outcome {
        if !run.is_plan() || !run.is_running() || !run.has_logins() {
            return Ok(());
        }

        let mut queries = sources::queries(run, self);
        queries.extend(comparison::queries(run, self));
        for part in parts.iter().filter(|part| part.takes_part(run)) {
            queries.extend(part.expected_queries(run, self));
        }
        run.prefetch(&queries)
    }

    fn parts<'a>(&self, run: &Run, kubeconfig: &'a parts::Kubeconfig) -> Vec<&'a dyn ListedPart<Self>> {
        let mut parts: Vec<&dyn ListedPart<Self>> = self.selection.parts(run);
        parts.push(kubeconfig);
        parts
    }

    /// Runs all preflights, and then the parts, unless a difference that none of them resolves forbids it.
    fn run_parts(&mut self, run: &mut Run, parts: &Parts<Self>) -> Outcome {
        let ready_parts = run.prepare_parts(self, parts)?;
        let reportable = self.differences(run).filter(|finding| !parts::Recheck::repeats(run, finding));
        run.findings.differences = reportable.cloned().collect();
        run.end_preflights(parts)?;

        for part in ready_parts {
            let name = part.name;
            part.run(run, self)?;
            self.applied.finish_part(run, name)?;
        }
        Ok(())
    }

    /// Returns the differences that the preflights have found so far, and that no part resolves.
    fn differences<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a HostFinding> {
        self.drift.unresolved().chain(&run.findings.differences)
    }

    /// Whether one of those forbids the run.
    fn is_forbidden(&self, run: &Run) -> bool {
        self.differences(run).any(HostFinding::forbids_run)
    }

    fn selects(&self, part: &dyn ListedPart<Self>) -> bool {
        self.selection.has(part)
    }

    /// Whether a kill may have left a node of this roll, or of one of its stages, out of service.
    fn has_unfinished_roll(&self, name: &str) -> bool {
        let unfinished = self.comparison.as_ref().and_then(|comparison| comparison.unfinished_roll.as_ref());
        unfinished.is_some_and(|unfinished| unfinished.split(['/', '-']).next() == Some(name))
    }
}
