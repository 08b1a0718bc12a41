//! Removes Kubernetes from nodes, or from a whole cluster. cluster-up(1) can then
//! set them up again.
//!
//! # Usage
//!
//! ```text
//! cluster-reset [plan|apply] --select EXPR [OPTION…] PLATFORM
//! cluster-reset [plan|apply] --destroy NAME [OPTION…] PLATFORM
//! ```
//!
//! # Resets
//!
//! With --select, nodes leave one at a time, as in node-replace(1): each is drained
//! as maintenance.drain says, and its etcd member and Node are deleted, unless the
//! cluster cannot do without it. A control plane's backups are deleted, after one
//! that stays has taken a new one. A balancer gives up the virtual address, unless
//! it is the last. For a dead machine, use node-replace itself. --destroy drains
//! nothing, needs no API, and names the backups that it leaves. Both refuse a host
//! of another cluster.
//!
//! A reset runs `kubeadm reset`, and removes what that leaves: etcd's data and its
//! copies, Calico's configuration, devices and routes, the packet filter rules of
//! kube-proxy and Calico, Bareplane's timers and agents with their secrets, the
//! registries' logins, and root's kubeconfig if it has only this cluster. Packages,
//! images, logs and volumes stay. So do other CNI configurations, which are named.
//!
//! There is no undo: run cluster-backup(1) first. An interrupted run continues when
//! you run it again; a second run changes nothing.
//!
//! # Exit status
//!
//! 0 done; 1 a plan has changes, or the run was refused; 2 the document or an
//! option is invalid; 3 a host or the cluster is unreachable.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::hosts::{Host, Hosts};
use crate::manual::Manual;
use crate::options::{flag, usage_error};
use crate::outcome::{Outcome, Stop, Verb};
use crate::part::{ListedPart, Part, Parts};
use crate::remote::{ADMIN_CONF, Arg, NO_TIME_LIMIT, Negative, Remote};
use crate::reply::Outline;
use crate::run::Run;

const DESTRUCTION: &Parts<()> = &[
    &Wipe { name: "workers", hosts: Hosts::workers, step: reset_step },
    &Wipe { name: "control planes", hosts: Hosts::control_planes, step: reset_step },
    &Wipe { name: "balancers", hosts: Hosts::balancers, step: |_, verb| stop_step(verb) },
];
const ETCD_LOGIN: [&str; 3] = [
    "--ca=/etc/kubernetes/pki/etcd/ca.crt",
    "--cert=/etc/kubernetes/pki/etcd/healthcheck-client.crt",
    "--key=/etc/kubernetes/pki/etcd/healthcheck-client.key",
];

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("reset.rs"),
    plan: "prints what would change",
    shared_options: &[
        ("select", "Take these nodes and balancers out, and reset them"),
        ("accept", "Go on despite the danger of this name; may be repeated"),
    ],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Delete the cluster NAME and all of its data
    #[arg(long, value_name = "NAME")]
    destroy: Option<String>,
    /// Also delete pods that nothing recreates, or whose node is not ready
    #[arg(long)]
    force: bool,
}

/// The record of the step `identify`. The cluster's name is known only on control planes.
#[derive(Deserialize)]
struct Identity {
    host: String,
    cluster: String,
    ca: String,
}

pub(super) fn run(run: &mut Run, Args { destroy, force }: Args) -> Outcome {
    match (destroy, run.options.select.clone()) {
        (Some(name), None) if name == run.cluster() => {
            run.require_machines(&run.hosts())?;
            run.lock()?;
            identify(run, &run.hosts())?;
            run.note_start(vec!["destroy the cluster".to_owned()])?;
            run.run_parts(&mut (), DESTRUCTION)
        }
        (Some(name), None) => {
            run.refuse(2, format!("the document describes the cluster {}, not {name}", run.cluster()))
        }
        (None, Some(expression)) => remove_nodes(run, &expression, force),
        _ => Err(usage_error(&run.flow, "give either --select or --destroy").into()),
    }
}

