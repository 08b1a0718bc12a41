//! Exposes each topic as a DataFusion table, with partition pruning.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, StringViewArray,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, Result, ScalarValue, Statistics, exec_datafusion_err};
use datafusion::datasource::TableType;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::object_store::path::Path;
use datafusion::physical_plan::ExecutionPlan;
use lake::{ColumnType, Topic};

/// The metadata key that marks a field whose strings are JSON.
pub(crate) const JSON_METADATA_KEY: &str = "json";

/// A table over a topic's committed files, with their columns and the partition columns.
#[derive(Debug)]
pub(crate) struct TopicTable {
    topic: Topic,
    columns: TableSchema,
    store_url: ObjectStoreUrl,
    /// The indices of the topic's partitions that are exposed as columns.
    partition_indices: Vec<usize>,
}

impl TopicTable {
    pub(crate) fn new(topic: Topic, store_url: ObjectStoreUrl) -> Self {
        let fields: Vec<_> =
            topic.schema.columns().iter().map(|column| arrow_field(&column.name, column.data_type)).collect();

        // A partition with the name of a data column is hidden, because the data column is more precise.
        let is_column =
            |name: &str| topic.schema.columns().iter().any(|column| column.name.eq_ignore_ascii_case(name));
        let partitions =
            topic.partition_columns().iter().enumerate().filter(|(_, partition)| !is_column(&partition.name));
        let (partition_indices, partition_fields): (Vec<_>, Vec<_>) = partitions
            .map(|(index, partition)| {
                (index, Arc::new(Field::new(&partition.name, DataType::Utf8View, true)))
            })
            .unzip();
        let columns = TableSchema::builder(Arc::new(Schema::new(fields)))
            .with_table_partition_cols(partition_fields)
            .build();
        Self { topic, columns, store_url, partition_indices }
    }

    /// Returns the partition values, one row per file.
    fn partition_values(&self) -> Result<RecordBatch> {
        let values_by_file: Vec<_> =
            self.topic.files.iter().map(|file| self.topic.partition_values(file)).collect();
        let partition_column = |index: &usize| -> ArrayRef {
            Arc::new(
                values_by_file
                    .iter()
                    .map(|file_values| file_values[*index].as_deref())
                    .collect::<StringViewArray>(),
            )
        };

        let schema = Arc::new(Schema::new(self.columns.table_partition_cols().clone()));
        let options = RecordBatchOptions::new().with_row_count(Some(values_by_file.len()));
        Ok(RecordBatch::try_new_with_options(
            schema,
            self.partition_indices.iter().map(partition_column).collect(),
            &options,
        )?)
    }

    /// Whether a filter uses only partition columns and is deterministic, so that it can prune files.
    fn is_partition_filter(&self, filter: &Expr) -> bool {
        let used_columns = filter.column_refs();
        let partition_fields = self.columns.table_partition_cols();
        let is_self_contained = |expr: &Expr| {
            !matches!(
                expr,
                Expr::ScalarSubquery(_)
                    | Expr::InSubquery(_)
                    | Expr::Exists(_)
                    | Expr::SetComparison(_)
                    | Expr::OuterReferenceColumn(..)
            )
        };

        let is_partition_column = |name: &str| partition_fields.iter().any(|field| field.name() == name);
        !used_columns.is_empty()
            && used_columns.iter().all(|column| is_partition_column(&column.name))
            && !filter.is_volatile()
            && !filter.exists(|expr| Ok(!is_self_contained(expr))).unwrap_or(true)
    }

    /// Returns the files whose partition values pass the filters, each with those values.
    fn pruned_files(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<PartitionedFile>> {
        let partition_values = self.partition_values()?;
        let schema = DFSchema::try_from(partition_values.schema())?;
        let mut is_file_selected = vec![true; partition_values.num_rows()];
        for filter in filters.iter().filter(|filter| self.is_partition_filter(filter)) {
            let matches = state.create_physical_expr(filter.clone(), &schema)?.evaluate(&partition_values)?;
            let matches = matches.into_array(partition_values.num_rows())?;
            let matches = matches.as_any().downcast_ref::<BooleanArray>();
            let matches = matches.ok_or_else(|| exec_datafusion_err!("not a condition: {filter}"))?;
            for (index, is_selected) in is_file_selected.iter_mut().enumerate() {
                *is_selected &= matches.is_valid(index) && matches.value(index);
            }
        }

        let file = |(index, file): (usize, &lake::DataFile)| {
            let mut partitioned_file = PartitionedFile::new(String::new(), file.bytes);
            partitioned_file.object_meta.location = Path::parse(&file.file)?;
            partitioned_file.partition_values = (0..partition_values.num_columns())
                .map(|column| ScalarValue::try_from_array(partition_values.column(column), index))
                .collect::<Result<_>>()?;
            Ok(partitioned_file)
        };
        self.topic.files.iter().enumerate().filter(|(index, _)| is_file_selected[*index]).map(file).collect()
    }
}

pub(crate) fn arrow_field(name: &str, column_type: ColumnType) -> Field {
    let data_type = match column_type {
        ColumnType::Bool => DataType::Boolean,
        ColumnType::Int => DataType::Int64,
        ColumnType::Double => DataType::Float64,
        ColumnType::Decimal { precision, scale } => {
            DataType::Decimal128(precision, scale.try_into().unwrap_or(i8::MAX))
        }
        ColumnType::Text | ColumnType::Json => DataType::Utf8View,
        ColumnType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        ColumnType::Date => DataType::Date32,
    };

    let metadata: HashMap<_, _> = (column_type == ColumnType::Json)
        .then(|| (JSON_METADATA_KEY.to_owned(), String::new()))
        .into_iter()
        .collect();
    Field::new(name, data_type, true).with_metadata(metadata)
}

#[async_trait]
impl TableProvider for TopicTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(self.columns.table_schema())
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        let pushdown = |filter: &&Expr| {
            if self.is_partition_filter(filter) {
                TableProviderFilterPushDown::Exact
            } else {
                // The optimizer pushes the other filters down to the Parquet reader.
                TableProviderFilterPushDown::Unsupported
            }
        };
        Ok(filters.iter().map(pushdown).collect())
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let source = ParquetSource::new(self.columns.clone())
            .with_table_parquet_options(state.default_table_options().parquet);
        let files = self.pruned_files(state, filters)?;

        // The row count is only an estimate for join ordering. `count(*)` still reads the files.
        let row_count =
            self.topic.files.iter().map(|file| usize::try_from(file.rows).unwrap_or(usize::MAX)).sum();
        let statistics = Statistics::new_unknown(&self.schema()).with_num_rows(Precision::Inexact(row_count));
        let scan = FileScanConfigBuilder::new(self.store_url.clone(), Arc::new(source))
            .with_file_group(FileGroup::new(files))
            .with_statistics(statistics)
            .with_projection_indices(projection.map(<[usize]>::to_vec))?
            .with_limit(limit)
            .build();
        Ok(DataSourceExec::from_data_source(scan))
    }
}
