//! The document.

use cli::{Error, Result};
use serde_json::{Value, json};
use yaml::{Field, MappingReader, Problem, Problems};

use crate::script;

/// What runs, where and when.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Spec {
    pub(crate) name: String,
    pub(crate) script: Option<String>,
    timeout: u64,
    targets: Vec<(String, Vec<String>)>,
    schedule: Option<String>,
    now: Option<bool>,
    at_once: Option<String>,
    errors: Option<String>,
    severity: Option<&'static str>,
    output: Option<(String, String)>,
}

/// An SSM document has at most so many bytes.
const DOCUMENT_BYTES: usize = 64 << 10;
/// How names of Amazon's own documents begin.
const THEIRS: [&str; 3] = ["aws", "amazon", "amzn"];
const SEVERITIES: [(&str, &str); 4] =
    [("critical", "CRITICAL"), ("high", "HIGH"), ("medium", "MEDIUM"), ("low", "LOW")];

/// Reads a document, or says all that is wrong with it.
pub(crate) fn parse(text: &str) -> std::result::Result<Spec, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let spec = Field::root(&tree, &problems).mapping().and_then(|mut keys| {
        let spec = read(&mut keys);
        keys.finish();
        spec
    });
    let wrong = problems.into_sorted();
    // What is missing is a problem, too.
    spec.filter(|_| wrong.is_empty()).ok_or(wrong)
}

fn read(keys: &mut MappingReader) -> Option<Spec> {
    keys.required("version", |field| field.integer(1..=1));
    let name = keys.required("name", name);
    let targets = keys.required("targets", targets);
    let schedule = keys.optional("schedule", schedule);
    let now = keys.get("now");
    let at_once = keys.optional_with_alias("max_concurrency", "at_once", |field| amount(field, 1));
    let errors = keys.optional_with_alias("max_errors", "errors", |field| amount(field, 0));
    let severity = keys.optional("severity", |field| field.one_of(&SEVERITIES));
    let output = keys.optional("output", bucket);
    let timeout = keys.optional_or("timeout", 3600, seconds);
    let script = keys.optional("script", Field::text);
    let is_now = now.as_ref().and_then(Field::boolean);
    if let Some(field) = now.filter(|_| is_now == Some(false))
        && !schedule.as_ref().is_some_and(|schedule| schedule.starts_with("cron("))
    {
        field.report("only a `cron(…)` schedule can wait; others start at once");
    }
    Some(Spec {
        name: name?,
        script,
        timeout,
        targets: targets?,
        schedule,
        now: is_now,
        at_once,
        errors,
        severity,
        output,
    })
}

fn name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let fits = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if !(3..=128).contains(&name.len()) || !name.chars().all(fits) {
        field.report("a name must have 3 to 128 letters, digits, `_`, `-` and `.`");
    } else if THEIRS.iter().any(|begins| name.to_ascii_lowercase().starts_with(begins)) {
        field.report("names that begin with aws, amazon or amzn are reserved");
    }
    Some(name)
}

