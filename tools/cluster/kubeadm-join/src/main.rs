//! Joins a node to a cluster.
//!
//! It runs `kubeadm join` with a configuration made from the platform document, so
//! that each node joins in its own role and with its own address.
//!
//! On a control plane, `renew` creates the credentials. On the new node, `apply`
//! joins it to the cluster.
//!
//! A node that has joined is never changed. `check`, `plan` and `apply` compare it
//! with the documents, and print a finding for each setting that differs.
//! kubeadm-reconfigure(1) puts such settings into effect.
//!
//! To join a node:
//!
//! ```sh
//! $ kubeadm-join renew --out credentials.json platform.yaml     # on a control plane
//! $ kubeadm-join apply --credentials credentials.json platform.yaml     # on the new node
//! ```
//!
//! For a cluster where you cannot run `renew`, create a token yourself; `render`
//! then prints kubeadm's configuration, and `status` shows whether the credentials
//! are still valid:
//!
//! ```console
//! $ kubeadm-join ca-hash ca.crt
//! sha256:[..]
//! $ kubeadm-join mint-token --endpoint 10.77.0.100:6443 --ca ca.crt --secret token.yaml --out credentials.json
//! {"record":"credentials","endpoint":"10.77.0.100:6443","ca_cert_hash":"sha256:[..]","token_id":"[..]",[..]"path":"credentials.json"}
//! $ kubeadm-join render --host w1 --credentials credentials.json platform.yaml | grep -c controlPlane
//! 0
//! $ kubeadm-join render --host cp2 --credentials credentials.json platform.yaml || echo "status $?"
//! kubeadm-join: rendering for cp2: the credentials have no certificate key, which a control plane needs to join
//! status 2
//! $ kubeadm-join status --credentials credentials.json --min-ttl 48h > /dev/null || echo "status $?"
//! kubeadm-join: the token is only valid for 23 h 59 min
//! status 1
//! ```
//!
//! # Checks
//!
//! - stage: what kubeadm has already done on this machine
//! - token, certificate-key: present and still valid
//! - encryption-keys: with `cluster.encryption`, a control plane has the keys of the
//!   others, from `--encryption-config` or in `/etc/kubernetes/pki/encryption.yaml`
//! - address, interface, vip: this machine has the platform's address on the right
//!   interface, and holds the virtual address only if it is a balancer
//! - kubeadm-version, kubelet-version, runtime: as the platform document says
//! - endpoint, cluster-info: the cluster answers, its information is signed with
//!   the token, and its CA has the expected hash
//!
//! On a node that has joined, the credentials need not be valid, and these checks
//! are added:
//!
//! - kubernetes-version: the kubelet and the static pods
//! - membership: the cluster's endpoint, the node's name, and the CA of the
//!   credentials
//! - kubelet-flags, kubelet-config, options, and the static pods of a control plane:
//!   as in kubeadm-init(1). Without `--extra`, settings that the node received from
//!   the cluster and the platform document does not cover are accepted
//!
//! # Exit status
//!
//! 0 joined as the documents say, or credentials valid; 1 a check failed (`endpoint`
//! does if the cluster does not answer), a setting is not in effect, changes pending
//! (`plan`), refused by kubeadm's preflight checks, or credentials that expire within
//! `--min-ttl`; 2 invalid arguments, document or file; 3 kubeadm failed or lost the
//! cluster, or the time limit is reached: try again.
//!
//! # Notes
//!
//! Credentials are also saved by `kubeadm-init apply`, and `parse` reads them from
//! kubeadm's own output. Only their owner can read the files.
//!
//! By default, a token is valid for one day and the uploaded certificates for two
//! hours. To join a control plane later, run `renew` first.
//!
//! The CA hash is that of the public key (`SubjectPublicKeyInfo`), for RSA and
//! ECDSA keys alike. `sha256:e3b0c442…` is refused: it is the hash of empty input,
//! which the usual `openssl rsa` command prints for an ECDSA key.
//!
//! `apply` waits up to 90 s for the cluster's address: balancers give it up while
//! no API server is ready, as can happen while another control plane joins.
//!
//! kubeadm's `--skip-phases` may name the add-ons, as for kubeadm-init(1); they are
//! not passed on. etcd's data directory may hold `lost+found`.
//!
//! If `apply` is interrupted, `check` fails until you run it again. To undo a join,
//! use `kubeadm reset`.
//!
//! `--config-version` v1beta3 is refused from Kubernetes 1.37, and v1beta4
//! before 1.31.

