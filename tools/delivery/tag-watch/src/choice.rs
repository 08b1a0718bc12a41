//! Selects the tag that should run for one image.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, SystemTime};

use cli::Error;
use delivery_records::TagChoice;
use image_signatures::TrustedKeys;
use oci::{Platform, Reference};
use registry::{Permission, Registries, Repository};

use crate::inspect::fetch_image_info;
use crate::rules::{Candidate, Rank, Rules, Strategy, misordered_prerelease};
use crate::series::Series;
use crate::state::{ImageInfo, ImageState};

/// The selection options that apply to every image.
pub(crate) struct SelectOptions<'a> {
    pub(crate) registries: &'a Registries,
    pub(crate) rules: &'a Rules,
    pub(crate) platform: Option<&'a Platform>,
    pub(crate) key: Option<&'a TrustedKeys>,
    /// Tags and digests.
    pub(crate) rolled_back: &'a [String],
    /// The time at which the running image was released.
    pub(crate) running_since: Option<SystemTime>,
    pub(crate) allow_downgrade: bool,
    pub(crate) any_series: bool,
    pub(crate) max_inspect: usize,
    pub(crate) min_age: Option<Duration>,
    pub(crate) now: SystemTime,
    /// Whether the state is saved, so that a later run knows when an image was first seen.
    pub(crate) has_state: bool,
}

/// The reason why no tag was selected.
#[derive(Debug)]
pub(crate) enum SelectError {
    /// No tag matches, or a safety check rejects the best one.
    NoTag {
        code: &'static str,
        reason: String,
        hint: &'static str,
    },
    Registry(registry::Error),
    /// The registry was unavailable for another image, and is not queried again.
    Skipped,
}

impl From<registry::Error> for SelectError {
    fn from(error: registry::Error) -> Self {
        Self::Registry(error)
    }
}

impl SelectError {
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::NoTag { code, .. } => code,
            Self::Registry(error) => error.code(),
            Self::Skipped => "remote",
        }
    }

    /// Converts to the error that is shown to the user.
    pub(crate) fn into_cli_error(self, image: &str) -> Error {
        let context = format!("asking for {image}");
        match self {
            Self::NoTag { reason, hint, .. } => Error::invalid(context, reason).hint(hint),
            Self::Registry(error) => registry_options::registry_error(context, error.code(), error),
            Self::Skipped => {
                Error::unavailable(context, "its registry failed before and was not asked again")
            }
        }
    }
}

/// Selects the tag for one image, and writes the outcome to its record and saved state.
pub(crate) struct TagSelector<'a> {
    pub(crate) options: &'a SelectOptions<'a>,
    pub(crate) image: &'a Reference,
    pub(crate) choice: &'a mut TagChoice,
    /// The state to save for the next run.
    pub(crate) state: &'a mut ImageState,
    /// The image metadata that earlier runs have cached.
    pub(crate) previous_info: BTreeMap<String, ImageInfo>,
    /// The rolled-back releases among the candidates that were tried.
    pub(crate) rolled_back: Vec<ImageInfo>,
}

