//! What documents of each form say of a finding.
use image_records::{Package, Vulnerability};
use records::PackageType;
use sbom::Bom;
use vex::{Statement, Subject, Vex};

const DIGEST: &str = "sha256:5b0bcabd1ed22e9fb1310cf6c2dec7cdef19f0ad69efa1f392e94a4333501270";

/// CVE-2023-0464 of libssl3 3.0.9-1.
fn found() -> Vulnerability {
    let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
    serde_json::from_str(scan.lines().next().unwrap()).unwrap()
}

/// What a document says of the finding, in an image with this name.
fn heard(target: &str, document: &str) -> Option<String> {
    let mut bom = Bom::default();
    target.clone_into(&mut bom.list.target);
    bom.list.digest = Some(DIGEST.to_owned());
    Vex::parse(document.as_bytes()).unwrap().says(&Subject::of(&bom), &found()).and_then(Statement::waives)
}

fn openvex(statements: &str) -> String {
    format!(
        r#"{{"@context":"https://openvex.dev/ns/v0.2.0","timestamp":"2026-01-01T00:00:00Z","statements":[{statements}]}}"#
    )
}

fn said(statements: &str) -> Option<String> {
    said_of("registry.lan:5000/team/app:1.4", statements)
}

fn said_of(target: &str, statements: &str) -> Option<String> {
    heard(target, &openvex(statements))
}

fn statement(products: &str) -> String {
    format!(
        r#"{{"vulnerability":{{"name":"CVE-2023-0464"}},"products":[{products}],"status":"not_affected","justification":"vulnerable_code_not_present"}}"#
    )
}

