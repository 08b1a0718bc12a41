//! Builds and parses ARP and NDP frames, without I/O.
//!
//! ```text
//! ARP, RFC 826       dst 6 | src 6 | 0806 | hw 1 | proto 0800 | 6 | 4 | op | sha 6 | spa 4 | tha 6 | tpa 4
//! NDP, RFC 4861      dst 6 | src 6 | 86dd | IPv6 header 40, hop limit 255 | type | code | sum | flags |
//!                    target 16 | options (type, length in eights, …)
//! ```

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::arp_ndp::Mac;

/// The Ethernet type of ARP.
pub const ETHERTYPE_ARP: u16 = 0x0806;
/// The Ethernet type of IPv6.
pub const ETHERTYPE_IPV6: u16 = 0x86dd;

const ICMPV6: u8 = 58;
const NEIGHBOR_SOLICITATION: u8 = 135;
const NEIGHBOR_ADVERTISEMENT: u8 = 136;
const OPTION_TARGET_LINK_ADDRESS: u8 = 2;

/// Builds a broadcast ARP probe for `target`.
///
/// The sender IP address is all zero, as in RFC 5227, so that the probe does not change any host's neighbour
/// table.
pub fn arp_probe(source_mac: Mac, target: Ipv4Addr) -> Vec<u8> {
    let mut frame = ethernet_header(Mac([0xff; 6]), source_mac, ETHERTYPE_ARP);
    // Ethernet, IPv4, the lengths of their addresses, and the operation: a request.
    frame.extend([0, 1, 0x08, 0x00, 6, 4, 0, 1]);
    frame.extend(source_mac.0);
    frame.extend([0; 4]);
    frame.extend([0; 6]);
    frame.extend(target.octets());
    frame
}

/// Builds a neighbour solicitation for `target`, addressed to its solicited-node multicast group.
///
/// `source` is an address of the sending interface. The unspecified address makes the frame a duplicate
/// address detection probe, which causes a node that is still checking its new address to give it up (RFC
/// 4862 section 5.4.3).
pub fn ndp_solicit(source_mac: Mac, source: Ipv6Addr, target: Ipv6Addr) -> Vec<u8> {
    let [.., x, y, z] = target.octets();
    let group = Ipv6Addr::from([0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, x, y, z]);
    let mut message = vec![NEIGHBOR_SOLICITATION, 0, 0, 0, 0, 0, 0, 0];
    message.extend(target.octets());
    if !source.is_unspecified() {
        // The option with the source's link-layer address, whose length is one unit of eight bytes.
        message.extend([1, 1]);
        message.extend(source_mac.0);
    }

    let icmp_checksum = checksum(source, group, &message);
    message[2..4].copy_from_slice(&icmp_checksum.to_be_bytes());

    let mut frame = ethernet_header(Mac([0x33, 0x33, 0xff, x, y, z]), source_mac, ETHERTYPE_IPV6);
    let length = u16::try_from(message.len()).unwrap_or(u16::MAX);
    frame.extend([0x60, 0, 0, 0]);
    frame.extend(length.to_be_bytes());
    frame.extend([ICMPV6, 255]);
    frame.extend(source.octets());
    frame.extend(group.octets());
    frame.extend(message);
    frame
}

/// Returns the IP address that a frame claims and the MAC address that claims it, or `None` if the frame
/// claims no address.
///
/// An ARP packet claims its sender address (RFC 5227 section 2.4), and a neighbour advertisement claims its
/// target (RFC 4861 section 4.4). A frame that is invalid under those RFCs claims nothing.
pub fn parse_claim(frame: &[u8]) -> Option<(IpAddr, Mac)> {
    let sender = Mac(read_array(frame, 6)?);
    let body = frame.get(14..)?;
    let (address, mac) = match u16::from_be_bytes(read_array(frame, 12)?) {
        ETHERTYPE_ARP => parse_arp_claim(body).map(|(address, mac)| (IpAddr::V4(address), mac)),
        ETHERTYPE_IPV6 => parse_ndp_claim(body, sender).map(|(address, mac)| (IpAddr::V6(address), mac)),
        _ => None,
    }?;
    if mac.is_unicast() { Some((address, mac)) } else { None }
}