fn remove_nodes(run: &mut Run, expression: &str, force: bool) -> Outcome {
    let leaving = run.selected().nodes();
    let staying = run.hosts().control_planes().without(&leaving);
    let hint = format!("to delete the cluster, use --destroy {}", run.cluster());
    if leaving.is_empty() && run.selected().balancers().is_empty() {
        return run.refuse(2, format!("--select {expression} matches no control plane, worker or balancer"));
    }
    if staying.is_empty() {
        return run.refuse(2, format!("no control plane would remain; {hint}"));
    }

    run.require_machines(&run.hosts().filter(Host::takes_part))?;
    run.lock()?;
    let first_member = identify(run, &run.hosts().named(run.selected().names().chain(staying.names())))?;
    let operator = staying.named(first_member.as_deref());
    if operator.is_empty() {
        return run.refuse(1, format!("no other control plane has joined; {hint}"));
    }

    let balancers = leaving_balancers(run);
    run.finish_preflight()?;
    run.note_start(run.selected().names().map(|name| format!("reset {name}")).collect())?;

    // Workers go first: their pods need a working control plane to move.
    let workers = leaving.workers();
    let planes = leaving.control_planes();
    let parts: Vec<_> = workers.names().chain(planes.names()).map(Leave).collect();
    let parts: Vec<_> = parts.iter().map(|part| part as &dyn ListedPart<_>).collect();
    run.run_parts(&mut Removal { operator, force }, &parts)?;
    run.step(&balancers, &stop_step(if run.is_plan() { Verb::Plan } else { Verb::Apply }))
}

/// Returns the selected balancers, unless none would remain.
fn leaving_balancers(run: &mut Run) -> Hosts {
    let leaving = run.selected().balancers();
    if leaving.len() < run.inventory.balancers().len() {
        return leaving;
    }
    for name in leaving.names() {
        let why = "no other balancer would remain, so this one keeps the virtual address";
        run.add_danger(
            &format!("hosts.{name}"),
            run.finding(name, "last-balancer", why, "first add another balancer"),
        );
    }

    Hosts::default()
}

fn reset_step(run: &Run, verb: Verb) -> Remote {
    let backups = format!("--backups={}", run.platform().cluster.backup.dir);
    Remote::standalone_step("reset").arg(verb).arg(Arg::literal(&backups))
}

fn stop_step(verb: Verb) -> Remote {
    Remote::standalone_step("stop-balancer").arg(verb)
}

/// Refuses hosts with another cluster's name or CA. Returns the control plane whose CA counts; one that stays if possible.
fn identify(run: &mut Run, hosts: &Hosts) -> Outcome<Option<String>> {
    let mut identities: Vec<Identity> =
        run.query(hosts, &Remote::standalone_step("identify"))?.records("node-identity")?;
    let ranks: BTreeMap<_, _> =
        hosts.iter().enumerate().map(|(index, host)| (host.name(), (host.is_selected, index))).collect();
    // First come the hosts that know the cluster's name, the control planes, and of those the ones that stay.
    identities
        .sort_by_key(|identity| (identity.cluster.is_empty(), ranks.get(identity.host.as_str()).copied()));

    let ca =
        identities.iter().map(|identity| identity.ca.as_str()).find(|ca| !ca.is_empty()).unwrap_or_default();
    let cluster = run.cluster();
    for identity in &identities {
        let pairs = [(identity.cluster.as_str(), cluster.as_str()), (&identity.ca, ca)];
        if let Some((current, want)) =
            pairs.into_iter().find(|(current, want)| !current.is_empty() && current != want)
        {
            let finding = run.finding(
                &identity.host,
                "membership",
                "this host belongs to another cluster",
                "correct the document",
            );
            run.findings.forbid(finding.with_values(Some(current), Some(want)));
        }
    }

    run.report_differences()?;
    Ok(identities.into_iter().find(|identity| !identity.cluster.is_empty()).map(|identity| identity.host))
}

/// Runs a step of node-step on all hosts of a kind at once.
struct Wipe {
    name: &'static str,
    hosts: fn(&Hosts) -> Hosts,
    step: fn(&Run, Verb) -> Remote,
}

impl Part<()> for Wipe {
    type Checked = ();

    fn name(&self) -> &str {
        self.name
    }

    fn hosts(&self, run: &Run, (): &()) -> Hosts {
        (self.hosts)(&run.hosts())
    }

    fn preflight(&self, _: &mut Run, (): &mut (), _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, (): &mut (), hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &(self.step)(run, Verb::Plan))
    }

    fn apply(&self, run: &mut Run, (): &mut (), hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &(self.step)(run, Verb::Apply))
    }
}

struct Removal {
    /// The control plane that stays, and removes the others.
    operator: Hosts,
    force: bool,
}

