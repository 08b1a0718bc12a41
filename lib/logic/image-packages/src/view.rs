//! What the layers tell, seen from the top.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use image_records::{Package, PackageLayer, PackageList, UnreadableFile};
use oci::{Image, Overlay, Result};
use records::PackageType;
use sbom::{Bom, Purl};

use crate::format::Format;
use crate::layer::{Fact, Sheet, lossy, read_files};
use crate::release;
use crate::told::Told;

/// A file that is seen, and the layer it is in.
type Seen = BTreeMap<Vec<u8>, (usize, Fact)>;

/// The packages a container would see.
pub(crate) fn from_top(image: &Image, target: &str, sheets: &[Sheet]) -> Result<Bom> {
    let view = View::new(sheets);
    let files = view.files(image)?;
    let distro = view.distro(&files);
    let mut list = PackageList {
        target: target.to_owned(),
        digest: image.digest.as_ref().map(ToString::to_string),
        distro: distro.clone(),
        ..PackageList::default()
    };
    let (mut installed, mut wanted, mut unread_locks) = (Vec::new(), Vec::new(), Vec::new());
    for (path, (layer, fact)) in &files {
        let Fact::Told(told) = fact else { continue };
        list.harmless.extend(told.harmless.iter().cloned());
        let format = Format::of(&lossy(path));
        let kind = format.and_then(Format::locks);
        if kind.is_some() {
            unread_locks.extend(told.unread.iter().map(|file| (kind, file.clone())));
        } else {
            list.unread.extend(told.unread.iter().cloned());
        }
        let packages = if kind.is_some() { &mut wanted } else { &mut installed };
        packages.extend(view.origins(*layer, path, told).into_iter().map(|(layer, mut package)| {
            package.layer = place(image, layer);
            of_distro(&mut package, distro.as_deref());
            package
        }));
    }
    // Where the packages themselves are, it does not matter what their lock file says.
    let is_there = |kind: Option<PackageType>, file: &UnreadableFile| {
        kind.is_some_and(|kind| has_any(&installed, kind, &packages_of(kind, &file.location)))
    };
    list.unread
        .extend(unread_locks.into_iter().filter(|(kind, file)| !is_there(*kind, file)).map(|(_, file)| file));
    let (open, wanted): (Vec<_>, _) =
        not_installed(wanted, &installed).into_iter().partition(|package| package.version.is_empty());
    list.unread.extend(without_version(&open));
    installed.extend(wanted);
    let silent = view.without_database(&files, &installed, &list.unread);
    list.unread.extend(silent);
    list.unread.extend(image.layers.iter().zip(sheets).filter_map(|(layer, sheet)| {
        let why = sheet.missing.clone()?;
        Some(UnreadableFile { location: layer.blob.as_ref()?.digest.to_string(), why })
    }));
    list.unread.sort_unstable();
    list.harmless.sort_unstable();
    let mut bom = Bom { packages: installed, list };
    bom.sort_and_count();
    Ok(bom)
}

struct View<'a> {
    sheets: &'a [Sheet],
    /// What is seen from above so many layers.
    above: Vec<Overlay<'a>>,
}

impl<'a> View<'a> {
    fn new(sheets: &'a [Sheet]) -> Self {
        let above =
            (0..=sheets.len()).map(|count| Overlay::new(sheets[..count].iter().map(|sheet| &sheet.outline)));
        Self { sheets, above: above.collect() }
    }

