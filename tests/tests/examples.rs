//! The examples of help, man pages, README and docs are run.
//!
//! A ```` ```console ```` block holds prompts (`$ …`) and what they print. Each
//! prompt is given to bash in a folder with the example documents, built
//! commands first on the PATH; standard output and error must match, `[..]` and
//! `...` standing for what may differ.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common;

/// Programs that examples use and a base system lacks.
const OPTIONAL_PROGRAMS: &[&str] = &["git", "jq", "python3", "sqlite3"];

#[test]
fn examples_print_what_they_show() {
    let root = common::root();
    let tools = common::all_tools();
    let mut sources: Vec<PathBuf> =
        common::tools().iter().map(|tool| tool.path.join("src/main.rs")).collect();
    let is_whole = sources.len() == tools.len();
    if is_whole {
        sources.extend(["README.md", "CONTRIBUTING.md"].map(|name| root.join(name)));
        let docs = std::fs::read_dir(root.join("docs")).expect("docs is readable");
        sources.extend(docs.flatten().map(|entry| entry.path()).filter(|path| path.is_file()));
    }
    let results = common::parallel_map(&sources, |source| run_examples(source, &tools));
    // A command may have none that runs by itself.
    assert!(results.iter().any(|(run, _)| *run > 0) || !is_whole, "no examples found");
    let wrong: String = results.into_iter().map(|(_, wrong)| wrong).collect();
    assert!(wrong.is_empty(), "\n{wrong}");
}

/// Runs the blocks of one file in order, in one folder. Returns their number and the differences.
fn run_examples(source: &Path, tools: &[common::Tool]) -> (usize, String) {
    let text = std::fs::read_to_string(source).expect("sources are readable");
    let mut blocks = blocks(&text);
    blocks.retain(|block| !prompts(block).any(common::uses_skipped_tool));
    let is_used = |name: &str| {
        blocks.iter().flat_map(|block| prompts(block)).any(|prompt| common::mentions(prompt, name))
    };
    let programs: Vec<_> = OPTIONAL_PROGRAMS.iter().copied().filter(|name| is_used(name)).collect();
    if blocks.is_empty() || !test_support::has_programs(&programs) {
        return (0, String::new());
    }
    // A mention in prose is not worth the minutes that a command built apart takes.
    common::build(
        tools.iter().map(|tool| tool.name.as_str()).filter(|name| {
            if common::BUILT_APART.contains(name) { is_used(name) } else { text.contains(name) }
        }),
    );
    let folder = tempfile::tempdir().expect("a temporary folder");
    copy(&common::root().join("tests/fixtures/examples"), folder.path());
    let mut wrong = String::new();
    for block in &blocks {
        let actual = snapbox::Data::text(replay(block, folder.path()));
        let expected = snapbox::Data::text(block.clone());
        if let Err(difference) = snapbox::Assert::new().normalize_paths(false).try_eq(None, actual, expected)
        {
            let _ = writeln!(wrong, "{}:\n{difference}", source.display());
        }
    }
    (blocks.len(), wrong)
}

/// Returns the command lines of a block.
fn prompts(block: &str) -> impl Iterator<Item = &str> {
    block.lines().filter_map(|line| line.strip_prefix("$ "))
}

/// The console blocks of a Markdown text or of a source's header.
fn blocks(text: &str) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut lines =
        text.lines().map(|line| line.strip_prefix("//!").map_or(line, |l| l.strip_prefix(' ').unwrap_or(l)));
    while let Some(line) = lines.next() {
        if line == "```console" {
            blocks.push(lines.by_ref().take_while(|line| *line != "```").map(|l| format!("{l}\n")).collect());
        }
    }
    blocks
}

/// The block as it comes out when its prompts are really run.
fn replay(block: &str, folder: &Path) -> String {
    let path = format!("{}:{}", common::bin_dir().display(), std::env::var("PATH").unwrap_or_default());
    let mut actual = String::new();
    for command in prompts(block) {
        let done = Command::new("bash")
            .args(["-c", &format!("exec 2>&1; {command}")])
            .current_dir(folder)
            .env("PATH", &path)
            .env("TZ", "UTC")
            .output()
            .expect("bash starts");
        let _ = write!(actual, "$ {command}\n{}", String::from_utf8_lossy(&done.stdout));
    }
    actual
}

fn copy(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).into_iter().flatten().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir_all(&target).expect("a folder can be made");
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("a file can be copied");
        }
    }
}
