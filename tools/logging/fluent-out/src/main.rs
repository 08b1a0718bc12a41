//! Sends events over the Fluentd forward protocol, to Fluentd, Fluent Bit, an OpenTelemetry Collector
//! or fluent-in.
//!
//! It reads one JSON object per line, and sends each event until a receiver acknowledges it.
//!
//! To send the logs of all pods to the first of two receivers that answers:
//!
//! ```sh
//! $ log-tail --state s --into 'log-parse --checkpoint p | fluent-out --to logs1.lan:24224,logs2.lan:24224 --shared-key file:key --mode gzip' '/var/log/pods/*/*/*.log'
//! ```
//!
//! If no receiver answers within `--retry-timeout`, run it again:
//!
//! ```console
//! $ echo '{"message":"hello"}' | fluent-out --to 127.0.0.1:1 --retry-timeout 0s || echo "status $?"
//! fluent-out: 1 in = 0 acknowledged + 0 rejected + 1 not sent; 0 sent again
//! fluent-out: asking 127.0.0.1:1: connection refused
//! status 3
//! ```
//!
//! # Time and tag
//! The time of an event is its field `@timestamp`, or now. Its tag is its field `fluent.tag`, or
//! `--tag`. Both fields stay in the event. Numbers with more digits than a double can hold are sent as
//! text.
//!
//! # Retries
//! A chunk that is not acknowledged within `--ack-timeout`, or before the connection breaks, is sent again
//! to the next host of `--to`. fluent-in recognizes repeated chunks; other receivers may store them
//! twice. Meanwhile nothing more is read. After `--retry-timeout` without an acknowledgement the status is
//! 3.
//!
//! # Access denied
//! If a receiver is on another machine, all are reached by TLS, unless you give `--no-tls`.
//!
//! A receiver that denies access, or has an untrusted certificate, is reported and the next one is
//! tried. If all do, the status is 2. Fluentd also refuses senders with its own host name: set another
//! with `--host`.
//!
//! # Exit status
//! 0 all events were acknowledged, or are in the file of `--reject`; 1 more were rejected than
//! `--max-reject` allows; 2 invalid arguments, all receivers deny access, or, without `--reject`, an
//! invalid event; 3 ended by a signal, or no receiver answers: run it again.

// `run::Forwarder` reads events and collects them into one chunk for each tag. `sender::Sender` keeps each
// chunk until it is acknowledged, and handles retries and failover. `connection::Connection` implements the
// protocol with one receiver.
mod connection;
mod run;
mod sender;

use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Duration, HostPort, Input, Out};
use fault::SecretRef;
use http_options::TlsArgs;
use values::units::Size;

#[derive(Debug, Parser)]
struct Args {
    /// File with events; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    events: Input,
    /// Receivers; the next one is used if one does not answer
    #[arg(long, value_name = "HOST:PORT", required = true, value_delimiter = ',')]
    to: Vec<HostPort>,
    /// Tag for events without a field `fluent.tag`
    #[arg(long, value_name = "NAME", default_value = "bareplane")]
    tag: String,
    /// Message format of the protocol
    #[arg(long, value_name = "MODE", default_value = "packed")]
    mode: Mode,
    /// Size of a chunk
    #[arg(long, value_name = "SIZE", default_value = "1MiB")]
    chunk: Size,
    #[command(flatten)]
    reject_options: cli::RejectArgs,
    /// Time limit for an acknowledgement
    #[arg(long, value_name = "TIME", default_value = "1m")]
    ack_timeout: Duration,
    /// Give up after this time without an acknowledgement
    #[arg(long, value_name = "TIME", default_value = "15m")]
    retry_timeout: Duration,
    #[command(flatten)]
    auth: AuthArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Options for authenticating to receivers, and for TLS.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Receiver options")]
struct AuthArgs {
    /// Shared key, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    shared_key: Option<SecretRef>,
    /// User name
    #[arg(long, value_name = "NAME", requires = "password")]
    user: Option<String>,
    /// Password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "user")]
    password: Option<SecretRef>,
    /// Host name to present to receivers [default: that of this machine]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use TLS also on this machine
    #[arg(long)]
    tls: bool,
    /// Send to other machines without TLS
    #[arg(long, conflicts_with = "tls")]
    no_tls: bool,
    #[command(flatten)]
    certificates: TlsArgs,
}

/// The event modes of the forward protocol.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mode {
    /// Many events in one binary chunk (`PackedForward`)
    Packed,
    /// The same, compressed
    Gzip,
    /// Many events in a list (`Forward`), for receivers without support for chunks
    Forward,
    /// One event per message (`Message`); slow
    Message,
}

impl From<Mode> for log_formats::fluent::Mode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Packed => Self::Packed,
            Mode::Gzip => Self::Gzip,
            Mode::Forward => Self::Forward,
            Mode::Message => Self::Message,
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, _: &mut Out) -> cli::Result {
    run::run(args)
}
