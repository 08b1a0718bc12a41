//! Validators for single fields. Each returns the value, or reports a problem and returns `None`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use yaml::{Field, Value};

/// Validates an RFC 1123 label, which Kubernetes accepts as a node name.
pub(crate) fn dns_label(field: &Field) -> Option<String> {
    let label = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if label.is_empty() || label.chars().count() > 63 {
        field.report("a name must have 1 to 63 characters (RFC 1123)");
    } else if !label.chars().all(is_allowed) || label.starts_with('-') || label.ends_with('-') {
        let suggestion: String =
            label.to_lowercase().chars().map(|c| if is_allowed(c) { c } else { '-' }).collect::<String>();
        let suggestion = suggestion.trim_matches('-');
        let message = "a name must consist of a-z, 0-9 and inner hyphens (RFC 1123)";
        if suggestion.is_empty() {
            field.report(message);
        } else {
            field.report_with_hint(message, format!("write {}", yaml::flow_scalar(suggestion)));
        }
    } else {
        return Some(label);
    }

    None
}

/// Validates a DNS name: labels joined by dots.
pub(crate) fn domain(field: &Field) -> Option<String> {
    let domain_name = field.text()?;
    let is_valid = is_domain(&domain_name);
    if !is_valid {
        field.report("a domain is labels of a-z, 0-9 and inner hyphens, joined by dots (RFC 1123)");
    }
    if is_valid { Some(domain_name) } else { None }
}

pub(crate) fn is_domain(text: &str) -> bool {
    text.len() <= 253
        && text.split('.').all(|label| {
            (1..=63).contains(&label.len())
                && label.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
                && !label.starts_with('-')
                && !label.ends_with('-')
        })
}

/// Validates a Kubernetes version. The patch number is required, because kubeadm would otherwise look it up
/// on the internet.
pub(crate) fn kubernetes_version(field: &Field) -> Option<String> {
    if let Value::Number(number) = field.value() {
        field.report(format!("expected a version in quotes, with its patch number, such as \"{number}.3\""));
        return None;
    }

    let version_text = field.text()?;
    let (numbers, has_valid_suffix) = split_version(version_text.trim_prefix('v'));
    let is_valid = numbers.len() == 3 && has_valid_suffix && numbers[0] == 1;
    match (is_valid, version_text.strip_prefix('v')) {
        (true, None) => return Some(version_text),
        (true, Some(unprefixed)) => {
            field.report_with_hint("expected a version without `v`", format!("write \"{unprefixed}\""));
        }
        (false, _) => field.report("expected a Kubernetes version such as \"1.36.3\""),
    }

    None
}

/// Validates a software version, such as `2.3`, `2.3.4` or `v3.31.7`.
pub(crate) fn version(field: &Field) -> Option<String> {
    let version_text = field.text()?;
    let (numbers, has_valid_suffix) = split_version(version_text.trim_prefix('v'));
    let is_valid = (2..=3).contains(&numbers.len()) && has_valid_suffix;
    if !is_valid {
        field.report("expected a version such as \"2.3\" or \"v3.31.7\"");
    }
    if is_valid { Some(version_text) } else { None }
}

/// Returns the numeric components of a version that [`kubernetes_version`] or [`version`] accepted.
pub(crate) fn version_numbers(version: &str) -> Vec<u32> {
    split_version(version.trim_prefix('v')).0
}

/// Returns a version's numeric components, and whether its optional suffix after `-` or `+` is well-formed.
fn split_version(version: &str) -> (Vec<u32>, bool) {
    let (release, suffix) = match version.find(['-', '+']) {
        Some(index) => (&version[..index], Some(&version[index + 1..])),
        None => (version, None),
    };

    // Reject `01` and `+1`, which `str::parse` would accept.
    let parse_component = |part: &str| {
        let is_canonical =
            part.chars().all(|c| c.is_ascii_digit()) && (part == "0" || !part.starts_with('0'));
        if is_canonical { part.parse().ok() } else { None }
    };
    let numbers: Option<Vec<u32>> = release.split('.').map(parse_component).collect();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+');
    let has_valid_suffix = suffix.is_none_or(|suffix| !suffix.is_empty() && suffix.chars().all(is_allowed));
    (numbers.unwrap_or_default(), has_valid_suffix)
}

