//! Checks containerd's configuration against the needs of Kubernetes, and computes the fixed text.

use std::path::Path;

use file_transaction::InspectionReport;
use node::Machine;
use platform::{Host, Platform, Role};
use records::{Finding, Severity};
use toml_edit::Item;

use crate::release::{self, Release};
use crate::toml_text::{ParseError, TomlText, dotted_key};

pub(crate) const TOOL: &str = "runtime-config";
pub(crate) const CONFIG_FILE: &str = "/etc/containerd/config.toml";

/// The plugins that containerd needs to serve the CRI, by their current names and that of config version 1.
const CRI_PLUGINS: [&str; 4] = [GRPC_PLUGIN, RUNTIME_PLUGIN, IMAGES_PLUGIN, CRI_SHORT_NAME];
const CRI_SHORT_NAME: &str = "cri";
const GRPC_PLUGIN: &str = "io.containerd.grpc.v1.cri";
const RUNTIME_PLUGIN: &str = "io.containerd.cri.v1.runtime";
const IMAGES_PLUGIN: &str = "io.containerd.cri.v1.images";
/// The directory in which Calico and the CNI project install their plugins.
const CNI_BIN_DIR: &str = "/opt/cni/bin";
const RUNC_V2: &str = "io.containerd.runc.v2";
const DISABLED_PLUGINS_PATH: [&str; 1] = ["disabled_plugins"];

/// The versions and pause image that the configuration must fit.
#[derive(Clone, Debug)]
pub(crate) struct DesiredConfig {
    pub(crate) release: Release,
    /// The pause image; `None` if it is unknown for this Kubernetes version.
    pub(crate) pause_image: Option<String>,
    /// The minor version of Kubernetes.
    pub(crate) kubernetes_minor: u32,
    /// The containerd release in the platform document.
    pub(crate) platform_release: Option<Release>,
}

impl DesiredConfig {
    pub(crate) fn new(platform: &Platform, host: &Host, release: Release) -> Self {
        let runtime = platform.cluster.runtime.as_ref();
        let (_, minor) = platform.kubernetes_version(host);
        let pause_image =
            runtime.and_then(|runtime| runtime.pause.clone()).or_else(|| release::default_pause_image(minor));
        let platform_release = runtime.and_then(|runtime| runtime.containerd.parse().ok());
        Self { release, pause_image, kubernetes_minor: minor, platform_release }
    }
}

/// The TOML paths of the checked settings in one config version.
struct ConfigLayout {
    version: i64,
}

impl ConfigLayout {
    fn runtime_path(&self) -> [&'static str; 2] {
        ["plugins", [CRI_SHORT_NAME, GRPC_PLUGIN, RUNTIME_PLUGIN][self.naming_scheme()]]
    }

    fn sandbox_path(&self) -> &'static [&'static str] {
        [
            &["plugins", CRI_SHORT_NAME, "sandbox_image"][..],
            &["plugins", GRPC_PLUGIN, "sandbox_image"],
            &["plugins", IMAGES_PLUGIN, "pinned_images", "sandbox"],
        ][self.naming_scheme()]
    }

    fn registry_path(&self) -> [&'static str; 3] {
        ["plugins", [CRI_SHORT_NAME, GRPC_PLUGIN, IMAGES_PLUGIN][self.naming_scheme()], "registry"]
    }

    /// Returns the index of the plugin naming scheme: that of version 1, of version 2, or of 3 and later.
    fn naming_scheme(&self) -> usize {
        match self.version {
            ..=1 => 0,
            2 => 1,
            _ => 2,
        }
    }

    /// Returns `path` prefixed with the runtime plugin's section.
    fn under_runtime<'a>(&self, path: &[&'a str]) -> Vec<&'a str> {
        let root: [&'a str; 2] = self.runtime_path();
        root.into_iter().chain(path.iter().copied()).collect()
    }

    /// Returns the sections of other config versions, which containerd ignores in this one.
    fn ignored_sections(&self) -> Vec<Vec<&'static str>> {
        if self.version < 3 {
            return vec![vec!["plugins", RUNTIME_PLUGIN], vec!["plugins", IMAGES_PLUGIN]];
        }
        let moved_keys = ["sandbox_image", "containerd", "cni", "registry"];
        moved_keys.into_iter().map(|key| vec!["plugins", GRPC_PLUGIN, key]).collect()
    }
}

