//! Evaluates sudoers(5) to find whether a user can become root, and with which password.
//!
//! The last matching entry decides, in lists as well as among rules. Malformed lines are skipped, as
//! sudo does since 1.9.3.
//!
//! ```
//! use conf::sudoers::{Caller, Password, Sudoers};
//! let text = "ann ALL=(ALL) NOPASSWD: ALL\nbob ALL=/usr/bin/uptime\n";
//! let sudoers = Sudoers::parse("/etc/sudoers", text, &mut |_| Vec::new());
//! let grant = |name| sudoers.root_access(&Caller { name, ..Caller::default() });
//! assert_eq!(grant("ann").map(|grant| grant.password), Some(Password::None));
//! assert_eq!(grant("bob"), None);
//! ```

mod parse;

use std::collections::{BTreeMap, BTreeSet};

use values::wildcard::Syntax;

/// Commands that give full control of the host when run as root. `env` represents any other command, since
/// denying shells after `ALL` restricts nothing.
const ROOT_COMMANDS: [&str; 6] = ["/bin/sh", "/bin/bash", "/bin/dash", "/bin/zsh", "/bin/su", "/bin/env"];
/// Arguments with which these commands still start a root shell.
const SHELL_ARGUMENTS: [&str; 8] = ["", "\"\"", "*", "-", "-i", "-l", "root", "- root"];

/// The rules of a sudoers file and of the files that it includes.
#[derive(Debug, Default)]
pub struct Sudoers {
    aliases: BTreeMap<(ListKind, String), Vec<ListItem>>,
    rules: Vec<Rule>,
    defaults: Vec<Defaults>,
}

/// The target of an `@include` or `@includedir` directive.
#[derive(Clone, Copy, Debug)]
pub enum Include<'a> {
    /// One file; `%h` in its path is the short host name.
    File(&'a str),
    /// The files of a directory, except those whose name has a `.` or ends with `~`.
    Directory(&'a str),
}

/// The user who runs sudo.
#[derive(Clone, Copy, Debug, Default)]
pub struct Caller<'a> {
    /// The login name.
    pub name: &'a str,
    /// The user ID.
    pub id: u32,
    /// The name and ID of each of the user's groups.
    pub groups: &'a [(String, u32)],
    /// The host name, if known.
    pub host: Option<&'a str>,
    /// The time as `YYYYMMDDHHMMSS`, in UTC.
    pub now: &'a str,
    /// Whether to assume a match for entries that the files alone cannot resolve: netgroups, addresses, and
    /// hosts if the host name is unknown.
    pub should_match_unresolved: bool,
}

/// The conditions under which sudo gives a root shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The password that sudo prompts for.
    pub password: Password,
    /// Whether `requiretty` is set.
    pub needs_terminal: bool,
}

/// The password that sudo prompts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Password {
    /// `NOPASSWD`, `!authenticate` or `exempt_group`.
    None,
    /// The caller's own password.
    Own,
    /// The root password, because of `rootpw`, `targetpw` or `runaspw`.
    Root,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ListKind {
    User,
    Host,
    Runas,
    Command,
}

#[derive(Clone, Debug)]
struct ListItem {
    is_negated: bool,
    name: String,
}

/// One command of a user specification, with the run-as list, tags and options inherited from earlier
/// commands.
#[derive(Clone, Debug, Default)]
struct Rule {
    users: Vec<ListItem>,
    hosts: Vec<ListItem>,
    /// The run-as users. `None` means root.
    runas: Option<Vec<ListItem>>,
    needs_password: Option<bool>,
    not_before: Option<String>,
    not_after: Option<String>,
    command: Vec<ListItem>,
}

#[derive(Debug)]
struct Defaults {
    scope: Option<(ListKind, Vec<ListItem>)>,
    /// Flags, and options as `name=value`.
    settings: Vec<ListItem>,
}

impl Sudoers {
    /// Parses a file and the files that it includes. `include` returns the path and text of each file that a
    /// directive names, in order.
    pub fn parse(path: &str, text: &str, include: &mut dyn FnMut(Include) -> Vec<(String, String)>) -> Self {
        let mut sudoers = Self::default();
        parse::parse_file(&mut sudoers, path, text, &mut vec![path.to_owned()], include);
        sudoers
    }

    /// Returns the groups that rules and user aliases name.
    pub fn groups(&self) -> BTreeSet<&str> {
        let user_aliases = self.aliases.iter().filter(|((kind, _), _)| *kind == ListKind::User);
        let user_lists =
            self.rules.iter().map(|rule| &rule.users).chain(user_aliases.map(|(_, items)| items));
        let items = user_lists.flatten().filter(|item| !item.is_negated);
        items.filter_map(|item| Some(item.name.strip_prefix('%')?.trim_start_matches(':'))).collect()
    }

