//! Raises a real problem, and follows its messages, so that every link from a host to a person is tried.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cli::{Context, Error, Result, RunContext};
use platform::Platform;
use records::{Finding, Rule, Severity};
use serde::Deserialize;
use serde_json::json;
use zabbix::{Reply, Sender, Tls};

use crate::server::Server;

const RULE: Rule = Rule::new(super::TOOL, "test-message", Severity::High, "a problem must reach a person")
    .fix("correct monitoring.notify; Zabbix's action log has the details");
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// An action runs within three seconds of its event, once the server has loaded it.
const ACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Zabbix 6.0 loads new objects every minute.
const RELOAD_TIME: Duration = Duration::from_secs(70);

#[derive(Deserialize)]
struct Alert {
    sendto: String,
    /// `1` once it is sent.
    status: String,
    error: String,
}

impl Alert {
    fn is_sent(&self) -> bool {
        self.status == "1"
    }

    fn finding(&self) -> Finding {
        let addresses = self.sendto.replace('\n', ", ");
        let outcome = if self.is_sent() { "sent" } else { &self.error };
        RULE.pass_if(&addresses, self.is_sent()).with_current(outcome)
    }
}

#[derive(Deserialize)]
struct Trigger {
    triggerid: String,
}

#[derive(Deserialize)]
struct Event {
    eventid: String,
}

struct Test<'a> {
    server: &'a Server,
    sender: Sender,
    host: String,
    context: &'a RunContext,
}

/// Returns a finding for each message.
pub(super) fn run(
    server: &Server,
    platform: &Platform,
    psk: &str,
    context: &RunContext,
) -> Result<Vec<Finding>> {
    let sender = open_sender(platform, psk, context)?;
    let mut test = Test { server, sender, host: platform.zabbix_cluster_host(), context };

    // The test is repeated until the server must have loaded its actions.
    let give_up_at = Instant::now() + RELOAD_TIME;
    loop {
        let result = test.raise();
        // The problem must end, even if waiting for its messages has failed.
        test.send("ok")?;

        let alerts = result?;
        if !alerts.is_empty() {
            return Ok(alerts.iter().map(Alert::finding).collect());
        }
        if Instant::now() >= give_up_at {
            return Ok(vec![RULE.pass_if(&test.host, false).with_current("Zabbix has made no message")]);
        }
    }
}

fn open_sender(platform: &Platform, psk: &str, context: &RunContext) -> Result<Sender> {
    let address = platform.endpoints.zabbix.as_ref().map_or("", |zabbix| &zabbix.server);
    let values::Address { host, port } = address.parse().invalid("reading endpoints.zabbix.server")?;

    let hex_key = super::read_secret(psk)?;
    let key = data_encoding::HEXLOWER_PERMISSIVE
        .decode(hex_key.trim().as_bytes())
        .invalid(format!("reading the secret {psk}"))?;
    let tls = Tls::Psk { identity: platform.psk_identity(), key };

    Sender::new(vec![(host, port)], Some(&tls), false, ACTION_TIMEOUT, &context.stop)
        .context("preparing to send")
}

impl Test<'_> {
    fn send(&mut self, text: &str) -> Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let value = json!({"host": self.host, "key": "bareplane.test", "value": text, "clock": now.as_secs(), "ns": now.subsec_nanos()});
        let request = zabbix::encode_request(&[value]);

        let reply = match self.sender.send(None, &request, 1) {
            Ok(Reply::Redirect(proxy)) => self.sender.send(Some(&proxy), &request, 1),
            reply => reply,
        };
        if let Some((server, error)) = reply.err().into_iter().flatten().next() {
            return Err(error).context(format!("asking {server}"));
        }

        Ok(())
    }

    /// Returns the ID of the latest test's event; `None` if there was none.
    fn last_event(&self, triggers: &[Trigger]) -> Result<Option<String>> {
        let ids: Vec<_> = triggers.iter().map(|trigger| &trigger.triggerid).collect();
        let query = json!({"output": ["eventid"], "objectids": ids, "value": 1, "sortfield": "eventid", "sortorder": "DESC", "limit": 1});
        let mut events: Vec<Event> = self.server.query_list("event.get", &query)?;
        Ok(events.pop().map(|event| event.eventid))
    }

    /// Returns the messages of a new problem, once each is sent or has failed; none if no action has run.
    fn raise(&mut self) -> Result<Vec<Alert>> {
        let query = json!({"output": ["triggerid"], "host": self.host, "search": {"description": "Test of the alarms"}});
        let triggers: Vec<Trigger> = self.server.query_list("trigger.get", &query)?;
        if triggers.is_empty() {
            return Err(Error::invalid(format!("looking for the host {}", self.host), "Zabbix lacks it")
                .hint("run `cluster-up --part monitoring`"));
        }

        let earlier_event = self.last_event(&triggers)?;
        let sent_at = Instant::now();
        self.send("An operator is testing that problems reach you.")?;

        while !self.context.stop.sleep(POLL_INTERVAL) {
            let event = self.last_event(&triggers)?;
            let mut alerts: Vec<Alert> = Vec::new();
            if event != earlier_event {
                let query = json!({"output": ["sendto", "status", "error"], "eventids": [event]});
                alerts = self.server.query_list("alert.get", &query)?;
            }

            let is_settled = alerts.iter().all(|alert| alert.is_sent() || !alert.error.is_empty());
            if is_settled && (!alerts.is_empty() || sent_at.elapsed() > ACTION_TIMEOUT) {
                return Ok(alerts);
            }
        }

        Err(Error::unavailable("waiting for the messages", self.context.stop.reason()))
    }
}
