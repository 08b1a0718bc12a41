//! Sends values to Zabbix.
//!
//! It sends `metric` records and Zabbix values to the first server or proxy that answers, and prints a
//! `zabbix-item` record for each item that did not get its values.
//!
//! If no server answers, you can run it again:
//!
//! ```console
//! $ echo '{"host":"cp1","key":"backup.age","value":3600}' > values
//! $ zbx-send --server 127.0.0.1:1 --tries 1 values || echo "status $?"
//! zbx-send: asking 127.0.0.1:1: connection refused
//! hint: --spool DIR keeps values for the next run
//! status 3
//! ```
//!
//! To discover items and send their values every minute from cron, or to encrypt with a pre-shared key:
//!
//! ```sh
//! $ redfish-metrics … | zbx-lld --passthrough | zbx-send --server zabbix.lan --spool /var/spool/bareplane/zabbix
//! $ zbx-send --server proxy1,proxy2 --psk-identity cp1 --psk file:/etc/bareplane/zabbix.psk values
//! ```
//!
//! # Records
//! The target of a `metric` is the Zabbix host. In `--key`, `{metric}` is its name and `{id}` its label
//! `id`, or else all labels; unit, target and any label work too. A `scrape` record becomes the metric
//! `scrape_complete`, unless the machine was `not-asked`. Other records are skipped and counted; skipped log entries get a warning.
//!
//! A sensor's own health is also sent as the metric `part_health`, whose item zbx-lld(1) discovers. If that item
//! is missing, only a fault is reported.
//!
//! A Zabbix value has `host`, `key`, `value`, and optionally `clock` and `ns`, or `time`. `"state": 1`
//! makes the item "not supported", with the value as the reason; so does a value that could not be read
//! (null). Parts that are absent or off send nothing. Values of one second keep their order.
//!
//! # Sender lines
//! An input file of `zabbix_sender(1)` is recognised by its first line, `HOST KEY VALUE`. Fields may be in double
//! quotes, and the host `-` stands for `--host`. `--with-timestamps` and `--with-ns` mean what they mean there.
//!
//! # Clusters and proxy groups
//! Separate servers with `,`, and the nodes of a cluster with `;`. For a proxy group, name any of its proxies:
//! each host's values go to the proxy that monitors it.
//!
//! # Unknown items
//! Zabbix drops their values, and says only how many. zbx-send finds out which items, without sending a
//! value twice. An unsupported item may only be noticed at its next value. New items work about a
//! minute after their discovery: `--discovery-timeout 2m` repeats dropped values for this long.
//!
//! Zabbix also accepts what it cannot convert, such as text for a number. With `--url`, zbx-send asks
//! the frontend for such items; `--user`, `--password`, `--token` and `--proxy` are for the frontend
//! only.
//!
//! # Certificates
//! With `--tls`, a certificate without host names, as Zabbix's manual makes them, is accepted if a CA of
//! `--ca-file` signed it. Any agent of that CA could then pose as the server: prevent that with
//! `--tls-server-cert-subject` and `--tls-server-cert-issuer`, written as for `zabbix_sender(1)`. A certificate
//! with host names must have the one in `--server`, unless one of these options is given with `--ca-file`.
//! `--fingerprint` pins the server's own certificate.
//!
//! # When no server answers
//! With `--spool`, values stay on disk until Zabbix has them; the next run sends them first. After a
//! crash some are sent twice with the same time, and Zabbix keeps one. zbx-send can read the files in
//! this folder. Values without an item leave it once `--discovery-timeout` is over and their `zabbix-item`
//! record is delivered. A file that cannot be read stays, and makes the status 1. If the disk is full, values
//! are sent without being saved.
//!
//! # Exit status
//! 0 Zabbix accepted all values; 1 it did not accept or could not use some: see the records; 2 invalid
//! arguments or records, or access denied; 3 no server answers: values in `--spool` are counted.
//! `zabbix_sender(1)` uses 2 and 1 where zbx-send uses 1 and 3.

// `Shipper` converts input lines to values (`ValueParser`), batches them, saves each batch in the `Spool` and
// hands it to `Delivery`, which retries and finds the unknown items. With `--url`, `SupportChecker` queries
// the frontend for items that became unsupported.
mod delivery;
mod parser;
mod sender_line;
mod sensor_health;
mod shipper;
mod spool;
mod support;

use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Instant;

use clap::Parser;
use cli::{Context, Duration, Error, HostPort, Input, Out, read_secret};
use fault::SecretRef;
use http_options::ConnectionArgs;
use process::StopSignal;
use zabbix::{DistinguishedName, KeyTemplate, Sender, ServerIdentity, Template, Tls};

use crate::shipper::Shipper;

