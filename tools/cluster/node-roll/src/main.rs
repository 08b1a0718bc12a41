//! Runs a step on one host after the other, while the cluster keeps serving.
//!
//! `apply` takes a host out of service, runs the step on it, waits until it is ready,
//! and puts it back. It stops at the first failure, and continues when you run it
//! again, also from another machine. `plan` prints the hosts in their order. `guard`
//! tells whether a roll could start, `status` whether one is unfinished, and `abort`
//! ends an unfinished one.
//!
//! It runs on your machine and reaches the hosts by ssh. They need node-roll too: the
//! selected ones, and all control planes, etcd hosts and balancers.
//!
//! ```sh
//! $ inventory select 'name=*' platform.yaml | ssh-fan copy "$(command -v node-roll)" /usr/local/bin/
//! $ node-roll plan --drain --reboot platform.yaml
//! $ node-roll apply --select role=worker --drain --max-unavailable 10% platform.yaml -- systemctl restart containerd
//! $ node-roll apply --drain --reboot --check 'test ! -e /run/reboot-required' platform.yaml
//! $ node-roll status platform.yaml
//! ```
//!
//! The step and the checks have the placeholders of ssh-fan(1). If a host has no value
//! for one, nothing runs:
//!
//! ```console
//! $ node-roll apply --select name=w1 platform.yaml -- ping -c1 {ip6} || echo "status $?"
//! node-roll: filling in the command: w1 has no ip6
//! status 2
//! ```
//!
//! # Order
//!
//! External etcd hosts and then control planes go one at a time, workers in batches of
//! `--max-unavailable`, and balancers one at a time. The one that holds the virtual
//! address is the last of its group.
//!
//! `--check` first runs on all selected hosts. Status 0 means that the host needs
//! nothing, 1 that it is due; any other stops the roll before it starts. Without
//! `--check`, every roll takes all selected hosts.
//!
//! A term of `--select` that matches no host is named; `plan` and `apply` refuse such an
//! exclusion if a selected host resembles it. The roll stops with the error `other-target`
//! before the turn of a machine that lacks the address of its entry.
//!
//! # Applications
//!
//! With `--drain` or a reboot, `plan`, `guard` and `apply` first print a finding for all
//! that concerns the pods of any due node. These refuse the roll, unless `--force` is
//! given:
//!
//! - unmanaged-pod: nothing would recreate it
//! - disruption-budget: it can never allow the drain. One that is only used up now, or
//!   that an operator may lift, is a warning
//! - overlapping-budgets: the API evicts no pod that has two
//! - unreachable-node: the host answers, but its kubelet does not
//!
//! These are warnings:
//!
//! - no-ready-replica: the workload has one ready replica, or all are on the nodes of one
//!   turn and no other node has the labels, taints and volumes for them
//! - shared-turn: all are on the nodes of one turn, but may move. Free CPU and memory are
//!   not compared
//! - empty-dir: its files are lost. With `delete_emptydir_data: false` it refuses the roll
//! - slow-termination: a grace period or a finalizer may outlast `--drain-timeout`
//!
//! A drain leaves each workload half of its ready replicas until the replacements are
//! ready, unless these find no node. Every turn, also without `--drain`, ends when the
//! workloads that had a ready pod on the node have as many ready replicas as before, or
//! as they want now. Otherwise the roll stops with the error `stalled`, which `status`
//! shows too. The next run waits again, until `abort`.
//!
//! Jobs are not waited for. A workload that had a failing replica before is waited for
//! until `--drain-timeout`, and then left with a warning.
//!
//! The document's `maintenance` sets the defaults of the options, further drain settings
//! and a check of your own, and `defaults.commands` that of `--commands`; see
//! bareplane-platform(5). By default, pods have ten minutes to become ready.
//!
//! # Steps
//!
//! Each prints a step record with `host` when it ends. Those that do not apply to a host
//! are left out.
//!
//! - guard: refuses if an etcd member is down (`quorum`); if no other API server is
//!   ready, a backend of haproxy would have no server, or no other balancer can hold
//!   the address (`guard`); or if another roll is unfinished (`unfinished`). It runs for
//!   all hosts before the first change, and again for each
//! - balancer-drain: every haproxy stops sending the host new sessions, in each backend
//!   that has it. Sessions of applications get `--grace-period` to end
//! - cordon, drain: with `--drain`. Pods are evicted; those of daemon sets and static
//!   pods stay. If a `PodDisruptionBudget` still forbids it after `--drain-timeout`, it
//!   is named, and the host is put back (`budget`)
//! - api-server: ends the API server gracefully, so that clients with open connections
//!   move to the others. The kubelet starts it again
//! - etcd-leader: moves the leadership to another member. The API servers' requests to
//!   etcd are delayed meanwhile, since etcd would drop them
//! - hand-over: stops keepalived. The holder first holds back new connections, and
//!   closes the others between two requests. A balancer that has further roles does this
//!   only for a reboot, or with `--hand-over`
//! - run: the step, with its records passed on
//! - reboot: waits for a new boot ID
//! - ready: waits for the etcd member, `/readyz`, and a new report from the
//!   kubelet that the node is Ready
//! - daemon-sets: waits for the node's pods of daemon sets, such as the network's
//! - uncordon, balancer-ready, take-back: put the host back. A listener uses it as soon as
//!   its health check passes. With `preempt`, the address returns as gently as it left
//! - workloads: waits for the replacements, and for the pods that stayed
//! - between-nodes: repeats `maintenance.check` until it passes (`check-failed`). It runs on
//!   your machine, in the document's directory, with the host's name in `BAREPLANE_HOST`
//! - check: with `--recheck`, fails if the host is still due (`still-due`)
//!
//! # Spreading
//!
//! Kubernetes moves no pod back to a node that returns. With `cluster.failover: fast`, a timer on each control plane
//! runs `spread` every minute, as root. It evicts one pod of a Deployment, within its disruption budget, if all this
//! holds:
//!
//! - its two or more pods are ready and on one node
//! - they have `topologySpreadConstraints` or a `podAntiAffinity`
//! - since the newest was created, and between 30 seconds and six hours ago, another node that they may use has become
//!   ready, or a roll has ended
//! - they have no `emptyDir` and no claim. The annotation `cluster-autoscaler.kubernetes.io/safe-to-evict` overrides
//!   this, as `"true"` or `"false"`
//! - no flow is running, and no roll is unfinished
//!
//! # Interruptions
//!
//! You can end a roll at any time. A step that is running on a host goes on, and the next
//! run waits for it. That run then finishes this host first (step `resume`), even if its
//! etcd member is down. It may run the step again, so the step must be safe to repeat.
//!
//! After a failed step the host stays out of service. Correct the cause and run again, or
//! put the host back with `abort`.
//!
//! A roll is known by `--name`. While one is unfinished, another is refused, unless its
//! check finds nothing to do. For `guard`, `status` and `abort`, the name `upgrade` also
//! matches `upgrade/workers` and `upgrade-workers`.
//!
//! The lock is free as soon as its holder's process ends, or a minute after its machine
//! has stopped answering.
//!
//! # Files
//!
//! On control planes, etcd hosts and balancers, of which a majority must answer:
//!
//! - `/var/lib/bareplane/node-roll/journal.json`
//! - `/run/bareplane/node-roll.lock`
//!
//! Control planes use `/etc/kubernetes/admin.conf` and the certificates in
//! `/etc/kubernetes/pki`.
//!
//! # Exit status
//!
//! 0 done, or nothing to do; 1 hosts are due (`plan`), a roll is unfinished (`status`), the
//! guard or a budget refused, or the step or `maintenance.check` failed; 2 invalid arguments, document or login, or
//! the step's status 2; 3 a host does not answer, another run holds the lock, a time limit
//! is reached, or the step's status 3: try again.
//!
//! # Notes
//!
//! A cluster cannot do without its only control plane, one of two etcd members, its only
//! balancer, or a listener's last server. `--allow-downtime` accepts that. It never
//! accepts an etcd member that is down.
//!
//! A node that you had cordoned stays cordoned. A server that you had drained in haproxy
//! stays drained, also if the roll restarts that haproxy.
//!
//! An evicted pod gets requests until kube-proxy has removed it on all nodes. A server that
//! exits at once needs a `preStop` hook that sleeps for some seconds.
//!
//! A worker that does not answer is skipped, and the roll ends with status 3. A node that
//! was not Ready before is not waited for. Neither counts towards `--max-unavailable`.
//!
//! Watches end when their API server or balancer has its turn; clients start them again.
//! A request fails if it takes longer than `--grace-period` on that API server, or than
//! two seconds on that balancer, or if a client sends it just as its kept connection is
//! closed. Delaying traffic needs nft(8) on control planes and balancers; without it, the
//! roll warns and goes on.

