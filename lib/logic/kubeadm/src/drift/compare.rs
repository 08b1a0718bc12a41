//! Reports the differences between desired and observed settings as findings.

use std::collections::{BTreeMap, BTreeSet};

use records::{Severity, Status};

use super::baseline::Baseline;
use super::defaults::{is_default, is_incidental};
use super::desired::API_CERTIFICATE;
use super::observed::{ObservedSettings, overriding_file};
use super::settings::{is_equivalent, san_setting};
use super::{DesiredSettings, InspectionScope, Settings, Source, SourceSettings};
use crate::encryption::{ENCRYPTION_CONFIG, target_label};
use crate::{NodeChecker, NodeRoot, Operation, Result};

const RECONFIGURE_DOCS_URL: &str =
    "https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/";
const UPGRADE_DOCS_URL: &str = "https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/";
/// Settings that identify the cluster or the node. A mismatch is critical, because other commands would do
/// harm by assuming the documented value.
const IDENTITY_SETTINGS: [&str; 9] = [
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

/// A setting that is not as the documents say.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The setting's name, such as `--secure-port` or `maxPods`.
    pub name: String,
    /// The value in effect; `None` if the setting is absent.
    pub current_value: Option<String>,
    /// The value that follows from the documents; `None` if the setting should be absent.
    pub expected_value: Option<String>,
    /// False if the difference may come from documents or patches that are not known here.
    pub is_certain: bool,
    /// Whether the documents do not specify the setting, and its value comes neither from earlier documents
    /// nor from kubeadm.
    pub is_manual: bool,
}

