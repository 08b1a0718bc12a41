//! Adds Kubernetes metadata to log events.
//!
//! It reads events of log-parse and adds the node, labels and owner of their pod:
//! `kubernetes.node.name`, `kubernetes.labels`, `kubernetes.deployment.name` (or `daemonset`,
//! `statefulset`, `job`). Other events pass unchanged.
//!
//! To use it between log-parse and efk-ship:
//!
//! ```sh
//! $ log-tail --state s --into 'log-parse --checkpoint p | kube-enrich --node "$NODE" --state pods | efk-ship …' '/var/log/pods/*/*/*.log'
//! ```
//!
//! A missing kubeconfig is an error:
//!
//! ```console
//! $ echo '{"message":"no pod"}' | kube-enrich --kubeconfig none.conf || echo "status $?"
//! kube-enrich: reading the kubeconfig: none.conf: no such file or directory
//! status 2
//! ```
//!
//! # API requests
//! The API server of the kubeconfig, or of the cluster it runs in; the account must be allowed
//! to list pods. One request gets all pods of `--node`. It is repeated every minute, and when a new pod
//! logs, but at most every five seconds. `--state FILE` saves the result for the next run with the
//! same `--node` and `--labels`. Deleted pods are remembered for ten minutes.
//!
//! If there is no answer within `--wait`, events pass unchanged. None is lost.
//!
//! # Exit status
//! 0 all events were passed on; 2 invalid arguments, kubeconfig or state, or an event of more than 16
//! MiB; 3 reading or writing failed.

// `line` finds the pod UID in each event and appends fields without parsing the JSON. `pods::PodCache`
// supplies those fields, and refreshes them from the API server.
mod line;
mod pods;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use cli::{Answer, Context, Duration, Error, Input, Out, StateArgs};
use kube_options::ClusterArgs;
use ndjson::{Line, LineReader};
use process::StopSignal;

use crate::pods::PodCache;

#[derive(Parser)]
struct Args {
    /// File with events; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    events: Input,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Only get the pods of this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Only add these labels [default: all]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    labels: Vec<String>,
    /// Time limit for an answer of the API server
    #[arg(long, value_name = "TIME", default_value = "2s")]
    wait: Duration,
    #[command(flatten)]
    state: StateArgs,
}

/// Maximum size of one event, the same as in efk-ship.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Events are buffered up to this size before they are written.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut pods = PodCache::new(args)?;
    let mut rows = Vec::new();
    let enrich_result = enrich_all(args, &mut pods, &mut rows, out);
    out.write_rows(&rows)?;
    enrich_result?;
    cli::verbose(pods.counts.to_string());
    Ok(Answer::Yes)
}

/// Enriches all input events. The caller must write the events that remain in `rows`, even after an error.
fn enrich_all(args: &Args, pods: &mut PodCache, rows: &mut Vec<u8>, out: &mut Out) -> cli::Result<()> {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let mut lines = LineReader::new(args.events.rows(&stop)?, MAX_LINE_BYTES);
    loop {
        while let Some(line) = lines.next_line() {
            enrich_line(&line, pods, rows)?;
            if rows.len() >= WRITE_BUFFER_BYTES {
                out.write_rows(rows)?;
                rows.clear();
            }
        }
        if !lines.input().is_ready() {
            out.write_rows(rows)?;
            rows.clear();
            out.flush()?;
        }
        if !lines.fill().context(format!("reading {}", args.events))? || out.is_closed() {
            break;
        }
    }
    lines.unterminated_line().map_or(Ok(()), |line| enrich_line(&line, pods, rows))
}

fn enrich_line(line: &Line, pods: &mut PodCache, rows: &mut Vec<u8>) -> cli::Result<()> {
    if line.is_too_long() {
        return Err(Error::invalid(format!("reading line {}", line.number), "it is longer than 16 MiB"));
    }
    let pod_fields = line::pod_uid(line.bytes).map(|uid| pods.fields_for_pod(uid)).transpose()?;
    line::write_with_fields(line.bytes, pod_fields.flatten(), rows);
    Ok(())
}
