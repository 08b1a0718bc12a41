//! Evaluates jq expressions on rows that lack columns: the key of a delete, or an update without its long
//! values.

use pipeline::clean::FieldPath;

use crate::row::Row;
use crate::violation::Violation;

/// Values that are substituted for an unknown column. A result field that differs between them is unknown
/// too.
const PROBE_VALUES: [&str; 5] = ["null", "\"1\"", "\"22\"", "1", "22"];

#[derive(Debug)]
pub(crate) struct JqExpression {
    pub(crate) filter: jq::Filter,
    /// The filter without its `select` stages, and with assignments that remove their field if they fail.
    non_filtering: jq::Filter,
    /// The fields that the expression appears to read, found by scanning its text.
    pub(crate) paths: Vec<FieldPath>,
    /// The fields that the `select` stages read.
    pub(crate) select_paths: Vec<FieldPath>,
}

impl JqExpression {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let filter = jq::Filter::parse(text)?;
        let stages = split_stages(text);
        let rewritten_stages: Vec<_> = stages.iter().copied().map(without_filtering).collect();
        let non_filtering =
            jq::Filter::parse(&rewritten_stages.join(" | ")).or_else(|_| jq::Filter::parse(text))?;
        let select_paths =
            stages.into_iter().filter(|stage| is_select(stage)).flat_map(find_read_paths).collect();
        Ok(Self { filter, non_filtering, paths: find_read_paths(text), select_paths })
    }

    /// Transforms a row in which the `unknown` columns have no value. Returns the result fields that do not
    /// depend on those columns, and the names of the fields that do.
    pub(crate) fn apply_partial(
        &self,
        row: &Row,
        unknown: &[&str],
    ) -> Result<(Row<'static>, Vec<String>), Violation> {
        let mut probe_results = Vec::new();
        let mut row_json = Vec::new();
        for probe in if unknown.is_empty() { &PROBE_VALUES[..1] } else { &PROBE_VALUES[..] } {
            let mut probe_row = row.clone();
            for name in unknown {
                probe_row.set_field(name, (*probe).to_owned());
            }
            row_json.clear();
            probe_row.write(&mut row_json);
            if let Ok(Some(result)) = self.non_filtering.apply(&row_json) {
                probe_results.push(Row::parse(&result)?.into_owned());
            }
        }

        let Some(mut independent_row) = probe_results.first().cloned() else {
            return Err(Violation::in_row(
                "no result for the row or key of this change, which may lack columns",
            ));
        };

        let mut dependent_fields = Vec::new();
        for field in probe_results.iter().flat_map(|result| &result.fields) {
            let is_constant =
                probe_results.iter().all(|result| result.field(&field.name) == Some(&*field.json));
            if !is_constant && !dependent_fields.iter().any(|name| *name == field.name) {
                dependent_fields.push(field.name.to_string());
            }
        }

        for name in &dependent_fields {
            independent_row.remove(name);
        }
        Ok((independent_row, dependent_fields))
    }
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the characters outside of strings, brackets and `if … end`, with their positions.
fn top_level_chars(text: &str) -> Vec<(usize, char)> {
    let mut positions = Vec::new();
    // The first character of each open construct; `i` stands for `if`.
    let mut open_delimiters = Vec::new();
    let mut chars = text.char_indices();
    while let Some((index, c)) = chars.next() {
        if open_delimiters.last() == Some(&'"') {
            if c == '"' {
                open_delimiters.pop();
            } else if c == '\\' && chars.next().is_some_and(|(_, escaped)| escaped == '(') {
                open_delimiters.push('(');
            }
            continue;
        }

        let is_keyword = |word: &str| {
            text[index..].strip_prefix(word).is_some_and(|rest| !rest.starts_with(is_identifier_char))
                && !text[..index].ends_with(|c| is_identifier_char(c) || c == '.' || c == '$')
        };

        if matches!(c, '"' | '(' | '[' | '{') || is_keyword("if") {
            open_delimiters.push(c);
        } else if matches!(c, ')' | ']' | '}') || open_delimiters.last() == Some(&'i') && is_keyword("end") {
            open_delimiters.pop();
        } else if open_delimiters.is_empty() {
            positions.push((index, c));
        }
    }

    positions
}

