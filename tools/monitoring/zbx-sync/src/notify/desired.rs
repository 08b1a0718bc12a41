//! The fields of the objects that `monitoring.notify` stands for. Numbers are text, as Zabbix returns them.

use cli::{Context, Error, Result};
use platform::{Login, Mail};
use serde_json::{Value, json};
use zabbix::Api;

use super::read_secret;

const ENABLED: &str = "0";
const WARNING: &str = "2";
/// Problems of the Linux template that every roll causes, or that `Bareplane platform` has too.
const IGNORED_PROBLEMS: [&str; 3] =
    ["has been restarted", "installed packages has been changed", "Active checks are not available"];
const WEBHOOK_SCRIPT: &str =
    "var message = JSON.parse(value), url = message.url, request = new HttpRequest();
delete message.url;
message.text = message.subject + '\\n' + message.body;
request.addHeader('Content-Type: application/json');
request.post(url, JSON.stringify(message));
if (request.getStatus() < 200 || request.getStatus() > 299) throw 'status ' + request.getStatus();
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
         "message": format!("It has ended after {{EVENT.DURATION}}.\n\n{since}")},
    ]})
}

pub(super) fn mail_type(mail: &Mail, login: Option<&Login>, api: &Api) -> Result<Value> {
    let server = mail.server.parse::<values::Address>().invalid("reading monitoring.notify.mail.server")?;
    let security =
        ["none", "starttls", "tls"].iter().position(|name| *name == mail.security).unwrap_or_default();
    let credentials = login.and_then(|login| login.user.as_deref().zip(login.password.as_deref()));
    let mut fields = media_type("0");
    fields["smtp_server"] = server.host.into();
    fields["smtp_port"] = server.port.to_string().into();
    fields["smtp_helo"] = mail.from.rsplit('@').next().into();
    fields["smtp_email"] = mail.from.as_str().into();
    fields["smtp_security"] = security.to_string().into();
    fields["smtp_verify_peer"] = flag(security > 0);
    fields["smtp_verify_host"] = flag(security > 0);
    fields["smtp_authentication"] = flag(credentials.is_some());
    // Plain text, since a pod's message is no HTML.
    fields[if api.version() < (7, 0) { "content_type" } else { "message_format" }] = "0".into();
    if let Some((user, password)) = credentials {
        (fields["username"], fields["passwd"]) = (user.into(), read_secret(password)?.into());
    }
    Ok(fields)
}

pub(super) fn webhook_type(source: &str) -> Result<Value> {
    let url = read_secret(source)?;
    if !["https://", "http://"].iter().any(|scheme| url.trim().starts_with(scheme)) {
        return Err(Error::invalid(format!("reading the secret {source}"), "expected a URL"));
    }
    let parameters = [
        ("url", url.trim()),
        ("subject", "{ALERT.SUBJECT}"),
        ("body", "{ALERT.MESSAGE}"),
        ("id", "{EVENT.ID}"),
        ("status", "{EVENT.STATUS}"),
        ("severity", "{EVENT.SEVERITY}"),
        ("host", "{HOST.NAME}"),
    ];
    let mut fields = media_type("4");
    fields["script"] = WEBHOOK_SCRIPT.into();
    fields["parameters"] =
        parameters.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
    Ok(fields)
}

/// Returns a user's address, for all severities and at all times.
pub(super) fn medium(type_id: &Value, address: &Value) -> Value {
    json!({"mediatypeid": type_id, "sendto": address, "active": ENABLED, "severity": "63", "period": "1-7,00:00-24:00"})
}

/// Zabbix tells a user only of hosts that they may read. The frontend is closed to this group.
pub(super) fn user_group(host_group_id: &Value, api: &Api) -> Value {
    let rights = if api.has_template_groups() { "hostgroup_rights" } else { "rights" };
    json!({"users_status": ENABLED, "gui_access": "3", rights: [{"id": host_group_id, "permission": "2"}]})
}

pub(super) fn action(host_group_id: &Value, user_id: &Value) -> Value {
    let (host_group_is, severity_from, name_lacks) = (("0", "0"), ("4", "5"), ("3", "3"));
    let condition = |(kind, operator), value: &Value| json!({"conditiontype": kind, "operator": operator, "value": value});
    let mut conditions =
        vec![condition(host_group_is, host_group_id), condition(severity_from, &WARNING.into())];
    conditions.extend(IGNORED_PROBLEMS.map(|name| condition(name_lacks, &name.into())));
    let (all_conditions, send_message, tell_those_who_were_told) = ("1", "0", "11");
    json!({
        "status": ENABLED,
        "filter": {"evaltype": all_conditions, "conditions": conditions},
        "operations": [{"operationtype": send_message, "esc_step_from": "1", "esc_step_to": "1",
            "opmessage": {"default_msg": "1", "mediatypeid": "0"}, "opmessage_usr": [{"userid": user_id}]}],
        "recovery_operations": [{"operationtype": tell_those_who_were_told, "opmessage": {"default_msg": "1"}}],
    })
}
