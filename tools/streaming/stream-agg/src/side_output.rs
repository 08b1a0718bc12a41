//! The arguments that name a topic, or a file or topic for late and rejected rows.

use std::path::PathBuf;
use std::str::FromStr;

/// A `topic:NAME` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Topic(pub(crate) String);

/// The value of `--late` or `--reject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SideOutput {
    File(PathBuf),
    Topic(String),
}

impl FromStr for Topic {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.strip_prefix("topic:") {
            Some(name) if !name.is_empty() => Ok(Self(name.to_owned())),
            _ => Err(format!("`{text}` is not topic:NAME")),
        }
    }
}

impl FromStr for SideOutput {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text.parse::<Topic>() {
            Ok(Topic(name)) => Self::Topic(name),
            Err(_) => Self::File(text.into()),
        })
    }
}

impl SideOutput {
    pub(crate) fn file(output: Option<&Self>) -> Option<&PathBuf> {
        match output {
            Some(Self::File(path)) => Some(path),
            _ => None,
        }
    }
}
