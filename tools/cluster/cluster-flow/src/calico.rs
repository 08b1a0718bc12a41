//! The pod network: whether a manifest is needed, and whether Calico may be changed.

use platform::Platform;
use records::{Change, Status};
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::parts::Part;
use crate::reply::{Hosted, Reply};
use crate::run::{Outcome, Run};

/// The columns of `kubectl get pods,daemonsets` that [`Workload::parse`] reads.
pub(crate) const COLUMNS: &str = "custom-columns=KIND:.kind,NAMESPACE:.metadata.namespace,NAME:.metadata.name,\
    ADDRESS:.status.hostIP,READY:.status.conditions[?(@.type==\"Ready\")].status,POD:.spec.containers[0].image,\
    SET:.spec.template.spec.containers[0].image";

#[derive(Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Calico {
    /// The document's version.
    pub(crate) version: Option<String>,
    /// The add-on that installs another network plugin.
    pub(crate) other_addon: Option<String>,
    has_other_cni: bool,
    /// The pods and daemon sets of calico-node; `None` if the API has not answered.
    workloads: Option<Vec<Workload>>,
    /// Whether the last look showed other workloads than the one before.
    pub(crate) has_advanced: bool,
    pub(crate) has_compared_pools: bool,
    /// The change of version that this run makes.
    pub(crate) changes: Vec<Hosted<Change>>,
    pub(crate) is_current: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Workload {
    is_daemon_set: bool,
    namespace: String,
    name: String,
    /// The address of a pod's node.
    address: String,
    is_ready: bool,
    image: String,
}

impl Workload {
    fn parse(line: &str) -> Option<Self> {
        let columns: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
        let [kind, namespace, name, address, ready, pod_image, set_image] = columns.try_into().ok()?;
        let is_daemon_set = kind == "DaemonSet";
        let image = if is_daemon_set { set_image } else { pod_image };
        Some(Self { is_daemon_set, namespace, name, address, is_ready: ready == "True", image })
    }
}

impl Calico {
    pub(crate) fn new(platform: &Platform) -> Self {
        let other = platform.cluster.other_cni.as_ref();
        Self {
            version: platform.cluster.cni.as_ref().map(|cni| cni.calico.clone()),
            other_addon: other.and_then(|other| other.addon.clone()),
            has_other_cni: other.is_some(),
            ..Self::default()
        }
    }

    /// Returns the namespace and name of each daemon set.
    pub(crate) fn daemon_sets(&self) -> impl Iterator<Item = [&str; 2]> {
        let sets = self.workloads.iter().flatten().filter(|workload| workload.is_daemon_set);
        sets.map(|set| [set.namespace.as_str(), set.name.as_str()])
    }
}

impl Run {
    /// Whether the document asks for Calico, and does not leave it to the user with the skipped check `calico`.
    fn manages_calico(&self) -> bool {
        self.calico.version.is_some()
            && !self.options.get("skip-checks").unwrap_or_default().split(',').any(|check| check == "calico")
    }

    pub(crate) fn compares_calico(&self) -> bool {
        let has_manifest = self.calico.version.is_some() && self.sources.calico.file().is_some();
        (self.is_selected(Part::Network) || self.is_selected(Part::Upgrade))
            && (has_manifest || (self.manages_calico() && self.is_running()))
    }

    /// Saves the workloads, and their images for calico-cidr.
    pub(crate) fn note_calico_workloads(&mut self, reply: &Reply) -> cli::Result<()> {
        let workloads = (reply.status == 0).then(|| reply.text.lines().filter_map(Workload::parse).collect());
        self.calico.has_advanced = workloads.is_some() && workloads != self.calico.workloads;
        self.calico.workloads = workloads;
        let images: String =
            self.calico.workloads.iter().flatten().map(|found| format!("{}\n", found.image)).collect();
        self.write("calico-images", images.as_bytes(), 0o600)
    }

