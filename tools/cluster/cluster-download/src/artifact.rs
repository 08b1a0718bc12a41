//! Lists the files that a platform document needs, with their sources and what is known about them.

use std::fmt;
use std::path::PathBuf;

use cli::{Error, Result};
use node::KubernetesUrl;
use platform::{Addon, Cni, PackageSource, Platform, Role};

use crate::Args;

/// The SHA-256 of `manifests/calico.yaml` at each tag of Calico's repository, oldest first.
const CALICO_CHECKSUMS: &str = include_str!("../calico.sha256");
/// The fingerprints of Docker's keys for apt and for rpm, from its installation guides.
const DOCKER_FINGERPRINTS: [&str; 2] =
    ["9DC858229FC7DD38854AE2D88D81803C0EBFCD88", "060A61C51B558A7F742B77AAC52FEB6B621E9F35"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    KubernetesKey,
    DockerKey,
    Calico,
    Addons,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    File(PathBuf),
    /// One URL, or those of a key for apt and for rpm. The file consists of all that exist.
    Urls(Vec<String>),
    Chart {
        name: String,
        repo: Option<String>,
        version: String,
    },
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Urls(urls) => f.write_str(&urls.join(" ")),
            Self::Chart { name, repo: Some(repo), version } => write!(f, "{repo} {name} {version}"),
            Self::Chart { name, repo: None, version } => write!(f, "{name} {version}"),
        }
    }
}

/// A file that the cluster needs. Keys are identified by fingerprints, other files by their SHA-256.
#[derive(Clone, Debug)]
pub(crate) struct Artifact {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    pub(crate) source: Source,
    /// The name of its saved copy, which changes with the version.
    pub(crate) file_name: String,
    /// The name of its entry in the lock file. That of a key holds for all versions.
    pub(crate) lock_name: String,
    /// The identities that the document accepts.
    pub(crate) pinned: Vec<String>,
    /// The identities of upstream's file, as far as they are known.
    pub(crate) shipped: Vec<String>,
    /// Whether it comes from upstream, so that only a shipped identity will do.
    pub(crate) is_upstream: bool,
}

impl Artifact {
    pub(crate) fn is_key(&self) -> bool {
        matches!(self.kind, Kind::KubernetesKey | Kind::DockerKey)
    }

    fn new(kind: Kind, name: &str, source: Source, file_name: String) -> Self {
        let name = name.to_owned();
        let lock_name = source.to_string();
        Self {
            kind,
            name,
            source,
            file_name,
            lock_name,
            pinned: Vec::new(),
            shipped: Vec::new(),
            is_upstream: false,
        }
    }
}

pub(crate) fn list(platform: &Platform, args: &Args) -> Result<Vec<Artifact>> {
    let is_wanted =
        |kind, by_default| if args.only.is_empty() { by_default } else { args.only.contains(&kind) };
    let kubernetes = platform.packages.kubernetes.clone().unwrap_or_default();
    let docker = platform.packages.docker.clone().unwrap_or_default();
    let mut artifacts = Vec::new();
    if is_wanted(Kind::KubernetesKey, true) {
        let mirror = args.mirror.as_ref().or(kubernetes.mirror.as_ref());
        artifacts.push(kubernetes_key(platform, &kubernetes, mirror.map(String::as_str)));
    }

    if is_wanted(Kind::DockerKey, platform.packages.docker.is_some() || platform.cluster.runtime.is_some()) {
        let mirrors = [&args.docker_mirror, &args.mirror, &docker.mirror, &kubernetes.mirror];
        artifacts.push(docker_key(
            platform,
            &docker,
            mirrors.into_iter().flatten().next().map(String::as_str),
        ));
    }

    if is_wanted(Kind::Calico, true) {
        artifacts.extend(platform.cluster.cni.as_ref().map(calico).transpose()?);
    }
    if is_wanted(Kind::Addons, true) {
        artifacts.extend(platform.resolved_addons().iter().filter(|addon| !addon.remove).filter_map(addon));
    }
    Ok(artifacts)
}

