//! The actions that a principal may need although `CloudTrail` shows no event with their name.

use iam::pattern;
use serde_json::Value;

/// Actions that `CloudTrail` does not record, or records only if data events are enabled. A trail can
/// also exclude the events of KMS.
/// <https://docs.aws.amazon.com/awscloudtrail/latest/userguide/logging-data-events-with-cloudtrail.html>
pub(crate) const UNRECORDED_ACTIONS: [&str; 102] = [
    "aoss:APIAccessAll",
    "appconfig:GetLatestConfiguration",
    "appconfig:StartConfigurationSession",
    "appsync:GraphQL",
    "aps:*",
    "bedrock:ApplyGuardrail",
    "bedrock:Invoke*",
    "bedrock:Retrieve*",
    "cassandra:*",
    "cloudfront-keyvaluestore:*",
    "cloudtrail-data:*",
    "cloudwatch:GetMetric*",
    "cloudwatch:ListMetrics",
    "cloudwatch:PutMetricData",
    "codecommit:Git*",
    "cognito-identity:Get*",
    "dax:*Item*",
    "dax:Query",
    "dax:Scan",
    "dsql:DbConnect*",
    "dynamodb:*Item*",
    "dynamodb:GetRecords",
    "dynamodb:GetShardIterator",
    "dynamodb:PartiQL*",
    "dynamodb:Query",
    "dynamodb:Scan",
    "ebs:*",
    "ec2messages:*",
    "elasticache:Connect",
    "elasticfilesystem:Client*",
    "es:ESHttp*",
    "events:PutEvents",
    "events:PutPartnerEvents",
    "execute-api:*",
    "firehose:PutRecord*",
    "geo-maps:*",
    "geo-places:*",
    "geo-routes:*",
    "iam:CreateServiceLinkedRole",
    "iam:PassRole",
    "iot:*ThingShadow*",
    "iot:Connect",
    "iot:Publish",
    "iot:Receive",
    "iot:RetainPublish",
    "iot:Subscribe",
    "iotsitewise:*PropertyValue*",
    "kafka-cluster:*",
    "kinesis:*Record*",
    "kinesis:GetShardIterator",
    "kinesis:SubscribeToShard",
    "kinesisvideo:*Media*",
    "kms:Decrypt",
    "kms:Encrypt",
    "kms:GenerateDataKey*",
    "kms:ReEncrypt*",
    "lambda:Invoke*",
    "logs:*LogDeliver*",
    "logs:FilterLogEvents",
    "logs:GetLogEvents",
    "logs:PutLogEvents",
    "memorydb:Connect",
    "mobiletargeting:Send*",
    "neptune-db:*",
    "neptune-graph:*DataViaQuery",
    "personalize:GetPersonalizedRanking",
    "personalize:GetRecommendations",
    "personalize:PutEvents",
    "rds-data:*",
    "rds-db:*",
    "rum:PutRumEvents",
    "s3-object-lambda:*",
    "s3-outposts:*Object*",
    "s3:*MultipartUpload*",
    "s3:*Object*",
    "s3:ListBucket*",
    "s3express:CreateSession",
    "s3tables:*TableData",
    "s3vectors:*Vectors",
    "sagemaker:*Record",
    "sagemaker:InvokeEndpoint*",
    "servicediscovery:DiscoverInstances*",
    "ses:Send*",
    "sms-voice:Send*",
    "sns:Publish*",
    "sqs:*Message*",
    "ssmmessages:*",
    "states:GetActivityTask",
    "states:InvokeHTTPEndpoint",
    "states:SendTask*",
    "states:StartSyncExecution",
    "sts:GetServiceBearerToken",
    "sts:SetContext",
    "sts:SetSourceIdentity",
    "sts:TagSession",
    "swf:PollFor*",
    "swf:Respond*",
    "timestream:Select*",
    "timestream:WriteRecords",
    "verifiedpermissions:*IsAuthorized*",
    "vpc-lattice-svcs:*",
    "xray:*",
];

/// Names that suggest a data event or a mere permission, in any service.
const DATA_ACTION_NAMES: [&str; 10] = [
    "*:Connect",
    "*:Invoke*",
    "*:Pass*",
    "*:Publish",
    "*:Put*Events",
    "*:Send*Message*",
    "*:Use*",
    "s3:BypassGovernanceRetention",
    "s3:Replicate*",
    "ssm:UpdateInstanceInformation",
];

