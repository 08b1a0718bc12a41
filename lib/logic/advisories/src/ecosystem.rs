//! Normalizes ecosystems, distribution releases and package names to the form that the database uses.

use delivery_records::PackageType;

/// Returns the Debian release for a code name, such as `debian-12` for `bookworm`; `None` if unknown.
pub(crate) fn debian_release(code_name: &str) -> Option<&'static str> {
    sbom::release_by_code_name(code_name).filter(|release| release.starts_with("debian-"))
}

/// Converts an image's release name to the one that feeds use. Resolves code names, and appends `.0` to a
/// SLES release without a service pack.
pub(crate) fn canonical_release(release: &str) -> String {
    // Alpine edge has the version of the coming release, such as `3.24.0_alpha20251224`.
    if release.starts_with("alpine-") && ["_alpha", "_beta", "_pre"].iter().any(|tag| release.contains(tag)) {
        return "alpine-edge".to_owned();
    }
    if let Some(numbered) = release.rsplit('-').next().and_then(sbom::release_by_code_name) {
        return numbered.to_owned();
    }
    let lacks_service_pack = release.strip_prefix("sles-").is_some_and(|version| !version.contains('.'));
    if lacks_service_pack { format!("{release}.0") } else { release.to_owned() }
}

/// Returns the release of an RPM by the distribution tag in its version, such as `amzn2023` or `ph5`.
pub(crate) fn release_by_dist_tag(version: &str) -> Option<String> {
    const DISTROS: [(&str, &str); 4] =
        [("amzn", "amzn"), ("azl", "azurelinux"), ("cm", "mariner"), ("ph", "photon")];

    version.rsplit('.').find_map(|part| {
        let (distro, number) = DISTROS
            .iter()
            .find_map(|(tag, distro)| Some((*distro, part.strip_prefix(tag)?.parse::<u16>().ok()?)))?;
        // The first Amazon Linux has a date as its version, at last 2018.03.
        Some(if (distro, number) == ("amzn", 1) {
            "amzn-2018".to_owned()
        } else {
            format!("{distro}-{number}")
        })
    })
}

/// Returns the suffix of every package version in a release of Azure Linux, such as `.azl3`.
pub(crate) fn azure_dist_tag(release: &str) -> Option<String> {
    match release.split_once('-')? {
        ("azurelinux", number) => Some(format!(".azl{number}")),
        ("mariner", number) => Some(format!(".cm{number}")),
        _ => None,
    }
}

/// Returns the release of Red Hat Enterprise Linux that a release of `CentOS` Linux was rebuilt from. `CentOS`
/// Stream has builds of its own, and no advisories.
pub(crate) fn rebuilt_from(release: &str) -> Option<String> {
    let major = release.strip_prefix("centos-")?.split('.').next()?;
    if matches!(major, "6" | "7" | "8") { Some(format!("rhel-{major}")) } else { None }
}

/// Returns the day after which feeds stop updating a release; `None` if unknown.
pub(crate) fn end_of_life_date(release: &str) -> Option<&'static str> {
    let lines = include_str!("ends.txt").lines();
    lines.filter_map(|line| line.split_once(' ')).find(|(name, _)| *name == release).map(|(_, day)| day)
}

