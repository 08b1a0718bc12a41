//! Finds and disables every source of swap.
//!
//! Swap can come from fstab, units, generators (zram, GPT partition types), services (dphys-swapfile,
//! zram-tools), or cloud-init at the first boot. Each source is disabled where it is configured, and nothing
//! is deleted. swap.target, through which systemd activates all swap, is masked.

use conf::fstab::{Entry, Fstab};
use file_transaction::DesiredEntry;
use platform::Swap;

use crate::machine::{ADMIN_UNIT_DIR, UNIT_DIRECTORIES, mask_unit};
use crate::{Machine, Requirements, Result, cgroup};
use file_transaction::InspectionReport;
use records::Status;

const DISABLED_LINE_PREFIX: &str = "#node-prep: no swap on Kubernetes nodes# ";
/// A drop-in whose condition is never true, so that its unit never starts.
const NEVER_START_DROP_IN: &str =
    "# By node-prep: no swap on Kubernetes nodes.\n[Unit]\nConditionPathExists=!/\n";
/// Services that create swap.
const SWAP_SERVICES: [&str; 5] = [
    "dphys-swapfile.service",
    "zramswap.service",
    "zram-config.service",
    "systemd-swap.service",
    "swapspace.service",
];
const SWAP_TARGET: &str = "swap.target";
const CLOUD_INIT_OVERRIDE: &str = "/etc/cloud/cloud.cfg.d/99-zz-node-prep.cfg";
const ZRAM_CONFIG: &str = "/etc/systemd/zram-generator.conf";
const SWAP_DOCS_URL: &str =
    "https://kubernetes.io/docs/concepts/cluster-administration/swap-memory-management/";

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    if !requirements.is_node() {
        report.not_applicable("swap", "no kubelet runs here");
        return report_disabled_swap(machine, false, report);
    }

    match requirements.platform.cluster.swap {
        Swap::Off => {}
        Swap::NoSwap => {
            report.pass("swap", "the platform allows swap, but pods do not use it");
            return report_disabled_swap(machine, false, report);
        }
        Swap::LimitedSwap => {
            check_limited_swap(machine, report);
            return report_disabled_swap(machine, true, report);
        }
    }

    check_fstab(machine, report)?;
    check_units(machine, report)?;
    check_zram(machine, report)?;
    check_services(machine, report);
    check_cloud_init(machine, report)?;
    check_swap_target(machine, report);
    check_active_swap(machine, report);
    if report.findings.is_empty() {
        report.pass("swap", "no swap, and swap.target is masked");
    }

    Ok(())
}

/// Reports swap that an earlier apply disabled. It is not re-enabled, because a kubelet that was set up
/// without swap does not start with it.
fn report_disabled_swap(
    machine: &Machine,
    is_swap_needed: bool,
    report: &mut InspectionReport,
) -> Result<()> {
    const SWAP_DISABLED_CHECK: &str = "swap-disabled";
    const SWAP_DISABLED_MESSAGE: &str =
        "node-prep turned this swap off, which the platform no longer asks for";

    let mut paths = vec!["/etc/fstab".to_owned(), CLOUD_INIT_OVERRIDE.to_owned(), ZRAM_CONFIG.to_owned()];
    paths.extend(
        machine
            .list_directory(&format!("{ZRAM_CONFIG}.d"))
            .iter()
            .map(|name| format!("{ZRAM_CONFIG}.d/{name}")),
    );
    paths.extend(
        machine
            .list_with_extension(ADMIN_UNIT_DIR, "d")
            .iter()
            .map(|unit| format!("{ADMIN_UNIT_DIR}/{unit}/50-node-prep.conf")),
    );

    let mut is_disabled = false;
    for path in paths {
        for (line, text) in (1..).zip(machine.read_text(&path)?.unwrap_or_default().lines()) {
            let fix = if text.starts_with(DISABLED_LINE_PREFIX) {
                "remove the comment mark, or the line"
            } else if text.starts_with("# By node-prep: no swap") {
                "remove the file"
            } else {
                continue;
            };
            is_disabled = true;
            report.fail(SWAP_DISABLED_CHECK, SWAP_DISABLED_MESSAGE).file(&path).line(line).fix(fix);
        }
    }

    if (is_disabled || is_swap_needed) && machine.is_masked(SWAP_TARGET) {
        let finding =
            report.fail(SWAP_DISABLED_CHECK, "no swap is activated at boot while swap.target is masked");
        finding.file(format!("{ADMIN_UNIT_DIR}/{SWAP_TARGET}"));
        finding.fix("`systemctl unmask swap.target`, once the kubelet has failSwapOn: false");
    }
    Ok(())
}

