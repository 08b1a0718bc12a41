//! Brings Bareplane's commands to the hosts. Only an apply that has passed its preflight installs them; before that,
//! they are in the run's directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use cli::Context;
use serde::Deserialize;

use super::Run;
use crate::hosts::Hosts;
use crate::options::words;
use crate::outcome::Outcome;
use crate::remote::{Arg, Negative, Program, Remote};
use crate::reply::{HostFinding, Reply};

const INSTALL_DIR: &str = "/usr/local/bin";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Location {
    Temporary,
    Installed,
}

#[derive(Default)]
pub(super) struct Programs {
    /// The hosts that have each command.
    present: BTreeMap<(Location, &'static str), BTreeSet<String>>,
    /// The hosts whose installed commands differ from the local ones.
    outdated: BTreeSet<String>,
    node_steps: BTreeMap<String, NodeStep>,
}

/// The record of `host.sh link`.
#[derive(Deserialize)]
struct Linked {
    host: String,
}

/// The record of `host.sh find_step`.
#[derive(Deserialize)]
struct NodeStep {
    host: String,
    /// Whether it is in the directory of the other commands.
    is_beside: bool,
    /// Whether it is of this release.
    is_current: bool,
}

impl Programs {
    fn has(&self, host: &str, location: Location, name: &'static str) -> bool {
        self.present.get(&(location, name)).is_some_and(|hosts| hosts.contains(host))
    }

