//! What was done, as `CloudTrail` recorded it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use cli::{Context, Error, Input};
use serde::Deserialize;
use text_input::InputReader;

use crate::catalogue::Catalogue;

/// Actions that were used.
#[derive(Debug, Default)]
pub(crate) struct Trail {
    /// Their names by how they are in lower case.
    pub(crate) actions: BTreeMap<String, String>,
    /// The first and the last event.
    since: Option<String>,
    until: Option<String>,
    events: u64,
    /// Whoever did something, if some are asked for and nobody was found.
    others: BTreeSet<String>,
}

/// A file of `CloudTrail`, an answer of `aws cloudtrail lookup-events`, or an event by itself.
#[derive(Deserialize)]
struct Piece {
    #[serde(rename = "Records")]
    records: Option<Vec<Event>>,
    #[serde(rename = "Events")]
    found: Option<Vec<Found>>,
    #[serde(flatten)]
    event: Option<Event>,
}

#[derive(Deserialize)]
struct Found {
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
    who: Identity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Identity {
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

impl Identity {
    /// The role behind a session, or the user.
    fn who(&self) -> &str {
        let issuer = &self.session_context.session_issuer;
        issuer.arn.as_deref().or(self.arn.as_deref()).unwrap_or_default()
    }

    fn is(&self, name: &str) -> bool {
        let issuer = &self.session_context.session_issuer;
        [&issuer.arn, &issuer.user_name, &self.arn, &self.user_name]
            .into_iter()
            .any(|found| found.as_deref() == Some(name))
    }
}

impl Trail {
    /// Reads files and folders of events; those of one role or user alone if it is named.
    pub(crate) fn read(paths: &[PathBuf], by: Option<&str>, catalogue: &Catalogue) -> cli::Result<Self> {
        let mut trail = Self::default();
        for path in paths {
            let mut files = Vec::new();
            below(path, &mut files).context(format!("reading {}", path.display()))?;
            for file in files {
                let input = if file == Path::new("-") { Input::Stdin } else { Input::File(file) };
                let doing = format!("reading {input}");
                let text = BufReader::new(InputReader::records(input.open().context(&doing)?));
                trail.take(text, by, catalogue).invalid(&doing)?;
            }
        }
        if trail.events > 0 {
            return Ok(trail);
        }
        let what = match by {
            Some(name) if !trail.others.is_empty() => {
                let some: Vec<_> = trail.others.iter().take(5).map(String::as_str).collect();
                return Err(Error::invalid("reading events", format!("no event of {name}"))
                    .hint(format!("there are events of {}", some.join(", "))));
            }
            _ => "no CloudTrail events in the files",
        };
        Err(Error::invalid("reading events", what))
    }

    fn take(&mut self, text: impl Read, by: Option<&str>, catalogue: &Catalogue) -> serde_json::Result<()> {
        for piece in serde_json::Deserializer::from_reader(text).into_iter::<Piece>() {
            let Piece { records, found, event } = piece?;
            let found = found.into_iter().flatten().map(|found| serde_json::from_str(&found.event));
            let found = found.collect::<Result<Vec<_>, _>>()?;
            for event in records.into_iter().flatten().chain(found).chain(event) {
                self.add(&event, by, catalogue);
            }
        }
        Ok(())
    }

    fn add(&mut self, event: &Event, by: Option<&str>, catalogue: &Catalogue) {
        if by.is_some_and(|name| !event.who.is(name)) {
            if self.others.len() < 100 {
                self.others.insert(event.who.who().to_owned());
            }
            return;
        }
        self.events += 1;
        let time = &event.time;
        if self.since.as_ref().is_none_or(|since| time < since) {
            self.since = Some(time.clone());
        }
        if self.until.as_ref().is_none_or(|until| time > until) {
            self.until = Some(time.clone());
        }
        // What was refused was not allowed by this policy.
        let is_refused = |code: &String| code.contains("AccessDenied") || code.contains("Unauthorized");
        if event.error.as_ref().is_none_or(|code| !is_refused(code)) {
            let actions = actions(&event.source, &event.name, catalogue);
            self.actions.extend(actions.into_iter().map(|name| (name.to_ascii_lowercase(), name)));
        }
    }

    /// From when to when.
    pub(crate) fn span(&self) -> String {
        let of = |time: &Option<String>| time.clone().unwrap_or_default();
        format!("{} events from {} to {}", self.events, of(&self.since), of(&self.until))
    }
}

/// The file, or those of the folder and its folders.
fn below(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if path == Path::new("-") || !fs::metadata(path)?.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    let mut inside =
        fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    inside.sort();
    // Digests vouch for the files of events, and hold none.
    inside.retain(|path| !path.ends_with("CloudTrail-Digest"));
    inside.iter().try_for_each(|path| below(path, files))
}

/// What S3 calls otherwise in policies.
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-with-s3-policy-actions.html>
const S3: [(&str, &[&str]); 32] = [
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

/// The actions that an event needed. Most are called like it.
fn actions(source: &str, name: &str, catalogue: &Catalogue) -> Vec<String> {
    let service = match source.strip_suffix(".amazonaws.com").unwrap_or(source) {
        "monitoring" => "cloudwatch",
        "email" => "ses",
        "tagging" => "tag",
        "streams.dynamodb" => "dynamodb",
        other => other.rsplit('.').next().unwrap_or(other),
    };
    let name = unversioned(name);
    if let Some(needed) = catalogue.needed(service, name) {
        return needed.to_vec();
    }
    let of = |name: &str| vec![format!("{service}:{name}")];
    match service {
        "s3" => match S3.iter().find(|(operation, _)| *operation == name) {
            Some((_, needed)) => needed.iter().map(|name| format!("s3:{name}")).collect(),
            None => of(name),
        },
        "lambda" if name == "Invoke" => of("InvokeFunction"),
        // Its actions are the methods of HTTP.
        "apigateway" => {
            let verbs = [
                ("Create", "POST"),
                ("Delete", "DELETE"),
                ("Get", "GET"),
                ("Put", "PUT"),
                ("Update", "PATCH"),
            ];
            verbs
                .iter()
                .find(|(start, _)| name.starts_with(start))
                .map_or_else(|| of("POST"), |(_, method)| of(method))
        }
        _ => of(name),
    }
}

/// `CreateFunction20150331`, `UpdateFunctionCode20150331v2` and `CreateDistribution2020_05_31` without the day
/// of their API.
fn unversioned(name: &str) -> &str {
    let is_version = |c: char| c.is_ascii_digit() || matches!(c, '_' | 'v');
    let short = name.trim_end_matches(is_version);
    let version = &name[short.len()..];
    if version.starts_with("20") && version.len() >= 8 { short } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, more: &str) -> String {
        format!(
            r#"{{"eventTime": "2026-01-01T00:00:00Z", "eventSource": "s3.amazonaws.com", "eventName": "{name}",
            "userIdentity": {{"arn": "arn:aws:sts::1:assumed-role/ci/x", "sessionContext": {{"sessionIssuer": {{"userName": "ci"}}}}}}{more}}}"#
        )
    }

