//! What goes into the database comes out of it, for the packages it is about.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use advisories::feed::{self, Content};
use advisories::{Builder, Database, Harmless, Hit};
use image_records::{Confidence, DataState, Package, VulnerabilityFeed};
use proptest::prelude::*;
use records::{PackageType, Severity};

const LOG4SHELL: &str =
    include_str!("../../../../tests/fixtures/examples/advisories/GHSA-jfh8-c2jp-5v3q.json");
const DEBIAN: &str = include_str!("../../../../tests/fixtures/examples/advisories/debian.ndjson");
const JINJA: &str = include_str!("../../../../tests/fixtures/examples/advisories/PYSEC-2019-217.yaml");

fn feed_named(name: &str, date: &str) -> VulnerabilityFeed {
    VulnerabilityFeed { name: name.into(), date: advisories::instant(date), sha256: "00".into(), records: 0 }
}

fn add(builder: &mut Builder, item: feed::Item) {
    if let Content::Advisory(advisory) = item.content {
        builder.add(*advisory).expect("its versions are versions");
    }
}

/// The feeds in this order, their entries turned round or not.
fn built(order: &[&str], backwards: bool) -> Vec<u8> {
    let mut builder = Builder::default();
    for name in order {
        builder.begin(feed_named(name, "2026-11-20"), false);
        let mut items: Vec<_> = match *name {
            "debian" => {
                DEBIAN.lines().map(|line| feed::osv_json(line.as_bytes()).expect("an entry")).collect()
            }
            "ghsa" => vec![feed::osv_json(LOG4SHELL.as_bytes()).expect("an entry")],
            _ => vec![feed::osv_yaml(JINJA).expect("an entry")],
        };
        if backwards {
            items.reverse();
        }
        items.into_iter().for_each(|item| add(&mut builder, item));
    }
    builder.epss("CVE-2021-44228", 943_580);
    builder.exploited(["CVE-2021-44228".to_owned()]);
    builder.build().bytes
}

/// A file of its own for each test.
fn opened(bytes: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("v.db");
    std::fs::write(&path, bytes).expect("it is written");
    (folder, path)
}

fn package(kind: PackageType, distro: Option<&str>, name: &str, version: &str) -> Package {
    Package {
        purl: String::new(),
        kind,
        name: name.into(),
        version: version.into(),
        source_name: None,
        source_version: None,
        distro: distro.map(Into::into),
        location: String::new(),
        layer: None,
        confidence: Confidence::High,
        owner: None,
        replace: None,
    }
}

fn found(package: &Package) -> Vec<Hit> {
    found_in(&built(&["debian", "ghsa", "pypa"], false), package)
}

fn found_in(bytes: &[u8], package: &Package) -> Vec<Hit> {
    let (_folder, path) = opened(bytes);
    Database::open(&path).and_then(|database| database.matches(package)).expect("the database is whole")
}

/// A database that has one entry.
fn of_one(entry: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.begin(feed_named("osv", "2026-11-20"), false);
    add(&mut builder, feed::osv_json(entry.as_bytes()).expect("an entry"));
    builder.build().bytes
}

#[test]
fn log4j_is_vulnerable_in_three_ranges() {
    let hits =
        |version| found(&package(PackageType::Maven, None, "org.apache.logging.log4j:log4j-core", version));
    for (version, fixed) in [("2.14.1", "2.15.0"), ("2.0-beta9", "2.3.1"), ("2.12.1", "2.12.2")] {
        assert_eq!(hits(version)[0].fixed.as_deref(), Some(fixed), "{version}");
    }
    for version in ["2.15.0", "2.3.1", "2.12.2", "1.2.17", "2.0-beta8"] {
        assert!(hits(version).is_empty(), "{version}");
    }
    let hit = &hits("2.14.1")[0];
    assert_eq!((hit.id.as_str(), hit.aliases.join(" ")), ("CVE-2021-44228", "GHSA-jfh8-c2jp-5v3q".into()));
    assert_eq!((hit.severity, hit.epss_ppm, hit.exploited), (Severity::Critical, Some(943_580), Some(true)));
    assert_eq!((hit.matched.feed.as_str(), hit.matched.range.as_str()), ("ghsa", ">= 2.13.0, < 2.15.0"));
    assert_eq!(hit.published.as_deref(), Some("2021-12-10T00:40:56Z"));
}

