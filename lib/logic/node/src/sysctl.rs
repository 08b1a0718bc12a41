//! Checks kernel parameters: their live values, their values after a boot, and the files that set them.

use std::collections::BTreeSet;

use conf::sysctl::{self, Assignment, DIRECTORIES, Loader, SYSCTL_CONF};
use file_transaction::DesiredEntry;
use values::cidr::Family;

use crate::firewall::ufw;
use crate::{Machine, Requirements, Result, modules};
use file_transaction::InspectionReport;
use records::Finding;

/// Name of the managed file. It sorts after `99-sysctl.conf`, which links to /etc/sysctl.conf on many
/// distributions.
const MANAGED_FILE_NAME: &str = "99-zz-bareplane-node.conf";
const MANAGED_FILE: &str = "/etc/sysctl.d/99-zz-bareplane-node.conf";
const KUBELET_SYSCTL_URL: &str = "https://github.com/kubernetes/kubernetes/blob/master/pkg/util/sysctl";

const IPV6_FORWARDING: &str = "net/ipv6/conf/all/forwarding";

/// A kernel parameter that Kubernetes needs on this host.
struct Tunable {
    key: String,
    desired_value: u64,
    /// The value to write if no file has a larger one.
    default_value: u64,
    /// The lowest acceptable value; `None` if only `desired_value` is acceptable.
    min_value: Option<u64>,
    reason: &'static str,
}

impl Tunable {
    fn accepts(&self, value: &str) -> bool {
        let value = value.trim();
        match self.min_value {
            Some(min) => value.parse::<u64>().is_ok_and(|value| value >= min),
            None => value == self.desired_value.to_string(),
        }
    }

    /// Reports an unacceptable value. Network parameters fail, because pods have no connectivity without
    /// them. The others are advisory: the kubelet sets its own at startup unless protectKernelDefaults is on,
    /// and the default inotify limits are enough at first.
    fn report_mismatch<'a>(&self, check: &str, report: &'a mut InspectionReport) -> &'a mut Finding {
        if self.is_namespaced() {
            report.fail_fixable(check, self.reason)
        } else {
            report.warn_fixable(check, self.reason)
        }
    }

    /// Returns whether each network namespace has its own value.
    fn is_namespaced(&self) -> bool {
        self.key.starts_with("net/")
    }

    fn path(&self) -> String {
        format!("/proc/sys/{}", self.key)
    }
}

/// A kernel parameter that every node needs, regardless of its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The parameter's path below `/proc/sys`.
    pub key: &'static str,
    /// The value that node-prep writes to the sysctl parameter.
    pub value: u64,
    /// The lowest acceptable value; `None` if only `value` is acceptable.
    pub min: Option<u64>,
    /// The reason why the parameter is needed.
    pub reason: &'static str,
}

const BRIDGE_REASON: &str = "the firewall rules of services must apply to bridged pod traffic";
const KUBELET_DEFAULTS_REASON: &str =
    "the kubelet needs it, and does not start with another value under protectKernelDefaults";
const INOTIFY_REASON: &str = "the kubelet watches every container log and ConfigMap";

/// The kernel parameters that every node needs.
pub const REQUIRED_SYSCTLS: [Parameter; 11] = [
    exact_parameter("net/ipv4/ip_forward", 1, FORWARDING_REASON),
    exact_parameter("net/bridge/bridge-nf-call-iptables", 1, BRIDGE_REASON),
    exact_parameter("net/bridge/bridge-nf-call-ip6tables", 1, BRIDGE_REASON),
    exact_parameter("vm/overcommit_memory", 1, KUBELET_DEFAULTS_REASON),
    exact_parameter("vm/panic_on_oom", 0, KUBELET_DEFAULTS_REASON),
    exact_parameter("kernel/panic", 10, KUBELET_DEFAULTS_REASON),
    exact_parameter("kernel/panic_on_oops", 1, KUBELET_DEFAULTS_REASON),
    exact_parameter("kernel/keys/root_maxkeys", 1_000_000, KUBELET_DEFAULTS_REASON),
    exact_parameter("kernel/keys/root_maxbytes", 25_000_000, KUBELET_DEFAULTS_REASON),
    // 1048576 is the highest default that the kernel chooses (inotify_user_setup), so writing it never lowers
    // the limit.
    Parameter {
        min: Some(524_288),
        ..exact_parameter("fs/inotify/max_user_watches", 1_048_576, INOTIFY_REASON)
    },
    Parameter { min: Some(8192), ..exact_parameter("fs/inotify/max_user_instances", 8192, INOTIFY_REASON) },
];

