//! The metric of a chart, such as `count` or `sum(http.response.body.bytes)`.

use std::str::FromStr;

use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Measure {
    /// The number of events.
    Count,
    /// An aggregation of the values of a field, such as `sum`.
    Field { aggregation: &'static str, field: String },
}

/// The name of each aggregation in the document, and in Kibana.
const AGGREGATIONS: [(&str, &str); 5] =
    [("sum", "sum"), ("average", "avg"), ("min", "min"), ("max", "max"), ("unique", "cardinality")];

impl Measure {
    /// Renders the measure as the first aggregation of a chart.
    pub(crate) fn aggregation(&self) -> Value {
        let (kind, params) = match self {
            Self::Count => ("count", json!({})),
            Self::Field { aggregation, field } => (*aggregation, json!({"field": field})),
        };
        json!({"id": "1", "enabled": true, "type": kind, "schema": "metric", "params": params})
    }

    pub(crate) fn label(&self) -> String {
        match self {
            Self::Count => "Count".to_owned(),
            Self::Field { aggregation, field } => {
                let name = AGGREGATIONS
                    .iter()
                    .find(|(_, kibana_name)| kibana_name == aggregation)
                    .map_or(*aggregation, |(name, _)| name);
                format!("{name} of {field}")
            }
        }
    }
}

impl FromStr for Measure {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "count" {
            return Ok(Self::Count);
        }

        let parts = text.strip_suffix(')').and_then(|text| text.split_once('('));
        let measure = parts.and_then(|(function, field)| {
            let (_, aggregation) = AGGREGATIONS.iter().find(|(name, _)| *name == function.trim())?;
            Some(Self::Field { aggregation, field: field.trim().to_owned() })
        });

        measure
            .filter(|measure| !matches!(measure, Self::Field { field, .. } if field.is_empty()))
            .ok_or_else(|| {
                let choices = AGGREGATIONS.map(|(name, _)| format!("{name}(FIELD)")).join(", ");
                format!("`{text}` is not one of: count, {choices}")
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_field_aggregations_and_rejects_invalid_ones() {
        let average: Measure = "average(http.ms)".parse().unwrap();
        assert_eq!(average.aggregation()["type"], "avg");
        assert_eq!(average.label(), "average of http.ms");
        for invalid in ["", "sum", "sum()", "median(x)", "sum(x"] {
            assert!(invalid.parse::<Measure>().is_err(), "{invalid}");
        }
    }
}
