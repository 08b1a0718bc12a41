//! The default values of omitted keys, shared by the decoder and the JSON Schema.

use values::units::{Size, Span};

pub(crate) fn partitions() -> u32 {
    1
}

/// Returns the default number of keys that the `dedupe` rule remembers. Each takes about 100 bytes of memory.
pub(crate) fn dedupe_last() -> u32 {
    1_000_000
}

pub(crate) fn roll_size() -> Size {
    Size { bytes: 128 << 20 }
}

pub(crate) fn roll_age() -> Span {
    Span::from_millis(300_000)
}

pub(crate) fn timezone() -> String {
    "UTC".to_owned()
}

pub(crate) fn max_active() -> u32 {
    1
}

pub(crate) fn retries() -> u32 {
    3
}

pub(crate) fn delay() -> Span {
    Span::from_millis(30_000)
}

pub(crate) fn backoff() -> u32 {
    2
}

pub(crate) fn timeout() -> Span {
    Span::from_millis(1_200_000)
}

pub(crate) fn lag_for() -> Span {
    Span::from_millis(120_000)
}

pub(crate) fn snapshot_interval() -> Span {
    Span::from_millis(3_600_000)
}

pub(crate) fn verify_load_percent() -> u32 {
    5
}

pub(crate) fn verify_interval() -> Span {
    Span::from_millis(3_600_000)
}

pub(crate) fn dbt_schema() -> String {
    "models".to_owned()
}
