//! Finds what an environment has run: the releases that the tip of its deployed branch has held.
//!
//! Those are the branch's first parents, as the remote has them. A commit of this clone, of an open request, or inside a
//! merge has never been the tip. The exception is the merge of a `git pull`, whose second parent was.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use app_files::release_log::{Action, Deployment, Log, Release, Timeline};
use cli::Context;
use oci::Reference;

use crate::file::EditedFile;
use crate::git::{Commit, Repository};
use crate::helm::{Helm, Overrides, RenderMode};
use crate::rendering::image_name;
use crate::{ChartArgs, log_file, releases};

/// The number of commits whose files are in memory at once.
const COMMITS_PER_READ: usize = 200;

/// The commits of the deployed branch that concern one environment.
pub(crate) struct Branch<'a> {
    repository: &'a Repository,
    file: &'a EditedFile,
    /// The paths that the environment's file has had, the present one first.
    own: Vec<PathBuf>,
    /// The chart's `Chart.yaml` and defaults.
    chart: Vec<PathBuf>,
    logs: Vec<PathBuf>,
    /// The oldest first.
    commits: Vec<&'a Commit>,
    /// The length of the log in each of them.
    log_sizes: Vec<u64>,
}

/// Adds a deployment, unless it only repeats or pins the last one.
pub(crate) fn add(ran: &mut Vec<Deployment>, next: Deployment) {
    match ran.last_mut().filter(|last| last.release.is_same(&next.release)) {
        Some(last) => last.release.digest = next.release.digest.or(last.release.digest.take()),
        None => ran.push(next),
    }
}

/// Returns the deployments that a log lists. It is the only evidence for the time before a repository's first commit.
pub(crate) fn by_log(log: &Log, image: &str) -> Vec<Deployment> {
    let mut ran: Vec<Deployment> = Vec::new();
    for event in log.events_of_repository(image) {
        match event.action {
            Action::Withdrawn | Action::Allowed => {}
            Action::Superseded => ran.retain(|deployment| deployment.release != event.release),
            _ => add(&mut ran, Deployment { release: event.release, time: event.time, commit: None }),
        }
    }
    ran
}

