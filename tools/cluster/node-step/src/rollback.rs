//! Undoes a change that could lock the operator out, unless a new login confirms it.
//!
//! A file says how to undo the change. A service does that after a delay, or at the next boot.

use std::fs;

use clap::Args as Group;
use cli::Context;
use files::Attributes;
use records::Action;
use serde::{Deserialize, Serialize};

use crate::step::{Result, Step, exists, read_file};
use crate::{firewall, hardening};

const PENDING: &str = "/var/lib/bareplane/unconfirmed.json";
const SERVICE: &str = "bareplane-rollback.service";
const TIMER: &str = "bareplane-rollback.timer";
const UNIT_DIR: &str = "/etc/systemd/system";

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// Undo the change after this time, unless `confirm` has run
    #[arg(long, value_name = "TIME", default_value = "10m")]
    confirm_within: cli::Duration,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Undo {
    /// The previous rules; empty if there was no firewall.
    Firewall(String),
    /// The number of os-harden's journal.
    Hardening(u64),
}

pub(crate) fn write(path: &str, content: &str) -> Result {
    let context = format!("writing {path}");
    std::path::Path::new(path).parent().map(fs::create_dir_all).transpose().context(&context)?;
    Ok(files::replace(path.as_ref(), content.as_bytes(), &Attributes::mode(0o644)).context(context)?)
}

pub(crate) fn remove(path: &str) -> Result {
    if exists(path) {
        files::remove(path.as_ref()).context(format!("removing {path}"))?;
    }
    Ok(())
}

/// Starts the countdown. The caller holds the node's lock until its change is complete.
pub(crate) fn arm(step: &Step, args: &Args, undo: &Undo) -> Result {
    let program = step.commands.join("node-step").display().to_string();
    let service = format!(
        "[Unit]\nDescription=Undo an unconfirmed change\nDocumentation=man:node-step(1)\nAfter=ssh.service sshd.service\n\n\
         [Service]\nType=oneshot\nRestart=on-failure\nRestartSec=30\n{}\n[Install]\nWantedBy=multi-user.target\n",
        values::unit_file::exec_start(&[&program, "rollback", "apply"], false)
    );
    write(&format!("{UNIT_DIR}/{SERVICE}"), &service)?;
    write(
        &format!("{UNIT_DIR}/{TIMER}"),
        &format!("[Timer]\nOnActiveSec={}\nAccuracySec=1s\n", args.confirm_within.as_secs()),
    )?;
    write(PENDING, &serde_json::to_string(undo).invalid("printing the previous state")?)?;
    step.call(&["systemctl", "-q", "enable", SERVICE])?;
    step.call(&["systemctl", "restart", TIMER])
}

fn disarm(step: &Step) -> Result {
    remove(PENDING)?;
    step.call(&["systemctl", "stop", TIMER])?;
    let link = format!("multi-user.target.wants/{SERVICE}");
    for name in &[&link, TIMER, SERVICE] {
        remove(&format!("{UNIT_DIR}/{name}"))?;
    }
    step.call(&["systemctl", "daemon-reload"])
}

pub(crate) fn confirm(step: &mut Step) -> Result {
    let _lock = step.lock()?;
    if !exists(PENDING) {
        return Err(step
            .finding("confirmation", "no change awaits confirmation: it has been undone", "run again")
            .into());
    }
    if step.is_apply() { disarm(step) } else { Ok(()) }
}

/// Undoes the unconfirmed change, if there is one.
pub(crate) fn run(step: &mut Step) -> Result {
    let _lock = step.lock()?;
    if !exists(PENDING) {
        return Ok(());
    }

    step.change(PENDING, Action::Delete, |step| {
        match serde_json::from_str(&read_file(PENDING)).invalid(format!("reading {PENDING}"))? {
            Undo::Firewall(rules) => firewall::install(step, &rules),
            Undo::Hardening(journal) => hardening::undo(step, journal),
        }?;
        disarm(step)
    })
}
