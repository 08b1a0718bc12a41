//! Refuses the changes that a running cluster cannot make, whatever `--select` and `--part` say.
//!
//! The applied document tells where to look, and the cluster itself decides: it may have been changed by hand, or
//! restored from a backup.

use std::net::{IpAddr, SocketAddr};

use platform::{Addon, KeyChange, Role};
use records::ChangeClass;
use records::Status;
use serde_json::{Value, json};

use super::parts::{Addons, Balancers, Init, Join, Packages, Reconfigure, Repositories, Upgrade, Verify};
use super::{Up, comparison, operators};
use crate::flows::api::{self, ConfigMap, Elasticsearch, IpPool, KafkaNodePool};
use crate::hosts::Host;
use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::reply::HostFinding;
use crate::run::Run;

const VIPS: &str = "network.vips";
const EXTRA_VIPS: &str = "network.extra_vips";
/// The settings by which a comparison shows a change of these keys, without calling it critical.
const SETTINGS_OF_KEYS: [(&str, &str); 4] = [
    ("network.api_endpoint", "endpoint"),
    ("network.dns_domain", "clusterDomain"),
    ("network.node_mask", "--node-cidr-mask-size"),
    ("network.node_mask6", "--node-cidr-mask-size"),
];

/// Forbids the run for each impossible change. One that the cluster does not confirm gets a milder class.
pub(super) fn check(run: &mut Run, up: &mut Up) -> Outcome {
    // A run that only verifies is neither checked nor recorded. Nor is one that only sets up repositories and
    // packages, if there is no applied document to compare with.
    let is_passive = up.selection.has_only(&[&Repositories, &Packages]) && up.applied.platform.is_none();
    if is_passive || up.selection.has_only(&[&Verify]) {
        up.applied.do_not_record();
        return Ok(());
    }
    if !run.is_running() || up.comparison.is_none() {
        return Ok(());
    }

    check_rotation(run, up);
    check_endpoints(run, up);
    check_address_move(run, up);
    check_balancers_agree(run, up);

    let differences = compare_other_nodes(run, up)?;
    let mut refused = changed_servers(run, up)?;
    for mut change in std::mem::take(&mut up.applied.changes) {
        // The virtual address can move only after the change of the extra addresses has reached all hosts.
        if change.key == VIPS && up.applied.is_pending(EXTRA_VIPS) {
            change.class = ChangeClass::Impossible;
        }
        if change.class == ChangeClass::Impossible && refused.iter().all(|other| other.key != change.key) {
            if is_confirmed(run, &change, &differences)? {
                refused.push(change.clone());
            } else {
                change.class = ChangeClass::Rolling;
            }
        }

        up.applied.changes.push(change);
    }

    for change in refused {
        forbid(run, &change);
        if up.applied.changes.iter().all(|other| other.key != change.key) {
            up.applied.changes.push(change);
        }
    }
    Ok(())
}

fn forbid(run: &mut Run, change: &KeyChange) {
    let why = format!("{} cannot change in this way on a running cluster", change.key);
    let mut finding = run.finding(&run.cluster(), "impossible-change", why, change.way());
    finding.host = None;
    finding.current = plain_text(&change.before);
    finding.want = plain_text(&change.after);
    run.findings.forbid(finding);
}

fn plain_text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

/// kubeadm would write certificates and manifests that know only one CA.
fn check_rotation(run: &mut Run, up: &Up) {
    let runs_kubeadm =
        up.selects(&Upgrade) || up.selects(&Reconfigure) || up.selects(&Init) || up.selects(&Join);
    if runs_kubeadm && run.any_host(Host::has_unfinished_rotation) {
        run.add_missing(
            &run.cluster(),
            "rotation",
            "a rotation of the CA is unfinished",
            "run `cluster-renew --rotate-ca`",
        );
    }
}

fn endpoint_address(host: &Host) -> Option<IpAddr> {
    Some(host.state.as_ref()?.endpoint.parse::<SocketAddr>().ok()?.ip())
}

/// Whether the address was a virtual one, and the document gives it to nothing.
fn is_dropped(run: &Run, up: &Up, address: IpAddr) -> bool {
    let was_virtual = match &up.applied.platform {
        Some(applied) => applied.all_vips().any(|vip| vip == address),
        None => run
            .hosts()
            .balancers()
            .iter()
            .filter_map(Host::machine)
            .any(|machine| machine.has_address(address)),
    };

    let platform = run.platform();
    let of_hosts = platform.hosts.iter().flat_map(platform::Host::addresses);
    let is_kept = platform.all_vips().chain(of_hosts).any(|own| own == address);
    was_virtual && !is_kept
}

