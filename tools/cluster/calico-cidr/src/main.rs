//! Checks or sets the cluster's networks in a Calico manifest.
//!
//! `set` writes the pod network, encapsulation, address autodetection and block
//! size of the platform document into the manifest, and leaves every other byte as
//! it is. With `cluster.image_repository` it also moves the images there.
//!
//! To set the pod network, which is commented out in the original calico.yaml:
//!
//! ```console
//! $ calico-cidr get calico.yaml | grep '"cidr"'
//! {"record":"calico-setting","file":"calico.yaml","line":63,"object":"DaemonSet kube-system/calico-node","field":"CALICO_IPV4POOL_CIDR","setting":"cidr","family":"ipv4","state":"commented","value":"192.168.0.0/16","effective":null}
//! $ calico-cidr set --platform platform.yaml calico.yaml >mine.yaml; diff calico.yaml mine.yaml
//! 48a49,50
//! >             - name: IP_AUTODETECTION_METHOD
//! >               value: "kubernetes-internal-ip"
//! 51c53
//! <               value: "Always"
//! ---
//! >               value: "Never"
//! 54c56
//! <               value: "Never"
//! ---
//! >               value: "CrossSubnet"
//! 63,64c65,66
//! <             # - name: CALICO_IPV4POOL_CIDR
//! <             #   value: "192.168.0.0/16"
//! ---
//! >             - name: CALICO_IPV4POOL_CIDR
//! >               value: "10.244.0.0/16"
//! $ calico-cidr plan --platform platform.yaml mine.yaml && echo nothing to change
//! nothing to change
//! ```
//!
//! To check a manifest, or to see what `set` would change:
//!
//! ```console
//! $ calico-cidr check mine.yaml && echo fine
//! fine
//! $ sed 's/# - name: CALICO/- name: CALICO/' calico.yaml | calico-cidr check || echo "status $?"
//! {"record":"finding","tool":"calico-cidr","target":"CALICO_IPV4POOL_CIDR","check":"half","status":"fail",[..]
//! status 1
//! $ calico-cidr plan --cidr 10.10.0.0/16 custom-resources.yaml | grep -o '"action":"[a-z]*"'
//! "action":"update"
//! ```
//!
//! To install Calico, or to compare a manifest with the pools of a running cluster:
//!
//! ```sh
//! $ calico-cidr set --platform platform.yaml calico.yaml | kubectl apply -f -
//! $ kubectl get ippools -o json | calico-cidr check --pools - --platform platform.yaml calico.yaml
//! ```
//!
//! To see whether the manifest upgrades the cluster's Calico:
//!
//! ```console
//! $ echo quay.io/calico/node:v3.30.4 | calico-cidr versions --installed - --platform platform.yaml calico.yaml | grep -o '"diff".*'
//! "diff":"-calico v3.30.4\n+calico v3.31.7\n"}
//! ```
//!
//! # Manifests
//!
//! - calico.yaml: variables of the container calico-node, active or commented out.
//!   If the name is active but the value is still a comment, Calico ignores the
//!   variable without an error
//! - custom-resources.yaml: pools and address autodetection in the operator's
//!   Installation
//! - canal.yaml: `"Network"` in flannel's net-conf.json, and the pool; flannel
//!   decides on encapsulation and addresses
//!
//! # Checks
//!
//! - cidr, half, commented: the pool's network is invalid or has no effect
//! - duplicate: a variable is set twice
//! - outside, smaller, overlap, reserved, private: the pool against the platform's
//!   networks
//! - family: the manifest has an IPv6 pool, but the platform has no `pod_cidr6`; `set`
//!   does not remove it
//! - network: flannel uses another network
//! - block-size, pool-size: outside Calico's limits, or not as in the platform
//!   document
//! - encap, backend: encapsulation settings contradict each other or the platform
//!   document
//! - autodetect, autodetect-vip: Calico may take the virtual address for a node's
//!   own
//! - mtu: too large for the encapsulation
//! - assign-ipv6: pods get no IPv6 address
//! - no-effect: the pool already exists, and the manifest does not change it
//!
//! `versions` checks:
//!
//! - version: the manifest installs `cluster.cni.calico`. Of the operator's manifest
//!   only the minor version is compared
//! - downgrade: no node runs a newer version
//! - upgrade-path: Calico 3.33 and later upgrade from the two previous minor versions,
//!   older releases from 3.15
//! - manifest: an upgrade is due, but there is no manifest, or only the operator's
//!   Installation, which has no version
//! - kubernetes: a warning if this Calico is not tested with `cluster.kubernetes`,
//!   a pass if it is, and no finding for a Calico whose range is unknown
//!
//! # Exit status
//!
//! 0 no problems found (warnings are allowed), nothing to change, or set; 1
//! findings, changes pending (`plan`, `versions`), or refused: the pool overlaps another
//! network or lies outside the platform's; also if a setting has no effect (`--pools`); 2 invalid arguments
//! or document, no Calico manifest, a value that cannot be edited, or a manifest that is
//! signed or encrypted by SOPS.
//!
//! # Notes
//!
//! Calico reads the pool from the manifest only if it has none yet. With `--pools`
//! (the output of `kubectl get ippools -o json`), a setting that comes too late is a
//! failure; `set` still prints the manifest.
//!
//! In `cluster.image_repository` the images keep their namespace: copy them to
//! `REPOSITORY/calico/node`, `REPOSITORY/tigera/operator` and so on. An Installation
//! gets the repository as `spec.registry`.
//!
//! While the pool is commented out, Calico uses podSubnet of kubeadm-config, or a
//! free private network.
//!
//! `set` supports IPv4 alone or with IPv6. IPv6 alone also needs `assign_ipv4`,
//! `IP` and `CALICO_ROUTER_ID`.

