//! Parses the access logs of nginx, ingress-nginx and Apache: the `combined` format, and `common`, which lacks the
//! referrer and user agent. A virtual host or a list of forwarded addresses may come first.

use std::net::IpAddr;

use super::{Entry, Format, is_digits, split_at_byte, split_at_quote};
use crate::time::{LineTime, scan};
use crate::{Level, row};

/// The fields before the time.
struct Client<'a> {
    virtual_host: &'a str,
    /// The client's address, followed by those of its proxies.
    addresses: &'a str,
    identity: &'a str,
    user: &'a str,
}

#[inline]
pub(super) fn parse<'a>(line: &'a str, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let bracket = memchr::memchr_iter(b'[', line.as_bytes()).find(|index| line[..*index].ends_with(' '))?;
    let (stamp, rest) = scan::leading(&line[bracket + 1..])?;
    let (request, rest) = split_at_quote(rest.strip_prefix("] \"")?)?;
    let (status, rest) = split_at_byte(rest.strip_prefix(' ')?, b' ')?;
    let (body_bytes, rest) = split_at_byte(rest, b' ').unwrap_or((rest, ""));
    if status.len() != 3 || !is_number(status) || body_bytes != "-" && !is_number(body_bytes) {
        return None;
    }

    let client = parse_client(&line[..bracket - 1])?;
    let proxied = split_at_byte(client.addresses, b',');
    row::write_string("source.address", proxied.map_or(client.addresses, |(address, _)| address), out);
    row::write_present("network.forwarded_ip", proxied.map_or("", |(_, proxies)| proxies.trim_start()), out);
    row::write_present("server.address", client.virtual_host, out);
    row::write_present("user.id", client.identity, out);
    row::write_present("user.name", client.user, out);
    write_request(request, out);

    row::write_raw("http.response.status_code", status, out);
    if body_bytes != "-" {
        row::write_raw("http.response.body.bytes", body_bytes, out);
    }

    let combined_fields = rest.strip_prefix('"').and_then(split_at_quote).and_then(|(referrer, rest)| {
        let (agent, rest) = split_at_quote(rest.strip_prefix(" \"")?)?;
        Some((referrer, agent, rest))
    });
    let (referrer, agent, rest) = combined_fields.unwrap_or(("-", "-", rest));
    row::write_present("http.request.referrer", referrer, out);
    row::write_present("user_agent.original", agent, out);

    let rest = rest.trim();
    let message = if rest.is_empty() || write_ingress_fields(rest, out).is_some() { request } else { rest };
    Some(Entry::new(Format::Access, LineTime::Given(stamp), Some(Level::from_http_status(status)), message))
}

#[inline]
fn parse_client(text: &str) -> Option<Client<'_>> {
    let is_address = |word: &str| word.len() > 1 && word.trim_end_matches(',').parse::<IpAddr>().is_ok();
    let (first, rest) = split_at_byte(text, b' ')?;
    let has_virtual_host = !first.ends_with(',') && is_address(split_at_byte(rest, b' ')?.0);
    if has_virtual_host && is_address(first) {
        // Either may be the client.
        return None;
    }

    let (virtual_host, text) = if has_virtual_host { (first, rest) } else { ("", text) };
    let bytes = text.as_bytes();
    let end = (1..bytes.len()).find(|index| bytes[*index] == b' ' && bytes[index - 1] != b',')?;
    let (identity, user) = split_at_byte(&text[end + 1..], b' ')?;

    // A user's name may have spaces, but other words here mean another format.
    let is_certain =
        !user.contains(' ') || identity == "-" && !user.split(' ').any(|w| w == "-" || is_address(w));
    is_certain.then_some(Client { virtual_host, addresses: &text[..end], identity, user })
}

/// Writes the parts of a request line. A malformed one, such as a port scanner sends, is kept as the URL.
#[inline]
pub(super) fn write_request(request: &str, out: &mut Vec<u8>) {
    let parts = split_at_byte(request, b' ').and_then(|(method, rest)| {
        let space = rest.bytes().rposition(|byte| byte == b' ')?;
        Some((method, &rest[..space], rest[space + 1..].strip_prefix("HTTP/")?))
    });

    match parts {
        Some((method, url, version)) => {
            row::write_string("http.request.method", method, out);
            row::write_string("url.original", url, out);
            row::write_string("http.version", version, out);
        }
        None => row::write_string("url.original", request, out),
    }
}

/// Writes what ingress-nginx appends: `LENGTH TIME [UPSTREAM] [ALTERNATIVE] ADDRESS LENGTH TIME STATUS ID`. After a
/// retry, the four values about the upstream are lists.
///
/// <https://kubernetes.github.io/ingress-nginx/user-guide/nginx-configuration/log-format/>
fn write_ingress_fields(text: &str, out: &mut Vec<u8>) -> Option<()> {
    let (request_length, rest) = split_at_byte(text, b' ').filter(|(length, _)| is_digits(length))?;
    let (request_time, rest) = split_at_byte(rest, b' ')?;
    let (upstream, rest) = split_at_byte(rest.strip_prefix('[')?, b']')?;
    let (alternative, rest) = split_at_byte(rest.strip_prefix(" [")?, b']')?;
    let rest = rest.trim_start().replace(", ", ",").replace(" : ", ",");
    let [address, length, time, status, id] = rest.split(' ').collect::<Vec<_>>()[..] else { return None };
    row::write_present("http.request.id", id, out);

    let fields = [
        ("request_length", request_length),
        ("request_time", request_time),
        ("proxy_upstream_name", upstream),
        ("proxy_alternative_upstream_name", alternative),
        ("upstream_addr", address),
        ("upstream_response_length", length),
        ("upstream_response_time", time),
        ("upstream_status", status),
    ];
    row::write_app(fields.into_iter().filter(|(_, value)| !matches!(*value, "" | "-")), out);
    Some(())
}

/// Whether the text is a non-negative integer that is also valid in JSON.
pub(super) fn is_number(text: &str) -> bool {
    (text == "0" || !text.starts_with('0')) && text.len() < 19 && is_digits(text)
}
