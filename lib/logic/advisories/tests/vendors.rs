//! Tests of the distributions' own feed formats, and of the choice among a release's build lines.

use advisories::feed::{self, EntryContent, FeedEntry};
use advisories::{Builder, Database};
use delivery_records::{Package, PackageType, VulnerabilityFeed};
use records::Severity;

struct Fixture {
    database: Database,
    _dir: tempfile::TempDir,
}

impl Fixture {
    fn new(entries: Vec<FeedEntry>, mut builder: Builder) -> Self {
        builder.start_feed(
            VulnerabilityFeed { name: "feed".into(), date: None, sha256: String::new(), records: 0 },
            false,
        );

        for entry in entries {
            if let EntryContent::Advisory(advisory) = entry.content {
                builder.add(*advisory).expect("the entry is valid");
            }
        }

        let dir = tempfile::tempdir().expect("the directory is created");
        let path = dir.path().join("v.db");
        std::fs::write(&path, builder.build().bytes).expect("the database is written");
        Self { database: Database::open(&path).expect("the database is valid"), _dir: dir }
    }

    /// Returns the ID and severity of each finding for an RPM of this module stream, or of none.
    fn scan(&self, distro: &str, name: &str, version: &str, stream: &str) -> Vec<(String, Severity)> {
        let kind = if distro.starts_with("alpine") { PackageType::Apk } else { PackageType::Rpm };
        let mut package = Package::new(kind, name, version, "");
        package.distro = Some(distro.to_owned());
        package.purl = format!("pkg:rpm/{name}?rpmmod={stream}");
        let hits = self.database.find_vulnerabilities(&package).expect("the database is valid");
        hits.into_iter().map(|hit| (hit.id, hit.severity)).collect()
    }
}

fn only(id: &str, severity: Severity) -> [(String, Severity); 1] {
    [(id.to_owned(), severity)]
}

#[test]
fn an_rpm_is_compared_only_with_fixes_of_its_own_stream() {
    let entries = [
        ("CVE-1", "php", "8.0.30-3.el9_6"),
        ("CVE-2", "php:8.3", "8.3.19-1.module_el9.6.0+166+f262c21c"),
        ("CVE-4", "web-tools", "7.4.1-1.module_el9.6.0+9+ca6bd7c2"),
        ("CVE-3", "php:8.1", "8.1.14-1.module_el9.2.0+24+ca6bd7c2"),
    ]
    .map(|(id, title, fixed)| {
        let entry = serde_json::json!({"id": id, "summary": format!("Low: {title} security update"), "affected": [{
            "package": {"ecosystem": "AlmaLinux:9", "name": "php"},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fixed}]}]}]});
        feed::parse_osv_json(entry.to_string().as_bytes()).unwrap()
    });

    let fixture = Fixture::new(entries.into(), Builder::default());
    for (version, stream, expected) in [
        ("8.0.30-3.el9_6", "", None),
        ("8.0.30-1.el9_2", "", Some("CVE-1")),
        ("8.3.12-1.module_el9.6.0+150+0a1b2c3d", "php:8.3:906:0a", Some("CVE-2")),
        ("8.2.28-1.module_el9.6.0+150+0a1b2c3d", "php:8.2:906:0a", None),
        ("8.2.28-1.module_el9.6.0+150+0a1b2c3d", "", None),
        ("7.2.0-1.module_el9.1.0+1+0a1b2c3d", "web-tools:3.0:901:0a", None),
        ("7.2.0-1.module_el9.1.0+1+0a1b2c3d", "web-tools:rolling:901:0a", Some("CVE-4")),
        ("8.1.8-1.module_el9.1.0+15+0a1b2c3d", "", Some("CVE-3")),
    ] {
        let hits = fixture.scan("almalinux-9.6", "php", version, stream);
        assert_eq!(
            hits.iter().map(|(id, _)| id.as_str()).collect::<Vec<_>>(),
            expected.as_slice(),
            "{version}"
        );
    }
}

#[test]
fn reads_amazon_advisories_with_their_epoch_and_kernel_series() {
    let text = r#"<updates><update type="security"><id>ALAS2023-2026-1</id><issued date="2026-01-02 03:04"/>
      <severity>Important</severity><references><reference id="CVE-2026-1" type="cve"/></references><pkglist><collection>
      <package name="libtls" epoch="1" version="3.2.2" release="1.amzn2023.0.2"/>
      <package name="kernel-headers" epoch="0" version="6.12.5" release="1.amzn2023"/>
      </collection></pkglist></update><update type="bugfix"/></updates>"#;

    let mut entries = Vec::new();
    feed::parse_updateinfo(text, |_, entry| entries.push(entry.unwrap())).unwrap();
    let fixture = Fixture::new(entries, Builder::default());
    let scan = |name, version| fixture.scan("amzn-2023", name, version, "");
    assert_eq!(scan("libtls", "1:3.2.2-1.amzn2023.0.1"), only("CVE-2026-1", Severity::High));
    assert_eq!(scan("libtls", "1:3.2.2-1.amzn2023.0.2"), []);
    assert_eq!(scan("kernel-headers", "6.12.4-1.amzn2023").len(), 1);
    assert_eq!(scan("kernel-headers", "6.1.150-1.amzn2023"), []);
    assert!(feed::parse_updateinfo(&text[..200], |_, _| ()).is_err());
}

