//! Sends values to Zabbix with retries, follows the redirects of proxy groups, and identifies dropped values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error, Result};
use process::{Retry, StopSignal};
use serde::Serialize;
use values::Address;
use zabbix::{Reply, Sender, Value};

/// Initial and maximum delay between retries.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// Maximum number of times that a batch is sent while items appear, disappear or move between proxies.
const MAX_SEND_ROUNDS: usize = 5;
/// The key of a probe that only asks where a host is monitored. No item has it.
const LOCATE_KEY: &str = "bareplane.locate";

/// The proxy that a redirect named; `None` is the configured servers.
type Route = Option<Address>;

/// A Zabbix sender with retries and a cache of unknown items.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) sender: Sender,
    pub(crate) max_attempts: u32,
    pub(crate) stop: Arc<StopSignal>,
    /// Host and key of the items that Zabbix is known not to have.
    unknown_items: BTreeSet<(String, String)>,
    /// The routes of the hosts that were located.
    routes: BTreeMap<String, Route>,
}

/// Request that tests whether an item exists. It has no value, so Zabbix stores nothing. But a request without a
/// value clears the state "not supported". So if the item's latest value set that state, the probe repeats it.
#[derive(Serialize)]
struct Probe<'a> {
    host: &'a str,
    key: &'a str,
    #[serde(flatten)]
    unsupported: Option<UnsupportedReason<'a>>,
}

#[derive(Serialize)]
struct UnsupportedReason<'a> {
    value: &'a str,
    clock: i64,
    ns: u32,
    state: u8,
}

impl Delivery {
    pub(crate) fn new(sender: Sender, max_attempts: u32, stop: &Arc<StopSignal>) -> Self {
        Self {
            sender,
            max_attempts,
            stop: Arc::clone(stop),
            unknown_items: BTreeSet::new(),
            routes: BTreeMap::new(),
        }
    }

    /// Sends `values` and returns those for which Zabbix has no item. Calls `before_search` before it probes
    /// for unknown items.
    pub(crate) fn send_values(
        &mut self,
        values: &[Value],
        mut before_search: impl FnMut() -> Result<()>,
    ) -> Result<Vec<Value>> {
        let mut pending: Vec<_> = values.iter().collect();
        let mut dropped = Vec::new();
        for _ in 0..MAX_SEND_ROUNDS {
            let mut batches = BTreeMap::<_, Vec<_>>::new();
            for value in std::mem::take(&mut pending) {
                batches.entry(self.route(&value.host).map(ToString::to_string)).or_default().push(value);
            }
            for batch in batches.into_values() {
                pending.extend(self.send_batch(batch, &mut dropped, &mut before_search)?);
            }
            if pending.is_empty() {
                return Ok(dropped.into_iter().cloned().collect());
            }
        }

        Err(Error::unavailable("sending", "Zabbix's items or proxies change all the time"))
    }

    fn route(&self, host: &str) -> Option<&Address> {
        self.routes.get(host)?.as_ref()
    }

