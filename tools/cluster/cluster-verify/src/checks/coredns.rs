//! Checks the `CoreDNS` deployment, its service and its endpoints.

use std::net::IpAddr;

use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{comma_list, rule};
use crate::snapshot::Snapshot;

const TARGET: &str = "kube-system/kube-dns";
const PODS: Rule = rule("coredns-ready", Severity::High, "with one CoreDNS names fail whenever it moves")
    .fix("kubectl -n kube-system describe deployment coredns");
const SERVICE: Rule = rule(
    "dns-service",
    Severity::High,
    "kubelets point every pod's DNS at this address, in the platform's service network",
)
.fix("service-cluster-ip-range of the API servers, clusterDNS of the kubelets");
const ENDPOINTS: Rule =
    rule("dns-endpoints", Severity::Critical, "without an endpoint, no pod can resolve names")
        .fix("kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide");

pub(super) fn check(platform: &Platform, snapshot: &Snapshot) -> Vec<Finding> {
    let pods = match &snapshot.coredns {
        Err(error) if error.is_not_found => {
            PODS.finding("kube-system/coredns", Status::Fail).with_current("no such deployment")
        }
        Err(error) => PODS.unknown("kube-system/coredns", &error.message),
        Ok(deployment) => {
            let desired = deployment.spec.replicas.unwrap_or(1);
            let ready = deployment.status.ready_replicas;
            let status = match ready {
                _ if ready == 0 || ready < desired => Status::Fail,
                1 => Status::Warn,
                _ => Status::Pass,
            };
            let finding = PODS.finding("kube-system/coredns", status).with_current(format!("{ready} ready"));
            finding.with_expected(format!("{} ready", desired.max(2)))
        }
    };
    let service = match &snapshot.dns_service {
        Err(error) if error.is_not_found => {
            SERVICE.finding(TARGET, Status::Fail).with_current("no such service")
        }
        Err(error) => SERVICE.unknown(TARGET, &error.message),
        Ok(service) => {
            let networks: Vec<_> = [platform.network.service_cidr, platform.network.service_cidr6]
                .into_iter()
                .flatten()
                .collect();
            let is_inside = |text: &String| {
                text.parse::<IpAddr>()
                    .is_ok_and(|address| networks.iter().any(|network| network.contains(address)))
            };
            let addresses = &service.spec.cluster_ips;
            let is_ok = !addresses.is_empty() && addresses.iter().all(is_inside);
            SERVICE
                .pass_if(TARGET, is_ok)
                .with_current(comma_list(addresses))
                .with_expected(format!("inside {}", comma_list(networks)))
        }
    };
    let endpoints = match &snapshot.dns_endpoints {
        Err(error) => ENDPOINTS.unknown(TARGET, &error.message),
        Ok(slices) => {
            let ready = slices.iter().map(kubernetes::EndpointSlice::ready_count).sum::<usize>();
            ENDPOINTS.pass_if(TARGET, ready > 0).with_current(format!("{ready} ready"))
        }
    };
    vec![pods, service, endpoints]
}
