//! Tells what the edits since the last apply do to the published tables, and to renamed steps.

use std::collections::BTreeSet;

use capture_stream::TableState;
use cleaner::ColumnTrace;
use cli::Context;
use kafka::Cluster;
use pipeline::clean::FieldPath;
use pipeline::{Capture, Pipeline, Query, TableRules, Transform, Windows};
use records::{Finding, Rule, Severity, Status};
use streaming_records::SourceColumns;

use crate::captured::{Captured, CapturedStep};
use crate::engines::was_written;

const TOOL: &str = env!("CARGO_PKG_NAME");
const COPY: Rule = Rule::new(TOOL, "table-copy", Severity::Low, "all its rows are read and published again");
const VISIBLE: Rule =
    Rule::new(TOOL, "now-visible", Severity::Medium, "every reader of the topic and the copies gets them");
const CONTINUED: Rule =
    Rule::new(TOOL, "step-renamed", Severity::Low, "the step continues under its new name");
const REPEATED: Rule = Rule::new(
    TOOL,
    "step-renamed",
    Severity::High,
    "the step would read its input again, and repeat its rows",
)
.fix("keep its name, or give it a new topic too; apply --adopt accepts repeated rows");

/// Returns a finding for each table that is copied again or shows more, and for each step that has a new name.
pub(crate) fn compare(old: &Pipeline, new: &Pipeline, captured: &Captured) -> Vec<Finding> {
    let mut findings = Vec::new();
    for step in captured.0.values() {
        let capture = &step.capture;
        let renamed =
            || old.captures.iter().find(|it| it.prefix == capture.prefix && new.capture(&it.name).is_none());
        let Some(before) = old.capture(&capture.name).or_else(renamed) else { continue };

        if before.name != capture.name && step.first_name != capture.name {
            findings.push(
                CONTINUED
                    .finding(&capture.name, Status::Pass)
                    .with_current(format!("it was {}", before.name)),
            );
        }

        let has_new_database = old.databases.get(&before.from).map(|it| &it.url)
            != new.databases.get(&capture.from).map(|it| &it.url);
        findings.extend(compare_capture(before, step, has_new_database));
    }

    for source in &new.sources {
        let Some(before) = old.sources.iter().find(|it| it.table == source.table && it.to == source.to)
        else {
            continue;
        };
        let [old_rules, new_rules] =
            [before, source].map(|it| TableRules { columns: it.columns.clone(), clean: it.clean.clone() });
        findings.extend(visible_columns(
            &format!("{}/{}", source.name, source.table),
            &old_rules,
            &new_rules,
            None,
        ));
    }

    for (before, query) in renamed_queries(old, new) {
        findings.push(
            CONTINUED.finding(&query.name, Status::Pass).with_current(format!("it was {}", before.name)),
        );
    }
    findings
}

fn compare_capture(before: &Capture, step: &CapturedStep, has_new_database: bool) -> Vec<Finding> {
    let capture = &step.capture;
    let common_reason = if before.prefix != capture.prefix {
        Some("its prefix has changed")
    } else if before.mode != capture.mode {
        Some("its mode has changed")
    } else if before.slot != capture.slot {
        Some("its slot has changed; drop the former one")
    } else if has_new_database {
        Some(
            "its URL has changed, unless that leads to the same database; if not, drop the slot in the former one",
        )
    } else {
        None
    };

    let mut findings = Vec::new();
    let is_published = |(name, table): &(&String, &TableState)| {
        table.snapshot > 0 && !table.phase.is_dropped() && capture.may_include(name)
    };
    for (name, table) in step.state.tables.iter().filter(is_published) {
        let target = format!("{}/{name}", capture.name);
        let [old_rules, new_rules] = [before, capture].map(|it| rules_of(it, name));
        if old_rules != new_rules {
            findings.push(COPY.finding(&target, Status::Warn).with_current("its rules have changed"));
            findings.extend(visible_columns(&target, &old_rules, &new_rules, Some(&table.columns)));
        } else if let Some(reason) = common_reason {
            findings.push(COPY.finding(&target, Status::Warn).with_current(reason));
        }
    }

    let added =
        capture.tables.iter().filter(|entry| !entry.starts_with('!') && !before.tables.contains(entry));
    let readmitted = before
        .tables
        .iter()
        .filter(|entry| !capture.tables.contains(entry))
        .filter_map(|entry| entry.strip_prefix('!'));
    for entry in added.map(String::as_str).chain(readmitted) {
        let is_known =
            step.state.tables.get(entry).is_some_and(|table| table.snapshot > 0 && !table.is_left_over);
        if !is_known {
            let target = format!("{}/{entry}", capture.name);
            findings.push(
                VISIBLE.finding(&target, Status::Warn).with_current("the tables that this entry selects"),
            );
        }
    }

    findings
}

