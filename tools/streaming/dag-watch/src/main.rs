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
//! hint: the state of the run is not known; run this again to continue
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

// `run` picks the run ID from the options or the state file (`state`). `Watcher` then triggers and polls that
// run through `AirflowClient`, and prints a record for each change.
mod api;
mod state;
mod watch;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use clap::Parser;
use cli::{Context, Error, Out};
use fault::Fault;
use http_options::{ProxyArgs, TlsArgs, UrlArgs};
use process::StopSignal;
use serde_json::Value;

use crate::api::AirflowClient;
use crate::state::{RunState, StateFile};
use crate::watch::Watcher;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    url: UrlArgs,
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
    #[arg(long, value_name = "JSON", default_value = "{}", value_parser = parse_json_object)]
    conf: Value,
    /// Store the ID of the run in FILE, and continue with that run
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// File with the token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
    /// Interval between requests
    #[arg(long, value_name = "TIME", default_value = "5s")]
    every: cli::Duration,
    /// Time limit for one request
    #[arg(long, value_name = "TIME", default_value = "30s")]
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

fn parse_json_object(text: &str) -> Result<Value, String> {
    match serde_json::from_str(text) {
        Ok(value @ Value::Object(_)) => Ok(value),
        _ => Err("not a JSON object such as {\"day\":\"2026-11-26\"}".to_owned()),
    }
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Airflow, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let base_url = args.url.first();
    let options = http_client::Options {
        token: args.token_file.as_deref().map(http_options::token_file),
        servers: args.url.all(),
        ..args.tls.client_options(&args.proxy)?
    };
    let http = http_client::Client::new(&options).context("using the certificates")?;
    let deadline = Instant::now() + *args.timeout;

    let stop = Arc::new(StopSignal::on_signals().unavailable("waiting for signals")?);
    let http = http.with_stop(&stop);
    let base_url = format!("{base_url}/api/v2");
    let api = AirflowClient {
        http,
        base_url,
        dag: args.dag.clone(),
        request_timeout: *args.request_timeout,
        deadline,
    };

    let state_file = args.state.as_deref().map(StateFile::open).transpose()?;
    let saved_state = state_file
        .as_ref()
        .map(|state_file| state_file.read(&args.dag, &api.base_url))
        .transpose()?
        .flatten();

    let requested_id =
        args.run.clone().or_else(|| args.key.as_deref().map(|key| run_id_for_key(&args.dag, key)));
    let url = Some(api.base_url.clone());
    let run_state = match saved_state {
        // Resume the saved run, unless `--run` or `--key` names another one; the saved run is then abandoned.
        Some(saved_state)
            if requested_id.as_ref().is_none_or(|requested_id| *requested_id == saved_state.run) =>
        {
            RunState { url, ..saved_state }
        }
        _ => RunState {
            dag: args.dag.clone(),
            run: requested_id.unwrap_or_else(|| unique_run_id(&args.dag)),
            url,
            cleared: 0,
            done: false,
        },
    };
    Watcher::new(&api, run_state, state_file, &stop, args).follow(out)
}

fn run_id_for_key(dag: &str, key: &str) -> String {
    format!("bareplane-{}", &files::sha256_hex(format!("{dag}\0{key}").as_bytes())[..24])
}

fn unique_run_id(dag: &str) -> String {
    run_id_for_key(dag, &format!("{:?} {}", SystemTime::now(), std::process::id()))
}

/// Converts a permanent API error into the command's error.
fn permanent_error(dag: &str, error: &http_client::Error, is_run_request: bool) -> Error {
    let code = api::permanent_error_code(error, is_run_request).unwrap_or("network");
    let result = Error::invalid(
        format!("asking Airflow about {dag}: {code}"),
        cli::normalize_message(&error.to_string()),
    );
    match error.hint() {
        Some(hint) => result.hint(hint),
        None => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_ids_depend_on_the_dag_and_the_key() {
        assert_eq!(run_id_for_key("shop", "a"), run_id_for_key("shop", "a"));
        assert_ne!(run_id_for_key("shop", "a"), run_id_for_key("shop", "b"));
        assert_ne!(run_id_for_key("shop", "a"), run_id_for_key("sho", "pa"));
        assert_ne!(unique_run_id("shop"), unique_run_id("shop"));
        // The ID must equal that of release 0.1.0, or the same key would start a second run.
        assert_eq!(run_id_for_key("shop", "2026-01-01"), "bareplane-4e4e57263e506cdc512086cb");
    }
}
