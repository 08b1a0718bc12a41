//! A job's path and definition, and the validation of a build request against it.

use std::collections::BTreeSet;
use std::fmt::Write;

use cli::{Error, Result};
use http_options::percent_encode;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::Value;

/// The `tree` query that selects the fields of [`Job`].
pub(crate) const JOB_FIELDS: &str = "buildable,jobs[name],property[parameterDefinitions[name,type,choices]]";

/// The maximum number of a folder's jobs that a hint names.
const MAX_SUGGESTED_JOBS: usize = 10;

/// The definition of a job, or of another item at a job's URL.
#[derive(Debug, Deserialize)]
pub(crate) struct Job {
    /// The Java class, which Jenkins reports since version 2.
    #[serde(rename = "_class")]
    class: Option<String>,
    buildable: Option<bool>,
    /// The items of a folder, multibranch project or organization folder.
    jobs: Option<Vec<Item>>,
    #[serde(default)]
    property: Vec<Property>,
}

#[derive(Debug, Deserialize)]
struct Item {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Property {
    #[serde(rename = "parameterDefinitions")]
    parameters: Option<Vec<ParameterDefinition>>,
}

#[derive(Debug, Deserialize)]
struct ParameterDefinition {
    name: String,
    #[serde(rename = "type", default)]
    kind: ParameterKind,
    /// A list of strings in a choice parameter; plugins use other types.
    #[serde(default)]
    choices: Value,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
enum ParameterKind {
    #[serde(
        rename = "StringParameterDefinition",
        alias = "TextParameterDefinition",
        alias = "PasswordParameterDefinition"
    )]
    Text,
    #[serde(rename = "BooleanParameterDefinition")]
    Boolean,
    #[serde(rename = "ChoiceParameterDefinition")]
    Choice,
    #[serde(rename = "FileParameterDefinition")]
    File,
    /// A type whose values only the server can validate.
    #[default]
    #[serde(other)]
    Other,
}

impl ParameterDefinition {
    /// Describes why Jenkins would reject or misread the value.
    fn check(&self, value: &str) -> Option<String> {
        let name = &self.name;
        match (self.kind, self.choices.as_array()) {
            (ParameterKind::Choice, Some(choices)) if !choices.iter().any(|choice| choice == value) => {
                let choices: Vec<_> = choices.iter().map(Value::to_string).collect();
                Some(format!("{name} must be one of {}", choices.join(", ")))
            }
            // Jenkins reads any other text, such as `yes` or `1`, as false.
            (ParameterKind::Boolean, _)
                if !["true", "false"].iter().any(|known| value.eq_ignore_ascii_case(known)) =>
            {
                Some(format!("{name} must be true or false"))
            }
            (ParameterKind::File, _) => Some(format!("{name} is a file parameter, which --param cannot set")),
            _ => None,
        }
    }
}

impl Job {
    fn definitions(&self) -> impl Iterator<Item = &ParameterDefinition> {
        self.property.iter().filter_map(|property| property.parameters.as_ref()).flatten()
    }

    fn definition(&self, name: &str) -> Option<&ParameterDefinition> {
        self.definitions().find(|definition| definition.name == name)
    }

    pub(crate) fn is_parameterized(&self) -> bool {
        self.definitions().next().is_some()
    }

    /// Whether the server names the queue item of every build that it schedules. Hudson never does.
    pub(crate) fn reports_queue_items(&self) -> bool {
        self.class.is_some()
    }

