//! Implements `--compact`, `--expire` and `--check`.

use std::time::UNIX_EPOCH;

use cli::{Answer, Context, Error, Out};
use lake::iceberg::{self, Catalog, Compaction, Table};
use lake::iceberg_spec::Content;
use pipeline::{Span, TopicKind};
use process::StopSignal;
use records::{Finding, Severity, Status};
use streaming_records::LakeMaintenance;

use crate::job::Job;
use crate::{Args, missed_start};

/// The number of times that a partition is compacted again, if a writer has changed it meanwhile.
const MAX_COMPACTION_ROUNDS: u32 = 3;

/// Compacts and expires each selected table, and prints a record for each. One that fails does not stop the
/// others.
pub(crate) fn maintain(
    job: &Job,
    catalog: &Catalog,
    args: &Args,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    let mut result = Ok(Answer::Yes);
    for (name, table) in selected_tables(job, catalog, args)? {
        let context = format!("maintaining {name} in the lake {}", job.location);
        let table_result = match table.context(&context) {
            Ok(mut table) => {
                let mut record = LakeMaintenance {
                    topic: table.topic().unwrap_or(table.name()).to_owned(),
                    ..LakeMaintenance::default()
                };
                let maintained = maintain_table(&mut table, job, args, stop, &mut record, &context);
                out.emit(&record)?;
                out.flush()?;
                maintained
            }
            Err(error) => Err(error),
        };

        if stop.is_requested() {
            return Err(Error::unavailable(context, stop.reason()));
        }
        // The last error is returned, and each earlier one becomes a warning.
        if let Err(error) = table_result
            && let Err(earlier) = std::mem::replace(&mut result, Err(error))
        {
            cli::warn(earlier.to_string());
        }
    }

    result
}

fn maintain_table(
    table: &mut Table,
    job: &Job,
    args: &Args,
    stop: &StopSignal,
    record: &mut LakeMaintenance,
    context: &str,
) -> cli::Result<()> {
    let now = args.clock.time().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_ms = i64::try_from(now.as_millis()).unwrap_or(i64::MAX);
    let to_ms = |span: Span| i64::try_from(span.ms).unwrap_or(i64::MAX);

    // Rows expire first, so that no file is merged only to be removed.
    if args.expire
        && let Some(age) = job.expire_rows
    {
        require_expirable(table, job, context)?;
        let expired = table.expire_rows(to_ms(age), now_ms).context(context)?;
        record.expired_files = expired.files;
        record.expired_rows = expired.rows;
    }

    let mut conflicts = 0;
    if args.compact {
        for _ in 0..MAX_COMPACTION_ROUNDS {
            let Compaction { removed_files, added_files, conflicts: skipped } =
                table.compact(job.roll.size.bytes, || stop.is_requested()).context(context)?;
            record.replaced_files += removed_files;
            record.written_files += added_files.len() as u64;
            conflicts = skipped;
            if conflicts == 0 {
                break;
            }
        }
    }

    if args.expire {
        let expiration = table.expire(job.retain.map(to_ms), now_ms).context(context)?;
        record.expired_snapshots = Some(expiration.snapshots);
        record.purged_files = expiration.files;
        if expiration.unknown_files > 0 {
            cli::info(format!(
                "{}: {} files of an earlier release are kept: they are not in this table, but may be in another",
                table.name(),
                expiration.unknown_files
            ));
        }
    }

    match conflicts {
        0 => Ok(()),
        _ => Err(Error::unavailable(
            context,
            format!("{conflicts} partitions were not compacted, since a writer keeps changing them"),
        )),
    }
}

/// Fails if a table is a copy, which must keep all rows of its source.
fn require_expirable(table: &Table, job: &Job, context: &str) -> cli::Result<()> {
    let kind = job.plan(table.topic().unwrap_or(table.name())).kind;
    let is_copy_input = |input: &String| input.starts_with("capture.") || input.starts_with("results.");
    let has_copy_input = table
        .offsets()
        .context(context)?
        .iter()
        .any(|(input, offsets)| is_copy_input(input) && offsets.batch.is_some());

    if has_copy_input || matches!(kind, TopicKind::Snapshots | TopicKind::Changes | TopicKind::Results) {
        return Err(Error::invalid(context, "the table is a copy of its source, so its rows cannot expire")
            .hint("delete them in the source"));
    }
    Ok(())
}

/// Prints a finding for each live file that is missing or damaged, and for each table that cannot be read.
pub(crate) fn check(job: &Job, catalog: &Catalog, args: &Args, out: &mut Out) -> cli::Result {
    let mut findings = Vec::new();
    let mut file_count = 0;
    let mut row_count = 0;
    for (name, table) in selected_tables(job, catalog, args)? {
        let finding = |problem| Finding {
            tool: "lake-sink".to_owned(),
            target: name.clone(),
            check: "file-damaged".to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            line: None,
            current: Some(problem),
            want: None,
            file: None,
            why: "a file of the current snapshot is missing, or is not the one that was committed".to_owned(),
            fix: Some("restore it from a copy".to_owned()),
            reference: None,
        };

        if !job.accepts_gaps
            && let Ok(table) = &table
        {
            let has_only_snapshots = table.topic().is_some_and(|topic| job.plan(topic).has_only_snapshots);
            findings.extend(missed_start::check(&name, table, has_only_snapshots)?);
        }

        let files = match table.and_then(|table| table.check()) {
            Err(error @ iceberg::Error::Storage(lake::Error::Corrupt { .. })) => {
                findings.push(finding(error.to_string()));
                continue;
            }
            files => files.context(format!("checking {name} in the lake {}", job.location))?,
        };
        file_count += files.len();

        for (file, _) in &files {
            let rows = file.record_count.cast_signed();
            row_count += if file.content == Content::Data { rows } else { -rows };
        }

        findings.extend(files.into_iter().filter_map(|(file, problem)| {
            let want = Some(format!("{} rows in {} bytes", file.record_count, file.file_size_in_bytes));
            Some(Finding { want, file: Some(file.file_path), ..finding(problem?) })
        }));
    }

    cli::verbose(format!("{file_count} files, {row_count} rows; {} problems", findings.len()));
    out.emit_findings(findings)
}

/// Returns the table of `--topic`, or those of the step, or all that lake-sink has created: a namespace may
/// also hold the tables of other teams.
fn selected_tables(
    job: &Job,
    catalog: &Catalog,
    args: &Args,
) -> cli::Result<Vec<(String, iceberg::Result<Table>)>> {
    let context = format!("opening the lake {}", job.location);
    let topics = args.topic.as_ref().map_or(&job.topics[..], |topic| std::slice::from_ref(&topic.0));
    let mut tables = Vec::new();
    for topic in topics {
        tables
            .extend(catalog.topic_table(topic).transpose().map(|table| (Catalog::table_name(topic), table)));
    }

    if topics.is_empty() {
        for name in catalog.table_names().context(&context)? {
            match catalog.table(&name).transpose() {
                Some(Ok(table)) if table.topic().is_none() => cli::info(format!(
                    "{name} is left out, since another program has created it; --topic {name} selects it"
                )),
                table => tables.extend(table.map(|table| (name, table))),
            }
        }
    }

    if tables.is_empty() && (!args.check || job.has_capture()) && args.topic.is_none() && !topics.is_empty() {
        cli::warn(format!("{context}: it has no rows of the step yet"));
        return Ok(tables);
    }
    if tables.is_empty() { Err(Error::invalid(context, "no table found")) } else { Ok(tables) }
}
