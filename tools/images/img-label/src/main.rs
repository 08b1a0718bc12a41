//! Checks or changes the labels of an image, without a daemon.
//!
//! `check` finds missing and invalid labels, `plan` shows changes, `apply` makes them. Layers stay as
//! they are, and nothing is pulled, built or unpacked.
//!
//! To find missing labels, and see the digest after a change:
//!
//! ```console
//! $ img-label check images/app | jq -r 'select(.status == "fail").why'
//! org.opencontainers.image.revision is missing
//! org.opencontainers.image.created is missing
//! org.opencontainers.image.licenses is missing
//! org.opencontainers.image.title is missing
//! $ img-label plan images/app --set org.opencontainers.image.title=shop | jq -r 'select(.record == "image").digest'
//! sha256:ec57cdb7e7f14745650010895153402566d825ae65a5a1364711f64d9acd4315
//! ```
//!
//! To label an image in a pipeline and get its new digest:
//!
//! ```sh
//! $ img-label apply oci:build:1 --set org.opencontainers.image.revision="$(git rev-parse HEAD)" |
//!   jq -r 'select(.record == "image").digest'
//! ```
//!
//! An invalid value is an error before anything is read:
//!
//! ```console
//! $ img-label apply images/app --set org.opencontainers.image.created=yesterday || echo "status $?"
//! img-label: reading arguments: org.opencontainers.image.created=yesterday: expected time such as 2026-11-30T12:00:00Z (RFC 3339)
//! status 2
//! ```
//!
//! # Images
//! Use `oci:DIR[:NAME]`, `oci-archive:FILE[:NAME]`, `docker-archive:FILE[:REFERENCE]` or a path.
//! Docker archives have no annotations, and compressed archives cannot be changed.
//!
//! All platforms of an image are labelled, or only that of `--platform`. Signatures and attestations of
//! the old digest do not apply to the new one; there is a warning if the index has attestations.
//!
//! # Checks
//! Without `--require` these keys must be present as labels or annotations, each after
//! `org.opencontainers.image.`: `source`, `revision`, `version`, `created`, `licenses` and `title`. All
//! keys with this prefix are checked:
//!
//! - URLs, times (RFC 3339) and licenses (SPDX expressions) are valid
//! - no value has a variable that was not replaced
//! - no key is misspelt
//!
//! With `--require`, `plan` and `apply` exit with status 1 if a key would still be missing; `apply`
//! then changes nothing.
//!
//! # Changes
//! A change record has the old and new digest of the manifest and the labels that differ. For several
//! platforms, the last one is that of the index, which the name of the image refers to. One `image`
//! record per platform follows. Setting a label back restores the old digest.
//!
//! A layout keeps the old manifests until you remove them (`umoci gc`); an archive does not.
//!
//! # Exit status
//! 0 no problems found, or the changes are made; 1 findings, changes pending (`plan`), or a required
//! key would be missing; 2 invalid arguments or image; 3 reading or writing failed: try again.

// `edit` computes the image's new config, manifest and index in memory; `validate` checks label keys and
// values. Only `apply` writes the result.
mod edit;
mod validate;

use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Out};
use oci::{ImageLocation, ImageSource, Platform};

use crate::edit::{EditedImage, LabelChanges};
use crate::validate::Labels;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Find labels that are missing or invalid
    Check {
        #[command(flatten)]
        image: ImageArgs,
        /// Key that must be present, as a label or annotation; can be repeated
        #[arg(long, value_name = "KEY")]
        require: Vec<String>,
    },
    /// Show what would change
    Plan(EditArgs),
    /// Change the labels
    Apply(EditArgs),
}

#[derive(Group)]
struct ImageArgs {
    /// Image: oci:DIR:NAME, oci-archive:FILE, docker-archive:FILE, or a path
    #[arg(value_name = "IMG")]
    place: ImageLocation,
    /// Use only this platform, such as linux/arm64 [default: all]
    #[arg(long, value_name = "OS/ARCH")]
    platform: Option<Platform>,
}

