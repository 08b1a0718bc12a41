//! A faster partial aggregation for `GROUP BY` on one string column, the most common query on a lake.
//!
//! DataFusion aggregates in two phases: each thread aggregates its own rows, and a final phase merges the
//! results. The partial phase spends a third of its time looking up each row's group. The operator here
//! replaces that phase and reuses DataFusion's accumulators. It may emit a group more than once. `EXPLAIN`
//! shows it as `Tally`.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::config::ConfigOptions;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, GroupClusteringMode};
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::dictionary_scan::{uses_column, with_dictionary};
use crate::interner::StringInterner;

/// The supported aggregate functions, which keep only one or two values per group.
const SUPPORTED_FUNCTIONS: [&str; 5] = ["count", "sum", "avg", "min", "max"];
/// The number of rows after which the operator checks whether grouping reduces the row count.
const PROBE_ROWS: usize = 100_000;

/// Replaces each supported partial aggregation with a [`StringAggregateExec`]. Runs after all built-in rules.
#[derive(Debug)]
pub(crate) struct StringAggregateRule;

impl PhysicalOptimizerRule for StringAggregateRule {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|node| replace_if_supported(node).map(Transformed::yes)).data()
    }

    fn name(&self) -> &'static str {
        "tally"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Wraps `node` in a [`StringAggregateExec`] if it is a supported aggregation, and otherwise returns it
/// unchanged.
fn replace_if_supported(node: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let Some(aggregate) = node.downcast_ref::<AggregateExec>().filter(|aggregate| is_supported(aggregate))
    else {
        return Ok(node);
    };

    let input = dictionary_input(aggregate)?.unwrap_or_else(|| Arc::clone(aggregate.input()));
    Ok(Arc::new(StringAggregateExec { aggregate: Arc::new(aggregate.clone()), input }))
}

/// Returns an input like that of `aggregate` with the key as a dictionary, if there is one.
fn dictionary_input(aggregate: &AggregateExec) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(key) = aggregate.group_expr().expr()[0].0.downcast_ref::<Column>() else { return Ok(None) };
    let mut arguments = aggregate.aggr_expr().iter().flat_map(|function| function.expressions());
    if arguments.any(|argument| uses_column(&argument, key)) {
        return Ok(None);
    }

    with_dictionary(aggregate.input(), key.index())
}

fn is_supported(aggregate: &AggregateExec) -> bool {
    let group_by = aggregate.group_expr();
    let is_supported_function = |function: &Arc<AggregateFunctionExpr>| {
        SUPPORTED_FUNCTIONS.contains(&function.fun().name())
            && !function.is_distinct()
            && function.order_bys().is_empty()
            && function.groups_accumulator_supported()
    };
    *aggregate.mode() == AggregateMode::Partial
        && group_by.is_single()
        && group_by.expr().len() == 1
        && *aggregate.schema().field(0).data_type() == DataType::Utf8View
        && aggregate.limit_options().is_none()
        && *aggregate.group_clustering_mode() == GroupClusteringMode::None
        && aggregate.filter_expr().iter().all(Option::is_none)
        && aggregate.aggr_expr().iter().all(is_supported_function)
}

/// An operator that replaces the wrapped partial aggregation.
#[derive(Debug)]
struct StringAggregateExec {
    aggregate: Arc<AggregateExec>,
    /// The input of `aggregate`, or one that differs only in having the key as a dictionary.
    input: Arc<dyn ExecutionPlan>,
}

impl DisplayAs for StringAggregateExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter) -> fmt::Result {
        let has_dictionary = !Arc::ptr_eq(&self.input, self.aggregate.input());
        f.write_str(if has_dictionary { "Tally by dictionary for " } else { "Tally for " })?;
        self.aggregate.fmt_as(format, f)
    }
}

impl ExecutionPlan for StringAggregateExec {
    fn name(&self) -> &'static str {
        "Tally"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.aggregate.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        apply: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.aggregate.apply_expressions(apply)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
        Arc::clone(&self.aggregate).replace_children(children, options).and_then(replace_if_supported)
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let batch_size = context.session_config().batch_size();
        let memory = MemoryConsumer::new("Tally").with_can_spill(true).register(context.memory_pool());
        let groups = GroupState::new(Arc::clone(&self.aggregate), memory)?;
        let input_stream = self.input.execute(partition, context)?;
        let aggregated_batches = stream::try_unfold(Some((groups, input_stream)), |state| async move {
            let Some((mut groups, mut input_stream)) = state else { return Ok::<_, DataFusionError>(None) };
            while let Some(rows) = input_stream.try_next().await? {
                if let Some(batch) = groups.update(&rows)? {
                    return Ok(Some((batch, Some((groups, input_stream)))));
                }
            }
            Ok(groups.emit()?.map(|batch| (batch, None)))
        });

