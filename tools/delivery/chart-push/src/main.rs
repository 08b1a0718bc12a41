//! Pushes an edit to a busy Git branch without losing races.
//!
//! It runs your command in a fresh copy of the branch, commits what changed and pushes it. If someone else
//! pushed first, it starts again from the new state. So no edit is based on an old file, and nobody's commit
//! is lost.
//!
//! To push a new image tag, and to preview an edit:
//!
//! ```sh
//! $ chart-push --repo https://git.lan/shop/charts.git --token env:CHARTS_TOKEN --branch main --message 'api {changes}' -- helm-bump apply --image "registry.lan/shop/api:$TAG" --bump patch api/values.yaml api/Chart.yaml
//! $ chart-push --repo ssh://git@git.lan/shop/charts.git --branch main --message "api $TAG" --plan -- helm-bump apply --set image.tag="$TAG" api/values.yaml
//! ```
//!
//! Paths are relative to the repository. The command's standard output is discarded. If the command fails,
//! nothing is pushed. chart-push prints a `change` record for each file and one `chart-push` record; with
//! `--plan`, only the `change` records. In such a dry run, the command gets `CHART_PUSH_PLAN=1`.
//!
//! # Concurrent writers
//! After each lost race, it waits longer before the next try. With the default `--tries`, sixteen concurrent
//! writers succeed.
//!
//! # Messages
//! In `--message`, `{files}` stands for the changed files, apart from release logs, and `{changes}` for the values that helm-bump(1)
//! set, such as `image.tag 1.4.2`. Use shell variables for the rest: `"api $TAG, $CI_JOB_URL"`. Another name
//! in braces is an error. For text that you do not control, such as `"$CI_COMMIT_TITLE"`, add
//! `--literal-message`: it has no placeholders.
//!
//! Lines that start with `#` or `---` stay in the commit. In a merge request, a line that starts with `/` is
//! text, not a quick action. Its title is shortened to 255 characters.
//!
//! # Loops
//! The commit may start a pipeline that runs chart-push again. `--skip-ci` prevents that: it adds `[skip ci]`
//! to the message, which GitLab, GitHub and most others respect. Otherwise, chart-push pushes nothing if one
//! of its own commits started the pipeline and the same files would change again. It knows its commits by the
//! line `Chart-Push:` in the message. Scheduled, manual, triggered and tag pipelines always push.
//!
//! Jenkins, unless it sets `BUILD_CAUSE`, and GitLab's child pipelines do not report what started them. There,
//! a commit counts as the cause for three hours, until Jenkins has built it once. In that time, the same
//! command without `--skip-ci` pushes nothing. Other commands push, up to ten times in a row (`loop`).
//!
//! # Merge requests
//! With `--merge-request`, the edit goes to a separate branch, such as `chart-push-main` for `main`, with a
//! merge request in GitLab or Gitea. Later edits are added while it is open. Before each, the target branch is merged in,
//! so the command sees the current files, and commits that people have added stay. If the branches conflict
//! in lines that the command does not overwrite, nothing is pushed (`conflict`).
//!
//! While a request is open, the command finds the target's commit in `CHART_PUSH_TARGET`.
//!
//! The branch of a request that was closed, or squashed and not deleted, is left as it is. The next request
//! starts from the target, on a new branch: `chart-push-main--2`. No branch is ever force-pushed.
//!
//! A request that was closed without merging stays closed: if it has all changes of your edit, nothing is
//! pushed (`closed`). Reopen it, or use `--allow-closed`. Changes are compared by file, key and new value,
//! apart from a raised chart version, with the target's 100 most recently updated closed requests. An edit
//! that repeats only some changes is pushed, with a warning.
//!
//! # Credentials
//! For HTTP, use `--token` and `--user`. Otherwise, Git's own credential helpers and SSH keys apply. The
//! token never appears in arguments, URLs or commits. The author comes from Git's configuration, or from
//! `GIT_AUTHOR_NAME` and `GIT_AUTHOR_EMAIL`. `--sign` uses the signing key in Git's configuration.
//!
//! # Connections
//! The TLS and proxy options apply to Git and to the server's API. Git checks the host name even of a certificate
//! that is in `--ca-file`, and has no `--fingerprint`. A proxy in Git's configuration wins over the environment,
//! and `--proxy` over both; it needs Git 2.31. SSH uses its own configuration.
//!
//! # Exit status
//! 0 pushed, or nothing to change; 1 the server refused the push (`refused`: a hook, a protected branch),
//! `conflict`, `closed`, `loop`, or `--plan` found changes; 2 invalid argument, login refused (`auth`), or no such
//! repository or branch (`not_found`); 3 the server is unavailable, or others were faster each time
//! (`race_lost`): try again. If your command fails, its status.

// `push` drives the retry loop: fetch the branch into a `TempClone`, run the user's command, commit and push
// through `Git`. `git_output` classifies Git's errors, `loop_guard` detects pipeline loops, and
// `source_branch`, `merge_request` and `closed_requests` handle merge requests, through `gitlab` or `gitea`.
mod changes;
mod closed_requests;
mod git;
mod git_output;
mod gitea;
mod gitlab;
mod loop_guard;
mod merge_request;
mod message;
mod push;
mod server;
mod source_branch;
mod temp_clone;
mod transport;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use cli::{Duration, Out};

use crate::server::ServerArgs;

#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command-line flag")]
struct Args {
    /// URL or folder of the repository
    #[arg(long, value_name = "URL")]
    repo: String,
    /// Branch to push to
    #[arg(long, value_name = "NAME")]
    branch: String,
    /// Commit message; {files} and {changes} stand for what changed
    #[arg(short, long, value_name = "TEXT", value_parser = message::parse_text, allow_hyphen_values = true)]
    message: String,
    /// Take the message as it is, without placeholders
    #[arg(long)]
    literal_message: bool,
    /// Dry run: show the changes, push nothing
    #[arg(long)]
    plan: bool,
    /// Fetch the whole history of the branch, for a command that reads it; helm-bump always gets it
    #[arg(long)]
    history: bool,
    /// Number of tries if others are faster or the server does not answer
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=1000))]
    tries: u32,
    /// Sign the commit
    #[arg(long)]
    sign: bool,
    /// Tell the server to start no pipeline for the commit
    #[arg(long)]
    skip_ci: bool,
    /// Push to a separate branch and open a merge request [default: chart-push-NAME]
    #[arg(long, value_name = "BRANCH", num_args = 0..=1, require_equals = true, requires = "token")]
    #[expect(clippy::option_option, reason = "clap's type for an option whose value is optional")]
    merge_request: Option<Option<String>>,
    /// Also propose an edit whose merge request was closed
    #[arg(long, requires = "merge_request")]
    allow_closed: bool,
    /// Time limit
    #[arg(long, value_name = "TIME", default_value = "10m")]
    timeout: Duration,
    #[command(flatten)]
    server: ServerArgs,
    /// Command that makes the edit, with its arguments
    #[arg(required = true, last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Args {
    /// helm-bump finds in the history what has run, and what a revert has withdrawn.
    fn needs_history(&self) -> bool {
        self.history || self.command.first().is_some_and(|program| Path::new(program).ends_with("helm-bump"))
    }
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Charts, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    push::run(args, out)
}
