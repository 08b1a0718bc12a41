//! Deserializers for the properties that BMCs omit, set to null, or give another type than the schema does.
//!
//! Name one in `#[serde(default, deserialize_with = "…")]`. A bad property then costs only its own value, and not the
//! whole resource.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Reads a value; the default if it has another type.
pub fn value<'de, D: Deserializer<'de>, T: Default + DeserializeOwned>(input: D) -> Result<T, D::Error> {
    let value = Value::deserialize(input)?;
    Ok(T::deserialize(value).unwrap_or_default())
}

/// Reads a list, with the default for each item of another type. Any other value is an empty list.
pub fn list<'de, D: Deserializer<'de>, T: Default + DeserializeOwned>(input: D) -> Result<Vec<T>, D::Error> {
    let items: Vec<Value> = value(input)?;
    Ok(items.into_iter().map(|item| T::deserialize(item).unwrap_or_default()).collect())
}

/// Reads a string, and trims it; `None` if it is blank, or has another type.
pub fn text<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    let text: String = value(input)?;
    let text = text.trim();
    Ok(if text.is_empty() { None } else { Some(text.to_owned()) })
}
