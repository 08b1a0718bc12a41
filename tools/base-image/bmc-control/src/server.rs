//! One system of a Redfish service, and its requests, with the retries that vendors need.

use std::time::Duration;

use cli::{Context, Error, Result, RunContext};
use fault::FaultKind;
use redfish::{Bmc, ConnectOptions, Reply, Source};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::connect::Scope;
use crate::refusal::{Outcome, Refusal};
use crate::resources::{Collection, Link, Manager, ServiceRoot, System, Task};

const ROOT_PATH: &str = "/redfish/v1/";
/// The attempts after an error that may pass, and the pause between them.
const MAX_ATTEMPTS: u32 = 4;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// An iDRAC names a task before it has created it.
const MAX_POLLS_WITHOUT_TASK: u32 = 30;

pub(crate) struct Server<'a> {
    bmc: Bmc<'a>,
    address: &'a str,
    options: &'a ConnectOptions,
    pub(crate) scope: Scope<'a>,
    /// The chosen one is the first.
    pub(crate) systems: Vec<System>,
}

#[derive(Deserialize)]
struct Version {
    #[serde(rename = "@odata.etag")]
    etag: String,
}

fn with_own_hint(error: redfish::Error) -> redfish::Error {
    match error.code {
        "auth" => error.hint("correct logins.bmc, or the host's bmc.user and bmc.password"),
        "certificate" => error.hint("give the host bmc.fingerprint or bmc.ca_file"),
        _ => error,
    }
}

/// Returns the result of a task; `None` while it runs. The monitor of a task may also return the action's own response.
fn task_outcome(task: &Task) -> Option<Outcome> {
    match task.state.as_deref() {
        Some("Completed") if task.status.as_deref() == Some("Critical") => {
            Some(Err(Refusal::from_task(task)))
        }
        None | Some("Completed") => Some(Ok(())),
        Some("Exception" | "Killed" | "Cancelled") => Some(Err(Refusal::from_task(task))),
        Some(_) => None,
    }
}

impl<'a> Server<'a> {
    pub(crate) fn open(address: &'a str, options: &'a ConnectOptions, scope: Scope<'a>) -> Result<Self> {
        let bmc = Bmc::open(address, options, None).map_err(with_own_hint).context(scope.name)?;
        let mut server = Self { bmc, address, options, scope, systems: Vec::new() };

        let root: ServiceRoot = server.get(ROOT_PATH)?;
        server.systems = server.members(root.systems.as_ref())?;
        if server.systems.is_empty() {
            return Err(Error::invalid(scope.name, "it has no system"));
        }
        Ok(server)
    }

    /// Runs `work` in a session of its own, which an earlier signal or the end of `--timeout` does not stop.
    pub(crate) fn with_extra_time(
        &self,
        time: Duration,
        work: impl FnOnce(&Server) -> Result<()>,
    ) -> Result<()> {
        let run = RunContext::with_timeout(time)?;
        let options =
            ConnectOptions { deadline: run.deadline, stop: run.stop.clone(), ..self.options.clone() };
        let scope = Scope { name: self.scope.name, run: &run };
        let bmc = Bmc::open(self.address, &options, None).context(scope.name)?;

        let mut server = Server { bmc, address: self.address, options: &options, scope, systems: Vec::new() };
        let system = server.get(&self.system().path)?;
        server.systems.push(system);
        work(&server)
    }

    /// Returns the system as it was at the login.
    pub(crate) fn system(&self) -> &System {
        &self.systems[0]
    }

    /// Fetches a resource; `None` if the BMC has none at this path.
    pub(crate) fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let mut attempt = 1;
        let mut resource = loop {
            match self.bmc.get(path) {
                Ok(resource) => break resource,
                Err(error) if error.is_not_found() => return Ok(None),
                Err(error)
                    if error.code == "status"
                        && error.kind == FaultKind::Unavailable
                        && attempt < MAX_ATTEMPTS =>
                {
                    self.scope.pause_for(RETRY_PAUSE, "it still fails")?;
                    attempt += 1;
                }
                Err(error) => return Err(error).context(self.scope.name),
            }
        };

