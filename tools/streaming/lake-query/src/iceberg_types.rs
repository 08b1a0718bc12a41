//! Maps Iceberg's types to Arrow's, and converts a file's nested columns and UUIDs to the table's.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, StringViewArray, StructArray, new_null_array,
};
use datafusion::arrow::compute::cast_with_options;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, TimeUnit};
use datafusion::common::format::DEFAULT_CAST_OPTIONS;
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ColumnarValue;
use datafusion::parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use datafusion::physical_expr::PhysicalExpr;
use lake::iceberg::column_type;
use lake::iceberg_spec::{Literal, NameMapping, Type};

use crate::table_provider::arrow_field;

/// Returns a field as queries see it; `None` if its type is not supported. A UUID is text, so that it can be
/// compared with a string.
pub(crate) fn table_field(field: &lake::iceberg_spec::Field) -> Option<Field> {
    let column = arrow_field(&field.name, column_type(field)?);
    let children: Vec<_> = field.field_type.children().iter().map(table_field).collect::<Option<_>>()?;
    let data_type = match (&field.field_type, &children[..]) {
        (Type::Timestamp, _) => DataType::Timestamp(TimeUnit::Microsecond, None),
        (Type::Time, _) => DataType::Time64(TimeUnit::Microsecond),
        (Type::Float, _) => DataType::Float32,
        (Type::Fixed(_) | Type::Binary, _) => DataType::Binary,
        (Type::Struct(_), _) => DataType::Struct(children.into()),
        (Type::List(_), [element]) => DataType::new_list(element.data_type().clone(), true),
        (Type::Map(_), [key, value]) => {
            let pair = vec![key.clone().with_nullable(false), value.clone()];
            DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), false)
        }
        _ => return Some(column),
    };
    Some(Field::new(&field.name, data_type, true))
}

/// Returns the index of the file's column that stores the field with this ID.
pub(crate) fn find_field(stored: &Fields, field_id: i32, mapping: &NameMapping) -> Option<usize> {
    stored.iter().position(|field| {
        let id = field.metadata().get(PARQUET_FIELD_ID_META_KEY).and_then(|id| id.parse().ok());
        mapping.is_match(field_id, id, field.name())
    })
}

/// An expression that converts a file's column. A cast would match the members of a struct by their names.
#[derive(Clone, Debug)]
pub(crate) struct Conversion {
    pub(crate) input: Arc<dyn PhysicalExpr>,
    pub(crate) field_type: Type,
    pub(crate) target: FieldRef,
    pub(crate) mapping: Arc<NameMapping>,
}

impl Conversion {
    fn convert(&self, array: &ArrayRef, field_type: &Type, target: &DataType) -> Result<ArrayRef> {
        Ok(match (field_type, target, array.data_type()) {
            (Type::Uuid, _, DataType::FixedSizeBinary(_)) => {
                let text = |bytes: Option<&[u8]>| match Literal::from_bytes(bytes?, field_type)? {
                    Literal::Text(text) => Some(text),
                    _ => None,
                };
                Arc::new(array.as_fixed_size_binary().iter().map(text).collect::<StringViewArray>())
            }
            (Type::Struct(members), DataType::Struct(fields), DataType::Struct(stored)) => {
                let member = |(member, field): (&lake::iceberg_spec::Field, &FieldRef)| match find_field(
                    stored,
                    member.id,
                    &self.mapping,
                ) {
                    Some(index) => {
                        self.convert(array.as_struct().column(index), &member.field_type, field.data_type())
                    }
                    None => Ok(new_null_array(field.data_type(), array.len())),
                };
                let columns = members.iter().zip(fields).map(member).collect::<Result<_>>()?;
                Arc::new(StructArray::try_new(fields.clone(), columns, array.nulls().cloned())?)
            }
            (Type::List(element), DataType::List(field), DataType::List(_)) => {
                let list = array.as_list::<i32>();
                let values = self.convert(list.values(), &element.field_type, field.data_type())?;
                Arc::new(ListArray::try_new(
                    Arc::clone(field),
                    list.offsets().clone(),
                    values,
                    list.nulls().cloned(),
                )?)
            }
            // A file may name these types in its Arrow schema.
            (Type::List(_), _, DataType::LargeList(stored) | DataType::FixedSizeList(stored, _)) => {
                let list =
                    cast_with_options(array, &DataType::List(Arc::clone(stored)), &DEFAULT_CAST_OPTIONS)?;
                self.convert(&list, field_type, target)?
            }
            (Type::Map(pair), DataType::Map(entries, _), DataType::Map(..)) => {
                let DataType::Struct(fields) = entries.data_type() else {
                    return exec_err!("a map has no entries");
                };

                let map = array.as_map();
                let column = |index: usize| {
                    self.convert(
                        map.entries().column(index),
                        &pair[index].field_type,
                        fields[index].data_type(),
                    )
                };

                let pairs = StructArray::try_new(fields.clone(), vec![column(0)?, column(1)?], None)?;
                Arc::new(MapArray::try_new(
                    Arc::clone(entries),
                    map.offsets().clone(),
                    pairs,
                    map.nulls().cloned(),
                    false,
                )?)
            }
            (nested, _, stored) if nested.is_nested() => {
                return exec_err!(
                    "a file has {stored} where the column {} has a {nested}",
                    self.target.name()
                );
            }
            _ => cast_with_options(array, target, &DEFAULT_CAST_OPTIONS)?,
        })
    }
}

impl PhysicalExpr for Conversion {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.target))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let array = self.input.evaluate(batch)?.into_array(batch.num_rows())?;
        self.convert(&array, &self.field_type, self.target.data_type()).map(ColumnarValue::Array)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.input]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(Arc::new(Self { input: Arc::clone(&children[0]), ..Self::clone(&self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Conversion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CAST({} AS {})", self.input, self.field_type)
    }
}

impl PartialEq for Conversion {
    fn eq(&self, other: &Self) -> bool {
        (&self.input, &self.field_type, &self.target) == (&other.input, &other.field_type, &other.target)
    }
}

impl Eq for Conversion {}

impl Hash for Conversion {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.input, &self.target).hash(state);
    }
}
