//! Tests of both directions. The crate `apache-avro` checks the bytes.

use apache_avro::types::Value as Avro;

use crate::avro::Schema;

fn encode(schema: &str, json: &str) -> Result<Vec<u8>, String> {
    let mut datum = Vec::new();
    let result = Schema::parse(schema, &[]).unwrap().encode(json.as_bytes(), &mut datum);
    result.map(|()| datum).map_err(|error| error.to_string())
}

fn decode(schema: &str, mut datum: &[u8]) -> Result<String, String> {
    let mut json = Vec::new();
    Schema::parse(schema, &[]).unwrap().decode(&mut datum, &mut json).map_err(|error| error.to_string())?;
    assert_eq!(datum, b"");
    Ok(String::from_utf8(json).unwrap())
}

fn reference_datum(schema: &str, value: Avro) -> Vec<u8> {
    let schema = apache_avro::Schema::parse_str(schema).unwrap();
    let writer = apache_avro::writer::datum::GenericDatumWriter::builder(&schema).build().unwrap();
    writer.write_value_to_vec(value).unwrap()
}

#[test]
fn agrees_with_the_reference_implementation() {
    let logical = |physical: &str, name: &str| format!(r#"{{"type":"{physical}","logicalType":"{name}"}}"#);
    let branch = |index, value| Avro::Union(index, Box::new(value));
    let union =
        r#"["null","float","double","int","long","string",{"type":"enum","name":"E","symbols":["A"]}]"#;
    let decimal = r#"{"type":"fixed","name":"D","size":3,"logicalType":"decimal","precision":6,"scale":2}"#;

    for (schema, value, json) in [
        (r#""long""#, Avro::Long(i64::MIN), "-9223372036854775808"),
        (r#""float""#, Avro::Float(f32::INFINITY), r#""Infinity""#),
        (r#""bytes""#, Avro::Bytes(vec![0, 255]), r#""AP8=""#),
        (
            r#"{"type":"array","items":"boolean"}"#,
            Avro::Array(vec![true.into(), false.into()]),
            "[true,false]",
        ),
        (
            r#"{"type":"map","values":"string"}"#,
            Avro::Map([("ä\n".into(), "\"".into())].into()),
            r#"{"ä\n":"\""}"#,
        ),
        (decimal, Avro::Decimal(apache_avro::Decimal::new([0xff, 0xfb, 0x1e]).unwrap()), "-12.50"),
        (&logical("bytes", "big-decimal"), Avro::BigDecimal("1.050".parse().unwrap()), "1.050"),
        (&logical("int", "date"), Avro::Date(-1), r#""1969-12-31""#),
        (&logical("long", "time-micros"), Avro::TimeMicros(3_600_000_001), r#""01:00:00.000001""#),
        (&logical("long", "timestamp-nanos"), Avro::TimestampNanos(1), r#""1970-01-01T00:00:00.000000001Z""#),
        (
            &logical("long", "local-timestamp-millis"),
            Avro::LocalTimestampMillis(1000),
            r#""1970-01-01T00:00:01""#,
        ),
        (union, branch(0, Avro::Null), "null"),
        (union, branch(2, Avro::Double(0.1)), "0.1"),
        (union, branch(3, Avro::Int(7)), "7"),
        (union, branch(4, Avro::Long(1 << 40)), "1099511627776"),
        (union, branch(5, "7".into()), r#""7""#),
        (union, branch(6, Avro::Enum(0, "A".into())), r#""A""#),
    ] {
        let datum = reference_datum(schema, value);
        assert_eq!(decode(schema, &datum).as_deref(), Ok(json));
        assert_eq!(encode(schema, json), Ok(datum), "{json}");
    }
}

const ORDER: &str = r#"{"type":"record","name":"Order","namespace":"shop","fields":[
    {"name":"id","type":"int"},
    {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2},"default":"\u00ff"},
    {"name":"next","type":["null","Order"]}]}"#;

#[test]
fn missing_fields_get_their_default_or_null() {
    let datum = encode(ORDER, r#"{"next":{"id":"2","price":1.5},"id":1.0}"#).unwrap();
    assert_eq!(
        decode(ORDER, &datum).unwrap(),
        r#"{"id":1,"price":-0.01,"next":{"id":2,"price":1.50,"next":null}}"#
    );
}

#[test]
fn encoding_loses_nothing() {
    for (json, error) in [
        (r#"{"id":1,"note":"x"}"#, "field note: the schema has no such field"),
        (r#"{"id":1,"next":{}}"#, "field next.id: it is missing and has no default"),
        (r#"{"id":2147483648}"#, "field id: a number does not fit: expected an integer of 32 bits"),
        (r#"{"id":1,"price":1.005}"#, "field price: a number does not fit: expected decimal(4,2)"),
        (r#"{"id":1,"price":100}"#, "field price: a number does not fit: expected decimal(4,2)"),
    ] {
        assert_eq!(encode(ORDER, json), Err(error.to_owned()));
    }
}

#[test]
fn damaged_data_is_an_error_in_bounded_memory() {
    assert_eq!(decode(ORDER, &[2, 8, 1]), Err("field price: the data ends too early".to_owned()));
    assert_eq!(decode(ORDER, &[2, 0, 4]), Err("field next: the schema has no branch 2".to_owned()));
    assert!(decode(ORDER, &[2, 0, 2].repeat(200)).unwrap_err().contains("more than 100 levels"));
    let name = "n".repeat(1 << 16);
    let nulls = format!(
        r#"{{"type":"array","items":{{"type":"record","name":"R","fields":[{{"name":"{name}","type":"null"}}]}}}}"#
    );
    assert!(decode(&nulls, &[0xfe, 0xff, 0xff, 0xff, 0x7f]).unwrap_err().contains("64 MiB"));
}

#[test]
fn reads_blocks_that_state_their_size() {
    assert_eq!(decode(r#"{"type":"array","items":"int"}"#, &[3, 4, 2, 4, 2, 6, 0]).unwrap(), "[1,2,3]");
}

#[test]
fn debezium_s_envelope_has_the_values_of_its_source() {
    let row = r#"{"type":"record","name":"Value","namespace":"db","fields":[
        {"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}},
        {"name":"at","type":{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}},
        {"name":"doc","type":{"type":"string","connect.name":"io.debezium.data.Json"}},
        {"name":"n","type":{"type":"record","name":"VariableScaleDecimal","namespace":"io.debezium.data",
            "fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}}]}"#;

    let envelope = r#"{"type":"record","name":"db.Envelope","fields":[{"name":"before","type":["null","Value"]},
        {"name":"after","type":["null","db.Value"]},{"name":"source","type":"null"},{"name":"op","type":"string"}]}"#;
    let schema = Schema::parse(envelope, &[row]).unwrap();
    let datum = b"\0\x02\x02\x02\x06[1]\x02\x02\x0f\x02c";
    let mut json = Vec::new();
    let mut encoded = Vec::new();
    schema.decode(&mut &datum[..], &mut json).unwrap();
    assert_eq!(
        str::from_utf8(&json).unwrap(),
        r#"{"before":null,"after":{"day":"1970-01-02","at":"1970-01-01T00:00:00.000001","doc":[1],"n":1.5},"source":null,"op":"c"}"#
    );

    schema.encode(&json, &mut encoded).unwrap();
    assert_eq!(encoded, datum);
    let types: Vec<String> =
        schema.columns().iter().map(|(name, column_type)| format!("{name} {column_type}")).collect();
    assert_eq!(types, ["day date", "at timestamp", "doc json", "n decimal"]);
}
