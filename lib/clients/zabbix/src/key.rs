//! Builds item keys with exactly the quoting that Zabbix uses, because Zabbix compares keys as strings.

use std::str::FromStr;

/// Formats a key parameter, quoted only where Zabbix would quote it. Returns `None` if it needs quotes and
/// ends in a backslash, which a key cannot represent.
pub fn quote_parameter(text: &str) -> Option<String> {
    if text.starts_with(['"', ' ', '[']) || text.contains([',', ']']) {
        quoted(text)
    } else {
        Some(text.to_owned())
    }
}

fn quoted(text: &str) -> Option<String> {
    if text.ends_with('\\') {
        return None;
    }
    Some(format!("\"{}\"", text.replace('"', "\\\"")))
}

/// A text template whose `{name}` placeholders stand for fields of a record. `{{name}}` is the text `{name}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Vec<Segment>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Text(String),
    Field(String),
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut segments = Vec::new();
        let mut unparsed_text = text;
        while let Some((before, after)) = unparsed_text.split_once('{') {
            segments.push(Segment::Text(before.to_owned()));
            let (name, rest) = after.split_once('}').ok_or_else(|| format!("`{text}` lacks a `}}`"))?;
            let escaped =
                name.strip_prefix('{').zip(rest.strip_prefix('}')).filter(|(name, _)| is_placeholder(name));
            let (segment, rest) = match escaped {
                Some((name, rest)) => (Segment::Text(format!("{{{name}}}")), rest),
                None if is_placeholder(name) => (Segment::Field(name.to_owned()), rest),
                None => (Segment::Text("{".to_owned()), after),
            };
            segments.push(segment);
            unparsed_text = rest;
        }

        segments.push(Segment::Text(unparsed_text.to_owned()));
        segments.retain(|segment| *segment != Segment::Text(String::new()));
        Ok(Self(segments))
    }
}

/// Whether text in braces names a field. Zabbix's macros, JSON and the `{12}` of a regular expression do not.
fn is_placeholder(name: &str) -> bool {
    !name.starts_with(['$', '#', '{', '"', '?']) && !name.chars().all(|c| c.is_ascii_digit() || c == ',')
}

impl Template {
    /// Returns the names of the placeholders.
    pub fn fields(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|segment| match segment {
            Segment::Field(name) => Some(name.as_str()),
            Segment::Text(_) => None,
        })
    }

    /// Replaces each placeholder with the value that `field` returns for its name.
    pub fn render(&self, field: impl Fn(&str) -> String) -> String {
        let segments = self.0.iter().map(|segment| match segment {
            Segment::Text(text) => text.clone(),
            Segment::Field(name) => field(name),
        });
        segments.collect()
    }
}

/// A template for item keys, such as `bareplane[{metric},{id}]`. As in Zabbix, a parameter that is quoted in
/// the template is always quoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyTemplate {
    name: Template,
    /// Each parameter's template, and whether it is always quoted.
    parameters: Vec<(Template, bool)>,
}

impl FromStr for KeyTemplate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, rest)) = text.split_once('[') else {
            return Ok(Self { name: text.parse()?, parameters: Vec::new() });
        };
        let parameter_list =
            rest.strip_suffix(']').ok_or_else(|| format!("`{text}` lacks a `]` at its end"))?;
        let parameters = parameter_list.split(',').map(|parameter| {
            let in_quotes = parameter.strip_circumfix('"', '"');
            Ok((in_quotes.unwrap_or(parameter).parse()?, in_quotes.is_some()))
        });
        let parameters = parameters.collect::<Result<_, String>>()?;
        Ok(Self { name: name.parse()?, parameters })
    }
}

impl KeyTemplate {
    /// Builds a record's key. `field` returns the value of the record's field with a given name.
    ///
    /// # Errors
    /// Fails if the key name or a parameter cannot be represented.
    pub fn render(&self, field: impl Fn(&str) -> String) -> Result<String, String> {
        let mut item_key = self.name.render(&field);
        if item_key.is_empty() || !item_key.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c)) {
            return Err(format!(
                "`{item_key}` is not a valid key name: use letters, digits, `_`, `-` and `.`"
            ));
        }

        for (index, (template, in_quotes)) in self.parameters.iter().enumerate() {
            let parameter_text = template.render(&field);
            item_key.push(if index == 0 { '[' } else { ',' });
            let parameter =
                if *in_quotes { quoted(&parameter_text) } else { quote_parameter(&parameter_text) };
            item_key += &parameter.ok_or_else(|| {
                format!("`{parameter_text}` cannot be part of a key: it needs quotes and ends in a backslash")
            })?;
        }

        if !self.parameters.is_empty() {
            item_key.push(']');
        }
        Ok(item_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn braces_that_name_no_field_stay_text() {
        for (text, expected) in [
            ("[a-z]{12}-{rack}", "[a-z]{12}-7"),
            ("{{HOST.NAME}} {$A} {#B}", "{HOST.NAME} {$A} {#B}"),
            (r#"{"a":{"b":{rack}}}"#, r#"{"a":{"b":7}}"#),
        ] {
            assert_eq!(text.parse::<Template>().unwrap().render(|_| "7".to_owned()), expected);
        }
    }

    #[test]
    fn quotes_parameters_only_where_zabbix_does() {
        for (text, key) in [
            ("/redfish/v1/Chassis/1#/Fans/0", "/redfish/v1/Chassis/1#/Fans/0"),
            ("Lüfter 1", "Lüfter 1"),
            ("say \"hi\"", "say \"hi\""),
            ("a[1", "a[1"),
            ("", ""),
            ("a,b", "\"a,b\""),
            ("a]", "\"a]\""),
            (" a", "\" a\""),
            ("\"a\"", "\"\\\"a\\\"\""),
            ("[a", "\"[a\""),
            ("C:\\", "C:\\"),
        ] {
            assert_eq!(quote_parameter(text).as_deref(), Some(key));
        }

        assert_eq!(quote_parameter("a,\\"), None);
    }

    #[test]
    fn keeps_zabbix_macros_as_text() {
        let template: Template = "{$BMC}/{rack}".parse().unwrap();
        assert_eq!(template.fields().collect::<Vec<_>>(), ["rack"]);
        assert_eq!(template.render(|_| "r7".to_owned()), "{$BMC}/r7");
    }

    #[test]
    fn quotes_a_parameter_after_substitution() {
        let key_template: KeyTemplate = "a.{x}[p-{y},{z}]".parse().unwrap();
        let field = |name: &str| if name == "y" { "1,2".to_owned() } else { name.to_owned() };
        assert_eq!(key_template.render(field).unwrap(), "a.x[\"p-1,2\",z]");
        assert!(key_template.render(|_| "ä".to_owned()).is_err(), "a key name must be ASCII");
        let key_template: KeyTemplate = "a[\"{x}\",b]".parse().unwrap();
        assert_eq!(key_template.render(field).unwrap(), "a[\"x\",b]", "quotes in the template are kept");
        assert!("a[{b]".parse::<KeyTemplate>().is_err() && "a[b".parse::<KeyTemplate>().is_err());
    }
}