    /// Returns the hosts that lack any of these commands, and the commands that any of these hosts lacks.
    fn lacking(
        &self,
        hosts: &Hosts,
        location: Location,
        names: &[&'static str],
    ) -> (Hosts, Vec<&'static str>) {
        let lacks = |host: &str, name| !self.has(host, location, name);
        let names: Vec<_> =
            names.iter().copied().filter(|name| hosts.names().any(|host| lacks(host, name))).collect();
        (hosts.filter(|host| names.iter().any(|name| lacks(host.name(), name))), names)
    }

    fn add(&mut self, hosts: &Hosts, location: Location, names: &[&'static str]) {
        for name in names {
            self.present.entry((location, name)).or_default().extend(hosts.names().map(str::to_owned));
        }
    }
}

impl Run {
    /// Returns the directory from which the hosts' units run the commands.
    pub(crate) fn install_dir(&self) -> String {
        self.options.commands.clone().unwrap_or_else(|| INSTALL_DIR.to_owned())
    }

    /// Returns the directory from which this run starts the commands now.
    pub(crate) fn commands_dir(&self) -> String {
        self.dir_of(self.location())
    }

    fn location(&self) -> Location {
        if self.is_applying { Location::Installed } else { Location::Temporary }
    }

    fn location_of(&self, command: &Remote) -> Location {
        if matches!(command.program, Program::NodeStep { is_standalone: true }) {
            Location::Temporary
        } else {
            self.location()
        }
    }

    fn dir_of(&self, location: Location) -> String {
        if location == Location::Temporary && self.options.commands.is_none() {
            self.temporary_dir()
        } else {
            self.install_dir()
        }
    }

    fn temporary_dir(&self) -> String {
        format!("{}/bin", self.host_dirs.path())
    }

    /// Copies local commands to [`Self::commands_dir`], unless the hosts have their own.
    pub(crate) fn provide_commands(&mut self, hosts: &Hosts, names: &[&'static str]) -> Outcome {
        if self.options.commands.is_some() {
            Ok(())
        } else {
            self.copy_programs(hosts, self.location(), names)
        }
    }

    /// Copies local programs into the run's directory, even if the hosts have their own commands.
    pub(crate) fn lend_programs(&mut self, hosts: &Hosts, names: &[&'static str]) -> Outcome {
        self.copy_programs(hosts, Location::Temporary, names)
    }

    pub(crate) fn provide_programs(&mut self, hosts: &Hosts, command: &Remote) -> Outcome {
        let location = self.location_of(command);
        if self.options.commands.is_none() {
            self.copy_programs(hosts, location, &command.commands)?;
        }
        if matches!(command.program, Program::NodeStep { .. }) {
            let outdated = self.find_node_step(hosts, &self.dir_of(location))?;
            if let Some(name) = outdated.names().next() {
                return self.refuse(2, format!("{name} has no node-step of this release: install it there"));
            }
        }

        Ok(())
    }

    fn copy_programs(&mut self, hosts: &Hosts, location: Location, names: &[&'static str]) -> Outcome {
        if location == Location::Temporary {
            self.link_installed(hosts, names)?;
        }

        let (hosts, names) = self.host_dirs.programs.lacking(&self.available(hosts), location, names);
        let target = if location == Location::Temporary { self.temporary_dir() } else { self.install_dir() };
        if names == ["helm"]
            && let Some(program) = self.helm_behind_launcher()?
        {
            self.copy(&hosts, &[program], &format!("{target}/helm"))?;
        } else {
            self.copy(&hosts, &self.require_programs(&names)?, &format!("{target}/"))?;
        }

        self.host_dirs.programs.add(&hosts, location, &names);
        Ok(())
    }

    /// From snap or a version manager, `helm` only starts the real program, which tells its own path.
    fn helm_behind_launcher(&self) -> Outcome<Option<String>> {
        let path = self.local_silently(&["helm", "env", "HELM_BIN"], None)?.text;
        Ok(Some(path.trim().to_owned()).filter(|path| path.starts_with('/')))
    }

    /// Links the installed commands into the run's directory on each host where all equal the local ones. That saves
    /// the transfer, and the memory behind /run.
    pub(crate) fn link_installed(&mut self, hosts: &Hosts, names: &[&'static str]) -> Outcome {
        let programs = &self.host_dirs.programs;
        let hosts = self.available(hosts).filter(|host| !programs.outdated.contains(host.name()));
        let (hosts, names) = programs.lacking(&hosts, Location::Temporary, names);
        if hosts.is_empty() {
            return Ok(());
        }

        let mut command = self.in_host_dir(&hosts, "link").arg(INSTALL_DIR);
        for (name, path) in names.iter().zip(self.require_programs(&names)?) {
            let content = fs::read(&path).context(format!("reading {path}"))?;
            command = command.arg(format!("{name}={}", files::sha256_hex(&content)));
        }

        let records: Vec<Linked> = self.script_records(&hosts, &command, "linked")?;
        let linked = hosts.named(records.iter().map(|record| record.host.as_str()));
        let programs = &mut self.host_dirs.programs;
        programs.outdated.extend(hosts.without(&linked).names().map(str::to_owned));
        programs.add(&linked, Location::Temporary, &names);
        programs.add(&linked, Location::Installed, &names);
        Ok(())
    }

    fn script_records<T: serde::de::DeserializeOwned>(
        &mut self,
        hosts: &Hosts,
        command: &Remote,
        kind: &str,
    ) -> Outcome<Vec<T>> {
        let reply = self.try_on(hosts, command, Negative::Failure)?;
        let records = reply.records(kind)?;
        self.pass_on(&Reply { text: reply.without(kind).join("\n"), ..reply })?;
        Ok(records)
    }

    /// Finds a node-step that runs on each host. Returns the hosts that have none of this release.
    fn find_node_step(&mut self, hosts: &Hosts, commands_dir: &str) -> Outcome<Hosts> {
        let known = &self.host_dirs.programs.node_steps;
        let hosts = &self.available(hosts).filter(|host| !known.contains_key(host.name()));
        let command = self.find_step_command(hosts, commands_dir);
        let found = self.script_records(hosts, &command, "node-step")?;
        Ok(self.add_node_steps(hosts, found))
    }

    /// Runs a check of `host.sh`, given as its name and arguments, and looks for node-step in the same request. Returns
    /// the check's findings, or else one for each host that has no node-step of this release.
    pub(crate) fn check_commands(&mut self, hosts: &Hosts, check: Vec<Arg>) -> Outcome<Vec<HostFinding>> {
        let command = self.find_step_command(hosts, &self.commands_dir()).args(check);
        let reply = self.try_on(hosts, &command, Negative::Failure)?;
        if reply.status != 0 {
            return self.stop_with(&Reply { text: reply.without("node-step").join("\n"), ..reply });
        }

        let findings = reply.findings()?;
        if !findings.is_empty() {
            return Ok(findings);
        }

        let outdated = self.add_node_steps(hosts, reply.records("node-step")?);
        let why = "its node-step is missing or of another release";
        let fix = "install this release on the host";
        Ok(outdated.names().map(|name| self.finding(name, "commands", why, fix)).collect())
    }

    fn find_step_command(&mut self, hosts: &Hosts, commands_dir: &str) -> Remote {
        self.in_host_dir(hosts, "find_step").arg(commands_dir).arg(env!("CARGO_PKG_VERSION"))
    }

    /// Returns the hosts whose node-step is of another release.
    fn add_node_steps(&mut self, hosts: &Hosts, found: Vec<NodeStep>) -> Hosts {
        let outdated =
            hosts.named(found.iter().filter(|step| !step.is_current).map(|step| step.host.as_str()));
        self.host_dirs.programs.node_steps.extend(found.into_iter().map(|step| (step.host.clone(), step)));
        outdated
    }

    /// Whether the host has the command's programs already, and beside them the node-step of this release.
    pub(super) fn can_run_batch(&self, host: &str, command: &Remote) -> bool {
        let programs = &self.host_dirs.programs;
        let has_node_step =
            programs.node_steps.get(host).is_some_and(|step| step.is_beside && step.is_current);
        let has_copies =
            command.commands.iter().all(|name| programs.has(host, self.location_of(command), name));
        has_node_step && (self.options.commands.is_some() || has_copies)
    }

    /// Returns the words that start node-step, with Bareplane's commands first in its `PATH`.
    pub(super) fn node_step_words(&self, hosts: &Hosts, command: &Remote) -> Vec<String> {
        let commands_dir = self.dir_of(self.location_of(command));
        let run_dir = self.host_dirs.path();
        let mut found = hosts.names().filter_map(|name| self.host_dirs.programs.node_steps.get(name));
        let program =
            format!("{}/node-step", if found.all(|step| step.is_beside) { &commands_dir } else { &run_dir });
        let mut line = words(&["sh", "-c", r#"PATH=$0:$PATH exec "$@""#, &commands_dir, &program]);
        if matches!(command.program, Program::NodeStep { is_standalone: false }) {
            line.extend(words(&["--dir", &run_dir, "--host", "{name}", "--document", "-"]));
        }
        line
    }
}
