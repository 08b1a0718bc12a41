//! Applies one rule to one row.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use pipeline::clean::{Cast, Decimal, FieldPath, Rule, Segment, Template};
use regex::Regex;
use ring::hmac;

use crate::cast::{self, abbreviate};
use crate::dedupe::DedupeState;
use crate::expression::JqExpression;
use crate::hidden;
use crate::mask_guard::{ColumnEvidence, MaskGuard};
use crate::row::{JsonKind, Row, json_kind, quoted, try_unquote, unquote};
use crate::schema::Schema;
use crate::value_set::ValueSet;

/// The reason why a row is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The offending field; `None` if the error concerns the whole row.
    pub field: Option<String>,
    /// The reason, without a value that a rule hides.
    pub error: String,
    /// The name of the violated rule; `None` if the line could not be parsed as a row.
    pub rule: Option<&'static str>,
}

impl Violation {
    pub(crate) fn in_row(error: impl Into<String>) -> Self {
        Self { field: None, error: error.into(), rule: None }
    }

    pub(crate) fn in_field(path: &FieldPath, error: impl Into<String>) -> Self {
        Self { field: Some(path.to_string()), error: error.into(), rule: None }
    }
}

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

    /// Lets the guard of a `mask`, `hash` or `drop` step look for its field in a row.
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
            (_, [path]) => Violation { error: hidden::redact_error(violation.error, row, path), ..violation },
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

