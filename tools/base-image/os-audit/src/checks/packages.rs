//! Checks of installed packages and of apt sources.

use std::collections::BTreeSet;

use conf::apt::{Format, Source, SourcesFile as File};
use conf::os_release::Family;
use hardening::Files;

use super::Outcome;
use crate::facts::Facts;
use crate::rules::AptSourceCheck;

const DISTRO_COMPONENTS: [&str; 7] =
    ["main", "contrib", "non-free", "non-free-firmware", "restricted", "universe", "multiverse"];
/// Suites that name a release of Debian or Ubuntu on any mirror.
const RELEASE_NAMES: [&str; 18] = [
    "stretch",
    "buster",
    "bullseye",
    "bookworm",
    "trixie",
    "forky",
    "duke",
    "testing",
    "sid",
    "experimental",
    "xenial",
    "bionic",
    "focal",
    "jammy",
    "noble",
    "plucky",
    "questing",
    "resolute",
];

pub(super) fn check_installed(
    names: &[String],
    should_be_installed: bool,
    facts: &Facts,
) -> Result<Outcome, String> {
    let Some(packages) = facts.packages()? else {
        return Err("no list of packages that os-audit can read: dpkg's, apk's or rpm's".to_owned());
    };
    let installed_package = names.iter().find_map(|name| Some((name, packages.get(name)?)));
    let expected_state = if should_be_installed {
        format!("{} installed", names.join(" or "))
    } else {
        "not installed".to_owned()
    };

    let current_state = installed_package
        .map_or_else(|| "not installed".to_owned(), |(name, version)| format!("{name} {version}"));
    Ok(Outcome::pass_if(installed_package.is_some() == should_be_installed)
        .with_current(current_state)
        .with_expected(expected_state))
}

pub(super) fn check_sources(kind: AptSourceCheck, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let mut files = Vec::new();
    for path in facts
        .system
        .glob("/etc/apt/sources.list")
        .into_iter()
        .chain(facts.system.glob("/etc/apt/sources.list.d/*"))
    {
        if let Some(format) = Format::from_file_name(&path) {
            files.push((path.clone(), File::new(format, facts.system.read_text(&path)?.unwrap_or_default())));
        }
    }

    if !facts.system.exists("/etc/apt") {
        return Ok(vec![Outcome::not_applicable("apt is not used here")]);
    }

    let sources: Vec<(&str, Source)> = files
        .iter()
        .flat_map(|(path, file)| file.sources().into_iter().map(|source| (path.as_str(), source)))
        .collect();
    let enabled_sources = sources.iter().filter(|(_, source)| source.enabled);
    let with_location = |outcome: Outcome, path: &str, source: &Source| {
        outcome.at(path, Some(source.line)).with_current(source.uris.join(" "))
    };

    // Debian's unstable has the code name of the next release, no version, and no security suite.
    let is_unstable = |suite: &String| ["sid", "unstable"].contains(&suite.as_str());
    let is_rolling = || {
        let is_numbered = facts.release()?.is_none_or(|os| os.version.is_some());
        Ok::<_, String>(
            !is_numbered && enabled_sources.clone().any(|(_, source)| source.suites.iter().any(is_unstable)),
        )
    };
    let violations: Vec<Outcome> = match kind {
        AptSourceCheck::Security | AptSourceCheck::OneRelease if is_rolling()? => {
            return Ok(vec![Outcome::not_applicable("unstable is not a release")]);
        }
        AptSourceCheck::Security => {
            return check_security_source(&sources, facts).map(|outcome| vec![outcome]);
        }
        AptSourceCheck::Trusted => {
            let skips_verification = |source: &Source| {
                let is_set = |name| {
                    source.option(name).is_some_and(|value| {
                        matches!(
                            value.to_lowercase().as_str(),
                            "yes" | "true" | "1" | "on" | "with" | "enable"
                        )
                    })
                };
                ["trusted", "allow-insecure", "allow-weak"].into_iter().any(is_set)
            };
            enabled_sources
                .filter(|(_, source)| skips_verification(source))
                .map(|(path, source)| with_location(Outcome::pass_if(false), path, source))
                .collect()
        }
        AptSourceCheck::Readable => {
            let lines = files
                .iter()
                .flat_map(|(path, file)| file.malformed_lines().into_iter().map(move |line| (path, line)));
            lines.map(|(path, line)| Outcome::pass_if(false).at(path, Some(line))).collect()
        }
        AptSourceCheck::OneRelease => {
            let Some(codename) = facts.release()?.and_then(|os| os.codename) else {
                return Ok(vec![Outcome::not_applicable("the release has no code name")]);
            };
            let own_archives = own_archives(enabled_sources.clone().map(|(_, source)| source), &codename);
            let mismatches =
                enabled_sources.filter(|(_, source)| is_other_release(source, &codename, &own_archives));

            mismatches
                .map(|(path, source)| {
                    Outcome::pass_if(false)
                        .at(*path, Some(source.line))
                        .with_current(source.suites.join(" "))
                        .with_expected(&*codename)
                })
                .collect()
        }
    };
    Ok(if violations.is_empty() { vec![Outcome::pass_if(true)] } else { violations })
}

