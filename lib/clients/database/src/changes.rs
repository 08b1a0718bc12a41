//! The changes of a table, whatever database it is in.

use std::time::Duration;

use streaming_records::LogPosition;

use crate::{Batch, Error, Result, Url, Wanted, Warning, json, mysql, postgres};

/// How a log of changes is followed.
#[derive(Clone, Debug, Default)]
pub struct Follow {
    /// The replication slot (`PostgreSQL`).
    pub slot: String,
    /// The publication (`PostgreSQL`).
    pub publication: String,
    /// Our number among the server's replicas (`MySQL`).
    pub server_id: u32,
    /// Where to go on; none if nothing was begun.
    pub from: Option<LogPosition>,
    /// The columns that were there until then, each with its type.
    pub columns: Vec<String>,
    /// Whether other columns are fine.
    pub accept_schema: bool,
    /// Whether it is fine that the log does not have all changes.
    pub accept_gaps: bool,
    /// Ends where the log ends now.
    pub until_now: bool,
    /// How often an idle table lets the log go.
    pub heartbeat: Duration,
    /// How much of the log may be held for us.
    pub max_slot_bytes: Option<u64>,
}

/// Changes of a table that its log does not have.
#[derive(Debug)]
pub(crate) struct Gap {
    weight: Weight,
    warning: Warning,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Weight {
    /// Nothing, or too little, to follow a table by.
    All,
    /// Some of them: a table that is followed already goes on.
    Some,
    /// What may never happen.
    Few,
}

impl Gap {
    pub(crate) fn all(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { weight: Weight::All, warning: Warning::new(why, hint) }
    }

    pub(crate) fn some(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { weight: Weight::Some, ..Self::all(why, hint) }
    }

    pub(crate) fn few(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { weight: Weight::Few, ..Self::all(why, hint) }
    }
}

/// What came of asking for changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Got {
    /// There may be more.
    More,
    /// Nothing new.
    Idle,
    /// Everything up to the end that was asked for.
    End,
    /// Nothing new, and the log holds more for us than it may: so many bytes.
    OverLimit(u64),
}

/// What is another between columns and columns, in words; none if nothing is.
pub fn difference(before: &[String], now: &[String]) -> Option<String> {
    let missing = |of: &[String], from: &[String]| {
        of.iter().filter(|column| !from.contains(column)).cloned().collect::<Vec<_>>().join(", ")
    };
    let (gone, new) = (missing(before, now), missing(now, before));
    match (gone.is_empty(), new.is_empty()) {
        _ if before == now => None,
        (true, true) => Some("the columns are in another order".to_owned()),
        (false, true) => Some(format!("gone: {gone}")),
        (true, false) => Some(format!("new: {new}")),
        (false, false) => Some(format!("was: {gone}; is: {new}")),
    }
}

impl Follow {
    /// Whether a table may go on with these columns; their order matters where the log tells them by
    /// their place.
    pub(crate) fn accepts(&self, columns: &[String], by_place: bool) -> Result<()> {
        let sorted = |columns: &[String]| {
            let mut columns = columns.to_vec();
            if !by_place {
                columns.sort();
            }
            columns
        };
        let known = !self.columns.is_empty() && !self.accept_schema;
        match difference(&sorted(&self.columns), &sorted(columns)).filter(|_| known) {
            Some(why) => Err(Error::invalid(why).word("schema_changed").hint(ACCEPT)),
            None => Ok(()),
        }
    }
}

impl Follow {
    /// Whether a log that leaves out changes can be followed; with what is to be said about it.
    pub(crate) fn judge(&self, gaps: Vec<Gap>) -> Result<Vec<Warning>> {
        let begins = self.from.as_ref().is_none_or(|place| place.at.is_none());
        let mut warnings = Vec::new();
        for Gap { weight, warning } in gaps {
            let refused = weight == Weight::All || weight == Weight::Some && begins;
            if refused && !self.accept_gaps {
                return Err(Error::invalid(warning.why).word("log_gaps").hint(warning.hint));
            }
            if begins || weight != Weight::Few && !self.accept_gaps {
                warnings.push(warning);
            }
        }
        Ok(warnings)
    }
}

