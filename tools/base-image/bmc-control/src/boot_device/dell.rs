//! The boot device of an iDRAC. Except in the firmware 6 and 7 of iDRAC 9, the standard override means the physical drive.

use cli::{Error, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use super::BootDevice;
use crate::refusal::Outcome;
use crate::resources::{Action, Manager};
use crate::server::Server;

const VIRTUAL_CD: &str = "VCD-DVD";

/// Returns the means by which this iDRAC boots from its virtual CD; `None` if the standard override does that.
pub(super) fn find(server: &Server) -> Result<Option<BootDevice>> {
    let managers = server.managers()?;
    if managers.is_empty() || managers.iter().any(takes_standard_override) {
        return Ok(None);
    }

    for manager in &managers {
        if let Some(attributes) = Attributes::find(server, manager)? {
            return Ok(Some(BootDevice::DellAttributes(attributes)));
        }
        if let Some(import) = Import::find(manager) {
            return Ok(Some(BootDevice::DellImport(import)));
        }
    }

    Err(Error::invalid(server.scope.name, "it cannot boot from its virtual CD")
        .hint("update the firmware of the iDRAC; or attach the image by hand, and run host-install"))
}

fn takes_standard_override(manager: &Manager) -> bool {
    let major = manager.firmware_version.as_ref().and_then(|version| version.split('.').next());
    matches!(major, Some("6" | "7"))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AttributesResource {
    #[serde(default)]
    attributes: ServerBoot,
}

#[derive(Default, PartialEq, Eq, Deserialize)]
struct ServerBoot {
    #[serde(rename = "ServerBoot.1.FirstBootDevice")]
    device: Option<String>,
    #[serde(rename = "ServerBoot.1.BootOnce")]
    once: Option<String>,
}

/// The resource `Attributes` of iDRAC 9 and 10, with the values that it had.
pub(crate) struct Attributes {
    path: String,
    found: ServerBoot,
}

impl Attributes {
    fn find(server: &Server, manager: &Manager) -> Result<Option<Self>> {
        let suffix = format!("/{}", manager.id);
        let path = match manager.dell_attributes().iter().find(|link| link.path.ends_with(&suffix)) {
            Some(link) => link.path.clone(),
            None => format!("{}/Attributes", manager.path),
        };

        match server.find::<AttributesResource>(&path)? {
            Some(resource) if resource.attributes.device.is_some() => {
                Ok(Some(Self { path, found: resource.attributes }))
            }
            _ => Ok(None),
        }
    }

    fn read(&self, server: &Server) -> Result<ServerBoot> {
        Ok(server.get::<AttributesResource>(&self.path)?.attributes)
    }

    fn write(&self, server: &Server, device: &str, once: &str) -> Result<Outcome> {
        let attributes = json!({"ServerBoot.1.BootOnce": once, "ServerBoot.1.FirstBootDevice": device});
        server.patch(&self.path, &json!({"Attributes": attributes}))
    }

    pub(super) fn has_cd(&self, server: &Server) -> Result<bool> {
        Ok(self.read(server)?.device.as_deref() == Some(VIRTUAL_CD))
    }

    pub(super) fn choose_cd(&self, server: &Server) -> Result<Outcome> {
        let outcome = self.write(server, VIRTUAL_CD, "Enabled")?;
        if outcome.is_ok() && !self.has_cd(server)? {
            return Err(Error::unavailable(
                server.scope.name,
                "it has accepted the boot device, but still has another",
            ));
        }
        Ok(outcome)
    }

    pub(super) fn restore(&self, server: &Server) -> Result<Outcome> {
        if self.read(server)? == self.found {
            return Ok(Ok(()));
        }

        let device = self.found.device.as_deref().unwrap_or("Normal");
        self.write(server, device, self.found.once.as_deref().unwrap_or("Enabled"))
    }
}

/// The action `ImportSystemConfiguration`, which is all that iDRAC 7 and 8 have.
pub(crate) struct Import {
    target: String,
    manager_id: String,
    /// The parts of the server that the import may change.
    components: Value,
}

impl Import {
    fn find(manager: &Manager) -> Option<Self> {
        let mut actions = manager.actions.oem.iter();
        let (_, action) = actions.find(|(name, _)| name.ends_with("Manager.ImportSystemConfiguration"))?;
        let target = Action::deserialize(action).ok()?.target?;

        // The 12th and 13th generation take one name, and later ones a list.
        let model = manager.model.as_deref().unwrap_or_default();
        let is_old = model.starts_with("12") || model.starts_with("13");
        let components = if is_old { json!("ALL") } else { json!(["IDRAC"]) };
        Some(Self { target, manager_id: manager.id.clone(), components })
    }

    /// Imports a profile with the device for the next boot. The job fails if there is white space between the elements.
    fn write(&self, server: &Server, device: &str) -> Result<Outcome> {
        let attribute = |name, value| format!(r#"<Attribute Name="ServerBoot.1#{name}">{value}</Attribute>"#);
        let profile = format!(
            r#"<SystemConfiguration><Component FQDD="{}">{}{}</Component></SystemConfiguration>"#,
            self.manager_id,
            attribute("BootOnce", "Enabled"),
            attribute("FirstBootDevice", device)
        );

        let body = json!({"ImportBuffer": profile, "ShareParameters": {"Target": self.components}});
        match server.post(&self.target, Some(&body))? {
            // The job has found these values already.
            Err(refusal) if refusal.mentions("No changes") => Ok(Ok(())),
            outcome => Ok(outcome),
        }
    }

    pub(super) fn choose_cd(&self, server: &Server) -> Result<Outcome> {
        self.write(server, VIRTUAL_CD)
    }

    /// Returns to the usual order, since the earlier device cannot be read.
    pub(super) fn restore(&self, server: &Server) -> Result<Outcome> {
        self.write(server, "Normal")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_versions_of_idrac_take_the_standard_override() {
        let takes_override = |version: &str| {
            let manager = json!({"@odata.id": "/m", "FirmwareVersion": version});
            takes_standard_override(&serde_json::from_value(manager).unwrap())
        };
        assert_eq!(
            ["2.86.86.86", "5.10.50.00", "6.10.80.00", "7.00.00.00", "1.20.25.00"].map(takes_override),
            [false, false, true, true, false]
        );
    }
}
