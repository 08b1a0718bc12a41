//! The flow of a whole pipeline: a group for each source, and what they share.

use std::collections::BTreeMap;

use nifi::{ProcessGroup, Version, component_type};
use pipeline::{Mode, Pipeline, Source};
use serde_json::Value;

use crate::How;
use crate::place::{self, Maker};
use crate::source::{self, Services};

/// How NiFi writes times: RFC 3339 with all digits a database has.
const TIMES: [(&str, &str); 3] = [
    ("Date Format", "yyyy-MM-dd"),
    ("Time Format", "HH:mm:ss.SSSSSS"),
    ("Timestamp Format", "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX"),
];

const POOL_PROPERTIES: [&str; 5] = [
    "Database Connection URL",
    "Database Driver Class Name",
    "Database Driver Location(s)",
    "Database User",
    "Password",
];

/// The comment of the flow's group, and the description of its parameter context.
pub(crate) const COMMENT: &str = "Rendered by nifi-flow: change the pipeline document, not this.";

/// Whether a live group was rendered for the pipeline of this name. The identifiers of its services say so
/// even if the comment was edited.
pub(crate) fn is_rendered_for(snapshot: &Value, pipeline: &str) -> bool {
    let group = &nifi::rendered_part(snapshot)["flowContents"];
    let services = group["controllerServices"].as_array().map(Vec::as_slice).unwrap_or_default();
    let is_ours = |service: &Value| {
        service["identifier"]
            == nifi::uuid(&format!("{pipeline}/{}", service["name"].as_str().unwrap_or_default()))
    };
    if services.is_empty() { group["comments"] == COMMENT } else { services.iter().any(is_ours) }
}

/// Whether a property of a service is left to the user: those of a connection that no document sets.
pub(crate) fn is_manual_property(class: &str, property: &str) -> bool {
    if class == component_type::KAFKA_CONNECTION_SERVICE.class {
        return property != "bootstrap.servers" && !place::SETTINGS.contains(&property);
    }
    let was_renamed =
        component_type::DBCP_CONNECTION_POOL.renamed_properties.iter().any(|(_, old)| *old == property);
    class == component_type::DBCP_CONNECTION_POOL.class
        && !POOL_PROPERTIES.contains(&property)
        && !was_renamed
}

/// Renders it; or all that cannot be done in NiFi.
pub(crate) fn render(pipeline: &Pipeline, how: &How, version: &Version) -> Result<Value, Vec<String>> {
    let sources = how.sources(pipeline)?;
    let Some(kafka) = &pipeline.kafka else {
        return Err(vec!["kafka: missing: NiFi writes to Kafka".into()]);
    };
    if !kafka.config.is_empty() {
        return Err(vec![
            "kafka.config: these are librdkafka settings; set those of the Java client in NiFi".into(),
        ]);
    }
    let mut flow = ProcessGroup::new(version, &pipeline.name, COMMENT);
    let services = shared(&mut flow, kafka.security.is_some());
    let mut databases = BTreeMap::new();
    let mut wrong = Vec::new();
    for (at, source) in (0..).zip(&sources) {
        let name = source.from.as_str();
        if !databases.contains_key(name) {
            match maker(pipeline, source) {
                Ok(maker) => {
                    let mode = source.mode;
                    let has_password = pipeline.databases[name].password.is_some();
                    let pool = (mode != Mode::Cdc).then(|| pool(&mut flow, name, maker, has_password));
                    databases.insert(name, pool.unwrap_or_default());
                }
                Err(why) => {
                    wrong.push(why);
                    continue;
                }
            }
        }
        let comment = format!("{} of database {name} to topic {}", source.table, source.to);
        let mut group = flow.new_child(&source.name, &comment, (0, at * 240));
        match source::fill(&mut group, pipeline, source, how, &services, &databases[name]) {
            Ok(()) => flow.add_group(group),
            Err(more) => wrong.extend(more.into_iter().map(|why| format!("{}: {why}", source.name))),
        }
    }
    let names: Vec<_> = databases.keys().copied().collect();
    match place::parameters(pipeline, &names, &how.drivers) {
        Ok(parameters) if wrong.is_empty() => return Ok(flow.snapshot(&parameters)),
        Ok(_) => {}
        Err(why) => wrong.push(why),
    }
    Err(wrong)
}

fn shared(flow: &mut ProcessGroup, secure: bool) -> Services {
    let mut rows = vec![
        ("Output Grouping", "output-oneline".to_owned()),
        ("Allow Scientific Notation", "false".to_owned()),
    ];
    rows.extend(TIMES.map(|(name, format)| (name, format.to_owned())));
    let mut kafka = vec![("bootstrap.servers", "#{kafka.brokers}".to_owned())];
    if secure {
        let names = ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"];
        kafka.extend(names.map(|name| (name, format!("#{{kafka.{name}}}"))));
    }
    Services {
        rows: flow.add_service(&component_type::JSON_RECORD_SET_WRITER, "Rows as JSON", rows),
        kafka: flow.add_service(&component_type::KAFKA_CONNECTION_SERVICE, "Kafka", kafka),
    }
}

fn pool(flow: &mut ProcessGroup, name: &str, maker: Maker, has_password: bool) -> String {
    let parameter = |what: &str| format!("#{{{name}.{what}}}");
    let values = [parameter("url"), maker.driver().to_owned(), "#{drivers}".to_owned(), parameter("user")];
    let values = values.into_iter().chain(has_password.then(|| parameter("password")));
    let properties = POOL_PROPERTIES.into_iter().zip(values).collect();
    flow.add_service(&component_type::DBCP_CONNECTION_POOL, &format!("Database {name}"), properties)
}

impl How {
    /// The sources that are asked for.
    fn sources<'a>(&self, pipeline: &'a Pipeline) -> Result<Vec<&'a Source>, Vec<String>> {
        let there =
            || pipeline.sources.iter().map(|source| source.name.as_str()).collect::<Vec<_>>().join(", ");
        let unknown: Vec<_> = self
            .step
            .iter()
            .filter(|step| !pipeline.sources.iter().any(|source| source.name == **step))
            .map(|step| format!("there is no source `{step}`; there are: {}", there()))
            .collect();
        if !unknown.is_empty() {
            return Err(unknown);
        }
        let asked = |source: &&Source| self.step.is_empty() || self.step.contains(&source.name);
        Ok(pipeline.sources.iter().filter(asked).collect())
    }

    /// Where the pipeline document is on the machines of NiFi.
    pub(crate) fn document(&self, pipeline: &Pipeline) -> String {
        self.document.clone().unwrap_or_else(|| format!("/etc/bareplane/{}.yaml", pipeline.name))
    }
}

/// What kind of database a source reads.
pub(crate) fn maker(pipeline: &Pipeline, source: &Source) -> Result<Maker, String> {
    let url = &pipeline.databases[&source.from].url;
    let found = match place::elsewhere(url) {
        Some(place) => cli::read_secret(&place).map_err(|error| error.to_string())?,
        None => url.clone(),
    };
    Maker::of(&found)
        .ok_or_else(|| format!("databases.{}.url: not a database that NiFi can read", source.from))
}
