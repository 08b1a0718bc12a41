//! Renders the processors that read, clean and publish one source.

mod collations;
pub(crate) mod marks;
mod publish;
pub(crate) mod reader;

use nifi::component_type::{self, ComponentType};
use nifi::{Connectable, ProcessGroup, Processor, Retries, Schedule};
use pipeline::clean::Rule;
use pipeline::{Pipeline, Source, TableRules};

use self::publish::Target;
use self::reader::Table;
use crate::RenderArgs;
use crate::clean::{LineOperation, check_hidden_names, translate_rules};
use crate::clean_command::CleanCommand;
use crate::connection::{Connection, DatabaseKind};

/// The IDs of the controller services that all sources share.
pub(crate) struct Services {
    pub(crate) record_writer: String,
    /// The record writer for databases with their own driver, whose times may be finer than a microsecond.
    pub(crate) nanosecond_writer: Option<String>,
    pub(crate) kafka: String,
}

impl Services {
    fn record_writer_for(&self, kind: DatabaseKind) -> &str {
        match &self.nanosecond_writer {
            Some(writer) if kind == DatabaseKind::Other => writer,
            _ => &self.record_writer,
        }
    }
}

/// The vertical and horizontal spacing on the canvas, in pixels. A processor is 350 wide and 130 high.
const ROW_SPACING: i32 = 216;
const COLUMN_SPACING: i32 = 560;

const ROWS_PER_FLOW_FILE: u32 = 10_000;

/// Builds a chain of connected processors, laid out from top to bottom.
struct ProcessorChain<'a> {
    group: &'a mut ProcessGroup,
    next_y: i32,
    last_output: Option<(Connectable, &'static [&'static str])>,
    /// The funnel in front of which failed `FlowFile`s queue up.
    failure_funnel: Connectable,
    /// The way in which the next processors retry.
    retries: Retries,
    /// The number of `FlowFile`s that may wait before the next processors; `None` for the default.
    max_queued: Option<u32>,
    /// Relationships that lead to rejected rows.
    rejects: Vec<(Connectable, Vec<String>)>,
}

/// Returns a processor with default settings. The chain sets its position and retries.
fn new_processor<'a>(
    kind: &'static ComponentType,
    name: &'a str,
    properties: Vec<(&'static str, String)>,
) -> Processor<'a> {
    Processor {
        kind,
        name,
        position: (0, 0),
        properties,
        dynamic_properties: vec![],
        auto_terminated: &[],
        retried_relationships: &[],
        retries: Retries::Penalizing,
        schedule: Schedule::Always,
        primary_node_only: false,
    }
}

fn splitter(name: &str, lines: u32) -> Processor<'_> {
    let properties = vec![("Line Split Count", lines.to_string())];
    Processor {
        auto_terminated: &["original"],
        ..new_processor(&component_type::SPLIT_TEXT, name, properties)
    }
}

fn attribute_updater<'a>(name: &'a str, attributes: Vec<(&str, String)>) -> Processor<'a> {
    // This default is explicit for the same reason as in `route_text_properties`: NiFi treats null as a request to
    // store state.
    let properties = vec![("Store State", "Do not store state".to_owned())];
    Processor {
        dynamic_properties: attributes.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        ..new_processor(&component_type::UPDATE_ATTRIBUTE, name, properties)
    }
}

/// Returns a processor that makes a field of a single row the key of its message.
fn key_extractor(field: &str) -> Processor<'static> {
    let escaped_field = field.replace('\\', "\\\\").replace('\'', "\\'");
    let properties = vec![("Destination", "flowfile-attribute".to_owned())];
    Processor {
        dynamic_properties: vec![("kafka.key".to_owned(), format!("$['{escaped_field}']"))],
        ..new_processor(&component_type::EVALUATE_JSON_PATH, "Key", properties)
    }
}

impl<'a> ProcessorChain<'a> {
    fn new(group: &'a mut ProcessGroup) -> Self {
        let failure_funnel = group.add_funnel("stuck", (-COLUMN_SPACING / 2, ROW_SPACING));
        Self {
            group,
            next_y: 0,
            last_output: None,
            failure_funnel,
            retries: Retries::Penalizing,
            max_queued: None,
            rejects: vec![],
        }
    }

    /// Adds a processor below the last one and connects them. The relationships `outputs` feed the next
    /// processor; `failures` are retried, and then routed to the failure funnel.
    fn push<'p>(
        &mut self,
        mut processor: Processor<'p>,
        outputs: &'static [&'static str],
        failures: &'p [&'p str],
    ) -> Connectable {
        processor.position = (0, self.next_y);
        processor.retried_relationships = failures;
        processor.retries = self.retries;
        self.next_y += ROW_SPACING;

        let node = self.group.add_processor(processor);
        if let Some((last, relationships)) = &self.last_output {
            match self.max_queued {
                Some(limit) => self.group.connect_with_limit(last, relationships, &node, limit),
                None => self.group.connect(last, relationships, &node),
            }
        }
        if !failures.is_empty() {
            self.group.connect(&node, failures, &self.failure_funnel);
        }

        self.last_output = Some((node.clone(), outputs));
        node
    }
}

