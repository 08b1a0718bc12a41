//! Whether names are resolved.

use std::net::IpAddr;

use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{joined, rule};
use crate::ask::Seen;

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

pub(super) fn judge(platform: &Platform, seen: &Seen) -> Vec<Finding> {
    let pods = match &seen.coredns {
        Err(untold) if untold.missing => {
            PODS.finding("kube-system/coredns", Status::Fail).with_current("no such deployment")
        }
        Err(untold) => PODS.unknown("kube-system/coredns", &untold.why),
        Ok(deployment) => {
            let wanted = deployment.spec.replicas.unwrap_or(1);
            let ready = deployment.status.ready_replicas;
            let status = match ready {
                _ if ready == 0 || ready < wanted => Status::Fail,
                1 => Status::Warn,
                _ => Status::Pass,
            };
            let finding = PODS.finding("kube-system/coredns", status).with_current(format!("{ready} ready"));
            finding.with_expected(format!("{} ready", wanted.max(2)))
        }
    };
    let service = match &seen.dns_service {
        Err(untold) if untold.missing => {
            SERVICE.finding(TARGET, Status::Fail).with_current("no such service")
        }
        Err(untold) => SERVICE.unknown(TARGET, &untold.why),
        Ok(service) => {
            let networks: Vec<_> = [platform.network.service_cidr, platform.network.service_cidr6]
                .into_iter()
                .flatten()
                .collect();
            let inside = |text: &String| {
                text.parse::<IpAddr>()
                    .is_ok_and(|address| networks.iter().any(|network| network.contains(address)))
            };
            let addresses = &service.spec.cluster_ips;
            let right = !addresses.is_empty() && addresses.iter().all(inside);
            SERVICE
                .pass_if(TARGET, right)
                .with_current(joined(addresses))
                .with_expected(format!("inside {}", joined(networks)))
        }
    };
    let endpoints = match &seen.dns_endpoints {
        Err(untold) => ENDPOINTS.unknown(TARGET, &untold.why),
        Ok(slices) => {
            let ready = slices.iter().map(kubernetes::EndpointSlice::ready_count).sum::<usize>();
            ENDPOINTS.pass_if(TARGET, ready > 0).with_current(format!("{ready} ready"))
        }
    };
    vec![pods, service, endpoints]
}
