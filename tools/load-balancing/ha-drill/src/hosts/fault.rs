//! Starts and ends the fault of one host: a cut of its network, or the user's commands.

use std::time::{Duration, Instant};

use platform::{Host, Role};

use super::site::Site;
use super::turn::Drill;
use crate::argv::Argv;
use crate::guard::RepairGuard;
use crate::health::run_command;

/// The time in which the ssh session ends before the cut starts.
const CUT_DELAY: Duration = Duration::from_secs(3);

pub(super) struct Fault<'a> {
    site: &'a Site<'a>,
    host: &'a Host,
    pub(super) duration: Duration,
    /// The user's commands that start and end the fault.
    commands: Option<(Vec<String>, Vec<String>)>,
    guard: Option<RepairGuard>,
}

impl<'a> Fault<'a> {
    pub(super) fn new(Drill { options, site, .. }: &'a Drill, host: &'a Host) -> Self {
        // With `cluster.failover: fast`, a worker's pods are replaced in that time, and any node is declared dead.
        let default_seconds = match &host.roles[..] {
            [Role::Lb] => 10,
            _ if host.has_role(Role::Worker) => 65,
            _ => 30,
        };
        let duration =
            Duration::from_secs(options.duration.map_or(default_seconds, |duration| duration.as_secs()));
        let expand =
            |command: &Argv| command.0.iter().map(|word| word.replace("{node}", &host.name)).collect();
        let commands = options.inject.as_ref().map(expand).zip(options.heal.as_ref().map(expand));
        Self { site, host, duration, commands, guard: None }
    }

    pub(super) fn name(&self) -> String {
        self.commands.as_ref().map_or("cut".to_owned(), |(inject, _)| inject.join(" "))
    }

    /// Runs a verb of `cut.sh`, unless the fault is the user's.
    fn run_cut(&self, verb: &str) -> Result<(), String> {
        if self.commands.is_some() {
            return Ok(());
        }
        let address = self.host.addresses().next().ok_or("the host has no address")?.to_string();
        let [delay, end] = [CUT_DELAY, CUT_DELAY + self.duration].map(|time| time.as_secs().to_string());
        let result =
            self.site.run_script(&[&self.host.name], include_str!("cut.sh"), &[verb, &address, &delay, &end]);
        result.map_err(|error| error.to_string())
    }

    /// Fails if the host cannot be cut off.
    pub(super) fn check(&self) -> Result<(), String> {
        self.run_cut("check")
    }

    /// Returns the time at which the fault starts.
    pub(super) fn start(&mut self) -> Result<Instant, String> {
        let Some((inject, heal)) = &self.commands else {
            return self.run_cut("start").map(|()| Instant::now() + CUT_DELAY);
        };
        self.guard = Some(RepairGuard::spawn(heal).map_err(|error| format!("starting the guard: {error}"))?);
        let started_at = Instant::now();
        run_command(inject).map(|()| started_at)
    }

    /// Ends the user's fault. A cut ends by itself.
    pub(super) fn heal(&mut self) -> Result<(), String> {
        let Some(((_, heal), guard)) = self.commands.as_ref().zip(self.guard.take()) else { return Ok(()) };
        let result = run_command(heal);
        guard.dismiss();
        result
    }

    /// Removes the rules of a cut that has ended, and fails if they had no effect.
    pub(super) fn clean_up(&self) -> Result<(), String> {
        self.run_cut("remove")
    }
}