/// Returns the release of a suite such as `bookworm-updates` or `buster/updates`.
fn release_of(suite: &str) -> &str {
    suite.split(['-', '/']).next().unwrap_or_default()
}

/// Whether a source is signed with the distribution's keys; `None` if it names no key.
fn has_distro_key(source: &Source) -> Option<bool> {
    let key = source.option("signed-by")?;
    Some(["debian-archive-", "ubuntu-archive-"].iter().any(|name| key.contains(name)))
}

/// Returns the URIs from which the installed release comes.
fn own_archives<'a>(sources: impl Iterator<Item = &'a Source>, codename: &str) -> BTreeSet<&'a str> {
    let is_own = |source: &&Source| {
        has_distro_key(source) != Some(false)
            && source.components.iter().any(|component| component == "main")
            && source.suites.iter().any(|suite| release_of(suite) == codename)
    };
    sources.filter(is_own).flat_map(|source| &source.uris).map(|uri| uri.trim_end_matches('/')).collect()
}

/// Whether a source offers packages of another release of the distribution. `stable` is one too: it moves to
/// the next release. Vendors also have a `/debian` path and a suite `stable`, but in their own archives.
fn is_other_release(source: &Source, codename: &str, own_archives: &BTreeSet<&str>) -> bool {
    let is_distro_archive = |uri: &str, release: &str| {
        let host = uri.split('/').nth(2).unwrap_or_default();
        let is_official = [".debian.org", ".ubuntu.com"].iter().any(|domain| host.ends_with(domain));
        let may_be_mirror = ["/debian", "/debian-security", "/ubuntu", "/ubuntu-ports"]
            .iter()
            .any(|path| uri.ends_with(path))
            && source.components.iter().all(|component| DISTRO_COMPONENTS.contains(&component.as_str()));
        let is_release =
            RELEASE_NAMES.contains(&release) || (release.ends_with("stable") && own_archives.is_empty());
        is_official
            || has_distro_key(source).unwrap_or(own_archives.contains(uri) || (may_be_mirror && is_release))
    };

    let mut other_releases =
        source.suites.iter().map(|suite| release_of(suite)).filter(|release| *release != codename);
    source.types.iter().any(|kind| kind == "deb")
        && other_releases.any(|release| {
            source.uris.iter().any(|uri| is_distro_archive(uri.trim_end_matches('/'), release))
        })
}

