//! Parser for the record that conda keeps of each installed package, `conda-meta/NAME-VERSION-BUILD.json`.

use delivery_records::{Package, PackageType};
use sbom::Purl;
use serde::Deserialize;

#[derive(Deserialize)]
struct PrefixRecord {
    name: String,
    version: String,
    #[serde(default)]
    build: String,
}

pub(crate) fn parse_record(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let PrefixRecord { name, version, build } =
        serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let mut package = Package::new(PackageType::Conda, &name, &version, path);
    package.purl = Purl::new(PackageType::Conda, &name, &version).with_qualifier("build", &build).to_string();
    Ok(vec![package])
}
