//! Tracks which topics and settings belong to which pipeline.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::plan::{TopicChange, TopicSpec, TopicState};

/// A pipeline's claim on a topic. An empty claim records only that the pipeline uses the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// Whether this pipeline created the topic.
    #[serde(rename = "made")]
    pub(crate) is_creator: bool,
    /// The settings that this pipeline has set.
    pub(crate) config: BTreeSet<String>,
    /// The topic's ID; unknown until it is created, and in the ledgers of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
}

/// The topics and settings that one pipeline owns or uses, keyed by topic name.
pub(crate) type Claims = BTreeMap<String, Claim>;

impl Claim {
    /// Whether the claim is about this topic, and not about a deleted one of the same name.
    pub(crate) fn is_for(&self, topic: &TopicState) -> bool {
        self.id.is_none() || topic.id.is_none() || self.id == topic.id
    }

    /// Merges a later ownership claim on the same topic into this one, and takes its topic ID.
    pub(crate) fn merge(&mut self, later: &Self) {
        self.is_creator |= later.is_creator;
        self.config.extend(later.config.iter().cloned());
        self.id.clone_from(&later.id);
    }
}

/// Adds the claims of changes that may or may not have been made: those before, and those after.
pub(crate) fn add_pending(claims: &mut Claims, changes: &[TopicChange]) {
    for change in changes {
        for claim in change.owned_before.iter().chain(&change.owned_after) {
            claims.entry(change.topic.clone()).or_default().merge(claim);
        }
    }
}

/// Returns the claims that still hold for the current topics and settings.
pub(crate) fn retain_valid(
    claims: &Claims,
    topics: &BTreeMap<String, TopicState>,
    desired: &BTreeMap<String, TopicSpec>,
) -> Claims {
    let valid_claims = claims.iter().filter_map(|(name, claim)| {
        let topic = topics.get(name).filter(|topic| claim.is_for(topic))?;
        let config = claim.config.iter().filter(|setting| topic.spec.config.contains_key(*setting));
        let claim =
            Claim { is_creator: claim.is_creator, config: config.cloned().collect(), id: topic.id.clone() };
        if claim.is_creator || !claim.config.is_empty() || desired.contains_key(name) {
            Some((name.clone(), claim))
        } else {
            None
        }
    });
    valid_claims.collect()
}

/// Returns the other pipeline that a change would harm and the reason, given the other pipelines' ownership
/// claims on the topic.
pub(crate) fn find_conflict(
    change: &TopicChange,
    other_claims: &BTreeMap<String, Claim>,
) -> Option<(String, String)> {
    let before = change.before.as_ref()?;
    let own_claim = change.owned_before.clone().unwrap_or_default();
    other_claims.iter().find_map(|(pipeline, other_claim)| {
        let Some(after) = &change.after else {
            return Some((pipeline.clone(), format!("pipeline {pipeline} uses it")));
        };

        let is_foreign = |setting: &String| {
            !own_claim.is_creator
                && (other_claim.config.contains(setting)
                    || other_claim.is_creator && !own_claim.config.contains(setting))
        };

        let partition_conflict = if other_claim.is_creator && after.partitions != before.partitions {
            Some("partitions".to_owned())
        } else {
            None
        };
        let setting =
            partition_conflict.or_else(|| change.changed_settings().into_keys().find(is_foreign))?;
        Some((pipeline.clone(), format!("pipeline {pipeline} manages its {setting}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(id: &str, settings: &[&str]) -> TopicState {
        let config = settings.iter().map(|name| ((*name).to_owned(), "1".to_owned())).collect();
        TopicState {
            spec: TopicSpec { partitions: 1, replicas: 1, config },
            id: Some(id.to_owned()),
            ..TopicState::default()
        }
    }

    #[test]
    fn drops_stale_claims_and_fills_in_missing_topic_ids() {
        let claim = |id: Option<&str>, settings: &[&str]| Claim {
            is_creator: true,
            config: settings.iter().map(|name| (*name).to_owned()).collect(),
            id: id.map(str::to_owned),
        };
        let claims = [
            ("old", claim(None, &["a", "b"])),
            ("recreated", claim(Some("1"), &[])),
            ("gone", claim(None, &[])),
        ];

        let claims = claims.map(|(name, claim)| (name.to_owned(), claim)).into();
        let topics =
            [("old".to_owned(), topic("7", &["a"])), ("recreated".to_owned(), topic("2", &[]))].into();
        assert_eq!(
            retain_valid(&claims, &topics, &BTreeMap::new()),
            [("old".to_owned(), claim(Some("7"), &["a"]))].into()
        );
    }
}
