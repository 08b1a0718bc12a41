//! The jars that a job needs besides Spark's own.

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Library {
    Kafka,
    S3,
    Iceberg,
    Postgres,
    Mariadb,
}

/// The groups whose jars the connector shares with Spark's distribution.
const BUNDLED_GROUPS: [&str; 7] = [
    "org.apache.hadoop",
    "org.scala-lang",
    "org.slf4j",
    "org.lz4",
    "at.yawk.lz4",
    "org.xerial.snappy",
    "com.github.luben",
];

impl Library {
    /// Returns its Maven coordinates for a version of Spark.
    pub(crate) fn coordinates(self, spark: &str) -> Result<String, String> {
        let release = spark.rsplit_once('.').map_or(spark, |(release, _)| release);
        Ok(match (self, release) {
            (Self::Kafka, _) => format!("org.apache.spark:spark-sql-kafka-0-10_2.13:{spark}"),
            // It must have the version of the Hadoop client in the distribution.
            (Self::S3, "4.0") => "org.apache.hadoop:hadoop-aws:3.4.1".to_owned(),
            (Self::S3, "4.1") => "org.apache.hadoop:hadoop-aws:3.4.2".to_owned(),
            (Self::S3, _) => "org.apache.hadoop:hadoop-aws:3.5.0".to_owned(),
            (Self::Iceberg, "4.0" | "4.1") => {
                format!("org.apache.iceberg:iceberg-spark-runtime-{release}_2.13:1.11.0")
            }
            (Self::Iceberg, _) => {
                return Err(format!(
                    "Iceberg 1.11 has no runtime for Spark {release}; set spark.version to 4.1.3"
                ));
            }
            (Self::Postgres, _) => "org.postgresql:postgresql:42.7.5".to_owned(),
            (Self::Mariadb, _) => "org.mariadb.jdbc:mariadb-java-client:3.5.3".to_owned(),
        })
    }
}

/// Renders a Maven project that depends on these packages.
pub(crate) fn pom(name: &str, packages: &[String]) -> String {
    let exclusions = BUNDLED_GROUPS
        .map(|group| {
            format!("        <exclusion><groupId>{group}</groupId><artifactId>*</artifactId></exclusion>\n")
        })
        .concat();
    let dependency = |package: &String| {
        let parts = ["groupId", "artifactId", "version"].into_iter().zip(package.split(':'));
        let parts: String = parts.map(|(tag, text)| format!("<{tag}>{text}</{tag}>")).collect();
        format!(
            "    <dependency>\n      {parts}\n      <exclusions>\n{exclusions}      </exclusions>\n    </dependency>\n"
        )
    };

    format!(
        "<project>\n  <modelVersion>4.0.0</modelVersion>\n  <groupId>bareplane</groupId><artifactId>{name}</artifactId><version>1</version>\n  \
         <dependencies>\n{}  </dependencies>\n</project>\n",
        packages.iter().map(dependency).collect::<String>()
    )
}
