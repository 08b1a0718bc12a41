//! Converts a journal entry into a JSON event.

use clap::ValueEnum;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use log_formats::masks::Regex;
use sha2::{Digest, Sha256};

use crate::entry::Entry;
use crate::message::{self, MessageMetadata};
use crate::position::Cursor;

/// Syslog severity, from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Level {
    #[value(aliases = ["0", "emerg"])]
    Emergency,
    #[value(alias = "1")]
    Alert,
    #[value(aliases = ["2", "crit"])]
    Critical,
    #[value(aliases = ["3", "err"])]
    Error,
    #[value(aliases = ["4", "warn"])]
    Warning,
    #[value(alias = "5")]
    Notice,
    #[value(alias = "6")]
    Info,
    #[value(alias = "7")]
    Debug,
}

/// Journal fields that map to top-level fields of the event.
const MAPPED_FIELDS: [(&str, &str); 4] = [
    ("SYSLOG_IDENTIFIER", "process.name"),
    ("_PID", "process.pid"),
    ("_SYSTEMD_UNIT", "systemd.unit"),
    ("_HOSTNAME", "host.name"),
];

/// The fields that say where an entry comes from, and hold nothing that a program was given.
const HARMLESS_FIELDS: [&str; 33] = [
    "PRIORITY",
    "SYSLOG_FACILITY",
    "SYSLOG_PID",
    "MESSAGE_ID",
    "CODE_FILE",
    "CODE_LINE",
    "CODE_FUNC",
    "ERRNO",
    "UNIT",
    "USER_UNIT",
    "JOB_TYPE",
    "JOB_RESULT",
    "UNIT_RESULT",
    "EXIT_CODE",
    "EXIT_STATUS",
    "CONTAINER_ID",
    "CONTAINER_NAME",
    "COREDUMP_UNIT",
    "COREDUMP_EXE",
    "COREDUMP_SIGNAL",
    "_TRANSPORT",
    "_UID",
    "_GID",
    "_COMM",
    "_EXE",
    "_BOOT_ID",
    "_MACHINE_ID",
    "_SYSTEMD_CGROUP",
    "_SYSTEMD_SLICE",
    "_SYSTEMD_USER_UNIT",
    "_SYSTEMD_INVOCATION_ID",
    "_KERNEL_DEVICE",
    "_KERNEL_SUBSYSTEM",
];

/// What an event may show of its entry.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct ContentArgs {
    /// Add these journal fields to `app`; `*` is any text [default: those that hold no secrets]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    fields: Vec<String>,
    /// Replace the text that matches with ***; can be repeated
    #[arg(long = "mask", value_name = "REGEX")]
    masks: Vec<Regex>,
}

impl ContentArgs {
    fn selects(&self, name: &[u8]) -> bool {
        if self.fields.is_empty() {
            return HARMLESS_FIELDS.iter().any(|field| field.as_bytes() == name);
        }
        let name = String::from_utf8_lossy(name);
        self.fields.iter().any(|pattern| values::wildcard::matches(pattern, &name))
    }

    /// Writes UTF-8 as a JSON string, and any other value as `{"base64":"…"}`.
    fn write_value(&self, value: &[u8], rows: &mut Vec<u8>) {
        if let Ok(text) = str::from_utf8(value) {
            return ndjson::quote(&log_formats::masks::apply(&self.masks, text), rows);
        }
        rows.extend_from_slice(b"{\"base64\":\"");
        rows.extend_from_slice(BASE64.encode(value).as_bytes());
        rows.extend_from_slice(b"\"}");
    }
}

/// A journal entry with the metadata that was parsed from its message.
#[derive(Debug)]
pub(crate) struct Event<'a> {
    entry: &'a Entry,
    metadata: MessageMetadata<'a>,
    pub(crate) level: Option<Level>,
}

impl<'a> Event<'a> {
    pub(crate) fn new(entry: &'a Entry) -> Self {
        let message = entry.text_field("MESSAGE").unwrap_or_default();
        let mut metadata = message::parse(message);
        let cgroup = if is_from_kernel(entry) { Some(message) } else { entry.text_field("_SYSTEMD_CGROUP") };
        metadata.uid = metadata.uid.or_else(|| cgroup.and_then(message::pod_uid_from_cgroup));
        let journal_level = entry.text_field("PRIORITY").and_then(|text| Level::from_str(text, false).ok());
        Self { entry, level: metadata.level.or(journal_level), metadata }
    }

