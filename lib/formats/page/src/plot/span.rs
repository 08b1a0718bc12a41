//! Draws timelines (Gantt charts): one row for each name, and one bar for each time span.

use std::fmt::Write;

use crate::plot::frame::{Frame, ellipsize, escape_xml, text_width};
use crate::plot::scale::{self, Scale, to_f64};
use crate::plot::{ChartData, ColumnKind, Error, Result};

/// The height of a row, in pixels.
const ROW_HEIGHT: f64 = 24.0;
/// The maximum number of rows in a readable chart.
const MAX_ROWS: usize = 100;
/// The minimum bar width in pixels, which keeps very short spans visible.
const MIN_BAR_WIDTH: f64 = 2.0;

pub(crate) fn draw(data: &ChartData) -> Result<String> {
    let columns_of_kind = |kind: ColumnKind| {
        let columns = data.columns.iter().enumerate();
        columns.filter(move |(_, column)| column.kind == kind).map(|(index, _)| index)
    };
    let mut time_columns = columns_of_kind(ColumnKind::Time);
    let mut text_columns = columns_of_kind(ColumnKind::Text);
    let (Some(start_column), Some(end_column), Some(name_column)) =
        (time_columns.next(), time_columns.next(), text_columns.next())
    else {
        return Err(Error::MissingSpanColumns);
    };

    let kind_column = text_columns.next();
    let all_times = || {
        data.rows
            .iter()
            .flat_map(|row| [row[start_column].axis_value(), row[end_column].axis_value()])
            .flatten()
    };
    let (earliest_time, latest_time) = all_times()
        .fold((f64::MAX, f64::MIN), |(earliest_time, latest_time), time| {
            (earliest_time.min(time), latest_time.max(time))
        });
    if earliest_time > latest_time {
        return Err(Error::Empty);
    }

    let mut names = Vec::new();
    let mut kinds = Vec::new();
    let mut spans = Vec::new();
    for row in &data.rows {
        let Some(starts_at) = row[start_column].axis_value() else { continue };
        // A span without an end is still running, so it extends to the latest time.
        let ends_at = row[end_column].axis_value().unwrap_or(latest_time).max(starts_at);
        let kind = kind_column.map_or_else(String::new, |column| row[column].label().into_owned());
        let row = intern(&mut names, row[name_column].label().into_owned());
        let kind = intern(&mut kinds, kind);
        spans.push((row, kind, starts_at, ends_at));
    }

    for (items, count, max) in
        [("names", names.len(), MAX_ROWS), ("kinds", kinds.len(), crate::plot::series::MAX_SERIES)]
    {
        if count > max {
            return Err(Error::TooMany { items, count, max });
        }
    }

    let legend: Vec<_> = kinds.iter().map(String::as_str).collect();
    let mut frame = Frame::new(&data.title, &legend, "");
    let max_label_width =
        names.iter().map(|row_name| text_width(&ellipsize(row_name, 260.0, 13.0), 13.0)).fold(0.0, f64::max);
    frame.left += max_label_width + 10.0;
    frame.bottom = frame.top + ROW_HEIGHT * to_f64(names.len()) + 4.0;

    let padding = if latest_time <= earliest_time { 1e6 } else { 0.0 };
    let x_scale = Scale {
        min: earliest_time,
        max: latest_time + padding,
        start: frame.left,
        end: frame.right - MIN_BAR_WIDTH,
    };

    let ticks = scale::time_ticks(earliest_time, latest_time + padding, 9);
    frame.draw_x_grid(x_scale, &ticks);
    for (row, row_name) in names.iter().enumerate() {
        let y = frame.top + ROW_HEIGHT * (to_f64(row) + 0.5) + 4.5;
        frame.draw_text(
            (frame.left - 8.0, y),
            r#"class="name" text-anchor="end""#,
            &ellipsize(row_name, 260.0, 13.0),
        );
    }

    for (row, kind, starts_at, ends_at) in spans {
        let x = x_scale.position(starts_at);
        let y = frame.top + ROW_HEIGHT * to_f64(row) + 4.0;
        let bar_width = (x_scale.position(ends_at) - x).max(MIN_BAR_WIDTH);
        let seconds = scale::format_number((ends_at - starts_at) / 1e6);
        let row_name = escape_xml(&names[row]);
        let kind_name = escape_xml(&kinds[kind]);
        let _ = write!(
            frame.svg,
            r#"<rect class="f{kind}" x="{x:.1}" y="{y:.1}" width="{bar_width:.1}" height="{:.1}" rx="2"><title>{row_name}, {kind_name}: {seconds} s</title></rect>"#,
            ROW_HEIGHT - 8.0
        );
    }

    let day = ticks.iter().find_map(|tick| tick.sublabel.as_deref()).unwrap_or_default();
    frame.draw_x_name(format!("{day} (UTC)").trim());
    let description = format!("{} bars of {} names over time", data.len(), names.len());
    Ok(frame.finish(&data.title, &description))
}

/// Returns the index of `text` in `texts`, appending it if it is new.
fn intern(texts: &mut Vec<String>, text: String) -> usize {
    texts.iter().position(|existing| *existing == text).unwrap_or_else(|| {
        texts.push(text);
        texts.len() - 1
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::{ChartType, Column, Value};

    #[test]
    fn extends_spans_without_an_end_and_omits_spans_without_a_start() {
        let columns = [
            ("task", ColumnKind::Text),
            ("state", ColumnKind::Text),
            ("from", ColumnKind::Time),
            ("to", ColumnKind::Time),
        ];
        let mut chart_data = ChartData::new("", columns.map(|(name, kind)| Column::new(name, kind)).into());
        let mut push = |task: &str, state: &str, from: Value, to: Value| {
            chart_data.push(vec![Value::Text(task.into()), Value::Text(state.into()), from, to]);
        };

        let time = |seconds: i64| Value::Time(seconds * 1_000_000);
        push("a", "failed", time(0), time(10));
        push("a", "running", time(20), Value::Null);
        push("b", "queued", Value::Null, Value::Null);
        push("c", "done", time(5), time(100));

        let svg = chart_data.to_svg(ChartType::Span).unwrap();
        let tooltips: Vec<_> =
            svg.split("<title>").skip(2).filter_map(|rest| rest.split("</title>").next()).collect();
        assert_eq!(tooltips, ["a, failed: 10 s", "a, running: 80 s", "c, done: 95 s"]);
    }
}
