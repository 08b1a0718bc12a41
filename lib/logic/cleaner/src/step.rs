//! Applies one rule to one row.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use pipeline::clean::{Cast, Decimal, FieldPath, Rule, Segment, Template};
use regex::Regex;
use ring::hmac;

use crate::cast::{self, abbreviate};
use crate::dedupe::{DedupeState, dedupe_key};
use crate::expression::JqExpression;
use crate::json_text::{JsonKind, json_kind, quoted, try_unquote, unquote};
use crate::mask_guard::{ColumnEvidence, MaskGuard};
use crate::row::Row;
use crate::schema::Schema;
use crate::value_set::ValueSet;
use crate::violation::Violation;

/// The outcome for a row that violates no rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The row goes on to the next rule or to the output.
    Passed,
    /// The row is dropped.
    Filtered,
}

/// A compiled rule with its state. A rule that treats its fields independently becomes one step per field.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) rule: Rule,
    /// The fields that the rule reads or changes.
    pub(crate) paths: Vec<FieldPath>,
    /// True if errors must not show the value.
    pub(crate) is_sensitive: bool,
    /// For `mask`, `hash` and `drop`: detects a field that the rows do not have.
    pub(crate) guard: Option<MaskGuard>,
    /// For `match`: the regular expression of each field.
    patterns: BTreeMap<FieldPath, Regex>,
    /// For `one_of` and `discard`: the listed values of each field.
    value_sets: BTreeMap<FieldPath, ValueSet>,
    /// For `hash`: the HMAC key.
    pub(crate) hmac_key: Option<hmac::Key>,
    /// For `dedupe`: the keys seen so far.
    pub(crate) dedupe_state: Option<DedupeState>,
    /// For `jq`: the compiled expression.
    pub(crate) expression: Option<JqExpression>,
    pub(crate) schema: Option<Schema>,
    /// A reused buffer for the serialized row, for `jq` and `schema`.
    json_buffer: Vec<u8>,
}

impl Step {
    pub(crate) fn new(rule: Rule, hmac_key: Option<hmac::Key>) -> fault::Result<Self> {
        let mut step = Self {
            paths: rule.fields().into_iter().cloned().collect(),
            rule,
            is_sensitive: false,
            guard: None,
            patterns: BTreeMap::new(),
            value_sets: BTreeMap::new(),
            hmac_key,
            dedupe_state: None,
            expression: None,
            schema: None,
            json_buffer: Vec::new(),
        };

        match &step.rule {
            Rule::Match(patterns) => {
                for (field, pattern) in patterns {
                    let regex = fault::Context::invalid(Regex::new(pattern), "reading rules")?;
                    step.patterns.insert(field.clone(), regex);
                }
            }
            Rule::OneOf(lists) | Rule::Discard(lists) => {
                step.value_sets =
                    lists.iter().map(|(field, list)| (field.clone(), ValueSet::new(list))).collect();
            }
            Rule::Default(values) => step.paths = values.keys().cloned().collect(),
            Rule::Dedupe(dedupe) => step.dedupe_state = Some(DedupeState::new(dedupe)),
            Rule::Jq(text) => {
                let expression = JqExpression::parse(text)
                    .map_err(|reason| fault::Error::invalid("reading rules", reason))?;
                step.paths.clone_from(&expression.paths);
                step.expression = Some(expression);
            }
            Rule::Schema(file) => {
                let schema = Schema::read(file.as_ref())?;
                step.paths.clone_from(&schema.envelope_fields);
                step.schema = Some(schema);
            }
            Rule::Cast(casts) => {
                for cast in casts.values() {
                    if let Cast::Timestamp(formats) = cast
                        && let Some(invalid) =
                            formats.iter().find(|format| !cast::is_valid_time_format(format))
                    {
                        let reason = format!("`{invalid}` is not a time format");
                        return Err(fault::Error::invalid("reading rules", reason)
                            .hint("rfc3339, unix, unix_ms, or as strptime(3) has it: %d.%m.%Y %H:%M:%S"));
                    }
                }
            }
            _ => {}
        }

        Ok(step)
    }

