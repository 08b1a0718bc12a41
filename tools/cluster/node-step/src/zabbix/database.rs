//! Creates Zabbix's database in the host's PostgreSQL. Its users log in through the socket, without a password.

use cluster_records::zabbix::Secrets;
use records::Action;

use super::packages::is_installed;
use crate::step::{Result, Step};

pub(super) const NAME: &str = "zabbix";
/// A database gets its name only when it is complete, so that an interrupted run leaves none that looks usable.
const UNFINISHED: &str = "bareplane_unfinished_zabbix";
const SCHEMA_DIR: &str = "/usr/share/zabbix-server-pgsql";
const TOKEN_NAME: &str = "Bareplane";

/// Returns the words that run a program of PostgreSQL as its administrator, in a directory that this user may enter.
pub(super) fn as_postgres<'a>(words: &[&'a str]) -> Vec<&'a str> {
    [&["env", "--chdir=/", "runuser", "--user", "postgres", "--"], words].concat()
}

/// Runs statements, and returns their results.
pub(super) fn query(step: &Step, database: &str, statements: &str) -> cli::Result<String> {
    let psql =
        ["psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1", database];
    Ok(step.feed(&as_postgres(&psql), statements)?.trim().to_owned())
}

pub(super) fn ensure(step: &mut Step, secrets: &Secrets, dump: Option<&str>) -> Result {
    let is_running = is_installed(step, "postgresql") && step.succeeds(&["pg_isready"]);
    if !is_running {
        step.change("postgresql.service", Action::Update, |step| {
            step.call(&["systemctl", "restart", "postgresql"])
        })?;
        if !step.is_apply() {
            return Ok(());
        }
    }

    if query(step, "postgres", &format!("SELECT 1 FROM pg_database WHERE datname = '{NAME}'"))?.is_empty() {
        let origin = if dump.is_some() { "+from the control planes' copy\n" } else { "+empty\n" };
        if step.is_apply() {
            create(step, secrets, dump)?;
        }
        step.report_change("database zabbix", Action::Create, Some(origin.to_owned()))?;
        if !step.is_apply() {
            return Ok(());
        }
    }

    ensure_token(step, secrets)
}

fn create(step: &Step, secrets: &Secrets, dump: Option<&str>) -> Result {
    let preparation = format!(
        r#"SELECT 'CREATE ROLE zabbix LOGIN' WHERE to_regrole('zabbix') IS NULL \gexec
        SELECT 'CREATE ROLE "www-data" LOGIN IN ROLE zabbix' WHERE to_regrole('"www-data"') IS NULL \gexec
        DROP DATABASE IF EXISTS {UNFINISHED} WITH (FORCE);
        CREATE DATABASE {UNFINISHED} OWNER zabbix TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C.UTF-8';"#
    );
    query(step, "postgres", &preparation)?;

    let statements = match dump {
        Some(path) => step.read(&["pg_restore", "--no-owner", "--no-privileges", "--file=-", path])?,
        None => first_content(step, secrets)?,
    };

    // The tables must belong to the server's user.
    let psql = [
        "psql",
        "--no-psqlrc",
        "--quiet",
        "--single-transaction",
        "--set=ON_ERROR_STOP=1",
        "--file=-",
        UNFINISHED,
    ];

    step.feed(
        &[&["env", "--chdir=/", "runuser", "--user", "zabbix", "--"][..], &psql].concat(),
        &statements,
    )?;

    // Without the planner's statistics, linking a template takes minutes.
    query(step, UNFINISHED, "ANALYZE")?;
    query(step, "postgres", &format!("ALTER DATABASE {UNFINISHED} RENAME TO {NAME}"))?;
    Ok(())
}

/// Returns the package's schema and data, followed by our settings. The host `Zabbix server` has an agent without a key,
/// which does not exist here.
fn first_content(step: &Step, secrets: &Secrets) -> cli::Result<String> {
    let parts = ["schema", "images", "data"].map(|name| format!("{SCHEMA_DIR}/{name}.sql.gz"));
    let stock = step.read(&["zcat", &parts[0], &parts[1], &parts[2]])?;

    let hash_input = "echo password_hash(stream_get_contents(STDIN), PASSWORD_BCRYPT);";
    let hash = step.feed(&["php", "-r", hash_input], &secrets.admin_password)?;
    Ok(format!(
        "{stock}
        UPDATE users SET passwd = '{hash}' WHERE username = 'Admin';
        UPDATE hosts SET status = 1 WHERE host = 'Zabbix server';
        UPDATE config SET hk_history_global = 1, hk_history = '14d', hk_trends_global = 1, hk_trends = '365d',
          hk_events_trigger = '180d', hk_sessions = '30d';"
    ))
}

/// Recreates the API token of `Admin` if it was deleted or disabled. Zabbix stores only its SHA-512.
fn ensure_token(step: &mut Step, secrets: &Secrets) -> Result {
    let checksum = step.feed(&["sha512sum"], &secrets.api_token)?;
    let hash = checksum.split(' ').next().unwrap_or_default();
    if !query(step, NAME, &format!("SELECT 1 FROM token WHERE token = '{hash}' AND status = 0"))?.is_empty() {
        return Ok(());
    }

    // Zabbix takes its next ID from the table `ids`, and looks at the rows again if that has no entry.
    let statements = format!(
        "BEGIN;
        DELETE FROM token WHERE token = '{hash}' OR (name = '{TOKEN_NAME}' AND userid = 1);
        INSERT INTO token (tokenid, name, userid, token)
          SELECT coalesce(max(tokenid), 0) + 1, '{TOKEN_NAME}', 1, '{hash}' FROM token;
        DELETE FROM ids WHERE table_name = 'token';
        COMMIT;"
    );
    step.change("API token", Action::Create, |step| Ok(query(step, NAME, &statements).map(drop)?))
}