    fn top(&self) -> &Overlay<'a> {
        &self.above[self.sheets.len()]
    }

    /// The files that tell something and are seen, links followed. What a link
    /// leads to and nobody wanted by its own name is read now.
    fn files(&self, image: &Image) -> Result<Seen> {
        let mut files = Seen::new();
        let mut missing: BTreeMap<usize, BTreeMap<Vec<u8>, Vec<Vec<u8>>>> = BTreeMap::new();
        let mut linked = BTreeMap::new();
        for (layer, sheet) in self.sheets.iter().enumerate() {
            for (path, fact) in sheet.files.iter().filter(|(path, _)| self.top().is_visible(layer, path)) {
                let found = match fact {
                    Fact::Hard(target) => self.above[layer + 1].resolve_hard_link(layer, target),
                    Fact::Symbolic => self.top().find(path),
                    _ => {
                        files.insert(path.clone(), (layer, fact.clone()));
                        continue;
                    }
                };
                let Some(found) = found else { continue };
                match (self.sheets[found.layer].files.get(&found.path), fact) {
                    // The file itself is listed where it is.
                    (Some(Fact::Told(_)), Fact::Symbolic) => {}
                    (Some(known), _) => {
                        files.insert(path.clone(), (layer, moved(known, &found.path, path)));
                    }
                    (None, _) => {
                        let places = missing.entry(found.layer).or_default().entry(found.path).or_default();
                        places.push(path.clone());
                        linked.insert(path.clone(), layer);
                    }
                }
            }
        }
        for (layer, wanted) in missing {
            for (path, fact) in read_files(&image.layers[layer], &wanted)? {
                // It is there since the link is.
                let since = linked.get(&path).copied().unwrap_or(layer);
                files.insert(path, (since, fact));
            }
        }
        Ok(files)
    }

    fn distro(&self, files: &Seen) -> Option<String> {
        release::OS_RELEASE.iter().chain(&release::LEGACY).find_map(|path| {
            let found = files.get(path.as_bytes()).or_else(|| {
                // `etc` itself may be a link.
                files.get(&self.top().find(path.as_bytes())?.path)
            });
            match found {
                Some((_, Fact::Release(release))) => release.clone(),
                _ => None,
            }
        })
    }

    /// Each package of a file with the layer that brought it in this version: the
    /// file may have been written again since, for the sake of others.
    fn origins(&self, layer: usize, path: &[u8], told: &Told) -> Vec<(usize, Package)> {
        let mut packages: Vec<_> = told.packages.iter().map(|package| (layer, package.clone())).collect();
        let mut open: Vec<_> = (0..packages.len()).collect();
        let mut at = layer;
        while let Some((lower, older)) = self.before(at, path).filter(|_| !open.is_empty()) {
            let key = |package: &'a Package| (&package.purl, &package.location);
            let known: HashMap<_, _> = older.packages.iter().map(|package| (key(package), package)).collect();
            open.retain(|&index| {
                let (origin, package) = &mut packages[index];
                let same = known.get(&(&package.purl, &package.location)).copied();
                if let Some(same) = same {
                    (*origin, *package) = (lower, same.clone());
                }
                same.is_some()
            });
            at = lower;
        }
        packages
    }

    /// What the file was before a layer, and where.
    fn before(&self, layer: usize, path: &[u8]) -> Option<(usize, &'a Told)> {
        let lower = (0..layer).rev().find(|&lower| self.sheets[lower].files.contains_key(path))?;
        match &self.sheets[lower].files[path] {
            Fact::Told(told) if self.above[layer].is_visible(lower, path) => Some((lower, told)),
            _ => None,
        }
    }

    /// Databases that list nothing, were there once, or are of a kind not known here:
    /// what is installed is there, but nobody knows what it is.
    fn without_database(
        &self,
        files: &Seen,
        packages: &[Package],
        unread: &[UnreadableFile],
    ) -> Option<UnreadableFile> {
        if packages.iter().any(|package| package.kind.is_distro()) {
            return None;
        }
        let database = |path: &&Vec<u8>| Format::of(&lossy(path)).is_some_and(Format::is_database);
        if let Some(path) = files.keys().find(database) {
            let said = unread.iter().any(|file| file.location == lossy(path));
            return (!said)
                .then(|| UnreadableFile { location: lossy(path), why: "lists no package".to_owned() });
        }
        if let Some(gone) = self.sheets.iter().flat_map(|sheet| sheet.files.keys()).find(database) {
            let why = "removed by a later layer, but its packages are still there".to_owned();
            return Some(UnreadableFile { location: lossy(gone), why });
        }
        files.iter().find_map(|(path, (_, fact))| {
            let Fact::Release(Some(release)) = fact else { return None };
            let why = format!("says {release}, but no supported list of packages was found");
            Some(UnreadableFile { location: lossy(path), why })
        })
    }
}

