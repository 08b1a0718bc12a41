//! Collects the identities of a template, plan or state, and the policies that are attached to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::account::{Account, Identity, MissingPolicy};
use crate::policy::Policy;

/// A managed or inline policy, as an attachment refers to it.
#[derive(Clone, Debug)]
pub(crate) enum Attached {
    /// The index of a policy in the file.
    Present(usize),
    /// A policy that is defined elsewhere.
    Missing(MissingPolicy),
}

/// Builds an [`Account`]. Identities are named by type and name, such as `role deploy`.
pub(crate) struct Attachments<'p> {
    indexes_by_pointer: BTreeMap<&'p str, usize>,
    identities: BTreeMap<String, Identity>,
    /// Pairs of a user and a group.
    memberships: BTreeSet<(String, String)>,
}

impl<'p> Attachments<'p> {
    pub(crate) fn new(policies: &'p [Policy]) -> Self {
        let identity_policies = policies.iter().enumerate().filter(|(_, policy)| policy.is_identity_based());
        Self {
            indexes_by_pointer: identity_policies.map(|(index, policy)| (&*policy.pointer, index)).collect(),
            identities: BTreeMap::new(),
            memberships: BTreeSet::new(),
        }
    }

    /// Returns the identity-based policies inside the value at a JSON pointer.
    pub(crate) fn policies_below(&self, pointer: &str) -> Vec<Attached> {
        // `0` follows `/` in ASCII.
        let first = format!("{pointer}/");
        let end = format!("{pointer}0");
        self.indexes_by_pointer.range(&*first..&*end).map(|(_, index)| Attached::Present(*index)).collect()
    }

    pub(crate) fn identity(&mut self, name: &str, line: u32) -> &mut Identity {
        let new_identity = || Identity { name: name.to_owned(), line, ..Identity::default() };
        self.identities.entry(name.to_owned()).or_insert_with(new_identity)
    }

    pub(crate) fn attach(&mut self, name: &str, line: u32, policies: &[Attached]) {
        let identity = self.identity(name, line);
        for policy in policies {
            match policy {
                Attached::Present(index) => identity.policies.push(*index),
                Attached::Missing(policy) => identity.missing_policies.push(policy.clone()),
            }
        }
    }

    pub(crate) fn set_boundary(&mut self, name: &str, line: u32, policies: &[Attached]) {
        self.identity(name, line).boundary = match policies {
            [] => None,
            [Attached::Present(index)] => Some(Some(*index)),
            _ => Some(None),
        };
    }

    pub(crate) fn add_member(&mut self, user: &str, group: &str, line: u32) {
        self.identity(user, line);
        self.memberships.insert((user.to_owned(), group.to_owned()));
    }

    /// Returns `None` if there is no identity.
    pub(crate) fn finish(mut self) -> Option<Account> {
        for (user, group) in &self.memberships {
            if let Some(group) = self.identities.get(group).cloned()
                && let Some(user) = self.identities.get_mut(user)
            {
                user.join_group(&group);
            }
        }
        for (_, group) in &self.memberships {
            self.identities.remove(group);
        }

        let mut identities: Vec<_> = self.identities.into_values().collect();
        for identity in &mut identities {
            identity.policies.sort_unstable();
            identity.policies.dedup();
            identity.missing_policies.sort_by(|a, b| a.arn.cmp(&b.arn));
            identity.missing_policies.dedup_by(|a, b| a.arn == b.arn);
        }
        if identities.is_empty() {
            return None;
        }

        Some(Account { identities, is_partial: true })
    }
}
