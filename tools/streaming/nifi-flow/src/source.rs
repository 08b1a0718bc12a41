//! The processors of one source: read, clean, publish.

use nifi::component_type::{self, ComponentType};
use nifi::{Connectable, ProcessGroup, Processor, Schedule, is_literal};
use pipeline::clean::Rule;
use pipeline::{Mode, Pipeline, Source};

use crate::How;
use crate::clean::{Work, work};
use crate::place::Maker;

/// The services all sources share.
pub(crate) struct Services {
    pub(crate) rows: String,
    pub(crate) kafka: String,
}

/// Distances on the canvas, in pixels: a processor is 350 wide and 130 high.
const DOWN: i32 = 216;
const RIGHT: i32 = 560;

/// How many rows are a file.
const ROWS: &str = "10000";

/// How often a table is read that nobody says a time for: once, whenever the flow is started.
const NEVER_MS: u64 = 1000 * 86_400_000;

/// A column of processors that grows downwards.
struct Column<'a> {
    group: &'a mut ProcessGroup,
    down: i32,
    last: Option<(Connectable, &'static str)>,
    /// Where files wait that nothing could be done with.
    stuck: Connectable,
    /// Relationships that lead to rejected rows.
    rejects: Vec<(Connectable, String)>,
}

/// A processor, without what the column knows.
fn plain<'a>(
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
        retried: &[],
        schedule: Schedule::Always,
        primary_node_only: false,
    }
}

impl Column<'_> {
    /// Adds a processor below the last one. `on` leads on; `stuck` has what nothing can be done with.
    fn add<'a>(&mut self, mut it: Processor<'a>, on: &'static str, stuck: &'a [&'a str]) -> Connectable {
        it.position = (0, self.down);
        it.retried = stuck;
        self.down += DOWN;
        let node = self.group.add_processor(it);
        if let Some((last, relationship)) = &self.last {
            self.group.connect(last, &[relationship], &node);
        }
        if !stuck.is_empty() {
            self.group.connect(&node, stuck, &self.stuck);
        }
        self.last = Some((node.clone(), on));
        node
    }
}

/// Fills a source's group; or all reasons why not.
pub(crate) fn fill(
    group: &mut ProcessGroup,
    pipeline: &Pipeline,
    source: &Source,
    how: &How,
    services: &Services,
    database: &str,
) -> Result<(), Vec<String>> {
    let maker = crate::flow::maker(pipeline, source).map_err(|why| vec![why])?;
    let stuck = group.add_funnel("stuck", (-RIGHT / 2, DOWN));
    let mut column = Column { group, down: 0, last: None, stuck, rejects: vec![] };
    let mut wrong = Vec::new();
    let read = match source.mode {
        Mode::Cdc => follow(source, maker),
        _ => read(pipeline, source, how, services, maker, database),
    };
    match read {
        Ok(it) => drop(column.add(it, "success", &[])),
        Err(more) => wrong.extend(more),
    }
    match &how.record_clean {
        Some(command) if !source.clean.is_empty() || pipeline.topics[&source.to].schema.is_some() => {
            command_cleans(&mut column, pipeline, source, command, how);
        }
        _ => wrong.extend(processors_clean(&mut column, pipeline, source)),
    }
    let key = &pipeline.topics[&source.to].key;
    if key.len() > 1 || key.iter().any(|key| !is_literal(key)) {
        wrong.push(format!("topics.{}.key: in NiFi a key is one field, without `${{` and `#{{`", source.to));
    }
    if !wrong.is_empty() {
        return Err(wrong);
    }
    let name = format!("{}.{}.", pipeline.name, source.name);
    publish(&mut column, services, &source.to, key.first().filter(|_| source.mode != Mode::Cdc), &name);
    rejects(column, services, &source.to, &name);
    Ok(())
}

/// Whether all rows of a reading are one file: what removes duplicates has to see them together.
fn whole(source: &Source, how: &How) -> bool {
    how.record_clean.is_some() && source.clean.iter().any(|rule| matches!(rule, Rule::Dedupe(_)))
}

