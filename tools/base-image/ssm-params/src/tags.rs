//! The tags that record which document owns a parameter, and which of its settings the document set.

use aws::ServiceClient;
use aws::change::{Tags, foreign_owner, parse_tags};
use aws::{ApiError, ErrorClass};
use serde_json::{Value, json};

/// The tag that holds the `--prefix` of the document that owns a parameter.
pub(crate) const OWNER_TAG: &str = "bareplane-owner";
/// The tag that lists the optional settings that the document has set. Each entry (a claim) is `FIELD=HASH`,
/// with a hash of the value.
const CLAIMS_TAG: &str = "bareplane-fields";
/// The optional settings that AWS can reset.
pub(crate) const RESETTABLE_FIELDS: [&str; 4] = ["Description", "AllowedPattern", "KeyId", "DataType"];

fn claim(object: &Value, field: &str) -> Option<String> {
    let hash = files::sha256_hex(object[field].as_str()?.as_bytes());
    Some(format!("{field}={hash:.8}"))
}

fn claims(object: &Value) -> impl Iterator<Item = &str> {
    object["Tags"][CLAIMS_TAG].as_str().unwrap_or_default().split_whitespace()
}

/// Whether an apply gave the field its current value.
pub(crate) fn is_claimed(live: &Value, field: &str) -> bool {
    claim(live, field).is_some_and(|claim| claims(live).any(|recorded| recorded == claim))
}

/// Returns the other tool or document that owns a parameter.
pub(crate) fn other_owner(live: &Value, prefix: &str) -> Option<String> {
    let tags = parse_tags(&live["Tags"]);
    match tags.get(OWNER_TAG) {
        Some(owner) if owner == prefix => None,
        Some(owner) => Some(format!("the document of --prefix {owner}")),
        None => foreign_owner(&tags),
    }
}

/// Sets the `bareplane-owner` tag of `object`, and records `fields` as managed in its `bareplane-fields` tag.
pub(crate) fn set_ownership<'a>(object: &mut Value, prefix: &str, fields: impl Iterator<Item = &'a str>) {
    let claims: Vec<_> = fields.filter_map(|field| claim(object, field)).collect();
    let mut tags = parse_tags(&object["Tags"]);
    tags.insert(OWNER_TAG.to_owned(), prefix.to_owned());
    if claims.is_empty() {
        tags.remove(CLAIMS_TAG);
    } else {
        tags.insert(CLAIMS_TAG.to_owned(), claims.join(" "));
    }
    object["Tags"] = json!(tags);
}

/// Returns the tags to hold during a write. Tags and settings cannot change in one request, so these mark
/// both the old and the new settings as managed, in case the run is killed between the two.
pub(crate) fn transitional_tags(live: &Value, object: &Value) -> Tags {
    let old_claims = RESETTABLE_FIELDS.into_iter().chain(["Tier"]).filter(|field| is_claimed(live, field));
    let old_claims = old_claims
        .filter_map(|field| claim(live, field))
        .filter(|old_claims| claims(object).all(|new| new != old_claims));
    let combined_claims: Vec<_> = claims(object).map(str::to_owned).chain(old_claims).collect();
    let mut tags = parse_tags(&object["Tags"]);
    if !combined_claims.is_empty() {
        tags.insert(CLAIMS_TAG.to_owned(), combined_claims.join(" "));
    }
    tags
}

/// Returns the tags of a new parameter, for `PutParameter`. Only AWS may set those that start with `aws:`.
pub(crate) fn for_creation(object: &Value) -> Vec<Value> {
    let tags = parse_tags(&object["Tags"]).into_iter().filter(|(key, _)| !key.starts_with("aws:"));
    tags.map(|(key, value)| json!({"Key": key, "Value": value})).collect()
}

/// Updates the `bareplane-owner` and `bareplane-fields` tags, and no others. Missing permission to tag causes
/// only a warning.
pub(crate) fn update(client: &mut ServiceClient, name: &str, old: &Tags, new: &Tags) -> Result<(), ApiError> {
    let changed_keys = [OWNER_TAG, CLAIMS_TAG].into_iter().filter(|key| old.get(*key) != new.get(*key));
    let (tags_to_add, keys_to_remove): (Vec<_>, Vec<_>) =
        changed_keys.partition(|key| new.contains_key(*key));
    let tags_to_add = tags_to_add.into_iter().map(|key| json!({"Key": key, "Value": new.get(key)})).collect();
    let keys_to_remove = keys_to_remove.into_iter().map(Value::from).collect();
    let requests: [(_, _, Vec<Value>); 2] =
        [("AddTagsToResource", "Tags", tags_to_add), ("RemoveTagsFromResource", "TagKeys", keys_to_remove)];

    for (operation, field, tag_entries) in
        requests.into_iter().filter(|(.., tag_entries)| !tag_entries.is_empty())
    {
        match client
            .call(operation, &json!({"ResourceType": "Parameter", "ResourceId": name, field: tag_entries}))
        {
            Err(error) if matches!(error.class, ErrorClass::Auth | ErrorClass::Rejected) => {
                warn_untagged(name, &error);
            }
            result => result.map(drop)?,
        }
    }

    Ok(())
}

pub(crate) fn warn_untagged(name: &str, error: &ApiError) {
    cli::warn_with_hint(
        format!("tagging {name}: {}: settings that the document drops later may stay", error.code),
        "allow ssm:AddTagsToResource, ssm:RemoveTagsFromResource and ssm:ListTagsForResource",
    );
}
