//! The steps that apply cleaning rules between two topics.

use serde::Serialize;
use yaml::Field;

use crate::clean::{self, Rule};
use crate::engines::{Unsupported, applicable};
use crate::model::{Pipeline, ValueFormat};
use crate::validators;

/// A step that cleans the rows of a topic, and writes them to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Transform {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The input topic.
    pub from: String,
    /// The cleaning rules, applied to each row in order.
    pub clean: Vec<Rule>,
    /// The output topic.
    pub to: String,
}

pub(crate) fn decode(field: &Field) -> Transform {
    let Some(mut keys) = field.mapping() else { return Transform::default() };
    let transform = Transform {
        name: keys.required("name", validators::label).unwrap_or_default(),
        from: keys.required("from", validators::topic).unwrap_or_default(),
        clean: keys.required("clean", |f| f.list(clean::decode::rule)).unwrap_or_default(),
        to: keys.required("to", validators::topic).unwrap_or_default(),
    };
    keys.finish();
    transform
}

impl Pipeline {
    pub(crate) fn transform_problems(&self, index: usize, step: &Transform) -> Vec<Unsupported> {
        let (Some(from), Some(to)) = (self.topics.get(&step.from), self.topics.get(&step.to)) else {
            return Vec::new();
        };

        let path = |key: &str| format!("transforms[{index}].{key}");
        applicable([
            (from.format != ValueFormat::Json, path("from"), "a transform reads only JSON"),
            (to.format != ValueFormat::Json, path("to"), "a transform writes only JSON"),
            (
                to.partitions != from.partitions,
                path("to"),
                "rows keep their partition, so both topics need the same `partitions`",
            ),
            (
                !to.key.is_empty() && to.key != from.key,
                path("to"),
                "rows keep their partition, so this topic cannot have another `key`",
            ),
        ])
    }
}
