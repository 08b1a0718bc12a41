//! Parses and validates the platform document, which describes one cluster and its infrastructure.
//!
//! [`parse`] turns `platform.yaml` into a [`Platform`] with its [`Cluster`], [`Network`] and [`Host`]s. Every
//! default is filled in. An invalid document yields all of its [`Problem`]s at once, each with its position.
//! A [`Selector`] filters hosts, and [`changes`] compares two documents. The format is described in bareplane-platform(5).

pub mod alerting;
mod catalog;
mod changes;
mod check;
mod decode;
mod defaults;
mod derive;
mod dns;
mod excerpt;
pub mod install;
mod model;
pub mod monitor;
mod node_groups;
mod operation;
mod protection;
mod redact;
mod rules;
mod safe_defaults;
#[cfg(feature = "schema")]
mod schema;
mod secret_files;
mod select;
mod services;
mod settings;
mod switches;
mod view;

pub use catalog::{ISSUER, METALLB_POOL, host_and_port};
pub use changes::{KeyChange, MOVING_THE_ADDRESS, changes, key_classes, plain_key};
pub use check::calendar::longest_interval;
pub use check::networks::list_networks as networks;
pub use dns::Dns;
pub use excerpt::{Excerpts, parse_excerpt};
pub use model::{
    Bmc, BmcKind, Check, CheckMode, Cluster, Cni, Defaults, Encap, Endpoints, Failover, Host, Listener,
    LoadBalancing, Network, Platform, Role, Runtime, Ssh, Swap, Zabbix,
};
pub use node_groups::{NodeGroup, NodeSettings, Taint};
pub use operation::{
    Drain, Kubeadm, Maintenance, OtherCni, PackageSource, Packages, PortRange, Proxy, Selinux, TurnCheck,
};
pub use protection::{Firewall, Hardening, KubeletCertificates, OpenPort, Tls};
pub use safe_defaults::{
    NO_PREFIX, PROFILING, SafeDefault, TOKEN_EXTENSION, implied_defaults, without_defaults, without_implied,
};
#[cfg(feature = "schema")]
pub use schema::schema;
pub use select::{Risk, Selector, UnmatchedTerm};
pub use services::{Addon, ImageUpdates, Logging, Login, Logins, Mail, Monitoring, Notify, WatchedImage};
pub use settings::{
    ApiServer, Audit, AuditLevel, Backup, CertificateRenewal, Component, Encryption, EncryptionProvider,
    Flags, Offsite, Oidc, PodSecurity,
};
pub use view::HostsLine;
pub use yaml::{MAX_BYTES, Problem, closest};

const KIND: yaml::DocumentKind = yaml::DocumentKind {
    key: "hosts",
    file_name: "platform.yaml",
    examples: include_str!("../examples.txt"),
};

/// Parses and validates a platform document.
///
/// # Errors
/// Returns all problems, in document order.
pub fn parse(text: &str) -> Result<Platform, Vec<Problem>> {
    parse_document(text, true)
}

/// Like [`parse`], but does not check whether networks overlap. For callers that check this in more detail.
///
/// # Errors
/// Returns all other problems, in document order.
pub fn parse_allowing_overlaps(text: &str) -> Result<Platform, Vec<Problem>> {
    parse_document(text, false)
}

/// A fault that other commands tolerate, but on which cluster-up would fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetupProblem {
    /// The part of cluster-up that would fail.
    pub part: &'static str,
    /// The field, and what is wrong with it.
    pub problem: Problem,
}

/// Returns what keeps cluster-up from building the document's cluster; nothing if [`parse`] refuses it.
pub fn setup_problems(text: &str) -> Vec<SetupProblem> {
    let Some((platform, tree)) = parse_with_tree(text) else { return Vec::new() };
    check::find_setup_problems(&platform, &tree)
}

/// Returns the settings that would lose data, expose a secret, cause an outage or have no effect, except those
/// that the document accepts; nothing if [`parse`] refuses it.
pub fn dangers(text: &str, also_accepted: &[String]) -> Vec<Problem> {
    let Some((mut platform, tree)) = parse_with_tree(text) else { return Vec::new() };
    platform.accept.extend_from_slice(also_accepted);
    check::dangers::find(&platform, &tree)
}

/// Returns what may not work, but cannot be told from the document; nothing if [`parse`] refuses it.
pub fn warnings(text: &str) -> Vec<Problem> {
    let Some((platform, tree)) = parse_with_tree(text) else { return Vec::new() };
    check::warnings::find(&platform, &tree)
}

/// Returns a valid document with its YAML tree, which gives a problem its line.
fn parse_with_tree(text: &str) -> Option<(Platform, yaml::Node)> {
    let platform = parse(text).ok()?;
    let tree = yaml::parse(text).ok()?;
    Some((platform, tree))
}

fn parse_document(text: &str, check_overlaps: bool) -> Result<Platform, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = yaml::Problems::default();
    let mut platform = decode::decode_platform(&yaml::Field::root(&tree, &problems));
    if let Some(platform) = &mut platform {
        platform.add_addon_listeners();
        platform.add_monitor_settings();
        check::validate(platform, &tree, &problems, check_overlaps);
    }

    yaml::refuse_empty_protections(text, &tree, &switches::PROTECTIONS, &problems);

    if problems.is_empty()
        && let Some(mut platform) = platform
    {
        derive::fill_derived(&mut platform);
        return Ok(platform);
    }

    let mut problems = problems.into_sorted();
    yaml::add_protection_hints(&mut problems, &tree, &switches::PROTECTIONS);
    Err(KIND.explain(&tree, problems))
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as platform;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

#[cfg(test)]
mod tests {
    pub(crate) const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    /// Returns the example document with one passage replaced.
    pub(crate) fn example_with(passage: &str, replacement: &str) -> String {
        assert!(EXAMPLE.contains(passage), "the example holds {passage:?}");
        EXAMPLE.replacen(passage, replacement, 1)
    }
}
