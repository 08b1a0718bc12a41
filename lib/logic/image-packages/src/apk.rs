//! Parser for the apk database `lib/apk/db/installed`, which Alpine 3.22 and Wolfi keep below `usr`.
//!
//! Each package is a paragraph of single-letter fields: `P:` name, `V:` version, `A:` architecture, `o:`
//! source package, `F:` a directory, `R:` a file in that directory.

use delivery_records::{Package, PackageType};
use sbom::Purl;

use crate::file_scan::FileScan;
use crate::owners::FileOwners;

/// Returns the installed packages, and records their files in `owners`.
pub(crate) fn parse_installed(path: &str, text: &str, owners: &mut FileOwners) -> FileScan {
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.trim().is_empty());
    FileScan::from_entries(path, paragraphs.map(|paragraph| parse_paragraph(path, paragraph, owners)))
}

fn parse_paragraph(path: &str, paragraph: &str, owners: &mut FileOwners) -> Result<Package, String> {
    let field = |letter: &str| {
        let field_value = paragraph.lines().find_map(|line| line.strip_prefix(letter)?.strip_prefix(':'));
        field_value.unwrap_or_default()
    };
    let name = field("P");
    let version = field("V");
    let source = field("o");
    if name.is_empty() || version.is_empty() {
        return Err(format!("a paragraph without name or version: `{name}{version}`"));
    }

    let source = if source.is_empty() { name } else { source };
    let purl = Purl::new(PackageType::Apk, name, version).with_qualifier("arch", field("A"));
    let mut package = Package::new(PackageType::Apk, name, version, path);
    package.purl = purl.with_qualifier("upstream", if source == name { "" } else { source }).to_string();
    package.source_name = Some(source.to_owned());
    package.source_version = Some(version.to_owned());
    record_files(name, paragraph, owners);
    Ok(package)
}

fn record_files(name: &str, paragraph: &str, owners: &mut FileOwners) {
    owners.start_package(name);
    let mut dir = "";
    for line in paragraph.lines() {
        match line.split_once(':') {
            Some(("F", path)) => dir = path,
            Some(("R", file)) => owners.add(dir.as_bytes(), file.as_bytes()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const APK_DATABASE: &str = "\
C:Q1qKcZ+j23xssAXmgQhkOO8dHnbWw=
P:alpine-baselayout
V:3.4.3-r1
A:x86_64
o:alpine-baselayout
F:dev
F:etc
R:motd

P:py3-six
V:1.16.0-r6
A:x86_64
o:py3-six-src
F:usr/lib/python3.11/site-packages
R:six.py
";

    #[test]
    fn parses_name_version_source_and_files() {
        let mut owners = FileOwners::default();
        let packages = parse_installed("lib/apk/db/installed", APK_DATABASE, &mut owners).packages;
        let actual: Vec<_> =
            packages.iter().map(|p| (p.purl.as_str(), p.source_name.as_deref().unwrap())).collect();
        assert_eq!(
            actual,
            [
                ("pkg:apk/alpine-baselayout@3.4.3-r1?arch=x86_64", "alpine-baselayout"),
                ("pkg:apk/py3-six@1.16.0-r6?arch=x86_64&upstream=py3-six-src", "py3-six-src"),
            ]
        );
        assert_eq!(owners.owner_of(b"usr/lib/python3.11/site-packages/six.py"), Some("py3-six"));
    }

    #[test]
    fn reports_an_invalid_database() {
        assert_eq!(
            parse_installed("lib/apk/db/installed", "hello\n", &mut FileOwners::default()).unread.len(),
            1
        );
        assert_eq!(
            parse_installed("lib/apk/db/installed", "P:a\n", &mut FileOwners::default()).unread.len(),
            1
        );
    }
}
