//! A file of a log: the one that is written, or an older one.

use std::fs::{File, Metadata};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use text_input::InputReader;

use crate::place::{self, Place};

/// Little enough for the processor's cache; more only for lines that need it.
const PIECE_BYTES: usize = 256 << 10;

/// Nobody reads a longer line: it comes in pieces.
pub(crate) const LINE_BYTES: usize = 1 << 20;

/// A file, whatever it is called by now.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    /// What tells it from any other file, on any machine.
    pub(crate) id: String,
    pub(crate) place: Place,
    /// How long it was when it was last looked at, unpacked.
    pub(crate) bytes: u64,
    /// By what the system knows it: it changes when the file is copied or compressed.
    pub(crate) node: Node,
    /// Open as long as something may come.
    #[serde(skip)]
    pub(crate) file: Option<File>,
    /// What it is called; none once it is deleted.
    #[serde(skip)]
    pub(crate) name: Option<String>,
    /// Since when nothing came.
    #[serde(skip, default = "Instant::now")]
    pub(crate) since: Instant,
}

/// A file on a disk, and its state there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Node {
    device: u64,
    number: u64,
    /// When it was made: a file that comes later may get the same number.
    made_ns: u64,
    pub(crate) bytes: u64,
    changed_ns: i64,
}

impl Node {
    pub(crate) fn of(about: &Metadata) -> Self {
        let changed_ns = about.mtime().wrapping_mul(1_000_000_000).wrapping_add(about.mtime_nsec());
        let made = about.created().ok().and_then(|made| made.duration_since(UNIX_EPOCH).ok());
        let made_ns = made.and_then(|made| u64::try_from(made.as_nanos()).ok()).unwrap_or_default();
        Self { device: about.dev(), number: about.ino(), made_ns, bytes: about.len(), changed_ns }
    }

    /// The same file, whatever is in it.
    pub(crate) fn identity(self) -> Self {
        Self { bytes: 0, changed_ns: 0, ..self }
    }
}

/// What was read of a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Whole lines: where they lie in the room, and in the file.
    Lines { from: usize, upto: usize, offset: u64 },
    /// Nothing that is whole.
    Nothing,
    /// It was cut: what stands there is not what follows.
    Cut,
}

impl Part {
    /// A file nobody knows, from its beginning on. `whose` tells it from the same file elsewhere, or before.
    pub(crate) fn new(whose: &str, file: File, node: Node) -> Self {
        let told = format!("{whose} {} {} {}", node.device, node.number, node.made_ns);
        Self {
            id: BASE64URL_NOPAD.encode(&Sha256::digest(told)[..6]),
            place: Place::default(),
            bytes: 0,
            node,
            file: Some(file),
            name: None,
            since: Instant::now(),
        }
    }

    /// Whether it is this file on the disk, and need not be opened: it is open, or all of it was read.
    pub(crate) fn is_at(&self, node: &Node) -> bool {
        if self.file.is_some() { self.was_at(node) } else { self.node == *node && self.unread() == 0 }
    }

    /// It was found under this name, in this state.
    pub(crate) fn found(&mut self, name: Option<String>, node: Node) {
        self.name = name;
        // A change that reading has not noticed stays one, also for a run that has only the state.
        if node.bytes == self.bytes && self.bytes >= self.place.offset {
            self.node = node;
        }
    }

    /// Whether this is its file, with all that was seen of it, and nothing was read yet.
    pub(crate) fn is_unread_in(&self, node: &Node) -> bool {
        self.place.offset == 0 && self.was_at(node) && (self.node == *node || node.bytes >= self.bytes)
    }

    /// Whether this is its file, and has become shorter than what was read. One that is compressed has
    /// always been so.
    pub(crate) fn is_cut_to(&self, node: &Node) -> bool {
        self.was_at(node) && self.node != *node && node.bytes < self.place.offset
    }

    /// Whether it is this file on the disk, whatever became of it.
    pub(crate) fn was_at(&self, node: &Node) -> bool {
        self.node.identity() == node.identity()
    }

