//! An entry as an event.

use clap::ValueEnum;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use sha2::{Digest, Sha256};

use crate::entry::Entry;
use crate::place::Cursor;
use crate::words::{self, Words};

/// How bad it is, as syslog counts.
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

/// Fields of the journal that have a name of their own in events.
const KNOWN: [(&str, &str); 4] = [
    ("SYSLOG_IDENTIFIER", "process.name"),
    ("_PID", "process.pid"),
    ("_SYSTEMD_UNIT", "systemd.unit"),
    ("_HOSTNAME", "host.name"),
];

/// An entry, and what its message says of itself.
#[derive(Debug)]
pub(crate) struct Event<'a> {
    entry: &'a Entry,
    words: Words<'a>,
    pub(crate) level: Option<Level>,
}

impl<'a> Event<'a> {
    pub(crate) fn of(entry: &'a Entry) -> Self {
        let message = entry.text("MESSAGE").unwrap_or_default();
        let mut words = words::read(message);
        let group = if is_of_kernel(entry) { Some(message) } else { entry.text("_SYSTEMD_CGROUP") };
        words.uid = words.uid.or_else(|| group.and_then(words::of_group));
        let told = entry.text("PRIORITY").and_then(|text| Level::from_str(text, false).ok());
        Self { entry, level: words.level.or(told), words }
    }

    /// Whether it belongs to a unit: as `journalctl --unit` has it, what systemd says about it as well.
    pub(crate) fn is_of(&self, unit: &str) -> bool {
        if unit == "kernel" {
            return is_of_kernel(self.entry);
        }
        let has = |name: &str, value: &str| self.entry.text(name) == Some(value);
        let is_it = |name: &str| self.entry.text(name).is_some_and(|text| is_like(unit, text));
        is_it("_SYSTEMD_UNIT")
            || has("_PID", "1") && is_it("UNIT")
            || has("_UID", "0") && (is_it("OBJECT_SYSTEMD_UNIT") || is_it("COREDUMP_UNIT"))
    }

    /// Adds it to `rows`; of its other fields those in `wanted`, or all.
    pub(crate) fn write(&self, cursor: &Cursor, wanted: &[String], rows: &mut Vec<u8>) {
        let text = |name: &str, value: &str, rows: &mut Vec<u8>| {
            rows.push(b',');
            ndjson::quote(name, rows);
            rows.push(b':');
            ndjson::quote(value, rows);
        };
        let mut time = String::new();
        values::time::write_rfc3339(cursor.time_us(), &mut time);
        rows.extend_from_slice(b"{\"_id\":");
        ndjson::quote(&id(cursor), rows);
        text("@timestamp", &time, rows);
        if let Some((_, message)) = self.entry.fields().find(|(name, _)| *name == b"MESSAGE") {
            text("message", &String::from_utf8_lossy(message), rows);
        }
        if let Some(level) = self.level.and_then(|level| level.to_possible_value()) {
            text("log.level", level.get_name(), rows);
        }
        for (name, own) in KNOWN {
            // A program that does not say what it is called has the name of its file.
            let other = if name == "SYSLOG_IDENTIFIER" { self.entry.text("_COMM") } else { None };
            if let Some(value) = self.entry.text(name).or(other) {
                text(own, value, rows);
            }
        }
        let Words { origin, namespace, pod, uid, .. } = &self.words;
        let (file, line) = origin.unzip();
        for (own, value) in [
            ("log.origin.file.name", file),
            ("log.origin.file.line", line),
            ("kubernetes.namespace", *namespace),
            ("kubernetes.pod.name", *pod),
            ("kubernetes.pod.uid", uid.as_deref()),
        ] {
            if let Some(value) = value {
                text(own, value, rows);
            }
        }
        self.others(wanted, rows);
        rows.extend_from_slice(b"}\n");
    }

    /// The fields that have no name of their own, as they are.
    fn others(&self, wanted: &[String], rows: &mut Vec<u8>) {
        let start = rows.len();
        rows.extend_from_slice(b",\"app\":{");
        let begun = rows.len();
        let fields = || self.entry.fields().enumerate();
        for (at, (name, value)) in fields() {
            let is_wanted = wanted.is_empty() || wanted.iter().any(|other| other.as_bytes() == name);
            if !is_wanted || name.starts_with(b"__") {
                continue;
            }
            let mut same = fields().filter(|(_, (other, _))| *other == name);
            if same.next().is_some_and(|(first, _)| first != at) {
                continue;
            }
            let is_list = same.next().is_some();
            let is_known = name == b"MESSAGE" || KNOWN.iter().any(|(known, _)| known.as_bytes() == name);
            if is_known && !is_list && str::from_utf8(value).is_ok() {
                continue;
            }
            if rows.len() > begun {
                rows.push(b',');
            }
            ndjson::quote(&String::from_utf8_lossy(name), rows);
            rows.push(b':');
            if is_list {
                let all = fields().filter(|(_, (other, _))| *other == name);
                for (number, (_, (_, value))) in all.enumerate() {
                    rows.push(if number == 0 { b'[' } else { b',' });
                    exactly(value, rows);
                }
                rows.push(b']');
            } else {
                exactly(value, rows);
            }
        }
        if rows.len() == begun {
            rows.truncate(start);
        } else {
            rows.push(b'}');
        }
    }
}

