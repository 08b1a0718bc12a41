//! Rows as COPY reads them.

use std::borrow::Cow;

use data_encoding::BASE64;
use database::load::{Column, ValueType};
use ndjson::Value;
use records::RowError;
use values::{number, time};

/// Puts rows into the columns of a table.
#[derive(Debug)]
pub(crate) struct Rows {
    columns: Vec<Column>,
    /// Fields that are passed over: the database computes them.
    computed: Vec<String>,
    passed: Vec<bool>,
    is_key: Vec<bool>,
    /// Whether a field that is missing keeps what the table has.
    merges: bool,
    /// The columns the last row had no field for, and whether one of them holds no nulls.
    lacks: Vec<usize>,
    lacks_needed: bool,
    /// Which columns any row lacked, and which any had.
    pub(super) lacked: Vec<bool>,
    pub(super) had: Vec<bool>,
    /// Where the fields of the last row went: most rows are like the one before.
    places: Vec<usize>,
    found: Vec<Value<'static>>,
}

/// Copied text has this as null.
const NULL: &[u8] = b"\\N";

impl Rows {
    pub(crate) fn new(columns: Vec<Column>, computed: Vec<String>, key: &[String]) -> Self {
        let is_key = columns.iter().map(|column| key.contains(&column.name)).collect();
        let none = vec![false; columns.len()];
        Self {
            columns,
            passed: vec![false; computed.len()],
            computed,
            is_key,
            merges: !key.is_empty(),
            lacks: Vec::new(),
            lacks_needed: false,
            lacked: none.clone(),
            had: none,
            places: Vec::new(),
            found: Vec::new(),
        }
    }

    /// Writes a row without its end; what was written of a bad one means nothing.
    pub(crate) fn write(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), RowError> {
        let mut found = ndjson::recycle_slots(std::mem::take(&mut self.found));
        found.clear();
        found.resize(self.columns.len(), Value::Missing);
        let wrote = self.fields(line, &mut found).and_then(|()| self.columns(&found, out));
        self.found = ndjson::recycle_slots(found);
        wrote
    }

    /// Writes the numbers of the columns the last row lacked, from 1: a list, or null.
    pub(crate) fn write_lacks(&self, out: &mut Vec<u8>) {
        if self.lacks.is_empty() {
            return out.extend_from_slice(NULL);
        }
        let numbers: Vec<_> = self.lacks.iter().map(|at| (at + 1).to_string()).collect();
        out.extend_from_slice(format!("{{{}}}", numbers.join(",")).as_bytes());
    }

    /// Writes the row itself if it may have to be put aside for what it lacks, else null.
    pub(crate) fn write_row(&self, line: &[u8], out: &mut Vec<u8>) {
        let from = out.len();
        let text = std::str::from_utf8(line).ok().filter(|_| self.lacks_needed);
        if text.is_none_or(|text| escape(text, out).is_err()) {
            out.truncate(from);
            out.extend_from_slice(NULL);
        }
    }

