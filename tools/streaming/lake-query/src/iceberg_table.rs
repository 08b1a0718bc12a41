//! Exposes an Iceberg table to DataFusion: columns by field ID, without deleted rows, and with the file
//! metrics by which a scan skips files.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{ColumnStatistics, Result, ScalarValue, Statistics, exec_err};
use datafusion::datasource::TableType;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::ParquetRowSelection;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::Expr;
use datafusion::parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use datafusion::parquet::arrow::arrow_reader::RowSelection;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column, Literal as LiteralExpr};
use datafusion::physical_expr_adapter::{PhysicalExprAdapter, PhysicalExprAdapterFactory};
use datafusion::physical_plan::ExecutionPlan;
use iceberg_spec::{Literal, Transform, Type};
use lake::iceberg::{ScanFile, Table, column_type};

use crate::store::LakeObjectStore;
use crate::table_provider::arrow_field;

/// The current snapshot of an Iceberg table.
#[derive(Debug)]
pub(crate) struct IcebergTable {
    schema: SchemaRef,
    columns: Arc<[TableColumn]>,
    files: Vec<PartitionedFile>,
    row_count: usize,
    store_url: ObjectStoreUrl,
}

/// A column, and how to find it in a file.
#[derive(Debug)]
struct TableColumn {
    field: FieldRef,
    id: i32,
    /// Its names in files without field IDs.
    mapped_names: Vec<String>,
    /// Whether a file without the column could stand for other values than null.
    may_be_implicit: bool,
}

impl IcebergTable {
    /// Registers the files with `store`. Columns of unsupported types are left out, with a warning.
    pub(crate) fn new(
        table: &Table,
        files: &[ScanFile],
        store: &mut LakeObjectStore,
        store_url: ObjectStoreUrl,
    ) -> Self {
        let metadata = table.metadata();
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for field in &metadata.schema().fields {
            let has_default = field.other.get("initial-default").is_some_and(|value| !value.is_null());
            let Some(column_type) = column_type(field).filter(|_| !has_default) else {
                let kind = if has_default {
                    "a default value".to_owned()
                } else {
                    format!("the type {}", field.field_type)
                };
                cli::warn(format!(
                    "{}.{} is left out: columns with {kind} are not supported",
                    table.name(),
                    field.name
                ));
                continue;
            };
            let mut column = arrow_field(&field.name, column_type);
            match field.field_type {
                Type::Timestamp => column.set_data_type(DataType::Timestamp(TimeUnit::Microsecond, None)),
                Type::Float => column.set_data_type(DataType::Float32),
                _ => {}
            }
            let mut partition_fields = metadata.partition_specs.iter().flat_map(|spec| &spec.fields);
            columns.push(TableColumn {
                field: Arc::new(column),
                id: field.id,
                mapped_names: metadata.mapped_names(field.id),
                may_be_implicit: partition_fields
                    .any(|source| source.source_id == field.id && source.transform == Transform::Identity),
            });
            fields.push(field);
        }
        let partitioned_file = |scan: &ScanFile| {
            let path = store.add_iceberg_file(&scan.file.file_path, scan.file.file_size_in_bytes);
            let column_statistics = fields
                .iter()
                .zip(&columns)
                .map(|(field, column)| column_statistics(scan, field, column.field.data_type()));
            let statistics = Statistics {
                num_rows: Precision::Inexact(live_row_count(scan)),
                total_byte_size: Precision::Absent,
                column_statistics: column_statistics.collect(),
            };
            let file = PartitionedFile::new(path, scan.file.file_size_in_bytes)
                .with_statistics(Arc::new(statistics));
            if scan.deleted_rows.is_empty() { file } else { file.with_extension(live_rows(scan)) }
        };
        Self {
            schema: Arc::new(Schema::new(
                columns.iter().map(|column| Arc::clone(&column.field)).collect::<Vec<_>>(),
            )),
            files: files.iter().map(partitioned_file).collect(),
            row_count: files.iter().map(live_row_count).sum(),
            columns: columns.into(),
            store_url,
        }
    }
}

