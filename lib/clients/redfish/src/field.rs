//! Lenient readers for Redfish fields, which tolerate the quirks of real BMCs.

use monitoring_records::Health;
use serde_json::Value;

/// Returns a trimmed string field, or `None` if it is missing or blank.
pub(crate) fn text_field<'a>(resource: &'a Value, name: &str) -> Option<&'a str> {
    resource[name].as_str().map(str::trim).filter(|text| !text.is_empty())
}

/// Returns a finite number. Some BMCs write numbers as strings.
pub(crate) fn parse_number(value: &Value) -> Option<f64> {
    let number = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
    number.filter(|number| number.is_finite())
}

/// Returns the path of a resource or link, without a trailing slash. Returns `None` unless it is an absolute
/// path on the same BMC.
pub(crate) fn resource_path(resource: &Value) -> Option<&str> {
    let path = resource["@odata.id"].as_str().or_else(|| resource["href"].as_str())?;
    local_path(path)
}

/// Returns a path without its trailing slash; `None` unless it is an absolute path on the same BMC.
pub(crate) fn local_path(path: &str) -> Option<&str> {
    let path = path.trim_end_matches('/');
    if path.starts_with('/') && !path.starts_with("//") { Some(path) } else { None }
}

/// Whether the value is only a link, rather than an embedded resource.
pub(crate) fn is_link(value: &Value) -> bool {
    let fields = value.as_object();
    fields.is_some_and(|fields| fields.keys().all(|name| name.starts_with('@') || name == "href"))
}

/// Returns the last segment of a path, such as the ID of a chassis.
pub(crate) fn last_segment(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the items of an array, or an empty slice for any other value.
pub(crate) fn array_items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Converts names such as `PowerSupply` and `CPUSubsystem` to `power_supply` and `cpu_subsystem`.
pub(crate) fn snake_case(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let mut out = String::new();
    for (index, &letter) in letters.iter().enumerate() {
        if !letter.is_alphanumeric() {
            if !out.ends_with('_') && !out.is_empty() {
                out.push('_');
            }
            continue;
        }

        let previous_letter = index.checked_sub(1).map(|index| letters[index]);
        let starts_word = letter.is_uppercase()
            && previous_letter.is_some_and(|previous_letter| {
                let next_is_lower = letters.get(index + 1).is_some_and(|next| next.is_lowercase());
                previous_letter.is_lowercase()
                    || previous_letter.is_numeric()
                    || previous_letter.is_uppercase() && next_is_lower
            });
        if starts_word && !out.ends_with('_') {
            out.push('_');
        }

        out.extend(letter.to_lowercase());
    }

    out.trim_end_matches('_').to_owned()
}

/// The state and health from a resource's `Status`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) state: Option<String>,
    pub(crate) health: Option<Health>,
}

impl Status {
    pub(crate) fn from_resource(resource: &Value) -> Self {
        let status = &resource["Status"];
        // Use the worse of the resource's own health and the rollup of its subcomponents.
        let health = ["Health", "HealthRollup", "HealthRollUp"].iter().map(|name| &status[name]);

        // A leak detector has its finding in a field of its own.
        let health = health.chain([&resource["DetectorState"]]).filter_map(parse_status_health);
        // Dell lists sensors for hardware that is not installed, with a null state and no value.
        let unknown_state = || {
            if status.get("State").is_some_and(Value::is_null) { Some("unknown".to_owned()) } else { None }
        };
        Self {
            state: text_field(status, "State").map(snake_case).or_else(unknown_state),
            health: health.max(),
        }
    }

    /// Whether the component is present and online, so that its readings are meaningful.
    pub(crate) fn is_active(&self) -> bool {
        !matches!(
            self.state.as_deref(),
            Some("absent" | "disabled" | "unavailable_offline" | "standby_offline")
        )
    }
}

pub(crate) fn parse_health(value: &Value) -> Option<Health> {
    Health::from_word(value.as_str()?)
}

/// Parses a component's health. A word outside the standard is a warning, unless it means "no health".
fn parse_status_health(value: &Value) -> Option<Health> {
    const NO_HEALTH: [&str; 12] = [
        "",
        "na",
        "none",
        "null",
        "unknown",
        "other",
        "absent",
        "notpresent",
        "unavailable",
        "notavailable",
        "disabled",
        "informational",
    ];

    let letters: String = value.as_str()?.chars().filter(char::is_ascii_alphabetic).collect();
    parse_health(value).or_else(|| {
        if NO_HEALTH.contains(&&*letters.to_ascii_lowercase()) { None } else { Some(Health::Warning) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn converts_names_to_snake_case() {
        for (name, expected) in [
            ("PowerSupply", "power_supply"),
            ("CPUSubsystem", "cpu_subsystem"),
            ("UnavailableOffline", "unavailable_offline"),
            ("CPU", "cpu"),
            ("DIMM 3 Temp.", "dimm_3_temp"),
        ] {
            assert_eq!(snake_case(name), expected);
        }
    }

    #[test]
    fn status_takes_the_worse_of_health_and_rollup() {
        let resource = json!({"Status": {"State": "Enabled", "Health": "OK", "HealthRollup": "Critical"}});
        let status = Status::from_resource(&resource);
        assert!(status.is_active() && status.health == Some(Health::Critical));
        assert!(!Status::from_resource(&json!({"Status": {"State": "Absent"}})).is_active());
        assert!(
            Status::from_resource(&json!({})).is_active(),
            "a resource without a status counts as active"
        );

        assert_eq!(
            Status::from_resource(&json!({"Status": {"State": null}})).state.as_deref(),
            Some("unknown")
        );
    }

    #[test]
    fn ignores_links_to_other_hosts() {
        assert_eq!(resource_path(&json!({"@odata.id": "/redfish/v1/Chassis/"})), Some("/redfish/v1/Chassis"));
        for link in ["https://other/redfish", "//other/redfish", "Chassis"] {
            assert_eq!(resource_path(&json!({"@odata.id": link})), None);
        }
    }
}
