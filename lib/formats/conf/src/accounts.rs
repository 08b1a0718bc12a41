//! Parsers for the account databases `/etc/passwd`, `/etc/group` and `/etc/shadow`.

/// An entry in `/etc/passwd`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The 1-based line number.
    pub line: u32,
    /// The login name.
    pub name: String,
    /// The password field, which is `x` if the hash is in `/etc/shadow`.
    pub password: String,
    /// The user ID.
    pub uid: u32,
    /// The ID of the primary group.
    pub gid: u32,
    /// The home directory.
    pub home: String,
    /// The login shell. An empty value means `/bin/sh`.
    pub shell: String,
}

/// An entry in `/etc/group`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The 1-based line number.
    pub line: u32,
    /// The group name.
    pub name: String,
    /// The group ID.
    pub gid: u32,
    /// The supplementary members. Users who have this as their primary group need not be listed.
    pub members: Vec<String>,
}

/// An entry in `/etc/shadow`.
#[derive(Clone, PartialEq, Eq)]
pub struct ShadowEntry {
    /// The 1-based line number.
    pub line: u32,
    /// The login name.
    pub name: String,
    /// The password hash, which `Debug` output omits.
    hash: String,
    changed_on: Option<i64>,
    max_age_days: Option<i64>,
    inactive_days: Option<i64>,
    expires_on: Option<i64>,
}

/// The effect of the dates in `/etc/shadow` on a login (shadow(5)).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// Nothing has expired.
    Valid,
    /// The password must be changed at the next login.
    Password,
    /// The password expired and the inactivity period has passed, so it can no longer be changed.
    Inactive,
    /// The account has expired.
    Account,
}

impl std::fmt::Debug for ShadowEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secret").field("line", &self.line).field("name", &self.name).finish_non_exhaustive()
    }
}

impl User {
    /// Whether the login shell is interactive, unlike `nologin`, `false` and similar programs.
    pub fn has_shell(&self) -> bool {
        let program = self.shell.rsplit('/').next().unwrap_or_default();
        !matches!(program, "nologin" | "false" | "true" | "sync" | "shutdown" | "halt")
    }
}

impl ShadowEntry {
    /// Returns the expiry state on `today`, given in days since 1970-01-01.
    pub fn expiry(&self, today: i64) -> Expiry {
        let password_age_days = self.changed_on.map(|day| today.saturating_sub(day));
        let overdue_days = password_age_days
            .zip(self.max_age_days)
            .map(|(password_age_days, max)| password_age_days.saturating_sub(max))
            .filter(|days| *days > 0);
        if self.expires_on.is_some_and(|day| today >= day) {
            return Expiry::Account;
        }

        // In shadow(5), day 0 means that the user must change the password at the next login.
        if self.changed_on == Some(0) {
            return Expiry::Password;
        }
        match overdue_days {
            Some(days) if self.inactive_days.is_some_and(|limit| days > limit) => Expiry::Inactive,
            Some(_) => Expiry::Password,
            None => Expiry::Valid,
        }
    }

    /// Whether the password is empty, which allows a login without one.
    pub fn has_empty_password(&self) -> bool {
        self.hash.is_empty()
    }

    /// Whether the account is locked, as by `passwd -l`. Without PAM, sshd then also rejects the account's
    /// keys (sshd(8)).
    pub fn is_locked(&self) -> bool {
        self.hash.starts_with('!')
    }

    /// Whether password login is possible, that is, the hash does not start with `!` or `*`.
    pub fn allows_password_login(&self) -> bool {
        !self.hash.starts_with(['!', '*'])
    }
}

/// Parses a passwd file. Skips malformed lines, as getpwent(3) does.
pub fn parse_passwd(text: &str) -> Vec<User> {
    let parse_user = |(line, fields): (u32, Vec<&str>)| {
        let [name, password, uid, gid, _, home, shell] = fields[..] else { return None };
        Some(User {
            line,
            name: name.to_owned(),
            password: password.to_owned(),
            uid: uid.parse().ok()?,
            gid: gid.parse().ok()?,
            home: home.to_owned(),
            shell: shell.to_owned(),
        })
    };
    split_fields(text).filter_map(parse_user).collect()
}

