//! Reads and writes the release log beside an environment's file.

use std::path::{Path, PathBuf};

use cli::{Context, Input, Out};
use release_log::{Action, Log, Release, Timeline};

use crate::file::EditedFile;
use crate::git::Repository;

/// The variable in which chart-push(1) names the target's commit while it adds to an open merge request.
const TARGET_VARIABLE: &str = "CHART_PUSH_TARGET";
const MAX_LOG_BYTES: u64 = 64 << 20;

pub(crate) struct LogFile {
    name: String,
    /// The text on disk; `None` if there is no log yet.
    original_text: Option<String>,
    pub(crate) log: Log,
}

/// Returns the path of a file's log.
pub(crate) fn path_for(file: &Path) -> PathBuf {
    let mut path = file.as_os_str().to_owned();
    path.push(release_log::SUFFIX);
    path.into()
}

/// Whether a file is in a Git repository, and not among a chart's templates, where Helm would render its log.
pub(crate) fn can_have_log(file: &EditedFile) -> bool {
    let is_templates =
        |path: &Path| path.ends_with("templates") && path.with_file_name("Chart.yaml").is_file();
    file.path
        .as_ref()
        .is_some_and(|path| Repository::containing(path).is_some() && !path.ancestors().any(is_templates))
}

/// Returns the running release if only an open merge request has it, so that the environment has never run it.
pub(crate) fn open_proposal(file: &EditedFile, timeline: &Timeline) -> cli::Result<Option<Release>> {
    let (Ok(target), Some(path), Some(running)) =
        (std::env::var(TARGET_VARIABLE), &file.path, timeline.standing().last())
    else {
        return Ok(None);
    };
    let Some(repository) = Repository::containing(path) else { return Ok(None) };
    let text = repository.read(&[target], &[path_for(path)])?.concat().pop().flatten().unwrap_or_default();
    let target_log = Log::parse(&text).context("reading the target's release log")?;
    let mut events = timeline.events().iter().filter(|event| event.release.is_same(&running.release));
    let is_merged =
        events.any(|event| event.action == Action::Found || target_log.events(&event.image).contains(event));
    Ok((!is_merged).then(|| running.release.clone()))
}

impl LogFile {
    pub(crate) fn read(file: &EditedFile) -> cli::Result<Self> {
        let path = path_for(Path::new(&file.name));
        let name = path.display().to_string();
        let original_text =
            if path.exists() { Some(Input::File(path).read_text(MAX_LOG_BYTES)?) } else { None };
        let log =
            Log::parse(original_text.as_deref().unwrap_or_default()).context(format!("reading {name}"))?;
        Ok(Self { name, original_text, log })
    }

    /// Returns the timeline of an image by this log alone.
    pub(crate) fn timeline(&self, image: &str) -> Timeline {
        let mut timeline = Timeline::new(image);
        timeline.read(self.log.events(image));
        timeline
    }

    pub(crate) fn write(&self) -> cli::Result<()> {
        files::replace(
            Path::new(&self.name),
            self.log.to_string().as_bytes(),
            &files::Attributes::mode(0o644),
        )
        .context(format!("writing {}", self.name))
    }

    pub(crate) fn report(&self, out: &mut Out) -> cli::Result<()> {
        let before = self.original_text.as_deref().unwrap_or_default();
        let mut change = file_transaction::text_change(&self.name, before, &self.log.to_string());
        if self.original_text.is_none() {
            change.action = records::Action::Create;
            change.before_sha256 = None;
        }
        out.emit(&change)
    }
}