    /// Whether the rule can keep a value from being written.
    pub(crate) fn may_hide(&self) -> bool {
        matches!(self.rule, Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_) | Rule::Keep(_) | Rule::Jq(_))
    }

    /// Whether the rule can change, move or copy a value that a row has.
    pub(crate) fn changes_values(&self) -> bool {
        self.may_hide()
            || matches!(
                self.rule,
                Rule::Rename(_)
                    | Rule::Copy(_)
                    | Rule::Format(_)
                    | Rule::Cast(_)
                    | Rule::Trim(_)
                    | Rule::Lower(_)
                    | Rule::Upper(_)
            )
    }

    /// Lets the guard of the step, if it has one, look for its field in a row.
    pub(crate) fn inspect(&mut self, row: &Row, evidence: ColumnEvidence) -> Result<(), Violation> {
        if let Some(guard) = &mut self.guard {
            guard.inspect(row, evidence)?;
        }
        Ok(())
    }

    /// Finishes a record. The step remembers the record only if it was written to the output.
    pub(crate) fn finish_record(&mut self, is_written: bool) {
        if let Some(guard) = &mut self.guard {
            guard.finish_row(is_written);
        }
        match &mut self.dedupe_state {
            Some(dedupe_state) if is_written => dedupe_state.commit_pending(),
            Some(dedupe_state) => dedupe_state.discard_pending(),
            None => {}
        }
    }

    pub(crate) fn apply(&mut self, row: &mut Row, now: DateTime) -> Result<Verdict, Violation> {
        self.apply_rule(row, now).map_err(|violation| match (&self.rule, &self.paths[..]) {
            _ if !self.is_sensitive => violation,
            (Rule::Jq(_), _) => {
                Violation::in_row("the expression failed; its error may contain a hidden value")
            }
            (_, [path]) => Violation { error: redact_error(violation.error, row, path), ..violation },
            _ => violation,
        })
    }

    fn apply_rule(&mut self, row: &mut Row, now: DateTime) -> Result<Verdict, Violation> {
        match &self.rule {
            Rule::Require(paths) => paths.iter().try_for_each(|path| require(row, path))?,
            Rule::Keep(paths) => row.keep(paths),
            Rule::Drop(paths) => paths.iter().try_for_each(|path| row.take(path).map(drop))?,
            Rule::Rename(names) => rename(row, names)?,
            Rule::Copy(names) => {
                let copy = |(new, old)| Ok(row.get(old)?.map(|json| (new, json.to_owned())));
                let copies: Vec<_> = names.iter().map(copy).collect::<Result<_, Violation>>()?;
                for (new, json) in copies.into_iter().flatten() {
                    row.set(new, json.into())?;
                }
            }
            Rule::Format(templates) => {
                let formatted_fields =
                    templates.iter().map(|(new, template)| Ok((new, render_template(row, template)?)));
                let formatted_fields: Vec<_> = formatted_fields.collect::<Result<_, Violation>>()?;
                for (new, text) in formatted_fields {
                    row.set(new, quoted(&text).into())?;
                }
            }
            Rule::Cast(casts) => update_fields(row, casts, cast::cast)?,
            Rule::Default(values) => {
                for (path, value) in values {
                    if row.get_non_null(path)?.is_none() {
                        row.set(path, Cow::Owned(value.to_json()))?;
                    }
                }
            }
            Rule::Trim(paths) => update_strings(row, paths, |text| text.trim().into())?,
            Rule::Lower(paths) => update_strings(row, paths, lowercase)?,
            Rule::Upper(paths) => update_strings(row, paths, uppercase)?,
            Rule::Range(ranges) => check_fields(row, ranges, check_range)?,
            Rule::Match(_) => check_fields(row, &self.patterns, check_pattern)?,
            Rule::OneOf(_) => check_fields(row, &self.value_sets, check_one_of)?,
            Rule::Mask(ends) => update_fields(row, ends, |json, end| mask(json, *end as usize).map(Some))?,
            Rule::Hash(hash) => {
                let Some(key) = &self.hmac_key else { return Ok(Verdict::Passed) };
                for path in &hash.fields {
                    row.update(path, |json| {
                        let hmac_tag = hmac::sign(key, try_unquote(json)?.as_bytes());
                        Ok(Some(quoted(&data_encoding::HEXLOWER.encode(hmac_tag.as_ref()))))
                    })?;
                }
            }
            Rule::Discard(_) => {
                for (path, values) in &self.value_sets {
                    if let Some(json) = row.get_non_null(path)?
                        && values.contains(json).map_err(|error| Violation::in_field(path, error))?
                    {
                        return Ok(Verdict::Filtered);
                    }
                }
            }
            Rule::Purge(ages) => {
                for (path, age) in ages {
                    let Some(time) = parse_time_field(row, path)? else { continue };
                    if now.duration_since(time) > SignedDuration::from_millis(age.ms.cast_signed()) {
                        return Ok(Verdict::Filtered);
                    }
                }
            }
            Rule::Dedupe(dedupe) => {
                let Some(dedupe_state) = &mut self.dedupe_state else { return Ok(Verdict::Passed) };
                let time = match &dedupe.time {
                    None => None,
                    // A row without a time is never a duplicate.
                    Some(path) => match parse_time_field(row, path)? {
                        None => return Ok(Verdict::Passed),
                        time => time,
                    },
                };

                let Some(key) = dedupe_key(row, &dedupe.key)? else { return Ok(Verdict::Passed) };
                if !dedupe_state.check_key(key, time) {
                    return Ok(Verdict::Filtered);
                }
            }
            Rule::Jq(_) => {
                let Some(JqExpression { filter, .. }) = &self.expression else { return Ok(Verdict::Passed) };
                self.json_buffer.clear();
                row.write(&mut self.json_buffer);
                match filter.apply(&self.json_buffer).map_err(Violation::in_row)? {
                    None => return Ok(Verdict::Filtered),
                    Some(output) => *row = Row::parse(&output)?.into_owned(),
                }
            }
            Rule::Schema(_) => {
                let Some(schema) = &self.schema else { return Ok(Verdict::Passed) };
                self.json_buffer.clear();
                row.write(&mut self.json_buffer);
                schema.validate(&self.json_buffer, &[])?;
            }
        }

        Ok(Verdict::Passed)
    }
}

