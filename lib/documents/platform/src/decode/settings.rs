//! Decodes flags, audit, OIDC, encryption and backups.

use std::collections::BTreeMap;
use std::net::IpAddr;

use yaml::{Field, Value};

use super::services::{checked_text, duration};
use crate::settings::{
    ApiServer, Audit, AuditLevel, Backup, CertificateRenewal, Component, Encryption, EncryptionProvider,
    Flags, Offsite, Oidc, PodSecurity,
};
use crate::{defaults, rules};

/// The values that `--oidc-signing-algs` accepts.
const SIGNING_ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512"];

/// Directories that the API server's pod cannot get as the writable mount of its audit log: they would hide
/// its own files or collide with kubeadm's mounts.
const SYSTEM_DIRECTORIES: [&str; 7] = ["etc", "usr", "bin", "lib", "proc", "sys", "dev"];

pub(super) fn decode_api_server(field: &Field) -> Option<ApiServer> {
    let mut keys = field.mapping()?;
    let api_server = ApiServer {
        extra_names: keys.optional_or("extra_names", Vec::new(), |f| f.list(certificate_name)),
        flags: keys.optional_or("flags", Flags::new(), decode_flags),
        files: keys.optional_or("files", BTreeMap::new(), decode_files),
    };
    keys.finish();
    Some(api_server)
}

fn decode_files(field: &Field) -> Option<BTreeMap<String, String>> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut files = BTreeMap::new();
    for (name, value) in field.entries()? {
        if !(1..=100).contains(&name.len()) || name.starts_with('.') || !name.chars().all(is_allowed) {
            value.report("expected a file name without a directory, such as admission.yaml");
        } else if let Value::Text(text) = value.value()
            && !text.is_empty()
        {
            files.insert(name.to_owned(), text.clone());
        } else {
            let hint = format!("write `{name}: |` and below it the indented lines of the file");
            value.report_with_hint("expected the file's text", hint);
        }
    }

    Some(files)
}

pub(super) fn decode_pod_security(field: &Field) -> Option<PodSecurity> {
    field.one_of(&[PodSecurity::Baseline, PodSecurity::Restricted].map(|level| (level.name(), level)))
}

pub(super) fn decode_component(field: &Field) -> Option<Component> {
    let mut keys = field.mapping()?;
    let component = Component { flags: keys.optional_or("flags", Flags::new(), decode_flags) };
    keys.finish();
    Some(component)
}

/// Validates a subject alternative name as kubeadm does: an IP address, or a DNS name with an optional
/// wildcard.
fn certificate_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_valid = name.parse::<IpAddr>().is_ok() || rules::is_domain(name.trim_prefix("*."));
    if !is_valid {
        field.report("expected an IP address or a DNS name in lower case, without scheme and port");
    }
    if is_valid { Some(name) } else { None }
}

fn decode_flags(field: &Field) -> Option<Flags> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut flags = Flags::new();
    for (name, value) in field.entries()? {
        let bare_name = name.trim_start_matches('-');
        if bare_name.is_empty() || !bare_name.chars().all(is_allowed) {
            value.report("a flag's name consists of letters, digits and `-`, such as event-ttl");
        } else if bare_name != name {
            value.report_with_hint("a flag's name has no leading dashes here", format!("write {bare_name}"));
        } else if let Some(text) = scalar_line(&value) {
            flags.insert(name.to_owned(), text);
        }
    }

    Some(flags)
}

/// Reads one line of text. A number or boolean is taken as it is written.
pub(super) fn scalar_line(field: &Field) -> Option<String> {
    let text = match field.value() {
        Value::Number(number) => number.clone(),
        Value::Boolean(boolean) => boolean.to_string(),
        _ => field.text()?,
    };
    let is_valid = !text.chars().any(char::is_control);
    if !is_valid {
        field.report("expected one line without control characters");
    }
    if is_valid { Some(text) } else { None }
}

fn nonempty_line(field: &Field) -> Option<String> {
    let text = field.text()?;
    let is_valid = !text.is_empty() && !text.chars().any(char::is_control);
    if !is_valid {
        field.report("expected one line that is not empty");
    }
    if is_valid { Some(text) } else { None }
}

