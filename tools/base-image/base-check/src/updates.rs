//! Finds the packages of an image that have a newer version in the current base image.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use cluster_records::PackageUpdate;
use delivery_records::{Package, PackageType};
use version::Scheme;

/// Returns the packages that a rebuild would update, sorted by type and name.
pub(crate) fn updates(image: &[Package], base: &[Package]) -> Vec<PackageUpdate> {
    let installed_versions = unique_versions(image);
    let base_versions = unique_versions(base);
    let find_update = |((kind, name), before): (&(PackageType, &str), &&str)| {
        let base_version = *base_versions.get(&(*kind, *name))?;
        let is_newer = Scheme::for_package_type(*kind).compare(before, base_version).ok()? == Ordering::Less;
        if is_newer {
            Some(PackageUpdate {
                kind: *kind,
                name: (*name).to_owned(),
                before: (*before).to_owned(),
                after: base_version.to_owned(),
            })
        } else {
            None
        }
    };
    installed_versions.iter().filter_map(find_update).collect()
}

/// Maps each package to its version. Packages with several versions are left out, since it is unknown which
/// version replaces which.
fn unique_versions(packages: &[Package]) -> BTreeMap<(PackageType, &str), &str> {
    let mut by_package = BTreeMap::<_, Vec<&str>>::new();
    for package in packages {
        let versions = by_package.entry((package.kind, package.name.as_str())).or_default();
        if !versions.contains(&package.version.as_str()) {
            versions.push(&package.version);
        }
    }

    by_package
        .into_iter()
        .filter_map(|(name, versions)| Some((name, *versions.first().filter(|_| versions.len() == 1)?)))
        .collect()
}
