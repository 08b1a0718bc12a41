//! What the configurations of Fluentd and Fluent Bit need in order to give events the fields of log-parse.

/// Each level of log-parse, with its spellings in lower case: words, klog's letters, pino's numbers, and the classes
/// of HTTP statuses.
pub(crate) const LEVELS: [(&str, &[&str]); 8] = [
    ("debug", &["debug", "trace", "verbose", "10", "20"]),
    ("info", &["info", "information", "log", "i", "30", "1xx", "2xx", "3xx"]),
    ("notice", &["notice"]),
    ("warning", &["warning", "warn", "w", "40", "4xx"]),
    ("error", &["error", "err", "severe", "e", "50", "5xx"]),
    ("critical", &["critical", "crit", "fatal", "panic", "f", "60"]),
    ("alert", &["alert"]),
    ("emergency", &["emergency", "emerg"]),
];
pub(crate) const JSON_LEVEL_KEYS: [&str; 6] = ["levelname", "level", "severity", "log.level", "@l", "Level"];
pub(crate) const JSON_MESSAGE_KEYS: [&str; 4] = ["message", "msg", "@m", "@mt"];
