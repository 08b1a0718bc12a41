//! Parser for the `DESCRIPTION` file of an installed R package.

use delivery_records::{Package, PackageType};

use crate::new_package;

/// Returns the package, or nothing for its sources: only an installed package has the field `Built`.
pub(crate) fn parse_description(path: &str, text: &str) -> Vec<Package> {
    let field = |name: &str| text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim()));
    match (field("Package:"), field("Version:"), field("Built:")) {
        (Some(name), Some(version), Some(_)) => vec![new_package(PackageType::Cran, name, version, path)],
        _ => Vec::new(),
    }
}
