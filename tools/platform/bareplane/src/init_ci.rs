//! Writes what a Maven project lacks for delivery: a pipeline, a Dockerfile, a scan policy and a chart.

use std::path::Path;

use cli::{Answer, Context, Error, Out, Result};

use crate::init::{SCAN_POLICY, SCAN_POLICY_FILE, create_file};
use crate::maven::{self, Module, VERSION_VARIABLE};

const PIPELINE: &str = include_str!("../templates/maven-ci.yaml");
/// It starts with a Deployment, its disruption budget and its Service.
const EXAMPLE_WORKLOAD: &str =
    include_str!("../../../../tests/fixtures/examples/basket/chart/templates/basket.yaml");
/// The versions with long-term support. 21 also builds and runs code for 17.
const JAVA_VERSIONS: [u32; 4] = [8, 11, 21, 25];
const DEFAULT_JAVA_VERSION: u32 = 21;

/// Returns the module to deliver. If there is a project but no such module, a warning says why.
pub(crate) fn find_application(name: &str) -> Option<Module> {
    if !Path::new("pom.xml").exists() {
        return None;
    }
    let module = maven::read_modules().and_then(|modules| select(modules, name));
    module.inspect_err(|error| cli::warn(format!("{error}; writing only an example pipeline"))).ok()
}

fn select(mut modules: Vec<Module>, name: &str) -> Result<Module> {
    let is_named = |module: &Module| label(&module.get("artifactId")) == name;
    if modules.iter().any(is_named) {
        modules.retain(is_named);
    } else if modules.iter().any(Module::is_application) {
        modules.retain(Module::is_application);
    }
    // Maven builds what an application depends on first.
    let module = modules.pop().ok_or_else(|| Error::invalid("reading pom.xml", "no module builds a jar"))?;
    let id = module.get("artifactId");
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-+/".contains(c);
    let archive = module.directory.join(module.archive_name().replace(VERSION_VARIABLE, ""));
    if let Some(text) = [&id, &module.get("version"), &archive.display().to_string()]
        .into_iter()
        .find(|text| !text.chars().all(is_plain))
    {
        return Err(Error::invalid(
            "reading pom.xml",
            format!("{text} has an unknown property or a special character"),
        ));
    }
    if !modules.is_empty() {
        let others: Vec<_> = modules.iter().map(|module| label(&module.get("artifactId"))).collect();
        cli::warn_with_hint(
            format!("delivering the module {id}"),
            format!("--name selects another: {}", others.join(", ")),
        );
    }
    if !module.is_application() {
        cli::warn_with_hint(
            format!("no known plugin makes {id} runnable"),
            "check the ENTRYPOINT of the Dockerfile",
        );
    }
    Ok(module)
}

/// Converts an ID into a name for Kubernetes and registries.
fn label(id: &str) -> String {
    id.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned()
}

pub(crate) fn run(module: &Module, path: &Path, out: &mut Out) -> Result {
    let name = label(&module.get("artifactId"));
    let group = label(module.get("groupId").rsplit('.').next().unwrap_or_default());
    let needed = module.java_version().unwrap_or(DEFAULT_JAVA_VERSION);
    let java = JAVA_VERSIONS.into_iter().find(|version| *version >= needed).unwrap_or(needed);
    let target = module.directory.join("target").display().to_string();
    let (artifacts, copy, jar) = if module.is_quarkus() {
        ("quarkus-app".to_owned(), "quarkus-app /app/".to_owned(), "quarkus-run.jar")
    } else {
        (
            format!("*.{}", module.get("packaging")),
            format!("{} /app/app.jar", module.archive_name()),
            "app.jar",
        )
    };
    let pipeline = PIPELINE
        .replace("@release@", env!("CARGO_PKG_VERSION"))
        .replace("@java@", &java.to_string())
        .replace("@artifacts@", &format!("{target}/{artifacts}"))
        .replace("@target@", &target)
        .replace("@group@", &group)
        .replace("@name@", &name);
    if path.as_os_str() == "-" {
        out.write(pipeline.as_bytes())?;
        return Ok(Answer::Yes);
    }
    let dockerfile = format!(
        "FROM eclipse-temurin:{java}-jre\nARG PROJECT_VERSION={}\nCOPY {target}/{copy}\nUSER 10001\n\
         ENTRYPOINT [\"java\", \"-XX:MaxRAMPercentage=60\", \"-jar\", \"/app/{jar}\"]\n",
        module.get("version")
    );
    let build_file = if Path::new("Containerfile").exists() { "Containerfile" } else { "Dockerfile" };
    let mut files = vec![
        (path, pipeline),
        (Path::new(build_file), dockerfile),
        (Path::new(SCAN_POLICY_FILE), SCAN_POLICY.to_owned()),
    ];
    match ["chart", "charts", "helm"].into_iter().find(|directory| Path::new(directory).exists()) {
        Some(directory) => cli::info(format!("kept {directory}")),
        None => files.extend(chart(&group, &name)),
    }
    let (kept, missing): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, _)| path.exists());
    if missing.is_empty() {
        return Err(Error::invalid(format!("writing {}", path.display()), "it exists")
            .hint("name another file with --out"));
    }
    kept.iter().for_each(|(path, _)| cli::info(format!("kept {}", path.display())));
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

fn chart(group: &str, name: &str) -> [(&'static Path, String); 3] {
    let workload = EXAMPLE_WORKLOAD.split("---\n").take(3).collect::<Vec<_>>().join("---\n");
    let workload = workload
        .replace("httpGet: {path: /healthz, port: 8080}", "tcpSocket: {port: 8080}")
        .replace("memory: 64Mi", "memory: 512Mi")
        .replace("memory: 256Mi", "memory: 1Gi")
        .replace("8080", "{{ .Values.port }} ")
        .replace("basket", name);
    let values = format!(
        "image:\n  repository: registry.lan/{group}/{name}\n  tag: unreleased  # set by the pipeline\n\
         # The port on which the application listens.\nport: 8080\n"
    );
    [
        (Path::new("chart/Chart.yaml"), format!("apiVersion: v2\nname: {name}\nversion: 0.1.0\n")),
        (Path::new("chart/values.yaml"), values),
        (Path::new("chart/templates/workload.yaml"), workload),
    ]
}
