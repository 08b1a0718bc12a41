//! A certificate with its issuers, in the order in which a peer sends them.

use crate::x509::{Certificate, Error, PrivateKey, Result};

/// A leaf certificate, followed by those that lead from it towards a root.
#[derive(Clone, Debug)]
pub struct Chain {
    certificates: Vec<Certificate>,
    unrelated: Vec<Certificate>,
}

impl Chain {
    /// Finds the issuers of `leaf` among `others`, which may be in any order and have duplicates.
    pub fn new(leaf: Certificate, mut others: Vec<Certificate>) -> Self {
        let mut certificates = vec![leaf];
        let mut next = 0;
        while let Some(subject) = certificates.get(next).cloned() {
            for issuer in others.extract_if(.., |other| *other == subject || subject.may_be_issued_by(other))
            {
                if !certificates.contains(&issuer) {
                    certificates.push(issuer);
                }
            }
            next += 1;
        }

        Self { certificates, unrelated: others }
    }

    /// Builds the chain of the certificate that belongs to `key`. For a key that ring does not support, that is
    /// taken to be the first one that issued none of the others.
    ///
    /// # Errors
    /// Fails if no certificate belongs to the key.
    pub fn for_key(mut certificates: Vec<Certificate>, key: &PrivateKey) -> Result<Self> {
        let is_issuer = |issuer: &Certificate| {
            certificates.iter().any(|other| other != issuer && other.may_be_issued_by(issuer))
        };
        let position = match key.public_key() {
            Ok(public_key) => {
                certificates.iter().position(|certificate| certificate.public_key == public_key)
            }
            Err(_) => certificates.iter().position(|certificate| !is_issuer(certificate)),
        };
        let leaf = certificates.remove(position.ok_or(Error::KeyMismatch)?);
        Ok(Self::new(leaf, certificates))
    }

    /// Appends the unrelated certificates, for a connection whose peer may know a use for them.
    #[must_use]
    pub fn with_unrelated(mut self) -> Self {
        self.certificates.append(&mut self.unrelated);
        self
    }

    /// Returns the first certificate.
    pub fn leaf(&self) -> &Certificate {
        &self.certificates[0]
    }

    /// Returns the leaf and its issuers.
    pub fn certificates(&self) -> &[Certificate] {
        &self.certificates
    }

    /// Returns the certificates that were given, but are no part of the chain.
    pub fn unrelated(&self) -> &[Certificate] {
        &self.unrelated
    }

    /// Returns the certificate whose expiry ends the chain. Of two for the same issuer, the later one counts.
    pub fn first_to_expire(&self) -> &Certificate {
        let is_reissued = |old: &Certificate| {
            self.certificates
                .iter()
                .any(|new| new.public_key == old.public_key && new.not_after > old.not_after)
        };
        let issuers = self.certificates[1..].iter().filter(|issuer| !is_reissued(issuer));
        issuers.fold(
            self.leaf(),
            |first, issuer| if issuer.not_after < first.not_after { issuer } else { first },
        )
    }

    /// Encodes the chain as PEM that every parser reads.
    pub fn to_pem(&self) -> String {
        self.certificates.iter().map(Certificate::to_pem).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

    struct Party {
        certificate: Certificate,
        key_pem: String,
        issuer: Issuer<'static, KeyPair>,
    }

    fn issue_for(key: KeyPair, name: &str, last_year: i32, parent: Option<&Party>) -> Party {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        let signed = match parent {
            Some(parent) => params.signed_by(&key, &parent.issuer),
            None => params.self_signed(&key),
        };
        let certificate = Certificate::from_der(signed.unwrap().der()).unwrap();
        Party { certificate, key_pem: key.serialize_pem(), issuer: Issuer::new(params, key) }
    }

    fn issue(name: &str, last_year: i32, parent: Option<&Party>) -> Party {
        issue_for(KeyPair::generate().unwrap(), name, last_year, parent)
    }

    fn chain_of(owner: &Party, parties: &[&Party]) -> Result<Chain> {
        let certificates = parties.iter().map(|party| party.certificate.clone()).collect();
        Chain::for_key(certificates, &PrivateKey::parse(owner.key_pem.as_bytes()).unwrap())
    }

    fn subjects(certificates: &[Certificate]) -> Vec<&str> {
        certificates.iter().map(|certificate| &certificate.subject["CN=".len()..]).collect()
    }

    #[test]
    fn orders_a_chain_and_sets_other_certificates_apart() {
        let root = issue("root", 2050, None);
        let (middle, namesake) = (issue("middle", 2040, Some(&root)), issue("middle", 2030, Some(&root)));
        let leaf = issue("leaf", 2045, Some(&middle));
        let stranger = issue("stranger", 2030, None);
        let mut parties = [&root, &namesake, &leaf, &middle, &stranger, &middle, &leaf];
        for _ in 0..parties.len() {
            let chain = chain_of(&leaf, &parties).unwrap();
            assert_eq!(subjects(chain.certificates()), ["leaf", "middle", "root"]);
            assert_eq!(chain.first_to_expire(), &middle.certificate);
            assert!(chain.unrelated().len() == 2 && chain.unrelated().contains(&namesake.certificate));
            parties.rotate_left(1);
        }

        assert!(matches!(chain_of(&stranger, &[&leaf, &middle]), Err(Error::KeyMismatch)));
    }

    #[test]
    fn a_reissued_intermediate_extends_the_chain() {
        let root = issue("root", 2050, None);
        let old = issue("middle", 2030, Some(&root));
        let new = issue_for(KeyPair::from_pem(&old.key_pem).unwrap(), "middle", 2048, Some(&root));
        let leaf = issue("leaf", 2045, Some(&old));
        assert_eq!(chain_of(&leaf, &[&leaf, &old]).unwrap().first_to_expire(), &old.certificate);
        assert_eq!(chain_of(&leaf, &[&leaf, &old, &new]).unwrap().first_to_expire(), &leaf.certificate);
    }
}
