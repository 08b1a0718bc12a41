//! Finds the open problems that a recipient has not got, and has Zabbix send them.
//!
//! Zabbix runs an action only when a problem opens. So such a problem is closed, and its trigger opens it again with the
//! next value. It then has its reminders and its end like any other.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use cli::{Context, Error, Result, RunContext};
use records::{Action, Change, Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::filter::{Filter, Tag};
use crate::server::Server;

const RULE: Rule = Rule::new(
    super::TOOL,
    "unsent",
    Severity::Medium,
    "this problem is older than its recipient, who has not got it",
);
/// An action runs within three seconds of its event.
const ACTION_DELAY: Duration = Duration::from_secs(10);
/// A check cannot wait for the action, so it leaves out problems that are younger, by this machine's clock.
const MIN_AGE: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The flags of `event.acknowledge` that close a problem, and add a message.
const CLOSE_WITH_MESSAGE: u8 = 1 | 4;
const CLOSING_MESSAGE: &str = "It has not ended. zbx-sync opens it again, so that a new recipient gets it.";

/// One address of a user.
pub(super) struct Channel {
    pub(super) media_type_id: Option<String>,
    pub(super) address: String,
    /// Whether this run has changed where its messages go, so that earlier ones do not count.
    pub(super) is_redirected: bool,
}

pub(super) struct Recipient {
    pub(super) user_id: Option<String>,
    pub(super) channels: Vec<Channel>,
    pub(super) filters: Vec<Filter>,
    /// The actions that send the start of a problem; `None` for one that is only planned.
    pub(super) action_ids: Vec<Option<String>>,
}

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "eventid")]
    id: String,
    #[serde(rename = "objectid")]
    trigger_id: String,
    name: String,
    severity: String,
    clock: String,
    suppressed: String,
    tags: Vec<Tag>,
}

#[derive(Deserialize)]
struct Trigger {
    #[serde(rename = "triggerid")]
    id: String,
    manual_close: String,
    recovery_mode: String,
}

#[derive(Deserialize)]
struct Alert {
    #[serde(rename = "eventid")]
    event_id: String,
    #[serde(rename = "userid")]
    user_id: String,
    #[serde(rename = "mediatypeid")]
    media_type_id: String,
    /// The addresses, one on each line.
    sendto: String,
}

pub(super) struct Problem {
    event: Event,
    /// Whether its trigger would open it again. One that has fired on a change would not.
    pub(super) is_reopenable: bool,
}

impl Recipient {
    fn lacks(&self, event: &Event, alerts: &[Alert]) -> bool {
        if !self.filters.iter().any(|filter| filter.admits(&event.name, &event.severity, &event.tags)) {
            return false;
        }

        self.channels.iter().any(|channel| {
            channel.is_redirected || !alerts.iter().any(|alert| self.has_received(alert, event, channel))
        })
    }

    /// Whether `alert` has brought the event to this recipient, through this channel.
    fn has_received(&self, alert: &Alert, event: &Event, channel: &Channel) -> bool {
        alert.event_id == event.id
            && self.user_id.as_ref() == Some(&alert.user_id)
            && channel.media_type_id.as_ref() == Some(&alert.media_type_id)
            && alert.sendto.lines().any(|address| address == channel.address)
    }
}

impl Problem {
    fn new(event: Event, trigger: &Trigger) -> Self {
        // A trigger without a recovery expression (mode 0) fires again as long as its cause lasts. So do those of
        // `Bareplane platform`, which have the tag `area`: their recovery expressions only delay the end.
        let follows_state = trigger.recovery_mode == "0" || event.tags.iter().any(|tag| tag.name == "area");
        Self { is_reopenable: trigger.manual_close == "1" && follows_state, event }
    }

    pub(super) fn change(&self) -> Change {
        Change {
            target: format!("problem {}", self.event.name),
            path: None,
            action: Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: Some("opened again for a new recipient".to_owned()),
        }
    }

    pub(super) fn finding(&self) -> Finding {
        let fix = if self.is_reopenable {
            "apply the document"
        } else {
            "Zabbix cannot send it again; remove its cause, or acknowledge it there"
        };
        RULE.fix(fix).finding(&self.event.name, Status::Warn)
    }
}

pub(super) struct Unsent<'a> {
    pub(super) server: &'a Server,
    pub(super) host_group_id: Option<&'a str>,
    pub(super) recipients: &'a [Recipient],
}

