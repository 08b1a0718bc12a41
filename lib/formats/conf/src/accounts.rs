//! `/etc/passwd`, `/etc/group` and `/etc/shadow`: who has an account.

/// An account of `/etc/passwd`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its line, from 1.
    pub line: u32,
    /// Its name.
    pub name: String,
    /// `x` where the password is in `/etc/shadow`.
    pub password: String,
    /// Its number.
    pub id: u32,
    /// The number of its group.
    pub group: u32,
    /// Its home directory.
    pub home: String,
    /// What is started when it logs in; nothing stands for `/bin/sh`.
    pub shell: String,
}

/// A group of `/etc/group`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Its line, from 1.
    pub line: u32,
    /// Its name.
    pub name: String,
    /// Its number.
    pub id: u32,
    /// Who is in it, beside those whose own group it is.
    pub members: Vec<String>,
}

/// A password of `/etc/shadow`.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    /// Its line, from 1.
    pub line: u32,
    /// Whose it is.
    pub name: String,
    /// The hash; never printed.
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
    /// The password expired so long ago that it can no longer be changed.
    Inactive,
    /// The account has expired.
    Account,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secret").field("line", &self.line).field("name", &self.name).finish_non_exhaustive()
    }
}

impl User {
    /// Whether somebody can work with it once logged in.
    pub fn has_shell(&self) -> bool {
        let program = self.shell.rsplit('/').next().unwrap_or_default();
        !matches!(program, "nologin" | "false" | "true" | "sync" | "shutdown" | "halt")
    }
}

impl Secret {
    /// Returns what has expired on a day, counted from 1970-01-01.
    pub fn expiry(&self, today: i64) -> Expiry {
        let age = self.changed_on.map(|day| today.saturating_sub(day));
        let overdue =
            age.zip(self.max_age_days).map(|(age, max)| age.saturating_sub(max)).filter(|days| *days > 0);
        match overdue {
            _ if self.expires_on.is_some_and(|day| today >= day) => Expiry::Account,
            _ if self.changed_on == Some(0) => Expiry::Password,
            Some(days) if self.inactive_days.is_some_and(|limit| days > limit) => Expiry::Inactive,
            Some(_) => Expiry::Password,
            None => Expiry::Valid,
        }
    }

    /// Whether anybody gets in without a password.
    pub fn is_empty(&self) -> bool {
        self.hash.is_empty()
    }

    /// Whether it is locked, as by `passwd -l`: an SSH daemon without PAM refuses its keys too (sshd(8)).
    pub fn is_locked(&self) -> bool {
        self.hash.starts_with('!')
    }

    /// Whether there is a password that gets in: what is locked begins with `!` or `*`.
    pub fn opens(&self) -> bool {
        !self.hash.starts_with(['!', '*'])
    }
}

/// The accounts of a passwd file; lines that are none are passed over, as getpwent(3) does.
pub fn users(text: &str) -> Vec<User> {
    let user = |(line, fields): (u32, Vec<&str>)| {
        let [name, password, id, group, _, home, shell] = fields[..] else { return None };
        Some(User {
            line,
            name: name.to_owned(),
            password: password.to_owned(),
            id: id.parse().ok()?,
            group: group.parse().ok()?,
            home: home.to_owned(),
            shell: shell.to_owned(),
        })
    };
    rows(text).filter_map(user).collect()
}

/// The groups of a group file.
pub fn groups(text: &str) -> Vec<Group> {
    let group = |(line, fields): (u32, Vec<&str>)| {
        let [name, _, id, members] = fields[..] else { return None };
        let members = members.split(',').filter(|member| !member.is_empty()).map(str::to_owned).collect();
        Some(Group { line, name: name.to_owned(), id: id.parse().ok()?, members })
    };
    rows(text).filter_map(group).collect()
}

/// The passwords of a shadow file.
pub fn secrets(text: &str) -> Vec<Secret> {
    let secret = |(line, fields): (u32, Vec<&str>)| {
        let [name, hash, ..] = fields[..] else { return None };
        let days = |index: usize| fields.get(index)?.parse().ok().filter(|days: &i64| *days >= 0);
        Some(Secret {
            line,
            name: name.to_owned(),
            hash: hash.to_owned(),
            changed_on: days(2),
            max_age_days: days(4),
            inactive_days: days(6),
            expires_on: days(7),
        })
    };
    rows(text).filter_map(secret).collect()
}

/// A shadow file in which nobody gets into this account without a password any more.
pub fn locked(text: &str, user: &str) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let hash = line.strip_prefix(user).and_then(|rest| rest.strip_prefix(':'));
        match hash.filter(|hash| hash.is_empty() || hash.starts_with([':', '\r', '\n'])) {
            Some(rest) => format!("{user}:!{rest}"),
            None => line.to_owned(),
        }
    });
    lines.collect()
}

fn rows(text: &str) -> impl Iterator<Item = (u32, Vec<&str>)> {
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#') && !line.is_empty());
    lines.map(|(number, line)| (number, line.split(':').collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_read_with_its_group_and_its_shell() {
        let users = users("root:x:0:0:root:/root:/bin/bash\nsync:x:4:65534::/bin:/bin/sync\n+::::::\nx:y\n");
        assert_eq!(users.len(), 2);
        assert!(users[0].has_shell() && !users[1].has_shell());
        assert_eq!((users[1].line, users[1].group), (2, 65534));
        assert_eq!(groups("sudo:x:27:ann,bob\nadm:x:4:\n")[0].members, ["ann", "bob"]);
    }

    #[test]
    fn passwords_and_accounts_expire_by_their_dates() {
        let expiry = |dates: &str| secrets(&format!("ann:*:{dates}:"))[0].expiry(100);
        let found =
            [":::::", "10:0:90:7::101", "0:::::", "10:0:89:7::", "10:0:80:7:9:", "10:::::100"].map(expiry);
        let (valid, password) = (Expiry::Valid, Expiry::Password);
        assert_eq!(found, [valid, valid, password, password, Expiry::Inactive, Expiry::Account]);
    }

    #[test]
    fn no_password_is_not_a_locked_one() {
        let text = "root:*:1::::::\nann::1::::::\nannie:$y$x:1::::::\nbob:!$6$y:1::::::\n";
        let found: Vec<_> = secrets(text).iter().map(|secret| (secret.is_empty(), secret.opens())).collect();
        assert_eq!(found, [(false, false), (true, true), (false, true), (false, false)]);
        assert_eq!(locked(text, "ann"), text.replace("ann::", "ann:!:"));
        assert!(!format!("{:?}", secrets(text)).contains("$y$"));
    }
}