/// Calls that need further actions, depending on their parameters.
const DEPENDENT_ACTIONS: [(&str, &[&str]); 9] = [
    ("autoscaling:*AutoScalingGroup", &["ec2:RunInstances", "ec2:CreateTags"]),
    ("ec2:CreateFleet", &["ec2:RunInstances", "ec2:CreateTags"]),
    ("ec2:RunInstances", &["ssm:GetParameters"]),
    ("ecr:PutImage", &["ecr:BatchCheckLayerAvailability"]),
    (
        "lambda:CreateFunction",
        &["lambda:GetLayerVersion", "ec2:DescribeSecurityGroups", "ec2:DescribeSubnets", "ec2:DescribeVpcs"],
    ),
    (
        "lambda:UpdateFunctionConfiguration",
        &["lambda:GetLayerVersion", "ec2:DescribeSecurityGroups", "ec2:DescribeSubnets", "ec2:DescribeVpcs"],
    ),
    ("s3:CreateBucket", &["s3:PutBucketAcl", "s3:PutBucketOwnershipControls", "s3:PutBucketVersioning"]),
    ("secretsmanager:BatchGetSecretValue", &["secretsmanager:GetSecretValue", "secretsmanager:ListSecrets"]),
    ("ssm:StartSession", &["ssm:ResumeSession", "ssm:TerminateSession"]),
];

/// The action that tags a new resource, for the services in which it is not `TagResource`.
const TAGGING_ACTIONS: [(&str, &[&str]); 17] = [
    ("acm", &["AddTagsToCertificate"]),
    ("autoscaling", &["CreateOrUpdateTags"]),
    ("cloudtrail", &["AddTags"]),
    ("ec2", &["CreateTags"]),
    ("elasticache", &["AddTagsToResource"]),
    ("elasticloadbalancing", &["AddTags"]),
    ("elasticmapreduce", &["AddTags"]),
    ("es", &["AddTags"]),
    ("firehose", &["TagDeliveryStream"]),
    ("kinesis", &["AddTagsToStream"]),
    ("logs", &["TagLogGroup", "TagResource"]),
    ("rds", &["AddTagsToResource"]),
    ("redshift", &["CreateTags"]),
    ("sagemaker", &["AddTags"]),
    ("sqs", &["TagQueue"]),
    ("ssm", &["AddTagsToResource"]),
    ("sts", &["TagSession"]),
];

/// Whether the name of an action, not a pattern, suggests that it has no management event.
pub(crate) fn has_data_action_name(action: &str) -> bool {
    !action.contains(['*', '?']) && DATA_ACTION_NAMES.iter().any(|name| pattern::matches_action(name, action))
}

/// Returns the actions that a call may have needed besides its own.
pub(crate) fn possible_actions(action: &str, parameters: &Value) -> Vec<String> {
    let entries = DEPENDENT_ACTIONS.iter().filter(|(call, _)| pattern::matches_action(call, action));
    let mut actions: Vec<_> =
        entries.flat_map(|(_, actions)| actions.iter()).map(ToString::to_string).collect();
    // The event does not show the tags of a launch template.
    if action == "ec2:RunInstances" && parameters.get("launchTemplate").is_some() {
        actions.push("ec2:CreateTags".to_owned());
    }
    actions
}

/// Returns the actions that a call needed because it tagged a resource while creating it.
pub(crate) fn tagging_actions(action: &str, parameters: &Value) -> Vec<String> {
    let Some((service, call)) = action.split_once(':') else { return Vec::new() };
    let is_read = ["Describe", "Get", "List", "Search"].iter().any(|verb| call.starts_with(verb));
    if is_read || call.contains("Tag") || call.starts_with("Untag") || !has_tags(parameters) {
        return Vec::new();
    }
    match TAGGING_ACTIONS.iter().find(|(name, _)| *name == service) {
        Some((_, names)) => names.iter().map(|name| format!("{service}:{name}")).collect(),
        None if service == "iam" => vec![format!("iam:Tag{}", call.trim_start_matches("Create"))],
        None => vec![format!("{service}:TagResource")],
    }
}

/// Whether request parameters have a list of tags, at any depth.
fn has_tags(parameters: &Value) -> bool {
    let is_tag_list = |name: &str, value: &Value| {
        let name = name.to_ascii_lowercase();
        let is_filled = value.as_array().is_some_and(|items| !items.is_empty())
            || value.as_object().is_some_and(|fields| !fields.is_empty());
        is_filled && (name.starts_with("tag") || name.ends_with("tags"))
    };
    let mut fields = parameters.as_object().into_iter().flatten();
    fields.any(|(name, value)| is_tag_list(name, value) || has_tags(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn creating_a_resource_with_tags_uses_the_tagging_action_of_its_service() {
        let tagged = json!({"tags": [{"key": "team", "value": "shop"}]});
        let calls = ["iam:CreateRole", "lambda:CreateFunction", "ssm:PutParameter"];
        let expected = [["iam:TagRole"], ["lambda:TagResource"], ["ssm:AddTagsToResource"]];
        assert_eq!(calls.map(|call| tagging_actions(call, &tagged)), expected);
        let nested = json!({"CreateFleetRequest": {"TagSpecification": {"ResourceType": "instance"}}});
        assert_eq!(tagging_actions("ec2:CreateFleet", &nested), ["ec2:CreateTags"]);
        assert!(tagging_actions("ec2:DeleteTags", &tagged).is_empty());
        assert!(tagging_actions("ec2:RunInstances", &json!({"tags": []})).is_empty());
    }
}
