//! Groups NDJSON records into page parts with typed columns.

use ndjson::Value;
use streaming_records::PagePart;
use values::time;

use crate::nested;

/// A section of the page: a heading and a table.
#[derive(Debug, Default)]
pub(crate) struct Part {
    pub(crate) heading: PagePart,
    /// Whether a person has written the title. Otherwise it is the type of the records.
    pub(crate) is_titled: bool,
    /// Whether it has a user's rows, whose numbers may be codes.
    pub(crate) is_verbatim: bool,
    pub(crate) columns: Vec<Column>,
    /// One cell per column. Until `finish` pads them, rows added before a column are shorter.
    pub(crate) rows: Vec<Vec<Cell>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: crate::plot::ColumnKind,
}

/// The value of one field in a row.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Cell {
    #[default]
    Empty,
    /// A number in its original notation.
    Number(String),
    /// Microseconds since 1970.
    Time(i64),
    /// A text that a chart may place as this time. A table shows it as it is.
    TimeText(i64, String),
    Text(String),
    /// The JSON text of an array or object, until `read_parts` turns it into text or a part of its own.
    Nested(String),
}

/// Limit for rows times columns, which rows without common fields would make grow quadratically.
const MAX_CELLS: usize = 1 << 24;

const PART_FIELDS: [&str; 4] = ["title", "text", "status", "draw"];

/// The fields shown for scan findings, which have a dozen more.
const SHOWN_FINDING_FIELDS: &str =
    "tool target check status severity file line current want why fix ref package exploited";

/// Splits records into parts. Each `page-part` record starts one; before the first, each change of record
/// type does.
pub(crate) fn read_parts(lines: &[u8]) -> Result<Vec<Part>, String> {
    let mut parts: Vec<Part> = Vec::new();
    let mut has_explicit_parts = false;
    for (number, line) in (1..).zip(lines.split(|byte| *byte == b'\n')) {
        if line.trim_ascii().is_empty() {
            continue;
        }

        let (record, record_fields) =
            parse_record(line).map_err(|error| format!("line {number}: {error}"))?;
        if record == "page-part" {
            if let Some((name, _)) =
                record_fields.iter().find(|(name, _)| !PART_FIELDS.contains(&name.as_str()))
            {
                return Err(format!(
                    "line {number}: a part has no field `{name}`; there are: {}",
                    PART_FIELDS.join(", ")
                ));
            }
            let head = serde_json::from_slice(line).map_err(|error| format!("line {number}: {error}"))?;
            parts.push(Part { heading: head, is_titled: true, ..Part::default() });
            has_explicit_parts = true;
            continue;
        }

        if !has_explicit_parts && parts.last().is_none_or(|part| part.heading.title != record) {
            parts
                .push(Part { heading: PagePart { title: record, ..PagePart::default() }, ..Part::default() });
        }
        if let Some(part) = parts.last_mut() {
            part.add_row(record_fields);
            if part.rows.len().saturating_mul(part.columns.len()) > MAX_CELLS {
                return Err(format!("line {number}: the fields of these rows differ too much for a table"));
            }
        }
    }

    let mut finished_parts = Vec::new();
    for mut part in parts {
        part.finish();
        if !has_explicit_parts && part.heading.title == "finding" {
            part.sort_findings();
            part.drop_detail_columns();
        }
        let lists = part.take_object_lists()?;
        for mut part in std::iter::once(part).chain(lists) {
            part.flatten_nested_cells();
            part.finish();
            finished_parts.push(part);
        }
    }

    // The upgrades of a verdict tell the reader what to do, so they come first. The sort is stable.
    finished_parts.sort_by_key(|part| has_explicit_parts || part.heading.title != "verdict: upgrades");
    Ok(finished_parts)
}

/// Returns a user's rows as one part.
pub(crate) fn read_rows(heading: PagePart, lines: &[u8], time_columns: &[String]) -> Result<Part, String> {
    let mut part = Part { heading, is_titled: true, is_verbatim: true, ..Part::default() };
    for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let mut fields = Vec::new();
        ndjson::for_each_field(line, |name, value| {
            let name = name.decode().into_owned();
            let cell = parse_cell(&value, time_columns.contains(&name));
            fields.push((name, cell));
        })
        .map_err(|error| error.to_string())?;
        part.add_row(fields);
    }

    part.flatten_nested_cells();
    part.finish();
    Ok(part)
}

