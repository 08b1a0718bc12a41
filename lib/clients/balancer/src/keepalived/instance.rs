//! Parses VRRP instances from keepalived's JSON and text dumps.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use cluster_records::VrrpState;
use serde::Deserialize;

/// One VRRP instance of a running keepalived.
#[derive(Clone, Debug, PartialEq)]
pub struct Instance {
    /// The name of the `vrrp_instance` in keepalived's configuration.
    pub name: String,
    /// The network interface; `None` if the dump does not name one.
    pub interface: Option<String>,
    /// The VRRP state; `None` if this crate does not know the reported one.
    pub state: Option<VrrpState>,
    /// The current priority, including tracking weights.
    pub effective_priority: Option<u8>,
    /// The virtual IP addresses that the instance must hold as master.
    pub vips: Vec<IpAddr>,
    /// The time of the last state transition; `None` if there was none.
    pub last_transition: Option<SystemTime>,
}

#[derive(Deserialize)]
struct JsonEntry {
    data: JsonInstance,
}

#[derive(Deserialize)]
struct JsonInstance {
    iname: String,
    ifp_ifname: Option<String>,
    state: Option<i64>,
    effective_priority: Option<u8>,
    last_transition: Option<f64>,
    #[serde(default)]
    vips: Vec<String>,
    #[serde(default)]
    evips: Vec<String>,
}

/// Parses a JSON dump; `None` if it is invalid or still incomplete.
pub(crate) fn from_json(dump: &[u8]) -> Option<Vec<Instance>> {
    let entries: Vec<JsonEntry> = serde_json::from_slice(dump).ok()?;
    Some(entries.into_iter().map(|entry| convert_instance(entry.data)).collect())
}

fn convert_instance(data: JsonInstance) -> Instance {
    Instance {
        name: data.iname,
        interface: data.ifp_ifname.filter(|name| !name.is_empty()),
        // keepalived's vrrp.h: 0 init, 1 backup, 2 master, 3 fault.
        state: match data.state {
            Some(0) => Some(VrrpState::Init),
            Some(1) => Some(VrrpState::Backup),
            Some(2) => Some(VrrpState::Master),
            Some(3) => Some(VrrpState::Fault),
            _ => None,
        },
        effective_priority: data.effective_priority,
        vips: data.vips.iter().chain(&data.evips).filter_map(|vip| parse_address(vip)).collect(),
        last_transition: data.last_transition.and_then(parse_timestamp),
    }
}

/// Parses the instances of a text dump (`keepalived.data`):
///
/// ```text
///  VRRP Instance = VI_1
///    State = MASTER
///    Virtual IP (1):
///      10.77.0.100 dev eth0 scope global set
/// ```
pub(crate) fn from_text(dump: &str) -> Vec<Instance> {
    let mut instances: Vec<Instance> = Vec::new();
    let mut in_addresses = false;
    for line in dump.lines() {
        let (key, value) = line.split_once(" = ").map_or((line.trim(), ""), |(k, v)| (k.trim(), v.trim()));
        let indent = line.len() - line.trim_start().len();
        if key == "VRRP Instance" {
            instances.push(Instance {
                name: value.to_owned(),
                interface: None,
                state: None,
                effective_priority: None,
                vips: Vec::new(),
                last_transition: None,
            });
        }

        let Some(instance) = instances.last_mut() else { continue };
        // The next section of the dump starts here; its keys do not belong to the last instance.
        if indent < 3 && key != "VRRP Instance" {
            break;
        }

        match key {
            "State" => instance.state = crate::keepalived::parse_state(value),
            "Interface" => instance.interface = Some(value.to_owned()),
            "Effective priority" => instance.effective_priority = value.parse().ok(),
            "Last transition" => {
                let seconds = value.split(' ').next().and_then(|seconds| seconds.parse().ok());
                instance.last_transition = seconds.and_then(parse_timestamp);
            }
            _ if in_addresses && indent >= 5 => instance.vips.extend(parse_address(key)),
            _ => {}
        }

        in_addresses = key.starts_with("Virtual IP ") || (in_addresses && indent >= 5);
    }

    instances
}

/// Extracts the address from a line such as `10.77.0.100/24 dev eth0 scope global set`.
fn parse_address(line: &str) -> Option<IpAddr> {
    line.split([' ', '/']).next()?.parse().ok()
}

/// Converts seconds since the Unix epoch; 0 means never.
fn parse_timestamp(seconds: f64) -> Option<SystemTime> {
    let since_epoch =
        Duration::try_from_secs_f64(seconds).ok().filter(|since_epoch| !since_epoch.is_zero())?;
    SystemTime::UNIX_EPOCH.checked_add(since_epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    // Shortened from a dump of keepalived 2.2.7.
    const JSON_DUMP: &str = r#"[{"data":{"iname":"VI_4","ifp_ifname":"eth0","last_transition":1795389214.049957,
        "effective_priority":100,"vipset":true,"state":2,
        "vips":["10.77.0.100 dev eth0 scope global set","fd77::100/64 dev eth0 scope global deprecated"]},
        "stats":{"advert_sent":27,"become_master":1,"release_master":0}}]"#;

    const TEXT_DUMP: &str = "\
------< Global definitions >------
 Router ID = lb1
------< VRRP Topology >------
 VRRP Instance = VI_4
   VRRP Version = 3
   State = MASTER
   Flags:
     Using unicast
   Wantstate = MASTER
   Last transition = 1795389214.049957 (Sun Nov 22 23:13:34.049957 2026)
   Interface = eth0
   Effective priority = 100
   Virtual IP (2):
     10.77.0.100 dev eth0 scope global set
     fd77::100/64 dev eth0 scope global deprecated
   Unicast Peer :
     10.77.0.12 min_ttl 0 max_ttl 255
 VRRP Instance = VI_6
   State = BACKUP
   Last transition = 0.000000 (Never)
------< Interfaces >------
 Name = lo
   State = UP
";

    #[test]
    fn json_and_text_dumps_agree() {
        let json_instance = from_json(JSON_DUMP.as_bytes()).unwrap().remove(0);
        let text_instances = from_text(TEXT_DUMP);
        assert_eq!(text_instances[0], json_instance);
        assert_eq!(
            text_instances[0].vips,
            ["10.77.0.100".parse::<IpAddr>().unwrap(), "fd77::100".parse().unwrap()]
        );
        assert_eq!(
            (text_instances[1].state, text_instances[1].last_transition),
            (Some(VrrpState::Backup), None)
        );
        assert_eq!(text_instances.len(), 2);
    }

    #[test]
    fn rejects_a_truncated_json_dump() {
        for end in 0..JSON_DUMP.len() {
            assert_eq!(from_json(&JSON_DUMP.as_bytes()[..end]), None);
        }
    }

    proptest! {
        #[test]
        fn never_panics_on_arbitrary_text(text in "(.|\n){0,300}") {
            let _ = from_text(&text);
            let _ = from_json(text.as_bytes());
        }

        #[test]
        fn never_panics_on_arbitrary_timestamps(seconds: f64) {
            let _ = parse_timestamp(seconds);
        }
    }
}
