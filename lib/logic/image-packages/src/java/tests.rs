use std::io::Write;

use super::*;

/// An archive of Java, entries compressed or as they are.
fn jar(entries: &[(&str, &[u8])], compressed: bool) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut bytes);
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
    bytes
}

fn properties(group: &str, artifact: &str, version: &str) -> (String, Vec<u8>) {
    let text =
        format!("#Created by Apache Maven\ngroupId={group}\nartifactId={artifact}\nversion={version}\n");
    (format!("META-INF/maven/{group}/{artifact}/pom.properties"), text.into_bytes())
}

fn maven(group: &str, artifact: &str, version: &str) -> Vec<u8> {
    let (name, text) = properties(group, artifact, version);
    jar(&[("META-INF/MANIFEST.MF", b"Manifest-Version: 1.0\n"), (&name, &text)], true)
}

fn seen(told: &Told) -> Vec<(String, &str, bool)> {
    let package = |package: &image_records::Package| format!("{}@{}", package.name, package.version);
    told.packages.iter().map(|p| (package(p), p.location.as_str(), p.confidence == Confidence::Low)).collect()
}

#[test]
fn archives_in_archives_say_where_they_are() {
    let inner = maven("org.slf4j", "slf4j-api", "2.0.9");
    for compressed in [false, true] {
        let (name, text) = properties("com.example", "app", "1.0");
        let war = jar(&[("WEB-INF/lib/slf4j-api-2.0.9.jar", &inner)], compressed);
        let ear = jar(&[(&name, &text), ("web.war", &war), ("lib/slf4j-api-2.0.9.jar", &inner)], compressed);
        let told = packages("opt/app.ear", &ear);
        assert_eq!(
            seen(&told),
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
        assert_eq!(told.unread, []);
    }
}

#[test]
fn a_shaded_archive_has_all_it_swallowed_and_itself() {
    let swallowed =
        [properties("com.google.guava", "guava", "31.1-jre"), properties("org.ow2.asm", "asm", "9.4")];
    let manifest = b"Manifest-Version: 1.0\nImplementation-Vendor-Id: com.example\n";
    let mut entries: Vec<_> = swallowed.iter().map(|(name, text)| (name.as_str(), text.as_slice())).collect();
    entries.push(("META-INF/MANIFEST.MF", manifest));
    let told = packages("lib/tool-1.2.jar", &jar(&entries, true));
    assert_eq!(
        seen(&told),
        [
            ("com.google.guava:guava@31.1-jre".to_owned(), "lib/tool-1.2.jar", false),
            ("org.ow2.asm:asm@9.4".to_owned(), "lib/tool-1.2.jar", false),
            ("com.example:tool@1.2".to_owned(), "lib/tool-1.2.jar", true),
        ]
    );
}

#[test]
fn without_properties_the_manifest_and_the_name_are_guessed_by() {
    for (path, manifest, want) in [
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
        let told = packages(path, &jar(&[("META-INF/MANIFEST.MF", manifest.as_bytes())], false));
        let found: Vec<_> = told.packages.iter().map(|p| format!("{}@{}", p.name, p.version)).collect();
        assert_eq!(found, want.into_iter().collect::<Vec<_>>(), "{path}");
        assert!(told.packages.iter().all(|package| package.confidence == Confidence::Low));
    }
}

#[test]
fn a_pom_without_properties_tells_the_group() {
    let entries = [("META-INF/maven/io.micronaut/micronaut-core/pom.xml", &b"<project/>"[..])];
    let told = packages("micronaut-core-3.2.1.jar", &jar(&entries, true));
    assert_eq!(told.packages[0].name, "io.micronaut:micronaut-core");
}

#[test]
fn a_pom_alone_says_what_properties_would() {
    let pom = b"<project><groupId>org.yaml</groupId><artifactId>snakeyaml</artifactId><version>1.30</version></project>";
    let told = packages("lib/config.jar", &jar(&[("META-INF/maven/org.yaml/snakeyaml/pom.xml", pom)], true));
    assert_eq!(seen(&told), [("org.yaml:snakeyaml@1.30".to_owned(), "lib/config.jar", false)]);
}

#[test]
fn an_archive_that_swallowed_one_library_is_still_itself() {
    let (name, text) = properties("com.google.guava", "guava", "30.0-jre");
    let jar = |manifest: &str| jar(&[("META-INF/MANIFEST.MF", manifest.as_bytes()), (&name, &text)], true);
    let names = |told: &Told| told.packages.iter().map(|package| package.name.clone()).collect::<Vec<_>>();
    let shaded = jar("Bundle-SymbolicName: graphql-java\nBundle-Version: 17.0.0\n");
    let told = packages("graphql-java-17.0.jar", &shaded);
    assert_eq!(names(&told), ["com.google.guava:guava", "com.graphql-java:graphql-java"]);
    // Somebody gave it another name.
    for manifest in ["", "Implementation-Version: 30.0-jre\n"] {
        assert_eq!(names(&packages("collections.jar", &jar(manifest))), ["com.google.guava:guava"]);
    }
}

#[test]
fn a_known_product_without_a_version_is_said() {
    let told = packages("h2.jar", &jar(&[("org/h2/Driver.class", b"")], true));
    assert_eq!((told.packages.len(), told.unread.len()), (0, 1));
    let told = packages("app.jar", &jar(&[("com/example/App.class", b"")], true));
    assert_eq!(told, Told::default());
}

/// Spring Boot can put a shell script before an archive.
#[test]
fn an_archive_after_a_script_is_one() {
    let bytes = [b"#!/bin/bash\nexec java -jar \"$0\"\n".as_slice(), &maven("a", "b", "1")].concat();
    assert_eq!(packages("b.jar", &bytes).packages.len(), 1);
}

#[test]
fn a_hundred_archives_in_one_another_are_bounded() {
    let mut bytes = maven("a", "deep", "1");
    for _ in 0..100 {
        bytes = jar(&[("x.jar", &bytes)], true);
    }
    let told = packages("a.jar", &bytes);
    assert!(told.packages.is_empty());
    assert!(told.unread[0].why.contains("deep"), "{:?}", told.unread);
}

#[test]
fn what_unpacks_to_far_more_is_bounded() {
    let bomb = jar(&[("x.jar", &vec![0; 1 << 20])], true);
    let bytes = jar(&(0..10).map(|_| ("x.jar", bomb.as_slice())).collect::<Vec<_>>(), false);
    let mut reader = Reader { told: Told::default(), left: 5 << 20, stored: usize::MAX };
    reader.archive("a.jar", &bytes, 1);
    let unread = reader.told.unread;
    assert!(unread.iter().any(|file| file.why.contains("unpacks to more")), "{unread:?}");
}

/// A list of contents that has its only entry sixty times, each under a name of its own.
fn overlapping(archive: &[u8]) -> Vec<u8> {
    let find = |mark: &[u8]| memchr::memmem::rfind(archive, mark).unwrap();
    let (names, end) = (find(b"PK\x01\x02"), find(b"PK\x05\x06"));
    let mut copies = archive[names..end].repeat(60);
    for (first, copy) in (b'0'..).zip(copies.chunks_mut(end - names)) {
        copy[46] = first;
    }
    let mut tail = archive[end..].to_vec();
    tail[8..12].copy_from_slice(&[60, 0, 60, 0]);
    tail[12..16].copy_from_slice(&u32::try_from(copies.len()).unwrap().to_le_bytes());
    [&archive[..names], &copies, &tail].concat()
}

#[test]
fn entries_that_overlap_come_to_an_end() {
    let mut bytes = maven("a", "b", "1");
    for _ in 0..3 {
        bytes = overlapping(&jar(&[("x.jar", &bytes)], false));
    }
    let told = packages("a.jar", &bytes);
    assert!(told.unread.iter().any(|file| file.why.contains("overlap")), "{:?}", told.unread);
}

#[test]
fn what_is_damaged_is_said_and_the_rest_is_read() {
    let inner = maven("a", "b", "1");
    let bytes = jar(&[("broken.jar", b"no archive"), ("b.jar", &inner)], false);
    let told = packages("a.jar", &bytes);
    assert_eq!(told.packages.len(), 1);
    assert_eq!(told.unread[0].location, "a.jar!/broken.jar");
    assert_eq!(packages("a.jar", &bytes[..bytes.len() / 2]).unread.len(), 1);
}

proptest::proptest! {
    #[test]
    fn damage_does_no_harm(place: proptest::sample::Index, byte: u8) {
        let mut bytes = jar(&[("b.jar", &maven("a", "b", "1"))], false);
        let place = place.index(bytes.len());
        bytes[place] = byte;
        packages("a.jar", &bytes);
    }
}
