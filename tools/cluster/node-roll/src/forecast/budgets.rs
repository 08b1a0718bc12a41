//! Finds the disruption budgets of a pod without trying all of its namespace.

use std::collections::HashMap;

use kubernetes::{DisruptionBudget, Pod};

/// A namespace, and the label that a budget requires, if there is one.
type Scope<'a> = (&'a str, Option<(&'a str, &'a str)>);

pub(super) struct Budgets<'a> {
    all: &'a [DisruptionBudget],
    positions: HashMap<Scope<'a>, Vec<usize>>,
    /// The number of unfinished pods that each budget covers.
    pod_counts: Vec<usize>,
}

impl<'a> Budgets<'a> {
    pub(super) fn new(budgets: &'a [DisruptionBudget], pods: &[Pod]) -> Self {
        let mut positions: HashMap<_, Vec<_>> = HashMap::new();
        for (position, budget) in budgets.iter().enumerate() {
            let scope = (budget.metadata.namespace.as_str(), budget.required_label());
            positions.entry(scope).or_default().push(position);
        }

        let mut index = Self { all: budgets, positions, pod_counts: vec![0; budgets.len()] };
        for pod in pods.iter().filter(|pod| !pod.is_finished()) {
            for position in index.positions_covering(pod) {
                index.pod_counts[position] += 1;
            }
        }
        index
    }

    /// Returns the budgets that cover a pod, in the API's order, each with the number of its unfinished pods.
    pub(super) fn covering(&self, pod: &Pod) -> Vec<(&'a DisruptionBudget, usize)> {
        let positions = self.positions_covering(pod).into_iter();
        positions.map(|position| (&self.all[position], self.pod_counts[position])).collect()
    }

    fn positions_covering(&self, pod: &Pod) -> Vec<usize> {
        let namespace = pod.metadata.namespace.as_str();
        let labels = pod.metadata.labels.iter().map(|(key, value)| Some((key.as_str(), value.as_str())));
        let candidates = labels.chain([None]).filter_map(|label| self.positions.get(&(namespace, label)));

        let mut positions: Vec<usize> = candidates.flatten().copied().collect();
        positions.retain(|position| self.all[*position].covers(&pod.metadata));
        positions.sort_unstable();
        positions
    }
}
