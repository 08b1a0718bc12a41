//! The Redfish resources that booting needs. Vendors leave properties out, or set them to null, so most are optional.

use std::collections::BTreeMap;

use redfish::lenient;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    input: D,
) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

/// The path of another resource; empty if there is none.
#[derive(Clone, Default, Deserialize)]
pub(crate) struct Link {
    #[serde(rename = "@odata.id", default, deserialize_with = "null_as_default")]
    pub(crate) path: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Collection {
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) members: Vec<Link>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceRoot {
    pub(crate) systems: Option<Link>,
    pub(crate) managers: Option<Link>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct Action {
    pub(crate) target: Option<String>,
    #[serde(rename = "ResetType@Redfish.AllowableValues")]
    pub(crate) reset_types: Option<Vec<String>>,
    #[serde(rename = "@Redfish.ActionInfo")]
    pub(crate) info: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
pub(crate) struct Actions {
    #[serde(rename = "#ComputerSystem.Reset")]
    pub(crate) reset: Option<Action>,
    #[serde(rename = "#VirtualMedia.InsertMedia")]
    pub(crate) insert_media: Option<Action>,
    #[serde(rename = "#VirtualMedia.EjectMedia")]
    pub(crate) eject_media: Option<Action>,
    /// The vendor's actions, by their names.
    #[serde(rename = "Oem", default, deserialize_with = "null_as_default")]
    pub(crate) oem: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ActionInfo {
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) parameters: Vec<Parameter>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Parameter {
    pub(crate) name: String,
    pub(crate) allowable_values: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum PowerState {
    On,
    Off,
    PoweringOn,
    PoweringOff,
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct System {
    #[serde(rename = "@odata.id")]
    pub(crate) path: String,
    #[serde(rename = "UUID")]
    pub(crate) uuid: Option<String>,
    pub(crate) manufacturer: Option<String>,
    pub(crate) model: Option<String>,
    pub(crate) serial_number: Option<String>,
    pub(crate) power_state: Option<PowerState>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) boot: BootOverride,
    #[serde(rename = "@Redfish.Settings")]
    pub(crate) settings: Option<SettingsLink>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) actions: Actions,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) links: SystemLinks,
    pub(crate) virtual_media: Option<Link>,
    pub(crate) storage: Option<Link>,
    pub(crate) ethernet_interfaces: Option<Link>,
}

impl System {
    pub(crate) fn is_made_by(&self, vendor: &str) -> bool {
        self.manufacturer.as_ref().is_some_and(|name| name.to_lowercase().starts_with(vendor))
    }
}

/// The section `Boot` of a system, or of its pending settings.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct BootOverride {
    #[serde(rename = "BootSourceOverrideTarget")]
    target: BootValue,
    #[serde(rename = "BootSourceOverrideEnabled")]
    enabled: BootValue,
    #[serde(rename = "BootSourceOverrideMode")]
    mode: BootValue,
    #[serde(rename = "BootSourceOverrideTarget@Redfish.AllowableValues", deserialize_with = "lenient::list")]
    allowed_targets: Vec<String>,
}

impl BootOverride {
    fn get(&self, property: BootProperty) -> &BootValue {
        match property {
            BootProperty::Target => &self.target,
            BootProperty::Enabled => &self.enabled,
            BootProperty::Mode => &self.mode,
        }
    }

    pub(crate) fn value(&self, property: BootProperty) -> Option<&str> {
        match self.get(property) {
            BootValue::Set(value) => Some(value),
            BootValue::Unlisted | BootValue::Unset => None,
        }
    }

    /// Whether the resource has the property, with or without a value.
    pub(crate) fn lists(&self, property: BootProperty) -> bool {
        !matches!(self.get(property), BootValue::Unlisted)
    }

    pub(crate) fn allows_target(&self, target: &str) -> bool {
        self.allowed_targets.iter().any(|allowed| allowed == target)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BootProperty {
    Target,
    Enabled,
    Mode,
}

impl BootProperty {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Target => "BootSourceOverrideTarget",
            Self::Enabled => "BootSourceOverrideEnabled",
            Self::Mode => "BootSourceOverrideMode",
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(from = "Value")]
enum BootValue {
    #[default]
    Unlisted,
    /// The property is null, or not a string. The resource takes it all the same.
    Unset,
    Set(String),
}

impl From<Value> for BootValue {
    fn from(value: Value) -> Self {
        match value {
            Value::String(text) => Self::Set(text),
            _ => Self::Unset,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SystemLinks {
    pub(crate) managed_by: Option<Vec<Link>>,
    pub(crate) managers: Option<Vec<Link>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SettingsLink {
    pub(crate) settings_object: Option<Link>,
}

/// The values that a system takes at its next start.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PendingSettings {
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) boot: BootOverride,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Manager {
    #[serde(rename = "@odata.id")]
    pub(crate) path: String,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) id: String,
    pub(crate) model: Option<String>,
    pub(crate) firmware_version: Option<String>,
    pub(crate) virtual_media: Option<Link>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) actions: Actions,
    #[serde(default, deserialize_with = "lenient::value")]
    links: ManagerLinks,
}

impl Manager {
    /// Returns the links of an iDRAC to its resources of attributes.
    pub(crate) fn dell_attributes(&self) -> &[Link] {
        &self.links.oem.dell.dell_attributes
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ManagerLinks {
    oem: OemLinks,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OemLinks {
    dell: DellLinks,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DellLinks {
    dell_attributes: Vec<Link>,
}

/// A resource of the type `VirtualMedia`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Drive {
    #[serde(rename = "@odata.id")]
    pub(crate) path: String,
    media_types: Option<Vec<String>>,
    /// Fujitsu's iRMC has the list under this name.
    #[serde(default, deserialize_with = "lenient::value")]
    media_type: Vec<String>,
    #[serde(rename = "Inserted", default, deserialize_with = "null_as_default")]
    pub(crate) is_inserted: bool,
    /// It may stay set after an ejection.
    pub(crate) image: Option<String>,
    image_name: Option<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) actions: Actions,
}

impl Drive {
    pub(crate) fn is_optical(&self) -> bool {
        let types = self.media_types.as_ref().unwrap_or(&self.media_type);
        types.iter().any(|kind| kind == "CD" || kind == "DVD")
    }

    /// Whether this image is inserted. Some BMCs keep only the file's name.
    pub(crate) fn holds(&self, url: &str) -> bool {
        let mut names = self.image.iter().chain(&self.image_name);
        self.is_inserted && names.any(|name| name == url || url.ends_with(&format!("/{name}")))
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Message {
    #[serde(rename = "Message")]
    pub(crate) text: Option<String>,
    #[serde(rename = "MessageId")]
    pub(crate) id: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Task {
    #[serde(rename = "@odata.id")]
    pub(crate) path: Option<String>,
    #[serde(rename = "TaskState")]
    pub(crate) state: Option<String>,
    #[serde(rename = "TaskStatus")]
    pub(crate) status: Option<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(crate) messages: Vec<Message>,
}

#[derive(Default, Deserialize)]
pub(crate) struct ErrorResponse {
    pub(crate) error: ErrorDetails,
}

#[derive(Default, Deserialize)]
pub(crate) struct ErrorDetails {
    pub(crate) message: Option<String>,
    #[serde(rename = "@Message.ExtendedInfo", default, deserialize_with = "null_as_default")]
    pub(crate) extended_info: Vec<Message>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_boot_property_without_a_value_is_still_listed() {
        let boot = json!({
            "BootSourceOverrideTarget": "Cd",
            "BootSourceOverrideEnabled": null,
            "BootSourceOverrideTarget@Redfish.AllowableValues": [null, "UsbCd"],
        });
        let boot = BootOverride::deserialize(boot).unwrap();

        let properties = [BootProperty::Target, BootProperty::Enabled, BootProperty::Mode];
        assert_eq!(properties.map(|property| boot.value(property)), [Some("Cd"), None, None]);
        assert_eq!(properties.map(|property| boot.lists(property)), [true, true, false]);
        assert!(boot.allows_target("UsbCd") && !boot.allows_target("Cd"));
    }

    #[test]
    fn a_manager_may_have_any_links() {
        let dell = json!({"Oem": {"Dell": {"DellAttributes": [{"@odata.id": "/a"}]}}});
        for (links, count) in [(dell, 1), (json!({"Oem": {"Hpe": {}}}), 0), (json!(null), 0)] {
            let manager = Manager::deserialize(json!({"@odata.id": "/m", "Links": links})).unwrap();
            assert_eq!(manager.dell_attributes().len(), count);
        }
    }
}
