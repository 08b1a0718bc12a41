//! The workspace's crates and targets, from `cargo metadata`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::Result;

pub(crate) struct Workspace {
    pub(crate) root: PathBuf,
    pub(crate) target_dir: PathBuf,
    pub(crate) packages: Vec<Package>,
}

pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) directory: PathBuf,
    /// The names of its dependencies, without dev- and build-dependencies.
    pub(crate) dependencies: Vec<String>,
    pub(crate) has_lib: bool,
    pub(crate) targets: Vec<Target>,
    /// Whether the crate is a default member, which a plain `cargo build` builds.
    pub(crate) is_default: bool,
    /// The record types that a command reads; `writes` has those that it prints.
    pub(crate) reads: Vec<String>,
    pub(crate) writes: Vec<String>,
    /// The most third-party packages that a command may compile.
    pub(crate) max_packages: usize,
}

/// A Cargo target: a library, binary, integration test or example.
pub(crate) struct Target {
    pub(crate) kind: String,
    pub(crate) source: PathBuf,
    /// Whether `cargo test` builds a test program for this target.
    pub(crate) is_tested: bool,
    pub(crate) runs_doc_tests: bool,
}

impl Workspace {
    pub(crate) fn load() -> Result<Self> {
        let output = Command::new(env!("CARGO"))
            .args(["metadata", "--format-version=1", "--no-deps"])
            .output()
            .map_err(|error| format!("running cargo metadata: {error}"))?;
        let metadata: Value = serde_json::from_slice(&output.stdout).map_err(|error| {
            format!("reading cargo metadata: {error}: {}", String::from_utf8_lossy(&output.stderr))
        })?;
        let mut packages: Vec<_> = json_array(&metadata["packages"]).iter().map(Package::from).collect();

        let default_members = json_array(&metadata["workspace_default_members"]);
        for (package, entry) in packages.iter_mut().zip(json_array(&metadata["packages"])) {
            package.is_default = default_members.contains(&entry["id"]);
        }

        packages.sort_by(|a, b| a.directory.cmp(&b.directory));
        Ok(Self {
            root: json_path(&metadata["workspace_root"]),
            target_dir: json_path(&metadata["target_directory"]),
            packages,
        })
    }

    /// Returns the commands, sorted by area, then name.
    pub(crate) fn tools(&self) -> impl Iterator<Item = &Package> {
        self.packages.iter().filter(|package| package.is_tool())
    }

    pub(crate) fn binary(&self, name: &str) -> PathBuf {
        self.target_dir.join("debug").join(name)
    }
}

impl Package {
    pub(crate) fn is_tool(&self) -> bool {
        self.top_level_dir() == "tools"
    }

    /// Returns the crate's layer, which is its directory in `lib/`. `None` for commands, tests and xtask.
    pub(crate) fn layer(&self) -> Option<&str> {
        if self.top_level_dir() == "lib" { Some(self.area()) } else { None }
    }

    /// Returns the command that a library in `tools/AREA/COMMAND/lib` belongs to.
    pub(crate) fn command(&self) -> Option<&str> {
        if self.directory.ends_with("lib") { Some(self.area()) } else { None }
    }

    /// Returns `lib` or `tools` for a crate two levels below one of them.
    fn top_level_dir(&self) -> &str {
        let name = self.directory.ancestors().nth(2).and_then(Path::file_name).and_then(|name| name.to_str());
        name.unwrap_or_default()
    }

    /// Returns the name of the crate's parent directory. For a command, this is its area, such as `cluster`.
    pub(crate) fn area(&self) -> &str {
        let area = self.directory.parent().and_then(Path::file_name).and_then(|name| name.to_str());
        area.unwrap_or_default()
    }
}

impl From<&Value> for Package {
    fn from(package: &Value) -> Self {
        let metadata = &package["metadata"]["bareplane"];
        let dependencies =
            json_array(&package["dependencies"]).iter().filter(|dependency| dependency["kind"].is_null());
        let targets = json_array(&package["targets"]);
        let kinds = targets.iter().flat_map(|target| json_array(&target["kind"]));
        let mut directory = json_path(&package["manifest_path"]);
        directory.pop();

        Self {
            name: json_string(&package["name"]),
            description: json_string(&package["description"]),
            directory,
            dependencies: dependencies.map(|dependency| json_string(&dependency["name"])).collect(),
            is_default: false,
            has_lib: kinds.into_iter().any(|kind| kind == "lib"),
            targets: targets
                .iter()
                .map(|target| Target {
                    kind: json_string(&target["kind"][0]),
                    source: json_path(&target["src_path"]),
                    is_tested: target["test"] == true,
                    runs_doc_tests: target["doctest"] == true,
                })
                .collect(),
            reads: json_array(&metadata["reads"]).iter().map(json_string).collect(),
            writes: json_array(&metadata["writes"]).iter().map(json_string).collect(),
            max_packages: serde_json::from_value(metadata["max-packages"].clone()).unwrap_or_default(),
        }
    }
}

fn json_array(value: &Value) -> &[Value] {
    value.as_array().map_or_default(Vec::as_slice)
}

fn json_string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn json_path(value: &Value) -> PathBuf {
    PathBuf::from(json_string(value))
}
