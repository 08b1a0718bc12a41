//! Parser for the dpkg status database.
//!
//! `var/lib/dpkg/status` has a paragraph for each installed or removed package. Distroless images instead
//! have one file `var/lib/dpkg/status.d/NAME` per package, without a `Status` field.

use delivery_records::{Package, PackageType};
use sbom::Purl;

use crate::file_scan::FileScan;
use crate::owners::FileOwners;

pub(crate) fn parse_status(path: &str, text: &str) -> FileScan {
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.trim().is_empty());
    let package_fields = paragraphs.map(|paragraph| {
        let mut package_fields = StatusFields::default();
        for line in paragraph.lines() {
            package_fields.add_line(line);
        }
        package_fields
    });

    FileScan::from_entries(
        path,
        package_fields
            .filter(StatusFields::is_installed)
            .map(|package_fields| package_fields.to_package(path)),
    )
}

#[derive(Default)]
struct StatusFields<'a> {
    name: &'a str,
    status: &'a str,
    version: &'a str,
    architecture: &'a str,
    source: &'a str,
}

impl<'a> StatusFields<'a> {
    fn add_line(&mut self, line: &'a str) {
        let Some((name, value)) = line.split_once(':') else { return };
        let field = match name {
            "Package" => &mut self.name,
            "Status" => &mut self.status,
            "Version" => &mut self.version,
            "Architecture" => &mut self.architecture,
            "Source" => &mut self.source,
            _ => return,
        };
        *field = value.trim();
    }

    /// Checks the last word of `Status` (want, flag, state). `deinstall ok config-files` means that only
    /// configuration files remain.
    fn is_installed(&self) -> bool {
        !matches!(self.status.split(' ').next_back(), Some("config-files" | "not-installed"))
    }

    fn to_package(&self, path: &str) -> Result<Package, String> {
        if self.name.is_empty() || self.version.is_empty() {
            return Err(format!("a paragraph without name or version: `{}{}`", self.name, self.version));
        }

        // `Source: NAME (VERSION)` is present only as far as it differs from the binary package.
        let (source, source_version) = match self.source.split_once(" (") {
            Some((source, version)) => (source, version.trim_end_matches(')')),
            None if self.source.is_empty() => (self.name, self.version),
            None => (self.source, self.version),
        };
        let upstream = match (source == self.name, source_version == self.version) {
            (true, true) => String::new(),
            (false, true) => source.to_owned(),
            _ => format!("{source}@{source_version}"),
        };

        let purl = Purl::new(PackageType::Deb, self.name, self.version);
        let mut package = Package::new(PackageType::Deb, self.name, self.version, path);
        package.purl =
            purl.with_qualifier("arch", self.architecture).with_qualifier("upstream", &upstream).to_string();
        package.source_name = Some(source.to_owned());
        package.source_version = Some(source_version.to_owned());
        Ok(package)
    }
}

/// Records a package's files in `owners`. `info/NAME[:ARCH].list` has one path per line; in
/// `status.d/NAME.md5sums` a checksum precedes each path.
pub(crate) fn record_files(path: &str, text: &str, owners: &mut FileOwners) {
    let file = path.rsplit('/').next().unwrap_or_default();
    let name = file.trim_end_matches(".list").trim_end_matches(".md5sums");
    owners.start_package(name.split(':').next().unwrap_or_default());

    for line in text.lines() {
        let path = if file.ends_with(".md5sums") {
            line.split_once("  ").map_or(line, |(_, path)| path)
        } else {
            line
        };
        owners.add(b"", path.trim_start_matches('/').as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DPKG_STATUS: &str = "\
Package: libssl3
Status: install ok installed
Multi-Arch: same
Architecture: amd64
Source: openssl
Version: 3.0.11-1~deb12u2
Description: toolkit
 Package: not a field

Package: login
Status: install ok installed
Architecture: amd64
Source: shadow (1:4.13+dfsg1-1)
Version: 1:4.13+dfsg1-1+b1

Package: nano
Status: deinstall ok config-files
Architecture: amd64
Version: 7.2-1

Package: tzdata
Status: hold ok installed
Architecture: all
Version: 2024a-0+deb12u1
";

    #[test]
    fn parses_the_source_package_and_its_version() {
        let packages = parse_status("var/lib/dpkg/status", DPKG_STATUS).packages;
        let actual: Vec<_> = packages
            .iter()
            .map(|p| {
                (p.purl.as_str(), p.source_name.as_deref().unwrap(), p.source_version.as_deref().unwrap())
            })
            .collect();
        assert_eq!(
            actual,
            [
                (
                    "pkg:deb/libssl3@3.0.11-1~deb12u2?arch=amd64&upstream=openssl",
                    "openssl",
                    "3.0.11-1~deb12u2"
                ),
                (
                    "pkg:deb/login@1:4.13%2Bdfsg1-1%2Bb1?arch=amd64&upstream=shadow%401:4.13%2Bdfsg1-1",
                    "shadow",
                    "1:4.13+dfsg1-1"
                ),
                ("pkg:deb/tzdata@2024a-0%2Bdeb12u1?arch=all", "tzdata", "2024a-0+deb12u1"),
            ]
        );
    }

    #[test]
    fn distroless_has_no_status_field() {
        let status_text = "Package: base-files\nVersion: 12.4+deb12u5\nArchitecture: amd64\n";
        assert_eq!(parse_status("var/lib/dpkg/status.d/base", status_text).packages.len(), 1);
    }

    #[test]
    fn reports_invalid_paragraphs_and_keeps_the_rest() {
        let invalid_status = format!("hello\n\n{DPKG_STATUS}\nPackage: a\nStatus: install ok installed\n");
        let scan = parse_status("var/lib/dpkg/status", &invalid_status);
        assert_eq!((scan.packages.len(), scan.unread.len()), (3, 1));
        assert!(scan.unread[0].why.ends_with("1 more like it"), "{}", scan.unread[0].why);
        assert_eq!(parse_status("var/lib/dpkg/status", ""), FileScan::default());
    }

    #[test]
    fn records_the_owner_of_each_file() {
        let mut owners = FileOwners::default();
        record_files("var/lib/dpkg/info/libssl3:amd64.list", "/.\n/usr\n/usr/lib/libssl.so.3\n", &mut owners);
        record_files(
            "var/lib/dpkg/status.d/libpython3.11.md5sums",
            "0123  usr/lib/python3.11/x\n",
            &mut owners,
        );
        assert_eq!(owners.owner_of(b"usr/lib/libssl.so.3"), Some("libssl3"));
        assert_eq!(owners.owner_of(b"usr/lib/python3.11/x"), Some("libpython3.11"));
    }
}
