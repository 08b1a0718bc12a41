//! Decodes endpoints, logins, monitoring, logging, add-ons and image updates.

use yaml::{Field, Value};

use crate::alerting::{AREAS, Heartbeat, Route, WebhookFormat, WorkingHours};
use crate::model::{Endpoints, Zabbix};
use crate::services::{
    Addon, ImageUpdates, LOGIN_NAMES, Logging, Login, Logins, Mail, Monitoring, Notify, WatchedImage,
};
use crate::{defaults, monitor, rules};

/// Helm's limit for the name of a release.
const MAX_ADDON_NAME_BYTES: usize = 53;

pub(super) fn decode_endpoints(field: &Field) -> Option<Endpoints> {
    let mut keys = field.mapping()?;
    let endpoints = Endpoints {
        zabbix: keys.optional("zabbix", decode_zabbix),
        registries: keys.optional_or("registries", Vec::new(), |f| f.list(|f| rules::authority(f, true))),
        elasticsearch: keys.optional_or("elasticsearch", Vec::new(), |f| f.list(rules::url)),
        kafka: keys.optional_or("kafka", Vec::new(), |f| f.list(|f| rules::authority(f, false))),
        kibana: keys.optional("kibana", rules::url),
        airflow: keys.optional("airflow", rules::url),
        nifi: keys.optional("nifi", rules::url),
        gitlab: keys.optional("gitlab", rules::url),
        jenkins: keys.optional("jenkins", rules::url),
        sonarqube: keys.optional("sonarqube", rules::url),
        argocd: keys.optional("argocd", rules::url),
        charts: keys.optional("charts", rules::url),
    };
    keys.finish();
    Some(endpoints)
}

fn decode_zabbix(field: &Field) -> Option<Zabbix> {
    let mut keys = field.mapping()?;
    let zabbix = Zabbix {
        server: keys.required("server", |f| rules::authority(f, false)).unwrap_or_default(),
        api: keys.optional("api", rules::url),
    };
    keys.finish();
    Some(zabbix)
}

pub(super) fn decode_logins(field: &Field) -> Option<Logins> {
    let mut keys = field.mapping()?;
    let mut logins = Logins::new();
    for name in LOGIN_NAMES {
        let login = if name == "kafka" {
            super::decode_protection(&mut keys, name, None, decode_login)
        } else {
            keys.optional(name, decode_login)
        };
        logins.extend(login.map(|login| (name.to_owned(), login)));
    }

    keys.finish();
    Some(logins)
}

pub(super) fn decode_node_logins(field: &Field) -> Option<Logins> {
    let mut logins = Logins::new();
    for (host, value) in field.entries()? {
        let Some(login) = decode_login(&value) else { continue };
        if login.password.is_none() || login.ca_file.is_some() {
            value.report("expected only the access key as user, and the secret key as password");
        }
        logins.insert(host.to_owned(), login);
    }
    Some(logins)
}

pub(super) fn decode_registries(field: &Field) -> Option<Logins> {
    let mut registries = Logins::new();
    for (registry, value) in field.entries()? {
        if !rules::is_authority(registry, true) {
            value.report("a registry is HOST or HOST:PORT, such as registry.lan:5000");
        } else if let Some(login) = decode_login(&value) {
            if login.token.is_some() && login.user.is_none() {
                value.report("a registry's token needs a user");
            }
            registries.insert(registry.to_owned(), login);
        }
    }

    Some(registries)
}

/// Validates the path of a CA file. It must be absolute, except for the path in the operator's directory that the role
/// `monitor` implies, which a printed document contains.
fn ca_path(field: &Field) -> Option<String> {
    if field.text()?.starts_with(monitor::OPERATOR_DIR) { rules::key_file(field) } else { rules::path(field) }
}

fn decode_login(field: &Field) -> Option<Login> {
    let mut keys = field.mapping()?;
    let login = Login {
        user: keys.optional("user", line),
        password: keys.optional("password", rules::secret_reference),
        token: keys.optional("token", rules::secret_reference),
        ca_file: keys.optional("ca_file", ca_path),
    };

    keys.finish();
    // An invalid value has been reported, and still counts as given.
    let given = field.value().to_json();
    let [has_user, has_password, has_token] = ["user", "password", "token"].map(|key| !given[key].is_null());
    if has_password && has_token {
        field.report("use only one of password and token");
    } else if has_password && !has_user {
        field.report("a password needs a user");
    } else if has_user && !has_password && !has_token {
        field.report("a user needs a password");
    }

    Some(login)
}

