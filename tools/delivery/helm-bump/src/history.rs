//! Builds the timeline of an environment from its release log, and from the commits that the log does not know.
//!
//! The log is the record. Git adds only what happened without it: the releases before the log was started, edits by
//! hand, and `git revert`, which takes a release's line out of the log again.

use std::collections::HashMap;
use std::path::PathBuf;

use cli::Error;
use delivery_records::ChartImage;
use oci::Reference;
use release_log::{Action, Log, Release, Timeline};

use crate::file::EditedFile;
use crate::git::{Commit, Repository};
use crate::helm::{Helm, Overrides, RenderMode};
use crate::log_file::{self, LogFile};
use crate::rendering::image_name;
use crate::{ChartArgs, releases};

/// The number of commits that are read, from the newest.
const MAX_COMMITS: usize = 500;

/// The releases of one image in one file.
pub(crate) struct History {
    pub(crate) log_file: LogFile,
    pub(crate) timeline: Timeline,
    /// The release in effect; `None` if the file has none, or several.
    pub(crate) running: Option<Release>,
    /// Whether Git's history was read, so that no revert is missed.
    is_complete: bool,
    /// Whether the log has the image, or had it in an earlier commit.
    pub(crate) was_logged: bool,
    /// The commit of each event of the timeline that has one.
    commits: Vec<String>,
}

/// The files that decide which release an environment had at a commit.
struct Sources {
    /// The paths that the environment's file has had, the present one first.
    own: Vec<PathBuf>,
    /// The chart's `Chart.yaml` and defaults.
    chart: Vec<PathBuf>,
}

