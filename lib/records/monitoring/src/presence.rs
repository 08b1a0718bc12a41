//! Detects power supplies, fans and drives that a machine no longer reports.
//!
//! A BMC describes a part that has died or was pulled like an empty slot, or omits it. Only a comparison with
//! earlier scrapes tells the two apart: [`KnownParts`] is the state for it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Metric, PART_HEALTH, Scrape, UNRATED};
use serde::{Deserialize, Serialize};

/// The name of the metric that is 1 for a part that is installed, and 0 for one that has disappeared.
pub const PART_PRESENT: &str = "part_present";

/// The parts that were ever in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KnownParts {
    /// By target, source and ID.
    targets: BTreeMap<String, BTreeMap<String, BTreeMap<String, Part>>>,
    #[serde(skip)]
    unfinished_scrapes: BTreeMap<String, Observations>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Part {
    kind: String,
    name: String,
    is_missing: bool,
}

/// What the metrics of one scrape say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Observations {
    /// The parts and empty slots, by ID.
    listed: BTreeMap<String, Part>,
    in_use: BTreeSet<String>,
    is_powered_off: bool,
}

/// The presence of a known part after a scrape.
#[derive(Clone, Debug, PartialEq)]
pub struct Presence {
    /// The metric [`PART_PRESENT`]. It has no value if the scrape says nothing about a part that was not missing.
    pub metric: Metric,
    /// Whether the part was missing until this scrape.
    pub has_returned: bool,
}

impl KnownParts {
    /// Records a metric of a scrape that [`Self::finish_scrape`] will end.
    pub fn observe(&mut self, metric: &Metric) {
        let label = |name| metric.labels.get(name).map(String::as_str);
        let is_powered_off = metric.name == "power_on" && metric.value == Some(0.0);
        let kind = match (metric.name.as_str(), label("part")) {
            (PART_HEALTH, Some(kind @ ("power_supply" | "fan" | "drive"))) => Some(kind),
            (PART_HEALTH, Some("drive_slot")) => Some("drive"),
            ("fan_speed_rpm" | "fan_speed_percent", _) => Some("fan"),
            _ => None,
        };

        if kind.is_none() && !is_powered_off {
            return;
        }

        let scrape = self.unfinished_scrapes.entry(metric.target.clone()).or_default();
        scrape.is_powered_off |= is_powered_off;
        let (Some(kind), Some(id)) = (kind, label("id")) else { return };
        let is_missing = metric.state.as_deref() == Some("absent");
        if !is_missing && (metric.value.is_some() || metric.state.as_deref() == Some(UNRATED)) {
            scrape.in_use.insert(id.to_owned());
        }

        let name = label("name").unwrap_or(id).to_owned();
        scrape.listed.insert(id.to_owned(), Part { kind: kind.to_owned(), name, is_missing });
    }

    /// Compares a target's observed metrics with its earlier scrapes, and returns each of its known parts.
    pub fn finish_scrape(&mut self, scrape: &Scrape) -> Vec<Presence> {
        let seen = self.unfinished_scrapes.remove(&scrape.target).unwrap_or_default();
        if seen.in_use.is_empty() && !self.targets.contains_key(&scrape.target) {
            return Vec::new();
        }

        let known = self.targets.entry(scrape.target.clone()).or_default();
        let known = known.entry(scrape.source.clone()).or_default();
        for (id, part) in seen.listed.iter().filter(|(id, _)| seen.in_use.contains(*id)) {
            known.entry(id.clone()).or_insert_with(|| part.clone());
        }

        let kinds: BTreeSet<_> = seen.listed.values().map(|part| &part.kind).collect();
        let collections: BTreeSet<_> = seen.listed.keys().filter_map(|id| collection_of(id)).collect();

        // A part that is not listed is missing only if the scrape would have listed it. Either the scrape is complete
        // and has other parts of that kind, since one that was limited to other metrics has none. Or it has read the
        // part's collection, and the part is not among the items that it could not read.
        let was_covered = |id: &str, kind: &String| {
            let is_missed = |path: &str| id.starts_with(path.split('?').next().unwrap_or(path));
            scrape.complete && kinds.contains(kind)
                || scrape.error.is_none()
                    && collection_of(id).is_some_and(|path| collections.contains(path))
                    && !scrape.missed.iter().any(|missed| is_missed(&missed.id))
        };
        let presences = known.iter_mut().map(|(id, part)| {
            // `None` means that this scrape does not show whether the part is there.
            let is_missing = match seen.listed.get(id) {
                Some(listed) if !listed.is_missing => Some(false),
                // Most BMCs see neither drives nor fans while the machine is off.
                _ if seen.is_powered_off => None,
                Some(_) => Some(true),
                None if was_covered(id, &part.kind) => Some(true),
                None => None,
            };

            // A missing part stays missing until a scrape lists it again.
            let is_missing = is_missing.or(part.is_missing.then_some(true));
            let has_returned = part.is_missing && is_missing == Some(false);
            part.is_missing = is_missing == Some(true);

            let labels = [("id", id.clone()), ("name", part.name.clone()), ("part", part.kind.clone())];
            let value = is_missing.map(|is_missing| u8::from(!is_missing).into());
            let metric = Metric::new(PART_PRESENT, value, "", labels);
            let metric = Metric { target: scrape.target.clone(), time: scrape.time.clone(), ..metric };
            Presence { metric, has_returned }
        });
        presences.collect()
    }

