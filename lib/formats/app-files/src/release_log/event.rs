//! One line of the log: `TIME ACTION IMAGE[:TAG][@DIGEST] [NOTE]`.

use std::fmt;

/// The word in place of the time of an event that was only noticed later.
const UNKNOWN_TIME: &str = "unknown";
/// The length of an abbreviated commit ID.
const MIN_COMMIT_DIGITS: usize = 7;

/// A version of an image, as a file names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Release {
    /// The tag, which all builds of one version share.
    pub tag: Option<String>,
    /// The digest of one build.
    pub digest: Option<String>,
}

impl Release {
    /// Whether both are one release. Pinning a tag to its digest starts no new one.
    pub fn is_same(&self, other: &Self) -> bool {
        self.tag == other.tag && self.digest.as_ref().zip(other.digest.as_ref()).is_none_or(|(a, b)| a == b)
    }

    /// Whether it has the tag and the digest of `name`, as far as that has them.
    pub fn is_named(&self, name: &Self) -> bool {
        (name.tag.is_none() || name.tag == self.tag) && (name.digest.is_none() || name.digest == self.digest)
    }

    /// Returns the reference to this release of an image.
    pub fn reference(&self, image: &str) -> String {
        format!("{image}{}{self}", if self.tag.is_some() { ":" } else { "" })
    }

    /// Whether the tag names a version or a commit, unlike `latest` or `stable`.
    pub(crate) fn has_version_tag(&self) -> bool {
        let is_commit =
            |part: &str| part.len() >= MIN_COMMIT_DIGITS && part.chars().all(|c| c.is_ascii_hexdigit());
        self.tag
            .as_ref()
            .is_some_and(|tag| tag.contains(|c: char| c.is_ascii_digit()) || tag.split('-').any(is_commit))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.tag.as_deref().unwrap_or_default())?;
        if let Some(digest) = &self.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// A pipeline or the updater has deployed the release.
    Released,
    /// The release was deployed under a tag that moves, so it has nothing in common with others of that tag.
    Followed,
    /// A person or a script has set the release.
    Set,
    /// The release was copied from another environment.
    Promoted,
    /// A rollback has returned to the release.
    Restored,
    /// The release was found in the file or its history.
    Found,
    /// A person has withdrawn a build, or without a digest all builds of a tag.
    Withdrawn,
    /// A person has lifted a withdrawal.
    Allowed,
    /// A later release has replaced this one in a merge request or a clone, so it has never run.
    Superseded,
}

const ACTION_WORDS: [(Action, &str); 9] = [
    (Action::Released, "released"),
    (Action::Followed, "followed"),
    (Action::Set, "set"),
    (Action::Promoted, "promoted"),
    (Action::Restored, "restored"),
    (Action::Found, "found"),
    (Action::Withdrawn, "withdrawn"),
    (Action::Allowed, "allowed"),
    (Action::Superseded, "superseded"),
];

impl Action {
    /// Returns its word in the log.
    pub(crate) fn word(self) -> &'static str {
        ACTION_WORDS.iter().find(|(action, _)| *action == self).map_or("", |(_, word)| word)
    }
}

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Event {
    /// The time in RFC 3339; `None` if it is unknown.
    pub time: Option<String>,
    /// What happened to the release.
    pub action: Action,
    /// The image's registry and repository.
    pub image: String,
    /// The release.
    pub release: Release,
}

impl Event {
    /// Parses a line. Also returns the free text after the image.
    pub(crate) fn parse(line: &str) -> Result<(Self, &str), &'static str> {
        let (time, rest) = split_word(line);
        let (action, rest) = split_word(rest);
        let (reference, note) = split_word(rest);
        if time != UNKNOWN_TIME && values::time::parse_system_time(time).is_none() {
            return Err("expected a time such as 2026-01-31T12:00:00Z");
        }

        let action = ACTION_WORDS.iter().find(|(_, word)| *word == action).ok_or("unknown action")?.0;
        let (name, digest) =
            reference.split_once('@').map_or((reference, None), |(name, digest)| (name, Some(digest)));
        let (image, tag) = match name.rsplit_once(':') {
            Some((image, tag)) if !tag.contains('/') => (image, Some(tag)),
            _ => (name, None),
        };
        if image.is_empty() || tag.or(digest).is_none() || tag == Some("") || digest == Some("") {
            return Err("expected an image with a tag or a digest");
        }

        let release = Release { tag: tag.map(str::to_owned), digest: digest.map(str::to_owned) };
        let time = if time == UNKNOWN_TIME { None } else { Some(time.to_owned()) };
        Ok((Self { time, action, image: image.to_owned(), release }, note))
    }
}

fn split_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = self.action.word();
        let time = self.time.as_deref().unwrap_or(UNKNOWN_TIME);
        write!(f, "{time:24} {word:9} {}", self.release.reference(&self.image))
    }
}
