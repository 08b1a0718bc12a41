//! Chooses the release that an environment gets by a release, a promotion, a rollback or an edit.

use std::path::Path;

use app_files::release_log::{Action, Release};
use cli::{Answer, Context, Error, Input, Out};
use oci::{Digest, Reference};

use crate::change::{self, Change, now};
use crate::chart::ChartEdits;
use crate::environments::Purpose;
use crate::file::EditedFile;
use crate::helm::{Helm, Overrides, RenderMode};
use crate::history::History;
use crate::log_file::{self, LogFile};
use crate::plan::{self, ValueEdits};
use crate::published::{Presence, Published};
use crate::rendering::image_name;
use crate::{ChartArgs, ReleaseArgs, environments, releases};

/// A version that stands in for the chart's default while another file is edited.
const MASK_TAG: &str = "0.0.1";

/// One image in the file of one environment.
pub(crate) struct Environment<'a> {
    args: &'a ReleaseArgs,
    image: Reference,
    /// The tag and the digest of `--image`, as far as they are given.
    named: Release,
    file: EditedFile,
    helm: Helm,
    history: History,
    change: Change,
}

impl<'a> Environment<'a> {
    pub(crate) fn open(args: &'a ReleaseArgs) -> cli::Result<Self> {
        let image = args.image.parse().context("reading --image")?;
        let change = Change::begin(&args.files)?;
        let file = EditedFile::read(&Input::File(args.files[0].clone()))?;
        let helm = args.chart.helm(RenderMode::Auto)?;
        let history = History::read(&file, &args.chart, &helm, &image)?;
        Ok(Self { args, image, named: releases::named_release(&args.image), file, helm, history, change })
    }

    /// Deploys the release of `--image` for a pipeline or the updater.
    pub(crate) fn release(self, has_moving_tag: bool, out: &mut Out) -> cli::Result {
        crate::arguments::parse_image(&self.args.image)
            .map_err(|reason| Error::invalid("reading --image", reason))?;
        self.history.require_complete(&self.file)?;
        if change::is_refused(&self.file, &self.image, &self.history, &self.named) {
            return Ok(Answer::No);
        }

        let published = self.args.verify.connect(&self.file, &self.image, true)?;
        // Pinning the tag that runs would restart its pods for nothing.
        let release = if self.history.in_file.as_ref() == Some(&self.named) {
            self.named.clone()
        } else {
            releases::requested_release(&published.pin(&releases::reference(&self.image, &self.named)?)?)
        };
        let action = if has_moving_tag { Action::Followed } else { Action::Released };
        self.deploy(action, &release, &published, out)
    }

    /// Deploys the release that another environment's file pins.
    pub(crate) fn promote(self, from: &Path, out: &mut Out) -> cli::Result {
        let context = format!("promoting {}", self.args.image);
        let source = EditedFile::read(&Input::File(from.to_owned()))?;
        let release = releases::release_of(&releases::running(&source, &self.helm, &self.image)?);
        if !release.is_named(&self.named) {
            return Err(Error::invalid(
                context,
                format!("{} has {}", source.name, releases::reference(&self.image, &release)?),
            ));
        }

        if release.digest.is_none() {
            return Err(Error::invalid(
                context,
                format!("{} has no digest of it, and a tag can move", source.name),
            )
            .hint("deploy it there with `helm-bump apply --image NAME:TAG@DIGEST`"));
        }

        let source_log = LogFile::read(&source)?;
        let has_moving_tag = source_log
            .log
            .events(&image_name(&self.image))
            .iter()
            .any(|event| event.action == Action::Followed && event.release.tag == release.tag);

        self.history.refuse_shallow_clone()?;
        if change::is_refused(&self.file, &self.image, &self.history, &release) {
            return Ok(Answer::No);
        }

        let published = self.args.verify.connect(&self.file, &self.image, false)?;
        if self.history.in_file.as_ref() != Some(&release) {
            published.require(&releases::reference(&self.image, &release)?)?;
        }

        self.deploy(
            if has_moving_tag { Action::Followed } else { Action::Promoted },
            &release,
            &published,
            out,
        )
    }

