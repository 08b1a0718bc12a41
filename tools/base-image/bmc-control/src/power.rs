//! Switches a Redfish system on and off.

use cli::{Error, Result};
use serde_json::json;

use crate::resources::{Action, ActionInfo, PowerState, System};
use crate::server::Server;

pub(crate) fn state(server: &Server) -> Result<PowerState> {
    let system: System = server.get(&server.system().path)?;
    Ok(system.power_state.unwrap_or(PowerState::Other))
}

/// A request that switches a system one way.
pub(crate) struct Switch {
    target: String,
    reset_type: &'static str,
    goal: PowerState,
}

/// Returns the reset types that an action takes; none if the BMC does not list them.
fn reset_types(server: &Server, action: &Action) -> Result<Vec<String>> {
    if let Some(types) = &action.reset_types {
        return Ok(types.clone());
    }

    let Some(path) = &action.info else { return Ok(Vec::new()) };
    let parameters = server.find::<ActionInfo>(path)?.map_or_default(|info| info.parameters);
    let parameter = parameters.into_iter().find(|parameter| parameter.name == "ResetType");
    Ok(parameter.and_then(|parameter| parameter.allowable_values).unwrap_or_default())
}

impl Switch {
    /// Fails if the system cannot be switched this way. It changes nothing.
    pub(crate) fn find(server: &Server, is_on: bool) -> Result<Self> {
        let (goal, candidates, name) = if is_on {
            (PowerState::On, &["On", "ForceOn"][..], "on")
        } else {
            (PowerState::Off, &["ForceOff"][..], "off")
        };
        let unable = || Error::invalid(server.scope.name, format!("it cannot switch the power {name}"));

        let action = server.system().actions.reset.as_ref().ok_or_else(unable)?;
        let target = action.target.clone().ok_or_else(unable)?;
        let allowed = reset_types(server, action)?;
        let is_allowed =
            |candidate: &&str| allowed.is_empty() || allowed.iter().any(|kind| kind == candidate);
        let reset_type = candidates.iter().copied().find(is_allowed).ok_or_else(unable)?;
        Ok(Self { target, reset_type, goal })
    }

    pub(crate) fn apply(&self, server: &Server) -> Result<()> {
        let body = json!({"ResetType": self.reset_type});
        while let Err(refusal) = server.post(&self.target, Some(&body))? {
            // Some BMCs refuse the state that the system has already.
            if state(server)? == self.goal {
                return Ok(());
            }
            // iDRAC 10 reports a conflict just after a power-off.
            if refusal.status != Some(409) && !refusal.is_state_conflict() {
                return Err(refusal.to_error(server.scope.name, "to switch"));
            }
            server.scope.pause("it still refuses to switch")?;
        }

        server.scope.wait_until("its power has not changed", || Ok(state(server)? == self.goal))
    }
}
