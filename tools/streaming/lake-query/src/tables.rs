//! Topics as tables of the engine.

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

/// What a column's field says if its text is JSON.
pub(crate) const JSON: &str = "json";

/// A topic: its committed files, their columns, and those of its folders.
#[derive(Debug)]
pub(crate) struct Table {
    topic: Topic,
    columns: TableSchema,
    place: ObjectStoreUrl,
    /// Which of the topic's partitions are columns of their own.
    folders: Vec<usize>,
}

impl Table {
    pub(crate) fn of(topic: Topic, place: ObjectStoreUrl) -> Self {
        let fields: Vec<_> =
            topic.schema.columns().iter().map(|column| field(&column.name, column.data_type)).collect();
        // A folder that has a column's name says less than the column.
        let is_column =
            |name: &str| topic.schema.columns().iter().any(|column| column.name.eq_ignore_ascii_case(name));
        let partitions =
            topic.partition_columns().iter().enumerate().filter(|(_, folder)| !is_column(&folder.name));
        let (folders, parts): (Vec<_>, Vec<_>) = partitions
            .map(|(at, folder)| (at, Arc::new(Field::new(&folder.name, DataType::Utf8View, true))))
            .unzip();
        let columns =
            TableSchema::builder(Arc::new(Schema::new(fields))).with_table_partition_cols(parts).build();
        Self { topic, columns, place, folders }
    }

    pub(crate) fn topic(&self) -> &Topic {
        &self.topic
    }

    /// The names of all columns.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.columns.table_schema().fields().iter().map(|field| &**field.name())
    }

    /// What each file's folders say, a row a file.
    fn values(&self) -> Result<RecordBatch> {
        let values: Vec<_> = self.topic.files.iter().map(|file| self.topic.partition_values(file)).collect();
        let column = |at: &usize| -> ArrayRef {
            Arc::new(values.iter().map(|values| values[*at].as_deref()).collect::<StringViewArray>())
        };
        let schema = Arc::new(Schema::new(self.columns.table_partition_cols().clone()));
        let rows = RecordBatchOptions::new().with_row_count(Some(values.len()));
        Ok(RecordBatch::try_new_with_options(schema, self.folders.iter().map(column).collect(), &rows)?)
    }

    /// Whether a condition is about folders alone: then it says which files are read.
    fn is_of_folders(&self, filter: &Expr) -> bool {
        let used = filter.column_refs();
        let parts = self.columns.table_partition_cols();
        let constant = |expr: &Expr| {
            !matches!(
                expr,
                Expr::ScalarSubquery(_)
                    | Expr::InSubquery(_)
                    | Expr::Exists(_)
                    | Expr::SetComparison(_)
                    | Expr::OuterReferenceColumn(..)
            )
        };
        let is_part = |name: &str| parts.iter().any(|part| part.name() == name);
        !used.is_empty()
            && used.iter().all(|column| is_part(&column.name))
            && !filter.is_volatile()
            && !filter.exists(|expr| Ok(!constant(expr))).unwrap_or(true)
    }

    /// The files that may have rows for these conditions, with the values of their folders.
    fn files(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<PartitionedFile>> {
        let values = self.values()?;
        let schema = DFSchema::try_from(values.schema())?;
        let mut wanted = vec![true; values.num_rows()];
        for filter in filters.iter().filter(|filter| self.is_of_folders(filter)) {
            let holds = state.create_physical_expr(filter.clone(), &schema)?.evaluate(&values)?;
            let holds = holds.into_array(values.num_rows())?;
            let holds = holds.as_any().downcast_ref::<BooleanArray>();
            let holds = holds.ok_or_else(|| exec_datafusion_err!("not a condition: {filter}"))?;
            wanted
                .iter_mut()
                .enumerate()
                .for_each(|(at, wanted)| *wanted &= holds.is_valid(at) && holds.value(at));
        }
        let file = |(at, file): (usize, &lake::DataFile)| {
            let mut found = PartitionedFile::new(String::new(), file.bytes);
            found.object_meta.location = Path::parse(&file.file)?;
            found.partition_values = (0..values.num_columns())
                .map(|column| ScalarValue::try_from_array(values.column(column), at))
                .collect::<Result<_>>()?;
            Ok(found)
        };
        self.topic.files.iter().enumerate().filter(|(at, _)| wanted[*at]).map(file).collect()
    }
}

fn field(name: &str, of: ColumnType) -> Field {
    let kind = match of {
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
    let marks: HashMap<_, _> =
        (of == ColumnType::Json).then(|| (JSON.to_owned(), String::new())).into_iter().collect();
    Field::new(name, kind, true).with_metadata(marks)
}

#[async_trait]
impl TableProvider for Table {
    fn schema(&self) -> SchemaRef {
        Arc::clone(self.columns.table_schema())
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        let how = |filter: &&Expr| {
            if self.is_of_folders(filter) {
                TableProviderFilterPushDown::Exact
            } else {
                // The optimizer hands them to the files themselves.
                TableProviderFilterPushDown::Unsupported
            }
        };
        Ok(filters.iter().map(how).collect())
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
        let files = self.files(state, filters)?;
        // Joins are ordered by it; what is counted comes from the files themselves.
        let rows = self.topic.files.iter().map(|file| usize::try_from(file.rows).unwrap_or(usize::MAX)).sum();
        let statistics = Statistics::new_unknown(&self.schema()).with_num_rows(Precision::Inexact(rows));
        let scan = FileScanConfigBuilder::new(self.place.clone(), Arc::new(source))
            .with_file_group(FileGroup::new(files))
            .with_statistics(statistics)
            .with_projection_indices(projection.map(<[usize]>::to_vec))?
            .with_limit(limit)
            .build();
        Ok(DataSourceExec::from_data_source(scan))
    }
}
