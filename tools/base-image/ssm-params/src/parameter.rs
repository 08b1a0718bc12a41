//! The desired state of a parameter, and the limits on its value.

use fault::SecretRef;
use serde_json::{Value, json};

/// A parameter as the input document declares it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parameter {
    /// The full name, including the prefix.
    pub(crate) name: String,
    pub(crate) content: Content,
    pub(crate) description: Option<String>,
    pub(crate) pattern: Option<String>,
    pub(crate) kms_key: Option<String>,
    pub(crate) data_type: Option<String>,
    pub(crate) tier: Option<&'static str>,
}

/// The value of a parameter. For a secret, it holds only the source.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    Text(String),
    List(Vec<String>),
    Secret(SecretRef),
    /// An existing secret whose value is left unchanged (`secret: kept`).
    UnmanagedSecret,
}

/// The size limits of a value in the standard and in the advanced tier.
pub(crate) const MAX_STANDARD_BYTES: usize = 4 << 10;
pub(crate) const MAX_ADVANCED_BYTES: usize = 8 << 10;
pub(crate) const ADVANCED_TIER: &str = "Advanced";
pub(crate) const SECURE_STRING: &str = "SecureString";

impl Parameter {
    /// Returns the desired state with the API's field names. A secret is represented by its source, never by
    /// its value.
    pub(crate) fn desired_object(&self) -> Value {
        let mut object = match &self.content {
            Content::Text(text) => json!({"Type": "String", "Value": text}),
            Content::List(items) => json!({"Type": "StringList", "Value": items.join(",")}),
            Content::Secret(source) => json!({"Type": SECURE_STRING, "Secret": source.to_string()}),
            Content::UnmanagedSecret => json!({"Type": SECURE_STRING}),
        };

        let optional_fields = [
            ("Description", self.description.as_deref()),
            ("AllowedPattern", self.pattern.as_deref()),
            ("KeyId", self.kms_key.as_deref()),
            ("DataType", self.data_type.as_deref()),
            ("Tier", self.tier),
        ];
        for (name, value) in optional_fields {
            if let Some(value) = value {
                object[name] = value.into();
            }
        }

        object
    }
}

/// Returns the reason why Parameter Store would reject a value, as far as that can be checked locally.
pub(crate) fn value_error(value: &str, pattern: Option<&str>) -> Option<String> {
    if value.is_empty() {
        return Some("a parameter cannot be empty".to_owned());
    }
    if value.len() > MAX_ADVANCED_BYTES {
        return Some(format!("it has {} bytes, and a parameter at most {MAX_ADVANCED_BYTES}", value.len()));
    }
    if value.split_once("{{").is_some_and(|(_, rest)| rest.contains("}}")) {
        return Some("a value cannot refer to others with `{{…}}`".to_owned());
    }

    let pattern = pattern.and_then(|pattern| regex::Regex::new(pattern).ok());
    pattern.filter(|pattern| !pattern.is_match(value)).map(|_| "its own pattern does not allow it".to_owned())
}