impl TagSelector<'_> {
    /// Selects the tag that should run, and stores it in the state.
    pub(crate) fn run(mut self) -> Result<(), SelectError> {
        let select_result = self.select();
        if select_result.is_ok() {
            self.state.selected.clone_from(&self.choice.selected);
            self.state.digest.clone_from(&self.choice.digest);
        } else {
            self.state.inspected.append(&mut self.previous_info);
        }
        select_result
    }

    fn select(&mut self) -> Result<(), SelectError> {
        let repository = self.options.registries.repository(self.image, Permission::Pull)?;
        match self.options.rules.strategy {
            Strategy::Digest => self.resolve_watched_tag(&repository),
            _ => self.select_best_tag(&repository),
        }
    }

    /// Resolves the digest of the one tag that `--strategy digest` watches.
    fn resolve_watched_tag(&mut self, repository: &Repository) -> Result<(), SelectError> {
        let tag = self.image.tag.clone().unwrap_or_else(|| "latest".to_owned());
        self.choice.candidates = 1;
        let Some(digest) = self.usable_digest(repository, &tag)? else {
            return if self.is_waiting() { Ok(()) } else { Err(self.no_match_error()) };
        };
        self.choice.changed = self.choice.current.as_ref() != Some(&digest);
        self.choice.selected = Some(tag);
        self.choice.digest = Some(digest);
        Ok(())
    }

    fn select_best_tag(&mut self, repository: &Repository) -> Result<(), SelectError> {
        let Some(tags) = repository.tags()? else {
            let code = "not_found";
            let hint = "some registries answer this without permission: try --login";
            return Err(SelectError::NoTag { code, reason: "there is no such repository".into(), hint });
        };

        let current_tag = self.choice.current.clone();
        let series = self.running_series(&tags)?;
        let outsider =
            series.as_ref().and_then(|series| self.options.rules.best_of_other_length(&tags, series));
        let mut candidates = self.candidates(tags, series.as_ref());
        let running_rank = if self.options.rules.strategy == Strategy::Newest {
            candidates = self.with_creation_times(repository, candidates)?;
            self.running_creation_time(repository)?
        } else {
            current_tag.as_deref().and_then(|tag| self.options.rules.rank_current(tag))
        };

        // The best candidate is usually accepted, so a heap avoids sorting the others.
        let mut candidates = BinaryHeap::from(candidates);
        for inspected_count in 0.. {
            let Some(best_candidate) = candidates.pop() else { break };
            let is_older =
                running_rank.as_ref().is_some_and(|running_rank| *running_rank > best_candidate.rank);
            if is_older && self.is_waiting() {
                break;
            }

            if is_older && !self.options.allow_downgrade {
                let running_tag = current_tag.unwrap_or_default();
                let best_tag = best_candidate.tag;
                let reason = format!("{running_tag} is running, and the best match is older: {best_tag}");
                return Err(SelectError::NoTag {
                    code: "older",
                    reason,
                    hint: "accept it with --allow-downgrade",
                });
            }

            let inspects = self.options.platform.is_some() || self.options.min_age.is_some();
            if inspects && inspected_count == self.options.max_inspect {
                let need = if self.options.min_age.is_some() { "usable yet" } else { "for the platform" };
                return Err(self.too_many_error(&format!("none of the best {inspected_count} is {need}")));
            }

            let Some(digest) = self.usable_digest(repository, &best_candidate.tag)? else { continue };
            if let Some(later_tag) = misordered_prerelease(&best_candidate.rank, candidates.as_slice()) {
                let message = format!(
                    "{}: SemVer considers {} newer than {later_tag}",
                    self.choice.image, best_candidate.tag
                );
                cli::warn_with_hint(message, "numbers only count between dots: rc.10");
            }

            if let (Rank::CreatedAt(..), Some(next)) = (&best_candidate.rank, candidates.peek())
                && next.rank == best_candidate.rank
                && repository.digest(&next.tag)?.is_some_and(|other| other.as_str() != digest)
            {
                let tied_tags = format!("{} and {}", best_candidate.tag, next.tag);
                let message = format!("{}: {tied_tags} have the same creation time", self.choice.image);
                cli::warn_with_hint(
                    message,
                    "reproducible builds have fixed times: use --strategy semver or numeric",
                );
            }

            self.choice.changed = current_tag.as_ref() != Some(&best_candidate.tag);
            let is_incomparable = |current_tag: &&String| {
                running_rank.is_none() && current_tag.contains(|c: char| c.is_ascii_digit())
            };
            let compares_versions =
                matches!(self.options.rules.strategy, Strategy::Semver | Strategy::Numeric);
            if let Some(current_tag) = current_tag
                .as_ref()
                .filter(|_| compares_versions && self.choice.changed)
                .filter(is_incomparable)
            {
                let message = format!(
                    "{}: {current_tag} cannot be compared: {} may be older",
                    self.choice.image, best_candidate.tag
                );
                cli::warn_with_hint(message, "select the part to compare with --extract");
            }

            // A tag such as 1.4 usually is another name of the newest 1.4.x.
            if let Some((_, tag)) = outsider.as_ref().filter(|(rank, _)| *rank > best_candidate.rank)
                && repository.digest(tag).ok().flatten().is_some_and(|other| other.as_str() != digest)
            {
                let image = &self.choice.image;
                let selected_tag = &best_candidate.tag;
                let message =
                    format!("{image}: {tag} is newer than {selected_tag}, but has another count of numbers");
                cli::warn_with_hint(message, "to follow such tags, use --any-series");
            }

            self.choice.selected = Some(best_candidate.tag);
            self.choice.digest = Some(digest);
            return Ok(());
        }

        if self.is_waiting() { Ok(()) } else { Err(self.no_match_error()) }
    }

    /// Returns the time that a candidate must not be older than. Fails if the running image is gone and its time is
    /// unknown, since any candidate might then be a downgrade.
    fn running_creation_time(&mut self, repository: &Repository) -> Result<Option<Rank>, SelectError> {
        let Some(tag) = self.choice.current.clone() else { return Ok(None) };
        let pinned_digest = self.image.digest.as_ref().map(ToString::to_string);
        for version in pinned_digest.iter().chain([&tag]) {
            match self.creation_time(repository, version)? {
                Ok(rank) => return Ok(Some(rank)),
                Err("gone" | "withheld") => {}
                Err(_) => return Ok(None),
            }
        }

        // A tag that the rules would never select, or a word such as `unreleased`, holds the place of the first release.
        let rules = self.options.rules;
        let is_word = rules.allow.is_empty() && !tag.contains(|c: char| c.is_ascii_digit());
        let is_placeholder = pinned_digest.is_none() && (is_word || rules.rank(&tag, None).is_err());
        if is_placeholder || self.options.allow_downgrade {
            return Ok(None);
        }
        if let Some(time) = self.options.running_since {
            cli::warn(format!("{}:{tag} is running, but the registry no longer has it", self.choice.image));
            return Ok(Some(Rank::CreatedAt(time, None)));
        }

        Err(SelectError::NoTag {
            code: "no_date",
            reason: format!(
                "{tag} is running, but the registry no longer has it, so any other tag may be older"
            ),
            hint: "give the time of its release with --running-since, or use --allow-downgrade",
        })
    }

    /// Whether the running version stays because its successors are not admitted.
    fn is_waiting(&self) -> bool {
        let codes = ["too_new", "unsigned", "withheld", "rolled_back"];
        self.choice.current.is_some() && codes.iter().any(|code| self.choice.skipped.contains_key(*code))
    }

    /// Returns the series that the selection must stay in. Fails if the running tag has numbers that the
    /// strategy cannot read, since any other tag might then be a downgrade or another variant.
    fn running_series(&self, tags: &[String]) -> Result<Option<Series>, SelectError> {
        let rules = self.options.rules;
        if self.options.any_series {
            return Ok(None);
        }

        let Some(tag) = self.choice.current.as_deref() else {
            return Ok(None);
        };
        let series = rules.series(tag);
        let has_filter = rules.extract.is_some() || !rules.allow.is_empty();
        if series.is_some() || has_filter || !matches!(rules.strategy, Strategy::Semver | Strategy::Numeric) {
            return Ok(series);
        }

        let series =
            if rules.strategy == Strategy::Semver { Series::of_floating_tag(tag, tags) } else { None };
        if series.is_none() && tag.contains(|c: char| c.is_ascii_digit()) {
            return Err(SelectError::NoTag {
                code: "no_series",
                reason: format!("{tag} is running, and cannot be compared with other tags"),
                hint: "use --strategy numeric for dates and builds, --extract for a part of the tag, or --any-series",
            });
        }
        Ok(series)
    }

    fn no_match_error(&self) -> SelectError {
        let skip_summary = self.choice.skipped.iter().map(|(code, count)| format!("{count} {code}"));
        let skip_summary = skip_summary.collect::<Vec<_>>().join(", ");
        let reason = if skip_summary.is_empty() {
            "it has no tags".into()
        } else {
            format!("no tag matches: {skip_summary}")
        };

        let has_skipped = |code: &str| self.choice.skipped.contains_key(code);
        let hint = if has_skipped("too_new") {
            "wait, or lower --min-age"
        } else if has_skipped("unsigned") {
            "check that --key is the public key of the one that signs"
        } else if has_skipped("prerelease") {
            "include pre-releases such as 1.5.0-rc.1 with --prereleases"
        } else if has_skipped("series") {
            "allow another variant or count of numbers with --any-series"
        } else if has_skipped("no_version") {
            "use --strategy numeric for dates, builds and 1.2.3.10; select the part to compare with --extract"
        } else {
            "check --strategy, --constraint, --allow, --ignore and --extract"
        };
        SelectError::NoTag { code: "no_match", reason, hint }
    }

    /// Returns the tags that the rules allow, and counts the others as skipped.
    fn candidates(&mut self, tags: Vec<String>, series: Option<&Series>) -> Vec<Candidate> {
        let mut candidates = Vec::with_capacity(tags.len());
        let has_v = self.choice.current.as_ref().map(|current| current.starts_with('v'));
        for tag in tags {
            match self.options.rules.rank(&tag, series) {
                Ok(rank) => {
                    let precision =
                        if let Rank::Version(version) = &rank { version.number_count() } else { 0 };
                    let is_running = self.choice.current.as_ref() == Some(&tag);
                    let has_same_spelling = has_v == Some(tag.starts_with('v'));
                    candidates.push(Candidate { rank, is_running, precision, has_same_spelling, tag });
                }
                Err(code) => *self.choice.skipped.entry(code.to_owned()).or_default() += 1,
            }
        }

        self.choice.candidates = candidates.len() as u64;
        // Beside versions with dots, a single number is a build, or an alias of one of them.
        if candidates.iter().any(|candidate| candidate.precision > 1) {
            for _ in candidates.extract_if(.., |candidate| candidate.precision == 1) {
                self.skip("series");
            }
        }
        candidates
    }

    /// Counts a candidate as skipped for this reason.
    pub(crate) fn skip(&mut self, code: &str) {
        self.choice.candidates -= 1;
        *self.choice.skipped.entry(code.to_owned()).or_default() += 1;
    }

    /// Returns the candidates ranked by the creation time of their images.
    fn with_creation_times(
        &mut self,
        repository: &Repository,
        candidates: Vec<Candidate>,
    ) -> Result<Vec<Candidate>, SelectError> {
        if candidates.len() > self.options.max_inspect {
            return Err(self.too_many_error(&format!("{} tags match", candidates.len())));
        }

        let mut dated_candidates = Vec::new();
        for candidate in candidates {
            match self.creation_time(repository, &candidate.tag)? {
                Ok(rank) => dated_candidates.push(Candidate { rank, ..candidate }),
                Err(code) => self.skip(code),
            }
        }
        Ok(dated_candidates)
    }

    fn too_many_error(&self, reason: &str) -> SelectError {
        let reason = format!("{reason}, and at most {} are inspected", self.options.max_inspect);
        let hint = "narrow them with --allow and --ignore, or raise --max-inspect";
        SelectError::NoTag { code: "too_many", reason, hint }
    }

    /// Returns the creation time of a tag's image, or the code of the reason to skip the tag.
    fn creation_time(
        &mut self,
        repository: &Repository,
        tag: &str,
    ) -> Result<Result<Rank, &'static str>, SelectError> {
        let digest = match self.resolve(repository, tag)? {
            Ok(digest) => digest,
            Err(code) => return Ok(Err(code)),
        };
        let info = self.image_info(repository, digest.as_str())?;
        if !info.supports_platform {
            return Ok(Err("platform"));
        }
        Ok(info.creation_rank().ok_or("no_date"))
    }

    /// Returns an image's metadata. A digest's content never changes, so the result is cached.
    pub(crate) fn image_info(
        &mut self,
        repository: &Repository,
        digest: &str,
    ) -> Result<ImageInfo, SelectError> {
        let platform = self.options.platform;
        let cache_key = platform.map_or(digest.to_owned(), |platform| format!("{digest} {platform}"));
        let cached_info =
            self.state.inspected.get(&cache_key).or_else(|| self.previous_info.get(&cache_key)).cloned();
        let mut info =
            cached_info.map_or_else(|| fetch_image_info(repository, self.image, digest, platform), Ok)?;
        if self.options.has_state && self.options.min_age.is_some() {
            info.first_seen_at.get_or_insert_with(|| cli::rfc3339(self.options.now).to_string());
        }

        self.state.inspected.insert(cache_key, info.clone());
        Ok(info)
    }
}
