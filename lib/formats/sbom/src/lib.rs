//! Bills of materials: what is inside an image, in the forms others read and write.
//!
//! A [`Bom`] is the records of packages with the one that ends them. [`cyclonedx`]
//! and [`spdx`] write it for other tools, with the same bytes each time, and
//! [`read`] takes back what they wrote without a loss, and what others write:
//!
//! ```
//! let records = br#"{"record":"package","purl":"pkg:npm/lodash@4.17.21","type":"npm","name":"lodash","version":"4.17.21","source_name":null,"source_version":null,"distro":null,"location":"app/node_modules/lodash/package.json","layer":null,"confidence":"high","owner":null,"replace":null}
//! {"record":"package-list","target":"app","digest":null,"distro":null,"packages":{"npm":1},"unread":[]}"#;
//! let bom = sbom::read(records)?;
//! assert_eq!(sbom::read(&sbom::cyclonedx(&bom, None))?, bom);
//! # Ok::<(), sbom::Error>(())
//! ```

mod cyclonedx;
mod envelope;
mod purl;
mod release;
mod spdx;
mod syft;
mod told;

use std::io::Read as _;

use fault::{Fault, FaultKind};
use image_records::{Package, PackageList};
use serde_json::Value;
use sha2::{Digest, Sha256};
use text_input::{ForeignFormat, InputReader};

pub use cyclonedx::write as cyclonedx;
pub use envelope::opened;
pub use purl::{NotAPurl, Purl, decoded};
pub use release::{code_name, release, said as release_said, vendor};
pub use spdx::write as spdx;

/// Packages, and the record that ends their list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bom {
    /// The packages, in the order of their records.
    pub packages: Vec<Package>,
    /// What ends the list.
    pub list: PackageList,
}

/// Why a text is no bill of materials.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is no JSON, or not of the shape its form has.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// A line is none of the records it should be.
    #[error("line {line}: {source}")]
    Record {
        /// The line, from 1.
        line: usize,
        /// What is wrong.
        source: serde_json::Error,
    },
    /// Whoever should have written it has failed.
    #[error("it is empty")]
    Empty,
    /// It begins as XML, and is none.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// Something else, by its name.
    #[error("this is {0}")]
    Other(&'static str),
    /// A format that no list of packages has.
    #[error("this is {0}")]
    Foreign(ForeignFormat),
    /// JSON, but of no form we know.
    #[error("not a list of packages in a supported format")]
    Unknown,
    /// Several documents in one file.
    #[error("{0} lists of packages; pass one at a time")]
    Several(usize),
    /// The record that ends the list is missing: whoever wrote it was cut off.
    #[error("cut off: the last record `package-list` is missing")]
    CutOff,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::CutOff | Self::Empty => FaultKind::Unavailable,
            // Whoever wrote it was cut off within a record.
            Self::Json(source) | Self::Record { source, .. } if source.is_eof() => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        let known = "use img-sbom's records, CycloneDX, SPDX, or Syft's JSON";
        matches!(self, Self::Other(_) | Self::Foreign(_) | Self::Unknown).then(|| known.to_owned())
    }
}

/// Reads records of packages, `CycloneDX` as JSON or XML, SPDX 2 as JSON or tags, SPDX 3, or Syft's
/// own JSON, inside of a signed statement or GitHub's answer as well.
///
/// # Errors
/// Fails if it is none of these, or was cut off.
pub fn read(text: &[u8]) -> Result<Bom, Error> {
    if let Some(bom) = records(text)? {
        return Ok(bom);
    }
    let words = str::from_utf8(text).unwrap_or_default();
    if words.trim_start().starts_with('<') {
        return cyclonedx::read_xml(words);
    }
    if spdx::is_tags(words) {
        return Ok(spdx::read_tags(words));
    }
    match serde_json::from_slice(text) {
        Ok(Value::Array(_)) => rows(text, Error::Unknown),
        Ok(found) => document(found),
        Err(_) if text.trim_ascii().is_empty() => Err(Error::Empty),
        Err(error) if error.is_eof() => Err(error.into()),
        Err(_) if !words.trim_start().starts_with(['{', '[']) => {
            Err(ForeignFormat::detect_text(words).map_or(Error::Unknown, Error::Foreign))
        }
        Err(error) => rows(text, error.into()),
    }
}

