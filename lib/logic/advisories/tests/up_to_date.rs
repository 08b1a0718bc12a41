//! Tests that an up-to-date package is not compared with fixes for another package, on entries shaped like those
//! of the public feeds.

use advisories::feed::{self, EntryContent};
use advisories::{Builder, Database, VulnerabilityMatch};
use delivery_records::{Package, PackageType, VulnerabilityFeed};
use serde_json::{Value, json};

/// Builds a database in which each of `feed_count` feeds has all entries.
fn build(entries: &[Value], feed_count: u8) -> Vec<u8> {
    let mut builder = Builder::default();
    for number in 0..feed_count {
        let feed =
            VulnerabilityFeed { name: number.to_string(), date: None, sha256: String::new(), records: 0 };
        builder.start_feed(feed, false);
        for entry in entries {
            let entry = feed::parse_osv_json(entry.to_string().as_bytes()).expect("the entry is valid");
            if let EntryContent::Advisory(advisory) = entry.content {
                builder.add(*advisory).expect("the versions are valid");
            }
        }
    }

    builder.build().bytes
}

fn scan(entries: &[Value], package: &Package) -> Vec<VulnerabilityMatch> {
    let file = tempfile::NamedTempFile::new().expect("the file is created");
    std::fs::write(file.path(), build(entries, 1)).expect("the database is written");
    let database = Database::open(file.path()).expect("the database is valid");
    database.find_vulnerabilities(package).expect("the database is valid")
}

fn fixes(entries: &[Value], package: &Package) -> Vec<String> {
    scan(entries, package).into_iter().filter_map(|hit| hit.fixed).collect()
}

