//! Renders the flow of a pipeline: a process group for each source, and the shared controller services.

use std::collections::BTreeMap;

use nifi::{ProcessGroup, Version, component_type};
use pipeline::{Pipeline, Source};
use serde_json::Value;

use crate::connection::{self, Connection};
use crate::source::{self, Services};
use crate::{RenderArgs, clean_command};

const POOL_PROPERTIES: [&str; 5] = [
    "Database Connection URL",
    "Database Driver Class Name",
    "Database Driver Locations",
    "Database User",
    "Password",
];

/// The comment of the flow's group, and the description of its parameter context.
pub(crate) const RENDERED_COMMENT: &str = "Rendered by nifi-flow: change the pipeline document, not this.";

/// Whether a live group was rendered for the pipeline of this name. The identifiers of its services show this
/// even if the comment was edited.
pub(crate) fn is_rendered_for(snapshot: &Value, pipeline: &str) -> bool {
    let group = &nifi::rendered_part(snapshot)["flowContents"];
    let services = group["controllerServices"].as_array().map_or_default(Vec::as_slice);
    let is_rendered = |service: &Value| {
        service["identifier"]
            == nifi::uuid(&format!("{pipeline}/{}", service["name"].as_str().unwrap_or_default()))
    };
    if services.is_empty() { group["comments"] == RENDERED_COMMENT } else { services.iter().any(is_rendered) }
}

/// Whether a service property is left to the user: a Kafka or database connection property that no document
/// sets.
pub(crate) fn is_manual_property(class: &str, property: &str) -> bool {
    if class == component_type::KAFKA_CONNECTION_SERVICE.class {
        return property != "bootstrap.servers" && !connection::KAFKA_SECURITY_SETTINGS.contains(&property);
    }
    let was_renamed =
        component_type::DBCP_CONNECTION_POOL.renamed_properties.iter().any(|(_, old)| *old == property);
    class == component_type::DBCP_CONNECTION_POOL.class
        && !POOL_PROPERTIES.contains(&property)
        && !was_renamed
}

/// Renders the flow snapshot, or returns all the reasons why NiFi cannot run the pipeline.
pub(crate) fn render(
    pipeline: &Pipeline,
    options: &RenderArgs,
    version: &Version,
) -> Result<Value, Vec<String>> {
    let sources = options.selected_sources(pipeline)?;
    let Some(kafka) = &pipeline.kafka else {
        return Err(vec!["kafka: missing: NiFi writes to Kafka".into()]);
    };
    if kafka.config.keys().any(|name| name != "security.protocol") {
        cli::warn("kafka.config is for librdkafka, and not applied; set those of the Java client in NiFi");
    }
    if let Some(path) = kafka.login.as_ref().and_then(|login| login.ca_file.as_ref()) {
        cli::warn(format!("NiFi does not get {path}; its Java must trust the brokers' CA"));
    }

    let mut flow = ProcessGroup::new(version, &pipeline.name, RENDERED_COMMENT);
    let services = add_shared_services(&mut flow, pipeline, &sources, kafka);
    let mut pools_by_database = BTreeMap::new();
    let mut errors = Vec::new();
    for (index, source) in (0..).zip(&sources) {
        let name = source.from.as_str();
        if !pools_by_database.contains_key(name) {
            match Connection::new(pipeline, name) {
                Ok(database) => {
                    let has_password = connection::has_password(pipeline, name);
                    let pool = add_connection_pool(&mut flow, name, &database.driver_class, has_password);
                    pools_by_database.insert(name, pool);
                }
                Err(reason) => {
                    errors.push(reason);
                    continue;
                }
            }
        }

        let comment = format!("{} of database {name} to topic {}", source.table, source.to);
        let mut group = flow.new_child(&source.name, &comment, (0, index * 240));
        match source::add_processors(
            &mut group,
            pipeline,
            source,
            options,
            &services,
            &pools_by_database[name],
        ) {
            Ok(()) => flow.add_group(group),
            Err(reason) => errors.push(format!("{}: {reason}", source.name)),
        }
    }

    let database_names: Vec<_> = pools_by_database.keys().copied().collect();
    let drivers =
        options.drivers.as_deref().or(pipeline.nifi.drivers.as_deref()).unwrap_or("/opt/nifi/drivers");
    let key_parameters = sources
        .iter()
        .filter(|_| options.record_clean.is_none())
        .flat_map(|source| clean_command::key_parameters(source));

    match connection::parameters(pipeline, &database_names, drivers) {
        Ok(parameters) if errors.is_empty() => {
            return Ok(flow.snapshot(&[parameters, key_parameters.collect()].concat()));
        }
        Ok(_) => {}
        Err(reason) => errors.push(reason),
    }
    Err(errors)
}

