//! `cluster-renew --rotate-ca`: takes all nodes through the phases of `kubeadm-renew rotate`.
//!
//! The keys stay on the nodes until the end, and each node records its phase, so the next run continues.

use std::time::Duration;

use cli::{Context, Error};
use cluster_records::rotation::{CREDENTIALS_FILE, KEYS_FILE, RotationKeys};
use records::{Action, NextStep};

use super::api::{self, ConfigMap};
use super::renew::issue_credentials;
use crate::findings::change;
use crate::flows::traffic::Traffic;
use crate::hosts::{Host, Hosts};
use crate::outcome::{Outcome, Verb};
use crate::part::{Parts, Phase};
use crate::remote::{CA_CERTIFICATE, Remote};
use crate::reply::Hosted;
use crate::run::{Roll, Run};

const TOOL: &str = "kubeadm-renew";
const ROLL: &str = "rotate-ca";
const PUBLICATION_TIMEOUT: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A kubelet replaces its pods' tokens when it starts, and client-go reads a token's file once a minute.
const TOKEN_RELOAD: Duration = Duration::from_secs(90);

const PARTS: &Parts<RotationKeys> = &[
    &Phase {
        name: "trust",
        hosts: |hosts| hosts.joined().control_planes(),
        work: |run, _, hosts| roll(run, hosts, "trust", &[]),
    },
    &Phase { name: "pods", hosts: Hosts::joined, work: restart_pods },
    &Phase { name: "sign", hosts: |hosts| hosts.joined().control_planes(), work: sign },
    &Phase { name: "kubelets", hosts: Hosts::joined, work: renew_kubelets },
    &Phase { name: "distrust", hosts: Hosts::joined, work: distrust },
    &Phase { name: "objects", hosts: Hosts::joined, work: finish },
    &Traffic,
];

pub(super) fn run(run: &mut Run) -> Outcome {
    run.give_notice("replace the CA, and restart all pods of")?;
    run.announce_preflight("check", PARTS);
    super::renew::log_in(run)?;
    check_hosts(run)?;

    let nodes = run.hosts().joined();
    if !run.any_host(Host::has_unfinished_rotation) {
        run.guard_roll(&nodes, ROLL, &["--drain"])?;
    }

    run.finish_preflight()?;
    if run.is_plan() {
        for name in run.hosts().names() {
            run.report_unresolved(&[Hosted::on(name, change(name, CA_CERTIFICATE, Action::Update))]);
        }
        return Ok(());
    }

    run.is_applying = true;
    run.note_start(vec!["rotate the CAs".to_owned()])?;
    let mut keys = distribute_keys(run, &nodes)?;
    run.run_parts(&mut keys, PARTS)?;

    print_next_steps(run);
    Ok(())
}

fn print_next_steps(run: &mut Run) {
    let steps = [
        (
            "cluster-up --part verify --kubeconfig-out FILE PLATFORM",
            "all earlier kubeconfigs are refused; cluster-kubeconfig issues those of people",
        ),
        (
            "cluster-up PLATFORM",
            "after a leak, first raise cluster.encryption.key_generation, and replace the Secrets that the backup has",
        ),
        (
            "cluster-backup --out DIR PLATFORM",
            "a restore of an earlier backup would bring the former keys back",
        ),
    ];

    for (command, why) in steps {
        let inner = NextStep { on: "this machine".into(), command: command.into(), why: why.into() };
        run.report.records(&[Hosted { host: None, inner }]);
    }
}

/// A host that misses the rotation is locked out, so only a dead one may be left out, and only by `--select`.
fn check_hosts(run: &mut Run) -> Outcome {
    require_all_workers(run)?;
    for host in run.inventory.filter(|host| !host.is_selected).iter() {
        if host.state.is_some() {
            return run.refuse(
                2,
                format!(
                    "{} answers, and would be locked out; leave out only dead hosts with --select",
                    host.name()
                ),
            );
        }

        run.warn(
            host.name(),
            "left-out",
            "this host will be locked out",
            "when it is back, run cluster-reset on it, and then cluster-up",
        );
    }

    Ok(())
}

fn require_all_workers(run: &mut Run) -> Outcome {
    match run.left_out.keys().next() {
        Some(name) => run.refuse(
            3,
            format!(
                "{name} would be locked out; repair it and run this again, or leave it out with --select"
            ),
        ),
        None => Ok(()),
    }
}