/// Adds the processors of a source to its group, or returns the reason why NiFi cannot run it.
pub(crate) fn add_processors(
    group: &mut ProcessGroup,
    pipeline: &Pipeline,
    source: &Source,
    options: &RenderArgs,
    services: &Services,
    pool_id: &str,
) -> Result<(), String> {
    let rules = TableRules { columns: Vec::new(), clean: source.clean.clone() };
    let keeps_named_columns = source.clean.iter().any(|rule| matches!(rule, Rule::Keep(_)));
    if rules.hides_anything() && source.columns.is_empty() && !keeps_named_columns {
        return Err(
            "its rules hide something, and NiFi would publish a new column unasked; list its `columns`"
                .to_owned(),
        );
    }

    let has_marks = marks::are_written(pipeline, source);
    if has_marks && group.release() < marks::FIRST_RELEASE {
        return Err(
            "NiFi can mark the end of a snapshot from release 2.2 on; upgrade it, or use engine: native"
                .to_owned(),
        );
    }

    let kind = Connection::new(pipeline, &source.from)?.kind;
    let has_schema = pipeline.graph().needs_column_headers(&source.to);
    let has_collations = has_schema && collations::are_known(kind);
    let record_writer_id = services.record_writer_for(kind);
    let table = Table { source, kind, pool_id, record_writer_id, has_schema, has_collations };
    let command = CleanCommand::for_source(pipeline, source, options);
    if command.is_none() {
        check_hidden_names(source)?;
    }

    let key = pipeline.topics[&source.to].key.first().map(String::as_str);
    let stream = format!("{}.{}", pipeline.name, source.name);
    let target = Target::new(pipeline, source.to.clone(), &services.kafka, &stream);
    let target = target.with_headers(has_marks, has_schema);

    let mut chain = ProcessorChain::new(group);
    if has_marks {
        // If publishing is slower than the schedule, the reader waits instead of piling up outdated snapshots.
        chain.max_queued = Some(1);
        chain.retries = Retries::InOrder;
        add_reader(&mut chain, table.snapshot_reader()?, &table);
        if let Some(command) = &command {
            add_record_clean(&mut chain, command);
            marks::add_mark_lines(&mut chain);
        } else {
            marks::add_mark_lines(&mut chain);
            add_cleaning_processors(&mut chain, source);
        }

        publish::add_size_check(&mut chain, &target);
        marks::add_messages(&mut chain, &stream, key);
        publish::add_message_publisher(&mut chain, &target);
    } else {
        add_reader(&mut chain, table.row_reader()?, &table);
        if let Some(command) = &command {
            add_record_clean(&mut chain, command);
            chain.push(non_empty_filter("Clean rows", "rows"), &["rows"], &[]);
            if has_dedupe(source) {
                chain.push(splitter("Parts", ROWS_PER_FLOW_FILE), &["splits"], &["failure"]);
            }
        } else {
            add_cleaning_processors(&mut chain, source);
        }
        publish::add_size_check(&mut chain, &target);
        publish::add_row_publisher(&mut chain, &target, key);
    }

    let reject_topic = Pipeline::reject_topic(&source.to);
    let keeper = format!("{stream} {reject_topic}");
    let reject_target = Target::new(pipeline, reject_topic, &services.kafka, &stream);
    publish::add_reject_publisher(chain, &reject_target, &keeper);
    Ok(())
}

fn add_reader(chain: &mut ProcessorChain, reader: Processor, table: &Table) {
    chain.push(reader, &["success"], &[]);
    if table.has_collations {
        collations::move_to_schema(chain);
    }
}

/// Deduplication has to see all rows in one `FlowFile`.
fn has_dedupe(source: &Source) -> bool {
    source.clean.iter().any(|rule| matches!(rule, Rule::Dedupe(_)))
}

/// Adds the processors for each cleaning rule. NiFi must be able to run them all.
fn add_cleaning_processors(chain: &mut ProcessorChain, source: &Source) {
    for (index, (rule, operations)) in
        source.clean.iter().zip(translate_rules(source).unwrap_or_default()).enumerate()
    {
        for (position, operation) in operations.into_iter().enumerate() {
            let suffix = if position == 0 { String::new() } else { format!(" ({})", position + 1) };
            let name = format!("Clean {}: {}{suffix}", index + 1, rule.name());
            add_line_operation(chain, &name, format!("clean[{index}].{}", rule.name()), operation);
        }
    }
}

/// Returns the properties of a `RouteText` processor. The first two are defaults, but must be explicit,
/// because replacing a flow sets omitted properties to null. `RouteText` 2.3 then loses its dynamic
/// relationships (routing strategy) and fails (ignore case).
fn route_text_properties(strategy: &str) -> Vec<(&'static str, String)> {
    vec![
        ("Routing Strategy", "Route to each matching Property Name".to_owned()),
        ("Ignore Case", "false".to_owned()),
        ("Matching Strategy", strategy.to_owned()),
        ("Ignore Leading/Trailing Whitespace", "false".to_owned()),
    ]
}

