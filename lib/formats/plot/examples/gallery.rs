//! Writes sample charts into a directory, for visual inspection.
#![expect(clippy::cast_precision_loss, reason = "sample charts do not need that precision")]

use plot::{ChartData, ChartType, Column, ColumnKind, Value};

#[expect(clippy::too_many_lines, reason = "a flat list of sample charts")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).unwrap_or_else(|| ".".into());
    let save = |name: &str, rows: &ChartData, chart_type| {
        std::fs::write(format!("{directory}/{name}.svg"), rows.to_svg(chart_type)?)?;
        std::fs::write(format!("{directory}/{name}.html"), rows.to_html(chart_type)?)?;
        Ok::<_, Box<dyn std::error::Error>>(())
    };
    let columns =
        |names: &[(&str, ColumnKind)]| names.iter().map(|(name, kind)| Column::new(*name, *kind)).collect();
    let text_value = |text_value: &str| Value::Text(text_value.to_owned());
    let minute = |index: i32| Value::Time((1_767_225_600 + i64::from(index) * 60) * 1_000_000);
    let wave = |step: i32, phase: f64| {
        900.0 + 500.0 * (f64::from(step) / 23.0 + phase).sin() + 90.0 * (f64::from(step * 7919 % 13) / 6.0)
    };

    let mut chart_data = ChartData::new(
        "Orders a minute, by country",
        columns(&[
            ("window_start", ColumnKind::Time),
            ("country", ColumnKind::Text),
            ("orders", ColumnKind::Number),
        ]),
    );
    for step in 0..180 {
        for (country_index, country) in ["SE", "DE", "FR", "US", "JP"].iter().enumerate() {
            let value = if (60..75).contains(&step) && country_index == 1 {
                Value::Null
            } else {
                Value::Number(wave(step, country_index as f64) * (1.0 + country_index as f64 / 3.0))
            };
            chart_data.push(vec![minute(step), text_value(country), value]);
        }
    }
    save("line-many", &chart_data, ChartType::Line)?;
    let mut chart_data = ChartData::new(
        "Revenue",
        columns(&[("day", ColumnKind::Time), ("revenue, EUR", ColumnKind::Number)]),
    );
    for day in 0..31 {
        chart_data.push(vec![minute(day * 1440), Value::Number(wave(day, 0.0) * 1234.5)]);
    }
    save("line-days", &chart_data, ChartType::Line)?;
    save("bar-days", &chart_data, ChartType::Bar)?;
    let mut chart_data = ChartData::new(
        "Orders by country",
        columns(&[("country", ColumnKind::Text), ("orders", ColumnKind::Number)]),
    );
    for (name, value) in [
        ("Sweden", 91_230.0),
        ("Germany", 70_411.0),
        ("United Kingdom of Great Britain and Northern Ireland", 55_000.0),
        ("France", 31_337.0),
        ("<script>alert(1)</script>", 12_000.0),
        ("日本", 900.0),
        ("Island", 15.0),
    ] {
        chart_data.push(vec![text_value(name), Value::Number(value)]);
    }
    save("bar-lying", &chart_data, ChartType::Bar)?;
    let mut chart_data = ChartData::new(
        "",
        columns(&[
            ("country", ColumnKind::Text),
            ("sold", ColumnKind::Number),
            ("returned", ColumnKind::Number),
            ("delta", ColumnKind::Number),
        ]),
    );
    for (index, name) in ["SE", "DE", "FR", "US", "JP", "IS"].iter().enumerate() {
        chart_data.push(vec![
            text_value(name),
            Value::Number(40.0 - 5.0 * index as f64),
            Value::Number(3.0 * index as f64),
            Value::Number(10.0 - 6.0 * index as f64),
        ]);
    }
    save("bar-groups", &chart_data, ChartType::Bar)?;
    let mut chart_data = ChartData::new(
        "Orders by hour and country",
        columns(&[("hour", ColumnKind::Time), ("country", ColumnKind::Text), ("orders", ColumnKind::Number)]),
    );
    for hour in (0..48).filter(|hour| *hour != 17) {
        for (country_index, country) in ["SE", "DE", "FR", "US", "JP", "United Kingdom"].iter().enumerate() {
            chart_data.push(vec![
                minute(hour * 60),
                text_value(country),
                Value::Number(wave(hour * 5, country_index as f64)),
            ]);
        }
    }
    save("heat-time", &chart_data, ChartType::Heat)?;
    let mut chart_data = ChartData::new(
        "Clicks by weekday and hour",
        columns(&[
            ("hour", ColumnKind::Number),
            ("weekday", ColumnKind::Number),
            ("clicks", ColumnKind::Number),
        ]),
    );
    for hour in 0..12 {
        for day in 1..=7 {
            chart_data.push(vec![
                Value::Number(f64::from(hour)),
                Value::Number(f64::from(day)),
                Value::Number((wave(hour * 9 + day * 4, 0.0)).round()),
            ]);
        }
    }
    save("heat-few", &chart_data, ChartType::Heat)?;
    Ok(())
}
