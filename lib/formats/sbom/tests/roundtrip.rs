//! Tests that SBOMs round-trip without loss, and that documents from Trivy and Syft are parsed correctly.

use delivery_records::{Confidence, Package, PackageLayer, PackageList, PackageType, UnreadableFile};
use fault::{Fault, FaultKind};
use proptest::prelude::*;
use sbom::{Bom, Purl, cyclonedx, read, release_id, spdx};

fn identifier() -> impl Strategy<Value = String> {
    "[a-z][a-z0-9+.]{0,8}"
}

/// Generates a Debian package as the catalog builds it, with a URL that agrees with its fields.
fn deb() -> impl Strategy<Value = Package> {
    (identifier(), identifier(), identifier(), identifier(), prop::option::of(0..3u32)).prop_map(
        |(name, version, source, location, layer)| {
            let version = format!("1:{version}-1");
            let mut package = Package::new(PackageType::Deb, &name, &version, &location);
            let purl = Purl { namespace: "debian".into(), ..Purl::new(PackageType::Deb, &name, &version) };
            let upstream = format!("{source}@{version}");
            package.purl =
                purl.with_qualifier("distro", "debian-12").with_qualifier("upstream", &upstream).to_string();
            package.source_name = Some(source);
            package.source_version = Some(version);
            package.distro = Some("debian-12".into());
            package.layer = layer.map(package_layer);
            package
        },
    )
}

fn package_layer(index: u32) -> PackageLayer {
    let created_by = if index > 0 { Some(format!("RUN apt-get install \"{index}\": # all")) } else { None };
    PackageLayer { index, diff_id: format!("sha256:{index:064x}"), created_by }
}

fn npm() -> impl Strategy<Value = Package> {
    ("[A-Za-z]{1,9}", identifier(), "\\PC{1,20}", prop::option::of(identifier()), any::<bool>()).prop_map(
        |(name, version, location, owner, is_low_confidence)| {
            let name = format!("@types/{name}");
            let mut package = Package::new(PackageType::Npm, &name, &version, &location);
            package.purl = Purl::new(PackageType::Npm, &name, &version).to_string();
            package.confidence = if is_low_confidence { Confidence::Low } else { Confidence::High };
            package.replace = owner.as_ref().map(|owner| format!("a v1 => ../{owner}"));
            package.owner = owner;
            package
        },
    )
}

fn bom() -> impl Strategy<Value = Bom> {
    let packages = prop::collection::vec(prop_oneof![deb(), npm()], 0..8);
    (packages, prop::collection::vec(("\\PC{1,20}", "\\PC{1,20}"), 0..3), any::<bool>()).prop_map(
        |(packages, unread, is_image)| {
            let mut unread: Vec<_> =
                unread.into_iter().map(|(location, why)| UnreadableFile { location, why }).collect();
            let harmless = unread.split_off(unread.len() / 2);
            let package_list = PackageList {
                target: "app:1".into(),
                digest: if is_image { Some(format!("sha256:{:064x}", 7)) } else { None },
                distro: Some("debian-12".into()),
                unread,
                harmless,
                ..PackageList::default()
            };
            let mut bom = Bom { packages, list: package_list };
            bom.sort_and_count();
            bom
        },
    )
}

proptest! {
    #[test]
    fn cyclonedx_round_trips(bom in bom()) {
        prop_assert_eq!(read(&cyclonedx(&bom, None)).unwrap(), bom);
    }

    #[test]
    fn spdx_round_trips(bom in bom()) {
        prop_assert_eq!(read(&spdx(&bom, Some("2026-01-01T00:00:00Z"))).unwrap(), bom);
    }

    #[test]
    fn records_round_trip(bom in bom()) {
        let lines = bom.packages.iter().map(|package| serde_json::to_string(package).unwrap());
        let closing_record = serde_json::to_string(&bom.list).unwrap();
        let record_lines: Vec<_> = lines.chain([closing_record]).collect();
        prop_assert_eq!(read(record_lines.join("\n").as_bytes()).unwrap(), bom);
    }
}

#[test]
fn reports_a_stream_without_the_closing_record_as_truncated() {
    let package = serde_json::to_string(&Package::new(PackageType::Npm, "a", "1", "b")).unwrap();
    assert!(matches!(read(package.as_bytes()), Err(sbom::Error::Truncated)));

    // Truncation at any byte is retryable.
    let record_stream = format!("{package}\n{}", serde_json::to_string(&PackageList::default()).unwrap());
    assert!(read(record_stream.as_bytes()).is_ok());
    for length in 1..record_stream.len() {
        assert_eq!(
            read(&record_stream.as_bytes()[..length]).unwrap_err().kind(),
            FaultKind::Unavailable,
            "{length} bytes"
        );
    }
}

