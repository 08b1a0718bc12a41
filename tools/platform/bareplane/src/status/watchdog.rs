//! Tells the recipients of `monitoring.notify` that Zabbix is away, which Zabbix cannot do.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::{Context, Error, Result};
use jiff::Timestamp;
use platform::alerting::{Labels, WebhookFields, WebhookFormat};
use platform::{Mail, Platform};
use records::host_files::{
    MONITOR_DIR, NOTIFY_CA, NOTIFY_MAIL_SECRET, NOTIFY_MAIL_SERVER, NOTIFY_ROUTING_KEY, NOTIFY_WEBHOOK,
};
use serde_json::json;

use super::heartbeat::Outage;
use super::http::Endpoint;
use super::{connection, curl};

/// The time of the directory `start` in here is the start of an outage. A full disk does not affect /run.
const OUTAGE_DIR: &str = "/run/bareplane-zabbix-outage";
/// The third failed run in a row sends the message, so that a restart of Zabbix sends none.
const MIN_OUTAGE: Duration = Duration::from_secs(100);
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(20);
const TITLE: &str = "Zabbix does not process the checks, so no other alarm is sent";

pub(super) fn read_secret(path: &str) -> Result<String> {
    cli::read_secret(&fault::SecretRef::File(path.to_owned()))
}

#[derive(Clone, Copy)]
enum Channel<'a> {
    Mail(&'a Mail),
    Webhook(Option<WebhookFormat>),
}

impl Channel<'_> {
    fn name(self) -> &'static str {
        match self {
            Self::Mail(_) => "mail",
            Self::Webhook(_) => "webhook",
        }
    }

    /// Returns the files that say that this channel has an open problem. The first can be written while the disk is
    /// full, and the second survives a reboot.
    fn markers(self) -> [PathBuf; 2] {
        [OUTAGE_DIR, MONITOR_DIR].map(|dir| Path::new(dir).join(format!("outage-sent-by-{}", self.name())))
    }

    fn has_open_problem(self) -> bool {
        self.markers().iter().any(|marker| marker.exists())
    }

    /// Alertmanager stores no alerts, so its clients repeat them.
    fn needs_repeats(self) -> bool {
        matches!(self, Self::Webhook(Some(WebhookFormat::Alertmanager)))
    }
}

struct Message<'a> {
    /// `Problem` or `Resolved`.
    status: &'a str,
    title: &'a str,
    body: &'a str,
    started_at: Timestamp,
}

fn mail_server(mail: &Mail) -> Result<String> {
    match &mail.server {
        Some(server) => Ok(server.clone()),
        // The file has the recipients' mail exchanger.
        None => Ok(read_secret(NOTIFY_MAIL_SERVER)?.trim().to_owned()),
    }
}

pub(super) struct Watchdog<'a> {
    pub(super) platform: &'a Platform,
    pub(super) host: &'a str,
}

