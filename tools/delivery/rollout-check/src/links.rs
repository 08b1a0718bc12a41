//! What the commands before this one said of the image.

use std::collections::BTreeSet;

use cli::{Error, Input};
use delivery_records::Rollout;
use image_records::{Push, Signature, Verdict};
use oci::Digest;
use serde::Deserialize;

use crate::family::Family;

/// A record of the pipeline; those of other commands may stand between them.
#[derive(Deserialize)]
#[serde(tag = "record", rename_all = "lowercase")]
enum Record {
    Push(Push),
    Verdict(Box<Verdict>),
    Signature(Signature),
    #[serde(other)]
    Other,
}

/// The digests that were pushed, passed, signed.
#[derive(Debug, Default)]
pub(crate) struct Links {
    pushed: BTreeSet<Digest>,
    passed: BTreeSet<Digest>,
    refused: BTreeSet<Digest>,
    signed: BTreeSet<Digest>,
}

impl Links {
    /// All that the files say; none if there are no files.
    pub(crate) fn read(files: &[Input]) -> cli::Result<Option<Self>> {
        let mut links = Self::default();
        for file in files {
            let mut known = 0;
            for record in file.records::<Record>()? {
                known += u32::from(links.add(record?));
            }
            if known == 0 {
                let why = "it has no record of img-push, scan-gate or img-sign";
                return Err(Error::invalid(format!("reading {file}"), why));
            }
        }
        Ok(Some(links).filter(|_| !files.is_empty()))
    }

    /// Takes a record; false if it is of another command.
    fn add(&mut self, record: Record) -> bool {
        let digest = |text: Option<&str>| text.and_then(|text| text.parse::<Digest>().ok());
        match record {
            Record::Push(push) if push.error.is_none() => {
                self.pushed.extend(digest(push.digest.as_deref()));
            }
            Record::Verdict(verdict) => {
                let judged = if verdict.pass == Some(true) { &mut self.passed } else { &mut self.refused };
                judged.extend(digest(verdict.digest.as_deref()));
            }
            Record::Signature(signature) if signature.valid => {
                self.signed.extend(digest(Some(&signature.digest)));
            }
            Record::Push(_) | Record::Signature(_) => {}
            Record::Other => return false,
        }
        true
    }

    /// Says which links hold, and which one is the first that does not.
    pub(crate) fn judge(&self, family: &mut Family, rollout: &mut Rollout) -> cli::Result<()> {
        // One no outweighs any yes.
        let passed = self.passed.difference(&self.refused).cloned().collect();
        let links = [
            (&mut rollout.pushed, family.is_covered(&self.pushed)?, "not_pushed"),
            (&mut rollout.scanned, family.is_covered(&passed)?, "not_scanned"),
            (&mut rollout.signed, family.is_covered(&self.signed)?, "not_signed"),
        ];
        for (field, holds, error) in links {
            *field = Some(holds);
            if !holds && rollout.error.is_none() {
                rollout.error = Some(error.to_owned());
            }
        }
        Ok(())
    }
}

/// What is missing, for people.
pub(crate) fn told(rollout: &Rollout) -> String {
    let links = [
        (rollout.pushed, "no record says that it was pushed"),
        (rollout.scanned, "no scan-gate verdict passes it"),
        (rollout.signed, "no record says that it is signed"),
    ];
    let missing = links.iter().filter(|(holds, _)| *holds == Some(false)).map(|(_, why)| *why);
    missing.collect::<Vec<_>>().join("; ")
}