/// The findings for a configuration, and its fixed text.
pub(crate) struct Evaluation {
    pub(crate) report: InspectionReport,
    /// The whole fixed file; unchanged if there is nothing to fix.
    pub(crate) config_text: TomlText,
    /// The reasons why the file cannot be edited.
    pub(crate) edit_errors: Vec<String>,
    /// The paths of the configuration file and its imports.
    pub(crate) files: Vec<String>,
}

/// Evaluates a machine's configuration and its imports, and plans the edit.
pub(crate) fn inspect(machine: &Machine, host: &Host, desired: &DesiredConfig) -> node::Result<Evaluation> {
    let current_text = machine.read_text(CONFIG_FILE)?;
    let mut evaluation = evaluate(current_text.as_deref(), host, desired);
    if host.has_role(Role::ControlPlane) || host.has_role(Role::Worker) {
        check_imports(machine, desired, &mut evaluation)?;
    }
    let is_changed = evaluation.config_text.as_str() != current_text.as_deref().unwrap_or_default();
    if is_changed && evaluation.edit_errors.is_empty() {
        evaluation
            .report
            .desired_entries
            .push(machine.with_content(CONFIG_FILE, evaluation.config_text.as_str()));
    }
    Ok(evaluation)
}

/// Evaluates the text of a configuration; `current` is `None` if the file does not exist.
pub(crate) fn evaluate(current: Option<&str>, host: &Host, desired: &DesiredConfig) -> Evaluation {
    let mut report = InspectionReport::new(TOOL, &host.name);
    if !host.has_role(Role::ControlPlane) && !host.has_role(Role::Worker) {
        report.not_applicable("runtime", "no kubelet runs here");
        return Evaluation {
            report,
            config_text: empty_document(),
            edit_errors: Vec::new(),
            files: Vec::new(),
        };
    }
    let mut edit_errors = Vec::new();
    // Invalid UTF-8 was replaced on reading, so writing the text back would lose those bytes.
    let invalid_line =
        (1..).zip(current.unwrap_or_default().lines()).find(|(_, line)| line.contains('\u{fffd}'));
    let parse_result = match invalid_line {
        Some((line, _)) => Err(ParseError { line, reason: "not UTF-8".into() }),
        None => TomlText::parse(current.unwrap_or_default()),
    };
    let text = match parse_result {
        Ok(text) => text,
        Err(ParseError { line, reason }) => {
            edit_errors.push(format!("line {line}: {reason}"));
            report
                .fail("toml", format!("containerd does not start with it: {reason}"))
                .file(CONFIG_FILE)
                .line(line);
            return Evaluation { report, config_text: empty_document(), edit_errors, files: Vec::new() };
        }
    };
    let mut editor = ConfigEditor { config_text: text, report, edit_errors, desired };
    check_release(&mut editor);
    if let Some(layout) = check_version(current.is_some(), &mut editor) {
        check_cri_enabled(&mut editor);
        if layout.version > 1 {
            check_plugin_names(&mut editor);
        }
        check_cgroup_driver(&layout, &mut editor);
        check_sandbox_image(&layout, &mut editor);
        check_cni_bin_dir(&layout, &mut editor);
        check_registry(&layout, &mut editor);
        check_ignored_sections(&layout, &mut editor);
        if layout.version == 1 && editor.config_text.as_str() != current.unwrap_or_default() {
            let reason =
                "configuration version 1 is read but not edited: run `containerd config migrate` first";
            editor.edit_errors.push(reason.to_owned());
        }
    }
    let ConfigEditor { config_text, report, edit_errors, .. } = editor;
    Evaluation { report, config_text, edit_errors, files: vec![CONFIG_FILE.to_owned()] }
}

fn empty_document() -> TomlText {
    TomlText::parse("").expect("an empty text is valid TOML")
}

