//! Renders the files of one service.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use values::quoting::{shell_word, yaml_string};

use super::application::Application;
use super::runtime::Runtime;
use super::{arguments, sources};

const PIPELINE_START: &str = "\
# What happens to a commit. Replace the names that end in .lan. All keys: man ci-render
workspace: fresh
pull_credentials: {registry.lan: registry-pull}
stages:
";
const STAGES: &str = include_str!("../../templates/ci-stages.yaml");
const SETTINGS: &str = include_str!("../../templates/delivery.conf");
const VALUES: &str = include_str!("../../templates/chart-values.yaml");
const WORKLOAD: &str = include_str!("../../templates/chart-workload.yaml");

pub(super) struct Service<'a> {
    pub(super) application: &'a Application,
    /// Whether the repository delivers another module already. This one's files and stages then have its name.
    pub(super) is_further: bool,
    branch: String,
}

fn main_dockerfile() -> &'static str {
    if Path::new("Containerfile").exists() { "Containerfile" } else { "Dockerfile" }
}

/// Whether the files with the plain names belong to another module.
fn has_other_service(application: &Application) -> bool {
    let settings = sources::read(Path::new("delivery.conf"));
    let project = settings.lines().find_map(|line| line.strip_prefix("PROJECT="));
    let delivered = project.and_then(|project| project.rsplit('/').next());
    if delivered == Some(&application.name()) {
        return false;
    }

    let dockerfile = sources::read(Path::new(main_dockerfile()));
    let is_copied = |output: &str| dockerfile.split_whitespace().any(|word| word == output);
    application.siblings.iter().any(|(name, output)| delivered == Some(name) || is_copied(output))
}

fn json_list(words: &[String]) -> String {
    let words: Vec<_> = words.iter().map(|word| format!("\"{word}\"")).collect();
    words.join(", ")
}

impl<'a> Service<'a> {
    pub(super) fn new(application: &'a Application, branch: String) -> Self {
        Self { application, is_further: has_other_service(application), branch }
    }

    fn suffix(&self) -> String {
        if self.is_further { format!("-{}", self.application.name()) } else { String::new() }
    }

    pub(super) fn settings_path(&self) -> PathBuf {
        format!("delivery{}.conf", self.suffix()).into()
    }

    pub(super) fn dockerfile_path(&self) -> PathBuf {
        if self.is_further {
            format!("{}.Dockerfile", self.application.name()).into()
        } else {
            main_dockerfile().into()
        }
    }

    fn fill_names(&self, template: &str) -> String {
        template
            .replace("@group@", &self.application.group())
            .replace("@name@", &self.application.name())
            .replace("@suffix@", &self.suffix())
    }

    pub(super) fn pipeline(&self) -> String {
        format!("{PIPELINE_START}{}", self.stages())
    }

    pub(super) fn stages(&self) -> String {
        let build = &self.application.build;
        let commands = if self.is_further { &build.module_commands } else { &build.commands };

        let is_word = self.branch.len() > 3 && self.branch.chars().all(|c| c.is_ascii_lowercase());
        let is_keyword = ["true", "false", "null"].contains(&self.branch.as_str());
        let branch = if is_word && !is_keyword { self.branch.clone() } else { yaml_string(&self.branch) };

        self.fill_names(STAGES)
            .replace("@release@", env!("CARGO_PKG_VERSION"))
            .replace("@build_image@", &build.image)
            .replace("@build_script@", &commands.join("\n      "))
            .replace("@artifacts@", &build.artifacts.join(", "))
            .replace("@reports@", build.reports)
            .replace("@report_files@", build.report_files)
            .replace("@branch@", &branch)
    }

    pub(super) fn settings(&self) -> String {
        let build = &self.application.build;
        let mut options = Vec::new();
        if self.is_further {
            options.push(format!("--file {}", shell_word(&self.dockerfile_path().display().to_string())));
        }
        if let Some(command) = &build.version_command {
            options.push(format!("--build-arg \"PROJECT_VERSION=$({command})\""));
        }

        let is_maven = build.reports == super::maven::REPORTS;
        let reports = if is_maven { String::new() } else { format!("TEST_REPORTS=('{}')\n", build.reports) };
        self.fill_names(SETTINGS)
            .replace("@test_reports@", &reports)
            .replace("@image_options@", &options.join(" "))
    }

    pub(super) fn dockerfile(&self, runtime: &Runtime) -> String {
        let build = &self.application.build;
        let mut text = format!("FROM eclipse-temurin:{}-jre\n", self.application.java);
        if let Some(version) = &build.version {
            _ = writeln!(text, "ARG PROJECT_VERSION={version}");
        }

        _ = writeln!(text, "COPY {} {}", build.output, build.image_path);
        if let Some(path) = &runtime.arguments.configuration {
            _ = writeln!(text, "COPY {} {}", path.display(), arguments::CONFIGURATION_PATH);
        }

        // An application that writes to a relative path, such as a log or an embedded database, needs a directory for that.
        text.push_str("USER 10001\nWORKDIR /tmp\n");
        _ = writeln!(
            text,
            "ENTRYPOINT [\"java\", \"-XX:MaxRAMPercentage=60.0\", {}]",
            json_list(&build.java_arguments)
        );
        if !runtime.arguments.words.is_empty() {
            _ = writeln!(text, "CMD [{}]", json_list(&runtime.arguments.words));
        }
        text
    }

    pub(super) fn chart(&self, runtime: &Runtime) -> [(PathBuf, String); 3] {
        let env =
            runtime.port_variable.as_ref().map_or_default(|name| format!("{name}: \"{}\"", runtime.port));
        let writable: Vec<_> = runtime.writable_directories.iter().map(|path| yaml_string(path)).collect();
        let values = self
            .fill_names(VALUES)
            .replace("@port@", &runtime.port.to_string())
            .replace("@env@", &format!("{{{env}}}"))
            .replace("@writable@", &format!("[{}]", writable.join(", ")));

        let directory = PathBuf::from(format!("chart{}", self.suffix()));
        [
            (directory.join("Chart.yaml"), self.fill_names("apiVersion: v2\nname: @name@\nversion: 0.1.0\n")),
            (directory.join("values.yaml"), values),
            (directory.join("templates/workload.yaml"), self.fill_names(WORKLOAD)),
        ]
    }
}
