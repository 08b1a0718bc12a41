//! Renders the processors that publish the rows of a source, and its rejected rows.

use nifi::{Processor, component_type};
use pipeline::Pipeline;

use super::{
    COLUMN_SPACING, ProcessorChain, ROW_SPACING, line_replacer, new_processor, route_text_properties,
};

const DEFAULT_MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The room that is left for a message's key and headers.
const ENVELOPE_BYTES: usize = 1024;
/// The further room for a schema, which takes about 100 bytes a column.
const SCHEMA_BYTES: usize = 64 << 10;
/// In this character set, a regular expression counts bytes.
const BYTES_AS_CHARACTERS: &str = "ISO-8859-1";

/// A topic, and the way to it.
pub(super) struct Target {
    /// The properties of its publisher.
    properties: Vec<(&'static str, String)>,
    max_row_bytes: usize,
}

impl Target {
    /// Rows that cannot be sent are rolled back to their queue, which keeps the order and loses nothing.
    pub(super) fn new(pipeline: &Pipeline, topic: String, service: &str, txn_prefix: &str) -> Self {
        let limit =
            pipeline.topics.get(&topic).and_then(|topic| topic.config.get("max.message.bytes")?.parse().ok());
        let max_bytes = limit.unwrap_or(DEFAULT_MAX_MESSAGE_BYTES).max(2 * ENVELOPE_BYTES);
        let properties = vec![
            ("Kafka Connection Service", service.to_owned()),
            ("Topic Name", topic),
            ("Failure Strategy", "Rollback".to_owned()),
            ("acks", "all".to_owned()),
            ("max.request.size", format!("{max_bytes} B")),
            ("Transactions Enabled", "true".to_owned()),
            ("Transactional ID Prefix", txn_prefix.to_owned()),
        ];
        Self { properties, max_row_bytes: max_bytes - ENVELOPE_BYTES }
    }

    /// Gives each message the schema of its rows, and the name of the `FlowFile` in which they were read.
    pub(super) fn with_column_headers(mut self, is_wanted: bool) -> Self {
        if is_wanted {
            self.properties.push(("FlowFile Attribute Header Pattern", r"avro\.schema|filename".to_owned()));
            self.properties.push(("compression.type", "gzip".to_owned()));
            self.max_row_bytes -= SCHEMA_BYTES.min(self.max_row_bytes / 2);
        }
        self
    }
}

/// Rejects the rows that Kafka would refuse. The publisher fails a whole transaction for one of them, each time.
fn add_size_check(chain: &mut ProcessorChain, max_bytes: usize) {
    let mut properties = route_text_properties("Matches Regular Expression");
    properties.push(("Character Set", BYTES_AS_CHARACTERS.to_owned()));
    let reason = "too_large".to_owned();
    let processor = Processor {
        dynamic_properties: vec![(reason.clone(), format!("(?s).{{{max_bytes}}}.+"))],
        auto_terminated: &["original"],
        ..new_processor(&component_type::ROUTE_TEXT, "Check the size", properties)
    };
    let node = chain.push(processor, "unmatched", &[]);
    chain.rejects.push((node, reason));
}

pub(super) fn add_publisher(chain: &mut ProcessorChain, target: &Target, key: Option<&String>) {
    add_size_check(chain, target.max_row_bytes);
    let mut properties = target.properties.clone();
    match key {
        // The message key is a `FlowFile` attribute, so each keyed message needs its own `FlowFile`.
        Some(key) => {
            let split_processor = new_processor(
                &component_type::SPLIT_TEXT,
                "Split",
                vec![("Line Split Count", "1".to_owned())],
            );
            chain.push(
                Processor { auto_terminated: &["original"], ..split_processor },
                "splits",
                &["failure"],
            );
            let escaped_key: String = key
                .chars()
                .flat_map(|c| if matches!(c, '\'' | '\\') { vec!['\\', c] } else { vec![c] })
                .collect();
            let extract_key = Processor {
                dynamic_properties: vec![("kafka.key".to_owned(), format!("$['{escaped_key}']"))],
                ..new_processor(
                    &component_type::EVALUATE_JSON_PATH,
                    "Key",
                    vec![("Destination", "flowfile-attribute".to_owned())],
                )
            };
            chain.push(extract_key, "matched", &["failure", "unmatched"]);
        }
        None => properties.push(("Message Demarcator", "\n".to_owned())),
    }
    let publisher = Processor {
        auto_terminated: &["success"],
        ..new_processor(&component_type::PUBLISH_KAFKA, "Publish", properties)
    };
    chain.push(publisher, "success", &["failure"]);
}

/// Adds the processors that publish rejected rows to `TOPIC.reject`, with the reason in the header `error`.
pub(super) fn add_reject_publisher(chain: ProcessorChain, target: &Target) {
    let ProcessorChain { group, failure_funnel, rejects, .. } = chain;
    let set_reason = Processor {
        position: (COLUMN_SPACING, 3 * ROW_SPACING),
        dynamic_properties: vec![("error".to_owned(), "${RouteText.Route}".to_owned())],
        // This default is explicit for the same reason as in `route_text_properties`: NiFi treats null as a
        // request to store state.
        ..new_processor(
            &component_type::UPDATE_ATTRIBUTE,
            "Name the reason",
            vec![("Store State", "Do not store state".to_owned())],
        )
    };
    let set_reason = group.add_processor(set_reason);
    for (node, relationship) in &rejects {
        group.connect(node, &[relationship], &set_reason);
    }
    let regex = format!(r"^(?=[^\n]{{{}}})([^\n]{{1024}})[^\n]*", target.max_row_bytes);
    let mut truncate = line_replacer("Truncate large rows", regex, "$1".to_owned());
    truncate.properties.push(("Character Set", BYTES_AS_CHARACTERS.to_owned()));
    let truncate = group.add_processor(Processor { position: (COLUMN_SPACING, 4 * ROW_SPACING), ..truncate });
    group.connect(&set_reason, &["success"], &truncate);
    group.connect(&truncate, &["failure"], &failure_funnel);
    let mut properties = target.properties.clone();
    properties.push(("Message Demarcator", "\n".to_owned()));
    properties.push(("FlowFile Attribute Header Pattern", "error".to_owned()));
    let reject_publisher = Processor {
        position: (COLUMN_SPACING, 5 * ROW_SPACING),
        auto_terminated: &["success"],
        retried_relationships: &["failure"],
        ..new_processor(&component_type::PUBLISH_KAFKA, "Publish rejected rows", properties)
    };
    let reject_publisher = group.add_processor(reject_publisher);
    group.connect(&truncate, &["success"], &reject_publisher);
    group.connect(&reject_publisher, &["failure"], &failure_funnel);
}
