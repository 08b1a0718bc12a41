//! Reads and writes software bills of materials (SBOMs) and package URLs ([`Purl`]) for container images.
//!
//! A [`Bom`] holds the `package` records of an image and the `package-list` record that ends them.
//! [`cyclonedx`] and [`spdx`] serialize it deterministically. [`read`] parses their output without loss, and
//! also the SBOMs of other tools:
//!
//! ```
//! let records = br#"{"record":"package","purl":"pkg:npm/lodash@4.17.21","type":"npm","name":"lodash","version":"4.17.21","source_name":null,"source_version":null,"distro":null,"location":"app/node_modules/lodash/package.json","layer":null,"confidence":"high","owner":null,"replace":null}
//! {"record":"package-list","target":"app","digest":null,"distro":null,"packages":{"npm":1},"unread":[]}"#;
//! let bom = sbom::read(records)?;
//! assert_eq!(sbom::read(&sbom::cyclonedx(&bom, None))?, bom);
//! # Ok::<(), sbom::Error>(())
//! ```
//!
//! [`vex`] reads the statements that say whether a vulnerability affects those packages.

mod component;
mod cyclonedx;
mod envelope;
mod ownership;
mod purl;
mod release;
mod runtime;
mod spdx;
mod syft;
pub mod vex;

use std::io::Read as _;

use delivery_records::{Package, PackageList};
use fault::{Fault, FaultKind};
use files::text::{ForeignFormat, InputReader};
use serde_json::Value;
use sha2::{Digest, Sha256};

pub use cyclonedx::write as cyclonedx;
pub use envelope::unwrap_envelopes;
pub use purl::{InvalidPurl, Purl, percent_decode};
pub use release::{parse_release, release_by_code_name, release_id, vendor};
pub use runtime::Runtime;
pub use spdx::write as spdx;

/// A software bill of materials: `package` records and the `package-list` record that ends them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bom {
    /// The packages, in the order of their records.
    pub packages: Vec<Package>,
    /// The closing summary record: target, digest, distribution and package counts.
    pub list: PackageList,
}

/// An error from parsing an SBOM.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is not JSON, or does not match the schema of its format.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// A line of a record stream is not a valid record.
    #[error("line {line}: {source}")]
    Record {
        /// The 1-based line number.
        line: usize,
        /// The deserialization error.
        source: serde_json::Error,
    },
    /// The input is empty, which suggests that its producer failed.
    #[error("it is empty")]
    Empty,
    /// The input starts like XML but is malformed.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// A recognized but unsupported document type, with its name for the message.
    #[error("this is {0}")]
    Unsupported(&'static str),
    /// A file format that no supported SBOM uses, such as CSV or YAML.
    #[error("this is {0}")]
    ForeignFormat(ForeignFormat),
    /// The input matches no known format.
    #[error("not a list of packages in a supported format")]
    UnknownFormat,
    /// The input contains this many SBOMs instead of one.
    #[error("{0} lists of packages; pass one at a time")]
    MultipleDocuments(usize),
    /// The closing `package-list` record is missing, so the stream was truncated.
    #[error("cut off: the last record `package-list` is missing")]
    Truncated,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Truncated | Self::Empty => FaultKind::Unavailable,
            // The input was truncated in the middle of a record.
            Self::Json(source) | Self::Record { source, .. } if source.is_eof() => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = "use img-sbom's records, CycloneDX, SPDX, or Syft's JSON";
        if !matches!(self, Self::Unsupported(_) | Self::ForeignFormat(_) | Self::UnknownFormat) {
            return None;
        }
        Some(hint.to_owned())
    }
}

/// Parses an SBOM: package records, `CycloneDX` (JSON or XML), SPDX 2 (JSON or tag-value), SPDX 3, or Syft's
/// JSON. The document may be wrapped in a signed attestation or a GitHub API response.
///
/// # Errors
/// Fails if the input is in none of these formats or is truncated.
pub fn read(input: &[u8]) -> Result<Bom, Error> {
    if let Some(bom) = read_records(input)? {
        return Ok(bom);
    }

    let sbom_text = str::from_utf8(input).unwrap_or_default();
    if sbom_text.trim_start().starts_with('<') {
        return cyclonedx::read_xml(sbom_text);
    }
    if spdx::is_tag_value(sbom_text) {
        return Ok(spdx::read_tag_value(sbom_text));
    }

    match serde_json::from_slice(input) {
        Ok(Value::Array(_)) => read_json_sequence(input, Error::UnknownFormat),
        Ok(value) => read_document(value),
        Err(_) if input.trim_ascii().is_empty() => Err(Error::Empty),
        Err(error) if error.is_eof() => Err(error.into()),
        Err(_) if !sbom_text.trim_start().starts_with(['{', '[']) => {
            Err(ForeignFormat::detect_text(sbom_text).map_or(Error::UnknownFormat, Error::ForeignFormat))
        }
        Err(error) => read_json_sequence(input, error.into()),
    }
}

