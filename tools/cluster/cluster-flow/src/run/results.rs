//! Evaluates ssh-fan's output: the hosts' failures and messages.

use std::collections::BTreeSet;

use super::Run;
use crate::hosts::{Failure, Host, Hosts};
use crate::remote::Negative;
use crate::reply::{HostResult, Outline, Reply};
use crate::text::abridge;

impl Run {
    /// Returns the hosts' records, and the status with which the run must end; 0 if it continues. The records include
    /// ssh-fan's result for each host whose failure they do not explain. Workers that have failed are left out of the
    /// rest of the run.
    pub(super) fn evaluate_results(&mut self, negative: Negative, hosts: &Hosts, reply: &Reply) -> Reply {
        let mut silent = hosts.name_set();
        let mut text = String::new();
        let mut failed = Vec::new();
        let mut failed_steps = BTreeSet::new();
        for line in reply.text.lines() {
            let outline = Outline::parse(line);
            let result = if outline.record == "ssh-result" {
                serde_json::from_str::<HostResult>(line).ok()
            } else {
                None
            };
            let Some(result) = result else {
                text.extend([line, "\n"]);
                if outline.is_failed_step() {
                    failed_steps.extend(outline.host);
                }
                continue;
            };

            silent.remove(result.host.as_str());
            if result.error.is_some() {
                // A plain "no" is explained by the command's own records.
                if !result.is_negative() || result.stderr.is_some() {
                    text.extend([line, "\n"]);
                }
                failed.push(result);
            }
        }

        let mut status = reply.status;
        if !failed.is_empty() {
            failed.retain(|result| {
                !result.is_negative() || self.is_failure(negative, failed_steps.contains(&result.host))
            });
            status = self.evaluate_failures(&failed);
            self.findings.is_unresolved |= status == 0 && negative != Negative::Answer;
        }

        if status == 0 && !silent.is_empty() {
            self.report.message(format!("ssh-fan has not reported on {}", abridge(&Vec::from_iter(silent))));
            status = 3;
        }
        Reply { text, messages: String::new(), status }
    }

    /// Whether status 1 of a command is a failure.
    fn is_failure(&self, negative: Negative, has_failed_step: bool) -> bool {
        match negative {
            Negative::Failure => true,
            Negative::Answer => false,
            Negative::PendingChange => !self.is_plan(),
            Negative::Finding => !self.is_plan() && has_failed_step,
        }
    }

    /// Returns the status with which these failures end the run. After the logins, failures of hosts that the run can
    /// do without only leave these out, and give 0. Invalid input, status 2, always ends the run.
    fn evaluate_failures(&mut self, failed: &[HostResult]) -> u8 {
        let status = |result: &HostResult| match result.rc {
            Some(1) => 1,
            Some(2) => 2,
            _ => 3,
        };
        if failed.iter().any(|result| status(result) == 2) {
            return 2;
        }

        let hosts = self.inventory.named(failed.iter().map(|result| result.host.as_str()));
        if !self.has_logged_in || !hosts.iter().all(Host::is_dispensable) {
            return failed.iter().map(status).max().unwrap_or(0);
        }

        self.leave_out(failed.iter().map(|result| (result, status(result))));
        0
    }

    pub(crate) fn leave_out<'a>(&mut self, failures: impl IntoIterator<Item = (&'a HostResult, u8)>) {
        let mut names = Vec::new();
        for (result, status) in failures {
            self.left_out.insert(result.host.clone(), Failure { status, reason: result.failure_reason() });
            names.push(result.host.as_str());
        }
        if !names.is_empty() {
            self.report.message(format!("continuing without {}", abridge(&names)));
        }
    }

    /// Condenses ssh-fan's standard error: hosts with the same messages share them.
    pub(super) fn print_messages(&mut self, text: &str, is_expected: &dyn Fn(&str) -> bool) {
        let names = self.inventory.name_set();
        let mut output = Vec::new();
        let mut by_host = Vec::<(&str, Vec<&str>)>::new();
        let mut was_hidden = false;
        for line in text.lines() {
            let own = line.strip_prefix("ssh-fan: ").unwrap_or_default();
            let Some((host, message)) = own.split_once(": ").filter(|(host, _)| names.contains(host)) else {
                if !is_count_of_hosts(own) {
                    output.push(line.to_owned());
                }
                continue;
            };

            was_hidden = is_expected(message) || (was_hidden && message.starts_with("hint: "));
            if was_hidden {
                continue;
            }
            match by_host.last_mut() {
                Some((last, messages)) if *last == host => messages.push(message),
                _ => by_host.push((host, vec![message])),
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
            let label = format!("{}: {}: ", self.flow, abridge(&hosts));
            for message in messages {
                let start = if message.starts_with("hint: ") { "" } else { &label };
                output.push(format!("{start}{message}"));
            }
        }

        self.report.messages(&output.join("\n"));
    }
}

/// Whether a message of ssh-fan only counts the hosts that have failed, which the flow names.
fn is_count_of_hosts(message: &str) -> bool {
    let starts_with_number = message.starts_with(|first: char| first.is_ascii_digit());
    message.starts_with("reaching the hosts: ") || (starts_with_number && message.contains(" hosts "))
}
