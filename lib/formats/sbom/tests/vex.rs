//! Tests how OpenVEX, CSAF and `CycloneDX` statements match a finding.
use delivery_records::{Package, PackageType, Vulnerability};
use sbom::Bom;
use sbom::vex::{ScannedImage, Statement, Vex};

const DIGEST: &str = "sha256:5b0bcabd1ed22e9fb1310cf6c2dec7cdef19f0ad69efa1f392e94a4333501270";

/// Returns the fixture finding: CVE-2023-0464 in libssl3 3.0.9-1.
fn sample_finding() -> Vulnerability {
    let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
    serde_json::from_str(scan.lines().next().unwrap()).unwrap()
}

/// Returns the reason with which `document` waives the sample finding in the image `target`, if it does.
fn waiver_reason(target: &str, document: &str) -> Option<String> {
    let mut bom = Bom::default();
    target.clone_into(&mut bom.list.target);
    bom.list.digest = Some(DIGEST.to_owned());
    Vex::parse(document.as_bytes())
        .unwrap()
        .statement_for(&ScannedImage::new(&bom), &sample_finding())
        .and_then(Statement::waiver_reason)
}

fn openvex(statements: &str) -> String {
    format!(
        r#"{{"@context":"https://openvex.dev/ns/v0.2.0","timestamp":"2026-01-01T00:00:00Z","statements":[{statements}]}}"#
    )
}

fn openvex_reason(statements: &str) -> Option<String> {
    openvex_reason_for("registry.lan:5000/team/app:1.4", statements)
}

fn openvex_reason_for(target: &str, statements: &str) -> Option<String> {
    waiver_reason(target, &openvex(statements))
}

fn statement(products: &str) -> String {
    format!(
        r#"{{"vulnerability":{{"name":"CVE-2023-0464"}},"products":[{products}],"status":"not_affected","justification":"vulnerable_code_not_present"}}"#
    )
}