fn path_or_url(text: &str) -> Source {
    if text.contains("://") { Source::Urls(vec![text.to_owned()]) } else { Source::File(text.into()) }
}

/// Returns the nodes' directories below `linux/` in Docker's repository: at most one for apt and one for rpm,
/// since each family shares a key. A node without `os` may need either.
fn distributions(platform: &Platform) -> Vec<&'static str> {
    let nodes =
        platform.hosts.iter().filter(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
    let mut found: Vec<&str> = Vec::new();
    for host in nodes {
        let directories: &[&str] = match host.os.as_deref().and_then(|os| os.split('-').next()) {
            Some("debian") => &["debian"],
            Some("ubuntu") => &["ubuntu"],
            Some("rhel") => &["rhel"],
            Some("fedora") => &["fedora"],
            Some("centos" | "rocky" | "almalinux" | "ol") => &["centos"],
            _ => &["debian", "centos"],
        };

        for directory in directories {
            if !found.iter().any(|other| uses_apt(other) == uses_apt(directory)) {
                found.push(directory);
            }
        }
    }

    found.sort_by_key(|directory| !uses_apt(directory));
    found
}

fn uses_apt(distribution: &str) -> bool {
    matches!(distribution, "debian" | "ubuntu")
}

fn key(kind: Kind, name: &str, settings: &PackageSource, urls: Vec<String>, file_name: String) -> Artifact {
    let source = settings.key.as_deref().map_or(Source::Urls(urls), path_or_url);
    Artifact {
        pinned: settings.fingerprints.clone(),
        lock_name: name.to_owned(),
        ..Artifact::new(kind, name, source, file_name)
    }
}

fn kubernetes_key(platform: &Platform, settings: &PackageSource, mirror: Option<&str>) -> Artifact {
    let minor =
        platform.cluster.kubernetes.split('.').nth(1).and_then(|minor| minor.parse().ok()).unwrap_or(0);
    let base = mirror.unwrap_or("https://pkgs.k8s.io").trim_end_matches('/');
    let url = |distribution| {
        let (format, file) =
            if uses_apt(distribution) { ("deb", "Release.key") } else { ("rpm", "repodata/repomd.xml.key") };
        let repository = KubernetesUrl::parse(base).map_or_else(
            || format!("{base}/core:/stable:/v1.{minor}/{format}"),
            |url| url.with_minor(minor, format),
        );
        format!("{}/{file}", repository.trim_end_matches('/'))
    };
    let urls = distributions(platform).into_iter().map(url).collect();
    key(Kind::KubernetesKey, "kubernetes-key", settings, urls, format!("kubernetes-v1.{minor}.key"))
}

fn docker_key(platform: &Platform, settings: &PackageSource, mirror: Option<&str>) -> Artifact {
    let base = mirror.unwrap_or("https://download.docker.com").trim_end_matches('/');
    let distributions = distributions(platform);
    let urls = distributions.iter().map(|name| format!("{base}/linux/{name}/gpg")).collect();
    let formats: Vec<_> =
        distributions.iter().map(|name| if uses_apt(name) { "deb" } else { "rpm" }).collect();
    Artifact {
        shipped: DOCKER_FINGERPRINTS.map(String::from).into(),
        is_upstream: settings.key.as_deref().unwrap_or(base).starts_with("https://download.docker.com"),
        ..key(Kind::DockerKey, "docker-key", settings, urls, format!("docker-{}.key", formats.join("-")))
    }
}

fn calico(cni: &Cni) -> Result<Artifact> {
    let version = format!("v{}", cni.calico.trim_start_matches('v'));
    let mut releases = CALICO_CHECKSUMS.lines().filter_map(|line| line.split_once("  "));
    let known = releases.rfind(|(_, tag)| *tag == version || tag.starts_with(&format!("{version}.")));
    let tag = known.map_or(version.as_str(), |(_, tag)| tag);
    let upstream =
        format!("https://raw.githubusercontent.com/projectcalico/calico/{tag}/manifests/calico.yaml");

    if cni.manifest.is_none() && tag.split('.').count() < 3 {
        return Err(Error::invalid(
            "looking for Calico's manifest",
            format!("this Bareplane knows no release of {tag}"),
        )
        .hint("add the patch number to cluster.cni.calico"));
    }

    let location = cni.manifest.as_deref().unwrap_or(&upstream);
    let is_upstream = location == upstream;
    let suffix =
        if is_upstream { String::new() } else { format!("-{:.8}", files::sha256_hex(location.as_bytes())) };
    Ok(Artifact {
        shipped: known.iter().map(|(checksum, _)| (*checksum).to_owned()).collect(),
        is_upstream,
        ..Artifact::new(Kind::Calico, "calico", path_or_url(location), format!("calico-{tag}{suffix}.yaml"))
    })
}

