//! Checks or sets image pull policies in manifests or Helm values.
//!
//! `get` lists images and how they are pulled, including the defaults of the API server. `check` reports
//! problems, `plan` shows what would change, and `apply` changes only these lines.
//!
//! To list images, find problems, and set a policy:
//!
//! ```console
//! $ pull-policy get shop.yaml | jq -r '"\(.line) \(.image) \(.pull_policy): \(.why)"'
//! 16 registry.lan/shop/api:1.4.1 IfNotPresent: the default of a tag other than latest
//! 19 registry.lan/shop/proxy Always: the default of the tag latest, or none
//! 39 registry.lan/shop/report:latest IfNotPresent: it is set there
//! $ pull-policy check shop.yaml | jq -r 'select(.status == "fail") | "\(.line): \(.why)"'
//! pull-policy: moving-tag: shop.yaml: each node keeps the version it pulled first, so two nodes may run different versions
//! pull-policy: failed: 1 problem
//! 39: each node keeps the version it pulled first, so two nodes may run different versions
//! $ cp shop.yaml mine.yaml; pull-policy apply --policy Always mine.yaml >changes; diff shop.yaml mine.yaml
//! 16a17
//! >           imagePullPolicy: Always
//! 40c41
//! <               imagePullPolicy: IfNotPresent   # saves traffic
//! ---
//! >               imagePullPolicy: Always   # saves traffic
//! ```
//!
//! For a Helm chart, check its rendered output, and change its values:
//!
//! ```sh
//! $ helm template shop charts/shop | pull-policy check --require-digest --forbid-tag latest -
//! $ pull-policy apply --pin charts/shop/values.yaml
//! ```
//!
//! # Checks
//! All containers, init containers, ephemeral containers and image volumes, in every built-in kind that has
//! pods, also inside a List. For pods or single images in other kinds, use `--path`. A file without
//! Kubernetes objects is read as Helm values: images are found by `repository` and `tag`, or by `image`.
//!
//! - policy: the effective policy differs from `--policy`, or is invalid
//! - moving-tag: the tag is `latest` or missing; this fails if nodes would keep an old version
//! - tag, digest: the image violates `--forbid-tag` or `--require-digest`; with a digest, the tag is ignored
//! - image: the kubelet would refuse the name, or a chart's tag is a number: `1.20` without quotes is 1.2
//! - refused: `plan` or `apply` left out a change
//! - read: something could not be checked, such as a template or a container in an unknown kind
//!
//! The templates of a chart, and values that Kustomize or a script fills in later, are `unknown`, and the
//! exit status is 1. The admission plugin `AlwaysPullImages` and cluster policies may override the manifests.
//!
//! YAML is read as kubectl and Helm read it. Like them, pull-policy refuses a file whose aliases expand to a
//! hundred times its size.
//!
//! # Changes
//! `--policy` sets the policy where another one is in effect; in Helm values, only if the key exists. `--pin`
//! adds the current digest of the tag, for all platforms. Existing digests are kept. If a registry does not
//! know an image, no file is changed.
//!
//! In Helm values, the digest goes into the chart's own key, such as `digest` or `sha`, in the form that the
//! templates next to the file expect. Otherwise it is added to the tag, with a warning if no template was
//! found that uses the tag.
//!
//! `plan` and `apply` leave out a change, and report it with status 1, if:
//!
//! - a template also uses the tag outside the image's name, as in a label, or no tag is written
//! - the tag is shared with something else through a YAML alias
//! - the file is a template, or a template fills in the policy or the image to pin
//! - the file may have images that were not found (`read`)
//! - the file is encrypted by SOPS, or signed: by a sigstore annotation, or a signature such as `FILE.sig`
//!
//! To undo a change, use Git: `git restore FILE`. For changes that are not committed yet, revert the diff
//! that `apply` printed, as long as these lines have not changed since:
//!
//! ```console
//! $ cp shop.yaml mine.yaml; pull-policy apply --policy Always mine.yaml >changes
//! $ jq -j '.diff // empty' changes | git apply -R && cmp shop.yaml mine.yaml && echo as it was
//! as it was
//! ```
//!
//! # Exit status
//! 0 no problems found, or done; 1 findings, something could not be checked or changed, or changes pending; 2 invalid
//! argument or file, or no image in it; 3 a registry is unavailable: try again.

