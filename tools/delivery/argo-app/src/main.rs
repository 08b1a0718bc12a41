//! Keeps Argo CD applications in line with a file.
//!
//! `render` prints the manifest of an application. `check` and `plan` compare such files with the cluster,
//! `apply` updates the cluster, and `undo` reverts the last apply.
//!
//! To render an application:
//!
//! ```console
//! $ argo-app render --name shop --repo https://git.lan/charts.git --path shop --values values-prod.yaml --dest-namespace shop --auto-sync prune,selfheal
//! apiVersion: argoproj.io/v1alpha1
//! kind: Application
//! metadata:
//!   name: shop
//!   namespace: argocd
//! spec:
//!   project: default
//!   source:
//!     repoURL: https://git.lan/charts.git
//!     targetRevision: HEAD
//!     path: shop
//!     helm:
//!       valueFiles:
//!         - values-prod.yaml
//!   destination:
//!     server: https://kubernetes.default.svc
//!     namespace: shop
//!   syncPolicy:
//!     automated:
//!       prune: true
//!       selfHeal: true
//! ```
//!
//! To save it, and apply it if anything would change:
//!
//! ```sh
//! $ argo-app render --name shop --repo https://git.lan/charts.git --path shop --dest-namespace shop > shop.yaml
//! $ argo-app plan --kubeconfig ci.conf shop.yaml || argo-app apply --kubeconfig ci.conf shop.yaml
//! ```
//!
//! # Several sources
//! To use a public chart with values from your own repository, add a `--source`:
//!
//! ```sh
//! $ argo-app render --name db --repo https://charts.lan --chart postgresql --revision 16.2.1 --values '$own/db.yaml' \
//!     --source repo=https://git.lan/values.git,revision=main,ref=own --dest-namespace db
//! ```
//!
//! # The file
//! A file can hold several `Application` and `ApplicationSet` manifests. Records name a set as
//! `applicationset/NAMESPACE/NAME`. All that this page says about applications holds for sets too.
//!
//! YAML is read as kubectl and Helm read it: `no`, `off` and `n` are false, `yes`, `on` and `y` are true, `0644`
//! is 420, and aliases and `<<` are expanded. Quote such a value to keep it as text.
//!
//! # Checks
//! The cluster's API server first validates each document in a strict dry run. For this, the account needs
//! the right to create applications. Then `spec` must match the file exactly. Labels, annotations and
//! finalizers that the file no longer has are removed; the annotation `bareplane/managed-metadata` lists the
//! file's own. Those that others added are left alone. An empty or incomplete revision, such as `v`, is refused.
//!
//! # Owners
//! An application that an `ApplicationSet`, a Helm release, Flux or another Argo CD application manages is
//! not changed; this is a finding. To take it over, remove that owner's label, annotation or reference.
//!
//! The annotation `bareplane/file` names the file of the last change. A file with another path may change the
//! application, but not its destination or repository: that is taken for a clash of names.
//!
//! To keep two files strictly apart, whatever their paths, give each its own label `bareplane/owner` (`render
//! --owner`). An application with another owner is refused. One that has the file's owner, in one of its
//! namespaces, and that the file no longer names is a finding, and is never deleted. For this, the account
//! needs the right to list applications.
//!
//! # Undo
//! `undo` refuses any other cluster than that of the apply. It knows a cluster by the UID of the namespace
//! `kube-system`, or by its URL if the account may not read that. It removes an application that the apply
//! created, but never the resources, even with `--cascade`; and a set, but never its applications. If `apply` or
//! `undo` changes the generators of a set, Argo CD deletes the applications that they no longer yield.
//!
//! # A revision that never moves
//! An image updater that writes back to Git (annotation `argocd-image-updater.argoproj.io/write-back-method`)
//! commits to a branch, and so does helm-bump(1). An application that follows a tag or a commit never gets
//! these changes. argo-app warns about this for the image updater.
//!
//! # Exit status
//! 0 rendered, or no differences; 1 differences found, changes pending, another owner, or `undo` refused; 2
//! invalid document or argument, or refused by the cluster; 3 the cluster is unavailable: try again.

// `render` builds an Application manifest from options, and `document` parses and prints manifests. The other
// subcommands run on the `plan_apply` engine, which reads and writes the cluster through `ApplicationStore`.
// The store reads the server's replies with `live`. It uses `spec` to compare and patch specs, `metadata` to merge
// labels, annotations and finalizers, and `owner` to reject applications that something else manages.
mod document;
mod live;
mod metadata;
mod owner;
mod render;
mod spec;
mod store;

use std::cell::RefCell;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Input, Out, RunContext};
use kube_options::ClusterArgs;
use plan_apply::{DesiredObject, ObjectCommand};
use serde_json::Value;

use crate::render::RenderArgs;
use crate::store::ApplicationStore;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the manifest of an application
    Render(Box<RenderArgs>),
    #[command(flatten)]
    PlanApply(Box<ObjectCommand<ClusterArgs>>),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render(application) => {
            let document = application.to_manifest()?;
            warn_about_sources(&document);
            out.write(document::to_yaml(&document).as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::PlanApply(command) => {
            // `run` first calls the closure that parses the file, and then `open_store`, which has the API server
            // validate the documents. These cells pass the results of the first to the second.
            let parsed_documents = RefCell::new(Vec::new());
            let document_name = RefCell::new(None);
            let open_store = |cluster: &ClusterArgs, run_context: &RunContext| {
                let store = ApplicationStore::new(
                    cluster.client()?.stopped_by(&run_context.stop),
                    run_context.deadline,
                    document_name.take(),
                );
                store.validate(&parsed_documents.take())?;
                Ok(store)
            };

            command.run(env!("CARGO_PKG_NAME"), out, open_store, |input| {
                let documents = read_applications(input)?;
                let to_desired = |document: &Value| DesiredObject {
                    name: document::qualified_name(document),
                    object: Some(document.clone()),
                };
                let desired_objects = documents.iter().map(to_desired).collect();
                parsed_documents.replace(documents);
                document_name.replace(file_name(input));
                Ok(desired_objects)
            })
        }
    }
}

/// Returns the path for the annotation `bareplane/file`; `None` for standard input or a pipe.
fn file_name(input: &Input) -> Option<String> {
    let Input::File(path) = input else { return None };
    let is_named = path.is_file() && !path.starts_with("/dev");
    if !is_named {
        return None;
    }
    Some(path.trim_prefix(".").display().to_string())
}

/// Reads the applications in a file. An empty file is an error.
fn read_applications(input: &Input) -> cli::Result<Vec<Value>> {
    let documents = input.parse_document(document::parse_applications)?;
    if documents.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "no applications"));
    }
    documents.iter().for_each(warn_about_sources);
    Ok(documents)
}

fn warn_about_sources(document: &Value) {
    if let Some(url) = document::oci_url_with_chart(document) {
        cli::warn_with_hint(
            format!("{}: Argo CD cannot find a chart by name in {url}", document::qualified_name(document)),
            "use the registry without oci://, or --repo oci://REGISTRY/CHART with --path .",
        );
    }

    if let Some(revision) = document::pinned_write_back_revision(document) {
        cli::warn_with_hint(
            format!(
                "{}: it follows {revision}, so tags written back to git never reach it",
                document::qualified_name(document)
            ),
            "follow the branch they are committed to: --revision main",
        );
    }
}