pub(super) fn decode_monitoring(field: &Field, has_monitor: bool) -> Option<Monitoring> {
    let mut keys = field.mapping()?;
    let psk = if has_monitor {
        keys.optional("psk", rules::secret_reference)
    } else {
        keys.required("psk", rules::secret_reference)
    };
    let monitoring = Monitoring {
        psk: psk.unwrap_or_default(),
        templates: keys.optional_or("templates", defaults::zabbix_templates(), |f| f.list(line)),
        bmc_poller: keys.optional("bmc_poller", rules::dns_label),
        limits: keys.optional("limits", line),
        urls: keys.optional_or("urls", Vec::new(), |f| f.list(rules::url)),
        ca_file: keys.optional("ca_file", rules::path),
        notify: keys.optional("notify", decode_notify),
    };
    keys.finish();
    Some(monitoring)
}

fn decode_notify(field: &Field) -> Option<Notify> {
    let mut keys = field.mapping()?;
    let notify = Notify {
        mail: keys.optional("mail", decode_mail),
        webhook: keys.optional("webhook", rules::secret_reference),
        webhook_format: keys.optional("webhook_format", decode_webhook_format),
        routing_key: keys.optional("routing_key", rules::secret_reference),
        routes: keys.optional_or("routes", Vec::new(), |f| f.list(decode_route)),
        working_hours: keys.optional("working_hours", |f| {
            checked_text(
                f,
                |text| WorkingHours::parse(text).is_some(),
                "days and hours such as mon-fri 08:00-18:00 Europe/Berlin",
            )
        }),
        repeat: keys.optional("repeat", |f| {
            // These are Zabbix's limits for a step of an escalation.
            let is_valid = |text: &str| {
                values::parse_duration(text).is_some_and(|time| (60..=604_800).contains(&time.as_secs()))
            };
            checked_text(f, is_valid, "a duration from 1m to 7d")
        }),
        heartbeat: keys.optional("heartbeat", |f| {
            let mut keys = f.mapping()?;
            let heartbeat = Heartbeat { webhook: keys.optional("webhook", rules::secret_reference) };
            keys.finish();
            Some(heartbeat)
        }),
    };

    keys.finish();
    check_webhook(field, notify.webhook_format);
    for (index, route) in notify.routes.iter().enumerate() {
        if notify.routes[..index].iter().any(|other| other.name == route.name) {
            field.report(format!("two routes are named {}", route.name));
        } else if !route.to.is_empty() && field.value().to_json()["mail"].is_null() {
            field.report(format!("the route {} sends mail, which needs the key mail", route.name));
        }
    }

    if ["mail", "webhook"].iter().all(|key| field.value().to_json()[key].is_null()) {
        field.report("expected mail, webhook or both");
    }
    Some(notify)
}

fn decode_webhook_format(field: &Field) -> Option<WebhookFormat> {
    use WebhookFormat::{Alertmanager, Pagerduty, Slack, Teams};
    field.one_of(&[
        ("slack", Slack),
        ("teams", Teams),
        ("pagerduty", Pagerduty),
        ("alertmanager", Alertmanager),
    ])
}

fn check_webhook(field: &Field, format: Option<WebhookFormat>) {
    let has = |key: &str| !field.value().to_json()[key].is_null();
    if format.is_some() && !has("webhook") {
        field.report("webhook_format needs webhook");
    } else if has("routing_key") != (format == Some(WebhookFormat::Pagerduty)) {
        field.report("give both webhook_format: pagerduty and routing_key, or neither");
    }
}

fn decode_route(field: &Field) -> Option<Route> {
    let mut keys = field.mapping()?;
    let route = Route {
        name: keys.required("name", rules::dns_label).unwrap_or_default(),
        namespaces: keys.optional_or("namespaces", Vec::new(), |f| f.list(rules::dns_label)),
        areas: keys.optional_or("areas", Vec::new(), |f| f.list(|f| word(f, &AREAS))),
        level: keys.optional("level", |f| word(f, &["critical", "warning"])),
        to: keys.optional_or("to", Vec::new(), |f| f.list(mail_address)),
        webhook: keys.optional("webhook", rules::secret_reference),
        webhook_format: keys.optional("webhook_format", decode_webhook_format),
        routing_key: keys.optional("routing_key", rules::secret_reference),
    };

    keys.finish();
    check_webhook(field, route.webhook_format);
    if route.to.is_empty() && route.webhook.is_none() {
        field.report("expected to, webhook or both");
    }
    Some(route)
}

