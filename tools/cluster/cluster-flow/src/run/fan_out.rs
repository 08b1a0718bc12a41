//! Runs commands on the hosts, through ssh-fan. A command's files and programs are sent when it first needs them.

use super::Run;
use crate::hosts::Hosts;
use crate::options::words;
use crate::outcome::{Outcome, Stop};
use crate::remote::{HostFile, Negative, Program, Remote};
use crate::reply::{HostResult, Reply};
use crate::system::Started;

/// The option with which ssh-fan passes a command's records on.
pub(super) const RECORDS: &str = "--records";
/// Lifts ssh-fan's limit for other output to that for records.
pub(super) const LARGE_OUTPUT: &[&str] = &["--limit-output", "67108864"];

/// A command that is running on hosts.
pub(crate) struct RemoteCall {
    pub(crate) started: Started,
    command: Remote,
    /// The hosts whose results are due.
    hosts: Hosts,
}

impl Run {
    /// Plans or applies a change, and prints the hosts' records. A failure ends the run, or leaves a worker out.
    pub(crate) fn step(&mut self, hosts: &Hosts, command: &Remote) -> Outcome {
        let reply = self.try_on(hosts, command, command.negative)?;
        self.pass_on(&reply)
    }

    /// Runs these steps one after the other.
    pub(crate) fn steps(&mut self, steps: &[(Hosts, Remote)]) -> Outcome {
        for (hosts, command) in steps {
            self.step(hosts, command)?;
        }
        Ok(())
    }

    /// Runs a command whose status 1 is an answer, and returns its records.
    pub(crate) fn query(&mut self, hosts: &Hosts, command: &Remote) -> Outcome<Reply> {
        let started = self.start_on(hosts, command)?;
        self.finish_query(started)
    }

    /// Runs a command, and prints its messages. Returns its records, and the status with which it would end the run.
    pub(crate) fn try_on(&mut self, hosts: &Hosts, command: &Remote, negative: Negative) -> Outcome<Reply> {
        let started = self.start_on(hosts, command)?;
        self.finish_on(started, negative)
    }

    /// Starts a command that prints records, so that another can run meanwhile.
    pub(crate) fn start_on(&mut self, hosts: &Hosts, command: &Remote) -> Outcome<RemoteCall> {
        let command = command.clone().fan_options(&[RECORDS]);
        let started = self.start_fan_out(hosts, &command)?;
        Ok(RemoteCall { started, command, hosts: self.available(hosts) })
    }

    /// The second half of [`Self::try_on`].
    pub(crate) fn finish_on(&mut self, call: RemoteCall, negative: Negative) -> Outcome<Reply> {
        let reply = call.started.wait()?;
        self.print_messages(&reply.messages, &*call.command.is_expected);
        Ok(self.evaluate_results(negative, &call.hosts, &reply))
    }

    /// The second half of [`Self::query`].
    pub(crate) fn finish_query(&mut self, call: RemoteCall) -> Outcome<Reply> {
        let reply = self.finish_on(call, Negative::Answer)?;
        if reply.status == 0 { Ok(reply) } else { self.stop_with(&reply) }
    }

    /// Runs a command on one host, and returns its result with the output. Prints nothing.
    pub(crate) fn result_of(&mut self, host: &Hosts, command: &Remote) -> Outcome<HostResult> {
        let reply = self.fan_out(host, &command.clone().fan_options(LARGE_OUTPUT))?;
        let Some(result) = reply.results()?.pop() else {
            self.report.messages(&reply.messages);
            return Err(Stop::Status(3));
        };
        Ok(result)
    }

    /// Returns the output of a command on one host; `None` if it fails.
    pub(crate) fn try_output(&mut self, host: &Hosts, command: &Remote) -> Outcome<Option<String>> {
        Ok(self.result_of(host, command)?.into_output().ok())
    }

    /// Returns the output of a command on one host. A failure ends the run.
    pub(crate) fn output(&mut self, host: &Hosts, command: &Remote) -> Outcome<String> {
        self.result_of(host, command)?.into_output().or_else(|message| self.refuse(3, message))
    }

    /// Copies local files to the hosts. A `target` that ends with a slash is a directory.
    pub(crate) fn copy(&mut self, hosts: &Hosts, sources: &[String], target: &str) -> Outcome {
        let args = [&words(&["--host-timeout", "2h"])[..], sources, &[target.to_owned()]].concat();
        let hosts = self.available(hosts);
        let reply = self.ssh_fan(&hosts, "copy", &args)?.wait()?;
        self.print_messages(&reply.messages, &|_| false);
        let reply = self.evaluate_results(Negative::Failure, &hosts, &reply);
        self.pass_on(&reply)
    }

