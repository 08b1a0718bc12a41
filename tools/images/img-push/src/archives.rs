//! Opens archives and compressed files, which it recognizes by their content.
//!
//! Images contain damaged archives, for example as test data. Those are read as far as possible, and are no error.

use std::io::{self, Cursor, Read};

use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

/// The size of a tar header, which is the longest signature.
const HEAD_BYTES: u64 = 512;
/// A larger ZIP archive is kept in a temporary file while it is read.
const MAX_ZIP_BYTES_IN_MEMORY: usize = 64 << 20;

/// A function that searches a member, given its name and content. The content of a compressed file has no name.
pub(crate) type MemberSearch<'a, T> = dyn FnMut(Option<&str>, &mut dyn Read) -> io::Result<Option<T>> + 'a;

/// Returns the first result of `search` for a member of the file; `None` also if the file is no archive.
pub(crate) fn find_in_members<T>(
    file: &mut dyn Read,
    search: &mut MemberSearch<'_, T>,
) -> io::Result<Option<T>> {
    let mut head = Vec::new();
    Read::take(&mut *file, HEAD_BYTES).read_to_end(&mut head)?;
    let file = Cursor::new(head.as_slice()).chain(file);

    if head.first_chunk().is_some_and(archive::tar_header::is_intact) {
        return find_in_tar(file, search);
    }

    match head.as_slice() {
        // Java's modules have a header before the archive, and executable jars a script.
        [b'P', b'K', 3, 4, ..] | [b'J', b'M', 1, 0, ..] | [b'#', b'!', ..] => find_in_zip(file, search),
        [0x1f, 0x8b, ..] => search(None, &mut UntilDamage(flate2::read::MultiGzDecoder::new(file))),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => search(None, &mut UntilDamage(zstd::Decoder::new(file)?)),
        [b'B', b'Z', b'h', ..] => search(None, &mut UntilDamage(bzip2::read::MultiBzDecoder::new(file))),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => {
            search(None, &mut UntilDamage(lzma_rust2::XzReader::new(file, true)))
        }
        _ => Ok(None),
    }
}

fn find_in_tar<T>(file: impl Read, search: &mut MemberSearch<'_, T>) -> io::Result<Option<T>> {
    let mut archive = tar::Archive::new(file);
    for entry in archive.entries()?.map_while(Result::ok) {
        // This leaves out sparse files, whose holes may be of any size.
        if !entry.header().entry_type().is_file() {
            continue;
        }

        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        if let Some(found) = search(Some(&name), &mut UntilDamage(entry))? {
            return Ok(Some(found));
        }
    }

    Ok(None)
}

fn find_in_zip<T>(mut file: impl Read, search: &mut MemberSearch<'_, T>) -> io::Result<Option<T>> {
    // The list of members is at the end.
    let mut copy = tempfile::spooled_tempfile(MAX_ZIP_BYTES_IN_MEMORY);
    io::copy(&mut file, &mut copy)?;

    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let Ok(archive) = ZipArchive::from_seekable(copy, &mut buffer) else { return Ok(None) };
    let mut records = archive.entries(&mut buffer);
    while let Ok(Some(record)) = records.next_entry() {
        let Ok(entry) = archive.get_entry(record.wayfinder()) else { continue };
        let content: Box<dyn Read> = if record.compression_method() == CompressionMethod::DEFLATE {
            Box::new(flate2::read::DeflateDecoder::new(entry.reader()))
        } else {
            // The methods bzip2, xz and zstd are recognized like such files.
            Box::new(entry.reader())
        };

        let name = String::from_utf8_lossy(record.file_path().as_ref()).into_owned();
        if let Some(found) = search(Some(&name), &mut UntilDamage(content))? {
            return Ok(Some(found));
        }
    }

    Ok(None)
}

/// A reader that ends where its source fails.
struct UntilDamage<R>(R);

impl<R: Read> Read for UntilDamage<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Ok(0),
            result => result,
        }
    }
}
