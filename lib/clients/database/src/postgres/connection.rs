//! A blocking connection to a PostgreSQL server, which keeps no state outside its transactions.
//!
//! A transaction pool gives each transaction any of its server connections, and then hands that connection to
//! other clients. So settings are `SET LOCAL`, queries use the unnamed statement, and the statement of a COPY is
//! closed before its transaction ends.

use std::cell::Cell;
use std::future::Future;
use std::ops::Deref;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row, RowStream, SimpleQueryMessage, Statement};

use super::connect::Login;
use super::value::TypeCatalog;
use crate::url::{Server, TargetSession, VALUE_FORMATS};
use crate::{Error, Result, WaitPolicy};

/// The timeouts that apply unless the URL's `options` has them.
const TIMEOUTS: [(&str, &str); 3] =
    [("statement_timeout", "0"), ("idle_in_transaction_session_timeout", "0"), ("lock_timeout", "10s")];

/// The number of names to try for a prepared statement.
const MAX_STATEMENT_NAMES: usize = 1000;

/// The transaction mode for reading a table at one moment.
pub(super) const SNAPSHOT: &str = "ISOLATION LEVEL REPEATABLE READ READ ONLY";
/// The transaction mode in which each statement sees all earlier commits, whatever the server's default is.
pub(super) const READ_COMMITTED: &str = "ISOLATION LEVEL READ COMMITTED";

/// A query parameter with its type. Stating the type avoids a separate round trip to prepare the query, after
/// which a pool may have switched connections.
pub(super) trait Parameter: ToSql + Sync {
    fn typed(&self) -> (&(dyn ToSql + Sync), Type);
}

macro_rules! parameters {
    ($($rust_type:ty => $sql_type:ident),*) => {
        $(impl Parameter for $rust_type {
            fn typed(&self) -> (&(dyn ToSql + Sync), Type) {
                (self, Type::$sql_type)
            }
        })*
    };
}
parameters!(bool => BOOL, u32 => OID, i32 => INT4, &str => TEXT, String => TEXT, Vec<&str> => TEXT_ARRAY, Vec<u32> => OID_ARRAY);

pub(crate) struct Connection {
    pub(crate) client: Arc<Client>,
    runtime: Runtime,
    wait_policy: WaitPolicy,
    /// The URL's settings, with only the host that was selected, and the password.
    server: Server,
    /// The `SET LOCAL` statements that start each transaction.
    settings: String,
    is_in_transaction: Cell<bool>,
    pending_commit: Cell<Option<BoxFuture<'static, std::result::Result<(), tokio_postgres::Error>>>>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connection")
    }
}

