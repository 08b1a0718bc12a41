//! Finds the releases of an image in a file's history, and the ones to promote or to roll back to.

use std::path::Path;

use cli::{Context, Error, Input};
use delivery_records::ChartImage;
use oci::Reference;

use crate::file::EditedFile;
use crate::git::Repository;
use crate::helm::{Helm, Overrides, RenderMode};
use crate::{ChartArgs, image, rendering};

/// The number of releases that are read, from the newest.
const MAX_RELEASES: usize = 100;

/// Returns the versions that are in effect: at least one.
pub(crate) fn in_effect(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<Vec<ChartImage>> {
    let versions = image::find_versions(file, helm.find_chart(file, &Overrides::new()).as_ref(), image)?;
    if versions.is_empty() {
        let reason = format!("no version of {}", rendering::image_name(image));
        return Err(Error::invalid(format!("looking in {}", file.name), reason));
    }
    Ok(versions)
}

fn running(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<ChartImage> {
    single(in_effect(file, helm, image)?).ok_or_else(|| {
        let reason = format!("ambiguous: several versions of {}", rendering::image_name(image));
        Error::invalid(format!("looking in {}", file.name), reason)
    })
}

/// Returns the one release that all versions are, with its digest if one has it.
fn single(mut versions: Vec<ChartImage>) -> Option<ChartImage> {
    versions.pop().filter(|last| versions.iter().all(|version| is_same(version, last)))
}

/// Whether two versions are one release. Pinning a tag to its digest starts no new one.
fn is_same(a: &ChartImage, b: &ChartImage) -> bool {
    a.tag == b.tag && a.digest.as_ref().zip(b.digest.as_ref()).is_none_or(|(a, b)| a == b)
}

/// Returns the releases of a file, the running one last.
pub(crate) fn history(path: &Path, chart: &ChartArgs, image: &Reference) -> cli::Result<Vec<ChartImage>> {
    let file = EditedFile::read(&Input::File(path.to_owned()))?;
    let (with_helm, by_layout) = (chart.helm(RenderMode::Auto)?, chart.helm(RenderMode::Never)?);
    let current = running(&file, &with_helm, image)?;
    // Rendering each commit is slow, and needless where the known layouts agree with it.
    let has_known_layout = running(&file, &by_layout, image).is_ok_and(|found| is_same(&found, &current));
    let helm = if has_known_layout { by_layout } else { with_helm };
    let path = path.canonicalize().context(format!("reading {}", file.name))?;
    let repository = Repository::of_file(&path)?;
    let paths = repository.paths_of(&path)?;
    let chart = helm.find_chart(&file, &Overrides::new());
    let chart_files =
        chart.iter().flat_map(|chart| ["Chart.yaml", "values.yaml"].map(|name| chart.directory().join(name)));
    let chart_files: Vec<_> = chart_files.filter(|other| *other != path).collect();
    let mut releases = vec![current];
    for commit in repository.commits(&[&paths[..], &chart_files].concat())? {
        let Some(text) = paths.iter().find_map(|path| repository.read(&commit, path).transpose()) else {
            continue;
        };
        let earlier = EditedFile::new(file.name.clone(), file.path.clone(), &text?);
        if earlier.parse().is_err() {
            // What is no YAML was never deployed.
            continue;
        }
        let mut overrides = Overrides::new();
        for path in &chart_files {
            overrides.extend(repository.read(&commit, path)?.map(|text| (path.clone(), text.into())));
        }
        let versions = image::find_versions(&earlier, helm.find_chart(&earlier, &overrides).as_ref(), image)?;
        let Some(mut release) = single(versions) else { continue };
        if let Some(later) = releases.pop_if(|later| is_same(later, &release)) {
            release.digest = release.digest.or(later.digest);
        } else if releases.len() == MAX_RELEASES {
            break;
        }
        releases.push(ChartImage { commit: Some(commit), ..release });
    }
    releases.reverse();
    mark_rollbacks(&mut releases);
    Ok(releases)
}

/// Returns the releases that stand, the running one last. A return to one of them removes all that came after it.
fn standing(releases: &[ChartImage]) -> Vec<ChartImage> {
    let mut stack: Vec<ChartImage> = Vec::new();
    for release in releases {
        match stack.iter().rposition(|earlier| is_same(earlier, release)) {
            Some(index) => {
                stack.truncate(index + 1);
                stack[index].digest = stack[index].digest.take().or_else(|| release.digest.clone());
            }
            None => stack.push(release.clone()),
        }
    }
    stack
}

fn mark_rollbacks(releases: &mut [ChartImage]) {
    let standing = standing(releases);
    for release in releases {
        release.rolled_back = Some(!standing.iter().any(|other| is_same(other, release)));
    }
}

/// Returns the release before the running one. `name` may also name the bad release; then the result is `None` if that
/// is already rolled back.
pub(crate) fn rollback_target(path: &Path, chart: &ChartArgs, name: &str) -> cli::Result<Option<Reference>> {
    let context = format!("rolling back {name}");
    let releases = history(path, chart, &name.parse().context("reading --image")?)?;
    match &standing(&releases)[..] {
        [.., current] if !is_named(current, name) => {
            if releases.iter().any(|release| is_named(release, name) && release.rolled_back == Some(true)) {
                cli::info(format!("{name} is already rolled back"));
                return Ok(None);
            }
            Err(Error::invalid(context, format!("{} has {}", current.file, reference(current)?)))
        }
        [.., previous, _] => {
            let target = reference(previous)?;
            if previous.digest.is_none() {
                cli::warn(format!("{target} was deployed without a digest, so its tag may have moved"));
            }
            Ok(Some(target))
        }
        _ => Err(Error::invalid(context, format!("{} has had no earlier release", path.display()))),
    }
}

/// Returns the release that another environment's file pins.
pub(crate) fn promotion_target(from: &Path, chart: &ChartArgs, name: &str) -> cli::Result<Reference> {
    let context = format!("promoting {name}");
    let file = EditedFile::read(&Input::File(from.to_owned()))?;
    let release = running(&file, &chart.helm(RenderMode::Auto)?, &name.parse().context("reading --image")?)?;
    let target = reference(&release)?;
    if !is_named(&release, name) {
        return Err(Error::invalid(context, format!("{} has {target}", file.name)));
    }
    if release.digest.is_none() {
        return Err(Error::invalid(
            context,
            format!("{} has no digest of it, and a tag can move", file.name),
        )
        .hint("deploy it there with `helm-bump apply --image NAME:TAG@DIGEST`"));
    }
    Ok(target)
}

/// Whether a release has the tag and the digest of `NAME[:TAG][@DIGEST]`, as far as they are given.
fn is_named(release: &ChartImage, name: &str) -> bool {
    let (_, tag, digest) = Reference::split(name);
    (tag.is_none() || tag == release.tag.as_deref())
        && (digest.is_none() || digest == release.digest.as_deref())
}

fn reference(release: &ChartImage) -> cli::Result<Reference> {
    let tag = release.tag.as_ref().map(|tag| format!(":{tag}")).unwrap_or_default();
    let digest = release.digest.as_ref().map(|digest| format!("@{digest}")).unwrap_or_default();
    format!("{}{tag}{digest}", release.image).parse().context(format!("reading {}", release.file))
}