const FORWARDING_REASON: &str = "pods are reached through this host";

const fn exact_parameter(key: &'static str, value: u64, reason: &'static str) -> Parameter {
    Parameter { key, value, min: None, reason }
}

fn required_tunables(requirements: &Requirements) -> Vec<Tunable> {
    let tunable = |Parameter { key, value, min, reason }| Tunable {
        key: String::from(key),
        desired_value: value,
        default_value: value,
        min_value: min,
        reason,
    };
    let mut tunables: Vec<_> = REQUIRED_SYSCTLS.map(tunable).into();

    let network = &requirements.platform.network;
    if network.pod_cidr6.is_some() || network.node_cidrs.iter().any(|cidr| cidr.family() == Family::V6) {
        tunables.insert(1, tunable(exact_parameter(IPV6_FORWARDING, 1, FORWARDING_REASON)));
    }
    tunables
}

/// Returns `accept_ra = 2` for the interfaces that get their routes from router advertisements. With 1, the
/// kernel ignores advertisements once forwarding is on.
fn accept_ra_tunables(files: &SysctlFiles, machine: &Machine, requirements: &Requirements) -> Vec<Tunable> {
    let interface = |key: &str| {
        let name = key.strip_circumfix("net/ipv6/conf/", "/accept_ra")?;
        if name.contains(['/', '*', '?']) { None } else { Some(name.to_owned()) }
    };
    let configured_interfaces = files
        .assignments
        .iter()
        .chain(&files.sysctl_conf)
        .filter_map(|assignment| interface(&assignment.key));

    let names: BTreeSet<_> = configured_interfaces.chain(requirements.host.interface.clone()).collect();
    let without_managed_file = files.with_managed_file("");
    let keys = names.into_iter().map(|name| format!("net/ipv6/conf/{name}/accept_ra"));
    let needs_override = |key: &String| {
        let mut effective_values = without_managed_file
            .effective_assignments(key)
            .into_iter()
            .filter_map(|(_, winner)| winner?.value)
            .peekable();
        if effective_values.peek().is_some() {
            return effective_values.any(|value| value == "1");
        }

        // No other file sets it. The live value tells whether the interface accepts advertisements, unless the
        // managed file has changed that value already.
        let is_managed = files
            .assignments
            .iter()
            .any(|assignment| assignment.file == MANAGED_FILE && assignment.key == *key);
        is_managed || machine.read_live(&format!("/proc/sys/{key}")).is_some_and(|live| live.trim() == "1")
    };

    let reason = "a forwarding host only accepts a default route from router advertisements with 2";
    keys.filter(needs_override)
        .map(|key| Tunable { key, desired_value: 2, default_value: 2, min_value: None, reason })
        .collect()
}

/// Checks the live and the persistent value of each parameter, and adds the file and the settings that correct them.
pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    if !requirements.is_node() {
        // haproxy listens on every address, so balancers need no ip_nonlocal_bind.
        report.not_applicable("sysctl", "no kubelet runs here; lb-render writes what balancers need");
        crate::remove_unneeded_file(machine, MANAGED_FILE, "sysctl-file", report);
        return Ok(());
    }

    let sysctl_files = SysctlFiles::read(machine)?;
    let mut tunables_to_check = required_tunables(requirements);
    if tunables_to_check.iter().any(|tunable| tunable.key == IPV6_FORWARDING) {
        tunables_to_check.extend(accept_ra_tunables(&sysctl_files, machine, requirements));
    }
    // The managed file must not lower a limit that an administrator has raised.
    for tunable in tunables_to_check.iter_mut().filter(|tunable| tunable.min_value.is_some()) {
        tunable.desired_value = tunable.desired_value.max(sysctl_files.largest_value(&tunable.key));
    }

    let mut managed_text = "# By node-prep for Kubernetes. A later file would win.\n".to_owned();
    let tunables: Vec<_> = tunables_to_check
        .into_iter()
        .map(|tunable| (sysctl_files.should_manage(&tunable, machine), tunable))
        .collect();
    for (_, tunable) in tunables.iter().filter(|(is_managed, _)| *is_managed) {
        managed_text += &format!("{} = {}\n", tunable.key.replace('/', "."), tunable.desired_value);
    }

    let planned_files = sysctl_files.with_managed_file(&managed_text);
    for (is_managed, tunable) in &tunables {
        check_persistent_value(tunable, *is_managed, &sysctl_files, &planned_files, report);
        check_live_value(tunable, machine, report)?;
    }

    report_obsolete_lines(&sysctl_files, &planned_files, report);
    report.desired_entries.insert(0, DesiredEntry::file(MANAGED_FILE, managed_text, 0o644));
    Ok(())
}

