//! Recognizes certificates that were kept as copies after a renewal, and that no server uses.
//!
//! A later certificate of the same subject is not enough: the files of several hosts or clusters may be scanned
//! together, and a new certificate may wait beside the expired one that is in use. The path has to show which
//! of the two is the copy.

use std::path::Path;

use pki::x509::Certificate;

use crate::source::{ChainEntry, Origin};

/// Words with which people and programs name copies.
const COPY_WORDS: [&str; 16] = [
    "archive", "archived", "backup", "backups", "bak", "before", "bk", "copy", "expired", "old", "orig",
    "prev", "previous", "save", "saved", "tmp",
];

/// Returns the entry that has replaced `copy`; `None` if it may be in use.
pub(crate) fn find_replacement<'a>(copy: &ChainEntry, chains: &'a [ChainEntry]) -> Option<&'a ChainEntry> {
    let copy_path = file_path(copy)?;
    let old = &copy.chain[0];
    let signed_by_same_cas = |new: &Certificate| {
        let mut authorities =
            chains.iter().flat_map(|entry| &entry.chain).filter(|certificate| certificate.is_ca);
        authorities.all(|authority| old.is_signed_by(authority) == new.is_signed_by(authority))
    };
    chains.iter().find(|entry| {
        let new = &entry.chain[0];
        let Some(path) = file_path(entry).filter(|_| new.not_after > old.not_after) else { return false };

        // With serverTLSBootstrap, the kubelet leaves the certificate of its first start behind.
        if copy_path.ends_with("kubelet.crt")
            && path == copy_path.with_file_name("kubelet-server-current.pem")
        {
            return true;
        }

        let copy_words = path_words(copy_path);
        let words = path_words(path);
        let is_marked = has_copy_word(&copy_words, &words);
        let is_variant =
            || is_extension_of(&copy_words, &words) && has_names_of(new, old) && signed_by_same_cas(new);
        has_same_role(old, new) && (is_marked || is_variant())
    })
}

/// Returns whether a CA bundle also has a later certificate for the same key, which verifiers use instead.
pub(crate) fn is_reissued_in_bundle(old: &Certificate, bundle: &[Certificate]) -> bool {
    old.is_ca
        && bundle.iter().any(|new| {
            new.subject == old.subject && new.public_key == old.public_key && new.not_after > old.not_after
        })
}

fn file_path(entry: &ChainEntry) -> Option<&Path> {
    match &entry.origin {
        Origin::File { path, .. } | Origin::Kubeconfig { path, .. } => Some(path),
        Origin::Server(_) => None,
    }
}

/// Compares the common names. kubeadm changes organizations on renewal, and the kubelet adds the time to the
/// name of its own certificate.
fn has_same_role(old: &Certificate, new: &Certificate) -> bool {
    let common_name = |certificate: &Certificate| {
        let name = certificate.subject.rsplit("CN=").next().unwrap_or_default();
        let without_time = name.rsplit_once('@').filter(|(_, time)| time.parse::<u64>().is_ok());
        without_time.map_or(name, |(name, _)| name).to_owned()
    };
    old.is_ca == new.is_ca && common_name(old) == common_name(new)
}

fn has_names_of(new: &Certificate, old: &Certificate) -> bool {
    old.dns_names.iter().all(|name| new.dns_names.contains(name))
        && old.ip_addresses.iter().all(|address| new.ip_addresses.contains(address))
}

fn path_words(path: &Path) -> Vec<String> {
    let text = path.to_string_lossy().to_lowercase();
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Returns whether the copy's path has a word for copies more often than the other path.
fn has_copy_word(copy_words: &[String], words: &[String]) -> bool {
    let count = |words: &[String]| {
        words.iter().filter(|word| COPY_WORDS.contains(&word.trim_end_matches(char::is_numeric))).count()
    };
    count(copy_words) > count(words)
}

/// Returns whether the copy's path is the other one with more words, as in `pki/2025/apiserver.crt`.
fn is_extension_of(copy_words: &[String], words: &[String]) -> bool {
    let mut remaining = copy_words.iter();
    copy_words.len() > words.len() && words.iter().all(|word| remaining.any(|candidate| candidate == word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn entry(path: &str, days_later: u64) -> ChainEntry {
        let pem = include_bytes!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/fixtures/examples/pki/apiserver.crt"
        ));
        let mut chain = pki::x509::parse_certificates(pem).unwrap();
        chain[0].not_after += Duration::from_hours(24 * days_later);
        let origin = Origin::File { path: path.into(), link_target: None };
        ChainEntry { source: path.into(), origin, source_index: 0, chain }
    }

    fn is_superseded(old: ChainEntry, new: ChainEntry) -> bool {
        let chains = [old, new];
        find_replacement(&chains[0], &chains).is_some()
    }

    #[test]
    fn the_path_shows_which_certificate_is_the_copy() {
        for (old, new, expected) in [
            ("k/pki/expired/apiserver.crt", "k/pki/apiserver.crt", true),
            ("k/pki.bak/apiserver.crt", "k/pki/apiserver.crt", true),
            ("k/Backup2/apiserver.crt", "k/pki/apiserver.crt", true),
            ("k/pki/apiserver-2025.crt", "k/pki/apiserver.crt", true),
            ("/tmp/k/tmp/apiserver.crt", "/tmp/k/pki/apiserver.crt", true),
            ("k/pki/apiserver.crt", "k/pki/new/apiserver.crt", false),
            ("k/pki/apiserver.crt", "k/pki/old/apiserver.crt", false),
            ("backup/cp10/apiserver.crt", "backup/cp1/apiserver.crt", false),
            ("pki/kubelet.crt", "pki/kubelet-server-current.pem", true),
            ("pki/kubelet.crt", "pki/kubelet-client-current.pem", false),
        ] {
            assert_eq!(is_superseded(entry(old, 0), entry(new, 1)), expected, "{old} {new}");
        }

        assert!(!is_superseded(entry("pki/old/apiserver.crt", 1), entry("pki/apiserver.crt", 0)));
    }

    #[test]
    fn a_certificate_of_another_subject_or_host_replaces_nothing() {
        let mut other_subject = entry("pki/apiserver.crt", 1);
        other_subject.chain[0].subject = "CN=other".into();
        assert!(!is_superseded(entry("pki/old/apiserver.crt", 0), other_subject));
        let mut other_host = entry("pki/cp2/apiserver.crt", 0);
        other_host.chain[0].dns_names.push("cp2.example".into());
        assert!(!is_superseded(other_host, entry("pki/apiserver.crt", 1)));
    }

    #[test]
    fn a_ca_is_replaced_in_its_bundle_only_by_one_with_the_same_key() {
        let mut bundle = [entry("", 0).chain.remove(0), entry("", 1).chain.remove(0)];
        bundle[0].is_ca = true;
        assert!(is_reissued_in_bundle(&bundle[0], &bundle));
        bundle[1].public_key.push(0);
        assert!(!is_reissued_in_bundle(&bundle[0], &bundle));
    }
}
