//! Parses the values of `--window`, `--key`, `--agg`, `--dedupe` and `--join`.

use std::str::FromStr;

use event_windows::Windows;
use pipeline::{Aggregate, Span, UnknownZone, Weekday, Zone};

/// A key or aggregate with its name in the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutputField<T> {
    pub(crate) name: String,
    pub(crate) source: T,
}

/// The value of `--window`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WindowArg(pub(super) Windows);

/// The value of `--dedupe`: `FIELD[+FIELD]:TIME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dedupe {
    pub(crate) key: Vec<String>,
    pub(crate) within: Span,
}

/// The value of `--join`: `TOPIC:FIELD[+FIELD]:TIME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Join {
    pub(crate) topic: String,
    pub(crate) on: Vec<String>,
    pub(crate) within: Span,
}

/// Parses `A+B:TIME` into the fields and the time after the last colon.
fn fields_and_time(text: &str) -> Option<(Vec<String>, Span)> {
    let (fields, within) = text.rsplit_once(':')?;
    let field_paths: Vec<_> = fields.split('+').map(str::to_owned).collect();
    let are_valid = field_paths.iter().all(|path| ndjson::FieldSelector::new().select(path).is_ok());
    if !are_valid {
        return None;
    }
    Some((field_paths, within.parse().ok()?))
}

impl FromStr for Dedupe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, within) = fields_and_time(text)
            .ok_or_else(|| format!("`{text}` is not FIELD:TIME, such as id:10m or shop+order:1h"))?;
        Ok(Self { key, within })
    }
}

impl FromStr for Join {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_join = || format!("`{text}` is not TOPIC:FIELD:TIME, such as W:order_id:5m");
        let (topic, rest) = text.split_once(':').ok_or_else(invalid_join)?;
        if topic.is_empty() {
            return Err(invalid_join());
        }

        let (on, within) = fields_and_time(rest).ok_or_else(invalid_join)?;
        Ok(Self { topic: topic.to_owned(), on, within })
    }
}

/// Splits the optional `NAME=` prefix off an argument.
fn split_name(text: &str) -> (Option<&str>, &str) {
    match text.split_once('=') {
        Some((name, rest)) if !name.is_empty() => (Some(name), rest),
        _ => (None, text),
    }
}

impl FromStr for OutputField<String> {
    type Err = ndjson::PathError;

    fn from_str(text: &str) -> Result<Self, ndjson::PathError> {
        let (name, path) = split_name(text);
        ndjson::FieldSelector::new().select(path)?;

        let name = match name {
            Some(name) => name.to_owned(),
            None => pipeline::Windows::result_name(path),
        };
        Ok(Self { name, source: path.to_owned() })
    }
}

/// The value of one `--agg`.
#[derive(Clone, Debug)]
pub(crate) struct AggregateList(pub(super) Vec<OutputField<Aggregate>>);

impl FromStr for AggregateList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut items = text.split(',');
        let mut aggregates = Vec::new();
        while let Some(item) = items.next() {
            // The comma in `quantile(FIELD,FRACTION)` does not end the item.
            let (_, expression) = split_name(item);
            let is_quantile = expression.trim().starts_with("quantile(");
            if is_quantile && let Some(fraction) = items.next() {
                aggregates.push(format!("{item},{fraction}").parse()?);
            } else {
                aggregates.push(item.parse()?);
            }
        }
        Ok(Self(aggregates))
    }
}

impl FromStr for OutputField<Aggregate> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_aggregate = || {
            format!(
                "`{text}` is not an aggregate such as count, sum:amount, sum(amount), n=count, p99:amount; there are: count, sum, min, max, avg, first, last, distinct, p50, p99, p999"
            )
        };

        let (name, aggregate_text) = split_name(text);
        let mut function = None;
        let mut expression = aggregate_text.trim().to_owned();
        if let Some((short_function, field)) = aggregate_text.split_once(':')
            && !short_function.contains('(')
        {
            ndjson::FieldSelector::new().select(field).map_err(|error| error.to_string())?;
            function = Some(short_function);
            expression = pipeline_expression(short_function, field);
        }

        let source = expression.parse().map_err(|_| invalid_aggregate())?;
        let name = match name {
            Some(name) => name.to_owned(),
            None => default_name(&source, &expression, function),
        };
        Ok(Self { name, source })
    }
}

/// Writes `FUNCTION:FIELD` as a pipeline does: `sum:a` is `sum(a)`, and `p99:a` is `quantile(a,0.99)`.
fn pipeline_expression(function: &str, field: &str) -> String {
    if let Some(digits) = function.strip_prefix('p')
        && digits.parse::<u16>().is_ok()
    {
        return format!("quantile({field},0.{digits})");
    }
    format!("{function}({field})")
}

/// Returns an output name such as `sum_amount`. `function` is the text before the colon, if there was one.
fn default_name(aggregate: &Aggregate, expression: &str, function: Option<&str>) -> String {
    match aggregate {
        Aggregate::Count => "count".to_owned(),
        Aggregate::Field(_, field) => {
            let function = expression.split('(').next().unwrap_or_default();
            format!("{function}_{}", pipeline::Windows::result_name(field))
        }
        Aggregate::Quantile { field, per_mille } => {
            let percentile = format!("p{per_mille:03}");
            let function = function.unwrap_or(percentile.trim_suffix('0'));
            format!("{function}_{}", pipeline::Windows::result_name(field))
        }
    }
}

