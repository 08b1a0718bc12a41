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
//! # Promotion and rollback
//! `promote` copies the tag and the digest of an image from one environment's file to another's. It refuses a release
//! without a digest.
//!
//! `history` reads the file's last 100 releases from Git, also across a rename. A release is `rolled_back` if the file
//! then returned to an earlier one, by `rollback`, `git revert` or an edit. `rollback` sets the latest release before
//! the running one that was not rolled back itself, and changes no other value. Name the bad release's tag: a second
//! run then changes nothing, where it would go back further. Under chart-push(1), both need `--history`.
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
//! 0 done, or nothing to change; 1 `plan` found changes; 2 invalid argument or file, a refused edit, a failed
//! verification, no such place, or several such images (`ambiguous`); 3 helm was killed or took over two minutes.
//! If a run is killed between two files, run it again to complete it; until then, the file
//! `.Chart.yaml.helm-bump` records that the version has to be raised.

// `plan` applies the options in memory to each `EditedFile`: `assign` the values, `policy` Flux's markers, `image`
// the images and `chart` the versions. `image` finds each `Place` through `layout`, and `verify` proves
// the edit through `helm`, `rendering` and `probe`. `unset` and `readers` reject unsafe edits, and `file` writes
// the result. `releases` reads earlier versions through `git`.
mod arguments;
mod assign;
mod chart;
mod create;
mod document;
mod edit;
mod file;
mod git;
mod helm;
mod image;
mod key;
mod layout;
mod path;
mod pending;
mod place;
mod plan;
mod policy;
mod probe;
mod readers;
mod releases;
mod rendering;
mod scope;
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
use crate::chart::{Bump, ChartEdits};
use crate::file::EditedFile;
use crate::helm::{Helm, RenderMode};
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
    Plan {
        #[command(flatten)]
        edits: EditArgs,
        /// Files to change
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Change the files
    Apply {
        #[command(flatten)]
        edits: EditArgs,
        /// Files to change
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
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
    /// Print the releases of an image that a file has had in Git, the running one last
    History {
        /// Name of the image
        #[arg(long, value_name = "NAME")]
        image: Reference,
        #[command(flatten)]
        chart: ChartArgs,
        /// File in a Git repository
        file: PathBuf,
    },
    /// Set the tag and digest that another environment has
    Promote {
        /// File of the environment that has the release
        #[arg(long, value_name = "FILE")]
        from: PathBuf,
        #[command(flatten)]
        release: ReleaseArgs,
    },
    /// Go back to the release before the running one
    Rollback {
        #[command(flatten)]
        release: ReleaseArgs,
    },
}

/// Command-line options of a promotion or a rollback.
#[derive(clap::Args)]
struct ReleaseArgs {
    /// The image; with a tag or digest, only that release is promoted or rolled back
    #[arg(long, value_name = "NAME[:TAG][@DIGEST]")]
    image: String,
    /// Raise this part of the chart's own version if anything changes
    #[arg(long, value_name = "PART")]
    bump: Option<Bump>,
    #[command(flatten)]
    chart: ChartArgs,
    /// File of the environment, and for --bump its Chart.yaml
    #[arg(required = true, num_args = 1..=2)]
    files: Vec<PathBuf>,
}

impl ReleaseArgs {
    fn deploy(&self, image: Reference, out: &mut Out) -> cli::Result {
        let edits = EditArgs {
            sets: Vec::new(),
            literals: Vec::new(),
            images: vec![image],
            policies: Vec::new(),
            all: true,
            create: false,
            app_version: None,
            bump: self.bump,
            render: RenderMode::Auto,
            chart: self.chart.clone(),
        };
        apply(&edits, &self.files, out)
    }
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
    fn value_edits(&self) -> ValueEdits {
        let assignments =
            self.sets.iter().map(|set| (set, false)).chain(self.literals.iter().map(|set| (set, true)));
        let assignments = assignments.map(|((path, text), is_literal)| Assignment {
            path: path.clone(),
            new_value: text.clone(),
            is_literal,
        });
        ValueEdits {
            assignments: assignments.collect(),
            images: self.images.clone(),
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
        Command::Edit { edits, file } => {
            edit(edits, [file.clone()])?
                .iter()
                .try_for_each(|file| out.write(file.edited_text.as_bytes()))?;
            Ok(Answer::Yes)
        }
        Command::Plan { edits, files } => {
            let mut edited_files = edit(edits, files.iter().cloned().map(Input::File))?;
            edited_files.retain(EditedFile::is_changed);
            edited_files.iter().try_for_each(|file| file.report(out))?;
            Ok(Answer::from(edited_files.is_empty()))
        }
        Command::Apply { edits, files } => apply(edits, files, out),
        Command::Get { image, chart, file } => {
            let versions =
                releases::in_effect(&EditedFile::read(file)?, &chart.helm(RenderMode::Auto)?, image)?;
            versions.iter().try_for_each(|version| out.emit(version))?;
            Ok(Answer::Yes)
        }
        Command::History { image, chart, file } => {
            releases::history(file, chart, image)?.iter().try_for_each(|release| out.emit(release))?;
            Ok(Answer::Yes)
        }
        Command::Promote { from, release } => {
            release.deploy(releases::promotion_target(from, &release.chart, &release.image)?, out)
        }
        Command::Rollback { release } => {
            let target = releases::rollback_target(&release.files[0], &release.chart, &release.image)?;
            target.map_or(Ok(Answer::Yes), |image| release.deploy(image, out))
        }
    }
}

fn apply(edits: &EditArgs, files: &[PathBuf], out: &mut Out) -> cli::Result {
    let edited_files = edit(edits, files.iter().cloned().map(Input::File))?;
    file::write_all(&edited_files, edits.bump.is_some())?;
    edited_files.iter().filter(|file| file.is_changed()).try_for_each(|file| file.report(out))?;
    Ok(Answer::Yes)
}

/// Reads the files, and applies the edits in memory.
fn edit(edits: &EditArgs, inputs: impl IntoIterator<Item = Input>) -> cli::Result<Vec<EditedFile>> {
    let value_edit_count =
        edits.sets.len() + edits.literals.len() + edits.images.len() + edits.policies.len();
    if value_edit_count == 0 && edits.app_version.is_none() && edits.bump.is_none() {
        return Err(cli::Error::invalid("reading arguments", "no edit given")
            .hint("use --set, --image, --policy, --app-version or --bump"));
    }
    let mut edited_files: Vec<_> =
        inputs.into_iter().map(|input| EditedFile::read(&input)).collect::<cli::Result<_>>()?;
    let chart_edits = ChartEdits { app_version: edits.app_version.as_deref(), bump: edits.bump };
    plan::edit_files(&mut edited_files, &edits.value_edits(), chart_edits, &edits.chart.helm(edits.render)?)?;
    Ok(edited_files)
}