/// Parses a line into its record type and its other fields. A type is a lower-case name; a user's row may have
/// another value under that key.
fn parse_record(line: &[u8]) -> Result<(String, Vec<(String, Cell)>), ndjson::ScanError> {
    let is_type = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    let mut record = String::new();
    let mut fields = Vec::new();
    ndjson::for_each_field(line, |name, value| {
        let text = value.text().unwrap_or_default();
        if name.decode() == "record" && is_type(&text) && !text.is_empty() {
            record = text.into_owned();
        } else {
            // A table may shorten the times of our own commands. In a row without a record type, it may shorten only
            // a time in UTC without a fraction, because nothing of that is lost.
            let is_own_time = !record.is_empty() || text.ends_with('Z') && !text.contains('.');
            fields.push((name.decode().into_owned(), parse_cell(&value, is_own_time)));
        }
    })?;
    Ok((record, fields))
}

fn parse_cell(value: &Value, may_reformat_time: bool) -> Cell {
    match value {
        Value::Missing | Value::Null => Cell::Empty,
        Value::Bool(flag) => Cell::Text(if *flag { "yes" } else { "no" }.to_owned()),
        Value::Number(text) => Cell::Number((*text).to_owned()),
        Value::Text(text) => {
            let text = text.decode().into_owned();
            // Keep a plain date as text instead of showing it as midnight.
            let is_date = time::parse_days(&text).is_some();
            match time::parse_micros(&text) {
                Some(micros) if !is_date && may_reformat_time => Cell::Time(micros),
                Some(micros) if !is_date => Cell::TimeText(micros, text),
                _ => Cell::Text(text),
            }
        }
        Value::Array(text) | Value::Object(text) => Cell::Nested((*text).to_owned()),
    }
}

