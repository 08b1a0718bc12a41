//! Tests of the Java archive scanner.
use std::io::Write;

use super::*;

/// Builds a Java archive with deflated or stored entries.
fn jar(entries: &[(&str, &[u8])], compressed: bool) -> Vec<u8> {
    let mut jar_bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut jar_bytes);
    for (name, content) in entries {
        let method = if compressed { CompressionMethod::DEFLATE } else { CompressionMethod::STORE };
        let (mut entry, config) = archive.new_file(name).compression_method(method).start().unwrap();
        let descriptor = if compressed {
            let encoder = flate2::write::DeflateEncoder::new(&mut entry, flate2::Compression::fast());
            let mut writer = config.wrap(encoder);
            writer.write_all(content).unwrap();
            let (encoder, descriptor) = writer.finish().unwrap();
            encoder.finish().unwrap();
            descriptor
        } else {
            let mut writer = config.wrap(&mut entry);
            writer.write_all(content).unwrap();
            writer.finish().unwrap().1
        };
        entry.finish(descriptor).unwrap();
    }

    archive.finish().unwrap();
    jar_bytes
}

fn properties(group: &str, artifact: &str, version: &str) -> (String, Vec<u8>) {
    let properties_text =
        format!("#Created by Apache Maven\ngroupId={group}\nartifactId={artifact}\nversion={version}\n");
    (format!("META-INF/maven/{group}/{artifact}/pom.properties"), properties_text.into_bytes())
}

fn maven_jar(group: &str, artifact: &str, version: &str) -> Vec<u8> {
    let (name, properties_text) = properties(group, artifact, version);
    jar(&[("META-INF/MANIFEST.MF", b"Manifest-Version: 1.0\n"), (&name, &properties_text)], true)
}

fn summarize(scan: &FileScan) -> Vec<(String, &str, bool)> {
    let package = |package: &delivery_records::Package| format!("{}@{}", package.name, package.version);
    scan.packages.iter().map(|p| (package(p), p.location.as_str(), p.confidence == Confidence::Low)).collect()
}

#[test]
fn reports_the_location_of_nested_archives() {
    let inner_jar = maven_jar("org.slf4j", "slf4j-api", "2.0.9");
    for compressed in [false, true] {
        let (name, properties_text) = properties("com.example", "app", "1.0");
        let war = jar(&[("WEB-INF/lib/slf4j-api-2.0.9.jar", &inner_jar)], compressed);
        let ear = jar(
            &[(&name, &properties_text), ("web.war", &war), ("lib/slf4j-api-2.0.9.jar", &inner_jar)],
            compressed,
        );
        let scan = scan_archive("opt/app.ear", &ear);
        assert_eq!(
            summarize(&scan),
            [
                ("com.example:app@1.0".to_owned(), "opt/app.ear", false),
                (
                    "org.slf4j:slf4j-api@2.0.9".to_owned(),
                    "opt/app.ear!/web.war!/WEB-INF/lib/slf4j-api-2.0.9.jar",
                    false
                ),
                ("org.slf4j:slf4j-api@2.0.9".to_owned(), "opt/app.ear!/lib/slf4j-api-2.0.9.jar", false),
            ]
        );
        assert_eq!(scan.unread, []);
    }
}

#[test]
fn lists_a_shaded_archive_and_its_bundled_artifacts() {
    let bundled_properties =
        [properties("com.google.guava", "guava", "31.1-jre"), properties("org.ow2.asm", "asm", "9.4")];
    let manifest = b"Manifest-Version: 1.0\nImplementation-Vendor-Id: com.example\n";
    let mut entries: Vec<_> =
        bundled_properties.iter().map(|(name, text)| (name.as_str(), text.as_slice())).collect();
    entries.push(("META-INF/MANIFEST.MF", manifest));

    let scan = scan_archive("lib/tool-1.2.jar", &jar(&entries, true));
    assert_eq!(
        summarize(&scan),
        [
            ("com.google.guava:guava@31.1-jre".to_owned(), "lib/tool-1.2.jar", false),
            ("org.ow2.asm:asm@9.4".to_owned(), "lib/tool-1.2.jar", false),
            ("com.example:tool@1.2".to_owned(), "lib/tool-1.2.jar", true),
        ]
    );
}