fn to_usize(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

fn live_row_count(scan: &ScanFile) -> usize {
    to_usize(scan.file.record_count) - scan.deleted_rows.len()
}

fn live_rows(scan: &ScanFile) -> ParquetRowSelection {
    let row_count = to_usize(scan.file.record_count);
    let deleted = || scan.deleted_rows.iter().copied().map(to_usize);
    let starts = std::iter::once(0).chain(deleted().map(|position| position + 1));
    let ranges = starts.zip(deleted().chain([row_count])).map(|(start, end)| start..end);
    ParquetRowSelection::new(RowSelection::from_consecutive_ranges(ranges, row_count))
}

/// Returns a file's bounds for a column. They may be wider than its values, which is safe for skipping.
fn column_statistics(scan: &ScanFile, field: &iceberg_spec::Field, data_type: &DataType) -> ColumnStatistics {
    let bound = |bytes: Option<&Vec<u8>>| {
        Some(match (Literal::from_bytes(bytes?, &field.field_type)?, data_type) {
            (Literal::Bool(flag), _) => ScalarValue::Boolean(Some(flag)),
            (Literal::Long(days), DataType::Date32) => ScalarValue::Date32(Some(days.try_into().ok()?)),
            (Literal::Long(micros), DataType::Timestamp(_, zone)) => {
                ScalarValue::TimestampMicrosecond(Some(micros), zone.clone())
            }
            (Literal::Long(value), _) => ScalarValue::Int64(Some(value)),
            (Literal::Decimal(value), DataType::Decimal128(precision, scale)) => {
                ScalarValue::Decimal128(Some(value), *precision, *scale)
            }
            (Literal::Text(text), _) => ScalarValue::Utf8View(Some(text)),
            _ => return None,
        })
    };
    let [min_value, max_value] = [&scan.file.lower_bounds, &scan.file.upper_bounds]
        .map(|bounds| bound(bounds.get(&field.id)).map_or(Precision::Absent, Precision::Exact));
    ColumnStatistics { min_value, max_value, ..ColumnStatistics::new_unknown() }
}

#[async_trait]
impl TableProvider for IcebergTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        _filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let source = ParquetSource::new(self.schema())
            .with_table_parquet_options(state.default_table_options().parquet);
        let scan = FileScanConfigBuilder::new(self.store_url.clone(), Arc::new(source))
            .with_file_group(FileGroup::new(self.files.clone()))
            .with_statistics(
                Statistics::new_unknown(&self.schema).with_num_rows(Precision::Inexact(self.row_count)),
            )
            .with_expr_adapter(Some(Arc::new(FieldIdAdapter {
                columns: Arc::clone(&self.columns),
                file_schema: self.schema(),
            })))
            .with_projection_indices(projection.map(<[usize]>::to_vec))?
            .with_limit(limit)
            .build();
        Ok(DataSourceExec::from_data_source(scan))
    }
}

/// Rewrites the table's columns to those of one file. A column may have had another name when the file was
/// written, and its name may have belonged to a column that was dropped.
#[derive(Debug)]
struct FieldIdAdapter {
    columns: Arc<[TableColumn]>,
    file_schema: SchemaRef,
}

impl PhysicalExprAdapterFactory for FieldIdAdapter {
    fn create(&self, _: SchemaRef, file_schema: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        Ok(Arc::new(Self { columns: Arc::clone(&self.columns), file_schema }))
    }
}

impl PhysicalExprAdapter for FieldIdAdapter {
    fn rewrite(&self, expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        let rewrite_column = |expr: Arc<dyn PhysicalExpr>| {
            let name = expr.downcast_ref::<Column>().map(Column::name);
            match self.columns.iter().find(|column| Some(&**column.field.name()) == name) {
                Some(column) => self.file_column(column).map(Transformed::yes),
                None => Ok(Transformed::no(expr)),
            }
        };
        expr.transform_up(rewrite_column).data()
    }
}

impl FieldIdAdapter {
    fn file_column(&self, column: &TableColumn) -> Result<Arc<dyn PhysicalExpr>> {
        let id_of = |field: &Field| field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse::<i32>().ok();
        let is_match = |field: &FieldRef| {
            id_of(field).map_or_else(|| column.mapped_names.contains(field.name()), |id| id == column.id)
        };
        let fields = self.file_schema.fields();
        let Some(index) = fields.iter().position(is_match) else {
            if column.may_be_implicit && fields.iter().all(|field| id_of(field).is_none()) {
                return exec_err!("an imported file lacks its partition column {}", column.field.name());
            }
            return Ok(Arc::new(LiteralExpr::new(ScalarValue::try_new_null(column.field.data_type())?)));
        };
        let file_column = Arc::new(Column::new(fields[index].name(), index));
        if fields[index].data_type() == column.field.data_type() {
            return Ok(file_column);
        }
        Ok(Arc::new(CastExpr::new_with_target_field(file_column, Arc::clone(&column.field), None)))
    }
}
