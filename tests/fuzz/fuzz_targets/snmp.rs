//! Fuzzes SNMP messages: a parsed message round-trips, also with authentication and encryption.
#![no_main]

use snmp::{AuthProtocol, Message, PrivacyProtocol, ScopedPdu, UsmUser, V3Message};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(message) = Message::decode(bytes) {
        let reparsed_message = Message::decode(&message.encode()).unwrap();
        // Compare the debug output, because NaN is not equal to itself.
        assert_eq!(format!("{reparsed_message:?}"), format!("{message:?}"));
    }
    let Ok(v3_message) = V3Message::decode(bytes) else { return };
    if let Ok(scoped_pdu) = v3_message.open(bytes, None) {
        let login =
            UsmUser::new("u", Some((AuthProtocol::Sha256, "a")), Some((PrivacyProtocol::Aes128, "p")));
        let keys = login.localize(&v3_message.header.engine_id);
        let bytes = scoped_pdu.seal(&v3_message.header, keys.as_ref(), [7; 8]);
        let reparsed_pdu: ScopedPdu = V3Message::decode(&bytes).unwrap().open(&bytes, keys.as_ref()).unwrap();
        assert_eq!(format!("{reparsed_pdu:?}"), format!("{scoped_pdu:?}"));
    }
});
