//! Checks the configuration in effect against the needs of Kubernetes. A check changes nothing: it adds
//! findings, and the edits of config.toml that would fix them.

mod cni;
mod daemon;
mod images;
mod imports;
mod plugins;
mod runtimes;
mod types;
mod version;

use file_transaction::InspectionReport;
use node::Machine;
use records::{Finding, Status};

use crate::config::{CONFIG_FILE, CRI_SHORT_NAME, Config, GRPC_PLUGIN, Node};
use crate::desired::DesiredConfig;
use crate::release::Release;
use crate::toml_text::{dotted_key, quoted};

pub(crate) const TOOL: &str = "runtime-config";

/// A change of config.toml.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    SetVersion(i64),
    /// Sets a key to a value in TOML syntax.
    Set(Vec<String>, String),
    /// Appends a string to an array.
    Push(Vec<String>, String),
    /// Removes a string from an array.
    Remove(Vec<String>, String),
}

/// The result of all checks.
pub(crate) struct Outcome {
    pub(crate) report: InspectionReport,
    /// The edits, the most basic first: an earlier one may change which later ones are needed.
    pub(crate) edits: Vec<Edit>,
    /// Whether config.toml has the plugin names of version 1, and so cannot be edited.
    pub(crate) is_legacy: bool,
    /// The pause image that replaces the one in effect, if any.
    pub(crate) new_pause_image: Option<String>,
    /// The directory of the registries' hosts.toml files.
    pub(crate) registry_dir: String,
}

/// Runs all checks. `has_file` is false if config.toml does not exist.
pub(crate) fn run(
    config: &Config,
    has_file: bool,
    machine: &Machine,
    host: &str,
    desired: &DesiredConfig,
) -> Outcome {
    let outcome = Outcome {
        report: InspectionReport::new(TOOL, host),
        edits: Vec::new(),
        is_legacy: false,
        new_pause_image: None,
        registry_dir: images::registry_dir(config).to_owned(),
    };
    let mut checker = Checker { config, machine, desired, release: desired.release, outcome };
    version::check(&mut checker, has_file);

    plugins::check(&mut checker);
    types::check(&mut checker);
    daemon::check(&mut checker);
    runtimes::check(&mut checker);
    images::check_sandbox_image(&mut checker);
    cni::check(&mut checker);
    images::check_registry(&mut checker);
    images::check_mirror_path(&mut checker);

    images::check_snapshotter(&mut checker);
    plugins::check_ignored_sections(&mut checker);
    imports::check(&mut checker);
    checker.outcome
}

/// The inputs of the checks, and their outcome so far.
struct Checker<'a> {
    config: &'a Config,
    machine: &'a Machine,
    desired: &'a DesiredConfig,
    release: Release,
    outcome: Outcome,
}

impl<'a> Checker<'a> {
    /// Adds a finding about a setting, or about config.toml if the setting is not written anywhere.
    fn report(&mut self, status: Status, check: &str, reason: &str, node: Option<&Node>) -> &mut Finding {
        let report = &mut self.outcome.report;
        let finding = match status {
            Status::Pass => report.pass(check, reason),
            Status::Warn => report.warn(check, reason),
            _ => report.fail(check, reason),
        };
        locate(finding, self.config, node)
    }

    fn pass(&mut self, check: &str, reason: &str, node: Option<&Node>) -> &mut Finding {
        self.report(Status::Pass, check, reason, node)
    }

    fn warn(&mut self, check: &str, reason: &str, node: Option<&Node>) -> &mut Finding {
        self.report(Status::Warn, check, reason, node)
    }

    fn fail(&mut self, check: &str, reason: &str, node: Option<&Node>) -> &mut Finding {
        self.report(Status::Fail, check, reason, node)
    }

    /// Adds a failure or a warning that an edit fixes.
    fn fixable(
        &mut self,
        status: Status,
        check: &str,
        reason: &str,
        node: Option<&Node>,
        edit: Edit,
    ) -> &mut Finding {
        self.outcome.edits.push(edit);
        let report = &mut self.outcome.report;
        let finding = if status == Status::Warn {
            report.warn_fixable(check, reason)
        } else {
            report.fail_fixable(check, reason)
        };
        locate(finding, self.config, node)
    }

    /// Adds a failure that `value` at `keys` of a CRI plugin would fix. Imported files are not edited.
    fn require(
        &mut self,
        check: &str,
        reason: &str,
        plugin: &str,
        keys: &[&str],
        value: &str,
    ) -> &mut Finding {
        let node = self.config.cri(plugin).get(keys);
        match self.place(plugin, keys) {
            Ok(path) => {
                let want =
                    format!("{} = {value}", dotted_key(&path.iter().map(String::as_str).collect::<Vec<_>>()));
                self.fixable(Status::Fail, check, reason, node, Edit::Set(path, value.to_owned())).want(want)
            }
            Err(imported) => self
                .fail(check, reason, Some(imported))
                .want(format!("{} = {value}", dotted_key(keys)))
                .fix("set it in this file, which is read after config.toml"),
        }
    }

    /// Returns the keys in config.toml at which a setting takes effect, or the imported setting or table
    /// that decides it.
    fn place(&self, plugin: &str, keys: &[&str]) -> Result<Vec<String>, &'a Node> {
        let section = self.config.cri(plugin);
        let deepest = (0..=keys.len()).rev().find_map(|depth| Some((depth, section.get(&keys[..depth])?)));
        let (depth, node) = deepest.unwrap_or((0, section));

        // An imported file (index above 0) decides if it has the setting itself, if it defines the runtime that the
        // setting belongs to, or in 1.x, where its section replaces ours. `runc` is built in, so it needs no
        // definition.
        let is_own_runtime = matches!(keys[..depth], [_, "runtimes", name, ..] if name != "runc");
        if node.file > 0 && (depth == keys.len() || is_own_runtime || self.release.major < 2) {
            return Err(node);
        }

        // Extend the deepest table that config.toml has, or else start at the plugin's section. A missing pause image
        // always starts there, since its key depends on the config version.
        let is_pause_image = keys == images::SANDBOX_KEYS;
        let (mut path, rest) = if node.file == 0 && depth > 0 && (depth == keys.len() || !is_pause_image) {
            (node.keys(), &keys[depth..])
        } else {
            // A change of the version is made first.
            let version = match self.outcome.edits.first() {
                Some(Edit::SetVersion(version)) => *version,
                _ => self.config.files[0].version().unwrap_or(1),
            };
            let old_name = if version == 1 { CRI_SHORT_NAME } else { GRPC_PLUGIN };
            match (version >= 3 && self.release.major >= 2, is_pause_image) {
                (true, _) => (vec!["plugins", plugin], keys),
                (false, true) => (vec!["plugins", old_name], &["sandbox_image"][..]),
                (false, false) => (vec!["plugins", old_name], keys),
            }
        };
        path.extend(rest);
        Ok(path.into_iter().map(str::to_owned).collect())
    }
}

/// Sets a finding's file, line and current value. Tables are not shown, since they may hold credentials.
fn locate<'f>(finding: &'f mut Finding, config: &Config, node: Option<&Node>) -> &'f mut Finding {
    let Some(node) = node else { return finding.file(CONFIG_FILE) };
    let file = &config.files[node.file];
    let item = file.text.get(&node.keys());
    finding.file(&file.path).line = item.and_then(|item| file.text.line(item));
    finding.current =
        item.filter(|item| !item.is_table_like()).and_then(|item| file.text.display_value(item));
    finding
}