/// A configuration being edited, with the findings so far.
struct ConfigEditor<'a> {
    config_text: TomlText,
    report: InspectionReport,
    edit_errors: Vec<String>,
    desired: &'a DesiredConfig,
}

impl ConfigEditor<'_> {
    /// Sets the finding's file and, if `path` exists, its line and current value.
    fn locate<'f>(finding: &'f mut Finding, text: &TomlText, path: &[&str]) -> &'f mut Finding {
        let item = text.get(path);
        finding.file(CONFIG_FILE).line = item.and_then(|item| text.line(item));
        finding.current = item.and_then(|item| text.display_value(item));
        finding
    }

    fn pass(&mut self, check: &str, reason: &str, path: &[&str]) -> &mut Finding {
        Self::locate(self.report.pass(check, reason), &self.config_text, path)
    }

    /// Sets the value at `path`, and reports the change as a fixable failure.
    fn fix(&mut self, check: &str, reason: &str, path: &[&str], value: &str) -> &mut Finding {
        let original_text = self.config_text.clone();
        let edit_result = self.config_text.set(path, value);
        self.record_edit_error(edit_result);
        let finding = Self::locate(self.report.fail_fixable(check, reason), &original_text, path);
        finding.want(format!("{} = {value}", dotted_key(path)))
    }

    /// Records an error for an edit that was dropped because it would give invalid TOML.
    fn record_edit_error(&mut self, result: Result<(), ParseError>) {
        if let Err(ParseError { line, reason }) = result {
            self.edit_errors.push(format!("line {line}: cannot place the setting here: {reason}"));
        }
    }
}

/// Checks that Kubernetes supports the containerd release, and that it is the platform's.
fn check_release(editor: &mut ConfigEditor) {
    let DesiredConfig { release, kubernetes_minor, platform_release, .. } = *editor.desired;
    if release.major < 2 && kubernetes_minor >= 38 {
        let reason = format!("the kubelet of Kubernetes 1.{kubernetes_minor} needs containerd 2.0 or newer");
        editor.report.fail("release", reason).current(release.to_string()).fix("install containerd 2.x");
    } else if release.major < 2 && kubernetes_minor >= 36 {
        let reason = "support for containerd 1.x is due to end with Kubernetes 1.38";
        editor.report.warn("release", reason).current(release.to_string()).fix("install containerd 2.x");
    } else if let Some(planned_release) =
        platform_release.filter(|planned_release| !planned_release.is_same_minor(release))
    {
        let finding = editor.report.warn("release", "not the containerd version of the platform");
        finding.current(release.to_string()).want(planned_release.to_string());
    } else {
        editor.report.pass("release", "supported by Kubernetes").current(release.to_string());
    }
}

/// Checks and fixes the `version` key. Returns the file's layout; `None` if the file cannot be edited.
fn check_version(exists: bool, editor: &mut ConfigEditor) -> Option<ConfigLayout> {
    const VERSION_PATH: [&str; 1] = ["version"];
    let release = editor.desired.release;
    let newest_version = release.newest_config_version();
    let layout = |version| Some(ConfigLayout { version });
    if !exists {
        let reason = "without a file, containerd uses its defaults, which do not fit Kubernetes";
        editor
            .report
            .fail_fixable("version", reason)
            .file(CONFIG_FILE)
            .want(format!("version = {newest_version}"));
        let edit_result = editor.config_text.prepend_line(&format!("version = {newest_version}"));
        editor.record_edit_error(edit_result);
        return layout(newest_version);
    }
    match editor.config_text.get(&VERSION_PATH).map(Item::as_integer) {
        Some(Some(version)) if (2..=newest_version).contains(&version) => {
            if version < newest_version {
                let reason = format!("containerd {release} translates it at every start");
                let finding = ConfigEditor::locate(
                    editor.report.warn("version", reason),
                    &editor.config_text,
                    &VERSION_PATH,
                );
                finding.severity = Severity::Low;
                finding.want(newest_version.to_string()).fix("`containerd config migrate`");
            } else {
                editor.pass("version", "containerd reads it as intended", &VERSION_PATH);
            }
            layout(version)
        }
        Some(Some(version)) if version > newest_version => {
            let reason = if newest_version == 2 {
                "this containerd does not know the version, and silently ignores its sections".to_owned()
            } else {
                format!(
                    "containerd {release} does not start with it: it reads versions up to {newest_version}"
                )
            };
            editor
                .fix("version", &reason, &VERSION_PATH, &newest_version.to_string())
                .reference("containerd/containerd#7319");
            layout(newest_version)
        }
        other => check_legacy_version(other.is_some(), newest_version, editor),
    }
}

