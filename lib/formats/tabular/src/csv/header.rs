//! Finds the header among the first rows, and recognizes the rows of a sheet that are not data.

use std::collections::{HashMap, HashSet};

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
    let comment_count = count_leading_comments(rows);
    Ok(comment_count + find_below_comments(&rows[comment_count..])?)
}

/// Counts the first rows that start with `#` and are not the header, which may start with it too.
fn count_leading_comments(rows: &[Row]) -> usize {
    let count = rows.iter().take_while(|row| row.starts_with_hash).count();
    let (Some(last), Some(next)) = (rows[..count].last(), rows.get(count)) else { return 0 };
    let below: Vec<&Row> =
        rows[count + 1..].iter().filter(|row| !row.starts_with_hash).take(COMPARED_ROWS).collect();
    let is_typed = |index: usize| {
        let mut cells = below.iter().map(|row| row.cell(index)).filter(|cell| !cell.is_empty()).peekable();
        cells.peek().is_some() && cells.all(|cell| Class::of(cell) != Class::Text)
    };

    let is_name = |value: &str| Class::of(value) == Class::Text && !super::cell::is_null(value.as_bytes());
    // A header has a name for each column. A row of units has fewer values than the header above it, because columns
    // of text have no unit.
    let has_names = next.values().count() >= last.values().count().min(next.cells.len())
        && next.values().all(|(_, value)| is_name(value));
    let is_prose = last.has_comment_mark && last.has_leading_space && !next.has_leading_space;

    if has_names && (is_prose || next.values().any(|(index, _)| is_typed(index))) {
        // The first row without `#` is the header.
        count
    } else if last.cells.len() == next.cells.len() && rows[..count].iter().all(|row| row.has_comment_mark) {
        // The last row with `#` is the header.
        count - 1
    } else {
        0
    }
}

/// Returns the index of the header: the first row that is neither a comment nor a title above the table.
fn find_below_comments(rows: &[Row]) -> Result<usize, Error> {
    let median = |measure: fn(&Row) -> usize| {
        let mut measures: Vec<usize> = rows.iter().take(4 * MAX_TITLE_ROWS).map(measure).collect();
        measures.sort_unstable();
        measures[measures.len() / 2]
    };

    let value_count = |row: &Row| row.values().count();
    let usual_values = median(value_count);
    let usual_width = median(|row| row.cells.len());
    let looks_like_title = |index: usize| {
        let row = &rows[index];
        let count = value_count(&rows[index]);
        let first_value = row.values().next().map_or("", |(_, value)| value);
        let is_label =
            first_value.ends_with(':') || row.values().any(|(_, value)| Class::of(value) != Class::Text);
        let precedes_gap = rows.get(index + 1).is_some_and(|next| next.line > row.next_line);
        count == 1
            || count * 2 <= usual_values
            || count == 2 && is_label
            || precedes_gap && row.cells.len() < usual_values
    };

    let is_comment =
        |row: &Row| row.cell(0).starts_with('#') && !(usual_values..=usual_width).contains(&row.cells.len());
    let limit = rows.len().min(MAX_TITLE_ROWS);

    // A title that is not padded to the table's width can have more separators than the header.
    let is_wide_title = |index: usize| {
        rows.len() > index + 3
            && rows[index].cells.len() > usual_width
            && value_count(&rows[index + 1]) == usual_width
            && !is_data(&rows[index + 1..])
            && is_data(&rows[index + 2..])
    };
    let first =
        (0..limit).find(|index| !is_comment(&rows[*index]) && !is_wide_title(*index)).unwrap_or_default();

    // Rows are titles only above a header that has more values. Otherwise the first one is a header with gaps.
    let is_below_titles = |index: &usize| {
        let mut titles = rows[first..*index].iter().filter(|row| !is_comment(row));
        titles.all(|title| value_count(title) < value_count(&rows[*index])) && !is_data(&rows[*index..])
    };
    let candidate = (first..limit).find(|index| !is_comment(&rows[*index]) && !looks_like_title(*index));
    let index = candidate.filter(is_below_titles).unwrap_or(first);
    let line = rows[index].line;

    if is_data(&rows[index..]) {
        return Err(Error::new(format!("line {line} looks like data, not like the names of columns")).hint(
            format!(
                "name the columns with --column-names A,B,…, or use --header-line {line} if it has names"
            ),
        ));
    }

    let data_rows = &rows[index + 1..rows.len().min(index + 1 + COMPARED_ROWS)];
    let is_wider = |row: &Row| row.values().any(|(column, _)| column >= rows[index].cells.len());
    if data_rows.len() > 2 && data_rows.iter().all(is_wider) {
        return Err(Error::new(format!("line {line} is not the header: the rows below it have more fields"))
            .hint("use --header-line N, --column-names A,B,… or --separator CHAR"));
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

#[inline]
pub(crate) fn is_total_label(cell: &[u8]) -> bool {
    matches!(cell, [b'T' | b't' | b'S' | b's' | b'G' | b'g', ..]) && {
        let label = cell.trim_suffix(b":");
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
        let mut unique_name = if name.is_empty() {
            format!("column_{}", index + 1)
        } else {
            match *count {
                1 => return Heading { name: (*name).to_owned(), is_unnamed: false },
                count => format!("{name}_{count}"),
            }
        };
        while !taken.insert(unique_name.clone()) {
            unique_name.push('_');
        }

        Heading { name: unique_name, is_unnamed: name.is_empty() }
    };
    names.iter().enumerate().map(heading).collect()
}
