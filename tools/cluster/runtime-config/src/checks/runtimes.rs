//! Checks the runtimes that start pods: their shims, their cgroup driver, and the settings that the CRI plugin
//! validates (`ValidateRuntimeConfig` in containerd, and `ValidatePluginConfig` in 1.x).

use records::Status;

use super::{Checker, Edit, quoted};
use crate::config::{Node, RUNTIME_PLUGIN};
use crate::release::Release;

const RUNC_V1: &str = "io.containerd.runc.v1";
const RUNC_V2: &str = "io.containerd.runc.v2";
const LINUX_V1: &str = "io.containerd.runtime.v1.linux";
const RUNTIMES: [&str; 2] = ["containerd", "runtimes"];
const DEFAULT_NAME: [&str; 2] = ["containerd", "default_runtime_name"];
const SEARCH_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
const NO_CRI: &str = "the CRI plugin does not load";

struct Runtime<'a> {
    name: &'a str,
    /// The keys of its table in the runtime plugin.
    keys: Vec<&'a str>,
    /// `None` for a `runc` that is not written.
    table: Option<&'a Node>,
    /// Its `runtime_type`.
    shim: &'a str,
    is_default: bool,
}

impl<'a> Runtime<'a> {
    fn keys(&self, more: &[&'a str]) -> Vec<&'a str> {
        [self.keys.as_slice(), more].concat()
    }

    fn get(&self, keys: &[&str]) -> Option<&'a Node> {
        self.table?.get(keys)
    }

    fn string(&self, keys: &[&str]) -> Option<&'a str> {
        self.table?.nonempty_string(keys)
    }

    /// Returns how much it matters that this runtime starts no pod. Others than the default may be unused.
    fn failure_status(&self) -> Status {
        if self.is_default { Status::Fail } else { Status::Warn }
    }
}

pub(super) fn check(checker: &mut Checker) {
    let section = checker.config.cri(RUNTIME_PLUGIN);
    let runtimes = list_runtimes(section, checker.release);
    let default = runtimes.iter().find(|runtime| runtime.is_default);
    if default.is_none() {
        report_missing_default(checker, section);
    }
    for runtime in &runtimes {
        check_type(checker, runtime);
        check_cgroup_driver(checker, runtime);
        check_settings(checker, runtime);
    }

    if checker.release.major < 2 {
        check_settings_of_1(checker, section, &runtimes);
    }
}

/// Lists the runtimes in effect. In 1.x a `runtimes` table replaces the built-in `runc`; 2.x merges the two.
fn list_runtimes(section: &Node, release: Release) -> Vec<Runtime<'_>> {
    let is_1 = release.major < 2;
    let deprecated = [("default", "default_runtime"), ("untrusted", "untrusted_workload_runtime")];
    let deprecated = deprecated
        .into_iter()
        .filter(|(_, key)| is_1 && section.nonempty_string(&["containerd", key, "runtime_type"]).is_some());
    let mut tables: Vec<(&str, Vec<&str>)> =
        deprecated.map(|(name, key)| (name, vec!["containerd", key])).collect();
    let has_deprecated_default = tables.iter().any(|(name, _)| *name == "default");
    let default_name =
        if has_deprecated_default { "default" } else { section.string(&DEFAULT_NAME).unwrap_or("runc") };

    let mut names: Vec<&str> = section.children(&RUNTIMES).iter().map(|(name, _)| name.as_str()).collect();
    if !names.contains(&"runc") && (!is_1 || section.get(&RUNTIMES).is_none()) {
        names.push("runc");
    }

    names.retain(|name| !has_deprecated_default || *name != "default");
    tables.extend(names.into_iter().map(|name| (name, vec!["containerd", "runtimes", name])));
    let runtimes = tables.into_iter().map(|(name, keys)| {
        let table = section.get(&keys);
        let built_in_type = if name == "runc" && (!is_1 || table.is_none()) { RUNC_V2 } else { "" };
        let runtime_type = table.and_then(|table| table.string(&["runtime_type"])).unwrap_or(built_in_type);
        Runtime { name, keys, table, shim: runtime_type, is_default: name == default_name }
    });
    runtimes.collect()
}