#[test]
fn debian_packages_are_judged_by_their_source_and_release() {
    let mut libssl = package(PackageType::Deb, Some("debian-11"), "libssl1.1", "1.1.1n-0+deb11u4+b1");
    assert!(found(&libssl).is_empty(), "a binary package's name says nothing");
    libssl.source_name = Some("openssl".into());
    libssl.source_version = Some("1.1.1n-0+deb11u4".into());
    let ids = |package: &Package| found(package).into_iter().map(|hit| hit.id).collect::<Vec<_>>();
    assert_eq!(ids(&libssl), ["CVE-2023-0464", "CVE-2023-2650"]);
    libssl.distro = Some("debian-12".into());
    assert_eq!(ids(&libssl), ["CVE-2023-2650"], "each release has its own data");
    libssl.distro = Some("ubuntu-22.04".into());
    assert!(found(&libssl).is_empty());
}

#[test]
fn what_a_release_has_mended_is_told_by_its_version() {
    let (_folder, path) = opened(&built(&["debian"], false));
    let database = Database::open(&path).expect("the database is whole");
    let mended = |distro, version| {
        let mut libssl = package(PackageType::Deb, Some(distro), "libssl1.1", version);
        libssl.source_name = Some("openssl".into());
        libssl.source_version = Some(version.into());
        database.harmless(&libssl).expect("it is whole").into_keys().collect::<Vec<_>>()
    };
    assert_eq!(mended("debian-11", "1.1.1n-0+deb11u5"), ["CVE-2023-0464", "CVE-2023-2650"]);
    assert!(mended("debian-11", "1.1.1n-0+deb11u4").is_empty(), "it has them still");
    assert!(mended("debian-13", "3.5.0-1").is_empty(), "nothing is known of this release");
}

/// The source's version comes from `openssl-3.0.7-27.el9.src.rpm`.
#[test]
fn rpm_s_sources_are_compared_without_the_epoch_they_do_not_tell() {
    let entry = r#"{"id":"RLSA-2024:2447","related":["CVE-2023-2975"],"affected":[{"package":{"ecosystem":"Rocky Linux:9","name":"openssl"},
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1:3.0.7-27.el9"}]}]}]}"#;
    let mut builder = Builder::default();
    builder.begin(feed_named("rocky", "2026-11-20"), false);
    add(&mut builder, feed::osv_json(entry.as_bytes()).expect("an entry"));
    let (_folder, path) = opened(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is whole");
    for (name, epoch) in [("openssl", "1:"), ("openssl-libs", "1:"), ("openssl-perl", "")] {
        for (release, count) in [("3.0.7-25.el9_3", 1), ("3.0.7-27.el9", 0)] {
            let mut package =
                package(PackageType::Rpm, Some("rocky-9.4"), name, &format!("{epoch}{release}"));
            package.source_name = Some("openssl".into());
            package.source_version = Some(release.into());
            assert_eq!(database.matches(&package).expect("it is whole").len(), count, "{name} {release}");
        }
    }
}

#[test]
fn a_version_that_is_none_may_have_the_vulnerability() {
    let hits = found(&package(PackageType::Deb, Some("debian-12"), "openssl", "unknown:1"));
    assert_eq!((hits.len(), hits[0].compared, hits[0].matched.range.as_str()), (1, false, "< 3.0.9-1"));
}

#[test]
fn python_names_are_found_in_any_spelling() {
    assert_eq!(found(&package(PackageType::Pypi, None, "Jinja2", "2.10"))[0].id, "CVE-2019-10906");
}

/// Holds how often versions of a package are hit by an entry against what is expected.
fn counts(entry: &str, kind: PackageType, name: &str, expected: &[(&str, usize)]) {
    let database = of_one(entry);
    for (version, count) in expected {
        assert_eq!(found_in(&database, &package(kind, None, name, version)).len(), *count, "{version}");
    }
}

/// `PyTorch`'s own index has versions such as `2.0.1+cu118`.
#[test]
fn what_somebody_built_himself_has_the_faults_of_the_published_version() {
    let entry = r#"{"id":"PYSEC-1","affected":[{"package":{"ecosystem":"PyPI","name":"torch"},"versions":["2.1.0"],
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"last_affected":"2.0.1"}]}]}]}"#;
    counts(
        entry,
        PackageType::Pypi,
        "torch",
        &[("2.0.1", 1), ("2.0.1+cu118", 1), ("2.1.0+cpu", 1), ("2.0.2+cpu", 0)],
    );
}