fn targets(field: &Field) -> Option<Vec<(String, Vec<String>)>> {
    if let yaml::Value::Text(word) = field.value() {
        if word != "all" {
            field.report("targets must be `all`, or `tag:KEY` or `instances` with values");
        }
        return Some(vec![("InstanceIds".to_owned(), vec!["*".to_owned()])]);
    }
    let (mut found, entries) = (Vec::new(), field.entries()?);
    if entries.is_empty() || entries.len() > 5 {
        field.report("use 1 to 5 targets");
    }
    for (key, field) in entries {
        let values = match field.value() {
            yaml::Value::List(_) => field.list(scalar)?,
            _ => vec![scalar(&field)?],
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
        found.push((key.to_owned(), values));
    }
    Some(found)
}

/// Values of tags are texts, whatever they look like.
fn scalar(field: &Field) -> Option<String> {
    match field.value() {
        yaml::Value::Text(text) | yaml::Value::Number(text) => Some(text.clone()),
        yaml::Value::Boolean(yes) => Some(yes.to_string()),
        _ => field.text(),
    }
}

fn schedule(field: &Field) -> Option<String> {
    let text = field.text()?;
    let inner =
        ["cron(", "rate(", "at("].iter().find_map(|begin| text.strip_prefix(begin)?.strip_suffix(')'));
    if inner.is_none_or(|inner| inner.trim().is_empty()) || text.len() > 256 {
        field.report("a schedule must be `cron(…)`, `rate(…)` or `at(…)`, such as cron(0 2 ? * SUN *)");
    }
    Some(text)
}

/// `10` or `10%`.
fn amount(field: &Field, least: u32) -> Option<String> {
    let text = scalar(field)?;
    let (number, most) = text.strip_suffix('%').map_or((&*text, 999_999), |number| (number, 100));
    let is_plain = number == "0" || !number.starts_with('0');
    if !number.parse().is_ok_and(|count: u32| is_plain && (least..=most).contains(&count)) {
        field.report(format!("use a number of machines, at least {least}, or a percentage such as 10%"));
    }
    Some(text)
}

fn bucket(field: &Field) -> Option<(String, String)> {
    let text = field.text()?;
    let place = text.strip_prefix("s3://").unwrap_or_default();
    let (bucket, folder) = place.split_once('/').unwrap_or((place, ""));
    if !(3..=63).contains(&bucket.len()) {
        field.report("expected a place such as s3://BUCKET/FOLDER");
    }
    Some((bucket.to_owned(), folder.trim_end_matches('/').to_owned()))
}

fn seconds(field: &Field) -> Option<u64> {
    let span: cli::Duration = field.parse()?;
    let seconds = span.as_secs();
    if !(5..=172_800).contains(&seconds) {
        field.report("Systems Manager allows 5s to 48h for a script");
    }
    Some(seconds)
}

impl Spec {
    /// The SSM document.
    pub(crate) fn content(&self) -> Result<Value> {
        let doing = format!("rendering {}", self.name);
        let script = self.script.as_deref().filter(|script| !script.trim().is_empty());
        let script = script.ok_or_else(|| {
            Error::invalid(&doing, "no script").hint("use --script FILE, or `script` in the document")
        })?;
        let content = json!({
            "schemaVersion": "2.2",
            "description": format!("{}, kept as code", self.name),
            "mainSteps": [{
                "action": "aws:runShellScript",
                "name": "run",
                "precondition": {"StringEquals": ["platformType", "Linux"]},
                "inputs": {"timeoutSeconds": self.timeout.to_string(), "runCommand": script::lines(script)},
            }],
        });
        let bytes = content.to_string().len();
        if bytes > DOCUMENT_BYTES {
            let why = format!(
                "with the script, the SSM document has {bytes} bytes; at most {DOCUMENT_BYTES} are allowed"
            );
            return Err(Error::invalid(doing, why)
                .hint("let the script download its larger part, for example from S3"));
        }
        Ok(content)
    }

    /// The association, without the version of its document.
    pub(crate) fn association(&self) -> Value {
        let targets: Vec<_> =
            self.targets.iter().map(|(key, values)| json!({"Key": key, "Values": values})).collect();
        let mut wanted = json!({"AssociationName": self.name, "Name": self.name, "Targets": targets});
        let texts = [
            ("ScheduleExpression", self.schedule.as_deref()),
            ("MaxConcurrency", self.at_once.as_deref()),
            ("MaxErrors", self.errors.as_deref()),
            ("ComplianceSeverity", self.severity),
        ];
        for (name, value) in texts {
            if let Some(value) = value {
                wanted[name] = value.into();
            }
        }
        if let Some(now) = self.now {
            wanted["ApplyOnlyAtCronInterval"] = (!now).into();
        }
        if let Some((bucket, folder)) = &self.output {
            let mut place = json!({"OutputS3BucketName": bucket});
            if !folder.is_empty() {
                place["OutputS3KeyPrefix"] = folder.as_str().into();
            }
            wanted["OutputLocation"] = json!({"S3Location": place});
        }
        wanted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(rest: &str) -> std::result::Result<Spec, String> {
        let text = format!("version: 1\nname: base\ntargets: {{\"tag:Role\": web}}\n{rest}\n");
        parse(&text).map_err(|wrong| wrong.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn an_association_has_what_the_document_names_and_no_more() {
        let spec =
            parsed("errors: 0\noutput: s3://logs/a/\nschedule: cron(0 2 ? * SUN *)\nnow: false").unwrap();
        assert_eq!(
            spec.association(),
            json!({"AssociationName": "base", "Name": "base", "MaxErrors": "0", "ApplyOnlyAtCronInterval": true,
                "Targets": [{"Key": "tag:Role", "Values": ["web"]}], "ScheduleExpression": "cron(0 2 ? * SUN *)",
                "OutputLocation": {"S3Location": {"OutputS3BucketName": "logs", "OutputS3KeyPrefix": "a"}}})
        );
    }

    #[test]
    fn what_state_manager_would_refuse_is_told_with_its_line() {
        for (wrong, why) in [
            ("schedule: daily", "cron("),
            ("schedule: rate(1 day)\nnow: false", "only a `cron"),
            ("now: false", "only a `cron"),
            ("max_concurrency: 0", "at least 1"),
            ("max_errors: 101%", "percentage"),
            ("timeout: 1s", "allows 5s"),
            ("output: logs", "s3://"),
        ] {
            assert!(parsed(wrong).unwrap_err().contains(why), "{wrong}");
        }
        assert!(parse("version: 1\nname: aws-x\ntargets: {role: web}\n").unwrap_err().len() == 2);
        let large = Spec { script: Some("x".repeat(70_000)), ..parsed("").unwrap() };
        assert_eq!(large.content().unwrap_err().status(), 2);
    }
}