impl Unsent<'_> {
    /// Returns the open problems that a recipient lacks, except acknowledged ones, which have reached a person.
    /// A silenced problem has no messages yet, so it counts only if the recipients have just changed (`has_changes`).
    fn find(&self, has_changes: bool) -> Result<Vec<Problem>> {
        if self.recipients.is_empty() || self.host_group_id.is_none() {
            return Ok(Vec::new());
        }

        let mut events = self.unacknowledged_events()?;
        if !has_changes {
            events.retain(|event| event.suppressed == "0");
        }
        if events.is_empty() {
            return Ok(Vec::new());
        }

        let alerts = self.alerts(&events)?;
        events.retain(|event| self.recipients.iter().any(|recipient| recipient.lacks(event, &alerts)));

        let triggers = self.active_triggers(&events)?;
        let mut problems = Vec::new();
        for event in events {
            if let Some(trigger) = triggers.iter().find(|trigger| trigger.id == event.trigger_id) {
                problems.push(Problem::new(event, trigger));
            }
        }
        Ok(problems)
    }

    fn unacknowledged_events(&self) -> Result<Vec<Event>> {
        let fields = ["eventid", "objectid", "name", "severity", "clock", "suppressed"];
        let query = json!({"output": fields, "groupids": [self.host_group_id], "acknowledged": false,
            "severities": [2, 3, 4, 5], "selectTags": "extend"});
        self.server.query_list("problem.get", &query)
    }

    /// Returns the messages that the recipients' actions have made for these events.
    fn alerts(&self, events: &[Event]) -> Result<Vec<Alert>> {
        let event_ids: Vec<_> = events.iter().map(|event| &event.id).collect();
        let action_ids: Vec<_> =
            self.recipients.iter().flat_map(|recipient| &recipient.action_ids).flatten().collect();

        let fields = ["eventid", "userid", "mediatypeid", "sendto"];
        let query = json!({"output": fields, "eventids": event_ids, "actionids": action_ids});
        self.server.query_list("alert.get", &query)
    }

    /// Returns the events' triggers, except those for which no action runs: disabled ones, and those that depend on
    /// another problem.
    fn active_triggers(&self, events: &[Event]) -> Result<Vec<Trigger>> {
        let trigger_ids: Vec<_> = events.iter().map(|event| &event.trigger_id).collect();
        let query = json!({"output": ["triggerid", "manual_close", "recovery_mode"], "triggerids": trigger_ids,
            "monitored": true, "skipDependent": true});
        self.server.query_list("trigger.get", &query)
    }

    /// Returns the unsent problems, without waiting.
    pub(super) fn list(&self, has_changes: bool) -> Result<Vec<Problem>> {
        let newest = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(MIN_AGE).as_secs();
        let mut problems = self.find(has_changes)?;
        if !has_changes {
            problems.retain(|problem| problem.event.clock.parse().is_ok_and(|clock: u64| clock < newest));
        }
        Ok(problems)
    }

    /// Closes the unsent problems that will open again. Returns all unsent ones.
    pub(super) fn reopen(&self, has_changes: bool, context: &RunContext) -> Result<Vec<Problem>> {
        let mut earlier = self.find(has_changes)?;
        if earlier.is_empty() {
            return Ok(earlier);
        }

        // The server must have loaded its new actions before a problem opens again. These are its default intervals.
        if has_changes {
            let reload_seconds = if self.server.api.version() < (6, 4) { 60 } else { 10 };
            pause(Duration::from_secs(reload_seconds), context)?;
            earlier = self.find(has_changes)?;
        }

        // A problem that has just opened may still get its messages. Only those that stay unsent during a pause count.
        pause(ACTION_DELAY, context)?;
        let earlier_ids: BTreeSet<_> = earlier.iter().map(|problem| &problem.event.id).collect();
        let mut problems = self.find(has_changes)?;
        problems.retain(|problem| earlier_ids.contains(&problem.event.id));

        let reopenable = problems.iter().filter(|problem| problem.is_reopenable);
        let event_ids: Vec<_> = reopenable.map(|problem| problem.event.id.as_str()).collect();
        if !event_ids.is_empty() {
            self.close(&event_ids, context)?;
        }
        Ok(problems)
    }

    fn close(&self, event_ids: &[&str], context: &RunContext) -> Result<()> {
        let request =
            json!({"eventids": event_ids, "action": CLOSE_WITH_MESSAGE, "message": CLOSING_MESSAGE});
        self.server
            .api
            .mutate::<IgnoredAny>("event.acknowledge", &request)
            .context("closing the unsent problems")?;

        let query = json!({"output": ["eventid"], "eventids": event_ids});
        while !self.server.query_list::<IgnoredAny>("problem.get", &query)?.is_empty() {
            pause(POLL_INTERVAL, context)?;
        }
        Ok(())
    }
}

fn pause(time: Duration, context: &RunContext) -> Result<()> {
    if context.stop.sleep(time) {
        return Err(Error::unavailable("waiting for Zabbix", context.stop.reason()));
    }
    Ok(())
}
