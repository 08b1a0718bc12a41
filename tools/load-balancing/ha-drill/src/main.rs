//! Measures the outage that clients see when something breaks.
//!
//! `run` sends new clients to the virtual address at a fixed rate. Each opens its
//! own connection, verifies TLS and sends a request. Meanwhile, `run` breaks one
//! thing on the node that holds the address. The outage is the longest time between
//! two good answers. Then `run` repairs the fault and checks that everything works
//! again.
//!
//! A run starts only if all is well: eight good answers in a row, exactly one
//! holder of the address, and success of `--ready-cmd`.
//!
//! `plan` takes the same options. It prints the command that would break something,
//! the command that would repair it, and the prediction, but runs neither.
//!
//! `observe` breaks nothing. It runs a command of yours, such as an upgrade, and
//! counts the requests to the Kubernetes API and to applications that fail meanwhile.
//!
//! `hosts` cuts off each host of a platform in turn, and prints what that costs.
//!
//! To see what a scenario would do:
//!
//! ```console
//! $ ha-drill plan haproxy-killed --lab ha-drill-lab.json --target http://10.77.0.100:6443/livez
//! {"record":"drill-plan","scenario":"haproxy-killed","vip":"10.77.0.100","holders":["lb1"],"node":"lb1","prepare":null,"inject":["ssh","lb1","systemctl","kill","--signal=KILL","haproxy"],"heal":["ssh","lb1","systemctl","start","haproxy"],"predicted_ms":null}
//! ```
//!
//! To test balancers over ssh, or a lab in network namespaces:
//!
//! ```sh
//! $ ha-drill run haproxy-killed --target https://10.0.0.100:6443/livez --cacert ca.crt \
//!     --via lb1='ssh root@lb1' --via lb2='ssh root@lb2' --runs 5 --max-outage 1s
//! $ lb-render platform.yaml --json >rendered
//! $ ip netns exec client ha-drill run carrier --lab lab.json --predictions rendered \
//!     --target https://10.77.0.100:6443/livez --cacert ca.crt
//! ```
//!
//! To prove that no request fails during an upgrade, or during ten minutes:
//!
//! ```sh
//! $ ha-drill observe --kubeconfig admin.conf -- cluster-up platform.yaml
//! $ ha-drill observe --kubeconfig admin.conf --url https://shop.example/health --duration 10m
//! ```
//!
//! To prove that any one host may die:
//!
//! ```sh
//! $ ha-drill hosts --plan --kubeconfig admin.conf --url https://shop.example/ platform.yaml
//! $ ha-drill hosts --format text --kubeconfig admin.conf --url https://shop.example/ platform.yaml
//! ```
//!
//! # Hosts
//!
//! A turn starts when all nodes and pods are ready, each `--url` responds, no flow is
//! changing the cluster, and `bareplane status` finds no failure of hosts, balancers,
//! etcd or nodes. The hosts are reached by ssh-fan(1), as the document says.
//!
//! A turn is refused if its host is this machine, the only one with a role, or needed
//! for a quorum; or if it has all replicas of a workload. A workload with one replica
//! counts only if it has a volume or is behind an Ingress; the others are notes, and
//! pause until their pods are replaced. The drill goes on with the next host.
//!
//! The cut drops all frames on the interface with the host's address. It needs nftables
//! 1.0.1 and Linux 5.16. The host's kernel ends it, also if this machine dies; nothing
//! ends it earlier but `nft delete table netdev bareplane_drill` on the host's console.
//! For another fault, such as a power cut by the BMC, give `--inject` and `--heal`.
//! These depend on this machine.
//!
//! Each URL and the API get five new connections a second, without retries, until all is
//! ready again. The API's client reads an object, which needs the quorum of etcd. The
//! times until the host has left all Services and its pods have replacements are polled
//! every second.
//!
//! Kubernetes moves no pod back. If a turn leaves all pods of a Deployment on one node,
//! one of them is evicted, within its disruption budget. With `cluster.failover: fast` and
//! Traefik, a worker's turn ends 70 s after its return, when the balancers use it again.
//!
//! # Observing
//!
//! Two clients send requests to the kubeconfig's server, and are counted separately.
//! `new-connection` connects for each request, like a script, and never retries.
//! `kept-connection` behaves like a controller or a kubelet: it keeps one HTTP/2
//! connection until the server closes it, and sends a request again only if the server
//! says that it has not processed it, by `GOAWAY` or by `Retry-After` (counted in
//! `retries`). Each writes a rising number to its own `ConfigMap`, and reads it back
//! before it writes the next. A client has one request open at a time.
//!
//! A request fails if it gets no successful response within `--deadline`, or if a
//! read does not return an acknowledged write (`lost-write`). A gap is the time
//! without a successful response, so it is never much below 1/`--rate`.
//!
//! Each `--url` gets a client of its own, which connects for each GET, expects a status
//! from 200 to 399, and uses no proxy. The name is resolved once. These clients are
//! counted in `applications`; `requests` and `failed` are those of the API.
//!
//! The command starts after each client has succeeded once. Its output is
//! passed on. After its end come a record for each failed request, at most 10,000
//! for each client, and a summary. `-v` reports failures as they happen.
//!
//! The kubeconfig is read again every second, so it can be renewed meanwhile. Its
//! user must be allowed to create, get, patch and delete `ConfigMaps` in
//! `--namespace`. They are removed at the end; after SIGKILL, remove those with the
//! label `app.kubernetes.io/managed-by=ha-drill`.
//!
//! SIGTERM and SIGHUP reach the command as SIGTERM. The observation goes on until
//! the command has ended.
//!
//! # Scenarios
//!
//! These scenarios work without further commands. They run `systemctl` on the node,
//! for the units haproxy and keepalived:
//!
//! - `none`: breaks nothing, to measure the influence of the machine and the
//!   clients
//! - `keepalived-stopped`
//! - `keepalived-killed`: also kills its child processes, so that the address stays
//!   on the node
//! - `haproxy-killed`
//! - `haproxy-hung`
//! - `reload`: reloads haproxy; needs no repair
//! - `failback`: stops keepalived before the measurement, then starts it again
//!
//! These scenarios need your own commands, from `--inject` and `--heal` or a lab
//! file: `host-killed`, `carrier`, `partition`, `api-killed`, `api-silent`,
//! `api-500`, and `custom` for anything else. For `carrier` and `partition`, break
//! the link at its other end, so that the repair command still reaches the node.
//!
//! # Files
//!
//! A lab file is JSON. All fields are optional, and options override them. A
//! scenario without `heal` needs no repair.
//!
//! ```json
//! {"nodes": {"lb1": ["ip", "netns", "exec", "lb1"], "lb2": ["ip", "netns", "exec", "lb2"]},
//!  "address": ["ip", "-n", "{node}", "-json", "address"],
//!  "ready": ["./all-servers-up"],
//!  "scenarios": {
//!    "carrier": {"inject": ["ip", "-n", "switch", "link", "set", "p-{node}", "down"],
//!                "heal": ["ip", "-n", "switch", "link", "set", "p-{node}", "up"]},
//!    "failback": {"prepare": ["./stop", "{node}"], "inject": ["./start", "{node}"],
//!                 "heal": ["./start", "{node}"]}}}
//! ```
//!
//! In commands, the word `{via}` is replaced with the node's prefix, and `{node}`
//! with its name. The node is the holder of the address, or `--node`. Commands
//! without `{via}` run on this machine.
//!
//! # Commands
//!
//! Commands do not run in a shell. Commands in options are split at blanks; quotes
//! and backslashes work as in a shell, but nothing is expanded. If you need a
//! shell, write `sh -c '...'`. Note that ssh passes its arguments to the remote
//! shell.
//!
//! # Healing
//!
//! The fault is repaired after each run, and also after a signal, at the end of
//! `--timeout`, or if the command that breaks something fails. If ha-drill itself
//! is killed or crashes, a separate guard process repairs the fault.
//!
//! # Notes
//!
//! Handovers between two samples (`--sample`) are not counted as duplicates.
//! Duplicates shorter than two samples are not seen. Over ssh, use a master
//! connection (`ControlMaster`) for faster samples.
//!
//! If `client_late_ms_max` is above 20, this machine was too busy and the results
//! are doubtful. Try `nice -n -10 ha-drill ...`. Do not use real-time priority:
//! with `--stress`, it stops the machine.
//!
//! # Exit status
//!
//! `run`: 0 all objectives met, or none set; 1 an objective missed (`objective`),
//! not well after the repair (`not-healed`), the command that breaks something
//! failed (`not-injected`), or ended by a signal or `--timeout` after the repair
//! (`interrupted`); 2 invalid arguments or files; 3 not well before the start, so
//! nothing was broken (`not-settled`): try again. The word is the `error` of the
//! last record.
//!
//! `plan`: 0 exactly one node holds the address, so that `run` can start; 1
//! otherwise.
//!
//! `hosts`: 0 all turns passed, or can start; 1 one was `refused`, had too many failed
//! requests or another node that was not ready (`objective`), or ended the drill
//! (`not-injected`, `not-healed`, `interrupted`); 2 invalid arguments, document or
//! kubeconfig; 3 not healthy before a turn.
//!
//! `observe`: that of the command, unless it is 0. Otherwise 0 no request failed; 1
//! a request failed (`failed-requests`), ended by a signal (`interrupted`), or a
//! `ConfigMap` is left (`not-cleaned`). Before the command starts: 2 invalid
//! arguments, kubeconfig or permissions; 3 the API or a `--url` is unavailable.

