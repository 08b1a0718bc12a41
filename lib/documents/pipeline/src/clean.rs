//! Cleaning rules, which are applied to each row in order.
//!
//! A document writes each rule as a mapping with one key, such as `{trim: [name]}`. Commands accept the
//! same syntax in their arguments.

pub(crate) mod decode;
mod rule;

use yaml::{Field, Problem, Problems};

pub use self::rule::{Cast, Decimal, Dedupe, Hash, Range, Rule, Scalar, Segment, Template, expected_fields};
pub use crate::field_path::FieldPath;

/// Parses one rule, or a list of rules, outside a pipeline document.
///
/// # Errors
/// Returns every problem in the text.
pub fn parse(text: &str) -> Result<Vec<Rule>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    match decode::rules(&Field::root(&tree, &problems)) {
        Some(rules) if problems.is_empty() => Ok(rules),
        _ => Err(problems.into_sorted()),
    }
}
