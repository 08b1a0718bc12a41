//! Decides whether an administrator can still log in over SSH after the changes.

mod daemon;
mod directory;
mod host;
mod keys;
mod pam;
mod privilege;

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use conf::accounts::Expiry;
use conf::sshd;
use hardening::Files;

use self::daemon::Session;
use self::host::{Account, Host};
use self::privilege::Privilege;
use crate::staged::StagedSystem;

/// The result of the lockout check.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// If set, the changes must not be made. The text is the step that would allow them.
    pub(crate) blocking_advice: Option<&'static str>,
    pub(crate) warnings: Vec<String>,
    /// The key files on which access depends, if the changes remove another login method.
    pub(crate) key_files: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Confidence {
    /// The login may work today, so losing it counts, but it is not enough as the only login.
    Doubtful,
    /// The login is configured, but depends on something that the files do not show.
    Unverified,
    Certain,
}

/// The logins that lead to a root shell.
#[derive(Debug, Default)]
struct Logins {
    /// The best confidence for each user and authentication method.
    confidence_by_login: BTreeMap<(String, String), Confidence>,
    key_files: BTreeSet<String>,
    /// The reasons why administrators or their keys are rejected.
    rejections: BTreeSet<String>,
}

/// Compares the logins before and after the changes.
pub(crate) fn check(before: &StagedSystem, after: &StagedSystem, now: SystemTime) -> Verdict {
    let before = Host::read(before, now);
    let mut after = Host::read(after, now);
    let refuse = |advice, warnings| Verdict { blocking_advice: Some(advice), warnings, ..Verdict::default() };
    if daemon::has_enabled_methods(&before.sshd_config) && !daemon::has_enabled_methods(&after.sshd_config) {
        return refuse(
            "AuthenticationMethods requires a method that would be disabled: change it first",
            Vec::new(),
        );
    }

    if daemon::has_host_key(&before) && !daemon::has_host_key(&after) && after.tree.is_running() {
        return refuse("sshd would have no usable host key: add one first", Vec::new());
    }

    // Any user can run su. Where administrators use sudo, the others are unlikely to know root's password.
    let should_count_su = !before
        .accounts()
        .any(|account| account.user.uid != 0 && privilege::sudo_or_doas_grant(&before, &account).is_some());
    let old_logins = Logins::find(&before, should_count_su);
    let new_logins = Logins::find(&after, should_count_su);
    // A login is lost if it is gone, or less certain than before.
    let is_lost = |(login, confidence): &(&(String, String), &Confidence)| {
        new_logins.confidence_by_login.get(*login) < Some(*confidence)
    };
    let affected_users: BTreeSet<_> =
        old_logins.confidence_by_login.iter().filter(is_lost).map(|((user, _), _)| user).collect();
    if affected_users.is_empty() {
        return Verdict::default();
    }

    let best_confidence = new_logins.confidence_by_login.values().max();
    if best_confidence < Some(&Confidence::Unverified) {
        // The changes are refused. To choose the advice, test whether `UsePAM yes` would leave a certain login.
        let with_pam = sshd::parse("", "UsePAM yes\nKbdInteractiveAuthentication no", &mut |_| Vec::new());
        after.sshd_config.splice(..0, with_pam);
        let advice = if Logins::find(&after, should_count_su)
            .confidence_by_login
            .values()
            .any(|confidence| *confidence == Confidence::Certain)
        {
            "without PAM, sshd refuses the key of a locked account: set UsePAM yes first"
        } else {
            "give an administrator a key first"
        };
        return refuse(advice, new_logins.rejections.into_iter().collect());
    }

    let remaining_logins = || {
        new_logins.confidence_by_login.iter().filter(|(_, confidence)| **confidence >= Confidence::Unverified)
    };
    let locked_out_users =
        affected_users.into_iter().filter(|user| !remaining_logins().any(|((name, _), _)| name == *user));
    let mut warnings: Vec<_> =
        locked_out_users.map(|user| format!("{user} will no longer get a root shell over SSH")).collect();

    if best_confidence == Some(&Confidence::Unverified) {
        let logins: Vec<_> =
            remaining_logins().map(|((user, method), _)| format!("{user} by {method}")).collect();
        warnings.push(format!(
            "the files cannot prove that the remaining logins work, so test one: {}",
            logins.join(", ")
        ));
    }
    Verdict { blocking_advice: None, warnings, key_files: new_logins.key_files }
}