fn read(
    pipeline: &Pipeline,
    source: &Source,
    how: &How,
    services: &Services,
    maker: Maker,
    database: &str,
) -> Result<Processor<'static>, Vec<String>> {
    let mut wrong = Vec::new();
    if source.cursor.len() > 1 && !how.first_column {
        wrong.push(
            "cursor: NiFi compares each column by itself and would miss rows; use one column, or accept that with --first-column"
                .to_owned(),
        );
    }
    if source.overlap.ms > 0 && !how.first_column {
        wrong.push("overlap: NiFi continues strictly after the last row; leave it out, or accept that with --first-column".to_owned());
    }
    let mut sql = |names: Vec<&str>, between: &str| {
        let quoted: Result<Vec<_>, _> = names.into_iter().map(|name| maker.quoted(name)).collect();
        quoted.map_or_else(
            |why| {
                wrong.push(why);
                String::new()
            },
            |names| names.join(between),
        )
    };
    let table = match source.table.split_once('.') {
        Some((schema, table)) if maker != Maker::Sqlite => vec![schema, table],
        _ => vec![source.table.as_str()],
    };
    let mut properties = vec![
        ("Database Connection Pooling Service", database.to_owned()),
        ("Database Type", maker.name().to_owned()),
        ("Table Name", sql(table, ".")),
        ("Record Writer", services.rows.clone()),
        ("Fetch Size", ROWS.to_owned()),
        ("Max Rows Per Flow File", if whole(source, how) { "0" } else { ROWS }.to_owned()),
        ("Use Avro Logical Types", "true".to_owned()),
    ];
    if !source.columns.is_empty() {
        properties.push(("Columns to Return", sql(source.columns.iter().map(String::as_str).collect(), ",")));
    }
    if let Some(first) = source.cursor.first() {
        properties.push(("Maximum-value Columns", sql(vec![first], ",")));
    }
    if maker == Maker::Postgres {
        // Otherwise its driver holds the whole table in memory.
        properties.push(("Set Auto Commit", "false".to_owned()));
    }
    let schedule = match (&source.every, &pipeline.schedule) {
        (Some(every), _) => Ok(Schedule::Every(every.ms)),
        (None, Some(schedule)) => crate::cron::line(&schedule.cron).map(Schedule::Cron),
        (None, None) => Ok(Schedule::Every(NEVER_MS)),
    };
    match schedule {
        Ok(schedule) if wrong.is_empty() => Ok(Processor {
            schedule,
            primary_node_only: true,
            ..plain(&component_type::QUERY_DATABASE_TABLE_RECORD, "Read", properties)
        }),
        Ok(_) => Err(wrong),
        Err(why) => {
            wrong.push(format!("schedule.cron: {why}"));
            Err(wrong)
        }
    }
}

fn follow(source: &Source, maker: Maker) -> Result<Processor<'static>, Vec<String>> {
    if maker != Maker::Mysql {
        let why = "mode: NiFi only captures changes of MySQL; use db-extract(1) for this source, and name the others with --step";
        return Err(vec![why.to_owned()]);
    }
    if !source.clean.is_empty() {
        return Err(vec!["clean: NiFi writes changes in its own format, not as rows".to_owned()]);
    }
    let (schema, table) = source.table.split_once('.').unwrap_or(("", &source.table));
    let name = &source.from;
    let mut properties = vec![
        ("MySQL Nodes", format!("#{{{name}.nodes}}")),
        ("MySQL Driver Class Name", maker.driver().to_owned()),
        ("MySQL Driver Locations", "#{drivers}".to_owned()),
        ("Username", format!("#{{{name}.user}}")),
        ("Table Name Pattern", nifi::escape_regex(table)),
    ];
    if !schema.is_empty() {
        properties.push(("Database/Schema Name Pattern", nifi::escape_regex(schema)));
    }
    if let Some(id) = source.server_id {
        properties.push(("Server ID", id.to_string()));
    }
    Ok(Processor {
        primary_node_only: true,
        ..plain(&component_type::CAPTURE_CHANGE_MYSQL, "Follow", properties)
    })
}

