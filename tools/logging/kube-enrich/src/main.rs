//! Adds Kubernetes metadata to log events.
//!
//! It adds the node, labels and owner of each event's pod: `kubernetes.node.name`, `kubernetes.labels`,
//! `kubernetes.deployment.name` (or `daemonset`, `statefulset`, `job`, `owner.pod`). Other events pass unchanged.
//!
//! The events come from log-parse or journal-tail, or through fluent-in from Fluentd or Fluent Bit. Theirs name the
//! pod in the tag or in the object `kubernetes`, and also get log-parse's fields for namespace, pod and container.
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
//! # Excluding
//! `--exclude-namespace` and `--exclude-pod` drop events by name. `--exclude-annotated` drops those of pods with the
//! annotation `bareplane/exclude-logs: "true"`, `fluentbit.io/exclude: "true"` or `co.elastic.logs/enabled: "false"`;
//! the forms of the last two for one container work too. `--verbose` and `--metrics` count them.
//!
//! # API requests
//! The API server is that of the kubeconfig, or of the cluster it runs in; the account must be allowed to list and
//! watch pods. A run lists the pods of `--node` when an unknown pod logs, and after two seconds it watches them.
//! Deleted pods are remembered for ten minutes, and the last 2,000 of them for a week.
//!
//! `--state FILE` keeps the pods for the next run with the same `--node` and `--labels`. Under `--into`, each run is
//! too short to watch, and lists the pods if the state is a minute old. `--watch-only` beside it keeps the state
//! current instead. That also keeps the pods that start and end during an outage, and gives `log-parse --pods`
//! their annotations.
//!
//! If there is no answer within `--wait`, events pass unchanged. None is lost.
//!
//! # Exit status
//! 0 all events were passed on; 2 invalid arguments, kubeconfig or state, or an event of more than 16
//! MiB; 3 reading or writing failed.

// `line` finds the pod of each event and appends fields. `pods::PodCache` supplies those fields, which `metadata`
// renders, and `watch` keeps it current.
mod line;
mod metadata;
mod pods;
mod watch;

use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use clap::Parser;
use cli::{Answer, Context, Duration, Error, Input, Out, StateArgs};
use kube_options::ClusterArgs;
use kubernetes::Client;
use ndjson::{Line, LineReader};
use process::StopSignal;
use values::wildcard;

use crate::line::PodRef;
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
    /// Drop the events of these namespaces; * matches any part of a name
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = wildcard::parse)]
    exclude_namespace: Vec<String>,
    /// Drop the events of these pods, as NAME or NAMESPACE/NAME; * matches any part
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = wildcard::parse)]
    exclude_pod: Vec<String>,
    /// Drop the events of pods whose annotations exclude their logs
    #[arg(long)]
    exclude_annotated: bool,
    /// Read no events; keep --state current for other runs, until a signal
    #[arg(long, requires = "state", conflicts_with = "events")]
    watch_only: bool,
    /// Time limit for an answer of the API server
    #[arg(long, value_name = "TIME", default_value = "2s")]
    wait: Duration,
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Maximum size of one event, the same as in efk-ship.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Events are buffered up to this size before they are written.
const WRITE_BUFFER_BYTES: usize = 256 << 10;
/// Interval between saves of the state with `--watch-only`.
const SAVE_INTERVAL: std::time::Duration = std::time::Duration::from_millis(250);

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let cache = Arc::new(Mutex::new(PodCache::new(args)?));
    let mut enricher =
        Enricher { args, client: args.cluster.client()?, rows: Vec::new(), counts: Counts::default() };
    watch::start(args.cluster.clone(), Arc::clone(&cache), Arc::clone(&stop));

    if args.watch_only {
        watch::lock(&cache).refresh(&enricher.client);
        while !stop.sleep(SAVE_INTERVAL) {
            let mut pods = watch::lock(&cache);
            match pods.save() {
                // Status 3 is a temporary failure, such as a full disk. The run goes on, because until then only this
                // process knows the pods that end.
                Err(error) if error.status() == 3 => pods.warn_once("state", error.to_string()),
                result => result?,
            }
        }
        return Ok(Answer::Yes);
    }

    let enrich_result = enricher.enrich_all(&cache, &stop, out);
    out.write_rows(&enricher.rows)?;
    enrich_result?;
    watch::lock(&cache).save()?;
    enricher.report_counts()
}

