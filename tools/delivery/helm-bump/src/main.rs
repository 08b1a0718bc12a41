//! Sets a new version in Helm values, charts or Kustomize files.
//!
//! It changes only the values you name. Comments, quotes, blank lines and line endings stay. If one change is
//! impossible, no file is written.
//!
//! To change one file, and to preview changes in several:
//!
//! ```console
//! $ helm-bump edit --image registry.lan/shop/api:1.4.2 values.yaml | diff values.yaml -
//! 6c6
//! <     tag: "1.4.1"   # the release that runs
//! ---
//! >     tag: "1.4.2"   # the release that runs
//! $ helm-bump plan --image registry.lan/shop/api:1.4.2 --bump patch values.yaml Chart.yaml | jq -r 'select(.field) | "\(.file): \(.field) \(.after)"'
//! Chart.yaml: version 0.3.8
//! values.yaml: api.image.tag 1.4.2
//! ```
//!
//! In a release pipeline (it is safe to run again):
//!
//! ```sh
//! $ helm-bump apply --image "$IMAGE:$CI_COMMIT_TAG" --app-version "$CI_COMMIT_TAG" --bump patch values.yaml Chart.yaml
//! ```
//!
//! # Places
//! `--set PATH=TEXT` sets the value at a path: `api.image.tag`, `hosts[0].name`,
//! `containers[name=api].image`. Write a dot inside a key as `\.`. Numbers stay numbers, and text is quoted
//! where YAML needs it: `1.10`, `012`, `1e5`, `on`, dates. A long number is quoted if Helm would print it as
//! `2.0260131e+07`. A selector that matches several items is refused, and so is a value that spans
//! several lines.
//!
//! `--policy NAMESPACE:NAME=IMAGE` sets the values that Flux marks for an image policy:
//! `# {"$imagepolicy": "NAMESPACE:NAME:tag"}`. Like Flux, it writes the name as you give it.
//!
//! In Argo CD's applications and `.argocd-source-*.yaml` files, `--set` and `--image` change the Helm value that
//! takes effect: a parameter, else `valuesObject`, else the block `values: |`. They look in `spec.source` or in
//! all of `spec.sources`, and also in the values of a `HelmRelease` or `HelmChart`.
//!
//! Setting a value with an anchor changes all its aliases. You cannot set a value through an alias.
//!
//! # Images
//! `--image NAME:TAG` finds the image by its name. If it is in several places, use `--all`. It knows:
//! - a whole reference, in `image`, `sidecarImage` or `images`, and Kustomize's `images`
//! - `repository`, `repo`, `image` or `name`, beside `tag`, `imageTag` or `version`
//! - a registry or namespace beside them or further up: `registry`, `hub`, `global.imageRegistry`,
//!   `global.image.registry`, `imageNamespace`
//! - a file with only the tag, such as `values-prod.yaml`, if the chart's `values.yaml` has the name
//!
//! A `digest` or `sha` beside the tag overrides the tag, so give the new one as well: `NAME:TAG@sha256:…`.
//! A missing `tag` is added if the chart's defaults, a comment (`# tag:`) or the rendering show that the chart
//! reads it. Otherwise it needs `--create`. A tag alone replaces `TAG@DIGEST`, with a warning.
//!
//! `get` prints each version that is in effect, as the chart renders it, or else by these layouts:
//!
//! ```console
//! $ helm-bump get --image registry.lan/shop/api values.yaml | jq -r .tag
//! 1.4.1
//! ```
//!
//! # Releases
//! In a Git repository, each change of an image is recorded in a release log beside the file, such as
//! `values.yaml.releases`. Commit it with the file. A line has a time, an action and the release; free text may follow.
//! In a merge conflict, keep the lines of both sides.
//!
//! ```text
//! 2026-01-30T09:12:40.118Z released  registry.lan/shop/api:1.4.1@sha256:97fc…
//! 2026-01-31T12:00:03.502Z released  registry.lan/shop/api:1.5.0@sha256:5c1e…
//! 2026-01-31T12:20:51.007Z withdrawn registry.lan/shop/api:1.5.0 leaks memory
//! 2026-01-31T12:20:51.007Z restored  registry.lan/shop/api:1.4.1@sha256:97fc…
//! ```
//!
//! - `release` is for pipelines and image-update(1). It pins a tag to its digest.
//! - `promote` copies the tag and the digest from one environment's file into another's. It refuses a release without a
//!   digest.
//! - `rollback` withdraws the running version with all its builds, and sets the last version that ran and is not
//!   withdrawn. Name the bad tag: a later run then changes nothing, where it would go back further. To undo only a
//!   rebuild, name its digest. Under a moving tag, such as `stable`, each digest is a version of its own. If the
//!   release that you name no longer runs, it is only withdrawn.
//! - `allow` ends a withdrawal. Nothing else does: every other verb refuses a withdrawn release.
//! - `status` shows what each environment runs, since when, and what it can return to. `history` lists the releases of
//!   one file.
//!
//! The other actions in a log are `set` by `apply`, `followed` for a moving tag, `found` for a change without helm-bump,
//! and `superseded` for a release that another replaced before it reached the deployed branch.
//!
//! What ran is what the tip of the deployed branch has held: its first parents on the remote, also across a rename. A
//! commit that is not pushed, an open merge request, or a commit inside a merge does not count. The merge of a `git pull`
//! is known by Git's own message; its second parent counts. Only for the time before a repository's first commit, and
//! outside Git, the log's lines do.
//!
//! `release`, `promote` and `rollback` need a complete
//! clone, which chart-push(1) makes.
//!
//! Any return to an earlier release withdraws the later ones: by `git revert`, an edit, or an old job that runs again.
//! The next change adds to the log what it lacks, also a withdrawal that a commit has removed. A withdrawal also
//! holds when the image moves to another registry.
//!
//! Runs in one directory wait for each other. A run writes all of its files or none.
//!
//! # Checks of a release
//! Before `release`, `promote` and `rollback` write, they look for the image in its registry. With `--key`, or with the
//! file `trusted-keys.pem` at the root of the repository, it must be signed too; img-sign(1) has the format. `apply` then
//! checks and pins each `--image` in the same way. An image for which that file has no key is refused, unless a line such
//! as `unsigned: registry.lan/mirror/*` names it.
//! If there are no keys and the registry cannot be queried, `promote` and `rollback` go on with a warning.
//! If the previous version is gone, `rollback` fails instead of going back further.
//!
//! They give the digest the tag `sha256-HEX.release`, so that the registry keeps it when its own tag moves. That needs a
//! login that may push. Keep all tags that start with `sha256-` in the registry's retention rules.
//!
//! Every edit of an image also renders the chart's other environments: the values files in its directory, and the
//! `valueFiles` of the repository's Argo CD applications. If one that has its own tag or digest would change, nothing is
//! written.
//!
//! A file without a version inherits that of the edited file, so `release` and `promote` write nothing then either. Give
//! it a tag and digest, as `promote` does. If it should follow, for example because it is the chart's only environment,
//! add the line `# helm-bump: follow` to it.
//!
//! `apply` stops only for an Argo CD application whose file you have not named, and names the other files that follow.
//! A rollback also takes the bad release from those that have inherited it. A file that SOPS has encrypted always follows.
//!
//! # Verification
//! If a values file is inside a chart and `helm` is installed, `--image` runs `helm template` before and after
//! the edit. Every container of that image must get the new version, and no other image may change. If the
//! known layouts fail this test, it renders the chart with a marker in each possible key to find the right one,
//! also in a dependency. If no edit passes, nothing is written. The records of a proven edit have
//! `"verified":true`.
//!
//! Images that share a tag must be given together. Only other variants of the image, such as `1.4.2-migrations`, and
//! the images of the chart's tests may follow on their own.
//!
//! Each values file is rendered on its own, over the chart's defaults. Name the chart of a file that is kept
//! elsewhere with `--chart`, and further values that the chart requires with `--values`. If the chart cannot be
//! rendered, or does not use the image with these values, the edit follows the known layouts, with a warning.
//! `--render always` refuses such an edit, and `--render never` does not run helm.
//!
//! ```sh
//! $ helm-bump apply --render always --chart charts/api --image registry.lan/shop/api:1.4.2 env/prod.yaml
//! ```
//!
//! # Unset variables
//! A version or image that is empty or lacks a part is refused, such as `v`, `main-`, `null`, `shop/api:` or
//! `shop/api@`. Any other empty value gets a warning. To set such a value on purpose, use `--set-literal`:
//! `--set-literal image.tag=`.
//!
//! # Refused edits
//! A file that SOPS has encrypted is never changed, since SOPS could no longer decrypt it. Neither is a pod
//! label that the workload's selector needs. `--create` adds no key beside the `spec` of an `Application`,
//! `ApplicationSet` or `HelmRelease`.
//!
//! # Charts
//! `--app-version` sets the `appVersion` of `Chart.yaml`. `--bump` raises its `version` once, and only if
//! something else changes. Among several charts, both apply only to those whose files have the value or image.
//!
//! `--set` changes `Chart.yaml` if no values file has the key: `--set 'dependencies[name=api].version=1.4.2'`.
//!
//! # Exit status
//! 0 done, or nothing to change; 1 `plan` found changes, the release is withdrawn, or `status` found that a
//! running image is gone; 2 invalid argument or file, a refused edit, a failed verification, an image that is missing or
//! not signed, no such place, or several such images (`ambiguous`); 3 the registry is unavailable, or helm was killed or
//! took over two minutes.
//! If a run is killed between two files, run it again to complete it; until then, the file
//! `.Chart.yaml.helm-bump` records that the version has to be raised.

