//! Describes the build of each module of a Gradle project.
//!
//! Build scripts are programs, so only their usual forms are recognized. The pipeline does not guess the name of an
//! archive: it takes the largest that the build has made.

use std::path::{Path, PathBuf};

use super::application::{Application, Build, DEFAULT_JAVA_VERSION, supported_java};
use super::sources::{self, leading_number};

/// The settings that state a version of Java, the most binding first.
const JAVA_MARKS: [&str; 5] = [
    "JavaLanguageVersion.of",
    "jvmToolchain",
    "options.release",
    "targetCompatibility",
    "sourceCompatibility",
];
/// The directories of the plugins that a project's modules share.
const CONVENTION_DIRECTORIES: [&str; 2] = ["buildSrc/src", "build-logic"];

/// The kinds of result that `java` can start.
enum Packaging {
    /// An archive with its dependencies, which this task makes if `build` does not.
    Archive(Option<&'static str>),
    Quarkus,
    /// The jars of the plugin `application`, with its main class.
    Distribution(String),
}

fn script(directory: &Path, name: &str) -> Option<PathBuf> {
    [format!("{name}.gradle"), format!("{name}.gradle.kts")]
        .iter()
        .map(|name| directory.join(name))
        .find(|path| path.is_file())
}

/// Returns the text of a script without its comment lines.
fn read_script(directory: &Path, name: &str) -> String {
    let text = script(directory, name).map_or_default(|path| sources::read(&path));
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

pub(super) fn is_project() -> bool {
    script(Path::new(""), "build").or_else(|| script(Path::new(""), "settings")).is_some()
}

fn quoted_texts(text: &str) -> impl Iterator<Item = &str> {
    text.split(['"', '\'']).skip(1).step_by(2)
}

/// Returns the text of the first line such as `group = "text"` or `mainClass.set("text")`.
fn assigned_text<'t>(script: &'t str, name: &str) -> Option<&'t str> {
    let is_assignment = |rest: &&str| !rest.starts_with([':', '(']) && !rest.starts_with(char::is_alphabetic);
    let mut values = script
        .lines()
        .flat_map(|line| line.split('{'))
        .filter_map(|line| line.trim().strip_prefix(name))
        .filter(is_assignment);
    values.find_map(|rest| quoted_texts(rest).next())
}

/// Returns the paths of the modules that the settings include, such as `server:api`.
fn included_modules(settings: &str) -> Vec<String> {
    // A list may go on after a comma or an opening parenthesis.
    let lines: Vec<_> = settings.lines().map(str::trim).collect();
    let statements = lines.join("\n").replace(",\n", ",").replace("(\n", "(");
    let is_include =
        |line: &&str| line.strip_prefix("include").is_some_and(|rest| !rest.starts_with(char::is_alphabetic));

    statements
        .lines()
        .filter(is_include)
        .flat_map(quoted_texts)
        .map(|path| path.trim_start_matches(':').to_owned())
        .collect()
}

/// Returns the directory of a module, which the settings may have moved.
fn module_directory(settings: &str, path: &str) -> PathBuf {
    let moves = settings
        .lines()
        .filter(|line| line.contains("projectDir"))
        .map(|line| quoted_texts(line).collect::<Vec<_>>());
    let moved = moves
        .filter(|texts| texts.len() == 2 && texts[0].trim_start_matches(':') == path)
        .map(|texts| texts[1])
        .next();

    moved
        .map_or_else(
            || path.replace(':', "/"),
            |directory| directory.trim_start_matches("$rootDir/").to_owned(),
        )
        .into()
}

/// Returns the version of Java that a script states. `properties` has the lines `name = value` that it may refer to.
fn java_version(script: &str, properties: &str) -> Option<u32> {
    let parse = |text: &str| {
        let digits = text.trim_start_matches(|c: char| !c.is_ascii_digit());
        leading_number(digits.strip_prefix("1.").or(digits.strip_prefix("1_")).unwrap_or(digits))
            .filter(|version| (5..100).contains(version))
    };
    let look_up = |expression: &str| {
        let words: Vec<_> = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
        let mut definitions =
            properties.lines().chain(script.lines()).filter_map(|line| line.split_once('='));
        definitions.find_map(|(name, value)| {
            let name = name.split_whitespace().last()?.rsplit('.').next()?;
            if words.contains(&name) { parse(value) } else { None }
        })
    };

    let mut expressions =
        JAVA_MARKS.iter().flat_map(|mark| script.split(mark).skip(1)).filter_map(|rest| rest.lines().next());
    expressions.find_map(|expression| parse(expression).or_else(|| look_up(expression)))
}

