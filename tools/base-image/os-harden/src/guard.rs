//! Who can log in over the network and administer the system.

use conf::accounts::{self, User};
use conf::sshd::{self, Line};
use glob::Pattern;
use node::Machine;

/// Groups whose members become root.
const ADMINISTRATORS: [&str; 3] = ["sudo", "wheel", "admin"];

/// What holds for a keyword, in lower case.
fn said(config: &[Line], keyword: &str) -> String {
    let line = sshd::first(config, keyword).map(|line| line.value.to_lowercase());
    line.or_else(|| sshd::default(keyword, (99, 0)).map(str::to_owned)).unwrap_or_default()
}

/// Whether all methods of one list of `AuthenticationMethods` will do; none if any single one is enough.
fn has_methods(config: &[Line], will_do: impl Fn(&str) -> bool) -> Option<bool> {
    let lists = said(config, "authenticationmethods");
    // `keyboard-interactive:pam` names a device.
    let is_done =
        |list: &str| list.split(',').all(|method| will_do(method.split(':').next().unwrap_or(method)));
    (!["", "any"].contains(&lists.as_str())).then(|| lists.split_whitespace().any(is_done))
}

/// Whether the daemon starts: not if each list of `AuthenticationMethods` has a method that is off.
pub(crate) fn starts(config: &[Line]) -> bool {
    let is_on = |method: &str| {
        let keyword = match method {
            "publickey" => "pubkeyauthentication",
            "password" => "passwordauthentication",
            "keyboard-interactive" => "kbdinteractiveauthentication",
            "hostbased" => "hostbasedauthentication",
            "gssapi-with-mic" => "gssapiauthentication",
            _ => return true,
        };
        said(config, keyword) == "yes"
    };
    has_methods(config, is_on) != Some(false)
}

/// The names of those who get in as root, or become it, once the accounts `locked` are locked too.
pub(crate) fn ways_in(machine: &Machine, config: &[Line], locked: &[String]) -> Vec<String> {
    let text = |path: &str| machine.text(path).ok().flatten().unwrap_or_default();
    let says = |keyword: &str| said(config, keyword);
    let groups = accounts::groups(&text("/etc/group"));
    let secrets = accounts::secrets(&text("/etc/shadow"));
    let root = says("permitrootlogin");
    let takes_keys = says("pubkeyauthentication") == "yes";
    let (takes_passwords, has_pam) = (says("passwordauthentication") == "yes", says("usepam") == "yes");
    let asks = says("kbdinteractiveauthentication") == "yes" && has_pam;
    let sudoers = sudoers(machine);
    let groups_of = |user: &User| -> Vec<String> {
        let is_in = |group: &&accounts::Group| group.id == user.group || group.members.contains(&user.name);
        groups.iter().filter(is_in).map(|group| group.name.clone()).collect()
    };
    let users = accounts::users(&text("/etc/passwd"));
    let enters = |user: &&User| {
        let is_root = user.id == 0;
        let has_password =
            secrets.iter().any(|secret| secret.name == user.name && secret.opens() && !secret.is_empty());
        let mine = groups_of(user);
        let rights: Vec<_> = sudoers.iter().filter(|line| is_about(line, &user.name, &mine)).collect();
        let has_rights = is_root
            || rights.iter().any(|line| line.contains("NOPASSWD") || has_password)
            || (has_password
                && machine.exists("/usr/bin/sudo")
                && mine.iter().any(|group| ADMINISTRATORS.contains(&group.as_str())));
        let by_key = takes_keys
            && has_key(machine, config, user)
            && (!is_root || matches!(root.as_str(), "yes" | "prohibit-password" | "without-password"));
        let may_type = !is_root || root == "yes";
        let by_password = takes_passwords && has_password && may_type;
        let by_methods = has_methods(config, |method| match method {
            "publickey" => by_key,
            "password" => by_password,
            // As a second factor PAM may ask for a code instead of the password.
            "keyboard-interactive" => asks && may_type,
            _ => false,
        });
        let is_known = by_methods.unwrap_or(by_key || by_password || (asks && has_password && may_type));
        let is_locked = locked.contains(&user.name)
            || secrets.iter().any(|secret| secret.name == user.name && secret.is_locked());
        user.has_shell()
            && has_rights
            && is_let_in(config, user, &mine)
            && is_known
            && (has_pam || !is_locked)
    };
    users.iter().filter(enters).map(|user| user.name.clone()).collect()
}

/// The lines that give rights, of sudoers and the files beside it.
fn sudoers(machine: &Machine) -> Vec<String> {
    let beside = machine.list("/etc/sudoers.d").into_iter().map(|name| format!("/etc/sudoers.d/{name}"));
    let texts = std::iter::once("/etc/sudoers".to_owned())
        .chain(beside)
        .filter_map(|path| machine.text(&path).ok()?);
    let lines: Vec<String> =
        texts.flat_map(|text| text.lines().map(|line| line.trim().to_owned()).collect::<Vec<_>>()).collect();
    lines.into_iter().filter(|line| !line.starts_with(['#', '@']) && line.contains('=')).collect()
}

