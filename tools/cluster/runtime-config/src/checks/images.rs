//! Checks the pause image, the registries and the snapshotter.

use records::{Severity, Status};

use super::{Checker, Edit, quoted};
use crate::config::{Config, IMAGES_PLUGIN, Node};
use crate::desired::{PauseImage, upstream_pause_image};
use crate::managed_files::DEFAULT_REGISTRY_DIR;
use crate::release::Release;

pub(super) const SANDBOX_KEYS: [&str; 2] = ["pinned_images", "sandbox"];
const CONFIG_PATH_KEYS: [&str; 2] = ["registry", "config_path"];

/// Checks that the pause image is the one that kubeadm pulls.
pub(super) fn check_sandbox_image(checker: &mut Checker) {
    const CHECK: &str = "sandbox-image";

    let section = checker.config.cri(IMAGES_PLUGIN);
    let desired = checker.desired;
    let node = section.get(&SANDBOX_KEYS);
    let built_in = upstream_pause_image(checker.release.pause_tag());
    let current = section.string(&SANDBOX_KEYS).unwrap_or(&built_in);

    match desired.pause_image(current) {
        PauseImage::Unknown => {
            let reason =
                format!("the pause image of Kubernetes 1.{} is unknown here", desired.kubernetes_minor);
            checker.outcome.report.not_applicable(CHECK, reason).fix("set it: cluster.runtime.pause");
        }
        PauseImage::Mirrored => {
            let finding = checker.warn(
                CHECK,
                "it comes from a mirror and is kept, but kubeadm pulls from upstream",
                node,
            );
            finding.want = desired.pause_tag().map(|tag| format!("pause:{tag}"));
            finding.fix("set cluster.image_repository, or cluster.runtime.pause").severity = Severity::Low;
        }
        PauseImage::Required(image) if image != current => {
            let reason = "kubeadm pulls another one: pods may wait for an image that is not mirrored, and the kubelet may delete it";
            checker
                .require(CHECK, reason, IMAGES_PLUGIN, &SANDBOX_KEYS, &quoted(&image))
                .reference("kubernetes/kubeadm#3146");
            checker.outcome.new_pause_image = Some(image);
        }
        PauseImage::Required(image) => match checker.place(IMAGES_PLUGIN, &SANDBOX_KEYS) {
            Ok(path) if node.is_none() && !checker.outcome.is_legacy => {
                let reason = "it is right only by containerd's default, which changes between releases";
                checker
                    .fixable(Status::Warn, CHECK, reason, None, Edit::Set(path, quoted(&image)))
                    .want(image);
            }
            _ => {
                checker.pass(CHECK, "it is the one kubeadm pulls", node);
            }
        },
    }
}

/// Checks that registries are not configured both by `config_path` and by the deprecated tables. Credentials
/// in `configs` may be combined with `config_path` (`ValidateImageConfig` in containerd).
pub(super) fn check_registry(checker: &mut Checker) {
    const CHECK: &str = "registry";

    let section = checker.config.cri(IMAGES_PLUGIN);
    let release = checker.release;
    let tls = tls_table(section);
    let exclusive_table = exclusive_table(section, release);

    // containerd/containerd#12612
    let has_default_path =
        release.is_same_minor(Release::new(2, 2)) && release.patch.is_some_and(|patch| patch < 2);
    match (section.string(&CONFIG_PATH_KEYS), exclusive_table) {
        (Some(path), Some(table)) if !path.is_empty() => {
            checker
                .fail(
                    CHECK,
                    "mirrors, and in 1.x configs.*.tls, exclude config_path: the CRI plugin does not load",
                    Some(table),
                )
                .fix("move them to hosts.toml files below config_path, then remove them")
                .reference("https://github.com/containerd/containerd/blob/main/docs/cri/registry.md");
        }
        (None, Some(table)) if has_default_path => {
            let reason = "mirrors exclude the config_path that 2.2.0 and 2.2.1 have by default: the CRI plugin does not load";
            checker
                .fail(CHECK, reason, Some(table))
                .fix("install 2.2.2, or move them to hosts.toml files")
                .reference("containerd/containerd#12612");
        }
        _ if tls.is_some() && release.major >= 2 => {
            let finding = checker.warn(
                CHECK,
                "containerd 2.x ignores configs.*.tls: pulls from this registry may fail",
                tls,
            );
            finding.fix("move the certificates or skip_verify to the registry's hosts.toml");
        }
        (_, Some(table)) => {
            let reason =
                "mirrors and configs here are deprecated since 1.5, and need a restart at every change";
            checker
                .warn(CHECK, reason, Some(table))
                .fix("set config_path = \"/etc/containerd/certs.d\" and write hosts.toml files there");
        }
        (_, None) => {
            checker.pass(CHECK, "registries are configured in one place", section.get(&CONFIG_PATH_KEYS));
        }
    }
}

