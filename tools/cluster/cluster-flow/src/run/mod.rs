//! One run of a flow, from reading the document to removing its files.
//!
//! [`Run`] holds the state, and each submodule adds the methods of one subject.
//!
//! The exit statuses of a run, and of the commands that it runs, mean: 0 success; 1 a refusal, a finding or a pending
//! change; 2 invalid input; 3 something is unavailable, so that another try may succeed.

mod directory;
mod fan_out;
mod findings;
mod history;
mod identity;
mod local;
mod login;
mod prefetch;
mod programs;
mod results;
mod roll;
mod selection;
mod verification;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use platform::{Platform, Risk, SafeDefault};

use self::directory::HostDirs;
use self::fan_out::RemoteCall;
use self::history::History;
pub(crate) use self::local::install_hint;
use self::prefetch::Prefetched;
pub(crate) use self::prefetch::Query;
pub(crate) use self::roll::Roll;
use crate::document::Document;
use crate::findings::Findings;
use crate::hosts::{Failure, Hosts};
use crate::options::{Options, option};
use crate::outcome::{Outcome, Stop};
use crate::remote::Remote;
use crate::report::{Lines, Report};
use crate::system::System;
use crate::text::plural;
use crate::work_dir::WorkDir;

const NOTICE_DELAY: Duration = Duration::from_secs(10);

#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Run {
    pub(crate) flow: String,
    pub(crate) options: Options,
    pub(crate) document: Rc<Document>,
    pub(crate) system: Rc<dyn System>,
    pub(crate) report: Report,
    pub(crate) findings: Findings,
    pub(crate) history: History,
    pub(crate) work: WorkDir,
    pub(crate) host_dirs: HostDirs,
    prefetched: Prefetched,
    /// All hosts of the document, including those that are unavailable.
    pub(crate) inventory: Hosts,
    /// The workers without which the run continues.
    pub(crate) left_out: BTreeMap<String, Failure>,
    pub(crate) has_logged_in: bool,
    pub(crate) has_lock: bool,
    /// Whether this is an apply that has passed its preflight.
    pub(crate) is_applying: bool,
    /// Whether this run has restarted parts of the cluster.
    pub(crate) has_rolled: bool,
    /// The options that every call of node-roll gets.
    pub(crate) roll_options: Vec<String>,
    /// The checks of cluster-verify that the user skips.
    pub(crate) skipped_checks: Vec<String>,
    /// The check of the traffic, while it runs beside the parts of a run that expects no change.
    pub(crate) early_traffic_check: Option<RemoteCall>,
    /// A command that runs at the end, even after a failure or a signal.
    pub(crate) on_exit: Option<(Hosts, Remote)>,
}

impl Run {
    pub(crate) fn start(
        flow: &str,
        mut options: Options,
        max_risk: Risk,
        system: Rc<dyn System>,
    ) -> cli::Result<Self> {
        let document = Document::read(&options.file, &options.accept)?;
        let platform = &document.platform;
        options.commands = options.commands.or_else(|| platform.defaults.commands.clone());

        let work = WorkDir::create(&document)?;
        Ok(Self {
            flow: flow.to_owned(),
            report: Report::new(flow, &options, Rc::clone(&system)),
            findings: Findings::default(),
            history: History::new(),
            host_dirs: HostDirs::new(work.id()),
            prefetched: Prefetched::default(),
            inventory: Hosts::from_document(platform, options.select.as_deref(), max_risk)?,
            left_out: BTreeMap::new(),
            has_logged_in: false,
            has_lock: false,
            is_applying: false,
            has_rolled: false,
            roll_options: option("max-unavailable", options.max_unavailable.as_ref()),
            skipped_checks: platform.cluster.skip_checks.clone(),
            early_traffic_check: None,
            on_exit: None,
            document: Rc::new(document),
            options,
            system,
            work,
        })
    }

    pub(crate) fn platform(&self) -> &Platform {
        &self.document.platform
    }

    /// Leaves these implied defaults off for the rest of the run. No host may have the document yet.
    pub(crate) fn hold_defaults(&mut self, defaults: Vec<SafeDefault>) -> cli::Result<()> {
        if defaults.is_empty() {
            return Ok(());
        }
        self.document = Rc::new(self.document.holding(defaults, &self.options.accept)?);
        self.work.write_document(&self.document)
    }

    pub(crate) fn cluster(&self) -> String {
        self.platform().cluster.name.clone()
    }

    pub(crate) fn is_plan(&self) -> bool {
        self.options.is_plan
    }

    pub(crate) fn refuse<T>(&mut self, status: u8, message: impl Display) -> Outcome<T> {
        self.report.message(message);
        Err(Stop::Status(status))
    }

    /// Gives a person time to cancel, who may have typed the flow's bare name only to see its usage.
    pub(crate) fn give_notice(&mut self, action: &str) -> Outcome {
        if self.options.has_arguments || !self.system.terminal().has_stderr {
            return Ok(());
        }

        let hosts = plural(self.inventory.len(), "host");
        let seconds = NOTICE_DELAY.as_secs();
        self.report.message(format!(
            "about to {action} the cluster {} ({hosts}, {})",
            self.cluster(),
            self.document.path
        ));
        self.report.message(format!(
            "starting in {seconds} seconds; Ctrl-C cancels, and `{} plan` shows the changes",
            self.flow
        ));
        self.system.sleep(NOTICE_DELAY)
    }

    /// Does work that may fail without ending the run. Returns its result or status, and its unprinted output.
    pub(crate) fn attempt<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Outcome<T>,
    ) -> Outcome<(Result<T, u8>, Lines)> {
        let outer = self.report.held.replace(Vec::new());
        let outcome = work(self);
        let lines = std::mem::replace(&mut self.report.held, outer).unwrap_or_default();

        match outcome {
            Ok(value) => Ok((Ok(value), lines)),
            Err(Stop::Status(status)) => Ok((Err(status), lines)),
            Err(stop) => {
                self.report.replay(&lines);
                Err(stop)
            }
        }
    }

    /// Cleans up, prints the last lines, and returns the exit status.
    pub(crate) fn finish(mut self, outcome: &Outcome) -> u8 {
        let status = match outcome {
            Ok(()) => self.report_left_out().max(self.findings.is_unresolved.into()),
            Err(Stop::Status(status)) => *status,
            Err(Stop::Signal(number)) => 128 + number,
            Err(Stop::Error(error)) => {
                self.report.error(error);
                error.status()
            }
        };

        self.early_traffic_check = None;
        self.system.begin_cleanup();
        if let Some((hosts, command)) = self.on_exit.take() {
            self.query(&hosts, &command).ok();
        }

        self.note_end(status, outcome.is_ok());
        self.remove_host_dirs().ok();

        // A preflight that ends early still shows what it has found.
        self.report.records(&self.findings.missing);
        self.report.finish(status, outcome.is_ok());
        status
    }

    /// Names the workers that were left out, and returns the highest of their statuses.
    fn report_left_out(&mut self) -> u8 {
        for host in self.inventory.iter() {
            let Some(failure) = self.left_out.get(host.name()) else { continue };
            let fix = format!("repair it, and run {} again", self.flow);
            let why = format!("the run continued without this {}", host.entry.roles.join(", "));
            let mut finding = self.finding(host.name(), "left-out", why, fix);
            finding.current = Some(failure.reason.clone());
            self.report.records(&[finding]);
        }
        self.left_out.values().map(|failure| failure.status).max().unwrap_or(0)
    }
}
