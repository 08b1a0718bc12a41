//! Finds items that accepted a value but could not use it. Zabbix marks them "not supported" only later, so
//! this polls the frontend's API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Result};
use http_options::{ConnectionArgs, Url};
use monitoring_records::ZabbixItem;
use process::StopSignal;
use serde::Deserialize;
use serde_json::json;
use zabbix::{Api, RetryPolicy, Value};

/// Maximum number of polls. Values usually reach the database within two seconds, but some never do: an item
/// may keep no history, or discard unchanged values.
const MAX_POLLS: u32 = 6;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const API_TIMEOUT: Duration = Duration::from_mins(2);

/// The requested fields of an `item.get` result. Zabbix sends numbers as strings.
#[derive(Debug, Deserialize)]
struct Item {
    #[serde(rename = "key_")]
    key: String,
    /// `1` if the item is not supported.
    state: String,
    error: String,
    /// The time of the last value, in seconds since the Unix epoch.
    lastclock: String,
    hosts: Vec<ItemHost>,
}

#[derive(Debug, Deserialize)]
struct ItemHost {
    host: String,
}

/// The requested field of a `host.get` result.
#[derive(Debug, Deserialize)]
struct Host {
    hostid: String,
}

/// Tracks the items that were sent values, and finds those that became unsupported.
#[derive(Debug)]
pub(crate) struct SupportChecker {
    url: String,
    connection_args: ConnectionArgs,
    stop: Arc<StopSignal>,
    /// Newest timestamp that was sent, by host and item key.
    sent_clocks: BTreeMap<String, BTreeMap<String, i64>>,
    unsupported_items: BTreeMap<(String, String), ZabbixItem>,
}

impl SupportChecker {
    pub(crate) fn new(url: &Url, access: &ConnectionArgs, stop: &Arc<StopSignal>) -> Self {
        let sent_clocks = BTreeMap::new();
        let unsupported_items = BTreeMap::new();
        Self {
            url: url.to_string(),
            connection_args: access.clone(),
            stop: Arc::clone(stop),
            sent_clocks,
            unsupported_items,
        }
    }

    pub(crate) fn record_sent(&mut self, values: &[Value]) {
        // Skip values that zbx-send itself marked as not supported.
        for value in values.iter().filter(|value| value.state == 0) {
            let items = self.sent_clocks.entry(value.host.clone()).or_default();
            let clock = items.entry(value.key.clone()).or_default();
            *clock = value.clock.max(*clock);
        }
    }

    /// Queries the frontend about the items sent since the last call. Returns all unsupported items found so
    /// far.
    pub(crate) fn check(&mut self) -> Result<impl Iterator<Item = &ZabbixItem>> {
        if !self.sent_clocks.is_empty() {
            let items = self.poll_unsupported()?;
            self.unsupported_items
                .extend(items.into_iter().map(|item| ((item.host.clone(), item.key.clone()), item)));
            self.sent_clocks.clear();
        }
        Ok(self.unsupported_items.values())
    }

    fn poll_unsupported(&self) -> Result<Vec<ZabbixItem>> {
        let context = format!("asking {}", self.url);
        let access = &self.connection_args;
        let deadline = Instant::now() + API_TIMEOUT;
        let stop = Arc::clone(&self.stop);
        let policy = RetryPolicy {
            request_timeout: *access.request_timeout,
            max_attempts: access.tries,
            deadline,
            stop,
        };

        let api = Api::open(&self.url, access.client_options()?, access.login()?, access.token()?, policy)
            .context(&context)?;
        let names: Vec<_> = self.sent_clocks.keys().collect();
        let hosts = api.query("host.get", &json!({"output": ["hostid"], "filter": {"host": names}}));
        let hosts: Vec<Host> = hosts.context(&context)?;
        let ids: Vec<_> = hosts.iter().map(|host| &host.hostid).collect();
        let params = json!({
            "output": ["key_", "state", "error", "lastclock"], "selectHosts": ["host"], "hostids": ids,
            "filter": {"type": [TRAPPER_ITEM_TYPE]},
        });

        let mut polls = 0;
        loop {
            polls += 1;
            let items = api.query("item.get", &params).context(&context)?;
            let (unsupported_items, all_arrived) = self.classify(items);
            if all_arrived || polls == MAX_POLLS || self.stop.sleep(POLL_INTERVAL) {
                return Ok(unsupported_items);
            }
        }
    }

    /// Returns the unsupported items among those that were sent values, and whether all the others have
    /// stored their values.
    fn classify(&self, items: Vec<Item>) -> (Vec<ZabbixItem>, bool) {
        let mut unsupported_items = Vec::new();
        let mut all_arrived = true;
        for item in items {
            let Some(ItemHost { host }) = item.hosts.into_iter().next() else { continue };
            let Some(clock) = self.sent_clocks.get(&host).and_then(|items| items.get(&item.key)) else {
                continue;
            };

            if item.state == "1" {
                unsupported_items.push(ZabbixItem {
                    host,
                    key: item.key,
                    error: "not_supported".to_owned(),
                    why: item.error,
                    values: None,
                });
            } else {
                all_arrived &= item.lastclock.parse().is_ok_and(|last: i64| last >= *clock);
            }
        }

        (unsupported_items, all_arrived)
    }
}

/// Item type "Zabbix trapper" in the API.
const TRAPPER_ITEM_TYPE: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn considers_only_items_that_were_sent_values() {
        #[derive(clap::Parser)]
        struct Args {
            #[command(flatten)]
            access: ConnectionArgs,
        }

        let access = <Args as clap::Parser>::parse_from(["t"]).access;
        let stop = Arc::new(StopSignal::on_signals().unwrap());
        let mut checker = SupportChecker::new(&"http://127.0.0.1:1".parse().unwrap(), &access, &stop);
        let value = |key: &str, state| Value {
            host: "h".into(),
            key: key.into(),
            clock: 7,
            state,
            ..Value::default()
        };

        checker.record_sent(&[value("a", 0), value("b", 0), value("c", 1)]);
        let item = |key: &str, state: &str, last: &str| json!({"key_": key, "state": state, "error": "no number", "lastclock": last, "hosts": [{"host": "h"}]});
        let items =
            json!([item("a", "1", "0"), item("b", "0", "6"), item("c", "1", "0"), item("d", "1", "0")]);
        let parse = |items| serde_json::from_value(items).unwrap();
        let (unsupported, all_arrived) = checker.classify(parse(items));
        assert_eq!((unsupported.len(), unsupported[0].key.as_str(), all_arrived), (1, "a", false));
        assert!(checker.classify(parse(json!([item("b", "0", "7")]))).1);
    }
}
