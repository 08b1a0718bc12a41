//! Tests of termination by signal. A command ends the child process it waits for, unless interrupting that
//! child would do more harm than letting it finish. It also exits if its standard output is blocked.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::common;

fn terminate(child: &Child) {
    let status = Command::new("sh").args(["-c", &format!("kill -TERM {}", child.id())]).status();
    assert!(status.expect("sh runs").success());
}

/// Runs a command with a fake program on the PATH, and sends the command SIGTERM once the program has written
/// its PID to the file `begun`. Returns that PID.
fn run_and_terminate(dir: &Path, tool: &str, args: &[&str], (program, script): (&str, &str)) -> String {
    let program = dir.join(program);
    fs::write(&program, format!("#!/bin/sh\n{script}\n")).expect("a program is written");
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("the program is made executable");

    let search_path = std::env::var("PATH").expect("there is a PATH");
    let mut child = Command::new(common::binary(tool))
        .args(args)
        .args(["--host", "cp1"])
        .arg(common::root().join("tests/fixtures/examples/platform.yaml"))
        .env("PATH", format!("{}:{search_path}", dir.display()))
        .current_dir(dir)
        .stdout(Stdio::null())
        .spawn()
        .expect("the command starts");

    let program_pid = loop {
        match fs::read_to_string(dir.join("begun")) {
            Ok(pid) if pid.ends_with('\n') => break pid.trim().to_owned(),
            _ => thread::sleep(Duration::from_millis(10)),
        }
        assert!(child.try_wait().expect("the status is readable").is_none(), "the command exited too early");
    };

    terminate(&child);
    assert_eq!(child.wait().expect("the command exits").signal(), Some(15));
    program_pid
}

#[test]
fn terminating_a_command_ends_its_child_process() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let containerd = ("containerd", "echo $$ >begun; exec sleep 8");
    let pid = run_and_terminate(dir.path(), "runtime-config", &["check"], containerd);
    assert!(!Path::new("/proc").join(pid).exists(), "the child is still running");
}

#[test]
fn package_installation_finishes_before_a_signal_ends_the_command() {
    if !Path::new("/usr/bin/apt-get").exists() || !test_support::is_root() {
        test_support::skip("needs apt-get, and root for the node's lock");
        return;
    }

    let dir = tempfile::tempdir().expect("a temporary folder");
    // The fake apt-get reports an upgrade only after `update` has run.
    let update_script = "case \" $* \" in *' update '*) : >lists; exit ;; esac; [ -e lists ] || exit 0";
    let simulate_script =
        "case \" $* \" in *' -s '*) echo 'Inst bash [5.1] (5.2 Debian:12 [amd64])'; exit ;; esac";
    let apt_script = format!("{update_script}\n{simulate_script}\necho $$ >begun; sleep 1; : >whole");
    let args = ["apply", "--only", "packages", "--upgrade", "all"];
    run_and_terminate(dir.path(), "node-prep", &args, ("apt-get", &apt_script));
    assert!(dir.path().join("whole").exists(), "the installation was interrupted");
}

#[test]
fn a_signal_ends_a_command_whose_output_is_blocked() {
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let mut child = Command::new(common::binary("retry"))
        .args(["--", "head", "-c", "1000000", "/dev/zero"])
        .stdout(writer.try_clone().expect("one pipe for both"))
        .stderr(writer)
        .spawn()
        .expect("retry starts");

    // retry prints the program's output after the program has exited, and the output overfills the pipe.
    reader.read_exact(&mut [0]).expect("retry writes output");
    terminate(&child);
    let started_at = Instant::now();
    while child.try_wait().expect("the status is readable").is_none() && started_at.elapsed().as_secs() < 10 {
        thread::sleep(Duration::from_millis(50));
    }

    child.kill().expect("retry can be killed");
    assert_eq!(child.wait().expect("retry exits").code(), Some(3));
}
