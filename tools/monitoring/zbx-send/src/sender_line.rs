//! Recognises the input lines of `zabbix_sender --input-file`: `HOST KEY [CLOCK [NS]] VALUE`.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Input, Result};
use files::text::InputReader;
use process::{InterruptibleReader, StopSignal};
use zabbix::split_fields;

/// How much of the input is read to tell sender lines from records.
const MAX_HEAD_BYTES: usize = 4096;

/// Whether the input starts with a sender's line, rather than with JSON, YAML or a table.
fn starts_with_sender_line(head: &[u8]) -> bool {
    let head = String::from_utf8_lossy(head);
    let line = head.trim_start_matches('\u{feff}').trim_start().lines().next().unwrap_or_default();
    let is_name = |text: &str, others: &str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
    };

    // The value may be cut off.
    let fields = (3..=5)
        .find_map(|count| split_fields(line, count).or_else(|| split_fields(&format!("{line}\""), count)));
    fields.is_some_and(|fields| {
        is_name(&fields[0], "._- ") && is_name(fields[1].split('[').next().unwrap_or_default(), "._-")
    })
}

/// A file whose first bytes were already read.
pub(crate) struct PeekedFile {
    head: Cursor<Vec<u8>>,
    rest: InterruptibleReader<File>,
}

impl PeekedFile {
    /// Whether data is available or arrives within `timeout`.
    pub(crate) fn is_ready_within(&self, timeout: Duration) -> bool {
        self.head.position() < self.head.get_ref().len() as u64 || self.rest.is_ready_within(timeout)
    }
}

impl Read for PeekedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.head.read(buffer)? {
            0 => self.rest.read(buffer),
            bytes_read => Ok(bytes_read),
        }
    }
}

/// Opens the input, and returns whether it has sender lines instead of records.
pub(crate) fn open(
    input: &Input,
    is_sender_input: bool,
    stop: &Arc<StopSignal>,
) -> Result<(InputReader<PeekedFile>, bool)> {
    let context = format!("reading {input}");
    let file = input.open().context(&context)?;
    if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() == 0) {
        cli::warn(format!("{context}: it is empty"));
    }

    let mut rest = InterruptibleReader::new(file, stop);
    let mut head = Vec::new();
    while head.len() < MAX_HEAD_BYTES && !head.trim_ascii_start().contains(&b'\n') {
        let mut chunk = [0; MAX_HEAD_BYTES];
        match rest.read(&mut chunk).context(&context)? {
            0 => break,
            bytes_read => head.extend(&chunk[..bytes_read]),
        }
    }

    let is_sender_input = is_sender_input || starts_with_sender_line(&head);
    let file = PeekedFile { head: Cursor::new(head), rest };
    Ok((if is_sender_input { InputReader::text(file) } else { InputReader::records(file) }, is_sender_input))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_sender_lines_from_other_formats() {
        for head in ["cp1 load 1\n", "\u{feff}\n- k[a,b] \"cut", "\"Web 1\" k 1700000000 \"v\""] {
            assert!(starts_with_sender_line(head.as_bytes()), "{head}");
        }
        for head in ["{ \"host\" : 1 }", "[ 1, 2 ]", "host: cp1 x", "- host: cp1", "host,key,value", ""] {
            assert!(!starts_with_sender_line(head.as_bytes()), "{head}");
        }
    }
}