fn check_limited_swap(machine: &Machine, report: &mut InspectionReport) {
    let message = "LimitedSwap needs cgroup version 2";
    match cgroup::version(machine) {
        Some(2) => report.pass("swap", "pods may use some swap, with cgroup version 2"),
        Some(version) => report
            .fail("swap", message)
            .current(format!("cgroup v{version}"))
            .want("cgroup v2")
            .reference(SWAP_DOCS_URL),
        None => report.unknown("swap", message).want("cgroup v2").reference(SWAP_DOCS_URL),
    };
}

fn check_fstab(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    const FSTAB_PATH: &str = "/etc/fstab";

    let Some(fstab_bytes) = machine.read_bytes(FSTAB_PATH)? else { return Ok(()) };
    let mut fstab = Fstab::new(fstab_bytes);
    let swaps: Vec<Entry> = fstab.entries().filter(Entry::is_swap).collect();
    for entry in &swaps {
        let source = String::from_utf8_lossy(&entry.source).into_owned();
        report
            .fail_fixable("swap-fstab", "it comes back at every boot")
            .file(FSTAB_PATH)
            .line(entry.line)
            .current(source);
    }

    if !swaps.is_empty() {
        fstab.comment_out(&swaps, DISABLED_LINE_PREFIX);
        report.desired_entries.push(machine.with_content(FSTAB_PATH, fstab.as_bytes()));
    }
    Ok(())
}

/// Disables swap units without editing them: an administrator's unit gets a drop-in whose condition is never
/// true, and a package's unit is masked.
fn check_units(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    let mut seen_units = Vec::new();
    for directory in UNIT_DIRECTORIES {
        for unit in machine.list_with_extension(directory, "swap") {
            if seen_units.contains(&unit) {
                continue;
            }

            seen_units.push(unit.clone());
            let drop_in = format!("{ADMIN_UNIT_DIR}/{unit}.d/50-node-prep.conf");
            if machine.is_masked(&unit)
                || machine.read_text(&drop_in)?.as_deref() == Some(NEVER_START_DROP_IN)
            {
                continue;
            }

            let path = format!("{directory}/{unit}");
            report.fail_fixable("swap-unit", "the unit creates swap").file(&path).current(unit.clone());
            let is_admin_unit = directory == ADMIN_UNIT_DIR;
            report.desired_entries.push(if is_admin_unit {
                DesiredEntry::file(drop_in, NEVER_START_DROP_IN, 0o644)
            } else {
                mask_unit(&unit)
            });
        }
    }

    Ok(())
}

/// Disables zram swap. zram-generator reads the first configuration file that it finds, and every drop-in
/// (zram-generator.conf(5)).
fn check_zram(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    const ZRAM_CONFIG_NAME: &str = "zram-generator.conf";
    const CONFIG_DIRS: [&str; 4] =
        ["/etc/systemd", "/run/systemd", "/usr/local/lib/systemd", "/usr/lib/systemd"];

    let mut files = Vec::new();
    files.extend(
        CONFIG_DIRS
            .iter()
            .map(|config_dir| format!("{config_dir}/{ZRAM_CONFIG_NAME}"))
            .find(|path| machine.exists(path)),
    );
    for config_dir in CONFIG_DIRS {
        let directory = format!("{config_dir}/{ZRAM_CONFIG_NAME}.d");
        files.extend(machine.list_directory(&directory).iter().map(|name| format!("{directory}/{name}")));
    }

    for path in files {
        let zram_config = machine.read_text(&path)?.unwrap_or_default();
        let (lines, disabled_config) = comment_out_zram_swap(&zram_config);
        for line in &lines {
            report
                .fail_fixable("swap-zram", "zram-generator creates compressed swap at boot")
                .file(&path)
                .line(*line);
        }

        if lines.is_empty() {
            continue;
        }

        if path.starts_with("/etc/") {
            report.desired_entries.push(machine.with_content(&path, disabled_config));
        } else {
            let name = path.find("/systemd/").map_or("", |start| &path[start..]);
            let override_text =
                "# By node-prep: no swap on Kubernetes nodes. Hides the one of the package.\n";
            report.desired_entries.push(DesiredEntry::file(format!("/etc{name}"), override_text, 0o644));
        }
    }

    Ok(())
}

