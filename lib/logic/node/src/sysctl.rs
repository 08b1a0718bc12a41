//! Kernel parameters: what runs, what will run after the next boot, and who says so.

use std::collections::BTreeSet;

use cidr::Family;
use conf::sysctl::{self, Assignment, DIRECTORIES, Loader, SYSCTL_CONF};
use file_transaction::DesiredEntry;

use crate::firewall::ufw;
use crate::{Machine, Result, Want, modules};
use file_transaction::InspectionReport;
use records::Finding;

/// After `99-sysctl.conf`, the link to /etc/sysctl.conf of many distributions.
const NAME: &str = "99-zz-bareplane-node.conf";
const FILE: &str = "/etc/sysctl.d/99-zz-bareplane-node.conf";
const KUBELET: &str = "https://github.com/kubernetes/kubernetes/blob/master/pkg/util/sysctl";

const FORWARDING6: &str = "net/ipv6/conf/all/forwarding";

/// A parameter Kubernetes needs.
struct Tunable {
    key: String,
    value: u64,
    /// The value to write if no file has a larger one.
    default: u64,
    /// Whether more is as good, and from where on it suffices.
    least: Option<u64>,
    why: &'static str,
}

impl Tunable {
    fn suffices(&self, value: &str) -> bool {
        let value = value.trim();
        match self.least {
            Some(least) => value.parse::<u64>().is_ok_and(|value| value >= least),
            None => value == self.value.to_string(),
        }
    }

    /// Says that it has another value. Without those of the network pods reach nobody. The others
    /// can wait: the kubelet sets its own when it starts, unless protectKernelDefaults keeps it
    /// from that, and inotify begins with some room.
    fn wrong<'a>(&self, check: &str, report: &'a mut InspectionReport) -> &'a mut Finding {
        if self.is_namespaced() {
            report.fail_fixable(check, self.why)
        } else {
            report.warn_fixable(check, self.why)
        }
    }

    /// Whether each network namespace has its own.
    fn is_namespaced(&self) -> bool {
        self.key.starts_with("net/")
    }

    fn path(&self) -> String {
        format!("/proc/sys/{}", self.key)
    }
}

/// A kernel parameter that every node needs, whatever its network is like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// Its name below `/proc/sys`.
    pub key: &'static str,
    /// What it is set to.
    pub value: u64,
    /// From where on a value suffices; none if it has to be the very one.
    pub least: Option<u64>,
    /// What for.
    pub why: &'static str,
}

const BRIDGE: &str = "the firewall rules of services must apply to bridged pod traffic";
const DEFAULTS: &str =
    "the kubelet needs it, and does not start with another value under protectKernelDefaults";
const WATCHES: &str = "the kubelet watches every container log and ConfigMap";

/// What every node needs of its kernel.
pub const PARAMETERS: [Parameter; 11] = [
    exactly("net/ipv4/ip_forward", 1, FORWARDS),
    exactly("net/bridge/bridge-nf-call-iptables", 1, BRIDGE),
    exactly("net/bridge/bridge-nf-call-ip6tables", 1, BRIDGE),
    exactly("vm/overcommit_memory", 1, DEFAULTS),
    exactly("vm/panic_on_oom", 0, DEFAULTS),
    exactly("kernel/panic", 10, DEFAULTS),
    exactly("kernel/panic_on_oops", 1, DEFAULTS),
    exactly("kernel/keys/root_maxkeys", 1_000_000, DEFAULTS),
    exactly("kernel/keys/root_maxbytes", 25_000_000, DEFAULTS),
    // 1048576 is the most the kernel itself chooses (inotify_user_setup): writing it takes nothing away.
    Parameter { least: Some(524_288), ..exactly("fs/inotify/max_user_watches", 1_048_576, WATCHES) },
    Parameter { least: Some(8192), ..exactly("fs/inotify/max_user_instances", 8192, WATCHES) },
];

const FORWARDS: &str = "pods are reached through this host";

const fn exactly(key: &'static str, value: u64, why: &'static str) -> Parameter {
    Parameter { key, value, least: None, why }
}

fn tunables(want: &Want) -> Vec<Tunable> {
    let tunable = |Parameter { key, value, least, why }| Tunable {
        key: String::from(key),
        value,
        default: value,
        least,
        why,
    };
    let mut all: Vec<_> = PARAMETERS.map(tunable).into();
    let network = &want.platform.network;
    if network.pod_cidr6.is_some() || network.node_cidrs.iter().any(|cidr| cidr.family() == Family::V6) {
        all.insert(1, tunable(exactly(FORWARDING6, 1, FORWARDS)));
    }
    all
}

