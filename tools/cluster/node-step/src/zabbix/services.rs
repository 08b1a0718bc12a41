//! Configures the Zabbix server and its web interface, and keeps them running.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use cli::Context;
use cluster_records::zabbix::{DUMP_PATH, Secrets};
use platform::monitor::WEB_PORT;
use records::Action;

use super::ensure_file;
use crate::reset::{list, remove};
use crate::step::{Result, Step, exists, read_file};

pub(super) const CERTIFICATE: &str = "/var/lib/bareplane/zabbix/server.crt";
const KEY: &str = "/var/lib/bareplane/zabbix/server.key";
/// It exists from before a file changes until the services have read it.
const RESTART_MARKER: &str = "/var/lib/bareplane/zabbix/restart-due";

fn nginx_site(secrets: &Secrets) -> String {
    let any_address: IpAddr = match secrets.address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    include_str!("../../templates/zabbix-nginx.conf")
        .replace("@listen@", &SocketAddr::new(any_address, WEB_PORT).to_string())
        .replace("@certificate@", CERTIFICATE)
        .replace("@key@", KEY)
        .replace("@dump@", DUMP_PATH)
        .replace("@token@", &secrets.backup_token)
}

/// The unit of PHP has its version in its name.
fn units() -> Vec<String> {
    let versions = list("/etc/php").into_iter().filter(|path| exists(&format!("{path}/fpm")));
    let php = versions.map(|path| format!("php{}-fpm.service", path.trim_start_matches("/etc/php/")));
    php.chain(["nginx.service".to_owned(), "zabbix-server.service".to_owned()]).collect()
}

pub(super) fn ensure(step: &mut Step, secrets: &Secrets, mail_ca: &str) -> Result {
    let site = nginx_site(secrets);
    // With a directory of CAs, the server ignores the system's.
    let mut server = include_str!("../../templates/zabbix-server.conf").to_owned();
    server += if mail_ca.is_empty() {
        "SSLCALocation=/etc/ssl/certs\n"
    } else {
        "SSLCALocation=/etc/zabbix/bareplane-ca\n"
    };

    let files = [
        (CERTIFICATE, secrets.certificate.as_str(), 0o644),
        (KEY, &secrets.key, 0o600),
        ("/etc/zabbix/bareplane-ca/mail.crt", mail_ca, 0o644),
        ("/etc/zabbix/zabbix.conf.php", include_str!("../../templates/zabbix.conf.php"), 0o644),
        ("/etc/zabbix/zabbix_server.conf.d/bareplane.conf", &server, 0o644),
        ("/etc/nginx/conf.d/bareplane-zabbix.conf", &site, 0o600),
    ];

    let is_stale =
        exists(RESTART_MARKER) || files.iter().any(|(path, content, _)| read_file(path) != *content);
    if is_stale && step.is_apply() {
        fs::write(RESTART_MARKER, "").context(format!("writing {RESTART_MARKER}"))?;
    }
    for (path, content, mode) in files {
        ensure_file(step, path, content, mode)?;
    }

    if is_stale {
        // The package's welcome page would be served without TLS.
        remove(step, &["/etc/nginx/sites-enabled/default"])?;
    }

    for unit in units() {
        if is_stale || !step.unit("is-active", &unit) || !step.unit("is-enabled", &unit) {
            step.change(&unit, Action::Update, |step| {
                step.call(&["systemctl", "-q", "enable", &unit])?;
                step.call(&["systemctl", "restart", &unit])
            })?;
        }
    }

    if is_stale && step.is_apply() {
        files::remove(RESTART_MARKER.as_ref()).context("removing")?;
    }
    Ok(())
}