/// Returns the line numbers of the sections that create swap, and the text with those sections commented out.
/// A section with a file system or a mount point is not swap.
fn comment_out_zram_swap(text: &str) -> (Vec<u32>, String) {
    // Each section has its first line's number, whether it creates swap, and its lines. The first one holds the text
    // before any header.
    let mut sections: Vec<(u32, bool, Vec<&str>)> = vec![(1, false, Vec::new())];
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let trimmed_line = line.trim();
        if trimmed_line.starts_with("[zram") {
            sections.push((number, true, Vec::new()));
        } else if let Some((key, value)) = trimmed_line.split_once('=')
            && let Some((_, is_swap, _)) = sections.last_mut()
        {
            let key = key.trim();
            let value = value.trim();
            *is_swap &= !(key == "mount-point" || (key == "fs-type" && value != "swap"));
        }

        if let Some((_, _, lines)) = sections.last_mut() {
            lines.push(line);
        }
    }

    let line_numbers = sections.iter().filter(|(_, is_swap, _)| *is_swap).map(|(line, ..)| *line).collect();
    let edited_lines = sections.iter().flat_map(|(_, is_swap, lines)| {
        lines.iter().map(move |line| {
            let trimmed_line = line.trim();
            let should_disable =
                *is_swap && !trimmed_line.is_empty() && !trimmed_line.starts_with(['#', ';']);
            if should_disable { format!("{DISABLED_LINE_PREFIX}{line}") } else { (*line).to_owned() }
        })
    });
    (line_numbers, edited_lines.collect())
}

fn check_services(machine: &Machine, report: &mut InspectionReport) {
    for service in SWAP_SERVICES {
        let script = format!("/etc/init.d/{}", service.trim_end_matches(".service"));
        let path =
            machine.unit_path(service).or_else(|| if machine.exists(&script) { Some(script) } else { None });
        if !machine.is_masked(service)
            && let Some(path) = path
        {
            report
                .fail_fixable("swap-service", "the service creates swap at boot")
                .file(&path)
                .current(service);
            report.desired_entries.push(mask_unit(service));
        }
    }
}

/// Disables cloud-init's swap file, which it creates at an instance's first boot if its configuration has a
/// `swap` section. A size of 0 creates none.
fn check_cloud_init(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    const CLOUD_CONFIG_DIR: &str = "/etc/cloud/cloud.cfg.d";
    const NO_SWAP_CONFIG: &str = "# By node-prep: no swap on Kubernetes nodes.\nswap: {size: 0}\n";

    let swap_section_line = |text: Option<String>| -> Option<u32> {
        let text = text.unwrap_or_default();
        (1..).zip(text.lines()).find(|(_, line)| line.starts_with("swap:")).map(|(number, _)| number)
    };
    let mut files = vec!["/etc/cloud/cloud.cfg".to_owned()];
    files.extend(
        machine
            .list_with_extension(CLOUD_CONFIG_DIR, "cfg")
            .iter()
            .map(|name| format!("{CLOUD_CONFIG_DIR}/{name}")),
    );

    let is_overridden = machine.read_text(CLOUD_INIT_OVERRIDE)?.as_deref() == Some(NO_SWAP_CONFIG);
    for path in files.iter().filter(|path| *path != CLOUD_INIT_OVERRIDE) {
        if let Some(line) = swap_section_line(machine.read_text(path)?)
            && !is_overridden
        {
            report
                .fail_fixable("swap-cloud-init", "cloud-init creates swap at the first boot")
                .file(path)
                .line(line);
            report.desired_entries.retain(|desired| desired.path().to_str() != Some(CLOUD_INIT_OVERRIDE));
            report.desired_entries.push(DesiredEntry::file(CLOUD_INIT_OVERRIDE, NO_SWAP_CONFIG, 0o644));
        }
    }

    // User data comes from the cloud provider, so it cannot be edited here, and it overrides all files.
    let user_data = "/var/lib/cloud/instance/cloud-config.txt";
    if let Some(line) = swap_section_line(machine.read_text(user_data)?) {
        report
            .fail("swap-cloud-init", "the instance's user data creates swap")
            .file(user_data)
            .line(line)
            .fix("remove `swap` from the instance's user data");
    }
    Ok(())
}