/// Checks that an enabled source provides the security updates of this release.
fn check_security_source(sources: &[(&str, Source)], facts: &Facts) -> Result<Outcome, String> {
    let Some(os) = facts.release()?.filter(|os| os.family() == Family::Debian) else {
        return Ok(Outcome::not_applicable("not a release of Debian or Ubuntu"));
    };
    let Some(codename) = os.codename else {
        return Ok(Outcome::not_applicable("the release has no code name"));
    };

    // Debian called it `buster/updates` before bullseye.
    let security_suites =
        [format!("{codename}-security"), format!("{codename}/updates"), "stable-security".to_owned()];
    let is_security_source = |source: &Source| {
        let has_binaries = source.types.iter().any(|kind| kind == "deb");
        has_binaries && source.suites.iter().any(|suite| security_suites.contains(suite))
    };
    let security_source = sources.iter().find(|(_, source)| source.enabled && is_security_source(source));

    Ok(match security_source {
        Some((path, source)) => {
            Outcome::pass_if(true).at(*path, Some(source.line)).with_current(source.suites.join(" "))
        }
        None => Outcome::pass_if(false).at("/etc/apt/sources.list", None).with_expected(&*security_suites[0]),
    })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status;

    use super::*;
    use crate::system::tests::temp_system;

    const DEBIAN: (&str, &str) = ("etc/os-release", "ID=debian\nVERSION_CODENAME=bookworm\n");

    fn check(file: &str, text: &str, kind: AptSourceCheck) -> Vec<(Status, Option<u32>)> {
        let (_dir, system) = temp_system(&[DEBIAN, (file, text)]);
        let outcomes = check_sources(kind, &Facts::new(&system, SystemTime::now())).unwrap();
        outcomes.iter().map(|outcome| (outcome.status, outcome.line)).collect()
    }

    #[test]
    fn reports_a_missing_security_suite() {
        let list_path = "etc/apt/sources.list";
        let deb822_path = "etc/apt/sources.list.d/debian.sources";
        let main_source = "deb http://deb.debian.org/debian bookworm main\n";
        assert_eq!(check(list_path, main_source, AptSourceCheck::Security), [(Status::Fail, None)]);

        let with_security = format!("{main_source}deb http://security.debian.org/ bookworm-security main\n");
        assert_eq!(check(list_path, &with_security, AptSourceCheck::Security), [(Status::Pass, Some(2))]);
        let disabled_source =
            "Types: deb\nURIs: http://x/\nSuites: bookworm-security\nComponents: main\nEnabled: no\n";
        assert_eq!(check(deb822_path, disabled_source, AptSourceCheck::Security), [(Status::Fail, None)]);

        assert_eq!(
            check(
                list_path,
                &format!("{main_source}deb http://x/debian trixie main\n"),
                AptSourceCheck::OneRelease
            ),
            [(Status::Fail, Some(2))]
        );
    }

    #[test]
    fn suite_of_a_vendor_is_no_other_release() {
        for (source, expected) in [
            ("deb https://vendor.example/tool/debian/ all main", Status::Pass),
            ("deb https://vendor.example/debian stable main", Status::Pass),
            ("deb https://vendor.example/linux/debian bullseye stable", Status::Pass),
            (
                "deb [signed-by=/etc/apt/keyrings/v.gpg] https://vendor.example/debian bullseye main",
                Status::Pass,
            ),
            ("deb-src http://mirror.example/apt trixie main", Status::Pass),
            ("deb http://mirror.example/apt stable main", Status::Fail),
            ("deb http://other.example/debian trixie main", Status::Fail),
            ("deb http://security.debian.org/ stable-security main", Status::Fail),
            (
                "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://cache/ next main",
                Status::Fail,
            ),
        ] {
            let sources = format!("deb http://mirror.example/apt bookworm main\n{source}\n");
            assert_eq!(
                check("etc/apt/sources.list", &sources, AptSourceCheck::OneRelease)[0].0,
                expected,
                "{source}"
            );
        }
    }

    #[test]
    fn reads_apk_and_rpm_databases_including_the_wal() {
        let (_dir, alpine) =
            temp_system(&[("usr/lib/apk/db/installed", "P:telnet\nV:1-r0\n\n"), ("lib@", "usr/lib")]);
        let facts = Facts::new(&alpine, SystemTime::now());
        assert_eq!(check_installed(&["telnet".into()], false, &facts).unwrap().status, Status::Fail);

        let (dir, _) = temp_system(&[("var/lib/rpm/.keep", "")]);
        let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../lib/logic/image-packages/tests/rpm");
        for name in ["rpmdb.sqlite", "rpmdb.sqlite-wal"] {
            std::fs::copy(format!("{fixtures}/{name}"), dir.path().join("var/lib/rpm").join(name)).unwrap();
        }

        let rpm = crate::system::System::from_tree(dir.path()).unwrap();
        let facts = Facts::new(&rpm, SystemTime::now());
        let versions = ["big", "late", "none"]
            .map(|name| check_installed(&[name.into()], true, &facts).unwrap().current_value);
        assert_eq!(
            versions,
            ["big 32:2.5-1.el9", "late 3.0-1.el9", "not installed"].map(|text| Some(text.into()))
        );
    }

    #[test]
    fn a_corrupt_package_database_is_an_error() {
        let (_dir, system) =
            temp_system(&[("var/lib/rpm/rpmdb.sqlite", "SQLite format 3\0 and then nothing")]);
        let error =
            check_installed(&["a".into()], false, &Facts::new(&system, SystemTime::now())).unwrap_err();
        assert!(error.contains("/var/lib/rpm/rpmdb.sqlite"), "{error}");
    }

    #[test]
    fn reports_a_source_without_signature_checks() {
        let sources_list = "deb [trusted=yes] http://x/ ./\ndeb http://y/ stable main\n";
        assert_eq!(
            check("etc/apt/sources.list", sources_list, AptSourceCheck::Trusted),
            [(Status::Fail, Some(1))]
        );
    }

    // CISOfy/lynis#906
    #[test]
    fn exempts_unstable_but_reports_a_release_that_uses_it() {
        let list_path = "etc/apt/sources.list";
        let sources_list = "deb http://x/debian sid main\n";
        for kind in [AptSourceCheck::Security, AptSourceCheck::OneRelease] {
            assert_eq!(check(list_path, sources_list, kind), [(Status::NotApplicable, None)]);
            let release = (DEBIAN.0, "ID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm\n");
            let (_dir, system) = temp_system(&[release, (list_path, sources_list)]);
            assert_eq!(
                check_sources(kind, &Facts::new(&system, SystemTime::now())).unwrap()[0].status,
                Status::Fail
            );
        }
    }
}
