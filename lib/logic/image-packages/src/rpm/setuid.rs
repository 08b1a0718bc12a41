//! Lists the files that RPM packages install with the setuid or setgid bit.

use super::header::{Header, tag};
use super::{bdb, ndb, sqlite};

/// `RPMTAG_FILEMODES`.
const FILE_MODES: u32 = 1030;
const SETUID_OR_SETGID: u16 = 0o6000;

/// Returns the path and mode of each file that a package of an RPM database ships as setuid or setgid, or
/// `None` if the database is damaged. `wal` is the `SQLite` write-ahead log, or empty.
pub fn rpm_setuid_files(database: &[u8], wal: &[u8]) -> Option<Vec<(String, u32)>> {
    let mut files = Vec::new();
    // Bound the work, because overlapping headers and shared directory names could multiply the input.
    let mut byte_budget = 2 * (database.len() + wal.len());
    let mut visit = |blob: &[u8]| {
        byte_budget = byte_budget.checked_sub(blob.len())?;
        let header = Header::parse(blob)?;
        let dirs: Vec<_> = header.strings(tag::DIR_NAMES).collect();
        let names = header.strings(tag::BASE_NAMES).zip(header.numbers(tag::DIR_INDEXES));
        for ((name, dir_index), mode) in names.zip(header.short_numbers(FILE_MODES)) {
            if mode & SETUID_OR_SETGID != 0 {
                let path = [*dirs.get(dir_index as usize)?, name].concat();
                byte_budget = byte_budget.checked_sub(path.len())?;
                files.push((String::from_utf8_lossy(&path).into_owned(), u32::from(mode)));
            }
        }
        Some(())
    };

    if ndb::has_magic(database) {
        ndb::for_each_blob(database, &mut visit)?;
    } else if bdb::has_magic(database) {
        bdb::for_each_blob(database, &mut visit)?;
    } else {
        if !sqlite::has_magic(database, wal) {
            return None;
        }
        sqlite::for_each_blob(database, wal, "Packages", &mut visit)?;
    }

    Some(files)
}
