//! What a statement speaks of, and whether a finding is about that.

use std::collections::{HashMap, HashSet};

use image_records::{Package, PackageList, Vulnerability};
use oci::Reference;
use records::PackageType;
use sbom::{Bom, Purl};

/// The image findings are about.
#[derive(Clone, Debug)]
pub struct Subject<'a> {
    list: &'a PackageList,
    /// By the names things may call them.
    packages: HashMap<String, Vec<(Purl, &'a Package)>>,
}

impl<'a> Subject<'a> {
    /// The image with these packages.
    pub fn of(bom: &'a Bom) -> Self {
        let mut packages: HashMap<_, Vec<_>> = HashMap::new();
        for package in &bom.packages {
            let Ok(purl) = package.purl.parse::<Purl>() else { continue };
            for key in keys_of(package).into_iter().filter(|key| !key.is_empty()) {
                packages.entry(key).or_default().push((purl.clone(), package));
            }
        }
        Self { list: &bom.list, packages }
    }
}

/// A thing by its names, whole or in part.
#[derive(Clone, Debug, Default)]
pub(crate) struct Product {
    /// Package URLs, or names of images.
    pub(crate) names: Vec<String>,
    /// The checksum of an image, in hexadecimal.
    pub(crate) sha256: Option<String>,
    /// The release of a distribution, all packages of which are meant.
    pub(crate) distro: Option<String>,
    /// If there are any, nothing is said of the rest.
    pub(crate) parts: Vec<Product>,
}

impl Product {
    pub(crate) fn named(name: impl Into<String>) -> Self {
        Self { names: vec![name.into()], ..Self::default() }
    }

    /// What it is looked for by, whole or a part of it: the names of packages, and none for an image.
    pub(crate) fn keys(&self) -> Vec<(Option<usize>, String)> {
        if self.parts.is_empty() {
            let image = self.sha256.as_ref().map(|_| String::new());
            let mut keys: Vec<_> = self.names.iter().map(|name| key(name)).chain(image).collect();
            keys.sort();
            keys.dedup();
            return keys.into_iter().map(|key| (None, key)).collect();
        }
        let parts = self.parts.iter().enumerate();
        let named = parts.flat_map(|(at, part)| part.names.iter().map(move |name| (Some(at), key(name))));
        // An image is no part of another.
        named.filter(|(_, key)| !key.is_empty()).collect()
    }

    /// Whether it, or this part of it, is what has the finding, or holds it.
    pub(crate) fn has(&self, part: Option<usize>, subject: &Subject, found: &Vulnerability) -> bool {
        let is_it = |product: &Self| product.is_package(&found.package);
        let Some(part) = part.and_then(|part| self.parts.get(part)) else {
            return is_it(self) || self.is_image(subject);
        };
        is_it(part)
            && (is_it(self)
                || self.is_image(subject)
                || self.is_release(found)
                || self.is_around(subject, found))
    }

