//! Finds the environments that share a chart, and checks that an edit changes no other than the intended ones.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use app_files::release_log::Release;
use cli::{Error, Input};
use oci::Reference;
use yaml::edit::Node;

use crate::file::{self, EditedFile};
use crate::git::Repository;
use crate::helm::{Helm, Overrides};
use crate::{image, releases};

/// The directories of a chart that hold no values of an environment.
const NON_VALUES_DIRECTORIES: [&str; 6] = ["templates", "charts", "crds", "ci", "tests", "examples"];

/// The line by which a values file without a version asks for that of the files below it.
const FOLLOW_MARKER: &str = "# helm-bump: follow";

/// The values files that an environment puts over its chart's defaults, the strongest last.
type Layers = Vec<PathBuf>;

/// The reason for an edit, which decides whether it may reach an environment that has no version of its own.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// A release or a promotion is for one environment.
    Release,
    /// An edit may be of a chart that is only published, so it stops only for the applications of Argo CD.
    Edit,
    /// A rollback must not wait, and takes the bad release from those that have inherited it too.
    Rollback,
}

/// The treatment of an environment that inherits the edited version, and lacks [`FOLLOW_MARKER`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Inheritance {
    Allowed,
    Refused,
}

/// Returns the YAML files in and below a directory, without hidden ones and the directories of these names.
pub(crate) fn yaml_files(directory: &Path, skipped_directories: &[&str]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                files.push(entry.path());
            } else if !name.starts_with('.') && !skipped_directories.contains(&name.as_str()) {
                directories.push(entry.path());
            }
        }
    }

    files.retain(|path| file::is_yaml(path));
    files.sort();
    files
}

/// Returns the values files in a chart's directory, including its defaults.
pub(crate) fn values_files(chart: &Path, helm: &Helm) -> Vec<PathBuf> {
    let is_values = |path: &PathBuf| {
        let Ok(file) = EditedFile::read(&Input::File(path.clone())) else { return false };
        !file.is_chart
            && helm.find_chart(&file, &Overrides::new()).is_some_and(|own| own.directory() == chart)
    };
    yaml_files(chart, &NON_VALUES_DIRECTORIES).into_iter().filter(is_values).collect()
}

/// Returns the values files of each Argo CD application in the repository that deploys a chart.
fn application_layers(chart: &Path) -> Vec<Layers> {
    let Some(repository) = Repository::containing(chart) else { return Vec::new() };
    let resolve = |name: &str| {
        let path = match name.split_once('/') {
            Some((source, rest)) if source.is_empty() || source.starts_with('$') => {
                repository.root.join(rest)
            }
            _ => chart.join(name),
        };
        path.canonicalize().ok()
    };

    let mut applications = Vec::new();
    for path in repository.yaml_files_with("valueFiles") {
        let Ok(file) = EditedFile::read(&Input::File(path)) else { continue };
        let Ok(documents) = file.parse() else { continue };
        for spec in documents.roots().filter_map(|root| root.get("spec")) {
            for source in
                spec.get("source").into_iter().chain(spec.get("sources").map_or(&[][..], Node::items))
            {
                let directory =
                    source.get("path").and_then(Node::text).map(|path| repository.root.join(path));
                if directory.and_then(|directory| directory.canonicalize().ok()).as_deref() == Some(chart) {
                    let names = source.get_path(&["helm", "valueFiles"]).map_or(&[][..], Node::items);
                    applications.push(names.iter().filter_map(Node::text).filter_map(resolve).collect());
                }
            }
        }
    }

    applications
}

