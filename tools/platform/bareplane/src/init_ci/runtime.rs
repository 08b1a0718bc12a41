//! Finds what an application needs to run: its port, and the directories that it writes to.

use std::collections::BTreeSet;

use app_files::java::{Settings, Variables};

use super::application::Application;
use super::arguments::Arguments;
use super::sources::{self, leading_number};

/// The default of Spring Boot, Quarkus, Micronaut and Dropwizard.
const DEFAULT_PORT: u16 = 8080;
const FRAMEWORKS: [&str; 3] = ["boot", "quarkus", "micronaut"];
/// Only root may listen on a lower port, unless the node allows it.
pub(super) const FIRST_UNPRIVILEGED_PORT: u16 = 1024;
/// The calls with which small servers name their port.
const LISTEN_CALLS: [&str; 6] =
    [".listen(", "InetSocketAddress(", "new Server(", ".start(", "port(", "Port("];
const LOG_SETTINGS: [&str; 3] = ["logback", "log4j2", "log4j"];

pub(super) struct Runtime {
    pub(super) settings: Settings,
    pub(super) arguments: Arguments,
    pub(super) port: u16,
    pub(super) is_port_known: bool,
    /// The variable that moves the application from a privileged or random port to `port`.
    pub(super) port_variable: Option<String>,
    pub(super) writable_directories: BTreeSet<String>,
}

impl Runtime {
    pub(super) fn find(application: &Application) -> Self {
        let resources = application.directory.join("src/main/resources");
        let read = |name: &str| Some(sources::read(&resources.join(name)));
        let settings = Settings::read(read, &Variables::new());
        let has_framework = FRAMEWORKS.iter().any(|name| application.build_text.contains(name))
            || sources::main_classes(&application.directory)
                .iter()
                .any(|text| text.contains("org.springframework.boot"));
        let arguments = Arguments::find(application);

        let port_key = settings.port_key();
        let (port, port_variable) = match settings.port() {
            Some((_, port)) if port >= FIRST_UNPRIVILEGED_PORT => (Some(port), None),
            _ if port_key.is_some() => (Some(DEFAULT_PORT), port_key.map(Settings::variable_for)),
            _ if !arguments.words.is_empty() => (arguments.port.or(Some(DEFAULT_PORT)), None),
            _ if has_framework => (Some(DEFAULT_PORT), None),
            _ => (port_in_code(application), None),
        };

        let log_files = sources::files_below(&resources).into_iter().filter(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            path.parent() == Some(&resources) && LOG_SETTINGS.iter().any(|prefix| name.starts_with(prefix))
        });
        let mut paths: Vec<_> =
            log_files.flat_map(|path| absolute_log_paths(&sources::read(&path))).collect();
        paths.extend(settings.get("logging.file.path").map(|directory| format!("{directory}/")));
        paths.extend(settings.get("logging.file.name"));

        Self {
            port: port.unwrap_or(DEFAULT_PORT),
            is_port_known: port.is_some(),
            port_variable,
            writable_directories: outermost_directories(&paths),
            settings,
            arguments,
        }
    }
}

/// Returns the port that the code names, if it names only one.
fn port_in_code(application: &Application) -> Option<u16> {
    let mut ports = BTreeSet::new();
    for text in sources::code_below(&application.directory.join("src/main")) {
        let numbers =
            LISTEN_CALLS.iter().flat_map(|call| text.split(call).skip(1)).filter_map(leading_number);
        ports.extend(numbers.filter_map(|number| u16::try_from(number).ok()).filter(|port| *port >= 80));
    }
    if ports.len() == 1 { ports.pop_first() } else { None }
}

/// Returns the absolute paths in the settings of Logback or Log4j: after a quote, a tag, `=` or a default's `:-`.
fn absolute_log_paths(text: &str) -> Vec<String> {
    let is_path_character = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    let starts = ["=\"/", ">/", ":-/", "=/"].into_iter().flat_map(|mark| text.split(mark).skip(1));
    starts.filter_map(|rest| Some(format!("/{}", rest.split(|c| !is_path_character(c)).next()?))).collect()
}

/// Returns the directories of these paths, without those inside another and those that are writable anyway.
fn outermost_directories(paths: &[String]) -> BTreeSet<String> {
    let directory_of = |path: &String| {
        let (parent, name) = path.rsplit_once('/')?;
        let directory = if name.is_empty() || name.contains('.') { parent } else { path };
        let is_usable =
            directory.starts_with('/') && !["tmp", "dev", "app", ""].contains(&directory.split('/').nth(1)?);
        if is_usable { Some(directory.to_owned()) } else { None }
    };
    let directories: BTreeSet<_> = paths.iter().filter_map(directory_of).collect();
    let is_inner =
        |directory: &&String| directories.iter().any(|other| directory.starts_with(&format!("{other}/")));
    directories.iter().filter(|directory| !is_inner(directory)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_directories_of_absolute_log_files() {
        let text = r#"<c xmlns="http://a/b"><property value="/var/log/shop"/><file>/var/log/shop/old/a.log</file>
            <file>${HOME:-/data}/a.log</file><file>logs/a.log</file><file>/tmp/a.log</file><file>/a.log</file></c>"#;
        assert_eq!(
            Vec::from_iter(outermost_directories(&absolute_log_paths(text))),
            ["/data", "/var/log/shop"]
        );
    }
}
