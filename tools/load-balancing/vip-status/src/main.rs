//! Shows which machine holds a virtual IP.
//!
//! It asks the local network who answers for the address (ARP or IPv6 neighbour
//! discovery), asks the local keepalived for its state, and compares both with this
//! machine's own addresses. It prints a record for each address.
//!
//! If keepalived is killed with SIGKILL, its address stays on the machine while
//! another balancer takes it too: clients then reach either of them. `release`
//! removes such a leftover address.
//!
//! To find and remove a leftover address:
//!
//! ```sh
//! $ vip-status --vip 10.77.0.100 --peer lb1=10.77.0.11 --peer lb2=10.77.0.12
//! {"record":"vip","vip":"10.77.0.100","verdict":"duplicate","local":true,…}
//! $ vip-status release plan --vip 10.77.0.100
//! {"record":"change","target":"10.77.0.100/32 dev eth0","path":null,"action":"delete",…}
//! $ vip-status release apply --vip 10.77.0.100
//! ```
//!
//! If this machine does not hold the address, there is nothing to release:
//!
//! ```console
//! $ vip-status release plan --vip 192.0.2.100 && echo "nothing to do"
//! nothing to do
//! ```
//!
//! # Verdicts
//!
//! - `one`: exactly one machine holds the address
//! - `none`: no machine answers for it
//! - `duplicate`: more than one machine answers for it
//! - `stale`: only this machine holds it, but no local keepalived is its master
//!
//! # Release
//!
//! `release` removes an address from this machine if no running keepalived has it
//! in its configuration. It refuses (status 1, error `guard`) if one has, if a
//! keepalived does not answer, if the interface has no other address, or if the kernel
//! would remove secondary addresses with it. There is no undo.
//!
//! # Exit status
//!
//! 0 exactly one holder, and keepalived agrees; or nothing to release, or released;
//! 1 none, duplicate or stale, or keepalived disagrees; or an address to release
//! (`release plan`), or `release` refused; 2 invalid arguments, or no such
//! interface; 3 the interface is down, no permission for raw sockets
//! (`CAP_NET_RAW`), or keepalived does not answer: try again.
//!
//! # Notes
//!
//! Machines are told apart by their hardware address. Balancers that share one
//! (keepalived's `use_vmac`) look like one holder. A machine with two network cards
//! on the link looks like two, unless it is this machine or is named with `--peer`.
//! A holder with `arp_ignore` 2 or higher is not seen.
//!
//! keepalived writes a line to its log each time it is asked. `--watch` therefore
//! asks it only when something changes, and every 30 s.

// `check` probes the link by ARP or NDP and combines the replies with the state from `LocalKeepalived` into
// one `Vip` record per address. `watch` repeats that check. `release` removes leftover addresses.
mod check;
mod local_keepalived;
mod release;
mod watch;

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Out};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// The virtual IP; may be repeated [default: all of the local keepalived]
    #[arg(long = "vip", value_name = "ADDRESS", global = true)]
    vips: Vec<IpAddr>,
    /// Network interface [default: the one whose network contains the address]
    #[arg(long, value_name = "NAME", global = true)]
    iface: Option<String>,
    /// PID file of keepalived [default: every keepalived in this network namespace]
    #[arg(long, value_name = "FILE", global = true)]
    keepalived_pid: Option<PathBuf>,
    /// Time limit for the whole run, or for each check with --watch
    #[arg(long, value_name = "TIME", default_value = "5s", global = true)]
    timeout: cli::Duration,
    #[command(flatten)]
    check: CheckArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Remove an address that no running keepalived owns
    #[command(subcommand)]
    Release(ReleaseCommand),
}

#[derive(Subcommand)]
enum ReleaseCommand {
    /// Show what would be removed
    Plan,
    /// Remove the address
    Apply,
}

