//! Rows on their way into a table: checked, copied, counted.

use std::collections::BTreeSet;

use cli::{Error, RejectWriter};
use database::load::{CopyIn, Session, Target};
use message::change::{PlainRowGuard, UnexpectedChangeRecord};
use ndjson::Line;
use process::StopSignal;
use records::RowError;

use super::loader::{Loader, Name, told};
use super::row::Rows;
use super::sql::Sql;

/// So many bytes are sent at a time.
const SEND_BYTES: usize = 256 << 10;

/// Rows on their way.
pub(super) struct Loading<'a> {
    session: &'a Session,
    target: &'a Target,
    key: &'a [String],
    ledger: &'a str,
    /// Whether bad rows do not end the run.
    puts_aside: bool,
    /// Where they go; nowhere if nothing is sent.
    rejects: &'a mut Option<RejectWriter>,
    stop: &'a StopSignal,
    doing: String,
    /// Whether anything is sent at all.
    sends: bool,
    pub(super) staged: bool,
    /// What the first row decides on.
    pub(super) sql: Option<Sql>,
    rows_of: Option<Rows>,
    copy: Option<CopyIn<'a>>,
    buffer: Vec<u8>,
    pub(super) rows: u64,
    pub(super) rejected: u64,
    apart: Apart,
    /// The columns, to tell a change record from a bad row.
    plain: PlainRowGuard,
}

/// All rows are sent.
pub(super) struct Done {
    /// Fields that were passed over, as the database computes them.
    pub(super) computed: Vec<String>,
    pub(super) sql: Option<Sql>,
    pub(super) staged: bool,
    pub(super) rows: u64,
    pub(super) sent: u64,
    pub(super) copied: u64,
    pub(super) rejected: u64,
}

impl<'a> Loading<'a> {
    pub(super) fn new(loader: &'a mut Loader, name: &Name, sends: bool) -> Self {
        Self {
            doing: format!("loading {} into {}", name.source, loader.name()),
            // Rows that may be there already must not touch the table before that is known.
            staged: !loader.key.is_empty() || name.id.is_none(),
            plain: loader.target.columns.iter().map(|column| column.name.as_str()).collect(),
            session: &loader.session,
            target: &loader.target,
            key: loader.key,
            ledger: loader.ledger,
            puts_aside: loader.aside.is_enabled(),
            rejects: &mut loader.rejects,
            stop: loader.stop,
            sends,
            sql: None,
            rows_of: None,
            copy: None,
            buffer: Vec::with_capacity(SEND_BYTES + (64 << 10)),
            rows: 0,
            rejected: 0,
            apart: Apart::default(),
        }
    }

    pub(super) fn take(&mut self, line: &Line) -> cli::Result<()> {
        self.rows += 1;
        if line.is_too_long() {
            return self.reject(line, RowError::whole_row("longer than 16 MiB"));
        }
        if self.rows_of.is_none()
            && let Err(bad) = self.begin(line.bytes)?
        {
            return self.reject(line, bad);
        }
        let Some(rows_of) = &mut self.rows_of else { return Ok(()) };
        let before = self.buffer.len();
        match rows_of.write(line.bytes, &mut self.buffer) {
            Ok(()) if !self.sends => self.buffer.truncate(before),
            Ok(()) => {
                self.apart.sent(self.rows - self.rejected, line.number);
                if !self.key.is_empty() {
                    self.buffer.push(b'\t');
                    self.buffer.extend_from_slice(line.number.to_string().as_bytes());
                    self.buffer.push(b'\t');
                    rows_of.write_lacks(&mut self.buffer);
                    self.buffer.push(b'\t');
                    rows_of.write_row(line.bytes, &mut self.buffer);
                }
                self.buffer.push(b'\n');
                if self.buffer.len() >= SEND_BYTES {
                    self.send()?;
                }
            }
            Err(bad) => {
                self.buffer.truncate(before);
                return self.reject(line, bad);
            }
        }
        Ok(())
    }

    /// The first row decides which columns are loaded: those the database fills itself are
    /// loaded if it has them. In a merge it decides nothing: rows may have different fields.
    fn begin(&mut self, row: &[u8]) -> cli::Result<Result<(), RowError>> {
        let mut names = BTreeSet::new();
        if let Err(broken) = ndjson::for_each_field(row, |name, _| {
            names.insert(name.decode().into_owned());
        }) {
            return Ok(Err(RowError::whole_row(broken.to_string())));
        }
        let columns = self.target.columns.iter();
        let columns = columns.filter(|column| !column.is_generated);
        let merges = !self.key.is_empty();
        let columns = columns.filter(|column| merges || !column.has_default || names.contains(&column.name));
        let columns: Vec<_> = columns.cloned().collect();
        if columns.is_empty() {
            return Err(Error::invalid(&self.doing, "no field of the first row is a column"));
        }
        if let Some(key) = self.key.iter().find(|key| !columns.iter().any(|column| column.name == **key)) {
            return Err(Error::invalid(&self.doing, format!("key {key}: the database computes it")));
        }
        let sql = Sql::new(self.target, self.ledger, columns, self.key);
        if self.sends {
            if self.staged {
                told(&self.doing, self.session.execute(&sql.stage()))?;
            }
            self.copy = Some(told(&self.doing, self.session.copy(&sql.copy(self.staged)))?);
        }
        let computed = self.target.columns.iter().filter(|column| column.is_generated);
        let computed = computed.map(|column| column.name.clone()).collect();
        self.rows_of = Some(Rows::new(sql.columns().to_vec(), computed, self.key));
        self.sql = Some(sql);
        Ok(Ok(()))
    }