/// Microsoft counts its own builds.
#[test]
fn a_distributor_s_build_of_go_has_the_library_it_is_named_after() {
    let entry = r#"{"id":"GO-1","affected":[{"package":{"ecosystem":"Go","name":"stdlib"},
        "ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"fixed":"1.22.5"}]}]}]}"#;
    let known = [("1.22.4-2", 1), ("1.22rc1", 1), ("1.22.5", 0), ("1.22.5-1-microsoft", 0)];
    counts(entry, PackageType::Golang, "stdlib", &known);
}

#[test]
fn packages_of_php_are_compared_as_composer_does() {
    let entry = r#"{"id":"GHSA-1","affected":[{"package":{"ecosystem":"Packagist","name":"roots/wordpress"},
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"6.4.0"},{"fixed":"6.4.2"}]}]}]}"#;
    let known = [("6.4.0-RC3", 0), ("6.4", 1), ("v6.4.1", 1), ("6.4.2", 0)];
    counts(entry, PackageType::Composer, "roots/wordpress", &known);
    let database = of_one(entry);
    let hits =
        |version| found_in(&database, &package(PackageType::Composer, None, "roots/wordpress", version));
    for branch in ["dev-main", "6.4.x-dev"] {
        assert!(!hits(branch)[0].compared, "nobody knows what {branch} was on that day");
    }
}

#[test]
fn a_release_without_data_is_told_from_one_without_findings() {
    let (_folder, path) = opened(&built(&["debian", "ghsa", "pypa"], false));
    let database = Database::open(&path).expect("the database is whole");
    let day = Duration::from_hours(24);
    let made = SystemTime::UNIX_EPOCH + day * 20_777; // 2026-11-20
    let state = |kind, distro, days| database.state(kind, distro, made + day * days, day * 7);
    let from = Some("2026-11-20T00:00:00Z".to_owned());
    assert_eq!(state(PackageType::Deb, Some("debian-12"), 3), (DataState::Ok, from.clone()));
    assert_eq!(state(PackageType::Deb, Some("debian-12.5"), 3), (DataState::Ok, from.clone()));
    assert_eq!(state(PackageType::Deb, Some("debian-bookworm"), 3), (DataState::Ok, from.clone()));
    assert_eq!(state(PackageType::Deb, Some("debian-12"), 8), (DataState::Stale, from.clone()));
    assert_eq!(state(PackageType::Pypi, None, 3), (DataState::Ok, from));
    let end = Some("2026-08-31T00:00:00Z".to_owned());
    assert_eq!(state(PackageType::Deb, Some("debian-11"), 3), (DataState::Stale, end), "it has ended");
    for (kind, distro) in
        [(PackageType::Deb, Some("debian-13")), (PackageType::Deb, None), (PackageType::Npm, None)]
    {
        assert_eq!(state(kind, distro, 3), (DataState::None, None), "{kind:?} {distro:?}");
    }
}

#[test]
fn the_same_entries_make_the_same_bytes_in_any_order() {
    assert_eq!(built(&["debian", "ghsa", "pypa"], false), built(&["pypa", "debian", "ghsa"], true));
}

