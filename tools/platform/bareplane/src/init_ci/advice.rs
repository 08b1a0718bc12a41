//! Names what `init ci` cannot decide, and what will not work on a default runner or in a pod.

use std::path::Path;

use app_files::dockerfile::{Dockerfile, Ignore, Variables};
use app_files::java::Settings;
use cli::warn_with_hint;

use super::application::Application;
use super::pom::VERSION_VARIABLE;
use super::runtime::{FIRST_UNPRIVILEGED_PORT, Runtime};
use super::sources;

/// The settings with which a build leaves tests out, without their spaces.
const SKIP_SETTINGS: [&str; 4] =
    ["<skipTests>true<", "<maven.test.skip>true<", "<skipITs>true<", "test.enabled=false"];
const DATABASE_STARTERS: [&str; 3] = ["starter-jdbc", "starter-data-jpa", "starter-data-jdbc"];
const EMBEDDED_DATABASES: [&str; 3] = ["h2", "hsqldb", "derby"];
const VARIABLES_HINT: &str = "set it in `env` of chart/values.yaml, or in a Secret of `envFromSecrets`";

pub(super) fn about_build(application: &Application) {
    if let Some((reason, hint)) = &application.obstacle {
        warn_with_hint(reason, hint);
    }
    if !application.is_java_stated {
        warn_with_hint(
            format!("the build states no version of Java: using {}", application.java),
            "if it needs another, change it in the pipeline and the Dockerfile",
        );
    }

    let mut has_tests = false;
    for path in &application.build_files {
        let text: String = sources::read(path).split_whitespace().collect();
        has_tests |= sources::code_below(&path.with_file_name("src/test")).next().is_some();
        if text.to_lowercase().contains("testcontainers") {
            warn_with_hint(
                format!(
                    "{}: Testcontainers needs a Docker daemon, which the stage `build` lacks on a default runner",
                    path.display()
                ),
                "give the stage `services` instead, exclude those tests, or use a runner with Docker",
            );
        }

        if SKIP_SETTINGS.iter().any(|setting| text.contains(setting)) {
            warn_with_hint(
                format!("{} skips tests, and the gate judges only those that run", path.display()),
                "remove that setting; without any report, the gate fails",
            );
        }
    }

    if !has_tests {
        warn_with_hint(
            "the project has no tests, so the stage `gates` will fail",
            "add a test, or remove that stage from the pipeline",
        );
    }
}

/// Reads the `.dockerignore` and the build file, if the project has them.
pub(super) fn about_image(application: &Application, build_file: &Path) {
    let name = build_file.display();
    if !build_file.exists() {
        let build = &application.build;
        let output = build.output.replace(VERSION_VARIABLE, build.version.as_deref().unwrap_or_default());
        for file in [".containerignore", ".dockerignore"] {
            if Ignore::parse(&sources::read(Path::new(file))).excludes(&output) {
                warn_with_hint(
                    format!("{file} excludes {output}, which the {name} copies"),
                    format!("add this line to it: !{}", build.output.replace(VERSION_VARIABLE, "*")),
                );
            }
        }
        return;
    }

    let replace_hint =
        "to get one that only copies the build's result, remove it and run `bareplane init ci` again";
    let dockerfile = match Dockerfile::parse(&sources::read(build_file), Variables::new(), &Variables::new())
    {
        Ok(dockerfile) => dockerfile,
        Err(error) => return warn_with_hint(format!("{name} is not checked: {error}"), replace_hint),
    };
    if dockerfile
        .stages
        .iter()
        .flat_map(|stage| &stage.instructions)
        .any(|instruction| instruction.keyword == "RUN")
    {
        warn_with_hint(
            format!("{name} has RUN, which needs privileges that a default runner lacks"),
            replace_hint,
        );
    }

    let last_instructions = dockerfile.stages.last().map_or(&[][..], |stage| &stage.instructions);
    let user = last_instructions
        .iter()
        .rfind(|instruction| instruction.keyword == "USER")
        .and_then(|user| user.words(&Variables::new()).ok());

    let user_id = user.and_then(|words| sources::leading_number(words.first()?));
    if user_id.is_none_or(|id| id == 0) {
        warn_with_hint(
            format!("{name} sets no numeric USER other than 0, which a chart with runAsNonRoot needs"),
            "end it with: USER 10001",
        );
    }
}

