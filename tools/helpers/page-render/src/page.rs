//! The page: parts one below the other, drawings above their rows.

use std::fmt::Write;

use page_records::ChartKind;
use plot::{ChartData, ChartType, ColumnKind, Value, escape_xml, group_thousands};
use records::Status;

use crate::part::{Cell, Column, Part};
use crate::words;

/// More rows than this are left out of a table, and it says so.
const MOST: usize = 500;

const STYLE: &str = include_str!("../templates/page.css");

/// The whole page.
pub(crate) fn of(title: &str, parts: &[Part]) -> Result<String, String> {
    let mut body = String::new();
    for part in parts {
        let head = &part.head;
        let title = if head.title.is_empty() { "Rows" } else { &head.title };
        let _ = write!(
            body,
            "<section{}>\n<h2>{}</h2>\n",
            class(head.status.map_or("", shade)),
            escape_xml(title)
        );
        if let Some(text) = &head.text {
            let _ = writeln!(body, "<p>{}</p>", escape_xml(text));
        }
        match head.draw {
            Some(drawing) if !part.rows.is_empty() => {
                body += &drawn(part, drawing).map_err(|why| format!("{title}: {why}"))?;
                let _ = write!(
                    body,
                    "<details><summary>{}</summary>\n{}</details>\n",
                    counted(part.rows.len()),
                    table(part)
                );
            }
            _ if part.rows.is_empty() && (head.draw.is_some() || head.text.is_none()) => {
                body += "<p>Nothing.</p>\n";
            }
            _ => body += &table(part),
        }
        body += "</section>\n";
    }
    Ok(plot::html_page(title, STYLE, &format!("<h1>{}</h1>\n{body}", escape_xml(title))))
}

fn class(name: &str) -> String {
    if name.is_empty() { String::new() } else { format!(" class=\"{name}\"") }
}

fn shade(status: Status) -> &'static str {
    match status {
        Status::Pass => "pass",
        Status::Warn | Status::Unknown => "warn",
        Status::Fail => "fail",
        Status::NotApplicable => "",
    }
}

fn counted(rows: usize) -> String {
    if rows == 1 { "1 row".to_owned() } else { format!("{} rows", group_thousands(&rows.to_string())) }
}

fn drawn(part: &Part, drawing: ChartKind) -> plot::Result<String> {
    let columns = part.columns.iter().map(|column| plot::Column::new(&column.name, column.kind)).collect();
    let mut rows = ChartData::new("", columns);
    let value = |(cell, column): (&Cell, &Column)| match cell {
        Cell::Nothing => Value::Null,
        Cell::Time(time_us) if column.kind == ColumnKind::Time => Value::Time(*time_us),
        Cell::Time(time_us) => Value::Text(words::time(*time_us, true)),
        Cell::Number(text) if column.kind == ColumnKind::Number => {
            text.parse().map_or(Value::Null, Value::Number)
        }
        Cell::Number(text) | Cell::Text(text) => Value::Text(text.clone()),
    };
    for row in &part.rows {
        rows.push(row.iter().zip(&part.columns).map(value).collect());
    }
    rows.to_svg(match drawing {
        ChartKind::Line => ChartType::Line,
        ChartKind::Bar => ChartType::Bar,
        ChartKind::Heat => ChartType::Heat,
        ChartKind::Span => ChartType::Span,
    })
}

