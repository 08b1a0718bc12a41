//! Queries Redshift through the protocol of PostgreSQL 8.
//!
//! It has no `COPY TO STDOUT`, few of PostgreSQL's settings, and a backslash escapes in every literal. Rows come from a
//! cursor. See "DECLARE", "FETCH" and "Amazon Redshift and PostgreSQL" in its developer guide.

use std::collections::VecDeque;

use streaming_records::Relation;
use tokio_postgres::SimpleQueryMessage;

use super::{Column, Row};
use crate::column_types::{self, SinkType};
use crate::postgres::value::JsonType;
use crate::postgres::{Connection, quote_identifier};
use crate::url::{Server, TargetSession};
use crate::{Result, WaitPolicy};

/// The most that a cluster of one node allows.
const FETCH_ROWS: usize = 1000;

pub(super) struct Session {
    connection: Connection,
    rows: VecDeque<Row>,
    is_cursor_open: bool,
}

fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

impl Session {
    pub(super) fn open(server: &Server, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Self> {
        let connection = Connection::open(server, password, TargetSession::Any, wait_policy)?;
        let session = Self { connection, rows: VecDeque::new(), is_cursor_open: false };
        session.run("SET datestyle TO 'ISO, MDY'; SET timezone TO 'UTC'; SET extra_float_digits TO 2")?;
        Ok(session)
    }

    fn run(&self, sql: &str) -> Result<VecDeque<Row>> {
        let to_row = |message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|index| Ok(row.try_get(index)?.map(Vec::from))).collect())
            }
            _ => None,
        };
        self.connection
            .wait(self.connection.client.simple_query(sql))??
            .into_iter()
            .filter_map(to_row)
            .collect()
    }
}

impl super::Session for Session {
    fn relations(&mut self) -> Result<Vec<Relation>> {
        let rest = "FROM svv_tables WHERE table_schema NOT IN ('pg_catalog', 'pg_internal', 'pg_automv', 'information_schema') ORDER BY 1, 2";
        let rows = self.query(&["table_schema", "table_name", "table_type"], rest)?;
        let ids = self.query(
            &["nspname", "relname", "c.oid"],
            "FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace",
        )?;
        let ids: std::collections::HashMap<_, _> = ids.iter().map(|row| (&row[..2], &row[2])).collect();
        let describe = |row: &Vec<String>| {
            let id = ids.get(&row[..2]).map_or_else(|| row[1].clone(), |id| (*id).clone());
            let relation = Relation {
                has_oid: true,
                ..Relation::in_schema(&row[0], row[1].clone(), row[2] == "BASE TABLE", id)
            };
            if row[0] == "public" { relation } else { Relation { name: row[..2].join("."), ..relation } }
        };
        Ok(rows.iter().map(describe).collect())
    }

    fn columns(&mut self, table: &Relation) -> Result<Vec<Column>> {
        let [schema, name] = [&table.schema, &table.local_name].map(|name| quote_literal(name));
        let rest = format!(
            "FROM svv_columns WHERE table_schema = {schema} AND table_name = {name} ORDER BY ordinal_position"
        );
        let rows = self.query(
            &["column_name", "data_type", "is_nullable", "numeric_precision", "numeric_scale"],
            &rest,
        )?;

        let describe = |row: &Vec<String>| {
            let sql_type =
                if row[1] == "numeric" { format!("numeric({},{})", row[3], row[4]) } else { row[1].clone() };
            let named = |name: &str| SinkType::from(name.to_owned());
            let (json_type, sink_type) = match &*row[1] {
                "smallint" | "integer" | "int" | "bigint" => (JsonType::Number, named("int")),
                "numeric" => (JsonType::Number, column_types::declared_decimal(&sql_type).into()),
                "real" | "double precision" => (JsonType::Number, named("double")),
                "boolean" => (JsonType::Bool, named("bool")),
                "date" => (JsonType::Text, named("date")),
                "timestamp without time zone" | "timestamp" => (JsonType::Time, SinkType::local_timestamp()),
                "timestamp with time zone" => (JsonType::Time, named("timestamp")),
                "super" => (JsonType::Json, named("json")),
                _ => (JsonType::Text, named("string")),
            };

            let expression = quote_identifier(&row[0]);
            Column {
                name: row[0].clone(),
                sql_type,
                is_nullable: row[2] != "NO",
                expression,
                json_type,
                sink_type,
                convert: None,
            }
        };
        Ok(rows.iter().map(describe).collect())
    }

    fn quote_identifier(&self, name: &str) -> String {
        quote_identifier(name)
    }

    fn literal(&self, _column: &Column, text: &str) -> String {
        quote_literal(text)
    }

    fn start(&mut self, expressions: &[&str], rest: &str) -> Result<()> {
        self.run(&format!(
            "BEGIN READ ONLY; DECLARE bareplane CURSOR FOR SELECT {} {rest}",
            expressions.join(", ")
        ))?;
        self.is_cursor_open = true;
        Ok(())
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        if self.rows.is_empty() && self.is_cursor_open {
            self.rows = self.run(&format!("FETCH FORWARD {FETCH_ROWS} FROM bareplane"))?;
            if self.rows.is_empty() {
                self.is_cursor_open = false;
                self.run("COMMIT")?;
            }
        }
        Ok(self.rows.pop_front())
    }
}
