//! Finds out whether a host depends on a module or a service that a rule would disable.

use std::fs;

use hardening::Files;

use crate::facts::Facts;
use crate::rules::{Check, ServiceState};

/// Returns the way in which the host uses what the check forbids; `None` if it does not.
pub(super) fn dependency(check: &Check, facts: &Facts) -> Option<String> {
    match check {
        Check::Module { name, is_required: false } => module_user(&name.replace('-', "_"), facts),
        Check::Service { units, state: ServiceState::Disabled | ServiceState::Masked } => {
            service_user(units.first()?, facts)
        }
        _ => None,
    }
}

/// Returns the lines of these files that are neither empty nor comments.
fn settings(facts: &Facts, patterns: &[&str]) -> Vec<String> {
    let paths = patterns.iter().flat_map(|pattern| facts.system.glob(pattern));
    let texts: Vec<_> = paths.filter_map(|path| facts.system.read_text(&path).ok().flatten()).collect();
    let lines = texts.iter().flat_map(|text| text.lines()).map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])).map(str::to_owned).collect()
}

fn read_live(facts: &Facts, path: &str) -> String {
    facts.system.is_running().then(|| fs::read_to_string(path).ok()).flatten().unwrap_or_default()
}

fn module_user(name: &str, facts: &Facts) -> Option<String> {
    let needs_module = |line: &&String| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [device, _, kind, ..] => {
            kind == name
                || (name == "usb_storage" && device.starts_with("/dev/disk/") && device.contains("usb"))
        }
        _ => false,
    };
    if let Some(line) = settings(facts, &["/etc/fstab"]).iter().find(needs_module) {
        return Some(format!("{} in /etc/fstab needs it", line.split_whitespace().nth(1)?));
    }

    if !is_referenced(name, &read_live(facts, "/proc/modules")) {
        return None;
    }
    Some("a disk, a mount or a socket uses it".to_owned())
}

/// Whether anything but an idle module holds this one. A line of /proc/modules has the name, the size, the number of
/// references, and the modules among them.
fn is_referenced(name: &str, modules: &str) -> bool {
    let mut lines = modules.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let Some(fields) = lines.find(|fields| fields.len() >= 4 && fields[0] == name) else { return false };
    let dependents: Vec<_> = fields[3].split(',').filter(|other| !["", "-", name].contains(other)).collect();
    fields[2].parse().is_ok_and(|count: usize| count > dependents.len())
        || dependents.iter().any(|other| is_referenced(other, modules))
}

fn service_user(unit: &str, facts: &Facts) -> Option<String> {
    let has_setting = |patterns: &[&str], is_use: fn(&str) -> bool| {
        settings(facts, patterns).iter().any(|line| is_use(line))
    };
    let (is_used, reason) = match unit {
        "autofs.service" => {
            // Maps from a directory server show only as mounts.
            let is_mounted =
                |line: &str| line.split(' ').nth(2) == Some("autofs") && !line.starts_with("systemd");
            let has_map = has_setting(&["/etc/auto.master", "/etc/auto.master.d/*.autofs"], |line| {
                line.starts_with('/')
            });
            (has_map || read_live(facts, "/proc/mounts").lines().any(is_mounted), "it has automounts")
        }
        "nfs-server.service" => (
            has_setting(&["/etc/exports", "/etc/exports.d/*.exports", "/var/lib/nfs/etab"], |_| true),
            "it exports directories",
        ),
        "smbd.service" => {
            let is_share = |line: &str| {
                line.starts_with('[') && !["[global]", "[homes]", "[printers]", "[print$]"].contains(&line)
            };
            (has_setting(&["/etc/samba/smb.conf"], is_share), "it has shares")
        }
        "named.service" | "dnsmasq.service" => {
            let is_local = |line: &str| {
                matches!(line.split_whitespace().collect::<Vec<_>>()[..], ["nameserver", "127.0.0.1" | "::1"])
            };
            (has_setting(&["/etc/resolv.conf"], is_local), "the host's own resolver may be this server")
        }
        _ => return None,
    };
    if is_used { Some(reason.to_owned()) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::tests::temp_system;

    #[test]
    fn mounts_automounts_and_exports_are_uses_but_comments_are_not() {
        let uses = |prefix: &str| {
            let line = |text: &str| format!("{prefix}{text}\n");
            let (_dir, tree) = temp_system(&[
                ("etc/fstab", &line("/dev/disk/by-id/usb-SD_0-part1 /boot ext4 defaults 0 2")),
                ("etc/auto.master", &line("/srv/backups /etc/auto.backups")),
                ("etc/exports", &line("/srv/volumes 10.0.0.0/24(rw)")),
            ]);
            let facts = Facts::new(&tree, std::time::SystemTime::now());

            [
                module_user("usb_storage", &facts),
                service_user("autofs.service", &facts),
                service_user("nfs-server.service", &facts),
            ]
            .map(|reason| reason.is_some())
        };
        assert_eq!((uses(""), uses("# ")), ([true; 3], [false; 3]));
    }

    #[test]
    fn a_module_is_in_use_by_itself_or_through_another() {
        let modules =
            |uas, storage| format!("uas 32768 {uas} - Live 0x0\nusb_storage 81920 {storage} uas, Live 0x0\n");
        assert!(!is_referenced("usb_storage", &modules(0, 1)));
        assert!(is_referenced("usb_storage", &modules(0, 3)) && is_referenced("usb_storage", &modules(2, 1)));
        assert!(!is_referenced("cramfs", &modules(2, 3)));
    }
}
