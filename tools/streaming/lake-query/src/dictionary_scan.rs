//! Makes a Parquet scan return a column of strings as it is stored: a dictionary, and an index for each row.
//!
//! An aggregation then looks up each string once per row group, instead of once per row.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::ExecutionPlan;

/// An extension of a file: the indices of the table's columns of strings that probably have a dictionary in it.
/// For other columns the reader would have to build one.
pub(crate) struct DictionaryColumns(pub(crate) Vec<usize>);

/// Returns a scan like `plan` whose output column at `index` has the type `Dictionary(Int32, Utf8)`. Returns `None`
/// if `plan` is not a plain scan, or would not gain.
pub(crate) fn with_dictionary(
    plan: &Arc<dyn ExecutionPlan>,
    index: usize,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let scan = plan.downcast_ref::<DataSourceExec>();
    let Some((config, source)) = scan.and_then(DataSourceExec::downcast_to_file_source::<ParquetSource>)
    else {
        return Ok(None);
    };
    let Some(projection) = source.projection() else { return Ok(None) };

    // Every other expression of the scan expects the column's usual type.
    let mut expressions: Vec<_> = projection.expr_iter().collect();
    let output = expressions.remove(index);
    let Some(column) = output.downcast_ref::<Column>() else { return Ok(None) };

    let is_shared = expressions.iter().any(|expression| uses_column(expression, column));
    let is_plain = source.filter().is_none() && source.table_schema().virtual_columns().is_empty();
    if is_shared || !is_plain || !is_mostly_dictionary(config, column) {
        return Ok(None);
    }

    let mut options = source.table_parquet_options().clone();
    options.global.enable_rle_to_dictionary = true;
    let schema = with_dictionary_field(config.file_schema(), column);
    let new_source = ParquetSource::new(Arc::new(schema)).with_table_parquet_options(options);

    let Some(new_source) = new_source.try_pushdown_projection(projection)? else { return Ok(None) };
    let config = FileScanConfigBuilder::from(config.clone()).with_source(new_source).build();
    Ok(Some(DataSourceExec::from_data_source(config)))
}

pub(crate) fn uses_column(expression: &Arc<dyn PhysicalExpr>, column: &Column) -> bool {
    collect_columns(expression).iter().any(|used| used.index() == column.index())
}

/// Whether most of the bytes to scan are in files that have a dictionary for the column.
fn is_mostly_dictionary(config: &FileScanConfig, column: &Column) -> bool {
    let mut total_bytes = 0;
    let mut dictionary_bytes = 0;
    for file in config.file_groups.iter().flat_map(FileGroup::iter) {
        total_bytes += file.effective_size();
        let columns = file.extension::<DictionaryColumns>();
        if columns.is_some_and(|columns| columns.0.contains(&column.index())) {
            dictionary_bytes += file.effective_size();
        }
    }

    dictionary_bytes > total_bytes / 2
}

fn with_dictionary_field(schema: &Schema, column: &Column) -> Schema {
    let dictionary = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
    let mut fields = schema.fields().to_vec();
    Arc::make_mut(&mut fields[column.index()]).set_data_type(dictionary);
    Schema::new(fields)
}
