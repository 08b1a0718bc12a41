//! Maps rows to a table's fields, to Parquet columns and to partitions.

use std::sync::Arc;

use crate::iceberg_spec::{Field, Literal, PartitionSpec, Transform, Type};
use ndjson::Value;
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::{ColumnPath, Type as Node};
use typed_json::parse;
use values::time::TimestampParser;

use super::{Result, unsupported};
use crate::cell::Cell;
use crate::column_chunk::KEY_PAGE_ROWS;
use crate::columns::RowGroupBuffer;
use crate::iceberg_fields::mapping::column_type;
use crate::iceberg_fields::primitive::{has_text_form, parse_json, parse_text, to_cell};
use crate::iceberg_fields::shred;
use crate::{Column, ColumnType, InvalidRow, Schema};

/// The values of a file's partition fields; `None` stands for null.
pub(super) type PartitionKey = Vec<Option<Literal>>;

/// The schema and partition spec with which files are written.
pub(super) struct Layout {
    pub(super) schema: crate::iceberg_spec::Schema,
    pub(super) spec: PartitionSpec,
    /// The fields that have a [`column_type`]. A row has one cell for each.
    pub(super) fields: Vec<Field>,
    /// The same fields, as columns of JSON rows.
    pub(super) columns: crate::Table,
    pub(super) parquet_schema: Arc<Node>,
    pub(super) properties: Arc<WriterProperties>,
    pub(super) partition_types: Vec<Type>,
    partition_sources: Vec<PartitionSource>,
    /// The cells whose field allows fewer values than its column type.
    constrained_cells: Vec<usize>,
    /// Whether each cell is the value of one Parquet column as it is.
    is_flat: bool,
}

/// The field from which a partition field is derived.
struct PartitionSource {
    cell: usize,
    /// The struct members down to the field; empty if it is the cell's own.
    members: Vec<Field>,
}

impl Layout {
    pub(super) fn new(schema: crate::iceberg_spec::Schema, spec: PartitionSpec) -> Result<Self> {
        let mut fields = Vec::new();
        let mut columns = Vec::new();
        for field in &schema.fields {
            match column_type(field) {
                Some(data_type) => {
                    columns.push(Column { name: field.name.clone(), data_type });
                    fields.push(field.clone());
                }
                None if field.required => return Err(unsupported_column(field, "written").into()),
                None => {}
            }
        }

        let partition_types = spec
            .fields
            .iter()
            .map(|field| field.result_type(&schema))
            .collect::<crate::iceberg_spec::Result<_>>()?;

        let partition_source = |source_id: i32| {
            let path = schema.path_to(source_id)?;
            let cell = fields.iter().position(|field| field.id == path[0].id)?;
            Some(PartitionSource { cell, members: path[1..].iter().copied().cloned().collect() })
        };
        let partition_sources: Option<_> =
            spec.fields.iter().map(|field| partition_source(field.source_id)).collect();
        let is_converted = |field: &Field| field.field_type.is_nested() || has_text_form(&field.field_type);
        let is_constrained = |field: &Field| {
            field.required || is_converted(field) || matches!(field.field_type, Type::Int | Type::Float)
        };

        let columns = crate::Table::from_schema(Schema::new(columns).map_err(unsupported)?)?;
        let first_key =
            schema.identifier_field_ids.first().and_then(|id| fields.iter().find(|field| field.id == *id));
        let properties = match first_key {
            Some(field) => with_page_index(&columns.properties, field),
            None => Arc::clone(&columns.properties),
        };

        Ok(Self {
            columns,
            properties,
            parquet_schema: parquet_schema(&fields)?,
            partition_types,
            partition_sources: partition_sources.ok_or_else(|| {
                unsupported("the table is partitioned by a column that cannot be written here")
            })?,
            is_flat: !fields.iter().any(is_converted),
            constrained_cells: (0..fields.len()).filter(|index| is_constrained(&fields[*index])).collect(),
            fields,
            schema,
            spec,
        })
    }