impl Watchdog<'_> {
    /// Whether a channel has been told of an outage, and not yet of its end.
    pub(super) fn has_open_problem(&self) -> bool {
        self.channels().any(Channel::has_open_problem)
    }

    /// Notes a failed run. A channel that cannot be reached is tried again by the next.
    ///
    /// If it was this host that was cut off, the channel and Zabbix return together. So `has_returned` is called once the
    /// channel's server accepts connections, and can hold the message back.
    pub(super) fn report_outage(
        &self,
        outage: &Outage,
        is_reporter: bool,
        has_returned: impl Fn() -> bool,
    ) -> Result<()> {
        let start = Path::new(OUTAGE_DIR).join("start");
        let context = format!("writing {OUTAGE_DIR}");
        fs::create_dir_all(&start).context(&context)?;

        let started_at = fs::metadata(&start).and_then(|file| file.modified()).context(&context)?;
        let is_short = started_at.elapsed().is_ok_and(|time| time < MIN_OUTAGE)
            && !matches!(outage, Outage::NoHeartbeat(_));
        if !is_reporter || is_short {
            return Ok(());
        }

        let body = format!(
            "critical: zabbix of {}: {}\nnext: bareplane status platform.yaml\nSee zabbix in `man bareplane-alarms`.",
            self.host,
            outage.reason()
        );

        let started_at = Timestamp::try_from(started_at).unwrap_or_default().min(Timestamp::now());
        self.for_each_channel(|channel| {
            if !channel.has_open_problem() || channel.needs_repeats() {
                self.require_server(channel)?;
                if has_returned() {
                    return Ok(());
                }
                self.send(channel, &Message { status: "Problem", title: TITLE, body: &body, started_at })?;
            }
            for marker in channel.markers().iter().filter(|marker| !marker.exists()) {
                files::replace(marker, b"", &files::Attributes::mode(0o644))
                    .context("recording the outage")?;
            }
            Ok(())
        })
    }

    /// Notes a run that Zabbix has accepted.
    pub(super) fn report_recovery(&self) -> Result<()> {
        // It does not exist unless the last run failed.
        _ = fs::remove_dir(Path::new(OUTAGE_DIR).join("start"));
        self.for_each_channel(|channel| {
            if !channel.has_open_problem() {
                return Ok(());
            }
            let body =
                "Zabbix processes the checks again. It now gets the failures that the hosts have seen meanwhile.";
            self.send(channel, &Message { status: "Resolved", title: TITLE, body, started_at: Timestamp::now() })?;
            channel
                .markers()
                .iter()
                .try_for_each(|marker| files::remove(marker))
                .context("recording the recovery")
        })
    }

    pub(super) fn send_test(&self) -> Result<()> {
        let title = "Test of the alarm for an outage of Zabbix; nothing is wrong";
        let body = "This message has not passed through Zabbix.";
        self.for_each_channel(|channel| {
            ["Problem", "Resolved"].into_iter().try_for_each(|status| {
                self.send(channel, &Message { status, title, body, started_at: Timestamp::now() })
            })
        })
    }

    fn channels(&self) -> impl Iterator<Item = Channel<'_>> {
        let notify = self.platform.monitoring.as_ref().and_then(|monitoring| monitoring.notify.as_ref());
        let mail = notify.and_then(|notify| notify.mail.as_ref()).map(Channel::Mail);
        let webhook = notify
            .filter(|notify| notify.webhook.is_some())
            .map(|notify| Channel::Webhook(notify.webhook_format));
        mail.into_iter().chain(webhook)
    }

    /// One channel's failure does not stop the other.
    fn for_each_channel(&self, action: impl Fn(Channel) -> Result<()>) -> Result<()> {
        let results: Vec<_> = self.channels().map(action).collect();
        results.into_iter().collect()
    }

    fn webhook(&self) -> Result<Endpoint> {
        Endpoint::new(self.platform, &read_secret(NOTIFY_WEBHOOK)?, NOTIFY_CA, WEBHOOK_TIMEOUT)
    }

    /// Fails unless the channel's server accepts a connection.
    fn require_server(&self, channel: Channel) -> Result<()> {
        let context = format!("sending by {}", channel.name());
        let server = match channel {
            Channel::Mail(mail) => mail_server(mail)?.parse::<values::Address>().invalid(&context)?,
            Channel::Webhook(_) => self.webhook()?.first_hop()?,
        };

        if connection::is_open((server.host, server.port)) {
            return Ok(());
        }
        Err(Error::unavailable(context, "its server accepts no connection"))
    }

    fn send(&self, channel: Channel, message: &Message) -> Result<()> {
        let Message { status, title, body, started_at } = *message;
        let host = &self.platform.zabbix_cluster_host();
        let now = jiff::Timestamp::now();
        let subject = &format!("{status}: {title} [{host}]");
        let context = format!("sending by {}", channel.name());

        match channel {
            Channel::Mail(mail) => {
                let from = &mail.from;
                let to = mail.to.join(", ");
                let date = now.strftime("%a, %d %b %Y %H:%M:%S +0000");
                let id = format!(
                    "<{}.{}@{}>",
                    now.as_nanosecond(),
                    self.host,
                    from.rsplit('@').next().unwrap_or_default()
                );

                let headers =
                    format!("From: {from}\nTo: {to}\nDate: {date}\nMessage-ID: {id}\nSubject: {subject}");
                let text = format!(
                    "{headers}\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n\n{body}\n"
                );
                curl::send(self.mail_options(mail)?, &text.replace('\n', "\r\n"), NOTIFY_CA, &context)
            }
            Channel::Webhook(format) => {
                let id = &format!("zabbix-{}", self.platform.cluster.name);
                let text = format!("{subject}\n{body}");
                let is_resolved = status == "Resolved";
                let fields = WebhookFields {
                    subject,
                    body,
                    escaped_text: &text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
                    id,
                    host,
                    level: "critical",
                    labels: Labels {
                        cluster: &self.platform.cluster.name,
                        area: "monitoring",
                        check: "zabbix",
                        namespace: "",
                        object: "zabbix",
                    },
                    starts_at: &format!("{started_at:.3}"),
                    ends_at: &format!(
                        "{:.3}",
                        now + Duration::from_hours(if is_resolved { 0 } else { 365 * 24 })
                    ),
                    routing_key: &if format == Some(WebhookFormat::Pagerduty) {
                        read_secret(NOTIFY_ROUTING_KEY)?.trim().to_owned()
                    } else {
                        String::new()
                    },
                };

                let own = || json!({"text": text, "subject": subject, "body": body, "host": host, "id": id, "status": status.to_uppercase(), "severity": "High"});
                let json = format.map_or_else(own, |format| format.body(fields, is_resolved)).to_string();
                let response =
                    self.webhook()?.post(json, None).and_then(http_client::Response::error_for_status);
                response.map(drop).unavailable(context)
            }
        }
    }

    fn mail_options(&self, mail: &Mail) -> Result<curl::Options> {
        let scheme = if mail.security == "tls" { "smtps" } else { "smtp" };
        // The path is the name in EHLO.
        let domain = mail.from.rsplit('@').next().unwrap_or_default();
        let mut options = vec![
            ("url", format!("{scheme}://{}/{domain}", mail_server(mail)?)),
            ("mail-from", mail.from.clone()),
        ];
        if mail.security != "none" {
            options.push(("ssl-reqd", String::new()));
        }

        options.extend(mail.to.iter().map(|address| ("mail-rcpt", address.clone())));
        if let Some(user) = self
            .platform
            .logins
            .get("mail")
            .and_then(|login| login.password.as_ref().and(login.user.as_ref()))
        {
            options.push(("user", format!("{user}:{}", read_secret(NOTIFY_MAIL_SECRET)?)));
        }
        Ok(options)
    }
}
