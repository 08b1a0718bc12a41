//! Reads the crate list that `cargo auditable` embeds in an executable: zlib-compressed JSON in the section
//! `.dep-v0`.

use std::io::Read;

use delivery_records::{Package, PackageType};
use flate2::read::ZlibDecoder;
use object::{Object, ObjectSection};
use serde::Deserialize;

use crate::new_package;

/// The limit for the decompressed list, far above any real one: a crate takes about 100 bytes.
const MAX_LIST_BYTES: u64 = 16 << 20;

#[derive(Deserialize)]
struct CrateList {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
struct Crate {
    name: String,
    version: String,
    #[serde(default)]
    kind: Option<String>,
}

/// Returns the crates linked into an executable, without build dependencies. The result is empty if the
/// executable has no list.
pub(crate) fn parse_auditable(path: &str, file: &[u8]) -> Result<Vec<Package>, String> {
    let file = object::File::parse(file).map_err(|error| error.to_string())?;
    let Some(section) = file.section_by_name(".dep-v0") else { return Ok(Vec::new()) };
    let compressed_list = section.data().map_err(|error| error.to_string())?;
    let mut list_json = Vec::new();
    let inflate_result = ZlibDecoder::new(compressed_list).take(MAX_LIST_BYTES).read_to_end(&mut list_json);
    inflate_result.map_err(|error| format!("the list of crates: {error}"))?;

    let crate_list: CrateList =
        serde_json::from_slice(&list_json).map_err(|error| format!("the list of crates: {error}"))?;
    let linked_crates = crate_list.packages.iter().filter(|entry| entry.kind.as_deref() != Some("build"));
    Ok(linked_crates
        .map(|entry| new_package(PackageType::Cargo, &entry.name, &entry.version, path))
        .collect())
}
