//! The fields of the objects that `monitoring.notify` stands for. Numbers are text, as Zabbix returns them.

use cli::{Error, Result};
use platform::alerting::{Labels, Route, WebhookFields, WebhookFormat};
use platform::{Login, Mail};
use serde_json::{Value, json};
use zabbix::Api;

use super::read_secret;

pub(super) const ENABLED: &str = "0";
// The `type` of a media type.
const EMAIL_TYPE: &str = "0";
const WEBHOOK_TYPE: &str = "4";
/// A bit for each of the six severities.
const ALL_SEVERITIES: &str = "63";
// The `gui_access` and the `permission` of a user group.
const INTERNAL_LOGIN: &str = "1";
const NO_LOGIN: &str = "3";
const READ_ONLY: &str = "2";

const WEBHOOK_SCRIPT: &str =
    "var message = JSON.parse(value), url = message.url, request = new HttpRequest();
delete message.url;
message.text = message.subject + '\\n' + message.body;
request.addHeader('Content-Type: application/json');
request.post(url, JSON.stringify(message));
if (request.getStatus() < 200 || request.getStatus() > 299) throw 'status ' + request.getStatus();
return 'OK';";

/// Posts one of the two `BODIES` that [`webhook_type`] defines before it: for an open problem, or for a resolved one.
/// A text in the body that starts with `$` is replaced with the field of that name. The start time is computed from
/// the problem's age, such as `1h 2m 3s`, since Zabbix gives a time only in a zone that it does not name.
const FORMAT_SCRIPT: &str = "var fields = JSON.parse(value), request = new HttpRequest(), isOver = fields.status === 'RESOLVED';
fields.id = fields.host + '/' + fields.id;
fields.level = fields.severity >= 4 ? 'critical' : 'warning';
fields.escaped_text = (fields.subject + '\\n' + fields.body).replace(/&/g, '&amp;').replace(/</g, '&lt;').replace(/>/g, '&gt;');
var SECONDS = {s: 1, m: 60, h: 3600, d: 86400, M: 30 * 86400, y: 365 * 86400}, age = 0;
(fields.age || '').replace(/(\\d+)([smhdMy])/g, function (part, count, unit) { age += count * SECONDS[unit]; });
fields.starts_at = new Date(Date.now() - age * 1000).toISOString();
JSON.parse(fields.tags || '[]').forEach(function (tag) { fields['tag_' + tag.tag] = tag.value || undefined; });
fields.ends_at = new Date(Date.now() + (isOver ? 0 : 365 * 86400000)).toISOString();
request.addHeader('Content-Type: application/json');
request.post(fields.url, JSON.stringify(BODIES[isOver ? 1 : 0], function (name, text) {
  return typeof text === 'string' && text[0] === '$' ? fields[text.slice(1)] : text;
}));
if (request.getStatus() < 200 || request.getStatus() > 299) throw 'status ' + request.getStatus();
return 'OK';";
const PLACEHOLDERS: WebhookFields = WebhookFields {
    subject: "$subject",
    body: "$body",
    escaped_text: "$escaped_text",
    id: "$id",
    host: "$host",
    level: "$level",
    labels: Labels {
        cluster: "$cluster",
        area: "$tag_area",
        check: "$tag_check",
        namespace: "$tag_namespace",
        object: "$tag_object",
    },
    starts_at: "$starts_at",
    ends_at: "$ends_at",
    routing_key: "$routing_key",
};
/// Requests the heartbeat's URL, if there is one. A failure is only logged: it shows that the outside service is
/// down, and not that Zabbix is.
const HEARTBEAT_SCRIPT: &str = "var url = JSON.parse(value).url;
try { if (url) new HttpRequest().get(url); } catch (error) { Zabbix.log(3, 'the heartbeat has not reached its URL'); }
return 'OK';";

fn flag(is_set: bool) -> Value {
    u8::from(is_set).to_string().into()
}

/// Returns the fields of any media type. A message is retried for an hour and a half.
fn media_type(kind: &str) -> Value {
    let since = "{HOST.NAME}, {EVENT.SEVERITY}, since {EVENT.DATE} {EVENT.TIME}";
    json!({"type": kind, "status": ENABLED, "maxattempts": "100", "attempt_interval": "1m", "message_templates": [
        {"eventsource": "0", "recovery": "0", "subject": "Problem: {EVENT.NAME} [{HOST.NAME}]",
         "message": format!("{{ITEM.VALUE}}\n{{TRIGGER.DESCRIPTION}}\n{since}")},
        {"eventsource": "0", "recovery": "1", "subject": "Resolved: {EVENT.NAME} [{HOST.NAME}]",
         "message": format!("It has ended after {{EVENT.DURATION}}.\n\n{since}\n{{EVENT.UPDATE.HISTORY}}")},
    ]})
}