fn report_missing_default(checker: &mut Checker, section: &Node) {
    const CHECK: &str = "default-runtime";

    match section.string(&DEFAULT_NAME) {
        None | Some("runc") => {
            let reason =
                format!("{NO_CRI}: in containerd 1.x, a table of runtimes replaces the built-in runc");
            let keys = ["containerd", "runtimes", "runc", "runtime_type"];
            checker.require(CHECK, &reason, RUNTIME_PLUGIN, &keys, &quoted(RUNC_V2));
        }
        Some(name) => {
            let finding = checker.fail(
                CHECK,
                &format!("{NO_CRI}: no runtime is named {name:?}"),
                section.get(&DEFAULT_NAME),
            );
            finding.fix("define it below `runtimes`, or remove default_runtime_name");
        }
    }
}

fn check_type(checker: &mut Checker, runtime: &Runtime) {
    const CHECK: &str = "runtime-type";

    let keys = runtime.keys(&["runtime_type"]);
    let node = runtime.get(&["runtime_type"]).or(runtime.table);
    match runtime.shim {
        "" if runtime.name == "runc" => {
            let reason = "a runtime needs its type: without it, containerd 1.x starts none";
            checker
                .require(CHECK, reason, RUNTIME_PLUGIN, &keys, &quoted(RUNC_V2))
                .reference("containerd/containerd#6224");
        }
        RUNC_V1 | LINUX_V1 => {
            // The options of the oldest shim have other names, so another program than runc would be lost.
            let programs = [runtime.string(&["runtime_engine"]), runtime.string(&["options", "Runtime"])];
            let is_convertible = programs.into_iter().flatten().all(|program| program == "runc");
            let reason = "containerd 2.0 removed this shim: no pod starts with it";
            let finding = match (checker.release.major < 2, is_convertible) {
                (true, _) => checker
                    .warn(CHECK, "this shim lacks cgroup v2, and containerd 2.0 removed it", node)
                    .want(RUNC_V2),
                (false, true) => checker.require(CHECK, reason, RUNTIME_PLUGIN, &keys, &quoted(RUNC_V2)),
                (false, false) => checker
                    .fail(CHECK, reason, node)
                    .want(RUNC_V2)
                    .fix("change the type, and name the program in options.BinaryName"),
            };
            finding.reference("https://containerd.io/releases/#deprecated-features");
        }
        _ => {
            if let Some(problem) = find_missing_program(checker, runtime) {
                let reason = format!("no pod starts with the runtime {}: {problem}", runtime.name);
                checker.report(runtime.failure_status(), CHECK, &reason, node);
            }
        }
    }
}

/// Returns why a runtime's shim or OCI runtime cannot be started.
fn find_missing_program(checker: &Checker, runtime: &Runtime) -> Option<String> {
    let runtime_type = runtime.shim;
    let mut parts = runtime_type.rsplit('.');
    let shim = match (runtime.string(&["runtime_path"]), parts.next(), parts.next()) {
        _ if runtime_type.is_empty() => return Some("it has no runtime_type".to_owned()),
        (Some(path), ..) => path.to_owned(),
        _ if runtime_type.starts_with('/') => runtime_type.to_owned(),
        (None, Some(version), Some(name)) if name != "runc" || version == "v2" => {
            format!("containerd-shim-{name}-{version}")
        }
        _ => return Some(format!("its type is no name of a shim, such as {RUNC_V2}")),
    };

    let is_installed = |program: &str| {
        if program.starts_with('/') {
            return checker.machine.exists(program);
        }
        SEARCH_PATH.iter().any(|directory| checker.machine.exists(&format!("{directory}/{program}")))
    };

    // Until containerd is installed, nothing shows which programs will be.
    if !is_installed("containerd-shim-runc-v2") {
        return None;
    }

    let oci_runtime = if runtime_type == RUNC_V2 { runtime.string(&["options", "BinaryName"]) } else { None };
    let missing = [shim.as_str()].into_iter().chain(oci_runtime).find(|program| !is_installed(program))?;
    Some(format!("{missing} is not installed"))
}

