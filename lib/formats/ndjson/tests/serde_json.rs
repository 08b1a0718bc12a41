//! Differential tests against `serde_json`: both must accept the same lines and return the same values.

use ndjson::{FieldSelector, ShapeCache, Value};
use proptest::prelude::*;

const SELECTED_PATHS: [&str; 6] = ["ts", "meta", "meta.country", "meta.a.b", "é", "amount"];

fn check_against_serde_json(line: &[u8]) -> Result<(), TestCaseError> {
    let mut selector = FieldSelector::new();
    let slots = SELECTED_PATHS.map(|path| selector.select(path).expect("a path"));
    let mut field_values = selector.empty_slots();
    let actual = selector.extract(line, &mut field_values);
    let expected = serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(line);
    let line_text = String::from_utf8_lossy(line);
    prop_assert_eq!(actual.is_ok(), expected.is_ok(), "{} {:?} {:?}", line_text, actual, expected);

    let Ok(object) = expected else { return Ok(()) };
    let object = serde_json::Value::Object(object);
    for (path, slot) in SELECTED_PATHS.iter().zip(slots) {
        let expected = object.pointer(&format!("/{}", path.replace('.', "/")));
        let parse_value = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("checked JSON");
        let actual = match field_values[slot] {
            Value::Missing => None,
            Value::Null => Some(serde_json::Value::Null),
            Value::Bool(flag) => Some(flag.into()),
            Value::Text(text) => Some(text.decode().into_owned().into()),
            Value::Number(text) | Value::Array(text) | Value::Object(text) => Some(parse_value(text)),
        };
        prop_assert_eq!(actual.as_ref(), expected, "{} in {}", path, line_text);
    }

    Ok(())
}

/// Generates random sequences of valid and invalid JSON tokens.
fn random_tokens() -> impl Strategy<Value = String> {
    let token = prop::sample::select(vec![
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        " ",
        "\t",
        "\"ts\"",
        "\"meta\"",
        "\"country\"",
        "\"a\"",
        "\"b\"",
        "\"é\"",
        "\"\\u00e9\"",
        "\"m\\u0065ta\"",
        "\"\\ud83d\\ude00\"",
        "\"\\ud83d\"",
        "\"\\udc00\\ud800\"",
        "\"",
        "\\",
        "\"\\/\\b\\f\\n\\r\\t\\\"\\\\\"",
        "null",
        "true",
        "false",
        "nul",
        "0",
        "-0",
        "-",
        "1",
        "01",
        "1.5",
        "1.",
        ".5",
        "1e5",
        "1E+5",
        "1e",
        "1e400",
        "0e400",
        "-1e400",
        "123456789012345678901234567890",
        "\u{7f}",
        "\u{1}",
        "\"amount\"",
        "12.50",
        "NaN",
        "\"0123456789abcdef\"",
        "\u{feff}",
        "\r\n",
    ]);
    prop::collection::vec(token, 0..12).prop_map(|tokens| tokens.concat())
}

/// Generates the text of a valid JSON value.
fn valid_value() -> impl Strategy<Value = String> {
    let name =
        || prop::sample::select(vec!["ts", "meta", "country", "a", "b", "é", "m\\u0065ta", "amount", "x"]);
    let leaf = prop_oneof![
        Just("null".to_owned()),
        any::<bool>().prop_map(|flag| flag.to_string()),
        any::<i64>().prop_map(|number| number.to_string()),
        any::<f64>().prop_filter("finite", |f| f.is_finite()).prop_map(|f| format!("{f:?}")),
        any::<String>().prop_map(|text| serde_json::to_string(&text).expect("text is JSON")),
        Just("\"\\ud83d\\ude00 \\u0041\"".to_owned()),
    ];

    let pad_with_whitespace = |text: String| format!(" {text}\t");
    leaf.prop_recursive(5, 40, 6, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4)
                .prop_map(move |items| pad_with_whitespace(format!("[{}]", items.join(" , ")))),
            prop::collection::vec((name(), inner), 0..6).prop_map(move |entries| {
                let fields: Vec<_> =
                    entries.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
                format!("{{{}}}", fields.join(","))
            }),
        ]
    })
}

/// Generates an object with one byte changed, removed or inserted, or with its end truncated.
fn corrupted_object() -> impl Strategy<Value = Vec<u8>> {
    (valid_value(), any::<prop::sample::Index>(), any::<u8>(), 0..4).prop_map(
        |(value, position, byte, mutation)| {
            let mut line = format!("{{\"meta\":{value}}}").into_bytes();
            let position = position.index(line.len());
            match mutation {
                0 => line[position] = byte,
                1 => drop(line.remove(position)),
                2 => line.insert(position, byte),
                _ => line.truncate(position),
            }
            line
        },
    )
}

/// Checks that scanning consecutive lines with a shape cache gives the same results as scanning each alone.
fn check_cached_against_uncached(text: &str, omitted_path: &str) -> Result<(), TestCaseError> {
    let mut selector = FieldSelector::new();
    for path in SELECTED_PATHS.into_iter().filter(|path| *path != omitted_path) {
        selector.select(path).expect("a path");
    }

    let mut stream_cache = ShapeCache::default();
    let mut uncached_slots = selector.empty_slots();
    let mut stream_slots = selector.empty_slots();

    // This one gets full, and uses the portable instructions.
    let mut line_cache = ShapeCache::with_max_edges(24);
    let mut line_slots = selector.empty_slots();
    #[cfg(target_arch = "x86_64")]
    line_cache.avx2.take();

    let mut remaining_text = text;
    for line in text.split('\n') {
        let (length, result) =
            selector.extract_first_line(remaining_text, &mut stream_cache, &mut stream_slots);
        prop_assert_eq!(length, line.len(), "{}", text);
        prop_assert_eq!(
            result,
            selector.extract(line.as_bytes(), &mut uncached_slots),
            "{} in {}",
            line,
            text
        );

        if result.is_ok() {
            prop_assert_eq!(&stream_slots, &uncached_slots, "{} in {}", line, text);
        }

        // Repeat with only this line as the input.
        let line_result = selector.extract_first_line(line, &mut line_cache, &mut line_slots);
        prop_assert_eq!(&line_result, &(length, result), "{} in {}", line, text);
        if line_result.1.is_ok() {
            prop_assert_eq!(&line_slots, &uncached_slots, "{} in {}", line, text);
        }
        remaining_text = remaining_text.get(length + 1..).unwrap_or_default();
    }

    Ok(())
}

