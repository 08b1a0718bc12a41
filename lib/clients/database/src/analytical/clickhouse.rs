//! Queries `ClickHouse` through its HTTP interface, in the format `TabSeparated`.

mod nested;

use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use connection::tls::{Identity, Trust, read_ca_file};
use fault::{Fault, FaultKind};
use http_client::{BodyReader, Client, Options, Request};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use streaming_records::Relation;

use self::nested::Shape;
use super::{Column, Conversion, Row};
use crate::column_types::{self, SinkType};
use crate::postgres::value::{JsonType, unescape};
use crate::url::{Server, TlsMode};
use crate::{Error, Result, WaitPolicy, hosts};

/// The time limit of a query, and the longest silence in it.
const QUERY_TIMEOUT: Duration = Duration::from_hours(7 * 24);
const STALL_TIMEOUT: Duration = Duration::from_hours(1);
const MAX_MESSAGE_BYTES: u64 = 2000;
/// The value that each query selects as its first and last field. A server that fails after it has sent status 200
/// appends its message to the rows, and the missing marks tell that text from a row.
const MARK: &str = "1";
/// The settings by which a user's profile can cut or change a reply without an error, with their harmless values.
const REQUIRED_SETTINGS: [(&str, &str); 12] = [
    ("limit", "0"),
    ("offset", "0"),
    ("result_overflow_mode", "throw"),
    ("read_overflow_mode", "throw"),
    ("read_overflow_mode_leaf", "throw"),
    ("sort_overflow_mode", "throw"),
    ("timeout_overflow_mode", "throw"),
    ("timeout_overflow_mode_leaf", "throw"),
    ("transfer_overflow_mode", "throw"),
    ("skip_unavailable_shards", "0"),
    ("format_tsv_null_representation", r"\N"),
    ("output_format_tsv_crlf_end_of_line", "0"),
];
/// The engines that keep replaced, deleted or partial rows until a merge, by a part of their names.
const MERGING_ENGINES: [&str; 6] =
    ["Replacing", "Collapsing", "Summing", "Aggregating", "Coalescing", "Graphite"];
/// The engines that show the rows of other tables.
const PROXY_ENGINES: [&str; 4] = ["Distributed", "Merge", "Buffer", "MaterializedView"];

pub(super) struct Session {
    client: Client,
    url: String,
    authorization: String,
    database: String,
    /// The clause that undoes harmful settings of the user's profile; empty if there are none.
    settings: String,
    wait_policy: WaitPolicy,
    /// The rows of the running query, and the number of their fields.
    rows: Option<(BufReader<BodyReader>, usize)>,
}

fn quote(text: &str, mark: char) -> String {
    format!("{mark}{}{mark}", text.replace('\\', r"\\").replace(mark, &format!(r"\{mark}")))
}

/// Converts a message such as `Code: 60, e.displayText() = DB::Exception: …`. The codes are those of ErrorCodes.cpp.
fn server_error(text: &str) -> Error {
    let digits = text.split_once("Code: ").map_or("", |(_, rest)| rest);
    let code = digits.split(|c: char| !c.is_ascii_digit()).next().and_then(|code| code.parse::<u32>().ok());
    let message = text.split_once("DB::Exception: ").map_or(text, |(_, message)| message);
    let message = message.split(", e.what()").next().unwrap_or_default().lines().next().unwrap_or_default();

    match code {
        // An unknown user, a wrong password, a forbidden address, or denied access.
        Some(192..=195 | 291 | 497 | 516) => Error::invalid(message).with_code("auth"),
        Some(60) => Error::invalid(message).with_code("no_such_table"),
        // Timeouts, quotas, too many queries, the network, memory, a cancelled query, or a proxy's page.
        Some(159 | 201..=203 | 209 | 210 | 241 | 279 | 394) | None => Error::unavailable(message),
        Some(_) => Error::invalid(message),
    }
}

