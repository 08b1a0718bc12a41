//! Recognizes certificates that were kept as copies after a renewal, and that no server uses.
//!
//! A later certificate of the same subject is not enough: the files of several hosts or clusters may be scanned
//! together, and a new certificate may wait beside the expired one that is in use. The path has to show which
//! of the two is the copy.

use std::collections::HashMap;
use std::path::Path;

use pki::x509::Certificate;

use crate::source::{ChainEntry, Origin};

/// Words with which people and programs name copies.
const COPY_WORDS: [&str; 16] = [
    "archive", "archived", "backup", "backups", "bak", "before", "bk", "copy", "expired", "old", "orig",
    "prev", "previous", "save", "saved", "tmp",
];

/// The scanned chains, indexed by what a copy has in common with its replacement.
pub(crate) struct Replacements<'a> {
    chains: &'a [ChainEntry],
    positions_by_role: HashMap<Role<'a>, Vec<usize>>,
    positions_by_path: HashMap<&'a Path, Vec<usize>>,
}

impl<'a> Replacements<'a> {
    pub(crate) fn new(chains: &'a [ChainEntry]) -> Self {
        let mut positions_by_role: HashMap<_, Vec<_>> = HashMap::new();
        let mut positions_by_path: HashMap<_, Vec<_>> = HashMap::new();
        for (position, entry) in chains.iter().enumerate() {
            let Some(path) = file_path(entry) else { continue };
            positions_by_role.entry(Role::new(&entry.chain[0])).or_default().push(position);
            positions_by_path.entry(path).or_default().push(position);
        }
        Self { chains, positions_by_role, positions_by_path }
    }

    /// Returns the first entry that has replaced `copy`; `None` if it may be in use.
    pub(crate) fn find(&self, copy: &ChainEntry) -> Option<&'a ChainEntry> {
        let copy_path = file_path(copy)?;
        let old = &copy.chain[0];
        let is_later = |position: &usize| self.chains[*position].chain[0].not_after > old.not_after;

        let copy_words = path_words(copy_path);
        let of_role = self.positions_by_role.get(&Role::new(old)).map_or(&[][..], Vec::as_slice);
        let original = of_role
            .iter()
            .copied()
            .filter(is_later)
            .find(|position| self.is_copy_of(old, &copy_words, &self.chains[*position]));
        let rotated = self.rotated_positions(copy_path).iter().copied().find(is_later);

        let position = original.into_iter().chain(rotated).min()?;
        Some(&self.chains[position])
    }

    /// With serverTLSBootstrap, the kubelet leaves the certificate of its first start behind.
    fn rotated_positions(&self, copy_path: &Path) -> &[usize] {
        if !copy_path.ends_with("kubelet.crt") {
            return &[];
        }

        let path = copy_path.with_file_name("kubelet-server-current.pem");
        self.positions_by_path.get(path.as_path()).map_or(&[], Vec::as_slice)
    }

    fn is_copy_of(&self, old: &Certificate, copy_words: &[String], entry: &ChainEntry) -> bool {
        let new = &entry.chain[0];
        let words = file_path(entry).map_or_default(path_words);
        if has_copy_word(copy_words, &words) {
            return true;
        }

        is_extension_of(copy_words, &words) && has_names_of(new, old) && self.have_same_signers(old, new)
    }

    fn have_same_signers(&self, old: &Certificate, new: &Certificate) -> bool {
        let mut authorities =
            self.chains.iter().flat_map(|entry| &entry.chain).filter(|certificate| certificate.is_ca);
        authorities.all(|authority| old.is_signed_by(authority) == new.is_signed_by(authority))
    }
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

/// What a renewal keeps. kubeadm changes organizations, and the kubelet adds the time to the name of its own
/// certificate.
#[derive(PartialEq, Eq, Hash)]
struct Role<'a> {
    is_ca: bool,
    common_name: &'a str,
}

impl<'a> Role<'a> {
    fn new(certificate: &'a Certificate) -> Self {
        let name = certificate.subject.rsplit("CN=").next().unwrap_or_default();
        let without_time = name.rsplit_once('@').filter(|(_, time)| time.parse::<u64>().is_ok());
        Self { is_ca: certificate.is_ca, common_name: without_time.map_or(name, |(name, _)| name) }
    }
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
        Replacements::new(&chains).find(&chains[0]).is_some()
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
