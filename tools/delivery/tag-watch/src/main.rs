//! Finds the newest allowed tag of an image.
//!
//! It reads the tags of each image from its registry, and selects the best one that your rules allow, in the
//! series of the running tag.
//!
//! To find the latest 1.x release:
//!
//! ```sh
//! $ tag-watch --constraint '^1.4' registry.lan/shop/api:1.4.1
//! {"record":"tag","image":"registry.lan/shop/api","current":"1.4.1","selected":"1.5.0","digest":"sha256:…","candidates":7,"skipped":{"constraint":31,"no_version":4},"changed":true,"error":null}
//! ```
//!
//! To write a new tag to a chart with helm-bump(1):
//!
//! ```sh
//! $ tag-watch "registry.lan/shop/api:$RUNS" | jq -r 'select(.changed) | "\(.image):\(.selected)"' | xargs -r -I{} helm-bump apply --image {} values.yaml
//! ```
//!
//! # Strategies
//! - `semver`: the highest version; `v1.10` is higher than `1.9.2`. A single long number, such as 20260131,
//!   is not a version.
//! - `numeric`: the highest number, such as a date or a build number; also for `1.2.3.10`.
//! - `lexical`: the last in alphabetical order.
//! - `newest`: the latest creation time. Among reproducible builds of one commit, the one whose first signature is the latest, or else has the
//!   newest base.
//! - `digest`: a new image behind the same tag. Give the running image as `NAME:TAG@DIGEST`.
//!
//! To compare only a part of the tag, use `--extract`. It joins the groups of the regular expression with
//! dots:
//!
//! ```sh
//! $ tag-watch --strategy numeric --extract '^main-[0-9a-f]+-(\d+)$' registry.lan/shop/api:main-3f2c1ab-1767225600
//! $ tag-watch --extract '^(.+)-alpine$' docker.io/library/redis
//! ```
//!
//! # Series
//! The next tag has the same variant and the same count of numbers as the running one, as in Renovate:
//! - `1.4.1` is followed by `1.5.0`, not by `1.6`, the build `87` or the date `2026.01.31`. A warning
//!   names a newer image that only its count of numbers excludes.
//! - `8.2.10-fpm` is followed by `8.2.11-fpm`, and `3.1.0-jdk17` never by `3.2.0-jdk21`. A constraint applies
//!   to the version without the variant.
//! - A last part that counts builds may rise: `7.4.1-debian-12-r3`, `17.2.0-ce.0`, `3.5.12-0`.
//! - A pre-release (`-rc.1`, `-beta2`, `-SNAPSHOT`, a commit) is no variant: its release follows it.
//! - `alpine` and `stable-alpine` are followed by the highest version that ends in `-alpine`.
//!
//! `numeric` keeps the count of numbers. `newest` and `lexical` keep the variant of a version, unless you
//! select tags with `--allow` or `--extract`. Use `--any-series` to move to another series. Without a running
//! version, every suffix counts as a pre-release, and a single number is selected only if no tag has more.
//!
//! # Minimum age
//! `--min-age 3d` passes over images that were built less than three days ago, which leaves time to withdraw a bad
//! release. If all successors are younger, the running tag stays, with status 0.
//!
//! A reproducible build, such as img-build's, has the date of its commit, or none. Its age counts from its signature
//! by img-sign(1) or img-push(1), or else from the run that first saw it, which needs `--state`. With neither, the
//! commit's date counts, with a warning.
//!
//! # Signatures and rollbacks
//! With `--key`, a tag whose image does not verify is passed over with a warning, and counted as `unsigned`. If the
//! running tag is all that is left and does not verify either, it stays, and `digest` is null. Deploy the record's
//! `digest`: a tag can move after the check.
//!
//! `--rolled-back` passes over a release, and over the lower ones that were created and signed before it. A later
//! fix is selected even if its version is lower. The record's `held_back` names these tags.
//!
//! # Constraints
//! As in Helm, Flux and Argo CD: `^1.4`, `~1.4.2`, `>=1.4 <2`, `1.x || 3.x`, `1.1 - 2`, `!=1.4.3`. The
//! default allows every release. Pre-releases, such as 1.5.0-rc.1, need `--prereleases` or a constraint that
//! names one: `>=1.4-0`.
//!
//! # Running version
//! The running tag is the one given with the image, or else `--current`, or else the result of the previous
//! run (`--state`). It is kept if the best tag is the same version or an older one. If the registry does not
//! answer, `selected` is the running tag. A tag with a missing part, such as `v`, `main-` or `null`, is refused.
//!
//! If `newest` finds the running image neither by its digest nor by its tag, it has no time to compare with, and selects
//! nothing (`no_date`). With `--running-since`, it selects an image that was created after that time.
//!
//! The state is kept for each series: each strategy, set of rules and series of a given tag has its own entry
//! in the file.
//!
//! The state is saved once the output has been read, so a new tag is reported again after a failed output.
//! It cannot know whether the reader then succeeds: to retry a failed deployment, give the running tag.
//!
//! # Exit status
//! 0 a tag was found for each image; 1 no tag fits, the best one is older than the running one, the running one
//! cannot be compared (`no_series`), one of several images failed (see the records), or with `--check`, another
//! tag should run; 2 invalid argument, or access denied; 3 the registry is unavailable, or asks to wait longer than
//! `--timeout`.

