//! Workspace lints: the dependency layers of `lib/`, restricted third-party crates, and the rules for every
//! crate.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::workspace::{Package, Workspace};
use crate::{Report, Result, budget, naming, test_targets};

/// Third-party crates, and the only workspace crates that may depend on each.
const RESTRICTED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("reqwest", &["http-client"]),
    ("rusqlite", &["database", "hook-recv"]),
    ("tokio-postgres", &["database"]),
    ("mysql_async", &["database"]),
    (
        "flate2",
        &[
            "database",
            "files",
            "lake",
            "log-tail",
            "nifi",
            "app-files",
            "image-packages",
            "oci",
            "vulndb-build",
            "zabbix",
            "elastic",
            "log-formats",
            "imagebuilder-render",
            "img-build",
            "img-push",
        ],
    ),
    ("mongodb", &["mongo"]),
    ("rdkafka", &["kafka"]),
    ("redis", &["nosql-put"]),
    (
        "rustls",
        &[
            "connection",
            "http-client",
            "pki",
            "database",
            "nosql-put",
            "fluent-in",
            "fluent-out",
            "listen-options",
            "redfish-metrics",
        ],
    ),
    ("x509-parser", &["pki"]),
    ("saphyr-parser", &["yaml"]),
    ("toml_edit", &["runtime-config", "advisories", "image-packages", "registry"]),
    (
        "memchr",
        &[
            "ndjson",
            "message",
            "image-packages",
            "elastic",
            "log-lines",
            "log-tail",
            "log-parse",
            "kube-enrich",
            "journal-tail",
            "log-formats",
            "tabular",
            "db-extract",
            "db-capture",
            "img-push",
        ],
    ),
    ("jiff", &["values", "record-clean", "cleaner", "event-windows", "pipeline", "log-lines", "bareplane"]),
    ("object", &["image-packages"]),
    ("rawzip", &["image-packages", "app-files", "img-push"]),
    ("parquet", &["lake", "tabular"]),
    ("regex", &["pipeline", "cleaner", "log-lines", "log-formats", "log-parse", "ssm-params", "tag-watch"]),
    ("foldhash", &["change-merge", "event-windows", "lake", "lake-query"]),
    ("jaq-core", &["jq"]),
    ("jaq-json", &["jq"]),
    ("jaq-std", &["jq"]),
    ("jsonschema", &["cleaner"]),
    ("zip", &["nifi", "vulndb-build", "log-tail"]),
    ("cvss", &["advisories"]),
    ("zstd", &["files", "lake", "oci", "log-formats", "log-tail", "image-packages", "img-push"]),
    ("datafusion", &["lake-query"]),
    ("roxmltree", &["nifi", "xml"]),
];

/// Commands that a plain `cargo build` leaves out.
const NON_DEFAULT_COMMANDS: &[&str] = &["lake-query"];

/// The layers, which are the directories of `lib/`, and the other layers that each may depend on. Every layer
/// may depend on `foundation`.
const LAYERS: &[(&str, &[&str])] = &[
    ("foundation", &[]),
    ("records", &[]),
    ("formats", &["records"]),
    ("documents", &["records", "formats"]),
    ("clients", &["records", "formats"]),
    ("logic", &["records", "formats", "documents", "clients"]),
    ("command-line", &["records", "formats", "documents", "clients", "logic"]),
];

/// Lists every violation of the workspace's rules.
pub(crate) fn check(workspace: &Workspace) -> Result<Report> {
    let mut violations = budget::check(workspace)?;
    for package in &workspace.packages {
        let mut report = |message: String| violations.push(format!("{}: {message}", package.name));
        check_layers(package, workspace, &mut report);
        test_targets::check(package, &mut report);
        if package.is_default == NON_DEFAULT_COMMANDS.contains(&package.name.as_str()) {
            report("default-members in Cargo.toml and NON_DEFAULT_COMMANDS disagree".into());
        }
        if package.name == "cli" {
            for area in record_crate_dependencies(package, workspace) {
                report(format!("depends on {area}, so a new field there rebuilds every command"));
            }
        }

        if !["ipmi", "kafka", "log-tail", "mongo", "ndjson", "xtask"].contains(&package.name.as_str())
            && any_file_contains(&package.directory.join("src"), "(unsafe_code")
        {
            report(
                "has unsafe code, which only ipmi, kafka, log-tail and mongo may have, for their C interfaces, and ndjson, for SIMD".into(),
            );
        }
        if package.is_tool() {
            check_command(package, workspace, &mut report);
        } else if package.layer().is_some() || package.command().is_some() {
            check_library(package, workspace, &mut report);
        }
    }

    test_targets::check_fuzz(workspace, &mut |message| violations.push(format!("fuzz-check: {message}")));
    let release = format!("\nRELEASE={}\n", env!("CARGO_PKG_VERSION"));
    if !fs::read_to_string(workspace.root.join("scripts/lib/common.sh"))
        .is_ok_and(|text| text.contains(&release))
    {
        violations.push("scripts/lib/common.sh: RELEASE is not the version in Cargo.toml".to_owned());
    }

    let is_success = violations.is_empty();
    if is_success {
        violations.push(format!("{} crates follow the rules", workspace.packages.len()));
    }
    Ok(Report { lines: violations, is_success })
}

