//! The catalogue of AWS actions from `--actions`: which exist, and which support resource-level permissions.

use std::collections::BTreeMap;

use cli::{Context, Error, Input};
use iam::pattern;
use serde::Deserialize;
use serde_json::Value;

/// Size limit of a catalogue file. Parliament's definitions of all services take 10 MB.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// A catalogue with more services than this is taken to have all of them.
const PARTIAL_CATALOGUE_MAX_SERVICES: usize = 100;

/// Common misspellings and informal names of services, with their IAM prefixes.
const SERVICE_CORRECTIONS: [(&str, &str); 9] = [
    ("dyanmodb", "dynamodb"),
    ("efs", "elasticfilesystem"),
    ("elb", "elasticloadbalancing"),
    ("elbv2", "elasticloadbalancing"),
    ("emr", "elasticmapreduce"),
    ("eventbridge", "events"),
    ("msk", "kafka"),
    ("secretmanager", "secretsmanager"),
    ("stepfunctions", "states"),
];
/// Common actions that work only with the resource `*`.
const WILDCARD_ONLY_ACTIONS: [&str; 11] = [
    "cloudwatch:PutMetricData",
    "ec2messages:*",
    "ecr-public:GetAuthorizationToken",
    "ecr:GetAuthorizationToken",
    "kms:GenerateRandom",
    "secretsmanager:GetRandomPassword",
    "ssmmessages:*",
    "sts:GetCallerIdentity",
    "sts:GetServiceBearerToken",
    "xray:PutTelemetryRecords",
    "xray:PutTraceSegments",
];

/// Returns the IAM prefix for a misspelt or informal service name.
pub(crate) fn correct_service(service: &str) -> Option<&'static str> {
    SERVICE_CORRECTIONS.iter().find(|(name, _)| name.eq_ignore_ascii_case(service)).map(|(_, prefix)| *prefix)
}

/// The known actions, keyed by service prefix in lower case.
#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    services: BTreeMap<String, Vec<Action>>,
    /// The actions that each API operation requires, keyed by `service:operation` in lower case.
    operations: BTreeMap<String, Vec<String>>,
}

