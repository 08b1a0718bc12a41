//! The preflight of cluster-up, and its final verification.

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use cli::{Context, Input};
use records::Status;
use serde::Deserialize;

use crate::hosts::{Group, Host};
use crate::options::check_writable;
use crate::parts::Part;
use crate::reply::{HostFinding, Reply};
use crate::run::{Outcome, Run, Stop};
use crate::sources::minor;

/// The time that new nodes get to pull the network plugin's images.
const NEW_NODE_TIMEOUT_S: u32 = 600;
/// The time that pods get to become ready again after their kubelet has restarted.
const ROLLED_NODE_TIMEOUT_S: u32 = 120;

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

/// The entries of a kubeconfig.
#[derive(Deserialize)]
struct Kubeconfig {
    clusters: Vec<Entry>,
    users: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    #[serde(default)]
    cluster: serde_json::Value,
}

impl Run {
    /// Refuses a document on which a selected part would fail, and names the commands and files that this
    /// machine lacks.
    pub(crate) fn check_local(&mut self) -> Outcome {
        let has_endpoint = self.options.all("extra").iter().any(|path| {
            let documents =
                yaml::parse_all(&fs::read_to_string(path).unwrap_or_default()).unwrap_or_default();
            documents.iter().any(|document| document.value.to_json()["controlPlaneEndpoint"].is_string())
        });
        Input::File(self.options.file.clone()).parse_document(|text| {
            let relevant = platform::setup_problems(text).into_iter().filter(|found| {
                Part::parse(found.part).is_ok_and(|part| self.is_selected(part))
                    && !(has_endpoint && found.problem.path == "network.api_endpoint")
            });
            let problems: Vec<_> = relevant.map(|found| found.problem).collect();
            if problems.is_empty() { Ok(()) } else { Err(problems) }
        })?;
        let mut problems = Vec::new();
        let mut absent = self.local_commands(&self.document()?);
        absent.retain(|(_, name)| !is_in_path(name));
        self.lacks_local_commands = !absent.is_empty();
        for commands in absent.chunk_by(|a, b| a.0 == b.0) {
            let names = commands.iter().map(|(_, name)| *name).collect::<Vec<_>>().join(" ");
            let (area, _) = commands[0];
            let hint = area
                .map_or_else(|| format!("install {names} on this machine"), platform_records::install_hint);
            problems.push(format!("not in the PATH: {names}; {hint}"));
        }
        let given = self.sources.named().into_iter().filter_map(|(_, source)| source.file());
        let extra = self.options.all("extra").iter().map(Path::new);
        for path in given
            .map(PathBuf::as_path)
            .chain(extra)
            .filter(|path| path.is_dir() || fs::File::open(path).is_err())
        {
            problems.push(format!("cannot read {}", path.display()));
        }
        if let Some(path) = self.options.kubeconfig_out() {
            problems.extend(check_writable(&path).err().map(|error| error.to_string()));
        }
        if !problems.is_empty() {
            self.local_status = 2;
        }
        problems.iter().for_each(|problem| self.say(problem));
        Ok(())
    }

    /// Remembers that a secret, a file or a download of this machine is missing. An invalid one counts most.
    pub(crate) fn fail_locally(&mut self, status: u8) {
        if status != 0 && self.local_status != 2 {
            self.local_status = status;
        }
    }

    /// Whether every selected host has a login, or is a worker that was left out.
    pub(crate) fn has_logins(&self) -> bool {
        self.among(&[Group::Documented, Group::Selected])
            .all(|host| host.state.is_some() || host.failure.is_some())
    }

    /// Nodes that have joined, and balancers that have a CA, must trust the seed's. A node may not join with a
    /// newer minor version than a running control plane has.
    pub(crate) fn compare_membership(&mut self) {
        let Some(seed) = self.seed() else { return };
        let mut findings = Vec::new();
        for host in self.among(&[]).filter(|host| host.has_joined() || self.is_in(host, Group::Balancers)) {
            if host.ca().is_some() && host.ca() != seed.ca() {
                let why = format!("this host belongs to another cluster than {}", seed.name());
                let fix =
                    "correct the document; if that cluster is gone, wipe the host with cluster-reset(1)";
                findings.push(self.mismatch(host.name(), "membership", [host.ca(), seed.ca()], &why, fix));
            }
        }
        let versions = self.among(&[Group::Joined, Group::Planes]).map(|host| host.entry.kubernetes.as_str());
        if let Some(oldest) = versions.min_by_key(|version| minor(version)) {
            let joining = self.among(&[Group::Joining, Group::Selected]);
            for host in joining.filter(|host| minor(&host.entry.kubernetes) > minor(oldest)) {
                findings.push(self.mismatch(
                    host.name(),
                    "kubernetes-version",
                    [Some(oldest), Some(&host.entry.kubernetes)],
                    "this node would be newer than the control plane",
                    "set hosts[].kubernetes to the version of the control plane, or upgrade the control plane first",
                ));
            }
        }
        findings.into_iter().for_each(|finding| self.forbid(finding));
    }

