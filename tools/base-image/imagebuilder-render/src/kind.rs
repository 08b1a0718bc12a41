//! The kinds of Image Builder resources, and the references that name a resource in a plan.

/// A kind of Image Builder resource, with its names in the API.
pub(crate) struct Kind {
    /// The first segment of a reference, such as `recipe` in `recipe/base`.
    pub(crate) prefix: &'static str,
    /// The name in operations, such as `ImageRecipe` in `GetImageRecipe`.
    pub(crate) api_name: &'static str,
    /// The field of the `Get` response that holds the resource.
    pub(crate) response_field: &'static str,
    /// The resource type in ARNs.
    pub(crate) arn_type: &'static str,
    /// The field that holds the ARN in requests, responses and other resources.
    pub(crate) arn_field: &'static str,
    /// The fields that each update must repeat, or they are reset. Empty for an immutable kind.
    pub(crate) update_fields: &'static [&'static str],
}

pub(crate) const KINDS: [Kind; 5] = [
    Kind {
        prefix: "component",
        api_name: "Component",
        response_field: "component",
        arn_type: "component",
        arn_field: "componentBuildVersionArn",
        update_fields: &[],
    },
    Kind {
        prefix: "recipe",
        api_name: "ImageRecipe",
        response_field: "imageRecipe",
        arn_type: "image-recipe",
        arn_field: "imageRecipeArn",
        update_fields: &[],
    },
    Kind {
        prefix: "infrastructure",
        api_name: "InfrastructureConfiguration",
        response_field: "infrastructureConfiguration",
        arn_type: "infrastructure-configuration",
        arn_field: "infrastructureConfigurationArn",
        update_fields: &[
            "description",
            "instanceMetadataOptions",
            "instanceProfileName",
            "instanceTypes",
            "keyPair",
            "logging",
            "parentInstance",
            "placement",
            "resourceTags",
            "securityGroupIds",
            "snsTopicArn",
            "subnetId",
            "terminateInstanceOnCompletion",
            "terminateInstanceOnFailure",
        ],
    },
    Kind {
        prefix: "distribution",
        api_name: "DistributionConfiguration",
        response_field: "distributionConfiguration",
        arn_type: "distribution-configuration",
        arn_field: "distributionConfigurationArn",
        update_fields: &["description", "distributions"],
    },
    Kind {
        prefix: "pipeline",
        api_name: "ImagePipeline",
        response_field: "imagePipeline",
        arn_type: "image-pipeline",
        arn_field: "imagePipelineArn",
        update_fields: &[
            "description",
            "distributionConfigurationArn",
            "enhancedImageMetadataEnabled",
            "executionRole",
            "imageRecipeArn",
            "imageScanningConfiguration",
            "imageTags",
            "imageTestsConfiguration",
            "infrastructureConfigurationArn",
            "loggingConfiguration",
            "schedule",
            "status",
            "workflows",
        ],
    },
];

/// The tag that holds the hash of an immutable resource's content.
pub(crate) const HASH_TAG: &str = "bareplane-sha256";

/// Splits a reference such as `component/harden@3f5a9c1b2d4e` into kind, name and content hash. Only
/// immutable resources have a hash.
pub(crate) fn parse_reference(reference: &str) -> Option<(&'static Kind, &str, Option<&str>)> {
    let (prefix, name) = reference.split_once('/')?;
    let kind = KINDS.iter().find(|kind| kind.prefix == prefix)?;
    let (name, hash) = name.split_once('@').map_or((name, None), |(name, hash)| (name, Some(hash)));
    Some((kind, name, hash))
}
