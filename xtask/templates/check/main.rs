//! Checks the health of a server.
//!
//! Requests `/health` and checks the response. Replace this with what the
//! command is for: its summary, the idea, and examples, which are run as tests.
//!
//! ```console
//! $ {{tool}} --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! {{tool}}: asking http://127.0.0.1:1/health: connection refused
//! status 3
//! ```
//!
//! With `--every` it repeats, and `--metrics` records the last response:
//!
//! ```sh
//! $ {{tool}} --url https://host.lan:8443 --every 30s --metrics health.prom
//! ```

use std::process::ExitCode;

use clap::Parser;
use cli::{Out, WatchArgs};
use http_options::ServerArgs;
use records::{Finding, Rule, Severity};
use serde::Deserialize;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    server: ServerArgs,
}

/// The response of `/health`.
#[derive(Deserialize)]
struct Health {
    /// Absent if the server has no local disk.
    disk_percent: Option<u8>,
}

const DISK: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "disk-full", Severity::High, "a full disk takes no writes")
        .fix("make room, or add a disk");

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.watch.run(out, |ctx, out| {
        let health: Health = args.server.client(ctx)?.get("/health")?;
        out.emit_findings([check_disk(&args.server.url.to_string(), &health)])
    })
}

fn check_disk(target: &str, health: &Health) -> Finding {
    match health.disk_percent {
        Some(used) => {
            DISK.pass_if(target, used < 90).with_current(format!("{used} %")).with_expected("below 90 %")
        }
        None => DISK.not_applicable(target, "the server has no disk of its own"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fails_a_full_disk_but_not_a_missing_one() {
        let fails = |disk_percent| check_disk("s", &Health { disk_percent }).is_failing();
        assert_eq!([Some(89), Some(90), None].map(fails), [false, true, false]);
    }
}