fn parse_arp_claim(packet: &[u8]) -> Option<(Ipv4Addr, Mac)> {
    // Accepts a request (1) or a reply (2) for IPv4 over Ethernet.
    let [0, 1, 8, 0, 6, 4, 0, 1 | 2] = read_array(packet, 0)? else { return None };
    let sender = Ipv4Addr::from(read_array::<4>(packet, 14)?);
    let _target_fields: [u8; 10] = read_array(packet, 18)?;
    (!sender.is_unspecified()).then_some((sender, Mac(read_array(packet, 8)?)))
}

fn parse_ndp_claim(packet: &[u8], sender: Mac) -> Option<(Ipv6Addr, Mac)> {
    let header: [u8; 40] = read_array(packet, 0)?;
    let length = usize::from(u16::from_be_bytes([header[4], header[5]]));

    // A hop limit of 255 proves that no router forwarded the packet.
    if header[0] >> 4 != 6 || header[6] != ICMPV6 || header[7] != 255 {
        return None;
    }

    let message = packet.get(40..40 + length)?;
    let [NEIGHBOR_ADVERTISEMENT, 0] = read_array(message, 0)? else { return None };
    let source = Ipv6Addr::from(read_array::<16>(&header, 8)?);
    let destination = Ipv6Addr::from(read_array::<16>(&header, 24)?);
    let target = Ipv6Addr::from(read_array::<16>(message, 8)?);
    if target.is_multicast() || target.is_unspecified() || checksum(source, destination, message) != 0 {
        return None;
    }

    let mut mac = sender;
    let mut options = &message[24..];
    while !options.is_empty() {
        let [option_type, length_units] = read_array(options, 0)?;
        let size = usize::from(length_units) * 8;
        // A zero-length option makes the whole packet invalid (RFC 4861 section 4.6).
        let option = options.get(..size).filter(|option| !option.is_empty())?;
        if option_type == OPTION_TARGET_LINK_ADDRESS && size == 8 {
            mac = Mac(read_array(option, 2)?);
        }
        options = &options[size..];
    }

    Some((target, mac))
}

fn ethernet_header(destination: Mac, source: Mac, ethertype: u16) -> Vec<u8> {
    let mut frame = Vec::with_capacity(86);
    frame.extend(destination.0);
    frame.extend(source.0);
    frame.extend(ethertype.to_be_bytes());
    frame
}

/// Computes the Internet checksum of an `ICMPv6` message and its pseudo-header (RFC 8200 section 8.1). The
/// result is 0 for a message that contains a correct checksum.
fn checksum(source: Ipv6Addr, destination: Ipv6Addr, message: &[u8]) -> u16 {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let parts =
        [&source.octets()[..], &destination.octets(), &length.to_be_bytes(), &[0, 0, 0, ICMPV6], message];
    let words = parts.iter().flat_map(|part| part.chunks(2));
    let mut sum: u64 = words
        .map(|word| u64::from(u16::from_be_bytes([word[0], word.get(1).copied().unwrap_or_default()])))
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }

    !u16::try_from(sum).unwrap_or_default()
}

