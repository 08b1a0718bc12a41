//! One image: its tags, and the one that should run.

use std::collections::{BTreeMap, BinaryHeap};

use cli::Error;
use delivery_records::TagChoice;
use oci::{Config, Index, Manifest, Platform, Reference};
use registry::{Permission, Registries, Repository};

use crate::known::{Kept, Look};
use crate::rules::{Candidate, Rules, Strategy, Weight, passed_over};

/// What is wanted of every image.
pub(crate) struct Wishes<'a> {
    pub(crate) registries: &'a Registries,
    pub(crate) rules: &'a Rules,
    pub(crate) platform: Option<&'a Platform>,
    pub(crate) allow_downgrade: bool,
    pub(crate) max_inspect: usize,
}

/// Why no tag is chosen.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// There is none, or a guard holds it back.
    No { word: &'static str, why: String, hint: &'static str },
    /// The registry does not tell.
    Unknown(registry::Error),
    /// It was in trouble with another image, and is not asked again.
    Silent,
}

impl From<registry::Error> for Trouble {
    fn from(error: registry::Error) -> Self {
        Self::Unknown(error)
    }
}

impl From<oci::Error> for Trouble {
    fn from(error: oci::Error) -> Self {
        Self::Unknown(error.into())
    }
}

impl Trouble {
    /// The word for it in the record.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::No { word, .. } => word,
            Self::Unknown(error) => error.code(),
            Self::Silent => "remote",
        }
    }

    /// As people are told.
    pub(crate) fn told(self, image: &str) -> Error {
        let doing = format!("asking for {image}");
        match self {
            Self::No { why, hint, .. } => Error::invalid(doing, why).hint(hint),
            Self::Unknown(error) => registry_options::registry_error(doing, error.code(), error),
            Self::Silent => Error::unavailable(doing, "its registry failed before and was not asked again"),
        }
    }
}

/// One image being looked at.
pub(crate) struct Job<'a> {
    pub(crate) wishes: &'a Wishes<'a>,
    pub(crate) image: &'a Reference,
    pub(crate) choice: &'a mut TagChoice,
    /// What is kept for the next run.
    pub(crate) kept: &'a mut Kept,
    /// What earlier runs have looked into.
    pub(crate) before: BTreeMap<String, Look>,
}

