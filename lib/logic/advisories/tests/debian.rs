//! Checks matches against Debian's announcements and changelogs, with `dpkg --compare-versions` as the
//! oracle.
//!
//! The expected results do not depend on this crate: the test parses the input itself, and dpkg decides
//! whether each installed version is older than the fixed one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::process::{Command, Stdio};

use advisories::feed::{self, EntryContent};
use advisories::{Builder, Database};
use delivery_records::{Confidence, Package, PackageType, VulnerabilityFeed};

/// The fixed versions, by source package and then by vulnerability.
type FixedVersions = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

#[test]
fn matches_agree_with_dpkg() {
    let Some(corpus) = test_support::corpus() else { return };
    if !test_support::has_programs(&["dpkg", "tar", "xz"]) {
        return;
    }

    let dir = tempfile::tempdir().expect("the directory is created");
    for archive in ["debian-tracker", "debian-changelog"] {
        let path = corpus.join("advisories").join(format!("{archive}.tar.xz"));
        let status = Command::new("tar").arg("-xJf").arg(path).arg("-C").arg(dir.path()).status();
        assert!(status.expect("tar runs").success(), "{archive}");
    }

    let read_corpus_file =
        |name: &str| std::fs::read_to_string(dir.path().join(name)).expect("the corpus has the file");
    let dsa_list = read_corpus_file("debian-tracker/data/DSA/list");
    let changelogs = read_corpus_file("debian-changelog/bookworm-osv.ndjson");
    let database = dir.path().join("v.db");
    std::fs::write(&database, build_database(&dsa_list, &changelogs)).expect("the database is written");

    let database = Database::open(&database).expect("the database is valid");
    for (distro, fixes) in [
        ("debian-11", fixes_from_dsa_list(&dsa_list, "[bullseye]")),
        ("debian-12", fixes_from_changelogs(&changelogs)),
    ] {
        let mut version_pairs = BTreeSet::new();
        for by_cve in fixes.values() {
            // Compare each pair once, in string order, which nearly always puts the older version first.
            let versions: BTreeSet<&String> = by_cve.values().flatten().collect();
            let pairs_from = |a: &String| {
                versions.iter().filter(|b| **b > a).map(|b| (a.clone(), (*b).clone())).collect::<Vec<_>>()
            };
            version_pairs.extend(versions.iter().flat_map(|a| pairs_from(a)));
        }

        let ordered_pairs = order_with_dpkg(&version_pairs);
        let mut checked_pairs = 0;
        for (source, by_cve) in &fixes {
            for installed in by_cve.values().flatten().collect::<BTreeSet<_>>() {
                let is_older = |fixed: &String| ordered_pairs.contains(&(installed.clone(), fixed.clone()));
                let expected = by_cve.iter().filter(|(_, fixed)| fixed.iter().any(is_older));
                let expected: Vec<&String> = expected.map(|(cve, _)| cve).collect();
                let hits = database
                    .find_vulnerabilities(&package(distro, source, installed))
                    .expect("the lookup succeeds");
                assert_eq!(
                    hits.iter().map(|hit| &hit.id).collect::<Vec<_>>(),
                    expected,
                    "{source} {installed}"
                );
                checked_pairs += by_cve.len();
            }
        }

        assert!(checked_pairs > 1000, "{distro}: only {checked_pairs} pairs");
    }
}

fn build_database(dsa_list: &str, changelogs: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    let mut add_feed = |name: &str, items: Vec<feed::FeedEntry>| {
        builder.start_feed(
            VulnerabilityFeed { name: name.into(), date: None, sha256: String::new(), records: 0 },
            false,
        );
        for item in items {
            if let EntryContent::Advisory(advisory) = item.content {
                builder.add(*advisory).expect("the versions are valid");
            }
        }
    };

    let mut dsa_entries = Vec::new();
    feed::parse_dsa_list(dsa_list, |_, _, item| dsa_entries.push(item.expect("an announcement")));
    add_feed("announcements", dsa_entries);
    add_feed(
        "changelogs",
        changelogs.lines().map(|line| feed::parse_osv_json(line.as_bytes()).expect("an entry")).collect(),
    );
    builder.build().bytes
}

/// Parses lines such as `[bullseye] - xen 4.14.5-1` that follow a line such as `{CVE-2022-23824 …}`.
fn fixes_from_dsa_list(text: &str, release: &str) -> FixedVersions {
    let mut fixes = FixedVersions::new();
    let mut vulnerability_ids: Vec<String> = Vec::new();
    for line in text.lines() {
        if line.starts_with('[') {
            // An announcement without CVEs is identified by its DSA ID.
            let name = line.split(' ').find(|word| word.starts_with("DSA-"));
            vulnerability_ids =
                name.filter(|_| !line.contains("regression")).map(ToOwned::to_owned).into_iter().collect();
        } else if let Some(cves) = line.trim().strip_prefix('{') {
            vulnerability_ids =
                cves.trim_end_matches('}').split_whitespace().map(ToOwned::to_owned).collect();
        } else if let Some(fix) = line.trim().strip_prefix(release) {
            let [_, source, version, ..] = fix.split_whitespace().collect::<Vec<_>>()[..] else { continue };
            if !version.starts_with('<') {
                for name in &vulnerability_ids {
                    let by_cve = fixes.entry(source.into()).or_default();
                    by_cve.entry(name.clone()).or_default().insert(version.into());
                }
            }
        }
    }

    fixes
}

fn fixes_from_changelogs(text: &str) -> FixedVersions {
    let mut fixes = FixedVersions::new();
    for line in text.lines() {
        let entry: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let json_string = |value: &serde_json::Value| value.as_str().expect("text").to_owned();
        let affected = &entry["affected"][0];
        let fixed = json_string(&affected["ranges"][0]["events"][1]["fixed"]);
        let by_cve = fixes.entry(json_string(&affected["package"]["name"])).or_default();
        by_cve.entry(json_string(&entry["aliases"][0])).or_default().insert(fixed);
    }
    fixes
}

/// Orders each pair as (older, newer) according to dpkg, and drops pairs of equal versions.
fn order_with_dpkg(pairs: &BTreeSet<(String, String)>) -> BTreeSet<(String, String)> {
    let script = r#"while read -r a b; do
        if dpkg --compare-versions "$a" lt "$b"; then echo "$a $b"
        elif dpkg --compare-versions "$a" gt "$b"; then echo "$b $a"; fi; done"#;
    let mut shell = Command::new("sh");
    let mut shell =
        shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("sh runs");
    let mut shell_stdin = shell.stdin.take().expect("stdin is piped");
    let lines: String = pairs.iter().map(|(a, b)| format!("{a} {b}\n")).collect();
    let writer = std::thread::spawn(move || shell_stdin.write_all(lines.as_bytes()));

    let output = shell.wait_with_output().expect("sh ends");
    writer.join().expect("the writer ends").expect("sh reads all");
    let shell_output = String::from_utf8(output.stdout).expect("versions are text");
    shell_output.lines().filter_map(|line| line.split_once(' ')).map(|(a, b)| (a.into(), b.into())).collect()
}

fn package(distro: &str, source: &str, version: &str) -> Package {
    Package {
        purl: String::new(),
        kind: PackageType::Deb,
        name: format!("lib{source}"),
        version: version.into(),
        source_name: Some(source.into()),
        source_version: Some(version.into()),
        distro: Some(distro.into()),
        location: String::new(),
        layer: None,
        confidence: Confidence::High,
        owner: None,
        replace: None,
    }
}
