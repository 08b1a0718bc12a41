//! Reorders the key exchange methods for `--fast-kex`.

use std::ffi::{OsStr, OsString};
use std::process::Command;
use std::time::Duration;

use process::RunOptions;

/// The time limit for `ssh -G`, which may run the commands of `Match exec`.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the arguments that offer a host's configured methods with sntrup761 last. They add no method, so a
/// site's policy still holds. There are none if ssh does not print its configuration.
pub(crate) fn fast_kex_args(ssh: &OsStr, destination: &[OsString]) -> Vec<String> {
    let output = process::run(
        Command::new(ssh).arg("-G").args(destination),
        &RunOptions::with_timeout(CONFIG_TIMEOUT),
    );
    let methods = output.ok().and_then(|output| reorder(&String::from_utf8_lossy(&output.stdout)));
    methods.into_iter().flat_map(|methods| ["-o".to_owned(), format!("KexAlgorithms={methods}")]).collect()
}

fn reorder(config: &str) -> Option<String> {
    let mut methods: Vec<_> =
        config.lines().find_map(|line| line.strip_prefix("kexalgorithms "))?.split(',').collect();
    methods.sort_by_key(|method| method.starts_with("sntrup761"));
    Some(methods.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_slow_method_moves() {
        let config =
            "port 22\nkexalgorithms sntrup761x25519-sha512,mlkem768x25519-sha256,curve25519-sha256\n";
        assert_eq!(
            reorder(config).unwrap(),
            "mlkem768x25519-sha256,curve25519-sha256,sntrup761x25519-sha512"
        );
        assert_eq!(reorder("port 22\n"), None);
    }
}
