//! The systemd timer that backs up a control plane.

use clap::Args as Group;
use cli::Context;
use files::Attributes;
use records::{Action, Finding, Severity};

use crate::Mode;
use crate::step::{Result, Step, exists, read_file};

pub(crate) const TIMER: &str = "bareplane-backup.timer";
const SERVICE: &str = "bareplane-backup.service";
const UNIT_DIR: &str = "/etc/systemd/system";
const HEADER: &str = "# Managed by Bareplane: see cluster.backup in bareplane-platform(5).";

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// A calendar event of systemd.time(7); `off` removes the timer, and leaves the backups [default: the document's]
    #[arg(requires = "keep")]
    schedule: Option<String>,
    /// The same as --tools-dir
    bin: Option<String>,
    /// The directory of the backups
    dir: Option<String>,
    /// The number of backups to keep
    keep: Option<u32>,
    /// The directory of etcd-check [default: this command's]
    #[arg(long, value_name = "DIR", conflicts_with = "bin")]
    tools_dir: Option<String>,
}

struct Settings {
    schedule: String,
    bin: String,
    dir: String,
    keep: u32,
}

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    let documented = if args.schedule.is_some() {
        platform::Backup::default()
    } else {
        step.required_platform()?.cluster.backup
    };
    let settings = Settings {
        schedule: args.schedule.clone().unwrap_or(documented.schedule),
        bin: args
            .bin
            .clone()
            .or_else(|| args.tools_dir.clone())
            .unwrap_or_else(|| step.commands.display().to_string()),
        dir: args.dir.clone().unwrap_or(documented.dir),
        keep: args.keep.unwrap_or(documented.keep),
    };

    if step.mode == Mode::Check {
        return check_schedule(step, &settings.schedule);
    }

    let _lock = step.lock()?;
    if settings.schedule == "off" { remove(step) } else { install(step, &settings) }
}

/// systemd-analyze also accepts an event that never comes, but then prints no time from now.
fn check_schedule(step: &Step, schedule: &str) -> Result {
    if step.read(&["systemd-analyze", "calendar", "--", schedule]).is_ok_and(|text| text.contains("From now"))
    {
        return Ok(());
    }
    let why = "systemd does not accept cluster.backup.schedule, or it never comes";
    let finding =
        step.finding("backup-schedule", why, "try it with systemd-analyze calendar").with_current(schedule);
    Err(Finding { severity: Severity::Critical, reference: Some("systemd.time(7)".into()), ..finding }.into())
}

/// Quotes a word of a command line, with the escapes of systemd.service(5).
fn quote(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "$$").replace('%', "%%"))
}

/// A backup that was missed starts with the next boot, before etcd answers. So it is tried for some minutes.
fn service_unit(Settings { bin, dir, keep, .. }: &Settings) -> String {
    let mounts = dir.replace('%', "%%");
    let program = quote(&format!("{bin}/etcd-check"));
    let dir = quote(dir);

    format!(
        r#"{HEADER}
[Unit]
Description=Back up etcd, the PKI and the encryption keys
Documentation=man:etcd-check(1)
After=kubelet.service
RequiresMountsFor={mounts}

[Service]
Type=oneshot
ExecStart=/bin/sh -c 'for pause in 30 60 120 0; do "$$0" "$$@" && exit; status=$$?; sleep $$pause; done; exit $$status' \
  {program} backup --dir {dir} --keep {keep}
Nice=10
"#
    )
}

fn timer_unit(schedule: &str) -> String {
    format!(
        "{HEADER}\n[Unit]\nDescription=Regular backups of etcd, the PKI and the encryption keys\n\n\
         [Timer]\nOnCalendar={schedule}\nPersistent=true\n\n[Install]\nWantedBy=timers.target\n"
    )
}

fn install(step: &mut Step, settings: &Settings) -> Result {
    for (name, content) in [(SERVICE, service_unit(settings)), (TIMER, timer_unit(&settings.schedule))] {
        let path = format!("{UNIT_DIR}/{name}");
        if read_file(&path) != content {
            step.change(&path, if exists(&path) { Action::Update } else { Action::Create }, |_| {
                Ok(files::replace(path.as_ref(), content.as_bytes(), &Attributes::mode(0o644))
                    .context("writing a unit")?)
            })?;
        }
    }

    let running_unit = format!("/run/systemd/units/{TIMER}");
    // A reload also gives a running timer its new schedule.
    if step
        .read(&["systemctl", "show", "-p", "NeedDaemonReload", TIMER, SERVICE])
        .is_ok_and(|it| it.contains("=yes"))
    {
        if step.is_apply() {
            step.call(&["systemctl", "daemon-reload"])?;
        } else if !step.has_changes {
            return step.report_change(&running_unit, Action::Update, None);
        }
    }

    if !step.unit("is-enabled", TIMER) {
        let link = format!("{UNIT_DIR}/timers.target.wants/{TIMER}");
        step.change(&link, Action::Create, |step| step.call(&["systemctl", "-q", "enable", TIMER]))?;
    }
    if !step.unit("is-active", TIMER) {
        step.change(&running_unit, Action::Update, |step| step.call(&["systemctl", "start", TIMER]))?;
    }
    Ok(())
}

fn remove(step: &mut Step) -> Result {
    for (name, path) in [TIMER, SERVICE].map(|name| (name, format!("{UNIT_DIR}/{name}"))) {
        if exists(&path) {
            step.change(&path, Action::Delete, |step| {
                if name == TIMER {
                    step.call(&["systemctl", "-q", "disable", "--now", TIMER])?;
                }
                files::remove(path.as_ref()).context("removing a unit")?;
                step.call(&["systemctl", "daemon-reload"])
            })?;
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_expands_nothing_in_a_directory() {
        let unit = service_unit(&Settings {
            schedule: "daily".into(),
            bin: "/b".into(),
            dir: r#"/a "$b" 5%\c"#.into(),
            keep: 7,
        });
        assert!(unit.contains(r#""/b/etcd-check" backup --dir "/a \"$$b\" 5%%\\c" --keep 7"#), "{unit}");
    }
}
