//! Tests signal forwarding. It needs its own process, because the signal would end every concurrent kubeadm
//! run.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::Duration;

use kubeadm::Invocation;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

#[test]
fn sigterm_terminates_kubeadm() {
    test_support::in_own_process(terminate_during_a_run);
}

fn terminate_during_a_run() {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("kubeadm");
    fs::write(&program, "#!/bin/sh\necho $$ >\"$1\"\nexec sleep 600\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();

    let pid_file = dir.path().join("begun");
    let invocation = Invocation {
        program,
        args: vec![pid_file.display().to_string()],
        config: String::new(),
        secrets: Vec::new(),
        timeout: Duration::from_mins(1),
    };

    let signaller = thread::spawn(move || {
        let pid = loop {
            match fs::read_to_string(&pid_file) {
                Ok(text) if text.ends_with('\n') => break text.trim().parse().unwrap(),
                _ => thread::sleep(Duration::from_millis(10)),
            }
        };
        kill(Pid::this(), Signal::SIGTERM).unwrap();
        Pid::from_raw(pid)
    });

    let failure = invocation.run().unwrap_err();
    assert!(failure.to_string().starts_with("interrupted"), "{failure}");
    assert!(kill(signaller.join().unwrap(), None).is_err(), "kubeadm is still running");
}
