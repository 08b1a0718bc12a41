//! Uses a Git clone to determine whether two commits have the same files for an application.

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use cli::{Error, Result};
use process::RunOptions;

use crate::source::ManifestPaths;

/// The timeout of a Git command, which reads the local disk or fetches a few commits.
const GIT_TIMEOUT: Duration = Duration::from_mins(1);

/// How a commit that Argo CD reports relates to the commit that the user is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitRelation {
    /// The application's files are the same in both commits.
    Equivalent,
    /// A later commit with different files, so the requested commit will never be deployed.
    Replaced,
    /// Any other commit, or one that cannot be compared.
    Other,
}

/// A local Git clone, with a cache of commit comparisons.
#[derive(Debug)]
pub(crate) struct GitClone {
    dir: PathBuf,
    relations: HashMap<(String, String, ManifestPaths), CommitRelation>,
}

impl GitClone {
    /// Opens the clone in `dir`, and fails unless it has or can fetch all of `commits`.
    pub(crate) fn open(dir: PathBuf, commits: &[String]) -> Result<Self> {
        let git_clone = Self { dir, relations: HashMap::new() };
        match commits.iter().find(|commit| !git_clone.ensure_commit(commit)) {
            Some(commit) => {
                let reason = format!("no commit {commit} in the repository");
                Err(Error::invalid(format!("looking into {}", git_clone.dir.display()), reason))
            }
            None => Ok(git_clone),
        }
    }

    /// Returns the relation of the `actual` commit to the `requested` one, for an application with these
    /// files.
    pub(crate) fn relation(
        &mut self,
        requested: &str,
        actual: &str,
        files: &ManifestPaths,
    ) -> CommitRelation {
        let cache_key = (requested.to_owned(), actual.to_owned(), files.clone());
        if let Some(relation) = self.relations.get(&cache_key) {
            return *relation;
        }
        let relation = self.compare(requested, actual, files);
        self.relations.insert(cache_key, relation);
        relation
    }

    fn compare(&self, requested: &str, actual: &str, files: &ManifestPaths) -> CommitRelation {
        if !self.ensure_commit(actual) {
            return CommitRelation::Other;
        }

        let is_ancestor = |first, second| self.git_succeeds(&["merge-base", "--is-ancestor", first, second]);
        let is_later = is_ancestor(requested, actual);

        // Argo CD stays at an older commit only if the application has the `manifest-generate-paths`
        // annotation.
        let is_candidate = is_later || files.is_annotated && is_ancestor(actual, requested);
        if !is_candidate {
            return CommitRelation::Other;
        }

        let paths = files.paths.iter().map(String::as_str);
        let diff_args = ["--glob-pathspecs", "diff-tree", "-r", "--quiet", requested, actual, "--"];
        match self.git(&diff_args.into_iter().chain(paths).collect::<Vec<_>>()) {
            Some(0) => CommitRelation::Equivalent,
            Some(1) if is_later => CommitRelation::Replaced,
            _ => CommitRelation::Other,
        }
    }

    /// Whether the clone has a commit; a missing one is fetched first.
    fn ensure_commit(&self, commit: &str) -> bool {
        let commit_ref = format!("{commit}^{{commit}}");
        let exists = || self.git_succeeds(&["cat-file", "-e", &commit_ref]);
        // Not every server allows fetching a commit by its hash.
        exists()
            || [commit, "HEAD"].iter().any(|refspec| {
                self.git_succeeds(&["fetch", "--quiet", "--no-tags", "--", "origin", refspec]) && exists()
            })
    }

    fn git_succeeds(&self, args: &[&str]) -> bool {
        self.git(args) == Some(0)
    }

    /// Runs Git in the clone, and returns its exit status.
    fn git(&self, args: &[&str]) -> Option<i32> {
        let mut git = Command::new("git");
        git.arg("-C").arg(&self.dir).args(args).env("GIT_TERMINAL_PROMPT", "0");
        // If a Git hook started this command, these variables point to the hook's repository.
        git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
        match process::run(&mut git, &RunOptions::with_timeout(GIT_TIMEOUT)).ok()?.exit {
            process::ProcessExit::Code(status) => Some(status),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Creates a repository with one commit for each list of files, and returns the commit hashes.
    fn repository(commits: &[&[&str]]) -> (tempfile::TempDir, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let git = |args: &[&str]| {
            let mut git = Command::new("git");
            git.current_dir(dir.path()).args(["-c", "user.name=a", "-c", "user.email=a@b.lan"]);
            let output = process::run(git.args(args), &RunOptions::with_timeout(GIT_TIMEOUT)).unwrap();
            assert!(output.exit.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap().trim().to_owned()
        };

        git(&["init", "--quiet"]);
        let mut hashes = Vec::new();
        for (number, files) in commits.iter().enumerate() {
            for file in *files {
                let path = dir.path().join(file);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, number.to_string()).unwrap();
            }
            git(&["add", "--all"]);
            git(&["commit", "--quiet", "--message", "x"]);
            hashes.push(git(&["rev-parse", "HEAD"]));
        }

        (dir, hashes)
    }

    #[test]
    fn a_later_commit_is_equivalent_until_the_application_changes() {
        if !test_support::has_programs(&["git"]) {
            return;
        }

        let (dir, hashes) = repository(&[&["api/a", "web/a"], &["api/a"], &["web/a"], &["api/b"]]);
        let mut git_clone = GitClone::open(dir.path().to_owned(), &hashes).unwrap();
        let mut relation = |requested: usize, actual: usize, is_annotated| {
            let files = ManifestPaths { paths: vec!["api".to_owned()], is_annotated };
            git_clone.relation(&hashes[requested][..9], &hashes[actual], &files)
        };
        assert_eq!(
            [relation(1, 2, false), relation(1, 3, false), relation(1, 0, false)],
            [CommitRelation::Equivalent, CommitRelation::Replaced, CommitRelation::Other]
        );

        // With annotated paths, an older commit with the same files is equivalent too.
        assert_eq!(
            [relation(2, 1, false), relation(2, 1, true), relation(2, 0, true)],
            [CommitRelation::Other, CommitRelation::Equivalent, CommitRelation::Other]
        );
        assert_eq!(
            git_clone.relation(&hashes[1], &"f".repeat(40), &ManifestPaths::default()),
            CommitRelation::Other
        );
        assert!(GitClone::open(dir.path().to_owned(), &["f".repeat(40)]).is_err());
    }
}
