//! Checks or sets labels in Kubernetes manifests.
//!
//! `check` reports missing and invalid labels, `plan` shows what would change, and `apply` changes only these
//! lines.
//!
//! To list missing labels, and to set one:
//!
//! ```console
//! $ k8s-label check --require app.kubernetes.io/version shop.yaml | jq -r 'select(.status == "fail") | "\(.target): \(.why)"'
//! k8s-label: label-required: shop.yaml: app.kubernetes.io/version is missing
//! k8s-label: failed: 1 problem
//! Deployment shop/api: app.kubernetes.io/version is missing
//! $ cp shop.yaml mine.yaml; k8s-label apply --set app.kubernetes.io/version=1.5 mine.yaml >changes; diff shop.yaml mine.yaml
//! 7c7
//! <   labels: {app.kubernetes.io/name: api}
//! ---
//! >   labels: {app.kubernetes.io/name: api, app.kubernetes.io/version: "1.5"}
//! 29c29
//! <     app.kubernetes.io/version: "1.4.1"
//! ---
//! >     app.kubernetes.io/version: "1.5"
//! ```
//!
//! To copy the version from the labels of an image:
//!
//! ```sh
//! $ k8s-label apply --image-from registry.lan/shop/api:1.5 --require app.kubernetes.io/version deploy/
//! ```
//!
//! Invalid labels are refused, with a hint:
//!
//! ```console
//! $ k8s-label plan --set image=registry.lan/shop/api:1.5 shop.yaml || echo "status $?"
//! k8s-label: reading arguments: `registry.lan/shop/api:1.5` is not a valid label value: an image's name belongs elsewhere: use only its tag, 1.5, or an annotation
//! status 2
//! ```
//!
//! # Labels
//! The labels of each object, also inside a List. `--template` adds those of the pods that workloads create;
//! this restarts the pods when you apply the manifest. The pods of a Job and the volume claims of a
//! `StatefulSet` are never changed.
//!
//! Selectors are never changed. `plan` and `apply` leave out a change, and report it with status 1, if:
//!
//! - a selector in one of the files would lose the object, or a Service would gain pods beside its own
//! - the label is shared through a YAML alias, or a template fills it in
//! - the file is encrypted by SOPS, or signed: by a sigstore annotation, or a signature such as `FILE.sig`
//! - a Kustomize file overrides the label
//!
//! Name all files of an application together: selectors in other files are not seen. YAML is read as kubectl
//! reads it, with the same limit on aliases.
//!
//! `--image-from` sets the labels `app.kubernetes.io/version` and `org.opencontainers.image.revision`, and
//! the annotation `org.opencontainers.image.source`.
//!
//! # Undo
//! Use Git: `git restore FILE`. For changes that are not committed yet, keep the output of `apply`:
//!
//! ```console
//! $ cp shop.yaml mine.yaml; k8s-label apply --set team=shop mine.yaml >changes
//! $ jq -j '.diff // empty' changes | git apply -R && cmp shop.yaml mine.yaml && echo as it was
//! as it was
//! ```
//!
//! # Checks
//! - label-required: a label of `--require` is missing; by default, the name and version that Kubernetes
//!   recommends
//! - label-value: the API server would refuse the label, such as `version: 1.4` without quotes, which is a
//!   number; with `--template`, also pods that lack a label which their own workload selects
//! - refused: `plan` or `apply` left out a change
//! - read: the file is a template; check the rendered output instead. With `--template`, also the pods of a
//!   kind that is not built in
//!
//! # Exit status
//! 0 no problems found, or done; 1 findings, or changes pending; `apply` also if it could not change
//! everything, or changed nothing because `--require` would not be met; 2 invalid argument or file, or no
//! objects in it; 3 a registry is unavailable: try again.

// `label_set` locates the labels of each object and pod template, and `validate` checks them with `grammar`.
// For `plan` and `apply`, `desired` resolves the labels to set, and `change` edits the YAML unless
// `selectors` reports a conflict.
mod change;
mod desired;
mod grammar;
mod label_set;
mod selectors;
mod validate;

use std::process::ExitCode;

