//! The steps of one host. Each looks at the machine, and not at a journal, so any of them can be the first.
//!
//! A step gathers facts, and gets a list of actions for them. A plan previews each action, and an apply performs it.

use std::ops::ControlFlow;
use std::process::Command;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use host_setup::{Login, Phase, Site, System, membership, network};
use platform::{BmcKind, Excerpts, Host};
use records::Change;

use crate::UpArgs;
use crate::actions::{self, Action, HostFacts};
use crate::report::Report;

const POLL_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub(crate) enum Mode {
    Plan,
    Apply,
}

impl Mode {
    /// Returns how many hosts boot or install at once. An apply mostly waits, but the previews of a plan compete for the CPU.
    pub(crate) fn batch_size(self) -> usize {
        match self {
            Self::Plan => 50,
            Self::Apply => usize::MAX,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Unbooted,
    /// host-install can take over.
    Ready,
}

pub(crate) struct Flow<'a> {
    pub(crate) site: &'a Site,
    pub(crate) excerpts: Excerpts,
    pub(crate) args: &'a UpArgs,
    pub(crate) mode: Mode,
    /// The value of `host_image.url`.
    pub(crate) images_url: Option<&'a str>,
}

impl Flow<'_> {
    /// Returns the state of a host; `None` if it is refused.
    pub(crate) fn observe(&self, host: &Host, report: &mut Report) -> Result<Option<State>> {
        let installation = self.site.installation(host)?;

        if self.args.reboot.contains(&host.name) {
            if let Some(refusal) = membership::check(self.site, host)? {
                report.refusals.push(refusal);
                return Ok(None);
            }
            return Ok(Some(State::Unbooted));
        }

        let is_written = installation.is_some_and(|installation| installation.phase == Phase::Written);
        if is_written
            || self.accepts_login(host, System::Installed)?
            || self.accepts_login(host, System::Live)?
        {
            return Ok(Some(State::Ready));
        }
        Ok(Some(State::Unbooted))
    }

    /// Builds the images of the hosts. A plan only checks their network settings, as host-image would.
    pub(crate) fn prepare_images(&self, hosts: &[&Host], report: &mut Report) -> Result<ControlFlow<()>> {
        match self.mode {
            Mode::Plan => {
                network::check(self.site, hosts.iter().copied())?;
                Ok(ControlFlow::Continue(()))
            }
            Mode::Apply => {
                let names: Vec<_> = hosts.iter().map(|host| host.name.as_str()).collect();
                cli::info(format!("preparing the images of {}", names.join(", ")));
                report.run(&mut self.command("host-image", &[], &names.join(",")), String::new())
            }
        }
    }

    /// Boots the live system. Returns `Continue` if that runs.
    pub(crate) fn boot(&self, host: &Host, report: &mut Report) -> Result<ControlFlow<()>> {
        let actions = actions::to_boot(self.facts(host)?);
        self.run(host, &actions, report)
    }

    pub(crate) fn install(&self, host: &Host, report: &mut Report) -> Result<ControlFlow<()>> {
        let facts = self.facts(host)?;
        let is_live = self.accepts_login(host, System::Live)?;

        let actions = actions::to_install(facts, is_live);
        self.run(host, &actions, report)
    }

    fn facts<'a>(&'a self, host: &'a Host) -> Result<HostFacts<'a>> {
        let image = self.site.image(host)?.unwrap_or_default();
        let has_virtual_media = host.bmc.as_ref().is_some_and(|bmc| bmc.kind == BmcKind::Redfish);

        let mut disks_to_erase = self.args.erase.clone();
        disks_to_erase
            .retain(|disk| host.install.as_ref().is_some_and(|install| install.disks.contains(disk)));

        Ok(HostFacts {
            name: &host.name,
            media_url: if has_virtual_media { self.images_url } else { None },
            image_path: image.path,
            image_url: image.url,
            may_reboot: self.args.reboot.contains(&host.name),
            disks_to_erase,
        })
    }

    fn accepts_login(&self, host: &Host, system: System) -> Result<bool> {
        // A live system has come from an image.
        if system == System::Live && self.site.image(host)?.is_none() {
            return Ok(false);
        }

        let login = Login::new(self.site, host, system)?;
        Ok(login.ask("true")?.is_some())
    }

