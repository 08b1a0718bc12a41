//! Matches the products of a VEX statement against a finding and its image.

use std::collections::{HashMap, HashSet};

use crate::{Bom, Purl};
use delivery_records::{Package, PackageList, PackageType, Vulnerability};
use oci::Reference;

/// The scanned image, with its packages indexed for matching against VEX products.
#[derive(Clone, Debug)]
pub struct ScannedImage<'a> {
    package_list: &'a PackageList,
    /// The packages by lookup key; see [`package_keys`].
    packages: HashMap<String, Vec<(Purl, &'a Package)>>,
}

impl<'a> ScannedImage<'a> {
    /// Indexes the packages of an SBOM.
    pub fn new(bom: &'a Bom) -> Self {
        let mut packages: HashMap<_, Vec<_>> = HashMap::new();
        for package in &bom.packages {
            let Ok(purl) = package.purl.parse::<Purl>() else { continue };
            for key in package_keys(package).into_iter().filter(|key| !key.is_empty()) {
                packages.entry(key).or_default().push((purl.clone(), package));
            }
        }
        Self { package_list: &bom.list, packages }
    }
}

/// A product that a statement refers to, optionally restricted to subcomponents.
#[derive(Clone, Debug, Default)]
pub(crate) struct Product {
    /// Package URLs or image references.
    pub(crate) names: Vec<String>,
    /// The digest of an image, in hexadecimal.
    pub(crate) sha256: Option<String>,
    /// A distribution release. The product then covers all packages of that release.
    pub(crate) distro: Option<String>,
    /// If not empty, the statement applies only to these subcomponents.
    pub(crate) subcomponents: Vec<Product>,
}

impl Product {
    pub(crate) fn named(name: impl Into<String>) -> Self {
        Self { names: vec![name.into()], ..Self::default() }
    }

    /// Returns the lookup keys, each with the index of its subcomponent, or `None` for the product itself.
    /// Images have the empty key.
    pub(crate) fn lookup_keys(&self) -> Vec<(Option<usize>, String)> {
        if self.subcomponents.is_empty() {
            let image = self.sha256.as_ref().map(|_| String::new());
            let mut keys: Vec<_> = self.names.iter().map(|name| product_key(name)).chain(image).collect();
            keys.sort();
            keys.dedup();
            return keys.into_iter().map(|key| (None, key)).collect();
        }

        let subcomponents = self.subcomponents.iter().enumerate();
        let keys = subcomponents.flat_map(|(i, subcomponent)| {
            subcomponent.names.iter().map(move |name| (Some(i), product_key(name)))
        });

        // An image cannot be a subcomponent.
        keys.filter(|(_, key)| !key.is_empty()).collect()
    }

    /// Returns whether the product, or its subcomponent at the given index, is or contains the vulnerable
    /// package.
    pub(crate) fn matches(
        &self,
        subcomponent: Option<usize>,
        image: &ScannedImage,
        finding: &Vulnerability,
    ) -> bool {
        let is_vulnerable_package = |product: &Self| product.matches_package(&finding.package);
        let Some(subcomponent) = subcomponent.and_then(|subcomponent| self.subcomponents.get(subcomponent))
        else {
            return is_vulnerable_package(self) || self.matches_image(image);
        };
        is_vulnerable_package(subcomponent)
            && (is_vulnerable_package(self)
                || self.matches_image(image)
                || self.matches_release(finding)
                || self.contains_finding(image, finding))
    }