/// What a file tells, as if it were elsewhere.
fn moved(fact: &Fact, from: &[u8], to: &[u8]) -> Fact {
    let Fact::Told(told) = fact else { return fact.clone() };
    let (from, to) = (lossy(from), lossy(to));
    let mut told = told.clone();
    let places = told.packages.iter_mut().map(|package| &mut package.location);
    let files = told.unread.iter_mut().chain(&mut told.harmless).map(|file| &mut file.location);
    for place in places.chain(files) {
        if let Some(inside) = place.strip_prefix(&from) {
            *place = format!("{to}{inside}");
        }
    }
    Fact::Told(told)
}

fn place(image: &Image, layer: usize) -> Option<PackageLayer> {
    let layer = &image.layers[layer];
    Some(PackageLayer {
        index: u32::try_from(layer.index).ok()?,
        diff_id: layer.diff_id.as_ref()?.to_string(),
        created_by: layer.created_by.clone(),
    })
}

/// Completes the URL of a distribution's package.
fn of_distro(package: &mut Package, distro: Option<&str>) {
    let (Some(distro), true) = (distro, package.kind.is_distro()) else { return };
    let Ok(mut purl) = package.purl.parse::<Purl>() else { return };
    sbom::vendor(distro).clone_into(&mut purl.namespace);
    package.purl = purl.with_qualifier("distro", distro).to_string();
    package.distro = Some(distro.to_owned());
}

/// Where the packages are that a lock file wants, if they are beside it.
fn packages_of(kind: PackageType, lock: &str) -> String {
    let folder = &lock[..lock.rfind('/').map_or(0, |slash| slash + 1)];
    let inside = match kind {
        PackageType::Npm => "node_modules/",
        PackageType::Composer | PackageType::Gem => "vendor/",
        _ => "",
    };
    format!("{folder}{inside}")
}

fn has_any(installed: &[Package], kind: PackageType, folder: &str) -> bool {
    installed.iter().any(|package| package.kind == kind && package.location.starts_with(folder))
}

/// What lock files want, without what is installed: the same package wherever it
/// is, and all of a lock file in whose folder its kind is installed. Python has one
/// version of a package for all, wherever the project is.
fn not_installed(wanted: Vec<Package>, installed: &[Package]) -> Vec<Package> {
    let known: HashSet<_> = installed.iter().map(|package| package.purl.as_str()).collect();
    let python = |package: &Package| {
        (package.kind == PackageType::Pypi).then(|| package.name.to_lowercase().replace(['_', '.'], "-"))
    };
    let known_to_python: HashSet<_> = installed.iter().filter_map(python).collect();
    let place = |package: &Package| (package.kind, packages_of(package.kind, &package.location));
    let mut places: BTreeSet<_> = wanted.iter().map(place).collect();
    places.retain(|(kind, folder)| has_any(installed, *kind, folder));
    // `go.mod` says which version is used, `go.sum` what was ever fetched.
    let go = |package: &Package, file: &str| {
        Some((package.location.strip_suffix(file)?.to_owned(), package.name.clone()))
    };
    let chosen: HashSet<_> = wanted.iter().filter_map(|package| go(package, "go.mod")).collect();
    wanted
        .into_iter()
        .filter(|package| {
            !known.contains(package.purl.as_str())
                && !places.contains(&place(package))
                && python(package).is_none_or(|name| !known_to_python.contains(&name))
                && go(package, "go.sum").is_none_or(|module| !chosen.contains(&module))
        })
        .collect()
}

/// Packages that a file wants in any version, and that are nowhere.
fn without_version(open: &[Package]) -> Vec<UnreadableFile> {
    let mut files: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for package in open {
        files.entry(&package.location).or_default().push(&package.name);
    }
    let told = |(file, names): (&str, Vec<&str>)| {
        let more = if names.len() > 5 { format!(" and {} more", names.len() - 5) } else { String::new() };
        let names = names[..names.len().min(5)].join(", ");
        UnreadableFile {
            location: file.to_owned(),
            why: format!("requires {names}{more} in any version, but none is installed"),
        }
    };
    files.into_iter().map(told).collect()
}
