//! The calls of backup-store that the flows share.

use cli::Context;
use cluster_records::volumes::{ClaimState, VolumeRestore};
use records::NextStep;
use serde::Deserialize;

use crate::hosts::{Host, Hosts};
use crate::outcome::Outcome;
use crate::remote::{Arg, HostFile, NO_TIME_LIMIT, Remote};
use crate::reply::HostFinding;
use crate::run::Run;

/// The passwords and logins of the nodes' repositories, a line for each.
pub(in crate::flows) struct Keys {
    text: String,
    /// The repositories that the private key does not open.
    pub(in crate::flows) findings: Vec<HostFinding>,
}

impl Keys {
    pub(in crate::flows) fn fetch(run: &mut Run, identity: &str) -> Outcome<Self> {
        if run.system.find("backup-store").is_none() {
            let hint = cluster_records::install_hint("backup");
            return run.refuse(2, format!("not in the PATH: backup-store; {hint}"));
        }

        let path = run.work.path("volume-keys");
        let document = run.work.snapshot();
        let reply = run.try_local(&[
            "backup-store",
            "fetch-keys",
            "--identity",
            identity,
            "--out",
            &path,
            &document,
        ])?;

        if reply.status > 1 {
            return run.stop_with(&reply);
        }

        let text = std::fs::read_to_string(&path).context("reading the keys of the volumes")?;
        Ok(Self { text, findings: reply.findings()? })
    }

    /// Returns a subcommand for a control plane that reads all repositories.
    pub(in crate::flows) fn command(&self, run: &mut Run, subcommand: &str) -> Outcome<Remote> {
        let file = run.stage("volume-keys", &self.text)?;
        Ok(Remote::command("backup-store", subcommand).arg(Arg::File("--keys=", file)).timeout(NO_TIME_LIMIT))
    }

    /// A worker gets only the key of the repository that it restores from.
    pub(super) fn stage_one(&self, run: &mut Run, repository: &str) -> Outcome<HostFile> {
        #[derive(Deserialize)]
        struct Line {
            repository: String,
        }

        let is_wanted =
            |line: &&str| serde_json::from_str::<Line>(line).is_ok_and(|key| key.repository == repository);
        Ok(run.stage("volume-key", self.text.lines().find(is_wanted).unwrap_or_default())?)
    }
}

/// Returns a step of `backup-store claims` for these claims.
pub(in crate::flows) fn claims_step(step: &str, claims: &[String]) -> Remote {
    let options = claims.iter().map(|claim| Arg::literal(&format!("--claim={claim}")));
    Remote::command("backup-store", "claims")
        .arg(step)
        .args(options)
        .arg(Arg::document())
        .timeout(NO_TIME_LIMIT)
}

pub(in crate::flows) fn survey(run: &mut Run, seed: &Hosts) -> Outcome<Vec<ClaimState>> {
    Ok(run.query(seed, &claims_step("survey", &[]))?.records("claim-state")?)
}

pub(super) fn stage_restore(run: &mut Run, restore: &VolumeRestore) -> Outcome<Arg> {
    let record = serde_json::to_string(restore).invalid("printing the restore")?;
    Ok(Arg::File("--restore=", run.stage("volume-restore.json", record)?))
}

/// Whether Kubernetes knows this host by that name.
pub(in crate::flows) fn is_node_of(run: &Run, host: &Host, node: &str) -> bool {
    let platform = run.platform();
    platform.host(host.name()).is_some_and(|host| {
        platform.matches_node_name(host, node) || host.addresses().any(|address| address.to_string() == node)
    })
}

/// Returns the command that restores all lost claims.
pub(in crate::flows) fn restore_lost(run: &Run, identity: Option<&str>) -> NextStep {
    let identity = values::quoting::shell_word(identity.unwrap_or("backup.key"));
    let document = values::quoting::shell_word(&run.document.path);
    NextStep {
        on: "this machine".to_owned(),
        command: format!("cluster-restore-volume apply --lost --identity {identity} {document}"),
        why: "after cluster-up: brings back the data of the claims that were on the nodes' own disks"
            .to_owned(),
    }
}