// `plan` applies the options in memory to each `EditedFile`: `assign` the values, `policy` Flux's markers, `image`
// the images and `chart` the versions. `image` finds each `Place` through `layout`, and `verify` proves
// the edit through `helm`, `rendering` and `probe`. `unset` and `readers` reject unsafe edits, and `file` writes
// the result. `deploy` chooses the release of an environment, and `change` checks and writes it. `history` joins its
// `log_file` with what `deployed` finds in `git`, `published` checks the registry, and `environments` the other users of
// the chart.
mod arguments;
mod assign;
mod change;
mod chart;
mod create;
mod deploy;
mod deployed;
mod document;
mod edit;
mod environments;
mod file;
mod git;
mod helm;
mod history;
mod image;
mod key;
mod layout;
mod log_file;
mod path;
mod pending;
mod place;
mod plan;
mod policy;
mod probe;
mod published;
mod readers;
mod releases;
mod rendering;
mod scope;
mod status;
mod suggest;
mod unset;
mod values;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Input, Out};
use oci::Reference;

use crate::assign::Assignment;
use crate::change::Change;
use crate::chart::{Bump, ChartEdits};
use crate::deploy::Environment;
use crate::environments::Purpose;
use crate::file::EditedFile;
use crate::helm::{Helm, RenderMode};
use crate::history::History;
use crate::path::Path;
use crate::plan::ValueEdits;
use crate::policy::Policy;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the file with the new values
    Edit {
        #[command(flatten)]
        edits: EditArgs,
        /// File to read; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Show what would change
    Plan(ApplyArgs),
    /// Change the files
    Apply(ApplyArgs),
    /// Print the versions of an image that are in effect
    Get {
        /// Name of the image
        #[arg(long, value_name = "NAME")]
        image: Reference,
        #[command(flatten)]
        chart: ChartArgs,
        /// File to read; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Print the releases of an image that a file has had, the running one last
    History {
        /// Name of the image
        #[arg(long, value_name = "NAME")]
        image: Reference,
        #[command(flatten)]
        chart: ChartArgs,
        /// File in a Git repository
        file: PathBuf,
    },
    /// Show what each environment runs, and what it can be rolled back to
    Status(status::StatusArgs),
    /// Set a release that exists and is not withdrawn
    Release {
        /// The tag moves from one version to the next, so a rollback withdraws only a digest
        #[arg(long)]
        moving_tag: bool,
        #[command(flatten)]
        release: ReleaseArgs,
    },
    /// Set the tag and digest that another environment has
    Promote {
        /// File of the environment that has the release
        #[arg(long, value_name = "FILE")]
        from: PathBuf,
        #[command(flatten)]
        release: ReleaseArgs,
    },
    /// Withdraw the running version, and go back to the one before it
    Rollback {
        #[command(flatten)]
        release: ReleaseArgs,
    },
    /// Allow a withdrawn release again
    Allow {
        /// The withdrawn release
        #[arg(long, value_name = "NAME[:TAG][@DIGEST]")]
        image: String,
        #[command(flatten)]
        chart: ChartArgs,
        /// File of the environment
        file: PathBuf,
    },
}

/// Command-line options of an edit of files in place.
#[derive(clap::Args)]
struct ApplyArgs {
    #[command(flatten)]
    edits: EditArgs,
    /// Do not check the signature of --image, for the time in which its registry is down
    #[arg(long, conflicts_with = "key")]
    skip_signature: bool,
    /// Files to change
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    verify: published::VerifyArgs,
}

/// Command-line options of a release, a promotion or a rollback.
#[derive(clap::Args)]
struct ReleaseArgs {
    /// The image; with a tag or digest, only that release is set or rolled back
    #[arg(long, value_name = "NAME[:TAG][@DIGEST]")]
    image: String,
    /// New `appVersion` of the chart
    #[arg(long, value_name = "VERSION", value_parser = arguments::parse_version)]
    app_version: Option<String>,
    /// Raise this part of the chart's own version if anything changes
    #[arg(long, value_name = "PART")]
    bump: Option<Bump>,
    #[command(flatten)]
    chart: ChartArgs,
    /// File of the environment, and for --app-version or --bump its Chart.yaml
    #[arg(required = true, num_args = 1..=2)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    verify: published::VerifyArgs,
}

/// Command-line options that name the values, images and chart versions to change.
#[derive(clap::Args)]
struct EditArgs {
    /// Set the value at PATH; may be repeated
    #[arg(long = "set", value_name = "PATH=TEXT", value_parser = arguments::parse_assignment)]
    sets: Vec<(Path, String)>,
    /// Like --set, but TEXT may be empty or look incomplete; may be repeated
    #[arg(long = "set-literal", value_name = "PATH=TEXT", value_parser = arguments::parse_assignment)]
    literals: Vec<(Path, String)>,
    /// Set the tag or digest of this image; may be repeated
    #[arg(long = "image", value_name = "NAME:TAG[@DIGEST]", value_parser = arguments::parse_image)]
    images: Vec<Reference>,
    /// Set the values that Flux comments mark for this policy; may be repeated
    #[arg(long = "policy", value_name = "NAMESPACE:NAME=IMAGE", value_parser = arguments::parse_policy)]
    policies: Vec<Policy>,
    /// Change every occurrence of the image, and every source of an application
    #[arg(long)]
    all: bool,
    /// Create missing keys of --set, and a missing tag of --image
    #[arg(long)]
    create: bool,
    /// New `appVersion` of the chart
    #[arg(long, value_name = "VERSION", value_parser = arguments::parse_version)]
    app_version: Option<String>,
    /// Raise this part of the chart's own version if anything changes
    #[arg(long, value_name = "PART")]
    bump: Option<Bump>,
    /// When to verify --image with `helm template`
    #[arg(long, value_name = "WHEN", value_enum, default_value = "auto")]
    render: RenderMode,
    #[command(flatten)]
    chart: ChartArgs,
}

/// Command-line options that say how to render a values file.
#[derive(Clone, clap::Args)]
struct ChartArgs {
    /// Directory of the chart that the values are for [default: the chart that contains the file]
    #[arg(long, value_name = "DIR")]
    chart: Option<PathBuf>,
    /// Further values to render the chart with; may be repeated
    #[arg(long, value_name = "FILE")]
    values: Vec<PathBuf>,
}

impl ChartArgs {
    fn helm(&self, mode: RenderMode) -> cli::Result<Helm> {
        Helm::new(mode, self.chart.as_deref(), &self.values)
    }
}

impl EditArgs {
    fn value_edits(&self, images: &[Reference]) -> ValueEdits {
        let mut assignments = Vec::new();
        for (path, text) in &self.sets {
            assignments.push(Assignment { path: path.clone(), new_value: text.clone(), is_literal: false });
        }
        for (path, text) in &self.literals {
            assignments.push(Assignment { path: path.clone(), new_value: text.clone(), is_literal: true });
        }

        ValueEdits {
            assignments,
            images: images.to_vec(),
            policies: self.policies.clone(),
            all_occurrences: self.all,
            create_missing: self.create,
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Edit { edits, file } => print_edited(edits, file, out),
        Command::Plan(args) => plan_files(args, out),
        Command::Apply(args) => apply_files(args, out),
        Command::Get { image, chart, file } => print_versions(image, chart, file, out),
        Command::History { image, chart, file } => {
            print_history(image, chart, &Input::File(file.clone()), out)
        }
        Command::Status(args) => status::run(args, out),
        Command::Release { moving_tag, release } => Environment::open(release)?.release(*moving_tag, out),
        Command::Promote { from, release } => Environment::open(release)?.promote(from, out),
        Command::Rollback { release } => Environment::open(release)?.roll_back(out),
        Command::Allow { image, chart, file } => deploy::allow(image, chart, file, out),
    }
}

fn print_edited(edits: &EditArgs, input: &Input, out: &mut Out) -> cli::Result {
    let file = EditedFile::read(input)?;
    let helm = edits.chart.helm(edits.render)?;
    let edited_files = edit(edits, &edits.images, vec![file], &helm)?;

    for file in &edited_files {
        out.write(file.edited_text.as_bytes())?;
    }
    Ok(Answer::Yes)
}

fn plan_files(args: &ApplyArgs, out: &mut Out) -> cli::Result {
    let mut change = Change::default();
    let Some(files) = edit_and_record(args, &mut change)? else { return Ok(Answer::No) };
    change.report(&files, out)?;

    let has_changes = files.iter().any(EditedFile::is_changed);
    Ok(Answer::from(!has_changes))
}

fn apply_files(args: &ApplyArgs, out: &mut Out) -> cli::Result {
    let mut change = Change::begin(&args.files)?;
    let Some(files) = edit_and_record(args, &mut change)? else { return Ok(Answer::No) };
    change.write(&files, args.edits.bump.is_some(), out)
}

fn print_versions(image: &Reference, chart: &ChartArgs, input: &Input, out: &mut Out) -> cli::Result {
    let file = EditedFile::read(input)?;
    let helm = chart.helm(RenderMode::Auto)?;
    let versions = releases::in_effect(&file, &helm, image)?;

    for version in &versions {
        out.emit(version)?;
    }
    Ok(Answer::Yes)
}

fn print_history(image: &Reference, chart: &ChartArgs, input: &Input, out: &mut Out) -> cli::Result {
    let file = EditedFile::read(input)?;
    let helm = chart.helm(RenderMode::Auto)?;
    let running = releases::running(&file, &helm, image)?;
    let history = History::read(&file, chart, &helm, image)?;

    // Without the log, only Git knows the earlier releases.
    if !history.is_logged {
        history.require_complete(&file)?;
    }
    history.warn_if_incomplete();

    for release in &history.records(&running) {
        out.emit(release)?;
    }
    Ok(Answer::Yes)
}

/// Applies the edits in memory, checks them, and records the new releases. Returns `None` if one is withdrawn.
fn edit_and_record(args: &ApplyArgs, change: &mut Change) -> cli::Result<Option<Vec<EditedFile>>> {
    let edits = &args.edits;
    let helm = edits.chart.helm(edits.render)?;

    let mut files = Vec::new();
    for path in &args.files {
        files.push(EditedFile::read(&Input::File(path.clone()))?);
    }

    let mut images = edits.images.clone();
    if !args.skip_signature {
        for image in &mut images {
            *image = args.verify.pin_if_signed(&files[0], image)?;
        }
    }

    let files = edit(edits, &images, files, &helm)?;
    for image in &images {
        environments::check_others(&files, &helm, image, Purpose::Edit)?;
    }

    let is_allowed = deploy::record_edits(change, &files, &edits.chart, &helm, &images)?;
    if is_allowed { Ok(Some(files)) } else { Ok(None) }
}

/// Applies the edits in memory.
fn edit(
    edits: &EditArgs,
    images: &[Reference],
    mut files: Vec<EditedFile>,
    helm: &Helm,
) -> cli::Result<Vec<EditedFile>> {
    let value_edit_count = edits.sets.len() + edits.literals.len() + images.len() + edits.policies.len();
    if value_edit_count == 0 && edits.app_version.is_none() && edits.bump.is_none() {
        return Err(cli::Error::invalid("reading arguments", "no edit given")
            .hint("use --set, --image, --policy, --app-version or --bump"));
    }

    let chart_edits = ChartEdits { app_version: edits.app_version.as_deref(), bump: edits.bump };
    plan::edit_files(&mut files, &edits.value_edits(images), chart_edits, helm)?;
    Ok(files)
}
