//! Renders parts as HTML sections, each with an optional chart above its table.

use std::fmt::Write;

use crate::plot::{ChartData, ChartType, ColumnKind, Value, escape_xml, group_thousands};
use records::Status;
use streaming_records::ChartKind;

use crate::labels::label;
use crate::part::{Cell, Column, Part};
use crate::{cards, cell_format};

/// Row limit of a table. A note below the table reports omitted rows.
const MAX_TABLE_ROWS: usize = 500;

/// The number of columns that fit on a phone. The rows of a wider table are stacked there.
const MAX_NARROW_COLUMNS: usize = 3;
/// The length of the longest text that stays in a column of a wide table.
const MAX_CELL_BYTES: usize = 44;

const MIN_OVERVIEW_PARTS: usize = 3;

const STYLE: &str = include_str!("../templates/page.css");

/// Renders the complete HTML page.
pub(crate) fn render(title: &str, parts: &[Part]) -> Result<String, String> {
    let (summary, status) = crate::summary::summarize(parts);
    let class = status.map_or("", status_class);
    let mut body = format!("<p class=\"summary {class}\">{}</p>\n", escape_xml(&summary));
    body += &overview(parts);

    // A part with a status and no rows needs no section if there is an overview, which shows all of it.
    let is_shown = |part: &Part| {
        parts.len() < MIN_OVERVIEW_PARTS || !part.rows.is_empty() || part.heading.status.is_none()
    };
    for (number, part) in parts.iter().enumerate().filter(|(_, part)| is_shown(part)) {
        let heading = &part.heading;
        let title = &heading_of(part);
        let class = class_attribute(heading.status.map_or("", status_class));
        let _ = write!(body, "<section id=\"part-{number}\"{class}>\n<h2>{}</h2>\n", escape_xml(title));
        if let Some(text) = &heading.text {
            let _ = writeln!(body, "<p>{}</p>", escape_xml(text));
        }

        match heading.draw {
            Some(ChartKind::Tiles) if !part.rows.is_empty() => body += &cards::tiles(part),
            Some(ChartKind::Flow) if !part.rows.is_empty() => body += &cards::flow(part),
            None if cards::has_problems(part) => body += &cards::problems(part),
            Some(drawing) if !part.rows.is_empty() => {
                let chart = render_chart(part, drawing).map_err(|error| format!("{title}: {error}"))?;
                let _ = writeln!(body, "<div class=\"chart\">{chart}</div>");
                let _ = write!(
                    body,
                    "<details><summary>{}</summary>\n{}</details>\n",
                    row_count_label(part.rows.len()),
                    render_table(part)
                );
            }
            _ if part.rows.is_empty() && (heading.draw.is_some() || heading.text.is_none()) => {
                body += "<p>Nothing.</p>\n";
            }
            _ => body += &render_table(part),
        }

        body += "</section>\n";
    }

    Ok(crate::plot::html_page(title, STYLE, &format!("<h1>{}</h1>\n{body}", escape_xml(title))))
}

fn heading_of(part: &Part) -> String {
    match (&*part.heading.title, part.is_titled) {
        ("", _) => "Rows".to_owned(),
        (title, true) => title.to_owned(),
        (record, false) => label(record),
    }
}

/// Lists the sections with their statuses.
fn overview(parts: &[Part]) -> String {
    let entry = |(number, part): (usize, &Part)| {
        let (title, Some(status)) = (escape_xml(&heading_of(part)), part.heading.status) else { return None };
        let word = match status {
            Status::Pass => "ok",
            Status::Warn => "warning",
            Status::Fail => "failing",
            Status::Unknown | Status::NotApplicable => "not checked",
        };

        let name =
            if part.rows.is_empty() { title } else { format!("<a href=\"#part-{number}\">{title}</a>") };
        Some(format!(
            "<li class=\"{}\"><b>{name}</b> <em>{word}</em><br>{}</li>\n",
            status_class(status),
            escape_xml(part.heading.text.as_deref().unwrap_or_default())
        ))
    };

    let link = |(number, part): (usize, &Part)| {
        if part.heading.status.is_none() {
            Some(format!("<a href=\"#part-{number}\">{}</a>", escape_xml(&heading_of(part))))
        } else {
            None
        }
    };

    if parts.len() < MIN_OVERVIEW_PARTS {
        return String::new();
    }

    let entries: String = parts.iter().enumerate().filter_map(entry).collect();
    let links: Vec<_> = parts.iter().enumerate().filter_map(link).collect();
    format!(
        "<nav aria-label=\"Overview\"><ul class=\"tiles\">\n{entries}</ul><p>{}</p></nav>\n",
        links.join(" · ")
    )
}

fn class_attribute(name: &str) -> String {
    if name.is_empty() { String::new() } else { format!(" class=\"{name}\"") }
}

