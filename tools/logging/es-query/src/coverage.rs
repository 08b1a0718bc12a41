//! Tells whether a response covers all data. A server responds with 200 even if some shards did not.

use serde::Deserialize;

/// The parts of a response to a search or a count that say what was searched.
#[derive(Debug, Deserialize)]
pub(crate) struct Coverage {
    #[serde(default)]
    timed_out: bool,
    #[serde(rename = "_shards")]
    shards: Shards,
    #[serde(rename = "_clusters", default)]
    clusters: Clusters,
}

#[derive(Debug, Deserialize)]
struct Shards {
    total: u64,
    /// Includes the shards that were skipped because they cannot match.
    successful: u64,
    failed: u64,
    #[serde(default)]
    failures: Vec<ShardFailure>,
}

#[derive(Debug, Deserialize)]
struct ShardFailure {
    /// Absent or null if the failure belongs to no index, like that of an expired scroll.
    index: Option<String>,
    reason: Option<Cause>,
}

#[derive(Debug, Deserialize)]
struct Cause {
    #[serde(rename = "type")]
    kind: Option<String>,
    reason: Option<String>,
}

impl ShardFailure {
    /// Returns the index, the type and the reason, as far as they are known, each after a colon.
    fn details(&self) -> String {
        let mut details = vec![&self.index];
        if let Some(cause) = &self.reason {
            details.extend([&cause.kind, &cause.reason]);
        }
        details.into_iter().flatten().map(|detail| format!(": {detail}")).collect()
    }
}

/// The remote clusters of a cross-cluster search.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Clusters {
    skipped: u64,
    partial: u64,
    failed: u64,
}

impl Coverage {
    /// Describes what the response leaves out, if anything.
    pub(crate) fn gap(&self) -> Option<String> {
        let Shards { total, successful, failed, failures } = &self.shards;
        let missing_shards = (*failed).max(total.saturating_sub(*successful));
        let missing_clusters = self.clusters.skipped + self.clusters.partial + self.clusters.failed;

        if missing_shards > 0 {
            let cause = failures.first().map_or_default(ShardFailure::details);
            Some(format!("{missing_shards} of {total} shards did not respond{cause}"))
        } else if missing_clusters > 0 {
            Some(format!("{missing_clusters} remote clusters did not respond in full"))
        } else if self.timed_out {
            Some("the search timed out on the server".to_owned())
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_missing_part_is_a_gap() {
        let gap = |json| serde_json::from_str::<Coverage>(json).unwrap().gap();
        assert_eq!(gap(r#"{"_shards":{"total":3,"successful":3,"skipped":2,"failed":0}}"#), None);
        assert_eq!(
            gap(
                r#"{"_shards":{"total":2,"successful":1,"failed":1,"failures":[{"index":"a","reason":{"type":"t"}}]}}"#
            ),
            Some("1 of 2 shards did not respond: a: t".to_owned())
        );

        for json in [
            r#"{"_shards":{"total":2,"successful":1,"failed":0}}"#,
            r#"{"_clusters":{"skipped":1},"_shards":{"total":1,"successful":1,"failed":0}}"#,
            r#"{"timed_out":true,"_shards":{"total":1,"successful":1,"failed":0}}"#,
        ] {
            assert!(gap(json).is_some(), "{json}");
        }
        assert!(serde_json::from_str::<Coverage>("{}").is_err());
    }
}
