//! The ways on which a problem reaches a person: routes, the forms of webhooks, working hours and the heartbeat.

use serde::Serialize;
use serde_json::{Value, json};

use crate::changes::classes;

/// The areas by which a route can choose.
pub const AREAS: [&str; 11] = [
    "hosts",
    "balancers",
    "etcd",
    "nodes",
    "certificates",
    "hardware",
    "monitoring",
    "logs",
    "rollouts",
    "urls",
    "pipelines",
];

/// Recipients that get some problems in place of those of `notify`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Route {
    /// The route's name.
    pub name: String,
    /// The namespaces whose problems it takes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// The areas whose problems it takes. Without these and without namespaces, it takes all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub areas: Vec<String>,
    /// `critical` or `warning`; absent for both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Addresses that get mail, through the server of `notify.mail`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// The location of a URL that gets a POST with JSON: `env:NAME` or `file:PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
    /// The form of its body; absent for Bareplane's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_format: Option<WebhookFormat>,
    /// The location of the key of a service in `PagerDuty`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_key: Option<String>,
}

classes!(Route { AtOnce: name, namespaces, areas, level, to, webhook, webhook_format, routing_key; });

/// The settings of the message that Zabbix sends every minute while it gets the cluster's values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Heartbeat {
    /// The location of the URL of an outside service that gets it too: `env:NAME` or `file:PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
}

classes!(Heartbeat { AtOnce: webhook; });

/// The form of a webhook's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum WebhookFormat {
    /// A message for an incoming webhook of Slack.
    Slack,
    /// An Adaptive Card for a workflow of Microsoft Teams.
    Teams,
    /// An event of `PagerDuty`'s Events API v2.
    Pagerduty,
    /// An alert of Alertmanager's API v2.
    Alertmanager,
}

/// The labels by which Alertmanager can route a problem. An empty one counts as absent there.
#[derive(Clone, Copy, Debug)]
pub struct Labels<'a> {
    /// The cluster's name.
    pub cluster: &'a str,
    /// The area of `bareplane status`.
    pub area: &'a str,
    /// The check that has found it.
    pub check: &'a str,
    /// The namespace of its workloads.
    pub namespace: &'a str,
    /// Its host, URL or object.
    pub object: &'a str,
}

/// The texts of one message.
#[derive(Clone, Copy, Debug)]
pub struct WebhookFields<'a> {
    /// The first line.
    pub subject: &'a str,
    /// The other lines.
    pub body: &'a str,
    /// All lines, with `&`, `<` and `>` escaped.
    pub escaped_text: &'a str,
    /// What a problem and its end have in common.
    pub id: &'a str,
    /// The host in Zabbix.
    pub host: &'a str,
    /// `critical` or `warning`.
    pub level: &'a str,
    /// The labels of an alert.
    pub labels: Labels<'a>,
    /// The start of the problem, in RFC 3339.
    pub starts_at: &'a str,
    /// The end of the alert, in RFC 3339. It is the current time for a resolved problem. For a new problem it is far
    /// in the future, because Alertmanager would otherwise resolve the alert by itself.
    pub ends_at: &'a str,
    /// The key of a service in `PagerDuty`.
    pub routing_key: &'a str,
}

impl WebhookFormat {
    /// Returns the body for a problem, or for its end.
    pub fn body(self, fields: WebhookFields, is_resolved: bool) -> Value {
        let WebhookFields {
            subject,
            body,
            escaped_text,
            id,
            host,
            level,
            labels,
            starts_at,
            ends_at,
            routing_key,
        } = fields;

        // Unlike a text block, a text run has no Markdown.
        let paragraph = |text: &str, weight: &str| json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text, "weight": weight}]});
        match self {
            Self::Slack => json!({"text": escaped_text, "mrkdwn": false}),
            Self::Teams => json!({"type": "message", "attachments": [{
                "contentType": "application/vnd.microsoft.card.adaptive",
                "content": {"type": "AdaptiveCard", "version": "1.2", "body": [paragraph(subject, "bolder"), paragraph(body, "default")]},
            }]}),
            Self::Pagerduty => json!({
                "routing_key": routing_key,
                "event_action": if is_resolved { "resolve" } else { "trigger" },
                "dedup_key": id,
                "payload": {"summary": subject, "source": host, "severity": level, "custom_details": {"text": body}},
            }),
            Self::Alertmanager => json!([{
                "labels": {
                    "alertname": "Bareplane", "id": id, "instance": host, "severity": level, "cluster": labels.cluster,
                    "area": labels.area, "check": labels.check, "namespace": labels.namespace, "object": labels.object,
                },
                "annotations": {"summary": subject, "description": body},
                "startsAt": starts_at,
                "endsAt": ends_at,
            }]),
        }
    }
}

/// The days and hours at which people work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkingHours {
    /// The first and the last day, from Monday as 0.
    days: [usize; 2],
    minutes: std::ops::Range<u16>,
    /// A name of the tz database.
    pub zone: String,
}

impl WorkingHours {
    /// Parses a text such as `mon-fri 08:00-18:00 Europe/Berlin`. The zone is UTC if it is left out.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let (first, last) = words.next()?.split_once('-')?;
        let (from, to) = words.next()?.split_once('-')?;
        let day = |name: &str| {
            ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
                .iter()
                .position(|day| day.eq_ignore_ascii_case(name))
        };

        let minute = |time: &str| {
            let (hour, minute) = time.split_once(':')?;
            let hour = u16::from(hour.parse::<u8>().ok()?);
            let minute = u16::from(minute.parse::<u8>().ok()?);
            Some(hour * 60 + minute).filter(|total| minute < 60 && *total <= 1440)
        };
        let hours = Self {
            days: [day(first)?, day(last)?],
            minutes: minute(from)?..minute(to)?,
            zone: words.next().unwrap_or("UTC").to_owned(),
        };
        if words.next().is_none() && !hours.minutes.is_empty() { Some(hours) } else { None }
    }

    /// Whether they have this minute of a day, which counts from Monday as 0.
    pub fn contains(&self, day: usize, minute: u16) -> bool {
        let [first, last] = self.days;
        // The days may wrap around the end of the week, as in `sat-wed`.
        let days_after_first = |day: usize| (day + 7 - first) % 7;
        days_after_first(day) <= days_after_first(last) && self.minutes.contains(&minute)
    }
}

impl crate::Platform {
    /// Returns the name of the Zabbix user who gets the heartbeat.
    pub fn heartbeat_user(&self) -> String {
        format!("Bareplane {} (zbx-sync) heartbeat", self.cluster.name)
    }
}

/// Derives the password of the heartbeat's Zabbix user from the cluster's key, which the control planes have already.
pub fn heartbeat_password(psk: &str, sha256_hex: impl Fn(&[u8]) -> String) -> String {
    format!("aA1-{}", sha256_hex(format!("heartbeat {}", psk.trim().to_lowercase()).as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_working_week_may_start_on_sunday() {
        let hours = WorkingHours::parse("Sun-Thu 08:30-17:00 Asia/Jerusalem").unwrap();
        assert_eq!([6, 0, 3, 4, 5].map(|day| hours.contains(day, 510)), [true, true, true, false, false]);
        assert!(!hours.contains(0, 509) && !hours.contains(0, 1020));
        assert!(
            ["mon-fri", "mon-fri 18:00-08:00", "mon-fri 8-18", "mo-fr 08:00-18:00"]
                .iter()
                .all(|text| WorkingHours::parse(text).is_none())
        );
    }
}
