//! Prevents silent integer overflow. DataFusion's own arithmetic and sums wrap around at 64 or 128 bits; the
//! replacements here return the exact result or fail.

use std::hash::Hash;
use std::sync::Arc;

use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{DFSchema, Result, exec_datafusion_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Expr, ExprSchemable, GroupsAccumulator,
    Operator, ReversedUDAF, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr_common::datum::apply;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::BinaryOperator;

/// Registers the overflow-safe `sum`, `avg`, `+`, `-` and `*` in a session.
pub(crate) fn register(session: &mut SessionContext) -> Result<()> {
    for name in ["sum", "avg"] {
        let inner = session.udaf(name)?;
        let signature = Signature::user_defined(Volatility::Immutable);
        session
            .register_udaf(Arc::new(AggregateUDF::new_from_impl(WideningAggregate { inner, signature })))?;
    }
    session.register_expr_planner(Arc::new(CheckedArithmeticPlanner))
}

/// Wraps `sum` or `avg` and widens its input type, so that no number of rows can overflow it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct WideningAggregate {
    inner: Arc<AggregateUDF>,
    signature: Signature,
}

impl AggregateUDFImpl for WideningAggregate {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        // A sum has ten digits more than its input, and the two decimal types hold at most 38 and 76.
        match types {
            [integer] if integer.is_integer() && self.name() == "sum" => {
                Ok(vec![DataType::Decimal128(28, 0)])
            }
            [DataType::Decimal128(29.., scale)] => Ok(vec![DataType::Decimal256(66, *scale)]),
            types => {
                let fields: Vec<_> =
                    types.iter().map(|data_type| Arc::new(Field::new("", data_type.clone(), true))).collect();
                let fields = fields_with_udf(&fields, &*self.inner)?;
                Ok(fields.iter().map(|field| field.data_type().clone()).collect())
            }
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.inner.accumulator(args)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.inner.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.inner.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        self.inner.create_groups_accumulator(args)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.inner.create_sliding_accumulator(args)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

/// Replaces `+`, `-` and `*` between integers with [`CheckedArithmetic`].
#[derive(Debug)]
struct CheckedArithmeticPlanner;

impl ExprPlanner for CheckedArithmeticPlanner {
    fn plan_binary_op(&self, expr: RawBinaryExpr, schema: &DFSchema) -> Result<PlannerResult<RawBinaryExpr>> {
        let operator = match expr.op {
            BinaryOperator::Plus => Operator::Plus,
            BinaryOperator::Minus => Operator::Minus,
            BinaryOperator::Multiply => Operator::Multiply,
            _ => return Ok(PlannerResult::Original(expr)),
        };

        let is_integer = |expr: &Expr| expr.get_type(schema).is_ok_and(|data_type| data_type.is_integer());
        if !is_integer(&expr.left) || !is_integer(&expr.right) {
            return Ok(PlannerResult::Original(expr));
        }

        let signature = Signature::exact(vec![DataType::Int64; 2], Volatility::Immutable);
        let function = Arc::new(ScalarUDF::new_from_impl(CheckedArithmetic { operator, signature }));
        let call = ScalarFunction::new_udf(function, vec![expr.left, expr.right]);
        Ok(PlannerResult::Planned(Expr::ScalarFunction(call)))
    }
}

/// An integer operation that fails if its result does not fit in 64 bits.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedArithmetic {
    operator: Operator,
    signature: Signature,
}

impl ScalarUDFImpl for CheckedArithmetic {
    fn name(&self) -> &str {
        match self.operator {
            Operator::Plus => "plus",
            Operator::Minus => "minus",
            _ => "times",
        }
    }

    /// Names a column without an alias after its expression, such as `a + b`.
    fn schema_name(&self, operands: &[Expr]) -> Result<String> {
        let operands: Vec<_> = operands.iter().map(|expr| expr.schema_name().to_string()).collect();
        Ok(operands.join(&format!(" {} ", self.operator)))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [left, right] = &*args.args else {
            return Err(exec_datafusion_err!("{} takes two numbers", self.name()));
        };
        let checked_result = match self.operator {
            Operator::Plus => apply(left, right, numeric::add),
            Operator::Minus => apply(left, right, numeric::sub),
            _ => apply(left, right, numeric::mul),
        };
        checked_result.map_err(|_| {
            exec_datafusion_err!("a whole number of more than 64 bits: CAST one to DECIMAL(38,0)")
        })
    }
}
