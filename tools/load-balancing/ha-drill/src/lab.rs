//! The lab that a drill runs in: its nodes, how to run a command on each, and the commands of each scenario.
//! It comes from a lab file, from options, or both.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::Deserialize;

use crate::argv::Argv;
use crate::scenario::{Commands, Scenario};

/// A lab file. Command-line options override its fields.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Lab {
    /// Format version. Only 1 is supported, which is also the default.
    #[serde(default)]
    pub(crate) version: Option<u64>,
    /// Command prefix by node name, such as `ssh lb1`, that runs a command on that node.
    #[serde(default)]
    pub(crate) nodes: BTreeMap<String, Vec<String>>,
    /// Command that prints a node's addresses in the format of `ip -json address`.
    #[serde(default = "ip_address")]
    pub(crate) address: Vec<String>,
    /// Command that must succeed before and after each run.
    #[serde(default)]
    pub(crate) ready: Option<Vec<String>>,
    /// Commands by scenario. They override the default systemd commands.
    #[serde(default)]
    pub(crate) scenarios: BTreeMap<Scenario, Commands>,
}

pub(crate) fn ip_address() -> Vec<String> {
    ["{via}", "ip", "-json", "address"].map(str::to_owned).to_vec()
}

/// `NODE=PREFIX`, the value of `--via`.
#[derive(Clone, Debug)]
pub(crate) struct NodePrefix {
    pub(crate) node: String,
    pub(crate) prefix: Vec<String>,
}

impl FromStr for NodePrefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (node, prefix) = text.split_once('=').ok_or("is not NODE=PREFIX, such as lb1='ssh lb1'")?;
        let prefix = prefix.parse::<Argv>()?.0;
        Ok(Self { node: node.to_owned(), prefix })
    }
}

impl Lab {
    /// Returns a message for each problem: a node name that a command could misread, a missing or empty
    /// command, or an unsupported version.
    pub(crate) fn validation_errors(&self) -> Vec<String> {
        let is_valid_name = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphanumeric())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        let name_errors = self.nodes.keys().filter(|name| !is_valid_name(name));
        let name_errors = name_errors
            .map(|name| format!("node `{name}`: a name has letters, digits, `.`, `_` and `-` only"));
        let command_errors = self.scenarios.iter().flat_map(|(scenario, commands)| {
            let Commands { prepare, inject, heal } = commands;
            let lacks_inject = inject.is_none() && *scenario != Scenario::None;
            let has_empty_command = [prepare, inject, heal].into_iter().flatten().any(Vec::is_empty);
            let missing_inject_error =
                if lacks_inject { Some(format!("{}: no `inject`", scenario.name())) } else { None };
            missing_inject_error
                .into_iter()
                .chain(has_empty_command.then(|| format!("{}: a command has no words", scenario.name())))
        });

        let is_empty = |argv: &&Vec<String>| argv.is_empty();
        let other_errors = [Some(&self.address), self.ready.as_ref()].into_iter().flatten().filter(is_empty);
        let other_errors = other_errors.map(|_| "`address` or `ready` has no words".to_owned());
        let version_error = self.version.filter(|version| *version != 1);
        let version_error = version_error
            .map(|version| format!("version {version} is for another release: this one knows 1"));
        name_errors.chain(command_errors).chain(other_errors).chain(version_error).collect()
    }

    /// Expands the placeholders in `command`: the argument `{via}` becomes the node's prefix, and `{node}`
    /// inside an argument becomes its name.
    pub(crate) fn expand(&self, command: &[String], node: Option<&str>) -> Result<Vec<String>, String> {
        let mut argv = Vec::new();
        for arg in command {
            if !arg.contains("{node}") && arg != "{via}" {
                argv.push(arg.clone());
                continue;
            }
            let name =
                node.ok_or_else(|| format!("`{arg}` of a command stands for a node, and there is none"))?;
            if arg == "{via}" {
                let prefix = self.nodes.get(name).ok_or_else(|| format!("no --via for the node `{name}`"))?;
                argv.extend_from_slice(prefix);
            } else {
                argv.push(arg.replace("{node}", name));
            }
        }

        Ok(argv)
    }
}

/// Returns whether any of the commands contains a `{node}` or `{via}` placeholder.
pub(crate) fn has_node_placeholder(commands: &Commands) -> bool {
    let stages = [&commands.prepare, &commands.inject, &commands.heal];
    stages.into_iter().flatten().flatten().any(|arg| arg.contains("{node}") || arg == "{via}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lab() -> Lab {
        serde_json::from_str(r#"{"nodes": {"lb1": ["ssh", "-q", "lb1"], "lb2": []}}"#).unwrap()
    }

    fn argv(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn expands_via_and_node_placeholders() {
        let command = argv("{via} kill p-{node} {x}");
        assert_eq!(lab().expand(&command, Some("lb1")).unwrap(), argv("ssh -q lb1 kill p-lb1 {x}"));
        assert_eq!(lab().expand(&command, Some("lb2")).unwrap(), argv("kill p-lb2 {x}"));
    }

    #[test]
    fn placeholders_require_a_known_node() {
        assert!(lab().expand(&argv("{via} kill"), None).is_err());
        assert!(lab().expand(&argv("{via} kill"), Some("lb3")).is_err());
        assert!(lab().expand(&argv("kill"), None).is_ok());
    }

    #[test]
    fn rejects_node_names_that_look_like_options_or_paths() {
        let mut lab = lab();
        for name in ["-f", "a/b", "a b", ""] {
            lab.nodes.insert(name.into(), vec![]);
        }
        assert_eq!(lab.validation_errors().len(), 4);
    }
}
