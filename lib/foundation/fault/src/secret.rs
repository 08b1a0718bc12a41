//! References to secrets, which users write instead of the secrets themselves.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// The location of a secret. Documents and arguments never hold the secret itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretRef {
    /// In an environment variable: `env:NAME`.
    Env(String),
    /// In a file: `file:PATH`.
    File(String),
}

/// A function from a path as a document has it to the path that is opened.
pub type Locate<'a> = &'a dyn Fn(&str) -> String;

/// A document, or a part of one, that names files with secrets, certificates or keys.
pub trait SecretFiles {
    /// Replaces the path of each such file.
    fn map_paths(&mut self, locate: Locate);
}

impl SecretFiles for SecretRef {
    fn map_paths(&mut self, locate: Locate) {
        if let Self::File(path) = self {
            *path = locate(path);
        }
    }
}

impl<T: SecretFiles> SecretFiles for Option<T> {
    fn map_paths(&mut self, locate: Locate) {
        if let Some(part) = self {
            part.map_paths(locate);
        }
    }
}

impl SecretRef {
    /// Replaces the path in a text of the form `file:PATH`, and leaves any other text alone.
    pub fn map_path_in(text: &mut String, locate: Locate) {
        if let Ok(Self::File(path)) = text.parse() {
            *text = Self::File(locate(&path)).to_string();
        }
    }
}

impl FromStr for SecretRef {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match text.split_once(':') {
            Some(("env", name)) if !name.is_empty() && name.chars().all(is_name_char) => {
                Ok(Self::Env(name.to_owned()))
            }
            Some(("file", path)) if !path.is_empty() && !path.chars().any(char::is_control) => {
                Ok(Self::File(path.to_owned()))
            }
            // Do not echo the input: the user may have written the secret itself.
            _ => Err("write env:NAME or file:PATH, never the secret itself".to_owned()),
        }
    }
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "env:{name}"),
            Self::File(path) => write!(f, "file:{path}"),
        }
    }
}

impl Serialize for SecretRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_literal_secret_without_echoing_it() {
        let error = "hunter2".parse::<SecretRef>().unwrap_err();
        assert!(!error.contains("hunter2"));
        assert_eq!("file:/run/key".parse::<SecretRef>().unwrap().to_string(), "file:/run/key");
        for bad in ["env:", "env:A B", "file:", "ENV:A"] {
            assert!(bad.parse::<SecretRef>().is_err(), "{bad}");
        }
    }
}
