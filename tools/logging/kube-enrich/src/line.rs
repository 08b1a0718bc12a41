//! Finds the pod of an event, and appends fields to the event without rewriting it.

use ndjson::Value;

/// What an event says about its pod. A part that it does not give is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PodRef<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) uid: &'a str,
    pub(crate) container: &'a str,
    /// The fields that the event has already; `None` if it has just the four above, as from log-parse.
    present: Option<Vec<&'a str>>,
}

const NAMESPACE: &str = "kubernetes.namespace";
const NAME: &str = "kubernetes.pod.name";
const UID: &str = "kubernetes.pod.uid";
const CONTAINER: &str = "kubernetes.container.name";

/// Returns the pod of an event, or `None` if it names none.
pub(crate) fn pod_of(line: &[u8]) -> Option<PodRef<'_>> {
    from_last_fields(line).or_else(|| from_any_fields(line))
}

/// Reads the four fields with which log-parse ends an event, without looking at the rest.
fn from_last_fields(line: &[u8]) -> Option<PodRef<'_>> {
    let mut rest = line.strip_suffix(b"}")?;
    let mut take = |key: &str| {
        let quoted = rest.strip_suffix(b"\"")?;
        let (before, value) = quoted.split_at(memchr::memrchr(b'"', quoted)? + 1);
        rest = before.strip_suffix(b"\":\"")?.strip_suffix(key.as_bytes())?.strip_suffix(b",\"")?;
        str::from_utf8(value).ok()
    };
    let container = take(CONTAINER)?;

    let uid = take(UID)?;
    let name = take(NAME)?;
    let namespace = take(NAMESPACE)?;
    Some(PodRef { namespace, name, uid, container, present: None })
}

/// Reads our own fields in any place, the object `kubernetes` of Fluentd and Fluent Bit, or their tag.
fn from_any_fields(line: &[u8]) -> Option<PodRef<'_>> {
    let mut pod = PodRef::default();
    let mut present = Vec::new();
    let mut nested = "{}";
    let mut tag = "";
    let fields = ndjson::for_each_field(line, |key, value| {
        let key = key.as_plain_str().unwrap_or_default();
        match (key, value) {
            (NAMESPACE, _) => pod.namespace = plain_text(value),
            (NAME, _) => pod.name = plain_text(value),
            (UID, _) => pod.uid = plain_text(value),
            (CONTAINER, _) => pod.container = plain_text(value),
            ("kubernetes", Value::Object(object)) => nested = object,
            ("fluent.tag", _) => tag = plain_text(value),
            _ => {}
        }

        if key.starts_with("kubernetes.") {
            present.push(key);
        }
    });

    fields.ok()?;
    let mut other = from_tag(tag).unwrap_or_default();
    _ = ndjson::for_each_field(nested.as_bytes(), |key, value| match key.as_plain_str() {
        Some("namespace_name") => other.namespace = plain_text(value),
        Some("pod_name") => other.name = plain_text(value),
        Some("pod_id") => other.uid = plain_text(value),
        Some("container_name") => other.container = plain_text(value),
        Some("labels") => present.push("kubernetes.labels"),
        _ => {}
    });

    let either = |own, other| if str::is_empty(own) { other } else { own };
    let pod = PodRef {
        namespace: either(pod.namespace, other.namespace),
        name: either(pod.name, other.name),
        uid: either(pod.uid, other.uid),
        container: either(pod.container, other.container),
        present: Some(present),
    };
    if !pod.uid.is_empty() || !pod.namespace.is_empty() && !pod.name.is_empty() { Some(pod) } else { None }
}

fn plain_text(value: Value<'_>) -> &str {
    match value {
        Value::Text(text) => text.as_plain_str().unwrap_or_default(),
        _ => "",
    }
}