#[test]
fn what_the_tracker_decides_overrules_other_feeds() {
    let tracker = r#"{"openssl":{"CVE-2023-2650":{"releases":{
        "bookworm":{"status":"resolved","fixed_version":"0","urgency":"unimportant"},
        "bullseye":{"status":"open","urgency":"unimportant"},
        "trixie":{"status":"undetermined"}}}}}"#;
    let mut builder = Builder::default();
    builder.begin(feed_named("tracker", ""), true);
    feed::tracker(tracker.as_bytes(), |item| add(&mut builder, item)).expect("a tracker's document");
    builder.begin(feed_named("osv", ""), false);
    for line in DEBIAN.lines() {
        add(&mut builder, feed::osv_json(line.as_bytes()).expect("an entry"));
    }
    let (_folder, path) = opened(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is whole");
    let hits = |distro, version| {
        database.matches(&package(PackageType::Deb, Some(distro), "openssl", version)).expect("it is whole")
    };
    assert!(hits("debian-12", "1.0").is_empty(), "never affected");
    let bullseye = hits("debian-11", "9.0");
    assert_eq!(bullseye.len(), 1, "the tracker knows no version without it");
    assert_eq!((bullseye[0].severity, bullseye[0].matched.range.as_str()), (Severity::Info, "every version"));
    let day = Duration::from_hours(24);
    let state = database.state(PackageType::Deb, Some("debian-12"), SystemTime::now(), day);
    assert_eq!(state, (DataState::Stale, None), "data that does not say how old it is may be old");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// Whatever happened to the file: an error or the truth, never something else.
    #[test]
    fn damage_is_an_error_or_without_effect(at in any::<prop::sample::Index>(), bit in 0_u8..8, cut in any::<bool>()) {
        let mut bytes = built(&["debian", "ghsa", "pypa"], false);
        let at = at.index(bytes.len());
        if cut { bytes.truncate(at) } else { bytes[at] ^= 1_u8 << bit }
        let (_folder, path) = opened(&bytes);
        let log4j = package(PackageType::Maven, None, "org.apache.logging.log4j:log4j-core", "2.14.1");
        if let Ok(hits) = Database::open(&path).and_then(|database| database.matches(&log4j)) {
            prop_assert_eq!(hits, found(&log4j));
        }
    }
}

/// A database of these entries, one a line.
fn of(entries: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.begin(feed_named("osv", "2026-11-20"), false);
    for entry in entries.lines() {
        add(&mut builder, feed::osv_json(entry.as_bytes()).expect("an entry"));
    }
    builder.build().bytes
}

