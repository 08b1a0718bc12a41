//! Describes a target table and copies rows into it.

use std::pin::Pin;

use bytes::Bytes;
use futures_util::SinkExt;
use tokio_postgres::{CopyInSink, SimpleQueryMessage};

use super::connection::{Connection, READ_COMMITTED};
use super::table;
use crate::{Error, Result, TargetSession, Url, WaitPolicy};

/// A PostgreSQL connection for loading rows. Dropping it rolls back an uncommitted transaction.
#[derive(Debug)]
pub struct Session(Connection);

/// A table to load rows into.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The schema name, unquoted.
    pub schema: String,
    /// The table name, unquoted.
    pub table: String,
    /// The columns, in table order.
    pub columns: Vec<Column>,
    /// Whether the table is partitioned.
    pub is_partitioned: bool,
}

/// A column of a [`Target`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent column attributes")]
pub struct Column {
    /// The name of the column, unquoted.
    pub name: String,
    /// The type in SQL syntax.
    pub sql_type: String,
    /// The type of the values, or of the elements of an array.
    pub value_type: ValueType,
    /// Whether the column is an array.
    pub is_array: bool,
    /// Whether the column is `NOT NULL`.
    pub not_null: bool,
    /// Whether the server supplies a value for an omitted column.
    pub has_default: bool,
    /// Whether the column is generated from other columns.
    pub is_generated: bool,
    /// Whether the column is `GENERATED ALWAYS AS IDENTITY`, which rejects explicit values unless overridden.
    pub is_identity: bool,
}

/// The type of a column and its limits. The server would silently round or truncate values beyond them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// PostgreSQL's `boolean` type.
    Bool,
    /// An integer, with its size in bytes.
    Int(u8),
    /// A floating-point number, with its size in bytes.
    Real(u8),
    /// `numeric`, with its precision and scale if specified. A negative scale rounds digits before the
    /// decimal point.
    Decimal(Option<(u16, i16)>),
    /// `money`, with the number of fractional digits and the server's decimal separator.
    Money(u8, char),
    /// Text, with its maximum length in characters if it has one.
    Text(Option<u32>),
    /// `name` or `"char"`, with its maximum length in bytes.
    Name(u8),
    /// PostgreSQL's `json` or `jsonb` type.
    Json,
    /// `timestamptz`, with the number of fractional digits.
    TimestampTz(u8),
    /// `timestamp` without time zone, with the number of fractional digits.
    Timestamp(u8),
    /// PostgreSQL's `time` or `timetz` type: a time of day.
    Time {
        /// The number of fractional digits.
        digits: u8,
        /// Whether the type has a time zone.
        has_zone: bool,
    },
    /// `interval`, with the number of fractional digits.
    Interval(u8),
    /// PostgreSQL's `date` type: a calendar date without a time.
    Date,
    /// PostgreSQL's `bytea` type: a binary string.
    Bytes,
    /// PostgreSQL's `uuid` type.
    Uuid,
    /// Any other type, whose values only the server can validate.
    Other,
}

impl Session {
    /// Connects to the server. Of several hosts, it selects one that accepts writes.
    ///
    /// # Errors
    /// Fails if the URL is not a PostgreSQL URL, the server is unreachable, or authentication fails.
    pub fn open(url: &Url, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Self> {
        match url {
            Url::Postgres(server) => {
                Ok(Self(Connection::open(server, password, TargetSession::ReadWrite, wait_policy)?))
            }
            _ => Err(Error::invalid("rows can only be loaded into PostgreSQL")),
        }
    }

    /// Starts a transaction. Settings, locks and temporary tables must end with it, because a pool may give the
    /// server's connection to another client afterwards.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn begin(&self) -> Result<()> {
        self.0.begin(READ_COMMITTED)
    }

    /// Commits the transaction.
    ///
    /// # Errors
    /// Fails on a database error. If the connection is lost, the outcome is unknown.
    pub fn commit(&self) -> Result<()> {
        self.0.commit()
    }