/// Validates a network interface name. The kernel allows 15 bytes (IFNAMSIZ without the NUL), and
/// keepalived.conf allows no braces or comment characters.
pub(crate) fn interface(field: &Field) -> Option<String> {
    let interface_name = field.text()?;
    let is_valid = (1..=15).contains(&interface_name.len())
        && interface_name.chars().all(|c| c.is_ascii_graphic() && !"/:{}!".contains(c))
        && is_config_safe(&interface_name)
        && !matches!(interface_name.as_str(), "." | "..");
    if !is_valid {
        field.report("an interface's name is 1 to 15 letters, digits, `.`, `-`, `_` and the like");
    }
    if is_valid { Some(interface_name) } else { None }
}

/// Validates an absolute path that is safe to write into a configuration file.
pub(crate) fn path(field: &Field) -> Option<String> {
    let path_text = field.text()?;
    let is_valid = path_text.starts_with('/') && is_config_safe(&path_text);
    if !is_valid {
        field.report("expected an absolute path without blanks and quotes");
    }
    if is_valid { Some(path_text) } else { None }
}

/// Validates a path that is absolute or relative to the user's home (`~/`).
pub(crate) fn key_file(field: &Field) -> Option<String> {
    let key_path = field.text()?;
    let is_valid = (key_path.starts_with('/') || key_path.starts_with("~/")) && is_config_safe(&key_path);
    if !is_valid {
        field.report("expected a path that begins with / or ~/, without blanks and quotes");
    }
    if is_valid { Some(key_path) } else { None }
}

/// Validates a Unix socket path. `sun_path` holds 108 bytes including the NUL, and haproxy first binds the
/// path with the suffix `.PID.tmp` and then renames it.
pub(crate) fn socket_path(field: &Field) -> Option<String> {
    let path_text = path(field)?;
    if path_text.len() > 91 {
        field.report("a socket's path is at most 91 bytes long");
        return None;
    }
    Some(path_text)
}

/// Validates a value that is written unquoted into configuration files: no whitespace, quotes or control
/// characters.
pub(crate) fn config_token(field: &Field) -> Option<String> {
    let token = field.text()?;
    let is_valid = is_config_safe(&token);
    if !is_valid {
        field.report("expected one word without blanks, quotes and control characters");
    }
    if is_valid { Some(token) } else { None }
}

fn is_config_safe(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 1024
        && !text.chars().any(|c| {
            c.is_whitespace() || c.is_control() || matches!(c, '"' | '\'' | '`' | '\\' | '#' | '$' | ';')
        })
}

/// Validates a label's value: one line of printable text.
pub(crate) fn label_value(field: &Field) -> Option<String> {
    let label_text = field.text()?;
    let is_valid = label_text.chars().count() <= 63 && !label_text.chars().any(char::is_control);
    if !is_valid {
        field.report("expected one line of at most 63 characters");
    }
    if is_valid { Some(label_text) } else { None }
}

/// Returns whether `key` is a valid label key, such as `zone` or `topology.kubernetes.io/zone`.
pub(crate) fn is_label_key(key: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/');
    (1..=63).contains(&key.len()) && key.chars().all(is_allowed)
}

/// Validates a login name.
pub(crate) fn user(field: &Field) -> Option<String> {
    let login_name = field.text()?;
    let is_valid = (1..=32).contains(&login_name.len())
        && !login_name.starts_with('-')
        && login_name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    if !is_valid {
        field.report("a login name is 1 to 32 letters, digits, `-`, `_` and `.`");
    }
    if is_valid { Some(login_name) } else { None }
}

