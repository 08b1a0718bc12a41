//! Any text is a configuration of sshd, of apt, of sudo or of a runtime, a list of accounts or keys;
//! none of them stops a reader.
#![no_main]

use conf::sudoers::{Caller, Sudoers};
use conf::{accounts, apt_conf, authorized_keys, sshd};
use hardening::pod_data::PodData;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let lines = sshd::read("/etc/ssh/sshd_config", text, &mut |_| vec![("/a".to_owned(), text.chars().take(99).collect())]);
    assert!(lines.iter().all(|line| line.number > 0 && line.keyword != "match"));
    apt_conf::options(text);
    let sudoers = Sudoers::read("/etc/sudoers", text, &mut |_| vec![("/a".to_owned(), text.chars().take(99).collect())]);
    sudoers.root_access(&Caller { name: "a", ..Caller::default() });
    for key in authorized_keys::keys(text) {
        assert!(!key.is_well_formed() || !key.blob.is_empty());
        key.rsa_bits();
    }
    authorized_keys::principals(text);
    let files = ["/etc/default/kubelet", "/etc/kubernetes/manifests/a", "/etc/fstab", "/proc/self/mountinfo"].map(|path| (path, text));
    assert!(!PodData::find(files.as_slice()).contains("/etc/fstab"));
    accounts::users(text);
    accounts::groups(text);
    for secret in accounts::secrets(text).iter().filter(|secret| secret.is_empty()) {
        let locked = accounts::locked(text, &secret.name);
        assert!(locked.len() > text.len());
    }
});
