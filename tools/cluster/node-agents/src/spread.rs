//! Renders the timer with which a control plane moves pods back to a node that has returned.

use platform::{Failover, Role};

use crate::section::{Section, Setting};
use crate::unit_file::{exec_start, service, staggered_timer, wanted_at_boot};

const SERVICE: &str = "/etc/systemd/system/bareplane-spread.service";
pub(crate) const TIMER: &str = "/etc/systemd/system/bareplane-spread.timer";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-spread.conf";

pub(crate) fn render(setting: &Setting) -> Section {
    let mut section = Section::new(&[SERVICE, TIMER, BOOT_DROP_IN]);
    let Setting { platform, host, .. } = setting;
    if platform.cluster.failover == Failover::Fast && host.has_role(Role::ControlPlane) {
        // The levels keep the command's output, but not systemd's lines about each run.
        let settings = format!(
            "Type=oneshot\nSyslogLevel=notice\nLogLevelMax=notice\nExecCondition=/usr/bin/test -e /etc/kubernetes/admin.conf\n{}",
            exec_start(&[&setting.tool("node-roll"), "spread"], true)
        );
        section.add(SERVICE, service("Move pods back to the nodes that have returned", &settings));
        let index = platform.control_planes().take_while(|other| other.name != host.name).count();
        section.add(TIMER, staggered_timer("Look for nodes that have returned every minute", index));
        section.add(BOOT_DROP_IN, wanted_at_boot(&["bareplane-spread.timer"]));
    }

    section
}