/// One processor a rule; what none can do exactly is told by name.
fn processors_clean(column: &mut Column, pipeline: &Pipeline, source: &Source) -> Vec<String> {
    let mut columns = (!source.columns.is_empty()).then(|| source.columns.clone());
    let mut wrong = Vec::new();
    for (at, rule) in source.clean.iter().enumerate() {
        let works = work(rule, &mut columns).unwrap_or_else(|why| {
            wrong.push(format!("clean[{at}].{}: {why}", rule.name()));
            vec![]
        });
        for (part, work) in works.into_iter().enumerate() {
            let part = if part == 0 { String::new() } else { format!(" ({})", part + 1) };
            let name = format!("Clean {}: {}{part}", at + 1, rule.name());
            one_cleans(column, &name, format!("clean[{at}].{}", rule.name()), work);
        }
    }
    if pipeline.topics[&source.to].schema.is_some() {
        wrong.push(format!("topics.{}.schema: no processor does exactly this", source.to));
    }
    wrong
}

/// How lines are told apart. The first two are so by themselves, but have to be said: a flow that is
/// replaced gets null for what is left out. `RouteText` 2.3 loses its own relationships by the one, and
/// stumbles over the other.
fn matching(how: &str) -> Vec<(&'static str, String)> {
    vec![
        ("Routing Strategy", "Route to each matching Property Name".to_owned()),
        ("Ignore Case", "false".to_owned()),
        ("Matching Strategy", how.to_owned()),
        ("Ignore Leading/Trailing Whitespace", "false".to_owned()),
    ]
}

fn one_cleans(column: &mut Column, name: &str, reason: String, work: Work) {
    let route = |regex: String, ends: &'static [&'static str]| Processor {
        dynamic_properties: vec![(reason.clone(), regex)],
        auto_terminated: ends,
        ..plain(&component_type::ROUTE_TEXT, name, matching("Contains Regular Expression"))
    };
    match work {
        Work::Reject(regex) => {
            let node = column.add(route(regex, &["original"]), "unmatched", &[]);
            column.rejects.push((node, reason));
        }
        Work::Discard(regex) => {
            let ends = ["original", reason.as_str()];
            let it = Processor { auto_terminated: &ends, ..route(regex, &[]) };
            column.add(it, "unmatched", &[]);
        }
        Work::Replace(regex, by) => {
            let properties = vec![
                ("Regular Expression", regex),
                ("Replacement Value", by),
                ("Maximum Buffer Size", "16 MB".to_owned()),
            ];
            column.add(plain(&component_type::REPLACE_TEXT, name, properties), "success", &["failure"]);
        }
    }
}

/// Gives rows to record-clean, and once more for the rejected ones: a command has one output here.
fn command_cleans(column: &mut Column, pipeline: &Pipeline, source: &Source, command: &str, how: &How) {
    let document = how.document(pipeline);
    let shell = |line: &str| {
        let words = ["-c", line, "sh", command, "--pipeline", &document, "--step", &source.name];
        words
            .iter()
            .enumerate()
            .map(|(at, word)| (format!("command.argument.{at}"), (*word).to_owned()))
            .collect()
    };
    let properties = || {
        vec![
            ("Command Path", "/bin/sh".to_owned()),
            ("Command Arguments Strategy", "Dynamic Property Arguments".to_owned()),
        ]
    };
    let clean = Processor {
        dynamic_properties: shell("exec \"$@\" --reject /dev/null"),
        ..plain(&component_type::EXECUTE_STREAM_COMMAND, "Clean", properties())
    };
    let clean = column.add(clean, "output stream", &["nonzero status"]);
    let rejected = Processor {
        dynamic_properties: shell("exec \"$@\" --reject /dev/fd/3 3>&1 >/dev/null"),
        auto_terminated: &["original"],
        position: (RIGHT, column.down - DOWN),
        retried: &["nonzero status"],
        ..plain(&component_type::EXECUTE_STREAM_COMMAND, "Find rejected rows", properties())
    };
    let rejected = column.group.add_processor(rejected);
    column.group.connect(&clean, &["original"], &rejected);
    column.group.connect(&rejected, &["nonzero status"], &column.stuck);
    // A file without a line is no message.
    let lines = |name, relationship: &str, at| Processor {
        dynamic_properties: vec![(relationship.to_owned(), "{".to_owned())],
        auto_terminated: &["original", "unmatched"],
        position: at,
        ..plain(&component_type::ROUTE_TEXT, name, matching("Starts With"))
    };
    column.add(lines("Clean rows", "rows", (0, 0)), "rows", &[]);
    if whole(source, how) {
        let parts = plain(&component_type::SPLIT_TEXT, "Parts", vec![("Line Split Count", ROWS.to_owned())]);
        column.add(Processor { auto_terminated: &["original"], ..parts }, "splits", &["failure"]);
    }
    let some =
        column.group.add_processor(lines("Rejected rows", "record-clean", (RIGHT, column.down - DOWN)));
    column.group.connect(&rejected, &["output stream"], &some);
    column.rejects.push((some, "record-clean".to_owned()));
}

