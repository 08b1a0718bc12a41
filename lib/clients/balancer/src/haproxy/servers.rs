//! Parses the output of `show stat … typed`, which has one value per line.
//!
//! ```text
//! S.3.1.17.status.1:SGP:str:UP
//! | | |  | |      | |   |   value, to the end of the line
//! | | |  | |      | |   type
//! | | |  | |      | origin, nature, scope
//! | | |  | |      process
//! | | |  position: changes between versions, ignored
//! | proxy, server
//! Server (Frontend, Backend, Listener are skipped)
//! ```

use std::collections::HashMap;

use cluster_records::{LbServer, ServerStatus};

use crate::haproxy::socket::first_line;
use crate::haproxy::{Error, returning};

/// Parses the response to `show stat BACKEND 4 -1 typed`.
///
/// # Errors
/// Fails if the response is malformed or is an error message. An empty list of servers is valid.
pub fn parse(response: &str) -> Result<Vec<LbServer>, Error> {
    let malformed_response_error = || Error::InvalidResponse(first_line(response));
    let mut servers = Vec::new();
    let mut stat_fields = HashMap::new();
    let mut current_object = None;
    for line in response.lines().filter(|line| !line.trim().is_empty()) {
        let (object_key, name, value) = parse_field(line)
            .ok_or_else(|| parse_rejection(response).unwrap_or_else(malformed_response_error))?;
        if current_object != Some(object_key) {
            if current_object.is_some_and(is_server) {
                servers.push(server_from_fields(&stat_fields).ok_or_else(malformed_response_error)?);
            }
            stat_fields.clear();
            current_object = Some(object_key);
        }
        stat_fields.insert(name, value);
    }

    if current_object.is_some_and(is_server) {
        servers.push(server_from_fields(&stat_fields).ok_or_else(malformed_response_error)?);
    }

    returning::merge_servers(&mut servers);
    Ok(servers)
}

/// Parses the response to `show stat typed` into the fields of each frontend, backend and server.
pub fn parse_statistics(response: &str) -> Vec<HashMap<&str, &str>> {
    let fields: Vec<_> = response.lines().filter_map(parse_field).collect();
    let objects = fields.chunk_by(|(left, ..), (right, ..)| left == right);
    objects.map(|fields| fields.iter().map(|&(_, name, value)| (name, value)).collect()).collect()
}

/// Splits a line into the object key, the field name and the value.
fn parse_field(line: &str) -> Option<((&str, &str, &str), &str, &str)> {
    let (head, rest) = line.split_once(':')?;
    let (_tags, rest) = rest.split_once(':')?;
    let (_type, value) = rest.split_once(':')?;
    let mut parts = head.splitn(5, '.');
    let object = parts.next()?;
    let proxy = parts.next()?;
    let id = parts.next()?;
    let _position = parts.next()?;
    let (name, _process) = parts.next()?.rsplit_once('.')?;
    Some(((object, proxy, id), name, value))
}

fn is_server((object, _, _): (&str, &str, &str)) -> bool {
    object == "S"
}

/// Recognizes the error messages that haproxy sends instead of statistics.
fn parse_rejection(response: &str) -> Option<Error> {
    let line = first_line(response);
    if !["No such proxy", "Permission denied"].iter().any(|prefix| line.starts_with(prefix)) {
        return None;
    }
    Some(Error::Rejected(line))
}

fn server_from_fields(fields: &HashMap<&str, &str>) -> Option<LbServer> {
    let text_field =
        |name| fields.get(name).copied().filter(|value: &&str| !value.is_empty()).map(str::to_owned);
    let number_field = |name| fields.get(name).and_then(|value| value.parse::<u64>().ok());

    Some(LbServer {
        backend: text_field("pxname")?,
        server: text_field("svname")?,
        address: text_field("addr"),
        status: parse_status(fields.get("status")?),
        // While a check is running, its previous result is prefixed with an asterisk.
        check: text_field("check_status").map(|check| check.trim_start_matches("* ").to_owned()),
        // The code may be 0 during a check, which is not a real response code.
        code: fields.get("check_code").and_then(|code| code.parse().ok()).filter(|code| *code != 0),
        check_text: text_field("last_chk"),
        last_change_s: number_field("lastchg"),
        sessions: number_field("scur")?,
        rate: number_field("rate"),
        check_failures: number_field("chkfail"),
        downtime_s: number_field("downtime"),
    })
}