impl Job<'_> {
    /// Finds the tag that should run, and keeps it.
    pub(crate) fn run(mut self) -> Result<(), Trouble> {
        let found = self.find();
        if found.is_ok() {
            self.kept.selected.clone_from(&self.choice.selected);
            self.kept.digest.clone_from(&self.choice.digest);
        } else {
            self.kept.looks.append(&mut self.before);
        }
        found
    }

    fn find(&mut self) -> Result<(), Trouble> {
        let repository = self.wishes.registries.repository(self.image, Permission::Pull)?;
        match self.wishes.rules.strategy {
            Strategy::Digest => self.watch(&repository),
            _ => self.choose(&repository),
        }
    }

    /// The image behind the one tag that is watched.
    fn watch(&mut self, repository: &Repository) -> Result<(), Trouble> {
        let tag = self.image.tag.clone().unwrap_or_else(|| "latest".to_owned());
        self.choice.candidates = 1;
        let Some(digest) = self.fitting(repository, &tag)? else {
            return Err(self.no_match());
        };
        self.choice.changed = self.choice.current.as_ref() != Some(&digest);
        self.choice.selected = Some(tag);
        self.choice.digest = Some(digest);
        Ok(())
    }

    fn choose(&mut self, repository: &Repository) -> Result<(), Trouble> {
        let Some(tags) = repository.tags()? else {
            let (word, hint) = ("not_found", "some registries answer this without permission: try --login");
            return Err(Trouble::No { word, why: "there is no such repository".into(), hint });
        };
        let current = self.choice.current.clone();
        let line = current.as_deref().and_then(|current| self.wishes.rules.line(current, &tags));
        let mut candidates = self.candidates(tags);
        let running = if self.wishes.rules.strategy == Strategy::Newest {
            candidates = self.dated(repository, candidates)?;
            current.as_deref().map(|tag| self.made(repository, tag)).transpose()?.and_then(Result::ok)
        } else {
            current.as_deref().and_then(|tag| self.wishes.rules.weigh_current(tag))
        };
        // Mostly the first is the one: the others need no order.
        let mut candidates = BinaryHeap::from(candidates);
        for looked in 0.. {
            let Some(best) = candidates.pop() else { break };
            let is_older = running.as_ref().is_some_and(|running| *running > best.weight);
            if is_older && !self.wishes.allow_downgrade {
                let (running, best) = (current.unwrap_or_default(), best.tag);
                let why = format!("{running} is running, and the best match is older: {best}");
                return Err(Trouble::No { word: "older", why, hint: "accept it with --allow-downgrade" });
            }
            if self.wishes.platform.is_some() && looked == self.wishes.max_inspect {
                return Err(self.too_many(&format!("none of the best {looked} is for the platform")));
            }
            let Some(digest) = self.fitting(repository, &best.tag)? else { continue };
            if let Some(later) = passed_over(&best.weight, candidates.as_slice()) {
                let message =
                    format!("{}: SemVer considers {} newer than {later}", self.choice.image, best.tag);
                cli::warn_with_hint(message, "numbers only count between dots: rc.10");
            }
            if let (Weight::Made(_), Some(next)) = (&best.weight, candidates.peek())
                && next.weight == best.weight
                && repository.digest(&next.tag)?.is_some_and(|other| other.as_str() != digest)
            {
                let both = format!("{} and {}", best.tag, next.tag);
                let message = format!("{}: {both} have the same creation time", self.choice.image);
                cli::warn_with_hint(
                    message,
                    "reproducible builds have fixed times: use --strategy semver or numeric",
                );
            }
            self.choice.changed = current.as_ref() != Some(&best.tag);
            let is_unclear =
                |current: &&String| running.is_none() && current.contains(|c: char| c.is_ascii_digit());
            let by_version = matches!(self.wishes.rules.strategy, Strategy::Semver | Strategy::Numeric);
            if let Some(current) =
                current.as_ref().filter(|_| by_version && self.choice.changed).filter(is_unclear)
            {
                let message =
                    format!("{}: {current} cannot be compared: {} may be older", self.choice.image, best.tag);
                cli::warn_with_hint(message, "select the part to compare with --extract");
            }
            if let Some(line) = line.filter(|line| !best.tag.ends_with(line)) {
                let message = format!(
                    "{}: {} is not one of the images that end in {line}",
                    self.choice.image, best.tag
                );
                cli::warn_with_hint(message, format!("to keep that ending, use --extract '^(.+){line}$'"));
            }
            self.choice.selected = Some(best.tag);
            self.choice.digest = Some(digest);
            return Ok(());
        }
        Err(self.no_match())
    }

    /// The digest of a tag whose image is there, and for the platform.
    fn fitting(&mut self, repository: &Repository, tag: &str) -> Result<Option<String>, Trouble> {
        // Registries also list tags whose image is gone.
        let Some(digest) = repository.digest(tag)?.map(|digest| digest.to_string()) else {
            self.skip("gone");
            return Ok(None);
        };
        if self.wishes.platform.is_some() && !self.look(repository, &digest)?.fits {
            self.skip("platform");
            return Ok(None);
        }
        Ok(Some(digest))
    }

    fn no_match(&self) -> Trouble {
        let skipped = self.choice.skipped.iter().map(|(word, count)| format!("{count} {word}"));
        let skipped = skipped.collect::<Vec<_>>().join(", ");
        let why =
            if skipped.is_empty() { "it has no tags".into() } else { format!("no tag matches: {skipped}") };
        let has = |word: &str| self.choice.skipped.contains_key(word);
        let hint = if has("prerelease") {
            "include pre-releases such as 1.5.0-rc.1 with --prereleases"
        } else if has("no_version") {
            "use --strategy numeric for dates, builds and 1.2.3.10; select the part to compare with --extract"
        } else {
            "check --strategy, --constraint, --allow, --ignore and --extract"
        };
        Trouble::No { word: "no_match", why, hint }
    }

    /// The tags that come into question.
    fn candidates(&mut self, tags: Vec<String>) -> Vec<Candidate> {
        let mut found = Vec::with_capacity(tags.len());
        for tag in tags {
            match self.wishes.rules.weigh(&tag) {
                Ok(weight) => {
                    let numbers = if let Weight::Version(version) = &weight { version.precision } else { 0 };
                    let runs = self.choice.current.as_ref() == Some(&tag);
                    found.push(Candidate { weight, runs, numbers, tag });
                }
                Err(word) => *self.choice.skipped.entry(word.to_owned()).or_default() += 1,
            }
        }
        self.choice.candidates = found.len() as u64;
        found
    }

    /// One of the candidates is none after all.
    fn skip(&mut self, word: &str) {
        self.choice.candidates -= 1;
        *self.choice.skipped.entry(word.to_owned()).or_default() += 1;
    }

    /// The candidates with the time each was made.
    fn dated(
        &mut self,
        repository: &Repository,
        candidates: Vec<Candidate>,
    ) -> Result<Vec<Candidate>, Trouble> {
        if candidates.len() > self.wishes.max_inspect {
            return Err(self.too_many(&format!("{} tags match", candidates.len())));
        }
        let mut dated = Vec::new();
        for candidate in candidates {
            match self.made(repository, &candidate.tag)? {
                Ok(weight) => dated.push(Candidate { weight, ..candidate }),
                Err(word) => self.skip(word),
            }
        }
        Ok(dated)
    }

    fn too_many(&self, why: &str) -> Trouble {
        let why = format!("{why}, and at most {} are inspected", self.wishes.max_inspect);
        let hint = "narrow them with --allow and --ignore, or raise --max-inspect";
        Trouble::No { word: "too_many", why, hint }
    }

    /// When the image of a tag was made, or the word for why that is not known.
    fn made(&mut self, repository: &Repository, tag: &str) -> Result<Result<Weight, &'static str>, Trouble> {
        let Some(digest) = repository.digest(tag)? else { return Ok(Err("gone")) };
        let look = self.look(repository, digest.as_str())?;
        if !look.fits {
            return Ok(Err("platform"));
        }
        Ok(look
            .created
            .as_deref()
            .and_then(values::time::parse_system_time)
            .map(Weight::Made)
            .ok_or("no_date"))
    }

    /// What an image says of itself. What a digest stands for never changes: it is asked for once.
    fn look(&mut self, repository: &Repository, digest: &str) -> Result<Look, Trouble> {
        let platform = self.wishes.platform;
        let key = platform.map_or(digest.to_owned(), |platform| format!("{digest} {platform}"));
        let known = self.kept.looks.get(&key).or_else(|| self.before.get(&key)).cloned();
        let look = known.map_or_else(|| inspect(repository, digest, platform), Ok)?;
        self.kept.looks.insert(key, look.clone());
        Ok(look)
    }
}

/// Reads what an image says of itself; of one for several platforms that for the one asked for,
/// or the first.
fn inspect(repository: &Repository, digest: &str, platform: Option<&Platform>) -> Result<Look, Trouble> {
    // Charts and other artifacts have neither a platform nor a time.
    let nothing = Look { fits: platform.is_none(), created: None };
    let Some(source) = repository.source(digest)? else { return Ok(nothing) };
    let suits = |its: &Platform| platform.is_none_or(|wanted| its.satisfies(wanted));
    let mut found = source.root.clone();
    if found.is_index() {
        let index = Index::parse(&source.read_document(&found)?)?;
        // What vouches for an image stands beside it, for an unknown platform.
        let is_image = |its: &Platform| its.os != "unknown" && suits(its);
        let mut images = index.manifests.into_iter();
        match images.find(|image| image.platform.as_ref().is_none_or(is_image)) {
            Some(image) => found = image,
            None => return Ok(nothing),
        }
    }
    let Ok(manifest) = Manifest::parse(&source.read_document(&found)?) else { return Ok(nothing) };
    let Ok(config) = Config::parse(&source.read_document(&manifest.config)?) else { return Ok(nothing) };
    Ok(Look { fits: suits(&config.platform), created: config.created })
}
