//! Collects HPE array controllers and their drives. iLO 4 and 5 report them under `Oem` (`SmartStorage`), and
//! newer controllers also under `Storage`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::chassis::health_metric;
use crate::drive;
use crate::field::{array_items, parse_number, resource_path, text_field};
use crate::walk::Walk;

/// Collects a system's array controllers, except those in `reported_serials`. Returns whether the system has
/// any.
pub(crate) fn collect(walk: &mut Walk, system: &Value, reported_serials: &BTreeSet<String>) -> bool {
    let mut controllers = Vec::new();
    for vendor in ["Hpe", "Hp"] {
        if let Some(storage) = walk.follow(links(&system["Oem"][vendor]), "SmartStorage") {
            controllers.extend(walk.members(links(&storage), "ArrayControllers"));
        }
    }

    for controller in &controllers {
        if text_field(controller, "SerialNumber").is_some_and(|serial| reported_serials.contains(serial)) {
            let parts =
                [controller, &links(controller)["PhysicalDrives"], &links(controller)["LogicalDrives"]];
            walk.discovery
                .duplicate_subtrees
                .extend(parts.into_iter().filter_map(resource_path).map(str::to_owned));
            continue;
        }

        let name = text_field(controller, "Model").unwrap_or("Array controller").to_owned();
        walk.report
            .metrics
            .extend(health_metric(&with_fields(controller, json!({"Name": name})), "storage_controller"));

        let drives = walk.members(links(controller), "PhysicalDrives");
        let drives: Vec<_> =
            drives.iter().map(|drive| with_fields(drive, standard_drive_fields(drive))).collect();
        walk.report.metrics.extend(drive::metrics(&drives));

        for logical_drive in walk.members(links(controller), "LogicalDrives") {
            let name = text_field(&logical_drive, "LogicalDriveName")
                .map_or_else(|| display_name("Logical drive", &logical_drive, "Id"), str::to_owned);
            walk.report
                .metrics
                .extend(health_metric(&with_fields(&logical_drive, json!({"Name": name})), "volume"));
        }
    }

    !controllers.is_empty()
}

/// Returns a resource's `Links`, which iLO 4 spells `links`.
fn links(resource: &Value) -> &Value {
    if resource["Links"].is_null() { &resource["links"] } else { &resource["Links"] }
}

/// Translates HPE's drive fields to those of the standard `Drive` schema.
fn standard_drive_fields(drive: &Value) -> Value {
    let reasons = &drive["DiskDriveStatusReasons"];
    json!({
        "Name": display_name("Drive", drive, "Location"),
        "PredictedMediaLifeLeftPercent": parse_number(&drive["SSDEnduranceUtilizationPercentage"]).map(|used| 100.0 - used),
        "FailurePredicted": reasons.is_array().then(|| array_items(reasons).iter().any(|reason| reason == "PredictiveFail")),
    })
}

/// Builds a name from `kind` and a field, because HPE gives all drives the same `Name`.
fn display_name(kind: &str, resource: &Value, field: &str) -> String {
    format!("{kind} {}", text_field(resource, field).unwrap_or_default()).trim_end().to_owned()
}