    /// Rolls the transaction back.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn roll_back(&self) -> Result<()> {
        self.0.roll_back()
    }

    /// Runs one statement and returns the number of affected rows.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn execute(&self, statement: &str) -> Result<u64> {
        let messages = self.0.query_text(statement)?;
        Ok(messages.iter().fold(0, |rows, message| match message {
            SimpleQueryMessage::CommandComplete(count) => *count,
            _ => rows,
        }))
    }

    /// Frees the space of a table's deleted rows, and renews its statistics. `table` is quoted.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn vacuum(&self, table: &str) -> Result<()> {
        // The URL's search path does not apply to that statement.
        let name_query = format!(
            "SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_catalog.pg_class WHERE oid = {}::regclass",
            crate::load::quote_literal(table)
        );
        let name = self.query(&name_query)?.concat().pop().flatten().unwrap_or_default();
        self.0.execute_alone(&format!("VACUUM (ANALYZE) {name}"))
    }

    /// Runs a query and returns its rows as text.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn query(&self, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
        let messages = self.0.query_text(sql)?;
        let to_text_row = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|index| row.get(index).map(str::to_owned)).collect())
            }
            _ => None,
        };
        Ok(messages.iter().filter_map(to_text_row).collect())
    }

    /// Describes a table, given as `TABLE` or `SCHEMA.TABLE`.
    ///
    /// # Errors
    /// Fails if the table does not exist, or on a database error.
    pub fn describe_table(&self, name: &str) -> Result<Target> {
        self.0.in_transaction(|| self.query_table(name))
    }

    fn query_table(&self, name: &str) -> Result<Target> {
        let relation = table::find_table(&self.0, name)?;
        let sql = "SELECT n.nspname::text, c.relname::text, c.relkind = 'p' FROM pg_catalog.pg_class c
            JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1";
        let rows = self.0.query_rows(sql, &[&relation.oid])?;
        let row = rows.first().ok_or_else(|| Error::no_such_table(name, &[]))?;
        let schema = row.get(0);
        let table = row.get(1);
        let is_partitioned = row.get(2);

        let rows = self.0.query_rows(COLUMNS_QUERY, &[&relation.oid])?;
        let money_type = if rows.iter().any(|row| row.get::<_, u32>(2) == MONEY_OID) {
            self.money_type()?
        } else {
            ValueType::Other
        };
        let parse_column = |row: &tokio_postgres::Row| Column {
            name: row.get(0),
            sql_type: row.get(1),
            value_type: match row.get(2) {
                MONEY_OID => money_type,
                oid => decode_type(oid, row.get(3)),
            },
            is_array: row.get(4),
            not_null: row.get(5),
            has_default: row.get(6),
            is_generated: row.get(7),
            is_identity: row.get(8),
        };
        let columns = rows.iter().map(parse_column).collect();
        Ok(Target { schema, table, columns, is_partitioned })
    }

    /// Queries the format of `money`, which depends on the server's locale.
    fn money_type(&self) -> Result<ValueType> {
        let sql = "SELECT scale(1.11::money::numeric), substring(1.11::money::text FROM '1([^0-9])1')";
        let row = self.query(sql)?.pop().unwrap_or_default();
        let column_text = |index: usize| row.get(index).cloned().flatten().unwrap_or_default();
        Ok(ValueType::Money(
            column_text(0).parse().unwrap_or(2),
            column_text(1).chars().next().unwrap_or('.'),
        ))
    }

    /// Starts a `COPY … FROM STDIN` statement, in the open transaction.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn copy(&self, statement: &str) -> Result<CopyIn<'_>> {
        let statement = self.0.prepare_copy(statement)?;
        let sink = self.0.wait(self.0.client.copy_in(&statement))??;
        Ok(CopyIn { session: self, sink: Box::pin(sink) })
    }
}

/// A running `COPY … FROM STDIN`. Dropping it before [`CopyIn::finish`] aborts the transaction.
pub struct CopyIn<'a> {
    session: &'a Session,
    sink: Pin<Box<CopyInSink<Bytes>>>,
}

impl std::fmt::Debug for CopyIn<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CopyIn")
    }
}

