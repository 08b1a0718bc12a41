//! Giving values to Zabbix, and finding out which ones it did not take.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error, Result};
use fault::{Fault, FaultKind};
use process::StopSignal;
use serde::Serialize;
use zabbix::{Counts, Sender, Value};

/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// How often an item may come or go while its values are sent.
const ROUNDS: usize = 5;

/// Whoever takes values, asked with patience.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) sender: Sender,
    pub(crate) tries: u32,
    pub(crate) stop: Arc<StopSignal>,
    /// Items that Zabbix is known not to have.
    unknown: BTreeSet<(String, String)>,
}

/// A question whether Zabbix has an item: without a value it stores nothing. One that is not
/// supported would be so no more, so it is told the reason again.
#[derive(Serialize)]
struct Probe<'a> {
    host: &'a str,
    key: &'a str,
    #[serde(flatten)]
    again: Option<Reason<'a>>,
}

#[derive(Serialize)]
struct Reason<'a> {
    value: &'a str,
    clock: i64,
    ns: u32,
    state: u8,
}

impl Delivery {
    pub(crate) fn new(sender: Sender, tries: u32, stop: &Arc<StopSignal>) -> Self {
        Self { sender, tries, stop: Arc::clone(stop), unknown: BTreeSet::new() }
    }

    /// Gives it these values, and returns those it has no item for. `before_search` is called before
    /// these are searched for.
    pub(crate) fn give(
        &mut self,
        values: &[Value],
        mut before_search: impl FnMut() -> Result<()>,
    ) -> Result<Vec<Value>> {
        for _ in 0..ROUNDS {
            let counts = self.ask(values)?;
            if counts.failed == 0 {
                return Ok(Vec::new());
            }
            if counts.failed == values.len() {
                return Ok(values.to_vec());
            }
            if self.refused(values).len() != counts.failed {
                before_search()?;
                self.search(values)?;
            }
            let refused = self.refused(values);
            if refused.len() == counts.failed {
                return Ok(refused);
            }
            // An item came or went meanwhile. Nobody can tell any more whose values were dropped: all
            // go again, with the same time.
        }
        Err(Error::unavailable("sending", "Zabbix's items change all the time"))
    }

    fn refused(&self, values: &[Value]) -> Vec<Value> {
        let is_unknown = |value: &&Value| self.unknown.contains(&(value.host.clone(), value.key.clone()));
        if self.unknown.is_empty() { Vec::new() } else { values.iter().filter(is_unknown).cloned().collect() }
    }

    /// Finds out which of these items Zabbix does not have.
    fn search(&mut self, values: &[Value]) -> Result<()> {
        let mut seen = BTreeSet::new();
        let items: Vec<_> =
            values.iter().rev().filter(|value| seen.insert((&value.host, &value.key))).collect();
        let mut ask =
            |some: &[&Value]| self.ask(&some.iter().map(|value| Probe::of(value)).collect::<Vec<_>>());
        let refused = ask(&items)?.failed;
        let places = zabbix::find_rejected(&items, refused, |some| ask(some).map(|counts| counts.failed))?;
        for item in &items {
            self.unknown.remove(&(item.host.clone(), item.key.clone()));
        }
        let unknown = places.into_iter().map(|place| (items[place].host.clone(), items[place].key.clone()));
        self.unknown.extend(unknown);
        Ok(())
    }

    fn ask<T: Serialize>(&mut self, data: &[T]) -> Result<Counts> {
        let json = zabbix::encode_request(data);
        let mut tried = 0;
        loop {
            let mut failures = match self.sender.send(&json, data.len()) {
                Ok(counts) => return Ok(counts),
                Err(failures) => failures,
            };
            tried += 1;
            let Some((server, error)) = failures.pop() else {
                return Err(Error::invalid("sending", "no server given"));
            };
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, tried);
            if error.kind() == FaultKind::Invalid || tried >= self.tries || self.stop.sleep(pause) {
                failures.iter().for_each(|(server, error)| cli::warn(format!("asking {server}: {error}")));
                if self.stop.is_requested() {
                    return Err(Error::unavailable(format!("asking {server}"), self.stop.reason()));
                }
                return Err(error).context(format!("asking {server}"));
            }
        }
    }
}

impl<'a> Probe<'a> {
    fn of(value: &'a Value) -> Self {
        let Value { host, key, value, clock, ns, state } = value;
        let again = (*state != 0).then_some(Reason { value, clock: *clock, ns: *ns, state: *state });
        Self { host, key, again }
    }
}
