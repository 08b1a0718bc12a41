//! Renders the processors that read, clean and publish one source.

mod publish;

use database::{Server, TlsMode, Url, jdbc};
use nifi::component_type::{self, ComponentType};
use nifi::{Connectable, ProcessGroup, Processor, Schedule};
use pipeline::clean::Rule;
use pipeline::{Mode, Pipeline, Source, SourceEngine};

use crate::RenderArgs;
use crate::clean::{LineOperation, translate_rules};
use crate::clean_command::CleanCommand;
use crate::connection::{self, DatabaseKind};

/// The IDs of the controller services that all sources share.
pub(crate) struct Services {
    pub(crate) record_writer: String,
    pub(crate) kafka: String,
}

/// The vertical and horizontal spacing on the canvas, in pixels. A processor is 350 wide and 130 high.
const ROW_SPACING: i32 = 216;
const COLUMN_SPACING: i32 = 560;

const ROWS_PER_FLOW_FILE: &str = "10000";

/// The run interval for a source without a schedule: so long that the table is read only once each time the
/// flow starts.
const RUN_ONCE_INTERVAL_MS: u64 = 1000 * 86_400_000;

/// Builds a chain of connected processors, laid out from top to bottom.
struct ProcessorChain<'a> {
    group: &'a mut ProcessGroup,
    next_y: i32,
    last_output: Option<(Connectable, &'static str)>,
    /// The funnel in front of which failed `FlowFile`s queue up.
    failure_funnel: Connectable,
    /// Relationships that lead to rejected rows.
    rejects: Vec<(Connectable, String)>,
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
        schedule: Schedule::Always,
        primary_node_only: false,
    }
}

impl ProcessorChain<'_> {
    /// Adds a processor below the last one and connects them. The relationship `output` feeds the next
    /// processor; `failures` are retried, and then routed to the failure funnel.
    fn push<'a>(
        &mut self,
        mut processor: Processor<'a>,
        output: &'static str,
        failures: &'a [&'a str],
    ) -> Connectable {
        processor.position = (0, self.next_y);
        processor.retried_relationships = failures;
        self.next_y += ROW_SPACING;
        let node = self.group.add_processor(processor);
        if let Some((last, relationship)) = &self.last_output {
            self.group.connect(last, &[relationship], &node);
        }
        if !failures.is_empty() {
            self.group.connect(&node, failures, &self.failure_funnel);
        }
        self.last_output = Some((node.clone(), output));
        node
    }
}

/// Adds the processors of a source to its group, or returns all the reasons why NiFi cannot run it.
pub(crate) fn add_processors(
    group: &mut ProcessGroup,
    pipeline: &Pipeline,
    source: &Source,
    options: &RenderArgs,
    services: &Services,
    pool_id: &str,
) -> Result<(), Vec<String>> {
    let db_kind = connection::Connection::new(pipeline, &source.from).map_err(|reason| vec![reason])?.kind;
    let failure_funnel = group.add_funnel("stuck", (-COLUMN_SPACING / 2, ROW_SPACING));
    let mut chain = ProcessorChain { group, next_y: 0, last_output: None, failure_funnel, rejects: vec![] };
    let mut errors = Vec::new();
    let reader = match source.mode {
        Mode::Cdc => binlog_reader(pipeline, source, db_kind),
        _ => table_reader(pipeline, source, options, services, db_kind, pool_id),
    };
    match reader {
        Ok(processor) => drop(chain.push(processor, "success", &[])),
        Err(reader_errors) => errors.extend(reader_errors),
    }
    match CleanCommand::for_source(pipeline, source, options) {
        Some(command) => {
            add_record_clean(
                &mut chain,
                has_dedupe(source) && !is_table_snapshot(pipeline, source),
                &command,
            );
        }
        None => add_cleaning_processors(&mut chain, source),
    }
    errors.extend(
        pipeline.nifi_topic_limits(&source.to).into_iter().map(|(path, reason)| format!("{path}: {reason}")),
    );
    let key = &pipeline.topics[&source.to].key;
    if !errors.is_empty() {
        return Err(errors);
    }
    let txn_prefix = format!("{}.{}.", pipeline.name, source.name);
    let target = |topic: String| publish::Target::new(pipeline, topic, &services.kafka, &txn_prefix);
    publish::add_publisher(
        &mut chain,
        &target(source.to.clone()).with_column_headers(pipeline.needs_column_headers(&source.to)),
        key.first().filter(|_| source.mode != Mode::Cdc),
    );
    publish::add_reject_publisher(chain, &target(Pipeline::reject_topic(&source.to)));
    Ok(())
}

