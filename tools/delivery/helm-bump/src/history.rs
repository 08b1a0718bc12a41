//! Builds the timeline of an environment: `deployed` tells what has run, and the log what is withdrawn.
//!
//! Git adds the withdrawals that the log lacks: those of a return without helm-bump, and lines that a commit has removed.

use app_files::release_log::{Deployment, Log, Release, Timeline};
use cli::Error;
use delivery_records::ChartImage;
use oci::Reference;

use crate::deployed::{self, Branch};
use crate::file::EditedFile;
use crate::git::Repository;
use crate::helm::{Helm, Overrides};
use crate::log_file::LogFile;
use crate::rendering::image_name;
use crate::{ChartArgs, releases};

/// The releases of one image in one file.
pub(crate) struct History {
    pub(crate) timeline: Timeline,
    /// The release that the file has here; `None` if it has none, or several.
    pub(crate) in_file: Option<Release>,
    /// Whether the log has the image.
    pub(crate) is_logged: bool,
    checkout: Checkout,
}

/// The clone that a file is in, which decides how much of Git's history is at hand.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Checkout {
    Complete,
    /// The file is in a clone that lacks earlier commits.
    Shallow,
    /// The file is not in a repository.
    Missing,
}

impl Checkout {
    fn of_repository(repository: Option<&Repository>) -> cli::Result<Self> {
        let Some(repository) = repository else { return Ok(Self::Missing) };
        if repository.is_shallow()? { Ok(Self::Shallow) } else { Ok(Self::Complete) }
    }
}

impl History {
    pub(crate) fn read(
        file: &EditedFile,
        chart: &ChartArgs,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<Self> {
        let repository = file.path.as_deref().and_then(Repository::containing);
        Self::read_in(repository.as_ref(), file, chart, helm, image)
    }

    /// Reads from the repository that contains the file. It keeps what further files need of its branch.
    pub(crate) fn read_in(
        repository: Option<&Repository>,
        file: &EditedFile,
        chart: &ChartArgs,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<Self> {
        let name = image_name(image);
        let log = LogFile::read(file)?.log;
        let in_file = releases::unique_release(file, helm, &Overrides::new(), image)?;

        let checkout = Checkout::of_repository(repository)?;

        let timeline = if checkout == Checkout::Complete
            && let Some(repository) = repository
            && let Some(branch) = Branch::open(repository, file, helm)?
        {
            branch.timeline(chart, helm, image, &log, in_file.as_ref())?
        } else {
            timeline_from_log(&log, &name, in_file.as_ref())
        };

        let is_logged = !log.events_of_repository(&name).is_empty();
        Ok(Self { timeline, in_file, is_logged, checkout })
    }

    /// Returns the release of the deployed branch.
    pub(crate) fn running(&self) -> Option<&Release> {
        self.timeline.ran().last().map(|deployment| &deployment.release)
    }

    /// Fails if Git's history exists, but is not at hand.
    pub(crate) fn refuse_shallow_clone(&self) -> cli::Result<()> {
        if self.checkout == Checkout::Shallow {
            return Err(Error::invalid("reading the Git history", "the clone is shallow")
                .hint("use `chart-push --history`, or `git fetch --unshallow`"));
        }
        Ok(())
    }

    /// Fails unless Git's history was read.
    pub(crate) fn require_complete(&self, file: &EditedFile) -> cli::Result<()> {
        if self.checkout == Checkout::Missing {
            let reason = format!("{} is not in a Git repository", file.name);
            return Err(Error::invalid("reading the Git history", reason));
        }
        self.refuse_shallow_clone()
    }

    pub(crate) fn warn_if_incomplete(&self) {
        if self.checkout != Checkout::Complete {
            cli::warn_once(
                "without Git's history, this follows the release log, which may list releases that never ran here",
                "use a complete clone",
            );
        }
    }

    /// Returns a record for each release, the running one last.
    pub(crate) fn records(&self, template: &ChartImage) -> Vec<ChartImage> {
        let ran = self.timeline.ran();
        let mut records = Vec::new();

        // A person may withdraw a release that the environment has never had.
        for withdrawal in self.timeline.withdrawals() {
            let has_run = ran.iter().any(|deployment| withdrawal.covers(&deployment.release));
            if !has_run {
                let never_ran = Deployment { release: withdrawal.name.clone(), time: None, commit: None };
                records.push(self.record(never_ran, template));
            }
        }

        for deployment in ran {
            records.push(self.record(deployment.clone(), template));
        }
        records
    }

    fn record(&self, deployment: Deployment, template: &ChartImage) -> ChartImage {
        let Deployment { release, time, commit } = deployment;
        let is_withdrawn = self.timeline.withdrawal_of(&release).is_some();
        let is_tag_withdrawn =
            self.timeline.withdrawals().iter().any(|withdrawal| withdrawal.covers_tag_of(&release));

        ChartImage {
            rolled_back: Some(is_withdrawn),
            tag_rolled_back: Some(is_tag_withdrawn),
            tag: release.tag,
            digest: release.digest,
            commit,
            released_at: time,
            ..template.clone()
        }
    }
}

/// Without a deployed branch in Git, the log tells what has run, and the file what runs now.
fn timeline_from_log(log: &Log, name: &str, in_file: Option<&Release>) -> Timeline {
    let mut ran = deployed::by_log(log, name);
    if let Some(release) = in_file {
        deployed::add(&mut ran, Deployment { release: release.clone(), time: None, commit: None });
    }

    Timeline::new(name, log, ran)
}
