//! Reports what each environment runs, since when, and what it can be rolled back to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use app_files::release_log::Release;
use cli::{Answer, Context, Error, Input, Out};
use delivery_records::ChartRelease;
use oci::Reference;

use crate::file::EditedFile;
use crate::git::Repository;
use crate::helm::{Helm, Overrides, RenderMode};
use crate::history::History;
use crate::log_file::{self, LogFile};
use crate::published::{Presence, Published};
use crate::rendering::image_name;
use crate::{ChartArgs, environments, releases};

/// The number of earlier versions that are listed.
const MAX_EARLIER: usize = 5;

#[derive(clap::Args)]
pub(crate) struct StatusArgs {
    /// Name of the image; may be repeated [default: those of the release logs]
    #[arg(long = "image", value_name = "NAME")]
    images: Vec<Reference>,
    #[command(flatten)]
    chart: ChartArgs,
    /// Files of environments, or directories to search
    #[arg(default_value = ".")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

pub(crate) fn run(args: &StatusArgs, out: &mut Out) -> cli::Result {
    let helm = args.chart.helm(RenderMode::Auto)?;
    let paths: BTreeSet<_> = args.paths.iter().flat_map(|path| find_files(path, &helm)).collect();
    let files = paths
        .into_iter()
        .map(|path| EditedFile::read(&Input::File(path)))
        .collect::<cli::Result<Vec<_>>>()?;
    let mut images = args.images.clone();

    if images.is_empty() {
        let mut names = BTreeSet::new();
        for file in &files {
            names.extend(LogFile::read(file)?.log.images().map(str::to_owned));
        }
        images = names
            .iter()
            .map(|name| name.parse().context("reading the release logs"))
            .collect::<cli::Result<_>>()?;
    }

    let published = Published::new(&args.registries, None, false)?;
    let mut reporter = Reporter { published, silent_registries: BTreeSet::new() };
    let mut has_releases = false;
    let mut answer = Answer::Yes;
    let mut repositories = BTreeMap::new();
    for file in &files {
        let repository = file.path.as_deref().and_then(Repository::containing);
        let repository = repository.map(|own| &*repositories.entry(own.root.clone()).or_insert(own));
        let chart = helm.find_chart(file, &Overrides::new());

        for image in crate::image::with_version(file, chart.as_ref(), &images)? {
            let history = History::read_in(repository, file, &args.chart, &helm, image)?;
            let Some(running) = history.running().filter(|_| history.in_file.is_some()) else {
                cli::warn(format!("{}: not listed: {} has no single version", file.name, image_name(image)));
                continue;
            };

            history.warn_if_incomplete();
            let record = reporter.describe(file, image, running, &history)?;
            if record.missing.as_ref().is_some_and(|missing| missing.contains(&running.to_string())) {
                cli::warn(format!(
                    "{}: the registry does not have {}",
                    file.name,
                    running.reference(&record.image)
                ));
                answer = Answer::No;
            }

            has_releases = true;
            out.emit(&record)?;
        }
    }

    if !has_releases {
        return Err(Error::invalid("looking for releases", "no environment found")
            .hint("for a repository without release logs, name the image with --image"));
    }
    Ok(answer)
}

/// Returns a file itself, or the files below a directory that have a log or are the values of a chart.
fn find_files(path: &Path, helm: &Helm) -> Vec<PathBuf> {
    let Some(directory) = path.canonicalize().ok().filter(|path| path.is_dir()) else {
        return vec![path.to_owned()];
    };

    let mut files = Vec::new();
    for file in environments::yaml_files(&directory, &["templates"]) {
        if log_file::path_for(&file).exists() {
            files.push(file);
        } else if file.ends_with("Chart.yaml")
            && let Some(chart) = file.parent()
        {
            files.extend(environments::values_files(chart, helm));
        }
    }

    files.iter().map(|file| environments::relative_to_current(file)).collect()
}

struct Reporter {
    published: Published,
    /// The registries that could not be queried, and are not queried again.
    silent_registries: BTreeSet<String>,
}

impl Reporter {
    fn describe(
        &mut self,
        file: &EditedFile,
        image: &Reference,
        running: &Release,
        history: &History,
    ) -> cli::Result<ChartRelease> {
        let mut earlier = Vec::<&Release>::new();
        let mut missing = Vec::new();
        if self.is_missing(image, running)? {
            missing.push(running.to_string());
        }

        for release in history.timeline.earlier(false) {
            let is_listed = !history.timeline.has_moving_tag(release)
                && earlier.iter().any(|other| other.tag == release.tag);
            if earlier.len() == MAX_EARLIER || missing.len() > MAX_EARLIER {
                break;
            } else if is_listed {
                continue;
            }
            if self.is_missing(image, release)? {
                missing.push(release.to_string());
            } else {
                earlier.push(release);
            }
        }

        Ok(ChartRelease {
            file: file.name.clone(),
            image: image_name(image),
            tag: running.tag.clone(),
            released_at: history.timeline.ran().last().and_then(|deployment| deployment.time.clone()),
            earlier: earlier.iter().map(ToString::to_string).collect(),
            withdrawn: history
                .timeline
                .withdrawals()
                .iter()
                .map(|withdrawal| withdrawal.name.to_string())
                .collect(),
            missing: if self.silent_registries.contains(&image.registry) { None } else { Some(missing) },
            digest: running.digest.clone(),
        })
    }

    fn is_missing(&mut self, image: &Reference, release: &Release) -> cli::Result<bool> {
        if self.silent_registries.contains(&image.registry) {
            return Ok(false);
        }
        let presence = self.published.find(&releases::reference(image, release)?)?;
        if presence == Presence::Unknown {
            self.silent_registries.insert(image.registry.clone());
        }
        Ok(presence == Presence::Missing)
    }
}
