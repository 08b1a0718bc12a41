//! Computes the changes that a document makes to its NiFi parameter context.

use std::collections::BTreeMap;

use cli::Error;
use database::Url;
use nifi::ParameterContext;
use pipeline::Pipeline;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{clean_command, connection};

/// NiFi's stand-in for the value of a sensitive parameter.
const SENSITIVE_VALUE_MASK: &str = "********";

/// The change of one parameter; `None` means that it does not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Update {
    pub(crate) before: Option<Value>,
    pub(crate) after: Option<Value>,
}

/// The pending changes to a NiFi parameter context, keyed by parameter name.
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
        if let Some(new_parameter) =
            update.after.as_mut().filter(|new_parameter| new_parameter["sensitive"] == true)
        {
            if !value(self.before.as_ref()).is_null() {
                return None;
            }
            if !new_parameter["value"].is_null() {
                new_parameter["value"] = SENSITIVE_VALUE_MASK.into();
            }
        }

        Some(update)
    }
}

/// Returns the value of a parameter that may not exist.
pub(crate) fn value(parameter: Option<&Value>) -> &Value {
    parameter.map_or(&Value::Null, |parameter| &parameter["value"])
}

pub(crate) fn display_value(parameter: Option<&Value>) -> Option<String> {
    let display_text = match (value(parameter).as_str(), parameter?["sensitive"] == true) {
        (None, _) => "(no value)",
        (Some(_), true) => "(secret)",
        (Some(display_text), false) => display_text,
    };
    Some(display_text.to_owned())
}

pub(crate) fn writable_fields(parameter: &Value) -> Value {
    let field_names = ["name", "description", "sensitive", "value"];
    field_names.into_iter().map(|field| (field, parameter[field].clone())).collect()
}

/// Whether nifi-flow created this parameter, by its name and description.
pub(crate) fn is_rendered(parameter: &Value) -> bool {
    let name = parameter["name"].as_str().unwrap_or_default();
    let database = name.rsplit_once('.').map(|(database, suffix)| format!("Database {database}: {suffix}"));
    let kafka = name.strip_prefix("kafka.").map(|suffix| format!("Kafka: {suffix}"));
    ["drivers", "kafka.brokers"].contains(&name)
        || parameter["description"] == clean_command::KEY_DESCRIPTION
        || database.into_iter().chain(kafka).any(|description| parameter["description"] == description)
}

/// Whether the parameter has a value that the document does not hold, so that it could not be restored.
pub(crate) fn holds_secret(parameter: &Value) -> bool {
    let name = parameter["name"].as_str().unwrap_or_default();
    let is_setting =
        name.strip_prefix("kafka.").is_some_and(|name| connection::KAFKA_SECURITY_SETTINGS.contains(&name));
    !parameter["value"].is_null() && (parameter["sensitive"] == true || is_setting)
}

pub(crate) fn rendered_parameters<'a>(flow: &'a Value, pipeline: &Pipeline) -> BTreeMap<&'a str, &'a Value> {
    let parameters = flow["parameterContexts"][&pipeline.name]["parameters"].as_array().into_iter().flatten();
    parameters.filter_map(|parameter| Some((parameter["name"].as_str()?, parameter))).collect()
}

/// Returns the parameters that are to be created or set.
pub(crate) fn required_updates(
    pipeline: &Pipeline,
    flow: &Value,
    context: Option<&ParameterContext>,
    secrets: SecretSelection,
) -> cli::Result<Updates> {
    let desired_parameters = rendered_parameters(flow, pipeline);
    let live_parameter = |name: &str| context.and_then(|context| context.parameters.get(name));
    let is_needed = |name: &str| match secrets {
        SecretSelection::None => false,
        SecretSelection::Missing => value(live_parameter(name)).is_null(),
        SecretSelection::All => true,
    };
    let resolved_values = local_values(pipeline, |name| desired_parameters.contains_key(name), is_needed)?;

    let mut updates = Updates::new();
    for (name, parameter) in desired_parameters {
        let mut new_parameter = writable_fields(parameter);
        if let Some(value) = resolved_values.get(name) {
            new_parameter["value"] = value.as_str().into();
        } else if secrets == SecretSelection::None
            && is_required_secret(name)
            && value(live_parameter(name)).is_null()
        {
            new_parameter["value"] = SENSITIVE_VALUE_MASK.into();
        }

        let has_new_value = !new_parameter["value"].is_null()
            && (new_parameter["sensitive"] == true || new_parameter["value"] != *value(live_parameter(name)));
        if has_new_value || live_parameter(name).is_none() {
            updates.insert(
                name.to_owned(),
                Update { before: live_parameter(name).map(writable_fields), after: Some(new_parameter) },
            );
        }
    }

    Ok(updates)
}

