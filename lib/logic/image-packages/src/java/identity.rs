//! Guesses the Maven coordinates of an archive from its manifest, classes and file name.
//!
//! Archives built by Gradle or Ant contain no Maven metadata. The tables below were derived from the archives
//! on Maven Central.

use std::collections::BTreeMap;

/// Rows of artifact name prefix, minimum major version and group ID. The first match wins.
const GROUPS_BY_NAME: [(&str, u32, &str); 18] = [
    ("bcpg-", 0, "org.bouncycastle"),
    ("bcpkix-", 0, "org.bouncycastle"),
    ("bcprov-", 0, "org.bouncycastle"),
    ("bctls-", 0, "org.bouncycastle"),
    ("dom4j", 2, "org.dom4j"),
    ("dom4j", 0, "dom4j"),
    ("graphql-java", 0, "com.graphql-java"),
    ("groovy", 4, "org.apache.groovy"),
    ("groovy", 0, "org.codehaus.groovy"),
    ("hibernate-core", 6, "org.hibernate.orm"),
    ("kafka_", 0, "org.apache.kafka"),
    ("kotlin-stdlib", 0, "org.jetbrains.kotlin"),
    ("mysql-connector-java", 0, "mysql"),
    ("okhttp", 0, "com.squareup.okhttp3"),
    ("okio", 0, "com.squareup.okio"),
    ("reactor-netty", 0, "io.projectreactor.netty"),
    ("tomcat-embed-", 0, "org.apache.tomcat.embed"),
    ("tomcat-", 0, "org.apache.tomcat"),
];

/// Groups of common libraries that their archives do not reveal. A row has a group, and the artifacts that it has,
/// each also standing for those that add `-NAME`. `@N` is the first major version. The longest match wins.
const GROUPS_BY_FAMILY: &str = include_str!("groups.txt");

/// The classifiers that may follow the version in a file name.
const CLASSIFIERS: [&str; 8] =
    ["-all", "-jakarta", "-linux-", "-native", "-osx-", "-shaded", "-tests", "-windows-"];

/// Rows of main class directory, group ID and artifact ID, for groups that are not named like their
/// directory. The artifact ID is empty if the group has several.
const GROUPS_BY_CLASS_DIR: [(&str, &str, &str); 10] = [
    ("oracle/jdbc", "com.oracle.database.jdbc", ""),
    ("org/apache/catalina", "org.apache.tomcat", ""),
    ("org/apache/jasper", "org.apache.tomcat", ""),
    ("org/apache/tools", "org.apache.ant", "ant"),
    ("org/apache/xalan", "xalan", "xalan"),
    ("org/apache/xerces", "xerces", "xercesImpl"),
    ("org/apache/zookeeper", "org.apache.zookeeper", ""),
    ("org/h2", "com.h2database", "h2"),
    ("org/hsqldb", "org.hsqldb", "hsqldb"),
    ("org/quartz", "org.quartz-scheduler", "quartz"),
];

/// File names in product distributions, each with its different artifact ID on Maven Central.
const RENAMED_ARTIFACTS: [(&str, &str); 3] =
    [("apache-cassandra", "cassandra-all"), ("catalina", "tomcat-catalina"), ("jasper", "tomcat-jasper")];

/// The modules of the Spring Framework. Other Spring projects have their own groups: `spring-batch-core` is
/// in `org.springframework.batch`.
const SPRING_FRAMEWORK_MODULES: [&str; 20] = [
    "aop",
    "aspects",
    "beans",
    "context",
    "core",
    "expression",
    "instrument",
    "jcl",
    "jdbc",
    "jms",
    "messaging",
    "orm",
    "oxm",
    "r2dbc",
    "test",
    "tx",
    "web",
    "webflux",
    "webmvc",
    "websocket",
];

/// The most class directories to track per archive.
const MAX_CLASS_DIRS: usize = 256;

/// The evidence from which an archive's coordinates are guessed.
#[derive(Default)]
pub(super) struct IdentityHints {
    manifest: Vec<(String, String)>,
    /// The number of classes per directory prefix.
    class_counts: BTreeMap<String, usize>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct GuessedCoordinates {
    /// `GROUP:ARTIFACT`.
    pub(super) name: String,
    /// The version, if the file name or the manifest has one.
    pub(super) version: Option<String>,
    /// Whether the archive is a well-known product: one from the tables, or from Apache.
    pub(super) is_known: bool,
}

impl IdentityHints {
    /// Parses the main section of `META-INF/MANIFEST.MF`.
    pub(super) fn set_manifest(&mut self, text: &str) {
        let mut attributes: Vec<(String, String)> = Vec::new();
        for line in text.lines().take_while(|line| !line.trim_end().is_empty()) {
            // Lines are limited to 72 bytes; a line that starts with a space continues the previous one.
            match (line.strip_prefix(' '), attributes.last_mut()) {
                (Some(continuation), Some((_, value))) => value.push_str(continuation.trim_end()),
                _ => attributes.extend(
                    line.split_once(": ").map(|(name, value)| (name.to_owned(), value.trim_end().to_owned())),
                ),
            }
        }

        self.manifest = attributes;
    }

