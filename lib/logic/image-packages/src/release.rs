//! Which distribution it is: os-release(5), and older files that say it.

/// Where it stands, the first one counts. In Debian's family `etc/os-release` is a link to the second.
pub(crate) const OS_RELEASE: [&str; 2] = ["etc/os-release", "usr/lib/os-release"];

/// What was there before os-release, and is left where that was removed.
pub(crate) const LEGACY: [&str; 6] = [
    "etc/alpine-release",
    "etc/centos-release",
    "etc/fedora-release",
    "etc/redhat-release",
    "etc/system-release",
    "etc/debian_version",
];

/// The distribution and its release by one of these files, such as `debian-12`;
/// `None` if it does not say.
pub(crate) fn of(path: &str, text: &str) -> Option<String> {
    match path.rsplit('/').next()? {
        "os-release" => os_release(text),
        "alpine-release" => Some(sbom::release_id("alpine", text.lines().next()?.trim())),
        "debian_version" => Some(debian_version(text.lines().next()?.trim())),
        _ => sentence(text.lines().next()?),
    }
}

/// `ID` and `VERSION_ID`. Debian has no number for what is not released yet, but the name it will have.
fn os_release(text: &str) -> Option<String> {
    let field = |name: &str| {
        let mut values = text.lines().filter_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='));
        let value = values.next_back()?.trim().trim_matches(['"', '\'']);
        (!value.is_empty()).then(|| value.to_owned())
    };
    let id = field("ID")?;
    let version = field("VERSION_ID").or_else(|| field("VERSION_CODENAME")).or_else(|| {
        // Debian's sid calls itself `trixie/sid`.
        let name = field("PRETTY_NAME")?;
        (id == "debian" && name.ends_with("/sid")).then(|| "sid".to_owned())
    });
    Some(sbom::release_id(&id, &version.unwrap_or_default()))
}

/// `12.5`, `trixie/sid`.
fn debian_version(text: &str) -> String {
    sbom::release_id("debian", text.split('/').next().unwrap_or_default())
}

/// `CentOS Linux release 7.9.2009 (Core)`.
fn sentence(text: &str) -> Option<String> {
    let (name, rest) = text.split_once(" release ")?;
    let version = rest.split_whitespace().next()?;
    let name = name.to_lowercase();
    let ids = [
        ("red hat", "rhel"),
        ("rocky", "rocky"),
        ("almalinux", "almalinux"),
        ("centos", "centos"),
        ("fedora", "fedora"),
        ("amazon", "amzn"),
        ("oracle", "ol"),
    ];
    let (_, id) = ids.into_iter().find(|(begin, _)| name.starts_with(begin))?;
    Some(sbom::release_id(id, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_says_its_release() {
        for (path, text, want) in [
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
            ("etc/os-release", "ID=arch\n", Some("arch")),
            ("etc/os-release", "VERSION_ID=12\n", None),
            ("etc/debian_version", "11.9\n", Some("debian-11")),
            ("etc/debian_version", "trixie/sid\n", Some("debian-trixie")),
            ("etc/alpine-release", "3.10.9\n", Some("alpine-3.10.9")),
            ("etc/redhat-release", "CentOS Linux release 7.9.2009 (Core)\n", Some("centos-7.9.2009")),
            ("etc/redhat-release", "Red Hat Enterprise Linux release 8.9 (Ootpa)\n", Some("rhel-8.9")),
            ("etc/redhat-release", "something else\n", None),
        ] {
            assert_eq!(of(path, text).as_deref(), want, "{path} {text}");
        }
    }
}