use ci_options::gate::JunitArgs;
use ci_options::manifests::{FileEdit, ManifestArgs, ManifestFile};
use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Out, Result};
use records::Finding;
use yaml::manifests::{ResolvedDocument, first_template_line, objects};

use crate::desired::LabelArgs;
use crate::selectors::Selectors;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Report missing and invalid labels
    Check {
        #[command(flatten)]
        scope: ScopeArgs,
        #[command(flatten)]
        junit: JunitArgs,
    },
    /// Show what would change
    Plan(EditArgs),
    /// Apply the changes
    Apply(EditArgs),
}

#[derive(clap::Args)]
struct ScopeArgs {
    /// Required labels, separated by commas; may be repeated
    #[arg(long, value_name = "KEYS", value_delimiter = ',')]
    require: Vec<String>,
    /// Include the labels of pods that workloads create
    #[arg(long)]
    template: bool,
    #[command(flatten)]
    files: ManifestArgs,
}

#[derive(clap::Args)]
struct EditArgs {
    #[command(flatten)]
    label_args: LabelArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

/// The labels required without `--require`, taken from the labels that Kubernetes recommends.
const DEFAULT_REQUIRED_LABELS: [&str; 2] = ["app.kubernetes.io/name", "app.kubernetes.io/version"];

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> Result {
    match &args.command {
        Command::Check { scope, junit } => junit.report("k8s-label", |cases| {
            let default_keys = DEFAULT_REQUIRED_LABELS.map(str::to_owned);
            let require = if scope.require.is_empty() { &default_keys[..] } else { &scope.require };
            let manifest_files = scope.files.read()?;
            let mut findings = Vec::new();
            for manifest in &manifest_files {
                match FileReport::from_text(&manifest.name, manifest.body(), require, scope.template) {
                    Ok(report) => findings.extend(report.findings.into_iter().chain(report.unchecked_pods)),
                    // An unparsable file becomes a finding, so that the other files are still checked.
                    Err(error) if manifest_files.len() > 1 => {
                        findings.push(validate::unparsable_file(&manifest.name, &error));
                    }
                    Err(error) => return Err(error),
                }
            }

            ensure_any_object(&findings)?;
            cases.extend(findings.iter().map(Into::into));
            out.emit_findings(&findings)
        }),
        Command::Plan(edit_args) => edit_args.run(out, ci_options::manifests::plan),
        Command::Apply(edit_args) => edit_args.run(out, ci_options::manifests::apply),
    }
}

/// The result of checking the labels of one file.
#[derive(Default)]
struct FileReport {
    findings: Vec<Finding>,
    /// Findings for pod templates that `--template` requested but that could not be checked.
    unchecked_pods: Vec<Finding>,
}

impl FileReport {
    fn from_text(name: &str, text: &str, require: &[String], with_template: bool) -> Result<Self> {
        let stream = match (yaml::manifests::parse(text), first_template_line(text)) {
            (Ok(stream), _) => stream,
            (Err(yaml::edit::Error::Syntax { .. }), Some(line)) => {
                return Ok(Self {
                    findings: vec![validate::unrendered_template(name, line)],
                    ..Self::default()
                });
            }
            (Err(error), _) => return Err(error).context(format!("reading {name}")),
        };

        let mut report = Self::default();
        let mut has_labels_to_check = false;
        for document in &stream.documents {
            let resolved_document = ResolvedDocument::new(&document.root);
            if let Some(line) = kustomize_labels_line(&resolved_document) {
                has_labels_to_check = true;
                report.findings.push(validate::added_by_kustomize(name, line));
            }

            for object in objects(&resolved_document) {
                if let Some(line) = change::custom_pod_template_line(&resolved_document, &object)
                    && with_template
                {
                    report.unchecked_pods.push(validate::custom_kind_pods(name, line, &object));
                }

                report.findings.extend(validate::check_selector_values(name, &resolved_document, &object));
                for label_set in label_set::label_sets(&resolved_document, &object, with_template) {
                    has_labels_to_check = true;
                    report.findings.extend(validate::check_labels(
                        name,
                        &resolved_document,
                        &label_set,
                        require,
                    ));

                    report.findings.extend(validate::check_selector_matches_pods(
                        name,
                        &resolved_document,
                        &object,
                        &label_set,
                    ));
                }
            }
        }

        if !has_labels_to_check {
            report.findings.push(validate::no_object(name));
        }
        Ok(report)
    }
}

/// Returns the line of the labels that a Kustomize file adds to all objects, if the document has any.
fn kustomize_labels_line(values: &ResolvedDocument) -> Option<u32> {
    let common_labels = values.get(values.root, "commonLabels");
    let pairs = || values.items(values.root, "labels").find(|labels| labels.get("pairs").is_some());
    Some(common_labels.or_else(pairs)?.line)
}

/// Fails if no file has a Kubernetes object, so that an empty input does not pass.
fn ensure_any_object(findings: &[Finding]) -> Result<()> {
    if findings.iter().all(|finding| finding.status == records::Status::NotApplicable) {
        let files: Vec<_> = findings.iter().map(|finding| finding.target.as_str()).collect();
        let reason = "no Kubernetes object in it";
        return Err(Error::invalid(format!("reading {}", files.join(", ")), reason));
    }
    Ok(())
}

impl EditArgs {
    /// Edits all files in memory, and passes them to `plan_or_apply`, unless a label of `--require` would be missing.
    fn run(&self, out: &mut Out, plan_or_apply: fn(&[FileEdit], &mut Out) -> Result) -> Result {
        let ScopeArgs { require, template, files } = &self.scope;
        let manifest_files = files.read_to_edit()?;
        let reports =
            manifest_files.iter().map(|text| FileReport::from_text(&text.name, text.body(), &[], *template));
        let reports = reports.collect::<Result<Vec<_>>>()?;

        // An object without labels has no findings, but a file without objects has one.
        if reports.iter().all(|report| !report.findings.is_empty()) {
            ensure_any_object(
                &reports.iter().flat_map(|report| report.findings.clone()).collect::<Vec<_>>(),
            )?;
        }

        let mut selectors = Selectors::default();
        for manifest in &manifest_files {
            for document in
                yaml::manifests::parse(manifest.body()).iter().flat_map(|stream| &stream.documents)
            {
                selectors.add(&manifest.name, &ResolvedDocument::new(&document.root));
            }
        }

        let desired_metadata = self.label_args.resolve()?;
        let mut file_edits = Vec::new();
        let mut refusals = Vec::new();
        let mut restarted_workloads = Vec::new();
        let mut is_label_missing = false;
        for manifest in &manifest_files {
            let relabelled_file = change::relabel(manifest, &desired_metadata, *template, &selectors)?;
            is_label_missing |= self.lacks_required_labels(manifest, &relabelled_file.body, require)?;
            refusals.extend(relabelled_file.refusals);
            restarted_workloads.extend(relabelled_file.restarted_workloads);
            file_edits.extend(manifest.edit(&relabelled_file.body));
        }

        if is_label_missing {
            ci_options::manifests::report_refused(&refusals, out)?;
            return Ok(Answer::No);
        }
        if !restarted_workloads.is_empty() {
            cli::warn(format!("applying this restarts the pods of: {}", restarted_workloads.join(", ")));
        }

        let edit_status = plan_or_apply(&file_edits, out)?;
        Ok(if ci_options::manifests::report_refused(&refusals, out)? == Answer::Yes {
            edit_status
        } else {
            Answer::No
        })
    }

    /// Warns about the remaining problems of the edited text, and returns whether a required label is
    /// missing.
    fn lacks_required_labels(&self, manifest: &ManifestFile, body: &str, require: &[String]) -> Result<bool> {
        let findings = FileReport::from_text(&manifest.name, body, require, self.scope.template)?.findings;
        let problems: Vec<_> = findings.iter().filter(|finding| finding.is_failing()).collect();
        for finding in &problems {
            ci_options::manifests::warn_finding(finding);
        }
        Ok(!require.is_empty() && problems.iter().any(|finding| finding.check == validate::REQUIRED_CHECK))
    }
}