#[test]
fn guesses_from_the_manifest_and_file_name_without_properties() {
    for (path, manifest, expected) in [
        ("commons-io-1.4.jar", "Implementation-Version: 1.4\n", Some("commons-io:commons-io@1.4")),
        (
            "servlet.jar",
            "Implementation-Version: 3.0\nImplementation-Vendor-Id: org.glass\n fish\n",
            Some("org.glassfish:servlet@3.0"),
        ),
        (
            "jackson-core-2.9.8.jar",
            "Bundle-SymbolicName: com.fasterxml.jackson.core.jackson-core\n",
            Some("com.fasterxml.jackson.core:jackson-core@2.9.8"),
        ),
        // Built by Gradle, and by Ant.
        ("spring-webmvc-5.3.17.jar", "Created-By: x\n", Some("org.springframework:spring-webmvc@5.3.17")),
        ("spring-boot-2.6.5.jar", "Created-By: x\n", Some("org.springframework.boot:spring-boot@2.6.5")),
        (
            "tomcat-embed-core-9.0.58.jar",
            "Bundle-SymbolicName: org.apache.tomcat-embed-core\n",
            Some("org.apache.tomcat.embed:tomcat-embed-core@9.0.58"),
        ),
        ("app.jar", "Implementation-Version: ${project.version}\n", None),
        ("app.jar", "Main-Class: x.Y\n\nName: a/\nImplementation-Version: 9\n", None),
    ] {
        let scan = scan_archive(path, &jar(&[("META-INF/MANIFEST.MF", manifest.as_bytes())], false));
        let actual: Vec<_> = scan.packages.iter().map(|p| format!("{}@{}", p.name, p.version)).collect();
        assert_eq!(actual, expected.into_iter().collect::<Vec<_>>(), "{path}");
        assert!(scan.packages.iter().all(|package| package.confidence == Confidence::Low));
    }
}

#[test]
fn takes_the_group_from_the_pom_path() {
    let entries = [("META-INF/maven/io.micronaut/micronaut-core/pom.xml", &b"<project/>"[..])];
    let scan = scan_archive("micronaut-core-3.2.1.jar", &jar(&entries, true));
    assert_eq!(scan.packages[0].name, "io.micronaut:micronaut-core");
}

#[test]
fn reads_coordinates_from_a_pom_without_properties() {
    let pom = b"<project><groupId>org.yaml</groupId><artifactId>snakeyaml</artifactId><version>1.30</version></project>";
    let scan =
        scan_archive("lib/config.jar", &jar(&[("META-INF/maven/org.yaml/snakeyaml/pom.xml", pom)], true));
    assert_eq!(summarize(&scan), [("org.yaml:snakeyaml@1.30".to_owned(), "lib/config.jar", false)]);
}

#[test]
fn distinguishes_a_shaded_archive_from_a_renamed_one() {
    let (name, properties_text) = properties("com.google.guava", "guava", "30.0-jre");
    let jar = |manifest: &str| {
        jar(&[("META-INF/MANIFEST.MF", manifest.as_bytes()), (&name, &properties_text)], true)
    };
    let names =
        |scan: &FileScan| scan.packages.iter().map(|package| package.name.clone()).collect::<Vec<_>>();
    let shaded_jar = jar("Bundle-SymbolicName: graphql-java\nBundle-Version: 17.0.0\n");
    let scan = scan_archive("graphql-java-17.0.jar", &shaded_jar);
    assert_eq!(names(&scan), ["com.google.guava:guava", "com.graphql-java:graphql-java"]);

    // The library's own archive, renamed.
    for manifest in ["", "Implementation-Version: 30.0-jre\n"] {
        assert_eq!(names(&scan_archive("collections.jar", &jar(manifest))), ["com.google.guava:guava"]);
    }
}

#[test]
fn reports_a_known_product_without_a_version() {
    let scan = scan_archive("h2.jar", &jar(&[("org/h2/Driver.class", b"")], true));
    assert_eq!((scan.packages.len(), scan.unread.len()), (0, 1));
    let scan = scan_archive("app.jar", &jar(&[("com/example/App.class", b"")], true));
    assert_eq!(scan, FileScan::default());
}

/// Spring Boot can put a shell script before an archive.
#[test]
fn scans_an_archive_with_a_prepended_script() {
    let jar_bytes = [b"#!/bin/bash\nexec java -jar \"$0\"\n".as_slice(), &maven_jar("a", "b", "1")].concat();
    assert_eq!(scan_archive("b.jar", &jar_bytes).packages.len(), 1);
}

