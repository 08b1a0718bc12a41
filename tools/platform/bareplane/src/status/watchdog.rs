//! Tells the recipients of `monitoring.notify` that Zabbix is away, which Zabbix cannot do. curl sends the messages.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use platform::{Mail, Platform};
use process::RunOptions;
use serde_json::json;

use super::monitor::STATE_DIR;

/// Has the start of an outage. A full disk does not affect /run.
const OUTAGE_DIR: &str = "/run/bareplane-zabbix-outage";
const MAIL_SECRET: &str = "/etc/bareplane/agents/notify-mail-secret";
const WEBHOOK: &str = "/etc/bareplane/agents/notify-webhook";
const CA_FILE: &str = "/etc/bareplane/agents/notify-ca.crt";
/// The third failed run in a row sends the message, so that a restart of Zabbix sends none.
const MIN_OUTAGE: Duration = Duration::from_secs(100);
const SEND_TIMEOUT: Duration = Duration::from_secs(20);
const TITLE: &str = "Zabbix does not accept the checks, so no other alarm is sent";

type CurlOptions = Vec<(&'static str, String)>;

#[derive(Clone, Copy)]
enum Channel<'a> {
    Mail(&'a Mail),
    Webhook,
}

impl Channel<'_> {
    fn name(self) -> &'static str {
        match self {
            Self::Mail(_) => "mail",
            Self::Webhook => "webhook",
        }
    }

    /// Returns the files that say that this channel has an open problem. The first can be written while the disk is
    /// full, and the second survives a reboot.
    fn markers(self) -> [PathBuf; 2] {
        [OUTAGE_DIR, STATE_DIR].map(|dir| Path::new(dir).join(format!("outage-sent-by-{}", self.name())))
    }

    fn has_open_problem(self) -> bool {
        self.markers().iter().any(|marker| marker.exists())
    }
}

struct Message<'a> {
    /// `Problem` or `Resolved`.
    status: &'a str,
    title: &'a str,
    body: &'a str,
}

pub(super) struct Watchdog<'a> {
    pub(super) platform: &'a Platform,
    pub(super) host: &'a str,
}

