//! Tests that every supported SBOM format yields the same packages.

use data_encoding::BASE64;
use sbom::{Bom, read};

const SPDX_DOCUMENT: &str = r#"{"spdxVersion":"SPDX-2.3","name":"till","packages":[
    {"SPDXID":"SPDXRef-till","name":"till","versionInfo":null},
    {"SPDXID":"SPDXRef-1","name":"jinja2","versionInfo":3.1,"filesAnalyzed":"false","externalRefs":[
      {"referenceCategory":"PACKAGE-MANAGER","referenceType":"purl","referenceLocator":"pkg:pypi/jinja2@3.1.2"}]}],
    "relationships":[{"spdxElementId":"SPDXRef-DOCUMENT","relationshipType":"DESCRIBES","relatedSpdxElement":"SPDXRef-till"}]}"#;

/// Returns the package URLs of a document, and asserts that no entry was unreadable.
fn urls(document: &str) -> Vec<String> {
    let bom = read(document.as_bytes()).unwrap_or_else(|error| panic!("{error}: {document}"));
    assert!(bom.list.unread.is_empty(), "{:?}", bom.list.unread);
    bom.packages.into_iter().map(|package| package.purl).collect()
}

fn unread_locations(bom: &Bom) -> Vec<&str> {
    bom.list.unread.iter().map(|unread| unread.location.as_str()).collect()
}

#[test]
fn every_format_yields_the_same_package() {
    let envelope = format!(
        r#"{{"payloadType":"application/vnd.in-toto+json","signatures":[],"payload":"{}"}}"#,
        BASE64.encode(
            format!(r#"{{"_type":"https://in-toto.io/Statement/v1","predicate":{SPDX_DOCUMENT}}}"#)
                .as_bytes()
        )
    );
    for document in [
        SPDX_DOCUMENT,
        &format!(r#"{{"sbom":{SPDX_DOCUMENT}}}"#),
        &envelope,
        &format!(
            r#"{{"mediaType":"application/vnd.dev.sigstore.bundle.v0.3+json","dsseEnvelope":{envelope}}}"#
        ),
        // Output of `cosign download attestation`, including an attestation that is not an SBOM.
        &format!(
            "{{\"_type\":\"https://in-toto.io/Statement/v0.1\",\"predicate\":{{\"buildType\":\"x\"}}}}\n{envelope}\n"
        ),
        r#"{"@context":"https://spdx.org/rdf/3.0.1/spdx-context.jsonld","@graph":[
            {"type":"SpdxDocument","name":"till","rootElement":["a"]},{"type":"software_Package","spdxId":"a","name":"till"},
            {"type":"software_Package","spdxId":"b","name":"jinja2","software_packageVersion":"3.1.2","software_packageUrl":"pkg:pypi/jinja2@3.1.2"}]}"#,
        r#"{"artifacts":[{"name":"jinja2","version":"3.1.2","type":"python","purl":"pkg:pypi/jinja2@3.1.2","locations":[{"path":"/a"}]},
            {"name":"actions/checkout","version":"v4","type":"github-action","purl":"pkg:github/actions/checkout@v4"}],"descriptor":{"name":"syft"}}"#,
        "# made by hand\nSPDXVersion: SPDX-2.2\nDocumentName: till\nRelationship: SPDXRef-DOCUMENT DESCRIBES SPDXRef-till\n\
         PackageName: till\nSPDXID: SPDXRef-till\nPackageName: jinja2\nSPDXID: SPDXRef-1\nPackageVersion: 3.1.2\n\
         PackageComment: <text>two\nPackageName: lines</text>\n\
         ExternalRef: PACKAGE-MANAGER purl pkg:pypi/jinja2@3.1.2\nFileName: ./a\nSPDXID: SPDXRef-2\n",
        r#"<b:bom xmlns:b="http://cyclonedx.org/schema/bom/1.2"><b:metadata><b:component type="application"><b:name>till</b:name></b:component></b:metadata>
            <b:components><b:component type="framework"><b:name>jinja2</b:name><b:version>3.1.2</b:version><b:purl>pkg:pypi/jinja2@3.1.2</b:purl></b:component></b:components></b:bom>"#,
    ] {
        assert_eq!(urls(document), ["pkg:pypi/jinja2@3.1.2"], "{document}");
    }
}

