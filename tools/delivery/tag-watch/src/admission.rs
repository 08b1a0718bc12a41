//! Decides whether the image of a tag may run: by its platform, age and signature, and by the rollbacks.

use image_signatures::{SignatureStatus, Signatures};
use oci::Digest;
use registry::Repository;

use crate::choice::{SelectError, TagSelector};

type Result<T, E = SelectError> = std::result::Result<T, E>;

/// What the registry has under a tag.
pub(crate) enum Resolution {
    Found(Digest),
    /// The tag is skipped, with this code.
    Missing(&'static str),
}

impl TagSelector<'_> {
    /// Returns the digest of a tag if its image may run, and otherwise counts the tag as skipped. Candidates must come
    /// with the best first.
    pub(crate) fn usable_digest(&mut self, repository: &Repository, tag: &str) -> Result<Option<String>> {
        let code = match self.resolve(repository, tag)? {
            Resolution::Found(digest) => match self.objection(repository, tag, &digest)? {
                Some(code) => code,
                None => return Ok(Some(digest.to_string())),
            },
            Resolution::Missing(code) => code,
        };
        self.skip(code);
        Ok(None)
    }

    pub(crate) fn resolve(&self, repository: &Repository, tag: &str) -> Result<Resolution> {
        match repository.digest(tag) {
            Ok(Some(digest)) => Ok(Resolution::Found(digest)),
            // Registries also list tags whose image is gone.
            Ok(None) => Ok(Resolution::Missing("gone")),
            Err(error) if error.is_withheld() => {
                cli::warn(format!("{}:{tag}: a policy of the registry withholds it", self.choice.image));
                Ok(Resolution::Missing("withheld"))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the code with which the tag is skipped, or `None` if its image may run. A tag that a rollback excludes
    /// is also added to the record's `held_back`.
    fn objection(
        &mut self,
        repository: &Repository,
        tag: &str,
        digest: &Digest,
    ) -> Result<Option<&'static str>> {
        let options = self.options;
        let names_it = |name: &String| name == tag || name == digest.as_str();
        let is_running = self.choice.current.as_ref().is_some_and(names_it);
        let is_rolled_back = options.rolled_back.iter().any(names_it);
        // Candidates come with the best first, so `self.rolled_back` has the rolled-back releases above this one.
        // Below those, only the running release and images that are later than all of them may run.
        let is_below_rollback = !self.rolled_back.is_empty() && !is_running;
        if is_rolled_back || is_below_rollback {
            let info = self.image_info(repository, digest.as_str())?;
            if is_rolled_back || !self.rolled_back.iter().all(|bad| info.is_later_than(bad)) {
                self.choice.held_back.push(format!("{tag}@{digest}"));
                if is_rolled_back {
                    self.rolled_back.push(info);
                }
                return Ok(Some("rolled_back"));
            }
        }

        if options.platform.is_some() && !self.image_info(repository, digest.as_str())?.supports_platform {
            return Ok(Some("platform"));
        }
        if let Some(key) = options.key {
            let (status, _) = Signatures::new(repository.clone(), self.image, digest).verify_trusted(key)?;
            if !matches!(status, SignatureStatus::Signed(_)) {
                cli::warn(format!("{}:{tag}: the key has not signed it", self.choice.image));
                return Ok(Some("unsigned"));
            }
        }

        // A pinned digest tells that the running tag now names another image.
        let has_moved =
            options.key.is_some() && self.image.digest.as_ref().is_some_and(|pinned| pinned != digest);
        if is_running && !has_moved {
            return Ok(None);
        }

        let is_too_new = self.is_too_new(repository, tag, digest)?;
        if is_too_new { Ok(Some("too_new")) } else { Ok(None) }
    }

    fn is_too_new(&mut self, repository: &Repository, tag: &str, digest: &Digest) -> Result<bool> {
        let Some(min_age) = self.options.min_age else { return Ok(false) };
        let info = self.image_info(repository, digest.as_str())?;
        let hint = "with --state, the age counts from the run that first saw the image";
        let Some(since) = info.available_since().or_else(|| info.stated_time()) else {
            let reason = format!("{tag} has no real creation time, so its age is unknown");
            return Err(SelectError::NoTag { code: "no_date", reason, hint });
        };

        let is_recent = |time| self.options.now.duration_since(time).unwrap_or_default() < min_age;
        let is_too_new = is_recent(since);
        if is_too_new && info.stated_time().is_some_and(|time| !is_recent(time)) {
            cli::info(format!(
                "{}:{tag} waits for --min-age: its date is that of its commit, so its age counts from {}",
                self.choice.image,
                cli::rfc3339(since)
            ));
        }

        if !is_too_new && info.available_since().is_none() {
            cli::warn_with_hint(
                format!("{}:{tag} may have been built later than its date", self.choice.image),
                hint,
            );
        }
        Ok(is_too_new)
    }
}