fn publish(column: &mut Column, services: &Services, topic: &str, key: Option<&String>, prefix: &str) {
    let mut properties = publisher(services, topic, prefix);
    match key {
        // A message with a key of its own is a file of its own.
        Some(key) => {
            let split =
                plain(&component_type::SPLIT_TEXT, "Split", vec![("Line Split Count", "1".to_owned())]);
            column.add(Processor { auto_terminated: &["original"], ..split }, "splits", &["failure"]);
            let path: String = key
                .chars()
                .flat_map(|c| if matches!(c, '\'' | '\\') { vec!['\\', c] } else { vec![c] })
                .collect();
            let find = Processor {
                dynamic_properties: vec![("kafka.key".to_owned(), format!("$['{path}']"))],
                ..plain(
                    &component_type::EVALUATE_JSON_PATH,
                    "Key",
                    vec![("Destination", "flowfile-attribute".to_owned())],
                )
            };
            column.add(find, "matched", &["failure", "unmatched"]);
        }
        None => properties.push(("Message Demarcator", "\n".to_owned())),
    }
    let it = Processor {
        auto_terminated: &["success"],
        ..plain(&component_type::PUBLISH_KAFKA, "Publish", properties)
    };
    column.add(it, "success", &["failure"]);
}

/// A file that cannot be sent goes back to its queue: order is kept, and nothing lost.
fn publisher(services: &Services, topic: &str, prefix: &str) -> Vec<(&'static str, String)> {
    vec![
        ("Kafka Connection Service", services.kafka.clone()),
        ("Topic Name", topic.to_owned()),
        ("Failure Strategy", "Rollback".to_owned()),
        ("Transactional ID Prefix", prefix.to_owned()),
    ]
}

/// Rejected rows go to the topic's own of them, the reason in the header `error`.
fn rejects(column: Column, services: &Services, topic: &str, prefix: &str) {
    let Column { group, stuck, rejects, .. } = column;
    if rejects.is_empty() {
        return;
    }
    let name = Processor {
        position: (RIGHT, 3 * DOWN),
        dynamic_properties: vec![("error".to_owned(), "${RouteText.Route}".to_owned())],
        // Said for the same reason as in `matching`: null is taken for a wish to store it.
        ..plain(
            &component_type::UPDATE_ATTRIBUTE,
            "Name the reason",
            vec![("Store State", "Do not store state".to_owned())],
        )
    };
    let name = group.add_processor(name);
    for (node, relationship) in &rejects {
        group.connect(node, &[relationship], &name);
    }
    let mut properties = publisher(services, &format!("{topic}.reject"), prefix);
    properties.push(("Message Demarcator", "\n".to_owned()));
    properties.push(("FlowFile Attribute Header Pattern", "error".to_owned()));
    let publish = Processor {
        position: (RIGHT, 4 * DOWN),
        auto_terminated: &["success"],
        retried: &["failure"],
        ..plain(&component_type::PUBLISH_KAFKA, "Publish rejected rows", properties)
    };
    let publish = group.add_processor(publish);
    group.connect(&name, &["success"], &publish);
    group.connect(&publish, &["failure"], &stuck);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_relationships_hang_on_is_said_though_it_is_the_default() {
        let mut group = ProcessGroup::new(&"2.3.0".parse().unwrap(), "shop", "");
        let stuck = group.add_funnel("stuck", (0, 0));
        let mut column = Column { group: &mut group, down: 0, last: None, stuck, rejects: vec![] };
        one_cleans(&mut column, "Clean", "clean[0].require".to_owned(), Work::Reject("a".to_owned()));
        let services = Services { rows: "rows".to_owned(), kafka: "kafka".to_owned() };
        rejects(column, &services, "V", "shop.");
        let flow = group.snapshot(&[]);
        let said = |at: usize| &flow["flowContents"]["processors"][at]["properties"];
        assert_eq!(said(0)["Routing Strategy"], "Route to each matching Property Name");
        assert_eq!(said(1)["Store State"], "Do not store state");
    }
}
