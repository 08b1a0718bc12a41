//! Creates the target table, and adds and widens its columns, by the types that the source declares.

use std::collections::{BTreeSet, HashMap};

use database::load::{Column, Session, Target, ValueType, quote_identifier};
use ndjson::Value;
use records::RowError;
use streaming_records::SourceColumns;

use super::loader::with_db_context;
use super::value::fits;

/// The extent to which the table follows its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Extent {
    /// The table stays as it is.
    Nothing,
    /// Columns are added. A value that does not fit an existing one is a bad row.
    Add,
    AddAndWiden,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ColumnChange {
    Add(Column),
    Retype(Column),
}

impl ColumnChange {
    pub(super) fn column(&self) -> &Column {
        let (Self::Add(column) | Self::Retype(column)) = self;
        column
    }

    /// Returns the action of an `ALTER TABLE`.
    pub(super) fn action(&self) -> String {
        let name = quote_identifier(&self.column().name);
        let sql_type = &self.column().sql_type;
        match self {
            Self::Add(_) => format!("ADD COLUMN {name} {sql_type}"),
            Self::Retype(_) => format!("ALTER COLUMN {name} TYPE {sql_type} USING {name}::{sql_type}"),
        }
    }
}

/// Fits the table to the rows that it does not take as it is.
#[derive(Debug)]
pub(super) struct Follower {
    pub(super) extent: Extent,
    /// The types that the source declares; `None` if it declares none.
    pub(super) declared: Option<Vec<(String, String)>>,
    /// The columns that this run has added, each with whether its type is only a placeholder for nulls.
    added: HashMap<String, bool>,
    /// The statements that were run, or would be in a plan.
    pub(super) statements: Vec<String>,
    /// The columns that got a substitute for a value, each with the reason.
    pub(super) substitutions: BTreeSet<(String, &'static str)>,
    /// The number of rows with a substitute.
    pub(super) substituted_rows: u64,
}

impl Follower {
    pub(super) fn new(extent: Extent, declared: Option<Vec<(String, String)>>) -> Self {
        Self {
            extent,
            declared,
            added: HashMap::new(),
            statements: Vec::new(),
            substitutions: BTreeSet::new(),
            substituted_rows: 0,
        }
    }

    /// Returns the changes after which the table takes a row. `record_types` are those of a Debezium schema.
    pub(super) fn fit(
        &mut self,
        target: &Target,
        key: &[String],
        row: &[u8],
        record_types: &[(String, String)],
    ) -> Vec<ColumnChange> {
        let types = if record_types.is_empty() { self.declared.as_deref() } else { Some(record_types) };
        let Some(types) = types.filter(|_| self.extent > Extent::Nothing) else { return Vec::new() };
        let mut fields: Vec<(String, Value)> = Vec::new();
        let is_row =
            ndjson::for_each_field(row, |name, value| fields.push((name.decode().into_owned(), value)))
                .is_ok();
        let has_key =
            key.iter().all(|key| fields.iter().any(|(name, value)| name == key && *value != Value::Null));

        // The server would cut a longer name, so that the next run would not find the column.
        let has_valid_names =
            fields.iter().all(|(name, _)| (1..64).contains(&name.len()) && !name.contains('\0'));
        if !is_row || !has_key || !has_valid_names {
            return Vec::new();
        }

        let mut changes = Vec::new();
        for (name, value) in fields {
            let type_word = types.iter().find(|(column, _)| *column == name).map(|(_, type_word)| type_word);
            let declared = type_word.and_then(|type_word| declared_column(&name, type_word, value));
            let declared = declared.filter(|column| fits(column, value));

            match (target.columns.iter().find(|column| column.name == name), self.added.get(&name)) {
                (None, _) => {
                    let is_placeholder = declared.is_none() && value == Value::Null;
                    changes
                        .push(ColumnChange::Add(declared.unwrap_or_else(|| inferred_column(&name, value))));
                    self.added.insert(name, is_placeholder);
                }
                (Some(column), _) if column.is_generated || fits(column, value) => {}
                // This run has added the column, so its type may change even without `Extent::AddAndWiden`.
                (Some(column), Some(is_placeholder)) => {
                    let wanted = declared.unwrap_or_else(|| inferred_column(&name, value));
                    let takes_any = *is_placeholder || wanted.value_type == ValueType::Text(None);
                    let new_column = widened(column, wanted.value_type).or(takes_any.then_some(wanted));
                    changes.extend(new_column.filter(|column| fits(column, value)).map(ColumnChange::Retype));
                    self.added.insert(name, false);
                }
                (Some(column), None) if self.extent == Extent::AddAndWiden => {
                    // `SQLite` stores any number in a column of any declared size.
                    let any_number = if type_word.is_some() && matches!(value, Value::Number(_)) {
                        Some(ValueType::Decimal(None))
                    } else {
                        None
                    };
                    let wanted = declared.map(|declared| declared.value_type).or(any_number);
                    let new_column = wanted.and_then(|wanted| widened(column, wanted));
                    changes.extend(new_column.filter(|column| fits(column, value)).map(ColumnChange::Retype));
                }
                (Some(_), None) => {}
            }
        }

        changes
    }

