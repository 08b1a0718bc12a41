//! Combines the scans of all layers into the packages that are visible in the final file system.

use std::collections::{BTreeMap, HashMap};

use delivery_records::{Package, PackageLayer, PackageList, PackageType, UnreadableFile};
use oci::{Image, Overlay, Result};
use sbom::{Bom, Purl, Runtime};

use crate::file_scan::FileScan;
use crate::format::Format;
use crate::layer::{FileInfo, LayerScan, lossy_path, scan_files};
use crate::lock_files::{filter_not_installed, has_packages_in, install_dir, report_unpinned};
use crate::{chisel, release};

/// The visible files by path, each with the index of its layer.
type VisibleFiles = BTreeMap<Vec<u8>, (usize, FileInfo)>;

/// Returns the packages that a container started from the image would see.
pub(crate) fn merge_layers(image: &Image, target: &str, scans: &[LayerScan]) -> Result<Bom> {
    let stack = LayerStack::new(scans);
    let files = stack.visible_files(image)?;
    let distro = stack.detect_distro(&files);
    let mut package_list = PackageList {
        target: target.to_owned(),
        digest: image.digest.as_ref().map(ToString::to_string),
        distro: distro.clone(),
        ..PackageList::default()
    };

    let mut installed_packages = Vec::new();
    let mut locked_packages = Vec::new();
    let mut unread_locks = Vec::new();
    for (path, (layer, info)) in &files {
        let FileInfo::Packages(scan) = info else { continue };
        package_list.harmless.extend(scan.harmless.iter().cloned());
        let format = Format::from_path(&lossy_path(path));
        let kind = format.and_then(Format::locked_package_type);
        if kind.is_some() {
            unread_locks.extend(scan.unread.iter().map(|file| (kind, file.clone())));
        } else {
            package_list.unread.extend(scan.unread.iter().cloned());
        }

        let packages = if kind.is_some() { &mut locked_packages } else { &mut installed_packages };
        packages.extend(stack.attribute_to_layers(*layer, path, scan).into_iter().map(
            |(layer, mut package)| {
                package.layer = describe_layer(image, layer);
                set_distro(&mut package, distro.as_deref());
                package
            },
        ));
    }

    // An unreadable lock file does not matter if its packages are installed next to it.
    let is_installed = |kind: Option<PackageType>, file: &UnreadableFile| {
        kind.is_some_and(|kind| {
            has_packages_in(&installed_packages, kind, &install_dir(kind, &file.location))
        })
    };
    package_list.unread.extend(
        unread_locks.into_iter().filter(|(kind, file)| !is_installed(*kind, file)).map(|(_, file)| file),
    );

    let (unpinned_packages, locked_packages): (Vec<_>, _) =
        filter_not_installed(locked_packages, &installed_packages)
            .into_iter()
            .partition(|package| package.version.is_empty());
    package_list.harmless.extend(report_unpinned(&unpinned_packages));
    installed_packages.extend(locked_packages);
    chisel::remove_duplicates(&mut installed_packages);
    Runtime::remove_packaged(&mut installed_packages);

    let missing_database = stack.check_missing_database(&files, &installed_packages, &package_list.unread);
    package_list.unread.extend(missing_database);
    package_list.unread.extend(image.layers.iter().zip(scans).filter_map(|(layer, scan)| {
        let reason = scan.missing_reason.clone()?;
        Some(UnreadableFile { location: layer.blob.as_ref()?.digest.to_string(), why: reason })
    }));
    package_list.unread.extend(scans.iter().flat_map(|scan| scan.denied.iter().cloned()));
    package_list.unread.sort_unstable();

    package_list.harmless.sort_unstable();
    let mut bom = Bom { packages: installed_packages, list: package_list };
    bom.sort_and_count();
    Ok(bom)
}

struct LayerStack<'a> {
    scans: &'a [LayerScan],
    /// Element `n` is the file system formed by the lowest `n` layers.
    overlays: Vec<Overlay<'a>>,
}

impl<'a> LayerStack<'a> {
    fn new(scans: &'a [LayerScan]) -> Self {
        let overlays =
            (0..=scans.len()).map(|count| Overlay::new(scans[..count].iter().map(|scan| &scan.outline)));
        Self { scans, overlays: overlays.collect() }
    }

