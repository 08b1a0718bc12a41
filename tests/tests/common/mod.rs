//! Locates the project and its commands, and builds the commands for the tests.

pub(crate) mod aws_stub;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Commands outside the workspace's default members, each built with its own features.
pub(crate) const BUILT_SEPARATELY: &[&str] = &["lake-query"];

#[derive(Debug)]
pub(crate) struct Tool {
    /// The name of the executable.
    pub(crate) name: String,
    /// The directory of the command's crate.
    pub(crate) path: PathBuf,
}

/// Returns the project's root directory, from the environment at run time. The compile-time path may be that
/// of another checkout that shares the target directory.
pub(crate) fn root() -> PathBuf {
    let tests_dir = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&tests_dir).join("..").canonicalize().expect("the project's root exists")
}

/// Builds and returns the selected commands, sorted by name: all, or those in `BAREPLANE_ONLY`, without those
/// in `BAREPLANE_SKIP`.
pub(crate) fn tools() -> Vec<Tool> {
    let selected_names = std::env::var("BAREPLANE_ONLY").ok();
    let is_selected = |name: &str| {
        selected_names
            .as_ref()
            .is_none_or(|selected_names| selected_names.split_whitespace().any(|listed| listed == name))
    };

    let mut tools = all_tools();
    tools.retain(|tool| is_selected(&tool.name));
    assert!(!tools.is_empty(), "no tools found");
    build(tools.iter().map(|tool| tool.name.as_str()));
    tools
}

pub(crate) fn flows() -> Vec<String> {
    let list = std::fs::read_to_string(root().join("scripts/flows")).expect("the list of flows exists");
    list.lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split(' ').next())
        .map(str::to_owned)
        .collect()
}

/// Returns the command that runs a flow. Those of the cluster get their help from cluster-flow, so it is in the `PATH`.
pub(crate) fn flow_command(name: &str) -> Command {
    build(["cluster-flow"].into_iter());
    let bin_dir = binary("cluster-flow").with_file_name("");
    let mut command = Command::new(root().join("scripts").join(name));
    command.env("PATH", format!("{}:{}", bin_dir.display(), std::env::var("PATH").unwrap_or_default()));
    command
}

/// Returns the commands that `BAREPLANE_SKIP` names.
fn skipped_tools() -> Vec<String> {
    std::env::var("BAREPLANE_SKIP").unwrap_or_default().split_whitespace().map(str::to_owned).collect()
}

/// Returns whether a shell script mentions a command of `BAREPLANE_SKIP`.
pub(crate) fn uses_skipped_tool(script: &str) -> bool {
    skipped_tools().iter().any(|name| mentions(script, name))
}

/// Returns whether a text contains a command's name as a whole word.
pub(crate) fn mentions(text: &str, name: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|word| word == name)
}

/// Returns all commands except those in `BAREPLANE_SKIP`, sorted by name, without building them.
pub(crate) fn all_tools() -> Vec<Tool> {
    let areas = std::fs::read_dir(root().join("tools")).expect("the folder of tools exists");
    let mut tools: Vec<_> = areas
        .flatten()
        .flat_map(|area| std::fs::read_dir(area.path()).into_iter().flatten().flatten())
        .filter(|tool| tool.path().join("Cargo.toml").exists())
        .map(|tool| Tool { name: tool.file_name().to_string_lossy().into_owned(), path: tool.path() })
        .collect();

    let skipped_names = skipped_tools();
    tools.retain(|tool| !skipped_names.contains(&tool.name));
    tools.sort_by(|a, b| a.name.cmp(&b.name));
    tools
}

/// Builds these commands so that no test runs a stale one, unless `BAREPLANE_BIN` provides them.
pub(crate) fn build<'a>(names: impl Iterator<Item = &'a str>) {
    static BUILT_COMMANDS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    if prebuilt_dir().is_some() {
        return;
    }

    let mut built_commands = BUILT_COMMANDS.lock().expect("no build panicked");
    let unbuilt_commands: Vec<_> = names.filter(|name| !built_commands.contains(*name)).collect();
    let (separate_commands, default_commands): (Vec<&str>, Vec<&str>) =
        unbuilt_commands.iter().partition(|name| BUILT_SEPARATELY.contains(name));
    if !default_commands.is_empty() {
        // `--bin` keeps the default members selected, and so their features; `--package` would not.
        cargo_build(default_commands.into_iter().flat_map(|name| ["--bin", name]));
    }

    for name in separate_commands {
        cargo_build(["--package", name]);
    }
    built_commands.extend(unbuilt_commands.into_iter().map(ToOwned::to_owned));
}

fn cargo_build<'a>(selection: impl IntoIterator<Item = &'a str>) {
    let mut cargo = Command::new(std::env::var_os("CARGO").expect("cargo runs the tests"));
    // Inherited variables of this test's package would look like a change to build scripts, and cause
    // rebuilds.
    for (name, _) in std::env::vars()
        .filter(|(name, _)| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        cargo.env_remove(name);
    }

    // The compiler keeps the real clock (tests/runner/shifted).
    cargo.env_remove("LD_PRELOAD");
    cargo.current_dir(root()).args(["build", "--quiet"]);
    cargo.arg("--target-dir").arg(bin_dir().parent().expect("target/debug has a parent"));
    cargo.args(selection);
    assert!(cargo.status().expect("cargo starts").success(), "the commands do not build");
}

/// Returns `BAREPLANE_BIN`; a relative path starts at the project's root.
fn prebuilt_dir() -> Option<PathBuf> {
    std::env::var_os("BAREPLANE_BIN").filter(|path| !path.is_empty()).map(|path| root().join(path))
}

/// Returns the directory of the built commands: `BAREPLANE_BIN`, or the profile directory of this test's
/// binary.
pub(crate) fn bin_dir() -> PathBuf {
    if let Some(directory) = prebuilt_dir() {
        return directory;
    }
    let test_binary = std::env::current_exe().expect("a test has a binary");
    // target/debug/build/PACKAGE/HASH/out/commands-… → target/debug
    test_binary.ancestors().nth(5).expect("tests are built below target").to_owned()
}

/// Builds a command if necessary, and returns the path of its executable.
pub(crate) fn binary(name: &str) -> PathBuf {
    build([name].into_iter());
    bin_dir().join(name)
}

/// Maps the items on one thread per core. The results are in no particular order.
pub(crate) fn parallel_map<T: Sync, R: Send>(items: &[T], map: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next_index = AtomicUsize::new(0);
    let work = || {
        std::iter::from_fn(|| items.get(next_index.fetch_add(1, Ordering::Relaxed)))
            .map(&map)
            .collect::<Vec<_>>()
    };
    thread::scope(|scope| {
        // Workers carry the test's name, for panic messages and skips.
        let spawn = |_| {
            thread::Builder::new()
                .name(test_support::test_name())
                .spawn_scoped(scope, work)
                .expect("a thread starts")
        };
        let workers: Vec<_> =
            (0..thread::available_parallelism().map_or(1, usize::from)).map(spawn).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no worker panicked")).collect()
    })
}
