//! Reads the verdicts that vendors keep in their extensions, outside of a standard `Status`.

use serde_json::{Map, Value, json};

use crate::field::parse_health;

/// The fields with a verdict on their own object: Dell's, iLO 4's and Lenovo's.
const VERDICT_FIELDS: [&str; 3] = ["PrimaryStatus", "Condition", "OperationalStatus"];

/// Returns a standard `Status` for an object of an `Oem` section that has only a vendor's verdict.
pub(crate) fn standard_status(fields: &Map<String, Value>, id: &str, field: &str) -> Option<Value> {
    if !id.contains("/Oem/") || fields.contains_key("Status") {
        return None;
    }
    if fields.get("Present").is_some_and(|present| present == "No") {
        return None;
    }

    // Such as `CacheModuleStatus: {Health: …}`.
    let health = if field.ends_with("Status") { fields.get("Health") } else { None };
    let verdict = VERDICT_FIELDS.iter().filter_map(|name| fields.get(*name)).chain(health);
    verdict
        .max_by_key(|verdict| parse_health(verdict))
        .filter(|verdict| parse_health(verdict).is_some())
        .map(|verdict| json!({"Health": verdict}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_verdict_on_an_installed_part_counts() {
        for (object, field, health) in [
            (json!({"Present": "Yes", "Condition": "Failed"}), "Battery", json!("Failed")),
            (json!({"Present": "No", "Condition": "Failed"}), "Battery", Value::Null),
            (json!({"PrimaryStatus": "Degraded"}), "DellControllerBattery", json!("Degraded")),
            (json!({"PrimaryStatus": "Unknown"}), "DellControllerBattery", Value::Null),
            (json!({"Health": "Warning"}), "CacheModuleStatus", json!("Warning")),
            (json!({"Health": "Warning"}), "Settings", Value::Null),
        ] {
            let status = standard_status(object.as_object().unwrap(), "/s#/Oem/V/x", field);
            assert_eq!(status.unwrap_or_default()["Health"], health, "{object}");
        }
    }
}
