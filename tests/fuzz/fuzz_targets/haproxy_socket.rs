//! Fuzzes the parsers of haproxy's socket responses.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    let _ = haproxy::parse_processes(text);
    let _ = haproxy::parse_server_states(text);
    let _ = haproxy::parse_sessions(text);
    let _ = haproxy::parse_statistics(text);
    if let Ok(servers) = haproxy::parse_servers(text) {
        assert!(servers.iter().all(|server| !server.backend.is_empty() && !server.server.is_empty()));
    }
});
