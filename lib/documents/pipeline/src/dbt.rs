//! The dbt project that runs on the copies in a warehouse.

use serde::Serialize;
use values::units::Span;
use yaml::Field;

use crate::engines::Unsupported;
use crate::model::{Pipeline, Sink, Warehouse};
use crate::{defaults, validators};

/// The pause between two builds of a service, unless the schedule has one.
const DEFAULT_INTERVAL: Span = Span::from_millis(300_000);

/// A dbt project, which is built after the copies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dbt {
    /// The folder with `dbt_project.yml`.
    pub project: String,
    /// The name of the warehouse; null if all have the same URL.
    pub warehouse: Option<String>,
    /// The schema of the models.
    #[serde(default = "crate::defaults::dbt_schema")]
    pub schema: String,
    /// The image of its pod, with dbt, the project and warehouse-load; null for that of the other steps.
    pub image: Option<String>,
}

pub(crate) fn decode(field: &Field) -> Option<Dbt> {
    let mut keys = field.mapping()?;
    let dbt = Dbt {
        project: keys.required("project", validators::file).unwrap_or_default(),
        warehouse: keys.optional("warehouse", validators::label),
        schema: keys.optional_or("schema", defaults::dbt_schema(), validators::name),
        image: keys.optional("image", validators::name),
    };
    keys.finish();
    Some(dbt)
}

impl Pipeline {
    /// Returns the steps that write to dbt's database; none if the document does not tell which that is.
    pub fn dbt_warehouses(&self) -> Vec<&Warehouse> {
        let mut warehouses: Vec<_> = self.warehouses().filter(|warehouse| !warehouse.is_redshift()).collect();
        if let Some(name) = self.dbt.as_ref().and_then(|dbt| dbt.warehouse.as_ref()) {
            let Some(named) = self.warehouse(name) else { return Vec::new() };
            warehouses.retain(|warehouse| warehouse.url == named.url);
            warehouses.sort_by_key(|warehouse| warehouse.name != named.name);
        }

        if warehouses.iter().any(|warehouse| warehouse.url != warehouses[0].url) {
            return Vec::new();
        }
        warehouses
    }

    /// Returns the topic with the outcome of each build.
    pub fn dbt_topic(&self) -> String {
        format!("{}.dbt.builds", self.name)
    }

    /// Returns the pause between two builds of a service.
    pub fn dbt_interval(&self) -> Span {
        self.schedule.as_ref().and_then(|schedule| schedule.every).unwrap_or(DEFAULT_INTERVAL)
    }

    /// Returns the sinks that are warehouses.
    pub fn warehouses(&self) -> impl Iterator<Item = &Warehouse> {
        self.sinks.iter().filter_map(|sink| match sink {
            Sink::Warehouse(warehouse) => Some(warehouse),
            _ => None,
        })
    }

    /// Finds a warehouse by its name.
    pub fn warehouse(&self, name: &str) -> Option<&Warehouse> {
        self.warehouses().find(|warehouse| warehouse.name == name)
    }

    pub(crate) fn dbt_problems(&self) -> Vec<Unsupported> {
        let Some(dbt) = &self.dbt else { return Vec::new() };
        let mut problems = Vec::new();
        if self.kafka.is_none() {
            problems.push(("kafka".to_owned(), "missing: dbt's outcome goes to a topic".to_owned()));
        }
        if self.dbt_warehouses().is_empty() {
            let reason = match &dbt.warehouse {
                Some(name) => format!("no warehouse `{name}` in PostgreSQL"),
                None => "missing: the pipeline does not have exactly one warehouse in PostgreSQL".to_owned(),
            };
            problems.push(("dbt.warehouse".to_owned(), reason));
        }

        problems
    }
}
