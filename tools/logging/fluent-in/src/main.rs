//! Receives events over the Fluentd forward protocol.
//!
//! Fluentd, Fluent Bit, Docker, many logging libraries and fluent-out can send to it. It prints one
//! JSON object per event, and adds `@timestamp` (with nanoseconds) and the tag as `fluent.tag`, unless
//! the event has these fields.
//!
//! To send events of pods to Elasticsearch, or print the messages of one tag:
//!
//! ```sh
//! $ fluent-in --listen 0.0.0.0:24224 --shared-key file:/etc/bareplane/fluent-key --state /var/lib/logs/in --into 'kube-enrich --state pods | efk-ship --url https://es.lan:9200 --index logs-pods-default'
//! $ fluent-in | jq -r 'select(."fluent.tag" == "app.web") | .message'
//! ```
//!
//! # Delivery
//! With `--state` and `--into`, events are acknowledged when they are on disk. They stay there until
//! the pipeline has taken them; see log-tail(1). When the spool is full, nothing more is read, and the
//! senders keep their events.
//!
//! A sender without an acknowledgement repeats its chunk. fluent-in remembers the last 8192 chunks,
//! also in the next run, and does not print a repeated one again.
//!
//! Without `--into` an event is acknowledged when the reader has taken it from the pipe.
//!
//! # Access
//! Everybody who can reach `--listen`, unless you require a shared key (`--shared-key`), a password
//! (`--login`) or a client certificate (`--ca-file`). Keys and passwords are never sent, but events are
//! not encrypted without `--cert-file`.
//!
//! Fluentd does not send to a machine with its own host name: set another with `--host`.
//!
//! # Unusual events
//! An event without a time gets the current one. A time can be text, or a number in seconds,
//! milliseconds or finer. A record that is not a map becomes the `message`. Bytes that are not UTF-8
//! are replaced.
//!
//! An invalid message, or a chunk with an invalid event, is reported and closes its connection. Nothing
//! of this chunk is accepted or acknowledged.
//!
//! # Exit status
//! 0 ended by a signal, or its reader left; 2 invalid arguments, certificate or state; 3 the address is
//! in use, the disk is full, or a command of `--into` failed: run it again.

// `server::Server` accepts connections and runs a `connection::Connection` on a thread for each. A connection
// authenticates its sender (`auth`), decodes messages, and passes each `EventBatch` to the main thread
// (`run`). There `sink::Sink` drops duplicate chunks (`dedup`), writes the events, and confirms the batch,
// after which the connection sends its acknowledgements.
mod auth;
mod connection;
mod dedup;
mod run;
mod semaphore;
mod server;
mod sink;
mod socket;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

use clap::Parser;
use cli::Out;
use fault::SecretRef;
use values::units::Size;

#[derive(Parser)]
struct Args {
    /// Address to listen on; [::]:24224 includes IPv6
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:24224")]
    listen: SocketAddr,
    /// Save events in files beside FILE until the command of --into has taken them
    #[arg(long, value_name = "FILE", requires = "into")]
    state: Option<PathBuf>,
    #[command(flatten)]
    into: batch_options::ShipperArgs,
    /// Maximum size of a chunk; larger ones are refused
    #[arg(long, value_name = "SIZE", default_value = "64MiB")]
    max_chunk: Size,
    /// Maximum number of connections
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    connections: u32,
    #[command(flatten)]
    auth: AuthArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Options for authenticating senders, and for identifying this server to them.
#[derive(clap::Args)]
#[command(next_help_heading = "Sender options")]
struct AuthArgs {
    /// Shared key that senders need, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    shared_key: Option<SecretRef>,
    /// User name and password of a sender; can be repeated
    #[arg(long = "login", value_name = "NAME=env:NAME|file:PATH")]
    users: Vec<User>,
    /// Host name to present to senders [default: that of this machine]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    #[command(flatten)]
    tls: listen_options::ServerTlsArgs,
}

/// A `--login` value: a user name and the source of its password.
#[derive(Clone, Debug)]
struct User {
    name: String,
    password: SecretRef,
}

impl FromStr for User {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The error does not quote the value, because it may contain a literal password.
        let (name, source) = text.split_once('=').ok_or("use NAME=env:NAME or NAME=file:PATH")?;
        Ok(Self { name: name.to_owned(), password: source.parse()? })
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    run::run(args, out)
}
