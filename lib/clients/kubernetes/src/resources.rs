//! The processor time and memory that pods request and that nodes offer.

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::objects::PodSpec;

/// An amount of any resource, such as `500m` or `2Gi`.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, Deserialize)]
pub struct Quantity(#[serde(deserialize_with = "deserialize_quantity")] pub f64);

/// An amount of both resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// Cores.
    #[serde(deserialize_with = "deserialize_quantity")]
    pub cpu: f64,
    /// Bytes.
    #[serde(deserialize_with = "deserialize_quantity")]
    pub memory: f64,
}

/// The `resources` of a container or a pod. Limits are not read.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ResourceRequirements {
    #[serde(deserialize_with = "crate::objects::null_as_default")]
    requests: Resources,
}

impl Resources {
    /// Applies `operation` to each resource.
    #[must_use]
    pub fn combine(self, other: Self, operation: fn(f64, f64) -> f64) -> Self {
        Self { cpu: operation(self.cpu, other.cpu), memory: operation(self.memory, other.memory) }
    }
}

impl PodSpec {
    /// Returns what the scheduler reserves: init containers run one at a time, and sidecars beside all that follow.
    pub fn requests(&self) -> Resources {
        let mut running = Resources::default();
        let mut peak = self.resources.requests;
        let init =
            self.init_containers.iter().map(|container| (container, container.restart_policy.is_some()));
        for (container, keeps_running) in
            init.chain(self.containers.iter().map(|container| (container, true)))
        {
            let total = running.combine(container.resources.requests, |left, right| left + right);
            peak = peak.combine(total, f64::max);
            if keeps_running {
                running = total;
            }
        }

        peak
    }
}

/// The API server validates quantities, so anything else counts as zero.
fn deserialize_quantity<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let Some(text) = value.as_str() else { return Ok(value.as_f64().unwrap_or_default()) };
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].iter().zip((1..).map(|power| 1024_f64.powi(power)));
    let decimal = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"]
        .iter()
        .zip((-3..).map(|power| 1000_f64.powi(power)));
    let scaled =
        |(suffix, factor): (&&str, f64)| Some(text.strip_suffix(suffix)?.parse::<f64>().ok()? * factor);
    Ok(binary.chain(decimal).find_map(scaled).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_init_container_counts_only_beside_the_sidecars_before_it() {
        let requests = |cpu: &str, memory: &str| json!({"requests": {"cpu": cpu, "memory": memory}});
        let pod = PodSpec::deserialize(json!({
            "initContainers": [{"restartPolicy": "Always", "resources": requests("250m", "1Ki")}, {"resources": requests("2", "1e3")}],
            "containers": [{"resources": requests("0.5", "2k")}, {"resources": {}}]}));
        assert_eq!(pod.unwrap().requests(), Resources { cpu: 2.25, memory: 3024.0 });
    }
}
