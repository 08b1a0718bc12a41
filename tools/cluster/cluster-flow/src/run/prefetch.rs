//! Runs the commands of a plan ahead of their turn: in one request to each host, on all hosts at once.
//!
//! The parts still call each command in its turn, and then get its stored output. A call for which a host has no such
//! output goes to the hosts as usual. So a failure is reported by the call that meets it, and a wrong guess about the
//! calls only costs time. An apply changes what the commands see, and therefore prefetches nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use cli::Context;
use cluster_records::SshError;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Run;
use super::fan_out::{LARGE_OUTPUT, RECORDS};
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::remote::{Arg, HostFile, Program, Remote};
use crate::reply::{HostResult, Hosted, Outline, Reply};
use crate::system::Started;

/// The word between two commands of `node-step batch`.
const SEPARATOR: &str = ";";

/// A command that changes nothing, and the hosts on which a plan will probably call it.
pub(crate) type Query = (Hosts, Remote);

/// A command's entry in the output of `node-step batch`.
#[derive(Deserialize)]
struct Output {
    status: u8,
    stdout: String,
    stderr: String,
}

/// The outputs that no call has taken yet, by host.
#[derive(Default)]
pub(super) struct Prefetched(BTreeMap<String, Vec<(Remote, Output)>>);

/// A running request to the hosts that have the same commands.
struct Batch {
    commands: Vec<Remote>,
    files: BTreeSet<HostFile>,
    started: Started,
}

impl Run {
    /// Runs these queries, and stores their outputs. Prints nothing, and leaves no host out.
    pub(crate) fn prefetch(&mut self, queries: &[Query]) -> Outcome {
        // With -v each command has its own line, which can be repeated.
        if !self.is_plan() || self.options.verbose {
            return Ok(());
        }

        let mut batches = Vec::new();
        for (hosts, commands) in self.group_by_commands(queries) {
            batches.push(self.start_batch(&hosts, commands)?);
        }
        for batch in batches {
            self.finish_batch(batch)?;
        }
        Ok(())
    }

    /// Groups the hosts by their commands. ssh-fan sends all its hosts the same input, and a host must not get the
    /// files of another's commands.
    fn group_by_commands(&self, queries: &[Query]) -> Vec<(Hosts, Vec<Remote>)> {
        let mut queries_by_host = BTreeMap::<&str, Vec<usize>>::new();
        for (index, (hosts, command)) in queries.iter().enumerate() {
            if !fits_into_batch(command) {
                continue;
            }
            for name in hosts.names().filter(|name| self.can_run_batch(name, command)) {
                queries_by_host.entry(name).or_default().push(index);
            }
        }

        let mut hosts_by_queries = BTreeMap::<Vec<usize>, Vec<&str>>::new();
        for (name, indices) in queries_by_host {
            hosts_by_queries.entry(indices).or_default().push(name);
        }

        let available = self.hosts();
        let mut groups = Vec::new();
        for (indices, names) in hosts_by_queries {
            let commands = indices.into_iter().map(|index| queries[index].1.clone()).collect();
            groups.push((available.named(names), commands));
        }
        groups
    }

    fn start_batch(&mut self, hosts: &Hosts, commands: Vec<Remote>) -> Outcome<Batch> {
        let mut lines = Vec::new();
        let mut files = BTreeSet::new();
        for command in &commands {
            let mut command = command.clone();
            command.pass_document_on_stdin(self.local_path(&HostFile::document()));
            lines.push(self.command_words(hosts, &command)?);
            files.extend(command.files().cloned());
        }

        let request = Remote::bare_command("node-step")
            .args(["--dir", &self.host_dirs.path(), "batch", "--"])
            .args(lines.join(&SEPARATOR.to_owned()))
            .stdin(self.write_batch_input(&files)?)
            .fan_options(LARGE_OUTPUT);
        let (verb, args) = self.fan_args(hosts, &request)?;
        let started = self.ssh_fan(hosts, verb, &args)?;
        Ok(Batch { commands, files, started })
    }

    /// Writes the input of `node-step batch`, and returns its path.
    fn write_batch_input(&self, files: &BTreeSet<HostFile>) -> cli::Result<String> {
        let mut contents = BTreeMap::new();
        for file in files {
            let content = fs::read(self.local_path(file)).context("reading the run's files")?;
            contents.insert(file.name(), data_encoding::BASE64.encode(&content));
        }

        let input = json!({"document": self.document.host_text, "files": contents});
        self.work.write_unique("batch", &input.to_string())
    }

    fn finish_batch(&mut self, batch: Batch) -> Outcome {
        for result in batch.started.wait()?.results()? {
            let host = result.host.clone();
            let Some(outputs) = parse_outputs(result) else { continue };
            if outputs.len() != batch.commands.len() {
                continue;
            }

            for file in &batch.files {
                self.host_dirs.mark_sent(file, [host.as_str()]);
            }
            let stored = self.prefetched.0.entry(host).or_default();
            for (command, output) in batch.commands.iter().zip(outputs) {
                stored.extend(output.map(|output| (command.clone(), output)));
            }
        }
        Ok(())
    }
}

/// Whether the command needs no other input than the document, and no files but those directly in the run's directory.
fn fits_into_batch(command: &Remote) -> bool {
    let is_supported = |arg: &Arg| match arg {
        Arg::Word(word) => word != SEPARATOR,
        Arg::File(_, file) => file.parent().is_empty(),
        Arg::InRunDir(_) => false,
        Arg::NoTimeout => true,
    };
    let is_script = matches!(command.program, Program::Script(_));
    !is_script && command.stdin.is_none() && command.args.iter().all(is_supported)
}

