//! Reads `CloudTrail` events and maps them to the IAM actions that they used.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input};
use files::text::InputReader;
use serde::Deserialize;

use crate::catalogue::Catalogue;
use crate::dependent;

/// The actions that `CloudTrail` events show in use.
#[derive(Debug, Default)]
pub(crate) struct Trail {
    /// Action names, keyed by their lower-case form.
    pub(crate) actions: BTreeMap<String, String>,
    /// Actions that the recorded calls may have needed, without an event of their own.
    pub(crate) possible_actions: BTreeSet<String>,
    /// Time of the earliest event. `last_event_at` is that of the latest.
    first_event_at: Option<String>,
    last_event_at: Option<String>,
    event_count: u64,
    /// Up to 100 principals that `--principal` excluded, for the hint if no event matches.
    other_principals: BTreeSet<String>,
}

/// A `CloudTrail` log file, a response of `aws cloudtrail lookup-events`, or a single event.
#[derive(Deserialize)]
struct EventDocument {
    #[serde(rename = "Records")]
    records: Option<Vec<Event>>,
    #[serde(rename = "Events")]
    lookup_events: Option<Vec<LookupEvent>>,
    #[serde(flatten)]
    event: Option<Event>,
}

#[derive(Deserialize)]
struct LookupEvent {
    #[serde(rename = "CloudTrailEvent")]
    event: String,
}

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "eventTime")]
    time: String,
    #[serde(rename = "eventSource")]
    source: String,
    #[serde(rename = "eventName")]
    name: String,
    #[serde(rename = "errorCode")]
    error: Option<String>,
    #[serde(rename = "userIdentity", default)]
    identity: UserIdentity,
    #[serde(rename = "requestParameters", default)]
    parameters: serde_json::Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct UserIdentity {
    arn: Option<String>,
    user_name: Option<String>,
    session_context: Session,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Session {
    session_issuer: Issuer,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Issuer {
    arn: Option<String>,
    user_name: Option<String>,
}

impl UserIdentity {
    /// Returns the ARN of the session's role, or else of the user.
    fn principal_arn(&self) -> &str {
        let issuer = &self.session_context.session_issuer;
        issuer.arn.as_deref().or(self.arn.as_deref()).unwrap_or_default()
    }

    fn has_name(&self, name: &str) -> bool {
        let issuer = &self.session_context.session_issuer;
        [&issuer.arn, &issuer.user_name, &self.arn, &self.user_name]
            .into_iter()
            .any(|candidate| candidate.as_deref() == Some(name))
    }
}

impl Trail {
    /// Reads events from files and directories. With `principal`, keeps only those of that role or user.
    pub(crate) fn read(
        paths: &[PathBuf],
        principal: Option<&str>,
        catalogue: &Catalogue,
    ) -> cli::Result<Self> {
        let mut trail = Self::default();
        for path in paths {
            let mut files = Vec::new();
            collect_files(path, &mut files).context(format!("reading {}", path.display()))?;
            for file in files {
                let input = if file == Path::new("-") { Input::Stdin } else { Input::File(file) };
                let context = format!("reading {input}");
                let event_reader = BufReader::new(InputReader::records(input.open().context(&context)?));
                trail.read_events(event_reader, principal, catalogue).invalid(&context)?;
            }
        }

        if trail.event_count > 0 {
            return Ok(trail);
        }

        let reason = match principal {
            Some(name) if !trail.other_principals.is_empty() => {
                let examples: Vec<_> = trail.other_principals.iter().take(5).map(String::as_str).collect();
                return Err(Error::invalid("reading events", format!("no event of {name}"))
                    .hint(format!("there are events of {}", examples.join(", "))));
            }
            _ => "no CloudTrail events in the files",
        };
        Err(Error::invalid("reading events", reason))
    }

    fn read_events(
        &mut self,
        reader: impl Read,
        principal: Option<&str>,
        catalogue: &Catalogue,
    ) -> serde_json::Result<()> {
        for document in serde_json::Deserializer::from_reader(reader).into_iter::<EventDocument>() {
            let EventDocument { records, lookup_events, event } = document?;
            let lookup_events = lookup_events
                .into_iter()
                .flatten()
                .map(|lookup_events| serde_json::from_str(&lookup_events.event));
            let lookup_events = lookup_events.collect::<Result<Vec<_>, _>>()?;
            for event in records.into_iter().flatten().chain(lookup_events).chain(event) {
                self.add_event(&event, principal, catalogue);
            }
        }

        Ok(())
    }

    fn add_event(&mut self, event: &Event, principal: Option<&str>, catalogue: &Catalogue) {
        if principal.is_some_and(|name| !event.identity.has_name(name)) {
            if self.other_principals.len() < 100 {
                self.other_principals.insert(event.identity.principal_arn().to_owned());
            }
            return;
        }

        self.event_count += 1;
        let time = &event.time;
        if self.first_event_at.as_ref().is_none_or(|since| time < since) {
            self.first_event_at = Some(time.clone());
        }
        if self.last_event_at.as_ref().is_none_or(|until| time > until) {
            self.last_event_at = Some(time.clone());
        }

        // A denied request did not use a permission of the policy.
        let is_denied = |code: &String| code.contains("AccessDenied") || code.contains("Unauthorized");
        if event.error.as_ref().is_none_or(|code| !is_denied(code)) {
            let mut actions = actions_for_event(&event.source, &event.name, catalogue);
            for action in actions.clone() {
                self.possible_actions.extend(dependent::possible_actions(&action, &event.parameters));
                actions.extend(dependent::tagging_actions(&action, &event.parameters));
            }
            self.actions.extend(actions.into_iter().map(|name| (name.to_ascii_lowercase(), name)));
        }
    }

    /// Describes the number of events and their time range.
    pub(crate) fn summary(&self) -> String {
        let format_time = |time: &Option<String>| time.clone().unwrap_or_default();
        format!(
            "{} events from {} to {}",
            self.event_count,
            format_time(&self.first_event_at),
            format_time(&self.last_event_at)
        )
    }
}

/// Appends `path` to `files` or, for a directory, all files below it.
fn collect_files(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if path == Path::new("-") || !fs::metadata(path)?.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }

    let mut children =
        fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    children.sort();

    // Digest files are for integrity validation and hold no events.
    children.retain(|path| !path.ends_with("CloudTrail-Digest"));
    for path in &children {
        collect_files(path, files)?;
    }
    Ok(())
}

/// S3 operations whose IAM actions have different names.
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-with-s3-policy-actions.html>
const S3_OPERATION_ACTIONS: [(&str, &[&str]); 32] = [
    ("CompleteMultipartUpload", &["PutObject"]),
    ("CopyObject", &["GetObject", "PutObject"]),
    ("CreateMultipartUpload", &["PutObject"]),
    ("DeleteBucketCors", &["PutBucketCORS"]),
    ("DeleteBucketEncryption", &["PutEncryptionConfiguration"]),
    ("DeleteBucketLifecycle", &["PutLifecycleConfiguration"]),
    ("DeleteBucketReplication", &["PutReplicationConfiguration"]),
    ("DeleteBucketTagging", &["PutBucketTagging"]),
    ("DeleteObjects", &["DeleteObject"]),
    ("DeletePublicAccessBlock", &["PutBucketPublicAccessBlock"]),
    ("GetBucketEncryption", &["GetEncryptionConfiguration"]),
    ("GetBucketLifecycle", &["GetLifecycleConfiguration"]),
    ("GetBucketLifecycleConfiguration", &["GetLifecycleConfiguration"]),
    ("GetBucketNotificationConfiguration", &["GetBucketNotification"]),
    ("GetBucketReplication", &["GetReplicationConfiguration"]),
    ("GetPublicAccessBlock", &["GetBucketPublicAccessBlock"]),
    ("HeadBucket", &["ListBucket"]),
    ("HeadObject", &["GetObject"]),
    ("ListBuckets", &["ListAllMyBuckets"]),
    ("ListMultipartUploads", &["ListBucketMultipartUploads"]),
    ("ListObjectVersions", &["ListBucketVersions"]),
    ("ListObjects", &["ListBucket"]),
    ("ListObjectsV2", &["ListBucket"]),
    ("ListParts", &["ListMultipartUploadParts"]),
    ("PutBucketEncryption", &["PutEncryptionConfiguration"]),
    ("PutBucketLifecycle", &["PutLifecycleConfiguration"]),
    ("PutBucketLifecycleConfiguration", &["PutLifecycleConfiguration"]),
    ("PutBucketNotificationConfiguration", &["PutBucketNotification"]),
    ("PutBucketReplication", &["PutReplicationConfiguration"]),
    ("PutPublicAccessBlock", &["PutBucketPublicAccessBlock"]),
    ("UploadPart", &["PutObject"]),
    ("UploadPartCopy", &["GetObject", "PutObject"]),
];

/// Returns the IAM actions that an event required. Most have the same name as the event.
fn actions_for_event(source: &str, name: &str, catalogue: &Catalogue) -> Vec<String> {
    let service = match source.trim_suffix(".amazonaws.com") {
        "monitoring" => "cloudwatch",
        "email" => "ses",
        "tagging" => "tag",
        "pinpoint" => "mobiletargeting",
        "iotdata" => "iot",
        "streams.dynamodb" => "dynamodb",
        other => other.rsplit('.').next().unwrap_or(other),
    };

    let name = strip_api_version(name);
    if let Some(required) = catalogue.required_actions(service, name) {
        return required.to_vec();
    }

    let single_action = |name: &str| vec![format!("{service}:{name}")];
    match service {
        "s3" => match S3_OPERATION_ACTIONS.iter().find(|(operation, _)| *operation == name) {
            Some((_, required)) => required.iter().map(|name| format!("s3:{name}")).collect(),
            None => single_action(name),
        },
        "lambda" if name == "Invoke" => single_action("InvokeFunction"),
        // Application Auto Scaling logs under the source of EC2 Auto Scaling.
        "autoscaling"
            if ["ScalableTarget", "ScalingPolic", "ScheduledAction"]
                .iter()
                .any(|noun| name.contains(noun)) =>
        {
            vec![format!("autoscaling:{name}"), format!("application-autoscaling:{name}")]
        }
        // The IAM actions of API Gateway are HTTP methods.
        "apigateway" => {
            let methods = [
                ("Create", "POST"),
                ("Delete", "DELETE"),
                ("Get", "GET"),
                ("Put", "PUT"),
                ("Update", "PATCH"),
            ];
            methods
                .iter()
                .find(|(prefix, _)| name.starts_with(prefix))
                .map_or_else(|| single_action("POST"), |(_, method)| single_action(method))
        }
        _ => single_action(name),
    }
}

/// Removes the API version from event names such as `CreateFunction20150331`, `UpdateFunctionCode20150331v2`
/// and `CreateDistribution2020_05_31`.
fn strip_api_version(name: &str) -> &str {
    let is_version = |c: char| c.is_ascii_digit() || matches!(c, '_' | 'v');
    let unversioned_name = name.trim_end_matches(is_version);
    let version = &name[unversioned_name.len()..];
    if version.starts_with("20") && version.len() >= 8 { unversioned_name } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, extra: &str) -> String {
        format!(
            r#"{{"eventTime": "2026-01-01T00:00:00Z", "eventSource": "s3.amazonaws.com", "eventName": "{name}",
            "userIdentity": {{"arn": "arn:aws:sts::1:assumed-role/ci/x", "sessionContext": {{"sessionIssuer": {{"userName": "ci"}}}}}}{extra}}}"#
        )
    }

    fn used_actions(text: &str, principal: Option<&str>) -> Vec<String> {
        let mut trail = Trail::default();
        trail.read_events(text.as_bytes(), principal, &Catalogue::default()).unwrap();
        trail.actions.into_values().collect()
    }

    #[test]
    fn reads_all_event_formats_and_filters_events() {
        let single_event = event("ListObjects", "");
        let lookup_response = format!(
            r#"{{"Events": [{{"CloudTrailEvent": {}}}]}}"#,
            serde_json::to_string(&single_event).unwrap()
        );
        for text in [
            format!(r#"{{"Records": [{single_event}]}}"#),
            format!("{single_event}\n{single_event}\n"),
            lookup_response,
        ] {
            assert_eq!(used_actions(&text, None), ["s3:ListBucket"], "{text}");
        }

        assert_eq!(used_actions(&single_event, Some("ci")).len(), 1);
        assert_eq!(used_actions(&single_event, Some("deploy")).len(), 0);
        assert_eq!(used_actions(&event("CreateBucket", r#", "errorCode": "AccessDenied""#), None).len(), 0);
    }

    #[test]
    fn maps_event_names_to_iam_actions() {
        let actions = |source: &str, name: &str| {
            actions_for_event(&format!("{source}.amazonaws.com"), name, &Catalogue::default())
        };
        assert_eq!(actions("lambda", "UpdateFunctionCode20150331v2"), ["lambda:UpdateFunctionCode"]);
        assert_eq!(actions("cloudfront", "CreateDistribution2020_05_31"), ["cloudfront:CreateDistribution"]);
        assert_eq!(actions("monitoring", "PutMetricAlarm"), ["cloudwatch:PutMetricAlarm"]);
        assert_eq!(actions("apigateway", "GetRestApis"), ["apigateway:GET"]);
        assert_eq!(actions("s3", "ListObjectsV2"), ["s3:ListBucket"]);
        assert_eq!(actions("route53", "GetHostedZone"), ["route53:GetHostedZone"]);
    }
}