impl Part {
    fn add_row(&mut self, fields: Vec<(String, Cell)>) {
        let mut row = vec![Cell::Empty; self.columns.len()];
        for (name, cell) in fields {
            let col = self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
                self.columns.push(Column { name, kind: crate::plot::ColumnKind::Text });
                row.push(Cell::Empty);
                row.len() - 1
            });
            row[col] = cell;
        }
        self.rows.push(row);
    }

    pub(crate) fn column_index(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// Moves each column that has lists of objects into a part of its own. Returns these parts: a list of upgrades
    /// first, and the others by their length. If there are several rows, each object also gets the first field of
    /// its row, which shows where it came from.
    fn take_object_lists(&mut self) -> Result<Vec<Self>, String> {
        let mut lists = Vec::new();
        for col in 0..self.columns.len() {
            let title = format!("{}: {}", self.heading.title, self.columns[col].name.replace('_', " "));
            let mut list = Self { heading: PagePart { title, ..PagePart::default() }, ..Self::default() };
            let has_several_rows = self.rows.len() > 1 && col > 0;
            for row in &mut self.rows {
                let Cell::Nested(json) = &row[col] else { continue };
                let Some(objects) = nested::object_list(json) else { continue };
                for object in objects {
                    let parent = if has_several_rows {
                        Some((format!("of {}", self.columns[0].name), row[0].clone()))
                    } else {
                        None
                    };

                    let (_, fields) = parse_record(object.as_bytes()).map_err(|error| error.to_string())?;
                    list.add_row(parent.into_iter().chain(fields).collect());
                    if list.rows.len().saturating_mul(list.columns.len()) > MAX_CELLS {
                        return Err(format!(
                            "{}: the fields of these rows differ too much for a table",
                            list.heading.title
                        ));
                    }
                }

                row[col] = Cell::Empty;
            }

            if !list.rows.is_empty() {
                lists.push(list);
            }
        }

        lists.sort_by_key(|list| (!list.heading.title.ends_with(": upgrades"), list.rows.len()));
        Ok(lists)
    }

    fn flatten_nested_cells(&mut self) {
        for cell in self.rows.iter_mut().flatten() {
            if let Cell::Nested(json) = cell {
                *cell = Some(nested::plain_text(json))
                    .filter(|text| !text.is_empty())
                    .map_or(Cell::Empty, Cell::Text);
            }
        }
    }

    /// Sorts findings by status and severity, the worst first.
    fn sort_findings(&mut self) {
        let (Some(status), Some(severity)) = (self.column_index("status"), self.column_index("severity"))
        else {
            return;
        };

        let rank = |cell: &Cell, order: &[&str]| match cell {
            Cell::Text(word) => order.iter().position(|candidate| candidate == word).unwrap_or(order.len()),
            _ => order.len(),
        };

        self.rows.sort_by_key(|row| {
            (
                rank(&row[status], &["fail", "unknown", "warn", "pass"]),
                rank(&row[severity], &["critical", "high", "medium", "low", "info"]),
            )
        });
    }

    /// Narrows a table of scan findings to make space for the reason and the fix: drops machine-oriented
    /// columns and reduces each package to its name.
    fn drop_detail_columns(&mut self) {
        if !self.columns.iter().any(|column| column.name == "package") {
            return;
        }

        let mut hidden_columns = Vec::new();
        for col in (0..self.columns.len()).rev() {
            if !SHOWN_FINDING_FIELDS.split(' ').any(|name| name == self.columns[col].name) {
                hidden_columns.insert(0, self.columns.remove(col).name);
                for row in &mut self.rows {
                    drop(row.remove(col));
                }
            }
        }

        if !hidden_columns.is_empty() {
            self.heading.text = Some(format!("Not shown: {}.", hidden_columns.join(", ")));
        }

        let Some(col) = self.columns.iter().position(|column| column.name == "package") else { return };
        for row in &mut self.rows {
            if let Cell::Nested(text) = &row[col]
                && let Ok(package) = serde_json::from_str::<serde_json::Value>(text)
                && let Some(name) = package["name"].as_str()
            {
                row[col] = Cell::Text(name.to_owned());
            }
        }
    }

    /// Pads the rows, infers the column types and removes empty columns. Call it after the last row.
    fn finish(&mut self) {
        for row in &mut self.rows {
            row.resize(self.columns.len(), Cell::Empty);
        }

        for col in (0..self.columns.len()).rev() {
            let mut cells =
                self.rows.iter().map(|row| &row[col]).filter(|cell| **cell != Cell::Empty).peekable();
            if cells.peek().is_none() {
                self.columns.remove(col);
                for row in &mut self.rows {
                    drop(row.remove(col));
                }
                continue;
            }

            let all_cells = |predicate: fn(&Cell) -> bool| cells.clone().all(predicate);
            self.columns[col].kind = match () {
                () if all_cells(|cell| matches!(cell, Cell::Number(_))) => crate::plot::ColumnKind::Number,
                () if all_cells(|cell| matches!(cell, Cell::Time(_) | Cell::TimeText(..))) => {
                    crate::plot::ColumnKind::Time
                }
                () => crate::plot::ColumnKind::Text,
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(part: &Part) -> Vec<&str> {
        part.columns.iter().map(|column| column.name.as_str()).collect()
    }

    #[test]
    fn groups_by_record_type_with_columns_in_input_order() {
        let lines = b"{\"record\":\"a\",\"x\":1}\n{\"record\":\"a\",\"y\":[1],\"x\":2.50,\"z\":null}\n\n{\"record\":\"b\",\"at\":\"2026-01-01T00:00:00Z\"}\n";
        let parts = read_parts(lines).unwrap();
        assert_eq!(parts.iter().map(|part| &*part.heading.title).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!((names(&parts[0]), names(&parts[1])), (vec!["x", "y"], vec!["at"]));
        assert_eq!(parts[0].rows[0], [Cell::Number("1".into()), Cell::Empty]);
        assert_eq!(parts[0].rows[1], [Cell::Number("2.50".into()), Cell::Text("1".into())]);
        assert_eq!(
            (parts[0].columns[0].kind, parts[1].columns[0].kind),
            (crate::plot::ColumnKind::Number, crate::plot::ColumnKind::Time)
        );
    }

    #[test]
    fn scan_findings_show_the_package_name_and_list_hidden_columns() {
        let line = br#"{"record":"finding","aliases":["a"],"why":"w","package":{"name":"zlib","type":"deb"},"cvss":"c"}"#;
        let part = read_parts(line).unwrap().remove(0);
        assert_eq!(names(&part), ["why", "package"]);
        assert_eq!(part.rows, [[Cell::Text("w".into()), Cell::Text("zlib".into())]]);
        assert_eq!(part.heading.text.as_deref(), Some("Not shown: aliases, cvss."));
    }

    #[test]
    fn list_of_objects_becomes_a_table_that_names_its_rows() {
        let lines = br#"{"record":"verdict","target":"a","violations":[{"check":"CVE-1"},{"check":"CVE-2"}]}
            {"record":"verdict","target":"b","violations":[]}"#;
        let parts = read_parts(lines).unwrap();
        assert_eq!((names(&parts[0]), names(&parts[1])), (vec!["target"], vec!["of target", "check"]));
        assert_eq!(parts[1].rows[1], [Cell::Text("a".into()), Cell::Text("CVE-2".into())]);
    }

    #[test]
    fn explicit_part_holds_all_rows_until_the_next_one() {
        let lines = b"{\"record\":\"page-part\",\"title\":\"One\"}\n{\"x\":1}\n{\"record\":\"b\",\"x\":\"n\"}\n{\"record\":\"page-part\",\"title\":\"None\"}\n";
        let parts = read_parts(lines).unwrap();
        assert_eq!(
            parts.iter().map(|part| (&*part.heading.title, part.rows.len())).collect::<Vec<_>>(),
            [("One", 2), ("None", 0)]
        );
        assert_eq!(parts[0].columns[0].kind, crate::plot::ColumnKind::Text);
        assert!(read_parts(b"{\"x\":1}\n{\"x\":").unwrap_err().starts_with("line 2: column "));
        assert!(read_parts(b"{\"record\":\"page-part\",\"titel\":\"x\"}").unwrap_err().contains("titel"));
    }
}
