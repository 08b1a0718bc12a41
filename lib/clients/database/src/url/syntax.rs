//! Splits connection strings into their parts, by the grammar of libpq ("Connection Strings" in its manual).

use std::borrow::Cow;

use connection::Address;

pub(super) const URL_SYNTAX: &str = "a server is postgres://USER@HOST:PORT/DATABASE, with mysql:// likewise";

/// Decoded names and values, in order. The parts before the query come first, under libpq's keywords: `user`,
/// `password`, `host`, `port` and `dbname`. Several hosts or ports are separated by commas.
pub(super) type Parameters = Vec<(String, String)>;

/// Splits `//[USER[:PASSWORD]@][HOST][:PORT][,…][/DATABASE][?NAME=VALUE[&…]]`. For some JDBC drivers, a `+` in
/// the query is a space.
pub(super) fn split_url(text: &str, is_plus_a_space: bool) -> Result<Parameters, String> {
    let (user_info, rest) = split_user_info(text.strip_prefix("//").ok_or(URL_SYNTAX)?);
    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = location.split_once('/').unwrap_or((location, ""));
    if user_info.is_empty() && database.contains('@') {
        return Err("in a URL, write a `/` of the password as %2F, and an `@` of the database as %40".into());
    }

    let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = authority.split(',').map(split_host).collect::<Result<_, _>>()?;
    let parts = [
        ("user", decode(user)?),
        ("password", decode(password)?),
        ("host", hosts.join(",")),
        ("port", ports.join(",")),
        ("dbname", decode(database)?),
    ];

    let parts = parts.into_iter().filter(|(_, value)| !value.is_empty());
    let mut parameters: Parameters = parts.map(|(name, value)| (name.to_owned(), value)).collect();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let pair = if is_plus_a_space { pair.replace('+', " ") } else { pair.to_owned() };
        let (name, value) = pair.split_once('=').ok_or("a parameter of a URL is NAME=VALUE")?;
        let is_path = matches!(name, "host" | "socket" | "sslrootcert");
        parameters
            .push((decode_strictly(name)?, if is_path { decode(value) } else { decode_strictly(value) }?));
    }
    Ok(parameters)
}

/// Splits off the user and password. They may contain `@`, as Azure's `user@server` does.
fn split_user_info(text: &str) -> (&str, &str) {
    let before_path = text.split('/').next().unwrap_or_default();
    let Some(first) = before_path.find('@') else { return ("", text) };
    let query_start = before_path[first..].find('?').map_or(before_path.len(), |index| first + index);
    let last = before_path[..query_start].rfind('@').unwrap_or(first);
    (&text[..last], &text[last + 1..])
}

/// Splits `[HOST][:[PORT]]`. A missing part is empty.
fn split_host(text: &str) -> Result<(String, String), String> {
    let text = text.trim_suffix(':');
    if text.is_empty() {
        return Ok(Default::default());
    }
    if let Some(port) = text.strip_prefix(':') {
        return Ok((String::new(), port.to_owned()));
    }

    let (host, port) = Address::split(text).map_err(|_| URL_SYNTAX)?;
    // An IPv6 address may have a zone, whose `%` is often not encoded.
    let host = if host.contains(':') { decode(host) } else { decode_strictly(host) }?;
    Ok((host, port.map_or_default(|port| port.to_string())))
}

/// Percent-decodes a URL component. A `%` that starts no escape stands for itself.
fn decode(text: &str) -> Result<String, String> {
    let decoded =
        percent_encoding::percent_decode_str(text).decode_utf8().map_err(|_| "a URL must be UTF-8")?;
    if decoded.contains('\0') { Err("a URL cannot contain %00".into()) } else { Ok(Cow::into_owned(decoded)) }
}

fn decode_strictly(text: &str) -> Result<String, String> {
    let is_escape =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit));
    if text.split('%').skip(1).all(is_escape) {
        decode(text)
    } else {
        Err("in a URL, write `%` as %25".into())
    }
}