/// No virtual address may go while a node uses it.
fn check_endpoints(run: &mut Run, up: &Up) {
    for host in run.hosts().joined().iter() {
        if let Some(address) = endpoint_address(host)
            && is_dropped(run, up, address)
        {
            let why = format!("this node reaches the API at {address}, which the document drops");
            run.findings.forbid(run.finding(host.name(), "endpoint", why, platform::MOVING_THE_ADDRESS));
        }
    }
}

/// The former address stays as an extra one until all hosts have moved to the new one.
fn check_address_move(run: &mut Run, up: &Up) {
    let Some(applied) = &up.applied.platform else { return };
    let drops_extra = applied.network.extra_vips.iter().any(|vip| is_dropped(run, up, *vip));
    let changes_vips = up.applied.changes.iter().any(|change| change.key == VIPS);
    if drops_extra && up.applied.is_pending(VIPS) && !changes_vips {
        let why = "the move to the new virtual address has not reached all hosts";
        let fix = "keep network.extra_vips until a run of all parts on all hosts has finished";
        run.findings.forbid(run.finding(&run.cluster(), "endpoint", why, fix));
    }
}

/// Some keys must change on all balancers in one run.
fn check_balancers_agree(run: &mut Run, up: &Up) {
    let selected_count = run.selected().balancers().len();
    let is_split = selected_count > 0 && selected_count < run.inventory.balancers().len();
    if !is_split || !up.selects(&Balancers) {
        return;
    }

    for key in [VIPS, EXTRA_VIPS, "load_balancing.vrid"] {
        if up.applied.is_changing(key) {
            let why = format!("while the balancers differ in {key}, several may hold the virtual address");
            run.add_danger(key, run.finding(&run.cluster(), "balancers-differ", why, "select all balancers"));
        }
    }
}

/// Compares the nodes that an impossible change concerns, and that the run has not compared. Without a confirmed
/// record, any key may have changed. Returns the differences of all nodes.
fn compare_other_nodes(run: &mut Run, up: &mut Up) -> Outcome<Vec<HostFinding>> {
    let impossible: Vec<_> =
        up.applied.changes.iter().filter(|change| change.class == ChangeClass::Impossible).collect();
    let seed = run.seed();
    let mut names: Vec<_> = impossible.iter().filter_map(|change| change.item_of("hosts")).collect();
    if !up.applied.is_confirmed() || !impossible.is_empty() {
        names.extend(seed.names());
    }

    let has_compared_selected = !up.selection.has_only(&[&Repositories, &Packages]);
    let nodes = run.hosts().joined().named(names).filter(|host| !(host.is_selected && has_compared_selected));

    let (result, _) = run.attempt(|run| comparison::compare_settings(run, up, &nodes))?;
    if result.is_err() {
        let why = "a node outside --select could not be compared with the document";
        run.report_unchecked(&run.cluster(), "applied-document", why, "run a plan without --select");
        up.applied.do_not_record();
    }

    let of_others = result.unwrap_or_default();
    let all = up.differences(run).chain(&of_others).cloned().collect();
    run.findings.differences.extend(of_others.into_iter().filter(is_identity));
    Ok(all)
}

/// Whether a node has another role, name or address, or its cluster another name, endpoint or network.
fn is_identity(finding: &HostFinding) -> bool {
    finding.forbids_run() && !finding.check.ends_with("version")
}

fn has_balancer_role(roles: &Value) -> bool {
    roles.as_array().is_some_and(|roles| roles.contains(&json!(Role::Lb)))
}

/// Whether the cluster itself shows that it would have to make this change.
fn is_confirmed(run: &mut Run, change: &KeyChange, differences: &[HostFinding]) -> Outcome<bool> {
    if let Some(name) = change.item_of("addons") {
        // The values are compared with the servers themselves, in `changed_servers`.
        return Ok(change.key.ends_with("].namespace") && is_in_other_namespace(run, name)?);
    }
    if change.key.starts_with("cluster.cni.") {
        return has_former_block_size(run, change);
    }
    if leaves_keepalived_running(run, change)? {
        return Ok(true);
    }
    if change.key == VIPS {
        let wanted = run.platform().api_vip();
        return Ok(run.seed().iter().filter_map(endpoint_address).any(|address| Some(address) != wanted));
    }
    Ok(differences.iter().any(|finding| shows_change(finding, change)))
}