#[test]
fn reads_oracle_errata_by_release_stream_flavor_and_architecture() {
    let text = r#"<oval_definitions><definitions><definition id="oval:com.oracle.elsa:def:1"><metadata>
      <title>ELSA-2026-1: update (MODERATE)</title><reference ref_id="CVE-2026-1"/>
      <advisory><severity>MODERATE</severity><issued date="2026-01-02"/></advisory></metadata>
      <criteria><criterion comment="Oracle Linux 9 is installed"/>
        <criteria><criterion comment="log is earlier than 0:8.2-57.0.4.el9"/></criteria>
        <criteria><criterion comment="log is earlier than 0:8.2-57.0.1.el9"/></criteria>
        <criteria><criterion comment="libc is earlier than 2:2.34-9.ksplice1.el9"/></criteria>
        <criteria><criterion comment="Module db:rolling is enabled"/>
          <criteria><criterion comment="db is earlier than 0:15.6-1.module+el9.3.0+9"/></criteria></criteria>
      </criteria></definition></definitions></oval_definitions>"#;

    let mut entries = Vec::new();
    feed::parse_oval(text, |_, entry| entries.push(entry.unwrap())).unwrap();
    let fixture = Fixture::new(entries, Builder::default());
    assert_eq!(fixture.scan("ol-9.4", "log", "8.2-56.el9", ""), only("CVE-2026-1", Severity::Medium));

    for (name, version, stream, count) in [
        ("log", "8.2-57.0.1.el9", "", 0),
        ("libc", "2.34-9.el9", "", 0),
        ("libc", "2:2.34-8.ksplice1.el9", "", 1),
        ("db", "15.5-1.module+el9.2.0+1", "db:rolling:1:a", 1),
        ("db", "15.5-1.module+el9.2.0+1", "db:stable:1:a", 0),
    ] {
        assert_eq!(fixture.scan("ol-9.4", name, version, stream).len(), count, "{version} {stream}");
    }
    assert!(feed::parse_oval(&text[..text.len() - 5], |_, _| ()).is_err());
}

#[test]
fn reads_fixed_unfixed_and_inapplicable_definitions_of_azure_linux() {
    let count = |patchable: &str, operation: &str, version: &str| {
        let text = format!(
            r#"<oval_definitions><definition id="oval:com.microsoft.azurelinux:def:1">
          <reference ref_id="CVE-2026-1"/><patchable>{patchable}</patchable><criterion test_ref="t"/></definition>
          <test id="t"><object object_ref="o"/><state state_ref="s"/></test><object id="o"><name>curl</name></object>
          <state id="s"><evr operation="{operation}">0:8.8.0-2.azl3</evr></state></oval_definitions>"#
        );
        let mut entries = Vec::new();
        feed::parse_oval(&text, |_, entry| entries.push(entry.unwrap())).unwrap();
        Fixture::new(entries, Builder::default()).scan("azurelinux-3.0", "curl", version, "").len()
    };
    assert_eq!(count("true", "less than", "8.8.0-1.azl3"), 1);
    assert_eq!(count("true", "less than", "8.8.0-2.azl3"), 0);
    assert_eq!(count("false", "less than or equal", "8.8.0-2.azl3"), 1);
    assert_eq!(count("Not Applicable", "less than", "8.8.0-1.azl3"), 0);
}

#[test]
fn reads_photon_metadata_and_reports_an_invalid_element() {
    let json = br#"[{"cve_id":"CVE-1","pkg":"curl","cve_score":9.8,"res_ver":"8.1-4.ph5","status":"Fixed"},
        {"cve_id":"CVE-2","pkg":"curl","cve_score":null,"res_ver":"NA","status":"Not Affected"}, {"cve_id":"CVE-3"}]"#;
    let mut entries = Vec::new();
    let mut invalid_ids = Vec::new();
    feed::parse_photon(json, |id, entry| match entry {
        Ok(entry) => entries.push(entry),
        Err(_) => invalid_ids.push(id.to_owned()),
    })
    .unwrap();

    assert_eq!(invalid_ids, ["CVE-3"]);
    let fixture = Fixture::new(entries, Builder::default());
    assert_eq!(fixture.scan("photon-5.0", "curl", "8.1-3.ph5", ""), only("CVE-1", Severity::Critical));
    assert_eq!(fixture.scan("photon-5.0", "curl", "8.1-4.ph5", ""), []);
}

#[test]
fn alpine_edge_is_matched_with_its_own_list_and_rated_by_nvd() {
    let secdb = br#"{"distroversion":"edge","packages":[{"pkg":{"name":"musl","secfixes":{"1.2.5-r10":["CVE-1"]}}}]}"#;
    let nvd = br#"{"vulnerabilities":[{"cve":{"id":"CVE-1","metrics":{
        "cvssMetricV2":[{"type":"Primary","cvssData":{"vectorString":"AV:N/AC:M/Au:N/C:N/I:P/A:N"}}],
        "cvssMetricV31":[{"type":"Secondary","cvssData":{"vectorString":"CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:H/A:H"}},
                         {"type":"Primary","cvssData":{"vectorString":"CVSS:3.1/AV:L/AC:H/PR:L/UI:N/S:U/C:H/I:H/A:H"}}]}}}]}"#;
    let mut builder = Builder::default();
    feed::parse_nvd(nvd, |cve, vector| builder.set_fallback_vector(cve, vector)).unwrap();

    let fixture = Fixture::new(feed::parse_secdb_json(secdb).unwrap(), builder);
    assert_eq!(
        fixture.scan("alpine-3.24.0_alpha20251224", "musl", "1.2.5-r9", ""),
        only("CVE-1", Severity::High)
    );
    assert_eq!(fixture.scan("alpine-3.24.0", "musl", "1.2.5-r9", ""), []);
}
