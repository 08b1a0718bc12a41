//! Finds the pod UID in an event and appends fields to it, without parsing the JSON.

/// The bytes that precede the pod UID in the output of log-parse.
const POD_UID_KEY: &[u8] = b"\"kubernetes.pod.uid\":\"";

/// Returns the UID of the event's pod, or `None` if the event has none.
pub(crate) fn pod_uid(line: &[u8]) -> Option<&str> {
    let start = memchr::memmem::find(line, POD_UID_KEY)? + POD_UID_KEY.len();
    let length = memchr::memchr(b'"', &line[start..])?;
    str::from_utf8(&line[start..start + length]).ok()
}

/// Appends the event to `rows`, with `fields` inserted before its closing brace.
pub(crate) fn write_with_fields(line: &[u8], fields: Option<&str>, rows: &mut Vec<u8>) {
    match (fields, line.trim_ascii_end().strip_suffix(b"}")) {
        (Some(fields), Some(unclosed)) => {
            rows.extend_from_slice(unclosed);
            rows.push(b',');
            rows.extend_from_slice(fields.as_bytes());
            rows.push(b'}');
        }
        _ => rows.extend_from_slice(line),
    }
    rows.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_the_existing_fields_of_an_event() {
        let line = br#"{"message":"}","kubernetes.pod.uid":"7-a","n":1.50} "#;
        assert_eq!(pod_uid(line), Some("7-a"));
        let mut rows = Vec::new();
        write_with_fields(line, Some(r#""a":1"#), &mut rows);
        write_with_fields(b"{\"b\":2}", None, &mut rows);
        let expected = "{\"message\":\"}\",\"kubernetes.pod.uid\":\"7-a\",\"n\":1.50,\"a\":1}\n{\"b\":2}\n";
        assert_eq!(String::from_utf8(rows).unwrap(), expected);
    }
}
