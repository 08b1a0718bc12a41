//! Reads installed packages from the RPM database, which has one of three formats.
//!
//! `Packages` is a Berkeley DB hash (up to RHEL 8), `rpmdb.sqlite` is `SQLite` (RHEL 9, Fedora), and
//! `Packages.db` is RPM's own ndb (SUSE).

mod bdb;
mod header;
mod ndb;
pub(crate) mod setuid;
mod sqlite;

use delivery_records::{Package, PackageType, UnreadableFile};
use sbom::Purl;

use crate::file_scan::FileScan;
use crate::owners::FileOwners;
use header::{Header, tag};

/// Returns the installed packages, and records their files in `owners`. `wal` is the `SQLite` write-ahead
/// log, or empty.
pub(crate) fn parse_database(path: &str, database: &[u8], wal: &[u8], owners: &mut FileOwners) -> FileScan {
    let mut scan = FileScan::default();
    // Bound the total size of the headers, because overlapping ones could make a small database expand
    // enormously.
    let mut byte_budget = database.len() + wal.len();
    let mut visit = |blob: &[u8]| {
        byte_budget = byte_budget.checked_sub(blob.len())?;
        let header = Header::parse(blob)?;
        // RPM stores signing keys as pseudo-packages.
        if header.string(tag::NAME)? != b"gpg-pubkey" {
            scan.packages.push(parse_header(path, &header, owners)?);
        }
        Some(())
    };

    let read_outcome = if ndb::has_magic(database) {
        ndb::for_each_blob(database, &mut visit)
    } else if bdb::has_magic(database) {
        bdb::for_each_blob(database, &mut visit)
    } else if sqlite::has_magic(database, wal) {
        sqlite::for_each_blob(database, wal, "Packages", &mut visit)
    } else {
        return FileScan::unreadable(path, "not an rpm database: neither SQLite nor Berkeley DB nor ndb");
    };

    if read_outcome.is_none() {
        scan.unread
            .push(UnreadableFile { location: path.to_owned(), why: "a damaged rpm database".to_owned() });
    }
    scan
}

/// Parses `container-manifest-2`, which Microsoft's distroless images have instead of a database. Each line
/// has these tab-separated RPM query fields:
///
/// ```text
/// NAME VERSION-RELEASE INSTALLTIME BUILDTIME VENDOR EPOCH SIZE ARCH EPOCHNUM SOURCERPM
/// ```
pub(crate) fn parse_manifest(path: &str, text: &str) -> FileScan {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    FileScan::from_entries(
        path,
        lines.map(|line| {
            let [name, release, _, _, _, epoch, _, arch, _, source_rpm] =
                line.split('\t').collect::<Vec<_>>()[..]
            else {
                return Err(format!("not an rpm package: `{}`", line.chars().take(80).collect::<String>()));
            };
            let epoch = epoch.parse().ok();

            Ok(PackageFields {
                name,
                version_release: release,
                epoch,
                arch,
                source_rpm: source_rpm.trim_end(),
                module: "",
            }
            .to_package(path))
        }),
    )
}

/// Converts a header to a package and records its files; `None` if a required tag is missing.
fn parse_header(path: &str, header: &Header<'_>, owners: &mut FileOwners) -> Option<Package> {
    let tag_text = |tag| header.string(tag).map(String::from_utf8_lossy);
    let name = tag_text(tag::NAME)?;
    let package_fields = PackageFields {
        name: &name,
        version_release: &format!("{}-{}", tag_text(tag::VERSION)?, tag_text(tag::RELEASE)?),
        epoch: header.number(tag::EPOCH),
        arch: &tag_text(tag::ARCH).unwrap_or_default(),
        source_rpm: &tag_text(tag::SOURCE_RPM).unwrap_or_default(),
        module: &tag_text(tag::MODULARITY_LABEL).unwrap_or_default(),
    };
    record_files(&name, header, owners);
    Some(package_fields.to_package(path))
}

/// The RPM metadata from which a [`Package`] is built.
struct PackageFields<'a> {
    name: &'a str,
    /// The upstream version and the distribution's release, joined as `VERSION-RELEASE`, without the epoch.
    version_release: &'a str,
    epoch: Option<u32>,
    arch: &'a str,
    source_rpm: &'a str,
    module: &'a str,
}

impl PackageFields<'_> {
    fn to_package(&self, path: &str) -> Package {
        let epoch = self.epoch.filter(|epoch| *epoch > 0).map(|epoch| epoch.to_string());
        let version = epoch
            .as_ref()
            .map_or(self.version_release.to_owned(), |epoch| format!("{epoch}:{}", self.version_release));
        let source = self.source_rpm;
        let source = source.strip_suffix(".src.rpm").or_else(|| source.strip_suffix(".nosrc.rpm"));
        let source = source.and_then(|source| {
            let (name, _) = source.rsplit_once('-')?.0.rsplit_once('-')?;
            Some((name.to_owned(), source[name.len() + 1..].to_owned()))
        });
        let (source, source_version) = source.unwrap_or_else(|| (self.name.to_owned(), version.clone()));

        let purl = Purl::new(PackageType::Rpm, self.name, self.version_release)
            .with_qualifier("arch", self.arch)
            .with_qualifier("epoch", &epoch.unwrap_or_default())
            .with_qualifier("rpmmod", self.module)
            .with_qualifier("upstream", self.source_rpm);

        let mut package = Package::new(PackageType::Rpm, self.name, &version, path);
        package.purl = purl.to_string();
        package.source_name = Some(source);
        package.source_version = Some(source_version);
        package
    }
}

fn record_files(name: &str, header: &Header<'_>, owners: &mut FileOwners) {
    owners.start_package(name);
    let dirs: Vec<_> = header.strings(tag::DIR_NAMES).collect();
    for (file, dir_index) in header.strings(tag::BASE_NAMES).zip(header.numbers(tag::DIR_INDEXES)) {
        if let Some(dir) = dirs.get(dir_index as usize) {
            owners.add(dir.trim_suffix(b"/"), file);
        }
    }
}

#[cfg(test)]
mod tests;
