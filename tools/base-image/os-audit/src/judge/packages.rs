//! Packages, and where more come from.

use conf::apt::{Format, Source, SourcesFile as File};
use conf::os_release::Family;
use hardening::Files;

use super::Found;
use crate::facts::Facts;
use crate::rules::Sources;

pub(super) fn installed(names: &[String], there: bool, facts: &Facts) -> Result<Found, String> {
    let Some(packages) = facts.packages()? else {
        return Err("no list of packages that os-audit can read: dpkg's, apk's or rpm's".to_owned());
    };
    let found = names.iter().find_map(|name| Some((name, packages.get(name)?)));
    let want = if there { format!("{} installed", names.join(" or ")) } else { "not installed".to_owned() };
    let current =
        found.map_or_else(|| "not installed".to_owned(), |(name, version)| format!("{name} {version}"));
    Ok(Found::holds(found.is_some() == there).is(current).should_be(want))
}

pub(super) fn sources(what: Sources, facts: &Facts) -> Result<Vec<Found>, String> {
    let mut files = Vec::new();
    for path in facts
        .system
        .glob("/etc/apt/sources.list")
        .into_iter()
        .chain(facts.system.glob("/etc/apt/sources.list.d/*"))
    {
        if let Some(form) = Format::from_file_name(&path) {
            files.push((path.clone(), File::new(form, facts.system.text(&path)?.unwrap_or_default())));
        }
    }
    if !facts.system.exists("/etc/apt") {
        return Ok(vec![Found::not_applicable("apt is not used here")]);
    }
    let all: Vec<(&str, Source)> = files
        .iter()
        .flat_map(|(path, file)| file.sources().into_iter().map(|source| (path.as_str(), source)))
        .collect();
    let enabled = all.iter().filter(|(_, source)| source.enabled);
    let at = |found: Found, path: &str, source: &Source| {
        found.at(path, Some(source.line)).is(source.uris.join(" "))
    };
    // Debian's unstable has the code name of the next release, no version, and no security suite.
    let is_unstable = |suite: &String| ["sid", "unstable"].contains(&suite.as_str());
    let rolls = || {
        let is_numbered = facts.release()?.is_none_or(|os| os.version.is_some());
        Ok::<_, String>(
            !is_numbered && enabled.clone().any(|(_, source)| source.suites.iter().any(is_unstable)),
        )
    };
    let bad: Vec<Found> = match what {
        Sources::Security | Sources::OneRelease if rolls()? => {
            return Ok(vec![Found::not_applicable("unstable is not a release")]);
        }
        Sources::Security => return security(&all, facts).map(|found| vec![found]),
        Sources::Trusted => {
            let is_blind = |source: &Source| {
                let says = |name| {
                    source
                        .option(name)
                        .is_some_and(|value| matches!(value.to_lowercase().as_str(), "yes" | "true" | "1"))
                };
                ["trusted", "allow-insecure", "allow-weak"].into_iter().any(says)
            };
            enabled
                .filter(|(_, source)| is_blind(source))
                .map(|(path, source)| at(Found::holds(false), path, source))
                .collect()
        }
        Sources::Readable => {
            let lines = files
                .iter()
                .flat_map(|(path, file)| file.malformed_lines().into_iter().map(move |line| (path, line)));
            lines.map(|(path, line)| Found::holds(false).at(path, Some(line))).collect()
        }
        Sources::OneRelease => {
            let Some(own) = facts.release()?.and_then(|os| os.codename) else {
                return Ok(vec![Found::not_applicable("the release has no code name")]);
            };
            // Only the distribution's own go by its names; `stable` is another one some day.
            let is_other = |source: &Source| {
                let is_own = |uri: &String| {
                    let uri = uri.trim_end_matches('/');
                    ["/debian", "/ubuntu", "/debian-security"].iter().any(|name| uri.ends_with(name))
                };
                let release = |suite: &String| suite.split(['-', '/']).next().unwrap_or_default().to_owned();
                source.uris.iter().any(is_own) && source.suites.iter().map(release).any(|name| name != own)
            };
            let found = enabled.filter(|(_, source)| is_other(source));
            found
                .map(|(path, source)| {
                    Found::holds(false)
                        .at(*path, Some(source.line))
                        .is(source.suites.join(" "))
                        .should_be(&*own)
                })
                .collect()
        }
    };
    Ok(if bad.is_empty() { vec![Found::holds(true)] } else { bad })
}

