//! Selects the tag that should run for one image.

use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, SystemTime};

use cli::Error;
use delivery_records::TagChoice;
use image_signatures::TrustedKeys;
use oci::{Platform, Reference};
use registry::{Permission, Registries, Repository};

use crate::admission::Resolution;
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
    state: &'a mut ImageState,
    /// The image metadata that earlier runs have cached.
    previous_info: BTreeMap<String, ImageInfo>,
    /// The rolled-back releases among the candidates that were tried.
    pub(crate) rolled_back: Vec<ImageInfo>,
}

/// What the registry tells about the creation time of a tag's image.
enum CreationTime {
    Known(Rank),
    /// The registry does not serve the image. The tag is skipped, with this code.
    Missing(&'static str),
    /// The image has no date, or is for another platform. The tag is skipped, with this code.
    Unusable(&'static str),
}

impl<'a> TagSelector<'a> {
    /// Takes the cached metadata out of the state, so that only that which this run uses is saved again.
    pub(crate) fn new(
        options: &'a SelectOptions<'a>,
        image: &'a Reference,
        choice: &'a mut TagChoice,
        state: &'a mut ImageState,
    ) -> Self {
        let previous_info = std::mem::take(&mut state.inspected);
        Self { options, image, choice, state, previous_info, rolled_back: Vec::new() }
    }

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
        let Some(digest) = self.usable_digest(repository, &tag)? else { return self.keep_running_version() };

        self.choice.changed = self.choice.current.as_ref() != Some(&digest);
        self.choice.selected = Some(tag);
        self.choice.digest = Some(digest);
        Ok(())
    }

    fn select_best_tag(&mut self, repository: &Repository) -> Result<(), SelectError> {
        let Some(tags) = repository.tags()? else {
            return Err(SelectError::NoTag {
                code: "not_found",
                reason: "there is no such repository".into(),
                hint: "some registries answer this without permission: try --login",
            });
        };

        let rules = self.options.rules;
        let series = self.running_series(&tags)?;
        // The best tag that only its count of numbers excludes from the series. It is needed for a warning.
        let outsider = series.as_ref().and_then(|series| rules.best_of_other_length(&tags, series));

        let mut candidates = self.candidates(tags, series.as_ref());
        let running_rank = if rules.strategy == Strategy::Newest {
            candidates = self.with_creation_times(repository, candidates)?;
            self.running_creation_time(repository)?
        } else {
            self.choice.current.as_deref().and_then(|tag| rules.rank_current(tag))
        };

        // The best candidate is usually accepted, so a heap avoids sorting the others.
        let mut candidates = BinaryHeap::from(candidates);
        let Some((best, digest)) =
            self.pop_best_usable(repository, &mut candidates, running_rank.as_ref())?
        else {
            return self.keep_running_version();
        };

        self.warn_about_misordered_prerelease(&best, candidates.as_slice());
        if let Some(runner_up) = candidates.peek() {
            self.warn_about_same_time(repository, &best, &digest, runner_up)?;
        }
        if running_rank.is_none() {
            self.warn_about_incomparable_tag(&best);
        }
        if let Some((rank, tag)) = &outsider
            && *rank > best.rank
        {
            self.warn_about_other_series(repository, &best, &digest, tag);
        }

        self.choice.changed = self.choice.current.as_ref() != Some(&best.tag);
        self.choice.selected = Some(best.tag);
        self.choice.digest = Some(digest);
        Ok(())
    }

    /// Takes candidates, the best first, until the image of one may run. Returns that one with its digest.
    fn pop_best_usable(
        &mut self,
        repository: &Repository,
        candidates: &mut BinaryHeap<Candidate>,
        running_rank: Option<&Rank>,
    ) -> Result<Option<(Candidate, String)>, SelectError> {
        let inspects_images = self.options.platform.is_some() || self.options.min_age.is_some();

        let mut tried_count = 0;
        while let Some(candidate) = candidates.pop() {
            let is_older = running_rank.is_some_and(|running_rank| *running_rank > candidate.rank);
            if is_older && self.is_waiting() {
                return Ok(None);
            }
            if is_older && !self.options.allow_downgrade {
                return Err(self.downgrade_error(&candidate.tag));
            }

            if inspects_images && tried_count == self.options.max_inspect {
                let need = if self.options.min_age.is_some() { "usable yet" } else { "for the platform" };
                return Err(self.too_many_error(&format!("none of the best {tried_count} is {need}")));
            }

            if let Some(digest) = self.usable_digest(repository, &candidate.tag)? {
                return Ok(Some((candidate, digest)));
            }
            tried_count += 1;
        }

        Ok(None)
    }

    /// Ends a selection without a usable tag. That is an error unless the running version waits for a successor.
    fn keep_running_version(&self) -> Result<(), SelectError> {
        if self.is_waiting() { Ok(()) } else { Err(self.no_match_error()) }
    }

    fn downgrade_error(&self, best_tag: &str) -> SelectError {
        let running_tag = self.choice.current.as_deref().unwrap_or_default();
        SelectError::NoTag {
            code: "older",
            reason: format!("{running_tag} is running, and the best match is older: {best_tag}"),
            hint: "accept it with --allow-downgrade",
        }
    }

    fn warn_about_misordered_prerelease(&self, best: &Candidate, others: &[Candidate]) {
        if let Some(later_tag) = misordered_prerelease(&best.rank, others) {
            let message =
                format!("{}: SemVer considers {} newer than {later_tag}", self.choice.image, best.tag);
            cli::warn_with_hint(message, "numbers only count between dots: rc.10");
        }
    }

    /// Warns if the creation time does not decide between two different images.
    fn warn_about_same_time(
        &self,
        repository: &Repository,
        best: &Candidate,
        digest: &str,
        runner_up: &Candidate,
    ) -> Result<(), SelectError> {
        let is_tied = matches!(best.rank, Rank::CreatedAt(..)) && runner_up.rank == best.rank;
        if !is_tied {
            return Ok(());
        }

        let other_digest = repository.digest(&runner_up.tag)?;
        if other_digest.is_some_and(|other| other.as_str() != digest) {
            let image = &self.choice.image;
            let message = format!("{image}: {} and {} have the same creation time", best.tag, runner_up.tag);
            cli::warn_with_hint(
                message,
                "reproducible builds have fixed times: use --strategy semver or numeric",
            );
        }
        Ok(())
    }

    /// Warns that a running tag without a rank is replaced, if it looks like a version.
    fn warn_about_incomparable_tag(&self, best: &Candidate) {
        if let Some(running_tag) = &self.choice.current
            && *running_tag != best.tag
            && has_digit(running_tag)
            && self.compares_versions()
        {
            let image = &self.choice.image;
            let message = format!("{image}: {running_tag} cannot be compared: {} may be older", best.tag);
            cli::warn_with_hint(message, "select the part to compare with --extract");
        }
    }

    /// Warns of a newer tag with another count of numbers, unless it names the selected image. A tag such as 1.4
    /// usually is another name of the newest 1.4.x.
    fn warn_about_other_series(
        &self,
        repository: &Repository,
        best: &Candidate,
        digest: &str,
        newer_tag: &str,
    ) {
        let Ok(Some(other_digest)) = repository.digest(newer_tag) else { return };

        if other_digest.as_str() != digest {
            let image = &self.choice.image;
            let message =
                format!("{image}: {newer_tag} is newer than {}, but has another count of numbers", best.tag);
            cli::warn_with_hint(message, "to follow such tags, use --any-series");
        }
    }

    fn compares_versions(&self) -> bool {
        matches!(self.options.rules.strategy, Strategy::Semver | Strategy::Numeric)
    }

    /// Returns the time that a candidate must not be older than. Fails if the running image is gone and its time is
    /// unknown, since any candidate might then be a downgrade.
    fn running_creation_time(&mut self, repository: &Repository) -> Result<Option<Rank>, SelectError> {
        let Some(tag) = self.choice.current.clone() else { return Ok(None) };
        let pinned_digest = self.image.digest.as_ref().map(ToString::to_string);
        for version in pinned_digest.iter().chain([&tag]) {
            match self.creation_time(repository, version)? {
                CreationTime::Known(rank) => return Ok(Some(rank)),
                CreationTime::Missing(_) => {}
                CreationTime::Unusable(_) => return Ok(None),
            }
        }

        // A tag that the rules would never select, or a word such as `unreleased`, holds the place of the first release.
        let rules = self.options.rules;
        let is_word = rules.allow.is_empty() && !has_digit(&tag);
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
        let Some(tag) = self.choice.current.as_deref() else { return Ok(None) };

        let series = rules.series(tag);
        let has_filter = rules.extract.is_some() || !rules.allow.is_empty();
        if series.is_some() || has_filter || !self.compares_versions() {
            return Ok(series);
        }

        let series =
            if rules.strategy == Strategy::Semver { Series::of_floating_tag(tag, tags) } else { None };
        if series.is_none() && has_digit(tag) {
            return Err(SelectError::NoTag {
                code: "no_series",
                reason: format!("{tag} is running, and cannot be compared with other tags"),
                hint: "use --strategy numeric for dates and builds, --extract for a part of the tag, or --any-series",
            });
        }
        Ok(series)
    }

    fn no_match_error(&self) -> SelectError {
        let counts: Vec<_> =
            self.choice.skipped.iter().map(|(code, count)| format!("{count} {code}")).collect();
        let reason = if counts.is_empty() {
            "it has no tags".into()
        } else {
            format!("no tag matches: {}", counts.join(", "))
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
                CreationTime::Known(rank) => dated_candidates.push(Candidate { rank, ..candidate }),
                CreationTime::Missing(code) | CreationTime::Unusable(code) => self.skip(code),
            }
        }
        Ok(dated_candidates)
    }