/// Reads `N` bytes at `offset`, or returns `None` if the slice is too short.
fn read_array<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset.checked_add(N)?)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MAC_A: Mac = Mac([0x52, 0x54, 0, 0, 0, 0xa]);
    const MAC_B: Mac = Mac([0x52, 0x54, 0, 0, 0, 0xb]);

    fn arp_reply() -> Vec<u8> {
        let mut frame = arp_probe(MAC_B, Ipv4Addr::UNSPECIFIED);
        frame[21] = 2;
        frame[28..32].copy_from_slice(&[10, 77, 0, 100]);
        frame.resize(60, 0);
        frame
    }

    /// Builds a neighbour advertisement for `target` with the given options, sent from `MAC_A`.
    fn advertisement(target: Ipv6Addr, options: &[u8]) -> Vec<u8> {
        let source = "fe80::b".parse().unwrap();
        let destination = "fe80::a".parse().unwrap();
        let mut message = vec![NEIGHBOR_ADVERTISEMENT, 0, 0, 0, 0x60, 0, 0, 0];
        message.extend(target.octets());
        message.extend(options);

        let icmp_checksum = checksum(source, destination, &message);
        message[2..4].copy_from_slice(&icmp_checksum.to_be_bytes());
        let mut frame = ethernet_header(MAC_A, MAC_A, ETHERTYPE_IPV6);
        frame.extend([0x60, 0, 0, 0, 0, u8::try_from(message.len()).unwrap(), ICMPV6, 255]);
        frame.extend(source.octets());
        frame.extend(destination.octets());
        frame.extend(message);
        frame
    }

    #[test]
    fn arp_reply_claims_its_sender_address_with_or_without_padding() {
        let expected_claim = Some(("10.77.0.100".parse().unwrap(), MAC_B));
        assert_eq!(parse_claim(&arp_reply()), expected_claim);
        assert_eq!(parse_claim(&arp_reply()[..42]), expected_claim);
        assert_eq!(parse_claim(&arp_reply()[..41]), None, "truncated");
    }

    #[test]
    fn a_probe_claims_nothing() {
        assert_eq!(parse_claim(&arp_probe(MAC_A, Ipv4Addr::new(10, 77, 0, 100))), None);
    }

    #[test]
    fn ignores_a_reply_from_a_multicast_mac() {
        let mut frame = arp_reply();
        frame[22] = 0xff;
        assert_eq!(parse_claim(&frame), None);
    }

    #[test]
    fn solicitation_matches_rfc_4861() {
        let target: Ipv6Addr = "fd77::12:3456".parse().unwrap();
        let frame = ndp_solicit(MAC_A, "fe80::a".parse().unwrap(), target);
        assert_eq!(frame.len(), 14 + 40 + 32);
        assert_eq!(frame[..6], [0x33, 0x33, 0xff, 0x12, 0x34, 0x56]);
        assert_eq!(frame[38..54], "ff02::1:ff12:3456".parse::<Ipv6Addr>().unwrap().octets());
        // Recomputes the checksum of this packet independently, following RFC 4443 section 2.3.
        let sum: u32 =
            frame[22..].chunks(2).map(|w| u32::from(w[0]) << 8 | u32::from(w[1])).sum::<u32>() + 32 + 58;
        assert_eq!((sum & 0xffff) + (sum >> 16), 0xffff);
    }

    #[test]
    fn advertisement_claims_its_target_for_the_link_address_option() {
        let target: Ipv6Addr = "fd77::100".parse().unwrap();
        let mut option = vec![OPTION_TARGET_LINK_ADDRESS, 1];
        option.extend(MAC_B.0);
        assert_eq!(parse_claim(&advertisement(target, &option)), Some((IpAddr::V6(target), MAC_B)));
        assert_eq!(
            parse_claim(&advertisement(target, &[])),
            Some((IpAddr::V6(target), MAC_A)),
            "falls back to the sender"
        );
    }

    #[test]
    fn invalid_advertisement_claims_nothing() {
        let target: Ipv6Addr = "fd77::100".parse().unwrap();
        let valid_frame = advertisement(target, &[]);
        for (offset, field) in
            [(21, "hop limit"), (20, "next header"), (56, "checksum"), (54, "type"), (55, "code")]
        {
            let mut corrupt_frame = valid_frame.clone();
            corrupt_frame[offset] ^= 0x10;
            assert_eq!(parse_claim(&corrupt_frame), None, "{field}");
        }

        assert_eq!(
            parse_claim(&advertisement(target, &[OPTION_TARGET_LINK_ADDRESS, 0, 1, 2, 3, 4, 5, 6])),
            None,
            "zero-length option"
        );
        assert_eq!(
            parse_claim(&advertisement(target, &[OPTION_TARGET_LINK_ADDRESS, 2, 1, 2, 3, 4, 5, 6])),
            None,
            "truncated option"
        );
        assert_eq!(parse_claim(&advertisement("ff02::1".parse().unwrap(), &[])), None, "multicast target");
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(frame in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = parse_claim(&frame);
        }

        #[test]
        fn corrupt_frames_do_not_panic(offset in 0usize..94, replacement: u8, length in 0usize..100) {
            for mut frame in [arp_reply(), advertisement("fd77::1".parse().unwrap(), &[OPTION_TARGET_LINK_ADDRESS, 1, 2, 3, 4, 5, 6, 7])] {
                if let Some(byte) = frame.get_mut(offset) { *byte = replacement; }
                frame.truncate(length);
                let _ = parse_claim(&frame);
            }
        }
    }
}
