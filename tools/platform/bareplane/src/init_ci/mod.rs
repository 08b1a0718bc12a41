//! Writes what a Java project lacks for delivery: a pipeline, a Dockerfile, a scan policy and a chart.

// `maven` and `gradle` describe each module as an `Application`, of which `application` selects one. `sources`, `runtime`
// and `arguments` find what it needs to run, `render` makes the files, and `advice` names what the user has to decide.
mod advice;
mod application;
mod arguments;
mod branch;
mod gradle;
mod maven;
mod pom;
mod render;
mod runtime;
mod sources;

use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Out, Result};

use crate::init::{SCAN_POLICY, SCAN_POLICY_FILE, create_file};
use application::Application;
use render::Service;
use runtime::Runtime;

const CHART_DIRECTORIES: [&str; 3] = ["chart", "charts", "helm"];

pub(crate) fn run(name: &str, path: &Path, out: &mut Out) -> Result {
    let found = find_application(name);
    let is_example = found.is_none();
    let application = found.unwrap_or_else(|| maven::example(name));
    let service = Service::new(&application, branch::find_default());
    if path.as_os_str() == "-" {
        out.write(service.pipeline().as_bytes())?;
        return Ok(Answer::Yes);
    }

    let mut files = vec![
        (path.to_owned(), service.pipeline()),
        (service.settings_path(), service.settings()),
        (PathBuf::from(SCAN_POLICY_FILE), SCAN_POLICY.to_owned()),
    ];

    let runtime = Runtime::find(&application);
    let own_chart = find_own_chart(&service);
    if !is_example {
        files.push((service.dockerfile_path(), service.dockerfile(&runtime)));
        match &own_chart {
            Some(directory) => cli::info(format!("kept {}", directory.display())),
            None => files.extend(service.chart(&runtime)),
        }
    }

    let (kept, missing): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, _)| path.exists());
    if missing.is_empty() {
        return Err(Error::invalid(format!("writing {}", path.display()), "it exists")
            .hint("name another file with --out"));
    }

    let has_added_stages = service.is_further && path.exists() && add_stages(path, &service)?;
    for (kept_path, _) in &kept {
        let verb = if has_added_stages && kept_path == path { "added the stages to" } else { "kept" };
        cli::info(format!("{verb} {}", kept_path.display()));
    }
    if !is_example {
        advice::about_build(&application);
        advice::about_image(&application, &service.dockerfile_path());
        advice::about_runtime(&application, &runtime, own_chart.is_some());
    }

    for (path, text) in missing {
        std::fs::create_dir_all(path.with_file_name("")).context(format!("writing {}", path.display()))?;
        create_file(&path, &text)?;
        cli::info(format!("wrote {}", path.display()));
    }

    let path = values::quoting::shell_word(&path.display().to_string());
    cli::info(format!(
        "replace the names that end in .lan, then run: ci-render --target gitlab --out .gitlab-ci.yml {path}"
    ));
    Ok(Answer::Yes)
}

/// Returns the module to deliver. If there is none, a warning says why.
fn find_application(name: &str) -> Option<Application> {
    let candidates = if Path::new("pom.xml").exists() {
        maven::candidates()
    } else if gradle::is_project() {
        Ok(gradle::candidates())
    } else {
        cli::warn("no pom.xml and no build.gradle here: writing an example pipeline for Maven");
        return None;
    };
    let application = candidates.and_then(|candidates| application::select(candidates, name));
    application.inspect_err(|error| cli::warn(format!("{error}; writing only an example pipeline"))).ok()
}

/// Returns the chart that the project has for a service. A further service's must have its name.
fn find_own_chart(service: &Service) -> Option<PathBuf> {
    let name = service.application.name();
    let candidates = CHART_DIRECTORIES.map(|directory| {
        let directory = Path::new(directory);
        if service.is_further { directory.join(&name) } else { directory.to_owned() }
    });
    candidates.into_iter().find(|directory| directory.exists())
}

/// Appends a service's stages to a pipeline. Returns `false` if it has them.
fn add_stages(path: &Path, service: &Service) -> Result<bool> {
    let context = format!("adding stages to {}", path.display());
    let text = std::fs::read_to_string(path).context(&context)?;
    if text.contains(&service.settings_path().display().to_string()) {
        return Ok(false);
    }

    let last_key = text.lines().rfind(|line| line.starts_with(|c: char| !c.is_whitespace() && c != '#'));
    let first_stage = text.lines().find(|line| line.trim_start().starts_with("- "));
    let ends_with_stages = last_key.is_some_and(|line| line.trim_end() == "stages:");
    if !ends_with_stages || !first_stage.is_some_and(|line| line.starts_with("  - ")) {
        return Err(Error::invalid(
            context,
            "it does not end with a list `stages` that is indented by two spaces",
        )
        .hint("write another file with --out, and copy its stages"));
    }

    let text = format!("{}\n{}", text.trim_end(), service.stages());
    let attributes = files::Attributes::from_path(path).context(&context)?;
    files::replace(path, text.as_bytes(), &attributes).context(context)?;
    Ok(true)
}
