//! Finds the arguments without which an application only prints its usage.

use std::path::{Path, PathBuf};

use super::application::Application;
use super::sources;

/// The place of the configuration file in the image.
pub(super) const CONFIGURATION_PATH: &str = "/app/config.yml";
/// The texts that show that a main class parses its arguments.
const PARSER_MARKS: [&str; 6] =
    ["args[", "args.length", "picocli", "jcommander", "org.apache.commons.cli", "kohsuke.args4j"];
/// The directories of a module that may have Dropwizard's configuration.
const CONFIGURATION_DIRECTORIES: [&str; 4] = ["", "config", "conf", "src/main/resources"];

#[derive(Default)]
pub(super) struct Arguments {
    pub(super) words: Vec<String>,
    /// The project's file that they name as `CONFIGURATION_PATH`.
    pub(super) configuration: Option<PathBuf>,
    /// The port that this file sets.
    pub(super) port: Option<u16>,
    /// Whether the application reads arguments that are not known.
    pub(super) is_incomplete: bool,
}

impl Arguments {
    pub(super) fn find(application: &Application) -> Self {
        let main_classes = sources::main_classes(&application.directory);
        if main_classes.iter().any(|text| text.contains("io.dropwizard")) {
            return Self::for_dropwizard(&application.directory);
        }
        let parses = |text: &String| PARSER_MARKS.iter().any(|mark| text.contains(mark));
        Self { is_incomplete: main_classes.iter().any(parses), ..Self::default() }
    }

    fn for_dropwizard(module: &Path) -> Self {
        let directories = CONFIGURATION_DIRECTORIES.iter().map(|name| Path::new(".").join(module).join(name));
        let entries = directories.flat_map(std::fs::read_dir).flatten().flatten();
        let files: Vec<_> = entries.map(|entry| entry.path()).filter(|path| is_configuration(path)).collect();
        let [path] = &files[..] else {
            return Self { words: vec!["server".to_owned()], is_incomplete: true, ..Self::default() };
        };

        let text = sources::read(path);
        let connectors = ["applicationConnectors:", "connector:"].iter().find_map(|key| text.split_once(key));
        let port = connectors
            .and_then(|(_, rest)| sources::leading_number(rest.split_once("port:")?.1.trim_start()));

        Self {
            words: vec!["server".to_owned(), CONFIGURATION_PATH.to_owned()],
            configuration: Some(path.components().skip(1).collect()),
            port: port.and_then(|port| port.try_into().ok()),
            is_incomplete: false,
        }
    }
}

/// Whether a file is Dropwizard's configuration, with a name that can stand in a Dockerfile.
fn is_configuration(path: &Path) -> bool {
    let is_yaml = path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml");
    let is_plain = path.to_string_lossy().chars().all(super::application::is_plain);
    let is_section = |line: &str| ["server:", "logging:", "database:"].contains(&line.trim_end());
    is_yaml && is_plain && sources::read(path).lines().any(is_section)
}