impl<'a> Branch<'a> {
    /// Returns `None` if the branch has never had the file.
    pub(crate) fn open(
        repository: &'a Repository,
        file: &'a EditedFile,
        helm: &Helm,
    ) -> cli::Result<Option<Self>> {
        let Some(tips) = repository.deployed_tips()? else { return Ok(None) };
        let path = std::fs::canonicalize(&file.name).context(format!("reading {}", file.name))?;
        let own = repository.paths_of(tips, &path)?;
        let logs: Vec<_> = own.iter().map(|path| log_file::path_for(path)).collect();

        let chart = helm.find_chart(file, &Overrides::new());
        let chart = chart
            .iter()
            .flat_map(|chart| ["Chart.yaml", "values.yaml"].map(|name| chart.directory().join(name)));
        let chart: Vec<_> =
            chart.filter(|other| *other != path && other.starts_with(&repository.root)).collect();

        let paths = [&logs[..], &own, &chart].concat();
        let candidates = tips.changing(&paths);
        let ids: Vec<_> = candidates.iter().map(|commit| commit.id.clone()).collect();
        let mut commits = Vec::new();
        let mut log_sizes = Vec::new();
        let mut before = vec![None; paths.len()];
        for (commit, blobs) in candidates.into_iter().zip(repository.blobs(&ids, &paths)?) {
            if blobs != before {
                commits.push(commit);
                log_sizes.push(blobs[..logs.len()].iter().flatten().map(|blob| blob.size).sum());
                before = blobs;
            }
        }

        if commits.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self { repository, file, own, chart, logs, commits, log_sizes }))
    }

    /// Returns what has run, with the withdrawals of the working tree's `log` and those that it has lost or never had.
    pub(crate) fn timeline(
        &self,
        chart: &ChartArgs,
        helm: &Helm,
        image: &Reference,
        log: &Log,
        in_file: Option<&Release>,
    ) -> cli::Result<Timeline> {
        // Rendering each commit is slow, and needless where the known layouts agree with it.
        let by_layout = chart.helm(RenderMode::Never)?;
        let by_layout_release = releases::unique_release(self.file, &by_layout, &Overrides::new(), image)?;
        let helm = if by_layout_release.as_ref() == in_file { &by_layout } else { helm };

        let name = image_name(image);
        let mut ran = self.deployments(helm, image, log)?;

        // The log has the finer time.
        let logged = by_log(log, &name).pop();
        if let (Some(last), Some(logged)) = (ran.last_mut(), logged)
            && last.release.is_same(&logged.release)
        {
            last.time = logged.time.or(last.time.take());
        }

        let mut timeline = Timeline::new(&name, log, ran);
        self.recover_returns(&mut timeline)?;
        self.recover_removed_lines(&mut timeline, &name)?;
        Ok(timeline)
    }

    fn deployments(&self, helm: &Helm, image: &Reference, log: &Log) -> cli::Result<Vec<Deployment>> {
        let name = image_name(image);
        let former_names = log.names_of_repository(&name).filter(|other| *other != name);
        let mut images = vec![image.clone()];
        images.extend(former_names.filter_map(|other| other.parse().ok()));

        let mut ran = match self.commits.first().filter(|first| first.is_root) {
            Some(root) => by_log(&self.log_at(&root.id)?, &name),
            None => Vec::new(),
        };
        let paths = [&self.own[..], &self.chart].concat();
        let mut releases = HashMap::new();
        for commits in self.commits.chunks(COMMITS_PER_READ) {
            let ids: Vec<_> = commits.iter().map(|commit| commit.id.clone()).collect();
            for (commit, texts) in commits.iter().zip(self.repository.read(&ids, &paths)?) {
                let key = self.key_of(&texts);
                if !releases.contains_key(&key) {
                    releases.insert(key.clone(), self.release_in(&texts, helm, &images)?);
                }
                if let Some(release) = releases[&key].clone() {
                    let time = Some(commit.time.clone());
                    let commit = Some(commit.id.clone());
                    add(&mut ran, Deployment { release, time, commit });
                }
            }
        }

        self.without_superseded(&ran, log, &name)
    }

    /// Leaves out each release that the next one replaced before both were pushed, or merged by a fast-forward.
    fn without_superseded(
        &self,
        candidates: &[Deployment],
        log: &Log,
        image: &str,
    ) -> cli::Result<Vec<Deployment>> {
        let superseded = |log: &Log| -> Vec<Release> {
            let events = log.events_of_repository(image).into_iter();
            events.filter(|event| event.action == Action::Superseded).map(|event| event.release).collect()
        };
        let count_at = |commit: &str, release: &Release| {
            self.log_at(commit).map(|log| superseded(&log).iter().filter(|other| *other == release).count())
        };

        let suspects: HashSet<_> = superseded(log).into_iter().collect();
        let mut ran = Vec::new();
        for (index, deployment) in candidates.iter().enumerate() {
            let next = candidates.get(index + 1).and_then(|next| next.commit.as_ref());
            // The same release may have run at another time, so the next commit must be the one that says so.
            if suspects.contains(&deployment.release)
                && let (Some(own), Some(next)) = (&deployment.commit, next)
                && count_at(next, &deployment.release)? > count_at(own, &deployment.release)?
            {
                continue;
            }
            add(&mut ran, deployment.clone());
        }

        Ok(ran)
    }

    /// Returns a digest of the texts, without the chart's own version, which each release of any environment raises.
    fn key_of(&self, texts: &[Option<String>]) -> String {
        let lines = self.own.iter().chain(&self.chart).zip(texts).map(|(path, text)| {
            let is_version = |line: &&str| path.ends_with("Chart.yaml") && line.starts_with("version:");
            text.as_ref().map(|text| text.lines().filter(|line| !is_version(line)).collect::<Vec<_>>())
        });
        files::sha256_hex(format!("{:?}", lines.collect::<Vec<_>>()).as_bytes())
    }

    /// Returns the release for the texts of `own` and `chart`, under the first of the image's names that they have.
    fn release_in(
        &self,
        texts: &[Option<String>],
        helm: &Helm,
        images: &[Reference],
    ) -> cli::Result<Option<Release>> {
        let (own_texts, chart_texts) = texts.split_at(self.own.len());
        let Some(text) = own_texts.iter().flatten().next() else { return Ok(None) };
        let earlier = EditedFile::new(self.file.name.clone(), self.file.path.clone(), text);
        if earlier.parse().is_err() {
            // What is no YAML was never deployed.
            return Ok(None);
        }

        let chart_files = self.chart.iter().zip(chart_texts);
        let overrides =
            chart_files.filter_map(|(path, text)| Some((path.clone(), text.as_deref()?.into()))).collect();
        for image in images {
            if let Some(release) = releases::unique_release(&earlier, helm, &overrides, image)? {
                return Ok(Some(release));
            }
        }
        Ok(None)
    }

    fn recover_returns(&self, timeline: &mut Timeline) -> cli::Result<()> {
        for moved_back in timeline.returns() {
            let Deployment { commit: Some(commit), time, .. } = timeline.ran()[moved_back.index].clone()
            else {
                continue;
            };

            let is_recorded = |name: &Release| timeline.withdrawals().iter().any(|other| other.name == *name);
            if moved_back.left.iter().all(is_recorded) {
                continue;
            }

            let before = self.commits.iter().take_while(|other| other.id != commit).last();
            let earlier = before.map(|before| self.log_at(&before.id)).transpose()?.unwrap_or_default();
            for name in &moved_back.left {
                timeline.recover(name, &earlier, time.as_deref());
            }
        }

        Ok(())
    }

    /// A log only grows, so a commit that shortens it, such as the revert of a rollback, has removed lines.
    fn recover_removed_lines(&self, timeline: &mut Timeline, image: &str) -> cli::Result<()> {
        let steps = self.commits.array_windows().zip(self.log_sizes.array_windows());
        for ([previous, commit], [previous_size, size]) in steps {
            if size >= previous_size {
                continue;
            }

            let text = self.log_text_at(&previous.id)?;
            if !timeline.may_recover_from(&text) {
                continue;
            }

            let earlier = Log::parse(&text).unwrap_or_default();
            for withdrawal in Timeline::new(image, &earlier, Vec::new()).withdrawals() {
                timeline.recover(&withdrawal.name, &earlier, Some(&commit.time));
            }
        }
        Ok(())
    }

    /// A log that cannot be read counts as empty: a later commit has repaired it.
    fn log_at(&self, revision: &str) -> cli::Result<Log> {
        Ok(Log::parse(&self.log_text_at(revision)?).unwrap_or_default())
    }

    fn log_text_at(&self, revision: &str) -> cli::Result<String> {
        let texts = self.repository.read(&[revision.to_owned()], &self.logs)?;
        Ok(texts.into_iter().flatten().flatten().next().unwrap_or_default())
    }
}
