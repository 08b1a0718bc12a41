//! The configuration of an image, and the instructions that change only that.

use std::collections::BTreeMap;

use app_files::dockerfile::{Instruction, Variables};
use oci::{Digest, Platform};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The fields that an image inherits from its base (OCI image specification, config.md).
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Config {
    pub(super) created: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    author: Option<String>,
    #[serde(flatten)]
    platform: Platform,
    #[serde(rename = "config")]
    pub(super) settings: Settings,
    rootfs: RootFs,
    history: Option<Vec<Value>>,
}

#[derive(Clone, Serialize, Deserialize)]
struct RootFs {
    #[serde(rename = "type")]
    kind: String,
    diff_ids: Option<Vec<Digest>>,
}

impl Default for RootFs {
    fn default() -> Self {
        Self { kind: "layers".to_owned(), diff_ids: Some(Vec::new()) }
    }
}

/// The settings for containers. Go writes null for an empty list or map.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Settings {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    exposed_ports: Option<BTreeMap<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    env: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entrypoint: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cmd: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    volumes: Option<BTreeMap<String, Value>>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) working_dir: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) labels: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "String::is_empty")]
    stop_signal: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    healthcheck: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shell: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) on_build: Option<Vec<String>>,
}

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

impl Config {
    pub(super) fn empty(platform: Platform) -> Self {
        Self { platform, ..Self::default() }
    }

    /// Adds what builders add to a base: a `PATH`, and a history entry for each layer.
    pub(super) fn complete(&mut self) {
        if !self.environment().any(|(name, _)| name == "PATH") {
            self.set_variable("PATH", DEFAULT_PATH);
        }
        let history = self.history.get_or_insert_default();
        let described = history.iter().filter(|entry| entry["empty_layer"] != true).count();
        history.extend((described..self.rootfs.diff_ids.get_or_insert_default().len()).map(|_| json!({})));
    }

    pub(super) fn add_history(&mut self, created: &str, instruction: &str, diff_id: Option<&Digest>) {
        let mut entry = json!({"created": created, "created_by": instruction});
        match diff_id {
            Some(diff_id) => self.rootfs.diff_ids.get_or_insert_default().push(diff_id.clone()),
            None => entry["empty_layer"] = true.into(),
        }
        self.history.get_or_insert_default().push(entry);
    }

    pub(super) fn environment(&self) -> impl Iterator<Item = (&str, &str)> {
        self.settings.env.iter().flatten().filter_map(|variable| variable.split_once('='))
    }

    fn set_variable(&mut self, name: &str, value: &str) {
        let env = self.settings.env.get_or_insert_default();
        let variable = format!("{name}={value}");
        match env.iter_mut().find(|existing| existing.split('=').next() == Some(name)) {
            Some(existing) => *existing = variable,
            None => env.push(variable),
        }
    }

    /// Applies an instruction that changes no file. `has_own_cmd` tells whether the stage has had a `CMD`.
    pub(super) fn apply(
        &mut self,
        instruction: &Instruction,
        variables: &Variables,
        has_own_cmd: bool,
    ) -> Result<(), app_files::dockerfile::Error> {
        let text = || instruction.expand(&instruction.text, variables);
        let settings = &mut self.settings;
        match instruction.keyword.as_str() {
            "ENV" => instruction
                .assignments(variables)?
                .iter()
                .for_each(|(name, value)| self.set_variable(name, value)),
            "LABEL" => settings.labels.get_or_insert_default().extend(instruction.assignments(variables)?),
            "WORKDIR" => {
                settings.working_dir =
                    super::tree::join(&settings.working_dir, text()?).display().to_string();
            }
            "HEALTHCHECK" => settings.healthcheck = Some(healthcheck(instruction)?),
            "SHELL" => {
                let shell = instruction.json_array().filter(|words| !words.is_empty());
                settings.shell = Some(shell.ok_or_else(|| instruction.error("SHELL takes a JSON array"))?);
            }
            "ONBUILD" => settings.on_build.get_or_insert_default().push(instruction.text.clone()),
            "USER" => settings.user = text()?,
            "STOPSIGNAL" => settings.stop_signal = text()?,
            "MAINTAINER" => self.author = Some(instruction.text.clone()),
            "CMD" => settings.cmd = settings.command(instruction),
            "ENTRYPOINT" => {
                settings.entrypoint = settings.command(instruction);
                // The base's arguments are for the base's entry point.
                settings.cmd.take_if(|_| !has_own_cmd);
            }
            "VOLUME" => {
                let volumes = instruction.words(variables)?.into_iter().map(|path| (path, json!({})));
                settings.volumes.get_or_insert_default().extend(volumes);
            }
            "EXPOSE" => {
                for word in instruction.words(variables)?.iter().flat_map(|word| word.split_whitespace()) {
                    let ports =
                        parse_ports(word).ok_or_else(|| instruction.error(format!("{word} is no port")))?;
                    settings
                        .exposed_ports
                        .get_or_insert_default()
                        .extend(ports.map(|port| (port, json!({}))));
                }
            }
            keyword => return Err(instruction.error(format!("{keyword} needs a builder"))),
        }

        Ok(())
    }
}