// `options` builds a `Drill` from the arguments and the lab file. Each run (`run`) waits until the service is
// healthy (`health`), starts the clients and a `HolderWatcher`, injects the scenario's fault and repairs it.
// `measure` computes the outage from the clients' samples. `guard` repairs the fault if this process dies.
// `observe` and `hosts` are subcommands with clients of their own.
mod argv;
mod guard;
mod health;
mod holder;
#[cfg(not(minimal_build))]
mod hosts;
mod lab;
mod measure;
#[cfg(not(minimal_build))]
mod observe;
mod options;
mod run;
mod scenario;

use std::fs::File;
use std::io::{BufWriter, Write};
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Out};
use cluster_records::{DrillPlan, DrillRequest, DrillRun, PredictedMs};
use connection::probe::Sample;
use options::Options;
use run::{Drill, RunError, RunOutcome};

/// A run's results are unreliable if a client started more than this many milliseconds late.
const MAX_CLIENT_DELAY_MS: f64 = 20.0;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Print the commands that would run, and the prediction
    Plan(Box<Options>),
    /// Break something, measure the outage, repair it
    Run(Box<Options>),
    /// Run a command, and count the requests to the Kubernetes API that fail meanwhile
    #[cfg(not(minimal_build))]
    Observe(observe::Options),
    /// Cut off each host of a platform in turn, and count the requests that fail
    #[cfg(not(minimal_build))]
    Hosts(Box<hosts::Options>),
    /// Not in the demo's minimal build
    #[cfg(minimal_build)]
    #[command(alias = "hosts")]
    Observe {
        #[arg(allow_hyphen_values = true)]
        ignored: Vec<String>,
    },
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Plan(options) => {
            let predicted_outage = options.read_prediction()?;
            plan(&options.build_drill()?, predicted_outage, out)
        }
        Command::Run(options) => {
            let predicted_outage = options.read_prediction()?;
            run_drills(&options.build_drill()?, options, predicted_outage, out)
        }
        #[cfg(not(minimal_build))]
        Command::Observe(options) => observe::run(options, out),
        #[cfg(not(minimal_build))]
        Command::Hosts(options) => hosts::run(options, out),
        #[cfg(minimal_build)]
        Command::Observe { .. } => {
            Err(fault::FailureReason::not_in_minimal_build("Kubernetes")).context("observing")
        }
    }
}