    /// Takes the substitutions of one row. Returns the error under which its original is kept, if there are any.
    pub(super) fn note_substitutes(
        &mut self,
        substitutions: &mut BTreeSet<(String, &'static str)>,
    ) -> Option<RowError> {
        let (column, reason) = substitutions.first()?;
        let error = RowError::field(column, "substitute", format!("the value needs a substitute: {reason}"));

        self.substituted_rows += 1;
        self.substitutions.append(substitutions);
        Some(error)
    }

    /// Applies changes to `target`, and with a session to the table. A target without columns is created.
    pub(super) fn alter(
        &mut self,
        session: Option<&Session>,
        target: &mut Target,
        key: &[String],
        changes: &[ColumnChange],
    ) -> cli::Result<()> {
        let table = format!("{}.{}", quote_identifier(&target.schema), quote_identifier(&target.table));
        let statement = if target.columns.is_empty() {
            let definition = |change: &ColumnChange| {
                format!("{} {}", quote_identifier(&change.column().name), change.column().sql_type)
            };
            let key_list = key.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ");
            let primary_key = if key.is_empty() { None } else { Some(format!("PRIMARY KEY ({key_list})")) };
            let items: Vec<_> = changes.iter().map(definition).chain(primary_key).collect();
            format!("CREATE TABLE {table} ({})", items.join(", "))
        } else {
            format!(
                "ALTER TABLE {table} {}",
                changes.iter().map(ColumnChange::action).collect::<Vec<_>>().join(", ")
            )
        };

        if let Some(session) = session {
            let context = format!("schema_changed: {statement}");
            with_db_context(&context, session.execute(&statement))?;
        }

        self.statements.push(statement);
        apply_changes(&mut target.columns, changes);
        Ok(())
    }
}

/// Replaces the retyped columns of a list, and appends the new ones.
pub(super) fn apply_changes(columns: &mut Vec<Column>, changes: &[ColumnChange]) {
    for change in changes {
        match (change, columns.iter_mut().find(|column| column.name == change.column().name)) {
            (ColumnChange::Add(new), _) => columns.push(new.clone()),
            (ColumnChange::Retype(new), Some(column)) => {
                column.sql_type.clone_from(&new.sql_type);
                column.value_type = new.value_type;
            }
            (ColumnChange::Retype(_), None) => {}
        }
    }
}

/// Returns the name of a column, and the type as which its cells in a CSV file are read.
pub(super) fn cell_type(column: &Column) -> Option<(String, String)> {
    if column.is_array {
        return None;
    }

    let type_word = match column.value_type {
        // A guess takes dates in any notation, and leaves `infinity` and amounts with a currency as text.
        ValueType::Date
        | ValueType::Timestamp(_)
        | ValueType::TimestampTz(_)
        | ValueType::Json
        | ValueType::Money(..) => return None,
        ValueType::Bool => "bool",
        ValueType::Int(_) | ValueType::Real(_) | ValueType::Decimal(_) => "decimal",
        _ => "string",
    };
    Some((column.name.clone(), type_word.to_owned()))
}

pub(super) fn new_column(name: &str, sql_type: String, value_type: ValueType) -> Column {
    Column {
        name: name.to_owned(),
        sql_type,
        value_type,
        is_array: false,
        not_null: false,
        has_default: false,
        is_generated: false,
        is_identity: false,
    }
}

fn typed_column(name: &str, value_type: ValueType) -> Column {
    let sql_type = match value_type {
        ValueType::Decimal(Some((precision, scale))) => &format!("numeric({precision},{scale})"),
        ValueType::Decimal(None) => "numeric",
        ValueType::Bool => "boolean",
        ValueType::Int(_) => "bigint",
        ValueType::Real(_) => "double precision",
        ValueType::Timestamp(_) => "timestamp",
        ValueType::TimestampTz(_) => "timestamptz",
        ValueType::Date => "date",
        ValueType::Json => "jsonb",
        ValueType::Uuid => "uuid",
        _ => "text",
    };
    new_column(name, sql_type.to_owned(), value_type)
}

/// Returns the column for a type of `BAREPLANE_COLUMNS`. That does not tell whether a time has a zone, but its
/// value does.
fn declared_column(name: &str, type_word: &str, value: Value) -> Option<Column> {
    // The first 11 bytes are the date and its separator. The date's own `-` is no offset.
    let has_zone = |time: &str| time.get(11..).is_none_or(|clock| clock.contains(['Z', 'z', '+', '-']));
    let value_type = match type_word {
        "bool" => ValueType::Bool,
        "int" => ValueType::Int(8),
        "double" => ValueType::Real(8),
        "decimal" => ValueType::Decimal(None),
        "string" => ValueType::Text(None),
        "timestamp" if value.text().is_some_and(|time| !has_zone(&time)) => ValueType::Timestamp(6),
        "timestamp" => ValueType::TimestampTz(6),
        "date" => ValueType::Date,
        "json" => ValueType::Json,
        _ => {
            let (precision, scale) = type_word.strip_circumfix("decimal(", ')')?.split_once(',')?;
            ValueType::Decimal(Some((precision.trim().parse().ok()?, scale.trim().parse().ok()?)))
        }
    };
    Some(typed_column(name, value_type))
}

/// Returns the columns of a table that holds the rows of a source.
pub(super) fn source_columns(source: &SourceColumns) -> Vec<Column> {
    let column = |(name, type_word): &(String, String)| {
        source_column(name, type_word, source.logical_types.get(name).and_then(serde_json::Value::as_str))
    };
    source.columns.iter().map(column).collect()
}

/// Returns the column for a type and a logical type of `BAREPLANE_COLUMNS`.
pub(super) fn source_column(name: &str, type_word: &str, logical_type: Option<&str>) -> Column {
    match logical_type {
        Some("local-timestamp") => typed_column(name, ValueType::Timestamp(6)),
        Some("uuid") => typed_column(name, ValueType::Uuid),
        _ => declared_column(name, type_word, Value::Null)
            .unwrap_or_else(|| typed_column(name, ValueType::Json)),
    }
}

/// Returns the column that takes all values of the JSON type of `value`.
fn inferred_column(name: &str, value: Value) -> Column {
    let value_type = match value {
        Value::Bool(_) => ValueType::Bool,
        Value::Number(_) => ValueType::Decimal(None),
        Value::Array(_) | Value::Object(_) => ValueType::Json,
        Value::Text(_) | Value::Null | Value::Missing => ValueType::Text(None),
    };
    typed_column(name, value_type)
}

/// Returns a column of the same kind that takes its own values and those of `other`, if there is one.
fn widened(column: &Column, other: ValueType) -> Option<Column> {
    use ValueType::{Decimal, Int, Real, Text, Timestamp, TimestampTz};
    // Only these built-in types are widened. A domain over one of them has another name, and would lose its
    // constraints.
    let names = ["smallint", "integer", "bigint", "numeric", "real", "character varying", "timestamp"];
    let type_name = column.sql_type.split('(').next().unwrap_or_default();
    if column.is_array || !names.contains(&type_name) {
        return None;
    }

    // The digits before and after the point.
    let digits = |value_type| match value_type {
        Int(bytes) => Some((if bytes == 8 { 19 } else { 10 }, 0)),
        Decimal(Some((precision, scale))) => Some((i32::from(precision) - i32::from(scale), scale.max(0))),
        _ => None,
    };
    let value_type = match (column.value_type, other) {
        (Int(_), Int(_)) => Int(8),
        (Int(_) | Decimal(_), Int(_) | Decimal(_) | Real(_)) => {
            Decimal(digits(column.value_type).zip(digits(other)).and_then(|((a, m), (b, n))| {
                let precision = u16::try_from(a.max(b) + i32::from(m.max(n))).ok()?;
                if precision <= 1000 { Some((precision, m.max(n))) } else { None }
            }))
        }
        (Real(_), Real(_)) => Real(8),
        (Text(_), Text(_)) => Text(None),
        (Timestamp(_), Timestamp(_) | TimestampTz(_)) => Timestamp(6),
        (TimestampTz(_), Timestamp(_) | TimestampTz(_)) => TimestampTz(6),
        _ => return None,
    };
    Some(typed_column(&column.name, value_type))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the statements that the rows cause, in a table whose only column is `a`, or that is missing.
    fn statements(existing: Option<(&str, ValueType)>, declared: &str, rows: &[&str]) -> Vec<String> {
        let columns = existing.map(|(sql_type, value_type)| new_column("a", sql_type.to_owned(), value_type));
        let mut target = Target {
            schema: "s".into(),
            table: "t".into(),
            columns: columns.into_iter().collect(),
            is_partitioned: false,
        };

        let mut follower =
            Follower::new(Extent::AddAndWiden, Some(vec![("a".to_owned(), declared.to_owned())]));
        for row in rows {
            let changes = follower.fit(&target, &[], row.as_bytes(), &[]);
            if !changes.is_empty() {
                follower.alter(None, &mut target, &[], &changes).unwrap();
            }
        }
        follower.statements.iter().map(|statement| statement.replace('"', "")).collect()
    }

    #[test]
    fn a_new_column_has_the_declared_type_if_its_value_fits() {
        assert_eq!(
            statements(None, "decimal(8,2)", &[r#"{"a":null}"#]),
            ["CREATE TABLE s.t (a numeric(8,2))"]
        );
        assert_eq!(
            statements(None, "int", &[r#"{"a":"**12","b":1}"#]),
            ["CREATE TABLE s.t (a text, b numeric)"]
        );

        assert_eq!(
            statements(None, "timestamp", &[r#"{"a":"2026-01-01T10:00:00"}"#]),
            ["CREATE TABLE s.t (a timestamp)"]
        );
    }

    #[test]
    fn a_column_that_began_with_nulls_takes_the_type_of_its_first_value() {
        let statements = statements(None, "int", &[r#"{"a":null,"b":null}"#, r#"{"a":"**12","b":1}"#]);
        let expected = "ALTER TABLE s.t ALTER COLUMN a TYPE text USING a::text, ALTER COLUMN b TYPE numeric USING b::numeric";
        assert_eq!(statements[1], expected);
    }

    #[test]
    fn an_existing_column_is_widened_only_when_needed_and_within_its_kind() {
        let money = Some(("numeric(10,2)", ValueType::Decimal(Some((10, 2)))));
        assert!(statements(money, "decimal(9,4)", &[r#"{"a":1.25}"#]).is_empty());
        assert!(statements(money, "decimal(9,4)", &[r#"{"a":1.125}"#])[0].contains("TYPE numeric(12,4)"));
        assert!(statements(money, "decimal(9,2)", &[r#"{"a":1.125}"#])[0].contains("TYPE numeric USING"));
        assert!(statements(money, "string", &[r#"{"a":"n/a"}"#]).is_empty());
        assert!(statements(Some(("quantity", ValueType::Int(2))), "int", &[r#"{"a":70000}"#]).is_empty());
    }
}
