//! Keeps a restore from bringing back access that was withdrawn after the backup.
//!
//! A file holds the grants from before the restore, until the restored cluster has been compared with them.

use std::collections::BTreeSet;

use cli::Context;
use records::NextStep;

use crate::access::{Binding, bindings};
use crate::rollback::{remove, write};
use crate::step::{Result, Step, Stop, exists, read_file, with_retries};

/// A list of grants in JSON; null if the API did not answer.
const GRANTS: &str = "/var/lib/bareplane/access-before-restore";

fn read_grants() -> Result<Option<BTreeSet<String>>> {
    Ok(serde_json::from_str(&read_file(GRANTS)).invalid(format!("reading {GRANTS}"))?)
}

/// The list of an interrupted restore can only shrink, since the API may have the backup's data by now.
pub(crate) fn save(step: &mut Step) -> Result {
    if !step.is_apply() {
        return Ok(());
    }

    let current: Option<BTreeSet<_>> =
        bindings(step).ok().map(|all| all.iter().flat_map(Binding::grants).collect());

    let grants = match (exists(GRANTS), current) {
        (false, current) => current,
        (true, Some(current)) => read_grants()?.map(|earlier| &earlier & &current),
        (true, None) => return Ok(()),
    };
    write(GRANTS, &serde_json::to_string(&grants).invalid("printing the grants")?)
}

/// Deletes the bindings of cluster-kubeconfig that are not known to have existed, and names the others that are back.
pub(crate) fn review(step: &mut Step) -> Result {
    if !exists(GRANTS) {
        return Ok(());
    }

    let before = read_grants()?;
    let is_known = |grant: &String| before.as_ref().is_some_and(|grants| grants.contains(grant));

    let mut has_findings = false;
    for binding in with_retries(|| bindings(step))? {
        for grant in binding.grants().filter(|grant| !is_known(grant)) {
            if let Some(user) = binding.grantee() {
                binding.delete(step)?;
                step.out.emit(&grant_again(user, &binding))?;
            } else if before.is_some() {
                let why = format!("the backup has brought back that {grant}");
                step.out.emit(&step.finding(
                    "access-returned",
                    &why,
                    "if it was withdrawn, withdraw it again",
                ))?;
                has_findings = true;
            } else {
                cli::warn(format!("not checked whether this was withdrawn after the backup: {grant}"));
            }
        }
    }

    if step.is_apply() {
        remove(GRANTS)?;
    }
    if has_findings { Err(Stop::Status(1)) } else { Ok(()) }
}

fn grant_again(user: &str, binding: &Binding) -> NextStep {
    NextStep {
        on: "the operator's machine".into(),
        command: format!(
            "cluster-kubeconfig --user {} {} --out FILE PLATFORM",
            values::quoting::shell_word(user),
            binding.role_options()
        ),
        why: format!(
            "only if {user} is still to have this role, which may have been withdrawn after the backup"
        ),
    }
}
