//! The limit on rejected rows.

use std::fmt;
use std::str::FromStr;

use cleaner::Counts;

/// The value of `--max-reject`: a number of rows, or a percentage of the input.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RejectLimit {
    Rows(u64),
    Percent(f64),
}

impl FromStr for RejectLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || format!("`{text}` is neither a number of rows nor a share such as 0.5%");
        let Some(share) = text.strip_suffix('%') else {
            return text.parse().map(Self::Rows).map_err(|_| syntax_error());
        };

        let percent: f64 = share.parse().map_err(|_| syntax_error())?;
        if !(0.0..=100.0).contains(&percent) {
            return Err(syntax_error());
        }
        Ok(Self::Percent(percent))
    }
}

impl fmt::Display for RejectLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rows(max) => write!(f, "{max}"),
            Self::Percent(max) => write!(f, "{max}%"),
        }
    }
}

impl RejectLimit {
    pub(crate) fn allows(self, counts: &Counts) -> bool {
        match self {
            Self::Rows(max) => counts.rejected_rows <= max,
            // The counts convert to `f64` exactly up to 2^53 rows.
            #[expect(clippy::cast_precision_loss, reason = "2^53 rows are enough")]
            Self::Percent(max) => counts.rejected_rows as f64 * 100.0 <= max * counts.rows_read as f64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_reject_limit_as_count_or_percentage() {
        let counts = Counts { rows_read: 200, rows_written: 198, filtered_rows: 0, rejected_rows: 2 };
        for (limit, is_allowed) in [("2", true), ("1", false), ("1%", true), ("0.99%", false), ("100%", true)]
        {
            assert_eq!(limit.parse::<RejectLimit>().unwrap().allows(&counts), is_allowed, "{limit}");
        }
        for invalid in ["", "%", "-1", "101%", "1.5", "NaN%"] {
            assert!(invalid.parse::<RejectLimit>().is_err(), "{invalid}");
        }
    }
}