    /// Fails if rewriting a file would lose a column.
    pub(super) fn check_rewritable(&self) -> Result<()> {
        match self.schema.fields.iter().find(|field| column_type(field).is_none()) {
            Some(field) => Err(unsupported_column(field, "rewritten").into()),
            None => Ok(()),
        }
    }

    pub(super) fn column_type(&self, index: usize) -> ColumnType {
        self.columns.schema().columns()[index].data_type
    }

    /// Parses a JSON row into `cells`. The cells in `omitted` may be missing even if their field is required.
    #[inline]
    pub(super) fn parse_row<'a>(
        &self,
        line: &'a [u8],
        cells: &mut [Cell<'a>],
        omitted: &[usize],
        timestamps: &mut TimestampParser,
    ) -> std::result::Result<(), InvalidRow> {
        self.columns.parse_row(line, cells, timestamps)?;
        for index in self.constrained_cells.iter().filter(|index| !omitted.contains(index)) {
            let field = &self.fields[*index];
            constrain(&mut cells[*index], field)
                .map_err(|reason| InvalidRow { field: Some(field.name.clone()), reason })?;
        }
        Ok(())
    }

    /// Parses the value of one cell, such as a key's, to what [`Self::parse_row`] would give. It may be null.
    pub(super) fn parse_cell<'a>(
        &self,
        index: usize,
        value: Value<'a>,
    ) -> std::result::Result<Cell<'a>, String> {
        let mut cell = Cell::from_json(value, self.column_type(index))?;
        let field = &self.fields[index];
        if cell != Cell::Null && has_text_form(&field.field_type) {
            constrain(&mut cell, field)?;
        }
        Ok(cell)
    }

    /// Appends a row to a buffer for `parquet_schema`.
    #[inline]
    pub(super) fn push_row(&self, cells: &[Cell], buffer: &mut RowGroupBuffer) -> Result<()> {
        if self.is_flat {
            buffer.push(cells);
            return Ok(());
        }
        shred::push_row(&self.fields, cells, buffer)
            .map_err(|error| unsupported(format!("a stored row does not fit the table: {error}")).into())
    }

    /// Replaces the content of `key` with a row's partition.
    #[inline]
    pub(super) fn partition_key(&self, cells: &[Cell], key: &mut PartitionKey) {
        key.clear();
        key.extend(self.spec.fields.iter().zip(&self.partition_sources).map(|(field, source)| {
            let source_type = &source.members.last().unwrap_or(&self.fields[source.cell]).field_type;
            let value = match &cells[source.cell] {
                Cell::Text(json) if !source.members.is_empty() => {
                    partition_input(&member_cell(json, &source.members)?, source_type)
                }
                cell => partition_input(cell, source_type),
            };
            field.transform.apply(value?, source_type)
        }));
    }

    /// Returns the directory of a partition's files, with a trailing slash. It is only for people: readers
    /// take partition values from the manifests.
    pub(super) fn partition_directory(&self, key: &PartitionKey) -> String {
        let safe = |text: &str| -> String {
            text.chars()
                .take(64)
                .map(|c| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' })
                .collect()
        };

        let time_prefix = |micros: i64, length: usize| {
            let mut text = String::new();
            values::time::write_rfc3339(micros, &mut text);
            text.chars().take(length).collect::<String>().replace('T', "-")
        };
        let levels = self.spec.fields.iter().zip(&self.partition_types).zip(key).map(
            |((field, value_type), value)| {
                let text = match (value, value_type) {
                    (Some(Literal::Long(days)), Type::Date) => {
                        time_prefix(days * values::time::MICROS_PER_DAY, 10)
                    }
                    (Some(Literal::Long(hours)), _) if field.transform == Transform::Hour => {
                        time_prefix(hours * 3_600_000_000, 13)
                    }
                    (Some(Literal::Long(value)), _) => value.to_string(),
                    (Some(Literal::Decimal(value)), _) => value.to_string(),
                    (Some(Literal::Bool(flag)), _) => flag.to_string(),
                    (Some(Literal::Text(text)), _) => text.clone(),
                    (Some(Literal::Bytes(bytes)), _) => data_encoding::HEXLOWER.encode(bytes),
                    (None, _) => "null".to_owned(),
                };
                format!("{}={}/", safe(&field.name), safe(&text))
            },
        );
        levels.collect()
    }
}

