//! Detects changes to a table that the server's binlog omits.

use super::connection::{Connection, quote_identifier};
use super::value::{Column, ValueType};
use crate::gap::Gap;
use crate::{Error, Result};

/// The properties of a table that matter for reading its binlog.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableInfo {
    /// Whether a rollback undoes changes to the table.
    pub(crate) is_transactional: bool,
}

/// Storage engines whose tables do not store their own rows.
const ENGINES_WITHOUT_OWN_ROWS: [&str; 6] =
    ["BLACKHOLE", "MRG_MYISAM", "FEDERATED", "CONNECT", "SPIDER", "SEQUENCE"];

impl TableInfo {
    pub(crate) fn query(connection: &mut Connection, schema: &str, table: &str) -> Result<Self> {
        let literal = super::connection::quote_literal;
        let sql = format!(
            "SELECT t.table_type, t.engine, e.transactions FROM information_schema.tables t
            LEFT JOIN information_schema.engines e ON e.engine = t.engine
            WHERE t.table_schema = {} AND t.table_name = {}",
            literal(schema),
            literal(table)
        );

        let row = connection.query_rows(&sql)?.into_iter().next().unwrap_or_default();
        let column_text = |index: usize| row.get(index).cloned().flatten().unwrap_or_default();
        let table_type = column_text(0);
        let engine = column_text(1);
        let transactions = column_text(2);
        let problem = match &*table_type {
            "VIEW" | "SYSTEM VIEW" => "is a view: the log only has changes of its tables",
            "SYSTEM VERSIONED" => "is system-versioned: the log does not distinguish old rows from new ones",
            _ if ENGINES_WITHOUT_OWN_ROWS.iter().any(|name| engine.eq_ignore_ascii_case(name)) => {
                "has its rows elsewhere: their changes are not in this log"
            }
            _ => return Ok(Self { is_transactional: transactions != "NO" }),
        };
        Err(Error::invalid(format!("{table} {problem}")).with_hint("--mode incremental or snapshot"))
    }
}

/// Checks that the server writes a binlog with full row images.
pub(super) fn check_settings(connection: &mut Connection) -> Result<()> {
    for (name, required) in [("log_bin", "1"), ("binlog_format", "ROW"), ("binlog_row_image", "FULL")] {
        let actual_value = connection.query_value(&format!("SELECT @@GLOBAL.{name}"))?.unwrap_or_default();
        if !actual_value.eq_ignore_ascii_case(required) {
            let hint = if name == "log_bin" {
                "start the server with log_bin".to_owned()
            } else {
                format!("SET GLOBAL {name} = '{required}'")
            };
            return Err(Error::invalid(format!(
                "the server's log settings do not allow it: {name} is {actual_value}"
            ))
            .with_hint(hint));
        }
    }

    Ok(())
}

pub(crate) fn find_gaps(connection: &mut Connection, schema: &str, table: &str) -> Result<Vec<Gap>> {
    let mut gaps = find_gaps_besides_cascades(connection, schema, table)?;
    gaps.extend(cascade_gap(connection, schema, table)?);
    Ok(gaps)
}

pub(super) fn find_gaps_besides_cascades(
    connection: &mut Connection,
    schema: &str,
    table: &str,
) -> Result<Vec<Gap>> {
    let mut gaps = filter_gaps(connection, schema, table)?;
    gaps.extend(replica_gap(connection)?);
    gaps.extend(merge_gap(connection, schema, table)?);
    Ok(gaps)
}

/// Finds labels that the catalog may have lost: it shows a character outside Unicode's basic plane as `?`.
pub(super) fn label_gap(connection: &mut Connection, columns: &[&Column]) -> Result<Option<Gap>> {
    let is_doubtful = |column: &&&Column| {
        matches!(column.value_type, ValueType::Enum(_) | ValueType::Set(_)) && column.sql_type.contains('?')
    };
    let Some(column) = columns.iter().find(is_doubtful) else { return Ok(None) };
    let setting = connection.query_rows("SHOW GLOBAL VARIABLES LIKE 'binlog_row_metadata'")?;
    if setting.iter().flatten().flatten().any(|value| value == "FULL") {
        return Ok(None);
    }

    let message = format!("if a label of {} has an emoji, changes have `?` in its place", column.name);
    Ok(Some(Gap::minor(message, "SET GLOBAL binlog_row_metadata = 'FULL'")))
}

/// Finds a column that each change has in a form which cannot be decoded.
pub(super) fn encoding_gap(connection: &mut Connection, columns: &[Column]) -> Result<Option<Gap>> {
    if let Some(column) =
        columns.iter().find(|column| column.sql_type.to_lowercase().ends_with(" compressed*/"))
    {
        let message = format!("the log has the column {} in compressed form", column.name);
        return Ok(Some(Gap::fatal(message, "store the column without COMPRESSED")));
    }

    let Some(column) = columns.iter().find(|column| column.sql_type == "json") else { return Ok(None) };
    let setting = connection.query_rows("SHOW GLOBAL VARIABLES LIKE 'binlog_row_value_options'")?;
    if !setting.iter().flatten().flatten().any(|value| value == "PARTIAL_JSON") {
        return Ok(None);
    }

    Ok(Some(Gap::fatal(
        format!("the log has only parts of {}", column.name),
        "SET GLOBAL binlog_row_value_options = ''",
    )))
}

