//! The tags that record which document owns a parameter, and which of its settings the document set.

use aws::{ApiError, ErrorClass};
use aws_change::{Tags, foreign_owner, parse_tags};
use aws_options::ServiceClient;
use serde_json::{Value, json};

/// Holds the `--prefix` of the owning document.
pub(crate) const OWNER_TAG: &str = "bareplane-owner";
/// Holds a claim for each optional setting that the document names: its field, and a hash of its value.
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

/// Sets the owner tag of `object`, and claims `fields` in the claims tag.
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

/// Returns the tags to hold during a write. Tags and settings cannot change in one request, so these claim
/// both the old and the new settings: a killed run leaves no setting unclaimed.
pub(crate) fn transitional(live: &Value, object: &Value) -> Tags {
    let old = RESETTABLE_FIELDS.into_iter().chain(["Tier"]).filter(|field| is_claimed(live, field));
    let old = old.filter_map(|field| claim(live, field)).filter(|old| claims(object).all(|new| new != old));
    let combined: Vec<_> = claims(object).map(str::to_owned).chain(old).collect();
    let mut tags = parse_tags(&object["Tags"]);
    if !combined.is_empty() {
        tags.insert(CLAIMS_TAG.to_owned(), combined.join(" "));
    }
    tags
}

/// Returns the tags of a new parameter, for `PutParameter`. Only AWS may set those that start with `aws:`.
pub(crate) fn for_creation(object: &Value) -> Vec<Value> {
    let tags = parse_tags(&object["Tags"]).into_iter().filter(|(key, _)| !key.starts_with("aws:"));
    tags.map(|(key, value)| json!({"Key": key, "Value": value})).collect()
}

/// Updates the owner and claims tags, and no others. Missing permission to tag causes only a warning.
pub(crate) fn update(client: &mut ServiceClient, name: &str, old: &Tags, new: &Tags) -> Result<(), ApiError> {
    let changed = [OWNER_TAG, CLAIMS_TAG].into_iter().filter(|key| old.get(*key) != new.get(*key));
    let (set, removed): (Vec<_>, Vec<_>) = changed.partition(|key| new.contains_key(*key));
    let set = set.into_iter().map(|key| json!({"Key": key, "Value": new.get(key)})).collect();
    let removed = removed.into_iter().map(Value::from).collect();
    let requests: [(_, _, Vec<Value>); 2] =
        [("AddTagsToResource", "Tags", set), ("RemoveTagsFromResource", "TagKeys", removed)];
    for (operation, field, list) in requests.into_iter().filter(|(.., list)| !list.is_empty()) {
        match client.call(operation, &json!({"ResourceType": "Parameter", "ResourceId": name, field: list})) {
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
