//! Converts a manifest's settings to records for the `get` subcommand.

use calico::{InstallMethod, Setting, SettingKind, SettingState, encap_name, pool_encapsulations};
use cli::Input;
use cluster_records::{CalicoSetting, CalicoState};
use values::cidr::Family;

/// Returns a record for each setting in manifest order, followed by those for encapsulation.
pub(crate) fn records(settings: &[Setting], file: &Input) -> Vec<CalicoSetting> {
    let setting_records = settings.iter().filter_map(|setting| {
        let name = setting_name(setting.kind)?;
        // Canal leaves these settings to flannel, so their absence is not worth reporting.
        let is_unused =
            setting.install_method == InstallMethod::Canal && setting.state == SettingState::Absent;
        let value = setting.value.clone();
        if is_unused { None } else { Some(setting_record(setting, file, name, value)) }
    });

    let encapsulations = pool_encapsulations(settings)
        .into_iter()
        .filter(|config| config.setting.install_method != InstallMethod::Canal);
    let encapsulations = encapsulations.map(|config| {
        let value = config.encap.map_or(config.raw_value, |encap| encap_name(encap).to_owned());
        let effective = config.encap.map(|encap| encap_name(encap).to_owned());
        let record = setting_record(config.setting, file, "encap", Some(value));
        CalicoSetting {
            value: if config.setting.state == SettingState::Active { record.value } else { None },
            effective,
            ..record
        }
    });
    setting_records.chain(encapsulations).collect()
}

fn setting_name(kind: SettingKind) -> Option<&'static str> {
    Some(match kind {
        SettingKind::Cidr => "cidr",
        SettingKind::FlannelNetwork => "network",
        SettingKind::BlockSize => "block-size",
        SettingKind::Autodetect => "autodetect",
        SettingKind::Mtu => "mtu",
        SettingKind::Backend => "backend",
        // Encapsulation settings are combined into records of their own.
        SettingKind::Encap
        | SettingKind::Ipip
        | SettingKind::Vxlan
        | SettingKind::NodeAddress
        | SettingKind::Ipv6Support
        | SettingKind::Wireguard
        | SettingKind::AssignIpv6 => return None,
    })
}

fn setting_record(setting: &Setting, file: &Input, name: &str, value: Option<String>) -> CalicoSetting {
    let default_value = match (setting.kind, setting.family) {
        (SettingKind::BlockSize, Some(Family::V6)) => Some("122"),
        (SettingKind::BlockSize, _) => Some("26"),
        (SettingKind::Autodetect, _) => Some("first-found"),
        _ => None,
    };

    let is_active = setting.state == SettingState::Active;
    CalicoSetting {
        file: file.to_string(),
        line: setting.line,
        object: setting.object.clone(),
        field: setting.field.clone(),
        setting: name.to_owned(),
        family: setting.family.map(|family| if family == Family::V4 { "ipv4" } else { "ipv6" }.to_owned()),
        state: match setting.state {
            SettingState::Active => CalicoState::Active,
            SettingState::Commented => CalicoState::Commented,
            SettingState::Incomplete => CalicoState::Half,
            SettingState::Absent => CalicoState::Absent,
        },
        effective: value
            .clone()
            .filter(|_| is_active)
            .or_else(|| if is_active { None } else { default_value.map(str::to_owned) }),
        value,
    }
}
