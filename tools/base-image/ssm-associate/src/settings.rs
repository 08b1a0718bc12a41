//! Compares an association with the document, and works out what to write.

use plan_apply::is_superset;
use serde_json::{Map, Value, json};

use crate::store::twice;

/// All of an association that an update sends: what it leaves out is taken away.
const KEPT: [&str; 19] = [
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
const OPTIONAL: [&str; 6] = [
    "ApplyOnlyAtCronInterval",
    "ComplianceSeverity",
    "MaxConcurrency",
    "MaxErrors",
    "OutputLocation",
    "ScheduleExpression",
];

/// What of an association can be changed, with the values it has where nobody says any.
pub(crate) fn kept(there: &Value) -> Value {
    let mut object = Map::new();
    for (name, usual) in [("ApplyOnlyAtCronInterval", json!(false)), ("MaxConcurrency", json!("100%"))] {
        object.insert(name.to_owned(), usual);
    }
    for name in KEPT {
        let is_unset = |value: &Value| {
            value.is_null()
                || *value == json!([])
                || (name == "ComplianceSeverity" && *value == "UNSPECIFIED")
        };
        if let Some(value) = there.get(name).filter(|value| !is_unset(value)) {
            object.insert(name.to_owned(), value.clone());
        }
    }
    object.into()
}

/// Whether an association has the wanted settings, and the defaults of the optional ones that are omitted.
pub(crate) fn same(there: &Value, wanted: &Value) -> bool {
    let (there, wanted) = (kept(there), kept(wanted));
    // AWS may add the bucket's region.
    let folder = |of: &Value| {
        of["OutputLocation"]["S3Location"]["OutputS3KeyPrefix"].as_str().unwrap_or_default().to_owned()
    };
    is_superset(&there, &wanted)
        && folder(&there) == folder(&wanted)
        && OPTIONAL.iter().all(|field| there[*field].is_null() == wanted[*field].is_null())
}

/// What stands there afterwards: an update takes away what it does not repeat. Or why it cannot stand
/// there, and the way out.
pub(crate) fn merged(
    there: Option<&Value>,
    wanted: &Value,
    version: &str,
) -> std::result::Result<Value, (String, &'static str)> {
    const OTHER: &str = "choose another name";
    let nothing = json!({});
    let there = there.unwrap_or(&nothing);
    if wanted["schemaVersion"].is_string() {
        let is_ours = *there == nothing || there["description"] == wanted["description"];
        return if is_ours {
            Ok(wanted.clone())
        } else {
            Err(("a document that ssm-associate did not create".to_owned(), OTHER))
        };
    }
    if let Some(ids) = there["AssociationIds"].as_array() {
        let ids: Vec<_> = ids.iter().filter_map(|id| id.as_str().map(str::to_owned)).collect();
        return Err((twice(&ids), "aws ssm delete-association --association-id ID"));
    }
    if let Some(other) = there["Name"].as_str().filter(|name| wanted["Name"] != **name) {
        return Err((format!("an association that runs {other}"), OTHER));
    }
    let mut merged = there.clone();
    let defaults = kept(&nothing);
    if let Some(fields) = merged.as_object_mut() {
        fields.retain(|field, value| {
            !OPTIONAL.contains(&field.as_str()) || !wanted[field].is_null() || defaults[field] == *value
        });
    }
    for (field, value) in wanted.as_object().into_iter().flatten() {
        merged[field] = value.clone();
    }
    if let Some(fields) = merged.as_object_mut().filter(|_| wanted["ScheduleExpression"].is_null()) {
        fields.retain(|field, _| !field.starts_with("Schedule"));
    }
    if merged["ApplyOnlyAtCronInterval"] != true
        && let Some(field) =
            ["ScheduleOffset", "Duration"].into_iter().find(|field| !merged[*field].is_null())
        && there["ApplyOnlyAtCronInterval"] == true
    {
        return Err((format!("its {field} requires that it runs only on its schedule"), "set `now: false`"));
    }
    merged["DocumentVersion"] = version.into();
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_repeats_what_the_document_does_not_name() {
        let there = kept(
            &json!({"AssociationId": "i", "Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]},
            "MaxErrors": "3", "AssociationVersion": "4", "CalendarNames": []}),
        );
        let after = merged(Some(&there), &json!({"Name": "base", "MaxErrors": "1"}), "2").unwrap();
        assert_eq!(
            after,
            json!({"Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]}, "MaxErrors": "1",
                "DocumentVersion": "2", "ApplyOnlyAtCronInterval": false, "MaxConcurrency": "100%"})
        );
    }

    #[test]
    fn who_has_no_schedule_any_more_runs_once() {
        let there = json!({"Name": "base", "ScheduleExpression": "rate(1 day)", "ScheduleOffset": 1, "SyncCompliance": "MANUAL"});
        let after = merged(Some(&there), &json!({"Name": "base"}), "2").unwrap();
        assert_eq!(after, json!({"Name": "base", "SyncCompliance": "MANUAL", "DocumentVersion": "2"}));
    }

    #[test]
    fn foreign_and_duplicate_objects_are_kept() {
        let wanted = json!({"Name": "base"});
        for there in [json!({"Name": "AWS-RunPatchBaseline"}), json!({"AssociationIds": ["1", "2"]})] {
            assert!(merged(Some(&there), &wanted, "1").is_err(), "{there}");
        }
        let document = json!({"schemaVersion": "2.2", "description": "base, kept as code"});
        assert!(merged(Some(&json!({"schemaVersion": "0.3"})), &document, "1").is_err());
        assert!(merged(None, &document, "1").is_ok());
    }

    #[test]
    fn an_omitted_setting_returns_to_its_default() {
        let wanted = json!({"Name": "base", "ScheduleExpression": "cron(0 2 ? * * *)"});
        for (field, value) in [
            ("ApplyOnlyAtCronInterval", json!(true)),
            ("MaxConcurrency", json!("1")),
            ("MaxErrors", json!("3")),
            ("ComplianceSeverity", json!("HIGH")),
            ("OutputLocation", json!({"S3Location": {"OutputS3BucketName": "logs"}})),
        ] {
            let mut there = wanted.clone();
            there[field] = value;
            assert!(!same(&there, &wanted), "{field}");
            assert!(merged(Some(&there), &wanted, "1").unwrap()[field].is_null(), "{field}");
        }
        assert!(same(&json!({"ComplianceSeverity": "UNSPECIFIED", "MaxConcurrency": "100%"}), &json!({})));
    }

    #[test]
    fn an_output_without_its_folder_is_another_place() {
        let top = json!({"OutputLocation": {"S3Location": {"OutputS3BucketName": "logs"}}});
        let below = json!({"OutputLocation": {"S3Location": {"OutputS3BucketName": "logs", "OutputS3KeyPrefix": "a"}}});
        assert!(!same(&below, &top) && same(&top, &top));
    }
}