    /// Counts a class under its directory prefix: `org/h2` for `org/h2/Driver.class`.
    pub(super) fn add_class(&mut self, path: &str) {
        let Some((dir, _)) = path.rsplit_once('/').filter(|(dir, _)| !dir.starts_with("META-INF")) else {
            return;
        };
        let is_shared_namespace =
            ["org/apache/", "com/github/", "io/github/"].iter().any(|prefix| dir.starts_with(prefix));
        let end = dir
            .match_indices('/')
            .nth(if is_shared_namespace { 2 } else { 1 })
            .map_or(dir.len(), |(end, _)| end);

        if let Some(count) = self.class_counts.get_mut(&dir[..end]) {
            *count += 1;
        } else if self.class_counts.len() < MAX_CLASS_DIRS {
            self.class_counts.insert(dir[..end].to_owned(), 1);
        }
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        let attribute_value = self
            .manifest
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, attribute_value)| attribute_value.as_str());
        attribute_value
            .filter(|attribute_value| !attribute_value.is_empty() && !attribute_value.contains('$'))
    }

    /// Returns a manifest attribute if its value is a single word, such as a name or a version.
    fn single_word_attribute(&self, name: &str) -> Option<&str> {
        self.attribute(name).filter(|value| !value.contains(' '))
    }

    /// Guesses the coordinates of the archive.
    ///
    /// `stem` is the file name without its extension: `ARTIFACT-VERSION`, or an arbitrary name. `poms` holds
    /// the group and artifact of each POM in the archive.
    ///
    /// The group defaults to the artifact ID, as was the convention in early Maven.
    pub(super) fn guess(&self, stem: &str, poms: &[(String, String)]) -> GuessedCoordinates {
        let precedes_digit =
            |(index, _): &(usize, &str)| stem[index + 1..].starts_with(|first: char| first.is_ascii_digit());
        let name_and_version = stem
            .match_indices('-')
            .find(precedes_digit)
            .map(|(index, _)| (&stem[..index], &stem[index + 1..]));

        // Lucene and Solr append the builder's name and the build time to the version.
        let version = |name: &str| self.attribute(name)?.split(' ').next();
        let version = name_and_version
            .map(|(_, version)| version)
            .or_else(|| version("Implementation-Version"))
            .or_else(|| version("Bundle-Version"))
            .map(normalize_version);

        let main_dir = self.class_counts.iter().max_by_key(|(_, count)| **count).map(|(dir, _)| dir.as_str());
        let product = GROUPS_BY_CLASS_DIR.iter().find(|(dir, ..)| Some(*dir) == main_dir);
        let artifact = self.guess_artifact(
            stem,
            name_and_version.map(|(artifact, _)| artifact),
            product.map_or("", |row| row.2),
        );

        let major = version.as_ref().and_then(|version| version.split('.').next()?.parse().ok()).unwrap_or(0);
        let group_by_name = GROUPS_BY_NAME
            .iter()
            .find(|(prefix, min_major, _)| artifact.starts_with(prefix) && major >= *min_major);
        let group_by_name = group_by_name.map(|(.., group)| (*group).to_owned());
        let known_group = group_by_name
            .or_else(|| spring_group(artifact))
            .or_else(|| product.map(|(_, group, _)| (*group).to_owned()));

        let vendor = self
            .single_word_attribute("Implementation-Vendor-Id")
            .filter(|vendor| !["org.apache", "com.sun"].contains(vendor));

        // Prefer the more specific group: `org.springframework.amqp` over `org.springframework`.
        let is_more_specific = |vendor: &&str| {
            known_group.as_ref().is_none_or(|group| {
                vendor.starts_with("org.springframework.") || vendor.starts_with(&format!("{group}."))
            })
        };

        let pom_group =
            poms.iter().find(|(_, pom_artifact)| pom_artifact == artifact).map(|(group, _)| group.clone());
        let group = pom_group
            .or_else(|| family_group(artifact, major).map(str::to_owned))
            .or_else(|| vendor.filter(is_more_specific).map(str::to_owned))
            .or_else(|| known_group.clone())
            .or_else(|| self.manifest_group(artifact))
            .or_else(|| main_dir.and_then(group_from_class_dir));

        GuessedCoordinates {
            name: format!("{}:{artifact}", group.as_deref().unwrap_or(artifact)),
            version,
            is_known: known_group.is_some()
                || main_dir.is_some_and(|main_dir| main_dir.starts_with("org/apache/")),
        }
    }

    /// Guesses the artifact ID from the file name, or from the manifest if the file name has no version.
    /// `sole_artifact` is the only artifact known to have the archive's classes, or empty.
    fn guess_artifact<'a>(
        &'a self,
        stem: &'a str,
        unversioned_name: Option<&'a str>,
        sole_artifact: &'a str,
    ) -> &'a str {
        let file_artifact = unversioned_name.unwrap_or(stem);
        if let Some((_, artifact)) = RENAMED_ARTIFACTS.iter().find(|(renamed, _)| *renamed == file_artifact) {
            return artifact;
        }

        // Whatever the file name, accept `sole_artifact` if a title in the manifest mentions it.
        let titles = ["Implementation-Title", "Bundle-Name", "Bundle-SymbolicName", "Specification-Title"];
        let mentions_artifact = |title: &&str| {
            self.attribute(title)
                .is_some_and(|value| value.to_lowercase().contains(&sole_artifact.to_lowercase()))
        };
        if !sole_artifact.is_empty()
            && !file_artifact.starts_with(sole_artifact)
            && titles.iter().any(mentions_artifact)
        {
            return sole_artifact;
        }

        let is_artifact = |title: &&str| {
            title.contains('-')
                && title
                    .bytes()
                    .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        };
        let from_manifest = ["Bundle-Name", "Implementation-Title"]
            .into_iter()
            .find_map(|name| self.single_word_attribute(name).filter(is_artifact));
        if unversioned_name.is_none() { from_manifest.unwrap_or(file_artifact) } else { file_artifact }
    }

    /// Returns the group ID from one of several manifest attributes.
    fn manifest_group(&self, artifact: &str) -> Option<String> {
        // Gradle's format: `org.elasticsearch#elasticsearch-core;7.17.0`.
        let title = self.single_word_attribute("Implementation-Title");
        let gradle_group = title.and_then(|title| title.split_once('#')).map(|(group, _)| group);
        let bundle_group = self
            .single_word_attribute("Bundle-SymbolicName")
            .map(|name| name.split(';').next().unwrap_or(name));
        let bundle_group = bundle_group.and_then(|name| name.strip_suffix(artifact)?.strip_suffix('.'));
        let is_group =
            |name: &&str| name.contains('.') && !name.contains(|char: char| char.is_ascii_uppercase());
        let extension_group = self.single_word_attribute("Extension-Name").or(title).filter(is_group);
        gradle_group.or(bundle_group).or(extension_group).map(str::to_owned)
    }
}

