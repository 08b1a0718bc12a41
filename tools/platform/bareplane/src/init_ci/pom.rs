//! Reads from a project's POM files what its modules build.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input, Result};
use xml::Node;

/// Stands for the project's version in a file name.
pub(super) const VERSION_VARIABLE: &str = "${PROJECT_VERSION}";
const DEFAULT_NAME: &str = "${project.artifactId}-${project.version}";
const SPRING_BOOT: &str = "spring-boot-maven-plugin";
const SHADE: &str = "maven-shade-plugin";
const ASSEMBLY: &str = "maven-assembly-plugin";
/// The plugins that every build of a jar uses.
const DEFAULT_PLUGINS: [&str; 2] = ["maven-compiler-plugin", "maven-jar-plugin"];
const MAX_POM_BYTES: u64 = 4 << 20;
/// The limit for modules within modules, and for properties within properties.
const MAX_DEPTH: usize = 10;
const MAX_VALUE_BYTES: usize = 1000;

/// The texts of each plugin's settings by the name of their element, the strongest last.
type Plugins = BTreeMap<String, BTreeMap<String, Vec<String>>>;

/// A module with the settings that it inherits from the modules around it.
#[derive(Clone, Default)]
pub(super) struct Module {
    pub(super) directory: PathBuf,
    properties: BTreeMap<String, String>,
    plugins: Plugins,
    /// The settings of `pluginManagement`, which count for a plugin that the build uses.
    managed_plugins: Plugins,
    has_spring_boot_parent: bool,
    /// The plugins of profiles that are active in each module that has a certain file.
    conditional_plugins: Vec<(String, Plugins)>,
}

/// Returns the modules of the current directory.
pub(super) fn read_modules() -> Result<Vec<Module>> {
    let mut modules = Vec::new();
    read(Path::new("pom.xml"), &Module::default(), 0, &mut modules)?;
    Ok(modules)
}

/// Returns the properties of `.mvn/maven.config`, such as `revision`. They win over those of a POM.
fn configured_properties() -> Vec<(String, String)> {
    let options = super::sources::read(Path::new(".mvn/maven.config"));
    let definitions =
        options.split_whitespace().filter_map(|option| option.strip_prefix("-D")?.split_once('='));
    definitions.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Adds the module of a POM to `modules`, after the modules that it lists.
fn read(path: &Path, parent: &Module, depth: usize, modules: &mut Vec<Module>) -> Result<()> {
    let context = format!("reading {}", path.display());
    if depth == MAX_DEPTH {
        return Err(Error::invalid(context, "the modules are nested too deeply"));
    }

    let text = Input::File(path.to_owned()).read_text(MAX_POM_BYTES)?;
    let document = xml::parse(&text).invalid(context)?;
    let project = document.root_element();
    let mut module = Module { directory: path.with_file_name(""), ..parent.clone() };
    module.properties.insert("project.packaging".to_owned(), "jar".to_owned());

    let is_default = |profile: &Node| {
        elements(*profile, &["activation"])
            .map(setting)
            .any(|(name, value)| name == "activeByDefault" && value == "true")
    };
    let sections: Vec<_> =
        [project].into_iter().chain(elements(project, &["profiles"]).filter(is_default)).collect();
    module
        .properties
        .extend(sections.iter().flat_map(|section| elements(*section, &["properties"])).map(setting));

    module.properties.extend(configured_properties());
    module.has_spring_boot_parent |=
        elements(project, &["parent"]).any(|node| setting(node).1 == "spring-boot-starter-parent");
    // A later value replaces an earlier one, so the project's own version and group win over those of its parent.
    for node in
        elements(project, &["parent"]).chain(elements(project, &[])).chain(elements(project, &["build"]))
    {
        let (name, value) = setting(node);
        module.properties.insert(format!("project.{name}"), value);
    }

    for profile in elements(project, &["profiles"]) {
        let Some((_, file)) =
            elements(profile, &["activation", "file"]).map(setting).find(|(name, _)| name == "exists")
        else {
            continue;
        };
        let mut plugins = Plugins::new();
        add_plugins(&mut plugins, elements(profile, &["build", "plugins"]));
        module.conditional_plugins.push((without_base_directory(&file), plugins));
    }

    for section in &sections {
        add_plugins(&mut module.plugins, elements(*section, &["build", "plugins"]));
        add_plugins(
            &mut module.managed_plugins,
            elements(*section, &["build", "pluginManagement", "plugins"]),
        );
    }
    for (_, name) in sections.iter().flat_map(|section| elements(*section, &["modules"])).map(setting) {
        let path = module.directory.join(name);
        read(&if path.is_file() { path } else { path.join("pom.xml") }, &module, depth + 1, modules)?;
    }

    // This comes after the nested modules, which do not inherit these plugins but look for the file themselves.
    for (file, plugins) in module.conditional_plugins.clone() {
        if module.directory.join(file).exists() {
            for (name, settings) in plugins {
                module.plugins.entry(name).or_default().extend(settings);
            }
        }
    }

    modules.push(module);
    Ok(())
}

fn without_base_directory(path: &str) -> String {
    path.replace("${project.basedir}/", "").replace("${basedir}/", "")
}

fn add_plugins<'a>(plugins: &mut Plugins, nodes: impl Iterator<Item = Node<'a, 'a>>) {
    for plugin in nodes {
        let name = xml::children(plugin, "artifactId").next().map_or_default(setting).1;
        let settings = plugins.entry(name).or_default();
        for (name, value) in plugin.descendants().filter(Node::is_element).map(setting) {
            settings.entry(name).or_default().push(value);
        }
    }
}

