//! Differential test of the hosts parser against glibc's resolver.
//!
//! glibc reads only `/etc/hosts`, so each generated file is bind-mounted over it in a mount namespace. This
//! requires root.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use conf::hosts::Hosts;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

const HOST_NAMES: [&str; 4] = ["alpha", "beta", "Gamma", "alpha.example"];

/// A regular expression that generates realistic lines of a hosts file.
const LINE_REGEX: &str = "([ \t]{0,2}(#|# |10\\.0\\.0\\.[1-4]|10\\.0\\.0\\.300|010\\.0\\.0\\.1|10\\.0\\.1|::2|x)([ \t\x0b]{1,2}(alpha|ALPHA|beta|gamma|alpha\\.example|#beta|b#eta|al\\\\pha)){0,4}[ \t]{0,1}(# c)?)?(\r\n|\n)";

#[test]
fn glibc_finds_the_same_addresses() {
    if !can_override_hosts_file() {
        return;
    }

    let hosts_files = proptest::collection::vec(LINE_REGEX, 0..8).prop_map(|lines| lines.concat());
    let mut runner = TestRunner::new(Config { cases: 60, failure_persistence: None, ..Config::default() });
    let outcome = runner.run(&(hosts_files, any::<bool>()), |(text, omit_final_newline)| {
        let hosts_text =
            if omit_final_newline { text.trim_end_matches(['\r', '\n']).to_owned() } else { text };

        // glibc 2.36 ignores a last line that starts with whitespace and has no newline.
        let last_line = hosts_text.rsplit('\n').next().unwrap_or_default();
        prop_assume!(!last_line.starts_with([' ', '\t']));
        let entries: Vec<_> = Hosts::new(hosts_text.as_bytes()).entries().collect();
        let resolved_addresses = resolve_with_glibc(&hosts_text);
        for (name, glibc_addresses) in HOST_NAMES.iter().zip(resolved_addresses) {
            let matching_entries = entries
                .iter()
                .filter(|entry| entry.names.iter().any(|entry_name| entry_name.eq_ignore_ascii_case(name)));
            let parsed_addresses: BTreeSet<String> = matching_entries
                .map(|entry| entry.address.to_string())
                .filter(|a| a.parse::<Ipv4Addr>().is_ok())
                .collect();
            prop_assert_eq!(parsed_addresses, glibc_addresses, "{} in {:?}", name, hosts_text);
        }

        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
}

/// Returns the IPv4 addresses that glibc resolves for each of `NAMES` from the given hosts file.
fn resolve_with_glibc(table: &str) -> Vec<BTreeSet<String>> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(file.path(), table).expect("a table is written");
    let script = "mount --bind \"$0\" /etc/hosts && for name; do echo \"= $name\"; getent -s hosts:files ahostsv4 \"$name\"; done; true";
    let output = Command::new("unshare")
        .args(["-m", "sh", "-c", script])
        .arg(file.path())
        .args(HOST_NAMES)
        .output()
        .expect("it runs");
    let getent_output = String::from_utf8_lossy(&output.stdout).into_owned();
    let lookup_outputs = getent_output.split("= ").skip(1);
    let first_field = |line: &str| line.split_whitespace().next().map(str::to_owned);
    lookup_outputs.map(|part| part.lines().skip(1).filter_map(first_field).collect()).collect()
}

/// Whether this environment can bind-mount over `/etc/hosts`. Reports the test as skipped if not.
fn can_override_hosts_file() -> bool {
    let is_supported = Path::new("/usr/bin/getent").exists() && Path::new("/usr/bin/unshare").exists() && {
        let resolved_addresses = resolve_with_glibc("10.0.0.9 alpha\n");
        resolved_addresses.first().is_some_and(|addresses| addresses.contains("10.0.0.9"))
    };
    if !is_supported {
        test_support::skip("bind-mounting over /etc/hosts needs root, unshare and getent");
    }
    is_supported
}