    /// Sends values that have the same route, and adds those without an item to `dropped`. Returns the values to
    /// send again. They keep their timestamps, so Zabbix stores each once.
    fn send_batch<'a>(
        &mut self,
        batch: Vec<&'a Value>,
        dropped: &mut Vec<&'a Value>,
        before_search: &mut impl FnMut() -> Result<()>,
    ) -> Result<Vec<&'a Value>> {
        let route = self.route(&batch[0].host).cloned();
        let failed = match self.send_with_retries(route.as_ref(), &batch) {
            Ok(Reply::Counts(counts)) if counts.failed == 0 => return Ok(Vec::new()),
            Ok(Reply::Counts(counts)) => counts.failed,
            Ok(Reply::Redirect(proxy)) => {
                self.routes.insert(batch[0].host.clone(), Some(proxy));
                self.locate(&batch, route.as_ref())?;
                return Ok(batch);
            }
            // A proxy group gives the hosts of a failed proxy to another one. Ask the configured servers which one.
            Err(error) if route.is_some() => {
                self.routes.retain(|_, known_route| *known_route != route);
                self.locate(&batch, None)?;
                return if self.route(&batch[0].host) == route.as_ref() { Err(error) } else { Ok(batch) };
            }
            Err(error) => return Err(error),
        };

        // Zabbix reports only how many values it has dropped. If the items that are known to be missing do not explain
        // that number, hosts may have moved: Zabbix redirects by the first host alone, and drops the values of hosts
        // that other proxies monitor.
        if self.values_of_unknown_items(&batch).len() != failed {
            if route.is_some() {
                self.routes.retain(|_, known_route| *known_route != route);
            }
            self.locate(&batch, route.as_ref())?;
        }

        // The values of hosts with another route are sent again. All other dropped values have no item.
        let (local, mut to_resend): (Vec<_>, Vec<_>) =
            batch.into_iter().partition(|value| self.route(&value.host) == route.as_ref());
        let failed = failed.saturating_sub(to_resend.len());
        if failed == local.len() {
            dropped.extend(local);
        } else if failed > 0 {
            if self.values_of_unknown_items(&local).len() != failed {
                before_search()?;
                self.find_unknown_items(route.as_ref(), &local)?;
            }
            let values_without_item = self.values_of_unknown_items(&local);
            // Otherwise an item appeared or disappeared meanwhile, and the dropped values cannot be identified.
            if values_without_item.len() == failed {
                dropped.extend(values_without_item);
            } else {
                to_resend.extend(local);
            }
        }

        Ok(to_resend)
    }

    /// Asks `proxy` where the hosts without a known route are monitored.
    fn locate(&mut self, values: &[&Value], proxy: Option<&Address>) -> Result<()> {
        for Value { host, .. } in values {
            if !self.routes.contains_key(host) {
                let route = match self
                    .send_with_retries(proxy, &[Probe { host, key: LOCATE_KEY, unsupported: None }])?
                {
                    Reply::Redirect(other_proxy) => Some(other_proxy),
                    Reply::Counts(_) => proxy.cloned(),
                };
                self.routes.insert(host.clone(), route);
            }
        }

        Ok(())
    }

    fn values_of_unknown_items<'a>(&self, values: &[&'a Value]) -> Vec<&'a Value> {
        let is_unknown =
            |value: &&Value| self.unknown_items.contains(&(value.host.clone(), value.key.clone()));
        values.iter().copied().filter(is_unknown).collect()
    }

    /// Probes which of the values' items Zabbix lacks, and updates `unknown_items`.
    fn find_unknown_items(&mut self, proxy: Option<&Address>, values: &[&Value]) -> Result<()> {
        let mut seen_items = BTreeSet::new();
        // The latest value of each item.
        let items: Vec<_> = values
            .iter()
            .copied()
            .rev()
            .filter(|value| seen_items.insert((&value.host, &value.key)))
            .collect();

        let mut count_unknown = |subset: &[&Value]| {
            let probes: Vec<_> = subset.iter().map(|value| Probe::for_value(value)).collect();
            match self.send_with_retries(proxy, &probes)? {
                Reply::Counts(counts) => Ok(counts.failed),
                Reply::Redirect(_) => {
                    self.routes.clear();
                    Err(Error::unavailable("sending", "a host has just moved to another proxy"))
                }
            }
        };

        let unknown_count = count_unknown(&items)?;
        let indices = zabbix::find_rejected(&items, unknown_count, count_unknown)?;
        for item in &items {
            self.unknown_items.remove(&(item.host.clone(), item.key.clone()));
        }

        let unknown_keys =
            indices.into_iter().map(|index| (items[index].host.clone(), items[index].key.clone()));
        self.unknown_items.extend(unknown_keys);
        Ok(())
    }

    fn send_with_retries<T: Serialize>(&mut self, proxy: Option<&Address>, data: &[T]) -> Result<Reply> {
        let json = zabbix::encode_request(data);
        let mut retry =
            Retry::new(RETRY_BACKOFF.0, RETRY_BACKOFF.1).stop(&*self.stop).max_attempts(self.max_attempts);

        loop {
            let mut failures = match self.sender.send(proxy, &json, data.len()) {
                Ok(reply) => return Ok(reply),
                Err(failures) => failures,
            };
            let Some((server, error)) = failures.pop() else {
                return Err(Error::invalid("sending", "no server given"));
            };

            if let Err(error) = retry.after(error) {
                for (server, error) in &failures {
                    cli::warn(format!("asking {server}: {error}"));
                }
                if self.stop.is_requested() {
                    return Err(Error::unavailable(format!("asking {server}"), self.stop.reason()));
                }
                return Err(error).context(format!("asking {server}"));
            }
        }
    }
}

impl<'a> Probe<'a> {
    fn for_value(value: &'a Value) -> Self {
        let Value { host, key, value, clock, ns, state, .. } = value;
        let unsupported = if *state != 0 {
            Some(UnsupportedReason { value, clock: *clock, ns: *ns, state: *state })
        } else {
            None
        };
        Self { host, key, unsupported }
    }
}
