//! Fuzzes the parsers of sshd, apt, sudo, PAM and container runtime configurations, and of account and key files.
#![no_main]

use conf::sudoers::{Caller, Sudoers};
use conf::{accounts, apt_conf, authorized_keys, sshd};
use hardening::pod_data::PodData;
use hardening::settings::{ConfigKey, SettingSyntax};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let lines = sshd::parse("/etc/ssh/sshd_config", text, &mut |_| {
        vec![("/a".to_owned(), text.chars().take(99).collect())]
    });
    assert!(lines.iter().all(|line| line.line_number > 0 && line.keyword != "match"));
    apt_conf::parse(text);
    let sudoers = Sudoers::parse("/etc/sudoers", text, &mut |_| {
        vec![("/a".to_owned(), text.chars().take(99).collect())]
    });
    sudoers.root_access(&Caller { name: "a", ..Caller::default() });
    for key in authorized_keys::parse_keys(text) {
        assert!(!key.is_well_formed() || !key.blob.is_empty());
        key.rsa_bits();
    }
    authorized_keys::parse_principals(text);
    let files = ["/etc/default/kubelet", "/etc/kubernetes/manifests/a", "/etc/fstab", "/proc/self/mountinfo"]
        .map(|path| (path, text));
    assert!(!PodData::find(files.as_slice()).contains("/etc/fstab"));
    assert!(hardening::pam::parse("/a", text).iter().all(|entry| entry.line > 0));
    let paths = [
        "/etc/apt/apt.conf",
        "/etc/conf.d/sshd",
        "/etc/modprobe.d/a.conf",
        "/etc/pam.d/passwd",
        "/etc/security/pwquality.conf",
        "/usr/lib/systemd/system/sshd.service",
    ];
    let files = paths.map(|path| (path, text));
    let Ok(_) = hardening::sshd::Config::read(files.as_slice());
    let Ok(_) = hardening::kernel::find_module_block(files.as_slice(), "a");
    for (file, form) in [(paths[0], SettingSyntax::Apt), (paths[4], SettingSyntax::Equals)] {
        let key = ConfigKey { file, form, section: None, name: "minlen" };
        let (Ok(_), Ok(_)) = (key.read(files.as_slice()), key.overrides(files.as_slice()));
    }
    accounts::parse_passwd(text);
    accounts::parse_group(text);
    for entry in accounts::parse_shadow(text).iter().filter(|entry| entry.has_empty_password()) {
        let locked_shadow = accounts::lock_empty_password(text, &entry.name);
        assert!(locked_shadow.len() > text.len());
    }
});
