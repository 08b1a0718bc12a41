//! Tests that every supported compression, encoding and layout yields the same records.

use std::io::{self, ErrorKind, Read, Write};

use files::text::InputReader;
use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use serde_json::Value;

const SAMPLE_JSON_LINES: &str = "{\"id\":1,\"name\":\"Zoë – \\\"x\\\" [\",\"n\":{\"a\":[1,2,{}]}}\n{\"id\":2,\"name\":\"🙂 a b\"}\n{\"id\":3}\n";

/// A reader that returns at most the given number of bytes per call.
struct ChunkedReader<'a>(&'a [u8], usize);

impl Read for ChunkedReader<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let count = self.1.min(buf.len());
        self.0.read(&mut buf[..count])
    }
}

fn read_records(input: &[u8], chunk_size: usize) -> Result<String, String> {
    let mut lines = String::new();
    match InputReader::records(ChunkedReader(input, chunk_size)).read_to_string(&mut lines) {
        Ok(_) => Ok(lines),
        Err(error) => Err(error.to_string()),
    }
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).expect("writing to a Vec succeeds");
    encoder.finish().expect("writing to a Vec succeeds")
}

fn utf16(text: &str, bom: &[u8], to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    [bom, &text.encode_utf16().flat_map(to_bytes).collect::<Vec<_>>()].concat()
}

fn parse_lines(lines: &str) -> Vec<Value> {
    lines
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| serde_json::from_str(line).expect(line))
        .collect()
}

#[test]
fn yields_the_same_records_for_every_encoding_and_layout() {
    let record_array = Value::Array(parse_lines(SAMPLE_JSON_LINES));
    let pretty_json = parse_lines(SAMPLE_JSON_LINES)
        .iter()
        .map(|row| serde_json::to_string_pretty(row).unwrap() + "\n")
        .collect::<String>();
    let halves = SAMPLE_JSON_LINES.split_at(40);
    let variants = [
        ("as they are", SAMPLE_JSON_LINES.as_bytes().to_vec()),
        ("with a mark", [b"\xef\xbb\xbf", SAMPLE_JSON_LINES.as_bytes()].concat()),
        ("UTF-16", utf16(SAMPLE_JSON_LINES, b"\xff\xfe", u16::to_le_bytes)),
        ("UTF-16, the other way round", utf16(SAMPLE_JSON_LINES, b"\xfe\xff", u16::to_be_bytes)),
        ("gzip", gzip(SAMPLE_JSON_LINES.as_bytes())),
        (
            "gzip in two members, and zeros",
            [gzip(halves.0.as_bytes()), gzip(halves.1.as_bytes()), vec![0; 512]].concat(),
        ),
        ("zstd", zstd::encode_all(SAMPLE_JSON_LINES.as_bytes(), 1).unwrap()),
        (
            "zstd in two frames",
            [halves.0, halves.1].map(|half| zstd::encode_all(half.as_bytes(), 1).unwrap()).concat(),
        ),
        ("gzip of UTF-16", gzip(&utf16(SAMPLE_JSON_LINES, b"\xff\xfe", u16::to_le_bytes))),
        ("a list", record_array.to_string().into_bytes()),
        ("an indented list", serde_json::to_vec_pretty(&record_array).unwrap()),
        ("indented with Windows' line ends", pretty_json.replace('\n', "\r\n").into_bytes()),
        ("indented", pretty_json.into_bytes()),
        (
            "a record a line in a list",
            format!("[{}]", SAMPLE_JSON_LINES.trim_end().replace('\n', ",\n")).into_bytes(),
        ),
        ("line ends of old", SAMPLE_JSON_LINES.replace('\n', "\r").into_bytes()),
    ];

    for (name, input) in variants {
        for chunk_size in [1, 2, 3, 7, 1000, usize::MAX] {
            let output = read_records(&input, chunk_size)
                .unwrap_or_else(|error| panic!("{name}, {chunk_size} at a time: {error}"));
            assert_eq!(
                parse_lines(output.trim()),
                parse_lines(SAMPLE_JSON_LINES),
                "{name}, {chunk_size} at a time"
            );
        }
    }
}