/// Returns an add-on's download; `None` if it is a local file.
fn addon(addon: &Addon) -> Option<Artifact> {
    let source = match (&addon.manifest, &addon.chart) {
        (Some(url), _) if url.contains("://") => Source::Urls(vec![url.clone()]),
        (_, Some(name)) if addon.repo.is_some() || name.contains("://") => {
            Source::Chart { name: name.clone(), repo: addon.repo.clone(), version: addon.version.clone()? }
        }
        _ => return None,
    };
    let file_name = match &source {
        Source::Chart { version, .. } => format!("addon-{}-{version}.tgz", addon.name),
        _ => format!("addon-{}-{}.yaml", addon.name, addon.sha256.as_ref()?),
    };
    let artifact = Artifact::new(Kind::Addons, &format!("addons/{}", addon.name), source, file_name);
    Some(Artifact { pinned: addon.sha256.iter().cloned().collect(), ..artifact })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn artifacts(os: &str, calico: &str, sections: &str) -> Result<Vec<Artifact>> {
        let platform = platform::parse(&format!(
            "version: 1\ncluster: {{name: a, kubernetes: '1.35.2', cni: {{calico: '{calico}'}}}}\n\
             network: {{node_cidrs: [10.1.0.0/24], pod_cidr: 10.2.0.0/16, service_cidr: 10.3.0.0/16}}\n\
             hosts: [{{name: a, roles: [control-plane], ip: 10.1.0.1, os: {os}}}]\n{sections}"
        ));
        list(&platform.unwrap(), &Args::parse_from(["cluster-download", "p.yaml"]))
    }

    fn sources(os: &str, sections: &str) -> Vec<String> {
        artifacts(os, "v3.31.7", sections)
            .unwrap()
            .iter()
            .map(|artifact| artifact.source.to_string())
            .collect()
    }

    #[test]
    fn the_default_sources_are_those_of_the_installation_guides() {
        assert_eq!(
            sources("ubuntu-24.04", "packages: {docker: {}}"),
            [
                "https://pkgs.k8s.io/core:/stable:/v1.35/deb/Release.key",
                "https://download.docker.com/linux/ubuntu/gpg",
                "https://raw.githubusercontent.com/projectcalico/calico/v3.31.7/manifests/calico.yaml"
            ]
        );

        assert_eq!(
            sources("rocky-9", "")[0],
            "https://pkgs.k8s.io/core:/stable:/v1.35/rpm/repodata/repomd.xml.key"
        );
    }

    #[test]
    fn keys_come_from_the_mirror_in_its_layout() {
        let found = sources(
            "null",
            "packages: {kubernetes: {mirror: 'https://m/k8s-1.30/'}, docker: {mirror: 'https://d/'}}",
        );
        assert!(found[0].starts_with("https://m/k8s-1.35/Release.key "), "{found:?}");
        assert_eq!(found[1], "https://d/linux/debian/gpg https://d/linux/centos/gpg");
    }

    #[test]
    fn a_minor_version_of_calico_means_its_newest_known_patch() {
        let calico = |version| artifacts("null", version, "").map(|mut artifacts| artifacts.remove(1));
        assert_eq!(calico("3.30").unwrap().file_name, "calico-v3.30.7.yaml");
        assert_eq!(calico("v3.30.2").unwrap().shipped.len(), 1);
        assert!(calico("v3.99.0").unwrap().shipped.is_empty());
        assert!(calico("v3.3").is_err());
    }
}
