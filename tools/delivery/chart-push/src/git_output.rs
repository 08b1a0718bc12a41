//! Classifies Git's output, to decide whether a retry can help.

use fault::FailureReason;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PushResult {
    /// The branch has the commit.
    Accepted,
    /// Another writer pushed first.
    LostRace(String),
    /// A hook or a rule of the server rejected the push.
    Rejected(String),
}

/// Prefixes of the reasons for rejecting a push because the branch has moved. The reasons about updating or
/// locking the ref mean that it moved during the push; GitHub appends the commits concerned
/// (EndBug/add-and-commit#513).
const RACE_REASONS: [&str; 9] = [
    "non-fast-forward",
    "fetch first",
    "stale info",
    "needs force",
    "failed to update ref",
    "cannot lock ref",
    "failed to lock",
    "incorrect old value provided",
    "reference already exists",
];

/// Messages that indicate a fault of the server, not a rejection of the push.
const SERVER_ERRORS: [&str; 6] = [
    "Internal Server Error",
    "internal server error",
    "remote failed to report status",
    "Internal API",
    "API is not accessible",
    "unpacker error",
];

/// Parses the output of `git push --porcelain`: the status line of the branch, and the server's messages.
pub(crate) fn parse_push(success: bool, stdout: &str, stderr: &str) -> Result<PushResult, FailureReason> {
    if success {
        return Ok(PushResult::Accepted);
    }

    let rejection = stdout.lines().find_map(|line| line.strip_prefix("!\t")?.rsplit('\t').next());
    let Some(rejection) = rejection else { return Err(classify_error(stderr)) };
    let reason = rejection.split_once('(').map_or(rejection, |(_, reason)| reason.trim_end_matches(')'));
    if RACE_REASONS.iter().any(|race| reason.starts_with(race)) {
        return Ok(PushResult::LostRace(reason.to_owned()));
    }

    let remote_messages = stderr.lines().filter_map(|line| line.strip_prefix("remote:")).map(str::trim);
    let remote_messages: Vec<_> = remote_messages.filter(|line| !line.is_empty()).collect();
    let reason = if remote_messages.is_empty() {
        reason.to_owned()
    } else {
        format!("{reason}: {}", remote_messages.join(" "))
    };
    if SERVER_ERRORS.iter().any(|pattern| reason.contains(pattern)) {
        return Err(FailureReason::unavailable("unreachable", reason));
    }

    Ok(PushResult::Rejected(reason))
}

pub(crate) fn classify_error(stderr: &str) -> FailureReason {
    const AUTH_ERRORS: [&str; 8] = [
        "Authentication failed",
        "could not read Username",
        "could not read Password",
        "error: 401",
        "error: 403",
        "Permission denied (",
        "Host key verification failed",
        "not allowed to",
    ];

    const NOT_FOUND_ERRORS: [&str; 7] = [
        "couldn't find remote ref",
        "does not appear to be a git repository",
        "' not found",
        "error: 404",
        "could not be found",
        "does not exist",
        "dubious ownership",
    ];

    let mentions = |patterns: &[&str]| patterns.iter().any(|pattern| stderr.contains(pattern));
    let message = error_summary(stderr);
    if mentions(&AUTH_ERRORS) {
        return FailureReason::invalid("auth", message).hint("give a token or password with --token");
    }
    if mentions(&NOT_FOUND_ERRORS) {
        return FailureReason::invalid("not_found", message);
    }

    if mentions(&["certificate"]) {
        return FailureReason::invalid("certificate", message).hint("give its CA certificate with --ca-file");
    }
    FailureReason::unavailable("unreachable", message)
}

/// Returns the first error line or, if there is none, the first line that is not a hint.
fn error_summary(stderr: &str) -> String {
    let lines =
        || stderr.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("hint:"));
    let error_line =
        lines().find_map(|line| line.strip_prefix("fatal: ").or_else(|| line.strip_prefix("error: ")));
    error_line.or_else(|| lines().next()).unwrap_or("git printed nothing").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::FaultKind;

    // All messages are as Git 2.39 prints them.
    fn parse_rejection(reason: &str, stderr: &str) -> PushResult {
        let stdout = format!("To http://git.lan/a.git\n!\tHEAD:refs/heads/main\t[{reason}\nDone\n");
        parse_push(false, &stdout, stderr).unwrap()
    }

    #[test]
    fn a_moved_branch_is_a_lost_race() {
        for reason in [
            "rejected] (non-fast-forward)",
            "rejected] (fetch first)",
            "remote rejected] (failed to update ref)",
            "remote rejected] (cannot lock ref 'refs/heads/main': is at a0d18c4 but expected 4826ed0)",
        ] {
            assert!(matches!(parse_rejection(reason, ""), PushResult::LostRace(_)), "{reason}");
        }
    }

    #[test]
    fn a_server_fault_is_retryable() {
        for (reason, stderr) in [
            ("remote rejected] (Internal Server Error)", "remote: Request ID 65EF\n"),
            ("remote failure] (remote failed to report status)", ""),
            ("remote rejected] (pre-receive hook declined)", "remote: GitLab: Internal API unreachable\n"),
        ] {
            let stdout = format!("!\tHEAD:refs/heads/main\t[{reason}\nDone\n");
            let error = parse_push(false, &stdout, stderr).unwrap_err();
            assert_eq!((error.code, error.kind), ("unreachable", FaultKind::Unavailable), "{reason}");
        }
    }

    #[test]
    fn a_rejection_includes_the_hook_message() {
        let stderr = "remote: GitLab: You are not allowed to push code to protected branches on this project.        \nerror: failed to push some refs to 'x'\n";
        let PushResult::Rejected(reason) =
            parse_rejection("remote rejected] (pre-receive hook declined)", stderr)
        else {
            panic!()
        };
        assert_eq!(
            reason,
            "pre-receive hook declined: GitLab: You are not allowed to push code to protected branches on this project."
        );
    }

    #[test]
    fn only_transient_errors_are_retryable() {
        for (code, kind, stderr) in [
            ("auth", FaultKind::Invalid, "fatal: Authentication failed for 'http://git.lan/a.git/'"),
            (
                "auth",
                FaultKind::Invalid,
                "fatal: could not read Username for 'http://git.lan': terminal prompts disabled",
            ),
            (
                "auth",
                FaultKind::Invalid,
                "error: RPC failed; HTTP 403 curl 22 The requested URL returned error: 403\nfatal: the remote end hung up unexpectedly",
            ),
            ("not_found", FaultKind::Invalid, "fatal: repository 'http://git.lan/a.git/' not found"),
            ("not_found", FaultKind::Invalid, "fatal: couldn't find remote ref refs/heads/nope"),
            (
                "unreachable",
                FaultKind::Unavailable,
                "fatal: unable to access 'http://git.lan/': Failed to connect to git.lan port 80 after 0 ms: Couldn't connect to server",
            ),
            (
                "unreachable",
                FaultKind::Unavailable,
                "error: RPC failed; HTTP 503 curl 22 The requested URL returned error: 503",
            ),
            ("unreachable", FaultKind::Unavailable, ""),
        ] {
            let reason = classify_error(stderr);
            assert_eq!((reason.code, reason.kind), (code, kind), "{stderr}");
        }
    }
}
