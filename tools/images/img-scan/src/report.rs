//! A scan in the forms other systems read.

mod clair;
mod gitlab;
mod junit;
mod sarif;

use std::time::SystemTime;

use clap::ValueEnum;
use image_records::{Coverage, Vulnerability};
use records::Severity;
use sbom::Bom;
use serde::Serialize;

/// What a scan is printed as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Form {
    /// One JSON object per line
    #[value(alias = "ndjson")]
    Json,
    /// A table for people; scripts must not parse it
    Text,
    /// SARIF 2.1.0, for code scanning
    Sarif,
    #[value(help = "JUnit XML, for Jenkins")]
    Junit,
    #[value(help = "GitLab container scanning report")]
    Gitlab,
    /// Vulnerability report of Clair 4
    Clair,
}

/// A scan that is over.
#[derive(Clone, Copy)]
pub(crate) struct Scanned<'a> {
    pub(crate) bom: &'a Bom,
    pub(crate) findings: &'a [Vulnerability],
    pub(crate) coverage: &'a Coverage,
    pub(crate) now: SystemTime,
}

impl Form {
    /// The whole report, the same bytes for the same scan; `None` for what is printed line by line.
    pub(crate) fn report(self, scan: &Scanned) -> Option<String> {
        Some(match self {
            Self::Json | Self::Text => return None,
            Self::Sarif => format!("{:#}\n", sarif::report(scan)),
            Self::Junit => junit::report(scan),
            Self::Gitlab => format!("{:#}\n", gitlab::report(scan)),
            Self::Clair => format!("{:#}\n", clair::report(scan)),
        })
    }
}

/// What eyes look for.
#[derive(Serialize)]
pub(crate) struct Row<'a> {
    severity: Severity,
    check: &'a str,
    package: &'a str,
    current: &'a str,
    want: Option<&'a str>,
    waived: Option<&'a str>,
    location: &'a str,
}

impl<'a> From<&'a Vulnerability> for Row<'a> {
    fn from(found: &'a Vulnerability) -> Self {
        Self {
            severity: found.finding.severity,
            check: &found.finding.check,
            package: &found.package.name,
            current: &found.package.version,
            want: found.finding.want.as_deref(),
            waived: found.waived.as_deref(),
            location: &found.package.location,
        }
    }
}

/// `bash 5.2-1: CVE-…`: what, where, in words.
fn title(found: &Vulnerability) -> String {
    format!("{} in {} {}", found.finding.check, found.package.name, found.package.version)
}