/// Validates a name that ssh accepts as its destination, without a user.
pub(crate) fn ssh_destination(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_valid = is_config_safe(&name) && !name.starts_with('-') && !name.contains(['@', '/']);
    if !is_valid {
        field.report("expected a name or address as for ssh, without a user");
    }
    if is_valid { Some(name) } else { None }
}

/// Validates a host's IPv4 address.
pub(crate) fn ipv4(field: &Field) -> Option<Ipv4Addr> {
    match address(field)? {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(address) => {
            field.report_with_hint(format!("{address} is an IPv6 address"), "write it under `ip6`");
            None
        }
    }
}

/// Validates a host's IPv6 address.
pub(crate) fn ipv6(field: &Field) -> Option<Ipv6Addr> {
    match address(field)? {
        IpAddr::V6(address) => Some(address),
        IpAddr::V4(address) => {
            field.report_with_hint(format!("{address} is an IPv4 address"), "write it under `ip`");
            None
        }
    }
}

fn is_unreachable(address: IpAddr) -> bool {
    address.is_loopback()
        || address.is_unspecified()
        || address.is_multicast()
        || address == Ipv4Addr::BROADCAST
}

/// Validates an IP address that other hosts can reach.
pub(crate) fn address(field: &Field) -> Option<IpAddr> {
    let address_text = field.text()?;
    let Ok(address) = address_text.parse::<IpAddr>() else {
        let excerpt: String = address_text.chars().take(64).collect();
        match address_text.split_once('/') {
            Some((without_prefix, _)) if without_prefix.parse().is_ok_and(|ip| !is_unreachable(ip)) => {
                field.report_with_hint(
                    format!("{excerpt} is a network, not an address"),
                    format!("write {without_prefix}"),
                );
            }
            _ => field.report(format!("`{excerpt}` is not an IP address")),
        }
        return None;
    };

    if is_unreachable(address) {
        field.report(format!(
            "{address} is loopback, multicast or unspecified: other machines cannot reach it"
        ));
    }
    if is_unreachable(address) { None } else { Some(address) }
}

/// Validates the location of a secret.
pub(crate) fn secret_reference(field: &Field) -> Option<String> {
    field.parse_secret::<fault::SecretRef>().map(|reference| reference.to_string())
}

/// Validates a SHA-256 fingerprint: 64 hexadecimal digits, with or without colons and a leading `sha256:`.
pub(crate) fn fingerprint(field: &Field) -> Option<String> {
    let text = field.text()?;
    let digits = text.to_ascii_lowercase().replace([':', ' '], "");
    let digits = digits.trim_prefix("sha256");
    let is_valid = digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_valid {
        field.report(
            "expected the 64 hexadecimal digits that `openssl x509 -noout -fingerprint -sha256` prints",
        );
    }
    if is_valid { Some(text) } else { None }
}

/// Validates HOST:PORT, or a bare HOST if `is_port_optional`.
pub(crate) fn authority(field: &Field, is_port_optional: bool) -> Option<String> {
    let host_port = field.text()?;
    let is_valid = is_authority(&host_port, is_port_optional);
    if !is_valid {
        let syntax = if is_port_optional { "HOST or HOST:PORT" } else { "HOST:PORT" };
        field.report(format!("expected {syntax}, such as zabbix.lan:10051 or [fd00::1]:10051"));
    }
    if is_valid { Some(host_port) } else { None }
}

pub(crate) fn is_authority(host_port: &str, is_port_optional: bool) -> bool {
    values::Address::split(host_port).is_ok_and(|(host, port)| {
        (is_domain(host) || host.parse::<Ipv6Addr>().is_ok()) && (port.is_some() || is_port_optional)
    })
}

