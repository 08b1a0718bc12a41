//! The fields of a table's partitioning as columns of text, such as `dt` for `dt=day(ts)`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::config::ConfigOptions;
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Result, ScalarValue};
use datafusion::functions::datetime::to_char;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use lake::ColumnType;
use lake::iceberg_spec::{PartitionField, Transform};
use values::time;

use crate::table_provider::arrow_field;

/// A column whose values are derived from those of another.
#[derive(Debug)]
pub(crate) struct PartitionColumn {
    pub(crate) field: FieldRef,
    /// The field ID of that other column.
    pub(crate) source_id: i32,
    transform: Transform,
}

impl PartitionColumn {
    /// Returns `None` for a transform that lake-sink does not write.
    pub(crate) fn new(partition: &PartitionField) -> Option<Self> {
        if !matches!(partition.transform, Transform::Identity | Transform::Day | Transform::Hour) {
            return None;
        }
        Some(Self {
            field: Arc::new(arrow_field(&partition.name, ColumnType::Text)),
            source_id: partition.source_id,
            transform: partition.transform.clone(),
        })
    }

    /// Returns the expression of its values, given that of its source in a file with this schema.
    pub(crate) fn derive(
        &self,
        source: Arc<dyn PhysicalExpr>,
        file_schema: &Schema,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let format = match self.transform {
            Transform::Day => "%Y-%m-%d",
            Transform::Hour => "%Y-%m-%d-%H",
            _ => return Ok(Arc::new(CastExpr::new(source, DataType::Utf8View, None))),
        };
        let arguments = vec![source, Arc::new(Literal::new(ScalarValue::from(format)))];
        let text = ScalarFunctionExpr::try_new(
            to_char(),
            arguments,
            file_schema,
            Arc::new(ConfigOptions::default()),
        )?;
        Ok(Arc::new(CastExpr::new(Arc::new(text), DataType::Utf8View, None)))
    }

    /// Returns its bounds in a file, given those of its source.
    pub(crate) fn statistics(&self, source: &ColumnStatistics) -> ColumnStatistics {
        let min = source.min_value.get_value().and_then(|bound| self.text_of(bound));
        let max = source.max_value.get_value().and_then(|bound| self.text_of(bound));
        let Some((min, max)) = min.zip(max) else { return ColumnStatistics::new_unknown() };

        let exact = |text| Precision::Exact(ScalarValue::Utf8View(Some(text)));
        ColumnStatistics { min_value: exact(min), max_value: exact(max), ..ColumnStatistics::new_unknown() }
    }

    /// Returns the text of a bound, if texts are in the order of such values.
    fn text_of(&self, bound: &ScalarValue) -> Option<String> {
        let micros = match (bound, &self.transform) {
            (ScalarValue::Utf8View(text), Transform::Identity) => return text.clone(),
            (ScalarValue::Date32(Some(days)), _) => i64::from(*days).checked_mul(time::MICROS_PER_DAY)?,
            (ScalarValue::TimestampMicrosecond(Some(micros), _), Transform::Day | Transform::Hour) => *micros,
            _ => return None,
        };

        let (year, month, day) = time::civil_from_days(micros.div_euclid(time::MICROS_PER_DAY));
        if !(1..=9999).contains(&year) {
            return None;
        }

        let date = format!("{year:04}-{month:02}-{day:02}");
        let hour = micros.rem_euclid(time::MICROS_PER_DAY) / 3_600_000_000;
        Some(if self.transform == Transform::Hour { format!("{date}-{hour:02}") } else { date })
    }
}
