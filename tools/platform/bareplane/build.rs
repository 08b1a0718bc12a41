//! Collects the name, area and summary of every command and flow, and the commit for `--version`.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// Returns the checkout's commit. A debug build has none, so that a commit does not outdate it.
fn commit(root: &Path) -> Option<String> {
    if env::var("PROFILE").ok()? != "release" || !root.join(".git").exists() {
        return None;
    }
    println!("cargo::rerun-if-changed={}", git(&["rev-parse", "--git-path", "logs/HEAD"])?);
    git(&["rev-parse", "--short=8", "HEAD"])
}

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../..");
    let suffix = commit(&root).map_or_default(|commit| format!(" (commit {commit})"));
    println!("cargo::rustc-env=VERSION_WITH_COMMIT={}{suffix}", env::var("CARGO_PKG_VERSION")?);

    let read = |path: PathBuf| {
        println!("cargo::rerun-if-changed={}", path.display());
        fs::read_to_string(path)
    };

    // A new command changes the lock file.
    println!("cargo::rerun-if-changed={}", root.join("Cargo.lock").display());
    let mut entries = Vec::new();
    for area in fs::read_dir(root.join("tools"))? {
        let area = area?;
        for tool in fs::read_dir(area.path())? {
            let tool = tool?;
            let manifest = read(tool.path().join("Cargo.toml"))?;
            let description = manifest.lines().find_map(|line| line.strip_prefix("description = "));
            let summary = description.unwrap_or_default().trim_matches('"');
            entries.push(format!(
                "{}\tcommand\t{}\t{summary}",
                tool.file_name().display(),
                area.file_name().display()
            ));
        }
    }

    for line in read(root.join("scripts/flows"))?.lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.splitn(3, ' ');
        let [name, area, summary] = [(); 3].map(|()| words.next().unwrap_or_default());
        entries.push(format!("{name}\tflow\t{area}\t{summary}"));
    }

    entries.sort();
    let mut catalog = String::new();
    for entry in &entries {
        writeln!(catalog, "{entry}")?;
    }
    Ok(fs::write(PathBuf::from(env::var("OUT_DIR")?).join("catalog"), catalog)?)
}
