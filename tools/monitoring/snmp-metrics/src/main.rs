//! Reads metrics over SNMP.
//!
//! It reads hosts, switches, UPSes, power strips and management controllers, with all profiles that
//! match the machine. For each machine it prints a `metric` record per value and a `scrape` record,
//! which says if anything is missing.
//!
//! To show a bundled profile, and to read a machine (here one that does not answer):
//!
//! ```console
//! $ snmp-metrics --show-profile interfaces | grep 64
//! # Network interfaces: IF-MIB (RFC 2863). Counters have 64 bits, or 32 where the agent or SNMP v1 has no others.
//! $ snmp-metrics --target 127.0.0.1:9
//! {"record":"scrape","target":"127.0.0.1:9","source":"snmp","complete":false,"error":"refused","why":"no service on this port",[..]}
//! snmp-metrics: asking 127.0.0.1:9: no service on this port
//! ```
//!
//! To use SNMP v2c or v3, read all machines of the platform, or print a subtree:
//!
//! ```sh
//! $ snmp-metrics --target ups1=10.0.9.40 --community file:/etc/bareplane/community
//! $ snmp-metrics --target 10.0.9.11 --user monitor --auth sha256 --password env:AUTH --privacy-password env:PRIV
//! $ inventory nodes platform.yaml | snmp-metrics --targets-from - --bmc … | thresh limits.yaml
//! $ snmp-metrics --target 10.0.9.11 --walk 1.3.6.1.2.1.1 --format text
//! ```
//!
//! # Logins
//! The SNMP options apply to machines without an entry in `--logins`. An entry, found by name or address,
//! replaces them all; its keys are named after them:
//!
//! ```yaml
//! version: 1
//! targets:
//!   ups1: {snmp: {community: "file:/etc/bareplane/ups1", v1: true}}
//!   10.0.9.11: {snmp: {user: monitor, auth: sha256, password: "env:AUTH", privacy_password: "env:PRIV"}}
//! ```
//!
//! The same file serves redfish-metrics(1) and ipmi-metrics(1).
//!
//! # Profiles
//! - hosts and network devices: `host`, `ucd`, `interfaces`, `entity`, `entity-sensor`, `cisco-sensor`
//! - servers: `dell`, `hpe`, `lenovo`, `lenovo-imm`, `supermicro`
//! - UPSes: `ups`, `apc-ups`, `eaton-ups`
//! - power strips: `apc-pdu`, `apc-pdu-old`, `eaton-pdu`, `raritan`, `sentry3`, `sentry4`
//!
//! A profile that finds none of its measurements is for other devices, and is left out. If none of them reads a machine's hardware, a warning and `notes` of its `scrape` record say so. A counter of
//! 32 bits wraps every 34 seconds at 1 Gbit/s, so prefer v2c or v3 to v1.
//!
//! Your own profile is a YAML file in the same format:
//!
//! ```yaml
//! version: 1
//! below: 1.3.6.1.4.1.99999       # machines without anything there are not asked for the rest
//! groups:
//!   probe:                       # each value has the id `PROFILE/probe/INDEX`
//!     table: 1.3.6.1.4.1.99999.1.1
//!     labels: {name: 2}          # column 2 of that table
//!     metrics:
//!       temperature_celsius: {oid: 3, unit: celsius, scale: 0.1, none: [-1], limits: {upper_critical: 5}}
//!       part_health: {oid: 4, enum_values: {1: ok, 2: warning, 3: critical, 4: absent}}
//! ```
//!
//! - `at` instead of `table`: for single values
//! - `oid`: complete if it begins with `1.3.6.` or a dot, otherwise below the table. A label may come from a
//!   parent table or a scalar.
//! - `enum_values`: the health, state or number that each value of the column stands for. Words
//!   such as `Normal`, `Degraded` and `Failed` are healths too, also as the column's own text.
//! - `none`: numbers that stand for no value; the metric then has `not_measured`
//! - `times`, `decimals`, `si_prefix`: a column with a factor, the decimal places, or RFC 3433's scale
//! - `fallback`: a column to use, unscaled, where `oid` is missing or 0
//! - `fahrenheit: {oid: 9, is: [1]}`: the rows to convert to Celsius
//! - `info: {model: 2, firmware: 3}`: labels of the row's metric `part_info`
//! - `key`: the label that ids are made of, instead of the index
//! - `state`: a column that says if a row is `enabled`; other rows have no values
//! - `only: {oid: 7, is: [24, "*Temp*"], not: ["VRM*"]}`: use some rows only, for a group or a metric;
//!   a text may have `*`, `?` and `[0-9]`
//! - `optional: true`: not missing if the machine does not have it
//!
//! On a page for Prometheus, a label `rack-row` becomes `rack_row`, and `target` becomes `exported_target`.
//! redfish-metrics(1) describes the page, `--listen`, and the time limits for many machines.
//!
//! # Failures
//! With SNMP v2c a wrong community looks like a machine that is off: both are `timeout`. With v3 a
//! wrong password is `auth`.
//!
//! # Exit status
//! 0 everything was read; 1 something is missing: see the `scrape` records; 2 or 3 no machine could be
//! read. To check the values, use thresh(1).

