//! Debian's announcements and changelogs, pair by pair as `dpkg --compare-versions` judges them.
//!
//! The expectation is made without this crate: lines are taken apart here, and
//! dpkg says of each installed version whether it is below the repaired one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::process::{Command, Stdio};

use advisories::feed::{self, Content};
use advisories::{Builder, Database};
use image_records::{Confidence, Package, VulnerabilityFeed};
use records::PackageType;

/// The repaired versions of each source package, by vulnerability.
type Repairs = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

#[test]
fn matches_are_those_dpkg_sees() {
    let Some(corpus) = test_support::corpus() else { return };
    if !test_support::has_programs(&["dpkg", "tar", "xz"]) {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    for archive in ["debian-tracker", "debian-changelog"] {
        let path = corpus.join("advisories").join(format!("{archive}.tar.xz"));
        let status = Command::new("tar").arg("-xJf").arg(path).arg("-C").arg(folder.path()).status();
        assert!(status.expect("tar runs").success(), "{archive}");
    }
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).expect("the corpus has it");
    let announced = read("debian-tracker/data/DSA/list");
    let changed = read("debian-changelog/bookworm-osv.ndjson");
    let database = folder.path().join("v.db");
    std::fs::write(&database, built(&announced, &changed)).expect("it is written");
    let database = Database::open(&database).expect("it is whole");
    for (distro, repairs) in
        [("debian-11", of_list(&announced, "[bullseye]")), ("debian-12", of_changelogs(&changed))]
    {
        let mut pairs = BTreeSet::new();
        for by_cve in repairs.values() {
            // Each two once: text that comes first is nearly always the older version.
            let versions: BTreeSet<&String> = by_cve.values().flatten().collect();
            let above = |a: &String| {
                versions.iter().filter(|b| **b > a).map(|b| (a.clone(), (*b).clone())).collect::<Vec<_>>()
            };
            pairs.extend(versions.iter().flat_map(|a| above(a)));
        }
        let older = older(&pairs);
        let mut judged = 0;
        for (source, by_cve) in &repairs {
            for installed in by_cve.values().flatten().collect::<BTreeSet<_>>() {
                let is_older = |fixed: &String| older.contains(&(installed.clone(), fixed.clone()));
                let want = by_cve.iter().filter(|(_, fixed)| fixed.iter().any(is_older));
                let want: Vec<&String> = want.map(|(cve, _)| cve).collect();
                let hits = database.matches(&package(distro, source, installed)).expect("it is whole");
                assert_eq!(hits.iter().map(|hit| &hit.id).collect::<Vec<_>>(), want, "{source} {installed}");
                judged += by_cve.len();
            }
        }
        assert!(judged > 1000, "{distro}: only {judged} pairs");
    }
}

fn built(announced: &str, changed: &str) -> Vec<u8> {
    let mut builder = Builder::default();
    let mut take = |name: &str, items: Vec<feed::Item>| {
        builder.begin(
            VulnerabilityFeed { name: name.into(), date: None, sha256: String::new(), records: 0 },
            false,
        );
        for item in items {
            if let Content::Advisory(advisory) = item.content {
                builder.add(*advisory).expect("its versions are versions");
            }
        }
    };
    let mut items = Vec::new();
    feed::dsa_list(announced, |_, _, item| items.push(item.expect("an announcement")));
    take("announcements", items);
    take(
        "changelogs",
        changed.lines().map(|line| feed::osv_json(line.as_bytes()).expect("an entry")).collect(),
    );
    builder.build().bytes
}

/// Lines such as `[bullseye] - xen 4.14.5-1`, below one such as `{CVE-2022-23824 …}`.
fn of_list(text: &str, release: &str) -> Repairs {
    let mut repairs = Repairs::new();
    let mut names: Vec<String> = Vec::new();
    for line in text.lines() {
        if line.starts_with('[') {
            // An announcement without CVEs is known by its own name.
            let name = line.split(' ').find(|word| word.starts_with("DSA-"));
            names =
                name.filter(|_| !line.contains("regression")).map(ToOwned::to_owned).into_iter().collect();
        } else if let Some(cves) = line.trim().strip_prefix('{') {
            names = cves.trim_end_matches('}').split_whitespace().map(ToOwned::to_owned).collect();
        } else if let Some(fix) = line.trim().strip_prefix(release) {
            let [_, source, version, ..] = fix.split_whitespace().collect::<Vec<_>>()[..] else { continue };
            for name in names.iter().filter(|_| !version.starts_with('<')) {
                let by_cve = repairs.entry(source.into()).or_default();
                by_cve.entry(name.clone()).or_default().insert(version.into());
            }
        }
    }
    repairs
}

fn of_changelogs(text: &str) -> Repairs {
    let mut repairs = Repairs::new();
    for line in text.lines() {
        let entry: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let text = |value: &serde_json::Value| value.as_str().expect("text").to_owned();
        let affected = &entry["affected"][0];
        let fixed = text(&affected["ranges"][0]["events"][1]["fixed"]);
        let by_cve = repairs.entry(text(&affected["package"]["name"])).or_default();
        by_cve.entry(text(&entry["aliases"][0])).or_default().insert(fixed);
    }
    repairs
}

/// The pairs, the version that dpkg calls older first; none of those it calls equal.
fn older(pairs: &BTreeSet<(String, String)>) -> BTreeSet<(String, String)> {
    let script = r#"while read -r a b; do
        if dpkg --compare-versions "$a" lt "$b"; then echo "$a $b"
        elif dpkg --compare-versions "$a" gt "$b"; then echo "$b $a"; fi; done"#;
    let mut shell = Command::new("sh");
    let mut shell =
        shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("sh runs");
    let mut input = shell.stdin.take().expect("it is piped");
    let lines: String = pairs.iter().map(|(a, b)| format!("{a} {b}\n")).collect();
    let writer = std::thread::spawn(move || input.write_all(lines.as_bytes()));
    let output = shell.wait_with_output().expect("sh ends");
    writer.join().expect("the writer ends").expect("sh reads all");
    let text = String::from_utf8(output.stdout).expect("versions are text");
    text.lines().filter_map(|line| line.split_once(' ')).map(|(a, b)| (a.into(), b.into())).collect()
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
