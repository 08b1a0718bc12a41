//! One parameter, as a document wants it.

use fault::SecretRef;
use serde_json::{Value, json};

/// A parameter as wanted.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parameter {
    /// Its whole name.
    pub(crate) name: String,
    pub(crate) content: Content,
    pub(crate) about: Option<String>,
    pub(crate) pattern: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) data: Option<String>,
    pub(crate) tier: Option<&'static str>,
}

/// What it holds. Of a secret only the place is known here.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    Text(String),
    List(Vec<String>),
    Secret(SecretRef),
    /// A secret that is there already, whatever it is.
    Kept,
}

/// A parameter of the standard tier has so many bytes, one of the advanced tier so many.
pub(crate) const STANDARD_BYTES: usize = 4 << 10;
pub(crate) const ADVANCED_BYTES: usize = 8 << 10;
pub(crate) const ADVANCED: &str = "Advanced";
pub(crate) const SECURE: &str = "SecureString";

impl Parameter {
    /// What should stand there, in the service's words. In the place of a secret stands where it is.
    pub(crate) fn object(&self) -> Value {
        let mut object = match &self.content {
            Content::Text(text) => json!({"Type": "String", "Value": text}),
            Content::List(items) => json!({"Type": "StringList", "Value": items.join(",")}),
            Content::Secret(place) => json!({"Type": SECURE, "Secret": place.to_string()}),
            Content::Kept => json!({"Type": SECURE}),
        };
        let said = [
            ("Description", self.about.as_deref()),
            ("AllowedPattern", self.pattern.as_deref()),
            ("KeyId", self.key.as_deref()),
            ("DataType", self.data.as_deref()),
            ("Tier", self.tier),
        ];
        for (name, value) in said {
            if let Some(value) = value {
                object[name] = value.into();
            }
        }
        object
    }
}

/// Why Amazon would not take a value, where it is known.
pub(crate) fn fault(value: &str, pattern: Option<&str>) -> Option<String> {
    if value.is_empty() {
        return Some("a parameter cannot be empty".to_owned());
    }
    if value.len() > ADVANCED_BYTES {
        return Some(format!("it has {} bytes, and a parameter at most {ADVANCED_BYTES}", value.len()));
    }
    if value.split_once("{{").is_some_and(|(_, rest)| rest.contains("}}")) {
        return Some("a value cannot refer to others with `{{…}}`".to_owned());
    }
    let pattern = pattern.and_then(|pattern| regex::Regex::new(pattern).ok());
    pattern.filter(|pattern| !pattern.is_match(value)).map(|_| "its own pattern does not allow it".to_owned())
}