/// Whether a flow that has this parameter cannot work without its value.
fn is_required_secret(name: &str) -> bool {
    match name {
        "kafka.security.protocol" => true,
        "kafka.sasl.password" => false,
        _ => name.rsplit_once('.').is_some_and(|(_, suffix)| suffix == "password" || suffix == "key"),
    }
}

/// Reads the addresses and secrets that the document only refers to. Both predicates take the name of a parameter:
/// `is_used` tells whether the flow has it, and `is_needed` whether its secret is to be read in this run.
fn local_values(
    pipeline: &Pipeline,
    is_used: impl Fn(&str) -> bool,
    is_needed: impl Fn(&str) -> bool,
) -> cli::Result<BTreeMap<String, String>> {
    let mut values_by_name = BTreeMap::new();
    for (name, database) in pipeline.databases.iter().filter(|(name, _)| is_used(&format!("{name}.url"))) {
        let password_parameter = format!("{name}.password");
        if connection::secret_reference(&database.url).is_some() {
            let to_error = |reason| Error::invalid(format!("reading databases.{name}.url"), reason);
            let url = connection::read_url(pipeline, name).map_err(to_error)?.url;
            let address = connection::Connection::new(pipeline, name).map_err(to_error)?.address;
            if let Url::Postgres(server) | Url::Mysql(server) = url {
                let password = server.password.filter(|_| is_needed(&password_parameter));
                values_by_name.extend(password.map(|password| (password_parameter.clone(), password)));
            }

            values_by_name.extend(
                connection::ADDRESS_PARAMETERS
                    .into_iter()
                    .map(|suffix| format!("{name}.{suffix}"))
                    .zip(address),
            );
        }

        if let Some(secret) = &database.password
            && is_needed(&password_parameter)
        {
            values_by_name.insert(password_parameter, cli::read_secret(secret)?);
        }
    }

    for (name, secret) in pipeline.sources.iter().flat_map(clean_command::hash_keys) {
        if is_used(&name) && is_needed(&name) {
            // As in record-clean, every byte but the line ends is part of the key.
            let key = String::from_utf8(cli::read_secret_bytes(secret)?)
                .map_err(|_| Error::invalid(format!("reading the key {secret}"), "not text"))?;
            values_by_name.insert(name, key.trim_end_matches(['\r', '\n']).to_owned());
        }
    }

    let security = pipeline.kafka.as_ref().and_then(|kafka| kafka.security.as_ref());
    if let Some(secret) = security
        && is_needed("kafka.security.protocol")
    {
        let to_error = |reason| Error::invalid(format!("reading the settings {secret}"), reason);
        values_by_name
            .extend(connection::parse_kafka_security(&cli::read_secret(secret)?).map_err(to_error)?);
    }

    let login = pipeline.kafka.as_ref().and_then(|kafka| kafka.login.as_ref());
    if let Some(login) = login
        && is_needed("kafka.security.protocol")
    {
        let settings =
            login.settings().filter(|(name, _)| connection::KAFKA_SECURITY_SETTINGS.contains(name));
        values_by_name.extend(settings.map(|(name, value)| (format!("kafka.{name}"), value.to_owned())));
        values_by_name.insert("kafka.sasl.password".into(), cli::read_secret(&login.password)?);
    }
    Ok(values_by_name)
}

/// Returns the request body that sets a parameter to `after`, or deletes it for `None`.
pub(crate) fn update_request(name: &str, after: Option<&Value>) -> Value {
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