/// Splits an expression at its outermost pipes.
fn split_stages(text: &str) -> Vec<&str> {
    let outer_chars = top_level_chars(text);
    // A pipe inside a definition or a comment does not end a stage, so such expressions are not split.
    if outer_chars.iter().any(|(_, c)| matches!(c, ';' | '#')) {
        return vec![text];
    }

    let mut stages = Vec::new();
    let mut start = 0;
    for (index, _) in
        outer_chars.into_iter().filter(|(index, c)| *c == '|' && !text[*index..].starts_with("|="))
    {
        stages.push(text[start..index].trim());
        start = index + 1;
    }

    stages.push(text[start..].trim());
    stages
}

/// Whether the first stage of an expression is `.NAME`.
pub(crate) fn starts_with_field(text: &str, name: &str) -> bool {
    split_stages(text).first().and_then(|stage| stage.strip_prefix('.')) == Some(name)
}

/// Returns the fields of its input that an expression deletes before it changes anything else.
pub(crate) fn deleted_paths(text: &str) -> Vec<FieldPath> {
    let stages = split_stages(text).into_iter().filter(|stage| !is_select(stage));
    stages
        .take_while(|stage| stage.starts_with("del(") && !stage.contains('|'))
        .flat_map(find_read_paths)
        .collect()
}

/// The fields that an expression changes in its input.
#[derive(Debug, Default)]
pub(crate) struct FieldChanges {
    pub(crate) assigned: Vec<FieldPath>,
    pub(crate) deleted: Vec<FieldPath>,
}

/// Returns the changes of an expression whose stages only select rows, or assign or delete named fields. Returns `None`
/// for any other, which may change all fields.
pub(crate) fn field_changes(text: &str) -> Option<FieldChanges> {
    let mut changes = FieldChanges::default();
    for stage in split_stages(text) {
        if stage == "." || is_select(stage) {
            continue;
        }

        if let Some(target) = assignment_target(stage) {
            changes.assigned.push(parse_plain_path(target)?);
        } else {
            let arguments = stage.strip_circumfix("del(", ')')?;
            for argument in arguments.split(',') {
                changes.deleted.push(parse_plain_path(argument.trim())?);
            }
        }
    }

    Some(changes)
}

/// Parses a path such as `.a.b`.
fn parse_plain_path(text: &str) -> Option<FieldPath> {
    let names = text.strip_prefix('.')?;
    if !names.chars().all(|c| is_identifier_char(c) || c == '.') {
        return None;
    }
    names.parse().ok()
}

/// Returns the `.a.b` of a stage such as `.a.b = 1` or `.a.b |= f`.
fn assignment_target(stage: &str) -> Option<&str> {
    let end = stage.find(|c| !is_identifier_char(c) && c != '.').unwrap_or(stage.len());
    let (target, after_target) = stage.split_at(end);
    let operator = after_target.trim_start().trim_start_matches(['|', '+', '-', '*', '/', '%']);

    let is_field = target.len() > 1 && target.starts_with('.');
    let is_assignment = operator.starts_with('=') && !operator.starts_with("==");
    if is_field && is_assignment { Some(target) } else { None }
}

fn is_select(stage: &str) -> bool {
    top_level_chars(stage).into_iter().map(|(_, c)| c).filter(|c| !c.is_whitespace()).eq("select".chars())
}

/// Rewrites a stage so that it cannot drop the row: `select` becomes `.`, and a failed assignment deletes its
/// target.
fn without_filtering(stage: &str) -> String {
    if is_select(stage) {
        return ".".to_owned();
    }
    if let Some(target) = assignment_target(stage) {
        return format!("(. as $__row | try ({stage}) catch ($__row | del({target})))");
    }
    stage.to_owned()
}

