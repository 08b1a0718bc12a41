//! Renews a cluster's certificates, and restarts what uses them, node by node.
//!
//! # Renewal
//!
//! node-roll(1) takes each control plane out of the balancers; kubeadm-renew(1)
//! renews, restarts and verifies. That includes the kubelets' certificates, and
//! pods that were not restarted after a renewal by hand. No pod is evicted. The run
//! is refused while an etcd member is down. If it is interrupted, run it again. If
//! --select leaves a dead control plane out, the others are renewed in turn, and
//! etcd is not restarted.
//!
//! With --within, nothing changes until something is due, which suits cron:
//!
//! ```text
//! cluster-renew --within 30d platform.yaml
//! ```
//!
//! Expired certificates are renewed first, on all nodes at once, since the cluster
//! may be down. A kubelet that missed its rotation gets a new certificate from a
//! control plane. At the end cert-expiry(1) checks every node, and names what
//! cannot be renewed here, such as a CA. Copies of admin.conf keep the old
//! certificate: get a new one with cluster-kubeconfig(1).
//!
//! --rotate-ca drains each node once, and restarts each API server three times.
//! Afterwards the API, etcd and the kubelets refuse all earlier certificates and
//! tokens. Read "Rotate the CA" in docs/cluster-operations.md first.
//!
//! # Output
//!
//! Prints a record for each step, renewed file and restart.
//!
//! # Exit status
//!
//! 0 renewed and checked, or nothing is due; 1 a plan has something due, a finding
//! remains, or the run was refused; 2 the document or an option is invalid; 3 a
//! host is unreachable, or a step failed: run it again.

// Expired certificates are repaired at once, and the others renewed in a roll. With a control plane down, the roll's
// guard would refuse, so the nodes are renewed in turn without it, and etcd is not restarted.

use records::{Severity, Status};

use crate::flows::traffic::Traffic;
use crate::hosts::{Host, Hosts};
use crate::manual::Manual;
use crate::options::{DrainArgs, flag, usage_error};
use crate::outcome::{Outcome, Verb};
use crate::part::{Part, Parts};
use crate::remote::{Arg, Remote};
use crate::reply::{HostFinding, Outline, Reply};
use crate::run::{Roll, Run};

const PARTS: &Parts<Renewal> = &[&Repair, &Renew, &Verify, &Traffic];

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("renew.rs"),
    plan: "prints what is due, and writes nothing outside the hosts' /run/bareplane",
    shared_options: &[
        ("select", "Only these nodes, as in inventory(1)"),
        ("max_unavailable", "The workers whose kubelets restart at once"),
        ("allow_downtime", "Also restart the only control plane"),
    ],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Renew only what expires within TIME [default: everything]
    #[arg(long, value_parser = parse_time, value_name = "TIME")]
    within: Option<String>,
    /// Replace all CAs and the service accounts' key instead; --force and --drain-timeout are for its drains
    #[arg(long, conflicts_with = "within")]
    rotate_ca: bool,
    #[command(flatten)]
    drain: DrainArgs,
}

fn parse_time(time: &str) -> Result<String, &'static str> {
    let time = time.replace(' ', "");
    time.parse::<cli::Duration>().map(|_| time.clone()).map_err(|_| "expected a time such as 30d")
}

struct Renewal {
    within: Option<String>,
    /// The plan for the certificates that have expired.
    expired: Reply,
    /// Whether a control plane is down.
    is_degraded: bool,
}

pub(super) fn run(run: &mut Run, Args { within, rotate_ca, drain }: Args) -> Outcome {
    if rotate_ca {
        run.roll_options.extend(drain.to_words());
        return super::rotation::run(run);
    } else if !drain.to_words().is_empty() {
        return Err(usage_error(&run.flow, "only --rotate-ca drains nodes").into());
    }

    run.give_notice("renew all certificates, and restart the control planes and kubelets of")?;
    run.announce_preflight("check", PARTS);
    log_in(run)?;
    if run.any_host(Host::has_unfinished_rotation) {
        return run.refuse(1, "a rotation of the CA is unfinished; run this with --rotate-ca");
    }

    let planes = run.hosts().control_planes();
    let is_degraded = planes.len() < run.inventory.control_planes().len();
    if is_degraded && planes.joined().len() < 2 && !run.options.allow_downtime && !run.is_plan() {
        return run.refuse(1, "no other API server would serve meanwhile; add --allow-downtime");
    }

    let expired = run.query(&run.selected().joined(), &repair_command(Verb::Plan))?;
    run.run_parts(&mut Renewal { within, expired, is_degraded }, PARTS)
}

