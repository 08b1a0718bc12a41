//! Fuzzes the `OpenPGP` keyring parser: a parsed keyring has the same keys in binary and in armored form.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(keyring) = pki::openpgp::parse(bytes) {
        assert!(!keyring.keys.is_empty());
        assert_eq!(pki::openpgp::parse(&keyring.bytes).expect("the binary form parses").keys, keyring.keys);
        assert_eq!(
            pki::openpgp::parse(keyring.to_armoured().as_bytes()).expect("the armored form parses").keys,
            keyring.keys
        );
    }
});
