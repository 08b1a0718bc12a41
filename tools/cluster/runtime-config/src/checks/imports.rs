//! Judges each imported file. It runs last, since a file fails if another check failed because of it.

use records::Status;

use super::Checker;
use crate::config::imports::is_relative_to_working_directory;
use crate::config::{CRI_SHORT_NAME, ConfigFile, GRPC_PLUGIN};
use crate::toml_text::ParseError;

const CHECK: &str = "import";

pub(super) fn check(checker: &mut Checker) {
    let config = checker.config;
    for index in 1..config.files.len() {
        check_file(checker, index);
    }

    let release = checker.release;
    let lists = config.documents.iter().filter_map(|document| document.get(&["imports"]));
    for list in lists.filter(|list| {
        list.strings().iter().any(|pattern| is_relative_to_working_directory(pattern, release))
    }) {
        let reason =
            "this containerd looks for a relative pattern in its working directory, and so imports nothing";
        checker.warn(CHECK, reason, Some(list)).fix("write an absolute path");
    }

    for import in &config.broken_imports {
        if let Some(ParseError { line, reason }) = &import.error {
            checker
                .fail(CHECK, &format!("containerd does not start with it: {reason}"), None)
                .file(&import.path)
                .line(*line);
        } else {
            let list = config.documents[import.parent].get(&["imports"]);
            checker
                .fail(CHECK, "containerd does not start: the imported file is missing", list)
                .want(&import.path);
        }
    }
}

fn check_file(checker: &mut Checker, index: usize) {
    let config = checker.config;
    let release = checker.release;
    let file = &config.files[index];
    let document = &config.documents[index];
    let mut findings = checker.outcome.report.findings.iter().map(|item| &item.finding);
    let failure = findings
        .find(|finding| finding.status == Status::Fail && finding.file.as_ref() == Some(&file.path))
        .cloned();

    // 2.3 takes the first version that it finds for that of config.toml.
    let root_version = config.files.iter().find_map(ConfigFile::version).unwrap_or(1);
    let version = file.version().unwrap_or(1);
    let section = [GRPC_PLUGIN, CRI_SHORT_NAME].into_iter().find_map(|name| document.get(&["plugins", name]));
    let is_replacing = section
        .is_some_and(|section| release.major < 2 && config.documents[0].get(&section.keys()).is_some());
    let is_last_version = config.files[index + 1..].iter().all(|later| later.version().is_none());

    if version > release.newest_config_version() && release.refuses_newer_config_version() && is_last_version
    {
        let reason = format!("containerd {release} does not start: it does not read this version");
        checker.fail(CHECK, &reason, document.get(&["version"])).want(root_version.to_string());
    } else if version > root_version && release.major >= 2 && !release.accepts_higher_import() {
        // Before 2.3 it decides whether the sections of version 2 are migrated.
        let has_old_section = config.documents[0].get(&["plugins", GRPC_PLUGIN]).is_some();
        let status = if release.migrates_each_file() || (root_version == 2 && has_old_section) {
            Status::Fail
        } else {
            Status::Warn
        };
        let reason = format!(
            "its version is higher than config.toml's {root_version}: containerd refuses it, or loses settings"
        );
        let finding = checker.report(status, CHECK, &reason, document.get(&["version"]));
        finding.want(root_version.to_string()).reference("containerd/containerd#12891");
    } else if is_replacing {
        let status = if failure.is_some() { Status::Fail } else { Status::Warn };
        let finding =
            checker.report(status, CHECK, "its section replaces the whole section of config.toml", section);
        finding.fix("move it into config.toml").reference("containerd/containerd#5837");
    } else if let Some(failure) = failure {
        let finding = checker.fail(
            CHECK,
            &format!("it is read after config.toml, and fails the check {}", failure.check),
            None,
        );
        finding.file(&file.path);
        finding.line = failure.line;
        finding.current = failure.current;
        finding.want = failure.want;
        finding.fix = failure.fix;
    } else {
        checker.pass(CHECK, "it changes nothing that Kubernetes needs", None).file(&file.path);
    }
}