// `Roll` checks and orders the hosts, and gives each a `Turn`. `guard` judges a view of the `Cluster`, whose
// requests (`protocol`) go through `session` to the `agent` on each host. `replicas` keeps lock and `journal`.
// `forecast` judges the pods before the first turn, and `workload` during each.
mod agent;
mod cluster;
mod failure;
mod forecast;
mod guard;
mod journal;
mod operation;
mod program;
mod protocol;
mod replicas;
mod report;
mod roll;
mod session;
mod spread;
#[cfg(test)]
mod tests;
mod turn;
mod workload;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Error, Input, Out};
use platform::{Platform, Risk, Selector};
use ssh::CountOrPercent;

use crate::cluster::{Cluster, Transport};
use crate::failure::Failure;
use crate::operation::{DrainPolicy, Operation, Reboot, Timeouts};
use crate::program::Programs;
use crate::report::{Reporter, Sink};
use crate::roll::Roll;
use crate::session::Sessions;

/// Size limit for `--stdin`.
const MAX_INPUT_BYTES: u64 = 16 << 20;
const READY_TIMEOUT: Duration = Duration::from_mins(15);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the hosts that are due, in their order
    Plan(RollArgs),
    /// Run the roll, or continue it
    Apply(RollArgs),
    /// Tell whether a roll could start
    Guard(RollArgs),
    /// Print the state of the last roll
    Status(RollArgs),
    /// Put the hosts of an unfinished roll back, and forget it
    Abort(RollArgs),
    /// Move pods back to the nodes that have returned; for a timer on a control plane
    Spread,
    /// Answer the requests of a roll on this host; started through ssh
    #[command(hide = true)]
    Agent {
        /// The host's root directory
        #[arg(long, value_name = "DIR", default_value = "/")]
        root: PathBuf,
    },
}

