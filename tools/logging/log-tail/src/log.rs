//! A log: the file that is written, and those it was rotated into.
//!
//! Files are read one after the other, oldest first. They are known by what is in them: renamed,
//! copied or compressed, a file is gone on with where reading was.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cli::Context;
use logging_records::LogLines;
use serde::{Deserialize, Serialize};

use crate::lookout::Seen;
use crate::names::{self, Age};
use crate::part::{Next, Node, Part, last_line_start, unpacked};
use crate::place::{self, Place};

/// Nobody writes to a deleted file for longer, nor a line so slowly.
const DELETED: Duration = Duration::from_secs(5);
/// Programs that were not told of a rotation write on into the renamed file.
const RENAMED: Duration = Duration::from_mins(1);
/// So many files that are gone are remembered: one may come back compressed.
const REMEMBERED: usize = 32;
/// So much is read of one log before the others have their turn.
const TURN_BYTES: u64 = 8 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Log {
    /// The name it is written under.
    pub(crate) path: PathBuf,
    /// Whether lines came since it was last said to be quiet.
    begun: bool,
    /// Oldest first.
    parts: Vec<Part>,
    /// Since the last look.
    #[serde(skip)]
    lost: Lost,
}

/// What a look has to know.
#[derive(Debug)]
pub(crate) struct Look<'a> {
    /// This machine's name.
    pub(crate) host: &'a str,
    /// Where there is room for files that are unpacked.
    pub(crate) room: &'a Path,
    /// What is there now is passed over.
    pub(crate) from_end: bool,
    /// Deleted files are held open for so many unread bytes.
    pub(crate) hold_bytes: u64,
    /// Nobody looks again soon: what is missing now is lost.
    pub(crate) is_last: bool,
}

/// What nobody will read any more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lost {
    pub(crate) bytes: u64,
    /// How often a file was cut: what was written just before that, nobody can count.
    pub(crate) cuts: u64,
}

