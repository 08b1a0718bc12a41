//! Checks the access to the database, and lists what a run would publish.

use std::collections::BTreeMap;
use std::sync::Arc;

use capture_stream::{Decision, Problem, Selection};
use cleaner::{ColumnTrace, cleaned_columns};
use cli::{Answer, Context, Out};
use fault::FaultKind;
use pipeline::{Capture, Pipeline};
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};
use streaming_records::SourceColumns;

use crate::admission;
use crate::source::Source;

const TOOL: &str = "db-capture";
const ACCESS: Rule =
    Rule::new(TOOL, "access", Severity::High, "the capture must be able to read the database");
const TABLE: Rule =
    Rule::new(TOOL, "table", Severity::High, "a table must be published as the document says");
const ENTRY: Rule = Rule::new(TOOL, "entry", Severity::Medium, "a name that matches nothing has no effect");
const FIRST_RUN: Rule =
    Rule::new(TOOL, "first-run", Severity::High, "a table that the document hides by its name must exist");
const SNAPSHOTS: Rule = Rule::new(
    TOOL,
    "snapshots-only",
    Severity::Medium,
    "only snapshots copy the table, since the log lacks changes",
);

pub(crate) fn run(
    pipeline: &Pipeline,
    capture: &Capture,
    stop: &Arc<StopSignal>,
    out: &mut Out,
) -> cli::Result {
    let opened = Source::open(pipeline, capture, None, stop).and_then(|mut source| {
        let relations = source.relations().context(&source.context)?;
        source.check_access().map(|()| (source, relations))
    });
    let (mut source, relations) = match opened {
        Ok(opened) => opened,
        Err(error) => return out.emit_findings([failure(&ACCESS, &capture.name, error)?]),
    };
    let selection =
        source.select(relations, |relations| Selection::new(capture, relations, &[], &BTreeMap::new()));

    let access = ACCESS.finding(&capture.name, Status::Pass);
    let entries = selection.unmatched.iter().map(|entry| finding(&ENTRY, &capture.name, Status::Warn, entry));
    let refusal =
        selection.refusal.iter().map(|problem| finding(&FIRST_RUN, &capture.name, Status::Fail, problem));
    let mut has_passed =
        out.emit_findings(std::iter::once(access).chain(entries).chain(refusal))? == Answer::Yes;
    for (name, decision) in &selection.tables {
        let target = format!("{}/{name}", capture.name);
        let findings = match decision {
            Decision::Publish(_) => check_table(&mut source, &selection, name, &target)
                .or_else(|error| failure(&TABLE, &target, error).map(|finding| vec![finding]))?,
            Decision::LeaveOut(exclusion) => {
                let reason = exclusion
                    .map_or_else(|| ": no entry selects it".to_owned(), |entry| format!(" by `{entry}`"));
                vec![TABLE.finding(&target, Status::Pass).with_current(format!("left out{reason}"))]
            }
            Decision::Withhold(problem) | Decision::Missing(problem) => {
                vec![finding(&TABLE, &target, Status::Fail, problem)]
            }
        };
        has_passed &= out.emit_findings(findings)? == Answer::Yes;
    }

    Ok(Answer::from(has_passed))
}

/// Makes the checks with which the snapshot of a table starts.
fn check_table(
    source: &mut Source,
    selection: &Selection,
    name: &str,
    target: &str,
) -> cli::Result<Vec<Finding>> {
    let rules = selection.rules(name);
    let context = "reading its columns";
    let columns = source.columns(name, &rules.columns).context(context)?;
    admission::check_not_a_twin(selection, name, &columns)?;

    let unmatched = ColumnTrace::check(rules, &columns, &SourceColumns::default())?;
    cleaned_columns(&rules.clean, &columns)?;
    let all_columns = if rules.columns.is_empty() {
        columns.clone()
    } else {
        source.columns(name, &[]).context(context)?
    };
    let summary = ColumnTrace::new(&rules.clean, &columns).summary(&all_columns);

    let entries = unmatched.into_iter().map(|entry| Finding {
        fix: entry.hint,
        ..ENTRY.finding(target, Status::Warn).with_current(entry.message)
    });

    let mut findings = vec![TABLE.finding(target, Status::Pass).with_current(summary)];
    findings.extend(entries);
    if let Some(gap) = source.find_gap(name, &rules.columns).context(context)? {
        findings.push(finding(&SNAPSHOTS, target, Status::Warn, &admission::note(gap)));
    }
    Ok(findings)
}

fn finding(rule: &Rule, target: &str, status: Status, problem: &Problem) -> Finding {
    Finding { fix: problem.fix.clone(), ..rule.finding(target, status).with_current(&problem.message) }
}

/// Returns the finding for an error that a retry cannot end, and passes on any other.
fn failure(rule: &Rule, target: &str, error: cli::Error) -> cli::Result<Finding> {
    if error.kind() != FaultKind::Invalid {
        return Err(error);
    }
    Ok(Finding {
        fix: error.hint_text().map(str::to_owned),
        ..rule.finding(target, Status::Fail).with_current(error)
    })
}
