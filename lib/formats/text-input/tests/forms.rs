//! The same records, however they come.

use std::io::{self, ErrorKind, Read, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use text_input::Intake;
use proptest::prelude::*;
use serde_json::Value;

const LINES: &str = "{\"id\":1,\"name\":\"Zoë – \\\"x\\\" [\",\"n\":{\"a\":[1,2,{}]}}\n{\"id\":2,\"name\":\"🙂 a b\"}\n{\"id\":3}\n";

/// Reads a few bytes at a time.
struct Slow<'a>(&'a [u8], usize);

impl Read for Slow<'_> {
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        let step = self.1.min(room.len());
        self.0.read(&mut room[..step])
    }
}

fn rows(input: &[u8], step: usize) -> Result<String, String> {
    let mut lines = String::new();
    match Intake::rows(Slow(input, step)).read_to_string(&mut lines) {
        Ok(_) => Ok(lines),
        Err(error) => Err(error.to_string()),
    }
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(text).expect("memory takes it");
    packed.finish().expect("memory takes it")
}

fn utf16(text: &str, mark: &[u8], bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    [mark, &text.encode_utf16().flat_map(bytes).collect::<Vec<_>>()].concat()
}

fn values(lines: &str) -> Vec<Value> {
    lines
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| serde_json::from_str(line).expect(line))
        .collect()
}

#[test]
fn the_same_records_come_out_however_they_were_saved() {
    let list = Value::Array(values(LINES));
    let pretty =
        values(LINES).iter().map(|row| serde_json::to_string_pretty(row).unwrap() + "\n").collect::<String>();
    let halves = LINES.split_at(40);
    let forms = [
        ("as they are", LINES.as_bytes().to_vec()),
        ("with a mark", [b"\xef\xbb\xbf", LINES.as_bytes()].concat()),
        ("UTF-16", utf16(LINES, b"\xff\xfe", u16::to_le_bytes)),
        ("UTF-16, the other way round", utf16(LINES, b"\xfe\xff", u16::to_be_bytes)),
        ("UTF-16 without a mark", utf16(LINES, b"", u16::to_le_bytes)),
        ("gzip", gzip(LINES.as_bytes())),
        (
            "gzip in two members, and zeros",
            [gzip(halves.0.as_bytes()), gzip(halves.1.as_bytes()), vec![0; 512]].concat(),
        ),
        ("zstd", zstd::encode_all(LINES.as_bytes(), 1).unwrap()),
        (
            "zstd in two frames",
            [halves.0, halves.1].map(|half| zstd::encode_all(half.as_bytes(), 1).unwrap()).concat(),
        ),
        ("gzip of UTF-16", gzip(&utf16(LINES, b"\xff\xfe", u16::to_le_bytes))),
        ("a list", list.to_string().into_bytes()),
        ("an indented list", serde_json::to_vec_pretty(&list).unwrap()),
        ("indented with Windows' line ends", pretty.replace('\n', "\r\n").into_bytes()),
        ("indented", pretty.into_bytes()),
        ("a record a line in a list", format!("[{}]", LINES.trim_end().replace('\n', ",\n")).into_bytes()),
        ("line ends of old", LINES.replace('\n', "\r").into_bytes()),
    ];
    for (name, input) in forms {
        for step in [1, 2, 3, 7, 1000, usize::MAX] {
            let got = rows(&input, step).unwrap_or_else(|why| panic!("{name}, {step} at a time: {why}"));
            assert_eq!(values(got.trim()), values(LINES), "{name}, {step} at a time");
        }
    }
}

