//! Reads compressed log files.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Decompresses a file into an unnamed temporary file in `temp_dir`. Returns any other file as it is.
pub(crate) fn decompress(mut file: File, temp_dir: &Path) -> io::Result<File> {
    let mut magic = [0; 10];
    let bytes_read = file.read_at(&mut magic, 0)?;
    let copy = |reader: &mut dyn Read| {
        let mut decompressed_file = tempfile::tempfile_in(temp_dir)?;
        io::copy(reader, &mut decompressed_file).map(|_| decompressed_file)
    };
    file.rewind()?;

    let input = BufReader::new(&file);
    match (&magic[..bytes_read], files::text::detect_compression(&magic[..bytes_read])) {
        (_, Some("gzip")) => copy(&mut flate2::bufread::MultiGzDecoder::new(input)),
        (_, Some(_)) => copy(&mut zstd::Decoder::with_buffer(input)?),
        ([0xfd, b'7', b'z', b'X', b'Z', 0, ..], _) => copy(&mut lzma_rust2::XzReader::new(input, true)),
        (
            [b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, 0x59, 0x26, ..]
            | [b'B', b'Z', b'h', _, 0x17, 0x72, ..],
            _,
        ) => copy(&mut bzip2::bufread::MultiBzDecoder::new(input)),
        ([0x04, 0x22, 0x4d, 0x18, ..], _) => copy(&mut lz4_flex::frame::FrameDecoder::new(input)),
        // Logback and Log4j put one file into each archive.
        ([b'P', b'K', 3, 4, ..], _) => match zip::ZipArchive::new(input)? {
            mut archive if archive.len() == 1 => copy(&mut archive.by_index(0)?),
            _ => Err(io::Error::other("the archive has more than one file")),
        },
        _ => Ok(file),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_only_a_complete_archive() {
        let dir = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(dir.path().join("a.gz"), bytes)?;
            let mut file = decompress(File::open(dir.path().join("a.gz"))?, dir.path())?;
            file.rewind().and_then(|()| io::read_to_string(file))
        };

        let gzip_bytes = b"\x1f\x8b\x08\0\0\0\0\0\x02\x03\xcb\xcf\x4b\xe5\x02\0\x9f\xa8\x17\xf8\x04\0\0\0";
        assert_eq!(
            (read(gzip_bytes).unwrap().as_str(), read(b"BZh9 text").unwrap().as_str()),
            ("one\n", "BZh9 text")
        );
        assert!(read(&gzip_bytes[..20]).is_err());
    }
}