#[test]
fn an_image_is_known_by_digest_by_repository_or_by_its_hash() {
    let encoded = DIGEST.replace(':', "%3A");
    let hash = &DIGEST[7..];
    for product in [
        format!(r#"{{"@id":"pkg:oci/app@{encoded}"}}"#),
        r#"{"@id":"pkg:oci/app?repository_url=registry.lan:5000/team/app"}"#.into(),
        r#"{"@id":"pkg:oci/app"}"#.into(),
        format!(r#"{{"@id":"our-app","hashes":{{"sha-256":"{hash}"}}}}"#),
        r#""registry.lan:5000/team/app:1.4""#.into(),
    ] {
        assert_eq!(
            said(&statement(&product)).as_deref(),
            Some("VEX: vulnerable_code_not_present"),
            "{product}"
        );
    }
    for product in [
        format!(r#"{{"@id":"pkg:oci/app@{}"}}"#, encoded.replace("5b0b", "0000")),
        r#"{"@id":"pkg:oci/app?repository_url=registry.lan:5000/other/app"}"#.into(),
        r#"{"@id":"pkg:oci/api"}"#.into(),
    ] {
        assert_eq!(said(&statement(&product)), None, "{product}");
    }
}

#[test]
fn an_image_of_several_platforms_has_the_digest_of_their_index_as_well() {
    let index = DIGEST.replace("5b0b", "0000");
    let target = format!("registry.lan:5000/team/app:1.4@{index}");
    for digest in [DIGEST, &index] {
        let product = format!(r#""pkg:oci/app@{}""#, digest.replace(':', "%3A"));
        assert!(said_of(&target, &statement(&product)).is_some(), "{product}");
        assert_eq!(said(&statement(&product)).is_some(), digest == DIGEST, "{product}");
    }
}

#[test]
fn an_image_has_the_same_name_with_its_transport() {
    let target = "docker://registry.lan:5000/team/app:1.4";
    for product in [
        r#""pkg:oci/app?repository_url=registry.lan:5000/team/app""#,
        r#""registry.lan:5000/team/app:1.4""#,
        r#""docker://registry.lan:5000/team/app:1.4""#,
    ] {
        assert!(said_of(target, &statement(product)).is_some(), "{product}");
    }
}

#[test]
fn what_is_said_of_a_part_holds_for_that_part_alone() {
    let part =
        |purl: &str| statement(&format!(r#"{{"@id":"pkg:oci/app","subcomponents":[{{"@id":"{purl}"}}]}}"#));
    assert!(said(&part("pkg:deb/debian/libssl3@3.0.9-1")).is_some());
    assert!(said(&part("pkg:deb/debian/libssl3")).is_some());
    assert!(said(&part("pkg:deb/debian/libssl3@3.0.9-2")).is_none());
    assert!(said(&part("pkg:deb/debian/curl")).is_none());
}

#[test]
fn a_package_may_be_the_product_itself() {
    assert!(said(&statement(r#"{"@id":"pkg:deb/debian/libssl3?distro=debian-12"}"#)).is_some());
    assert!(said(&statement(r#"{"@id":"pkg:deb/debian/libssl3?distro=debian-11"}"#)).is_none());
}

#[test]
fn the_newest_word_counts() {
    let old = r#"{"vulnerability":"cve-2023-0464","products":["pkg:oci/app"],"status":"affected","timestamp":"2026-02-01T00:00:00Z"}"#;
    assert!(said(&format!("{old},{}", statement("\"pkg:oci/app\""))).is_none());
    // As vexctl writes it.
    let offset = old.replace("T00:00:00Z", "T18:02:03.647787998-06:00");
    assert!(said(&format!("{offset},{}", statement("\"pkg:oci/app\""))).is_none());
    let new = old.replace("2026-02", "2025-02");
    assert!(said(&format!("{},{new}", statement("\"pkg:oci/app\""))).is_some());
}

#[test]
fn docker_hub_has_several_names() {
    let hub = "index.docker.io/team/app";
    for target in ["docker.io/team/app:1", "team/app:1", "index.docker.io/team/app:1"] {
        let encoded = hub.replace('/', "%2F");
        for product in [
            format!(r#""pkg:oci/app?repository_url={encoded}""#),
            r#""pkg:oci/app?repository_url=docker.io/team""#.into(),
            r#""pkg:docker/team/app@1""#.into(),
            r#""team/app""#.into(),
        ] {
            assert!(said_of(target, &statement(&product)).is_some(), "{target} {product}");
        }
        for product in [
            r#""pkg:docker/team/app@2""#,
            r#""pkg:oci/app?repository_url=ghcr.io/team/app""#,
            r#""team/app:2""#,
        ] {
            assert!(said_of(target, &statement(product)).is_none(), "{target} {product}");
        }
    }
}

/// A program in the image, and a module that is in it or somewhere else.
#[test]
fn what_is_said_of_a_program_holds_for_its_own_parts() {
    let module = |name: &str, place: &str| {
        let mut package = Package::new(PackageType::Golang, name, "v1.2.0", place);
        package.purl = format!("pkg:golang/{name}@v1.2.0");
        package
    };
    let waived = |program: &str, places: &[&str]| {
        let bom = Bom { packages: vec![module(program, "usr/bin/shop")], ..Bom::default() };
        let mut found = found();
        found.package = module("example.org/Parser", places[0]);
        found.locations = places.iter().map(|place| (*place).to_owned()).collect();
        let product = r#"{"@id":"pkg:golang/example.org/shop","subcomponents":[{"@id":"pkg:golang/example.org/parser@1.2.0"}]}"#;
        let vex = Vex::parse(openvex(&statement(product)).as_bytes()).unwrap();
        vex.says(&Subject::of(&bom), &found).is_some()
    };
    assert!(waived("example.org/shop", &["usr/bin/shop"]));
    assert!(!waived("example.org/till", &["usr/bin/shop"]));
    assert!(!waived("example.org/shop", &["usr/bin/shop", "usr/bin/other"]), "another program has it too");
}

#[test]
fn a_release_is_the_same_by_its_code_name() {
    assert!(said(&statement(r#""pkg:deb/debian/libssl3?distro=bookworm""#)).is_some());
    assert!(said(&statement(r#""pkg:deb/debian/openssl?arch=source&distro=bookworm""#)).is_some());
    assert!(said(&statement(r#""pkg:deb/debian/libssl3?distro=trixie""#)).is_none());
}

/// With a URL without a version, below a branch that has one.
fn csaf(status: &str, category: &str, version: &str) -> String {
    format!(
        r#"{{"document":{{"category":"csaf_vex","csaf_version":"2.0","tracking":{{"current_release_date":"2026-01-01T00:00:00Z"}}}},
        "product_tree":{{"branches":[{{"category":"product_name","name":"libssl3","branches":[{{"category":"{category}","name":"{version}",
          "product":{{"name":"libssl3","product_id":"P","product_identification_helper":{{"purl":"pkg:deb/debian/libssl3"}}}}}}]}}]}},
        "vulnerabilities":[{{"cve":"CVE-2023-0464","product_status":{{"{status}":["P"]}},"flags":[{{"label":"component_not_present","product_ids":["P"]}}]}}]}}"#
    )
}

#[test]
fn csaf_speaks_of_the_versions_in_its_tree() {
    let heard = |document: String| heard("app", &document);
    let own = found().package.version;
    assert_eq!(
        heard(csaf("known_not_affected", "product_version", &own)).as_deref(),
        Some("VEX: component_not_present")
    );
    assert_eq!(heard(csaf("fixed", "product_version", &own)).as_deref(), Some("VEX: fixed"));
    assert_eq!(heard(csaf("known_affected", "product_version", &own)), None);
    assert_eq!(heard(csaf("known_not_affected", "product_version", "1")), None);
    assert_eq!(heard(csaf("known_not_affected", "product_version_range", "vers:deb/<1")), None);
}

#[test]
fn csaf_speaks_of_a_part_of_an_image() {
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
    assert!(heard("registry.lan/team/app:1", &document("app")).is_some());
    assert!(heard("registry.lan/team/app:1", &document("api")).is_none());
}

#[test]
fn cyclonedx_speaks_of_its_components_and_of_those_elsewhere() {
    let purl = found().package.purl;
    let document = |state: &str, reference: &str, versions: &str| {
        format!(
            r#"{{"bomFormat":"CycloneDX","components":[{{"bom-ref":"ssl","name":"libssl3","purl":"{purl}"}}],
            "vulnerabilities":[{{"id":"CVE-2023-0464","analysis":{{"state":"{state}","detail":"not called"}},
              "affects":[{{"ref":"{reference}","versions":[{versions}]}}]}}]}}"#
        )
    };
    let encoded = purl.replace('%', "%25").replace(':', "%3A").replace('@', "%40");
    for reference in ["ssl".to_owned(), purl.clone(), format!("urn:cdx:1/1#{encoded}")] {
        let harmless = heard("app", &document("not_affected", &reference, ""));
        assert_eq!(harmless.as_deref(), Some("VEX: not called"), "{reference}");
        assert_eq!(heard("app", &document("exploitable", &reference, "")), None);
    }
    let well = r#"{"version":"9","status":"unaffected"}"#;
    assert_eq!(heard("app", &document("not_affected", "ssl", well)), None, "another version");
    assert_eq!(heard("app", &document("not_affected", "zlib", "")), None);
}

#[test]
fn cyclonedx_says_the_same_as_xml() {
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
    assert_eq!(heard("app", &document("not_affected")).as_deref(), Some("VEX: not called"));
    assert_eq!(heard("app", &document("exploitable")), None);
    let cut = &document("resolved")[..400];
    assert!(Vex::parse(cut.as_bytes()).unwrap_err().to_string().starts_with("invalid XML"));
}

#[test]
fn csaf_may_give_the_reason_for_a_group_of_products() {
    let document = csaf("known_not_affected", "product_version", &found().package.version);
    let grouped = document
        .replace(
            r#""product_tree":{"#,
            r#""product_tree":{"product_groups":[{"group_id":"G","product_ids":["P"]}],"#,
        )
        .replace(r#"present","product_ids":["P"]"#, r#"present","group_ids":["G"]"#);
    assert_eq!(heard("app", &grouped).as_deref(), Some("VEX: component_not_present"));
}

#[test]
fn another_document_is_refused_by_its_name() {
    let error = |text: &str| Vex::parse(text.as_bytes()).unwrap_err().to_string();
    assert_eq!(error("{}"), "neither OpenVEX nor CSAF nor CycloneDX");
    assert!(error("<bom/>").starts_with("this is XML; expected OpenVEX"));
    assert!(error(r#"{"bomFormat":"CycloneDX","components":[]}"#).contains("without `vulnerabilities`"));
}
