//! Runs a Jenkins job to completion.
//!
//! To run a job and follow its log, and to make the run safe to repeat:
//!
//! ```sh
//! $ jenkins-run --url https://ci.lan --user ship --password file:token --job shop/api --param "REF=$CI_COMMIT_REF_NAME" --follow
//! $ jenkins-run --url https://ci.lan --user ship --password env:TOKEN --job shop/api --param "RUN=$CI_JOB_ID" --idempotency-param RUN --follow --out build.log
//! ```
//!
//! `--password` takes an API token or a password. Without `--follow`, the command ends as soon as the build
//! is queued.
//!
//! # The log
//! With `--follow`, the log is copied to standard error, or to the file of `--out`, while the build runs.
//! Standard output gets one record, the result of the build. If the server restarts or stops answering,
//! jenkins-run waits as long as `--retry-timeout` allows, and then continues where the log broke off.
//!
//! # Repeated runs
//! Running the command again starts a second build. To prevent that, give the job a text parameter that
//! identifies the run, and name it with `--idempotency-param`. If one of the last 100 builds has the same
//! value and is waiting, running or successful, jenkins-run follows that build. After a failed build it
//! starts a new one. With this option, you can safely try again after status 3. If that build had another
//! value for one of the other parameters, it is not the build you asked for: the run ends with status 2.
//!
//! Two runs that start at the same moment do not see each other, and may start a build each.
//!
//! # Jobs
//! Name a job with its folders, `shop/api`, and a branch of a multibranch job as Jenkins writes it,
//! `shop/api/feature%2Fcart`. A folder or a multibranch project itself is refused, with the names of its jobs.
//!
//! # Parameters
//! `--param` accepts only parameters that the job has; Jenkins would silently drop others. A choice must be one
//! of the job's choices, and a boolean `true` or `false`. An empty value, which mostly comes from an unset
//! variable, gets a warning, unlike `--empty-param`. Only the server can validate a parameter whose type comes from a
//! plugin: if you set one, the response 500 counts as an invalid value.
//!
//! # Exit status
//! 0 the build succeeded, or, without `--follow`, is queued; 1 the build failed, was aborted, cancelled or
//! never created, or is unstable without `--allow-unstable`; 2 no such job, an invalid parameter, the job is
//! disabled or blocked, or login refused; 3 the server is unavailable, `--timeout` is over, or a signal arrived: the build
//! continues, unless `--cancel-on-signal` stopped it.

// `Job` validates the request. `run` triggers or finds the build, waits for it to leave the queue, and follows it. `JenkinsClient` wraps the
// REST API of one job with retries, and `LogFollower` copies the console log without duplicates.
mod jenkins;
mod job;
mod log;
mod run;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Duration, Out};
use http_options::ServerArgs;

#[derive(Parser)]
struct Args {
    /// Job to run, with its folders, such as shop/api
    #[arg(long, value_name = "NAME", value_parser = parse_job)]
    job: String,
    /// Parameter of the build; may be repeated
    #[arg(long = "param", value_name = "NAME=TEXT", value_parser = parse_parameter)]
    parameters: Vec<(String, String)>,
    /// Parameter to set to an empty text; may be repeated
    #[arg(long = "empty-param", value_name = "NAME")]
    empty_parameters: Vec<String>,
    /// Parameter that identifies the run; start no second build with its value
    #[arg(long, value_name = "NAME")]
    idempotency_param: Option<String>,
    /// Follow the log, and exit with the result of the build
    #[arg(long)]
    follow: bool,
    /// Write the log to FILE instead of standard error
    #[arg(long, value_name = "FILE", requires = "follow")]
    out: Option<PathBuf>,
    /// Accept an unstable build, such as one with failed tests
    #[arg(long, requires = "follow")]
    allow_unstable: bool,
    /// Stop the build if a signal ends this command
    #[arg(long, requires = "follow")]
    cancel_on_signal: bool,
    /// Time limit
    #[arg(long, value_name = "TIME", default_value = "1d")]
    timeout: Duration,
    /// Give up if the server does not answer for this long
    #[arg(long, value_name = "TIME", default_value = "5m")]
    retry_timeout: Duration,
    /// Interval between requests
    #[arg(long, value_name = "TIME", default_value = "2s")]
    every: Duration,
    #[command(flatten)]
    server: ServerArgs,
}

impl Args {
    fn all_parameters(&self) -> Vec<(String, String)> {
        let empty_pairs = self.empty_parameters.iter().map(|name| (name.clone(), String::new()));
        self.parameters.iter().cloned().chain(empty_pairs).collect()
    }
}

/// Parses a job name. Empty parts are rejected, since `$FOLDER/api` with an unset variable would name another
/// job.
fn parse_job(text: &str) -> Result<String, &'static str> {
    let text = text.trim_suffix('/');
    if text.split('/').any(str::is_empty) {
        return Err("a part of the name is empty: is a variable unset? If not, remove the extra slash");
    }
    if text.split('/').any(|part| matches!(part, "." | "..")) {
        return Err("name the job by its full path, without . or ..");
    }
    Ok(text.to_owned())
}

fn parse_parameter(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("use NAME=TEXT".to_owned()),
    }
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Jenkins, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    for (name, _) in args.parameters.iter().filter(|(_, value)| value.trim().is_empty()) {
        let message = format!("the value of {name} is empty: is a variable unset?");
        cli::warn_with_hint(message, format!("if you mean it, use --empty-param {name}"));
    }
    run::run(args, out)
}