    /// Withdraws the running release, and returns to the last one that ran and is not withdrawn.
    pub(crate) fn roll_back(mut self, out: &mut Out) -> cli::Result {
        let context = format!("rolling back {}", self.args.image);
        // Fail early if the file has no release of the image.
        releases::running(&self.file, &self.helm, &self.image)?;
        self.history.refuse_shallow_clone()?;

        let Some(running) = self.history.running().cloned() else {
            return Err(Error::invalid(
                context,
                format!("the deployed {} has no release of it", self.file.name),
            ));
        };
        if !running.is_named(&self.named) {
            return self.withdraw_former(&running, &context, out);
        }

        let timeline = &self.history.timeline;
        // A rollback withdraws either one build, which is a digest, or a version, which is a tag with all its builds.
        let has_only_rebuilds = self.named.tag.is_none() && timeline.earlier(false).is_empty();
        let is_one_build =
            self.named.digest.is_some() || has_only_rebuilds || timeline.has_moving_tag(&running);
        let published = self.args.verify.connect(&self.file, &self.image, false)?;
        let target = self.rollback_target(is_one_build, &published, &context)?;
        if target.digest.is_none() {
            cli::warn(format!(
                "{} was deployed without a digest, so its tag may have moved",
                releases::reference(&self.image, &target)?
            ));
        }

        let name = if is_one_build { running } else { Release { digest: None, ..running } };
        self.history.timeline.record(Action::Withdrawn, &name, Some(&now()));
        self.deploy(Action::Restored, &target, &published, out)
    }

    /// Withdraws a release that no longer runs, so that no rollback returns to it.
    fn withdraw_former(mut self, running: &Release, context: &str, out: &mut Out) -> cli::Result {
        let timeline = &mut self.history.timeline;
        if timeline.withdrawals().iter().any(|withdrawal| withdrawal.is_meant_by(&self.named)) {
            cli::info(format!("{} is already rolled back", self.args.image));
            // After a revert, only Git's history has the withdrawal, and that may be rewritten.
            self.change.record(&self.file, &self.history)?;
            return self.change.write(&[], false, out);
        }

        let runs = format!("{} has {}", self.file.name, releases::reference(&self.image, running)?);
        let mut releases = timeline.ran().iter().map(|deployment| &deployment.release);
        let Some(former) = releases.rfind(|release| release.is_named(&self.named)) else {
            return Err(Error::invalid(context, runs));
        };
        let name = Release { tag: former.tag.clone(), digest: self.named.digest.clone() };
        timeline.record(Action::Withdrawn, &name, Some(&now()));
        cli::info(format!("{} is withdrawn; {runs}, which stays", self.args.image));
        self.change.record(&self.file, &self.history)?;
        self.change.write(&[], false, out)
    }

    /// Returns the latest build of the previous version that the registry still has. It never goes back further.
    fn rollback_target(
        &self,
        is_one_build: bool,
        published: &Published,
        context: &str,
    ) -> cli::Result<Release> {
        let earlier = self.history.timeline.earlier(is_one_build);
        let Some(previous) = earlier.first() else {
            self.history.require_complete(&self.file)?;
            let error = Error::invalid(context, format!("{} has had no earlier release", self.file.name));
            let has_builds = !self.history.timeline.earlier(true).is_empty();
            return Err(if has_builds {
                error.hint("to return to an earlier build of this tag, name the bad digest")
            } else {
                error
            });
        };

        let has_moving_tag = self.history.timeline.has_moving_tag(previous);
        let builds = earlier
            .iter()
            .take_while(|build| *build == previous || !has_moving_tag && build.tag == previous.tag);
        for build in builds {
            let image = releases::reference(&self.image, build)?;
            if published.find(&image)? != Presence::Missing {
                return Ok((*build).clone());
            }
            cli::warn(format!("the registry does not have {image}"));
        }

        Err(Error::invalid(context, format!("the registry does not have the previous release, {previous}"))
            .hint(
                "`helm-bump status` lists the older ones that exist; set one with `helm-bump apply --image`",
            ))
    }

    /// Sets the release in the environment's files, records it in the log, and writes both.
    fn deploy(
        mut self,
        action: Action,
        release: &Release,
        published: &Published,
        out: &mut Out,
    ) -> cli::Result {
        let image = releases::reference(&self.image, release)?;
        let inputs = self.args.files.iter().map(|path| EditedFile::read(&Input::File(path.clone())));
        let mut files = inputs.collect::<cli::Result<Vec<_>>>()?;

        // Another environment keeps a promoted release only if its own file has it, even if it inherits the same today.
        let masked_helm = self.with_masked_defaults(release)?;
        set_image(
            &mut files,
            &image,
            ChartEdits { app_version: self.args.app_version.as_deref(), bump: self.args.bump },
            masked_helm.as_ref().unwrap_or(&self.helm),
        )?;

        if files.iter().any(|file| file.is_changed() && !file.is_chart) {
            let purpose = if action == Action::Restored { Purpose::Rollback } else { Purpose::Release };
            environments::check_others(&files, &self.helm, &image, purpose)?;
            if !self.change.deploy(&self.file, &self.image, &mut self.history, action, release)? {
                return Ok(Answer::No);
            }
            // The release that is replaced is the target of a rollback, and may be older than its log.
            if let Some(replaced) = self.history.running()
                && action != Action::Restored
            {
                published.retain(&releases::reference(&self.image, replaced)?);
            }
            published.retain(&image);
        } else {
            self.change.record(&self.file, &self.history)?;
        }

        self.change.write(&files, self.args.bump.is_some(), out)
    }

