//! Finds the CA and client certificates in a kubeconfig.

use data_encoding::BASE64;
use yaml::{Field, Problem, Problems};

use crate::x509::{Certificate, parse_certificates};

/// A certificate field of a kubeconfig.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubeconfigEntry {
    /// The path of the field, such as `users[0].user.client-certificate-data`.
    pub field: String,
    /// The 1-based line of the field.
    pub line: u32,
    /// The embedded certificates or the path of their file.
    pub source: CertificateSource,
}

/// The way a kubeconfig provides a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// Certificates embedded in a `*-data` field.
    Embedded(Vec<Certificate>),
    /// The path of a certificate file, as written in the kubeconfig.
    File(String),
}

/// Returns the certificate fields of all clusters and then all users of a kubeconfig.
///
/// # Errors
/// Returns all problems found. Messages never quote the content, which may be secret.
pub fn kubeconfig_certificates(text: &str) -> Result<Vec<KubeconfigEntry>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let root = Field::root(&tree, &problems);
    let mut certificate_entries = Vec::new();
    if let Some(mut keys) = root.mapping() {
        let sections = [
            ("clusters", "cluster", "certificate-authority", "certificate-authority-data"),
            ("users", "user", "client-certificate", "client-certificate-data"),
        ];
        let mut has_section = false;
        for (list_key, item_key, file_key, data_key) in sections {
            let Some(entries) = keys.get(list_key) else { continue };
            has_section = true;
            let entries = entries.list(|entry| entry.mapping()?.get(item_key)?.mapping());

            for mut entry in entries.unwrap_or_default() {
                // As in kubectl, embedded data takes precedence over the file.
                let certificate = match entry.get(data_key) {
                    Some(data) => parse_embedded(&data).map(|source| (data, source)),
                    None => entry
                        .get(file_key)
                        .and_then(|file| Some((file.clone(), CertificateSource::File(file.text()?)))),
                };
                certificate_entries.extend(certificate.map(|(field, source)| KubeconfigEntry {
                    line: tree.locate(field.path()).0,
                    field: field.path().to_owned(),
                    source,
                }));
            }
        }

        if !has_section {
            root.report("not a kubeconfig: it has neither clusters nor users");
        }
    }

    if problems.is_empty() { Ok(certificate_entries) } else { Err(problems.into_sorted()) }
}

fn parse_embedded(data: &Field) -> Option<CertificateSource> {
    let base64_text: String = data.text()?.split_whitespace().collect();
    let pem = BASE64.decode(base64_text.as_bytes()).map_err(|_| data.report("not base64")).ok()?;
    parse_certificates(&pem).map_err(|error| data.report(error)).ok().map(CertificateSource::Embedded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn pem(name: &str) -> String {
        rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap().cert.pem()
    }

    #[test]
    fn finds_cluster_and_user_certificates_with_their_lines() {
        let ca = BASE64.encode(pem("ca").as_bytes());
        let client = BASE64.encode(pem("admin").as_bytes());
        let kubeconfig_yaml = format!(
            "kind: Config\nclusters:\n- name: lab\n  cluster:\n    server: https://10.0.0.1:6443\n    certificate-authority-data: {ca}\nusers:\n- name: admin\n  user:\n    client-certificate-data: {client}\n    client-key-data: x\n- name: kubelet\n  user: {{client-certificate: /var/lib/kubelet/pki/kubelet-client-current.pem}}\n- name: token\n  user: {{token: x}}\n"
        );
        let entries = kubeconfig_certificates(&kubeconfig_yaml).unwrap();
        let locations: Vec<_> = entries.iter().map(|entry| (entry.field.as_str(), entry.line)).collect();
        assert_eq!(
            locations,
            [
                ("clusters[0].cluster.certificate-authority-data", 6),
                ("users[0].user.client-certificate-data", 10),
                ("users[1].user.client-certificate", 13)
            ]
        );

        assert!(
            matches!(&entries[1].source, CertificateSource::Embedded(certs) if certs[0].dns_names == ["admin"])
        );
        assert!(matches!(&entries[2].source, CertificateSource::File(file) if file.ends_with("current.pem")));
    }

    #[test]
    fn errors_do_not_quote_the_content() {
        let kubeconfig_yaml = "clusters:\n- cluster: {certificate-authority-data: '%secret'}\nusers:\n- user: {client-certificate-data: c2VjcmV0}\n";
        let problems = kubeconfig_certificates(kubeconfig_yaml).unwrap_err();
        let messages: Vec<_> = problems.iter().map(ToString::to_string).collect();
        assert_eq!(
            messages,
            [
                "line 2 column 41: clusters[0].cluster.certificate-authority-data: not base64",
                "line 4 column 35: users[0].user.client-certificate-data: no certificate in PEM, DER or PKCS #7 format"
            ]
        );
        assert!(kubeconfig_certificates("a: 1\n").is_err() && kubeconfig_certificates("- 1\n").is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_input_never_panics(text in ".{0,80}", data in "[A-Za-z0-9+/=]{0,64}") {
            let _ = kubeconfig_certificates(&text);
            let _ = kubeconfig_certificates(&format!("users:\n- user: {{client-certificate-data: {data}}}\n"));
            let _ = parse_certificates(text.as_bytes());
            let _ = parse_certificates(format!("-----BEGIN CERTIFICATE-----\n{data}\n-----END CERTIFICATE-----\n").as_bytes());
        }
    }
}