impl Session {
    pub(super) fn open(server: &Server, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Self> {
        let files = &server.tls.files;
        let trust = match (&files.ca_file, server.tls.mode) {
            (Some(path), TlsMode::VerifyFull) => Trust::CaWithHostName(read_ca_file(path)?),
            (Some(path), _) => Trust::CaWithoutHostName(read_ca_file(path)?),
            (None, TlsMode::Prefer | TlsMode::Require) => Trust::Insecure,
            (None, _) => Trust::System,
        };

        let identity = files
            .identity
            .as_ref()
            .map(|(certificate, key)| Identity::from_files(certificate, key))
            .transpose()?;
        let options =
            Options { trust, identity, connect_timeout: server.connect_timeout, ..Options::default() };
        let client = Client::new(&options).map_err(|error| Error::invalid(error.to_string()))?;
        let mut session = Self {
            client: wait_policy.stop.as_ref().map_or_else(|| client.clone(), |stop| client.with_stop(stop)),
            url: String::new(),
            authorization: http_client::basic_auth(
                &server.user,
                password.or(server.password.as_deref()).unwrap_or_default(),
            ),
            database: server.database.clone(),
            settings: String::new(),
            wait_policy: wait_policy.clone(),
            rows: None,
        };

        let scheme = if server.uses_https() { "https" } else { "http" };
        let database = utf8_percent_encode(&server.database, NON_ALPHANUMERIC);
        hosts::connect_to_any(server, |host| {
            session.url = format!("{scheme}://{host}/?database={database}");
            session.override_profile()
        })?;
        Ok(session)
    }

    /// Finds the harmful settings of the user's profile, and has each query undo them.
    fn override_profile(&mut self) -> Result<()> {
        let conditions = REQUIRED_SETTINGS
            .map(|(name, value)| format!("name = '{name}' AND value != {}", quote(value, '\'')));

        // The names are joined into one row, so that a `limit` in the profile cannot cut the result.
        let names = "arrayStringConcat(groupArray(name), ' ')";
        // Inside a query, `limit` always shows the value 0, so only `changed` reveals that the profile sets it.
        let rest =
            format!("FROM system.settings WHERE name = 'limit' AND changed OR {}", conditions.join(" OR "));
        let rows = super::Session::query(self, &[names], &rest)?;

        let mut harmful = Vec::new();
        for (name, value) in REQUIRED_SETTINGS {
            // If the row is missing, the profile has an `offset` and its other settings are unknown: undo them all.
            if rows.first().is_none_or(|row| row[0].split(' ').any(|found| found == name)) {
                harmful.push(format!("{name} = {}", quote(value, '\'')));
            }
        }
        if harmful.is_empty() {
            return Ok(());
        }

        let harmful = harmful.join(", ");
        self.settings = format!("SETTINGS {harmful}");
        match super::Session::query(self, &["1"], "FROM system.one") {
            Ok(rows) if rows.len() == 1 => Ok(()),
            Err(error) if error.kind == FaultKind::Unavailable => Err(error),
            _ => Err(Error::invalid("the user's profile cuts or changes results, and cannot be overridden")
                .with_hint(format!("give it readonly = 2, or {harmful}"))),
        }
    }

    /// Whether a table has rows that a merge would replace or remove.
    fn needs_final(&mut self, table: &Relation) -> Result<bool> {
        let rest = format!(
            "FROM system.tables WHERE database = {} AND name = {}",
            quote(&table.schema, '\''),
            quote(&table.local_name, '\'')
        );
        let engine = super::Session::query(self, &["engine"], &rest)?.concat().concat();
        if !PROXY_ENGINES.contains(&&*engine) {
            return Ok(MERGING_ENGINES.iter().any(|part| engine.contains(part)));
        }

        // The engines of the tables behind this one decide, so try whether the server accepts FINAL.
        let probe = format!("FROM {} FINAL LIMIT 1", super::Session::quote_table(self, table));
        match super::Session::query(self, &["1"], &probe) {
            Ok(_) => Ok(true),
            Err(error) if error.kind == FaultKind::Invalid && error.message.contains("FINAL") => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn network_error(&self, error: &dyn std::fmt::Display) -> Error {
        Error::unavailable(error.to_string()).with_code(self.wait_policy.cancel_reason().unwrap_or("network"))
    }
}

impl super::Session for Session {
    fn relations(&mut self) -> Result<Vec<Relation>> {
        // The storage of a materialized view is listed as `.inner…`. Reading a queue would take its messages.
        let rest = format!(
            "FROM system.tables WHERE database = {} AND name NOT LIKE '.inner%'
             AND engine NOT IN ('Kafka', 'RabbitMQ', 'NATS', 'FileLog', 'S3Queue', 'AzureQueue') ORDER BY name",
            quote(&self.database, '\'')
        );
        let rows = self.query(&["name", "engine"], &rest)?;
        let describe = |row: &Vec<String>| {
            let is_table = !row[1].ends_with("View") && row[1] != "Dictionary";
            Relation::in_schema(&self.database, row[0].clone(), is_table, row[0].clone())
        };
        let mut relations: Vec<_> = rows.iter().map(describe).collect();

        // As in `MySQL`, a renamed table is recognized by the names of its columns.
        let rest =
            format!("FROM system.columns WHERE database = {} GROUP BY table", quote(&self.database, '\''));
        let ids: std::collections::HashMap<_, _> = self
            .query(&["table", "sum(cityHash64(name))"], &rest)?
            .into_iter()
            .map(|row| (row[0].clone(), row[1].clone()))
            .collect();
        for relation in &mut relations {
            relation.id = ids.get(&relation.name).cloned().unwrap_or_default();
        }

        Ok(relations)
    }

    fn columns(&mut self, table: &Relation) -> Result<Vec<Column>> {
        let [database, table] = [&table.schema, &table.local_name].map(|name| quote(name, '\''));
        let rest = format!(
            "FROM system.columns WHERE database = {database} AND table = {table} AND default_kind != 'EPHEMERAL'"
        );
        Ok(self
            .query(&["name", "type"], &rest)?
            .iter()
            .map(|row| describe_column(&row[0], &row[1]))
            .collect())
    }

    fn quote_identifier(&self, name: &str) -> String {
        quote(name, '`')
    }

    fn table_expression(&mut self, table: &Relation) -> Result<String> {
        let name = self.quote_table(table);
        Ok(if self.needs_final(table)? { format!("{name} FINAL") } else { name })
    }

    fn literal(&self, column: &Column, text: &str) -> String {
        let base_type = base_type(&column.sql_type);
        let quoted = quote(text.trim_end_matches("+00"), '\'');
        match base_type.split('(').next().unwrap_or_default() {
            "DateTime" => format!("toDateTime({quoted}, 'UTC')"),
            "DateTime64" => format!(
                "toDateTime64({quoted}, {}, 'UTC')",
                column_types::arguments(base_type).first().unwrap_or(&3)
            ),
            _ => format!("CAST({}, {})", quote(text, '\''), quote(base_type, '\'')),
        }
    }

    fn start(&mut self, expressions: &[&str], rest: &str) -> Result<()> {
        let sql = format!(
            "SELECT {MARK}, {}, {MARK} {rest} {} FORMAT TabSeparated",
            expressions.join(", "),
            self.settings
        );
        let request = Request::new("POST", &self.url).header("Authorization", &self.authorization).body(sql);
        let response =
            match self.client.send(&request.stall_timeout(STALL_TIMEOUT), Instant::now() + QUERY_TIMEOUT) {
                Err(error) if error.kind() == FaultKind::Invalid => {
                    return Err(Error::invalid(error.to_string())
                        .with_code("tls")
                        .with_hint("give the server's CA with ?sslrootcert=FILE"));
                }
                result => result.map_err(|error| self.network_error(&error))?,
            };

        if response.status() != 200 {
            let mut text = Vec::new();
            response
                .reader()
                .take(MAX_MESSAGE_BYTES)
                .read_to_end(&mut text)
                .map_err(|error| self.network_error(&error))?;
            return Err(server_error(&String::from_utf8_lossy(&text)));
        }

        self.rows = Some((BufReader::new(response.reader()), expressions.len()));
        Ok(())
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        let Some((reader, count)) = &mut self.rows else { return Ok(None) };
        let mut line = Vec::new();
        match reader.read_until(b'\n', &mut line) {
            Ok(0) => return Ok(None),
            Ok(_) => {}
            Err(error) => return Err(self.network_error(&error)),
        }

        let fields: Vec<_> =
            line.strip_suffix(b"\n").unwrap_or_default().split(|byte| *byte == b'\t').collect();
        match &fields[..] {
            [b"1", values @ .., b"1"] if values.len() == *count => {
                Ok(Some(values.iter().map(|field| unescape_field(field)).collect()))
            }
            _ => {
                // What follows only explains the failure.
                _ = reader.take(MAX_MESSAGE_BYTES).read_to_end(&mut line);
                let text = String::from_utf8_lossy(&line);
                Err(server_error(
                    text.rfind("Code: ")
                        .map_or("the server has ended the rows early", |start| &text[start..]),
                ))
            }
        }
    }
}

fn unescape_field(field: &[u8]) -> Option<Vec<u8>> {
    if field == b"\\N" { None } else { Some(unescape_text(field)) }
}

/// The escapes are those of PostgreSQL's COPY, and `\0`.
fn unescape_text(text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut part = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.iter().position(|byte| *byte == b'\\') {
        let (escape, after) = rest[start..].split_at(2.min(rest.len() - start));
        part.clear();
        if escape == b"\\0" {
            part.push(0);
        } else {
            unescape(escape, &mut part);
        }
        plain.extend(rest[..start].iter().chain(&part));
        rest = after;
    }

    plain.extend_from_slice(rest);
    plain
}

fn argument_of<'a>(wrapper: &str, sql_type: &'a str) -> Option<&'a str> {
    sql_type.strip_prefix(wrapper)?.strip_prefix('(')?.strip_suffix(')')
}

/// Returns a type without the wrappers that do not change its values.
fn base_type(sql_type: &str) -> &str {
    let mut base = sql_type;
    while let Some(inner) = wrapped_type(base) {
        base = inner;
    }
    base
}

fn wrapped_type(sql_type: &str) -> Option<&str> {
    if let Some(arguments) = argument_of("SimpleAggregateFunction", sql_type) {
        return nested::split_arguments(arguments).pop();
    }
    argument_of("LowCardinality", sql_type).or_else(|| argument_of("Nullable", sql_type))
}

fn is_nullable(sql_type: &str) -> bool {
    let mut layers = std::iter::successors(Some(sql_type), |layer| wrapped_type(layer));
    layers.any(|layer| ["Nullable(", "Variant(", "Dynamic"].iter().any(|start| layer.starts_with(start)))
}

fn describe_column(name: &str, sql_type: &str) -> Column {
    let quoted = quote(name, '`');
    let base = base_type(sql_type);
    let family = base.split('(').next().unwrap_or_default();
    let (json_type, sink_type) = match family {
        "Int8" | "Int16" | "Int32" | "Int64" | "UInt8" | "UInt16" | "UInt32" => {
            (JsonType::Number, "int".to_owned())
        }
        "UInt64" => (JsonType::Number, column_types::decimal(20, 0)),
        "Int128" | "Int256" | "UInt128" | "UInt256" | "Decimal" => {
            (JsonType::Number, column_types::declared_decimal(base))
        }
        "Float32" | "Float64" => (JsonType::Number, "double".to_owned()),
        "Bool" => (JsonType::Bool, "bool".to_owned()),
        "Date" | "Date32" => (JsonType::Text, "date".to_owned()),
        "DateTime" | "DateTime64" => (JsonType::Time, "timestamp".to_owned()),
        "Array" | "Tuple" | "Map" | "Nested" | "JSON" => (JsonType::Json, "json".to_owned()),
        _ => (JsonType::Text, "string".to_owned()),
    };

    let (expression, convert): (_, Option<Conversion>) = match family {
        "DateTime" | "DateTime64" => (format!("concat(toString({quoted}, 'UTC'), '+00')"), None),
        "Bool" => (format!("substring(toString({quoted}), 1, 1)"), None),
        "Float32" | "Float64" => (quoted, Some(Arc::new(rename_special_float))),
        // Unlike a string, the text of these is not escaped again.
        "Array" | "Tuple" | "Map" | "Nested" => {
            let shape = Shape::parse(base);
            (shape.select(&quoted), Some(Arc::new(move |text: &[u8]| shape.to_json(text))))
        }
        "Variant" | "Dynamic" => (format!("if(isNull({quoted}), NULL, toString({quoted}))"), None),
        _ => (quoted, None),
    };

    Column {
        name: name.to_owned(),
        sql_type: sql_type.to_owned(),
        is_nullable: is_nullable(sql_type),
        expression,
        json_type,
        sink_type: if family == "UUID" { SinkType::uuid() } else { sink_type.into() },
        convert,
    }
}

fn rename_special_float(text: &[u8]) -> Vec<u8> {
    match text {
        b"nan" | b"-nan" => &b"NaN"[..],
        b"inf" => b"Infinity",
        b"-inf" => b"-Infinity",
        _ => text,
    }
    .to_vec()
}

/// Converts the text of an array, tuple or map of a type to JSON. For the fuzz target.
pub fn nested_to_json(sql_type: &str, text: &[u8]) -> Vec<u8> {
    Shape::parse(sql_type).to_json(text)
}