impl Connection {
    /// Connects to one of the URL's hosts. If there are several, and the URL has no `target_session_attrs`,
    /// it selects one of the kind `needed`.
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        needed: TargetSession,
        wait_policy: &WaitPolicy,
    ) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Error::unavailable(error.to_string()))?;
        let default_target = if server.hosts.len() > 1 { needed } else { TargetSession::Any };
        let login = Login { server, password, runtime: &runtime, wait_policy };
        let (client, host) = login.connect(server.target_session.unwrap_or(default_target))?;
        let password = password.map(str::to_owned).or_else(|| server.password.clone());

        Ok(Self {
            client: Arc::new(client),
            runtime,
            wait_policy: wait_policy.clone(),
            server: Server { hosts: vec![host], password, target_session: None, ..server.clone() },
            settings: local_settings(server),
            is_in_transaction: Cell::new(false),
            pending_commit: Cell::new(None),
        })
    }

    /// Opens a second connection to the same host.
    pub(super) fn open_another(&self) -> Result<Self> {
        Self::open(&self.server, None, TargetSession::Any, &self.wait_policy)
    }

    /// Returns the settings of this connection, with its one host.
    pub(super) fn server(&self) -> &Server {
        &self.server
    }

    pub(super) fn wait_policy(&self) -> &WaitPolicy {
        &self.wait_policy
    }

    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.wait_policy.wait(&self.runtime, future)
    }

    /// Starts a transaction in a `mode` such as [`SNAPSHOT`].
    pub(super) fn begin(&self, mode: &str) -> Result<()> {
        self.is_in_transaction.set(true);
        self.send(&format!("BEGIN {mode}; {}", self.settings))
    }

    pub(super) fn commit(&self) -> Result<()> {
        self.is_in_transaction.set(false);
        self.send("COMMIT")
    }

    pub(super) fn roll_back(&self) -> Result<()> {
        self.is_in_transaction.set(false);
        self.send("ROLLBACK")
    }

    /// Runs `work` in the open transaction, or else in one of its own.
    pub(super) fn in_transaction<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.is_in_transaction.get() {
            return work();
        }

        self.begin(READ_COMMITTED)?;
        let result = work();
        match &result {
            Ok(_) => self.commit()?,
            Err(error) if error.is_cancellation() => {}
            // The first error is the cause. If the rollback fails too, the connection is gone.
            Err(_) => drop(self.roll_back()),
        }
        result
    }

    fn send(&self, sql: &str) -> Result<()> {
        Ok(self.wait(self.client.batch_execute(sql))??)
    }

    /// Runs one statement, and returns its rows as text.
    pub(super) fn query_text(&self, sql: &str) -> Result<Vec<SimpleQueryMessage>> {
        // The statements of one message are a transaction, so no BEGIN is needed.
        let settings = if self.is_in_transaction.get() { "" } else { &self.settings };
        Ok(self.wait(self.client.simple_query(&format!("{settings}{sql}")))??)
    }

    /// Runs a statement that refuses to be part of a transaction, without the session's settings.
    pub(super) fn execute_alone(&self, sql: &str) -> Result<()> {
        Ok(self.wait(self.client.batch_execute(sql))??)
    }

    pub(super) fn query_rows(&self, sql: &str, parameters: &[&dyn Parameter]) -> Result<Vec<Row>> {
        let parameters: Vec<_> = parameters.iter().map(|parameter| parameter.typed()).collect();
        self.in_transaction(|| Ok(self.wait(self.client.query_typed(sql, &parameters))??))
    }

    /// Runs the last query of the open transaction. The COMMIT is sent at once, so that a pool gets its
    /// connection back without waiting for the rows to be processed. Call [`Self::await_commit`] after the last
    /// row.
    pub(super) fn stream_and_commit(
        &self,
        sql: &str,
    ) -> Result<std::result::Result<RowStream, tokio_postgres::Error>> {
        let no_parameters: [(&str, Type); 0] = [];
        let mut query = pin!(self.client.query_typed_raw(sql, no_parameters));

        // The driver queues a request when its future is first polled.
        let early_result = query.as_mut().now_or_never();
        let client = Arc::clone(&self.client);
        let mut commit = async move { client.batch_execute("COMMIT").await }.boxed();
        match commit.as_mut().now_or_never() {
            Some(result) => result?,
            None => self.pending_commit.set(Some(commit)),
        }

        self.is_in_transaction.set(false);
        early_result.map_or_else(|| self.wait(query), Ok)
    }

    /// Waits until the server has answered the COMMIT of [`Self::stream_and_commit`]. A pool closes a server
    /// connection whose client leaves before that.
    pub(super) fn await_commit(&self) -> Result<()> {
        if let Some(commit) = self.pending_commit.take() {
            self.wait(commit)??;
        }
        Ok(())
    }

    /// Prepares a COPY in the open transaction. Dropping the statement closes it.
    ///
    /// The driver numbers its statements, and other clients of a pool may have left the same names behind.
    pub(super) fn prepare_copy(&self, sql: &str) -> Result<Statement> {
        self.send("SAVEPOINT preparation")?;
        for _ in 0..MAX_STATEMENT_NAMES {
            match self.wait(self.client.prepare(sql))? {
                Err(error) if error.code() == Some(&SqlState::DUPLICATE_PSTATEMENT) => {
                    self.send("ROLLBACK TO preparation")?;
                }
                result => {
                    let statement = result?;
                    return self.send("RELEASE preparation").map(|()| statement);
                }
            }
        }

        Err(Error::unavailable("the pool's connection is full of other clients' prepared statements"))
    }

    /// Queries the ID that `initdb` gave the cluster, which its standbys share; `None` if the user may not.
    pub(super) fn system_identifier(&self) -> Result<Option<String>> {
        let sql = "SELECT coalesce(has_function_privilege(to_regprocedure('pg_catalog.pg_control_system()'), 'execute'), false)";
        if !self.query_rows(sql, &[])?.iter().any(|row| row.get(0)) {
            return Ok(None);
        }
        let rows =
            self.query_rows("SELECT system_identifier::text FROM pg_catalog.pg_control_system()", &[])?;
        Ok(rows.first().map(|row| row.get(0)))
    }

    /// Loads the domain and array types among these, and among those that they are made of. Each table has an array
    /// type, so loading all of them for each table would be quadratic.
    pub(crate) fn load_types(&self, oids: impl Iterator<Item = u32>) -> Result<TypeCatalog> {
        let sql = "WITH RECURSIVE used(oid) AS (
                SELECT unnest($1)
                UNION SELECT (SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END
                    FROM pg_catalog.pg_type t WHERE t.oid = used.oid) FROM used)
            SELECT oid, typtype::text, typbasetype, typelem, typtypmod FROM pg_catalog.pg_type
            WHERE oid = ANY (ARRAY(TABLE used)) AND (typtype = 'd' OR typcategory = 'A' AND typdelim = ',')";
        let oids: Vec<_> = oids.collect();

        let mut types = TypeCatalog::default();
        for row in self.query_rows(sql, &[&oids])? {
            let oid: u32 = row.get(0);
            let typtype: String = row.get(1);
            let base: u32 = row.get(2);
            let element: u32 = row.get(3);
            if typtype == "d" {
                types.base_types.insert(oid, (base, row.get(4)));
            } else {
                types.element_types.insert(oid, element);
            }
        }

        Ok(types)
    }
}

