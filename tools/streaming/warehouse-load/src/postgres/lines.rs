//! Passes the lines of a load to the loader of rows or to that of change records, as its first record decides.

use ndjson::Line;
use streaming_records::Load;

use super::changes::ChangeDatabase;
use super::copier::{CopySummary, RowCopier};
use super::loader::{LoadIdentity, Loader, ReadRows};
use crate::changes::{ChangeLoader, Failure, is_change};

/// The most lines that are held back because they are not JSON objects, and so do not decide.
const MAX_UNDECIDED_LINES: usize = 100;

/// The result of reading all lines of a load.
pub(super) enum Content {
    /// Plain rows, which are copied but not yet merged.
    Rows(CopySummary),
    /// Change records, which are applied. Holds their counts, and their statements for a plan.
    Changes(Load, Vec<String>),
}

enum Sink<'a, 'b> {
    Rows(Box<RowCopier<'a>>),
    Changes(Box<ChangeLoader<ChangeDatabase<'a, 'b>>>),
}

impl<'a, 'b> Sink<'a, 'b> {
    fn new(
        loader: &'a mut Loader<'b>,
        identity: &LoadIdentity,
        line: &[u8],
        should_apply: bool,
    ) -> cli::Result<Self> {
        if !is_change(line, |name| loader.has_column(name)) {
            return Ok(Self::Rows(Box::new(RowCopier::new(loader, identity, should_apply))));
        }
        let database = ChangeDatabase::new(loader, &identity.source, should_apply)?;
        Ok(Self::Changes(Box::new(ChangeLoader::new(database, should_apply)?)))
    }

    fn push_line(&mut self, line: &Line) -> Result<(), Failure> {
        match self {
            Self::Rows(copier) => Ok(copier.push_line(line)?),
            Self::Changes(changes) => changes.push_line(line),
        }
    }

    fn push_held_lines(&mut self, lines: &mut Vec<(Vec<u8>, u64, u64)>) -> Result<(), Failure> {
        lines.drain(..).try_for_each(|(bytes, number, length_bytes)| {
            self.push_line(&Line { bytes: &bytes, number, offset: 0, length_bytes })
        })
    }
}

/// Reads all lines, and returns their SHA-256 too. Without `should_apply`, they are only validated.
pub(super) fn read(
    loader: &mut Loader,
    identity: &LoadIdentity,
    read_rows: &mut ReadRows,
    should_apply: bool,
) -> Result<(Content, String), Failure> {
    let (mut loader, mut sink, mut held_lines) = (Some(loader), None, Vec::new());
    let sha256 = read_rows(&mut |line| {
        let decides = || {
            held_lines.len() == MAX_UNDECIDED_LINES || ndjson::for_each_field(line.bytes, |_, _| ()).is_ok()
        };
        // Without --reject, the first bad line ends the run.
        if let Some(loader) = loader.take_if(|loader| !loader.reject_args.is_enabled() || decides()) {
            sink.insert(Sink::new(loader, identity, line.bytes, should_apply)?)
                .push_held_lines(&mut held_lines)?;
        }
        let Some(sink) = &mut sink else {
            held_lines.push((line.bytes.to_vec(), line.number, line.length_bytes));
            return Ok(());
        };
        sink.push_line(line)
    })?;
    let mut sink = match (sink, loader) {
        (Some(sink), _) => sink,
        (None, Some(loader)) => Sink::new(loader, identity, b"", should_apply)?,
        (None, None) => unreachable!("the loader is taken only for a sink"),
    };
    sink.push_held_lines(&mut held_lines)?;
    let content = match sink {
        Sink::Rows(copier) => Content::Rows(copier.finish()?),
        Sink::Changes(mut changes) => {
            let (load, statements) = (changes.finish()?, changes.plan());
            Content::Changes(Load { computed: changes.into_database().skipped_fields(), ..load }, statements)
        }
    };
    Ok((content, sha256))
}
