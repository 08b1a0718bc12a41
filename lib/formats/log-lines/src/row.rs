//! Writes the JSON fields of a row, each followed by a comma.

/// Writes a field with a string value.
#[inline]
pub(crate) fn write_string(name: &str, value: &str, out: &mut Vec<u8>) {
    write_key(name, out);
    ndjson::quote(value, out);
    out.push(b',');
}

/// Writes `log.level` by its syslog name, or in lower case if it has none.
#[inline]
pub(crate) fn write_level(level: &str, out: &mut Vec<u8>) {
    match crate::level::normalize(level).or_else(|| crate::level::from_number(level)) {
        Some(name) => write_string("log.level", name, out),
        None => write_string("log.level", &level.to_lowercase(), out),
    }
}

/// Writes a field whose value is already JSON.
#[inline]
pub(crate) fn write_raw(name: &str, value: &str, out: &mut Vec<u8>) {
    write_key(name, out);
    out.extend_from_slice(value.as_bytes());
    out.push(b',');
}

/// Writes a key and its colon. The name must not need escaping.
#[inline]
pub(crate) fn write_key(name: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}