// For each image, a `TagSelector` lists the registry's tags, ranks those of the running tag's `Series` by the
// `Rules`, and fills in a `TagChoice` record. `WatchState` stores the selected tags and the inspected image
// metadata between runs.
mod admission;
mod choice;
mod inspect;
mod rules;
mod series;
mod state;
mod tag;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::str::FromStr;

use clap::builder::PossibleValue;
use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Error, Out};
use delivery_records::TagChoice;
use fault::{FaultKind, SecretRef};
use image_signatures::TrustedKeys;
use oci::{Digest, Platform, Reference};
use regex::Regex;
use registry::login::RegistryConfig;
use version::Constraint;

use crate::choice::{SelectError, SelectOptions, TagSelector};
use crate::rules::{Rules, Strategy, parse_glob};
use crate::series::Series;
use crate::state::{ImageState, STATE_VERSION, WatchState};

#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
struct Args {
    /// Images to check, with the running tag if there is one
    #[arg(required = true, value_name = "NAME[:TAG]")]
    images: Vec<ImageArg>,
    /// How to compare tags
    #[arg(long, value_enum, default_value = "semver")]
    strategy: Strategy,
    /// Allow only these versions, such as ^1.4 or ">=2 <4"
    #[arg(long, value_name = "VERSIONS")]
    constraint: Option<ConstraintArg>,
    /// Allow pre-releases, such as 1.5.0-rc.1
    #[arg(long)]
    prereleases: bool,
    /// Allow only tags that match this regular expression; if repeated, any may match
    #[arg(long, value_name = "REGEX")]
    allow: Vec<Regex>,
    /// Ignore tags that match this pattern, such as *-debug; may be repeated
    #[arg(long, value_name = "PATTERN", value_parser = parse_glob)]
    ignore: Vec<Regex>,
    /// Compare only the groups of this regular expression
    #[arg(long, value_name = "REGEX")]
    extract: Option<Regex>,
    /// Allow only images for this platform, such as linux/arm64
    #[arg(long, value_name = "PLATFORM")]
    require_platform: Option<Platform>,
    /// Running tag of images that are given without one
    #[arg(long, value_name = "TAG", value_parser = parse_current)]
    current: Option<String>,
    /// Allow a tag older than the running one if nothing else fits
    #[arg(long)]
    allow_downgrade: bool,
    /// Allow tags with another variant or count of numbers than the running one
    #[arg(long)]
    any_series: bool,
    /// Allow only images that are at least this old, such as 3d
    #[arg(long, value_name = "DURATION")]
    min_age: Option<cli::Duration>,
    /// Allow only images that a public key of this file has signed
    #[arg(long, value_name = "FILE|env:NAME", value_parser = registry_options::parse_key_source)]
    key: Option<SecretRef>,
    /// Pass over this release, which was rolled back; may be repeated
    #[arg(long, value_name = "TAG|DIGEST")]
    rolled_back: Vec<String>,
    /// When the running image was released; for --strategy newest, if the registry no longer has it
    #[arg(long, value_name = "TIME")]
    running_since: Option<cli::Timestamp>,
    /// Exit with status 1 if another tag should run
    #[arg(long)]
    check: bool,
    /// Inspect at most N images for their time or platform
    #[arg(long, value_name = "N", default_value_t = 100)]
    max_inspect: usize,
    /// Send at most N requests a second to registries
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    #[command(flatten)]
    clock: cli::ClockArgs,
    #[command(flatten)]
    state: cli::StateArgs,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

/// The error for an incomplete tag, which cannot be compared, so that any other tag would count as newer.
const INCOMPLETE_TAG_MESSAGE: &str = "the tag is incomplete: is a variable unset?";

/// A constraint with its text, which identifies it in the state file.
#[derive(Clone, Debug)]
struct ConstraintArg {
    parsed: Constraint,
    text: String,
}

impl FromStr for ConstraintArg {
    type Err = version::ParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self { parsed: text.parse()?, text: text.to_owned() })
    }
}

/// An image from the command line, and whether the user gave a tag.
#[derive(Clone, Debug)]
struct ImageArg {
    reference: Reference,
    has_tag: bool,
}