/// Reports the lines of node-prep's file that it would no longer write.
fn report_obsolete_lines(files: &SysctlFiles, planned: &SysctlFiles, report: &mut InspectionReport) {
    for line in files.managed_assignments().filter(|line| !line.key.is_empty()) {
        let is_needed = planned
            .managed_assignments()
            .any(|assignment| (&assignment.key, &assignment.value) == (&line.key, &line.value));

        if !is_needed {
            let current_setting =
                format!("{} = {}", line.key.replace('/', "."), line.value.as_deref().unwrap_or(""));
            let message = "node-prep's file has a setting that the platform does not need";
            report
                .fail_fixable("sysctl-file", message)
                .file(MANAGED_FILE)
                .line(line.line)
                .current(current_setting);
        }
    }
}

/// The assignments of all sysctl files, in the order in which they are read.
struct SysctlFiles {
    assignments: Vec<Assignment>,
    /// `/etc/sysctl.conf`, which procps reads last.
    sysctl_conf: Vec<Assignment>,
    /// Assignments that ufw applies whenever it starts.
    ufw: Vec<Assignment>,
}

impl SysctlFiles {
    fn read(machine: &Machine) -> Result<Self> {
        let existing_files = DIRECTORIES.iter().enumerate().flat_map(|(number, directory)| {
            machine.list_directory(directory).into_iter().map(move |name| (number, name))
        });
        let mut names: Vec<_> = existing_files.collect();

        // Include the managed file in the order even if it does not exist yet.
        names.push((0, MANAGED_FILE_NAME.to_owned()));
        let mut assignments = Vec::new();
        for path in sysctl::load_order(names) {
            let file_text = machine.read_text(&path)?.unwrap_or_default();
            let mut file_assignments = sysctl::parse(&path, &file_text);
            if path == MANAGED_FILE && file_assignments.is_empty() {
                // This placeholder sets nothing; it only records the file's position.
                file_assignments = vec![Assignment { file: path, line: 0, key: String::new(), value: None }];
            }
            assignments.extend(file_assignments);
        }

        let parse_file = |path: &str| -> Result<Vec<Assignment>> {
            Ok(sysctl::parse(path, &machine.read_text(path)?.unwrap_or_default()))
        };
        let ufw = ufw::sysctl_file(machine)?.map_or(Ok(Vec::new()), |path| parse_file(&path))?;
        Ok(Self { assignments, sysctl_conf: parse_file(SYSCTL_CONF)?, ufw })
    }

    fn managed_assignments(&self) -> impl Iterator<Item = &Assignment> {
        self.assignments.iter().filter(|assignment| assignment.file == MANAGED_FILE)
    }

    /// Returns the largest value that takes effect through the files, with or without node-prep's.
    fn largest_value(&self, key: &str) -> u64 {
        let winners = self
            .effective_assignments(key)
            .into_iter()
            .chain(self.with_managed_file("").effective_assignments(key));
        winners.filter_map(|(_, winner)| winner?.value?.trim().parse().ok()).max().unwrap_or(0)
    }

    /// Returns the assignments as they would be if the managed file contained `text`.
    fn with_managed_file(&self, text: &str) -> Self {
        let position = self
            .assignments
            .iter()
            .position(|assignment| assignment.file == MANAGED_FILE)
            .unwrap_or_default();
        let mut assignments: Vec<_> =
            self.assignments.iter().filter(|assignment| assignment.file != MANAGED_FILE).cloned().collect();
        assignments.splice(position..position, sysctl::parse(MANAGED_FILE, text));
        Self { assignments, sysctl_conf: self.sysctl_conf.clone(), ufw: self.ufw.clone() }
    }

