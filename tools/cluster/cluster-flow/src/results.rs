//! Judges what ssh-fan prints: logins, failures of hosts, and their messages.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use cluster_records::SshError;
use serde::Deserialize;

use crate::hosts::{Failure, Group, Host, HostState};
use crate::parts::Part;
use crate::reply::{HostFinding, HostResult, Outline, Reply};
use crate::run::{Line, Outcome, Run, Stop};

const MAX_NAMED_HOSTS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// A pending change in a plan, and a failure in an apply
    Step,
    /// As step, but an apply continues after findings
    Continuing,
    /// A failure, also in a plan
    Strict,
    /// An answer that a decision will judge
    Query,
}

/// The record of `on-host state`.
#[derive(Deserialize)]
struct NodeState {
    joined: bool,
    ca: String,
    uid: u32,
    #[serde(default)]
    sections: String,
}

impl NodeState {
    /// A login shell may print a banner before the record.
    fn find(result: &HostResult) -> Option<Self> {
        let mut lines = result.stdout.as_deref().filter(|_| result.error.is_none())?.lines();
        serde_json::from_str(lines.find(|line| Outline::parse(line).record == "node-state")?).ok()
    }
}

impl Run {
    /// Prints the hosts' records, and the results of hosts that failed without one. After the logins, the
    /// failure of a host that is only a worker ends the run for that host alone.
    pub(crate) fn judge_results(&mut self, mode: Mode, reply: &Reply) -> Outcome {
        let (mut failed, mut failed_steps) = (Vec::new(), BTreeSet::new());
        for line in reply.text.lines() {
            let outline = Outline::parse(line);
            let result = (outline.record == "ssh-result").then(|| serde_json::from_str::<HostResult>(line));
            match result {
                Some(Ok(result)) if result.error.is_none() => {}
                Some(Ok(result)) => {
                    if !result.is_negative() || result.stderr.is_some() {
                        self.print(line);
                    }
                    failed.push(result);
                }
                _ => self.print(line),
            }
            if outline.is_failed_step() {
                failed_steps.extend(outline.host);
            }
        }
        if failed.is_empty() {
            return if reply.status == 0 { Ok(()) } else { Err(Stop::Status(reply.status)) };
        }
        failed.retain(|result| match mode {
            _ if !result.is_negative() => true,
            Mode::Strict => true,
            Mode::Query => false,
            Mode::Step => !self.is_plan(),
            Mode::Continuing => !self.is_plan() && failed_steps.contains(&result.host),
        });
        let status = |result: &HostResult| match result.rc {
            Some(1) => 1,
            Some(2) => 2,
            _ => 3,
        };
        if failed.iter().any(|result| status(result) == 2) {
            return Err(Stop::Status(2));
        }
        let dispensable = self.names_where(&[], |host| self.has_checked_hosts && host.is_only_worker());
        if !failed.iter().all(|result| dispensable.contains(&result.host)) {
            return Err(Stop::Status(failed.iter().map(status).max().unwrap_or(3)));
        }
        self.has_differences |= mode != Mode::Query;
        self.leave_out(failed.iter().map(|result| (result, status(result))));
        Ok(())
    }

