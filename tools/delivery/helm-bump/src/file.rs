//! Reads input files, holds their text before and after editing, and writes them back.

use cli::{Context, Input, Out};
use delivery_records::ChartValue;

use crate::edit::Editor;
use crate::pending;

const MAX_FILE_BYTES: u64 = yaml_edit::MAX_BYTES as u64;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// An input file. Its text includes any byte order mark, since an edit in place keeps every other byte.
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) text: String,
}

impl SourceFile {
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let text = String::from_utf8(input.read(MAX_FILE_BYTES)?)
            .invalid(format!("reading {input}"))
            .map_err(|error| error.hint("only UTF-8 is edited in place: iconv -f UTF-16 -t UTF-8 FILE"))?;
        Ok(Self { name: input.to_string(), text })
    }
}

/// Splits a text into its byte order mark, which may be empty, and the rest.
pub(crate) fn split_bom(text: &str) -> (&str, &str) {
    text.split_at(if text.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len() } else { 0 })
}

/// A file's text before and after editing, with a record of each changed value.
pub(crate) struct EditedFile {
    pub(crate) name: String,
    pub(crate) original_text: String,
    pub(crate) edited_text: String,
    pub(crate) changed_values: Vec<ChartValue>,
    pub(crate) is_chart: bool,
}

impl EditedFile {
    /// Applies the editor's changes to the file, and keeps its byte order mark.
    pub(crate) fn new(source: &SourceFile, editor: Editor, is_chart: bool) -> cli::Result<Self> {
        let (body, values) = editor.finish()?;
        let edited_text = format!("{}{body}", split_bom(&source.text).0);
        Ok(Self {
            name: source.name.clone(),
            original_text: source.text.clone(),
            edited_text,
            changed_values: values,
            is_chart,
        })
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
        self.changed_values.iter().try_for_each(|value| out.emit(value))?;
        out.emit(&file_transaction::text_change(&self.name, &self.original_text, &self.edited_text))
    }

    fn write(&self) -> cli::Result<()> {
        let context = format!("writing {}", self.name);
        // Replace the target of a symbolic link, not the link.
        let path = std::fs::canonicalize(&self.name).context(&context)?;
        let attributes = files::Attributes::from_path(&path).context(&context)?;
        files::replace(&path, self.edited_text.as_bytes(), &attributes).context(context)
    }
}

/// Writes the changed files, charts last. With `is_bump`, each due version bump is recorded first, so that the
/// next run can complete an interrupted one.
pub(crate) fn write_all(edited: &[EditedFile], is_bump: bool) -> cli::Result<()> {
    let (charts, values_files): (Vec<_>, Vec<_>) = edited.iter().partition(|file| file.is_chart);
    if is_bump {
        let mut bumped_charts = charts.iter().filter(|chart| chart.is_changed());
        bumped_charts
            .try_for_each(|chart| pending::record_pending_bump(&chart.name, &chart.original_text))?;
    }
    values_files.iter().chain(&charts).filter(|file| file.is_changed()).try_for_each(|file| file.write())?;
    if is_bump {
        charts.iter().try_for_each(|chart| pending::clear_pending_bump(&chart.name))
    } else {
        Ok(())
    }
}
