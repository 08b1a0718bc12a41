//! Checks that a deployment runs the image that was pushed.
//!
//! It waits until the rollout has finished, and compares the image of every pod with the pushed digest.
//!
//! To check one deployment:
//!
//! ```sh
//! $ rollout-check --kubeconfig ci.conf --namespace shop --deployment api --image registry.lan/shop/api@sha256:97fc…
//! ```
//!
//! To also check that the image was pushed, scanned and signed, add the records of img-push(1), scan-gate(1)
//! and img-sign(1). If one is missing, the check fails:
//!
//! ```sh
//! $ rollout-check --namespace shop --deployment api --image "$(jq -r '"\(.ref)@\(.digest)"' push.ndjson)" \
//!     push.ndjson verdict.ndjson signature.ndjson | tail -n 1 | jq '{pushed, scanned, signed, running}'
//! ```
//!
//! Name the image by its digest, not by a tag:
//!
//! ```console
//! $ rollout-check --deployment api --image registry.lan/shop/api:1.4 || echo "status $?"
//! rollout-check: reading arguments: registry.lan/shop/api:1.4: a tag can move to another image
//! hint: name the image by its digest, REPOSITORY@sha256:…, as img-push prints it
//! status 2
//! ```
//!
//! If Argo CD deploys the image, use `--wait 10m` to give it time. Until the workload has the new image, the
//! previous release may crash, be stuck or be scaled to 0.
//!
//! To check a `--statefulset`, a `--daemonset` or a `--rollout` of Argo Rollouts:
//!
//! ```sh
//! $ rollout-check --namespace shop --statefulset queue --image registry.lan/shop/queue@sha256:5b1d… | jq .unjudged
//! ```
//!
//! To check every workload with a label that uses the image's repository:
//!
//! ```sh
//! $ rollout-check --namespace shop --selector app.kubernetes.io/instance=shop --image registry.lan/shop/api@sha256:97fc…
//! ```
//!
//! # Comparison
//! The containers whose image comes from the same repository, init containers included, or the one of
//! `--container`. All others are listed in `unjudged`. If the container runtime reports another digest,
//! rollout-check asks the registry whether it belongs to the same image.
//!
//! A scan counts only for the platform it covered. An index counts as scanned when all its platforms are.
//!
//! # Immediate failures
//! With `--wait`, these count only for the new image:
//!
//! - an image that cannot be pulled (`ImagePullBackOff`)
//! - a container that keeps crashing (`CrashLoopBackOff`)
//! - a rollout that the cluster has given up
//! - a workload without pods
//! - in a stateful set, an old pod that never gets ready: the new ones wait until you delete it
//!
//! # Exit status
//! 0 all pods run the image, and the records confirm it; 1 they do not; 2 invalid argument or record, or
//! refused by the cluster or registry; 3 the rollout did not finish in time, or unavailable: try again.

// `Evidence` first checks the records of the earlier pipeline steps. Then `Checker` polls a `Snapshot` of
// each `Workload` and its pods until the rollout settles, and `ImageDigests` decides whether each container's
// digest belongs to the pushed image.
mod check;
mod digests;
mod evidence;
mod pods;
mod workload;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use cli::{Answer, Context, Duration, Error, Input, Out};
use delivery_records::Rollout;
use kube_options::KubeconfigArgs;
use oci::{Digest, Reference};
use process::StopSignal;
use registry_options::RegistryArgs;

use crate::check::Checker;
use crate::digests::ImageDigests;
use crate::evidence::Evidence;
use crate::workload::WorkloadKind;