#[derive(Group)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
struct RollArgs {
    /// Only the hosts that match, such as role=worker; see inventory(1)
    #[arg(long, value_name = "EXPR")]
    select: Option<Selector>,
    /// The roll's name in the journal [default: the step's program, or reboot]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A shell command line that exits with 0 if the host needs nothing, and with 1 if it is due
    #[arg(long, value_name = "COMMAND")]
    check: Option<String>,
    /// Run the check again when a host is back, and stop if it is still due
    #[arg(long, requires = "check")]
    recheck: bool,
    /// Give this text file to the step and the checks as standard input
    #[arg(long, value_name = "FILE")]
    stdin: Option<Input>,
    /// Cordon each node and evict its pods
    #[arg(long)]
    drain: bool,
    /// Also evict pods that nothing recreates, and start despite strict budgets; with abort, leave a host as it is after --ready-timeout
    #[arg(long)]
    force: bool,
    /// Reboot each host after the step
    #[arg(long)]
    reboot: bool,
    /// Reboot a host if this shell command line exits with 1 after the step
    #[arg(long, value_name = "COMMAND", conflicts_with = "reboot")]
    reboot_check: Option<String>,
    /// Move the virtual address also from balancers that have further roles
    #[arg(long)]
    hand_over: bool,
    /// Work on N workers at once, or on N% of the selected ones; at most on 100 [default: 1]
    #[arg(long, value_name = "N|N%")]
    max_unavailable: Option<CountOrPercent>,
    /// Go on if the cluster has no second control plane, balancer or server of a listener
    #[arg(long)]
    allow_downtime: bool,
    /// Time for requests and sessions to end before they are cut
    #[arg(long, value_name = "TIME", default_value = "10s")]
    grace_period: cli::Duration,
    /// Time limit for evicting a node's pods [default: 5m]
    #[arg(long, value_name = "TIME")]
    drain_timeout: Option<cli::Duration>,
    /// Time limit for the step or a check on one host
    #[arg(long, value_name = "TIME", default_value = "30m")]
    host_timeout: cli::Duration,
    /// Time limit for a host to boot, and to become ready; if given, also for the pods [default: 15m]
    #[arg(long, value_name = "TIME")]
    ready_timeout: Option<cli::Duration>,
    /// Read the document's text from this copy; its paths stay relative to the original
    #[arg(long, value_name = "COPY")]
    snapshot: Option<Input>,
    /// The step's words for the journal, if the real ones differ in each run; may be repeated
    #[arg(long, value_name = "WORD")]
    journal_step: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
    /// The step: a program and its arguments
    #[arg(last = true, value_name = "STEP")]
    step: Vec<String>,
}