    /// Previews or performs the actions in turn, until one returns `Break`.
    fn run(&self, host: &Host, actions: &[Action], report: &mut Report) -> Result<ControlFlow<()>> {
        let started_at = Instant::now();
        for action in actions {
            let progress = match self.mode {
                Mode::Plan => self.preview(host, action, report)?,
                Mode::Apply => self.perform(host, action, started_at, report)?,
            };
            if progress.is_break() {
                return Ok(progress);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Reports what an action would change.
    fn preview(&self, host: &Host, action: &Action, report: &mut Report) -> Result<ControlFlow<()>> {
        match action {
            Action::BootImage { url, may_reboot } => self.run_boot("plan", host, url, *may_reboot, report),
            Action::AwaitLiveSystem => {
                report.changes.push(boot_change(host));
                // Only the live system could show the disks.
                Ok(ControlFlow::Break(()))
            }
            Action::Install { disks_to_erase, .. } => self.run_install("plan", host, disks_to_erase, report),
            Action::AskToAttachImage { .. } | Action::EjectImage { .. } | Action::RemoveImage { .. } => {
                Ok(ControlFlow::Continue(()))
            }
        }
    }

    /// Performs an action of the step that has started at `started_at`.
    fn perform(
        &self,
        host: &Host,
        action: &Action,
        started_at: Instant,
        report: &mut Report,
    ) -> Result<ControlFlow<()>> {
        let name = &host.name;
        match action {
            Action::BootImage { url, may_reboot } => self.run_boot("apply", host, url, *may_reboot, report),
            Action::AskToAttachImage { path } => {
                cli::warn(format!("{name}: attach {path} to it, and boot from that with UEFI"));
                Ok(ControlFlow::Continue(()))
            }
            Action::AwaitLiveSystem => {
                self.await_live_system(host, started_at + *self.args.timeout)?;
                Ok(ControlFlow::Continue(()))
            }
            Action::EjectImage { url } => {
                self.run_for_host("bmc-control", &["apply", "eject", "--image", url], host, report)
            }
            Action::Install { disks_to_erase, is_live } => {
                if *is_live {
                    cli::info(format!("{name}: installing, and booting from its disks"));
                }
                self.run_install("apply", host, disks_to_erase, report)
            }
            Action::RemoveImage { path } => {
                files::remove(path.as_ref()).context("removing the image")?;
                Ok(ControlFlow::Continue(()))
            }
        }
    }

    fn await_live_system(&self, host: &Host, deadline: Instant) -> Result<()> {
        let name = &host.name;
        cli::info(format!("{name}: waiting for its live system"));

        while !self.accepts_login(host, System::Live)? {
            if Instant::now() > deadline {
                let error = Error::unavailable(
                    format!("booting {name}"),
                    "its live system does not accept the login",
                );
                let hint = format!(
                    "look at its console, and check its install.macs, bond and vlan; --reboot {name} boots it again"
                );
                return Err(error.hint(hint));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn run_boot(
        &self,
        subcommand: &str,
        host: &Host,
        url: &str,
        may_reboot: bool,
        report: &mut Report,
    ) -> Result<ControlFlow<()>> {
        let mut arguments = vec![subcommand, "boot", "--image", url];
        if may_reboot {
            arguments.extend(["--reboot", &host.name]);
        }
        self.run_for_host("bmc-control", &arguments, host, report)
    }

    fn run_install(
        &self,
        subcommand: &str,
        host: &Host,
        disks_to_erase: &[String],
        report: &mut Report,
    ) -> Result<ControlFlow<()>> {
        let mut options: Vec<_> = disks_to_erase.iter().map(|disk| format!("--erase={disk}")).collect();
        options.push(format!("--timeout={}s", self.args.timeout.as_secs()));

        let mut arguments = vec![subcommand, "-q"];
        arguments.extend(options.iter().map(String::as_str));
        self.run_for_host("host-install", &arguments, host, report)
    }

    /// Runs one of our commands for one host. It gets an excerpt, or else each host would parse all the others.
    fn run_for_host(
        &self,
        program: &str,
        arguments: &[&str],
        host: &Host,
        report: &mut Report,
    ) -> Result<ControlFlow<()>> {
        let arguments = [arguments, &["--excerpt"]].concat();
        let mut command = self.command(program, &arguments, &host.name);
        report.run(&mut command, self.excerpts.for_host(host))
    }

    /// Returns one of our commands, for these hosts of the document.
    fn command(&self, program: &str, arguments: &[&str], hosts: &str) -> Command {
        let mut command = Command::new(program);
        command.args(arguments);
        command.args(["--host", hosts, "--", &self.args.file.to_string_lossy()]);
        command
    }
}

fn boot_change(host: &Host) -> Change {
    Change {
        target: format!("{}/boot", host.name),
        path: None,
        action: records::Action::Update,
        before_sha256: None,
        after_sha256: None,
        diff: None,
    }
}