/// Finds the fields that an expression reads: `.a.b`, `."a"`, `.["a"]`, `has("a")` and `{a}`.
fn find_read_paths(text: &str) -> Vec<FieldPath> {
    let mut read_paths = Vec::new();
    for (index, _) in text.match_indices(is_identifier_char) {
        let (preceding_text, remaining_text) = text.split_at(index);
        if preceding_text.ends_with(is_identifier_char)
            || remaining_text.starts_with(|c: char| c.is_ascii_digit())
        {
            continue;
        }

        let end = remaining_text.find(|c| !is_identifier_char(c) && c != '.').unwrap_or(remaining_text.len());
        let path = remaining_text[..end].trim_end_matches('.');
        let following_text = remaining_text[end..].trim_start();
        let before_dot = [".", ".\"", ".[\""].iter().find_map(|opening| preceding_text.strip_suffix(opening));
        let is_assigned =
            !path.contains('.') && following_text.starts_with('=') && !following_text.starts_with("==");
        let is_read = before_dot
            .is_some_and(|start| !start.ends_with(|c| is_identifier_char(c) || matches!(c, ']' | ')' | '?')))
            || preceding_text.ends_with("has(\"")
            || preceding_text.trim_end().ends_with(['{', ',']) && following_text.starts_with([',', '}']);

        let is_entry = matches!(path, "key" | "value") && text.contains("_entries");
        if is_read && !is_assigned && !is_entry {
            read_paths.extend(path.parse::<FieldPath>());
        }
    }

    read_paths
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn apply_partial(expression: &str, row: &str, unknown: &[&str]) -> (String, Vec<String>) {
        let row = Row::parse(row.as_bytes()).unwrap();
        let (independent, dependent) =
            JqExpression::parse(expression).unwrap().apply_partial(&row, unknown).unwrap();
        (independent.json(), dependent)
    }

    #[test]
    fn finds_the_fields_that_an_expression_reads() {
        let read_paths =
            |text: &str| find_read_paths(text).iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(read_paths(r#"select(.op != "after") | .after.id"#), ["op", "after.id"]);
        assert_eq!(read_paths(r#"{a, b: .["c"], d} | .e = 1.5 | has("f")"#), ["a", "c", "d", "f"]);
        assert!(read_paths("with_entries(select(.value))").is_empty());
    }

    #[test]
    fn only_the_outermost_pipes_end_a_stage() {
        assert_eq!(
            split_stages(r#"select(.a | not) | .b |= "\(1 | .)|" | if .end then . | . else . end"#),
            ["select(.a | not)", r#".b |= "\(1 | .)|""#, "if .end then . | . else . end"]
        );
        assert_eq!(split_stages("def f: . | .; f | f").len(), 1);
    }

    #[test]
    fn a_result_that_depends_on_an_unknown_column_is_unknown() {
        let key_row = r#"{"id":7}"#;
        assert_eq!(apply_partial("select(.n > 5) | .total = .n * 2", key_row, &["n"]).0, key_row);
        assert_eq!(
            apply_partial(
                "{key: .id, name: (.name | ascii_downcase), n: (.name | length)}",
                key_row,
                &["name"]
            ),
            (r#"{"key":7}"#.to_owned(), vec!["name".to_owned(), "n".to_owned()])
        );
        let without_card = r#"select(.live) | with_entries(select(.key != "card"))"#;
        assert_eq!(apply_partial(without_card, r#"{"id":7,"card":"1"}"#, &["live"]).0, key_row);
    }

    proptest! {
        #[test]
        fn no_text_makes_the_scanner_panic(text in r#"([.|"\\(){}\[\], =é1]|if|end|select){0,24}"#) {
            let _ = (find_read_paths(&text), split_stages(&text).into_iter().map(without_filtering).count());
        }
    }
}
