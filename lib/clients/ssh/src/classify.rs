//! Classifies ssh's failures by its log messages.

use cluster_records::SshError;
use process::CapturedOutput;

/// Returns the ssh failure that the log describes; `None` if the log is empty.
///
/// ssh exits with 255 for its own failures, but also forwards a command's 255. Only the log distinguishes the
/// two.
pub fn parse_failure(log: &str) -> Option<SshError> {
    let contains_any = |patterns: &[&str]| patterns.iter().any(|pattern| log.contains(pattern));
    // The order matters: test for a cause before the messages that follow from it.
    Some(
        if contains_any(&[
            "Host key verification failed",
            "REMOTE HOST IDENTIFICATION",
            "host key is known for",
        ]) {
            SshError::HostKey
        } else if contains_any(&[
            "Permission denied (",
            "Too many authentication failures",
            "no such identity",
        ]) {
            SshError::Auth
        } else if contains_any(&["Connection refused"]) {
            SshError::Refused
        } else if contains_any(&[
            "Connection timed out during banner exchange",
            "kex_exchange_identification",
            "ssh_exchange_identification",
        ]) {
            SshError::HungUp
        } else if contains_any(&[
            "Connection timed out",
            "No route to host",
            "Network is unreachable",
            "Host is down",
            "Could not resolve hostname",
            "Operation timed out",
        ]) {
            SshError::Unreachable
        } else if contains_any(&[
            "closed by remote host",
            "not responding",
            "Broken pipe",
            "client_loop",
            "mux_client_request_session",
            "Control master terminated",
        ]) {
            SshError::Dropped
        } else if contains_any(&["Connection reset by", "Connection closed by"]) {
            SshError::HungUp
        } else if log.trim().is_empty() {
            return None;
        } else {
            SshError::Ssh
        },
    )
}

/// Returns whether a host key failure is about a key that differs from the known one.
pub fn is_changed_key(log: &str) -> bool {
    log.contains("Offending")
}

/// Returns whether stderr ends with ssh's message about a dropped connection. Without a terminal, ssh prints
/// it to stderr instead of its log, and ends it with CRLF.
pub fn is_connection_dropped(stderr: &CapturedOutput) -> bool {
    let suffix = b" closed by remote host.\r\n";
    stderr.head.iter().chain(&stderr.tail).rev().take(suffix.len()).eq(suffix.iter().rev())
}

/// Returns whether the error occurred before the command started, so that a retry cannot run it twice.
pub fn is_connect_failure(error: SshError) -> bool {
    use SshError::{Auth, HostKey, HungUp, Refused, Unreachable};
    matches!(error, Refused | Unreachable | HostKey | Auth | HungUp)
}

/// Returns whether a retry may succeed.
pub fn is_retryable(error: SshError) -> bool {
    matches!(error, SshError::Refused | SshError::Unreachable | SshError::HungUp)
}

/// Returns advice for fixing the error, if there is any.
pub fn hint(error: SshError) -> Option<&'static str> {
    Some(match error {
        SshError::HostKey => {
            "compare the key with the host's own (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub on its console), then add it to known_hosts"
        }
        SshError::Auth => "give the key in the platform document (ssh.key) or load it into an agent",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_cause_instead_of_follow_up_messages() {
        let refused_log = "ssh: connect to host 10.77.0.21 port 22: Connection refused\n";
        assert_eq!(parse_failure(refused_log), Some(SshError::Refused));
        let changed_key_log =
            "@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @\nHost key verification failed.\n";
        assert_eq!(parse_failure(changed_key_log), Some(SshError::HostKey));

        let denied_log = "root@10.77.0.21: Permission denied (publickey).\n";
        assert_eq!(parse_failure(denied_log), Some(SshError::Auth));
        let reset_log = "kex_exchange_identification: read: Connection reset by peer\nConnection reset by 10.77.0.21 port 22\n";
        assert_eq!(parse_failure(reset_log), Some(SshError::HungUp));

        let unresponsive_log = "Timeout, server 10.77.0.21 not responding.\n";
        assert_eq!(parse_failure(unresponsive_log), Some(SshError::Dropped));
        assert_eq!(
            parse_failure("ssh: connect to host h port 22: Connection timed out\n"),
            Some(SshError::Unreachable)
        );
        assert_eq!(parse_failure(""), None);
    }

    #[test]
    fn does_not_mistake_command_output_for_a_dropped_connection() {
        let stderr = |text: &str| CapturedOutput { head: text.into(), ..CapturedOutput::default() };
        assert!(is_connection_dropped(&stderr("x\nConnection to cp1 closed by remote host.\r\n")));
        assert!(!is_connection_dropped(&stderr("Connection to cp1 closed by remote host.\n")));
    }
}
