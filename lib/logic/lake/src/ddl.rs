//! Generates the Hive DDL that registers a topic as an Athena table.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::log::parent_directory;
use crate::schema::ColumnType;
use crate::topic::{SchemaChange, Topic};

impl Topic {
    /// Returns the statements that create the topic's table and all its partitions in Athena, Glue or Hive,
    /// or bring a table with earlier columns up to date. `url` is the URL of the lake.
    pub fn athena_ddl(&self, url: &str, database: &str) -> String {
        let url = url.trim_end_matches('/');
        let directories: BTreeSet<_> = self.files.iter().map(|file| parent_directory(&file.file)).collect();
        let location = match self.partitioning.first().filter(|_| self.has_topic_directory()) {
            Some(level) => format!("{url}/{}={}/", level.name, self.name),
            None => format!("{url}/"),
        };
        let name = format!("{}.{}", quote_identifier(database), quote_identifier(&self.table_name()));
        let columns = self
            .data_columns()
            .map(|column| format!("  {} {}", quote_identifier(&column.name), column.data_type.hive_name()));
        let columns = columns.collect::<Vec<_>>().join(",\n");

        let mut ddl = String::new();
        // Each partition keeps the types with which it was added, and Athena refuses one whose types differ
        // from the table's. Dropping an external table drops its partitions and leaves its files.
        if self.schema_change == SchemaChange::NewTypes {
            let _ = writeln!(ddl, "DROP TABLE IF EXISTS {name};");
        }

        let _ = writeln!(ddl, "CREATE EXTERNAL TABLE IF NOT EXISTS {name} (\n{columns}\n)");
        let partition_columns: Vec<_> =
            self.partition_columns().iter().map(|partition| quote_identifier(&partition.name)).collect();
        if !partition_columns.is_empty() {
            let _ = writeln!(ddl, "PARTITIONED BY ({} string)", partition_columns.join(" string, "));
        }

        let _ = writeln!(
            ddl,
            "STORED AS PARQUET\nLOCATION {}\nTBLPROPERTIES ('parquet.compression'='ZSTD');",
            quote_literal(&location)
        );

        // Unlike `ADD COLUMNS`, this statement can be repeated.
        if self.schema_change == SchemaChange::NewColumns {
            let _ = writeln!(ddl, "ALTER TABLE {name} REPLACE COLUMNS (\n{columns}\n);");
        }

        // Hive reserves the name of the null partition: `ALTER TABLE` cannot add it, but `MSCK REPAIR`
        // discovers it.
        let has_null_value = |directory: &&&str| self.partition_values_in(directory).contains(&None);
        if !partition_columns.is_empty() && directories.iter().any(|directory| has_null_value(&directory)) {
            let _ = writeln!(ddl, "MSCK REPAIR TABLE {name};");
        }

        for directory in
            directories.iter().filter(|directory| !partition_columns.is_empty() && !has_null_value(directory))
        {
            let partition_values = self.partition_values_in(directory);
            let quote_value = |quote_value: Option<String>| quote_literal(&quote_value.unwrap_or_default());
            let assignments: Vec<_> = partition_columns
                .iter()
                .zip(partition_values)
                .map(|(name, partition_value)| format!("{name}={}", quote_value(partition_value)))
                .collect();
            let _ = writeln!(
                ddl,
                "ALTER TABLE {name} ADD IF NOT EXISTS PARTITION ({}) LOCATION {};",
                assignments.join(", "),
                quote_literal(&format!("{url}/{directory}/"))
            );
        }

        ddl
    }
}

impl ColumnType {
    /// Returns the type's name in Hive DDL.
    pub fn hive_name(&self) -> String {
        match self {
            Self::Bool => "boolean".to_owned(),
            Self::Int => "bigint".to_owned(),
            Self::Text | Self::Json => "string".to_owned(),
            other => other.to_string(),
        }
    }
}

/// Quotes an identifier, doubling any backticks in it.
fn quote_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes a Hive string literal, with backslash escapes.
fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataFile;

    #[test]
    fn quotes_special_characters_in_names() {
        let file_names = ["topic=P.x/c=it%27s%2Fa%5C/f", "topic=P.x/c=__HIVE_DEFAULT_PARTITION__/f"];
        let topic = Topic {
            name: "P.x".to_owned(),
            schema: serde_json::from_str(r#"{"a`b":"int","it's":"json","C":"string","x":"decimal(10,2)"}"#)
                .unwrap(),
            partitioning: vec!["topic".parse().unwrap(), "c=C".parse().unwrap()],
            files: file_names.map(|name| DataFile { file: name.to_owned(), rows: 1, bytes: 1 }).into(),
            schema_change: SchemaChange::None,
            has_outdated_files: false,
            latest_files: Vec::new(),
        };

        assert_eq!(
            topic.athena_ddl("s3://b/it's", "my`db"),
            "CREATE EXTERNAL TABLE IF NOT EXISTS `my``db`.`P_x` (\n  `a``b` bigint,\n  `it's` string,\n  `x` decimal(10,2)\n)\n\
             PARTITIONED BY (`c` string)\nSTORED AS PARQUET\nLOCATION 's3://b/it\\'s/topic=P.x/'\n\
             TBLPROPERTIES ('parquet.compression'='ZSTD');\n\
             MSCK REPAIR TABLE `my``db`.`P_x`;\n\
             ALTER TABLE `my``db`.`P_x` ADD IF NOT EXISTS PARTITION (`c`='it\\'s/a\\\\') \
             LOCATION 's3://b/it\\'s/topic=P.x/c=it%27s%2Fa%5C/';\n"
        );
    }
}
