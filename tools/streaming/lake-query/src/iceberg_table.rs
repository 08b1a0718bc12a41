//! Exposes an Iceberg table to DataFusion: columns by field ID, without deleted rows, and with the file
//! metrics by which a scan skips files.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{ColumnStatistics, Result, ScalarValue, Statistics, internal_datafusion_err};
use datafusion::datasource::TableType;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::ParquetRowSelection;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::parquet::arrow::arrow_reader::RowSelection;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column, Literal as LiteralExpr};
use datafusion::physical_expr_adapter::{PhysicalExprAdapter, PhysicalExprAdapterFactory};
use datafusion::physical_plan::ExecutionPlan;
use lake::iceberg::{ScanFile, Table};
use lake::iceberg_spec::{Literal, NameMapping, TableMetadata, Type};

use crate::dictionary_scan::DictionaryColumns;
use crate::file_filter::{ColumnRange, Comparison, MatchingRows};
use crate::iceberg_types::{Conversion, find_field, table_field};
use crate::partition_column::PartitionColumn;
use crate::store::LakeObjectStore;

/// The compressed size of a row up to which a column of strings is taken to have a small dictionary.
const MAX_DICTIONARY_ROW_BYTES: u64 = 3;

#[derive(Debug)]
pub(crate) struct IcebergTable {
    schema: SchemaRef,
    columns: Arc<[TableColumn]>,
    partitions: Arc<[PartitionColumn]>,
    mapping: Arc<NameMapping>,
    files: Vec<TableFile>,
    store_url: ObjectStoreUrl,
}

#[derive(Debug)]
struct TableFile {
    file: PartitionedFile,
    row_count: usize,
    /// The range of each column of the table's schema.
    ranges: Vec<ColumnRange>,
}

/// A column, and how to find it in a file.
#[derive(Debug)]
struct TableColumn {
    field: FieldRef,
    id: i32,
    field_type: Type,
}

