//! Tries the logins of the document before any host changes.

use platform::Login;
use serde::Deserialize;

use crate::options::{option, words};
use crate::outcome::Outcome;

use crate::reply::Reply;
use crate::run::Run;

/// Runs a plan on a server, and warns if that fails. The cluster's parts do not need the server, and an add-on of this
/// run may bring it.
pub(super) fn try_plan(run: &mut Run, server: &str, plan: &[&str]) -> Outcome {
    if run.is_plan() {
        return Ok(());
    }

    let reply = run.local_silently(&[plan, &["--platform", &run.work.snapshot()]].concat(), None)?;
    // Status 1 only means that changes are pending.
    if reply.status > 1 {
        let reason = reply.messages.lines().find(|line| !line.starts_with("hint")).unwrap_or_default();
        run.report.message(format!(
            "the run will end early unless {server} works by the time it is needed: {reason}"
        ));
        let own_hint = format!("hint: check endpoints.{server} and logins.{server}");
        run.report
            .messages(reply.messages.lines().find(|line| line.starts_with("hint: ")).unwrap_or(&own_hint));
    }

    Ok(())
}

/// Refuses the run if the Git server refuses the login of the charts. The branch may not exist yet.
pub(super) fn try_charts_login(run: &mut Run, branch: &str) -> Outcome {
    let login: Login = run.platform().logins.get("charts").cloned().unwrap_or_default();
    let command = [
        words(&["chart-push", "--plan", "--message=none", "--timeout=20s", "--tries=1", "--branch", branch]),
        option("repo", run.platform().endpoints.charts.clone()),
        option("token", login.secret()),
        option("user", login.user.clone()),
        option("ca-file", login.ca_file.clone()),
        words(&["--", "true"]),
    ];

    // Git would prefer a login in the operator's .netrc, which the job does not have.
    let without_home = words(&["env", &format!("HOME={}", run.work.create_dir("home")?)]);
    let Some(failure) = probe(run, &without_home, &command.concat())? else { return Ok(()) };
    match failure {
        Failure::NotFound => {}
        Failure::Auth => {
            let why = "the Git server refuses the login";
            let finding = run.finding("charts", "server-login", why, "correct logins.charts");
            run.add_danger("logins.charts", finding);
        }
        Failure::Other(reason) => run.report.message(format!("logins.charts is not checked: {reason}")),
    }

    Ok(())
}

/// The reason for which a command has not got what it asked a server for.
pub(super) enum Failure {
    /// The server refuses the login, or wants one.
    Auth,
    /// The server lacks the repository, branch or tag.
    NotFound,
    Other(String),
}

/// The last record of tag-watch or chart-push.
#[derive(Default, Deserialize)]
struct LastRecord {
    error: Option<ErrorCode>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ErrorCode {
    Auth,
    NotFound,
    NoMatch,
    Remote,
    #[serde(other)]
    Other,
}

/// Runs a command of the optional area `delivery`. Returns `None` if it succeeds.
pub(super) fn probe(run: &Run, wrapper: &[String], command: &[String]) -> Outcome<Option<Failure>> {
    if run.system.find(&command[0]).is_none() {
        return Ok(Some(Failure::Other(format!("{} is not installed", command[0]))));
    }

    let reply = run.local_silently(&[wrapper, command].concat(), None)?;
    if reply.status == 0 {
        return Ok(None);
    }

    let has_mirror = command.iter().any(|word| word.starts_with("--registry-mirror"));
    Ok(Some(classify(&reply, has_mirror)))
}

fn classify(reply: &Reply, has_mirror: bool) -> Failure {
    let last_line = reply.text.lines().next_back().unwrap_or_default();
    let record: LastRecord = serde_json::from_str(last_line).unwrap_or_default();

    // A chart-push that cannot fetch prints no record, and has the code only in its message.
    let has_code =
        |code, name: &str| record.error == Some(code) || reply.messages.contains(&format!(": {name}: "));
    if has_code(ErrorCode::Auth, "auth") {
        return Failure::Auth;
    }
    if has_code(ErrorCode::NotFound, "not_found") || has_code(ErrorCode::NoMatch, "no_match") {
        return Failure::NotFound;
    }

    // tag-watch's record has the failure of the registry, which a site without internet cannot reach. It only warns of
    // a mirror's failure, and passes over a mirror that lacks the image in silence.
    if let Some(warning) = reply.messages.lines().find(|line| line.contains("skipping the mirror")) {
        if warning.contains("answered 401") {
            return Failure::Auth;
        }
    } else if has_mirror && record.error == Some(ErrorCode::Remote) {
        return Failure::NotFound;
    }

    Failure::Other(reply.messages.lines().next().unwrap_or_default().to_owned())
}
