//! Reads input files, holds their text before and after editing, and writes them back.

use std::collections::HashMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use cli::{Context, Error, Input, Out};
use delivery_records::ChartValue;

use crate::document::Documents;
use crate::edit::Editor;
use crate::{chart, pending};

const MAX_FILE_BYTES: u64 = yaml::edit::MAX_BYTES as u64;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A file's text before and after editing, with a record of each changed value. Both texts include any byte order
/// mark, since an edit in place keeps every other byte.
#[derive(Clone)]
pub(crate) struct EditedFile {
    pub(crate) name: String,
    /// The path with its directory resolved; `None` for standard input.
    pub(crate) path: Option<PathBuf>,
    pub(crate) original_text: Rc<str>,
    pub(crate) edited_text: Rc<str>,
    pub(crate) changed_values: Vec<ChartValue>,
    pub(crate) is_chart: bool,
    /// Whether a requested edit applies to it, even if the value was already right.
    pub(crate) is_matched: bool,
}

/// Splits a text into its byte order mark, which may be empty, and the rest.
pub(crate) fn split_bom(text: &str) -> (&str, &str) {
    text.split_at(if text.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len() } else { 0 })
}

pub(crate) fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
}

/// Resolves the directory of a path. The file itself may be a link, and still belongs to the chart it is in.
fn resolve_directory(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
}

impl EditedFile {
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let text = String::from_utf8(input.read(MAX_FILE_BYTES)?)
            .invalid(format!("reading {input}"))
            .map_err(|error| error.hint("only UTF-8 is edited in place: iconv -f UTF-16 -t UTF-8 FILE"))?;
        let path = if let Input::File(path) = input { resolve_directory(path) } else { None };
        Ok(Self::new(input.to_string(), path, &text))
    }

    pub(crate) fn new(name: String, path: Option<PathBuf>, text: &str) -> Self {
        let is_chart = chart::is_chart(split_bom(text).1);
        let text: Rc<str> = text.into();
        Self {
            name,
            path,
            original_text: Rc::clone(&text),
            edited_text: text,
            changed_values: Vec::new(),
            is_chart,
            is_matched: false,
        }
    }

    /// Parses the text as edited so far.
    pub(crate) fn parse(&self) -> cli::Result<Documents<'_>> {
        Documents::parse(self.body()).context(format!("reading {}", self.name))
    }

    /// Applies the batch of edits that `collect` makes.
    pub(crate) fn edit<T>(
        &mut self,
        collect: impl FnOnce(&mut Editor, &Documents) -> cli::Result<T>,
    ) -> cli::Result<T> {
        let documents = self.parse()?;
        let mut editor = Editor::new(&self.name, &documents.stream);
        let result = collect(&mut editor, &documents)?;
        let edited = self.with_edits(editor)?;
        *self = edited;
        Ok(result)
    }

    /// Returns the file with the editor's changes.
    pub(crate) fn with_edits(&self, editor: Editor) -> cli::Result<Self> {
        let (body, values) = editor.finish()?;
        let mut edited = self.clone();
        edited.edited_text = format!("{}{body}", split_bom(&self.original_text).0).into();
        edited.changed_values.extend(values);
        Ok(edited)
    }

    /// Fails if two options gave one value different texts.
    pub(crate) fn check_conflicts(&self) -> cli::Result<()> {
        let mut new_texts = HashMap::new();
        for ChartValue { field, line, after, .. } in &self.changed_values {
            if let Some(other) = new_texts.insert((field, line), after).filter(|other| *other != after) {
                let reason = format!("{field} would be set to both `{other}` and `{after}`");
                return Err(Error::invalid(format!("editing {}", self.name), reason));
            }
        }
        Ok(())
    }

    pub(crate) fn is_changed(&self) -> bool {
        self.original_text != self.edited_text
    }

    /// Returns the edited text without its byte order mark.
    pub(crate) fn body(&self) -> &str {
        split_bom(&self.edited_text).1
    }

    /// Emits a record for each changed value, and one for the file.
    pub(crate) fn report(&self, out: &mut Out) -> cli::Result<()> {
        for value in &self.changed_values {
            out.emit(value)?;
        }
        out.emit(&file_transaction::text_change(&self.name, &self.original_text, &self.edited_text))
    }

    fn stage(&self) -> cli::Result<StagedFile> {
        let context = format!("writing {}", self.name);
        // Replace the target of a symbolic link, not the link.
        let path = std::fs::canonicalize(&self.name).context(&context)?;
        let attributes = files::Attributes::from_path(&path).context(&context)?;
        StagedFile::new(&self.name, &path, &self.edited_text, &attributes)
    }
}

/// A file's new content, on the disk but not yet in its place.
pub(crate) struct StagedFile {
    context: String,
    file: files::AtomicFile,
}

impl StagedFile {
    pub(crate) fn new(
        name: &str,
        path: &Path,
        text: &str,
        attributes: &files::Attributes,
    ) -> cli::Result<Self> {
        let context = format!("writing {name}");
        let file = files::AtomicFile::create(path, attributes).context(&context)?;
        file.file().write_all(text.as_bytes()).and_then(|()| file.file().sync_all()).context(&context)?;
        Ok(Self { context, file })
    }
}

/// Puts the `staged` files in place, then the changed values, and the charts last. A full disk changes none of them.
/// With `is_bump`, each due version bump is recorded first, so that the next run can complete an interrupted one.
pub(crate) fn write_all(
    mut staged: Vec<StagedFile>,
    edited: &[EditedFile],
    is_bump: bool,
) -> cli::Result<()> {
    let (charts, values_files): (Vec<_>, Vec<_>) = edited.iter().partition(|file| file.is_chart);
    for file in values_files.iter().chain(&charts).filter(|file| file.is_changed()) {
        staged.push(file.stage()?);
    }

    if is_bump {
        let bumped_charts = charts.iter().filter(|chart| chart.is_changed());
        for chart in bumped_charts {
            pending::record_pending_bump(&chart.name, &chart.original_text)?;
        }
    }
    for staged in staged {
        staged.file.commit().context(staged.context)?;
    }

    if is_bump {
        charts.iter().try_for_each(|chart| pending::clear_pending_bump(&chart.name))
    } else {
        Ok(())
    }
}