    pub(crate) fn mismatch(
        &self,
        host: &str,
        check: &str,
        [current, want]: [Option<&str>; 2],
        why: &str,
        fix: &str,
    ) -> HostFinding {
        let mut finding = self.finding(host, check, why, fix);
        (finding.current, finding.want) = (current.map(str::to_owned), want.map(str::to_owned));
        finding
    }

    /// An apply may bring back an API server that does not answer now, so it compares those nodes at its end.
    pub(crate) fn defer_unknown(&mut self) {
        if !self.is_plan() {
            let unknown: Vec<_> =
                self.differences.extract_if(.., |finding| finding.status == Status::Unknown).collect();
            self.set_group(Group::Unanswered, unknown.iter().map(HostFinding::host));
        }
    }

    /// Returns the arguments with which the balancers ask for the holders of the virtual addresses. There are
    /// none if a balancer is unavailable, since that one may be the holder.
    pub(crate) fn vip_args(&self) -> cli::Result<Vec<String>> {
        let balancers = || self.among(&[Group::Documented, Group::Balancers]);
        if !self.is_selected(Part::Balancers)
            || !self.has(&[Group::Selected, Group::Balancers])
            || !balancers().all(|host| self.is_available(host))
        {
            return Ok(Vec::new());
        }
        let mut args: Vec<_> =
            self.document()?.network.vips.iter().map(|vip| format!("--vip={vip}")).collect();
        if !args.is_empty() && balancers().all(|host| host.entry.interface.is_some()) {
            args.push("--iface={interface}".into());
        }
        Ok(args)
    }

    /// keepalived would take an address, and its traffic, from a machine that is no balancer.
    pub(crate) fn judge_vips(&mut self, reply: &Reply) -> Outcome {
        let mut vips: Vec<Vip> = reply.records("vip")?;
        let silent =
            self.names_where(&[Group::Balancers], |host| !vips.iter().any(|vip| vip.host == host.name()));
        if !silent.is_empty() {
            self.say(format!(
                "not checked whether the virtual address is free: vip-status failed on {}",
                silent.join(", ")
            ));
            return Ok(());
        }
        let held: Vec<_> = vips.iter().filter(|vip| vip.local).map(|vip| vip.address).collect();
        vips.retain(|vip| !held.contains(&vip.address) && !vip.holders.is_empty());
        vips.sort_by_key(|vip| vip.address);
        vips.dedup_by_key(|vip| vip.address);
        for vip in vips {
            let why = format!("another machine has the virtual address {}", vip.address);
            let fix = "choose a free address in network.vips, or take it from that machine";
            let mut finding = self.finding(&vip.host, "vip-taken", why, fix);
            finding.current =
                Some(vip.holders.into_iter().map(|holder| holder.mac).collect::<Vec<_>>().join(", "));
            self.missing.push(finding);
        }
        Ok(())
    }

    /// Adds the findings that need no further command, and reports all.
    pub(crate) fn finish_preflight(&mut self) -> Outcome {
        self.tolerate_expired_keys();
        self.check_pod_network();
        self.check_new_cluster();
        self.check_kubeconfig_out();
        if self.local_status != 0 {
            return Err(Stop::Status(self.local_status));
        }
        self.report_differences()?;
        self.report_missing()?;
        if self.seed().is_none() { self.refuse(3, "no control plane is reachable") } else { Ok(()) }
    }

    /// A new cluster needs its first control plane and a balancer, and no control plane may be unaccounted for:
    /// it could hold the cluster already.
    fn check_new_cluster(&mut self) {
        let changes = |part, group| self.is_selected(part) && self.has(&[group, Group::Selected]);
        let starts_cluster = changes(Part::Init, Group::Seed)
            || changes(Part::Balancers, Group::Balancers)
            || changes(Part::Join, Group::Joining);
        if !self.options.has("select") || self.is_running() || !starts_cluster {
            return;
        }
        for name in self.names_where(&[Group::Documented, Group::Planes], |host| host.state.is_none()) {
            let why = "no other control plane has joined, and this one may hold the cluster";
            self.add_missing(&name, "unreachable", why, "bring it back, or remove it from the document");
        }
        for name in self.names_where(&[Group::Seed, Group::Serving], |_| true) {
            let why = "the cluster does not exist yet, and its first control plane is not selected";
            self.add_missing(&name, "selection", why, "add it to --select");
        }
        if self.is_selected(Part::Init)
            && self.seed_ca.is_none()
            && !self.has(&[Group::Balancers, Group::Selected])
            && let Some(name) = self.names_where(&[Group::Balancers], |_| true).first()
        {
            let why = "the cluster does not exist yet, and no balancer is selected";
            self.add_missing(name, "selection", why, "add it to --select");
        }
    }

