//! Tells a topic from an earlier one of the same name. An offset is valid only in the topic that gave it out.

use serde::{Deserialize, Serialize};

/// The IDs of a topic and of its cluster. Readers store them with their offsets, so this is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicIdentity {
    /// The topic's ID (KIP-516); `None` from brokers older than 2.8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// The cluster's ID; `None` if the brokers report none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
}

impl TopicIdentity {
    /// Whether `stored` is known to be another topic. Without topic IDs, only another cluster shows that.
    pub fn differs_from(&self, stored: &Self) -> bool {
        are_different(self.topic_id.as_ref(), stored.topic_id.as_ref())
            .or_else(|| self.is_other_cluster(stored))
            .unwrap_or(false)
    }

    /// Whether a group's offset that was committed with `stored` belongs to a deleted topic.
    ///
    /// A group's offsets are kept in the cluster of its topics. An offset that names another cluster was
    /// therefore translated by a replicator, such as `MirrorMaker`, and is valid.
    pub fn replaces(&self, stored: &Self) -> bool {
        self.is_other_cluster(stored) != Some(true) && self.differs_from(stored)
    }

    /// Returns the identity as the metadata of a committed offset.
    pub fn to_metadata(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Parses the metadata of a committed offset. That of other consumers gives an unknown identity.
    pub fn from_metadata(metadata: &str) -> Self {
        serde_json::from_str(metadata).unwrap_or_default()
    }

    fn is_other_cluster(&self, stored: &Self) -> Option<bool> {
        are_different(self.cluster_id.as_ref(), stored.cluster_id.as_ref())
    }
}

/// Compares two IDs; `None` if one is unknown.
fn are_different(left: Option<&String>, right: Option<&String>) -> Option<bool> {
    Some(left? != right?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(topic_id: Option<&str>, cluster_id: &str) -> TopicIdentity {
        TopicIdentity { topic_id: topic_id.map(str::to_owned), cluster_id: Some(cluster_id.to_owned()) }
    }

    #[test]
    fn topic_ids_decide_and_cluster_ids_stand_in_for_them() {
        assert!(identity(Some("2"), "a").differs_from(&identity(Some("1"), "a")));
        assert!(identity(None, "b").differs_from(&identity(None, "a")));
        assert!(!identity(Some("1"), "a").differs_from(&identity(None, "a")), "upgraded brokers");
        assert!(!identity(Some("1"), "a").differs_from(&TopicIdentity::default()), "an earlier release");
    }

    #[test]
    fn offsets_translated_from_another_cluster_stay_valid() {
        let stored = TopicIdentity::from_metadata(&identity(Some("1"), "a").to_metadata());
        assert!(identity(Some("2"), "a").replaces(&stored));
        assert!(!identity(Some("2"), "b").replaces(&stored));
        assert!(!identity(Some("2"), "a").replaces(&TopicIdentity::from_metadata("AgAAAYx")));
    }
}
