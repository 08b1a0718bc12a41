//! Builds the timeline of an environment: `deployed` tells what has run, and the log what is withdrawn.
//!
//! Git adds the withdrawals that the log lacks: those of a return without helm-bump, and lines that a commit has removed.

use app_files::release_log::{Deployment, Release, Timeline};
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
    /// Whether the file is in a clone that lacks earlier commits.
    is_shallow: bool,
    is_in_git: bool,
}

impl History {
    pub(crate) fn read(
        file: &EditedFile,
        chart: &ChartArgs,
        helm: &Helm,
        image: &Reference,
    ) -> cli::Result<Self> {
        let name = image_name(image);
        let log = LogFile::read(file)?.log;
        let in_file = releases::unique_release(file, helm, &Overrides::new(), image)?;
        let repository = file.path.as_deref().and_then(Repository::containing);
        let is_shallow = repository.as_ref().map(Repository::is_shallow).transpose()? == Some(true);

        let branch = match &repository {
            Some(repository) if !is_shallow => Branch::open(repository, file, helm)?,
            _ => None,
        };
        let timeline = if let Some(branch) = branch {
            branch.timeline(chart, helm, image, &log, in_file.as_ref())?
        } else {
            let mut ran = deployed::by_log(&log, &name);
            if let Some(release) = in_file.clone() {
                deployed::add(&mut ran, Deployment { release, time: None, commit: None });
            }
            Timeline::new(&name, &log, ran)
        };

        let is_logged = !log.events_of_repository(&name).is_empty();
        Ok(Self { timeline, in_file, is_logged, is_shallow, is_in_git: repository.is_some() })
    }

    /// Returns the release of the deployed branch.
    pub(crate) fn running(&self) -> Option<&Release> {
        self.timeline.ran().last().map(|deployment| &deployment.release)
    }

    /// Fails if Git's history exists, but is not at hand.
    pub(crate) fn refuse_shallow_clone(&self) -> cli::Result<()> {
        if self.is_shallow {
            return Err(Error::invalid("reading the Git history", "the clone is shallow")
                .hint("use `chart-push --history`, or `git fetch --unshallow`"));
        }
        Ok(())
    }

    /// Fails unless Git's history was read.
    pub(crate) fn require_complete(&self, file: &EditedFile) -> cli::Result<()> {
        if !self.is_in_git {
            let reason = format!("{} is not in a Git repository", file.name);
            return Err(Error::invalid("reading the Git history", reason));
        }
        self.refuse_shallow_clone()
    }

    pub(crate) fn warn_if_incomplete(&self) {
        if self.is_shallow || !self.is_in_git {
            cli::warn_once(
                "without Git's history, this follows the release log, which may list releases that never ran here",
                "use a complete clone",
            );
        }
    }

    /// Returns a record for each release, the running one last.
    pub(crate) fn records(&self, template: &ChartImage) -> Vec<ChartImage> {
        let ran = self.timeline.ran();
        let withdrawals = self.timeline.withdrawals();

        // A person may withdraw a release that the environment has never had.
        let never_ran = withdrawals
            .iter()
            .filter(|withdrawal| !ran.iter().any(|deployment| withdrawal.covers(&deployment.release)))
            .map(|withdrawal| Deployment { release: withdrawal.name.clone(), time: None, commit: None });

        let to_record = |Deployment { release, time, commit }| ChartImage {
            rolled_back: Some(self.timeline.withdrawal_of(&release).is_some()),
            tag_rolled_back: Some(withdrawals.iter().any(|withdrawal| withdrawal.covers_tag_of(&release))),
            tag: release.tag,
            digest: release.digest,
            commit,
            released_at: time,
            ..template.clone()
        };
        never_ran.chain(ran.iter().cloned()).map(to_record).collect()
    }
}