    /// Whether the entry belongs to a unit. As with `journalctl --unit`, this includes systemd's messages
    /// about the unit.
    pub(crate) fn matches_unit(&self, unit: &str) -> bool {
        if unit == "kernel" {
            return is_from_kernel(self.entry);
        }
        let has_field = |name: &str, value: &str| self.entry.text_field(name) == Some(value);
        let names_unit =
            |name: &str| self.entry.text_field(name).is_some_and(|text| matches_unit_pattern(unit, text));
        names_unit("_SYSTEMD_UNIT")
            || has_field("_PID", "1") && names_unit("UNIT")
            || has_field("_UID", "0") && (names_unit("OBJECT_SYSTEMD_UNIT") || names_unit("COREDUMP_UNIT"))
    }

    /// Appends the event to `rows` as one JSON line.
    pub(crate) fn write(&self, cursor: &Cursor, content: &ContentArgs, rows: &mut Vec<u8>) {
        let write_field = |name: &str, value: &str, rows: &mut Vec<u8>| {
            rows.push(b',');
            ndjson::quote(name, rows);
            rows.push(b':');
            ndjson::quote(value, rows);
        };

        let mut time = String::new();
        values::time::write_rfc3339(cursor.time_us(), &mut time);
        rows.extend_from_slice(b"{\"_id\":");
        ndjson::quote(&event_id(cursor), rows);
        write_field("@timestamp", &time, rows);

        if let Some((_, message)) = self.entry.fields().find(|(name, _)| *name == b"MESSAGE") {
            write_field(
                "message",
                &log_formats::masks::apply(&content.masks, &String::from_utf8_lossy(message)),
                rows,
            );
        }
        if let Some(level) = self.level.and_then(|level| level.to_possible_value()) {
            write_field("log.level", level.get_name(), rows);
        }

        for (name, event_field) in MAPPED_FIELDS {
            // Without `SYSLOG_IDENTIFIER`, the process name is that of the executable.
            let fallback = if name == "SYSLOG_IDENTIFIER" { self.entry.text_field("_COMM") } else { None };
            if let Some(value) = self.entry.text_field(name).or(fallback) {
                write_field(event_field, value, rows);
            }
        }

        let MessageMetadata { origin, namespace, pod, uid, .. } = &self.metadata;
        let (file, line) = origin.unzip();
        for (event_field, value) in [
            ("log.origin.file.name", file),
            ("log.origin.file.line", line),
            ("kubernetes.namespace", *namespace),
            ("kubernetes.pod.name", *pod),
            ("kubernetes.pod.uid", uid.as_deref()),
        ] {
            if let Some(value) = value {
                write_field(event_field, value, rows);
            }
        }

        self.write_app_fields(content, rows);
        rows.extend_from_slice(b"}\n");
    }

    /// Writes the selected journal fields that have no top-level field into `app`.
    fn write_app_fields(&self, content: &ContentArgs, rows: &mut Vec<u8>) {
        let start = rows.len();
        rows.extend_from_slice(b",\"app\":{");
        let fields_start = rows.len();
        let indexed_fields = || self.entry.fields().enumerate();
        for (position, (name, value)) in indexed_fields() {
            if !content.selects(name) || name.starts_with(b"__") {
                continue;
            }

            // A field that occurs several times is written once, as a list, at its first position.
            let mut occurrences = indexed_fields().filter(|(_, (field_name, _))| *field_name == name);
            if occurrences.next().is_some_and(|(first, _)| first != position) {
                continue;
            }

            let is_list = occurrences.next().is_some();
            let is_mapped = name == b"MESSAGE"
                || MAPPED_FIELDS.iter().any(|(journal_field, _)| journal_field.as_bytes() == name);
            if is_mapped && !is_list && str::from_utf8(value).is_ok() {
                continue;
            }
            if rows.len() > fields_start {
                rows.push(b',');
            }

            ndjson::quote(&String::from_utf8_lossy(name), rows);
            rows.push(b':');
            if is_list {
                let occurrences = indexed_fields().filter(|(_, (field_name, _))| *field_name == name);
                for (i, (_, (_, value))) in occurrences.enumerate() {
                    rows.push(if i == 0 { b'[' } else { b',' });
                    content.write_value(value, rows);
                }
                rows.push(b']');
            } else {
                content.write_value(value, rows);
            }
        }

        if rows.len() == fields_start {
            rows.truncate(start);
        } else {
            rows.push(b'}');
        }
    }
}