// `options` resolves the command line into a `JoinContext`, and `apply` runs the preflight checks and
// `kubeadm join` with it. `renew` and `secrets` hold the subcommands that create, parse and verify join
// credentials.
mod apply;
mod options;
mod renew;
mod secrets;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Out};
use kubeadm::{Operation, Stage};
use records::Status;

use crate::options::JoinArgs;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print kubeadm's configuration, without secrets
    Render(JoinArgs),
    /// Check for problems that prevent joining
    Check(JoinArgs),
    /// Show what would be done
    Plan(JoinArgs),
    /// Join the cluster
    Apply {
        #[command(flatten)]
        options: JoinArgs,
        /// Time limit for kubeadm
        #[arg(long, value_name = "TIME", default_value = "10m")]
        timeout: cli::Duration,
        /// Continue even if checks fail
        #[arg(long)]
        force: bool,
    },
    /// Create new credentials, on a control plane
    Renew(renew::RenewArgs),
    /// Create a token that someone else adds to the cluster
    MintToken(secrets::MintTokenArgs),
    /// Read credentials from kubeadm's output
    Parse(secrets::ParseArgs),
    /// Print the hash of a cluster's CA certificate
    CaHash(secrets::CaHashArgs),
    /// Check that a cluster matches the credentials
    VerifyClusterInfo(secrets::VerifyArgs),
    /// Show how long the credentials are still valid
    Status(secrets::StatusArgs),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render(options) => {
            out.write(options.resolve()?.render_config(true)?.as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::Check(options) => {
            let ctx = options.resolve()?;
            if ctx.credentials().is_some() {
                // Rendering validates the documents and the credentials.
                ctx.render_config(true)?;
            }

            let stage = ctx.stage()?;
            let mut checker = apply::preflight(&ctx, stage)?;
            if ctx.has_joined(stage) {
                checker.findings.extend(ctx.check_drift()?.findings);
            } else if matches!(stage, Stage::Unfinished { operation: Operation::Join, .. }) {
                let reason = "the node has not joined completely";
                checker
                    .add_finding("unfinished-change", Status::Fail, reason)
                    .fix("`kubeadm-join apply` continues");
            }

            out.emit_findings(checker.findings)
        }
        Command::Plan(options) => {
            let ctx = options.resolve()?;
            let config = ctx.credentials().map(|_| ctx.render_config(true)).transpose()?;
            let stage = ctx.stage()?;
            if ctx.has_joined(stage) {
                return apply::report_findings(&ctx.check_drift()?, out);
            }

            let checker = apply::preflight(&ctx, stage)?;
            if checker.has_conflicting_state() {
                return apply::report_findings(&checker, out);
            }

            checker.failures_and_warnings().for_each(cli::warn_finding);
            cli::verbose(format!(
                "would run: {}",
                ctx.kubeadm_invocation(stage, String::new(), apply::REQUEST_TIMEOUT).command_line()
            ));
            out.emit(&kubeadm::change_record(ctx.host(), config.as_deref()))?;
            Ok(Answer::No)
        }
        Command::Apply { options, timeout, force } => {
            apply::apply(&options.resolve()?, **timeout, *force, out)
        }
        Command::Renew(renew) => renew.run(out),
        Command::MintToken(mint) => mint.run(out),
        Command::Parse(parse) => parse.run(out),
        Command::CaHash(hash) => hash.run(out),
        Command::VerifyClusterInfo(verify) => verify.run(out),
        Command::Status(status) => status.run(out),
    }
}

impl options::JoinContext {
    fn stage(&self) -> cli::Result<Stage> {
        self.node_root.stage_for(Operation::Join).context("looking at /etc/kubernetes")
    }

    /// Returns whether the host has joined in its intended role.
    fn has_joined(&self, stage: Stage) -> bool {
        stage == if self.is_control_plane { Stage::ControlPlane } else { Stage::Worker }
    }
}