impl FromStr for WindowArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse_length_us = |length: &str| match length.parse::<Span>() {
            Ok(span) => Ok(span.as_micros()),
            Err(error) => Err(format!("{}: {error}", invalid_window(text))),
        };

        let (kind, arguments) = text.split_once(':').unwrap_or((text, ""));
        let (first, second) = match arguments.split_once(',') {
            Some((first, second)) => (first, Some(second)),
            None => (arguments, None),
        };

        let windows = match (kind, second) {
            ("tumbling", None) => Windows::Tumbling { size_us: parse_length_us(first)? },
            ("session", None) => Windows::Session { gap_us: parse_length_us(first)? },
            ("hop", Some(hop)) => {
                Windows::Hopping { size_us: parse_length_us(first)?, hop_us: parse_length_us(hop)? }
            }
            ("day", extra) => {
                let zone = parse_zone(first)?;
                if extra.is_some() {
                    return Err(invalid_window(text));
                }
                Windows::Days { count: 1, anchor_day: 0, zone }
            }
            ("week", weekday) => {
                let zone = parse_zone(first)?;
                let weekday: Weekday = weekday.unwrap_or("monday").parse()?;
                Windows::Days { count: 7, anchor_day: weekday.days_from_epoch(), zone }
            }
            _ => return Err(invalid_window(text)),
        };
        Ok(Self(windows))
    }
}

fn invalid_window(text: &str) -> String {
    format!("`{text}` is not a window such as tumbling:1m, hop:10m,1m, session:15m, day:Europe/Berlin, week")
}

fn parse_zone(name: &str) -> Result<Zone, String> {
    if name.is_empty() {
        return Ok(Zone::UTC);
    }
    name.parse().map_err(|error: UnknownZone| format!("{error}: {}", error.hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aggregates_get_the_given_or_a_default_name() {
        let describe_aggregate = |text: &str| {
            text.parse::<OutputField<Aggregate>>().map(|agg| format!("{}: {}", agg.name, agg.source))
        };
        assert_eq!(describe_aggregate("count").as_deref(), Ok("count: count"));
        assert_eq!(describe_aggregate("n=count").as_deref(), Ok("n: count"));
        assert_eq!(describe_aggregate("sum:meta.amount").as_deref(), Ok("sum_amount: sum(meta.amount)"));
        assert_eq!(describe_aggregate("p999:a").as_deref(), Ok("p999_a: quantile(a,0.999)"));
        for bad in ["", "sum", "count:a", "total:a", "sum:", "sum:a..b", "p0:a", "p1000000:a", "=count"] {
            assert!(describe_aggregate(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn aggregates_can_be_written_as_in_a_pipeline() {
        let describe = |text: &str| {
            let list = text.parse::<AggregateList>().unwrap().0;
            list.iter().map(|agg| format!("{}: {}", agg.name, agg.source)).collect::<Vec<_>>()
        };
        assert_eq!(
            describe("sum(m.a),quantile(a, 0.5),top=quantile(a,0.999), count,quantile(b,0.99)"),
            describe("sum:m.a,p50:a,top=p999:a,count,p99:b")
        );

        assert!(
            "quantile(a".parse::<AggregateList>().is_err()
                && "quantile(a,sum:b".parse::<AggregateList>().is_err()
        );
    }

    #[test]
    fn parses_every_window_type() {
        let parse = |text: &str| text.parse::<WindowArg>().map(|WindowArg(windows)| windows);
        assert_eq!(parse("tumbling:1m"), Ok(Windows::Tumbling { size_us: 60_000_000 }));
        assert_eq!(parse("hop:10s,1s"), Ok(Windows::Hopping { size_us: 10_000_000, hop_us: 1_000_000 }));
        assert_eq!(parse("session:250ms"), Ok(Windows::Session { gap_us: 250_000 }));

        let zone = |name: &str| name.parse::<Zone>().unwrap();
        let days = |count, first, name| Ok(Windows::Days { count, anchor_day: first, zone: zone(name) });
        assert_eq!(parse("day:Europe/Berlin"), days(1, 0, "Europe/Berlin"));
        assert_eq!([parse("week"), parse("week:UTC,sunday")], [days(7, 4, "UTC"), days(7, 3, "UTC")]);
        assert!(parse("day:Berlin").unwrap_err().contains("Europe/Berlin"));

        for bad in
            ["", "tumbling", "tumbling:", "tumbling:1m,1m", "hop:1m", "sliding:1m", "tumbling:1 minuet"]
        {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn key_is_named_after_its_last_path_segment() {
        let output_name = |text: &str| text.parse::<OutputField<String>>().unwrap().name;
        assert_eq!(output_name("meta.country"), "country");
        assert_eq!(output_name("/meta/a~1b"), "a/b");
        assert_eq!(output_name("c=meta.country"), "c");
    }
}
