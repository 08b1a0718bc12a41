//! Checks the `CoreDNS` deployment, its service and its endpoints.

use cluster_records::alarms;
use std::net::IpAddr;

use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{comma_list, rule};
use crate::snapshot::Snapshot;

const DNS_SERVICE_TARGET: &str = "kube-system/kube-dns";
const COREDNS_READY_RULE: Rule =
    rule(alarms::COREDNS_READY.check, Severity::High, "with one CoreDNS names fail whenever it moves")
        .failure("fewer than two DNS pods are ready")
        .fix("kubectl -n kube-system describe deployment coredns");
const DNS_SERVICE_RULE: Rule = rule(
    "dns-service",
    Severity::High,
    "kubelets point every pod's DNS at this address, in the platform's service network",
)
.failure("the DNS Service lacks the address that the kubelets give to pods")
.fix("service-cluster-ip-range of the API servers, clusterDNS of the kubelets");
const DNS_ENDPOINTS_RULE: Rule =
    rule("dns-endpoints", Severity::Critical, "without an endpoint, no pod can resolve names")
        .failure("the DNS Service has no endpoint, so no pod can resolve names")
        .fix("kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide");

pub(super) fn check(platform: &Platform, snapshot: &Snapshot) -> Vec<Finding> {
    let pods_finding = match &snapshot.coredns {
        Err(error) if error.is_not_found => {
            COREDNS_READY_RULE.finding("kube-system/coredns", Status::Fail).with_current("no such deployment")
        }
        Err(error) => COREDNS_READY_RULE.unknown("kube-system/coredns", &error.message),
        Ok(deployment) => {
            let desired_replicas = deployment.spec.replicas.unwrap_or(1);
            let ready_replicas = deployment.status.ready_replicas;
            let status = if ready_replicas == 0 || ready_replicas < desired_replicas {
                Status::Fail
            } else {
                match ready_replicas {
                    1 => Status::Warn,
                    _ => Status::Pass,
                }
            };
            let finding = COREDNS_READY_RULE
                .finding("kube-system/coredns", status)
                .with_current(format!("{ready_replicas} ready"));
            finding.with_expected(format!("{} ready", desired_replicas.max(2)))
        }
    };

    let service = match &snapshot.dns_service {
        Err(error) if error.is_not_found => {
            DNS_SERVICE_RULE.finding(DNS_SERVICE_TARGET, Status::Fail).with_current("no such service")
        }
        Err(error) => DNS_SERVICE_RULE.unknown(DNS_SERVICE_TARGET, &error.message),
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
            DNS_SERVICE_RULE
                .pass_if(DNS_SERVICE_TARGET, is_ok)
                .with_current(comma_list(addresses))
                .with_expected(format!("inside {}", comma_list(networks)))
        }
    };

    let endpoints_finding = match &snapshot.dns_endpoints {
        Err(error) => DNS_ENDPOINTS_RULE.unknown(DNS_SERVICE_TARGET, &error.message),
        Ok(slices) => {
            let ready_endpoints = slices.iter().map(kubernetes::EndpointSlice::ready_count).sum::<usize>();
            DNS_ENDPOINTS_RULE
                .pass_if(DNS_SERVICE_TARGET, ready_endpoints > 0)
                .with_current(format!("{ready_endpoints} ready"))
        }
    };
    vec![pods_finding, service, endpoints_finding]
}