fn decode_mail(field: &Field) -> Option<Mail> {
    let mut keys = field.mapping()?;
    let recipients = |f: &Field| {
        if matches!(f.value(), Value::List(items) if items.is_empty()) {
            f.report("at least one address is required");
        }
        f.list(mail_address)
    };

    let server = keys.optional("server", |f| rules::authority(f, false));
    let security =
        keys.optional_or("security", defaults::mail_security(), |f| word(f, &["starttls", "tls", "none"]));
    let from = keys.optional("from", mail_address);
    let to = keys.required("to", recipients).unwrap_or_default();
    keys.finish();

    let mut mail = Mail { server, security, from: String::new(), to };
    mail.from = from.unwrap_or_else(|| format!("zabbix@{}", mail.domain()));
    Some(mail)
}

/// Zabbix refuses a domain without a dot.
fn mail_address(field: &Field) -> Option<String> {
    let is_address = |text: &str| {
        text.chars().all(|c| c.is_ascii_graphic() && !"<>,;\"".contains(c))
            && text.split_once('@').is_some_and(|(name, domain)| !name.is_empty() && domain.contains('.'))
    };
    checked_text(field, is_address, "one address, such as oncall@shop.lan")
}

pub(super) fn decode_logging(field: &Field, has_audit_log: bool) -> Option<Logging> {
    let mut keys = field.mapping()?;
    let logging = Logging {
        kind: keys
            .optional_or("kind", defaults::log_server_kind(), |f| word(f, &["elasticsearch", "opensearch"])),
        keep: keys.optional("keep", duration),
        replicas: keys.optional_or("replicas", defaults::log_replicas(), |f| f.integer(0..=10)),
        shipper: keys.optional("shipper", decode_login),
        image: keys.optional("image", rules::config_token),
        max_spool_bytes: keys.optional("max_spool_bytes", size),
        exclude_annotated: keys.optional_or(
            "exclude_annotated",
            defaults::exclude_annotated(),
            Field::boolean,
        ),
        masks: keys.optional_or("masks", Vec::new(), |f| f.list(line)),
        audit: keys.optional_or("audit", has_audit_log && defaults::ships_audit_log(), Field::boolean),
        dashboards: keys.optional("dashboards", line),
    };
    keys.finish();
    Some(logging)
}

/// Decodes an add-on. Returns an empty one if the field is not a mapping, so that later ones keep their
/// indices.
pub(super) fn decode_addon(field: &Field) -> Addon {
    if field.value().to_json().is_string() {
        field.report_with_hint("expected a mapping", "write an add-on's name as {name: NAME}");
        return Addon::default();
    }

    let Some(mut keys) = field.mapping() else { return Addon::default() };
    let addon = Addon {
        name: keys.required("name", addon_name).unwrap_or_default(),
        namespace: keys.optional("namespace", rules::dns_label),
        manifest: keys.optional("manifest", line),
        chart: keys.optional("chart", line),
        repo: keys.optional("repo", chart_repository),
        version: keys.optional("version", exact_version),
        sha256: keys.optional("sha256", sha256),
        values: keys.optional_or("values", serde_json::Map::new(), chart_values),
        secret_values: keys.optional_or("secret_values", serde_json::Map::new(), chart_values),
        privileged: keys.optional_or("privileged", false, Field::boolean),
        timeout_s: keys.optional_or("timeout_s", defaults::addon_timeout_s(), |f| f.integer(1..=86400)),
        remove: keys.optional_or("remove", false, Field::boolean),
        is_built_in: false,
    };
    keys.finish();
    addon
}

fn addon_name(field: &Field) -> Option<String> {
    let name = rules::dns_label(field)?;
    if name.len() > MAX_ADDON_NAME_BYTES {
        field.report(format!("an add-on's name has at most {MAX_ADDON_NAME_BYTES} characters"));
    } else if name == "image-updates" {
        field.report("this name is reserved for the section image_updates");
    }
    Some(name)
}

fn chart_repository(field: &Field) -> Option<String> {
    if field.text()?.starts_with("oci://") { line(field) } else { rules::url(field) }
}

fn chart_values(field: &Field) -> Option<serde_json::Map<String, serde_json::Value>> {
    field.entries()?;
    field.value().to_json().as_object().cloned()
}

