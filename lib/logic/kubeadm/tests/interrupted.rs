//! A signal, in a process of its own: every run of kubeadm in it would end.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::Duration;

use kubeadm::Call;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

#[test]
fn who_ends_us_ends_kubeadm() {
    test_support::in_own_process(terminate_during_a_call);
}

fn terminate_during_a_call() {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("kubeadm");
    fs::write(&program, "#!/bin/sh\necho $$ >\"$1\"\nexec sleep 600\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let begun = dir.path().join("begun");
    let call = Call {
        program,
        words: vec![begun.display().to_string()],
        document: String::new(),
        secrets: Vec::new(),
        timeout: Duration::from_mins(1),
    };
    let ender = thread::spawn(move || {
        let pid = loop {
            match fs::read_to_string(&begun) {
                Ok(text) if text.ends_with('\n') => break text.trim().parse().unwrap(),
                _ => thread::sleep(Duration::from_millis(10)),
            }
        };
        kill(Pid::this(), Signal::SIGTERM).unwrap();
        Pid::from_raw(pid)
    });
    let failure = call.run().unwrap_err();
    assert!(failure.to_string().starts_with("interrupted"), "{failure}");
    assert!(kill(ender.join().unwrap(), None).is_err(), "it goes on");
}
