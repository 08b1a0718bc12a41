//! Items that take values and can make nothing of them: Zabbix says so only afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use http_options::{Access, Url};
use monitoring_records::ZabbixItem;
use process::StopSignal;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use zabbix::Value;

/// Values are in the database after a second or two. Not all ever are: an item may keep no history,
/// or drop what did not change.
const ROUNDS: u32 = 6;
const ROUND: Duration = Duration::from_secs(1);
/// How long all answers together may take.
const PATIENCE: Duration = Duration::from_mins(2);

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

/// Deserializes the result of an API method.
fn parse_result<T: DeserializeOwned>(method: &str, result: Json, doing: &str) -> Result<Vec<T>> {
    serde_json::from_value(result)
        .map_err(|error| Error::unavailable(doing, format!("unexpected response to {method}: {error}")))
}

/// The items that were given values, and those that could not use them.
#[derive(Debug)]
pub(crate) struct Support {
    url: String,
    access: Access,
    stop: Arc<StopSignal>,
    /// By host and key, with the newest time.
    given: BTreeMap<String, BTreeMap<String, i64>>,
    unusable: BTreeMap<(String, String), ZabbixItem>,
}

impl Support {
    pub(crate) fn new(url: &Url, access: &Access, stop: &Arc<StopSignal>) -> Self {
        let (given, unusable) = (BTreeMap::new(), BTreeMap::new());
        Self { url: url.to_string(), access: access.clone(), stop: Arc::clone(stop), given, unusable }
    }

    pub(crate) fn note(&mut self, values: &[Value]) {
        // What was said to be not supported is so by our own word.
        for value in values.iter().filter(|value| value.state == 0) {
            let items = self.given.entry(value.host.clone()).or_default();
            let clock = items.entry(value.key.clone()).or_default();
            *clock = value.clock.max(*clock);
        }
    }

    /// Asks the front end which items could not use what they were given, and returns all that are
    /// known by now.
    pub(crate) fn look(&mut self) -> Result<impl Iterator<Item = &ZabbixItem>> {
        if !self.given.is_empty() {
            let found = self.ask()?;
            self.unusable.extend(found.into_iter().map(|item| ((item.host.clone(), item.key.clone()), item)));
            self.given.clear();
        }
        Ok(self.unusable.values())
    }

    fn ask(&self) -> Result<Vec<ZabbixItem>> {
        let doing = format!("asking {}", self.url);
        let api = zabbix_options::connect(&self.url, &self.access, Instant::now() + PATIENCE, &self.stop)?;
        let names: Vec<_> = self.given.keys().collect();
        let hosts = api.query("host.get", &json!({"output": ["hostid"], "filter": {"host": names}}));
        let hosts: Vec<Host> = parse_result("host.get", hosts.context(&doing)?, &doing)?;
        let ids: Vec<_> = hosts.iter().map(|host| &host.hostid).collect();
        let question = json!({
            "output": ["key_", "state", "error", "lastclock"], "selectHosts": ["host"], "hostids": ids,
            "filter": {"type": [TRAPPER]},
        });
        let mut round = 0;
        loop {
            round += 1;
            let items = api.query("item.get", &question).context(&doing)?;
            let (unusable, arrived) = self.judge(parse_result("item.get", items, &doing)?);
            if arrived || round == ROUNDS || self.stop.sleep(ROUND) {
                return Ok(unusable);
            }
        }
    }

    /// The items that are not supported, and whether all others have their values.
    fn judge(&self, items: Vec<Item>) -> (Vec<ZabbixItem>, bool) {
        let (mut unusable, mut arrived) = (Vec::new(), true);
        for item in items {
            let Some(ItemHost { host }) = item.hosts.into_iter().next() else { continue };
            let Some(clock) = self.given.get(&host).and_then(|items| items.get(&item.key)) else {
                continue;
            };
            if item.state == "1" {
                unusable.push(ZabbixItem {
                    host,
                    key: item.key,
                    error: "not_supported".to_owned(),
                    why: item.error,
                    values: None,
                });
            } else {
                arrived &= item.lastclock.parse().is_ok_and(|last: i64| last >= *clock);
            }
        }
        (unusable, arrived)
    }
}

/// The type of items that wait for values.
const TRAPPER: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_items_that_were_given_values_are_told_of_and_waited_for() {
        #[derive(clap::Parser)]
        struct Args {
            #[command(flatten)]
            access: Access,
        }
        let access = <Args as clap::Parser>::parse_from(["t"]).access;
        let stop = Arc::new(StopSignal::on_signals().unwrap());
        let mut support = Support::new(&"http://127.0.0.1:1".parse().unwrap(), &access, &stop);
        let value = |key: &str, state| Value {
            host: "h".into(),
            key: key.into(),
            clock: 7,
            state,
            ..Value::default()
        };
        support.note(&[value("a", 0), value("b", 0), value("c", 1)]);
        let item = |key: &str, state: &str, last: &str| json!({"key_": key, "state": state, "error": "no number", "lastclock": last, "hosts": [{"host": "h"}]});
        let items =
            json!([item("a", "1", "0"), item("b", "0", "6"), item("c", "1", "0"), item("d", "1", "0")]);
        let parse = |items: Json| parse_result("item.get", items, "asking").unwrap();
        let (unusable, arrived) = support.judge(parse(items));
        assert_eq!((unusable.len(), unusable[0].key.as_str(), arrived), (1, "a", false));
        assert!(support.judge(parse(json!([item("b", "0", "7")]))).1);
    }

    #[test]
    fn an_item_without_a_state_fails_with_status_3() {
        let error = parse_result::<Item>("item.get", json!([{"key_": "a"}]), "asking").unwrap_err();
        assert!(error.to_string().ends_with("item.get: missing field `state`"));
        assert_eq!(error.status(), 3);
    }
}