impl NodeChecker<'_> {
    /// Adds a finding for each setting of a joined node that differs from the documents. Those that
    /// identify the cluster, the node or its version are critical.
    ///
    /// # Errors
    /// Fails if one of the node's files cannot be read or parsed.
    pub fn check_drift(
        &mut self,
        node: &NodeRoot,
        desired: &DesiredSettings,
        access: InspectionScope,
    ) -> Result<()> {
        self.compare_settings(node, desired, access).map(drop)
    }

    /// Like [`Self::check_drift`], and returns the differences of each source that could be read.
    ///
    /// # Errors
    /// Fails if one of the node's files cannot be read or parsed.
    pub fn compare_settings(
        &mut self,
        node: &NodeRoot,
        desired: &DesiredSettings,
        access: InspectionScope,
    ) -> Result<BTreeMap<Source, Vec<Difference>>> {
        let mut differences_by_source = BTreeMap::new();
        let baseline = Baseline::load(node)?;
        let baseline = baseline.as_ref();
        let observed_settings = ObservedSettings::read(self, node, desired, access)?;
        if let Some(error) = &observed_settings.api_error {
            let message = "the API server does not answer, so the cluster's own settings cannot be compared";
            self.add_finding("api", Status::Unknown, message).current(error);
        }

        for (&source, section) in &desired.sections {
            let differences = match (source, observed_settings.sections.get(&source)) {
                (Source::Version, _) => {
                    self.compare_version(node, &section.explicit["version"], access)?;
                    continue;
                }
                (Source::Membership, Some(actual)) => membership_differences(desired, section, actual),
                (_, Some(actual)) => {
                    let mut differences = setting_differences(source, section, actual, desired, baseline);
                    // An etcd whose tag is no longer pinned keeps it until the next upgrade, and is not downgraded.
                    differences.retain(|difference| {
                        (source, difference.name.as_str()) != (Source::Etcd, "image tag")
                            || section.explicit.contains_key("image tag")
                    });
                    if access.is_live() {
                        desired.drop_kubeadm_defaults(node, source, &mut differences);
                    }
                    differences
                }
                (_, None) => {
                    let is_file = !source.is_in_api() && source != Source::Options;
                    let existed_at_setup =
                        baseline.is_some_and(|baseline| baseline.observed_settings.contains_key(&source));
                    if is_file && (access.is_live() || existed_at_setup) {
                        let message = "a file that kubeadm writes is missing or empty";
                        self.add_finding(source.check_name(), Status::Fail, message)
                            .fix("restore it from a backup, or write it again with its phase of `kubeadm init`")
                            .file = source.file();
                        continue;
                    }

                    let Some(differences) = changes_since_baseline(baseline, source, section, desired) else {
                        if !access.is_live()
                            && matches!(source, Source::KubeProxy | Source::ClusterConfig)
                            && !section.explicit.is_empty()
                        {
                            let message = "these settings are only in the API, which a tree does not have";
                            self.add_finding(source.check_name(), Status::Unknown, message)
                                .fix("compare them on the running node");
                        }
                        continue;
                    };
                    differences
                }
            };

            if differences.is_empty()
                && observed_settings.sections.contains_key(&source)
                && source != Source::UploadedConfig
            {
                self.add_finding(source.check_name(), Status::Pass, "the settings are as in the documents")
                    .file = source.file();
            }
            if observed_settings.sections.contains_key(&source) {
                differences_by_source.insert(source, differences.clone());
            }

            for difference in differences {
                let cause = overriding_file(node, source, &difference.name)?;
                self.report_difference(source, difference);
                if let Some((path, finding)) = cause.zip(self.findings.last_mut()) {
                    finding
                        .file(path)
                        .fix("remove its flag from KUBELET_EXTRA_ARGS in that file, and restart the kubelet");
                }
            }
        }

        if let Some(actual) = observed_settings.sections.get(&Source::Certificates) {
            self.compare_host_names(desired, actual);
        }

        self.compare_encryption(node)?;
        self.compare_kube_proxy(observed_settings.has_kube_proxy);
        Ok(differences_by_source)
    }

    /// kube-proxy is neither installed nor deleted on a running cluster: that changes the rules of every node.
    fn compare_kube_proxy(&mut self, is_installed: Option<bool>) {
        let (status, message, fix) = match (is_installed, self.platform.cluster.kube_proxy) {
            (Some(true), false) => (
                Status::Fail,
                "kube-proxy is installed, but cluster.kube_proxy is false",
                "once the network plugin handles Services: `kubectl -n kube-system delete daemonset,configmap kube-proxy`",
            ),
            (Some(false), true) => (
                Status::Warn,
                "kube-proxy is not installed",
                "set cluster.kube_proxy to false, or install it with `kubeadm init phase addon kube-proxy`",
            ),
            _ => return,
        };
        self.add_finding(Source::KubeProxy.check_name(), status, message).fix(fix);
    }

    /// Compares the API server's keys with `cluster.encryption`. Without that field, a file of the user's own is
    /// not judged.
    fn compare_encryption(&mut self, node: &NodeRoot) -> Result<()> {
        let settings = self.platform.cluster.encryption;
        let Some(active) = node.active_encryption()?.filter(|active| active.is_managed || settings.is_some())
        else {
            return Ok(());
        };
        let (status, message, current) = match active.keyring {
            Ok(keyring) if keyring.is_final(settings) => {
                (Status::Pass, "the key is as in the document", keyring.to_string())
            }
            Ok(keyring) => {
                (Status::Fail, "the keys of Secrets are not as in the document", keyring.to_string())
            }
            Err(reason) => (Status::Fail, "the keys of Secrets cannot be read", reason),
        };

        let finding = self.add_finding("encryption", status, message);
        finding
            .file(active.path.as_deref().unwrap_or(ENCRYPTION_CONFIG))
            .current(current)
            .want(target_label(settings));
        if status == Status::Fail {
            finding.fix("`cluster-up` rotates the keys; kubeadm-reconfigure(1) has the steps");
        }
        Ok(())
    }

    fn compare_version(&mut self, node: &NodeRoot, expected: &str, access: InspectionScope) -> Result<()> {
        let check = Source::Version.check_name();
        let running_components = node.versions(access.is_live())?;
        let cluster_version = &self.platform.cluster.kubernetes;
        let mismatched_components: Vec<_> = running_components
            .iter()
            .filter(|installed| !installed.has_expected_version(expected, cluster_version))
            .collect();
        if mismatched_components.is_empty() && !running_components.is_empty() {
            self.add_finding(check, Status::Pass, "the node runs the platform's version").current(expected);
        }

        for installed in mismatched_components {
            let message =
                format!("{} has another version, and the node is not upgraded here", installed.component);
            let finding =
                self.add_finding(check, Status::Fail, message).current(&installed.version).want(expected);
            finding.fix(fix_hint(Source::Version)).reference(UPGRADE_DOCS_URL).severity = Severity::Critical;
        }
        Ok(())
    }

    /// Warns of control plane names that a new API server certificate would have but the current one lacks.
    /// No client depends on them.
    fn compare_host_names(&mut self, desired: &DesiredSettings, actual: &Settings) {
        let Some(section) = desired.sections.get(&Source::Certificates) else { return };
        let is_missing = |name: &&String| {
            let (setting, _) = san_setting(API_CERTIFICATE, name);
            !actual.contains_key(&setting) && !section.explicit.contains_key(&setting)
        };
        let missing_names: Vec<_> =
            desired.certificate_names.iter().filter(is_missing).map(String::as_str).collect();

        if !missing_names.is_empty() {
            let message =
                format!("{API_CERTIFICATE} lacks names of control planes: {}", missing_names.join(", "));
            self.add_finding(Source::Certificates.check_name(), Status::Warn, message)
                .fix(fix_hint(Source::Certificates));
        }
    }

    /// Adds the finding that reports a difference.
    pub fn report_difference(
        &mut self,
        source: Source,
        Difference { name, current_value, expected_value, is_certain, is_manual }: Difference,
    ) {
        let is_identity =
            current_value.is_some() && expected_value.is_some() && IDENTITY_SETTINGS.contains(&name.as_str());
        let message = match (&current_value, &expected_value) {
            (Some(_), Some(_)) if name == "CA" => "this machine is a node of another cluster".to_owned(),
            (Some(_), Some(_)) => format!("{name} has another value than in the documents"),
            (None, _) => format!("{name} is in the documents, but not in effect"),
            (_, None) => format!("{name} is in effect, but not in the documents"),
        };

        let finding = self.add_finding(
            source.check_name(),
            if is_certain { Status::Fail } else { Status::Warn },
            message,
        );
        finding.file = source.file();
        finding.current = current_value;
        finding.want = expected_value;

        if is_identity && is_certain {
            finding.severity = Severity::Critical;
            finding.fix(fix_hint(Source::Membership));
        } else if source == Source::Membership && is_certain {
            finding.fix("the part reconfigure of cluster-up moves the node");
        } else if is_manual && source != Source::Node {
            finding.fix("add it to the documents, or remove it with `kubeadm-reconfigure apply --force`");
        } else {
            finding.fix(fix_hint(source)).reference(RECONFIGURE_DOCS_URL);
        }
    }
}

