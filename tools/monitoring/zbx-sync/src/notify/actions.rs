//! The actions that send a problem to its recipients. Numbers are text, as Zabbix returns them.

use platform::Notify;
use serde_json::{Value, json};

use super::filter::{AND, EQUALS, Filter, HOST_GROUP, Level, condition, tag_condition};

/// The shortest step of an escalation, in seconds.
const MINUTE: &str = "60";
const IS_ACKNOWLEDGED: &str = "14";
const NOTIFY_ALL_INVOLVED: &str = "11";

/// A message at these steps of an escalation. The last step 0 means for ever.
fn message(user_id: Option<&str>, [first, last]: [&str; 2]) -> Value {
    json!({"operationtype": "0", "esc_step_from": first, "esc_step_to": last,
        "opmessage": {"default_msg": "1", "mediatypeid": "0"}, "opmessage_usr": [{"userid": user_id}]})
}

pub(super) struct Actions<'a> {
    pub(super) notify: &'a Notify,
    pub(super) host_group_id: Option<&'a str>,
}

impl Actions<'_> {
    /// Returns the action that sends the start and the end of a problem, and the reminders of `repeat`.
    pub(super) fn messages(&self, filter: &Filter, user_id: Option<&str>) -> Value {
        let mut action = json!({
            "status": "0",
            "filter": filter.to_json(self.host_group_id),
            "operations": [message(user_id, ["1", "1"])],
            "recovery_operations": [{"operationtype": NOTIFY_ALL_INVOLVED, "opmessage": {"default_msg": "1"}}],
        });

        if filter.level == Level::Critical
            && let Some(interval) = self.notify.repeat.as_deref().and_then(values::parse_duration)
        {
            let mut reminder = message(user_id, ["2", "0"]);
            reminder["opconditions"] = json!([condition(IS_ACKNOWLEDGED, EQUALS, "0")]);
            action["esc_period"] = interval.as_secs().to_string().into();
            action["operations"] = json!([message(user_id, ["1", "1"]), reminder]);
        }
        action
    }

    /// Returns the action that sends an open problem to Alertmanager every minute, since that stores no alerts.
    pub(super) fn resends(
        &self,
        filter: &Filter,
        user_id: Option<&str>,
        media_type_id: Option<&str>,
    ) -> Value {
        let mut resend = message(user_id, ["2", "0"]);
        resend["opmessage"]["mediatypeid"] = media_type_id.into();
        json!({"status": "0", "esc_period": MINUTE, "filter": filter.to_json(self.host_group_id), "operations": [resend]})
    }

    /// It goes on during a maintenance period, which would otherwise look like an outage.
    pub(super) fn heartbeat(&self, user_id: Option<&str>) -> Value {
        let conditions =
            [condition(HOST_GROUP, EQUALS, self.host_group_id), tag_condition(EQUALS, "check", "heartbeat")];
        json!({"status": "0", "esc_period": MINUTE, "pause_suppressed": "0", "filter": {"evaltype": AND, "conditions": conditions},
            "operations": [message(user_id, ["1", "0"])]})
    }
}
