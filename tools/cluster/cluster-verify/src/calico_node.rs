//! The fields of the calico-node daemon set that the checks read.

use kubernetes::DaemonSetStatus;
use serde::Deserialize;

/// The name of the daemon set, and of its main container.
pub(crate) const CALICO_NODE: &str = "calico-node";

#[derive(Debug, Deserialize)]
pub(crate) struct CalicoNode {
    /// Saved objects may lack it.
    pub(crate) spec: Option<Spec>,
    #[serde(default)]
    pub(crate) status: DaemonSetStatus,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Spec {
    template: PodTemplate,
}

#[derive(Debug, Deserialize)]
struct PodTemplate {
    spec: PodSpec,
}

#[derive(Debug, Deserialize)]
struct PodSpec {
    containers: Vec<Container>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Container {
    name: String,
    image: Option<String>,
    env: Option<Vec<EnvVar>>,
}

#[derive(Debug, Deserialize)]
struct EnvVar {
    name: String,
    /// `None` if it is empty, or comes from another object.
    value: Option<String>,
}

impl CalicoNode {
    pub(crate) fn main_container(&self) -> Option<&Container> {
        let containers = &self.spec.as_ref()?.template.spec.containers;
        containers.iter().find(|container| container.name == CALICO_NODE)
    }
}

impl Container {
    pub(crate) fn image_tag(&self) -> Option<&str> {
        let without_digest = self.image.as_deref()?.split('@').next()?;
        // The registry's port has a colon too.
        let last_segment = without_digest.rsplit('/').next()?;
        let (_, tag) = last_segment.split_once(':')?;
        Some(tag)
    }

    /// Returns the value of an environment variable. Of several with this name, the last one counts.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        let variable = self.env.as_ref()?.iter().rfind(|variable| variable.name == name)?;
        variable.value.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_spec_needs_its_containers() {
        let with_pod = |pod| CalicoNode::deserialize(json!({"spec": {"template": {"spec": pod}}}));

        assert!(with_pod(json!({"containers": [{"name": CALICO_NODE}]})).is_ok());
        assert!(with_pod(json!({})).is_err());
    }
}