fn check_swap_target(machine: &Machine, report: &mut InspectionReport) {
    if machine.is_masked(SWAP_TARGET) {
        return;
    }

    // systemd-gpt-auto-generator activates partitions of type swap without any configuration.
    let message = "systemd starts swap units and GPT swap partitions through swap.target";
    let has_swap = report.findings.iter().any(|entry| entry.finding.status == Status::Fail)
        || !parse_proc_swaps(&machine.read_live("/proc/swaps").unwrap_or_default()).is_empty();
    let finding = if has_swap {
        report.fail_fixable("swap-target", message)
    } else {
        report.warn_fixable("swap-target", message)
    };

    finding
        .file(format!("{ADMIN_UNIT_DIR}/{SWAP_TARGET}"))
        .want("masked")
        .reference("systemd-gpt-auto-generator(8)");
    report.desired_entries.push(mask_unit(SWAP_TARGET));
}

fn check_active_swap(machine: &Machine, report: &mut InspectionReport) {
    for unit in ["/run/systemd/generator.late", "/run/systemd/generator"].iter().flat_map(|directory| {
        let names =
            if machine.is_running() { machine.list_with_extension(directory, "swap") } else { Vec::new() };
        names.into_iter().map(move |name| format!("{directory}/{name}"))
    }) {
        if machine.is_masked("swap.target") {
            report.pass("swap-generated", "generated, but swap.target is masked").file(&unit);
        } else {
            report.fail_fixable("swap-generated", "generated unit; masking swap.target stops it").file(&unit);
        }
    }

    for (path, _) in parse_proc_swaps(&machine.read_live("/proc/swaps").unwrap_or_default()) {
        report
            .fail_fixable("swap-active", "the kubelet refuses to start with swap")
            .current(&*path)
            .reference(SWAP_DOCS_URL);
        report.desired_entries.push(DesiredEntry::setting(format!("swap {path}"), None));
    }
}

/// Parses /proc/swaps into pairs of path and priority.
pub(crate) fn parse_proc_swaps(text: &str) -> Vec<(String, String)> {
    let rows = text.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.len() == 5).map(|row| (unescape_octal(row[0]), row[4].to_owned())).collect()
}

/// Decodes the `\ooo` escapes that the kernel uses for whitespace and backslashes in a path.
fn unescape_octal(path: &str) -> String {
    let mut path_bytes = Vec::new();
    let mut remaining_bytes = path.as_bytes();
    while let [first, tail @ ..] = remaining_bytes {
        let octal = if *first == b'\\' {
            remaining_bytes.get(1..4).and_then(|digits| str::from_utf8(digits).ok())
        } else {
            None
        };
        if let Some(byte) = octal.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            path_bytes.push(byte);
            remaining_bytes = &remaining_bytes[4..];
        } else {
            path_bytes.push(*first);
            remaining_bytes = tail;
        }
    }

    String::from_utf8_lossy(&path_bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_swaps_with_escapes() {
        let proc_swaps =
            "Filename\tType\tSize\tUsed\tPriority\n/dev/sda2 partition 1 0 -2\n/a\\040b file 1 0 5\n";
        assert_eq!(
            parse_proc_swaps(proc_swaps),
            [("/dev/sda2".into(), "-2".into()), ("/a b".into(), "5".into())]
        );
        assert!(parse_proc_swaps("").is_empty());
    }

    #[test]
    fn comments_out_only_zram_sections_that_create_swap() {
        let zram_config =
            "# top\n[zram0]\nzram-size = ram / 2\n\n[zram1]\nmount-point = /tmp\n[zram2]\nfs-type = swap\n";
        let (lines, disabled_config) = comment_out_zram_swap(zram_config);
        assert_eq!(lines, [2, 7]);
        let remaining_lines: Vec<_> =
            disabled_config.lines().filter(|line| !line.starts_with(DISABLED_LINE_PREFIX)).collect();
        assert_eq!(remaining_lines, ["# top", "", "[zram1]", "mount-point = /tmp"]);
        assert_eq!(disabled_config.replace(DISABLED_LINE_PREFIX, ""), zram_config);
        assert_eq!(comment_out_zram_swap(&disabled_config).0, [0; 0]);
    }
}
