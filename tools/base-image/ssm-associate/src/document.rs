//! Parses and validates the input document, and renders the SSM document and association for it.

use cli::{Error, Result};
use serde_json::{Value, json};
use yaml::{Field, MappingReader, Problem, Problems};

use crate::{schedule, script};

/// A parsed input document: the script, its target instances and its schedule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Spec {
    pub(crate) name: String,
    pub(crate) script: Option<String>,
    timeout_secs: u64,
    targets: Vec<(String, Vec<String>)>,
    schedule: Option<String>,
    runs_immediately: Option<bool>,
    max_concurrency: Option<String>,
    max_errors: Option<String>,
    severity: Option<&'static str>,
    /// The S3 bucket and key prefix for the script's output.
    output_location: Option<(String, String)>,
}

/// The size limit of an SSM document.
const MAX_DOCUMENT_BYTES: usize = 64 << 10;
/// Name prefixes that are reserved for Amazon's own SSM documents.
const RESERVED_PREFIXES: [&str; 3] = ["aws", "amazon", "amzn"];
const SEVERITIES: [(&str, &str); 4] =
    [("critical", "CRITICAL"), ("high", "HIGH"), ("medium", "MEDIUM"), ("low", "LOW")];

/// Parses the input document, or returns all its problems.
pub(crate) fn parse(text: &str) -> std::result::Result<Spec, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let spec = Field::root(&tree, &problems).mapping().and_then(|mut keys| {
        let spec = parse_spec(&mut keys);
        keys.finish();
        spec
    });
    let errors = problems.into_sorted();
    // A missing key is recorded as a problem, so `errors` is not empty if `spec` is `None`.
    spec.filter(|_| errors.is_empty()).ok_or(errors)
}

fn parse_spec(keys: &mut MappingReader) -> Option<Spec> {
    keys.required("version", |field| field.integer(1..=1));
    let name = keys.required("name", parse_name);
    let targets = keys.required("targets", parse_targets);
    let schedule = keys.optional("schedule", parse_schedule);
    let now_field = keys.get("now");
    let max_concurrency =
        keys.optional_with_alias("max_concurrency", "at_once", |field| parse_count_or_percent(field, 1));
    let max_errors =
        keys.optional_with_alias("max_errors", "errors", |field| parse_count_or_percent(field, 0));

    let severity = keys.optional("severity", |field| field.one_of(&SEVERITIES));
    let output = keys.optional("output", parse_s3_location);
    let timeout = keys.optional_or("timeout", 3600, parse_timeout_secs);
    let script = keys.optional("script", Field::text);
    let runs_immediately = now_field.as_ref().and_then(Field::boolean);
    if runs_immediately == Some(false)
        && let Some(field) = now_field
        && !schedule.as_ref().is_some_and(|schedule| schedule.starts_with("cron("))
    {
        field.report("only a `cron(…)` schedule can wait; others start at once");
    }

    Some(Spec {
        name: name?,
        script,
        timeout_secs: timeout,
        targets: targets?,
        schedule,
        runs_immediately,
        max_concurrency,
        max_errors,
        severity,
        output_location: output,
    })
}

fn parse_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if !(3..=128).contains(&name.len()) || !name.chars().all(is_allowed) {
        field.report("a name must have 3 to 128 letters, digits, `_`, `-` and `.`");
    } else if RESERVED_PREFIXES.iter().any(|prefix| name.to_ascii_lowercase().starts_with(prefix)) {
        field.report("names that begin with aws, amazon or amzn are reserved");
    }
    Some(name)
}

fn parse_targets(field: &Field) -> Option<Vec<(String, Vec<String>)>> {
    if let yaml::Value::Text(text) = field.value() {
        if text != "all" {
            field.report("targets must be `all`, or `tag:KEY` or `instances` with values");
        }
        return Some(vec![("InstanceIds".to_owned(), vec!["*".to_owned()])]);
    }

    let mut targets = Vec::new();
    let entries = field.entries()?;
    if entries.is_empty() || entries.len() > 5 {
        field.report("use 1 to 5 targets");
    }

    for (key, field) in entries {
        let values = match field.value() {
            yaml::Value::List(_) => field.list(Field::scalar_text)?,
            _ => vec![field.scalar_text()?],
        };
        let key = match key {
            "instances" => "InstanceIds",
            _ if key.strip_prefix("tag:").is_some_and(|tag| !tag.is_empty()) => key,
            _ => {
                field.report("a target must be `tag:KEY` or `instances`");
                continue;
            }
        };

        if values.is_empty() || values.len() > 50 {
            field.report("a target needs 1 to 50 values");
        }
        targets.push((key.to_owned(), values));
    }

    Some(targets)
}

fn parse_schedule(field: &Field) -> Option<String> {
    let schedule = field.text()?;
    match schedule::validate(&schedule) {
        Ok(warning) => warning.into_iter().for_each(|warning| cli::warn(format!("{schedule}: {warning}"))),
        Err(reason) => field.report(reason),
    }
    Some(schedule)
}

/// Parses an instance count such as `10`, or a percentage such as `10%`.
fn parse_count_or_percent(field: &Field, min: u32) -> Option<String> {
    let amount = field.scalar_text()?;
    let (number, max) = amount.strip_suffix('%').map_or((&*amount, 999_999), |number| (number, 100));
    let is_canonical = number == "0" || !number.starts_with('0');
    if !number.parse().is_ok_and(|count: u32| is_canonical && (min..=max).contains(&count)) {
        field.report(format!("use a number of machines, at least {min}, or a percentage such as 10%"));
    }
    Some(amount)
}

