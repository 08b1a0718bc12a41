//! Reads the facts of a machine. Nothing here opens a disk for writing.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Context, Result};
use cluster_records::{Machine, MachineDisk, MachineInterface};
use host_setup::Login;
use serde::Deserialize;

const SURVEY: &str = include_str!("../templates/survey.sh");
const INSTALLED: &str = r#"printf '{"uuid": "%s", "settings_sha256": "%s", "table_id": "%s"}' "$(cat /sys/class/dmi/id/product_uuid)" \
  "$(cat /etc/bareplane-settings.sha256 2>/dev/null)" "$(cat /etc/bareplane-installation 2>/dev/null)""#;

#[derive(Deserialize)]
pub(crate) struct Survey {
    pub(crate) uuid: String,
    pub(crate) boot_id: String,
    description: String,
    pub(crate) is_uefi: bool,
    /// Whether the system forbids the driver of USB disks.
    pub(crate) is_usb_forbidden: bool,
    pub(crate) settings_sha256: String,
    lsblk: Devices,
    /// By the disk's path.
    pub(crate) probes: BTreeMap<String, Probe>,
    links: Vec<Link>,
}

#[derive(Deserialize)]
struct Devices {
    blockdevices: Vec<Device>,
}

#[derive(Deserialize)]
pub(crate) struct Device {
    pub(crate) path: String,
    #[serde(rename = "type")]
    kind: String,
    pub(crate) size: u64,
    model: Option<String>,
    serial: Option<String>,
    wwn: Option<String>,
    #[serde(rename = "tran")]
    pub(crate) transport: Option<String>,
    #[serde(rename = "ptuuid")]
    pub(crate) table_id: Option<String>,
    pttype: Option<String>,
    fstype: Option<String>,
    #[serde(default)]
    children: Vec<Self>,
}

#[derive(Deserialize)]
pub(crate) struct Probe {
    /// A hash of the disk's size, serial number and WWN.
    pub(crate) identity: String,
    /// False too if it cannot be read.
    is_blank: bool,
}

#[derive(Deserialize)]
struct Link {
    ifname: String,
    address: Option<String>,
    permaddr: Option<String>,
    parentbus: Option<String>,
    flags: Vec<String>,
}

impl Device {
    pub(crate) fn is_called(&self, name: &str) -> bool {
        let bare = |wwn: &str| {
            ["0x", "eui.", "naa."]
                .iter()
                .fold(wwn.to_lowercase(), |wwn, prefix| wwn.trim_start_matches(prefix).to_owned())
        };
        self.serial.as_ref().is_some_and(|serial| serial.trim() == name)
            || self.wwn.as_ref().is_some_and(|wwn| bare(wwn) == bare(name))
    }
}

impl Survey {
    /// Returns `None` if the login fails.
    pub(crate) fn of_live_system(live: &Login) -> Result<Option<Self>> {
        live.ask(SURVEY)?
            .map(|text| serde_json::from_str(&text).unavailable("reading the machine's facts"))
            .transpose()
    }

    pub(crate) fn disks(&self) -> impl Iterator<Item = &Device> {
        self.lsblk.blockdevices.iter().filter(|device| device.kind == "disk" && device.size > 0)
    }

    pub(crate) fn has_tables(&self, ids: &[String]) -> bool {
        ids.iter().all(|id| self.disks().any(|disk| disk.table_id.as_ref() == Some(id)))
    }

    /// Returns the types of the partition tables and file systems on a disk, or `data` for other content. The list is
    /// empty only for a disk that was read, and is blank.
    pub(crate) fn content(&self, disk: &Device) -> Vec<String> {
        let signatures =
            disk.children.iter().chain([disk]).flat_map(|part| part.pttype.iter().chain(&part.fstype));
        let signatures: BTreeSet<_> = signatures.cloned().collect();
        let is_blank = self.probes.get(&disk.path).is_some_and(|probe| probe.is_blank);
        if signatures.is_empty() && !is_blank {
            vec!["data".to_owned()]
        } else {
            signatures.into_iter().collect()
        }
    }

    pub(crate) fn interfaces(&self) -> impl Iterator<Item = MachineInterface> {
        self.links.iter().filter(|link| link.parentbus.is_some()).map(|link| MachineInterface {
            name: link.ifname.clone(),
            mac: link.permaddr.clone().or(link.address.clone()).unwrap_or_default(),
            // The link of an interface that is not in use cannot be known.
            is_up: if link.flags.iter().any(|flag| flag == "UP") {
                Some(link.flags.iter().any(|flag| flag == "LOWER_UP"))
            } else {
                None
            },
        })
    }

    pub(crate) fn to_record(&self, host: &str) -> Machine {
        let disk = |disk: &Device| MachineDisk {
            name: disk.path.clone(),
            model: disk.model.clone(),
            serial: disk.serial.clone(),
            wwn: disk.wwn.clone(),
            size_bytes: Some(disk.size),
            content: Some(self.content(disk)),
        };

        Machine {
            host: host.to_owned(),
            uuid: self.uuid.clone(),
            description: self.description.clone(),
            disks: self.disks().map(disk).collect(),
            interfaces: self.interfaces().collect(),
        }
    }
}

/// The system that runs from the disks. If host-install has not written it, only `uuid` has a value.
#[derive(Deserialize)]
pub(crate) struct InstalledSystem {
    pub(crate) uuid: String,
    pub(crate) settings_sha256: String,
    pub(crate) table_id: String,
}

/// Returns `None` if the login fails.
pub(crate) fn installed_system(login: &Login) -> Result<Option<InstalledSystem>> {
    login
        .ask(INSTALLED)?
        .map(|text| serde_json::from_str(&text).unavailable("reading the machine's facts"))
        .transpose()
}
