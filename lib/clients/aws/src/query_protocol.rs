//! The AWS Query protocol: form-encoded requests and XML responses.

use http_client::percent_encode;
use serde_json::{Map, Value};
use xml::Node;

/// Encodes a request as a form. Nested field names are joined with dots, and list items are numbered from 1.
pub(crate) fn encode_request(operation: &str, version: &str, list_infix: &str, body: &Value) -> String {
    let mut form = format!("Action={operation}&Version={version}");
    flatten("", list_infix, body, &mut |name, text| {
        form.push_str(&format!("&{name}={}", percent_encode(text, "")));
    });
    form
}

fn flatten(name: &str, list_infix: &str, value: &Value, add_pair: &mut impl FnMut(&str, &str)) {
    match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                let name = if name.is_empty() { field.clone() } else { format!("{name}.{field}") };
                flatten(&name, list_infix, value, add_pair);
            }
        }
        Value::Array(list) => {
            for (number, value) in (1..).zip(list) {
                flatten(&format!("{name}{list_infix}.{number}"), list_infix, value, add_pair);
            }
        }
        Value::String(text) => add_pair(name, text),
        Value::Null => {}
        other => add_pair(name, &other.to_string()),
    }
}

/// Converts an XML response to JSON. An element whose children are all `member` or `item` becomes an array.
/// An empty field is omitted, because only the service's model knows its type; but EC2's `noDevice` is
/// always empty.
pub(crate) fn decode_response(text: &str) -> Option<Value> {
    let document = xml::parse(text).ok()?;
    let root = document.root_element();
    let result_element = root.children().find(|child| child.tag_name().name().ends_with("Result"));
    Some(element_to_json(result_element.unwrap_or(root)))
}

fn element_to_json(node: Node) -> Value {
    let children: Vec<_> = node.children().filter(Node::is_element).collect();
    if children.is_empty() {
        return Value::String(node.text().unwrap_or_default().to_owned());
    }
    if children.iter().all(|child| matches!(child.tag_name().name(), "member" | "item")) {
        return children.into_iter().map(element_to_json).collect();
    }
    let fields = children.into_iter().map(|child| (child.tag_name().name(), element_to_json(child)));
    let is_blank = |value: &Value| value.as_str().is_some_and(|text| text.trim().is_empty());
    fields.filter(|(name, value)| *name == "noDevice" || !is_blank(value)).collect()
}

/// Converts an XML error to the shape of a JSON error. Services of every protocol respond in XML before they
/// have authenticated the caller.
pub(crate) fn decode_error(text: &str) -> Option<Value> {
    let document = xml::parse(text).ok()?;
    let element_text = |name: &'static str| {
        let element = document.descendants().find(|node| node.tag_name().name() == name);
        element.map(|node| Value::String(xml::text(node)))
    };
    let mut error = Map::from_iter([("__type".to_owned(), element_text("Code")?)]);
    error.extend(element_text("Message").map(|message| ("message".to_owned(), message)));
    Some(Value::Object(error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn flattens_a_request_into_a_form() {
        let body = json!({"Filter": [{"Name": "a b", "Value": ["x", 1]}], "DryRun": true, "None": null});
        let ec2 = "Action=D&Version=1&DryRun=true&Filter.1.Name=a%20b&Filter.1.Value.1=x&Filter.1.Value.2=1";
        let sort_parameters = |form: String| {
            let mut parts: Vec<_> = form.split('&').map(str::to_owned).collect();
            parts[2..].sort();
            parts.join("&")
        };
        assert_eq!(sort_parameters(encode_request("D", "1", "", &body)), ec2);

        assert_eq!(
            encode_request("D", "1", ".member", &json!({"Names": ["a"]})),
            "Action=D&Version=1&Names.member.1=a"
        );
    }

    #[test]
    fn decodes_a_single_member_as_a_list_and_omits_empty_fields() {
        let response_xml = "<R xmlns='u'><RResult><Groups><member><Name>a</Name><Tags> </Tags><noDevice/></member></Groups></RResult>\
                    <ResponseMetadata><RequestId>1</RequestId></ResponseMetadata></R>";
        assert_eq!(decode_response(response_xml), Some(json!({"Groups": [{"Name": "a", "noDevice": ""}]})));
        let ec2 = "<R><requestId>1</requestId><imagesSet><item><imageId>i</imageId></item></imagesSet></R>";
        assert_eq!(decode_response(ec2).unwrap()["imagesSet"][0]["imageId"], "i");
    }

    #[test]
    fn decodes_both_xml_error_layouts() {
        for text in [
            "<ErrorResponse><Error><Type>Sender</Type><Code>X</Code><Message>m</Message></Error></ErrorResponse>",
            "<Response><Errors><Error><Code>X</Code><Message>m</Message></Error></Errors></Response>",
        ] {
            assert_eq!(decode_error(text), Some(json!({"__type": "X", "message": "m"})));
        }
        assert_eq!(decode_error("<html><body>no</body></html>"), None);
    }
}
