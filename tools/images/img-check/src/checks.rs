//! Checks the entry point, and compares the user and the port with the chart.

use records::{Finding, Rule, Severity, Status};

use crate::chart::Container;
use crate::file_system::{EXECUTE, FileSystem};
use crate::java::Application;
use crate::launch::Launch;

const ENTRY_POINT: Rule =
    Rule::new("img-check", "entry-point", Severity::High, "a container needs a program to start")
        .fix("check ENTRYPOINT, CMD and the base image in the Dockerfile");
const USER: Rule = Rule::new(
    "img-check",
    "user",
    Severity::High,
    "with runAsNonRoot, the kubelet starts only a numeric user other than 0",
)
.fix("end the Dockerfile with a line such as USER 10001");
const PORT: Rule = Rule::new(
    "img-check",
    "port",
    Severity::High,
    "a pod gets no traffic until the probe of its port passes",
)
.fix("set the chart's port to that of the application");

pub(crate) fn entry_point(target: &str, launch: &Launch, files: &FileSystem) -> Finding {
    let Some(program) = launch.argv.first() else {
        return ENTRY_POINT
            .finding(target, Status::Warn)
            .with_current("the image has no command, so its pod must give one");
    };
    let candidates: Vec<_> =
        launch.program_paths(program).iter().filter_map(|path| files.find(path)).collect();
    let (can_start, state) = if candidates.iter().any(|file| file.permits(launch.user_id(), EXECUTE)) {
        (true, "exists")
    } else if candidates.is_empty() {
        (false, "is not in the image")
    } else {
        (false, "is not executable for the user")
    };
    ENTRY_POINT.pass_if(target, can_start).with_current(format!("{program} {state}"))
}

pub(crate) fn user(target: &str, launch: &Launch, container: &Container) -> Finding {
    if !container.must_not_be_root {
        return USER.not_applicable(target, "the chart does not set runAsNonRoot");
    }
    let user = if launch.user.is_empty() { "root" } else { &launch.user };
    USER.pass_if(target, launch.user_id().is_some_and(|id| id != 0))
        .with_current(format!("the image runs as {user}"))
}

pub(crate) fn port(
    target: &str,
    launch: &Launch,
    container: &Container,
    application: Option<&Application>,
) -> Finding {
    let Some(expected) = container.ports.first() else {
        return PORT.not_applicable(target, "the chart names no port");
    };
    if let Some(name) = application.and_then(|application| application.settings.unreadable_files().first()) {
        return PORT.finding(target, Status::Fail).with_current(format!("{name} is no valid YAML"));
    }

    let is_in_options =
        launch.argv.iter().chain(launch.variables.values()).any(|text| text.contains(".port="));
    let configured = application.and_then(|application| application.settings.port());
    let may_be_overridden = is_in_options
        || container.has_hidden_settings
        || application.is_some_and(Application::imports_settings);
    let (ports, source, is_certain) = if let Some((key, port)) = configured {
        (vec![port], key, !may_be_overridden)
    } else if !launch.exposed_ports.is_empty() {
        (launch.exposed_ports.clone(), "EXPOSE", !may_be_overridden)
    } else if let Some(port) = application.and_then(Application::default_port) {
        (vec![port], "Spring Boot's default", false)
    } else {
        return PORT
            .finding(target, Status::Warn)
            .with_current(format!("the image names no port to compare with the chart's {expected}"))
            .with_expected(expected);
    };

    let status = match ports.iter().find(|port| container.ports.contains(port)) {
        Some(port) => return PORT.finding(target, Status::Pass).with_current(format!("{source} is {port}")),
        None if is_certain => Status::Fail,
        None => Status::Warn,
    };
    PORT.finding(target, status)
        .with_current(format!("{source} is {}, but the chart has {expected}", ports[0]))
        .with_expected(expected)
}