/// Finds gaps caused by `binlog-do-db` and `binlog-ignore-db`.
fn filter_gaps(connection: &mut Connection, schema: &str, table: &str) -> Result<Vec<Gap>> {
    let row = binlog_status(connection)?;
    let column_text = |index: usize| row.get(index).cloned().flatten().unwrap_or_default();
    let lists_schema = |list: &str| list.split(',').any(|name| name.eq_ignore_ascii_case(schema));
    let do_db = column_text(2);
    let ignore_db = column_text(3);
    if do_db.is_empty() && ignore_db.is_empty() {
        return Ok(Vec::new());
    }

    let setting = if do_db.is_empty() {
        format!("binlog-ignore-db={ignore_db}")
    } else {
        format!("binlog-do-db={do_db}")
    };

    if !do_db.is_empty() && !lists_schema(&do_db) || lists_schema(&ignore_db) {
        let message = format!("the server excludes the database {schema} from its log ({setting})");
        return Ok(vec![Gap::fatal(
            message,
            "remove the setting from the server's configuration, and restart it",
        )]);
    }

    let message =
        format!("a TRUNCATE of {table} from another database may be missing in the log ({setting})");
    Ok(vec![Gap::minor(message, "run USE before TRUNCATE, or remove the setting")])
}

/// Finds the gap of a replica or cluster node that does not write replicated changes to its own binlog.
pub(super) fn replica_gap(connection: &mut Connection) -> Result<Option<Gap>> {
    let sql =
        "SHOW GLOBAL VARIABLES WHERE variable_name IN ('log_slave_updates','log_replica_updates','wsrep_on')";
    let settings = connection.query_rows(sql)?;
    let matches_setting = |row: &[Option<String>], name: &str, value: &str| {
        let column_text =
            |index: usize| row.get(index).and_then(Option::as_deref).unwrap_or_default().to_lowercase();
        column_text(0).contains(name) && column_text(1) == value
    };

    if !settings.iter().any(|row| matches_setting(row, "_updates", "off")) {
        return Ok(None);
    }

    let hint = "start the server with log_slave_updates (log_replica_updates), or read the primary's log";
    if settings.iter().any(|row| matches_setting(row, "wsrep_on", "on")) {
        let message = "this node's log does not have the changes of the cluster's other nodes";
        return Ok(Some(Gap::fatal(message, hint)));
    }

    let message = "the server is a replica, and its log does not have the replicated changes";
    // The statement differs between servers, and needs a privilege. The first one that works decides.
    for sql in ["SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS", "SHOW SLAVE STATUS"] {
        if let Ok(rows) = connection.query_rows(sql) {
            return Ok(if rows.is_empty() { None } else { Some(Gap::fatal(message, hint)) });
        }
    }

    // Without that privilege, the status variables still show a running replica.
    let replica_status_rows = connection
        .query_rows("SHOW GLOBAL STATUS WHERE variable_name IN ('Slaves_running','Slave_running')")?;
    if replica_status_rows
        .iter()
        .any(|row| !matches_setting(row, "running", "0") && !matches_setting(row, "running", "off"))
    {
        return Ok(Some(Gap::fatal(message, hint)));
    }

    // A replication position shows that the server is or was a replica.
    let replica_position =
        connection.query_value("SELECT @@GLOBAL.gtid_slave_pos").unwrap_or_default().unwrap_or_default();
    if replica_position.is_empty() {
        return Ok(None);
    }

    let message = "the server may be a replica whose log does not have the replicated changes";
    Ok(Some(Gap::fatal(message, "GRANT REPLICA MONITOR ON *.* to this user, so that it can be checked")))
}

/// Finds the gap caused by cascading foreign keys, which the storage engine applies without logging.
pub(super) fn cascade_gap(connection: &mut Connection, schema: &str, table: &str) -> Result<Option<Gap>> {
    // Since 9.6, MySQL applies cascades above the storage engine and logs them.
    let native_key_settings =
        connection.query_rows("SHOW GLOBAL VARIABLES LIKE 'innodb_native_foreign_keys'")?;
    if native_key_settings.iter().any(|row| row.get(1).and_then(Option::as_deref) == Some("OFF")) {
        return Ok(None);
    }

    let ddl = show_create_table(connection, schema, table)?;
    let cascading_keys = cascading_foreign_keys(&ddl);
    if cascading_keys.is_empty() {
        return Ok(None);
    }

    Ok(Some(Gap::partial(
        format!("some changes of {table} are not in the log: {}", cascading_keys.join("; ").replace('`', "")),
        "delete them by statements or triggers instead of the foreign key, or use --mode snapshot; --accept-gaps continues without these changes",
    )))
}