/// Interfaces whose kernel takes its routes from router advertisements: with 1 it does so only
/// while it does not forward, with 2 all the same.
fn advertisements(files: &Files, machine: &Machine, want: &Want) -> Vec<Tunable> {
    let interface = |key: &str| {
        let name = key.strip_prefix("net/ipv6/conf/")?.strip_suffix("/accept_ra")?;
        (!name.contains(['/', '*', '?'])).then(|| name.to_owned())
    };
    let assigned = files.assignments.iter().chain(&files.last).filter_map(|one| interface(&one.key));
    let names: BTreeSet<_> = assigned.chain(want.host.interface.clone()).collect();
    let others = files.with_ours("");
    let keys = names.into_iter().map(|name| format!("net/ipv6/conf/{name}/accept_ra"));
    let only_unforwarded = |key: &String| {
        let mut said = others.winners(key).into_iter().filter_map(|(_, winner)| winner?.value).peekable();
        if said.peek().is_some() {
            return said.any(|value| value == "1");
        }
        let is_ours = files.assignments.iter().any(|one| one.file == FILE && one.key == *key);
        is_ours || machine.kernel_text(&format!("/proc/sys/{key}")).is_some_and(|now| now.trim() == "1")
    };
    let why = "a forwarding host only accepts a default route from router advertisements with 2";
    keys.filter(only_unforwarded).map(|key| Tunable { key, value: 2, default: 2, least: None, why }).collect()
}

pub(crate) fn look(machine: &Machine, want: &Want, report: &mut InspectionReport) -> Result<()> {
    if !want.is_node() {
        // haproxy listens on every address, so balancers need no ip_nonlocal_bind.
        report.not_applicable("sysctl", "no kubelet runs here; lb-render writes what balancers need");
        crate::remove_unneeded(machine, FILE, "sysctl-file", report);
        return Ok(());
    }
    let files = Files::read(machine)?;
    let mut wanted = tunables(want);
    if wanted.iter().any(|tunable| tunable.key == FORWARDING6) {
        wanted.extend(advertisements(&files, machine, want));
    }
    for tunable in wanted.iter_mut().filter(|tunable| tunable.least.is_some()) {
        tunable.value = tunable.value.max(files.largest(&tunable.key));
    }
    let mut text = "# By node-prep for Kubernetes. A later file would win.\n".to_owned();
    let tunables: Vec<_> =
        wanted.into_iter().map(|tunable| (files.has_to_be_ours(&tunable, machine), tunable)).collect();
    for (_, tunable) in tunables.iter().filter(|(ours, _)| *ours) {
        text += &format!("{} = {}\n", tunable.key.replace('/', "."), tunable.value);
    }
    let after = files.with_ours(&text);
    for (ours, tunable) in &tunables {
        persisted(tunable, *ours, &files, &after, report);
        now(tunable, machine, report)?;
    }
    outdated(&files, &after, report);
    report.desired.insert(0, DesiredEntry::file(FILE, text, 0o644));
    Ok(())
}

/// Reports the lines of node-prep's file that it would no longer write.
fn outdated(files: &Files, after: &Files, report: &mut InspectionReport) {
    for line in files.ours().filter(|line| !line.key.is_empty()) {
        let is_wanted = after.ours().any(|wanted| (&wanted.key, &wanted.value) == (&line.key, &line.value));
        if !is_wanted {
            let current = format!("{} = {}", line.key.replace('/', "."), line.value.as_deref().unwrap_or(""));
            let why = "node-prep's file has a setting that the platform does not need";
            report.fail_fixable("sysctl-file", why).file(FILE).line(line.line).current(current);
        }
    }
}

/// What all files assign, in the order they are read.
struct Files {
    assignments: Vec<Assignment>,
    /// `/etc/sysctl.conf`, which procps reads last.
    last: Vec<Assignment>,
    /// What ufw sets whenever it starts.
    ufw: Vec<Assignment>,
}

impl Files {
    fn read(machine: &Machine) -> Result<Self> {
        let present = DIRECTORIES.iter().enumerate().flat_map(|(number, directory)| {
            machine.list(directory).into_iter().map(move |name| (number, name))
        });
        let mut names: Vec<_> = present.collect();
        // Ours has its place in the order before it is there.
        names.push((0, NAME.to_owned()));
        let mut assignments = Vec::new();
        for path in sysctl::load_order(names) {
            let text = machine.text(&path)?.unwrap_or_default();
            let mut found = sysctl::parse(&path, &text);
            if path == FILE && found.is_empty() {
                // A mark that keeps the place; it sets nothing.
                found = vec![Assignment { file: path, line: 0, key: String::new(), value: None }];
            }
            assignments.extend(found);
        }
        let parsed = |path: &str| -> Result<Vec<Assignment>> {
            Ok(sysctl::parse(path, &machine.text(path)?.unwrap_or_default()))
        };
        let ufw = ufw::settings(machine)?.map_or(Ok(Vec::new()), |path| parsed(&path))?;
        Ok(Self { assignments, last: parsed(SYSCTL_CONF)?, ufw })
    }

