//! Lints existing haproxy and keepalived configurations, and predicts their failovers.
//!
//! A configuration that the daemons accept does not necessarily survive a fault. Each rule describes a way in
//! which a configuration starts without error but fails later. The files of several load balancers are also
//! compared with each other.

mod file;
mod haproxy;
mod keepalived;
mod pair;
mod prediction;
mod rule;
mod script;

use std::fmt;

use cluster_records::Prediction;
use fault::{Fault, FaultKind};
pub use file::SourceFile;
use file::concatenate_haproxy_files;
use records::Finding;
use rule::Rule;

/// An error from parsing an input file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The name of the file.
    pub file: String,
    /// The syntax error, or `None` if the file's format was not recognized.
    pub error: Option<conf::Error>,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.error {
            Some(error) => write!(f, "{} {error}", self.file),
            None => write!(
                f,
                "{}: neither haproxy.cfg, keepalived.conf, a script that starts with #! nor a unit",
                self.file
            ),
        }
    }
}

impl std::error::Error for ParseError {}

impl Fault for ParseError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// Lints files as a set. Every finding is a warning or a failure. Consecutive haproxy files that one process
/// reads are treated as one configuration.
///
/// # Errors
/// Returns an error for every file that cannot be parsed.
pub fn lint_files(tool: &str, files: &[SourceFile]) -> Result<Vec<Finding>, Vec<ParseError>> {
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| matches!(Format::detect(file), Some(Format::Haproxy))) {
        haproxy::lint_final_newline(file, &mut Report { tool, file: &file.name, findings: &mut findings });
    }

    let files = concatenate_haproxy_files(files);
    let parsed_files = ParsedFiles::parse(&files)?;
    for file in &parsed_files.scripts {
        script::lint(file, &parsed_files, &mut Report { tool, file: &file.name, findings: &mut findings });
    }

    let mut local_addresses = Vec::new();
    for (file, config) in &parsed_files.keepalived_configs {
        keepalived::lint(config, &mut Report { tool, file: &file.name, findings: &mut findings });
        local_addresses.extend(keepalived::local_addresses(config));
    }
    for (file, config) in &parsed_files.haproxy_configs {
        haproxy::lint(
            config,
            &local_addresses,
            &mut Report { tool, file: &file.name, findings: &mut findings },
        );
    }

    pair::lint(tool, &parsed_files.keepalived_configs, &mut findings);
    prediction::lint_dead_haproxy(tool, &parsed_files, &mut findings);
    prediction::lint_api_down(tool, &parsed_files, &mut findings);

    let order = |finding: &Finding| files.iter().position(|file| Some(&file.name) == finding.file.as_ref());
    findings.sort_by_key(|finding| (order(finding), finding.line));
    // Map the lines of concatenated haproxy files back to the files that they came from.
    for finding in &mut findings {
        let file = files.iter().find(|file| Some(&file.name) == finding.file.as_ref());
        if let (Some(file), Some(line)) = (file, finding.line) {
            let (name, line) = file.origin(line);
            finding.file = Some(name.to_owned());
            finding.line = Some(line);
        }
    }

    Ok(findings)
}

/// Predicts the effect of each single fault on each virtual address that several nodes share. The result is
/// empty if only one node's keepalived.conf is given.
///
/// # Errors
/// Returns an error for every file that cannot be parsed.
pub fn predict(files: &[SourceFile]) -> Result<Vec<Prediction>, Vec<ParseError>> {
    let files = concatenate_haproxy_files(files);
    Ok(prediction::predict_all(&ParsedFiles::parse(&files)?))
}

