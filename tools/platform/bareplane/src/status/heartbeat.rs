//! Finds out whether Zabbix does anything with the values that it confirms.
//!
//! With `notify`, each run keeps a problem open, for which Zabbix sends a message every minute. The control planes
//! read the newest one through the API. That covers a proxy, the server, its database, and the processes that send alerts.
//!
//! A host that never had access to the API would take that for an outage. So it misses only what it has had before.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cli::{Context, Error, Result};
use platform::{Notify, Platform};
use records::host_files::{MONITOR_DIR, NOTIFY_ZABBIX_CA, ZABBIX_PSK};
use serde_json::{Value, json};

use super::http::Endpoint;
use super::probes::RATES_DIR;
use super::watchdog::read_secret;
use super::zabbix;

const MAX_PAUSE: Duration = Duration::from_mins(4);
/// The time without a message after which the problem is reopened. It exceeds two runs, since Zabbix sends a little
/// less often than once a minute, and leaves one more run before `MAX_PAUSE`.
const REOPEN_PAUSE: Duration = Duration::from_secs(150);
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: u64 = 1 << 20;
const CONTEXT: &str = "asking Zabbix's API";

pub(super) enum Outage {
    /// A restart of Zabbix looks the same.
    Refusal(String),
    /// This has lasted for minutes already.
    NoHeartbeat(String),
}

impl Outage {
    pub(super) fn reason(&self) -> &str {
        let (Self::Refusal(reason) | Self::NoHeartbeat(reason)) = self;
        reason
    }
}

/// The most that this host has ever got from the API. Each but the first has a file in `MONITOR_DIR`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    None,
    /// A response, but no login.
    Version,
    Messages,
}

/// The file of a host that has read the heartbeat's messages. `status` looks for it.
pub(super) const MESSAGES_MARKER: &str = "has-read-heartbeat";
const VERSION_MARKER: &str = "has-reached-api";

impl Access {
    fn marker(self) -> Option<PathBuf> {
        match self {
            Self::None => None,
            Self::Version => Some(Path::new(MONITOR_DIR).join(VERSION_MARKER)),
            Self::Messages => Some(Path::new(MONITOR_DIR).join(MESSAGES_MARKER)),
        }
    }

    /// Records this run's access, and returns the most of all runs.
    fn record(self) -> Self {
        let is_recorded = |access: &Self| access.marker().is_some_and(|marker| marker.exists());
        let earlier = [Self::Messages, Self::Version].into_iter().find(is_recorded).unwrap_or(Self::None);

        if self > earlier
            && let Some(marker) = self.marker()
        {
            // On a full disk, a later run records it.
            _ = fs::write(marker, "");
        }
        self.max(earlier)
    }
}

fn notify(platform: &Platform) -> Option<&Notify> {
    platform.monitoring.as_ref()?.notify.as_ref()
}

/// Returns the file with the ID of the newest message. Its time is that of this host, whatever the server's clock says.
fn last_message_file() -> PathBuf {
    Path::new(RATES_DIR).join("heartbeat")
}

/// Returns the time since this host last saw a new message.
fn pause() -> Option<Duration> {
    fs::metadata(last_message_file()).ok()?.modified().ok()?.elapsed().ok()
}

/// Starts the wait for a message again, since a host that was cut off has not looked for one.
pub(super) fn restart_count() {
    // It does not exist before the first look.
    _ = fs::remove_file(last_message_file());
}

/// Returns the values that keep the problem open.
///
/// They close and reopen it if its messages have stopped: Zabbix starts an action only for a new problem, so one that is
/// older than its action sends none. They also do so once a day, since Zabbix deletes messages only with their event.
pub(super) fn values(platform: &Platform) -> Vec<Value> {
    if notify(platform).is_none() {
        return Vec::new();
    }
    let is_midnight = UNIX_EPOCH.elapsed().is_ok_and(|time| time.as_secs() % 86_400 < 70);
    let is_stalled = pause().is_some_and(|pause| pause > REOPEN_PAUSE);
    let states: &[&str] = if is_midnight || is_stalled { &["0", "1"] } else { &["1"] };
    let host = platform.zabbix_cluster_host();
    states.iter().map(|state| zabbix::value(&host, "bareplane.heartbeat", state)).collect()
}

struct Api<'a> {
    platform: &'a Platform,
    url: String,
    /// Whether the token goes into the request, as before release 6.4.
    is_old: bool,
}

