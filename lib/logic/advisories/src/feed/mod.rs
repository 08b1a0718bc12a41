//! Parsers for vulnerability feeds.
//!
//! Each format has a function that parses its input into [`FeedEntry`] values. Malformed input is a
//! [`FeedError`]. A valid entry that concerns no package that an image could contain is returned as
//! [`EntryContent::Skipped`], so that callers can account for every entry.

mod debian;
mod nvd;
mod osv;
mod osv_ratings;
mod oval;
mod photon;
mod rustsec;
mod scores;
mod secdb;
mod updateinfo;

pub use debian::{parse_debian_tracker, parse_dsa_list};
pub use nvd::parse_nvd;
pub use osv::{parse_osv_json, parse_osv_yaml};
pub use oval::parse_oval;
pub use photon::parse_photon;
pub use rustsec::parse_rustsec;
pub use scores::{EpssScore, ExploitedVulnerabilities, parse_epss, parse_kev};
pub use secdb::{parse_secdb_json, parse_secdb_yaml};
pub use updateinfo::parse_updateinfo;

use serde_json::{Map, Value as Json};
use yaml::{Node, Value};

use crate::Advisory;

/// The reason why a feed or one of its entries is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FeedError(pub String);

impl From<String> for FeedError {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for FeedError {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

impl From<serde_json::Error> for FeedError {
    fn from(error: serde_json::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<xml::Error> for FeedError {
    fn from(error: xml::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<version::ParseError> for FeedError {
    fn from(error: version::ParseError) -> Self {
        Self(error.to_string())
    }
}

/// A parsed entry of a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedEntry {
    /// The time of the last modification in RFC 3339; empty if the entry has none.
    pub modified: String,
    /// The advisory, or the reason for skipping the entry.
    pub content: EntryContent,
}

impl FeedEntry {
    /// Creates the entry for a part of a list that cannot be parsed. [`Advisory::normalize`] rejects it.
    fn invalid(id: String, reason: String) -> Self {
        let advisory = Advisory { id, invalid_ranges: vec![reason], ..Advisory::default() };
        Self { modified: String::new(), content: EntryContent::Advisory(Box::new(advisory)) }
    }

    /// Creates the entry of an advisory, which is skipped if it affects no package.
    fn new(modified: String, advisory: Advisory) -> Self {
        let content = if advisory.affected.is_empty() {
            EntryContent::Skipped(SkipReason::NoPackage)
        } else {
            EntryContent::Advisory(Box::new(advisory))
        };
        Self { modified, content }
    }
}

/// The content of a valid feed entry: an advisory, or the reason why the database omits the entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryContent {
    /// An advisory to add to the database.
    Advisory(Box<Advisory>),
    /// The entry does not belong in the database.
    Skipped(SkipReason),
}

/// The reason why a valid entry is not added to the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipReason {
    /// The advisory was withdrawn.
    Withdrawn,
    /// The entry names no package or release that an image could contain.
    NoPackage,
    /// The distribution's status is undetermined, or the entry only fixes a regression of an earlier update.
    NoVerdict,
}

/// The size limit of a YAML feed document. Alpine's lists are close to 1 MiB.
const MAX_YAML_BYTES: u64 = 64 << 20;

/// Parses YAML into a JSON value. Scalars stay strings, because `1.10` is a version and not a number.
fn parse_yaml_as_json(text: &str) -> Result<Json, FeedError> {
    let node = yaml::parse_with_limit(text, MAX_YAML_BYTES).map_err(|problems| {
        problems.first().map_or_else(|| "not YAML".into(), |problem| FeedError(problem.to_string()))
    })?;
    Ok(node_to_json(node))
}

fn node_to_json(node: Node) -> Json {
    match node.value {
        Value::Null => Json::Null,
        Value::Boolean(value) => Json::String(value.to_string()),
        Value::Number(text) | Value::Text(text) => Json::String(text),
        Value::List(items) => Json::Array(items.into_iter().map(node_to_json).collect()),
        Value::Map(entries) => {
            let json_members = entries.into_iter().map(|entry| (entry.key, node_to_json(entry.node)));
            Json::Object(json_members.collect::<Map<_, _>>())
        }
    }
}

/// Returns the text of the first element of this name below `node`; empty if there is none.
fn element_text(node: xml::Node, name: &str) -> String {
    node.descendants().find(|child| child.tag_name().name() == name).map_or_default(xml::text)
}

/// Returns the day in the `date` attribute of the first element of this name below `node`.
fn element_date(node: xml::Node, name: &str) -> Option<String> {
    let element = node.descendants().find(|child| child.tag_name().name() == name)?;
    Some(element.attribute("date")?.get(..10)?.to_owned())
}

/// Collapses a text to one line, truncated at a word boundary.
fn truncate_summary(text: &str) -> String {
    const MAX_SUMMARY_BYTES: usize = 160;

    let mut summary = String::new();
    for word in text.split_whitespace() {
        if summary.len() + word.len() > MAX_SUMMARY_BYTES {
            summary.push('…');
            break;
        }
        if !summary.is_empty() {
            summary.push(' ');
        }
        summary.push_str(word);
    }

    summary
}