fn tls_table(section: &Node) -> Option<&Node> {
    section.children(&["registry", "configs"]).iter().find_map(|(_, host)| host.get(&["tls"]))
}

/// Returns the deprecated table that excludes `config_path`, if there is one.
fn exclusive_table(section: &Node, release: Release) -> Option<&Node> {
    let mirrors = section.get(&["registry", "mirrors"]).filter(|table| !table.entries.is_empty());
    mirrors.or(tls_table(section).filter(|_| release.major < 2))
}

/// Returns the first directory of `config_path`, or the usual one.
pub(super) fn registry_dir(config: &Config) -> &str {
    let path = config.cri(IMAGES_PLUGIN).string(&CONFIG_PATH_KEYS).unwrap_or_default();
    path.split(':').find(|directory| directory.starts_with('/')).unwrap_or(DEFAULT_REGISTRY_DIR)
}

/// Checks that containerd reads the hosts.toml files of `cluster.registry_mirrors`.
pub(super) fn check_mirror_path(checker: &mut Checker) {
    const CHECK: &str = "registry-mirror";

    if !checker.desired.has_hosts_files() {
        return;
    }

    let section = checker.config.cri(IMAGES_PLUGIN);
    let directory = registry_dir(checker.config);

    // Since 2.1, the transfer service pulls, and takes a list of directories for one name.
    let reads_list = checker.release < Release::new(2, 1) || section.is_true(&["use_local_image_pull"]);
    let is_read =
        |path: &str| path == directory || (reads_list && path.split(':').any(|item| item == directory));

    if let Some(table) = exclusive_table(section, checker.release) {
        checker
            .fail(CHECK, "with this table, containerd cannot read cluster.registry_mirrors", Some(table))
            .fix("move its mirrors to the platform document, then remove it");
    } else if !section.string(&CONFIG_PATH_KEYS).is_some_and(is_read) {
        let reason = "containerd does not read the directory of the mirrors";
        checker.require(CHECK, reason, IMAGES_PLUGIN, &CONFIG_PATH_KEYS, &quoted(directory));
    }
}

/// Checks that the CRI's snapshotter exists.
pub(super) fn check_snapshotter(checker: &mut Checker) {
    const CHECK: &str = "snapshotter";

    let config = checker.config;
    let release = checker.release;
    let section = config.cri(IMAGES_PLUGIN);
    let name = section.string(&["snapshotter"]).unwrap_or("overlayfs");
    let node = section.get(&["snapshotter"]);
    let plugin = format!("io.containerd.snapshotter.v1.{name}");
    if let Some((list, _)) = config.disabling_entry(&plugin) {
        checker.fail(
            CHECK,
            &format!("the CRI plugin does not load: its snapshotter {name} is disabled"),
            Some(list),
        );
        return;
    }

    let proxy_type = config.daemon.string(&["proxy_plugins", name, "type"]);
    let has_setting = |key| {
        [plugin.as_str(), name]
            .iter()
            .any(|section| config.plugins.nonempty_string(&[section, key]).is_some())
    };
    let is_proxy = matches!(proxy_type, Some("snapshot" | "io.containerd.snapshotter.v1"));
    if is_proxy || matches!(name, "overlayfs" | "native") {
        return;
    }

    let is_built_in = match name {
        "btrfs" | "zfs" => true,
        "devmapper" => has_setting("pool_name"),
        "aufs" => release.major < 2,
        "blockfile" => release >= Release::new(1, 7) && has_setting("scratch_file"),
        "erofs" => release >= Release::new(2, 1),
        _ => false,
    };

    if is_built_in {
        checker
            .warn(
                CHECK,
                "the CRI plugin loads only if this snapshotter finds its file system or device",
                node,
            )
            .fix("check it with `ctr plugins ls`");
    } else {
        let finding =
            checker.fail(CHECK, "the CRI plugin does not load: no such snapshotter is configured", node);
        finding.fix("configure it, or add it to proxy_plugins, or remove the line");
    }
}