/// Validates the prefix of image names: a registry with an optional path.
pub(super) fn image_repository(field: &Field) -> Option<String> {
    let repository = field.text()?;
    let mut segments = repository.split('/');
    let is_path_segment = |segment: &str| {
        let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        segment.starts_with(is_alphanumeric)
            && segment.ends_with(is_alphanumeric)
            && segment.chars().all(|c| is_alphanumeric(c) || matches!(c, '.' | '_' | '-'))
    };

    let is_valid = segments
        .next()
        .is_some_and(|host| rules::is_authority(&host.to_ascii_lowercase(), true) || is_path_segment(host))
        && segments.all(is_path_segment);
    if !is_valid {
        field.report(
            "expected a registry and an optional path, such as registry.lan:5000/k8s, without scheme, tag and \
             final slash",
        );
    }

    if is_valid { Some(repository) } else { None }
}

pub(super) fn decode_audit(field: &Field) -> Option<Audit> {
    let mut keys = field.mapping()?;
    let levels = [
        ("metadata", AuditLevel::Metadata),
        ("request", AuditLevel::Request),
        ("request-response", AuditLevel::RequestResponse),
    ];

    let policy = keys.optional("policy", decode_audit_policy);
    let level = keys.optional("level", |f| {
        if policy.is_some() {
            f.report("the level selects a built-in policy: give either `level` or `policy`");
        }
        f.one_of(&levels)
    });
    let audit = Audit {
        level: if policy.is_none() { Some(level.unwrap_or_default()) } else { None },
        policy,
        log_path: keys.optional_or("log_path", defaults::audit_log_path(), audit_log_path),
        max_age_days: keys
            .optional_or("max_age_days", defaults::audit_max_age_days(), |f| f.integer(0..=36500)),
        max_backups: keys
            .optional_or("max_backups", defaults::audit_max_backups(), |f| f.integer(0..=100_000)),
        max_size_mb: keys
            .optional_or("max_size_mb", defaults::audit_max_size_mb(), |f| f.integer(1..=100_000)),
    };
    keys.finish();
    Some(audit)
}

fn audit_log_path(field: &Field) -> Option<String> {
    if matches!(field.value(), Value::Text(text) if text == "-") {
        return Some("-".to_owned());
    }

    let path = rules::path(field)?;
    let segments: Vec<&str> = path.split('/').skip(1).collect();
    let is_valid = segments.len() >= 2
        && !SYSTEM_DIRECTORIES.contains(&segments[0])
        && segments.iter().all(|segment| !matches!(*segment, "" | "." | ".."));
    if !is_valid {
        field.report_with_hint(
            "expected a file in a directory that the API server's pod can mount for writing",
            format!("use a path such as {}", defaults::audit_log_path()),
        );
    }

    if is_valid { Some(path) } else { None }
}

/// Validates an audit policy. The API server ignores unknown keys, so that a misspelt condition would widen
/// its rule, and it does not start with the other faults.
fn decode_audit_policy(field: &Field) -> Option<serde_json::Map<String, serde_json::Value>> {
    let mut keys = field.mapping()?;
    keys.optional("apiVersion", |f| f.one_of(&[("audit.k8s.io/v1", ())]));
    keys.optional("kind", |f| f.one_of(&[("Policy", ())]));
    keys.optional("metadata", |f| f.entries().map(drop));
    keys.optional("omitStages", check_audit_stages);
    keys.optional("omitManagedFields", Field::boolean);
    keys.required("rules", |f| {
        if matches!(f.value(), Value::List(rules) if rules.is_empty()) {
            f.report("at least one rule is required");
        }
        f.list(check_audit_rule)
    });
    keys.finish();
    field.value().to_json().as_object().cloned()
}

fn check_audit_stages(field: &Field) -> Option<Vec<()>> {
    let stages = ["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"];
    field.list(|f| f.one_of(&stages.map(|stage| (stage, ()))))
}

