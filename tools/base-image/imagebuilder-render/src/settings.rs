//! Compares a live pipeline or configuration with the desired one, and merges them for an update.

use aws::change::{Tags, parse_tags};
use plan_apply::is_superset;
use serde_json::{Value, json};

/// Managed fields, which are removed when the document omits them. Other fields are kept.
const MANAGED_FIELDS: [&str; 5] = ["instanceTypes", "logging", "schedule", "securityGroupIds", "subnetId"];

/// The tag that lists the tags that the document set, so that a removed one can be distinguished from a
/// foreign one. It holds a short hash of each key, since a value has at most 256 characters and a resource up
/// to 50 tags.
const CLAIMS_TAG: &str = "bareplane-tags";
const CLAIM_LENGTH: usize = 5;

/// The tag that lists the regions whose KMS key the document set, hashed in the same way.
const KMS_CLAIMS_TAG: &str = "bareplane-kms-keys";

fn tag_key_hash(key: &str) -> String {
    format!("{:.CLAIM_LENGTH$}", files::sha256_hex(key.as_bytes()))
}

/// Adds the `bareplane-tags` tag, which lists the hashed keys of the desired object's other tags.
pub(crate) fn claim_tags(object: &mut Value) {
    let key_hashes: String = parse_tags(&object["tags"]).keys().map(|key| tag_key_hash(key)).collect();
    if !key_hashes.is_empty() {
        object["tags"][CLAIMS_TAG] = key_hashes.into();
    }
}

/// Adds the `bareplane-kms-keys` tag to a distribution configuration that has keys.
pub(crate) fn claim_kms_keys(object: &mut Value) {
    let distributions = object["distributions"].as_array().into_iter().flatten();
    let encrypted =
        distributions.filter(|entry| entry["amiDistributionConfiguration"]["kmsKeyId"].is_string());
    let region_hashes: String =
        encrypted.filter_map(|entry| entry["region"].as_str()).map(tag_key_hash).collect();
    if !region_hashes.is_empty() {
        object["tags"][KMS_CLAIMS_TAG] = region_hashes.into();
    }
}

/// Returns the live object without the KMS keys that an earlier document set.
fn without_claimed_kms_keys(live: &Value) -> Value {
    let region_hashes = live["tags"][KMS_CLAIMS_TAG].as_str().unwrap_or_default();
    let mut object = live.clone();
    for entry in object.get_mut("distributions").and_then(Value::as_array_mut).into_iter().flatten() {
        if entry["region"].as_str().is_some_and(|region| is_listed(region_hashes, region))
            && let Some(Value::Object(ami)) = entry.get_mut("amiDistributionConfiguration")
        {
            ami.remove("kmsKeyId");
        }
    }
    object
}

fn is_listed(hashes: &str, key: &str) -> bool {
    hashes.as_bytes().chunks(CLAIM_LENGTH).any(|chunk| chunk == tag_key_hash(key).as_bytes())
}

/// Returns the keys of the live tags that an earlier document set, and `desired` lacks.
pub(crate) fn dropped_tags(live: &Tags, desired: &Tags) -> Vec<String> {
    let key_hashes = live.get(CLAIMS_TAG).map_or("", String::as_str);
    let is_claimed = |key: &str| key == CLAIMS_TAG || is_listed(key_hashes, key);
    live.keys().filter(|key| !desired.contains_key(*key) && is_claimed(key)).cloned().collect()
}

/// Whether the live tags match the desired ones. A missing `bareplane-tags` tag is accepted, because earlier
/// releases did not set it.
pub(crate) fn same_tags(live: &Value, desired: &Value) -> bool {
    let live_tags = parse_tags(&live["tags"]);
    let desired_tags = parse_tags(&desired["tags"]);
    dropped_tags(&live_tags, &desired_tags).is_empty()
        && desired_tags.iter().all(|(key, value)| {
            live_tags.get(key).map_or(key == CLAIMS_TAG, |live_value| live_value == value)
        })
}

/// Returns an object without the fields that update requests do not take: ARN, name and tags.
pub(crate) fn updatable_fields(object: &Value) -> Value {
    let fields = object.as_object().into_iter().flatten();
    let fields = fields.filter(|(field, _)| !matches!(field.as_str(), "arn" | "name" | "tags"));
    Value::Object(fields.map(|(field, value)| (field.clone(), value.clone())).collect())
}

