//! Leaves the operator's directory on the control planes, from where it goes into each backup.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use cli::Context;
use cluster_records::AppliedDirectory;
use data_encoding::BASE64;
use platform::Platform;

use super::applied::leave_record;
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::run::Run;

/// With its encoding, that stays below the limit for a file of a backup.
const MAX_BYTES: usize = 40 << 20;
/// This also ends a loop of links.
const MAX_DEPTH: usize = 12;

/// The document and its files, as they were at the start of the run.
pub(super) struct Directory {
    root: PathBuf,
    files: BTreeMap<String, Vec<u8>>,
}

/// Returns the document's values that may be paths of its files. Secrets and certificates are not among them.
fn named_files(platform: &Platform) -> Vec<&String> {
    let mut paths: Vec<_> = platform.cluster.kubeadm.extra.iter().collect();
    paths.extend(platform.cluster.cni.iter().flat_map(|cni| &cni.manifest));
    paths.extend(
        platform.packages.kubernetes.iter().chain(&platform.packages.docker).flat_map(|source| &source.key),
    );
    paths.extend(platform.monitoring.iter().flat_map(|monitoring| &monitoring.limits));
    paths.extend(platform.logging.iter().flat_map(|logging| &logging.dashboards));
    for addon in platform.addons.iter().filter(|addon| addon.repo.is_none()) {
        paths.extend(addon.manifest.iter().chain(&addon.chart));
    }

    paths
}

/// Returns a file's path in the record.
fn name_of(root: &Path, path: &Path) -> String {
    let mut normalised = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(normalised.pop()),
            part => normalised.push(part),
        }
    }

    match path.strip_prefix(root) {
        Ok(relative) if !relative.components().any(|part| part == Component::ParentDir) => relative
            .components()
            .filter(|part| *part != Component::CurDir)
            .collect::<PathBuf>()
            .display()
            .to_string(),
        _ => format!("{}{}", AppliedDirectory::OUTSIDE, normalised.display()),
    }
}

impl Directory {
    pub(super) fn read(run: &Run) -> Self {
        let document = &run.document;
        let mut directory = Self { root: document.directory.clone(), files: BTreeMap::new() };
        if run.is_plan() {
            return directory;
        }

        let name = Path::new(&document.path).file_name().unwrap_or_default().display().to_string();
        directory.files.insert(name, document.text.clone().into_bytes());
        for path in named_files(run.platform()) {
            directory.add(&document.directory.join(path), MAX_DEPTH);
        }
        directory
    }

    /// Passes over a URL, and over a file that is missing: the part that needs it says so.
    fn add(&mut self, path: &Path, depth: usize) {
        if path.is_file() {
            self.files.extend(fs::read(path).ok().map(|content| (name_of(&self.root, path), content)));
        } else if depth > 0 {
            for entry in fs::read_dir(path).into_iter().flatten().flatten() {
                if entry.file_name() != ".git" {
                    self.add(&entry.path(), depth - 1);
                }
            }
        }
    }

    /// Adds the lock file, which the run may have changed, and copies all to these hosts.
    pub(super) fn save(mut self, run: &mut Run, planes: &Hosts) -> Outcome {
        let lock_file = Path::new(&run.document.path).with_extension("lock");
        self.add(&self.root.join(lock_file.file_name().unwrap_or_default()), 0);
        if self.files.values().map(Vec::len).sum::<usize>() > MAX_BYTES {
            let why =
                format!("the document's files have more than {} MiB, so backups lack them", MAX_BYTES >> 20);
            run.report_unchecked(&run.cluster(), "applied-document", why, "serve the large ones by a URL");
            return Ok(());
        }

        let files = self.files.into_iter().map(|(name, content)| (name, BASE64.encode(&content))).collect();
        let record = AppliedDirectory { version: AppliedDirectory::VERSION, files };
        let file =
            run.work.write("directory.json", serde_json::to_vec(&record).invalid("recording the run")?)?;
        leave_record(run, planes, file, AppliedDirectory::PATH).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_leaves_the_directory() {
        for (path, name) in [
            ("/site/./charts/shop/Chart.yaml", "charts/shop/Chart.yaml"),
            ("/site/../common/a.yaml", "outside/common/a.yaml"),
            ("/etc/kubeadm.yaml", "outside/etc/kubeadm.yaml"),
        ] {
            assert_eq!(name_of(Path::new("/site"), Path::new(path)), name);
        }
    }
}
