//! The responses and errors of Image Builder.

use aws::ApiError;
use aws::change::Tags;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::kind::HASH_TAG;

/// The fields that the items of all `List` responses share, such as `ImageRecipeSummary`.
#[derive(Debug, Deserialize)]
pub(crate) struct ResourceSummary {
    pub(crate) arn: String,
    pub(crate) name: String,
    /// A `ComponentVersion` never has tags.
    tags: Option<Tags>,
}

/// The resource in a `Get` response, such as `ImagePipeline`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Resource {
    pub(crate) tags: Option<Tags>,
    pub(crate) date_created: Option<String>,
    pub(crate) date_updated: Option<String>,
    /// The other fields, which depend on the kind.
    #[serde(flatten)]
    pub(crate) fields: Map<String, Value>,
}

impl Resource {
    /// Returns the content hash; `None` if another tool has created the resource.
    pub(crate) fn hash(&self) -> Option<&String> {
        self.tags.as_ref()?.get(HASH_TAG)
    }
}

/// A version of a component or recipe.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) number: [u64; 3],
    pub(crate) arn: String,
    /// The content hash: `None` until the tags have been read, and empty if the version has no hash tag.
    pub(crate) hash: Option<String>,
}

impl Version {
    /// Reads the number from an ARN such as `…:component/harden/1.0.2/1`; a recipe has no build number.
    /// Returns `None` for a version of another resource than `name`.
    pub(crate) fn from_summary(summary: &ResourceSummary, name: &str) -> Option<Self> {
        let mut segments = summary.arn.split('/').skip(1);
        if segments.next()? != name {
            return None;
        }
        let mut version_parts = segments.next()?.split('.').map(str::parse);
        let mut next_part = || version_parts.next()?.ok();
        let hash = summary.tags.as_ref().and_then(|tags| tags.get(HASH_TAG)).cloned();
        Some(Self { number: [next_part()?, next_part()?, next_part()?], arn: summary.arn.clone(), hash })
    }
}

pub(crate) fn is_not_found(error: &ApiError) -> bool {
    error.code == "ResourceNotFoundException"
}

/// Whether a request may have failed because a new resource has not propagated yet. Image Builder reports
/// a new instance profile as an invalid parameter.
pub(crate) fn is_propagation_delay(error: &ApiError) -> bool {
    is_not_found(error) || error.message.contains("instance profile does not exist")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_version_number_is_read_from_the_arn() {
        let number = |arn: &str| {
            let summary = ResourceSummary { arn: arn.to_owned(), name: "harden".to_owned(), tags: None };
            Version::from_summary(&summary, "harden").map(|version| version.number)
        };
        assert_eq!(number("arn:aws:imagebuilder:r:1:component/harden/1.0.12/1"), Some([1, 0, 12]));
        assert_eq!(number("arn:aws:imagebuilder:r:1:component/harden-more/1.0.12/1"), None);
    }

    #[test]
    fn a_summary_requires_an_arn_but_no_tags() {
        let parse = |item: Value| aws::parse_response::<ResourceSummary>("ListComponents", &item);
        assert!(parse(json!({"arn": "arn:a", "name": "a", "tags": null})).is_ok());
        let error = parse(json!({"name": "a"})).unwrap_err();
        assert_eq!(error.to_string(), "unexpected response to ListComponents: missing field `arn`");
    }

    // aws/aws-cdk#11441
    #[test]
    fn an_unknown_instance_profile_is_a_propagation_delay() {
        let api_error = |message: &str| ApiError {
            class: aws::ErrorClass::Rejected,
            code: "InvalidParameterValueException".to_owned(),
            message: message.to_owned(),
            status: 400,
            retry_after: None,
            body: Box::default(),
            hint: None,
        };
        assert!(is_propagation_delay(&api_error("this instance profile does not exist")));
        assert!(!is_propagation_delay(&api_error("no such subnet")));
    }
}
