//! Waits for SonarQube's quality gate.
//!
//! The server analyses a report after the scanner has ended. The scanner leaves the ID of this analysis in
//! `report-task.txt`, and sonar-gate waits for its result. A file with several tasks is refused.
//!
//! To scan a project and wait for its gate:
//!
//! ```sh
//! $ mvn -B sonar:sonar
//! $ sonar-gate --url https://sonar.lan --token env:SONAR_TOKEN --report-task target/sonar/report-task.txt
//! ```
//!
//! To see the latest result of a project, a branch or a merge request:
//!
//! ```sh
//! $ sonar-gate --url https://sonar.lan --token file:/run/secrets/sonar --project shop --branch main
//! ```
//!
//! You need no webhook. The token is sent only to `--url`, whatever server the file names.
//!
//! If the server does not answer:
//!
//! ```console
//! $ sonar-gate --url http://127.0.0.1:1 --tries 1 --project shop || echo "status $?"
//! sonar-gate: asking http://127.0.0.1:1/api/qualitygates/project_status?projectKey=shop: connection refused
//! status 3
//! ```
//!
//! For SonarQube 9.9 and older, use `--header authorization=file:FILE` instead of `--token`, where FILE
//! contains `Basic ` and the Base64 of `TOKEN:`.
//!
//! # Exit status
//!
//! 0 the gate passed; 1 the gate failed, or the server could not complete the analysis; 2 invalid token, task
//! or project; 3 the server is unavailable, or the analysis did not finish within `--timeout`.

// `fetch_gate` waits for the scanner's background task if there is one, and then reads the project's quality
// gate. `server` holds the types of `report-task.txt` and of the API responses.
mod server;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use ci_options::gate::{Cause, JunitArgs, Outcome, TestCase};
use clap::{Parser, ValueEnum};
use cli::{Answer, Error, Input, Out, RunContext};
use delivery_records::{GateCondition, QualityGate};
use http_options::{ApiClient, ServerArgs, percent_encode};

use server::{ProjectStatus, ProjectStatusResponse, ReportTask, Task, TaskResponse};

#[derive(Parser)]
#[command(group = clap::ArgGroup::new("what").required(true))]
struct Args {
    /// Wait for the analysis in this report-task.txt, written by the scanner
    #[arg(long, value_name = "FILE", group = "what")]
    report_task: Option<Input>,
    /// Check the latest analysis of this project
    #[arg(long, value_name = "KEY", group = "what")]
    project: Option<String>,
    /// Branch of the project [default: the main branch]
    #[arg(long, value_name = "NAME", requires = "project")]
    branch: Option<String>,
    /// Number of the pull or merge request
    #[arg(long, value_name = "KEY", requires = "project", conflicts_with = "branch")]
    pull_request: Option<String>,
    /// Result if the analysis has no quality gate
    #[arg(long, value_name = "RESULT", default_value = "fail")]
    if_no_gate: Verdict,
    /// Time limit for the analysis
    #[arg(long, value_name = "TIME", default_value = "10m")]
    timeout: cli::Duration,
    #[command(flatten)]
    junit: JunitArgs,
    #[command(flatten)]
    server: ServerArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Verdict {
    /// Pass
    Pass,
    /// Fail
    Fail,
}

const REPORT_TASK_HINT: &str =
    "it is in target/sonar (Maven), build/sonar (Gradle) or .scannerwork, where the scanner ran";

/// The initial and the maximum delay between polls of a task.
const POLL_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Sonarqube, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("sonar-gate", |cases| check_gate(args, cases, out))
}

fn check_gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let run_context = RunContext::with_timeout(*args.timeout)?;
    let client = args.server.client(&run_context)?;
    let gate = fetch_gate(args, &client, &run_context).map_err(add_hint)?;

    cases.extend(gate.conditions.iter().map(test_case));
    out.emit(&gate)?;

    if gate.status == "none" && args.if_no_gate == Verdict::Fail {
        let project = gate.project.as_deref().unwrap_or("the project");
        let reason =
            "nothing was analysed yet, or all conditions are about new code and there is no earlier analysis";
        cli::warn_with_hint(format!("{project} has no gate: {reason}"), "--if-no-gate pass lets it pass");
    }
    Ok(Answer::from(passes(&gate.status, args.if_no_gate)))
}

/// Adds a hint to errors that are specific to `SonarQube`.
fn add_hint(error: Error) -> Error {
    if error.http_status() == Some(403) {
        error.hint("the token's user needs the permission Browse or Execute Analysis on this project")
    } else if error.to_string().contains("No activity found") {
        error.hint("was report-task.txt left by an earlier run, or by a scan for another server?")
    } else {
        error
    }
}

/// Whether a gate status passes. The `warn` status of older servers does.
fn passes(status: &str, if_no_gate: Verdict) -> bool {
    match status {
        "ok" | "warn" => true,
        "none" => if_no_gate == Verdict::Pass,
        _ => false,
    }
}

