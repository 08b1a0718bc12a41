//! Reads and validates the output of os-audit.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cli::{Context, Input};
use cluster_records::{AcceptedValues, Audit, AuditFinding, AuditTargetKind, Remedy};
use conf::os_release::OsRelease;
use hardening::Files;
use plan_apply::RootArgs;
use records::Finding;
use serde::Deserialize;

use crate::error::{Error, Result};
use crate::staged::StagedSystem;

#[derive(Deserialize)]
#[serde(tag = "record", rename_all = "lowercase")]
enum Record {
    Finding(Box<AuditFinding>),
    Audit(Box<Audit>),
}

/// The output of one os-audit run: its summary record, and the checks that did not pass.
#[derive(Debug)]
pub(crate) struct Findings {
    pub(crate) audit: Audit,
    pub(crate) fixes: Vec<Fix>,
    /// Failed and unknown checks without a remedy.
    pub(crate) manual_fixes: Vec<Finding>,
}

/// A failed check and its remedy.
#[derive(Debug)]
pub(crate) struct Fix {
    pub(crate) finding: Finding,
    pub(crate) remedy: Remedy,
}

impl Findings {
    /// Requires the closing record: half an audit would look like a healthy system.
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let mut fixes = Vec::new();
        let mut manual_fixes = Vec::new();
        let mut summary: Option<Box<Audit>> = None;
        for record in input.records::<Record>()? {
            match record? {
                Record::Finding(audit_finding) => match *audit_finding {
                    AuditFinding { finding, remedy: Some(remedy), .. } => {
                        fixes.push(Fix::new(finding, remedy).context("reading what os-audit found")?);
                    }
                    AuditFinding { finding, .. } => {
                        if finding.is_failing() {
                            manual_fixes.push(finding);
                        }
                    }
                },
                Record::Audit(audit) => {
                    let system_identity = |audit: &Audit| {
                        (audit.place, audit.root.clone().unwrap_or_else(|| audit.target.clone()))
                    };
                    if let Some(first_audit) =
                        summary.filter(|first_audit| system_identity(first_audit) != system_identity(&audit))
                    {
                        let reason = format!(
                            "these are findings of two systems, {} and {}",
                            first_audit.target, audit.target
                        );
                        return Err(cli::Error::invalid(format!("reading {input}"), reason));
                    }

                    summary = Some(audit);
                }
            }
        }

        let Some(audit) = summary else {
            let reason = "no record `audit` ends the findings: os-audit failed, or was cut off";
            return Err(cli::Error::invalid(format!("reading {input}"), reason));
        };
        Ok(Self { audit: *audit, fixes, manual_fixes })
    }

    /// Fails unless the audited system is the one that would be changed.
    pub(crate) fn check_origin(&self, destination: &RootArgs) -> cli::Result<()> {
        let mismatch =
            |reason: String| cli::Error::invalid("comparing what was judged with what would change", reason);
        let Audit { target, root, distro, machine_id_sha256, .. } = &self.audit;
        match (self.audit.place, destination.is_live()) {
            (AuditTargetKind::Machine, true) if *target != destination.host_name()? => {
                return Err(mismatch(format!(
                    "these are findings of {target}, but this is {}",
                    destination.host_name()?
                )));
            }
            (AuditTargetKind::Machine, false) => {
                return Err(mismatch(format!("these are findings of the running machine {target}")));
            }
            (AuditTargetKind::Tree | AuditTargetKind::Image, true) => {
                let reason = format!("these are findings of {target}, not of this machine");
                return Err(mismatch(reason).hint(format!("os-harden … --root {target}")));
            }
            _ => {}
        }

        let system = StagedSystem::open(destination)?;
        let audited_root = root.as_ref().unwrap_or(target);
        let release = system.read_text("/etc/os-release").context("reading the release")?;
        let local_distro = release.map(|text| OsRelease::parse(&text).name_and_version());
        let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
        let reason = if self.audit.place == AuditTargetKind::Tree
            && is_other_tree(Path::new(audited_root), &destination.root)
        {
            format!("these are findings of {audited_root}, not of {}", destination.root.display())
        } else if differ(distro, &local_distro) {
            format!(
                "these are findings of {}, but this is {}",
                distro.clone().unwrap_or_default(),
                local_distro.unwrap_or_default()
            )
        } else if differ(machine_id_sha256, &hardening::machine_id_sha256(&system)) {
            "these are findings of a system with another machine ID".to_owned()
        } else {
            return Ok(());
        };
        Err(mismatch(reason).hint("run os-audit on this system"))
    }
}