/// Options for checking the addresses.
#[derive(clap::Args)]
struct CheckArgs {
    /// Name a machine by its own address, such as lb1=10.77.0.11; may be repeated
    #[arg(long = "peer", value_name = "NAME=ADDRESS")]
    peers: Vec<Peer>,
    /// Use only ARP; all addresses must be IPv4
    #[arg(long, conflicts_with = "ndp")]
    arp: bool,
    /// Use only neighbour discovery; all addresses must be IPv6
    #[arg(long)]
    ndp: bool,
    /// Number of requests, in case some are lost
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// How long to wait for answers to each request
    #[arg(long, value_name = "TIME", default_value = "60ms")]
    wait: cli::Duration,
    /// Report the value and the age of a track file
    #[arg(long, value_name = "FILE")]
    check_file: Option<PathBuf>,
    /// State file of ha-notify, to count state changes
    #[arg(long, visible_alias = "state", value_name = "FILE")]
    state_file: Option<PathBuf>,
    /// Keep running, and print a record at each change
    #[arg(long)]
    watch: bool,
    /// Time between checks with --watch
    #[arg(long, value_name = "TIME", default_value = "300ms", requires = "watch")]
    interval: cli::Duration,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// A machine's name and one of its own, non-virtual addresses (`--peer`).
#[derive(Clone, Debug)]
struct Peer {
    name: String,
    address: IpAddr,
}

impl FromStr for Peer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
        let peer = parts
            .and_then(|(name, address)| Some(Self { name: name.to_owned(), address: address.parse().ok()? }));
        peer.ok_or_else(|| format!("`{text}` is not NAME=ADDRESS, such as lb2=10.77.0.12"))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let timeout: Duration = args.timeout.into();
    let mut keepalived = local_keepalived::LocalKeepalived::new(
        args.keepalived_pid.as_deref(),
        local_keepalived::query_timeout(timeout),
    );
    if let Some(Command::Release(subcommand)) = &args.command {
        // The keepalived of the PID file may be dead while another one owns the address.
        let keepalived = keepalived.include_all();
        let selection = release::Selection { vips: &args.vips, interface: args.iface.as_deref() };
        return release::run(&selection, matches!(subcommand, ReleaseCommand::Apply), keepalived, out);
    }

    let probe_options = balancer::arp_ndp::ProbeOptions {
        rounds: args.check.rounds,
        interval: args.check.wait.into(),
        max_holders: usize::MAX,
    };
    if probe_options.interval * probe_options.rounds >= timeout {
        return Err(Error::invalid("reading arguments", "--rounds times --wait takes longer than --timeout"));
    }

    keepalived.refresh()?;
    let vips = select_vips(args, &keepalived)?;
    let query = check::Query { vips, interface: args.iface.as_deref(), options: &args.check, probe_options };
    if args.check.watch {
        return watch::run(&query, keepalived, out);
    }

    let records = check::check_vips(&query, &keepalived)?;
    for record in &records {
        out.emit(record)?;
    }

    // Fail if a running local keepalived did not respond.
    keepalived.ensure_responded()?;
    Ok(Answer::from(records.iter().all(check::is_healthy)))
}

/// Returns the addresses to check: those of `--vip`, or else all that keepalived has.
fn select_vips(args: &Args, keepalived: &local_keepalived::LocalKeepalived) -> cli::Result<Vec<IpAddr>> {
    let mut vips = args.vips.clone();
    if vips.is_empty() {
        vips = keepalived.instances().iter().flat_map(|instance| instance.vips.clone()).collect();
    }
    if vips.is_empty() {
        keepalived.ensure_responded()?;
        let message = "no --vip given, and no keepalived here has one";
        return Err(Error::invalid("reading arguments", message).hint("name it: --vip 10.77.0.100"));
    }

    for (is_set, is_other_family, option) in [
        (args.check.arp, IpAddr::is_ipv6 as fn(&IpAddr) -> bool, "--arp"),
        (args.check.ndp, IpAddr::is_ipv4, "--ndp"),
    ] {
        if let Some(vip) = vips.iter().find(|vip| is_set && is_other_family(vip)) {
            let message = format!("{option} cannot ask for {vip}");
            return Err(Error::invalid("reading arguments", message)
                .hint("without it, each address is asked its own way"));
        }
    }

    Ok(vips)
}