fn check_audit_rule(field: &Field) -> Option<()> {
    let texts = |f: &Field| f.list(Field::text);
    let levels = ["None", "Metadata", "Request", "RequestResponse"];
    let mut keys = field.mapping()?;
    keys.required("level", |f| f.one_of(&levels.map(|level| (level, ()))));
    for key in ["users", "userGroups", "verbs"] {
        keys.optional(key, texts);
    }

    keys.optional("omitStages", check_audit_stages);
    keys.optional("omitManagedFields", Field::boolean);
    let namespaces = keys.optional_or("namespaces", Vec::new(), texts);
    let resources = keys.optional_or("resources", Vec::new(), |f| f.list(check_audit_resources));
    let urls = keys.optional_or("nonResourceURLs", Vec::new(), |f| f.list(check_audit_url));
    let selects_resources = !namespaces.is_empty() || !resources.is_empty();
    if selects_resources && !urls.is_empty() {
        field.report("a rule has either nonResourceURLs, or resources and namespaces");
    }

    keys.finish();
    Some(())
}

fn check_audit_resources(field: &Field) -> Option<()> {
    let texts = |f: &Field| f.list(Field::text);
    let mut keys = field.mapping()?;
    keys.optional("group", |f| {
        let group = f.text()?;
        if !matches!(group.as_str(), "" | "*") && !rules::is_domain(&group) {
            f.report("expected an API group without a version, such as apps, or \"\" for the core group");
        }
        Some(())
    });

    let resources = keys.optional_or("resources", Vec::new(), texts);
    if !keys.optional_or("resourceNames", Vec::new(), texts).is_empty() && resources.is_empty() {
        field.report("resourceNames needs at least one entry in resources");
    }

    keys.finish();
    Some(())
}

fn check_audit_url(field: &Field) -> Option<()> {
    let url = field.text()?;
    let prefix = url.trim_suffix('*');
    if url != "*" && (!prefix.starts_with('/') || prefix.contains('*')) {
        field.report("expected a path that begins with /, with * only at its end");
    }
    Some(())
}

pub(super) fn decode_oidc(field: &Field) -> Option<Oidc> {
    let algorithms = SIGNING_ALGORITHMS.map(|name| (name, name.to_owned()));
    let mut keys = field.mapping()?;
    let mut oidc = Oidc {
        issuer_url: keys.required("issuer_url", issuer_url).unwrap_or_default(),
        client_id: keys.required("client_id", nonempty_line).unwrap_or_default(),
        ca: keys.optional("ca", pem_certificates),
        username_claim: keys.optional("username_claim", nonempty_line),
        username_prefix: keys.optional("username_prefix", nonempty_line),
        groups_claim: keys.optional("groups_claim", nonempty_line),
        groups_prefix: keys.optional("groups_prefix", nonempty_line),
        required_claims: keys.optional_or("required_claims", BTreeMap::new(), decode_required_claims),
        signing_algorithms: keys
            .optional_or("signing_algorithms", Vec::new(), |f| f.list(|f| f.one_of(&algorithms))),
    };

    keys.finish();

    // Without a prefix, a group named system:masters at the provider would administer the cluster.
    if oidc.groups_claim.is_some() {
        oidc.groups_prefix.get_or_insert_with(defaults::groups_prefix);
    }
    Some(oidc)
}

fn issuer_url(field: &Field) -> Option<String> {
    let url = rules::url(field)?;
    if !url.starts_with("https://") || url.contains('?') {
        field.report("the API server accepts only an https URL without a query as the issuer");
    } else if let Some(issuer) = url.strip_suffix("/.well-known/openid-configuration") {
        field.report_with_hint("expected the issuer, not its discovery document", format!("write {issuer}"));
    } else {
        return Some(url);
    }
    None
}

/// Validates the framing of PEM certificates. Any other block is refused, since it may be a private key.
fn pem_certificates(field: &Field) -> Option<String> {
    let pem = field.text()?;
    let markers: Vec<&str> = pem.lines().map(str::trim_end).filter(|line| line.contains("-----")).collect();
    let is_valid = !markers.is_empty()
        && markers.chunks(2).all(|pair| pair == ["-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"]);
    if !is_valid {
        field.report_with_hint(
            "expected certificates as PEM text, and no private key",
            "write `ca: |` and below it the indented lines of the CA's file",
        );
    }

    if is_valid { Some(pem) } else { None }
}