/// Parses a group file, skipping malformed lines.
pub fn parse_group(text: &str) -> Vec<Group> {
    let parse_line = |(line, fields): (u32, Vec<&str>)| {
        let [name, _, id, members] = fields[..] else { return None };
        let members = members.split(',').filter(|member| !member.is_empty()).map(str::to_owned).collect();
        Some(Group { line, name: name.to_owned(), gid: id.parse().ok()?, members })
    };
    split_fields(text).filter_map(parse_line).collect()
}

/// Parses a shadow file, skipping malformed lines.
pub fn parse_shadow(text: &str) -> Vec<ShadowEntry> {
    let parse_entry = |(line, fields): (u32, Vec<&str>)| {
        let [name, hash, ..] = fields[..] else { return None };
        let parse_days_field = |index: usize| fields.get(index)?.parse().ok().filter(|days: &i64| *days >= 0);

        Some(ShadowEntry {
            line,
            name: name.to_owned(),
            hash: hash.to_owned(),
            changed_on: parse_days_field(2),
            max_age_days: parse_days_field(4),
            inactive_days: parse_days_field(6),
            expires_on: parse_days_field(7),
        })
    };
    split_fields(text).filter_map(parse_entry).collect()
}

/// Returns the shadow file with the password of `user` locked if it was empty.
pub fn lock_empty_password(text: &str, user: &str) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let hash = line.strip_prefix(user).and_then(|rest| rest.strip_prefix(':'));
        match hash.filter(|hash| hash.is_empty() || hash.starts_with([':', '\r', '\n'])) {
            Some(rest) => format!("{user}:!{rest}"),
            None => line.to_owned(),
        }
    });
    lines.collect()
}

fn split_fields(text: &str) -> impl Iterator<Item = (u32, Vec<&str>)> {
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#') && !line.is_empty());
    lines.map(|(number, line)| (number, line.split(':').collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_users_with_group_and_shell() {
        let users =
            parse_passwd("root:x:0:0:root:/root:/bin/bash\nsync:x:4:65534::/bin:/bin/sync\n+::::::\nx:y\n");
        assert_eq!(users.len(), 2);
        assert!(users[0].has_shell() && !users[1].has_shell());
        assert_eq!((users[1].line, users[1].gid), (2, 65534));
        assert_eq!(parse_group("sudo:x:27:ann,bob\nadm:x:4:\n")[0].members, ["ann", "bob"]);
    }

    #[test]
    fn passwords_and_accounts_expire_by_their_dates() {
        let expiry = |dates: &str| parse_shadow(&format!("ann:*:{dates}:"))[0].expiry(100);
        let states =
            [":::::", "10:0:90:7::101", "0:::::", "10:0:89:7::", "10:0:80:7:9:", "10:::::100"].map(expiry);
        let valid = Expiry::Valid;
        let password = Expiry::Password;
        assert_eq!(states, [valid, valid, password, password, Expiry::Inactive, Expiry::Account]);
    }

    #[test]
    fn distinguishes_empty_and_locked_passwords() {
        let shadow_text = "root:*:1::::::\nann::1::::::\nannie:$y$x:1::::::\nbob:!$6$y:1::::::\n";
        let states: Vec<_> = parse_shadow(shadow_text)
            .iter()
            .map(|entry| (entry.has_empty_password(), entry.allows_password_login()))
            .collect();
        assert_eq!(states, [(false, false), (true, true), (false, true), (false, false)]);
        assert_eq!(lock_empty_password(shadow_text, "ann"), shadow_text.replace("ann::", "ann:!:"));
        assert!(!format!("{:?}", parse_shadow(shadow_text)).contains("$y$"));
    }
}
