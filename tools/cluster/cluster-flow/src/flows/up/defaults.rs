//! Brings the safe defaults to a cluster that was built without them.
//!
//! This concerns the defaults that the document does not name and that the cluster lacks. A run without the part or
//! the hosts that such a default needs holds it back: the default stays off. A default that could cause an outage stops
//! the run until the document names it.

use platform::{ApiServer, Platform, SafeDefault};
use records::host_files::FIREWALL_RULES;

use super::parts::{NodePreparation, Reconfigure, Renewal, Selection};
use crate::hosts::Host;
use crate::remote::ENCRYPTION_KEYS;
use crate::run::Run;

/// The way in which a default shows in a flag of a running control plane.
struct Flag {
    name: &'static str,
    /// The value that the default gives it.
    value: String,
}

fn flag_of(default: SafeDefault) -> Option<Flag> {
    let pod_security = format!("{}/{}", ApiServer::FILES_DIR, ApiServer::POD_SECURITY_FILE);
    let (name, value) = match default {
        SafeDefault::Audit => ("apiserver--audit-policy-file", "/etc/kubernetes/audit/policy.yaml"),
        SafeDefault::Encryption => ("apiserver--encryption-provider-config", ENCRYPTION_KEYS),
        SafeDefault::KubeletCertificates => {
            ("apiserver--kubelet-certificate-authority", "/etc/kubernetes/pki/ca.crt")
        }
        SafeDefault::PodSecurity => ("apiserver--admission-control-config-file", pod_security.as_str()),
        SafeDefault::GroupsPrefix => ("apiserver--oidc-groups-prefix", "oidc:"),
        SafeDefault::TokenExpiry => ("apiserver--service-account-extend-token-expiration", "false"),
        SafeDefault::ApiServerProfiling => ("apiserver--profiling", "false"),
        SafeDefault::ControllerManagerProfiling => ("controller-manager--profiling", "false"),
        SafeDefault::SchedulerProfiling => ("scheduler--profiling", "false"),
        SafeDefault::Renewal | SafeDefault::Firewall => return None,
    };
    Some(Flag { name, value: value.to_owned() })
}

/// Whether the cluster has the default, or an earlier run has begun to bring it.
fn is_present(run: &Run, applied: Option<&Platform>, default: SafeDefault) -> bool {
    let planes = run.hosts().control_planes();
    if default == SafeDefault::Encryption && !run.is_running() {
        // Without the backup's keys, its Secrets are plain, and new keys could not read them.
        return planes.iter().any(|host| host.has_file(ENCRYPTION_KEYS));
    }
    if applied.is_some_and(|platform| default.is_on(platform)) {
        return true;
    }

    let Some(flag) = flag_of(default) else {
        if default == SafeDefault::Firewall {
            return run.any_host(|host| host.has_file(FIREWALL_RULES));
        }
        return Renewal::is_installed(run);
    };

    // Groups that are new have no bindings that a prefix could break.
    let has_groups = |host: &Host| host.flag("apiserver--oidc-groups-claim").is_some();
    let has_new_groups =
        default == SafeDefault::GroupsPrefix && run.is_running() && !planes.iter().any(has_groups);
    has_new_groups || planes.iter().any(|host| host.flag(flag.name) == Some(&flag.value))
}

/// Whether a cluster without an applied document was set up with the defaults. It was if an API server uses the file
/// of the default for Pod Security, although the document does not name that setting.
fn is_built_with_defaults(run: &Run, implied: &[SafeDefault]) -> bool {
    implied.contains(&SafeDefault::PodSecurity) && is_present(run, None, SafeDefault::PodSecurity)
}

/// Whether the run has the part and the hosts that the default needs.
fn can_bring(run: &Run, selection: &Selection, default: SafeDefault) -> bool {
    let has_part = match default {
        SafeDefault::Firewall => selection.has(&NodePreparation),
        SafeDefault::Renewal => selection.has(&Renewal),
        _ => selection.has(&Reconfigure),
    };
    has_part && run.is_running() && run.selected().len() == run.inventory.len()
}

/// Returns the outage that the default could cause in this cluster, if any.
fn risk(run: &Run, default: SafeDefault) -> Option<String> {
    let planes = run.inventory.control_planes();
    let own_value = flag_of(default).and_then(|flag| planes.iter().find_map(|host| host.flag(flag.name)));
    if let Some(path) = own_value.filter(|value| value.starts_with('/')) {
        return Some(format!("it would replace the API server's {path}"));
    }

    let is_single = planes.len() <= 1;
    let risk = match default {
        SafeDefault::PodSecurity => "it refuses privileged pods, also those of a job that does not run now",
        SafeDefault::TokenExpiry => "a pod that reads its token only once is refused after an hour",
        SafeDefault::GroupsPrefix => "the bindings of the provider's groups need the prefix",
        SafeDefault::Firewall => "it closes the ports that no role needs",
        SafeDefault::Renewal if is_single => "each renewal interrupts the only API server",
        _ => {
            if !is_single || run.options.allow_downtime {
                return None;
            }
            "it restarts the only control plane, which needs --allow-downtime"
        }
    };
    Some(risk.to_owned())
}

/// Returns the line that gives the default's key a value, and where it goes.
fn line(default: SafeDefault, value: &str) -> String {
    match default.key().rsplit_once('.') {
        Some((section, key)) => format!("`{key}: {value}` in {section}"),
        None => format!("`{}: {value}`", default.key()),
    }
}

/// Holds back the defaults that this run cannot bring, and refuses it for those that could cause an outage.
pub(super) fn settle(run: &mut Run, selection: &Selection, applied: Option<&Platform>) -> cli::Result<()> {
    let is_restored = run.seed().iter().any(Host::has_unfinished_restore);
    if !run.is_running() && !is_restored {
        return Ok(());
    }

    let mut lacking = platform::implied_defaults(&run.document.text);
    if run.is_running() && applied.is_none() && is_built_with_defaults(run, &lacking) {
        return Ok(());
    }

    lacking.retain(|default| !is_present(run, applied, *default));

    let mut held = Vec::new();
    let mut postponed = Vec::new();
    for default in lacking {
        if !can_bring(run, selection, default) {
            postponed.push(default.key());
            held.push(default);
        } else if let Some(risk) = risk(run, default) {
            let why = format!("{} is on by default, and the cluster lacks it: {risk}", default.key());
            let fix = format!(
                "to keep the present state, write {}; to switch over, write {}",
                line(default, default.off_value()),
                line(default, default.on_value()),
            );
            run.add_missing(&run.cluster(), "new-default", why, fix);
            held.push(default);
        }
    }

    if !postponed.is_empty() {
        run.report.message(format!(
            "left for a run of all parts on all hosts: the defaults of {}",
            postponed.join(", ")
        ));
    }
    run.hold_defaults(held)
}
