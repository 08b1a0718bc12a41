//! The processor and controller service types used in generated flows, and their property names by release.

/// A component type: its class and the archive (NAR) that contains it.
#[derive(Debug)]
pub struct ComponentType {
    /// The Java class.
    pub class: &'static str,
    /// The archive's artifact ID. Its group is always `org.apache.nifi`.
    pub artifact: &'static str,
    /// The properties that were renamed in [`PROPERTY_RENAME_RELEASE`], as pairs of new and old name.
    pub renamed_properties: &'static [(&'static str, &'static str)],
    /// The API interface of a controller service, and that interface's archive; `None` for a processor.
    pub service_api: Option<(&'static str, &'static str)>,
}

/// The major and minor version of a NiFi release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32);

/// The first release in which properties are keyed by their display names (NIFI-14892 and others).
/// `nifi-standard-processors` 2.6.0 still has the old names.
pub const PROPERTY_RENAME_RELEASE: Release = Release(2, 7);

impl ComponentType {
    /// Returns the key that a release uses for the property with this display name.
    pub fn property_name(&self, name: &'static str, release: Release) -> &'static str {
        match self.renamed_properties.iter().find(|(new_name, _)| *new_name == name) {
            Some((_, old_name)) if release < PROPERTY_RENAME_RELEASE => old_name,
            Some(("Max Rows Per FlowFile", _)) if release < Release(2, 8) => "Max Rows Per Flow File",
            None if name == "SQL Query" && release < Release(2, 3) => "SQL select query",
            _ => name,
        }
    }
}

const STANDARD_NAR: &str = "nifi-standard-nar";
const SERVICES_API_NAR: &str = "nifi-standard-services-api-nar";

const fn standard_processor(
    class: &'static str,
    renamed_properties: &'static [(&'static str, &'static str)],
) -> ComponentType {
    ComponentType { class, artifact: STANDARD_NAR, renamed_properties, service_api: None }
}

/// Reads a database table, fully or incrementally.
pub const QUERY_DATABASE_TABLE_RECORD: ComponentType = standard_processor(
    "org.apache.nifi.processors.standard.QueryDatabaseTableRecord",
    &[
        ("Database Type", "db-fetch-db-type"),
        ("Additional WHERE Clause", "db-fetch-where-clause"),
        ("Record Writer", "qdbtr-record-writer"),
        ("Max Rows Per FlowFile", "qdbt-max-rows"),
        ("Use Avro Logical Types", "dbf-user-logical-types"),
        ("Default Decimal Precision", "dbf-default-precision"),
        ("Default Decimal Scale", "dbf-default-scale"),
    ],
);

/// Runs a query. Unlike [`QUERY_DATABASE_TABLE_RECORD`], it also writes a flow file for a result without rows.
pub const EXECUTE_SQL_RECORD: ComponentType = standard_processor(
    "org.apache.nifi.processors.standard.ExecuteSQLRecord",
    &[
        ("Record Writer", "esqlrecord-record-writer"),
        ("Fetch Size", "esql-fetch-size"),
        ("Set Auto Commit", "esql-auto-commit"),
        ("Use Avro Logical Types", "dbf-user-logical-types"),
        ("Default Decimal Precision", "dbf-default-precision"),
        ("Default Decimal Scale", "dbf-default-scale"),
    ],
);

/// Sets attributes to the matches of regular expressions.
pub const EXTRACT_TEXT: ComponentType =
    standard_processor("org.apache.nifi.processors.standard.ExtractText", &[]);

/// Removes bytes from the start or the end of a flow file.
pub const MODIFY_BYTES: ComponentType =
    standard_processor("org.apache.nifi.processors.standard.ModifyBytes", &[]);

/// Routes each line by its content.
pub const ROUTE_TEXT: ComponentType =
    standard_processor("org.apache.nifi.processors.standard.RouteText", &[]);

/// Replaces text by regular expression.
pub const REPLACE_TEXT: ComponentType = standard_processor(
    "org.apache.nifi.processors.standard.ReplaceText",
    &[("Search Value", "Regular Expression")],
);

/// Splits text into one flow file per line.
pub const SPLIT_TEXT: ComponentType =
    standard_processor("org.apache.nifi.processors.standard.SplitText", &[]);

/// Extracts a value from JSON.
pub const EVALUATE_JSON_PATH: ComponentType =
    standard_processor("org.apache.nifi.processors.standard.EvaluateJsonPath", &[]);

/// Pipes a flow file through an external command.
pub const EXECUTE_STREAM_COMMAND: ComponentType = standard_processor(
    "org.apache.nifi.processors.standard.ExecuteStreamCommand",
    &[("Command Arguments Strategy", "argumentsStrategy")],
);

/// Sets flow file attributes.
pub const UPDATE_ATTRIBUTE: ComponentType = ComponentType {
    class: "org.apache.nifi.processors.attributes.UpdateAttribute",
    artifact: "nifi-update-attribute-nar",
    renamed_properties: &[],
    service_api: None,
};

/// Publishes messages to a Kafka topic.
pub const PUBLISH_KAFKA: ComponentType = ComponentType {
    class: "org.apache.nifi.kafka.processors.PublishKafka",
    artifact: "nifi-kafka-nar",
    renamed_properties: &[],
    service_api: None,
};

/// The controller service that pools database connections.
pub const DBCP_CONNECTION_POOL: ComponentType = ComponentType {
    class: "org.apache.nifi.dbcp.DBCPConnectionPool",
    artifact: "nifi-dbcp-service-nar",
    renamed_properties: &[("Database Driver Locations", "database-driver-locations")],
    service_api: Some(("org.apache.nifi.dbcp.DBCPService", SERVICES_API_NAR)),
};

/// The controller service that writes records as JSON.
pub const JSON_RECORD_SET_WRITER: ComponentType = ComponentType {
    class: "org.apache.nifi.json.JsonRecordSetWriter",
    artifact: "nifi-record-serialization-services-nar",
    renamed_properties: &[("Output Grouping", "output-grouping"), ("Suppress Null Values", "suppress-nulls")],
    service_api: Some(("org.apache.nifi.serialization.RecordSetWriterFactory", SERVICES_API_NAR)),
};

/// The controller service that connects to a Kafka cluster.
pub const KAFKA_CONNECTION_SERVICE: ComponentType = ComponentType {
    class: "org.apache.nifi.kafka.service.Kafka3ConnectionService",
    artifact: "nifi-kafka-3-service-nar",
    renamed_properties: &[],
    service_api: Some((
        "org.apache.nifi.kafka.service.api.KafkaConnectionService",
        "nifi-kafka-service-api-nar",
    )),
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn property_names_depend_on_the_release() {
        assert_eq!(
            QUERY_DATABASE_TABLE_RECORD.property_name("Record Writer", Release(2, 3)),
            "qdbtr-record-writer"
        );
        assert_eq!(
            QUERY_DATABASE_TABLE_RECORD.property_name("Record Writer", Release(2, 11)),
            "Record Writer"
        );
        assert_eq!(QUERY_DATABASE_TABLE_RECORD.property_name("Table Name", Release(2, 3)), "Table Name");
    }
}