pub(super) fn log_in(run: &mut Run) -> Outcome {
    run.log_in_and_lock()?;
    run.report_missing()?;
    if !run.is_running() {
        return run.refuse(1, "no control plane has joined a cluster");
    }
    run.check_authorities(&run.hosts().filter(Host::takes_part))
}

/// Returns a local file with a new client certificate for a host's kubelet.
pub(super) fn issue_credentials(run: &mut Run, host: &str, node: &str) -> Outcome<String> {
    let issue = Remote::command("kubeadm-renew", "issue")
        .args(["--for", host])
        .arg(Arg::literal(&format!("--node-name={node}")));
    let credentials = run.output(&run.seed(), &issue.for_host())?;
    Ok(run.work.write("kubelet.pem", credentials)?)
}

fn repair_command(verb: Verb) -> Remote {
    Remote::command("kubeadm-renew", verb).arg("--only-expired").for_host()
}

impl Renewal {
    fn command(&self, verb: Verb) -> Remote {
        Remote::command("kubeadm-renew", verb)
            .args(self.within.iter().flat_map(|time| ["--within", time]))
            .args(flag("keep-etcd", self.is_degraded))
            .for_host()
    }

    fn roll(&self, run: &mut Run, hosts: &Hosts, verb: Verb) -> Outcome {
        if self.is_degraded {
            let in_turn: &[_] = if verb == Verb::Apply { &["--serial", "1", "--max-fail", "0"] } else { &[] };
            let command = self.command(verb).timeout("20m").fan_options(in_turn);
            run.step(&hosts.control_planes(), &command)?;
            return run.step(&hosts.workers(), &command);
        }

        let mut roll = Roll::new("renew", self.command(Verb::Apply));
        if self.within.is_some() {
            roll = roll.options(&["--check", &run.check_line(&self.command(Verb::Plan))]);
        }
        run.roll(verb, hosts, &roll)
    }

    fn expired_hosts(&self, run: &Run) -> Hosts {
        let names: Vec<_> =
            self.expired.without("ssh-result").iter().filter_map(|line| Outline::parse(line).host).collect();
        run.hosts().named(names.iter().map(String::as_str))
    }
}

struct Repair;

/// A kubelet that cannot renew its own certificate.
struct LockedOut {
    host: String,
    node: String,
}

impl Part<Renewal> for Repair {
    type Checked = Vec<LockedOut>;

    fn name(&self) -> &'static str {
        "repair"
    }

    /// The plan of the renewal includes the repairs.
    fn is_needed(&self, run: &Run) -> bool {
        !run.is_plan()
    }

    fn hosts(&self, run: &Run, renewal: &Renewal) -> Hosts {
        renewal.expired_hosts(run)
    }

    fn preflight(&self, _: &mut Run, renewal: &mut Renewal, _: &Hosts) -> Outcome<Vec<LockedOut>> {
        let findings =
            renewal.expired.findings()?.into_iter().filter(|finding| finding.check == "kubelet-locked-out");
        Ok(findings
            .map(|finding| LockedOut { host: finding.host().to_owned(), node: finding.inner.target })
            .collect())
    }

    fn plan(&self, _: &mut Run, _: &mut Renewal, _: &Hosts, _: Vec<LockedOut>) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut Renewal, hosts: &Hosts, locked_out: Vec<LockedOut>) -> Outcome {
        // etcd needs its quorum to become ready, so the control planes are repaired together.
        let others = hosts.without(&hosts.named(locked_out.iter().map(|kubelet| kubelet.host.as_str())));
        run.step(&others, &repair_command(Verb::Apply))?;
        for LockedOut { host, node } in &locked_out {
            let credentials = issue_credentials(run, host, node)?;
            let command = repair_command(Verb::Apply).args(["--kubelet-credentials", "-"]);
            run.step(&hosts.named([host.as_str()]), &command.stdin(credentials))?;
        }
        Ok(())
    }
}