impl Settings {
    fn command(&self, instruction: &Instruction) -> Option<Vec<String>> {
        let in_shell = || {
            let shell = self.shell.clone().unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]);
            [shell, vec![instruction.text.clone()]].concat()
        };
        Some(instruction.json_array().unwrap_or_else(in_shell)).filter(|words| !words.is_empty())
    }
}

fn healthcheck(instruction: &Instruction) -> Result<Map<String, Value>, app_files::dockerfile::Error> {
    let (kind, command) = instruction.text.split_once(char::is_whitespace).unwrap_or((&instruction.text, ""));
    let test = match (kind.to_uppercase().as_str(), command.trim()) {
        ("NONE", "") => json!(["NONE"]),
        ("CMD", command) if !command.is_empty() => match serde_json::from_str::<Vec<String>>(command) {
            Ok(words) => ["CMD".to_owned()].into_iter().chain(words).collect(),
            Err(_) => json!(["CMD-SHELL", command]),
        },
        _ => return Err(instruction.error("HEALTHCHECK takes NONE, or CMD and a command")),
    };

    let mut check = Map::from_iter([("Test".to_owned(), test)]);
    for (flag, text) in &instruction.flags {
        let text = text.trim_matches(['"', '\'']);
        let nanoseconds = values::parse_duration(text).and_then(|time| u64::try_from(time.as_nanos()).ok());
        let (key, value) = match flag.as_str() {
            "interval" => ("Interval", nanoseconds),
            "timeout" => ("Timeout", nanoseconds),
            "start-period" => ("StartPeriod", nanoseconds),
            "start-interval" => ("StartInterval", nanoseconds),
            _ => ("Retries", text.parse().ok()),
        };
        let value = value.ok_or_else(|| instruction.error(format!("--{flag}={text} is invalid")))?;
        if value != 0 {
            check.insert(key.to_owned(), value.into());
        }
    }

    Ok(check)
}

/// Parses `[[ADDRESS:]HOST_PORT:]PORT[-PORT][/PROTOCOL]`. An image keeps nothing of the host's side.
fn parse_ports(text: &str) -> Option<impl Iterator<Item = String> + use<>> {
    let text = text.rsplit(':').next()?;
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = ["tcp", "udp", "sctp"].into_iter().find(|known| protocol.eq_ignore_ascii_case(known))?;
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let range = first.parse::<u16>().ok()?..=last.parse().ok()?;
    if range.is_empty() {
        return None;
    }
    Some(range.map(move |port| format!("{port}/{protocol}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_exposes_each_port() {
        assert_eq!(parse_ports("53-54/UDP").unwrap().collect::<Vec<_>>(), ["53/udp", "54/udp"]);
        assert!(["http", "80/icmp", "9-8", "65536"].into_iter().all(|text| parse_ports(text).is_none()));
    }
}