#[derive(Debug)]
struct Action {
    name: String,
    supports_resources: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    name: String,
    actions: Vec<ServiceAction>,
    #[serde(default)]
    operations: Vec<Operation>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceAction {
    name: String,
    #[serde(default)]
    resources: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Operation {
    name: String,
    #[serde(default)]
    authorized_actions: Vec<AuthorizedAction>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AuthorizedAction {
    name: String,
    service: String,
}

/// A service in Parliament's `iam_definition.json`.
#[derive(Deserialize)]
struct ParliamentService {
    prefix: String,
    privileges: Vec<Privilege>,
}

#[derive(Deserialize)]
struct Privilege {
    privilege: String,
    #[serde(default)]
    resource_types: Vec<ResourceType>,
}

#[derive(Deserialize)]
struct ResourceType {
    #[serde(default)]
    resource_type: String,
}

impl Catalogue {
    pub(crate) fn read(inputs: &[Input]) -> cli::Result<Self> {
        let mut catalogue = Self::default();
        for input in inputs {
            let catalogue_json = input.read_text(MAX_FILE_BYTES)?;
            let context = format!("reading {input}");
            if let Ok(service) = serde_json::from_str::<Service>(&catalogue_json) {
                catalogue.add_aws_service(service);
            } else if let Ok(definitions) = serde_json::from_str::<Vec<ParliamentService>>(&catalogue_json) {
                for definition in definitions {
                    catalogue.add_parliament_service(definition);
                }
            } else {
                serde_json::from_str::<Value>(&catalogue_json).invalid(&context)?;
                let hint = "https://servicereference.us-east-1.amazonaws.com has a file for every service";
                return Err(Error::invalid(context, "it lists no actions of a service").hint(hint));
            }
        }

        Ok(catalogue)
    }

    fn add_aws_service(&mut self, service: Service) {
        let prefix = service.name.to_ascii_lowercase();
        for operation in service.operations {
            let qualified_name = |action: AuthorizedAction| format!("{}:{}", action.service, action.name);
            let actions = operation.authorized_actions.into_iter().map(qualified_name).collect();
            self.operations.insert(format!("{prefix}:{}", operation.name.to_ascii_lowercase()), actions);
        }

        let to_action = |entry: ServiceAction| Action {
            supports_resources: !entry.resources.is_empty(),
            name: entry.name,
        };
        self.services.entry(prefix).or_default().extend(service.actions.into_iter().map(to_action));
    }

    fn add_parliament_service(&mut self, service: ParliamentService) {
        let to_action = |entry: Privilege| Action {
            supports_resources: entry.resource_types.iter().any(|kind| !kind.resource_type.is_empty()),
            name: entry.privilege,
        };
        let actions = service.privileges.into_iter().map(to_action);
        // Some prefixes are shared by two services.
        self.services.entry(service.prefix.to_ascii_lowercase()).or_default().extend(actions);
    }

    fn matching_actions(&self, term: &str) -> Option<impl Iterator<Item = &Action>> {
        let (service, name) = term.split_once(':')?;
        let actions = self.services.get(&service.to_ascii_lowercase())?;
        Some(actions.iter().filter(move |action| pattern::matches_action(name, &action.name)))
    }

    /// Returns whether any action matches the pattern, or `None` if the catalogue cannot decide.
    pub(crate) fn has_action(&self, term: &str) -> Option<bool> {
        let (service, _) = term.split_once(':')?;
        if service.contains(['*', '?', '$']) || term.contains("${") {
            return None;
        }

        match self.matching_actions(term) {
            Some(mut actions) => Some(actions.next().is_some()),
            // A missing service proves nothing unless the catalogue covers most services.
            None if self.services.len() > PARTIAL_CATALOGUE_MAX_SERVICES => Some(false),
            None => None,
        }
    }

    /// Returns whether any matching action supports resource-level permissions, or `None` if that is unknown.
    pub(crate) fn supports_resources(&self, term: &str) -> Option<bool> {
        let wildcard_only = || {
            if WILDCARD_ONLY_ACTIONS.iter().any(|action| pattern::covers(action, term)) {
                Some(false)
            } else {
                None
            }
        };
        self.matching_actions(term)
            .map(|mut actions| actions.any(|action| action.supports_resources))
            .or_else(wildcard_only)
    }

    pub(crate) fn required_actions(&self, service: &str, operation: &str) -> Option<&[String]> {
        let action_names = self.operations.get(&format!("{service}:{}", operation.to_ascii_lowercase()))?;
        Some(action_names).filter(|actions| !actions.is_empty()).map(Vec::as_slice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn catalogue(text: &str) -> cli::Result<Catalogue> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        Catalogue::read(&[Input::File(file.path().into())])
    }

    // aws-cloudformation/cfn-lint#1117
    #[test]
    fn corrects_misspelt_and_informal_service_names() {
        let actual = ["dyanmodb", "secretmanager", "ELB", "dynamodb", "cloudsearch", "s3", "new-service"]
            .map(correct_service);
        let expected =
            [Some("dynamodb"), Some("secretsmanager"), Some("elasticloadbalancing"), None, None, None, None];
        assert_eq!(actual, expected);
    }

    #[test]
    fn aws_and_parliament_formats_give_the_same_results() {
        let aws = r#"{"Name": "s3", "Actions": [{"Name": "GetObject", "Resources": [{"Name": "object"}]}, {"Name": "ListAllMyBuckets"}],
            "Operations": [{"Name": "HeadObject", "AuthorizedActions": [{"Name": "GetObject", "Service": "s3"}]}]}"#;
        let parliament = r#"[{"prefix": "s3", "privileges": [{"privilege": "GetObject", "resource_types": [{"resource_type": "object*"}]},
            {"privilege": "ListAllMyBuckets", "resource_types": [{"resource_type": ""}]}]}]"#;
        for text in [aws, parliament] {
            let action_catalogue = catalogue(text).unwrap();
            assert_eq!(
                (
                    action_catalogue.has_action("S3:getobject"),
                    action_catalogue.has_action("s3:HeadBucket"),
                    action_catalogue.has_action("sqs:X")
                ),
                (Some(true), Some(false), None)
            );

            assert_eq!(
                (
                    action_catalogue.supports_resources("s3:List*"),
                    action_catalogue.supports_resources("s3:*")
                ),
                (Some(false), Some(true))
            );
        }

        assert_eq!(catalogue(aws).unwrap().required_actions("s3", "HeadObject").unwrap(), ["s3:GetObject"]);
        assert!(catalogue("{}").is_err());
    }
}
