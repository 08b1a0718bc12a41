//! Identifies the distribution from os-release(5) or from older release files.

/// The paths of os-release, in order of precedence. On Debian and its derivatives, the first links to the
/// second.
pub(crate) const OS_RELEASE_PATHS: [&str; 2] = ["etc/os-release", "usr/lib/os-release"];

/// Release files that predate os-release, and that may remain after it was removed.
pub(crate) const LEGACY_RELEASE_PATHS: [&str; 6] = [
    "etc/alpine-release",
    "etc/centos-release",
    "etc/fedora-release",
    "etc/redhat-release",
    "etc/system-release",
    "etc/debian_version",
];

/// Returns the distribution release in a release file, such as `debian-12`; `None` if the file names none.
pub(crate) fn parse(path: &str, text: &str) -> Option<String> {
    match path.rsplit('/').next()? {
        "os-release" => parse_os_release(text),
        "alpine-release" => Some(sbom::release_id("alpine", text.lines().next()?.trim())),
        "debian_version" => Some(parse_debian_version(text.lines().next()?.trim())),
        _ => parse_redhat_release(text.lines().next()?),
    }
}

/// Reads `ID` and `VERSION_ID`. Unreleased Debian versions have only a code name.
fn parse_os_release(text: &str) -> Option<String> {
    let field = |name: &str| {
        let mut field_values =
            text.lines().filter_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='));
        let field_value = field_values.next_back()?.trim().trim_matches(['"', '\'']);
        if field_value.is_empty() { None } else { Some(field_value.to_owned()) }
    };
    let id = field("ID")?;
    let version = field("VERSION_ID").or_else(|| field("VERSION_CODENAME")).or_else(|| {
        // Debian sid has a `PRETTY_NAME` that ends like `trixie/sid`.
        let name = field("PRETTY_NAME")?;
        if id == "debian" && name.ends_with("/sid") { Some("sid".to_owned()) } else { None }
    });

    let mut version = version.unwrap_or_default();
    // Each service pack of openEuler has its own advisories, and only `VERSION` names it: `22.03 (LTS-SP3)`.
    if let Some(name) = field("VERSION").filter(|name| id == "openEuler" && name.contains("LTS")) {
        let service_pack = name.split_once("SP").map_or("0", |(_, number)| number.trim_end_matches(')'));
        version = format!("{version}.{service_pack}");
    }
    Some(sbom::release_id(&id, &version))
}

/// Parses `etc/debian_version`, such as `12.5` or `trixie/sid`.
fn parse_debian_version(text: &str) -> String {
    sbom::release_id("debian", text.split('/').next().unwrap_or_default())
}

/// Parses a line such as `CentOS Linux release 7.9.2009 (Core)`.
fn parse_redhat_release(text: &str) -> Option<String> {
    let (name, version_text) = text.split_once(" release ")?;
    let version = version_text.split_whitespace().next()?;
    let name = name.to_lowercase();
    let distro_ids = [
        ("red hat", "rhel"),
        ("rocky", "rocky"),
        ("almalinux", "almalinux"),
        ("centos", "centos"),
        ("fedora", "fedora"),
        ("amazon", "amzn"),
        ("oracle", "ol"),
    ];
    let (_, id) = distro_ids.into_iter().find(|(prefix, _)| name.starts_with(prefix))?;
    Some(sbom::release_id(id, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_kind_of_release_file() {
        for (path, text, expected) in [
            ("etc/os-release", "NAME=\"Debian\"\nVERSION_ID=\"12\"\nID=debian\n", Some("debian-12")),
            ("usr/lib/os-release", "ID='alpine'\nVERSION_ID=3.19.1\n", Some("alpine-3.19.1")),
            ("etc/os-release", "ID=\"rhel\"\nVERSION_ID=\"9.3\"\nPLATFORM_ID=x", Some("rhel-9.3")),
            (
                "etc/os-release",
                "PRETTY_NAME=\"Debian GNU/Linux trixie/sid\"\nVERSION_CODENAME=trixie\nID=debian",
                Some("debian-trixie"),
            ),
            (
                "etc/os-release",
                "PRETTY_NAME=\"Debian GNU/Linux bookworm/sid\"\nID=debian",
                Some("debian-sid"),
            ),
            (
                "etc/os-release",
                "ID=openEuler\nVERSION=\"22.03 (LTS-SP3)\"\nVERSION_ID=22.03",
                Some("openeuler-22.03.3"),
            ),
            ("etc/os-release", "ID=arch\n", Some("arch")),
            ("etc/os-release", "VERSION_ID=12\n", None),
            ("etc/debian_version", "11.9\n", Some("debian-11")),
            ("etc/debian_version", "trixie/sid\n", Some("debian-trixie")),
            ("etc/alpine-release", "3.10.9\n", Some("alpine-3.10.9")),
            ("etc/redhat-release", "CentOS Linux release 7.9.2009 (Core)\n", Some("centos-7.9.2009")),
            ("etc/redhat-release", "Red Hat Enterprise Linux release 8.9 (Ootpa)\n", Some("rhel-8.9")),
            ("etc/redhat-release", "something else\n", None),
        ] {
            assert_eq!(parse(path, text).as_deref(), expected, "{path} {text}");
        }
    }
}