pub(super) fn mail_type(mail: &Mail, login: Option<&Login>, api: &Api) -> Result<Value> {
    let server = super::mail_server::find(mail)?;
    // Zabbix numbers the modes in this order.
    let security =
        ["none", "starttls", "tls"].iter().position(|name| *name == mail.security).unwrap_or_default();
    let credentials = login.and_then(|login| login.user.as_deref().zip(login.password.as_deref()));

    let mut fields = media_type(EMAIL_TYPE);
    fields["smtp_server"] = server.host.into();
    fields["smtp_port"] = server.port.to_string().into();
    fields["smtp_helo"] = mail.from.rsplit('@').next().into();
    fields["smtp_email"] = mail.from.as_str().into();
    fields["smtp_security"] = security.to_string().into();
    fields["smtp_verify_peer"] = flag(security > 0);
    fields["smtp_verify_host"] = flag(security > 0);
    fields["smtp_authentication"] = flag(credentials.is_some());

    // Plain text, since a pod's message is no HTML.
    let format_field = if api.version() < (7, 0) { "content_type" } else { "message_format" };
    fields[format_field] = "0".into();

    if let Some((user, password)) = credentials {
        fields["username"] = user.into();
        fields["passwd"] = read_secret(password)?.into();
    }
    Ok(fields)
}

fn read_url(source: &str) -> Result<String> {
    let url = read_secret(source)?.trim().to_owned();
    if !["https://", "http://"].iter().any(|scheme| url.starts_with(scheme)) {
        return Err(Error::invalid(format!("reading the secret {source}"), "expected a URL"));
    }
    Ok(url)
}

fn script_type(script: &str, parameters: &[(&str, &str)]) -> Value {
    let mut fields = media_type(WEBHOOK_TYPE);
    fields["script"] = script.into();
    fields["parameters"] =
        parameters.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
    fields
}

pub(super) fn webhook_type(source: &str, route: &Route, cluster: &str) -> Result<Value> {
    let url = read_url(source)?;
    let format = route.webhook_format;
    let routing_key = route.routing_key.as_deref().map(read_secret).transpose()?;

    let mut parameters = vec![
        ("url", &*url),
        ("subject", "{ALERT.SUBJECT}"),
        ("body", "{ALERT.MESSAGE}"),
        ("id", "{EVENT.ID}"),
        ("status", "{EVENT.STATUS}"),
        ("severity", if format.is_some() { "{EVENT.NSEVERITY}" } else { "{EVENT.SEVERITY}" }),
        ("host", "{HOST.NAME}"),
    ];

    parameters.extend(routing_key.as_ref().map(|key| ("routing_key", key.trim())));
    if format == Some(WebhookFormat::Alertmanager) {
        parameters.extend([("age", "{EVENT.AGE}"), ("tags", "{EVENT.TAGSJSON}"), ("cluster", cluster)]);
    }

    let Some(format) = format else { return Ok(script_type(WEBHOOK_SCRIPT, &parameters)) };
    let bodies = json!([false, true].map(|is_resolved| format.body(PLACEHOLDERS, is_resolved)));
    let script = format!("var BODIES = {bodies};\n{FORMAT_SCRIPT}");
    Ok(script_type(&script, &parameters))
}

pub(super) fn heartbeat_type(source: Option<&str>) -> Result<Value> {
    let url = match source {
        Some(source) => read_url(source)?,
        None => String::new(),
    };

    let mut fields = script_type(HEARTBEAT_SCRIPT, &[("url", &url)]);
    fields["maxattempts"] = "1".into();
    fields["message_templates"] =
        json!([{"eventsource": "0", "recovery": "0", "subject": "Heartbeat", "message": "Heartbeat"}]);
    Ok(fields)
}

/// Returns a user's address, for all severities and at all times.
pub(super) fn medium(type_id: Option<&str>, address: &Value) -> Value {
    json!({"mediatypeid": type_id, "sendto": address, "active": ENABLED, "severity": ALL_SEVERITIES,
        "period": "1-7,00:00-24:00"})
}

/// Zabbix tells a user only of hosts that they may read. Only the heartbeat's user needs to log in.
pub(super) fn user_group(host_group_id: Option<&str>, may_log_in: bool, api: &Api) -> Value {
    let rights = if api.has_template_groups() { "hostgroup_rights" } else { "rights" };
    let gui_access = if may_log_in { INTERNAL_LOGIN } else { NO_LOGIN };
    json!({"users_status": ENABLED, "gui_access": gui_access, rights: [{"id": host_group_id, "permission": READ_ONLY}]})
}
