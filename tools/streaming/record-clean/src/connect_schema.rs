//! Makes the `schema` of a Debezium record follow `rename` and `copy`. A reader needs it to decode a column, such as
//! a decimal in Base64.

use pipeline::clean::{FieldPath, Rule};
use serde_json::Value;

use crate::row::Row;

/// Rewrites schemas. It keeps the last result, since the schema repeats in each record.
#[derive(Debug)]
pub(crate) struct SchemaRewriter {
    /// For each rule, its pairs of a source and a target among the top-level columns, and whether the sources stay.
    moves: Vec<(Vec<(String, String)>, bool)>,
    last_schema: String,
    last_result: Option<String>,
}

impl SchemaRewriter {
    pub(crate) fn new<'a>(rules: impl Iterator<Item = &'a Rule>) -> Self {
        let mut moves = Vec::new();
        for rule in rules {
            let (Rule::Rename(names) | Rule::Copy(names)) = rule else { continue };
            let is_copy = matches!(rule, Rule::Copy(_));
            let is_column = |path: &FieldPath| path.nested_names().is_empty();
            let pairs = names.iter().filter(|(left, right)| is_column(left) && is_column(right));
            let pairs = pairs.map(|(left, right)| if is_copy { (right, left) } else { (left, right) });
            let name = |path: &FieldPath| path.top_level_name().to_owned();
            moves.push((pairs.map(|(source, target)| (name(source), name(target))).collect(), is_copy));
        }
        Self { moves, last_schema: String::new(), last_result: None }
    }

    /// Rewrites the `schema` field of the object that has a `payload`.
    pub(crate) fn rewrite(&mut self, wrapper: &mut Row) {
        let Some(schema) = wrapper.field("schema").filter(|_| !self.moves.is_empty()) else { return };
        if schema != self.last_schema {
            self.last_result = self.moved(schema);
            schema.clone_into(&mut self.last_schema);
        }
        if let Some(result) = &self.last_result {
            wrapper.set_field("schema", result.clone());
        }
    }

    /// Returns the schema after the rules; `None` if they name none of its columns.
    fn moved(&self, schema: &str) -> Option<String> {
        let (mut schema, mut has_changed): (Value, _) = (serde_json::from_str(schema).ok()?, false);
        let images = schema.get_mut("fields")?.as_array_mut()?.iter_mut();
        for image in images.filter(|image| image["field"] == "before" || image["field"] == "after") {
            let columns = image.get_mut("fields")?.as_array_mut()?;
            for (pairs, is_copy) in &self.moves {
                // The pairs of one rule apply at once, so that two columns can swap their names.
                let moved_column = |(source, target): &(String, String)| {
                    let mut column = columns.iter().find(|column| column["field"] == **source)?.clone();
                    column["field"] = Value::from(&**target);
                    Some(column)
                };
                let moved: Vec<_> = pairs.iter().filter_map(moved_column).collect();
                columns.retain(|column| {
                    let is_source = pairs.iter().any(|(source, _)| column["field"] == **source);
                    (*is_copy || !is_source) && moved.iter().all(|new| new["field"] != column["field"])
                });
                has_changed |= !moved.is_empty();
                columns.extend(moved);
            }
        }
        has_changed.then(|| schema.to_string())
    }
}
