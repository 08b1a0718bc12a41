//! Tests of CSV input, through the public reader.

use std::fs::File;
use std::io::{self, Read};
use std::time::Duration;

use fault::Fault;
use proptest::prelude::*;

use super::*;
use crate::{Format, InvalidRow, Options, RowReader, Source};

/// A pipe that delivers a fixed number of bytes at a time.
struct Pipe<'a>(&'a [u8], usize);

impl Read for Pipe<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.1.min(buffer.len());
        self.0.read(&mut buffer[..length])
    }
}

impl Source for Pipe<'_> {
    fn is_ready_within(&self, _: Duration) -> bool {
        true
    }

    fn file(&self) -> Option<(File, u64)> {
        None
    }
}

/// Returns the output, with `!REASON` for an invalid row, and the notes; or the error and its hint.
fn read_from(source: impl Source, options: Options) -> String {
    let mut reader = RowReader::new(source, options);
    let mut out = Vec::new();
    if let Err(error) = reader.read_to_end(&mut out) {
        return format!("error: {error}: {}", error.hint().unwrap_or_default());
    }

    let show = |line: &[u8]| match InvalidRow::from_line(line) {
        Some(row) => format!("!{}\n", row.reason.split(';').next().unwrap()),
        None => String::from_utf8_lossy(line).into_owned(),
    };
    let notes = reader.take_notes().into_iter().map(|note| format!("note: {note}\n"));
    out.split_inclusive(|byte| *byte == b'\n').map(show).chain(notes).collect()
}

fn read(text: impl AsRef<[u8]>) -> String {
    read_from(text.as_ref(), Options::default())
}

fn read_with(text: impl AsRef<[u8]>, csv: CsvOptions) -> String {
    read_from(text.as_ref(), Options { format: Some(Format::Csv), promised_format: None, csv })
}

/// Returns the JSON values of a column with these cells, in a file with this separator.
fn column(name: &str, separator: char, cells: &[&str]) -> String {
    let rows: String = cells.iter().map(|cell| format!("x{separator}\"{cell}\"\n")).collect();
    let output = read(format!("key{separator}{name}\n{rows}"));
    let prefix = format!("{{\"key\":\"x\",\"{name}\":");
    let value =
        |line: &str| line.strip_prefix(&prefix).map_or(line, |rest| &rest[..rest.len() - 1]).to_owned();
    output.trim().lines().map(value).collect::<Vec<_>>().join(" ")
}

const ANN_AND_BO: &str = "\n{\"id\":1,\"name\":\"Ann\"}\n{\"id\":2,\"name\":\"Bö\"}\n";

#[test]
fn serial_dates_stay_numbers_with_a_note() {
    let has_note = |name, cells| column(name, ',', cells).contains("without a date format");
    assert!(column("day", ',', &["46095"]).starts_with("46095 "));
    assert!(has_note("orderDate", &["46095", "", "46096.25"]));
    assert!(!has_note("day", &["46095", "7"]) && !has_note("salary", &["46095"]));
}

#[test]
fn reading_ahead_gives_the_same_rows_notes_and_errors() {
    let read_all = |text: &'static [u8], is_ahead: bool| {
        let mut reader = RowReader::new(text, Options::default());
        let mut out = Vec::new();
        if is_ahead {
            reader.read_ahead().unwrap();
        }
        let error = reader.read_to_end(&mut out).err().map(|error| error.to_string());
        (out, reader.take_notes(), error, reader.is_csv() && reader.is_empty_column("note"))
    };

    let rows = format!("id,name,note\n{}", "1,Ann,\n".repeat(200_000));
    for (end, has_error) in
        [("# exported\n".to_owned(), false), (format!("2,\"{}", "x".repeat(24 << 20)), true)]
    {
        let text = (rows.clone() + &end).leak().as_bytes();
        let ahead = read_all(text, true);
        assert_eq!(ahead, read_all(text, false));
        assert_eq!((ahead.1.is_empty(), ahead.2.is_some(), ahead.3), (has_error, has_error, true));
    }
}

