//! Releases, promotes, rolls back and allows the releases of one environment, and records each in its log.

use std::path::Path;
use std::time::SystemTime;

use cli::{Answer, Context, Error, Input, Out};
use oci::{Digest, Reference};
use release_log::{Action, Release, Timeline};

use crate::chart::ChartEdits;
use crate::file::{self, EditedFile};
use crate::helm::{Helm, Overrides, RenderMode};
use crate::history::History;
use crate::log_file::{self, LogFile};
use crate::plan::{self, ValueEdits};
use crate::published::{Presence, Published};
use crate::rendering::image_name;
use crate::{ChartArgs, ReleaseArgs, environments, image, releases};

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
}

fn now() -> String {
    cli::rfc3339(SystemTime::now()).to_string()
}

impl<'a> Environment<'a> {
    /// Reads the file and its history. Unless `needs_git` is set, a history that Git cannot read is only a warning.
    pub(crate) fn open(args: &'a ReleaseArgs, needs_git: bool) -> cli::Result<Self> {
        let image = args.image.parse().context("reading --image")?;
        let file = EditedFile::read(&Input::File(args.files[0].clone()))?;
        let helm = args.chart.helm(RenderMode::Auto)?;
        let history = match History::read(&file, &args.chart, &helm, &image) {
            Err(error) if !needs_git => {
                let history = History::read_without_git(&file, &helm, &image)?;
                image::warn(&error);
                history
            }
            history => history?,
        };
        Ok(Self { args, image, named: releases::named_release(&args.image), file, helm, history })
    }

    /// Deploys the release of `--image` for a pipeline or the updater, unless it is withdrawn.
    pub(crate) fn release(self, has_moving_tag: bool, out: &mut Out) -> cli::Result {
        crate::arguments::parse_image(&self.args.image)
            .map_err(|reason| Error::invalid("reading --image", reason))?;
        self.history.require_complete(&self.file)?;
        if let Some(withdrawal) = self.history.timeline.withdrawal_of(&self.named) {
            let name = withdrawal.name.reference(&image_name(&self.image));
            cli::warn_with_hint(
                format!("{}: {name} is withdrawn, and is not released", self.file.name),
                format!("to allow it again: helm-bump allow --image {name} {}", self.file.name),
            );
            return Ok(Answer::No);
        }
        let published = self.args.verify.connect(&self.file, &self.image, true)?;
        let release = self.named.clone();
        self.deploy(
            if has_moving_tag { Action::Followed } else { Action::Released },
            &release,
            &published,
            out,
        )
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
        let is_return =
            self.history.timeline.standing().iter().any(|earlier| earlier.release.is_same(&release));
        let published = self.args.verify.connect(&self.file, &self.image, false)?;
        self.deploy(
            if has_moving_tag && !is_return { Action::Followed } else { Action::Promoted },
            &release,
            &published,
            out,
        )
    }

    /// Withdraws the running release, and returns to the one before it.
    pub(crate) fn roll_back(mut self, out: &mut Out) -> cli::Result {
        let context = format!("rolling back {}", self.args.image);
        let running = releases::release_of(&releases::running(&self.file, &self.helm, &self.image)?);
        if !running.is_named(&self.named) {
            let mut withdrawals = self.history.timeline.withdrawals().iter();
            if withdrawals
                .any(|withdrawal| withdrawal.covers(&self.named) || withdrawal.name.is_named(&self.named))
            {
                cli::info(format!("{} is already rolled back", self.args.image));
                return Ok(Answer::Yes);
            }
            if !self.history.was_logged {
                self.history.require_complete(&self.file)?;
            }
            return Err(Error::invalid(
                context,
                format!("{} has {}", self.file.name, releases::reference(&self.image, &running)?),
            ));
        }
        let timeline = &self.history.timeline;
        let has_only_rebuilds = self.named.tag.is_none() && timeline.earlier(false).is_empty();
        let is_one_build = self.named.digest.is_some()
            || has_only_rebuilds
            || timeline.standing().last().is_some_and(|last| last.has_moving_tag);
        let published = self.args.verify.connect(&self.file, &self.image, false)?;
        let target = self.rollback_target(is_one_build, &published, &context)?;
        if target.digest.is_none() {
            cli::warn(format!(
                "{} was deployed without a digest, so its tag may have moved",
                releases::reference(&self.image, &target)?
            ));
        }
        if !is_one_build {
            self.history.timeline.record(
                Action::Withdrawn,
                &Release { digest: None, ..running },
                Some(&now()),
            );
        }
        self.deploy(Action::Restored, &target, &published, out)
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
        let builds = earlier.iter().take_while(|build| {
            *build == previous || !previous.has_moving_tag && build.release.tag == previous.release.tag
        });
        for build in builds {
            let image = releases::reference(&self.image, &build.release)?;
            if published.find(&image)? != Presence::Missing {
                return Ok(build.release.clone());
            }
            cli::warn(format!("the registry does not have {image}"));
        }
        Err(Error::invalid(
            context,
            format!("the registry does not have the previous release, {}", previous.release),
        )
        .hint("`helm-bump status` lists the older ones that exist; set one with `helm-bump apply --image`"))
    }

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
        let is_changed = files.iter().any(|file| file.is_changed() && !file.is_chart);
        if is_changed {
            environments::check_others(&files, &self.helm, &image)?;
            // The search for a rollback's target has checked it.
            if action != Action::Restored {
                if published.find(&image)? == Presence::Missing {
                    return Err(Error::invalid(format!("checking {image}"), "the registry does not have it"));
                }
                // The release that is replaced is the target of a rollback, and may be older than its log.
                if let Some(replaced) = &self.history.running {
                    published.retain(&releases::reference(&self.image, replaced)?);
                }
            }
            published.retain(&image);
            record(&mut self.history.timeline, action, release, &self.file)?;
        }
        let has_log = log_file::can_have_log(&self.file) && (is_changed || self.has_unrecorded_withdrawal());
        let mut log_file = self.history.log_file;
        log_file.log.set_events(&image_name(&image), self.history.timeline.events());
        write(
            &files,
            if has_log { std::slice::from_ref(&log_file) } else { &[] },
            self.args.bump.is_some(),
            out,
        )
    }

    /// Whether only Git's history shows a withdrawal, although the environment has a log.
    fn has_unrecorded_withdrawal(&self) -> bool {
        let recorded = self.history.log_file.timeline(&image_name(&self.image));
        let is_recorded = |name: &Release| recorded.withdrawals().iter().any(|other| other.name == *name);
        self.history.was_logged
            && !self.history.timeline.withdrawals().iter().all(|withdrawal| is_recorded(&withdrawal.name))
    }

    /// If the chart's defaults have the release's tag or digest, returns a renderer whose defaults have another version.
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

