//! Logs in to the hosts, reads their state, and takes the cluster's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cluster_records::SshError;
use records::Status;

use super::Run;
use crate::hosts::{Host, HostState, Hosts};
use crate::lock::LockRequest;
use crate::options::Options;
use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::reply::{HostFinding, HostResult, Outline, Reply};

impl Run {
    /// Returns the hosts with their states, their results, and ssh-fan's output.
    fn read_states(&mut self, hosts: &Hosts) -> Outcome<(Hosts, BTreeMap<String, HostResult>, Reply)> {
        let vips = self.platform().all_vips().map(|vip| vip.to_string());
        let command =
            Remote::host_script("state").arg("plan").args(vips).timeout("2m").fan_options(&["--retry", "1"]);
        let reply = self.fan_out(hosts, &command)?;
        let results: BTreeMap<_, _> =
            reply.results()?.into_iter().map(|result| (result.host.clone(), result)).collect();
        if results.len() < hosts.len() {
            self.report.messages(&reply.messages);
            // ssh-fan itself has failed. Status 0 or 1 would pass for a result, so these become 3.
            let status = if reply.status < 2 { 3 } else { reply.status };
            return self.stop_with(&Reply { status, ..reply });
        }

        let mut hosts = hosts.clone();
        for host in hosts.iter_mut() {
            host.state = results.get(host.name()).and_then(HostState::find);
        }
        Ok((hosts, results, reply))
    }

    /// Checks the machines of a flow that needs no other state. Returns the hosts that remain, with their states, and
    /// a finding for each of the others. A host that cannot be reached remains: the flow's first command says why.
    pub(crate) fn survey_machines(&mut self, hosts: &Hosts) -> Outcome<(Hosts, Vec<HostFinding>)> {
        let (hosts, results, _) = self.read_states(hosts)?;
        let mut findings = self.find_wrong_machines(&hosts);
        for host in hosts.iter().filter(|host| host.state.is_none()) {
            let result = &results[host.name()];
            let is_refused = matches!(result.error, Some(SshError::HostKey | SshError::Auth));
            let may_have_answered =
                !is_down(result) || matches!(result.error, Some(SshError::Timeout | SshError::Output));
            if !is_refused && may_have_answered {
                let mut finding = self.login_finding(host, result);
                finding.status = Status::Unknown;
                finding.why = format!("its machine is not checked: {}", finding.why);
                findings.push(finding);
            }
        }

        Ok((hosts.without(&hosts.named(findings.iter().map(HostFinding::host))), findings))
    }

    /// Reads each host's state, and refuses the run if a machine is not that of its entry. A selected host without a
    /// login is a missing prerequisite, but a worker that is down is only left out.
    pub(crate) fn log_in(&mut self) -> Outcome {
        let (hosts, by_name, reply) = self.read_states(&self.hosts())?;
        let mut wrong = self.find_wrong_machines(&hosts);
        let hosts = hosts.without(&hosts.named(wrong.iter().map(HostFinding::host)));
        // A wrong machine is only a warning if the run neither changes nor needs its host.
        let unused = self.inventory.filter(|host| !host.takes_part());
        for finding in wrong.extract_if(.., |finding| unused.names().any(|name| name == finding.host())) {
            self.warn(
                finding.host(),
                &finding.check,
                &finding.why,
                finding.fix.as_deref().unwrap_or_default(),
            );
        }

        self.refuse_machines(&wrong)?;
        let mut states: BTreeMap<_, _> = hosts.iter().map(|host| (host.name(), host.state.clone())).collect();
        for host in self.inventory.iter_mut() {
            // A login without root's rights counts as a failed one.
            host.state = states.remove(host.name()).flatten().filter(|state| state.uid == 0);
        }

        self.has_logged_in = true;

        self.report_failed_logins(&by_name, &reply);
        Ok(())
    }

    /// Leaves out the selected workers that are down, and adds a finding for each other selected host without a login.
    fn report_failed_logins(&mut self, by_name: &BTreeMap<String, HostResult>, reply: &Reply) {
        let mut down = Vec::new();
        let mut failed = BTreeSet::new();
        for host in self.inventory.selected().filter(|host| host.state.is_none()).iter() {
            let Some(result) = by_name.get(host.name()) else { continue };
            if result.error.is_some() {
                failed.insert(&result.host);
            }
            if host.is_dispensable() && is_down(result) {
                down.push((result, 3));
            } else {
                self.findings.missing.push(self.login_finding(host, result));
            }
        }

        if !self.report.is_text() {
            let has_failed =
                |line: &&str| Outline::parse(line).host.is_some_and(|host| failed.contains(&host));
            self.report.lines(reply.text.lines().filter(has_failed));
        }

        self.leave_out(down);
    }

