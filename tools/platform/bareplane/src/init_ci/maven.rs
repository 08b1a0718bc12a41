//! Describes the build of each module of a Maven project.

use cli::Result;

use super::application::{Application, Build, DEFAULT_JAVA_VERSION, supported_java};
use super::pom::{self, Module};
use super::sources;

pub(super) const REPORTS: &str = "**/target/*-reports";

/// Returns the commands that build a module with what it needs, or all modules if `directory` is empty.
fn commands(signs_artifacts: bool, directory: &str) -> Vec<String> {
    let selection = if directory.is_empty() { String::new() } else { format!(" -pl {directory} -am") };
    // The build has no GPG key, and it is the image that gets signed.
    let options = if signs_artifacts { " -Dgpg.skip" } else { "" };
    // A POM's `testFailureIgnore` wins over the option, and older Surefire and Failsafe then ignore a crashed JVM too.
    vec![
        "log=$(mktemp)".to_owned(),
        format!("mvn -B{selection} verify -Dmaven.test.failure.ignore=false{options} | tee \"$log\""),
        "if grep -q SurefireBooterForkException \"$log\"; then echo 'the JVM of the tests has crashed'; exit 1; fi".to_owned(),
    ]
}

pub(super) fn candidates() -> Result<Vec<Application>> {
    let modules = pom::read_modules()?;
    let build_files: Vec<_> = modules.iter().map(|module| module.directory.join("pom.xml")).collect();
    let signs_artifacts = modules.iter().any(Module::signs_artifacts);
    let enforced_java = build_files.iter().filter_map(|path| enforced_java(&sources::read(path))).max();
    let archives =
        modules.iter().filter(|module| ["jar", "war", "quarkus"].contains(&module.get("packaging").as_str()));

    Ok(archives
        .map(|module| Application {
            build_files: build_files.clone(),
            ..describe(module, signs_artifacts, enforced_java)
        })
        .collect())
}

/// Returns an application for a directory that has no project.
pub(super) fn example(name: &str) -> Application {
    let name = if name == "main" { "api" } else { name };
    let mut application = describe(&Module::example("shop", name), false, None);
    application.build.version_command = None;
    application
}

/// Returns the oldest Java that the Enforcer of a POM accepts: 11 for `[11,)`, and 8 for `1.8`.
fn enforced_java(pom: &str) -> Option<u32> {
    let rule = pom.split_once("<requireJavaVersion>")?.1.split_once("</requireJavaVersion>")?.0;
    let range = rule.split_once("<version>")?.1.trim_start().trim_start_matches(['[', '(']);
    sources::leading_number(range.trim_prefix("1."))
}

fn describe(module: &Module, signs_artifacts: bool, enforced_java: Option<u32>) -> Application {
    let compiled_for = module.java_version().unwrap_or(DEFAULT_JAVA_VERSION);
    let java = supported_java(compiled_for.max(enforced_java.unwrap_or_default()));
    let target = module.directory.join("target").display().to_string();
    let (artifact, output, image_path, jar) = if module.is_quarkus() {
        let directory = format!("{target}/quarkus-app");
        (directory.clone(), directory, "/app/", "/app/quarkus-run.jar")
    } else {
        let archive = module.directory.join(module.archive_path());
        let all_archives = archive.with_file_name(format!("*.{}", module.get("packaging")));
        (all_archives.display().to_string(), archive.display().to_string(), "/app/app.jar", "/app/app.jar")
    };

    Application {
        id: module.get("artifactId"),
        group_id: module.get("groupId"),
        directory: module.directory.clone(),
        java,
        is_java_stated: module.java_version().is_some(),
        obstacle: find_obstacle(module),
        has_packaging_plugin: module.has_spring_boot_plugin() || module.is_runnable(),
        has_main_method: !sources::main_classes(&module.directory).is_empty(),
        build_text: sources::read(&module.directory.join("pom.xml")),
        build_files: Vec::new(),
        siblings: Vec::new(),
        build: Build {
            image: format!("maven:3.10-eclipse-temurin-{java}"),
            commands: commands(signs_artifacts, ""),
            module_commands: commands(signs_artifacts, &module.directory.display().to_string()),
            artifacts: vec![artifact, format!("{target}/maven-archiver")],
            reports: REPORTS,
            report_files: "*.xml",
            version: Some(module.get("version")),
            version_command: Some(format!("sed -n 's/^version=//p' {target}/maven-archiver/pom.properties")),
            output,
            image_path,
            java_arguments: vec!["-jar".to_owned(), jar.to_owned()],
        },
    }
}

fn find_obstacle(module: &Module) -> Option<(String, &'static str)> {
    let id = module.get("artifactId");
    if module.is_runnable() {
        None
    } else if module.has_spring_boot_plugin() {
        Some((
            format!("no execution of `repackage` is known to make {id} runnable"),
            "add one to spring-boot-maven-plugin, unless a parent POM has it",
        ))
    } else if module.get("packaging") == "war" {
        Some((
            format!("{id} is a war, which needs a servlet container"),
            "use an image such as tomcat in the Dockerfile, and copy the war into its webapps",
        ))
    } else {
        Some((
            format!("no known plugin makes {id} runnable"),
            "add maven-shade-plugin with a main class, or change the ENTRYPOINT of the Dockerfile",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_lower_bound_of_the_enforcer() {
        for (range, java) in [("[11,)", Some(11)), ("1.8", Some(8)), ("${java.version}", None)] {
            let pom = format!("<requireJavaVersion>\n<version>{range}</version></requireJavaVersion>");
            assert_eq!(enforced_java(&pom), java, "{range}");
        }
    }
}