/// Returns the rules of a table. Its entry in `rules` may have the table's schema, and quotes.
pub(crate) fn rules_of(capture: &Capture, table: &str) -> TableRules {
    let is_entry = |entry: &&String| {
        let name = entry.replace('"', "");
        name == table || name.split_once('.').is_some_and(|(_, rest)| rest == table)
    };
    capture.rules.keys().find(is_entry).map_or_default(|entry| capture.rules[entry].clone())
}

/// Returns a finding with the columns that the `old` rules hide and the `new` ones publish, if there are any.
/// `read` has the columns that were last read. Without it, only those that the rules name are known.
fn visible_columns(
    target: &str,
    old: &TableRules,
    new: &TableRules,
    read: Option<&SourceColumns>,
) -> Option<Finding> {
    let mut names: BTreeSet<&str> = old.columns.iter().chain(&new.columns).map(String::as_str).collect();
    match read {
        Some(read) => names.extend(read.names().map(String::as_str)),
        None => {
            names.extend(old.clean.iter().flat_map(|rule| rule.fields()).map(FieldPath::top_level_name));
        }
    }

    let before = public_columns(old, &names);
    let mut visible: Vec<_> = public_columns(new, &names).difference(&before).cloned().collect();
    if new.columns.is_empty() && !old.columns.is_empty() {
        visible.push("all that `columns` has left out".to_owned());
    }
    if visible.is_empty() {
        return None;
    }
    Some(VISIBLE.finding(target, Status::Warn).with_current(visible.join(", ")))
}

fn public_columns(rules: &TableRules, names: &BTreeSet<&str>) -> BTreeSet<String> {
    let read = names
        .iter()
        .filter(|name| rules.columns.is_empty() || rules.columns.iter().any(|column| column == *name));
    let table = SourceColumns::new(read.map(|name| ((*name).to_owned(), "json".to_owned(), None)));
    ColumnTrace::new(&rules.clean, &table).public_columns().into_iter().map(str::to_owned).collect()
}

/// Returns the old and the new query of each rename: a new name writes the topic of a query whose name is gone.
pub(crate) fn renamed_queries<'a>(old: &'a Pipeline, new: &'a Pipeline) -> Vec<(&'a Query, &'a Query)> {
    let mut pairs = Vec::new();
    for query in new.queries.iter().filter(|query| old.step(&query.name).is_none()) {
        let mut gone =
            old.queries.iter().filter(|before| before.to == query.to && new.step(&before.name).is_none());
        if let Some(before) = gone.next()
            && new.graph().writers(&query.to).len() == 1
        {
            pairs.push((before, query));
        }
    }

    pairs
}

/// Returns a failure for each window or transform that has only a new name. Its position is that of a consumer group,
/// which the former step may still move.
pub(crate) fn refuse_renames(old: &Pipeline, new: &Pipeline, cluster: &Cluster) -> cli::Result<Vec<Finding>> {
    let mut renames = Vec::new();
    for step in new.windows.iter().filter(|step| old.step(&step.name).is_none()) {
        let is_same = |before: &&Windows| Windows { name: step.name.clone(), ..(*before).clone() } == *step;
        renames.extend(old.windows.iter().find(is_same).map(|before| (&before.name, &step.name, &step.to)));
    }
    for step in new.transforms.iter().filter(|step| old.step(&step.name).is_none()) {
        let is_same = |before: &&Transform| before.from == step.from && before.to == step.to;
        renames
            .extend(old.transforms.iter().find(is_same).map(|before| (&before.name, &step.name, &step.to)));
    }

    let mut findings = Vec::new();
    for (former_name, name, topic) in renames {
        if new.step(former_name).is_none()
            && was_written(cluster, topic).context(format!("reading topic {topic}"))?
        {
            findings.push(REPEATED.finding(name, Status::Fail).with_current(format!("it was {former_name}")));
        }
    }
    Ok(findings)
}
