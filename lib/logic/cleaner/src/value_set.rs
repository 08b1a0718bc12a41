//! The values that a `one_of` or `discard` rule lists for a field.

use std::collections::HashSet;

use pipeline::clean::Scalar;

use crate::json_text::{JsonKind, json_kind, try_unquote};

/// A list of values, in which a lookup takes constant time.
#[derive(Debug, Default)]
pub(crate) struct ValueSet {
    texts: HashSet<String>,
    integers: HashSet<i128>,
    flags: HashSet<bool>,
    /// The length of the list.
    pub(crate) listed_count: usize,
}

impl ValueSet {
    pub(crate) fn new(list: &[Scalar]) -> Self {
        let mut set = Self { listed_count: list.len(), ..Self::default() };
        for value in list {
            match value {
                Scalar::Text(text) => set.texts.insert(text.clone()),
                Scalar::Int(integer) => set.integers.insert((*integer).into()),
                Scalar::Bool(flag) => set.flags.insert(*flag),
            };
        }
        set
    }

    /// Whether a JSON value is listed. Numbers are compared by value, and never equal a text.
    pub(crate) fn contains(&self, json: &str) -> Result<bool, String> {
        Ok(match json_kind(json) {
            JsonKind::Text => self.texts.contains(&*try_unquote(json)?),
            JsonKind::Number => {
                values::number::parse_integer(json).is_some_and(|n| self.integers.contains(&n))
            }
            JsonKind::Bool => self.flags.contains(&(json == "true")),
            JsonKind::Null | JsonKind::Nested => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_match_by_value_and_never_a_text() {
        let set =
            ValueSet::new(&[Scalar::Int(100), Scalar::Int(0), Scalar::Text("7".into()), Scalar::Bool(false)]);
        for json in ["100", "1e2", "100.00", "-0.0", r#""\u0037""#, "false"] {
            assert_eq!(set.contains(json), Ok(true), "{json}");
        }
        for json in ["7", r#""100""#, "100.5", "true", "[100]", "1e999999"] {
            assert_eq!(set.contains(json), Ok(false), "{json}");
        }
    }

    /// With a search through the list, this would not finish.
    #[test]
    fn looks_up_each_value_of_a_long_list() {
        let set = ValueSet::new(&(0..300_000).map(Scalar::Int).collect::<Vec<_>>());
        assert!((0..300_000).all(|number| set.contains(&number.to_string()) == Ok(true)));
    }
}
