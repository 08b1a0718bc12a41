//! `--mirror-list`: names what the hosts and the nodes' runtimes will download. It logs in nowhere.

use cluster_records::{Artifact, ArtifactKind};
use platform::{Platform, Role};

use super::sources::cluster_download;
use super::{addon_files, images};
use crate::options::option;
use crate::outcome::Outcome;
use crate::run::Run;

fn artifact(
    kind: ArtifactKind,
    name: &str,
    version: Option<&str>,
    source: Option<&str>,
    needed_by: &str,
) -> Artifact {
    Artifact {
        kind,
        name: name.into(),
        version: version.map(Into::into),
        source: source.map(Into::into),
        needed_by: needed_by.into(),
    }
}

fn image(reference: &str, needed_by: &str) -> Artifact {
    let split =
        reference.split_once('@').or(reference.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')));
    let version = split.map_or("latest", |(_, version)| version);
    artifact(ArtifactKind::Image, reference, Some(version), Some(images::registry_of(reference)), needed_by)
}

/// The distribution's packages have no version here, and their dependencies are left to the mirror's tool.
fn packages(platform: &Platform) -> Vec<Artifact> {
    let package =
        |name: &str, version, source, key| artifact(ArtifactKind::Package, name, version, Some(source), key);
    let mut versions: Vec<_> = platform.host_entries().map(|host| host.kubernetes).collect();
    versions.sort();
    versions.dedup();

    let mut list: Vec<_> = versions
        .iter()
        .flat_map(|version| {
            ["kubeadm", "kubectl", "kubelet"]
                .map(|name| package(name, Some(&**version), "kubernetes", "cluster.kubernetes"))
        })
        .collect();
    list.extend(
        ["cri-tools", "kubernetes-cni"].map(|name| package(name, None, "kubernetes", "cluster.kubernetes")),
    );

    let containerd = platform.cluster.runtime.as_ref().map(|runtime| &*runtime.containerd);
    list.push(match platform.packages.docker {
        Some(_) => package("containerd.io", containerd, "docker", "cluster.runtime"),
        None => package("containerd", containerd, "distribution", "cluster.runtime"),
    });

    let has_balancers = platform.with_role(Role::Lb).next().is_some();
    for (is_needed, names, key) in [
        (true, "conntrack ethtool iproute2 iptables nftables socat", "hosts"),
        (has_balancers, "haproxy keepalived", "load_balancing"),
        (platform.monitoring.is_some(), "curl zabbix-agent", "monitoring"),
        (platform.host_image.is_some(), platform::install::IMAGE_PACKAGES, "host_image"),
    ] {
        if is_needed {
            list.extend(names.split(' ').map(|name| package(name, None, "distribution", key)));
        }
    }

    list.extend(
        platform
            .host_image
            .iter()
            .flat_map(|image| &image.packages)
            .map(|name| package(name, None, "distribution", "host_image")),
    );
    list
}

/// Only kubeadm of the cluster's version knows the tags of etcd, `CoreDNS` and pause.
fn kubernetes_images(run: &mut Run) -> Outcome<Vec<String>> {
    let cluster = run.platform().cluster.clone();
    let version = format!("v{}", cluster.kubernetes);
    let has_kubeadm = run.system.find("kubeadm").is_some()
        && run.local_silently(&["kubeadm", "version", "-o", "short"], None)?.text.trim() == version;
    let mut references = images::of_kubernetes(run.platform());
    if has_kubeadm {
        let repository = cluster.image_repository.as_deref().unwrap_or("registry.k8s.io");
        let listed = run.local_output(&[
            "kubeadm",
            "config",
            "images",
            "list",
            "--kubernetes-version",
            &version,
            "--image-repository",
            repository,
        ])?;
        references.extend(listed.lines().filter(|line| !line.contains("/kube-")).map(str::to_owned));
    } else {
        let fix = format!("put kubeadm {version} into the PATH");
        run.report_unchecked(
            &run.cluster(),
            "mirror-list",
            "the images of etcd, CoreDNS and pause are not listed",
            fix,
        );
    }

    Ok(references.into_iter().collect())
}

pub(super) fn print(run: &mut Run) -> Outcome {
    let platform = &run.platform().clone();
    let mut list = packages(platform);
    list.extend(kubernetes_images(run)?.iter().map(|reference| image(reference, "cluster.kubernetes")));

    let out = option("out", Some(run.work.path("downloads")));
    let (status, downloads) = cluster_download(run, "calico,addons", &out)?;
    run.findings.add_local_status(status);
    if let Some(calico) = downloads.iter().find(|download| download.name == "calico") {
        let manifest =
            run.local_output(&["calico-cidr", "set", "--platform", &run.work.snapshot(), &calico.path])?;
        list.extend(images::of_manifest(&manifest).iter().map(|reference| image(reference, "cluster.cni")));
    }

    for addon in platform.resolved_addons().iter().filter(|addon| !addon.remove) {
        let key = format!("addons.{}", addon.name);
        list.extend(addon.chart.iter().map(|chart| {
            artifact(ArtifactKind::Chart, chart, addon.version.as_deref(), addon.repo.as_deref(), &key)
        }));

        let files = addon_files::stage_files(run, addon, &downloads)?;
        match addon_files::images_of(run, addon, &files)? {
            Some(references) => list.extend(references.iter().map(|reference| image(reference, &key))),
            None => run.report_unchecked(
                &run.cluster(),
                "mirror-list",
                format!("the images of the add-on {} are not listed", addon.name),
                "make `helm template` work for its chart",
            ),
        }
    }

    let traffic = if platform.cluster.skip_checks.iter().any(|check| check == "traffic") {
        None
    } else {
        Some(platform.busybox_image())
    };

    let updater = platform.image_updates.as_ref().map(|updates| &*updates.image);
    for (reference, key) in [
        (traffic.as_deref(), "cluster.skip_checks"),
        (platform.shipper_image(), "logging.image"),
        (updater, "image_updates.image"),
    ] {
        list.extend(reference.map(|reference| image(reference, key)));
    }

    let mut seen = std::collections::BTreeSet::new();
    list.retain(|item| seen.insert((item.name.clone(), item.version.clone())));
    run.report.lines(list.iter().map(|item| serde_json::to_string(item).unwrap_or_default()));
    run.report_missing()
}
