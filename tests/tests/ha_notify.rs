//! keepalived starts its notify scripts all at once.

use std::fs;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::common;

#[test]
fn an_event_is_kept_and_its_hook_runs_in_turn_while_the_hook_before_is_still_busy() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    // Each is busy until the last event is in the state file, longer than --timeout.
    let script = "until grep -q '\"state\":\"fault\"' vrrp.json; do sleep 0.05; done\nsleep 0.3\necho $VRRP_STATE >>ran\n";
    fs::write(path("hook"), script).expect("a hook is written");
    let mut runs = Vec::new();
    for state in ["MASTER", "BACKUP", "FAULT"] {
        let run = Command::new(common::binary("ha-notify"))
            .args(["--state-file", "vrrp.json", "--timeout", "200ms", "--hook", "ANY=sh hook"])
            .args(["INSTANCE", "VI_1", state, "100"])
            .current_dir(folder.path())
            .stdout(Stdio::null())
            .spawn();
        runs.push(run.expect("it runs"));
        let wanted = format!("\"state\":\"{}\"", state.to_lowercase());
        let since = Instant::now();
        while !fs::read_to_string(path("vrrp.json")).is_ok_and(|states| states.contains(&wanted)) {
            assert!(since.elapsed() < Duration::from_mins(1), "{state} is not remembered");
            thread::sleep(Duration::from_millis(10));
        }
        // It gets in line for its hook.
        thread::sleep(Duration::from_millis(100));
    }
    for mut run in runs {
        assert!(run.wait().expect("it ends").success());
    }
    assert_eq!(fs::read_to_string(path("ran")).expect("hooks ran"), "MASTER\nBACKUP\nFAULT\n");
}
