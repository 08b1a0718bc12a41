//! Validates label keys and values as `k8s.io/apimachinery/pkg/util/validation` does, and suggests
//! alternatives for invalid ones.

use oci::{Digest, Reference};

const MAX_NAME_LENGTH: usize = 63;
const MAX_PREFIX_LENGTH: usize = 253;

/// Returns the reason why a label key is invalid, or `None` if it is valid.
pub(crate) fn key_problem(key: &str) -> Option<String> {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    if prefix.is_some_and(|prefix| !is_domain(prefix)) {
        return Some(format!(
            "`{key}` is not a valid key: the part before the slash must be a domain, such as example.org"
        ));
    }
    if is_name(name) {
        return None;
    }

    Some(format!(
        "`{key}` is not a valid key: use up to {MAX_NAME_LENGTH} letters and digits, with any of -_. between them"
    ))
}

/// Returns the reason why a label value is invalid, with an alternative, or `None` if it is valid.
pub(crate) fn value_problem(value: &str) -> Option<String> {
    if value.is_empty() || is_name(value) {
        return None;
    }

    let advice = if let Ok(digest) = value.parse::<Digest>() {
        format!("a digest is too long: use its first digits, {}, or an annotation", &digest.hex()[..12])
    } else if value.contains("://") {
        "put an address into an annotation".to_owned()
    } else if value.contains(['/', ':', '@'])
        && let Ok(image) = value.parse::<Reference>()
    {
        let tag = image.tag.filter(|tag| is_name(tag) && !value.contains('@'));
        let tag = tag.map_or_default(|tag| format!("use only its tag, {tag}, or "));
        format!("an image's name belongs elsewhere: {tag}an annotation")
    } else if value.contains('+') && is_name(&version_to_label(value)) {
        format!("use {}, like Helm", version_to_label(value))
    } else {
        format!(
            "up to {MAX_NAME_LENGTH} letters and digits, with any of -_. between them; an annotation takes any text"
        )
    };
    Some(format!("`{value}` is not a valid label value: {advice}"))
}

/// Converts a version into a label value: `1.2.3+build` becomes `1.2.3_build`.
pub(crate) fn version_to_label(text: &str) -> String {
    text.replace('+', "_")
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let edge_bytes = [text.bytes().next(), text.bytes().last()];
    text.len() <= MAX_NAME_LENGTH
        && text.bytes().all(is_allowed)
        && edge_bytes.iter().all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()))
}

fn is_domain(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    text.len() <= MAX_PREFIX_LENGTH
        && text.split('.').all(|label| {
            !label.is_empty()
                && label.bytes().all(is_allowed)
                && !label.starts_with('-')
                && !label.ends_with('-')
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_an_optional_domain_and_a_name() {
        for valid in ["app", "app.kubernetes.io/name", "a.b-c/X_1.y", &"x".repeat(63)] {
            assert_eq!(key_problem(valid), None, "{valid}");
        }
        for invalid in ["", "a/", "/a", "A.b/c", "a/b/c", "-a", "a b", "a_b/c", &"x".repeat(64)] {
            assert!(key_problem(invalid).is_some(), "{invalid}");
        }
    }

    #[test]
    fn invalid_value_comes_with_a_suggestion() {
        for valid in ["", "1.4.2", "a", "v1.2-rc_1"] {
            assert_eq!(value_problem(valid), None, "{valid}");
        }

        let digest = Digest::sha256(b"").to_string();
        for (invalid, advice) in [
            (digest.as_str(), "e3b0c44298fc,"),
            ("registry.lan/shop/api:1.4", "use only its tag, 1.4,"),
            (&format!("registry.lan/shop/api@{digest}"), "elsewhere: an annotation"),
            ("1.2.3+build.5", "use 1.2.3_build.5,"),
            ("https://git.example/shop", "put an address into an annotation"),
            ("The shop's API", "an annotation takes any text"),
            ("-a", "letters and digits"),
        ] {
            let problem = value_problem(invalid).unwrap();
            assert!(problem.contains(advice), "{problem}");
        }
    }
}
