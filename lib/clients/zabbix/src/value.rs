//! Item values, and the `sender data` request that carries them.

use serde::{Deserialize, Serialize};

/// One value of one item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// The host's name in Zabbix.
    pub host: String,
    /// The key that identifies the item on its host, such as `fan[rpm,1]`.
    pub key: String,
    /// The value, or an error message if `state` is 1.
    pub value: String,
    /// The time of the measurement, in seconds since 1970.
    pub clock: i64,
    /// The nanoseconds within that second. Zabbix uses them to order values with the same `clock`.
    pub ns: u32,
    /// 1 if there is no value: the item becomes "not supported", with the text as the reason.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub state: u8,
    /// Whether the value may be dropped without a report if Zabbix has no item for it. Zabbix ignores this field.
    #[serde(default, rename = "optional", skip_serializing_if = "std::ops::Not::not")]
    pub is_optional: bool,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(state: &u8) -> bool {
    *state == 0
}

#[derive(Serialize)]
struct Request<'a, T> {
    request: &'a str,
    data: &'a [T],
}

/// Encodes values as the JSON of a `sender data` request.
pub fn encode_request<T: Serialize>(data: &[T]) -> Vec<u8> {
    // Serializing strings and numbers cannot fail.
    serde_json::to_vec(&Request { request: "sender data", data }).unwrap_or_default()
}
