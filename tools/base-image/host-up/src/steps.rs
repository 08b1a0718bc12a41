//! The steps of one host. Each looks at the machine, and not at a journal, so any of them can be the first.

use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use cli::{Context, Error, Out, Result};
use host_setup::{Login, Phase, Site, System, membership};
use platform::{BmcKind, Host};
use process::{ProcessExit, RunOptions};
use records::{Action, Change, Finding};

use crate::UpArgs;

const POLL_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Unbooted,
    /// host-install can take over.
    Ready,
}

/// The records of a step, and the highest exit status.
#[derive(Default)]
pub(crate) struct Report {
    lines: Vec<u8>,
    changes: Vec<Change>,
    refusals: Vec<Finding>,
    pub(crate) status: u8,
}

impl Report {
    /// Runs one of our commands, which has its own time limits. Returns whether its status is 0.
    pub(crate) fn run(&mut self, words: &[String]) -> Result<bool> {
        let output = process::run(
            Command::new(&words[0]).args(&words[1..]),
            &RunOptions::with_timeout(Duration::from_hours(24)),
        )
        .context(format!("running {}", words[0]))?;

        cli::Progress::make_room();
        _ = std::io::stderr().write_all(&output.stderr);
        self.lines.extend(output.stdout);

        let status =
            if let ProcessExit::Code(code @ 0..=2) = output.exit { code.try_into().unwrap_or(3) } else { 3 };
        self.status = self.status.max(status);
        Ok(status == 0)
    }

    pub(crate) fn fail<T>(&mut self, error: &Error) -> Option<T> {
        error.hint_text().map_or_else(
            || cli::warn(error.to_string()),
            |hint| cli::warn_with_hint(error.to_string(), hint),
        );
        self.status = self.status.max(error.status());
        None
    }

    pub(crate) fn print(&mut self, step: &Self, out: &mut Out) -> Result<()> {
        self.status =
            self.status.max(step.status).max(u8::from(!step.refusals.is_empty() || !step.changes.is_empty()));
        for change in &step.changes {
            out.emit(change)?;
        }
        out.write_rows(&step.lines)?;
        out.emit_findings(&step.refusals)?;
        out.flush()
    }
}

pub(crate) struct Flow<'a> {
    pub(crate) site: &'a Site,
    pub(crate) args: &'a UpArgs,
    pub(crate) is_plan: bool,
}

impl Flow<'_> {
    pub(crate) fn command(&self, program: &str, words: &[&str], hosts: &str) -> Vec<String> {
        [&[program], words, &["--host", hosts, "--", &self.args.file.to_string_lossy()]]
            .concat()
            .into_iter()
            .map(str::to_owned)
            .collect()
    }

    fn verb(&self) -> &'static str {
        if self.is_plan { "plan" } else { "apply" }
    }

    fn answers(&self, host: &Host, system: System) -> Result<bool> {
        Ok((system == System::Installed || self.site.image(host)?.is_some())
            && Login::new(self.site, host, system)?.ask("true")?.is_some())
    }

    fn has_virtual_media(&self, host: &Host) -> bool {
        host.bmc.as_ref().is_some_and(|bmc| bmc.kind == BmcKind::Redfish)
            && self.site.image_settings().is_ok_and(|image| image.url.is_some())
    }

    /// Returns `None` if the host is refused.
    pub(crate) fn observe(&self, host: &Host, report: &mut Report) -> Result<Option<State>> {
        let is_written =
            self.site.installation(host)?.is_some_and(|installation| installation.phase == Phase::Written);
        if self.args.reboot.contains(&host.name) {
            report.refusals.extend(membership::check(self.site, host)?);
            return Ok(if report.refusals.is_empty() { Some(State::Unbooted) } else { None });
        }
        let is_ready =
            is_written || self.answers(host, System::Installed)? || self.answers(host, System::Live)?;
        Ok(Some(if is_ready { State::Ready } else { State::Unbooted }))
    }

    /// Returns whether the live system runs.
    pub(crate) fn boot(&self, host: &Host, report: &mut Report) -> Result<bool> {
        let name = &host.name;
        let image = self.site.image(host)?.unwrap_or_default();
        let deadline = Instant::now() + *self.args.timeout;
        if self.has_virtual_media(host) {
            // A plan builds no image.
            let url = image.url.unwrap_or_else(|| {
                format!(
                    "{}/{name}.iso",
                    self.site
                        .image_settings()
                        .ok()
                        .and_then(|image| image.url.as_deref())
                        .unwrap_or_default()
                )
            });

            let reboot = ["--reboot", name].into_iter().filter(|_| self.args.reboot.contains(name));
            let words: Vec<_> = [self.verb(), "boot", "--image", &url].into_iter().chain(reboot).collect();
            if !report.run(&self.command("bmc-control", &words, name))? {
                return Ok(false);
            }
        } else if !self.is_plan {
            cli::warn(format!("{name}: attach {} to it, and boot from that with UEFI", image.path));
        }

        if self.is_plan {
            report.changes.push(Change {
                target: format!("{name}/boot"),
                path: None,
                action: Action::Update,
                before_sha256: None,
                after_sha256: None,
                diff: None,
            });
            return Ok(false);
        }

        cli::info(format!("{name}: waiting for its live system"));
        while !self.answers(host, System::Live)? {
            if Instant::now() > deadline {
                let hint = format!(
                    "look at its console, and check its install.macs, bond and vlan; --reboot {name} boots it again"
                );
                return Err(Error::unavailable(
                    format!("booting {name}"),
                    "its live system does not accept the login",
                )
                .hint(hint));
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        Ok(true)
    }

    pub(crate) fn install(&self, host: &Host, report: &mut Report) -> Result<()> {
        let name = &host.name;
        let image = self.site.image(host)?.unwrap_or_default();
        let is_live = self.answers(host, System::Live)?;

        // The live system runs from memory. With the image still there, the machine could boot it again.
        if is_live
            && !self.is_plan
            && self.has_virtual_media(host)
            && let Some(url) = &image.url
            && !report.run(&self.command("bmc-control", &["apply", "eject", "--image", url], name))?
        {
            return Ok(());
        }

        let erase = self
            .args
            .erase
            .iter()
            .filter(|disk| host.install.as_ref().is_some_and(|install| install.disks.contains(disk)));
        let options: Vec<_> = erase
            .map(|disk| format!("--erase={disk}"))
            .chain([format!("--timeout={}s", self.args.timeout.as_secs())])
            .collect();
        let words: Vec<_> =
            [self.verb(), "-q"].into_iter().chain(options.iter().map(String::as_str)).collect();

        if is_live && !self.is_plan {
            cli::info(format!("{name}: installing, and booting from its disks"));
        }
        if report.run(&self.command("host-install", &words, name))? && !self.is_plan && !image.path.is_empty()
        {
            files::remove(image.path.as_ref()).context("removing the image")?;
        }
        Ok(())
    }
}