fn plan(drill: &Drill, predicted: Option<PredictedMs>, out: &mut Out) -> cli::Result {
    let holders = drill.health.holders();
    let commands = drill.expand_commands(holders.as_deref());
    let can_start = commands.is_ok()
        && (drill.health.nodes.is_empty() || holders.as_ref().is_some_and(|holders| holders.len() == 1));

    // If no node can be selected, print the commands with their placeholders.
    let commands = commands.unwrap_or_else(|_| run::ExpandedCommands::unexpanded(&drill.commands));
    out.emit(&DrillPlan {
        scenario: drill.scenario.clone(),
        vip: drill.health.vip.to_string(),
        holders,
        node: commands.node,
        prepare: commands.prepare,
        inject: commands.inject,
        heal: commands.heal,
        predicted_ms: predicted,
    })?;
    Ok(Answer::from(can_start))
}

fn run_drills(
    drill: &Drill,
    options: &Options,
    predicted: Option<PredictedMs>,
    out: &mut Out,
) -> cli::Result {
    let mut request_log = RequestLog::create(options)?;
    let mut completed_runs: Vec<DrillRun> = Vec::new();
    let mut failure = None;
    for run_number in 1..=options.runs {
        let RunOutcome { measurement, repair } = drill.run_once(run_number);
        match measurement {
            Ok((record, samples)) => {
                warn_if_clients_were_late(&record);
                out.emit(&record)?;
                out.flush()?;
                request_log.write(run_number, &samples)?;
                completed_runs.push(record);
            }
            Err(error) => {
                if let RunError::NotInjected(reason) = &error {
                    cli::warn(format!("breaking: {reason}"));
                }
                failure = Some(error);
            }
        }

        if let Err(reason) = &repair {
            cli::warn(format!("healing {}: {reason}", drill.scenario));
            return report_summary(options, drill, predicted, &completed_runs, Some("not-healed"), out);
        }
        if failure.is_some() {
            break;
        }
    }

    let error = match &failure {
        None => None,
        Some(RunError::Interrupted) => Some("interrupted"),
        Some(RunError::NotInjected(_)) => Some("not-injected"),
        Some(RunError::NotSettled(reason)) if !completed_runs.is_empty() => {
            cli::warn(format!("waiting for all to be well: {reason}"));
            Some("not-settled")
        }
        Some(RunError::NotSettled(reason)) => {
            report_summary(options, drill, predicted, &completed_runs, Some("not-settled"), out)?;
            return Err(Error::unavailable("waiting for all to be well", reason)
                .hint("nothing was broken; `ha-drill plan` shows the holders"));
        }
    };
    report_summary(options, drill, predicted, &completed_runs, error, out)
}