#[derive(Group)]
struct ConnectionArgs {
    /// Connect by host name, with this ssh configuration
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// The ssh program to run
    #[arg(long, value_name = "PROGRAM", default_value = "ssh")]
    ssh: OsString,
    /// Time limit for connecting
    #[arg(long, value_name = "TIME", default_value = "10s")]
    connect_timeout: cli::Duration,
    /// Accept keys of new hosts; changed keys are still refused
    #[arg(long)]
    accept_new: bool,
    /// Run as root, with `sudo -n`
    #[arg(long = "become")]
    become_root: bool,
    /// The directory of node-roll on the hosts; the step's program is looked for there first
    /// [default: /usr/local/bin]
    #[arg(long, value_name = "DIR")]
    commands: Option<String>,
}

impl ConnectionArgs {
    fn commands_dir<'a>(&'a self, platform: &'a Platform) -> &'a str {
        self.commands.as_deref().or(platform.defaults.commands.as_deref()).unwrap_or("/usr/local/bin")
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let options = match &args.command {
        Command::Agent { root } => return agent::serve(root, out),
        Command::Spread => return spread::run(out),
        Command::Plan(options) | Command::Apply(options) => options.with_work()?,
        Command::Guard(options) | Command::Status(options) | Command::Abort(options) => options,
    };
    let input = options.snapshot.as_ref().unwrap_or(&options.file);
    let (mut platform, text) =
        input.parse_document(|text| platform::parse(text).map(|platform| (platform, text.to_owned())))?;
    if let Input::File(path) = &options.file {
        platform.resolve_paths(path.parent().unwrap_or(path));
    }

    let entries: Vec<_> = platform.host_entries().collect();
    for term in options.select.iter().flat_map(|selector| selector.unmatched_terms(&entries)) {
        if term.risk >= Risk::SimilarHost && matches!(args.command, Command::Plan(_) | Command::Apply(_)) {
            return Err(cli::Error::invalid("reading --select", term.message).hint(term.hint));
        }
        cli::warn_with_hint(term.message, term.hint);
    }

    let sessions = Sessions::new(&options.connection, options.connection.commands_dir(&platform), &entries);
    execute(&args.command, options, &platform, &text, &sessions, &Mutex::new(out))
        .or_else(Failure::into_answer)
}

fn execute(
    command: &Command,
    options: &RollArgs,
    platform: &Platform,
    text: &str,
    transport: &dyn Transport,
    sink: &dyn Sink,
) -> failure::Result<Answer> {
    let operation = options.operation(platform, text)?;
    let entries: Vec<_> = platform.host_entries().collect();
    let is_selected = |entry| options.select.as_ref().is_none_or(|selector| selector.matches(entry));
    let hosts = platform.hosts.iter().zip(&entries);
    let selected: Vec<_> = hosts.filter(|(_, entry)| is_selected(*entry)).map(|(host, _)| host).collect();
    if selected.is_empty() {
        cli::warn("no host matches --select");
    }

    let cluster = Cluster::new(platform, transport);
    let programs = Programs::new(&cluster, &operation, &entries);
    for host in &selected {
        programs.check_placeholders(&host.name)?;
    }

    let reporter = Reporter::new(sink);
    let holder = holder_name();
    let roll = Roll {
        cluster: &cluster,
        operation: &operation,
        programs,
        reporter: &reporter,
        selected,
        holder: &holder,
        eviction_lock: Mutex::default(),
    };

    let name = options.name.as_deref();
    match command {
        Command::Apply(_) => roll.apply(),
        Command::Guard(_) => roll.guard(name),
        Command::Status(_) => roll.status(name),
        Command::Abort(_) => roll.abort(name, options.force),
        Command::Plan(_) | Command::Spread | Command::Agent { .. } => roll.plan(),
    }
}

/// Returns the name by which another operator can find this process.
fn holder_name() -> String {
    let user = nix::unistd::User::from_uid(nix::unistd::getuid()).ok().flatten();
    let host = nix::unistd::gethostname().unwrap_or_default();
    format!("{}@{}, pid {}", user.map_or_default(|user| user.name), host.display(), std::process::id())
}

impl RollArgs {
    /// Rejects a roll that would do nothing to its hosts.
    fn with_work(&self) -> cli::Result<&Self> {
        if self.step.is_empty() && !self.reboot && self.reboot_check.is_none() {
            return Err(Error::invalid("reading arguments", "no step given")
                .hint("put a command after `--`, or use --reboot"));
        }
        Ok(self)
    }

