//! Encodes and decodes IPMI packets.
//!
//! See chapter 13 of the IPMI 2.0 specification: an RMCP header, a session header, then the IPMI message.

/// The RMCP header: version 1.0, no acknowledgement, class IPMI.
const RMCP_HEADER: [u8; 4] = [0x06, 0x00, 0xff, 0x07];
/// The authentication type that marks an IPMI 2.0 (RMCP+) packet.
const RMCP_PLUS: u8 = 0x06;
/// The last byte of the session trailer before the authentication code.
const NEXT_HEADER: u8 = 0x07;
/// The flags of the payload type byte.
const PAYLOAD_ENCRYPTED: u8 = 0x80;
const PAYLOAD_AUTHENTICATED: u8 = 0x40;

/// The BMC's address on its own bus (IPMB).
pub(crate) const BMC_ADDRESS: u8 = 0x20;
/// The software ID of a remote console, which this client uses as its address.
const CONSOLE_ADDRESS: u8 = 0x81;

/// The header of an IPMI request, which also identifies the matching response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageHeader {
    pub(crate) responder: u8,
    /// The responder's logical unit number.
    pub(crate) lun: u8,
    /// The network function, which selects a group of commands.
    pub(crate) netfn: u8,
    pub(crate) command: u8,
    /// The 6-bit request sequence number.
    pub(crate) sequence: u8,
}

impl MessageHeader {
    /// Encodes a request from the remote console.
    pub(crate) fn encode(self, data: &[u8]) -> Vec<u8> {
        self.encode_from(CONSOLE_ADDRESS, data)
    }

    pub(crate) fn encode_from(self, requester: u8, data: &[u8]) -> Vec<u8> {
        let mut message = vec![self.responder, self.netfn << 2 | self.lun];
        message.push(checksum(&message));
        message.extend([requester, self.sequence << 2, self.command]);
        message.extend(data);
        message.push(checksum(&message[3..]));
        message
    }

    /// Returns the completion code and data of `message`, or `None` if it is corrupt or responds to another
    /// request.
    pub(crate) fn parse_response(self, message: &[u8]) -> Option<(u8, &[u8])> {
        let [_, netfn, _, responder, sequence, command, code, data @ .., _] = message else { return None };
        let has_valid_checksums = checksum(&message[..3]) == 0 && checksum(&message[3..]) == 0;
        let is_match = netfn >> 2 == self.netfn | 1
            && *responder == self.responder
            && sequence >> 2 == self.sequence
            && *command == self.command;
        if has_valid_checksums && is_match { Some((*code, data)) } else { None }
    }
}

/// Computes the two's complement checksum. The result is 0 for bytes that include a correct checksum.
fn checksum(bytes: &[u8]) -> u8 {
    bytes.iter().fold(0_u8, |sum, byte| sum.wrapping_add(*byte)).wrapping_neg()
}

/// Wraps a message in a sessionless IPMI 1.5 packet, as used to query a BMC's capabilities.
pub(crate) fn sessionless_packet(message: &[u8]) -> Vec<u8> {
    let length = u8::try_from(message.len()).expect("requests are short");
    [&RMCP_HEADER[..], &[0; 9], &[length], message].concat()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Packet<'a> {
    /// The payload type, without its flags.
    pub(crate) payload_type: u8,
    pub(crate) is_encrypted: bool,
    pub(crate) session_id: u32,
    pub(crate) payload: &'a [u8],
    /// The signed bytes and the authentication code; `None` for an unauthenticated packet.
    pub(crate) signed_parts: Option<(&'a [u8], &'a [u8])>,
}