#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command-line flag")]
struct Args {
    /// File with values; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    input: Input,
    /// Zabbix servers or proxies; the first that answers gets the values
    #[arg(long, value_name = "HOST[:PORT]", required = true, value_delimiter = ',')]
    server: Vec<Server>,
    /// Item key for a metric
    #[arg(long, value_name = "TEXT", default_value = "bareplane[{metric},{id}]")]
    key: KeyTemplate,
    /// Zabbix host for a metric, and for `-` in a sender line
    #[arg(long, value_name = "TEXT", default_value = "{target}")]
    host: Template,
    /// Read sender lines that have a Unix time before the value
    #[arg(long)]
    with_timestamps: bool,
    /// Read sender lines that also have nanoseconds
    #[arg(long, requires = "with_timestamps")]
    with_ns: bool,
    /// Save values in DIR until Zabbix has accepted them
    #[arg(long, value_name = "DIR")]
    spool: Option<std::path::PathBuf>,
    /// Repeat values of items that Zabbix does not know yet, for this long
    #[arg(long, value_name = "TIME", default_value = "0s")]
    discovery_timeout: Duration,
    /// Use TLS with certificates
    #[arg(long)]
    tls: bool,
    /// Require this issuer of the server's certificate, such as 'CN=Signing CA,O=Example'
    #[arg(long, value_name = "NAME", requires = "tls")]
    tls_server_cert_issuer: Option<DistinguishedName>,
    /// Require this subject of the server's certificate, such as 'CN=Zabbix server,O=Example'
    #[arg(long, value_name = "NAME", requires = "tls")]
    tls_server_cert_subject: Option<DistinguishedName>,
    /// Use TLS with a pre-shared key: its identity
    #[arg(long, value_name = "NAME", requires = "psk", conflicts_with = "tls")]
    psk_identity: Option<String>,
    /// Pre-shared key in hexadecimal, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "psk_identity")]
    psk: Option<SecretRef>,
    /// Compress the data
    #[arg(long)]
    compress: bool,
    /// Ask the Zabbix frontend at this URL for items that could not use their values
    #[arg(long, value_name = "URL")]
    url: Option<http_options::Url>,
    #[command(flatten)]
    access: ConnectionArgs,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME")]
    timeout: Option<Duration>,
    #[command(flatten)]
    reject_options: cli::RejectArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Addresses of a Zabbix server or proxy, or of a cluster's nodes, which Zabbix separates by semicolons. The
/// default port is 10051.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Server(Vec<HostPort>);

impl FromStr for Server {
    type Err = values::AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split(';')
            .map(|node| HostPort::with_default_port(node, zabbix::DEFAULT_PORT))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::ZabbixServer, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let deadline = args.timeout.map(|deadline| Instant::now() + *deadline);
    let stop = Arc::new(
        StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline)).context("catching signals")?,
    );
    let servers = args
        .server
        .iter()
        .flat_map(|Server(nodes)| nodes)
        .map(|node| (node.host.clone(), node.port))
        .collect();

    if args.url.is_none() && !args.tls && args.access.tls.is_given() {
        cli::warn_with_hint("the certificate options are not used", "add --tls");
    }
    if args.url.is_none() && args.access.proxy.is_given() {
        cli::warn("--proxy is not used: it applies to --url only");
    }

    let tls = tls_config(args)?;
    let sender = Sender::new(servers, tls.as_ref(), args.compress, *args.access.request_timeout, &stop)
        .context("preparing to send")?;
    let mut shipper = Shipper::open(args, sender, &stop)?;
    let answer = match shipper.ship_all(&args.input) {
        Ok(()) => shipper.finish(out),
        Err(error) => shipper.report_unknown_items(out).and(Err(error)),
    };
    shipper.counts.log_summary();
    args.metrics.write(&shipper.counts.metrics())?;
    answer
}

fn tls_config(args: &Args) -> cli::Result<Option<Tls>> {
    if let (Some(identity), Some(source)) = (&args.psk_identity, &args.psk) {
        let psk_hex = read_secret(source)?;
        let psk_bytes = psk_hex.trim().as_bytes().chunks(2).map(|pair| {
            std::str::from_utf8(pair)
                .ok()
                .filter(|pair| pair.len() == 2)
                .and_then(|pair| u8::from_str_radix(pair, 16).ok())
        });
        let psk_bytes: Option<Vec<u8>> = psk_bytes.collect();
        let psk_bytes = psk_bytes.filter(|psk_bytes| psk_bytes.len() >= 16).ok_or_else(|| {
            Error::invalid(format!("reading the secret {source}"), "not 32 or more hexadecimal digits")
                .hint("openssl rand -hex 32")
        })?;
        return Ok(Some(Tls::Psk { identity: identity.clone(), key: psk_bytes }));
    }

    if !args.tls {
        return Ok(None);
    }

    let options = args.access.client_options()?;
    Ok(Some(Tls::Certificates {
        server: ServerIdentity {
            trust: options.trust,
            issuer: args.tls_server_cert_issuer.clone(),
            subject: args.tls_server_cert_subject.clone(),
        },
        client_identity: options.identity.map(http_client::Identity::into_pem),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_port_defaults_to_10051() {
        for (text, expected) in [
            ("zabbix.lan", "zabbix.lan:10051"),
            ("10.0.0.1:17051", "10.0.0.1:17051"),
            ("2001:db8::1", "[2001:db8::1]:10051"),
            ("[2001:db8::1]:7", "[2001:db8::1]:7"),
        ] {
            assert_eq!(text.parse::<Server>().unwrap().0[0].to_string(), expected);
        }

        assert_eq!(
            "a;b:7".parse::<Server>().unwrap().0,
            ["a:10051", "b:7"].map(|node| node.parse().unwrap())
        );
        assert!("a:b".parse::<Server>().is_err());
    }
}
