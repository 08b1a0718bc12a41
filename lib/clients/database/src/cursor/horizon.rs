//! Finds the cursor value up to which no further row can be committed.
//!
//! It notes the greatest visible value, and after that the transactions that are open. A row with a lower value got
//! that value earlier, so its transaction has either ended or is among those. Once they have all ended, a new read
//! sees every row up to the value. A later transaction may still get an equal time, which [`crate::Overlap`] covers.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use streaming_records::{HeldRows, OpenTransaction, TransactionStage};

use crate::{Batch, Error, ReadOptions, Reader, Result, Scalar, Url};

/// How long a read waits for open transactions.
const MAX_WAIT: Duration = Duration::from_secs(3);
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// A connection to the server on which a table is written.
pub(crate) trait TransactionWatch {
    /// Identifies the server. The transactions of another one say nothing about its rows.
    fn server(&self) -> &str;
    /// Lists the transactions that may write, as they are at some moment during the call.
    fn open_transactions(&mut self) -> Result<Vec<OpenTransaction>>;
    /// Starts a read on this server.
    fn open_reader(&mut self, options: ReadOptions) -> Result<Reader>;
}

/// What a database shows of the writers of a table.
pub(crate) enum Visibility {
    /// There is one writer at a time.
    InCommitOrder,
    Watched(Box<dyn TransactionWatch>),
    /// The reason why open transactions cannot be seen, or do not tell which rows may follow.
    Hidden(String),
}

/// The rows that a read may take.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Limit {
    None,
    /// Those whose cursor columns are at most these values.
    UpTo(Vec<Scalar>),
    NoRows,
}

pub(super) fn inspect(url: &Url, password: Option<&str>, options: &ReadOptions) -> Result<Visibility> {
    match url {
        Url::Sqlite(_) => Ok(Visibility::InCommitOrder),
        #[cfg(not(minimal_build))]
        Url::Postgres(server) => crate::postgres::watch_transactions(server, password, options),
        #[cfg(not(minimal_build))]
        Url::Mysql(server) => crate::mysql::watch_transactions(server, password, options),
        _ => Ok(Visibility::Hidden(format!("{} does not show its open transactions", url.system()))),
    }
}

/// Returns the limit of a read that starts afterwards, and what the next call needs if rows are held back.
pub(super) fn find_limit(
    watch: &mut dyn TransactionWatch,
    options: &ReadOptions,
    stored: Option<HeldRows>,
) -> Result<(Limit, Option<HeldRows>)> {
    let cursor_of = |position: &[Scalar]| position.iter().take(options.cursor.len()).cloned().collect();
    // The limit while all new rows are held back: the position that earlier reads have reached.
    let passed = options.after.as_deref().map_or(Limit::NoRows, |position| Limit::UpTo(cursor_of(position)));
    let Some(newest) = find_newest_row(watch, options)? else { return Ok((passed, None)) };
    let newest: Vec<_> = cursor_of(&newest);

    let mut open = watch.open_transactions()?;
    let mut awaited = open.clone();
    let started_at = Instant::now();
    let mut pause = FIRST_PAUSE;
    while !awaited.is_empty() && started_at.elapsed() < MAX_WAIT {
        if let Some(code) = options.wait_policy.cancel_reason() {
            return Err(Error::unavailable("a transaction has not ended yet").with_code(code));
        }
        std::thread::sleep(pause);
        pause = MAX_PAUSE.min(pause * 2);
        open = watch.open_transactions()?;
        awaited = still_open(&awaited, &open);
    }

    if awaited.is_empty() {
        return Ok((Limit::UpTo(newest), None));
    }

    let current = HeldRows {
        until: newest.iter().map(Scalar::to_json).collect(),
        server: watch.server().to_owned(),
        since_ms: now_ms(),
        transactions: awaited,
    };
    let Some(mut stored) = stored else { return Ok((passed, Some(current))) };
    if stored.server != current.server || stored.until.len() != current.until.len() {
        return Ok((passed, Some(current)));
    }

    // An earlier read has noted a value and the transactions that were open then. That value is kept until they have
    // ended, and then becomes the limit. If each read waited for the newest value instead, overlapping transactions
    // could hold the cursor back for ever.
    stored.transactions = still_open(&stored.transactions, &open);
    if stored.transactions.is_empty() {
        Ok((Limit::UpTo(Scalar::from_stored(&stored.until)?), Some(current)))
    } else {
        Ok((passed, Some(stored)))
    }
}

/// Returns the position of the last row, if that follows the position of `options`.
fn find_newest_row(watch: &mut dyn TransactionWatch, options: &ReadOptions) -> Result<Option<Vec<Scalar>>> {
    // The query has one row. With room for two, the batch reaches the end of the result, which ends the transaction.
    let options = ReadOptions {
        columns: options.cursor.clone(),
        only_last_row: true,
        batch_rows: 2,
        ..options.clone()
    };
    let mut batch = Batch::default();
    watch.open_reader(options)?.next_batch(&mut batch)?;
    Ok(batch.position)
}

/// Returns the `awaited` transactions that are among the `open` ones, and those that the others may have become.
fn still_open(awaited: &[OpenTransaction], open: &[OpenTransaction]) -> Vec<OpenTransaction> {
    let is_same = |left: &OpenTransaction, right: &OpenTransaction| {
        left.stage == right.stage && left.session == right.session && left.id == right.id
    };
    let (mut remaining, ended): (Vec<_>, Vec<_>) =
        awaited.iter().cloned().partition(|old| open.iter().any(|new| is_same(old, new)));

    for new in open {
        let is_listed = remaining.iter().any(|old| is_same(old, new));
        if !is_listed && ended.iter().any(|old| may_have_become(old, new)) {
            remaining.push(new.clone());
        }
    }
    remaining
}

fn may_have_become(old: &OpenTransaction, new: &OpenTransaction) -> bool {
    match new.stage {
        TransactionStage::Statement => false,
        TransactionStage::Open => old.stage == TransactionStage::Statement && old.session == new.session,
        // A prepared transaction has left its session.
        TransactionStage::Prepared => old.stage != TransactionStage::Prepared,
    }
}

pub(super) fn now_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use streaming_records::TransactionStage::{Open, Prepared, Statement};

    use super::*;

    fn entry(stage: TransactionStage, session: u64, id: &str) -> OpenTransaction {
        OpenTransaction { stage, session, id: id.to_owned(), description: String::new() }
    }

    #[test]
    fn follows_a_statement_into_its_transaction_and_that_into_a_prepared_one() {
        let statement = [entry(Statement, 1, "a")];
        let open = [entry(Open, 1, "b"), entry(Open, 2, "c"), entry(Statement, 1, "d")];
        assert_eq!(still_open(&statement, &open), open[..1]);

        let later = [entry(Prepared, 0, "e"), entry(Open, 1, "f")];
        assert_eq!(still_open(&open[..1], &later), later[..1]);
        assert_eq!(still_open(&later[..1], &[entry(Prepared, 0, "g")]), []);
    }

    #[test]
    fn an_open_transaction_does_not_become_another() {
        let open = [entry(Open, 1, "a"), entry(Prepared, 0, "b")];
        assert_eq!(still_open(&open[..1], &open), open[..1]);
    }
}
