//! Lines of JSON, as parts with columns.

use ndjson::Value;
use page_records::PagePart;
use values::time;

/// A part of the page.
#[derive(Debug, Default)]
pub(crate) struct Part {
    pub(crate) head: PagePart,
    pub(crate) columns: Vec<Column>,
    /// A value for each column; rows that came before a column are shorter.
    pub(crate) rows: Vec<Vec<Cell>>,
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: plot::ColumnKind,
}

/// What a field holds.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Cell {
    #[default]
    Nothing,
    /// As it was written.
    Number(String),
    /// Microseconds since 1970.
    Time(i64),
    /// Text, or any other JSON as it was written.
    Text(String),
}

/// So many values and gaps a table has room for: rows that share no field are no table.
const CELLS: usize = 1 << 24;

/// What a part says of itself.
const FIELDS: [&str; 4] = ["title", "text", "status", "draw"];

/// What a person reviews of a finding. Those of a scan have a dozen fields more.
const REVIEWED: &str =
    "tool target check status severity file line current want why fix ref package exploited";

/// The parts of a stream of records: those it says, and one for each kind of record where it says none.
pub(crate) fn read(lines: &[u8]) -> Result<Vec<Part>, String> {
    let mut parts: Vec<Part> = Vec::new();
    let mut said = false;
    for (number, line) in (1..).zip(lines.split(|byte| *byte == b'\n')) {
        if line.trim_ascii().is_empty() {
            continue;
        }
        let (record, fields) = fields(line).map_err(|why| format!("line {number}: {why}"))?;
        if record == "page-part" {
            if let Some((name, _)) = fields.iter().find(|(name, _)| !FIELDS.contains(&name.as_str())) {
                return Err(format!(
                    "line {number}: a part has no field `{name}`; there are: {}",
                    FIELDS.join(", ")
                ));
            }
            let head = serde_json::from_slice(line).map_err(|why| format!("line {number}: {why}"))?;
            parts.push(Part { head, ..Part::default() });
            said = true;
            continue;
        }
        if !said && parts.last().is_none_or(|part| part.head.title != record) {
            parts.push(Part { head: PagePart { title: record, ..PagePart::default() }, ..Part::default() });
        }
        if let Some(part) = parts.last_mut() {
            part.add(fields);
            if part.rows.len().saturating_mul(part.columns.len()) > CELLS {
                return Err(format!("line {number}: the fields of these rows differ too much for a table"));
            }
        }
    }
    parts.iter_mut().for_each(Part::settle);
    if !said {
        for part in parts.iter_mut().filter(|part| part.head.title == "finding") {
            part.worst_first();
            part.without_details();
        }
    }
    Ok(parts)
}

/// The kind of a record, and its other fields.
fn fields(line: &[u8]) -> Result<(String, Vec<(String, Cell)>), ndjson::ScanError> {
    let (mut record, mut fields) = (String::new(), Vec::new());
    ndjson::for_each_field(line, |name, value| match (&*name.decode(), value.text()) {
        ("record", Some(kind)) => record = kind.into_owned(),
        (name, _) => fields.push((name.to_owned(), cell(&value))),
    })?;
    Ok((record, fields))
}

fn cell(value: &Value) -> Cell {
    match value {
        Value::Missing | Value::Null => Cell::Nothing,
        Value::Bool(yes) => Cell::Text(if *yes { "yes" } else { "no" }.to_owned()),
        Value::Number(text) => Cell::Number((*text).to_owned()),
        Value::Text(text) => {
            let text = text.decode();
            // A day is no moment to whoever reads a table.
            let time = time::parse_micros(&text).filter(|_| time::parse_days(&text).is_none());
            time.map_or_else(|| Cell::Text(text.into_owned()), Cell::Time)
        }
        Value::Array(text) | Value::Object(text) => Cell::Text((*text).to_owned()),
    }
}