    fn ours(&self) -> impl Iterator<Item = &Assignment> {
        self.assignments.iter().filter(|assignment| assignment.file == FILE)
    }

    /// Returns the largest value that takes effect through the files, with or without node-prep's.
    fn largest(&self, key: &str) -> u64 {
        let winners = self.winners(key).into_iter().chain(self.with_ours("").winners(key));
        winners.filter_map(|(_, winner)| winner?.value?.trim().parse().ok()).max().unwrap_or(0)
    }

    /// The same with our file holding this text.
    fn with_ours(&self, text: &str) -> Self {
        let place = self.assignments.iter().position(|one| one.file == FILE).unwrap_or_default();
        let mut assignments: Vec<_> =
            self.assignments.iter().filter(|one| one.file != FILE).cloned().collect();
        assignments.splice(place..place, sysctl::parse(FILE, text));
        Self { assignments, last: self.last.clone(), ufw: self.ufw.clone() }
    }

    /// What each reader would end with, and when it reads.
    fn winners(&self, key: &str) -> [(&'static str, Option<Assignment>); 3] {
        let procps: Vec<_> = self.assignments.iter().chain(&self.last).cloned().collect();
        let boot = sysctl::effective_assignment(&self.assignments, key, Loader::Systemd).cloned();
        let ufw = sysctl::effective_assignment(&self.ufw, key, Loader::Procps).cloned();
        let when_run = sysctl::effective_assignment(&procps, key, Loader::Procps).cloned();
        let by_ufw = ufw.or_else(|| boot.clone());
        [("at boot", boot), ("at every `sysctl --system`", when_run), ("whenever ufw starts", by_ufw)]
    }

    /// A parameter with a fixed value always is; one that others, or the
    /// kernel itself, set high enough is theirs.
    fn has_to_be_ours(&self, tunable: &Tunable, machine: &Machine) -> bool {
        if tunable.least.is_none() {
            return true;
        }
        let others = self.with_ours("");
        let by_others = others.winners(&tunable.key).into_iter().filter_map(|(_, winner)| winner);
        let mut values = by_others.filter_map(|winner| winner.value).peekable();
        if values.peek().is_some() {
            // Keep a value that an administrator raised in node-prep's file.
            let is_raised = tunable.value > others.largest(&tunable.key).max(tunable.default);
            return is_raised || !values.all(|value| tunable.suffices(&value));
        }
        let is_ours = self.assignments.iter().any(|one| one.file == FILE && one.key == tunable.key);
        let by_kernel = machine.kernel_text(&tunable.path()).is_some_and(|value| tunable.suffices(&value));
        is_ours || !by_kernel
    }
}

/// What will run after a boot, and after `sysctl --system`.
fn persisted(tunable: &Tunable, ours: bool, files: &Files, after: &Files, report: &mut InspectionReport) {
    let name = tunable.key.replace('/', ".");
    let wanted = || tunable.least.unwrap_or(tunable.value).to_string();
    let good = |winner: &Option<Assignment>| match winner.as_ref().and_then(|one| one.value.as_ref()) {
        Some(value) => tunable.suffices(value),
        None => !ours,
    };
    let said = |winner: &Assignment| match &winner.value {
        Some(value) => format!("{name} = {value}"),
        None => format!("-{name}"),
    };
    if let Some((when, Some(winner))) = after.winners(&tunable.key).into_iter().find(|(_, one)| !good(one)) {
        report
            .fail("sysctl-file", format!("{}, but this line overrides node-prep's {when}", tunable.why))
            .file(&winner.file)
            .line(winner.line)
            .current(said(&winner))
            .want(wanted())
            .fix("remove the line")
            .reference("sysctl.d(5)");
        return;
    }
    let winners = files.winners(&tunable.key);
    match winners.into_iter().find(|(_, one)| !good(one)) {
        None => {
            let winner = files.winners(&tunable.key).into_iter().find_map(|(_, one)| one);
            let finding = report.pass("sysctl-file", tunable.why);
            finding.current = winner.as_ref().map(said);
            finding.file = winner.as_ref().map(|one| one.file.clone());
            finding.line = winner.map(|one| one.line);
        }
        Some((_, winner)) => {
            // Once node-prep manages the machine, a missing line is drift.
            let is_managed = files.ours().any(|line| !line.key.is_empty());
            let finding = if is_managed {
                report.fail_fixable("sysctl-file", tunable.why)
            } else {
                tunable.wrong("sysctl-file", report)
            };
            finding.want(format!("{name} = {}", wanted())).reference(reference(tunable));
            finding.current = winner.as_ref().and_then(|one| one.value.clone());
            finding.file = winner.as_ref().map(|one| one.file.clone());
            finding.line = winner.map(|one| one.line);
        }
    }
}

fn reference(tunable: &Tunable) -> &'static str {
    if tunable.is_namespaced() {
        "https://kubernetes.io/docs/setup/production-environment/container-runtimes/"
    } else {
        KUBELET
    }
}

