//! Which topics and settings belong to a pipeline.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::plan::{Found, Move, Shape};

/// A pipeline's claim on a topic. One that claims nothing says that the pipeline uses the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owned {
    /// Whether this pipeline created it.
    pub(crate) made: bool,
    /// The settings that this pipeline has set.
    pub(crate) config: BTreeSet<String>,
    /// The topic's ID; unknown until it is created, and in the ledgers of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
}

/// A pipeline's claims, by topic.
pub(crate) type Claims = BTreeMap<String, Owned>;

impl Owned {
    /// Whether the claim is about this topic, and not about a deleted one of the same name.
    pub(crate) fn is_for(&self, topic: &Found) -> bool {
        self.id.is_none() || topic.id.is_none() || self.id == topic.id
    }

    /// Adds a later claim.
    pub(crate) fn add(&mut self, later: &Self) {
        self.made |= later.made;
        self.config.extend(later.config.iter().cloned());
        self.id.clone_from(&later.id);
    }
}

/// Adds the claims of changes that may or may not have been made: those before, and those after.
pub(crate) fn add_pending(claims: &mut Claims, moves: &[Move]) {
    for update in moves {
        for owned in update.owned_before.iter().chain(&update.owned_after) {
            claims.entry(update.topic.clone()).or_default().add(owned);
        }
    }
}

/// Returns the claims that hold for the topics as they are.
pub(crate) fn settle(
    claims: &Claims,
    found: &BTreeMap<String, Found>,
    wanted: &BTreeMap<String, Shape>,
) -> Claims {
    let settled = claims.iter().filter_map(|(name, owned)| {
        let topic = found.get(name).filter(|topic| owned.is_for(topic))?;
        let config = owned.config.iter().filter(|setting| topic.shape.config.contains_key(*setting));
        let owned = Owned { made: owned.made, config: config.cloned().collect(), id: topic.id.clone() };
        (owned.made || !owned.config.is_empty() || wanted.contains_key(name)).then(|| (name.clone(), owned))
    });
    settled.collect()
}

/// Returns why a change would harm another pipeline, given the claims of the others on its topic.
pub(crate) fn conflict(update: &Move, others: &BTreeMap<String, Owned>) -> Option<(String, String)> {
    let (before, ours) = (update.before.as_ref()?, update.owned_before.clone().unwrap_or_default());
    others.iter().find_map(|(pipeline, theirs)| {
        let Some(after) = &update.after else {
            return Some((pipeline.clone(), format!("pipeline {pipeline} uses it")));
        };
        let is_theirs = |setting: &String| {
            !ours.made && (theirs.config.contains(setting) || theirs.made && !ours.config.contains(setting))
        };
        let grows = (theirs.made && after.partitions != before.partitions).then(|| "partitions".to_owned());
        let setting = grows.or_else(|| update.settings().into_keys().find(is_theirs))?;
        Some((pipeline.clone(), format!("pipeline {pipeline} manages its {setting}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(id: &str, settings: &[&str]) -> Found {
        let config = settings.iter().map(|name| ((*name).to_owned(), "1".to_owned())).collect();
        Found {
            shape: Shape { partitions: 1, replicas: 1, config },
            id: Some(id.to_owned()),
            ..Found::default()
        }
    }

    #[test]
    fn claims_end_with_their_topic_or_setting_and_those_of_earlier_releases_get_an_id() {
        let claim = |id: Option<&str>, settings: &[&str]| Owned {
            made: true,
            config: settings.iter().map(|name| (*name).to_owned()).collect(),
            id: id.map(str::to_owned),
        };
        let claims = [
            ("old", claim(None, &["a", "b"])),
            ("recreated", claim(Some("1"), &[])),
            ("gone", claim(None, &[])),
        ];
        let claims = claims.map(|(name, claim)| (name.to_owned(), claim)).into();
        let found =
            [("old".to_owned(), topic("7", &["a"])), ("recreated".to_owned(), topic("2", &[]))].into();
        assert_eq!(
            settle(&claims, &found, &BTreeMap::new()),
            [("old".to_owned(), claim(Some("7"), &["a"]))].into()
        );
    }
}
