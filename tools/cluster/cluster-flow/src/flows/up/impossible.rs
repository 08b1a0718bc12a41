//! Refuses the changes that a running cluster cannot make, whatever `--select` and `--part` say.
//!
//! The applied document tells where to look, and the cluster itself decides: it may have been changed by hand, or
//! restored from a backup.

use std::net::{IpAddr, SocketAddr};

use platform::{Addon, KeyChange, Role};
use records::ChangeClass;
use records::{Severity, Status};
use serde_json::{Value, json};

use super::parts::{Addons, Balancers, Init, Join, Packages, Reconfigure, Repositories, Upgrade, Verify};
use super::{Up, comparison, operators};
use crate::hosts::Host;
use crate::remote::Remote;
use crate::reply::HostFinding;
use crate::run::{Outcome, Run};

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
    let differences = compare_other_nodes(run, up)?;
    let mut refused = changed_servers(run, up)?;
    for mut change in std::mem::take(&mut up.applied.changes) {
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
        let [before, after] = [&change.before, &change.after].map(|value| match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        });
        let why = format!("{} cannot change in this way on a running cluster", change.key);
        let finding = run.finding(&run.cluster(), "impossible-change", why, change.way());
        run.findings
            .forbid(HostFinding { host: None, ..finding.with_values(before.as_deref(), after.as_deref()) });
        if up.applied.changes.iter().all(|other| other.key != change.key) {
            up.applied.changes.push(change);
        }
    }

    Ok(())
}

