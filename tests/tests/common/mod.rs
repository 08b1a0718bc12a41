//! Where the project and its built commands are.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// One command of the project.
#[derive(Debug)]
pub(crate) struct Tool {
    /// Its name, as typed.
    pub(crate) name: String,
    /// Its crate's folder.
    #[allow(dead_code, reason = "not every test file looks into it")]
    pub(crate) path: PathBuf,
}

/// The project's root folder: where cargo runs this test, which need not be
/// where it was compiled, since checkouts may share a target folder.
pub(crate) fn root() -> PathBuf {
    let tests = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&tests).join("..").canonicalize().expect("the project's root exists")
}

/// All commands, by name, built; or those that `BAREPLANE_ONLY` names.
#[allow(dead_code, reason = "not every test file goes through them")]
pub(crate) fn tools() -> Vec<Tool> {
    let only = std::env::var("BAREPLANE_ONLY").ok();
    let wanted = |name: &str| only.as_ref().is_none_or(|only| only.split_whitespace().any(|one| one == name));
    let mut tools = all_tools();
    tools.retain(|tool| wanted(&tool.name));
    assert!(!tools.is_empty(), "no tools found");
    build(tools.iter().map(|tool| tool.name.as_str()));
    tools
}

/// All commands, by name.
pub(crate) fn all_tools() -> Vec<Tool> {
    let areas = std::fs::read_dir(root().join("tools")).expect("the folder of tools exists");
    let mut tools: Vec<_> = areas
        .flatten()
        .flat_map(|area| std::fs::read_dir(area.path()).into_iter().flatten().flatten())
        .filter(|tool| tool.path().join("Cargo.toml").exists())
        .map(|tool| Tool { name: tool.file_name().to_string_lossy().into_owned(), path: tool.path() })
        .collect();
    tools.sort_by(|a, b| a.name.cmp(&b.name));
    tools
}

/// Builds these commands, so that no test ever judges an older one. Of the whole
/// workspace, since one package alone would ask for other features of what it needs.
pub(crate) fn build<'a>(names: impl Iterator<Item = &'a str>) {
    static BUILT: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut built = BUILT.lock().expect("no build panicked");
    let missing: Vec<_> = names.filter(|name| !built.contains(*name)).collect();
    if missing.is_empty() {
        return;
    }
    let mut cargo = Command::new(std::env::var_os("CARGO").expect("cargo runs the tests"));
    // What cargo says of this test's package, build scripts would take for a change of their own.
    for (name, _) in std::env::vars()
        .filter(|(name, _)| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        cargo.env_remove(name);
    }
    cargo.current_dir(root()).args(["build", "--quiet", "--workspace"]);
    cargo.arg("--target-dir").arg(bin_dir().parent().expect("target/debug has a parent"));
    cargo.args(missing.iter().flat_map(|name| ["--bin", name]));
    assert!(cargo.status().expect("cargo starts").success(), "the commands do not build");
    built.extend(missing.into_iter().map(ToOwned::to_owned));
}

/// The folder of built commands: where this test's own binary was built.
pub(crate) fn bin_dir() -> PathBuf {
    let test = std::env::current_exe().expect("a test has a binary");
    // target/debug/deps/recorded-… → target/debug
    test.ancestors().nth(2).expect("tests are built below target").to_owned()
}

/// A built command.
#[allow(dead_code, reason = "not every test file starts commands by path")]
pub(crate) fn binary(name: &str) -> PathBuf {
    build([name].into_iter());
    bin_dir().join(name)
}