#[test]
fn matches_an_image_by_digest_repository_or_hash() {
    let encoded_digest = DIGEST.replace(':', "%3A");
    let hash = &DIGEST[7..];
    for product in [
        format!(r#"{{"@id":"pkg:oci/app@{encoded_digest}"}}"#),
        r#"{"@id":"pkg:oci/app?repository_url=registry.lan:5000/team/app"}"#.into(),
        r#"{"@id":"pkg:oci/app"}"#.into(),
        format!(r#"{{"@id":"our-app","hashes":{{"sha-256":"{hash}"}}}}"#),
        r#""registry.lan:5000/team/app:1.4""#.into(),
    ] {
        assert_eq!(
            openvex_reason(&statement(&product)).as_deref(),
            Some("VEX: vulnerable_code_not_present"),
            "{product}"
        );
    }

    for product in [
        format!(r#"{{"@id":"pkg:oci/app@{}"}}"#, encoded_digest.replace("5b0b", "0000")),
        r#"{"@id":"pkg:oci/app?repository_url=registry.lan:5000/other/app"}"#.into(),
        r#"{"@id":"pkg:oci/api"}"#.into(),
    ] {
        assert_eq!(openvex_reason(&statement(&product)), None, "{product}");
    }
}

#[test]
fn matches_a_multi_platform_image_by_its_index_digest() {
    let index = DIGEST.replace("5b0b", "0000");
    let target = format!("registry.lan:5000/team/app:1.4@{index}");
    for digest in [DIGEST, &index] {
        let product = format!(r#""pkg:oci/app@{}""#, digest.replace(':', "%3A"));
        assert!(openvex_reason_for(&target, &statement(&product)).is_some(), "{product}");
        assert_eq!(openvex_reason(&statement(&product)).is_some(), digest == DIGEST, "{product}");
    }
}

#[test]
fn ignores_the_transport_prefix_of_an_image_name() {
    let target = "docker://registry.lan:5000/team/app:1.4";
    for product in [
        r#""pkg:oci/app?repository_url=registry.lan:5000/team/app""#,
        r#""registry.lan:5000/team/app:1.4""#,
        r#""docker://registry.lan:5000/team/app:1.4""#,
    ] {
        assert!(openvex_reason_for(target, &statement(product)).is_some(), "{product}");
    }
}

#[test]
fn a_subcomponent_statement_applies_only_to_that_subcomponent() {
    let with_subcomponent =
        |purl: &str| statement(&format!(r#"{{"@id":"pkg:oci/app","subcomponents":[{{"@id":"{purl}"}}]}}"#));
    assert!(openvex_reason(&with_subcomponent("pkg:deb/debian/libssl3@3.0.9-1")).is_some());
    assert!(openvex_reason(&with_subcomponent("pkg:deb/debian/libssl3")).is_some());
    assert!(openvex_reason(&with_subcomponent("pkg:deb/debian/libssl3@3.0.9-2")).is_none());
    assert!(openvex_reason(&with_subcomponent("pkg:deb/debian/curl")).is_none());
}

#[test]
fn matches_a_package_listed_as_the_product() {
    assert!(openvex_reason(&statement(r#"{"@id":"pkg:deb/debian/libssl3?distro=debian-12"}"#)).is_some());
    assert!(openvex_reason(&statement(r#"{"@id":"pkg:deb/debian/libssl3?distro=debian-11"}"#)).is_none());
}

#[test]
fn the_newest_statement_wins() {
    let newer_statement = r#"{"vulnerability":"cve-2023-0464","products":["pkg:oci/app"],"status":"affected","timestamp":"2026-02-01T00:00:00Z"}"#;
    assert!(openvex_reason(&format!("{newer_statement},{}", statement("\"pkg:oci/app\""))).is_none());
    // The timestamp format of vexctl.
    let with_offset = newer_statement.replace("T00:00:00Z", "T18:02:03.647787998-06:00");
    assert!(openvex_reason(&format!("{with_offset},{}", statement("\"pkg:oci/app\""))).is_none());
    let older_statement = newer_statement.replace("2026-02", "2025-02");
    assert!(openvex_reason(&format!("{},{older_statement}", statement("\"pkg:oci/app\""))).is_some());
}

#[test]
fn matches_all_spellings_of_docker_hub() {
    let hub = "index.docker.io/team/app";
    for target in ["docker.io/team/app:1", "team/app:1", "index.docker.io/team/app:1"] {
        let encoded_repository = hub.replace('/', "%2F");
        for product in [
            format!(r#""pkg:oci/app?repository_url={encoded_repository}""#),
            r#""pkg:oci/app?repository_url=docker.io/team""#.into(),
            r#""pkg:docker/team/app@1""#.into(),
            r#""team/app""#.into(),
        ] {
            assert!(openvex_reason_for(target, &statement(&product)).is_some(), "{target} {product}");
        }

        for product in [
            r#""pkg:docker/team/app@2""#,
            r#""pkg:oci/app?repository_url=ghcr.io/team/app""#,
            r#""team/app:2""#,
        ] {
            assert!(openvex_reason_for(target, &statement(product)).is_none(), "{target} {product}");
        }
    }
}

/// The image has a Go binary, and the vulnerable module is either in that binary or in another one too.
#[test]
fn a_statement_about_a_binary_covers_only_its_embedded_modules() {
    let module = |name: &str, location: &str| {
        let mut package = Package::new(PackageType::Golang, name, "v1.2.0", location);
        package.purl = format!("pkg:golang/{name}@v1.2.0");
        package
    };
    let is_waived = |program: &str, locations: &[&str]| {
        let bom = Bom { packages: vec![module(program, "usr/bin/shop")], ..Bom::default() };
        let mut finding = sample_finding();
        finding.package = module("example.org/Parser", locations[0]);
        finding.locations = locations.iter().map(|location| (*location).to_owned()).collect();
        let product = r#"{"@id":"pkg:golang/example.org/shop","subcomponents":[{"@id":"pkg:golang/example.org/parser@1.2.0"}]}"#;
        let vex = Vex::parse(openvex(&statement(product)).as_bytes()).unwrap();
        vex.statement_for(&ScannedImage::new(&bom), &finding).is_some()
    };
    assert!(is_waived("example.org/shop", &["usr/bin/shop"]));
    assert!(!is_waived("example.org/till", &["usr/bin/shop"]));
    assert!(!is_waived("example.org/shop", &["usr/bin/shop", "usr/bin/other"]), "another program has it too");
}

#[test]
fn matches_a_release_by_its_code_name() {
    assert!(openvex_reason(&statement(r#""pkg:deb/debian/libssl3?distro=bookworm""#)).is_some());
    assert!(openvex_reason(&statement(r#""pkg:deb/debian/openssl?arch=source&distro=bookworm""#)).is_some());
    assert!(openvex_reason(&statement(r#""pkg:deb/debian/libssl3?distro=trixie""#)).is_none());
}

/// Builds a CSAF document whose product has an unversioned URL below a version branch.
fn csaf(status: &str, category: &str, version: &str) -> String {
    format!(
        r#"{{"document":{{"category":"csaf_vex","csaf_version":"2.0","tracking":{{"current_release_date":"2026-01-01T00:00:00Z"}}}},
        "product_tree":{{"branches":[{{"category":"product_name","name":"libssl3","branches":[{{"category":"{category}","name":"{version}",
          "product":{{"name":"libssl3","product_id":"P","product_identification_helper":{{"purl":"pkg:deb/debian/libssl3"}}}}}}]}}]}},
        "vulnerabilities":[{{"cve":"CVE-2023-0464","product_status":{{"{status}":["P"]}},"flags":[{{"label":"component_not_present","product_ids":["P"]}}]}}]}}"#
    )
}

#[test]
fn csaf_takes_versions_from_the_product_tree() {
    let reason = |document: String| waiver_reason("app", &document);
    let version = sample_finding().package.version;
    assert_eq!(
        reason(csaf("known_not_affected", "product_version", &version)).as_deref(),
        Some("VEX: component_not_present")
    );
    assert_eq!(reason(csaf("fixed", "product_version", &version)).as_deref(), Some("VEX: fixed"));
    assert_eq!(reason(csaf("known_affected", "product_version", &version)), None);
    assert_eq!(reason(csaf("known_not_affected", "product_version", "1")), None);
    assert_eq!(reason(csaf("known_not_affected", "product_version_range", "vers:deb/<1")), None);
}

#[test]
fn csaf_matches_a_component_of_an_image() {
    let document = |image: &str| {
        format!(
            r#"{{"document":{{"csaf_version":"2.0"}},"product_tree":{{"full_product_names":[
              {{"product_id":"image","product_identification_helper":{{"purl":"pkg:oci/{image}"}}}},
              {{"product_id":"ssl","product_identification_helper":{{"purl":"pkg:deb/debian/libssl3"}}}}],
            "relationships":[{{"category":"default_component_of","product_reference":"ssl","relates_to_product_reference":"image",
              "full_product_name":{{"product_id":"both"}}}}]}},
            "vulnerabilities":[{{"cve":"CVE-2023-0464","product_status":{{"known_not_affected":["both"]}}}}]}}"#
        )
    };
    assert!(waiver_reason("registry.lan/team/app:1", &document("app")).is_some());
    assert!(waiver_reason("registry.lan/team/app:1", &document("api")).is_none());
}

#[test]
fn cyclonedx_resolves_local_and_external_references() {
    let purl = sample_finding().package.purl;
    let document = |state: &str, reference: &str, versions: &str| {
        format!(
            r#"{{"bomFormat":"CycloneDX","components":[{{"bom-ref":"ssl","name":"libssl3","purl":"{purl}"}}],
            "vulnerabilities":[{{"id":"CVE-2023-0464","analysis":{{"state":"{state}","detail":"not called"}},
              "affects":[{{"ref":"{reference}","versions":[{versions}]}}]}}]}}"#
        )
    };

    let encoded_purl = purl.replace('%', "%25").replace(':', "%3A").replace('@', "%40");
    for reference in ["ssl".to_owned(), purl.clone(), format!("urn:cdx:1/1#{encoded_purl}")] {
        let reason = waiver_reason("app", &document("not_affected", &reference, ""));
        assert_eq!(reason.as_deref(), Some("VEX: not called"), "{reference}");
        assert_eq!(waiver_reason("app", &document("exploitable", &reference, "")), None);
    }

    let unaffected_version = r#"{"version":"9","status":"unaffected"}"#;
    assert_eq!(
        waiver_reason("app", &document("not_affected", "ssl", unaffected_version)),
        None,
        "another version"
    );
    assert_eq!(waiver_reason("app", &document("not_affected", "zlib", "")), None);
}

#[test]
fn parses_cyclonedx_xml() {
    let document = |state: &str| {
        format!(
            r#"<?xml version="1.0"?><c:bom xmlns:c="http://cyclonedx.org/schema/bom/1.5" version="1">
            <c:metadata><c:timestamp>2026-01-01T00:00:00Z</c:timestamp></c:metadata>
            <c:components><c:component type="library" bom-ref="ssl"><c:name>libssl3</c:name><c:purl>pkg:deb/debian/libssl3</c:purl></c:component></c:components>
            <c:vulnerabilities><c:vulnerability><c:id>GHSA-x</c:id>
              <c:references><c:reference><c:id>CVE-2023-0464</c:id></c:reference></c:references>
              <c:analysis><c:state>{state}</c:state><c:detail>not called</c:detail></c:analysis>
              <c:affects><c:target><c:ref>ssl</c:ref></c:target></c:affects></c:vulnerability></c:vulnerabilities></c:bom>"#
        )
    };
    assert_eq!(waiver_reason("app", &document("not_affected")).as_deref(), Some("VEX: not called"));
    assert_eq!(waiver_reason("app", &document("exploitable")), None);
    let truncated_xml = &document("resolved")[..400];
    assert!(Vex::parse(truncated_xml.as_bytes()).unwrap_err().to_string().starts_with("invalid XML"));
}

#[test]
fn csaf_applies_a_reason_given_for_a_product_group() {
    let document = csaf("known_not_affected", "product_version", &sample_finding().package.version);
    let grouped_document = document
        .replace(
            r#""product_tree":{"#,
            r#""product_tree":{"product_groups":[{"group_id":"G","product_ids":["P"]}],"#,
        )
        .replace(r#"present","product_ids":["P"]"#, r#"present","group_ids":["G"]"#);
    assert_eq!(waiver_reason("app", &grouped_document).as_deref(), Some("VEX: component_not_present"));
}

#[test]
fn rejects_unsupported_formats_by_name() {
    let error = |text: &str| Vex::parse(text.as_bytes()).unwrap_err().to_string();
    assert_eq!(error("{}"), "neither OpenVEX nor CSAF nor CycloneDX");
    assert!(error("<bom/>").starts_with("this is XML; expected OpenVEX"));
    assert!(error(r#"{"bomFormat":"CycloneDX","components":[]}"#).contains("without `vulnerabilities`"));
}
