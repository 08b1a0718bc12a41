//! Applies rules to the rows inside a change record, including key-only deletes and unchanged long values.

use jiff::civil::DateTime;
use message::change::Op;
use pipeline::clean::{FieldPath, Rule};

use crate::change::Change;
use crate::json_text::{UNAVAILABLE_VALUE, is_unavailable};
use crate::mask_guard::ColumnEvidence;
use crate::row::Row;
use crate::step::{Step, Verdict};
use crate::violation::Violation;

/// Applies a rule to `after` and `before`.
pub(crate) fn apply(step: &mut Step, change: &mut Change, now: DateTime) -> Result<Verdict, Violation> {
    if let Some(error) = &change.parse_error {
        return Err(error.clone());
    }

    let op = change.format.op;
    if let Rule::Dedupe(dedupe) = &step.rule
        && op != Op::Insert
    {
        if let Some(dedupe_state) = &mut step.dedupe_state {
            dedupe_state.invalidate(&dedupe.key, change);
        }
        return Ok(Verdict::Passed);
    }

    if let Some(after) = &mut change.after
        && apply_to_after(step, after, now)? == Verdict::Filtered
    {
        let is_complete = |before: &Row| after.fields.iter().all(|field| before.field(&field.name).is_some());
        let was_filtered = change
            .before
            .clone()
            .filter(is_complete)
            .is_some_and(|mut before| step.apply(&mut before, now) == Ok(Verdict::Filtered));
        if op != Op::Update || was_filtered {
            return Ok(Verdict::Filtered);
        }
        // Consumers may already have the row, and would keep it forever without a delete.
        change.turn_into_delete();
    }

    if let Some(after) = &change.after {
        change.json_nulls.follow(&step.rule, after);
    }

    apply_to_before(step, change, now)?;
    Ok(Verdict::Passed)
}

fn has_unavailable_value(row: &Row, path: &FieldPath) -> bool {
    row.field(path.top_level_name()).is_some_and(is_unavailable)
}

/// Applies a rule to `after`. A long value that the update did not change passes every check, and fields
/// derived from it are marked as unchanged too.
fn apply_to_after(step: &mut Step, row: &mut Row<'static>, now: DateTime) -> Result<Verdict, Violation> {
    let unavailable_columns = row.fields.iter().filter(|field| is_unavailable(&field.json));
    let unavailable_columns: Vec<String> = unavailable_columns.map(|field| field.name.to_string()).collect();
    let uses_unavailable_value = step.paths.iter().any(|path| has_unavailable_value(row, path));
    if !unavailable_columns.is_empty()
        && let Some(schema) = &step.schema
    {
        return schema.validate(row.json().as_bytes(), &unavailable_columns).map(|()| Verdict::Passed);
    }

    if !uses_unavailable_value {
        step.inspect(row, ColumnEvidence::Complete)?;
        return step.apply(row, now);
    }

    let missing_value_error = |path: &FieldPath| {
        Err(Violation::in_field(
            path,
            "the update does not repeat this long value; use REPLICA IDENTITY FULL",
        ))
    };
    match &step.rule {
        Rule::Drop(_) => return step.apply(row, now),
        Rule::Keep(paths) => {
            let kept_path = |path: &FieldPath| {
                if has_unavailable_value(row, path) { path.top_level_path() } else { path.clone() }
            };
            let paths: Vec<_> = paths.iter().map(kept_path).collect();
            row.keep(&paths);
        }
        Rule::Rename(names) | Rule::Copy(names) => {
            let is_copy = matches!(step.rule, Rule::Copy(_));
            for (left, right) in names {
                let (source_path, target_path) = if is_copy { (right, left) } else { (left, right) };
                if has_unavailable_value(row, source_path)
                    && !(source_path.nested_names().is_empty() && target_path.nested_names().is_empty())
                {
                    return missing_value_error(source_path);
                }
            }
            return step.apply(row, now);
        }
        Rule::Format(templates) => {
            let dependent_fields = templates
                .iter()
                .filter(|(_, text)| text.fields().any(|path| has_unavailable_value(row, path)));
            let dependent_fields: Vec<_> =
                dependent_fields.map(|(target_path, _)| target_path.clone()).collect();
            if let Some(path) = step.paths.iter().find(|path| !has_unavailable_value(row, path)) {
                // The formatted text would go stale if another column in its template has changed.
                let is_mixed = |target_path| {
                    templates.get(target_path).is_some_and(|text| text.fields().any(|field| field == path))
                };
                if let Some(target_path) = dependent_fields.iter().find(|target_path| is_mixed(*target_path))
                {
                    return missing_value_error(target_path);
                }
            }

            if let Some(target_path) =
                dependent_fields.iter().find(|target_path| !target_path.nested_names().is_empty())
            {
                return missing_value_error(target_path);
            }

            step.apply(row, now)?;
            for target_path in &dependent_fields {
                row.set_field(target_path.top_level_name(), UNAVAILABLE_VALUE.to_owned());
            }
        }
        Rule::Jq(_) => {
            let Some(expression) = &step.expression else { return Ok(Verdict::Passed) };
            let is_decidable = !expression.select_paths.iter().any(|path| has_unavailable_value(row, path));
            let can_filter = is_decidable && !expression.select_paths.is_empty();
            if can_filter && expression.filter.apply(row.json().as_bytes()) == Ok(None) {
                return Ok(Verdict::Filtered);
            }
            let unavailable_columns: Vec<_> = unavailable_columns.iter().map(String::as_str).collect();
            let (independent_row, dependent_fields) = expression.apply_partial(row, &unavailable_columns)?;
            *row = independent_row;
            for name in &dependent_fields {
                row.set_field(name, UNAVAILABLE_VALUE.to_owned());
            }
        }
        _ => {}
    }

    Ok(Verdict::Passed)
}

