//! Reads earlier versions of files from the Git repository that holds them.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use cli::{Context, Error};
use process::{ProcessExit, RunOptions};

const TIMEOUT: Duration = Duration::from_mins(2);
const MAX_OUTPUT_BYTES: usize = 1 << 30;
const CONTEXT: &str = "reading the Git history";

pub(crate) struct Repository {
    pub(crate) root: PathBuf,
}

pub(crate) struct Commit {
    pub(crate) id: String,
    /// The author's time in RFC 3339, which a rebase keeps.
    pub(crate) time: String,
    pub(crate) message: String,
}

impl Repository {
    /// Returns the repository whose working tree has this absolute path.
    pub(crate) fn containing(path: &Path) -> Option<Self> {
        let root = path.ancestors().find(|directory| directory.join(".git").exists())?;
        Some(Self { root: root.to_owned() })
    }

    pub(crate) fn is_shallow(&self) -> cli::Result<bool> {
        Ok(self.run(["rev-parse", "--is-shallow-repository"])?.trim() == "true")
    }

    pub(crate) fn has_commits(&self) -> bool {
        self.run(["rev-parse", "--verify", "--quiet", "HEAD"]).is_ok()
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

    /// Returns the latest commits that change one of the files, on every side of every merge, the oldest first.
    pub(crate) fn commits(&self, paths: &[PathBuf], max_count: usize) -> cli::Result<Vec<Commit>> {
        let limit = format!("--max-count={max_count}");
        let order = ["--full-history", "--no-merges", "--author-date-order", "--reverse", &limit];
        let format = ["--no-follow", "--no-show-signature", "-z", "--format=%H %at %B", "HEAD", "--"];
        let options = ["log"].into_iter().chain(order).chain(format).map(Path::new);
        let paths = paths.iter().map(PathBuf::as_path).filter(|path| path.starts_with(&self.root));
        let parse = |entry: &str| {
            let mut fields = entry.splitn(3, ' ');
            let id = fields.next()?.to_owned();
            let time =
                SystemTime::UNIX_EPOCH + Duration::from_secs(fields.next()?.parse::<u32>().ok()?.into());
            Some(Commit { id, time: cli::rfc3339(time).to_string(), message: fields.next()?.to_owned() })
        };
        Ok(self.run(options.chain(paths))?.split('\0').filter_map(parse).collect())
    }

    /// Returns for each revision the text of each file; `None` if it did not exist.
    pub(crate) fn read(
        &self,
        revisions: &[String],
        paths: &[PathBuf],
    ) -> cli::Result<Vec<Vec<Option<String>>>> {
        let names: Vec<_> =
            paths.iter().map(|path| path.strip_prefix(&self.root).unwrap_or(path).display()).collect();
        let requests = revisions
            .iter()
            .flat_map(|revision| names.iter().map(move |name| format!("{revision}:./{name}\n")));
        let output =
            self.run_with_input(["cat-file", "--batch"], requests.collect::<String>().into_bytes())?;
        let mut rest = output.as_slice();
        let mut next_text = || {
            let (header, after_header) = rest.split_at(rest.iter().position(|byte| *byte == b'\n')? + 1);
            rest = after_header;
            // The header of a missing object ends with a word.
            let size: usize = String::from_utf8_lossy(header).split_whitespace().last()?.parse().ok()?;
            let content = rest.get(..size)?;
            rest = rest.get(size + 1..)?;
            Some(String::from_utf8_lossy(content).into_owned())
        };
        Ok(revisions.iter().map(|_| paths.iter().map(|_| next_text()).collect()).collect())
    }

    /// Returns the YAML files of the working tree that contain a word.
    pub(crate) fn yaml_files_with(&self, word: &str) -> Vec<PathBuf> {
        // Git fails if there are none.
        let names = self.run(["grep", "--untracked", "-lzIF", "-e", word]).unwrap_or_default();
        names.split('\0').map(|name| self.root.join(name)).filter(|path| crate::file::is_yaml(path)).collect()
    }

    fn run(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> cli::Result<String> {
        Ok(String::from_utf8_lossy(&self.run_with_input(args, Vec::new())?).into_owned())
    }

    fn run_with_input(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: Vec<u8>,
    ) -> cli::Result<Vec<u8>> {
        let mut git = Command::new("git");
        git.current_dir(&self.root).arg("--literal-pathspecs").args(args);
        let options =
            RunOptions { input, max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(TIMEOUT) };
        let output = process::run(&mut git, &options).context(CONTEXT)?;
        match output.exit {
            ProcessExit::Code(0) if output.is_truncated => Err(Error::invalid(CONTEXT, "it is too long")),
            ProcessExit::Code(0) => Ok(output.stdout),
            ProcessExit::Code(_) => {
                let messages = String::from_utf8_lossy(&output.stderr);
                Err(Error::invalid(CONTEXT, messages.lines().next().unwrap_or("git has failed")))
            }
            ProcessExit::Signal(_) | ProcessExit::TimedOut => {
                Err(Error::unavailable(CONTEXT, "git did not finish"))
            }
        }
    }
}
