//! Runs one step of a cluster flow on this host.
//!
//! cluster-up(1), cluster-reset(1) and cluster-kubeconfig(1) copy it to the hosts and
//! call it as root. Settings that the arguments leave out come from the platform document.
//! Run a step by hand to see why it fails:
//!
//! ```sh
//! $ node-step packages plan 1.36.3
//! $ node-step --document platform.yaml balancer plan lb1
//! ```
//!
//! # Exit status
//!
//! 0 nothing to change, or done; 1 changes are pending, or the step is refused (see the
//! findings); 2 invalid arguments; 3 a program failed: try again. `sources` and
//! `addon leftovers` end with 0 whatever they find.
//!
//! # Notes
//!
//! A plan writes nothing outside `/run/bareplane`. An apply that changes the host holds
//! the node's lock. apt and dnf are given five minutes to get their own locks, and use
//! the document's proxy.
//!
//! Other programs are looked for in the `PATH`, and first beside this command if the
//! `PATH` lacks its directory. A step has no time limit of its own.
//!
//! `batch` serves the plan of cluster-up(1) of the same release; its input and output may
//! change. It ends with 0 whatever its commands do.

mod access;
mod addon;
mod addon_record;
mod backup_timer;
mod balancer;
mod batch;
mod chart;
mod cluster;
mod corefile;
mod deletion;
mod dns;
mod dry_run;
mod firewall;
mod hardening;
mod kubeconfig;
mod node_groups;
mod objects;
mod ownership;
mod packages;
mod pod_security;
mod redact;
mod reset;
mod restored_access;
mod rollback;
mod site_secrets;
mod sources;
mod step;
mod zabbix;

use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand, ValueEnum};
use cli::{Input, Out};
use records::host_files::RUN_DIR;

use crate::step::{Result, Step};

#[derive(Parser)]
struct Args {
    /// The run's directory on this host
    #[arg(long, value_name = "DIR", default_value = RUN_DIR)]
    dir: String,
    /// The platform document; standard input if `-` [default: DIR/platform.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    document: Option<Input>,
    /// This host's name in the document [default: the machine's name]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    #[command(subcommand)]
    command: Request,
}

#[derive(Subcommand)]
enum Request {
    #[command(flatten)]
    Step(Command),
    /// Run several commands of a plan side by side, and print their outputs
    Batch(batch::Args),
}

#[derive(Subcommand)]
enum Command {
    /// Report needed packages that no repository has
    Sources(WithMode<sources::Args>),
    /// Fail if the node has joined with another version
    Version(WithMode<packages::Versions>),
    /// Install kubelet, kubeadm and kubectl, unless the node has joined with another version
    Packages(WithMode<packages::Versions>),
    /// Install containerd, or upgrade it
    Containerd(WithMode<packages::Containerd>),
    /// Install the programs that are missing, in any version
    Programs(WithMode<packages::Programs>),
    /// Create the cluster's CA ahead of `kubeadm init`
    Ca(WithMode<cluster::Host>),
    /// Set up haproxy and keepalived
    Balancer(WithMode<balancer::Args>),
    /// Make haproxy read the cluster's CA again
    BalancerCa(WithMode<()>),
    /// Renew the join credentials, with a second try
    Renew(WithMode<cluster::JoinArgs>),
    /// Join the cluster, with a second try
    Join(WithMode<cluster::JoinArgs>),
    /// Give nodes the labels and taints of their groups; `check` names the pods that they would evict
    NodeGroups(WithMode<node_groups::Args>),
    /// Exempt namespaces from Pod Security; `check` names the pods that it would refuse
    PodSecurity(WithMode<pod_security::Args>),
    /// Apply a manifest to the cluster
    Manifest(WithMode<cluster::Manifest>),
    /// Give the cluster's DNS the servers of network.dns
    Dns(WithMode<()>),
    /// Replace a DNS pod if all run on one node, although another is ready
    SpreadDns(WithMode<()>),
    /// Install or remove an add-on whose files are in DIR/addons; `check` tries its objects against the API
    Addon(WithMode<addon::Args>),
    /// Set up the timer that backs up a control plane; `check` only validates the schedule
    BackupTimer(WithMode<backup_timer::Args>),
    /// Set up the Zabbix server on the monitor, or store its secrets on a control plane; `check` looks for another Zabbix
    Zabbix(WithMode<zabbix::Args>),
    /// On the monitor, keep room on the disk and dump the database; on a control plane, fetch that dump
    ZabbixUpkeep(WithMode<()>),
    /// Load or remove the document's firewall; needs `confirm`. `check` names the services that it would close
    Firewall(WithMode<rollback::Args>),
    /// Fix what os-audit finds; needs `confirm`
    Hardening(WithMode<rollback::Args>),
    /// Keep the last change of the firewall or of the hardening
    Confirm(WithMode<()>),
    /// Undo that change, unless it is confirmed
    Rollback(WithMode<()>),
    /// Print the name and CA of this host's cluster
    Identify,
    /// Run `kubeadm reset`, and remove what it leaves
    Reset(WithMode<reset::Args>),
    /// Stop haproxy, keepalived and the agents, and remove their secrets and the CA's certificate
    StopBalancer(WithMode<()>),
    /// Check the cluster's name, and bind a user to a role
    Bind(WithMode<kubeconfig::Binding>),
    /// Print a new kubeconfig that the API server has accepted
    Issue(kubeconfig::Request),
    /// List the roles of users and groups
    Access,
    /// Delete the bindings that `bind` has made for a user
    Withdraw(WithMode<access::User>),
    /// Note who has which role, before a restore
    SaveAccess(WithMode<()>),
    /// Withdraw the roles that a restore has brought back
    ReviewAccess(WithMode<()>),
}