        if let Some(properties) = resource.as_object_mut() {
            properties.entry("@odata.id").or_insert_with(|| path.into());
        }
        serde_json::from_value(resource).invalid(format!("{}: reading {path}", self.scope.name))
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.find(path)?.ok_or_else(|| Error::invalid(self.scope.name, format!("it has no resource {path}")))
    }

    /// Fetches the members of a collection; none if there is no link to it.
    pub(crate) fn members<T: DeserializeOwned>(&self, link: Option<&Link>) -> Result<Vec<T>> {
        let Some(link) = link.filter(|link| !link.path.is_empty()) else { return Ok(Vec::new()) };
        let collection: Collection = self.get(&link.path)?;
        collection.members.iter().map(|member| self.get(&member.path)).collect()
    }

    /// Fetches the system's managers. A service with one system need not link them.
    pub(crate) fn managers(&self) -> Result<Vec<Manager>> {
        let links = &self.system().links;
        match links.managed_by.as_ref().or(links.managers.as_ref()) {
            Some(links) => links.iter().map(|link| self.get(&link.path)).collect(),
            None if self.systems.len() == 1 => {
                self.members(self.get::<ServiceRoot>(ROOT_PATH)?.managers.as_ref())
            }
            None => Ok(Vec::new()),
        }
    }

    fn exchange(&self, method: &str, path: &str, body: Option<&Value>, etag: Option<&str>) -> Result<Reply> {
        self.bmc.exchange(method, path, body, etag).context(self.scope.name)
    }

    /// Waits for the task of an accepted request. If the BMC shows no task, the request counts as successful,
    /// and the caller has to read the resource back to be sure.
    fn await_task(&self, accepted: Reply) -> Result<Outcome> {
        let task: Task = serde_json::from_str(&accepted.body).unwrap_or_default();
        let Some(path) = accepted.location.or(task.path) else { return Ok(Ok(())) };

        let mut polls_without_task = 0;
        loop {
            let reply = self.exchange("GET", &path, None, None)?;
            match reply.status {
                404 if polls_without_task == MAX_POLLS_WITHOUT_TASK => return Ok(Ok(())),
                404 => polls_without_task += 1,
                202 | 429 | 503 => {}
                200..300 => {
                    let task = serde_json::from_str(&reply.body).unwrap_or_default();
                    if let Some(outcome) = task_outcome(&task) {
                        return Ok(outcome);
                    }
                }
                _ => return Ok(Err(Refusal::from_reply(reply))),
            }

            self.scope.pause("its task has not ended")?;
        }
    }

    /// Repeats a request while the BMC asks for that, and a few times after an error that may pass.
    fn send(&self, method: &str, path: &str, body: Option<&Value>, etag: Option<&str>) -> Result<Outcome> {
        let mut attempt = 1;
        loop {
            let reply = self.exchange(method, path, body, etag)?;
            let refusal = match reply.status {
                202 => return self.await_task(reply),
                200..300 => return Ok(Ok(())),
                _ => Refusal::from_reply(reply),
            };

            if refusal.is_busy() {
                self.scope.pause("it is still busy")?;
            } else if (refusal.is_server_error() || refusal.is_state_conflict()) && attempt < MAX_ATTEMPTS {
                self.scope.pause_for(RETRY_PAUSE, "it still fails")?;
                attempt += 1;
            } else {
                return Ok(Err(refusal));
            }
        }
    }

    pub(crate) fn post(&self, path: &str, body: Option<&Value>) -> Result<Outcome> {
        self.send("POST", path, body, None)
    }

    /// Sends the resource's `ETag`, since some BMCs require it. Others reject its weak form (`W/`), or any at all. So
    /// after status 412 (Precondition Failed), the request is repeated with the strong form, and then without one.
    pub(crate) fn patch(&self, path: &str, body: &Value) -> Result<Outcome> {
        let current = self.exchange("GET", path, None, None)?;
        let in_body = serde_json::from_str::<Version>(&current.body).ok().map(|version| version.etag);

        if let Some(etag) = current.etag.or(in_body).filter(|etag| !etag.is_empty()) {
            for etag in [&etag, etag.trim_start_matches("W/")] {
                match self.send("PATCH", path, Some(body), Some(etag))? {
                    Err(refusal) if refusal.status == Some(412) => {}
                    outcome => return Ok(outcome),
                }
            }
        }
        self.send("PATCH", path, Some(body), None)
    }
}
