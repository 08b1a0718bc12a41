//! Saves the administrator's kubeconfig with `--kubeconfig-out`, or else says how to get one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Init;
use crate::flows::up::Up;
use crate::hosts::{Host, Hosts};
use crate::outcome::Outcome;
use crate::part::Part;
use crate::remote::{ADMIN_CONF, Remote};
use crate::run::Run;
use crate::work_dir::check_writable;

/// The entries of a kubeconfig.
#[derive(Deserialize)]
struct Entries {
    clusters: Vec<Entry>,
    users: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    #[serde(default)]
    cluster: Cluster,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Cluster {
    certificate_authority_data: Option<String>,
}

pub(in crate::flows::up) struct Kubeconfig {
    path: Option<PathBuf>,
}

impl Kubeconfig {
    /// A link is followed, not replaced.
    pub(in crate::flows::up) fn new(run: &mut Run, path: Option<&Path>) -> Self {
        let path = path.and_then(|path| fs::canonicalize(path).or_else(|_| std::path::absolute(path)).ok());
        run.or_local_problem(path.as_deref().map(check_writable).transpose());
        Self { path }
    }
}

impl Part<Up> for Kubeconfig {
    type Checked = ();

    fn name(&self) -> &'static str {
        if self.path.is_some() { "kubeconfig" } else { "" }
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed()
    }

    fn preflight(&self, run: &mut Run, _: &mut Up, hosts: &Hosts) -> Outcome {
        // The file is replaced only if it holds nothing but the administrator's login to this cluster.
        if let Some(path) = &self.path
            && fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0)
            && !is_admin_kubeconfig(
                &fs::read_to_string(path).unwrap_or_default(),
                hosts.iter().find_map(Host::ca),
            )
        {
            let why = "the file holds other clusters or users";
            run.add_missing(
                &path.to_string_lossy(),
                "kubeconfig-out",
                why,
                "remove it, or name another file",
            );
        }

        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        let Some(path) = &self.path else { return Ok(()) };
        if run.has_cluster() && fetch_if_changed(run, hosts, path)?.is_none() {
            return Ok(());
        }
        run.save_file(Some("localhost"), "localhost", path, None)
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        let Some(path) = &self.path else {
            if run.has_cluster() && up.selects(&Init) && (run.report.is_text() || !run.is_running()) {
                run.report.closing_line =
                    Some("for a kubeconfig, add --kubeconfig-out FILE or see cluster-kubeconfig(1)".into());
            }
            return Ok(());
        };
        if !run.has_cluster() {
            return run
                .refuse(1, format!("the cluster does not exist yet, so {} was not written", path.display()));
        }

        if let Some(content) = fetch_if_changed(run, hosts, path)? {
            run.save_file(Some("localhost"), "localhost", path, Some(content.as_bytes()))?;
            let path = values::quoting::shell_word(&path.to_string_lossy());
            run.report.closing_line = Some(format!("use the cluster with: export KUBECONFIG={path}"));
        }
        Ok(())
    }
}

fn fetch_if_changed(run: &mut Run, seed: &Hosts, path: &Path) -> Outcome<Option<String>> {
    let content = run.output(seed, &Remote::system("cat").arg(ADMIN_CONF))?;
    let is_private = fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o777 == 0o600);
    let is_current = is_private && fs::read_to_string(path).is_ok_and(|saved| saved == content);
    Ok(if is_current { None } else { Some(content) })
}

fn is_admin_kubeconfig(text: &str, ca: Option<&str>) -> bool {
    let Ok(tree) = yaml::parse(text) else { return false };
    let Ok(config) = serde_json::from_value::<Entries>(tree.value.to_json()) else { return false };
    let [entry] = &config.clusters[..] else { return false };
    let [user] = &config.users[..] else { return false };

    ca.is_some()
        && entry.cluster.certificate_authority_data.as_deref() == ca
        && user.name == "kubernetes-admin"
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_administrators_kubeconfig_of_this_cluster_is_replaced() {
        let own = "clusters: [{name: a, cluster: {certificate-authority-data: Y2E=}}]\nusers: [{name: kubernetes-admin}]";
        let is_replaced = |text: &str| super::is_admin_kubeconfig(text, Some("Y2E="));
        assert!(is_replaced(own));
        for (from, to) in [("Y2E=", "eA=="), ("-admin}", "-admin}, {name: ann}"), ("}}]", "}}, {name: b}]")] {
            assert!(!is_replaced(&own.replace(from, to)), "{to}");
        }
    }
}
