//! The compact form in which advisories wait in memory until the database is built.
//!
//! The public feeds have millions of advisories. An [`Advisory`] has an allocation for each string, and takes
//! several times the size of its text.

use delivery_records::PackageType;
use records::Severity;

use crate::advisory::{Advisory, AffectedPackage, RangeEnd, VersionRange};
use crate::build_line::{is_modular, streams_in_title};
use crate::encoding::{DecodeError, Reader, Writer};
use crate::feed::FeedError;
use crate::malware::is_malware;
use crate::record::{
    ARCHITECTURE_TAG, BINARY_ONLY_TAG, PACKAGE_TYPES_BY_CODE, PackageEntry, SEVERITIES_BY_CODE, StoredRange,
    from_stored_code, to_stored_code,
};
use crate::time;

/// A validated advisory in a single allocation, for [`crate::Builder::add_packed`].
#[derive(Debug, PartialEq, Eq)]
pub struct PackedAdvisory(Box<[u8]>);

/// The fields of a [`PackedAdvisory`]. Absent texts are empty.
pub(crate) struct AdvisoryView<'a> {
    /// The advisory's own ID, followed by its aliases.
    pub(crate) ids: Vec<&'a str>,
    pub(crate) summary: &'a str,
    pub(crate) cvss: &'a str,
    pub(crate) reference: &'a str,
    pub(crate) severity: Severity,
    pub(crate) is_malware: bool,
    pub(crate) published: u64,
    /// The distribution's rating of each CVE, sorted by CVE.
    pub(crate) ratings: Vec<(&'a str, Severity)>,
    packages: &'a [u8],
}

/// An affected package of a [`PackedAdvisory`].
pub(crate) struct PackageView<'a> {
    pub(crate) kind: PackageType,
    pub(crate) distro: &'a str,
    pub(crate) name: &'a str,
    /// An entry without vulnerability and feed, whose `id` holds only what follows the advisory's ID.
    pub(crate) entry: PackageEntry<'a>,
    /// The names of its binary packages, separated by spaces.
    pub(crate) binaries: &'a str,
}

impl PackedAdvisory {
    /// Normalizes an advisory, as [`Advisory::normalize`] does, and packs it.
    ///
    /// # Errors
    /// Fails if only invalid ranges remain.
    pub fn new(advisory: &mut Advisory) -> Result<Self, FeedError> {
        advisory.normalize()?;
        let ids: Vec<&String> = std::iter::once(&advisory.id).chain(&advisory.aliases).collect();
        let mut out = Vec::new();
        out.write_str_list(&ids);
        out.write_str(&advisory.summary);
        out.write_optional_str(advisory.cvss.as_deref());
        out.write_optional_str(advisory.reference.as_deref());
        out.push(to_stored_code(&SEVERITIES_BY_CODE, &advisory.severity));

        out.push(u8::from(advisory.is_malware || is_malware(ids, &advisory.summary)));
        out.write_varint(time::parse_unix_seconds(&advisory.published));
        out.write_varint(advisory.ratings.len() as u64);
        for (cve, rating) in &advisory.ratings {
            out.write_str(cve);
            out.push(to_stored_code(&SEVERITIES_BY_CODE, rating));
        }
        for package in &advisory.affected {
            out.push(to_stored_code(&PACKAGE_TYPES_BY_CODE, &package.kind));
            out.write_str(&package.distro);
            out.write_str(&package.name);
            package_entry(&advisory.summary, package).write(&mut out);
            out.write_str(&package.binaries.join(" "));
        }

        // A copy has the exact size. Shrinking `out` would leave a gap after each advisory.
        Ok(Self(out.as_slice().into()))
    }

    /// Returns the advisory's own ID and the encoded advisory, which order advisories deterministically.
    pub(crate) fn sort_key(&self) -> (&[u8], &[u8]) {
        let mut reader = Reader(&self.0);
        (decoded(reader.read_varint().and_then(|_| reader.read_bytes())), &self.0)
    }

    /// Returns the advisory's own ID, followed by its aliases.
    pub(crate) fn ids(&self) -> Vec<&str> {
        decoded(Reader(&self.0).read_str_list())
    }

    pub(crate) fn view(&self) -> AdvisoryView<'_> {
        decoded(AdvisoryView::read(Reader(&self.0)))
    }
}

impl<'a> AdvisoryView<'a> {
    fn read(mut reader: Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            ids: reader.read_str_list()?,
            summary: reader.read_str()?,
            cvss: reader.read_str()?,
            reference: reader.read_str()?,
            severity: from_stored_code(&SEVERITIES_BY_CODE, reader.read_u8()?)?,
            is_malware: reader.read_u8()? != 0,
            published: reader.read_varint()?,
            ratings: (0..reader.read_varint()?)
                .map(|_| Ok((reader.read_str()?, from_stored_code(&SEVERITIES_BY_CODE, reader.read_u8()?)?)))
                .collect::<Result<_, _>>()?,
            packages: reader.0,
        })
    }

    /// Iterates over the affected packages from a byte offset on, each with its own offset. The first is at 0.
    pub(crate) fn packages_from(&self, offset: usize) -> impl Iterator<Item = (usize, PackageView<'a>)> {
        let length = self.packages.len();
        let mut reader = Reader(&self.packages[offset..]);
        std::iter::from_fn(move || {
            if reader.is_empty() {
                None
            } else {
                Some((length - reader.0.len(), decoded(PackageView::read(&mut reader))))
            }
        })
    }
}

impl<'a> PackageView<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: from_stored_code(&PACKAGE_TYPES_BY_CODE, reader.read_u8()?)?,
            distro: reader.read_str()?,
            name: reader.read_str()?,
            entry: PackageEntry::read(reader)?,
            binaries: reader.read_str()?,
        })
    }
}

fn decoded<T>(result: Result<T, DecodeError>) -> T {
    result.expect("the bytes come from PackedAdvisory::new")
}

fn package_entry<'a>(summary: &str, package: &'a AffectedPackage) -> PackageEntry<'a> {
    // A package may be in several streams of an RPM module, each with its own fix.
    let is_module_fix =
        |range: &VersionRange| matches!(&range.end, RangeEnd::Fixed(version) if is_modular(version));
    let has_module_fix = package.kind == PackageType::Rpm && package.ranges.iter().any(is_module_fix);
    let title = if package.stream.is_empty() { summary } else { &package.stream };
    let streams = streams_in_title(if has_module_fix { title } else { "" });
    let architecture = if package.architecture.is_empty() {
        None
    } else {
        Some(format!("{ARCHITECTURE_TAG}{}", package.architecture))
    };

    let tags =
        streams.chain(package.is_binary_only.then_some(BINARY_ONLY_TAG)).chain(architecture.as_deref());
    PackageEntry {
        vulnerability_extent: (0, 0),
        feed_index: 0,
        id: tags.flat_map(|tag| [" ", tag]).collect::<String>().into(),
        severity: package.severity,
        fixed_since: time::parse_unix_seconds(&package.fixed_since),
        ranges: package.ranges.iter().map(StoredRange::from_range).collect(),
        versions: package.versions.iter().map(String::as_str).collect(),
    }
}
