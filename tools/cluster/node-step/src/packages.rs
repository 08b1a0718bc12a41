//! Installs the packages that a host lacks. A node that has joined changes its version only by kubeadm-upgrade.

use std::path::Path;
use std::time::Instant;

use clap::Args as Group;
use cli::{Context, Error};
use node::PackageManager;
use node::package_manager::output::{newest, upstream_version};
use node::package_manager::{CONTAINERD_PACKAGES, KUBERNETES_PACKAGES, Package};
use records::{Action, Finding, Severity};
use version::SemanticVersion as Version;

use crate::step::{KUBELET_CONF, MAX_DURATION, Result, Step, Stop, exists, read_file};

/// The kubelet needs version 1 of the CRI API, which containerd has since 1.6.
pub(crate) const OLDEST_CONTAINERD: &str = "1.6";
pub(crate) const DOCKER_FIX: &str =
    "add Docker's repository with packages.docker or --docker-key, or change cluster.runtime.containerd";
const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const CONTEXT: &str = "installing packages";

#[derive(Group)]
pub(crate) struct Versions {
    /// The node's version of Kubernetes [default: the document's]
    #[arg(id = "kubernetes", value_name = "VERSION")]
    node: Option<String>,
    /// The cluster's version, which the API server may have already
    #[arg(default_value = "", hide_default_value = true)]
    cluster_version: String,
}

#[derive(Group)]
pub(crate) struct Containerd {
    /// The version of containerd, such as 2, 2.3 or 2.3.4; '' for any that the kubelet can use
    #[arg(id = "containerd", value_name = "CONTAINERD", default_value = "", hide_default_value = true)]
    version: String,
}

#[derive(Group)]
pub(crate) struct Programs {
    /// The programs; a package is named like its program by default
    #[arg(value_name = "PATH[=PACKAGE]", value_delimiter = ',', required = true)]
    programs: Vec<String>,
}

impl Versions {
    /// Returns the node's and the cluster's version.
    fn resolve(&self, step: &Step) -> cli::Result<(String, String)> {
        if let Some(node) = &self.node {
            return Ok((node.clone(), self.cluster_version.clone()));
        }
        let platform = step.required_platform()?;
        let unknown =
            || Error::invalid("reading the platform document", format!("no host is called {}", step.host));
        let host = platform.host_entries().find(|host| host.name == step.host).ok_or_else(unknown)?;
        Ok((host.kubernetes, platform.cluster.kubernetes))
    }
}

impl Containerd {
    pub(crate) fn wanted(&self) -> Option<&str> {
        Some(self.version.trim_start_matches('v')).filter(|version| !version.is_empty())
    }

    pub(crate) fn wanted_version(&self) -> cli::Result<Option<Version>> {
        self.wanted().map(parse_version).transpose()
    }

    pub(crate) fn minimum(&self) -> &str {
        self.wanted().unwrap_or(OLDEST_CONTAINERD)
    }

    /// Returns whether containerd is missing or older. One that tells no version is left alone.
    pub(crate) fn is_needed(&self, step: &Step) -> cli::Result<bool> {
        let minimum = parse_version(self.minimum())?;
        Ok(!step.has("containerd") || containerd_version(step).is_some_and(|current| current < minimum))
    }

    pub(crate) fn finding(&self, step: &Step, why: &str, fix: &str) -> Finding {
        let current = containerd_version(step).map(|version| version.to_string());
        Finding { current, ..step.finding("containerd", why, fix) }.with_expected(self.minimum())
    }

    /// Reports a containerd that was unpacked from an archive, which a package cannot replace.
    pub(crate) fn check_packaged(&self, step: &Step) -> Option<Finding> {
        let path = step
            .search_path
            .find("containerd")
            .filter(|it| it.starts_with("/usr/local") || it.starts_with("/opt"))?;
        let why = format!("{} is too old, and no package installed it", path.display());
        Some(self.finding(step, &why, "upgrade it, or remove it"))
    }
}

pub(crate) fn parse_version(text: &str) -> cli::Result<Version> {
    text.parse().invalid("reading the version")
}