/// Numbers of events whose pod was in the cache, was not, or is excluded.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    known: u64,
    unknown: u64,
    excluded: u64,
}

struct Enricher<'a> {
    args: &'a Args,
    client: Client,
    /// The events that are not written yet.
    rows: Vec<u8>,
    counts: Counts,
}

impl Enricher<'_> {
    /// Enriches all input events. The caller must write the events that remain in `rows`, even after an error.
    fn enrich_all(
        &mut self,
        cache: &Mutex<PodCache>,
        stop: &Arc<StopSignal>,
        out: &mut Out,
    ) -> cli::Result<()> {
        let mut lines = LineReader::new(self.args.events.rows(stop)?, MAX_LINE_BYTES);
        loop {
            let has_more = lines.fill().context(format_args!("reading {}", self.args.events))?;
            let mut pods = watch::lock(cache);
            pods.is_listed_for_input = false;
            while let Some(line) = lines.next_line() {
                self.enrich_line(&line, &mut pods)?;
            }
            if !has_more {
                return lines.unterminated_line().map_or(Ok(()), |line| self.enrich_line(&line, &mut pods));
            }

            pods.save()?;
            drop(pods);
            let is_idle = !lines.input().is_ready();
            if is_idle || self.rows.len() >= WRITE_BUFFER_BYTES {
                out.write_rows(&self.rows)?;
                self.rows.clear();
            }
            if is_idle {
                out.flush()?;
            }

            if out.is_closed() {
                return Ok(());
            }
        }
    }

    fn enrich_line(&mut self, line: &Line, pods: &mut PodCache) -> cli::Result<()> {
        if line.is_too_long() {
            return Err(Error::invalid(format!("reading line {}", line.number), "it is longer than 16 MiB"));
        }

        let Some(mut pod) = line::pod_of(line.bytes) else {
            self.rows.extend_from_slice(line.bytes);
            self.rows.push(b'\n');
            return Ok(());
        };
        let (uid, cached) = pods.find(&pod, &self.client).unzip();
        pod.uid = uid.unwrap_or(pod.uid);

        let is_annotated = |container: &String| container == "*" || container == pod.container;
        let excluded_containers =
            if self.args.exclude_annotated { cached.map(|pod| &pod.excluded_containers) } else { None };
        if self.is_excluded(&pod)
            || excluded_containers.is_some_and(|containers| containers.iter().any(is_annotated))
        {
            self.counts.excluded += 1;
            return Ok(());
        }

        if cached.is_some() {
            self.counts.known += 1;
        } else {
            self.counts.unknown += 1;
        }
        line::write_enriched(line.bytes, &pod, cached.map_or("", |cached| &cached.fields), &mut self.rows);
        Ok(())
    }

    fn is_excluded(&self, pod: &PodRef) -> bool {
        let matches_pod = |pattern: &String| {
            if pattern.contains('/') {
                wildcard::matches(pattern, &format!("{}/{}", pod.namespace, pod.name))
            } else {
                wildcard::matches(pattern, pod.name)
            }
        };
        self.args.exclude_namespace.iter().any(|pattern| wildcard::matches(pattern, pod.namespace))
            || self.args.exclude_pod.iter().any(matches_pod)
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report_counts(&self) -> cli::Result {
        let Counts { known, unknown, excluded } = self.counts;
        cli::verbose(format!("{known} events of known pods, {unknown} of unknown pods, {excluded} excluded"));
        self.args.metrics.write(&[
            ("kube_enrich_known_total", "Events that got the metadata of their pod.", known as f64),
            ("kube_enrich_unknown_total", "Events whose pod is unknown.", unknown as f64),
            ("kube_enrich_excluded_total", "Events that were dropped.", excluded as f64),
        ])?;
        Ok(Answer::Yes)
    }
}
