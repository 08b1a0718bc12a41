//! How the parts of systems and their managers are.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::chassis::part;
use crate::field::{list, path, text};
use crate::sensor::metric_with_unit;
use crate::walk::{Group, Walk};
use crate::{drive, smart_storage};

pub(crate) fn read(walk: &mut Walk, root: &Value) {
    use Group::{Memory, Network, Processors, Storage, System};
    if [System, Storage, Memory, Processors, Network].into_iter().any(|group| walk.wants(group)) {
        for system in walk.members(root, "Systems") {
            if walk.wants(System) {
                whole(walk, &system, "system");
            }
            for (group, name, kind) in [(Memory, "Memory", "memory"), (Processors, "Processors", "processor")]
            {
                if walk.wants(group) {
                    let found = walk.members(&system, name);
                    walk.told.metrics.extend(found.iter().filter_map(|one| part(one, kind)));
                }
            }
            if walk.wants(Network) {
                interfaces(walk, &system);
            }
            if walk.wants(Storage) {
                storage(walk, &system);
            }
        }
    }
    if walk.wants(System) {
        for manager in walk.members(root, "Managers") {
            walk.told.metrics.extend(part(&manager, "manager"));
        }
    }
}

fn whole(walk: &mut Walk, system: &Value, kind: &str) {
    walk.told.metrics.extend(part(system, kind));
    let (Some(id), Some(power)) = (path(system), text(system, "PowerState")) else { return };
    let on = u8::from(power != "Off" && power != "PoweringOff");
    let mut metric = metric_with_unit(system, "power_on", &Value::Null, "", id);
    // What is off is `StandbyOffline` too, which leaves other numbers without a meaning.
    metric.value = Some(on.into());
    walk.told.metrics.push(metric);
}

fn interfaces(walk: &mut Walk, system: &Value) {
    for one in walk.members(system, "EthernetInterfaces") {
        walk.told.metrics.extend(part(&one, "network_interface"));
        let (Some(id), Some(link)) = (path(&one), text(&one, "LinkStatus")) else { continue };
        walk.told.metrics.push(metric_with_unit(
            &one,
            "link_up",
            &Value::from(u8::from(link == "LinkUp")),
            "",
            id,
        ));
    }
}

fn storage(walk: &mut Walk, system: &Value) {
    let all = walk.members(system, "Storage");
    let mut known = BTreeSet::new();
    for storage in &all {
        walk.told.metrics.extend(part(storage, "storage"));
        let controllers = match list(&storage["StorageControllers"]) {
            [] => walk.members(storage, "Controllers"),
            inline => inline.to_vec(),
        };
        walk.told.metrics.extend(controllers.iter().filter_map(|one| part(one, "storage_controller")));
        let drives = walk.resolve(list(&storage["Drives"]));
        if !drives.is_empty() {
            known.extend(controllers.iter().filter_map(|one| text(one, "SerialNumber")).map(str::to_owned));
        }
        drives.iter().for_each(|one| drive::add_metrics(walk, one));
        let volumes = walk.members(storage, "Volumes");
        walk.told.metrics.extend(volumes.iter().filter_map(|one| part(one, "volume")));
    }
    if !smart_storage::read(walk, system, &known) && all.is_empty() {
        simple_storage(walk, system);
    }
}

/// Older machines list their drives without paths.
fn simple_storage(walk: &mut Walk, system: &Value) {
    for storage in walk.members(system, "SimpleStorage") {
        let above = path(&storage).unwrap_or_default().to_owned();
        for (at, device) in list(&storage["Devices"]).iter().enumerate() {
            let mut device = device.clone();
            if let Some(fields) = device.as_object_mut() {
                fields.insert("@odata.id".into(), format!("{above}#/Devices/{at}").into());
            }
            walk.told.metrics.extend(part(&device, "drive"));
        }
    }
}
