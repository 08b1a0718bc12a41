//! The data side of the backups of volumes: restic, and the files on a node.

mod child;
mod fingerprint;
pub(crate) mod hooks;
pub(crate) mod inspect;
pub(crate) mod keys;
mod location;
mod pod_backup;
pub(crate) mod push;
pub(crate) mod restic;
pub(crate) mod restore;
pub(crate) mod schedule;
mod snapshots;
mod state;
pub(crate) mod swap;
mod work;

use cli::Context;
use process::StopSignal;

/// Returns a check that ends a program after a signal.
fn abort_on(stop: &StopSignal) -> impl Fn() -> Option<String> {
    || if stop.is_requested() { Some(stop.reason().to_owned()) } else { None }
}

pub(crate) fn random_hex(byte_count: usize) -> cli::Result<String> {
    let mut bytes = vec![0; byte_count];
    getrandom::fill(&mut bytes).unavailable("drawing random bytes")?;
    Ok(data_encoding::HEXLOWER.encode(&bytes))
}
