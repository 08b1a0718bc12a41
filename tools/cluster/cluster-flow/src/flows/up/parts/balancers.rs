//! The part `balancers`: haproxy and keepalived, with the CA by which haproxy verifies the API servers.

use std::net::IpAddr;

use platform::Role;
use serde::Deserialize;

use crate::flows::up::Up;
use crate::hosts::{Host, Hosts};
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{CA_CERTIFICATE, Remote};
use crate::reply::HostResult;
use crate::run::{Query, Run};

const COMMANDS: &[&str] = &["lb-render", "lb-apply", "ha-vipcheck", "ha-notify"];

/// The fields of vip-status' record that show who has an address.
#[derive(Deserialize)]
struct Vip {
    host: String,
    #[serde(rename = "vip")]
    address: IpAddr,
    local: bool,
    holders: Vec<Holder>,
}

#[derive(Deserialize)]
struct Holder {
    mac: String,
}

pub(in crate::flows::up) struct Balancers;

impl Part<Up> for Balancers {
    type Checked = ();

    fn name(&self) -> &'static str {
        "balancers"
    }

    /// These add-ons have ports on the hosts.
    fn keys(&self) -> &'static [&'static str] {
        &["load_balancing.", "addons[elastic]", "addons[kafka]", "addons[traefik]"]
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["load_balancing", "listeners", "haproxy", "keepalived", "lb"]
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::Lb, COMMANDS)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().balancers()
    }

    fn queries(&self, run: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        if hosts.is_empty() {
            return Vec::new();
        }
        vec![(run.seed(), create_ca(Verb::Plan)), (hosts.clone(), set_up(run, Verb::Plan))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        // A balancer that is unavailable may be the holder.
        let balancers = run.inventory.balancers();
        if !up.is_runnable || hosts.is_empty() || run.available(&balancers).len() < balancers.len() {
            return Ok(());
        }
        check_addresses(run, &balancers)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        if hosts.is_empty() {
            return Ok(());
        }
        run.step(&run.seed(), &create_ca(Verb::Plan))?;
        run.step(hosts, &set_up(run, Verb::Plan))
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        if hosts.is_empty() {
            return Ok(());
        }

        let seed = run.seed();
        let seed_ca = seed.iter().find_map(Host::ca);
        let lacking = hosts.filter(|host| host.ca().is_none() || host.ca() != seed_ca);
        if !lacking.is_empty() {
            run.step(&seed, &create_ca(Verb::Apply))?;
            let ca = run.output(&seed, &Remote::system("cat").arg(CA_CERTIFICATE))?;
            run.copy(&lacking, &[run.work.write_with_mode("ca.crt", ca.as_bytes(), 0o644)?], CA_CERTIFICATE)?;
        }

        // While one balancer reloads, the other serves. If one fails, the others stay as they are.
        let command = set_up(run, Verb::Apply).fan_options(&["--serial", "1", "--max-fail", "0"]);
        let holders = hosts.filter(|host| host.state.as_ref().is_some_and(|state| !state.vips.is_empty()));
        if !holders.is_empty() && changes_adverts(run, up, &holders) {
            // keepalived ignores the adverts of a peer with other addresses, and would take them too.
            let others = hosts.without(&holders);
            run.step(&others, &Remote::system("sh").args(["-c", "systemctl stop keepalived || true"]))?;
            run.step(&holders, &command)?;
            return run.step(&others, &command);
        }
        run.step(hosts, &command)
    }
}

/// Whether the run changes the addresses or the router ID that keepalived advertises.
fn changes_adverts(run: &Run, up: &Up, holders: &Hosts) -> bool {
    let held: Vec<_> = holders.iter().flat_map(|host| &host.state).flat_map(|state| &state.vips).collect();
    ["network.extra_vips", "load_balancing.vrid"].iter().any(|key| up.applied.is_changing(key))
        || run.platform().all_vips().any(|vip| !held.contains(&&vip))
}

fn create_ca(verb: Verb) -> Remote {
    let commands: &[_] = if verb == Verb::Apply { &["kubeadm-init"] } else { &[] };
    Remote::node_step("ca", verb).arg("{name}").using(commands)
}

fn set_up(run: &Run, verb: Verb) -> Remote {
    Remote::node_step("balancer", verb).args(["{name}", &run.install_dir()]).using(COMMANDS)
}

/// keepalived would take a virtual address, and its traffic, from a machine that is no balancer.
fn check_addresses(run: &mut Run, balancers: &Hosts) -> Outcome {
    let mut addresses = run.platform().all_vips().collect::<Vec<_>>();
    addresses
        .retain(|vip| !balancers.iter().flat_map(|host| &host.state).any(|state| state.vips.contains(vip)));
    if addresses.is_empty() {
        return Ok(());
    }

    let interface = if balancers.iter().all(|host| host.entry.interface.is_some()) {
        Some("--iface={interface}")
    } else {
        None
    };
    let command = Remote::bare_command("vip-status")
        .args(addresses.iter().map(|vip| format!("--vip={vip}")))
        .args(interface);
    let reply = run.fan_out(balancers, &command.fan_options(&["--records"]))?;
    let mut vips: Vec<Vip> = reply.records("vip")?;

    let results = reply.results()?;
    let silent = balancers.without(&balancers.named(vips.iter().map(|vip| vip.host.as_str())));
    for name in silent.names() {
        let result = results.iter().find(|result| result.host == name);
        let reason = result.map_or("no result".to_owned(), HostResult::failure_reason);
        let why = format!("not checked whether the virtual address is free: {reason}");
        run.report_unchecked(
            name,
            "vip",
            why,
            "check that the host has vip-status, and the interface of its entry",
        );
    }

    if !silent.is_empty() {
        return Ok(());
    }

    let held: Vec<_> = vips.iter().filter(|vip| vip.local).map(|vip| vip.address).collect();
    vips.retain(|vip| !held.contains(&vip.address) && !vip.holders.is_empty());
    vips.sort_by_key(|vip| vip.address);
    vips.dedup_by_key(|vip| vip.address);

    for vip in vips {
        let why = format!("another machine has the virtual address {}", vip.address);
        let fix = "choose a free address in network.vips, or take it from that machine";
        let mut finding = run.finding(&vip.host, "vip-taken", why, fix);
        finding.current =
            Some(vip.holders.into_iter().map(|holder| holder.mac).collect::<Vec<_>>().join(", "));
        run.findings.missing.push(finding);
    }
    Ok(())
}
