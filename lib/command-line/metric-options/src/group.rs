//! Parses the names of the metric groups that a command can collect.

use clap::builder::{PossibleValuesParser, TypedValueParser};

/// Returns a clap parser that maps each of the names in `choices` to its value.
///
/// # Panics
/// Never: clap rejects all other names first.
pub fn choice_parser<T: Copy + Send + Sync + 'static>(
    choices: &'static [(&'static str, T)],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(choices.iter().map(|(name, _)| *name)).map(|name| {
        choices.iter().find(|(candidate, _)| *candidate == name).expect("clap accepts only these names").1
    })
}