fn is_from_kernel(entry: &Entry) -> bool {
    entry.text_field("_TRANSPORT") == Some("kernel")
}

/// Derives a stable, unique event ID from the cursor. Cloned hosts get different IDs, because the cursor
/// contains the boot ID.
fn event_id(cursor: &Cursor) -> String {
    BASE64URL_NOPAD.encode(&Sha256::digest(&cursor.0)[..15])
}

/// Whether a unit name matches a pattern with wildcards. The pattern may omit `.service`.
fn matches_unit_pattern(pattern: &str, name: &str) -> bool {
    values::wildcard::matches(pattern, name)
        || name.strip_suffix(".service").is_some_and(|name| values::wildcard::matches(pattern, name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn entry(text: &[u8]) -> Entry {
        let mut entry = Entry::default();
        assert!(entry.read_next(&mut [text, b"\n\n"].concat().as_slice()).unwrap());
        entry
    }

    fn to_event(text: &[u8], selected: &[&str]) -> Value {
        let fields = selected.iter().map(|&name| name.to_owned()).collect();
        let mut rows = Vec::new();
        let cursor = Cursor("s=a;i=1;b=b;m=1;t=6473e373493e8;x=1".to_owned());
        Event::new(&entry(text)).write(&cursor, &ContentArgs { fields, masks: Vec::new() }, &mut rows);
        serde_json::from_slice(&rows).unwrap()
    }

    #[test]
    fn preserves_all_fields_of_an_entry() {
        let bytes = b"__CURSOR=c\nMESSAGE=a\xff\nPRIORITY=3\n_PID=7\n_COMM=x\nN=1\nN=2";
        assert_eq!(
            to_event(bytes, &["*"]),
            json!({
                "_id": "kh4Qx_GaC2K-rqXTK8_L",
                "@timestamp": "2025-12-31T12:00:00.001Z",
                "message": "a\u{fffd}",
                "log.level": "error",
                "process.name": "x",
                "process.pid": "7",
                "app": {"MESSAGE": {"base64": "Yf8="}, "PRIORITY": "3", "_COMM": "x", "N": ["1", "2"]},
            })
        );
        assert_eq!(to_event(bytes, &["N"])["app"], json!({"N": ["1", "2"]}));
        assert_eq!(to_event(b"MESSAGE=a", &[])["app"], Value::Null);
    }

    #[test]
    fn ships_no_secret_by_default() {
        let event =
            to_event(b"MESSAGE=password=a\n_UID=7\n_CMDLINE=b\nCOREDUMP_ENVIRON=c\nSYSLOG_RAW=d\nOWN=e", &[]);
        assert_eq!(event["message"], "password=***");
        assert_eq!(event["app"], json!({"_UID": "7"}));
    }

    #[test]
    fn level_in_the_message_overrides_the_journal_priority() {
        let kubelet = entry(b"PRIORITY=6\nMESSAGE=E0131 12:00:00.1 7 a.go:1] \"no\"");
        assert_eq!(Event::new(&kubelet).level, Some(Level::Error));
        assert_eq!(Event::new(&entry(b"PRIORITY=6\nMESSAGE=no")).level, Some(Level::Info));
        assert_eq!(Event::new(&entry(b"MESSAGE=no")).level, None);
    }

    #[test]
    fn unit_filter_includes_systemd_messages_about_the_unit() {
        let matches_unit = |text: &str, unit: &str| Event::new(&entry(text.as_bytes())).matches_unit(unit);
        assert!(matches_unit("_SYSTEMD_UNIT=kubelet.service", "kubelet"));
        assert!(matches_unit("_SYSTEMD_UNIT=kubelet.service", "kubelet.service"));
        assert!(matches_unit("_SYSTEMD_UNIT=app@1.service", "app@*"));
        assert!(matches_unit("_PID=1\nUNIT=kubelet.service", "kubelet"));
        assert!(!matches_unit("_PID=9\nUNIT=kubelet.service", "kubelet"), "any process can set UNIT");
        assert!(matches_unit("_TRANSPORT=kernel", "kernel"));
        assert!(!matches_unit("_SYSTEMD_UNIT=kubelet-extra.service", "kubelet"));
    }
}
