//! Finds what has left a machine without its spare, and what has waited too long: arrays, bonds, conntrack and updates.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use records::host_files::MONITOR_DIR;
use records::{Finding, Rule, Severity, Status};

use super::system::{age, entries};
use super::{Caller, Prober};
use crate::abridged;
use crate::status::probes::Probe;

const RAID: Rule =
    Rule::new("bareplane", "raid", Severity::Medium, "").fix("replace the disk, and add it with mdadm");
const BOND: Rule =
    Rule::new("bareplane", "bond", Severity::Medium, "").fix("check its cable and its port of the switch");
const CONNTRACK: Rule = Rule::new("bareplane", "conntrack", Severity::Medium, "")
    .fix("find the client with most connections, or raise net.netfilter.nf_conntrack_max");
const REBOOT: Rule = Rule::new("bareplane", "reboot-pending", Severity::Medium, "").fix("run cluster-reboot");
const UPDATES: Rule = Rule::new("bareplane", "updates-pending", Severity::Medium, "").fix("install them");

const CONNTRACK_PERCENT: u64 = 90;
const MAX_PENDING_DAYS: u64 = 14;
/// apt takes a second, and its lists change once a day.
const UPDATE_CHECK_INTERVAL: Duration = Duration::from_hours(6);
const DAY_SECONDS: u64 = 86_400;

fn read(path: impl AsRef<Path>) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}

fn number(path: impl AsRef<Path>) -> Option<u64> {
    read(path)?.parse().ok()
}

/// Returns a warning without a target, which `status` sets to the host.
fn warn(rule: Rule, part: &str, why: String) -> Finding {
    Finding { why, file: Some(part.to_owned()), ..rule.finding("", Status::Warn) }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn arrays(root: &Path) -> impl Iterator<Item = Finding> {
    entries(root.join("sys/block")).filter_map(|device| {
        let name = file_name(&device);
        let missing = number(device.join("md/degraded")).filter(|count| *count > 0)?;
        let progress = if read(device.join("md/sync_action")).is_some_and(|action| action == "recover") {
            ", and is being rebuilt"
        } else {
            ""
        };
        Some(warn(
            RAID,
            &name,
            format!(
                "the array {name} lacks {missing} of its {} disks{progress}",
                number(device.join("md/raid_disks"))?
            ),
        ))
    })
}

/// In the mode 802.3ad, a link that is up may still be outside the active aggregator.
fn bonds(root: &Path) -> impl Iterator<Item = Finding> {
    let links = root.join("sys/class/net");
    entries(links.clone()).filter_map(move |bond| {
        let name = file_name(&bond);
        let members = read(bond.join("bonding/slaves"))?;
        let aggregator = read(bond.join("bonding/ad_aggregator"));
        let is_down = |member: &&str| {
            let own = |attribute: &str| read(links.join(member).join("bonding_slave").join(attribute));
            own("mii_status").is_none_or(|status| status != "up")
                || aggregator
                    .as_ref()
                    .is_some_and(|id| !id.is_empty() && own("ad_aggregator_id").as_ref() != Some(id))
        };

        let down: Vec<_> = members.split_whitespace().filter(is_down).collect();
        if down.is_empty() {
            None
        } else {
            Some(warn(BOND, &name, format!("the bond {name} does not use {}", abridged(&down))))
        }
    })
}

fn conntrack(root: &Path) -> Option<Finding> {
    let [count, max] =
        ["count", "max"].map(|name| number(root.join(format!("proc/sys/net/netfilter/nf_conntrack_{name}"))));
    let percent = (count? * 100).checked_div(max?).filter(|percent| *percent >= CONNTRACK_PERCENT)?;
    Some(warn(
        CONNTRACK,
        "conntrack",
        format!("its conntrack table is {percent} % full; beyond that, new connections are dropped"),
    ))
}

/// Warns of a reboot that has been pending for too long. Each further package touches the marker file again, so the
/// time of its creation counts.
fn reboot(root: &Path) -> Option<Finding> {
    let metadata = fs::metadata(root.join("run/reboot-required")).ok()?;
    let since = metadata.created().into_iter().chain(metadata.modified()).min()?;
    let days =
        Some(since.elapsed().ok()?.as_secs() / DAY_SECONDS).filter(|days| *days >= MAX_PENDING_DAYS)?;
    Some(warn(REBOOT, "reboot", format!("an update has been waiting for a reboot for {days} days")))
}

/// The Unix time at which each pending security update was first seen.
type Pending = BTreeMap<String, u64>;

/// Reads lines of `apt-get -s` such as `Inst libc6 [2.36-9] (2.36-9+deb12u4 Debian-Security:12/stable-security [amd64])`.
fn pending_updates<'a>(lines: impl IntoIterator<Item = &'a str>, earlier: &Pending, now: u64) -> Pending {
    let names = lines
        .into_iter()
        .filter(|line| line.contains("-security"))
        .filter_map(|line| line.strip_prefix("Inst ")?.split(' ').next());
    names.map(|name| (name.to_owned(), earlier.get(name).copied().unwrap_or(now))).collect()
}