    fn used(text: &str, by: Option<&str>) -> Vec<String> {
        let mut trail = Trail::default();
        trail.take(text.as_bytes(), by, &Catalogue::default()).unwrap();
        trail.actions.into_values().collect()
    }

    #[test]
    fn events_are_read_as_they_are_saved() {
        let one = event("ListObjects", "");
        let found =
            format!(r#"{{"Events": [{{"CloudTrailEvent": {}}}]}}"#, serde_json::to_string(&one).unwrap());
        for text in [format!(r#"{{"Records": [{one}]}}"#), format!("{one}\n{one}\n"), found] {
            assert_eq!(used(&text, None), ["s3:ListBucket"], "{text}");
        }
        assert_eq!(used(&one, Some("ci")).len(), 1);
        assert_eq!(used(&one, Some("deploy")).len(), 0);
        assert_eq!(used(&event("CreateBucket", r#", "errorCode": "AccessDenied""#), None).len(), 0);
    }

    #[test]
    fn actions_go_by_the_names_that_policies_use() {
        let named = |source: &str, name: &str| {
            actions(&format!("{source}.amazonaws.com"), name, &Catalogue::default())
        };
        assert_eq!(named("lambda", "UpdateFunctionCode20150331v2"), ["lambda:UpdateFunctionCode"]);
        assert_eq!(named("cloudfront", "CreateDistribution2020_05_31"), ["cloudfront:CreateDistribution"]);
        assert_eq!(named("monitoring", "PutMetricAlarm"), ["cloudwatch:PutMetricAlarm"]);
        assert_eq!(named("apigateway", "GetRestApis"), ["apigateway:GET"]);
        assert_eq!(named("s3", "ListObjectsV2"), ["s3:ListBucket"]);
        assert_eq!(named("route53", "GetHostedZone"), ["route53:GetHostedZone"]);
    }
}
