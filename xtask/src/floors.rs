//! Who may use whom, and what every crate must have.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::workspace::{Package, Workspace};
use crate::{Report, test_targets, words};

/// Foreign crates that have one home.
const HOMES: &[(&str, &[&str])] = &[
    ("reqwest", &["http-client"]),
    ("rusqlite", &["database", "hook-recv"]),
    ("tokio-postgres", &["database"]),
    ("mysql_async", &["database"]),
    (
        "flate2",
        &[
            "database",
            "text-input",
            "nifi",
            "image-packages",
            "oci",
            "vulndb-build",
            "zabbix",
            "elastic",
            "fluent",
            "imagebuilder-render",
        ],
    ),
    ("rdkafka", &["kafka"]),
    ("rustls", &["probe", "http-client", "x509", "database", "mongo", "fluent-in", "fluent-out", "listen-options"]),
    ("x509-parser", &["x509"]),
    ("saphyr-parser", &["yaml", "yaml-edit"]),
    ("toml_edit", &["runtime-config", "advisories", "image-packages"]),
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
            "fluent",
        ],
    ),
    ("jiff", &["record-clean", "event-windows", "pipeline"]),
    ("object", &["image-packages"]),
    ("rawzip", &["image-packages"]),
    ("parquet", &["lake"]),
    ("regex", &["pipeline", "record-clean", "log-lines", "log-parse", "ssm-params", "tag-watch"]),
    ("foldhash", &["event-windows", "lake-query"]),
    ("jaq-core", &["jq"]),
    ("jaq-json", &["jq"]),
    ("jaq-std", &["jq"]),
    ("jsonschema", &["record-clean"]),
    ("zip", &["nifi", "vulndb-build"]),
    ("cvss", &["advisories"]),
    ("zstd", &["text-input", "oci", "fluent"]),
    ("datafusion", &["lake-query"]),
    ("roxmltree", &["nifi", "xml"]),
];

/// Commands that a plain `cargo build` leaves out.
const DEAR: &[&str] = &["lake-query"];

/// The folders of `lib/`, and those whose crates each may use beside its own; `foundation` is for all.
const FLOORS: &[(&str, &[&str])] = &[
    ("foundation", &[]),
    ("records", &[]),
    ("formats", &["records"]),
    ("documents", &["records", "formats"]),
    ("clients", &["records", "formats"]),
    ("logic", &["records", "formats", "documents", "clients"]),
    ("command-line", &["records", "formats", "documents", "clients"]),
];

/// Lists every breach of the house's rules.
pub(crate) fn check(workspace: &Workspace) -> Report {
    let mut breaches = Vec::new();
    for package in &workspace.packages {
        let mut say = |what: String| breaches.push(format!("{}: {what}", package.name));
        floor(package, workspace, &mut say);
        test_targets::check(package, &mut say);
        if package.is_default == DEAR.contains(&package.name.as_str()) {
            say("default-members in Cargo.toml and the dear ones in xtask disagree about it".into());
        }
        if package.name == "cli" {
            for area in area_records(package, workspace) {
                say(format!("depends on {area}, so a new field there rebuilds every command"));
            }
        }
        if package.name != "kafka"
            && package.name != "xtask"
            && holds(&package.folder.join("src"), "(unsafe_code")
        {
            say("has unsafe code, which only kafka may, where it speaks C".into());
        }
        if package.is_tool() {
            tool(package, workspace, &mut say);
        } else if package.library_folder().is_some() && !opens_with_header(&package.folder.join("src/lib.rs"))
        {
            say("src/lib.rs has no `//!` header".into());
        }
    }
    test_targets::check_fuzz(workspace, &mut |what| breaches.push(format!("fuzz-check: {what}")));
    let well = breaches.is_empty();
    if well {
        breaches.push(format!("{} crates keep to their floors", workspace.packages.len()));
    }
    Report { lines: breaches, well }
}

/// A crate uses only crates of its own folder and of those below; foreign crates stay in their homes.
fn floor(package: &Package, workspace: &Workspace, say: &mut impl FnMut(String)) {
    let Some(folder) = package.library_folder() else { return foreign(package, say) };
    let Some((_, below)) = FLOORS.iter().find(|(name, _)| *name == folder) else {
        return say(format!("lib/{folder} is none of the folders of lib/"));
    };
    for used in &package.uses {
        let other = workspace.packages.iter().find(|p| p.name == *used).and_then(Package::library_folder);
        match other {
            // What we work out stands side by side.
            Some("logic") if folder == "logic" => say(format!("uses {used}, which is logic too")),
            Some(other) if other != folder && other != "foundation" && !below.contains(&other) => {
                say(format!("in lib/{folder}, but uses {used} of lib/{other}"));
            }
            _ => {}
        }
        if used == "clap" && folder != "command-line" {
            say("uses clap, which is for commands".into());
        }
    }
    foreign(package, say);
}

/// Lists the crates of `lib/records` that a package depends on, directly or not.
fn area_records<'a>(package: &Package, workspace: &'a Workspace) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    for used in workspace.packages.iter().filter(|other| package.uses.contains(&other.name)) {
        if used.library_folder() == Some("records") {
            found.insert(used.name.as_str());
        }
        found.extend(area_records(used, workspace));
    }
    found
}

fn foreign(package: &Package, say: &mut impl FnMut(String)) {
    // It mirrors the dependencies of the fuzz targets.
    if package.name == "fuzz-check" {
        return;
    }
    for (foreign, homes) in HOMES {
        if package.uses.iter().any(|used| used == foreign) && !homes.contains(&package.name.as_str()) {
            say(format!("uses {foreign}, which lives in {}", homes.join(" or ")));
        }
    }
}

/// A command has a one-line job, a header, a man page, recorded runs, and no library.
fn tool(package: &Package, workspace: &Workspace, say: &mut impl FnMut(String)) {
    if package.description.is_empty() {
        say("no description".into());
    }
    if package.description.contains(" and ") {
        say("its description has an \"and\": is it one job?".into());
    }
    if package.has_lib {
        say("has a library target; what others need belongs in lib/".into());
    }
    if !opens_with_header(&package.folder.join("src/main.rs")) {
        say("src/main.rs has no `//!` header".into());
    }
    if !workspace.root.join("man").join(format!("{}.1", package.name)).exists() {
        say("no man page: `cargo xtask man`".into());
    }
    let runs = fs::read_dir(package.folder.join("tests/cmd")).into_iter().flatten().flatten();
    let runs = runs.filter(|run| run.path().extension().is_some_and(|ending| ending == "toml")).count();
    if runs < 3 {
        say(format!("{runs} recorded runs in tests/cmd; at least a yes, a no and an invalid"));
    }
    if judges_by_hand(&package.folder.join("src")) {
        say("makes a status of findings itself; `out.findings(…)` does".into());
    }
    words::check(package, workspace, say);
}

/// Whether a command looks for failed findings alone: what is unknown would pass.
fn judges_by_hand(folder: &Path) -> bool {
    ["status != Status::Fail", "status != records::Status::Fail"].iter().any(|words| holds(folder, words))
}

/// Whether a source below the folder has the words.
fn holds(folder: &Path, words: &str) -> bool {
    fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| {
        let path = entry.path();
        path.is_dir() && holds(&path, words)
            || fs::read_to_string(&path).is_ok_and(|text| text.contains(words))
    })
}

fn opens_with_header(source: &Path) -> bool {
    fs::read_to_string(source).is_ok_and(|text| text.starts_with("//!"))
}