#[test]
fn rejects_two_package_lists() {
    let list_record = serde_json::to_string(&PackageList::default()).unwrap();
    let package = serde_json::to_string(&Package::new(PackageType::Npm, "a", "1", "b")).unwrap();
    for second in [&list_record, &package] {
        let error = read(format!("{list_record}\n{second}\n").as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), "line 2: a second list begins; pass one at a time");
    }
}

#[test]
fn rejects_input_that_is_not_an_sbom() {
    for text in ["", "{}", "[]", "null", "<bom/>", "{\"bomFormat\":\"other\"}", "{\"record\":\"package\"}"] {
        assert!(read(text.as_bytes()).is_err(), "{text}");
    }
}

/// Trivy splits the source version into properties, puts the epoch in a qualifier, and includes the point
/// release.
#[test]
fn parses_source_epoch_layer_and_release_from_trivy() {
    let document = r#"{"bomFormat":"CycloneDX","specVersion":"1.5","metadata":{"component":{"type":"container","name":"app",
        "properties":[{"name":"aquasecurity:trivy:DiffID","value":"sha256:aa"},{"name":"aquasecurity:trivy:DiffID","value":"sha256:bb"}]}},
      "components":[{"type":"operating-system","name":"debian","version":"12.5"},
        {"type":"application","name":"usr/bin/app","properties":[{"name":"aquasecurity:trivy:Type","value":"gobinary"}]},
        {"type":"library","name":"zlib1g","version":"1:1.2.13.dfsg-1",
         "purl":"pkg:deb/debian/zlib1g@1.2.13.dfsg-1?arch=amd64&distro=debian-12.5&epoch=1",
         "properties":[{"name":"aquasecurity:trivy:SrcName","value":"zlib"},{"name":"aquasecurity:trivy:SrcEpoch","value":"1"},
           {"name":"aquasecurity:trivy:SrcVersion","value":"1.2.13.dfsg"},{"name":"aquasecurity:trivy:SrcRelease","value":"1"},
           {"name":"aquasecurity:trivy:LayerDiffID","value":"sha256:bb"}]}]}"#;

    let bom = read(document.as_bytes()).unwrap();
    assert_eq!(bom.list.distro.as_deref(), Some("debian-12"));
    assert!(bom.list.unread.is_empty());

    let [package] = bom.packages.as_slice() else { panic!("{bom:?}") };
    assert_eq!(package.version, "1:1.2.13.dfsg-1");
    assert_eq!(package.source_name.as_deref(), Some("zlib"));
    assert_eq!(package.source_version.as_deref(), Some("1:1.2.13.dfsg-1"));
    assert_eq!(package.distro.as_deref(), Some("debian-12"));
    assert_eq!(package.layer.as_ref().map(|layer| layer.index), Some(1));
}

/// Syft puts the source, sometimes with its version, in the URL, and lists packages of unsupported types.
#[test]
fn parses_the_source_from_syft_urls() {
    let document = r#"{"bomFormat":"CycloneDX","specVersion":"1.6","metadata":{"component":{"type":"container","name":"app","version":"sha256:cc"}},
      "components":[
        {"type":"library","name":"libc6","version":"2.36-9+deb12u4","purl":"pkg:deb/debian/libc6@2.36-9%2Bdeb12u4?arch=amd64&distro=debian-12&upstream=glibc",
         "properties":[{"name":"syft:location:0:path","value":"/usr/share/doc/libc6/copyright"},{"name":"syft:location:1:path","value":"/var/lib/dpkg/status"}]},
        {"type":"library","name":"login","version":"1:4.13+dfsg1-1+b1","purl":"pkg:deb/debian/login@1:4.13%2Bdfsg1-1%2Bb1?arch=amd64&distro=debian-12&upstream=shadow%401%3A4.13%2Bdfsg1-1"},
        {"type":"library","name":"bash","version":"5.1.8-6.el9","purl":"pkg:rpm/redhat/bash@5.1.8-6.el9?arch=x86_64&distro=rhel-9.3&upstream=bash-5.1.8-6.el9.src.rpm"},
        {"type":"library","group":"org.slf4j","name":"slf4j-api","version":"2.0.9","purl":"pkg:maven/org.slf4j/slf4j-api@2.0.9"},
        {"type":"application","name":"busybox","version":"1.37.0","purl":"pkg:generic/busybox@1.37.0"},
        {"type":"file","name":"/app.jar"}]}"#;

    let bom = read(document.as_bytes()).unwrap();
    let sources: Vec<_> = bom
        .packages
        .iter()
        .map(|p| {
            (
                p.name.as_str(),
                p.source_name.as_deref().unwrap_or("-"),
                p.source_version.as_deref().unwrap_or("-"),
            )
        })
        .collect();

    assert_eq!(
        sources,
        [
            ("libc6", "glibc", "2.36-9+deb12u4"),
            ("login", "shadow", "1:4.13+dfsg1-1"),
            ("org.slf4j:slf4j-api", "-", "-"),
            ("bash", "bash", "5.1.8-6.el9"),
        ]
    );
    assert_eq!(bom.packages[0].location, "usr/share/doc/libc6/copyright");
    assert_eq!(bom.packages[3].distro.as_deref(), Some("rhel-9.3"));
    assert_eq!(bom.list.unread.len(), 1, "{:?}", bom.list.unread);
}

