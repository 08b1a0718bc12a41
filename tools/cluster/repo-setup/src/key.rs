//! Validates a repository's signing key: fingerprint, expiry, revocation and file format.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use file_transaction::InspectionReport;
use pki::openpgp::{Encoding, Key, Keyring};

use crate::repository::Repository;

/// A key that expires within this time gets a warning.
const EXPIRY_WARNING_SECS: u64 = 30 * 24 * 60 * 60;

/// The pinned fingerprints and the time that keys are validated against.
#[derive(Clone, Debug)]
pub(crate) struct KeyPolicy {
    /// The accepted fingerprints; empty to accept any key.
    pub(crate) pinned_fingerprints: Vec<String>,
    /// The current time, in Unix seconds.
    pub(crate) now: u64,
}

impl KeyPolicy {
    pub(crate) fn new(pinned_fingerprints: Vec<String>) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Self { pinned_fingerprints, now }
    }

    fn is_pinned(&self, key: &Key) -> bool {
        self.pinned_fingerprints.iter().any(|pin| key.has_fingerprint(pin))
    }
}

/// Parses and validates a key file. Returns `None`, after adding a failure to `report`, if the key is
/// unusable.
pub(crate) fn validate(
    bytes: &[u8],
    file: &str,
    repository: Repository,
    policy: &KeyPolicy,
    report: &mut InspectionReport,
) -> Option<Keyring> {
    let keyring = match pki::openpgp::parse(bytes) {
        Ok(keyring) => keyring,
        Err(error) => {
            report
                .fail("key", format!("it cannot verify packages of {}: {error}", repository.title()))
                .file(file);
            return None;
        }
    };

    let all_keys = || keyring.keys.iter();
    let pinned_keys: Vec<&Key> = all_keys().filter(|key| policy.is_pinned(key)).collect();
    if !policy.pinned_fingerprints.is_empty() && pinned_keys.is_empty() {
        let finding = report.fail("key-fingerprint", "not the expected key");
        finding
            .file(file)
            .current(format_fingerprints(all_keys()))
            .want(policy.pinned_fingerprints.join(", "));
        return None;
    }

    let is_upstream =
        |key: &Key| repository.upstream_fingerprints().iter().any(|upstream| key.has_fingerprint(upstream));
    if !pinned_keys.is_empty() || all_keys().any(is_upstream) {
        report
            .pass("key-fingerprint", "the expected key")
            .file(file)
            .current(format_fingerprints(all_keys()));
    } else {
        report
            .warn("key-fingerprint", "not the upstream key, and no fingerprint is given")
            .file(file)
            .current(format_fingerprints(all_keys()))
            .fix("compare it, then pin it in the document's packages.*.fingerprints");
    }

    let keys: Vec<&Key> = if pinned_keys.is_empty() { all_keys().collect() } else { pinned_keys };
    if check_expiry(&keys, file, policy, report) { Some(keyring) } else { None }
}

/// Returns whether any of the keys is neither expired nor revoked, and reports their expiry.
fn check_expiry(keys: &[&Key], file: &str, policy: &KeyPolicy, report: &mut InspectionReport) -> bool {
    const KEY_EXPIRY_REFERENCE: &str = "kubernetes/release#3818";

    let valid_keys: Vec<&&Key> =
        keys.iter().filter(|key| !key.is_revoked && !key.is_expired(policy.now)).collect();
    if let Some(signs_until) = valid_keys.iter().map(|key| key.signing_expires_at().unwrap_or(u64::MAX)).max()
    {
        let expiry_date = if signs_until == u64::MAX { "never".to_owned() } else { format_date(signs_until) };
        if signs_until.saturating_sub(policy.now) < EXPIRY_WARNING_SECS {
            let reason = if signs_until <= policy.now {
                // Only a warning: whether this subkey signs the repository cannot be seen from the key alone.
                format!("its signing subkey expired on {expiry_date}: every update it signed fails")
            } else {
                format!("it expires on {expiry_date}")
            };
            let finding = report.warn("key-expired", reason);
            finding
                .file(file)
                .current(expiry_date)
                .fix("fetch the renewed key")
                .reference(KEY_EXPIRY_REFERENCE);
        } else {
            report.pass("key-expired", "it is good").file(file).current(expiry_date);
        }

        return true;
    }

    for key in keys {
        let reason = match key.expires_at.filter(|_| !key.is_revoked) {
            Some(expired) => format!("it expired on {}: every update fails", format_date(expired)),
            None => "its owner revoked it".to_owned(),
        };
        let check = if key.is_revoked { "key-revoked" } else { "key-expired" };
        let finding = report.fail(check, reason).file(file).current(key.fingerprint.clone());
        finding.fix("fetch the renewed key, and give it with --key").reference(KEY_EXPIRY_REFERENCE);
    }
    false
}

/// Returns whether a keyring's format matches its file extension, from which alone apt infers the format.
pub(crate) fn matches_extension(path: &str, keyring: &Keyring) -> bool {
    match extension(path) {
        // apt before 3.0 reads only the first armoured block.
        Some("asc") => keyring.encoding == Encoding::Armoured && keyring.block_count == 1,
        Some("gpg") => keyring.encoding == Encoding::Binary,
        _ => true,
    }
}

/// Returns the keyring in the format that the extension of `path` requires.
pub(crate) fn encode_for_path(path: &str, keyring: &Keyring, original: &[u8]) -> Vec<u8> {
    if matches_extension(path, keyring) {
        original.to_vec()
    } else if extension(path) == Some("gpg") {
        keyring.bytes.clone()
    } else {
        keyring.to_armoured().into_bytes()
    }
}