    fn leave_out<'a>(&mut self, failures: impl Iterator<Item = (&'a HostResult, u8)>) {
        let mut names = Vec::new();
        for (result, status) in failures {
            if let Some(host) = self.hosts.iter_mut().find(|host| host.name() == result.host) {
                host.failure = Some(Failure { status, reason: result.failure_reason() });
                names.push(result.host.as_str());
            }
        }
        if !names.is_empty() {
            self.say(format!("continuing without {}", abridge(&names)));
        }
    }

    /// Saves each host's state, and chooses the seed. A selected host without a login is a missing
    /// prerequisite, but a worker that is down is only left out.
    pub(crate) fn judge_logins(&mut self, reply: &Reply) -> Outcome {
        let results: Vec<HostResult> = reply.records("ssh-result")?;
        if results.is_empty() {
            reply.text.lines().for_each(|line| self.print(line));
            let messages = std::fs::read_to_string(self.dir.join("messages")).unwrap_or_default();
            self.output.extend(messages.lines().map(|line| Line::Message(line.to_owned())));
            return Err(Stop::Status(if reply.status == 0 { 3 } else { reply.status }));
        }
        self.has_checked_hosts = true;
        let by_name: BTreeMap<_, _> = results.iter().map(|result| (result.host.as_str(), result)).collect();
        let (mut hashes, mut certificates, mut down) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        let mut printed = BTreeSet::new();
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            let Some(result) = by_name.get(host.name()).copied() else { continue };
            if let Some(state) = NodeState::find(result).filter(|state| state.uid == 0) {
                let ca = hashes.entry(state.ca.clone()).or_insert_with(|| ca_hash(&state.ca)).clone();
                let sections = state.sections.split(' ').filter_map(|name| Part::parse(name).ok()).collect();
                self.hosts[index].state = Some(HostState { has_joined: state.joined, ca, sections });
                certificates.insert(&result.host, state.ca);
            } else if self.is_in(host, Group::Selected) {
                printed.extend(result.error.and(Some(&result.host)));
                if host.is_only_worker() && is_down(result) {
                    down.push((result, 3));
                } else {
                    self.missing.push(self.login_finding(host, result));
                }
            }
        }
        if !self.options.is_text() {
            let is_printed =
                |line: &&str| Outline::parse(line).host.is_some_and(|host| printed.contains(&host));
            reply.text.lines().filter(is_printed).for_each(|line| self.print(line));
        }
        self.leave_out(down.into_iter());
        let seed = self.among(&[Group::Planes]).min_by_key(|host| !host.has_joined());
        let seed = seed.map(|host| host.entry.name.clone());
        self.seed_ca = seed.as_ref().and_then(|seed| certificates.remove(seed)).filter(|ca| !ca.is_empty());
        self.set_group(Group::Seed, seed);
        Ok(())
    }

    fn login_finding(&self, host: &Host, result: &HostResult) -> HostFinding {
        let uses_sudo = self.options.has("become") || host.entry.ssh.sudo;
        let (check, why, fix) = match result.error {
            Some(SshError::HostKey)
                if result.reason.as_deref().is_some_and(ssh::classify::is_changed_key) =>
            {
                (
                    "host-key",
                    "the host's key has changed",
                    "if the host was reinstalled, remove its old key with `ssh-keygen -R`",
                )
            }
            Some(SshError::HostKey) => (
                "host-key",
                "the host's key is not known",
                "add it to known_hosts, or trust it now with --accept-new",
            ),
            Some(SshError::Auth) => (
                "login",
                "the host refuses the login",
                "set defaults.ssh.user and defaults.ssh.key, or load the key into an agent",
            ),
            _ if is_down(result) => (
                "unreachable",
                "the host is unreachable, and is not only a worker",
                "bring it back, or leave it out with --select",
            ),
            // sudo refuses with status 1; the shell does not find it with 127.
            _ if uses_sudo && matches!(result.rc, Some(1 | 127)) => (
                "root",
                "sudo does not run bash as root",
                "install both, and set defaults.ssh.sudo_password or allow this user NOPASSWD; or log in as root",
            ),
            _ if NodeState::find(result).is_some() => (
                "root",
                "the ssh user is not root",
                "set defaults.ssh.sudo or add --become, or log in as root",
            ),
            _ => (
                "login",
                "the host does not run a bash script",
                "install bash, and give the user a login shell",
            ),
        };
        let mut finding = self.finding(host.name(), check, why, fix);
        if !matches!(result.error, None | Some(SshError::HostKey | SshError::Auth)) {
            finding.current = Some(result.failure_reason());
        }
        finding
    }

    /// Prints the standard output of the one host. If it answered "no", the run ends with `negative_status`.
    pub(crate) fn print_stdout(&mut self, reply: &Reply, negative_status: u8) -> Outcome {
        let Some(result) = reply.records::<HostResult>("ssh-result")?.pop() else {
            return Err(Stop::Status(3));
        };
        if result.error.is_some() {
            let status = if result.is_negative() { negative_status } else { 3 };
            let messages = result.stderr.clone().filter(|text| !text.trim().is_empty());
            let reason = messages.unwrap_or_else(|| result.failure_reason());
            return self.refuse(status, format!("{}: {}", result.host, reason.trim_end()));
        }
        self.output.push(Line::Output(result.stdout.unwrap_or_default()));
        Ok(())
    }

    /// Condenses ssh-fan's standard error: hosts with the same messages share them.
    pub(crate) fn print_messages(&mut self, text: &str) {
        let names: BTreeSet<_> = self.hosts.iter().map(Host::name).collect();
        let (mut output, mut by_host) = (Vec::new(), Vec::<(&str, Vec<&str>)>::new());
        let mut was_hidden = false;
        for line in text.lines() {
            let own = line.strip_prefix("ssh-fan: ").unwrap_or_default();
            match own.split_once(": ").filter(|(host, _)| names.contains(host)) {
                Some((host, message)) => {
                    was_hidden = self.is_expected(message) || (was_hidden && message.starts_with("hint: "));
                    match by_host.last_mut() {
                        _ if was_hidden => {}
                        Some((last, messages)) if *last == host => messages.push(message),
                        _ => by_host.push((host, vec![message])),
                    }
                }
                // The flow names the hosts that ssh-fan only counts.
                None if own.starts_with("reaching the hosts: ")
                    || (own.starts_with(|first: char| first.is_ascii_digit()) && own.contains(" hosts ")) => {
                }
                None => output.push(line.to_owned()),
            }
        }
        let mut shared: Vec<(Vec<&str>, Vec<&str>)> = Vec::new();
        for (host, messages) in by_host {
            match shared.iter_mut().find(|(known, _)| *known == messages) {
                Some((_, hosts)) => hosts.push(host),
                None => shared.push((messages, vec![host])),
            }
        }
        for (messages, hosts) in shared {
            let label = format!("{}: {}: ", self.tool, abridge(&hosts));
            let labelled = |message: &&str| {
                format!("{}{message}", if message.starts_with("hint: ") { "" } else { &label })
            };
            output.extend(messages.iter().map(labelled));
        }
        self.output.extend(output.into_iter().map(Line::Message));
    }

    /// Whether a message only asks for what another part of this run does.
    fn is_expected(&self, message: &str) -> bool {
        let warning = ["kubeadm-init: ", "kubeadm-join: "].iter().find_map(|tool| message.strip_prefix(tool));
        let warns_of = |start: &str| warning.is_some_and(|warning| warning.starts_with(start));
        if !matches!(self.part, Some(Part::Init | Part::Join)) {
            return warns_of("0 fixed, ");
        }
        let names_step =
            ["`repo-setup apply`", "`runtime-config apply`"].iter().any(|step| message.contains(step));
        let lacks_package = warns_of("kubeadm-version: ") || warns_of("kubelet-version: ");
        self.is_plan()
            && ((message.starts_with("hint: ") && names_step)
                || (self.is_selected(Part::Packages) && lacks_package)
                || (self.is_selected(Part::Runtime) && warns_of("runtime: ")))
    }
}

fn is_down(result: &HostResult) -> bool {
    !matches!(result.error, None | Some(SshError::HostKey | SshError::Auth))
        && matches!(result.rc, None | Some(255))
}

/// Returns the hash by which kubeadm knows a CA, or else that of the file; `None` for an empty one.
fn ca_hash(base64: &str) -> Option<String> {
    let pem = data_encoding::BASE64.decode(base64.as_bytes()).unwrap_or_else(|_| base64.into());
    let certificates = x509::parse_certificates(&pem).unwrap_or_default();
    let pins: Vec<_> = certificates.iter().map(x509::Certificate::public_key_pin).collect();
    let hash = if pins.is_empty() { files::sha256_hex(&pem) } else { pins.join(",") };
    (!pem.trim_ascii().is_empty()).then_some(hash)
}

pub(crate) fn abridge(names: &[&str]) -> String {
    match names.split_at_checked(MAX_NAMED_HOSTS) {
        Some((named, others)) if others.len() > 1 => {
            format!("{} and {} more", named.join(", "), others.len())
        }
        _ => names.join(", "),
    }
}
