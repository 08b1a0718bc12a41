//! `--watch`: repeats the check and prints the records that changed.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Out, Result};
use cluster_records::{CheckFile, Vip};

use crate::check::{self, Query};
use crate::local_keepalived::LocalKeepalived;

/// Time for which keepalived's last response is reused while nothing else changes.
const KEEPALIVED_CACHE_TTL: Duration = Duration::from_secs(30);

/// Prints a record for each address, then one at each change, until a signal arrives or the output is closed.
/// The result is that of the last check; at least one check always runs.
pub(crate) fn run(query: &Query, mut keepalived: LocalKeepalived, out: &mut Out) -> Result {
    let stop = process::StopSignal::on_signals().unavailable("catching signals")?;
    let mut previous_records: Vec<Vip> = Vec::new();
    let mut refreshed_at = Instant::now();
    let mut checks = 0.0;
    let mut changes = 0.0;
    let mut failed_checks = 0.0;
    let mut last_result = Ok(Vec::new());

    loop {
        let started_at = Instant::now();
        let check_result = check_once(query, &mut keepalived, &mut refreshed_at, &previous_records);
        checks += 1.0;
        match &check_result {
            Ok(records) => {
                for record in records {
                    let previous_record =
                        previous_records.iter().find(|previous_record| previous_record.vip == record.vip);
                    if previous_record
                        .is_none_or(|previous_record| without_age(previous_record) != without_age(record))
                    {
                        out.emit(record)?;
                        changes += 1.0;
                    }
                }
                out.flush()?;
                previous_records.clone_from(records);
            }
            Err(error) => {
                failed_checks += 1.0;
                // Log an error once, not at every check.
                if last_result.as_ref().err().map(ToString::to_string) != Some(error.to_string()) {
                    cli::warn(error.to_string());
                }
            }
        }

        last_result = check_result;
        let interval: Duration = query.options.interval.into();
        if stop.sleep(interval.saturating_sub(started_at.elapsed())) || out.is_closed() {
            break;
        }
    }

    query.options.metrics.write(&[
        ("vip_status_checks_total", "Number of checks.", checks),
        ("vip_status_changes_total", "Number of records printed.", changes),
        ("vip_status_check_errors_total", "Number of checks that could not run.", failed_checks),
    ])?;
    keepalived.ensure_responded()?;
    Ok(Answer::from(last_result?.iter().all(check::is_healthy)))
}

/// Runs one check. keepalived logs every query, so its last response is reused until it expires or other
/// observations change.
fn check_once(
    query: &Query,
    keepalived: &mut LocalKeepalived,
    refreshed_at: &mut Instant,
    previous_records: &[Vip],
) -> Result<Vec<Vip>> {
    let same_daemons = keepalived.find_running()? == keepalived.daemons();
    let records = check::check_vips(query, keepalived)?;
    let observations = |records: &[Vip]| records.iter().map(network_state).collect::<Vec<_>>();
    let disagrees = records.iter().any(|record| record.agrees == Some(false));
    if same_daemons
        && !disagrees
        && observations(&records) == observations(previous_records)
        && refreshed_at.elapsed() < KEEPALIVED_CACHE_TTL
    {
        return Ok(records);
    }

    let was_unresponsive = keepalived.ensure_responded().is_err();
    keepalived.refresh()?;
    *refreshed_at = Instant::now();
    if let (false, Err(error)) = (was_unresponsive, keepalived.ensure_responded()) {
        cli::warn(error.to_string());
    }
    Ok(records.into_iter().map(|record| check::add_verdict(record, query.options, keepalived)).collect())
}

/// Returns the parts of a record that do not come from keepalived.
fn network_state(record: &Vip) -> (IpAddr, bool, Vec<String>) {
    (record.vip, record.local, record.holders.iter().map(|holder| holder.mac.clone()).collect())
}

/// Returns the record without the check file's age, for detecting changes.
fn without_age(record: &Vip) -> Vip {
    let check_file = record.check_file.as_ref().map(|file| CheckFile { age_ms: None, ..file.clone() });
    Vip { check_file, ..record.clone() }
}