/// Runs `check` on each of the given fields that is present and not null.
fn check_fields<T>(
    row: &Row,
    settings: &BTreeMap<FieldPath, T>,
    check: impl Fn(&str, &T) -> Result<(), String>,
) -> Result<(), Violation> {
    settings.iter().try_for_each(|(path, setting)| match row.get_non_null(path)? {
        Some(json) => check(json, setting).map_err(|error| Violation::in_field(path, error)),
        None => Ok(()),
    })
}

/// Runs `change` on each of the given fields that is present and not null.
fn update_fields<T>(
    row: &mut Row,
    settings: &BTreeMap<FieldPath, T>,
    change: impl Fn(&str, &T) -> Result<Option<String>, String>,
) -> Result<(), Violation> {
    for (path, setting) in settings {
        row.update(path, |json| change(json, setting))?;
    }
    Ok(())
}

/// Parses the time in a field. Returns `None` if the field is missing or null.
fn parse_time_field(row: &Row, path: &FieldPath) -> Result<Option<DateTime>, Violation> {
    let Some(json) = row.get_non_null(path)? else { return Ok(None) };
    let time = unquote(json).and_then(|text| cast::parse_rfc3339(&text));
    time.map(Some).ok_or_else(|| Violation::in_field(path, "not a time in RFC 3339 format"))
}

fn require(row: &Row, path: &FieldPath) -> Result<(), Violation> {
    match row.get(path)? {
        None => Err(Violation::in_field(path, "missing")),
        Some("null") => Err(Violation::in_field(path, "null")),
        Some("\"\"") => Err(Violation::in_field(path, "empty")),
        Some(_) => Ok(()),
    }
}

/// Renames all fields at once, so that two fields can swap names. A top-level field keeps its position. A
/// field that moves from or into a nested object is appended.
fn rename(row: &mut Row, names: &BTreeMap<FieldPath, FieldPath>) -> Result<(), Violation> {
    let name_conflict = |new| Violation::in_field(new, "another field has this name already");
    let is_top_level = |(old, new): &(&FieldPath, &FieldPath)| {
        old.nested_names().is_empty() && new.nested_names().is_empty()
    };
    let top_level_renames = || names.iter().filter(is_top_level);
    let mut moved_values = Vec::new();
    for (old, new) in names.iter().filter(|name| !is_top_level(name)) {
        moved_values.extend(row.take(old)?.map(|json| (new, json)));
    }

    for field in &mut row.fields {
        if let Some((_, new)) = top_level_renames().find(|(old, _)| old.top_level_name() == field.name) {
            field.name = Cow::Owned(new.top_level_name().to_owned());
        }
    }

    let is_duplicate =
        |new: &FieldPath| row.fields.iter().filter(|field| field.name == new.top_level_name()).count() > 1;
    if let Some((_, new)) = top_level_renames().find(|(_, new)| is_duplicate(new)) {
        return Err(name_conflict(new));
    }
    for (new, json) in moved_values {
        if row.get(new)?.is_some() {
            return Err(name_conflict(new));
        }
        row.set(new, json)?;
    }

    Ok(())
}

