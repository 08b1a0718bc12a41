//! Reads earlier versions of files from the Git repository that holds them.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use cli::{Context, Error};
use process::{ProcessExit, RunOptions};

const TIMEOUT: Duration = Duration::from_mins(2);
const MAX_OUTPUT_BYTES: usize = 1 << 30;
/// The variable in which chart-push(1) names the target's commit while it adds to an open merge request.
const TARGET_VARIABLE: &str = "CHART_PUSH_TARGET";
const CONTEXT: &str = "reading the Git history";

pub(crate) struct Repository {
    pub(crate) root: PathBuf,
    /// The deployed branch, once a file has needed it.
    deployed: OnceCell<Option<Tips>>,
}

/// The commits that a branch has had as its tip, with the paths that each changes. All files share them.
pub(crate) struct Tips {
    last_id: String,
    /// The oldest first.
    commits: Vec<Commit>,
    /// For each path, the positions of the commits in which it differs from the one before.
    changes: HashMap<PathBuf, Vec<usize>>,
    /// The paths that a first parent changes while it deletes a file. No other one can come from a rename.
    rename_candidates: HashSet<PathBuf>,
}

impl Tips {
    /// Returns the commits that change one of these paths, the oldest first.
    pub(crate) fn changing(&self, paths: &[PathBuf]) -> Vec<&Commit> {
        let positions: BTreeSet<_> =
            paths.iter().filter_map(|path| self.changes.get(path)).flatten().collect();
        positions.into_iter().map(|position| &self.commits[*position]).collect()
    }
}

pub(crate) struct Commit {
    pub(crate) id: String,
    /// The committer's time in RFC 3339.
    pub(crate) time: String,
    pub(crate) is_root: bool,
}

/// One version of a file.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Blob {
    id: String,
    pub(crate) size: u64,
}

/// Whether `git pull` has merged a branch into its own copy. The remote's tip is then the second parent, and only the
/// subject shows that. Git names no target that is `main` or `master`.
fn is_merge_of_pull(subject: &str) -> bool {
    let pulled = subject.strip_prefix("Merge branch '").and_then(|rest| rest.split_once("' of "));
    let fetched =
        || subject.strip_prefix("Merge remote-tracking branch '")?.split_once('/')?.1.split_once('\'');
    pulled.or_else(fetched).is_some_and(|(source, rest)| match rest.rsplit_once(" into ") {
        Some((_, target)) => target == source,
        None => ["main", "master"].contains(&source),
    })
}

impl Repository {
    /// Returns the repository whose working tree has this absolute path.
    pub(crate) fn containing(path: &Path) -> Option<Self> {
        let root = path.ancestors().find(|directory| directory.join(".git").exists())?;
        Some(Self { root: root.to_owned(), deployed: OnceCell::new() })
    }

    pub(crate) fn is_shallow(&self) -> cli::Result<bool> {
        Ok(self.run(["rev-parse", "--is-shallow-repository"])?.trim() == "true")
    }

    /// Returns the tips of the deployed branch; `None` if there is no commit yet.
    pub(crate) fn deployed_tips(&self) -> cli::Result<Option<&Tips>> {
        if let Some(tips) = self.deployed.get() {
            return Ok(tips.as_ref());
        }

        let tips = self.deployed_tip().map(|tip| self.read_tips(tip)).transpose()?;
        Ok(self.deployed.get_or_init(|| tips).as_ref())
    }

    fn read_tips(&self, last_id: String) -> cli::Result<Tips> {
        let commits = self.former_tips(&last_id)?;
        let changes = self.changes(&commits)?;
        let rename_candidates = self.paths_changed_beside_deletions(&last_id)?;
        Ok(Tips { last_id, commits, changes, rename_candidates })
    }

    fn changes(&self, commits: &[Commit]) -> cli::Result<HashMap<PathBuf, Vec<usize>>> {
        // A second ID takes the place of the commit's parents.
        let mut requests = Vec::from_iter(commits.first().map(|first| format!("{}\n", first.id)));
        for [before, commit] in commits.array_windows() {
            requests.push(format!("{} {}\n", commit.id, before.id));
        }

        let command = ["diff-tree", "--stdin", "--root", "--always", "-r", "--no-renames", "--raw", "-z"];
        let output = self.run_with_input(command, requests.concat().into_bytes())?;
        let output = String::from_utf8_lossy(&output);

        // After the ID of each commit come two fields for each change: a colon with the modes and blobs, and the path.
        let mut changes: HashMap<_, Vec<_>> = HashMap::new();
        let mut position = 0;
        let mut fields = output.split_terminator('\0').skip(1);
        while let Some(field) = fields.next() {
            if !field.starts_with(':') {
                position += 1;
            } else if let Some(name) = fields.next() {
                changes.entry(self.root.join(name)).or_default().push(position);
            }
        }
        Ok(changes)
    }

    fn paths_changed_beside_deletions(&self, tip: &str) -> cli::Result<HashSet<PathBuf>> {
        // The asterisk selects all paths of a commit in which one is deleted.
        let selection = ["--first-parent", "--no-renames", "--diff-filter=D*"];
        let format = ["--no-show-signature", "--name-only", "--format=", "-z"];
        let names = self.run(["log"].into_iter().chain(selection).chain(format).chain([tip, "--"]))?;
        Ok(names.split_terminator('\0').map(|name| self.root.join(name)).collect())
    }

