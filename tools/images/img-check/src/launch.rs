//! Works out the command, user and variables with which a container starts.

use std::collections::BTreeMap;

use app_files::java::Variables;
use serde::Deserialize;

use crate::chart::Container;

/// The `PATH` that container runtimes give an image without one.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

#[derive(Deserialize)]
struct ImageConfig {
    config: Option<RuntimeConfig>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RuntimeConfig {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    working_dir: Option<String>,
    user: Option<String>,
    exposed_ports: Option<BTreeMap<String, serde_json::Value>>,
}

pub(crate) struct Launch {
    pub(crate) argv: Vec<String>,
    pub(crate) variables: Variables,
    /// `USER[:GROUP]`; empty for root.
    pub(crate) user: String,
    pub(crate) exposed_ports: Vec<u16>,
    working_directory: String,
}

impl Launch {
    /// Combines an image's config with a pod's container, as Kubernetes does.
    pub(crate) fn new(image_config: &[u8], container: Option<&Container>) -> serde_json::Result<Self> {
        let image = serde_json::from_slice::<ImageConfig>(image_config)?.config.unwrap_or_default();
        let no_container = Container::default();
        let container = container.unwrap_or(&no_container);
        let argv = if !container.command.is_empty() {
            [container.command.clone(), container.args.clone()]
        } else if !container.args.is_empty() {
            [image.entrypoint.unwrap_or_default(), container.args.clone()]
        } else {
            [image.entrypoint.unwrap_or_default(), image.cmd.unwrap_or_default()]
        };

        let own_variables = image.env.iter().flatten().filter_map(|entry| entry.split_once('='));
        let mut variables: Variables =
            own_variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        variables.extend(container.variables.clone());

        let ports = image.exposed_ports.unwrap_or_default();
        Ok(Self {
            argv: argv.concat(),
            variables,
            user: container.user.clone().or(image.user).unwrap_or_default(),
            exposed_ports: ports.keys().filter_map(|port| port.split('/').next()?.parse().ok()).collect(),
            working_directory: container.working_directory.clone().or(image.working_dir).unwrap_or_default(),
        })
    }

    /// Returns the user's ID if it is a number.
    pub(crate) fn user_id(&self) -> Option<u32> {
        match self.user.split(':').next() {
            None | Some("" | "root") => Some(0),
            Some(name) => name.parse().ok(),
        }
    }

    pub(crate) fn absolute(&self, path: &str) -> String {
        if path.starts_with('/') { path.to_owned() } else { format!("{}/{path}", self.working_directory) }
    }

    /// Returns the paths at which a program is looked for, in order.
    pub(crate) fn program_paths(&self, name: &str) -> Vec<String> {
        if name.contains('/') {
            return vec![self.absolute(name)];
        }
        let directories = self.variables.get("PATH").map_or(DEFAULT_PATH, String::as_str).split(':');
        directories.map(|directory| self.absolute(&format!("{directory}/{name}"))).collect()
    }

    /// Returns the arguments, with the script of `sh -c` split into words. A word with a variable is left out.
    pub(crate) fn words(&self) -> Vec<&str> {
        match &self.argv[..] {
            [shell, option, script, ..] if shell.ends_with("sh") && option == "-c" => script
                .split_whitespace()
                .filter(|word| !word.contains('$'))
                .map(|word| word.trim_matches(['"', '\'']))
                .collect(),
            argv => argv.iter().map(String::as_str).collect(),
        }
    }
}
