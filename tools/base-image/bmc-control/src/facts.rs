//! Describes a system, so that a person can recognise it, and choose its disks and links.

use cluster_records::{Machine, MachineDisk, MachineInterface};
use redfish::lenient;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::resources::{Link, System};
use crate::server::Server;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Storage {
    #[serde(deserialize_with = "lenient::list")]
    drives: Vec<Link>,
}

/// A resource of the type `Drive`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Disk {
    #[serde(deserialize_with = "lenient::text")]
    id: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    model: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    serial_number: Option<String>,
    #[serde(deserialize_with = "lenient::list")]
    identifiers: Vec<Identifier>,
    #[serde(deserialize_with = "lenient::value")]
    capacity_bytes: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Identifier {
    #[serde(deserialize_with = "lenient::text")]
    durable_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct EthernetInterface {
    #[serde(deserialize_with = "lenient::text")]
    id: Option<String>,
    #[serde(rename = "PermanentMACAddress", deserialize_with = "lenient::text")]
    permanent_mac: Option<String>,
    #[serde(rename = "MACAddress", deserialize_with = "lenient::text")]
    mac: Option<String>,
    #[serde(deserialize_with = "lenient::value")]
    link_status: Option<String>,
}

impl From<Disk> for MachineDisk {
    fn from(disk: Disk) -> Self {
        Self {
            name: disk.id.unwrap_or_default(),
            model: disk.model,
            serial: disk.serial_number,
            wwn: disk.identifiers.into_iter().next().and_then(|identifier| identifier.durable_name),
            size_bytes: disk.capacity_bytes,
            content: None,
        }
    }
}

impl From<EthernetInterface> for MachineInterface {
    fn from(interface: EthernetInterface) -> Self {
        Self {
            name: interface.id.unwrap_or_default(),
            mac: interface.permanent_mac.or(interface.mac).unwrap_or_default().to_lowercase(),
            is_up: interface.link_status.map(|status| status == "LinkUp"),
        }
    }
}

pub(crate) fn describe(server: &Server) -> Machine {
    let system = server.system();
    let disks = disks(server);
    let interfaces: Vec<EthernetInterface> =
        list_parts(server, "EthernetInterfaces", system.ethernet_interfaces.as_ref());

    Machine {
        description: description(system),
        disks,
        interfaces: interfaces.into_iter().map(MachineInterface::from).collect(),
        ..Machine::default()
    }
}

fn description(system: &System) -> String {
    let texts = [&system.manufacturer, &system.model, &system.serial_number];
    let mut words: Vec<_> = texts.into_iter().flatten().map(|text| text.trim()).collect();
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

/// Returns the disks that can be read.
fn disks(server: &Server) -> Vec<MachineDisk> {
    let subsystems: Vec<Storage> = list_parts(server, "Storage", server.system().storage.as_ref());

    let mut disks = Vec::new();
    for link in subsystems.iter().flat_map(|storage| &storage.drives) {
        if !link.path.is_empty()
            && let Ok(disk) = server.get::<Disk>(&link.path)
        {
            disks.push(disk.into());
        }
    }
    disks
}

/// Many BMCs list no parts while the machine is off, so a failure is only a warning.
fn list_parts<T: DeserializeOwned>(server: &Server, name: &str, collection: Option<&Link>) -> Vec<T> {
    match server.members(collection) {
        Ok(parts) => parts,
        Err(error) => {
            cli::warn(format!("{name} is not listed: {error}"));
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mistyped_property_of_a_disk_costs_no_other() {
        let disk =
            json!({"Id": "0", "SerialNumber": " S3Z9 ", "CapacityBytes": "960 GB", "Identifiers": null});
        let disk = MachineDisk::from(Disk::deserialize(disk).unwrap());
        assert_eq!(disk.serial.as_deref(), Some("S3Z9"));
        assert!(disk.size_bytes.is_none() && disk.wwn.is_none());
    }
}
