//! Draws heat maps: one coloured cell for each pair of values.

use std::collections::HashSet;
use std::fmt::Write;

use crate::plot::frame::{Frame, divide_evenly, ellipsize, escape_xml, text_width};
use crate::plot::scale::{self, Scale, to_f64};
use crate::plot::{ChartData, ColumnKind, Error, Result, Value};

/// The maximum number of columns; more would be too narrow to see.
const MAX_COLUMNS: usize = 400;
/// The maximum number of rows, each of which needs a readable label.
const MAX_ROWS: usize = 60;

/// The gradient stops from low to high, based on viridis: brightness increases with the value, also for
/// colour-blind readers.
const GRADIENT_STOPS: [[f64; 3]; 6] = [
    [68.0, 1.0, 84.0],
    [65.0, 68.0, 135.0],
    [42.0, 120.0, 142.0],
    [34.0, 168.0, 132.0],
    [122.0, 209.0, 81.0],
    [253.0, 231.0, 37.0],
];

pub(crate) fn draw(data: &ChartData) -> Result<String> {
    let value_column =
        data.columns.iter().rposition(|column| column.kind == ColumnKind::Number).filter(|index| *index >= 2);
    let Some(value_column) = value_column else {
        return Err(Error::NoNumberColumn(
            data.columns.iter().map(|column| &*column.name).collect::<Vec<_>>().join("`, `"),
        ));
    };

    let categories_of = |column: usize| {
        axis_categories(data.rows.iter().map(|row| &row[column]).collect(), data.columns[column].kind)
    };
    let x_values = categories_of(0);
    let y_values = categories_of(1);
    for (categories, limit) in [(&x_values, MAX_COLUMNS), (&y_values, MAX_ROWS)] {
        if categories.len() > limit {
            return Err(Error::TooMany { items: "values of a side", count: categories.len(), max: limit });
        }
    }

    let cell_values = || data.rows.iter().filter_map(|row| row[value_column].axis_value());
    let (min, max) =
        cell_values().fold((f64::MAX, f64::MIN), |(min, max), value| (min.min(value), max.max(value)));
    if min > max {
        return Err(Error::Empty);
    }

    let [column_axis_name, row_axis_name, value_name] =
        [0, 1, value_column].map(|column| &*data.columns[column].name);
    let mut frame = Frame::new(&data.title, &[], "");
    draw_colour_legend(&mut frame, value_name, min, max);
    frame.draw_text((24.0, frame.top + 10.0), "", row_axis_name);
    frame.top += 20.0;

    let labels: Vec<_> = y_values.iter().map(|value| ellipsize(&value.label(), 220.0, 13.0)).collect();
    frame.left += labels.iter().map(|label| text_width(label, 13.0)).fold(0.0, f64::max) + 10.0;
    let cell_width = divide_evenly(frame.right - frame.left, x_values.len()).min(80.0);
    let cell_height = (380.0 / to_f64(y_values.len())).clamp(18.0, 44.0);
    frame.bottom = frame.top + cell_height * to_f64(y_values.len());

    let mut drawn_cells = HashSet::new();
    for row in &data.rows {
        let cell = (
            x_values.iter().position(|value| *value == row[0]),
            y_values.iter().position(|value| *value == row[1]),
        );
        let ((Some(x), Some(y)), Some(value)) = (cell, row[value_column].axis_value()) else { continue };
        if !drawn_cells.insert((x, y)) {
            let cell_labels = [0, 1].map(|column| ellipsize(&row[column].label(), 260.0, 13.0));
            return Err(Error::DuplicateValue(cell_labels.join(", ")));
        }

        let fraction = if max > min { (value - min) / (max - min) } else { 1.0 };
        let x = frame.left + cell_width * to_f64(x);
        let y = frame.top + cell_height * to_f64(y);
        let gap = if cell_width > 6.0 { 1.0 } else { -0.3 };
        let _ = write!(
            frame.svg,
            r#"<rect fill="{}" x="{x:.1}" y="{y:.1}" width="{:.1}" height="{:.1}"><title>{}, {}: {}</title></rect>"#,
            gradient_colour(fraction),
            cell_width - gap,
            cell_height - 1.0,
            escape_xml(&row[0].label()),
            escape_xml(&row[1].label()),
            scale::format_number(value)
        );

        let label = scale::format_number(value);
        if text_width(&label, 12.0) + 6.0 < cell_width && cell_height >= 18.0 {
            let text_colour = if fraction > 0.55 { "#14171c" } else { "#fff" };
            let attributes = format!(
                r#"text-anchor="middle" style="fill:{text_colour};font-size:12px" pointer-events="none""#
            );
            frame.draw_text((x + cell_width / 2.0, y + cell_height / 2.0 + 4.0), &attributes, &label);
        }
    }

    for (index, label) in labels.iter().enumerate() {
        let y = frame.top + cell_height * (to_f64(index) + 0.5) + 4.5;
        frame.draw_text((frame.left - 8.0, y), r#"class="name" text-anchor="end""#, label);
    }

    draw_column_axis(&mut frame, &data.columns[0], &x_values, cell_width);
    let description = format!(
        "{value_name} by {column_axis_name} and {row_axis_name}, {} to {}",
        scale::format_number(min),
        scale::format_number(max)
    );
    Ok(frame.finish(&data.title, &description))
}

/// Labels the columns: many times with ticks, and anything else one by one.
fn draw_column_axis(frame: &mut Frame, column: &super::Column, x_values: &[Value], cell_width: f64) {
    let left = frame.left;
    let column_center = |index: usize| left + cell_width * (to_f64(index) + 0.5);
    if let (ColumnKind::Time, Some(first_time), Some(last_time)) =
        (column.kind, x_values[0].axis_value(), x_values[x_values.len() - 1].axis_value())
        && x_values.len() > 12
    {
        let x_scale = Scale {
            min: first_time,
            max: last_time,
            start: column_center(0),
            end: column_center(x_values.len() - 1),
        };
        let ticks = scale::time_ticks(first_time, last_time, 9);
        let x_labels: Vec<_> = ticks
            .iter()
            .map(|tick| (x_scale.position(tick.value), &*tick.label, tick.sublabel.as_deref()))
            .collect();
        frame.draw_x_axis(&format!("{} (UTC)", column.name), &x_labels);
    } else {
        let labels: Vec<_> = x_values.iter().map(|value| ellipsize(&value.label(), 160.0, 13.0)).collect();
        let x_labels: Vec<_> =
            labels.iter().enumerate().map(|(index, label)| (column_center(index), &**label, None)).collect();
        frame.draw_x_axis(&column.name, &x_labels);
    }
}

/// Returns the sorted, distinct values of an axis. Gaps in evenly spaced times are filled in.
fn axis_categories(mut values: Vec<&Value>, kind: ColumnKind) -> Vec<Value> {
    match kind {
        ColumnKind::Text => values.sort_by_key(|value| value.label()),
        _ => values.sort_by(|a, b| {
            let sort_key = |value: &Value| value.axis_value().unwrap_or(f64::MAX);
            sort_key(a).total_cmp(&sort_key(b))
        }),
    }

    values.dedup();
    let times: Vec<_> = values
        .iter()
        .filter_map(|value| match value {
            Value::Time(time) => Some(*time),
            _ => None,
        })
        .collect();

    let interval = times
        .array_windows()
        .map(|[earlier, later]| later.saturating_sub(*earlier))
        .min()
        .unwrap_or_default();
    let is_regular = interval > 0
        && times.array_windows().all(|[earlier, later]| later.saturating_sub(*earlier) % interval == 0);

    match (times.first(), times.last()) {
        (Some(first), Some(last)) if is_regular && times.len() == values.len() => {
            let filled_times = std::iter::successors(Some(*first), |time| {
                time.checked_add(interval).filter(|next| next <= last)
            });
            filled_times.take(MAX_COLUMNS + 1).map(Value::Time).collect()
        }
        _ => values.into_iter().cloned().collect(),
    }
}

fn draw_colour_legend(frame: &mut Frame, name: &str, min: f64, max: f64) {
    let label = ellipsize(name, 300.0, 13.0);
    let min_label = scale::format_number(min);
    let max_label = scale::format_number(max);
    let mut x = 24.0;
    for text in [&*label, &*min_label] {
        frame.draw_text((x, frame.top + 12.0), if text == label { r#"class="name""# } else { "" }, text);
        x += text_width(text, 13.0) + 12.0;
    }

    let gradient_width = 200.0;
    frame.svg.push_str(r#"<linearGradient id="scale">"#);
    for index in 0..GRADIENT_STOPS.len() {
        let fraction = to_f64(index) / to_f64(GRADIENT_STOPS.len() - 1);
        let _ =
            write!(frame.svg, r#"<stop offset="{fraction}" stop-color="{}"/>"#, gradient_colour(fraction));
    }

    let _ = write!(
        frame.svg,
        r#"</linearGradient><rect fill="url(#scale)" x="{x:.1}" y="{:.1}" width="{gradient_width}" height="12"/>"#,
        frame.top + 2.0
    );
    frame.draw_text((x + gradient_width + 10.0, frame.top + 12.0), "", &max_label);
    frame.top += 28.0;
}

/// Interpolates the gradient at `fraction`, from 0 to 1.
fn gradient_colour(fraction: f64) -> String {
    let position = fraction.clamp(0.0, 1.0) * to_f64(GRADIENT_STOPS.len() - 1);
    let lower_stop =
        (1..GRADIENT_STOPS.len() - 1).rev().find(|index| to_f64(*index) <= position).unwrap_or(0);
    let weight = position - to_f64(lower_stop);
    let [red, green, blue] = [0, 1, 2].map(|channel| {
        let low = GRADIENT_STOPS[lower_stop][channel];
        let high = GRADIENT_STOPS[lower_stop + 1][channel];
        low + (high - low) * weight
    });
    format!("rgb({red:.0},{green:.0},{blue:.0})")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::Column;

    #[test]
    fn the_gradient_spans_its_stops() {
        assert_eq!(
            [0.0, 0.2, 1.0].map(gradient_colour),
            ["rgb(68,1,84)", "rgb(65,68,135)", "rgb(253,231,37)"]
        );
    }

    #[test]
    fn rejects_several_values_for_one_cell() {
        let columns = [("x", ColumnKind::Text), ("y", ColumnKind::Text), ("n", ColumnKind::Number)];
        let mut chart_data = ChartData::new("", columns.map(|(name, kind)| Column::new(name, kind)).into());
        let row = |n| vec![Value::Text("a".into()), Value::Text("b".into()), Value::Number(n)];
        chart_data.push(row(1.0));
        assert!(draw(&chart_data).is_ok());
        chart_data.push(row(2.0));
        assert_eq!(draw(&chart_data), Err(Error::DuplicateValue("a, b".into())));
    }

    #[test]
    fn fills_gaps_in_evenly_spaced_times() {
        let times = [0, 20, 50].map(Value::Time);
        assert_eq!(axis_categories(times.iter().collect(), ColumnKind::Time), times);
        let times = [0, 20, 60].map(Value::Time);
        assert_eq!(
            axis_categories(times.iter().collect(), ColumnKind::Time),
            [0, 20, 40, 60].map(Value::Time)
        );
    }
}