fn parse_outputs(result: HostResult) -> Option<Vec<Option<Output>>> {
    let text = result.into_output().ok()?;
    // A login shell may print a banner first.
    serde_json::from_str(text.lines().last()?).ok()
}

impl Prefetched {
    /// Returns the reply that ssh-fan would give; `None` unless all hosts have an output that can stand for it. Each
    /// output serves only one call, so that a repeated call sees the present state.
    pub(super) fn take(&mut self, hosts: &Hosts, command: &Remote) -> Option<Reply> {
        let outputs: Vec<_> = hosts.names().map(|host| self.take_output(host, command)).collect();
        let forwards_records = command.fan_options.iter().any(|option| option == RECORDS);

        let mut reply = Reply::default();
        for (host, output) in hosts.names().zip(outputs) {
            let output = output.filter(|output| output.can_be_replayed(forwards_records))?;
            output.add_to(&mut reply, host, forwards_records);
        }
        Some(reply)
    }

    fn take_output(&mut self, host: &str, command: &Remote) -> Option<Output> {
        let stored = self.0.get_mut(host)?;
        let position = stored.iter().position(|(known, _)| known.has_same_line(command))?;
        Some(stored.remove(position).1)
    }

    /// Drops the outputs of the commands that have read an earlier content of this file.
    pub(super) fn forget_readers(&mut self, file: &HostFile) {
        for stored in self.0.values_mut() {
            stored.retain(|(command, _)| command.files().all(|read| read != file));
        }
    }
}

impl Output {
    /// Whether this is an answer that ssh-fan would pass on as it is. ssh-fan alone describes failures, turns other
    /// lines than records into messages, and cleans messages of control characters and private keys.
    fn can_be_replayed(&self, forwards_records: bool) -> bool {
        let has_only_records = || self.stdout.lines().all(|line| !Outline::parse(line).record.is_empty());
        let has_control_character = self.stderr.chars().any(|c| c.is_control() && !matches!(c, '\n' | '\t'));
        let has_clean_messages = !has_control_character && !self.stderr.contains("PRIVATE KEY");
        self.status <= 1 && has_clean_messages && (!forwards_records || has_only_records())
    }

    fn add_to(self, reply: &mut Reply, host: &str, forwards_records: bool) {
        let error = if self.status == 0 { None } else { Some(SshError::HostFailed) };
        let mut result = json!({"record": "ssh-result", "host": host, "error": error, "rc": self.status});

        if forwards_records {
            for record in self.stdout.lines().flat_map(serde_json::from_str::<Value>) {
                reply.text.extend([&Hosted::on(host, record).to_line(), "\n"]);
            }
            for line in self.stderr.lines() {
                let message = format!("ssh-fan: {host}: {line}");
                reply.messages.extend([message.trim_end(), "\n"]);
            }
        } else {
            result["stdout"] = self.stdout.into();
            result["stderr"] = self.stderr.into();
        }

        reply.text.extend([&result.to_string(), "\n"]);
        reply.status = reply.status.max(self.status);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGE: &str = "{\"record\":\"change\",\"path\":\"/etc/hosts\"}\n";

    fn host() -> Hosts {
        let text = include_str!("../../../../../tests/fixtures/examples/platform.yaml");
        let hosts = Hosts::from_document(&platform::parse(text).unwrap(), None, platform::Risk::None);
        hosts.unwrap().named(["w1"])
    }

    fn command() -> Remote {
        Remote::command("repo-setup", "plan").arg(&HostFile("site.key".into())).fan_options(&[RECORDS])
    }

    fn prefetched(status: u8, stdout: &str, stderr: &str) -> Prefetched {
        let output = Output { status, stdout: stdout.into(), stderr: stderr.into() };
        Prefetched([("w1".to_owned(), vec![(command(), output)])].into())
    }

    #[test]
    fn an_output_serves_one_call_of_its_command_line() {
        let mut prefetched = prefetched(1, CHANGE, "repo-setup: a warning\n");
        assert!(prefetched.take(&host(), &command().arg("--force")).is_none());

        let reply = prefetched.take(&host(), &command()).unwrap();
        assert_eq!(reply.without("ssh-result"), [r#"{"record":"change","host":"w1","path":"/etc/hosts"}"#]);
        assert_eq!(reply.messages, "ssh-fan: w1: repo-setup: a warning\n");
        assert!(reply.results().unwrap()[0].is_negative());

        assert!(prefetched.take(&host(), &command()).is_none());
    }

    #[test]
    fn failures_and_odd_output_are_left_to_ssh_fan() {
        for (status, stdout, stderr) in [
            (3, CHANGE, ""),
            (0, "no record\n", ""),
            (0, "", "\u{1b}[2J"),
            (0, "", "-----BEGIN PRIVATE KEY-----"),
        ] {
            assert!(
                prefetched(status, stdout, stderr).take(&host(), &command()).is_none(),
                "{stdout}{stderr}"
            );
        }
    }

    #[test]
    fn a_new_content_of_a_file_voids_the_outputs_of_its_readers() {
        for (name, is_kept) in [("site.key", false), ("other.key", true)] {
            let mut prefetched = prefetched(0, "", "");
            prefetched.forget_readers(&HostFile(name.into()));
            assert_eq!(prefetched.take(&host(), &command()).is_some(), is_kept, "{name}");
        }
    }
}
