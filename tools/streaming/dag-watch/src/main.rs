//! Follows a run of an Airflow DAG to its end.
//!
//! It starts a run in Airflow 3, or follows an existing one. It prints a record for each change of the run
//! and its tasks, and exits with the result. If Airflow does not answer, it asks again.
//!
//! To start the run of a day and wait for it:
//!
//! ```sh
//! $ dag-watch --url https://airflow.lan --token-file token --dag shop --trigger --key 2026-11-26 --state shop.state
//! ```
//!
//! If Airflow stays unavailable, the run continues. Run the same command again to follow it:
//!
//! ```console
//! $ dag-watch --url http://127.0.0.1:1 --dag shop --trigger --key 2026-11-26 --fail-after 1 >records || echo "status $?"
//! dag-watch: following bareplane-50b045fb2386db70c7ec3ac0 of shop: network
//! hint: the run is still going on; run this again to continue
//! status 3
//! ```
//!
//! # One run
//! `--key` identifies the run: the same key always gives the same run, on any machine, and never starts a
//! second one. `--state FILE` stores the ID of the run, so that the next call continues with it if this one
//! is killed. After the run has ended and its result is printed, the next call starts a new one. A file
//! with an unfinished run of another Airflow is refused. Only one process can use the state file at a time;
//! another one exits with status 3.
//!
//! # Failed tasks
//! With `--retry-failed N`, Airflow runs the failed tasks again, at most N times for each run.
//!
//! # Waiting
//! It asks Airflow at the interval of `--every`, or later if Airflow sends Retry-After. With
//! `--fail-after N`, it gives up with status 3 after N requests in a row without an answer. The token is read
//! again for each request, so you can renew it. If the first request is refused for its token, the command
//! ends. The run in Airflow always continues. If the DAG is paused, you get a message, and the command waits
//! until `--timeout`.
//!
//! # Exit status
//! 0 the run succeeded; 1 it failed (`dag_failed`); 2 no such DAG (`no_such_dag`) or run (`no_such_run`),
//! token refused (`auth`), or invalid argument; 3 Airflow is unavailable (`network`), time limit reached
//! (`deadline`), or a signal arrived (`interrupted`): run it again to continue.

mod api;
mod kept;
mod watch;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use clap::Parser;
use cli::{Context, Error, Out};
use http_client::{Token, Trust};
use process::StopSignal;
use serde_json::Value;

use crate::api::Api;
use crate::kept::{Kept, Place};
use crate::watch::Watch;

#[derive(Parser)]
struct Args {
    /// URL of Airflow, such as <https://airflow.lan>
    #[arg(long, value_name = "URL")]
    url: String,
    /// ID of the DAG
    #[arg(long, value_name = "ID")]
    dag: String,
    /// Follow this existing run
    #[arg(long, value_name = "ID", conflicts_with_all = ["trigger", "key", "conf"], required_unless_present = "trigger")]
    run: Option<String>,
    /// Start a run
    #[arg(long)]
    trigger: bool,
    /// Key of the run; the same key never starts a second one
    #[arg(long, value_name = "TEXT", requires = "trigger")]
    key: Option<String>,
    /// Configuration of the run, a JSON object
    #[arg(long, value_name = "JSON", default_value = "{}", value_parser = object)]
    conf: Value,
    /// Store the ID of the run in FILE, and continue with that run
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// File with the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Trust only the CA certificates in FILE, not the system's
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Interval between requests
    #[arg(long, value_name = "TIME", default_value = "5s")]
    every: cli::Duration,
    /// Time limit for one request
    #[arg(long, visible_alias = "attempt", value_name = "TIME", default_value = "30s")]
    request_timeout: cli::Duration,
    /// How often to run failed tasks again
    #[arg(long, value_name = "N", default_value_t = 0)]
    retry_failed: u32,
    /// Give up after N requests in a row without an answer
    #[arg(long, value_name = "N")]
    fail_after: Option<u64>,
    /// Time limit
    #[arg(long, value_name = "TIME", default_value = "1d")]
    timeout: cli::Duration,
}

fn object(text: &str) -> Result<Value, String> {
    match serde_json::from_str(text) {
        Ok(value @ Value::Object(_)) => Ok(value),
        _ => Err("not a JSON object such as {\"day\":\"2026-11-26\"}".to_owned()),
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let base = cli::parse_url_option(&args.url)?;
    let trust = args.ca_file.as_deref().map(Trust::ca_file).transpose().context("reading certificates")?;
    let options = http_client::Options {
        trust: trust.unwrap_or_default(),
        token: args.token_file.clone().map(Token::File),
        ..http_client::Options::default()
    };
    let http = http_client::Client::new(&options).context("using the certificates")?;
    let end = Instant::now() + *args.timeout;
    let stop = Arc::new(StopSignal::on_signals().unavailable("waiting for signals")?);
    let (http, base) = (http.with_stop(&stop), format!("{base}/api/v2"));
    let api = Api { http, base, dag: args.dag.clone(), attempt: *args.request_timeout, end };
    let place = args.state.as_deref().map(Place::open).transpose()?;
    let left = place.as_ref().map(|place| place.read(&args.dag, &api.base)).transpose()?.flatten();
    let asked = args.run.clone().or_else(|| args.key.as_deref().map(|key| id_of(&args.dag, key)));
    let url = Some(api.base.clone());
    let kept = match left {
        // Another key is another run: the one that was left is nobody's to wait for.
        Some(left) if asked.as_ref().is_none_or(|asked| *asked == left.run) => Kept { url, ..left },
        _ => Kept {
            dag: args.dag.clone(),
            run: asked.unwrap_or_else(|| fresh(&args.dag)),
            url,
            cleared: 0,
            done: false,
        },
    };
    Watch::new(&api, kept, place, &stop, args).follow(out)
}

/// The id of the run a key stands for.
fn id_of(dag: &str, key: &str) -> String {
    format!("bareplane-{}", &files::sha256_hex(format!("{dag}\0{key}").as_bytes())[..24])
}

/// An id nobody has.
fn fresh(dag: &str) -> String {
    id_of(dag, &format!("{:?} {}", SystemTime::now(), std::process::id()))
}

/// A refusal of the API, as the command's error.
fn refused(dag: &str, error: http_client::Error, about_run: bool) -> Error {
    let word = api::final_word(&error, about_run).unwrap_or("network");
    let told = Err::<(), _>(error).invalid(format!("asking Airflow about {dag}: {word}"));
    told.err().unwrap_or_else(|| Error::invalid("asking Airflow", word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stands_for_one_run_of_one_dag() {
        assert_eq!(id_of("shop", "a"), id_of("shop", "a"));
        assert_ne!(id_of("shop", "a"), id_of("shop", "b"));
        assert_ne!(id_of("shop", "a"), id_of("sho", "pa"));
        assert_ne!(fresh("shop"), fresh("shop"));
        // What release 0.1.0 called it: nobody asks for that run a second time.
        assert_eq!(id_of("shop", "2026-01-01"), "bareplane-4e4e57263e506cdc512086cb");
    }
}
