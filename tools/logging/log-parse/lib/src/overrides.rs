//! The rules that apply to one log: the user's, and before them those of its pod's annotations.

use std::collections::HashMap;
use std::sync::Arc;

use monitoring_records::{ContainerFormat, PodFormats};
use regex::{Regex, RegexBuilder};

use crate::{Options, Patterns, Rule, source};

/// The size limit of a compiled annotation, which any user of the cluster can write.
pub(crate) const MAX_COMPILED_BYTES: usize = 16 << 20;
/// The parsers of Fluent Bit whose formats are detected without a rule.
const DETECTED_PARSERS: [&str; 12] = [
    "apache",
    "apache2",
    "apache_error",
    "cri",
    "docker",
    "json",
    "k8s-nginx-ingress",
    "logfmt",
    "nginx",
    "syslog-rfc3164",
    "syslog-rfc3164-local",
    "syslog-rfc5424",
];

/// The formats that pods ask for.
#[derive(Clone, Debug, Default)]
pub struct Annotations {
    /// The formats by the pod's UID.
    pub pods: HashMap<String, PodFormats>,
    /// The grok patterns that they may use.
    pub patterns: Patterns,
}

#[derive(Debug, Default)]
pub(crate) struct LogFormat {
    pub(crate) rules: Vec<Rule>,
    pub(crate) multiline_start: Option<Regex>,
    /// The reason why an annotation is not used.
    pub(crate) error: Option<String>,
}

/// Compiles each distinct pair of annotations once.
#[derive(Debug, Default)]
pub(crate) struct LogFormats(HashMap<(Option<String>, Option<String>), Arc<LogFormat>>);

impl LogFormats {
    pub(crate) fn get(&mut self, path: &str, options: &Options) -> Arc<LogFormat> {
        let (uid, container) =
            source::parse_pod_path(path).map_or(("", ""), |[.., uid, container]| (uid, container));
        let pod = options.annotations.pods.get(uid);
        let annotation = |field: fn(&ContainerFormat) -> &Option<String>| {
            [container, "*"].into_iter().find_map(|name| field(pod?.get(name)?).clone())
        };
        let key = (annotation(|format| &format.parser), annotation(|format| &format.multiline_start));
        let compile = |(parser, start): &(Option<String>, Option<String>)| {
            Arc::new(compile(parser.as_deref(), start.as_deref(), options))
        };
        Arc::clone(self.0.entry(key).or_insert_with_key(compile))
    }
}

fn compile(parser: Option<&str>, multiline_start: Option<&str>, options: &Options) -> LogFormat {
    let mut format = LogFormat {
        rules: options.rules.clone(),
        multiline_start: options.multiline_start.clone(),
        error: None,
    };
    if let Some(parser) = parser.map(str::trim).filter(|parser| !DETECTED_PARSERS.contains(parser)) {
        let patterns = &options.annotations.patterns;
        let is_name = parser.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
        let named_rule = || format!("^%{{{}}}", parser.to_ascii_uppercase().replace('-', "_"));
        match Rule::linear(&if is_name { named_rule() } else { parser.to_owned() }, patterns) {
            Ok(rule) => format.rules.insert(0, rule),
            Err(error) => format.error = Some(format!("the pod's parser is not used: {error}")),
        }
    }

    match multiline_start.map(|pattern| RegexBuilder::new(pattern.trim_end_matches('\n')).build()) {
        Some(Ok(pattern)) => format.multiline_start = Some(pattern),
        Some(Err(error)) => {
            format.error =
                Some(format!("the pod's multi-line rule is not used: {}", crate::rules::summarize(&error)));
        }
        None => {}
    }
    format
}