fn table(part: &Part) -> String {
    let Some(first) = part.rows.first() else { return String::new() };
    let days: Vec<_> = (0..part.columns.len()).map(|at| only_day(part, at)).collect();
    let has_lines = |at: &usize| {
        part.rows.iter().any(|row| matches!(&row[*at], Cell::Text(text) if text.trim_end().contains('\n')))
    };
    // Texts of several lines, such as a diff, stand below their row.
    let (below, columns): (Vec<_>, Vec<_>) = (0..part.columns.len()).partition(has_lines);
    let is_same = |at: &usize| part.rows.len() > 2 && part.rows.iter().all(|row| row[*at] == first[*at]);
    let (same, columns): (Vec<_>, Vec<_>) = columns.into_iter().partition(is_same);
    let (same, columns) = if columns.is_empty() { (columns, same) } else { (same, columns) };
    // Whoever sees what differs has no use for checksums.
    let is_checksum = |at: &usize| !below.is_empty() && part.columns[*at].name.ends_with("_sha256");
    let columns: Vec<_> = columns.into_iter().filter(|at| !is_checksum(at)).collect();
    let shown = |row: &[Cell], at: usize| match &row[at] {
        Cell::Nothing => String::new(),
        Cell::Number(text) => group_thousands(text),
        Cell::Time(time_us) => words::time(*time_us, days[at].is_none()),
        Cell::Text(text) => text.lines().map(escape_xml).collect::<Vec<_>>().join("\n"),
    };
    let mut table = String::new();
    if !same.is_empty() {
        let said = |at: &usize| format!("{} {}", escape_xml(&part.columns[*at].name), shown(first, *at));
        let _ = writeln!(table, "<p>All: {}</p>", same.iter().map(said).collect::<Vec<_>>().join(", "));
    }
    table += "<div><table>\n<tr>";
    for &at in &columns {
        let (column, day) = (&part.columns[at], &days[at]);
        let day = day.as_ref().map_or_else(String::new, |day| format!(" <small>{day} UTC</small>"));
        let _ = write!(table, "<th{}>{}{day}", class(side(column)), escape_xml(&column.name));
    }
    for row in part.rows.iter().take(MOST) {
        table += "\n<tr>";
        for &at in &columns {
            let column = &part.columns[at];
            let shade = words::colour(column, &row[at]);
            let class = class(if shade.is_empty() { side(column) } else { shade });
            let _ = write!(table, "<td{class}>{}", shown(row, at));
        }
        for &at in below.iter().filter(|&&at| row[at] != Cell::Nothing) {
            let _ = write!(table, "\n<tr><td colspan=\"{}\"><pre>{}</pre>", columns.len(), shown(row, at));
        }
    }
    table += "\n</table></div>\n";
    if part.rows.len() > MOST {
        let _ = writeln!(table, "<p>The first {MOST} of {}.</p>", counted(part.rows.len()));
    }
    table
}

fn side(column: &Column) -> &'static str {
    if column.kind == ColumnKind::Number { "n" } else { "" }
}

/// The day all times of a column are of, if there is one.
fn only_day(part: &Part, at: usize) -> Option<String> {
    let days = part.rows.iter().filter_map(|row| match &row[at] {
        Cell::Time(time_us) => Some(time_us.div_euclid(values::time::MICROS_PER_DAY)),
        _ => None,
    });
    let mut days = days.peekable();
    let first = *days.peek()?;
    let one = part.columns[at].kind == ColumnKind::Time && days.all(|day| day == first);
    one.then(|| words::time(first * values::time::MICROS_PER_DAY, true)[..10].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_is_markup() {
        let evil = "</td><script>alert(1)</script>";
        let line = serde_json::json!({"record": evil, evil: evil}).to_string();
        let page = of(evil, &crate::part::read(line.as_bytes()).unwrap()).unwrap();
        assert!(!page.contains("<script") && page.matches("&lt;script&gt;").count() == 5, "{page}");
    }

    #[test]
    fn what_differs_stands_below_its_row_line_by_line() {
        let line =
            serde_json::json!({"record": "change", "path": "/a", "after_sha256": "0", "diff": "-b\n+<c>\n"});
        let page = of("P", &crate::part::read(line.to_string().as_bytes()).unwrap()).unwrap();
        assert!(
            page.contains("<tr><td>/a\n<tr><td colspan=\"1\"><pre>-b\n+&lt;c&gt;</pre>\n</table>"),
            "{page}"
        );
    }

    #[test]
    fn what_cannot_be_drawn_is_told_by_its_title_and_nothing_is_nothing() {
        let head = "{\"record\":\"page-part\",\"title\":\"T\",\"draw\":\"line\"}\n";
        let page = |rows: &str| of("P", &crate::part::read(format!("{head}{rows}").as_bytes()).unwrap());
        assert!(page("").unwrap().contains("Nothing."));
        assert!(page("{\"a\":\"x\"}").unwrap_err().starts_with("T: "));
    }
}
