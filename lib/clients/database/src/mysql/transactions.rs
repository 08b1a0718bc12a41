//! Lists the running statements and the open transactions of a server, which needs the privilege PROCESS.
//!
//! `NOW()` is the start of a statement, and `InnoDB` knows a transaction only from its first access to a table. So
//! both count.

use std::time::Duration;

use streaming_records::{OpenTransaction, TransactionStage};

use super::connection::{Connection, quote_literal};
use super::resume::ServerInfo;
use super::table;
use crate::cursor::horizon::{TransactionWatch, Visibility};
use crate::url::Server;
use crate::{Error, ReadOptions, Reader, Result};

/// `InnoDB` renews its list of transactions only if no client has read it for 100 ms.
const CACHE_TIME: Duration = Duration::from_millis(110);
const MAX_CACHE_ATTEMPTS: u32 = 20;

struct Watch {
    connection: Connection,
    server: Server,
    identity: String,
}

pub(crate) fn watch_transactions(
    server: &Server,
    password: Option<&str>,
    options: &ReadOptions,
) -> Result<Visibility> {
    let mut connection = Connection::open(server, password, &options.wait_policy)?;
    let identity = ServerInfo::query(&mut connection)?.identity;
    if let Some(reason) = find_hidden_order(&mut connection, server, &options.table)? {
        return Ok(Visibility::Hidden(reason));
    }

    connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
    Ok(Visibility::Watched(Box::new(Watch { connection, server: server.clone(), identity })))
}

/// Describes why the open transactions cannot be seen, or do not tell which rows may follow.
fn find_hidden_order(connection: &mut Connection, server: &Server, table: &str) -> Result<Option<String>> {
    let (schema, name) = table::resolve_name(connection, server, table)?;
    // This fails if the table does not exist.
    table::query_columns(connection, &schema, &name)?;

    // This needs the same privilege as the list of transactions, and does not keep that from being renewed.
    match connection.query_rows("SELECT 1 FROM information_schema.innodb_buffer_pool_stats") {
        Err(error) if error.code == Some("auth") => {
            return Ok(Some(
                "the user lacks the privilege PROCESS, which shows open transactions".to_owned(),
            ));
        }
        result => result?,
    };

    let sql = "SHOW GLOBAL VARIABLES WHERE variable_name IN ('read_only', 'innodb_read_only', 'wsrep_on') AND value <> 'OFF'";
    let has_replica_setting = !connection.query_rows(sql)?.is_empty();
    let sql =
        "SELECT id FROM information_schema.processlist WHERE user = 'system user' AND command <> 'Daemon'";
    if has_replica_setting || !connection.query_rows(sql)?.is_empty() {
        let reason = "the server is a replica or a node of a cluster, which does not show the open transactions of the others";
        return Ok(Some(reason.to_owned()));
    }

    let sql = format!(
        "SELECT engine FROM information_schema.tables WHERE table_schema = {} AND table_name = {}
            AND engine NOT IN ('InnoDB', 'MyISAM', 'MRG_MyISAM', 'Aria', 'MEMORY', 'ARCHIVE', 'CSV')",
        quote_literal(&schema),
        quote_literal(&name)
    );
    let engine = connection.query_value(&sql)?;
    Ok(engine.map(|engine| format!("the engine {engine} does not show its open transactions")))
}

fn parse_session(text: &str) -> Result<u64> {
    text.parse().map_err(|_| unexpected_response())
}

fn unexpected_response() -> Error {
    Error::unavailable("unexpected answer from the server")
}

impl Watch {
    /// Lists the running statements that may write. Only `MariaDB` gives a statement an ID, so the checksum of its
    /// text serves as one.
    fn list_statements(&mut self) -> Result<Vec<OpenTransaction>> {
        let sql = "SELECT id, crc32(info), user FROM information_schema.processlist
            WHERE id <> connection_id() AND info IS NOT NULL
                AND lower(left(info, 200)) NOT REGEXP '^[[:space:](]*(select|show)[[:space:]]' ORDER BY time DESC";
        let mut statements = Vec::new();
        for row in self.connection.query_rows(sql)? {
            let [Some(session), Some(id), user] = &row[..] else { return Err(unexpected_response()) };
            statements.push(OpenTransaction {
                stage: TransactionStage::Statement,
                session: parse_session(session)?,
                id: id.clone(),
                description: format!(
                    "the running statement of connection {session} (user {})",
                    user.as_deref().unwrap_or_default()
                ),
            });
        }

        Ok(statements)
    }

    /// Lists the open transactions, or returns `None` if the server has answered from its cache. The query runs in a
    /// transaction and has the random `token` in its text, so only a fresh list contains that token.
    fn list_transactions(&mut self, token: u64) -> Result<Option<Vec<OpenTransaction>>> {
        let sql = format!(
            "SELECT locate('token {token}', trx_query) > 0, trx_mysql_thread_id, trx_started, trx_id
            FROM information_schema.innodb_trx WHERE trx_mysql_thread_id = connection_id()
                OR NOT trx_is_read_only AND (trx_mysql_thread_id <> 0 OR trx_rows_modified > 0) ORDER BY trx_started"
        );

        self.connection.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")?;
        let rows = self.connection.query_rows(&sql)?;
        self.connection.execute("COMMIT")?;

        let mut is_fresh = false;
        let mut transactions = Vec::new();
        for row in rows {
            let [has_token, Some(session), Some(started_at), Some(id)] = &row[..] else {
                return Err(unexpected_response());
            };
            if has_token.as_deref() == Some("1") {
                is_fresh = true;
                continue;
            }

            transactions.push(match parse_session(session)? {
                0 => OpenTransaction {
                    stage: TransactionStage::Prepared,
                    session: 0,
                    id: id.clone(),
                    description: format!("the prepared XA transaction {id}"),
                },
                // The start time identifies the transaction, because `trx_id` changes with its first write.
                session => OpenTransaction {
                    stage: TransactionStage::Open,
                    session,
                    id: started_at.clone(),
                    description: format!("the open transaction of connection {session}, from {started_at}"),
                },
            });
        }

        Ok(if is_fresh { Some(transactions) } else { None })
    }
}

impl TransactionWatch for Watch {
    fn server(&self) -> &str {
        &self.identity
    }

    fn open_transactions(&mut self) -> Result<Vec<OpenTransaction>> {
        // In this order, a statement that starts a transaction is in at least one list.
        let statements = self.list_statements()?;
        for attempt in 1..=MAX_CACHE_ATTEMPTS {
            let token = getrandom::u64().expect("the system has random numbers");
            if let Some(transactions) = self.list_transactions(token)? {
                return Ok([transactions, statements].concat());
            }
            self.connection.check_cancelled()?;
            // Clients that retry in step would keep the cache alive for each other.
            std::thread::sleep(CACHE_TIME + Duration::from_millis(token % (u64::from(attempt) * 100)));
        }

        Err(Error::unavailable("the server does not renew its list of open transactions")
            .with_code("locked")
            .with_hint(
                "another client reads information_schema.innodb_trx more often than every 0.1 seconds",
            ))
    }

    fn open_reader(&mut self, options: ReadOptions) -> Result<Reader> {
        let connection = Connection::open_like(&self.connection)?;
        Ok(Reader(Box::new(table::Reader::on_connection(connection, &self.server, options)?)))
    }
}