/// Splits `KEYWORD=VALUE …`. A value may be in single quotes, and a backslash escapes the next character.
pub(super) fn split_keywords(text: &str) -> Result<Parameters, String> {
    let syntax_error = "a connection string is KEYWORD=VALUE …, with spaces in 'single quotes'";
    let mut parameters = Parameters::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or(syntax_error)?;
        let name = name.trim_end();
        let after = after.trim_start();
        if name.contains(char::is_whitespace) {
            return Err(syntax_error.into());
        }

        let (value, after) = if let Some(quoted) = after.strip_prefix('\'') {
            let (value, after) = read_until(quoted, |c| c == '\'');
            (value, after.ok_or(syntax_error)?)
        } else {
            let (value, after) = read_until(after, char::is_whitespace);
            (value, after.unwrap_or_default())
        };
        parameters.push((name.to_owned(), value));
        rest = after.trim_start();
    }

    Ok(parameters)
}

/// Returns the server settings in `options`: `-c NAME=VALUE`, `-cNAME=VALUE` and `--NAME=VALUE`.
pub(super) fn split_options(text: &str) -> Parameters {
    let mut settings = Parameters::new();
    let mut rest = Some(text);
    while let Some(text) = rest {
        let (argument, after) = read_until(text, char::is_whitespace);
        let setting = argument.strip_prefix("--").or(argument.strip_prefix("-c")).unwrap_or(&argument);
        settings
            .extend(setting.split_once('=').map(|(name, value)| (name.replace('-', "_"), value.to_owned())));
        rest = after;
    }
    settings
}

/// Unescapes text up to the first delimiter that has no backslash. Also returns the text after the delimiter,
/// if there is one.
pub(super) fn read_until(text: &str, is_delimiter: impl Fn(char) -> bool) -> (String, Option<&str>) {
    let mut value = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => value.push(chars.next().unwrap_or(c)),
            _ if is_delimiter(c) => return (value, Some(chars.as_str())),
            _ => value.push(c),
        }
    }
    (value, None)
}

/// Pairs hosts with their ports. A single port applies to all hosts.
pub(super) fn parse_ports(text: &str, host_count: usize, default_port: u16) -> Result<Vec<u16>, String> {
    let parse = |port: &str| match port.trim() {
        "" => Ok(default_port),
        port => port.parse().ok().filter(|port| *port > 0).ok_or("a port is a number from 1 to 65535"),
    };
    let ports: Vec<u16> = text.split(',').map(parse).collect::<Result<_, _>>()?;
    match ports[..] {
        [port] => Ok(vec![port; host_count]),
        _ if ports.len() == host_count => Ok(ports),
        _ => Err(format!("{} ports do not match {host_count} hosts", ports.len())),
    }
}

/// Looks a parameter's value up among the `choices`.
pub(super) fn choose<T: Copy>(name: &str, value: &str, choices: &[(&str, T)]) -> Result<T, String> {
    let choice = choices.iter().find(|(choice, _)| choice.eq_ignore_ascii_case(value));
    choice.map(|(_, choice)| *choice).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(choice, _)| *choice).collect();
        format!("{name} must be one of: {}", names.join(", "))
    })
}

pub(super) fn parse_bool(name: &str, value: &str) -> Result<bool, String> {
    choose(name, value, &[("true", true), ("false", false), ("1", true), ("0", false)])
}

/// Parses a count or a time. As in libpq, zero and negative numbers mean that there is none.
pub(super) fn parse_positive(name: &str, value: &str) -> Result<Option<u32>, String> {
    let number: i32 = value.trim().parse().map_err(|_| format!("{name} must be a whole number"))?;
    Ok(u32::try_from(number).ok().filter(|number| *number > 0))
}

/// Returns the error for a parameter that no known driver has.
pub(super) fn unknown_parameter(name: &str, common_names: &str) -> String {
    let name: String = name.chars().take(40).collect();
    format!("the parameter `{name}` is unknown; the usual ones are {common_names}")
}