impl FromStr for ImageArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let reference = text.parse().map_err(|error: oci::Error| error.to_string())?;
        let (_, tag, _) = Reference::split(text);
        if tag.is_some_and(version::is_incomplete) {
            return Err(INCOMPLETE_TAG_MESSAGE.to_owned());
        }
        Ok(Self { reference, has_tag: tag.is_some() })
    }
}

impl ImageArg {
    /// Returns the running tag or digest: from the image argument, else `--current`, else the saved state.
    fn running_version(&self, args: &Args, saved: &ImageState) -> Option<String> {
        let saved_version = if args.strategy == Strategy::Digest { &saved.digest } else { &saved.selected };
        self.given_version(args).or_else(|| saved_version.clone())
    }

    /// Returns the running tag or digest if the command line has it.
    fn given_version(&self, args: &Args) -> Option<String> {
        let from_image = if args.strategy == Strategy::Digest {
            self.reference.digest.as_ref().map(ToString::to_string)
        } else if self.has_tag {
            self.reference.tag.clone()
        } else {
            None
        };
        from_image.or_else(|| args.current.clone())
    }

    /// Returns the saved state of the series that is watched for this image.
    fn saved_state<'s>(&self, args: &Args, rules: &Rules, state: &'s mut WatchState) -> &'s mut ImageState {
        if args.strategy == Strategy::Digest {
            let watched_tag = self.reference.tag.as_deref().unwrap_or("latest");
            return state.entry(&self.name(), watched_tag, |tag| tag == watched_tag);
        }

        let series =
            if args.any_series { None } else { self.given_version(args).and_then(|tag| rules.series(&tag)) };
        let key = args.series_key(series.as_ref());
        state.entry(&self.name(), &key, |tag| rules.rank(tag, series.as_ref()).is_ok())
    }

    /// Returns the image's name without tag and digest.
    fn name(&self) -> String {
        format!("{}/{}", self.reference.registry, self.reference.repository)
    }

    /// Returns the record before the registry is queried, in which the running version stays selected.
    fn initial_choice(&self, args: &Args, saved: &ImageState) -> TagChoice {
        let running_version = self.running_version(args, saved);
        let is_digest = args.strategy == Strategy::Digest;
        TagChoice {
            image: self.name(),
            selected: if is_digest { self.reference.tag.clone() } else { running_version.clone() },
            digest: if is_digest { running_version.clone() } else { None },
            current: running_version,
            candidates: 0,
            skipped: BTreeMap::new(),
            changed: false,
            error: None,
            held_back: Vec::new(),
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.validate()?;
    let rules = args.rules();
    let registry_config = RegistryConfig { rate_limit: args.rate, ..args.registries.access()? };
    let registries = registry::Registries::new(registry_config).context("reading arguments")?;
    let key = args.trusted_keys()?;
    let options = SelectOptions {
        key: key.as_ref(),
        rolled_back: &args.rolled_back,
        running_since: args.running_since.map(Into::into),
        registries: &registries,
        rules: &rules,
        platform: args.require_platform.as_ref(),
        allow_downgrade: args.allow_downgrade,
        any_series: args.any_series,
        max_inspect: args.max_inspect,
        min_age: args.min_age.map(Into::into),
        now: args.clock.time(),
        has_state: args.state.path().is_some(),
    };

    let mut state: WatchState = args.state.load(STATE_VERSION)?.unwrap_or_default();
    let mut outcome = Outcome::default();
    for image in &args.images {
        let saved_state = image.saved_state(args, &rules, &mut state);
        let mut choice = image.initial_choice(args, saved_state);
        let select_result = if outcome.unavailable_registries.contains(&image.reference.registry) {
            Err(SelectError::Skipped)
        } else {
            TagSelector::new(&options, &image.reference, &mut choice, saved_state).run()
        };

        if let Err(failure) = &select_result {
            choice.error = Some(failure.code().to_owned());
        }
        out.emit(&choice)?;
        out.flush()?;

        match select_result {
            Ok(()) => outcome.is_negative |= args.check && choice.changed,
            Err(failure) => outcome.add_failure(image, failure),
        }
    }

    args.state.commit(out, STATE_VERSION, &state)?;
    outcome.exit_status(args.images.len())
}

/// The results of the images that were checked so far.
#[derive(Default)]
struct Outcome {
    /// Whether an image has no matching tag or, with `--check`, should run another one.
    is_negative: bool,
    /// One for each image whose registry could not be read.
    errors: Vec<Error>,
    /// The registries that are not asked again.
    unavailable_registries: BTreeSet<String>,
}

impl Outcome {
    fn add_failure(&mut self, image: &ImageArg, failure: SelectError) {
        let has_no_tag = matches!(failure, SelectError::NoTag { .. });
        let error = failure.into_cli_error(&image.name());
        if has_no_tag {
            self.is_negative = true;
            warn(&error);
            return;
        }

        if error.kind() == FaultKind::Unavailable {
            self.unavailable_registries.insert(image.reference.registry.clone());
        }
        self.errors.push(error);
    }

    /// Prints the errors. The run itself fails only if every image has one.
    fn exit_status(mut self, image_count: usize) -> cli::Result {
        if self.errors.len() < image_count {
            self.errors.iter().for_each(warn);
            return Ok(Answer::from(self.errors.is_empty() && !self.is_negative));
        }

        // Prefer a retryable error, since a retry may help for at least one image.
        let retryable_index = self.errors.iter().position(|error| error.kind() == FaultKind::Unavailable);
        let error = self.errors.remove(retryable_index.unwrap_or(0));
        self.errors.iter().for_each(warn);
        Err(error)
    }
}

/// Prints the error of one image as a warning, so that the others are still checked.
fn warn(error: &Error) {
    match error.hint_text() {
        Some(hint) => cli::warn_with_hint(error.to_string(), hint),
        None => cli::warn(error.to_string()),
    }
}

impl Args {
    fn rules(&self) -> Rules {
        let constraint = match &self.constraint {
            Some(constraint) => Some(constraint.parsed.clone()),
            // The default allows any release.
            None if self.strategy == Strategy::Semver => Some(Constraint::default()),
            None => None,
        };

        Rules {
            strategy: self.strategy,
            constraint,
            prereleases: self.prereleases,
            allow: self.allow.clone(),
            ignore: self.ignore.clone(),
            extract: self.extract.clone(),
        }
    }

    fn trusted_keys(&self) -> cli::Result<Option<TrustedKeys>> {
        let Some(source) = &self.key else { return Ok(None) };

        let pem = cli::read_secret_bytes(source)?;
        let keys = TrustedKeys::parse(&pem).context("reading --key")?;
        Ok(Some(keys))
    }

    /// Returns the text that identifies these rules and a series in the state file. It starts with `=`, unlike
    /// the watched tag that identifies an entry of `--strategy digest`.
    fn series_key(&self, series: Option<&Series>) -> String {
        let strategy = self.strategy.to_possible_value();
        let strategy_name = strategy.as_ref().map_or("", PossibleValue::get_name);

        let mut parts = vec![format!("={strategy_name}")];
        parts.extend(series.map(Series::to_string));
        parts.extend(self.constraint.iter().map(|constraint| format!("constraint={}", constraint.text)));
        if self.prereleases {
            parts.push("prereleases".to_owned());
        }
        parts.extend(self.allow.iter().map(|rule| format!("allow={rule}")));
        parts.extend(self.ignore.iter().map(|rule| format!("ignore={rule}")));
        parts.extend(self.extract.iter().map(|rule| format!("extract={rule}")));
        parts.extend(self.require_platform.iter().map(|platform| format!("platform={platform}")));
        parts.extend(self.min_age.map(|age| format!("min-age={}", age.as_secs())));

        parts.join(" ")
    }

    /// Rejects options that would have no effect, or that lack a required input.
    fn validate(&self) -> cli::Result<()> {
        let has_rules = self.constraint.is_some()
            || self.extract.is_some()
            || !self.allow.is_empty()
            || !self.ignore.is_empty();
        if self.strategy == Strategy::Digest && has_rules {
            let reason = "--strategy digest watches one tag: options that choose among tags do not apply";
            return Err(Error::invalid("reading arguments", reason));
        }

        if self.check
            && self.state.path().is_none()
            && let Some(image) = self.images.iter().find(|image| image.given_version(self).is_none())
        {
            let reason = format!("--check needs the running version: use --current, or {}:TAG", image.name());
            return Err(Error::invalid("reading arguments", reason));
        }

        Ok(())
    }
}

/// Parses a tag or a digest.
fn parse_current(text: &str) -> Result<String, String> {
    let is_digest = text.parse::<Digest>().is_ok();
    let is_tag = !text.contains(['/', '@']) && format!("x:{text}").parse::<Reference>().is_ok();
    if is_tag && version::is_incomplete(text) {
        return Err(INCOMPLETE_TAG_MESSAGE.to_owned());
    }
    if is_digest || is_tag { Ok(text.to_owned()) } else { Err("neither a tag nor a digest".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_must_be_a_complete_tag_or_a_digest() {
        let digest = Digest::sha256(b"").to_string();
        assert!(["1.4", "latest", &digest].iter().all(|text| parse_current(text).is_ok()));
        assert!(
            ["", "a:1", "5000/app:1", "1@sha256:0", "-", "v", "main-", "null"]
                .iter()
                .all(|text| parse_current(text).is_err())
        );
    }

    #[test]
    fn a_port_is_no_tag() {
        let has_tag = |text: &str| text.parse::<ImageArg>().unwrap().has_tag;
        assert!(has_tag("r.lan:5000/app:1") && has_tag("redis:7") && !has_tag("r.lan:5000/app"));
    }
}
