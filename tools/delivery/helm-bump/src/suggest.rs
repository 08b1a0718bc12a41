//! Finds the keys and images that a user may have meant, for the hints of errors.

use oci::Reference;
use yaml::edit::Node;

use crate::file::EditedFile;
use crate::path::{self, Path};

const MAX_SUGGESTIONS: usize = 6;

/// Returns the paths of values that end like `wanted`, those with the longest common ending only.
pub(crate) fn similar_keys(files: &[EditedFile], wanted: &Path) -> cli::Result<Vec<String>> {
    let mut matches = Vec::new();
    visit_scalars(files, |path, _| {
        let steps = path.0.iter().rev().zip(wanted.0.iter().rev());
        let common_steps = steps.take_while(|(own, other)| own == other).count();
        let has_same_letters = letters(path).ends_with(&letters(wanted));
        matches.push((if has_same_letters { wanted.0.len() } else { common_steps }, path.to_string()));
    })?;
    let best = matches.iter().map(|(score, _)| *score).max().unwrap_or(0).max(1);
    Ok(distinct(matches.into_iter().filter(|(score, _)| *score == best).map(|(_, path)| path)))
}

/// Describes the values that name an image with the same last component as `image`, such as `a.image (r.lan/api)`.
pub(crate) fn similar_images(files: &[EditedFile], image: &Reference) -> cli::Result<Vec<String>> {
    let mut matches = Vec::new();
    visit_scalars(files, |path, text| {
        let (name, ..) = Reference::split(text);
        let is_about_images = name.contains('/') || letters(path).contains("image");
        if is_about_images && name.rsplit('/').next() == image.repository.rsplit('/').next() {
            matches.push(format!("{name} ({path})"));
        }
    })?;
    Ok(distinct(matches.into_iter()))
}

/// Returns a path in lower case without separators, so that `image.tag` equals `imageTag`.
fn letters(path: &Path) -> String {
    path.to_string().to_lowercase().replace(['.', '_', '-'], "")
}

fn visit_scalars(files: &[EditedFile], mut visit: impl FnMut(&Path, &str)) -> cli::Result<()> {
    for file in files.iter().filter(|file| !file.is_chart) {
        for root in file.parse()?.roots() {
            path::walk(root, &mut Path::default(), &mut |path, node: &Node| {
                if let Some(text) = node.text() {
                    visit(path, text);
                }
            });
        }
    }
    Ok(())
}

fn distinct(texts: impl Iterator<Item = String>) -> Vec<String> {
    texts.collect::<std::collections::BTreeSet<_>>().into_iter().take(MAX_SUGGESTIONS).collect()
}