/// Whether a query takes each snapshot for its table. That is one `FlowFile`, and so one transaction.
fn is_table_snapshot(pipeline: &Pipeline, source: &Source) -> bool {
    source.mode == Mode::Snapshot && pipeline.needs_column_headers(&source.to)
}

/// Deduplication has to see all rows in one `FlowFile`.
fn has_dedupe(source: &Source) -> bool {
    source.clean.iter().any(|rule| matches!(rule, Rule::Dedupe(_)))
}

fn table_reader(
    pipeline: &Pipeline,
    source: &Source,
    options: &RenderArgs,
    services: &Services,
    db_kind: DatabaseKind,
    pool_id: &str,
) -> Result<Processor<'static>, Vec<String>> {
    let mut errors = Vec::new();
    if source.cursor.len() > 1 && source.overlap.ms == 0 && !options.first_column {
        errors.push(
            "cursor: NiFi compares only the first column, and would miss rows; add an overlap, or accept that with --first-column"
                .to_owned(),
        );
    }
    let mut quote_all = |names: Vec<&str>, separator: &str| {
        let quoted_names: Result<Vec<_>, _> =
            names.into_iter().map(|name| db_kind.quote_identifier(name)).collect();
        quoted_names.map_or_else(
            |reason| {
                errors.push(reason);
                String::new()
            },
            |names| names.join(separator),
        )
    };
    let table = match source.table.split_once('.') {
        Some((schema, table)) if db_kind != DatabaseKind::Sqlite => vec![schema, table],
        _ => vec![source.table.as_str()],
    };
    let mut properties = vec![
        ("Database Connection Pooling Service", pool_id.to_owned()),
        ("Database Type", db_kind.nifi_name().to_owned()),
        ("Table Name", quote_all(table, ".")),
        ("Record Writer", services.record_writer.clone()),
        ("Fetch Size", ROWS_PER_FLOW_FILE.to_owned()),
        (
            "Max Rows Per FlowFile",
            if has_dedupe(source) || is_table_snapshot(pipeline, source) { "0" } else { ROWS_PER_FLOW_FILE }
                .to_owned(),
        ),
        ("Use Avro Logical Types", "true".to_owned()),
    ];
    if pipeline.needs_column_headers(&source.to) {
        // For a number without declared digits, the schema would otherwise have none after the point.
        properties.extend([
            ("Default Decimal Precision", "38".to_owned()),
            ("Default Decimal Scale", "18".to_owned()),
        ]);
    }
    if !source.columns.is_empty() {
        properties
            .push(("Columns to Return", quote_all(source.columns.iter().map(String::as_str).collect(), ",")));
    }
    if let Some(first_column) = source.cursor.first() {
        let column = quote_all(vec![first_column], ",");
        // NiFi continues strictly after the last value, so it waits out the overlap instead of reading it again.
        let should_wait = source.overlap.ms > 0 && !options.first_column;
        if should_wait || source.engine == SourceEngine::Nifi {
            let condition = if should_wait {
                db_kind.older_than(&column, source.overlap.ms)
            } else {
                format!("{column} IS NOT NULL")
            };
            // The processor has no setting for the order. It ends its query with this clause, in parentheses.
            let order = quote_all(source.cursor.iter().map(String::as_str).collect(), "), (");
            properties.push(("Additional WHERE Clause", format!("{condition}) ORDER BY ({order}")));
        }
        properties.push(("Maximum-value Columns", column));
    }
    if db_kind == DatabaseKind::Postgres {
        // With auto-commit, the PostgreSQL driver holds the whole table in memory.
        properties.push(("Set Auto Commit", "false".to_owned()));
    }
    let schedule = pipeline.schedule.clone().unwrap_or_default();
    let schedule = match (source.every.or(schedule.every), schedule.cron) {
        _ if source.engine == SourceEngine::Nifi => Ok(Schedule::Every(source.poll_interval().ms)),
        (Some(every), _) => Ok(Schedule::Every(every.ms)),
        (None, Some(cron)) => crate::cron::to_nifi(&cron).map(Schedule::Cron),
        (None, None) => Ok(Schedule::Every(RUN_ONCE_INTERVAL_MS)),
    };
    match schedule {
        Ok(schedule) if errors.is_empty() => Ok(Processor {
            schedule,
            primary_node_only: true,
            ..new_processor(&component_type::QUERY_DATABASE_TABLE_RECORD, "Read", properties)
        }),
        Ok(_) => Err(errors),
        Err(reason) => {
            errors.push(format!("schedule.cron: {reason}"));
            Err(errors)
        }
    }
}

