//! Recognises resources that another tool manages.

use std::collections::BTreeMap;

use crate::ServiceClient;
use crate::{ApiError, ErrorClass};
use fault::{Context, Result};
use file_transaction::objects::RefusedChange;
use serde::Deserialize;
use serde_json::{Value, json};

/// The tags of a resource, by key.
pub type Tags = BTreeMap<String, String>;

/// Tags that a service or controller sets on what it creates.
const OWNER_TAGS: [(&str, &str); 5] = [
    ("aws:cloudformation:stack-name", "the CloudFormation stack"),
    ("aws:cloudformation:stack-id", "the CloudFormation stack"),
    ("eks:nodegroup-name", "the EKS node group"),
    ("karpenter.k8s.aws/cluster", "Karpenter in the cluster"),
    ("crossplane-name", "the Crossplane resource"),
];
/// Tools that set no tag themselves, so that their users write `ManagedBy: Terraform` or `Terraform: true`.
const IAC_TOOLS: [&str; 8] = [
    "terraform",
    "opentofu",
    "terragrunt",
    "pulumi",
    "cloudformation",
    "cdk",
    "crossplane",
    "externalsecrets",
];

/// An item of a tag list. EC2 spells its fields in lower case.
#[derive(Debug, Deserialize)]
pub struct Tag {
    #[serde(rename = "Key", alias = "key")]
    key: String,
    #[serde(rename = "Value", alias = "value", default)]
    value: String,
}

/// Converts a tag list to a map.
pub fn tag_map(tags: Vec<Tag>) -> Tags {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

/// Reads the tags of an object in a plan or journal, which may have none.
pub fn parse_tags(tags: &Value) -> Tags {
    let tags = tags.as_object().into_iter().flatten();
    tags.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
}

/// Names the tool that manages a resource, if its tags do.
pub fn foreign_owner(tags: &Tags) -> Option<String> {
    let lowercase_letters =
        |text: &str| text.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphabetic(), "");
    let known_owner = OWNER_TAGS.iter().find_map(|(key, owner)| Some(format!("{owner} {}", tags.get(*key)?)));

    known_owner.or_else(|| {
        tags.iter().find_map(|(key, value)| {
            let key_letters = lowercase_letters(key);
            let value_letters = lowercase_letters(value);
            let is_manager = ["managedby", "provisionedby", "provisioner", "iac"]
                .iter()
                .any(|suffix| key_letters.ends_with(suffix));
            let tool = IAC_TOOLS.iter().find(|tool| {
                (is_manager && value_letters.contains(*tool))
                    || (key_letters.starts_with(*tool) && matches!(&*value_letters, "true" | "yes"))
            });
            tool.map(|tool| format!("{tool} (tag {key}={value})"))
        })
    })
}

/// Builds the refusal to change a resource that another tool owns.
pub fn refuse_owned(name: &str, owner: &str) -> RefusedChange {
    let fix = Some("change it there, or take it over with --adopt".to_owned());
    RefusedChange { name: name.to_owned(), reason: format!("it belongs to {owner}"), fix }
}

/// Unwraps the response to a request for tags; `None` if the credentials may not read tags, or the server
/// does not support them.
///
/// # Errors
/// Fails if the request failed for another reason, such as a retryable error.
pub fn optional_tags<T>(response: std::result::Result<T, ApiError>, name: &str) -> Result<Option<T>> {
    let context = format!("reading the tags of {name}");
    match response {
        Err(error) if matches!(error.class, ErrorClass::Auth | ErrorClass::Rejected) => {
            fault::log::verbose(format!("{context}: {error}"));
            Ok(None)
        }
        response => response.map(Some).context(context),
    }
}

/// Reads the tags of a Systems Manager `Parameter`, `Document` or `Association`; `None` if they cannot be
/// read.
///
/// # Errors
/// As [`optional_tags`].
pub fn ssm_tags(client: &mut ServiceClient, kind: &str, id: &str) -> Result<Option<Tags>> {
    let request = json!({"ResourceType": kind, "ResourceId": id});
    Ok(optional_tags(client.call_paginated("ListTagsForResource", &request, "TagList"), id)?.map(tag_map))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tags_that_name_a_managing_tool_indicate_an_owner() {
        let is_owned = |key: &str, value: &str| foreign_owner(&parse_tags(&json!({key: value}))).is_some();
        assert!(is_owned("aws:cloudformation:stack-name", "web"));
        assert!(is_owned("ManagedBy", "Terraform") && is_owned("acme:managed_by", "aws-cdk"));
        assert!(is_owned("Terraform", "true") && is_owned("managed-by", "external-secrets"));
        assert!(!is_owned("ManagedBy", "platform team") && !is_owned("Terraform", "false"));
        assert!(!is_owned("project", "terraform"));
    }
}