impl History {
    /// Reads the log, and Git's history unless the clone is shallow.
    pub(crate) fn read(
        file: &EditedFile,
        chart: &ChartArgs,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<Self> {
        let mut history = Self::empty(file, helm, image)?;
        if let Ok(path) = std::fs::canonicalize(&file.name)
            && let Some(repository) = Repository::containing(&path)
            && !repository.is_shallow()?
        {
            history.is_complete = true;
            if repository.has_commits() {
                // Rendering each commit is slow, and needless where the known layouts agree with it.
                let by_layout = chart.helm(RenderMode::Never)?;
                let has_known_layout =
                    releases::unique_release(file, &by_layout, &Overrides::new(), image)? == history.running;
                let helm = if has_known_layout { &by_layout } else { helm };
                let sources = Sources::find(&repository, &path, file, helm)?;
                history.replay(&repository, &sources, file, helm, image)?;
            }
        }
        Ok(history.with_working_tree(image))
    }

    /// Reads the log alone.
    pub(crate) fn read_without_git(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<Self> {
        Ok(Self::empty(file, helm, image)?.with_working_tree(image))
    }

    fn empty(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<Self> {
        let name = image_name(image);
        let log_file = LogFile::read(file)?;
        Ok(Self {
            running: releases::unique_release(file, helm, &Overrides::new(), image)?,
            was_logged: !log_file.log.events(&name).is_empty(),
            timeline: Timeline::new(&name),
            is_complete: false,
            commits: Vec::new(),
            log_file,
        })
    }

    fn with_working_tree(mut self, image: &Reference) -> Self {
        self.timeline.read(self.log_file.log.events(&image_name(image)));
        if let Some(running) = &self.running {
            self.timeline.observe(Action::Found, running, None);
        }
        self
    }

    fn replay(
        &mut self,
        repository: &Repository,
        sources: &Sources,
        file: &EditedFile,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<()> {
        let name = image_name(image);
        let value_paths = [&sources.own[..], &sources.chart].concat();
        let log_paths: Vec<_> = sources.own.iter().map(|path| log_file::path_for(path)).collect();
        let commits = repository.commits(&[&value_paths[..], &log_paths].concat(), MAX_COMMITS)?;
        let mut releases = HashMap::new();
        // A long log is held in memory only for some commits at a time.
        for commits in commits.chunks(50) {
            let ids: Vec<_> = commits.iter().map(|commit| commit.id.clone()).collect();
            let revisions: Vec<_> = ids.iter().flat_map(|id| [format!("{id}^"), id.clone()]).collect();
            let mut versions = Vec::new();
            for texts in repository.read(&revisions, &value_paths)? {
                let key = files::sha256_hex(format!("{texts:?}").as_bytes());
                if !releases.contains_key(&key) {
                    releases.insert(key.clone(), sources.release_in(&texts, file, helm, image)?);
                }
                versions.push(releases[&key].clone());
            }
            let logs = repository.read(&ids, &log_paths)?;
            for ((commit, versions), logs) in commits.iter().zip(versions.chunks(2)).zip(logs) {
                // A later commit has repaired a log that cannot be read.
                if let Some(Ok(log)) = logs.iter().flatten().next().map(|text| Log::parse(text)) {
                    self.was_logged |= !log.events(&name).is_empty();
                    let first_event = self.timeline.events().first().cloned();
                    self.timeline.read(log.events(&name));
                    if self.timeline.events().first() != first_event.as_ref() {
                        self.commits.clear();
                    }
                }
                if let [before, Some(after)] = versions
                    && (before.as_ref() != Some(after) || self.timeline.events().is_empty())
                {
                    let action =
                        if is_of_updater(commit, sources) { Action::Released } else { Action::Found };
                    self.timeline.observe(action, after, Some(&commit.time));
                }
                self.commits.resize(self.timeline.events().len(), commit.id.clone());
            }
        }
        Ok(())
    }

    /// Fails unless Git's history was read.
    pub(crate) fn require_complete(&self, file: &EditedFile) -> cli::Result<()> {
        let context = "reading the Git history";
        match file.path.as_deref().and_then(Repository::containing) {
            _ if self.is_complete => Ok(()),
            Some(_) => Err(Error::invalid(context, "the clone is shallow")
                .hint("use `chart-push --history`, or `git fetch --unshallow`")),
            None => Err(Error::invalid(context, format!("{} is not in a Git repository", file.name))),
        }
    }

    pub(crate) fn warn_if_incomplete(&self) {
        if !self.is_complete {
            cli::warn_once(
                "without Git's history, a revert that no release log has recorded yet is not shown",
                "use a complete clone",
            );
        }
    }

    /// Returns a record for each release, the running one last.
    pub(crate) fn records(&self, running: &ChartImage) -> Vec<ChartImage> {
        let mut records: Vec<ChartImage> = Vec::new();
        let (events, mut replay) = (self.timeline.events(), Timeline::new(&running.image));
        for (index, event) in events.iter().enumerate() {
            replay.record(event.action, &event.release, event.time.as_deref());
            let next_action = events.get(index + 1).map(|next| next.action);
            let has_own_return = matches!(
                next_action,
                Some(Action::Withdrawn | Action::Restored | Action::Set | Action::Promoted)
            );
            let release = match (event.action, replay.standing().last()) {
                // A revert leaves only its withdrawals.
                (Action::Withdrawn, Some(earlier)) if !has_own_return => &earlier.release,
                (Action::Withdrawn | Action::Allowed, _) => continue,
                (Action::Superseded, _) => {
                    records.pop_if(|last| releases::release_of(last).is_same(&event.release));
                    continue;
                }
                _ => &event.release,
            };
            if let Some(last) = records.last_mut().filter(|last| releases::release_of(last).is_same(release))
            {
                last.digest = last.digest.take().or_else(|| release.digest.clone());
                continue;
            }
            records.push(ChartImage {
                tag: release.tag.clone(),
                digest: release.digest.clone(),
                commit: self.commits.get(index).cloned(),
                released_at: event.time.clone(),
                ..running.clone()
            });
        }
        // A person may withdraw a release that the environment has never had.
        for withdrawal in self.timeline.withdrawals() {
            if !records.iter().any(|record| withdrawal.covers(&releases::release_of(record))) {
                let Release { tag, digest } = withdrawal.name.clone();
                records.insert(0, ChartImage { tag, digest, ..running.clone() });
            }
        }
        for record in &mut records {
            let release = releases::release_of(record);
            record.rolled_back = Some(self.timeline.withdrawal_of(&release).is_some());
            record.tag_rolled_back =
                Some(self.timeline.withdrawals().iter().any(|withdrawal| withdrawal.covers_tag_of(&release)));
        }
        records
    }
}

impl Sources {
    fn find(
        repository: &Repository,
        path: &std::path::Path,
        file: &EditedFile,
        helm: &Helm,
    ) -> cli::Result<Self> {
        let chart = helm.find_chart(file, &Overrides::new());
        let chart = chart
            .iter()
            .flat_map(|chart| ["Chart.yaml", "values.yaml"].map(|name| chart.directory().join(name)));
        let chart = chart.filter(|other| other != path && other.starts_with(&repository.root)).collect();
        Ok(Self { own: repository.paths_of(path)?, chart })
    }

    /// Returns the release for the texts of `own` and `chart`, in this order.
    fn release_in(
        &self,
        texts: &[Option<String>],
        file: &EditedFile,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<Option<Release>> {
        let (own_texts, chart_texts) = texts.split_at(self.own.len());
        let Some(text) = own_texts.iter().flatten().next() else { return Ok(None) };
        let earlier = EditedFile::new(file.name.clone(), file.path.clone(), text);
        if earlier.parse().is_err() {
            // What is no YAML was never deployed.
            return Ok(None);
        }
        let chart_files = self.chart.iter().zip(chart_texts);
        let overrides =
            chart_files.filter_map(|(path, text)| Some((path.clone(), text.as_deref()?.into()))).collect();
        releases::unique_release(&earlier, helm, &overrides, image)
    }
}

/// Whether image-update(1) has made a commit. Its releases before the log have left no record but their message.
fn is_of_updater(commit: &Commit, sources: &Sources) -> bool {
    let subject = commit.message.lines().next().unwrap_or_default();
    let Some((names, _)) = subject.strip_prefix("update ").and_then(|rest| rest.split_once(": ")) else {
        return false;
    };
    let is_source = |name: &str| sources.own.iter().chain(&sources.chart).any(|path| path.ends_with(name));
    names.split(", ").any(is_source) && commit.message.lines().any(|line| line.starts_with("Chart-Push:"))
}