    /// If the chart's defaults have the release's tag or digest, returns a renderer whose defaults have another version.
    /// With it, the environment's file has to set the release itself instead of inheriting it.
    fn with_masked_defaults(&self, release: &Release) -> cli::Result<Option<Helm>> {
        let Some(chart) = self.helm.find_chart(&self.file, &Overrides::new()) else { return Ok(None) };
        let Some(text) = &chart.defaults else { return Ok(None) };
        let path = chart.directory().join("values.yaml");
        let mut defaults = [EditedFile::new(path.display().to_string(), Some(path.clone()), text)];
        let Some(default) =
            releases::unique_release(&defaults[0], &self.helm, &Overrides::new(), &self.image)?
        else {
            return Ok(None);
        };

        if release.digest.is_none() || default.tag != release.tag && default.digest != release.digest {
            return Ok(None);
        }

        let mask = Reference {
            tag: Some(MASK_TAG.to_owned()),
            digest: Some(Digest::sha256(b"")),
            ..self.image.clone()
        };
        if let Err(error) =
            set_image(&mut defaults, &mask, ChartEdits { app_version: None, bump: None }, &self.helm)
        {
            cli::warn(format!("{} may go on inheriting its version from the chart: {error}", self.file.name));
            return Ok(None);
        }

        let [defaults] = defaults;
        Ok(Some(self.args.chart.helm(RenderMode::Auto)?.with_file(path, defaults.edited_text)))
    }
}

fn set_image(
    files: &mut [EditedFile],
    image: &Reference,
    chart_edits: ChartEdits,
    helm: &Helm,
) -> cli::Result<()> {
    let edits = ValueEdits {
        assignments: Vec::new(),
        images: vec![image.clone()],
        policies: Vec::new(),
        all_occurrences: true,
        create_missing: false,
    };
    plan::edit_files(files, &edits, chart_edits, helm)
}

/// Records the releases that an edit changes: those of `--image`, and those of a file's log, which `--set` may change.
/// Returns false if one of them is withdrawn.
pub(crate) fn record_edits(
    change: &mut Change,
    files: &[EditedFile],
    chart: &ChartArgs,
    helm: &Helm,
    named: &[Reference],
) -> cli::Result<bool> {
    let edits: Overrides =
        files.iter().filter_map(|file| Some((file.path.clone()?, file.edited_text.clone()))).collect();
    for file in
        files.iter().filter(|file| file.is_changed() && !file.is_chart && log_file::can_have_log(file))
    {
        let log = LogFile::read(file)?.log;
        let logged = log.images().filter(|name| !named.iter().any(|image| image_name(image) == *name));
        let logged: Vec<Reference> = logged.filter_map(|name| name.parse().ok()).collect();

        let original = EditedFile::new(file.name.clone(), file.path.clone(), &file.original_text);
        for image in named.iter().chain(&logged) {
            let before = releases::unique_release(&original, helm, &Overrides::new(), image)?;
            let after = releases::unique_release(file, helm, &edits, image)?;
            let Some(after) = after.filter(|after| Some(after) != before.as_ref()) else { continue };
            let mut history = History::read(&original, chart, helm, image)?;
            if !change.deploy(file, image, &mut history, Action::Set, &after)? {
                return Ok(false);
            }
        }
    }

    Ok(true)
}

/// Lifts the withdrawal of a release.
pub(crate) fn allow(name: &str, chart: &ChartArgs, path: &Path, out: &mut Out) -> cli::Result {
    let image =
        crate::arguments::parse_image(name).map_err(|reason| Error::invalid("reading --image", reason))?;
    let mut change = Change::begin(&[path.to_owned()])?;
    let file = EditedFile::read(&Input::File(path.to_owned()))?;
    let helm = chart.helm(RenderMode::Auto)?;
    // Fail early if the file does not have the image.
    releases::in_effect(&file, &helm, &image)?;

    let mut history = History::read(&file, chart, &helm, &image)?;

    let named = releases::named_release(name);
    let lifted = history.timeline.withdrawals().iter().filter(|withdrawal| withdrawal.is_meant_by(&named));
    let lifted: Vec<_> = lifted.map(|withdrawal| withdrawal.name.clone()).collect();
    if lifted.is_empty() {
        history.require_complete(&file)?;
        cli::info(format!("{name} is not withdrawn in {}", file.name));
        return Ok(Answer::Yes);
    }

    for release in &lifted {
        history.timeline.record(Action::Allowed, release, Some(&now()));
    }

    change.record(&file, &history)?;
    change.write(&[], false, out)
}
