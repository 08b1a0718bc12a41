//! Receives SNMP traps.
//!
//! It prints a `trap` record for each trap and inform of v1, v2c and v3. An inform is acknowledged when
//! its record is written. Traps never start a command.
//!
//! Errors in the file of users are reported at the start:
//!
//! ```console
//! $ printf 'version: 1\nusers: {ups: {auth: sha257}}\n' > users.yaml
//! $ trap-recv --listen 127.0.0.1:0 --users users.yaml
//! trap-recv: reading users.yaml: line 2 column 14: users.ups.password: missing
//! trap-recv: reading users.yaml: line 2 column 21: users.ups.auth: it must be one of: md5, sha1, sha, sha224, sha256, sha384, sha512
//! ```
//!
//! To write traps for Zabbix, or to watch for links that go down:
//!
//! ```sh
//! $ trap-recv --users /etc/bareplane/traps.yaml --zabbix-file /var/log/snmptrap/snmptrap.log >/dev/null
//! $ trap-recv --reject /var/log/odd-traps | jq -r 'select(.oid == "1.3.6.1.6.3.1.1.5.3") | .from'
//! ```
//!
//! # Users
//! The file of `--users` names communities and SNMP v3 users:
//!
//! ```yaml
//! version: 1
//! communities: [file:/etc/bareplane/community]   # those of v1 and v2c; all, if this is left out
//! users:
//!   bmc:
//!     auth: sha256                               # as with snmp-metrics
//!     password: file:/etc/bareplane/trap-auth
//!     privacy: aes128
//!     privacy_password: env:TRAP_PRIVACY
//!   lab: {}                                      # neither signed nor encrypted
//! ```
//!
//! Unknown users are refused, and so are messages with less protection than the passwords of a user
//! allow. SIGHUP reads the file again; if it has errors, the old users stay.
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

mod clock;
mod informs;
mod listener;
mod outlets;
mod rate;
mod receiver;
mod told;
mod users;
mod zabbix;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use cli::{Answer, Context, Input, Out};
use listener::Listeners;
use outlets::Outlets;
use rate::{Rate, Sources};
use receiver::Receiver;
use users::Users;

#[derive(Parser)]
struct Args {
    /// Address to listen on; can be repeated; [::]:162 includes IPv6
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "0.0.0.0:162")]
    listen: Vec<SocketAddr>,
    /// Accept the users and communities in FILE [default: all communities, no users]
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

/// How often the counts are written while nothing happens.
const TICK: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (stop, reload) = process::StopSignal::with_reload().context("catching signals")?;
    let mut receiver = Receiver::new(users(args)?);
    let mut listeners = Listeners::open(&args.listen)?;
    let mut sources = Sources::new(args.rate);
    let mut outlets = Outlets::open(args.zabbix_file.as_deref(), args.reject.as_deref(), out)?;
    let mut counted = Instant::now();
    while !stop.is_requested() && !outlets.is_closed() {
        let datagrams = listeners.wait(&stop, &reload, TICK).context("listening")?;
        if reload.take() {
            match users(args) {
                Ok(users) => receiver = Receiver::new(users),
                Err(error) => error.messages().for_each(cli::warn),
            }
        }
        let mut replies = Vec::new();
        for datagram in &datagrams {
            outlets.counts.received += 1;
            if sources.takes(datagram.from.ip()) {
                let reply = outlets.put(receiver.hear(datagram), datagram, &mut sources)?;
                replies.extend(reply.map(|reply| (datagram, reply)));
            } else {
                outlets.counts.filtered += 1;
            }
        }
        // An acknowledgement says that somebody has it.
        if outlets.flush()? {
            replies.iter().for_each(|(to, reply)| listeners.reply(to, reply));
        }
        sources.tell();
        outlets.counts.lost = listeners.lost();
        if counted.elapsed() >= TICK {
            counted = Instant::now();
            outlets.counts.write(&args.metrics)?;
        }
    }
    sources.end();
    outlets.counts.write(&args.metrics)?;
    Ok(Answer::from(outlets.counts.missing() == 0))
}

fn users(args: &Args) -> cli::Result<Users> {
    args.users.as_ref().map_or_else(|| Ok(Users::default()), Users::read)
}
