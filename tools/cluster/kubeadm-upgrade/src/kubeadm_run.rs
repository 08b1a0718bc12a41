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
use kubeadm::{Addon, Invocation, KUBELET_INSTANCE_CONFIG, RunError};
use kubeadm_node::poll;
use process::StopSignal;
use records::host_files::UPGRADE_PROGRESS;
use serde_json::json;

use crate::cluster::Cluster;
use crate::installation::{Installation, KUBEADM_FLAGS, SOCKET_FLAG};
use crate::options::UpgradeArgs;
use crate::progress::Progress;
use crate::render::{self, Renderer};
use crate::versions::{self, Version};
use crate::{edits, restart};

pub(crate) const TMP_DIR: &str = "/etc/kubernetes/tmp";
pub(crate) const MANIFEST_BACKUP: &str = "kubeadm-backup-manifests";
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
/// The flags that kubeadm accepts beside `--config`, and that do not concern the static pods.
const GENERAL_FLAGS: [&str; 3] = ["--ignore-preflight-errors", "-v", "--v"];
/// The first kubeadm whose upgrade has phases for the preflight checks and the add-ons.
const HAS_PHASES: u64 = 32;
const MOVES_SOCKET_FLAG: u64 = 34;
const CONFIG_PATH: &str = "/var/lib/bareplane/kubeadm/upgrade-config.yaml";
const MAX_ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The time that kubeadm too gives a static pod to start.
pub(crate) const POD_TIMEOUT: Duration = Duration::from_mins(5);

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

fn flag_value(words: &[String], flag: &str) -> Option<String> {
    words.iter().enumerate().find_map(|(index, word)| match word.strip_prefix(flag)? {
        "" => words.get(index + 1).cloned(),
        rest => rest.strip_prefix('=').map(str::to_owned),
    })
}

/// Returns whether the user has told kubeadm to skip this add-on.
pub(crate) fn is_skipped(args: &UpgradeArgs, addon: Addon) -> bool {
    let phases = kubeadm::take_skipped_phases(&mut args.words.clone());
    phases.iter().any(|phase| phase == "addon" || phase.strip_prefix("addon/") == Some(addon.name()))
}

fn has_only_general_flags(words: &[String]) -> bool {
    let mut flags = words.iter().filter(|word| word.starts_with('-'));
    flags.all(|flag| GENERAL_FLAGS.contains(&flag.split('=').next().unwrap_or(flag)))
}

