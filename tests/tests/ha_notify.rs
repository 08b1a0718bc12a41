//! Tests ha-notify under concurrent calls, since keepalived starts its notify scripts without waiting for
//! them.

use std::fs;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::common;

#[test]
fn records_events_and_runs_hooks_in_order_while_a_hook_is_busy() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| dir.path().join(name);

    // Each hook blocks until the last event is in the state file, which takes longer than --timeout.
    let script = "until grep -q '\"state\":\"fault\"' vrrp.json; do sleep 0.05; done\nsleep 0.3\necho $VRRP_STATE >>ran\n";
    fs::write(path("hook"), script).expect("a hook is written");
    let mut children = Vec::new();
    for state in ["MASTER", "BACKUP", "FAULT"] {
        let child = Command::new(common::binary("ha-notify"))
            .args(["--state-file", "vrrp.json", "--timeout", "200ms", "--hook", "ANY=sh hook"])
            .args(["INSTANCE", "VI_1", state, "100"])
            .current_dir(dir.path())
            .stdout(Stdio::null())
            .spawn();
        children.push(child.expect("ha-notify starts"));

        let expected = format!("\"state\":\"{}\"", state.to_lowercase());
        let started_at = Instant::now();
        while !fs::read_to_string(path("vrrp.json")).is_ok_and(|states| states.contains(&expected)) {
            assert!(started_at.elapsed() < Duration::from_mins(1), "{state} is not remembered");
            thread::sleep(Duration::from_millis(10));
        }

        // Give the process time to queue for its hook.
        thread::sleep(Duration::from_millis(100));
    }

    for mut child in children {
        assert!(child.wait().expect("ha-notify exits").success());
    }
    assert_eq!(fs::read_to_string(path("ran")).expect("hooks ran"), "MASTER\nBACKUP\nFAULT\n");
}
