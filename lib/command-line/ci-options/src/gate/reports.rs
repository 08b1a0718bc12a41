//! Finds and reads the input reports of a gate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Input, Result};
use fault::Fault;

/// The maximum size of a report: 256 MiB.
const MAX_REPORT_BYTES: u64 = 256 << 20;

/// The arguments that name reports by file, directory or glob pattern.
#[derive(Clone, Debug, clap::Args)]
pub struct ReportArgs {
    /// Reports to read: files, folders, or patterns such as '**/target/*.xml'; `-` is standard input
    #[arg(id = "reports", value_name = "REPORT", required = true)]
    patterns: Vec<String>,
}

/// A successfully parsed report.
#[derive(Clone, Debug)]
pub struct ParsedReport<T> {
    /// The name of the input, for messages.
    pub name: String,
    /// The path of the file; `None` for standard input.
    pub file: Option<PathBuf>,
    /// The content of the report, as the gate's parser returned it.
    pub report: T,
}

/// The inputs that yielded no report.
#[derive(Debug, Default)]
pub struct UnreadReports {
    /// The files that have another format or could not be read.
    pub files: Vec<String>,
    /// The names and patterns that matched no report.
    pub unmatched_patterns: Vec<String>,
    errors: Vec<Error>,
}

impl ReportArgs {
    /// Parses each report and passes it to `on_report`. In a directory, only files with one of the
    /// `extensions` are read. Files for whose error `is_other_format` is true are skipped with a warning, unless
    /// they are damaged.
    ///
    /// # Errors
    /// Fails if a pattern is invalid. An unreadable report does not stop the others from being read.
    pub fn read<T, E: Fault>(
        &self,
        extensions: &[&str],
        parse: impl Fn(&str) -> std::result::Result<T, E>,
        is_other_format: impl Fn(&E) -> bool,
        mut on_report: impl FnMut(ParsedReport<T>),
    ) -> Result<UnreadReports> {
        let mut unread_reports = UnreadReports::default();
        let mut matched_patterns = BTreeSet::new();
        let mut skip_reasons = Vec::new();
        for (path, pattern_indexes) in self.find_report_files(extensions, &mut unread_reports)? {
            let file = Some(path).filter(|path| path != Path::new("-"));
            let input = file.clone().map_or(Input::Stdin, Input::File);
            let name = input.to_string();
            let context = format!("reading {name}");
            let parse_result = match input.read_text(MAX_REPORT_BYTES) {
                Ok(text) if text.trim().is_empty() => Err(Error::invalid(&context, "it is empty")),
                Ok(text) => match parse(&text) {
                    Err(error) if is_other_format(&error) && !is_damaged(file.as_deref(), &text) => {
                        skip_reasons.push(format!("{name}: {error}"));
                        unread_reports.files.push(name);
                        continue;
                    }
                    parse_result => parse_result.context(&context),
                },
                Err(error) => Err(error),
            };

            matched_patterns.extend(pattern_indexes);
            match parse_result {
                Ok(report) => on_report(ParsedReport { name, file, report }),
                Err(error) => {
                    unread_reports.files.push(name);
                    unread_reports.errors.push(error);
                }
            }
        }

        match &skip_reasons[..] {
            [] => {}
            [only] => cli::warn(format!("skipping {only}")),
            [first, others @ ..] => cli::warn(format!("skipping {first} and {} more", others.len())),
        }

        let unmatched_patterns =
            self.patterns.iter().enumerate().filter(|(index, _)| !matched_patterns.contains(index));
        unread_reports.unmatched_patterns.extend(unmatched_patterns.map(|(_, pattern)| pattern.clone()));
        Ok(unread_reports)
    }

    /// Returns the matching files, each with the indexes of the patterns that match it. Directories that cannot be
    /// listed are added to `unread`.
    fn find_report_files(
        &self,
        extensions: &[&str],
        unread: &mut UnreadReports,
    ) -> Result<BTreeMap<PathBuf, BTreeSet<usize>>> {
        let mut matched_files = BTreeMap::<_, BTreeSet<_>>::new();
        for (index, pattern) in self.patterns.iter().enumerate() {
            // An existing path is taken literally, even if it contains glob characters.
            let is_literal_path = pattern == "-" || Path::new(pattern).exists();
            for file in if is_literal_path { vec![pattern.into()] } else { expand_glob(pattern, unread)? } {
                let files = if file.is_dir() { files_below(&file, extensions, unread)? } else { vec![file] };
                for file in files {
                    matched_files.entry(file).or_default().insert(index);
                }
            }
        }

        Ok(matched_files)
    }
}

impl UnreadReports {
    /// Returns whether the gate passes, given its `reasons` for failing. Returns `None` if there are none but
    /// a report was unreadable: partial input can prove a failure, but not a pass.
    pub fn verdict(&self, reasons: &[String]) -> Option<bool> {
        match (reasons.is_empty(), self.is_complete()) {
            (false, _) => Some(false),
            (true, true) => Some(true),
            (true, false) => None,
        }
    }

