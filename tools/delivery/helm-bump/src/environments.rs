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

/// The values files that an environment puts over its chart's defaults, the strongest last.
type Layers = Vec<PathBuf>;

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

/// Fails if the edit of an image reaches an environment that sets its own version. Warns about those that follow.
pub(crate) fn check_others(files: &[EditedFile], helm: &Helm, image: &Reference) -> cli::Result<()> {
    let changed_files = || files.iter().filter(|file| file.is_changed());
    let edits: Overrides =
        changed_files().filter_map(|file| Some((file.path.clone()?, file.edited_text.clone()))).collect();
    let charts = changed_files().filter_map(|file| helm.find_chart(file, &edits));
    for chart in charts.map(|chart| chart.directory().to_owned()).collect::<BTreeSet<_>>() {
        let defaults = chart.join("values.yaml");
        let mut environments = BTreeSet::from_iter(application_layers(&chart));
        if edits.contains_key(&defaults) {
            let is_in_application = |path: &PathBuf| environments.iter().any(|layers| layers.contains(path));
            let others: Vec<_> =
                values_files(&chart, helm).into_iter().filter(|path| !is_in_application(path)).collect();
            environments.extend(others.into_iter().map(|path| vec![path]));
        }

        for layers in &environments {
            let is_intended =
                layers.last().is_none_or(|last| files.iter().any(|file| file.path.as_ref() == Some(last)));
            if !is_intended && layers.iter().chain([&defaults]).any(|path| edits.contains_key(path)) {
                check_environment(&chart, layers, &edits, helm, image)?;
            }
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
    for layer in layers
        .iter()
        .rev()
        .take_while(|layer| !layer.path.as_ref().is_some_and(|path| edits.contains_key(path)))
    {
        has_own_version |= image::sets_version(layer, own_helm.find_chart(layer, edits).as_ref(), image)?;
    }

    if has_own_version {
        return Err(Error::invalid("checking the other environments", change).hint(format!(
            "pin both tag and digest there: helm-bump apply --image NAME:TAG@DIGEST {}",
            file.name
        )));
    }

    cli::warn_with_hint(
        format!("{} has no version of its own, and follows to {}", file.name, list(&after)),
        "if it is another environment, `helm-bump promote` gives it one",
    );
    Ok(())
}

/// Shortens an absolute path for messages.
pub(crate) fn relative_to_current(path: &Path) -> PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(path).to_owned()
}