fn warn_if_clients_were_late(run: &DrillRun) {
    if run.client_late_ms_max > MAX_CLIENT_DELAY_MS {
        cli::warn(format!(
            "run {}: clients came up to {} ms late: this machine is too busy for its figures to be trusted",
            run.run, run.client_late_ms_max
        ));
    }
}

fn report_summary(
    options: &Options,
    drill: &Drill,
    predicted: Option<PredictedMs>,
    completed_runs: &[DrillRun],
    error: Option<&str>,
    out: &mut Out,
) -> cli::Result {
    let summary = options.summary(&drill.scenario, predicted, completed_runs, error);
    out.emit(&summary)?;
    options.metrics.write(&[
        ("bareplane_drill_runs_total", "Runs finished.", f64::from(summary.runs)),
        (
            "bareplane_drill_outage_ms_max",
            "The longest outage of any run, milliseconds.",
            summary.outage_ms.map_or(f64::NAN, |outage| outage.max),
        ),
        ("bareplane_drill_ok", "1 if nothing went wrong.", f64::from(u8::from(summary.error.is_none()))),
    ])?;
    Ok(Answer::from(summary.error.is_none()))
}

/// Writer for the `--raw` file, which gets one record per client request. Holds the file, if the option is
/// set, and the context for error messages.
struct RequestLog(Option<BufWriter<File>>, String);

impl RequestLog {
    fn create(options: &Options) -> cli::Result<Self> {
        let Some(path) = &options.raw else { return Ok(Self(None, String::new())) };
        let context = format!("writing {}", path.display());
        Ok(Self(Some(BufWriter::new(File::create(path).context(&context)?)), context))
    }

    fn write(&mut self, run: u32, samples: &[Sample]) -> cli::Result<()> {
        let Some(file) = &mut self.0 else { return Ok(()) };
        for sample in samples {
            let record = DrillRequest {
                run,
                begun_ms: measure::duration_ms(sample.started_at),
                late_ms: measure::duration_ms(sample.start_delay),
                elapsed_ms: measure::duration_ms(sample.finished_at.saturating_sub(sample.started_at)),
                status: sample.status,
                error: sample.error.map(str::to_owned),
            };
            serde_json::to_writer(&mut *file, &record).map_err(std::io::Error::from).context(&self.1)?;
            file.write_all(b"\n").context(&self.1)?;
        }

        file.flush().context(&self.1)
    }
}
