//! Decides whether this is the right machine, and which disks may be written. It performs no I/O.

use platform::Host;
use platform::install::Install;
use records::{Finding, Rule, Severity, Status};

use crate::survey::{Device, InstalledSystem, Survey};

const MIN_DISK_BYTES: u64 = 4 << 30;
/// Other machines may use such a disk too.
const NETWORK_TRANSPORTS: [&str; 6] = ["fc", "fcoe", "iscsi", "tcp", "rdma", "srp"];

pub(crate) struct Request<'a> {
    pub(crate) host: &'a Host,
    pub(crate) install: &'a Install,
    pub(crate) settings_sha256: &'a str,
    pub(crate) erase: &'a [String],
    /// The partition tables of an installation that was interrupted before it could boot.
    pub(crate) own_tables: &'a [String],
}

fn refusal(host: &Host, check: &'static str, why: impl Into<String>, fix: impl Into<String>) -> Finding {
    Finding {
        why: why.into(),
        fix: Some(fix.into()),
        ..Rule::new("host-install", check, Severity::High, "").finding(&host.name, Status::Fail)
    }
}

fn check_uuid(host: &Host, reported: &str) -> Option<Finding> {
    if host.has_uuid(reported) {
        return None;
    }

    let (why, fix) = match &host.uuid {
        Some(_) => (
            "another machine has this host's address",
            "boot the image on the right machine; change uuid only if the machine was replaced",
        ),
        None => (
            "the document does not pin its machine",
            "if this is the right machine, give the host its UUID as the key uuid",
        ),
    };
    Some(Finding { want: host.uuid.clone(), ..refusal(host, "uuid", why, fix) }.with_current(reported))
}

fn choose_disk<'a>(request: &Request, survey: &'a Survey, name: &String) -> Result<&'a Device, Box<Finding>> {
    let refuse = |check, why: String, fix: &str| Err(Box::new(refusal(request.host, check, why, fix)));
    let matches: Vec<_> = survey.disks().filter(|disk| disk.is_called(name)).collect();
    let [disk] = matches[..] else {
        let fix = if matches.is_empty() {
            "take a serial number or WWN from the record `machine`"
        } else {
            "use its WWN; a disk with several paths is not supported"
        };
        return refuse("disk", format!("{} disks have the serial number or WWN {name}", matches.len()), fix);
    };

    let has_same_identity = |other: &&Device| {
        survey
            .probes
            .get(&other.path)
            .zip(survey.probes.get(&disk.path))
            .is_some_and(|(one, two)| one.identity == two.identity)
    };

    let content = survey.content(disk);
    let is_ours = disk.table_id.as_ref().is_some_and(|id| request.own_tables.contains(id));
    let is_on_network =
        disk.transport.as_deref().is_some_and(|transport| NETWORK_TRANSPORTS.contains(&transport));
    if is_on_network || survey.disks().filter(has_same_identity).count() > 1 {
        let why = format!("{name} is on a storage network, or has several paths");
        return refuse("disk", why, "choose a local disk");
    }
    if disk.transport.as_deref() == Some("usb") && survey.is_usb_forbidden {
        return refuse(
            "disk",
            format!(
                "{name} is a USB disk, from which this system would not boot after an update of its kernel"
            ),
            "choose another disk; or add module-usb-storage to hardening.skip, run host-image, and boot the new image",
        );
    }
    if disk.size < MIN_DISK_BYTES {
        return refuse("disk", format!("{name} has less than 4 GiB"), "choose another disk");
    }
    if !content.is_empty() && !is_ours && !request.erase.contains(name) {
        return refuse(
            "data",
            format!("{name} is not blank: it has {}", content.join(", ")),
            &format!("if nobody needs what is on it, add --erase {name}"),
        );
    }
    Ok(disk)
}

