//! A signal that ends a command ends the program it waits for, unless half of what that does would be
//! worse than all of it. It ends one whose reader hangs, too.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::common;

fn terminate(command: &Child) {
    let told = Command::new("sh").args(["-c", &format!("kill -TERM {}", command.id())]).status();
    assert!(told.expect("sh runs").success());
}

/// Ends a command by a signal once the program it waits for has written its id into `begun`; that id.
fn ended(folder: &Path, tool: &str, words: &[&str], (program, script): (&str, &str)) -> String {
    let program = folder.join(program);
    fs::write(&program, format!("#!/bin/sh\n{script}\n")).expect("a program is written");
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("it may run");
    let path = std::env::var("PATH").expect("there is a PATH");
    let mut command = Command::new(common::binary(tool))
        .args(words)
        .args(["--host", "cp1"])
        .arg(common::root().join("tests/fixtures/examples/platform.yaml"))
        .env("PATH", format!("{}:{path}", folder.display()))
        .current_dir(folder)
        .stdout(Stdio::null())
        .spawn()
        .expect("it runs");
    let program = loop {
        match fs::read_to_string(folder.join("begun")) {
            Ok(pid) if pid.ends_with('\n') => break pid.trim().to_owned(),
            _ => thread::sleep(Duration::from_millis(10)),
        }
        assert!(command.try_wait().expect("it can be waited for").is_none(), "it ended too early");
    };
    terminate(&command);
    assert_eq!(command.wait().expect("it ends").signal(), Some(15));
    program
}

#[test]
fn who_ends_a_command_ends_the_program_it_waits_for() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let containerd = ("containerd", "echo $$ >begun; exec sleep 8");
    let program = ended(folder.path(), "runtime-config", &["check"], containerd);
    assert!(!Path::new("/proc").join(program).exists(), "the program goes on");
}

#[test]
fn packages_are_whole_before_a_signal_ends_who_installs_them() {
    if !Path::new("/usr/bin/apt-get").exists() {
        test_support::skip("apt-get is missing");
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    // It knows of something newer only after an update.
    let update = "case \" $* \" in *' update '*) : >lists; exit ;; esac; [ -e lists ] || exit 0";
    let plan = "case \" $* \" in *' -s '*) echo 'Inst bash [5.1] (5.2 Debian:12 [amd64])'; exit ;; esac";
    let apt = format!("{update}\n{plan}\necho $$ >begun; sleep 1; : >whole");
    let words = ["apply", "--only", "packages", "--upgrade", "all"];
    ended(folder.path(), "node-prep", &words, ("apt-get", &apt));
    assert!(folder.path().join("whole").exists(), "half a package is left");
}

#[test]
fn a_command_ends_although_nobody_reads_what_it_writes() {
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let mut command = Command::new(common::binary("retry"))
        .args(["--", "head", "-c", "1000000", "/dev/zero"])
        .stdout(writer.try_clone().expect("one pipe for both"))
        .stderr(writer)
        .spawn()
        .expect("it runs");
    // What the program printed comes once it has ended; all of it does not fit.
    reader.read_exact(&mut [0]).expect("something comes");
    terminate(&command);
    let since = Instant::now();
    while command.try_wait().expect("it can be waited for").is_none() && since.elapsed().as_secs() < 10 {
        thread::sleep(Duration::from_millis(50));
    }
    command.kill().expect("it can be ended");
    assert_eq!(command.wait().expect("it ends").code(), Some(3));
}