/// A connection for one transaction: its own, or one that is lent. A lender gets it back outside any transaction.
pub(super) struct Lease(Rc<Connection>);

impl Lease {
    pub(super) fn new(connection: &Rc<Connection>) -> Self {
        Self(Rc::clone(connection))
    }
}

impl From<Connection> for Lease {
    fn from(connection: Connection) -> Self {
        Self(Rc::new(connection))
    }
}

impl Deref for Lease {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.0
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let is_lent = Rc::strong_count(&self.0) > 1;
        if is_lent && self.is_in_transaction.get() {
            // If this fails, the connection is gone, and the lender's next query reports that.
            _ = self.roll_back();
        }
    }
}

/// Builds the statements that apply the settings to one transaction.
pub(super) fn local_settings(server: &Server) -> String {
    let timeouts = TIMEOUTS.into_iter().filter(|(name, _)| server.option(name).is_none());
    let settings = VALUE_FORMATS.into_iter().chain(timeouts).chain([("standard_conforming_strings", "on")]);
    let mut sql: String = settings.map(|(name, value)| format!("SET LOCAL {name} = '{value}'; ")).collect();
    if let Some(path) = &server.search_path {
        // As in the setting itself, a name that is not in double quotes is folded to lower case.
        let to_literal = |name: &str| match name.trim().strip_circumfix('"', '"') {
            Some(name) => quote_literal(name),
            None => quote_literal(&name.trim().to_ascii_lowercase()),
        };
        sql += &format!(
            "SET LOCAL search_path = {}; ",
            path.split(',').map(to_literal).collect::<Vec<_>>().join(", ")
        );
    }

    sql
}

/// Quotes an SQL identifier.
pub fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes arbitrary text as an SQL string literal, whatever `standard_conforming_strings` is.
pub fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backslash_cannot_end_a_literal() {
        assert_eq!(quote_literal("it's"), "'it''s'");
        assert_eq!(quote_literal(r"a\'"), r"E'a\\'''");
    }
}