impl CopyIn<'_> {
    /// Sends rows in the text format of COPY.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn send(&mut self, rows: Vec<u8>) -> Result<()> {
        Ok(self.session.0.wait(self.sink.send(Bytes::from(rows)))??)
    }

    /// Completes the COPY and returns the number of rows copied.
    ///
    /// # Errors
    /// Fails on a database error. An invalid row is reported either here or by [`CopyIn::send`].
    pub fn finish(mut self) -> Result<u64> {
        Ok(self.session.0.wait(self.sink.as_mut().finish())??)
    }
}

const MONEY_OID: u32 = 790;

/// Lists a table's columns, resolving domains to their base types and arrays to their element types.
const COLUMNS_QUERY: &str = "WITH RECURSIVE made AS (
        SELECT attnum, atttypid AS type, atttypmod AS modifier, false AS list, 0 AS depth
        FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped
        UNION ALL SELECT attnum, CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END,
            CASE WHEN t.typtype = 'd' AND modifier = -1 THEN t.typtypmod ELSE modifier END, list OR t.typtype <> 'd', depth + 1
        FROM made JOIN pg_catalog.pg_type t ON t.oid = type
        WHERE t.typtype = 'd' OR t.typcategory = 'A' AND t.typelem <> 0 AND t.typdelim = ',')
    SELECT a.attname::text, pg_catalog.format_type(a.atttypid, a.atttypmod), m.type, m.modifier, m.list, a.attnotnull,
        a.atthasdef OR a.attidentity <> '', a.attgenerated <> '', a.attidentity = 'a'
    FROM pg_catalog.pg_attribute a
    JOIN (SELECT DISTINCT ON (attnum) * FROM made ORDER BY attnum, depth DESC) m USING (attnum)
    WHERE a.attrelid = $1 ORDER BY a.attnum";

/// Decodes a type OID and its modifier. A modifier of -1 means no limit.
fn decode_type(oid: u32, modifier: i32) -> ValueType {
    // The modifier of a length or a precision is stored with an offset of 4.
    let type_limit = if modifier >= 4 { u32::try_from(modifier - 4).ok() } else { None };
    // An interval's modifier has its units in the upper 16 bits.
    let digits = u8::try_from(modifier & 0xffff).ok().filter(|digits| *digits <= 6).unwrap_or(6);

    match oid {
        16 => ValueType::Bool,
        21 => ValueType::Int(2),
        23 => ValueType::Int(4),
        20 => ValueType::Int(8),
        700 => ValueType::Real(4),
        701 => ValueType::Real(8),
        // The upper half has the precision, and the lowest 11 bits have the scale as a signed number.
        1700 => ValueType::Decimal(type_limit.map(|bits| {
            let scale = (bits & 0x7ff) as i16;
            ((bits >> 16) as u16, if scale < 0x400 { scale } else { scale - 0x800 })
        })),
        25 => ValueType::Text(None),
        1042 | 1043 => ValueType::Text(type_limit),
        18 => ValueType::Name(1),
        19 => ValueType::Name(63),
        114 | 3802 => ValueType::Json,
        1184 => ValueType::TimestampTz(digits),
        1114 => ValueType::Timestamp(digits),
        1083 => ValueType::Time { digits, has_zone: false },
        1266 => ValueType::Time { digits, has_zone: true },
        1186 => ValueType::Interval(digits),
        1082 => ValueType::Date,
        17 => ValueType::Bytes,
        2950 => ValueType::Uuid,
        _ => ValueType::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_type_oids_and_modifiers() {
        assert_eq!(decode_type(1700, (12 << 16 | 2) + 4), ValueType::Decimal(Some((12, 2))));
        assert_eq!(decode_type(1700, -1), ValueType::Decimal(None));
        assert_eq!(decode_type(1700, (3 << 16 | 0x7fe) + 4), ValueType::Decimal(Some((3, -2))));
        assert_eq!(
            (decode_type(1114, -1), decode_type(1184, 3)),
            (ValueType::Timestamp(6), ValueType::TimestampTz(3))
        );
        assert_eq!(
            (decode_type(1186, -1), decode_type(1186, 0x7fff_0002)),
            (ValueType::Interval(6), ValueType::Interval(2))
        );
        assert_eq!(decode_type(1043, 24), ValueType::Text(Some(20)));
        assert_eq!(decode_type(25, -1), ValueType::Text(None));
        assert_eq!(decode_type(600, -1), ValueType::Other);
    }
}