impl Logins {
    fn find(host: &Host, should_count_su: bool) -> Self {
        let mut logins = Self::default();
        if host.tree.masks_unit("ssh") {
            return logins;
        }

        for account in host.accounts() {
            let Some(privilege) =
                privilege::find_privilege(host, &account, should_count_su, &mut logins.rejections)
            else {
                continue;
            };

            for session in daemon::sessions(host, &account) {
                match check_admission(host, &account, &session) {
                    Ok(confidence) => {
                        let privilege =
                            Privilege { confidence: confidence.min(privilege.confidence), ..privilege };
                        logins.authenticate(host, &account, &session, privilege);
                    }
                    Err(reason) => {
                        logins.rejections.insert(format!("{}: {reason}", account.user.name));
                    }
                }
            }
        }

        for (method, confidence) in directory::logins(host) {
            logins.add("directory users (/etc/nsswitch.conf)", method, confidence);
        }
        logins
    }

    fn add(&mut self, user: &str, method: &str, confidence: Confidence) {
        let best_confidence =
            self.confidence_by_login.entry((user.to_owned(), method.to_owned())).or_insert(confidence);
        *best_confidence = confidence.max(*best_confidence);
    }

    /// Adds the methods, or the required sequences of methods, that succeed in a session.
    fn authenticate(&mut self, host: &Host, account: &Account, session: &Session, privilege: Privilege) {
        let root_login =
            if account.user.uid == 0 { session.value("permitrootlogin") } else { "yes" }.to_lowercase();
        if !["yes", "prohibit-password", "without-password"].contains(&root_login.as_str()) {
            return;
        }

        let keys =
            keys::find_credentials(host, account, session, privilege.needs_terminal, &mut self.rejections);
        let password_confidence = if root_login == "yes" {
            match account.shadow_entry {
                Some(secret) if secret.has_empty_password() => {
                    if session.is_enabled("permitemptypasswords") {
                        Some(Confidence::Doubtful)
                    } else {
                        None
                    }
                }
                _ if account.expiry == Expiry::Password => {
                    if account.has_password() {
                        Some(Confidence::Doubtful)
                    } else {
                        None
                    }
                }
                _ => host.password_confidence(account),
            }
        } else {
            None
        };

        for method_list in session.required_methods() {
            // Each `publickey` of a list needs another key.
            let mut unused_keys = keys.iter();
            let method_confidence = |method: &str| match daemon::method_name(method) {
                method if !session.offers(method) => None,
                "publickey" => unused_keys.next().map(|key| key.confidence),
                "password" => password_confidence,
                // As a second factor, PAM may ask for a code instead of the password.
                "keyboard-interactive" if session.is_enabled("usepam") && root_login == "yes" => {
                    password_confidence.or(method_list.contains(',').then_some(Confidence::Unverified))
                }
                "gssapi-with-mic" => {
                    if host.tree.exists("/etc/krb5.keytab") {
                        Some(Confidence::Unverified)
                    } else {
                        None
                    }
                }
                "hostbased" => Some(Confidence::Doubtful),
                _ => None,
            };

            // A sequence is as reliable as its weakest method, and fails if one of them does: `None` sorts first.
            let Some(confidence) = method_list.split(',').map(method_confidence).min().flatten() else {
                continue;
            };
            let confidence = confidence.min(privilege.confidence);
            self.add(&account.user.name, method_list, confidence);
            if confidence == Confidence::Certain && method_list.contains("publickey") {
                self.key_files.extend(keys.iter().filter_map(|key| key.file.clone()));
            }
        }
    }
}

/// Checks the conditions that can deny a shell to an authenticated user: shell, expiry, sshd's lists, PAM and
/// locks.
fn check_admission(host: &Host, account: &Account, session: &Session) -> Result<Confidence, &'static str> {
    if !host.has_working_shell(account) {
        return Err("the account has no usable shell");
    }
    if account.expiry == Expiry::Account {
        return Err("the account has expired");
    }

    let confidence = session.check_admission()?;
    if session.is_enabled("usepam") {
        Ok(pam::check_admission(host, account, &session.client)?.min(confidence))
    } else if account.is_locked() {
        Err("the account is locked")
    } else {
        Ok(confidence)
    }
}

#[cfg(test)]
mod tests;