/// Checks that a library depends only on its own layer and the allowed ones, and that restricted dependencies
/// are respected.
fn check_layers(package: &Package, workspace: &Workspace, report: &mut impl FnMut(String)) {
    let Some(layer) = package.layer() else { return check_restricted_dependencies(package, report) };
    let Some((_, allowed_layers)) = LAYERS.iter().find(|(name, _)| *name == layer) else {
        return report(format!("lib/{layer} is none of the folders of lib/"));
    };

    for dependency in &package.dependencies {
        let dependency_layer =
            workspace.packages.iter().find(|p| p.name == *dependency).and_then(Package::layer);
        match dependency_layer {
            Some(dependency_layer)
                if dependency_layer != layer
                    && dependency_layer != "foundation"
                    && !allowed_layers.contains(&dependency_layer) =>
            {
                report(format!("in lib/{layer}, but uses {dependency} of lib/{dependency_layer}"));
            }
            _ => {}
        }

        if dependency == "clap" && layer != "command-line" {
            report("uses clap, which is for commands".into());
        }
    }

    check_restricted_dependencies(package, report);
}

/// Checks that a library has a header, and that one beside a command has no other user than that and the fuzz targets.
fn check_library(package: &Package, workspace: &Workspace, report: &mut impl FnMut(String)) {
    if !opens_with_header(&package.directory.join("src/lib.rs")) {
        report("src/lib.rs has no `//!` header".into());
    }

    let Some(command) = package.command() else { return };
    for user in &workspace.packages {
        let is_allowed = user.name == command || user.name == "fuzz-check";
        if !is_allowed && user.dependencies.contains(&package.name) {
            report(format!("{} uses it too, so it belongs in lib/", user.name));
        }
    }
}

/// Lists the crates of `lib/records` that a package depends on, directly or not.
fn record_crate_dependencies<'a>(package: &Package, workspace: &'a Workspace) -> BTreeSet<&'a str> {
    let mut record_crates = BTreeSet::new();
    for dependency in
        workspace.packages.iter().filter(|candidate| package.dependencies.contains(&candidate.name))
    {
        if dependency.layer() == Some("records") {
            record_crates.insert(dependency.name.as_str());
        }
        record_crates.extend(record_crate_dependencies(dependency, workspace));
    }
    record_crates
}

fn check_restricted_dependencies(package: &Package, report: &mut impl FnMut(String)) {
    // fuzz-check mirrors the dependencies of the fuzz targets.
    if package.name == "fuzz-check" {
        return;
    }
    for (dependency, allowed_crates) in RESTRICTED_DEPENDENCIES {
        if package.dependencies.iter().any(|used| used == dependency)
            && !allowed_crates.contains(&package.name.as_str())
        {
            report(format!("uses {dependency}, which lives in {}", allowed_crates.join(" or ")));
        }
    }
}

/// Checks that a command has a single-job description, a header, a man page, recorded runs, and no library
/// target.
fn check_command(package: &Package, workspace: &Workspace, report: &mut impl FnMut(String)) {
    if package.description.is_empty() {
        report("no description".into());
    }
    if package.description.contains(" and ") {
        report("its description has an \"and\": is it one job?".into());
    }
    if package.has_lib {
        report("has a library target; what others need belongs in lib/".into());
    }

    if !opens_with_header(&package.directory.join("src/main.rs")) {
        report("src/main.rs has no `//!` header".into());
    }
    if !workspace.root.join("man").join(format!("{}.1", package.name)).exists() {
        report("no man page: `cargo xtask man`".into());
    }

    let runs = fs::read_dir(package.directory.join("tests/cmd")).into_iter().flatten().flatten();
    let runs = runs.filter(|run| run.path().extension().is_some_and(|extension| extension == "toml")).count();
    if runs < 3 {
        report(format!("{runs} recorded runs in tests/cmd; at least a yes, a no and an invalid"));
    }
    if ignores_unknown_findings(&package.directory.join("src")) {
        report("makes a status of findings itself; `out.findings(…)` does".into());
    }
    naming::check(package, workspace, report);
}

/// Whether a command derives its exit status from failed findings alone, which would let `unknown` findings
/// pass.
fn ignores_unknown_findings(directory: &Path) -> bool {
    ["status != Status::Fail", "status != records::Status::Fail"]
        .iter()
        .any(|needle| any_file_contains(directory, needle))
}

fn any_file_contains(directory: &Path, needle: &str) -> bool {
    fs::read_dir(directory).into_iter().flatten().flatten().any(|entry| {
        let path = entry.path();
        path.is_dir() && any_file_contains(&path, needle)
            || fs::read_to_string(&path).is_ok_and(|text| text.contains(needle))
    })
}

fn opens_with_header(source: &Path) -> bool {
    fs::read_to_string(source).is_ok_and(|text| text.starts_with("//!"))
}
