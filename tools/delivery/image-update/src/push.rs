//! Runs the edit under chart-push: first in a shallow clone, with the history if something may change, and as a merge
//! request if the branch is protected.

use std::process::Command;

use cli::{Answer, Context, Out};
use delivery_records::ChartPush;

use crate::child::{self, Output};
use crate::edit::{EditReport, Job};
use crate::settings::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    /// Most runs find nothing new, and need not fetch the history.
    Shallow,
    Direct,
    MergeRequest,
}

pub(crate) fn run(settings: &Settings, is_plan: bool, out: &mut Out) -> cli::Result {
    let work = tempfile::Builder::new()
        .prefix("image-update.")
        .tempdir()
        .context("creating a temporary directory")?;
    let mut job = Job { tasks: settings.tasks(work.path())?, has_history: false };
    let job_path =
        std::path::absolute(work.path().join("job.json")).context("creating a temporary directory")?;
    let program = std::env::current_exe().context("finding this program")?;
    let mut push = |attempt: Attempt| -> cli::Result<(Output, EditReport)> {
        job.has_history = attempt != Attempt::Shallow;
        job.write(&job_path)?;
        let mut command = Command::new("chart-push");
        command.args(settings.push_options()).args(["--message", "update {files}: {changes}"]);
        let flags = [
            ("--plan", is_plan),
            ("--history", job.has_history),
            ("--merge-request", attempt == Attempt::MergeRequest),
        ];
        command.args(flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag));
        let output = child::run(command.arg("--").arg(&program).arg("--edit").arg(&job_path))?;
        Ok((output, EditReport::take(&job_path)?))
    };

    let (mut output, mut report) = push(Attempt::Shallow)?;
    if report.needs_history {
        (output, report) = push(Attempt::Direct)?;
    }

    let is_refused =
        output.records::<ChartPush>().iter().any(|record| record.error.as_deref() == Some("refused"));
    if is_refused && settings.can_open_merge_request() {
        let (proposal, proposal_report) = push(Attempt::MergeRequest)?;
        let records = proposal.records::<ChartPush>();
        if proposal.status == 0 || records.iter().any(|record| record.error.as_deref() == Some("closed")) {
            let request = records.into_iter().find_map(|record| record.merge_request);
            if proposal.status == 0 {
                let request = request.as_deref().unwrap_or("the open merge request");
                cli::warn(format!(
                    "{} refuses the push, so the update waits in {request}",
                    settings.branch()
                ));
            }
            output = proposal;
            report = proposal_report;
        } else {
            // The refusal stays the result, with its record and status.
            cli::warn(format!(
                "{} refuses the push, and no merge request could be opened",
                settings.branch()
            ));
            proposal.print_messages();
        }
    }

    out.write_rows(&output.stdout)?;
    output.print_messages();
    Ok(Answer::ChildStatus(if output.status == 0 { report.status } else { output.status }))
}