    /// Forgets the missing parts whose `TARGET/NAME` or `TARGET` is `selector`. Returns each one's `TARGET/NAME`.
    pub fn acknowledge(&mut self, selector: &str) -> Vec<String> {
        let mut forgotten = Vec::new();
        for (target, sources) in &mut self.targets {
            for parts in sources.values_mut() {
                parts.retain(|_, part| {
                    let name = format!("{target}/{}", part.name);
                    let is_selected = part.is_missing && (selector == name || selector == target);
                    if is_selected {
                        forgotten.push(name);
                    }
                    !is_selected
                });
            }
        }

        forgotten
    }
}

/// Returns the path of the collection that lists a Redfish resource.
fn collection_of(id: &str) -> Option<&str> {
    id.rsplit_once('/').map(|(path, _)| path).filter(|path| path.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use crate::MissedItem;

    use super::*;

    fn part(kind: &str, id: &str, state: &str) -> Metric {
        let value = if state == "enabled" { Some(0.0) } else { None };
        let labels = [("id", id.to_owned()), ("part", kind.to_owned())];
        Metric { state: Some(state.to_owned()), ..Metric::new(PART_HEALTH, value, "", labels) }
    }

    fn complete() -> Scrape {
        Scrape { complete: true, ..Scrape::default() }
    }

    fn partial(missed_id: &str) -> Scrape {
        Scrape {
            missed: vec![MissedItem { id: missed_id.into(), ..MissedItem::default() }],
            ..Scrape::default()
        }
    }

    fn values(parts: &mut KnownParts, metrics: &[Metric], scrape: &Scrape) -> Vec<Option<f64>> {
        for metric in metrics {
            parts.observe(metric);
        }
        parts.finish_scrape(scrape).iter().map(|presence| presence.metric.value).collect()
    }

    /// Returns the presence of the second of two supplies, after a scrape that has the first and `others`.
    fn second_supply(others: &[Metric], scrape: &Scrape) -> Option<f64> {
        let supplies = ["/p/0", "/p/1"].map(|id| part("power_supply", id, "enabled"));
        let mut parts = KnownParts::default();
        assert_eq!(values(&mut parts, &supplies, &complete()), [Some(1.0); 2]);
        values(&mut parts, &[&supplies[..1], others].concat(), scrape)[1]
    }

    #[test]
    fn a_part_is_missing_only_if_the_scrape_would_have_shown_it() {
        let absent = [part("power_supply", "/p/1", "absent")];
        let timeout = Scrape { error: Some("deadline".into()), ..Scrape::default() };
        assert_eq!(second_supply(&absent, &timeout), Some(0.0));
        assert_eq!(second_supply(&[], &complete()), Some(0.0));
        assert_eq!(second_supply(&[], &partial("/drives/3")), Some(0.0));
        for scrape in [partial("/p/1"), partial("/p?$skip=1"), timeout] {
            assert_eq!(second_supply(&[], &scrape), None);
        }
        assert_eq!(second_supply(&[Metric::new("power_on", Some(0.0), "", [])], &complete()), None);
    }

    #[test]
    fn an_empty_slot_is_unknown_and_a_missing_part_stays_until_it_is_acknowledged() {
        let mut parts = KnownParts::default();
        let drive = |state| [part("drive", "d", state)];
        assert!(values(&mut parts, &drive("absent"), &complete()).is_empty());
        assert_eq!(values(&mut parts, &drive("enabled"), &complete()), [Some(1.0)]);
        assert!(parts.acknowledge("/d").is_empty());
        assert_eq!(values(&mut parts, &drive("absent"), &complete()), [Some(0.0)]);
        assert_eq!(values(&mut parts, &[], &Scrape::default()), [Some(0.0)]);
        assert_eq!(parts.acknowledge("/d"), ["/d"]);
        assert!(values(&mut parts, &drive("absent"), &complete()).is_empty());
    }
}