    fn document_dir(&self) -> &Path {
        let dir = if let Input::File(path) = &self.file { path.parent() } else { None };
        dir.filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Combines the options with the document's `maintenance`. Options win.
    fn operation(&self, platform: &Platform, text: &str) -> cli::Result<Operation> {
        let settings = &platform.maintenance;
        let drain = &platform.maintenance.drain;
        let documented = settings.max_unavailable.as_deref().unwrap_or("1").parse::<CountOrPercent>();
        let max_unavailable = self.max_unavailable.map_or(documented, Ok);
        let max_unavailable =
            max_unavailable.map_err(|reason| Error::invalid("reading max_unavailable", reason))?;
        let timeout = |option: Option<cli::Duration>, seconds: u32| {
            option.map_or(Duration::from_secs(seconds.into()), |timeout| *timeout)
        };

        if matches!(max_unavailable, CountOrPercent::Count(0) | CountOrPercent::Percent(0)) {
            return Err(Error::invalid("reading arguments", "--max-unavailable must be more than 0"));
        }

        let stdin = self
            .stdin
            .as_ref()
            .map(|input| input.read_text(MAX_INPUT_BYTES))
            .transpose()?
            .unwrap_or_default();

        let program = self.step.first().and_then(|program| program.rsplit('/').next());
        // A roll that continues with other drain settings does not repeat its hosts.
        let mut document = platform::without_implied(platform, text);
        if let Some(keys) = document.as_object_mut() {
            keys.retain(|key, _| key != "maintenance");
        }

        let inputs = serde_json::json!([
            if self.journal_step.is_empty() { &self.step } else { &self.journal_step },
            stdin,
            self.reboot,
            self.reboot_check,
            (!self.step.is_empty()).then_some(document)
        ]);
        Ok(Operation {
            name: self.name.as_deref().or(program).unwrap_or("reboot").to_owned(),
            fingerprint: files::sha256_hex(inputs.to_string().as_bytes()),
            step: self.step.clone(),
            check: self.check.clone(),
            repeats_check: self.recheck,
            stdin,
            commands_dir: self.connection.commands_dir(platform).to_owned(),
            document_dir: self.document_dir().to_owned(),
            drain: if self.drain {
                Some(DrainPolicy {
                    force: self.force || drain.force,
                    keeps_empty_dirs: !drain.delete_emptydir_data,
                    pod_selector: drain.pod_selector.clone(),
                    grace_period_secs: drain.grace_period_s,
                    timeout: timeout(self.drain_timeout, drain.timeout_s),
                })
            } else {
                None
            },
            reboot: match &self.reboot_check {
                Some(line) => Reboot::If(line.clone()),
                None if self.reboot => Reboot::Always,
                None => Reboot::Never,
            },
            always_hands_over: self.hand_over,
            allows_downtime: self.allow_downtime || settings.allow_downtime,
            max_unavailable,
            timeouts: Timeouts {
                step: *self.host_timeout,
                drain: timeout(self.drain_timeout, drain.timeout_s),
                ready: self.ready_timeout.map_or(READY_TIMEOUT, |timeout| *timeout),
                replacement: match drain.replacement_timeout_s {
                    0 => Duration::ZERO,
                    seconds => timeout(self.ready_timeout, seconds),
                },
                grace_period: *self.grace_period,
            },
        })
    }
}
