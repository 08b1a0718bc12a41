//! Fuzzes the parsers of certificates, their requests, kubeconfigs and public keys, and the checks on each
//! parsed certificate.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut certificates = pki::x509::parse_certificates(bytes).unwrap_or_default();
    certificates.extend(pki::x509::Certificate::from_der(bytes));
    for entry in pki::x509::kubeconfig_certificates(&String::from_utf8_lossy(bytes)).unwrap_or_default() {
        if let pki::x509::CertificateSource::Embedded(chain) = entry.source {
            certificates.extend(chain);
        }
    }
    for certificate in &certificates {
        assert_eq!(certificate.sha256.len(), 64);
        certificate.is_signed_by(&certificates[0]);
    }
    if let Ok(bundle) = pki::x509::Bundle::parse(bytes) {
        let encoded = pki::x509::Bundle::parse(bundle.to_pem().as_bytes()).expect("its own PEM is readable");
        assert!(encoded.certificates == bundle.certificates && !encoded.has_private_key);
        pki::x509::Chain::new(bundle.certificates[0].clone(), bundle.certificates).first_to_expire();
    }
    let _ = (pki::x509::PublicKey::parse_all(bytes), pki::x509::PublicKey::from_certificate(bytes));
    let _ = pki::x509::public_key(bytes);
    assert!(pki::trusted_keys::parse(bytes).ok().is_none_or(|keys| !keys.is_empty()));
    let _ = pki::x509::ServerRequest::from_pem(bytes);
});