/// The decimal places of the timestamps that a record writer writes.
#[derive(Clone, Copy)]
enum TimePrecision {
    Micros,
    Nanos,
}

fn add_record_writer(flow: &mut ProcessGroup, precision: TimePrecision, names_columns: bool) -> String {
    let (name, fraction) = match precision {
        TimePrecision::Micros => ("Rows as JSON", "SSSSSS"),
        TimePrecision::Nanos => ("Rows as JSON, with nanoseconds", "SSSSSSSSS"),
    };

    let mut properties = vec![
        ("Output Grouping", "output-oneline".to_owned()),
        ("Suppress Null Values", "never-suppress".to_owned()),
        ("Pretty Print JSON", "false".to_owned()),
        ("Allow Scientific Notation", "false".to_owned()),
        ("Date Format", "yyyy-MM-dd".to_owned()),
        ("Time Format", "HH:mm:ss.SSSSSS".to_owned()),
        ("Timestamp Format", format!("yyyy-MM-dd'T'HH:mm:ss.{fraction}XXX")),
    ];
    if names_columns {
        properties.push(("Schema Write Strategy", "full-schema-attribute".to_owned()));
    }
    flow.add_service(&component_type::JSON_RECORD_SET_WRITER, name, properties)
}

fn add_shared_services(
    flow: &mut ProcessGroup,
    pipeline: &Pipeline,
    sources: &[&Source],
    kafka: &pipeline::Kafka,
) -> Services {
    let names_columns = sources.iter().any(|source| pipeline.graph().needs_column_headers(&source.to));
    let record_writer = add_record_writer(flow, TimePrecision::Micros, names_columns);

    let has_other_driver = sources.iter().any(|source| pipeline.databases[&source.from].driver.is_some());
    let nanosecond_writer = if has_other_driver {
        Some(add_record_writer(flow, TimePrecision::Nanos, names_columns))
    } else {
        None
    };

    let mut kafka_properties = vec![("bootstrap.servers", "#{kafka.brokers}".to_owned())];
    if kafka.has_login() {
        let setting_names = ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"];
        kafka_properties.extend(setting_names.map(|name| (name, format!("#{{kafka.{name}}}"))));
    } else {
        let protocol = if kafka.needs_tls() { "SSL" } else { "PLAINTEXT" };
        kafka_properties.push(("security.protocol", protocol.to_owned()));
    }

    Services {
        record_writer,
        nanosecond_writer,
        kafka: flow.add_service(&component_type::KAFKA_CONNECTION_SERVICE, "Kafka", kafka_properties),
    }
}

fn add_connection_pool(
    flow: &mut ProcessGroup,
    name: &str,
    driver_class: &str,
    has_password: bool,
) -> String {
    let parameter = |suffix: &str| format!("#{{{name}.{suffix}}}");
    let property_values =
        [parameter("url"), driver_class.to_owned(), "#{drivers}".to_owned(), parameter("user")];
    let property_values = property_values.into_iter().chain(has_password.then(|| parameter("password")));
    let properties = POOL_PROPERTIES.into_iter().zip(property_values).collect();
    flow.add_service(&component_type::DBCP_CONNECTION_POOL, &format!("Database {name}"), properties)
}

impl RenderArgs {
    /// Returns the sources that `--step` selects, among those with `engine: nifi`, or all of those.
    fn selected_sources<'a>(&self, pipeline: &'a Pipeline) -> Result<Vec<&'a Source>, Vec<String>> {
        let sources: Vec<_> = pipeline.nifi_sources().collect();
        if sources.is_empty() {
            return Err(vec![
                "sources: none is for NiFi; add engine: nifi to those that it should run".to_owned(),
            ]);
        }

        let source_names =
            || sources.iter().map(|source| source.name.as_str()).collect::<Vec<_>>().join(", ");
        let unknown_step_errors: Vec<_> = self
            .step
            .iter()
            .filter(|step| !sources.iter().any(|source| source.name == **step))
            .map(|step| format!("there is no source `{step}` for NiFi; there are: {}", source_names()))
            .collect();

        if !unknown_step_errors.is_empty() {
            return Err(unknown_step_errors);
        }

        let is_selected = |source: &&Source| self.step.is_empty() || self.step.contains(&source.name);
        Ok(sources.into_iter().filter(is_selected).collect())
    }

    /// Returns the path of the pipeline document on the NiFi hosts.
    pub(crate) fn document_path(&self, pipeline: &Pipeline) -> String {
        self.document.clone().unwrap_or_else(|| format!("/etc/bareplane/{}.yaml", pipeline.name))
    }
}
