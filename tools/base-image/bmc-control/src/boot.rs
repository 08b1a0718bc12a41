//! Makes a system that is off boot once from its virtual CD. The vendors' rules are those that Ironic and sushy record.

use cli::{Error, Result};
use serde_json::{Value, json};

use crate::server::{Server, items, path};

/// This model lists `UsbCd` like the others of Supermicro, but needs `Cd`.
const SUPERMICRO_WITH_CD: &str = "ARS-111GL-NHR";

fn is_made_by(system: &Value, vendor: &str) -> bool {
    system["Manufacturer"].as_str().is_some_and(|name| name.to_lowercase().starts_with(vendor))
}

fn cd_target(system: &Value) -> &'static str {
    let has_usb_cd = items(&system["Boot"]["BootSourceOverrideTarget@Redfish.AllowableValues"])
        .any(|target| target == "UsbCd");
    if is_made_by(system, "supermicro") && has_usb_cd && system["Model"] != SUPERMICRO_WITH_CD {
        "UsbCd"
    } else {
        "Cd"
    }
}

/// Only the firmware 6 and 7 of iDRAC 9 boots its virtual CD by the standard override.
fn dell_attributes(manager: &Value) -> Option<String> {
    let major = manager["FirmwareVersion"].as_str().and_then(|version| version.split('.').next());
    let id = format!("/{}", manager["Id"].as_str().unwrap_or_default());
    let linked =
        items(&manager["Links"]["Oem"]["Dell"]["DellAttributes"]).map(path).find(|link| link.ends_with(&id));
    (!matches!(major, Some("6" | "7")))
        .then(|| linked.map_or_else(|| format!("{}/Attributes", path(manager)), str::to_owned))
}

/// Changes a resource, and reads one of the properties back.
fn set(server: &Server, target: &str, section: &str, properties: &Value, decisive: &str) -> Result<Value> {
    server.check("the boot device", &server.patch(target, &json!({section: properties}))?)?;
    let current = server.get(&json!({"@odata.id": target}))?[section].take();
    if current[decisive] != properties[decisive] {
        return Err(Error::unavailable(
            server.scope.name,
            format!("it has accepted the boot device, but still has {}", current[decisive]),
        ));
    }
    Ok(current)
}

pub(crate) fn once_from_cd(server: &Server) -> Result<()> {
    let system = server.system();
    if is_made_by(system, "dell")
        && let Some(attributes) = server.managers()?.first().and_then(dell_attributes)
    {
        let properties =
            json!({"ServerBoot.1.BootOnce": "Enabled", "ServerBoot.1.FirstBootDevice": "VCD-DVD"});
        return set(server, &attributes, "Attributes", &properties, "ServerBoot.1.FirstBootDevice").map(drop);
    }
    let link = &system["@Redfish.Settings"]["SettingsObject"];
    let pending = (!path(link).is_empty()).then(|| server.get(link)).transpose()?;
    let has_override =
        pending.is_some_and(|settings| !settings["Boot"]["BootSourceOverrideTarget"].is_null());
    let target = path(if has_override { link } else { system });
    let set_override =
        |properties: &Value| set(server, target, "Boot", properties, "BootSourceOverrideTarget");
    let without_mode =
        json!({"BootSourceOverrideTarget": cd_target(system), "BootSourceOverrideEnabled": "Once"});
    let mut with_mode = without_mode.clone();
    with_mode["BootSourceOverrideMode"] = "UEFI".into();
    // Setting the mode again can reset Secure Boot, but the BMCs of Supermicro and AMI need it in each request.
    let current = match system["Boot"]["BootSourceOverrideMode"].as_str() {
        None => set_override(&without_mode),
        Some("UEFI") if !is_made_by(system, "supermicro") => {
            set_override(&without_mode).or_else(|_| set_override(&with_mode))
        }
        Some(_) => set_override(&with_mode),
    }?;
    if current["BootSourceOverrideEnabled"] == "Continuous" {
        cli::warn(format!(
            "{}: it keeps the boot device, so the image boots until it is ejected",
            server.scope.name
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_versions_of_idrac_take_the_standard_override() {
        let needs_attributes = |version: &str| {
            dell_attributes(&json!({"@odata.id": "/m", "FirmwareVersion": version})).is_some()
        };
        assert_eq!(
            ["2.86.86.86", "5.10.50.00", "6.10.80.00", "7.00.00.00", "1.20.25.00"].map(needs_attributes),
            [true, true, false, false, true]
        );
    }
}
