//! Fuzzes SNMP messages: a parsed message round-trips, also with authentication and encryption.
#![no_main]

use snmp::{AuthProtocol, Message, PrivacyProtocol, ScopedPdu, UsmUser, V3Message};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(message) = Message::decode(bytes) {
        let reparsed = Message::decode(&message.encode()).unwrap();
        // Compare the debug output, because NaN is not equal to itself.
        assert_eq!(format!("{reparsed:?}"), format!("{message:?}"));
    }
    let Ok(sealed) = V3Message::decode(bytes) else { return };
    if let Ok(scoped) = sealed.open(bytes, None) {
        let login =
            UsmUser::new("u", Some((AuthProtocol::Sha256, "a")), Some((PrivacyProtocol::Aes128, "p")));
        let keys = login.localize(&sealed.header.engine_id);
        let bytes = scoped.seal(&sealed.header, keys.as_ref(), [7; 8]);
        let reparsed: ScopedPdu = V3Message::decode(&bytes).unwrap().open(&bytes, keys.as_ref()).unwrap();
        assert_eq!(format!("{reparsed:?}"), format!("{scoped:?}"));
    }
});
