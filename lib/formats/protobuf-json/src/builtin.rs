//! The files that a Confluent registry knows without a reference, besides those in `google/protobuf`.

/// Returns the source of a built-in file.
pub(crate) fn source(name: &str) -> Option<String> {
    let (package, definitions) = match name {
        "confluent/meta.proto" => return Some(include_str!("builtin/meta.proto").to_owned()),
        "confluent/type/decimal.proto" | "confluent/types/decimal.proto" => {
            ("confluent.type", "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }")
        }
        "google/type/date.proto" => {
            ("google.type", "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }")
        }
        "google/type/timeofday.proto" => (
            "google.type",
            "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
        ),
        "google/type/decimal.proto" => ("google.type", "message Decimal { string value = 1; }"),
        "google/type/money.proto" => {
            ("google.type", "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }")
        }
        "google/type/latlng.proto" => {
            ("google.type", "message LatLng { double latitude = 1; double longitude = 2; }")
        }
        _ => return None,
    };
    Some(format!("syntax = \"proto3\"; package {package}; {definitions}"))
}

/// Returns whether an import needs no file of the user's and no reference.
pub fn is_builtin(name: &str) -> bool {
    name.starts_with("google/protobuf/") || source(name).is_some()
}
