//! Describes a system, so that a person can recognise it, and choose its disks and links.

use cluster_records::{Machine, MachineDisk, MachineInterface};
use serde_json::Value;

use crate::resources::Link;
use crate::server::Server;

/// Many BMCs list no parts while the machine is off, so a failure is only a warning.
pub(crate) fn describe(server: &Server) -> Machine {
    let system = server.system();
    let text =
        |value: &Value| value.as_str().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    let members = |name: &str, link: &Option<Link>| {
        server
            .members::<Value>(link.as_ref())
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
        description: [&system.manufacturer, &system.model, &system.serial_number]
            .into_iter()
            .flatten()
            .map(|text| text.trim())
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join(" "),
        disks: members("Storage", &system.storage)
            .iter()
            .flat_map(|storage| storage["Drives"].as_array().into_iter().flatten())
            .filter_map(|link| server.get(link["@odata.id"].as_str()?).ok())
            .map(disk)
            .collect(),
        interfaces: members("EthernetInterfaces", &system.ethernet_interfaces)
            .iter()
            .map(interface)
            .collect(),
        ..Machine::default()
    }
}