    fn is_release(&self, found: &Vulnerability) -> bool {
        let (Some(said), Some(own)) = (&self.distro, &found.package.distro) else { return false };
        own.strip_prefix(said.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Whether it is a package of the image that has all places of the finding in it. Only a program
    /// or an archive is a file with its parts inside; others have them beside it.
    fn is_around(&self, subject: &Subject, found: &Vulnerability) -> bool {
        let named = |said: Purl| {
            let alike = subject.packages.get(&key_of(&said)).into_iter().flatten();
            alike.filter(move |(purl, package)| is_same(&said, purl, package)).map(|(_, package)| *package)
        };
        let holders: Vec<&Package> = self.purls().flat_map(named).collect();
        let is_file = |holder: &&Package| {
            matches!(holder.kind, PackageType::Golang | PackageType::Cargo | PackageType::Maven)
        };
        let files: HashSet<&str> = holders.iter().map(|holder| holder.location.as_str()).collect();
        let is_in = |place: &String| {
            let around = place.match_indices("!/").map(|(end, _)| &place[..end]);
            around.chain([place.as_str()]).any(|outer| files.contains(outer))
        };
        !holders.is_empty() && (!holders.iter().all(is_file) || found.locations.iter().all(is_in))
    }

    fn purls(&self) -> impl Iterator<Item = Purl> {
        self.names.iter().filter_map(|name| name.parse().ok())
    }

    /// Whether it is the package, in any version if it names none.
    fn is_package(&self, package: &Package) -> bool {
        let Ok(own) = package.purl.parse::<Purl>() else { return false };
        self.purls().any(|said| is_same(&said, &own, package))
    }

    /// Whether it is the image: by its digest, or by its name where no digest is given.
    fn is_image(&self, subject: &Subject) -> bool {
        let target = bare(&subject.list.target);
        // One for several platforms may have been asked for by the digest of their index.
        let asked = target.split_once('@').map(|(_, digest)| digest);
        let digest = subject.list.digest.as_deref();
        let is_it = |said: &str| [digest, asked].contains(&Some(said));
        if let (Some(hash), Some(_)) = (&self.sha256, digest) {
            return is_it(&format!("sha256:{hash}"));
        }
        self.names.iter().any(|name| match name.parse::<Purl>() {
            Ok(purl) if purl.kind == "oci" || purl.kind == "docker" => {
                let tag = purl.version.as_deref().filter(|version| !version.contains(':'));
                match &purl.version {
                    Some(version) if tag.is_none() => is_it(version),
                    _ => is_repository(&purl, tag.or(purl.qualifier("tag")), target),
                }
            }
            Ok(_) => false,
            Err(_) => bare(name) == target || is_reference(bare(name), target),
        })
    }
}

/// The name of an image without the words that say it is in a registry.
fn bare(name: &str) -> &str {
    let name = name.strip_prefix("https://").unwrap_or(name);
    name.strip_prefix("docker://").unwrap_or(name)
}

/// Whether both name the same image, however the registry is called. Without a tag, any is meant.
fn is_reference(said: &str, target: &str) -> bool {
    let (Ok(said_one), Ok(target)) = (said.parse::<Reference>(), target.parse::<Reference>()) else {
        return false;
    };
    let is_open = !said.contains('@') && !said.rsplit('/').next().unwrap_or_default().contains(':');
    (&said_one.registry, &said_one.repository) == (&target.registry, &target.repository)
        && (is_open || said_one.digest_or_tag() == target.digest_or_tag())
}

/// Whether a package URL names the repository, and the tag if it has one. It may say where it is by
/// the whole name, by what is before it, or not at all.
fn is_repository(purl: &Purl, tag: Option<&str>, target: &str) -> bool {
    let name = if purl.namespace.is_empty() {
        purl.name.clone()
    } else {
        format!("{}/{}", purl.namespace, purl.name)
    };
    let tagged = |place: &str| tag.map_or_else(|| place.to_owned(), |tag| format!("{place}:{tag}"));
    match purl.qualifier("repository_url").map(|url| bare(url).trim_end_matches('/')) {
        Some(url) => {
            is_reference(&tagged(url), target) || is_reference(&tagged(&format!("{url}/{name}")), target)
        }
        None if purl.kind == "docker" => is_reference(&tagged(&name), target),
        None => {
            let Ok(target) = target.parse::<Reference>() else { return false };
            target.repository.rsplit('/').next() == Some(&name)
                && tag.is_none_or(|tag| tag == target.digest_or_tag())
        }
    }
}

/// What packages are called by: their kind and name, however they are spelled.
fn key_of(purl: &Purl) -> String {
    let name = format!("{}/{}/{}", purl.kind, purl.namespace, purl.name);
    match purl.kind.as_str() {
        "pypi" => name.to_lowercase().replace(['_', '.'], "-"),
        "golang" | "composer" | "nuget" => name.to_lowercase(),
        _ => name,
    }
}

/// The same of a name in a document; empty if it is an image's.
fn key(name: &str) -> String {
    match name.parse::<Purl>() {
        Ok(purl) if purl.kind != "oci" && purl.kind != "docker" => key_of(&purl),
        _ => String::new(),
    }
}

/// All that speaks of a package: by its own name, that of its source, or that of the image.
pub(crate) fn keys_of(package: &Package) -> Vec<String> {
    let mut keys = vec![String::new()];
    if let Ok(purl) = package.purl.parse::<Purl>() {
        let source = package.source_name.as_ref().filter(|source| **source != purl.name);
        keys.extend(source.map(|source| key_of(&Purl { name: source.clone(), ..purl.clone() })));
        keys.push(key_of(&purl));
    }
    keys
}

/// Whether what is said is the package, however its URL is spelled.
fn is_same(said: &Purl, own: &Purl, package: &Package) -> bool {
    let version = |version: &str| version.strip_prefix('v').unwrap_or(version).to_owned();
    let is_source = said.qualifier("arch").is_some_and(|arch| arch == "src" || arch == "source");
    let own = match &package.source_name {
        Some(source) if is_source => {
            &Purl { name: source.clone(), version: package.source_version.clone(), ..own.clone() }
        }
        _ => own,
    };
    key_of(said) == key_of(own)
        && said.version.as_deref().is_none_or(|said| {
            own.version.as_deref().map(version) == Some(version(said)) || package.version == said
        })
        && said.qualifiers.iter().all(|(key, value)| match key.as_str() {
            "distro" => {
                let said = sbom::release_said(&said.namespace, value);
                package.distro.as_ref().is_some_and(|own| {
                    own.strip_prefix(&said).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
                })
            }
            "arch" if is_source => true,
            key => own.qualifier(key) == Some(value),
        })
}