// `pods` (manifests) and `values` (Helm values) find each `Image`, `rules` checks it, and `report` collects
// the results per file. `change` edits the files: `pin` resolves digests, and `target` chooses where to write
// them, using the chart's `templates`.
mod change;
mod image;
mod number;
mod pin;
mod pods;
mod report;
mod rules;
mod target;
mod templates;
mod values;

use std::process::ExitCode;

use ci_options::gate::JunitArgs;
use ci_options::manifests::{ManifestArgs, ManifestFile};
use clap::{Parser, Subcommand};
use cli::{Answer, Error, Out};
use records::Finding;

use crate::change::EditArgs;
use crate::pods::PodPath;
use crate::report::FileReport;
use crate::rules::Rules;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List images and how they are pulled
    Get {
        /// Path to the pods in another kind, such as Rollout=spec.template.spec; may be repeated
        #[arg(long = "path", value_name = "KIND=PATH")]
        places: Vec<PodPath>,
        #[command(flatten)]
        files: ManifestArgs,
    },
    /// Check images and policies
    Check {
        #[command(flatten)]
        rules: Rules,
        #[command(flatten)]
        junit: JunitArgs,
        #[command(flatten)]
        files: ManifestArgs,
    },
    /// Show what would change
    Plan(EditArgs),
    /// Apply the changes
    Apply(EditArgs),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Get { places, files } => {
            let manifest_files = files.read()?;
            let rules = Rules { places: places.clone(), ..Rules::default() };
            let reports = check_files(&manifest_files, &rules)?;
            for report in &reports {
                for image in &report.images {
                    out.emit(image)?;
                }
                report
                    .findings
                    .iter()
                    .filter(|finding| finding.check == "read")
                    .for_each(ci_options::manifests::warn_finding);
            }

            Ok(Answer::from(reports.iter().all(|report| !report.is_partial())))
        }
        Command::Check { rules, junit, files } => junit.report("pull-policy", |cases| {
            let manifest_files = files.read()?;
            let findings: Vec<Finding> =
                check_files(&manifest_files, rules)?.into_iter().flat_map(|report| report.findings).collect();
            cases.extend(findings.iter().map(Into::into));
            out.emit_findings(&findings)
        }),
        Command::Plan(edit_args) => edit_args.run(out, ci_options::manifests::plan),
        Command::Apply(edit_args) => edit_args.run(out, ci_options::manifests::apply),
    }
}

/// Checks every file. Fails if none has an image, so that an empty input does not pass.
fn check_files(manifest_files: &[ManifestFile], rules: &Rules) -> cli::Result<Vec<FileReport>> {
    let check_file = |text: &ManifestFile| match FileReport::from_text(&text.name, text.body(), rules) {
        // An unparsable file becomes a finding, so that the other files are still checked.
        Err(error) if manifest_files.len() > 1 => Ok(FileReport::from_error(&text.name, &error)),
        result => result,
    };
    let reports = manifest_files.iter().map(check_file).collect::<cli::Result<Vec<_>>>()?;
    if reports.iter().all(FileReport::is_empty) {
        let names: Vec<_> = manifest_files.iter().map(|text| text.name.as_str()).collect();
        return Err(Error::invalid(format!("reading {}", names.join(", ")), "no image in it"));
    }

    let is_used = |pod_path: &&PodPath| reports.iter().any(|report| report.kinds.contains(&pod_path.kind));
    for pod_path in rules.places.iter().filter(|pod_path| !is_used(pod_path)) {
        cli::warn(format!("--path {}=…: no object of this kind", pod_path.kind));
    }
    Ok(reports)
}
