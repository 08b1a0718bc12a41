//! Makes the Kafka Connect `schema` of a Debezium record follow the rules, and tells which columns are decimals in
//! Base64. A reader decodes each column by that schema, so it must describe the cleaned values.

use message::change::ENVELOPE_FIELDS;
use pipeline::clean::{Cast, FieldPath, Rule};
use serde_json::{Value, json};

use crate::columns::column_in;
use crate::row::Row;

/// The effect of one step on the top-level columns.
#[derive(Clone, Debug)]
enum Edit {
    /// Pairs of a source and a target, which apply at once, so that two columns can swap their names.
    Move { pairs: Vec<(String, String)>, keeps_sources: bool },
    /// The new type of each column.
    Retype { types: Vec<(String, Value)>, adds_columns: bool },
}

/// Rewrites schemas. It keeps the last result, since the schema repeats in each record.
#[derive(Clone, Debug)]
pub(crate) struct SchemaRewriter {
    /// One edit for each step.
    edits: Vec<Edit>,
    last_schema: String,
    /// The last schema after the rules; `None` if they do not change it.
    rewritten: Option<String>,
    /// The schemas of the decimal columns before each step, and after the last.
    decimals: Vec<Vec<Value>>,
}

impl SchemaRewriter {
    pub(crate) fn new<'a>(rules: impl Iterator<Item = &'a Rule>) -> Self {
        let edits = rules.map(Edit::of).collect();
        Self { edits, last_schema: String::new(), rewritten: None, decimals: Vec::new() }
    }

    /// Takes the schema of the next record's envelope or key.
    pub(crate) fn load(&mut self, schema: Option<&str>) {
        let text = schema.unwrap_or_default();
        if text == self.last_schema {
            return;
        }

        text.clone_into(&mut self.last_schema);
        let original: Value = serde_json::from_str(text).unwrap_or_default();
        let mut schema = original.clone();
        self.decimals = vec![decimal_columns(&mut schema)];

        for edit in &self.edits {
            let is_key = !has_row_images(&schema);
            for columns in column_lists(&mut schema) {
                edit.apply(columns, is_key);
            }
            self.decimals.push(decimal_columns(&mut schema));
        }
        self.rewritten = if schema == original { None } else { Some(schema.to_string()) };
    }

    /// Returns the schemas of the columns that are decimals before the step with this index.
    pub(crate) fn decimals_before(&self, step_index: usize) -> &[Value] {
        self.decimals.get(step_index).map_or(&[], Vec::as_slice)
    }

    /// Rewrites the `schema` field of the object that has a `payload`.
    pub(crate) fn rewrite(&mut self, wrapper: &mut Row) {
        self.load(wrapper.field("schema"));
        if let Some(schema) = &self.rewritten {
            wrapper.set_field("schema", schema.clone());
        }
    }
}

impl Edit {
    fn of(rule: &Rule) -> Self {
        let text = |path| Some((column_name(path)?, json!({"type": "string"})));
        let types = match rule {
            Rule::Rename(names) | Rule::Copy(names) => {
                let keeps_sources = matches!(rule, Rule::Copy(_));
                let pair = |(left, right)| {
                    let (source, target) = if keeps_sources { (right, left) } else { (left, right) };
                    Some((whole_column(source)?, whole_column(target)?))
                };
                return Self::Move { pairs: names.iter().filter_map(pair).collect(), keeps_sources };
            }
            Rule::Mask(ends) => ends.keys().filter_map(text).collect(),
            Rule::Hash(hash) => hash.fields.iter().filter_map(text).collect(),
            Rule::Format(templates) => templates.keys().filter_map(text).collect(),
            Rule::Cast(casts) => casts
                .iter()
                .filter_map(|(path, cast)| Some((column_name(path)?, connect_type(cast)?)))
                .collect(),
            _ => Vec::new(),
        };

        // A template with fields of the envelope writes to the envelope.
        let is_in_envelope = |path: &&FieldPath| {
            ENVELOPE_FIELDS.contains(&path.top_level_name()) || column_in("after", path).is_some()
        };
        let adds_columns = matches!(rule, Rule::Format(_)) && !rule.fields().iter().any(is_in_envelope);
        Self::Retype { types, adds_columns }
    }

