//! Renders a self-contained HTML page with a chart and its rows, without scripts or external resources.

use std::fmt::Write;

use crate::plot::frame::escape_xml;
use crate::plot::{ChartData, ColumnKind};

/// The maximum number of rows in the HTML table; further rows are omitted.
const MAX_TABLE_ROWS: usize = 1000;

/// The CSS shared by all pages.
const BASE_CSS: &str = include_str!("page.css");

/// Builds an HTML page from a title, extra CSS and an HTML body. Its content security policy blocks scripts
/// and network requests, whatever the body contains.
pub fn html_page(title: &str, style: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<meta name=\"color-scheme\" content=\"light dark\">\n\
         <title>{}</title>\n<style>\n{BASE_CSS}{style}</style>\n{body}</html>\n",
        escape_xml(title)
    )
}

pub(crate) fn chart_page(data: &ChartData, svg: &str) -> String {
    let mut table = String::new();
    let class =
        |column: &crate::plot::Column| if column.kind == ColumnKind::Number { " class=\"n\"" } else { "" };
    for column in &data.columns {
        let _ = write!(table, "<th scope=\"col\"{}>{}</th>", class(column), escape_xml(&column.name));
    }

    table.push_str("</tr></thead><tbody>\n");
    for row in data.rows.iter().take(MAX_TABLE_ROWS) {
        table.push_str("<tr>");
        for (value, column) in row.iter().zip(&data.columns) {
            let _ = write!(table, "<td{}>{}</td>", class(column), escape_xml(&value.label()));
        }
        table.push_str("</tr>\n");
    }

    let summary = match data.len() {
        1 => "1 row".to_owned(),
        total if total > MAX_TABLE_ROWS => format!("{MAX_TABLE_ROWS} of {total} rows"),
        total => format!("{total} rows"),
    };

    let title = if data.title.is_empty() { "Rows" } else { &data.title };
    let body = format!(
        "{svg}<details><summary>{summary}</summary>\n\
         <div><table><thead><tr>{table}</tbody></table></div></details>\n"
    );
    html_page(title, "", &body)
}
