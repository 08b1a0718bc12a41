//! Recognises values from which an unset variable has removed a part.

use oci::Reference;
use version::is_incomplete;

use crate::path::{Path, Step};

/// Whether the key's name suggests that it holds a version.
fn is_version_key(path: &Path) -> bool {
    key_ends_with(path, &["tag", "version", "revision", "digest", "sha"])
}

/// Whether `text` lacks a part, given its key and the value that it replaces. Other texts, such as a flag or
/// a URL, may well start or end with a separator.
pub(crate) fn lacks_part(path: &Path, old: Option<&str>, text: &str) -> bool {
    let replaces_image = old
        .is_some_and(|old| old.contains('/') && old.contains([':', '@']) && old.parse::<Reference>().is_ok());
    let replaces_version = old
        .is_some_and(|old| old.matches('.').count() == 2 && old.parse::<version::SemanticVersion>().is_ok());
    if is_version_key(path) || replaces_version {
        return is_incomplete(text);
    }
    (replaces_image || key_ends_with(path, &["image", "repository"])) && is_incomplete_image(text)
}

/// Whether an empty value would release another image or version. An empty digest only removes a pin.
pub(crate) fn selects_release(path: &Path, old: Option<&str>) -> bool {
    !key_ends_with(path, &["digest", "sha"])
        && (lacks_part(path, old, "") || key_ends_with(path, &["release"]))
}

/// Whether an image reference has an empty component, or an incomplete tag or digest.
pub(crate) fn is_incomplete_image(text: &str) -> bool {
    // The repository of a chart is a URL or an `@alias`.
    if text.contains("://") || text.starts_with('@') && !text.contains(':') {
        return false;
    }
    let (name, tag, digest) = Reference::split(text);
    name == "null" || name.split('/').any(str::is_empty) || tag.into_iter().chain(digest).any(is_incomplete)
}

/// Whether the key's name suggests that a number in it is an identifier rather than a quantity.
pub(crate) fn is_identifier_key(path: &Path) -> bool {
    is_version_key(path)
        || key_ends_with(path, &["build", "buildnumber", "buildid", "commit", "release", "ref"])
}

fn key_ends_with(path: &Path, endings: &[&str]) -> bool {
    let key = match path.0.as_slice() {
        // A Helm parameter or an environment variable.
        [.., Step::Selector(_, name), Step::Key(key)] if key == "value" => name,
        [.., Step::Key(key)] => key,
        _ => return false,
    };
    endings.iter().any(|ending| key.to_ascii_lowercase().ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lacks(path: &str, old: Option<&str>, text: &str) -> bool {
        lacks_part(&path.parse().unwrap(), old, text)
    }

    #[test]
    fn a_version_or_image_with_a_missing_part_is_recognised() {
        for text in ["v", "main-", "null", "1.4@"] {
            assert!(lacks("api.imageTag", None, text), "{text}");
            assert!(lacks("env[name=APP_VERSION].value", None, text), "{text}");
            assert!(lacks("release", Some("v1.4.2"), text), "{text}");
        }
        for text in
            ["r.lan/api:", "r.lan/api@", "r.lan/api:v", "r.lan/api:1@sha256:", "/api:1", "r.lan//api", ":1"]
        {
            assert!(lacks("worker.image", None, text), "{text}");
            assert!(lacks("sidecars[0]", Some("r.lan/api:1"), text), "{text}");
        }
    }

    #[test]
    fn other_texts_may_start_or_end_with_a_separator() {
        for (path, text) in [
            ("javaOpts", "-Xmx1g"),
            ("ingress.path", "/api/"),
            ("prefix", "shop-"),
            ("listen", ":8080"),
            ("image.repository", "r.lan:5000/shop/api"),
            ("dependencies[0].repository", "https://charts.lan/"),
            ("dependencies[0].repository", "@stable"),
        ] {
            assert!(!lacks(path, Some("old"), text), "{path}={text}");
        }
    }
}
