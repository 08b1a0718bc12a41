//! Reads a packaged Helm chart, and its release.

use std::fs;

use cli::Context;

use crate::objects::has_objects;
use crate::step::{Result, Step, text, with_retries};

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

/// Returns the manifest that an upgrade would apply.
pub(crate) fn render(
    step: &Step,
    name: &str,
    namespace: &str,
    chart: &str,
    values: &str,
) -> cli::Result<String> {
    let words = [
        "helm",
        "template",
        "--namespace",
        namespace,
        "--values",
        values,
        "--no-hooks",
        "--skip-tests",
        name,
        chart,
    ];

    // With the cluster, a chart sees its APIs and looks up its own Secrets.
    let with_cluster = step.read(&[&words[..], &["--is-upgrade", "--dry-run=server"]].concat());
    with_cluster.or_else(|_| step.read(&words))
}

/// Returns an empty manifest if there is no such release.
pub(crate) fn release_manifest(step: &Step, name: &str, namespace: &str) -> cli::Result<String> {
    with_retries(|| match step.read(&["helm", "get", "manifest", "--namespace", namespace, name]) {
        Err(error) if error.to_string().contains("release: not found") => Ok(String::new()),
        result => result,
    })
}

/// The caller holds the add-ons' lock, so a pending revision is one of an interrupted run. Helm would refuse to continue.
pub(crate) fn drop_pending_revisions(step: &Step, name: &str, namespace: &str) -> Result {
    let pending =
        format!("owner=helm,name={name},status in (pending-install,pending-upgrade,pending-rollback)");
    step.call(&["kubectl", "-n", namespace, "delete", "secret", "-l", &pending])
}

/// `helm uninstall` looks for `helm.sh/resource-policy` only in the release's manifest, and an upgrade only on the live
/// objects. So a release that keeps data is first upgraded to an empty chart. Its hooks, which may wipe data, do not run.
pub(crate) fn uninstall(step: &Step, name: &str, namespace: &str, seconds: u32, keeps_data: bool) -> Result {
    let timeout = format!("--timeout={seconds}s");
    if keeps_data {
        let directory = format!("{}/addons/empty", step.dir);
        let archive = format!("{}/addons/empty.chart.tgz", step.dir);
        let description = "apiVersion: v2\nname: empty\nversion: 0.0.0\n";
        let write = || {
            fs::create_dir_all(&directory)
                .and_then(|()| fs::write(format!("{directory}/Chart.yaml"), description))
        };
        write().context("writing an empty chart")?;

        step.call(&["tar", "-czf", &archive, "-C", &format!("{}/addons", step.dir), "empty/Chart.yaml"])?;
        drop_pending_revisions(step, name, namespace)?;
        step.call(&[
            "helm",
            "upgrade",
            "--namespace",
            namespace,
            "--reset-values",
            &timeout,
            name,
            &archive,
        ])?;
    }

    step.call(&["helm", "uninstall", "--ignore-not-found", "--namespace", namespace, &timeout, name])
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