/// Returns the child elements of the element at a path.
fn elements<'a, 'b>(
    root: Node<'a, 'b>,
    path: &[&'static str],
) -> impl Iterator<Item = Node<'a, 'b>> + use<'a, 'b> {
    let parent = path.iter().try_fold(root, |node, name| xml::children(node, name).next());
    parent.into_iter().flat_map(|node| node.children()).filter(Node::is_element)
}

/// Returns the name and the text of an element.
fn setting(node: Node) -> (String, String) {
    (node.tag_name().name().to_owned(), node.text().unwrap_or_default().trim().to_owned())
}

impl Module {
    pub(super) fn example(group: &str, name: &str) -> Self {
        let elements = [("groupId", group), ("artifactId", name), ("packaging", "jar"), ("version", "1.0")];
        let properties = elements.map(|(element, value)| (format!("project.{element}"), value.to_owned()));
        Self { properties: properties.into(), ..Self::default() }
    }

    /// Returns an element of the project, such as `artifactId`.
    pub(super) fn get(&self, element: &str) -> String {
        self.expand(&format!("${{project.{element}}}"))
    }

    /// Replaces the known properties.
    fn expand(&self, text: &str) -> String {
        // A value may refer to further properties, so all are replaced several times over.
        let replacements = std::iter::repeat_n(&self.properties, MAX_DEPTH).flatten();
        replacements.fold(text.to_owned(), |text, (name, value)| {
            if text.len() > MAX_VALUE_BYTES { text } else { text.replace(&format!("${{{name}}}"), value) }
        })
    }

    fn plugin_settings(&self, plugin: &str, name: &str) -> impl Iterator<Item = &str> {
        let is_used = self.plugins.contains_key(plugin) || DEFAULT_PLUGINS.contains(&plugin);
        let sources = if is_used { vec![&self.managed_plugins, &self.plugins] } else { Vec::new() };
        sources
            .into_iter()
            .filter_map(move |plugins| plugins.get(plugin)?.get(name))
            .flatten()
            .map(String::as_str)
    }

    fn plugin_setting(&self, plugin: &str, name: &str) -> Option<&str> {
        self.plugin_settings(plugin, name).last()
    }

    /// Returns the version of Java that it is compiled for.
    pub(super) fn java_version(&self) -> Option<u32> {
        let configured =
            ["release", "target", "source"].map(|name| self.plugin_setting("maven-compiler-plugin", name));
        let properties = [
            "${maven.compiler.release}",
            "${maven.compiler.target}",
            "${maven.compiler.source}",
            "${java.version}",
        ];

        configured
            .into_iter()
            .flatten()
            .chain(properties)
            .find_map(|text| self.expand(text).trim_start_matches("1.").parse().ok())
    }

    pub(super) fn signs_artifacts(&self) -> bool {
        self.plugins.contains_key("maven-gpg-plugin")
    }

    pub(super) fn is_quarkus(&self) -> bool {
        self.plugins.contains_key("quarkus-maven-plugin")
    }

    pub(super) fn has_spring_boot_plugin(&self) -> bool {
        let is_skipped =
            self.plugin_setting(SPRING_BOOT, "skip").is_some_and(|skip| self.expand(skip) == "true")
                || self.expand("${spring-boot.repackage.skip}") == "true";
        self.plugins.contains_key(SPRING_BOOT) && !is_skipped
    }

    /// Whether a plugin makes its result runnable by `java -jar`.
    pub(super) fn is_runnable(&self) -> bool {
        let has_main_class = |plugin| {
            ["mainClass", "Main-Class"].iter().any(|name| self.plugin_setting(plugin, name).is_some())
        };
        let repackages = self.has_spring_boot_parent
            || self.plugin_settings(SPRING_BOOT, "goal").any(|goal| goal == "repackage");
        self.is_quarkus()
            || self.has_spring_boot_plugin() && repackages
            || self.plugins.contains_key("micronaut-maven-plugin")
            || [SHADE, ASSEMBLY, "maven-jar-plugin"].into_iter().any(has_main_class)
    }

    /// Returns the path of its runnable archive within the module, with [`VERSION_VARIABLE`] for the version.
    pub(super) fn archive_path(&self) -> String {
        let name = self.properties.get("project.finalName").map_or(DEFAULT_NAME, String::as_str);
        let path = match self.plugin_setting(SHADE, "outputFile") {
            Some(file) => file.replace("${project.build.finalName}", name),
            None => format!("target/{}", self.archive_name().replace("${project.build.finalName}", name)),
        };
        let path = without_base_directory(&path.replace("${project.build.directory}", "target"));
        self.expand(&path.replace("${project.version}", VERSION_VARIABLE))
    }

    fn archive_name(&self) -> String {
        let name = [SHADE, ASSEMBLY].into_iter().find_map(|plugin| self.plugin_setting(plugin, "finalName"));
        let name = name.unwrap_or("${project.build.finalName}");
        let is_set = |plugin, name, value| self.plugin_setting(plugin, name) == Some(value);
        let classifier = if is_set(SHADE, "shadedArtifactAttached", "true") {
            self.plugin_setting(SHADE, "shadedClassifierName").or(Some("shaded"))
        } else if is_set(ASSEMBLY, "descriptorRef", "jar-with-dependencies")
            && !is_set(ASSEMBLY, "appendAssemblyId", "false")
        {
            Some("jar-with-dependencies")
        } else {
            self.plugin_setting(SPRING_BOOT, "classifier")
        };
        let suffix = classifier.map_or_default(|classifier| format!("-{classifier}"));
        format!("{name}{suffix}.${{project.packaging}}")
    }
}
