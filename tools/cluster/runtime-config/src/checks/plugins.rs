//! Checks the names of plugins, and that the CRI and what it needs are enabled.

use records::Status;

use super::{Checker, Edit};
use crate::config::{CRI_SHORT_NAME, GRPC_PLUGIN, IMAGES_PLUGIN, Node, PLUGIN_LISTS, RUNTIME_PLUGIN};
use crate::release::Release;
use crate::toml_text::dotted_key;

const PREFIX: &str = "io.containerd.";
/// The plugins without which the CRI does not load. Each was disabled in turn, in 1.6 and 2.3.
const DEPENDENCIES: [&str; 15] = [
    "content.v1.content",
    "differ.v1.walking",
    "event.v1.exchange",
    "gc.v1.scheduler",
    "metadata.v1.bolt",
    "runtime.v2.task",
    "service.v1.containers-service",
    "service.v1.content-service",
    "service.v1.diff-service",
    "service.v1.images-service",
    "service.v1.introspection-service",
    "service.v1.namespaces-service",
    "service.v1.snapshots-service",
    "service.v1.tasks-service",
    "lease.v1.manager",
];
const DEPENDENCIES_OF_1_6: [&str; 2] = ["runtime.v1.linux", "service.v1.leases-service"];
const DEPENDENCIES_OF_2_3: [&str; 8] = [
    "mount-manager.v1.bolt",
    "podsandbox.controller.v1.podsandbox",
    "sandbox.controller.v1.shim",
    "sandbox.store.v1.local",
    "server.v1.grpc",
    "shim.v1.manager",
    "transfer.v1.local",
    "warning.v1.deprecations",
];
/// The plugins that 2.0 removed or renamed.
const REMOVED_PLUGINS: [&str; 4] =
    ["runtime.v1.linux", "snapshotter.v1.aufs", "internal.v1.restart", "monitor.v1.cgroups"];

pub(super) fn check(checker: &mut Checker) {
    check_cri_enabled(checker);
    check_names(checker);
    check_required(checker);
}

fn check_cri_enabled(checker: &mut Checker) {
    const CHECK: &str = "cri-enabled";

    let config = checker.config;
    let release = checker.release;
    let plugins: &[&str] =
        if release.major < 2 { &[GRPC_PLUGIN] } else { &[GRPC_PLUGIN, RUNTIME_PLUGIN, IMAGES_PLUGIN] };
    let mut entries: Vec<_> = plugins.iter().filter_map(|plugin| config.disabling_entry(plugin)).collect();

    // In a list that must have full names, the short name `cri` keeps containerd from starting.
    entries.extend(
        config
            .listed_plugins("disabled_plugins")
            .into_iter()
            .filter(|(list, name)| *name == CRI_SHORT_NAME && !config.has_short_names(list)),
    );

    for (list, name) in &entries {
        let reason = "the kubelet finds no runtime: Docker's package ships it disabled";
        let finding = if list.file == 0 {
            checker.fixable(
                Status::Fail,
                CHECK,
                reason,
                Some(list),
                Edit::Remove(list.path.clone(), (*name).to_owned()),
            )
        } else {
            checker
                .fail(CHECK, "it disables the CRI plugin: lists of all files are merged", Some(list))
                .fix("remove it from the list")
        };
        finding.want(format!("without {name}"));
    }

    let of_release: &[&str] = if release < Release::new(1, 7) {
        &DEPENDENCIES_OF_1_6
    } else if release >= Release::new(2, 3) {
        &DEPENDENCIES_OF_2_3
    } else {
        &[]
    };

    let dependencies = DEPENDENCIES.iter().chain(of_release);
    let dependencies: Vec<_> =
        dependencies.filter_map(|name| config.disabling_entry(&format!("{PREFIX}{name}"))).collect();
    for (list, name) in &dependencies {
        checker
            .fail(CHECK, &format!("the CRI plugin does not load without {name}"), Some(list))
            .fix("remove it from the list");
    }

    if entries.is_empty() && dependencies.is_empty() {
        checker.pass(CHECK, "the kubelet finds its runtime", config.documents[0].get(&["disabled_plugins"]));
    }
}

fn is_full_name(name: &str) -> bool {
    name.starts_with(PREFIX) && name.split('.').count() >= 4
}

/// Checks that plugins have their full names. 1.x insists on them everywhere; 2.x only on a dot in the lists.
fn check_names(checker: &mut Checker) {
    let config = checker.config;
    let is_1 = checker.release.major < 2;
    let mut names: Vec<(&Node, &str)> = Vec::new();
    if is_1 && config.version > 1 {
        let sections = config.documents.iter().flat_map(|document| document.children(&["plugins"]));
        names.extend(sections.map(|(name, section)| (section, name.as_str())));
    }

    let listed = PLUGIN_LISTS.into_iter().flat_map(|list| config.listed_plugins(list));
    // `check_cri_enabled` reports and removes a disabled `cri`.
    let is_disabled_cri =
        |list: &Node, name: &str| name == CRI_SHORT_NAME && list.path == ["disabled_plugins"];
    names.extend(listed.filter(|(list, name)| !config.has_short_names(list) && !is_disabled_cri(list, name)));

    for (node, name) in names {
        let is_accepted = if is_1 { is_full_name(name) } else { name.contains('.') };
        if !is_accepted {
            let reason = format!("containerd does not start: {name} is not a full plugin name");
            checker
                .fail("plugin-name", &reason, Some(node))
                .fix("write it as io.containerd.KIND.vN.NAME, or remove it");
        }
    }
}

fn check_required(checker: &mut Checker) {
    let config = checker.config;
    let is_1 = checker.release.major < 2;
    for (list, name) in config.listed_plugins("required_plugins") {
        let is_unknown = if is_1 {
            [RUNTIME_PLUGIN, IMAGES_PLUGIN].contains(&name)
        } else {
            name.strip_prefix(PREFIX).is_some_and(|name| REMOVED_PLUGINS.contains(&name))
        };
        if is_unknown || config.disabling_entry(name).is_some() {
            let state = if is_unknown { "this release does not have" } else { "is disabled" };
            let reason = format!("containerd does not start: it requires {name}, which {state}");
            checker.fail("plugin-name", &reason, Some(list)).fix("remove it from the list");
        }
    }
}

/// Warns of the CRI's sections in config.toml that have no effect.
pub(super) fn check_ignored_sections(checker: &mut Checker) {
    let config = checker.config;
    let Some(plugins) = config.documents[0].get(&["plugins"]) else { return };
    let moved =
        ["sandbox_image", "containerd", "cni", "registry"].map(|key| plugins.get(&[GRPC_PLUGIN, key]));

    // Without quotes, a full name is a table named `io`.
    let whole = [RUNTIME_PLUGIN, IMAGES_PLUGIN, CRI_SHORT_NAME, "io"].map(|name| plugins.get(&[name]));
    for section in moved.into_iter().chain(whole).flatten() {
        let is_empty = section.value.is_none() && section.entries.is_empty();
        if !is_empty && !config.is_in_effect(section) {
            let reason = format!(
                "containerd {} ignores it in this file, or another section replaces it",
                checker.release
            );
            checker
                .warn("section-ignored", &reason, Some(section))
                .current(dotted_key(&section.keys()))
                .fix("move what is needed to the section of this version")
                .reference("kubernetes/website#48976");
        }
    }
}