    fn top(&self) -> &Overlay<'a> {
        &self.overlays[self.scans.len()]
    }

    /// Returns the visible files that have package information, with links resolved. Link targets that the
    /// layer scan skipped, because their own paths match no format, are read here.
    fn visible_files(&self, image: &Image) -> Result<VisibleFiles> {
        let mut files = VisibleFiles::new();
        // By layer and by the target's path, the paths of the links to it.
        let mut unscanned_targets: BTreeMap<usize, BTreeMap<Vec<u8>, Vec<Vec<u8>>>> = BTreeMap::new();
        let mut link_layers = BTreeMap::new();
        for (layer, scan) in self.scans.iter().enumerate() {
            for (path, info) in scan.files.iter().filter(|(path, _)| self.top().is_visible(layer, path)) {
                let link_target = match info {
                    FileInfo::HardLink(target) => self.overlays[layer + 1].resolve_hard_link(layer, target),
                    FileInfo::Symlink => self.top().find(path),
                    _ => {
                        files.insert(path.clone(), (layer, info.clone()));
                        continue;
                    }
                };

                let Some(link_target) = link_target else { continue };
                match (self.scans[link_target.layer].files.get(&link_target.path), info) {
                    // The symlink's target is already listed under its own path.
                    (Some(FileInfo::Packages(_)), FileInfo::Symlink) => {}
                    (Some(target_info), _) => {
                        files.insert(path.clone(), (layer, relocate(target_info, &link_target.path, path)));
                    }
                    (None, _) => {
                        let aliases = unscanned_targets
                            .entry(link_target.layer)
                            .or_default()
                            .entry(link_target.path)
                            .or_default();
                        aliases.push(path.clone());
                        link_layers.insert(path.clone(), layer);
                    }
                }
            }
        }

        for (layer, requests) in unscanned_targets {
            for (path, info) in scan_files(&image.layers[layer], &requests)? {
                // Attribute the file to the layer that added the link.
                let link_layer = link_layers.get(&path).copied().unwrap_or(layer);
                files.insert(path, (link_layer, info));
            }
        }
        Ok(files)
    }

    fn detect_distro(&self, files: &VisibleFiles) -> Option<String> {
        release::OS_RELEASE_PATHS.iter().chain(&release::LEGACY_RELEASE_PATHS).find_map(|path| {
            let release_file = files.get(path.as_bytes()).or_else(|| {
                // `etc` itself may be a link.
                files.get(&self.top().find(path.as_bytes())?.path)
            });
            match release_file {
                Some((_, FileInfo::Release(release))) => release.clone(),
                _ => None,
            }
        })
    }

    /// Returns each package of a file with the layer that introduced its current version. Later layers may
    /// have rewritten the file because of other packages.
    fn attribute_to_layers(&self, layer: usize, path: &[u8], scan: &FileScan) -> Vec<(usize, Package)> {
        let mut packages: Vec<_> = scan.packages.iter().map(|package| (layer, package.clone())).collect();
        let mut unresolved_indexes: Vec<_> = (0..packages.len()).collect();
        let mut current_layer = layer;
        while let Some((lower_layer, older_scan)) =
            self.previous_scan(current_layer, path).filter(|_| !unresolved_indexes.is_empty())
        {
            let package_key = |package: &'a Package| (&package.purl, &package.location);
            let older_packages: HashMap<_, _> =
                older_scan.packages.iter().map(|package| (package_key(package), package)).collect();
            unresolved_indexes.retain(|&index| {
                let (origin, package) = &mut packages[index];
                let unchanged_package = older_packages.get(&(&package.purl, &package.location)).copied();
                if let Some(unchanged_package) = unchanged_package {
                    *origin = lower_layer;
                    *package = unchanged_package.clone();
                }
                unchanged_package.is_some()
            });
            current_layer = lower_layer;
        }

        packages
    }

    /// Returns the scan of a file as it was visible below `layer`, and the layer that wrote it.
    fn previous_scan(&self, layer: usize, path: &[u8]) -> Option<(usize, &'a FileScan)> {
        let lower_layer =
            (0..layer).rev().find(|&lower_layer| self.scans[lower_layer].files.contains_key(path))?;
        match &self.scans[lower_layer].files[path] {
            FileInfo::Packages(scan) if self.overlays[layer].is_visible(lower_layer, path) => {
                Some((lower_layer, scan))
            }
            _ => None,
        }
    }

    /// Reports an image without distribution packages whose package database is empty, deleted or
    /// unsupported. Such an image has packages that cannot be identified.
    fn check_missing_database(
        &self,
        files: &VisibleFiles,
        packages: &[Package],
        unread: &[UnreadableFile],
    ) -> Option<UnreadableFile> {
        if packages.iter().any(|package| package.kind.is_distro()) {
            return None;
        }

        let is_database =
            |path: &&Vec<u8>| Format::from_path(&lossy_path(path)).is_some_and(Format::is_database);
        if let Some(path) = files.keys().find(is_database) {
            let is_reported = unread.iter().any(|file| file.location == lossy_path(path));
            return if is_reported {
                None
            } else {
                Some(UnreadableFile { location: lossy_path(path), why: "lists no package".to_owned() })
            };
        }

        if let Some(deleted_database) = self.scans.iter().flat_map(|scan| scan.files.keys()).find(is_database)
        {
            let reason = "removed by a later layer, but its packages are still there".to_owned();
            return Some(UnreadableFile { location: lossy_path(deleted_database), why: reason });
        }

        files.iter().find_map(|(path, (_, info))| {
            let FileInfo::Release(Some(release)) = info else { return None };
            let reason = format!("says {release}, but no supported list of packages was found");
            Some(UnreadableFile { location: lossy_path(path), why: reason })
        })
    }
}

/// Returns a copy of a file's information with its locations changed from `from` to `to`.
fn relocate(info: &FileInfo, from: &[u8], to: &[u8]) -> FileInfo {
    let FileInfo::Packages(scan) = info else { return info.clone() };
    let from = lossy_path(from);
    let to = lossy_path(to);
    let mut scan = scan.clone();
    let package_locations = scan.packages.iter_mut().map(|package| &mut package.location);
    let problem_locations = scan.unread.iter_mut().chain(&mut scan.harmless).map(|file| &mut file.location);
    for location in package_locations.chain(problem_locations) {
        if let Some(suffix) = location.strip_prefix(&from) {
            *location = format!("{to}{suffix}");
        }
    }

    FileInfo::Packages(scan)
}

fn describe_layer(image: &Image, layer: usize) -> Option<PackageLayer> {
    let layer = &image.layers[layer];
    Some(PackageLayer {
        index: u32::try_from(layer.index).ok()?,
        diff_id: layer.diff_id.as_ref()?.to_string(),
        created_by: layer.created_by.clone(),
    })
}

/// Adds the distribution to a distribution package and to its package URL.
fn set_distro(package: &mut Package, distro: Option<&str>) {
    let (Some(distro), true) = (distro, package.kind.is_distro()) else { return };
    let Ok(mut purl) = package.purl.parse::<Purl>() else { return };
    sbom::vendor(distro).clone_into(&mut purl.namespace);
    package.purl = purl.with_qualifier("distro", distro).to_string();
    package.distro = Some(distro.to_owned());
}
