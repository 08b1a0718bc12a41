//! Derives the values that follow from other fields: etcd members, interfaces, ports and priorities.

use crate::model::{Host, Platform, Role};

pub(crate) fn fill_derived(platform: &mut Platform) {
    add_stacked_etcd_roles(&mut platform.hosts);
    fill_balancer_settings(platform);
}

/// Gives every control plane the etcd role unless etcd has dedicated hosts, because kubeadm then runs a
/// member on each.
fn add_stacked_etcd_roles(hosts: &mut [Host]) {
    if hosts.iter().any(|host| host.has_role(Role::Etcd) && !host.has_role(Role::ControlPlane)) {
        return;
    }

    let has_explicit_members = hosts.iter().any(|host| host.has_role(Role::Etcd));
    for host in
        hosts.iter_mut().filter(|host| host.has_role(Role::ControlPlane) && !host.has_role(Role::Etcd))
    {
        host.is_implicit_etcd_member = has_explicit_members;
        host.roles.push(Role::Etcd);
        host.roles.sort_unstable();
    }
}

fn fill_balancer_settings(platform: &mut Platform) {
    let Some(balancing) = &mut platform.load_balancing else { return };
    balancing.port.get_or_insert(platform.network.api_port);
    let interface = balancing.interface.clone();
    let mut balancers: Vec<_> = platform.hosts.iter_mut().filter(|host| host.has_role(Role::Lb)).collect();
    let spacing = priority_step(balancers.len());
    let has_priorities = balancers.iter().any(|host| host.priority.is_some());

    for (index, host) in balancers.iter_mut().enumerate() {
        if host.interface.is_none() {
            host.interface.clone_from(&interface);
        }
        if !has_priorities {
            let offset = u8::try_from(index).unwrap_or(u8::MAX).saturating_mul(spacing);
            host.priority = Some(254_u8.saturating_sub(offset).max(1));
        }
    }
}

/// Returns the step between derived VRRP priorities.
///
/// A backup takes over after three advertisement intervals plus (256 - priority)/256 of one (RFC 9568,
/// section 6.1), so a higher priority fails over sooner. Two balancers need only a step of 1. More need a
/// larger step, so that two backups never take over at the same moment.
fn priority_step(balancers: usize) -> u8 {
    match balancers {
        0..=2 => 1,
        _ => 10,
    }
}

#[cfg(test)]
mod tests {
    use crate::Role;
    use crate::tests::{EXAMPLE, example_with};

    fn priorities(text: &str) -> Vec<Option<u8>> {
        crate::parse(text).unwrap().balancers().map(|host| host.priority).collect()
    }

    #[test]
    fn control_planes_are_etcd_members_unless_etcd_is_external() {
        let members = |text: &str| {
            let platform = crate::parse(text).unwrap();
            platform.with_role(Role::Etcd).map(|host| host.name.clone()).collect::<Vec<_>>()
        };
        let without_etcd_role = EXAMPLE.replace("[control-plane, etcd]", "[control-plane]");
        assert_eq!(members(&without_etcd_role), ["cp1", "cp2", "cp3"]);
        let external_etcd_document =
            without_etcd_role.replace("hosts:\n", "hosts:\n  - {name: e1, roles: [etcd], ip: 10.77.0.41}\n");
        assert_eq!(members(&external_etcd_document), ["e1"]);
    }

    #[test]
    fn two_balancers_get_the_highest_priorities() {
        assert_eq!(priorities(EXAMPLE), [Some(254), Some(253)]);
    }

    #[test]
    fn three_balancers_get_priorities_ten_apart() {
        let three_balancers =
            example_with("hosts:\n", "hosts:\n  - {name: lb3, roles: [lb], ip: 10.77.0.13}\n");
        assert_eq!(priorities(&three_balancers), [Some(254), Some(244), Some(234)]);
    }

    #[test]
    fn keeps_explicit_priorities() {
        let platform_yaml = example_with("ip: 10.77.0.11}", "ip: 10.77.0.11, priority: 100}");
        let platform_yaml = platform_yaml.replace("ip: 10.77.0.12}", "ip: 10.77.0.12, priority: 200}");
        assert_eq!(priorities(&platform_yaml), [Some(100), Some(200)]);
    }

    #[test]
    fn balancers_inherit_the_shared_interface_and_port() {
        let platform = crate::parse(EXAMPLE).unwrap();
        assert_eq!(platform.host("lb1").unwrap().interface.as_deref(), Some("eth0"));
        assert_eq!(platform.host("cp1").unwrap().interface, None);
        assert_eq!(platform.balanced_port(), 6443);
    }
}
