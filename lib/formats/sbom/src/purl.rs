//! Package URLs: `pkg:TYPE/NAMESPACE/NAME@VERSION?QUALIFIERS#SUBPATH`.
//!
//! Follows [ECMA-427](https://github.com/package-url/purl-spec) and its type definitions. Parsing is lenient,
//! because Syft and Trivy percent-encode different characters.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use delivery_records::PackageType;
use values::quoting::percent_encode;

/// A parsed package URL with percent-decoded components.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Purl {
    /// The package type in lowercase, such as `deb` or `npm`.
    pub kind: String,
    /// The namespace segments joined by `/`: a distribution, a Maven group, or an npm scope including its
    /// `@`. Empty if there is none.
    pub namespace: String,
    /// The package name, without the namespace.
    pub name: String,
    /// The package version, if specified.
    pub version: Option<String>,
    /// Qualifiers such as `arch`, `distro` and `epoch`.
    pub qualifiers: BTreeMap<String, String>,
    /// A path inside the package. Empty if there is none.
    pub subpath: String,
}

/// The error for a string that is not a valid package URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a package URL, such as pkg:npm/lodash@4.17.21")]
pub struct InvalidPurl(String);

impl Purl {
    /// Builds a package URL from a name and version, normalized by the rules of the package type. For
    /// distribution packages, the caller must still set the namespace.
    pub fn new(kind: PackageType, name: &str, version: &str) -> Self {
        let name = match kind {
            PackageType::Pypi => name.to_lowercase().replace('_', "-"),
            PackageType::Npm
            | PackageType::Golang
            | PackageType::Composer
            | PackageType::Deb
            | PackageType::Apk => name.to_lowercase(),
            _ => name.to_owned(),
        };

        let parts = match kind {
            PackageType::Maven => name.split_once(':'),
            PackageType::Npm | PackageType::Golang | PackageType::Composer => name.rsplit_once('/'),
            _ => None,
        };
        let (namespace, name) = parts.unwrap_or(("", &name));

        Self {
            kind: kind.as_str().to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            version: Some(version.to_owned()),
            ..Self::default()
        }
    }

    /// Adds a qualifier, unless its value is empty.
    #[must_use]
    pub fn with_qualifier(mut self, key: &str, value: &str) -> Self {
        if !value.is_empty() {
            self.qualifiers.insert(key.to_owned(), value.to_owned());
        }
        self
    }

    /// Returns the value of a qualifier, if present.
    pub fn qualifier(&self, key: &str) -> Option<&str> {
        self.qualifiers.get(key).map(String::as_str)
    }

    /// Returns the package type, or `None` if it is not supported.
    pub fn package_type(&self) -> Option<PackageType> {
        PackageType::ALL.into_iter().find(|kind| kind.as_str() == self.kind)
    }

    /// Returns the name as used in package records. It includes the namespace, except for distribution
    /// packages.
    pub fn full_name(&self) -> String {
        match self.package_type() {
            _ if self.namespace.is_empty() => self.name.clone(),
            Some(kind) if kind.is_distro() => self.name.clone(),
            Some(PackageType::Maven) => format!("{}:{}", self.namespace.replace('/', "."), self.name),
            _ => format!("{}/{}", self.namespace, self.name),
        }
    }
}

impl fmt::Display for Purl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pkg:{}/", self.kind)?;
        for part in self.namespace.split('/').filter(|part| !part.is_empty()) {
            write!(f, "{}/", percent_encode(part, ":"))?;
        }

        write!(f, "{}", percent_encode(&self.name, ":"))?;
        if let Some(version) = &self.version {
            write!(f, "@{}", percent_encode(version, ":"))?;
        }

        let mut separator = '?';
        for (key, value) in &self.qualifiers {
            write!(f, "{separator}{key}={}", percent_encode(value, ":/"))?;
            separator = '&';
        }
        if !self.subpath.is_empty() {
            write!(f, "#{}", percent_encode(&self.subpath, ":/"))?;
        }
        Ok(())
    }
}

/// Percent-decodes a string (`%41` becomes `A`). Returns `None` for a malformed escape or invalid UTF-8.
pub fn percent_decode(text: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    percent_encoding::percent_decode_str(text).decode_utf8().ok().map(String::from)
}

impl FromStr for Purl {
    type Err = InvalidPurl;

    fn from_str(text: &str) -> Result<Self, InvalidPurl> {
        parse_purl(text).ok_or_else(|| InvalidPurl(text.to_owned()))
    }
}