fn with_fields(resource: &Value, fields: Value) -> Value {
    let mut resource = resource.clone();
    if let (Some(object), Value::Object(fields)) = (resource.as_object_mut(), fields) {
        object.extend(fields);
    }
    resource
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{CollectOptions, Error, Group, Result, Source};

    /// A source that serves resources from a JSON object keyed by path.
    #[derive(Debug)]
    struct MockBmc(Value);

    impl Source for MockBmc {
        fn get(&self, path: &str) -> Result<Value> {
            let absent_error = || Error::new("absent", fault::FaultKind::Invalid, "not found");
            self.0.get(path.trim_end_matches('/')).cloned().ok_or_else(absent_error)
        }
    }

    const SERVICE_ROOT: &str = "/redfish/v1";

    /// Builds a BMC with one controller and two drives in HPE's schema. `links_key` and `href_key` give the
    /// spelling of its links.
    fn mock_bmc(vendor: &str, links_key: &str, href_key: &str, standard_storage: &Value) -> MockBmc {
        let link = |path: &str| json!({href_key: format!("{SERVICE_ROOT}/{path}/")});
        let collection = |path: &str| json!({"Members": [{"@odata.id": format!("{SERVICE_ROOT}/{path}/")}]});
        let ok_status = json!({"State": "Enabled", "Health": "OK"});
        let mut tree = json!({
            SERVICE_ROOT: {"Systems": link("s")},
            "/redfish/v1/s": collection("s/1"),
            "/redfish/v1/s/1": {"Storage": standard_storage, "Oem": {vendor: {links_key: {"SmartStorage": link("smart")}}}},
            "/redfish/v1/smart": {links_key: {"ArrayControllers": link("arrays")}},
            "/redfish/v1/arrays": collection("arrays/0"),
            "/redfish/v1/arrays/0": {"Model": "P440", "SerialNumber": "C1", "Status": ok_status,
                links_key: {"PhysicalDrives": link("drives"), "LogicalDrives": link("volumes")}},
            "/redfish/v1/drives": collection("drives/4"),
            "/redfish/v1/drives/4": {"Name": "HpSmartStorageDiskDrive", "Location": "1I:1:2", "Status": ok_status,
                "DiskDriveStatusReasons": ["PredictiveFail"], "SSDEnduranceUtilizationPercentage": 3},
            "/redfish/v1/volumes": collection("volumes/1"),
            "/redfish/v1/volumes/1": {"Name": "HpSmartStorageLogicalDrive", "Id": "1", "Status": {"Health": "Warning"}},
            "/redfish/v1/storage": collection("storage/1"),
            "/redfish/v1/storage/1": {"StorageControllers": [{"SerialNumber": "C1"}], "Drives": [link("bay")]},
            "/redfish/v1/bay": {"Name": "Bay 2", "Status": ok_status},
        });
        for (path, resource) in tree.as_object_mut().unwrap() {
            resource["@odata.id"] = json!(format!("{path}/"));
        }

        MockBmc(tree)
    }

    fn storage_metrics(bmc: &MockBmc) -> Vec<(String, String, Option<f64>)> {
        let groups = [Group::Storage].into();
        let report = crate::collect(
            bmc,
            &CollectOptions { groups, expand: true, concurrency: 1, seen_entries: BTreeMap::new() },
        );
        assert!(report.missed.is_empty() && report.fatal_error.is_none());
        report
            .metrics
            .into_iter()
            .map(|metric| (metric.name, metric.labels["name"].clone(), metric.value))
            .collect()
    }

    #[test]
    fn reports_smart_storage_drives_like_standard_ones() {
        let expected = [
            ("part_health", "P440", 0.0),
            ("part_health", "Drive 1I:1:2", 0.0),
            ("drive_life_left_percent", "Drive 1I:1:2", 97.0),
            ("drive_failure_predicted", "Drive 1I:1:2", 1.0),
            ("part_health", "Logical drive 1", 1.0),
        ];
        let expected = expected.map(|(name, label, value)| (name.to_owned(), label.to_owned(), Some(value)));
        assert_eq!(storage_metrics(&mock_bmc("Hpe", "Links", "@odata.id", &Value::Null)), expected);
        assert_eq!(storage_metrics(&mock_bmc("Hp", "links", "href", &Value::Null)), expected);
    }

    #[test]
    fn reports_a_controller_in_both_schemas_once() {
        let bmc_with_both_schemas =
            mock_bmc("Hpe", "Links", "@odata.id", &json!({"@odata.id": "/redfish/v1/storage"}));
        let names: Vec<_> =
            storage_metrics(&bmc_with_both_schemas).into_iter().map(|(_, name, _)| name).collect();
        assert_eq!(names, ["Bay 2"]);
    }
}