        let chunks = aggregated_batches.map_ok(move |rows| {
            let starts = (0..rows.num_rows()).step_by(batch_size);
            stream::iter(starts.map(move |start| rows.slice(start, batch_size.min(rows.num_rows() - start))))
                .map(Ok)
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), chunks.try_flatten())))
    }
}

struct GroupState {
    aggregate: Arc<AggregateExec>,
    memory: MemoryReservation,
    keys: StringInterner,
    /// The group index of each row in the current batch.
    group_indices: Vec<usize>,
    accumulators: Vec<Box<dyn GroupsAccumulator>>,
    row_count: usize,
    /// Set once more than 80% of the rows had a group of their own. Later rows are passed on without
    /// grouping.
    should_skip_grouping: bool,
}

impl GroupState {
    fn new(aggregate: Arc<AggregateExec>, memory: MemoryReservation) -> Result<Self> {
        let accumulators = create_accumulators(&aggregate)?;
        Ok(Self {
            aggregate,
            memory,
            keys: StringInterner::default(),
            group_indices: Vec::new(),
            accumulators,
            row_count: 0,
            should_skip_grouping: false,
        })
    }

    /// Aggregates a batch. Returns partial states to emit if grouping does not pay off or memory is
    /// exhausted.
    fn update(&mut self, rows: &RecordBatch) -> Result<Option<RecordBatch>> {
        let evaluate_column = |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(rows)?.into_array(rows.num_rows());
        let arguments = |function: &Arc<AggregateFunctionExpr>| {
            function.expressions().iter().map(evaluate_column).collect()
        };
        let keys = evaluate_column(&self.aggregate.group_expr().expr()[0].0)?;
        let argument_arrays: Vec<Vec<ArrayRef>> =
            self.aggregate.aggr_expr().iter().map(arguments).collect::<Result<_>>()?;

        if self.should_skip_grouping {
            let mut columns = vec![cast(&keys, &DataType::Utf8View)?];
            for (accumulator, values) in self.accumulators.iter().zip(&argument_arrays) {
                columns.extend(accumulator.convert_to_state(values, None)?);
            }
            return Ok(Some(RecordBatch::try_new(self.aggregate.schema(), columns)?));
        }

        match keys.as_dictionary_opt() {
            Some(keys) => self.keys.intern_dictionary(keys, &mut self.group_indices),
            None => self.keys.intern(keys.as_string_view(), &mut self.group_indices),
        }

        let mut memory_bytes = self.keys.memory_bytes();
        for (accumulator, values) in self.accumulators.iter_mut().zip(&argument_arrays) {
            accumulator.update_batch(values, &self.group_indices, None, self.keys.count())?;
            memory_bytes += accumulator.size();
        }

        self.row_count += rows.num_rows();
        self.should_skip_grouping =
            self.row_count >= PROBE_ROWS && self.keys.count() > self.row_count / 5 * 4;
        if self.should_skip_grouping || self.memory.try_resize(memory_bytes).is_err() {
            self.emit()
        } else {
            Ok(None)
        }
    }

    /// Emits the partial states of all groups, if there are any, and resets the state.
    fn emit(&mut self) -> Result<Option<RecordBatch>> {
        if self.keys.count() == 0 {
            return Ok(None);
        }

        let mut columns: Vec<ArrayRef> = vec![Arc::new(std::mem::take(&mut self.keys).finish())];
        for mut accumulator in
            std::mem::replace(&mut self.accumulators, create_accumulators(&self.aggregate)?)
        {
            columns.extend(accumulator.state(EmitTo::All)?);
        }

        self.row_count = 0;
        self.memory.free();
        Ok(Some(RecordBatch::try_new(self.aggregate.schema(), columns)?))
    }
}

