//! Finds out whether the cluster still needs a host: as a node, as a member of etcd, or for a virtual address.

use std::time::Duration;

use fault::Result;
use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity, Status};
use serde_json::Value;

use crate::{Login, Reply, Site, System};

const RULE: Rule = Rule::new("host-install", "membership", Severity::High, "");
const TIMEOUT: Duration = Duration::from_mins(2);
/// Prints the nodes with their addresses, and in the last line the members of etcd. The arguments are etcd's URLs.
const MEMBERS: &str = r#"[ -e /etc/kubernetes/admin.conf ] || exit 0
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 20s get nodes -o 'jsonpath={range .items[*]}{.metadata.name} {.status.addresses[*].address}{"\n"}{end}' || exit
cd /etc/kubernetes/pki && for url; do
  curl -fsS -m 10 --noproxy '*' --cacert etcd/ca.crt --cert apiserver-etcd-client.crt --key apiserver-etcd-client.key -d '{}' "$url/v3/cluster/member/list" && exit
done"#;

/// Returns the role that the host has in the output of [`MEMBERS`].
fn role_in(output: &str, platform: &Platform, host: &Host) -> Option<&'static str> {
    let is_host = |word: &str| {
        platform.matches_node_name(host, word) || host.addresses().any(|own| word.parse() == Ok(own))
    };
    let (nodes, etcd) = output.trim_end().rsplit_once('\n').unwrap_or(("", output));
    let Some(members) =
        serde_json::from_str::<Value>(etcd).ok().and_then(|list| list["members"].as_array().cloned())
    else {
        return Some("it may be a member of etcd, whose list cannot be read");
    };

    let is_member = |member: &Value| {
        let peers = member["peerURLs"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|url| url.as_str()?.split_once("://")?.1.rsplit_once(':'));
        peers.map(|(address, _)| address.trim_matches(['[', ']'])).chain(member["name"].as_str()).any(is_host)
    };

    let node =
        if nodes.split_whitespace().any(is_host) { Some("it is still a node of the cluster") } else { None };
    node.or(members.iter().any(is_member).then_some("it is still a member of etcd"))
}

/// Returns a refusal unless the host provably has no role. A control plane that runs its live system has no cluster.
///
/// # Errors
/// Fails if ssh cannot be run.
pub fn check(site: &Site, host: &Host) -> Result<Option<Finding>> {
    let platform = &site.platform;
    let refuse = |why: &str, fix: String| {
        Ok(Some(Finding { why: why.to_owned(), fix: Some(fix), ..RULE.finding(&host.name, Status::Fail) }))
    };
    if host.has_role(Role::Lb) {
        let addresses = Login::new(site, host, System::Installed)?.ask("ip -o address")?.unwrap_or_default();
        if let Some(vip) = platform.all_vips().find(|vip| addresses.contains(&format!(" {vip}/"))) {
            return refuse(
                &format!("it holds the virtual address {vip}"),
                "stop keepalived on it, so that another balancer takes over".to_owned(),
            );
        }
    }

    let etcd_hosts =
        platform.hosts.iter().filter(|host| host.has_role(Role::Etcd) || host.has_role(Role::ControlPlane));
    let urls: Vec<_> = etcd_hosts
        .filter_map(|host| host.addresses().next())
        .map(|address| format!("https://{}", std::net::SocketAddr::new(address, 2379)))
        .collect();
    let mut doubt = None;

    for plane in platform.control_planes() {
        let reply = Login::new(site, plane, System::Installed)?.run(
            MEMBERS,
            &urls.iter().map(String::as_str).collect::<Vec<_>>(),
            TIMEOUT,
        )?;
        match reply {
            Reply::Output(output) if output.is_empty() => {}
            Reply::Output(output) => {
                let fix = format!("remove it first with `node-replace apply --node {}`", host.name);
                return role_in(&output, platform, host).map_or(Ok(None), |role| refuse(role, fix));
            }
            Reply::Unreachable(_) if plane.name == host.name || is_being_installed(site, plane)? => {}
            Reply::Unreachable(reason) | Reply::Failed(reason) => {
                doubt = Some(format!(
                    "the control plane {} does not tell whether it has a role: {reason}",
                    plane.name
                ));
            }
        }
    }

    let fix = "bring that control plane back; for a new cluster, switch it off with bmc-control, and install it in the same run";
    doubt.map_or(Ok(None), |why| refuse(&why, fix.to_owned()))
}

fn is_being_installed(site: &Site, host: &Host) -> Result<bool> {
    let is_unfinished =
        site.installation(host)?.is_some_and(|installation| installation.phase != crate::Phase::Done);
    Ok(is_unfinished
        || site.image(host)?.is_some() && Login::new(site, host, System::Live)?.ask("true")?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_found_by_its_name_or_address_among_nodes_and_members() {
        let platform =
            platform::parse(include_str!("../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let role = |output: &str| role_in(output, &platform, platform.host("cp2").unwrap()).unwrap_or("none");
        let others = r#"{"members":[{"name":"cp1","peerURLs":["https://10.77.0.21:2380"]}]}"#;
        assert_eq!(role(&format!("cp1 10.77.0.21\ncp22 10.77.0.222\n{others}")), "none");
        assert!(
            role(&format!("cp2\n{others}")).contains("node")
                && role(&format!("renamed 10.77.0.22\n{others}")).contains("node")
        );

        assert!(
            role("cp1\n{\"members\":[{\"peerURLs\":[\"https://10.77.0.22:2380\"]}]}")
                .contains("still a member")
        );
        assert!(role("cp1\n<html>").contains("may be"));
    }
}