/// Validates an http or https URL without user and password.
pub(crate) fn url(field: &Field) -> Option<String> {
    let url_text = field.text()?;
    let after_scheme = url_text.strip_prefix("https://").or(url_text.strip_prefix("http://"));
    let host =
        after_scheme.and_then(|after_scheme| after_scheme.split(['/', '?']).next()).unwrap_or_default();
    if host.contains('@') {
        // The document is widely readable, so secrets must come from separate files.
        field.report("no user or password in a URL here");
        return None;
    }

    let is_valid = !host.is_empty() && is_config_safe(&url_text);
    if !is_valid {
        field.report("expected a URL that begins with https:// or http://");
    }
    if is_valid { Some(url_text) } else { None }
}

/// Validates Calico's method for detecting a node's address.
pub(crate) fn autodetect(field: &Field) -> Option<String> {
    let method_text = field.text()?;
    let is_valid = match method_text.split_once('=') {
        None => matches!(method_text.as_str(), "first-found" | "kubernetes-internal-ip"),
        Some((method, value)) => {
            matches!(method, "can-reach" | "interface" | "skip-interface" | "cidr") && !value.is_empty()
        }
    };
    if !is_valid {
        field.report(
            "expected first-found, kubernetes-internal-ip, can-reach=…, interface=…, skip-interface=… or cidr=…",
        );
    }

    if is_valid { Some(method_text) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn validate<T>(text: &str, rule: impl Fn(&Field) -> Option<T>) -> Option<T> {
        let tree = yaml::parse(&format!("\"{text}\"")).unwrap();
        let problems = yaml::Problems::default();
        let validated_value = rule(&Field::root(&tree, &problems));
        assert_eq!(
            validated_value.is_none(),
            !problems.is_empty(),
            "{text}: a rejected value must report a problem"
        );
        validated_value
    }

    #[test]
    fn accepts_only_rfc_1123_labels_as_names() {
        for good in ["a", "cp1", "a-b", "1", &"a".repeat(63)] {
            assert!(validate(good, dns_label).is_some(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a_b", "a.b", "é", &"a".repeat(64)] {
            assert!(validate(bad, dns_label).is_none(), "{bad}");
        }
    }

    #[test]
    fn requires_a_patch_number_in_the_kubernetes_version() {
        for good in ["1.36.3", "1.37.0-rc.1"] {
            assert!(validate(good, kubernetes_version).is_some(), "{good}");
        }
        for bad in ["1.36", "v1.36.3", "1.36.x", "2.0.0", "1.036.1", "1.+36.1", "1.36.3-", "latest", ""] {
            assert!(validate(bad, kubernetes_version).is_none(), "{bad}");
        }
    }

    #[test]
    fn requires_a_host_and_a_port_in_an_authority() {
        for good in ["a:1", "zabbix.lan:10051", "[fd00::1]:10051", "10.0.0.1:5000"] {
            assert!(validate(good, |f| authority(f, false)).is_some(), "{good}");
        }
        for bad in
            ["a", "a:", "a:0", "a:65536", "a:+1", ":1", "fd00::1:5", "[fd00::1]", "http://a:1", "a b:1"]
        {
            assert!(validate(bad, |f| authority(f, false)).is_none(), "{bad}");
        }

        for good in ["registry.lan", "[fd00::1]"] {
            assert!(validate(good, |f| authority(f, true)).is_some(), "{good}");
        }
    }

    #[test]
    fn rejects_values_that_are_unsafe_in_configuration_files() {
        for bad in ["/a b", "/a\\n", "/a#b", "/a'b", "relative", ""] {
            assert!(validate(bad, path).is_none(), "{bad}");
        }
        for bad in ["eth 0", "a/b", "", "sixteen-letters-", "..", "eth0#1", "eth0!", "eth0}", "eth0:1"] {
            assert!(validate(bad, interface).is_none(), "{bad}");
        }
    }

    #[test]
    fn rejects_a_url_with_a_password() {
        assert!(validate("https://ops:secret@zabbix.lan/api", url).is_none());
        assert!(validate("https://zabbix.lan/api_jsonrpc.php", url).is_some());
        assert!(validate("ftp://zabbix.lan/", url).is_none());
    }
}