/// Records in a list or over several lines; or several documents, of which one lists packages, as
/// `cosign download attestation` prints them.
fn rows(text: &[u8], otherwise: Error) -> Result<Bom, Error> {
    let mut lines = Vec::new();
    if InputReader::records(text).read_to_end(&mut lines).is_err() {
        return Err(otherwise);
    }
    if let Some(bom) = records(&lines)? {
        return Ok(bom);
    }
    let values = lines.split(|&byte| byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
    let mut found: Vec<_> = values.filter_map(|value: Value| document(value).ok()).collect();
    match (found.pop(), found.len()) {
        (None, _) => Err(otherwise),
        (Some(bom), 0) => Ok(bom),
        (_, others) => Err(Error::Several(others + 1)),
    }
}

fn document(found: Value) -> Result<Bom, Error> {
    let mut document = opened(found);
    if let Value::String(text) = &document {
        return read(text.as_bytes());
    }
    envelope::tidy(&mut document);
    let says = |name: &str, word: &str| document[name].as_str().is_some_and(|text| text.contains(word));
    if says("bomFormat", "CycloneDX") || says("$schema", "cyclonedx") {
        cyclonedx::read(document)
    } else if says("spdxVersion", "SPDX-2") {
        spdx::read(document)
    } else if spdx::is_graph(&document) {
        Ok(spdx::read_graph(&document))
    } else if syft::is_it(&document) {
        syft::read(document)
    } else {
        Err(envelope::other(&document).map_or(Error::Unknown, Error::Other))
    }
}

/// The records of a stream; `None` if it does not begin with one.
fn records(text: &[u8]) -> Result<Option<Bom>, Error> {
    let lines =
        text.split(|&byte| byte == b'\n').enumerate().filter(|(_, line)| !line.trim_ascii().is_empty());
    let mut bom = Bom::default();
    let (mut first, mut ended) = (true, false);
    for (number, line) in lines {
        let wrong = |source| Error::Record { line: number + 1, source };
        let record: Value = match serde_json::from_slice(line) {
            Ok(record) => record,
            Err(_) if first => return Ok(None),
            Err(source) => return Err(wrong(source)),
        };
        match record["record"].as_str() {
            Some("package" | "package-list") if ended => {
                return Err(wrong(serde::de::Error::custom("a second list begins; pass one at a time")));
            }
            Some("package") => bom.packages.push(serde_json::from_value(record).map_err(wrong)?),
            Some("package-list") => {
                bom.list = serde_json::from_value(record).map_err(wrong)?;
                ended = true;
            }
            None if first => return Ok(None),
            // A stream can mix types.
            _ => {}
        }
        first = false;
    }
    match (first, ended) {
        (true, _) => Ok(None),
        (_, true) => Ok(Some(bom)),
        _ => Err(Error::CutOff),
    }
}

impl Bom {
    /// Puts the packages in order and counts them by kind.
    pub fn count(&mut self) {
        self.packages.sort_unstable();
        self.packages.dedup();
        self.list.packages.clear();
        for package in &self.packages {
            *self.list.packages.entry(package.kind).or_default() += 1;
        }
    }

    /// A UUID (RFC 9562, version 8) of what is in it.
    fn uuid(&self) -> String {
        let mut hash = Sha256::new();
        for package in &self.packages {
            hash.update(serde_json::to_vec(package).unwrap_or_default());
        }
        hash.update(serde_json::to_vec(&self.list).unwrap_or_default());
        let hash = hash.finalize();
        let hex: String = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        format!("{}-{}-8{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }
}

/// A document as a person can read it, with a line break at its end.
fn pretty(document: &impl serde::Serialize) -> Vec<u8> {
    let mut text = serde_json::to_vec_pretty(document).unwrap_or_default();
    text.push(b'\n');
    text
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as sbom;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
