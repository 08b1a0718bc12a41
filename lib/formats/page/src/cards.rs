//! Renders rows as boxes: problems with their remedies, tiles, and the steps of a flow.

use std::fmt::Write;

use crate::plot::escape_xml;

use crate::cell_format::{colour_class, to_html};
use crate::labels::label;
use crate::part::{Cell, Part};

const MAX_BOXES: usize = 500;
/// The greatest number of steps that may precede a step in the picture of a flow.
const MAX_FLOW_DEPTH: usize = 20;

struct Row<'a> {
    part: &'a Part,
    cells: &'a [Cell],
}

fn rows(part: &Part) -> impl Iterator<Item = Row<'_>> {
    part.rows.iter().take(MAX_BOXES).map(move |cells| Row { part, cells })
}

fn omitted(part: &Part) -> String {
    if part.rows.len() > MAX_BOXES {
        format!("<p>The first {MAX_BOXES} of {}.</p>\n", part.rows.len())
    } else {
        String::new()
    }
}

impl Row<'_> {
    fn text(&self, name: &str) -> &str {
        match self.part.column_index(name).map(|col| &self.cells[col]) {
            Some(Cell::Text(text)) => text,
            _ => "",
        }
    }

    fn html(&self, name: &str) -> String {
        self.part.column_index(name).map_or_default(|col| to_html(&self.cells[col], true))
    }

    /// Returns the CSS class and the HTML of the row's `status` or `state`; both are empty if it has neither.
    fn state(&self) -> (&'static str, String) {
        let col = self.part.column_index("status").or(self.part.column_index("state"));
        col.map_or(("", String::new()), |col| {
            (
                colour_class(&self.part.columns[col], &self.cells[col]),
                to_html(&self.cells[col], true).replace('_', " "),
            )
        })
    }

    /// Returns the HTML of each field that has a value and is not among those already `shown`.
    fn details(&self, shown: &[&str]) -> impl Iterator<Item = String> {
        let fields =
            self.part.columns.iter().zip(self.cells).filter(move |(column, cell)| {
                **cell != Cell::Empty && !shown.contains(&column.name.as_str())
            });
        fields.map(|(column, cell)| {
            format!("<span>{}:</span> {}", escape_xml(&label(&column.name)), to_html(cell, true))
        })
    }

    fn tile(&self) -> String {
        let first = self.part.columns.first().map_or("", |column| &column.name);
        let (colour, state) = self.state();
        let lines: String =
            self.details(&[first, "status", "state"]).flat_map(|line| ["<br>".to_owned(), line]).collect();
        format!("<li class=\"{colour}\"><b>{}</b> <em>{state}</em>{lines}</li>\n", self.html(first))
    }
}

/// Whether the rows are findings, which a person reads one by one.
pub(crate) fn has_problems(part: &Part) -> bool {
    ["status", "why"].iter().all(|name| part.column_index(name).is_some())
}

/// Escapes a text, and marks what is between backquotes as code.
fn with_code(text: &str) -> String {
    if text.matches('`').count() % 2 == 1 {
        return escape_xml(text);
    }
    text.split('`')
        .map(escape_xml)
        .enumerate()
        .map(|(index, piece)| if index % 2 == 1 { format!("<code>{piece}</code>") } else { piece })
        .collect()
}

/// Renders each finding as a card. Those that pass or do not apply come last, in a collapsed section.
pub(crate) fn problems(part: &Part) -> String {
    let card = |row: &Row| {
        let (colour, state) = row.state();
        let names: Vec<_> = ["target", "check"]
            .map(|name| row.html(name))
            .into_iter()
            .filter(|name| !name.is_empty())
            .collect();
        let mut html = format!(
            "<article class=\"{colour}\"><h3><em>{state}</em> {}</h3>\n<p>{}</p>\n",
            names.join(": "),
            with_code(row.text("why"))
        );

        let details: Vec<_> =
            row.details(&["status", "target", "check", "why", "fix", "next", "tool"]).collect();
        if !details.is_empty() {
            _ = writeln!(html, "<p class=\"details\">{}</p>", details.join(" · "));
        }
        if !row.text("fix").is_empty() {
            _ = writeln!(html, "<p><b>What to do:</b> {}</p>", with_code(row.text("fix")));
        }

        if !row.text("next").is_empty() {
            _ = writeln!(html, "<pre><code>{}</code></pre>", row.html("next"));
        }
        html + "</article>\n"
    };

    let (settled, open): (Vec<_>, Vec<_>) =
        rows(part).partition(|row| ["pass", "not_applicable"].contains(&row.text("status")));
    let mut html: String = open.iter().map(card).collect();
    if !settled.is_empty() {
        _ = writeln!(
            html,
            "<details><summary>{} without a problem</summary>\n{}</details>",
            settled.len(),
            settled.iter().map(card).collect::<String>()
        );
    }

    html + &omitted(part)
}

pub(crate) fn tiles(part: &Part) -> String {
    format!(
        "<ul class=\"tiles\">\n{}</ul>\n{}",
        rows(part).map(|row| row.tile()).collect::<String>(),
        omitted(part)
    )
}

/// Renders the steps as tiles in columns. A step is in the column after the last step that writes what it reads.
pub(crate) fn flow(part: &Part) -> String {
    let steps: Vec<_> = rows(part).collect();
    let writers = |step: &Row| -> Vec<_> {
        let is_read =
            |name: &str| !name.is_empty() && step.text("reads").split(", ").any(|input| input == name);
        (0..steps.len()).filter(|other| is_read(steps[*other].text("writes"))).collect()
    };
    let writers: Vec<_> = steps.iter().map(writers).collect();
    let mut depths = vec![0; steps.len()];

    // Each round moves every step behind its writers. The rounds are limited, because a cycle would never settle.
    for _ in 0..steps.len().min(MAX_FLOW_DEPTH) {
        depths = writers
            .iter()
            .map(|writers| writers.iter().map(|writer| depths[*writer] + 1).max().unwrap_or(0))
            .collect();
    }

    let column = |depth: usize| {
        let tiles: String = steps
            .iter()
            .zip(&depths)
            .filter(|(_, own)| **own == depth)
            .map(|(step, _)| step.tile())
            .collect();
        if tiles.is_empty() { None } else { Some(format!("<ul class=\"tiles\">\n{tiles}</ul>\n")) }
    };

    format!(
        "<div class=\"flow\">\n{}</div>\n{}",
        (0..=MAX_FLOW_DEPTH).filter_map(column).collect::<String>(),
        omitted(part)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_drawn_behind_those_that_it_reads() {
        let lines = br#"{"step":"store","reads":"a, b"}
            {"step":"sum","reads":"a","writes":"b"}
            {"step":"copy","writes":"a"}"#;
        let html = flow(&crate::part::read_parts(lines).unwrap()[0]);
        let firsts: Vec<_> = html
            .split("<ul")
            .skip(1)
            .filter_map(|column| column.split("<b>").nth(1)?.split('<').next())
            .collect();
        assert_eq!(firsts, ["copy", "sum", "store"]);
    }
}
