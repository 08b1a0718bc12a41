//! Compares a live parameter with the desired one, merges them, and builds the write request.

use serde_json::{Value, json};

use crate::parameter::{ADVANCED_TIER, MAX_STANDARD_BYTES, SECURE_STRING, value_error};
use crate::tags::{self, RESETTABLE_FIELDS, is_claimed};

/// The KMS key that AWS uses if a secret names none.
const DEFAULT_KMS_KEY: &str = "alias/aws/ssm";
/// The hint for a change that AWS cannot make in place.
const RECREATE_HINT: &str = "delete it and apply again; its versions go with it";

/// Returns the version to copy the value from, for a secret without a source: an earlier version for undo,
/// otherwise the latest.
pub(crate) fn source_version(object: &Value, live: Option<&Value>) -> u64 {
    let desired_version = object["Version"].as_u64().unwrap_or_default();
    live.and_then(|live| live["Version"].as_u64())
        .map_or(desired_version, |newest| newest.min(desired_version))
}

/// Returns the value that a field has if it was never set.
pub(crate) fn default_value(field: &str) -> &'static str {
    match field {
        "DataType" => "text",
        "KeyId" => DEFAULT_KMS_KEY,
        _ => "",
    }
}

/// Returns the settings that an earlier document set, and this one omits.
fn dropped_settings<'a>(live: &'a Value, desired: &'a Value) -> impl Iterator<Item = &'static str> + 'a {
    RESETTABLE_FIELDS.into_iter().filter(|field| desired[*field].is_null() && is_claimed(live, field))
}

/// Whether `live` has all fields of `desired` except `ignored`. A field that `live` lacks matches its default
/// value.
pub(crate) fn has_fields(live: &Value, desired: &Value, ignored: &[&str]) -> bool {
    let desired_fields = desired.as_object().into_iter().flatten();
    let mut desired_fields =
        desired_fields.filter(|(field, _)| *field != "Tags" && !ignored.contains(&field.as_str()));
    desired_fields
        .all(|(field, value)| live.get(field).map_or(*value == default_value(field), |live| live == value))
}

/// Whether a parameter is in the desired state. A difference in tags alone does not justify a new version.
pub(crate) fn is_up_to_date(live: &Value, desired: &Value) -> bool {
    has_fields(live, desired, &[]) && dropped_settings(live, desired).next().is_none()
}

/// Whether an earlier document made the parameter advanced, and this one no longer needs that tier.
pub(crate) fn is_stuck_in_tier(live: &Value, desired: &Value, secret: Option<&str>) -> bool {
    let desired_value = secret.or(desired["Value"].as_str());
    is_claimed(live, "Tier")
        && desired["Tier"].is_null()
        && desired_value.is_some_and(|desired_value| desired_value.len() <= MAX_STANDARD_BYTES)
}

/// Adds the `bareplane-owner` and `bareplane-fields` tags to the result of [`merge`], unless the tags of the
/// live parameter cannot be read.
pub(crate) fn with_ownership_tags(
    mut merged_parameter: Value,
    live: Option<&Value>,
    desired: &Value,
    prefix: &str,
) -> Value {
    if live.is_none_or(|live| live["Tags"].is_object()) {
        let is_tier_unmanaged =
            live.is_some_and(|live| live["Tier"] == ADVANCED_TIER && !is_claimed(live, "Tier"));
        let tier =
            if merged_parameter["Tier"] == ADVANCED_TIER && !is_tier_unmanaged { Some("Tier") } else { None };
        let configured_fields = RESETTABLE_FIELDS.into_iter().filter(|field| !desired[*field].is_null());
        tags::set_ownership(&mut merged_parameter, prefix, configured_fields.chain(tier));
    }
    merged_parameter
}