/// Returns the disks to write, which count only if no finding fails.
pub(crate) fn check<'a>(request: &Request, survey: &'a Survey) -> (Vec<&'a Device>, Vec<Finding>) {
    let Request { host, install, .. } = *request;
    if let Some(finding) = check_uuid(host, &survey.uuid) {
        return (Vec::new(), vec![finding]);
    }

    let mut disks = Vec::<&Device>::new();
    let mut findings = Vec::new();
    if !survey.is_uefi {
        findings.push(refusal(
            host,
            "image",
            "the machine has not booted with UEFI",
            "change the boot mode in its firmware",
        ));
    }

    if survey.settings_sha256 != request.settings_sha256 {
        findings.push(refusal(
            host,
            "image",
            "its live system has other settings than the document",
            "run host-image, and boot the new image",
        ));
    }

    for mac in &install.macs {
        match survey.interfaces().find(|interface| interface.mac == *mac) {
            None => findings.push(refusal(
                host,
                "link",
                format!("no interface has the address {mac}"),
                "take install.macs from the record `machine`",
            )),
            Some(interface) if interface.is_up == Some(true) => {}
            Some(_) => findings.push(Finding {
                status: Status::Warn,
                ..refusal(host, "link", format!("{mac} has no link"), "check its cable and its port")
            }),
        }
    }

    if install.disks.is_empty() {
        findings.push(refusal(
            host,
            "disk",
            "no disk is chosen",
            "put a serial number or WWN of the record `machine` into install.disks; two make a mirror",
        ));
    }

    for name in &install.disks {
        match choose_disk(request, survey, name) {
            Ok(disk) if disks.iter().any(|other| other.path == disk.path) => findings.push(refusal(
                host,
                "disk",
                "both entries of install.disks name one disk",
                "name two disks, or one",
            )),
            Ok(disk) => disks.push(disk),
            Err(finding) => findings.push(*finding),
        }
    }

    (disks, findings)
}