    /// Returns the commit that is deployed: the target of an open request, the remote's branch, or else the last one here.
    fn deployed_tip(&self) -> Option<String> {
        let names = std::env::var(TARGET_VARIABLE).into_iter().chain(["@{upstream}".into(), "HEAD".into()]);
        let resolve =
            |name: String| self.run(["rev-parse", "--verify", "--quiet", "--end-of-options", &name]);
        names.map(resolve).find_map(Result::ok).map(|id| id.trim().to_owned())
    }

    /// Returns the paths that a file has had on a branch, the present one first.
    pub(crate) fn paths_of(&self, tips: &Tips, path: &Path) -> cli::Result<Vec<PathBuf>> {
        // For a file outside the working tree, Git reports the error.
        if path.starts_with(&self.root) && !tips.rename_candidates.contains(path) {
            return Ok(vec![path.to_owned()]);
        }

        let tip = tips.last_id.as_str();
        let renames = ["--follow", "--name-status", "--diff-filter=RC", "--format=", "-z"];
        let options = ["log", "--first-parent"].into_iter().chain(renames).chain([tip, "--"]);
        let log = self.run(options.map(Path::new).chain([path]))?;
        let fields: Vec<_> = log.split('\0').collect();
        // The file that it was copied from is another environment.
        let renames = fields.chunks(3).take_while(|change| change[0].trim().starts_with('R'));
        Ok([path.to_owned()].into_iter().chain(renames.map(|change| self.root.join(change[1]))).collect())
    }

    /// Returns the commits that a branch has had as its tip, the oldest first.
    fn former_tips(&self, tip: &str) -> cli::Result<Vec<Commit>> {
        let log = self.run(["log", "--no-show-signature", "--format=%H%x00%ct%x00%P%x00%s", tip, "--"])?;
        let entries: HashMap<_, _> = log.lines().filter_map(|line| line.split_once('\0')).collect();

        let mut commits = Vec::new();
        let mut next = Some(tip);
        while let Some((id, entry)) = next.and_then(|id| entries.get_key_value(id)) {
            let [seconds, parents, subject] = entry.splitn(3, '\0').collect::<Vec<_>>()[..] else { break };
            let mut parents = parents.split_whitespace();
            next = parents.next();
            if is_merge_of_pull(subject) {
                next = parents.next().or(next);
            }

            let time =
                SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.parse::<u32>().unwrap_or(0).into());
            commits.push(Commit {
                id: (*id).to_owned(),
                time: cli::rfc3339(time).to_string(),
                is_root: next.is_none(),
            });
        }

        commits.reverse();
        Ok(commits)
    }

    /// Returns for each revision the blob of each file; `None` if it did not exist.
    pub(crate) fn blobs(
        &self,
        revisions: &[String],
        paths: &[PathBuf],
    ) -> cli::Result<Vec<Vec<Option<Blob>>>> {
        let output = self.run_with_input(["cat-file", "--batch-check"], self.requests(revisions, paths))?;
        let parse = |line: &str| {
            // The line of a missing object ends with a word.
            let size = line.rsplit(' ').next()?.parse().ok()?;
            Some(Blob { id: line.split(' ').next()?.to_owned(), size })
        };
        let blobs: Vec<_> = String::from_utf8_lossy(&output).lines().map(parse).collect();
        Ok(blobs.chunks(paths.len()).map(<[_]>::to_vec).collect())
    }

    /// Returns the input of `git cat-file` for each file of each revision.
    fn requests(&self, revisions: &[String], paths: &[PathBuf]) -> Vec<u8> {
        let names: Vec<_> =
            paths.iter().map(|path| path.strip_prefix(&self.root).unwrap_or(path).display()).collect();
        let requests = revisions
            .iter()
            .flat_map(|revision| names.iter().map(move |name| format!("{revision}:./{name}\n")));
        requests.collect::<String>().into_bytes()
    }

    /// Returns for each revision the text of each file; `None` if it did not exist.
    pub(crate) fn read(
        &self,
        revisions: &[String],
        paths: &[PathBuf],
    ) -> cli::Result<Vec<Vec<Option<String>>>> {
        let output = self.run_with_input(["cat-file", "--batch"], self.requests(revisions, paths))?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pull_of_the_own_branch_swaps_the_parents() {
        for (subject, is_pull) in [
            ("Merge branch 'main' of https://git.lan/charts", true),
            ("Merge branch 'live' of https://git.lan/charts into live", true),
            ("Merge remote-tracking branch 'origin/main'", true),
            ("Merge branch 'main' of https://git.lan/charts into live", false),
            ("Merge remote-tracking branch 'origin/main' into live", false),
            ("Merge branch 'fix' of https://git.lan/charts", false),
            ("Merge branch 'main' into 'main'", false),
        ] {
            assert_eq!(is_merge_of_pull(subject), is_pull, "{subject}");
        }
    }
}
