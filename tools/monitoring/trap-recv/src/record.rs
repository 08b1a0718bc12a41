//! Converts a notification to a `trap` record.

use std::net::SocketAddr;
use std::time::SystemTime;

use monitoring_records::{HardwareEvent, Trap, VariableBinding};
use snmp::{Body, Oid, PduType, Value, VarBind};

use crate::receiver::Notification;

/// `sysUpTime.0` and `snmpTrapOID.0`, the first two bindings of a v2 notification.
const SYS_UP_TIME: &str = "1.3.6.1.2.1.1.3.0";
const SNMP_TRAP_OID: &str = "1.3.6.1.6.3.1.1.4.1.0";
/// `snmpTrapAddress.0`, in which a proxy puts the original sender of a v1 trap (RFC 3584).
const SNMP_TRAP_ADDRESS: &str = "1.3.6.1.6.3.18.1.3.0";

/// Decodes a hardware event from a trap's enterprise OID, specific trap number and octets. Returns `None` for
/// traps of other kinds.
type Decoder = fn(&Oid, u32, &[u8]) -> Option<HardwareEvent>;

/// All event decoders. The parsers are in `lib/formats`.
const EVENT_DECODERS: &[Decoder] = &[platform_event];

/// Decodes an IPMI Platform Event Trap, which a BMC sends even if the operating system is down.
fn platform_event(enterprise: &Oid, specific: u32, octets: &[u8]) -> Option<HardwareEvent> {
    let is_platform_event = enterprise.to_string() == ipmi::event::ENTERPRISE_OID;
    is_platform_event
        .then(|| ipmi::event::Trap::parse(specific, octets).ok())
        .flatten()
        .map(|trap| trap.hardware_event())
}

pub(crate) fn trap_record(notification: &Notification, from: SocketAddr, now: SystemTime) -> Trap {
    let (trap_oid, ticks, agent, bindings, is_inform) = match &notification.body {
        Body::V1Trap(trap) => {
            let agent = Some(trap.agent_address)
                .filter(|address| !address.is_unspecified() && !address.is_loopback());
            (trap.trap_oid(), Some(trap.uptime_ticks), agent, &trap.bindings[..], false)
        }
        Body::Pdu(pdu) => {
            let find_binding = |trap_oid: &str| {
                pdu.bindings
                    .iter()
                    .find(|binding| binding.oid.to_string() == trap_oid)
                    .map(|binding| &binding.value)
            };
            let trap_oid = if let Some(Value::Oid(oid)) = find_binding(SNMP_TRAP_OID) {
                oid.clone()
            } else {
                Oid::default()
            };

            let uptime_ticks = if let Some(Value::TimeTicks(uptime_ticks)) = find_binding(SYS_UP_TIME) {
                Some(*uptime_ticks)
            } else {
                None
            };

            let agent = if let Some(Value::IpAddress(address)) = find_binding(SNMP_TRAP_ADDRESS) {
                Some(*address)
            } else {
                None
            };
            (trap_oid, uptime_ticks, agent, &pdu.bindings[..], pdu.kind == PduType::Inform)
        }
    };

    let is_payload =
        |binding: &&VarBind| ![SYS_UP_TIME, SNMP_TRAP_OID].contains(&binding.oid.to_string().as_str());
    Trap {
        time: cli::rfc3339(now).to_string(),
        from: from.ip().to_string(),
        agent: agent.map(|agent| agent.to_string()).filter(|agent| *agent != from.ip().to_string()),
        version: notification.version.to_owned(),
        user: notification.user.clone(),
        inform: is_inform,
        event: decode_event(&trap_oid, bindings)
            .map(|event| HardwareEvent { target: from.ip().to_string(), ..event }),
        oid: Some(trap_oid.to_string()).filter(|trap_oid| !trap_oid.is_empty()),
        uptime_ms: ticks.map(|uptime_ticks| u64::from(uptime_ticks) * 10),
        variables: bindings.iter().filter(is_payload).map(VariableBinding::from).collect(),
    }
}

fn decode_event(trap_oid: &Oid, bindings: &[VarBind]) -> Option<HardwareEvent> {
    let [enterprise @ .., 0, specific] = trap_oid.arcs() else { return None };
    let enterprise = Oid::default().join(enterprise);
    bindings.iter().find_map(|binding| match &binding.value {
        Value::OctetString(octets) => {
            EVENT_DECODERS.iter().find_map(|decode| decode(&enterprise, *specific, octets))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use snmp::{Pdu, V1Trap};

    fn record_for(body: Body) -> Trap {
        let notification = Notification { version: "2c", user: None, body };
        trap_record(&notification, "10.0.0.5:4242".parse().unwrap(), SystemTime::UNIX_EPOCH)
    }

    #[test]
    fn translates_a_v1_trap_to_its_v2_oid() {
        let enterprise: Oid = "1.3.6.1.4.1.3183.1.1".parse().unwrap();
        let v1_trap = |generic, address: [u8; 4]| V1Trap {
            enterprise: enterprise.clone(),
            agent_address: address.into(),
            generic,
            specific: 65801,
            uptime_ticks: 7,
            bindings: Vec::new(),
        };

        let specific_trap = record_for(Body::V1Trap(v1_trap(6, [10, 0, 0, 5])));
        assert_eq!(
            (specific_trap.oid.as_deref(), specific_trap.uptime_ms, specific_trap.agent),
            (Some("1.3.6.1.4.1.3183.1.1.0.65801"), Some(70), None)
        );

        let link_down = record_for(Body::V1Trap(v1_trap(2, [10, 0, 0, 9])));
        assert_eq!(
            (link_down.oid.as_deref(), link_down.agent.as_deref()),
            (Some("1.3.6.1.6.3.1.1.5.3"), Some("10.0.0.9"))
        );
    }

    #[test]
    fn omits_uptime_and_trap_oid_from_the_variables() {
        let binding = |oid: &str, value| VarBind { oid: oid.parse().unwrap(), value };
        let trap_oid = Value::Oid("1.3.6.1.6.3.1.1.5.4".parse().unwrap());
        let bindings = vec![
            binding(SYS_UP_TIME, Value::TimeTicks(100)),
            binding(SNMP_TRAP_OID, trap_oid),
            binding("1.3.6.1.2.1.2.2.1.1.3", Value::Integer(3)),
        ];
        let trap = record_for(Body::Pdu(Pdu { kind: PduType::Trap, bindings, ..Pdu::request(&[]) }));
        assert_eq!(
            (trap.oid.as_deref(), trap.uptime_ms, trap.variables.len()),
            (Some("1.3.6.1.6.3.1.1.5.4"), Some(1000), 1)
        );
    }
}
