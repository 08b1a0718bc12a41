//! Follows the links that no collector has followed, and adds what no collector has reported.

use std::collections::{BTreeMap, BTreeSet};

use fault::FaultKind;
use monitoring_records::{Health, Metric, PART_HEALTH, PART_INFO};

use crate::discovery::{LinkKind, group_of};
use crate::error::{Error, is_fatal};
use crate::field::last_segment;
use crate::walk::{Group, Walk};

/// Limits the resources of one walk, so that a BMC that invents links cannot keep it going.
const MAX_RESOURCES: usize = 50_000;
/// The number of resources that are fetched before they are searched and dropped.
const BATCH_SIZE: usize = 64;

pub(crate) fn collect(walk: &mut Walk) {
    let had_failed = walk.report.fatal_error.is_some();
    // A licence that is missing for good must not make every scrape incomplete.
    walk.notes_denials = true;
    follow_links(walk);
    walk.notes_denials = false;

    if let Some(error) =
        walk.report.fatal_error.as_mut().filter(|error| !had_failed && error.code == "deadline")
    {
        error.hint = Some("raise --timeout or --parallel, or leave `devices` out of --groups".to_owned());
    }
    add_unreported(walk);
}

fn follow_links(walk: &mut Walk) {
    while walk.report.fatal_error.is_none() {
        let mut links = walk.discovery.take_links();
        links.retain(|path, _| walk.wants(group_of(path)) && !walk.discovery.is_visited(path));
        let Some(first_path) = links.keys().next() else { return };
        if walk.discovery.visited_count() + links.len() > MAX_RESOURCES {
            return walk.record_missed(
                first_path,
                "too-big",
                &format!("it has more than {MAX_RESOURCES} resources"),
            );
        }

        // Collections come first, since their expansion may include the other resources.
        let (collections, resources): (Vec<_>, Vec<_>) = links.into_iter().partition(|(path, kind)| {
            *kind == LinkKind::Child && (last_segment(path).ends_with('s') || path.ends_with("Inventory"))
        });
        for (path, _) in collections {
            if !walk.discovery.is_visited(&path) {
                walk.get_expanded(&path, 1);
            }
        }

        for batch in resources.chunks(BATCH_SIZE) {
            fetch_batch(walk, batch);
        }
    }
}

fn fetch_batch(walk: &mut Walk, links: &[(String, LinkKind)]) {
    let is_due = |path: &str| walk.report.fatal_error.is_none() && !walk.discovery.is_visited(path);
    let links: Vec<_> = links.iter().filter(|(path, _)| is_due(path)).collect();
    let paths: Vec<_> = links.iter().map(|(path, _)| path.as_str()).collect();
    let is_refusal = |error: &Error| error.kind == FaultKind::Invalid && !is_fatal(error);

    for ((path, kind), result) in links.iter().zip(walk.get_all(&paths)) {
        match kind {
            LinkKind::Optional if result.as_ref().is_err_and(is_refusal) => walk.discovery.mark_visited(path),
            LinkKind::Member => drop(walk.record_listed(path, result)),
            _ => drop(walk.record_result(path, result)),
        }
    }
}

/// Returns the ID of the chassis that a resource belongs to.
fn chassis_of(id: &str) -> Option<&str> {
    id.strip_prefix("/redfish/v1/Chassis/")?.split(['/', '#']).next()
}

/// Identifies a component across the legacy and the current schemas, which give it different IDs.
fn twin_key(metric: &Metric) -> Option<(String, Group, String)> {
    let id = metric.labels.get("id")?;
    let is_redundancy = metric.labels.get("part").is_some_and(|kind| kind == "redundancy");
    let (group, name) = if is_redundancy {
        (group_of(id), "")
    } else {
        (Group::Devices, metric.labels.get("name")?.as_str())
    };
    Some((chassis_of(id)?.to_owned(), group, name.to_owned()))
}

fn is_legacy(id: &str) -> bool {
    ["/Thermal#", "/Power#", "/Thermal/#", "/Power/#"].iter().any(|resource| id.contains(resource))
}

fn is_wanted(walk: &Walk, metric: &Metric) -> bool {
    walk.wants(match metric.name.as_str() {
        PART_INFO => Group::Inventory,
        name if name == PART_HEALTH || name.starts_with("drive_") => group_of(&metric.labels["id"]),
        "temperature_celsius" | "humidity_percent" | "fan_speed_percent" => Group::Thermal,
        _ => Group::Power,
    })
}

