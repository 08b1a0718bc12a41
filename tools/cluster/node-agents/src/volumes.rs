//! Renders the timers with which a node backs up its claims.

use platform::{Login, Logins, Platform, Role};

use crate::section::{Section, Setting};
use crate::sources::{VOLUMES_CA, VOLUMES_RECIPIENTS, VOLUMES_SECRET, own_volumes_secret};
use crate::unit_file::{exec_start, proxy_environment, service, timer, wanted_at_boot};

const SERVICE: &str = "/etc/systemd/system/bareplane-volumes.service";
pub(crate) const TIMER: &str = "/etc/systemd/system/bareplane-volumes.timer";
const MISSED_SERVICE: &str = "/etc/systemd/system/bareplane-volumes-missed.service";
pub(crate) const MISSED_TIMER: &str = "/etc/systemd/system/bareplane-volumes-missed.timer";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-volumes.conf";
const DOCUMENT: &str = "/etc/bareplane/agents/volumes.json";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let Setting { platform, host, .. } = setting;
    let files = [VOLUMES_SECRET, VOLUMES_CA, VOLUMES_RECIPIENTS, DOCUMENT];
    let units = [SERVICE, TIMER, MISSED_SERVICE, MISSED_TIMER, BOOT_DROP_IN];
    let mut section = Section::new(&[&files[..], &units].concat());

    let is_node = host.has_role(Role::ControlPlane) || host.has_role(Role::Worker);
    if !is_node || platform.offsite().is_none() {
        return Ok(section);
    }

    add_settings(&mut section, setting)?;

    let push = |options: &[&str]| {
        let tool = setting.tool("backup-store");
        let words = [&[&tool, "push-volumes", "--host", &host.name], options, &[DOCUMENT]].concat();
        // After a kill, a pod may be waiting for its command after the backup. A share that hangs would prevent all
        // later backups.
        format!(
            "Type=oneshot\nRestart=on-abnormal\nRestartSec=10s\nTimeoutStartSec=24h\nTimeoutStopSec=11min\nKillMode=mixed\n\
             Nice=10\nExecCondition=/usr/bin/test -e /etc/kubernetes/kubelet.conf\n{}{}",
            proxy_environment(platform),
            exec_start(&words, false)
        )
    };

    section.add(SERVICE, service("Back up the claims of this node", &push(&[])));
    // The levels keep the command's output, but not systemd's lines about each run.
    let quiet_push = format!("SyslogLevel=notice\nLogLevelMax=notice\n{}", push(&["--missed"]));
    section.add(
        MISSED_SERVICE,
        service("Back up the claims that are new, or whose backup has failed", &quiet_push),
    );

    let schedule = &platform.cluster.backup.schedule;
    section
        .add(TIMER, timer("Regular backups of claims", &format!("OnCalendar={schedule}\nPersistent=true\n")));
    section.add(
        MISSED_TIMER,
        timer("Look for claims without a backup", "OnActiveSec=1min\nOnUnitInactiveSec=5min\n"),
    );
    section.add(BOOT_DROP_IN, wanted_at_boot(&["bareplane-volumes.timer", "bareplane-volumes-missed.timer"]));
    Ok(section)
}

/// Adds the keys, and a document that has only this node's login.
fn add_settings(section: &mut Section, setting: &Setting) -> cli::Result<()> {
    let mut document =
        Platform { monitoring: None, logging: None, logins: Logins::new(), ..setting.platform.clone() };

    if let Some(login) = setting.platform.volume_login(&setting.host.name) {
        let own_secret = setting.sources.read(&own_volumes_secret(&setting.host.name))?;
        match own_secret {
            Some(secret) => section.add_secret(VOLUMES_SECRET, secret),
            None => drop(section.add_source(VOLUMES_SECRET, setting.sources)?),
        }

        let has_ca = section.add_source(VOLUMES_CA, setting.sources)?;
        let ca_file = if has_ca { Some(VOLUMES_CA.to_owned()) } else { None };
        let password = Some(format!("file:{VOLUMES_SECRET}"));
        document.logins.insert("backup".to_owned(), Login { password, ca_file, ..login });
    }

    section.add_source(VOLUMES_RECIPIENTS, setting.sources)?;
    if let Some(offsite) = &mut document.cluster.backup.offsite {
        VOLUMES_RECIPIENTS.clone_into(&mut offsite.recipients_file);
        offsite.node_logins.clear();
    }
    section.add_document(DOCUMENT, &document)
}