/// Converts an OSV ecosystem, such as `Debian:12`, to a package type and release. Returns `None` for
/// ecosystems whose packages are not detected in images.
///
/// See <https://ossf.github.io/osv-schema/#defined-ecosystems>.
pub(crate) fn parse_osv_ecosystem(name: &str) -> Option<(PackageType, String)> {
    let (system, release) = name.split_once(':').unwrap_or((name, ""));
    let language = match system {
        "Bitnami" => Some(PackageType::Bitnami),
        "crates.io" => Some(PackageType::Cargo),
        "CRAN" => Some(PackageType::Cran),
        "Julia" => Some(PackageType::Julia),
        "Go" => Some(PackageType::Golang),
        "Maven" => Some(PackageType::Maven),
        "npm" => Some(PackageType::Npm),
        "NuGet" => Some(PackageType::Nuget),
        "Packagist" => Some(PackageType::Composer),
        "PyPI" => Some(PackageType::Pypi),
        "RubyGems" => Some(PackageType::Gem),
        _ => None,
    };

    if let Some(kind) = language {
        // A suffix after the colon names another registry. Its packages are unrelated, unless names have a
        // namespace that is the same in all registries, as Drupal's modules do.
        let has_namespaces = matches!(kind, PackageType::Maven | PackageType::Composer);
        return (release.is_empty() || has_namespaces).then_some((kind, String::new()));
    }

    let (kind, id) = match system {
        "Alpine" | "Alpaquita" if matches!(release, "edge" | "stream") => {
            return Some((PackageType::Apk, format!("{}-{release}", system.to_lowercase())));
        }
        "Alpaquita" => (PackageType::Apk, "alpaquita"),
        "MinimOS" => return Some((PackageType::Apk, "minimos".into())),
        // With a suffix, such as `Echo:PyPI`, these are rebuilt language packages.
        "Echo" => return if release.is_empty() { Some((PackageType::Deb, "echo".into())) } else { None },
        "Azure Linux" | "Photon OS" => {
            let major: u16 = release.split('.').next()?.parse().ok()?;
            let id = match system {
                "Photon OS" => "photon",
                _ if major < 3 => "mariner",
                _ => "azurelinux",
            };
            return Some((PackageType::Rpm, format!("{id}-{major}")));
        }
        "openEuler" => {
            let (version, suffix) = release.split_once("-LTS")?;
            let service_pack = suffix.strip_prefix("-SP").unwrap_or("0");
            return Some((PackageType::Rpm, format!("openeuler-{version}.{service_pack}")));
        }
        "Alpine" => (PackageType::Apk, "alpine"),
        "Wolfi" => return Some((PackageType::Apk, "wolfi".into())),
        "Chainguard" => return Some((PackageType::Apk, "chainguard".into())),
        "Debian" => (PackageType::Deb, "debian"),
        "Ubuntu" => (PackageType::Deb, "ubuntu"),
        "Red Hat" => (PackageType::Rpm, "rhel"),
        "AlmaLinux" => (PackageType::Rpm, "almalinux"),
        "Rocky Linux" => (PackageType::Rpm, "rocky"),
        "Mageia" => (PackageType::Rpm, "mageia"),
        "openSUSE" if release == "Tumbleweed" => {
            return Some((PackageType::Rpm, "opensuse-tumbleweed".into()));
        }
        "openSUSE" => (PackageType::Rpm, "opensuse-leap"),
        "SUSE" => return suse_release(release).map(|release| (PackageType::Rpm, release)),
        _ => return None,
    };

    let release = release.trim_prefix("Leap ");
    let release = if system == "Red Hat" { rhel_major_version(release)? } else { release };
    let release = release.trim_start_matches('v').trim_end_matches(":LTS");

    // Ubuntu Pro fixes apply to the packages of the regular archive. `Pro:FIPS:22.04` has separate packages.
    let release = release.trim_prefix("Pro:");
    let is_number = !release.is_empty() && release.chars().all(|c| c.is_ascii_digit() || c == '.');
    if is_number { Some((kind, format!("{id}-{release}"))) } else { None }
}

/// Returns the major version in `enterprise_linux:9::appstream` or, from RHEL 10 on, `enterprise_linux:10.1`,
/// because an older minor release gets its fixes from the next one. Returns `None` for other products, which
/// have separate packages and fixes.
fn rhel_major_version(product: &str) -> Option<&str> {
    // `hypervisor` is Red Hat Virtualization.
    product
        .strip_prefix("enterprise_linux:")
        .filter(|rest| !rest.contains("::hypervisor"))?
        .split([':', '.'])
        .next()
}

/// Returns the release for a SUSE product, such as `Linux Enterprise Server 15 SP4-LTSS` or `Linux Enterprise
/// Module for Basesystem 15 SP4`. The modules and extensions of a service pack map to one release, because
/// its images may contain any of them. Returns `None` for products that are sold in place of SLES.
fn suse_release(product: &str) -> Option<String> {
    const OTHER_PRODUCTS: [&str; 6] =
        ["High Performance Computing", "Real Time", "Point of Sale", "-BCL", "-ESPOS", "-TERADATA"];

    if OTHER_PRODUCTS.iter().any(|name| product.contains(name)) {
        return None;
    }

    let is_micro = product.contains("Micro");
    if !["Linux Enterprise", "Linux Micro", "Package Hub"].iter().any(|name| product.starts_with(name)) {
        return None;
    }

    // The release is the last number, as in `Module for Python 3 15 SP6`.
    let words = product.split([' ', '-']);
    let version = words.clone().rfind(|word| word.starts_with(|first: char| first.is_ascii_digit()))?;
    let service_pack =
        words.skip_while(|word| *word != version).nth(1).and_then(|word| word.strip_prefix("SP"));

    Some(match service_pack {
        _ if is_micro && product.starts_with("Linux Micro") => format!("sl-micro-{version}"),
        _ if is_micro => format!("sle-micro-{version}"),
        Some(service_pack) => format!("sles-{version}.{service_pack}"),
        None => canonical_release(&format!("sles-{version}")),
    })
}

