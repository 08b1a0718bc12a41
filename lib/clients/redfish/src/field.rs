//! Fields as machines really write them.

use monitoring_records::Health;
use serde_json::Value;

/// A text that says something.
pub(crate) fn text<'a>(of: &'a Value, name: &str) -> Option<&'a str> {
    of[name].as_str().map(str::trim).filter(|text| !text.is_empty())
}

/// A number; some machines write it as a text.
pub(crate) fn number(of: &Value) -> Option<f64> {
    let number = of.as_f64().or_else(|| of.as_str()?.trim().parse().ok());
    number.filter(|number| number.is_finite())
}

/// Where a resource, or a link to one, points; without the slash some machines end it with.
pub(crate) fn path(of: &Value) -> Option<&str> {
    let path = of["@odata.id"].as_str().or_else(|| of["href"].as_str())?;
    let path = path.trim_end_matches('/');
    (path.starts_with('/') && !path.starts_with("//")).then_some(path)
}

/// Whether this only says where something is.
pub(crate) fn is_link(value: &Value) -> bool {
    let fields = value.as_object();
    fields.is_some_and(|fields| fields.keys().all(|name| name.starts_with('@') || name == "href"))
}

/// The last part of a path: what tells a chassis from others.
pub(crate) fn last(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The items of a list; none if it is something else.
pub(crate) fn list(of: &Value) -> &[Value] {
    of.as_array().map_or(&[], Vec::as_slice)
}

/// `PowerSupply` and `CPUSubsystem` as `power_supply` and `cpu_subsystem`.
pub(crate) fn word(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let mut word = String::new();
    for (at, &letter) in letters.iter().enumerate() {
        if !letter.is_alphanumeric() {
            if !word.ends_with('_') && !word.is_empty() {
                word.push('_');
            }
            continue;
        }
        let before = at.checked_sub(1).map(|at| letters[at]);
        let begins = letter.is_uppercase()
            && before.is_some_and(|before| {
                let next_is_lower = letters.get(at + 1).is_some_and(|next| next.is_lowercase());
                before.is_lowercase() || before.is_numeric() || before.is_uppercase() && next_is_lower
            });
        if begins && !word.ends_with('_') {
            word.push('_');
        }
        word.extend(letter.to_lowercase());
    }
    word.trim_end_matches('_').to_owned()
}

/// How something is, by its `Status`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) state: Option<String>,
    pub(crate) health: Option<Health>,
}

impl Status {
    pub(crate) fn of(resource: &Value) -> Self {
        let status = &resource["Status"];
        // What stands for the parts below counts where it is worse.
        let health =
            ["Health", "HealthRollup", "HealthRollUp"].iter().filter_map(|name| health(&status[name]));
        // Dell lists sensors of what a machine lacks with neither state nor value.
        let unknown = || status.get("State").is_some_and(Value::is_null).then(|| "unknown".to_owned());
        Self { state: text(status, "State").map(word).or_else(unknown), health: health.max() }
    }

    /// Whether a number that stands there means something.
    pub(crate) fn measures(&self) -> bool {
        !matches!(
            self.state.as_deref(),
            Some("absent" | "disabled" | "unavailable_offline" | "standby_offline")
        )
    }
}

pub(crate) fn health(value: &Value) -> Option<Health> {
    match value.as_str()?.to_ascii_lowercase().as_str() {
        "ok" => Some(Health::Ok),
        "warning" => Some(Health::Warning),
        "critical" => Some(Health::Critical),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn words_are_made_of_names() {
        for (name, want) in [
            ("PowerSupply", "power_supply"),
            ("CPUSubsystem", "cpu_subsystem"),
            ("UnavailableOffline", "unavailable_offline"),
            ("CPU", "cpu"),
            ("DIMM 3 Temp.", "dimm_3_temp"),
        ] {
            assert_eq!(word(name), want);
        }
    }

    #[test]
    fn the_worse_of_a_part_and_of_those_below_it_counts() {
        let of = json!({"Status": {"State": "Enabled", "Health": "OK", "HealthRollup": "Critical"}});
        let status = Status::of(&of);
        assert!(status.measures() && status.health == Some(Health::Critical));
        assert!(!Status::of(&json!({"Status": {"State": "Absent"}})).measures());
        assert!(Status::of(&json!({})).measures(), "who says nothing of it is there");
        assert_eq!(Status::of(&json!({"Status": {"State": null}})).state.as_deref(), Some("unknown"));
    }

    #[test]
    fn a_link_leads_nowhere_else() {
        assert_eq!(path(&json!({"@odata.id": "/redfish/v1/Chassis/"})), Some("/redfish/v1/Chassis"));
        for elsewhere in ["https://other/redfish", "//other/redfish", "Chassis"] {
            assert_eq!(path(&json!({"@odata.id": elsewhere})), None);
        }
    }
}
