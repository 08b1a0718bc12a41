//! Receives SNMP traps.
//!
//! It prints a `trap` record for each trap and inform of v1, v2c and v3. An inform is acknowledged when
//! its record is written. Traps never start a command.
//!
//! Errors in the file of users are reported at the start:
//!
//! ```console
//! $ printf 'version: 1\nusers: {ups: {auth: sha257}}\ncommunities: []\n' > users.yaml
//! $ trap-recv --listen 127.0.0.1:0 --users users.yaml
//! trap-recv: reading users.yaml: line 2 column 14: users.ups.password: missing
//! trap-recv: reading users.yaml: line 2 column 21: users.ups.auth: it must be one of: md5, sha1, sha, sha224, sha256, sha384, sha512
//! ```
//!
//! To write traps for Zabbix, or to watch for links that go down:
//!
//! ```sh
//! $ trap-recv --users /etc/bareplane/traps.yaml --zabbix-file /var/log/snmptrap/snmptrap.log >/dev/null
//! $ trap-recv --users /etc/bareplane/traps.yaml --reject /var/log/odd-traps | jq -r 'select(.oid == "1.3.6.1.6.3.1.1.5.3") | .from'
//! ```
//!
//! # Users
//! The file of `--users` names communities and SNMP v3 users. It is required unless each `--listen` is a loopback
//! address, since any sender could otherwise raise or clear an alarm:
//!
//! ```yaml
//! version: 1
//! communities: [file:/etc/bareplane/community]   # those of v1 and v2c; [] for none
//! users:
//!   bmc:
//!     auth: sha256                               # as with snmp-metrics
//!     password: file:/etc/bareplane/trap-auth
//!     privacy: aes128
//!     privacy_password: env:TRAP_PRIVACY
//!   lab: {}                                      # neither signed nor encrypted
//! ```
//!
//! Other communities and users are refused, and so are messages with less protection than the passwords
//! of a user allow. SIGHUP reads the file again; if it has errors, the old users stay.
//!
//! Messages are refused if the clock of their sender went back: they could be a replay. If a device
//! lost its clock, for example in a factory reset, a message says so; SIGHUP makes trap-recv forget all
//! clocks.
//!
//! # Informs
//! An inform is acknowledged after the reader has consumed its record and its entry in `--zabbix-file` is on
//! disk; a reader that is still there is waited for five seconds. The same inform from the same port within
//! two minutes is a retransmission: it goes only to the output that lacks it.
//!
//! # Dropped messages
//! Traps of one address above `--rate` are dropped, and so are those that the system cannot deliver in
//! time. Both are counted. Unreadable and refused messages go to `--reject`, in hexadecimal with the
//! reason, or else are reported. They never end the command.
//!
//! # Zabbix
//! `--zabbix-file` is the `SNMPTrapperFile` of Zabbix. You can rotate it. An entry has the address of
//! the sender, or the one that a relay names.
//!
//! # Exit status
//! 0 ended by a signal, or its reader left; 1 the same, but the file for Zabbix lacks entries because
//! the disk was full; 2 invalid arguments or users; 3 the address is in use.

// `Listeners` receives UDP datagrams, and `RateLimiter` drops those above `--rate`. `Receiver` decodes and
// authenticates each into a `Decoded` message. `Outputs` prints it, appends it to Zabbix's file or rejects
// it. Replies are sent only after the outputs are flushed.
mod clock;
mod informs;
mod listener;
mod outputs;
mod rate;
mod receiver;
mod record;
mod users;
mod zabbix;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use listener::Listeners;
use outputs::Outputs;
use rate::{Rate, RateLimiter};
use receiver::Receiver;
use users::Users;

#[derive(Parser)]
struct Args {
    /// Address to listen on; can be repeated; [::]:162 includes IPv6
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "0.0.0.0:162")]
    listen: Vec<SocketAddr>,
    /// Accept the users and communities in FILE [default, only on loopback: all communities, no users]
    #[arg(long, value_name = "FILE")]
    users: Option<Input>,
    /// Append each trap to FILE, for Zabbix SNMP trap items
    #[arg(long, value_name = "FILE")]
    zabbix_file: Option<PathBuf>,
    /// Maximum number of messages from one address in this time
    #[arg(long, value_name = "COUNT/TIME", default_value = "1000/10s")]
    rate: Rate,
    /// Append unreadable and refused messages to FILE, with the reason
    #[arg(long, value_name = "FILE")]
    reject: Option<PathBuf>,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Interval at which the metrics are written, even without traffic.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (stop, reload) = process::StopSignal::with_reload().context("catching signals")?;
    let mut receiver = Receiver::new(load_users(args)?);
    let mut listeners = Listeners::open(&args.listen)?;
    let mut limiter = RateLimiter::new(args.rate);
    let mut outputs = Outputs::open(args.zabbix_file.as_deref(), args.reject.as_deref(), out)?;
    let mut metrics_written_at = Instant::now();
    while !stop.is_requested() && !outputs.is_closed() {
        let datagrams = listeners.receive_batch(&stop, &reload, METRICS_INTERVAL).context("listening")?;
        if reload.take() {
            match load_users(args) {
                Ok(users) => receiver = Receiver::new(users),
                Err(error) => error.messages().for_each(cli::warn),
            }
        }

        let mut replies = Vec::new();
        for datagram in &datagrams {
            outputs.counts.received += 1;
            if limiter.admit(datagram.sender.ip()) {
                let reply = outputs.dispatch(receiver.decode(datagram), datagram, &mut limiter)?;
                replies.extend(reply.map(|reply| (datagram, reply)));
            } else {
                outputs.counts.filtered += 1;
            }
        }

        // Reply only after the flush, because an acknowledgement confirms delivery.
        if outputs.flush()? {
            for (request, reply) in &replies {
                listeners.reply(request, reply);
            }
        }

        limiter.sweep_expired();
        outputs.counts.lost = listeners.report_drops();
        if metrics_written_at.elapsed() >= METRICS_INTERVAL {
            metrics_written_at = Instant::now();
            outputs.counts.write(&args.metrics).or_else(cli::skip_metrics)?;
        }
    }

    limiter.finish();
    outputs.counts.write(&args.metrics)?;
    Ok(Answer::from(outputs.counts.missing() == 0))
}

fn load_users(args: &Args) -> cli::Result<Users> {
    if let Some(file) = &args.users {
        return Users::read(file);
    }

    if let Some(address) = args.listen.iter().find(|address| !address.ip().to_canonical().is_loopback()) {
        let reason =
            format!("no --users given, so any sender that reaches {address} could raise or clear alarms");
        return Err(Error::invalid("reading arguments", reason)
            .hint("give --users a file such as {version: 1, communities: [env:COMMUNITY]}"));
    }
    Ok(Users::default())
}