    pub(super) fn pass_on(&mut self, reply: &Reply) -> Outcome {
        self.report.lines(reply.text.lines());
        if reply.status == 0 { Ok(()) } else { Err(Stop::Status(reply.status)) }
    }

    /// Runs a command, and returns ssh-fan's own output and status.
    pub(crate) fn fan_out(&mut self, hosts: &Hosts, command: &Remote) -> Outcome<Reply> {
        self.start_fan_out(hosts, command)?.wait()
    }

    fn start_fan_out(&mut self, hosts: &Hosts, command: &Remote) -> Outcome<Started> {
        let available = self.available(hosts);
        if available.is_empty() {
            return Ok(Started::default());
        }
        if let Some(reply) = self.prefetched.take(&available, command) {
            return Ok(Started::Finished(reply));
        }

        self.provide_programs(hosts, command)?;
        let mut command = command.clone();
        command.pass_document_on_stdin(self.local_path(&HostFile::document()));
        self.provide_files(hosts, &command)?;
        let hosts = self.available(hosts);
        let (verb, args) = self.fan_args(&hosts, &command)?;
        self.ssh_fan(&hosts, verb, &args)
    }

    /// Returns ssh-fan's subcommand and its arguments.
    pub(super) fn fan_args(
        &self,
        hosts: &Hosts,
        command: &Remote,
    ) -> cli::Result<(&'static str, Vec<String>)> {
        let mut args = command.fan_options.clone();
        args.extend(command.stdin.iter().flat_map(|path| ["--stdin".to_owned(), path.clone()]));

        let line = self.command_words(hosts, command)?;
        if matches!(command.program, Program::Script(_)) {
            return Ok(("script", [args, line].concat()));
        }
        Ok(("run", [args, words(&["--"]), line].concat()))
    }

    /// Returns the program, or the local file of a script, and its arguments.
    pub(super) fn command_words(&self, hosts: &Hosts, command: &Remote) -> cli::Result<Vec<String>> {
        let program = match &command.program {
            Program::Script(text) => vec![self.work.write_unique("script", text)?],
            Program::System(name) => words(&[name]),
            Program::Command(name) => vec![format!("{}/{name}", self.commands_dir())],
            Program::NodeStep { .. } => self.node_step_words(hosts, command),
        };
        Ok([program, command.render_args(&self.host_dirs.path())].concat())
    }

    pub(super) fn ssh_fan(&self, hosts: &Hosts, verb: &str, args: &[String]) -> Outcome<Started> {
        self.ssh_fan_with(&["--control-path", &self.control_path(), "--keep", "2m"], hosts, verb, args)
    }

    /// Runs a function of `host.sh` on a host that is not in the document, and returns its output; `None` if it fails.
    pub(crate) fn ask_outsider(&mut self, host: &Hosts, function: &str) -> Outcome<Option<String>> {
        let (verb, args) = self.fan_args(host, &Remote::host_script(function).timeout("1m"))?;
        let reply = self.ssh_fan(host, verb, &args)?.wait()?;
        Ok(reply.results()?.pop().and_then(|result| result.into_output().ok()))
    }

    /// Logs in over new connections, and returns the results.
    pub(crate) fn try_new_logins(&mut self, hosts: &Hosts) -> Outcome<Vec<HostResult>> {
        let command = Remote::system("true").timeout("1m").fan_options(&["--retry", "1"]);
        let (verb, args) = self.fan_args(hosts, &command)?;
        // This directory has no socket. Without the option, the user's own shared connections would count.
        let sharing = ["--control-path", &self.work.path("ssh-new")];
        Ok(self.ssh_fan_with(&sharing, hosts, verb, &args)?.wait()?.results()?)
    }

    fn ssh_fan_with(&self, sharing: &[&str], hosts: &Hosts, verb: &str, args: &[String]) -> Outcome<Started> {
        if hosts.is_empty() {
            return Ok(Started::default());
        }

        let program = words(&["ssh-fan", verb]);
        let args = [&self.options.ssh_words(), args].concat();
        self.trace(|| {
            let inventory = words(&["inventory", "select", &self.selector(hosts), &self.document.path]);
            [inventory, [&program[..], &args].concat()]
                .map(|words| self.work.command_line(&words))
                .join(" | ")
        });

        self.require_programs(&["ssh"])?;
        let file = self.work.write_unique("hosts", &hosts.to_records()?)?;
        let connection = [words(&["--hosts", &file]), words(sharing)].concat();
        self.start_program(&[program, connection, args].concat(), None)
    }

    pub(crate) fn control_path(&self) -> String {
        self.work.path("ssh")
    }
}