    fn too_many_error(&self, reason: &str) -> SelectError {
        let reason = format!("{reason}, and at most {} are inspected", self.options.max_inspect);
        let hint = "narrow them with --allow and --ignore, or raise --max-inspect";
        SelectError::NoTag { code: "too_many", reason, hint }
    }

    fn creation_time(&mut self, repository: &Repository, tag: &str) -> Result<CreationTime, SelectError> {
        let digest = match self.resolve(repository, tag)? {
            Resolution::Found(digest) => digest,
            Resolution::Missing(code) => return Ok(CreationTime::Missing(code)),
        };

        let info = self.image_info(repository, digest.as_str())?;
        if !info.supports_platform {
            return Ok(CreationTime::Unusable("platform"));
        }
        match info.creation_rank() {
            Some(rank) => Ok(CreationTime::Known(rank)),
            None => Ok(CreationTime::Unusable("no_date")),
        }
    }

    /// Returns an image's metadata. A digest's content never changes, so the result is cached.
    pub(crate) fn image_info(
        &mut self,
        repository: &Repository,
        digest: &str,
    ) -> Result<ImageInfo, SelectError> {
        let platform = self.options.platform;
        let cache_key = match platform {
            Some(platform) => format!("{digest} {platform}"),
            None => digest.to_owned(),
        };

        let cached_info = self.state.inspected.get(&cache_key).or_else(|| self.previous_info.get(&cache_key));
        let mut info = match cached_info {
            Some(info) => info.clone(),
            None => fetch_image_info(repository, self.image, digest, platform)?,
        };
        if self.options.has_state && self.options.min_age.is_some() {
            info.first_seen_at.get_or_insert_with(|| cli::rfc3339(self.options.now).to_string());
        }

        self.state.inspected.insert(cache_key, info.clone());
        Ok(info)
    }
}

fn has_digit(tag: &str) -> bool {
    tag.contains(|c: char| c.is_ascii_digit())
}
