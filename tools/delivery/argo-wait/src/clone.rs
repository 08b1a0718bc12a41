//! What a clone of the repository knows of commits: which of them say the same of an application.

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use cli::{Error, Result};
use process::RunOptions;

use crate::application::Files;

/// git answers from its own disk, or fetches a few commits.
const PATIENCE: Duration = Duration::from_mins(1);

/// What a commit is to the one that is waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kin {
    /// The application's files are the same in both.
    Same,
    /// A later one that has other files: the one that is waited for never comes.
    Replaced,
    /// Neither, or nobody knows.
    Other,
}

/// A clone, and what it was asked before.
#[derive(Debug)]
pub(crate) struct Clone {
    folder: PathBuf,
    known: HashMap<(String, String), Kin>,
}

impl Clone {
    /// The clone in this folder, which has these commits.
    pub(crate) fn of(folder: PathBuf, commits: &[String]) -> Result<Self> {
        let clone = Self { folder, known: HashMap::new() };
        match commits.iter().find(|commit| !clone.has(commit)) {
            Some(commit) => {
                let why = format!("no commit {commit} in the repository");
                Err(Error::invalid(format!("looking into {}", clone.folder.display()), why))
            }
            None => Ok(clone),
        }
    }

    /// What the commit `there` is to the one that is `wanted`, for an application made of these files.
    pub(crate) fn kin(&mut self, wanted: &str, there: &str, files: &Files) -> Kin {
        let key = (wanted.to_owned(), there.to_owned());
        if let Some(kin) = self.known.get(&key) {
            return *kin;
        }
        let kin = self.compare(wanted, there, files);
        self.known.insert(key, kin);
        kin
    }

    fn compare(&self, wanted: &str, there: &str, files: &Files) -> Kin {
        if !self.has(there) {
            return Kin::Other;
        }
        let is_before = |first, second| self.says(&["merge-base", "--is-ancestor", first, second]);
        let is_later = is_before(wanted, there);
        // Argo CD stays at an older commit only where it was told which files count.
        let may_do = is_later || files.are_named && is_before(there, wanted);
        if !may_do {
            return Kin::Other;
        }
        let paths = files.paths.iter().map(String::as_str);
        let compare = ["--glob-pathspecs", "diff-tree", "-r", "--quiet", wanted, there, "--"];
        match self.git(&compare.into_iter().chain(paths).collect::<Vec<_>>()) {
            Some(0) => Kin::Same,
            Some(1) if is_later => Kin::Replaced,
            _ => Kin::Other,
        }
    }

    /// Whether it has a commit, or can fetch it.
    fn has(&self, commit: &str) -> bool {
        let object = format!("{commit}^{{commit}}");
        let is_there = || self.says(&["cat-file", "-e", &object]);
        // Not every server gives a commit by its name.
        is_there()
            || [commit, "HEAD"]
                .iter()
                .any(|what| self.says(&["fetch", "--quiet", "--no-tags", "--", "origin", what]) && is_there())
    }

    fn says(&self, words: &[&str]) -> bool {
        self.git(words) == Some(0)
    }

    /// The status git ends with.
    fn git(&self, words: &[&str]) -> Option<i32> {
        let mut git = Command::new("git");
        git.arg("-C").arg(&self.folder).args(words).env("GIT_TERMINAL_PROMPT", "0");
        // A hook that starts us means its own repository.
        git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
        match process::run(&mut git, &RunOptions::with_timeout(PATIENCE)).ok()?.exit {
            process::ProcessExit::Code(status) => Some(status),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// A repository with a commit for each list of files; their names.
    fn repository(commits: &[&[&str]]) -> (tempfile::TempDir, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let git = |words: &[&str]| {
            let mut git = Command::new("git");
            git.current_dir(folder.path()).args(["-c", "user.name=a", "-c", "user.email=a@b.lan"]);
            let done = process::run(git.args(words), &RunOptions::with_timeout(PATIENCE)).unwrap();
            assert!(done.exit.success(), "{words:?}: {}", String::from_utf8_lossy(&done.stderr));
            String::from_utf8(done.stdout).unwrap().trim().to_owned()
        };
        git(&["init", "--quiet"]);
        let mut names = Vec::new();
        for (number, files) in commits.iter().enumerate() {
            for file in *files {
                let path = folder.path().join(file);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, number.to_string()).unwrap();
            }
            git(&["add", "--all"]);
            git(&["commit", "--quiet", "--message", "x"]);
            names.push(git(&["rev-parse", "HEAD"]));
        }
        (folder, names)
    }

    #[test]
    fn a_later_commit_will_do_until_one_changes_the_application() {
        if !test_support::has_programs(&["git"]) {
            return;
        }
        let (folder, names) = repository(&[&["api/a", "web/a"], &["api/a"], &["web/a"], &["api/b"]]);
        let mut clone = Clone::of(folder.path().to_owned(), &names).unwrap();
        let mut kin = |wanted: usize, there: usize, are_named| {
            let files = Files { paths: vec!["api".to_owned()], are_named };
            clone.known.clear();
            clone.kin(&names[wanted][..9], &names[there], &files)
        };
        assert_eq!(
            [kin(1, 2, false), kin(1, 3, false), kin(1, 0, false)],
            [Kin::Same, Kin::Replaced, Kin::Other]
        );
        // Who says which files count has commits of others passed over.
        assert_eq!([kin(2, 1, false), kin(2, 1, true), kin(2, 0, true)], [Kin::Other, Kin::Same, Kin::Other]);
        assert_eq!(clone.kin(&names[1], &"f".repeat(40), &Files::default()), Kin::Other);
        assert!(Clone::of(folder.path().to_owned(), &["f".repeat(40)]).is_err());
    }
}
