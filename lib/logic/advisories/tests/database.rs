//! Builds databases from advisories and checks which packages match.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use advisories::feed::{self, EntryContent};
use advisories::{Builder, Database, NotAffectedReason, VulnerabilityMatch};
use delivery_records::{Confidence, DataState, Package, PackageType, VulnerabilityFeed};
use proptest::prelude::*;
use records::Severity;

const LOG4SHELL: &str =
    include_str!("../../../../tests/fixtures/examples/advisories/GHSA-jfh8-c2jp-5v3q.json");
const DEBIAN_ADVISORIES: &str = include_str!("../../../../tests/fixtures/examples/advisories/debian.ndjson");
const JINJA_ADVISORY: &str =
    include_str!("../../../../tests/fixtures/examples/advisories/PYSEC-2019-217.yaml");

fn feed_named(name: &str, date: &str) -> VulnerabilityFeed {
    VulnerabilityFeed {
        name: name.into(),
        date: advisories::normalize_timestamp(date),
        sha256: "00".into(),
        records: 0,
    }
}

fn add_entry(builder: &mut Builder, entry: feed::FeedEntry) {
    if let EntryContent::Advisory(advisory) = entry.content {
        builder.add(*advisory).expect("the versions are valid");
    }
}

/// Builds a database from the named feeds in the given order, optionally reversing each feed's entries.
fn build_database(order: &[&str], should_reverse: bool) -> Vec<u8> {
    let mut builder = Builder::default();
    for name in order {
        builder.start_feed(feed_named(name, "2026-11-20"), false);
        let mut feed_entries: Vec<_> = match *name {
            "debian" => DEBIAN_ADVISORIES
                .lines()
                .map(|line| feed::parse_osv_json(line.as_bytes()).expect("an entry"))
                .collect(),
            "ghsa" => vec![feed::parse_osv_json(LOG4SHELL.as_bytes()).expect("an entry")],
            _ => vec![feed::parse_osv_yaml(JINJA_ADVISORY).expect("an entry")],
        };

        if should_reverse {
            feed_entries.reverse();
        }
        for item in feed_entries {
            add_entry(&mut builder, item);
        }
    }

    builder.set_epss("CVE-2021-44228", 943_580);
    builder.add_exploited(["CVE-2021-44228".to_owned()]);
    builder.build().bytes
}

