//! Maps rows to a table's fields, to Parquet columns and to partitions.

use std::sync::Arc;

use iceberg_spec::{Field, Literal, PartitionSpec, Transform, Type};
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::schema::types::Type as Node;
use values::time::TimestampParser;

use super::{Result, unsupported};
use crate::cell::Cell;
use crate::{Column, ColumnType, InvalidRow, Schema};

/// The comment that marks a string column whose values are JSON.
const JSON_DOC: &str = "JSON";

/// The values of a file's partition fields; `None` stands for null.
pub(super) type PartitionKey = Vec<Option<Literal>>;

/// Returns the type that a field's values have in rows; `None` for nested, binary and other rare types.
pub fn column_type(field: &Field) -> Option<ColumnType> {
    Some(match field.field_type {
        Type::Boolean => ColumnType::Bool,
        Type::Int | Type::Long => ColumnType::Int,
        Type::Float | Type::Double => ColumnType::Double,
        Type::Decimal { precision, scale } => ColumnType::Decimal { precision, scale },
        Type::Date => ColumnType::Date,
        Type::Timestamp | Type::Timestamptz => ColumnType::Timestamp,
        Type::String if field.doc.as_deref() == Some(JSON_DOC) => ColumnType::Json,
        Type::String => ColumnType::Text,
        Type::Other(_) => return None,
    })
}

/// Returns the optional field that stores a column.
pub(super) fn new_field(id: i32, column: &Column) -> Field {
    let field_type = match column.data_type {
        ColumnType::Bool => Type::Boolean,
        ColumnType::Int => Type::Long,
        ColumnType::Double => Type::Double,
        ColumnType::Decimal { precision, scale } => Type::Decimal { precision, scale },
        ColumnType::Text | ColumnType::Json => Type::String,
        ColumnType::Timestamp => Type::Timestamptz,
        ColumnType::Date => Type::Date,
    };
    let doc = (column.data_type == ColumnType::Json).then(|| JSON_DOC.to_owned());
    Field { doc, ..Field::new(id, &column.name, field_type) }
}

/// The schema and partition spec with which files are written.
pub(super) struct Layout {
    pub(super) schema: iceberg_spec::Schema,
    pub(super) spec: PartitionSpec,
    /// The fields that have a [`column_type`]. A row has one cell for each.
    pub(super) fields: Vec<Field>,
    /// The same fields, as columns of JSON rows.
    pub(super) columns: crate::Table,
    pub(super) parquet_schema: Arc<Node>,
    pub(super) partition_types: Vec<Type>,
    /// The cell from which each partition field is derived.
    partition_sources: Vec<usize>,
    /// The cells whose field allows fewer values than its column type.
    constrained_cells: Vec<usize>,
}

impl Layout {
    pub(super) fn new(schema: iceberg_spec::Schema, spec: PartitionSpec) -> Result<Self> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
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
            .collect::<iceberg_spec::Result<_>>()?;
        let cell_of = |id: i32| fields.iter().position(|field| field.id == id);
        let is_constrained =
            |field: &Field| field.required || matches!(field.field_type, Type::Int | Type::Float);
        Ok(Self {
            columns: crate::Table::new(Schema::new(columns).map_err(unsupported)?, Vec::new())?,
            parquet_schema: parquet_schema(&fields)?,
            partition_types,
            partition_sources: spec.fields.iter().filter_map(|field| cell_of(field.source_id)).collect(),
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
            let reason = match (&cells[*index], &field.field_type) {
                (Cell::Null, _) if field.required => "missing or null, but the table requires a value",
                (Cell::Int(value), Type::Int) if i32::try_from(*value).is_err() => {
                    "not a whole number of 32 bits"
                }
                (Cell::Double(value), Type::Float)
                    if !values::number::fits_float(&format!("{value:?}"), true) =>
                {
                    "more digits than a float can store"
                }
                _ => continue,
            };
            return Err(InvalidRow { field: Some(field.name.clone()), reason: reason.to_owned() });
        }
        Ok(())
    }

    /// Replaces the content of `key` with a row's partition.
    #[inline]
    pub(super) fn partition_key(&self, cells: &[Cell], key: &mut PartitionKey) {
        key.clear();
        key.extend(self.spec.fields.iter().zip(&self.partition_sources).map(|(field, index)| {
            field.transform.apply(literal(&cells[*index])?, &self.fields[*index].field_type)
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
                    (Some(Literal::Bytes(_)) | None, _) => "null".to_owned(),
                };
                format!("{}={}/", safe(&field.name), safe(&text))
            },
        );
        levels.collect()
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

fn unsupported_column(field: &Field, action: &str) -> fault::FailureReason {
    unsupported(format!(
        "the column {} has the type {}, which cannot be {action} here",
        field.name, field.field_type
    ))
}

/// Returns the Parquet schema of these fields, with their IDs (Appendix A of the specification).
pub(super) fn parquet_schema(fields: &[Field]) -> Result<Arc<Node>> {
    let parquet_field = |field: &Field| {
        let timestamp = |is_utc| Some(LogicalType::timestamp(is_utc, TimeUnit::MICROS));
        let (physical_type, logical_type) = match field.field_type {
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
            Type::Timestamp => (Physical::INT64, timestamp(false)),
            Type::Timestamptz => (Physical::INT64, timestamp(true)),
            Type::String | Type::Other(_) => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        };
        let mut builder = Node::primitive_type_builder(&field.name, physical_type)
            .with_id(Some(field.id))
            .with_repetition(if field.required { Repetition::REQUIRED } else { Repetition::OPTIONAL })
            .with_logical_type(logical_type);
        if let Type::Decimal { precision, scale } = field.field_type {
            builder = builder.with_precision(precision.into()).with_scale(scale.into());
            if physical_type == Physical::FIXED_LEN_BYTE_ARRAY {
                builder = builder.with_length(i32::try_from(Type::decimal_bytes(precision)).unwrap_or(16));
            }
        }
        Ok(Arc::new(builder.build()?))
    };
    let fields = fields.iter().map(parquet_field).collect::<Result<_>>()?;
    Ok(Arc::new(Node::group_type_builder("table").with_fields(fields).build()?))
}