impl Api<'_> {
    fn request(&self, method: &str, parameters: &Value, token: Option<&str>) -> Result<Vec<u8>> {
        let mut request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters});
        let mut bearer_token = token;
        if self.is_old
            && let Some(token) = bearer_token.take()
        {
            request["auth"] = token.into();
        }

        let endpoint = Endpoint::new(self.platform, &self.url, NOTIFY_ZABBIX_CA, TIMEOUT)?;
        let response = endpoint.post(request.to_string(), bearer_token);
        response.and_then(|response| response.bytes(MAX_RESPONSE_BYTES)).unavailable(CONTEXT)
    }

    fn call(&self, method: &str, parameters: &Value, token: Option<&str>) -> Result<Value> {
        let mut response: Value =
            serde_json::from_slice(&self.request(method, parameters, token)?).unavailable(CONTEXT)?;
        let result = response.get_mut("result").map(Value::take);
        result.ok_or_else(|| {
            Error::unavailable(CONTEXT, response["error"]["data"].as_str().unwrap_or("no result"))
        })
    }

    /// Returns the ID of the last heartbeat that was sent; null if there is none. The session is kept for the next run.
    fn newest_message(&self) -> Result<Value> {
        let query = json!({"output": ["alertid"], "filter": {"status": 1}, "search": {"subject": "Heartbeat"}, "sortfield": "alertid", "sortorder": "DESC", "limit": 1,
            "time_from": UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().saturating_sub(86_400)});
        let session = Path::new(RATES_DIR).join("session");
        let mut messages = fs::read_to_string(&session)
            .context(CONTEXT)
            .and_then(|token| self.call("alert.get", &query, Some(&token)));
        if messages.is_err() {
            let password =
                platform::alerting::heartbeat_password(&read_secret(ZABBIX_PSK)?, files::sha256_hex);
            let token = self.call(
                "user.login",
                &json!({"username": self.platform.heartbeat_user(), "password": password}),
                None,
            )?;
            let token = token.as_str().unwrap_or_default();
            files::replace(&session, token.as_bytes(), &files::Attributes::mode(0o600)).context(CONTEXT)?;
            messages = self.call("alert.get", &query, Some(token));
        }

        Ok(messages?[0]["alertid"].clone())
    }
}

/// Returns the outage of a Zabbix that has confirmed this run's values, if it has one.
pub(super) fn check(platform: &Platform) -> Option<Outage> {
    notify(platform)?;
    let base = platform.endpoints.zabbix.as_ref()?.api.as_ref()?;
    let url = format!("{}/api_jsonrpc.php", base.trim_end_matches("/api_jsonrpc.php").trim_end_matches('/'));
    let mut api = Api { platform, url, is_old: false };
    let response = api
        .request("apiinfo.version", &json!({}), None)
        .map(|bytes| String::from_utf8_lossy(&bytes).to_lowercase());

    let has_database_error = response
        .as_ref()
        .is_ok_and(|text| text.contains("connecting to database") || text.contains("database error"));
    if has_database_error {
        return Some(Outage::Refusal("Zabbix has no connection to its database".to_owned()));
    }

    let has_version = response.as_ref().is_ok_and(|text| text.contains("\"result\""));
    let newest = response.and_then(|text| {
        api.is_old = ["\"6.0.", "\"6.2."].iter().any(|version| text.contains(version));
        api.newest_message()
    });
    let access = match &newest {
        Ok(_) => Access::Messages,
        Err(_) if has_version => Access::Version,
        Err(_) => Access::None,
    };

    let id = newest.as_ref().ok().and_then(Value::as_str).unwrap_or_default();
    let known_id = fs::read_to_string(last_message_file()).ok();
    // Only what this host has once got from the API can be missing now.
    let is_alive = match access.record() {
        Access::None => true,
        Access::Version => has_version,
        Access::Messages => !id.is_empty() && known_id.as_deref() != Some(id),
    };
    // Writing the file restarts the pause, which is measured from the file's time.
    if is_alive || known_id.is_none() {
        _ = fs::write(last_message_file(), id);
    }

    let pause = pause().filter(|pause| *pause > MAX_PAUSE)?;
    let cause = newest.err().map_or_default(|error| format!("; {error}"));
    Some(Outage::NoHeartbeat(format!(
        "no heartbeat has passed through Zabbix for {} minutes{cause}",
        pause.as_secs() / 60
    )))
}