fn write_temp_database(bytes: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().expect("the directory is created");
    let path = dir.path().join("v.db");
    std::fs::write(&path, bytes).expect("the database is written");
    (dir, path)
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

fn scan(package: &Package) -> Vec<VulnerabilityMatch> {
    scan_with(&build_database(&["debian", "ghsa", "pypa"], false), package)
}

fn scan_with(bytes: &[u8], package: &Package) -> Vec<VulnerabilityMatch> {
    let (_dir, path) = write_temp_database(bytes);
    Database::open(&path)
        .and_then(|database| database.find_vulnerabilities(package))
        .expect("the database is valid")
}

fn database_from_entry(entry: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.start_feed(feed_named("osv", "2026-11-20"), false);
    add_entry(&mut builder, feed::parse_osv_json(entry.as_bytes()).expect("an entry"));
    builder.build().bytes
}

#[test]
fn log4j_is_vulnerable_in_three_ranges() {
    let hits =
        |version| scan(&package(PackageType::Maven, None, "org.apache.logging.log4j:log4j-core", version));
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
fn matches_debian_packages_by_source_and_release() {
    let mut libssl = package(PackageType::Deb, Some("debian-11"), "libssl1.1", "1.1.1n-0+deb11u4+b1");
    assert!(scan(&libssl).is_empty(), "the binary package's name must not match");
    libssl.source_name = Some("openssl".into());
    libssl.source_version = Some("1.1.1n-0+deb11u4".into());
    let ids = |package: &Package| scan(package).into_iter().map(|hit| hit.id).collect::<Vec<_>>();
    assert_eq!(ids(&libssl), ["CVE-2023-0464", "CVE-2023-2650"]);
    libssl.distro = Some("debian-12".into());
    assert_eq!(ids(&libssl), ["CVE-2023-2650"], "each release has its own data");
    libssl.distro = Some("ubuntu-22.04".into());
    assert!(scan(&libssl).is_empty());
}

#[test]
fn reports_fixed_vulnerabilities_by_version() {
    let (_dir, path) = write_temp_database(&build_database(&["debian"], false));
    let database = Database::open(&path).expect("the database is valid");
    let fixed_cves = |distro, version| {
        let mut libssl = package(PackageType::Deb, Some(distro), "libssl1.1", version);
        libssl.source_name = Some("openssl".into());
        libssl.source_version = Some(version.into());
        database.find_not_affected(&libssl).expect("the lookup succeeds").into_keys().collect::<Vec<_>>()
    };
    assert_eq!(fixed_cves("debian-11", "1.1.1n-0+deb11u5"), ["CVE-2023-0464", "CVE-2023-2650"]);
    assert!(fixed_cves("debian-11", "1.1.1n-0+deb11u4").is_empty(), "this version is still affected");
    assert!(fixed_cves("debian-13", "3.5.0-1").is_empty(), "there is no data for this release");
}

/// The source version comes from a file name such as `openssl-3.0.7-27.el9.src.rpm`, which has no epoch.
#[test]
fn compares_source_rpm_versions_without_the_epoch() {
    let entry = r#"{"id":"RLSA-2024:2447","related":["CVE-2023-2975"],"affected":[{"package":{"ecosystem":"Rocky Linux:9","name":"openssl"},
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1:3.0.7-27.el9"}]}]}]}"#;
    let mut builder = Builder::default();
    builder.start_feed(feed_named("rocky", "2026-11-20"), false);
    add_entry(&mut builder, feed::parse_osv_json(entry.as_bytes()).expect("an entry"));

    let (_dir, path) = write_temp_database(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is valid");
    for (name, epoch) in [("openssl", "1:"), ("openssl-libs", "1:"), ("openssl-perl", "")] {
        for (release, count) in [("3.0.7-25.el9_3", 1), ("3.0.7-27.el9", 0)] {
            let mut package =
                package(PackageType::Rpm, Some("rocky-9.4"), name, &format!("{epoch}{release}"));
            package.source_name = Some("openssl".into());
            package.source_version = Some(release.into());
            assert_eq!(
                database.find_vulnerabilities(&package).expect("the lookup succeeds").len(),
                count,
                "{name} {release}"
            );
        }
    }
}

#[test]
fn reports_an_unparsable_version_as_possibly_affected() {
    let hits = scan(&package(PackageType::Deb, Some("debian-12"), "openssl", "unknown:1"));
    assert_eq!(
        (hits.len(), hits[0].is_version_comparable, hits[0].matched.range.as_str()),
        (1, false, "< 3.0.9-1")
    );
}

#[test]
fn python_names_are_found_in_any_spelling() {
    assert_eq!(scan(&package(PackageType::Pypi, None, "Jinja2", "2.10"))[0].id, "CVE-2019-10906");
}

/// Asserts how many matches an OSV entry produces for each version of a package.
fn assert_match_counts(entry: &str, kind: PackageType, name: &str, expected: &[(&str, usize)]) {
    let database = database_from_entry(entry);
    for (version, count) in expected {
        assert_eq!(scan_with(&database, &package(kind, None, name, version)).len(), *count, "{version}");
    }
}

/// `PyTorch`'s own index has versions such as `2.0.1+cu118`.
#[test]
fn matches_local_python_builds_by_their_public_version() {
    let entry = r#"{"id":"PYSEC-1","affected":[{"package":{"ecosystem":"PyPI","name":"torch"},"versions":["2.1.0"],
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"last_affected":"2.0.1"}]}]}]}"#;
    assert_match_counts(
        entry,
        PackageType::Pypi,
        "torch",
        &[("2.0.1", 1), ("2.0.1+cu118", 1), ("2.1.0+cpu", 1), ("2.0.2+cpu", 0)],
    );
}

/// Microsoft appends its own build number to the Go version.
#[test]
fn matches_vendor_go_builds_by_their_upstream_version() {
    let entry = r#"{"id":"GO-1","affected":[{"package":{"ecosystem":"Go","name":"stdlib"},
        "ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"fixed":"1.22.5"}]}]}]}"#;
    let expected = [("1.22.4-2", 1), ("1.22rc1", 1), ("1.22.5", 0), ("1.22.5-1-microsoft", 0)];
    assert_match_counts(entry, PackageType::Golang, "stdlib", &expected);
}