    /// The file is replaced only if it holds nothing but the administrator's login to this cluster.
    fn check_kubeconfig_out(&mut self) {
        let Some(path) = self.options.kubeconfig_out() else { return };
        if fs::metadata(&path).is_ok_and(|file| file.is_file() && file.len() > 0)
            && !is_admin_kubeconfig(&fs::read_to_string(&path).unwrap_or_default(), self.seed_ca.as_deref())
        {
            let why = "the file holds other clusters or users";
            self.add_missing(
                &path.to_string_lossy(),
                "kubeconfig-out",
                why,
                "remove it, or name another file",
            );
        }
    }

    /// Saves the administrator's kubeconfig with `--kubeconfig-out`, or else says how to get one.
    pub(crate) fn save_kubeconfig(&mut self, content: &str) -> Outcome {
        let Some(path) = self.options.kubeconfig_out() else {
            let is_news = self.options.is_text() || !self.is_running();
            if !self.is_plan() && self.has_cluster() && self.is_selected(Part::Init) && is_news {
                self.closing_line =
                    Some("for a kubeconfig, add --kubeconfig-out FILE or see cluster-kubeconfig(1)".into());
            }
            return Ok(());
        };
        if !self.has_cluster() && !self.is_plan() {
            return self
                .refuse(1, format!("the cluster does not exist yet, so {} was not written", path.display()));
        }
        if self.has_cluster() && fs::read_to_string(&path).is_ok_and(|saved| saved == content) {
            let mode = fs::metadata(&path).context("reading the kubeconfig")?.permissions().mode();
            if mode & 0o777 == 0o600 {
                return Ok(());
            }
        }
        self.save_file(Some("localhost"), "localhost", &path, content.as_bytes())?;
        if !self.is_plan() {
            let path = quoting::shell_word(&path.to_string_lossy());
            self.closing_line = Some(format!("use the cluster with: export KUBECONFIG={path}"));
        }
        Ok(())
    }

    /// Returns the seconds for which a failed verification is repeated.
    pub(crate) fn verify_timeout_s(&self) -> u32 {
        let has_rolled =
            self.is_upgrade_due() || self.is_reconfiguration_due() || self.has(&[Group::Restarting]);
        match (self.is_plan(), self.has(&[Group::New, Group::Selected])) {
            (false, true) => NEW_NODE_TIMEOUT_S,
            (false, false) if has_rolled => ROLLED_NODE_TIMEOUT_S,
            _ => 0,
        }
    }

    /// Prints what cluster-verify finds wrong, except on hosts that were left out or not selected.
    pub(crate) fn judge_verdict(&mut self, reply: &Reply) -> Outcome {
        let is_ignored = |host: &Host| !self.is_available(host) || !self.is_in(host, Group::Selected);
        let ignored = self.names_where(&[Group::Documented], is_ignored);
        let (mut findings, others) = (reply.findings()?, reply.without("finding"));
        let has_verdict = reply.status == 1 && !findings.is_empty();
        findings.retain(|finding| !ignored.contains(&finding.target));
        let unchecked: Vec<_> =
            findings.iter().filter(|finding| finding.check == "traffic-not-checked").collect();
        if let Some(reason) = unchecked.first().and_then(|finding| finding.current.as_ref()) {
            let names: Vec<_> = unchecked.iter().map(|finding| finding.target.as_str()).collect();
            self.say(format!("traffic is not checked from {}: {reason}", crate::results::abridge(&names)));
        }
        if reply.status == 0 {
            return Ok(());
        }
        findings.retain(|finding| finding.is_failing());
        self.print_all(&findings);
        others.iter().for_each(|line| self.print(line));
        if has_verdict && findings.is_empty() && others.is_empty() {
            Ok(())
        } else {
            Err(Stop::Status(reply.status))
        }
    }
}

pub(crate) fn is_in_path(name: &str) -> bool {
    let is_program = |path: &Path| {
        fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
        .any(|dir| is_program(&dir.join(name)))
}

pub(crate) fn is_admin_kubeconfig(text: &str, ca: Option<&str>) -> bool {
    let config = yaml::parse(text)
        .ok()
        .and_then(|tree| serde_json::from_value::<Kubeconfig>(tree.value.to_json()).ok());
    config.is_some_and(|config| match (&config.clusters[..], &config.users[..]) {
        ([entry], [user]) => {
            ca.is_some()
                && entry.cluster["certificate-authority-data"].as_str() == ca
                && user.name == "kubernetes-admin"
        }
        _ => false,
    })
}
