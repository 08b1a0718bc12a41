//! What git's words mean for whoever might try again.

use fault::FailureReason;

/// What became of a push that the server answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    /// The branch has it.
    Taken,
    /// Somebody else was faster.
    Lost(String),
    /// A hook or a rule of the server says no.
    Refused(String),
}

/// How the reason begins if a server turns a push down because the branch has moved. Those of the second
/// line are told where it moved while the push was on its way; GitHub adds which commits it means
/// (EndBug/add-and-commit#513).
const RACES: [&str; 9] = [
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

/// What a server says that has no opinion of the push, as it is in trouble itself.
const TROUBLE: [&str; 6] = [
    "Internal Server Error",
    "internal server error",
    "remote failed to report status",
    "Internal API",
    "API is not accessible",
    "unpacker error",
];

/// What `git push --porcelain` says: a line for the branch, and what the server adds.
pub(crate) fn pushed(success: bool, stdout: &str, stderr: &str) -> Result<Pushed, FailureReason> {
    if success {
        return Ok(Pushed::Taken);
    }
    let refusal = stdout.lines().find_map(|line| line.strip_prefix("!\t")?.rsplit('\t').next());
    let Some(refusal) = refusal else { return Err(trouble(stderr)) };
    let why = refusal.split_once('(').map_or(refusal, |(_, why)| why.trim_end_matches(')'));
    if RACES.iter().any(|race| why.starts_with(race)) {
        return Ok(Pushed::Lost(why.to_owned()));
    }
    let remote = stderr.lines().filter_map(|line| line.strip_prefix("remote:")).map(str::trim);
    let remote: Vec<_> = remote.filter(|line| !line.is_empty()).collect();
    let why = if remote.is_empty() { why.to_owned() } else { format!("{why}: {}", remote.join(" ")) };
    if TROUBLE.iter().any(|trouble| why.contains(trouble)) {
        return Err(FailureReason::unavailable("unreachable", why));
    }
    Ok(Pushed::Refused(why))
}

/// Why git got no further, by what it complains of.
pub(crate) fn trouble(stderr: &str) -> FailureReason {
    const AUTH: [&str; 8] = [
        "Authentication failed",
        "could not read Username",
        "could not read Password",
        "error: 401",
        "error: 403",
        "Permission denied (",
        "Host key verification failed",
        "not allowed to",
    ];
    const MISSING: [&str; 7] = [
        "couldn't find remote ref",
        "does not appear to be a git repository",
        "' not found",
        "error: 404",
        "could not be found",
        "does not exist",
        "dubious ownership",
    ];
    let says = |words: &[&str]| words.iter().any(|word| stderr.contains(word));
    let why = gist(stderr);
    if says(&AUTH) {
        return FailureReason::invalid("auth", why).hint("give a token or password with --token");
    }
    if says(&MISSING) {
        return FailureReason::invalid("not_found", why);
    }
    if says(&["certificate"]) {
        return FailureReason::invalid("certificate", why).hint("give its CA certificate with --ca-file");
    }
    FailureReason::unavailable("unreachable", why)
}

/// The line that says most: the first that is an error, without git's advice.
fn gist(stderr: &str) -> String {
    let lines =
        || stderr.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("hint:"));
    let told = lines().find_map(|line| line.strip_prefix("fatal: ").or_else(|| line.strip_prefix("error: ")));
    told.or_else(|| lines().next()).unwrap_or("git printed nothing").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::FaultKind;

    // All of it as git 2.39 says it.
    fn answered(reason: &str, stderr: &str) -> Pushed {
        let stdout = format!("To http://git.lan/a.git\n!\tHEAD:refs/heads/main\t[{reason}\nDone\n");
        pushed(false, &stdout, stderr).unwrap()
    }

    #[test]
    fn a_branch_that_has_moved_is_a_race_and_no_refusal() {
        for reason in [
            "rejected] (non-fast-forward)",
            "rejected] (fetch first)",
            "remote rejected] (failed to update ref)",
            "remote rejected] (cannot lock ref 'refs/heads/main': is at a0d18c4 but expected 4826ed0)",
        ] {
            assert!(matches!(answered(reason, ""), Pushed::Lost(_)), "{reason}");
        }
    }

    #[test]
    fn a_server_in_trouble_refuses_nothing() {
        for (reason, said) in [
            ("remote rejected] (Internal Server Error)", "remote: Request ID 65EF\n"),
            ("remote failure] (remote failed to report status)", ""),
            ("remote rejected] (pre-receive hook declined)", "remote: GitLab: Internal API unreachable\n"),
        ] {
            let stdout = format!("!\tHEAD:refs/heads/main\t[{reason}\nDone\n");
            let trouble = pushed(false, &stdout, said).unwrap_err();
            assert_eq!((trouble.code, trouble.kind), ("unreachable", FaultKind::Unavailable), "{reason}");
        }
    }

    #[test]
    fn a_hook_that_declines_is_quoted() {
        let said = "remote: GitLab: You are not allowed to push code to protected branches on this project.        \nerror: failed to push some refs to 'x'\n";
        let Pushed::Refused(why) = answered("remote rejected] (pre-receive hook declined)", said) else {
            panic!()
        };
        assert_eq!(
            why,
            "pre-receive hook declined: GitLab: You are not allowed to push code to protected branches on this project."
        );
    }

    #[test]
    fn only_a_server_that_may_come_back_is_worth_another_try() {
        for (word, kind, said) in [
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
            let reason = trouble(said);
            assert_eq!((reason.code, reason.kind), (word, kind), "{said}");
        }
    }
}