#[test]
fn orders_release_candidates_of_go_in_every_spelling() {
    let entry = r#"{"id":"GO-1","affected":[{"package":{"ecosystem":"Go","name":"stdlib"},
        "ranges":[{"type":"SEMVER","events":[{"introduced":"1.24.0-0"},{"fixed":"1.24.0-rc.2"}]}]}]}"#;
    let expected = [
        ("1.24beta1", 1),
        ("1.24rc1", 1),
        ("v1.24.0-rc.1", 1),
        ("1.24rc2", 0),
        ("1.24rc10", 0),
        ("1.24.0", 0),
    ];
    assert_match_counts(entry, PackageType::Golang, "stdlib", &expected);
}

#[test]
fn compares_php_versions_as_composer_does() {
    let entry = r#"{"id":"GHSA-1","affected":[{"package":{"ecosystem":"Packagist","name":"roots/wordpress"},
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"6.4.0"},{"fixed":"6.4.2"}]}]}]}"#;
    let expected = [("6.4.0-RC3", 0), ("6.4", 1), ("v6.4.1", 1), ("6.4.2", 0)];
    assert_match_counts(entry, PackageType::Composer, "roots/wordpress", &expected);
    let database = database_from_entry(entry);
    let hits =
        |version| scan_with(&database, &package(PackageType::Composer, None, "roots/wordpress", version));
    for branch in ["dev-main", "6.4.x-dev"] {
        assert!(!hits(branch)[0].is_version_comparable, "the branch {branch} is not a comparable version");
    }
}

#[test]
fn distinguishes_missing_and_stale_data_from_no_findings() {
    let (_dir, path) = write_temp_database(&build_database(&["debian", "ghsa", "pypa"], false));
    let database = Database::open(&path).expect("the database is valid");
    let day = Duration::from_hours(24);
    let built_at = SystemTime::UNIX_EPOCH + day * 20_777; // 2026-11-20
    let state = |kind, distro, days| database.data_state(kind, distro, built_at + day * days, day * 7);
    let feed_date = Some("2026-11-20T00:00:00Z".to_owned());
    assert_eq!(state(PackageType::Deb, Some("debian-12"), 3), (DataState::Ok, feed_date.clone()));
    assert_eq!(state(PackageType::Deb, Some("debian-12.5"), 3), (DataState::Ok, feed_date.clone()));

    assert_eq!(state(PackageType::Deb, Some("debian-bookworm"), 3), (DataState::Ok, feed_date.clone()));
    assert_eq!(state(PackageType::Deb, Some("debian-12"), 8), (DataState::Stale, feed_date.clone()));
    assert_eq!(state(PackageType::Pypi, None, 3), (DataState::Ok, feed_date));

    let end_of_life = Some("2026-08-31T00:00:00Z".to_owned());
    assert_eq!(
        state(PackageType::Deb, Some("debian-11"), 3),
        (DataState::Stale, end_of_life),
        "the release is end-of-life"
    );

    for (kind, distro) in
        [(PackageType::Deb, Some("debian-13")), (PackageType::Deb, None), (PackageType::Npm, None)]
    {
        assert_eq!(state(kind, distro, 3), (DataState::None, None), "{kind:?} {distro:?}");
    }
}

#[test]
fn builds_identical_bytes_in_any_input_order() {
    assert_eq!(
        build_database(&["debian", "ghsa", "pypa"], false),
        build_database(&["pypa", "debian", "ghsa"], true)
    );
}