/// Adds the discovered metrics that the report does not cover yet. Those of the current schemas go first, so that
/// they are preferred to their legacy twins.
fn add_unreported(walk: &mut Walk) {
    let mut candidates: Vec<_> = std::mem::take(&mut walk.discovery.candidates).into_values().collect();
    candidates.retain(|metric| is_wanted(walk, metric));
    candidates.sort_by_key(|metric| is_legacy(&metric.labels["id"]));

    let mut reported = ReportedIndex::default();
    for metric in &walk.report.metrics {
        reported.insert(metric);
    }

    for mut metric in candidates {
        let id = &metric.labels["id"];
        let is_duplicate = walk.discovery.duplicate_subtrees.iter().any(|path| id.starts_with(path));
        if reported.covers(&metric) || is_duplicate && metric.verdict() <= Some(Health::Ok) {
            continue;
        }
        if let Some(chassis) = chassis_of(id).map(str::to_owned) {
            metric.labels.insert("chassis".to_owned(), chassis);
        }
        reported.insert(&metric);
        walk.report.metrics.push(metric);
    }
}

/// Identifies a component that both a legacy and a current schema describe: its chassis, a group and its name.
/// A redundancy set is identified by its group alone, and any other component by its name alone.
type TwinKey = (String, Group, String);

/// The metrics that are in the report.
#[derive(Default)]
struct ReportedIndex {
    names_and_ids: BTreeSet<(String, String)>,
    verdict_by_id: BTreeMap<String, Option<Health>>,
    /// The worst verdict of each component, by whether it comes from a legacy schema.
    verdict_by_twin: BTreeMap<(bool, TwinKey), Option<Health>>,
}

impl ReportedIndex {
    fn insert(&mut self, metric: &Metric) {
        let id = &metric.labels["id"];
        self.names_and_ids.insert((metric.name.clone(), id.clone()));
        if metric.name == PART_INFO {
            return;
        }

        let by_id = self.verdict_by_id.entry(id.clone()).or_default();
        *by_id = metric.verdict().max(*by_id);
        if let Some(key) = twin_key(metric) {
            let by_twin = self.verdict_by_twin.entry((is_legacy(id), key)).or_default();
            *by_twin = metric.verdict().max(*by_twin);
        }
    }

