//! Tests of both directions. An end-to-end test compares them with Google's implementation.

use crate::protobuf::{MessageType, Schema};

const SHOP: &str = r#"syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
import "google/protobuf/duration.proto";
import "google/protobuf/wrappers.proto";
import "google/protobuf/struct.proto";
import "google/type/date.proto";
import "confluent/meta.proto";
import "confluent/type/decimal.proto";
import "state.proto";

message Plain { int32 a = 1; string user_name = 2; optional bool b = 3; }
message Order {
  map<int32, State> states = 1;
  message Line { repeated uint64 ids = 1; }
  Line line = 2;
  google.protobuf.Timestamp at = 3;
  google.protobuf.Duration wait = 4;
  google.protobuf.Int64Value count = 5;
  google.protobuf.Struct extra = 6;
  google.type.Date day = 7;
  confluent.type.Decimal price = 8 [(confluent.field_meta) = { params: [{key: "scale", value: "2"}] }];
  oneof payment { string card = 9; bytes token = 10; }
}"#;

fn schema() -> Schema {
    Schema::parse(
        SHOP,
        &[("state.proto", "syntax = 'proto3'; package shop; enum State { NEW = 0; PAID = 1; }")],
    )
    .unwrap()
}

fn encode(message: &MessageType, json: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    message.encode(json.as_bytes(), &mut bytes).map(|()| bytes).map_err(|error| error.to_string())
}

fn decode(message: &MessageType, bytes: &[u8]) -> String {
    let mut json = Vec::new();
    message.decode(bytes, &mut json).unwrap();
    String::from_utf8(json).unwrap()
}

#[test]
fn every_field_is_present_under_its_own_name() {
    let plain = schema().message_at(&[0]).unwrap();
    assert_eq!(decode(&plain, b"\x08\x96\x01"), r#"{"a":150,"user_name":"","b":null}"#);
    assert_eq!(encode(&plain, r#"{"userName":"x","b":false,"a":null}"#).unwrap(), b"\x12\x01x\x18\x00");
    assert!(plain.decode(b"\x12\x05x", &mut Vec::new()).is_err());
}

#[test]
fn well_known_types_are_plain_values() {
    let order = schema().message_at(&[1]).unwrap();
    let json = concat!(
        r#"{"states":{"-1":"PAID","2":"7"},"line":{"ids":[18446744073709551615]},"at":"1969-12-31T23:59:59.000000001Z","#,
        r#""wait":"-10.5s","count":0,"extra":{"a":[null,true,"x",1.5,{}]},"day":"2026-02-28","price":-12.50,"#,
        r#""card":null,"token":"AP8="}"#
    );
    assert_eq!(decode(&order, &encode(&order, json).unwrap()), json);

    let types: Vec<String> = order.columns().iter().map(|(_, column_type)| column_type.to_string()).collect();
    assert_eq!(types.join(" "), "json json timestamp string int json date decimal string string");
    let logical_types: Vec<_> = order
        .columns()
        .iter()
        .filter_map(|(_, column_type)| Some(column_type.logical_type()?.to_string()))
        .collect();
    assert_eq!(
        logical_types,
        [r#"{"map":["int","string"]}"#, r#"{"struct":{"ids":{"list":"decimal(20,0)"}}}"#]
    );
}

#[test]
fn encoding_loses_nothing() {
    let order = schema().message_at(&[1]).unwrap();
    for (json, error) in [
        (r#"{"line":{"id":1}}"#, "field line.id: the schema has no such field"),
        (r#"{"count":1.5}"#, "field count: a number does not fit: expected int64"),
        (r#"{"card":"x","token":""}"#, "field token: the schema allows only one of it and card"),
        (r#"{"states":{"1":"LOST"}}"#, "field states.1: a string does not fit: expected one of NEW, PAID"),
    ] {
        assert_eq!(encode(&order, json), Err(error.to_owned()));
    }
}

#[test]
fn indexes_do_not_count_the_entries_of_maps() {
    assert_eq!(schema().find_message("shop.Order.Line"), Some(vec![1, 0]));
    assert_eq!(schema().message_at(&[1, 0]).unwrap().0.name(), "Line");
    assert_eq!(schema().find_message("Line"), None);
}

#[test]
fn reads_maps_as_a_registry_prints_them() {
    let text = "syntax = 'proto3'; package p;
        message A {
          repeated .p.A.CountsEntry counts = 1;
          message CountsEntry { option map_entry = true; optional string key = 1; optional int32 value = 2; }
          message B {}
        }";
    let schema = Schema::parse(text, &[]).unwrap();
    assert_eq!(
        decode(&schema.message_at(&[0]).unwrap(), b"\x0a\x05\x0a\x01x\x10\x07"),
        r#"{"counts":{"x":7}}"#
    );
    assert_eq!(schema.find_message("A.B"), Some(vec![0, 1]));
}

#[test]
fn built_in_files_need_no_reference() {
    let names = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday";
    let imports: String =
        names.split(' ').map(|name| format!("import 'google/type/{name}.proto';")).collect();
    let text = format!(
        "syntax = 'proto3'; {imports} message A {{ google.type.Month m = 1; google.type.DayOfWeek d = 2; }}"
    );
    let message = Schema::parse(&text, &[]).unwrap().message_at(&[0]).unwrap();
    assert_eq!(decode(&message, b"\x08\x0c\x10\x07"), r#"{"m":"DECEMBER","d":"SUNDAY"}"#);
}

#[test]
fn an_error_names_its_line() {
    let error = Schema::parse("syntax = 'proto3';\nmessage A { B b = 1; }", &[]).unwrap_err().to_string();
    assert!(error.contains("line 2:13"), "{error}");
}
