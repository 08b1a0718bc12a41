//! Renders the timer with which a node renews its certificates.

use platform::Role;

use crate::section::{Section, Setting};
use crate::unit_file::{HEADER, environment, exec_start, service, wanted_at_boot};

const SERVICE: &str = "/etc/systemd/system/bareplane-renewal.service";
pub(crate) const TIMER: &str = "/etc/systemd/system/bareplane-renewal.timer";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-renewal.conf";
const DOCUMENT: &str = "/etc/bareplane/agents/renewal.json";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let mut section = Section::new(&[DOCUMENT, SERVICE, TIMER, BOOT_DROP_IN]);
    let Setting { platform, host, .. } = setting;
    let is_node = host.has_role(Role::ControlPlane) || host.has_role(Role::Worker);
    if !is_node {
        return Ok(section);
    }

    let Some(renewal) = platform.cluster.certificate_renewal.as_ref() else {
        return Ok(section);
    };

    section.add_hosts(DOCUMENT, platform)?;
    let renew = [
        &setting.tool("kubeadm-renew"),
        "apply",
        "--take-turns",
        "--within",
        &renewal.within,
        "--host",
        &host.name,
        DOCUMENT,
    ];

    // A run that was postponed or interrupted is repeated.
    let settings = format!(
        "Type=oneshot\nRestart=on-failure\nRestartSec=15min\nExecCondition=/usr/bin/test -e /etc/kubernetes/kubelet.conf\n{}{}",
        environment(&setting.search_path()),
        exec_start(&renew, false)
    );
    section.add(SERVICE, service("Renew the certificates that expire soon", &settings));

    // The delay keeps the workers, whose certificates are of one day, from restarting their kubelets together.
    let times = format!("OnCalendar={}\nRandomizedDelaySec=1h\n", renewal.schedule);
    section.add(
        TIMER,
        format!("{HEADER}[Unit]\nDescription=Regular renewal of certificates\n\n[Timer]\n{times}"),
    );
    section.add(BOOT_DROP_IN, wanted_at_boot(&["bareplane-renewal.timer"]));
    Ok(section)
}
