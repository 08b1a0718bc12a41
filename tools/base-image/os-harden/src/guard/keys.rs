//! The public keys and certificates that sshd accepts for an account (sshd(8)).

use std::collections::BTreeSet;

use conf::authorized_keys::{self, Key, Options};
use conf::sshd::matches_pattern;
use hardening::{Files, is_within};

use super::Confidence;
use super::daemon::Session;
use super::host::{Account, Host};

const CERTIFICATE_ALGORITHMS: [&str; 3] = [
    "ssh-ed25519-cert-v01@openssh.com",
    "ecdsa-sha2-nistp256-cert-v01@openssh.com",
    "rsa-sha2-512-cert-v01@openssh.com",
];
/// These commands return keys for directory or systemd-homed users only.
const DIRECTORY_COMMANDS: [&str; 2] = ["sss_ssh_authorizedkeys", "userdbctl"];

/// A key, or a source of keys, that gives a shell.
pub(super) struct Credential {
    pub(super) confidence: Confidence,
    pub(super) file: Option<String>,
}

/// Returns the credentials of an account, the most reliable first, and notes why others are rejected.
pub(super) fn find_credentials(
    host: &Host,
    account: &Account,
    session: &Session,
    needs_terminal: bool,
    rejections: &mut BTreeSet<String>,
) -> Vec<Credential> {
    let mut reject = |path: &str, reason: &str| {
        rejections.insert(format!("{}: {path}: {reason}", account.user.name));
    };
    let revocation_list =
        session.optional_value("revokedkeys").map(|path| (path, host.tree.read_bytes(path).ok().flatten()));
    if let Some((path, None)) = revocation_list {
        reject(path, "RevokedKeys is missing, so sshd rejects all keys");
        return Vec::new();
    }

    let revocation_list = revocation_list.and_then(|(_, list)| list).unwrap_or_default();
    let mut credentials = Vec::new();
    let mut seen_keys = BTreeSet::new();
    for path in key_files(account, session) {
        let key_file_text =
            read_as_user(host, account, session, &path).inspect_err(|reason| reject(&path, reason));
        for key in authorized_keys::parse_keys(&key_file_text.unwrap_or_default()) {
            let key_verdict = check_options(host, session, &key.options, needs_terminal)
                .and_then(|()| check_key(session, &key, &revocation_list));
            match key_verdict {
                // The first matching line of a key decides on its options.
                _ if key.options.get("from").is_none() && !seen_keys.insert(key.blob.clone()) => {}
                Ok(confidence) => {
                    if confidence == Confidence::Doubtful {
                        reject(&path, "a key is incomplete");
                    }
                    credentials.push(Credential { confidence, file: Some(path.clone()) });
                }
                Err(reason) => reject(&path, reason),
            }
        }
    }

    let has_principal = match session.optional_value("authorizedprincipalsfile") {
        Some(file) => {
            let principals = authorized_keys::parse_principals(
                &read_as_user(host, account, session, &expand_tokens(file, account)).unwrap_or_default(),
            );
            principals.iter().any(|options| check_options(host, session, options, needs_terminal).is_ok())
        }
        None => session.optional_value("authorizedprincipalscommand").is_none(),
    };

    let has_principal =
        has_principal || usable_command(host, session, "authorizedprincipalscommand").is_some();
    let is_for_local_users = |command: &str| !DIRECTORY_COMMANDS.iter().any(|name| command.contains(name));
    if (has_principal && has_trusted_user_ca(host, session))
        || usable_command(host, session, "authorizedkeyscommand").is_some_and(is_for_local_users)
    {
        credentials.push(Credential { confidence: Confidence::Unverified, file: None });
    }

    credentials.sort_by_key(|credential| std::cmp::Reverse(credential.confidence));
    credentials
}

/// Returns the `from` lists of an account's keys.
pub(super) fn source_patterns(host: &Host, account: &Account, session: &Session) -> Vec<String> {
    let keys = key_files(account, session)
        .into_iter()
        .flat_map(|path| authorized_keys::parse_keys(&host.read_text(&path).unwrap_or_default()));
    keys.filter_map(|key| key.options.get("from").map(str::to_owned)).collect()
}

pub(super) fn has_trusted_user_ca(host: &Host, session: &Session) -> bool {
    let ca_keys_text =
        session.optional_value("trustedusercakeys").and_then(|path| host.read_text(path)).unwrap_or_default();
    let revocation_list = session
        .optional_value("revokedkeys")
        .and_then(|path| host.tree.read_bytes(path).ok()?)
        .unwrap_or_default();
    accepts_certificates(session)
        && authorized_keys::parse_keys(&ca_keys_text).iter().any(|key| {
            is_accepted(session, "casignaturealgorithms", key) && !is_revoked(key, &revocation_list)
        })
}

/// Returns the program of `AuthorizedKeysCommand` or `AuthorizedPrincipalsCommand`, if sshd would run it.
pub(super) fn usable_command<'a>(host: &Host, session: &Session<'a>, keyword: &str) -> Option<&'a str> {
    let program = session.optional_value(keyword)?.split(' ').next()?;
    session.optional_value(&format!("{keyword}user"))?;
    let root = host.users.iter().find(|user| user.uid == 0)?;
    let is_usable = match host.tree.stat(program) {
        Some(stat) => stat.mode & 0o111 != 0 && host.strict_modes_violation(root, program).is_none(),
        None => !host.has_programs() && DIRECTORY_COMMANDS.iter().any(|name| program.contains(name)),
    };
    if is_usable { Some(program) } else { None }
}

