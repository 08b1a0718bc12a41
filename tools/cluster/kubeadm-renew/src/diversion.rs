//! Sends new connections to the other API servers before this one stops, without access to the balancers.
//!
//! A terminating API server answers 503 on a connection that it has just accepted. If the SYN is dropped instead,
//! haproxy connects to another server.

use std::mem::DropGuard;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use kubeadm::hold;
use platform::{Host, Platform};
use process::RunOptions;

/// The time for requests on accepted connections. haproxy closes these after two failed checks, of a second each.
const DRAIN_TIME: Duration = Duration::from_secs(1);
const NFT_TIMEOUT: Duration = Duration::from_secs(10);

/// Diverts new connections, and returns when the API server may stop; `None` if nothing was diverted.
///
/// The rules expire within seconds. Dropping the guard removes their table.
pub(crate) fn start(platform: &Platform) -> Option<DropGuard<(), fn(())>> {
    let balancers: Vec<_> = platform.balancers().flat_map(Host::addresses).collect();
    if balancers.is_empty() || platform.control_planes().count() < 2 {
        return None;
    }
    if let Err(error) = nft(&hold::connections_from(&balancers, platform.network.api_port)) {
        cli::warn(format!("new connections are not diverted, so requests may fail: {error}"));
        return None;
    }

    std::thread::sleep(DRAIN_TIME);
    Some(DropGuard::new((), |()| {
        let _ = nft(hold::RELEASE);
    }))
}

fn nft(commands: &str) -> Result<()> {
    let output = process::run(Command::new("nft").arg(commands), &RunOptions::with_timeout(NFT_TIMEOUT))
        .context("running nft")?;
    if output.exit.success() {
        return Ok(());
    }
    Err(Error::unavailable("running nft", String::from_utf8_lossy(&output.stderr).trim()))
}