/// Handles a file of version 1, or one that only lacks a valid `version` key.
fn check_legacy_version(
    has_version_key: bool,
    newest_version: i64,
    editor: &mut ConfigEditor,
) -> Option<ConfigLayout> {
    let is_short_name = |name: &&String| !name.contains('.');
    let plugins = editor.config_text.keys(&["plugins"]);
    let plugin_lists = ["disabled_plugins", "required_plugins"]
        .map(|list| editor.config_text.get_strings(&[list]).unwrap_or_default());
    let legacy_path =
        plugins.iter().find(is_short_name).map(|name| vec!["plugins", name.as_str()]).or_else(|| {
            let has_short_name =
                plugin_lists.iter().flatten().any(|name| !name.contains('.') && *name != "cri");
            has_short_name.then(|| vec!["disabled_plugins"])
        });
    if let Some(path) = &legacy_path
        && editor.desired.release.reads_version_1()
    {
        let reason = "version 1, which containerd migrates at every start";
        let finding = ConfigEditor::locate(editor.report.warn("version", reason), &editor.config_text, path);
        finding.severity = Severity::Low;
        finding.want(newest_version.to_string()).fix("`containerd config migrate`");
        return Some(ConfigLayout { version: 1 });
    }
    if let Some(path) = legacy_path {
        let reason = "version 1: containerd 2.0 to 2.2 start with it, but ignore its sections";
        let finding = ConfigEditor::locate(editor.report.fail("version", reason), &editor.config_text, &path);
        finding.fix("`containerd config migrate` of a 1.x, or move the file away and apply");
        let line = finding.line.unwrap_or(1);
        editor.edit_errors.push(format!("line {line}: {reason}"));
        return None;
    }
    let has_v3_sections = plugins.iter().any(|name| name == RUNTIME_PLUGIN || name == IMAGES_PLUGIN);
    let version = if has_v3_sections || plugins.is_empty() { newest_version } else { 2 };
    let reason = if newest_version == 2 {
        "without it, containerd assumes version 1 and ignores sections with current names"
    } else {
        "without it, containerd assumes version 1 and does not start"
    };
    if has_version_key {
        editor.fix("version", reason, &["version"], &version.to_string());
    } else {
        editor.report.fail_fixable("version", reason).file(CONFIG_FILE).want(format!("version = {version}"));
        let edit_result = editor.config_text.prepend_line(&format!("version = {version}"));
        editor.record_edit_error(edit_result);
    }
    Some(ConfigLayout { version })
}

/// Checks that no CRI plugin is disabled, and enables those that are.
fn check_cri_enabled(editor: &mut ConfigEditor) {
    let disabled_plugins = editor.config_text.get_strings(&DISABLED_PLUGINS_PATH).unwrap_or_default();
    let disabled_cri_plugins: Vec<String> = disabled_plugins
        .iter()
        .filter(|name| CRI_PLUGINS.contains(name))
        .map(|name| (*name).to_owned())
        .collect();
    if disabled_cri_plugins.is_empty() {
        editor.pass("cri-enabled", "the kubelet finds its runtime", &DISABLED_PLUGINS_PATH);
    } else {
        let reason = "the kubelet finds no runtime: Docker's package ships it disabled";
        let finding = editor.report.fail_fixable("cri-enabled", reason);
        ConfigEditor::locate(finding, &editor.config_text, &DISABLED_PLUGINS_PATH)
            .want(format!("without {}", disabled_cri_plugins.join(", ")));
        for name in disabled_cri_plugins {
            let edit_result = editor.config_text.remove(&DISABLED_PLUGINS_PATH, &name);
            editor.record_edit_error(edit_result);
        }
    }
}

