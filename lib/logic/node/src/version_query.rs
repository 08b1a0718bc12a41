//! Runs the programs that only print facts about themselves, such as `kubelet --version`.
//!
//! A program of Kubernetes takes longer to start than one of our commands takes to plan. So the commands that plan
//! a host side by side share the outputs, through a directory that lasts only as long as they do.

use std::env;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use process::{ProcessExit, RunOptions, RunOutput};

use crate::SearchPath;

/// The environment variable that names the shared directory. Without it, each query starts its program.
pub const CACHE_VARIABLE: &str = "BAREPLANE_VERSION_CACHE";

/// Runs a program whose output depends only on its file and its arguments. A shared output lacks standard error.
///
/// # Errors
/// Fails if the program cannot be started.
pub fn run(command: &mut Command, timeout: Duration) -> Result<RunOutput, process::Error> {
    let cache = env::var_os(CACHE_VARIABLE).map(PathBuf::from);
    run_with_cache(command, timeout, cache.as_deref())
}

fn run_with_cache(
    command: &mut Command,
    timeout: Duration,
    cache: Option<&Path>,
) -> Result<RunOutput, process::Error> {
    // These are Go programs, which would collect garbage while they start, only to exit.
    command.env("GOGC", "off");
    let options = RunOptions::with_timeout(timeout);

    let entry = cache.and_then(|directory| Entry::lock(directory, command).ok());
    let Some(mut entry) = entry else { return process::run(command, &options) };
    if let Some(output) = entry.read() {
        return Ok(output);
    }

    let output = process::run(command, &options)?;
    if output.exit.success() && !output.is_truncated {
        entry.write(&output.stdout);
    }
    Ok(output)
}

/// The locked file with the output of one command line; empty until that has succeeded.
struct Entry(File);

impl Entry {
    /// Waits while another process runs the same command line.
    fn lock(directory: &Path, command: &Command) -> io::Result<Self> {
        let path = directory.join(cache_key(command)?);
        let file = File::options().read(true).append(true).create(true).open(path)?;
        file.lock()?;
        Ok(Self(file))
    }

    fn read(&mut self) -> Option<RunOutput> {
        let mut stdout = Vec::new();
        self.0.read_to_end(&mut stdout).ok()?;
        if stdout.is_empty() {
            return None;
        }

        let exit = ProcessExit::Code(0);
        Some(RunOutput { exit, stdout, stderr: Vec::new(), is_truncated: false, elapsed: Duration::ZERO })
    }

    fn write(&mut self, stdout: &[u8]) {
        // The start of a version would pass for another version.
        if self.0.write_all(stdout).is_err() {
            self.0.set_len(0).ok();
        }
    }
}

/// Identifies the program's file, its name and its arguments. One file may act as several programs.
fn cache_key(command: &Command) -> io::Result<String> {
    let path = find_program(command).ok_or(io::ErrorKind::NotFound)?;
    let file = fs::metadata(&path)?;
    let identity = (file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec());

    let args: Vec<_> = command.get_args().collect();
    let description = format!("{identity:?} {:?}", (path.file_name(), args));
    Ok(files::sha256_hex(description.as_bytes()))
}

fn find_program(command: &Command) -> Option<PathBuf> {
    let program = command.get_program().to_str()?;
    if program.contains('/') {
        return Some(program.into());
    }
    SearchPath(env::split_paths(&env::var_os("PATH")?).collect()).find(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script that prints how often it has started, and then ends with `status`.
    fn count_starts(directory: &Path, status: &str, cache: Option<&Path>) -> String {
        let mut command = Command::new(directory.join("sh"));
        command.current_dir(directory).args([
            "-c",
            r#"printf x >>"starts-$0"; cat "starts-$0"; exit "$0""#,
            status,
        ]);

        let output = run_with_cache(&mut command, Duration::from_mins(1), cache).unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    fn directory_with_shell() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/bin/sh", directory.path().join("sh")).unwrap();
        directory
    }

    #[test]
    fn only_a_success_is_shared_and_only_with_a_cache() {
        let directory = directory_with_shell();
        let path = directory.path();

        let twice = |status, cache| [count_starts(path, status, cache), count_starts(path, status, cache)];
        assert_eq!(twice("0", Some(path)), ["x", "x"]);
        assert_eq!(twice("1", Some(path)), ["x", "xx"]);
        assert_eq!(twice("0", None), ["xx", "xxx"]);
    }

    #[test]
    fn a_replaced_program_runs_again() {
        let directory = directory_with_shell();
        let path = directory.path();
        assert_eq!(count_starts(path, "0", Some(path)), "x");

        // Another process writes the copy: a file that this one has open for writing may be busy when it is run.
        fs::remove_file(path.join("sh")).unwrap();
        assert!(Command::new("cp").arg("/bin/sh").arg(path).status().unwrap().success());
        assert_eq!(count_starts(path, "0", Some(path)), "xx");
    }
}