pub(super) fn decode_image_updates(field: &Field) -> Option<ImageUpdates> {
    let mut keys = field.mapping()?;
    let watched_images = |f: &Field| {
        if matches!(f.value(), Value::List(items) if items.is_empty()) {
            f.report("at least one image is required");
        }
        f.list(decode_watched_image)
    };
    let updates = ImageUpdates {
        image: keys.required("image", rules::config_token).unwrap_or_default(),
        branch: keys.optional_or("branch", defaults::charts_branch(), line),
        schedule: keys.optional_or("schedule", defaults::update_schedule(), cron_schedule),
        images: keys.required("images", watched_images).unwrap_or_default(),
    };
    keys.finish();
    Some(updates)
}

fn decode_watched_image(field: &Field) -> Option<WatchedImage> {
    let mut keys = field.mapping()?;
    let image = WatchedImage {
        name: keys.required("name", untagged_image).unwrap_or_default(),
        file: keys.required("file", line).unwrap_or_default(),
        chart: keys.optional("chart", line),
        strategy: keys
            .optional("strategy", |f| word(f, &["semver", "newest", "numeric", "lexical", "digest"])),
        constraint: keys.optional("constraint", line),
        allow: keys.optional("allow", line),
        ignore: keys.optional("ignore", |f| f.list(line)),
        extract: keys.optional("extract", line),
        prereleases: keys.optional("prereleases", Field::boolean),
        any_series: keys.optional("any_series", Field::boolean),
        min_age: keys.optional("min_age", |f| {
            checked_text(f, |text| values::parse_duration(text).is_some(), "a duration, such as 3d")
        }),
        require_platform: keys.optional("require_platform", line),
        max_inspect: keys.optional("max_inspect", |f| f.integer(1..=1_000_000)),
        public_key: keys.optional("public_key", rules::path),
    };
    keys.finish();
    Some(image)
}

/// Returns the text if it is valid, and otherwise reports what was expected.
pub(super) fn checked_text(field: &Field, is_valid: impl Fn(&str) -> bool, expected: &str) -> Option<String> {
    let text = field.text()?;
    let is_valid = is_valid(&text);
    if !is_valid {
        field.report(format!("expected {expected}"));
    }
    if is_valid { Some(text) } else { None }
}

/// Validates text that becomes an argument of a command.
fn line(field: &Field) -> Option<String> {
    let is_line = |text: &str| !text.is_empty() && !text.starts_with('-') && !text.contains(char::is_control);
    checked_text(field, is_line, "one line of text that does not start with a dash")
}

fn word(field: &Field, choices: &[&str]) -> Option<String> {
    field.one_of(&choices.iter().map(|choice| (*choice, (*choice).to_owned())).collect::<Vec<_>>())
}

pub(super) fn duration(field: &Field) -> Option<String> {
    checked_text(field, |text| values::parse_duration(text).is_some(), "a duration such as 30d")
}

fn size(field: &Field) -> Option<String> {
    let is_size = |text: &str| text.parse::<values::units::Size>().is_ok_and(|size| size.bytes >= 1 << 20);
    checked_text(field, is_size, "a size of at least 1MiB, such as 8GiB").map(|text| text.replace(' ', ""))
}

fn sha256(field: &Field) -> Option<String> {
    let is_checksum = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    checked_text(field, is_checksum, "64 hexadecimal digits, as sha256sum prints them")
        .map(|checksum| checksum.to_ascii_lowercase())
}

/// Validates a semantic version. Helm would take anything shorter as a range.
fn exact_version(field: &Field) -> Option<String> {
    let is_exact = |text: &str| {
        let numbers = text.trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
        numbers.split('.').map(|number| number.parse::<u64>().is_ok()).eq([true; 3])
            && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-+".contains(c))
    };
    checked_text(field, is_exact, "an exact version such as \"7.8.2\", not a range")
}

fn cron_schedule(field: &Field) -> Option<String> {
    let is_schedule = |text: &str| text.starts_with('@') || text.split_whitespace().count() == 5;
    checked_text(field, is_schedule, "the five fields of a crontab line, such as \"*/5 * * * *\"")
}

fn untagged_image(field: &Field) -> Option<String> {
    let is_name = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:".contains(c))
            && text.rsplit('/').next().is_some_and(|name| !name.contains(':'))
    };
    checked_text(field, is_name, "an image without a tag, such as registry.lan/shop/api")
}
