//! The protocol with Zabbix, for `monitor` and for monitor-check.
//!
//! A check has an item with its summary. A problem has an item of its own, which a discovery rule creates with its trigger and
//! its tags. The two templates name those items differently, since a host can have both.

use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use process::{ProcessExit, RunOptions, RunOutput};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The time that zbx-send gets beside its wait for new items.
const SEND_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) fn value(host: &str, key: &str, value: &str) -> Value {
    json!({"record": "zabbix-value", "host": host, "key": key, "value": value})
}

pub(super) fn level(is_urgent: bool) -> &'static str {
    if is_urgent { "critical" } else { "warning" }
}

/// Zabbix would expand what is in braces.
pub(super) fn plain_title(title: &str) -> String {
    format!("{:.200}", title.replace('{', "(").replace('}', ")").replace(char::is_control, " "))
}

/// The triggers that a check's summary gets.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Triggers {
    /// One for each level, and one for a check that has stopped running.
    All,
    /// Only the last of these.
    Silence,
    None,
}

/// Returns the discovery of a host's checks.
pub(super) fn checks<'a>(host: &str, names: impl IntoIterator<Item = &'a str>, triggers: Triggers) -> Value {
    let rows: Value =
        names.into_iter().map(|name| json!({"{#CHECK}": name, "{#TRIGGERS}": triggers})).collect();
    value(host, "bareplane.checks", &rows.to_string())
}

/// Returns a check's summary. `is_urgent` is that of its worst problem, if it has one.
pub(super) fn summary(host: &str, check: &str, is_urgent: Option<bool>, text: &str) -> Value {
    let text = is_urgent.map_or_else(|| "ok".to_owned(), |is_urgent| format!("{}: {text}", level(is_urgent)));
    value(host, &format!("bareplane.check[{check}]"), &text)
}

/// A problem, as Zabbix gets it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Notice {
    pub(super) id: String,
    pub(super) title: String,
    pub(super) text: String,
    /// The area that must have been checked for it to end.
    pub(super) area: String,
    pub(super) check: String,
    pub(super) object: String,
    pub(super) namespace: String,
    pub(super) is_urgent: bool,
    /// How many runs must see it, and within which time.
    #[serde(skip)]
    pub(super) delay: (u8, &'static str),
}

/// The name of a template's items for problems.
#[derive(Clone, Copy)]
pub(super) struct ProblemItems(&'static str);

impl ProblemItems {
    pub(super) const OF_PLATFORM: Self = Self("bareplane.problem");
    pub(super) const OF_CHECKS: Self = Self("bareplane.finding");

    pub(super) fn discovery(self, host: &str, notices: &[Notice]) -> Value {
        let row = |notice: &Notice| {
            json!({"{#ID}": notice.id, "{#TITLE}": plain_title(&notice.title), "{#AREA}": notice.area, "{#CHECK}": notice.check,
                "{#LEVEL}": level(notice.is_urgent), "{#COUNT}": notice.delay.0, "{#PERIOD}": notice.delay.1,
                "{#NAMESPACE}": notice.namespace, "{#OBJECT}": plain_title(&notice.object)})
        };
        value(host, &format!("{}s", self.0), &notices.iter().map(row).collect::<Value>().to_string())
    }

    pub(super) fn value(self, host: &str, id: &str, text: &str) -> Value {
        value(host, &format!("{}[{id}]", self.0), text)
    }
}

/// What zbx-send has printed: the values that Zabbix has refused, and its messages.
pub(super) struct Delivery {
    pub(super) is_complete: bool,
    pub(super) refused: Vec<Value>,
    pub(super) messages: String,
}

/// Sends values with zbx-send and these options. It waits for so long until Zabbix has created their items.
pub(super) fn send(
    server: &str,
    options: &[&str],
    discovery_timeout: Duration,
    values: &[Value],
) -> Result<Delivery> {
    let mut command = Command::new("zbx-send");
    command.args(["--server", server]).args(options);
    if !discovery_timeout.is_zero() {
        command.args(["--discovery-timeout", &format!("{}s", discovery_timeout.as_secs())]);
    }

    let input = values.iter().map(|value| format!("{value}\n")).collect::<String>().into_bytes();
    let RunOutput { exit, stdout, stderr, .. } = process::run(
        &mut command,
        &RunOptions { input, ..RunOptions::with_timeout(SEND_TIMEOUT + discovery_timeout) },
    )
    .context("running zbx-send")?;

    let context = format!("sending to {server}");
    let messages = String::from_utf8_lossy(&stderr).into_owned();
    let reason = messages.lines().next().unwrap_or("no response");

    match exit {
        ProcessExit::Code(code @ (0 | 1)) => {
            let refused = serde_json::Deserializer::from_slice(&stdout)
                .into_iter()
                .map_while(std::result::Result::ok)
                .collect();
            Ok(Delivery { is_complete: code == 0, refused, messages })
        }
        ProcessExit::Code(2) => Err(Error::invalid(context, reason)),
        _ => Err(Error::unavailable(context, reason)),
    }
}
