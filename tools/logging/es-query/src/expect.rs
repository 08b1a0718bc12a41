//! The `--expect` condition on the number of documents.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// An exact document count, or a bound on it: `7`, `>=7`, `<7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedCount {
    operator: &'static str,
    count: u64,
}

const COMPARISON_OPERATORS: [&str; 5] = [">=", "<=", ">", "<", "="];

impl ExpectedCount {
    pub(crate) fn matches(self, count: u64) -> bool {
        let ordering = count.cmp(&self.count);
        match self.operator {
            ">=" => ordering != Ordering::Less,
            "<=" => ordering != Ordering::Greater,
            ">" => ordering == Ordering::Greater,
            "<" => ordering == Ordering::Less,
            _ => ordering == Ordering::Equal,
        }
    }
}

impl FromStr for ExpectedCount {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (operator, count) = COMPARISON_OPERATORS
            .iter()
            .find_map(|operator| Some((*operator, text.strip_prefix(operator)?)))
            .unwrap_or(("=", text));
        let count = count
            .trim()
            .parse()
            .map_err(|_| format!("`{text}` is neither a number nor a bound such as '>=7'"))?;
        Ok(Self { operator, count })
    }
}

impl fmt::Display for ExpectedCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.operator == "=" { "" } else { self.operator }, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_counts_with_each_operator() {
        for (text, expected) in [
            ("7", [false, true, false]),
            (">=7", [false, true, true]),
            ("> 7", [false, false, true]),
            ("<7", [true, false, false]),
            ("<=7", [true, true, false]),
        ] {
            let expect: ExpectedCount = text.parse().unwrap();
            assert_eq!([6, 7, 8].map(|count| expect.matches(count)), expected, "{text}");
        }

        assert!("many".parse::<ExpectedCount>().is_err() && "~7".parse::<ExpectedCount>().is_err());
    }
}