/// Checks that all plugins have their full names. A single short name keeps containerd from starting.
fn check_plugin_names(editor: &mut ConfigEditor) {
    let (text, report) = (&editor.config_text, &mut editor.report);
    let plugin_tables = text.keys(&["plugins"]);
    let mut names: Vec<(Vec<&str>, &str)> =
        plugin_tables.iter().map(|name| (vec!["plugins", name.as_str()], name.as_str())).collect();
    for list in ["disabled_plugins", "required_plugins"] {
        names
            .extend(text.get_strings(&[list]).unwrap_or_default().into_iter().map(|name| (vec![list], name)));
    }
    for (path, name) in names.iter().filter(|(_, name)| name.split('.').count() < 4) {
        let reason = format!("containerd does not start: {name} is not a full plugin name");
        ConfigEditor::locate(report.fail("plugin-name", reason), text, path)
            .fix("write it as io.containerd.KIND.vN.NAME, or remove it");
    }
}

/// Checks that every runc-type runtime uses the systemd cgroup driver.
fn check_cgroup_driver(layout: &ConfigLayout, editor: &mut ConfigEditor) {
    let runtimes_path = layout.under_runtime(&["containerd", "runtimes"]);
    let mut runtime_names = editor.config_text.keys(&runtimes_path);
    if !runtime_names.iter().any(|name| name == "runc") {
        runtime_names.push("runc".into());
    }
    for name in &runtime_names {
        let runtime_path: Vec<&str> = runtimes_path.iter().copied().chain([name.as_str()]).collect();
        let type_path: Vec<&str> = runtime_path.iter().copied().chain(["runtime_type"]).collect();
        match editor.config_text.get_string(&type_path) {
            Some(RUNC_V2 | "io.containerd.runc.v1") => {}
            None if editor.config_text.get(&runtime_path).is_none() => {
                let edit_result = editor.config_text.set(&type_path, &format!("\"{RUNC_V2}\""));
                editor.record_edit_error(edit_result);
            }
            None | Some("") if name == "runc" => {
                let reason = "a runtime needs its type: without it, containerd 1.x starts none";
                editor
                    .fix("runtime-type", reason, &type_path, &format!("\"{RUNC_V2}\""))
                    .reference("containerd/containerd#6224");
            }
            _ => continue,
        }
        let systemd_cgroup_path: Vec<&str> =
            runtime_path.iter().copied().chain(["options", "SystemdCgroup"]).collect();
        if editor.config_text.get(&systemd_cgroup_path).and_then(Item::as_bool) == Some(true) {
            editor.pass(
                "systemd-cgroup",
                "containerd and the kubelet use the same cgroup driver",
                &systemd_cgroup_path,
            );
        } else {
            let reason =
                "the kubelet uses the systemd cgroup driver: a mismatch kills pods under memory pressure";
            let finding = editor.fix("systemd-cgroup", reason, &systemd_cgroup_path, "true");
            finding.reference("https://kubernetes.io/docs/setup/production-environment/container-runtimes/");
        }
    }
    let legacy_option = layout.under_runtime(&["systemd_cgroup"]);
    if layout.version < 3 && editor.config_text.get(&legacy_option).and_then(Item::as_bool) == Some(true) {
        let reason = "an option of a removed runtime: the CRI plugin does not load with it";
        editor.fix("systemd-cgroup-old", reason, &legacy_option, "false");
    }
}

/// Checks that the pause image is the one that kubeadm pulls.
fn check_sandbox_image(layout: &ConfigLayout, editor: &mut ConfigEditor) {
    let path = layout.sandbox_path();
    let Some(pause_image) = editor.desired.pause_image.clone() else {
        let reason =
            format!("the pause image of Kubernetes 1.{} is unknown here", editor.desired.kubernetes_minor);
        editor.report.not_applicable("sandbox-image", reason).fix("set it: cluster.runtime.pause");
        return;
    };
    if editor.config_text.get_string(path) == Some(&pause_image) {
        editor.pass("sandbox-image", "it is the one kubeadm pulls", path);
    } else {
        let reason = "kubeadm pulls another one: pods may wait for an image that is not mirrored, and the kubelet may delete it";
        editor
            .fix("sandbox-image", reason, path, &format!("\"{pause_image}\""))
            .reference("kubernetes/kubeadm#3146");
    }
}