/// Records a deployment, and reports the withdrawals that it lifts.
fn record(timeline: &mut Timeline, action: Action, release: &Release, file: &EditedFile) -> cli::Result<()> {
    if action != Action::Restored
        && let Some(proposed) = log_file::open_proposal(file, timeline)?
    {
        timeline.record(Action::Superseded, &proposed, Some(&now()));
    }
    if let Some(withdrawal) = timeline.withdrawal_of(release) {
        cli::warn(format!("{}: {} was withdrawn, and is deployed again", file.name, withdrawal.name));
    }
    timeline.record(action, release, Some(&now()));
    Ok(())
}

/// Returns the logs of the files whose release `--image` changes, with these changes.
pub(crate) fn record_edits(
    files: &[EditedFile],
    helm: &Helm,
    images: &[Reference],
) -> cli::Result<Vec<LogFile>> {
    let edits: Overrides =
        files.iter().filter_map(|file| Some((file.path.clone()?, file.edited_text.clone()))).collect();
    let mut logs = Vec::new();
    for file in files.iter().filter(|file| {
        file.is_changed() && !file.is_chart && !images.is_empty() && log_file::can_have_log(file)
    }) {
        let original = EditedFile::new(file.name.clone(), file.path.clone(), &file.original_text);
        let mut log_file = LogFile::read(file)?;
        let unchanged_log = log_file.log.clone();
        for image in images {
            let before = releases::unique_release(&original, helm, &Overrides::new(), image)?;
            let after = releases::unique_release(file, helm, &edits, image)?;
            let Some(after) = after.filter(|after| {
                Some(after) != before.as_ref() && after.is_named(&releases::requested_release(image))
            }) else {
                continue;
            };
            let mut timeline = log_file.timeline(&image_name(image));
            if let Some(before) = &before {
                timeline.observe(Action::Found, before, None);
            }
            record(&mut timeline, Action::Set, &after, file)?;
            log_file.log.set_events(&image_name(image), timeline.events());
        }
        if log_file.log != unchanged_log {
            logs.push(log_file);
        }
    }
    Ok(logs)
}

/// Writes and reports the changed files. The logs come last: a release that a killed run has not recorded is found in
/// the file, whereas a recorded one that the file lacks would look reverted.
pub(crate) fn write(files: &[EditedFile], logs: &[LogFile], is_bump: bool, out: &mut Out) -> cli::Result {
    file::write_all(files, is_bump)?;
    logs.iter().try_for_each(LogFile::write)?;
    files.iter().filter(|file| file.is_changed()).try_for_each(|file| file.report(out))?;
    logs.iter().try_for_each(|log| log.report(out))?;
    Ok(Answer::Yes)
}

/// Lifts the withdrawal of a release.
pub(crate) fn allow(name: &str, chart: &ChartArgs, path: &Path, out: &mut Out) -> cli::Result {
    let image =
        crate::arguments::parse_image(name).map_err(|reason| Error::invalid("reading --image", reason))?;
    let file = EditedFile::read(&Input::File(path.to_owned()))?;
    let helm = chart.helm(RenderMode::Auto)?;
    releases::in_effect(&file, &helm, &image)?;
    let mut history = History::read(&file, chart, &helm, &image)?;
    let named = releases::named_release(name);
    let withdrawals = history.timeline.withdrawals().iter();
    let lifted =
        withdrawals.filter(|withdrawal| withdrawal.covers(&named) || withdrawal.name.is_named(&named));
    let lifted: Vec<_> = lifted.map(|withdrawal| withdrawal.name.clone()).collect();
    if lifted.is_empty() {
        history.require_complete(&file)?;
        cli::info(format!("{name} is not withdrawn in {}", file.name));
        return Ok(Answer::Yes);
    }
    for release in &lifted {
        history.timeline.record(Action::Allowed, release, Some(&now()));
    }
    history.log_file.log.set_events(&image_name(&image), history.timeline.events());
    write(&[], &[history.log_file], false, out)
}