/// Parses records in a JSON array or spread over several lines. Also accepts several JSON documents of which
/// exactly one is an SBOM, as `cosign download attestation` prints them.
fn read_json_sequence(text: &[u8], fallback_error: Error) -> Result<Bom, Error> {
    let mut lines = Vec::new();
    if InputReader::records(text).read_to_end(&mut lines).is_err() {
        return Err(fallback_error);
    }
    if let Some(bom) = read_records(&lines)? {
        return Ok(bom);
    }

    let values = lines.split(|&byte| byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
    let mut boms: Vec<_> = values.filter_map(|value: Value| read_document(value).ok()).collect();
    match (boms.pop(), boms.len()) {
        (None, _) => Err(fallback_error),
        (Some(bom), 0) => Ok(bom),
        (_, remaining) => Err(Error::MultipleDocuments(remaining + 1)),
    }
}

/// Detects the format of a JSON document and parses it.
fn read_document(value: Value) -> Result<Bom, Error> {
    let mut document = unwrap_envelopes(value);
    if let Value::String(text) = &document {
        return read(text.as_bytes());
    }

    envelope::normalize(&mut document);
    let field_contains =
        |name: &str, needle: &str| document[name].as_str().is_some_and(|text| text.contains(needle));

    if field_contains("bomFormat", "CycloneDX") || field_contains("$schema", "cyclonedx") {
        cyclonedx::read(document)
    } else if field_contains("spdxVersion", "SPDX-2") {
        spdx::read(document)
    } else if spdx::is_graph(&document) {
        Ok(spdx::read_graph(&document))
    } else if syft::matches_format(&document) {
        syft::read(document)
    } else {
        Err(envelope::unsupported_format_name(&document).map_or(Error::UnknownFormat, Error::Unsupported))
    }
}

/// Parses a stream of records. Returns `None` if the input does not start with a record.
fn read_records(text: &[u8]) -> Result<Option<Bom>, Error> {
    let lines =
        text.split(|&byte| byte == b'\n').enumerate().filter(|(_, line)| !line.trim_ascii().is_empty());
    let mut bom = Bom::default();
    let mut is_first = true;
    let mut has_ended = false;
    for (index, line) in lines {
        let record_error = |source| Error::Record { line: index + 1, source };
        let record: Value = match serde_json::from_slice(line) {
            Ok(record) => record,
            Err(_) if is_first => return Ok(None),
            Err(source) => return Err(record_error(source)),
        };
        match record["record"].as_str() {
            Some("package" | "package-list") if has_ended => {
                return Err(record_error(serde::de::Error::custom(
                    "a second list begins; pass one at a time",
                )));
            }
            Some("package") => bom.packages.push(serde_json::from_value(record).map_err(record_error)?),
            Some("package-list") => {
                bom.list = serde_json::from_value(record).map_err(record_error)?;
                has_ended = true;
            }
            None if is_first => return Ok(None),
            // Skip records of other types; a stream may mix them.
            _ => {}
        }

        is_first = false;
    }

    match (is_first, has_ended) {
        (true, _) => Ok(None),
        (_, true) => Ok(Some(bom)),
        _ => Err(Error::Truncated),
    }
}

impl Bom {
    /// Sorts and deduplicates the packages, then recomputes the counts by package type.
    pub fn sort_and_count(&mut self) {
        self.packages.sort_unstable();
        self.packages.dedup();
        self.list.packages.clear();
        for package in &self.packages {
            *self.list.packages.entry(package.kind).or_default() += 1;
        }
    }

    /// Derives a UUID (RFC 9562, version 8) from the SHA-256 of the content.
    fn uuid(&self) -> String {
        let mut hash = Sha256::new();
        for package in &self.packages {
            hash.update(serde_json::to_vec(package).unwrap_or_default());
        }
        hash.update(serde_json::to_vec(&self.list).unwrap_or_default());
        let hash = hash.finalize();
        let hex = data_encoding::HEXLOWER.encode(&hash[..16]);
        format!("{}-{}-8{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }
}

/// Serializes a document as indented JSON with a trailing newline.
fn to_pretty_json(document: &impl serde::Serialize) -> Vec<u8> {
    let mut json_bytes = serde_json::to_vec_pretty(document).unwrap_or_default();
    json_bytes.push(b'\n');
    json_bytes
}

// Lets the tests in `tests/` refer to the crate by its name.
#[cfg(test)]
extern crate self as sbom;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
