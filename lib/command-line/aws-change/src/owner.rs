//! Recognises resources that another tool manages.

use std::collections::BTreeMap;

use aws::{ApiError, ErrorClass};
use aws_options::ServiceClient;
use cli::{Context, Result};
use plan_apply::RefusedChange;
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

/// The `--adopt` option.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct AdoptArgs {
    /// Change resources even if their tags name another owner, such as a stack or Terraform
    #[arg(long)]
    pub adopt: bool,
}

/// Reads tags in any of the API's forms: a map, or a list of `Key` and `Value` in either case.
pub fn parse_tags(tags: &Value) -> Tags {
    let pair = |key: Option<&str>, value: Option<&str>| Some((key?.to_owned(), value?.to_owned()));
    let tags_from_map =
        tags.as_object().into_iter().flatten().filter_map(|(key, value)| pair(Some(key), value.as_str()));
    let tags_from_list = tags.as_array().into_iter().flatten().filter_map(|tag| {
        pair(tag["Key"].as_str().or(tag["key"].as_str()), tag["Value"].as_str().or(tag["value"].as_str()))
    });
    tags_from_map.chain(tags_from_list).collect()
}

/// Names the tool that manages a resource, if its tags do.
pub fn foreign_owner(tags: &Tags) -> Option<String> {
    let lowercase_letters =
        |text: &str| text.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphabetic(), "");
    let known_owner = OWNER_TAGS.iter().find_map(|(key, owner)| Some(format!("{owner} {}", tags.get(*key)?)));
    known_owner.or_else(|| {
        tags.iter().find_map(|(key, value)| {
            let (key_letters, value_letters) = (lowercase_letters(key), lowercase_letters(value));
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
pub fn optional_tags(response: std::result::Result<Value, ApiError>, name: &str) -> Result<Option<Value>> {
    let context = format!("reading the tags of {name}");
    match response {
        Err(error) if matches!(error.class, ErrorClass::Auth | ErrorClass::Rejected) => {
            cli::verbose(format!("{context}: {error}"));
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
    let response = client.call("ListTagsForResource", &json!({"ResourceType": kind, "ResourceId": id}));
    Ok(optional_tags(response, id)?.map(|response| parse_tags(&response["TagList"])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tags_that_name_a_managing_tool_indicate_an_owner() {
        let is_owned = |key: &str, value: &str| {
            foreign_owner(&parse_tags(&json!([{"Key": key, "Value": value}]))).is_some()
        };
        assert!(is_owned("aws:cloudformation:stack-name", "web"));
        assert!(is_owned("ManagedBy", "Terraform") && is_owned("acme:managed_by", "aws-cdk"));
        assert!(is_owned("Terraform", "true") && is_owned("managed-by", "external-secrets"));
        assert!(!is_owned("ManagedBy", "platform team") && !is_owned("Terraform", "false"));
        assert!(!is_owned("project", "terraform"));
    }
}
