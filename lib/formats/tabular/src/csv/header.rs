//! Finds the header among the first rows, and recognizes the rows of a sheet that are not data.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::cell::Class;
use super::infer::Heading;
use super::sample::Row;
use crate::Error;

/// The number of rows that may precede the header.
const MAX_TITLE_ROWS: usize = 50;

/// The number of rows that are compared with a possible header.
const COMPARED_ROWS: usize = 20;

/// The labels of a last row that sums up the others.
const TOTAL_LABELS: [&str; 9] =
    ["total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtergebnis", "totale", "totaal"];

/// Returns the index of the header in `rows`, which is not empty.
///
/// # Errors
/// Fails if the table starts with a row of data.
pub(crate) fn find(rows: &[Row]) -> Result<usize, Error> {
    let first_rows = &rows[..rows.len().min(MAX_TITLE_ROWS + COMPARED_ROWS)];
    let used_columns: BTreeSet<usize> =
        first_rows.iter().flat_map(|row| row.values().map(|(index, _)| index)).collect();
    let last_width = first_rows.last().map_or(0, |row| row.cells.len());
    let is_title = |index: &usize| {
        let (row, later_rows) = (&rows[*index], &rows[index + 1..]);
        let value_count = row.values().count();
        let first_value = row.values().next().map_or("", |(_, value)| value);
        let is_comment = first_value.starts_with('#') && row.cells.len() != last_width;
        // A header is less full than a row only where it leaves a column unnamed.
        let has_fuller_header = || {
            let fuller =
                later_rows.iter().take(MAX_TITLE_ROWS).position(|later| later.values().count() > value_count);
            fuller.is_some_and(|offset| !is_data(&later_rows[offset..]))
        };
        let is_set_apart = later_rows.iter().take(MAX_TITLE_ROWS).any(|later| later.line > row.next_line)
            && later_rows
                .first()
                .is_some_and(|next| next.line > row.next_line || next.values().count() <= value_count);
        let is_label =
            first_value.ends_with(':') || row.values().any(|(_, value)| Class::of(value) != Class::Text);
        let is_sparse = value_count * 2 <= used_columns.len();
        let is_short = row.cells.len() < last_width && value_count < used_columns.len();
        !later_rows.is_empty()
            && (is_comment
                || row.is_malformed
                || (is_sparse || is_label || is_set_apart && is_short) && has_fuller_header())
    };
    let index = (0..rows.len().min(MAX_TITLE_ROWS)).find(|index| !is_title(index)).unwrap_or_default();
    if is_data(&rows[index..]) {
        let line = rows[index].line;
        return Err(Error::new(format!("line {line} looks like data, not like the names of columns")).hint(
            format!(
                "name the columns with --column-names A,B,…, or use --header-line {line} if it has names"
            ),
        ));
    }
    Ok(index)
}

/// Returns whether the first of `rows` has a number, a date or a boolean above more of the same type.
fn is_data(rows: &[Row]) -> bool {
    let is_year = |value: &str| value.parse::<u16>().is_ok_and(|year| (1800..2200).contains(&year));
    rows[0].values().any(|(index, value)| {
        let class = Class::of(value);
        let mut below =
            rows[1..].iter().take(COMPARED_ROWS).map(|row| row.cell(index)).filter(|cell| !cell.is_empty());
        match below.next() {
            _ if class == Class::Text => false,
            // Reports have a column for each year.
            next if is_year(value) => next.is_some_and(is_year) && below.all(is_year),
            next => next.map_or(rows.len() == 1, |next| Class::of(next) == class),
        }
    })
}

/// Returns whether the first of `rows` has only units, such as `kg` or `EUR`, above columns of numbers.
pub(crate) fn starts_with_units(rows: &[Row]) -> bool {
    let [first, later_rows @ ..] = rows else { return false };
    let is_unit = |(index, value): (usize, &str)| {
        let mut below =
            later_rows.iter().take(COMPARED_ROWS).map(|row| row.cell(index)).filter(|cell| !cell.is_empty());
        value.chars().count() <= 12
            && Class::of(value) == Class::Text
            && !super::cell::is_null(value.as_bytes())
            && super::number::non_finite(value.as_bytes()).is_none()
            && below.clone().count() >= 2
            && below.all(|cell| matches!(Class::of(cell), Class::Number | Class::Date))
    };
    first.cells.len() > 1 && first.values().all(is_unit)
}

/// Returns whether a cell is a label such as `Total:`.
#[inline]
pub(crate) fn is_total_label(cell: &[u8]) -> bool {
    matches!(cell, [b'T' | b't' | b'S' | b's' | b'G' | b'g', ..]) && {
        let label = cell.strip_suffix(b":").unwrap_or(cell);
        TOTAL_LABELS.iter().any(|word| label.eq_ignore_ascii_case(word.as_bytes()))
    }
}

/// Returns whether a row has such a label in its first cell, and otherwise only numbers.
pub(crate) fn is_totals(cells: &[impl AsRef<str>]) -> bool {
    let mut values =
        cells.iter().skip(1).map(|cell| cell.as_ref().trim()).filter(|cell| !cell.is_empty()).peekable();
    cells.first().is_some_and(|label| is_total_label(label.as_ref().as_bytes()))
        && values.peek().is_some()
        && values.all(|value| Class::of(value) == Class::Number)
}

/// Gives each column a unique name: `column_3` for an empty third one, `price_2` for the second `price`.
pub(crate) fn headings(names: &[impl AsRef<str>]) -> Vec<Heading> {
    let names: Vec<&str> = names.iter().map(|name| name.as_ref().trim()).collect();
    let mut taken: HashSet<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut occurrences: HashMap<&str, usize> = HashMap::new();
    let heading = |(index, name): (usize, &&str)| {
        let count = occurrences.entry(names[index]).and_modify(|count| *count += 1).or_insert(1);
        let mut unique_name = match *count {
            _ if name.is_empty() => format!("column_{}", index + 1),
            1 => return Heading { name: (*name).to_owned(), is_unnamed: false },
            count => format!("{name}_{count}"),
        };
        while !taken.insert(unique_name.clone()) {
            unique_name.push('_');
        }
        Heading { name: unique_name, is_unnamed: name.is_empty() }
    };
    names.iter().enumerate().map(heading).collect()
}
