//! What os-audit found, as it comes through the pipe.

use base_image_records::{Audit, AuditFinding, AuditPlace, Remedy};
use change_options::Place;
use cli::{Error, Input};
use serde::Deserialize;

/// What an audit consists of.
#[derive(Deserialize)]
#[serde(tag = "record", rename_all = "lowercase")]
enum Record {
    Finding(Box<AuditFinding>),
    Audit(Audit),
}

/// What has to be mended, and where it was found.
#[derive(Debug)]
pub(crate) struct Findings {
    pub(crate) target: String,
    place: AuditPlace,
    pub(crate) remedies: Vec<Remedy>,
}

impl Findings {
    /// Reads them to the record that ends them: half an audit would look like a system that is well.
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let mut remedies = Vec::new();
        let mut end = None;
        for record in input.records::<Record>()? {
            match record? {
                Record::Finding(found) => remedies.extend(found.remedy),
                Record::Audit(audit) => end = Some(audit),
            }
        }
        let Some(Audit { target, place, .. }) = end else {
            let why = "no record `audit` ends the findings: os-audit failed, or was cut off";
            return Err(Error::invalid(format!("reading {input}"), why));
        };
        Ok(Self { target, place, remedies })
    }

    /// What was found in a tree is not to be mended on this machine, nor the other way round.
    pub(crate) fn are_of(&self, place: &Place) -> cli::Result<()> {
        let doing = "comparing what was judged with what would change";
        let target = &self.target;
        match (self.place, place.is_live()) {
            (AuditPlace::Machine, true) if *target != place.host()? => {
                let why = format!("these are findings of {target}, but this is {}", place.host()?);
                Err(Error::invalid(doing, why))
            }
            (AuditPlace::Machine, false) => {
                Err(Error::invalid(doing, format!("these are findings of the running machine {target}")))
            }
            (AuditPlace::Tree | AuditPlace::Image, true) => {
                let why = format!("these are findings of {target}, not of this machine");
                Err(Error::invalid(doing, why).hint(format!("os-harden … --root {target}")))
            }
            _ => Ok(()),
        }
    }
}