/// Whether the audited path holds a different system than `root`. If it holds none, the tree may have been
/// moved or mounted elsewhere.
fn is_other_tree(audited: &Path, root: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|metadata| (metadata.dev(), metadata.ino()));
    ["etc", "usr"].iter().any(|name| audited.join(name).exists()) && identity(audited) != identity(root)
}

impl Fix {
    /// Validates a remedy, and derives the fields that earlier releases did not write.
    fn new(finding: Finding, mut remedy: Remedy) -> Result<Self> {
        validate(&remedy)?;
        let expected_text = finding.want.as_deref().unwrap_or_default();
        match &mut remedy {
            Remedy::Sysctl { value, accepted, .. }
            | Remedy::Sshd { value, accepted, .. }
            | Remedy::Setting { value, accepted, .. } => {
                accepted.get_or_insert_with(|| parse_want(expected_text, value));
            }
            Remedy::File { keep_existing, image_only, .. } => {
                *keep_existing |= expected_text == "a file";
                *image_only |= ["machine-id-empty", "random-seed-absent"].contains(&finding.check.as_str());
            }
            _ => {}
        }

        Ok(Self { finding, remedy })
    }

    /// Returns the finding to print if the remedy does not take effect.
    pub(crate) fn ineffective_finding(&self) -> Finding {
        Finding {
            tool: crate::TOOL.to_owned(),
            why: format!("{}; the automatic fix has no effect here", self.finding.why),
            fix: Some("change it by hand, and check that no other rule contradicts this one".to_owned()),
            ..self.finding.clone()
        }
    }
}

/// Parses a finding's `want` text: `1 to 4`, `2 or more`, `10 or less` or `INFO or VERBOSE`.
fn parse_want(want: &str, target: &str) -> AcceptedValues {
    let range = |min: &str, max: &str| AcceptedValues {
        min: min.parse().ok(),
        max: max.parse().ok(),
        ..AcceptedValues::default()
    };
    match want.split(' ').collect::<Vec<_>>()[..] {
        [min, "to", max] => range(min, max),
        [min, "or", "more"] => range(min, ""),
        [max, "or", "less"] => range("", max),
        _ => {
            let alternatives = want.split(" or ").filter(|word| !word.is_empty());
            AcceptedValues {
                any: alternatives.chain([target]).map(str::to_owned).collect(),
                ..AcceptedValues::default()
            }
        }
    }
}

pub(crate) fn parse_mode(mode: &str) -> Result<u32> {
    let bits = u32::from_str_radix(mode, 8).ok().filter(|mode| *mode <= 0o7777);
    bits.ok_or_else(|| Error::invalid(format!("`{mode}` is not a file mode")))
}

/// Checks that paths are absolute, and that each value written into a file is a single line.
fn validate(remedy: &Remedy) -> Result<()> {
    let (path, values): (&str, Vec<&str>) = match remedy {
        Remedy::Access { path, mode, .. } | Remedy::File { path, mode, .. } => {
            parse_mode(mode)?;
            (path, Vec::new())
        }
        Remedy::Sysctl { key, value, .. } => ("/", vec![key, value]),
        Remedy::Sshd { keyword, value, .. } => ("/", vec![keyword, value]),
        Remedy::Module { name } | Remedy::Lock { name } => ("/", vec![name]),
        // A unit name with a slash is returned as a relative path, so that it is rejected below.
        Remedy::Mask { unit } if unit.contains('/') => (unit.trim_start_matches('/'), vec![unit]),
        Remedy::Mask { unit } => ("/", vec![unit]),
        Remedy::Setting { path, key, value, section, .. } => {
            (path, [key, value].into_iter().chain(section).map(String::as_str).collect())
        }
        Remedy::Word { path, word, .. } => (path, vec![word]),
        Remedy::Mount { path, options } => (path, options.iter().map(String::as_str).collect()),
    };

    if !path.starts_with('/') {
        return Err(Error::invalid(format!("`{path}` is not an absolute path")));
    }
    match values.iter().find(|value| value.is_empty() || value.contains(['\n', '\r', '\0'])) {
        Some(value) => Err(Error::invalid(format!("{value:?} is more than one line, so it is not written"))),
        None => Ok(()),
    }
}
