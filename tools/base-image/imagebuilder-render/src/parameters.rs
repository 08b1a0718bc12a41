//! Parses the parameters of a component, and checks them against those that its document declares.

use std::collections::BTreeMap;

use serde_json::Value;
use yaml::Field;

/// The values of a component's parameters, by name.
pub(crate) type Parameters = BTreeMap<String, String>;

pub(crate) fn parse(field: &Field) -> Option<Parameters> {
    let entries = field.entries()?.into_iter();
    Some(entries.filter_map(|(name, field)| Some((name.to_owned(), field.scalar_text()?))).collect())
}

/// Returns why Image Builder would reject the parameters for a component document. A document that cannot be
/// parsed here is left for AWS to judge.
pub(crate) fn mismatch(parameters: &Parameters, component_document: &str) -> Option<String> {
    let document = yaml::parse(component_document).ok()?.value.to_json();
    let declarations = document["parameters"].as_array().into_iter().flatten();
    let declared: BTreeMap<_, _> = declarations.filter_map(Value::as_object).flatten().collect();
    if let Some(name) = parameters.keys().find(|name| !declared.contains_key(name)) {
        return Some(format!("its document has no parameter {name}"));
    }
    let mut required = declared.iter().filter(|(_, declaration)| declaration.get("default").is_none());
    let (name, _) = required.find(|(name, _)| !parameters.contains_key(**name))?;
    Some(format!("its parameter {name} has no default: set it in `parameters`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_declared_parameters_are_allowed_and_those_without_a_default_are_required() {
        let document = "parameters:\n- Version: {type: string}\n- Channel: {type: string, default: stable}\n";
        let check = |names: &[&str]| {
            mismatch(&names.iter().map(|name| ((*name).to_owned(), "1".to_owned())).collect(), document)
        };
        assert_eq!((check(&["Version"]), check(&["Version", "Channel"])), (None, None));
        assert!(check(&["Channel"]).unwrap().contains("Version has no default"));
        assert!(check(&["Version", "channel"]).unwrap().contains("no parameter channel"));
    }
}
