//! Refuses a document that has lost a host which is still a part of the platform.
//!
//! Such a node goes on running, cut off by the others' firewalls. Such a balancer claims the virtual address.

use platform::Role;
use records::HostEntry;

use super::Up;
use crate::flows::api;
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::run::Run;

pub(super) fn check(run: &mut Run, up: &Up) -> Outcome {
    let Some(mut former) = up.applied.platform.clone() else { return Ok(()) };
    if !run.is_running() || !up.applied.is_recorded() {
        return Ok(());
    }

    former.resolve_paths(&run.document.directory);

    for entry in former.host_entries() {
        if run.platform().host(&entry.name).is_none() {
            check_host(run, &entry)?;
        }
    }
    Ok(())
}

fn check_host(run: &mut Run, entry: &HostEntry) -> Outcome {
    let name = &entry.name;
    let mut leftovers = Vec::new();
    if api::get::<api::Node>(run, "default", "node", name)?.is_some() {
        leftovers.push("its Node".to_owned());
    }

    let has_successor =
        run.inventory.iter().any(|host| (host.entry.ip, host.entry.ip6) == (entry.ip, entry.ip6));
    let is_balancer = entry.roles.iter().any(|role| role == Role::Lb.name());
    if !has_successor {
        match run.ask_outsider(&Hosts::of_entry(entry.clone()), "leftovers")? {
            Some(output) => {
                leftovers.extend(
                    output.lines().filter_map(|line| line.strip_prefix("leftover: ")).map(str::to_owned),
                );
            }
            None if is_balancer => {
                let why = "this balancer does not answer; if it returns, its keepalived may claim the virtual address";
                let finding = run.finding(name, "host-remains", why, "make sure that it stays off");
                run.add_danger(&format!("hosts.{name}"), finding);
            }
            None => {}
        }
    }

    if !leftovers.is_empty() {
        let why = format!("it has left the document, but still has {}", leftovers.join(", "));
        let fix = format!(
            "put `{}` back into hosts, and first run `cluster-reset --select name={name}`, or node-replace(1) if it is dead",
            line_of(entry)
        );
        run.add_danger(&format!("hosts.{name}"), run.finding(name, "host-remains", why, fix));
    }
    Ok(())
}

fn line_of(entry: &HostEntry) -> String {
    let ip = entry.ip.map_or_default(|address| format!(", ip: {address}"));
    let ip6 = entry.ip6.map_or_default(|address| format!(", ip6: \"{address}\""));
    format!("{{name: {}, roles: [{}]{ip}{ip6}}}", entry.name, entry.roles.join(", "))
}
