//! The record that reports an init or a join.

use platform::Host;
use records::{Action, Change};

/// Returns the change record for creating a host's /etc/kubernetes. The diff shows the configuration, from
/// which kubeadm generates all of it.
pub fn change_record(host: &Host, document: Option<&str>) -> Change {
    Change {
        target: host.name.clone(),
        path: Some("/etc/kubernetes".into()),
        action: Action::Create,
        before_sha256: None,
        after_sha256: None,
        diff: document.map(as_added_lines),
    }
}

fn as_added_lines(text: &str) -> String {
    text.lines().map(|line| format!("+{line}\n")).collect()
}
