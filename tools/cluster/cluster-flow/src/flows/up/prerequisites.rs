//! The prerequisites that belong to no single part: the document, the commands, and the hosts of a new cluster.

use cli::Error;
use records::Status;

use super::Up;
use super::kubeadm::Kubeadm;
use super::parts::{Balancers, INSTALLED_COMMANDS, Init, Join, Repositories, Selection, Verify};
use super::sources::Nodes;
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::part::{Commands, ListedPart, Parts};
use crate::remote::Arg;
use crate::run::{Run, install_hint};

/// Refuses a document with a danger, or on which a selected part would fail. Warns of settings that may fail later.
pub(super) fn check_document(run: &mut Run, selection: &Selection, kubeadm: &Kubeadm) -> cli::Result<()> {
    if !selection.has_only(&[&Verify]) {
        let dangers = platform::dangers(&run.document.text, &run.options.accept);
        if !dangers.is_empty() {
            return Err(Error::invalid_all(format!("reading {}", run.document.path), dangers));
        }
    }
    for warning in platform::warnings(&run.document.text) {
        run.report.message(format!("{}: {warning}", run.document.path));
    }

    let mut problems = platform::setup_problems(&run.document.text);
    problems.retain(|found| {
        selection.has_name(found.part)
            && !run.options.accept.contains(&found.problem.path)
            && !(found.problem.path == "network.api_endpoint" && kubeadm.has_endpoint(run))
    });
    if problems.is_empty() {
        return Ok(());
    }

    Err(Error::invalid_all(
        format!("reading {}", run.document.path),
        problems.into_iter().map(|found| found.problem),
    ))
}

fn commands_of(run: &Run, parts: &Parts<Up>) -> Vec<Commands> {
    parts.iter().filter(|part| part.takes_part(run)).map(|part| part.required_commands(run)).collect()
}

/// Names all commands that the operator's machine lacks, and returns whether it has them all.
pub(super) fn check_local_commands(run: &mut Run, up: &Up, parts: &Parts<Up>) -> bool {
    let is_copied = run.options.commands.is_none();
    let shared = Commands::default()
        .locally_if(true, &["ssh", "ssh-fan", "net-plan"])
        .locally_if(
            up.sources.calico.path().is_some() || run.platform().cluster.cni.is_some(),
            &["calico-cidr"],
        )
        .locally_if(is_copied || up.sources.is_download_due(), &["cluster-download"])
        .locally_if(is_copied, &["repo-setup", "node-step"]);

    let mut absent: Vec<(String, Vec<&str>)> = Vec::new();
    for commands in commands_of(run, parts).into_iter().chain([shared]) {
        let mut names = commands.local.clone();
        if is_copied {
            names.extend(commands.remote.iter().map(|(_, name)| *name));
        }

        for name in names.into_iter().filter(|name| run.system.find(name).is_none()) {
            let hint = install_hint(name, commands.area.unwrap_or("cluster"));
            match absent.iter_mut().find(|(known, _)| *known == hint) {
                Some((_, names)) if names.contains(&name) => {}
                Some((_, names)) => names.push(name),
                None => absent.push((hint, vec![name])),
            }
        }
    }

    for (hint, names) in &absent {
        run.add_local_problem(format!("not in the PATH: {}; {hint}", names.join(" ")));
    }
    absent.is_empty()
}

pub(super) fn check_networks(run: &mut Run) -> Outcome {
    let findings = run.local(&["net-plan", "check", &run.work.verbatim_copy()])?.findings()?;
    for mut finding in findings.into_iter().filter(|finding| finding.status == Status::Fail) {
        finding.file = finding.file.as_ref().map(|_| run.document.path.clone());
        run.findings.forbid(finding);
    }
    Ok(())
}

/// Returns whether the hosts have the commands of the selected parts, or can run the local ones.
pub(super) fn check_host_commands(run: &mut Run, up: &Up, parts: &Parts<Up>) -> Outcome<bool> {
    let hosts = run.selected();
    let dir = run.commands_dir();
    let check = if run.options.commands.is_some() {
        let mut commands = commands_of(run, parts);
        if up.selects(&Repositories) && !up.sources.repository_args(Nodes::New).is_empty() {
            commands.push(Commands::default().on_nodes(&["repo-setup"]));
        }
        let needed = commands.iter().flat_map(|commands| &commands.remote);
        let words = needed.map(|(role, name)| role.map_or_default(|role| format!("{}:", role.name())) + name);
        ["commands", &dir, "{roles}"].map(Arg::from).into_iter().chain(words.map(Arg::from)).collect()
    } else {
        let present: Vec<_> =
            INSTALLED_COMMANDS.iter().copied().filter(|name| run.system.find(name).is_some()).collect();
        run.link_installed(&hosts, &present)?;
        run.provide_commands(&hosts, &["node-step"])?;
        vec!["runnable".into(), format!("{dir}/node-step").into()]
    };

    let findings = run.check_commands(&hosts, check)?;
    let is_runnable = findings.is_empty();
    run.findings.missing.extend(findings);
    Ok(is_runnable)
}

/// A new cluster needs its first control plane and a balancer. No control plane may be unaccounted for, since it could
/// hold the cluster already.
pub(super) fn check_new_cluster(run: &mut Run, selection: &Selection) {
    let seed = run.seed();
    let balancers = run.hosts().balancers();
    let changes =
        |part: &dyn ListedPart<Up>, hosts: &Hosts| selection.has(part) && !hosts.selected().is_empty();
    let starts_cluster = changes(&Init, &seed)
        || changes(&Balancers, &balancers)
        || changes(&Join, &run.hosts().new_nodes().without(&seed));
    if run.options.select.is_none() || run.is_running() || !starts_cluster {
        return;
    }

    for name in run.inventory.control_planes().filter(|host| host.state.is_none()).names() {
        let why = "no other control plane has joined, and this one may hold the cluster";
        run.add_missing(name, "unreachable", why, "bring it back, or remove it from the document");
    }
    for name in seed.filter(|host| !host.is_selected).names() {
        let why = "the cluster does not exist yet, and its first control plane is not selected";
        run.add_missing(name, "selection", why, "add it to --select");
    }

    if selection.has(&Init)
        && seed.iter().all(|host| host.ca().is_none())
        && balancers.selected().is_empty()
        && let Some(name) = balancers.names().next()
    {
        let why = "the cluster does not exist yet, and no balancer is selected";
        run.add_missing(name, "selection", why, "add it to --select");
    }
}