fn status_class(status: Status) -> &'static str {
    match status {
        Status::Pass => "pass",
        Status::Warn | Status::Unknown => "warn",
        Status::Fail => "fail",
        Status::NotApplicable => "",
    }
}

fn row_count_label(rows: usize) -> String {
    if rows == 1 { "1 row".to_owned() } else { format!("{} rows", group_thousands(&rows.to_string())) }
}

fn render_chart(part: &Part, drawing: ChartKind) -> crate::plot::Result<String> {
    let day_micros = |cell: &Cell| match cell {
        Cell::Text(text) => Some(i64::from(values::time::parse_days(text)?) * values::time::MICROS_PER_DAY),
        _ => None,
    };
    let mut columns = part.columns.clone();

    // A table shows dates as they are, but they can be the axis of a line.
    if drawing == ChartKind::Line && columns.iter().all(|column| column.kind != ColumnKind::Time) {
        let has_dates = |col: &usize| {
            part.rows.iter().all(|row| row[*col] == Cell::Empty || day_micros(&row[*col]).is_some())
        };
        if let Some(col) = (0..columns.len()).find(has_dates) {
            columns[col].kind = ColumnKind::Time;
        }
    }

    let mut rows = ChartData::new(
        "",
        columns.iter().map(|column| crate::plot::Column::new(&column.name, column.kind)).collect(),
    );
    let chart_value = |(cell, column): (&Cell, &Column)| match cell {
        Cell::Empty => Value::Null,
        Cell::Text(_) if column.kind == ColumnKind::Time => day_micros(cell).map_or(Value::Null, Value::Time),
        Cell::Time(time_us) | Cell::TimeText(time_us, _) if column.kind == ColumnKind::Time => {
            Value::Time(*time_us)
        }
        Cell::Time(time_us) => Value::Text(cell_format::format_time(*time_us, true)),
        Cell::Number(text) if column.kind == ColumnKind::Number => {
            text.parse().map_or(Value::Null, Value::Number)
        }
        Cell::Number(text) | Cell::Text(text) | Cell::TimeText(_, text) | Cell::Nested(text) => {
            Value::Text(text.clone())
        }
    };

    for row in &part.rows {
        rows.push(row.iter().zip(&columns).map(chart_value).collect());
    }

    rows.to_svg(match drawing {
        ChartKind::Line => ChartType::Line,
        ChartKind::Bar | ChartKind::Tiles | ChartKind::Flow => ChartType::Bar,
        ChartKind::Heat => ChartType::Heat,
        ChartKind::Span => ChartType::Span,
    })
}

fn render_table(part: &Part) -> String {
    let Some(first_row) = part.rows.first() else { return String::new() };
    let days: Vec<_> = (0..part.columns.len()).map(|col| common_day(part, col)).collect();
    let is_multiline = |col: &usize| {
        part.rows.iter().any(|row| matches!(&row[*col], Cell::Text(text) if text.trim_end().contains('\n')))
    };

    // Multi-line texts, such as a diff, are shown below their row.
    let (multiline_columns, columns): (Vec<_>, Vec<_>) = (0..part.columns.len()).partition(is_multiline);
    // A column with the same value in every row is shown once above the table, unless no column would be left.
    let is_constant =
        |col: &usize| part.rows.len() > 2 && part.rows.iter().all(|row| row[*col] == first_row[*col]);
    let (constant_columns, columns): (Vec<_>, Vec<_>) = columns.into_iter().partition(is_constant);
    let (constant_columns, columns) =
        if columns.is_empty() { (columns, constant_columns) } else { (constant_columns, columns) };

    // Hide checksums when a diff is shown.
    let is_checksum =
        |col: &usize| !multiline_columns.is_empty() && part.columns[*col].name.ends_with("_sha256");
    let columns: Vec<_> = columns.into_iter().filter(|col| !is_checksum(col)).collect();
    let (columns, prose_columns) = split_off_prose(part, columns);
    let is_wide = columns.len() > MAX_NARROW_COLUMNS || !prose_columns.is_empty();
    let format_cell = |row: &[Cell], col: usize| match &row[col] {
        Cell::Number(text) if part.is_verbatim => text.clone(),
        cell => cell_format::to_html(cell, days[col].is_none()),
    };

    let name_of = |col: usize| escape_xml(&label(&part.columns[col].name));
    let mut table = String::new();
    if !constant_columns.is_empty() {
        let describe = |col: &usize| format!("<b>{}</b> {}", name_of(*col), format_cell(first_row, *col));
        let _ = writeln!(
            table,
            "<p>In every row: {}</p>",
            constant_columns.iter().map(describe).collect::<Vec<_>>().join(", ")
        );
    }

    let _ = write!(table, "<div><table{}>\n<tr>", class_attribute(if is_wide { "wide" } else { "" }));
    for &col in &columns {
        let column = &part.columns[col];
        let day = &days[col];
        let day = day.as_ref().map_or_else(String::new, |day| format!(" <small>{day} UTC</small>"));
        let _ = write!(table, "<th{}>{}{day}", class_attribute(alignment_class(column)), name_of(col));
    }

    for row in part.rows.iter().take(MAX_TABLE_ROWS) {
        table += "\n<tr>";
        for &col in &columns {
            let column = &part.columns[col];
            let colour = cell_format::colour_class(column, &row[col]);
            let class = class_attribute(if colour.is_empty() { alignment_class(column) } else { colour });
            let data_label =
                if is_wide { format!(" data-label=\"{}\"", name_of(col)) } else { String::new() };
            let _ = write!(table, "<td{class}{data_label}>{}", format_cell(row, col));
        }

        let paragraphs = prose_columns.iter().filter(|&&col| row[col] != Cell::Empty);
        let paragraphs: String = paragraphs
            .map(|&col| format!("<p><b>{}</b> {}</p>", name_of(col), format_cell(row, col)))
            .collect();
        if !paragraphs.is_empty() {
            let _ = write!(table, "\n<tr class=\"more\"><td colspan=\"{}\">{paragraphs}", columns.len());
        }
        for &col in multiline_columns.iter().filter(|&&col| row[col] != Cell::Empty) {
            let _ =
                write!(table, "\n<tr><td colspan=\"{}\"><pre>{}</pre>", columns.len(), format_cell(row, col));
        }
    }

    table += "\n</table></div>\n";
    if part.rows.len() > MAX_TABLE_ROWS {
        let _ = writeln!(table, "<p>The first {MAX_TABLE_ROWS} of {}.</p>", row_count_label(part.rows.len()));
    }
    table
}

