//! Builds Image Builder requests, in which references to other resources are replaced by ARNs.

use cli::Error;
use cluster_records::ImageBuilderRequest;
use plan_apply::DesiredObject;
use serde_json::Value;

use crate::kind::{Kind, parse_reference};

#[derive(Clone, Debug)]
pub(crate) struct AccountRegion {
    pub(crate) region: String,
    pub(crate) account: String,
}

impl AccountRegion {
    /// Returns the error for credentials or an ARN of another account or region.
    pub(crate) fn mismatch(&self, actual: &str) -> Error {
        let reason = format!("the document is for {} in {}, but this is {actual}", self.account, self.region);
        Error::invalid("comparing", reason).hint("use --region, or the credentials of the other account")
    }

    fn arn(&self, kind: &Kind, name: &str) -> String {
        let partition = aws::Partition::from_region(&self.region).name;
        format!("arn:{partition}:imagebuilder:{}:{}:{}/{name}", self.region, self.account, kind.arn_type)
    }
}

/// Builds a request body without its `clientToken`. `find_arn` resolves a reference.
pub(crate) fn build_body(
    object: &Value,
    version: Option<&str>,
    find_arn: &dyn Fn(&str) -> Option<String>,
) -> Value {
    let mut request = resolve_references(object, find_arn);
    if let Some(version) = version {
        request["semanticVersion"] = version.into();
    }
    request
}

fn resolve_references(value: &Value, find_arn: &dyn Fn(&str) -> Option<String>) -> Value {
    match value {
        Value::Object(fields) => {
            let resolve_field = |(name, value): (&String, &Value)| {
                let arn = if name.ends_with("Arn") { value.as_str().and_then(find_arn) } else { None };
                (name.clone(), arn.map_or_else(|| resolve_references(value, find_arn), Value::String))
            };
            Value::Object(fields.iter().map(resolve_field).collect())
        }
        Value::Array(items) => items.iter().map(|item| resolve_references(item, find_arn)).collect(),
        other => other.clone(),
    }
}

/// Returns the references to other resources that `value` contains.
pub(crate) fn references(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => {
            let arns = fields
                .iter()
                .filter(|(name, _)| name.ends_with("Arn"))
                .filter_map(|(_, value)| value.as_str());
            let direct_references = arns.filter(|text| parse_reference(text).is_some()).map(str::to_owned);
            direct_references.chain(fields.values().flat_map(references)).collect()
        }
        Value::Array(items) => items.iter().flat_map(references).collect(),
        _ => Vec::new(),
    }
}

/// Returns the requests that create all resources in an empty account.
pub(crate) fn create_requests(
    resources: &[DesiredObject],
    location: &AccountRegion,
) -> Vec<ImageBuilderRequest> {
    const FIRST_VERSION: &str = "1.0.0";

    let find_arn = |reference: &str| {
        let (kind, name, hash) = parse_reference(reference)?;
        let path = match hash {
            None => name.to_owned(),
            // The ARN of a component ends with a build number.
            Some(_) if kind.prefix == "component" => format!("{name}/{FIRST_VERSION}/1"),
            Some(_) => format!("{name}/{FIRST_VERSION}"),
        };
        Some(location.arn(kind, &path))
    };

    let create_request = |resource: &DesiredObject| {
        let (kind, _, hash) = parse_reference(&resource.name)?;
        Some(ImageBuilderRequest {
            name: resource.name.clone(),
            operation: format!("Create{}", kind.api_name),
            request: build_body(resource.object.as_ref()?, hash.map(|_| FIRST_VERSION), &find_arn),
        })
    };
    resources.iter().filter_map(create_request).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_references_are_replaced_by_arns() {
        let object = json!({"name": "recipe/x", "components": [{"componentArn": "component/a@1"}, {"componentArn": "arn:x"}]});
        assert_eq!(references(&object), ["component/a@1"]);
        let request = build_body(&object, Some("1.0.0"), &|name| {
            if name == "component/a@1" { Some("arn:a".to_owned()) } else { None }
        });
        let arns = json!([{"componentArn": "arn:a"}, {"componentArn": "arn:x"}]);
        assert_eq!(request, json!({"name": "recipe/x", "components": arns, "semanticVersion": "1.0.0"}));
    }
}
