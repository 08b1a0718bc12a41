//! Cross-field validation of the platform document.

mod balancing;
pub(crate) mod calendar;
mod catalog;
mod cluster;
mod cron;
pub(crate) mod dangers;
mod flag_effects;
mod flags;
mod hosts;
mod listeners;
pub(crate) mod networks;
mod services;
mod versions;
pub(crate) mod warnings;

use std::fmt::Display;

use yaml::{Node, Problem, Problems};

use crate::SetupProblem;
use crate::model::Platform;

/// Runs the cross-field checks. It holds the model, and the YAML tree for locating fields.
struct Validator<'a> {
    platform: &'a Platform,
    tree: &'a Node,
    problems: &'a Problems,
}

impl Validator<'_> {
    fn report(&self, path: impl Into<String>, message: impl Display) {
        self.add_problem(path.into(), message.to_string(), None);
    }

    fn report_with_hint(&self, path: impl Into<String>, message: impl Display, hint: impl Display) {
        self.add_problem(path.into(), message.to_string(), Some(hint.to_string()));
    }

    fn add_problem(&self, path: String, message: String, hint: Option<String>) {
        let (line, column) = self.tree.locate(&path);
        self.problems.push(Problem { line, column, path, message, hint });
    }
}

/// Adds a problem for each inconsistency between fields. Overlapping networks are reported only if
/// `check_overlaps` is set.
///
/// Checks for missing hosts or fields run only if every field was decoded, because a typo would otherwise
/// cause misleading errors.
pub(crate) fn validate(platform: &Platform, tree: &Node, problems: &Problems, check_overlaps: bool) {
    let is_fully_decoded = problems.is_empty();
    let validator = Validator { platform, tree, problems };
    validator.check_unique_hosts();
    validator.check_api_name();
    validator.check_host_networks();
    validator.check_vips();
    validator.check_priorities();
    validator.check_ports();

    validator.check_listeners();
    validator.check_flags();
    validator.check_version_skew();
    if check_overlaps {
        validator.check_overlaps();
        validator.check_site_balancer();
    }

    if is_fully_decoded {
        validator.check_quorum();
        validator.check_balancers();
        validator.check_listeners_have_workers();
        validator.check_hosts_have_addresses();
        validator.check_address_families();
        validator.check_services();
        validator.check_network_plugin();
    }
}

/// Returns what keeps cluster-up from building the cluster of a valid document.
pub(crate) fn find_setup_problems(platform: &Platform, tree: &Node) -> Vec<SetupProblem> {
    let mut found = Vec::new();
    for (part, check) in cluster::SETUP_CHECKS {
        let problems = Problems::default();
        check(&Validator { platform, tree, problems: &problems });
        found.extend(problems.into_sorted().into_iter().map(|problem| SetupProblem { part, problem }));
    }
    found
}