/// Builds the `PutParameter` request that sets the fields of `object`, and resets the optional ones that it
/// omits.
pub(crate) fn put_request(name: &str, object: &Value, value: &str, live: Option<&Value>) -> Value {
    let setting = |field: &str| object[field].as_str();
    let is_advanced = |parameter: &Value| parameter["Tier"] == ADVANCED_TIER;
    let needs_advanced =
        value.len() > MAX_STANDARD_BYTES || is_advanced(object) || live.is_some_and(is_advanced);
    let tier = if needs_advanced { ADVANCED_TIER } else { "Standard" };
    let mut body = json!({"Name": name, "Type": object["Type"], "Value": value, "Tier": tier, "Overwrite": live.is_some()});

    // An overwrite keeps the settings that it omits.
    for field in RESETTABLE_FIELDS {
        let reset_value = live.is_some_and(|live| live[field].is_string()).then_some(default_value(field));
        if let Some(text) = setting(field).or(reset_value) {
            body[field] = text.into();
        }
    }
    body
}

/// Returns the state of the parameter after the write. The error holds the reason why the change is
/// impossible, and its fix.
pub(crate) fn merge(
    live: Option<&Value>,
    desired: &Value,
    secret: Option<&str>,
) -> std::result::Result<Value, (String, Option<&'static str>)> {
    let mut merged_parameter = live.cloned().unwrap_or_else(|| json!({}));
    if let Some(live) = live {
        if let Some(fields) = merged_parameter.as_object_mut() {
            fields.retain(|field, _| dropped_settings(live, desired).all(|dropped| dropped != field));
        }
        if live["Type"] != desired["Type"] {
            let live_type = live["Type"].as_str().unwrap_or_default();
            return Err((
                format!("it is a {live_type}, and AWS cannot change the type"),
                Some(RECREATE_HINT),
            ));
        }

        if live["Tier"] == ADVANCED_TIER && desired["Tier"] == "Standard" {
            return Err(("AWS cannot make an advanced parameter standard".to_owned(), Some(RECREATE_HINT)));
        }
    } else if desired["Type"] == SECURE_STRING && secret.is_none() {
        let reason = "it does not exist, and the document does not say where its value is";
        return Err((reason.to_owned(), Some("secret: env:NAME, or file:PATH")));
    }

    for (field, value) in desired.as_object().into_iter().flatten() {
        merged_parameter[field] = value.clone();
    }

    let new_value = secret.or_else(|| merged_parameter["Value"].as_str());
    if let Some(reason) =
        new_value.and_then(|new_value| value_error(new_value, merged_parameter["AllowedPattern"].as_str()))
    {
        return Err((reason, None));
    }

    // The plan shows the move to the advanced tier, because it costs money and cannot be reverted.
    if new_value.is_some_and(|new_value| new_value.len() > MAX_STANDARD_BYTES) {
        if desired["Tier"] == "Standard" {
            return Err((
                format!("the standard tier allows {MAX_STANDARD_BYTES} bytes"),
                Some("tier: advanced"),
            ));
        }
        merged_parameter["Tier"] = ADVANCED_TIER.into();
    }

    if let Some(fields) = merged_parameter.as_object_mut().filter(|fields| fields["Type"] == SECURE_STRING) {
        fields.remove("Secret");
        let version = live.and_then(|live| live["Version"].as_u64()).unwrap_or_default() + 1;
        fields.insert("Version".to_owned(), version.into());
    }
    Ok(merged_parameter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_unmanaged_settings() {
        let live_parameter = json!({"Type": "String", "Value": "a", "Description": "d", "Tier": "Advanced"});
        let merged_parameter =
            merge(Some(&live_parameter), &json!({"Type": "String", "Value": "b"}), None).unwrap();
        assert_eq!(
            merged_parameter,
            json!({"Type": "String", "Value": "b", "Description": "d", "Tier": "Advanced"})
        );

        let body = put_request("/a", &merged_parameter, "b", Some(&live_parameter));
        assert_eq!(body["Tier"], "Advanced");
        assert_eq!(body["Description"], "d");
        assert_eq!(body["Overwrite"], true);

        // An undo resets a setting that the earlier state did not have.
        let body = put_request("/a", &json!({"Type": "String", "Value": "b"}), "b", Some(&live_parameter));
        assert_eq!(body["Description"], "");
    }

    #[test]
    fn resets_an_omitted_setting_only_if_a_document_set_it() {
        let first_declaration =
            json!({"Type": "String", "Value": "1", "Description": "ours", "AllowedPattern": "^1$"});
        let mut live_parameter =
            with_ownership_tags(first_declaration.clone(), None, &first_declaration, "/base");
        live_parameter["Description"] = "edited in the console".into();

        let second_declaration = json!({"Type": "String", "Value": "1"});
        assert!(!is_up_to_date(&live_parameter, &second_declaration));
        let merged_parameter = merge(Some(&live_parameter), &second_declaration, None).unwrap();
        let body = put_request("/base/a", &merged_parameter, "1", Some(&live_parameter));
        assert_eq!(
            (&body["AllowedPattern"], &body["Description"]),
            (&json!(""), &live_parameter["Description"])
        );
    }

    #[test]
    fn rejects_a_type_change_and_a_tier_downgrade() {
        let live_parameter = json!({"Type": "String", "Value": "a", "Tier": "Advanced"});
        for desired in [
            json!({"Type": "StringList", "Value": "a"}),
            json!({"Type": "String", "Value": "b", "Tier": "Standard"}),
        ] {
            assert!(
                merge(Some(&live_parameter), &desired, None).unwrap_err().0.contains("cannot"),
                "{desired}"
            );
        }
    }

    #[test]
    fn records_only_the_version_of_a_secret() {
        let desired_parameter = json!({"Type": "SecureString", "Secret": "env:X"});
        let live_parameter = json!({"Type": "SecureString", "Version": 4});
        let merged_parameter = merge(Some(&live_parameter), &desired_parameter, Some("hunter2")).unwrap();
        assert_eq!(merged_parameter, json!({"Type": "SecureString", "Version": 5}));
        assert_eq!(merge(None, &desired_parameter, Some("hunter2")).unwrap()["Version"], 1);
        assert!(merge(None, &json!({"Type": "SecureString"}), None).is_err());
    }

    #[test]
    fn an_explicit_default_is_no_difference() {
        let live_parameter = json!({"Type": "String", "Value": "a"});
        assert!(is_up_to_date(
            &live_parameter,
            &json!({"Value": "a", "DataType": "text", "Description": ""})
        ));
        assert!(!is_up_to_date(&live_parameter, &json!({"Value": "a", "Description": "text"})));
        assert!(!is_up_to_date(&json!({"DataType": "aws:ec2:image"}), &json!({"DataType": "text"})));
    }

    // hashicorp/terraform-provider-aws#20150
    #[test]
    fn a_kms_key_change_reuses_the_existing_secret_value() {
        let live_parameter = json!({"Type": SECURE_STRING, "Version": 4, "KeyId": "alias/old"});
        let merged_parameter =
            merge(Some(&live_parameter), &json!({"Type": SECURE_STRING, "KeyId": "alias/new"}), None)
                .unwrap();
        assert_eq!(source_version(&merged_parameter, Some(&live_parameter)), 4);
        assert_eq!(source_version(&live_parameter, Some(&merged_parameter)), 4, "undo");
    }

    // hashicorp/terraform-provider-aws#18521
    #[test]
    fn a_large_value_moves_to_the_advanced_tier() {
        let large_value = "x".repeat(MAX_STANDARD_BYTES + 1);
        let live_parameter = json!({"Type": "String", "Value": "a", "Tier": "Standard"});
        let merged_parameter =
            merge(Some(&live_parameter), &json!({"Type": "String", "Value": large_value}), None).unwrap();
        assert_eq!(merged_parameter["Tier"], ADVANCED_TIER);
        assert!(
            merge(None, &json!({"Type": SECURE_STRING, "Tier": "Standard"}), Some(large_value.as_str()))
                .is_err()
        );
    }
}
