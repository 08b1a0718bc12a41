//! Decides whether a file is the expected one.

use std::time::{SystemTime, UNIX_EPOCH};

use cluster_records::Verification;
use records::{Finding, Rule, Severity, Status};

use crate::artifact::{Artifact, Kind};
use crate::lock::Lock;

const TOOL: &str = "cluster-download";
const KUBERNETES_FINGERPRINT: &str = "DE15B14486CD377B9E876E1A234654DA9A296436";
const FINGERPRINT_RULE: Rule = Rule::new(TOOL, "key-fingerprint", Severity::Critical, "not the expected key");
const CHECKSUM_RULE: Rule = Rule::new(TOOL, "checksum", Severity::Critical, "not the expected file");
const UNVERIFIED_RULE: Rule = Rule::new(
    TOOL,
    "unverified",
    Severity::Critical,
    "nothing identifies it, and it came without verified TLS",
);

/// Returns the fingerprints of a key file, or the checksum of another file; `None` if a key is malformed.
pub(crate) fn identify(artifact: &Artifact, content: &[u8]) -> Option<Vec<String>> {
    if !artifact.is_key() {
        return Some(vec![files::sha256_hex(content)]);
    }
    Some(pki::openpgp::parse(content).ok()?.keys.into_iter().map(|key| key.fingerprint).collect())
}

pub(crate) fn has_expired(key_file: &[u8]) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let has_expired = |key: &pki::openpgp::Key| {
        key.is_expired(now) || key.signing_expires_at().is_some_and(|end| end <= now)
    };
    pki::openpgp::parse(key_file).is_ok_and(|keyring| keyring.keys.iter().any(has_expired))
}

/// Returns what vouches for a file. Every key of a key file must be expected, since apt trusts them all.
pub(crate) fn verify(
    artifact: &Artifact,
    identities: &[String],
    lock: &Lock,
    is_authentic: bool,
) -> Result<Verification, Box<Finding>> {
    let is_within = |expected: &[String]| identities.iter().all(|identity| expected.contains(identity));
    let field = match artifact.kind {
        Kind::KubernetesKey => "its fingerprint to packages.kubernetes.fingerprints",
        Kind::DockerKey => "its fingerprint to packages.docker.fingerprints",
        Kind::Calico => "a copy of it as cluster.cni.manifest",
        Kind::Addons => "its checksum as the add-on's sha256",
    };
    let refuse = |rule: Rule, expected: &[String], otherwise: &str| {
        let mut finding = rule.finding(&artifact.name, Status::Fail).with_current(identities.join(", "));
        finding.want = if expected.is_empty() { None } else { Some(expected.join(", ")) };
        finding.fix(format!("if its publisher confirms it, add {field}{otherwise}"));
        finding.reference(artifact.source.to_string());
        Err(Box::new(finding))
    };

    let rule = if artifact.is_key() { FINGERPRINT_RULE } else { CHECKSUM_RULE };
    let compare = |expected: &[String], verified_by, otherwise: &str| {
        if is_within(expected) { Ok(verified_by) } else { refuse(rule, expected, otherwise) }
    };

    if !artifact.pinned.is_empty() {
        compare(&artifact.pinned, Verification::Document, "")
    } else if !artifact.shipped.is_empty() && (artifact.is_upstream || is_within(&artifact.shipped)) {
        compare(&artifact.shipped, Verification::Bareplane, "")
    } else if let Some(recorded) = lock.get(&artifact.lock_name) {
        compare(recorded, Verification::Lock, &format!(", or remove its entry from {lock}"))
    } else if is_authentic {
        // Upstream may replace its key during this release's life, so another one is no reason to refuse.
        if artifact.source.to_string().starts_with("https://pkgs.k8s.io/")
            && identities != [KUBERNETES_FINGERPRINT]
        {
            cli::warn_with_hint(
                format!(
                    "pkgs.k8s.io has the key {}, not {KUBERNETES_FINGERPRINT}, which this Bareplane knows",
                    identities.join(", ")
                ),
                format!("if its publisher confirms it, add {field}"),
            );
        }

        Ok(Verification::FirstUse)
    } else {
        refuse(UNVERIFIED_RULE, &[], "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::Source;

    /// Verifies the identities in `found`, one for each letter, as are the expectations.
    fn verdict(
        found: &str,
        [pinned, shipped, recorded]: [&str; 3],
        is_upstream: bool,
    ) -> Result<Verification, String> {
        let list = |letters: &str| letters.chars().map(String::from).collect::<Vec<_>>();
        let directory = tempfile::tempdir().unwrap();
        let mut lock = Lock::read(directory.path().join("lock")).unwrap();
        if !recorded.is_empty() {
            lock.record("key", &list(recorded)).unwrap();
        }

        let artifact = Artifact {
            kind: Kind::DockerKey,
            name: "key".into(),
            source: Source::Urls(Vec::new()),
            file_name: String::new(),
            lock_name: "key".into(),
            pinned: list(pinned),
            shipped: list(shipped),
            is_upstream,
        };
        verify(&artifact, &list(found), &lock, true).map_err(|finding| finding.want.unwrap_or_default())
    }

    #[test]
    fn the_document_decides_before_the_shipped_values_and_the_lock() {
        assert_eq!(verdict("a", ["a", "b", "c"], true), Ok(Verification::Document));
        assert_eq!(verdict("b", ["a", "b", "b"], true), Err("a".into()));
        assert_eq!(verdict("b", ["", "ab", "c"], true), Ok(Verification::Bareplane));
        assert_eq!(verdict("c", ["", "b", "c"], true), Err("b".into()));
    }

    #[test]
    fn a_mirror_may_have_its_own_key_but_not_change_it() {
        assert_eq!(verdict("c", ["", "b", ""], false), Ok(Verification::FirstUse));
        assert_eq!(verdict("c", ["", "b", "c"], false), Ok(Verification::Lock));
        assert_eq!(verdict("d", ["", "b", "c"], false), Err("c".into()));
    }

    #[test]
    fn a_second_key_beside_the_expected_one_is_refused() {
        for expected in [["a", "", ""], ["", "a", ""], ["", "", "a"]] {
            assert_eq!(verdict("ax", expected, true), Err("a".into()));
        }
    }
}