fn create_accumulators(aggregate: &AggregateExec) -> Result<Vec<Box<dyn GroupsAccumulator>>> {
    aggregate.aggr_expr().iter().map(|function| function.create_groups_accumulator()).collect()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Int64Array, StringViewArray};
    use datafusion::arrow::util::pretty::pretty_format_batches;
    use datafusion::datasource::MemTable;
    use datafusion::execution::SessionStateBuilder;
    use datafusion::execution::memory_pool::GreedyMemoryPool;
    use datafusion::execution::runtime_env::RuntimeEnvBuilder;
    use datafusion::physical_plan::common::collect;
    use datafusion::prelude::{SessionConfig, SessionContext};

    use super::*;

    /// Creates a session with a table `t` of two partitions. Each has `rows` rows and `keys` distinct keys,
    /// which include short strings, long strings and null.
    fn session(rows: i64, keys: i64, state: SessionStateBuilder) -> SessionContext {
        let key_of_row = |row: i64| match row * 7919 % keys {
            0 => None,
            key if key % 2 == 0 => Some(key.to_string()),
            key => Some(format!("a longer text: {key}")),
        };
        let keys: ArrayRef = Arc::new((0..rows).map(key_of_row).collect::<StringViewArray>());
        let values = Arc::new((0..rows).map(|row| (row % 5 > 0).then_some(row - 99)).collect::<Int64Array>());
        let batch = RecordBatch::try_from_iter([("k", keys), ("v", values)]).unwrap();
        let chunks: Vec<_> =
            (0..batch.num_rows()).step_by(1000).map(|start| batch.slice(start, 1000)).collect();

        let state = state.with_default_features().with_config(SessionConfig::new().with_target_partitions(2));
        let session = SessionContext::new_with_state(state.build());
        let table = MemTable::try_new(batch.schema(), vec![chunks.clone(), chunks]).unwrap();
        session.register_table("t", Arc::new(table)).unwrap();
        session
    }

    fn block_on<T>(future: impl Future<Output = Result<T>>) -> T {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future).unwrap()
    }

    fn state_with_rule() -> SessionStateBuilder {
        SessionStateBuilder::new().with_physical_optimizer_rule(Arc::new(StringAggregateRule))
    }

    fn plan(session: &SessionContext, sql: &str) -> Arc<dyn ExecutionPlan> {
        block_on(async { session.sql(sql).await?.create_physical_plan().await })
    }

    fn find_tally(plan: &Arc<dyn ExecutionPlan>) -> Option<&Arc<dyn ExecutionPlan>> {
        if plan.name() == "Tally" { Some(plan) } else { plan.children().into_iter().find_map(find_tally) }
    }

    fn query_result(session: &SessionContext, sql: &str) -> String {
        let rows = block_on(async { session.sql(sql).await?.collect().await });
        pretty_format_batches(&rows).unwrap().to_string()
    }

    #[test]
    fn results_match_the_built_in_aggregation() {
        let all_functions = "SELECT k, count(*), count(v), sum(v), avg(v), min(v), max(v), max(k) FROM t GROUP BY k ORDER BY k";
        // Checks that every group appears once, with its own sum.
        let many_groups = "SELECT count(*), count(k), max(n), sum(s * length(k)) FROM (SELECT k, count(*) n, sum(v) s FROM t GROUP BY k)";

        for (rows, keys, sql, is_replaced) in [
            (30_000, 20, all_functions, true),
            (30_000, 3001, all_functions, true),
            (120_000, 110_000, many_groups, true),
            (30_000, 20, "SELECT k, count(*) FROM t WHERE v < -100 GROUP BY k", true),
            (30_000, 20, "SELECT DISTINCT upper(k) FROM t ORDER BY 1", true),
            (30_000, 20, "SELECT k, sum(v) FILTER (WHERE v > 9) FROM t GROUP BY k ORDER BY k", false),
            (30_000, 20, "SELECT k, count(*) FROM t GROUP BY ROLLUP (k) ORDER BY 1, 2", false),
            (30_000, 20, "SELECT k, median(v) FROM t GROUP BY k ORDER BY k", false),
        ] {
            let optimized_session = session(rows, keys, state_with_rule());
            let baseline_session = session(rows, keys, SessionStateBuilder::new());
            assert_eq!(find_tally(&plan(&optimized_session, sql)).is_some(), is_replaced, "{sql}");
            assert_eq!(query_result(&optimized_session, sql), query_result(&baseline_session, sql), "{sql}");
        }
    }

    #[test]
    fn emits_groups_early_when_memory_is_exhausted() {
        let runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::new(GreedyMemoryPool::new(200_000)));
        let session = session(30_000, 3001, state_with_rule().with_runtime_env(runtime.build_arc().unwrap()));
        let plan = plan(&session, "SELECT k, count(*) FROM t GROUP BY k");
        let batches =
            block_on(async { collect(find_tally(&plan).unwrap().execute(0, session.task_ctx())?).await });
        let counts =
            batches.iter().flat_map(|batch| batch.column(1).as_any().downcast_ref::<Int64Array>().unwrap());
        let counts: Vec<_> = counts.flatten().collect();
        assert!(counts.len() > 3001);
        assert_eq!(counts.iter().sum::<i64>(), 30_000);
    }
}