    /// The fields that were passed over.
    pub(crate) fn passed_over(&self) -> Vec<String> {
        self.computed
            .iter()
            .zip(&self.passed)
            .filter(|(_, passed)| **passed)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Fields of the database's own come after the columns that are loaded.
    fn name(&self, place: usize) -> Option<&str> {
        let column = self.columns.get(place).map(|column| &column.name);
        column.or_else(|| self.computed.get(place - self.columns.len())).map(String::as_str)
    }

    fn fields<'a>(&mut self, line: &'a [u8], found: &mut [Value<'a>]) -> Result<(), RowError> {
        let (mut at, mut unknown) = (0, None);
        let went = ndjson::for_each_field(line, |name, value| {
            let name = match name.as_plain_str() {
                Some(name) => Cow::Borrowed(name),
                None => name.decode(),
            };
            let place = match self.places.get(at) {
                Some(place) if self.name(*place) == Some(&*name) => Some(*place),
                _ => (0..self.columns.len() + self.computed.len()).find(|at| self.name(*at) == Some(&*name)),
            };
            if let Some(place) = place {
                if self.places.len() <= at {
                    self.places.resize(at + 1, 0);
                }
                self.places[at] = place;
                match found.get_mut(place) {
                    Some(found) => *found = value,
                    None => self.passed[place - self.columns.len()] = true,
                }
            } else if unknown.is_none() {
                unknown = Some(name.into_owned());
            }
            at += 1;
        });
        went.map_err(|broken| RowError::whole_row(broken.to_string()))?;
        match unknown {
            None => Ok(()),
            Some(field) => {
                Err(RowError::field(&field, "column", "schema_changed: the table has no such column to load"))
            }
        }
    }

    fn columns(&mut self, found: &[Value], out: &mut Vec<u8>) -> Result<(), RowError> {
        self.lacks.clear();
        self.lacks_needed = false;
        for (at, (column, value)) in self.columns.iter().zip(found).enumerate() {
            if at > 0 {
                out.push(b'\t');
            }
            let bad = |rule, why: String| RowError::field(&column.name, rule, why);
            if matches!(value, Value::Missing | Value::Null) {
                if self.is_key[at] {
                    return Err(bad("key", "the key is null".to_owned()));
                }
                // What was not sent is not null: the table may have it.
                if self.merges && matches!(value, Value::Missing) {
                    self.lacks.push(at);
                    self.lacks_needed |= column.not_null;
                } else if column.not_null {
                    return Err(bad("null", NO_NULLS.to_owned()));
                }
                out.extend_from_slice(NULL);
                continue;
            }
            write(column, *value, out).map_err(|why| bad("type", why))?;
        }
        if self.merges {
            self.had.iter_mut().zip(found).for_each(|(had, value)| *had |= !matches!(value, Value::Missing));
            self.lacks.iter().for_each(|at| self.lacked[*at] = true);
        }
        Ok(())
    }
}

/// What is said of a null where none can be.
pub(super) const NO_NULLS: &str = "the column does not allow nulls";

/// A value that is not null, or a list of them.
fn write(column: &Column, value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Value::Array(items) if column.is_array => list(column, items, out),
        // As the database writes lists: how they are to be read is its business.
        Value::Text(text) if column.is_array && text.decode().starts_with(['{', '[']) => {
            match column.value_type {
                ValueType::Text(_)
                | ValueType::Int(_)
                | ValueType::Bool
                | ValueType::Uuid
                | ValueType::Date
                | ValueType::Other => escape(&text.decode(), out),
                _ => Err(wrong(column, "a string")),
            }
        }
        value if column.is_array => Err(wrong(column, value.type_name())),
        value => one(column, value, out),
    }
}

/// `{1,NULL,"a b"}`: lists in it are its other dimensions.
fn list(column: &Column, items: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let items = ndjson::array_items(items).map_err(|broken| broken.to_string())?;
    out.push(b'{');
    let mut item = Vec::new();
    for (at, value) in items.into_iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        match value {
            Value::Missing | Value::Null => out.extend_from_slice(b"NULL"),
            Value::Array(items) if column.value_type != ValueType::Json => list(column, items, out)?,
            value => {
                item.clear();
                one(column, value, &mut item)?;
                out.push(b'"');
                quote(&item, out);
                out.push(b'"');
            }
        }
    }
    out.push(b'}');
    Ok(())
}

/// What COPY reads, between the quotes of a list: these have escapes of their own.
fn quote(copied: &[u8], out: &mut Vec<u8>) {
    let mut bytes = copied.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => out.extend_from_slice(b"\\\\\""),
            b'\\' => match bytes.next() {
                Some(b'\\') | None => out.extend_from_slice(b"\\\\\\\\"),
                Some(other) => out.extend_from_slice(&[b'\\', *other]),
            },
            byte => out.push(*byte),
        }
    }
}