/// Finds the gap of a table that is part of a MERGE table, under whose name the log has the changes made through it.
fn merge_gap(connection: &mut Connection, schema: &str, table: &str) -> Result<Option<Gap>> {
    if TableInfo::query(connection, schema, table)?.is_transactional {
        return Ok(None);
    }

    let sql = format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = {} AND engine = 'MRG_MyISAM'",
        super::connection::quote_literal(schema)
    );
    for name in connection.query_rows(&sql)?.into_iter().flatten().flatten() {
        let ddl = show_create_table(connection, schema, &name)?;
        if ddl.rsplit_once("UNION=").is_some_and(|(_, members)| members.contains(&quote_identifier(table))) {
            let message = format!("the changes of {table} through the MERGE table {name} are not in its log");
            return Ok(Some(Gap::partial(message, "remove it from that table, or use --mode snapshot")));
        }
    }

    Ok(None)
}

/// Finds a read-only replica that does not replicate, so that its log stands still.
pub(super) fn find_standstill(connection: &mut Connection) -> Result<Option<String>> {
    if connection.query_value("SELECT @@GLOBAL.read_only")?.is_none_or(|value| value == "0" || value == "OFF")
    {
        return Ok(None);
    }

    // MariaDB tells this to any user, and MySQL to one with REPLICATION CLIENT.
    let count = connection.query_rows("SHOW GLOBAL STATUS LIKE 'Slaves_running'")?;
    let is_stopped = if let Some(row) = count.first() {
        let position = connection.query_value("SELECT @@GLOBAL.gtid_slave_pos")?;
        row.get(1).and_then(Option::as_deref) == Some("0") && position.is_some_and(|text| !text.is_empty())
    } else {
        // The columns are Replica_IO_Running and Replica_SQL_Running.
        let is_running = |row: &Vec<Option<String>>| {
            row.iter().skip(10).take(2).all(|value| value.as_deref() == Some("Yes"))
        };
        !connection.query_rows("SHOW REPLICA STATUS").unwrap_or_default().iter().all(is_running)
    };
    if !is_stopped {
        return Ok(None);
    }

    Ok(Some("the server is a replica, and does not replicate".to_owned()))
}

/// Extracts the foreign keys that modify rows from the output of `SHOW CREATE TABLE`.
pub(super) fn cascading_foreign_keys(ddl: &str) -> Vec<&str> {
    let modifies_rows = |line: &&str| {
        let actions = line.rsplit_once(')').map_or("", |(_, actions)| actions);
        ["CASCADE", "SET NULL", "SET DEFAULT"].iter().any(|action| actions.contains(action))
    };
    let foreign_keys = ddl.lines().map(|line| line.trim().trim_end_matches(','));
    let foreign_keys =
        foreign_keys.filter(|line| line.starts_with("CONSTRAINT ") && line.contains(" FOREIGN KEY "));
    foreign_keys.filter(modifies_rows).collect()
}

pub(crate) fn show_create_table(connection: &mut Connection, schema: &str, table: &str) -> Result<String> {
    let sql = format!("SHOW CREATE TABLE {}.{}", quote_identifier(schema), quote_identifier(table));
    let row = connection.query_rows(&sql)?.into_iter().next().unwrap_or_default();
    Ok(row.get(1).cloned().flatten().unwrap_or_default())
}

/// Returns the row of `SHOW MASTER STATUS`: the current binlog position and the database filters.
pub(crate) fn binlog_status(connection: &mut Connection) -> Result<Vec<Option<String>>> {
    // MySQL 8.4 renamed the statement.
    let rows = match connection.query_rows("SHOW MASTER STATUS") {
        Err(error) if error.code.is_none() => connection.query_rows("SHOW BINARY LOG STATUS"),
        rows => rows,
    }?;
    rows.into_iter().next().ok_or_else(|| Error::invalid("the server writes no binary log"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_foreign_keys_that_modify_rows() {
        let ddl = "CREATE TABLE `lines` (
  `id` int(11) NOT NULL COMMENT 'ON DELETE CASCADE)',
  `order` int(11) DEFAULT NULL,
  PRIMARY KEY (`id`),
  CONSTRAINT `a` FOREIGN KEY (`order`) REFERENCES `orders` (`id`) ON DELETE CASCADE,
  CONSTRAINT `b` FOREIGN KEY (`x`) REFERENCES `y` (`id`) ON DELETE SET NULL ON UPDATE CASCADE,
  CONSTRAINT `c` FOREIGN KEY (`cascade`) REFERENCES `CASCADE` (`id`)
) ENGINE=InnoDB";

        let keys = cascading_foreign_keys(ddl);
        assert_eq!(keys.len(), 2, "{keys:?}");
        assert_eq!(
            keys[0],
            "CONSTRAINT `a` FOREIGN KEY (`order`) REFERENCES `orders` (`id`) ON DELETE CASCADE"
        );
    }
}
