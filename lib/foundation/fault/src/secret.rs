//! Where secrets are: what a person writes in the place of one.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// Where a secret is found: no document and no argument holds one itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Secret {
    /// In an environment variable: `env:NAME`.
    Env(String),
    /// In a file: `file:PATH`.
    File(String),
}

impl FromStr for Secret {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match text.split_once(':') {
            Some(("env", word)) if !word.is_empty() && word.chars().all(name) => {
                Ok(Self::Env(word.to_owned()))
            }
            Some(("file", path)) if !path.is_empty() && !path.chars().any(char::is_control) => {
                Ok(Self::File(path.to_owned()))
            }
            // What somebody wrote in its place may be the secret: it is not repeated.
            _ => Err("write env:NAME or file:PATH, never the secret itself".to_owned()),
        }
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "env:{name}"),
            Self::File(path) => write!(f, "file:{path}"),
        }
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_written_out_is_refused_without_repeating_it() {
        let error = "hunter2".parse::<Secret>().unwrap_err();
        assert!(!error.contains("hunter2"));
        assert_eq!("file:/run/key".parse::<Secret>().unwrap().to_string(), "file:/run/key");
        for bad in ["env:", "env:A B", "file:", "ENV:A"] {
            assert!(bad.parse::<Secret>().is_err(), "{bad}");
        }
    }
}