    fn reject(&mut self, line: &Line, bad: RowError) -> cli::Result<()> {
        if let Err(error) = self.plain.check(line.bytes) {
            let doing = format!("{}: line {}", self.doing, line.number);
            return Err(Error::invalid(doing, error).hint(UnexpectedChangeRecord::HINT));
        }
        if self.puts_aside {
            self.rejected += 1;
            return match self.rejects {
                Some(rejects) => rejects.write(&bad.into_reject(line.number, line.bytes, line.length_bytes)),
                None => Ok(()),
            };
        }
        let at = match &bad.field {
            Some(field) => format!("{}: line {}: {field}", self.doing, line.number),
            None => format!("{}: line {}", self.doing, line.number),
        };
        let hint = if bad.rule == Some("column") {
            "ALTER TABLE … ADD COLUMN …, or --reject FILE puts such rows aside"
        } else {
            "--reject FILE keeps such rows and continues"
        };
        Err(Error::invalid(at, bad.message).hint(hint))
    }

    fn send(&mut self) -> cli::Result<()> {
        if self.stop.is_requested() {
            return Err(Error::unavailable(&self.doing, self.stop.reason()));
        }
        let Some(copy) = &mut self.copy else { return Ok(()) };
        let room = Vec::with_capacity(SEND_BYTES + (64 << 10));
        let sent = copy.send(std::mem::replace(&mut self.buffer, room));
        sent.map_err(|error| self.refused(error))
    }

    /// What is to be done with the rows, now that all are known.
    pub(super) fn settled(&mut self) -> Option<Sql> {
        let mut sql = self.sql.take()?;
        if let Some(rows_of) = self.rows_of.as_ref().filter(|_| !self.key.is_empty()) {
            sql.settle(&rows_of.had, &rows_of.lacked);
        }
        Some(sql)
    }

    pub(super) fn finish(mut self) -> cli::Result<Done> {
        if !self.buffer.is_empty() {
            self.send()?;
        }
        let copied = match self.copy.take() {
            Some(copy) => copy.finish().map_err(|error| self.refused(error))?,
            None => 0,
        };
        let computed = self.rows_of.as_ref().map(Rows::passed_over).unwrap_or_default();
        Ok(Done {
            computed,
            sql: self.settled(),
            staged: self.staged,
            rows: self.rows,
            sent: self.rows - self.rejected,
            copied,
            rejected: self.rejected,
        })
    }

    /// What the server says of a row, with the row's line in the input.
    fn refused(&self, error: database::Error) -> Error {
        let place = error.context.as_deref().and_then(place);
        let doing = match &place {
            Some((line, column)) => {
                let line = self.apart.line_of(*line);
                let column = column.as_ref().map(|name| format!(": {name}")).unwrap_or_default();
                format!("{}: line {line}{column}", self.doing)
            }
            None => self.doing.clone(),
        };
        match told(&doing, Err::<(), _>(error)) {
            Err(error) => error,
            Ok(()) => Error::invalid(doing, ""),
        }
    }
}

/// How far the input's lines are ahead of the server's, which counts without empty ones and those that
/// were put aside: from which of its lines on, and by how many.
#[derive(Debug, Default)]
struct Apart(Vec<(u64, u64)>);

impl Apart {
    /// The server's line is this line of the input.
    fn sent(&mut self, theirs: u64, line: u64) {
        let ahead = line - theirs;
        if self.0.last().map_or(0, |(_, ahead)| *ahead) != ahead {
            self.0.push((theirs, ahead));
        }
    }

    /// The line of the input that is the server's line.
    fn line_of(&self, theirs: u64) -> u64 {
        let before = self.0.partition_point(|(from, _)| *from <= theirs);
        theirs + before.checked_sub(1).map_or(0, |at| self.0[at].1)
    }
}

/// The line and column of `COPY orders, line 3, column amount: "x"`.
fn place(context: &str) -> Option<(u64, Option<String>)> {
    let rest = &context[context.find(", line ")? + 7..];
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    let line = rest[..digits].parse().ok()?;
    let column = rest[digits..].strip_prefix(", column ").map(|rest| {
        let end = rest.rfind(": \"").or_else(|| rest.find(": null input")).unwrap_or(rest.len());
        rest[..end].to_owned()
    });
    Some((line, column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_servers_lines_are_found_in_the_input() {
        let mut apart = Apart::default();
        for (theirs, line) in [(1, 1), (2, 3), (3, 4), (4, 9)] {
            apart.sent(theirs, line);
        }
        assert_eq!([1, 2, 3, 4].map(|theirs| apart.line_of(theirs)), [1, 3, 4, 9]);
    }

    #[test]
    fn the_server_says_where_a_row_does_not_fit() {
        assert_eq!(place(r#"COPY orders, line 3, column amount: "x""#), Some((3, Some("amount".into()))));
        assert_eq!(place("COPY orders, line 12"), Some((12, None)));
        assert_eq!(place(r#"COPY a, line 1: "1	2""#), Some((1, None)));
        assert_eq!(place("SQL statement"), None);
    }
}