/// Generates lines of one shape, some of them with a single mutation.
fn similar_lines() -> impl Strategy<Value = String> {
    let shape = prop::sample::select(vec![
        r#"{"ts":*,"x":*,"meta":{"country":*,"a":{"b":*}},"amount":*}"#,
        r#"{"x":{"y":{"z":*,"u":[*,*]}},"ts": * , "é":*,"meta":*}"#,
        r#"{"ts":*,"amount":*,"x":*,"ts":*}"#,
        r#"{"meta":{"country":*},"x":*,"meta":{"a":{"b":*}}}"#,
        r#"{"meta":{"a":{"b":*,"b":*}},"x":{},"y":[],"ts":*} "#,
        r#" { "m\u0065ta" : {"country": *}, "a rather long name nobody wants to compare": * }"#,
        r#"{"v":1,"ts":*,"host":"a","m":{"n":[1],"ok":true},"amount":*,"z":0}"#,
        r#"{"v":10,"meta":{"a":"é","a":{"b":*,"c":1}},"v":1}"#,
        "*",
    ]);

    let values = prop::collection::vec((maybe_invalid_value(), any::<prop::sample::Index>(), 0..12), 12..40);
    (shape, values).prop_map(|(shape, values)| {
        let mut ndjson_text = String::new();
        for values in values.chunks(4) {
            let mut line: String = String::new();
            for (index, literal) in shape.split('*').enumerate() {
                if index > 0 {
                    line.push_str(&values[index % values.len()].0);
                }
                line.push_str(literal);
            }

            let (replacement, position, mutation) = &values[0];
            let position = position.index(line.len().max(1));
            if line.is_char_boundary(position) && line.is_char_boundary(position + 1) {
                match mutation {
                    0 => line.replace_range(position..=position, replacement),
                    1 => drop(line.remove(position)),
                    2 => line.insert(position, '\n'),
                    3 => line.truncate(position),
                    _ => {}
                }
            }

            ndjson_text.push_str(&line);
            ndjson_text.push('\n');
        }

        ndjson_text.pop();
        ndjson_text
    })
}

/// Generates the text of a value that may be invalid.
fn maybe_invalid_value() -> impl Strategy<Value = String> {
    let edge_case = prop::sample::select(vec![
        "1",
        "-0.5",
        "1e5",
        "01",
        "1e400",
        "\"\"",
        "\"SE\"",
        "\"a\\\"b\"",
        "\"a\\",
        "\"\u{1}\"",
        "null",
        "true",
        "nul",
        "[1,[2]]",
        "[1,\n2]",
        "[",
        "[]",
        "{}",
        "{\"b\":1}",
        "\"0123456789abcdefg\"",
        "\"éé\"",
        "",
        " 1 ",
        "1\r",
    ]);

    let edge_case = move || edge_case.clone().prop_map(str::to_owned);
    prop_oneof![
        edge_case(),
        edge_case(),
        edge_case(),
        any::<u32>().prop_map(|number| number.to_string()),
        valid_value()
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn quotes_strings_like_serde_json(text in "(.|[\\x00-\\x7f])*") {
        let mut line = Vec::new();
        ndjson::quote(&text, &mut line);
        prop_assert_eq!(line, serde_json::to_vec(&text).expect("a text"));
    }

    #[test]
    fn agrees_on_random_tokens(line in random_tokens()) {
        check_against_serde_json(line.as_bytes())?;
        check_against_serde_json(format!("{{\"meta\":{line}}}").as_bytes())?;
    }

    #[test]
    fn agrees_on_arbitrary_bytes(line in prop::collection::vec(any::<u8>(), 0..40)) {
        check_against_serde_json(&line)?;
    }

    #[test]
    fn agrees_on_corrupted_objects(line in corrupted_object()) {
        check_against_serde_json(&line)?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3_000))]

    #[test]
    fn the_shape_cache_does_not_change_results(text in similar_lines()) {
        // No shape is cached if both an object and its fields are selected.
        check_cached_against_uncached(&text, "meta")?;
        check_cached_against_uncached(&text, "")?;
    }

    #[test]
    fn the_shape_cache_does_not_change_results_of_any_structure(
        values in prop::collection::vec(prop_oneof![valid_value(), random_tokens()], 1..6),
        corrupted in corrupted_object(),
    ) {
        let lines = values.iter().map(|value| format!("{{\"meta\":{value},\"x\":{value},\"ts\":{value}}}\n"));
        let text = lines.collect::<String>() + &String::from_utf8_lossy(&corrupted) + "\n";
        check_cached_against_uncached(&text.repeat(2), "meta")?;
    }

    #[test]
    fn agrees_on_objects_with_duplicate_keys(first in valid_value(), second in valid_value()) {
        check_against_serde_json(format!("{{\"meta\":{first},\"ts\":{second},\"meta\":{second}}}").as_bytes())?;
    }
}
