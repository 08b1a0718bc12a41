//! Where a package belongs: which kind, which release, under which name.

use records::PackageType;

/// The release of Debian by its code name, such as `debian-12` for `bookworm`; none if it is not known.
pub(crate) fn release(code_name: &str) -> Option<&'static str> {
    sbom::release_by_code_name(code_name).filter(|release| release.starts_with("debian-"))
}

/// The release whose data an image's packages are judged by, as a feed names it: without code names,
/// and SUSE's first release as the one before its service packs.
pub(crate) fn held(release: &str) -> String {
    if let Some(known) = release.rsplit('-').next().and_then(sbom::release_by_code_name) {
        return known.to_owned();
    }
    let is_first = release.strip_prefix("sles-").is_some_and(|version| !version.contains('.'));
    if is_first { format!("{release}.0") } else { release.to_owned() }
}

/// The day after which nobody adds to what is known of a release; none if that is not known.
pub(crate) fn end(release: &str) -> Option<&'static str> {
    let lines = include_str!("ends.txt").lines();
    lines.filter_map(|line| line.split_once(' ')).find(|(name, _)| *name == release).map(|(_, day)| day)
}

/// The kind and release an ecosystem of OSV stands for, such as `Debian:12`;
/// none for those whose packages no image lists.
///
/// See <https://ossf.github.io/osv-schema/#defined-ecosystems>.
pub(crate) fn ecosystem(name: &str) -> Option<(PackageType, String)> {
    let (system, release) = name.split_once(':').unwrap_or((name, ""));
    let language = match system {
        "Bitnami" => Some(PackageType::Bitnami),
        "crates.io" => Some(PackageType::Cargo),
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
        // What follows the colon is another registry. Its packages are others, but for those whose
        // names have an owner in all registries, as the modules of Drupal.
        let has_owners = matches!(kind, PackageType::Maven | PackageType::Composer);
        return (release.is_empty() || has_owners).then_some((kind, String::new()));
    }
    let (kind, id) = match system {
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
        "SUSE" => return suse(release).map(|release| (PackageType::Rpm, release)),
        _ => return None,
    };
    let release = release.strip_prefix("Leap ").unwrap_or(release);
    let release = if system == "Red Hat" { red_hat(release)? } else { release };
    let release = release.trim_start_matches('v').trim_end_matches(":LTS");
    // What subscribers alone get mended is in the archive all the same. `Pro:FIPS:22.04` has packages of its own.
    let release = release.strip_prefix("Pro:").unwrap_or(release);
    let is_number = !release.is_empty() && release.chars().all(|c| c.is_ascii_digit() || c == '.');
    is_number.then(|| (kind, format!("{id}-{release}")))
}

/// `enterprise_linux:9::appstream` or, from 10 on, `enterprise_linux:10.1`: whoever has an older minor
/// release gets the repairs of the next. Other products have packages and repairs of their own.
fn red_hat(product: &str) -> Option<&str> {
    product.strip_prefix("enterprise_linux:")?.split([':', '.']).next()
}

/// `Linux Enterprise Server 15 SP4-LTSS`, `Linux Enterprise Module for Basesystem 15 SP4`: all that
/// is for a service pack may be in its images.
fn suse(product: &str) -> Option<String> {
    let is_micro = product.contains("Micro");
    if !["Linux Enterprise", "Linux Micro", "Package Hub"].iter().any(|name| product.starts_with(name)) {
        return None;
    }
    let mut words = product.split([' ', '-']);
    let version = words.find(|word| word.starts_with(|first: char| first.is_ascii_digit()))?;
    let pack = words.next().and_then(|word| word.strip_prefix("SP"));
    Some(match pack {
        _ if is_micro && product.starts_with("Linux Micro") => format!("sl-micro-{version}"),
        _ if is_micro => format!("sle-micro-{version}"),
        Some(pack) => format!("sles-{version}.{pack}"),
        None => held(&format!("sles-{version}")),
    })
}

/// The one spelling of a name whose registry takes several for the same.
fn same_name(kind: PackageType, name: &str) -> String {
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

/// All spellings that entries on a package are found by. A module of Go is what is downloaded by its name,
/// in whatever letters feeds write that; databases of the first form have it by the very name alone.
pub(crate) fn spellings(kind: PackageType, name: &str) -> Vec<String> {
    let name = same_name(kind, name);
    let small = (kind == PackageType::Golang).then(|| name.to_lowercase()).filter(|small| *small != name);
    std::iter::once(name).chain(small).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ecosystems_become_kinds_and_releases_as_packages_name_them() {
        let of = |name| ecosystem(name).map(|(kind, release)| format!("{kind:?} {release}"));
        for (name, want) in [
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
            ("SUSE:Manager Server 4.3", None),
            ("Wolfi", Some("Apk wolfi")),
            ("crates.io", Some("Cargo ")),
            ("Maven", Some("Maven ")),
            ("Maven:https://repo.example.com", Some("Maven ")),
            ("Packagist:https://packages.drupal.org/8", Some("Composer ")),
            ("npm:https://npm.example.com", None),
            ("Debian", None),
            ("Linux", None),
        ] {
            assert_eq!(of(name).as_deref(), want, "{name}");
        }
    }

    #[test]
    fn python_takes_many_spellings_for_one_name() {
        assert_eq!(same_name(PackageType::Pypi, "Zope.Interface__x"), "zope-interface-x");
        assert_eq!(same_name(PackageType::Npm, "JSONStream"), "JSONStream");
    }
}
