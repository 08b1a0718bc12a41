//! One load: rows read, checked, copied and noted, in one transaction.

use cli::{Answer, Context, Error, RejectArgs, RejectWriter};
use database::load::{Session, Target};
use ndjson::Line;
use process::StopSignal;
use records::RowError;
use streaming_records::{Load, LoadPlan};

use super::input::by_content;
use super::loading::{Done, Loading};
use super::row::NO_NULLS;
use super::sql::Sql;
use crate::ledger::{VERSION, newer};

/// How a load is called, and where its rows come from.
#[derive(Clone, Debug)]
pub(crate) struct Name {
    pub(crate) source: String,
    /// What tells it from others; none if its content does.
    pub(crate) id: Option<String>,
}

/// What every load of a run is made with.
pub(crate) struct Loader<'a> {
    pub(crate) session: Session,
    pub(crate) target: Target,
    pub(crate) key: &'a [String],
    pub(crate) ledger: &'a str,
    pub(crate) rejects: Option<RejectWriter>,
    pub(crate) aside: &'a RejectArgs,
    pub(crate) stop: &'a StopSignal,
}

/// The database's own words.
pub(crate) fn told<T>(doing: &str, result: database::Result<T>) -> cli::Result<T> {
    let hint = result.as_ref().err().and_then(|error| error.hint.clone());
    result.context(doing).map_err(|error| if let Some(hint) = hint { error.hint(hint) } else { error })
}

/// Hands rows out, one after the other, and tells what they were made of: a SHA-256.
pub(crate) type Feed<'f> = dyn FnMut(&mut dyn FnMut(&Line) -> cli::Result<()>) -> cli::Result<String> + 'f;

