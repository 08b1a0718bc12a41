//! Writes what a Java project lacks for delivery: a pipeline, a Dockerfile, a scan policy and a chart.

// `maven` and `gradle` describe each module as an `Application`, of which `application` selects one. `sources` and `runtime`
// find what it needs to run, and `advice` names what the user has to decide.
mod advice;
mod application;
mod branch;
mod gradle;
mod maven;
mod pom;
mod runtime;
mod sources;

use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Out, Result};
use quoting::yaml_string;

use crate::init::{SCAN_POLICY, SCAN_POLICY_FILE, create_file};
use application::Application;
use runtime::Runtime;

const PIPELINE: &str = include_str!("../../templates/java-ci.yaml");
const VALUES: &str = include_str!("../../templates/chart-values.yaml");
const WORKLOAD: &str = include_str!("../../templates/chart-workload.yaml");
const CHART_DIRECTORIES: [&str; 3] = ["chart", "charts", "helm"];

/// Returns the module to deliver. If there is none, a warning says why.
pub(crate) fn find_application(name: &str) -> Option<Application> {
    let candidates = if Path::new("pom.xml").exists() {
        maven::candidates()
    } else if gradle::is_project() {
        Ok(gradle::candidates())
    } else {
        cli::warn(
            "no pom.xml and no build.gradle here: writing an example pipeline for Maven, which verifies no release",
        );
        return None;
    };
    let application = candidates.and_then(|candidates| application::select(candidates, name));
    application.inspect_err(|error| cli::warn(format!("{error}; writing only an example pipeline"))).ok()
}

pub(crate) fn run(application: &Application, path: &Path, out: &mut Out) -> Result {
    let kept_charts = CHART_DIRECTORIES.into_iter().find(|directory| Path::new(directory).exists());
    let chart = kept_charts
        .and_then(|directory| find_chart(directory, &application.name()))
        .unwrap_or_else(|| "chart".into());
    let pipeline = render_pipeline(application, &branch::find_default(), &chart);
    if path.as_os_str() == "-" {
        out.write(pipeline.as_bytes())?;
        return Ok(Answer::Yes);
    }
    let build_file =
        Path::new(if Path::new("Containerfile").exists() { "Containerfile" } else { "Dockerfile" });
    let mut files = vec![
        (path, pipeline),
        (build_file, render_dockerfile(application)),
        (Path::new(SCAN_POLICY_FILE), SCAN_POLICY.to_owned()),
    ];
    let runtime = Runtime::find(application);
    match kept_charts {
        Some(directory) => cli::info(format!("kept {directory}")),
        None => files.extend(render_chart(application, &runtime)),
    }
    let (kept, missing): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, _)| path.exists());
    if missing.is_empty() {
        return Err(Error::invalid(format!("writing {}", path.display()), "it exists")
            .hint("name another file with --out"));
    }
    kept.iter().for_each(|(path, _)| cli::info(format!("kept {}", path.display())));
    advice::about_build(application);
    advice::about_image(application, build_file);
    advice::about_runtime(application, &runtime, kept_charts.is_some());
    for (path, text) in missing {
        std::fs::create_dir_all(path.with_file_name("")).context(format!("writing {}", path.display()))?;
        create_file(path, &text)?;
        cli::info(format!("wrote {}", path.display()));
    }
    let path = quoting::shell_word(&path.display().to_string());
    cli::info(format!(
        "replace the names that end in .lan, then run: ci-render --target gitlab --out .gitlab-ci.yml {path}"
    ));
    Ok(Answer::Yes)
}

/// Returns the chart in or below a directory: the one named after the application, or else the first.
fn find_chart(directory: &str, name: &str) -> Option<PathBuf> {
    let files = sources::files_below(Path::new(directory));
    let charts = files.iter().filter(|file| file.ends_with("Chart.yaml")).filter_map(|file| file.parent());
    charts.min_by_key(|chart| (!chart.ends_with(name), chart.components().count())).map(Path::to_owned)
}

fn fill_names(template: &str, application: &Application) -> String {
    template.replace("@group@", &application.group()).replace("@name@", &application.name())
}

fn render_pipeline(application: &Application, branch: &str, chart: &Path) -> String {
    let build = &application.build;
    let is_word = branch.starts_with(|c: char| c.is_ascii_lowercase())
        && branch.len() > 3
        && branch.chars().all(|c| c.is_ascii_lowercase());
    let branch = if is_word && !["true", "false", "null"].contains(&branch) {
        branch.to_owned()
    } else {
        yaml_string(branch)
    };
    let build_argument = build
        .version_command
        .as_ref()
        .map(|command| format!("--build-arg \"PROJECT_VERSION=$({command})\" \\\n        "));
    fill_names(PIPELINE, application)
        .replace("@release@", env!("CARGO_PKG_VERSION"))
        .replace("@build_image@", &build.image)
        .replace("@build_script@", &build.commands.join("\n      "))
        .replace("@artifacts@", &build.artifacts.join(", "))
        .replace("@reports@", build.reports)
        .replace("@report_files@", build.report_files)
        .replace("@build_argument@", &build_argument.unwrap_or_default())
        .replace("@chart@", &quoting::shell_word(&chart.display().to_string()))
        .replace("@branch@", &branch)
}

fn render_dockerfile(application: &Application) -> String {
    let build = &application.build;
    let version = build.version.as_ref().map_or_default(|version| format!("ARG PROJECT_VERSION={version}\n"));
    let arguments: Vec<_> = build.java_arguments.iter().map(|argument| format!("\"{argument}\"")).collect();
    // An application that writes to a relative path, such as a log or an embedded database, needs a directory for that.
    format!(
        "FROM eclipse-temurin:{}-jre\n{version}COPY {} {}\nUSER 10001\nWORKDIR /tmp\n\
         ENTRYPOINT [\"java\", \"-XX:MaxRAMPercentage=60.0\", {}]\n",
        application.java,
        build.output,
        build.image_path,
        arguments.join(", ")
    )
}

fn render_chart(application: &Application, runtime: &Runtime) -> [(&'static Path, String); 3] {
    let env = runtime.port_variable.as_ref().map_or_default(|name| format!("{name}: \"{}\"", runtime.port));
    let writable: Vec<_> = runtime.writable_directories.iter().map(|path| yaml_string(path)).collect();
    let values = fill_names(VALUES, application)
        .replace("@port@", &runtime.port.to_string())
        .replace("@env@", &format!("{{{env}}}"))
        .replace("@writable@", &format!("[{}]", writable.join(", ")));
    [
        (
            Path::new("chart/Chart.yaml"),
            format!("apiVersion: v2\nname: {}\nversion: 0.1.0\n", application.name()),
        ),
        (Path::new("chart/values.yaml"), values),
        (Path::new("chart/templates/workload.yaml"), fill_names(WORKLOAD, application)),
    ]
}