    /// Returns the easiest way for the caller to get a root shell, if there is one.
    pub fn root_access(&self, caller: &Caller) -> Option<Grant> {
        let applies_to_caller = |rule: &&Rule| {
            self.list_matches(ListKind::User, &rule.users, caller)
                && self.list_matches(ListKind::Host, &rule.hosts, caller)
                && rule.runas.as_ref().is_none_or(|runas| self.list_matches(ListKind::Runas, runas, caller))
                && rule.not_before.as_deref().is_none_or(|time| time <= caller.now)
                && rule.not_after.as_deref().is_none_or(|time| time >= caller.now)
        };
        let rules: Vec<_> = self.rules.iter().filter(applies_to_caller).collect();

        // For each command, the last rule that mentions it allows or denies it. Collect the passwords of those allowed.
        let passwords = ROOT_COMMANDS.iter().filter_map(|command| {
            let is_match = |name: &str| matches_command(name, command);
            let (rule, is_allowed) = rules.iter().rev().find_map(|rule| {
                Some((
                    rule,
                    self.evaluate_list(ListKind::Command, &rule.command, &is_match, &mut BTreeSet::new())?,
                ))
            })?;
            if is_allowed { Some(self.required_password(rule, caller)) } else { None }
        });
        Some(Grant {
            password: passwords.min()?,
            needs_terminal: self.flag_value("requiretty", caller) == Some(true),
        })
    }

    fn required_password(&self, rule: &Rule, caller: &Caller) -> Password {
        let exempt_group =
            self.settings(caller).filter_map(|item| item.name.strip_prefix("exempt_group=")).last();
        let is_exempt = caller.groups.iter().any(|(name, _)| Some(name.as_str()) == exempt_group);

        if is_exempt || rule.needs_password.or_else(|| self.flag_value("authenticate", caller)) == Some(false)
        {
            Password::None
        } else if ["rootpw", "targetpw", "runaspw"]
            .iter()
            .any(|flag| self.flag_value(flag, caller) == Some(true))
        {
            Password::Root
        } else {
            Password::Own
        }
    }

    fn settings(&self, caller: &Caller) -> impl Iterator<Item = &ListItem> {
        let applies_to_caller = |defaults: &&Defaults| {
            defaults.scope.as_ref().is_none_or(|(kind, items)| self.list_matches(*kind, items, caller))
        };
        self.defaults.iter().filter(applies_to_caller).flat_map(|defaults| &defaults.settings)
    }

    fn flag_value(&self, name: &str, caller: &Caller) -> Option<bool> {
        self.settings(caller).filter(|item| item.name == name).last().map(|item| !item.is_negated)
    }

    fn list_matches(&self, kind: ListKind, items: &[ListItem], caller: &Caller) -> bool {
        let is_match = |name: &str| match kind {
            ListKind::User => matches_user(name, caller),
            ListKind::Host => matches_host(name, caller),
            ListKind::Runas => ["root", "#0", "%root", "%#0"].contains(&name),
            ListKind::Command => false,
        };
        self.evaluate_list(kind, items, &is_match, &mut BTreeSet::new()) == Some(true)
    }

    /// Returns whether the last matching item allows or denies. `visited` holds the aliases that did not
    /// match or are being expanded.
    fn evaluate_list<'a>(
        &'a self,
        kind: ListKind,
        items: &'a [ListItem],
        is_match: &dyn Fn(&str) -> bool,
        visited: &mut BTreeSet<&'a str>,
    ) -> Option<bool> {
        items.iter().rev().find_map(|item| {
            let is_allowed = match self.aliases.get(&(kind, item.name.clone())) {
                Some(_) if !visited.insert(&item.name) => None,
                Some(members) => self.evaluate_list(kind, members, is_match, visited),
                None => {
                    if item.name == "ALL" || is_match(&item.name) {
                        Some(true)
                    } else {
                        None
                    }
                }
            };
            Some(is_allowed? != item.is_negated)
        })
    }
}

fn matches_user(name: &str, caller: &Caller) -> bool {
    let matches_name_or_id = |pattern: &str, name: &str, id: u32| match pattern.strip_prefix('#') {
        Some(number) => number.parse() == Ok(id),
        None => pattern.eq_ignore_ascii_case(name),
    };
    if name.starts_with('+') || name.starts_with("%:") {
        return caller.should_match_unresolved;
    }
    match name.strip_prefix('%') {
        Some(group) => caller.groups.iter().any(|(name, id)| matches_name_or_id(group, name, *id)),
        None => matches_name_or_id(name, caller.name, caller.id),
    }
}

