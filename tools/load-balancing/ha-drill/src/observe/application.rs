//! A client of an application: one GET on a new connection for each request.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use connection::probe::{Target, Trust};

use super::Options;
use super::register::{Failure, Operation, Success};
use super::tally::{Clock, Tally};

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct UrlArgs {
    /// Also request this URL of an application; may be repeated
    #[arg(long = "url", value_name = "URL")]
    urls: Vec<String>,
    /// Trust the CA certificates in FILE (PEM) for --url
    #[arg(long, visible_alias = "ca-file", value_name = "FILE", requires = "urls")]
    cacert: Option<PathBuf>,
    /// Do not verify the certificates of --url
    #[arg(long, conflicts_with = "cacert", requires = "urls")]
    insecure: bool,
}

pub(crate) struct Application {
    pub(crate) url: String,
    target: Target,
}

impl Application {
    /// Resolves each `--url`, and tries it once, so that a wrong one shows before the command runs.
    pub(crate) fn prepare_all(options: &UrlArgs, timeout: Duration) -> cli::Result<Vec<Self>> {
        let trust = match &options.cacert {
            Some(file) => Trust::ca_file(file).context("reading --cacert")?,
            None if options.insecure => Trust::Insecure,
            None => Trust::System,
        };
        let prepare = |url: &String| {
            let deadline = Instant::now() + timeout;
            let target = Target::new(url, &trust, None, deadline).context("reading --url")?;
            let application = Self { url: url.clone(), target };
            let context = format!("trying {url}");
            match application.request(deadline) {
                Ok(_) => Ok(application),
                Err(failure) if failure.code() == connection::probe::Cause::Certificate.as_str() => {
                    Err(Error::invalid(context, failure).hint("give the application's CA with --cacert FILE"))
                }
                Err(failure) => Err(Error::unavailable(context, failure)),
            }
        };
        options.urls.iter().map(prepare).collect()
    }

    pub(crate) fn request(&self, deadline: Instant) -> Result<Success, Failure> {
        let reply = self.target.get(deadline);
        let (code, why) = match (reply.error, reply.status.unwrap_or_default()) {
            (Some(error), _) => (error.cause.as_str(), error.to_string()),
            (None, 200..400) => return Ok(Success::Other),
            (None, status) => {
                (if status >= 500 { "server-error" } else { "status" }, format!("answered {status}"))
            }
        };
        Err(Failure::Application { code, why })
    }

    /// Sends requests at `--rate` until `is_over`.
    pub(super) fn run(&self, clock: Clock, options: &Options, is_over: &AtomicBool) -> Tally {
        let interval = Duration::from_secs(1) / options.rate;
        let mut tally = Tally::new(&self.url, clock);
        while !is_over.load(Ordering::SeqCst) {
            let started_at = Instant::now();
            let result = self.request(started_at + *options.deadline);
            tally.add(Operation::Read, started_at, Instant::now(), result);
            thread::sleep(interval.saturating_sub(started_at.elapsed()));
        }
        tally
    }
}
