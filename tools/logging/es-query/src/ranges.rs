//! Makes the server compare numbers as numbers, in fields that it has indexed as text.
//!
//! In a keyword or a flattened field, 90 is greater than 500. A runtime field of the same name takes its place for one
//! search, and reads the number from each document's source.
//!
//! <https://www.elastic.co/docs/manage-data/data-store/mapping/define-runtime-fields-in-search-request>

use std::collections::{BTreeMap, BTreeSet};

use cli::{Error, Result};
use http_options::{ApiClient, percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};

const TEXT_TYPES: [&str; 7] =
    ["keyword", "constant_keyword", "wildcard", "text", "match_only_text", "flattened", "flat_object"];

#[derive(Deserialize)]
struct FieldCapabilities {
    indices: Vec<String>,
    /// The types that each field has in these indices. The parts of a flattened field may be absent.
    fields: BTreeMap<String, BTreeMap<String, Value>>,
}

impl FieldCapabilities {
    fn is_text(&self, field: &str) -> bool {
        if !self.fields.contains_key(field) {
            return !self.indices.is_empty();
        }

        // One index may have a type for it, and another only a flattened parent.
        let mut types = with_parents(field).filter_map(|name| self.fields.get(name)).flat_map(BTreeMap::keys);
        types.any(|name| TEXT_TYPES.contains(&name.as_str()))
    }
}

/// Returns `a`, `a.b` and `a.b.c` for `a.b.c`.
fn with_parents(field: &str) -> impl Iterator<Item = &str> {
    field.match_indices('.').map(|(dot, _)| &field[..dot]).chain([field])
}

/// The fields that a query compares with a number, although they are not indexed as numbers.
pub(crate) struct UntypedFields(BTreeSet<String>);

impl UntypedFields {
    /// Requests the types of the fields only if the query has a range of numbers.
    pub(crate) fn find(query: &str, index: &str, client: &ApiClient) -> Result<Self> {
        let mut fields = fields_with_numeric_range(query);
        if fields.is_empty() {
            return Ok(Self(fields));
        }

        let names = fields.iter().flat_map(|field| with_parents(field));
        let names: Vec<_> = names.map(|name| percent_encode(name, "")).collect();
        let path = format!("/{}/_field_caps?fields={}", percent_encode(index, "*,"), names.join(","));
        let capabilities: FieldCapabilities = client.get(&path)?;
        fields.retain(|field| capabilities.is_text(field));
        Ok(Self(fields))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds their runtime fields to the body of a search.
    pub(crate) fn add_to(&self, search: &mut Value) {
        for field in &self.0 {
            search["runtime_mappings"][field] = json!({"type": "double"});
        }
    }

    /// Rewrites the error of a server that has no runtime fields, such as `OpenSearch`.
    pub(crate) fn explain(&self, error: Error) -> Error {
        let is_unsupported =
            error.http_status() == Some(400) && error.to_string().contains("[runtime_mappings]");
        match self.0.first() {
            Some(field) if is_unsupported => Error::invalid(
                format!("comparing {field}"),
                "it has no numeric type, and this server would compare text",
            )
            .hint("filter the output with jq, or add the field to `fields` of es-setup(1)"),
            _ => error,
        }
    }
}

/// Returns the fields of terms such as `ms:>500`, `ms:[1 TO *]` and `ms:(>1 AND <5)`.
fn fields_with_numeric_range(query: &str) -> BTreeSet<String> {
    let query = without_phrases(query);
    let mut fields = BTreeSet::new();
    for (colon, _) in query.match_indices(':') {
        let value = query[colon + 1..].trim_start();
        let has_range = match value.strip_prefix('(') {
            Some(group) => {
                let terms = group.split(')').next().unwrap_or_default();
                terms.char_indices().any(|(start, _)| starts_with_numeric_range(&terms[start..]))
            }
            None => starts_with_numeric_range(value),
        };

        let word = query[..colon].rsplit(|c: char| c.is_whitespace() || c == '(').next().unwrap_or_default();
        let field = word.trim_start_matches(['+', '-', '!']).replace('\\', "");
        if has_range && !field.is_empty() && !field.contains('*') {
            fields.insert(field);
        }
    }
    fields
}

/// Removes the text between quotes, and keeps the quotes.
fn without_phrases(query: &str) -> String {
    let unescaped = query.replace(r"\\", "").replace(r#"\""#, "");
    let outside: Vec<_> = unescaped.split('"').step_by(2).collect();
    outside.join(r#""""#)
}

fn starts_with_numeric_range(value: &str) -> bool {
    if let Some(rest) = value.strip_prefix(['<', '>']) {
        let mut words = rest.trim_start_matches('=').split(|c: char| c.is_whitespace() || ")^".contains(c));
        return words.next().is_some_and(is_number);
    }

    let Some(rest) = value.strip_prefix(['[', '{']) else { return false };
    let range = rest.split([']', '}']).next().unwrap_or_default();
    let bounds: Vec<_> = range.split_whitespace().filter(|word| !["TO", "*"].contains(word)).collect();
    !bounds.is_empty() && bounds.into_iter().all(is_number)
}

fn is_number(word: &str) -> bool {
    word.replace('\\', "").parse().is_ok_and(f64::is_finite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_fields_that_are_compared_with_numbers() {
        for (query, expected) in [
            ("app.ms:>500", "app.ms"),
            ("error AND (-app.took-ms:<=0.5 OR +b:>=\\-3)", "app.took-ms b"),
            ("a:[1 TO 20] b:{* TO 1e3] c: >7", "a b c"),
            ("a:(5 OR >=10) b:(x OR y) c:7", "a"),
            (r#"message:"a:>5 \" b:>5" c:>5"#, "c"),
            (r#"a:>"5" b:["1" TO "5"] c:[* TO *] d:[1 TO z] e:>inf"#, ""),
            ("@timestamp:>2026-01-31T12:00:00 app.\\*:>5", ""),
        ] {
            let fields: Vec<_> = fields_with_numeric_range(query).into_iter().collect();
            assert_eq!(fields.join(" "), expected, "{query}");
        }
    }
}