#[test]
fn dialects_give_the_same_rows() {
    for text in [
        "id,name\n1,Ann\n2,Bö\n",
        "id;name\r\n1;Ann\r\n2;Bö",
        "id\tname\r1\tAnn\r2\tBö\r",
        "\u{feff}id|name\n1|Ann\r\n2|Bö\n",
        "\"id\",\"name\"\n\"1\",\"Ann\"\n\"2\",\"Bö\"\n",
        "'id','name'\n'1','Ann'\n'2','Bö'\n",
        "id, name\n1, \"Ann\"\n2, Bö\n",
        "id, name\n1,\"Ann\"\n2, Bö\n",
        "id,name,\n1,Ann,\n2,Bö\n",
        ",id ,,name\n,1,,Ann\n,2,,Bö,,\n",
    ] {
        assert_eq!(read(text), ANN_AND_BO, "{text:?}");
        assert_eq!(read_from(Pipe(text.as_bytes(), 1), Options::default()), ANN_AND_BO, "{text:?}");
    }

    assert_eq!(read("sep=:\nid:name\n1:Ann\n2:Bö\n"), format!("\n{ANN_AND_BO}"));
}

#[test]
fn encodings_give_the_same_rows() {
    let utf16: Vec<u8> =
        "\u{feff}id\tname\r\n1\tAnn\r\n2\tBö\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(read(utf16), ANN_AND_BO);

    let polish = b"id;name\n1;\xa3\xf3d\x9f\n";
    assert!(read(polish).starts_with("error: line 2 is not UTF-8: name its encoding, such as --encoding"));
    let named = |label: &str| CsvOptions {
        encoding: crate::Encoding::for_label(label.as_bytes()),
        ..CsvOptions::default()
    };
    assert_eq!(read_with(polish, named("windows-1250")), "\n{\"id\":1,\"name\":\"Łódź\"}\n");
    assert_eq!(read_with(polish, named("utf-8")), "\n!column name: not UTF-8\n");

    assert_eq!(read_with("\u{feff}id,name\n1,Ann\n2,Bö\n", named("windows-1250")), ANN_AND_BO);

    let unmarked: Vec<u8> = "id,name\n1,Ann\n2,Bö\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(read(&unmarked).contains("UTF-16 without a byte order mark"));
    assert_eq!(read_with(unmarked, named("utf-16le")), ANN_AND_BO);
}

#[test]
fn rows_keep_their_line_numbers() {
    assert_eq!(
        read("Report, May\n\nid,note,n\n1,\"a\r\n\"\"b\"\"\\\",5\n,,\n  \n2,c\n3,d,6,e\n4,\"f,7\n5,g,8\n"),
        "\n\n\n{\"id\":1,\"note\":\"a\\r\\n\\\"b\\\"\\\\\",\"n\":5}\n\n\n\n\
         !2 fields, but the header has 3\n!4 fields, but the header has 3\n\
         !a quote is not closed, or text follows it\n{\"id\":5,\"note\":\"g\",\"n\":8}\n\
         note: the header is line 3; the lines above it are left out\n"
    );
}

#[test]
fn quotes_inside_of_fields_are_kept() {
    assert_eq!(
        read("a\tb\n\"Weird\" Al\t5\" disk\n"),
        "\n{\"a\":\"\\\"Weird\\\" Al\",\"b\":\"5\\\" disk\"}\n"
    );
    assert_eq!(read("a,b\n\"x \\\"y\\\", z\",w\n"), "\n{\"a\":\"x \\\"y\\\", z\",\"b\":\"w\"}\n");
    let unquoted = CsvOptions { quote: Some(CsvOptions::NO_QUOTE), ..CsvOptions::default() };
    assert_eq!(read_with("a|b\n\"x|y\"\n", unquoted), "\n{\"a\":\"\\\"x\",\"b\":\"y\\\"\"}\n");
    assert_eq!(read("a,b,c\nx,\"\",\n"), "\n{\"a\":\"x\",\"b\":\"\",\"c\":null}\n");
}

#[test]
fn titles_and_totals_are_left_out_and_named() {
    let output =
        read("Sales,,\n# from: shop\nExported:,2026-01-31,\nid,name,weight\n1,Ann,2\n2,Bo,3\nTotal,,5\n,,\n");
    assert_eq!(
        output.trim_start(),
        "{\"id\":1,\"name\":\"Ann\",\"weight\":2}\n{\"id\":2,\"name\":\"Bo\",\"weight\":3}\n\
         note: the header is line 4; the lines above it are left out\n\
         note: line 7 is left out: it has the totals of the table\n"
    );

    assert_eq!(
        read("firm,n\nTotal,1\nShell,2\n"),
        "\n{\"firm\":\"Total\",\"n\":1}\n{\"firm\":\"Shell\",\"n\":2}\n"
    );
}

