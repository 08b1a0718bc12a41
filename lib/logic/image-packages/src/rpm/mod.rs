//! RPM's packages: a database of headers, in one of three forms by the release's age.
//!
//! `Packages` is a hash of Berkeley DB (to RHEL 8), `rpmdb.sqlite` of `SQLite`
//! (RHEL 9, Fedora), `Packages.db` rpm's own ndb (SUSE).

mod bdb;
mod header;
mod ndb;
mod sqlite;

use image_records::{Package, UnreadableFile};
use records::PackageType;
use sbom::Purl;

use crate::owners::Owners;
use crate::told::Told;
use header::{Header, tag};

/// The packages that are there, and whose the files are. `log` is what `SQLite`
/// has not yet written into the database itself.
pub(crate) fn packages(path: &str, database: &[u8], log: &[u8], owners: &mut Owners) -> Told {
    let mut told = Told::default();
    // Headers that overlap would make a small database a large one.
    let mut left = database.len() + log.len();
    let mut take = |blob: &[u8]| {
        left = left.checked_sub(blob.len())?;
        let header = Header::parse(blob)?;
        // Keys that sign packages are kept among them.
        if header.text(tag::NAME)? != b"gpg-pubkey" {
            told.packages.push(package(path, &header, owners)?);
        }
        Some(())
    };
    let whole = if ndb::is(database) {
        ndb::blobs(database, &mut take)
    } else if bdb::is(database) {
        bdb::blobs(database, &mut take)
    } else if sqlite::is(database, log) {
        sqlite::blobs(database, log, "Packages", &mut take)
    } else {
        return Told::unread(path, "not an rpm database: neither SQLite nor Berkeley DB nor ndb");
    };
    if whole.is_none() {
        told.unread
            .push(UnreadableFile { location: path.to_owned(), why: "a damaged rpm database".to_owned() });
    }
    told
}

/// The packages of `container-manifest-2`, which Microsoft's distroless images have instead
/// of a database. What stands in a line, between tabs, is what rpm's query was for:
///
/// ```text
/// NAME VERSION-RELEASE INSTALLTIME BUILDTIME VENDOR EPOCH SIZE ARCH EPOCHNUM SOURCERPM
/// ```
pub(crate) fn list(path: &str, text: &str) -> Told {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    Told::listed(
        path,
        lines.map(|line| {
            let [name, release, _, _, _, epoch, _, arch, _, source_rpm] =
                line.split('\t').collect::<Vec<_>>()[..]
            else {
                return Err(format!("not an rpm package: `{}`", line.chars().take(80).collect::<String>()));
            };
            let epoch = epoch.parse().ok();
            Ok(Facts { name, release, epoch, arch, source_rpm: source_rpm.trim_end(), module: "" }
                .package(path))
        }),
    )
}

/// A header's package; `None` if it is no header of one.
fn package(path: &str, header: &Header<'_>, owners: &mut Owners) -> Option<Package> {
    let text = |tag| header.text(tag).map(String::from_utf8_lossy);
    let name = text(tag::NAME)?;
    let facts = Facts {
        name: &name,
        release: &format!("{}-{}", text(tag::VERSION)?, text(tag::RELEASE)?),
        epoch: header.number(tag::EPOCH),
        arch: &text(tag::ARCH).unwrap_or_default(),
        source_rpm: &text(tag::SOURCE_RPM).unwrap_or_default(),
        module: &text(tag::MODULARITY_LABEL).unwrap_or_default(),
    };
    files(&name, header, owners);
    Some(facts.package(path))
}

/// What rpm knows of a package.
struct Facts<'a> {
    name: &'a str,
    /// Version and release.
    release: &'a str,
    epoch: Option<u32>,
    arch: &'a str,
    source_rpm: &'a str,
    module: &'a str,
}

impl Facts<'_> {
    fn package(&self, path: &str) -> Package {
        let epoch = self.epoch.filter(|epoch| *epoch > 0).map(|epoch| epoch.to_string());
        let version =
            epoch.as_ref().map_or(self.release.to_owned(), |epoch| format!("{epoch}:{}", self.release));
        let source = self.source_rpm;
        let source = source.strip_suffix(".src.rpm").or_else(|| source.strip_suffix(".nosrc.rpm"));
        let source = source.and_then(|source| {
            let (name, _) = source.rsplit_once('-')?.0.rsplit_once('-')?;
            Some((name.to_owned(), source[name.len() + 1..].to_owned()))
        });
        let (source, source_version) = source.unwrap_or_else(|| (self.name.to_owned(), version.clone()));
        let purl = Purl::new(PackageType::Rpm, self.name, self.release)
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

fn files(name: &str, header: &Header<'_>, owners: &mut Owners) {
    owners.begin(name);
    let folders: Vec<_> = header.texts(tag::DIR_NAMES).collect();
    for (file, folder) in header.texts(tag::BASE_NAMES).zip(header.numbers(tag::DIR_INDEXES)) {
        if let Some(folder) = folders.get(folder as usize) {
            owners.add(folder.strip_suffix(b"/").unwrap_or(folder), file);
        }
    }
}

#[cfg(test)]
mod tests;
