//! Decides whether a request for a kubelet's serving certificate may be approved.
//!
//! The cluster's CA also signs the API servers' certificates. A node that obtained any name but its own could pose
//! as another node, or as the API.

use data_encoding::BASE64;
use pki::x509::ServerRequest;
use platform::{Host, Platform, Role};
use serde::Deserialize;

const SERVER_USAGES: [&str; 3] = ["digital signature", "key encipherment", "server auth"];
const NODES_GROUP: &str = "system:nodes";

/// The `spec` of a `CertificateSigningRequest`. The API server fills in the user, and checks the signature.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Spec {
    pub(crate) username: String,
    groups: Vec<String>,
    usages: Vec<String>,
    /// PKCS #10 in PEM, in base64.
    request: String,
}

impl Spec {
    /// Fails with the reason why the request must stay pending.
    pub(crate) fn check(&self, platform: &Platform) -> Result<(), String> {
        let node = if self.groups.iter().any(|group| group == NODES_GROUP) {
            self.username.strip_prefix("system:node:")
        } else {
            None
        };
        let node = node.ok_or("its user is not a kubelet")?;
        let mut nodes = platform.control_planes().chain(platform.with_role(Role::Worker));
        let host =
            nodes.find(|host| is_name_of(platform, host, node)).ok_or("its node is not in the document")?;

        if let Some(usage) = self.usages.iter().find(|usage| !SERVER_USAGES.contains(&usage.as_str())) {
            return Err(format!("it asks for the usage {usage:?}"));
        }

        let request =
            BASE64.decode(self.request.as_bytes()).ok().and_then(|pem| ServerRequest::from_pem(&pem));
        let request = request.ok_or("it is not one request for DNS names and addresses")?;
        if request.common_name != self.username || request.organization != NODES_GROUP {
            return Err("its subject is not its user".into());
        }

        let names = request.dns_names.into_iter().filter(|name| !is_name_of(platform, host, name));
        let addresses =
            request.ip_addresses.iter().filter(|address| host.addresses().all(|own| own != **address));
        let foreign = names.chain(addresses.map(ToString::to_string)).next();
        if let Some(name) = foreign {
            return Err(format!("the document does not give {name:?} to {}", host.name));
        }
        Ok(())
    }
}

/// Unlike `Platform::matches_node_name`, accepts no domain that the document does not name.
fn is_name_of(platform: &Platform, host: &Host, name: &str) -> bool {
    name == host.name || (platform.network.domain.is_some() && platform.matches_node_name(host, name))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    const DOCUMENT: &str = "version: 1\ncluster: {name: shop, kubernetes: '1.34.3'}\n\
        network: {node_cidrs: [10.1.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}\n\
        hosts: [{name: cp1, roles: [control-plane, etcd], ip: 10.1.0.1}, {name: w1, roles: [worker], ip: 10.1.0.2}]";

    fn request(node: &str, names: &[&str]) -> Spec {
        let username = format!("system:node:{node}");
        let mut params =
            CertificateParams::new(names.iter().copied().map(String::from).collect::<Vec<_>>()).unwrap();
        params.distinguished_name.push(DnType::CommonName, &*username);
        params.distinguished_name.push(DnType::OrganizationName, NODES_GROUP);

        let pem = params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap();
        Spec {
            username,
            groups: vec![NODES_GROUP.into()],
            usages: vec!["server auth".into()],
            request: BASE64.encode(pem.as_bytes()),
        }
    }

    #[test]
    fn a_kubelet_gets_its_own_names_and_nothing_else() {
        let platform = platform::parse(DOCUMENT).unwrap();
        let own = request("w1", &["w1", "10.1.0.2"]);
        assert_eq!(own.check(&platform), Ok(()));

        let twice = BASE64.encode(&BASE64.decode(own.request.as_bytes()).unwrap().repeat(2));
        for (spec, reason) in [
            (request("w9", &["w9"]), "not in the document"),
            (request("w1.other", &["10.1.0.2"]), "not in the document"),
            (request("w1", &["w1", "10.1.0.1"]), "10.1.0.1"),
            (request("w1", &["w1", "kubernetes"]), "kubernetes"),
            (request("w1", &["w1.default.svc"]), "w1.default.svc"),
            (request("w1", &[]), "for DNS names"),
            (Spec { username: own.username.clone(), ..request("cp1", &["w1"]) }, "subject"),
            (Spec { groups: Vec::new(), ..own.clone() }, "not a kubelet"),
            (Spec { usages: vec!["client auth".into()], ..own.clone() }, "client auth"),
            (Spec { request: twice, ..own }, "one request"),
        ] {
            assert!(spec.check(&platform).unwrap_err().contains(reason), "{reason}");
        }
    }

    #[test]
    fn a_node_may_have_the_documents_domain() {
        let platform = platform::parse(&DOCUMENT.replace("network: {", "network: {domain: lan, ")).unwrap();
        assert_eq!(request("w1.lan", &["w1.lan", "w1"]).check(&platform), Ok(()));
    }
}