/// Builds the deduplication key from the given fields, normalizing the notation of numbers and string
/// escapes. Returns `None` if a field is missing or null: as in SQL, null is equal to nothing.
pub(crate) fn dedupe_key(row: &Row, paths: &[FieldPath]) -> Result<Option<String>, Violation> {
    let mut key_text = String::new();
    for path in paths {
        let Some(json) = row.get_non_null(path)? else { return Ok(None) };
        match unquote(json).filter(|_| json.contains('\\')) {
            None if json_kind(json) == JsonKind::Number => {
                key_text.push_str(&values::number::canonical(json));
            }
            Some(unescaped) => key_text.push_str(&quoted(&unescaped)),
            None => key_text.push_str(json),
        }
        // A line feed separates the values: no scalar contains an unescaped one.
        let _ = writeln!(key_text);
    }

    Ok(Some(key_text))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cleaner::Cleaner;

    const NOW: &str = "2026-06-01T00:00:00";

    pub(crate) fn cleaner(rules: &str) -> Cleaner {
        let rules = pipeline::clean::parse(rules).unwrap_or_else(|problems| panic!("{problems:?}"));
        let load_key = |_: &pipeline::clean::Hash| Ok(hmac::Key::new(hmac::HMAC_SHA256, b"key"));
        let mut cleaner = Cleaner::compile(&rules, load_key).unwrap();
        cleaner.set_now(NOW.parse().unwrap());
        cleaner
    }

    /// Cleans a line. Returns the resulting row, `filtered`, or the reason for its rejection.
    pub(crate) fn clean_line(cleaner: &mut Cleaner, line: &str) -> String {
        let mut row = Row::parse(line.as_bytes()).unwrap();
        match cleaner.clean(&mut row) {
            Ok(Verdict::Passed) => {
                let mut out = Vec::new();
                row.write(&mut out);
                String::from_utf8(out).unwrap().trim_end().to_owned()
            }
            Ok(Verdict::Filtered) => "filtered".to_owned(),
            Err(Violation { field, error, rule }) => {
                format!("{}: {}: {error}", rule.unwrap_or_default(), field.unwrap_or_default())
            }
        }
    }

    pub(crate) fn apply_rules(rules: &str, line: &str) -> String {
        clean_line(&mut cleaner(rules), line)
    }

    #[test]
    fn requires_keeps_drops_and_renames_fields() {
        assert_eq!(apply_rules("require: [a]", r#"{"b":1}"#), "require: a: missing");
        assert_eq!(apply_rules("require: [a]", r#"{"a":null}"#), "require: a: null");
        assert_eq!(apply_rules("require: [a]", r#"{"a":""}"#), "require: a: empty");
        assert_eq!(apply_rules("require: [a]", r#"{"a":0}"#), r#"{"a":0}"#);
        assert_eq!(apply_rules("keep: [c, a]", r#"{"a":1,"b":2,"c":3}"#), r#"{"a":1,"c":3}"#);
        assert_eq!(apply_rules("drop: [b]", r#"{"a":1,"b":2}"#), r#"{"a":1}"#);
        assert_eq!(apply_rules("rename: {a: b, b: a}", r#"{"a":1,"b":2}"#), r#"{"b":1,"a":2}"#);
        assert_eq!(
            apply_rules("rename: {a: b}", r#"{"a":1,"b":2}"#),
            "rename: b: another field has this name already"
        );
        assert_eq!(apply_rules("rename: {x: b}", r#"{"b":2}"#), r#"{"b":2}"#);
    }

    #[test]
    fn copies_formats_and_defaults_fields() {
        assert_eq!(apply_rules("copy: {b: a, a: b}", r#"{"a":1.0,"b":[2]}"#), r#"{"a":[2],"b":1.0}"#);
        assert_eq!(apply_rules("copy: {b: x}", r#"{"a":1}"#), r#"{"a":1}"#);
        let format_rule = r#"format: {n: "{first} {{{last}}}"}"#;
        assert_eq!(
            apply_rules(format_rule, r#"{"first":"A\"","last":null}"#),
            r#"{"first":"A\"","last":null,"n":"A\" {}"}"#
        );
        assert_eq!(apply_rules("default: {a: x, b: 1}", r#"{"a":null}"#), r#"{"a":"x","b":1}"#);
    }

    #[test]
    fn trims_and_changes_the_case_of_strings_only() {
        assert_eq!(apply_rules("trim: [a, b]", r#"{"a":" x\t","b":1}"#), r#"{"a":"x","b":1}"#);
        assert_eq!(
            apply_rules("[lower: [a], upper: [b]]", r#"{"a":"ÄB","b":"ß"}"#),
            r#"{"a":"äb","b":"SS"}"#
        );
        assert_eq!(apply_rules("trim: [a]", r#"{"a":"\ud800"}"#), "trim: a: an invalid escape in its text");
    }

    #[test]
    fn checks_compare_exactly() {
        let range = "range: {a: \"0..10.5\"}";
        assert_eq!(apply_rules(range, r#"{"a":10.500}"#), r#"{"a":10.500}"#);
        assert_eq!(
            apply_rules(range, r#"{"a":10.5000000000000000000001}"#),
            "range: a: 10.5000000000000000000001 is not in 0..10.5"
        );
        assert_eq!(apply_rules(range, r#"{"a":"5"}"#), "range: a: text is not a number");
        assert_eq!(
            apply_rules("match: {a: '^[a-z]+$'}", r#"{"a":"a1"}"#),
            "match: a: does not match ^[a-z]+$"
        );

        let one_of = "one_of: {a: [x, 1, true]}";
        for valid in [r#"{"a":"x"}"#, r#"{"a":1.0}"#, r#"{"a":true}"#, r#"{"b":"y"}"#, r#"{"a":null}"#] {
            assert_eq!(apply_rules(one_of, valid), valid);
        }
        for invalid in [r#"{"a":"1"}"#, r#"{"a":2}"#, r#"{"a":false}"#, r#"{"a":["x"]}"#] {
            assert!(apply_rules(one_of, invalid).starts_with("one_of: a: "), "{invalid}");
        }
    }

    #[test]
    fn masks_and_hashes_values() {
        assert_eq!(apply_rules("mask: {a: 4}", r#"{"a":"1234567é"}"#), r#"{"a":"****567é"}"#);
        assert_eq!(apply_rules("mask: {a: 4}", r#"{"a":"123"}"#), r#"{"a":"***"}"#);
        assert_eq!(apply_rules("mask: {a: 2}", r#"{"a":12345}"#), r#"{"a":"***45"}"#);
        // The test vector from Wikipedia's article on HMAC.
        let hashed_row =
            apply_rules("hash: {fields: [a]}", r#"{"a":"The quick brown fox jumps over the lazy dog"}"#);
        assert!(
            hashed_row.contains("f7bc83f430538424b13298e6aa6fb143ef4d59a14946175997479dbc2d1a3cd8"),
            "{hashed_row}"
        );
    }

    #[test]
    fn filters_rows_by_value_and_by_age() {
        assert_eq!(apply_rules("discard: {a: [test]}", r#"{"a":"test"}"#), "filtered");
        assert_eq!(apply_rules("discard: {a: [test]}", r#"{"a":"live"}"#), r#"{"a":"live"}"#);
        assert_eq!(apply_rules("purge: {t: 31d}", r#"{"t":"2026-04-30T23:59:59Z"}"#), "filtered");
        assert_eq!(
            apply_rules("purge: {t: 31d}", r#"{"t":"2026-05-01T00:00:00Z"}"#),
            r#"{"t":"2026-05-01T00:00:00Z"}"#
        );
        assert_eq!(
            apply_rules("purge: {t: 31d}", r#"{"t":"old"}"#),
            "purge: t: not a time in RFC 3339 format"
        );
    }

    #[test]
    fn dedupe_filters_recent_keys_but_ignores_rejected_rows() {
        let mut cleaner = cleaner("[dedupe: {key: [id], last: 2}, cast: {n: int}]");
        let mut clean = |line: &str| clean_line(&mut cleaner, line);
        assert!(clean(r#"{"id":"\u0061","n":"x"}"#).starts_with("cast"));
        assert_eq!(clean(r#"{"id":"a"}"#), r#"{"id":"a"}"#);
        assert_eq!(clean(r#"{"id":"\u0061"}"#), "filtered");
        assert_eq!(clean(r#"{"id":"b"}"#), r#"{"id":"b"}"#);
        assert_eq!(clean(r#"{"id":"c"}"#), r#"{"id":"c"}"#);
        assert_eq!(clean(r#"{"id":"a"}"#), r#"{"id":"a"}"#);
        assert_eq!(clean(r#"{"id":7}"#), r#"{"id":7}"#);
        assert_eq!(clean(r#"{"id":7.0}"#), "filtered");
    }

    #[test]
    fn rows_with_an_incomplete_key_are_not_duplicates() {
        let mut cleaner = cleaner("dedupe: {key: [shop, voucher], last: 9}");
        for row in [r#"{"shop":"N","n":1}"#, r#"{"shop":"N","voucher":null,"n":1}"#, r#"{"n":1}"#] {
            assert_eq!([row; 2].map(|row| clean_line(&mut cleaner, row)), [row; 2]);
        }
        let complete_row = r#"{"shop":"N","voucher":"v"}"#;
        assert_eq!([complete_row; 2].map(|row| clean_line(&mut cleaner, row)), [complete_row, "filtered"]);
    }

    #[test]
    fn every_rule_supports_nested_fields() {
        let row = r#"{"id":1,"m":{"a":" X ","b":{"c":"1234567"},"t":"2026-04-01T00:00:00Z"}}"#;
        let assert_nested = |rule: &str, expected: &str| {
            let cleaned_row = apply_rules(rule, row);
            assert_eq!(cleaned_row, format!(r#"{{"id":1,"m":{expected}}}"#), "{rule}");
        };
        assert_eq!(apply_rules("require: [m.b.c, /m/a]", row), row);
        assert_eq!(apply_rules("require: [m.x.y]", row), "require: m.x.y: missing");
        assert_eq!(apply_rules("keep: [m.b.c]", row), r#"{"m":{"b":{"c":"1234567"}}}"#);

        assert_eq!(apply_rules("keep: [m.b, m, id.x]", row), row.replacen("\"id\":1,", "", 1));
        assert_nested("drop: [m.b, m.t, m.x]", r#"{"a":" X "}"#);
        assert_nested("trim: [m.a]", r#"{"a":"X","b":{"c":"1234567"},"t":"2026-04-01T00:00:00Z"}"#);
        assert_nested("[keep: [id, m.b], cast: {m.b.c: int}]", r#"{"b":{"c":1234567}}"#);
        assert_nested("[keep: [id, m.b], mask: {m.b.c: 2}]", r#"{"b":{"c":"*****67"}}"#);
        assert_nested(
            "[keep: [id, m.b], default: {m.b.c: x, m.b.d: 1, m.e.f: true}]",
            r#"{"b":{"c":"1234567","d":1},"e":{"f":true}}"#,
        );

        assert_nested("[keep: [id, m.b], copy: {m.c: m.b.c}]", r#"{"b":{"c":"1234567"},"c":"1234567"}"#);
        assert_nested("[keep: [id, m.b], rename: {m.b.c: m.b.d}]", r#"{"b":{"d":"1234567"}}"#);
        assert_eq!(
            apply_rules("[keep: [id, m.b], rename: {m.b.c: c, id: /m/b/id}]", row),
            r#"{"m":{"b":{"id":1}},"c":"1234567"}"#
        );
        assert_eq!(apply_rules("rename: {id: m.a}", row), "rename: m.a: another field has this name already");
        assert_eq!(
            apply_rules("[format: {x.y: '{m.a}|{m.b.c}'}, keep: [x]]", row),
            r#"{"x":{"y":" X |1234567"}}"#
        );

        assert_eq!(apply_rules("range: {m.b.c: '0..'}", row), "range: m.b.c: text is not a number");
        assert_eq!(apply_rules("discard: {m.b.c: ['1234567']}", row), "filtered");
        assert_eq!(apply_rules("purge: {m.t: 31d}", row), "filtered");
        assert_eq!(apply_rules("default: {id.x: 1}", row), "default: id.x: its parent is not an object");
        assert_eq!(
            apply_rules("mask: {m.a: 0}", r#"{"m":{"a":"1","a":"2"}}"#),
            "mask: m.a: a name in its path occurs twice"
        );

        assert_eq!(
            apply_rules("[hash: {fields: [m.b.c]}, rename: {m.b.c: h}, keep: [h]]", row),
            apply_rules("hash: {fields: [h]}", r#"{"h":"1234567"}"#)
        );
        assert_eq!(
            apply_rules("trim: [/a.b, a.b]", r#"{"a.b":" x ","a":{"b":" y "}}"#),
            r#"{"a.b":"x","a":{"b":"y"}}"#
        );
    }

    #[test]
    fn jq_transforms_or_filters_a_row() {
        assert_eq!(
            apply_rules("jq: '.n += 1 | del(.x)'", r#"{"n":1,"x":0,"d":1.50}"#),
            r#"{"n":2,"d":1.50}"#
        );
        assert_eq!(apply_rules("jq: 'select(.n > 1)'", r#"{"n":1}"#), "filtered");
        assert_eq!(apply_rules("[jq: '{a: .b}', require: [a]]", r#"{"b":"é"}"#), r#"{"a":"é"}"#);
        assert_eq!(
            apply_rules("jq: '.n'", r#"{"n":1}"#),
            "jq: : not a JSON object: invalid type: integer `1`, expected a JSON object at byte 1"
        );

        assert_eq!(apply_rules("jq: '., .'", r#"{"n":1}"#), "jq: : it returns more than one value");
        assert_eq!(apply_rules("jq: '.n + 1'", r#"{"n":"x"}"#), "jq: : cannot calculate \"x\" + 1");
        assert_eq!(apply_rules("jq: '{a: nan}'", r#"{"n":1}"#), "jq: : expected value at byte 6");
        assert_eq!(
            apply_rules("jq: '[limit(3; repeat(1))] | last(repeat(.))'", "{}"),
            "jq: : takes more than 100000 steps"
        );
    }

    #[test]
    fn dedupe_filters_a_key_repeated_within_the_time_window() {
        let mut cleaner = cleaner("dedupe: {key: [m.id], within: 10m, time: m.at}");
        let mut is_filtered = |id: u32, time: &str| {
            let out = clean_line(&mut cleaner, &format!(r#"{{"m":{{"id":{id},"at":{time}}}}}"#));
            out == "filtered"
        };
        assert!(!is_filtered(1, "\"2026-01-01T00:00:00Z\""));
        assert!(!is_filtered(2, "\"2026-01-01T00:00:00Z\""));
        assert!(is_filtered(1, "\"2026-01-01T01:10:00+01:00\""));

        assert!(!is_filtered(1, "\"2026-01-01T00:10:00.001Z\""));
        assert!(!is_filtered(1, "null") && !is_filtered(1, "null"));
        assert!(!cleaner.has_dedupe_overflowed());
        assert!(
            clean_line(&mut cleaner, r#"{"m":{"id":1,"at":"x"}}"#).starts_with("dedupe: m.at: not a time")
        );
    }

    #[test]
    fn rejects_an_invalid_time_format_at_startup() {
        let rules = pipeline::clean::parse("cast: {a: 'timestamp:dd.mm.yyyy'}").unwrap();
        let load_key = |_: &pipeline::clean::Hash| unreachable!();
        assert_eq!(Cleaner::compile(&rules, load_key).unwrap_err().status(), 2);
    }
}