fn containerd_version(step: &Step) -> Option<Version> {
    let output = step.read_version(&["containerd", "--version"])?;
    let mut versions =
        output.split_whitespace().filter_map(|word| upstream_version(word.trim_start_matches('v')));
    versions.find(|version| version.precision == 3)
}

/// Returns the version that one of Kubernetes' programs reports, with a distribution's suffix.
pub(crate) fn program_version(step: &Step, name: &str) -> Option<String> {
    let args: &[&str] = match name {
        "kubeadm" => &["version", "-o", "short"],
        "kubectl" => &["version", "--client"],
        _ => &["--version"],
    };
    let output = step.read_version(&[&[name], args].concat())?;
    let mut words = output.split_whitespace().filter_map(|word| word.strip_prefix('v'));
    words.find(|word| word.starts_with(|c: char| c.is_ascii_digit())).map(str::to_owned)
}

/// Returns the version in the tag of the API server's image, in which `_` stands for `+`.
fn api_server_version(manifest: &str) -> Option<String> {
    let mut lines = manifest.lines().filter(|line| !line.trim_start().starts_with('#'));
    let (_, tag) = lines.find_map(|line| line.split_once("kube-apiserver:v"))?;
    Some(tag.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)).next()?.replace('_', "+"))
}

/// A new kubelet needs `kubeadm upgrade` and a drain first.
pub(crate) fn check_version(step: &mut Step, versions: &Versions) -> Result {
    compare_versions(step, versions, program_version(step, "kubelet"))
}

fn compare_versions(step: &mut Step, versions: &Versions, kubelet: Option<String>) -> Result {
    let (node, cluster_version) = &versions.resolve(step)?;
    if !exists(KUBELET_CONF) && !exists(API_SERVER_MANIFEST) {
        return Ok(());
    }

    // If the kubelet was removed, kubeadm still has the version that the node joined with.
    let kubelet = kubelet.or_else(|| program_version(step, "kubeadm"));
    let api_server = api_server_version(&read_file(API_SERVER_MANIFEST)).filter(|it| it != cluster_version);
    let mut result = Ok(());
    for (component, current) in [("kubelet", kubelet), ("kube-apiserver", api_server)] {
        let Some(current) = current.filter(|current| current != node) else { continue };
        let why = format!("{component} has another version, and the node is not upgraded here");
        let fix = "run cluster-up with its part `upgrade`, or restore the version in the platform document";
        let mut finding =
            Finding { severity: Severity::Critical, ..step.finding("kubernetes-version", &why, fix) };
        finding.reference("https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/");
        step.out.emit(&finding.with_current(current).with_expected(node))?;
        result = Err(Stop::Status(1));
    }

    result
}

pub(crate) fn missing_kubernetes(step: &Step, version: &str) -> Vec<&'static str> {
    KUBERNETES_PACKAGES
        .into_iter()
        .filter(|name| program_version(step, name).as_deref() != Some(version))
        .collect()
}

pub(crate) fn install_kubernetes(step: &mut Step, versions: &Versions) -> Result {
    let (wanted, _) = versions.resolve(step)?;
    let version = parse_version(&wanted)?;
    let _lock = step.lock()?;
    let missing = missing_kubernetes(step, &wanted);
    let kubelet =
        if missing.contains(&"kubelet") { program_version(step, "kubelet") } else { Some(wanted.clone()) };
    compare_versions(step, versions, kubelet)?;

    if step.is_apply() && !missing.is_empty() {
        let manager = refreshed_manager(step)?;
        install(
            step,
            &manager,
            &missing.iter().map(|name| manager.kubernetes(name, &version)).collect::<Vec<_>>(),
        )?;
    }

    for name in &missing {
        step.report_change(&format!("/usr/bin/{name}"), Action::Create, Some(format!("+{name} {wanted}\n")))?;
    }
    Ok(())
}

pub(crate) fn install_programs(step: &mut Step, args: &Programs) -> Result {
    let _lock = step.lock()?;
    let mut missing = Vec::new();
    for program in &args.programs {
        let (path, package) =
            program.split_once('=').map_or((program.as_str(), None), |it| (it.0, Some(it.1)));
        let name = path.rsplit('/').next().unwrap_or(path);
        if !step.has(name) {
            missing.push((path, Package::any_version(package.unwrap_or(name))));
        }
    }

    let (paths, packages): (Vec<_>, Vec<_>) = missing.into_iter().unzip();
    if step.is_apply() && !packages.is_empty() {
        install(step, &refreshed_manager(step)?, &packages)?;
    }
    for path in &paths {
        step.report_change(path, Action::Create, None)?;
    }
    Ok(())
}

