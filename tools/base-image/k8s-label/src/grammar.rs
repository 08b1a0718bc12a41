//! What may be a label, by k8s.io/apimachinery/pkg/util/validation, and what to use in the place of
//! what may not.

use oci::{Digest, Reference};

const NAME_LETTERS: usize = 63;
const PREFIX_LETTERS: usize = 253;

/// Why this is no key of a label; none if it is one.
pub(crate) fn wrong_key(key: &str) -> Option<String> {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    if prefix.is_some_and(|prefix| !is_domain(prefix)) {
        return Some(format!(
            "`{key}` is not a valid key: the part before the slash must be a domain, such as example.org"
        ));
    }
    (!is_name(name)).then(|| {
        format!("`{key}` is not a valid key: use up to {NAME_LETTERS} letters and digits, with any of -_. between them")
    })
}

/// Why this is no value of a label, and what to use; none if it is one.
pub(crate) fn wrong_value(value: &str) -> Option<String> {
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
        let tag = tag.map(|tag| format!("use only its tag, {tag}, or ")).unwrap_or_default();
        format!("an image's name belongs elsewhere: {tag}an annotation")
    } else if value.contains('+') && is_name(&version(value)) {
        format!("use {}, like Helm", version(value))
    } else {
        format!(
            "up to {NAME_LETTERS} letters and digits, with any of -_. between them; an annotation takes any text"
        )
    };
    Some(format!("`{value}` is not a valid label value: {advice}"))
}

/// A version as the value of a label: `1.2.3+build` is `1.2.3_build` there.
pub(crate) fn version(text: &str) -> String {
    text.replace('+', "_")
}

fn is_name(text: &str) -> bool {
    let inside = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let ends = [text.bytes().next(), text.bytes().last()];
    text.len() <= NAME_LETTERS
        && text.bytes().all(inside)
        && ends.iter().all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()))
}

fn is_domain(text: &str) -> bool {
    let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    text.len() <= PREFIX_LETTERS
        && text.split('.').all(|label| {
            !label.is_empty() && label.bytes().all(inside) && !label.starts_with('-') && !label.ends_with('-')
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_a_domain_before_its_slash_and_a_name_behind_it() {
        for right in ["app", "app.kubernetes.io/name", "a.b-c/X_1.y", &"x".repeat(63)] {
            assert_eq!(wrong_key(right), None, "{right}");
        }
        for wrong in ["", "a/", "/a", "A.b/c", "a/b/c", "-a", "a b", "a_b/c", &"x".repeat(64)] {
            assert!(wrong_key(wrong).is_some(), "{wrong}");
        }
    }

    #[test]
    fn what_is_no_value_comes_with_what_to_use() {
        for right in ["", "1.4.2", "a", "v1.2-rc_1"] {
            assert_eq!(wrong_value(right), None, "{right}");
        }
        let digest = Digest::sha256(b"").to_string();
        for (wrong, advice) in [
            (digest.as_str(), "e3b0c44298fc,"),
            ("registry.lan/shop/api:1.4", "use only its tag, 1.4,"),
            (&format!("registry.lan/shop/api@{digest}"), "elsewhere: an annotation"),
            ("1.2.3+build.5", "use 1.2.3_build.5,"),
            ("https://git.example/shop", "put an address into an annotation"),
            ("The shop's API", "an annotation takes any text"),
            ("-a", "letters and digits"),
        ] {
            let why = wrong_value(wrong).unwrap();
            assert!(why.contains(advice), "{why}");
        }
    }
}
