//! Renders the processors that publish the rows of a source, and its rejected rows.

use nifi::{Processor, component_type};
use pipeline::Pipeline;

use super::{
    COLUMN_SPACING, ProcessorChain, ROW_SPACING, attribute_updater, key_extractor, line_replacer, marks,
    new_processor, route_text_properties, splitter,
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
    pub(super) fn new(pipeline: &Pipeline, topic: String, service: &str, stream: &str) -> Self {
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
            ("Transactional ID Prefix", format!("{stream}.")),
        ];
        Self { properties, max_row_bytes: max_bytes - ENVELOPE_BYTES }
    }

    /// Gives each message its position, and the schema of its rows.
    pub(super) fn with_headers(mut self, has_marks: bool, has_schema: bool) -> Self {
        let mut patterns = Vec::new();
        if has_schema {
            patterns.push(r"avro\.schema");
            self.properties.push(("compression.type", "gzip".to_owned()));
            self.max_row_bytes -= SCHEMA_BYTES.min(self.max_row_bytes / 2);
        }
        if has_marks {
            patterns.push(marks::POSITION_PATTERN);
        }

        if !patterns.is_empty() {
            self.properties.push(("FlowFile Attribute Header Pattern", patterns.join("|")));
        }
        self
    }
}

/// Rejects the rows that Kafka would refuse. The publisher fails a whole transaction for one of them, each time.
pub(super) fn add_size_check(chain: &mut ProcessorChain, target: &Target) {
    let max_bytes = target.max_row_bytes;
    let mut properties = route_text_properties("Matches Regular Expression");
    properties.push(("Character Set", BYTES_AS_CHARACTERS.to_owned()));

    let reason = "too_large".to_owned();
    let processor = Processor {
        dynamic_properties: vec![(reason.clone(), format!("(?s).{{{max_bytes}}}.+"))],
        auto_terminated: &["original"],
        ..new_processor(&component_type::ROUTE_TEXT, "Check the size", properties)
    };
    let node = chain.push(processor, &["unmatched"], &[]);
    chain.rejects.push((node, vec![reason]));
}

/// Publishes each line of a `FlowFile`.
pub(super) fn add_row_publisher(chain: &mut ProcessorChain, target: &Target, key: Option<&str>) {
    let Some(key) = key else {
        let mut properties = target.properties.clone();
        properties.push(("Message Demarcator", "\n".to_owned()));
        return add_publisher(chain, properties);
    };

    // The message key is a `FlowFile` attribute, so each keyed message needs its own `FlowFile`.
    chain.push(splitter("Split", 1), &["splits"], &["failure"]);
    chain.push(key_extractor(key), &["matched"], &["failure", "unmatched"]);
    add_message_publisher(chain, target);
}

/// Publishes each `FlowFile` as one message.
pub(super) fn add_message_publisher(chain: &mut ProcessorChain, target: &Target) {
    add_publisher(chain, target.properties.clone());
}

fn add_publisher(chain: &mut ProcessorChain, properties: Vec<(&'static str, String)>) {
    let publisher = Processor {
        auto_terminated: &["success"],
        ..new_processor(&component_type::PUBLISH_KAFKA, "Publish", properties)
    };
    chain.push(publisher, &["success"], &["failure"]);
}

/// Adds the processors that publish rejected rows to `TOPIC.reject`, with the reason in the header `error`.
/// `keeper`, which is `PIPELINE.STEP TOPIC.reject`, goes into the header `bareplane.step`.
pub(super) fn add_reject_publisher(chain: ProcessorChain, target: &Target, keeper: &str) {
    let ProcessorChain { group, failure_funnel, rejects, .. } = chain;

    // A row that has passed all routes can only be rejected for its key.
    let reason = "${RouteText.Route:replace('unmatched','key')}".to_owned();
    let set_reason =
        attribute_updater("Name the reason", vec![("error", reason), ("bareplane.step", keeper.to_owned())]);
    let set_reason =
        group.add_processor(Processor { position: (COLUMN_SPACING, 3 * ROW_SPACING), ..set_reason });
    for (node, relationships) in &rejects {
        let relationships: Vec<_> = relationships.iter().map(String::as_str).collect();
        group.connect(node, &relationships, &set_reason);
    }

    // A line of at least `max_row_bytes` is cut to its first kilobyte.
    let regex = format!(r"^(?=[^\n]{{{}}})([^\n]{{1024}})[^\n]*", target.max_row_bytes);
    let mut truncate = line_replacer("Truncate large rows", regex, "$1".to_owned());
    truncate.properties.push(("Character Set", BYTES_AS_CHARACTERS.to_owned()));

    let truncate = group.add_processor(Processor { position: (COLUMN_SPACING, 4 * ROW_SPACING), ..truncate });
    group.connect(&set_reason, &["success"], &truncate);
    group.connect(&truncate, &["failure"], &failure_funnel);

    let mut properties = target.properties.clone();
    properties.push(("Message Demarcator", "\n".to_owned()));
    properties.push(("FlowFile Attribute Header Pattern", r"error|bareplane\.step".to_owned()));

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
