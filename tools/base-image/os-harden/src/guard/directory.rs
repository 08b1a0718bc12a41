//! Logins of users from LDAP, Active Directory or another name service. Local files do not list these users,
//! so any of them may be an administrator.

use conf::authorized_keys;
use conf::sudoers::Sudoers;
use hardening::Files;

use super::daemon::{self, Session};
use super::host::Host;
use super::{Confidence, keys};

const LOCAL_SOURCES: [&str; 8] =
    ["files", "systemd", "compat", "mymachines", "altfiles", "usrfiles", "cache", "db"];
const DIRECTORY_SERVICES: [&str; 4] = ["sssd", "nslcd", "winbind", "ypbind"];

/// Returns the methods by which a directory user in the groups of sudoers can log in.
pub(super) fn logins<'a>(host: &'a Host) -> Vec<(&'a str, Confidence)> {
    if !is_configured(host) || DIRECTORY_SERVICES.iter().any(|service| host.tree.masks_unit(service)) {
        return Vec::new();
    }

    let groups = host.sudoers.iter().flat_map(Sudoers::groups).collect();
    let session = Session::new(&host.sshd_config, "", groups);
    let has_command = keys::usable_command(host, &session, "authorizedkeyscommand")
        .is_some_and(|program| !program.contains("userdbctl"));
    let is_method_usable = |method: &str| match daemon::method_name(method) {
        method if !session.offers(method) => false,
        "publickey" => has_command || keys::has_trusted_user_ca(host, &session) || has_key_file(host),
        "password" => true,
        "keyboard-interactive" => session.is_enabled("usepam"),
        "gssapi-with-mic" => host.tree.exists("/etc/krb5.keytab"),
        _ => false,
    };
    let method_lists = session.required_methods().filter(|list| list.split(',').all(is_method_usable));
    method_lists.map(|list| (list, Confidence::Unverified)).collect()
}

fn is_configured(host: &Host) -> bool {
    let nsswitch_text = host.read_text("/etc/nsswitch.conf").unwrap_or_default();
    let line = nsswitch_text.lines().find_map(|line| line.trim().strip_prefix("passwd:")).unwrap_or_default();
    let sources = line.split('#').next().unwrap_or_default().split_whitespace();

    sources.filter(|word| !word.contains(['[', ']', '='])).any(|source| match source {
        // Red Hat systems list `sss` even if they have not joined a domain.
        "sss" => {
            !host.has_programs()
                || host.tree.exists("/etc/sssd/sssd.conf")
                || !host.tree.list_directory("/etc/sssd/conf.d").is_empty()
        }
        "compat" => host
            .read_text("/etc/passwd")
            .is_some_and(|nsswitch_text| nsswitch_text.lines().any(|line| line.starts_with('+'))),
        source => !LOCAL_SOURCES.contains(&source),
    })
}

/// Whether the home of a user who is not local has a key that gives a shell.
fn has_key_file(host: &Host) -> bool {
    let patterns = ["/home/*/.ssh/authorized_keys", "/home/*/*/.ssh/authorized_keys"];
    patterns.iter().flat_map(|pattern| host.tree.glob(pattern)).any(|path| {
        host.tree
            .stat(&path)
            .is_some_and(|stat| stat.mode & 0o022 == 0 && host.users.iter().all(|user| user.uid != stat.user))
            && authorized_keys::parse_keys(&host.read_text(&path).unwrap_or_default())
                .iter()
                .any(|key| key.options.get("command").is_none())
    })
}
