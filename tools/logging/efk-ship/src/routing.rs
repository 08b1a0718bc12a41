//! Chooses the index of an event from its fields.

use ndjson::{FieldSelector, Value};

/// The size limit for the value of one field in a name. A whole name may have 255 bytes.
const MAX_VALUE_BYTES: usize = 100;

/// The name of an index with placeholders, such as `logs-{kubernetes.namespace}-default`.
#[derive(Debug)]
pub(crate) struct IndexTemplate {
    placeholders: Vec<Placeholder>,
    /// The text after the last placeholder.
    suffix: String,
    selector: FieldSelector,
}

#[derive(Debug)]
struct Placeholder {
    /// The text before it.
    prefix: String,
    /// The places where the field may be, since a dot may be part of a key or separate two keys.
    slots: Vec<usize>,
    default: String,
}

impl IndexTemplate {
    /// Returns `None` for a name without placeholders. In `<logs-{now/d}>` the braces are the server's date math.
    pub(crate) fn parse(name: &str) -> Result<Option<Self>, String> {
        if !name.contains(['{', '}']) || name.starts_with('<') {
            return Ok(None);
        }

        let mut selector = FieldSelector::new();
        let mut placeholders = Vec::new();
        let mut rest = name;
        let literal = |text: &str| match text.chars().find(|c| !is_allowed(*c)) {
            Some(c) => Err(format!("the name of an index cannot have `{c}`")),
            None => Ok(text.to_owned()),
        };

        while let Some((prefix, after)) = rest.split_once('{') {
            let (placeholder, after) = after.split_once('}').ok_or("a } is missing")?;
            let (field, default) = placeholder.split_once(':').unwrap_or((placeholder, "unknown"));
            let pointer = |key: &str| format!("/{}", key.replace('~', "~0").replace('/', "~1"));
            let splits =
                field.match_indices('.').map(|(dot, _)| pointer(&field[..dot]) + &pointer(&field[dot + 1..]));
            let paths = [pointer(field), field.split('.').map(pointer).collect()].into_iter().chain(splits);
            let slots = paths.map(|path| selector.select(&path)).collect::<Result<_, _>>();
            let slots = slots.ok().filter(|_| !field.is_empty()).ok_or("a placeholder names no field")?;
            placeholders.push(Placeholder { prefix: literal(prefix)?, slots, default: literal(default)? });
            rest = after;
        }

        if placeholders.first().is_some_and(|first| first.prefix.is_empty()) {
            return Err("it must start with fixed text, or an event could choose any index".to_owned());
        }
        Ok(Some(Self { placeholders, suffix: literal(rest)?, selector }))
    }

    pub(crate) fn index_of(&self, event: &[u8]) -> String {
        let mut values = self.selector.empty_slots();
        let is_json = self.selector.extract(event, &mut values).is_ok();
        let mut name = String::new();
        for Placeholder { prefix, slots, default } in &self.placeholders {
            let value = slots.iter().filter(|_| is_json).find_map(|slot| match values[*slot] {
                Value::Text(text) => Some(text.decode().to_lowercase()).filter(|text| !text.is_empty()),
                Value::Number(number) => Some(number.to_owned()),
                Value::Bool(flag) => Some(flag.to_string()),
                _ => None,
            });
            let value = value.as_ref().unwrap_or(default);
            name.push_str(prefix);
            let characters = value[..value.floor_char_boundary(MAX_VALUE_BYTES)].chars();
            name.extend(characters.map(|c| if is_allowed(c) { c } else { '_' }));
        }

        name + &self.suffix
    }
}

fn is_allowed(c: char) -> bool {
    c.is_alphanumeric() && !c.is_uppercase() || "._-".contains(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_in_any_nesting_and_made_a_valid_name() {
        let template = IndexTemplate::parse("logs-{kubernetes.labels.team:none}-default").unwrap().unwrap();
        for (event, team) in [
            (r#"{"kubernetes.labels":{"team":"pay"}}"#, "pay"),
            (r#"{"kubernetes":{"labels":{"team":"Pay \"EU\",*"}}}"#, "pay__eu___"),
            (r#"{"kubernetes.labels.team":7}"#, "7"),
            (r#"{"kubernetes.labels":{"team":""}}"#, "none"),
            ("{", "none"),
        ] {
            assert_eq!(template.index_of(event.as_bytes()), format!("logs-{team}-default"));
        }
    }

    #[test]
    fn refuses_unusable_templates_and_leaves_date_math_to_the_server() {
        for name in ["{a}", "logs-{a", "logs-a}", "logs-{}", "Logs-{a}", "logs-{a:B}"] {
            assert!(IndexTemplate::parse(name).is_err(), "{name}");
        }
        assert!(IndexTemplate::parse("<logs-{now/d}>").unwrap().is_none());
    }
}