impl Watchdog<'_> {
    /// Notes a failed run. A channel that cannot be reached is tried again by the next.
    pub(super) fn report_outage(&self, cause: &Error, is_reporter: bool) -> Result<()> {
        let (start, context) = (Path::new(OUTAGE_DIR).join("start"), format!("writing {OUTAGE_DIR}"));
        fs::create_dir_all(&start).context(&context)?;
        let started_at = fs::metadata(&start).and_then(|file| file.modified()).context(&context)?;
        if !is_reporter || started_at.elapsed().is_ok_and(|time| time < MIN_OUTAGE) {
            return Ok(());
        }
        let body = format!(
            "critical: zabbix of {}: {cause}\nnext: bareplane status platform.yaml\nSee zabbix in `man bareplane-alarms`.",
            self.host
        );
        self.for_each_channel(|channel| {
            if !channel.has_open_problem() {
                self.send(channel, &Message { status: "Problem", title: TITLE, body: &body })?;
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
                "Zabbix accepts the checks again. A failure that began and ended meanwhile is not reported.";
            self.send(channel, &Message { status: "Resolved", title: TITLE, body })?;
            channel
                .markers()
                .iter()
                .try_for_each(|marker| files::remove(marker))
                .context("recording the recovery")
        })
    }

    pub(super) fn send_test(&self) -> Result<()> {
        let (title, body) = (
            "Test of the alarm for an outage of Zabbix; nothing is wrong",
            "This message has not passed through Zabbix.",
        );
        self.for_each_channel(|channel| {
            ["Problem", "Resolved"]
                .into_iter()
                .try_for_each(|status| self.send(channel, &Message { status, title, body }))
        })
    }

    /// One channel's failure does not stop the other.
    fn for_each_channel(&self, action: impl Fn(Channel) -> Result<()>) -> Result<()> {
        let Some(notify) =
            self.platform.monitoring.as_ref().and_then(|monitoring| monitoring.notify.as_ref())
        else {
            return Ok(());
        };
        let channels =
            [notify.mail.as_ref().map(Channel::Mail), notify.webhook.as_ref().map(|_| Channel::Webhook)];
        let [mail, webhook] = channels.map(|channel| channel.map_or(Ok(()), &action));
        mail.and(webhook)
    }

    fn send(&self, channel: Channel, message: &Message) -> Result<()> {
        let Message { status, title, body } = message;
        let (host, context) = (self.platform.zabbix_cluster_host(), format!("sending by {}", channel.name()));
        let subject = format!("{status}: {title} [{host}]");
        let (mut options, content) = match channel {
            Channel::Mail(mail) => (
                self.mail_options(mail)?,
                format!(
                    "From: {}\nTo: {}\nSubject: {subject}\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n\n{body}\n",
                    mail.from,
                    mail.to.join(", ")
                ),
            ),
            Channel::Webhook => {
                let fields = json!({"text": format!("{subject}\n{body}"), "subject": subject, "body": body, "host": host,
                    "id": format!("zabbix-{}", self.platform.cluster.name), "status": status.to_uppercase(), "severity": "High"});
                (self.webhook_options()?, fields.to_string())
            }
        };
        let mut file = tempfile::NamedTempFile::new_in("/run").context(&context)?;
        file.write_all(content.replace('\n', "\r\n").as_bytes()).context(&context)?;
        options.push(match channel {
            Channel::Mail(_) => ("upload-file", file.path().display().to_string()),
            Channel::Webhook => ("data-binary", format!("@{}", file.path().display())),
        });
        options.extend(Path::new(CA_FILE).exists().then(|| ("cacert", CA_FILE.to_owned())));
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--silent", "--show-error", "--fail", "--globoff", "--config", "-"]);
        curl.args(matches!(channel, Channel::Mail(mail) if mail.security != "none").then_some("--ssl-reqd"));
        let input = curl_config(&options).into_bytes();
        let output = process::run(&mut curl, &RunOptions { input, ..RunOptions::with_timeout(SEND_TIMEOUT) })
            .context(&context)?;
        if output.exit.success() {
            return Ok(());
        }
        Err(Error::unavailable(
            context,
            String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("no response"),
        ))
    }

    fn mail_options(&self, mail: &Mail) -> Result<CurlOptions> {
        let scheme = if mail.security == "tls" { "smtps" } else { "smtp" };
        // The path is the name in EHLO.
        let domain = mail.from.rsplit('@').next().unwrap_or_default();
        let mut options =
            vec![("url", format!("{scheme}://{}/{domain}", mail.server)), ("mail-from", mail.from.clone())];
        options.extend(mail.to.iter().map(|address| ("mail-rcpt", address.clone())));
        if let Some(user) = self
            .platform
            .logins
            .get("mail")
            .and_then(|login| login.password.as_ref().and(login.user.as_ref()))
        {
            options.push(("user", format!("{user}:{}", read_secret(MAIL_SECRET)?)));
        }
        Ok(options)
    }

    fn webhook_options(&self) -> Result<CurlOptions> {
        let mut options = vec![
            ("url", read_secret(WEBHOOK)?.trim().to_owned()),
            ("header", "Content-Type: application/json".to_owned()),
        ];
        if let Some(proxy) = &self.platform.network.proxy {
            options.extend([("proxy", proxy.url.clone()), ("noproxy", self.platform.no_proxy().join(","))]);
        }
        Ok(options)
    }
}

fn read_secret(path: &str) -> Result<String> {
    Ok(fs::read_to_string(path).context(format!("reading {path}"))?.trim_end_matches('\n').to_owned())
}

/// Formats options for `curl --config`, which keeps the secrets out of the list of processes.
fn curl_config(options: &CurlOptions) -> String {
    let escape = |value: &str| {
        value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
    };
    options.iter().map(|(name, value)| format!("{name} = \"{}\"\n", escape(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_cannot_add_an_option() {
        assert_eq!(
            curl_config(&vec![("user", "a:\\\"\ninsecure".to_owned())]),
            concat!(r#"user = "a:\\\"\ninsecure""#, "\n")
        );
    }
}