/// Converts a version to its form on Maven Central. `ZooKeeper` appends a commit hash, and Derby's manifest
/// has `10.14.2000000.1828579` for 10.14.2.0.
fn normalize_version(version: &str) -> String {
    let is_commit = |suffix: &str| suffix.len() == 40 && suffix.bytes().all(|byte| byte.is_ascii_hexdigit());
    let version =
        version.rsplit_once('-').filter(|(_, suffix)| is_commit(suffix)).map_or(version, |(base, _)| base);
    let version =
        &version[..CLASSIFIERS.iter().filter_map(|name| version.find(name)).min().unwrap_or(version.len())];
    if let [major, minor, packed, _] = version.split('.').collect::<Vec<_>>()[..]
        && let Ok(packed @ 1_000_000..) = packed.parse::<u32>()
    {
        return format!("{major}.{minor}.{}.{}", packed / 1_000_000, packed % 1_000_000);
    }

    version.to_owned()
}

fn family_group(artifact: &str, major: u32) -> Option<&'static str> {
    let rows = GROUPS_BY_FAMILY.lines().filter_map(|row| row.split_once(' '));
    let families = rows.flat_map(|(group, families)| families.split(' ').map(move |family| (family, group)));
    let matches = families.filter_map(|(family, group)| {
        let (name, min_major) = family.split_once('@').unwrap_or((family, "0"));
        let suffix = artifact.strip_prefix(name)?;
        let min_major = min_major.parse::<u32>().ok()?;
        if (suffix.is_empty() || suffix.starts_with('-')) && major >= min_major {
            Some((name.len(), min_major, group))
        } else {
            None
        }
    });
    matches.max().map(|(.., group)| group)
}

fn spring_group(artifact: &str) -> Option<String> {
    let name = artifact.strip_prefix("spring-")?;
    let project = name.split('-').next().unwrap_or(name);
    let is_framework = SPRING_FRAMEWORK_MODULES.contains(&project);
    Some(if is_framework {
        "org.springframework".to_owned()
    } else {
        format!("org.springframework.{project}")
    })
}

