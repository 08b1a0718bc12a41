use super::shapes::{simple_scalar_end, simple_value};
use super::tokens::leading_digits;
use super::*;
use crate::FieldSelector;

fn scan_error(line: &str) -> (usize, ScanErrorKind) {
    let error = FieldSelector::new().extract(line.as_bytes(), &mut []).unwrap_err();
    (error.column, error.kind)
}

#[test]
fn errors_report_column_and_kind() {
    assert_eq!(scan_error(""), (1, ScanErrorKind::UnexpectedEnd));
    assert_eq!(scan_error("[1]"), (1, ScanErrorKind::NotAnObject));
    assert_eq!(scan_error(r#"{"a":1"#), (7, ScanErrorKind::UnexpectedEnd));
    assert_eq!(scan_error(r#"{"a":1} x"#), (9, ScanErrorKind::TrailingText));
    assert_eq!(scan_error(r#"{"a" 1}"#), (6, ScanErrorKind::ExpectedColon));
    assert_eq!(scan_error(r#"{"a":1,}"#), (8, ScanErrorKind::ExpectedKey));
    assert_eq!(scan_error(r#"{"a":[1,]}"#), (9, ScanErrorKind::ExpectedValue));
    assert_eq!(scan_error(r#"{"a":[1 2]}"#), (9, ScanErrorKind::ExpectedCommaInArray));

    assert_eq!(scan_error(r#"{"a":NaN}"#), (6, ScanErrorKind::ExpectedValue));
    assert_eq!(scan_error(r#"{"a":-}"#), (7, ScanErrorKind::ExpectedDigit));
    assert_eq!(scan_error(r#"{"a":1.}"#), (8, ScanErrorKind::ExpectedDigit));
    assert_eq!(scan_error(r#"{"a":1e999}"#), (6, ScanErrorKind::NumberOutOfRange));
    assert_eq!(scan_error("{\"a\":\"\t\"}"), (7, ScanErrorKind::ControlCharacter));
    assert_eq!(scan_error(r#"{"a":"\x"}"#), (8, ScanErrorKind::InvalidEscape));
    assert_eq!(scan_error(r#"{"a":"\ud800"}"#), (7, ScanErrorKind::LoneSurrogate));
    assert_eq!(scan_error(r#"{"a":nul}"#), (9, ScanErrorKind::ExpectedValue));
}

#[test]
fn accepts_the_extremes_of_f64() {
    for number in [f64::MAX, f64::MIN, f64::MIN_POSITIVE, 5e-324] {
        for text in [format!("{number:e}"), format!("{number:?}"), format!("{number}")] {
            let line = format!("{{\"a\":{text}}}");
            assert_eq!(FieldSelector::new().extract(line.as_bytes(), &mut []), Ok(()), "{line}");
        }
    }
}

#[test]
fn rejects_invalid_utf8_in_unselected_fields() {
    let error = FieldSelector::new().extract(b"{\"a\":\"\xff\"}", &mut []).unwrap_err();
    assert_eq!(error, ScanError { column: 7, kind: ScanErrorKind::NotUtf8 });
}

#[test]
fn digits_are_counted_up_to_the_first_other_byte() {
    for byte in 0..=255_u8 {
        for index in 0..8 {
            let mut word = *b"01234567";
            word[index] = byte;
            let expected = if byte.is_ascii_digit() { 8 } else { index };
            assert_eq!(leading_digits(u64::from_le_bytes(word)), expected, "{byte} at {index}");
        }
    }
}

#[test]
fn the_fast_path_agrees_with_the_general_scanner() {
    let numbers =
        ["0", "7", "12.5", "-1", "-0", "-0.25", "1767225600123", "123456789012345", "3.1234567890123"];
    let keywords = ["true", "false", "null"];
    let slow_path_values = [
        "00",
        "01.5",
        "-01",
        "1.",
        "1.x",
        "1..5",
        ".5",
        "-",
        "-.5",
        "--1",
        "1e5",
        "1.5E3",
        "1234567890123456",
        "123456789012345.",
        "3.12345678901234",
        "nul",
        "fals",
        "[1]",
        "{}",
        "",
        r#""a\"b""#,
        "\"\u{1}\"",
    ];

    for (value, is_simple) in numbers
        .iter()
        .chain(&keywords)
        .map(|value| (value, true))
        .chain(slow_path_values.iter().map(|value| (value, false)))
    {
        for suffix in [
            ",\"b\":123456789012345",
            "}\n{\"a\":123456789012",
            " ,\"b\":123456789012",
            "x1234567890123456",
            "",
        ] {
            let json_text = [*value, suffix].concat();
            let mut scanner = Scanner::from_text(&json_text);
            let general_end = if scanner.scan_value(1).is_ok() { Some(scanner.pos) } else { None };
            let fast_end = simple_scalar_end(json_text.as_bytes(), 0);
            assert!(fast_end.is_none() || fast_end == general_end, "{json_text}");
            assert!(
                fast_end.is_some() || !is_simple || suffix.is_empty(),
                "{json_text} misses the fast path"
            );

            if let Some(end) = fast_end {
                let general_value = Scanner::from_text(&json_text).scan_value(1).ok();
                assert_eq!(Some(simple_value(&json_text[..end])), general_value, "{json_text}");
            }
        }
    }
}

#[test]
fn validates_every_byte_of_a_string() {
    for byte in 0..=127_u8 {
        for index in 0..40 {
            let mut line = format!("{{\"a\":\"{}\",\"b\":1}}", "x".repeat(40)).into_bytes();
            line[6 + index] = byte;
            let expected = serde_json::from_slice::<serde_json::Value>(&line);
            let actual = FieldSelector::new().extract(&line, &mut []);
            assert_eq!(actual.is_ok(), expected.is_ok(), "{byte} at {index}");
        }
    }
}

#[test]
fn visits_every_field_as_written() {
    let mut visited_fields = Vec::new();
    let line = br#" { "a" : 1 , "\u0062":"x\ty","a":[ {} ] } "#;
    for_each_field(line, |name, value| visited_fields.push(format!("{} {value:?}", name.decode()))).unwrap();
    assert_eq!(visited_fields.len(), 3);
    assert_eq!((&*visited_fields[0], &*visited_fields[2]), ("a Number(\"1\")", "a Array(\"[ {} ]\")"));
    assert!(visited_fields[1].starts_with("b Text"));
    for invalid_line in ["", "[1]", "{\"a\":1} x", "{\"a\":1,}", "{\"a\":}", "{\"a\":[1}"] {
        let expected = FieldSelector::new().extract(invalid_line.as_bytes(), &mut []);
        assert_eq!(for_each_field(invalid_line.as_bytes(), |_, _| ()), expected, "{invalid_line}");
    }
}

#[test]
fn has_the_same_depth_limit_as_serde_json() {
    for (levels, is_accepted) in [(127, true), (128, false), (100_000, false)] {
        let line = format!("{{\"a\":{}{}}}", "[".repeat(levels - 1), "]".repeat(levels - 1));
        let mut selector_with_path = FieldSelector::new();
        selector_with_path.select("a").unwrap();
        for selector in [FieldSelector::new(), selector_with_path] {
            assert_eq!(
                selector.extract(line.as_bytes(), &mut selector.empty_slots()).is_ok(),
                is_accepted,
                "{levels}"
            );
        }
        assert_eq!(serde_json::from_str::<serde_json::Value>(&line).is_ok(), is_accepted, "{levels}");
    }
}