    /// Returns the names of the parameters whose values only the server can validate.
    pub(crate) fn unvalidated<'p>(&self, parameters: &'p [(String, String)]) -> Vec<&'p str> {
        let names = parameters.iter().map(|(name, _)| name.as_str());
        names
            .filter(|name| {
                self.definition(name).is_some_and(|definition| definition.kind == ParameterKind::Other)
            })
            .collect()
    }

    /// Checks that the item called `name` is a job that can be built with these parameters.
    pub(crate) fn validate(&self, name: &str, parameters: &[(String, String)]) -> Result<()> {
        let context = format!("starting {name}");
        // A multibranch project is `buildable` too, but a build request only makes it scan for branches.
        if let Some(items) = &self.jobs {
            let paths: Vec<_> =
                items.iter().take(MAX_SUGGESTED_JOBS).map(|item| format!("{name}/{}", item.name)).collect();
            let hint = if paths.is_empty() {
                "it has no jobs yet".to_owned()
            } else {
                format!("name one of its jobs, such as {}", paths.join(", "))
            };
            return Err(
                Error::invalid(context, "it is a folder or a multibranch project, not a job").hint(hint)
            );
        }

        if self.buildable == Some(false) {
            return Err(Error::invalid(context, "the job is disabled, or a folder"));
        }

        let mut problems = Vec::new();
        let mut seen_names = BTreeSet::new();
        for (name, value) in parameters {
            let is_repeated = !seen_names.insert(name);
            problems.extend(match self.definition(name) {
                None => Some(format!("the job has no parameter {name}")),
                // The multiple-choice parameters of plugins take several values.
                Some(definition) if is_repeated && definition.kind != ParameterKind::Other => {
                    Some(format!("{name} is set twice"))
                }
                Some(definition) => definition.check(value),
            });
        }

        if problems.is_empty() {
            return Ok(());
        }

        let error = Error::invalid_all(context, problems);
        let defined_names: BTreeSet<_> =
            self.definitions().map(|definition| definition.name.as_str()).collect();

        Err(if defined_names.is_empty() {
            error.hint("it has none; a pipeline's own parameters exist after its first run")
        } else if seen_names.iter().all(|name| defined_names.contains(name.as_str())) {
            error
        } else {
            error.hint(format!("it has {}", Vec::from_iter(defined_names).join(", ")))
        })
    }
}

/// Converts a job name such as `shop/api` to its URL path.
pub(crate) fn job_url_path(job: &str) -> String {
    job.split('/').filter(|part| !part.is_empty()).fold(String::new(), |mut path, part| {
        let _ = write!(path, "/job/{}", percent_encode(part, ""));
        path
    })
}

/// Whether two URLs name the same job with the same folders. The server may know itself by another address,
/// escapes fewer characters than this client, and ignores the case of names.
pub(crate) fn is_same_job(first_url: &str, second_url: &str) -> bool {
    let full_path = |url: &str| {
        let path = url::Url::parse(url).map_or_else(|_| url.to_owned(), |url| url.path().to_owned());
        let segments =
            path.split('/').filter(|segment| !segment.is_empty()).skip_while(|segment| *segment != "job");
        segments
            .map(|segment| percent_decode_str(segment).decode_utf8_lossy().to_lowercase())
            .collect::<Vec<_>>()
    };
    full_path(first_url) == full_path(second_url)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn job_path_includes_encoded_folders() {
        assert_eq!(job_url_path("shop/api"), "/job/shop/job/api");
        assert_eq!(job_url_path("/my shop/feature%2Fa/"), "/job/my%20shop/job/feature%252Fa");
    }

    #[test]
    fn a_job_is_identified_by_its_full_path() {
        assert!(is_same_job("http://ci.lan/jenkins/job/api/", "https://job/job/API"));
        assert!(is_same_job("job/shop/job/api%20(eu)/", "http://ci.lan/job/shop/job/api%20%28eu%29"));
        for other in ["http://ci.lan/job/shop/job/api/", "job/shop/job/api/", "http://ci.lan/job/api/7/"] {
            assert!(!is_same_job(other, "http://ci.lan/job/api"), "{other}");
        }
    }

    #[test]
    fn rejects_values_that_jenkins_would_reject_or_misread() {
        let definitions = json!([
            {"name": "STAGE", "type": "ChoiceParameterDefinition", "choices": ["test", "prod"]},
            {"name": "DRY", "type": "BooleanParameterDefinition"},
            {"name": "NOTE", "type": "TextParameterDefinition"},
            {"name": "ZIP", "type": "FileParameterDefinition"},
            {"name": "ZONES", "type": "PT_CHECKBOX", "choices": "a,b"},
        ]);
        let job: Job = serde_json::from_value(
            json!({"buildable": true, "property": [{"parameterDefinitions": definitions}]}),
        )
        .unwrap();
        let is_valid = |pairs: &str| {
            let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
            job.validate(
                "api",
                &pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect::<Vec<_>>(),
            )
            .is_ok()
        };
        assert!(is_valid("STAGE=prod DRY=True NOTE=x ZONES=a ZONES=b"));
        for pairs in ["STAGE=Prod", "STAGE=", "DRY=yes", "NOTE=a NOTE=b", "ZIP=a.zip", "OTHER=1"] {
            assert!(!is_valid(pairs), "{pairs}");
        }
    }
}
