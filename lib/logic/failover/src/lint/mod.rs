//! Judges configurations somebody else wrote.
//!
//! What the daemons accept is not what survives a fault: every rule here is a
//! way in which a configuration that starts well fails later. Files of several
//! balancers are also compared with one another.

mod file;
mod haproxy;
mod keepalived;
mod outlook;
mod pair;
mod rule;
mod script;

use std::fmt;

use fault::{Fault, FaultKind};
pub use file::File;
use file::together;
use load_balancing_records::Prediction;
use records::Finding;
use rule::Rule;

/// Why a file cannot be judged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The file.
    pub file: String,
    /// What is wrong with it; `None` if it is of no kind known here.
    pub error: Option<conf::Error>,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.error {
            Some(error) => write!(f, "{} {error}", self.file),
            None => write!(f, "{}: neither haproxy.cfg, keepalived.conf, a script nor a unit", self.file),
        }
    }
}

impl std::error::Error for Unreadable {}

impl Fault for Unreadable {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// Judges files together; every finding is a warning or a failure. Files of haproxy that one
/// process reads one after the other are one configuration.
///
/// # Errors
/// Gives all files that cannot be read as what they seem to be.
pub fn judge(tool: &str, files: &[File]) -> Result<Vec<Finding>, Vec<Unreadable>> {
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| matches!(Format::of(file), Some(Format::Haproxy))) {
        haproxy::last_line(file, &mut Report { tool, file: &file.name, findings: &mut findings });
    }
    let files = together(files);
    let read = Read::of(&files)?;
    for file in &read.scripts {
        script::judge(&file.text, &mut Report { tool, file: &file.name, findings: &mut findings });
    }
    let mut own = Vec::new();
    for (file, config) in &read.routers {
        keepalived::judge(config, &mut Report { tool, file: &file.name, findings: &mut findings });
        own.extend(keepalived::own_addresses(config));
    }
    for (file, config) in &read.balancers {
        haproxy::judge(config, &own, &mut Report { tool, file: &file.name, findings: &mut findings });
    }
    pair::judge(tool, &read.routers, &mut findings);
    let order = |finding: &Finding| files.iter().position(|file| Some(&file.name) == finding.file.as_ref());
    findings.sort_by_key(|finding| (order(finding), finding.line));
    for finding in &mut findings {
        let file = files.iter().find(|file| Some(&file.name) == finding.file.as_ref());
        if let (Some(file), Some(line)) = (file, finding.line) {
            let (name, line) = file.place(line);
            (finding.file, finding.line) = (Some(name.to_owned()), Some(line));
        }
    }
    Ok(findings)
}

/// What becomes of each address that several of the nodes share when one thing breaks; nothing
/// where only one node's keepalived.conf is given.
///
/// # Errors
/// Gives all files that cannot be read as what they seem to be.
pub fn predict(files: &[File]) -> Result<Vec<Prediction>, Vec<Unreadable>> {
    let files = together(files);
    Ok(outlook::of(&Read::of(&files)?))
}

/// The files, each read as what it is.
struct Read<'a> {
    balancers: Vec<(&'a File, conf::haproxy::Config)>,
    routers: Vec<(&'a File, conf::keepalived::Config)>,
    scripts: Vec<&'a File>,
    units: Vec<&'a File>,
}

impl<'a> Read<'a> {
    fn of(files: &'a [File]) -> Result<Self, Vec<Unreadable>> {
        let mut read =
            Self { balancers: Vec::new(), routers: Vec::new(), scripts: Vec::new(), units: Vec::new() };
        let mut unreadable = Vec::new();
        for file in files {
            let bad = |error: Option<conf::Error>| {
                let (name, line) = file.place(error.as_ref().map_or(0, |error| error.line));
                let error = error.map(|error| conf::Error { line, ..error });
                Unreadable { file: name.to_owned(), error }
            };
            match Format::of(file) {
                Some(Format::Script) => read.scripts.push(file),
                Some(Format::Unit) => read.units.push(file),
                Some(Format::Haproxy) => match conf::haproxy::Config::parse(&file.text) {
                    Ok(config) => read.balancers.push((file, config)),
                    Err(error) => unreadable.push(bad(Some(error))),
                },
                Some(Format::Keepalived) => match conf::keepalived::Config::parse(&file.text) {
                    Ok(config) => read.routers.push((file, config)),
                    Err(error) => unreadable.push(bad(Some(error))),
                },
                None => unreadable.push(bad(None)),
            }
        }
        if unreadable.is_empty() { Ok(read) } else { Err(unreadable) }
    }
}

/// What a file is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Haproxy,
    Keepalived,
    Script,
    /// Of systemd: it tells how often a watcher looks.
    Unit,
}

impl Format {
    /// Told by the content: names lie more often.
    fn of(file: &File) -> Option<Self> {
        if file.text.starts_with("#!/") {
            return Some(Self::Script);
        }
        let mut lines = file.text.lines().map(str::trim);
        if lines.any(|line| line == "[Service]") {
            return Some(Self::Unit);
        }
        let opens = |line: &str, words: &[&str]| {
            line.split([' ', '\t', '{']).next().is_some_and(|word| words.contains(&word))
        };
        file.text.lines().map(str::trim_start).find_map(|line| {
            if opens(line, &["global", "defaults", "frontend", "backend", "listen"]) {
                Some(Self::Haproxy)
            } else if opens(
                line,
                &["global_defs", "vrrp_instance", "vrrp_script", "vrrp_sync_group", "track_file"],
            ) {
                Some(Self::Keepalived)
            } else {
                None
            }
        })
    }
}

/// Where findings about one file go.
struct Report<'a> {
    tool: &'a str,
    file: &'a str,
    findings: &'a mut Vec<Finding>,
}

impl Report<'_> {
    /// Says that a rule is broken on a line, or by the whole file.
    fn say(&mut self, rule: &Rule, line: Option<u32>, current: impl Into<String>) {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        self.findings.push(Finding {
            tool: self.tool.into(),
            target: self.file.into(),
            check: rule.check.into(),
            status: rule.status,
            severity: rule.severity,
            file: Some(self.file.into()),
            line,
            current: text(&current.into()),
            want: text(rule.want),
            why: rule.why.into(),
            fix: text(rule.fix),
            reference: text(rule.reference),
        });
    }
}

#[cfg(test)]
mod tests;
