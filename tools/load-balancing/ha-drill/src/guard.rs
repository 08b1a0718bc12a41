//! Repairs the fault if ha-drill itself is killed, runs out of memory or panics.

use std::io::{self, Write};
use std::process::{Child, ChildStdin, Command, Stdio};

use process::ShutdownInhibitor;

/// A child process that runs the repair command if ha-drill exits without dismissing it.
///
/// The child reads from a pipe whose write end only ha-drill holds, so any exit causes EOF and triggers the
/// repair. It runs in its own process group, so terminal signals such as Ctrl-C do not reach it.
#[derive(Debug)]
pub(crate) struct RepairGuard {
    child: Child,
    pipe: Option<ChildStdin>,
    /// A signal must not cut the repair short.
    _inhibitor: ShutdownInhibitor,
}

impl RepairGuard {
    /// Spawns the guard process. `repair_command` is the program and its arguments.
    ///
    /// # Errors
    /// Fails if the process cannot be spawned.
    pub(crate) fn spawn(repair_command: &[String]) -> io::Result<Self> {
        // The command is passed as arguments to a constant script, so the shell never parses it.
        let mut shell = Command::new("sh");
        shell
            .args(["-c", r#"read -r goodbye || exec "$@""#, "ha-drill-guard"])
            .args(repair_command)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        let mut child = process::spawn_detached(&mut shell)?;
        let pipe = child.stdin.take();
        Ok(Self { child, pipe, _inhibitor: ShutdownInhibitor::acquire() })
    }

    /// Makes the guard exit without running the repair command, and waits for it.
    pub(crate) fn dismiss(mut self) {
        if let Some(mut pipe) = self.pipe.take() {
            let _ = pipe.write_all(b"goodbye\n");
        }
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spawn_guard(dir: &std::path::Path) -> (RepairGuard, std::path::PathBuf) {
        let file = dir.join("healed; it's");
        (RepairGuard::spawn(&["touch".into(), file.display().to_string()]).unwrap(), file)
    }

    #[test]
    fn repairs_when_the_pipe_closes() {
        let dir = tempfile::tempdir().unwrap();
        let (mut guard, file) = spawn_guard(dir.path());
        drop(guard.pipe.take());
        guard.child.wait().unwrap();
        assert!(file.exists());
    }

    #[test]
    fn does_not_repair_after_being_dismissed() {
        let dir = tempfile::tempdir().unwrap();
        let (guard, file) = spawn_guard(dir.path());
        guard.dismiss();
        assert!(!file.exists());
    }
}