/// The input files, parsed and grouped by format.
struct ParsedFiles<'a> {
    haproxy_configs: Vec<(&'a SourceFile, conf::haproxy::Config)>,
    keepalived_configs: Vec<(&'a SourceFile, conf::keepalived::Config)>,
    scripts: Vec<&'a SourceFile>,
    units: Vec<&'a SourceFile>,
}

impl<'a> ParsedFiles<'a> {
    fn parse(files: &'a [SourceFile]) -> Result<Self, Vec<ParseError>> {
        let mut parsed_files = Self {
            haproxy_configs: Vec::new(),
            keepalived_configs: Vec::new(),
            scripts: Vec::new(),
            units: Vec::new(),
        };

        let mut errors = Vec::new();
        for file in files {
            let parse_error = |error: Option<conf::Error>| {
                let (name, line) = file.origin(error.as_ref().map_or(0, |error| error.line));
                let error = error.map(|error| conf::Error { line, ..error });
                ParseError { file: name.to_owned(), error }
            };
            match Format::detect(file) {
                Some(Format::Script) => parsed_files.scripts.push(file),
                Some(Format::Unit) => parsed_files.units.push(file),
                Some(Format::Haproxy) => match conf::haproxy::Config::parse(&file.text) {
                    Ok(config) => parsed_files.haproxy_configs.push((file, config)),
                    Err(error) => errors.push(parse_error(Some(error))),
                },
                Some(Format::Keepalived) => {
                    parsed_files.keepalived_configs.push((file, conf::keepalived::Config::parse(&file.text)));
                }
                None if is_named_in_script_statement(file, files) => parsed_files.scripts.push(file),
                None => errors.push(parse_error(None)),
            }
        }

        if errors.is_empty() { Ok(parsed_files) } else { Err(errors) }
    }
}

/// Returns whether a `script` line of one of the files names `file`.
fn is_named_in_script_statement(file: &SourceFile, files: &[SourceFile]) -> bool {
    let lines = files.iter().flat_map(|other| other.text.lines());
    let mut words = lines
        .filter(|line| line.trim_start().starts_with("script"))
        .flat_map(|line| line.split([' ', '\t', '"', '\'']));
    words.any(|word| script::base_name(word) == script::base_name(&file.name))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Haproxy,
    Keepalived,
    Script,
    /// A systemd unit, which gives the polling interval of `ha-vipcheck --watch`.
    Unit,
}

impl Format {
    /// Detects the format from the content. Only a script, which may lack its `#!` line, is also known by its name.
    fn detect(file: &SourceFile) -> Option<Self> {
        let interpreter =
            file.text.trim_start().strip_prefix("#!").unwrap_or_default().trim_start_matches(' ');
        let has_script_suffix = file.name.rsplit_once('.').is_some_and(|(_, suffix)| suffix == "sh");

        // The first line of a keepalived.conf may be a comment with the file's own path.
        if has_script_suffix || interpreter.starts_with('/') && !interpreter.starts_with("/etc/") {
            return Some(Self::Script);
        }

        let mut lines = file.text.lines().map(str::trim);
        if lines.any(|line| line == "[Service]") {
            return Some(Self::Unit);
        }

        let starts_with_any = |line: &str, keywords: &[&str]| {
            line.split([' ', '\t', '{']).next().is_some_and(|word| keywords.contains(&word))
        };

        file.text.lines().map(str::trim_start).find_map(|line| {
            if starts_with_any(line, &["global", "defaults", "frontend", "backend", "listen"]) {
                Some(Self::Haproxy)
            } else if starts_with_any(
                line,
                &[
                    "global_defs",
                    "vrrp_instance",
                    "vrrp_script",
                    "vrrp_sync_group",
                    "track_file",
                    "virtual_server",
                    "static_ipaddress",
                ],
            ) {
                Some(Self::Keepalived)
            } else {
                None
            }
        })
    }
}

/// Collects the findings for one file.
struct Report<'a> {
    tool: &'a str,
    file: &'a str,
    findings: &'a mut Vec<Finding>,
}

impl Report<'_> {
    /// Adds a finding for a rule that is violated on `line`, or by the whole file if `line` is `None`.
    fn add_finding(&mut self, rule: &Rule, line: Option<u32>, current: impl Into<String>) {
        let non_empty = |text: &str| if text.is_empty() { None } else { Some(text.to_owned()) };
        self.findings.push(Finding {
            tool: self.tool.into(),
            target: self.file.into(),
            check: rule.check.into(),
            status: rule.status,
            severity: rule.severity,
            file: Some(self.file.into()),
            line,
            current: non_empty(&current.into()),
            want: non_empty(rule.expected_setting),
            why: rule.reason.into(),
            fix: non_empty(rule.fix),
            reference: non_empty(rule.reference),
        });
    }
}

#[cfg(test)]
mod tests;
