//! Renders the service with which a control plane approves the kubelets' serving certificates.

use platform::Role;

use crate::section::{Section, Setting};
use crate::unit_file::{exec_start, service, wanted_at_boot};

pub(crate) const SERVICE: &str = "/etc/systemd/system/bareplane-approver.service";
pub(crate) const DOCUMENT: &str = "/etc/bareplane/agents/approver.json";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-approver.conf";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let mut section = Section::new(&[DOCUMENT, SERVICE, BOOT_DROP_IN]);
    let Setting { platform, host, .. } = setting;
    if platform.cluster.kubelet_certificates.is_some() && host.has_role(Role::ControlPlane) {
        section.add_hosts(DOCUMENT, platform)?;
        let approve = [&setting.tool("kubeadm-renew"), "approve", "--host", &host.name, DOCUMENT];
        let settings = format!("Restart=always\nRestartSec=10\n{}", exec_start(&approve, false));
        section.add(SERVICE, service("Approve the serving certificates of kubelets", &settings));
        section.add(BOOT_DROP_IN, wanted_at_boot(&["bareplane-approver.service"]));
    }
    Ok(section)
}
