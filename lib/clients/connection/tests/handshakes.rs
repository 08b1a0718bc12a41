//! Tests which certificates each kind of trust accepts, and the words for those that it refuses.

use std::sync::Arc;

use connection::tls::{
    Explanation, Fingerprint, Problem, Trust, client_config, client_config_for_name, server_config,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, SupportedProtocolVersion};

use super::pki::{Pki, handshake};

const PAST: &str = "-startdate 20100101000000Z -enddate 20150607080910Z";

#[track_caller]
fn assert_refused(result: Result<(), Explanation>, problem: Problem, words: &str) {
    let explanation = result.unwrap_err();
    assert_eq!(explanation.problem, problem, "{explanation}");
    assert!(explanation.message.contains(words), "{explanation}");
    assert!(explanation.hint.is_some(), "{explanation}");
}

fn fingerprint(pki: &Pki, name: &str) -> Trust {
    Trust::Fingerprints(vec![Fingerprint::from_certificate(
        &CertificateDer::from_pem_file(pki.path(name)).unwrap(),
    )])
}

/// Builds a server that presents `certificate` and signs with `key`, whether or not they are a pair.
fn server_with(
    pki: &Pki,
    certificate: &str,
    key: &str,
    version: &'static SupportedProtocolVersion,
) -> ServerConfig {
    let provider = Arc::new(connection::tls::crypto_provider());
    let key =
        provider.key_provider.load_private_key(PrivateKeyDer::from_pem_file(pki.path(key)).unwrap()).unwrap();
    let chain = vec![CertificateDer::from_pem_file(pki.path(certificate)).unwrap()];
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(&[version]).unwrap();
    builder
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))))
}

#[test]
fn a_ca_vouches_only_for_its_own_valid_certificates() {
    let Some(pki) = Pki::new(&format!(
        "ca ca Site; ca other Other; ca renewed Site; names=subjectAltName=DNS:es.lan,IP:10.0.0.5
         issue good es ca $names; issue expired es ca $names {PAST}; issue sha1 es ca $names -md sha1
         issue early es ca $names -startdate 20900101000000Z -enddate 20910101000000Z
         issue client es ca \"$names\\nextendedKeyUsage=clientAuth\"
         issue old-ca Middle ca basicConstraints=CA:TRUE {PAST}; issue below es old-ca $names; cat old-ca >>below"
    )) else {
        return;
    };

    let trust = Trust::Ca(pki.read("ca"));
    pki.connect(&trust, "good", "es.lan").unwrap();
    pki.connect(&trust, "good", "10.0.0.5").unwrap();
    for (server, host, problem, words) in [
        ("good", "es", Problem::WrongName, "only for es.lan, 10.0.0.5"),
        ("expired", "es.lan", Problem::Expired, "the certificate expired at 2015-06-07T08:09:10Z"),
        ("early", "es.lan", Problem::NotYetValid, "not valid before 2090-01-01"),
        ("sha1", "es.lan", Problem::BadCertificate, "SHA-1"),
        ("client", "es.lan", Problem::BadCertificate, "extended key usage"),
        ("below", "es.lan", Problem::Expired, "a CA certificate in the chain"),
    ] {
        assert_refused(pki.connect(&trust, server, host), problem, words);
    }

    for (trust, words) in [
        (Trust::System, "signed by \"Site\""),
        (Trust::Ca(pki.read("other")), "signed by \"Site\", which is not in the CA file"),
        (Trust::Ca(pki.read("renewed")), "a new key under the same name"),
        (Trust::CaWithoutHostName(pki.read("other")), "not in the CA file"),
    ] {
        assert_refused(pki.connect(&trust, "good", "es.lan"), Problem::UnknownIssuer, words);
    }

    pki.connect(&Trust::SystemAndCa(pki.read("ca")), "good", "es.lan").unwrap();
    assert_refused(
        pki.connect(&Trust::SystemAndCa(pki.read("other")), "good", "es.lan"),
        Problem::UnknownIssuer,
        "Site",
    );

    let any_host = Trust::CaWithoutHostName(pki.read("ca"));
    pki.connect(&any_host, "good", "elsewhere").unwrap();
    assert_refused(pki.connect(&any_host, "expired", "es.lan"), Problem::Expired, "expired");

    let as_name = |name| {
        let client = client_config_for_name(&trust, None, Some(name)).unwrap();
        handshake(client, server_config(&pki.identity("good"), None).unwrap(), "10.0.0.5").is_ok()
    };
    assert!(as_name("es.lan") && !as_name("other.lan"));
}

#[test]
fn a_factory_certificate_is_accepted_only_if_it_is_given_or_pinned() {
    let Some(pki) = Pki::new(&format!(
        "ca marked-as-ca idrac; issue v1 IPMI v1 ''; issue expired ilo expired keyUsage=digitalSignature {PAST}
         self_signed odd xcc -addext 1.2.3.4=critical,DER:0500; ca stranger idrac
         KEY=rsa:2048; issue rsa-v1 AMI rsa-v1 '' -md sha1 {PAST}"
    )) else {
        return;
    };

    for server in ["marked-as-ca", "v1", "expired", "odd", "rsa-v1"] {
        for trust in [Trust::Ca(pki.read(server)), fingerprint(&pki, server), Trust::Insecure] {
            for version in rustls::ALL_VERSIONS {
                let config = server_with(&pki, server, &format!("{server}.key"), version);
                handshake(client_config(&trust, None).unwrap(), config, "10.0.0.9").unwrap();
            }
        }
        for trust in [Trust::System, Trust::Ca(pki.read("stranger"))] {
            assert_refused(pki.connect(&trust, server, "10.0.0.9"), Problem::SelfSigned, "is self-signed");
        }

        assert_refused(
            pki.connect(&fingerprint(&pki, "stranger"), server, "bmc"),
            Problem::OtherFingerprint,
            "SHA-256",
        );
    }

    let strict = |name| Trust::CaWithHostName(pki.read(name));
    pki.connect(&strict("marked-as-ca"), "marked-as-ca", "idrac").unwrap();
    assert_refused(
        pki.connect(&strict("v1"), "v1", "bmc"),
        Problem::WrongName,
        "no subject alternative name",
    );
    assert_refused(pki.connect(&strict("expired"), "expired", "ilo"), Problem::Expired, "2015");
}

