//! Compares a live association with the desired one, and merges them for an update.

use plan_apply::is_superset;
use serde_json::{Map, Value, json};

use crate::store::ambiguous_name_message;

/// The fields that `UpdateAssociation` has to repeat, because it resets those that are omitted.
const UPDATE_FIELDS: [&str; 19] = [
    "AlarmConfiguration",
    "ApplyOnlyAtCronInterval",
    "AssociationDispatchAssumeRole",
    "AssociationName",
    "AutomationTargetParameterName",
    "CalendarNames",
    "ComplianceSeverity",
    "DocumentVersion",
    "Duration",
    "MaxConcurrency",
    "MaxErrors",
    "Name",
    "OutputLocation",
    "Parameters",
    "ScheduleExpression",
    "ScheduleOffset",
    "SyncCompliance",
    "TargetLocations",
    "Targets",
];

/// The optional settings that the document has a key for. If it omits one, the default applies.
const OPTIONAL_FIELDS: [&str; 6] = [
    "ApplyOnlyAtCronInterval",
    "ComplianceSeverity",
    "MaxConcurrency",
    "MaxErrors",
    "OutputLocation",
    "ScheduleExpression",
];

/// Returns the updatable fields of an association, with defaults filled in and unset fields removed.
pub(crate) fn updatable_fields(association: &Value) -> Value {
    let mut object = Map::new();
    for (name, default) in [("ApplyOnlyAtCronInterval", json!(false)), ("MaxConcurrency", json!("100%"))] {
        object.insert(name.to_owned(), default);
    }

    for name in UPDATE_FIELDS {
        let is_unset = |value: &Value| {
            value.is_null()
                || *value == json!([])
                || (name == "ComplianceSeverity" && *value == "UNSPECIFIED")
        };
        if let Some(value) = association.get(name).filter(|value| !is_unset(value)) {
            object.insert(name.to_owned(), value.clone());
        }
    }

    object.into()
}

