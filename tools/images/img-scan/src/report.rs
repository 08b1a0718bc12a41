//! Report formats for other systems: SARIF, `JUnit`, GitLab and Clair.

mod clair;
mod gitlab;
mod junit;
mod sarif;

use std::time::SystemTime;

use clap::ValueEnum;
use delivery_records::{Coverage, Vulnerability};
use records::Severity;
use sbom::Bom;
use serde::Serialize;

/// The format in which a scan's findings are printed, chosen with `--format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// One JSON object per line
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

/// The packages, findings and coverage of a completed scan: the input of every report format.
#[derive(Clone, Copy)]
pub(crate) struct ScanResult<'a> {
    pub(crate) bom: &'a Bom,
    pub(crate) findings: &'a [Vulnerability],
    pub(crate) coverage: &'a Coverage,
    pub(crate) now: SystemTime,
}

impl OutputFormat {
    /// Renders the report deterministically. Returns `None` for the formats that are printed record by
    /// record.
    pub(crate) fn report(self, scan: &ScanResult) -> Option<String> {
        Some(match self {
            Self::Json | Self::Text => return None,
            Self::Sarif => format!("{:#}\n", sarif::report(scan)),
            Self::Junit => junit::report(scan),
            Self::Gitlab => format!("{:#}\n", gitlab::report(scan)),
            Self::Clair => format!("{:#}\n", clair::report(scan)),
        })
    }
}

/// A row of the `--format text` table.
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
    fn from(vuln: &'a Vulnerability) -> Self {
        Self {
            severity: vuln.finding.severity,
            check: &vuln.finding.check,
            package: &vuln.package.name,
            current: &vuln.package.version,
            want: vuln.finding.want.as_deref(),
            waived: vuln.waived.as_deref(),
            location: &vuln.package.location,
        }
    }
}

/// Returns a finding's title, such as `CVE-… in bash 5.2-1`.
fn title(vuln: &Vulnerability) -> String {
    format!("{} in {} {}", vuln.finding.check, vuln.package.name, vuln.package.version)
}
