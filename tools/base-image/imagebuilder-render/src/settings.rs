//! Compares a pipeline or configuration with the document, and works out what to write.

use aws_change::{Tags, parse_tags};
use plan_apply::is_superset;
use serde_json::{Value, json};

/// Managed fields, which are removed when the document omits them. Other fields are kept.
const OURS: [&str; 5] = ["instanceTypes", "logging", "schedule", "securityGroupIds", "subnetId"];

/// Lists the tags that the document set, so that one it drops can be told from a foreign one. It holds a
/// short hash of each key, since a value has at most 256 characters and a resource up to 50 tags.
const CLAIMS_TAG: &str = "bareplane-tags";
const CLAIM_LENGTH: usize = 5;

fn claim(key: &str) -> String {
    format!("{:.CLAIM_LENGTH$}", files::sha256_hex(key.as_bytes()))
}

/// Adds the tag that claims the other tags of a wanted object.
pub(crate) fn claim_tags(object: &mut Value) {
    let claims: String = parse_tags(&object["tags"]).keys().map(|key| claim(key)).collect();
    if !claims.is_empty() {
        object["tags"][CLAIMS_TAG] = claims.into();
    }
}

/// The live tags that an earlier document set, and `wanted` lacks.
pub(crate) fn dropped_tags(live: &Tags, wanted: &Tags) -> Vec<String> {
    let claims = live.get(CLAIMS_TAG).map(String::as_bytes).unwrap_or_default();
    let is_ours =
        |key: &str| key == CLAIMS_TAG || claims.chunks(CLAIM_LENGTH).any(|it| it == claim(key).as_bytes());
    live.keys().filter(|key| !wanted.contains_key(*key) && is_ours(key)).cloned().collect()
}

/// Whether the tags are as wanted. What an earlier release created has no claims, and passes without.
pub(crate) fn same_tags(live: &Value, wanted: &Value) -> bool {
    let (live, wanted) = (parse_tags(&live["tags"]), parse_tags(&wanted["tags"]));
    dropped_tags(&live, &wanted).is_empty()
        && wanted.iter().all(|(key, value)| live.get(key).map_or(key == CLAIMS_TAG, |live| live == value))
}

/// An object without what no update request has.
pub(crate) fn settings(object: &Value) -> Value {
    let fields = object.as_object().into_iter().flatten();
    let fields = fields.filter(|(field, _)| !matches!(field.as_str(), "arn" | "name" | "tags"));
    Value::Object(fields.map(|(field, value)| (field.clone(), value.clone())).collect())
}

/// Whether the settings are as wanted.
pub(crate) fn same_settings(live: &Value, wanted: &Value) -> bool {
    is_superset(live, &settings(wanted))
        && accounts(live) == accounts(wanted)
        && OURS.iter().all(|field| is_unset(&live[*field]) || !is_unset(&wanted[*field]))
}

/// AWS returns some unset fields as empty lists or nested empty objects.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().all(is_unset),
        Value::Array(items) => items.is_empty(),
        other => other.is_null(),
    }
}

/// The live object after the update, with its foreign settings and tags.
pub(crate) fn merged(live: &Value, wanted: &Value) -> Value {
    let mut merged = over(&settings(live), &settings(wanted));
    let (mut tags, wanted_tags) = (parse_tags(&live["tags"]), parse_tags(&wanted["tags"]));
    for key in dropped_tags(&tags, &wanted_tags) {
        tags.remove(&key);
    }
    tags.extend(wanted_tags);
    if !tags.is_empty() {
        merged["tags"] = json!(tags);
    }
    merged["arn"] = live["arn"].clone();
    merged
}

/// Merges unmanaged fields at any depth, such as a schedule's time zone, into the desired state.
fn over(there: &Value, wanted: &Value) -> Value {
    match (there, wanted) {
        (Value::Object(there), Value::Object(wanted)) => {
            let mut all = there.clone();
            if let Some(Value::Object(shared)) = all.get_mut("launchPermission") {
                shared.remove("userIds");
            }
            all.retain(|field, value| {
                wanted.contains_key(field) || (!OURS.contains(&&**field) && *value != json!({}))
            });
            for (field, value) in wanted {
                all.insert(field.clone(), over(there.get(field).unwrap_or(&Value::Null), value));
            }
            all.into()
        }
        (Value::Array(there), Value::Array(wanted)) => {
            let one = |one: &Value| {
                let old =
                    there.iter().find(|old| one["region"].is_string() && old["region"] == one["region"]);
                over(old.unwrap_or(&Value::Null), one)
            };
            wanted.iter().map(one).collect()
        }
        _ => wanted.clone(),
    }
}

/// Who may use the images of a distribution, region by region.
fn accounts(object: &Value) -> Vec<&Value> {
    let mut all = Vec::new();
    for region in object["distributions"].as_array().into_iter().flatten() {
        let shared = &region["amiDistributionConfiguration"]["launchPermission"];
        all.extend(shared["userIds"].as_array().into_iter().flatten());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    // aws/aws-cdk#29688
    #[test]
    fn an_update_keeps_the_time_zone_of_a_schedule() {
        let there = json!({"schedule": {"scheduleExpression": "old", "timezone": "Asia/Tokyo"}});
        let after = over(&there, &json!({"schedule": {"scheduleExpression": "new"}}));
        assert_eq!(after, json!({"schedule": {"scheduleExpression": "new", "timezone": "Asia/Tokyo"}}));
        assert_eq!(over(&there, &json!({})), json!({}));
    }

    #[test]
    fn a_region_keeps_its_key_but_not_accounts_that_the_document_dropped() {
        let region = |name: &str, ami: Value| json!({"region": name, "amiDistributionConfiguration": ami});
        let shared = json!({"name": "n", "kmsKeyId": "k", "launchPermission": {"userIds": ["210987654321"]}});
        let there = json!({"distributions": [region("a", shared)]});
        let new = region("b", json!({"name": "n"}));
        let wanted = json!({"distributions": [new, region("a", json!({"name": "n"}))]});
        assert_ne!(accounts(&there), accounts(&wanted));
        let kept = region("a", json!({"name": "n", "kmsKeyId": "k"}));
        assert_eq!(over(&there, &wanted), json!({"distributions": [new, kept]}));
    }
}
