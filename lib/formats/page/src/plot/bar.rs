//! Draws bar charts: vertical if the labels are short, horizontal if they are long, and on a time axis if the
//! categories are times.

use std::collections::HashMap;
use std::fmt::Write;

use crate::plot::frame::{CHART_WIDTH, Frame, divide_evenly, ellipsize, escape_xml, text_width};
use crate::plot::scale::{self, Scale, to_f64};
use crate::plot::series::SeriesSet;
use crate::plot::{ChartData, ColumnKind, Error, Result, Value};

const PLOT_HEIGHT: f64 = 380.0;
/// The maximum number of categories in a readable chart.
const MAX_CATEGORIES: usize = 100;
/// The length below which a bar gets its value as a label.
const MIN_READABLE_PIXELS: f64 = 12.0;
/// The interval that a lone bar on a time axis stands for: an hour, in microseconds.
const DEFAULT_INTERVAL_US: f64 = 3.6e9;
/// The minimum row height of a horizontal bar, in pixels.
const ROW_HEIGHT: f64 = 26.0;

/// The bars of one category, one for each series.
struct BarGroup {
    category: Value,
    label: String,
    bar_values: Vec<Option<f64>>,
}

pub(crate) fn draw(data: &ChartData) -> Result<String> {
    let series_set = data.split_series()?;
    let Some((min, max)) = series_set.value_range() else { return Err(Error::Empty) };
    let groups = group_bars(&series_set)?;
    let series_names: Vec<_> = series_set.series.iter().map(|series| &*series.name).collect();
    let (x_name, kind) = &series_set.x_column;
    let y_name = series_set.y_name.as_deref().unwrap_or_default();
    let (scale, ticks) = Scale::numeric(min, max, true, 6);
    let description = format!("{y_name} by {x_name}: {} bars", groups.len() * series_names.len());

    if *kind == ColumnKind::Time {
        let mut frame = Frame::new(&data.title, &series_names, y_name);
        let y_scale = frame.draw_y_axis(scale, &ticks, PLOT_HEIGHT);
        draw_time_bars(&mut frame, &groups, &series_names, y_scale, x_name);
        return Ok(frame.finish(&data.title, &description));
    }
    if groups.len() > MAX_CATEGORIES {
        return Err(Error::TooMany { items: "names of bars", count: groups.len(), max: MAX_CATEGORIES });
    }

    let max_label_width = groups.iter().map(|group| text_width(&group.label, 13.0)).fold(0.0, f64::max);
    let is_horizontal = max_label_width + 8.0 > divide_evenly(CHART_WIDTH - 110.0, groups.len());
    if is_horizontal {
        let mut frame = Frame::new(&data.title, &series_names, x_name);
        draw_horizontal_bars(&mut frame, &groups, &series_names, scale, &ticks, max_label_width);
        frame.draw_x_name(y_name);
        return Ok(frame.finish(&data.title, &description));
    }

    let mut frame = Frame::new(&data.title, &series_names, y_name);
    let y_scale = frame.draw_y_axis(scale, &ticks, PLOT_HEIGHT);
    let group_width = divide_evenly(frame.right - frame.left, groups.len());
    let mut x_labels = Vec::new();
    for (index, group) in groups.iter().enumerate() {
        let center = frame.left + group_width * (to_f64(index) + 0.5);
        draw_vertical_group(
            &mut frame,
            group,
            &series_names,
            center,
            (group_width * 0.76).min(120.0),
            y_scale,
        );
        x_labels.push((center, &*group.label, None));
    }

    frame.draw_x_axis(x_name, &x_labels);
    Ok(frame.finish(&data.title, &description))
}

/// Returns a hashable key that is equal for equal values.
fn hash_key(value: &Value) -> (u8, u64, &str) {
    match value {
        Value::Null => (0, 0, ""),
        // Adding 0.0 turns -0.0 into 0.0.
        Value::Number(number) => (1, (number + 0.0).to_bits(), ""),
        Value::Time(time) => (2, time.cast_unsigned(), ""),
        Value::Text(text) => (3, 0, text.as_str()),
    }
}

