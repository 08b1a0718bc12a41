//! Recent informs, so that a retransmission is acknowledged without being delivered twice.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use snmp::{Message, V2C};

use crate::receiver::Notification;

/// Longer than the pause between retransmissions, for which 1 to 30 seconds are usual.
const INFORM_TTL: Duration = Duration::from_mins(2);
const MAX_INFORMS: usize = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryState {
    New,
    /// The record is printed, but the entry is not yet in Zabbix's file.
    Printed,
    Delivered,
}

/// Informs by sender and content. A request-id alone does not identify one: it is unique only among a
/// sender's outstanding requests (RFC 3416, 4.1).
#[derive(Debug, Default)]
pub(crate) struct RecentInforms(HashMap<(SocketAddr, String), (DeliveryState, Instant)>);

impl RecentInforms {
    /// Returns the delivery state of an inform that arrives at `now`, for the caller to update.
    pub(crate) fn delivery_state(
        &mut self,
        from: SocketAddr,
        inform: &Notification,
        now: Instant,
    ) -> &mut DeliveryState {
        if self.0.len() >= MAX_INFORMS {
            self.0.retain(|_, (_, received_at)| now - *received_at < INFORM_TTL);
            // Dropping an entry causes a duplicate at worst.
            if self.0.len() >= MAX_INFORMS / 2 {
                self.0.clear();
            }
        }

        // The datagrams of SNMP v3 differ between retransmissions; their PDUs do not.
        let community = inform.user.clone().unwrap_or_default().into_bytes();
        let content = Message { version: V2C, community, body: inform.body.clone() }.encode();
        let entry = self.0.entry((from, files::sha256_hex(&content))).or_insert((DeliveryState::New, now));
        if now - entry.1 >= INFORM_TTL {
            entry.0 = DeliveryState::New;
        }

        entry.1 = now;
        &mut entry.0
    }
}

#[cfg(test)]
mod tests {
    use snmp::{Body, Oid, Pdu, PduType, Value, VarBind};

    use super::*;

    fn inform(request_id: i32, count: u32) -> Notification {
        let bindings = vec![VarBind { oid: Oid::default().join(&[1, 3, 6]), value: Value::Counter32(count) }];
        let pdu = Pdu { kind: PduType::Inform, request_id, bindings, ..Pdu::request(&[]) };
        Notification { version: "2c", user: None, body: Body::Pdu(pdu) }
    }

    #[test]
    fn retransmission_needs_the_same_sender_and_content_within_the_ttl() {
        let [switch, router] = [5, 6].map(|host| SocketAddr::from(([10, 0, 0, host], 4242)));
        let mut informs = RecentInforms::default();
        let now = Instant::now();
        *informs.delivery_state(switch, &inform(7, 1), now) = DeliveryState::Delivered;
        assert_eq!(*informs.delivery_state(switch, &inform(7, 2), now), DeliveryState::New);
        assert_eq!(*informs.delivery_state(switch, &inform(8, 1), now), DeliveryState::New);
        assert_eq!(*informs.delivery_state(router, &inform(7, 1), now), DeliveryState::New);
        assert_eq!(*informs.delivery_state(switch, &inform(7, 1), now), DeliveryState::Delivered);
        assert_eq!(*informs.delivery_state(switch, &inform(7, 1), now + INFORM_TTL), DeliveryState::New);
    }
}