impl IcebergTable {
    /// Registers the files with `store`. Columns of unsupported types are left out, with a warning. A partition
    /// field is a column only if it `is_named` by the query.
    pub(crate) fn new(
        table: &Table,
        fields: &[lake::iceberg_spec::Field],
        is_named: impl Fn(&str) -> bool,
        files: &[ScanFile],
        store: &mut LakeObjectStore,
        store_url: ObjectStoreUrl,
    ) -> Self {
        let metadata = table.metadata();
        let mut columns = Vec::new();
        for field in fields {
            let has_default = field.other.get("initial-default").is_some_and(|value| !value.is_null());
            let Some(column) = table_field(field).filter(|_| !has_default) else {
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

            columns.push(TableColumn {
                field: Arc::new(column),
                id: field.id,
                field_type: field.field_type.clone(),
            });
        }

        let is_column = |name: &str| fields.iter().any(|field| field.name.eq_ignore_ascii_case(name));
        let partitions = metadata
            .default_spec()
            .fields
            .iter()
            .filter(|field| is_named(&field.name) && !is_column(&field.name));

        let partitions: Vec<_> = partitions
            .filter_map(PartitionColumn::new)
            .filter(|partition| source_index(partition, &columns).is_some())
            .collect();

        let table_file = |scan: &ScanFile| {
            let path = store.add_iceberg_file(&scan.file.file_path, scan.file.file_size_in_bytes);
            TableFile::new(path, scan, table, &columns, &partitions)
        };

        let fields = columns
            .iter()
            .map(|column| &column.field)
            .chain(partitions.iter().map(|partition| &partition.field));

        Self {
            schema: Arc::new(Schema::new(fields.cloned().collect::<Vec<_>>())),
            files: files.iter().map(table_file).collect(),
            columns: columns.into(),
            partitions: partitions.into(),
            mapping: Arc::new(NameMapping::new(metadata)),
            store_url,
        }
    }

    /// Returns `Exact` if a filter needs nothing more than a choice of files, and `Inexact` if that helps.
    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown {
        let Some(comparison) = Comparison::parse(filter, &self.schema) else {
            return TableProviderFilterPushDown::Unsupported;
        };

        let results: Vec<_> = self.files.iter().map(|file| comparison.evaluate(&file.ranges)).collect();
        if !results.contains(&MatchingRows::Unknown) {
            TableProviderFilterPushDown::Exact
        } else if results.contains(&MatchingRows::None) {
            TableProviderFilterPushDown::Inexact
        } else {
            TableProviderFilterPushDown::Unsupported
        }
    }

    /// Returns the files that may have rows for the filters which [`Self::pushdown`] has accepted.
    fn select_files(&self, filters: &[Expr]) -> Result<Vec<&TableFile>> {
        let mut files: Vec<_> = self.files.iter().collect();
        for filter in filters {
            let comparison = Comparison::parse(filter, &self.schema)
                .ok_or_else(|| internal_datafusion_err!("a scan cannot apply the filter {filter}"))?;
            files.retain(|file| comparison.evaluate(&file.ranges) != MatchingRows::None);
        }
        Ok(files)
    }
}

impl TableFile {
    fn new(
        path: String,
        scan: &ScanFile,
        table: &Table,
        columns: &[TableColumn],
        partitions: &[PartitionColumn],
    ) -> Self {
        let metadata = table.metadata();
        let mut column_statistics: Vec<_> =
            columns.iter().map(|column| column_statistics(scan, column, metadata)).collect();
        let mut null_counts: Vec<_> =
            columns.iter().map(|column| null_count(scan, column, metadata)).collect();
        for partition in partitions {
            let source = source_index(partition, columns);
            let statistics = source.map(|index| partition.statistics(&column_statistics[index]));
            column_statistics.push(statistics.unwrap_or_else(ColumnStatistics::new_unknown));
            null_counts.push(source.and_then(|index| null_counts[index]));
        }

        let range = |(bounds, null_count)| ColumnRange::new(bounds, null_count, scan.file.record_count);
        let ranges = column_statistics.iter().zip(null_counts).map(range).collect();

        let row_count = to_usize(scan.file.record_count) - scan.deleted_rows.len();
        let statistics = Statistics {
            num_rows: Precision::Inexact(row_count),
            total_byte_size: Precision::Absent,
            column_statistics,
        };

        let mut file =
            PartitionedFile::new(path, scan.file.file_size_in_bytes).with_statistics(Arc::new(statistics));
        if !scan.deleted_rows.is_empty() {
            file = file.with_extension(live_rows(scan));
        }
        // Other writers may store an Arrow schema with a type that the reader cannot return as a dictionary.
        if table.topic().is_some() {
            file = file.with_extension(dictionary_columns(scan, columns));
        }

        Self { file, row_count, ranges }
    }
}

/// Returns the index of the column from which a partition is derived.
fn source_index(partition: &PartitionColumn, columns: &[TableColumn]) -> Option<usize> {
    columns.iter().position(|column| column.id == partition.source_id)
}

fn to_usize(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

/// Selects the ranges of a file's rows between the deleted ones.
fn live_rows(scan: &ScanFile) -> ParquetRowSelection {
    let row_count = to_usize(scan.file.record_count);
    let deleted = || scan.deleted_rows.iter().copied().map(to_usize);
    let starts = std::iter::once(0).chain(deleted().map(|position| position + 1));
    let ranges = starts.zip(deleted().chain([row_count])).map(|(start, end)| start..end);
    ParquetRowSelection::new(RowSelection::from_consecutive_ranges(ranges, row_count))
}

fn dictionary_columns(scan: &ScanFile, columns: &[TableColumn]) -> DictionaryColumns {
    let max_bytes = scan.file.record_count.saturating_mul(MAX_DICTIONARY_ROW_BYTES);
    let mut indices = Vec::new();
    for (index, column) in columns.iter().enumerate() {
        let bytes = scan.file.column_sizes.get(&column.id);
        let is_small = bytes.is_some_and(|bytes| bytes.cast_unsigned() <= max_bytes);
        if is_small && column.field_type == Type::String {
            indices.push(index);
        }
    }
    DictionaryColumns(indices)
}

/// Returns the number of nulls that a file has in a column, if the manifest specifies it.
fn null_count(scan: &ScanFile, column: &TableColumn, metadata: &TableMetadata) -> Option<u64> {
    if scan.file.identity_value(column.id, metadata).is_some() {
        return Some(0);
    }
    let count = scan.file.null_value_counts.get(&column.id)?;
    u64::try_from(*count).ok()
}

/// Returns a file's bounds for a column. They may be wider than its values, which is safe for skipping.
fn column_statistics(scan: &ScanFile, column: &TableColumn, metadata: &TableMetadata) -> ColumnStatistics {
    let to_scalar = |value| scalar(value, column).map_or(Precision::Absent, Precision::Exact);
    // DataFusion takes a column with one value and no nulls as a constant. That supplies the partition columns
    // which a file from a Hive table does not store.
    if let Some(value) = scan.file.identity_value(column.id, metadata) {
        let value = to_scalar(value.clone());
        let min_value = value.clone();
        let max_value = value;
        let null_count = Precision::Exact(0);
        return ColumnStatistics { min_value, max_value, null_count, ..ColumnStatistics::new_unknown() };
    }

    let [min_value, max_value] = [&scan.file.lower_bounds, &scan.file.upper_bounds].map(|bounds| {
        let bound = bounds.get(&column.id).and_then(|bytes| Literal::from_bytes(bytes, &column.field_type));
        bound.map_or(Precision::Absent, to_scalar)
    });
    ColumnStatistics { min_value, max_value, ..ColumnStatistics::new_unknown() }
}

fn scalar(value: Literal, column: &TableColumn) -> Option<ScalarValue> {
    Some(match (value, column.field.data_type()) {
        (Literal::Bool(flag), _) => ScalarValue::Boolean(Some(flag)),
        (Literal::Long(days), DataType::Date32) => ScalarValue::Date32(Some(days.try_into().ok()?)),
        (Literal::Long(micros), DataType::Time64(_)) => ScalarValue::Time64Microsecond(Some(micros)),
        (Literal::Long(micros), DataType::Timestamp(_, zone)) => {
            ScalarValue::TimestampMicrosecond(Some(micros), zone.clone())
        }
        (Literal::Long(value), _) => ScalarValue::Int64(Some(value)),
        (Literal::Decimal(value), DataType::Decimal128(precision, scale)) => {
            ScalarValue::Decimal128(Some(value), *precision, *scale)
        }
        (Literal::Decimal(_), _) => return None,
        (Literal::Text(text), _) => ScalarValue::Utf8View(Some(text)),
        (Literal::Bytes(bytes), DataType::Binary) => ScalarValue::Binary(Some(bytes)),
        (Literal::Bytes(bytes), float @ (DataType::Float32 | DataType::Float64)) => {
            let value = bytes[..].try_into().map(|bytes| f32::from_le_bytes(bytes).into());
            let value = value.or(bytes[..].try_into().map(f64::from_le_bytes)).ok()?;
            ScalarValue::Float64(Some(value)).cast_to(float).ok()?
        }
        (Literal::Bytes(bytes), _) => {
            return scalar(Literal::from_bytes(&bytes, &column.field_type)?, column);
        }
    })
}

#[async_trait]
impl TableProvider for IcebergTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(filters.iter().map(|filter| self.pushdown(filter)).collect())
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        // DataFusion divides the files among the threads by size, so those that it would skip must be gone by then.
        let files = self.select_files(filters)?;
        let row_count = files.iter().map(|file| file.row_count).sum();
        let files = files.into_iter().map(|file| file.file.clone()).collect();

        let source = ParquetSource::new(self.schema())
            .with_table_parquet_options(state.default_table_options().parquet);
        let scan = FileScanConfigBuilder::new(self.store_url.clone(), Arc::new(source))
            .with_file_group(FileGroup::new(files))
            .with_statistics(
                Statistics::new_unknown(&self.schema).with_num_rows(Precision::Inexact(row_count)),
            )
            .with_expr_adapter(Some(Arc::new(FieldIdAdapter {
                columns: Arc::clone(&self.columns),
                partitions: Arc::clone(&self.partitions),
                mapping: Arc::clone(&self.mapping),
                scan_schema: self.schema(),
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
    partitions: Arc<[PartitionColumn]>,
    mapping: Arc<NameMapping>,
    /// The table's schema, in which a scan may have made a column a dictionary.
    scan_schema: SchemaRef,
    file_schema: SchemaRef,
}

impl PhysicalExprAdapterFactory for FieldIdAdapter {
    fn create(&self, scan_schema: SchemaRef, file_schema: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        Ok(Arc::new(Self {
            columns: Arc::clone(&self.columns),
            partitions: Arc::clone(&self.partitions),
            mapping: Arc::clone(&self.mapping),
            scan_schema,
            file_schema,
        }))
    }
}

impl PhysicalExprAdapter for FieldIdAdapter {
    fn rewrite(&self, expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        let rewrite_column = |expr: Arc<dyn PhysicalExpr>| {
            let name = expr.downcast_ref::<Column>().map(Column::name);
            if let Some(partition) =
                self.partitions.iter().find(|partition| Some(&**partition.field.name()) == name)
                && let Some(source) = self.columns.iter().find(|column| column.id == partition.source_id)
            {
                return partition.derive(self.file_column(source)?, &self.file_schema).map(Transformed::yes);
            }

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
        let target = self.scan_schema.field_with_name(column.field.name())?;
        let fields = self.file_schema.fields();
        let Some(index) = find_field(fields, column.id, &self.mapping) else {
            return Ok(Arc::new(LiteralExpr::new(ScalarValue::try_new_null(target.data_type())?)));
        };
        let file_column = Arc::new(Column::new(fields[index].name(), index));
        if column.field_type.is_nested() || column.field_type == Type::Uuid {
            return Ok(Arc::new(Conversion {
                input: file_column,
                field_type: column.field_type.clone(),
                target: Arc::clone(&column.field),
                mapping: Arc::clone(&self.mapping),
            }));
        }

        if fields[index].data_type() == target.data_type() {
            return Ok(file_column);
        }
        Ok(Arc::new(CastExpr::new_with_target_field(file_column, Arc::new(target.clone()), None)))
    }
}