    /// Returns the assignment that takes effect for systemd, procps and ufw, each with a phrase for when it
    /// is applied.
    fn effective_assignments(&self, key: &str) -> [(&'static str, Option<Assignment>); 3] {
        let procps: Vec<_> = self.assignments.iter().chain(&self.sysctl_conf).cloned().collect();
        let at_boot = sysctl::effective_assignment(&self.assignments, key, Loader::Systemd).cloned();
        let ufw = sysctl::effective_assignment(&self.ufw, key, Loader::Procps).cloned();
        let by_procps = sysctl::effective_assignment(&procps, key, Loader::Procps).cloned();
        let by_ufw = ufw.or_else(|| at_boot.clone());
        [("at boot", at_boot), ("at every `sysctl --system`", by_procps), ("whenever ufw starts", by_ufw)]
    }

    /// Returns whether the managed file must set a parameter. That is always so for an exact value. A minimum
    /// is left alone if other files, or the kernel's default, already satisfy it.
    fn should_manage(&self, tunable: &Tunable, machine: &Machine) -> bool {
        if tunable.min_value.is_none() {
            return true;
        }

        let without_managed_file = self.with_managed_file("");
        let other_assignments = without_managed_file
            .effective_assignments(&tunable.key)
            .into_iter()
            .filter_map(|(_, winner)| winner);
        let mut effective_values = other_assignments.filter_map(|winner| winner.value).peekable();
        if effective_values.peek().is_some() {
            // Keep a value that an administrator raised in node-prep's file.
            let is_raised = tunable.desired_value
                > without_managed_file.largest_value(&tunable.key).max(tunable.default_value);
            return is_raised || !effective_values.all(|value| tunable.accepts(&value));
        }

        let is_managed = self
            .assignments
            .iter()
            .any(|assignment| assignment.file == MANAGED_FILE && assignment.key == tunable.key);
        let is_live_value_enough =
            machine.read_live(&tunable.path()).is_some_and(|value| tunable.accepts(&value));
        is_managed || !is_live_value_enough
    }
}

/// Checks the value that a parameter will have after a boot, and after `sysctl --system`.
fn check_persistent_value(
    tunable: &Tunable,
    should_manage: bool,
    files: &SysctlFiles,
    planned: &SysctlFiles,
    report: &mut InspectionReport,
) {
    let name = tunable.key.replace('/', ".");
    let expected_value = || tunable.min_value.unwrap_or(tunable.desired_value).to_string();
    let is_acceptable = |winner: &Option<Assignment>| match winner
        .as_ref()
        .and_then(|assignment| assignment.value.as_ref())
    {
        Some(value) => tunable.accepts(value),
        None => !should_manage,
    };

    let describe = |winner: &Assignment| match &winner.value {
        Some(value) => format!("{name} = {value}"),
        None => format!("-{name}"),
    };
    // If the value would be wrong even after node-prep has written its file, another file overrides it.
    if let Some((when, Some(winner))) = planned
        .effective_assignments(&tunable.key)
        .into_iter()
        .find(|(_, assignment)| !is_acceptable(assignment))
    {
        report
            .fail("sysctl-file", format!("{}, but this line overrides node-prep's {when}", tunable.reason))
            .file(&winner.file)
            .line(winner.line)
            .current(describe(&winner))
            .want(expected_value())
            .fix("remove the line")
            .reference("sysctl.d(5)");
        return;
    }

    // Otherwise the files are checked as they are now.
    let winners = files.effective_assignments(&tunable.key);
    match winners.into_iter().find(|(_, assignment)| !is_acceptable(assignment)) {
        None => {
            let winner =
                files.effective_assignments(&tunable.key).into_iter().find_map(|(_, assignment)| assignment);
            let finding = report.pass("sysctl-file", tunable.reason);
            finding.current = winner.as_ref().map(describe);
            finding.file = winner.as_ref().map(|assignment| assignment.file.clone());
            finding.line = winner.map(|assignment| assignment.line);
        }
        Some((_, winner)) => {
            // Once node-prep manages the machine, a missing line is drift.
            let is_managed = files.managed_assignments().any(|line| !line.key.is_empty());
            let finding = if is_managed {
                report.fail_fixable("sysctl-file", tunable.reason)
            } else {
                tunable.report_mismatch("sysctl-file", report)
            };
            finding.want(format!("{name} = {}", expected_value())).reference(reference_url(tunable));
            finding.current = winner.as_ref().and_then(|assignment| assignment.value.clone());
            finding.file = winner.as_ref().map(|assignment| assignment.file.clone());
            finding.line = winner.map(|assignment| assignment.line);
        }
    }
}

fn reference_url(tunable: &Tunable) -> &'static str {
    if tunable.is_namespaced() {
        "https://kubernetes.io/docs/setup/production-environment/container-runtimes/"
    } else {
        KUBELET_SYSCTL_URL
    }
}

