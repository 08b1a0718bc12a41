//! Reads earlier versions of files from the Git repository that holds them.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use process::RunOptions;

const TIMEOUT: Duration = Duration::from_mins(2);
const CONTEXT: &str = "reading the Git history";

pub(crate) struct Repository {
    root: PathBuf,
}

impl Repository {
    /// Opens the repository of a file. Fails if a part of its history is missing.
    pub(crate) fn of_file(path: &Path) -> cli::Result<Self> {
        let directory = Self { root: path.with_file_name("") };
        if directory.run(["rev-parse", "--is-shallow-repository"])?.trim() == "true" {
            return Err(Error::invalid(CONTEXT, "the clone is shallow")
                .hint("use `chart-push --history`, or `git fetch --unshallow`"));
        }
        Ok(Self { root: directory.run(["rev-parse", "--show-toplevel"])?.trim_end_matches('\n').into() })
    }

    /// Returns the paths that a file has had, the present one first.
    pub(crate) fn paths_of(&self, path: &Path) -> cli::Result<Vec<PathBuf>> {
        let options = ["log", "--follow", "--name-status", "--diff-filter=RC", "--format=", "-z", "--"];
        let log = self.run(options.map(Path::new).into_iter().chain([path]))?;
        let fields: Vec<_> = log.split('\0').collect();
        // The file that it was copied from is another environment.
        let renames = fields.chunks(3).take_while(|change| change[0].trim().starts_with('R'));
        Ok([path.to_owned()].into_iter().chain(renames.map(|change| self.root.join(change[1]))).collect())
    }

    /// Returns the branch's own commits that change one of the files, the newest first.
    pub(crate) fn commits(&self, paths: &[PathBuf]) -> cli::Result<Vec<String>> {
        let options = ["rev-list", "--first-parent", "HEAD", "--"].map(Path::new);
        let paths = paths.iter().map(PathBuf::as_path).filter(|path| path.starts_with(&self.root));
        Ok(self.run(options.into_iter().chain(paths))?.lines().map(str::to_owned).collect())
    }

    /// Returns a file's text at a commit; `None` if it did not exist.
    pub(crate) fn read(&self, commit: &str, path: &Path) -> cli::Result<Option<String>> {
        let Some(path) = path.strip_prefix(&self.root).ok().and_then(Path::to_str) else { return Ok(None) };
        let entry = self.run(["ls-tree", commit, "--", path])?;
        entry.split_whitespace().nth(2).map(|blob| self.run(["cat-file", "blob", blob])).transpose()
    }

    fn run(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> cli::Result<String> {
        let mut git = Command::new("git");
        git.current_dir(&self.root).arg("--literal-pathspecs").args(args);
        let output = process::run(&mut git, &RunOptions::with_timeout(TIMEOUT)).context(CONTEXT)?;
        if !output.exit.success() {
            let messages = String::from_utf8_lossy(&output.stderr);
            return Err(Error::invalid(CONTEXT, messages.lines().next().unwrap_or("git has failed")));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
