//! Runs `kubeadm upgrade`, and repairs and removes what it leaves behind.
//!
//! For each static pod kubeadm renews the certificates, moves the manifest to a backup directory, moves the
//! new one in, and rolls back if the pod does not start. A kill can fall between any two of these.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error};
use files::Attributes;
use kubeadm::static_pod::{PodError, StaticPod};
use kubeadm::{Invocation, RunError};
use process::StopSignal;

use crate::installation::Installation;
use crate::options::UpgradeArgs;
use crate::progress::Progress;
use crate::versions::Version;

pub(crate) const TMP_DIR: &str = "/etc/kubernetes/tmp";
const MANIFEST_BACKUP: &str = "kubeadm-backup-manifests";
const DISPOSABLE: [&str; 3] = ["kubeadm-backup-etcd", "kubeadm-upgraded-manifests", "kubeadm-kubelet-"];
/// The certificates that an upgrade renews: the name for `kubeadm certs renew`, and the file without extension.
const CERTIFICATES: [(&str, &str); 7] = [
    ("apiserver", "apiserver"),
    ("apiserver-etcd-client", "apiserver-etcd-client"),
    ("apiserver-kubelet-client", "apiserver-kubelet-client"),
    ("front-proxy-client", "front-proxy-client"),
    ("etcd-server", "etcd/server"),
    ("etcd-peer", "etcd/peer"),
    ("etcd-healthcheck-client", "etcd/healthcheck-client"),
];
/// The flags that `upgrade apply` has and `upgrade node` rejects.
const APPLY_ONLY_FLAGS: [&str; 6] =
    ["--allow-experimental-upgrades", "--allow-release-candidate-upgrades", "--force", "-f", "--yes", "-y"];
const MAX_ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The time that kubeadm too gives a static pod to start.
const POD_TIMEOUT: Duration = Duration::from_mins(5);

/// Returns the directory of kubeadm's patches. One from `--extra` counts only where it was used before: it is
/// a path on the node, and need not exist on every one.
pub(crate) fn patches_directory(node: &Installation, args: &UpgradeArgs) -> cli::Result<Option<String>> {
    if let Some(directory) = args.patches.clone().or_else(|| flag_value(&args.words, "--patches")) {
        return Ok(Some(directory));
    }
    let mut directory = None;
    for file in &args.extra {
        for document in file.parse_document(yaml::parse_all)? {
            directory =
                document.value.to_json()["patches"]["directory"].as_str().map(str::to_owned).or(directory);
        }
    }
    let recorded = node.root.recorded_patches().context("reading the node's settings")?;
    Ok(directory.filter(|directory| {
        recorded.map_or_else(|| node.root.path(directory).is_dir(), |names| !names.is_empty())
    }))
}

pub(crate) fn flag_value(words: &[String], flag: &str) -> Option<String> {
    words.iter().enumerate().find_map(|(index, word)| match word.strip_prefix(flag)? {
        "" => words.get(index + 1).cloned(),
        rest => rest.strip_prefix('=').map(str::to_owned),
    })
}

/// Returns kubeadm's arguments. `first` is the version, on the first control plane.
fn arguments(first: Option<&Version>, patches: Option<String>, words: &[String]) -> Vec<String> {
    let mut args = vec!["upgrade".to_owned()];
    match first {
        Some(version) => {
            args.extend(["apply".into(), format!("v{version}"), "--yes".into()]);
            args.extend((!version.prerelease.is_empty()).then(|| APPLY_ONLY_FLAGS[0].into()));
        }
        None => args.push("node".into()),
    }
    args.extend(patches.map(|directory| format!("--patches={directory}")));
    let is_accepted = |word: &&String| {
        first.is_some() || !APPLY_ONLY_FLAGS.contains(&word.split('=').next().unwrap_or(word))
    };
    args.extend(words.iter().filter(is_accepted).cloned());
    args
}

