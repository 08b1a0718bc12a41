//! Runs restic on one repository. It needs release 0.14, which Debian 12 has.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use cli::{Context, Error, Result};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::child::{Abort, Running};
use super::snapshots::Snapshot;
use super::swap::WORK_DIR;

/// The name of the one file in a backup of a command's output.
pub(crate) const OUTPUT_FILE: &str = "output";
const CACHE_DIR: &str = "/var/cache/bareplane/restic";
/// restic has saved a snapshot, but could not read all files.
const STATUS_INCOMPLETE: i32 = 3;

/// All that opens one repository. It holds secrets.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Access {
    /// NODE/ID.
    pub(crate) repository: String,
    /// restic's variables, with the location, the password and the login.
    pub(crate) environment: Vec<(String, String)>,
    /// The certificates of the store's CA.
    pub(crate) ca: Option<String>,
}

pub(crate) struct Restic {
    access: Access,
    ca_file: Option<NamedTempFile>,
    is_owner: bool,
}

/// A snapshot that restic has saved.
#[derive(Deserialize)]
pub(crate) struct Summary {
    pub(crate) snapshot_id: String,
    #[serde(rename = "total_bytes_processed")]
    pub(crate) size_bytes: u64,
    /// Why restic has left files out.
    #[serde(skip)]
    pub(crate) omission: Option<Error>,
}

impl Restic {
    /// Opens this node's repository.
    pub(crate) fn as_owner(access: Access) -> Result<Self> {
        Ok(Self { is_owner: true, ..Self::as_reader(access)? })
    }

    /// Opens any node's repository, without a lock in it or a cache of it.
    pub(crate) fn as_reader(access: Access) -> Result<Self> {
        let mut ca_file = None;
        if let Some(certificates) = &access.ca {
            let mut file = NamedTempFile::new().context("writing the store's CA")?;
            file.write_all(certificates.as_bytes()).context("writing the store's CA")?;
            ca_file = Some(file);
        }
        Ok(Self { access, ca_file, is_owner: false })
    }

    pub(crate) fn repository(&self) -> &str {
        &self.access.repository
    }

