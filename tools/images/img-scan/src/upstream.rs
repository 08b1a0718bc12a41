//! Maps packages that have no feed of their own to the project whose advisories apply: runtimes to Bitnami's,
//! and conda's Python packages to those of `PyPI`.

use std::borrow::Cow;
use std::collections::HashMap;

use delivery_records::{Package, PackageType};
use sbom::{Purl, Runtime};

/// Returns the package as the database names it; `None` if no feed can know it.
pub(crate) fn database_identity(package: &Package) -> Option<Cow<'_, Package>> {
    if !matches!(package.kind, PackageType::Conda | PackageType::Generic) {
        return Some(Cow::Borrowed(package));
    }

    let identity = if let Some(runtime) = Runtime::from_name(&package.name) {
        Package::new(PackageType::Bitnami, runtime.name(), &runtime.advisory_version(&package.version), "")
    } else {
        // The build string of a Python package starts like `py312` or `pyhd8ed1ab`.
        package.purl.parse::<Purl>().ok()?.qualifier("build").filter(|build| build.starts_with("py"))?;
        Package::new(PackageType::Pypi, &package.name, &package.version, "")
    };
    Some(Cow::Owned(identity))
}

/// Returns the feed for a package if a database may lack it, as those built for earlier releases do.
pub(crate) fn optional_feed(package: &Package) -> Option<&'static str> {
    match (package.kind, database_identity(package)?.kind) {
        (PackageType::Cran, _) => Some("cran"),
        (PackageType::Julia, _) => Some("julia"),
        (PackageType::Conda | PackageType::Generic, PackageType::Bitnami) => Some("bitnami"),
        _ => None,
    }
}

/// The Python packages and runtimes of a list, by version.
pub(crate) struct InstalledProjects<'a>(HashMap<String, Vec<&'a Package>>);

impl<'a> InstalledProjects<'a> {
    pub(crate) fn new(packages: &'a [Package]) -> Self {
        let mut by_version: HashMap<String, Vec<&Package>> = HashMap::new();
        for package in
            packages.iter().filter(|package| matches!(package.kind, PackageType::Pypi | PackageType::Generic))
        {
            if let Some(identity) = database_identity(package) {
                by_version.entry(identity.version.clone()).or_default().push(package);
            }
        }
        Self(by_version)
    }

    /// Whether the content of a conda package is listed too, and is matched in its place. The content may have
    /// another name: conda's pytorch installs torch.
    pub(crate) fn has_content_of(&self, package: &Package, identity: &Package) -> bool {
        let environment = package.location.rsplit_once("conda-meta/").map(|(prefix, _)| prefix);
        let is_content = |other: &&Package| {
            other.name.replace('_', "-").eq_ignore_ascii_case(&identity.name.replace('_', "-"))
                || environment.is_some_and(|prefix| other.location.starts_with(prefix))
        };
        package.kind == PackageType::Conda
            && self.0.get(&identity.version).is_some_and(|others| others.iter().any(is_content))
    }
}