#[derive(Group)]
struct WithMode<T: Group> {
    /// Whether to make the changes
    mode: Mode,
    #[command(flatten)]
    args: T,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    Check,
    Plan,
    Apply,
}

impl<T: Group> WithMode<T> {
    fn run(&self, step: &mut Step, run: impl FnOnce(&mut Step, &T) -> Result) -> Result {
        step.mode = self.mode;
        run(step, &self.args)
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let command = match &args.command {
        Request::Step(command) => command,
        Request::Batch(batch) => return batch::run(batch, args.dir.as_ref(), out),
    };

    let mut step = Step::new(args, out)?;
    let result = dispatch(command, &mut step);
    step.finish(result)
}

fn dispatch(command: &Command, step: &mut Step) -> Result {
    step.keeps_history = !matches!(
        command,
        Command::BackupTimer(_) | Command::Reset(_) | Command::StopBalancer(_) | Command::Bind(_)
    );

    match command {
        Command::Sources(call) => call.run(step, sources::check),
        Command::Version(call) => call.run(step, packages::check_version),
        Command::Packages(call) => call.run(step, packages::install_kubernetes),
        Command::Containerd(call) => call.run(step, packages::install_containerd),
        Command::Programs(call) => call.run(step, packages::install_programs),
        Command::Ca(call) => call.run(step, cluster::create_ca),
        Command::Balancer(call) => call.run(step, balancer::set_up),
        Command::BalancerCa(call) => call.run(step, |step, ()| balancer::reload_ca(step)),
        Command::Access => access::list(step),
        Command::SaveAccess(call) => call.run(step, |step, ()| restored_access::save(step)),
        Command::ReviewAccess(call) => call.run(step, |step, ()| restored_access::review(step)),
        Command::Withdraw(call) => call.run(step, access::withdraw),
        Command::Renew(call) => call.run(step, |step, args| args.run(step, "renew")),
        Command::Join(call) => call.run(step, |step, args| args.run(step, step.verb())),
        Command::NodeGroups(call) => call.run(step, node_groups::run),
        Command::PodSecurity(call) => call.run(step, pod_security::run),
        Command::Manifest(call) => call.run(step, cluster::apply_manifest),
        Command::Dns(call) => call.run(step, |step, ()| dns::run(step)),
        Command::SpreadDns(call) => call.run(step, |step, ()| cluster::spread_dns(step)),
        Command::Addon(call) => call.run(step, addon::run),
        Command::BackupTimer(call) => call.run(step, backup_timer::run),
        Command::Zabbix(call) => call.run(step, zabbix::run),
        Command::ZabbixUpkeep(call) => call.run(step, |step, ()| zabbix::upkeep::run(step)),
        Command::Firewall(call) => call.run(step, firewall::run),
        Command::Hardening(call) => call.run(step, hardening::run),
        Command::Confirm(call) => call.run(step, |step, ()| rollback::confirm(step)),
        Command::Rollback(call) => call.run(step, |step, ()| rollback::run(step)),
        Command::Identify => reset::identify(step),
        Command::Reset(call) => call.run(step, reset::reset),
        Command::StopBalancer(call) => call.run(step, |step, ()| reset::stop_balancer(step)),
        Command::Bind(call) => call.run(step, kubeconfig::bind),
        Command::Issue(request) => kubeconfig::issue(step, request),
    }
}
