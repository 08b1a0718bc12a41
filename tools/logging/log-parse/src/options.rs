//! The options that describe the user's formats and filters.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use cli::{Context, Input, Result};
use log_lines::{Annotations, Level, LocalZone, Options, Patterns, Rule, TimeFormat};
use monitoring_records::PodFormats;
use regex::Regex;
use serde::Deserialize;

const MAX_PATTERN_FILE_BYTES: u64 = 1 << 20;
/// The newest version of kube-enrich's state that is understood.
const POD_STATE_VERSION: u64 = 1;

#[derive(Debug, clap::Args)]
pub(crate) struct FormatArgs {
    /// Pattern of your own log format, such as '%{IP:client} %{GREEDYDATA:message}'; can be repeated
    #[arg(long = "rule", value_name = "REGEX")]
    rules: Vec<String>,
    /// File of grok patterns, with a name and a pattern on each line; can be repeated
    #[arg(long = "patterns", value_name = "FILE")]
    pattern_files: Vec<PathBuf>,
    /// Pattern of the first line of an event [default: any line that is not part of a stack trace]
    #[arg(long, value_name = "REGEX")]
    multiline_start: Option<Regex>,
    /// State of `kube-enrich --watch-only`, for the formats that pods name in annotations
    #[arg(long, value_name = "FILE")]
    pods: Option<PathBuf>,
    /// Notation of time, as in strptime(3), such as '%d.%m.%Y %H:%M:%S%.f'; can be repeated
    #[arg(long = "time-format", value_name = "FORMAT")]
    time_formats: Vec<TimeFormat>,
    /// Zone of times that name none, such as Europe/Berlin or +01:00 [default: this machine's]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<LocalZone>,
    /// Drop the events whose first line matches; can be repeated
    #[arg(long = "drop", value_name = "REGEX")]
    drop_patterns: Vec<Regex>,
    /// Drop the events of a lower level; those without a level are kept
    #[arg(long, value_name = "LEVEL")]
    min_level: Option<Level>,
    /// Replace the text that matches with ***; can be repeated
    #[arg(long = "mask", value_name = "REGEX")]
    mask_patterns: Vec<Regex>,
}

impl FormatArgs {
    pub(crate) fn patterns(&self) -> Result<Patterns> {
        let mut patterns = Patterns::default();
        for path in &self.pattern_files {
            let text = Input::File(path.clone()).read_text(MAX_PATTERN_FILE_BYTES)?;
            patterns.define(&text).context(format!("reading {}", path.display()))?;
        }
        Ok(patterns)
    }

    pub(crate) fn options(&self) -> Result<Options> {
        let patterns = self.patterns()?;
        let compile = |(index, rule): (usize, &String)| {
            Rule::new(rule, &patterns).context(format!("reading rule {}", index + 1))
        };

        Ok(Options {
            rules: self.rules.iter().enumerate().map(compile).collect::<Result<_>>()?,
            multiline_start: self.multiline_start.clone(),
            time_formats: self.time_formats.clone(),
            time_zone: self.time_zone.clone().or_else(machine_zone),
            drop_patterns: self.drop_patterns.clone(),
            min_level: self.min_level,
            mask_patterns: self.mask_patterns.clone(),
            annotations: Annotations { pods: self.pods.as_deref().map_or_default(read_pods), patterns },
        })
    }
}

/// Returns the zone in which the programs of this machine write a time without one; `None` for UTC.
fn machine_zone() -> Option<LocalZone> {
    let name = std::env::var("TZ").unwrap_or_else(|_| "/etc/localtime".to_owned());
    match name.trim_start_matches(':') {
        "" | "UTC" => None,
        path if path.starts_with('/') => LocalZone::from_tzif(&std::fs::read(path).ok()?),
        name => name.parse().ok(),
    }
}

/// Reads the formats of the pods, by UID. Lines are parsed all the same if there is no usable state.
fn read_pods(path: &Path) -> HashMap<String, PodFormats> {
    #[derive(Deserialize)]
    struct State {
        pods: HashMap<String, Pod>,
    }
    #[derive(Deserialize)]
    struct Pod {
        #[serde(default)]
        formats: PodFormats,
    }

    if !path.exists() {
        return HashMap::new();
    }

    let context = format!("reading {}", path.display());
    let json = files::read_versioned(path, POD_STATE_VERSION).context(&context);
    let state = json.and_then(|json| serde_json::from_slice::<State>(&json).invalid(&context));
    let pods =
        state.map(|state| state.pods).inspect_err(|error| cli::warn(error.to_string())).unwrap_or_default();
    pods.into_iter().map(|(uid, pod)| (uid, pod.formats)).collect()
}