fn check_cgroup_driver(checker: &mut Checker, runtime: &Runtime) {
    const CHECK: &str = "systemd-cgroup";

    let keys = match runtime.shim {
        RUNC_V1 | RUNC_V2 => runtime.keys(&["options", systemd_option(runtime, checker.release)]),
        LINUX_V1 if runtime.is_default && checker.release.major < 2 => vec!["systemd_cgroup"],
        _ => return,
    };

    let section = checker.config.cri(RUNTIME_PLUGIN);
    if section.is_true(&keys) {
        checker.pass(CHECK, "containerd and the kubelet use the same cgroup driver", section.get(&keys));
        return;
    }

    // In 1.x the new table replaces the built-in runtime, type included.
    if runtime.table.is_none()
        && let Ok(path) = checker.place(RUNTIME_PLUGIN, &runtime.keys(&["runtime_type"]))
    {
        checker.outcome.edits.push(Edit::Set(path, quoted(RUNC_V2)));
    }

    let reason = "the kubelet uses the systemd cgroup driver: a mismatch kills pods under memory pressure";
    let finding = checker.require(CHECK, reason, RUNTIME_PLUGIN, &keys, "true");
    finding.reference("https://kubernetes.io/docs/setup/production-environment/container-runtimes/");
}

/// Returns the spelling of `SystemdCgroup` that takes effect. 1.x takes the first of a few; 2.x ignores case,
/// and reads the keys in sorted order.
fn systemd_option<'a>(runtime: &Runtime<'a>, release: Release) -> &'a str {
    const NAME: &str = "SystemdCgroup";

    let spelling = if release.major < 2 {
        [NAME, "systemdcgroup", "SYSTEMDCGROUP", "systemdCgroup"]
            .into_iter()
            .find(|key| runtime.get(&["options", key]).is_some())
    } else {
        let keys = runtime
            .get(&["options"])
            .into_iter()
            .flat_map(|options| &options.entries)
            .map(|(key, _)| key.as_str());
        keys.filter(|key| key.eq_ignore_ascii_case(NAME))
            .chain((runtime.name == "runc").then_some(NAME))
            .max()
    };
    spelling.unwrap_or(NAME)
}

fn check_settings(checker: &mut Checker, runtime: &Runtime) {
    const ALL_DEVICES: &str = "privileged_without_host_devices_all_devices_allowed";

    let Some(table) = runtime.table else { return };
    let release = checker.release;
    let machine = checker.machine;
    let mut refuse = |key: &str, problem: &str| {
        checker.fail("setting", &format!("{NO_CRI}: {key} {problem}"), table.get(&[key]));
    };
    if let Some(path) = runtime.string(&["base_runtime_spec"]) {
        match machine
            .read_bytes(path)
            .ok()
            .flatten()
            .map(|bytes| serde_json::from_slice::<serde_json::Value>(&bytes))
        {
            None => refuse("base_runtime_spec", "names a file that is missing"),
            Some(Err(_)) => refuse("base_runtime_spec", "names a file that is not JSON"),
            Some(Ok(_)) => {}
        }
    }

    if release >= Release::new(1, 7)
        && table.is_true(&[ALL_DEVICES])
        && !table.is_true(&["privileged_without_host_devices"])
    {
        refuse(ALL_DEVICES, "needs privileged_without_host_devices");
    }
    if release.major >= 2
        && runtime.string(&["io_type"]).is_some_and(|kind| kind != "fifo" && kind != "streaming")
    {
        refuse("io_type", "must be fifo or streaming");
    }

    if release.major < 2 && runtime.shim != LINUX_V1 {
        for key in
            ["runtime_engine", "runtime_root"].into_iter().filter(|key| runtime.string(&[key]).is_some())
        {
            refuse(key, &format!("is only for {LINUX_V1}"));
        }
    }
}

/// Checks the settings that 2.x ignores.
fn check_settings_of_1(checker: &mut Checker, section: &Node, runtimes: &[Runtime]) {
    if !runtimes.iter().any(|runtime| runtime.is_default && runtime.shim == LINUX_V1) {
        let reason = "an option of a removed runtime: the CRI plugin does not load with it";
        for (check, keys) in
            [("systemd-cgroup-old", &["systemd_cgroup"][..]), ("setting", &["containerd", "no_pivot"])]
        {
            if section.is_true(keys) {
                checker.require(check, reason, RUNTIME_PLUGIN, keys, "false");
            }
        }
    }

    if let Some(second) = runtimes.iter().filter(|runtime| runtime.name == "untrusted").nth(1) {
        checker.fail(
            "setting",
            &format!("{NO_CRI}: untrusted_workload_runtime defines this runtime too"),
            second.table,
        );
    }
}
