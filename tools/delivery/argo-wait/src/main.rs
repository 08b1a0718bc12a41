//! Waits until an Argo CD application runs a revision.
//!
//! Run it after a push: it succeeds once Argo CD has synced your commit and the application is healthy. It
//! prints a record for each change.
//!
//! To wait for the current commit, through Argo CD's server or through the cluster:
//!
//! ```sh
//! $ argo-wait shop --revision "$(git rev-parse HEAD)" --refresh --url https://argocd.lan --token env:ARGOCD_AUTH_TOKEN
//! $ argo-wait shop --revision "$(git rev-parse HEAD)" --kubeconfig ci.conf | tail -n 1 | jq -r .health
//! ```
//!
//! If the server does not answer:
//!
//! ```console
//! $ argo-wait shop --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! argo-wait: asking http://127.0.0.1:1/api/v1/applications/shop: connection refused
//! status 3
//! ```
//!
//! # What it waits for
//! - `--sync`: the cluster matches the repository
//! - `--health`: the application is healthy
//! - `--operation`: no sync is pending or running, and the last one succeeded
//!
//! The default is all three. With `--revision`, they must hold for that commit. If the application has
//! several sources, one of them must be at the revision. For a chart, the revision is its version. For an
//! `oci://` source it is the digest, or the tag that the source names; use the digest if the tag moves. With the
//! source hydrator it is the commit that you pushed, and the hydrated commit must be the one that is synced.
//!
//! Only the new release is judged. The previous one may be degraded while hooks and earlier waves run, and a
//! dry run or the failed sync of another revision does not count. Without `--revision`, the new release is the
//! one that Argo CD last read from the application's current sources.
//!
//! # Starting the sync
//! `--start-sync` refreshes the application, waits for the revision, and then starts one sync, with its hooks.
//! It starts none if a sync of that revision is running, or has succeeded and the application is still synced.
//!
//! ```sh
//! $ argo-wait shop --revision "$COMMIT" --start-sync --prune --url https://argocd.lan --token env:ARGOCD_AUTH_TOKEN
//! ```
//!
//! # Generated applications
//! An `ApplicationSet` or an app of apps creates applications some time after the push; `--wait` allows for
//! that. To wait for all applications with a label, of which there must be at least three:
//!
//! ```sh
//! $ argo-wait --selector team=shop --min-apps 3 --wait 5m --revision "$COMMIT" --kubeconfig ci.conf
//! ```
//!
//! One application that fails does not end the wait for the others.
//!
//! # A repository of many applications
//! Argo CD may never report your commit: a commit for another application can arrive first, or the annotation
//! `argocd.argoproj.io/manifest-generate-paths` can keep the application at an older one. With `--clone`,
//! other commits count if the application's files are the same:
//!
//! ```sh
//! $ git clone --quiet --bare --filter=blob:none https://git.lan/shop/charts.git charts
//! $ argo-wait shop --revision "$COMMIT" --clone charts --url https://argocd.lan --token env:ARGOCD_AUTH_TOKEN
//! ```
//!
//! These files are the ones that the annotation names, or else the application's folder and its values files.
//! Older commits count only with the annotation. If a newer commit has changed the files again, the run ends
//! with status 1 (`replaced`). Missing commits are fetched from `origin`.
//!
//! Once the revision is deployed, the application may be degraded for the time of `--fail-on-degraded`.
//!
//! # API requests
//! Argo CD's server (`--url`, with `--token` or the `--user` and `--password` of a local account), or the cluster that holds the applications (found as by
//! kubectl; see bareplane(7)). There the account needs the rights to `get` and `watch` applications, to
//! `list` them for `--selector`, and to `patch` them for `--refresh` and `--start-sync`.
//! Since Argo CD 3, only the server tells which resources are degraded. Through the cluster, their own conditions are
//! read instead, which needs the right to `get` them.
//!
//! For an application outside Argo CD's namespace, write `NAMESPACE/NAME`.
//!
//! # Exit status
//! 0 the application is in the wanted state; 1 the hydration or sync failed, it stays degraded, a newer
//! commit has replaced yours, or there is no such application or you may not see it (Argo CD does not tell
//! these apart); 2 invalid argument, token or login; 3 time limit reached, or unavailable: try again.

