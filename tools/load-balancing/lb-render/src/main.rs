//! Renders or lints load balancer configurations.
//!
//! From the platform document, it renders haproxy.cfg, keepalived.conf, a sysctl
//! file and systemd units for each balancer. By default it prints them as records
//! for lb-apply, followed by findings about the document and by the outage to
//! expect from each failure.
//!
//! To print one file, or to write all files below a directory:
//!
//! ```console
//! $ lb-render --node lb1 --file keepalived platform.yaml | grep -A 4 vrrp_instance
//! vrrp_instance VI_4 {
//!     state BACKUP
//!     interface eth0
//!     virtual_router_id 51
//!     priority 254
//! $ lb-render --out rendered platform.yaml && ls rendered
//! lb1
//! lb2
//! ```
//!
//! To see what would change on this balancer:
//!
//! ```sh
//! $ lb-render --node lb1 platform.yaml | lb-apply plan
//! ```
//!
//! `lint` checks existing files: haproxy.cfg, keepalived.conf, and the script that
//! keepalived runs. Files of several nodes are compared with each other. Give all
//! files of a machine together, so that port conflicts are found.
//!
//! `lint` judges whether clients keep their service. A finding fails if a daemon refuses
//! the file, if clients do not get through, if the address never leaves a dead haproxy,
//! or if keepalived does not apply a failover setting. So does what lengthens an outage:
//! missing timeouts or `option redispatch`, a check that sends no request, or checks that
//! need over 15 s, a controller's lease, to notice an unreachable server. Tuning and
//! security are warnings. `lint` knows the common reasons for a refusal; `haproxy -c` and
//! `keepalived -t` know all.
//!
//! To check a file:
//!
//! ```console
//! $ lb-render --node lb1 --file keepalived platform.yaml | sed 's/state BACKUP/state MASTER/' >own.conf
//! $ lb-render lint own.conf | grep -o '"check":"[a-z-]*","status":"[a-z]*"'
//! "check":"master-nopreempt","status":"fail"
//! ```
//!
//! If you give `lint` the keepalived.conf of every node that shares an address, it
//! also predicts what happens in each failure: who holds the address, how long the
//! outage lasts, and why. Add haproxy.cfg and the check script for complete
//! predictions. `ha-drill --predictions` compares them with a real outage.
//!
//! To draw the predictions:
//!
//! ```sh
//! $ lb-render lint --format text lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg check_apiserver.sh
//! ```
//!
//! # What it renders
//!
//! haproxy passes TLS through to the API servers (mode tcp) and checks `/readyz` on
//! each, with verified certificates. If a server refuses or does not answer, a new
//! connection goes to another server after 100 ms.
//!
//! keepalived uses VRRP version 3 with unicast peers. It follows a file that
//! `ha-vipcheck --watch` writes, and checks once a second that the file is still
//! updated. When a fault is detected, the backup takes over within a few
//! milliseconds. IPv4 and IPv6 addresses are in one sync group and always move
//! together.
//!
//! The sysctl file sets `net.core.somaxconn` to 4096 and `tcp_max_syn_backlog` to
//! 8192. With `--current-sysctls /proc/sys`, higher values of the machine are kept.
//!
//! # Listeners
//!
//! Each entry of `load_balancing.listeners` becomes the frontend `listener-NAME` on the
//! virtual addresses, for up to 50,000 connections, and the backend `workers-NAME`. Its
//! servers are named as the hosts with the role worker, and are their node ports in the
//! cluster's primary IP family. `proxy_protocol` sends version 2 of the PROXY protocol.
//! With `allow`, haproxy closes the connections of clients in other networks.
//!
//! haproxy connects to each node port every 2 s, and less often beyond 400 workers. With
//! `health_check_node_port` it requests `/healthz` there instead. A listener without a
//! healthy worker does not move the virtual addresses.
//!
//! With `cluster.failover: fast`, the add-on traefik must also answer `OPTIONS *`. With several
//! workers, one also gets no new connections once its Traefik answers `GET *` on the node port for
//! HTTP with 503, which it does for five seconds before it stops. After an
//! outage it may not yet know which pods are gone, so for 70 s its worker gets requests only
//! if no other is available. For that, each worker has a backup server `HOST:returning`, and
//! the checks slow down beyond 200 workers. lb-stats and node-roll treat the two as one.
//!
//! A balancer that reaches no API server keeps the addresses while a listener has a healthy
//! worker, unless another balancer serves the API. The prediction `api-down` is for this case.
//!
//! # The advert interval
//!
//! If the holder stops answering, the backup takes over after two to three advert
//! intervals (`load_balancing.advert_ms`). Recommended values:
//!
//! - 100 ms: ordinary machines and networks
//! - 50 ms: physical machines, or hypervisors without overcommitment
//! - 30 ms: the same, if both balancers share a switch and nothing else competes
//!   for their CPUs
//! - 300 to 1000 ms: machines that are paused for live migration or snapshots
//!
//! The finding `advert-interval` shows the outage for each value.
//!
//! # Files
//!
//! - `/etc/haproxy/haproxy.cfg`, `/etc/keepalived/keepalived.conf`,
//!   `/etc/sysctl.d/60-bareplane-lb.conf`
//! - the units `bareplane-vipcheck.service` and `bareplane-notify.service`
//! - drop-ins for the haproxy and keepalived services or, with `--static-pod`,
//!   manifests of both pods
//! - with listeners, the unit `bareplane-listeners.service`, which haproxy's service
//!   starts. It drops kube-proxy's ICMP rejections of their node ports, on which
//!   haproxy 2.6.12 would poll in a busy loop. It does nothing without `/usr/sbin/nft`.
//!
//! The files expect ha-vipcheck and ha-notify in `/usr/local/bin`, where `just install`
//! puts them, or in `/usr/bin` if lb-render is there itself, as with Debian's package. For
//! another PREFIX, use `--tools-dir PREFIX/bin`. Both run on the machine even with
//! `--static-pod`, so that they do not stop together with a pod.
//!
//! # Exit status
//!
//! 0 rendered, or no problems found (`lint`; warnings are allowed without
//! `--strict`); 1 findings (`lint`); 2 invalid arguments, document or file.