    fn matches_release(&self, finding: &Vulnerability) -> bool {
        let (Some(declared_release), Some(package_release)) = (&self.distro, &finding.package.distro) else {
            return false;
        };
        package_release
            .strip_prefix(declared_release.as_str())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Returns whether the product is a package of the image that contains every location of the finding.
    ///
    /// Locations are checked only for Go, Cargo and Maven packages, which embed their dependencies in one
    /// file. Other packages have theirs in separate files.
    fn contains_finding(&self, image: &ScannedImage, finding: &Vulnerability) -> bool {
        let matching_packages = |declared: Purl| {
            let candidates = image.packages.get(&purl_key(&declared)).into_iter().flatten();
            candidates
                .filter(move |(purl, package)| matches_purl(&declared, purl, package))
                .map(|(_, package)| *package)
        };
        let containers: Vec<&Package> = self.purls().flat_map(matching_packages).collect();
        let embeds_dependencies = |package: &&Package| {
            matches!(package.kind, PackageType::Golang | PackageType::Cargo | PackageType::Maven)
        };

        let files: HashSet<&str> = containers.iter().map(|package| package.location.as_str()).collect();
        let is_contained = |location: &String| {
            let archives = location.match_indices("!/").map(|(end, _)| &location[..end]);
            archives.chain([location.as_str()]).any(|outer| files.contains(outer))
        };
        !containers.is_empty()
            && (!containers.iter().all(embeds_dependencies) || finding.locations.iter().all(is_contained))
    }

    fn purls(&self) -> impl Iterator<Item = Purl> {
        self.names.iter().filter_map(|name| name.parse().ok())
    }

    /// Returns whether the product names the package. A URL without a version matches any version.
    fn matches_package(&self, package: &Package) -> bool {
        let Ok(package_purl) = package.purl.parse::<Purl>() else { return false };
        self.purls().any(|declared| matches_purl(&declared, &package_purl, package))
    }

    /// Returns whether the product names the image: by digest, or by name if it gives no digest.
    fn matches_image(&self, image: &ScannedImage) -> bool {
        let target = strip_scheme(&image.package_list.target);
        // A multi-platform image may have been requested by the digest of its index.
        let requested_digest = target.split_once('@').map(|(_, digest)| digest);
        let digest = image.package_list.digest.as_deref();
        let matches_digest = |declared: &str| [digest, requested_digest].contains(&Some(declared));
        if let (Some(hash), Some(_)) = (&self.sha256, digest) {
            return matches_digest(&format!("sha256:{hash}"));
        }

        self.names.iter().any(|name| match name.parse::<Purl>() {
            Ok(purl) if purl.kind == "oci" || purl.kind == "docker" => {
                let tag = purl.version.as_deref().filter(|version| !version.contains(':'));
                match &purl.version {
                    Some(version) if tag.is_none() => matches_digest(version),
                    _ => matches_repository(&purl, tag.or(purl.qualifier("tag")), target),
                }
            }
            Ok(_) => false,
            Err(_) => strip_scheme(name) == target || matches_reference(strip_scheme(name), target),
        })
    }
}

/// Strips an `https://` or `docker://` prefix from an image name.
fn strip_scheme(name: &str) -> &str {
    let name = name.trim_prefix("https://");
    name.trim_prefix("docker://")
}

/// Returns whether two references name the same image after normalizing the registry. If `declared` has no
/// tag or digest, any version matches.
fn matches_reference(declared: &str, target: &str) -> bool {
    let (Ok(reference), Ok(target)) = (declared.parse::<Reference>(), target.parse::<Reference>()) else {
        return false;
    };
    let is_unversioned =
        !declared.contains('@') && !declared.rsplit('/').next().unwrap_or_default().contains(':');
    (&reference.registry, &reference.repository) == (&target.registry, &target.repository)
        && (is_unversioned || reference.digest_or_tag() == target.digest_or_tag())
}

/// Returns whether a package URL names the target's repository, and its tag if given. The `repository_url`
/// qualifier may hold the full repository name or only its prefix, or be absent.
fn matches_repository(purl: &Purl, tag: Option<&str>, target: &str) -> bool {
    let name = if purl.namespace.is_empty() {
        purl.name.clone()
    } else {
        format!("{}/{}", purl.namespace, purl.name)
    };

    let with_tag =
        |repository: &str| tag.map_or_else(|| repository.to_owned(), |tag| format!("{repository}:{tag}"));
    match purl.qualifier("repository_url").map(|url| strip_scheme(url).trim_end_matches('/')) {
        Some(url) => {
            matches_reference(&with_tag(url), target)
                || matches_reference(&with_tag(&format!("{url}/{name}")), target)
        }
        None if purl.kind == "docker" => matches_reference(&with_tag(&name), target),
        None => {
            let Ok(target) = target.parse::<Reference>() else { return false };
            target.repository.rsplit('/').next() == Some(&name)
                && tag.is_none_or(|tag| tag == target.digest_or_tag())
        }
    }
}

/// Returns the lookup key of a package URL: its type, namespace and normalized name.
fn purl_key(purl: &Purl) -> String {
    let name = format!("{}/{}/{}", purl.kind, purl.namespace, purl.name);
    match purl.kind.as_str() {
        "pypi" => name.to_lowercase().replace(['_', '.'], "-"),
        "golang" | "composer" | "nuget" => name.to_lowercase(),
        _ => name,
    }
}

/// Returns the lookup key of a product name in a VEX document. The key is empty for an image.
fn product_key(name: &str) -> String {
    match name.parse::<Purl>() {
        Ok(purl) if purl.kind != "oci" && purl.kind != "docker" => purl_key(&purl),
        _ => String::new(),
    }
}

/// Returns every key under which a statement can apply to a package: the image's, its source package's and
/// its own.
pub(crate) fn package_keys(package: &Package) -> Vec<String> {
    let mut keys = vec![String::new()];
    if let Ok(purl) = package.purl.parse::<Purl>() {
        let source = package.source_name.as_ref().filter(|source| **source != purl.name);
        keys.extend(source.map(|source| purl_key(&Purl { name: source.clone(), ..purl.clone() })));
        keys.push(purl_key(&purl));
    }
    keys
}

/// Returns whether the URL in a statement matches a package, allowing for differences in spelling.
fn matches_purl(declared: &Purl, actual: &Purl, package: &Package) -> bool {
    let version = |version: &str| version.trim_prefix('v').to_owned();
    let is_source = declared.qualifier("arch").is_some_and(|arch| arch == "src" || arch == "source");
    let actual = match &package.source_name {
        Some(source) if is_source => {
            &Purl { name: source.clone(), version: package.source_version.clone(), ..actual.clone() }
        }
        _ => actual,
    };

    purl_key(declared) == purl_key(actual)
        && declared.version.as_deref().is_none_or(|declared_version| {
            actual.version.as_deref().map(version) == Some(version(declared_version))
                || package.version == declared_version
        })
        && declared.qualifiers.iter().all(|(key, value)| match key.as_str() {
            "distro" => {
                let release = crate::parse_release(&declared.namespace, value);
                package.distro.as_ref().is_some_and(|distro| {
                    distro.strip_prefix(&release).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
                })
            }
            "arch" if is_source => true,
            key => actual.qualifier(key) == Some(value),
        })
}
