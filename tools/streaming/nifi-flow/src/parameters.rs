//! Computes the changes that a document makes to its NiFi parameter context.

use std::collections::BTreeMap;

use cli::Error;
use nifi::ParameterContext;
use pipeline::Pipeline;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::connection;

/// NiFi's stand-in for the value of a sensitive parameter.
const MASK: &str = "********";

/// The change of one parameter; `None` means that it does not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Update {
    pub(crate) before: Option<Value>,
    pub(crate) after: Option<Value>,
}

/// Updates by the name of their parameter.
pub(crate) type Updates = BTreeMap<String, Update>;

/// Selects the secrets to read on the local host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretSelection {
    /// Reads no secrets. Those that have no value in NiFi are still reported, with a placeholder.
    None,
    /// Reads the secrets that have no value in NiFi.
    Missing,
    All,
}

impl Update {
    /// Returns the update for a journal, without a secret; `None` if undo could not revert it.
    pub(crate) fn redacted(&self) -> Option<Self> {
        let mut update = self.clone();
        if let Some(after) = update.after.as_mut().filter(|after| after["sensitive"] == true) {
            if !value(self.before.as_ref()).is_null() {
                return None;
            }
            if !after["value"].is_null() {
                after["value"] = MASK.into();
            }
        }
        Some(update)
    }
}

/// Returns the value of a parameter that may not exist.
pub(crate) fn value(parameter: Option<&Value>) -> &Value {
    parameter.map_or(&Value::Null, |parameter| &parameter["value"])
}

/// Returns a parameter's value as plans show it.
pub(crate) fn display_value(parameter: Option<&Value>) -> Option<String> {
    let text = match (value(parameter).as_str(), parameter?["sensitive"] == true) {
        (None, _) => "(no value)",
        (Some(_), true) => "(secret)",
        (Some(text), false) => text,
    };
    Some(text.to_owned())
}

/// Returns the fields of a parameter that can be written.
pub(crate) fn writable(parameter: &Value) -> Value {
    let fields = ["name", "description", "sensitive", "value"];
    fields.into_iter().map(|field| (field, parameter[field].clone())).collect()
}

/// Whether nifi-flow created this parameter, by its name and description.
pub(crate) fn is_rendered(parameter: &Value) -> bool {
    let name = parameter["name"].as_str().unwrap_or_default();
    let database = name.rsplit_once('.').map(|(database, suffix)| format!("Database {database}: {suffix}"));
    let kafka = name.strip_prefix("kafka.").map(|suffix| format!("Kafka: {suffix}"));
    ["drivers", "kafka.brokers"].contains(&name)
        || database.into_iter().chain(kafka).any(|description| parameter["description"] == description)
}

/// Whether the parameter has a value that the document does not hold, so that it could not be restored.
pub(crate) fn holds_secret(parameter: &Value) -> bool {
    let name = parameter["name"].as_str().unwrap_or_default();
    let is_setting =
        name.strip_prefix("kafka.").is_some_and(|name| connection::KAFKA_SECURITY_SETTINGS.contains(&name));
    !parameter["value"].is_null() && (parameter["sensitive"] == true || is_setting)
}

/// Returns the parameters of a rendered flow, by name.
pub(crate) fn rendered<'a>(flow: &'a Value, pipeline: &Pipeline) -> BTreeMap<&'a str, &'a Value> {
    let parameters = flow["parameterContexts"][&pipeline.name]["parameters"].as_array().into_iter().flatten();
    parameters.filter_map(|parameter| Some((parameter["name"].as_str()?, parameter))).collect()
}

/// Returns the parameters that are to be created or set.
pub(crate) fn updates(
    pipeline: &Pipeline,
    flow: &Value,
    context: Option<&ParameterContext>,
    secrets: SecretSelection,
) -> cli::Result<Updates> {
    let desired = rendered(flow, pipeline);
    let live = |name: &str| context.and_then(|context| context.parameters.get(name));
    let is_needed = |name: &str| match secrets {
        SecretSelection::None => false,
        SecretSelection::Missing => value(live(name)).is_null(),
        SecretSelection::All => true,
    };
    let local = local_values(pipeline, |name| desired.contains_key(name), is_needed)?;
    let mut updates = Updates::new();
    for (name, parameter) in desired {
        let mut after = writable(parameter);
        if let Some(value) = local.get(name) {
            after["value"] = value.as_str().into();
        } else if secrets == SecretSelection::None && is_required_secret(name) && value(live(name)).is_null()
        {
            after["value"] = MASK.into();
        }
        let differs =
            !after["value"].is_null() && (after["sensitive"] == true || after["value"] != *value(live(name)));
        if differs || live(name).is_none() {
            updates.insert(name.to_owned(), Update { before: live(name).map(writable), after: Some(after) });
        }
    }
    Ok(updates)
}

/// Whether a flow that has this parameter cannot work without its value.
fn is_required_secret(name: &str) -> bool {
    name == "kafka.security.protocol"
        || name != "kafka.sasl.password"
            && name.rsplit_once('.').is_some_and(|(_, suffix)| suffix == "password")
}

/// Reads the addresses and secrets that the document only refers to.
fn local_values(
    pipeline: &Pipeline,
    is_used: impl Fn(&str) -> bool,
    is_needed: impl Fn(&str) -> bool,
) -> cli::Result<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    for (name, database) in pipeline.databases.iter().filter(|(name, _)| is_used(&format!("{name}.url"))) {
        if let Some(secret) = connection::secret_reference(&database.url) {
            let to_error = |reason| Error::invalid(format!("reading databases.{name}.url"), reason);
            let address = connection::address_values(&cli::read_secret(&secret)?).map_err(to_error)?;
            values.extend(
                connection::ADDRESS_PARAMETERS
                    .into_iter()
                    .map(|suffix| format!("{name}.{suffix}"))
                    .zip(address),
            );
        }
        let password = format!("{name}.password");
        if let Some(secret) = database.password.as_ref().filter(|_| is_needed(&password)) {
            values.insert(password, cli::read_secret(secret)?);
        }
    }
    let security = pipeline.kafka.as_ref().and_then(|kafka| kafka.security.as_ref());
    if let Some(secret) = security.filter(|_| is_needed("kafka.security.protocol")) {
        let to_error = |reason| Error::invalid(format!("reading the settings {secret}"), reason);
        values.extend(connection::parse_kafka_security(&cli::read_secret(secret)?).map_err(to_error)?);
    }
    Ok(values)
}

/// Returns the request body that sets a parameter to `after`, or deletes it for `None`.
pub(crate) fn request(name: &str, after: Option<&Value>) -> Value {
    match after {
        // NiFi deletes a parameter that has only a name.
        None => json!({"name": name}),
        Some(after) => {
            let mut parameter = after.clone();
            parameter["valueRemoved"] = after["value"].is_null().into();
            parameter
        }
    }
}
