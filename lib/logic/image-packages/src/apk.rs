//! Alpine's packages: `lib/apk/db/installed`, in Alpine 3.22 and Wolfi below `usr`.
//!
//! A paragraph a package, a letter a field: `P:` name, `V:` version, `A:`
//! architecture, `o:` the source it was built from, `F:` a folder, `R:` a file in it.

use image_records::Package;
use records::PackageType;
use sbom::Purl;

use crate::owners::Owners;
use crate::told::Told;

/// The packages that are there, and whose the files are.
pub(crate) fn packages(path: &str, text: &str, owners: &mut Owners) -> Told {
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.trim().is_empty());
    Told::listed(path, paragraphs.map(|paragraph| package(path, paragraph, owners)))
}

fn package(path: &str, paragraph: &str, owners: &mut Owners) -> Result<Package, String> {
    let field = |letter: &str| {
        let value = paragraph.lines().find_map(|line| line.strip_prefix(letter)?.strip_prefix(':'));
        value.unwrap_or_default()
    };
    let (name, version, source) = (field("P"), field("V"), field("o"));
    if name.is_empty() || version.is_empty() {
        return Err(format!("a paragraph without name or version: `{name}{version}`"));
    }
    let source = if source.is_empty() { name } else { source };
    let purl = Purl::new(PackageType::Apk, name, version).with_qualifier("arch", field("A"));
    let mut package = Package::new(PackageType::Apk, name, version, path);
    package.purl = purl.with_qualifier("upstream", if source == name { "" } else { source }).to_string();
    package.source_name = Some(source.to_owned());
    package.source_version = Some(version.to_owned());
    files(name, paragraph, owners);
    Ok(package)
}

fn files(name: &str, paragraph: &str, owners: &mut Owners) {
    owners.begin(name);
    let mut folder = "";
    for line in paragraph.lines() {
        match line.split_once(':') {
            Some(("F", path)) => folder = path,
            Some(("R", file)) => owners.add(folder.as_bytes(), file.as_bytes()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSTALLED: &str = "\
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
    fn name_version_source_and_files_are_read() {
        let mut owners = Owners::default();
        let packages = packages("lib/apk/db/installed", INSTALLED, &mut owners).packages;
        let seen: Vec<_> =
            packages.iter().map(|p| (p.purl.as_str(), p.source_name.as_deref().unwrap())).collect();
        assert_eq!(
            seen,
            [
                ("pkg:apk/alpine-baselayout@3.4.3-r1?arch=x86_64", "alpine-baselayout"),
                ("pkg:apk/py3-six@1.16.0-r6?arch=x86_64&upstream=py3-six-src", "py3-six-src"),
            ]
        );
        assert_eq!(owners.of(b"usr/lib/python3.11/site-packages/six.py"), Some("py3-six"));
    }

    #[test]
    fn what_is_no_database_is_said() {
        assert_eq!(packages("lib/apk/db/installed", "hello\n", &mut Owners::default()).unread.len(), 1);
        assert_eq!(packages("lib/apk/db/installed", "P:a\n", &mut Owners::default()).unread.len(), 1);
    }
}