/// Returns kubeadm's arguments. `first` is the version, on the first control plane.
fn arguments(first: Option<&Version>, patches: Option<String>, words: &[String]) -> Vec<String> {
    let mut args = vec!["upgrade".to_owned()];
    match first {
        Some(version) => {
            args.extend(["apply".into(), format!("v{version}"), "--yes".into()]);
            // kubeadm rejects this flag beside a configuration file.
            let has_config = flag_value(words, "--config").is_some();
            if !version.prerelease.is_empty() && !has_config {
                args.push(APPLY_ONLY_FLAGS[0].into());
            }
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
    /// Runs `kubeadm upgrade`. `cluster` is given on a control plane. The inner error is a failure of kubeadm itself.
    ///
    /// Where it can, this first replaces all static pods in one restart. It then runs kubeadm's preflight checks and
    /// renews the certificates before that, and has the final run of kubeadm skip the phases that are done.
    pub(crate) fn upgrade(
        &self,
        args: &UpgradeArgs,
        cluster: Option<&Cluster>,
    ) -> cli::Result<Result<(), RunError>> {
        let node = self.node;
        let wanted = &self.node.target.kubernetes;
        let first = if self.progress.is_first { Some(wanted) } else { None };
        let mut words = args.words.clone();
        let mut skipped = kubeadm::take_skipped_phases(&mut words);
        let mut variables = Vec::new();
        if let Some(cluster) = cluster {
            variables = render::proxy_variables(node, &cluster.config);
            let is_plain =
                has_only_general_flags(&words) && skipped.iter().all(|phase| phase.starts_with("addon"));
            for addon in edits::unwanted_addons(node, &node.api()?, &cluster.config)? {
                cli::verbose(format!("{} is not kubeadm's, so its phase is skipped", addon.name()));
                skipped.push(format!("addon/{}", addon.name()));
            }

            if let Some(manifests) = is_plain.then(|| self.manifests_for_one_restart(args, cluster)).flatten()
            {
                let mut preflight = arguments(first, None, &words);
                // The phase follows `upgrade apply` or `upgrade node`.
                preflight.splice(2..2, ["phase", "preflight"].map(str::to_owned));
                if let Err(failure) = self.run(&preflight, &variables)? {
                    return Ok(Err(failure));
                }
                let renewal =
                    self.invocation(&["certs", "renew", "all", "--cert-dir", &node.certificates_dir])?;
                renewal.run().context("renewing the certificates")?;
                restart::replace_pods(node, &manifests, self.deadline)?;
                skipped.extend(["preflight", "control-plane"].map(str::to_owned));
            }

            self.wait_for_mirror_pod(cluster)?;
        }

        if versions::minor(wanted) < HAS_PHASES {
            skipped.retain(|phase| !phase.starts_with("addon"));
        }

        self.restore_socket_flag()?;
        let mut patches = patches_directory(node, args)?;
        if !skipped.is_empty() && has_only_general_flags(&words) && versions::minor(wanted) >= HAS_PHASES {
            let options = json!({"skipPhases": skipped, "patches": patches.take().map(|path| json!({"directory": path}))});
            let mut config = json!({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "UpgradeConfiguration"});
            config[if first.is_some() { "apply" } else { "node" }] = options;
            if first.is_some_and(|version| !version.prerelease.is_empty()) {
                config["apply"]["allowExperimentalUpgrades"] = true.into();
            }
            node.write(CONFIG_PATH, format!("---\n{config}\n").as_bytes(), 0o600)?;
            words.push(format!("--config={CONFIG_PATH}"));
        } else if !skipped.is_empty() {
            words.push(format!("--skip-phases={}", skipped.join(",")));
        }

        let result = self.run(&arguments(first, patches, &words), &variables);
        node.remove(CONFIG_PATH)?;
        result
    }

    /// Returns the new manifests if all static pods can be replaced at once, while other control planes serve.
    fn manifests_for_one_restart(
        &self,
        args: &UpgradeArgs,
        cluster: &Cluster,
    ) -> Option<Vec<(StaticPod, String)>> {
        let node = self.node;
        if !node.is_live
            || cluster.api_servers.len() < 2
            || versions::minor(&node.target.kubernetes) < HAS_PHASES
            || self.has_new_api_server()
            // A dry run does not create the users of this feature.
            || cluster.config["featureGates"]["RootlessControlPlane"] == true
        {
            return None;
        }

        let manifests = Renderer::new(node, args, &cluster.config).and_then(|renderer| renderer.manifests());
        let manifests =
            manifests.and_then(|manifests| restart::check_etcd(node, &manifests).map(|()| manifests));
        manifests
            .inspect_err(|error| cli::verbose(format!("kubeadm restarts the static pods in turn: {error}")))
            .ok()
    }

    fn has_new_api_server(&self) -> bool {
        let manifest = self.node.pods().manifest(StaticPod::ApiServer).ok().flatten();
        manifest.and_then(|manifest| versions::from_image(manifest.image()?)).as_ref()
            == Some(&self.node.target.kubernetes)
    }

    /// kubeadm upgrades the add-ons once all API servers have the image of this node's. While the API still has this
    /// node's former pod, it would do so too early.
    fn wait_for_mirror_pod(&self, cluster: &Cluster) -> cli::Result<()> {
        const CONTEXT: &str = "waiting for the API server's pod";

        if !self.node.is_live || cluster.api_servers.len() < 2 || !self.has_new_api_server() {
            return Ok(());
        }

        let api = self.node.api()?;
        let name = self.node.name()?;
        poll(self.pod_deadline(), || match api.cluster().context(CONTEXT)?.api_servers.get(&name) {
            Some(version) if *version == self.node.target.kubernetes => Ok(()),
            _ => Err(Error::unavailable(CONTEXT, "the kubelet has not reported it")
                .hint("see `journalctl -u kubelet`")),
        })
    }

    /// On the way back from 1.34, makes the runtime's socket a flag again: older kubeadms do not write the field.
    fn restore_socket_flag(&self) -> cli::Result<()> {
        let node = self.node;
        if versions::minor(&node.target.kubernetes) >= MOVES_SOCKET_FLAG
            || !node.root.path(KUBELET_INSTANCE_CONFIG).exists()
        {
            return Ok(());
        }

        let flags = node.text(KUBEADM_FLAGS);
        if !flags.contains(SOCKET_FLAG) {
            let flags = flags.replacen("=\"", &format!("=\"{SOCKET_FLAG}={} ", render::cri_socket(node)), 1);
            node.root.write_text(KUBEADM_FLAGS, &flags).context("writing the kubelet's flags")?;
        }
        node.remove(KUBELET_INSTANCE_CONFIG)
    }

    /// Runs kubeadm, again after a transient failure. Its preflight gets minutes: a control plane's kubelet uses its
    /// own API server, so the node may be not ready for a minute after that has restarted.
    fn run(&self, args: &[String], variables: &[(String, String)]) -> cli::Result<Result<(), RunError>> {
        let stop = StopSignal::on_signals().unavailable("catching signals")?;
        let mut attempt = 1;
        let deadline = self.pod_deadline();

        loop {
            match self.invocation(args)?.run_with_env(variables) {
                Err(failure) if attempt < MAX_ATTEMPTS && is_transient(&failure) && !stop.is_requested() => {
                    cli::warn(format!("kubeadm failed, and is run again: {failure}"));
                    self.remove_copies()?;
                    stop.sleep(RETRY_DELAY);
                    // Until the deadline, a failed preflight does not count as an attempt.
                    if !matches!(failure, RunError::Preflight(_)) || Instant::now() >= deadline {
                        attempt += 1;
                    }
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
        let started_at = modified_at(&self.node.root.path(UPGRADE_PROGRESS));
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
        for directory in self.own_directories(&DISPOSABLE) {
            fs::remove_dir_all(&directory)
                .map_err(|error| Error::unavailable(format!("removing {}", directory.display()), error))?;
        }
        Ok(())
    }

    /// Returns the directories with one of these prefixes that kubeadm has created during this upgrade.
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
