//! Tells whether a server says that it is well.
//!
//! Asks it for `/health` and judges the answer. Replace this with what the
//! command is for: its summary, the idea, and examples, which are run as tests.
//!
//! ```console
//! $ {{tool}} --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! {{tool}}: asking http://127.0.0.1:1/health: connection refused
//! status 3
//! ```
//!
//! With `--every` it goes on, and `--metrics` tells when it last had an answer:
//!
//! ```sh
//! $ {{tool}} --url https://host.lan:8443 --every 30s --metrics health.prom
//! ```

use std::process::ExitCode;

use clap::Parser;
use cli::{Out, Watch};
use http_options::Server;
use records::{Finding, Rule, Severity};
use serde::Deserialize;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    server: Server,
}

/// What the server says of itself.
#[derive(Deserialize)]
struct Health {
    /// Missing where it has no disk of its own.
    disk_percent: Option<u8>,
}

const DISK: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "disk-full", Severity::High, "a full disk takes no writes")
        .fix("make room, or add a disk");

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.watch.run(out, |look, out| {
        let health: Health = args.server.site(look)?.get("/health")?;
        out.findings([judge(&args.server.url.to_string(), &health)])
    })
}

fn judge(target: &str, health: &Health) -> Finding {
    match health.disk_percent {
        Some(used) => DISK.holds(target, used < 90).is(format!("{used} %")).should_be("below 90 %"),
        None => DISK.not_applicable(target, "the server has no disk of its own"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_bad_and_no_disk_is_not() {
        let bad = |disk_percent| judge("s", &Health { disk_percent }).is_bad();
        assert_eq!([Some(89), Some(90), None].map(bad), [false, true, false]);
    }
}
