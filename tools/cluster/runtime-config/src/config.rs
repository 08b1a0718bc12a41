//! The configuration in effect: config.toml and its imports, migrated and merged as a release does it.
//!
//! - 1.x reads the section of the merged config version alone. A later file's section replaces it whole.
//! - 2.0 to 2.2 merge all files key by key, and then migrate the result if its version is 2.
//! - 2.3 and later migrate each file, and then merge them.
//!
//! The result always has the names of config version 3.

pub(crate) mod imports;
mod migration;
mod node;

use ::node::Machine;
use toml_edit::Item;

use self::imports::BrokenImport;
pub(crate) use self::migration::SERVER_KEYS;
pub(crate) use self::node::Node;
use crate::release::Release;
use crate::toml_text::TomlText;

pub(crate) const CONFIG_FILE: &str = "/etc/containerd/config.toml";
/// The name of the CRI plugin in config version 1.
pub(crate) const CRI_SHORT_NAME: &str = "cri";
pub(crate) const GRPC_PLUGIN: &str = "io.containerd.grpc.v1.cri";
pub(crate) const RUNTIME_PLUGIN: &str = "io.containerd.cri.v1.runtime";
pub(crate) const IMAGES_PLUGIN: &str = "io.containerd.cri.v1.images";
pub(crate) const PLUGIN_LISTS: [&str; 2] = ["disabled_plugins", "required_plugins"];

pub(crate) struct ConfigFile {
    pub(crate) path: String,
    pub(crate) text: TomlText,
}

impl ConfigFile {
    /// Returns the declared config version. 0 counts as none.
    pub(crate) fn version(&self) -> Option<i64> {
        self.text.get(&["version"]).and_then(Item::as_integer).filter(|version| *version > 0)
    }
}

pub(crate) struct Config {
    /// config.toml, then its imports.
    pub(crate) files: Vec<ConfigFile>,
    pub(crate) broken_imports: Vec<BrokenImport>,
    /// The content of each file, as written.
    pub(crate) documents: Vec<Node>,
    /// The last version that a file declares; 1 if none does.
    pub(crate) version: i64,
    /// The merged settings outside `plugins`.
    pub(crate) daemon: Node,
    /// The merged `plugins` table.
    pub(crate) plugins: Node,
    release: Release,
}

impl Config {
    pub(crate) fn load(machine: &Machine, root: TomlText, release: Release) -> ::node::Result<Self> {
        let (files, broken_imports) = imports::load(machine, root, release)?;
        let documents: Vec<Node> = files
            .iter()
            .enumerate()
            .map(|(index, file)| Node::new(file.text.root(), index, Vec::new()))
            .collect();

        let version = files.iter().rev().find_map(ConfigFile::version).unwrap_or(1);
        let mut daemon = Node::default();
        let mut plugins = Node::default();
        for (file, document) in files.iter().zip(&documents) {
            let mut document = document.clone();
            let mut sections = document.remove("plugins").unwrap_or_default();
            daemon.merge(document);
            if release.major < 2 {
                for (name, section) in sections.entries {
                    plugins.insert(&name, section);
                }
                continue;
            }

            let file_version = file.version().unwrap_or(1);
            if file_version == 1 {
                expand_short_name(&mut sections);
            }
            if release.migrates_each_file() && file_version < release.newest_config_version() {
                migration::migrate(&mut sections, release);
            }
            plugins.merge(sections);
        }

        if release.major < 2 {
            plugins.remove(RUNTIME_PLUGIN);
            plugins.remove(IMAGES_PLUGIN);
            if version == 1 {
                plugins.remove(GRPC_PLUGIN);
                expand_short_name(&mut plugins);
            }
            migration::migrate(&mut plugins, release);
        } else if !release.migrates_each_file() && merged_version_before_2_3(&files) == 2 {
            migration::migrate(&mut plugins, release);
        }

        for name in [GRPC_PLUGIN, RUNTIME_PLUGIN, IMAGES_PLUGIN] {
            plugins.table(name, &Node::default());
        }
        Ok(Self { files, broken_imports, documents, version, daemon, plugins, release })
    }

    /// Returns the settings of one of the three CRI plugins.
    pub(crate) fn cri(&self, plugin: &str) -> &Node {
        self.plugins.get(&[plugin]).expect("`load` creates the sections of the CRI")
    }

    /// Returns the entries of `disabled_plugins` or `required_plugins` of all files, each with its list.
    pub(crate) fn listed_plugins(&self, list: &str) -> Vec<(&Node, &str)> {
        let lists = self.documents.iter().filter_map(|document| document.get(&[list]));
        lists.flat_map(|node| node.strings().into_iter().map(move |name| (node, name))).collect()
    }

    /// Returns whether a list of plugins has the short names of config version 1.
    pub(crate) fn has_short_names(&self, list: &Node) -> bool {
        if self.release.major < 2 {
            self.version == 1
        } else {
            self.files[list.file].version().unwrap_or(1) == 1
        }
    }

    /// Returns the entry of `disabled_plugins` that disables the plugin with this full name.
    pub(crate) fn disabling_entry(&self, plugin: &str) -> Option<(&Node, &str)> {
        let short_name = plugin.rsplit('.').next().filter(|_| !plugin.starts_with("io.containerd.cri."));
        self.listed_plugins("disabled_plugins").into_iter().find(|(list, name)| {
            if self.has_short_names(list) {
                Some(*name) == short_name || (self.release.major >= 2 && *name == plugin)
            } else {
                *name == plugin
            }
        })
    }

    /// Returns whether a section's settings, or some of them, are in effect.
    pub(crate) fn is_in_effect(&self, section: &Node) -> bool {
        fn has_origin(node: &Node, section: &Node) -> bool {
            (node.file == section.file && node.path.starts_with(&section.path))
                || node.entries.iter().any(|(_, child)| has_origin(child, section))
        }
        let is_read = |(key, _): &&(String, Node)| SERVER_KEYS.contains(&key.as_str());
        let server = self.cri(GRPC_PLUGIN).entries.iter().filter(is_read);
        let mut entries =
            server.chain(&self.cri(RUNTIME_PLUGIN).entries).chain(&self.cri(IMAGES_PLUGIN).entries);
        entries.any(|(_, node)| has_origin(node, section))
    }
}

fn expand_short_name(plugins: &mut Node) {
    if let Some(section) = plugins.remove(CRI_SHORT_NAME) {
        plugins.insert(GRPC_PLUGIN, section);
    }
}

/// Returns the merged version in 2.0 to 2.2. They give a file of version 1 the version merged so far, which
/// starts at 3, without migrating its sections.
fn merged_version_before_2_3(files: &[ConfigFile]) -> i64 {
    files.iter().filter_map(ConfigFile::version).rfind(|version| *version > 1).unwrap_or(3)
}