impl Removal {
    /// Whether the node's pods would be deleted by force, although they may still run.
    fn is_silent(&self, run: &mut Run, node: &str) -> Outcome<bool> {
        if !self.force {
            return Ok(false);
        }
        let field = Arg::literal(r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}"#);
        let get = Remote::kubectl(&["get", "node", node, "-o"]).arg(field);
        Ok(run.try_output(&self.operator, &get)?.is_some_and(|status| status.trim() == "Unknown"))
    }

    /// The backups of a control plane go with it, so one that stays takes a new one.
    fn back_up(&self, run: &mut Run) -> Outcome {
        let dir = Arg::literal(&run.platform().cluster.backup.dir);
        let backup =
            Remote::command("etcd-check", "backup").arg("--dir").arg(dir).args(["--label", "before-reset"]);
        run.step(&self.operator, &backup.timeout("45m"))
    }

    /// Runs node-replace, and returns its records without the next steps, which are this flow's own.
    fn node_replace(&self, run: &mut Run, verb: Verb, node: &str, is_silent: bool) -> Outcome<Vec<String>> {
        let command = Remote::command("node-replace", verb)
            .args(["--node", node, "--start-over", "--kubeconfig", ADMIN_CONF])
            .args(flag("force", self.force))
            // The flow itself stops the pods of a silent node, so its power does not matter.
            .args(is_silent.then_some("--if-on=warn"))
            .hiding_messages(|message| message.contains("its BMC is not asked"))
            .args(ETCD_LOGIN)
            .arg(Arg::document())
            .timeout(NO_TIME_LIMIT);

        let negative = if verb == Verb::Plan { Negative::Answer } else { Negative::Failure };
        let reply = run.try_on(&self.operator, &command, negative)?;
        let records = reply.without("next-step");
        let has_failed_step = records.iter().any(|line| Outline::parse(line).is_failed_step());
        let status = reply.status.max(has_failed_step.into());
        if status == 0 {
            return Ok(records);
        }

        run.report.lines(records);
        Err(Stop::Status(status))
    }
}

/// Takes the node with this name out of the cluster, and resets it.
struct Leave<'a>(&'a str);

impl Part<Removal> for Leave<'_> {
    /// Whether the cluster can do without a node depends on those before it, so each is checked in its turn.
    type Checked = ();

    fn name(&self) -> &str {
        self.0
    }

    fn hosts(&self, run: &Run, _: &Removal) -> Hosts {
        run.hosts().named([self.0])
    }

    fn preflight(&self, _: &mut Run, _: &mut Removal, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, removal: &mut Removal, host: &Hosts, (): ()) -> Outcome {
        let is_silent = removal.is_silent(run, self.0)?;
        let records = removal.node_replace(run, Verb::Plan, self.0, is_silent)?;
        run.findings.is_unresolved |= !records.is_empty();
        run.report.lines(records);
        reset(run, host, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, removal: &mut Removal, host: &Hosts, (): ()) -> Outcome {
        let is_silent = removal.is_silent(run, self.0)?;
        let is_member = !removal.node_replace(run, Verb::Plan, self.0, is_silent)?.is_empty();
        if is_member && !host.control_planes().is_empty() {
            removal.back_up(run)?;
        }

        // An API server fails as soon as its etcd member is removed, before a health check can notice.
        let balancers =
            if host.control_planes().is_empty() { Hosts::default() } else { run.hosts().balancers() };
        let socket = Arg::literal(
            run.platform().load_balancing.as_ref().map_or("", |settings| &settings.stats_socket),
        );
        let set_state = |state| {
            Remote::command("lb-stats", state)
                .args([&format!("apiservers/{}", self.0), "--socket"])
                .arg(socket.clone())
        };

        run.on_exit = Some((balancers.clone(), set_state("ready")));
        run.query(&balancers, &set_state("drain"))?;
        // The pods of a silent node may still run, so they are stopped before node-replace deletes them by force.
        if is_silent {
            reset(run, host, Verb::Apply)?;
        }

        let records = removal.node_replace(run, Verb::Apply, self.0, is_silent)?;
        run.report.lines(records);
        reset(run, host, Verb::Apply)?;

        let reply = run.try_on(&balancers, &set_state("ready"), Negative::Finding)?;
        run.on_exit = None;
        if reply.status == 0 { Ok(()) } else { run.stop_with(&reply) }
    }
}

fn reset(run: &mut Run, host: &Hosts, verb: Verb) -> Outcome {
    // haproxy on the same host verifies the API servers with the CA certificate.
    let keep = if host.balancers().is_empty() { None } else { Some("keep-ca") };
    run.step(host, &reset_step(run, verb).arg("--delete-backups").args(keep))
}