/// What runs now.
fn now(tunable: &Tunable, machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    if !machine.is_running() {
        return Ok(());
    }
    let path = tunable.path();
    let wanted = tunable.value.to_string();
    match machine.kernel_text(&path) {
        Some(value) if tunable.suffices(&value) => {
            report.pass("sysctl", tunable.why).file(&path).current(value.trim());
        }
        Some(value) if machine.is_container() && !tunable.is_namespaced() => {
            report
                .warn("sysctl", format!("{}; it must be set on the container's host", tunable.why))
                .file(&path)
                .current(value.trim())
                .want(wanted)
                .fix("set it there");
        }
        Some(value) => {
            tunable.wrong("sysctl", report).file(&path).current(value.trim()).want(&*wanted);
            report.desired.push(DesiredEntry::setting(path, Some(&wanted)));
        }
        None if tunable.key.starts_with("net/bridge/") && modules::can_be_had(machine, "br_netfilter")? => {
            report.fail_fixable("sysctl", tunable.why).file(&path).want(&*wanted);
            report.desired.push(DesiredEntry::setting(path, Some(&wanted)));
        }
        None => {
            report
                .fail("sysctl", format!("{}, but the kernel does not have it", tunable.why))
                .file(&path)
                .want(wanted);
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

    const EXAMPLE: &str = include_str!("../../../../tests/fixtures/examples/platform.yaml");

    /// What it would set, and the files that would win over that.
    fn looked(files: &[(&str, &str)], document: &str) -> (Vec<String>, Vec<String>) {
        let tree = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = tree.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let platform = platform::parse(document).unwrap();
        let want =
            Want { platform: &platform, host: platform.host("w1").unwrap(), options: Options::default() };
        let mut report = InspectionReport::new("t", "w1");
        look(&Machine::tree(tree.path()), &want, &mut report).unwrap();
        let failed = report.findings.iter().filter(|judged| judged.finding.status == Status::Fail);
        let (mended, left): (Vec<_>, Vec<_>) = failed.partition(|judged| judged.is_fixable);
        (
            mended.iter().filter_map(|judged| judged.finding.want.clone()).collect(),
            left.iter().filter_map(|judged| judged.finding.file.clone()).collect(),
        )
    }

    #[test]
    fn whoever_sets_a_parameter_later_is_found_by_any_of_its_names() {
        let off = "net.ipv4.conf.all.forwarding = 0\n";
        assert_eq!(looked(&[("etc/sysctl.conf", off)], EXAMPLE).1, ["/etc/sysctl.conf"]);
        let ufw = [
            ("etc/ufw/ufw.conf", "ENABLED=yes\n"),
            ("etc/default/ufw", "IPT_SYSCTL=/etc/ufw/sysctl.conf\n"),
            ("etc/ufw/sysctl.conf", "net/ipv4/ip_forward=0\n"),
        ];
        assert_eq!(looked(&ufw, EXAMPLE).1, ["/etc/ufw/sysctl.conf"]);
        assert!(looked(&ufw[1..], EXAMPLE).1.is_empty(), "ufw is off");
    }

    #[test]
    fn a_host_that_forwards_still_hears_of_its_default_route() {
        let dual = EXAMPLE.replace("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]");
        let file = |value: &str| format!("net.ipv6.conf.ens3.accept_ra = {value}\n");
        let wants = |value: &str, document: &str| {
            let (set, _) = looked(&[("etc/sysctl.d/9.conf", &file(value))], document);
            set.iter().any(|one| one == "net.ipv6.conf.ens3.accept_ra = 2")
        };
        assert!(wants("1", &dual) && !wants("2", &dual) && !wants("0", &dual) && !wants("1", EXAMPLE));
    }
}
