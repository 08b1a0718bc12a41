//! Assigns a role to each column and splits the rows into series.

use crate::plot::{ChartData, ColumnKind, Error, Result, Value};

/// The maximum number of series; more colours would be hard to distinguish.
pub(crate) const MAX_SERIES: usize = 8;

/// The named points that are drawn in one colour.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Series {
    pub(crate) name: String,
    pub(crate) points: Vec<(Value, Option<f64>)>,
}

/// The data of a chart, split into series.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SeriesSet {
    /// The name and type of the x axis column.
    pub(crate) x_column: (String, ColumnKind),
    /// The name of the plotted column, if there is only one.
    pub(crate) y_name: Option<String>,
    pub(crate) series: Vec<Series>,
}

impl ChartData {
    pub(crate) fn split_series(&self) -> Result<SeriesSet> {
        let first_of_kind = |kind: ColumnKind| self.columns.iter().position(|column| column.kind == kind);
        let x_index =
            first_of_kind(ColumnKind::Time).or_else(|| first_of_kind(ColumnKind::Text)).unwrap_or(0);
        let other_columns = |kind: ColumnKind| {
            let columns = self.columns.iter().enumerate();
            columns
                .filter(move |(index, column)| *index != x_index && column.kind == kind)
                .map(|(index, _)| index)
        };

        let value_columns: Vec<_> = other_columns(ColumnKind::Number).collect();
        let group_columns: Vec<_> = other_columns(ColumnKind::Text).collect();
        if value_columns.is_empty() {
            return Err(Error::NoNumberColumn(
                self.columns.get(x_index).map_or_default(|column| column.name.clone()),
            ));
        }

        let mut series: Vec<Series> = Vec::new();
        let mut last_series = vec![0; value_columns.len()];
        for row in &self.rows {
            let group: Vec<_> = group_columns.iter().map(|index| row[*index].label()).collect();
            let group = group.join(" · ");
            for (value_column, series_index) in value_columns.iter().zip(&mut last_series) {
                let title = &self.columns[*value_column].name;
                let name = match (group.is_empty() && group_columns.is_empty(), value_columns.len()) {
                    (true, _) => title.clone(),
                    (false, 1) => group.clone(),
                    (false, _) => format!("{group} · {title}"),
                };

                // Try the series of the previous row before searching.
                if series.get(*series_index).is_none_or(|series| series.name != name) {
                    *series_index =
                        series.iter().position(|series| series.name == name).unwrap_or(series.len());
                }
                if *series_index == series.len() {
                    series.push(Series { name, points: Vec::new() });
                }
                series[*series_index].points.push((row[x_index].clone(), row[*value_column].axis_value()));
            }

            if series.len() > 1000 {
                break;
            }
        }

        if series.len() > MAX_SERIES {
            return Err(Error::TooMany { items: "series", count: series.len(), max: MAX_SERIES });
        }

        let x_column = (self.columns[x_index].name.clone(), self.columns[x_index].kind);
        let y_name =
            if value_columns.len() == 1 { Some(self.columns[value_columns[0]].name.clone()) } else { None };
        Ok(SeriesSet { x_column, y_name, series })
    }
}

impl SeriesSet {
    /// Returns the minimum and maximum plotted value.
    pub(crate) fn value_range(&self) -> Option<(f64, f64)> {
        let values =
            self.series.iter().flat_map(|series| series.points.iter().filter_map(|(_, value)| *value));
        values.fold(None, |range, value| {
            let (min, max) = range.unwrap_or((value, value));
            Some((min.min(value), max.max(value)))
        })
    }
}