/// Returns properties that give a column small pages with bounds, so that a lookup reads little of it. All
/// other columns then get an offset index.
pub(super) fn with_page_index(properties: &WriterProperties, field: &Field) -> Arc<WriterProperties> {
    let path = ColumnPath::from(&*field.name);
    let builder = properties
        .clone()
        .into_builder()
        .set_column_statistics_enabled(path.clone(), EnabledStatistics::Page)
        .set_column_data_page_row_count_limit(path.clone(), KEY_PAGE_ROWS)
        // A lookup would have to read all of a dictionary.
        .set_column_dictionary_enabled(path, false);
    Arc::new(builder.build())
}

/// Checks what a field demands beyond its column type, and gives equal values the same text.
#[inline]
fn constrain(cell: &mut Cell, field: &Field) -> std::result::Result<(), String> {
    let reason = match (&*cell, &field.field_type) {
        (Cell::Null, _) if field.required => "missing or null, but the table requires a value",
        (Cell::Int(value), Type::Int) if i32::try_from(*value).is_err() => "not a whole number of 32 bits",
        (Cell::Double(value), Type::Float) if !values::number::fits_float(&format!("{value:?}"), true) => {
            "more digits than a float can store"
        }
        (Cell::Text(json), nested) if nested.is_nested() => {
            return parse::document(json.as_bytes(), |value| shred::validate(field, value))
                .map_err(|error| error.to_string());
        }
        (Cell::Text(text), field_type) if has_text_form(field_type) => {
            *cell = to_cell(parse_text(text, field_type)?, field_type).unwrap_or(Cell::Null);
            return Ok(());
        }
        _ => return Ok(()),
    };
    Err(reason.to_owned())
}

/// Returns the cell of the last of `members` in a struct's JSON; `None` if it is missing.
fn member_cell<'a>(json: &'a str, members: &[Field]) -> Option<Cell<'a>> {
    let value = members.iter().try_fold(Value::Object(json), |object, member| {
        Some(parse::fields(object).ok()?.into_iter().rfind(|(name, _)| *name == member.name)?.1)
    });
    let mut cell = parse_json(value?, members.last()?).ok()?;
    constrain(&mut cell, members.last()?).ok().map(|()| cell)
}

/// Returns a cell's value as partition transforms take it.
#[inline]
fn partition_input(cell: &Cell, field_type: &Type) -> Option<Literal> {
    match (cell, field_type) {
        (Cell::Text(text), Type::Time | Type::Fixed(_) | Type::Binary) => parse_text(text, field_type).ok(),
        _ => literal(cell),
    }
}

/// Returns a cell's value for partitions and keys; `None` if it is null or a floating-point number.
#[inline]
pub(super) fn literal(cell: &Cell) -> Option<Literal> {
    match cell {
        Cell::Bool(flag) => Some(Literal::Bool(*flag)),
        Cell::Int(value) => Some(Literal::Long(*value)),
        Cell::Decimal(value) => Some(Literal::Decimal(*value)),
        Cell::Text(text) => Some(Literal::Text(text.to_string())),
        Cell::Null | Cell::Double(_) => None,
    }
}

/// The value that stands for null in a key. No cell has bytes.
pub(super) const NULL_KEY: Literal = Literal::Bytes(Vec::new());

