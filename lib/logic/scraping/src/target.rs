//! A host or BMC to scrape.

use std::str::FromStr;

use crate::logins::TargetLogin;

/// The name and address of a host or BMC to scrape.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScrapeTarget {
    /// The target's name in records.
    pub name: String,
    /// The address: a host, optionally with a port, or another form that the command accepts.
    pub address: String,
    /// The settings that apply to this target alone.
    pub login: TargetLogin,
}

impl ScrapeTarget {
    /// Creates a target without a login of its own.
    pub fn new(name: &str, address: &str) -> Self {
        Self { name: name.to_owned(), address: address.to_owned(), login: TargetLogin::default() }
    }
}

impl FromStr for ScrapeTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, address) = text.split_once('=').unwrap_or((text, text));
        if name.is_empty() || address.is_empty() || text.chars().any(|c| c.is_control() || c == ' ') {
            return Err("use NAME=ADDRESS, or only the address".to_owned());
        }
        Ok(Self::new(name, address))
    }
}