#[test]
fn no_row_that_could_be_data_is_left_out() {
    let row_count = |text: &str| read(text).lines().filter(|line| line.starts_with('{')).count();
    assert_eq!(row_count("temp,hum\nERR,ERR\n21.5,40\n21.7,41\n"), 3);
    assert_eq!(row_count("# staff\nname,town\n# 1,Oslo\nAnn,Rome\n"), 2);
    assert!(read("order,n\n# 1001,1\n1002,2\n").contains("!column order: `# 1001` is not a number"));

    let firms = "firm,town,n\nShell,Haag,1\nTotal,,2\n";
    assert!(read(firms).ends_with("!it may have the totals of the table\n"));
    let options = CsvOptions { header_line: Some(1), ..CsvOptions::default() };
    assert!(read_with(firms, options).contains(r#"{"firm":"Total","town":null,"n":2}"#));
}

#[test]
fn comments_are_left_out_and_named() {
    let rows = |text: &str| {
        let output = read(text);
        assert!(output.contains("left out"), "{output}");
        output.lines().filter(|line| line.starts_with(['{', '!'])).collect::<Vec<_>>().join("\n")
    };
    for text in [
        "# exported by the shop, do not edit\nid,name\n1,Ann\n2,Bö\n",
        "#version,3\n#source,shop\nid,name\n1,Ann\n2,Bö\n",
        "id,name\n1,Ann\n# second page\n#\n2,Bö\n",
        "# a, b\n# c, d\n# e, f\n# g, h\nid;name\n1;Ann\n# i, j\n2;Bö\n",
    ] {
        assert_eq!(rows(text), ANN_AND_BO.trim(), "{text}");
    }

    assert_eq!(rows("# staff, by town\nname,town\n# north\nAnn,Oslo\n"), r#"{"name":"Ann","town":"Oslo"}"#);
    assert_eq!(rows("# run 7,final\n# x,y\n1,2\n3,4\n").lines().next(), Some(r##"{"# x":1,"y":2}"##));
}

#[test]
fn values_that_start_with_a_hash_are_rows() {
    assert_eq!(
        read("order,n\n#1001,1\n# 1002,2\n#1003\n\"# x\",3\n").trim(),
        "{\"order\":\"#1001\",\"n\":1}\n{\"order\":\"# 1002\",\"n\":2}\n!1 field, but the header has 2\n\
         {\"order\":\"# x\",\"n\":3}"
    );
    assert_eq!(read("#,name\n1,Ann\n2,Bo\n").lines().nth(1), Some(r##"{"#":1,"name":"Ann"}"##));
    assert!(read("#name,town\nAnn,Oslo\nBo,Rome\n").starts_with("\n{\"#name\":\"Ann\""));
}

#[test]
fn the_types_of_the_target_replace_the_guesses() {
    let target_types =
        [("code", DeclaredType::Text), ("n", DeclaredType::Number), ("ok", DeclaredType::Bool)];
    let target_types = target_types.map(|(name, target_type)| (name.to_owned(), target_type)).to_vec();
    let options = CsvOptions { target_types, ..CsvOptions::default() };
    assert_eq!(
        read_with("code;n;ok\n1,50;7,25;1\n2;pending;0\n", options.clone()).trim(),
        "{\"code\":\"1,50\",\"n\":7.25,\"ok\":true}\n!column n: `pending` is not a number with a decimal comma"
    );

    let column_types = vec![("n".to_owned(), DeclaredType::Text)];
    assert_eq!(
        read_with("code,n\n03/04/2026,1\n", CsvOptions { column_types, ..options }).trim(),
        r#"{"code":"03/04/2026","n":"1"}"#
    );
}

#[test]
fn sparse_rows_are_not_titles() {
    let output = read("Meetings,,,,,\nwho,when,why,,,\nAnn,May,tea,,,\nBo,June,tea,x,y,z\nCy,July,tea,,,\n");
    assert!(output.starts_with("\n\n{\"who\":\"Ann\""), "{output}");
    assert_eq!(read(",value\n0,a\n1,b\n").lines().nth(1), Some(r#"{"column_1":0,"value":"a"}"#));
    assert_eq!(read("# id;name\n1;Ann;\n2;Bo;\n").lines().nth(1), Some(r##"{"# id":1,"name":"Ann"}"##));
    assert_eq!(read("Monday, 4 May, 2026\nx,y\n1,2\n3,4\n").lines().nth(2), Some(r#"{"x":1,"y":2}"#));
    assert!(read("1971\n1,2\n3,4\n5,6\n").starts_with("error: line 1 is not the header"));
}

#[test]
fn a_stray_word_makes_amounts_text_with_a_note() {
    assert_eq!(
        column("n", ',', &["1.5", "ca. 2", "3"]),
        r#""1.5" "ca. 2" "3" note: column n is read as text, because line 3 is not a number"#
    );
    assert_eq!(column("n", ',', &["1", "2a", "3"]), r#""1" "2a" "3""#);
}

#[test]
fn hidden_values_are_in_no_message() {
    let options = CsvOptions { hides_values: true, ..CsvOptions::default() };
    assert!(
        read_with("id,born\n1,03/04/1980\n", options).starts_with("error: line 2: column born: the value is")
    );
}

#[test]
fn every_column_gets_a_name_of_its_own() {
    assert_eq!(read(",a,a,a_2\n0,1,2,3\n"), "\n{\"column_1\":0,\"a\":1,\"a_2_\":2,\"a_2\":3}\n");
    assert_eq!(read("land,2025,2026\nSE,1,2\n"), "\n{\"land\":\"SE\",\"2025\":1,\"2026\":2}\n");
    assert_eq!(read("a,b\n1,2\na,b\n3,4\n"), "\n{\"a\":1,\"b\":2}\n\n{\"a\":3,\"b\":4}\n");
}

#[test]
fn a_file_without_a_header_needs_names() {
    assert!(read("1,Ann\n2,Bö\n").starts_with("error: line 1 looks like data"));
    let options = CsvOptions { column_names: vec!["id".into(), "name".into()], ..CsvOptions::default() };
    assert_eq!(read_with("1,Ann\n2,Bö\n", options), ANN_AND_BO[1..]);
}

#[test]
fn numbers_keep_their_digits() {
    assert_eq!(
        column("n", ';', &["1.234,50", "-0,5", "7", "1\u{a0}000", "(2,5)", "3,5-"]),
        "1234.50 -0.5 7 1000 -2.5 -3.5"
    );
    assert_eq!(
        column("n", ',', &["1,234.5", ".5", "−2", "1.5E-3", "12,34,567", "n/a"]),
        "1234.5 0.5 -2 1.5E-3 1234567 null"
    );
    assert_eq!(column("n", ',', &["0.10000000000000000000001", "NaN"]), "0.10000000000000000000001 \"NaN\"");
    assert_eq!(column("n", ',', &["1", "#DIV/0!"]), "1 !column n: `#DIV/0!` is not a number");
}

#[test]
fn codes_stay_text() {
    for (name, cells) in [
        ("n", ["10115", "01067"]),
        ("Billing ZIP code", ["10115", "80331"]),
        ("homePhone", ["5551234567", "5557654321"]),
        ("n", ["+4930123456", "1"]),
        ("n", ["1234567890123456789", "1"]),
        ("n", ["192.168.100.200", "10.100.200.123"]),
        ("n", ["12E34", "1"]),
        ("n", ["NA", "SE"]),
    ] {
        assert_eq!(column(name, ',', &cells), format!("\"{}\" \"{}\"", cells[0], cells[1]));
    }

    assert_eq!(column("mobile", ',', &["12", "340"]), "12 340");
}

#[test]
fn ambiguous_numbers_are_refused_unless_the_file_settles_them() {
    let refusal = "error: line 2: column n: `1,234` is ambiguous: it may have a fraction or a thousands separator: use --decimal-mark";
    assert!(column("n", ',', &["1,234", "5"]).starts_with(refusal));
    assert!(column("n", ';', &["1.234"]).starts_with("error: line 2"));
    assert_eq!(column("n", ',', &["1.234"]), "1.234");
    assert_eq!(read("a;b\n1.234;0,5\n"), "\n{\"a\":1234,\"b\":0.5}\n");
    assert_eq!(read("a,b\n\"1,2\",0.5\n"), "\n{\"a\":\"1,2\",\"b\":0.5}\n");
    let options = CsvOptions { decimal_mark: Some(DecimalMark::Comma), ..CsvOptions::default() };
    assert_eq!(read_with("a;b\n1,234;x\n", options), "\n{\"a\":1.234,\"b\":\"x\"}\n");
}

#[test]
fn dates_become_iso_8601() {
    assert_eq!(column("d", ',', &["03/04/2026", "25/04/2026"]), "\"2026-04-03\" \"2026-04-25\"");
    assert_eq!(
        column("d", ',', &["3/4/2026 12:05 AM", "4/25/2026"]),
        "\"2026-03-04T00:05:00\" \"2026-04-25T00:00:00\""
    );
    assert_eq!(
        column("d", ';', &["03.04.2026", "2026/04/05", "6 Apr 2026", "April 7, 2026"])
            .replace("2026-04-", ""),
        "\"03\" \"05\" \"06\" \"07\""
    );

    assert_eq!(column("d", ',', &["2026-04-03 10:00:00.5+02", "NULL"]), "\"2026-04-03T10:00:00.5+02\" null");
    assert_eq!(column("d", ',', &["03/04/26", "30.02.2026"]), "\"03/04/26\" \"30.02.2026\"");
    assert!(
        column("d", ',', &["03/04/2026"]).contains("may have the day or the month first: use --date-order")
    );
    assert_eq!(column("b", ';', &["TRUE", "FALSCH", ""]), "true false null");
}

#[test]
fn a_row_that_contradicts_the_sample_is_invalid() {
    let sample = format!("a;b;{}\n", "c".repeat(10)) + &format!("1;2;{}\n", "x".repeat(1000)).repeat(1100);
    let text = [sample.as_bytes(), b"007;1;x\n1.234;1;x\n1,5;1;x\n1.234;1;\xe4\n"].concat();
    let output = read(text);

    assert_eq!(
        output.lines().skip(1101).collect::<Vec<_>>(),
        [
            "!column a: `007` is not a number but a code",
            "!column a: `1.234` is ambiguous: it may have a fraction or a thousands separator",
            r#"{"a":1.5,"b":1,"cccccccccc":"x"}"#,
            "!column cccccccccc: not UTF-8",
        ]
    );
}

#[test]
fn a_late_fraction_between_commas_has_a_decimal_point() {
    let sample = format!("a,b\n{}", format!("1,{}\n", "x".repeat(1000)).repeat(1100));
    assert_eq!(read(sample + "1.234,x\n").lines().last(), Some(r#"{"a":1.234,"b":"x"}"#));
}

#[test]
fn declared_types_win() {
    let column_types = vec![
        ("*".into(), DeclaredType::Text),
        ("b".into(), DeclaredType::Number),
        ("c".into(), DeclaredType::Json),
    ];
    let options = CsvOptions { column_types, pads_short_rows: true, ..CsvOptions::default() };
    assert_eq!(
        read_with("a,b,c\n1,007,\"[1, 2]\"\n2,x,3\n4\n", options.clone()),
        "\n{\"a\":\"1\",\"b\":7,\"c\":[1, 2]}\n!column b: `x` is not a number\n{\"a\":\"4\",\"b\":null,\"c\":null}\n"
    );
    assert!(read_with("a,B\n1,2\n", options).starts_with("error: --column-type: no column b"));
}

#[test]
fn broken_json_is_not_csv() {
    for text in [
        "{\"a\":1,\"b\n{\"a\":1,\"b\":2}\n",
        "\"a\":1,\"b\":2}\n\"a\":1,\"b\":2}\n",
        "oops, sorry\n{\"a\":1,\"b\":2}\n",
        "not json, sorry\n",
        "one\ntwo\nthree\n",
    ] {
        assert_eq!(read(text), text);
    }

    assert_eq!(read("id,name\n"), "\n");
    assert!(read("a: 1\nb: 2\nc: 3\n").starts_with("error: this is YAML"));
    assert!(
        read(b"PK\x03\x04........xl/workbook.xml").starts_with("error: this is an Excel workbook (.xlsx)")
    );
}

proptest! {
    #[test]
    fn reads_what_the_csv_crate_writes(
        rows in prop::collection::vec(prop::array::uniform3("x[a-cé \"',;\t\r\n\\\\]{0,12}"), 1..8),
        separator in prop::sample::select(b",;\t".as_slice()),
        step in 1_usize..40,
    ) {
        let mut writer = ::csv::WriterBuilder::new().delimiter(separator).from_writer(Vec::new());
        writer.write_record(["a", "b", "c"]).unwrap();
        rows.iter().for_each(|row| writer.write_record(row).unwrap());
        let csv = CsvOptions { separator: Some(separator), ..CsvOptions::default() };
        let options = Options { format: Some(Format::Csv), promised_format: None, csv };
        let output = read_from(Pipe(&writer.into_inner().unwrap(), step), options);
        let expected = rows.iter().map(|[a, b, c]| serde_json::json!({"a": a, "b": b, "c": c}).to_string());
        prop_assert_eq!(output.lines().filter(|line| !line.is_empty()).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    }
}