/// Groups the points by category. Numbers and times are sorted; text keeps the order of the rows.
fn group_bars(series_set: &SeriesSet) -> Result<Vec<BarGroup>> {
    let mut groups: Vec<BarGroup> = Vec::new();
    let mut group_indexes = HashMap::new();
    for (series_index, series) in series_set.series.iter().enumerate() {
        for (value, height) in &series.points {
            let group_index = *group_indexes.entry(hash_key(value)).or_insert_with(|| {
                let bars = vec![None; series_set.series.len()];
                groups.push(BarGroup {
                    category: value.clone(),
                    label: ellipsize(&value.label(), 260.0, 13.0),
                    bar_values: bars,
                });
                groups.len() - 1
            });

            let group = &mut groups[group_index];
            if group.bar_values[series_index].is_some() && height.is_some() {
                return Err(Error::DuplicateValue(format!("{}, {}", group.label, series.name)));
            }
            group.bar_values[series_index] = group.bar_values[series_index].or(*height);
        }
    }

    if series_set.x_column.1 != ColumnKind::Text {
        groups.sort_by(|a, b| {
            let sort_key = |group: &BarGroup| group.category.axis_value().unwrap_or(f64::MAX);
            sort_key(a).total_cmp(&sort_key(b))
        });
    }
    Ok(groups)
}

/// Draws bars on a time axis. Their width follows from the shortest interval between two groups.
fn draw_time_bars(frame: &mut Frame, groups: &[BarGroup], names: &[&str], y_scale: Scale, x_name: &str) {
    let times: Vec<_> = groups.iter().filter_map(|group| group.category.axis_value()).collect();
    let min = times.first().copied().unwrap_or_default();
    let max = times.last().copied().unwrap_or_default();
    let shortest_interval = times
        .array_windows()
        .map(|[earlier, later]| later - earlier)
        .filter(|gap| *gap > 0.0)
        .fold(f64::MAX, f64::min);
    let interval = if shortest_interval >= f64::MAX { DEFAULT_INTERVAL_US } else { shortest_interval };
    let x_scale =
        Scale { min: min - interval / 2.0, max: max + interval / 2.0, start: frame.left, end: frame.right };
    let group_width = (x_scale.position(min + interval) - x_scale.position(min)).min(120.0);

    for group in groups {
        if let Some(time) = group.category.axis_value() {
            draw_vertical_group(
                frame,
                group,
                names,
                x_scale.position(time),
                (group_width * 0.8).max(1.0),
                y_scale,
            );
        }
    }

    let ticks = scale::time_ticks(min, max, 9);
    let x_labels: Vec<_> = ticks
        .iter()
        .map(|tick| (x_scale.position(tick.value), &*tick.label, tick.sublabel.as_deref()))
        .collect();
    frame.draw_x_axis(&format!("{x_name} (UTC)"), &x_labels);
}

