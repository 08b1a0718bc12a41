//! Calls as forms, answers in XML.

use http_client::percent_encode;
use serde_json::{Map, Value};
use xml::Node;

/// A call: members of objects are joined by dots, those of lists are numbered from 1.
pub(crate) fn write(operation: &str, version: &str, member: &str, body: &Value) -> String {
    let mut form = format!("Action={operation}&Version={version}");
    flatten("", member, body, &mut |name, text| {
        form.push_str(&format!("&{name}={}", percent_encode(text, "")));
    });
    form
}

fn flatten(name: &str, member: &str, value: &Value, add: &mut impl FnMut(&str, &str)) {
    match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                let name = if name.is_empty() { field.clone() } else { format!("{name}.{field}") };
                flatten(&name, member, value, add);
            }
        }
        Value::Array(list) => {
            for (number, value) in (1..).zip(list) {
                flatten(&format!("{name}{member}.{number}"), member, value, add);
            }
        }
        Value::String(text) => add(name, text),
        Value::Null => {}
        other => add(name, &other.to_string()),
    }
}

/// An answer: texts, objects, and a list wherever an element holds nothing but `member` or `item`.
/// An empty element is an empty text: only the service's model would know better.
pub(crate) fn read(text: &str) -> Option<Value> {
    let document = xml::parse(text).ok()?;
    let root = document.root_element();
    let result = root.children().find(|part| part.tag_name().name().ends_with("Result"));
    Some(value(result.unwrap_or(root)))
}

fn value(node: Node) -> Value {
    let parts: Vec<_> = node.children().filter(Node::is_element).collect();
    if parts.is_empty() {
        return Value::String(node.text().unwrap_or_default().to_owned());
    }
    if parts.iter().all(|part| matches!(part.tag_name().name(), "member" | "item")) {
        return parts.into_iter().map(value).collect();
    }
    let fields = parts.into_iter().map(|part| (part.tag_name().name().to_owned(), value(part)));
    Value::Object(fields.collect::<Map<_, _>>())
}

/// A refusal in the form that JSON has: services of every kind answer so before they know who asks.
pub(crate) fn refusal(text: &str) -> Option<Value> {
    let document = xml::parse(text).ok()?;
    let said = |name: &'static str| {
        let found = document.descendants().find(|part| part.tag_name().name() == name);
        found.map(|part| Value::String(xml::text(part)))
    };
    let mut answer = Map::from_iter([("__type".to_owned(), said("Code")?)]);
    answer.extend(said("Message").map(|message| ("message".to_owned(), message)));
    Some(Value::Object(answer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_call_is_flat() {
        let body = json!({"Filter": [{"Name": "a b", "Value": ["x", 1]}], "DryRun": true, "None": null});
        let ec2 = "Action=D&Version=1&DryRun=true&Filter.1.Name=a%20b&Filter.1.Value.1=x&Filter.1.Value.2=1";
        let sorted = |form: String| {
            let mut parts: Vec<_> = form.split('&').map(str::to_owned).collect();
            parts[2..].sort();
            parts.join("&")
        };
        assert_eq!(sorted(write("D", "1", "", &body)), ec2);
        assert_eq!(
            write("D", "1", ".member", &json!({"Names": ["a"]})),
            "Action=D&Version=1&Names.member.1=a"
        );
    }

    #[test]
    fn an_answer_has_lists_of_one() {
        let text = "<R xmlns='u'><RResult><Groups><member><Name>a</Name><Tags/></member></Groups></RResult>\
                    <ResponseMetadata><RequestId>1</RequestId></ResponseMetadata></R>";
        assert_eq!(read(text), Some(json!({"Groups": [{"Name": "a", "Tags": ""}]})));
        let ec2 = "<R><requestId>1</requestId><imagesSet><item><imageId>i</imageId></item></imagesSet></R>";
        assert_eq!(read(ec2).unwrap()["imagesSet"][0]["imageId"], "i");
    }

    #[test]
    fn refusals_of_both_shapes_are_read() {
        for text in [
            "<ErrorResponse><Error><Type>Sender</Type><Code>X</Code><Message>m</Message></Error></ErrorResponse>",
            "<Response><Errors><Error><Code>X</Code><Message>m</Message></Error></Errors></Response>",
        ] {
            assert_eq!(refusal(text), Some(json!({"__type": "X", "message": "m"})));
        }
        assert_eq!(refusal("<html><body>no</body></html>"), None);
    }
}
