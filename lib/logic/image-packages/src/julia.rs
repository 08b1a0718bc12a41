//! Parser for the `Manifest.toml` of a Julia environment.

use delivery_records::{Package, PackageType};
use toml_edit::{Document, Item};

use crate::locked_package;

/// Returns the packages, except local ones. Parts of the standard library without a version get Julia's.
pub(crate) fn parse_manifest(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let document = Document::parse(text).map_err(|error| error.message().to_owned())?;
    // Format 2 has the packages below `deps`, format 1 at the top.
    let dependencies = document.get("deps").and_then(Item::as_table).unwrap_or(document.as_table());
    let julia_version = document.get("julia_version").and_then(Item::as_str);
    let mut packages = Vec::new();
    for (name, item) in dependencies {
        let tables = item.as_array_of_tables().into_iter().flatten();
        let registered = tables.filter(|table| table.contains_key("uuid") && !table.contains_key("path"));
        let versions =
            registered.filter_map(|table| table.get("version").and_then(Item::as_str).or(julia_version));
        packages.extend(versions.map(|version| locked_package(PackageType::Julia, name, version, path)));
    }

    Ok(packages)
}
