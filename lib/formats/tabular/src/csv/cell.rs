//! The types of columns, and the conversion of a cell to JSON.

use std::str::FromStr;

use typed_json::ColumnType;

use super::date::{Date, DateOrder};
use super::number::{self, DecimalMark, Notation};

/// A type that the user can give a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclaredType {
    /// The cells as they are.
    Text,
    /// Numbers, also with leading zeros.
    Number,
    /// Booleans, also written as yes and no, t and f, or 1 and 0.
    Bool,
    /// Dates, with or without a time.
    Date,
    /// JSON texts.
    Json,
}

impl FromStr for DeclaredType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text {
            "string" | "text" => Self::Text,
            "number" | "int" | "double" | "decimal" => Self::Number,
            "bool" => Self::Bool,
            "date" | "timestamp" => Self::Date,
            "json" => Self::Json,
            _ => return Err("expected string, number, bool, date or json".to_owned()),
        })
    }
}

/// The conversion that applies to every cell of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A column without a name and without a value in the sample. A row has it only if it has a value.
    Unused,
    Number {
        /// `None` until a value shows it.
        mark: Option<DecimalMark>,
        /// Whether `1.234` has a decimal point even if no other value shows it.
        expects_point: bool,
        is_declared: bool,
        has_non_finite: bool,
    },
    Bool,
    Date {
        /// `None` until a value shows it.
        order: Option<DateOrder>,
        has_time: bool,
    },
    Json,
}

/// The reason that a cell does not fit its column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mismatch {
    Type(&'static str),
    AmbiguousNumber,
    AmbiguousDate,
}

impl Mismatch {
    /// Describes the mismatch of `value`, which is quoted unless it `is_hidden`.
    pub(crate) fn describe(self, value: &str, is_hidden: bool) -> String {
        let value: String = value.chars().take(40).map(|c| if c.is_control() { ' ' } else { c }).collect();
        let value = if is_hidden { "the value".to_owned() } else { format!("`{value}`") };
        match self {
            Self::Type(expected) => format!("{value} is not {expected}"),
            Self::AmbiguousNumber => {
                format!("{value} is ambiguous: it may have a fraction or a thousands separator")
            }
            Self::AmbiguousDate => format!("{value} is ambiguous: it may have the day or the month first"),
        }
    }

    /// Returns the option that settles it.
    pub(crate) fn hint(self, column: &str) -> String {
        match self {
            Self::Type(_) => format!("--column-type '{column}=string' keeps the column as text"),
            Self::AmbiguousNumber => "use --decimal-mark point or --decimal-mark comma".to_owned(),
            Self::AmbiguousDate => "use --date-order dmy or --date-order mdy".to_owned(),
        }
    }
}

impl Kind {
    /// Returns the type for a sink. That of numbers is left to the sink, which knows what it can widen.
    pub(crate) fn column_type(self) -> Option<ColumnType> {
        match self {
            Self::Text => Some(ColumnType::Text),
            Self::Unused => None,
            Self::Number { has_non_finite, .. } => {
                if has_non_finite {
                    Some(ColumnType::Double)
                } else {
                    None
                }
            }
            Self::Bool => Some(ColumnType::Bool),
            Self::Date { has_time, .. } => {
                Some(if has_time { ColumnType::Timestamp } else { ColumnType::Date })
            }
            Self::Json => Some(ColumnType::Json),
        }
    }

