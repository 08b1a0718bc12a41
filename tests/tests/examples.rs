//! Runs the examples in help texts, man pages, the README and docs.
//!
//! A ```` ```console ```` block holds prompts (`$ …`) and their output. bash runs each prompt in a directory
//! with the example documents, with the built commands first on the PATH. Standard output and error must
//! match; `[..]` and `...` are wildcards.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common;

/// Programs that examples use and a base system lacks.
const OPTIONAL_PROGRAMS: &[&str] = &["git", "jq", "python3", "sqlite3"];

#[test]
fn examples_print_the_documented_output() {
    let root = common::root();
    let tools = common::all_tools();
    let mut sources: Vec<PathBuf> =
        common::tools().iter().map(|tool| tool.path.join("src/main.rs")).collect();
    let is_full_run = sources.len() == tools.len();
    if is_full_run {
        sources.extend(["README.md", "CONTRIBUTING.md"].map(|name| root.join(name)));
        let docs = std::fs::read_dir(root.join("docs")).expect("docs is readable");
        sources.extend(
            docs.flatten()
                .map(|entry| entry.path())
                .filter(|path| path.extension().is_some_and(|extension| extension == "md")),
        );
    }

    let results = common::parallel_map(&sources, |source| run_examples(source, &tools));
    // A run for selected commands may find no runnable example.
    assert!(results.iter().any(|(count, _)| *count > 0) || !is_full_run, "no examples found");
    let differences: String = results.into_iter().map(|(_, differences)| differences).collect();
    assert!(differences.is_empty(), "\n{differences}");
}

/// Runs the blocks of one file in order, in one directory. Returns their number and the differences.
fn run_examples(source: &Path, tools: &[common::Tool]) -> (usize, String) {
    let source_text = std::fs::read_to_string(source).expect("sources are readable");
    let mut blocks = console_blocks(&source_text);
    blocks.retain(|block| !prompts(block).any(common::uses_skipped_tool));

    let is_used = |name: &str| {
        blocks.iter().flat_map(|block| prompts(block)).any(|prompt| common::mentions(prompt, name))
    };
    let programs: Vec<_> = OPTIONAL_PROGRAMS.iter().copied().filter(|name| is_used(name)).collect();
    if blocks.is_empty() || !test_support::has_programs(&programs) {
        return (0, String::new());
    }

    // A separately built command takes minutes to build, so a mention in prose is not enough.
    common::build(tools.iter().map(|tool| tool.name.as_str()).filter(|name| {
        if common::BUILT_SEPARATELY.contains(name) { is_used(name) } else { source_text.contains(name) }
    }));

    let dir = tempfile::tempdir().expect("a temporary folder");
    copy_dir(&common::root().join("tests/fixtures/examples"), dir.path());
    let mut differences = String::new();
    for block in &blocks {
        let actual = snapbox::Data::text(replay(block, dir.path()));
        let expected = snapbox::Data::text(block.clone());
        if let Err(difference) = snapbox::Assert::new().normalize_paths(false).try_eq(None, actual, expected)
        {
            let _ = writeln!(differences, "{}:\n{difference}", source.display());
        }
    }

    (blocks.len(), differences)
}

/// Returns the command lines of a block.
fn prompts(block: &str) -> impl Iterator<Item = &str> {
    block.lines().filter_map(|line| line.strip_prefix("$ "))
}

/// Returns the console blocks of a Markdown text or of a source file's header.
fn console_blocks(text: &str) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut lines = text.lines().map(|line| line.strip_prefix("//!").map_or(line, |l| l.trim_prefix(' ')));
    while let Some(line) = lines.next() {
        if line == "```console" {
            blocks.push(lines.by_ref().take_while(|line| *line != "```").map(|l| format!("{l}\n")).collect());
        }
    }
    blocks
}

/// Runs a block's prompts, and returns the block with their actual output.
fn replay(block: &str, dir: &Path) -> String {
    let search_path =
        format!("{}:{}", common::bin_dir().display(), std::env::var("PATH").unwrap_or_default());
    let mut actual_output = String::new();
    for command in prompts(block) {
        let output = Command::new("bash")
            .args(["-c", &format!("exec 2>&1; {command}")])
            .current_dir(dir)
            .env("PATH", &search_path)
            .env("TZ", "UTC")
            .output()
            .expect("bash starts");
        let _ = write!(actual_output, "$ {command}\n{}", String::from_utf8_lossy(&output.stdout));
    }

    actual_output
}

fn copy_dir(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).into_iter().flatten().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir_all(&target).expect("a folder can be made");
            copy_dir(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("a file can be copied");
        }
    }
}