fn updates(prober: &Prober) -> Option<Finding> {
    let path = Path::new(MONITOR_DIR).join("updates.json");
    let now = UNIX_EPOCH.elapsed().ok()?.as_secs();
    let mut pending: Pending =
        read(&path).and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();

    // An installation changes dpkg's database.
    let installed_age = age("/var/lib/dpkg/status")?;
    let is_due = age(&path)
        .is_none_or(|age| age > UPDATE_CHECK_INTERVAL || age > installed_age && !pending.is_empty());
    if is_due && prober.settings.caller != Caller::Status {
        let plan = prober.command("apt-get -s -o Debug::NoLocking=1 dist-upgrade", &[], "");
        if plan.status == Some(0) {
            pending = pending_updates(plan.text_lines(), &pending, now);
        }
        // On a full disk, the next run tries again.
        _ = fs::create_dir_all(MONITOR_DIR);
        _ = files::replace(
            &path,
            serde_json::json!(pending).to_string().as_bytes(),
            &files::Attributes::mode(0o644),
        );
    }

    let overdue: Vec<_> = pending
        .iter()
        .filter(|(_, since)| now.saturating_sub(**since) >= MAX_PENDING_DAYS * DAY_SECONDS)
        .map(|(name, _)| name)
        .collect();
    if overdue.is_empty() {
        return None;
    }

    Some(warn(
        UPDATES,
        "updates",
        format!(
            "security updates have been pending for over {MAX_PENDING_DAYS} days: {}",
            abridged(&overdue)
        ),
    ))
}

fn findings(root: &Path) -> impl Iterator<Item = Finding> {
    arrays(root).chain(bonds(root)).chain(conntrack(root)).chain(reboot(root))
}

pub(super) fn check(prober: &Prober) -> Probe {
    Probe::of_records(findings(Path::new("/")).chain(updates(prober)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_without_a_spare_are_named() {
        let root = tempfile::tempdir().unwrap();
        let files = "block/md0/md/degraded=0 block/md1/md/degraded=1 block/md1/md/raid_disks=2 block/sda/size=9 \
            class/net/bond0/bonding/slaves=a,b,c class/net/bond0/bonding/ad_aggregator=1 class/net/a/bonding_slave/mii_status=up \
            class/net/a/bonding_slave/ad_aggregator_id=1 class/net/b/bonding_slave/mii_status=up class/net/b/bonding_slave/ad_aggregator_id=2 \
            class/net/c/bonding_slave/mii_status=down class/net/bond1/bonding/slaves=a class/net/bond1/bonding/ad_aggregator= \
            ../proc/sys/net/netfilter/nf_conntrack_count=950 ../proc/sys/net/netfilter/nf_conntrack_max=1000 ../run/reboot-required=";
        for (name, content) in files.split(' ').filter_map(|file| file.split_once('=')) {
            let path = root.path().join("sys").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content.replace(',', " ") + "\n").unwrap();
        }

        let found: Vec<_> = findings(root.path()).map(|finding| finding.why).collect();
        assert_eq!(found[..2], ["the array md1 lacks 1 of its 2 disks", "the bond bond0 does not use b, c"]);
        assert!(found.len() == 3 && found[2].contains("95 %"));
        fs::File::open(root.path().join("run/reboot-required")).unwrap().set_modified(UNIX_EPOCH).unwrap();
        assert!(reboot(root.path()).is_some());
    }

    #[test]
    fn a_security_update_is_pending_since_it_was_first_seen() {
        let lines = [
            "Inst a [1] (2 Debian-Security:12/stable-security [all])",
            "Inst b [1] (2 Debian:12.5/stable [all])",
            "Inst c (2 Ubuntu:24.04/noble-security [all])",
        ];
        let pending = pending_updates(lines, &[("a".to_owned(), 5), ("gone".to_owned(), 1)].into(), 9);
        assert_eq!(pending, [("a".to_owned(), 5), ("c".to_owned(), 9)].into());
    }
}