impl Log {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, begun: false, parts: Vec::new(), lost: Lost::default() }
    }

    /// Looks which files it has by now, and tells what is lost of those that are gone. `seen` are those that
    /// came since, and may be gone already.
    pub(crate) fn look(
        &mut self,
        look: &Look,
        seen: Vec<Seen>,
        refused: &mut impl FnMut(&Path, &io::Error),
    ) -> Lost {
        self.parts.iter_mut().for_each(|part| part.name = None);
        let files = names::files(&self.path).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                refused(&self.path, &error);
            }
            Vec::new()
        });
        let mut others = Vec::new();
        for (age, path) in &files {
            match fs::metadata(path) {
                Ok(about) if about.is_file() => {
                    let node = Node::of(&about);
                    match self.parts.iter_mut().find(|part| part.is_at(&node)) {
                        Some(part) => part.found(name_of(path), node),
                        None => others.push((age, path, node)),
                    }
                }
                Ok(_) => {}
                // Renamed since: the next look finds it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => refused(path, &error),
            }
        }
        self.find_cuts(&others);
        for Seen { age, file } in seen {
            let node = file.metadata().map(|about| Node::of(&about)).unwrap_or_default();
            let is_there = others.iter().any(|(_, _, other)| other.identity() == node.identity());
            if !is_there
                && !self.parts.iter().any(|part| part.was_at(&node))
                && let Err(error) = self.meet(file, None, age == Age::Now, look)
            {
                refused(&self.path.clone(), &error);
            }
        }
        // A part that nothing was read of fits many files: it gets its own before it takes another.
        others.sort_by_key(|(_, _, node)| !self.parts.iter().any(|part| part.is_unread_in(node)));
        for (age, path, _) in others {
            // Until whoever compresses it is done, the original is there.
            let original = path.with_extension("");
            if original != *path && files.iter().any(|(other, path)| other == age && *path == original) {
                continue;
            }
            let met =
                File::open(path).and_then(|file| self.meet(file, name_of(path), *age == Age::Now, look));
            match met {
                Err(error) if error.kind() != ErrorKind::NotFound => refused(path, &error),
                _ => {}
            }
        }
        self.let_go(look);
        std::mem::take(&mut self.lost)
    }

    /// Files that were cut while nobody ran.
    fn find_cuts(&mut self, others: &[(&Age, &PathBuf, Node)]) {
        for (_, _, node) in others {
            if let Some(part) = self.parts.iter_mut().find(|part| part.is_cut_to(node)) {
                part.lose_file();
                self.lost.cuts += 1;
            }
        }
    }

    /// A file that was not there, or not like this, when somebody looked last.
    fn meet(&mut self, file: File, name: Option<String>, is_written: bool, look: &Look) -> io::Result<()> {
        let node = Node::of(&file.metadata()?);
        if look.from_end {
            let offset = if is_written { last_line_start(&file, node.bytes)? } else { node.bytes };
            let place = Place::of(&file, offset)?;
            self.parts.push(Part { place, bytes: node.bytes, name, ..Part::new(look.host, file, node) });
            return Ok(());
        }
        let file = unpacked(file, look.room)?;
        let bytes = file.metadata()?.len();
        if bytes == 0 && !is_written {
            return Ok(());
        }
        // One that was renamed while nobody looked, or copied, or compressed.
        let nameless = self.parts.iter_mut().filter(|part| part.name.is_none());
        let fitting = nameless.filter(|part| part.goes_on_in(&file, &node, bytes, is_written));
        // One that nothing was read of fits many files: it has the last choice.
        if let Some(part) = fitting.min_by_key(|part| (!part.was_at(&node), part.place.offset == 0)) {
            self.lost.bytes += part.go_on_in(file, bytes, node, name)?;
            return Ok(());
        }
        // Somebody copies what is there, to cut it then; or has, and the next reading will notice.
        let is_copy = |part: &Part| {
            let whole = part.file.as_ref().filter(|_| part.name.is_some());
            whole.is_some_and(|whole| place::begins(&file, whole) || !part.place.fits(whole))
        };
        if !is_written && self.parts.iter().any(is_copy) {
            return Ok(());
        }
        self.parts.push(Part { bytes, name, ..Part::new(look.host, file, node) });
        Ok(())
    }

    /// Closes what nothing comes of any more, and forgets what is long gone.
    fn let_go(&mut self, look: &Look) {
        let log = name_of(&self.path);
        let held = self.parts.iter().filter(|part| part.name.is_none() && part.file.is_some());
        let mut held: u64 = held.map(Part::unread).sum();
        for part in self.parts.iter_mut().filter(|part| part.name != log || part.name.is_none()) {
            let is_deleted = part.name.is_none();
            if is_deleted && held > look.hold_bytes && part.file.take().is_some() {
                held -= part.unread();
                self.lost.bytes += part.give_up();
            }
            if part.unread() == 0 && part.is_quiet(if is_deleted { DELETED } else { RENAMED }) {
                part.file = None;
            }
            if is_deleted && part.file.is_none() && (look.is_last || part.is_quiet(DELETED)) {
                self.lost.bytes += part.give_up();
            }
        }
        let mut too_many = self.parts.iter().filter(|part| part.is_over()).count().saturating_sub(REMEMBERED);
        self.parts.retain(|part| {
            let goes = too_many > 0 && part.is_over();
            too_many -= usize::from(goes);
            !goes
        });
    }

    /// Whether it is gone with all its files, and all of it was given.
    pub(crate) fn is_over(&self) -> bool {
        !self.begun && self.parts.iter().all(Part::is_over)
    }

    /// Whether it has no file, and never had.
    pub(crate) fn is_missing(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether a last line without an end waits for the rest of it.
    pub(crate) fn unread(&self) -> u64 {
        self.parts.iter().map(Part::unread).sum()
    }

    /// Gives the lines that came. True if there may be more, or a look has to come first; `all` gives a
    /// last line without an end too.
    pub(crate) fn read(
        &mut self,
        room: &mut Vec<u8>,
        all: bool,
        give: &mut impl FnMut(LogLines, &[u8]) -> cli::Result<()>,
    ) -> cli::Result<bool> {
        let doing = format!("reading {}", self.path.display());
        // From the newest to the oldest: what is written to a new file comes after all that was
        // written to the one before, so that is in it by then.
        for part in self.parts.iter_mut().rev() {
            part.measure().context(&doing)?;
        }
        let (mut at, mut given) = (0, 0);
        while at < self.parts.len() && given < TURN_BYTES {
            let is_followed = self.parts[at + 1..].iter().any(|newer| newer.bytes > 0);
            let part = &mut self.parts[at];
            let is_done = all || (is_followed || part.name.is_none()) && part.is_quiet(DELETED);
            match part.next(room, is_done).context(&doing)? {
                Next::Lines { from, upto, offset } if from < upto => {
                    let ends = room[upto - 1] == b'\n';
                    if !ends {
                        room.truncate(upto);
                        room.push(b'\n');
                    }
                    let lines = &room[from..upto + usize::from(!ends)];
                    let (id, bytes) = (part.id.clone(), lines.len() as u64);
                    self.begun = true;
                    given += bytes;
                    give(LogLines { id, offset, bytes, ..self.head() }, lines)?;
                }
                Next::Lines { .. } => {}
                Next::Nothing => at += 1,
                Next::Cut => {
                    self.cut(at);
                    return Ok(true);
                }
            }
        }
        Ok(given >= TURN_BYTES)
    }

    /// Says once that nothing came for a while, or never will.
    pub(crate) fn quiet(&mut self, after: Duration) -> Option<LogLines> {
        let is_quiet = self.begun && self.parts.iter().all(|part| part.is_quiet(after));
        self.begun &= !is_quiet;
        is_quiet.then(|| LogLines { quiet: true, ..self.head() })
    }

    fn head(&self) -> LogLines {
        LogLines { path: self.path.display().to_string(), ..LogLines::default() }
    }

    /// The file of a part has other content now. What it had may be in a copy, which a look finds.
    fn cut(&mut self, at: usize) {
        let part = &mut self.parts[at];
        let (file, name, node) = part.lose_file();
        self.lost.cuts += 1;
        if let Some(file) = file {
            let new = Part::new(&format!("{} {:?}", part.id, SystemTime::now()), file, node);
            self.parts.insert(at + 1, Part { name, ..new });
        }
    }

    /// Whether a file was cut, and it was not looked since where its lines are.
    pub(crate) fn was_cut(&self) -> bool {
        self.lost.cuts > 0
    }
}

fn name_of(path: &Path) -> Option<String> {
    path.file_name().and_then(|name| name.to_str()).map(str::to_owned)
}

#[cfg(test)]
mod tests;
