//! Reads and writes the release log beside an environment's file.

use std::path::{Path, PathBuf};

use app_files::release_log::Log;
use cli::{Context, Input, Out};

use crate::file::{EditedFile, StagedFile};
use crate::git::Repository;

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
    path.push(app_files::release_log::SUFFIX);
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

    pub(crate) fn stage(&self) -> cli::Result<StagedFile> {
        let attributes = files::Attributes::mode(0o644);
        StagedFile::new(&self.name, Path::new(&self.name), &self.log.to_string(), &attributes)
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