struct Renew;

impl Part<Renewal> for Renew {
    /// The records of the nodes' plans.
    type Checked = Vec<String>;

    fn name(&self) -> &'static str {
        "renew"
    }

    fn hosts(&self, run: &Run, _: &Renewal) -> Hosts {
        run.selected().joined()
    }

    fn preflight(&self, run: &mut Run, renewal: &mut Renewal, hosts: &Hosts) -> Outcome<Vec<String>> {
        let reply = run.query(hosts, &renewal.command(Verb::Plan))?;
        let findings = reply.findings()?.into_iter();
        run.findings.differences.extend(findings.filter(|finding| finding.severity == Severity::Critical));
        Ok(reply.without("ssh-result"))
    }

    fn plan(&self, run: &mut Run, renewal: &mut Renewal, hosts: &Hosts, records: Vec<String>) -> Outcome {
        let may_be_down = !renewal.expired_hosts(run).is_empty();
        // With `--within` or a control plane down, the plan of the roll prints the records itself. With expired
        // certificates the cluster may be down, so no roll is planned.
        let roll_prints_records = renewal.within.is_some() || renewal.is_degraded;
        if !roll_prints_records || may_be_down {
            run.report.lines(records);
            run.findings.is_unresolved = true;
        }
        if may_be_down { Ok(()) } else { renewal.roll(run, hosts, Verb::Plan) }
    }

    fn apply(&self, run: &mut Run, renewal: &mut Renewal, hosts: &Hosts, _: Vec<String>) -> Outcome {
        renewal.roll(run, hosts, Verb::Apply)
    }
}

struct Verify;

impl Part<Renewal> for Verify {
    type Checked = ();

    fn name(&self) -> &'static str {
        "verify"
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.is_plan()
    }

    fn hosts(&self, run: &Run, _: &Renewal) -> Hosts {
        run.selected().joined()
    }

    fn preflight(&self, run: &mut Run, _: &mut Renewal, _: &Hosts) -> Outcome {
        if run.options.commands.is_none() {
            run.require_programs(&["cert-expiry"])?;
        }
        Ok(())
    }

    fn plan(&self, _: &mut Run, _: &mut Renewal, _: &Hosts, (): ()) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, renewal: &mut Renewal, hosts: &Hosts, (): ()) -> Outcome {
        let limits = ["--warn", renewal.within.as_deref().unwrap_or("30d"), "--crit", "1s"];
        let scan = Remote::command("cert-expiry", "scan").args(limits).arg("--platform").arg(Arg::document());
        let reply = run.query(hosts, &scan)?;

        let (of_kept_etcd, findings): (Vec<_>, Vec<_>) = reply
            .findings()?
            .into_iter()
            .filter(needs_attention)
            .partition(|finding| renewal.is_degraded && is_of_etcd_without_restart(finding));
        if !of_kept_etcd.is_empty() {
            run.report.message("etcd is not restarted while a member is down; the next run with all control planes does that");
        }

        run.report_unresolved(&findings);
        Ok(())
    }
}

/// The kubelet rotates its client certificate in time, or else kubeadm-renew would have renewed it.
fn needs_attention(finding: &HostFinding) -> bool {
    let is_rotated =
        finding.target.ends_with("/kubelet-client-current.pem") || finding.target.ends_with("/kubelet.conf");
    match finding.status {
        Status::NotApplicable => false,
        Status::Warn => !is_rotated,
        _ => true,
    }
}

fn is_of_etcd_without_restart(finding: &HostFinding) -> bool {
    finding.check == "not-restarted" && finding.target.contains("/etcd/")
}