fn binlog_reader(
    pipeline: &Pipeline,
    source: &Source,
    db_kind: DatabaseKind,
) -> Result<Processor<'static>, Vec<String>> {
    if db_kind != DatabaseKind::Mysql {
        let reason = "mode: NiFi only captures changes of MySQL; use db-extract(1) for this source, and name the others with --step";
        return Err(vec![reason.to_owned()]);
    }
    if !source.clean.is_empty() {
        return Err(vec!["clean: NiFi writes changes in its own format, not as rows".to_owned()]);
    }
    let (schema, table) = source.table.split_once('.').unwrap_or(("", &source.table));
    let database_name = &source.from;
    let mut properties = vec![
        ("MySQL Nodes", format!("#{{{database_name}.nodes}}")),
        ("MySQL Driver Class Name", connection::MYSQL_DRIVER.to_owned()),
        ("MySQL Driver Locations", "#{drivers}".to_owned()),
        ("Username", format!("#{{{database_name}.user}}")),
        ("Table Name Pattern", nifi::escape_regex(table)),
    ];
    if connection::has_password(pipeline, database_name) {
        properties.push(("Password", format!("#{{{database_name}.password}}")));
    }
    if let Ok(Url::Mysql(server)) = connection::read_url(pipeline, database_name).map(|parsed| parsed.url) {
        properties.extend(binlog_tls_mode(&server, &source.name).map(|mode| ("SSL Mode", mode.to_owned())));
    }
    if !schema.is_empty() {
        properties.push(("Database/Schema Name Pattern", nifi::escape_regex(schema)));
    }
    if let Some(id) = source.server_id {
        properties.push(("Server ID", id.to_string()));
    }
    Ok(Processor {
        primary_node_only: true,
        ..new_processor(&component_type::CAPTURE_CHANGE_MYSQL, "Follow", properties)
    })
}

/// Returns the binlog reader's `SSL Mode`, or `None` for its default, no TLS. Warns about settings that it lacks.
fn binlog_tls_mode(server: &Server, source_name: &str) -> Option<&'static str> {
    let warn = |message: &str, hint: &str| cli::warn_with_hint(format!("{source_name}: {message}"), hint);
    match jdbc::tls_mode(server) {
        TlsMode::Disable => None,
        _ if server.tls.is_default => {
            warn("NiFi reads the binlog without TLS", "add ?ssl-mode=VERIFY_IDENTITY or DISABLED to the URL");
            None
        }
        TlsMode::Allow | TlsMode::Prefer => Some("PREFERRED"),
        TlsMode::Require => Some("REQUIRED"),
        TlsMode::VerifyCa | TlsMode::VerifyFull => {
            if server.tls.files.ca_file.is_some() {
                warn(
                    "NiFi's binlog reader takes no CA file, and checks the host name",
                    "add the CA to the trust store of NiFi's Java",
                );
            }
            Some("VERIFY_IDENTITY")
        }
    }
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
            let node = chain.push(route_processor(regex, &["original"]), "unmatched", &[]);
            chain.rejects.push((node, reason));
        }
        LineOperation::Discard(regex) => {
            let terminated = ["original", reason.as_str()];
            let processor = Processor { auto_terminated: &terminated, ..route_processor(regex, &[]) };
            chain.push(processor, "unmatched", &[]);
        }
        LineOperation::Replace(regex, replacement) => {
            chain.push(line_replacer(name, regex, replacement), "success", &["failure"]);
        }
    }
}