#[derive(Parser)]
struct Args {
    /// Output of img-push, scan-gate and img-sign
    #[arg(value_name = "FILE")]
    records: Vec<Input>,
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// Namespace of the workload
    #[arg(long, value_name = "NAME", default_value = "default")]
    namespace: String,
    #[command(flatten)]
    workload: WorkloadArgs,
    /// Container to check [default: those with an image from the same repository]
    #[arg(long, value_name = "NAME")]
    container: Option<String>,
    /// How long to wait for the new image or the deployment to appear
    #[arg(long, value_name = "TIME", default_value = "0s")]
    wait: Duration,
    /// Image that should run, by its digest
    #[arg(long, value_name = "REPOSITORY@DIGEST")]
    image: Reference,
    #[command(flatten)]
    registries: RegistryArgs,
}

/// The workload that should run the image.
#[derive(clap::Args)]
#[group(multiple = false)]
struct WorkloadArgs {
    /// A deployment
    #[arg(long, value_name = "NAME")]
    deployment: Option<String>,
    /// A stateful set
    #[arg(long, value_name = "NAME")]
    statefulset: Option<String>,
    /// A daemon set
    #[arg(long, value_name = "NAME")]
    daemonset: Option<String>,
    /// A rollout of Argo Rollouts
    #[arg(long, value_name = "NAME")]
    rollout: Option<String>,
    /// All workloads with these labels, such as app=shop,tier!=db
    #[arg(long, value_name = "LABELS")]
    selector: Option<String>,
}

impl WorkloadArgs {
    /// Returns the workload, unless labels select it.
    fn kind_and_name(&self) -> Option<(WorkloadKind, &str)> {
        let options = [
            (WorkloadKind::Deployment, &self.deployment),
            (WorkloadKind::StatefulSet, &self.statefulset),
            (WorkloadKind::DaemonSet, &self.daemonset),
            (WorkloadKind::Rollout, &self.rollout),
        ];
        options.into_iter().find_map(|(kind, name)| Some((kind, name.as_deref()?)))
    }

    /// Returns the name or the label selector.
    fn description(&self) -> &str {
        match self.kind_and_name() {
            Some((_, name)) => name,
            None => self.selector.as_deref().unwrap_or_default(),
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if args.workload.kind_and_name().is_none() && args.workload.selector.is_none() {
        return Err(Error::invalid("reading arguments", "no workload given")
            .hint("use --deployment, --statefulset, --daemonset, --rollout or --selector"));
    }

    let digest = args.digest()?;
    let registry_config = args.registries.access()?;
    let deadline = registry_config.deadline;
    let mut digests = ImageDigests::new(&args.image, digest, registry_config);

    let mut rollout = args.unchecked_rollout(digest);
    if let Some(evidence) = Evidence::read(&args.records)? {
        evidence.verify(&mut digests, &mut rollout)?;
    }
    if rollout.error.is_some() {
        cli::warn(format!("{}: {}", rollout.image, evidence::describe_missing(&rollout)));
        out.emit(&rollout)?;
        return Ok(Answer::No);
    }

    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    // The TLS options are the registry's; the cluster has its own in the kubeconfig.
    let client = args.cluster.client_with_proxy(&args.registries.route.proxy)?.stopped_by(&stop);

    let mut checker = Checker::new(args, &client, &stop, deadline, digests, rollout);
    match args.workload.kind_and_name() {
        Some(workload) => checker.check(workload, out),
        None => checker.check_selected(args.workload.description(), out),
    }
}

impl Args {
    fn digest(&self) -> cli::Result<&Digest> {
        let Some(digest) = &self.image.digest else {
            let reason = format!("{}: a tag can move to another image", self.image);
            return Err(Error::invalid("reading arguments", reason)
                .hint("name the image by its digest, REPOSITORY@sha256:…, as img-push prints it"));
        };
        Ok(digest)
    }

    /// Returns the record before any check.
    fn unchecked_rollout(&self, digest: &Digest) -> Rollout {
        Rollout {
            target: format!("{}/{}", self.namespace, self.workload.description()),
            image: self.image.with_digest(digest.clone()).to_string(),
            pushed: None,
            scanned: None,
            signed: None,
            running: None,
            unjudged: None,
            pass: false,
            error: None,
        }
    }
}