/// A value that is not null.
fn one(column: &Column, value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match (column.value_type, value) {
        (ValueType::Bool, Value::Bool(yes)) => out.push(if yes { b't' } else { b'f' }),
        (ValueType::Bool, Value::Number(text)) => match values::parse_boolean(text) {
            Some(yes) => out.push(if yes { b't' } else { b'f' }),
            None => return Err(wrong(column, "a number")),
        },
        (ValueType::Int(bytes), Value::Number(text)) => return int(text, bytes, out),
        // What is of a kind of its own the database alone can judge.
        (ValueType::Other, Value::Number(text)) => out.extend_from_slice(text.as_bytes()),
        (ValueType::Real(bytes), Value::Number(text)) => return real(column, text, bytes, out),
        (ValueType::Money(digits, point), Value::Number(text)) => {
            return money(column, text, digits, point, out);
        }
        (ValueType::Decimal(digits), Value::Number(text)) => return decimal(text, digits, out),
        // Numbers JSON has no form for, and numbers that were kept as text for their digits.
        (
            ValueType::Int(_) | ValueType::Real(_) | ValueType::Decimal(_) | ValueType::Money(..),
            Value::Text(text),
        ) => {
            let text = text.decode();
            return match (column.value_type, &*text) {
                (ValueType::Real(_), "NaN" | "Infinity" | "-Infinity") | (ValueType::Decimal(_), "NaN") => {
                    out.extend_from_slice(text.as_bytes());
                    Ok(())
                }
                (ValueType::Money(digits, point), amount) if !is_number(amount) => {
                    // As a server writes it: $1,234.50.
                    let part = amount.rsplit_once(point).map_or("", |(_, part)| part);
                    let part = part.bytes().filter(u8::is_ascii_digit).count();
                    if part > usize::from(digits) { Err(rounded(column)) } else { escape(amount, out) }
                }
                (_, digits) if !is_number(digits) => Err(wrong(column, "a string")),
                (ValueType::Int(bytes), _) => int(&text, bytes, out),
                (ValueType::Decimal(digits), _) => decimal(&text, digits, out),
                (ValueType::Money(digits, point), _) => money(column, &text, digits, point, out),
                (ValueType::Real(bytes), _) => real(column, &text, bytes, out),
                _ => Err(wrong(column, "a string")),
            };
        }
        (ValueType::Text(most), Value::Text(text)) => {
            let text = text.decode();
            // PostgreSQL cuts blanks off the end without a word. Only in `character(n)` do they mean nothing.
            let counted =
                if column.sql_type.starts_with("character(") { text.trim_end_matches(' ') } else { &*text };
            if let Some(most) = most
                && text.len() > most as usize
                && counted.chars().count() > most as usize
            {
                return Err(format!("longer than {}", column.sql_type));
            }
            return escape(&text, out);
        }
        (ValueType::Json, value) if column.sql_type != "json" && has_zero(value) => {
            return Err("has a zero byte, which jsonb cannot store".to_owned());
        }
        (ValueType::Json, value) => return json(value, out),
        (ValueType::Name(most), Value::Text(text)) => {
            let text = text.decode();
            return if text.len() > usize::from(most) { Err(rounded(column)) } else { escape(&text, out) };
        }
        (ValueType::TimestampTz(digits) | ValueType::Timestamp(digits), Value::Text(text)) => {
            return instant(column, &text.decode(), digits, out);
        }
        (ValueType::Time { digits, has_zone }, Value::Text(text)) => {
            return clock(column, &text.decode(), digits, has_zone, out);
        }
        (ValueType::Interval(digits), Value::Text(text)) => {
            let text = text.decode();
            if time::fraction_digits(&text) > usize::from(digits) {
                return Err(rounded(column));
            }
            return escape(&text, out);
        }
        (ValueType::Date, Value::Text(text)) => {
            let text = text.decode();
            if time::parse_days(&text).is_none() {
                return Err("not a day such as 2026-01-31".to_owned());
            }
            out.extend_from_slice(text.as_bytes());
        }
        (ValueType::Bytes, Value::Text(text)) => {
            let bytes =
                BASE64.decode(text.decode().as_bytes()).map_err(|_| "not bytes in base64".to_owned())?;
            out.extend_from_slice(b"\\\\x");
            out.extend_from_slice(data_encoding::HEXLOWER.encode(&bytes).as_bytes());
        }
        (ValueType::Uuid, Value::Text(text)) => {
            let text = text.decode();
            let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
            if digits != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
                return Err("not a UUID".to_owned());
            }
            out.extend_from_slice(text.as_bytes());
        }
        (ValueType::Other, Value::Text(text)) => return escape(&text.decode(), out),
        (_, value) => return Err(wrong(column, value.type_name())),
    }
    Ok(())
}

fn wrong(column: &Column, kind: &str) -> String {
    format!("the column has {}, this is {kind}", column.sql_type)
}

/// What the database would do without a word.
fn rounded(column: &Column) -> String {
    format!("more digits or characters than {} can store", column.sql_type)
}

/// Whether a text is a number as JSON writes it.
fn is_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<serde_json::Number>(text).is_ok()
}

