//! What people have said of findings: VEX documents and waivers.

use std::time::SystemTime;

use cli::{Context, Input};
use image_records::Vulnerability;
use records::Status;
use vex::{ScannedImage, Statement, Vex, Waiver, Waivers};
use yaml::{Field, Problem, Problems};

/// Far above any document of statements.
const BYTES: u64 = 64 << 20;

/// Everybody who has something to say.
pub(crate) struct Judges {
    documents: Vec<Vex>,
    waivers: Waivers,
}

impl Judges {
    /// Reads the documents; warns of waivers that have ended.
    pub(crate) fn read(vex: &[Input], ignore: Option<&Input>, now: SystemTime) -> cli::Result<Self> {
        let documents = vex
            .iter()
            .map(|input| Vex::parse(input.read_text(BYTES)?.as_bytes()).context(format!("reading {input}")));
        let mut waivers = ignore.map(|input| input.parse_document(waivers)).transpose()?.unwrap_or_default();
        waivers.retain(|waiver| {
            let holds = waiver.is_active(now);
            if !holds {
                let reason = &waiver.reason;
                cli::warn(format!(
                    "{} counts again: its waiver expired on {} ({reason})",
                    waiver.id, waiver.expires_at
                ));
            }
            holds
        });
        Ok(Self { documents: documents.collect::<cli::Result<_>>()?, waivers: waivers.into_iter().collect() })
    }

    /// Marks a finding that does no harm.
    pub(crate) fn judge(&self, subject: &ScannedImage, found: &mut Vulnerability) {
        // Whoever spoke last is believed.
        let said = self.documents.iter().filter_map(|vex| vex.statement_for(subject, found));
        let said = said.max_by_key(|said| said.timestamp_micros()).and_then(Statement::waiver_reason);
        let waived = said.or_else(|| self.waivers.find(found).map(|waiver| waiver.reason.clone()));
        if waived.is_some() {
            found.finding.status = Status::NotApplicable;
            found.waived = waived;
        }
    }
}

fn waivers(text: &str) -> Result<Vec<Waiver>, Vec<Problem>> {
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
    fn of_several_documents_the_newest_word_counts() {
        let scan = include_str!("../../../../tests/fixtures/examples/scan.ndjson");
        let found: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        let document = |status: &str, day: &str| {
            let text = format!(
                r#"{{"@context":"https://openvex.dev/ns/v0.2.0","timestamp":"{day}T00:00:00Z","statements":[
                    {{"vulnerability":"{}","products":["{}"],"status":"{status}"}}]}}"#,
                found.finding.check, found.package.purl
            );
            Vex::parse(text.as_bytes()).unwrap()
        };
        let judged = |documents| {
            let mut found = found.clone();
            Judges { documents, waivers: Waivers::default() }
                .judge(&ScannedImage::new(&sbom::Bom::default()), &mut found);
            found.waived
        };
        let (harmless, harmful) =
            (document("not_affected", "2026-01-01"), document("affected", "2026-02-01"));
        assert_eq!(judged(vec![harmless.clone()]).as_deref(), Some("VEX: not affected"));
        assert_eq!(judged(vec![harmless, harmful]), None);
    }
}
