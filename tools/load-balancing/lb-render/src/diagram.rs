//! Draws the predictions of `lint` as text: the holder of each VIP before and after each fault.

use std::fmt::Write;

use cluster_records::{FailoverOutcome, PartialOutage, Prediction};

/// Column at which explanations are wrapped.
const WRAP_WIDTH: usize = 84;

/// Returns the display name of a prediction's case.
fn title(case: &str) -> &str {
    match case {
        "none" => "as it is",
        "haproxy-killed" => "haproxy dead",
        "haproxy-hung" => "haproxy hung",
        "keepalived-stopped" => "keepalived stopped",
        "host-killed" => "host dead",
        "carrier" => "cable out",
        "failback" => "host back",
        "api-killed" => "API server dead",
        "api-silent" => "API server silent",
        "api-down" => "no API server",
        other => other,
    }
}

/// Draws one diagram per VIP. Returns an empty string if there are no predictions.
pub(crate) fn draw(predictions: &[Prediction]) -> String {
    let mut diagram = String::new();
    let mut previous_vips: Option<&[String]> = None;
    let rows: Vec<_> =
        predictions.iter().filter_map(|prediction| Some((prediction, prediction.fate.as_ref()?))).collect();
    let column_width = |cell: fn(&FailoverOutcome) -> String| {
        rows.iter().map(|(_, outcome)| cell(outcome).chars().count()).max()
    };
    let left_width =
        column_width(|outcome| format_holders(outcome.holders_before.as_ref())).unwrap_or_default();

    let right_width =
        column_width(|outcome| format_holders(outcome.holders_after.as_ref())).unwrap_or_default();
    for (prediction, outcome) in &rows {
        if previous_vips != Some(&outcome.vips) {
            let _ = writeln!(
                diagram,
                "\nWho holds {}, and when clients are served again:\n",
                outcome.vips.join(", ")
            );
            previous_vips = Some(&outcome.vips);
        }

        let old_holders = format_holders(outcome.holders_before.as_ref());
        let new_holders = format_holders(outcome.holders_after.as_ref());
        let row = format!(
            "  {:18}  {old_holders:left_width$} {} {new_holders:right_width$}",
            title(&prediction.case),
            arrow(prediction, outcome)
        );
        let _ = writeln!(diagram, "{}", row.trim_end());
        for line in wrap(&prediction.why) {
            let _ = writeln!(diagram, "      {line}");
        }
    }

    diagram
}

/// Wraps `text` into lines of at most `WRAP_WIDTH` bytes.
fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WRAP_WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }

    lines
}

fn format_holders(names: Option<&Vec<String>>) -> String {
    names.map_or("?".into(), |names| if names.is_empty() { "none".into() } else { names.join("+") })
}

/// Draws the arrow between the holders, such as `--- 2.6 to 3.6 s -->`. It is made of `=` if the holder stays
/// the same.
fn arrow(prediction: &Prediction, outcome: &FailoverOutcome) -> String {
    let is_same_holder = outcome.holders_before == outcome.holders_after;
    let label = if prediction.unknown {
        "unknown".into()
    } else {
        match (prediction.min_ms, prediction.max_ms, outcome.partial) {
            (_, None, _) => "never again".into(),
            (_, _, Some(partial)) if is_same_holder => format_partial_outage(partial),
            (0, Some(0), _) => "at once".into(),
            (min, Some(max), _) => format_seconds(min, max),
        }
    };

    let (shaft_char, arrow_head) = if is_same_holder { ('=', "===") } else { ('-', "-->") };
    let padding = 24_usize.saturating_sub(label.chars().count());
    let fill = |count: usize| std::iter::repeat_n(shaft_char, count).collect::<String>();
    format!(
        "{shaft_char}{shaft_char}{} {label} {}{arrow_head}",
        fill(padding / 2),
        fill(padding - padding / 2)
    )
}

/// Describes a partial outage: the share of connections that reach the failed server, and for how long.
fn format_partial_outage(partial: PartialOutage) -> String {
    let share = partial.one_in.map_or("some".into(), |count| format!("1 in {count}"));
    match partial.until_max_ms {
        Some(max) => format!("{share}: {}", format_seconds(partial.until_min_ms, max)),
        None => format!("{share}: never again"),
    }
}

/// Formats a range of milliseconds as seconds: two decimals below one second, otherwise one.
fn format_seconds(min: u32, max: u32) -> String {
    let digits = if max < 1000 { 2 } else { 1 };
    let seconds = |ms: u32| format!("{:.digits$}", f64::from(ms) / 1000.0);
    if min == max { format!("{} s", seconds(min)) } else { format!("{} to {} s", seconds(min), seconds(max)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prediction(case: &str, after: Option<&str>, ms: Option<(u32, Option<u32>)>) -> Prediction {
        let outcome = FailoverOutcome {
            vips: vec!["10.0.0.9".into()],
            node: Some("lb1".into()),
            holders_before: Some(vec!["lb1".into()]),
            holders_after: after.map(|name| vec![name.into()]),
            partial: None,
        };

        let formula = String::new();
        let why = "because".into();
        let (min_ms, max_ms) = ms.unwrap_or_default();

        Prediction {
            case: case.into(),
            min_ms,
            max_ms,
            unknown: ms.is_none(),
            formula,
            why,
            fate: Some(outcome),
        }
    }

    #[test]
    fn draws_an_arrow_only_when_the_vip_moves() {
        let predictions = [
            prediction("carrier", Some("lb2"), Some((2609, Some(3609)))),
            prediction("haproxy-hung", Some("lb1"), Some((0, None))),
            prediction("haproxy-killed", None, None),
        ];
        let text = draw(&predictions);
        let lines: Vec<_> = text.lines().skip(3).step_by(2).collect();
        assert!(lines[0].contains(" 2.6 to 3.6 s ") && lines[0].contains("--> lb2"), "{text}");

        assert!(lines[1].contains(" never again ") && lines[1].contains("=== lb1"), "{text}");
        assert!(lines[2].contains(" unknown ") && lines[2].contains("--> ?"), "{text}");
        assert_eq!(text.matches("because").count(), 3, "{text}");
        assert!(draw(&[]).is_empty());
    }
}
