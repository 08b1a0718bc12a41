//! Fuzzes the parsers of haproxy's socket responses.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    let _ = balancer::haproxy::parse_processes(text);
    let _ = balancer::haproxy::parse_server_states(text);
    let _ = balancer::haproxy::parse_sessions(text);
    let _ = balancer::haproxy::parse_statistics(text);
    if let Ok(servers) = balancer::haproxy::parse_servers(text) {
        assert!(servers.iter().all(|server| !server.backend.is_empty() && !server.server.is_empty()));
    }
});
