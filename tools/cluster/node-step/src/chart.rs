//! Reads a packaged Helm chart.

use crate::objects::has_objects;
use crate::step::{Step, text};

/// Returns the digest of a chart's files and values, since an archive's own changes with the time of packaging.
/// The second one has the files in the order of the locale, as earlier releases recorded it.
pub(crate) fn digests(step: &Step, chart: &str, values: &str) -> cli::Result<[String; 2]> {
    let sums = step.read(&["tar", "-xzf", chart, "--to-command", r#"echo "$TAR_FILENAME $(sha256sum)""#])?;
    let mut lines: Vec<_> = sums.split_inclusive('\n').collect();
    lines.sort_unstable();
    Ok([lines.concat(), step.feed(&["sort"], &sums)?]
        .map(|sums| files::sha256_hex((sums + values).as_bytes())))
}

/// Returns the files in crds/ as one manifest. `helm show crds` separates them only since Helm 4.
pub(crate) fn definitions(step: &Step, chart: &str) -> cli::Result<String> {
    let names = step.read(&["tar", "-tzf", chart])?;
    // `helm package` unpacks subcharts, but an archive may have been made otherwise.
    if names.lines().any(|name| name.contains("/charts/") && has_extension(name, &["tgz"])) {
        return step.read(&["helm", "show", "crds", chart]);
    }
    let read = |name| {
        Ok(format!(
            "---\n{}\n",
            step.read(&["tar", "-xzOf", chart, "--", name])?.trim_start_matches('\u{feff}')
        ))
    };
    names.lines().filter(|name| is_definition(name)).map(read).collect()
}

/// Whether one of the chart's definitions is not in the cluster.
pub(crate) fn lacks_definitions(step: &Step, chart: &str) -> cli::Result<bool> {
    let definitions = definitions(step, chart)?;
    let get = ["kubectl", "get", "-f", "-", "-o", "name"];
    Ok(has_objects(&definitions) && text(&step.run(&get, &definitions)?.stderr).contains("(NotFound)"))
}

fn has_extension(name: &str, extensions: &[&str]) -> bool {
    name.rsplit_once('.').is_some_and(|(_, found)| extensions.contains(&found.to_lowercase().as_str()))
}

/// Whether a path, which starts with the name of a chart, is a manifest in crds/ of that chart or of a subchart.
fn is_definition(path: &str) -> bool {
    match path.splitn(3, '/').collect::<Vec<_>>()[..] {
        [_, "crds", name] => has_extension(name, &["yaml", "yml", "json"]),
        [_, "charts", subchart] => is_definition(subchart),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_and_notes_are_no_definitions() {
        assert!(
            ["a/crds/b.yaml", "a/crds/v1/b.JSON", "a/charts/crds/crds/b.yml"].into_iter().all(is_definition)
        );
        assert!(
            !["a/templates/crds/b.yaml", "a/crds/README.md", "a/charts/crds/values.yaml"]
                .into_iter()
                .any(is_definition)
        );
    }
}