/// Derives a group ID from a class directory: `org.apache.derby` from `org/apache/derby`. Apache Commons is
/// excluded, because its old components have their own groups.
fn group_from_class_dir(dir: &str) -> Option<String> {
    let is_domain = ["org/", "com/", "net/", "io/", "de/"].iter().any(|domain| dir.starts_with(domain));
    if !is_domain || dir == "org/apache/commons" {
        return None;
    }
    Some(dir.replace('/', "."))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// File name, manifest and class directory of real archives from Maven Central or products, with the
    /// expected coordinates.
    const SAMPLE_ARCHIVES: &str = "
hsqldb | Implementation-Version: 2.5.0, Bundle-SymbolicName: org.hsqldb.hsqldb | org/hsqldb/lib | org.hsqldb:hsqldb@2.5.0
db | Implementation-Title: H2 Database Engine, Implementation-Version: 1.4.200 | org/h2/mvstore | com.h2database:h2@1.4.200
tomcat-coyote | Bundle-Name: tomcat-coyote, Bundle-Version: 9.0.98 | org/apache/tomcat | org.apache.tomcat:tomcat-coyote@9.0.98
servlet-api | Bundle-Name: tomcat-servlet-api, Bundle-Version: 9.0.98 | javax/servlet | org.apache.tomcat:tomcat-servlet-api@9.0.98
jasper | Implementation-Title: Apache Tomcat, Implementation-Version: 7.0.55 | org/apache/jasper | org.apache.tomcat:tomcat-jasper@7.0.55
opensearch-core-2.11.0 | Implementation-Title: org.opensearch#opensearch-core;2.11.0 | org/opensearch/core | org.opensearch:opensearch-core@2.11.0
lucene-core | Extension-Name: org.apache.lucene, Implementation-Version: 8.11.0 e912 - x | org/apache/lucene | org.apache.lucene:lucene-core@8.11.0
zookeeper | Implementation-Version: 3.4.13-2d71af4dbe22557fda74f9a9b4309b15a7487f03, Bundle-SymbolicName: org.apache.hadoop.zookeeper | org/apache/zookeeper | org.apache.zookeeper:zookeeper@3.4.13
derby | Bundle-SymbolicName: derby, Bundle-Version: 10.14.2000000.1828579 | org/apache/derby/jdbc | org.apache.derby:derby@10.14.2.0
kafka-clients-3.4.0 | | org/apache/kafka/clients | org.apache.kafka:kafka-clients@3.4.0
kafka_2.13-3.4.0 | | kafka/server | org.apache.kafka:kafka_2.13@3.4.0
apache-cassandra-3.11.10 | | org/apache/cassandra | org.apache.cassandra:cassandra-all@3.11.10
ant-1.9.7 | | org/apache/tools/ant | org.apache.ant:ant@1.9.7
xercesImpl-2.11.0 | | org/apache/xerces | xerces:xercesImpl@2.11.0
groovy-json-4.0.1 | | groovy/json | org.apache.groovy:groovy-json@4.0.1
dom4j-1.6.1 | Extension-Name: dom4j, Implementation-Title: org.dom4j | org/dom4j | dom4j:dom4j@1.6.1
spring-batch-core-4.3.5 | Implementation-Title: spring-batch-core | org/springframework/batch | org.springframework.batch:spring-batch-core@4.3.5
spring-core-5.3.17 | Automatic-Module-Name: spring.core | org/springframework/core | org.springframework:spring-core@5.3.17
spring-rabbit-2.4.16 | Implementation-Vendor-Id: org.springframework.amqp | org/springframework/amqp | org.springframework.amqp:spring-rabbit@2.4.16
mysql-connector-j-8.0.33 | Implementation-Vendor-Id: com.mysql | com/mysql/cj | com.mysql:mysql-connector-j@8.0.33
mysql-connector-java-8.0.20 | Implementation-Vendor-Id: com.mysql | com/mysql/cj | mysql:mysql-connector-java@8.0.20
commons-io-1.4 | Implementation-Vendor-Id: org.apache | org/apache/commons/io | commons-io:commons-io@1.4
asm-tree-9.2 | Bundle-SymbolicName: org.objectweb.asm.tree | org/objectweb/asm | org.ow2.asm:asm-tree@9.2
jffi-1.3.9-native | | | com.github.jnr:jffi@1.3.9
reactor-netty-http-1.0.10 | | reactor/netty/http | io.projectreactor.netty:reactor-netty-http@1.0.10";

    #[test]
    fn identifies_archives_built_by_gradle_and_ant() {
        for line in SAMPLE_ARCHIVES.lines().skip(1) {
            let [file, manifest, classes, expected] = line.split('|').map(str::trim).collect::<Vec<_>>()[..]
            else {
                panic!("{line}")
            };
            let mut hints = IdentityHints::default();
            hints.set_manifest(&manifest.replace(", ", "\n"));
            hints.add_class(&format!("{classes}/A.class"));
            let guess = hints.guess(file, &[]);
            assert_eq!(format!("{}@{}", guess.name, guess.version.unwrap()), expected, "{file}");
        }
    }
}