// The `calico` crate extracts the settings from the manifest. `get` prints them, `check` validates them, and
// `pools` compares them with a cluster's IP pools. `edit` writes new values and checks the edited manifest
// before it is printed. `versions` decides whether the manifest may be applied over an installed Calico.
mod check;
mod edit;
mod get;
mod pools;
mod versions;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Input, Out};
use platform::Platform;
use records::{Action, Change};
use yaml::edit::Stream;

use crate::check::Manifest;
use crate::edit::{EditArgs, InputArgs, ensure_single_stdin};
use crate::pools::IpPool;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the manifest's network settings
    Get {
        /// The manifest; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Check the manifest for problems
    Check {
        /// Compare with this platform document
        #[arg(long, value_name = "FILE")]
        platform: Option<Input>,
        #[command(flatten)]
        source: InputArgs,
    },
    /// Show what set would change
    Plan {
        #[command(flatten)]
        edit_args: EditArgs,
    },
    /// Print the manifest with the new values
    Set {
        #[command(flatten)]
        edit_args: EditArgs,
    },
    /// Compare Calico's version in the document, the manifest and the cluster
    Versions(versions::VersionArgs),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Get { file } => {
            let manifest_text = file.read_text(MAX_INPUT_BYTES)?;
            let stream = parse(&manifest_text, file)?;
            for record in &get::records(&read_settings(&stream, file)?, file) {
                out.emit(record)?;
            }
            Ok(Answer::Yes)
        }
        Command::Check { platform, source } => {
            ensure_single_stdin([Some(&source.file), source.pools.as_ref(), platform.as_ref()])?;
            let platform = platform.as_ref().map(|file| file.parse_document(platform::parse)).transpose()?;
            let pools = source.read_pools()?;
            let manifest_text = source.file.read_text(MAX_INPUT_BYTES)?;
            let findings = check_manifest(&manifest_text, &source.file, platform.as_ref(), &pools)?;
            out.emit_findings(findings)
        }
        Command::Plan { edit_args } => {
            let edit_result = edit_args.edit()?;
            let is_changed = edit_result.is_usable() && edit_result.original_text != edit_result.edited_text;
            if is_changed {
                out.emit(&change_record(
                    &edit_args.source.file,
                    &edit_result.original_text,
                    &edit_result.edited_text,
                ))?;
            }
            let answer = out.emit_findings(&edit_result.failures)?;
            Ok(if is_changed { Answer::No } else { answer })
        }
        Command::Set { edit_args } => {
            let edit_result = edit_args.edit()?;
            if edit_result.is_usable() {
                out.write(edit_result.edited_text.as_bytes())?;
            }
            Ok(Answer::from(edit_result.failures.is_empty()))
        }
        Command::Versions(args) => versions::run(args, out),
    }
}

const MAX_INPUT_BYTES: u64 = yaml::edit::MAX_BYTES as u64;

fn parse<'t>(text: &'t str, file: &Input) -> cli::Result<Stream<'t>> {
    let stream = Stream::parse(text).context(format!("reading {file}"));
    stream.map_err(
        |error| if let Some(hint) = values::typography::hint(text) { error.hint(hint) } else { error },
    )
}

fn read_settings<'s>(stream: &'s Stream<'_>, file: &Input) -> cli::Result<Vec<calico::Setting<'s>>> {
    calico::find_settings(stream, false).context(format!("reading {file}"))
}

/// Checks the manifest on its own, against the platform document, and against the cluster's IP pools.
fn check_manifest(
    text: &str,
    file: &Input,
    platform: Option<&Platform>,
    pools: &[IpPool],
) -> cli::Result<Vec<records::Finding>> {
    let stream = parse(text, file)?;
    let settings = read_settings(&stream, file)?;
    let manifest = Manifest { file: file.to_string(), settings: &settings, platform };
    let mut findings = manifest.findings();
    findings.extend(pools::findings(&manifest, pools));
    Ok(findings)
}

fn change_record(file: &Input, before: &str, after: &str) -> Change {
    let file_name = file.to_string();
    let path = if matches!(file, Input::File(_)) { Some(file_name.clone()) } else { None };
    let diff = similar::TextDiff::from_lines(before, after)
        .unified_diff()
        .header(&file_name, &file_name)
        .to_string();

    Change {
        target: file_name,
        path,
        action: Action::Update,
        before_sha256: Some(files::sha256_hex(before.as_bytes())),
        after_sha256: Some(files::sha256_hex(after.as_bytes())),
        diff: Some(diff),
    }
}