    fn command(&self, subcommand: &str) -> Command {
        let mut command = Command::new("restic");
        // No variable of the caller may select another repository or login.
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "TMPDIR"));
        command.envs(self.access.environment.iter().cloned());

        command.args([subcommand, "--quiet"]);
        if self.is_owner {
            command.args(["--cache-dir", CACHE_DIR]);
        } else {
            command.args(["--no-cache", "--no-lock"]);
        }
        if let Some(file) = &self.ca_file {
            command.arg("--cacert").arg(file.path());
        }

        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    /// Creates a repository with this one's password in a directory.
    pub(crate) fn init(&self, directory: &Path, abort: Abort) -> Result<()> {
        let mut command = self.command("init");
        command.env("RESTIC_REPOSITORY", directory);
        start(command)?.finish(abort).map(drop)
    }

    /// Removes the locks that a killed run has left. Only the owner writes, and only in one run at a time.
    pub(crate) fn unlock(&self, abort: Abort) -> Result<()> {
        let mut command = self.command("unlock");
        command.arg("--remove-all");
        start(command)?.finish(abort).map(drop)
    }

    /// Returns the snapshots, oldest first.
    pub(crate) fn snapshots(&self, abort: Abort) -> Result<Vec<Snapshot>> {
        let mut command = self.command("snapshots");
        command.arg("--json");
        if self.is_owner {
            command.arg("--no-lock");
        }

        let output = start(command)?.finish(abort)?;
        let snapshots: Option<Vec<Snapshot>> =
            serde_json::from_slice(&output).unavailable("reading the snapshots")?;
        let mut snapshots = snapshots.unwrap_or_default();
        snapshots.sort_by_key(Snapshot::created_at);
        Ok(snapshots)
    }

    fn backup_command(&self, tags: &[String]) -> Command {
        let mut command = self.command("backup");
        command.args(["--json", "--tag", &tags.join(",")]);
        command
    }

    /// Saves a directory as the only entry of a snapshot, so that its own owner and mode are saved too.
    pub(crate) fn back_up_files(
        &self,
        directory: &Path,
        tags: &[String],
        parent: Option<&str>,
        abort: Abort,
    ) -> Result<Summary> {
        let (Some(above), Some(name)) = (directory.parent(), directory.file_name()) else {
            return Err(Error::invalid("backing up /", "a volume cannot be the whole machine"));
        };

        let mut command = self.backup_command(tags);
        // The path of a mounted volume changes with its pod, so restic would find no parent by itself.
        match parent {
            Some(id) => command.args(["--parent", id]),
            None => command.arg("--force"),
        };

        command.arg("--exclude").arg(directory.join(WORK_DIR));
        command.current_dir(above).arg("--").arg(name);
        read_summary(start(command)?, abort)
    }

    /// Saves what a program writes. This process keeps the pipe open until the program has succeeded. After a failure
    /// restic is thus ended before it has seen the end of its input, and saves no partial output.
    pub(crate) fn back_up_output(
        &self,
        mut program: Command,
        tags: &[String],
        abort: Abort,
    ) -> Result<Summary> {
        let (reader, writer) = std::io::pipe().context("creating a pipe")?;
        program.stdin(Stdio::null()).stdout(writer.try_clone().context("creating a pipe")?);

        let mut command = self.backup_command(tags);
        command.args(["--force", "--stdin", "--stdin-filename", OUTPUT_FILE]).stdin(reader);
        let mut restic = start(command)?;

        if let Err(error) = Running::start(program, "the backup command")?.finish(abort) {
            // A program also fails if restic has exited, which is then the cause. Poll restic once to find out.
            let give_up = || Some(String::new());
            let cause = restic.wait(&give_up).ok().map(|output| restic.failure(&output));
            drop(restic);
            return Err(cause.unwrap_or(error));
        }

        drop(writer);
        read_summary(restic, abort)
    }

    /// Adding tags gives the snapshot a new ID.
    pub(crate) fn add_tags(&self, snapshot: &str, tags: &[String], abort: Abort) -> Result<()> {
        let mut command = self.command("tag");
        command.args(["--add", &tags.join(","), snapshot]);
        let mut running = start(command)?;

        // restic only warns of a snapshot that it could not change.
        let output = running.wait(abort)?;
        let has_given_up = String::from_utf8_lossy(&output.stderr).to_lowercase().contains("ignoring");
        if output.status.success() && !has_given_up { Ok(()) } else { Err(running.failure(&output)) }
    }

    pub(crate) fn forget(&self, snapshots: &[&str], abort: Abort) -> Result<()> {
        let mut command = self.command("forget");
        command.arg("--prune").args(snapshots);
        start(command)?.finish(abort).map(drop)
    }

    /// Writes a snapshot's entry into `target`, and reads each file again to compare it with its hashes.
    pub(crate) fn restore(&self, snapshot: &str, target: &Path, abort: Abort) -> Result<()> {
        let mut command = self.command("restore");
        command.args(["--verify", "--target"]).arg(target).args(["--", snapshot]);
        start(command)?.finish(abort).map(drop)
    }

    /// Starts to write a file of a snapshot, or a directory as a tar archive. restic checks each part's hash.
    pub(crate) fn dump(&self, snapshot: &str, path: &str, output: impl Into<Stdio>) -> Result<Running> {
        let mut command = self.command("dump");
        command.args(["--", snapshot, path]).stdout(output);
        start(command)
    }
}

fn start(command: Command) -> Result<Running> {
    let subcommand = command.get_args().next().unwrap_or_default().display().to_string();
    Running::start(command, &format!("restic {subcommand}"))
}

fn read_summary(mut restic: Running, abort: Abort) -> Result<Summary> {
    let output = restic.wait(abort)?;
    let is_incomplete = output.status.code() == Some(STATUS_INCOMPLETE);
    if !output.status.success() && !is_incomplete {
        return Err(restic.failure(&output));
    }

    let last_line = output.stdout.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let mut summary: Summary = serde_json::from_slice(last_line).unavailable("reading restic's summary")?;
    if is_incomplete {
        summary.omission = Some(restic.failure(&output));
    }
    Ok(summary)
}