/// kubeadm gives its test Job 15 s, and gives up on some requests after a fraction of a second.
fn is_transient(failure: &RunError) -> bool {
    let has_any =
        |message: &String, patterns: &[&str]| patterns.iter().any(|pattern| message.contains(pattern));
    match failure {
        RunError::Preflight(checks) => {
            checks.iter().all(|check| has_any(check, &["CreateJob", "ControlPlaneNodesReady"]))
        }
        RunError::Failed(lines) => {
            let patterns = [
                "failed to get ",
                "etcd cluster is not healthy",
                "failed to back up etcd data",
                "etcdserver: ",
            ];
            lines.iter().any(|line| has_any(line, &patterns))
        }
        _ => false,
    }
}

/// kubeadm on one node, within one upgrade.
pub(crate) struct Kubeadm<'a> {
    pub(crate) node: &'a Installation,
    pub(crate) progress: &'a Progress,
    pub(crate) deadline: Instant,
}

impl Kubeadm<'_> {
    /// Runs `kubeadm upgrade`, again after a transient failure.
    pub(crate) fn upgrade(&self, args: &UpgradeArgs) -> cli::Result<Result<(), RunError>> {
        let first = self.progress.is_first.then_some(&self.node.target.kubernetes);
        let args = arguments(first, patches_directory(self.node, args)?, &args.words);
        let stop = StopSignal::on_signals().unavailable("catching signals")?;
        let mut attempt = 1;
        loop {
            match self.invocation(&args)?.run() {
                Err(failure) if attempt < MAX_ATTEMPTS && is_transient(&failure) && !stop.is_requested() => {
                    cli::warn(format!("kubeadm failed, and is run again: {failure}"));
                    self.remove_copies()?;
                    stop.sleep(RETRY_DELAY);
                    attempt += 1;
                }
                result => return Ok(result.map(drop)),
            }
        }
    }

    fn invocation(&self, args: &[impl AsRef<str>]) -> cli::Result<Invocation> {
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        Ok(self.node.kubeadm(&self.node.programs.require("kubeadm")?, args, timeout))
    }

    /// Brings a control plane on which kubeadm was interrupted to a state in which it can run again.
    pub(crate) fn repair(&self) -> cli::Result<()> {
        let pods = self.node.pods();
        let installed = pods.installed().context("reading the manifests")?;
        for pod in StaticPod::ALL.into_iter().filter(|pod| !installed.contains(pod)) {
            self.restore_manifest(pod)?;
        }
        self.renew_half_renewed_certificates()?;
        for pod in self.running_pods()? {
            match pods.wait_until_ready(pod, self.pod_deadline()) {
                // A newer etcd may have converted its data, so it is not rolled back.
                Err(PodError::NotReady(..))
                    if pod != StaticPod::Etcd
                        && Instant::now() < self.deadline
                        && self.restore_manifest(pod)? =>
                {
                    pods.wait_until_ready(pod, self.pod_deadline())
                        .context("starting the former manifest")?;
                }
                result => result.context("waiting for the control plane")?,
            }
        }
        self.remove_copies()
    }

    pub(crate) fn wait_for_pods(&self) -> cli::Result<()> {
        let pods = self.node.pods();
        let result = self
            .running_pods()?
            .into_iter()
            .try_for_each(|pod| pods.wait_until_ready(pod, self.pod_deadline()));
        result.context("waiting for the control plane")
    }

    /// Nothing runs in a directory tree.
    fn running_pods(&self) -> cli::Result<Vec<StaticPod>> {
        let pods = self.node.pods().installed().context("reading the manifests")?;
        Ok(if self.node.is_live { pods } else { Vec::new() })
    }

    fn pod_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + POD_TIMEOUT)
    }

    /// Puts back the manifest that kubeadm replaced last. Returns false if this upgrade has replaced none.
    fn restore_manifest(&self, pod: StaticPod) -> cli::Result<bool> {
        let backups = self.own_directories(&[MANIFEST_BACKUP]).into_iter();
        let backups = backups.filter(|directory| directory.join(format!("{}.yaml", pod.name())).exists());
        let Some(newest) = backups.max_by_key(|directory| modified_at(directory)) else { return Ok(false) };
        let context = format!("restoring {}", pod.manifest_path());
        let manifest =
            files::read(&newest.join(format!("{}.yaml", pod.name())), 1 << 20).context(&context)?;
        files::replace(&self.node.root.path(&pod.manifest_path()), &manifest, &Attributes::mode(0o600))
            .context(&context)?;
        cli::warn(format!("{} is restored from {}", pod.manifest_path(), newest.display()));
        Ok(true)
    }

    /// kubeadm writes the new key before its certificate, so a key that is newer does not match.
    fn renew_half_renewed_certificates(&self) -> cli::Result<()> {
        let modified = |file: &str, extension: &str| {
            modified_at(&self.node.root.path(&format!("/etc/kubernetes/pki/{file}.{extension}")))
        };
        let started_at = modified_at(&self.node.root.path(crate::progress::PATH));
        for (name, file) in CERTIFICATES {
            if modified(file, "key") > modified(file, "crt").max(started_at) {
                let invocation = self.invocation(&["certs", "renew", name])?;
                invocation.run().context(format!("running {}", invocation.command_line()))?;
            }
        }
        Ok(())
    }

    /// Deletes what kubeadm has copied during this upgrade, except the former manifests.
    pub(crate) fn remove_copies(&self) -> cli::Result<()> {
        self.own_directories(&DISPOSABLE).into_iter().try_for_each(|directory| {
            fs::remove_dir_all(&directory)
                .map_err(|error| Error::unavailable(format!("removing {}", directory.display()), error))
        })
    }

    fn own_directories(&self, prefixes: &[&str]) -> Vec<PathBuf> {
        let names = self.node.list(TMP_DIR).into_iter().filter(|name| {
            prefixes.iter().any(|prefix| name.starts_with(prefix))
                && !self.progress.earlier_backups.contains(name)
        });
        names.map(|name| self.node.root.path(TMP_DIR).join(name)).collect()
    }
}

