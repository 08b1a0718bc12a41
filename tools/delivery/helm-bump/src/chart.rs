//! Edits `version` and `appVersion` in `Chart.yaml`, in the charts whose values change.

use cli::Error;
use version::SemanticVersion;
use yaml::edit::{Node, Stream};

use crate::file::EditedFile;
use crate::path::Path;
use crate::pending;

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

#[derive(Clone, Copy)]
pub(crate) struct ChartEdits<'a> {
    pub(crate) app_version: Option<&'a str>,
    pub(crate) bump: Option<Bump>,
}

pub(crate) fn is_chart(text: &str) -> bool {
    // Saves parsing a long values file twice.
    let is_api_version = |line: &str| line.trim_start_matches(['"', '\'']).starts_with("apiVersion");
    if !text.trim_start().starts_with('{') && !text.lines().any(is_api_version) {
        return false;
    }

    let Ok(stream) = Stream::parse(text) else { return false };
    stream.documents.first().map(|document| &document.root).is_some_and(|root| {
        root.get("apiVersion").and_then(Node::text).is_some_and(|version| ["v1", "v2"].contains(&version))
            && root.get("name").is_some()
            && root.get("version").is_some()
            && root.get("kind").is_none()
    })
}

/// Sets `appVersion` in the charts that the edits apply to, and bumps `version` in those that change or whose
/// earlier bump is still due. `is_keeping_version` is set if `--set` gave the version.
pub(crate) fn edit_charts(
    files: &mut [EditedFile],
    edits: ChartEdits,
    is_keeping_version: bool,
) -> cli::Result<()> {
    if edits.bump.is_none() && edits.app_version.is_none() {
        return Ok(());
    }

    let charts: Vec<_> = (0..files.len()).filter(|index| files[*index].is_chart).collect();
    if charts.is_empty() {
        let reason = "--bump and --app-version need the chart's Chart.yaml among the files";
        return Err(Error::invalid("reading arguments", reason));
    }

    // Both lists are indexed like `files`, and matter only for charts: whether the edits apply to the chart, and
    // whether one of its files has changed.
    let selects_all = charts.len() == 1 || !files.iter().any(|file| file.is_matched);
    let mut is_selected = vec![selects_all; files.len()];
    let mut has_changes = vec![false; files.len()];
    for file in files.iter().filter(|file| file.is_matched) {
        let Some(chart) = find_owner(files, &charts, file) else {
            let reason = format!("{} belongs to none of the charts among the files", file.name);
            return Err(
                Error::invalid("reading arguments", reason).hint("give one Chart.yaml with its values")
            );
        };
        is_selected[chart] = true;
        has_changes[chart] |= file.is_changed();
    }

    for index in charts {
        let chart = &mut files[index];
        if let Some(version) = edits.app_version
            && is_selected[index]
        {
            set_app_version(chart, version)?;
        }

        // New quotes alone are no new release.
        let is_due = has_changes[index]
            || chart.changed_values.iter().any(|value| value.before.as_ref() != Some(&value.after))
            || pending::has_pending_bump(&chart.name, &chart.original_text);

        if is_due
            && !is_keeping_version
            && let Some(bump) = edits.bump
        {
            bump_chart(chart, bump)?;
        }
    }

    Ok(())
}

/// Returns the index of the innermost chart that contains the file. A file outside all charts belongs to the only
/// chart, unless it has a `Chart.yaml` of its own.
fn find_owner(files: &[EditedFile], charts: &[usize], file: &EditedFile) -> Option<usize> {
    let Some(path) = &file.path else { return charts.first().copied() };
    let containing_charts = charts.iter().filter_map(|index| {
        let directory = files[*index].path.as_ref()?.parent()?;
        if path.starts_with(directory) { Some((directory.components().count(), *index)) } else { None }
    });
    let only_chart = || {
        if charts.len() == 1 && !path.with_file_name("Chart.yaml").exists() { Some(charts[0]) } else { None }
    };
    containing_charts.max().map(|(_, index)| index).or_else(only_chart)
}

pub(crate) fn set_app_version(chart: &mut EditedFile, version: &str) -> cli::Result<()> {
    let path = Path::default().join_key("appVersion");
    chart.edit(|editor, documents| editor.create(documents.roots().next(), &path, version))
}

fn bump_chart(chart: &mut EditedFile, bump: Bump) -> cli::Result<()> {
    chart.edit(|editor, documents| {
        let Some(node) = documents.roots().next().and_then(|root| root.get("version")) else { return Ok(()) };
        let old_version = node.text().unwrap_or_default();
        let Some(version) = bump_version(old_version, bump) else {
            let reason = format!("line {}: `{old_version}` is not a version such as 1.2.3", node.line);
            return Err(Error::invalid("raising the chart's version", reason));
        };
        editor.set_string(&Path::default().join_key("version"), node, &version)
    })
}

/// Warns if a changed dependency makes the chart's lock file stale, which `helm dependency build` refuses.
pub(crate) fn warn_about_lock(file: &EditedFile) {
    let Some(lock) = file.path.as_ref().map(|path| path.with_extension("lock")) else { return };
    if file.changed_values.iter().any(|value| value.field.starts_with("dependencies[")) && lock.exists() {
        let message = format!("{}: a dependency changes, but its lock file does not", file.name);
        cli::warn_with_hint(message, "run `helm dependency update`");
    }
}

/// Returns the next version, without pre-release and build metadata. Like Helm, it accepts `v1.2.3` and `1.2`.
fn bump_version(old: &str, bump: Bump) -> Option<String> {
    let version: SemanticVersion = old.parse().ok()?;
    let prefix = if old.starts_with('v') { "v" } else { "" };
    let [major, minor, patch] = version.numbers;
    let is_prerelease = !version.prerelease.is_empty();
    let [major, minor, patch] = match bump {
        // A pre-release is followed by its own release.
        Bump::Major if is_prerelease && (minor, patch) == (0, 0) => version.numbers,
        Bump::Minor if is_prerelease && patch == 0 => version.numbers,
        Bump::Patch if is_prerelease => version.numbers,
        Bump::Major => [major.checked_add(1)?, 0, 0],
        Bump::Minor => [major, minor.checked_add(1)?, 0],
        Bump::Patch => [major, minor, patch.checked_add(1)?],
    };
    Some(format!("{prefix}{major}.{minor}.{patch}"))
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
            ("v1.2.3", Bump::Patch, "v1.2.4"),
            ("1.2", Bump::Patch, "1.2.1"),
        ] {
            assert_eq!(bump_version(old, bump).as_deref(), Some(new), "{old}");
        }

        assert!(["latest", "", "1.2.x"].iter().all(|text| bump_version(text, Bump::Patch).is_none()));
    }
}
