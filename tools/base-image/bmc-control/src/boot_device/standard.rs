//! The boot source override of Redfish.

use cli::{Error, Result};
use serde_json::{Map, json};

use crate::refusal::Outcome;
use crate::resources::BootProperty::{self, Enabled, Mode, Target};
use crate::resources::{BootOverride, PendingSettings, System};
use crate::server::Server;

/// This model lists `UsbCd` like the others of Supermicro, but needs `Cd`.
const SUPERMICRO_WITH_CD: &str = "ARS-111GL-NHR";

/// A system's override at one moment. Its properties may be spread over the system and its pending settings.
pub(crate) struct Override {
    system: System,
    pending: Option<Pending>,
}

/// The pending settings of a system.
struct Pending {
    path: String,
    boot: BootOverride,
}

/// A property and its value.
type Setting<'a> = (BootProperty, &'a str);

fn cd_target(system: &System) -> &'static str {
    let has_usb_drive =
        system.is_made_by("supermicro") && system.model.as_deref() != Some(SUPERMICRO_WITH_CD);
    let prefers_usb = has_usb_drive || !system.boot.allows_target("Cd");
    if prefers_usb && system.boot.allows_target("UsbCd") { "UsbCd" } else { "Cd" }
}

impl Override {
    pub(super) fn read(server: &Server) -> Result<Self> {
        let system: System = server.get(&server.system().path)?;

        let mut pending = None;
        if let Some(link) = system.settings.as_ref().and_then(|settings| settings.settings_object.as_ref())
            && !link.path.is_empty()
            && let Some(settings) = server.find::<PendingSettings>(&link.path)?
        {
            pending = Some(Pending { path: link.path.clone(), boot: settings.boot });
        }
        Ok(Self { system, pending })
    }

    /// Returns the value that the next boot uses.
    fn value(&self, property: BootProperty) -> Option<&str> {
        let pending = self.pending.as_ref().and_then(|pending| pending.boot.value(property));
        pending.or(self.system.boot.value(property))
    }

    /// Returns the resource that takes a property.
    fn path_of(&self, property: BootProperty) -> &str {
        match &self.pending {
            Some(pending) if pending.boot.lists(property) => &pending.path,
            _ => &self.system.path,
        }
    }

    fn has_cd(&self) -> bool {
        self.value(Target) == Some(cd_target(&self.system)) && self.value(Enabled) != Some("Disabled")
    }

    /// Sends each property to the resource that lists it.
    fn write(&self, server: &Server, settings: &[Setting]) -> Result<Outcome> {
        let pending_path = self.pending.iter().map(|pending| &pending.path);
        for path in pending_path.chain([&self.system.path]) {
            let mut properties = Map::new();
            for &(property, value) in settings {
                if self.path_of(property) == path {
                    properties.insert(property.name().to_owned(), value.into());
                }
            }
            if properties.is_empty() {
                continue;
            }

            if let Err(refusal) = server.patch(path, &json!({"Boot": properties}))? {
                return Ok(Err(refusal));
            }
        }

        Ok(Ok(()))
    }

    /// Returns the target, and those of the other values that differ.
    fn without_repeats<'a>(&self, settings: &[Setting<'a>]) -> Vec<Setting<'a>> {
        let mut needed = settings.to_vec();
        needed.retain(|&(property, value)| property == Target || self.value(property) != Some(value));
        needed
    }

    /// Writes back the values of this moment.
    pub(super) fn restore(&self, server: &Server) -> Result<Outcome> {
        let found: Vec<_> = [Target, Enabled, Mode]
            .into_iter()
            .filter_map(|property| Some((property, self.value(property)?)))
            .collect();
        let current = Self::read(server)?;
        if found.iter().all(|&(property, value)| current.value(property) == Some(value)) {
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

/// Makes the virtual CD the device of the next boot, and reads that back.
///
/// The first attempt sends only the target and the values that differ: some BMCs refuse a value that they have already,
/// and setting the mode again can reset Secure Boot. The second attempt sends all values, which the BMCs of AMI and
/// Supermicro need. Supermicro gets only the second.
pub(super) fn choose_cd(server: &Server) -> Result<Outcome> {
    let before = Override::read(server)?;
    let mut complete = vec![(Target, cd_target(&before.system)), (Enabled, "Once")];
    if before.value(Mode).is_some() {
        complete.push((Mode, "UEFI"));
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
        let target = after.value(Target).unwrap_or("no value");
        let enabled = after.value(Enabled).unwrap_or("no value");
        let reason = format!("it has accepted the boot device, but still has {target}, {enabled}");
        return Err(Error::unavailable(server.scope.name, reason));
    }
    if after.value(Enabled) == Some("Continuous") {
        let name = server.scope.name;
        cli::warn(format!("{name}: it keeps the boot device, so the image boots until it is ejected"));
    }

    Ok(Ok(()))
}
