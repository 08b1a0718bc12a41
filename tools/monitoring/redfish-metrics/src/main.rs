//! Reads sensors and event logs over Redfish.
//!
//! It reads temperatures, fans, power, drives, memory, processors and network from the management
//! controller (BMC). For each machine it prints a `metric` record per value and a `scrape` record,
//! which says if anything is missing.
//!
//! To read a saved tree (see `--save`) instead of a machine:
//!
//! ```console
//! $ redfish-metrics --replay bmc --format prometheus | grep celsius{
//! bareplane_temperature_celsius{target="bmc",chassis="1",context="intake",id="/redfish/v1/Chassis/1/Thermal#/Temperatures/0",name="Inlet"} 36.5
//! $ redfish-metrics --replay bmc | jq -c 'select(.record == "metric") | [.name, .labels.name, .state, .health]'
//! ["part_health","Main chassis","enabled","warning"]
//! ["fan_speed_rpm","Fan 1","enabled",null]
//! ["temperature_celsius","Inlet","enabled","ok"]
//! ["temperature_celsius","CPU 2","absent",null]
//! ```
//!
//! To read one machine, or all machines of the platform:
//!
//! ```sh
//! $ redfish-metrics --target 10.0.9.11 --user monitor --password file:/etc/bareplane/bmc
//! $ inventory nodes platform.yaml | redfish-metrics --targets-from - --user monitor --password env:BMC |
//!     thresh limits.yaml | zbx-send --server zabbix.lan
//! $ redfish-metrics --target cp1=10.0.9.11 … --format prometheus --out /var/lib/node_exporter/bmc.prom
//! $ redfish-metrics --target cp1=10.0.9.11 … --groups logs --state /var/lib/bareplane/bmc-logs
//! ```
//!
//! # Logins and certificates
//! The options apply to machines without their own settings. Those come from `hosts[].bmc` of the platform
//! document, or with precedence from `--logins`, by name or address:
//!
//! ```yaml
//! version: 1
//! targets:
//!   cp1: {user: ADMIN, password: "file:/etc/bareplane/bmc/cp1", fingerprint: "5E:0B:…"}
//!   10.0.9.12: {password: "env:BMC2", ca_file: /etc/bareplane/bmc/cp2.pem}
//!   old: {fingerprint: "A1:77:…", legacy_ciphers: true}
//!   lab: {insecure: true}
//!   rack1: {cert_file: /etc/bareplane/me.pem, key_file: /etc/bareplane/me.key}
//! ```
//!
//! The error about an unknown certificate has its fingerprint. `fingerprint` can be a list. A certificate
//! that is pinned, or is itself in the CA file, needs neither the machine's name nor a valid date. The same
//! file serves ipmi-metrics(1) and snmp-metrics(1).
//!
//! `legacy_ciphers` is for BMCs that offer TLS 1.2 only with RSA key exchange or CBC. Their certificate is verified
//! like any other. They are reached without a proxy or client certificate.
//!
//! A proxy from the environment is not used for private addresses; `--proxy URL` is.
//!
//! # Values
//! A part that is absent or off has no value, even if the machine reports a number; `state` gives the
//! cause. Placeholders such as -1 and 65535, and percentages outside their range, are no values (`not_measured`)
//! or limits either. A sensor's
//! stated unit takes precedence over its type.
//!
//! `health` and `limits` are the machine's own. The metric `part_health` rates a whole part: 0 ok, 1 warning,
//! 2 critical. The whole tree is searched for parts with a health or a vendor's verdict, except for settings, schemas, accounts
//! and log entries. A drive, module, fan or power supply without a health has no value; its state is
//! `unrated` if none of its kind has one. A resource that is listed but not found makes the scrape incomplete.
//! An additional one that needs a licence or a privilege is named in a warning and in the scrape's `notes`.
//!
//! `part_info` is 1, and has a part's model, serial number and firmware as labels.
//!
//! Names can repeat: the label `id`, the place in the machine's tree, does not.
//!
//! # Groups
//! `thermal` (with leak detection), `power`, `system`, `storage`, `memory`, `processors`, `network`,
//! `devices` (all other parts), `inventory`; only on request `logs` and `telemetry`. Logs can take minutes.
//! `devices` needs the most requests: leave it out if a machine is too slow for `--timeout`.
//!
//! # Many machines
//! Each machine has `--timeout` from the start of its own reading. With `--every` or `--state`, no further machine is
//! started after the first `--timeout`. Those left get the error `not-asked`, and go first in the next run.
//!
//! # Prometheus
//! A page has each sensor's health as `bareplane_part_health{part="sensor"}`, its limits as
//! `bareplane_sensor_limit`, and the reason for a missing value as `bareplane_sensor_state`. With
//! `--every 1m --listen ADDRESS:PORT`, `/metrics` has the latest readings of all machines, and
//! `/metrics?target=NAME` those of one. A request never waits for a machine.
//!
//! # State
//! `--state` saves which log entries were printed, so that each is printed once. It also holds the token of each
//! machine's session, which the next run reuses; only its owner can read the file. Without it, sessions end with
//! the command.
//!
//! Entries count as delivered once the reader of the output has consumed them. A Prometheus page cannot
//! hold them: with one, logs are not read, and their entries stay new.
//!
//! # Exit status
//! 0 everything was read; 1 something is missing: see the `scrape` records; 2 or 3 no machine could be
//! read. To check the values, use thresh(1).

