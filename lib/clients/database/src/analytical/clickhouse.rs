//! Queries `ClickHouse` through its HTTP interface, in the format `TabSeparated`.

use std::io::{BufRead, BufReader, Read};
use std::time::{Duration, Instant};

use connection::tls::{Identity, Trust, read_ca_file};
use fault::{Fault, FaultKind};
use http_client::{BodyReader, Client, Options, Request};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use streaming_records::Relation;

use super::{Column, Row};
use crate::column_types::{self, SinkType};
use crate::postgres::value::{JsonType, unescape};
use crate::url::{Server, TlsMode};
use crate::{Error, Result, WaitPolicy, hosts, json};

/// The time limit of a query, and the longest silence in it.
const QUERY_TIMEOUT: Duration = Duration::from_hours(7 * 24);
const STALL_TIMEOUT: Duration = Duration::from_hours(1);
const MAX_MESSAGE_BYTES: u64 = 2000;
/// The first and the last field of each row. A server that fails after its status 200 appends the message to the rows.
const MARK: &str = "1";

pub(super) struct Session {
    client: Client,
    url: String,
    authorization: String,
    database: String,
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
            wait_policy: wait_policy.clone(),
            rows: None,
        };
        let (scheme, database) = (
            if server.uses_https() { "https" } else { "http" },
            utf8_percent_encode(&server.database, NON_ALPHANUMERIC),
        );
        hosts::connect_to_any(server, |host| {
            session.url = format!("{scheme}://{host}/?database={database}");
            super::Session::query(&mut session, &["1"], "FROM system.one")
        })?;
        Ok(session)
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
        relations
            .iter_mut()
            .for_each(|relation| relation.id = ids.get(&relation.name).cloned().unwrap_or_default());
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

    fn literal(&self, column: &Column, text: &str) -> String {
        let (base_type, quoted) = (base_type(&column.sql_type), quote(text.trim_end_matches("+00"), '\''));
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
        let sql = format!("SELECT {MARK}, {}, {MARK} {rest} FORMAT TabSeparated", expressions.join(", "));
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
    (field != b"\\N").then(|| unescape_text(field))
}

/// The escapes are those of PostgreSQL's COPY, and `\0`.
fn unescape_text(text: &[u8]) -> Vec<u8> {
    let (mut plain, mut part, mut rest) = (Vec::with_capacity(text.len()), Vec::new(), text);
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
    argument_of("LowCardinality", sql_type)
        .or_else(|| argument_of("Nullable", sql_type))
        .map_or(sql_type, base_type)
}

fn describe_column(name: &str, sql_type: &str) -> Column {
    let (quoted, base) = (quote(name, '`'), base_type(sql_type));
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
        "Array" | "Tuple" | "Map" | "JSON" => (JsonType::Json, "json".to_owned()),
        _ => (JsonType::Text, "string".to_owned()),
    };
    let (expression, convert): (_, Option<super::Conversion>) = match family {
        "DateTime" | "DateTime64" => (format!("concat(toString({quoted}, 'UTC'), '+00')"), None),
        "Bool" => (format!("substring(toString({quoted}), 1, 1)"), None),
        "Float32" | "Float64" => (quoted, Some(rename_special_float)),
        // Unlike a string, the text of these is not escaped again.
        "Array" | "Tuple" | "Map" => (format!("toString({quoted})"), Some(array_to_json)),
        _ => (quoted, None),
    };
    Column {
        name: name.to_owned(),
        sql_type: sql_type.to_owned(),
        is_nullable: sql_type.trim_start_matches("LowCardinality(").starts_with("Nullable("),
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

/// Converts the text of an array, tuple or map to JSON. A tuple becomes an array.
pub fn array_to_json(mut text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    while let Some((first, rest)) = text.split_first() {
        let length = match first {
            b'\'' => {
                let mut is_escaped = false;
                let is_end = |byte: &u8| {
                    let was_escaped = is_escaped;
                    is_escaped = *byte == b'\\' && !was_escaped;
                    *byte == b'\'' && !was_escaped
                };
                let end = rest.iter().position(is_end).unwrap_or(rest.len());
                json::write_text_or_bytes(&unescape_text(&rest[..end]), &mut out);
                end + 2
            }
            b'[' | b']' | b'(' | b')' | b'{' | b'}' | b',' | b':' => {
                out.push(match first {
                    b'(' => b'[',
                    b')' => b']',
                    other => *other,
                });
                1
            }
            _ => {
                let end = text.iter().position(|byte| b"])},:".contains(byte)).unwrap_or(text.len());
                let word = rename_special_float(&text[..end]);
                let is_key = text.get(end) == Some(&b':');
                match &word[..] {
                    b"NULL" => out.extend_from_slice(b"null"),
                    b"NaN" | b"Infinity" | b"-Infinity" => json::write_string(&word, &mut out),
                    _ if is_key => json::write_string(&word, &mut out),
                    _ => out.extend_from_slice(&word),
                }
                end
            }
        };
        text = text.get(length..).unwrap_or_default();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_become_json() {
        for (text, expected) in [
            (r"[(1,'a\'\\'),(NULL,'\0]')]", r#"[[1,"a'\\"],[null,"\u0000]"]]"#),
            ("{1:[nan,-1.5],2:[]}", r#"{"1":["NaN",-1.5],"2":[]}"#),
        ] {
            assert_eq!(String::from_utf8(array_to_json(text.as_bytes())).unwrap(), expected);
        }
    }
}