fn line_replacer(name: &str, regex: String, replacement: String) -> Processor<'_> {
    let properties = vec![
        ("Search Value", regex),
        ("Replacement Value", replacement),
        ("Maximum Buffer Size", "16 MB".to_owned()),
        ("Replacement Strategy", "Regex Replace".to_owned()),
        ("Evaluation Mode", "Line-by-Line".to_owned()),
    ];
    new_processor(&component_type::REPLACE_TEXT, name, properties)
}

fn add_line_operation(chain: &mut ProcessorChain, name: &str, reason: String, operation: LineOperation) {
    let route_processor = |regex: String, terminated: &'static [&'static str]| Processor {
        dynamic_properties: vec![(reason.clone(), regex)],
        auto_terminated: terminated,
        ..new_processor(
            &component_type::ROUTE_TEXT,
            name,
            route_text_properties("Contains Regular Expression"),
        )
    };

    match operation {
        LineOperation::Reject(regex) => {
            let node = chain.push(route_processor(regex, &["original"]), &["unmatched"], &[]);
            chain.rejects.push((node, vec![reason]));
        }
        LineOperation::Discard(regex) => {
            let terminated = ["original", reason.as_str()];
            let processor = Processor { auto_terminated: &terminated, ..route_processor(regex, &[]) };
            chain.push(processor, &["unmatched"], &[]);
        }
        LineOperation::Replace(regex, replacement) => {
            chain.push(line_replacer(name, regex, replacement), &["success"], &["failure"]);
        }
    }
}

/// Adds processors that run record-clean twice, for the clean rows and for the rejected ones, because NiFi
/// captures only one output of a command.
fn add_record_clean(chain: &mut ProcessorChain, command: &CleanCommand) {
    let properties = || {
        vec![
            ("Command Path", "/bin/sh".to_owned()),
            ("Command Arguments Strategy", "Dynamic Property Arguments".to_owned()),
        ]
    };
    let clean_processor = Processor {
        dynamic_properties: command.properties("exec \"$@\" --reject /dev/null"),
        ..new_processor(&component_type::EXECUTE_STREAM_COMMAND, "Clean", properties())
    };
    let clean_processor = chain.push(clean_processor, &["output stream"], &["nonzero status"]);

    let reject_processor = Processor {
        dynamic_properties: command.properties("exec \"$@\" --redact --reject /dev/fd/3 3>&1 >/dev/null"),
        auto_terminated: &["original"],
        position: (COLUMN_SPACING, chain.next_y - ROW_SPACING),
        retried_relationships: &["nonzero status"],
        ..new_processor(&component_type::EXECUTE_STREAM_COMMAND, "Find rejected rows", properties())
    };
    let reject_processor = chain.group.add_processor(reject_processor);
    chain.group.connect(&clean_processor, &["original"], &reject_processor);

    chain.group.connect(&reject_processor, &["nonzero status"], &chain.failure_funnel);

    let position = (COLUMN_SPACING, chain.next_y);
    let rejected_rows = chain
        .group
        .add_processor(Processor { position, ..non_empty_filter("Rejected rows", "record-clean") });
    chain.group.connect(&reject_processor, &["output stream"], &rejected_rows);
    chain.rejects.push((rejected_rows, vec!["record-clean".to_owned()]));
}

/// Returns a processor that removes empty `FlowFile`s, so that they are not published as messages.
fn non_empty_filter<'a>(name: &'a str, relationship: &str) -> Processor<'a> {
    Processor {
        dynamic_properties: vec![(relationship.to_owned(), "{".to_owned())],
        auto_terminated: &["original", "unmatched"],
        ..new_processor(&component_type::ROUTE_TEXT, name, route_text_properties("Starts With"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_defaults_explicitly_where_nifi_misreads_null() {
        let mut group = ProcessGroup::new(&"2.3.0".parse().unwrap(), "shop", "");
        let mut chain = ProcessorChain::new(&mut group);
        add_line_operation(
            &mut chain,
            "Clean",
            "clean[0].require".to_owned(),
            LineOperation::Reject("a".to_owned()),
        );

        let services =
            Services { record_writer: "rows".to_owned(), nanosecond_writer: None, kafka: "kafka".to_owned() };
        let pipeline = pipeline::parse("{version: 1, name: shop, topics: {}}").unwrap();
        publish::add_reject_publisher(
            chain,
            &Target::new(&pipeline, "V.reject".into(), &services.kafka, "shop.s"),
            "shop.s",
        );

        let flow = group.snapshot(&[]);
        let properties = |index: usize| &flow["flowContents"]["processors"][index]["properties"];
        assert_eq!(properties(0)["Routing Strategy"], "Route to each matching Property Name");
        assert_eq!(properties(1)["Store State"], "Do not store state");
    }
}
