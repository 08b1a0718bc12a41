//! A parameter context on a server, and the groups that are bound to it.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::response::{ParameterContextComponent, ProcessGroupEntity};

/// A `NiFi` parameter context: a named set of parameters that process groups are bound to.
#[derive(Clone, Debug)]
pub struct ParameterContext {
    /// The context's UUID.
    pub id: String,
    /// The free-text description stored with the parameter context.
    pub description: String,
    /// The parameters by name.
    pub parameters: BTreeMap<String, Value>,
    bound_groups: Vec<ProcessGroupEntity>,
}

impl ParameterContext {
    pub(crate) fn new(id: String, component: ParameterContextComponent) -> Self {
        let mut parameters = BTreeMap::new();
        for entity in component.parameters.into_iter().flatten() {
            if let Some(name) = entity.parameter["name"].as_str() {
                parameters.insert(name.to_owned(), entity.parameter);
            }
        }

        Self {
            id,
            description: component.description.unwrap_or_default(),
            parameters,
            bound_groups: component.bound_process_groups.unwrap_or_default(),
        }
    }

    /// Returns the names of the bound groups, without `group` and the bound groups below it.
    pub fn bound_groups_outside(&self, group: Option<&str>) -> Vec<&str> {
        self.bound_groups
            .iter()
            .filter(|bound| group.is_none_or(|id| !self.is_inside(bound, id)))
            .map(|bound| bound.name().unwrap_or_default())
            .collect()
    }

    /// Whether `bound` is the group `id`, or is connected to it through its bound ancestors.
    fn is_inside(&self, bound: &ProcessGroupEntity, id: &str) -> bool {
        let ancestors = std::iter::successors(Some(bound), |child| self.bound_parent(child));
        // The limit ends the search if the parents should form a cycle.
        ancestors
            .take(self.bound_groups.len())
            .any(|ancestor| ancestor.id == id || ancestor.parent_id() == Some(id))
    }

    fn bound_parent(&self, child: &ProcessGroupEntity) -> Option<&ProcessGroupEntity> {
        let parent_id = child.parent_id()?;
        self.bound_groups.iter().find(|group| group.id == parent_id)
    }
}
