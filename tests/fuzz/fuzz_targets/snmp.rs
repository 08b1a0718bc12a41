//! Any datagram is a message of SNMP or none; one that was read says the same when it is written.
#![no_main]

use snmp::{AuthProtocol, Message, PrivacyProtocol, ScopedPdu, UsmUser, V3Message};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(message) = Message::decode(bytes) {
        let again = Message::decode(&message.encode()).unwrap();
        // No number is equal to itself if it is none.
        assert_eq!(format!("{again:?}"), format!("{message:?}"));
    }
    let Ok(sealed) = V3Message::decode(bytes) else { return };
    if let Ok(scoped) = sealed.open(bytes, None) {
        let login =
            UsmUser::new("u", Some((AuthProtocol::Sha256, "a")), Some((PrivacyProtocol::Aes128, "p")));
        let keys = login.localize(&sealed.header.engine_id);
        let bytes = scoped.seal(&sealed.header, keys.as_ref(), [7; 8]);
        let again: ScopedPdu = V3Message::decode(&bytes).unwrap().open(&bytes, keys.as_ref()).unwrap();
        assert_eq!(format!("{again:?}"), format!("{scoped:?}"));
    }
});
