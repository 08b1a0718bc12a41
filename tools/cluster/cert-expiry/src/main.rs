//! Checks when the cluster's certificates expire.
//!
//! `scan` reads certificates from directories, files (PEM or DER), kubeconfigs and
//! running servers (HOST:PORT). It prints a record for each certificate and a
//! finding for each problem.
//!
//! To check the same files as of two different days:
//!
//! ```console
//! $ cert-expiry scan --at 2026-11-26T00:00:00Z pki && echo all is well
//! {"record":"certificate","source":"pki/apiserver.crt",[..]"not_after":"2027-10-04T22:53:16Z","remaining_s":27039196,[..]
//! {"record":"certificate","source":"pki/ca.crt",[..]
//! all is well
//! $ cert-expiry scan --at 2027-10-01T00:00:00Z pki/apiserver.crt >records || echo "status $?"
//! status 1
//! $ grep -o '"check":.*"severity":"[a-z]*"' records
//! "check":"expiry","status":"fail","severity":"high"
//! ```
//!
//! Without arguments, `scan` checks the certificates of a kubeadm node, which are
//! valid for one year.
//!
//! To write metrics for Prometheus, or to check running servers as well:
//!
//! ```sh
//! $ cert-expiry scan --metrics /var/lib/node_exporter/cert-expiry.prom
//! $ cert-expiry scan --platform platform.yaml /etc/kubernetes/pki 127.0.0.1:6443 127.0.0.1:2379
//! ```
//!
//! # Checks
//!
//! - expiry: the certificate has expired or will expire soon (`--crit`, `--warn`)
//! - not-yet-valid: the certificate is not valid yet; check the clock
//! - ca-mismatch: the CA beside the certificate, or the CA named as its issuer, did
//!   not sign it
//! - key-mismatch: the key beside the certificate (NAME.key) belongs to another one
//! - san: the certificate lacks its host's address or, for an API server, the
//!   virtual address (`--platform`)
//! - stale: the server still presents the certificate from before the renewal
//! - not-restarted: etcd, the API server, the controller manager or the scheduler
//!   was started before its certificate or kubeconfig was written
//! - differs: the server presents a newer certificate than the file, or another one
//!   of the same age
//! - unreachable: the server did not answer
//! - superseded: an unused copy, which is not checked and does not change the status
//!
//! # Exit status
//!
//! 0 no problems found; 1 findings, warnings included, or some servers did not
//! answer; 2 invalid arguments, or a file cannot be read (the others are still
//! checked); 3 only servers were given and none answered: try again.
//!
//! # Notes
//!
//! `scan` does not verify the servers it connects to, and needs no client
//! certificate, not even for etcd.
//!
//! Certificates presented on ports 6443, 2379, 2380 and 10250 of this machine are
//! compared with apiserver.crt, etcd/server.crt, etcd/peer.crt and kubelet.crt, if
//! `scan` read these files. For other servers, name the file with `--file`.
//!
//! `not-restarted` needs the static pods' manifests and processes: run `scan` on the
//! control plane, as root. cluster-renew(1) renews and restarts.
//!
//! Older versions of a file NAME-current.pem are ignored. In a directory, a
//! certificate is an unused copy if a later one has its subject, and its path marks it
//! as a copy: `pki/expired/apiserver.crt`, `pki.bak/apiserver.crt` or
//! `pki/apiserver-2025.crt` beside `pki/apiserver.crt`. It has no metric. A file that
//! you name, or that a static pod uses, is always checked.

// `source` collects certificate chains from files, kubeconfigs and servers into a `Scan`. `record` converts
// them to records, `checks` produces the findings, and `metrics` turns both into Prometheus series.
// `static_pods` and `superseded` tell the files in use from copies.
mod checks;
mod metrics;
mod record;
mod source;
mod static_pods;
mod superseded;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Instant, SystemTime};

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Input, Out};
use records::Status;

use crate::checks::CertificateChecker;
use crate::source::{Scan, Source};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print certificates and their problems
    Scan(ScanArgs),
}

#[derive(clap::Args)]
struct ScanArgs {
    /// Directories, files, kubeconfigs or HOST:PORT [default: those of kubeadm]
    #[arg(value_name = "SOURCE")]
    sources: Vec<Source>,
    /// Warn this long before a certificate expires
    #[arg(long, value_name = "TIME", default_value = "30d")]
    warn: cli::Duration,
    /// Fail this long before a certificate expires
    #[arg(long, value_name = "TIME", default_value = "7d")]
    crit: cli::Duration,
    /// Check as of this time (RFC 3339) [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<cli::Timestamp>,
    /// Certificate file that the servers should present
    #[arg(long = "file", value_name = "FILE")]
    expected: Option<PathBuf>,
    /// Platform document whose addresses the certificates must contain
    #[arg(long, value_name = "FILE")]
    platform: Option<Input>,
    /// Time limit for all servers together
    #[arg(long, value_name = "TIME", default_value = "10s")]
    timeout: cli::Duration,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let Command::Scan(options) = &args.command;
    let platform = options.platform.as_ref().map(|file| file.parse_document(platform::parse)).transpose()?;
    let scan =
        Scan::collect(&options.sources, options.expected.as_deref(), Instant::now() + *options.timeout)?;
    let checker = CertificateChecker {
        now: options.at.map_or_else(SystemTime::now, Into::into),
        warn_threshold: *options.warn,
        critical_threshold: *options.crit.min(options.warn),
        platform: platform.as_ref(),
    };

    let records = record::certificate_records(scan.chains.iter(), checker.now);
    let copies = record::certificate_records(scan.superseded.iter().map(|(entry, _)| entry), checker.now);
    for record in records.iter().chain(&copies) {
        out.emit(record)?;
    }

    let findings = checker.findings(&scan);
    for finding in &findings {
        out.emit(finding)?;
    }

    options.metrics.write_families(&metrics::metric_families(&records, &findings))?;
    match (scan.errors, scan.unreachable.first()) {
        (errors, _) if !errors.is_empty() => {
            let is_file_missing = errors.iter().any(|message| message.ends_with("no such file or directory"));
            let error = Error::invalid_all("reading certificates", errors);
            Err(if is_file_missing { error.hint("a server is named HOST:PORT") } else { error })
        }
        (_, Some((server, failure))) if scan.chains.is_empty() => {
            let other_servers_note =
                if scan.unreachable.len() > 1 { ", nor does any other server" } else { "" };
            Err(Error::unavailable(format!("asking {server}"), format!("{failure}{other_servers_note}")))
        }
        _ => Ok(Answer::from(findings.iter().all(|finding| finding.status == Status::NotApplicable))),
    }
}
