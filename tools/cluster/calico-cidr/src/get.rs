//! Settings as records.

use calico::{InstallMethod, Setting, SettingKind, SettingState, encap_name, pool_encapsulations};
use cidr::Family;
use cli::Input;
use cluster_records::{CalicoSetting, CalicoState};

/// What the manifest says, in its order, wrappings last.
pub(crate) fn records(settings: &[Setting], file: &Input) -> Vec<CalicoSetting> {
    let plain = settings.iter().filter_map(|setting| {
        let word = word(setting.kind)?;
        // What canal leaves to flannel is no news.
        let idle = setting.install_method == InstallMethod::Canal && setting.state == SettingState::Absent;
        let value = setting.value.clone();
        (!idle).then(|| record(setting, file, word, value))
    });
    let wrapped = pool_encapsulations(settings)
        .into_iter()
        .filter(|wrapping| wrapping.setting.install_method != InstallMethod::Canal);
    let wrapped = wrapped.map(|wrapping| {
        let value = wrapping.encap.map_or(wrapping.raw_value, |encap| encap_name(encap).to_owned());
        let known = wrapping.encap.map(|encap| encap_name(encap).to_owned());
        let record = record(wrapping.setting, file, "encap", Some(value));
        CalicoSetting {
            value: record.value.filter(|_| wrapping.setting.state == SettingState::Active),
            effective: known,
            ..record
        }
    });
    plain.chain(wrapped).collect()
}

fn word(name: SettingKind) -> Option<&'static str> {
    Some(match name {
        SettingKind::Cidr => "cidr",
        SettingKind::FlannelNetwork => "network",
        SettingKind::BlockSize => "block-size",
        SettingKind::Autodetect => "autodetect",
        SettingKind::Mtu => "mtu",
        SettingKind::Backend => "backend",
        // Wrappings come on their own.
        SettingKind::Encap
        | SettingKind::Ipip
        | SettingKind::Vxlan
        | SettingKind::NodeAddress
        | SettingKind::Ipv6Support
        | SettingKind::AssignIpv6 => return None,
    })
}

fn record(setting: &Setting, file: &Input, word: &str, value: Option<String>) -> CalicoSetting {
    let default = match (setting.kind, setting.family) {
        (SettingKind::BlockSize, Some(Family::V6)) => Some("122"),
        (SettingKind::BlockSize, _) => Some("26"),
        (SettingKind::Autodetect, _) => Some("first-found"),
        _ => None,
    };
    let counts = setting.state == SettingState::Active;
    CalicoSetting {
        file: file.to_string(),
        line: setting.line,
        object: setting.object.clone(),
        field: setting.field.clone(),
        setting: word.to_owned(),
        family: setting.family.map(|family| if family == Family::V4 { "ipv4" } else { "ipv6" }.to_owned()),
        state: match setting.state {
            SettingState::Active => CalicoState::Active,
            SettingState::Commented => CalicoState::Commented,
            SettingState::Incomplete => CalicoState::Half,
            SettingState::Absent => CalicoState::Absent,
        },
        effective: value
            .clone()
            .filter(|_| counts)
            .or_else(|| default.filter(|_| !counts).map(str::to_owned)),
        value,
    }
}