#[test]
fn rejects_unsupported_formats_by_name() {
    for (document, name) in [
        ("<rdf:RDF xmlns:rdf='a' xmlns='http://spdx.org/rdf/terms#'/>", "SPDX as RDF"),
        (r#"{"SchemaVersion":2,"ArtifactName":"a","Results":[]}"#, "Trivy's own JSON"),
        (r#"{"matches":[],"descriptor":{}}"#, "Grype's own JSON"),
        ("spdxVersion: SPDX-2.3\nname: a\n", "YAML"),
        ("hello\n", "not a list of packages"),
        ("\n", "it is empty"),
        (r#"{"_type":"https://in-toto.io/Statement/v1","predicate":{"buildDefinition":{}}}"#, "provenance"),
    ] {
        let error = read(document.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn uses_registry_references_and_reports_packages_without_a_url() {
    let package = |id: &str, extra_fields: &str| {
        format!(r#"{{"SPDXID":"{id}","name":"{id}","versionInfo":"1.2"{extra_fields}}}"#)
    };
    let maven =
        r#","externalRefs":[{"referenceType":"maven-central","referenceLocator":"org.example:parser:1.2"}]"#;
    let document = format!(
        r#"{{"spdxVersion":"SPDX-2.3","packages":[{},{},{}],"documentDescribes":["shop"]}}"#,
        package("shop", ""),
        package("parser", maven),
        package("Example Parser", "")
    );
    let bom = read(document.as_bytes()).unwrap();
    assert_eq!(bom.packages[0].name, "org.example:parser");
    assert_eq!(unread_locations(&bom), ["Example Parser 1.2"]);
}

#[test]
fn parses_each_tools_spelling_of_a_release() {
    for (kind, qualifiers, release) in [
        ("deb/debian", "?os_distro=trixie&os_name=debian&os_version=13", "debian-13"),
        ("deb/ubuntu", "?distro=noble", "ubuntu-24.04"),
        ("deb/ubuntu", "?distro=ubuntu-jammy", "ubuntu-22.04"),
        ("apk/alpine", "?distro=v3.20", "alpine-3.20"),
        ("apk/alpine", "?distro=alpine-3.20.1", "alpine-3.20.1"),
        ("rpm/redhat", "?distro=el9", "rhel-9"),
        ("rpm/suse", "?distro=sles-15.6", "sles-15.6"),
        ("apk/chainguard", "", "chainguard"),
    ] {
        let document = format!(
            r#"{{"bomFormat":"CycloneDX","components":[{{"type":"library","name":"a","purl":"pkg:{kind}/a@1{qualifiers}"}}]}}"#
        );
        let bom = read(document.as_bytes()).unwrap();
        assert_eq!(bom.packages[0].distro.as_deref(), Some(release), "{kind}{qualifiers}");
    }
}

/// Syft omits a source that has the package's own name; cdxgen never records sources.
#[test]
fn source_is_unknown_if_the_tool_records_no_sources() {
    let source_name = |tool: &str, extra_components: &str| {
        let document = format!(
            r#"{{"bomFormat":"CycloneDX","metadata":{{"tools":{{"components":[{{"name":"{tool}"}}]}}}},"components":[
              {{"type":"library","name":"zlib1g","purl":"pkg:deb/debian/zlib1g@1?distro=debian-12"}}{extra_components}]}}"#
        );
        let bom = read(document.as_bytes()).unwrap();
        bom.packages.into_iter().find(|package| package.name == "zlib1g").unwrap().source_name
    };
    assert_eq!(source_name("cdxgen", ""), None);
    assert_eq!(source_name("syft", "").as_deref(), Some("zlib1g"));
    let with_upstream = r#",{"type":"library","name":"libc6","purl":"pkg:deb/debian/libc6@2?distro=debian-12&upstream=glibc"}"#;
    assert_eq!(source_name("another", with_upstream).as_deref(), Some("zlib1g"));
}

#[test]
fn an_application_whose_parts_are_listed_needs_no_feed() {
    let document = r#"{"bomFormat":"CycloneDX","components":[
        {"type":"application","name":"shop","purl":"pkg:generic/shop@1","components":[{"name":"a","purl":"pkg:npm/a@1"}]},
        {"type":"application","name":"node","purl":"pkg:generic/node@22.1.0"},
        {"type":"library","name":"tls","purl":"pkg:generic/tls@1"}]}"#;
    let bom = read(document.as_bytes()).unwrap();
    assert_eq!((bom.packages.len(), unread_locations(&bom)), (2, vec!["tls"]));
}

#[test]
fn infers_the_owner_of_a_python_package_in_the_distributions_directory() {
    let owner = |path: &str, version: &str| {
        let document = format!(
            r#"{{"bomFormat":"CycloneDX","components":[
            {{"name":"PyYAML","purl":"pkg:pypi/pyyaml@{version}","properties":[{{"name":"syft:location:0:path","value":"{path}"}}]}},
            {{"name":"python3-yaml","purl":"pkg:deb/debian/python3-yaml@6.0-3?distro=debian-12&upstream=pyyaml"}}]}}"#
        );
        read(document.as_bytes()).unwrap().packages.pop().unwrap().owner
    };
    assert_eq!(owner("/usr/lib/python3/dist-packages/x/METADATA", "6.0").as_deref(), Some("python3-yaml"));
    assert_eq!(owner("/usr/lib/python3/dist-packages/x/METADATA", "6.0.1"), None);
    assert_eq!(owner("/usr/local/lib/python3.11/site-packages/x/METADATA", "6.0"), None);
}