#[test]
fn a_record_keeps_the_number_of_the_line_it_begins_on() {
    let lines = rows(b"[\n  {\n    \"a\": 1\n  },\n\n  {\"b\": 2}\n]\n", 5).unwrap();
    assert_eq!(lines, "\n{\"a\":1}\n\n\n\n{\"b\":2}\n");
    assert_eq!(rows(br#"[{"a": 1}, {"b": 2}]"#, 5).unwrap(), "{\"a\":1}\n{\"b\":2}\n");
}

#[test]
fn what_is_no_record_stays_no_record() {
    // Two values in a row, a text without an end, a value that is none.
    for broken in ["{\n \"a\": 1\n 2}", "{\n\"a\": \"x\ny\"}", "{\n\"a\": tru\ne}"] {
        let lines = rows(broken.as_bytes(), 3).unwrap();
        assert!(lines.lines().all(|line| serde_json::from_str::<Value>(line).is_err()), "{lines}");
    }
    // Lines are judged by whoever takes them: good ones may follow.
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
        assert_eq!(rows(lines.as_bytes(), 1).as_deref(), Ok(lines));
    }
}

#[test]
fn what_is_something_else_is_named() {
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
        for step in [1, 4, 1000] {
            assert_eq!(rows(input.as_bytes(), step), Err(format!("this is {name}")), "{input}");
        }
    }
}

#[test]
fn half_a_file_is_told_as_such() {
    for (packed, name) in
        [(gzip(LINES.as_bytes()), "gzip"), (zstd::encode_all(LINES.as_bytes(), 1).unwrap(), "zstd")]
    {
        for length in 5..packed.len() {
            let told = rows(&packed[..length], 1000).unwrap_err();
            assert_eq!(told, format!("the {name} file is cut off"), "{length}");
        }
    }
    let mut damaged = gzip(LINES.as_bytes());
    let at = damaged.len() / 2;
    damaged[at] ^= 0xff;
    assert!(rows(&damaged, 1000).unwrap_err().contains("damaged gzip"));
    assert!(rows(b"[{\"a\":1},\n{\"a\":2}", 3).unwrap_err().contains("the list is cut off"));
}

#[test]
fn a_small_archive_of_something_endless_is_refused() {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    let zeros = vec![b' '; 1 << 20];
    (0..80).for_each(|_| packed.write_all(&zeros).unwrap());
    let packed = packed.finish().unwrap();
    assert!(rows(&packed, 1000).unwrap_err().contains("more than 64 MiB"));
}

#[test]
fn places_are_found_again_in_plain_lines_alone() {
    let read = |input: &[u8], offset| {
        let mut lines = Vec::new();
        Intake::places(input, offset).read_to_end(&mut lines).map(|_| lines).map_err(|error| error.kind())
    };
    assert_eq!(read(LINES.as_bytes(), 0), Ok(LINES.as_bytes().to_vec()));
    assert_eq!(read(b"a,b\n1,2\n", 9), Ok(b"a,b\n1,2\n".to_vec()), "somebody has looked at its beginning");
    for input in [gzip(LINES.as_bytes()), b"\xef\xbb\xbf{}\n".to_vec(), b"[{}]".to_vec()] {
        assert_eq!(read(&input, 0), Err(ErrorKind::InvalidData));
    }
}

fn value() -> impl Strategy<Value = Value> {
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
    let record = prop::collection::btree_map("[a-z]{1,3}", value(), 1..4);
    prop::collection::vec(record.prop_map(|fields| Value::Object(fields.into_iter().collect())), 1..5)
}

proptest! {
    #[test]
    fn records_come_out_as_jq_would_write_them(records in records(), step in 1_usize..40) {
        let lines: Vec<_> = records.iter().map(Value::to_string).collect();
        let pretty: Vec<_> = records.iter().map(|row| serde_json::to_string_pretty(row).unwrap()).collect();
        let list = serde_json::to_string_pretty(&records).unwrap();
        for input in [pretty.join("\n"), format!("[{}]", lines.join(" , ")), list] {
            let got = rows(input.as_bytes(), step).unwrap();
            let got: Vec<_> = got.lines().filter(|line| !line.is_empty()).collect();
            prop_assert_eq!(got, lines.clone(), "{}", input);
        }
        let plain = lines.join("\n");
        prop_assert_eq!(rows(plain.as_bytes(), step).unwrap(), plain);
    }

    #[test]
    fn no_bytes_make_it_panic_or_run_on(input in prop::collection::vec(any::<u8>(), 0..300), step in 1_usize..40) {
        let _ = Intake::rows(Slow(&input, step)).read_to_end(&mut Vec::new());
        let _ = Intake::text(Slow(&input, step)).read_to_end(&mut Vec::new());
    }
}