// `Access` combines the options with a machine's own login and certificates. `Sessions` keeps the logins between
// scrapes, and `legacy_tls` reaches BMCs with outdated ciphers.
mod access;
mod legacy_tls;
mod sessions;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use clap::Parser;
use cli::{Out, RunContext, StateArgs, WatchArgs};
use metric_options::{
    MetricOutputArgs, Reading, ScrapeJob, ScrapeTarget, ScrapeTargetArgs, TargetTrust, choice_parser,
};
use redfish::{Bmc, CollectOptions, Group, RecordingSource, SavedTree, SeenEntries, Source};
use serde::{Deserialize, Serialize};

use crate::access::Access;
use crate::sessions::Sessions;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    watch: WatchArgs,
    /// Groups to read [default: all but logs and telemetry]
    #[arg(long, value_name = "GROUP", value_delimiter = ',', value_parser = choice_parser(&Group::ALL))]
    groups: Vec<Group>,
    #[command(flatten)]
    output: MetricOutputArgs,
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    targets: ScrapeTargetArgs,
    #[command(flatten)]
    server: http_options::ConnectionArgs,
    /// Authentication method
    #[arg(long, value_name = "METHOD", default_value = "auto")]
    auth: access::AuthMethod,
    /// Also accept TLS 1.2 with RSA key exchange or CBC, from every machine
    #[arg(long)]
    legacy_ciphers: bool,
    /// Number of requests to one machine at the same time; some machines handle only one
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u8).range(1..=16))]
    parallel: u8,
    /// Request one resource at a time, for machines that fail on $expand
    #[arg(long)]
    no_expand: bool,
    /// Read a tree saved with --save instead of a machine
    #[arg(long, value_name = "DIR", conflicts_with_all = ["target", "targets_from"])]
    replay: Option<PathBuf>,
    /// Save all responses of the machine in DIR, without secrets
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
}

/// Content of the `--state` file.
#[derive(Default, Serialize, Deserialize)]
struct SavedState {
    /// The log entries that earlier runs printed, by machine and log.
    logs: BTreeMap<String, SeenLogs>,
    #[serde(default, skip_serializing_if = "Sessions::is_empty")]
    sessions: Sessions,
    /// The first machine that the last run did not ask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next_target: Option<String>,
}

/// The entries of one machine that have been read, by log.
type SeenLogs = BTreeMap<String, SeenEntries>;

/// Newest format version of [`SavedState`].
const STATE_VERSION: u32 = 1;

const METRIC_HELP: &[(&str, &str)] = &[
    ("power_on", "1 if the system is on."),
    ("link_up", "1 if the network interface has a link."),
    ("drive_failure_predicted", "1 if the drive expects to fail."),
];

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Bmc, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let machines = machines(args)?;
    let mut state: SavedState = args.state.load(STATE_VERSION)?.unwrap_or_default();
    let collect_options = build_collect_options(args);
    let job = ScrapeJob {
        source: "redfish",
        help: METRIC_HELP,
        targets: &machines,
        jobs: args.targets.jobs,
        output: &args.output,
        is_resumable: args.watch.is_repeated() || args.state.path().is_some(),
    };

    // A session stays open after the run only if the state file has its token. Otherwise it is ended below, with
    // the settings of the last cycle.
    let mut last_access = None;
    let mut are_sessions_saved = false;
    let answer = args.watch.run(out, |cycle, out| {
        let access = Access::new(&args.server, args.auth, args.legacy_ciphers, cycle)?;
        let access = last_access.insert(access);
        let (answer, new_logs) = scrape(args, &job, access, &collect_options, &mut state, cycle, out);
        are_sessions_saved = false;

        // Log entries count only once they are delivered; sessions are open in any case.
        if args.state.wait_for_delivery(out)? {
            state.logs.extend(new_logs);
        } else if state.sessions.is_empty() {
            return answer;
        }

        args.state.save(STATE_VERSION, &state)?;
        are_sessions_saved = args.state.path().is_some();
        answer
    });

    if !are_sessions_saved && let Some(access) = last_access {
        log_out(&machines, &access, &state.sessions)?;
    }
    answer
}

/// Returns the machines to read, and warns of those whose certificate is not verified.
fn machines(args: &Args) -> cli::Result<Vec<ScrapeTarget>> {
    if let Some(dir) = &args.replay {
        let name = dir.file_name().unwrap_or(dir.as_os_str());
        return Ok(vec![ScrapeTarget::new(&name.to_string_lossy(), "")]);
    }

    let machines = args.targets.resolve(|host| {
        let bmc = host.bmc.as_ref().filter(|bmc| bmc.kind == "redfish");
        bmc.map(|bmc| bmc.address.to_string())
    })?;
    if args.save.is_some() && machines.len() > 1 {
        return Err(cli::Error::invalid("reading arguments", "--save needs a single machine"));
    }

    for machine in &machines {
        if machine.login.trust == Some(TargetTrust::Insecure) {
            cli::warn(format!("{}: insecure: its certificate is not verified", machine.name));
        }
    }
    Ok(machines)
}