fn int(text: &str, bytes: u8, out: &mut Vec<u8>) -> Result<(), String> {
    let whole = number::parse_integer(text).filter(|whole| match bytes {
        2 => i16::try_from(*whole).is_ok(),
        4 => i32::try_from(*whole).is_ok(),
        _ => i64::try_from(*whole).is_ok(),
    });
    let whole = whole.ok_or_else(|| format!("not a whole number of {} bits", u32::from(bytes) * 8))?;
    out.extend_from_slice(whole.to_string().as_bytes());
    Ok(())
}

/// A number that is the same in a column of binary ones.
fn real(column: &Column, text: &str, bytes: u8, out: &mut Vec<u8>) -> Result<(), String> {
    if !number::fits_float(text, bytes == 4) {
        return Err(rounded(column));
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

/// An amount, written as the server writes it.
fn money(column: &Column, text: &str, digits: u8, point: char, out: &mut Vec<u8>) -> Result<(), String> {
    let amount = number::Decimal::parse(text).and_then(|amount| amount.with_scale(digits.into()));
    let amount = amount.ok_or_else(|| rounded(column))?.to_string();
    out.extend_from_slice(amount.replace('.', &point.to_string()).as_bytes());
    Ok(())
}

/// A time of a day. Of one with its day, or of a zone the column does not know, the database would
/// pass that over.
fn clock(column: &Column, text: &str, digits: u8, zoned: bool, out: &mut Vec<u8>) -> Result<(), String> {
    let end = text.find(['+', '-', 'Z', 'z']).unwrap_or(text.len());
    let (time, zone) = text.split_at(end);
    let is_time =
        time.contains(':') && time.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.' | b' '));
    if !is_time {
        return Err("not a time of the day such as 08:59:59".to_owned());
    }
    if !zone.is_empty() && !zoned {
        return Err("the column has no time zone, but this value has one".to_owned());
    }
    if time::fraction_digits(text) > usize::from(digits) {
        return Err(rounded(column));
    }
    escape(text, out)
}

/// A number the database would not round.
fn decimal(text: &str, digits: Option<(u16, i16)>, out: &mut Vec<u8>) -> Result<(), String> {
    if let Some((precision, scale)) = digits
        && !fits(text, i64::from(precision), i64::from(scale))
    {
        return Err(format!("does not fit into numeric({precision},{scale})"));
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

fn fits(text: &str, precision: i64, scale: i64) -> bool {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse().unwrap_or(i64::MAX / 2)),
        None => (text, 0),
    };
    let (whole, part) = number.trim_start_matches('-').split_once('.').unwrap_or((number, ""));
    let whole = whole.trim_start_matches(['-', '0']);
    let length = |digits: &str| i64::try_from(digits.len()).unwrap_or(i64::MAX / 2);
    let part = part.trim_end_matches('0');
    if whole.is_empty() && part.is_empty() {
        return true;
    }
    // Digits before the point, and after it, once the exponent has moved it.
    let (before, after) = if part.is_empty() {
        (length(whole), length(whole.trim_end_matches('0')) - length(whole))
    } else if whole.is_empty() {
        (length(part.trim_start_matches('0')) - length(part), length(part))
    } else {
        (length(whole), length(part))
    };
    before.saturating_add(exponent) <= precision - scale && after.saturating_sub(exponent) <= scale
}

/// A time, if no digit of it is lost; for a column that knows no zones it must not say another than UTC,
/// which the database would pass over.
fn instant(column: &Column, text: &str, digits: u8, out: &mut Vec<u8>) -> Result<(), String> {
    if matches!(text, "infinity" | "-infinity") {
        out.extend_from_slice(text.as_bytes());
        return Ok(());
    }
    if time::has_submicrosecond_digits(text) {
        return Err("finer than a microsecond".to_owned());
    }
    if digits < 6 && time::fraction_digits(text) > usize::from(digits) {
        return Err(rounded(column));
    }
    let micros =
        time::parse_micros(text).ok_or_else(|| "not a time such as 2026-01-31T12:00:00Z".to_owned())?;
    if matches!(column.value_type, ValueType::Timestamp(_)) && !time::is_utc(text) {
        return Err("the column has no time zone, and this value is not UTC".to_owned());
    }
    let mut written = String::new();
    time::write_rfc3339(micros, &mut written);
    out.extend_from_slice(written.as_bytes());
    Ok(())
}

/// Whether a text of JSON has the escape of a zero byte: a backslash that is not one itself.
fn has_zero(value: Value) -> bool {
    let text = match value {
        Value::Array(text) | Value::Object(text) => text,
        Value::Text(text) => text.quoted(),
        _ => return false,
    };
    let is_escape = |at: usize| text[..at].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0;
    text.match_indices("\\u0000").any(|(at, _)| is_escape(at))
}

fn json(value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Value::Number(text) | Value::Array(text) | Value::Object(text) => escape(text, out),
        // Who has no type for JSON keeps it as text: an object or a list comes in as what it is.
        Value::Text(text) => match text.decode() {
            inner if is_container(&inner) => escape(&inner, out),
            _ => escape(text.quoted(), out),
        },
        Value::Bool(yes) => escape(if yes { "true" } else { "false" }, out),
        Value::Missing | Value::Null => {
            out.extend_from_slice(NULL);
            Ok(())
        }
    }
}

/// Whether a text is an object or a list of JSON.
fn is_container(text: &str) -> bool {
    match text.trim_start().as_bytes().first() {
        Some(b'{') => ndjson::for_each_field(text.as_bytes(), |_, _| ()).is_ok(),
        Some(b'[') => ndjson::array_items(text).is_ok(),
        _ => false,
    }
}

/// Text in the text format of COPY.
fn escape(text: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let bytes = text.as_bytes();
    if !bytes.iter().any(|byte| matches!(byte, b'\\' | b'\n' | b'\r' | b'\t' | 0)) {
        out.extend_from_slice(bytes);
        return Ok(());
    }
    for byte in bytes {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0 => return Err("has a zero byte, which the database cannot store".to_owned()),
            byte => out.push(*byte),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(columns: &[(&str, &str, ValueType)]) -> Rows {
        let column = |(name, sql_type, holds): &(&str, &str, ValueType)| Column {
            name: (*name).to_owned(),
            sql_type: (*sql_type).to_owned(),
            value_type: *holds,
            is_array: sql_type.ends_with("[]"),
            not_null: *name == "must",
            has_default: false,
            is_generated: false,
            is_identity: false,
        };
        Rows::new(columns.iter().map(column).collect(), vec!["sum".to_owned()], &["id".to_owned()])
    }

    fn written(holds: ValueType, json: &str) -> Result<String, String> {
        of_type("of the kind", holds, json)
    }

    fn of_type(sql_type: &str, holds: ValueType, json: &str) -> Result<String, String> {
        let mut out = Vec::new();
        rows(&[("a", sql_type, holds)])
            .write(format!("{{\"a\":{json}}}").as_bytes(), &mut out)
            .map(|()| String::from_utf8(out).unwrap())
            .map_err(|bad| bad.message)
    }

    #[test]
    fn values_are_written_as_copy_reads_them() {
        for (holds, json, want) in [
            (ValueType::Bool, "true", "t"),
            (ValueType::Bool, "0", "f"),
            (ValueType::Int(8), "7.0", "7"),
            (ValueType::Int(8), "9223372036854775807", "9223372036854775807"),
            (ValueType::Int(4), "\"-7\"", "-7"),
            (ValueType::Real(8), "1e-7", "1e-7"),
            (ValueType::Real(8), "\"NaN\"", "NaN"),
            (ValueType::Decimal(Some((5, 2))), "123.450", "123.450"),
            (ValueType::Text(None), r#""a\tb\\c\nd""#, r"a\tb\\c\nd"),
            (ValueType::Text(Some(2)), "\"é é\"", "!"),
            (ValueType::Json, r#"{"a": "x\ny"}"#, r#"{"a": "x\\ny"}"#),
            (ValueType::Json, "\"x\"", "\"x\""),
            (ValueType::Json, r#"["\\u0000"]"#, r#"["\\\\u0000"]"#),
            (ValueType::TimestampTz(6), "\"2026-01-01T00:00:00.5+02:00\"", "2025-12-31T22:00:00.500Z"),
            (ValueType::Timestamp(6), "\"2026-01-01 00:00:00.1234560\"", "2026-01-01T00:00:00.123456Z"),
            (ValueType::Date, "\"2026-01-31\"", "2026-01-31"),
            (ValueType::Bytes, "\"AP8=\"", r"\\x00ff"),
            (ValueType::Other, "\"(1,2)\"", "(1,2)"),
            (ValueType::Text(None), "null", r"\N"),
            (ValueType::Text(None), r#""\\N""#, r"\\N"),
        ] {
            let got = written(holds, json).unwrap_or_else(|_| "!".to_owned());
            assert_eq!(got, want, "{json}");
        }
    }

    #[test]
    fn a_list_is_written_as_the_database_reads_it() {
        for (holds, json, want) in [
            (
                ValueType::Text(None),
                r#"["a b","x\"y\\z,}",null,"\n"]"#,
                r#"{"a b","x\\"y\\\\z,}",NULL,"\n"}"#,
            ),
            (ValueType::Int(4), "[[1,2],[3,4.0]]", r#"{{"1","2"},{"3","4"}}"#),
            (ValueType::Json, "[[1]]", r#"{"[1]"}"#),
            (ValueType::Text(None), "[]", "{}"),
            (ValueType::Int(8), "\"{1,2}\"", "{1,2}"),
        ] {
            assert_eq!(of_type("some[]", holds, json).as_deref(), Ok(want), "{json}");
        }
        assert!(of_type("numeric(4,1)[]", ValueType::Decimal(Some((4, 1))), "[1.25]").is_err());
        assert!(of_type("integer[]", ValueType::Int(4), "7").is_err());
    }

    #[test]
    fn what_the_database_would_round_or_cut_is_refused_whatever_its_type_is_called() {
        for (holds, fine, lossy) in [
            (ValueType::Money(2, ','), "12.5", "12.505"),
            (ValueType::Money(2, '.'), "\"$1,234.50\"", "\"$1,234.505\""),
            (ValueType::Money(0, '.'), "7.0", "7.5"),
            (ValueType::TimestampTz(0), "\"2026-05-31T23:59:59.0Z\"", "\"2026-05-31T23:59:59.5Z\""),
            (ValueType::Timestamp(3), "\"2026-05-31T23:59:59.123\"", "\"2026-05-31T23:59:59.1234\""),
            (ValueType::Time { digits: 0, has_zone: false }, "\"07:30:00\"", "\"07:30:00.5\""),
            (ValueType::Time { digits: 6, has_zone: false }, "\"07:30\"", "\"07:30:00+02\""),
            (
                ValueType::Time { digits: 6, has_zone: true },
                "\"07:30:00+02\"",
                "\"2026-05-31T07:30:00+02:00\"",
            ),
            (ValueType::Interval(0), "\"1 day 02:00:00\"", "\"00:00:01.5\""),
            (ValueType::Name(63), "\"short\"", &format!("\"{}\"", "x".repeat(64))),
            (ValueType::Decimal(Some((3, -2))), "12300", "12345"),
            (ValueType::Real(4), "16777216", "16777217"),
            (ValueType::Real(4), "0.1", "0.123456789012"),
            (ValueType::Real(8), "0.1000000000000000055511151231257827", "9007199254740993"),
            (ValueType::Real(8), "0.10000000000000001", "3.14159265358979323846"),
        ] {
            assert!(written(holds, fine).is_ok(), "{fine}: {:?}", written(holds, fine));
            assert!(written(holds, lossy).is_err(), "{lossy}");
        }
        assert_eq!(written(ValueType::Money(2, ','), "1e1").as_deref(), Ok("10,00"));
    }

    #[test]
    fn json_that_was_kept_as_text_is_json_again() {
        for (json, want) in [
            (r#""{\"total\": 12.50}""#, r#"{"total": 12.50}"#),
            (r#""[1, 2]""#, "[1, 2]"),
            (r#""{no}""#, r#""{no}""#),
            (r#""7""#, r#""7""#),
        ] {
            assert_eq!(written(ValueType::Json, json).as_deref(), Ok(want));
        }
    }

    #[test]
    fn a_field_that_a_merge_lacks_is_noted_and_the_databases_own_are_passed_over() {
        let text = ValueType::Text(None);
        let mut rows = rows(&[("id", "text", text), ("x", "text", text), ("must", "text", text)]);
        let mut put = |line: &str| {
            let mut out = Vec::new();
            rows.write(line.as_bytes(), &mut out).map_err(|bad| bad.message)?;
            out.push(b' ');
            rows.write_lacks(&mut out);
            Ok::<_, String>((String::from_utf8(out).unwrap(), rows.lacks_needed))
        };
        assert_eq!(put(r#"{"id":"1","sum":7,"x":null,"must":"m"}"#), Ok(("1\t\\N\tm \\N".to_owned(), false)));
        assert_eq!(put(r#"{"sum":7,"id":"1"}"#), Ok(("1\t\\N\t\\N {2,3}".to_owned(), true)));
        assert_eq!(put(r#"{"id":"1","must":null}"#), Err(NO_NULLS.to_owned()));
    }

    #[test]
    fn blanks_at_the_end_of_a_padded_column_are_not_counted() {
        let mut out = Vec::new();
        let written = rows(&[("code", "character(2)", ValueType::Text(Some(2)))])
            .write(br#"{"code":"DE  "}"#, &mut out);
        assert!(written.is_ok());
        assert_eq!(out, b"DE  ");
    }

    #[test]
    fn what_does_not_fit_is_told_and_nothing_is_rounded() {
        for (holds, json, why) in [
            (ValueType::Int(2), "32768", "not a whole number of 16 bits"),
            (ValueType::Int(8), "1.5", "not a whole number of 64 bits"),
            (ValueType::Int(8), "\"x\"", "the column has of the kind, this is a string"),
            (ValueType::Text(None), "1", "the column has of the kind, this is a number"),
            (ValueType::Text(Some(2)), "\"éé \"", "longer than of the kind"),
            (ValueType::Decimal(Some((5, 2))), "1.005", "does not fit into numeric(5,2)"),
            (ValueType::Decimal(Some((5, 2))), "1000", "does not fit into numeric(5,2)"),
            (ValueType::TimestampTz(6), "\"yesterday\"", "not a time such as 2026-01-31T12:00:00Z"),
            (
                ValueType::Timestamp(6),
                "\"2026-01-01T00:00:00+02:00\"",
                "the column has no time zone, and this value is not UTC",
            ),
            (ValueType::Json, r#"{"a":["\\\u0000"]}"#, "has a zero byte, which jsonb cannot store"),
            (ValueType::Text(None), r#""\u0000""#, "has a zero byte, which the database cannot store"),
            (ValueType::Other, "[1]", "the column has of the kind, this is a list"),
        ] {
            assert_eq!(written(holds, json).unwrap_err(), why, "{json}");
        }
    }

    #[test]
    fn a_number_fits_by_its_value_not_by_how_it_is_written() {
        for (text, fine) in [
            ("0.001e2", true),
            ("12345e-2", true),
            ("12345e-3", false),
            ("1e3", false),
            ("999.99", true),
            ("0.004", false),
            ("-999.990", true),
            ("0", true),
            ("-0.000", true),
            ("100", true),
            ("000.5", true),
            ("1e999999999999999999999", false),
        ] {
            assert_eq!(fits(text, 5, 2), fine, "{text}");
        }
    }

    #[test]
    fn fields_may_come_in_any_order_and_one_too_many_is_told() {
        let mut rows = rows(&[
            ("id", "bigint", ValueType::Int(8)),
            ("x", "text", ValueType::Text(None)),
            ("must", "text", ValueType::Text(None)),
        ]);
        let mut put = |line: &str| {
            let mut out = Vec::new();
            rows.write(line.as_bytes(), &mut out)
                .map(|()| String::from_utf8(out).unwrap())
                .map_err(|bad| (bad.field.unwrap_or_default(), bad.rule))
        };
        assert_eq!(put(r#"{"id":1,"x":"a","must":"m"}"#).as_deref(), Ok("1\ta\tm"));
        assert_eq!(put(r#"{"must":"m","id":2}"#).as_deref(), Ok("2\t\\N\tm"));
        assert_eq!(put(r#"{"\u0069d":3,"must":"m"}"#).as_deref(), Ok("3\t\\N\tm"));
        assert_eq!(put(r#"{"id":4,"y":1,"must":"m"}"#), Err(("y".to_owned(), Some("column"))));
        assert_eq!(put(r#"{"must":"m"}"#), Err(("id".to_owned(), Some("key"))));
        assert_eq!(put(r#"{"id":5,"must":null}"#), Err(("must".to_owned(), Some("null"))));
        assert_eq!(put(r#"{"id":5"#), Err((String::new(), None)));
    }
}
