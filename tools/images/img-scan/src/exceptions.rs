//! Applies VEX documents and waivers to findings.

use std::time::SystemTime;

use cli::{Context, Input};
use delivery_records::Vulnerability;
use records::Status;
use sbom::vex::{ScannedImage, Statement, Vex, Waiver, Waivers};
use yaml::{Field, Problem, Problems};

/// Size limit of a VEX document.
const MAX_VEX_BYTES: u64 = 64 << 20;

/// The VEX documents and waivers that can mark a finding as not applicable.
pub(crate) struct Exceptions {
    documents: Vec<Vex>,
    waivers: Waivers,
}

impl Exceptions {
    /// Reads the VEX documents and waivers. Drops expired waivers with a warning.
    pub(crate) fn read(vex: &[Input], ignore: Option<&Input>, now: SystemTime) -> cli::Result<Self> {
        let documents = vex.iter().map(|input| {
            Vex::parse(input.read_text(MAX_VEX_BYTES)?.as_bytes()).context(format!("reading {input}"))
        });
        let mut waivers =
            ignore.map(|input| input.parse_document(parse_waivers)).transpose()?.unwrap_or_default();
        waivers.retain(|waiver| {
            let is_active = waiver.is_active(now);
            if !is_active {
                let reason = &waiver.reason;
                cli::warn(format!(
                    "{} counts again: its waiver expired on {} ({reason})",
                    waiver.id,
                    waiver.expiry()
                ));
            }
            is_active
        });
        Ok(Self { documents: documents.collect::<cli::Result<_>>()?, waivers: waivers.into_iter().collect() })
    }

    /// Marks the finding as not applicable if a VEX statement or a waiver covers it.
    pub(crate) fn apply(&self, subject: &ScannedImage, vuln: &mut Vulnerability) {
        // The newest statement wins.
        let statements = self.documents.iter().filter_map(|vex| vex.statement_for(subject, vuln));
        let vex_reason = statements
            .max_by_key(|vex_reason| vex_reason.timestamp_micros())
            .and_then(Statement::waiver_reason);
        let waiver_reason =
            vex_reason.or_else(|| self.waivers.find(vuln).map(|waiver| waiver.reason.clone()));
        if waiver_reason.is_some() {
            vuln.finding.status = Status::NotApplicable;
            vuln.waived = waiver_reason;
        }
    }
}

fn parse_waivers(text: &str) -> Result<Vec<Waiver>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let waivers = Field::root(&tree, &problems).mapping().map(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u8));
        let waivers = keys.required("waivers", |field| field.list(Waiver::read));
        keys.finish();
        waivers.unwrap_or_default()
    });
    if problems.is_empty() { Ok(waivers.unwrap_or_default()) } else { Err(problems.into_sorted()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_vex_statement_wins() {
        let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
        let vuln: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        let document = |status: &str, day: &str| {
            let vex_json = format!(
                r#"{{"@context":"https://openvex.dev/ns/v0.2.0","timestamp":"{day}T00:00:00Z","statements":[
                    {{"vulnerability":"{}","products":["{}"],"status":"{status}"}}]}}"#,
                vuln.finding.check, vuln.package.purl
            );
            Vex::parse(vex_json.as_bytes()).unwrap()
        };

        let waived_by = |documents| {
            let mut vuln = vuln.clone();
            Exceptions { documents, waivers: Waivers::default() }
                .apply(&ScannedImage::new(&sbom::Bom::default()), &mut vuln);
            vuln.waived
        };

        let not_affected = document("not_affected", "2026-01-01");
        let affected = document("affected", "2026-02-01");
        assert_eq!(waived_by(vec![not_affected.clone()]).as_deref(), Some("VEX: not affected"));
        assert_eq!(waived_by(vec![not_affected, affected]), None);
    }
}
