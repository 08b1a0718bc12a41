//! Decoders that validate single values of the document, such as names and URLs.

use fault::SecretRef;
use values::units::Span;
use yaml::Field;

use crate::zone::Zone;

/// Decodes a pipeline or step name. It must be an RFC 1123 label, because it becomes part of consumer group,
/// DAG and file names.
pub(crate) fn label(field: &Field) -> Option<String> {
    let label = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = (1..=63).contains(&label.len())
        && label.chars().all(is_allowed)
        && !label.starts_with('-')
        && !label.ends_with('-');
    if !is_valid {
        field.report("a name is 1 to 63 of a-z, 0-9 and inner hyphens (RFC 1123)");
    }
    if is_valid { Some(label) } else { None }
}

pub(crate) fn is_topic_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    (1..=249).contains(&text.len()) && text.chars().all(is_allowed) && !matches!(text, "." | "..")
}

pub(crate) fn topic(field: &Field) -> Option<String> {
    let topic_name = field.text()?;
    let is_valid = is_topic_name(&topic_name);
    if !is_valid {
        field.report("a topic's name is 1 to 249 letters, digits, `.`, `_` and `-`");
    }
    if is_valid { Some(topic_name) } else { None }
}

pub(crate) fn is_field_name(text: &str) -> bool {
    (1..=256).contains(&text.len()) && !text.chars().any(char::is_control)
}

/// Decodes a name, such as that of a field or table: 1 to 256 bytes without control characters.
pub(crate) fn name(field: &Field) -> Option<String> {
    let text = field.text()?;
    let is_valid = is_field_name(&text);
    if !is_valid {
        field.report("expected a name of 1 to 256 bytes without control characters");
    }
    if is_valid { Some(text) } else { None }
}

/// Decodes a non-empty list of distinct names.
pub(crate) fn names(field: &Field) -> Option<Vec<String>> {
    let names = non_empty_list(field, name)?;
    for (n, item) in names.iter().enumerate() {
        if names[..n].contains(item) {
            field.report(format!("`{item}` occurs twice"));
        }
    }
    Some(names)
}

/// Decodes a list that must have at least one item.
pub(crate) fn non_empty_list<'a, T>(
    field: &Field<'a>,
    read: impl Fn(&Field<'a>) -> Option<T>,
) -> Option<Vec<T>> {
    let items = field.list(read)?;
    if matches!(field.value(), yaml::Value::List(items) if items.is_empty()) {
        field.report("at least one is required");
    }
    Some(items)
}

pub(crate) fn file(field: &Field) -> Option<String> {
    let file_path = field.text()?;
    let is_valid = (1..=4096).contains(&file_path.len()) && !file_path.chars().any(char::is_control);
    if !is_valid {
        field.report("expected the path of a file");
    }
    if is_valid { Some(file_path) } else { None }
}

/// Decodes a duration that is greater than zero.
pub(crate) fn positive_span(field: &Field) -> Option<Span> {
    let span: Span = field.parse()?;
    if span.ms == 0 {
        field.report("must be greater than 0");
        return None;
    }
    Some(span)
}

