//! The part of kube-enrich's state that log-parse reads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How a pod's annotations say that the lines of a container are parsed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerFormat {
    /// A rule as for `log-parse --rule`, or the name of a grok pattern.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parser: Option<String>,
    /// The pattern of the first line of an event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub multiline_start: Option<String>,
}

/// The formats of a pod by container name; `*` stands for all.
pub type PodFormats = BTreeMap<String, ContainerFormat>;
