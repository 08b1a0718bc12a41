//! Fuzzes the Calico manifest editor: it never panics, and setting the same values twice changes nothing
//! more.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    let settings = calico::DesiredSettings {
        cidrs: vec!["10.244.0.0/16".parse().unwrap(), "fd44::/48".parse().unwrap()],
        encap: calico::parse_encap("vxlan").ok(),
        autodetect: Some("interface=eth.*".to_owned()),
        block_size: Some(24),
        block_size6: None,
        wireguard: Some(true),
    };
    if let Ok(edited_manifest) = calico::edit_manifest(text, &settings) {
        assert_eq!(
            calico::edit_manifest(&edited_manifest, &settings).as_deref(),
            Ok(edited_manifest.as_str())
        );
    }
});
