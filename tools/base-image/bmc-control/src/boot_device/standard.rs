//! The boot source override of Redfish.

use cli::{Error, Result};
use serde_json::{Value, json};

use crate::refusal::Outcome;
use crate::resources::{PendingSettings, Properties, System};
use crate::server::Server;

const TARGET: &str = "BootSourceOverrideTarget";
const ENABLED: &str = "BootSourceOverrideEnabled";
const MODE: &str = "BootSourceOverrideMode";
/// This model lists `UsbCd` like the others of Supermicro, but needs `Cd`.
const SUPERMICRO_WITH_CD: &str = "ARS-111GL-NHR";

/// A system's override at one moment. Its properties may be spread over the system and its pending settings.
pub(crate) struct Override {
    system: System,
    /// The path of the pending settings, and their properties.
    pending: Option<(String, Properties)>,
}

fn cd_target(system: &System) -> &'static str {
    let allowed = system.boot.get(&format!("{TARGET}@Redfish.AllowableValues")).and_then(Value::as_array);
    let is_allowed = |target: &str| allowed.is_some_and(|targets| targets.contains(&target.into()));

    let has_usb_drive =
        system.is_made_by("supermicro") && system.model.as_deref() != Some(SUPERMICRO_WITH_CD);
    if is_allowed("UsbCd") && (has_usb_drive || !is_allowed("Cd")) { "UsbCd" } else { "Cd" }
}

impl Override {
    pub(super) fn read(server: &Server) -> Result<Self> {
        let system: System = server.get(&server.system().path)?;

        let mut pending = None;
        if let Some(link) = system.settings.as_ref().and_then(|settings| settings.settings_object.as_ref())
            && !link.path.is_empty()
            && let Some(settings) = server.find::<PendingSettings>(&link.path)?
        {
            pending = Some((link.path.clone(), settings.boot));
        }
        Ok(Self { system, pending })
    }

    /// Returns the value that the next boot uses.
    fn value(&self, name: &str) -> Option<&str> {
        let pending = self.pending.as_ref().and_then(|(_, properties)| properties.get(name)?.as_str());
        pending.or_else(|| self.system.boot.get(name)?.as_str())
    }

    /// Returns the resource that takes a property.
    fn path_of(&self, name: &str) -> &str {
        match &self.pending {
            Some((path, properties)) if properties.contains_key(name) => path,
            _ => &self.system.path,
        }
    }

    fn has_cd(&self) -> bool {
        self.value(TARGET) == Some(cd_target(&self.system)) && self.value(ENABLED) != Some("Disabled")
    }

    /// Sends each property to the resource that lists it.
    fn write(&self, server: &Server, values: &[(&str, &str)]) -> Result<Outcome> {
        let pending_path = self.pending.iter().map(|(path, _)| path);
        for path in pending_path.chain([&self.system.path]) {
            let own = values.iter().filter(|(name, _)| self.path_of(name) == path);
            let properties: Value = own.copied().collect();
            if properties == json!({}) {
                continue;
            }

            if let Err(refusal) = server.patch(path, &json!({"Boot": properties}))? {
                return Ok(Err(refusal));
            }
        }

        Ok(Ok(()))
    }

    /// Returns the target, and those of the other values that differ.
    fn without_repeats<'a>(&self, values: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let is_needed = |(name, value): &(&str, &str)| *name == TARGET || self.value(name) != Some(value);
        values.iter().copied().filter(is_needed).collect()
    }

    /// Writes back the values of this moment.
    pub(super) fn restore(&self, server: &Server) -> Result<Outcome> {
        let found: Vec<_> =
            [TARGET, ENABLED, MODE].into_iter().filter_map(|name| Some((name, self.value(name)?))).collect();
        let current = Self::read(server)?;
        if found.iter().all(|(name, value)| current.value(name) == Some(value)) {
            return Ok(Ok(()));
        }

        if current.write(server, &current.without_repeats(&found))?.is_ok() {
            return Ok(Ok(()));
        }
        current.write(server, &found)
    }
}

pub(super) fn has_cd(server: &Server) -> Result<bool> {
    Ok(Override::read(server)?.has_cd())
}

/// Some BMCs refuse a value that they have already, and setting the mode again can reset Secure Boot. Those of Supermicro
/// and AMI need all values in each request, which is why that is the second attempt.
pub(super) fn choose_cd(server: &Server) -> Result<Outcome> {
    let before = Override::read(server)?;
    let mut complete = vec![(TARGET, cd_target(&before.system)), (ENABLED, "Once")];
    if before.value(MODE).is_some() {
        complete.push((MODE, "UEFI"));
    }

    let minimal = before.without_repeats(&complete);
    let mut is_chosen = false;
    if minimal != complete && !before.system.is_made_by("supermicro") {
        match before.write(server, &minimal)? {
            Ok(()) => is_chosen = has_cd(server)?,
            Err(refusal) if refusal.is_state_conflict() => return Ok(Err(refusal)),
            Err(_) => {}
        }
    }

    if !is_chosen && let Err(refusal) = before.write(server, &complete)? {
        return Ok(Err(refusal));
    }

    let after = Override::read(server)?;
    if !after.has_cd() {
        let [target, enabled] = [TARGET, ENABLED].map(|name| after.value(name).unwrap_or("no value"));
        let reason = format!("it has accepted the boot device, but still has {target}, {enabled}");
        return Err(Error::unavailable(server.scope.name, reason));
    }
    if after.value(ENABLED) == Some("Continuous") {
        let name = server.scope.name;
        cli::warn(format!("{name}: it keeps the boot device, so the image boots until it is ejected"));
    }

    Ok(Ok(()))
}
