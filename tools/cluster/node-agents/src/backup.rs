//! Renders the step that copies each backup of the timer off the machine.

use platform::Role;

use crate::section::{Section, Setting};
use crate::sources::{BACKUP_CA, BACKUP_RECIPIENTS, BACKUP_SECRET};
use crate::unit_file::{HEADER, exec_start, proxy_environment};

pub(crate) const DROP_IN: &str = "/etc/systemd/system/bareplane-backup.service.d/50-offsite.conf";
const DOCUMENT: &str = "/etc/bareplane/agents/backup.json";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let mut section = Section::new(&[BACKUP_SECRET, BACKUP_CA, BACKUP_RECIPIENTS, DOCUMENT, DROP_IN]);
    // The flow takes a backup whenever this document changes, so it has little else.
    let mut platform = platform::Platform { monitoring: None, logging: None, ..setting.platform.clone() };
    let offsite = platform.cluster.backup.offsite.as_mut();
    if !setting.host.has_role(Role::ControlPlane) {
        return Ok(section);
    }

    let Some(offsite) = offsite else {
        return Ok(section);
    };

    section.add_source(BACKUP_RECIPIENTS, setting.sources)?;
    BACKUP_RECIPIENTS.clone_into(&mut offsite.recipients_file);
    offsite.node_logins.clear();
    platform.logins.retain(|name, _| name == "backup" && offsite.url.starts_with("s3://"));

    for login in platform.logins.values_mut() {
        login.password = if section.add_source(BACKUP_SECRET, setting.sources)? {
            Some(format!("file:{BACKUP_SECRET}"))
        } else {
            None
        };
        login.ca_file =
            if section.add_source(BACKUP_CA, setting.sources)? { Some(BACKUP_CA.to_owned()) } else { None };
    }

    section.add_document(DOCUMENT, &platform)?;
    let proxy = proxy_environment(&platform);
    let push = exec_start(&[&setting.tool("backup-store"), "push", DOCUMENT], false);

    // Without a limit, a share that hangs would prevent all later backups.
    section.add(DROP_IN, format!("{HEADER}[Service]\nTimeoutStartSec=6h\n{proxy}{push}"));
    Ok(section)
}
