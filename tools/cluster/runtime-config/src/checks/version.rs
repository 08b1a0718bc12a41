//! Checks containerd's release, and the config version of config.toml.

use node::ContainerdSupport;
use records::{Severity, Status};

use super::{Checker, Edit};
use crate::config::{
    CRI_SHORT_NAME, Config, GRPC_PLUGIN, IMAGES_PLUGIN, Node, PLUGIN_LISTS, RUNTIME_PLUGIN, SERVER_KEYS,
};

const CHECK: &str = "version";
const MIGRATE_HINT: &str = "`containerd config migrate`";

pub(super) fn check(checker: &mut Checker, has_file: bool) {
    check_release(checker);
    let config = checker.config;
    let release = checker.release;
    let newest = release.newest_config_version();
    let node = config.documents[0].get(&["version"]);

    match config.files[0].version() {
        _ if !has_file => {
            let reason = "without a file, containerd uses its defaults, which do not fit Kubernetes";
            set_version(checker, Status::Fail, reason, newest);
        }
        Some(version) if version > newest => {
            let (status, reason) = if release.refuses_newer_config_version() {
                (
                    Status::Fail,
                    format!("containerd {release} does not start with it: it reads versions up to {newest}"),
                )
            } else if has_ignored_cri_section(config) {
                (
                    Status::Fail,
                    "this containerd does not know the version, and silently ignores its sections".to_owned(),
                )
            } else {
                (Status::Warn, "this containerd reads it as version 2; later patches refuse it".to_owned())
            };
            set_version(checker, status, &reason, newest).reference("containerd/containerd#7319");
        }
        Some(version) if version == newest => {
            checker.pass(CHECK, "containerd reads it as intended", node);
        }
        Some(2..) => {
            let finding =
                checker.warn(CHECK, &format!("containerd {release} translates it at every start"), node);
            finding.want(newest.to_string()).fix(MIGRATE_HINT).severity = Severity::Low;
        }
        _ => match find_short_name(&config.documents[0]) {
            Some(node) => check_version_1(checker, node),
            None => check_missing_version(checker),
        },
    }
}

/// Checks that Kubernetes supports the containerd release, and that it is the platform's.
fn check_release(checker: &mut Checker) {
    let release = checker.release;
    let minor = checker.desired.kubernetes_minor;
    let report = &mut checker.outcome.report;
    let support = ContainerdSupport::of(release.major.into(), minor.into());
    let finding = if support == ContainerdSupport::Removed {
        let reason = format!("the kubelet of Kubernetes 1.{minor} needs containerd 2.0 or newer");
        report.fail("release", reason).fix("install containerd 2.x")
    } else if support == ContainerdSupport::Deprecated {
        report.warn("release", ContainerdSupport::DEPRECATION).fix("install containerd 2.x")
    } else if let Some(planned) =
        checker.desired.platform_release.filter(|planned| !planned.is_same_minor(release))
    {
        report.warn("release", "not the containerd version of the platform").want(planned.to_string())
    } else {
        report.pass("release", "supported by Kubernetes")
    };
    finding.current(release.to_string());
}

/// Returns a section or list with a short plugin name. `cri` in `disabled_plugins` does not count: Docker's
/// package ships that line, and it is removed.
fn find_short_name(document: &Node) -> Option<&Node> {
    let sections = document.children(&["plugins"]).iter().filter(|(name, _)| !name.contains('.'));
    let lists = PLUGIN_LISTS.into_iter().filter_map(|key| {
        let is_short =
            |name: &&str| !name.contains('.') && (*name != CRI_SHORT_NAME || key != "disabled_plugins");
        document.get(&[key]).filter(|list| list.strings().iter().any(is_short))
    });
    sections.map(|(_, section)| section).chain(lists).next()
}

fn check_version_1(checker: &mut Checker, node: &Node) {
    checker.outcome.is_legacy = true;
    let release = checker.release;
    let section = checker.config.documents[0].get(&["plugins", CRI_SHORT_NAME]);

    if section.is_some() && release.major >= 2 && !release.migrates_each_file() {
        let reason = "version 1: containerd 2.0 to 2.2 start with it, but ignore its sections";
        checker
            .fail(CHECK, reason, section)
            .fix("`containerd config migrate` of 2.3, or move the file away and apply");
    } else {
        let finding = checker.warn(CHECK, "version 1, which containerd migrates at every start", Some(node));
        finding.want(release.newest_config_version().to_string()).fix(MIGRATE_HINT).severity = Severity::Low;
    }
}

/// Handles a file with full plugin names that declares no version, or version 1.
fn check_missing_version(checker: &mut Checker) {
    let config = checker.config;
    let newest = checker.release.newest_config_version();
    let document = &config.documents[0];
    let has_new_sections =
        [RUNTIME_PLUGIN, IMAGES_PLUGIN].iter().any(|name| document.get(&["plugins", name]).is_some());
    let has_old_keys = document
        .children(&["plugins", GRPC_PLUGIN])
        .iter()
        .any(|(key, _)| !SERVER_KEYS.contains(&key.as_str()));

    let has_sections = !document.children(&["plugins"]).is_empty();
    // Version 4 ignores these tables, which the others have.
    let has_server_tables =
        ["grpc", "ttrpc", "metrics", "debug"].iter().any(|key| document.get(&[key]).is_some());
    let version = if has_old_keys || (has_sections && !has_new_sections) {
        2
    } else if has_server_tables {
        newest.min(3)
    } else {
        newest
    };

    if has_ignored_cri_section(config) {
        let reason = "without it, containerd assumes version 1 and ignores sections with current names";
        set_version(checker, Status::Fail, reason, version);
    } else {
        set_version(
            checker,
            Status::Warn,
            "without it, containerd assumes the deprecated version 1",
            version,
        );
    }
}

fn has_ignored_cri_section(config: &Config) -> bool {
    let sections =
        [GRPC_PLUGIN, RUNTIME_PLUGIN, IMAGES_PLUGIN].map(|name| config.documents[0].get(&["plugins", name]));
    sections.into_iter().flatten().any(|section| !section.entries.is_empty() && !config.is_in_effect(section))
}

fn set_version<'c>(
    checker: &'c mut Checker,
    status: Status,
    reason: &str,
    version: i64,
) -> &'c mut records::Finding {
    let node = checker.config.documents[0].get(&["version"]);
    checker
        .fixable(status, CHECK, reason, node, Edit::SetVersion(version))
        .want(format!("version = {version}"))
}
