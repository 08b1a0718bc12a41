//! Determines the effective encapsulation of each IP pool from its settings.

use platform::Encap;
use values::cidr::Family;

use crate::convert::{self, EncapMode};
use crate::setting::{Setting, SettingKind, SettingState};

/// The effective encapsulation of an IP pool.
#[derive(Clone, Debug)]
pub struct PoolEncapsulation<'a, 's> {
    /// The setting that determines the encapsulation, for reporting its line and state.
    pub setting: &'a Setting<'s>,
    /// The encapsulation; `None` if the values are invalid or contradict each other.
    pub encap: Option<Encap>,
    /// The configured values as written in the manifest, for messages.
    pub raw_value: String,
}

/// Returns the encapsulation of every pool.
pub fn pool_encapsulations<'a, 's>(settings: &'a [Setting<'s>]) -> Vec<PoolEncapsulation<'a, 's>> {
    let mut encapsulations = Vec::new();
    for setting in settings {
        let active_value =
            if setting.state == SettingState::Active { setting.value.as_deref() } else { None };
        match (setting.kind, setting.family) {
            (SettingKind::Encap, _) => encapsulations.push(PoolEncapsulation {
                setting,
                // IP-in-IP is the operator's default.
                encap: active_value.map_or(Some(Encap::Ipip), convert::parse_operator_encap),
                raw_value: active_value.unwrap_or("nothing").to_owned(),
            }),
            (SettingKind::Vxlan, family)
                if !(family == Some(Family::V6) && setting.state == SettingState::Absent) =>
            {
                let ipip = settings.iter().find(|other| {
                    (other.kind, other.family) == (SettingKind::Ipip, family)
                        && other.object == setting.object
                });
                encapsulations.push(from_mode_variables(ipip, setting));
            }
            _ => {}
        }
    }

    encapsulations
}

fn from_mode_variables<'a, 's>(
    ipip: Option<&'a Setting<'s>>,
    vxlan: &'a Setting<'s>,
) -> PoolEncapsulation<'a, 's> {
    let active_value = |setting: &Setting| match &setting.value {
        Some(active_value) if setting.state == SettingState::Active => active_value.clone(),
        _ => String::new(),
    };
    let mode = |setting: Option<&Setting>| {
        setting.map_or(Some(EncapMode::Never), |s| convert::parse_encap_mode(&active_value(s)))
    };
    let ipip_mode = mode(ipip);

    let vxlan_mode = mode(Some(vxlan));
    let deciding_setting = ipip.filter(|_| ipip_mode != Some(EncapMode::Never)).unwrap_or(vxlan);
    let configured_settings =
        ipip.into_iter().chain([vxlan]).filter(|setting| !active_value(setting).is_empty());

    PoolEncapsulation {
        setting: deciding_setting,
        encap: ipip_mode.zip(vxlan_mode).and_then(|(ipip, vxlan)| convert::encap_from_modes(ipip, vxlan)),
        raw_value: configured_settings
            .map(|setting| format!("{}={}", setting.field, active_value(setting)))
            .collect::<Vec<_>>()
            .join(", "),
    }
}
