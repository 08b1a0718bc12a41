//! Checks the records of the earlier pipeline steps: push, scan and signature.

use std::collections::BTreeSet;

use cli::{Error, Input};
use delivery_records::Rollout;
use delivery_records::{Push, Signature, Verdict};
use oci::Digest;
use serde::Deserialize;

use crate::digests::ImageDigests;

/// An input record. Records of other commands may be mixed in.
#[derive(Deserialize)]
#[serde(tag = "record", rename_all = "lowercase")]
enum Record {
    Push(Push),
    Verdict(Box<Verdict>),
    Signature(Signature),
    #[serde(other)]
    Other,
}

/// The digests that were pushed, passed or failed a scan, or were signed.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pushed_digests: BTreeSet<Digest>,
    passed_scans: BTreeSet<Digest>,
    failed_scans: BTreeSet<Digest>,
    signed_digests: BTreeSet<Digest>,
}

impl Evidence {
    /// Reads the records in the files; returns `None` if there are no files.
    pub(crate) fn read(files: &[Input]) -> cli::Result<Option<Self>> {
        let mut evidence = Self::default();
        for file in files {
            let mut recognized_count = 0;
            for record in file.records::<Record>()? {
                recognized_count += u32::from(evidence.add(record?));
            }
            if recognized_count == 0 {
                let reason = "it has no record of img-push, scan-gate or img-sign";
                return Err(Error::invalid(format!("reading {file}"), reason));
            }
        }

        Ok(if files.is_empty() { None } else { Some(evidence) })
    }

    /// Adds a record; returns false if it comes from another command.
    fn add(&mut self, record: Record) -> bool {
        let parse_digest = |text: Option<&str>| text.and_then(|text| text.parse::<Digest>().ok());
        match record {
            Record::Push(push) if push.error.is_none() => {
                self.pushed_digests.extend(parse_digest(push.digest.as_deref()));
            }
            Record::Verdict(verdict) => {
                let digests =
                    if verdict.pass == Some(true) { &mut self.passed_scans } else { &mut self.failed_scans };
                digests.extend(parse_digest(verdict.digest.as_deref()));
            }
            Record::Signature(signature) if signature.valid => {
                self.signed_digests.extend(parse_digest(Some(&signature.digest)));
            }
            Record::Push(_) | Record::Signature(_) => {}
            Record::Other => return false,
        }

        true
    }

    /// Sets `pushed`, `scanned` and `signed` in the record, and its `error` to the first check that fails.
    pub(crate) fn verify(&self, digests: &mut ImageDigests, rollout: &mut Rollout) -> cli::Result<()> {
        // One failed scan outweighs any passed one.
        let passed_digests = self.passed_scans.difference(&self.failed_scans).cloned().collect();
        let checks = [
            (&mut rollout.pushed, digests.is_covered_by(&self.pushed_digests)?, "not_pushed"),
            (&mut rollout.scanned, digests.is_covered_by(&passed_digests)?, "not_scanned"),
            (&mut rollout.signed, digests.is_covered_by(&self.signed_digests)?, "not_signed"),
        ];
        for (field, is_confirmed, error) in checks {
            *field = Some(is_confirmed);
            if !is_confirmed && rollout.error.is_none() {
                rollout.error = Some(error.to_owned());
            }
        }

        Ok(())
    }
}

pub(crate) fn describe_missing(rollout: &Rollout) -> String {
    let checks = [
        (rollout.pushed, "no record says that it was pushed"),
        (rollout.scanned, "no scan-gate verdict passes it"),
        (rollout.signed, "no record says that it is signed"),
    ];
    let missing_evidence =
        checks.iter().filter(|(is_confirmed, _)| *is_confirmed == Some(false)).map(|(_, message)| *message);
    missing_evidence.collect::<Vec<_>>().join("; ")
}
