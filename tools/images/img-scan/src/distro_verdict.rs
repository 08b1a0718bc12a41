//! Applies a distribution's verdict to the language packages that one of its packages contains.

use std::collections::BTreeMap;

use advisories::{Database, NotAffectedReason};
use delivery_records::{Package, Vulnerability};
use records::Status;

pub(crate) struct DistroVerdict<'a> {
    owner: &'a Package,
    /// What the distribution says about each vulnerability of the owner, by ID.
    statements: BTreeMap<String, &'static str>,
    /// Whether the distribution's feed knows the owner, which may also come from another repository.
    is_tracked: bool,
}

impl<'a> DistroVerdict<'a> {
    pub(crate) fn read(database: &Database, owner: &'a Package) -> Result<Self, advisories::Error> {
        let not_affected = database.find_not_affected(owner)?.into_iter().map(|(id, reason)| match reason {
            NotAffectedReason::Fixed => (id, "fixed in"),
            NotAffectedReason::NeverAffected => (id, "never affected"),
        });
        let affected = database.find_vulnerabilities(owner)?.into_iter().map(|hit| (hit.id, "reported for"));
        Ok(Self {
            owner,
            statements: not_affected.chain(affected).collect(),
            is_tracked: database.has_entries_for(owner)?,
        })
    }

    pub(crate) fn apply(&self, vuln: &mut Vulnerability) {
        let Package { name, version, .. } = self.owner;
        if let Some(statement) = self.statements.get(&vuln.finding.check) {
            vuln.finding.status = Status::NotApplicable;
            vuln.waived = Some(format!("{statement} {name} {version}, which it is part of"));
        } else if self.is_tracked && vuln.finding.want.take().is_some() {
            vuln.finding.fix = Some(format!("wait for an update of {name}, which it is part of"));
            vuln.fixed_since = None;
        }
    }
}
