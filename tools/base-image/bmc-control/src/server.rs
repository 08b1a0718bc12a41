//! One system of a Redfish service: its requests, with the retries that vendors need, and its power.

use cli::{Context, Error, Result};
use redfish::{Bmc, Reply, Source};
use serde_json::{Value, json};

use crate::connect::Scope;

/// The messages with which iLO and iDRAC mean "not yet".
const TRY_AGAIN: [&str; 4] = [
    "InvalidOperationForSystemState",
    "UnableToModifyDuringSystemPOST",
    "SYS518",
    "ServiceTemporarilyUnavailable",
];

pub(crate) struct Server<'a> {
    bmc: Bmc<'a>,
    pub(crate) scope: Scope<'a>,
    /// The chosen one is the first.
    pub(crate) systems: Vec<Value>,
}

/// Returns the path of a resource, or of a link to it.
pub(crate) fn path(resource: &Value) -> &str {
    resource["@odata.id"].as_str().unwrap_or_default()
}

pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn is_success(reply: &Reply) -> bool {
    (200..300).contains(&reply.status)
}

impl<'a> Server<'a> {
    pub(crate) fn new(bmc: Bmc<'a>, scope: Scope<'a>) -> Result<Self> {
        let mut server = Self { bmc, scope, systems: Vec::new() };
        server.systems = server.members(&server.bmc.get("/redfish/v1/").context(scope.name)?["Systems"])?;
        if server.systems.is_empty() {
            Err(Error::invalid(scope.name, "it has no system"))
        } else {
            Ok(server)
        }
    }

    pub(crate) fn system(&self) -> &Value {
        &self.systems[0]
    }

    /// Fetches a resource by a link, or again.
    pub(crate) fn get(&self, link: &Value) -> Result<Value> {
        self.bmc.get(path(link)).context(self.scope.name)
    }

    /// Fetches the members of a collection; none if there is no link to it.
    pub(crate) fn members(&self, link: &Value) -> Result<Vec<Value>> {
        if path(link).is_empty() {
            Ok(Vec::new())
        } else {
            items(&self.get(link)?["Members"]).map(|member| self.get(member)).collect()
        }
    }

    pub(crate) fn managers(&self) -> Result<Vec<Value>> {
        items(&self.system()["Links"]["ManagedBy"]).map(|manager| self.get(manager)).collect()
    }

    /// Repeats a request while the BMC asks for that.
    fn send(&self, method: &str, target: &str, body: &Value, etag: Option<&str>) -> Result<Reply> {
        loop {
            let reply = self.bmc.exchange(method, target, Some(body), etag).context(self.scope.name)?;
            if is_success(&reply)
                || ![429, 503].contains(&reply.status)
                    && !TRY_AGAIN.iter().any(|word| reply.body.contains(word))
            {
                return Ok(reply);
            }
            self.scope.pause("it is still busy")?;
        }
    }

    pub(crate) fn post(&self, target: &str, body: &Value) -> Result<Reply> {
        self.send("POST", target, body, None)
    }

    /// Some BMCs need the resource's version, some refuse its weak form, and some any.
    pub(crate) fn patch(&self, target: &str, body: &Value) -> Result<Reply> {
        let current = self.bmc.exchange("GET", target, None, None).context(self.scope.name)?;
        let etag = current.etag.or_else(|| {
            serde_json::from_str::<Value>(&current.body).ok()?["@odata.etag"].as_str().map(str::to_owned)
        });
        for etag in etag.iter().flat_map(|etag| [etag, etag.trim_start_matches("W/")]) {
            let reply = self.send("PATCH", target, body, Some(etag))?;
            if reply.status != 412 {
                return Ok(reply);
            }
        }
        self.send("PATCH", target, body, None)
    }

    /// Fails with the BMC's own message.
    pub(crate) fn check(&self, what: &str, reply: &Reply) -> Result<()> {
        if is_success(reply) {
            return Ok(());
        }
        let error = &serde_json::from_str::<Value>(&reply.body).unwrap_or_default()["error"];
        let detail = &error["@Message.ExtendedInfo"][0];
        let message = [&detail["Message"], &detail["MessageId"], &error["message"]]
            .into_iter()
            .find_map(Value::as_str)
            .unwrap_or("no message");
        let fail = if reply.status >= 500 { Error::unavailable } else { Error::invalid };
        Err(fail(self.scope.name, format!("it refuses {what} with status {}: {message:.300}", reply.status)))
    }

    /// Returns whether it is on; `None` in between.
    pub(crate) fn power(&self) -> Result<Option<bool>> {
        let state = &self.get(self.system())?["PowerState"];
        Ok([("On", true), ("Off", false)].into_iter().find(|(name, _)| state == name).map(|(_, is_on)| is_on))
    }

    pub(crate) fn switch(&self, is_on: bool) -> Result<()> {
        let target = self.system()["Actions"]["#ComputerSystem.Reset"]["target"]
            .as_str()
            .ok_or_else(|| Error::invalid(self.scope.name, "it cannot switch the power"))?;
        // iDRAC 10 reports a conflict just after a power-off.
        self.scope.wait_until("it still refuses to switch", || {
            let reply = self.post(target, &json!({"ResetType": if is_on { "On" } else { "ForceOff" }}))?;
            if reply.status == 409 {
                Ok(self.power()? == Some(is_on))
            } else {
                self.check("to switch", &reply).map(|()| true)
            }
        })?;
        self.scope.wait_until("its power has not changed", || Ok(self.power()? == Some(is_on)))
    }
}