fn is_about(line: &str, user: &str, groups: &[String]) -> bool {
    let Some(who) = line.split_whitespace().next() else { return false };
    who == user || who.strip_prefix('%').is_some_and(|group| groups.iter().any(|mine| mine == group))
}

/// Whether there is a key in one of the files the daemon looks into.
fn has_key(machine: &Machine, config: &[Line], user: &User) -> bool {
    let files = sshd::first(config, "authorizedkeysfile")
        .map_or(".ssh/authorized_keys .ssh/authorized_keys2", |line| &line.value);
    files.split_whitespace().any(|file| {
        let file =
            file.replace("%u", &user.name).replace("%h", &user.home).replace("%U", &user.id.to_string());
        let path = if file.starts_with('/') { file } else { format!("{}/{file}", user.home) };
        let text = machine.text(&path).ok().flatten().unwrap_or_default();
        text.lines().any(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
    })
}

/// Whether `AllowUsers` and its kin let somebody in, wherever he comes from.
fn is_let_in(config: &[Line], user: &User, groups: &[String]) -> bool {
    let lists = |keyword: &str, names: &[String]| {
        let lines = config.iter().filter(|line| line.is_for_all() && line.keyword == keyword);
        let mut patterns = lines.flat_map(|line| line.value.split_whitespace()).peekable();
        patterns.peek()?;
        let fits = |pattern: &str| {
            let pattern = pattern.split('@').next().unwrap_or(pattern);
            Pattern::new(pattern).is_ok_and(|pattern| names.iter().any(|name| pattern.matches(name)))
        };
        Some(patterns.any(fits))
    };
    let user = [user.name.clone()];
    lists("denyusers", &user) != Some(true)
        && lists("denygroups", groups) != Some(true)
        && lists("allowusers", &user) != Some(false)
        && lists("allowgroups", groups) != Some(false)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn ways(files: &[(&str, &str)], config: &str) -> Vec<String> {
        let tree = tempfile::tempdir().unwrap();
        let own = [
            (
                "etc/passwd",
                "root:x:0:0::/root:/bin/bash\nann:x:1000:1000::/home/ann:/bin/bash\nbob:x:1001:1001::/home/bob:/bin/bash\n",
            ),
            ("etc/group", "root:x:0:\nsudo:x:27:ann\nann:x:1000:\nbob:x:1001:\n"),
            ("etc/shadow", "root:*:::::::\nann:$y$a:::::::\nbob:$y$b:::::::\n"),
            ("usr/bin/sudo", ""),
        ];
        for (path, text) in own.iter().chain(files) {
            let path = tree.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let lines = sshd::read("/etc/ssh/sshd_config", config, &mut |_| Vec::new());
        ways_in(&Machine::tree(tree.path()), &lines, &[])
    }

    #[test]
    fn an_administrator_needs_a_key_or_a_password_that_the_daemon_takes() {
        let key = "ssh-ed25519 AAAA x\n";
        let keys = "PasswordAuthentication no\nKbdInteractiveAuthentication no\n";
        assert_eq!(ways(&[], ""), ["ann"]);
        assert!(ways(&[], keys).is_empty());
        assert_eq!(ways(&[("home/ann/.ssh/authorized_keys", key)], keys), ["ann"]);
        assert!(ways(&[("home/bob/.ssh/authorized_keys", key)], keys).is_empty(), "bob has no rights");
        let bob =
            [("home/bob/.ssh/authorized_keys", key), ("etc/sudoers.d/b", "bob ALL=(ALL) NOPASSWD: ALL\n")];
        assert_eq!(ways(&bob, keys), ["bob"]);
    }

    #[test]
    fn root_gets_in_as_far_as_the_daemon_lets_it() {
        let key = [("root/.ssh/authorized_keys", "ssh-ed25519 AAAA x\n")];
        let only = "PasswordAuthentication no\nKbdInteractiveAuthentication no\n";
        assert_eq!(ways(&key, only), ["root"]);
        assert!(ways(&key, &format!("{only}PermitRootLogin no\n")).is_empty());
        assert!(ways(&key, &format!("{only}AllowUsers ann\n")).is_empty());
        assert!(ways(&[("root/.ssh/authorized_keys", "# none\n")], only).is_empty());
    }

    // dev-sec/ansible-ssh-hardening#170
    #[test]
    fn a_key_is_not_enough_where_a_second_factor_is_required() {
        let key = [("home/ann/.ssh/authorized_keys", "ssh-ed25519 AAAA x\n")];
        let two = "UsePAM yes\nAuthenticationMethods publickey,keyboard-interactive:pam";
        assert_eq!(ways(&key, two), ["ann"]);
        let off = format!("KbdInteractiveAuthentication no\n{two}");
        assert!(ways(&key, &off).is_empty());
        assert_eq!(ways(&key, &format!("{off} publickey,password")), ["ann"]);
    }

    // dev-sec/ansible-ssh-hardening#114
    #[test]
    fn without_pam_a_locked_account_does_not_get_in_by_its_key() {
        let files =
            [("root/.ssh/authorized_keys", "ssh-ed25519 AAAA x\n"), ("etc/shadow", "root:!:::::::\n")];
        assert!(ways(&files, "UsePAM no\n").is_empty());
        assert_eq!(ways(&files, "UsePAM yes\n"), ["root"]);
    }
}