/// Returns the major and the minor version of the wrapper's Gradle.
fn wrapper_version() -> Option<(u32, u32)> {
    let properties = sources::read(Path::new("gradle/wrapper/gradle-wrapper.properties"));
    let version =
        properties.lines().find(|line| line.starts_with("distributionUrl"))?.rsplit("/gradle-").next()?;
    let (major, minor) = version.split_once('.')?;
    Some((major.parse().ok()?, leading_number(minor)?))
}

/// Returns the oldest and the latest Java with long-term support that a Gradle runs on
/// (<https://docs.gradle.org/current/userguide/compatibility.html>).
fn java_range(gradle: Option<(u32, u32)>) -> (u32, u32) {
    match gradle {
        Some(version) if version < (5, 0) => (8, 8),
        Some(version) if version < (7, 3) => (8, 11),
        Some(version) if version < (8, 5) => (8, 17),
        Some(version) if version < (9, 0) => (8, 21),
        Some(version) if version < (9, 1) => (17, 21),
        Some(_) => (17, DEFAULT_JAVA_VERSION),
        None => (8, DEFAULT_JAVA_VERSION),
    }
}

fn find_packaging(own_script: &str, shared_scripts: &str, main_classes: &[String]) -> Option<Packaging> {
    let main_class = ["mainClass", "mainClassName", "application.mainClass"]
        .iter()
        .find_map(|name| assigned_text(own_script, name));
    let is_class_name = |name: &&str| name.chars().all(|c| c.is_ascii_alphanumeric() || "._".contains(c));
    let has_spring_boot =
        [own_script, shared_scripts].iter().any(|text| text.to_lowercase().contains("boot"));

    if has_spring_boot && main_classes.iter().any(|text| text.contains("org.springframework.boot")) {
        Some(Packaging::Archive(None))
    } else if own_script.contains("io.quarkus") || own_script.contains("plugins.quarkus") {
        Some(Packaging::Quarkus)
    } else if own_script.contains("shadow") {
        Some(Packaging::Archive(Some("shadowJar")))
    } else if let Some(name) = main_class.filter(is_class_name)
        && own_script.contains("application")
    {
        Some(Packaging::Distribution(name.to_owned()))
    } else if own_script.contains("Main-Class") {
        Some(Packaging::Archive(None))
    } else {
        None
    }
}

pub(super) fn candidates() -> Vec<Application> {
    let root = Path::new("");
    let settings = read_script(root, "settings");
    let conventions =
        CONVENTION_DIRECTORIES.iter().flat_map(|directory| sources::files_below(Path::new(directory)));
    let conventions = conventions
        .filter(|path| path.to_string_lossy().contains(".gradle"))
        .map(|path| sources::read(&path));
    let shared_scripts =
        [read_script(root, "build")].into_iter().chain(conventions).collect::<Vec<_>>().join("\n");

    let properties = ["gradle.properties", "gradle/libs.versions.toml"]
        .map(|path| sources::read(Path::new(path)))
        .join("\n");
    let current_directory = std::env::current_dir().unwrap_or_default();
    let directory_name = current_directory.file_name().unwrap_or_default().to_string_lossy();
    let project = Project {
        name: assigned_text(&settings, "rootProject.name").unwrap_or(&directory_name).to_owned(),
        shared_scripts,
        properties,
    };

    let paths = [String::new()].into_iter().chain(included_modules(&settings));
    let modules: Vec<_> = paths.map(|path| (module_directory(&settings, &path), path)).collect();
    let build_files: Vec<_> =
        modules.iter().filter_map(|(directory, _)| script(directory, "build")).collect();
    let with_sources = modules.iter().filter(|(directory, _)| directory.join("src").is_dir());

    with_sources
        .map(|(directory, path)| Application {
            build_files: build_files.clone(),
            ..project.describe(directory, path)
        })
        .collect()
}

/// The facts that all modules share.
struct Project {
    name: String,
    shared_scripts: String,
    properties: String,
}