fn key_files(account: &Account, session: &Session) -> Vec<String> {
    let files = match session.value("authorizedkeysfile") {
        "" => ".ssh/authorized_keys .ssh/authorized_keys2",
        files => files,
    };
    files
        .split(' ')
        .filter(|file| !file.eq_ignore_ascii_case("none"))
        .map(|file| expand_tokens(file, account))
        .collect()
}

fn expand_tokens(file: &str, account: &Account) -> String {
    let user = account.user;
    let substitute = |part: &str| {
        part.replace("%u", &user.name).replace("%h", &user.home).replace("%U", &user.uid.to_string())
    };
    let file = file.trim_start_matches("~/").split("%%").map(substitute).collect::<Vec<_>>().join("%");
    if file.starts_with('/') { file } else { format!("{}/{file}", user.home.trim_end_matches('/')) }
}

/// Reads a file as sshd does: with the rights of the user. A missing file is empty.
fn read_as_user(host: &Host, account: &Account, session: &Session, path: &str) -> Result<String, String> {
    let Some(file_text) = host.read_text(path) else { return Ok(String::new()) };
    if !host.permits(account, path, 0o4) {
        return Err("the user cannot read it".to_owned());
    }
    if host.tree.masks_unit("autofs") && is_automounted(host, path) {
        return Err("autofs mounts it".to_owned());
    }
    match host.strict_modes_violation(account.user, path).filter(|_| session.is_enabled("strictmodes")) {
        Some(unsafe_path) => Err(format!("StrictModes rejects the owner or mode of {unsafe_path}")),
        None => Ok(file_text),
    }
}

fn is_automounted(host: &Host, path: &str) -> bool {
    let maps = ["/etc/auto.*", "/etc/auto.master.d/*"].iter().flat_map(|pattern| host.tree.glob(pattern));
    maps.filter_map(|map| host.read_text(&map)).any(|text| {
        let mut mount_points = text.lines().filter_map(|line| line.split_whitespace().next());
        mount_points.any(|point| point.starts_with('/') && is_within(path, point))
    })
}

fn check_options(
    host: &Host,
    session: &Session,
    options: &Options,
    needs_terminal: bool,
) -> Result<(), &'static str> {
    if options.get("command").is_some() {
        Err("a key has a forced command")
    } else if options
        .get("expiry-time")
        .is_some_and(|time| time.trim_end_matches(['Z', 'z']) <= host.now.as_str())
    {
        Err("a key has expired")
    } else if options.get("from").is_some_and(|list| !session.client_matches(list)) {
        Err("a key is limited to other clients")
    } else if needs_terminal && !options.allows_terminal() {
        Err("a key allows no terminal, and sudoers has requiretty")
    } else {
        Ok(())
    }
}

fn check_key(session: &Session, key: &Key, revoked: &[u8]) -> Result<Confidence, &'static str> {
    let is_authority = key.options.get("cert-authority").is_some();
    let is_allowed = if is_authority {
        accepts_certificates(session) && is_accepted(session, "casignaturealgorithms", key)
    } else {
        key.options.get("principals").is_none() && is_accepted(session, "pubkeyacceptedalgorithms", key)
    };
    if !is_allowed
        || key.rsa_bits().is_some_and(|bits| bits < session.value("requiredrsasize").parse().unwrap_or(1024))
    {
        Err("sshd does not accept the type or size of a key")
    } else if is_revoked(key, revoked) {
        Err("a key is revoked")
    } else if is_authority {
        Ok(Confidence::Unverified)
    } else {
        Ok(if key.is_well_formed() { Confidence::Certain } else { Confidence::Doubtful })
    }
}

/// Whether a revocation list has the key. The list is text, or a binary KRL that holds keys or their SHA-256
/// digests.
fn is_revoked(key: &Key, list: &[u8]) -> bool {
    if !list.starts_with(b"SSHKRL\n") {
        return authorized_keys::parse_keys(&String::from_utf8_lossy(list))
            .iter()
            .any(|revoked| revoked.blob == key.blob);
    }
    let list_hex = data_encoding::HEXLOWER.encode(list);
    list_hex.contains(&data_encoding::HEXLOWER.encode(&key.blob))
        || list_hex.contains(&files::sha256_hex(&key.blob))
}

fn accepts_certificates(session: &Session) -> bool {
    let algorithm_list = session.value("pubkeyacceptedalgorithms");
    CERTIFICATE_ALGORITHMS.iter().any(|algorithm| is_listed(algorithm_list, algorithm))
}

fn is_accepted(session: &Session, keyword: &str, key: &Key) -> bool {
    let algorithms: &[&str] =
        if key.kind == "ssh-rsa" { &["rsa-sha2-512", "rsa-sha2-256", "ssh-rsa"] } else { &[key.kind] };
    algorithms.iter().any(|algorithm| is_listed(session.value(keyword), algorithm))
}

/// Whether an algorithm list enables the algorithm. A list replaces the default, adds to it (`+`, `^`) or
/// removes from it (`-`).
fn is_listed(list: &str, algorithm: &str) -> bool {
    let is_default = !["ssh-rsa", "ssh-dss"].contains(&algorithm);
    let lists_algorithm = |list: &str| list.split(',').any(|pattern| matches_pattern(pattern, algorithm));
    match list.split_at_checked(1) {
        None => is_default,
        Some(("+" | "^", added)) => is_default || lists_algorithm(added),
        Some(("-", removed)) => is_default && !lists_algorithm(removed),
        Some(_) => lists_algorithm(list),
    }
}
