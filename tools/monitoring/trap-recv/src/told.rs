//! The record of a trap.

use std::net::SocketAddr;
use std::time::SystemTime;

use monitoring_records::{HardwareEvent, Trap, VariableBinding};
use snmp::{Body, Oid, PduType, Value, VarBind};

use crate::receiver::Told;

/// What a sender says first in v2: how long it has been up, and what happened.
const UPTIME: &str = "1.3.6.1.2.1.1.3.0";
const HAPPENED: &str = "1.3.6.1.6.3.1.1.4.1.0";
/// Where a relay puts the address of who sent it a trap of v1 (RFC 3584).
const ORIGIN: &str = "1.3.6.1.6.3.18.1.3.0";

/// Reads an event out of a trap: by who defined it, its number there, and its octets. It says
/// nothing of traps that are not its own.
type Decoder = fn(&Oid, u32, &[u8]) -> Option<HardwareEvent>;

/// All that are known. Libraries of `lib/formats` do the reading.
const DECODERS: &[Decoder] = &[platform_event];

/// What management controllers tell of a machine whose system is gone.
fn platform_event(enterprise: &Oid, specific: u32, octets: &[u8]) -> Option<HardwareEvent> {
    let is_ours = enterprise.to_string() == ipmi_event::ENTERPRISE_OID;
    is_ours
        .then(|| ipmi_event::Trap::parse(specific, octets).ok())
        .flatten()
        .map(|trap| trap.hardware_event())
}

/// The record of what somebody told.
pub(crate) fn record(told: &Told, from: SocketAddr, now: SystemTime) -> Trap {
    let (name, ticks, agent, bindings, inform) = match &told.body {
        Body::V1Trap(trap) => {
            let agent = Some(trap.agent_address)
                .filter(|address| !address.is_unspecified() && !address.is_loopback());
            (trap.trap_oid(), Some(trap.uptime_ticks), agent, &trap.bindings[..], false)
        }
        Body::Pdu(pdu) => {
            let find = |name: &str| {
                pdu.bindings.iter().find(|one| one.oid.to_string() == name).map(|one| &one.value)
            };
            let name = if let Some(Value::Oid(oid)) = find(HAPPENED) { oid.clone() } else { Oid::default() };
            let ticks = if let Some(Value::TimeTicks(ticks)) = find(UPTIME) { Some(*ticks) } else { None };
            let agent =
                if let Some(Value::IpAddress(address)) = find(ORIGIN) { Some(*address) } else { None };
            (name, ticks, agent, &pdu.bindings[..], pdu.kind == PduType::Inform)
        }
    };
    let is_head = |one: &&VarBind| ![UPTIME, HAPPENED].contains(&one.oid.to_string().as_str());
    Trap {
        time: cli::rfc3339(now).to_string(),
        from: from.ip().to_string(),
        agent: agent.map(|agent| agent.to_string()).filter(|agent| *agent != from.ip().to_string()),
        version: told.version.to_owned(),
        user: told.user.clone(),
        inform,
        event: event(&name, bindings).map(|event| HardwareEvent { target: from.ip().to_string(), ..event }),
        oid: Some(name.to_string()).filter(|name| !name.is_empty()),
        uptime_ms: ticks.map(|ticks| u64::from(ticks) * 10),
        variables: bindings.iter().filter(is_head).map(VariableBinding::from).collect(),
    }
}

fn event(name: &Oid, bindings: &[VarBind]) -> Option<HardwareEvent> {
    let [enterprise @ .., 0, specific] = name.arcs() else { return None };
    let enterprise = Oid::default().join(enterprise);
    bindings.iter().find_map(|one| match &one.value {
        Value::OctetString(octets) => DECODERS.iter().find_map(|read| read(&enterprise, *specific, octets)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use snmp::{Pdu, V1Trap};

    fn told(body: Body) -> Trap {
        let told = Told { version: "2c", user: None, body };
        record(&told, "10.0.0.5:4242".parse().unwrap(), SystemTime::UNIX_EPOCH)
    }

    #[test]
    fn a_trap_of_v1_is_called_as_in_v2() {
        let enterprise: Oid = "1.3.6.1.4.1.3183.1.1".parse().unwrap();
        let old = |generic, address: [u8; 4]| V1Trap {
            enterprise: enterprise.clone(),
            agent_address: address.into(),
            generic,
            specific: 65801,
            uptime_ticks: 7,
            bindings: Vec::new(),
        };
        let own = told(Body::V1Trap(old(6, [10, 0, 0, 5])));
        assert_eq!(
            (own.oid.as_deref(), own.uptime_ms, own.agent),
            (Some("1.3.6.1.4.1.3183.1.1.0.65801"), Some(70), None)
        );
        let link_down = told(Body::V1Trap(old(2, [10, 0, 0, 9])));
        assert_eq!(
            (link_down.oid.as_deref(), link_down.agent.as_deref()),
            (Some("1.3.6.1.6.3.1.1.5.3"), Some("10.0.0.9"))
        );
    }

    #[test]
    fn what_a_trap_of_v2_says_first_is_no_variable_of_it() {
        let binding = |oid: &str, value| VarBind { oid: oid.parse().unwrap(), value };
        let happened = Value::Oid("1.3.6.1.6.3.1.1.5.4".parse().unwrap());
        let bindings = vec![
            binding(UPTIME, Value::TimeTicks(100)),
            binding(HAPPENED, happened),
            binding("1.3.6.1.2.1.2.2.1.1.3", Value::Integer(3)),
        ];
        let trap = told(Body::Pdu(Pdu { kind: PduType::Trap, bindings, ..Pdu::request(&[]) }));
        assert_eq!(
            (trap.oid.as_deref(), trap.uptime_ms, trap.variables.len()),
            (Some("1.3.6.1.6.3.1.1.5.4"), Some(1000), 1)
        );
    }
}
