//! Gives a row the same hash and key, in whichever notation a database or a lake returns it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use message::change::json_text;
use ndjson::Value;
use streaming_records::SourceColumns;
use values::{number, time};

const NULL: &str = "null";
/// JSON that is nested deeper is compared as text.
const MAX_DEPTH: usize = 100;

/// Computes the hash and the key of the rows of one table.
pub struct Digester<'a> {
    /// The index of each column, and the type of its values or of their elements.
    columns: HashMap<String, (usize, &'a str)>,
    column_count: usize,
    key: Vec<&'a String>,
}

impl<'a> Digester<'a> {
    /// Creates it for a table with these columns. A warehouse's names for them count too.
    pub fn new(source: &'a SourceColumns) -> Self {
        let columns = source.columns.iter().enumerate().flat_map(|(index, (name, column_type))| {
            let element_type = source.logical_types.get(name).and_then(|logical| logical["list"].as_str());
            [name.clone(), crate::warehouse_column(name)]
                .map(|name| (name, (index, element_type.unwrap_or(column_type))))
        });
        Self {
            columns: columns.collect(),
            column_count: source.columns.len(),
            key: if source.key.is_empty() { source.names().collect() } else { source.key.iter().collect() },
        }
    }

    fn values(&self, row: &[u8]) -> Vec<String> {
        let mut values = vec![NULL.to_owned(); self.column_count];
        let parsed = ndjson::for_each_field(row, |name, value| {
            if let Some((index, column_type)) = self.columns.get(&*name.decode()) {
                values[*index] = canonical(value, column_type, 0);
            }
        });
        if parsed.is_err() {
            values.push(String::from_utf8_lossy(row).into_owned());
        }
        values
    }

    /// Returns the hash of a row.
    pub fn hash(&self, row: &[u8]) -> u64 {
        hash_values(&self.values(row))
    }

    /// Returns the key as a JSON object.
    pub fn key(&self, row: &[u8]) -> String {
        self.key_of(&self.values(row))
    }

    /// Returns both.
    pub fn key_and_hash(&self, row: &[u8]) -> (String, u64) {
        let values = self.values(row);
        (self.key_of(&values), hash_values(&values))
    }

    fn key_of(&self, values: &[String]) -> String {
        object(self.key.iter().filter_map(|name| Some((*name, &values[self.columns.get(name.as_str())?.0]))))
    }
}

fn hash_values(values: &[String]) -> u64 {
    let mut hasher = DefaultHasher::new();
    values.hash(&mut hasher);
    hasher.finish()
}

/// PostgreSQL cannot store a zero byte.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text.replace('\0', "\u{fffd}")).to_string()
}

fn object<'a>(fields: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    format!(
        "{{{}}}",
        fields.map(|(name, json)| format!("{}:{json}", quoted(name))).collect::<Vec<_>>().join(",")
    )
}

/// Returns a value as JSON, in one notation for all the ways in which stores return it.
fn canonical(value: Value, column_type: &str, depth: usize) -> String {
    let text = value.text().unwrap_or_else(|| json_text(value).into());
    match (value, column_type) {
        (Value::Null | Value::Missing, _) => NULL.to_owned(),
        (Value::Array(json), _) if depth < MAX_DEPTH => {
            // The row has been scanned already.
            let items: Vec<_> = ndjson::array_items(json)
                .into_iter()
                .flatten()
                .map(|item| canonical(item, column_type, depth + 1))
                .collect();
            format!("[{}]", items.join(","))
        }
        (Value::Object(json), _) if depth < MAX_DEPTH => {
            let mut fields = BTreeMap::new();
            _ = ndjson::for_each_field(json.as_bytes(), |name, value| {
                _ = fields.insert(name.decode().into_owned(), canonical(value, "json", depth + 1));
            });
            // In a text column, an object with the field `b64` holds the bytes of the text.
            let undecoded = if column_type == "string" { fields.get("b64") } else { None };
            let bytes = undecoded
                .and_then(|base64| data_encoding::BASE64.decode(base64.trim_matches('"').as_bytes()).ok());
            bytes.map_or_else(|| object(fields.iter()), |bytes| quoted(&String::from_utf8_lossy(&bytes)))
        }
        (_, "timestamp" | "local-timestamp" | "date") => canonical_time(&text),
        (_, "double") => {
            // Adding zero turns -0 into 0.
            text.parse::<f64>().map_or_else(|_| quoted(&text), |float| (float + 0.0).to_string())
        }
        (Value::Number(digit @ ("0" | "1")), "bool") => (digit == "1").to_string(),
        (Value::Text(_), _)
            if column_type.starts_with("decimal") && matches!(&*text, "NaN" | "Infinity" | "-Infinity") =>
        {
            NULL.to_owned()
        }
        (Value::Text(_), _) | (_, "string") => quoted(&text),
        (Value::Number(digits), _) => number::canonical(digits).into_owned(),
        _ => text.into_owned(),
    }
}

/// Returns a time or a date in RFC 3339. One outside the years 1 to 9999 becomes the nearer of those limits.
fn canonical_time(text: &str) -> String {
    let [first, last] = [(1, 1, 1), (9999, 12, 31)]
        .map(|(year, month, day)| time::days_from_civil(year, month, day) * time::MICROS_PER_DAY);
    let year = text.split('-').next().unwrap_or_default().parse::<u32>();
    let exact = || {
        time::parse_micros(text).or_else(|| Some(i64::from(time::parse_days(text)?) * time::MICROS_PER_DAY))
    };
    let micros = if text.starts_with('-') || text.ends_with(" BC") {
        Some(first)
    } else {
        match year {
            _ if text == "infinity" => Some(last),
            Ok(10_000..) => Some(last),
            Ok(_) => exact(),
            Err(_) => return quoted(text),
        }
    };

    micros.map_or(NULL.to_owned(), |micros| {
        let mut time = String::new();
        time::write_rfc3339(micros.clamp(first, last), &mut time);
        quoted(&time)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notations_are_equal_and_values_are_not() {
        for (column_type, left, right, is_equal) in [
            ("decimal", "1.50", "1.500000000", true),
            ("int", "9007199254740993", "9007199254740992", false),
            ("timestamp", r#""2026-01-01 08:00:00""#, r#""2026-01-01T08:00:00.000000Z""#, true),
            ("timestamp", r#""2026-01-01T08:00:00Z""#, r#""2026-01-01T08:00:00.000001Z""#, false),
            ("date", r#""infinity""#, r#""9999-12-31""#, true),
            ("date", r#""0000-00-00""#, "null", true),
            ("json", r#"{"a":[1.0], "b":"\u00e4"}"#, r#"{"b":"ä","a":[1]}"#, true),
            ("json", r#""{}""#, "{}", false),
            ("string", r#""null""#, "null", false),
        ] {
            let columns = SourceColumns::new([("v".to_owned(), column_type.to_owned(), None)]);
            let hash = |json| Digester::new(&columns).hash(format!(r#"{{"v":{json}}}"#).as_bytes());
            assert_eq!(hash(left) == hash(right), is_equal, "{left} {right}");
        }
    }
}