    /// Asks for upstream's manifest if the cluster lacks Calico, or has an older one from such a manifest. The
    /// reply is that of `calico-cidr versions` without a manifest.
    pub(crate) fn demand_calico(&mut self, reply: &Reply) -> Outcome {
        let is_absent = !self.is_running() || self.calico.workloads.as_ref().is_some_and(Vec::is_empty);
        let is_outdated = reply.findings()?.iter().any(|finding| finding.check == "manifest")
            && self.calico.daemon_sets().eq([["kube-system", "calico-node"]]);
        let is_needed = (is_absent && self.is_selected(Part::Network))
            || (is_outdated && self.is_selected(Part::Upgrade));
        self.sources.calico.demand(is_needed && self.manages_calico());
        Ok(())
    }

    /// Judges `calico-cidr versions`. Without a manifest, an outdated Calico is reported but forbids nothing.
    pub(crate) fn judge_calico_versions(&mut self, reply: &Reply) -> Outcome {
        let mut findings = reply.findings()?;
        findings.retain(|finding| finding.status != Status::Pass);
        self.calico.changes = reply.changes()?;
        if self.sources.calico.file().is_none() {
            for mut finding in findings.extract_if(.., |finding| finding.check == "manifest") {
                finding.fix = Some("give its manifest with cluster.cni.manifest or --calico".into());
                self.differences.push(finding);
            }
            findings.retain(|finding| finding.status == Status::Warn);
        }
        // A warning that no run can resolve is printed only while a version changes.
        if self.is_running() && !self.has(&[Group::Upgrading]) && self.calico.changes.is_empty() {
            findings.retain(|finding| finding.status != Status::Warn);
        }
        self.sort_findings(findings);
        // The pod of a dead node is never replaced, and uses up the daemon set's maxUnavailable.
        let is_stuck = |address: Option<String>| {
            let mut pods = self.calico.workloads.iter().flatten();
            pods.any(|pod| !pod.is_ready && Some(&pod.address) == address.as_ref())
        };
        let dead = self.names_where(&[Group::Documented, Group::Nodes], |host| {
            let addresses = [host.entry.ip.map(|ip| ip.to_string()), host.entry.ip6.map(|ip| ip.to_string())];
            !self.calico.changes.is_empty() && host.state.is_none() && addresses.into_iter().any(is_stuck)
        });
        for name in dead {
            let why = "this node is down, so Calico's rollout would stall";
            self.add_missing(
                &name,
                "calico-rollout",
                why,
                "bring it back, or remove it with node-replace(1)",
            );
        }
        Ok(())
    }

    /// Calico keeps its pools. A manifest with another encapsulation would turn off the backend that they need.
    pub(crate) fn judge_pools(&mut self, reply: &Reply) -> Outcome {
        self.calico.has_compared_pools = true;
        for mut finding in reply.findings()?.into_iter().filter(|finding| finding.check == "no-effect") {
            finding.status = Status::Fail;
            finding.file = self.sources.calico.file().map(|path| path.display().to_string());
            self.forbid(finding);
        }
        Ok(())
    }

    /// Without a pod network no node becomes Ready.
    pub(crate) fn check_pod_network(&mut self) {
        if !self.is_selected(Part::Network)
            || self.sources.calico.file().is_some()
            || self.calico.other_addon.is_some()
        {
            return;
        }
        let version = self.calico.version.clone().filter(|_| self.manages_calico());
        match (version, self.is_running(), &self.calico.workloads) {
            (None, false, _) if self.calico.has_other_cni => {
                self.say("nodes become Ready only when you install your pod network");
            }
            (None, false, _) => {
                self.say("no --calico: nodes become Ready only when you install a pod network");
            }
            // Nothing was downloaded or asked.
            _ if self.local_status != 0 => {}
            (None, true, _) => {}
            (Some(_), true, None) => self.say("the API does not answer: Calico stays as it is"),
            (Some(_), true, Some(workloads)) if !workloads.is_empty() => {}
            (Some(version), ..) => {
                let why =
                    format!("the document asks for Calico {version}, but its manifest is not available");
                let fix = "download it, and give it with cluster.cni.manifest or --calico; if you install Calico \
                    yourself, add --skip-checks calico";
                let mut finding = self.finding(&self.cluster, "calico-manifest", why, fix);
                let version = version.trim_start_matches('v');
                finding.reference(format!(
                    "https://raw.githubusercontent.com/projectcalico/calico/v{version}/manifests/calico.yaml"
                ));
                self.missing.push(finding);
            }
        }
    }
}
