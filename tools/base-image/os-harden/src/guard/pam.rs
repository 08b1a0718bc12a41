//! The parts of the PAM configuration that decide whether an account is admitted (pam.d(5)).

use conf::accounts::Expiry;
use hardening::Files;
use hardening::pam::{self, Entry};

use super::Confidence;
use super::daemon::matches_client;
use super::host::{Account, Host};

/// Returns the rules of one management group of a service; none if they cannot be read.
fn read_stack(host: &Host, service: &str, group: &str) -> Vec<Entry> {
    pam::read_stack(host.tree, service, group).unwrap_or_default()
}

/// Whether sshd's PAM stack checks passwords against a remote server, such as Kerberos, LDAP or RADIUS.
pub(super) fn has_remote_passwords(host: &Host) -> bool {
    let modules = ["pam_krb5.so", "pam_ldap.so", "pam_radius_auth.so", "pam_tacplus.so", "pam_winbind.so"];
    read_stack(host, "sshd", "auth").iter().any(|line| modules.iter().any(|module| line.has_module(module)))
}

pub(super) fn accepts_empty_password(host: &Host) -> bool {
    let lines = read_stack(host, "sudo", "auth");
    lines.is_empty() || lines.iter().flat_map(|line| &line.arguments).any(|word| word == "nullok")
}

/// Evaluates the account stack of sshd, which also runs after a login by key.
pub(super) fn check_admission(
    host: &Host,
    account: &Account,
    client: &str,
) -> Result<Confidence, &'static str> {
    let mut confidence = match account.expiry {
        Expiry::Valid => Confidence::Certain,
        // The login continues only after a password change, which needs the old password.
        Expiry::Password if account.has_password() => Confidence::Doubtful,
        _ => return Err("the password has expired, which PAM also enforces for keys"),
    };

    let mut may_be_skipped = false;
    for line in read_stack(host, "sshd", "account") {
        let control = line.control.as_str();
        if !["required", "requisite"].contains(&control) {
            may_be_skipped |= control != "optional";
        } else if line.has_module("pam_deny.so") && !may_be_skipped {
            return Err("PAM denies all accounts to sshd");
        } else if line.has_module("pam_nologin.so")
            && account.user.uid != 0
            && host.tree.exists("/etc/nologin")
        {
            confidence = Confidence::Doubtful;
        } else if line.has_module("pam_access.so") && !is_granted_access(host, account, client) {
            return Err("pam_access denies the account");
        } else if ["pam_listfile.so", "pam_succeed_if.so", "pam_time.so"]
            .iter()
            .any(|module| line.has_module(module))
        {
            confidence = confidence.min(Confidence::Unverified);
        }
    }

    Ok(confidence)
}

/// Returns permission, users and origins of each line of access.conf(5).
fn access_rules(host: &Host) -> Vec<[String; 3]> {
    let is_used = |line: &Entry| line.has_module("pam_access.so");
    let Some(module) = read_stack(host, "sshd", "account").into_iter().find(is_used) else {
        return Vec::new();
    };
    let patterns = match module.argument("accessfile") {
        Some(file) => vec![file],
        None => vec!["/etc/security/access.conf", "/etc/security/access.d/*.conf"],
    };
    let access_conf_texts =
        patterns.iter().flat_map(|pattern| host.tree.glob(pattern)).filter_map(|path| host.read_text(&path));

    let parse_rule = |line: &str| {
        line.splitn(3, ':').map(|field| field.trim().to_owned()).collect::<Vec<_>>().try_into().ok()
    };

    access_conf_texts
        .flat_map(|text| {
            text.lines()
                .filter(|line| line.starts_with(['+', '-']))
                .filter_map(parse_rule)
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Converts an origin to a pattern: a trailing dot marks a network prefix.
fn origin_pattern(origin: &str) -> String {
    if origin.ends_with('.') { format!("{origin}*") } else { origin.to_owned() }
}

/// Returns the origins that access.conf names.
pub(super) fn source_patterns(host: &Host) -> Vec<String> {
    access_rules(host)
        .iter()
        .flat_map(|[_, _, origins]| origins.split_whitespace().map(origin_pattern))
        .collect()
}

/// Evaluates access.conf: the first line that matches both user and origin decides.
fn is_granted_access(host: &Host, account: &Account, client: &str) -> bool {
    let is_user =
        |word: &str| word == account.user.name || account.is_in_group(word.trim_matches(['(', ')']));
    let is_origin = |word: &str| matches_client(&origin_pattern(word), client);
    let rule = access_rules(host)
        .into_iter()
        .find(|[_, users, origins]| is_listed(users, &is_user) && is_listed(origins, &is_origin));
    rule.is_none_or(|[permission, ..]| permission == "+")
}

fn is_listed(list: &str, is_match: &dyn Fn(&str) -> bool) -> bool {
    let (list, exceptions) = list.split_once("EXCEPT").unwrap_or((list, ""));
    list.split([' ', '\t', ',']).any(|word| word == "ALL" || (!word.is_empty() && is_match(word)))
        && !is_listed(exceptions, is_match)
}