/// Whether the live pipeline or configuration has the desired settings, apart from tags.
pub(crate) fn same_settings(live: &Value, desired: &Value) -> bool {
    is_superset(live, &updatable_fields(desired))
        && launch_accounts(live) == launch_accounts(desired)
        && MANAGED_FIELDS.iter().all(|field| is_unset(&live[*field]) || !is_unset(&desired[*field]))
}

/// AWS returns some unset fields as empty lists or nested empty objects.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().all(is_unset),
        Value::Array(items) => items.is_empty(),
        other => other.is_null(),
    }
}

/// Returns the live object as it is after the update, with its foreign settings and tags.
pub(crate) fn merge(live: &Value, desired: &Value) -> Value {
    let mut merged_object =
        deep_merge(&updatable_fields(&without_claimed_kms_keys(live)), &updatable_fields(desired));
    let (mut tags, desired_tags) = (parse_tags(&live["tags"]), parse_tags(&desired["tags"]));
    for key in dropped_tags(&tags, &desired_tags) {
        tags.remove(&key);
    }

    tags.extend(desired_tags);
    if !tags.is_empty() {
        merged_object["tags"] = json!(tags);
    }

    merged_object["arn"] = live["arn"].clone();
    merged_object
}

/// Merges unmanaged fields at any depth, such as a schedule's time zone, into the desired state.
fn deep_merge(live: &Value, desired: &Value) -> Value {
    match (live, desired) {
        (Value::Object(live), Value::Object(desired)) => {
            let mut merged_fields = live.clone();
            // The accounts that may launch an image come from the document alone.
            if let Some(Value::Object(permission)) = merged_fields.get_mut("launchPermission") {
                permission.remove("userIds");
            }
            merged_fields.retain(|field, value| {
                desired.contains_key(field) || (!MANAGED_FIELDS.contains(&&**field) && *value != json!({}))
            });
            for (field, value) in desired {
                merged_fields
                    .insert(field.clone(), deep_merge(live.get(field).unwrap_or(&Value::Null), value));
            }
            merged_fields.into()
        }
        (Value::Array(live), Value::Array(desired)) => {
            // Only the items of `distributions` have a live counterpart: the one of the same region.
            let merge_item = |desired_item: &Value| {
                let live_item = live.iter().find(|live_item| {
                    desired_item["region"].is_string() && live_item["region"] == desired_item["region"]
                });
                deep_merge(live_item.unwrap_or(&Value::Null), desired_item)
            };
            desired.iter().map(merge_item).collect()
        }
        _ => desired.clone(),
    }
}

/// Returns the accounts that may launch the images of a distribution, region by region.
fn launch_accounts(object: &Value) -> Vec<&Value> {
    let mut accounts = Vec::new();
    for region in object["distributions"].as_array().into_iter().flatten() {
        let permission = &region["amiDistributionConfiguration"]["launchPermission"];
        accounts.extend(permission["userIds"].as_array().into_iter().flatten());
    }
    accounts
}

#[cfg(test)]
mod tests {
    use super::*;

    // aws/aws-cdk#29688
    #[test]
    fn an_update_keeps_the_time_zone_of_a_schedule() {
        let live = json!({"schedule": {"scheduleExpression": "old", "timezone": "Asia/Tokyo"}});
        let merged_object = deep_merge(&live, &json!({"schedule": {"scheduleExpression": "new"}}));
        assert_eq!(
            merged_object,
            json!({"schedule": {"scheduleExpression": "new", "timezone": "Asia/Tokyo"}})
        );
        assert_eq!(deep_merge(&live, &json!({})), json!({}));
    }

    #[test]
    fn a_region_keeps_its_kms_key_but_loses_removed_accounts() {
        let region = |name: &str, ami: Value| json!({"region": name, "amiDistributionConfiguration": ami});
        let shared_ami =
            json!({"name": "n", "kmsKeyId": "k", "launchPermission": {"userIds": ["210987654321"]}});
        let live = json!({"distributions": [region("a", shared_ami)]});
        let added_region = region("b", json!({"name": "n"}));
        let desired = json!({"distributions": [added_region, region("a", json!({"name": "n"}))]});
        assert_ne!(launch_accounts(&live), launch_accounts(&desired));
        let merged_region = region("a", json!({"name": "n", "kmsKeyId": "k"}));
        assert_eq!(deep_merge(&live, &desired), json!({"distributions": [added_region, merged_region]}));
    }
}
