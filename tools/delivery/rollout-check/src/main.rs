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
//! If Argo CD deploys the image, use `--wait 10m` to give it time.
//!
//! To check a `--statefulset`, a `--daemonset` or a `--rollout` of Argo Rollouts:
//!
//! ```sh
//! $ rollout-check --namespace shop --statefulset queue --image registry.lan/shop/queue@sha256:5b1d… | jq .unjudged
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
//! - an image that cannot be pulled (`ImagePullBackOff`)
//! - a container that keeps crashing (`CrashLoopBackOff`)
//! - a rollout that the cluster has given up
//! - a workload without pods
//! - in a stateful set, an old pod that never gets ready: the new ones wait until you delete it
//!
//! # Exit status
//! 0 all pods run the image, and the records confirm it; 1 they do not; 2 invalid argument or record, or
//! refused by the cluster or registry; 3 the rollout did not finish in time, or unavailable: try again.

mod family;
mod links;
mod pods;
mod workload;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use clap::Parser;
use cli::{Answer, Context, Duration, Error, Input, Out};
use delivery_records::{Rollout, RunningImage};
use fault::FaultKind;
use kube_options::ClusterArgs;
use kubernetes::Client;
use oci::{Digest, Reference};
use process::StopSignal;
use registry_options::RegistryArgs;

use crate::family::Family;
use crate::links::Links;
use crate::pods::{Seen, Standing};
use crate::workload::{Maker, Workload};

#[derive(Parser)]
struct Args {
    /// Output of img-push, scan-gate and img-sign
    #[arg(value_name = "FILE")]
    records: Vec<Input>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Namespace of the workload
    #[arg(long, value_name = "NAME", default_value = "default")]
    namespace: String,
    #[command(flatten)]
    what: What,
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

/// What should run the image.
#[derive(clap::Args)]
#[group(required = true, multiple = false)]
struct What {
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
}

impl What {
    fn named(&self) -> (Maker, &str) {
        let all = [
            (Maker::Deployment, &self.deployment),
            (Maker::StatefulSet, &self.statefulset),
            (Maker::DaemonSet, &self.daemonset),
            (Maker::Rollout, &self.rollout),
        ];
        all.into_iter().find_map(|(maker, name)| Some((maker, name.as_deref()?))).unwrap_or_default()
    }
}

/// So long after an answer the cluster is asked again.
const PAUSE: std::time::Duration = std::time::Duration::from_secs(1);
/// An answer of the cluster may take so long.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(10);

/// What runs, and a word and a sentence for why that is not what should.
struct Judged {
    images: Vec<RunningImage>,
    /// Containers that run other images.
    unjudged: Vec<String>,
    error: Option<&'static str>,
    why: String,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let digest = args.digest()?;
    let access = args.registries.access()?;
    let deadline = access.deadline;
    let mut family = Family::new(&args.image, digest, access);
    let links = Links::read(&args.records)?;
    let mut rollout = Rollout {
        target: format!("{}/{}", args.namespace, args.what.named().1),
        image: args.image.with_digest(digest.clone()).to_string(),
        pushed: None,
        scanned: None,
        signed: None,
        running: None,
        unjudged: None,
        pass: false,
        error: None,
    };
    if let Some(links) = links {
        links.judge(&mut family, &mut rollout)?;
    }
    if rollout.error.is_none() {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let client = args.cluster.client()?.stopped_by(&stop);
        let Judged { images, unjudged, error, why } = args.judged(&client, deadline, &stop, &mut family)?;
        images.iter().try_for_each(|image| out.emit(image))?;
        rollout.running = Some(error.is_none());
        rollout.unjudged = Some(unjudged);
        rollout.error = error.map(str::to_owned);
        if error == Some("timeout") {
            out.emit(&rollout)?;
            return Err(Error::unavailable(
                format!("waiting for {}", rollout.target),
                format!("time limit reached: {why}"),
            ));
        }
        if error == Some("not_found") {
            args.tell_missing(&client, &rollout.target, deadline);
        } else if error.is_some() {
            cli::warn(format!("{}: {why}", rollout.target));
        }
    } else {
        cli::warn(format!("{}: {}", rollout.image, links::told(&rollout)));
    }
    rollout.pass = rollout.error.is_none();
    out.emit(&rollout)?;
    Ok(Answer::from(rollout.pass))
}

impl Args {
    fn digest(&self) -> cli::Result<&Digest> {
        self.image.digest.as_ref().ok_or_else(|| {
            let why = format!("{}: a tag can move to another image", self.image);
            Error::invalid("reading arguments", why)
                .hint("name the image by its digest, REPOSITORY@sha256:…, as img-push prints it")
        })
    }

    /// Says that there is no such thing, and what else has this name.
    fn tell_missing(&self, client: &Client, target: &str, deadline: Instant) {
        let (maker, name) = self.what.named();
        let soon = deadline.min(Instant::now() + PATIENCE);
        let others = Workload::namesakes(client, maker, &self.namespace, name, soon);
        let others: Vec<_> = others.iter().map(|other| format!("--{} {name}", other.word())).collect();
        let why = format!("{target}: there is no such {}", maker.word());
        if others.is_empty() {
            cli::warn(why);
        } else {
            cli::warn_with_hint(
                why,
                format!("there is something else of this name: {}", others.join(" or ")),
            );
        }
    }

    /// What runs once the rollout is finished.
    fn judged(
        &self,
        client: &Client,
        deadline: Instant,
        stop: &StopSignal,
        family: &mut Family,
    ) -> cli::Result<Judged> {
        let patient = deadline.min(Instant::now() + *self.wait);
        loop {
            let (seen, standing) = self.settled(client, deadline, stop)?;
            let images = seen.images(&self.image, self.container.as_deref(), family)?;
            let (error, why) = match standing {
                Standing::Done if images.is_empty() => (Some("other_image"), seen.others()),
                Standing::Done if images.iter().any(|it| !it.pass) => {
                    (Some("other_image"), "it runs another image".to_owned())
                }
                Standing::Done => (None, String::new()),
                Standing::No(error, why) => (Some(error), why),
                Standing::Coming(why) => (Some("timeout"), why),
            };
            let may_come = matches!(error, Some("other_image" | "not_found")) && Instant::now() < patient;
            if !may_come || stop.sleep(PAUSE) {
                let unjudged = seen.unjudged(&self.image, self.container.as_deref());
                return Ok(Judged { images, unjudged, error, why });
            }
        }
    }

    /// Looks until the rollout is finished, will not be, or the time is up.
    fn settled(
        &self,
        client: &Client,
        deadline: Instant,
        stop: &StopSignal,
    ) -> cli::Result<(Seen, Standing)> {
        let look = || {
            let soon = deadline.min(Instant::now() + PATIENCE);
            Seen::of(client, self.what.named(), &self.namespace, soon)
                .context(format!("asking {}", client.server()))
        };
        let mut seen = look()?;
        loop {
            let standing = seen.judge();
            if !matches!(standing, Standing::Coming(_)) || Instant::now() + PAUSE >= deadline {
                return Ok((seen, standing));
            }
            if stop.sleep(PAUSE) {
                return Err(Error::unavailable(
                    format!("waiting for {}", self.what.named().1),
                    stop.reason(),
                ));
            }
            match look() {
                Ok(now) => seen = now,
                // Who has answered once may be starting anew.
                Err(error) if error.kind() == FaultKind::Unavailable => {}
                Err(error) => return Err(error),
            }
        }
    }
}
