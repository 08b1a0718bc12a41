//! cluster-up: builds, upgrades or changes the platform of a document.
//!
//! The flow first collects the facts that several parts need: the `prerequisites`, the `sources` of packages and of
//! `calico`, and a `comparison` of the joined nodes and of the `applied` document with this one. It refuses what is
//! `impossible`. Then it runs its `parts`.

mod addon_files;
mod applied;
mod calico;
mod catalog;
mod comparison;
mod defaults;
mod departures;
mod directory;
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
use self::kubeadm::Kubeadm;
use self::parts::Selection;
use self::sources::Sources;
use crate::hosts::Hosts;
use crate::options::DrainArgs;
use crate::part::{ListedPart, Parts};
use crate::run::{Outcome, Run};

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long)]
    part: Option<String>,
    #[command(flatten)]
    sources: sources::SourceArgs,
    #[arg(long)]
    extra: Vec<String>,
    #[arg(long)]
    skip_checks: Option<String>,
    #[arg(long)]
    kubeconfig_out: Option<std::path::PathBuf>,
    #[arg(long)]
    test_alarm: bool,
    #[arg(long)]
    mirror_list: bool,
    #[arg(long, value_parser = addon_files::parse_object)]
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
    if args.test_alarm
        && (run.is_plan() || !selection.has(&parts::Monitoring) || run.platform().monitoring.is_none())
    {
        return run.refuse(2, "--test-alarm needs an apply of the part monitoring");
    }

    let addons = run.platform().resolved_addons();
    if let Some((name, _)) =
        args.delete_data.iter().find(|(name, _)| addons.iter().all(|addon| addon.name != *name))
    {
        return run.refuse(2, format!("--delete-data: the document has no add-on {name}"));
    }

    run.give_notice("set up, upgrade or reconfigure all hosts of")?;
    run.roll_options.extend(args.drain.to_words());
    if let Some(list) = &args.skip_checks {
        run.skipped_checks = list.split(',').map(str::to_owned).collect();
    }

    let kubeadm = Kubeadm::stage(run, args.extra);
    prerequisites::check_document(run, &selection, &kubeadm)?;
    let mut up = Up {
        sends_test_alarm: args.test_alarm,
        sources: Sources::new(run, &selection, args.sources),
        selection,
        kubeadm,
        calico: Calico::default(),
        applied: Applied::default(),
        deletable: args.delete_data,
        has_local_commands: false,
        is_runnable: false,
        comparison: None,
        expects_change: false,
        upgrading: Hosts::default(),
        resumed: Hosts::default(),
    };

    let directory = Directory::read(run);
    let kubeconfig = parts::Kubeconfig::new(run, args.kubeconfig_out.as_deref());
    let list =
        |run: &Run, up: &Up| [&up.selection.parts(run)[..], &[&kubeconfig as &dyn ListedPart<Up>]].concat();
    let parts = list(run, &up);
    up.has_local_commands = prerequisites::check_local_commands(run, &up, &parts);
    run.announce_preflight("preflight", &parts);
    if run.findings.has_local_failure() { run.log_in() } else { up.survey(run, &parts, args.part.clone()) }?;

    if args.part.is_some() {
        for name in up.selection.idle_parts(run) {
            run.report
                .message(format!("the part {name} has nothing to do: the document does not ask for it"));
        }
    }

    // The order depends on the hosts' state.
    let parts = list(run, &up);
    run.run_parts_and(&mut up, &parts, |run, up, name| up.applied.finish_part(run, name))?;
    up.applied.finish(run, &up.selection)?;
    if up.applied.is_recorded() && !run.is_plan() && !run.findings.is_unresolved {
        directory.save(run, &up.applied.holders(run))?;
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

    fn selects(&self, part: &dyn ListedPart<Self>) -> bool {
        self.selection.has(part)
    }

    /// Whether a kill may have left a node of this roll, or of one of its stages, out of service.
    fn has_unfinished_roll(&self, name: &str) -> bool {
        let unfinished = self.comparison.as_ref().and_then(|comparison| comparison.unfinished_roll.as_ref());
        unfinished.is_some_and(|unfinished| unfinished.split(['/', '-']).next() == Some(name))
    }
}
