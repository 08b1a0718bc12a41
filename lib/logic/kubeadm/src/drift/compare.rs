//! Makes findings of the differences between desired and observed settings.

use std::collections::BTreeSet;

use records::{Severity, Status};

use super::defaults::{is_default, is_incidental};
use super::desired::API_CERTIFICATE;
use super::observed::Observed;
use super::record::Record;
use super::settings::{certificate_name, is_same};
use super::{Access, Desired, Section, Settings, Source};
use crate::{Judge, Result, Site, Verb};

const RECONFIGURE: &str = "https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/";
const UPGRADE: &str = "https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/";
/// Settings that identify the cluster or the node. Other commands do harm if they go on from another value.
const IDENTITY: [&str; 9] = [
    "--advertise-address",
    "--cluster-cidr",
    "--cluster-name",
    "--node-ip",
    "--secure-port",
    "--service-cluster-ip-range",
    "CA",
    "endpoint",
    "node name",
];

struct Difference {
    name: String,
    current: Option<String>,
    want: Option<String>,
    /// False if the difference may come from documents or patches that are not known here.
    is_certain: bool,
}

impl Judge<'_> {
    /// Adds a finding for each setting of a joined node that differs from the documents. Those that
    /// identify the cluster, the node or its version are critical.
    ///
    /// # Errors
    /// Fails if one of the node's files cannot be read or parsed.
    pub fn compare(&mut self, site: &Site, desired: &Desired, access: Access) -> Result<()> {
        let record = Record::load(site)?;
        let record = record.as_ref();
        let observed = Observed::read(self, site, desired, access)?;
        if let Some(error) = &observed.api_error {
            let why = "the API server does not answer, so the cluster's own settings cannot be compared";
            self.add("api", Status::Unknown, why).current(error);
        }
        for (&source, section) in &desired.sections {
            let differences = match (source, observed.sections.get(&source)) {
                (Source::Version, _) => {
                    self.compare_version(site, &section.explicit["version"], access)?;
                    continue;
                }
                (Source::Membership, Some(found)) => membership(desired, section, found),
                (_, Some(found)) => differences(source, section, found, desired, record),
                (_, None) => {
                    let is_file = !source.is_in_api() && source != Source::Options;
                    let existed = record.is_some_and(|record| record.observed.contains_key(&source));
                    if is_file && (access != Access::Tree || existed) {
                        let why = "a file that kubeadm writes is missing or empty";
                        self.add(source.check(), Status::Fail, why).fix(fix(source)).file = source.file();
                        continue;
                    }
                    let Some(differences) = changes_since(record, source, section, desired) else {
                        if access == Access::Tree
                            && matches!(source, Source::KubeProxy | Source::ClusterConfig)
                            && !section.explicit.is_empty()
                        {
                            let why = "these settings are only in the API, which a tree does not have";
                            self.add(source.check(), Status::Unknown, why)
                                .fix("compare them on the running node");
                        }
                        continue;
                    };
                    differences
                }
            };
            if differences.is_empty()
                && observed.sections.contains_key(&source)
                && source != Source::UploadedConfig
            {
                self.add(source.check(), Status::Pass, "the settings are as in the documents").file =
                    source.file();
            }
            differences.into_iter().for_each(|difference| self.report(source, difference));
        }
        if let Some(found) = observed.sections.get(&Source::Certificates) {
            self.compare_host_names(desired, found);
        }
        Ok(())
    }

    fn compare_version(&mut self, site: &Site, want: &str, access: Access) -> Result<()> {
        let check = Source::Version.check();
        let running = site.versions(access != Access::Tree)?;
        let cluster = &self.platform.cluster.kubernetes;
        let differing: Vec<_> = running.iter().filter(|found| !found.is_at(want, cluster)).collect();
        if differing.is_empty() && !running.is_empty() {
            self.add(check, Status::Pass, "the node runs the platform's version").current(want);
        }
        for found in differing {
            let why = format!("{} has another version, and the node is not upgraded here", found.component);
            let finding = self.add(check, Status::Fail, why).current(&found.version).want(want);
            finding.fix(fix(Source::Version)).reference(UPGRADE).severity = Severity::Critical;
        }
        Ok(())
    }

    /// Warns of names that a new certificate would have or lack, though no client depends on them.
    fn compare_host_names(&mut self, desired: &Desired, found: &Settings) {
        let Some(section) = desired.sections.get(&Source::Certificates) else { return };
        let is_missing = |name: &&String| {
            let (setting, _) = certificate_name(API_CERTIFICATE, name);
            !found.contains_key(&setting) && !section.explicit.contains_key(&setting)
        };
        let missing: Vec<_> =
            desired.certificate_names.iter().filter(is_missing).map(String::as_str).collect();
        if !missing.is_empty() {
            let why = format!("{API_CERTIFICATE} lacks names of control planes: {}", missing.join(", "));
            self.add(Source::Certificates.check(), Status::Warn, why).fix(fix(Source::Certificates));
        }
    }

    fn report(&mut self, source: Source, Difference { name, current, want, is_certain }: Difference) {
        let is_identity = current.is_some() && want.is_some() && IDENTITY.contains(&name.as_str());
        let why = match (&current, &want) {
            (Some(_), Some(_)) if name == "CA" => "this machine is a node of another cluster".to_owned(),
            (Some(_), Some(_)) => format!("{name} has another value than in the documents"),
            (None, _) => format!("{name} is in the documents, but not in effect"),
            (_, None) => format!("{name} is in effect, but not in the documents"),
        };
        let finding = self.add(source.check(), if is_certain { Status::Fail } else { Status::Warn }, why);
        (finding.file, finding.current, finding.want) = (source.file(), current, want);
        if is_identity && is_certain {
            finding.severity = Severity::Critical;
            finding.fix(fix(Source::Membership));
        } else {
            finding.fix(fix(source)).reference(RECONFIGURE);
        }
    }
}