#[test]
fn preserves_the_line_number_on_which_a_record_starts() {
    let lines = read_records(b"[\n  {\n    \"a\": 1\n  },\n\n  {\"b\": 2}\n]\n", 5).unwrap();
    assert_eq!(lines, "\n{\"a\":1}\n\n\n\n{\"b\":2}\n");
    assert_eq!(read_records(br#"[{"a": 1}, {"b": 2}]"#, 5).unwrap(), "{\"a\":1}\n{\"b\":2}\n");
}

#[test]
fn invalid_records_stay_invalid() {
    // Two adjacent values, an unterminated string, and a literal split across lines.
    for invalid_json in ["{\n \"a\": 1\n 2}", "{\n\"a\": \"x\ny\"}", "{\n\"a\": tru\ne}"] {
        let lines = read_records(invalid_json.as_bytes(), 3).unwrap();
        assert!(lines.lines().all(|line| serde_json::from_str::<Value>(line).is_err()), "{lines}");
    }

    // Invalid lines pass through for the consumer to reject, because valid ones may follow.
    for lines in [
        "no\n{\"a\":1}\n",
        "{\"a\":1,\n{\"a\":2}\n",
        "[1]\n{\"a\":1}\n",
        "{\"a\":\n",
        "5\n",
        "a, b\n",
        "",
        "\n\n",
    ] {
        assert_eq!(read_records(lines.as_bytes(), 1).as_deref(), Ok(lines));
    }
}

#[test]
fn names_foreign_formats() {
    for (input, name) in [
        ("id,country\n1,DE\n", "CSV"),
        ("\"id\",\"a, b\"\n1,x\n", "CSV"),
        ("id;amount\n1;2,50\n", "CSV with semicolons"),
        ("id\tcountry\n1\tDE\n", "values between tabs"),
        ("<?xml version=\"1.0\"?>\n<rows/>\n", "XML"),
        ("<!DOCTYPE html>\n<title>Sign in</title>", "an HTML page"),
        ("id: 1\ncountry: DE\n", "YAML"),
        ("- id: 1\n  country: DE\n", "YAML"),
        ("---\nid: 1\n", "YAML"),
        ("```json\n{\"id\":1}\n```\n", "text in a Markdown fence"),
        ("PK\x03\x04\x14\0\x06\0", "a ZIP archive or a workbook"),
        ("SQLite format 3\0\x10\0", "a database of SQLite"),
        ("BZh91AY&SY", "compressed by bzip2"),
    ] {
        for chunk_size in [1, 4, 1000] {
            assert_eq!(read_records(input.as_bytes(), chunk_size), Err(format!("this is {name}")), "{input}");
        }
    }
}

#[test]
fn reports_truncated_and_corrupt_input() {
    for (compressed, name) in [
        (gzip(SAMPLE_JSON_LINES.as_bytes()), "gzip"),
        (zstd::encode_all(SAMPLE_JSON_LINES.as_bytes(), 1).unwrap(), "zstd"),
    ] {
        for length in 5..compressed.len() {
            let error = read_records(&compressed[..length], 1000).unwrap_err();
            assert_eq!(error, format!("the {name} file is cut off"), "{length}");
        }
    }

    let mut damaged_gzip = gzip(SAMPLE_JSON_LINES.as_bytes());
    let middle = damaged_gzip.len() / 2;
    damaged_gzip[middle] ^= 0xff;
    assert!(read_records(&damaged_gzip, 1000).unwrap_err().contains("damaged gzip"));
    assert!(read_records(b"[{\"a\":1},\n{\"a\":2}", 3).unwrap_err().contains("the list is cut off"));
}

#[test]
fn rejects_a_decompression_bomb() {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let spaces = vec![b' '; 1 << 20];
    for _ in 0..80 {
        encoder.write_all(&spaces).unwrap();
    }
    let gzip_bomb = encoder.finish().unwrap();
    assert!(read_records(&gzip_bomb, 1000).unwrap_err().contains("more than 64 MiB"));
}

#[test]
fn only_plain_lines_are_resumable() {
    let read_resumable = |input: &[u8], offset| {
        let mut lines = Vec::new();
        InputReader::resumable_records(input, offset)
            .read_to_end(&mut lines)
            .map(|_| lines)
            .map_err(|error| error.kind())
    };
    assert_eq!(read_resumable(SAMPLE_JSON_LINES.as_bytes(), 0), Ok(SAMPLE_JSON_LINES.as_bytes().to_vec()));

    assert_eq!(
        read_resumable(b"a,b\n1,2\n", 9),
        Ok(b"a,b\n1,2\n".to_vec()),
        "format detection is skipped when resuming"
    );
    for input in [gzip(SAMPLE_JSON_LINES.as_bytes()), b"\xef\xbb\xbf{}\n".to_vec(), b"[{}]".to_vec()] {
        assert_eq!(read_resumable(&input, 0), Err(ErrorKind::InvalidData));
    }
}

fn json_value_strategy() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        "[\\PC\n\r\t\"\\\\{}\\[\\],:]{0,8}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[a-c\"{ ]{1,3}", inner, 0..4)
                .prop_map(|fields| Value::Object(fields.into_iter().collect())),
        ]
    })
}

fn records() -> impl Strategy<Value = Vec<Value>> {
    let record = prop::collection::btree_map("[a-z]{1,3}", json_value_strategy(), 1..4);
    prop::collection::vec(record.prop_map(|fields| Value::Object(fields.into_iter().collect())), 1..5)
}

proptest! {
    #[test]
    fn compacts_records_like_jq(records in records(), chunk_size in 1_usize..40) {
        let lines: Vec<_> = records.iter().map(Value::to_string).collect();
        let pretty_records: Vec<_> = records.iter().map(|row| serde_json::to_string_pretty(row).unwrap()).collect();
        let array_json = serde_json::to_string_pretty(&records).unwrap();
        for input in [pretty_records.join("\n"), format!("[{}]", lines.join(" , ")), array_json] {
            let output = read_records(input.as_bytes(), chunk_size).unwrap();
            let output: Vec<_> = output.lines().filter(|line| !line.is_empty()).collect();
            prop_assert_eq!(output, lines.clone(), "{}", input);
        }
        let plain_lines = lines.join("\n");
        prop_assert_eq!(read_records(plain_lines.as_bytes(), chunk_size).unwrap(), plain_lines);
    }

    #[test]
    fn arbitrary_bytes_never_panic_or_hang(input in prop::collection::vec(any::<u8>(), 0..300), chunk_size in 1_usize..40) {
        let _ = InputReader::records(ChunkedReader(&input, chunk_size)).read_to_end(&mut Vec::new());
        let _ = InputReader::text(ChunkedReader(&input, chunk_size)).read_to_end(&mut Vec::new());
    }
}