    /// Whether a candidate adds nothing: it is reported, also in another schema, with a verdict that is no better.
    fn covers(&self, metric: &Metric) -> bool {
        let id = &metric.labels["id"];
        if metric.name != PART_HEALTH {
            return self.names_and_ids.contains(&(metric.name.clone(), id.clone()));
        }
        let twin = twin_key(metric).and_then(|key| self.verdict_by_twin.get(&(!is_legacy(id), key)));
        self.verdict_by_id.get(id).into_iter().chain(twin).any(|verdict| *verdict >= metric.verdict())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{CollectOptions, Report, Result, Source};

    /// Serves resources by their path below `/redfish/v1`.
    #[derive(Debug)]
    struct Tree(Value);

    impl Source for Tree {
        fn get(&self, path: &str) -> Result<Value> {
            let resource = self.0.get(path.trim_start_matches("/redfish/v1").trim_end_matches('/'));
            resource.cloned().ok_or_else(|| Error::new("absent", FaultKind::Invalid, "not found"))
        }
    }

    fn link(path: &str) -> Value {
        json!({"@odata.id": format!("/redfish/v1{path}")})
    }

    /// Builds a liquid-cooled server with both the legacy and the current schemas, and a vendor's extension.
    fn server() -> Value {
        let ok = json!({"State": "Enabled", "Health": "OK"});
        let members = |path: &str| json!({"Members": [link(path)]});
        json!({
            "": {"Chassis": link("/Chassis"), "Systems": link("/Systems"), "EventService": link("/EventService")},
            "/EventService": {"Status": ok},
            "/Chassis": members("/Chassis/1"),
            "/Chassis/1": {"Status": ok, "Sensors": link("/Chassis/1/Sensors"), "Thermal": link("/Chassis/1/Thermal"),
                "ThermalSubsystem": link("/Chassis/1/ThermalSubsystem"), "SerialNumber": "S1",
                "NetworkAdapters": link("/Chassis/1/NetworkAdapters"), "EnvironmentMetrics": link("/Chassis/1/EnvironmentMetrics"),
                "Oem": {"Acme": {"Battery": [{"Status": ok}], "Links": {"Pump": link("/Chassis/1/Pump")}}}},
            "/Chassis/1/EnvironmentMetrics": {"PowerWatts": {"Reading": 374}},
            "/Chassis/1/Pump": {"Status": ok},
            "/Chassis/1/Sensors": members("/Chassis/1/Sensors/0"),
            "/Chassis/1/Sensors/0": {"Name": "Inlet", "Reading": 21, "Status": ok},
            "/Chassis/1/Thermal": {"Temperatures": [{"Name": "Inlet", "ReadingCelsius": 21, "Status": ok}],
                "Fans": [{"Name": "Fan", "Reading": 5400, "Status": ok}], "Redundancy": [{"Status": ok}]},
            "/Chassis/1/ThermalSubsystem": {"FanRedundancy": [{"Status": ok}], "LeakDetection": link("/Chassis/1/ThermalSubsystem/Leak")},
            "/Chassis/1/ThermalSubsystem/Leak": {"Status": ok, "LeakDetectorGroups": [{"Status": ok}]},
            "/Chassis/1/NetworkAdapters": members("/Chassis/1/NetworkAdapters/0"),
            "/Chassis/1/NetworkAdapters/0": {"Status": ok, "Ports": link("/Chassis/1/NetworkAdapters/0/Ports")},
            "/Chassis/1/NetworkAdapters/0/Ports": members("/Chassis/1/NetworkAdapters/0/Ports/1"),
            "/Chassis/1/NetworkAdapters/0/Ports/1": {"Status": ok, "SFP": {"Status": ok}},
            "/Systems": members("/Systems/1"),
            "/Systems/1": {"Status": ok, "TrustedModules": [{"Status": ok}], "Storage": link("/Systems/1/Storage")},
            "/Systems/1/Storage": members("/Systems/1/Storage/0"),
            "/Systems/1/Storage/0": {"Drives": [link("/Chassis/1/Drives/0")], "StorageControllers": [{"Status": ok}]},
            "/Chassis/1/Drives/0": {"Status": ok, "MediaType": "HDD", "PredictedMediaLifeLeftPercent": 0},
        })
    }

    fn scrape(tree: Value) -> Report {
        let groups = Group::ALL.map(|(_, group)| group).into();
        crate::collect(
            &Tree(tree),
            &CollectOptions { groups, expand: false, concurrency: 1, seen_entries: BTreeMap::new() },
        )
    }

    fn has_fault(report: &Report) -> bool {
        report.metrics.iter().any(|metric| metric.verdict() > Some(Health::Ok))
    }

    #[test]
    fn every_single_fault_in_the_tree_is_reported() {
        assert!(!has_fault(&scrape(server())));
        let text = server().to_string();
        for (index, _) in text.match_indices("\"OK\"") {
            for health in ["Warning", "Critical", "Overheated"] {
                let faulty_text = format!("{}\"{health}\"{}", &text[..index], &text[index + 4..]);
                assert!(
                    has_fault(&scrape(serde_json::from_str(&faulty_text).unwrap())),
                    "{}",
                    &text[..index]
                );
            }
        }
    }

    #[test]
    fn readings_are_reported_once_and_in_their_unit() {
        let report = scrape(server());
        let readings = report.metrics.iter().filter(|metric| metric.name != PART_HEALTH);
        let readings: BTreeMap<_, _> = readings.map(|metric| (metric.name.as_str(), metric.value)).collect();
        let expected = [
            ("drive_life_left_percent", None),
            ("fan_speed_rpm", Some(5400.0)),
            ("part_info", Some(1.0)),
            ("power_watts", Some(374.0)),
            ("temperature_celsius", Some(21.0)),
        ];
        assert_eq!(readings, expected.into());
        assert_eq!(report.metrics.iter().filter(|metric| metric.labels["name"] == "Inlet").count(), 1);
    }

    #[test]
    fn a_missing_member_is_reported_but_a_missing_option_is_not() {
        for (path, expected_count) in
            [("/Chassis/1/Drives/0", 1), ("/Chassis/1/NetworkAdapters/0/Ports/1", 1), ("/Chassis/1/Pump", 0)]
        {
            let mut tree = server();
            tree.as_object_mut().unwrap().shift_remove(path);
            assert_eq!(scrape(tree).missed.len(), expected_count, "{path}");
        }
    }

    #[test]
    fn a_missing_licence_is_a_note_but_another_error_is_missed() {
        for (message, expected) in [("iLO.2.LicenseKeyRequired", (1, 0)), ("Base.1.InternalError", (0, 1))] {
            let mut tree = server();
            tree["/Chassis/1/NetworkAdapters/0"] =
                json!({"error": {"@Message.ExtendedInfo": [{"MessageId": message}]}});
            let report = scrape(tree);
            assert_eq!((report.notes.len(), report.missed.len()), expected, "{message}");
        }
    }
}