fn modified_at(path: &std::path::Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::versions::v;

    #[test]
    fn only_the_first_control_plane_names_the_version() {
        let words = ["--force".to_owned(), "--ignore-preflight-errors=Swap".to_owned()];
        assert_eq!(
            arguments(Some(&v("1.34.3")), Some("/srv/p".into()), &words).join(" "),
            "upgrade apply v1.34.3 --yes --patches=/srv/p --force --ignore-preflight-errors=Swap"
        );
        assert_eq!(arguments(None, None, &words).join(" "), "upgrade node --ignore-preflight-errors=Swap");
        assert!(
            arguments(Some(&v("1.38.0-rc.0")), None, &[])
                .contains(&"--allow-experimental-upgrades".to_owned())
        );
    }

    #[test]
    fn finds_a_flags_value_in_both_forms() {
        let value = |words: &[&str]| {
            flag_value(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>(), "--patches")
        };
        assert_eq!(value(&["-v=2", "--patches", "/a"]).as_deref(), Some("/a"));
        assert_eq!(value(&["--patches=/b"]).as_deref(), Some("/b"));
        assert_eq!(value(&["--patches-dir=/c"]), None);
    }

    #[test]
    fn repeats_a_slow_test_job_but_not_a_lasting_refusal_or_a_rollback() {
        let job = "CreateJob: Job \"upgrade-health-check-1\" did not complete in 15s".to_owned();
        assert!(is_transient(&RunError::Preflight(vec![job.clone()])));
        assert!(!is_transient(&RunError::Preflight(vec![job, "ImagePull: failed to pull image".into()])));
        assert!(!is_transient(&RunError::Failed(vec![
            "error: static Pod hash did not change after 5m0s".into()
        ])));
    }
}
