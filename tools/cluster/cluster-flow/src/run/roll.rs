//! Runs a command on one host after the other, through node-roll.

use cluster_records::RollStatus;
use records::{Severity, Status};

use super::Run;
use crate::hosts::{Host, Hosts};
use crate::options::words;
use crate::outcome::{Outcome, Stop, Verb};
use crate::remote::{Arg, NO_TIME_LIMIT, Remote, SHARED_DIR};

#[derive(Default)]
pub(crate) struct Roll {
    /// The name in node-roll's journal, by which a later run continues the roll.
    pub(crate) name: String,
    /// Further options of node-roll.
    pub(crate) options: Vec<String>,
    pub(crate) step: Option<Remote>,
}

impl Roll {
    pub(crate) fn new(name: &str, step: Remote) -> Self {
        Self { name: name.to_owned(), options: Vec::new(), step: Some(step) }
    }

    pub(crate) fn options(mut self, options: &[impl AsRef<str>]) -> Self {
        self.options.extend(words(options));
        self
    }
}

impl Run {
    /// Returns a command as a shell line for node-roll's `--check`, which fills in `{name}`.
    pub(crate) fn check_line(&self, command: &Remote) -> String {
        let words = command.to_args().into_iter().map(|arg| arg.render(&self.host_dirs.path()));
        words
            .map(|word| if word == "{name}" { word } else { values::quoting::shell_word(&word) })
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Whether any host has a copy of the journal that is not finished. Only node-roll knows which copy is newest.
    pub(crate) fn may_have_unfinished_roll(&self) -> bool {
        self.inventory.iter().any(|host| host.state.as_ref().is_some_and(|state| state.has_unfinished_roll))
    }

    /// Provides what a roll of these hosts needs, and returns node-roll's command line.
    fn prepare_roll(&mut self, subcommand: &str, hosts: &Hosts, roll: &Roll) -> Outcome<Vec<String>> {
        self.require_programs(&["node-roll"])?;
        self.provide_commands(&self.hosts().filter(Host::takes_part), &["node-roll"])?;
        if let Some(step) = &roll.step {
            self.provide_programs(hosts, step)?;
            // An unfinished roll first finishes its node, even if that is not among these hosts.
            let readers = if self.may_have_unfinished_roll() { self.hosts().joined() } else { hosts.clone() };
            self.provide_files(&readers, step)?;
        }

        let selector = self.selector(&self.available(hosts));
        let mut line =
            words(&["node-roll", subcommand, "--commands", &self.commands_dir(), "--select", &selector]);
        if !roll.name.is_empty() {
            line.push(format!("--name={}", roll.name));
        }

        line.extend(self.options.ssh_words());
        if self.options.allow_downtime && !roll.options.iter().any(|option| option == "--allow-downtime") {
            line.push("--allow-downtime".into());
        }
        line.extend_from_slice(&self.roll_options);
        line.extend_from_slice(&roll.options);
        line.extend(words(&["--snapshot", &self.work.snapshot(), &self.document.path]));

        if let Some(args) = roll.step.as_ref().map(Remote::to_args) {
            if args.contains(&Arg::NoTimeout) {
                line.push(format!("--host-timeout={NO_TIME_LIMIT}"));
            }
            // Each run has another directory, and must still recognise the hosts that are done.
            let stable_args = args.iter().filter(|arg| **arg != Arg::NoTimeout);
            line.extend(stable_args.map(|arg| format!("--journal-step={}", arg.render(SHARED_DIR))));
            line.push("--".into());
            line.extend(args.iter().map(|arg| arg.render(&self.host_dirs.path())));
        }

        Ok(line)
    }

    /// Runs node-roll, prints its output as it arrives, and returns its status.
    pub(crate) fn node_roll(&mut self, subcommand: &str, hosts: &Hosts, roll: &Roll) -> Outcome<u8> {
        let line = self.prepare_roll(subcommand, hosts, roll)?;
        self.trace(|| self.work.command_line(&line));
        self.system.start(&line, None)?.wait(&mut |stream, text| self.report.line(stream, text))
    }

    /// Plans or applies a roll. A failure ends the run.
    pub(crate) fn roll(&mut self, verb: Verb, hosts: &Hosts, roll: &Roll) -> Outcome {
        self.discard_early_traffic_check()?;
        self.has_rolled |= verb == Verb::Apply;
        match (self.node_roll(verb.as_str(), hosts, roll)?, verb) {
            (0, _) => {}
            (1, Verb::Plan) => self.findings.is_unresolved = true,
            (status, _) => return Err(Stop::Status(status)),
        }
        Ok(())
    }

    /// Applies a roll whose step leaves a node as it was if it refuses. The roll is then aborted, so that the node
    /// serves again; node-roll keeps it out if it is not ready.
    pub(crate) fn roll_or_abort(&mut self, hosts: &Hosts, roll: &Roll) -> Outcome {
        let outcome = self.roll(Verb::Apply, hosts, roll);
        if matches!(outcome, Err(Stop::Status(1))) {
            let error = self.unfinished_roll(&roll.name)?.and_then(|status| status.error);
            if matches!(error.as_deref(), Some("host-failed" | "still-due")) {
                self.node_roll(
                    "abort",
                    &self.selected(),
                    &Roll { name: roll.name.clone(), ..Roll::default() },
                )?;
            }
        }

        outcome
    }

    /// Returns the state of the unfinished roll with this name, or with any name if it is empty.
    pub(crate) fn unfinished_roll(&mut self, name: &str) -> Outcome<Option<RollStatus>> {
        let line =
            self.prepare_roll("status", &self.selected(), &Roll { name: name.into(), ..Roll::default() })?;
        let reply = self.local_silently(&line, None)?;
        let record = reply.records("roll")?.pop();

        // node-roll exits with 1 if a roll is unfinished, and with 0 if none is.
        let unfinished = if reply.status == 1 { record } else { None };
        if reply.status != 0 && unfinished.is_none() {
            self.report.messages(&reply.messages);
            let why = "not checked whether a roll is unfinished, with a node out of service";
            self.report_unchecked(&self.cluster(), "roll", why, "see `node-roll status`");
        }
        Ok(unfinished)
    }

    /// Forbids an apply if the cluster could not do without each of these hosts. A plan is still shown.
    pub(crate) fn guard_roll(&mut self, hosts: &Hosts, name: &str, options: &[&str]) -> Outcome {
        let line = self.prepare_roll(
            "guard",
            hosts,
            &Roll { name: name.into(), options: words(options), step: None },
        )?;
        let reply = self.local(&line)?;
        let (warnings, others): (Vec<_>, Vec<_>) =
            reply.findings()?.into_iter().partition(|finding| finding.status == Status::Warn);
        let failures: Vec<_> = others.into_iter().filter(|finding| finding.is_failing()).collect();
        if reply.status != 0 && failures.is_empty() {
            return self.stop_with(&reply);
        }

        self.report.records(&warnings);
        for mut finding in failures {
            finding.severity = Severity::Critical;
            if self.is_plan() {
                self.findings.missing.push(finding);
            } else {
                self.findings.differences.push(finding);
            }
        }
        Ok(())
    }
}