pub(crate) fn apply_to_before(step: &mut Step, change: &mut Change, now: DateTime) -> Result<(), Violation> {
    let Some(before) = &mut change.before else { return Ok(()) };
    // In Debezium's deletes, null also stands for a column that the log does not have.
    if matches!(step.rule, Rule::Default(_)) && change.format.op == Op::Delete && !change.format.is_native {
        return Ok(());
    }
    step.inspect(
        before,
        if change.after.is_some() { ColumnEvidence::None } else { ColumnEvidence::Partial },
    )?;
    apply_to_partial(step, before, now)
}

/// Transforms a row that may have only its key. It is neither checked nor filtered, so that no delete is lost.
pub(crate) fn apply_to_partial(
    step: &mut Step,
    row: &mut Row<'static>,
    now: DateTime,
) -> Result<(), Violation> {
    let has_all_fields = step
        .paths
        .iter()
        .all(|path| row.field(path.top_level_name()).is_some_and(|json| !is_unavailable(json)));
    match &step.rule {
        Rule::Format(templates) if !has_all_fields => {
            for new in templates.keys() {
                row.take(new).map(drop)?;
            }
        }
        Rule::Keep(_) | Rule::Drop(_) | Rule::Rename(_) | Rule::Copy(_) | Rule::Format(_) => {
            step.apply(row, now)?;
        }
        // A value that cannot be converted is left unchanged.
        Rule::Cast(_) | Rule::Default(_) | Rule::Trim(_) | Rule::Lower(_) | Rule::Upper(_)
            if has_all_fields =>
        {
            drop(step.apply(row, now));
        }
        // A value that cannot be masked or hashed is removed.
        Rule::Mask(_) | Rule::Hash(_) if has_all_fields => {
            let has_failed = step.apply(row, now).is_err();
            for path in step.paths.iter().filter(|_| has_failed) {
                row.take(path).map(drop)?;
            }
        }
        Rule::Jq(_) => {
            let Some(expression) = &step.expression else { return Ok(()) };
            let field_names = step.paths.iter().map(FieldPath::top_level_name);
            let unavailable_columns: Vec<_> =
                field_names.filter(|name| row.field(name).is_none_or(is_unavailable)).collect();
            *row = expression.apply_partial(row, &unavailable_columns)?.0;
        }
        _ => {}
    }

    Ok(())
}
