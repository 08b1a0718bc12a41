//! Reads the entries and the manifest of a jar or a war
//! (<https://docs.oracle.com/en/java/javase/21/docs/specs/jar/jar.html>).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Read;

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive};

use crate::java::Error;

const MAX_ENTRY_BYTES: u64 = 256 << 20;

/// A ZIP archive in memory.
#[derive(Debug)]
pub struct Archive<'a> {
    /// The stored bytes of each entry.
    entries: BTreeMap<String, (CompressionMethod, &'a [u8])>,
}

impl<'a> Archive<'a> {
    /// Reads the list of entries.
    ///
    /// # Errors
    /// Fails if it is no ZIP archive, or a truncated one.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        let damaged = |error: rawzip::Error| Error(format!("not a ZIP archive: {error}"));
        let archive = ZipArchive::from_slice(bytes).map_err(damaged)?;
        let mut records = archive.entries();
        let mut entries = BTreeMap::new();
        while let Some(record) = records.next_entry().map_err(damaged)? {
            let (start, end) =
                archive.get_entry(record.wayfinder()).map_err(damaged)?.compressed_data_range();
            let to_index = |offset| usize::try_from(offset).unwrap_or(usize::MAX);
            let data = bytes
                .get(to_index(start)..to_index(end))
                .ok_or_else(|| Error("it ends too early".to_owned()))?;
            let name = String::from_utf8_lossy(record.file_path().as_ref()).into_owned();
            entries.insert(name, (record.compression_method(), data));
        }

        Ok(Self { entries })
    }

    /// Returns the names of the entries, in alphabetical order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(String::as_str)
    }

    /// Returns the content of an entry; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the entry is damaged or too large.
    pub fn read(&self, name: &str) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let Some(&(method, data)) = self.entries.get(name) else { return Ok(None) };
        if method == CompressionMethod::STORE {
            return Ok(Some(Cow::Borrowed(data)));
        }

        let mut content = Vec::new();
        let unpacked = DeflateDecoder::new(data).take(MAX_ENTRY_BYTES + 1).read_to_end(&mut content);
        match unpacked {
            Ok(size) if size as u64 > MAX_ENTRY_BYTES => Err(Error(format!("{name} is too large"))),
            Ok(_) => Ok(Some(Cow::Owned(content))),
            Err(error) => Err(Error(format!("{name}: {error}"))),
        }
    }

    /// Returns an attribute of the manifest's main section, such as `Main-Class`.
    ///
    /// # Errors
    /// Fails if the manifest is damaged.
    pub fn attribute(&self, name: &str) -> Result<Option<String>, Error> {
        Ok(self
            .read("META-INF/MANIFEST.MF")?
            .and_then(|manifest| find_attribute(&String::from_utf8_lossy(&manifest), name)))
    }
}

fn find_attribute(manifest: &str, name: &str) -> Option<String> {
    // A line that starts with a space continues the previous one.
    let text = manifest.replace("\r\n", "\n").replace('\r', "\n").replace("\n ", "");
    let mut attributes =
        text.lines().take_while(|line| !line.is_empty()).filter_map(|line| line.split_once(':'));
    let value = attributes.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1.trim();
    if value.is_empty() { None } else { Some(value.to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attribute_may_span_lines_and_is_only_read_from_the_main_section() {
        let manifest =
            "Manifest-Version: 1.0\r\nmain-class: shop.Ma\r\n in\r\n\r\nName: a\r\nClass-Path: b.jar\r\n";
        assert_eq!(find_attribute(manifest, "Main-Class").as_deref(), Some("shop.Main"));
        assert_eq!(find_attribute(manifest, "Class-Path"), None);
    }
}