#[test]
fn limits_the_nesting_depth() {
    let mut jar_bytes = maven_jar("a", "deep", "1");
    for _ in 0..100 {
        jar_bytes = jar(&[("x.jar", &jar_bytes)], true);
    }
    let scan = scan_archive("a.jar", &jar_bytes);
    assert!(scan.packages.is_empty());
    assert!(scan.unread[0].why.contains("deep"), "{:?}", scan.unread);
}

#[test]
fn limits_the_decompressed_size() {
    let bomb = jar(&[("x.jar", &vec![0; 1 << 20])], true);
    let jar_bytes = jar(&(0..10).map(|_| ("x.jar", bomb.as_slice())).collect::<Vec<_>>(), false);
    let mut scanner =
        ArchiveScanner { file_scan: FileScan::default(), unpack_budget: 5 << 20, stored_budget: usize::MAX };
    scanner.scan("a.jar", &jar_bytes, 1);
    let unread = scanner.file_scan.unread;
    assert!(unread.iter().any(|file| file.why.contains("unpacks to more")), "{unread:?}");
}

/// Rewrites the central directory so that it lists the archive's only entry 60 times, under different names.
fn with_overlapping_entries(archive: &[u8]) -> Vec<u8> {
    let find = |signature: &[u8]| memchr::memmem::rfind(archive, signature).unwrap();
    let directory_start = find(b"PK\x01\x02");
    let end = find(b"PK\x05\x06");
    let mut copies = archive[directory_start..end].repeat(60);
    for (first, copy) in (b'0'..).zip(copies.chunks_mut(end - directory_start)) {
        copy[46] = first;
    }

    let mut tail = archive[end..].to_vec();
    tail[8..12].copy_from_slice(&[60, 0, 60, 0]);
    tail[12..16].copy_from_slice(&u32::try_from(copies.len()).unwrap().to_le_bytes());
    [&archive[..directory_start], &copies, &tail].concat()
}

#[test]
fn stops_at_overlapping_entries() {
    let mut jar_bytes = maven_jar("a", "b", "1");
    for _ in 0..3 {
        jar_bytes = with_overlapping_entries(&jar(&[("x.jar", &jar_bytes)], false));
    }
    let scan = scan_archive("a.jar", &jar_bytes);
    assert!(scan.unread.iter().any(|file| file.why.contains("overlap")), "{:?}", scan.unread);
}

#[test]
fn reports_corrupt_entries_and_scans_the_rest() {
    let inner_jar = maven_jar("a", "b", "1");
    let jar_bytes = jar(&[("broken.jar", b"no archive"), ("b.jar", &inner_jar)], false);
    let scan = scan_archive("a.jar", &jar_bytes);
    assert_eq!(scan.packages.len(), 1);
    assert_eq!(scan.unread[0].location, "a.jar!/broken.jar");
    assert_eq!(scan_archive("a.jar", &jar_bytes[..jar_bytes.len() / 2]).unread.len(), 1);
}

proptest::proptest! {
    #[test]
    fn corrupt_archives_do_not_panic(offset: proptest::sample::Index, byte: u8) {
        let mut bytes = jar(&[("b.jar", &maven_jar("a", "b", "1"))], false);
        let offset = offset.index(bytes.len());
        bytes[offset] = byte;
        scan_archive("a.jar", &bytes);
    }
}

#[test]
fn finds_jars_in_resource_adapters_features_and_plain_zips() {
    let library = maven_jar("org.example", "log", "2.14.1");
    let adapter = jar(&[("lib/log-2.14.1.jar", &library)], true);
    let application = jar(&[("queue.rar", &adapter)], true);
    for (path, content) in
        [("a.rar", &adapter), ("a.kar", &adapter), ("a-1.0.ZIP", &adapter), ("a.ear", &application)]
    {
        let purls: Vec<_> =
            crate::scan_file(path, content).packages.into_iter().map(|package| package.purl).collect();
        assert_eq!(purls, ["pkg:maven/org.example/log@2.14.1"], "{path}");
    }

    assert_eq!(crate::scan_file("photos.rar", b"Rar!\x1a\x07\0"), FileScan::default());
    let damaged = crate::scan_file("data.zip", b"PK\x03\x04");
    assert_eq!((damaged.unread.len(), damaged.harmless.len()), (0, 1));
}

#[test]
fn reads_the_metadata_of_a_zipped_egg() {
    let egg = jar(&[("EGG-INFO/PKG-INFO", b"Name: idna\nVersion: 2.8\n")], true);
    assert_eq!(crate::scan_file("lib/idna-2.8-py2.7.egg", &egg).packages[0].purl, "pkg:pypi/idna@2.8");
}
