//! Opens the input as JSON lines, at the position of a checkpoint.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

use cli::{Context, Error};
use files::text::InputReader;
use ndjson::LineReader;
use process::{InterruptibleReader, StopSignal};
use row_options::Rows;

use crate::Args;
use crate::checkpoint::{self, Header};
use crate::parse::MAX_LINE_BYTES;

pub(crate) enum Source {
    /// Input in any format, read from its start.
    Rows(Box<Rows>),
    /// Plain JSON lines, whose byte offsets are those of the file.
    Resumable(Box<InputReader<InterruptibleReader<File>>>),
}

impl Source {
    /// Returns whether a read would not block.
    pub(crate) fn is_ready(&self) -> bool {
        match self {
            Self::Rows(rows) => rows.is_ready(),
            // It is a regular file.
            Self::Resumable(_) => true,
        }
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Rows(rows) => rows.read(buffer),
            Self::Resumable(reader) => reader.read(buffer),
        }
    }
}

/// Opens an input that is read once.
pub(crate) fn open(args: &Args, stop: &Arc<StopSignal>) -> cli::Result<LineReader<Source>> {
    Ok(LineReader::new(Source::Rows(Box::new(args.row_input.open(&args.input, stop)?)), MAX_LINE_BYTES))
}

/// The input of a run with a checkpoint.
pub(crate) struct CheckpointedFile {
    file: File,
    context: String,
}

impl CheckpointedFile {
    pub(crate) fn open(input: &cli::Input) -> cli::Result<Self> {
        let context = format!("reading {input}");
        let file = input.open().context(&context)?;
        if !file.metadata().context(&context)?.is_file() {
            return Err(Error::invalid(context, "a pipe cannot be read again")
                .hint("--checkpoint needs a file: stream-agg … < FILE"));
        }
        Ok(Self { file, context })
    }

    /// Checks that this is the file of the checkpoint, and that it has grown only if the run can continue.
    pub(crate) fn verify(&self, header: &Header) -> cli::Result<()> {
        let Self { file, context } = self;
        let restart_hint = "remove the checkpoint to start over";
        let file_len = file.metadata().context(context)?.len();
        let read_len = if header.is_converted { header.input.length_bytes } else { header.offset_bytes };

        // The checkpoints of earlier releases have only the hash of the last bytes.
        let has_same_tail = || {
            io::Result::Ok(
                read_len == 0 || checkpoint::sha256_before(file, read_len)? == header.before_sha256,
            )
        };
        let is_same =
            || io::Result::Ok(file_len >= read_len && has_same_tail()? && header.input.is_prefix_of(file)?);

        if !is_same().context(context)? {
            return Err(
                Error::invalid(context, "not the input that the checkpoint belongs to").hint(restart_hint)
            );
        }
        if file_len > read_len && header.is_converted {
            return Err(Error::invalid(context, "it has grown, and only JSON lines can be continued then")
                .hint(restart_hint));
        }

        if file_len > read_len && header.done {
            return Err(Error::invalid(context, "new rows came after its windows were closed")
                .hint(format!("{restart_hint}; --at-eof keep leaves windows open")));
        }
        Ok(())
    }

    /// Returns the lines after the checkpoint's position. Notes in `header` whether they are converted.
    pub(crate) fn lines(
        &self,
        args: &Args,
        header: &mut Header,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<LineReader<Source>> {
        let Self { file, context } = self;
        if header.is_converted || header.offset_bytes == 0 {
            // Standard input shares its position with `file`.
            (&*file).rewind().context(context)?;
            let mut rows = args.row_input.open(&args.input, stop)?;
            rows.detect()?;
            header.is_converted = rows.is_converted();

            if header.is_converted {
                let mut lines = LineReader::new(Source::Rows(Box::new(rows)), MAX_LINE_BYTES);
                // Converted rows have no position in the file, so those that were read are converted again.
                while lines.line_count() < header.lines {
                    let has_skipped_line = lines.next_line().is_some();
                    if !has_skipped_line && !lines.fill().context(context)? {
                        break;
                    }
                }
                return Ok(lines);
            }
        }

        let mut file = file.try_clone().context(context)?;
        file.seek(SeekFrom::Start(header.offset_bytes)).context(context)?;
        let reader =
            InputReader::resumable_records(InterruptibleReader::new(file, stop), header.offset_bytes);

        Ok(LineReader::resume_at(
            Source::Resumable(Box::new(reader)),
            MAX_LINE_BYTES,
            header.offset_bytes,
            header.lines,
        ))
    }

    /// Updates the checksums in `header` for its position. Converted rows depend on the whole file.
    pub(crate) fn update_checksums(&self, header: &mut Header) -> cli::Result<()> {
        let Self { file, context } = self;
        let read_len =
            if header.is_converted { file.metadata().context(context)?.len() } else { header.offset_bytes };
        header.input = header.input.extended(file, read_len).context(context)?;
        header.before_sha256 = checkpoint::sha256_before(file, read_len).context(context)?;
        Ok(())
    }
}