impl Part {
    fn add(&mut self, fields: Vec<(String, Cell)>) {
        let mut row = vec![Cell::Nothing; self.columns.len()];
        for (name, cell) in fields {
            let at = self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
                self.columns.push(Column { name, kind: plot::ColumnKind::Text });
                row.push(Cell::Nothing);
                row.len() - 1
            });
            row[at] = cell;
        }
        self.rows.push(row);
    }

    /// Puts the findings first that ask for something.
    fn worst_first(&mut self) {
        let at = |name: &str| self.columns.iter().position(|column| column.name == name);
        let (Some(status), Some(severity)) = (at("status"), at("severity")) else { return };
        let rank = |cell: &Cell, words: &[&str]| match cell {
            Cell::Text(word) => words.iter().position(|known| known == word).unwrap_or(words.len()),
            _ => words.len(),
        };
        self.rows.sort_by_key(|row| {
            (
                rank(&row[status], &["fail", "unknown", "warn", "pass"]),
                rank(&row[severity], &["critical", "high", "medium", "low", "info"]),
            )
        });
    }

    /// Leaves room for reason and fix in the findings of a scan: of a package its name, and nothing that
    /// only programs read.
    fn without_details(&mut self) {
        if !self.columns.iter().any(|column| column.name == "package") {
            return;
        }
        let mut left_out = Vec::new();
        for at in (0..self.columns.len()).rev() {
            if !REVIEWED.split(' ').any(|name| name == self.columns[at].name) {
                left_out.insert(0, self.columns.remove(at).name);
                self.rows.iter_mut().for_each(|row| drop(row.remove(at)));
            }
        }
        if !left_out.is_empty() {
            self.head.text = Some(format!("Not shown: {}.", left_out.join(", ")));
        }
        let Some(at) = self.columns.iter().position(|column| column.name == "package") else { return };
        for row in &mut self.rows {
            if let Cell::Text(text) = &mut row[at]
                && let Ok(package) = serde_json::from_str::<serde_json::Value>(text)
                && let Some(name) = package["name"].as_str()
            {
                name.clone_into(text);
            }
        }
    }

    /// Says what columns hold, once all rows are there, and leaves out those that hold nothing.
    fn settle(&mut self) {
        for row in &mut self.rows {
            row.resize(self.columns.len(), Cell::Nothing);
        }
        for at in (0..self.columns.len()).rev() {
            let mut cells =
                self.rows.iter().map(|row| &row[at]).filter(|cell| **cell != Cell::Nothing).peekable();
            if cells.peek().is_none() {
                self.columns.remove(at);
                self.rows.iter_mut().for_each(|row| drop(row.remove(at)));
                continue;
            }
            let all = |is: fn(&Cell) -> bool| cells.clone().all(is);
            self.columns[at].kind = match () {
                () if all(|cell| matches!(cell, Cell::Number(_))) => plot::ColumnKind::Number,
                () if all(|cell| matches!(cell, Cell::Time(_))) => plot::ColumnKind::Time,
                () => plot::ColumnKind::Text,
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
    fn each_kind_of_record_is_a_part_and_fields_are_columns_as_they_come() {
        let lines = b"{\"record\":\"a\",\"x\":1}\n{\"record\":\"a\",\"y\":[1],\"x\":2.50,\"z\":null}\n\n{\"record\":\"b\",\"at\":\"2026-01-01T00:00:00Z\"}\n";
        let parts = read(lines).unwrap();
        assert_eq!(parts.iter().map(|part| &*part.head.title).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!((names(&parts[0]), names(&parts[1])), (vec!["x", "y"], vec!["at"]));
        assert_eq!(parts[0].rows[0], [Cell::Number("1".into()), Cell::Nothing]);
        assert_eq!(parts[0].rows[1], [Cell::Number("2.50".into()), Cell::Text("[1]".into())]);
        assert_eq!(
            (parts[0].columns[0].kind, parts[1].columns[0].kind),
            (plot::ColumnKind::Number, plot::ColumnKind::Time)
        );
    }

    #[test]
    fn a_finding_of_a_scan_names_its_package_and_what_is_not_shown() {
        let line = br#"{"record":"finding","aliases":["a"],"why":"w","package":{"name":"zlib","type":"deb"},"cvss":"c"}"#;
        let part = read(line).unwrap().remove(0);
        assert_eq!(names(&part), ["why", "package"]);
        assert_eq!(part.rows, [[Cell::Text("w".into()), Cell::Text("zlib".into())]]);
        assert_eq!(part.head.text.as_deref(), Some("Not shown: aliases, cvss."));
    }

    #[test]
    fn what_is_said_to_be_a_part_holds_all_up_to_the_next() {
        let lines = b"{\"record\":\"page-part\",\"title\":\"One\"}\n{\"x\":1}\n{\"record\":\"b\",\"x\":\"n\"}\n{\"record\":\"page-part\",\"title\":\"None\"}\n";
        let parts = read(lines).unwrap();
        assert_eq!(
            parts.iter().map(|part| (&*part.head.title, part.rows.len())).collect::<Vec<_>>(),
            [("One", 2), ("None", 0)]
        );
        assert_eq!(parts[0].columns[0].kind, plot::ColumnKind::Text);
        assert!(read(b"{\"x\":1}\n{\"x\":").unwrap_err().starts_with("line 2: column "));
        assert!(read(b"{\"record\":\"page-part\",\"titel\":\"x\"}").unwrap_err().contains("titel"));
    }
}