    /// Whether every report could be read.
    pub fn is_complete(&self) -> bool {
        self.errors.is_empty()
    }

    /// Converts a verdict into the command's answer, and logs why reports could not be read.
    ///
    /// # Errors
    /// Returns the error of the last unreadable report if there is no verdict.
    pub fn answer(mut self, verdict: Option<bool>) -> Result {
        let last_error = if verdict.is_none() { self.errors.pop() } else { None };
        for error in &self.errors {
            cli::warn(error.to_string());
        }
        last_error.map_or_else(|| Ok(Answer::from(verdict == Some(true))), Err)
    }
}

/// Whether a file is not what its name says, as when a program has crashed or logged into its report.
fn is_damaged(file: Option<&Path>, text: &str) -> bool {
    match file.and_then(Path::extension).and_then(|extension| extension.to_str()) {
        Some("sarif") => true,
        Some("xml" | "json") => !text.trim_start().starts_with(['<', '{', '[']),
        _ => false,
    }
}

fn expand_glob(pattern: &str, unread: &mut UnreadReports) -> Result<Vec<PathBuf>> {
    let invalid_pattern =
        |error: glob::PatternError| Error::invalid(format!("reading the pattern {pattern}"), error);
    let mut paths = Vec::new();
    for entry in glob::glob(pattern).map_err(invalid_pattern)? {
        match entry {
            Ok(path) => paths.push(path),
            Err(error) => {
                let name = error.path().display().to_string();
                if !unread.files.contains(&name) {
                    unread.errors.push(Error::invalid(
                        format!("listing {name}"),
                        cli::normalize_message(&error.error().to_string()),
                    ));
                    unread.files.push(name);
                }
            }
        }
    }

    Ok(paths)
}

fn files_below(directory: &Path, extensions: &[&str], unread: &mut UnreadReports) -> Result<Vec<PathBuf>> {
    let directory = glob::Pattern::escape(&directory.to_string_lossy());
    let mut files = expand_glob(&format!("{directory}/**/*"), unread)?;
    files.retain(|file| {
        file.is_file()
            && file
                .extension()
                .is_some_and(|extension| extensions.iter().any(|allowed| extension == *allowed))
    });
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_each_file_once_by_directory_pattern_or_literal_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).to_string_lossy().into_owned();
        std::fs::create_dir_all(path("a/b")).unwrap();
        for name in ["a/b/1.xml", "a/2.xml", "a/3.txt", "x[1].xml"] {
            std::fs::write(path(name), "").unwrap();
        }

        let find = |patterns: &[&str]| {
            let reports = ReportArgs { patterns: patterns.iter().map(|pattern| path(pattern)).collect() };
            let name =
                |file: &Path| file.strip_prefix(directory.path()).unwrap().to_string_lossy().into_owned();
            let matched_files = reports.find_report_files(&["xml"], &mut UnreadReports::default()).unwrap();
            matched_files
                .iter()
                .map(|(file, pattern_indexes)| format!("{} {pattern_indexes:?}", name(file)))
                .collect::<Vec<_>>()
        };
        assert_eq!(find(&["a/**/*.xml", "a"]), ["a/2.xml {0, 1}", "a/b/1.xml {0, 1}"]);
        assert_eq!(find(&["a"]), ["a/2.xml {0}", "a/b/1.xml {0}"]);
        assert_eq!(find(&["x[1].xml", "none.xml"]), ["x[1].xml {0}"]);
    }

    #[test]
    fn unreadable_report_prevents_a_pass_but_not_a_failure() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
        write("a.xml", "<testsuite/>");
        write("b.xml", "<testsuite>");
        write("c.xml", "<pmd/>");

        let patterns = vec![directory.path().to_string_lossy().into_owned(), "no/*.xml".to_owned()];
        let is_other_format =
            |error: &ci_reports::junit::Error| matches!(error, ci_reports::junit::Error::UnexpectedRoot(_));
        let read_reports = || {
            let mut count = 0;
            let reports = ReportArgs { patterns: patterns.clone() };
            let unread =
                reports.read(&["xml"], ci_reports::junit::parse, is_other_format, |_| count += 1).unwrap();
            assert_eq!((count, unread.files.len(), &unread.unmatched_patterns[..]), (1, 2, &patterns[1..]));
            unread
        };

        let undecided_verdict = read_reports().verdict(&[]);
        let failing_verdict = read_reports().verdict(&["bad".to_owned()]);
        assert_eq!((undecided_verdict, failing_verdict), (None, Some(false)));
        assert_eq!(read_reports().answer(undecided_verdict).unwrap_err().status(), 2);
        assert_eq!(read_reports().answer(failing_verdict).unwrap(), Answer::No);
    }
}