    /// Whether a file has what follows here: it is the same one, or its copy, or was unpacked.
    pub(crate) fn goes_on_in(&self, file: &File, node: &Node, bytes: u64, is_written: bool) -> bool {
        let offset = self.place.offset;
        if is_written || self.was_at(node) {
            return self.was_at(node) && self.place.fits(file);
        }
        if offset == 0 {
            return match &self.file {
                // It may have grown since it was measured.
                Some(own) => place::begins(own, file),
                // From the beginning on any file is read alike.
                None => self.bytes > 0 && bytes >= self.bytes,
            };
        }
        if bytes < offset {
            // It was read on between the copy and the cut.
            return self.was_cut() && self.place.may_begin(file);
        }
        // A few bytes are what many files begin with.
        (offset >= 64 || bytes == offset) && self.place.fits(file)
    }

    /// Goes on there. Tells how much of what was seen is not in it.
    pub(crate) fn go_on_in(
        &mut self,
        file: File,
        bytes: u64,
        node: Node,
        name: Option<String>,
    ) -> io::Result<u64> {
        let lost = self.bytes.saturating_sub(bytes.max(self.place.offset));
        if bytes < self.place.offset {
            self.place = Place::of(&file, bytes)?;
        }
        (self.bytes, self.node, self.name) = (bytes, node, name);
        self.file = (self.unread() > 0).then_some(file);
        Ok(lost)
    }

    /// Its file has other content now.
    pub(crate) fn lose_file(&mut self) -> (Option<File>, Option<String>, Node) {
        self.since = Instant::now();
        (self.file.take(), self.name.take(), std::mem::take(&mut self.node))
    }

    /// Whether its file has other content, and it has none.
    fn was_cut(&self) -> bool {
        self.node == Node::default()
    }

    /// Nothing more comes: how much was never read.
    pub(crate) fn give_up(&mut self) -> u64 {
        let lost = self.unread();
        self.bytes = self.place.offset;
        lost
    }

    /// Whether it is gone, and all of it was read.
    pub(crate) fn is_over(&self) -> bool {
        self.file.is_none() && self.name.is_none() && self.unread() == 0
    }

    /// How much of it was not read.
    pub(crate) fn unread(&self) -> u64 {
        self.bytes.saturating_sub(self.place.offset)
    }

    pub(crate) fn is_quiet(&self, time: Duration) -> bool {
        self.since.elapsed() >= time
    }

    /// Looks how long it is.
    pub(crate) fn measure(&mut self) -> io::Result<()> {
        if let Some(file) = &self.file {
            self.bytes = file.metadata()?.len();
        }
        Ok(())
    }

    /// Reads lines into `room`, at most as far as it was measured. A last line without an end comes if
    /// `all` is asked for.
    pub(crate) fn next(&mut self, room: &mut Vec<u8>, all: bool) -> io::Result<Next> {
        let Some(file) = self.file.as_ref().filter(|_| self.bytes != self.place.offset) else {
            return Ok(Next::Nothing);
        };
        if self.bytes < self.place.offset {
            return Ok(Next::Cut);
        }
        let (back, offset) = (self.place.back(), self.place.offset);
        let unread = usize::try_from(self.unread()).unwrap_or(usize::MAX);
        let mut wanted = PIECE_BYTES;
        loop {
            let length = back + wanted.min(unread);
            room.resize(room.len().max(length), 0);
            let read = fill(file, &mut room[..length], offset - back as u64)?;
            let new = room.get(back..read).unwrap_or_default();
            // What a crash, or a writer that did not notice the cut, leaves of a file's holes.
            let zeros = new.iter().take_while(|byte| **byte == 0).count();
            // At the very end they may be what is yet to be written.
            let is_hole = zeros > 0 && (all || zeros < unread);
            let lines = memchr::memrchr(b'\n', new).map_or(0, |end| end + 1);
            let is_cut = new.len() >= LINE_BYTES || all && new.len() == unread;
            let (from, bytes) = match lines {
                _ if is_hole => (zeros, zeros),
                0 if is_cut => (0, new.len().min(LINE_BYTES)),
                0 if new.len() == wanted => {
                    wanted *= 2;
                    continue;
                }
                0 if read >= back => return Ok(Next::Nothing),
                lines => (0, lines),
            };
            if !self.place.advance(&room[..read], bytes) {
                return Ok(Next::Cut);
            }
            self.since = Instant::now();
            return Ok(Next::Lines { from: back + from, upto: back + bytes, offset });
        }
    }
}

