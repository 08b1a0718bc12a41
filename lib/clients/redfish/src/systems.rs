//! Collects the health of systems, their components and their managers.

use std::collections::BTreeSet;

use monitoring_records::UNRATED;
use serde_json::Value;

use crate::chassis::{health_metric, health_metrics};
use crate::field::{Status, array_items, resource_path, text_field};
use crate::sensor::metric_with_unit;
use crate::walk::{Group, Walk};
use crate::{drive, smart_storage};

pub(crate) fn collect(walk: &mut Walk, root: &Value) {
    use Group::{Devices, Inventory, Memory, Network, Processors, Storage, System};

    if [System, Storage, Memory, Processors, Network, Devices, Inventory]
        .into_iter()
        .any(|group| walk.wants(group))
    {
        for system in walk.members(root, "Systems") {
            let first_metric = walk.report.metrics.len();
            if walk.wants(System) {
                collect_system(walk, &system, "system");
            }
            for (group, name, kind) in [(Memory, "Memory", "memory"), (Processors, "Processors", "processor")]
            {
                if walk.wants(group) {
                    let members = walk.members(&system, name);
                    walk.report.metrics.extend(health_metrics(&members, kind));
                }
            }

            if walk.wants(Network) {
                collect_interfaces(walk, &system);
            }
            if walk.wants(Storage) {
                collect_storage(walk, &system);
            }

            if system["PowerState"] == "Off" {
                let parts = walk.report.metrics[first_metric..].iter_mut();
                let unrated_parts = parts.filter(|metric| metric.value.is_none() && metric.health.is_none());
                for metric in
                    unrated_parts.filter(|metric| matches!(metric.state.as_deref(), None | Some(UNRATED)))
                {
                    metric.state = Some("powered_off".to_owned());
                }
            }
        }
    }

    if [System, Devices, Inventory].into_iter().any(|group| walk.wants(group)) {
        let managers = walk.members(root, "Managers");
        if walk.wants(System) {
            walk.report
                .metrics
                .extend(managers.iter().filter_map(|manager| health_metric(manager, "manager")));
        }
    }
}

fn collect_system(walk: &mut Walk, system: &Value, kind: &str) {
    walk.report.metrics.extend(health_metric(system, kind));
    let (Some(id), Some(power)) = (resource_path(system), text_field(system, "PowerState")) else { return };
    let power_on = u8::from(power != "Off" && power != "PoweringOff");
    let mut metric = metric_with_unit(system, "power_on", &Value::Null, "", id);
    // Set the value directly: a powered-off system is `StandbyOffline`, which would suppress it.
    metric.value = Some(power_on.into());
    metric.state = Status::from_resource(system).state;
    walk.report.metrics.push(metric);
}

fn collect_interfaces(walk: &mut Walk, system: &Value) {
    for interface in walk.members(system, "EthernetInterfaces") {
        walk.report.metrics.extend(health_metric(&interface, "network_interface"));
        let (Some(id), Some(link)) = (resource_path(&interface), text_field(&interface, "LinkStatus")) else {
            continue;
        };
        walk.report.metrics.push(metric_with_unit(
            &interface,
            "link_up",
            &Value::from(u8::from(link == "LinkUp")),
            "",
            id,
        ));
    }
}

fn collect_storage(walk: &mut Walk, system: &Value) {
    let subsystems = walk.members(system, "Storage");
    // The serial numbers of the controllers whose drives are listed here. HPE's `SmartStorage` may list them again.
    let mut reported_serials = BTreeSet::new();
    for storage in &subsystems {
        walk.report.metrics.extend(health_metric(storage, "storage"));
        let controllers = match array_items(&storage["StorageControllers"]) {
            [] => walk.members(storage, "Controllers"),
            inline => inline.to_vec(),
        };
        walk.report.metrics.extend(
            controllers.iter().filter_map(|controller| health_metric(controller, "storage_controller")),
        );

        let drives = walk.resolve(array_items(&storage["Drives"]));
        if !drives.is_empty() {
            reported_serials.extend(
                controllers
                    .iter()
                    .filter_map(|controller| text_field(controller, "SerialNumber"))
                    .map(str::to_owned),
            );
        }

        walk.report.metrics.extend(drive::metrics(&drives));
        let volumes = walk.members(storage, "Volumes");
        walk.report.metrics.extend(health_metrics(&volumes, "volume"));
    }

    let has_smart_storage = smart_storage::collect(walk, system, &reported_serials);
    if !has_smart_storage && subsystems.is_empty() {
        collect_simple_storage(walk, system);
    }
}

/// Collects drives from the `SimpleStorage` of older BMCs, where drives have no paths of their own.
fn collect_simple_storage(walk: &mut Walk, system: &Value) {
    for storage in walk.members(system, "SimpleStorage") {
        let parent_path = resource_path(&storage).unwrap_or_default().to_owned();
        for (index, device) in array_items(&storage["Devices"]).iter().enumerate() {
            let mut device = device.clone();
            if let Some(fields) = device.as_object_mut() {
                fields.insert("@odata.id".into(), format!("{parent_path}#/Devices/{index}").into());
            }
            walk.report.metrics.extend(health_metric(&device, "drive"));
        }
    }
}