/// Parses a package URL from right to left, as the specification prescribes.
fn parse_purl(text: &str) -> Option<Purl> {
    let unparsed_text = text.strip_prefix("pkg:")?.trim_start_matches('/');
    let (unparsed_text, subpath) = unparsed_text.rsplit_once('#').unwrap_or((unparsed_text, ""));
    let (unparsed_text, query) = unparsed_text.split_once('?').unwrap_or((unparsed_text, ""));

    // An `@` that is followed by a slash starts an npm scope, not a version.
    let (path, version) = match unparsed_text.rsplit_once('@') {
        Some((path, version)) if !version.contains('/') && !path.ends_with('/') => (path, Some(version)),
        _ => (unparsed_text, None),
    };
    let (kind, path) = path.trim_end_matches('/').split_once('/')?;
    let (namespace, name) = path.rsplit_once('/').unwrap_or(("", path));
    let mut qualifiers = BTreeMap::new();

    for (key, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        if !value.is_empty() {
            qualifiers.insert(key.to_lowercase(), percent_decode(value)?);
        }
    }

    let version = match version {
        None | Some("") => None,
        Some(version) => Some(percent_decode(version)?),
    };
    let purl = Purl {
        kind: kind.to_lowercase(),
        namespace: percent_decode(namespace)?,
        name: percent_decode(name)?,
        version,
        qualifiers,
        subpath: percent_decode(subpath.trim_matches('/'))?,
    };
    if !purl.name.is_empty() && !purl.kind.is_empty() { Some(purl) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn specification_examples_round_trip() {
        for text in [
            "pkg:deb/debian/attr@1:2.4.47-2%2Bb1?arch=amd64",
            "pkg:golang/google.golang.org/genproto@abcdedf#googleapis/api/annotations",
            "pkg:npm/%40angular/animation@12.3.1",
            "pkg:npm/mypackage@12.4.5?vcs_url=git://host.com/path/to/repo.git%404345abcd34343",
            "pkg:npm/foo@1.0.0#src/%F0%9F%98%83/file.js",
            "pkg:rpm/centerim@4.22.10-1.el6?arch=i686&distro=fedora-25&epoch=1",
            "pkg:cargo/rand",
        ] {
            assert_eq!(text.parse::<Purl>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn canonicalizes_alternative_spellings() {
        for (text, canonical) in [
            (
                "pkg:npm/@babel/core#/googleapis/api/annotations/",
                "pkg:npm/%40babel/core#googleapis/api/annotations",
            ),
            ("pkg:NPM/%40babel/core@7.0.0", "pkg:npm/%40babel/core@7.0.0"),
            ("pkg:Rpm/fedora/curl@7.50.3-1.fc25?Arch=i386", "pkg:rpm/fedora/curl@7.50.3-1.fc25?arch=i386"),
            (
                "pkg:deb/debian/apt@2.6.1%2bb1?arch=&distro=debian-12",
                "pkg:deb/debian/apt@2.6.1%2Bb1?distro=debian-12",
            ),
            ("pkg://cargo/rand@0.7.2", "pkg:cargo/rand@0.7.2"),
        ] {
            assert_eq!(text.parse::<Purl>().unwrap().to_string(), canonical);
        }
    }

    #[test]
    fn normalizes_names_by_package_type() {
        for (kind, name, version, url) in [
            (PackageType::Pypi, "Django_Allauth", "12.23", "pkg:pypi/django-allauth@12.23"),
            (PackageType::Npm, "@types/node", "20.1.0", "pkg:npm/%40types/node@20.1.0"),
            (PackageType::Maven, "org.slf4j:slf4j-api", "2.0.9", "pkg:maven/org.slf4j/slf4j-api@2.0.9"),
            (
                PackageType::Golang,
                "github.com/BurntSushi/toml",
                "v1.2.0",
                "pkg:golang/github.com/burntsushi/toml@v1.2.0",
            ),
            (PackageType::Golang, "stdlib", "1.19.8", "pkg:golang/stdlib@1.19.8"),
            (PackageType::Nuget, "Newtonsoft.Json", "13.0.1", "pkg:nuget/Newtonsoft.Json@13.0.1"),
        ] {
            let purl = Purl::new(kind, name, version);
            assert_eq!(purl.to_string(), url);
            assert_eq!(url.parse::<Purl>().unwrap(), purl);
        }
    }

    #[test]
    fn recovers_the_full_name_from_a_url() {
        for (url, name) in [
            ("pkg:maven/org.slf4j/slf4j-api@2.0.9", "org.slf4j:slf4j-api"),
            ("pkg:npm/%40types/node@20.1.0", "@types/node"),
            ("pkg:deb/debian/apt@2.6.1", "apt"),
            ("pkg:golang/golang.org/x/net@v0.1.0", "golang.org/x/net"),
        ] {
            assert_eq!(url.parse::<Purl>().unwrap().full_name(), name);
        }
    }

    #[test]
    fn rejects_invalid_urls() {
        for text in [
            "",
            "npm/a@1",
            "pkg:",
            "pkg:npm",
            "pkg:npm/",
            "pkg:npm/%zz@1",
            "pkg:npm/%+1@1",
            "pkg:npm/a@%",
            "pkg:npm/%ff",
        ] {
            assert!(text.parse::<Purl>().is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_components_round_trip(name in "\\PC{1,12}", version in "\\PC{1,12}", value in "\\PC{1,12}") {
            let purl = Purl {
                kind: "nuget".into(),
                name,
                version: Some(version),
                ..Purl::default()
            };
            let purl = purl.with_qualifier("upstream", &value);
            proptest::prop_assert_eq!(purl.to_string().parse::<Purl>().unwrap(), purl);
        }
    }
}