    /// Refuses the run unless all machines among these hosts are those of their entries. Returns them with their states.
    pub(crate) fn require_machines(&mut self, hosts: &Hosts) -> Outcome<Hosts> {
        let (hosts, findings) = self.survey_machines(hosts)?;
        self.refuse_machines(&findings)?;
        Ok(hosts)
    }

    /// Returns the selected control planes for a flow that needs any one of them, without those on another machine.
    pub(crate) fn usable_control_planes(&mut self) -> Outcome<Hosts> {
        let (planes, findings) = self.survey_machines(&self.selected().control_planes())?;
        if planes.is_empty() {
            self.refuse_machines(&findings)?;
        }
        self.report_unresolved(&findings);
        self.check_authorities(&planes)?;
        Ok(planes)
    }

    /// Logs in, and takes the lock for an apply. The state is then read again, since another run may just have ended.
    pub(crate) fn log_in_and_lock(&mut self) -> Outcome {
        self.log_in()?;
        self.lock()?;
        if self.has_lock { self.log_in() } else { Ok(()) }
    }

    /// Takes the cluster's lock, unless this is a plan. If no host is reachable, the flow's first command says why.
    pub(crate) fn lock(&mut self) -> Outcome {
        let hosts: Hosts = self.hosts().filter(|host| !host.is_dispensable());
        if self.is_plan() || hosts.is_empty() {
            return Ok(());
        }

        let control_path = &self.control_path();
        self.has_lock = self.system.lock(&LockRequest {
            flow: &self.flow,
            hosts: &hosts,
            options: &self.options,
            control_path,
        })?;

        if self.has_lock {
            self.host_dirs.mark_locked();
        } else if self.has_logged_in {
            return self
                .refuse(3, "no host can hold the cluster's lock; it needs flock(1) and a writable /run");
        }
        Ok(())
    }

    /// Whether each selected host has a login, or was left out.
    pub(crate) fn has_logins(&self) -> bool {
        let selected = self.inventory.selected();
        selected.iter().all(|host| host.state.is_some() || self.left_out.contains_key(host.name()))
    }

    fn login_finding(&self, host: &Host, result: &HostResult) -> HostFinding {
        let uses_sudo = self.options.become_root || host.entry.ssh.sudo;
        let login = login_command(host, &self.options);
        let changed_key_fix = format!(
            "check that `{login}` leads to this host; if it was reinstalled, remove its old key with `ssh-keygen -R`"
        );
        let new_key_fix = format!(
            "check that `{login}` leads to this host, not to its hypervisor or jump host; then accept its key there, \
             or with --accept-new"
        );
        let (check, why, fix) = match result.error {
            Some(SshError::HostKey)
                if result.reason.as_deref().is_some_and(ssh::classify::is_changed_key) =>
            {
                ("host-key", "the host's key has changed", changed_key_fix.as_str())
            }
            Some(SshError::HostKey) => ("host-key", "the host's key is not known", new_key_fix.as_str()),
            Some(SshError::Auth) => (
                "login",
                "the host refuses the login",
                "set defaults.ssh.user and defaults.ssh.key, or load the key into an agent",
            ),
            _ if is_down(result) => (
                "unreachable",
                "the host is unreachable, and is not only a worker",
                "bring it back, or leave it out with --select",
            ),
            // sudo refuses with status 1; the shell does not find it with 127.
            _ if uses_sudo && matches!(result.rc, Some(1 | 127)) => (
                "root",
                "sudo does not run bash as root",
                "install both, and set defaults.ssh.sudo_password or allow this user NOPASSWD; or log in as root",
            ),
            _ if HostState::find(result).is_some() => (
                "root",
                "the ssh user is not root",
                "set defaults.ssh.sudo or add --become, or log in as root",
            ),
            _ => (
                "login",
                "the host does not run a bash script",
                "install bash, and give the user a login shell",
            ),
        };

        let mut finding = self.finding(host.name(), check, why, fix);
        if !matches!(result.error, None | Some(SshError::HostKey | SshError::Auth)) {
            finding.current = Some(result.failure_reason());
        }
        finding
    }
}

/// Returns the command line by which a person reaches the machine that the flow reaches.
pub(crate) fn login_command(host: &Host, options: &Options) -> String {
    let args = ssh::client::destination_args(&host.entry, options.ssh_config.as_deref().map(Path::new));
    let words =
        args.iter().filter(|arg| *arg != "--").map(|arg| values::quoting::shell_word(&arg.to_string_lossy()));
    format!("ssh {}", words.collect::<Vec<_>>().join(" "))
}

/// Whether the host gave no answer: the command has no status, or 255, with which ssh reports its own failures.
fn is_down(result: &HostResult) -> bool {
    !matches!(result.error, None | Some(SshError::HostKey | SshError::Auth))
        && matches!(result.rc, None | Some(255))
}