// `setup` derives a `BalancerSetup` for each balancer from the platform document, and `Renderer` fills the
// templates with it. `advice` adds findings and failover timing. The `lint` subcommand passes existing files
// to the `failover` crate, and `diagram` draws its predictions.
mod advice;
mod backlog;
mod diagram;
mod include;
mod lint;
mod listeners;
mod render;
mod setup;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use files::Attributes;
use platform::Platform;
use records::FileRecord;

use crate::backlog::Backlog;
use crate::render::{FileKind, Renderer};
use crate::setup::BalancerSetup;

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// The platform document; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    document: Input,
    /// Render only for this balancer
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Print one file instead of records
    #[arg(long, value_name = "KIND", requires = "node", conflicts_with_all = ["out", "json"])]
    file: Option<FileKind>,
    /// Write all files to DIR/NODE instead of printing records
    #[arg(long, value_name = "DIR", conflicts_with = "json")]
    out: Option<PathBuf>,
    /// Print records for lb-apply (the default)
    #[arg(long)]
    json: bool,
    /// Keep connection backlogs that are higher in DIR; on the balancer, /proc/sys
    #[arg(long, value_name = "DIR", requires = "node")]
    current_sysctls: Option<PathBuf>,
    #[command(flatten)]
    options: setup::Options,
}

#[derive(Subcommand)]
enum Command {
    /// Check existing configurations
    Lint(lint::Args),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if let Some(Command::Lint(args)) = &args.command {
        return lint::run(args, out);
    }

    let platform = args.document.parse_document(platform::parse)?;
    let mut setups = build_setups(args, &platform)?;
    if let Some(directory) = &args.current_sysctls {
        let backlog = Backlog::at_least_current(directory)?;
        for setup in &mut setups {
            setup.backlog = backlog;
        }
    }

    let selected_setups =
        setups.iter().filter(|setup| args.node.as_ref().is_none_or(|node| *node == setup.node));
    let renderer = Renderer::new().invalid("reading the templates")?;
    for setup in selected_setups {
        let context = format!("rendering for {}", setup.node);
        if let Some(kind) = args.file {
            let file = renderer.render_file(setup, kind).invalid(context)?;
            out.write(file.content.as_bytes())?;
            return Ok(Answer::Yes);
        }
        for file in renderer.render_all(setup).invalid(context)? {
            match &args.out {
                Some(directory) => write_file(directory, &file)?,
                None => out.emit(&file)?,
            }
        }
    }

    if args.out.is_none() {
        for finding in &advice::findings(&args.document.to_string(), &setups) {
            out.emit(finding)?;
        }
        for prediction in &advice::worst_case_timing(&setups).predictions() {
            out.emit(prediction)?;
        }
        if !setups[0].listeners.is_empty() {
            out.emit(&failover::address_stays_without_api())?;
        }
    }

    Ok(Answer::Yes)
}

/// Builds the setup of every balancer, in document order. Fails if there is none, or if `--node` is not one
/// of them.
fn build_setups(args: &Args, platform: &Platform) -> cli::Result<Vec<BalancerSetup>> {
    let context = format!("reading {}", args.document);
    let names: Vec<_> = platform.balancers().map(|host| host.name.as_str()).collect();
    if names.is_empty() {
        return Err(Error::invalid(context, "no host has the role lb"));
    }

    match &args.node {
        Some(node) if !names.contains(&node.as_str()) => {
            let message = format!("{node} is not a load balancer");
            Err(Error::invalid(context, message)
                .hint(format!("hosts with the role lb: {}", names.join(", "))))
        }
        _ => names
            .iter()
            .map(|name| BalancerSetup::new(platform, name, &args.options))
            .collect::<Result<_, _>>()
            .invalid(context),
    }
}

fn write_file(directory: &std::path::Path, file: &FileRecord) -> cli::Result<()> {
    let path =
        directory.join(file.node.as_deref().unwrap_or_default()).join(file.path.trim_start_matches('/'));
    let context = format!("writing {}", path.display());
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).context(&context)?;
    }
    let mode = u32::from_str_radix(&file.mode, 8).unwrap_or(0o644);
    files::replace(&path, file.content.as_bytes(), &Attributes::mode(mode)).context(context)
}
