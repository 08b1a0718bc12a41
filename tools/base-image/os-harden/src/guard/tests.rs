//! Cases that `tests/e2e/base-image/os-harden-lockout.sh` cannot try against a real sshd.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use plan_apply::RootArgs;

use super::*;

const PUBLIC_KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB\n";
const ANNS_KEY: (&str, &str) = ("home/ann/.ssh/authorized_keys", PUBLIC_KEY);
const ROOTS_KEY: (&str, &str) = ("root/.ssh/authorized_keys", PUBLIC_KEY);
const NO_PASSWORDS: &str = "PasswordAuthentication no\nKbdInteractiveAuthentication no\n";

/// Checks the addition of `change` to the top of `config`. ann has sudo, and she and bob have passwords.
fn verdict(files: &[(&str, &str)], config: &str, change: &str) -> Verdict {
    let root = tempfile::tempdir().unwrap();
    let base_files = [
        (
            "etc/passwd",
            "root:x:0:0::/root:/bin/bash\nann:x:1000:1000::/home/ann:/bin/bash\nbob:x:1001:1001::/home/bob:/bin/bash\n",
        ),
        ("etc/group", "root:x:0:\nsudo:x:27:ann\nann:x:1000:\nbob:x:1001:\n"),
        ("etc/shadow", "root:*:::::::\nann:$y$a:::::::\nbob:$y$b:::::::\n"),
        ("etc/sudoers", "%sudo ALL=(ALL) ALL\n"),
        ("etc/ssh/sshd_config", config),
    ];

    for (path, text) in base_files.iter().chain(files) {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        for part in path.ancestors().take_while(|part| *part != root.path()) {
            fs::set_permissions(part, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }

    let before =
        StagedSystem::open(&RootArgs { root: root.path().to_owned(), journal: None, host: None }).unwrap();
    let mut after = before.clone();
    after.edit("/etc/ssh/sshd_config", 0o600, |text| format!("{change}{text}")).unwrap();
    check(&before, &after, SystemTime::now())
}

/// Whether the lockout check allows disabling password logins.
fn allows_disabling_passwords(files: &[(&str, &str)], config: &str) -> bool {
    verdict(files, config, NO_PASSWORDS).blocking_advice.is_none()
}

#[test]
fn passwords_stay_until_an_administrator_has_a_key() {
    assert!(
        !allows_disabling_passwords(&[], "")
            && !allows_disabling_passwords(&[("home/bob/.ssh/authorized_keys", PUBLIC_KEY)], "")
    );
    let key_verdict = verdict(&[ANNS_KEY], "", NO_PASSWORDS);
    assert!(key_verdict.blocking_advice.is_none() && key_verdict.warnings.is_empty());
    assert_eq!(Vec::from_iter(key_verdict.key_files), ["/home/ann/.ssh/authorized_keys"]);
}

#[test]
fn a_root_key_counts_only_if_sshd_admits_root() {
    assert_eq!(
        verdict(&[ROOTS_KEY], "", NO_PASSWORDS).warnings,
        ["ann will no longer get a root shell over SSH"]
    );
    assert!(
        !allows_disabling_passwords(&[ROOTS_KEY], "PermitRootLogin no\n")
            && !allows_disabling_passwords(&[ROOTS_KEY], "AllowUsers ann\n")
    );
}

// dev-sec/ansible-ssh-hardening#170
#[test]
fn a_key_is_not_enough_where_a_second_factor_is_required() {
    let two_factors = "UsePAM yes\nAuthenticationMethods publickey,keyboard-interactive:pam";
    let disable_second_factor = "KbdInteractiveAuthentication no\n";
    assert!(
        verdict(&[ANNS_KEY], two_factors, disable_second_factor)
            .blocking_advice
            .unwrap()
            .contains("AuthenticationMethods")
    );

    assert_eq!(
        verdict(&[ANNS_KEY], &format!("{two_factors} publickey,password"), disable_second_factor)
            .blocking_advice,
        None
    );
}

// dev-sec/ansible-ssh-hardening#114
#[test]
fn a_locked_account_cannot_use_its_key_without_pam() {
    let files = [ROOTS_KEY, ("etc/shadow", "root:!:::::::\nann:$y$a:::::::\n")];
    assert!(verdict(&files, "UsePAM no\n", NO_PASSWORDS).blocking_advice.unwrap().contains("UsePAM yes"));
    assert!(allows_disabling_passwords(&files, "UsePAM yes\n"));
}

#[test]
fn directory_users_need_keys_of_their_own() {
    let only_root = ("etc/passwd", "root:x:0:0::/root:/bin/bash\n");
    assert!(allows_disabling_passwords(
        &[only_root, ("etc/nsswitch.conf", "passwd: files [SUCCESS=return] systemd # ldap\n")],
        ""
    ));
    for source in ["sss", "ldap", "winbind", "nis"] {
        let nsswitch = format!("passwd:\tfiles {source}\n");
        assert!(!allows_disabling_passwords(&[only_root, ("etc/nsswitch.conf", &nsswitch)], ""), "{source}");
    }

    let domain_files =
        [only_root, ("etc/nsswitch.conf", "passwd: sss files\n"), ("usr/bin/sss_ssh_authorizedkeys", "")];
    let command = "AuthorizedKeysCommand /usr/bin/sss_ssh_authorizedkeys\nAuthorizedKeysCommandUser nobody\n";
    assert!(
        allows_disabling_passwords(&domain_files, command)
            && allows_disabling_passwords(&domain_files, "Match Group sudo\nPasswordAuthentication yes\n")
    );
    assert!(!allows_disabling_passwords(&domain_files[2..], command), "it has no keys for local users");
    assert!(
        verdict(&[domain_files[1], ANNS_KEY], "", NO_PASSWORDS).warnings[0].starts_with("directory users")
    );
}

#[test]
fn a_client_restricted_key_counts_with_a_warning_unless_local() {
    let verdict_for_clients =
        |clients| verdict(&[(ANNS_KEY.0, &format!("from=\"{clients}\" {PUBLIC_KEY}"))], "", NO_PASSWORDS);
    assert!(verdict_for_clients("10.0.0.0/8").warnings[0].ends_with("ann by publickey"));
    for clients in ["127.0.0.1,::1", "bastion.example.org", "!10.0.0.0/8"] {
        assert!(verdict_for_clients(clients).blocking_advice.is_some(), "{clients}");
    }
}

#[test]
fn doas_and_su_also_grant_root() {
    let bob = ("home/bob/.ssh/authorized_keys", PUBLIC_KEY);
    assert!(allows_disabling_passwords(&[bob, ("etc/doas.conf", "permit persist :bob as root\n")], ""));
    assert!(!allows_disabling_passwords(&[bob, ("etc/doas.conf", "permit nopass bob cmd reboot\n")], ""));
    let shadow = ("etc/shadow", "root:$y$r:::::::\nann:$y$a:::::::\nbob:$y$b:::::::\n");
    assert!(!allows_disabling_passwords(&[bob, shadow], ""), "bob may not know the password");
    assert!(
        allows_disabling_passwords(&[bob, shadow, ("etc/sudoers", "")], "")
            && !allows_disabling_passwords(&[shadow, ("etc/sudoers", "")], "")
    );
}