/// Parses a status. haproxy 2.6 (`src/stats.c`) writes `UP`, `UP 1/2`, `DOWN`, `DOWN 1/2`, `DOWN (agent)`,
/// `NOLB 1/2`, `MAINT`, `MAINT (via b/s)`, `MAINT (resolution)`, `DRAIN`, `DRAIN (agent)` or `no check`.
fn parse_status(text: &str) -> ServerStatus {
    match text.split([' ', '(']).next() {
        Some("UP") => ServerStatus::Up,
        Some("DOWN") => ServerStatus::Down,
        Some("NOLB") => ServerStatus::Stopping,
        Some("MAINT") => ServerStatus::Maint,
        Some("DRAIN") => ServerStatus::Drain,
        Some("no") => ServerStatus::Unchecked,
        _ => ServerStatus::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TWO_SERVERS: &str = "\
S.3.1.0.pxname.1:KNS:str:apiservers
S.3.1.1.svname.1:KNS:str:cp1
S.3.1.4.scur.1:MGP:u32:2
S.3.1.17.status.1:SGP:str:UP 1/2
S.3.1.36.check_status.1:MOP:str:* L7OK
S.3.1.37.check_code.1:MOP:u32:200
S.3.1.73.addr.1:CGS:str:[fd00::1]:6443
S.3.2.0.pxname.1:KNS:str:apiservers
S.3.2.1.svname.1:KNS:str:cp2
S.3.2.4.scur.1:MGP:u32:0
S.3.2.17.status.1:SGP:str:DOWN
S.3.2.23.lastchg.1:MAP:u32:7
S.3.2.56.last_chk.1:MOP:str:Connection refused: a:b

";

    #[test]
    fn reads_fields_by_name() {
        let servers = parse(TWO_SERVERS).unwrap();
        assert_eq!(servers.len(), 2);
        assert_eq!(servers[0].status, ServerStatus::Up);
        assert_eq!(servers[0].check.as_deref(), Some("L7OK"));
        assert_eq!((servers[0].code, servers[0].sessions), (Some(200), 2));
        assert_eq!(servers[0].address.as_deref(), Some("[fd00::1]:6443"));
        assert_eq!(servers[1].status, ServerStatus::Down);
        assert_eq!(servers[1].check_text.as_deref(), Some("Connection refused: a:b"));
        assert_eq!((servers[1].code, servers[1].last_change_s), (None, Some(7)));
    }

    #[test]
    fn pending_check_has_no_code() {
        assert_eq!(parse(&TWO_SERVERS.replace("u32:200", "u32:0")).unwrap()[0].code, None);
    }

    #[test]
    fn parses_every_status() {
        for (text, expected) in [
            ("UP", ServerStatus::Up),
            ("DOWN (agent)", ServerStatus::Down),
            ("NOLB 1/2", ServerStatus::Stopping),
            ("MAINT (via b/s)", ServerStatus::Maint),
            ("MAINT(resolution)", ServerStatus::Maint),
            ("DRAIN", ServerStatus::Drain),
            ("no check", ServerStatus::Unchecked),
            ("", ServerStatus::Unknown),
        ] {
            assert_eq!(parse_status(text), expected, "{text}");
        }
    }

    #[test]
    fn rejects_a_truncated_response() {
        let truncate_at = TWO_SERVERS.find("S.3.2.17").unwrap();
        assert!(matches!(parse(&TWO_SERVERS[..truncate_at]), Err(Error::InvalidResponse(_))));
    }

    #[test]
    fn unknown_backend_is_an_error_and_empty_response_has_no_servers() {
        assert!(matches!(parse("No such proxy.\n\n"), Err(Error::Rejected(_))));
        assert_eq!(parse("\n").unwrap(), []);
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text: String) {
            let _ = parse(&text);
            let _ = parse(&format!("S.3.1.{text}"));
            let _ = parse(&format!("{TWO_SERVERS}{text}\n{TWO_SERVERS}"));
        }
    }
}
