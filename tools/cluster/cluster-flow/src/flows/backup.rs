//! Backs up a cluster now, and fetches the backup: one file with the etcd snapshot,
//! the PKI and the encryption keys.
//!
//! # Backups
//!
//! It runs `etcd-check backup` on the first control plane on which that works, so
//! one may be down. The file gets its name when it has arrived and is verified; no
//! copy stays on the host. etcd-check(1) describes it; cluster-restore(1) restores
//! it. Only you can read it. Keep it so: it gives full access to the cluster.
//!
//! The timer of cluster-up(1) keeps its backups on the control planes, and they are
//! lost with them. To keep two weeks of backups elsewhere, run this daily:
//!
//! ```text
//! cluster-backup --out /srv/backups platform.yaml &&
//!   etcd-check prune apply /srv/backups --keep 14
//! ```
//!
//! # Output
//!
//! Prints an etcd-backup record.
//!
//! # Exit status
//!
//! 0 saved and verified; 1 a plan, a machine is not its entry's, or etcd has no
//! quorum or is corrupt; 2 the document or an option is invalid; 3 no control plane
//! is reachable, or a disk is full.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use cli::Context;
use cluster_records::EtcdBackup;
use serde::Deserialize;

use crate::hosts::Hosts;
use crate::manual::Manual;
use crate::outcome::{Outcome, Stop};
use crate::part::Part;
use crate::pipe::Stream;
use crate::remote::{Arg, Negative, Remote};
use crate::reply::Hosted;
use crate::run::Run;
use crate::work_dir::{check_writable, private_dir};

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("backup.rs"),
    plan: "only prints the path that would be written",
    shared_options: &[("select", "Use only these control planes, as in inventory(1)")],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// The file to write, or a directory for it
    #[arg(long, default_value = ".", value_name = "PATH")]
    out: String,
}

/// The fields that `etcd-check verify` reports of any file.
#[derive(Default, Deserialize)]
pub(super) struct Verification {
    ok: bool,
    sha256: Option<String>,
    pub(super) error_text: Option<String>,
}

pub(super) fn run(run: &mut Run, mut args: Args) -> Outcome {
    run.give_notice("save a backup into the current directory, with all keys of")?;
    run.run_parts(&mut args, &[&Backup])
}

impl Args {
    fn target(&self, file_name: &str) -> PathBuf {
        let out = Path::new(&self.out);
        if self.out.ends_with('/') || out.is_dir() { out.join(file_name) } else { out.to_owned() }
    }
}

struct Backup;

impl Part<Args> for Backup {
    /// The local directory, which is writable.
    type Checked = PathBuf;

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, _: &Args) -> Hosts {
        run.selected().control_planes()
    }

    fn preflight(&self, run: &mut Run, args: &mut Args, _: &Hosts) -> Outcome<PathBuf> {
        let directory = check_writable(&args.target("BACKUP.tar"))?.to_owned();
        run.require_programs(&["etcd-check"])?;
        super::require_control_plane(run)?;
        Ok(directory)
    }

    fn plan(&self, run: &mut Run, args: &mut Args, _: &Hosts, _: PathBuf) -> Outcome {
        run.save_file(None, "localhost", args.out.as_ref(), None)
    }

    fn apply(&self, run: &mut Run, args: &mut Args, _: &Hosts, directory: PathBuf) -> Outcome {
        let hosts = run.usable_control_planes()?;
        let mut backup = save_on_any(run, &hosts)?;
        let host = hosts.named([backup.host()]);
        let remote_path = Arg::literal(&backup.path);
        run.on_exit = Some((host.clone(), Remote::system("rm").args(["-f", "--"]).arg(remote_path.clone())));

        let staging = private_dir(&directory, ".cluster-backup.")?;
        let staging_path = staging.path().display().to_string();
        let fetch = Remote::system("cat").arg("--").arg(remote_path).timeout("2h");
        run.step(&host, &fetch.fan_options(&["--output-dir", &staging_path]))?;

        let fetched = format!("{staging_path}/{}.out", backup.host());
        let reply = run.try_local(&["etcd-check", "verify", &fetched])?;
        let copy: Verification = serde_json::from_str(&reply.text).unwrap_or_default();
        if !copy.ok || copy.sha256 != backup.sha256 {
            return run.refuse(3, format!("the backup from {} did not arrive intact", backup.host()));
        }

        let target = args.target(backup.path.rsplit('/').next().unwrap_or_default());
        move_into_place(&fetched, &target, &directory).unavailable(format!("saving {}", target.display()))?;
        backup.path = target.display().to_string();
        run.report.records(&[backup]);
        Ok(())
    }
}

/// Tries one control plane after the other. The records of failed attempts are printed only if all fail.
fn save_on_any(run: &mut Run, hosts: &Hosts) -> Outcome<Hosted<EtcdBackup>> {
    let dir = format!("{}/outgoing", run.platform().cluster.backup.dir);
    // `--keep 1` deletes the file that a killed run has left there.
    let command = Remote::command("etcd-check", "backup")
        .arg("--dir")
        .arg(Arg::literal(&dir))
        .args(["--keep", "1"])
        .timeout("45m");

    let mut failures = Vec::new();
    let mut status = 3;
    for (name, host) in hosts.one_by_one() {
        let (result, lines) = run.attempt(|run| {
            let reply = run.try_on(&host, &command, Negative::Failure)?;
            if reply.status == 0 { Ok(reply.records("etcd-backup")?.pop()) } else { run.stop_with(&reply) }
        })?;
        let (records, messages): (Vec<_>, _) =
            lines.into_iter().partition(|(stream, _)| *stream == Stream::Stdout);
        run.report.replay(&messages);
        status = match result {
            Ok(Some(backup)) => return Ok(backup),
            Ok(None) => 3,
            Err(status) => status,
        };
        failures.extend(records);
        run.report.message(format!("no backup from {name}"));
    }

    run.report.replay(&failures);
    Err(Stop::Status(status))
}

fn move_into_place(source: &str, target: &Path, directory: &Path) -> io::Result<()> {
    fs::set_permissions(source, Permissions::from_mode(0o600))?;
    File::open(source)?.sync_all()?;
    fs::rename(source, target)?;
    File::open(directory)?.sync_all()
}
