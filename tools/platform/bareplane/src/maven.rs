//! Reads from a project's POM files what its modules build.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input, Result};
use xml::Node;

/// Stands for the project's version in a file name.
pub(crate) const VERSION_VARIABLE: &str = "${PROJECT_VERSION}";
const SPRING_BOOT: &str = "spring-boot-maven-plugin";
const SHADE: &str = "maven-shade-plugin";
const ASSEMBLY: &str = "maven-assembly-plugin";
const MAX_POM_BYTES: u64 = 4 << 20;
/// The limit for modules within modules, and for properties within properties.
const MAX_DEPTH: usize = 10;
const MAX_VALUE_BYTES: usize = 1000;

/// A module with the settings that it inherits from the modules around it.
#[derive(Clone, Default)]
pub(crate) struct Module {
    pub(crate) directory: PathBuf,
    properties: BTreeMap<String, String>,
    /// The text of each plugin's settings, by the name of their element.
    plugins: BTreeMap<String, BTreeMap<String, String>>,
}

/// Returns the modules of the current directory that build a jar or a war.
pub(crate) fn read_modules() -> Result<Vec<Module>> {
    let mut modules = Vec::new();
    read(Path::new("pom.xml"), &Module::default(), 0, &mut modules)?;
    Ok(modules)
}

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
    module.properties.extend(elements(project, &["properties"]).map(setting));
    for node in
        elements(project, &["parent"]).chain(elements(project, &[])).chain(elements(project, &["build"]))
    {
        let (name, value) = setting(node);
        module.properties.insert(format!("project.{name}"), value);
    }
    for plugin in elements(project, &["build", "plugins"]) {
        let name = xml::children(plugin, "artifactId").next().map(setting).unwrap_or_default().1;
        module
            .plugins
            .entry(name)
            .or_default()
            .extend(plugin.descendants().filter(Node::is_element).map(setting));
    }
    for (_, name) in elements(project, &["modules"]).map(setting) {
        let path = module.directory.join(name);
        read(&if path.is_file() { path } else { path.join("pom.xml") }, &module, depth + 1, modules)?;
    }
    if ["jar", "war", "quarkus"].contains(&module.get("packaging").as_str()) {
        modules.push(module);
    }
    Ok(())
}

/// Returns the child elements of the element at a path.
fn elements<'a, 'b>(
    root: Node<'a, 'b>,
    path: &[&'static str],
) -> impl Iterator<Item = Node<'a, 'b>> + use<'a, 'b> {
    let parent = path.iter().try_fold(root, |node, name| xml::children(node, name).next());
    parent.into_iter().flat_map(|node| node.children()).filter(Node::is_element)
}

fn setting(node: Node) -> (String, String) {
    (node.tag_name().name().to_owned(), node.text().unwrap_or_default().trim().to_owned())
}

impl Module {
    /// Returns an element of the project, such as `artifactId`.
    pub(crate) fn get(&self, element: &str) -> String {
        self.expand(&format!("${{project.{element}}}"))
    }

    /// Replaces the known properties.
    fn expand(&self, text: &str) -> String {
        let replacements = std::iter::repeat_n(&self.properties, MAX_DEPTH).flatten();
        replacements.fold(text.to_owned(), |text, (name, value)| {
            if text.len() > MAX_VALUE_BYTES { text } else { text.replace(&format!("${{{name}}}"), value) }
        })
    }

    fn plugin_setting(&self, plugin: &str, name: &str) -> Option<&str> {
        self.plugins.get(plugin)?.get(name).map(String::as_str)
    }

    /// Returns the version of Java that it is compiled for.
    pub(crate) fn java_version(&self) -> Option<u32> {
        let configured = ["release", "target"].map(|name| self.plugin_setting("maven-compiler-plugin", name));
        let properties = ["${maven.compiler.release}", "${maven.compiler.target}", "${java.version}"];
        configured
            .into_iter()
            .flatten()
            .chain(properties)
            .find_map(|text| self.expand(text).trim_start_matches("1.").parse().ok())
    }

    pub(crate) fn is_quarkus(&self) -> bool {
        self.plugins.contains_key("quarkus-maven-plugin")
    }

    /// Whether a plugin makes its result runnable by `java -jar`.
    pub(crate) fn is_application(&self) -> bool {
        let has_main_class = |plugin| {
            ["mainClass", "Main-Class"].iter().any(|name| self.plugin_setting(plugin, name).is_some())
        };
        self.is_quarkus()
            || self.plugins.contains_key(SPRING_BOOT)
                && self.plugin_setting(SPRING_BOOT, "skip") != Some("true")
            || [SHADE, ASSEMBLY, "maven-jar-plugin"].into_iter().any(has_main_class)
    }

    /// Returns the name of its runnable archive in `target`, with [`VERSION_VARIABLE`] for the version.
    pub(crate) fn archive_name(&self) -> String {
        let name = [SHADE, ASSEMBLY].into_iter().find_map(|plugin| self.plugin_setting(plugin, "finalName"));
        let name = name.or_else(|| self.properties.get("project.finalName").map(String::as_str));
        let name = name
            .unwrap_or("${project.artifactId}-${project.version}")
            .replace("${project.version}", VERSION_VARIABLE);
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
        let suffix = classifier.map(|classifier| format!("-{classifier}")).unwrap_or_default();
        self.expand(&format!("{name}{suffix}.${{project.packaging}}"))
    }
}
