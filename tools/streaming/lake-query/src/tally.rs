//! Counts and sums by one column of text, the commonest question to a lake.
//!
//! The engine groups in two steps: each thread its own rows, then all of them together. In the
//! first it spends a third of its time on finding a row's group. This takes that step's place,
//! with the engine's own functions; a group may come out of it more than once.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::config::ConfigOptions;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, GroupClusteringMode};
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::texts::Texts;

/// Functions that keep one value or two for a group.
const FUNCTIONS: [&str; 5] = ["count", "sum", "avg", "min", "max"];
/// After so many rows it shows whether grouping them makes them fewer.
const TRIAL_ROWS: usize = 100_000;

/// Puts a [`Tally`] wherever one will do. It comes after all rules of the engine.
#[derive(Debug)]
pub(crate) struct Rule;

impl PhysicalOptimizerRule for Rule {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|step| Ok(Transformed::yes(tallied(step)))).data()
    }

    fn name(&self) -> &'static str {
        "tally"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The step, or a tally that does the same.
fn tallied(step: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    match step.downcast_ref::<AggregateExec>().filter(|step| is_plain(step)) {
        Some(step) => Arc::new(Tally(Arc::new(step.clone()))),
        None => step,
    }
}

fn is_plain(step: &AggregateExec) -> bool {
    let by = step.group_expr();
    let plain = |function: &Arc<AggregateFunctionExpr>| {
        FUNCTIONS.contains(&function.fun().name())
            && !function.is_distinct()
            && function.order_bys().is_empty()
            && function.groups_accumulator_supported()
    };
    *step.mode() == AggregateMode::Partial
        && by.is_single()
        && by.expr().len() == 1
        && *step.schema().field(0).data_type() == DataType::Utf8View
        && step.limit_options().is_none()
        && *step.group_clustering_mode() == GroupClusteringMode::None
        && step.filter_expr().iter().all(Option::is_none)
        && step.aggr_expr().iter().all(plain)
}

/// Stands for this first step of grouping.
#[derive(Debug)]
struct Tally(Arc<AggregateExec>);

impl DisplayAs for Tally {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("Tally for ")?;
        self.0.fmt_as(format, f)
    }
}

impl ExecutionPlan for Tally {
    fn name(&self) -> &'static str {
        "Tally"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.0.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.0.children()
    }

    fn apply_expressions(
        &self,
        apply: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.0.apply_expressions(apply)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
        Arc::clone(&self.0).replace_children(children, options).map(tallied)
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let most = context.session_config().batch_size();
        let memory = MemoryConsumer::new("Tally").with_can_spill(true).register(context.memory_pool());
        let groups = Groups::new(Arc::clone(&self.0), memory)?;
        let input = self.0.input().execute(partition, context)?;
        let whole = stream::try_unfold(Some((groups, input)), |going| async move {
            let Some((mut groups, mut input)) = going else { return Ok::<_, DataFusionError>(None) };
            while let Some(rows) = input.try_next().await? {
                if let Some(done) = groups.add(&rows)? {
                    return Ok(Some((done, Some((groups, input)))));
                }
            }
            Ok(groups.take()?.map(|done| (done, None)))
        });
        let pieces = whole.map_ok(move |rows| {
            let starts = (0..rows.num_rows()).step_by(most);
            stream::iter(starts.map(move |at| rows.slice(at, most.min(rows.num_rows() - at)))).map(Ok)
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), pieces.try_flatten())))
    }
}

/// What one thread has gathered.
struct Groups {
    step: Arc<AggregateExec>,
    memory: MemoryReservation,
    texts: Texts,
    /// The group of each row at hand.
    numbers: Vec<usize>,
    functions: Vec<Box<dyn GroupsAccumulator>>,
    rows: usize,
    /// Nearly every row had a group of its own: now they are handed on as they come.
    is_futile: bool,
}

impl Groups {
    fn new(step: Arc<AggregateExec>, memory: MemoryReservation) -> Result<Self> {
        let functions = accumulators(&step)?;
        Ok(Self {
            step,
            memory,
            texts: Texts::default(),
            numbers: Vec::new(),
            functions,
            rows: 0,
            is_futile: false,
        })
    }

    /// Takes these rows in; gives what should not be kept any longer.
    fn add(&mut self, rows: &RecordBatch) -> Result<Option<RecordBatch>> {
        let column = |of: &Arc<dyn PhysicalExpr>| of.evaluate(rows)?.into_array(rows.num_rows());
        let arguments = |of: &Arc<AggregateFunctionExpr>| of.expressions().iter().map(column).collect();
        let keys = column(&self.step.group_expr().expr()[0].0)?;
        let values: Vec<Vec<ArrayRef>> =
            self.step.aggr_expr().iter().map(arguments).collect::<Result<_>>()?;
        if self.is_futile {
            let mut columns = vec![keys];
            for (function, values) in self.functions.iter().zip(&values) {
                columns.extend(function.convert_to_state(values, None)?);
            }
            return Ok(Some(RecordBatch::try_new(self.step.schema(), columns)?));
        }
        self.texts.number(keys.as_string_view(), &mut self.numbers);
        let mut bytes = self.texts.bytes();
        for (function, values) in self.functions.iter_mut().zip(&values) {
            function.update_batch(values, &self.numbers, None, self.texts.count())?;
            bytes += function.size();
        }
        self.rows += rows.num_rows();
        self.is_futile = self.rows >= TRIAL_ROWS && self.texts.count() > self.rows / 5 * 4;
        if self.is_futile || self.memory.try_resize(bytes).is_err() { self.take() } else { Ok(None) }
    }

