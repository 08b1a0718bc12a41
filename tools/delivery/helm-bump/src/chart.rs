//! Edits `version` and `appVersion` in `Chart.yaml`.

use cli::Error;
use version::SemanticVersion;
use yaml_edit::Node;

use crate::edit::Editor;
use crate::path::{Path, Step};

/// The component of a chart's version to increment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Bump {
    /// 1.2.3 becomes 2.0.0.
    Major,
    /// 1.2.3 becomes 1.3.0.
    Minor,
    /// 1.2.3 becomes 1.2.4.
    Patch,
}

/// Whether the document is a `Chart.yaml`.
pub(crate) fn is_chart(root: &Node) -> bool {
    root.get("apiVersion").and_then(Node::text).is_some_and(|version| ["v1", "v2"].contains(&version))
        && root.get("name").is_some()
        && root.get("version").is_some()
        && root.get("kind").is_none()
}

/// Sets the chart's `appVersion`, and bumps its `version`.
pub(crate) fn edit(
    editor: &mut Editor,
    root: &Node,
    app_version: Option<&str>,
    bump: Option<Bump>,
) -> cli::Result<()> {
    let key_path = |key_path: &str| Path(vec![Step::Key(key_path.to_owned())]);
    if let Some(version) = app_version {
        match root.get("appVersion") {
            Some(node) => editor.set_string(&key_path("appVersion"), node, version)?,
            None => editor.create(&key_path("appVersion"), version)?,
        }
    }
    if let (Some(bump), Some(node)) = (bump, root.get("version")) {
        let old_version = node.text().unwrap_or_default();
        let Some(version) = bump_version(old_version, bump) else {
            let reason = format!("line {}: `{old_version}` is not a version such as 1.2.3", node.line);
            return Err(Error::invalid("raising the chart's version", reason));
        };
        editor.set_string(&key_path("version"), node, &version)?;
    }
    Ok(())
}

/// Returns the next version, without pre-release and build metadata.
fn bump_version(old: &str, bump: Bump) -> Option<String> {
    let version: SemanticVersion = old.parse().ok()?;
    if version.precision < 3 || !old.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let [major, minor, patch] = version.numbers;
    let is_prerelease = !version.prerelease.is_empty();
    let [major, minor, patch] = match bump {
        // A pre-release is followed by its own release.
        Bump::Major if is_prerelease && (minor, patch) == (0, 0) => version.numbers,
        Bump::Minor if is_prerelease && patch == 0 => version.numbers,
        Bump::Patch if is_prerelease => version.numbers,
        Bump::Major => [major + 1, 0, 0],
        Bump::Minor => [major, minor + 1, 0],
        Bump::Patch => [major, minor, patch + 1],
    };
    Some(format!("{major}.{minor}.{patch}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bumps_versions_by_semver() {
        for (old, bump, new) in [
            ("1.2.3", Bump::Patch, "1.2.4"),
            ("1.2.3", Bump::Minor, "1.3.0"),
            ("1.2.3+build", Bump::Major, "2.0.0"),
            ("1.2.3-rc1", Bump::Patch, "1.2.3"),
            ("1.2.0-rc1", Bump::Minor, "1.2.0"),
            ("1.2.3-rc1", Bump::Minor, "1.3.0"),
            ("2.0.0-0", Bump::Major, "2.0.0"),
        ] {
            assert_eq!(bump_version(old, bump).as_deref(), Some(new), "{old}");
        }
        assert!(["1.2", "v1.2.3", "", "1.2.x"].iter().all(|text| bump_version(text, Bump::Patch).is_none()));
    }
}