fn membership_differences(
    desired: &DesiredSettings,
    section: &SourceSettings,
    actual: &Settings,
) -> Vec<Difference> {
    let differences = section.explicit.iter().filter_map(|(name, expected)| {
        let current_value = actual.get(name)?;
        let is_equal = current_value.split(',').any(|value| value.eq_ignore_ascii_case(expected))
            || (name == "endpoint" && desired.endpoint_aliases.contains(current_value));

        // The cluster may have been created with a DNS name that was not passed to this join.
        let may_be_alias = desired.operation == Operation::Join
            && name == "endpoint"
            && current_value.parse::<std::net::SocketAddr>().is_err()
            && expected.parse::<std::net::SocketAddr>().is_ok();

        // A node can move from an extra endpoint. The difference then gets a name that is not among
        // `IDENTITY_SETTINGS`, so that it is not critical.
        let can_move = name == "endpoint" && desired.extra_endpoints.contains(current_value);
        let current_value = Some(current_value.clone());
        let expected_value = Some(expected.clone());

        if is_equal {
            None
        } else {
            Some(Difference {
                name: if can_move { "the virtual address".into() } else { name.clone() },
                current_value,
                expected_value,
                is_certain: !may_be_alias,
                is_manual: false,
            })
        }
    });
    differences.collect()
}