fn parse_s3_location(field: &Field) -> Option<(String, String)> {
    let s3_url = field.text()?;
    let location = s3_url.strip_prefix("s3://").unwrap_or_default();
    let (bucket, key_prefix) = location.split_once('/').unwrap_or((location, ""));
    if !(3..=63).contains(&bucket.len()) {
        field.report("expected a URL such as s3://BUCKET/PREFIX");
    }
    Some((bucket.to_owned(), key_prefix.trim_end_matches('/').to_owned()))
}

fn parse_timeout_secs(field: &Field) -> Option<u64> {
    let duration: cli::Duration = field.parse()?;
    let seconds = duration.as_secs();
    if !(5..=172_800).contains(&seconds) {
        field.report("Systems Manager allows 5s to 48h for a script");
    }
    Some(seconds)
}

impl Spec {
    /// Renders the content of the SSM document that runs the script.
    pub(crate) fn ssm_document(&self) -> Result<Value> {
        let context = format!("rendering {}", self.name);
        let script = self.script.as_deref().filter(|script| !script.trim().is_empty());
        let script = script.ok_or_else(|| {
            Error::invalid(&context, "no script").hint("use --script FILE, or `script` in the document")
        })?;
        let content = json!({
            "schemaVersion": "2.2",
            "description": format!("{}, kept as code", self.name),
            "mainSteps": [{
                "action": "aws:runShellScript",
                "name": "run",
                "precondition": {"StringEquals": ["platformType", "Linux"]},
                "inputs": {"timeoutSeconds": self.timeout_secs.to_string(), "runCommand": script::command_lines(script)},
            }],
        });

        let document_bytes = content.to_string().len();
        if document_bytes > MAX_DOCUMENT_BYTES {
            let reason = format!(
                "with the script, the SSM document has {document_bytes} bytes; at most {MAX_DOCUMENT_BYTES} are allowed"
            );
            return Err(Error::invalid(context, reason)
                .hint("let the script download its larger part, for example from S3"));
        }
        Ok(content)
    }

    /// Renders the desired association, without its `DocumentVersion`.
    pub(crate) fn association(&self) -> Value {
        let targets: Vec<_> =
            self.targets.iter().map(|(key, values)| json!({"Key": key, "Values": values})).collect();
        let mut association = json!({"AssociationName": self.name, "Name": self.name, "Targets": targets});
        let string_fields = [
            ("ScheduleExpression", self.schedule.as_deref()),
            ("MaxConcurrency", self.max_concurrency.as_deref()),
            ("MaxErrors", self.max_errors.as_deref()),
            ("ComplianceSeverity", self.severity),
        ];

        for (name, value) in string_fields {
            if let Some(value) = value {
                association[name] = value.into();
            }
        }
        if let Some(runs_immediately) = self.runs_immediately {
            association["ApplyOnlyAtCronInterval"] = (!runs_immediately).into();
        }

        if let Some((bucket, key_prefix)) = &self.output_location {
            let mut location = json!({"OutputS3BucketName": bucket});
            if !key_prefix.is_empty() {
                location["OutputS3KeyPrefix"] = key_prefix.as_str().into();
            }
            association["OutputLocation"] = json!({"S3Location": location});
        }
        association
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_with(extra_keys: &str) -> std::result::Result<Spec, String> {
        let document_yaml = format!("version: 1\nname: base\ntargets: {{\"tag:Role\": web}}\n{extra_keys}\n");
        parse(&document_yaml)
            .map_err(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn association_has_only_the_configured_fields() {
        let spec =
            parse_with("errors: 0\noutput: s3://logs/a/\nschedule: cron(0 2 ? * SUN *)\nnow: false").unwrap();
        assert_eq!(
            spec.association(),
            json!({"AssociationName": "base", "Name": "base", "MaxErrors": "0", "ApplyOnlyAtCronInterval": true,
                "Targets": [{"Key": "tag:Role", "Values": ["web"]}], "ScheduleExpression": "cron(0 2 ? * SUN *)",
                "OutputLocation": {"S3Location": {"OutputS3BucketName": "logs", "OutputS3KeyPrefix": "a"}}})
        );
    }

    #[test]
    fn rejects_settings_that_state_manager_would_reject() {
        for (setting, message) in [
            ("schedule: daily", "cron("),
            ("schedule: rate(1 day)\nnow: false", "only a `cron"),
            ("now: false", "only a `cron"),
            ("max_concurrency: 0", "at least 1"),
            ("max_errors: 101%", "percentage"),
            ("timeout: 1s", "allows 5s"),
            ("output: logs", "s3://"),
        ] {
            assert!(parse_with(setting).unwrap_err().contains(message), "{setting}");
        }

        assert_eq!(parse("version: 1\nname: aws-x\ntargets: {role: web}\n").unwrap_err().len(), 2);
        let oversized_spec = Spec { script: Some("x".repeat(70_000)), ..parse_with("").unwrap() };
        assert_eq!(oversized_spec.ssm_document().unwrap_err().status(), 2);
    }

    #[test]
    fn a_tag_value_keeps_its_spelling() {
        let spec = parse("version: 1\nname: base\ntargets: {\"tag:Patch\": [True, 007]}\n").unwrap();
        assert_eq!(spec.association()["Targets"][0]["Values"], json!(["True", "007"]));
    }
}