/// Splits off the columns with sentences or long identifiers, which go below their row if the table is wide.
fn split_off_prose(part: &Part, columns: Vec<usize>) -> (Vec<usize>, Vec<usize>) {
    let is_short = |col: &usize| {
        part.rows.iter().all(|row| !matches!(&row[*col], Cell::Text(text) if text.len() > MAX_CELL_BYTES))
    };
    if columns.len() <= MAX_NARROW_COLUMNS || !columns.iter().any(is_short) {
        return (columns, Vec::new());
    }
    columns.into_iter().partition(is_short)
}

fn alignment_class(column: &Column) -> &'static str {
    if column.kind == ColumnKind::Number { "n" } else { "" }
}

/// Returns the date of a time column if all its times fall on the same day.
fn common_day(part: &Part, col: usize) -> Option<String> {
    let days = part.rows.iter().filter_map(|row| match &row[col] {
        Cell::Time(time_us) => Some(time_us.div_euclid(values::time::MICROS_PER_DAY)),
        _ => None,
    });
    let mut days = days.peekable();
    let first_day = *days.peek()?;

    // A lone date, such as the end of a waiver, belongs in its cell.
    let is_single_day =
        part.rows.len() > 2 && part.columns[col].kind == ColumnKind::Time && days.all(|day| day == first_day);
    if !is_single_day {
        return None;
    }
    Some(cell_format::format_time(first_day * values::time::MICROS_PER_DAY, true)[..10].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_all_text() {
        let markup = "</td><script>alert(1)</script>";
        let line = serde_json::json!({"record": markup, markup: markup}).to_string();
        let page = render(markup, &crate::part::read_parts(line.as_bytes()).unwrap()).unwrap();
        assert!(!page.contains("<script") && page.matches("&lt;script&gt;").count() == 5, "{page}");
    }

    #[test]
    fn shows_a_diff_below_its_row() {
        let line =
            serde_json::json!({"record": "change", "path": "/a", "after_sha256": "0", "diff": "-b\n+<c>\n"});
        let page = render("P", &crate::part::read_parts(line.to_string().as_bytes()).unwrap()).unwrap();
        assert!(
            page.contains("<tr><td>/a\n<tr><td colspan=\"1\"><pre>-b\n+&lt;c&gt;</pre>\n</table>"),
            "{page}"
        );
    }

    #[test]
    fn chart_errors_name_the_part_and_an_empty_part_has_a_placeholder() {
        let head = "{\"record\":\"page-part\",\"title\":\"T\",\"draw\":\"line\"}\n";
        let page =
            |rows: &str| render("P", &crate::part::read_parts(format!("{head}{rows}").as_bytes()).unwrap());
        assert!(page("").unwrap().contains("Nothing."));
        assert!(page("{\"a\":\"x\"}").unwrap_err().starts_with("T: "));
    }
}