fn decode_required_claims(field: &Field) -> Option<BTreeMap<String, String>> {
    let mut claims = BTreeMap::new();
    for (name, value) in field.entries()? {
        if name.is_empty() || name.contains(|c: char| c == '=' || c.is_control()) {
            value.report("a claim's name is one line without `=`");
        } else if let Some(text) = nonempty_line(&value) {
            claims.insert(name.to_owned(), text);
        }
    }
    Some(claims)
}

pub(super) fn decode_encryption(field: &Field) -> Option<Encryption> {
    let providers = EncryptionProvider::ALL.map(|provider| (provider.name(), provider));
    let mut keys = field.mapping()?;
    let encryption = Encryption {
        provider: keys.optional_or("provider", EncryptionProvider::default(), |f| f.one_of(&providers)),
        key_generation: keys
            .optional_or("key_generation", defaults::key_generation(), |f| f.integer(1..=1_000_000_000)),
    };
    keys.finish();
    Some(encryption)
}

pub(super) fn decode_backup(field: &Field) -> Option<Backup> {
    let mut keys = field.mapping()?;
    let backup = Backup {
        dir: keys.optional_or("dir", defaults::backup_dir(), rules::path),
        keep: keys.optional_or("keep", defaults::backup_keep(), |f| f.integer(1..=10000)),
        schedule: keys.optional_or("schedule", defaults::backup_schedule(), calendar_event),
        offsite: super::decode_protection(&mut keys, "offsite", None, decode_offsite),
    };

    keys.finish();
    if backup.offsite.is_some() && backup.schedule == "off" {
        field.report("offsite copies the backups of the timer, whose schedule is off");
    }
    Some(backup)
}

fn decode_offsite(field: &Field) -> Option<Offsite> {
    let mut keys = field.mapping()?;
    let url = |f: &Field| {
        let is_bucket = |text: &str| text.strip_prefix("s3://").is_some_and(|rest| !rest.is_empty());
        if f.text()?.starts_with('/') {
            rules::path(f)
        } else {
            checked_text(f, is_bucket, "s3://BUCKET/PREFIX or an absolute path")
        }
    };

    let offsite = Offsite {
        url: keys.required("url", url).unwrap_or_default(),
        endpoint: keys.optional("endpoint", rules::url),
        region: keys.optional_or("region", defaults::offsite_region(), rules::config_token),
        recipients_file: keys.required("recipients_file", rules::path).unwrap_or_default(),
        node_logins: keys.optional_or(
            "node_logins",
            crate::Logins::new(),
            super::services::decode_node_logins,
        ),
        keep: keys.optional_or("keep", defaults::offsite_keep(), |f| f.integer(1..=10000)),
    };

    keys.finish();
    if offsite.endpoint.is_some() && offsite.url.starts_with('/') {
        field.report("endpoint is for a url that starts with s3://");
    }
    if !offsite.node_logins.is_empty() && offsite.url.starts_with('/') {
        field.report("node_logins is for a url that starts with s3://");
    }
    Some(offsite)
}

pub(super) fn decode_certificate_renewal(field: &Field) -> Option<CertificateRenewal> {
    let mut keys = field.mapping()?;
    let renewal = CertificateRenewal {
        within: keys.optional_or("within", defaults::renewal_period(), duration),
        schedule: keys.optional_or("schedule", defaults::renewal_schedule(), calendar_event),
    };
    keys.finish();
    if renewal.schedule == "off" {
        field.report("to switch the renewal off, write `certificate_renewal: off`");
    }
    Some(renewal)
}

/// Validates the characters of a systemd calendar event, and recognises a crontab line.
fn calendar_event(field: &Field) -> Option<String> {
    let event = field.text()?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || " *-:,./~+_".contains(c);
    // A calendar event has at most a weekday, a date, a time and a time zone.
    let is_valid = (1..=4).contains(&event.split_whitespace().count()) && event.chars().all(is_allowed);
    if !is_valid {
        field
            .report("expected a calendar event of systemd.time(7), such as daily or \"*-*-* 02:30\", or off");
    }
    if is_valid { Some(event) } else { None }
}