/// An entry on a package, with the version that repairs it; none if it is empty.
fn line(id: &str, ecosystem: &str, name: &str, fixed: &str) -> String {
    let fixed = if fixed.is_empty() { String::new() } else { format!(r#",{{"fixed":"{fixed}"}}"#) };
    format!(
        r#"{{"id":"{id}-{fixed_id}","upstream":["CVE-2026-1"],"affected":[{{"package":{{"ecosystem":"{ecosystem}","name":"{name}"}},"ranges":[{{"type":"ECOSYSTEM","events":[{{"introduced":"0"}}{fixed}]}}]}}]}}"#,
        fixed_id = fixed.len()
    )
}

#[test]
fn what_is_wanted_repairs_all_that_is_said_of_a_vulnerability() {
    let want = |entries: &[String], version: &str| {
        let hits = found_in(&of(&entries.join("\n")), &package(PackageType::Npm, None, "a", version));
        hits.into_iter().next().map(|hit| hit.fixed)
    };
    let one = |fixed: &str| line(&format!("GHSA-{fixed}"), "npm", "a", fixed);
    let both = [one("1.2.3"), one("1.10.0")];
    assert_eq!(want(&both, "1.0.0"), Some(Some("1.10.0".into())));
    assert_eq!(want(&both, "1.5.0"), Some(Some("1.10.0".into())));
    assert_eq!(want(&both, "1.10.0"), None);
    assert_eq!(want(&[one("1.2.3"), one("")], "1.0.0"), Some(None), "one has no repair yet");
    // The first repair brought it back.
    let again = r#"{"id":"GHSA-9","upstream":["CVE-2026-1"],"affected":[{"package":{"ecosystem":"npm","name":"a"},"ranges":[{"type":"SEMVER","events":[{"introduced":"1.2.3"},{"fixed":"1.4.0"}]}]}]}"#;
    assert_eq!(want(&[one("1.2.3"), again.into()], "1.0.0"), Some(Some("1.4.0".into())));
    // Another feed says the same by the last version that has it.
    let last = r#"{"id":"GHSA-8","upstream":["CVE-2026-1"],"affected":[{"package":{"ecosystem":"npm","name":"a"},"ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"last_affected":"1.2.2"}]}]}]}"#;
    assert_eq!(want(&[one("1.2.3"), last.into()], "1.0.0"), Some(Some("1.2.3".into())));
}

#[test]
fn a_stream_of_a_module_is_judged_by_its_own_repair() {
    let entries = ["1:15.6-1.module+el9.3.0+1", "1:13.14-1.module+el9.3.0+2"]
        .map(|fixed| line(fixed, "Rocky Linux:9", "postgresql", fixed))
        .join("\n");
    for (version, count) in [
        ("1:13.14-1.module+el9.4.0+9", 0),
        ("1:13.11-1.module+el9.2.0+3", 1),
        ("1:15.5-1.module+el9.3.0+4", 1),
        ("1:15.6-1.module+el9.3.0+1", 0),
    ] {
        let postgresql = package(PackageType::Rpm, Some("rocky-9.4"), "postgresql", version);
        assert_eq!(found_in(&of(&entries), &postgresql).len(), count, "{version}");
    }
}

#[test]
fn a_module_of_go_is_the_same_in_other_letters() {
    let spellings =
        ["github.com/0xJacky/Nginx-UI", "github.com/0xJacky/nginx-ui", "github.com/0xjacky/nginx-ui"];
    for said in spellings {
        let database = of(&line("GO-1", "Go", said, "1.9.9"));
        for name in spellings {
            let found = found_in(&database, &package(PackageType::Golang, None, name, "v1.9.0"));
            assert_eq!(found.len(), 1, "{said} {name}");
        }
    }
}

/// runc of two streams of container-tools, with the same numbers.
#[test]
fn a_module_that_names_its_stream_is_not_judged_by_numbers() {
    let entry = |stream: &str, fixed: &str| {
        let entry = line(&format!("RHSA-{stream}"), "Red Hat:enterprise_linux:8::appstream", "runc", fixed);
        let summary = format!(r#"{{"summary":"Important: container-tools:{stream} security update","#);
        entry.replacen('{', &summary, 1)
    };
    let database = of(&[
        entry("rhel8", "1:1.1.12-1.module+el8.9.0+21243+a586538b"),
        entry("4.0", "1:1.1.4-2.module+el8.9.0+21171+4e2d6b4c"),
    ]
    .join("\n"));
    let mut runc =
        package(PackageType::Rpm, Some("rhel-8.9"), "runc", "1:1.1.4-5.module+el8.8.0+18060+3f21f2cc");
    for (stream, count) in [("rhel8", 1), ("4.0", 0)] {
        runc.purl =
            format!("pkg:rpm/redhat/runc@1.1.4-5?rpmmod=container-tools:{stream}:8080020230628:0f77c1b7");
        let hits = found_in(&database, &runc);
        assert_eq!(hits.len(), count, "{stream}");
        assert!(hits.iter().all(|hit| !hit.matched.id.contains(' ')), "{hits:?}");
    }
}

#[test]
fn an_older_minor_release_gets_the_repairs_of_the_next_unless_it_has_its_own() {
    let entries = |all: &[(&str, &str)]| {
        let all = all.iter().map(|(release, fixed)| {
            line(fixed, &format!("Red Hat:enterprise_linux:{release}"), "expat", fixed)
        });
        of(&all.collect::<Vec<_>>().join("\n"))
    };
    let expat = |version: &str| package(PackageType::Rpm, Some("rhel-10.0"), "expat", version);
    let next = entries(&[("10.1", "0:2.7.1-3.el10_1")]);
    assert_eq!(found_in(&next, &expat("2.7.1-1.el10_0")).len(), 1);
    let both = entries(&[("10.0", "0:2.7.1-1.el10_0.2"), ("10.1", "0:2.7.1-3.el10_1")]);
    assert_eq!(found_in(&both, &expat("2.7.1-1.el10_0.2")).len(), 0);
    assert_eq!(found_in(&both, &expat("2.7.1-1.el10_0.1")).len(), 1);
}

#[test]
fn wolfi_speaks_of_a_package_or_of_its_source() {
    let entries = [
        line("CGA-1", "Wolfi", "curl", "8.9-r0"),
        line("CGA-2", "Wolfi", "libcurl", "8.9-r1").replace("2026-1", "2026-2"),
    ];
    let mut libcurl = package(PackageType::Apk, Some("wolfi-20230201"), "libcurl", "8.8-r0");
    libcurl.source_name = Some("curl".into());
    libcurl.source_version = Some("8.8-r0".into());
    let ids: Vec<_> = found_in(&of(&entries.join("\n")), &libcurl).into_iter().map(|hit| hit.id).collect();
    assert_eq!(ids, ["CVE-2026-1", "CVE-2026-2"]);
}

#[test]
fn what_subscribers_alone_get_mended_is_found_in_the_archive() {
    let hits = |entry: &str, version: &str| {
        found_in(&of(entry), &package(PackageType::Deb, Some("ubuntu-22.04"), "nginx", version)).len()
    };
    let pro = line("UBUNTU-1", "Ubuntu:Pro:22.04:LTS", "nginx", "1.18-6+esm2");
    assert_eq!((hits(&pro, "1.18-6"), hits(&pro, "1.18-6+esm2")), (1, 0));
    // Where everybody gets a repair, that of the subscribers is none the less one more.
    let both = pro.replace(
        r#""affected":["#,
        r#""affected":[{"package":{"ecosystem":"Ubuntu:22.04:LTS","name":"nginx"},"ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.18-6"}]}]},"#,
    );
    assert_eq!((hits(&both, "1.18-5"), hits(&both, "1.18-6")), (1, 0));
}

#[test]
fn ubuntu_s_priority_is_the_severity() {
    let entry = line("UBUNTU-1", "Ubuntu:24.04:LTS", "nginx", "2").replace(
        r#""upstream""#,
        r#""severity":[{"type":"CVSS_V3","score":"CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"},{"type":"Ubuntu","score":"low"}],"upstream""#,
    );
    let hits = found_in(&of(&entry), &package(PackageType::Deb, Some("ubuntu-24.04"), "nginx", "1"));
    assert_eq!(hits[0].severity, Severity::Low);
}

#[test]
fn a_distribution_s_word_that_there_is_nothing_is_kept_where_a_language_says_otherwise() {
    let tracker = r#"{"python-idna":{"CVE-2026-1":{"releases":{"trixie":{"status":"resolved","fixed_version":"0"}}},
        "CVE-2026-2":{"releases":{"trixie":{"status":"resolved","fixed_version":"0"}}}}}"#;
    let mut builder = Builder::default();
    builder.begin(feed_named("tracker", ""), true);
    feed::tracker(tracker.as_bytes(), |item| add(&mut builder, item)).expect("a tracker's document");
    builder.begin(feed_named("osv", ""), false);
    let entry = line("PYSEC-1", "PyPI", "idna", "4");
    add(&mut builder, feed::osv_json(entry.as_bytes()).expect("an entry"));
    let (_folder, path) = opened(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is whole");
    let idna = package(PackageType::Deb, Some("debian-13"), "python-idna", "3.10-1");
    assert!(database.matches(&idna).expect("it is whole").is_empty());
    let harmless = database.harmless(&idna).expect("it is whole");
    assert_eq!(harmless.into_iter().collect::<Vec<_>>(), [("CVE-2026-1".to_owned(), Harmless::Never)]);
}

#[test]
fn a_release_that_has_ended_is_stale_whoever_made_it() {
    let now = SystemTime::UNIX_EPOCH + Duration::from_hours(24) * 20_777; // 2026-11-20
    for (ecosystem, kind, distro, state) in [
        ("Ubuntu:25.04", PackageType::Deb, "ubuntu-25.04", DataState::Stale),
        ("Ubuntu:26.04:LTS", PackageType::Deb, "ubuntu-26.04", DataState::Ok),
        ("openSUSE:Leap 15.4", PackageType::Rpm, "opensuse-leap-15.4", DataState::Stale),
        ("SUSE:Linux Enterprise Server 15 SP3-LTSS", PackageType::Rpm, "sles-15.3", DataState::Stale),
        ("SUSE:Linux Enterprise Server 15 SP7", PackageType::Rpm, "sles-15.7", DataState::Ok),
    ] {
        let (_folder, path) = opened(&of(&line("A-1", ecosystem, "a", "2")));
        let database = Database::open(&path).expect("the database is whole");
        let found = database.state(kind, Some(distro), now, Duration::from_hours(24));
        assert_eq!(found.0, state, "{ecosystem}");
    }
}
