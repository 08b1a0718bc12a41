//! Describes a system, so that a person can recognise it, and choose its disks and links.

use base_image_records::{Machine, MachineDisk, MachineInterface};
use serde_json::Value;

use crate::server::{Server, items};

/// Many BMCs list no parts while the machine is off, so a failure is only a warning.
pub(crate) fn describe(server: &Server) -> Machine {
    let (system, text) = (server.system(), |value: &Value| {
        value.as_str().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
    });
    let members = |name: &str| {
        server
            .members(&system[name])
            .inspect_err(|error| cli::warn(format!("{name} is not listed: {error}")))
            .unwrap_or_default()
    };
    let disk = |drive: Value| MachineDisk {
        name: text(&drive["Id"]).unwrap_or_default(),
        model: text(&drive["Model"]),
        serial: text(&drive["SerialNumber"]),
        wwn: text(&drive["Identifiers"][0]["DurableName"]),
        size_bytes: drive["CapacityBytes"].as_u64(),
        content: None,
    };
    let interface = |port: &Value| MachineInterface {
        name: text(&port["Id"]).unwrap_or_default(),
        mac: text(&port["PermanentMACAddress"])
            .or(text(&port["MACAddress"]))
            .unwrap_or_default()
            .to_lowercase(),
        is_up: port["LinkStatus"].as_str().map(|status| status == "LinkUp"),
    };
    Machine {
        description: ["Manufacturer", "Model", "SerialNumber"]
            .iter()
            .filter_map(|key| text(&system[key]))
            .collect::<Vec<_>>()
            .join(" "),
        disks: members("Storage")
            .iter()
            .flat_map(|storage| items(&storage["Drives"]))
            .filter_map(|link| server.get(link).ok())
            .map(disk)
            .collect(),
        interfaces: members("EthernetInterfaces").iter().map(interface).collect(),
        ..Machine::default()
    }
}