/// Whether an association has the desired settings, and the defaults of the optional ones that are omitted.
pub(crate) fn is_up_to_date(live: &Value, desired: &Value) -> bool {
    let live = updatable_fields(live);
    let desired = updatable_fields(desired);

    // AWS may add the bucket's region to `OutputLocation`, so the key prefix is compared separately.
    let key_prefix = |association: &Value| {
        association["OutputLocation"]["S3Location"]["OutputS3KeyPrefix"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    is_superset(&live, &desired)
        && key_prefix(&live) == key_prefix(&desired)
        && OPTIONAL_FIELDS.iter().all(|field| live[*field].is_null() == desired[*field].is_null())
}

/// Returns the SSM document or association to write. It repeats the unmanaged fields of `live`, which an
/// update would otherwise reset. The error holds the reason for a conflict, and its fix.
pub(crate) fn merge(
    live: Option<&Value>,
    desired: &Value,
    version: &str,
) -> std::result::Result<Value, (String, &'static str)> {
    const RENAME_HINT: &str = "choose another name";

    let empty_object = json!({});
    let live = live.unwrap_or(&empty_object);
    // Only an SSM document has a `schemaVersion`. Its description shows whether ssm-associate has created it.
    if desired["schemaVersion"].is_string() {
        let is_managed = *live == empty_object || live["description"] == desired["description"];
        return if is_managed {
            Ok(desired.clone())
        } else {
            Err(("a document that ssm-associate did not create".to_owned(), RENAME_HINT))
        };
    }

    // The store reads several associations of one name as an object with this field.
    if let Some(ids) = live["AssociationIds"].as_array() {
        let ids: Vec<_> = ids.iter().filter_map(|id| id.as_str().map(str::to_owned)).collect();
        return Err((ambiguous_name_message(&ids), "aws ssm delete-association --association-id ID"));
    }
    if let Some(other_document) = live["Name"].as_str().filter(|name| desired["Name"] != **name) {
        return Err((format!("an association that runs {other_document}"), RENAME_HINT));
    }

    let mut merged_association = live.clone();
    let defaults = updatable_fields(&empty_object);
    if let Some(association_fields) = merged_association.as_object_mut() {
        // Drop the optional settings that the document omits, so that they return to their defaults.
        association_fields.retain(|field, value| {
            !OPTIONAL_FIELDS.contains(&field.as_str())
                || !desired[field].is_null()
                || defaults[field] == *value
        });
    }

    for (field, value) in desired.as_object().into_iter().flatten() {
        merged_association[field] = value.clone();
    }
    if let Some(association_fields) = merged_association.as_object_mut()
        && desired["ScheduleExpression"].is_null()
    {
        association_fields.retain(|field, _| !field.starts_with("Schedule"));
    }

    if merged_association["ApplyOnlyAtCronInterval"] != true
        && let Some(field) =
            ["ScheduleOffset", "Duration"].into_iter().find(|field| !merged_association[*field].is_null())
        && live["ApplyOnlyAtCronInterval"] == true
    {
        return Err((format!("its {field} requires that it runs only on its schedule"), "set `now: false`"));
    }

    merged_association["DocumentVersion"] = version.into();
    Ok(merged_association)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_repeats_unmanaged_fields() {
        let live_association = updatable_fields(
            &json!({"AssociationId": "i", "Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]},
            "MaxErrors": "3", "AssociationVersion": "4", "CalendarNames": []}),
        );
        let merged_association =
            merge(Some(&live_association), &json!({"Name": "base", "MaxErrors": "1"}), "2").unwrap();
        assert_eq!(
            merged_association,
            json!({"Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]}, "MaxErrors": "1",
                "DocumentVersion": "2", "ApplyOnlyAtCronInterval": false, "MaxConcurrency": "100%"})
        );
    }

    #[test]
    fn omitting_the_schedule_removes_its_fields() {
        let live_association = json!({"Name": "base", "ScheduleExpression": "rate(1 day)", "ScheduleOffset": 1, "SyncCompliance": "MANUAL"});
        let merged_association = merge(Some(&live_association), &json!({"Name": "base"}), "2").unwrap();
        assert_eq!(
            merged_association,
            json!({"Name": "base", "SyncCompliance": "MANUAL", "DocumentVersion": "2"})
        );
    }

    #[test]
    fn rejects_foreign_and_duplicate_objects() {
        let desired_association = json!({"Name": "base"});
        for live in [json!({"Name": "AWS-RunPatchBaseline"}), json!({"AssociationIds": ["1", "2"]})] {
            assert!(merge(Some(&live), &desired_association, "1").is_err(), "{live}");
        }
        let document = json!({"schemaVersion": "2.2", "description": "base, kept as code"});
        assert!(merge(Some(&json!({"schemaVersion": "0.3"})), &document, "1").is_err());
        assert!(merge(None, &document, "1").is_ok());
    }

    #[test]
    fn an_omitted_setting_returns_to_its_default() {
        let desired_association = json!({"Name": "base", "ScheduleExpression": "cron(0 2 ? * * *)"});
        for (field, value) in [
            ("ApplyOnlyAtCronInterval", json!(true)),
            ("MaxConcurrency", json!("1")),
            ("MaxErrors", json!("3")),
            ("ComplianceSeverity", json!("HIGH")),
            ("OutputLocation", json!({"S3Location": {"OutputS3BucketName": "logs"}})),
        ] {
            let mut live = desired_association.clone();
            live[field] = value;
            assert!(!is_up_to_date(&live, &desired_association), "{field}");
            assert!(merge(Some(&live), &desired_association, "1").unwrap()[field].is_null(), "{field}");
        }

        assert!(is_up_to_date(
            &json!({"ComplianceSeverity": "UNSPECIFIED", "MaxConcurrency": "100%"}),
            &json!({})
        ));
    }

    #[test]
    fn detects_a_removed_output_key_prefix() {
        let without_prefix = json!({"OutputLocation": {"S3Location": {"OutputS3BucketName": "logs"}}});
        let with_prefix = json!({"OutputLocation": {"S3Location": {"OutputS3BucketName": "logs", "OutputS3KeyPrefix": "a"}}});
        assert!(
            !is_up_to_date(&with_prefix, &without_prefix) && is_up_to_date(&without_prefix, &without_prefix)
        );
    }
}
