//! Draws line charts over times or numbers.

use std::fmt::Write;

use crate::plot::frame::{Frame, escape_xml};
use crate::plot::scale::{self, LogAxis, Scale};
use crate::plot::series::Series;
use crate::plot::{ChartData, ColumnKind, Error, Result};

const PLOT_HEIGHT: f64 = 380.0;
/// The maximum number of points for which each gets a marker with a tooltip.
const MAX_MARKED_POINTS: usize = 150;

pub(crate) fn draw(data: &ChartData) -> Result<String> {
    let series_set = data.split_series()?;
    let (x_name, kind) = &series_set.x_column;
    if *kind == ColumnKind::Text {
        return Err(Error::TextAxis(x_name.clone()));
    }

    let Some((y_min, y_max)) = series_set.value_range() else { return Err(Error::Empty) };
    let series_names: Vec<_> = series_set.series.iter().map(|series| &*series.name).collect();
    let peak = |series: &Series| series.points.iter().filter_map(|(_, y)| *y).fold(0.0, f64::max);
    let lowest_peak = series_set.series.iter().map(peak).filter(|peak| *peak > 0.0).fold(y_max, f64::min);
    let log_axis = LogAxis::if_needed(y_min, y_max, lowest_peak);
    let y_name = series_set.y_name.as_deref().unwrap_or_default();
    let y_name = if log_axis.is_some() { format!("{y_name} (log scale)") } else { y_name.to_owned() };
    let mut frame = Frame::new(&data.title, &series_names, y_name.trim_start());

    let (scale, ticks) =
        log_axis.map_or_else(|| Scale::numeric(y_min, y_max, false, 6), |axis| axis.scale(y_min, y_max));
    let y_scale = frame.draw_y_axis(scale, &ticks, PLOT_HEIGHT);
    let x_values = || {
        series_set.series.iter().flat_map(|series| series.points.iter().filter_map(|(x, _)| x.axis_value()))
    };
    let (x_min, x_max) =
        x_values().fold((f64::MAX, f64::MIN), |(x_min, x_max), x| (x_min.min(x), x_max.max(x)));
    if x_min > x_max {
        return Err(Error::Empty);
    }

    let x_scale = Scale { min: x_min, max: x_max, start: frame.left + 8.0, end: frame.right - 12.0 };
    let ticks = match kind {
        ColumnKind::Time => scale::time_ticks(x_min, x_max, 9),
        _ => Scale::numeric(x_min, x_max, false, 9).1,
    };
    let x_labels = ticks.iter().filter(|tick| (x_min..=x_max).contains(&tick.value));
    let x_labels: Vec<_> =
        x_labels.map(|tick| (x_scale.position(tick.value), &*tick.label, tick.sublabel.as_deref())).collect();

    let has_markers = x_values().count() <= MAX_MARKED_POINTS;
    for (series_index, series) in series_set.series.iter().enumerate() {
        let y_position = |y| y_scale.position(log_axis.map_or(y, |axis| axis.project(y)));
        draw_series(&mut frame, series_index, series, x_scale, y_position, has_markers);
    }

    let axis_title = if *kind == ColumnKind::Time { format!("{x_name} (UTC)") } else { x_name.clone() };
    frame.draw_x_axis(&axis_title, &x_labels);
    let description = format!(
        "{} over {x_name}: {} lines, {} rows",
        series_set.y_name.as_deref().unwrap_or("values"),
        series_names.len(),
        data.len()
    );
    Ok(frame.finish(&data.title, &description))
}

/// Draws one series as a line, with gaps at missing values.
fn draw_series(
    frame: &mut Frame,
    series_index: usize,
    series: &Series,
    x_scale: Scale,
    y_position: impl Fn(f64) -> f64,
    has_markers: bool,
) {
    let mut points: Vec<_> =
        series.points.iter().filter_map(|(x, y)| Some((x.axis_value()?, x, *y))).collect();
    points.sort_by(|a, b| a.0.total_cmp(&b.0));

    let mut segments: Vec<Vec<(f64, f64)>> = vec![Vec::new()];
    for (x, _, y) in &points {
        match (y, segments.last_mut()) {
            (Some(y), Some(segment)) => segment.push((x_scale.position(*x), y_position(*y))),
            _ => segments.push(Vec::new()),
        }
    }

    for segment in segments.iter().filter(|segment| !segment.is_empty()) {
        let mut path = String::new();
        for (index, (x, y)) in downsample(segment).iter().enumerate() {
            let _ = write!(path, "{}{x:.1} {y:.1}", if index == 0 { "M" } else { "L" });
        }
        // A zero-length line with round caps renders an isolated value as a dot.
        if segment.len() == 1 {
            path.push_str("h0");
        }
        let _ = write!(frame.svg, r#"<path class="line l{series_index}" d="{path}"/>"#);
    }

    if has_markers {
        for (x, label, y) in &points {
            let Some(y) = y else { continue };
            let _ = write!(
                frame.svg,
                r#"<circle class="f{series_index} ring" cx="{:.1}" cy="{:.1}" r="4"><title>{}, {}: {}</title></circle>"#,
                x_scale.position(*x),
                y_position(*y),
                escape_xml(&series.name),
                escape_xml(&label.label()),
                scale::format_number(*y)
            );
        }
    }
}

/// Keeps only the first, lowest, highest and last point of each pixel column. The line looks the same, and no
/// peak is lost.
fn downsample(points: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let mut sampled_points = Vec::new();
    for column in points.chunk_by(|a, b| (a.0.floor() - b.0.floor()).abs() < 0.5) {
        let by_height = |a: &&(f64, f64), b: &&(f64, f64)| a.1.total_cmp(&b.1);
        let extremes =
            [column.first(), column.iter().min_by(by_height), column.iter().max_by(by_height), column.last()];
        let start = sampled_points.len();
        for point in extremes.into_iter().flatten() {
            if !sampled_points[start..].contains(point) {
                sampled_points.push(*point);
            }
        }
    }

    sampled_points
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downsampling_keeps_peaks() {
        let mut points: Vec<_> = (0..100_000).map(|index| (f64::from(index) / 100.0, 5.0)).collect();
        points[50_017].1 = 99.0;
        let sampled_points = downsample(&points);
        assert!(
            sampled_points.len() <= 4000 && sampled_points.contains(&(500.17, 99.0)),
            "{}",
            sampled_points.len()
        );
        assert_eq!(downsample(&points[..1]), points[..1]);
    }
}