/// The offset of the unfinished line at the end of a file of `length` bytes; `length` if there is none,
/// or if it is too long to be read in one piece.
pub(crate) fn last_line_start(file: &File, length: u64) -> io::Result<u64> {
    let start = length.saturating_sub(LINE_BYTES as u64);
    let mut tail = vec![0; usize::try_from(length - start).unwrap_or(LINE_BYTES)];
    let read = fill(file, &mut tail, start)?;
    Ok(match memchr::memrchr(b'\n', &tail[..read]) {
        Some(end) => start + end as u64 + 1,
        None if start == 0 && text_input::detect_compression(&tail[..read]).is_none() => 0,
        None => length,
    })
}

/// Reads until the room is full or the file ends.
fn fill(file: &File, room: &mut [u8], from: u64) -> io::Result<usize> {
    let mut read = 0;
    while read < room.len() {
        match file.read_at(&mut room[read..], from + read as u64) {
            Ok(0) => break,
            Ok(more) => read += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(read)
}

/// A file as it was written: one that is compressed is unpacked into one without a name, in `folder`.
pub(crate) fn unpacked(mut file: File, folder: &Path) -> io::Result<File> {
    let mut start = [0; 4];
    let read = fill(&file, &mut start, 0)?;
    if text_input::detect_compression(&start[..read]).is_none() {
        return Ok(file);
    }
    file.rewind()?;
    let mut plain = tempfile::tempfile_in(folder)?;
    io::copy(&mut InputReader::text(file.by_ref()), &mut plain)?;
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn part(text: &[u8]) -> (Part, File) {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text).unwrap();
        let writer = file.try_clone().unwrap();
        let node = Node::of(&file.metadata().unwrap());
        (Part::new("h", file, node), writer)
    }

    /// All there is, as it is given.
    fn read(part: &mut Part, all: bool) -> Vec<String> {
        let (mut room, mut pieces) = (Vec::new(), Vec::new());
        part.measure().unwrap();
        while let Next::Lines { from, upto, .. } = part.next(&mut room, all).unwrap() {
            pieces.push(String::from_utf8(room[from..upto].to_vec()).unwrap());
        }
        pieces
    }

    #[test]
    fn a_line_waits_for_its_end() {
        let (mut part, mut writer) = part(b"one\ntwo\nthr");
        assert_eq!(read(&mut part, false), ["one\ntwo\n"]);
        assert_eq!(read(&mut part, false), [""; 0]);
        writer.write_all(b"ee\n").unwrap();
        assert_eq!(read(&mut part, false), ["three\n"]);
        writer.write_all(b"end").unwrap();
        assert_eq!(read(&mut part, true), ["end"]);
    }

    #[test]
    fn a_long_line_comes_whole_and_an_endless_one_in_pieces() {
        let long = "x".repeat(600_000) + "\n";
        assert_eq!(read(&mut part(long.as_bytes()).0, false), [long]);
        let endless = vec![b'x'; LINE_BYTES * 5 / 2];
        let lengths: Vec<_> = read(&mut part(&endless).0, true).iter().map(String::len).collect();
        assert_eq!(lengths, [LINE_BYTES, LINE_BYTES, LINE_BYTES / 2]);
    }

    #[test]
    fn a_file_that_was_cut_is_noticed_however_long_it_is_by_now() {
        for after in ["", "new\n", "a longer one than before\n"] {
            let (mut part, writer) = part(b"before the cut\n");
            read(&mut part, false);
            writer.set_len(0).unwrap();
            writer.write_all_at(after.as_bytes(), 0).unwrap();
            part.measure().unwrap();
            assert_eq!(part.next(&mut Vec::new(), false).unwrap(), Next::Cut, "{after}");
        }
    }

    #[test]
    fn a_hole_is_passed_over() {
        let (mut part, writer) = part(b"");
        writer.write_all_at(b"behind\n", 300_000).unwrap();
        assert_eq!(read(&mut part, false).concat(), "behind\n");
    }

    #[test]
    fn what_was_compressed_is_read_as_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.gz");
        let packed = b"\x1f\x8b\x08\0\0\0\0\0\x02\x03\xcb\xcf\x4b\xe5\x02\0\x9f\xa8\x17\xf8\x04\0\0\0";
        std::fs::write(&path, packed).unwrap();
        let plain = unpacked(File::open(&path).unwrap(), folder.path()).unwrap();
        assert_eq!(Place::of(&plain, 4).unwrap(), Place::of(&part(b"one\n").1, 4).unwrap());
        // One that is still being written is read once it is whole.
        std::fs::write(&path, &packed[..20]).unwrap();
        assert!(unpacked(File::open(&path).unwrap(), folder.path()).is_err());
    }
}