    /// All groups so far, if there are any; it begins anew.
    fn take(&mut self) -> Result<Option<RecordBatch>> {
        if self.texts.count() == 0 {
            return Ok(None);
        }
        let mut columns: Vec<ArrayRef> = vec![Arc::new(std::mem::take(&mut self.texts).finish())];
        for mut function in std::mem::replace(&mut self.functions, accumulators(&self.step)?) {
            columns.extend(function.state(EmitTo::All)?);
        }
        self.rows = 0;
        self.memory.free();
        Ok(Some(RecordBatch::try_new(self.step.schema(), columns)?))
    }
}

fn accumulators(step: &AggregateExec) -> Result<Vec<Box<dyn GroupsAccumulator>>> {
    step.aggr_expr().iter().map(|function| function.create_groups_accumulator()).collect()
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

    /// So many rows with so many keys, short, long and null, for each of two threads.
    fn session(rows: i64, keys: i64, state: SessionStateBuilder) -> SessionContext {
        let key = |row: i64| match row * 7919 % keys {
            0 => None,
            key if key % 2 == 0 => Some(key.to_string()),
            key => Some(format!("a longer text: {key}")),
        };
        let keys: ArrayRef = Arc::new((0..rows).map(key).collect::<StringViewArray>());
        let values = Arc::new((0..rows).map(|row| (row % 5 > 0).then_some(row - 99)).collect::<Int64Array>());
        let all = RecordBatch::try_from_iter([("k", keys), ("v", values)]).unwrap();
        let pieces: Vec<_> = (0..all.num_rows()).step_by(1000).map(|at| all.slice(at, 1000)).collect();
        let state = state.with_default_features().with_config(SessionConfig::new().with_target_partitions(2));
        let session = SessionContext::new_with_state(state.build());
        let table = MemTable::try_new(all.schema(), vec![pieces.clone(), pieces]).unwrap();
        session.register_table("t", Arc::new(table)).unwrap();
        session
    }

    fn run<T>(work: impl Future<Output = Result<T>>) -> T {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(work).unwrap()
    }

    fn ours() -> SessionStateBuilder {
        SessionStateBuilder::new().with_physical_optimizer_rule(Arc::new(Rule))
    }

    fn plan(session: &SessionContext, question: &str) -> Arc<dyn ExecutionPlan> {
        run(async { session.sql(question).await?.create_physical_plan().await })
    }

    fn tally(plan: &Arc<dyn ExecutionPlan>) -> Option<&Arc<dyn ExecutionPlan>> {
        if plan.name() == "Tally" { Some(plan) } else { plan.children().into_iter().find_map(tally) }
    }

    fn answer(session: &SessionContext, question: &str) -> String {
        let rows = run(async { session.sql(question).await?.collect().await });
        pretty_format_batches(&rows).unwrap().to_string()
    }

    #[test]
    fn it_answers_as_the_engine_does() {
        let all = "SELECT k, count(*), count(v), sum(v), avg(v), min(v), max(v), max(k) FROM t GROUP BY k ORDER BY k";
        // Every group is there once, with its own sum.
        let many = "SELECT count(*), count(k), max(n), sum(s * length(k)) FROM (SELECT k, count(*) n, sum(v) s FROM t GROUP BY k)";
        for (rows, keys, question, is_ours) in [
            (30_000, 20, all, true),
            (30_000, 3001, all, true),
            (120_000, 110_000, many, true),
            (30_000, 20, "SELECT k, count(*) FROM t WHERE v < -100 GROUP BY k", true),
            (30_000, 20, "SELECT DISTINCT upper(k) FROM t ORDER BY 1", true),
            (30_000, 20, "SELECT k, sum(v) FILTER (WHERE v > 9) FROM t GROUP BY k ORDER BY k", false),
            (30_000, 20, "SELECT k, count(*) FROM t GROUP BY ROLLUP (k) ORDER BY 1, 2", false),
            (30_000, 20, "SELECT k, median(v) FROM t GROUP BY k ORDER BY k", false),
        ] {
            let (ours, engine) =
                (session(rows, keys, ours()), session(rows, keys, SessionStateBuilder::new()));
            assert_eq!(tally(&plan(&ours, question)).is_some(), is_ours, "{question}");
            assert_eq!(answer(&ours, question), answer(&engine, question), "{question}");
        }
    }

    #[test]
    fn groups_that_memory_has_no_room_for_are_handed_on_early() {
        let runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::new(GreedyMemoryPool::new(200_000)));
        let session = session(30_000, 3001, ours().with_runtime_env(runtime.build_arc().unwrap()));
        let plan = plan(&session, "SELECT k, count(*) FROM t GROUP BY k");
        let parts = run(async { collect(tally(&plan).unwrap().execute(0, session.task_ctx())?).await });
        let counts =
            parts.iter().flat_map(|part| part.column(1).as_any().downcast_ref::<Int64Array>().unwrap());
        let counts: Vec<_> = counts.flatten().collect();
        assert!(counts.len() > 3001);
        assert_eq!(counts.iter().sum::<i64>(), 30_000);
    }
}
