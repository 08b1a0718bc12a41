//! Compares a parameter with the document, and works out what to write.

use serde_json::{Value, json};

use crate::parameter::{ADVANCED, SECURE, STANDARD_BYTES, fault};
use crate::tags::{self, RESETTABLE, is_claimed};

/// The key that AWS uses if a secret names none.
const DEFAULT_KEY: &str = "alias/aws/ssm";
/// The way to what cannot be changed.
const ANEW: &str = "delete it and apply again; its versions go with it";

/// The version that has the value of a secret without a place: a former one for undo, else the newest.
pub(crate) fn source(object: &Value, there: Option<&Value>) -> u64 {
    let wanted = object["Version"].as_u64().unwrap_or_default();
    there.and_then(|there| there["Version"].as_u64()).map_or(wanted, |newest| newest.min(wanted))
}

/// What a field holds where nobody set it.
pub(crate) fn unsaid(field: &str) -> &'static str {
    match field {
        "DataType" => "text",
        "KeyId" => DEFAULT_KEY,
        _ => "",
    }
}

/// The settings that an earlier document made, and this one omits.
fn dropped<'a>(live: &'a Value, wanted: &'a Value) -> impl Iterator<Item = &'static str> + 'a {
    RESETTABLE.into_iter().filter(|field| wanted[*field].is_null() && is_claimed(live, field))
}

/// Whether the fields that `wanted` names are as it says; it may name what a field holds anyway.
pub(crate) fn has_fields(live: &Value, wanted: &Value, ignored: &[&str]) -> bool {
    let fields = wanted.as_object().into_iter().flatten();
    let mut fields = fields.filter(|(field, _)| *field != "Tags" && !ignored.contains(&field.as_str()));
    fields.all(|(field, value)| live.get(field).map_or(*value == unsaid(field), |live| live == value))
}

/// Whether a parameter is as wanted. Tags alone are no reason for a new version.
pub(crate) fn same(live: &Value, wanted: &Value) -> bool {
    has_fields(live, wanted, &[]) && dropped(live, wanted).next().is_none()
}

/// Whether an earlier document made the parameter advanced, and this one has no need for that.
pub(crate) fn is_stuck_in_tier(live: &Value, wanted: &Value, secret: Option<&str>) -> bool {
    let value = secret.or(wanted["Value"].as_str());
    is_claimed(live, "Tier")
        && wanted["Tier"].is_null()
        && value.is_some_and(|value| value.len() <= STANDARD_BYTES)
}

/// Adds our tags to the result of [`merged`], unless the tags of the live parameter cannot be read.
pub(crate) fn marked(mut merged: Value, live: Option<&Value>, wanted: &Value, prefix: &str) -> Value {
    if live.is_none_or(|live| live["Tags"].is_object()) {
        let was_foreign = live.is_some_and(|live| live["Tier"] == ADVANCED && !is_claimed(live, "Tier"));
        let tier = (merged["Tier"] == ADVANCED && !was_foreign).then_some("Tier");
        let named = RESETTABLE.into_iter().filter(|field| !wanted[*field].is_null());
        tags::mark(&mut merged, prefix, named.chain(tier));
    }
    merged
}

/// A call that leaves a parameter as the object says, in all it says and all it does not.
pub(crate) fn request(name: &str, object: &Value, value: &str, there: Option<&Value>) -> Value {
    let said = |field: &str| object[field].as_str();
    let is_advanced = |of: &Value| of["Tier"] == ADVANCED;
    let advanced = value.len() > STANDARD_BYTES || is_advanced(object) || there.is_some_and(is_advanced);
    let tier = if advanced { ADVANCED } else { "Standard" };
    let mut body = json!({"Name": name, "Type": object["Type"], "Value": value, "Tier": tier, "Overwrite": there.is_some()});
    // An overwrite keeps the settings that it omits.
    for field in RESETTABLE {
        let gone = there.is_some_and(|there| there[field].is_string()).then_some(unsaid(field));
        if let Some(text) = said(field).or(gone) {
            body[field] = text.into();
        }
    }
    body
}

