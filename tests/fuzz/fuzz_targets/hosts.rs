//! Fuzzes the `/etc/hosts` editor: writing a block is idempotent, and a failed write changes nothing.
#![no_main]

use conf::hosts::Hosts;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let table = Hosts::new(bytes);
    assert_eq!(table.as_bytes(), bytes);
    let _ = table.entries().count();
    let mut edited_hosts = table.clone();
    let lines = ["10.0.0.1 cp1".to_owned()];
    if edited_hosts.set_block("lab", &lines).is_ok() {
        let after_first = edited_hosts.clone();
        edited_hosts.set_block("lab", &lines).expect("the written block has both markers");
        assert_eq!(after_first, edited_hosts);
    } else {
        assert_eq!(table, edited_hosts);
    }
});
