//! Canonical identifiers of Linux distribution releases, such as `debian-12`.

/// Maps the distribution names that other tools use to the `ID` in os-release.
const DISTRO_ALIASES: [(&str, &str); 17] = [
    ("alma", "almalinux"),
    ("amazon", "amzn"),
    ("amazonlinux", "amzn"),
    ("azure", "azurelinux"),
    ("cbl-mariner", "mariner"),
    ("cblmariner", "mariner"),
    ("opensuse", "opensuse-leap"),
    ("opensuse.leap", "opensuse-leap"),
    ("opensuse.tumbleweed", "opensuse-tumbleweed"),
    ("oracle", "ol"),
    ("oraclelinux", "ol"),
    ("redhat", "rhel"),
    ("rockylinux", "rocky"),
    ("sled", "sles"),
    ("sles_sap", "sles"),
    ("suse", "sles"),
    ("suse linux enterprise server", "sles"),
];

/// Pairs of code name and release, from the `distro-info-data` package of Debian and Ubuntu.
const CODE_NAMES: &str = "
    hamm debian-2.0      slink debian-2.1     potato debian-2.2    woody debian-3.0     sarge debian-3.1
    etch debian-4        lenny debian-5       squeeze debian-6     wheezy debian-7      jessie debian-8
    stretch debian-9     buster debian-10     bullseye debian-11   bookworm debian-12   trixie debian-13
    forky debian-14      sid debian-sid
    trusty ubuntu-14.04  xenial ubuntu-16.04  bionic ubuntu-18.04  focal ubuntu-20.04   jammy ubuntu-22.04
    kinetic ubuntu-22.10 lunar ubuntu-23.04   mantic ubuntu-23.10  noble ubuntu-24.04   oracular ubuntu-24.10
    plucky ubuntu-25.04  questing ubuntu-25.10 resolute ubuntu-26.04";

/// Looks up the Debian or Ubuntu release that has a code name such as `bookworm`.
///
/// ```
/// assert_eq!(sbom::release_by_code_name("jammy"), Some("ubuntu-22.04"));
/// ```
pub fn release_by_code_name(code_name: &str) -> Option<&'static str> {
    let mut tokens = CODE_NAMES.split_whitespace();
    while let (Some(name), Some(release)) = (tokens.next(), tokens.next()) {
        if name == code_name {
            return Some(release);
        }
    }
    None
}

/// Converts another tool's spelling of a release to the canonical identifier. `vendor` is the namespace of
/// the package URL.
///
/// Accepts `debian-12`, `bookworm`, `ubuntu-jammy`, Alpine's `3.19.1` or `v3.19`, and Red Hat's `el9`.
///
/// ```
/// assert_eq!(sbom::parse_release("alpine", "v3.19"), "alpine-3.19");
/// ```
pub fn parse_release(vendor: &str, text: &str) -> String {
    let text = text.trim().to_lowercase().replace([' ', ':'], "-");
    let is_number = |text: &str| text.starts_with(|first: char| first.is_ascii_digit());
    let bare_version = ["v", "el", "fc", ""]
        .iter()
        .find_map(|prefix| text.strip_prefix(prefix).filter(|rest| is_number(rest)));
    let (name, version) = bare_version.map_or_else(|| split_release(&text), |number| (vendor, number));
    if let Some(release) = release_by_code_name(if version.is_empty() { name } else { version }) {
        return release.to_owned();
    }
    release_id(name, version.strip_prefix('v').filter(|rest| is_number(rest)).unwrap_or(version))
}

/// Builds the canonical release identifier, such as `debian-12` or `alpine-3.19.1`, from a distribution's
/// name or alias and its version.
///
/// ```
/// assert_eq!(sbom::release_id("debian", "12.5"), "debian-12"); // Debian's point release is dropped
/// assert_eq!(sbom::release_id("redhat", "9.3"), "rhel-9.3");
/// assert_eq!(sbom::release_id("arch", ""), "arch");
/// ```
pub fn release_id(name: &str, version: &str) -> String {
    let name = name.to_lowercase();
    let name = DISTRO_ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name.as_str(), |(_, id)| id);
    let version = match version.split_once('.') {
        Some((major, _)) if name == "debian" => major,
        _ => version,
    };
    if version.is_empty() { name.to_owned() } else { format!("{name}-{version}") }
}

/// Splits a release identifier into distribution name and version. The version is empty if there is none.
pub(crate) fn split_release(release: &str) -> (&str, &str) {
    match release.rsplit_once('-') {
        Some((name, version)) if release != "opensuse-tumbleweed" => (name, version),
        _ => (release, ""),
    }
}

/// Returns the vendor of a release, as used in the namespace of package URLs.
///
/// ```
/// assert_eq!(sbom::vendor("rhel-9.3"), "redhat");
/// assert_eq!(sbom::vendor("debian-12"), "debian");
/// ```
pub fn vendor(release: &str) -> &str {
    match split_release(release).0 {
        "rhel" => "redhat",
        name if name.starts_with("opensuse") => "opensuse",
        name => name,
    }
}