/// kubeadm would write certificates and manifests that know only one CA.
fn check_rotation(run: &mut Run, up: &Up) {
    let runs_kubeadm =
        up.selects(&Upgrade) || up.selects(&Reconfigure) || up.selects(&Init) || up.selects(&Join);
    if runs_kubeadm && run.has_remains_of("rotation") {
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

/// No virtual address may go while a node uses it.
fn check_endpoints(run: &mut Run, up: &Up) {
    let platform = run.platform().clone();
    let hosts = run.hosts();
    let balancers = hosts.balancers();
    let is_dropped = |address: IpAddr| {
        let was_virtual = up.applied.platform.as_ref().map_or_else(
            || balancers.iter().filter_map(Host::machine).any(|machine| machine.has_address(address)),
            |applied| applied.all_vips().any(|vip| vip == address),
        );
        was_virtual
            && !platform
                .all_vips()
                .chain(platform.hosts.iter().flat_map(platform::Host::addresses))
                .any(|own| own == address)
    };

    for host in hosts.joined().iter() {
        if let Some(address) = endpoint_address(host).filter(|address| is_dropped(*address)) {
            let why = format!("this node reaches the API at {address}, which the document drops");
            run.findings.forbid(run.finding(host.name(), "endpoint", why, platform::MOVING_THE_ADDRESS));
        }
    }

    let drops_extra = up
        .applied
        .platform
        .iter()
        .flat_map(|applied| &applied.network.extra_vips)
        .any(|vip| is_dropped(*vip));
    if drops_extra
        && up.applied.is_pending(VIPS)
        && up.applied.changes.iter().all(|change| change.key != VIPS)
    {
        let why = "the move to the new virtual address has not reached all hosts";
        let fix = "keep network.extra_vips until a run of all parts on all hosts has finished";
        run.findings.forbid(run.finding(&run.cluster(), "endpoint", why, fix));
    }

    let is_split = ![0, run.inventory.balancers().len()].contains(&balancers.selected().len());
    let keys = [VIPS, EXTRA_VIPS, "load_balancing.vrid"].into_iter();
    for key in keys.filter(|key| is_split && up.selects(&Balancers) && up.applied.is_changing(key)) {
        let why = format!("while the balancers differ in {key}, several may hold the virtual address");
        run.add_danger(key, run.finding(&run.cluster(), "balancers-differ", why, "select all balancers"));
    }
}

/// Compares the nodes that an impossible change concerns, and that the run has not compared. Without a confirmed
/// record, any key may have changed. Returns the differences of all nodes.
fn compare_other_nodes(run: &mut Run, up: &mut Up) -> Outcome<Vec<HostFinding>> {
    let impossible = || up.applied.changes.iter().filter(|change| change.class == ChangeClass::Impossible);
    let hosts = run.hosts().joined();
    let seed = run.seed();
    let needs_seed = !up.applied.is_confirmed() || impossible().next().is_some();
    let names =
        impossible().filter_map(|change| change.item_of("hosts")).chain(seed.names().filter(|_| needs_seed));
    let nodes = hosts
        .named(names)
        .filter(|host| !host.is_selected || up.selection.has_only(&[&Repositories, &Packages]));

    let count = run.findings.differences.len();
    if run.attempt(|run| comparison::compare_settings(run, up, &nodes))?.0.is_err() {
        let why = "a node outside --select could not be compared with the document";
        run.report_unchecked(&run.cluster(), "applied-document", why, "run a plan without --select");
        up.applied.do_not_record();
    }

    let all = run.findings.differences.clone();
    let others = run.findings.differences.split_off(count);
    run.findings.differences.extend(others.into_iter().filter(is_identity));
    Ok(all)
}

/// Whether a node has another role, name or address, or its cluster another name, endpoint or network.
fn is_identity(finding: &HostFinding) -> bool {
    (finding.severity == Severity::Critical || finding.check == "stage")
        && !finding.check.ends_with("version")
}

fn has_balancer_role(roles: &Value) -> bool {
    roles.as_array().is_some_and(|roles| roles.contains(&json!(Role::Lb)))
}

fn is_confirmed(run: &mut Run, change: &KeyChange, differences: &[HostFinding]) -> Outcome<bool> {
    if let Some(name) = change.item_of("addons") {
        // Of the values, the servers themselves have told.
        let map = format!("bareplane-addon-{name}");
        let record = if change.key.ends_with("].namespace") {
            get(run, "kube-system", "configmap", &map)?
        } else {
            None
        };

        let wanted = run
            .platform()
            .resolved_addons()
            .into_iter()
            .find(|addon| addon.name == name)
            .and_then(|addon| addon.namespace);
        return Ok(record
            .is_some_and(|record| record["data"]["namespace"] != wanted.as_deref().unwrap_or("default")));
    }

    if change.key.starts_with("cluster.cni.") {
        let pools = get_json(run, &["get", "ippools.crd.projectcalico.org"])?.unwrap_or_default();
        let sizes = || pools["items"].as_array().into_iter().flatten().map(|pool| &pool["spec"]["blockSize"]);
        return Ok(sizes().any(|size| *size == change.before) && sizes().all(|size| *size != change.after));
    }

    // Its keepalived would go on, and claim the virtual address when the others no longer talk to it.
    if let Some(name) = change.item_of("hosts")
        && has_balancer_role(&change.before)
        && !has_balancer_role(&change.after)
        && run.hosts().names().any(|host| host == name)
        && run
            .try_output(
                &run.hosts().named([name]),
                &Remote::system("systemctl").args(["is-active", "keepalived"]),
            )?
            .is_some()
    {
        return Ok(true);
    }

    if change.key == VIPS {
        return Ok(run
            .seed()
            .iter()
            .filter_map(endpoint_address)
            .any(|address| Some(address) != run.platform().api_vip()));
    }

    let setting = SETTINGS_OF_KEYS.iter().find(|(key, _)| *key == change.key).map(|(_, setting)| setting);
    Ok(differences.iter().any(|finding| {
        let has_setting =
            finding.status == Status::Fail && setting.is_some_and(|setting| finding.why.contains(setting));
        (has_setting || is_identity(finding))
            && change.item_of("hosts").is_none_or(|name| name == finding.host())
    }))
}

/// Returns the impossible changes to the running servers of the add-ons `kafka` and `elastic`.
fn changed_servers(run: &mut Run, up: &Up) -> Outcome<Vec<KeyChange>> {
    let mut running = run.platform().clone();
    for name in ["kafka", "elastic"] {
        let is_changed = up.applied.changes.iter().any(|change| change.item_of("addons") == Some(name));
        let resolved = running
            .resolved_addons()
            .into_iter()
            .find(|addon| addon.is_built_in && addon.name == name && !addon.remove);
        let Some(resolved) =
            resolved.filter(|_| is_changed || !up.applied.is_confirmed() || up.selects(&Addons))
        else {
            continue;
        };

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
    let values = if addon.name == "kafka" {
        get(run, namespace, "kafkanodepool", "nodes")?.map(|pool| {
            let spec = &pool["spec"];
            json!({"replicas": spec["replicas"], "storage": spec["storage"]["size"], "storage_class": spec["storage"]["class"]})
        })
    } else {
        get(run, namespace, "elasticsearch", "logs")?.map(|server| {
            let claim = &server["spec"]["nodeSets"][0]["volumeClaimTemplates"][0]["spec"];
            json!({"storage": claim["resources"]["requests"]["storage"], "storage_class": claim["storageClassName"]})
        })
    };
    Ok(values.iter().filter_map(Value::as_object).flat_map(Clone::clone).collect())
}

pub(super) fn get(run: &mut Run, namespace: &str, kind: &str, name: &str) -> Outcome<Option<Value>> {
    get_json(run, &["-n", namespace, "get", "--ignore-not-found", kind, name])
}

/// Returns `None` if there is no such object, or if the API does not answer; the part that needs it then fails.
pub(super) fn get_json(run: &mut Run, args: &[&str]) -> Outcome<Option<Value>> {
    let output = run.try_output(&run.seed(), &Remote::kubectl(&[args, &["-o", "json"]].concat()))?;
    Ok(output.and_then(|text| serde_json::from_str(&text).ok()))
}