/// Whether the add-on is installed in another namespace than that of the document.
fn is_in_other_namespace(run: &mut Run, name: &str) -> Outcome<bool> {
    let record = api::get::<ConfigMap>(run, "kube-system", "configmap", &format!("bareplane-addon-{name}"))?;
    let Some(record) = record else { return Ok(false) };

    let addon = run.platform().resolved_addons().into_iter().find(|addon| addon.name == name);
    let wanted = addon.and_then(|addon| addon.namespace).unwrap_or_else(|| "default".into());
    Ok(record.data.get("namespace") != Some(&wanted))
}

/// Whether a pool of Calico has the former size of blocks, and none has the new one.
fn has_former_block_size(run: &mut Run, change: &KeyChange) -> Outcome<bool> {
    let pools = api::list::<IpPool>(run, "ippools.crd.projectcalico.org")?.unwrap_or_default();
    let sizes: Vec<_> = pools.iter().map(|pool| json!(pool.spec.block_size)).collect();
    Ok(sizes.contains(&change.before) && !sizes.contains(&change.after))
}

/// A former balancer's keepalived would go on, and claim the virtual address when the others no longer talk to it.
fn leaves_keepalived_running(run: &mut Run, change: &KeyChange) -> Outcome<bool> {
    let host = run.hosts().named(change.item_of("hosts"));
    let loses_role = has_balancer_role(&change.before) && !has_balancer_role(&change.after);
    if host.is_empty() || !loses_role {
        return Ok(false);
    }

    let is_active = Remote::system("systemctl").args(["is-active", "keepalived"]);
    Ok(run.try_output(&host, &is_active)?.is_some())
}

fn shows_change(finding: &HostFinding, change: &KeyChange) -> bool {
    if change.item_of("hosts").is_some_and(|name| name != finding.host()) {
        return false;
    }
    if is_identity(finding) {
        return true;
    }

    // A finding of kubeadm-init or kubeadm-join has no field for the name of the setting that differs.
    let Some((_, setting)) = SETTINGS_OF_KEYS.iter().find(|(key, _)| *key == change.key) else {
        return false;
    };
    finding.status == Status::Fail && finding.why.contains(setting)
}

/// Returns the impossible changes to the running servers of the add-ons `kafka` and `elastic`.
fn changed_servers(run: &mut Run, up: &Up) -> Outcome<Vec<KeyChange>> {
    // This becomes the document with the values that the servers have now.
    let mut running = run.platform().clone();
    for name in ["kafka", "elastic"] {
        let is_changed = up.applied.changes.iter().any(|change| change.item_of("addons") == Some(name));
        let resolved = running
            .resolved_addons()
            .into_iter()
            .find(|addon| addon.is_built_in && addon.name == name && !addon.remove);
        let Some(resolved) = resolved else { continue };
        if !is_changed && up.applied.is_confirmed() && !up.selects(&Addons) {
            continue;
        }

        let values = running_values(run, &resolved)?;
        for addon in running.addons.iter_mut().filter(|addon| addon.name == name) {
            addon.values.extend(values.clone());
        }
    }

    let mut changes = platform::changes(&running, run.platform());
    operators::check_growth(run, &changes)?;
    changes.retain(|change| change.class == ChangeClass::Impossible);
    Ok(changes)
}

/// Returns the values with which the add-on's servers run; none if it is not installed.
fn running_values(run: &mut Run, addon: &Addon) -> Outcome<Vec<(String, Value)>> {
    let namespace = addon.namespace.as_deref().unwrap_or("default");
    if addon.name == "kafka" {
        let Some(pool) = api::get::<KafkaNodePool>(run, namespace, "kafkanodepool", "nodes")? else {
            return Ok(Vec::new());
        };
        return Ok(vec![
            ("replicas".into(), json!(pool.spec.replicas)),
            ("storage".into(), json!(pool.spec.storage.size)),
            ("storage_class".into(), json!(pool.spec.storage.class)),
        ]);
    }

    let Some(server) = api::get::<Elasticsearch>(run, namespace, "elasticsearch", "logs")? else {
        return Ok(Vec::new());
    };
    let claim = server.claim().cloned().unwrap_or_default();
    Ok(vec![
        ("storage".into(), json!(claim.resources.requests.get("storage"))),
        ("storage_class".into(), json!(claim.storage_class_name)),
    ])
}
