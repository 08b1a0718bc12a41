//! The ID of the batch that a source has started this command for.

use std::fmt;
use std::str::FromStr;

use crate::{Error, Result};

/// The name of the environment variable that holds the batch ID.
pub const BATCH_ID_VARIABLE: &str = "BAREPLANE_BATCH";

/// The name of the environment variable that lets a sink continue although its target lacks earlier batches.
pub const ACCEPT_GAPS_VARIABLE: &str = "BAREPLANE_ACCEPT_GAPS";

/// The name of the environment variable with the directory in which a command may remember the rows of earlier batches.
/// The source removes it when it may send those rows again.
pub const BATCH_MEMORY_VARIABLE: &str = "BAREPLANE_BATCH_MEMORY";

/// Returns whether this command runs under the `--into` of an unattended source, which retries failures.
pub fn is_unattended() -> bool {
    std::env::var_os("BAREPLANE_UNATTENDED").is_some_and(|value| value == "1")
}

/// Returns whether [`ACCEPT_GAPS_VARIABLE`] is set.
pub fn accepts_gaps() -> bool {
    std::env::var_os(ACCEPT_GAPS_VARIABLE).is_some_and(|value| !value.is_empty() && value != "0")
}

/// Warns that a target lacks earlier rows of its source.
///
/// # Errors
/// Fails instead, unless gaps are accepted. `hint` tells how to fill the gap.
pub fn check_gap(context: &str, reason: &str, hint: &str) -> Result<()> {
    let hint = format!("{hint}; {ACCEPT_GAPS_VARIABLE}=1 continues without them");
    if !accepts_gaps() {
        return Err(Error::invalid(context, reason).hint(hint));
    }
    crate::warn(format!("{context}: {reason}"));
    Ok(())
}

/// Returns whether a change that cannot be applied without the rows of a gap is to be skipped, because gaps are
/// accepted. Then warns if it `is_first` of its kind.
pub fn skips_change(location: &str, reason: impl fmt::Display, is_first: bool) -> bool {
    if accepts_gaps() && is_first {
        crate::warn(format!("{location}: such changes are left out: {reason}"));
    }
    accepts_gaps()
}

/// The ID of a batch: rows that a source redelivers unchanged until the command succeeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchId {
    /// The name of the sequence of batches, which is unique to one source and command.
    pub stream: String,
    /// The position in the sequence; batches are delivered in this order.
    pub number: u64,
}

impl BatchId {
    /// Reads this run's batch ID from the environment; `None` if no source started the command.
    ///
    /// # Errors
    /// Fails if the variable does not hold a valid batch ID.
    pub fn current() -> Result<Option<Self>> {
        let Ok(batch_id) = std::env::var(BATCH_ID_VARIABLE) else { return Ok(None) };
        batch_id
            .parse()
            .map(Some)
            .map_err(|reason: String| Error::invalid(format!("reading {BATCH_ID_VARIABLE}"), reason))
    }

    /// Returns the number of the batch that this command got before, or 0. That is not always this batch's number
    /// minus one: the command is not started for a batch whose rows its pipeline has all filtered out.
    pub fn previous_number(&self) -> u64 {
        let number = std::env::var("BAREPLANE_PREVIOUS_BATCH").ok().and_then(|text| text.parse().ok());
        number.unwrap_or(u64::MAX).min(self.number.saturating_sub(1))
    }

    /// Checks that a target whose last batch of this stream is `held_number`, or 0, has all earlier ones.
    ///
    /// # Errors
    /// Fails if it lacks some, unless [`ACCEPT_GAPS_VARIABLE`] is set; that leaves a warning.
    pub fn check_follows(&self, held_number: u64, context: &str) -> Result<()> {
        if held_number >= self.previous_number() {
            return Ok(());
        }

        let reason = format!(
            "the target lacks the batches {} to {} of its source: it is new, or was rolled back or emptied",
            held_number + 1,
            self.previous_number()
        );
        check_gap(
            context,
            &reason,
            "db-extract --resnapshot sends all rows again; kafka-relay does with a new --state",
        )
    }
}

impl FromStr for BatchId {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let is_valid_stream = |stream: &str| {
            !stream.is_empty() && stream.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_'))
        };
        let parts = text.rsplit_once('-').filter(|(stream, _)| is_valid_stream(stream));
        let parts = parts.and_then(|(stream, number)| Some((stream.to_owned(), number.parse().ok()?)));
        let (stream, number) = parts.ok_or_else(|| format!("`{text}` is not NAME-NUMBER"))?;
        Ok(Self { stream, number })
    }
}

impl fmt::Display for BatchId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.stream, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_stream_and_number() {
        let batch: BatchId = "9f3a.1-42".parse().unwrap();
        assert_eq!(
            (batch.stream.as_str(), batch.number, batch.to_string().as_str()),
            ("9f3a.1", 42, "9f3a.1-42")
        );
        for bad in ["", "42", "-42", "a-", "a-b", "a/b-1", "a-b-1"] {
            assert!(bad.parse::<BatchId>().is_err(), "{bad}");
        }
    }
}