/// Reads and prints all machines once. Also returns the log entries that were read, by machine, even after a failure.
fn scrape(
    args: &Args,
    job: &ScrapeJob,
    access: &Access,
    options: &CollectOptions,
    state: &mut SavedState,
    cycle: &RunContext,
    out: &mut Out,
) -> (cli::Result, BTreeMap<String, SeenLogs>) {
    let sessions = if job.is_resumable { Some(&state.sessions) } else { None };
    let new_logs = Mutex::new(BTreeMap::new());

    let answer = job.scrape_all(&mut state.next_target, cycle, out, |machine, cycle| {
        let seen_entries = state.logs.get(&machine.name).cloned().unwrap_or_default();
        let request = CollectOptions { seen_entries, ..options.clone() };
        let (reading, logs) = match read_machine(args, machine, access, sessions, cycle, &request) {
            Ok(result) => result,
            Err(failure) => return Reading::failed(failure),
        };

        if !logs.is_empty() {
            let mut new_logs = new_logs.lock().unwrap_or_else(PoisonError::into_inner);
            new_logs.insert(machine.name.clone(), logs);
        }
        reading
    });

    (answer, new_logs.into_inner().unwrap_or_else(PoisonError::into_inner))
}

/// Ends the sessions that no later run knows of.
fn log_out(machines: &[ScrapeTarget], access: &Access, sessions: &Sessions) -> cli::Result<()> {
    let cycle = &RunContext::with_timeout(redfish::LOGOUT_TIMEOUT)?;
    std::thread::scope(|scope| {
        for machine in machines {
            let Some(session) = sessions.take(&machine.name) else { continue };
            scope.spawn(move || {
                if let Ok(route) = access.route(machine, cycle) {
                    // A client logs out when it is dropped.
                    drop(Bmc::new(&route.url, &route.options, Some(session)));
                }
            });
        }
    });
    Ok(())
}

fn build_collect_options(args: &Args) -> CollectOptions {
    use Group::{Devices, Inventory, Memory, Network, Power, Processors, Storage, System, Thermal};

    let default_groups = [Thermal, Power, System, Storage, Memory, Processors, Network, Devices, Inventory];
    let mut groups =
        if args.groups.is_empty() { default_groups.into() } else { args.groups.iter().copied().collect() };
    args.output.skip_logs_on_page(&mut groups, &Group::Logs);

    CollectOptions {
        groups,
        expand: !args.no_expand,
        concurrency: args.parallel.into(),
        seen_entries: BTreeMap::new(),
    }
}

/// Reads one BMC, or the `--replay` tree. Also returns the entries of its logs, for the state file.
fn read_machine(
    args: &Args,
    machine: &ScrapeTarget,
    access: &Access,
    sessions: Option<&Sessions>,
    cycle: &RunContext,
    request: &CollectOptions,
) -> redfish::Result<(Reading, SeenLogs)> {
    if let Some(dir) = &args.replay {
        return Ok(read_source(&SavedTree::open(dir)?, args.save.as_deref(), request));
    }

    let route = access.route(machine, cycle)?;
    let session = sessions.and_then(|sessions| sessions.take(&machine.name));
    let opened = Bmc::open(&route.url, &route.options, session.clone());

    // Keep the session if the BMC could not be opened. One that is too busy to respond has not received a logout
    // either, so the session is still valid.
    if opened.is_err()
        && let Some(sessions) = sessions
        && let Some(session) = session
    {
        sessions.keep(&machine.name, session);
    }

    let bmc = opened.map_err(with_cipher_hint)?;
    let (mut reading, log_entries) = read_source(&bmc, args.save.as_deref(), request);
    reading.requests = bmc.request_count();

    if let Some(sessions) = sessions
        && let Some(session) = bmc.into_session()
    {
        sessions.keep(&machine.name, session);
    }
    Ok((reading, log_entries))
}

fn with_cipher_hint(error: redfish::Error) -> redfish::Error {
    if error.code == "tls" && error.message.contains("no common TLS cipher") {
        return error.hint(
            "for an old BMC, set `legacy_ciphers: true` in its login; or give --cert-file and --key-file",
        );
    }
    error
}

fn read_source(source: &dyn Source, save: Option<&Path>, request: &CollectOptions) -> (Reading, SeenLogs) {
    let collection = match save {
        Some(dir) => redfish::collect(&RecordingSource::new(source, dir.to_owned()), request),
        None => redfish::collect(source, request),
    };

    let reading = Reading {
        metrics: collection.metrics,
        events: collection.events,
        missed_items: collection.missed,
        notes: collection.notes,
        failure: collection.fatal_error,
        ..Reading::default()
    };
    (reading, collection.seen_entries)
}