/// Checks a host that already runs a system from its disks. Returns `None` if it is the right machine, and was
/// installed with these settings.
pub(crate) fn check_installed(
    host: &Host,
    system: &InstalledSystem,
    settings_sha256: &str,
) -> Option<Finding> {
    let why = match &*system.settings_sha256 {
        "" => "it has a system from elsewhere, which is left alone",
        digest if digest != settings_sha256 => {
            "it was installed with other network settings than the document has now"
        }
        _ => return check_uuid(host, &system.uuid),
    };
    let warning = Finding {
        status: Status::Warn,
        ..refusal(host, "installed", why, "see docs/base-images.md for a reinstallation")
    };

    // Another machine than the pinned one is a failure, which takes precedence over the warning.
    let uuid_mismatch = check_uuid(host, &system.uuid).filter(|_| host.uuid.is_some());
    uuid_mismatch.or(Some(warning))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const UUID: &str = "4c4c4544-0042-3510-8052-b4c04f333232";

    /// Returns the disks to write, or else the checks that refuse. `edit` changes a machine with the blank disks A and B.
    fn verdict(disks: &[&str], erase: &[&str], edit: impl Fn(&mut Value)) -> String {
        let disk = |name: &str| json!({"path": name.to_lowercase(), "type": "disk", "size": 8_u64 << 30, "serial": name, "wwn": format!("0x500{name}")});
        let mut facts = json!({"uuid": UUID, "boot_id": "1", "description": "", "is_uefi": true, "is_usb_forbidden": true, "settings_sha256": "s", "lsblk": {"blockdevices": [disk("A"), disk("B")]},
            "probes": {"a": {"identity": "a", "is_blank": true}, "b": {"identity": "b", "is_blank": true}},
            "links": [{"ifname": "e", "address": "02:00", "permaddr": "52:54", "parentbus": "pci", "flags": ["UP", "LOWER_UP"]}]});
        edit(&mut facts);

        let platform =
            platform::parse(include_str!("../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        let host = &Host { uuid: Some(UUID.into()), ..platform.hosts[0].clone() };
        let install = &Install { disks: owned(disks), macs: owned(&["52:54"]), ..Install::default() };
        let survey = serde_json::from_value(facts).unwrap();
        let (disks, findings) = check(
            &Request {
                host,
                install,
                settings_sha256: "s",
                erase: &owned(erase),
                own_tables: &owned(&["ours"]),
            },
            &survey,
        );

        let refusals: Vec<_> =
            findings.iter().filter(|finding| finding.is_failing()).map(|finding| &*finding.check).collect();
        if refusals.is_empty() {
            disks.iter().map(|disk| &*disk.path).collect::<Vec<_>>().join(" ")
        } else {
            refusals.join(" ")
        }
    }

    fn first_disk(key: &str, value: Value) -> impl Fn(&mut Value) {
        move |facts| facts["lsblk"]["blockdevices"][0][key] = value.clone()
    }

    #[test]
    fn a_disk_is_chosen_only_by_its_whole_serial_number_or_wwn() {
        let names: [&[&str]; 7] =
            [&["B"], &["naa.500a", "B"], &[], &["a"], &["500"], &["A", "0x500a"], &["A", "C"]];
        assert_eq!(
            names.map(|disks| verdict(disks, &[], |_| ())),
            ["b", "a b", "disk", "disk", "disk", "disk", "disk"]
        );
    }

    #[test]
    fn a_disk_that_is_ambiguous_shared_or_small_is_refused_even_with_erase() {
        assert_eq!(verdict(&["B"], &["B"], first_disk("serial", json!("B"))), "disk");
        assert_eq!(verdict(&["A"], &["A"], |facts| facts["probes"]["b"]["identity"] = json!("a")), "disk");
        for (key, value) in [("tran", json!("fc")), ("size", json!(1 << 30)), ("type", json!("rom"))] {
            assert_eq!(verdict(&["A"], &["A"], first_disk(key, value)), "disk", "{key}");
        }
    }

    #[test]
    fn a_usb_disk_needs_a_system_that_allows_its_driver() {
        let on_usb = |disk: &str, is_forbidden: bool| {
            verdict(&[disk], &[], |facts| {
                first_disk("tran", json!("usb"))(facts);
                facts["is_usb_forbidden"] = json!(is_forbidden);
            })
        };
        assert_eq!([on_usb("A", true), on_usb("A", false), on_usb("B", true)], ["disk", "a", "b"]);
    }

    #[test]
    fn any_data_needs_the_name_of_its_own_disk() {
        let partition = json!([{"path": "a1", "type": "part", "size": 1, "fstype": "xfs"}]);
        for (key, value) in [
            ("pttype", json!("gpt")),
            ("fstype", json!("ceph_bluestore")),
            ("children", partition),
            ("path", json!("unread")),
        ] {
            let refusal = |erase| verdict(&["A", "B"], erase, first_disk(key, value.clone())) == "data";
            assert_eq!([refusal(&[]), refusal(&["B"]), refusal(&["A"])], [true, true, false], "{key}");
        }

        let with_table = |id: &str| {
            verdict(&["A"], &[], |facts| {
                facts["probes"]["a"]["is_blank"] = json!(false);
                first_disk("ptuuid", json!(id))(facts);
            })
        };
        assert_eq!([with_table("ours"), with_table("other")], ["a", "data"]);
    }

    #[test]
    fn another_machine_image_or_interface_is_refused() {
        let cases = [
            ("uuid", json!(UUID.replace("32", "33")), "uuid"),
            ("uuid", json!(""), "uuid"),
            ("is_uefi", json!(false), "image"),
            ("settings_sha256", json!("t"), "image"),
            ("links", json!([]), "link"),
        ];
        for (key, value, check) in cases {
            assert_eq!(verdict(&["A"], &["A"], |facts| facts[key] = value.clone()), check);
        }
    }
}
