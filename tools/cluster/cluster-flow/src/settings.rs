//! The parts `reconfigure` and `runtime`: which joined nodes get new settings in a roll.

use std::collections::BTreeSet;

use records::{Action, Change, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::reply::{HostFinding, Hosted, Reply};
use crate::run::{Outcome, Run, change};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SettingsPlan {
    is_planned: bool,
    pub(crate) is_due: bool,
    pub(crate) has_new_keys: bool,
    changes: Vec<Hosted<Change>>,
    findings: Vec<HostFinding>,
    pub(crate) key_round: KeyRound,
}

/// The next step of a rotation of the encryption keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyRound {
    #[default]
    Done,
    Roll,
    /// The Secrets are rewritten, and then the old key is removed.
    Prune,
}

impl Run {
    /// Chooses the control planes, and the workers for which the comparison has found something. The files of
    /// a node in mid-upgrade say nothing about its settings.
    pub(crate) fn choose_reconfigured(&mut self) {
        let differing: BTreeSet<_> = self.differences.iter().map(Hosted::host).collect();
        let names = self.names_where(&[Group::Joined, Group::Selected], |host| {
            (self.is_in(host, Group::Planes) || differing.contains(host.name()))
                && !self.is_in(host, Group::Resumed)
        });
        self.set_group(Group::Reconfigured, names);
        self.settings.is_planned = true;
    }

    /// Adds a plan of kubeadm-reconfigure. Keys take several rolls, so a node alone reports them as a finding.
    pub(crate) fn note_settings(&mut self, reply: &Reply) -> Outcome {
        self.settings.changes.extend(reply.changes()?);
        for finding in reply.findings()? {
            if finding.check == "encryption" && finding.severity != Severity::Critical {
                let [current, want] =
                    [&finding.current, &finding.want].map(|text| text.as_deref().unwrap_or("none"));
                let diff = Some(format!("-providers: {current}\n+providers: {want}\n"));
                let inner = Change {
                    diff,
                    path: finding.file.clone(),
                    ..change(&finding.target, "", Action::Update)
                };
                self.settings.changes.push(Hosted { host: finding.host, inner });
                self.settings.has_new_keys = true;
            } else if finding.check != "kubernetes-version" {
                self.settings.findings.push(finding);
            }
        }
        Ok(())
    }

    /// Notes the nodes' own plans, whose changes need a turn in the roll.
    pub(crate) fn note_node_settings(&mut self, reply: &Reply) -> Outcome {
        self.note_settings(reply)?;
        let changed: BTreeSet<_> = self.settings.changes.iter().map(Hosted::host).collect();
        let names = self.names_where(&[Group::Joined, Group::Selected], |host| {
            changed.contains(host.name()) || (self.settings.has_new_keys && self.is_in(host, Group::Planes))
        });
        self.set_group(Group::Changing, names);
        Ok(())
    }

    /// Replaces the comparison's findings with the plan that resolves them.
    pub(crate) fn judge_settings(&mut self) {
        let mut findings = std::mem::take(&mut self.settings.findings);
        self.settings.is_due = !self.settings.changes.is_empty() || self.is_unfinished("reconfigure");
        if self.settings.changes.is_empty() {
            // The comparison has reported the rest.
            findings.retain(|finding| {
                finding.severity == Severity::Critical || finding.current.as_deref() == Some("stalled")
            });
            self.differences.extend(findings);
            return;
        }
        let has_seed = self.has(&[Group::Seed, Group::Reconfigured]);
        let mut differences = std::mem::take(&mut self.differences);
        differences.retain(|finding| {
            let is_shared = ["kube-proxy", "kubeadm-config"].contains(&finding.check.as_str());
            let is_resolved = ["kubeadm-init", "kubeadm-join"].contains(&finding.tool.as_str())
                && finding.status != Status::Unknown
                && self.is_listed(Group::Reconfigured, finding.host())
                && (has_seed || !is_shared);
            !is_resolved
        });
        // A plan names what would remain; an apply compares again at its end.
        differences.extend(
            findings.into_iter().filter(|finding| self.is_plan() || finding.severity == Severity::Critical),
        );
        self.differences = differences;
        if self.settings.has_new_keys && !self.is_forbidden() {
            let omitted = self.names_where(&[Group::Documented, Group::Planes], |host| {
                !self.is_in(host, Group::Selected) || !self.is_available(host)
            });
            for name in omitted {
                let why = "the encryption keys change on all control planes together";
                self.forbid(self.mismatch(
                    &name,
                    "encryption",
                    [Some("not selected"), None],
                    why,
                    "add it to --select",
                ));
            }
        }
    }

    /// Nodes in mid-upgrade were not planned, so an apply rolls them in any case.
    pub(crate) fn is_reconfiguration_due(&self) -> bool {
        self.settings.is_due || (self.settings.is_planned && !self.is_plan() && self.has(&[Group::Resumed]))
    }

    /// Prints the plan, or adds the nodes whose upgrade this run has finished.
    pub(crate) fn begin_reconfiguration(&mut self) {
        if !self.is_plan() {
            let resumed = self.names_where(&[Group::Resumed], |_| true);
            self.groups.entry(Group::Reconfigured).or_default().extend(resumed);
            return;
        }
        if self.settings.changes.is_empty() {
            self.say("the last change of settings was interrupted; its node may still be out of service");
        }
        self.print_all(&self.settings.changes.clone());
        self.has_differences = true;
    }

    /// Judges `kubeadm-reconfigure next-keys`.
    pub(crate) fn judge_keys(&mut self, reply: &Reply) -> Outcome {
        self.settings.key_round = match reply.status {
            0 => KeyRound::Done,
            _ if reply.findings()?.iter().any(|finding| finding.check == "remove-key") => KeyRound::Prune,
            _ => KeyRound::Roll,
        };
        Ok(())
    }

    /// Judges runtime-config's plan for joined nodes. One with a failure that no apply fixes is not restarted.
    pub(crate) fn judge_runtime(&mut self, reply: &Reply) -> Outcome {
        let (changes, mut findings) = (reply.changes()?, reply.findings()?);
        let outdated: Vec<_> = findings.extract_if(.., |finding| finding.check == "restart").collect();
        let due: BTreeSet<_> =
            changes.iter().map(Hosted::host).chain(outdated.iter().map(Hosted::host)).collect();
        let blocked: BTreeSet<_> =
            findings.iter().filter(|finding| finding.is_failing()).map(Hosted::host).collect();
        self.has_differences |= !blocked.is_empty();
        self.print_all(&findings);
        if self.is_plan() {
            self.has_differences |= !due.is_empty() || self.is_unfinished("runtime");
            self.print_all(&changes);
            self.print_all(&outdated);
            return Ok(());
        }
        for name in due.intersection(&blocked) {
            self.say(format!("{name}: containerd keeps its settings until its findings are resolved"));
        }
        let names = self.names_where(&[Group::Joined, Group::Selected], |host| {
            (due.contains(host.name()) || self.is_unfinished("runtime")) && !blocked.contains(host.name())
        });
        self.set_group(Group::Restarting, names);
        Ok(())
    }
}
