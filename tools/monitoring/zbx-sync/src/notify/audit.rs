//! Finds out whether any action tells a person of the cluster's problems.

use cli::Result;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::desired::ENABLED;
use super::filter::{DIFFERS, EQUALS, FORMULA, HOST_GROUP, OR};
use crate::server::Server;

const RULE: Rule = Rule::new(
    super::TOOL,
    "recipients",
    Severity::High,
    "no action of Zabbix tells anybody of this cluster's problems",
)
.fix("add monitoring.notify to the document, and apply it");

/// The media type of a message that goes to all media of its recipients.
const ALL_MEDIA_TYPES: &str = "0";

#[derive(Deserialize)]
struct Action {
    name: String,
    filter: ActionFilter,
    operations: Vec<Operation>,
}

/// The defaults also admit the empty list that Zabbix sends in place of an empty object.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ActionFilter {
    evaltype: String,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    conditiontype: String,
    operator: String,
    value: Option<String>,
}

/// A step of an action. It has only the fields of its type: a command, a message, or neither.
#[derive(Deserialize)]
struct Operation {
    opcommand: Option<IgnoredAny>,
    #[serde(default)]
    opmessage: Message,
    #[serde(default)]
    opmessage_usr: Vec<UserId>,
    #[serde(default)]
    opmessage_grp: Vec<UserGroupId>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    mediatypeid: Option<String>,
}

#[derive(Deserialize)]
struct UserId {
    userid: String,
}

#[derive(Deserialize)]
struct UserGroupId {
    usrgrpid: String,
}

#[derive(Deserialize)]
struct MediaType {
    mediatypeid: String,
}

#[derive(Deserialize)]
struct User {
    /// Absent if the login may not read them.
    #[serde(default)]
    medias: Vec<Medium>,
}

#[derive(Deserialize)]
struct Medium {
    mediatypeid: String,
    active: String,
}

/// Returns a failure unless an action has a recipient. Those whose names start with `ignored` do not count.
pub(super) fn run(server: &Server, group_id: Option<&str>, ignored: &str) -> Option<Finding> {
    let failure = RULE.finding("zabbix", Status::Fail);
    match has_recipient(server, group_id, ignored) {
        Ok(true) => None,
        Ok(false) => Some(failure.with_current("none that this login can see")),
        Err(error) => Some(Finding {
            status: Status::Unknown,
            why: format!("it is unknown whether anybody is told of problems: {error}"),
            ..failure
        }),
    }
}

fn has_recipient(server: &Server, group_id: Option<&str>, ignored: &str) -> Result<bool> {
    // The enabled actions for the events of triggers.
    let query = json!({
        "output": ["name"], "filter": {"eventsource": 0, "status": 0},
        "selectFilter": "extend", "selectOperations": "extend",
    });
    let actions: Vec<Action> = server.query_list("action.get", &query)?;

    for action in &actions {
        if action.name.starts_with(ignored) || !action.filter.may_cover(group_id) {
            continue;
        }
        for operation in &action.operations {
            if operation.opcommand.is_some() || reaches_user(server, operation)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl ActionFilter {
    /// Whether the conditions on host groups admit this one. With `or` or a formula, another condition may.
    fn may_cover(&self, group_id: Option<&str>) -> bool {
        if self.evaltype == OR || self.evaltype == FORMULA {
            return true;
        }

        let required = self.host_groups(EQUALS);
        let excluded = self.host_groups(DIFFERS);
        !excluded.contains(&group_id) && (required.is_empty() || required.contains(&group_id))
    }

    /// Returns the IDs of the host groups in the conditions with this operator.
    fn host_groups(&self, operator: &str) -> Vec<Option<&str>> {
        self.conditions
            .iter()
            .filter(|condition| condition.conditiontype == HOST_GROUP && condition.operator == operator)
            .map(|condition| condition.value.as_deref())
            .collect()
    }
}

impl Message {
    fn is_sent_by(&self, media_type_id: &str) -> bool {
        self.mediatypeid.as_deref().is_some_and(|id| id == ALL_MEDIA_TYPES || id == media_type_id)
    }
}

/// Whether a recipient of the operation has an enabled medium of a type that sends its message.
fn reaches_user(server: &Server, operation: &Operation) -> Result<bool> {
    let query = json!({"output": ["mediatypeid"], "filter": {"status": 0}});
    let enabled_types: Vec<MediaType> = server.query_list("mediatype.get", &query)?;
    let mut type_ids: Vec<_> = enabled_types.iter().map(|media_type| &media_type.mediatypeid).collect();
    type_ids.retain(|id| operation.opmessage.is_sent_by(id));

    let user_ids: Vec<_> = operation.opmessage_usr.iter().map(|user| &user.userid).collect();
    let group_ids: Vec<_> = operation.opmessage_grp.iter().map(|group| &group.usrgrpid).collect();
    for (parameter, ids) in [("userids", user_ids), ("usrgrpids", group_ids)] {
        let query = json!({"output": ["userid"], parameter: ids, "selectMedias": "extend"});
        let users: Vec<User> = server.query_list("user.get", &query)?;

        let mut media = users.iter().flat_map(|user| &user.medias);
        let has_medium =
            media.any(|medium| medium.active == ENABLED && type_ids.contains(&&medium.mediatypeid));
        if !ids.is_empty() && has_medium {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_needs_its_filter_and_an_empty_list_stands_for_an_empty_object() {
        assert!(Action::deserialize(json!({"name": "a", "operations": []})).is_err());

        let action = json!({"name": "a", "filter": [], "operations": [{"opmessage": []}]});
        let action = Action::deserialize(action).unwrap();
        assert!(action.filter.may_cover(Some("7")));
        assert!(!action.operations[0].opmessage.is_sent_by("1"));
    }
}