/// Returns a cell's value in a key that may have any value, such as the group of a window.
#[inline]
pub(super) fn key_literal(cell: &Cell) -> Literal {
    match cell {
        Cell::Double(value) => Literal::Bytes(value.to_be_bytes().into()),
        cell => literal(cell).unwrap_or(NULL_KEY),
    }
}

fn unsupported_column(field: &Field, action: &str) -> fault::FailureReason {
    unsupported(format!(
        "the column {} has the type {}, which cannot be {action} here",
        field.name, field.field_type
    ))
}

/// Returns the Parquet schema of these fields, with their IDs (Appendix A of the specification).
pub(super) fn parquet_schema(fields: &[Field]) -> Result<Arc<Node>> {
    Ok(Arc::new(Node::group_type_builder("table").with_fields(parquet_fields(fields)?).build()?))
}

fn parquet_fields(fields: &[Field]) -> Result<Vec<Arc<Node>>> {
    fields.iter().map(|field| parquet_field(field).map(Arc::new)).collect()
}

fn parquet_field(field: &Field) -> Result<Node> {
    let repetition = if field.required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let group = || Node::group_type_builder(&field.name).with_id(Some(field.id)).with_repetition(repetition);
    let repeated = |name: &str, logical_type: LogicalType| -> Result<Node> {
        let entry = Node::group_type_builder(name).with_repetition(Repetition::REPEATED);
        let entry = entry.with_fields(parquet_fields(field.field_type.children())?).build()?;
        Ok(group().with_logical_type(Some(logical_type)).with_fields(vec![Arc::new(entry)]).build()?)
    };

    let timestamp = |is_utc| Some(LogicalType::timestamp(is_utc, TimeUnit::MICROS));
    let (physical_type, logical_type) = match field.field_type {
        Type::Struct(ref members) => return Ok(group().with_fields(parquet_fields(members)?).build()?),
        Type::List(_) => return repeated("list", LogicalType::List),
        Type::Map(_) => return repeated("key_value", LogicalType::Map),
        Type::Boolean => (Physical::BOOLEAN, None),
        Type::Int => (Physical::INT32, None),
        Type::Long => (Physical::INT64, None),
        Type::Float => (Physical::FLOAT, None),
        Type::Double => (Physical::DOUBLE, None),
        Type::Decimal { precision, scale } => {
            let physical_type = match precision {
                ..=9 => Physical::INT32,
                10..=18 => Physical::INT64,
                _ => Physical::FIXED_LEN_BYTE_ARRAY,
            };
            (physical_type, Some(LogicalType::decimal(scale.into(), precision.into())))
        }
        Type::Date => (Physical::INT32, Some(LogicalType::Date)),
        Type::Time => (Physical::INT64, Some(LogicalType::time(false, TimeUnit::MICROS))),
        Type::Timestamp => (Physical::INT64, timestamp(false)),
        Type::Timestamptz => (Physical::INT64, timestamp(true)),
        Type::Uuid => (Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Uuid)),
        Type::Fixed(_) => (Physical::FIXED_LEN_BYTE_ARRAY, None),
        Type::Binary => (Physical::BYTE_ARRAY, None),
        Type::String | Type::Other(_) => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
    };

    let mut builder = Node::primitive_type_builder(&field.name, physical_type)
        .with_id(Some(field.id))
        .with_repetition(repetition)
        .with_logical_type(logical_type);
    match field.field_type {
        Type::Decimal { precision, scale } => {
            builder = builder.with_precision(precision.into()).with_scale(scale.into());
            if physical_type == Physical::FIXED_LEN_BYTE_ARRAY {
                builder = builder.with_length(i32::try_from(Type::decimal_bytes(precision)).unwrap_or(16));
            }
        }
        Type::Uuid => builder = builder.with_length(16),
        Type::Fixed(length) => builder = builder.with_length(length.into()),
        _ => {}
    }

    Ok(builder.build()?)
}