#[test]
fn parses_spdx_from_trivy_and_syft() {
    let document = r#"{"spdxVersion":"SPDX-2.3","SPDXID":"SPDXRef-DOCUMENT","name":"app","packages":[
        {"SPDXID":"SPDXRef-ContainerImage-1","name":"app","attributionTexts":["DiffID: sha256:aa"],
         "externalRefs":[{"referenceCategory":"PACKAGE-MANAGER","referenceType":"purl","referenceLocator":"pkg:oci/app@sha256%3Acc"}]},
        {"SPDXID":"SPDXRef-OperatingSystem-2","name":"alpine","versionInfo":"3.16.0"},
        {"SPDXID":"SPDXRef-Package-3","name":"libcrypto1.1","versionInfo":"1.1.1o-r0","sourceInfo":"built package from: openssl 1.1.1o-r0",
         "attributionTexts":["LayerDiffID: sha256:aa"],
         "externalRefs":[{"referenceCategory":"PACKAGE-MANAGER","referenceType":"purl","referenceLocator":"pkg:apk/alpine/libcrypto1.1@1.1.1o-r0?distro=3.16.0"}]},
        {"SPDXID":"SPDXRef-Package-4","name":"musl","versionInfo":"1.2.3-r0","sourceInfo":"acquired package info from APK DB: /lib/apk/db/installed",
         "externalRefs":[{"referenceCategory":"PACKAGE-MANAGER","referenceType":"purl","referenceLocator":"pkg:apk/alpine/musl@1.2.3-r0?distro=alpine-3.16.0"}]}]}"#;

    let bom = read(document.as_bytes()).unwrap();
    let [crypto, musl] = bom.packages.as_slice() else { panic!("{bom:?}") };
    assert_eq!(crypto.source_name.as_deref(), Some("openssl"));
    assert_eq!(crypto.layer.as_ref().unwrap().diff_id, "sha256:aa");
    assert_eq!([&crypto.distro, &musl.distro], [&Some("alpine-3.16.0".to_owned()); 2]);
    assert_eq!(musl.location, "lib/apk/db/installed");
    assert!(bom.list.unread.is_empty(), "{:?}", bom.list.unread);
}

#[test]
fn reports_packages_without_a_url_as_unread() {
    let spdx = r#"{"spdxVersion":"SPDX-2.3","name":"app","packages":[{"SPDXID":"SPDXRef-Package-1","name":"zlib"},
        {"SPDXID":"SPDXRef-1","name":"bash","primaryPackagePurpose":"LIBRARY"},
        {"SPDXID":"SPDXRef-Application-2","name":"node-pkg","primaryPackagePurpose":"APPLICATION"}]}"#;
    let cyclonedx = r#"{"bomFormat":"CycloneDX","components":[{"type":"library","name":"zlib"},{"type":"library","name":"bash"},
        {"type":"application","name":"node-pkg"}]}"#;
    for document in [spdx, cyclonedx] {
        let unread_files = read(document.as_bytes()).unwrap().list.unread;
        assert_eq!(unread_files.iter().map(|file| &*file.location).collect::<Vec<_>>(), ["zlib", "bash"]);
    }
}

#[test]
fn output_is_deterministic() {
    let mut bom = Bom::default();
    bom.packages.push(Package::new(PackageType::Npm, "a", "1", "b"));
    assert_eq!(cyclonedx(&bom, None), cyclonedx(&bom.clone(), None));
    let other_bom = Bom { packages: vec![Package::new(PackageType::Npm, "a", "2", "b")], ..bom.clone() };
    let serial = |bom| {
        serde_json::from_slice::<serde_json::Value>(&cyclonedx(bom, None)).unwrap()["serialNumber"].clone()
    };
    assert_ne!(serial(&bom), serial(&other_bom));
}

#[test]
fn canonicalizes_release_identifiers() {
    for (name, version, expected) in [
        ("alpine", "3.19.1", "alpine-3.19.1"),
        ("debian", "trixie", "debian-trixie"),
        ("ubuntu", "22.04", "ubuntu-22.04"),
        ("Alma", "9.3", "almalinux-9.3"),
        ("opensuse.leap", "15.5", "opensuse-leap-15.5"),
        ("opensuse-tumbleweed", "20240101", "opensuse-tumbleweed-20240101"),
    ] {
        assert_eq!(release_id(name, version), expected);
    }
}
