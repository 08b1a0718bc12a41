//! The tables of a sink in PostgreSQL.

use std::sync::Arc;

use capture_stream::{copy_name, warehouse_column};
use database::UrlText;
use database::load::{Session, quote_identifier, quote_literal};
use database::{Batch, ReadOptions, Reader};
use fault::Context;
use process::StopSignal;
use streaming_records::KeyRange;

use crate::{Login, OnRow, foreign_table};

/// A PostgreSQL warehouse.
pub struct Warehouse {
    login: Login,
    schema: Option<String>,
    /// The name of the step's only table, if the document gives one.
    table: Option<String>,
}

fn first_value(session: &Session, sql: &str) -> database::Result<Option<String>> {
    Ok(session.query(sql)?.concat().into_iter().next().flatten())
}

impl Warehouse {
    /// Returns `None` for Redshift.
    pub(crate) fn open(
        settings: &pipeline::Warehouse,
        stop: &Arc<StopSignal>,
    ) -> fault::Result<Option<Self>> {
        if UrlText::read(&settings.url)?.as_str().trim_start_matches("jdbc:").starts_with("redshift") {
            return Ok(None);
        }

        let login = Login::new(&settings.url, settings.password.as_ref(), stop)?;
        let (schema, table) = match settings.table.split_once('.') {
            Some((schema, table)) => (Some(schema.to_owned()), Some(table.to_owned())),
            None if settings.table.is_empty() => (settings.schema.clone(), None),
            None => (settings.schema.clone(), Some(settings.table.clone())),
        };
        Ok(Some(Self { login, schema, table }))
    }

    fn table_name(&self, topic: &str) -> String {
        self.table.clone().unwrap_or_else(|| copy_name(topic))
    }

    fn quoted(&self, table: &str) -> String {
        let schema = self.schema.as_ref().map_or_default(|schema| format!("{}.", quote_identifier(schema)));
        format!("{schema}{}", quote_identifier(table))
    }

    pub(crate) fn read(&self, topic: &str, range: Option<&KeyRange>, on_row: OnRow) -> fault::Result<()> {
        let Login { url, password, wait_policy } = &self.login;
        let schema = self.schema.as_ref().map_or_default(|schema| format!("{schema}."));
        let options = ReadOptions {
            table: format!("{schema}{}", self.table_name(topic)),
            range: range.map(|range| KeyRange { column: warehouse_column(&range.column), ..range.clone() }),
            needs_all_rows: true,
            wait_policy: wait_policy.clone(),
            ..ReadOptions::default()
        };

        let mut reader = Reader::open(url, password.as_deref(), options).context(self.login.context())?;
        let mut has_more = true;
        while has_more {
            let mut batch = Batch::default();
            has_more = reader.next_batch(&mut batch).context(self.login.context())?;
            let lines = batch.take_marked_lines();
            lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).for_each(&mut *on_row);
        }
        Ok(())
    }

    pub(crate) fn identity(&self, topic: &str) -> fault::Result<Option<String>> {
        let table = quote_literal(&self.quoted(&self.table_name(topic)));
        let sql = format!(
            "SELECT extract(epoch FROM pg_postmaster_start_time()) || ' ' || current_database() || ' ' || to_regclass({table})::oid"
        );
        first_value(&self.login.session()?, &sql).context(self.login.context())
    }

    /// Frees the space of a table's deleted rows, and renews its statistics, which have values of sampled rows.
    ///
    /// # Errors
    /// Fails if the warehouse is unavailable.
    pub fn vacuum(&self, topic: &str) -> fault::Result<()> {
        let table = self.quoted(&self.table_name(topic));
        self.login.session()?.vacuum(&table).context(format!("vacuuming {table}"))
    }

    pub(crate) fn drop_table(&self, pipeline: &str, topic: &str) -> fault::Result<()> {
        if self.identity(topic)?.is_none() {
            return Ok(());
        }

        let session = self.login.session()?;
        let name = self.table_name(topic);
        let table = self.quoted(&name);
        let ledger = self.quoted("bareplane_copies");
        let context = format!("dropping {table} in the warehouse");
        let has_ledger = first_value(&session, &format!("SELECT to_regclass({})", quote_literal(&ledger)));
        if has_ledger.context(&context)?.is_none() {
            return Err(foreign_table(context));
        }

        session.begin().context(&context)?;
        let entries = session.execute(&format!(
            "DELETE FROM {ledger} WHERE name = {} AND split_part(capture, '.', 1) = {}",
            quote_literal(&name),
            quote_literal(pipeline)
        ));
        if entries.context(&context)? == 0 {
            return Err(foreign_table(context));
        }

        // Without CASCADE, so that nobody's view goes with it.
        session.execute(&format!("DROP TABLE {table}")).context(&context)?;
        session.commit().context(context)
    }
}
