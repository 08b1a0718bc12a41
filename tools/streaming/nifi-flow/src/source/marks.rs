//! Renders the processors that mark the start and the end of a snapshot.
//!
//! A snapshot is one `FlowFile` until it is cleaned, so a failure publishes nothing of it. Its first and its last line
//! stand for the marks. It is then split into lines, which pass one chain of queues in their order, and one publisher.
//! So the end follows all rows, and the next start follows the end.
//!
//! `PublishKafka` chooses the partitions of all its messages in one way, which for rows must be by their keys. It
//! therefore cannot send a mark to each of several partitions.

use nifi::component_type::{self, Release};
use nifi::{Processor, Retries};
use pipeline::{Mode, Pipeline, Source};

use super::{ProcessorChain, ROWS_PER_FLOW_FILE, attribute_updater, key_extractor, new_processor, splitter};

/// The first release whose `PublishKafka` can send a message without a value.
pub(super) const FIRST_RELEASE: Release = Release(2, 2);

/// Enough for two transactions of `PublishKafka`.
const MAX_QUEUED_ROWS: u32 = 1000;

/// The attribute, and the header, with the position of a message.
pub(super) const POSITION_PATTERN: &str = r"bareplane\.position";

/// A regex for the start of a line that stands for a mark.
pub(crate) const MARK_LINE: &str = r#"\{"bareplane\.mark":"#;

/// Whether the snapshots of a source get marks.
pub(super) fn are_written(pipeline: &Pipeline, source: &Source) -> bool {
    source.mode == Mode::Snapshot
        && pipeline.graph().has_marks(&source.to)
        && pipeline.topics[&source.to].partitions == 1
}

/// Adds the lines of the marks. With them, a snapshot whose rows are all removed still has a `FlowFile`.
pub(super) fn add_mark_lines(chain: &mut ProcessorChain) {
    let properties = vec![
        ("Replacement Strategy", "Surround".to_owned()),
        ("Evaluation Mode", "Entire text".to_owned()),
        ("Text to Prepend", "{\"bareplane.mark\":\"start\"}\n".to_owned()),
        ("Text to Append", "\n{\"bareplane.mark\":\"end\"}\n".to_owned()),
    ];
    chain.push(
        new_processor(&component_type::REPLACE_TEXT, "Add marks", properties),
        &["success"],
        &["failure"],
    );
}

/// Splits a snapshot into a `FlowFile` for each message, with its key and its position. `stream` is the source, as
/// `PIPELINE.STEP`.
pub(super) fn add_messages(chain: &mut ProcessorChain, stream: &str, key: Option<&str>) {
    // A single split would hold all rows in memory.
    chain.push(splitter("Parts", ROWS_PER_FLOW_FILE), &["splits"], &["failure"]);

    // From here on, a `FlowFile` that is put aside would be missing from a snapshot that has an end.
    chain.retries = Retries::Blocking;
    let first_number = format!("${{fragment.index:minus(1):multiply({ROWS_PER_FLOW_FILE})}}");
    chain.push(
        attribute_updater("Number the parts", vec![("first.number", first_number)]),
        &["success"],
        &[],
    );
    chain.push(splitter("Split", 1), &["splits"], &["failure"]);

    chain.max_queued = Some(MAX_QUEUED_ROWS);

    if let Some(key) = key {
        let extractor = chain.push(key_extractor(key), &["matched"], &[]);
        chain.rejects.push((extractor, vec!["failure".to_owned(), "unmatched".to_owned()]));
    }

    let mark_finder = Processor {
        dynamic_properties: vec![
            ("mark".to_owned(), format!("^{MARK_LINE}\"(start|end)\"")),
            ("kafka.key".to_owned(), r#"^\{"(bareplane\.mark)":"#.to_owned()),
        ],
        ..new_processor(
            &component_type::EXTRACT_TEXT,
            "Find marks",
            vec![("Maximum Buffer Size", "32 B".to_owned())],
        )
    };

    chain.push(mark_finder, &["matched", "unmatched"], &[]);

    let number = "${first.number:plus(${fragment.index}):minus(1)}";
    let end = "${mark:equals('end'):ifElse(' end','')}";
    let attributes = vec![
        ("bareplane.position", format!("{stream} ${{lineageStartDate}} {number}{end}")),
        ("kafka.tombstone", "${mark:notNull()}".to_owned()),
    ];
    chain.push(attribute_updater("Set the position", attributes), &["success"], &[]);

    let properties = vec![("Start Offset", "${mark:notNull():ifElse(${fileSize},0)} B".to_owned())];
    chain.push(
        new_processor(&component_type::MODIFY_BYTES, "Empty the marks", properties),
        &["success"],
        &[],
    );
}