/// Adds processors that run record-clean twice, for the clean rows and for the rejected ones, because NiFi
/// captures only one output of a command.
fn add_record_clean(chain: &mut ProcessorChain, should_split: bool, command: &CleanCommand) {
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
    let clean_processor = chain.push(clean_processor, "output stream", &["nonzero status"]);
    let reject_processor = Processor {
        dynamic_properties: command.properties("exec \"$@\" --reject /dev/fd/3 3>&1 >/dev/null"),
        auto_terminated: &["original"],
        position: (COLUMN_SPACING, chain.next_y - ROW_SPACING),
        retried_relationships: &["nonzero status"],
        ..new_processor(&component_type::EXECUTE_STREAM_COMMAND, "Find rejected rows", properties())
    };
    let reject_processor = chain.group.add_processor(reject_processor);
    chain.group.connect(&clean_processor, &["original"], &reject_processor);
    chain.group.connect(&reject_processor, &["nonzero status"], &chain.failure_funnel);
    // Filter out empty `FlowFile`s, so that they are not published as messages.
    let non_empty_filter = |name, relationship: &str, position| Processor {
        dynamic_properties: vec![(relationship.to_owned(), "{".to_owned())],
        auto_terminated: &["original", "unmatched"],
        position,
        ..new_processor(&component_type::ROUTE_TEXT, name, route_text_properties("Starts With"))
    };
    chain.push(non_empty_filter("Clean rows", "rows", (0, 0)), "rows", &[]);
    if should_split {
        let split_processor = new_processor(
            &component_type::SPLIT_TEXT,
            "Parts",
            vec![("Line Split Count", ROWS_PER_FLOW_FILE.to_owned())],
        );
        chain.push(Processor { auto_terminated: &["original"], ..split_processor }, "splits", &["failure"]);
    }
    let rejected_rows = chain.group.add_processor(non_empty_filter(
        "Rejected rows",
        "record-clean",
        (COLUMN_SPACING, chain.next_y - ROW_SPACING),
    ));
    chain.group.connect(&reject_processor, &["output stream"], &rejected_rows);
    chain.rejects.push((rejected_rows, "record-clean".to_owned()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_defaults_explicitly_where_nifi_misreads_null() {
        let mut group = ProcessGroup::new(&"2.3.0".parse().unwrap(), "shop", "");
        let failure_funnel = group.add_funnel("stuck", (0, 0));
        let mut chain = ProcessorChain {
            group: &mut group,
            next_y: 0,
            last_output: None,
            failure_funnel,
            rejects: vec![],
        };
        add_line_operation(
            &mut chain,
            "Clean",
            "clean[0].require".to_owned(),
            LineOperation::Reject("a".to_owned()),
        );
        let services = Services { record_writer: "rows".to_owned(), kafka: "kafka".to_owned() };
        let pipeline = pipeline::parse("{version: 1, name: shop, topics: {}}").unwrap();
        publish::add_reject_publisher(
            chain,
            &publish::Target::new(&pipeline, "V.reject".into(), &services.kafka, "shop."),
        );
        let flow = group.snapshot(&[]);
        let properties = |index: usize| &flow["flowContents"]["processors"][index]["properties"];
        assert_eq!(properties(0)["Routing Strategy"], "Route to each matching Property Name");
        assert_eq!(properties(1)["Store State"], "Do not store state");
    }

    #[test]
    fn the_binlog_reader_gets_the_tls_mode_of_the_url() {
        for (query, expected) in [
            ("", None),
            ("ssl-mode=DISABLED", None),
            ("ssl-mode=REQUIRED", Some("REQUIRED")),
            ("tls=true", Some("VERIFY_IDENTITY")),
        ] {
            let Ok(Url::Mysql(server)) = format!("mysql://app@localhost/shop?{query}").parse() else {
                panic!("{query}")
            };
            assert_eq!(binlog_tls_mode(&server, "orders"), expected, "{query}");
        }
    }
}