/// Checks that containerd looks for CNI plugins in the directory where Calico installs them.
fn check_cni_bin_dir(layout: &ConfigLayout, editor: &mut ConfigEditor) {
    const WRONG_DIR_REASON: &str =
        "Calico installs its programs to /opt/cni/bin: pods stay in ContainerCreating";
    let bin_dir_path = layout.under_runtime(&["cni", "bin_dir"]);
    let list_path = layout.under_runtime(&["cni", "bin_dirs"]);
    let supports_list = layout.version >= 3 && editor.desired.release >= Release::new(2, 1);
    let directory = editor
        .config_text
        .get_string(&bin_dir_path)
        .filter(|directory| !directory.is_empty())
        .map(str::to_owned);
    let directories =
        editor.config_text.get_strings(&list_path).filter(|_| supports_list).unwrap_or_default();
    let is_cni_bin = |directory: &str| Path::new(directory) == Path::new(CNI_BIN_DIR);
    let lists_cni_bin = directories.iter().any(|directory| is_cni_bin(directory));
    let (has_list, ends_elsewhere) =
        (!directories.is_empty(), directories.last().copied() != Some(CNI_BIN_DIR));
    match directory {
        Some(_) if has_list && ends_elsewhere => {
            let reason = "bin_dir and bin_dirs exclude each other: the CRI plugin does not load";
            ConfigEditor::locate(editor.report.fail("cni-bin", reason), &editor.config_text, &bin_dir_path)
                .fix("remove bin_dir");
        }
        Some(directory) if is_cni_bin(&directory) => {
            editor.pass("cni-bin", "Calico installs there", &bin_dir_path);
        }
        Some(_) => {
            editor
                .fix("cni-bin", WRONG_DIR_REASON, &bin_dir_path, &format!("\"{CNI_BIN_DIR}\""))
                .reference("projectcalico/calico#9336");
        }
        None if lists_cni_bin || !has_list => {
            editor.pass(
                "cni-bin",
                "Calico installs there",
                if has_list { &list_path } else { &bin_dir_path },
            );
        }
        None => {
            let finding = ConfigEditor::locate(
                editor.report.fail_fixable("cni-bin", WRONG_DIR_REASON),
                &editor.config_text,
                &list_path,
            );
            finding.want(CNI_BIN_DIR).reference("projectcalico/calico#9336");
            let edit_result = editor.config_text.push(&list_path, CNI_BIN_DIR);
            editor.record_edit_error(edit_result);
        }
    }
}

/// Checks that registries are not configured both by `config_path` and by the deprecated tables.
fn check_registry(layout: &ConfigLayout, editor: &mut ConfigEditor) {
    let key_path = |key: &'static str| -> Vec<&'static str> {
        layout.registry_path().into_iter().chain([key]).collect()
    };
    let (path, mirrors, configs) = (key_path("config_path"), key_path("mirrors"), key_path("configs"));
    let has_config_path = editor.config_text.get_string(&path).is_some_and(|value| !value.is_empty());
    let deprecated_table =
        [&mirrors, &configs].into_iter().find(|table| !editor.config_text.keys(table).is_empty());
    // Credentials in `configs` may be combined with `config_path` (`ValidateImageConfig` in containerd).
    let has_tls = editor.config_text.key_refs(&configs).into_iter().any(|host| {
        let tls: Vec<&str> = configs.iter().copied().chain([host, "tls"]).collect();
        editor.config_text.get(&tls).is_some()
    });
    let is_exclusive = deprecated_table == Some(&mirrors) || (has_tls && editor.desired.release.major < 2);
    match (has_config_path, deprecated_table) {
        (true, Some(table)) if is_exclusive => {
            let reason = "mirrors and configs exclude config_path: the CRI plugin does not load";
            ConfigEditor::locate(editor.report.fail("registry", reason), &editor.config_text, table)
                .fix("move them to hosts.toml files below config_path, then remove them")
                .reference("https://github.com/containerd/containerd/blob/main/docs/cri/registry.md");
        }
        // 2.2.0 and 2.2.1 have a default `config_path` (containerd/containerd#12612).
        (false, Some(table))
            if is_exclusive
                && editor.desired.release.is_same_minor(Release::new(2, 2))
                && editor.desired.release.patch.is_some_and(|patch| patch < 2) =>
        {
            let reason = "mirrors and configs exclude the config_path that 2.2.0 and 2.2.1 have by default: the CRI plugin does not load";
            ConfigEditor::locate(editor.report.fail("registry", reason), &editor.config_text, table)
                .fix("install 2.2.2, or move them to hosts.toml files")
                .reference("containerd/containerd#12612");
        }
        (false, Some(table)) => {
            let reason =
                "mirrors and configs here are deprecated since 1.5, and need a restart at every change";
            ConfigEditor::locate(editor.report.warn("registry", reason), &editor.config_text, table)
                .fix("set config_path = \"/etc/containerd/certs.d\" and write hosts.toml files there");
        }
        _ => {
            editor.pass("registry", "registries are configured in one place", &path);
        }
    }
}

