//! Packages of an image that its base has in a newer version today.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use base_image_records::PackageUpdate;
use image_records::Package;
use records::PackageType;
use version::Scheme;

/// The packages that a rebuild brings in a newer version, by name.
pub(crate) fn updates(image: &[Package], base: &[Package]) -> Vec<PackageUpdate> {
    let (there, today) = (by_name(image), by_name(base));
    let newer = |((kind, name), before): (&(PackageType, &str), &&str)| {
        let after = *today.get(&(*kind, *name))?;
        let is_newer = Scheme::for_package_type(*kind).compare(before, after).ok()? == Ordering::Less;
        is_newer.then(|| PackageUpdate {
            kind: *kind,
            name: (*name).to_owned(),
            before: (*before).to_owned(),
            after: after.to_owned(),
        })
    };
    there.iter().filter_map(newer).collect()
}

/// Packages that are there once: of several versions nobody knows which one replaces which.
fn by_name(packages: &[Package]) -> BTreeMap<(PackageType, &str), &str> {
    let mut found = BTreeMap::<_, Vec<&str>>::new();
    for package in packages {
        let versions = found.entry((package.kind, package.name.as_str())).or_default();
        if !versions.contains(&package.version.as_str()) {
            versions.push(&package.version);
        }
    }
    found
        .into_iter()
        .filter_map(|(name, versions)| Some((name, *versions.first().filter(|_| versions.len() == 1)?)))
        .collect()
}
