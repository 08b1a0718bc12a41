//! Parses and normalizes image references.

use std::fmt;
use std::str::FromStr;

use crate::{Digest, Error, Result};

/// A reference to an image in a registry: `registry/repository:tag@digest`.
///
/// The rules are those of
/// [distribution/reference](https://github.com/distribution/reference/blob/main/reference.go),
/// Docker's short names included: `debian:12` is `docker.io/library/debian:12`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// The host with an optional port: `docker.io`, `registry.lan:5000`.
    pub registry: String,
    /// The repository path in the registry: `library/debian`.
    pub repository: String,
    /// The tag; `None` if only a digest is given. Defaults to `latest` if both are absent.
    pub tag: Option<String>,
    /// The digest, which wins over the tag.
    pub digest: Option<Digest>,
}

impl Reference {
    /// Splits a reference into its name, tag and digest, without validating or normalizing them.
    pub fn split(text: &str) -> (&str, Option<&str>, Option<&str>) {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        // A colon before the last slash belongs to a port.
        match name.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, Some(tag), digest),
            _ => (name, None, digest),
        }
    }

    /// Returns the reference for the registry's manifest endpoint: the digest, or else the tag.
    pub fn digest_or_tag(&self) -> &str {
        self.digest.as_ref().map(Digest::as_str).or(self.tag.as_deref()).unwrap_or("latest")
    }

    /// Returns a reference to `digest` in the same repository, without a tag.
    #[must_use]
    pub fn with_digest(&self, digest: Digest) -> Self {
        Self { tag: None, digest: Some(digest), ..self.clone() }
    }
}

impl FromStr for Reference {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let invalid_reference_error =
            |reason| Error::Unreadable(format!("`{text}` is not an image reference: {reason}"));
        let (name, tag, digest) = Self::split(text);
        let digest = digest.map(str::parse).transpose()?;
        if tag.is_some_and(|tag| !is_tag(tag)) {
            return Err(invalid_reference_error("a tag has up to 128 letters, digits and any of _.- inside"));
        }

        let (registry, path) = match name.split_once('/') {
            Some((first, rest)) if is_registry(first) => (first, rest),
            _ => ("docker.io", name),
        };
        let registry = if registry == "index.docker.io" { "docker.io" } else { registry };
        if !is_host(registry) {
            return Err(invalid_reference_error("the registry is not a host"));
        }

        let is_official_image = registry == "docker.io" && !path.contains('/');
        let repository = if is_official_image { format!("library/{path}") } else { path.to_owned() };
        if repository.len() > 255 || !repository.split('/').all(is_component) {
            return Err(invalid_reference_error(
                "a repository has lower-case letters and digits, and any of ._- between them",
            ));
        }

        let tag = match (tag, &digest) {
            (None, None) => Some("latest".to_owned()),
            (tag, _) => tag.map(str::to_owned),
        };
        Ok(Self { registry: registry.to_owned(), repository, tag, digest })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.repository)?;
        if let Some(tag) = &self.tag {
            write!(f, ":{tag}")?;
        }
        if let Some(digest) = &self.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

/// Returns whether the first component of a name is a registry host rather than a Docker Hub namespace.
fn is_registry(component: &str) -> bool {
    component == "localhost"
        || component.contains(['.', ':'])
        || component.bytes().any(|byte| byte.is_ascii_uppercase())
}

fn is_host(text: &str) -> bool {
    let is_valid_label = |label: &str| {
        !label.is_empty()
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    values::Address::split(text).is_ok_and(|(host, _)| {
        host.parse::<std::net::Ipv6Addr>().is_ok() || host.split('.').all(is_valid_label)
    })
}

/// Returns whether `part` is a valid repository path component: lower-case letters and digits, separated by
/// `.`, `_`, `__` or any number of `-`.
fn is_component(part: &str) -> bool {
    let is_alphanumeric = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    part.starts_with(|first: char| first.is_ascii_lowercase() || first.is_ascii_digit())
        && part.bytes().last().is_some_and(is_alphanumeric)
        && part.split(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit()).all(|separator| {
            matches!(separator, "" | "." | "_" | "__") || separator.bytes().all(|b| b == b'-')
        })
}

pub(crate) fn is_tag(tag: &str) -> bool {
    let is_word_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    (1..=128).contains(&tag.len())
        && tag.bytes().next().is_some_and(is_word_byte)
        && tag.bytes().all(|byte| is_word_byte(byte) || byte == b'.' || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_short_names_like_docker() {
        let normalize = |text: &str| text.parse::<Reference>().unwrap().to_string();
        assert_eq!(normalize("debian"), "docker.io/library/debian:latest");
        assert_eq!(normalize("grafana/loki:3.1"), "docker.io/grafana/loki:3.1");
        assert_eq!(normalize("index.docker.io/debian:12"), "docker.io/library/debian:12");
        assert_eq!(normalize("localhost/app"), "localhost/app:latest");
        assert_eq!(normalize("registry.lan:5000/a/b__c:v1"), "registry.lan:5000/a/b__c:v1");
        assert_eq!(normalize("[::1]:5000/a"), "[::1]:5000/a:latest");
    }

    #[test]
    fn a_digest_overrides_the_tag_and_needs_no_tag() {
        let digest = Digest::sha256(b"");
        let reference: Reference = format!("debian:12@{digest}").parse().unwrap();
        assert_eq!((reference.digest_or_tag(), reference.tag.as_deref()), (digest.as_str(), Some("12")));
        assert_eq!(
            reference.with_digest(digest.clone()).to_string(),
            format!("docker.io/library/debian@{digest}")
        );
        assert_eq!(format!("debian@{digest}").parse::<Reference>().unwrap().tag, None);
    }

    #[test]
    fn rejects_invalid_references() {
        for invalid in [
            "",
            "/",
            "Debian",
            "a//b",
            "a/../b",
            "a/b/",
            "a:",
            "a:-x",
            "a b",
            "a.b/",
            "-a",
            "a-",
            "a___b",
            "a@sha256:00",
            "host:99999/a",
            "-h.lan/a",
            "a.b/c..d",
        ] {
            assert!(invalid.parse::<Reference>().is_err(), "{invalid}");
        }
    }
}