    fn apply(&self, columns: &mut Vec<Value>, is_key: bool) {
        match self {
            Self::Move { keeps_sources: true, .. } if is_key => {}
            Self::Move { pairs, keeps_sources } => {
                let moved_column = |(source, target): &(String, String)| {
                    let mut column = columns.iter().find(|column| column["field"] == **source)?.clone();
                    column["field"] = Value::from(&**target);
                    Some(column)
                };
                let moved: Vec<_> = pairs.iter().filter_map(moved_column).collect();
                columns.retain(|column| {
                    let is_source = pairs.iter().any(|(source, _)| column["field"] == **source);
                    (*keeps_sources || !is_source) && moved.iter().all(|new| new["field"] != column["field"])
                });
                columns.extend(moved);
            }
            Self::Retype { types, adds_columns } => {
                for (name, new_type) in types {
                    let mut new_column = new_type.clone();
                    (new_column["field"], new_column["optional"]) = (Value::from(&**name), Value::from(true));
                    match columns.iter_mut().find(|column| column["field"] == **name) {
                        Some(column) if has_type(column, new_type) => {}
                        Some(column) => *column = new_column,
                        None if *adds_columns && !is_key => columns.push(new_column),
                        None => {}
                    }
                }
            }
        }
    }
}

/// Returns the column that a path names as a whole, as `card` or `after.card`.
fn column_name(path: &FieldPath) -> Option<String> {
    whole_column(column_in("after", path).as_ref().unwrap_or(path))
}

fn whole_column(path: &FieldPath) -> Option<String> {
    if !path.nested_names().is_empty() {
        return None;
    }
    Some(path.top_level_name().to_owned())
}

/// Returns the type that a cast gives. Kafka Connect has none for a decimal without a scale.
fn connect_type(cast: &Cast) -> Option<Value> {
    Some(match cast {
        Cast::Int => json!({"type": "int64"}),
        Cast::Bool => json!({"type": "boolean"}),
        Cast::Text => json!({"type": "string"}),
        Cast::Timestamp(_) => {
            json!({"type": "string", "name": "io.debezium.time.ZonedTimestamp", "version": 1})
        }
        Cast::Decimal(digits) => {
            let (precision, scale) = (*digits)?;
            let parameters =
                json!({"scale": scale.to_string(), "connect.decimal.precision": precision.to_string()});
            json!({"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "version": 1, "parameters": parameters})
        }
    })
}

fn has_type(column: &Value, wanted: &Value) -> bool {
    let mut parameters = wanted["parameters"].as_object().into_iter().flatten();
    column["type"] == wanted["type"]
        && column["name"] == wanted["name"]
        && parameters.all(|(name, value)| column["parameters"][name] == *value)
}

fn is_row_image(field: &Value) -> bool {
    (field["field"] == "before" || field["field"] == "after") && field["fields"].is_array()
}

fn has_row_images(schema: &Value) -> bool {
    schema["fields"].as_array().is_some_and(|fields| fields.iter().any(is_row_image))
}

/// Returns the columns of `before` and of `after` in the schema of an envelope, or those in the schema of a key.
fn column_lists(schema: &mut Value) -> Vec<&mut Vec<Value>> {
    let is_envelope = has_row_images(schema);
    let Some(fields) = schema.get_mut("fields").and_then(Value::as_array_mut) else { return Vec::new() };
    if !is_envelope {
        return vec![fields];
    }
    let images = fields.iter_mut().filter(|field| is_row_image(field));
    images.filter_map(|image| image.get_mut("fields")?.as_array_mut()).collect()
}

fn decimal_columns(schema: &mut Value) -> Vec<Value> {
    let columns = column_lists(schema).into_iter().next().into_iter().flatten();
    columns.filter(|column| message::change::is_decimal(column)).map(|column| column.clone()).collect()
}