impl<'a> Packet<'a> {
    /// Parses a packet whose authentication code has `auth_code_bytes` bytes. Returns `None` if it is
    /// malformed.
    pub(crate) fn parse(bytes: &'a [u8], auth_code_bytes: usize) -> Option<Self> {
        let body = bytes.strip_prefix(&RMCP_HEADER)?;
        match *body {
            // A sessionless IPMI 1.5 packet.
            [0, _, _, _, _, 0, 0, 0, 0, length, ref rest @ ..] => {
                let payload = rest.get(..length.into())?;
                Some(Self {
                    payload_type: 0,
                    is_encrypted: false,
                    session_id: 0,
                    payload,
                    signed_parts: None,
                })
            }
            [RMCP_PLUS, payload_type, s0, s1, s2, s3, _, _, _, _, l0, l1, ref rest @ ..] => {
                let payload = rest.get(..u16::from_le_bytes([l0, l1]).into())?;
                let signed_parts = if payload_type & PAYLOAD_AUTHENTICATED == 0 {
                    None
                } else {
                    let end = body.len().checked_sub(auth_code_bytes)?;
                    // The signed part must include the header, the payload, the pad length and the
                    // next-header byte.
                    if end < 12 + payload.len() + 2 {
                        return None;
                    }
                    Some(body.split_at(end))
                };

                Some(Self {
                    payload_type: payload_type & 0x3f,
                    is_encrypted: payload_type & PAYLOAD_ENCRYPTED != 0,
                    session_id: u32::from_le_bytes([s0, s1, s2, s3]),
                    payload,
                    signed_parts,
                })
            }
            _ => None,
        }
    }
}

/// Builds an unauthenticated RMCP+ packet for a login message.
pub(crate) fn login_packet(payload_type: u8, payload: &[u8]) -> Vec<u8> {
    [&RMCP_HEADER[..], &with_session_header(payload_type, 0, 0, payload)].concat()
}

/// Builds an authenticated session packet from an encrypted payload. `sign` computes the authentication code.
pub(crate) fn session_packet(
    session_id: u32,
    sequence: u32,
    payload: &[u8],
    sign: impl Fn(&[u8]) -> Vec<u8>,
) -> Vec<u8> {
    let mut packet =
        with_session_header(PAYLOAD_ENCRYPTED | PAYLOAD_AUTHENTICATED, session_id, sequence, payload);
    // Pad so that the length, with the two bytes that follow, is a multiple of four.
    let pad_length = (4 - (packet.len() + 2) % 4) % 4;
    packet.extend(std::iter::repeat_n(0xff, pad_length));
    packet.extend([u8::try_from(pad_length).expect("at most 3"), NEXT_HEADER]);
    let signature = sign(&packet);
    [&RMCP_HEADER[..], &packet, &signature].concat()
}

fn with_session_header(payload_type: u8, session_id: u32, sequence: u32, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(payload.len()).expect("requests are short");
    let mut packet = vec![RMCP_PLUS, payload_type];
    packet.extend(session_id.to_le_bytes());
    packet.extend(sequence.to_le_bytes());
    packet.extend(length.to_le_bytes());
    packet.extend(payload);
    packet
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const HEADER: MessageHeader =
        MessageHeader { responder: BMC_ADDRESS, lun: 0, netfn: 0x06, command: 0x01, sequence: 7 };

    #[test]
    fn encodes_a_request_as_specified() {
        assert_eq!(HEADER.encode(&[]), [0x20, 0x18, 0xc8, 0x81, 0x1c, 0x01, 0x62]);
    }

    #[test]
    fn ignores_mismatched_and_corrupt_responses() {
        // A response has the layout of a request, with the addresses swapped.
        let response = |sequence| {
            let header = MessageHeader { responder: CONSOLE_ADDRESS, netfn: 0x07, sequence, ..HEADER };
            header.encode_from(BMC_ADDRESS, &[0x00, 0x42])
        };
        assert_eq!(HEADER.parse_response(&response(7)), Some((0, &[0x42][..])));
        assert_eq!(HEADER.parse_response(&response(6)), None);
        let mut corrupt_response = response(7);
        corrupt_response[7] ^= 1;
        assert_eq!(HEADER.parse_response(&corrupt_response), None);
    }

    proptest! {
        #[test]
        fn session_packet_round_trips(payload in prop::collection::vec(any::<u8>(), 0..300), session: u32) {
            let packet = session_packet(session, 1, &payload, |_| vec![9; 12]);
            let parsed_packet = Packet::parse(&packet, 12).unwrap();
            prop_assert_eq!((parsed_packet.session_id, parsed_packet.payload, parsed_packet.is_encrypted), (session, &payload[..], true));
            let (signed, signature) = parsed_packet.signed_parts.unwrap();
            prop_assert!(signed.len() % 4 == 0 && signature == [9; 12]);
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..80), is_rmcp_plus: bool) {
            let bytes = [&RMCP_HEADER[..], if is_rmcp_plus { &[RMCP_PLUS] } else { &[] }, &bytes].concat();
            if let Some(packet) = Packet::parse(&bytes, 16) {
                let _ = HEADER.parse_response(packet.payload);
            }
        }
    }
}
