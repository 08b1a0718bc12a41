//! Decodes package sources, registry mirrors, the proxy, kubeadm's inputs and the settings of rolls.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use values::cidr::Cidr;
use yaml::{Field, Value};

use super::services::checked_text;
use crate::operation::{
    Drain, Kubeadm, Maintenance, OtherCni, PackageSource, Packages, PortRange, Proxy, TurnCheck,
};
use crate::{defaults, rules};

/// The groups of checks that cluster-verify has.
const CHECK_GROUPS: [&str; 10] =
    ["nodes", "versions", "addresses", "vip", "api", "etcd", "coredns", "calico", "time", "traffic"];

pub(super) fn check_group(field: &Field) -> Option<String> {
    field.one_of(&CHECK_GROUPS.map(|name| (name, name.to_owned())))
}

/// Validates the path of a file on the operator's machine.
pub(super) fn local_path(field: &Field) -> Option<String> {
    let is_path = |text: &str| {
        !text.is_empty()
            && !text.starts_with('~')
            && !text.contains("://")
            && !text.contains(char::is_control)
    };
    checked_text(field, is_path, "a path that is absolute or relative to this document, without ~")
}

pub(super) fn path_or_url(field: &Field) -> Option<String> {
    match field.value() {
        Value::Text(text) if text.starts_with("https://") => rules::url(field),
        Value::Text(text) if text.contains("://") => {
            field.report("expected a path or an https URL");
            None
        }
        _ => local_path(field),
    }
}

pub(super) fn decode_packages(field: &Field) -> Option<Packages> {
    let mut keys = field.mapping()?;
    let packages = Packages {
        kubernetes: keys.optional("kubernetes", decode_package_source),
        docker: keys.optional("docker", decode_package_source),
    };
    keys.finish();
    Some(packages)
}

fn decode_package_source(field: &Field) -> Option<PackageSource> {
    let mut keys = field.mapping()?;
    let source = PackageSource {
        key: keys.optional("key", path_or_url),
        fingerprints: keys.optional_or("fingerprints", Vec::new(), |f| f.list(key_fingerprint)),
        mirror: keys.optional("mirror", |f| match f.value() {
            Value::Text(text) if text.starts_with("file:/") => rules::config_token(f),
            _ => rules::url(f),
        }),
    };
    keys.finish();
    Some(source)
}

/// Validates the fingerprint of an `OpenPGP` key, and returns it in upper case without separators.
fn key_fingerprint(field: &Field) -> Option<String> {
    let digits = field.text()?.replace([' ', ':'], "").to_ascii_uppercase();
    let is_valid = matches!(digits.len(), 40 | 64) && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_valid {
        field.report("expected the 40 or 64 hexadecimal digits that `gpg --show-keys` prints");
    }
    if is_valid { Some(digits) } else { None }
}

pub(super) fn decode_registry_mirrors(field: &Field) -> Option<BTreeMap<String, Vec<String>>> {
    let mut mirrors = BTreeMap::new();
    for (registry, value) in field.entries()? {
        if registry != "*" && !rules::is_authority(registry, true) {
            value.report("a registry is HOST or HOST:PORT, such as docker.io, or \"*\" for all others");
        } else if matches!(value.value(), Value::List(urls) if urls.is_empty()) {
            value.report("at least one URL is required");
        } else if let Some(urls) = value.list(rules::url) {
            mirrors.insert(registry.to_owned(), urls);
        }
    }

    Some(mirrors)
}

pub(super) fn api_endpoint(field: &Field) -> Option<String> {
    let is_endpoint = |text: &str| rules::is_authority(text, true) || text.parse::<Ipv6Addr>().is_ok();
    checked_text(field, is_endpoint, "HOST or HOST:PORT without a scheme, such as k8s.example.org:6443")
}

pub(super) fn decode_proxy(field: &Field) -> Option<Proxy> {
    let is_exception = |text: &str| {
        text.parse::<IpAddr>().is_ok()
            || text.parse::<Cidr>().is_ok()
            || rules::is_domain(text.trim_prefix('.'))
    };
    let exception = |f: &Field| checked_text(f, is_exception, "one domain, address or network, such as .lan");
    let mut keys = field.mapping()?;
    let proxy = Proxy {
        url: keys.required("url", proxy_url).unwrap_or_default(),
        no_proxy: keys.optional_or("no_proxy", Vec::new(), |f| f.list(exception)),
    };
    keys.finish();
    Some(proxy)
}

fn proxy_url(field: &Field) -> Option<String> {
    rules::url(field)?;
    let has_no_path = |url: &str| {
        url.split_once("://")
            .is_some_and(|(_, rest)| rules::is_authority(&rest.trim_end_matches('/').to_lowercase(), true))
    };
    checked_text(field, has_no_path, "a URL without a path, such as http://proxy.lan:3128")
}