// A `Profile` (`profile`, `bundled`) lists the OIDs to read and what their values mean. `read` fetches them
// from each agent, and `row` converts every table row to metrics. `walk` implements `--walk`.
mod access;
mod bundled;
mod profile;
mod read;
mod row;
mod walk;

use std::net::IpAddr;
use std::process::ExitCode;

use clap::Parser;
use cli::{Error, Out, RunContext, WatchArgs};
use metric_options::{MetricOutputArgs, Reading, ScrapeJob, ScrapeTarget, ScrapeTargetArgs, login_failure};
use profile::Profile;
use snmp::Oid;
use snmp::agent::Agent;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    watch: WatchArgs,
    /// Profile to use: a bundled one or a file; can be repeated [default: all that match the machine]
    #[arg(long = "profile", value_name = "NAME|FILE")]
    profiles: Vec<String>,
    #[command(flatten)]
    output: MetricOutputArgs,
    /// Print all values below OID, one machine after the other
    #[arg(long, value_name = "OID", conflicts_with_all = ["profiles", "out"])]
    walk: Option<Oid>,
    /// Print a bundled profile and exit
    #[arg(long, value_name = "NAME")]
    show_profile: Option<String>,
    #[command(flatten)]
    targets: ScrapeTargetArgs,
    /// Read the management controllers of the hosts, not the hosts themselves
    #[arg(long, help_heading = "Target options")]
    bmc: bool,
    #[command(flatten)]
    access: access::Options,
}

const METRIC_HELP: &[(&str, &str)] =
    &[("link_up", "1 if the network interface has a link."), ("power_on", "1 if the outlet is on.")];

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if let Some(name) = &args.show_profile {
        out.write(bundled::profile_yaml(name)?.as_bytes())?;
        return Ok(cli::Answer::Yes);
    }

    let profiles = args.profiles.iter().map(|name| Profile::open(name)).collect::<cli::Result<Vec<_>>>()?;
    let machines = args.targets.resolve(|host| {
        let bmc_address = || host.bmc.as_ref().map(|bmc| bmc.address);
        let host_address = || host.ip.map(IpAddr::from).or(host.ip6.map(IpAddr::from));
        if args.bmc { bmc_address() } else { host_address() }.map(|address| address.to_string())
    })?;

    if args.walk.is_some() && args.output.is_exposition() {
        return Err(Error::invalid("reading arguments", "--walk also prints values that are not numbers"));
    }

    let bundled_profiles = if profiles.is_empty() { bundled::parse_all_profiles()? } else { Vec::new() };
    let credentials = access::read_credentials(&args.access.login())?;
    let job = ScrapeJob {
        source: "snmp",
        help: METRIC_HELP,
        targets: &machines,
        jobs: args.targets.jobs,
        output: &args.output,
        is_resumable: args.watch.is_repeated(),
    };

    let mut next_target = None;
    args.watch.run(out, |cycle, out| {
        let open_agent = |machine: &ScrapeTarget, cycle: &RunContext| {
            let credentials = match &machine.login.snmp {
                Some(login) => access::read_credentials(login).map_err(|error| login_failure(&error))?,
                None => credentials.clone(),
            };
            Agent::open(&machine.address, &args.access.to_agent_config(credentials, cycle))
        };
        if let Some(root) = &args.walk {
            return walk::walk_all(&machines, root, |machine| open_agent(machine, cycle), out);
        }

        job.scrape_all(&mut next_target, cycle, out, |machine, cycle| {
            let mut reading = Reading::default();
            let read_result = open_agent(machine, cycle).and_then(|mut agent| {
                let read_result = read::read_profiles(&mut agent, &profiles, &bundled_profiles, &mut reading);
                reading.requests = agent.requests();
                read_result
            });
            reading.failure = read_result.err();
            reading
        })
    })
}