impl Project {
    fn describe(&self, directory: &Path, path: &str) -> Application {
        let own_script = read_script(directory, "build");
        let scripts = [&own_script, &self.shared_scripts];
        let main_classes = sources::main_classes(directory);
        let packaging = find_packaging(&own_script, &self.shared_scripts, &main_classes);
        let stated_java = scripts.iter().find_map(|script| java_version(script, &self.properties));
        let (oldest_java, latest_java) = java_range(wrapper_version());
        let java = supported_java(stated_java.unwrap_or(latest_java)).max(oldest_java);
        let id = path.rsplit(':').next().filter(|name| !name.is_empty()).unwrap_or(&self.name).to_owned();

        let group = scripts.iter().find_map(|script| assigned_text(script, "group"));
        let group = group
            .or_else(|| self.properties.lines().find_map(|line| line.strip_prefix("group=")))
            .unwrap_or(&self.name);
        let hint = "apply the plugin of Spring Boot, Shadow or `application`, or change the ENTRYPOINT of the Dockerfile";

        Application {
            group_id: group.to_owned(),
            directory: directory.to_owned(),
            java,
            is_java_stated: stated_java.is_some(),
            obstacle: if packaging.is_none() {
                Some((format!("no known plugin makes {id} runnable"), hint))
            } else {
                None
            },
            has_packaging_plugin: packaging.is_some(),
            has_main_method: !main_classes.is_empty(),
            build: build(directory, path, java, packaging.unwrap_or(Packaging::Archive(None))),
            build_text: own_script,
            build_files: Vec::new(),
            siblings: Vec::new(),
            id,
        }
    }
}

fn build(directory: &Path, path: &str, java: u32, packaging: Packaging) -> Build {
    let has_wrapper =
        ["gradlew", "gradle/wrapper/gradle-wrapper.jar"].iter().all(|path| Path::new(path).is_file());
    let (image, gradle) = if has_wrapper {
        (format!("eclipse-temurin:{java}-jdk"), "bash gradlew")
    } else {
        (format!("gradle:jdk{java}"), "gradle")
    };
    let run = |task: Option<&str>| {
        let separator = if path.is_empty() { "" } else { ":" };
        let task = task.map_or_default(|task| {
            format!(" {}", values::quoting::shell_word(&format!("{separator}{path}:{task}")))
        });
        format!("{gradle} --no-daemon build{task}")
    };

    let base = directory.join("build").display().to_string();
    let (commands, output, image_path, java_arguments) = match packaging {
        Packaging::Archive(task) => {
            let copy = format!("cp \"$(ls -S {base}/libs/*.[jw]ar | sed -n 1p)\" {base}/app.jar");
            (
                vec![run(task), copy],
                "app.jar",
                "/app/app.jar",
                vec!["-jar".to_owned(), "/app/app.jar".to_owned()],
            )
        }
        Packaging::Quarkus => (
            vec![run(None)],
            "quarkus-app",
            "/app/",
            vec!["-jar".to_owned(), "/app/quarkus-run.jar".to_owned()],
        ),
        Packaging::Distribution(main_class) => {
            let copy = format!("cp -r {base}/install/*/lib {base}/app");
            (
                vec![run(Some("installDist")), copy],
                "app",
                "/app/",
                vec!["-cp".to_owned(), "/app/*".to_owned(), main_class],
            )
        }
    };

    let output = format!("{base}/{output}");
    let module_task =
        format!("--no-daemon {}", values::quoting::shell_word(&format!(":{path}:build").replace("::", ":")));

    Build {
        image,
        module_commands: commands
            .iter()
            .map(|line| line.replace("--no-daemon build", &module_task))
            .collect(),
        commands,
        artifacts: vec![output.clone()],
        reports: "**/build/test-results",
        report_files: "**/*.xml",
        version: None,
        version_command: None,
        output,
        image_path,
        java_arguments,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_modules_of_both_languages() {
        let settings = "includeBuild('logic')\ninclude 'a',\n  ':b:c'\ninclude(\n  \"d\",\n)\nproject(':d').projectDir = file('apps/d')\n";
        let modules = included_modules(settings);
        assert_eq!(modules, ["a", "b:c", "d"]);
        assert_eq!(
            [&modules[1], &modules[2]].map(|path| module_directory(settings, path)),
            [Path::new("b/c"), Path::new("apps/d")]
        );
    }

    #[test]
    fn reads_the_version_of_java_in_its_usual_forms() {
        for (script, version) in [
            ("sourceCompatibility = '1.8'", Some(8)),
            ("java.sourceCompatibility = JavaVersion.VERSION_1_8", Some(8)),
            ("sourceCompatibility = 11\nlanguageVersion = JavaLanguageVersion.of(17)", Some(17)),
            ("languageVersion.set(JavaLanguageVersion.of(libs.versions.jdk.get()))", Some(21)),
            ("sourceCompatibility = unknown", None),
        ] {
            assert_eq!(java_version(script, "boot = \"3.4.1\"\njdk = \"21\""), version, "{script}");
        }
    }

    #[test]
    fn an_assignment_is_no_argument_of_a_dependency() {
        assert_eq!(
            assigned_text("  group: 'org.x', name: 'y'\ngroup = \"lan.shop\"", "group"),
            Some("lan.shop")
        );
        assert_eq!(
            assigned_text("application { mainClass.set(\"shop.Main\") }", "mainClass"),
            Some("shop.Main")
        );
    }
}
