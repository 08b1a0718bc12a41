//! Tells from a key's name which part of an image reference it holds.

/// The part of an image reference that a key holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Registry,
    /// The path between registry and name.
    Namespace,
    /// The name with its path, or only the path if another key has the name.
    Repository,
    Name,
    /// The name, or the whole reference.
    Image,
    Tag,
    /// The tag, or the version of something else.
    Version,
    Digest,
}

const ENDINGS: [(&str, Role); 13] = [
    ("registry", Role::Registry),
    ("hub", Role::Registry),
    ("namespace", Role::Namespace),
    ("repository", Role::Repository),
    ("repo", Role::Repository),
    ("name", Role::Name),
    ("image", Role::Image),
    ("tag", Role::Tag),
    ("version", Role::Version),
    ("digest", Role::Digest),
    ("sha", Role::Digest),
    ("sha256", Role::Digest),
    ("shasum", Role::Digest),
];

/// Returns a key's role, and the prefix that the keys of one image share: `sidecar` for `sidecarImage` and
/// `sidecar_image_tag`, and nothing for `image`, `tag` and `imageTag`.
pub(crate) fn classify(key: &str) -> Option<(Role, String)> {
    let key = key.to_ascii_lowercase().replace(['_', '-'], "");
    let (stem, role) = ENDINGS.iter().find_map(|(ending, role)| Some((key.strip_suffix(ending)?, *role)))?;
    // `serviceAccountName` and the like.
    if role == Role::Name && !stem.is_empty() && !stem.ends_with("image") {
        return None;
    }
    Some((role, stem.trim_suffix("image").to_owned()))
}

pub(crate) fn role(key: &str) -> Option<Role> {
    classify(key).map(|(role, _)| role)
}
