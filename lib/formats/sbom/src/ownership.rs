//! Infers which distribution package installed a language package, for SBOMs that do not record it.

use std::collections::HashMap;

use delivery_records::{Package, PackageType};

/// Sets the owner of each language package that is in a directory of the distribution, if a distribution
/// package has the corresponding name and the same upstream version.
pub(crate) fn infer_owners(packages: &mut [Package]) {
    let mut candidates: HashMap<(PackageType, String), Vec<(String, String)>> = HashMap::new();
    for package in packages.iter().filter(|package| package.kind.is_distro()) {
        let Some((kind, name)) = language_name(&package.name) else { continue };
        // Debian names a binary package after the module (python3-yaml), its source after the project (pyyaml).
        let source = package.source_name.as_deref();
        let source = source.map(|source| language_name(source).map_or(source, |(_, name)| name));
        for name in std::iter::once(name).chain(source) {
            let owner = (package.name.clone(), package.version.clone());
            candidates.entry((kind, normalize(name))).or_default().push(owner);
        }
    }

    for package in packages.iter_mut().filter(|package| is_system_path(&package.location)) {
        let name = normalize(package.name.rsplit(':').next().unwrap_or_default());
        let mut owners = candidates.get(&(package.kind, name)).into_iter().flatten();
        if let Some((owner, _)) = owners.find(|(_, version)| has_upstream_version(version, &package.version))
        {
            package.owner.get_or_insert_with(|| owner.clone());
        }
    }
}

/// Splits the name of a distribution package, such as `python3.11-idna`, into language and project.
fn language_name(name: &str) -> Option<(PackageType, &str)> {
    if let Some(library) = name.strip_circumfix("lib", "-java") {
        return Some((PackageType::Maven, library));
    }

    let (prefix, project) = name.split_once('-')?;
    let kind = match prefix.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "py" | "python" => PackageType::Pypi,
        "node" | "nodejs" => PackageType::Npm,
        "ruby" | "rubygem" => PackageType::Gem,
        _ => return None,
    };
    Some((kind, project))
}

fn normalize(name: &str) -> String {
    name.trim_start_matches('@').to_lowercase().replace(['_', '.', '/'], "-")
}

fn is_system_path(path: &str) -> bool {
    ["usr/lib/", "usr/lib64/", "usr/share/"].iter().any(|dir| path.starts_with(dir))
}

/// Whether a distribution's version, such as `1:3.3+dfsg-1`, packages this upstream version.
fn has_upstream_version(distro_version: &str, upstream: &str) -> bool {
    let version = distro_version.split_once(':').map_or(distro_version, |(_, version)| version);
    version.strip_prefix(upstream).is_some_and(|suffix| suffix.starts_with(['-', '+', '~']))
}