/// Reads a tag that is made of the log's path: `….containers.POD_NAMESPACE_CONTAINER-ID.log` or
/// `….pods.NAMESPACE_POD_UID.CONTAINER.0.log`.
fn from_tag(tag: &str) -> Option<PodRef<'_>> {
    let [first, second, last] = tag.strip_suffix(".log")?.split('_').collect::<Vec<_>>()[..] else {
        return None;
    };

    if let Some((_, name)) = first.split_once(".containers.") {
        return Some(PodRef {
            namespace: second,
            name,
            container: last.rsplit_once('-')?.0,
            ..PodRef::default()
        });
    }

    let namespace = first.split_once(".pods.")?.1;
    let mut parts = last.split('.');
    Some(PodRef { namespace, name: second, uid: parts.next()?, container: parts.next()?, present: None })
}

/// Appends the event to `rows`, with the pod's names and `metadata`, which is a JSON object without its braces. No
/// field is added that the event has.
pub(crate) fn write_enriched(line: &[u8], pod: &PodRef, metadata: &str, rows: &mut Vec<u8>) {
    rows.extend_from_slice(line.trim_ascii_end().strip_suffix(b"}").unwrap_or(line));
    match &pod.present {
        None if metadata.is_empty() => {}
        None => [",", metadata].iter().for_each(|part| rows.extend_from_slice(part.as_bytes())),
        Some(present) => {
            let mut append = |key: &str, value: &str| {
                if !present.contains(&key) && value != "\"\"" {
                    for part in &[",\"", key, "\":", value] {
                        rows.extend_from_slice(part.as_bytes());
                    }
                }
            };
            for (key, value) in
                [(NAMESPACE, pod.namespace), (NAME, pod.name), (UID, pod.uid), (CONTAINER, pod.container)]
            {
                append(key, &format!("\"{value}\""));
            }

            _ = ndjson::for_each_field(format!("{{{metadata}}}").as_bytes(), |key, value| match value {
                Value::Text(text) => append(&key.decode(), text.quoted()),
                Value::Object(object) => append(&key.decode(), object),
                _ => {}
            });
        }
    }

    rows.extend_from_slice(b"}\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_pod_in_the_events_of_each_shipper() {
        for (event, uid) in [
            (
                r#"{"m":1,"kubernetes.namespace":"shop","kubernetes.pod.name":"web.0","kubernetes.pod.uid":"7-a","kubernetes.container.name":"a-b"}"#,
                "7-a",
            ),
            (
                r#"{"kubernetes": {"namespace_name": "shop", "pod_name": "web.0", "pod_id": "7-a", "container_name": "a-b"}}"#,
                "7-a",
            ),
            (r#"{"fluent.tag":"kube.var.log.containers.web.0_shop_a-b-0123abcd.log"}"#, ""),
            (r#"{"fluent.tag":"kube.var.log.pods.shop_web.0_7-a.a-b.0.log"}"#, "7-a"),
        ] {
            let pod = pod_of(event.as_bytes()).unwrap();
            assert_eq!([pod.namespace, pod.name, pod.uid, pod.container], ["shop", "web.0", uid, "a-b"]);
        }

        assert_eq!(pod_of(br#"{"app":{"kubernetes.pod.uid":"7-a"},"fluent.tag":"app.web"}"#), None);
    }

    #[test]
    fn keeps_the_fields_of_an_event_and_adds_none_twice() {
        let enrich = |line: &[u8]| {
            let mut rows = Vec::new();
            write_enriched(line, &pod_of(line).unwrap(), r#""kubernetes.labels":{"a":"b"}"#, &mut rows);
            String::from_utf8(rows).unwrap()
        };

        let expected = concat!(
            r#"{"message":"}","kubernetes.pod.uid": "7-a","n":1.50,"kubernetes.labels":{"a":"b"}}"#,
            "\n"
        );
        assert_eq!(enrich(br#"{"message":"}","kubernetes.pod.uid": "7-a","n":1.50} "#), expected);
        assert_eq!(enrich(expected.as_bytes()), expected);
    }
}
