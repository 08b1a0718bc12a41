//! Finds out whether any action tells a person of the cluster's problems.

use cli::Result;
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::server::Server;

const RULE: Rule = Rule::new(
    super::TOOL,
    "recipients",
    Severity::High,
    "no action of Zabbix tells anybody of this cluster's problems",
)
.fix("add monitoring.notify to the document, and apply it");

/// Returns a failure unless an action has a recipient. Those whose names start with `ignored` do not count.
pub(super) fn run(server: &Server, group_id: &Value, ignored: &str) -> Option<Finding> {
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

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn has_recipient(server: &Server, group_id: &Value, ignored: &str) -> Result<bool> {
    let query = json!({"output": ["name"], "filter": {"eventsource": 0, "status": 0}, "selectFilter": "extend", "selectOperations": "extend"});
    let actions: Vec<Value> = server.query_list("action.get", &query)?;
    let actions = actions.iter().filter(|action| {
        !action["name"].as_str().is_some_and(|name| name.starts_with(ignored))
            && may_cover(&action["filter"], group_id)
    });
    for operation in actions.flat_map(|action| items(&action["operations"])) {
        if operation.get("opcommand").is_some() || reaches_user(server, operation)? {
            return Ok(true);
        }
    }

    Ok(false)
}

/// Whether the conditions on host groups admit this one. With `or` or a formula, another condition may.
fn may_cover(filter: &Value, group_id: &Value) -> bool {
    let groups = |operator: &str| -> Vec<_> {
        let conditions = items(&filter["conditions"])
            .filter(|it| it["conditiontype"] == "0" && it["operator"] == operator);
        conditions.map(|condition| &condition["value"]).collect()
    };
    let required = groups("0");
    let excluded = groups("1");
    filter["evaltype"] == "2"
        || filter["evaltype"] == "3"
        || !excluded.contains(&group_id) && (required.is_empty() || required.contains(&group_id))
}

fn reaches_user(server: &Server, operation: &Value) -> Result<bool> {
    let mut types: Vec<Value> =
        server.query_list("mediatype.get", &json!({"output": ["mediatypeid"], "filter": {"status": 0}}))?;
    let only_type = &operation["opmessage"]["mediatypeid"];
    types.retain(|kind| only_type == "0" || *only_type == kind["mediatypeid"]);

    let is_usable = |medium: &Value| {
        medium["active"] == "0" && types.iter().any(|kind| kind["mediatypeid"] == medium["mediatypeid"])
    };
    for (list, id) in [("opmessage_usr", "userid"), ("opmessage_grp", "usrgrpid")] {
        let ids: Vec<_> = items(&operation[list]).map(|entry| &entry[id]).collect();
        let users: Vec<Value> = server.query_list(
            "user.get",
            &json!({"output": ["userid"], format!("{id}s"): ids, "selectMedias": "extend"}),
        )?;
        if !ids.is_empty() && users.iter().flat_map(|user| items(&user["medias"])).any(is_usable) {
            return Ok(true);
        }
    }

    Ok(false)
}