fn render_template(row: &Row, template: &Template) -> Result<String, Violation> {
    let mut rendered_text = String::new();
    for part in &template.0 {
        match part {
            Segment::Text(text) => rendered_text.push_str(text),
            Segment::Field(path) => {
                if let Some(json) = row.get_non_null(path)? {
                    rendered_text
                        .push_str(&try_unquote(json).map_err(|error| Violation::in_field(path, error))?);
                }
            }
        }
    }

    Ok(rendered_text)
}

fn update_strings(
    row: &mut Row,
    paths: &[FieldPath],
    change: impl Fn(&str) -> Cow<str>,
) -> Result<(), Violation> {
    for path in paths {
        row.update(path, |json| {
            if json_kind(json) != JsonKind::Text {
                return Ok(None);
            }
            let text = try_unquote(json)?;
            let changed_text = change(&text);
            Ok(if changed_text == text { None } else { Some(quoted(&changed_text)) })
        })?;
    }

    Ok(())
}

/// Lowercases text. Does not allocate in the common case of ASCII that is already lowercase.
fn lowercase(text: &str) -> Cow<'_, str> {
    match text.is_ascii() {
        true if text.bytes().any(|byte| byte.is_ascii_uppercase()) => text.to_ascii_lowercase().into(),
        true => text.into(),
        false => text.to_lowercase().into(),
    }
}

fn uppercase(text: &str) -> Cow<'_, str> {
    match text.is_ascii() {
        true if text.bytes().any(|byte| byte.is_ascii_lowercase()) => text.to_ascii_uppercase().into(),
        true => text.into(),
        false => text.to_uppercase().into(),
    }
}

fn check_range(json: &str, range: &pipeline::clean::Range) -> Result<(), String> {
    let number = match json_kind(json) {
        JsonKind::Number => Decimal::parse(json),
        other => return Err(format!("{} is not a number", other.description())),
    };
    let is_in_range = number.as_ref().is_some_and(|number| {
        range.min.as_ref().is_none_or(|from| from <= number)
            && range.max.as_ref().is_none_or(|to| number <= to)
    });
    if is_in_range { Ok(()) } else { Err(format!("{} is not in {range}", abbreviate(json))) }
}

fn check_pattern(json: &str, pattern: &Regex) -> Result<(), String> {
    if json_kind(json) != JsonKind::Text {
        return Err(format!("{} is not text", json_kind(json).description()));
    }
    // The error omits the value, because a later rule may mask it.
    if pattern.is_match(&try_unquote(json)?) { Ok(()) } else { Err(format!("does not match {pattern}")) }
}

fn check_one_of(json: &str, values: &ValueSet) -> Result<(), String> {
    if values.contains(json)? {
        return Ok(());
    }
    Err(format!("{} is not among the {} allowed", abbreviate(json), values.listed_count))
}

fn mask(json: &str, visible_chars: usize) -> Result<String, String> {
    if json_kind(json) == JsonKind::Nested {
        return Err("a list or an object cannot be masked".to_owned());
    }
    let text = try_unquote(json)?;
    let char_count = text.chars().count();
    let suffix_len = if char_count > visible_chars { visible_chars } else { 0 };
    let mut masked_text = "*".repeat(char_count - suffix_len);
    masked_text.extend(text.chars().skip(char_count - suffix_len));
    Ok(quoted(&masked_text))
}

/// Replaces a field's value at the start of an error message with "the value".
fn redact_error(error: String, row: &Row, path: &FieldPath) -> String {
    let Ok(Some(json)) = row.get(path) else { return error };
    let unquoted = unquote(json).unwrap_or_default();
    let value_prefixes = [format!("`{}` ", abbreviate(&unquoted)), format!("{} ", abbreviate(json))];
    let message_tail = value_prefixes.iter().find_map(|value| error.strip_prefix(value));
    message_tail.map(|message_tail| format!("the value {message_tail}")).unwrap_or(error)
}