/// Fails if the edit of an image reaches an environment that has not asked for it.
pub(crate) fn check_others(
    files: &[EditedFile],
    helm: &Helm,
    image: &Reference,
    purpose: Purpose,
) -> cli::Result<()> {
    let changed_files = || files.iter().filter(|file| file.is_changed());
    let edits: Overrides =
        changed_files().filter_map(|file| Some((file.path.clone()?, file.edited_text.clone()))).collect();
    let charts = changed_files().filter_map(|file| helm.find_chart(file, &edits));
    for chart in charts.map(|chart| chart.directory().to_owned()).collect::<BTreeSet<_>>() {
        let defaults = chart.join("values.yaml");
        let applications = BTreeSet::from_iter(application_layers(&chart));
        let edits_defaults = edits.contains_key(&defaults);
        let is_edited =
            |layers: &Layers| edits_defaults || layers.iter().any(|path| edits.contains_key(path));

        let mut environments: BTreeSet<Layers> = applications.clone();
        environments.retain(is_edited);
        if edits_defaults {
            let is_in_application = |path: &PathBuf| applications.iter().any(|layers| layers.contains(path));
            let others = values_files(&chart, helm).into_iter().filter(|path| !is_in_application(path));
            environments.extend(others.map(|path| vec![path]));
        }

        // A file that only one application uses is that application's, even below another, such as one with secrets.
        let is_for_one_application = !edits_defaults && environments.len() == 1;
        for layers in &environments {
            let is_intended =
                layers.last().is_none_or(|last| files.iter().any(|file| file.path.as_ref() == Some(last)));
            if is_intended {
                continue;
            }

            let inheritance = match purpose {
                _ if is_for_one_application => Inheritance::Allowed,
                Purpose::Rollback => Inheritance::Allowed,
                Purpose::Edit if !applications.contains(layers) => Inheritance::Allowed,
                Purpose::Edit | Purpose::Release => Inheritance::Refused,
            };
            check_environment(&chart, layers, &edits, helm, image, inheritance)?;
        }
    }

    Ok(())
}

fn check_environment(
    chart: &Path,
    layers: &[PathBuf],
    edits: &Overrides,
    helm: &Helm,
    image: &Reference,
    inheritance: Inheritance,
) -> cli::Result<()> {
    let read = |path: &PathBuf| EditedFile::read(&Input::File(relative_to_current(path)));
    let layers: Vec<_> = layers.iter().map(read).collect::<cli::Result<_>>()?;
    let Some((file, lower_layers)) = layers.split_last() else { return Ok(()) };
    if file.parse().is_err() {
        cli::warn(format!("{} is not valid YAML, so it is not checked for side effects", file.name));
        return Ok(());
    }

    let render = |overrides: &Overrides| {
        let text = |layer: &EditedFile| {
            layer.path.as_ref().and_then(|path| overrides.get(path)).unwrap_or(&layer.original_text).clone()
        };
        let helm = helm.with_layers(chart, lower_layers.iter().map(text));
        let versions = image::find_versions(file, helm.find_chart(file, overrides).as_ref(), image)?;
        cli::Result::Ok(versions.iter().map(releases::release_of).collect::<Vec<_>>())
    };

    let before = render(&Overrides::new())?;
    let after = render(edits)?;
    if before == after {
        return Ok(());
    }

    let list = |releases: &[Release]| releases.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let change = format!("{} would change too, from {} to {}", file.name, list(&before), list(&after));

    // The environment has a version of its own if it keeps another tag than the new one, or if a layer above the
    // edited file sets a version.
    let mut has_own_version = before
        .iter()
        .zip(&after)
        .any(|(old, new)| old.tag == new.tag && new.tag != image.tag && image.tag.is_some());
    let own_helm = helm.with_layers(chart, []);
    let is_edited = |layer: &EditedFile| layer.path.as_ref().is_some_and(|path| edits.contains_key(path));
    let upper_layers = layers.rsplit(is_edited).next().unwrap_or_default();
    for layer in upper_layers {
        has_own_version |= image::sets_version(layer, own_helm.find_chart(layer, edits).as_ref(), image)?;
    }

    if has_own_version {
        return Err(Error::invalid("checking the other environments", change).hint(format!(
            "pin both tag and digest there: helm-bump apply --image NAME:TAG@DIGEST {}",
            file.name
        )));
    }

    let is_marked = |layer: &EditedFile| layer.body().lines().any(|line| line.trim() == FOLLOW_MARKER);
    if upper_layers.iter().any(is_marked) {
        return Ok(());
    }

    let hint = format!(
        "give it a tag and digest of its own, as `helm-bump promote` does; if it should follow, add the line `{FOLLOW_MARKER}`"
    );
    // An encrypted file can take neither a version nor the marker.
    let has_only_secrets = upper_layers.iter().all(|layer| yaml::edit::is_sops_encrypted(layer.body()));
    if inheritance == Inheritance::Refused && !has_only_secrets {
        let reason = format!("{change}, since it has no version of its own");
        return Err(Error::invalid("checking the other environments", reason).hint(hint));
    }

    cli::warn_with_hint(
        format!("{} has no version of its own, and follows to {}", file.name, list(&after)),
        hint,
    );
    Ok(())
}

/// Shortens an absolute path for messages.
pub(crate) fn relative_to_current(path: &Path) -> PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(path).to_owned()
}