    /// Appends a cell of a column that is not text to `out`.
    pub(crate) fn convert(&mut self, cell: &[u8], out: &mut Vec<u8>) -> Result<(), Mismatch> {
        let cell = cell.trim_ascii();
        if is_null(cell) {
            out.extend_from_slice(b"null");
            return Ok(());
        }

        let text = str::from_utf8(cell).unwrap_or_default();
        match self {
            Self::Number { mark, expects_point, is_declared, .. } => {
                if let Some(json) = number::non_finite(cell) {
                    out.extend_from_slice(json);
                    return Ok(());
                }

                let known_mark = match *mark {
                    Some(mark) => mark,
                    None if *expects_point && cell.contains(&b'.') && number::is_plain(cell, true) => {
                        *mark.insert(DecimalMark::Point)
                    }
                    None => settle([DecimalMark::Point, DecimalMark::Comma], mark, |mark| {
                        let mut json = Vec::new();
                        number::convert(cell, mark, &mut json).map(|_| json)
                    })
                    .ok_or(Mismatch::AmbiguousNumber)?,
                };

                match number::convert(cell, known_mark, out) {
                    Some(Notation::Code) if !*is_declared => {
                        return Err(Mismatch::Type("a number but a code"));
                    }
                    Some(_) => {}
                    None if known_mark == DecimalMark::Comma => {
                        return Err(Mismatch::Type("a number with a decimal comma"));
                    }
                    None => return Err(Mismatch::Type("a number")),
                }
            }
            Self::Bool => {
                let value = parse_bool(text).or_else(|| values::parse_boolean(text));
                typed_json::write::plain(value.ok_or(Mismatch::Type("true or false"))?, out);
            }
            Self::Date { order, has_time } => {
                let known_order = match *order {
                    Some(order) => order,
                    None => settle([DateOrder::DayFirst, DateOrder::MonthFirst], order, |order| {
                        Date::parse(text, order)
                    })
                    .ok_or(Mismatch::AmbiguousDate)?,
                };
                Date::parse(text, known_order).ok_or(Mismatch::Type("a date"))?.write(*has_time, out);
            }
            Self::Json => {
                let start = out.len();
                typed_json::write::json(cell, out);
                // Invalid JSON is written as a string, and only that is longer than the cell.
                if out.len() - start > cell.len() {
                    return Err(Mismatch::Type("JSON"));
                }
            }
            Self::Text | Self::Unused => typed_json::write::text(cell, out),
        }

        Ok(())
    }
}

/// Returns the convention with which to read a value, or `None` if the two give different results. If only
/// one of them can read it, that one is stored in `known` for the values that follow.
fn settle<C: Copy, V: PartialEq>(
    conventions: [C; 2],
    known: &mut Option<C>,
    read: impl Fn(C) -> Option<V>,
) -> Option<C> {
    match conventions.map(read) {
        [Some(_), None] => Some(*known.insert(conventions[0])),
        [None, Some(_)] => Some(*known.insert(conventions[1])),
        [first, second] => (first == second).then_some(conventions[0]),
    }
}

/// Returns whether a cell stands for a missing value in a column that is not text.
pub(crate) fn is_null(cell: &[u8]) -> bool {
    let markers = ["", "null", "\\N", "NA", "N/A", "#N/A", "None"];
    markers.iter().any(|marker| cell.eq_ignore_ascii_case(marker.as_bytes()))
}

/// Returns whether a cell is the error of a formula, such as `#DIV/0!`.
pub(crate) fn is_formula_error(cell: &str) -> bool {
    cell.starts_with('#') && cell.ends_with(['!', '?']) && !cell.contains(char::is_lowercase)
}

/// Parses a boolean as spreadsheets write it in English, German, French, Spanish, Italian, Portuguese and Dutch.
pub(crate) fn parse_bool(cell: &str) -> Option<bool> {
    let is_any = |words: &[&str]| words.iter().any(|word| cell.eq_ignore_ascii_case(word));
    if is_any(&["true", "wahr", "vrai", "verdadero", "vero", "verdadeiro", "waar"]) {
        Some(true)
    } else if is_any(&["false", "falsch", "faux", "falso", "onwaar"]) {
        Some(false)
    } else {
        None
    }
}

/// The type that a single cell suggests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Number,
    Bool,
    Date,
    Text,
}

impl Class {
    pub(crate) fn of(cell: &str) -> Self {
        let is_number = |mark| number::convert(cell.as_bytes(), mark, &mut Vec::new()).is_some();
        if is_number(DecimalMark::Point) || is_number(DecimalMark::Comma) {
            Self::Number
        } else if parse_bool(cell).is_some() {
            Self::Bool
        } else if [DateOrder::DayFirst, DateOrder::MonthFirst]
            .iter()
            .any(|order| Date::parse(cell, *order).is_some())
        {
            Self::Date
        } else {
            Self::Text
        }
    }
}