#[derive(Group)]
struct EditArgs {
    #[command(flatten)]
    image: ImageArgs,
    /// Set a label; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<KeyValue>,
    /// Set an annotation of the manifest; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    annotation: Vec<KeyValue>,
    /// Remove the label and the annotation with this key
    #[arg(long, value_name = "KEY")]
    remove: Vec<String>,
    /// Do not warn about empty values, which often come from unset variables
    #[arg(long)]
    allow_empty: bool,
    /// Key that must be present after the change; can be repeated
    #[arg(long, value_name = "KEY")]
    require: Vec<String>,
}

/// A `KEY=VALUE` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyValue(String, String);

impl FromStr for KeyValue {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.trim().is_empty() => Ok(Self(key.to_owned(), value.to_owned())),
            _ => Err(format!("`{text}` is not KEY=VALUE")),
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check { image, require } => {
            let source = image.source()?;
            let default_keys: Vec<_> = validate::DEFAULT_REQUIRED_KEYS
                .map(|name| format!("{}{name}", validate::OCI_KEY_PREFIX))
                .into();
            let require = if require.is_empty() { &default_keys } else { require };
            let mut all_passed = true;
            for (target, labels) in edit::read_labels(&source, image).context("reading the image")? {
                all_passed &=
                    out.emit_findings(validate::findings(&target, &labels, require))? == Answer::Yes;
            }
            Ok(Answer::from(all_passed))
        }
        Command::Plan(edit_args) => {
            let edited_image = edit_args.plan_edit()?;
            edited_image.emit_records(out)?;
            let has_required_keys = edit_args.check_required(&edited_image);
            Ok(Answer::from(edited_image.revisions.is_empty() && has_required_keys))
        }
        Command::Apply(edit_args) => {
            let edited_image = edit_args.plan_edit()?;
            if !edit_args.check_required(&edited_image) {
                return Ok(Answer::No);
            }
            edit_args.image.place.revise(&edited_image.revisions).context("writing the image")?;
            edited_image.emit_records(out)?;
            Ok(Answer::Yes)
        }
    }
}

impl ImageArgs {
    fn source(&self) -> cli::Result<ImageSource> {
        let source = self.place.open_source().context("reading the image");
        source.map_err(|error| match &self.place {
            ImageLocation::Registry(_) => {
                error.hint(format!("copy it here with `img-push {} oci:DIR:NAME`", self.place))
            }
            _ => error,
        })
    }
}

impl EditArgs {
    /// Validates the arguments and computes the image's new documents.
    fn plan_edit(&self) -> cli::Result<EditedImage> {
        let pairs = self.set.iter().chain(&self.annotation);
        let problems: Vec<_> =
            pairs.filter_map(|KeyValue(key, value)| validate::value_problem(key, value)).collect();
        if !problems.is_empty() {
            return Err(Error::invalid_all("reading arguments", problems));
        }

        let pairs = self.set.iter().chain(&self.annotation);
        for KeyValue(key, _) in pairs.filter(|KeyValue(_, value)| value.is_empty() && !self.allow_empty) {
            let message = format!("the value of {key} is empty: is a variable unset?");
            cli::warn_with_hint(message, "if you mean it, add --allow-empty");
        }
        if self.set.is_empty() && self.annotation.is_empty() && self.remove.is_empty() {
            let reason = "nothing to change: use --set, --annotation or --remove";
            return Err(Error::invalid("reading arguments", reason));
        }

        let source = self.image.source()?;
        if source.is_synthesized && !self.annotation.is_empty() {
            let hint = "convert it with `skopeo copy docker-archive:FILE oci-archive:FILE`, or --set a label";
            return Err(
                Error::invalid("reading arguments", "Docker's archives have no annotations").hint(hint)
            );
        }

        let changes =
            LabelChanges { labels: &self.set, annotations: &self.annotation, keys_to_remove: &self.remove };
        edit::edit(&source, &self.image, &changes).context("reading the image")
    }

    /// Returns whether the edited image has all required keys, and warns about each missing one.
    fn check_required(&self, edited: &EditedImage) -> bool {
        let findings_for =
            |(target, labels): &(String, Labels)| validate::findings(target, labels, &self.require);
        let findings = edited.labels.iter().flat_map(findings_for);
        let required_findings: Vec<_> =
            findings.filter(|finding| finding.check == validate::REQUIRED_CHECK).collect();

        let mut has_all_keys = true;
        for finding in required_findings.iter().filter(|finding| finding.is_failing()) {
            cli::warn_finding(finding);
            has_all_keys = false;
        }
        has_all_keys
    }
}