/// Normalizes a package name for registries that treat several spellings as the same name.
fn normalize_name(kind: PackageType, name: &str) -> String {
    match kind {
        // PEP 503
        PackageType::Pypi => {
            let parts = name.split(['-', '_', '.']).filter(|part| !part.is_empty());
            parts.collect::<Vec<_>>().join("-").to_lowercase()
        }
        PackageType::Nuget | PackageType::Composer => name.to_lowercase(),
        _ => name.to_owned(),
    }
}

/// Returns the names under which a package's entries are stored and looked up.
///
/// Go modules get a lowercase name too, because feeds vary in capitalization. The exact name is also needed,
/// because older databases contain only that.
pub(crate) fn lookup_names(kind: PackageType, name: &str) -> Vec<String> {
    let name = normalize_name(kind, name);
    let lowercase_name = (kind == PackageType::Golang)
        .then(|| name.to_lowercase())
        .filter(|lowercase_name| *lowercase_name != name);
    std::iter::once(name).chain(lowercase_name).collect()
}

/// Returns the name under which a Maven artifact is found without its group, given `GROUP:ARTIFACT`.
pub fn name_without_group(name: &str) -> String {
    let artifact = name.split_once(':').map_or(name, |(_, artifact)| artifact);
    format!(":{artifact}")
}

/// Whether a Maven artifact starts with the name of its project, as `io.ratpack:ratpack-core` does. Only such an
/// artifact is indexed without its group: many projects have a `core` or a `common`.
pub(crate) fn is_named_after_group(name: &str) -> bool {
    let Some((group, artifact)) = name.split_once(':') else { return false };
    let project = artifact.split(['-', '_']).next().unwrap_or(artifact);
    group.split(['.', '-']).any(|part| part == project)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_osv_ecosystems_to_package_types_and_releases() {
        let parse = |name| parse_osv_ecosystem(name).map(|(kind, release)| format!("{kind:?} {release}"));
        for (name, expected) in [
            ("Debian:12", Some("Deb debian-12")),
            ("Bitnami", Some("Bitnami ")),
            ("Alpine:v3.18", Some("Apk alpine-3.18")),
            ("Ubuntu:22.04:LTS", Some("Deb ubuntu-22.04")),
            ("Ubuntu:Pro:18.04:LTS", Some("Deb ubuntu-18.04")),
            ("Ubuntu:Pro:FIPS-updates:18.04:LTS", None),
            ("openSUSE:Leap 15.5", Some("Rpm opensuse-leap-15.5")),
            ("Red Hat:enterprise_linux:9::appstream", Some("Rpm rhel-9")),
            ("Red Hat:enterprise_linux:10.1", Some("Rpm rhel-10")),
            ("Red Hat:openshift:4.14::el9", None),
            ("openSUSE:Tumbleweed", Some("Rpm opensuse-tumbleweed")),
            ("SUSE:Linux Enterprise Server 12 SP5-LTSS", Some("Rpm sles-12.5")),
            ("SUSE:Linux Enterprise Module for Web and Scripting 15 SP6", Some("Rpm sles-15.6")),
            ("SUSE:Linux Enterprise Server 16.0", Some("Rpm sles-16.0")),
            ("SUSE:Linux Enterprise Server 12-LTSS", Some("Rpm sles-12.0")),
            ("SUSE:Linux Enterprise Micro 5.5", Some("Rpm sle-micro-5.5")),
            ("SUSE:Linux Enterprise Module for Python 3 15 SP6", Some("Rpm sles-15.6")),
            ("SUSE:Manager Server 4.3", None),
            ("SUSE:Linux Enterprise Real Time 15 SP3", None),
            ("SUSE:Linux Enterprise Server 15 SP2-BCL", None),
            ("Red Hat:enterprise_linux:7::hypervisor", None),
            ("Wolfi", Some("Apk wolfi")),
            ("Alpaquita:stream", Some("Apk alpaquita-stream")),
            ("Azure Linux:2", Some("Rpm mariner-2")),
            ("Azure Linux:3", Some("Rpm azurelinux-3")),
            ("Photon OS:3.0", Some("Rpm photon-3")),
            ("openEuler:22.03-LTS-SP3", Some("Rpm openeuler-22.03.3")),
            ("Echo", Some("Deb echo")),
            ("Echo:PyPI", None),
            ("crates.io", Some("Cargo ")),
            ("Maven", Some("Maven ")),
            ("Maven:https://repo.example.com", Some("Maven ")),
            ("Packagist:https://packages.drupal.org/8", Some("Composer ")),
            ("npm:https://npm.example.com", None),
            ("Debian", None),
            ("Linux", None),
        ] {
            assert_eq!(parse(name).as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn normalizes_python_names_but_not_npm_names() {
        assert_eq!(normalize_name(PackageType::Pypi, "Zope.Interface__x"), "zope-interface-x");
        assert_eq!(normalize_name(PackageType::Npm, "JSONStream"), "JSONStream");
    }
}