fn check_live_value(tunable: &Tunable, machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    if !machine.is_running() {
        return Ok(());
    }

    let path = tunable.path();
    let expected_value = tunable.desired_value.to_string();
    match machine.read_live(&path) {
        Some(value) if tunable.accepts(&value) => {
            report.pass("sysctl", tunable.reason).file(&path).current(value.trim());
        }
        Some(value) if machine.is_container() && !tunable.is_namespaced() => {
            report
                .warn("sysctl", format!("{}; it must be set on the container's host", tunable.reason))
                .file(&path)
                .current(value.trim())
                .want(expected_value)
                .fix("set it there");
        }
        Some(value) => {
            tunable
                .report_mismatch("sysctl", report)
                .file(&path)
                .current(value.trim())
                .want(&*expected_value);
            report.desired_entries.push(DesiredEntry::setting(path, Some(&expected_value)));
        }
        None if tunable.key.starts_with("net/bridge/") && modules::is_available(machine, "br_netfilter")? => {
            report.fail_fixable("sysctl", tunable.reason).file(&path).want(&*expected_value);
            report.desired_entries.push(DesiredEntry::setting(path, Some(&expected_value)));
        }
        None => {
            report
                .fail("sysctl", format!("{}, but the kernel does not have it", tunable.reason))
                .file(&path)
                .want(expected_value);
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Options;
    use records::Status;

    const EXAMPLE_PLATFORM: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    /// Runs the check, and returns the settings that it would fix and the files that would override them.
    fn run_check(files: &[(&str, &str)], document: &str) -> (Vec<String>, Vec<String>) {
        let tree = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = tree.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let platform = platform::parse(document).unwrap();
        let requirements = Requirements {
            platform: &platform,
            host: platform.host("w1").unwrap(),
            options: Options::default(),
        };

        let mut report = InspectionReport::new("t", "w1");
        check(&Machine::tree(tree.path()), &requirements, &mut report).unwrap();
        let failed_findings = report.findings.iter().filter(|entry| entry.finding.status == Status::Fail);
        let (fixable, unfixable): (Vec<_>, Vec<_>) = failed_findings.partition(|entry| entry.is_fixable);
        (
            fixable.iter().filter_map(|entry| entry.finding.want.clone()).collect(),
            unfixable.iter().filter_map(|entry| entry.finding.file.clone()).collect(),
        )
    }

    #[test]
    fn reports_a_later_override_under_any_alias_of_the_parameter() {
        let forwarding_off = "net.ipv4.conf.all.forwarding = 0\n";
        assert_eq!(
            run_check(&[("etc/sysctl.conf", forwarding_off)], EXAMPLE_PLATFORM).1,
            ["/etc/sysctl.conf"]
        );

        let ufw = [
            ("etc/ufw/ufw.conf", "ENABLED=yes\n"),
            ("etc/default/ufw", "IPT_SYSCTL=/etc/ufw/sysctl.conf\n"),
            ("etc/ufw/sysctl.conf", "net/ipv4/ip_forward=0\n"),
        ];
        assert_eq!(run_check(&ufw, EXAMPLE_PLATFORM).1, ["/etc/ufw/sysctl.conf"]);
        assert!(run_check(&ufw[1..], EXAMPLE_PLATFORM).1.is_empty(), "ufw is off");
    }

    #[test]
    fn keeps_router_advertisements_enabled_on_a_forwarding_host() {
        let dual_stack_platform = EXAMPLE_PLATFORM
            .replace("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]");
        let file = |value: &str| format!("net.ipv6.conf.ens3.accept_ra = {value}\n");
        let sets_accept_ra = |value: &str, document: &str| {
            let (settings, _) = run_check(&[("etc/sysctl.d/9.conf", &file(value))], document);
            settings.iter().any(|setting| setting == "net.ipv6.conf.ens3.accept_ra = 2")
        };

        assert!(
            sets_accept_ra("1", &dual_stack_platform)
                && !sets_accept_ra("2", &dual_stack_platform)
                && !sets_accept_ra("0", &dual_stack_platform)
                && !sets_accept_ra("1", EXAMPLE_PLATFORM)
        );
    }
}
