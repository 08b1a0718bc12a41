//! Rust's crates, as `cargo auditable` leaves them in an executable: the section
//! `.dep-v0`, a list as JSON, compressed by zlib.

use std::io::Read;

use flate2::read::ZlibDecoder;
use image_records::Package;
use object::{Object, ObjectSection};
use records::PackageType;
use serde::Deserialize;

use crate::package;

/// Far above any list: a crate takes about a hundred bytes.
const LIST_BYTES: u64 = 16 << 20;

#[derive(Deserialize)]
struct List {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
struct Crate {
    name: String,
    version: String,
    #[serde(default)]
    kind: Option<String>,
}

/// The crates that are in the executable; those that only helped to build it are
/// not. None if there is no list.
pub(crate) fn packages(path: &str, file: &[u8]) -> Result<Vec<Package>, String> {
    let file = object::File::parse(file).map_err(|error| error.to_string())?;
    let Some(section) = file.section_by_name(".dep-v0") else { return Ok(Vec::new()) };
    let data = section.data().map_err(|error| error.to_string())?;
    let mut list = Vec::new();
    let unpacked = ZlibDecoder::new(data).take(LIST_BYTES).read_to_end(&mut list);
    unpacked.map_err(|error| format!("the list of crates: {error}"))?;
    let list: List = serde_json::from_slice(&list).map_err(|error| format!("the list of crates: {error}"))?;
    let there = list.packages.iter().filter(|found| found.kind.as_deref() != Some("build"));
    Ok(there.map(|found| package(PackageType::Cargo, &found.name, &found.version, path)).collect())
}
