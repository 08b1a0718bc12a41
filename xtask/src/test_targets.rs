//! Rules for test targets: at most one test program per crate, none without tests,
//! and no test or fuzz target that the build leaves out.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::workspace::{Package, Workspace};

/// Reports each mismatch between a crate's tests and its manifest.
pub(crate) fn check(package: &Package, report: &mut impl FnMut(String)) {
    let test_program_count = package.targets.iter().filter(|target| target.is_tested).count();
    if test_program_count > 1 {
        report(format!(
            "{test_program_count} test programs; set `autotests = false` and list the files in tests/mod.rs"
        ));
    }

    let Some(main_target) =
        package.targets.iter().find(|target| target.kind == "lib" || target.kind == "bin")
    else {
        return;
    };

    let mut sources = rust_files(&package.directory.join("src"));
    sources.push(main_target.source.clone());
    let sources: Vec<_> = sources.iter().map(|path| read_or_empty(path)).collect();

    let tests_dir = package.directory.join("tests");
    let includes_tests = read_or_empty(&main_target.source).contains("#[path = \"../tests/mod.rs\"]");
    let test_target = package.targets.iter().find(|target| target.kind == "test" && target.is_tested);
    let test_root = if includes_tests {
        Some(tests_dir.join("mod.rs"))
    } else {
        test_target.map(|target| target.source.clone())
    };

    let modules = test_root.as_deref().map_or_default(read_or_empty);
    for file in rust_files(&tests_dir).iter().filter(|file| file.parent() == Some(&tests_dir)) {
        let name = file_stem(file);
        if Some(file) != test_root.as_ref() && !modules.lines().any(|line| line == format!("mod {name};")) {
            report(format!("tests/{name}.rs is not a module of the test program"));
        }
    }

    match (includes_tests || sources.iter().any(|text| has_tests(text)), main_target.is_tested) {
        (true, false) => {
            report("has unit tests that never run; remove `test = false` and `bench = false`".into());
        }
        (false, true) => report("has no unit tests; set `test = false` and `bench = false`".into()),
        // `--all-targets` builds a test program for every target with `bench = true`.
        (false, false)
            if !read_or_empty(&package.directory.join("Cargo.toml")).contains("\nbench = false") =>
        {
            report("has no unit tests; set `bench = false` too".into());
        }
        _ => {}
    }

    if main_target.kind == "lib" {
        match (sources.iter().any(|text| has_doc_tests(text)), main_target.runs_doc_tests) {
            (true, false) => report("has doc tests that never run; remove `doctest = false`".into()),
            (false, true) => report("has no doc tests; set `doctest = false`".into()),
            _ => {}
        }
    }
}

/// Reports each fuzz target or dependency that `tests/fuzz` and `tests/fuzz-check` do not both have.
pub(crate) fn check_fuzz(workspace: &Workspace, report: &mut impl FnMut(String)) {
    let fuzz_dir = workspace.root.join("tests/fuzz");
    let manifest = read_or_empty(&fuzz_dir.join("Cargo.toml"));
    let modules = read_or_empty(&workspace.root.join("tests/fuzz-check/lib.rs"));
    for name in rust_files(&fuzz_dir.join("fuzz_targets")).iter().map(|file| file_stem(file)) {
        if !modules.lines().any(|line| line.trim() == name) {
            report(format!("the fuzz target {name} is not listed in tests/fuzz-check/lib.rs"));
        }
        if !manifest.contains(&format!("\"fuzz_targets/{name}.rs\"")) {
            report(format!("the fuzz target {name} has no [[bin]] in tests/fuzz/Cargo.toml"));
        }
    }

    let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let entries = section.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(" = "));
    let fuzz_dependencies: BTreeSet<_> =
        entries.map(|(name, _)| name).filter(|name| *name != "libfuzzer-sys").collect();
    let fuzz_check_packages = workspace.packages.iter().filter(|package| package.name == "fuzz-check");
    let mirrored_dependencies: BTreeSet<_> =
        fuzz_check_packages.flat_map(|package| &package.dependencies).map(String::as_str).collect();
    for name in fuzz_dependencies.symmetric_difference(&mirrored_dependencies) {
        report(format!("{name} is a dependency of only one of tests/fuzz and tests/fuzz-check"));
    }
}

fn has_tests(source: &str) -> bool {
    source
        .lines()
        .map(str::trim_start)
        .any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
}

/// Returns whether a doc comment has a fenced block that rustdoc compiles.
fn has_doc_tests(source: &str) -> bool {
    let docs = source
        .lines()
        .map(str::trim_start)
        .filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let mut opening_fences = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    opening_fences.any(|info| {
        let language = info.split(',').next().unwrap_or_default();
        ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&language)
            || language.starts_with("edition")
    })
}

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn file_stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

fn read_or_empty(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rust_blocks_are_doc_tests() {
        assert!(!has_doc_tests("//! ```text\n//! a\n//! ```\n"));
        assert!(has_doc_tests("//! ```text\n//! ```\n    /// ```\n    /// a();\n    /// ```\n"));
        assert!(has_doc_tests("/// ```no_run\n/// a();\n/// ```\n"));
    }

    #[test]
    fn a_mention_of_the_attribute_is_not_a_test() {
        assert!(has_tests("mod tests {\n    #[test]\n    fn a() {}\n}\n"));
        assert!(!has_tests("// Add a #[test] here.\n"));
    }
}