/// Gives each node the keys of the unfinished rotation, or of a new one.
fn distribute_keys(run: &mut Run, nodes: &Hosts) -> Outcome<RotationKeys> {
    let planes = nodes.control_planes();
    let source =
        planes.named(planes.iter().min_by_key(|host| !host.has_unfinished_rotation()).map(Host::name));
    let json = run.output(&source, &Remote::command(TOOL, "new-ca").for_host())?;

    // The parser's message could quote a key.
    let mut keys: RotationKeys = serde_json::from_str(&json)
        .map_err(|_| Error::unavailable("reading the new keys", "they are damaged"))?;
    run.copy(&planes, &[run.work.write("rotation.json", json)?], KEYS_FILE)?;
    // The workers get only the public parts.
    keys.private_ca_key.clear();
    keys.private_token_key.clear();
    keys.other_authorities.clear();

    let public = serde_json::to_vec(&keys).invalid("writing the new keys")?;
    run.copy(&nodes.workers(), &[run.work.write("rotation.json", public)?], KEYS_FILE)?;
    Ok(keys)
}

fn rotate(phase: &str, verb: Verb) -> Remote {
    Remote::command(TOOL, "rotate").arg(verb).args(["--phase", phase]).for_host()
}

fn is_due(run: &mut Run, hosts: &Hosts, phase: &str) -> Outcome<bool> {
    Ok(!run.query(hosts, &rotate(phase, Verb::Plan))?.changes()?.is_empty())
}

fn roll(run: &mut Run, hosts: &Hosts, phase: &str, options: &[&str]) -> Outcome {
    require_all_workers(run)?;
    let check = run.check_line(&rotate(phase, Verb::Plan)) + " >/dev/null";
    let roll = Roll::new(&format!("{ROLL}/{phase}"), rotate(phase, Verb::Apply));
    run.roll(Verb::Apply, hosts, &roll.options(&["--check", &check]).options(options))
}

/// A new pod reads the CAs from its namespace's `kube-root-ca.crt`, so each of those must have the new one first.
fn restart_pods(run: &mut Run, keys: &RotationKeys, nodes: &Hosts) -> Outcome {
    let deadline = run.system.now() + PUBLICATION_TIMEOUT;

    // A continued run may have no API on its seed until the roll has finished that node.
    while !run.may_have_unfinished_roll() && !is_published(run, keys.ca.trim())? {
        if run.system.now() >= deadline {
            return run
                .refuse(3, "the controller manager has not published the new CA in each kube-root-ca.crt");
        }
        run.system.sleep(POLL_INTERVAL)?;
    }

    roll(run, nodes, "pods", &["--drain"])
}

fn is_published(run: &mut Run, ca: &str) -> Outcome<bool> {
    let Some(maps) = api::list_named::<ConfigMap>(run, "configmaps", "kube-root-ca.crt")? else {
        return Ok(false);
    };
    Ok(maps.iter().all(|map| map.data.get("ca.crt").is_some_and(|bundle| bundle.contains(ca))))
}

fn sign(run: &mut Run, _: &RotationKeys, planes: &Hosts) -> Outcome {
    update_balancers(run)?;
    roll(run, planes, "sign", &[])
}

/// Makes haproxy trust the same CAs as the seed. A balancer that is a node has them already.
fn update_balancers(run: &mut Run) -> Outcome {
    let balancers = run.hosts().balancers();
    let bundle = run.output(&run.seed(), &Remote::system("cat").arg(CA_CERTIFICATE))?;
    let file = run.work.write_with_mode("ca.crt", bundle.as_bytes(), 0o644)?;
    run.copy(&balancers.without(&balancers.joined()), &[file], CA_CERTIFICATE)?;
    run.step(
        &balancers,
        &Remote::node_step("balancer-ca", Verb::Apply).fan_options(&["--serial", "1", "--max-fail", "0"]),
    )
}

fn renew_kubelets(run: &mut Run, _: &RotationKeys, nodes: &Hosts) -> Outcome {
    for finding in run.query(nodes, &rotate("kubelet", Verb::Plan))?.findings()? {
        let file = issue_credentials(run, finding.host(), &finding.target)?;
        run.copy(&nodes.named([finding.host()]), &[file], CREDENTIALS_FILE)?;
    }
    roll(run, nodes, "kubelet", &[])
}

fn distrust(run: &mut Run, _: &RotationKeys, nodes: &Hosts) -> Outcome {
    if is_due(run, nodes, "distrust")? {
        run.system.sleep(TOKEN_RELOAD)?;
    }
    roll(run, nodes, "distrust", &[])?;
    update_balancers(run)
}

/// The keys leave the control planes last, since the next run looks for them there.
fn finish(run: &mut Run, _: &RotationKeys, nodes: &Hosts) -> Outcome {
    run.step(&run.seed(), &rotate("objects", Verb::Apply))?;
    let remove = Remote::system("rm").args(["-f", KEYS_FILE]);
    run.step(&nodes.workers(), &remove)?;
    require_all_workers(run)?;
    run.step(&nodes.control_planes(), &remove)
}