pub(super) fn decode_kubeadm(field: &Field) -> Option<Kubeadm> {
    let is_argument = |text: &str| !text.is_empty() && !text.contains(char::is_control);
    let mut keys = field.mapping()?;
    let kubeadm = Kubeadm {
        extra: keys.optional_or("extra", Vec::new(), |f| f.list(local_path)),
        args: keys.optional_or("args", Vec::new(), |f| f.list(|f| checked_text(f, is_argument, "one line"))),
    };
    keys.finish();
    Some(kubeadm)
}

pub(super) fn decode_other_cni(field: &Field) -> Option<OtherCni> {
    let mut keys = field.mapping()?;
    let cni = OtherCni {
        addon: keys.optional("addon", rules::dns_label),
        ports: keys.optional_or("ports", Vec::new(), |f| f.list(port_range)),
    };
    keys.finish();
    Some(cni)
}

pub(super) fn port_range(field: &Field) -> Option<PortRange> {
    let text = field.scalar_text()?;
    let port = text.split_once('/').filter(|(_, protocol)| matches!(*protocol, "tcp" | "udp")).and_then(
        |(ports, protocol)| {
            let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
            let first = first.parse().ok()?;
            let last = last.parse().ok()?;
            if (1..=last).contains(&first) {
                Some(PortRange { first, last, is_udp: protocol == "udp" })
            } else {
                None
            }
        },
    );
    if port.is_none() {
        field.report("expected a port and its protocol, such as 8472/udp or 4240/tcp, or a range such as 6800-7300/tcp");
    }

    port
}

pub(super) fn decode_maintenance(field: &Field) -> Option<Maintenance> {
    let mut keys = field.mapping()?;
    let maintenance = Maintenance {
        max_unavailable: keys.optional("max_unavailable", count_or_percent),
        allow_downtime: keys.optional_or("allow_downtime", false, Field::boolean),
        drain: keys.optional("drain", decode_drain).unwrap_or_default(),
        check: keys.optional("check", decode_turn_check),
    };
    keys.finish();
    Some(maintenance)
}

fn count_or_percent(field: &Field) -> Option<String> {
    let text = field.scalar_text()?;
    let (digits, max) = text.strip_suffix('%').map_or((text.as_str(), u32::MAX), |digits| (digits, 100));
    let is_valid = !digits.starts_with(['0', '+']) && digits.parse::<u32>().is_ok_and(|number| number <= max);
    if !is_valid {
        field.report("expected a number of workers such as 2, or a percentage such as 10%");
    }
    if is_valid { Some(text) } else { None }
}

fn decode_drain(field: &Field) -> Option<Drain> {
    let default = Drain::default();
    let seconds = |f: &Field| f.integer(0..=86400);
    let selector = |f: &Field| checked_text(f, is_label_selector, "a label selector, such as app!=storage");
    let mut keys = field.mapping()?;
    let drain = Drain {
        timeout_s: keys.optional_or("timeout_s", default.timeout_s, |f| f.integer(1..=86400)),
        force: keys.optional_or("force", default.force, Field::boolean),
        delete_emptydir_data: keys.optional_or(
            "delete_emptydir_data",
            default.delete_emptydir_data,
            Field::boolean,
        ),
        pod_selector: keys.optional("pod_selector", selector),
        grace_period_s: keys.optional("grace_period_s", seconds),
        replacement_timeout_s: keys.optional_or(
            "replacement_timeout_s",
            default.replacement_timeout_s,
            seconds,
        ),
    };
    keys.finish();
    Some(drain)
}

/// Returns whether the text has the syntax of a Kubernetes label selector.
fn is_label_selector(text: &str) -> bool {
    let is_word = |word: &str| word.trim().chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    let is_key = |key: &str| !key.trim().is_empty() && is_word(key);
    let is_requirement = |requirement: &str| {
        if let Some((head, values)) = requirement.strip_suffix(')').and_then(|rest| rest.split_once('(')) {
            let words: Vec<&str> = head.split_whitespace().collect();
            return matches!(words[..], [key, "in" | "notin"] if is_key(key))
                && values.split(',').all(is_word);
        }
        match ["!=", "==", "="].into_iter().find_map(|operator| requirement.split_once(operator)) {
            Some((key, value)) => is_key(key) && is_word(value),
            None => is_key(requirement.trim_prefix('!')),
        }
    };

    // A comma separates two requirements, except within a set such as `(a, b)`.
    let mut is_in_set = false;
    let is_separator = |c: char| {
        is_in_set = c == '(' || (is_in_set && c != ')');
        c == ',' && !is_in_set
    };
    text.split(is_separator).map(str::trim).all(is_requirement)
}

fn decode_turn_check(field: &Field) -> Option<TurnCheck> {
    let is_command = |text: &str| !text.trim().is_empty() && !text.contains('\0');
    let mut keys = field.mapping()?;
    let check = TurnCheck {
        command: keys
            .required("command", |f| checked_text(f, is_command, "a shell command line"))
            .unwrap_or_default(),
        timeout_s: keys.optional_or("timeout_s", defaults::check_timeout_s(), |f| f.integer(1..=86400)),
    };
    keys.finish();
    Some(check)
}
