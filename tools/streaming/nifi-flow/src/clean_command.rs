//! Builds the record-clean command that a flow runs for rules that NiFi's processors lack.

use nifi::{Parameter, SECRET_PROPERTY_PREFIX};
use pipeline::clean::{Hash, Rule};
use pipeline::{Pipeline, SecretRef, Source};
use serde_json::json;

use crate::RenderArgs;
use crate::clean::translate_rules;

pub(crate) const KEY_DESCRIPTION: &str = "The key of a hash rule";

pub(crate) struct CleanCommand {
    argv: Vec<String>,
    environment: Vec<(String, String)>,
}

impl CleanCommand {
    /// Returns `None` if NiFi's own processors do the cleaning.
    pub(crate) fn for_source(pipeline: &Pipeline, source: &Source, options: &RenderArgs) -> Option<Self> {
        let schema = pipeline.topics[&source.to].schema.clone().map(Rule::Schema);
        if let Some(program) = &options.record_clean {
            let argv = [program, "--pipeline", &options.document_path(pipeline), "--step", &source.name]
                .map(str::to_owned);
            return if !source.clean.is_empty() || schema.is_some() {
                Some(Self { argv: argv.into(), environment: Vec::new() })
            } else {
                None
            };
        }

        let reason =
            translate_rules(source).err().or(schema.as_ref().map(|_| "its topic has a schema".to_owned()))?;

        cli::info(format!("{} needs record-clean on NiFi's PATH; {reason}", source.name));
        let mut command = Self { argv: vec!["record-clean".to_owned()], environment: Vec::new() };
        for mut rule in source.clean.iter().cloned().chain(schema) {
            if let Rule::Hash(Hash { key: Some(key), fields }) = &mut rule {
                let variable = format!("{SECRET_PROPERTY_PREFIX}{}", command.environment.len());
                command
                    .environment
                    .push((variable.clone(), format!("#{{{}}}", key_parameter(source, fields))));
                *key = SecretRef::Env(variable);
            }
            command.argv.push(format!("--rule={}", escape(&json!(rule).to_string())));
        }

        Some(command)
    }

    /// Returns the properties of an `ExecuteStreamCommand` whose shell runs `script` with the command as arguments.
    pub(crate) fn properties(&self, script: &str) -> Vec<(String, String)> {
        let arguments = ["-c", script, "sh"].into_iter().map(str::to_owned).chain(self.argv.clone());
        let properties =
            arguments.enumerate().map(|(index, argument)| (format!("command.argument.{index}"), argument));
        properties.chain(self.environment.clone()).collect()
    }
}

/// Escapes what NiFi would evaluate in JSON text, and what Java would lose in the C locale.
fn escape(json: &str) -> String {
    let is_plain = |c: char| c.is_ascii() && !matches!(c, '$' | '#');
    json.chars()
        .map(|c| if is_plain(c) { c.to_string() } else { format!("\\U{:08x}", u32::from(c)) })
        .collect()
}

/// Names a key after the fields that it hashes, so that its rule can move.
fn key_parameter(source: &Source, fields: &impl serde::Serialize) -> String {
    format!("{}.{}.key", source.name, &files::sha256_hex(json!(fields).to_string().as_bytes())[..8])
}

/// Returns the parameter name and the secret of each `hash` rule.
pub(crate) fn hash_keys(source: &Source) -> impl Iterator<Item = (String, &SecretRef)> {
    source.clean.iter().filter_map(move |rule| match rule {
        Rule::Hash(Hash { key: Some(key), fields }) => Some((key_parameter(source, fields), key)),
        _ => None,
    })
}

pub(crate) fn key_parameters(source: &Source) -> impl Iterator<Item = Parameter> {
    hash_keys(source).map(|(name, _)| Parameter {
        name,
        value: None,
        sensitive: true,
        description: KEY_DESCRIPTION.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_escaped_rule_is_the_same_rule_without_expressions() {
        let rules = pipeline::clean::parse(r"default: {größe: '${a} \#{b} 😀'}").unwrap();
        let text = escape(&json!(rules[0]).to_string());
        assert!(nifi::is_literal(&text) && text.is_ascii());
        assert_eq!(pipeline::clean::parse(&text).unwrap(), rules);
    }
}