fn fetch_gate(args: &Args, client: &ApiClient, run_context: &RunContext) -> cli::Result<QualityGate> {
    let Some(file) = &args.report_task else { return fetch_latest_gate(args, client) };

    let report_task = read_report_task(file)?;
    let task = wait_for_task(client, &report_task.task_id, run_context)?;
    fetch_gate_of_task(client, report_task, task)
}

/// Fetches the gate of the latest analysis of `--project`, or of its branch or pull request.
fn fetch_latest_gate(args: &Args, client: &ApiClient) -> cli::Result<QualityGate> {
    let project = args.project.as_deref().unwrap_or_default();
    let key = percent_encode(project, "");

    let mut scope = String::new();
    if let Some(branch) = &args.branch {
        scope += &format!("&branch={}", percent_encode(branch, ""));
    }
    if let Some(pull_request) = &args.pull_request {
        scope += &format!("&pullRequest={}", percent_encode(pull_request, ""));
    }

    let status: ProjectStatusResponse =
        client.get(&format!("/api/qualitygates/project_status?projectKey={key}{scope}"))?;
    let url = client.url_of(&format!("/dashboard?id={key}{scope}"));
    Ok(status.project_status.into_record(Some(project.to_owned()), None, url))
}

fn read_report_task(file: &Input) -> cli::Result<ReportTask> {
    let result = file.parse_document(|text| ReportTask::parse(text).map_err(|reason| vec![reason]));

    if let Input::File(path) = file
        && !path.exists()
    {
        return result.map_err(|error| error.hint(REPORT_TASK_HINT));
    }
    result
}

/// Fetches the gate of the analysis that a finished task has made. A failed task is a failed gate.
fn fetch_gate_of_task(client: &ApiClient, report_task: ReportTask, task: Task) -> cli::Result<QualityGate> {
    let project = task.component_key.or(report_task.project);
    let url = report_task.dashboard_url.unwrap_or_else(|| {
        let key = percent_encode(project.as_deref().unwrap_or_default(), "");
        client.url_of(&format!("/dashboard?id={key}"))
    });

    if task.status != "SUCCESS" {
        let name = project.as_deref().unwrap_or("the project");
        let reason = task.error_message.unwrap_or_else(|| "the server gives no reason".to_owned());
        cli::warn(format!("analysing {name}: {}: {reason}", task.status));

        let gate = ProjectStatus { status: task.status, conditions: Vec::new() };
        return Ok(QualityGate { why: Some(reason), ..gate.into_record(project, None, url) });
    }

    let Some(analysis) = task.analysis_id else {
        let context = format!("asking for the task {}", report_task.task_id);
        return Err(Error::invalid(context, "it ended without an analysis"));
    };

    let path = format!("/api/qualitygates/project_status?analysisId={}", percent_encode(&analysis, ""));
    let status: ProjectStatusResponse = client.get(&path)?;
    Ok(status.project_status.into_record(project, Some(analysis), url))
}

/// Polls a background task until the server has finished it.
fn wait_for_task(client: &ApiClient, id: &str, run_context: &RunContext) -> cli::Result<Task> {
    let path = format!("/api/ce/task?id={}", percent_encode(id, ""));
    let mut polls = 0;
    loop {
        let TaskResponse { task } = client.get(&path)?;
        if !matches!(task.status.as_str(), "PENDING" | "IN_PROGRESS") {
            return Ok(task);
        }

        polls += 1;
        let pause = process::backoff_delay(POLL_BACKOFF.0, POLL_BACKOFF.1, polls);
        let remaining_time = run_context.deadline.saturating_duration_since(Instant::now());
        let is_stopped = run_context.stop.sleep(pause.min(remaining_time));

        if is_stopped || pause >= remaining_time {
            let reason = if run_context.stop.is_requested() {
                run_context.stop.reason().to_owned()
            } else {
                format!("it is still {}", task.status)
            };
            return Err(Error::unavailable(format!("waiting for the task {id}"), reason).hint(
                "the server analyses one report at a time: check its background tasks, or raise --timeout",
            ));
        }
    }
}

fn test_case(condition: &GateCondition) -> TestCase {
    let current = condition.current.as_deref().unwrap_or("unknown");
    let threshold = condition.threshold.as_deref().unwrap_or("unknown");
    let comparison = match condition.comparator.as_deref() {
        Some("LT") => "less than ",
        Some("GT") => "more than ",
        _ => "not ",
    };
    let message = format!("{} is {current}, {comparison}{threshold}", condition.metric);

    let outcome = match condition.status.as_str() {
        "error" => Outcome::Failed(Cause::new("error", message, "")),
        _ => Outcome::Passed(String::new()),
    };
    TestCase::new("sonar-gate", &condition.metric, outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ok_and_warn_pass_by_default() {
        let statuses = ["ok", "warn", "error", "none", "failed", "canceled", "anything new"];
        assert_eq!(
            statuses.map(|status| passes(status, Verdict::Fail)),
            [true, true, false, false, false, false, false]
        );
        assert!(passes("none", Verdict::Pass) && !passes("error", Verdict::Pass));
    }
}