/// Compares the `actual` settings of a source with the explicit and implied ones of `section`. The baseline, if there
/// is one, shows what the documents specified at setup, and what kubeadm wrote then.
fn setting_differences(
    source: Source,
    section: &SourceSettings,
    actual: &Settings,
    desired: &DesiredSettings,
    baseline: Option<&Baseline>,
) -> Vec<Difference> {
    let no_settings = SourceSettings::default();
    let desired_at_setup =
        baseline.and_then(|baseline| baseline.desired_settings.get(&source)).unwrap_or(&no_settings);
    let written_at_setup = baseline.and_then(|baseline| baseline.observed_settings.get(&source));
    let is_init = baseline.is_some_and(|baseline| baseline.is_init);

    // kubeadm-join does not know the options that kubeadm-init was given.
    let knows_removals = desired.operation == Operation::Init || !is_init;
    let names: BTreeSet<_> =
        section.explicit.keys().chain(section.implied.keys()).chain(actual.keys()).collect();
    let differences = names.into_iter().filter_map(|name| {
        let current_value = actual.get(name);
        let explicit_value = section.explicit.get(name);
        let implied_value = section.implied.get(name);
        let expected_value = explicit_value.or(implied_value);
        let was_explicit = knows_removals && desired_at_setup.explicit.contains_key(name);

        // kubeadm itself wrote this value, and the documents have not changed since.
        let is_as_written = !was_explicit
            && desired_at_setup.implied.get(name) == implied_value
            && written_at_setup.is_some_and(|written_at_setup| written_at_setup.get(name) == current_value);
        let are_all_inputs_known = desired.is_complete && !desired.has_patches;
        // Each arm either returns `None`, because there is nothing to report, or yields the difference's certainty.
        let is_certain = match (current_value, expected_value) {
            (Some(current_value), Some(expected_value)) if is_equivalent(current_value, expected_value) => {
                return None;
            }
            (None, Some(expected_value)) if is_default(source, name, expected_value) => return None,
            (_, Some(_)) if explicit_value.is_some() => true,
            // From here on, an expected value is only a prediction of what kubeadm derives.
            (_, Some(_)) if is_as_written => return None,
            (None, _) if written_at_setup.is_none() => return None,
            (_, Some(_)) => written_at_setup.is_some() || are_all_inputs_known,
            (None, None) => return None,
            // The setting is in effect, but neither specified nor predicted.
            (Some(current_value), None) => {
                let is_left_over =
                    was_explicit && is_equivalent(&desired_at_setup.explicit[name], current_value);
                let is_expected =
                    is_incidental(source, name, current_value) || is_default(source, name, current_value);
                let is_unchanged = is_as_written && (is_init || !desired.is_complete);
                if !is_left_over
                    && (is_expected || is_unchanged || (written_at_setup.is_none() && !desired.is_complete))
                {
                    return None;
                }
                is_left_over || are_all_inputs_known || (written_at_setup.is_some() && desired.is_complete)
            }
        };

        let known_values = [
            desired_at_setup.explicit.get(name),
            desired_at_setup.implied.get(name),
            written_at_setup.and_then(|written_at_setup| written_at_setup.get(name)),
        ];
        let is_known =
            |current: &String| known_values.iter().flatten().any(|known| is_equivalent(known, current));

        Some(Difference {
            name: name.clone(),
            current_value: current_value.cloned(),
            expected_value: expected_value.cloned(),
            is_certain,
            is_manual: explicit_value.is_none() && current_value.is_some_and(|current| !is_known(current)),
        })
    });
    differences.collect()
}

/// Compares a source that cannot be read with the documents that the node was set up with.
fn changes_since_baseline(
    baseline: Option<&Baseline>,
    source: Source,
    section: &SourceSettings,
    desired: &DesiredSettings,
) -> Option<Vec<Difference>> {
    let baseline = baseline.filter(|baseline| baseline.is_init == (desired.operation == Operation::Init))?;
    // These settings are compared in the node's files.
    if source == Source::UploadedConfig {
        return None;
    }

    let desired_at_setup = &baseline.desired_settings.get(&source)?.explicit;
    let names: BTreeSet<_> = desired_at_setup.keys().chain(section.explicit.keys()).collect();
    let differences = names.into_iter().filter_map(|name| {
        let current_value = desired_at_setup.get(name).cloned();
        let expected_value = section.explicit.get(name).cloned();
        let is_equal =
            current_value.as_ref().zip(expected_value.as_ref()).is_some_and(|(a, b)| is_equivalent(a, b));

        if is_equal {
            None
        } else {
            Some(Difference {
                name: name.clone(),
                current_value,
                expected_value,
                is_certain: true,
                is_manual: false,
            })
        }
    });
    Some(differences.collect())
}

fn fix_hint(source: Source) -> &'static str {
    match source {
        Source::Version => {
            "restore the version in the platform document, or drain the node and run `kubeadm upgrade`"
        }
        Source::Membership => {
            "restore the value in the documents; to change it, reset the node and join it again"
        }
        Source::Node => "`kubectl taint` or `kubectl label` the node",
        Source::Options => "make the change by hand, then record it with `apply --force`",
        _ => "`cluster-up` rolls it out; or run `kubeadm-reconfigure apply` on one node at a time",
    }
}
