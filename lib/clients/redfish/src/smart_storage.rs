//! What hangs on HPE's own controllers. iLO 4 and 5 tell it below `Oem` (`SmartStorage`), and of
//! newer controllers in `Storage` too.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::chassis::part;
use crate::drive;
use crate::field::{list, number, text};
use crate::walk::Walk;

/// Reads the controllers of a system, but those whose serial numbers are known. Answers whether
/// there are any.
pub(crate) fn read(walk: &mut Walk, system: &Value, known: &BTreeSet<String>) -> bool {
    let mut all = Vec::new();
    for maker in ["Hpe", "Hp"] {
        if let Some(storage) = walk.linked(links(&system["Oem"][maker]), "SmartStorage") {
            all.extend(walk.members(links(&storage), "ArrayControllers"));
        }
    }
    for controller in &all {
        if text(controller, "SerialNumber").is_some_and(|serial| known.contains(serial)) {
            continue;
        }
        let name = text(controller, "Model").unwrap_or("Array controller").to_owned();
        walk.told.metrics.extend(part(&with(controller, json!({"Name": name})), "storage_controller"));
        for one in walk.members(links(controller), "PhysicalDrives") {
            drive::add_metrics(walk, &with(&one, as_standard(&one)));
        }
        for one in walk.members(links(controller), "LogicalDrives") {
            let name = text(&one, "LogicalDriveName")
                .map_or_else(|| called("Logical drive", &one, "Id"), str::to_owned);
            walk.told.metrics.extend(part(&with(&one, json!({"Name": name})), "volume"));
        }
    }
    !all.is_empty()
}

/// iLO 4 writes them small.
fn links(of: &Value) -> &Value {
    if of["Links"].is_null() { &of["links"] } else { &of["Links"] }
}

/// What a drive says, in the fields that standard ones have.
fn as_standard(drive: &Value) -> Value {
    let reasons = &drive["DiskDriveStatusReasons"];
    json!({
        "Name": called("Drive", drive, "Location"),
        "PredictedMediaLifeLeftPercent": number(&drive["SSDEnduranceUtilizationPercentage"]).map(|used| 100.0 - used),
        "FailurePredicted": reasons.is_array().then(|| list(reasons).iter().any(|reason| reason == "PredictiveFail")),
    })
}

/// All of them have one `Name`.
fn called(kind: &str, of: &Value, field: &str) -> String {
    format!("{kind} {}", text(of, field).unwrap_or_default()).trim_end().to_owned()
}

fn with(resource: &Value, fields: Value) -> Value {
    let mut resource = resource.clone();
    if let (Some(all), Value::Object(fields)) = (resource.as_object_mut(), fields) {
        all.extend(fields);
    }
    resource
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{Error, Group, Result, Source, Wanted};

    /// Resources by their paths.
    #[derive(Debug)]
    struct Machine(Value);

    impl Source for Machine {
        fn get(&self, path: &str) -> Result<Value> {
            let absent = || Error::new("absent", fault::FaultKind::Invalid, "not found");
            self.0.get(path.trim_end_matches('/')).cloned().ok_or_else(absent)
        }
    }

    const ROOT: &str = "/redfish/v1";

    /// A machine with a controller and two drives that HPE tells its own way, its links as `name` and `at` have them.
    fn machine(maker: &str, name: &str, at: &str, standard: &Value) -> Machine {
        let link = |path: &str| json!({at: format!("{ROOT}/{path}/")});
        let one = |path: &str| json!({"Members": [{"@odata.id": format!("{ROOT}/{path}/")}]});
        let ok = json!({"State": "Enabled", "Health": "OK"});
        let mut tree = json!({
            ROOT: {"Systems": link("s")},
            "/redfish/v1/s": one("s/1"),
            "/redfish/v1/s/1": {"Storage": standard, "Oem": {maker: {name: {"SmartStorage": link("smart")}}}},
            "/redfish/v1/smart": {name: {"ArrayControllers": link("arrays")}},
            "/redfish/v1/arrays": one("arrays/0"),
            "/redfish/v1/arrays/0": {"Model": "P440", "SerialNumber": "C1", "Status": ok,
                name: {"PhysicalDrives": link("drives"), "LogicalDrives": link("volumes")}},
            "/redfish/v1/drives": one("drives/4"),
            "/redfish/v1/drives/4": {"Name": "HpSmartStorageDiskDrive", "Location": "1I:1:2", "Status": ok,
                "DiskDriveStatusReasons": ["PredictiveFail"], "SSDEnduranceUtilizationPercentage": 3},
            "/redfish/v1/volumes": one("volumes/1"),
            "/redfish/v1/volumes/1": {"Name": "HpSmartStorageLogicalDrive", "Id": "1", "Status": {"Health": "Warning"}},
            "/redfish/v1/storage": one("storage/1"),
            "/redfish/v1/storage/1": {"StorageControllers": [{"SerialNumber": "C1"}], "Drives": [link("bay")]},
            "/redfish/v1/bay": {"Name": "Bay 2", "Status": ok},
        });
        for (path, resource) in tree.as_object_mut().unwrap() {
            resource["@odata.id"] = json!(format!("{path}/"));
        }
        Machine(tree)
    }

    fn told(machine: &Machine) -> Vec<(String, String, Option<f64>)> {
        let groups = [Group::Storage].into();
        let told =
            crate::read(machine, &Wanted { groups, expand: true, parallel: 1, known: BTreeMap::new() });
        assert!(told.missed.is_empty() && told.end.is_none());
        told.metrics.into_iter().map(|one| (one.name, one.labels["name"].clone(), one.value)).collect()
    }

    #[test]
    fn drives_of_older_controllers_are_told_as_others_are() {
        let wanted = [
            ("part_health", "P440", 0.0),
            ("part_health", "Drive 1I:1:2", 0.0),
            ("drive_life_left_percent", "Drive 1I:1:2", 97.0),
            ("drive_failure_predicted", "Drive 1I:1:2", 1.0),
            ("part_health", "Logical drive 1", 1.0),
        ];
        let wanted = wanted.map(|(name, of, value)| (name.to_owned(), of.to_owned(), Some(value)));
        assert_eq!(told(&machine("Hpe", "Links", "@odata.id", &Value::Null)), wanted);
        assert_eq!(told(&machine("Hp", "links", "href", &Value::Null)), wanted);
    }

    #[test]
    fn what_the_standard_tells_of_too_is_told_once() {
        let both = machine("Hpe", "Links", "@odata.id", &json!({"@odata.id": "/redfish/v1/storage"}));
        let names: Vec<_> = told(&both).into_iter().map(|(_, name, _)| name).collect();
        assert_eq!(names, ["Bay 2"]);
    }
}