/// What stands there afterwards, or why it cannot, and the way out.
pub(crate) fn merged(
    there: Option<&Value>,
    wanted: &Value,
    secret: Option<&str>,
) -> std::result::Result<Value, (String, Option<&'static str>)> {
    let mut merged = there.cloned().unwrap_or_else(|| json!({}));
    if let Some(there) = there {
        if let Some(fields) = merged.as_object_mut() {
            fields.retain(|field, _| dropped(there, wanted).all(|dropped| dropped != field));
        }
        if there["Type"] != wanted["Type"] {
            let is = there["Type"].as_str().unwrap_or_default();
            return Err((format!("it is a {is}, and AWS cannot change the type"), Some(ANEW)));
        }
        if there["Tier"] == ADVANCED && wanted["Tier"] == "Standard" {
            return Err(("AWS cannot make an advanced parameter standard".to_owned(), Some(ANEW)));
        }
    } else if wanted["Type"] == SECURE && secret.is_none() {
        let by = "it does not exist, and the document does not say where its value is";
        return Err((by.to_owned(), Some("secret: env:NAME, or file:PATH")));
    }
    for (field, value) in wanted.as_object().into_iter().flatten() {
        merged[field] = value.clone();
    }
    let value = secret.or_else(|| merged["Value"].as_str());
    if let Some(why) = value.and_then(|value| fault(value, merged["AllowedPattern"].as_str())) {
        return Err((why, None));
    }
    // The plan shows the tier: it costs money, and there is no way back.
    if value.is_some_and(|value| value.len() > STANDARD_BYTES) {
        if wanted["Tier"] == "Standard" {
            return Err((format!("the standard tier allows {STANDARD_BYTES} bytes"), Some("tier: advanced")));
        }
        merged["Tier"] = ADVANCED.into();
    }
    if let Some(fields) = merged.as_object_mut().filter(|fields| fields["Type"] == SECURE) {
        fields.remove("Secret");
        let version = there.and_then(|there| there["Version"].as_u64()).unwrap_or_default() + 1;
        fields.insert("Version".to_owned(), version.into());
    }
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_document_does_not_name_stays() {
        let there = json!({"Type": "String", "Value": "a", "Description": "d", "Tier": "Advanced"});
        let after = merged(Some(&there), &json!({"Type": "String", "Value": "b"}), None).unwrap();
        assert_eq!(after, json!({"Type": "String", "Value": "b", "Description": "d", "Tier": "Advanced"}));
        let body = request("/a", &after, "b", Some(&there));
        assert_eq!(body["Tier"], "Advanced");
        assert_eq!(body["Description"], "d");
        assert_eq!(body["Overwrite"], true);
        // Taken back, what was not there before is gone again.
        let body = request("/a", &json!({"Type": "String", "Value": "b"}), "b", Some(&there));
        assert_eq!(body["Description"], "");
    }

    #[test]
    fn an_omitted_setting_is_reset_only_if_a_document_made_it() {
        let first = json!({"Type": "String", "Value": "1", "Description": "ours", "AllowedPattern": "^1$"});
        let mut live = marked(first.clone(), None, &first, "/base");
        live["Description"] = "edited in the console".into();
        let second = json!({"Type": "String", "Value": "1"});
        assert!(!same(&live, &second));
        let after = merged(Some(&live), &second, None).unwrap();
        let body = request("/base/a", &after, "1", Some(&live));
        assert_eq!((&body["AllowedPattern"], &body["Description"]), (&json!(""), &live["Description"]));
    }

    #[test]
    fn neither_type_nor_tier_goes_back() {
        let there = json!({"Type": "String", "Value": "a", "Tier": "Advanced"});
        for wanted in [
            json!({"Type": "StringList", "Value": "a"}),
            json!({"Type": "String", "Value": "b", "Tier": "Standard"}),
        ] {
            assert!(merged(Some(&there), &wanted, None).unwrap_err().0.contains("cannot"), "{wanted}");
        }
    }

    #[test]
    fn of_a_secret_only_versions_are_written_down() {
        let wanted = json!({"Type": "SecureString", "Secret": "env:X"});
        let there = json!({"Type": "SecureString", "Version": 4});
        let after = merged(Some(&there), &wanted, Some("hunter2")).unwrap();
        assert_eq!(after, json!({"Type": "SecureString", "Version": 5}));
        assert_eq!(merged(None, &wanted, Some("hunter2")).unwrap()["Version"], 1);
        assert!(merged(None, &json!({"Type": "SecureString"}), None).is_err());
    }

    #[test]
    fn naming_a_default_changes_nothing() {
        let there = json!({"Type": "String", "Value": "a"});
        assert!(same(&there, &json!({"Value": "a", "DataType": "text", "Description": ""})));
        assert!(!same(&there, &json!({"Value": "a", "Description": "text"})));
        assert!(!same(&json!({"DataType": "aws:ec2:image"}), &json!({"DataType": "text"})));
    }

    // hashicorp/terraform-provider-aws#20150
    #[test]
    fn a_kept_secret_gets_another_key_with_the_value_it_has() {
        let there = json!({"Type": SECURE, "Version": 4, "KeyId": "alias/old"});
        let after = merged(Some(&there), &json!({"Type": SECURE, "KeyId": "alias/new"}), None).unwrap();
        assert_eq!(source(&after, Some(&there)), 4);
        assert_eq!(source(&there, Some(&after)), 4, "undo");
    }

    // hashicorp/terraform-provider-aws#18521
    #[test]
    fn a_value_that_outgrows_its_tier_shows_the_new_one() {
        let large = "x".repeat(STANDARD_BYTES + 1);
        let there = json!({"Type": "String", "Value": "a", "Tier": "Standard"});
        let after = merged(Some(&there), &json!({"Type": "String", "Value": large}), None).unwrap();
        assert_eq!(after["Tier"], ADVANCED);
        assert!(merged(None, &json!({"Type": SECURE, "Tier": "Standard"}), Some(large.as_str())).is_err());
    }
}