/// Warns of sections that belong to another config version.
fn check_ignored_sections(layout: &ConfigLayout, editor: &mut ConfigEditor) {
    for path in layout.ignored_sections() {
        if editor.config_text.get(&path).is_some() {
            let version = layout.version;
            let reason = format!("configuration version {version} has no such section: it is ignored");
            ConfigEditor::locate(editor.report.warn("section-ignored", reason), &editor.config_text, &path)
                .current(dotted_key(&path))
                .fix("move what is needed to the section of this version")
                .reference("kubernetes/website#48976");
        }
    }
}

/// Checks the imported files, which are read later and override config.toml.
fn check_imports(
    machine: &Machine,
    desired: &DesiredConfig,
    evaluation: &mut Evaluation,
) -> node::Result<()> {
    let root_config = evaluation.config_text.clone();
    let root_version = root_config.get(&["version"]).and_then(Item::as_integer).unwrap_or(1);
    for pattern in root_config.get_strings(&["imports"]).unwrap_or_default() {
        for (file, content) in expand_import(machine, pattern)? {
            evaluation.files.push(file.clone());
            let report = &mut evaluation.report;
            match content.as_deref().map(TomlText::parse) {
                None => {
                    let reason = "containerd does not start: the imported file is missing";
                    ConfigEditor::locate(report.fail("import", reason), &root_config, &["imports"])
                        .want(file);
                }
                Some(Err(ParseError { line, reason })) => {
                    let reason = format!("containerd does not start with it: {reason}");
                    report.fail("import", reason).file(file).line(line);
                }
                Some(Ok(imported)) => {
                    check_import(&file, &imported, root_version, desired, &root_config, report);
                }
            }
        }
    }
    Ok(())
}