pub(super) fn about_runtime(application: &Application, runtime: &Runtime, has_own_chart: bool) {
    let Runtime { settings, port, .. } = runtime;
    for name in settings.unreadable_files() {
        warn_with_hint(
            format!("{name} cannot be read as YAML, so its port and other settings are unknown"),
            "check `port` in chart/values.yaml",
        );
    }
    if runtime.arguments.is_incomplete {
        warn_with_hint(
            "the application reads arguments, and without them it may only print its usage",
            "set `args` in the chart's values.yaml, and COPY the files that they name in the Dockerfile",
        );
    }

    if has_own_chart {
        cli::info("the pipeline compares the image with the chart in the repository of charts");
    } else if !runtime.is_port_known {
        warn_with_hint(
            format!("the application's port is unknown: the chart has {port}"),
            "set `port` in chart/values.yaml",
        );
    } else if *port < FIRST_UNPRIVILEGED_PORT {
        warn_with_hint(
            format!("the application listens on port {port}, which may need root"),
            "use a port from 1024, also in chart/values.yaml",
        );
    } else if let Some(variable) = &runtime.port_variable {
        cli::info(format!(
            "the application's own port is privileged or not fixed: the chart sets {variable} to {port}"
        ));
    }

    for directory in &runtime.writable_directories {
        cli::info(format!(
            "the application logs to {directory}, which must be among the chart's writable directories"
        ));
    }

    for key in
        settings.keys().filter(|key| settings.get(key).is_some_and(|value| names_local_server(key, &value)))
    {
        warn_with_hint(
            format!(
                "{key} names localhost, where a pod has no such server: override it with {}",
                Settings::variable_for(key)
            ),
            VARIABLES_HINT,
        );
    }

    for variable in settings.required_variables() {
        warn_with_hint(format!("the application's settings need the variable {variable}"), VARIABLES_HINT);
    }

    if settings
        .get("server.address")
        .is_some_and(|address| ["localhost", "127.0.0.1"].contains(&address.as_str()))
    {
        warn_with_hint(
            "server.address is loopback, which no probe reaches: override it with SERVER_ADDRESS=0.0.0.0",
            VARIABLES_HINT,
        );
    }

    let all_build_files: String = application.build_files.iter().map(|path| sources::read(path)).collect();
    let has_any = |text: &str, names: &[&str]| names.iter().any(|name| text.contains(name));
    let has_database =
        settings.keys().any(|key| key.starts_with("spring.datasource.") && key.ends_with("url"));
    if has_any(&application.build_text, &DATABASE_STARTERS)
        && !has_database
        && !has_any(&all_build_files, &EMBEDDED_DATABASES)
    {
        warn_with_hint(
            "the application needs a database, and its settings name none: it needs SPRING_DATASOURCE_URL",
            VARIABLES_HINT,
        );
    }

    if settings.keys().any(|key| key == "spring.config.import") {
        warn_with_hint(
            "spring.config.import loads settings that are not read here",
            "if they set the port, change `port` in chart/values.yaml",
        );
    }
}

/// Whether a setting is the address of a server on the same host.
fn names_local_server(key: &str, value: &str) -> bool {
    let is_host = key.ends_with("host") && ["localhost", "127.0.0.1"].contains(&value);
    is_host
        || ["localhost:", "127.0.0.1:", "//localhost/", "//127.0.0.1/"]
            .iter()
            .any(|host| value.contains(host))
}