/// Whether anything brings security updates of this release.
fn security(all: &[(&str, Source)], facts: &Facts) -> Result<Found, String> {
    let Some(os) = facts.release()?.filter(|os| os.family() == Family::Debian) else {
        return Ok(Found::not_applicable("not a release of Debian or Ubuntu"));
    };
    let Some(codename) = os.codename else {
        return Ok(Found::not_applicable("the release has no code name"));
    };
    // Debian called it `buster/updates` before bullseye.
    let wanted =
        [format!("{codename}-security"), format!("{codename}/updates"), "stable-security".to_owned()];
    let is_it = |source: &Source| {
        let brings = source.types.iter().any(|kind| kind == "deb");
        brings && source.suites.iter().any(|suite| wanted.contains(suite))
    };
    let found = all.iter().find(|(_, source)| source.enabled && is_it(source));
    Ok(match found {
        Some((path, source)) => Found::holds(true).at(*path, Some(source.line)).is(source.suites.join(" ")),
        None => Found::holds(false).at("/etc/apt/sources.list", None).should_be(&*wanted[0]),
    })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status;

    use super::*;
    use crate::system::tests::system;

    const DEBIAN: (&str, &str) = ("etc/os-release", "ID=debian\nVERSION_CODENAME=bookworm\n");

    fn judged(file: &str, text: &str, what: Sources) -> Vec<(Status, Option<u32>)> {
        let (_folder, system) = system(&[DEBIAN, (file, text)]);
        let found = sources(what, &Facts::new(&system, SystemTime::now())).unwrap();
        found.iter().map(|found| (found.status, found.line)).collect()
    }

    #[test]
    fn a_release_without_its_security_suite_is_told() {
        let (list, stanzas) = ("etc/apt/sources.list", "etc/apt/sources.list.d/debian.sources");
        let main = "deb http://deb.debian.org/debian bookworm main\n";
        assert_eq!(judged(list, main, Sources::Security), [(Status::Fail, None)]);
        let both = format!("{main}deb http://security.debian.org/ bookworm-security main\n");
        assert_eq!(judged(list, &both, Sources::Security), [(Status::Pass, Some(2))]);
        let off = "Types: deb\nURIs: http://x/\nSuites: bookworm-security\nComponents: main\nEnabled: no\n";
        assert_eq!(judged(stanzas, off, Sources::Security), [(Status::Fail, None)]);
        assert_eq!(
            judged(list, &format!("{main}deb http://x/debian trixie main\n"), Sources::OneRelease),
            [(Status::Fail, Some(2))]
        );
    }

    #[test]
    fn packages_of_alpine_and_of_rpm_are_read_with_what_only_the_log_has() {
        let (_folder, alpine) =
            system(&[("usr/lib/apk/db/installed", "P:telnet\nV:1-r0\n\n"), ("lib@", "usr/lib")]);
        let facts = Facts::new(&alpine, SystemTime::now());
        assert_eq!(installed(&["telnet".into()], false, &facts).unwrap().status, Status::Fail);
        let (folder, _) = system(&[("var/lib/rpm/.keep", "")]);
        let given = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../lib/logic/image-packages/tests/rpm");
        for name in ["rpmdb.sqlite", "rpmdb.sqlite-wal"] {
            std::fs::copy(format!("{given}/{name}"), folder.path().join("var/lib/rpm").join(name)).unwrap();
        }
        let rpm = crate::system::System::tree(folder.path()).unwrap();
        let facts = Facts::new(&rpm, SystemTime::now());
        let found =
            ["big", "late", "none"].map(|name| installed(&[name.into()], true, &facts).unwrap().current);
        assert_eq!(
            found,
            ["big 32:2.5-1.el9", "late 3.0-1.el9", "not installed"].map(|one| Some(one.into()))
        );
    }

    #[test]
    fn a_list_of_packages_that_is_damaged_is_no_empty_one() {
        let (_folder, system) = system(&[("var/lib/rpm/rpmdb.sqlite", "SQLite format 3\0 and then nothing")]);
        let why = installed(&["a".into()], false, &Facts::new(&system, SystemTime::now())).unwrap_err();
        assert!(why.contains("/var/lib/rpm/rpmdb.sqlite"), "{why}");
    }

    #[test]
    fn a_source_that_needs_no_signature_is_told() {
        let text = "deb [trusted=yes] http://x/ ./\ndeb http://y/ stable main\n";
        assert_eq!(judged("etc/apt/sources.list", text, Sources::Trusted), [(Status::Fail, Some(1))]);
    }

    // CISOfy/lynis#906
    #[test]
    fn unstable_has_no_security_suite_but_a_release_that_takes_from_it_is_told() {
        let (list, text) = ("etc/apt/sources.list", "deb http://x/debian sid main\n");
        for what in [Sources::Security, Sources::OneRelease] {
            assert_eq!(judged(list, text, what), [(Status::NotApplicable, None)]);
            let release = (DEBIAN.0, "ID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm\n");
            let (_folder, system) = system(&[release, (list, text)]);
            assert_eq!(
                sources(what, &Facts::new(&system, SystemTime::now())).unwrap()[0].status,
                Status::Fail
            );
        }
    }
}
