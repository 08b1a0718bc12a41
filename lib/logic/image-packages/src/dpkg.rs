//! Debian's packages: dpkg's status, whole or a file a package.
//!
//! `var/lib/dpkg/status` has a paragraph for each package that is or was there;
//! distroless images have `var/lib/dpkg/status.d/NAME` instead, without a `Status`.

use image_records::Package;
use records::PackageType;
use sbom::Purl;

use crate::owners::Owners;
use crate::told::Told;

/// The packages that are there.
pub(crate) fn packages(path: &str, text: &str) -> Told {
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.trim().is_empty());
    let fields = paragraphs.map(|paragraph| {
        let mut fields = Fields::default();
        paragraph.lines().for_each(|line| fields.take(line));
        fields
    });
    Told::listed(path, fields.filter(Fields::is_there).map(|fields| fields.package(path)))
}

#[derive(Default)]
struct Fields<'a> {
    name: &'a str,
    status: &'a str,
    version: &'a str,
    architecture: &'a str,
    source: &'a str,
}

impl<'a> Fields<'a> {
    fn take(&mut self, line: &'a str) {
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

    /// Want, flag, state: of `deinstall ok config-files` nothing but settings is left.
    fn is_there(&self) -> bool {
        !matches!(self.status.split(' ').next_back(), Some("config-files" | "not-installed"))
    }

    fn package(&self, path: &str) -> Result<Package, String> {
        if self.name.is_empty() || self.version.is_empty() {
            return Err(format!("a paragraph without name or version: `{}{}`", self.name, self.version));
        }
        // `Source: NAME (VERSION)`, where these differ from the package's own.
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

/// The files of a package: `info/NAME[:ARCH].list` has a path a line,
/// `status.d/NAME.md5sums` a checksum before it.
pub(crate) fn files(path: &str, text: &str, owners: &mut Owners) {
    let file = path.rsplit('/').next().unwrap_or_default();
    let name = file.trim_end_matches(".list").trim_end_matches(".md5sums");
    owners.begin(name.split(':').next().unwrap_or_default());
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

    const STATUS: &str = "\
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
    fn the_source_is_said_with_its_own_version() {
        let packages = packages("var/lib/dpkg/status", STATUS).packages;
        let seen: Vec<_> = packages
            .iter()
            .map(|p| {
                (p.purl.as_str(), p.source_name.as_deref().unwrap(), p.source_version.as_deref().unwrap())
            })
            .collect();
        assert_eq!(
            seen,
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
        let text = "Package: base-files\nVersion: 12.4+deb12u5\nArchitecture: amd64\n";
        assert_eq!(packages("var/lib/dpkg/status.d/base", text).packages.len(), 1);
    }

    #[test]
    fn what_is_damaged_is_said_and_the_rest_counts() {
        let damaged = format!("hello\n\n{STATUS}\nPackage: a\nStatus: install ok installed\n");
        let told = packages("var/lib/dpkg/status", &damaged);
        assert_eq!((told.packages.len(), told.unread.len()), (3, 1));
        assert!(told.unread[0].why.ends_with("1 more like it"), "{}", told.unread[0].why);
        assert_eq!(packages("var/lib/dpkg/status", ""), Told::default());
    }

    #[test]
    fn files_know_their_package() {
        let mut owners = Owners::default();
        files("var/lib/dpkg/info/libssl3:amd64.list", "/.\n/usr\n/usr/lib/libssl.so.3\n", &mut owners);
        files("var/lib/dpkg/status.d/libpython3.11.md5sums", "0123  usr/lib/python3.11/x\n", &mut owners);
        assert_eq!(owners.of(b"usr/lib/libssl.so.3"), Some("libssl3"));
        assert_eq!(owners.of(b"usr/lib/python3.11/x"), Some("libpython3.11"));
    }
}