fn draw_vertical_group(
    frame: &mut Frame,
    group: &BarGroup,
    names: &[&str],
    center: f64,
    group_width: f64,
    y_scale: Scale,
) {
    let bar_width = divide_evenly(group_width, names.len());
    let mut x = center - group_width / 2.0;
    for (series_index, (bar, name)) in group.bar_values.iter().zip(names).enumerate() {
        if let Some(value) = bar {
            let baseline = y_scale.position(0.0);
            let tip = y_scale.position(*value);
            let y = baseline.min(tip);
            let bar_height = (baseline - tip).abs();

            // A bar this low cannot be read off the axis.
            let label = scale::format_number(*value);
            if *value != 0.0 && bar_height < MIN_READABLE_PIXELS && text_width(&label, 13.0) <= bar_width {
                frame.draw_text((x + bar_width / 2.0, y - 5.0), r#"text-anchor="middle""#, &label);
            }

            draw_bar(
                frame,
                series_index,
                (x, y),
                ((bar_width - if names.len() > 1 { 1.0 } else { 0.0 }).max(0.8), bar_height),
                (name, group, *value),
            );
        }

        x += bar_width;
    }
}

fn draw_horizontal_bars(
    frame: &mut Frame,
    groups: &[BarGroup],
    names: &[&str],
    scale: Scale,
    ticks: &[scale::Tick],
    max_label_width: f64,
) {
    let row_height = (ROW_HEIGHT * 0.55 * to_f64(names.len())).max(ROW_HEIGHT);
    frame.left += max_label_width + 10.0;
    frame.bottom = frame.top + row_height * to_f64(groups.len()) + 4.0;

    // Leave space for the value label after the longest bar.
    let x_scale = scale.with_pixel_range(frame.left, frame.right - 70.0);
    frame.draw_x_grid(x_scale, ticks);
    let bar_height = divide_evenly(row_height * 0.72, names.len());

    for (row, group) in groups.iter().enumerate() {
        let top = frame.top + row_height * to_f64(row) + 2.0;
        frame.draw_text(
            (frame.left - 8.0, top + row_height / 2.0 + 4.0),
            r#"class="name" text-anchor="end""#,
            &group.label,
        );

        let mut y = top + row_height * 0.14;
        for (series_index, (bar, name)) in group.bar_values.iter().zip(names).enumerate() {
            if let Some(value) = bar {
                let baseline = x_scale.position(0.0);
                let tip = x_scale.position(*value);
                draw_bar(
                    frame,
                    series_index,
                    (baseline.min(tip), y),
                    ((baseline - tip).abs(), bar_height - if names.len() > 1 { 1.0 } else { 0.0 }),
                    (name, group, *value),
                );

                if names.len() == 1 || (baseline - tip).abs() < MIN_READABLE_PIXELS {
                    frame.draw_text(
                        (baseline.max(tip) + 6.0, y + bar_height / 2.0 + 4.0),
                        "",
                        &scale::format_number(*value),
                    );
                }
            }

            y += bar_height;
        }
    }
}

fn draw_bar(
    frame: &mut Frame,
    series_index: usize,
    (x, y): (f64, f64),
    (bar_width, bar_height): (f64, f64),
    (name, group, value): (&str, &BarGroup, f64),
) {
    let _ = write!(
        frame.svg,
        r#"<rect class="f{series_index}" x="{x:.1}" y="{y:.1}" width="{bar_width:.1}" height="{bar_height:.1}"><title>{}, {}: {}</title></rect>"#,
        escape_xml(&group.category.label()),
        escape_xml(name),
        scale::format_number(value)
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::{ChartType, Column};

    #[test]
    fn groups_and_draws_many_bars_quickly() {
        let columns = [("at", ColumnKind::Time), ("host", ColumnKind::Text), ("n", ColumnKind::Number)];
        let mut chart_data = ChartData::new("", columns.map(|(name, kind)| Column::new(name, kind)).into());
        for index in 0..100_000 {
            let host = if index % 2 == 0 { "a" } else { "b" };
            chart_data.push(vec![
                Value::Time(index / 2 * 1_000_000),
                Value::Text(host.into()),
                Value::Number(1.0),
            ]);
        }

        assert_eq!(group_bars(&chart_data.split_series().unwrap()).unwrap().len(), 50_000);
        assert!(chart_data.to_svg(ChartType::Bar).is_ok());
    }

    #[test]
    fn rejects_several_values_for_one_bar() {
        let columns = [("country", ColumnKind::Text), ("n", ColumnKind::Number)];
        let mut chart_data = ChartData::new("", columns.map(|(name, kind)| Column::new(name, kind)).into());
        chart_data.push(vec![Value::Text("SE".into()), Value::Number(3.0)]);
        chart_data.push(vec![Value::Text("SE".into()), Value::Null]);
        assert!(chart_data.to_svg(ChartType::Bar).unwrap().contains("SE, n: 3<"));
        chart_data.push(vec![Value::Text("SE".into()), Value::Number(1.0)]);
        assert_eq!(chart_data.to_svg(ChartType::Bar), Err(Error::DuplicateValue("SE, n".into())));
    }
}
