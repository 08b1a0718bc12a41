//! Reads what others publish of vulnerabilities.
//!
//! Each format has a function from bytes to [`Item`]s. What is broken is an
//! error with the reason; what is well but says nothing of a package that an
//! image could hold is [`Content::LeftOut`], so that counts add up.

mod debian;
mod osv;
mod osv_ratings;
mod rustsec;
mod scores;
mod secdb;

pub use debian::{dsa_list, tracker};
pub use osv::{osv_json, osv_yaml};
pub use rustsec::rustsec;
pub use scores::{Exploited, Score, epss, kev};
pub use secdb::{secdb_json, secdb_yaml};

use serde_json::{Map, Value as Json};
use yaml::{Node, Value};

use crate::Advisory;

/// What is no entry of the feed it stands in, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

impl From<String> for Malformed {
    fn from(why: String) -> Self {
        Self(why)
    }
}

impl From<&str> for Malformed {
    fn from(why: &str) -> Self {
        Self(why.to_owned())
    }
}

impl From<serde_json::Error> for Malformed {
    fn from(why: serde_json::Error) -> Self {
        Self(why.to_string())
    }
}

impl From<version::ParseError> for Malformed {
    fn from(why: version::ParseError) -> Self {
        Self(why.to_string())
    }
}

/// An entry of a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// When the entry was last changed, RFC 3339; empty if it does not say.
    pub modified: String,
    /// What it says.
    pub content: Content,
}

/// What an entry says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Something of a package.
    Advisory(Box<Advisory>),
    /// Nothing that matters here, and why.
    LeftOut(LeftOut),
}

/// Why an entry that is well is not in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeftOut {
    /// It was taken back.
    Withdrawn,
    /// It speaks of no package or release that an image could name.
    NoPackage,
    /// The distribution has not made up its mind, or repaired a repair.
    NoVerdict,
}

/// The longest YAML document of a feed, bytes. Alpine's lists come near 1 MiB.
const LONGEST_YAML: u64 = 64 << 20;

/// YAML as if it were JSON. Scalars stay text: `1.10` is a version, not a number.
fn yaml(text: &str) -> Result<Json, Malformed> {
    let node = yaml::parse_with_limit(text, LONGEST_YAML).map_err(|problems| {
        problems.first().map_or_else(|| "not YAML".into(), |problem| Malformed(problem.to_string()))
    })?;
    Ok(json(node))
}

fn json(node: Node) -> Json {
    match node.value {
        Value::Null => Json::Null,
        Value::Boolean(value) => Json::String(value.to_string()),
        Value::Number(text) | Value::Text(text) => Json::String(text),
        Value::List(items) => Json::Array(items.into_iter().map(json).collect()),
        Value::Map(entries) => {
            let fields = entries.into_iter().map(|entry| (entry.key, json(entry.node)));
            Json::Object(fields.collect::<Map<_, _>>())
        }
    }
}

/// The first words of a text, on one line.
fn one_line(text: &str) -> String {
    const LONGEST: usize = 160;
    let mut line = String::new();
    for word in text.split_whitespace() {
        if line.len() + word.len() > LONGEST {
            line.push('…');
            break;
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    line
}