fn check_import(
    file: &str,
    imported: &TomlText,
    root_version: i64,
    desired: &DesiredConfig,
    config: &TomlText,
    report: &mut InspectionReport,
) {
    let declared_version = imported.get(&["version"]).and_then(Item::as_integer);
    let version = declared_version.unwrap_or(root_version);
    if imported
        .get_strings(&DISABLED_PLUGINS_PATH)
        .unwrap_or_default()
        .iter()
        .any(|name| CRI_PLUGINS.contains(name))
    {
        let finding = report.fail("import", "it disables the CRI plugin: lists of all files are merged");
        ConfigEditor::locate(finding, imported, &DISABLED_PLUGINS_PATH)
            .file(file)
            .fix("remove it from the list");
        return;
    }
    if version > root_version && desired.release.major >= 2 {
        let reason = format!(
            "its version is higher than config.toml's {root_version}: containerd refuses it, or loses settings"
        );
        let finding = report.fail("import", reason).reference("containerd/containerd#12891");
        ConfigEditor::locate(finding, imported, &["version"]).file(file).want(root_version.to_string());
        return;
    }
    let section = ConfigLayout { version }.runtime_path();
    if desired.release.major < 2 && imported.get(&section).is_some() {
        let reason = "its section replaces the whole section of config.toml";
        let finding = report.fail("import", reason).reference("containerd/containerd#5837");
        ConfigEditor::locate(finding, imported, &section).file(file).fix("move it into config.toml");
        return;
    }
    // From containerd 2.3 on, a file without a version is treated as the oldest version and migrated.
    let is_migrated = declared_version.is_none() && desired.release >= Release::new(2, 3);
    let layouts = if is_migrated { vec![1, 2] } else { vec![version] };
    for layout in layouts.into_iter().map(|version| ConfigLayout { version }) {
        let pause = imported.get_string(layout.sandbox_path());
        let is_other_image =
            |pause: &&str| desired.pause_image.as_deref().is_some_and(|expected| expected != *pause);
        let conflicting_image_path = pause.filter(is_other_image).map(|_| layout.sandbox_path().to_vec());
        if let Some(path) =
            find_non_systemd_runtime(&layout, imported, config, root_version).or(conflicting_image_path)
        {
            let (reason, fix) = match path.last() {
                Some(&"runtime_type") => {
                    ("its runtime manages cgroups itself", "add SystemdCgroup = true to its options")
                }
                _ => ("it is read after config.toml and overrides it", "remove the line"),
            };
            ConfigEditor::locate(report.fail("import", reason), imported, &path).file(file).fix(fix);
            return;
        }
    }
    report.pass("import", "it can only add, not remove").file(file);
}

/// Returns the path of an imported setting that turns off `SystemdCgroup`, or adds a runc-type runtime
/// without it.
fn find_non_systemd_runtime<'a>(
    layout: &ConfigLayout,
    imported: &'a TomlText,
    config: &TomlText,
    root_version: i64,
) -> Option<Vec<&'a str>> {
    let runtimes_path = layout.under_runtime(&["containerd", "runtimes"]);
    for name in imported.key_refs(&runtimes_path) {
        let runtime_key = |layout: &ConfigLayout, keys: &[&'a str]| -> Vec<&'a str> {
            let runtimes_path: Vec<&'a str> = layout.under_runtime(&["containerd", "runtimes"]);
            runtimes_path.into_iter().chain([name]).chain(keys.iter().copied()).collect()
        };
        let systemd_cgroup_path = runtime_key(layout, &["options", "SystemdCgroup"]);
        let root_layout = ConfigLayout { version: root_version };
        let root_setting =
            config.get(&runtime_key(&root_layout, &["options", "SystemdCgroup"])).and_then(Item::as_bool);
        let adds_runc =
            imported.get_string(&runtime_key(layout, &["runtime_type"])).is_some_and(|kind| kind == RUNC_V2);
        match imported.get(&systemd_cgroup_path).map(Item::as_bool) {
            Some(Some(true)) => {}
            Some(_) => return Some(systemd_cgroup_path),
            None if adds_runc && root_setting != Some(true) => {
                return Some(runtime_key(layout, &["runtime_type"]));
            }
            None => {}
        }
    }
    None
}

/// Expands an import pattern, relative to the directory of config.toml, into paths and their content.
fn expand_import(machine: &Machine, pattern: &str) -> node::Result<Vec<(String, Option<String>)>> {
    let config_dir = Path::new(CONFIG_FILE).parent().unwrap_or(Path::new("/"));
    let path = config_dir.join(pattern).to_string_lossy().into_owned();
    let Some((before_wildcard, suffix)) = path.split_once('*') else {
        let import_text = machine.read_text(&path)?;
        return Ok(vec![(path, import_text)]);
    };
    let (directory, prefix) = before_wildcard.rsplit_once('/').unwrap_or(("/", before_wildcard));
    let is_match = |name: &str| {
        name.len() >= prefix.len() + suffix.len() && name.starts_with(prefix) && name.ends_with(suffix)
    };
    let files = machine.list_directory(directory).into_iter().filter(|name| is_match(name));
    files
        .map(|name| format!("{directory}/{name}"))
        .map(|file| Ok((file.clone(), machine.read_text(&file)?)))
        .collect()
}

#[cfg(test)]
mod tests;
