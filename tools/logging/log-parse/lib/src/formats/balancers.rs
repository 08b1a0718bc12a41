//! The logs of haproxy and keepalived.
//!
//! <https://docs.haproxy.org/2.6/configuration.html#8.2>

use super::{Entry, Format, access, is_digits, split_at_byte};
use crate::time::{LineTime, scan};
use crate::{Level, row};

/// Parses haproxy's HTTP and TCP formats: `10.0.0.7:512 [31/Jan/2026:12:00:00.123] front back/server 0/0/7 …`.
pub(super) fn haproxy_request<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let (client, rest) = split_at_byte(line, b' ')?;
    let (stamp, rest) = scan::leading(rest.strip_prefix('[')?)?;
    let (address, port) = client.rsplit_once(':').filter(|(_, port)| is_digits(port))?;
    let mut words = rest.strip_prefix("] ")?.split(' ');
    let frontend = words.next()?;
    let (backend, server) = words.next()?.split_once('/')?;
    let timers = words.next()?;
    let (status, bytes, state) = match timers.split('/').count() {
        5 => (words.next()?, words.next()?, words.nth(2)?),
        3 => ("", words.next()?, words.next()?),
        _ => return None,
    };

    if !matches!(state.len(), 2 | 4) || !is_digits(bytes.trim_start_matches('+')) {
        return None;
    }

    row::write_string("source.address", address, out);
    row::write_string("source.port", port, out);
    if access::is_number(status) {
        let request = rest.strip_suffix('"').and_then(|rest| rest.rsplit_once(" \""));
        request.inspect(|(_, request)| access::write_request(request, out));
        row::write_raw("http.response.status_code", status, out);
    }

    let names =
        [("frontend", frontend), ("backend", backend), ("server", server), ("termination_state", state)];
    row::write_app(names, out);

    // The first letter says who ended the session: the server, its timeout, or haproxy for lack of resources.
    let has_failed = state.starts_with(['S', 's', 'R', 'I']);
    let level = if has_failed { Level::Error } else { Level::from_http_status(status) };
    Some(Entry::new(Format::Haproxy, LineTime::Given(stamp), Some(level), line))
}

/// Returns the level of a change of state. In a file, these messages have none of their own.
#[inline]
pub(super) fn level(message: &str) -> Option<Level> {
    let has = |text| message.contains(text);
    match split_at_byte(message, b' ')?.0 {
        "Server" | "Backup" if has("/") && has(" is DOWN, reason: ") => Some(Level::Error),
        "Server" | "Backup" if has("/") && has(" is UP, reason: ") => Some(Level::Notice),
        "backend" | "proxy" if message.ends_with(" has no server available!") => Some(Level::Error),
        word if word.starts_with("VRRP_Script(") => {
            Some(if has(") succeeded") { Level::Notice } else { Level::Error })
        }
        word if word.starts_with('(') || word.starts_with("VRRP_Instance(") => {
            let state = message.trim_suffix(" (init)").strip_suffix(" STATE")?;
            if has(" Entering ") {
                Some(if state.ends_with("FAULT") { Level::Error } else { Level::Notice })
            } else {
                None
            }
        }
        _ => None,
    }
}