pub(crate) fn install_containerd(step: &mut Step, args: &Containerd) -> Result {
    const PATH: &str = "/usr/bin/containerd";

    let _lock = step.lock()?;
    if !args.is_needed(step)? {
        return Ok(());
    }
    if let Some(finding) = args.check_packaged(step) {
        return Err(finding.into());
    }

    let before = containerd_version(step);
    let action = if before.is_some() { Action::Update } else { Action::Create };
    let removed = before.as_ref().map_or_default(|version| format!("-containerd {version}\n"));
    let diff = |version: &str| Some(format!("{removed}{}\n", format!("+containerd {version}").trim_end()));
    if !step.is_apply() {
        return step.report_change(PATH, action, diff(args.wanted().unwrap_or_default()));
    }

    let manager = refreshed_manager(step)?;
    let offers = manager.offers(&CONTAINERD_PACKAGES).unavailable(CONTEXT)?;
    let package =
        match (args.wanted(), newest(&offers, &CONTAINERD_PACKAGES, args.wanted_version()?.as_ref())) {
            (None, offer) => Package::any_version(offer.map_or("containerd", |offer| &offer.name)),
            (Some(_), Some(offer)) => manager.package(offer),
            (Some(wanted), None) => {
                let why = format!("no repository of this host has containerd {wanted}");
                return Err(args.finding(step, &why, DOCKER_FIX).into());
            }
        };

    install(step, &manager, &[package])?;
    if let Some(after) = containerd_version(step).filter(|after| Some(after) != before.as_ref()) {
        step.report_change(PATH, action, diff(&after.to_string()))?;
    }
    if args.is_needed(step)? {
        return Err(args.finding(step, "the installed containerd is too old", DOCKER_FIX).into());
    }

    // rpm leaves the old daemon running. A node that has joined is restarted by its roll.
    if before.is_some() && !exists(KUBELET_CONF) && step.unit("is-active", "containerd") {
        step.call(&["systemctl", "restart", "containerd"])?;
    }
    Ok(())
}

pub(crate) fn detect_manager(step: &Step) -> std::result::Result<PackageManager, fault::FailureReason> {
    PackageManager::detect(&step.search_path, Path::new("/"), Instant::now() + MAX_DURATION)
}

pub(crate) fn refreshed_manager(step: &Step) -> cli::Result<PackageManager> {
    let mut manager = detect_manager(step).unavailable(CONTEXT)?;
    if let Some(platform) = step.platform()? {
        manager = manager.with_proxy(&platform);
    }
    if let Some(warning) = manager.refresh().context("fetching the package lists")? {
        cli::warn(warning);
    }
    Ok(manager)
}

/// Installs packages, and keeps the administrator's holds.
pub(crate) fn install(step: &Step, manager: &PackageManager, packages: &[Package]) -> Result {
    let held = manager.held_packages().unwrap_or_default();
    let result = manager.install(packages);
    let names = packages.iter().map(|package| package.name.clone());
    result
        .and(manager.hold(&names.clone().filter(|name| held.contains(name)).collect::<Vec<_>>()))
        .context(CONTEXT)?;

    // Unlike apt's packages, dnf's start nothing at boot.
    if !manager.is_apt() {
        for name in names {
            if let unit @ ("containerd" | "kubelet") = name.trim_end_matches(".io") {
                step.call(&["systemctl", "-q", "enable", unit])?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_api_servers_version_from_the_image_in_use() {
        let manifest = "  # image: m.test/kube-apiserver:v1.33.1\n  image: 'm.test:5000/kube-apiserver:v1.34.3_site.2@sha256:ab'\n";
        assert_eq!(api_server_version(manifest).as_deref(), Some("1.34.3+site.2"));
        assert_eq!(api_server_version("image: m.test/kube-apiserver@sha256:ab"), None);
    }
}