#[test]
fn authoritative_feed_overrides_other_feeds() {
    let tracker = r#"{"openssl":{"CVE-2023-2650":{"releases":{
        "bookworm":{"status":"resolved","fixed_version":"0","urgency":"unimportant"},
        "bullseye":{"status":"open","urgency":"unimportant"},
        "trixie":{"status":"undetermined"}}}}}"#;
    let mut builder = Builder::default();
    builder.start_feed(feed_named("tracker", ""), true);
    feed::parse_debian_tracker(tracker.as_bytes(), |item| add_entry(&mut builder, item))
        .expect("a tracker's document");

    builder.start_feed(feed_named("osv", ""), false);
    for line in DEBIAN_ADVISORIES.lines() {
        add_entry(&mut builder, feed::parse_osv_json(line.as_bytes()).expect("an entry"));
    }

    let (_dir, path) = write_temp_database(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is valid");
    let hits = |distro, version| {
        database
            .find_vulnerabilities(&package(PackageType::Deb, Some(distro), "openssl", version))
            .expect("the lookup succeeds")
    };
    assert!(hits("debian-12", "1.0").is_empty(), "never affected");

    let bullseye = hits("debian-11", "9.0");
    assert_eq!(bullseye.len(), 1, "the tracker lists no fixed version");
    assert_eq!((bullseye[0].severity, bullseye[0].matched.range.as_str()), (Severity::Info, "every version"));

    let day = Duration::from_hours(24);
    let state = database.data_state(PackageType::Deb, Some("debian-12"), SystemTime::now(), day);
    assert_eq!(state, (DataState::Stale, None), "undated data counts as stale");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// After truncation or a bit flip, a lookup either fails or returns the correct result.
    #[test]
    fn corruption_causes_an_error_or_has_no_effect(offset in any::<prop::sample::Index>(), bit in 0_u8..8, should_truncate in any::<bool>()) {
        let mut bytes = build_database(&["debian", "ghsa", "pypa"], false);
        let offset = offset.index(bytes.len());
        if should_truncate { bytes.truncate(offset) } else { bytes[offset] ^= 1_u8 << bit }
        let (_dir, path) = write_temp_database(&bytes);
        let log4j = package(PackageType::Maven, None, "org.apache.logging.log4j:log4j-core", "2.14.1");
        if let Ok(hits) = Database::open(&path).and_then(|database| database.find_vulnerabilities(&log4j)) {
            prop_assert_eq!(hits, scan(&log4j));
        }
    }
}

fn database_from_lines(entries: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.start_feed(feed_named("osv", "2026-11-20"), false);
    for entry in entries.lines() {
        add_entry(&mut builder, feed::parse_osv_json(entry.as_bytes()).expect("an entry"));
    }
    builder.build().bytes
}