// `Waiter` reads and watches each `Application` through a `Backend` (the Argo CD API server or the Kubernetes
// API), and passes its states to a `Tracker`. That starts the sync, and has `progress::evaluate` compare each
// state with the `Conditions` to wait for. `GitClone` determines which other commits are equivalent to the
// requested one, and `degraded` asks the cluster for the resources that Argo CD does not name.
mod application;
mod backend;
mod degraded;
mod git_clone;
mod progress;
mod source;
mod sync;
mod tracker;
mod wait;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Duration, Error, Out, RunContext};
use http_options::{ConnectionArgs, Url};
use kube_options::KubeconfigArgs;

use crate::backend::{AppName, Backend};
use crate::git_clone::GitClone;
use crate::progress::{Conditions, is_commit};
use crate::wait::Waiter;

#[derive(Parser)]
struct Args {
    /// Name of the application
    #[arg(value_name = "[NAMESPACE/]NAME", value_parser = parse_app_name, required_unless_present = "selector")]
    app: Option<AppName>,
    /// Wait for all applications with these labels, such as team=shop,env!=test
    #[arg(long, value_name = "LABELS", conflicts_with = "app")]
    selector: Option<String>,
    /// Namespace for --selector [default: argocd in the cluster, all through the server]
    #[arg(long, value_name = "NAME", requires = "selector", conflicts_with = "app")]
    namespace: Option<String>,
    /// Number of applications that --selector must match
    #[arg(long, value_name = "N", default_value = "1", conflicts_with = "app", value_parser = clap::value_parser!(u16).range(1..))]
    min_apps: u16,
    /// How long to wait for the applications to appear
    #[arg(long, value_name = "TIME", default_value = "0s")]
    wait: Duration,
    #[command(flatten)]
    conditions: Conditions,
    /// Clone of the repository; accept other commits with the same application files
    #[arg(long, value_name = "DIR", requires = "revisions")]
    clone: Option<PathBuf>,
    /// Make Argo CD check the repository now
    #[arg(long)]
    refresh: bool,
    /// Start the sync once Argo CD has read the revision; implies --refresh, and waits for its end
    #[arg(long)]
    start_sync: bool,
    /// Let that sync delete resources that the repository no longer has
    #[arg(long, requires = "start_sync")]
    prune: bool,
    /// How long the application may be degraded
    #[arg(long, value_name = "TIME", default_value = "30s")]
    fail_on_degraded: Duration,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "10m")]
    timeout: Duration,
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// URL of Argo CD's server, such as <https://argocd.lan>; with several, the next is used when one fails
    #[arg(long, value_name = "URL", value_delimiter = ',', conflicts_with_all = ["kubeconfig", "context"])]
    url: Vec<Url>,
    #[command(flatten)]
    access: ConnectionArgs,
}

fn parse_app_name(text: &str) -> Result<AppName, String> {
    let (namespace, name) =
        text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    if name.is_empty() || name.contains('/') || namespace == Some("") {
        return Err("use NAME or NAMESPACE/NAME".to_owned());
    }
    Ok(AppName { namespace: namespace.map(str::to_owned), name: name.to_owned() })
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Argocd, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let run_context = RunContext::with_timeout(*args.timeout)?;
    let backend = if args.url.is_empty() {
        let client = args.cluster.client(&args.access.tls, &args.access.proxy)?;
        Backend::Cluster(Box::new(client.stopped_by(&run_context.stop)), run_context.clone())
    } else {
        Backend::log_in(args.url.iter().map(Url::to_string).collect(), &args.access, &run_context)?
    };

    if args.conditions.revisions.iter().any(String::is_empty) {
        return Err(Error::invalid("reading arguments", "--revision is empty"));
    }

    let commits: Vec<_> =
        args.conditions.revisions.iter().filter(|revision| is_commit(revision)).cloned().collect();
    let git_clone = args.clone.clone().map(|dir| GitClone::open(dir, &commits)).transpose()?;
    let waiter = Waiter::new(args, &backend, git_clone, run_context);
    match &args.app {
        Some(name) => waiter.wait_for_name(name, out),
        None => waiter.wait_for_selector(args.selector.as_deref().unwrap_or_default(), out),
    }
}
