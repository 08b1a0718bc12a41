//! Maps the type of a field to that of a column, and back.

use crate::iceberg_spec::{Field, Type};
use crate::schema::{Column, ColumnType};

/// The comment that marks a string column whose values are JSON.
const JSON_DOC: &str = "JSON";

/// Returns the type that a field's values have in rows; `None` if it has a type of a later format version.
pub fn column_type(field: &Field) -> Option<ColumnType> {
    Some(match field.field_type {
        Type::Boolean => ColumnType::Bool,
        Type::Int | Type::Long => ColumnType::Int,
        Type::Float | Type::Double => ColumnType::Double,
        Type::Decimal { precision, scale } => ColumnType::Decimal { precision, scale },
        Type::Date => ColumnType::Date,
        Type::Timestamp | Type::Timestamptz => ColumnType::Timestamp,
        Type::String if field.doc.as_deref() == Some(JSON_DOC) => ColumnType::Json,
        Type::String | Type::Time | Type::Uuid | Type::Fixed(_) | Type::Binary => ColumnType::Text,
        Type::Struct(_) | Type::List(_) | Type::Map(_) => {
            // Parquet cannot store a struct without members.
            let children = field.field_type.children();
            let is_supported =
                !children.is_empty() && children.iter().all(|child| column_type(child).is_some());
            if !is_supported {
                return None;
            }
            ColumnType::Json
        }
        Type::Other(_) => return None,
    })
}

pub(crate) fn new_field(id: i32, column: &Column) -> Field {
    let field_type = match column.data_type {
        ColumnType::Bool => Type::Boolean,
        ColumnType::Int => Type::Long,
        ColumnType::Double => Type::Double,
        ColumnType::Decimal { precision, scale } => Type::Decimal { precision, scale },
        ColumnType::Text | ColumnType::Json => Type::String,
        ColumnType::Timestamp => Type::Timestamptz,
        ColumnType::Date => Type::Date,
    };
    let doc = if column.data_type == ColumnType::Json { Some(JSON_DOC.to_owned()) } else { None };
    Field { doc, ..Field::new(id, &column.name, field_type) }
}