#[test]
fn a_pinned_certificate_is_refused_if_the_server_lacks_its_key() {
    let Some(pki) = Pki::new("issue v1 bmc v1 ''; ca other bmc") else { return };
    for trust in [Trust::Ca(pki.read("v1")), fingerprint(&pki, "v1"), Trust::Insecure] {
        for version in rustls::ALL_VERSIONS {
            let result = handshake(
                client_config(&trust, None).unwrap(),
                server_with(&pki, "v1", "other.key", version),
                "bmc",
            );
            assert_eq!(result, Err(rustls::CertificateError::BadSignature.into()), "{version:?}");
        }
    }
}

#[test]
fn the_common_name_counts_only_without_alternative_names_and_name_constraints() {
    let Some(pki) = Pki::new(&format!(
        "ca ca Site; ca twin Site; ca limited Limited 'nameConstraints=permitted;DNS:lab'; plain=basicConstraints=CA:FALSE
         issue v1 db.lan ca ''; issue v3 db.lan ca $plain; issue wildcard '*.db.lan' ca ''; issue ip 10.0.0.5 ca ''
         issue named db.lan ca subjectAltName=DNS:other.lan; issue expired db.lan ca '' {PAST}
         issue forged db.lan twin ''; issue limited-v1 db.lan limited ''; issue limited-v3 db.lan limited $plain"
    )) else {
        return;
    };

    let trust = Trust::Ca([pki.read("ca"), pki.read("limited")].concat());
    for (server, host) in [("v1", "DB.lan"), ("v3", "db.lan"), ("wildcard", "a.db.lan"), ("ip", "10.0.0.5")] {
        pki.connect(&trust, server, host).unwrap();
    }

    for (server, host) in [
        ("v1", "a.db.lan"),
        ("v3", "db"),
        ("wildcard", "db.lan"),
        ("wildcard", "a.b.db.lan"),
        ("ip", "10.0.0.6"),
        ("named", "db.lan"),
        ("expired", "db.lan"),
        ("forged", "db.lan"),
        ("limited-v1", "db.lan"),
        ("limited-v3", "db.lan"),
    ] {
        assert_eq!(pki.connect(&trust, server, host).unwrap_err().code(), "certificate", "{server} {host}");
    }
}

#[test]
fn the_fingerprint_of_a_ca_trusts_what_it_signed() {
    let Some(pki) = Pki::new(
        "ca ca Auto; ca other Auto; issue good es ca subjectAltName=DNS:es; issue appended es other subjectAltName=DNS:es
         cat ca >>good; cat ca >>appended; openssl x509 -in ca -noout -fingerprint -sha256 >printed",
    ) else {
        return;
    };

    let printed = String::from_utf8(pki.read("printed")).unwrap();
    let trust = Trust::Fingerprints(vec![printed.parse().unwrap()]);
    pki.connect(&trust, "good", "es").unwrap();
    assert_refused(pki.connect(&trust, "good", "other"), Problem::WrongName, "only for es");
    assert_refused(pki.connect(&trust, "appended", "es"), Problem::UnknownIssuer, "signature");

    let digits = printed.trim().split('=').nth(1).unwrap();
    for text in [digits.replace(':', " "), format!("sha256:{}", digits.replace(':', "").to_lowercase())] {
        assert_eq!(text.parse::<Fingerprint>().unwrap().to_string(), digits);
    }
    assert!(digits[..59].parse::<Fingerprint>().is_err(), "the length of SHA-1");
}

#[test]
fn a_server_accepts_client_certificates_of_its_ca_in_any_version() {
    let Some(pki) = Pki::new(&format!(
        "ca ca Site; ca twin Site; issue v1 node ca ''; issue v3 node ca extendedKeyUsage=clientAuth
         issue forged node twin ''; issue expired node ca '' {PAST}; issue server node ca extendedKeyUsage=serverAuth"
    )) else {
        return;
    };
    for client in ["v1", "v3", "ca"] {
        pki.accept("ca", Some(client)).unwrap();
    }

    for (client, words) in [
        (None, "sent no certificate"),
        (Some("forged"), "signature does not match"),
        (Some("twin"), "self-signed"),
        (Some("expired"), "expired at 2015"),
        (Some("server"), "extended key usage"),
    ] {
        let message = pki.accept("ca", client).unwrap_err();
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn the_text_of_an_error_is_explained_like_the_error() {
    let verifier_error =
        Explanation { problem: Problem::Expired, message: "it has expired".into(), hint: None };
    for error in
        [rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired), verifier_error.into()]
    {
        let from_text = connection::tls::explain_text(&format!("io: {error}")).unwrap();
        assert_eq!(from_text.message, Explanation::from(&error).message);
    }
    assert_eq!(connection::tls::explain_text("connection reset"), None);
}

#[test]
fn an_error_without_an_explanation_is_still_spelled_out() {
    let error = std::io::Error::other(rustls::Error::AlertReceived(rustls::AlertDescription::BadRecordMac));
    assert_eq!(
        connection::tls::explain(&error).unwrap().message,
        "TLS failed: received fatal alert: bad record mac"
    );
    assert_eq!(connection::tls::explain(&std::io::Error::other("reset")), None);
}
