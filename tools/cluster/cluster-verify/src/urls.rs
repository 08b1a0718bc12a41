//! The subcommand `urls`: sites respond, with a certificate that stays valid.

use std::path::PathBuf;
use std::thread;
use std::time::{Instant, SystemTime};

use cli::Context;
use connection::probe::{Target, Trust};
use records::{Finding, Severity, Status};

use crate::checks::{failure, rule, warning};

/// ACME clients renew with 30 days left.
const WARNING_DAYS: u64 = 14;
const FAILURE_DAYS: u64 = 2;

#[derive(clap::Args)]
pub(crate) struct UrlsArgs {
    /// The URLs to request
    #[arg(value_name = "URL", required = true)]
    urls: Vec<String>,
    /// Also trust the CA certificates in this file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Time limit for the whole run
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: cli::Duration,
}

pub(crate) fn check(args: &UrlsArgs) -> cli::Result<Vec<Finding>> {
    let trust = &match args.ca_file.as_deref().map(Trust::ca_file).transpose().context("reading --ca-file")? {
        Some(Trust::Ca(certificates)) => Trust::SystemAndCa(certificates),
        _ => Trust::System,
    };
    let deadline = Instant::now() + *args.timeout;

    Ok(thread::scope(|scope| {
        let requests: Vec<_> =
            args.urls.iter().map(|url| scope.spawn(move || check_url(url, trust, deadline))).collect();
        requests
            .into_iter()
            .map(|request| request.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    }))
}

fn check_url(url: &str, trust: &Trust, deadline: Instant) -> Finding {
    let reply = match Target::new(url, trust, None, deadline) {
        Ok(target) => target.get(deadline),
        Err(error) => return failure("url", url, format!("it cannot be requested: {error}")),
    };
    let days_left = reply
        .not_after
        .map(|time| time.duration_since(SystemTime::now()).unwrap_or_default().as_secs() / 86400);

    match (reply.error, reply.status.unwrap_or_default(), days_left) {
        (Some(error), ..) => failure("url", url, format!("it does not respond: {error}")),
        (None, status @ (..200 | 400 | 402..), _) => {
            failure("url", url, format!("it responds with status {status}"))
        }
        (None, _, Some(days @ ..WARNING_DAYS)) => {
            let report = if days < FAILURE_DAYS { failure } else { warning };
            let time = if days == 0 { "a day".to_owned() } else { format!("{} days", days + 1) };
            report("url-certificate", url, format!("its certificate expires within {time}"))
        }
        (None, status, _) => {
            rule("url", Severity::High, "it responds").finding(url, Status::Pass).with_current(status)
        }
    }
}
