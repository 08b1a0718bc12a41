//! Selects the module to deliver, whichever tool builds it.

use std::path::PathBuf;

use cli::{Error, Result};

/// The versions with long-term support, for which there are images.
const JAVA_VERSIONS: [u32; 5] = [8, 11, 17, 21, 25];
pub(super) const DEFAULT_JAVA_VERSION: u32 = 25;
/// Words in the path of a module that is rarely the product.
const SAMPLE_WORDS: [&str; 5] = ["sample", "example", "demo", "test", "benchmark"];

/// A module, with the way to build it and to put it into an image.
pub(super) struct Application {
    pub(super) id: String,
    pub(super) group_id: String,
    pub(super) directory: PathBuf,
    /// The version of Java in the image.
    pub(super) java: u32,
    pub(super) is_java_stated: bool,
    /// The reason why its archive may not start, and the way out.
    pub(super) obstacle: Option<(String, &'static str)>,
    /// Whether it has a plugin that can make an archive runnable.
    pub(super) has_packaging_plugin: bool,
    pub(super) has_main_method: bool,
    /// The text of its own build file.
    pub(super) build_text: String,
    /// The build files of the whole project.
    pub(super) build_files: Vec<PathBuf>,
    /// The name and the output of each other module.
    pub(super) siblings: Vec<(String, String)>,
    pub(super) build: Build,
}

pub(super) struct Build {
    pub(super) image: String,
    pub(super) commands: Vec<String>,
    /// The commands that build only this module and what it needs.
    pub(super) module_commands: Vec<String>,
    pub(super) artifacts: Vec<String>,
    /// The pattern of the directories with test reports, and that of the reports in them.
    pub(super) reports: &'static str,
    pub(super) report_files: &'static str,
    /// The project's version, and the command that prints it after a build, if `output` has it in its name.
    pub(super) version: Option<String>,
    pub(super) version_command: Option<String>,
    /// The file or directory to copy, and its place in the image.
    pub(super) output: String,
    pub(super) image_path: &'static str,
    pub(super) java_arguments: Vec<String>,
}

/// Returns the oldest version of Java with images that runs code for this one. A later one may not compile it: older
/// Lombok and Gradle fail there.
pub(super) fn supported_java(needed: u32) -> u32 {
    JAVA_VERSIONS.into_iter().find(|version| *version >= needed).unwrap_or(needed)
}

/// Whether a character needs no quotes in a shell script or a Dockerfile.
pub(super) fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-+/".contains(c)
}

/// Converts an ID into a name for Kubernetes and registries.
fn label(id: &str) -> String {
    id.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned()
}

impl Application {
    pub(super) fn name(&self) -> String {
        label(&self.id)
    }

    pub(super) fn group(&self) -> String {
        let group = label(self.group_id.rsplit('.').next().unwrap_or_default());
        if group.is_empty() { self.name() } else { group }
    }

    /// Returns a value that is greater for a module that is more likely to be an application.
    fn likelihood(&self) -> [bool; 3] {
        [self.obstacle.is_none(), self.has_main_method, self.has_packaging_plugin]
    }

    fn is_sample(&self) -> bool {
        let path = self.directory.display().to_string().to_lowercase();
        SAMPLE_WORDS.iter().any(|word| path.contains(word))
    }
}

/// Returns the module of this name, or else the most likely application.
pub(super) fn select(mut modules: Vec<Application>, name: &str) -> Result<Application> {
    let context = "reading the build files";
    let all: Vec<_> = modules.iter().map(|module| (module.name(), module.build.output.clone())).collect();
    if modules.iter().any(|module| module.name() == name) {
        modules.retain(|module| module.name() == name);
    }

    let best = modules.iter().map(Application::likelihood).max();
    modules.retain(|module| Some(module.likelihood()) == best);
    // Samples go first, since the last module is taken.
    modules.sort_by_key(|module| !module.is_sample());

    let mut module = modules.pop().ok_or_else(|| Error::invalid(context, "no module builds a jar"))?;
    module.siblings = all.into_iter().filter(|(name, _)| *name != module.name()).collect();

    // These texts go into a shell script and a Dockerfile.
    let output = module.build.output.replace(super::pom::VERSION_VARIABLE, "");
    if let Some(text) = [&module.id, &output]
        .into_iter()
        .chain(&module.build.version)
        .find(|text| !text.chars().all(is_plain))
    {
        return Err(Error::invalid(
            context,
            format!("{text} has an unknown property or a special character"),
        ));
    }

    if !modules.is_empty() {
        let others: Vec<_> = modules.iter().map(Application::name).collect();
        cli::warn_with_hint(
            format!("several modules may be the application: delivering {}", module.id),
            format!("--name selects another: {}", others.join(", ")),
        );
    }
    Ok(module)
}
