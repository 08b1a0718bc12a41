//! The reports a gate reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Input, Result};
use fault::Fault;

/// No report is longer: 256 MiB.
const REPORT_BYTES: u64 = 256 << 20;

/// Reports by name or pattern.
#[derive(Clone, Debug, clap::Args)]
pub struct Reports {
    /// Reports to read: files, folders, or patterns such as '**/target/*.xml'; `-` is standard input
    #[arg(id = "reports", value_name = "REPORT", required = true)]
    patterns: Vec<String>,
}

/// A report that was read.
#[derive(Clone, Debug)]
pub struct Read<T> {
    /// Its name for people.
    pub name: String,
    /// Its file; none for standard input.
    pub file: Option<PathBuf>,
    /// What it says.
    pub report: T,
}

/// What was not read.
#[derive(Debug, Default)]
pub struct Unread {
    /// Files that are no reports, or could not be read.
    pub files: Vec<String>,
    /// Names and patterns that led to no report.
    pub unmatched: Vec<String>,
    broken: Vec<Error>,
}

impl Reports {
    /// Reads one report after the other: those of a folder that have one of these endings. What is
    /// something else is told and passed over.
    ///
    /// # Errors
    /// Fails if a pattern makes no sense. What cannot be read does not stop the others.
    pub fn read<T, E: Fault>(
        &self,
        endings: &[&str],
        parse: impl Fn(&str) -> std::result::Result<T, E>,
        is_foreign: impl Fn(&E) -> bool,
        mut take: impl FnMut(Read<T>),
    ) -> Result<Unread> {
        let mut unread = Unread::default();
        let mut used = BTreeSet::new();
        let mut foreign = Vec::new();
        for (path, by) in self.find(endings)? {
            let file = Some(path).filter(|path| path != Path::new("-"));
            let input = file.clone().map_or(Input::Stdin, Input::File);
            let name = input.to_string();
            let doing = format!("reading {name}");
            let parsed = match input.read_text(REPORT_BYTES) {
                Ok(text) if text.trim().is_empty() => Err(Error::invalid(&doing, "it is empty")),
                Ok(text) => match parse(&text) {
                    Err(error) if is_foreign(&error) => {
                        foreign.push(format!("{name}: {error}"));
                        unread.files.push(name);
                        continue;
                    }
                    parsed => parsed.context(&doing),
                },
                Err(error) => Err(error),
            };
            used.extend(by);
            match parsed {
                Ok(report) => take(Read { name, file, report }),
                Err(error) => {
                    unread.files.push(name);
                    unread.broken.push(error);
                }
            }
        }
        match &foreign[..] {
            [] => {}
            [one] => cli::warn(format!("skipping {one}")),
            [first, others @ ..] => cli::warn(format!("skipping {first} and {} more", others.len())),
        }
        let unmatched = self.patterns.iter().enumerate().filter(|(at, _)| !used.contains(at));
        unread.unmatched.extend(unmatched.map(|(_, pattern)| pattern.clone()));
        Ok(unread)
    }

    /// The files, and which of the patterns lead to each.
    fn find(&self, endings: &[&str]) -> Result<BTreeMap<PathBuf, BTreeSet<usize>>> {
        let mut found = BTreeMap::<_, BTreeSet<_>>::new();
        for (at, pattern) in self.patterns.iter().enumerate() {
            // What is there under this very name is no pattern.
            let is_name = pattern == "-" || Path::new(pattern).exists();
            for file in if is_name { vec![pattern.into()] } else { matching(pattern)? } {
                let inside = if file.is_dir() { inside(&file, endings)? } else { vec![file] };
                inside.into_iter().for_each(|file| {
                    found.entry(file).or_default().insert(at);
                });
            }
        }
        Ok(found)
    }
}

impl Unread {
    /// Whether all may go on, by what speaks against it; none while a report could not be read: what
    /// there is may still be enough for a no.
    pub fn verdict(&self, why: &[String]) -> Option<bool> {
        match (why.is_empty(), self.is_whole()) {
            (false, _) => Some(false),
            (true, true) => Some(true),
            (true, false) => None,
        }
    }

    /// Whether every report could be read.
    pub fn is_whole(&self) -> bool {
        self.broken.is_empty()
    }

    /// The answer of a verdict. Says why reports could not be read.
    ///
    /// # Errors
    /// That of the last report, if there is no verdict without it.
    pub fn answer(mut self, verdict: Option<bool>) -> Result {
        let last = if verdict.is_none() { self.broken.pop() } else { None };
        self.broken.iter().for_each(|error| cli::warn(error.to_string()));
        last.map_or_else(|| Ok(Answer::from(verdict == Some(true))), Err)
    }
}

fn matching(pattern: &str) -> Result<Vec<PathBuf>> {
    let wrong = |error: glob::PatternError| Error::invalid(format!("reading the pattern {pattern}"), error);
    // What may not be read is as if it were not there: nothing matches, which is told.
    Ok(glob::glob(pattern).map_err(wrong)?.flatten().collect())
}

fn inside(folder: &Path, endings: &[&str]) -> Result<Vec<PathBuf>> {
    let folder = glob::Pattern::escape(&folder.to_string_lossy());
    let mut all = matching(&format!("{folder}/**/*"))?;
    all.retain(|file| {
        file.is_file() && file.extension().is_some_and(|ending| endings.iter().any(|one| ending == *one))
    });
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_a_pattern_and_a_name_with_brackets_are_found_each_file_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
        std::fs::create_dir_all(path("a/b")).unwrap();
        for name in ["a/b/1.xml", "a/2.xml", "a/3.txt", "x[1].xml"] {
            std::fs::write(path(name), "").unwrap();
        }
        let find = |patterns: &[&str]| {
            let reports = Reports { patterns: patterns.iter().map(|pattern| path(pattern)).collect() };
            let name = |file: &Path| file.strip_prefix(folder.path()).unwrap().to_string_lossy().into_owned();
            let found = reports.find(&["xml"]).unwrap();
            found.iter().map(|(file, by)| format!("{} {by:?}", name(file))).collect::<Vec<_>>()
        };
        assert_eq!(find(&["a/**/*.xml", "a"]), ["a/2.xml {0, 1}", "a/b/1.xml {0, 1}"]);
        assert_eq!(find(&["a"]), ["a/2.xml {0}", "a/b/1.xml {0}"]);
        assert_eq!(find(&["x[1].xml", "none.xml"]), ["x[1].xml {0}"]);
    }

    #[test]
    fn a_report_nobody_can_read_keeps_a_yes_back_but_no_no() {
        let folder = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        put("a.xml", "<testsuite/>");
        put("b.xml", "<testsuite>");
        put("c.xml", "<pmd/>");
        let patterns = vec![folder.path().to_string_lossy().into_owned(), "no/*.xml".to_owned()];
        let is_foreign = |error: &junit::Error| matches!(error, junit::Error::UnexpectedRoot(_));
        let read = || {
            let mut count = 0;
            let reports = Reports { patterns: patterns.clone() };
            let unread = reports.read(&["xml"], junit::parse, is_foreign, |_| count += 1).unwrap();
            assert_eq!((count, unread.files.len(), &unread.unmatched[..]), (1, 2, &patterns[1..]));
            unread
        };
        let (open, no) = (read().verdict(&[]), read().verdict(&["bad".to_owned()]));
        assert_eq!((open, no), (None, Some(false)));
        assert_eq!(read().answer(open).unwrap_err().status(), 2);
        assert_eq!(read().answer(no).unwrap(), Answer::No);
    }
}
