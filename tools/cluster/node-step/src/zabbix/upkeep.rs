//! The timer's work: the server keeps room on its disk and dumps its database, and each control plane fetches that dump.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;

use cli::{Context, Error};
use cluster_records::zabbix::{DIRECTORY, DUMP_PATH, Secrets};
use platform::monitor::WEB_PORT;
use records::Action;

use super::database::{NAME, as_postgres, query};
use super::services::CERTIFICATE;
use super::{ensure_file, is_server, read_secrets};
use crate::step::{Result, Step};

const HISTORY: &[&str] =
    &["history", "history_uint", "history_str", "history_text", "history_log", "history_bin"];
const TRENDS: &[&str] = &["trends", "trends_uint"];
const AUDIT_LOG: &[&str] = &["auditlog"];
/// Below this share of free space, measurements give way to alarms. The disk's own alarm comes at the same point.
const MIN_FREE_PERCENT: u64 = 15;
/// Smaller tables are not what fills the disk.
const MIN_TABLES_PERCENT: u64 = 1;
/// The dump must fit into a backup of the cluster.
const MAX_DUMP_BYTES: &str = "50000000";
const UNFINISHED_DUMP: &str = "/var/lib/bareplane/zabbix/database.dump.part";

pub(crate) fn run(step: &mut Step) -> Result {
    step.keeps_history = false;
    let lock_path = format!("{DIRECTORY}/.lock");
    let _lock = files::Lock::acquire_blocking(lock_path.as_ref()).context("locking")?;

    if is_server(step)? {
        make_room(step)?;
        step.change(DUMP_PATH, Action::Update, dump)
    } else {
        let secrets = read_secrets(Secrets::PATH)?;
        ensure_file(step, CERTIFICATE, &secrets.certificate, 0o644)?;
        step.change(DUMP_PATH, Action::Update, |step| fetch(step, &secrets))
    }
}

/// Returns the size and the free space of the disk that has this path, in bytes.
fn disk_space(step: &Step, path: &str) -> cli::Result<(u64, u64)> {
    let table = step.read(&["df", "--block-size=1", "--output=size,avail", path])?;
    let numbers: Vec<u64> = table.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    match numbers[..] {
        [size, free] => Ok((size, free)),
        _ => Err(Error::unavailable("running df", "expected two numbers")),
    }
}

/// Zabbix deletes old values by their age, whatever their size. Only `TRUNCATE` returns space without needing any.
fn make_room(step: &mut Step) -> Result {
    let data_directory = query(step, NAME, "SHOW data_directory")?;
    for tables in [HISTORY, AUDIT_LOG, TRENDS] {
        let (size, free) = disk_space(step, &data_directory)?;
        if free * 100 >= size * MIN_FREE_PERCENT {
            break;
        }

        let sizes: Vec<_> = tables.iter().map(|table| format!("pg_total_relation_size('{table}')")).collect();
        let used = query(step, NAME, &format!("SELECT {}", sizes.join(" + ")))?;
        if used.parse::<u64>().unavailable("measuring the tables")? * 100 < size * MIN_TABLES_PERCENT {
            continue;
        }

        cli::warn(format!(
            "less than {MIN_FREE_PERCENT} % of the disk is free, so the {} must go",
            tables[0]
        ));
        step.change(&format!("table {}", tables[0]), Action::Delete, |step| {
            Ok(query(step, NAME, &format!("TRUNCATE {}", tables.join(", "))).map(drop)?)
        })?;
    }

    Ok(())
}

/// The dump has the settings, the problems and their messages, but no measurements.
fn dump(step: &Step) -> Result {
    let tables = [HISTORY, TRENDS, AUDIT_LOG].concat();
    let exclusions: Vec<_> = tables.iter().map(|table| format!("--exclude-table-data={table}")).collect();
    let mut words = as_postgres(&["pg_dump", "--format=custom", NAME]);
    words.extend(exclusions.iter().map(String::as_str));

    let output = step.run(&words, "")?;
    if !output.exit.success() {
        return Err(crate::step::failure(&["pg_dump"], &output).into());
    }

    files::replace(UNFINISHED_DUMP.as_ref(), &output.stdout, &files::Attributes::mode(0o640))
        .context("writing")?;
    step.call(&["chgrp", "www-data", UNFINISHED_DUMP])?;
    finish_dump(step)
}

/// The copy gets the time of the dump, so that its age shows a server that has stopped dumping.
fn fetch(step: &Step, secrets: &Secrets) -> Result {
    let context = format!("writing {UNFINISHED_DUMP}");
    fs::write(UNFINISHED_DUMP, "").context(&context)?;
    fs::set_permissions(UNFINISHED_DUMP, fs::Permissions::from_mode(0o600)).context(&context)?;

    let url = format!("https://{}/bareplane-backup", SocketAddr::new(secrets.address, WEB_PORT));
    let options =
        "--disable --fail --silent --show-error --noproxy * --max-time 300 --remote-time --header @-";
    let mut words = vec!["curl"];
    words.extend(options.split(' '));
    words.extend([
        "--max-filesize",
        MAX_DUMP_BYTES,
        "--cacert",
        CERTIFICATE,
        "--output",
        UNFINISHED_DUMP,
        &url,
    ]);
    step.feed(&words, &format!("Authorization: Bearer {}\n", secrets.backup_token))?;
    finish_dump(step)
}

fn finish_dump(step: &Step) -> Result {
    step.call(&["sync", UNFINISHED_DUMP])?;
    Ok(fs::rename(UNFINISHED_DUMP, DUMP_PATH).context(format!("writing {DUMP_PATH}"))?)
}