fn extension(path: &str) -> Option<&str> {
    path.rsplit_once('.').map(|(_, suffix)| suffix)
}

fn format_fingerprints<'a>(keys: impl Iterator<Item = &'a Key>) -> String {
    let entries =
        keys.map(|key| format!("{} {}", key.fingerprint, key.user_ids.join(", ")).trim().to_owned());
    entries.collect::<Vec<_>>().join("; ")
}

fn format_date(seconds: u64) -> String {
    let time = UNIX_EPOCH.checked_add(Duration::from_secs(seconds)).unwrap_or(UNIX_EPOCH);
    cli::rfc3339(time).to_string().chars().take(10).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::Status;

    const ARMOURED_KEY: &[u8] = include_bytes!("../../../../tests/fixtures/examples/kubernetes.asc");
    const FINGERPRINT: &str = "19CC CE94 6BF8 0AC4 B92E  6829 CC05 DB1D 756D 2BCE";

    fn run_validation(bytes: &[u8], pins: &[&str]) -> (bool, Vec<(String, Status)>) {
        let policy = KeyPolicy {
            pinned_fingerprints: pins.iter().map(|pin| (*pin).to_owned()).collect(),
            now: 1_790_000_000,
        };
        let mut report = InspectionReport::new("t", "h");
        let keyring = validate(bytes, "f", Repository::Kubernetes, &policy, &mut report);
        let results = report.findings.into_iter().map(|item| (item.finding.check, item.finding.status));
        (keyring.is_some(), results.collect())
    }

    #[test]
    fn accepts_a_pinned_key_and_rejects_others() {
        assert_eq!(
            run_validation(ARMOURED_KEY, &[FINGERPRINT]).1[0],
            ("key-fingerprint".into(), Status::Pass)
        );
        assert_eq!(
            run_validation(ARMOURED_KEY, &["ABCD"]),
            (false, vec![("key-fingerprint".into(), Status::Fail)])
        );
        assert_eq!(run_validation(ARMOURED_KEY, &[]).1[0], ("key-fingerprint".into(), Status::Warn));
        assert_eq!(run_validation(b"<html>", &[]), (false, vec![("key".into(), Status::Fail)]));
    }

    #[test]
    fn warns_before_expiry_and_rejects_expired_or_revoked_keys() {
        let policy = |now| KeyPolicy { pinned_fingerprints: Vec::new(), now };
        let key = |expires, revoked| Key {
            expires_at: expires,
            is_revoked: revoked,
            ..pki::openpgp::parse(ARMOURED_KEY).unwrap().keys.remove(0)
        };
        let status = |key: &Key, now| {
            let mut report = InspectionReport::new("t", "h");
            let is_valid = check_expiry(&[key], "f", &policy(now), &mut report);
            (is_valid, report.findings[0].finding.status)
        };

        let expiring_key = key(Some(100 + EXPIRY_WARNING_SECS), false);
        assert_eq!(status(&expiring_key, 99), (true, Status::Pass));
        assert_eq!(status(&expiring_key, 101), (true, Status::Warn));
        assert_eq!(status(&expiring_key, 100 + EXPIRY_WARNING_SECS), (false, Status::Fail));
        assert_eq!(status(&key(None, true), 0), (false, Status::Fail));
        assert_eq!(status(&key(None, false), 1 << 40), (true, Status::Pass));
    }

    #[test]
    fn warns_of_an_expired_signing_subkey() {
        let mut key = pki::openpgp::parse(ARMOURED_KEY).unwrap().keys.remove(0);
        let fingerprint = key.fingerprint.clone();
        key.subkeys = vec![pki::openpgp::Subkey {
            fingerprint,
            created_at: 1,
            expires_at: Some(100),
            is_revoked: false,
            can_sign: true,
        }];

        let mut report = InspectionReport::new("t", "h");
        assert!(check_expiry(
            &[&key],
            "f",
            &KeyPolicy { pinned_fingerprints: Vec::new(), now: 200 },
            &mut report
        ));

        let finding = &report.findings[0].finding;
        assert_eq!(finding.status, Status::Warn);
        assert!(finding.why.contains("expired on 1970-01-01"), "{}", finding.why);
    }

    #[test]
    fn converts_the_key_to_the_format_of_its_extension() {
        let armoured_keyring = pki::openpgp::parse(ARMOURED_KEY).unwrap();
        let binary_keyring = pki::openpgp::parse(&armoured_keyring.bytes).unwrap();
        assert!(
            matches_extension("/k.asc", &armoured_keyring)
                && !matches_extension("/k.gpg", &armoured_keyring)
                && !matches_extension("/k.asc", &binary_keyring)
        );
        assert_eq!(encode_for_path("/k.gpg", &armoured_keyring, ARMOURED_KEY), armoured_keyring.bytes);

        assert_eq!(encode_for_path("/k.asc", &armoured_keyring, ARMOURED_KEY), ARMOURED_KEY);
        assert_eq!(
            pki::openpgp::parse(&encode_for_path("/k.asc", &binary_keyring, &binary_keyring.bytes))
                .unwrap()
                .keys,
            armoured_keyring.keys
        );

        let two_key_blocks = [ARMOURED_KEY, ARMOURED_KEY].concat();
        let joined_keyring =
            encode_for_path("/k.asc", &pki::openpgp::parse(&two_key_blocks).unwrap(), &two_key_blocks);
        let joined_keyring = pki::openpgp::parse(&joined_keyring).unwrap();
        assert_eq!((joined_keyring.block_count, joined_keyring.keys.len()), (1, 2));
    }
}