/// Rows that are there already, as changes that read them: of a database, a
/// table, at a place in the log.
pub(crate) fn of_rows(plain: &Batch, [db, table, at]: [&str; 3], batch: &mut Batch) {
    let tail = format!(
        ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":null,\"seq\":null,\"ts\":null}}}}\n",
        json::quoted(db),
        json::quoted(table),
        json::quoted(at),
    );
    for line in plain.lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        batch.lines.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"r\",\"before\":null,\"after\":");
        batch.lines.extend_from_slice(line);
        batch.lines.extend_from_slice(tail.as_bytes());
    }
    batch.rows = plain.rows;
    batch.warnings.extend_from_slice(&plain.warnings);
}

/// A table lost its rows at a place in the log, where that is told by no transaction.
pub(crate) fn emptied([db, table, at]: [&str; 3], batch: &mut Batch) {
    let line = format!(
        "{{\"record\":\"row_change\",\"op\":\"t\",\"before\":null,\"after\":null,\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":null,\"seq\":null,\"ts\":null}}}}\n",
        json::quoted(db),
        json::quoted(table),
        json::quoted(at),
    );
    batch.lines.extend_from_slice(line.as_bytes());
    batch.rows += 1;
}

/// A part of a table lost its rows, and the log does not say which they were.
pub(crate) fn part_emptied(table: &str, part: &str) -> Warning {
    let why = format!(
        "{part}, a partition of {table}, was truncated or detached: one record `t` with its name stands for all its rows"
    );
    Warning::new(why, "a reader that keeps the table's rows must remove those of the partition")
}

/// What to do about other columns.
pub const ACCEPT: &str =
    "continue with the current columns by --accept-schema, or remove the state to start over";

/// A kind of log.
pub(crate) trait Log: std::fmt::Debug {
    fn columns(&self) -> &[String];
    fn next(&mut self, batch: &mut Batch) -> Result<Got>;
    fn confirm(&mut self, place: &LogPosition) -> Result<()>;
}

/// The rows of a table, then every change to it, in the order of commits.
#[derive(Debug)]
pub struct Changes(Box<dyn Log>);

impl Changes {
    /// Finds the table and the log. Nothing is changed yet: the first
    /// [`next`](Self::next) makes the slot.
    ///
    /// # Errors
    /// Fails if the database does, or the log no longer has what comes next.
    pub fn open(url: &Url, password: Option<&str>, wanted: Wanted, follow: Follow) -> Result<Self> {
        Ok(Self(match url {
            Url::Postgres(server) => Box::new(postgres::Changes::open(server, password, wanted, follow)?),
            Url::Mysql(server) => Box::new(mysql::Changes::open(server, password, wanted, follow)?),
            Url::Sqlite(_) => {
                return Err(Error::invalid("SQLite has no log of changes: snapshot or incremental"));
            }
        }))
    }

    /// The columns, each with its type.
    pub fn columns(&self) -> &[String] {
        self.0.columns()
    }

    /// The next changes. Where a batch has a place in the log, its lines end
    /// with a whole transaction.
    ///
    /// # Errors
    /// Fails if the database does.
    pub fn next(&mut self, batch: &mut Batch) -> Result<Got> {
        batch.lines.clear();
        *batch = Batch { lines: std::mem::take(&mut batch.lines), ..Batch::default() };
        self.0.next(batch)
    }

    /// Everything up to a place is safe: the log may let it go.
    ///
    /// # Errors
    /// Fails if the database does.
    pub fn confirm(&mut self, place: &LogPosition) -> Result<()> {
        self.0.confirm(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_with_gaps_is_refused_at_the_start_and_told_of_later() {
        let follow = |at: Option<&str>, accept_gaps| Follow {
            from: Some(LogPosition { at: at.map(str::to_owned), ..LogPosition::default() }),
            accept_gaps,
            ..Follow::default()
        };
        let told = |follow: &Follow, gap| follow.judge(vec![gap]).map(|warnings| warnings.len()).ok();
        let (first, later) = (follow(None, false), follow(Some("bin.1:4"), false));
        assert_eq!([told(&first, Gap::all("", "")), told(&later, Gap::all("", ""))], [None, None]);
        assert_eq!([told(&first, Gap::some("", "")), told(&later, Gap::some("", ""))], [None, Some(1)]);
        assert_eq!([told(&first, Gap::few("", "")), told(&later, Gap::few("", ""))], [Some(1), Some(0)]);
        let (first, later) = (follow(None, true), follow(Some("bin.1:4"), true));
        assert_eq!([told(&first, Gap::some("", "")), told(&later, Gap::some("", ""))], [Some(1), Some(0)]);
    }
}