fn matches_host(name: &str, caller: &Caller) -> bool {
    let is_address = name.chars().all(|c| c.is_ascii_digit() || "./".contains(c));
    match caller.host.filter(|_| !is_address && !name.starts_with('+')) {
        Some(host) => {
            let host = if name.contains('.') { host } else { host.split('.').next().unwrap_or(host) };
            Syntax::Glob.matches(&name.to_lowercase(), &host.to_lowercase())
        }
        None => caller.should_match_unresolved,
    }
}

/// Whether a command entry allows `command` to start a shell. `/usr/bin` and `/bin` count as the same
/// directory.
fn matches_command(entry: &str, command: &str) -> bool {
    let (path, arguments) = entry.split_once(char::is_whitespace).unwrap_or((entry, ""));
    let path = path.trim_prefix("/usr");
    let is_in_directory =
        path.ends_with('/') && command.strip_prefix(path).is_some_and(|name| !name.contains('/'));
    (is_in_directory || Syntax::Glob.matches(path, command)) && SHELL_ARGUMENTS.contains(&arguments.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn password(text: &str) -> Option<Password> {
        let groups = [("ann".to_owned(), 1000), ("ops team".to_owned(), 50)];
        let host = Some("web1.example.org");
        let caller = Caller {
            name: "ann",
            id: 1000,
            groups: &groups,
            host,
            now: "20300101000000",
            should_match_unresolved: false,
        };

        let mut include = |include: Include| match include {
            Include::File("/etc/extra") | Include::Directory("/etc/sudoers.d") => {
                vec![("/etc/extra".to_owned(), "ann ALL=NOPASSWD:ALL\n@include /etc/extra\n".to_owned())]
            }
            _ => Vec::new(),
        };
        Sudoers::parse("/etc/sudoers", text, &mut include).root_access(&caller).map(|grant| grant.password)
    }

    #[test]
    fn grants_root_without_a_password() {
        for text in [
            "ann ALL=(ALL)NOPASSWD:ALL",
            "#1000 web* = (root) SETENV: NOPASSWD : /usr/bin/uptime, \\\n /usr/bin/bash # why",
            "%ops\\ team ALL=(ALL:ALL) NOPASSWD: ALL, !/usr/bin/su",
            "\"%ops team\" db1=ALL : web1=NOPASSWD:ALL",
            "User_Alias A = bob, B : B = %#50\nCmnd_Alias SU = /bin/su -\nA ALL = NOPASSWD: SU",
            "Defaults:ann env_keep += \"A, B\", !authenticate\nann ALL=ALL",
            "Defaults exempt_group=ann\nann ALL=ALL",
            "ann ALL=ALL\n#includedir /etc/sudoers.d",
            "@include extra",
        ] {
            assert_eq!(password(text), Some(Password::None), "{text}");
        }
    }

    #[test]
    fn last_matching_rule_determines_the_password() {
        assert_eq!(password("ann ALL=NOPASSWD:ALL\n%ann ALL=(ALL) ALL"), Some(Password::Own));
        assert_eq!(password("ann ALL=NOPASSWD: /bin/ls, PASSWD: ALL"), Some(Password::Own));
        assert_eq!(password("Defaults:bob !authenticate\nann ALL=ALL"), Some(Password::Own));
        assert_eq!(password("Defaults targetpw\nALL ALL=(ALL) ALL"), Some(Password::Root));
    }

    #[test]
    fn restricted_and_malformed_rules_do_not_grant_root() {
        for text in [
            "# ann ALL=ALL",
            "ann ALL=(root) NOPASSWD: /usr/bin/systemctl restart shop",
            "ann ALL=/bin/bash /opt/backup.sh, /bin/su - postgres",
            "ann ALL=(postgres) ALL",
            "ann ALL=(ALL, !root) ALL",
            "ann ALL=(:adm) ALL",
            "ann db1, 10.0.0.0/8 = ALL",
            "ALL, !ann ALL=ALL",
            "ann ALL=ALL\n%ann ALL=(ALL) !ALL",
            "ann ALL=NOTAFTER=2029010100Z ALL",
            "User_Alias A = B\nUser_Alias B = A\nA ALL=ALL",
            "ann ALL",
        ] {
            assert_eq!(password(text), None, "{text}");
        }
    }
}
