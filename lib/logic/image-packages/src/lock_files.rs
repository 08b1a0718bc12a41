//! Decides which packages of a lock file count as part of an image.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use delivery_records::{Package, PackageType, UnreadableFile};

/// Returns the directory next to a lock file in which its packages would be installed.
pub(crate) fn install_dir(kind: PackageType, lock: &str) -> String {
    let dir = &lock[..lock.rfind('/').map_or(0, |slash| slash + 1)];
    let subdir = match kind {
        PackageType::Npm => "node_modules/",
        PackageType::Composer | PackageType::Gem => "vendor/",
        _ => "",
    };
    format!("{dir}{subdir}")
}

pub(crate) fn has_packages_in(installed: &[Package], kind: PackageType, dir: &str) -> bool {
    installed.iter().any(|package| package.kind == kind && package.location.starts_with(dir))
}

/// Returns the locked packages that are not superseded by installed ones.
///
/// Drops a package that is installed anywhere, and all packages of a lock file whose project is installed,
/// in its install directory or elsewhere. Python packages are compared by name only, because one installed
/// version serves all projects.
pub(crate) fn filter_not_installed(locked: Vec<Package>, installed: &[Package]) -> Vec<Package> {
    let installed_purls: HashSet<_> = installed.iter().map(|package| package.purl.as_str()).collect();
    let installed_projects = installed_projects(&locked, installed);
    let python_name = |package: &Package| {
        if package.kind == PackageType::Pypi {
            Some(package.name.to_lowercase().replace(['_', '.'], "-"))
        } else {
            None
        }
    };

    let installed_python_names: HashSet<_> = installed.iter().filter_map(python_name).collect();
    let destination = |package: &Package| (package.kind, install_dir(package.kind, &package.location));
    let mut populated_dirs: BTreeSet<_> = locked.iter().map(destination).collect();
    populated_dirs.retain(|(kind, dir)| has_packages_in(installed, *kind, dir));

    // `go.mod` selects the version in use, whereas `go.sum` lists everything that was ever downloaded.
    let module_key = |package: &Package, file: &str| {
        Some((package.location.strip_suffix(file)?.to_owned(), package.name.clone()))
    };
    let selected_modules: HashSet<_> =
        locked.iter().filter_map(|package| module_key(package, "go.mod")).collect();

    locked
        .into_iter()
        .filter(|package| {
            !installed_purls.contains(package.purl.as_str())
                && !installed_projects.contains(&package.location)
                && !populated_dirs.contains(&destination(package))
                && python_name(package).is_none_or(|name| !installed_python_names.contains(&name))
                && module_key(package, "go.sum").is_none_or(|module| !selected_modules.contains(&module))
        })
        .collect()
}

/// Reports, per file, the required packages that are neither pinned nor installed.
pub(crate) fn report_unpinned(unpinned: &[Package]) -> Vec<UnreadableFile> {
    let mut files: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for package in unpinned {
        files.entry(&package.location).or_default().push(&package.name);
    }

    let to_unread = |(file, names): (&str, Vec<&str>)| {
        let more_names_suffix =
            if names.len() > 5 { format!(" and {} more", names.len() - 5) } else { String::new() };
        let names = names[..names.len().min(5)].join(", ");
        UnreadableFile {
            location: file.to_owned(),
            why: format!("requires {names}{more_names_suffix} in any version, but none is installed"),
        }
    };
    files.into_iter().map(to_unread).collect()
}

/// Returns the lock files whose project is installed elsewhere in the image. Their other packages, such as
/// those for development, were left out.
fn installed_projects(locked: &[Package], installed: &[Package]) -> HashSet<String> {
    let own_packages = || installed.iter().filter(|package| !comes_with_the_runtime(package));
    let purls: HashSet<_> = own_packages().map(|package| package.purl.as_str()).collect();
    let npm_packages: HashSet<_> = own_packages()
        .filter_map(|package| Some((package.location.split_once("node_modules/")?.0, package.purl.as_str())))
        .collect();
    let mut counts: BTreeMap<(&str, PackageType), (usize, usize)> = BTreeMap::new();
    for package in locked {
        let location = package.location.as_str();
        let purl = package.purl.as_str();
        let is_installed = if package.kind == PackageType::Npm {
            // Node looks for `node_modules` in every parent directory.
            let parents = location.match_indices('/').map(|(slash, _)| &location[..=slash]);
            parents.chain([""]).any(|parent| npm_packages.contains(&(parent, purl)))
        } else {
            purls.contains(purl)
        };
        let (installed_count, total) = counts.entry((location, package.kind)).or_default();
        *installed_count += usize::from(is_installed);
        *total += 1;
    }

    let is_project_installed = |kind, (installed_count, total): (usize, usize)| match kind {
        PackageType::Gem | PackageType::Npm | PackageType::Pypi => installed_count > 0,
        // A compiled program may hide its packages, and share some with another program that lists them.
        _ => installed_count * 2 > total,
    };
    let projects = counts.into_iter().filter(|((_, kind), counts)| is_project_installed(*kind, *counts));
    projects.map(|((location, _), _)| location.to_owned()).collect()
}

/// Whether a package is there without any project: from the distribution, or bundled with the language.
fn comes_with_the_runtime(package: &Package) -> bool {
    package.owner.is_some()
        || package.location.contains("specifications/default/")
        || matches!(package.name.as_str(), "pip" | "setuptools" | "wheel" | "stdlib")
}
