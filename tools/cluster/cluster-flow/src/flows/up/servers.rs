//! Tries the logins of the document before any host changes.

use platform::Login;
use serde_json::Value;

use crate::local::words;
use crate::options::option;
use crate::run::{Outcome, Run};

/// Runs a plan on a server, and warns if that fails. The cluster's parts do not need the server, and an add-on of this
/// run may bring it.
pub(super) fn try_plan(run: &mut Run, server: &str, plan: &[&str]) -> Outcome {
    if run.is_plan() {
        return Ok(());
    }

    let reply = run.local_silently(&[plan, &["--platform", &run.work.snapshot()]].concat(), None)?;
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
    match error_code(run, &without_home, &command.concat())?.as_deref() {
        None | Some("not_found") => {}
        Some("auth") => {
            let finding = run.finding(
                "charts",
                "server-login",
                "the Git server refuses the login",
                "correct logins.charts",
            );
            run.add_danger("logins.charts", finding);
        }
        Some(reason) => run.report.message(format!("logins.charts is not checked: {reason}")),
    }

    Ok(())
}

/// Runs a command of the optional area `delivery`. Returns the code of its failure, or else a description.
pub(super) fn error_code(run: &Run, wrapper: &[String], command: &[String]) -> Outcome<Option<String>> {
    if run.system.find(&command[0]).is_none() {
        return Ok(Some(format!("{} is not installed", command[0])));
    }

    let reply = run.local_silently(&[wrapper, command].concat(), None)?;
    let record: Value =
        serde_json::from_str(reply.text.lines().next_back().unwrap_or_default()).unwrap_or_default();

    // chart-push has the code only in its message.
    let code = ["auth", "not_found", "no_match"]
        .into_iter()
        .find(|code| record["error"] == *code || reply.messages.contains(&format!(": {code}: ")));

    // tag-watch reports the failure of the registry, which a site without internet cannot reach. It warns of a mirror's
    // failure, and passes over a mirror that lacks the image in silence.
    let has_mirror = command.iter().any(|word| word.starts_with("--registry-mirror"));
    let mirror_code = match reply.messages.lines().find(|line| line.contains("skipping the mirror")) {
        Some(warning) => {
            if warning.contains("answered 401") {
                Some("auth")
            } else {
                None
            }
        }
        None => {
            if has_mirror && record["error"] == "remote" {
                Some("not_found")
            } else {
                None
            }
        }
    };

    if reply.status == 0 {
        return Ok(None);
    }
    Ok(Some(code.or(mirror_code).or(reply.messages.lines().next()).unwrap_or_default().to_owned()))
}