fn affected(ecosystem: &str, name: &str, fixed: &str) -> Value {
    json!({"package": {"ecosystem": ecosystem, "name": name},
        "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fixed}]}]})
}

fn installed(kind: PackageType, distro: &str, (name, source): (&str, &str), version: &str) -> Package {
    let mut package = Package::new(kind, name, version, "");
    package.distro = Some(distro.to_owned());
    package.source_name = Some(source.to_owned());
    package
}

#[test]
fn suse_keeps_two_versions_of_a_source_apart_by_binary_package() {
    let entries_for = |product: &str| {
        [("SUSE-SU-1", "libdns1605", "9.16.6-150300.22.50.1"), ("SUSE-SU-2", "bind", "9.18.33-150600.3.6.1")]
            .map(|(id, binary, fixed)| {
                let mut package = affected(product, "bind", fixed);
                package["ecosystem_specific"] = json!({"binaries": [{binary: fixed}]});
                json!({"id": id, "related": ["CVE-2026-1"], "affected": [package]})
            })
    };

    let entries = entries_for("SUSE:Linux Enterprise Module for Basesystem 15 SP6");
    for (name, version, expected) in [
        ("libdns1605", "9.16.6-150300.22.50.1", None),
        ("libdns1605", "9.16.6-150300.22.47.1", Some("9.16.6-150300.22.50.1")),
        ("bind", "9.18.28-150600.3.3.1", Some("9.18.33-150600.3.6.1")),
    ] {
        let package = installed(PackageType::Rpm, "sles-15.6", (name, "bind"), version);
        assert_eq!(fixes(&entries, &package), expected.as_slice(), "{name} {version}");
    }

    let renamed =
        installed(PackageType::Rpm, "opensuse-tumbleweed-20260101", ("libdns1100", "bind"), "9.11.2-1.1");
    assert_eq!(scan(&entries_for("openSUSE:Tumbleweed"), &renamed).len(), 1);
}

#[test]
fn a_fix_for_another_product_applies_only_to_its_builds() {
    for (ecosystem, distro, regular, outdated, fixed) in [
        (
            "Red Hat:enterprise_linux:9::fastdatapath",
            "rhel-9.5",
            "2.2-1.el9_5",
            "2.2-1.el9fdp",
            "0:2.4-1.el9fdp",
        ),
        ("Red Hat:enterprise_linux:7::server", "rhel-7.9", "3.10-9.el7", "4.14-1.el7a", "0:4.14-2.el7a"),
        ("Rocky Linux:8", "rocky-8.7", "4.18-3.el8_7", "4.18-2.el8_7.cloud", "0:4.18-3.el8_7.cloud"),
    ] {
        let entries = [json!({"id": "CVE-2026-1", "affected": [affected(ecosystem, "tool", fixed)]})];
        let fixes_for =
            |version| fixes(&entries, &installed(PackageType::Rpm, distro, ("tool", "tool"), version));
        assert!(fixes_for(regular).is_empty(), "{regular}");
        assert_eq!(fixes_for(outdated), [fixed]);
    }
}

#[test]
fn each_context_of_a_module_build_has_the_fix() {
    let builds = ["0:1.6-4.module+el8.6.0+13388+70c0920f", "0:1.6-4.module+el8.6.0+13392+129f8502"];
    let packages = builds.map(|fixed| affected("Red Hat:enterprise_linux:8::appstream", "perl-DBI", fixed));
    let entries = [json!({"id": "RHSA-1", "summary": "perl-DBI:1.6 security update", "affected": packages})];
    let fixes_for = |version| {
        fixes(&entries, &installed(PackageType::Rpm, "rhel-8.10", ("perl-DBI", "perl-DBI"), version))
    };
    assert!(builds.iter().all(|build| fixes_for(build).is_empty()));
    assert_eq!(fixes_for("1.6-4.module+el8.6.0+13000+70c0920f"), [builds[0]]);
}

#[test]
fn an_erratum_without_a_stream_in_its_title_gets_that_of_its_packages() {
    let erratum = |id: &str, title: &str, ruby: &str, build: &str| {
        let packages = [("ruby", ruby), ("rubygem-json", "2.1.0")].map(|(name, version)| {
            affected("AlmaLinux:8", name, &format!("{version}-{build}.module_el8+1+a"))
        });
        json!({"id": id, "summary": format!("{title} security update"), "affected": packages})
    };
    let entries = [
        erratum("ALSA-1", "ruby:2.5", "2.5.9", "107"),
        erratum("ALSA-2", "ruby:2.6", "2.6.10", "109"),
        erratum("ALSA-3", "ruby", "2.5.9", "112"),
    ];

    for (stream, count) in [("ruby:2.5", 1), ("ruby:2.6", 0)] {
        let mut package = installed(
            PackageType::Rpm,
            "almalinux-8.10",
            ("rubygem-json", "rubygem-json"),
            "2.1.0-109.module_el8+1+a",
        );
        package.purl = format!("pkg:rpm/rubygem-json?rpmmod={stream}:1:a");
        assert_eq!(scan(&entries, &package).len(), count, "{stream}");
    }
}

#[test]
fn chainguard_advisories_are_found_under_their_cve_and_name_only_their_package() {
    let entries = [
        json!({"id": "CGA-1", "related": ["CGA-1", "CVE-2026-1", "GHSA-1"], "affected": [affected("Wolfi", "a", "2-r0")]}),
        json!({"id": "CGA-2", "upstream": ["CVE-2026-1"], "affected": [affected("Wolfi", "b", "2-r0")]}),
    ];
    let hits = scan(&entries, &installed(PackageType::Apk, "wolfi-20230201", ("a", "a"), "1-r0"));
    assert_eq!((hits.len(), hits[0].id.as_str()), (1, "CVE-2026-1"));
    assert_eq!(hits[0].aliases, ["CGA-1", "GHSA-1"]);
}

#[test]
fn an_ubuntu_notice_does_not_make_its_cves_aliases_of_each_other() {
    let package = [affected("Ubuntu:24.04:LTS", "a", "2")];
    let entries = [
        json!({"id": "UBUNTU-CVE-2026-1", "upstream": ["CVE-2026-1"], "affected": package}),
        json!({"id": "UBUNTU-CVE-2026-2", "upstream": ["CVE-2026-2"], "affected": package}),
        json!({"id": "USN-1-1", "upstream": ["UBUNTU-CVE-2026-1", "UBUNTU-CVE-2026-2"], "affected": package}),
    ];
    let hits = scan(&entries, &installed(PackageType::Deb, "ubuntu-24.04", ("a", "a"), "1"));
    let aliases: Vec<_> = hits.into_iter().map(|hit| hit.aliases).collect();
    assert_eq!(aliases, [["UBUNTU-CVE-2026-1", "USN-1-1"], ["UBUNTU-CVE-2026-2", "USN-1-1"]]);
}

#[test]
fn an_entry_that_two_feeds_have_is_stored_once() {
    let entries = [json!({"id": "CVE-2026-1", "affected": [affected("Wolfi", "a", "7.7.7-r7")]})];
    assert_eq!(build(&entries, 2).windows(8).filter(|bytes| bytes == b"7.7.7-r7").count(), 1);
}