fn membership(desired: &Desired, section: &Section, found: &Settings) -> Vec<Difference> {
    let differing = section.explicit.iter().filter_map(|(name, want)| {
        let current = found.get(name)?;
        let is_equal = current.split(',').any(|value| value.eq_ignore_ascii_case(want))
            || (name == "endpoint" && desired.endpoint_aliases.contains(current));
        // A cluster may have been created with a DNS name that this join was not told.
        let may_be_alias = desired.verb == Verb::Join
            && name == "endpoint"
            && current.parse::<std::net::SocketAddr>().is_err()
            && want.parse::<std::net::SocketAddr>().is_ok();
        let (current, want) = (Some(current.clone()), Some(want.clone()));
        (!is_equal).then(|| Difference { name: name.clone(), current, want, is_certain: !may_be_alias })
    });
    differing.collect()
}

fn differences(
    source: Source,
    section: &Section,
    found: &Settings,
    desired: &Desired,
    record: Option<&Record>,
) -> Vec<Difference> {
    let empty = Section::default();
    let before = record.and_then(|record| record.desired.get(&source)).unwrap_or(&empty);
    let written = record.and_then(|record| record.observed.get(&source));
    let is_init = record.is_some_and(|record| record.is_init);
    // kubeadm-join does not know the options that kubeadm-init was given.
    let knows_removals = desired.verb == Verb::Init || !is_init;
    let names: BTreeSet<_> =
        section.explicit.keys().chain(section.implied.keys()).chain(found.keys()).collect();
    let differing = names.into_iter().filter_map(|name| {
        let current = found.get(name);
        let (explicit, implied) = (section.explicit.get(name), section.implied.get(name));
        let want = explicit.or(implied);
        let was_explicit = knows_removals && before.explicit.contains_key(name);
        // kubeadm itself wrote this, for the same documents.
        let is_as_written = !was_explicit
            && before.implied.get(name) == implied
            && written.is_some_and(|written| written.get(name) == current);
        let is_known = desired.is_complete && !desired.has_patches;
        let is_certain = match (current, want) {
            (Some(current), Some(want)) if is_same(current, want) => return None,
            (None, Some(want)) if is_default(source, name, want) => return None,
            (_, Some(_)) if explicit.is_some() => true,
            (_, Some(_)) if is_as_written => return None,
            (None, _) if written.is_none() => return None,
            (_, Some(_)) => written.is_some() || is_known,
            (None, None) => return None,
            (Some(current), None) => {
                let is_left_over = was_explicit && is_same(&before.explicit[name], current);
                let is_expected = is_incidental(source, name, current) || is_default(source, name, current);
                let is_unchanged = is_as_written && (is_init || !desired.is_complete);
                if !is_left_over
                    && (is_expected || is_unchanged || (written.is_none() && !desired.is_complete))
                {
                    return None;
                }
                is_left_over || is_known || (written.is_some() && desired.is_complete)
            }
        };
        Some(Difference { name: name.clone(), current: current.cloned(), want: want.cloned(), is_certain })
    });
    differing.collect()
}

/// For a source that cannot be read, compares with the documents that the node was set up with.
fn changes_since(
    record: Option<&Record>,
    source: Source,
    section: &Section,
    desired: &Desired,
) -> Option<Vec<Difference>> {
    let record = record.filter(|record| record.is_init == (desired.verb == Verb::Init))?;
    // These settings are compared in the node's files.
    if source == Source::UploadedConfig {
        return None;
    }
    let before = &record.desired.get(&source)?.explicit;
    let names: BTreeSet<_> = before.keys().chain(section.explicit.keys()).collect();
    let changed = names.into_iter().filter_map(|name| {
        let (current, want) = (before.get(name).cloned(), section.explicit.get(name).cloned());
        let is_equal = current.as_ref().zip(want.as_ref()).is_some_and(|(a, b)| is_same(a, b));
        (!is_equal).then(|| Difference { name: name.clone(), current, want, is_certain: true })
    });
    Some(changed.collect())
}

fn fix(source: Source) -> &'static str {
    match source {
        Source::Version => {
            "restore the version in the platform document, or drain the node and run `kubeadm upgrade`"
        }
        Source::Membership => {
            "restore the value in the documents; to change it, reset the node and join it again"
        }
        Source::ApiServer | Source::ControllerManager | Source::Scheduler => {
            "on one control plane at a time: `kubeadm-init render … | kubeadm init phase control-plane all --config /dev/stdin`"
        }
        Source::Etcd => "edit the manifest, on one control plane at a time",
        Source::Certificates => {
            "move the certificate and its key away, run `kubeadm-init render … | kubeadm init phase certs all --config /dev/stdin`, and restart the pod"
        }
        Source::KubeletFlags => "edit the file, and restart the kubelet",
        Source::KubeletConfig => {
            "edit the ConfigMap kubelet-config, run `kubeadm upgrade node phase kubelet-config`, and restart the kubelet"
        }
        Source::KubeProxy => "`kubectl -n kube-system edit configmap kube-proxy`, then restart its pods",
        Source::ClusterConfig | Source::UploadedConfig => {
            "`kubeadm-init render … | kubeadm init phase upload-config kubeadm --config /dev/stdin`"
        }
        Source::Node => "`kubectl taint` or `kubectl label` the node",
        Source::Options => "make the change by hand, then record it with `apply --force`",
    }
}
