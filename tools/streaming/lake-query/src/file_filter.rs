//! Decides a comparison for a whole file, from the metrics in its manifest entry.
//!
//! A scan leaves out the files in which no row matches. If every row of the other files does, the comparison is not
//! evaluated at all, and its column is not read. That is usual for a range of time along the partitions.

use std::cmp::Ordering;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::{ColumnStatistics, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

/// What a manifest entry guarantees about a column.
#[derive(Debug)]
pub(crate) enum ColumnRange {
    Unknown,
    OnlyNulls,
    /// The bounds apply to the values that are not null, and may be wider than those.
    Bounded {
        lower: ScalarValue,
        upper: ScalarValue,
        may_have_nulls: bool,
    },
}

impl ColumnRange {
    /// Combines a column's metrics. Both counts include the deleted rows.
    pub(crate) fn new(bounds: &ColumnStatistics, null_count: Option<u64>, row_count: u64) -> Self {
        if null_count == Some(row_count) {
            return Self::OnlyNulls;
        }

        let may_have_nulls = null_count != Some(0);
        match (bounds.min_value.get_value().cloned(), bounds.max_value.get_value().cloned()) {
            (Some(lower), Some(upper)) if lower <= upper => Self::Bounded { lower, upper, may_have_nulls },
            _ => Self::Unknown,
        }
    }
}

/// The rows of a file for which a comparison is true.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MatchingRows {
    None,
    Unknown,
    All,
}

/// A comparison of a column with a constant.
pub(crate) struct Comparison<'a> {
    column_index: usize,
    /// The results of comparing a value with the constant for which the comparison is true.
    accepted: &'static [Ordering],
    constant: &'a ScalarValue,
}

impl<'a> Comparison<'a> {
    /// Returns `None` for a filter that bounds cannot decide. DataFusion has already moved constants to the right.
    pub(crate) fn parse(filter: &'a Expr, schema: &Schema) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = filter else { return None };
        let (Expr::Column(column), Expr::Literal(constant, _)) = (&**left, &**right) else { return None };

        // Bounds leave out NaN, and DataFusion rewrites comparisons of booleans after a table has accepted them.
        let data_type = constant.data_type();
        if constant.is_null() || data_type.is_floating() || data_type == DataType::Boolean {
            return None;
        }

        let accepted: &[Ordering] = match op {
            Operator::Eq => &[Ordering::Equal],
            Operator::NotEq => &[Ordering::Less, Ordering::Greater],
            Operator::Lt => &[Ordering::Less],
            Operator::LtEq => &[Ordering::Less, Ordering::Equal],
            Operator::Gt => &[Ordering::Greater],
            Operator::GtEq => &[Ordering::Equal, Ordering::Greater],
            _ => return None,
        };
        let column_index = schema.index_of(&column.name).ok()?;
        Some(Self { column_index, accepted, constant })
    }

    /// Evaluates the comparison for a file. `ranges` has an entry for each column of the schema.
    pub(crate) fn evaluate(&self, ranges: &[ColumnRange]) -> MatchingRows {
        let (lower, upper, may_have_nulls) = match &ranges[self.column_index] {
            ColumnRange::Unknown => return MatchingRows::Unknown,
            ColumnRange::OnlyNulls => return MatchingRows::None,
            ColumnRange::Bounded { lower, upper, may_have_nulls } => (lower, upper, *may_have_nulls),
        };

        let lowest = lower.partial_cmp(self.constant);
        let highest = upper.partial_cmp(self.constant);
        let Some((lowest, highest)) = lowest.zip(highest) else { return MatchingRows::Unknown };

        let mut may_match = false;
        let mut may_fail = may_have_nulls;
        for ordering in [Ordering::Less, Ordering::Equal, Ordering::Greater] {
            if (lowest..=highest).contains(&ordering) {
                let is_accepted = self.accepted.contains(&ordering);
                may_match |= is_accepted;
                may_fail |= !is_accepted;
            }
        }

        match (may_match, may_fail) {
            (false, _) => MatchingRows::None,
            (true, true) => MatchingRows::Unknown,
            (true, false) => MatchingRows::All,
        }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::Field;
    use datafusion::common::stats::Precision;
    use datafusion::logical_expr::{binary_expr, col, lit};

    use super::*;

    fn schema() -> Schema {
        Schema::new(vec![Field::new("n", DataType::Int64, true)])
    }

    /// Returns the range of a column in a file of ten rows.
    fn range(lower: i64, upper: i64, null_count: Option<u64>) -> ColumnRange {
        let bounds = ColumnStatistics::new_unknown()
            .with_min_value(Precision::Exact(lower.into()))
            .with_max_value(Precision::Exact(upper.into()));
        ColumnRange::new(&bounds, null_count, 10)
    }

    fn evaluate(filter: &Expr, range: ColumnRange) -> MatchingRows {
        Comparison::parse(filter, &schema()).unwrap().evaluate(&[range])
    }

    #[test]
    fn agrees_with_a_comparison_of_each_value() {
        let operators = [
            (Operator::Eq, Ordering::is_eq as fn(Ordering) -> bool),
            (Operator::NotEq, Ordering::is_ne),
            (Operator::Lt, Ordering::is_lt),
            (Operator::LtEq, Ordering::is_le),
            (Operator::Gt, Ordering::is_gt),
            (Operator::GtEq, Ordering::is_ge),
        ];

        for (operator, is_true) in operators {
            let filter = binary_expr(col("n"), operator, lit(5_i64));
            for (lower, upper) in [(3, 4), (4, 5), (5, 5), (4, 6), (5, 6), (6, 7)] {
                let results: Vec<_> = (lower..=upper).map(|value: i64| is_true(value.cmp(&5))).collect();
                let expected = match (results.contains(&true), results.contains(&false)) {
                    (true, true) => MatchingRows::Unknown,
                    (true, false) => MatchingRows::All,
                    (false, _) => MatchingRows::None,
                };
                let actual = evaluate(&filter, range(lower, upper, Some(0)));
                assert_eq!(actual, expected, "{filter} from {lower} to {upper}");
            }
        }
    }

    #[test]
    fn a_null_matches_nothing() {
        let positive = col("n").gt(lit(0_i64));
        assert_eq!(evaluate(&positive, range(1, 2, Some(1))), MatchingRows::Unknown);
        assert_eq!(evaluate(&positive, range(1, 2, None)), MatchingRows::Unknown);
        assert_eq!(evaluate(&positive, range(-2, -1, Some(1))), MatchingRows::None);

        let only_nulls = ColumnRange::new(&ColumnStatistics::new_unknown(), Some(10), 10);
        assert_eq!(evaluate(&positive, only_nulls), MatchingRows::None);
    }

    #[test]
    fn missing_bounds_and_those_of_another_type_decide_nothing() {
        let unbounded = ColumnRange::new(&ColumnStatistics::new_unknown(), Some(0), 10);
        assert_eq!(evaluate(&col("n").gt(lit(0_i64)), unbounded), MatchingRows::Unknown);
        assert_eq!(evaluate(&col("n").gt(lit("0")), range(1, 2, Some(0))), MatchingRows::Unknown);
    }

    #[test]
    fn rejects_what_bounds_cannot_decide() {
        for filter in [
            col("n").gt(lit(0.5)),
            col("n").gt(lit(ScalarValue::Int64(None))),
            col("n").eq(lit(true)),
            col("n").gt(col("n")),
            col("n").is_null(),
            binary_expr(col("n"), Operator::IsDistinctFrom, lit(1_i64)),
        ] {
            assert!(Comparison::parse(&filter, &schema()).is_none(), "{filter}");
        }
    }
}
