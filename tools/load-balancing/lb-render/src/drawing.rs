//! The predictions of `lint`, drawn for eyes: who holds each address before and after.

use std::fmt::Write;

use load_balancing_records::{FailoverOutcome, PartialOutage, Prediction};

/// The longest line of an explanation.
const WIDTH: usize = 84;

/// What an operator calls it.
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
        other => other,
    }
}

/// One drawing for each address; nothing if nothing is predicted.
pub(crate) fn of(predictions: &[Prediction]) -> String {
    let mut text = String::new();
    let mut before: Option<&[String]> = None;
    let rows: Vec<_> = predictions.iter().filter_map(|one| Some((one, one.fate.as_ref()?))).collect();
    let widest =
        |of: fn(&FailoverOutcome) -> String| rows.iter().map(|(_, fate)| of(fate).chars().count()).max();
    let left = widest(|fate| holders(fate.holders_before.as_ref())).unwrap_or_default();
    let right = widest(|fate| holders(fate.holders_after.as_ref())).unwrap_or_default();
    for (one, fate) in &rows {
        if before != Some(&fate.vips) {
            let _ =
                writeln!(text, "\nWho holds {}, and when clients are served again:\n", fate.vips.join(", "));
            before = Some(&fate.vips);
        }
        let (from, to) = (holders(fate.holders_before.as_ref()), holders(fate.holders_after.as_ref()));
        let row = format!("  {:18}  {from:left$} {} {to:right$}", title(&one.case), way(one, fate));
        let _ = writeln!(text, "{}", row.trim_end());
        for line in wrapped(&one.why) {
            let _ = writeln!(text, "      {line}");
        }
    }
    text
}

/// A sentence in lines that fit a narrow window.
fn wrapped(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

fn holders(names: Option<&Vec<String>>) -> String {
    names.map_or("?".into(), |names| names.join("+"))
}

/// The way from one holder to the next: `--- 2.6 to 3.6 s -->`, and `=` where it stays.
fn way(one: &Prediction, fate: &FailoverOutcome) -> String {
    let stays = fate.holders_before == fate.holders_after;
    let time = match (one.min_ms, one.max_ms, fate.partial) {
        _ if one.unknown => "unknown".into(),
        (_, None, _) => "never again".into(),
        (_, _, Some(partial)) if stays => partly(partial),
        (0, Some(0), _) => "at once".into(),
        (min, Some(max), _) => span(min, max),
    };
    let (line, end) = if stays { ('=', "===") } else { ('-', "-->") };
    let blank = 24_usize.saturating_sub(time.chars().count());
    let fill = |count: usize| std::iter::repeat_n(line, count).collect::<String>();
    format!("{line}{line}{} {time} {}{end}", fill(blank / 2), fill(blank - blank / 2))
}

/// One server in several is lost: for how long some connections meet it.
fn partly(partial: PartialOutage) -> String {
    let some = partial.one_in.map_or("some".into(), |count| format!("1 in {count}"));
    match partial.until_max_ms {
        Some(max) => format!("{some}: {}", span(partial.until_min_ms, max)),
        None => format!("{some}: never again"),
    }
}

/// Seconds, with as many digits as matter.
fn span(min: u32, max: u32) -> String {
    let digits = if max < 1000 { 2 } else { 1 };
    let seconds = |ms: u32| format!("{:.digits$}", f64::from(ms) / 1000.0);
    if min == max { format!("{} s", seconds(min)) } else { format!("{} to {} s", seconds(min), seconds(max)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(case: &str, after: Option<&str>, ms: Option<(u32, Option<u32>)>) -> Prediction {
        let fate = FailoverOutcome {
            vips: vec!["10.0.0.9".into()],
            node: Some("lb1".into()),
            holders_before: Some(vec!["lb1".into()]),
            holders_after: after.map(|name| vec![name.into()]),
            partial: None,
        };
        let (formula, why) = (String::new(), "because".into());
        let (min_ms, max_ms) = ms.unwrap_or_default();
        Prediction {
            case: case.into(),
            min_ms,
            max_ms,
            unknown: ms.is_none(),
            formula,
            why,
            fate: Some(fate),
        }
    }

    #[test]
    fn an_address_that_moves_has_an_arrow_and_one_that_stays_has_none() {
        let all = [
            one("carrier", Some("lb2"), Some((2609, Some(3609)))),
            one("haproxy-hung", Some("lb1"), Some((0, None))),
            one("haproxy-killed", None, None),
        ];
        let text = of(&all);
        let lines: Vec<_> = text.lines().skip(3).step_by(2).collect();
        assert!(lines[0].contains(" 2.6 to 3.6 s ") && lines[0].contains("--> lb2"), "{text}");
        assert!(lines[1].contains(" never again ") && lines[1].contains("=== lb1"), "{text}");
        assert!(lines[2].contains(" unknown ") && lines[2].contains("--> ?"), "{text}");
        assert_eq!(text.matches("because").count(), 3, "{text}");
        assert!(of(&[]).is_empty());
    }
}