/// Returns a one-line OSV entry for a package. An empty `fixed` means that there is no fix.
fn osv_line(id: &str, ecosystem: &str, name: &str, fixed: &str) -> String {
    let fixed = if fixed.is_empty() { String::new() } else { format!(r#",{{"fixed":"{fixed}"}}"#) };
    format!(
        r#"{{"id":"{id}-{fixed_id}","upstream":["CVE-2026-1"],"affected":[{{"package":{{"ecosystem":"{ecosystem}","name":"{name}"}},"ranges":[{{"type":"ECOSYSTEM","events":[{{"introduced":"0"}}{fixed}]}}]}}]}}"#,
        fixed_id = fixed.len()
    )
}

#[test]
fn fixed_version_satisfies_all_advisories_on_a_vulnerability() {
    let fixed_version = |entries: &[String], version: &str| {
        let hits = scan_with(
            &database_from_lines(&entries.join("\n")),
            &package(PackageType::Npm, None, "a", version),
        );
        hits.into_iter().next().map(|hit| hit.fixed)
    };

    let fixed_in = |fixed: &str| osv_line(&format!("GHSA-{fixed}"), "npm", "a", fixed);
    let two_advisories = [fixed_in("1.2.3"), fixed_in("1.10.0")];
    assert_eq!(fixed_version(&two_advisories, "1.0.0"), Some(Some("1.10.0".into())));
    assert_eq!(fixed_version(&two_advisories, "1.5.0"), Some(Some("1.10.0".into())));
    assert_eq!(fixed_version(&two_advisories, "1.10.0"), None);
    assert_eq!(
        fixed_version(&[fixed_in("1.2.3"), fixed_in("")], "1.0.0"),
        Some(None),
        "one advisory has no fix yet"
    );

    // A second advisory reports the first fixed version as affected.
    let reintroduced = r#"{"id":"GHSA-9","upstream":["CVE-2026-1"],"affected":[{"package":{"ecosystem":"npm","name":"a"},"ranges":[{"type":"SEMVER","events":[{"introduced":"1.2.3"},{"fixed":"1.4.0"}]}]}]}"#;
    assert_eq!(fixed_version(&[fixed_in("1.2.3"), reintroduced.into()], "1.0.0"), Some(Some("1.4.0".into())));

    // Another feed gives the same range by its last affected version.
    let last_affected = r#"{"id":"GHSA-8","upstream":["CVE-2026-1"],"affected":[{"package":{"ecosystem":"npm","name":"a"},"ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"last_affected":"1.2.2"}]}]}]}"#;
    assert_eq!(
        fixed_version(&[fixed_in("1.2.3"), last_affected.into()], "1.0.0"),
        Some(Some("1.2.3".into()))
    );
}

#[test]
fn matches_a_module_stream_against_its_own_fix() {
    let entries = ["1:15.6-1.module+el9.3.0+1", "1:13.14-1.module+el9.3.0+2"]
        .map(|fixed| osv_line(fixed, "Rocky Linux:9", "postgresql", fixed))
        .join("\n");

    for (version, count) in [
        ("1:13.14-1.module+el9.4.0+9", 0),
        ("1:13.11-1.module+el9.2.0+3", 1),
        ("1:15.5-1.module+el9.3.0+4", 1),
        ("1:15.6-1.module+el9.3.0+1", 0),
    ] {
        let postgresql = package(PackageType::Rpm, Some("rocky-9.4"), "postgresql", version);
        assert_eq!(scan_with(&database_from_lines(&entries), &postgresql).len(), count, "{version}");
    }
}

#[test]
fn matches_go_modules_case_insensitively() {
    let spellings =
        ["github.com/0xJacky/Nginx-UI", "github.com/0xJacky/nginx-ui", "github.com/0xjacky/nginx-ui"];
    for feed_name in spellings {
        let database = database_from_lines(&osv_line("GO-1", "Go", feed_name, "1.9.9"));
        for name in spellings {
            let hits = scan_with(&database, &package(PackageType::Golang, None, name, "v1.9.0"));
            assert_eq!(hits.len(), 1, "{feed_name} {name}");
        }
    }
}

/// Two streams of container-tools ship runc with the same leading version numbers.
#[test]
fn prefers_the_named_module_stream_to_version_similarity() {
    let entry = |stream: &str, fixed: &str| {
        let entry =
            osv_line(&format!("RHSA-{stream}"), "Red Hat:enterprise_linux:8::appstream", "runc", fixed);
        let summary = format!(r#"{{"summary":"Important: container-tools:{stream} security update","#);
        entry.replacen('{', &summary, 1)
    };
    let database = database_from_lines(
        &[
            entry("rhel8", "1:1.1.12-1.module+el8.9.0+21243+a586538b"),
            entry("4.0", "1:1.1.4-2.module+el8.9.0+21171+4e2d6b4c"),
        ]
        .join("\n"),
    );

    let mut runc =
        package(PackageType::Rpm, Some("rhel-8.9"), "runc", "1:1.1.4-5.module+el8.8.0+18060+3f21f2cc");
    for (stream, count) in [("rhel8", 1), ("4.0", 0)] {
        runc.purl =
            format!("pkg:rpm/redhat/runc@1.1.4-5?rpmmod=container-tools:{stream}:8080020230628:0f77c1b7");
        let hits = scan_with(&database, &runc);
        assert_eq!(hits.len(), count, "{stream}");
        assert!(hits.iter().all(|hit| !hit.matched.id.contains(' ')), "{hits:?}");
    }
}

#[test]
fn uses_the_next_minor_releases_fix_unless_the_release_has_its_own() {
    let entries = |fixes: &[(&str, &str)]| {
        let fixes = fixes.iter().map(|(release, fixed)| {
            osv_line(fixed, &format!("Red Hat:enterprise_linux:{release}"), "expat", fixed)
        });
        database_from_lines(&fixes.collect::<Vec<_>>().join("\n"))
    };

    let expat = |version: &str| package(PackageType::Rpm, Some("rhel-10.0"), "expat", version);
    let next_release_database = entries(&[("10.1", "0:2.7.1-3.el10_1")]);
    assert_eq!(scan_with(&next_release_database, &expat("2.7.1-1.el10_0")).len(), 1);

    let both_releases_database = entries(&[("10.0", "0:2.7.1-1.el10_0.2"), ("10.1", "0:2.7.1-3.el10_1")]);
    assert_eq!(scan_with(&both_releases_database, &expat("2.7.1-1.el10_0.2")).len(), 0);
    assert_eq!(scan_with(&both_releases_database, &expat("2.7.1-1.el10_0.1")).len(), 1);
}

#[test]
fn matches_wolfi_advisories_by_binary_or_source_name() {
    let entries = [
        osv_line("CGA-1", "Wolfi", "curl", "8.9-r0"),
        osv_line("CGA-2", "Wolfi", "libcurl", "8.9-r1").replace("2026-1", "2026-2"),
    ];
    let mut libcurl = package(PackageType::Apk, Some("wolfi-20230201"), "libcurl", "8.8-r0");
    libcurl.source_name = Some("curl".into());
    libcurl.source_version = Some("8.8-r0".into());

    let ids: Vec<_> = scan_with(&database_from_lines(&entries.join("\n")), &libcurl)
        .into_iter()
        .map(|hit| hit.id)
        .collect();
    assert_eq!(ids, ["CVE-2026-1", "CVE-2026-2"]);
}

#[test]
fn applies_ubuntu_pro_fixes_to_the_regular_release() {
    let hits = |entry: &str, version: &str| {
        scan_with(
            &database_from_lines(entry),
            &package(PackageType::Deb, Some("ubuntu-22.04"), "nginx", version),
        )
        .len()
    };

    let pro_entry = osv_line("UBUNTU-1", "Ubuntu:Pro:22.04:LTS", "nginx", "1.18-6+esm2");
    assert_eq!((hits(&pro_entry, "1.18-6"), hits(&pro_entry, "1.18-6+esm2")), (1, 0));

    // If there is a public fix, the later Ubuntu Pro fix is not required.
    let pro_and_public_entry = pro_entry.replace(
        r#""affected":["#,
        r#""affected":[{"package":{"ecosystem":"Ubuntu:22.04:LTS","name":"nginx"},"ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.18-6"}]}]},"#,
    );
    assert_eq!((hits(&pro_and_public_entry, "1.18-5"), hits(&pro_and_public_entry, "1.18-6")), (1, 0));
}

#[test]
fn uses_the_ubuntu_priority_as_the_severity() {
    let entry = osv_line("UBUNTU-1", "Ubuntu:24.04:LTS", "nginx", "2").replace(
        r#""upstream""#,
        r#""severity":[{"type":"CVSS_V3","score":"CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"},{"type":"Ubuntu","score":"low"}],"upstream""#,
    );
    let hits = scan_with(
        &database_from_lines(&entry),
        &package(PackageType::Deb, Some("ubuntu-24.04"), "nginx", "1"),
    );
    assert_eq!(hits[0].severity, Severity::Low);
}

#[test]
fn keeps_not_affected_entries_only_if_a_language_package_is_affected() {
    let tracker = r#"{"python-idna":{"CVE-2026-1":{"releases":{"trixie":{"status":"resolved","fixed_version":"0"}}},
        "CVE-2026-2":{"releases":{"trixie":{"status":"resolved","fixed_version":"0"}}}}}"#;
    let mut builder = Builder::default();
    builder.start_feed(feed_named("tracker", ""), true);
    feed::parse_debian_tracker(tracker.as_bytes(), |item| add_entry(&mut builder, item))
        .expect("a tracker's document");
    builder.start_feed(feed_named("osv", ""), false);

    let entry = osv_line("PYSEC-1", "PyPI", "idna", "4");
    add_entry(&mut builder, feed::parse_osv_json(entry.as_bytes()).expect("an entry"));
    let (_dir, path) = write_temp_database(&builder.build().bytes);
    let database = Database::open(&path).expect("the database is valid");
    let idna = package(PackageType::Deb, Some("debian-13"), "python-idna", "3.10-1");
    assert!(database.find_vulnerabilities(&idna).expect("the lookup succeeds").is_empty());

    let not_affected = database.find_not_affected(&idna).expect("the lookup succeeds");
    assert_eq!(
        not_affected.into_iter().collect::<Vec<_>>(),
        [("CVE-2026-1".to_owned(), NotAffectedReason::NeverAffected)]
    );
}

#[test]
fn end_of_life_releases_are_stale_for_every_vendor() {
    let now = SystemTime::UNIX_EPOCH + Duration::from_hours(24) * 20_777; // 2026-11-20
    for (ecosystem, kind, distro, state) in [
        ("Ubuntu:25.04", PackageType::Deb, "ubuntu-25.04", DataState::Stale),
        ("Ubuntu:26.04:LTS", PackageType::Deb, "ubuntu-26.04", DataState::Ok),
        ("openSUSE:Leap 15.4", PackageType::Rpm, "opensuse-leap-15.4", DataState::Stale),
        ("SUSE:Linux Enterprise Server 15 SP3-LTSS", PackageType::Rpm, "sles-15.3", DataState::Stale),
        ("SUSE:Linux Enterprise Server 15 SP7", PackageType::Rpm, "sles-15.7", DataState::Ok),
    ] {
        let (_dir, path) = write_temp_database(&database_from_lines(&osv_line("A-1", ecosystem, "a", "2")));
        let database = Database::open(&path).expect("the database is valid");
        let actual = database.data_state(kind, Some(distro), now, Duration::from_hours(24));
        assert_eq!(actual.0, state, "{ecosystem}");
    }
}