/// Decodes a URL that has one of these schemes and no password, or an `env:` or `file:` reference to a URL.
pub(crate) fn url(field: &Field, schemes: &[&str]) -> Option<String> {
    let url_text = field.text()?;
    let scheme = url_text.split_once(':').map_or("", |(scheme, _)| scheme);
    // Where `file` is one of the schemes, `file:PATH` is the URL itself.
    let is_reference = scheme == "env" || (scheme == "file" && !schemes.contains(&"file"));
    if is_reference {
        let is_valid = url_text.parse::<SecretRef>().is_ok();
        if !is_valid {
            field.report("use env:NAME or file:PATH");
        }
        return if is_valid { Some(url_text) } else { None };
    }

    let authority = url_text.split_once("://").map_or("", |(_, rest)| rest);
    let authority = authority.split(['/', '?']).next().unwrap_or_default();
    let has_password_parameter =
        url_text.split(['?', '&', ';']).skip(1).any(|pair| pair.starts_with("password="));

    // Oracle's form is `jdbc:oracle:thin:USER/PASSWORD@HOST`.
    let has_oracle_login = scheme == "jdbc"
        && url_text.split_once('@').is_some_and(|(start, _)| start.contains('/') && !start.contains("//"));
    if has_password_parameter
        || has_oracle_login
        || authority.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'))
    {
        field.report_with_hint("no password in a URL here: this file is shared", "env:NAME or file:PATH");
        return None;
    }

    let after_scheme = url_text.get(scheme.len() + 1..).unwrap_or_default();
    let is_valid = (schemes.contains(&canonical_scheme(&url_text))
        || schemes == ["jdbc"] && scheme == "jdbc")
        && !after_scheme.trim_matches('/').is_empty()
        && !url_text.chars().any(|c| c.is_control() || c.is_whitespace());
    if !is_valid {
        field.report(format!("expected {}, or env:NAME, file:PATH", describe_schemes(schemes)));
    }

    if is_valid { Some(url_text) } else { None }
}

/// Returns the scheme of a URL, with one name for each database system: `jdbc:postgresql:` and
/// `postgresql+psycopg:` are `postgres`.
pub(crate) fn canonical_scheme(url: &str) -> &str {
    let scheme = url.split_once(':').map_or("", |(scheme, _)| scheme);
    match url.trim_prefix("jdbc:").split([':', '+']).next() {
        Some("postgres" | "postgresql") => "postgres",
        Some("mysql" | "mysql2" | "mariadb") => "mysql",
        Some(system @ ("clickhouse" | "redshift" | "sqlite")) if scheme == "jdbc" => system,
        _ => scheme,
    }
}

/// Returns the reason why the changes of a database cannot be captured, if its URL shows one.
pub(crate) fn why_no_log(url: &str) -> Option<&'static str> {
    match canonical_scheme(url) {
        "sqlite" => Some("SQLite has no log of changes: use snapshot"),
        "clickhouse" => Some("ClickHouse has no log of changes: use snapshot"),
        "redshift" => Some("Redshift has no log of changes: use snapshot"),
        _ => None,
    }
}

fn describe_schemes(schemes: &[&str]) -> String {
    let describe = |scheme: &&str| match *scheme {
        "sqlite" | "file" => format!("{scheme}:PATH"),
        "jdbc" => "jdbc:…".to_owned(),
        other => format!("{other}://…"),
    };
    schemes.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// Decodes `HOST:PORT`.
pub(crate) fn authority(field: &Field) -> Option<String> {
    let host_port = field.text()?;
    let is_host_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':');
    let is_valid =
        host_port.parse::<values::Address>().is_ok_and(|address| address.host.chars().all(is_host_char));
    if !is_valid {
        field.report("expected HOST:PORT, such as 127.0.0.1:9092 or [fd00::1]:9092");
    }
    if is_valid { Some(host_port) } else { None }
}

/// Decodes the name of a time zone in the tz database.
pub(crate) fn timezone(field: &Field) -> Option<Zone> {
    match field.text()?.parse::<Zone>() {
        Ok(zone) => Some(zone),
        Err(error) => {
            field.report_with_hint(error.to_string(), error.hint);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_database_system_has_one_scheme() {
        for (url, scheme) in [
            ("postgresql://a@db/c", "postgres"),
            ("postgresql+psycopg://a@db/c", "postgres"),
            ("jdbc:mariadb:sequential://a,b/c", "mysql"),
            ("jdbc:redshift://a/c", "redshift"),
            ("redshift-serverless://a/c", "redshift-serverless"),
            ("jdbc:s3://a/c", "jdbc"),
        ] {
            assert_eq!(canonical_scheme(url), scheme);
        }
    }
}