impl Loader<'_> {
    /// Whether the key is one, and the database keeps it unique.
    pub(crate) fn check(&self) -> cli::Result<()> {
        let doing = format!("looking at {}", self.name());
        for name in self.key {
            if !self.target.columns.iter().any(|column| column.name == *name) {
                let there: Vec<_> = self.target.columns.iter().map(|column| &*column.name).collect();
                return Err(Error::invalid(doing, format!("no_such_column: there is no column `{name}`"))
                    .hint(format!("there are: {}", there.join(", "))));
            }
        }
        if !self.key.is_empty()
            && told(&doing, self.session.query(&self.sql(Vec::new()).unique()))?.is_empty()
        {
            let key = self.key.join(", ");
            return Err(Error::invalid(
                doing,
                format!("no unique index on ({key}): rows could be duplicated"),
            )
            .hint(format!("CREATE UNIQUE INDEX ON {} ({key})", self.name())));
        }
        Ok(())
    }

    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.target.schema, self.target.table)
    }

    fn sql(&self, columns: Vec<database::load::Column>) -> Sql {
        Sql::new(&self.target, self.ledger, columns, self.key)
    }

    fn ledger_columns(&self) -> cli::Result<Vec<String>> {
        let there = told("reading the ledger", self.session.query(&self.sql(Vec::new()).ledger_columns()))?;
        Ok(there.into_iter().filter_map(|mut row| row.pop().flatten()).collect())
    }

    /// A ledger of an earlier release gains the columns it lacks. Somebody may be at work with it, or
    /// it is another's to alter: then it stays as it is for now, and their defaults are all it misses.
    pub(crate) fn grow_ledger(&self) -> cli::Result<()> {
        let there = self.ledger_columns()?;
        let Some(grow) = self.sql(Vec::new()).grow_ledger(&there).filter(|_| !there.is_empty()) else {
            return Ok(());
        };
        let doing = "upgrading the ledger";
        self.run(doing, "BEGIN")?;
        let grown = self.run(doing, "SET LOCAL lock_timeout = '1s'").and_then(|_| self.run(doing, &grow));
        self.run(doing, if grown.is_ok() { "COMMIT" } else { "ROLLBACK" })?;
        Ok(())
    }

    /// The load under that name, if it was made.
    pub(crate) fn known(&self, source: &str, id: &str) -> cli::Result<Option<Load>> {
        Ok(self.recorded(id)?.map(|load| Load { source: source.to_owned(), ..load }))
    }

    /// The same with the source that the ledger has.
    pub(crate) fn recorded(&self, id: &str) -> cli::Result<Option<Load>> {
        let doing = "reading the ledger";
        if self.ledger_columns()?.is_empty() {
            return Ok(None);
        }
        let found = told(doing, self.session.query(&self.sql(Vec::new()).known(id)))?;
        let Some(row) = found.first() else { return Ok(None) };
        let count = |at: usize| row[at].as_ref().and_then(|text| text.parse().ok()).unwrap_or_default();
        if count(7) > VERSION {
            return Err(newer(count(7)));
        }
        Ok(Some(Load {
            target: self.name(),
            load_id: id.to_owned(),
            source: row[8].clone().unwrap_or_default(),
            sha256: row[0].clone().unwrap_or_default(),
            already: true,
            rows: count(1),
            inserted: count(2),
            updated: count(3),
            unchanged: count(4),
            superseded: count(5),
            rejected: count(6),
            computed: Vec::new(),
        }))
    }

    /// Reads all rows and tells what a load of them would be; touches nothing.
    pub(crate) fn plan(&mut self, name: &Name, feed: &mut Feed) -> cli::Result<LoadPlan> {
        let mut load = Loading::new(self, name, false);
        let sha256 = feed(&mut |line| load.take(line))?;
        let (rows, rejected) = (load.rows, load.rejected);
        let sql = load.settled().map(|sql| sql.all(load.staged)).unwrap_or_default();
        Ok(LoadPlan {
            target: self.name(),
            load_id: name.id.clone().unwrap_or_else(|| by_content(&sha256)),
            source: name.source.clone(),
            rows,
            rejected,
            sql,
        })
    }

    /// Makes a load; `No` if it was not to be made after all.
    pub(crate) fn apply(&mut self, name: &Name, feed: &mut Feed) -> cli::Result<(Answer, Load)> {
        let doing = format!("loading {} into {}", name.source, self.name());
        let plain = self.sql(Vec::new());
        self.run(&doing, "BEGIN")?;
        self.run(&doing, &plain.alone())?;
        if let Some(id) = &name.id
            && let Some(known) = self.known(&name.source, id)?
        {
            self.run(&doing, "ROLLBACK")?;
            return Ok((Answer::Yes, known));
        }
        let mut loading = Loading::new(self, name, true);
        let sha256 = feed(&mut |line| loading.take(line))?;
        let done = loading.finish()?;
        let id = name.id.clone().unwrap_or_else(|| by_content(&sha256));
        let Done { sql, staged, rows, sent, copied, rejected, computed } = done;
        if name.id.is_none()
            && let Some(known) = self.known(&name.source, &id)?
        {
            self.run(&doing, "ROLLBACK")?;
            return Ok((Answer::Yes, known));
        }
        let mut load = Load {
            target: self.name(),
            load_id: id,
            source: name.source.clone(),
            sha256,
            rows,
            rejected,
            computed,
            ..Load::default()
        };
        if let Some(sql) = &sql {
            self.place(&doing, sql, staged, copied, &mut load)?;
        }
        let Load { inserted, updated, unchanged, superseded, .. } = load;
        let short = load.rejected - rejected;
        let (rejected, placed) = (load.rejected, inserted + updated + unchanged + superseded + short);
        if copied != sent || placed != sent {
            self.run(&doing, "ROLLBACK")?;
            cli::warn(format!(
                "{doing}: counts differ: {sent} rows sent, {copied} copied, {placed} in the table; nothing was loaded"
            ));
            return Ok((Answer::No, load));
        }
        if let Some(most) = self.aside.exceeded_limit(rejected) {
            self.run(&doing, "ROLLBACK")?;
            cli::warn(format!(
                "{doing}: {rejected} rows were rejected, more than {most}; nothing was loaded"
            ));
            return Ok((Answer::No, load));
        }
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::sync)?;
        if self.ledger_columns()?.is_empty() {
            self.run(&doing, &plain.alone_with_ledger())?;
            self.run(&doing, &plain.make_ledger())?;
        }
        self.run(&doing, &plain.note(&load))?;
        self.run(&doing, "COMMIT")?;
        Ok((Answer::Yes, load))
    }

    /// From the staging table into the other.
    fn place(
        &mut self,
        doing: &str,
        sql: &Sql,
        staged: bool,
        copied: u64,
        load: &mut Load,
    ) -> cli::Result<()> {
        if self.key.is_empty() {
            load.inserted = if staged { self.run(doing, &sql.append())? } else { copied };
            return Ok(());
        }
        self.run(doing, &Sql::weigh())?;
        let repeats = sql.repeats().map(|asked| self.counts::<1>(doing, &asked)).transpose()?;
        if repeats.is_some_and(|[repeats]| repeats > 0) {
            for fold in sql.fold() {
                self.run(doing, &fold)?;
            }
        }
        load.superseded = self.run(doing, &sql.supersede())?;
        if let Some(fill) = sql.fill() {
            self.run(doing, &fill)?;
        }
        let short = self.put_short_aside(doing, sql)?;
        load.rejected += short;
        let staged = copied.saturating_sub(load.superseded + short);
        let present = sql.present().map(|asked| self.counts::<1>(doing, &asked)).transpose()?;
        let [mut inserted, mut updated] = self.counts(doing, &sql.merge())?;
        let [astray] = self.counts(doing, &sql.astray())?;
        let in_table = staged.saturating_sub(astray);
        if let Some([present]) = present {
            let touched = inserted;
            inserted = in_table.saturating_sub(present).min(touched);
            updated = touched - inserted;
        }
        (load.inserted, load.updated) = (inserted, updated);
        load.unchanged = in_table.saturating_sub(inserted + updated);
        Ok(())
    }

    /// New rows that lack what a column cannot do without are bad ones; only the table knew that they
    /// are new.
    fn put_short_aside(&mut self, doing: &str, sql: &Sql) -> cli::Result<u64> {
        let Some(short) = sql.short() else { return Ok(0) };
        let rows = told(doing, self.session.query(&short))?;
        for row in &rows {
            let word = |at: usize| row.get(at).and_then(Option::as_deref).unwrap_or_default();
            let (line, number): (u64, usize) = (word(0).parse().unwrap_or(0), word(1).parse().unwrap_or(1));
            let field = sql.columns().get(number.saturating_sub(1)).map_or("", |column| &column.name);
            if !self.aside.is_enabled() {
                return Err(Error::invalid(format!("{doing}: line {line}: {field}"), NO_NULLS)
                    .hint("--reject FILE keeps such rows and continues"));
            }
            let bytes = word(2).as_bytes();
            if let Some(rejects) = &mut self.rejects {
                rejects.write(&RowError::field(field, "null", NO_NULLS).into_reject(
                    line,
                    bytes,
                    bytes.len() as u64,
                ))?;
            }
        }
        Ok(rows.len() as u64)
    }

    /// The numbers of an answer's one row.
    fn counts<const N: usize>(&self, doing: &str, asked: &str) -> cli::Result<[u64; N]> {
        let said = told(doing, self.session.query(asked))?;
        let row = said.first().map(Vec::as_slice).unwrap_or_default();
        Ok(std::array::from_fn(|at| {
            row.get(at).and_then(Option::as_ref).and_then(|text| text.parse().ok()).unwrap_or_default()
        }))
    }

    fn run(&self, doing: &str, statement: &str) -> cli::Result<u64> {
        told(doing, self.session.execute(statement))
    }
}