fn is_of_kernel(entry: &Entry) -> bool {
    entry.text("_TRANSPORT") == Some("kernel")
}

/// Text as text, and anything else told by an encoding.
fn exactly(value: &[u8], rows: &mut Vec<u8>) {
    if let Ok(text) = str::from_utf8(value) {
        return ndjson::quote(text, rows);
    }
    rows.extend_from_slice(b"{\"base64\":\"");
    rows.extend_from_slice(BASE64.encode(value).as_bytes());
    rows.extend_from_slice(b"\"}");
}

/// The same for an entry for ever, on every machine: of a machine that was copied each has boots of its own.
fn id(cursor: &Cursor) -> String {
    BASE64URL_NOPAD.encode(&Sha256::digest(&cursor.0)[..15])
}

/// Whether a name is like a pattern with `*`; `.service` may be left out.
fn is_like(pattern: &str, name: &str) -> bool {
    fn fits(pattern: &str, text: &str) -> bool {
        match pattern.split_once('*') {
            None => pattern == text,
            Some((start, rest)) => text.strip_prefix(start).is_some_and(|text| {
                text.char_indices().any(|(at, _)| fits(rest, &text[at..])) || fits(rest, "")
            }),
        }
    }
    fits(pattern, name) || name.strip_suffix(".service").is_some_and(|name| fits(pattern, name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn entry(text: &[u8]) -> Entry {
        let mut entry = Entry::default();
        assert!(entry.read(&mut [text, b"\n\n"].concat().as_slice()).unwrap());
        entry
    }

    fn told(text: &[u8], wanted: &[&str]) -> Value {
        let wanted: Vec<_> = wanted.iter().map(|&name| name.to_owned()).collect();
        let mut rows = Vec::new();
        let cursor = Cursor("s=a;i=1;b=b;m=1;t=6473e373493e8;x=1".to_owned());
        Event::of(&entry(text)).write(&cursor, &wanted, &mut rows);
        serde_json::from_slice(&rows).unwrap()
    }

    #[test]
    fn nothing_of_an_entry_is_lost() {
        let bytes = b"__CURSOR=c\nMESSAGE=a\xff\nPRIORITY=3\n_PID=7\n_COMM=x\nN=1\nN=2";
        assert_eq!(
            told(bytes, &[]),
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
        assert_eq!(told(bytes, &["N"])["app"], json!({"N": ["1", "2"]}));
        assert_eq!(told(b"MESSAGE=a", &[])["app"], Value::Null);
    }

    #[test]
    fn what_a_program_says_goes_before_what_the_journal_makes_of_it() {
        let kubelet = entry(b"PRIORITY=6\nMESSAGE=E0131 12:00:00.1 7 a.go:1] \"no\"");
        assert_eq!(Event::of(&kubelet).level, Some(Level::Error));
        assert_eq!(Event::of(&entry(b"PRIORITY=6\nMESSAGE=no")).level, Some(Level::Info));
        assert_eq!(Event::of(&entry(b"MESSAGE=no")).level, None);
    }

    #[test]
    fn a_units_entries_are_those_about_it_too() {
        let is_of = |text: &str, unit: &str| Event::of(&entry(text.as_bytes())).is_of(unit);
        assert!(is_of("_SYSTEMD_UNIT=kubelet.service", "kubelet"));
        assert!(is_of("_SYSTEMD_UNIT=kubelet.service", "kubelet.service"));
        assert!(is_of("_SYSTEMD_UNIT=app@1.service", "app@*"));
        assert!(is_of("_PID=1\nUNIT=kubelet.service", "kubelet"));
        assert!(!is_of("_PID=9\nUNIT=kubelet.service", "kubelet"), "anybody can say that");
        assert!(is_of("_TRANSPORT=kernel", "kernel"));
        assert!(!is_of("_SYSTEMD_UNIT=kubelet-extra.service", "kubelet"));
    }
}
