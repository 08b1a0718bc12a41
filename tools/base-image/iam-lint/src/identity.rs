//! The combined permissions of an identity.

use std::cmp::Ordering;

use cluster_records::IamAccess;
use iam::{PatternList, Policy, Statement, pattern};

use crate::evaluation::{Reach, Request, is_denied};

/// A user, group or role, or the unknown owner of a standalone policy.
pub(crate) struct Identity<'a> {
    pub(crate) name: String,
    /// The identity's policies, each with the name of its file.
    pub(crate) policies: Vec<(&'a str, &'a Policy)>,
    pub(crate) boundary: Option<&'a Policy>,
    /// The identity itself, its groups and its managed policies, such as `role/deploy`.
    pub(crate) own_resources: &'a [String],
}

/// A policy statement and the name of its file.
pub(crate) struct Grant<'a> {
    pub(crate) file: &'a str,
    pub(crate) statement: &'a Statement,
}

impl<'a> Identity<'a> {
    pub(crate) fn statements(&self) -> impl Iterator<Item = Grant<'a>> {
        let policies = self.policies.iter().filter(|(_, policy)| policy.kind != iam::PolicyKind::Trust);
        policies
            .flat_map(|(file, policy)| policy.statements.iter().map(|statement| Grant { file, statement }))
    }

    /// Returns the Deny statements of all policies and of the boundary.
    pub(crate) fn denies(&self) -> Vec<&'a Statement> {
        let boundary_statements = self.boundary.into_iter().flat_map(|boundary| &boundary.statements);
        let statements = self.statements().map(|grant| grant.statement).chain(boundary_statements);
        statements.filter(|statement| !statement.is_allow).collect()
    }

    /// Returns the statement that allows an action most broadly, and how far the identity gets with it.
    pub(crate) fn broadest_grant(&self, action: &str, service: Option<&str>) -> Option<(Reach, Grant<'a>)> {
        let request = Request { action, service, own_resources: self.own_resources };
        let denies = self.denies();
        let reach =
            |statement: &Statement| if statement.is_allow { request.reach(statement, &denies) } else { None };
        let grants = self.statements().filter_map(|grant| Some((reach(grant.statement)?, grant)));
        let (own_reach, grant) = grants
            .max_by(|a, b| a.0.cmp(&b.0).then_with(|| compare_content(a.1.statement, b.1.statement)))?;
        let limit = match self.boundary {
            Some(boundary) => boundary.statements.iter().filter_map(reach).max()?,
            None => Reach::Unlimited,
        };
        Some((own_reach.min(limit), grant))
    }

    /// Lists the statements that allow any action matching the pattern `query`.
    pub(crate) fn access(&self, query: &str) -> Vec<IamAccess> {
        let mut records = Vec::new();
        let denies = self.denies();
        let is_within_boundary = |action: &str| {
            let allows = |statement: &Statement| {
                let mut terms = statement.actions.patterns.iter();
                statement.is_allow
                    && if statement.actions.is_negated {
                        !terms.any(|term| pattern::covers(&term.text, action))
                    } else {
                        terms.any(|term| pattern::overlaps(&term.text, action))
                    }
            };
            self.boundary.is_none_or(|boundary| boundary.statements.iter().any(allows))
        };

        for Grant { file, statement } in self.statements().filter(|grant| grant.statement.is_allow) {
            let is_effective =
                |action: &str| is_within_boundary(action) && !is_denied(statement, action, &denies);
            if !is_effective(query) {
                continue;
            }

            let actions = &statement.actions;
            let matching_actions: Vec<_> = if actions.is_negated {
                let is_excluded = actions.patterns.iter().any(|term| pattern::covers(&term.text, query));
                if is_excluded {
                    Vec::new()
                } else {
                    vec![(format!("* but {}", join_terms(actions)), actions.line, &actions.pointer)]
                }
            } else {
                let terms = actions
                    .patterns
                    .iter()
                    .filter(|term| pattern::overlaps(&term.text, query) && is_effective(&term.text));
                terms.map(|term| (term.text.clone(), term.line, &term.pointer)).collect()
            };

            let resources: Vec<_> =
                statement.resources.patterns.iter().map(|term| term.text.clone()).collect();
            let resources = if statement.resources.is_negated {
                vec![format!("* but {}", resources.join(", "))]
            } else {
                resources
            };
            records.extend(matching_actions.into_iter().map(|(action, line, pointer)| IamAccess {
                who: self.name.clone(),
                action,
                resources: resources.clone(),
                conditional: !statement.conditions.is_empty(),
                file: file.to_owned(),
                line,
                pointer: pointer.clone(),
            }));
        }

        records
    }
}

fn join_terms(terms: &PatternList) -> String {
    terms.patterns.iter().map(|term| &*term.text).collect::<Vec<_>>().join(", ")
}

/// Orders statements by their content, so that the choice among equal ones does not depend on their position.
fn compare_content(a: &Statement, b: &Statement) -> Ordering {
    fn texts(list: &PatternList) -> impl Iterator<Item = (bool, &str)> {
        list.patterns.iter().map(|term| (list.is_negated, &*term.text))
    }
    texts(&a.actions)
        .cmp(texts(&b.actions))
        .then_with(|| texts(&a.resources).cmp(texts(&b.resources)))
        .then_with(|| a.conditions.cmp(&b.conditions))
}
