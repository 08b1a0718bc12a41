//! Lists the open transactions of a database, with what every user may see.

use streaming_records::{OpenTransaction, TransactionStage};

use super::connection::{Connection, SNAPSHOT};
use super::log::unexpected_response;
use super::table;
use crate::cursor::horizon::{TransactionWatch, Visibility};
use crate::url::{Server, TargetSession};
use crate::{Error, ReadOptions, Reader, Result};

/// The keys of the shared advisory lock by which the read-only transactions of this crate are known: "bare", "read".
const READER_LOCK: [u32; 2] = [0x6261_7265, 0x7265_6164];

/// The start time tells a restarted server and a standby from the one that was watched.
const SERVER_QUERY: &str = "SELECT extract(epoch FROM pg_postmaster_start_time())::text, pg_is_in_recovery()";

struct Watch {
    connection: Connection,
    started_at: String,
}

pub(crate) fn watch_transactions(
    server: &Server,
    password: Option<&str>,
    options: &ReadOptions,
) -> Result<Visibility> {
    let connection = Connection::open(server, password, TargetSession::PreferPrimary, &options.wait_policy)?;
    let rows = connection.query_rows(SERVER_QUERY, &[])?;
    let row = rows.first().ok_or_else(unexpected_response)?;
    if row.get(1) {
        let reason = "the server is a standby, which does not show the primary's open transactions";
        return Ok(Visibility::Hidden(reason.to_owned()));
    }

    if let Some(reason) = connection.in_transaction(|| find_hidden_order(&connection, options))? {
        return Ok(Visibility::Hidden(reason));
    }
    Ok(Visibility::Watched(Box::new(Watch { connection, started_at: row.get(0) })))
}

/// Describes why the open transactions do not tell which rows may follow, if they do not.
fn find_hidden_order(connection: &Connection, options: &ReadOptions) -> Result<Option<String>> {
    let table = table::find_table(connection, &options.table)?;
    connection.query_text(&format!("SELECT FROM {} LIMIT 0", table.name))?;

    // The locked relations include partitions and the tables of a view.
    let sql = "WITH used AS (SELECT c.oid, c.relkind FROM pg_catalog.pg_locks l JOIN pg_catalog.pg_class c ON c.oid = l.relation
            WHERE l.pid = pg_catalog.pg_backend_pid())
        SELECT format('the rows of %s are written on another server', oid::regclass) FROM used
        WHERE relkind = 'f' OR oid IN (SELECT srrelid FROM pg_catalog.pg_subscription_rel)
        UNION ALL SELECT format('%s is a materialized view, which may be refreshed beside open transactions', oid::regclass)
        FROM used WHERE relkind = 'm'
        UNION ALL SELECT format('each session caches %s values of the sequence %s', seqcache, seqrelid::regclass)
        FROM pg_catalog.pg_attribute a, pg_catalog.pg_sequence
        WHERE attrelid IN (SELECT oid FROM used) AND attname = $1 AND seqcache > 1 AND seqrelid IN (
            SELECT objid FROM pg_catalog.pg_depend
            WHERE classid = 'pg_catalog.pg_class'::regclass AND refobjid = attrelid AND refobjsubid = attnum
            UNION ALL SELECT refobjid FROM pg_catalog.pg_attrdef d JOIN pg_catalog.pg_depend ON objid = d.oid
            WHERE classid = 'pg_catalog.pg_attrdef'::regclass AND adrelid = attrelid AND adnum = attnum)";
    let first_column = options.cursor.first().map_or("", String::as_str);
    Ok(connection.query_rows(sql, &[&first_column])?.first().map(|row| row.get(0)))
}

/// Marks the open transaction, which must be read-only, so that no cursor waits for it.
pub(super) fn mark_as_reader(connection: &Connection) -> Result<()> {
    let sql = "SELECT WHERE has_function_privilege('pg_catalog.pg_try_advisory_xact_lock_shared(int4, int4)', 'execute')";
    if !connection.query_rows(sql, &[])?.is_empty() {
        let [class, object] = READER_LOCK;
        connection
            .query_text(&format!("SELECT pg_catalog.pg_try_advisory_xact_lock_shared({class}, {object})"))?;
    }
    Ok(())
}

impl Watch {
    /// Fails if a pool or proxy has led a connection to another server.
    fn check_server(&self, connection: &Connection) -> Result<()> {
        let rows = connection.query_rows(SERVER_QUERY, &[])?;
        if rows.iter().any(|row| row.get::<_, &str>(0) != self.started_at) {
            return Err(Error::unavailable("the host name now leads to another server").with_code("network"));
        }
        Ok(())
    }

    /// A transaction has its virtual ID from its start, which is also the time of its `now()`. Autovacuum has no user.
    fn list_sessions(&self) -> Result<Vec<OpenTransaction>> {
        let sql = "WITH locks AS MATERIALIZED (TABLE pg_catalog.pg_locks)
            SELECT pid, virtualxid, coalesce(usename::text, ''), coalesce(application_name, '')
            FROM locks JOIN pg_catalog.pg_stat_activity USING (pid)
            WHERE locktype = 'virtualxid' AND virtualxid = virtualtransaction AND datname = current_database()
                AND pid <> pg_catalog.pg_backend_pid() AND usesysid IS NOT NULL
                AND application_name IS DISTINCT FROM 'pg_dump'
                AND pid NOT IN (SELECT pid FROM pg_catalog.pg_stat_replication
                    UNION ALL SELECT pid FROM pg_catalog.pg_stat_progress_vacuum
                    UNION ALL SELECT pid FROM locks WHERE locktype = 'advisory' AND pid IS NOT NULL
                        AND classid = $1 AND objid = $2 AND objsubid = 2)
            ORDER BY xact_start, pid";

        let [class, object] = READER_LOCK;
        let describe = |row: &tokio_postgres::Row| {
            let pid: i32 = row.get(0);
            let user: &str = row.get(2);
            let application: &str = row.get(3);
            OpenTransaction {
                stage: TransactionStage::Open,
                session: pid.unsigned_abs().into(),
                id: row.get(1),
                description: format!(
                    "the open transaction of process {pid} (user {user}, application `{application}`)"
                ),
            }
        };
        Ok(self.connection.query_rows(sql, &[&class, &object])?.iter().map(describe).collect())
    }

    fn list_prepared(&self) -> Result<Vec<OpenTransaction>> {
        let sql = "SELECT transaction::text, gid FROM pg_catalog.pg_prepared_xacts
            WHERE database = current_database() ORDER BY prepared";
        let describe = |row: &tokio_postgres::Row| OpenTransaction {
            stage: TransactionStage::Prepared,
            session: 0,
            id: row.get(0),
            description: format!("the prepared transaction `{}`", row.get::<_, &str>(1)),
        };
        Ok(self.connection.query_rows(sql, &[])?.iter().map(describe).collect())
    }
}

impl TransactionWatch for Watch {
    fn server(&self) -> &str {
        &self.started_at
    }

    fn open_transactions(&mut self) -> Result<Vec<OpenTransaction>> {
        self.connection.in_transaction(|| {
            self.check_server(&self.connection)?;
            // In this order, a transaction that is being prepared is in at least one list.
            let mut transactions = self.list_sessions()?;
            transactions.extend(self.list_prepared()?);
            Ok(transactions)
        })
    }

    fn open_reader(&mut self, options: ReadOptions) -> Result<Reader> {
        let connection = self.connection.open_another()?;
        connection.begin(SNAPSHOT)?;
        self.check_server(&connection)?;
        Ok(Reader(Box::new(table::Reader::in_transaction(connection.into(), options)?)))
    }
}
