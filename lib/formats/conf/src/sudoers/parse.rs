//! The grammar of sudoers(5).

use super::{Defaults, Include, Item, ListKind, Rule, Sudoers};

/// sudo's limit on nested includes.
const MAX_INCLUDE_DEPTH: usize = 128;
const TAGS: [&str; 8] =
    ["PASSWD", "EXEC", "SETENV", "FOLLOW", "LOG_INPUT", "LOG_OUTPUT", "MAIL", "INTERCEPT"];
const OPTIONS: [&str; 8] =
    ["NOTBEFORE", "NOTAFTER", "TIMEOUT", "CWD", "CHROOT", "ROLE", "TYPE", "APPARMOR_PROFILE"];
const DIGESTS: [&str; 4] = ["sha224:", "sha256:", "sha384:", "sha512:"];

/// Adds a file's entries. `open` lists the files that are being read.
pub(super) fn file(
    sudoers: &mut Sudoers,
    path: &str,
    text: &str,
    open: &mut Vec<String>,
    include: &mut dyn FnMut(Include) -> Vec<(String, String)>,
) {
    let mut statement = String::new();
    for line in text.lines().chain([""]) {
        if let Some((is_directory, target)) = directive(line) {
            let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
            let target = if target.starts_with('/') { target } else { format!("{directory}/{target}") };
            let target = if is_directory { Include::Directory(&target) } else { Include::File(&target) };
            for (path, text) in include(target) {
                if open.len() < MAX_INCLUDE_DEPTH && !open.contains(&path) {
                    open.push(path.clone());
                    file(sudoers, &path, &text, open, include);
                    open.pop();
                }
            }
            continue;
        }
        let line = without_comment(line).trim_end();
        if let Some(start) = line.strip_suffix('\\') {
            statement += start;
            statement.push(' ');
        } else {
            statement += line;
            Cursor(statement.trim()).statement(sudoers);
            statement.clear();
        }
    }
}

/// Returns whether an include directive names a directory, and its path.
fn directive(line: &str) -> Option<(bool, String)> {
    let rest = line.trim().strip_prefix(['#', '@'])?.strip_prefix("include")?;
    let (kind, path) = rest.split_once(char::is_whitespace)?;
    ["", "dir"].contains(&kind).then(|| (kind == "dir", Cursor(path).until(char::is_whitespace)))
}

/// `#` before a digit is a user or group ID.
fn without_comment(line: &str) -> &str {
    let is_comment = |at: &usize| {
        let before = &line[..*at];
        !line[at + 1..].starts_with(|sign: char| sign.is_ascii_digit())
            && !before.ends_with('\\')
            && before.matches('"').count().is_multiple_of(2)
    };
    line.match_indices('#').map(|(at, _)| at).find(is_comment).map_or(line, |at| &line[..at])
}

/// The unread part of a statement.
struct Cursor<'a>(&'a str);

impl Cursor<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(prefix);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// Consumes `keyword` and `separator`, or nothing.
    fn eat_keyword(&mut self, keyword: &str, separator: &str) -> bool {
        let mut ahead = Cursor(self.0);
        let is_there = ahead.eat(keyword) && ahead.eat(separator);
        if is_there {
            self.0 = ahead.0;
        }
        is_there
    }

    /// Reads up to a separator that is neither quoted nor escaped.
    fn until(&mut self, is_end: impl Fn(char) -> bool) -> String {
        let (mut word, mut is_quoted) = (String::new(), false);
        let mut signs = self.0.trim_start().chars();
        loop {
            self.0 = signs.as_str();
            match signs.next() {
                Some('\\') => word.extend(signs.next()),
                Some('"') => is_quoted = !is_quoted,
                Some(sign) if is_quoted || !is_end(sign) => word.push(sign),
                _ => return word.trim_end().to_owned(),
            }
        }
    }

    fn word(&mut self) -> String {
        let prefix = if self.eat("%:") { "%:" } else { "" };
        prefix.to_owned() + &self.until(|sign| sign.is_whitespace() || ",=:()".contains(sign))
    }

    fn command(&mut self) -> String {
        if DIGESTS.iter().any(|digest| self.eat(digest)) {
            self.until(char::is_whitespace);
        }
        self.until(|sign| ",:".contains(sign))
    }

    fn item(&mut self, name: fn(&mut Self) -> String) -> Item {
        let mut is_negated = false;
        while self.eat("!") {
            is_negated = !is_negated;
        }
        Item { is_negated, name: name(self) }
    }

    fn list(&mut self, name: fn(&mut Self) -> String) -> Vec<Item> {
        let mut items = vec![self.item(name)];
        while self.eat(",") {
            items.push(self.item(name));
        }
        items
    }

    fn statement(&mut self, sudoers: &mut Sudoers) {
        let aliases = [
            ("User_Alias", ListKind::User),
            ("Host_Alias", ListKind::Host),
            ("Runas_Alias", ListKind::Runas),
            ("Cmnd_Alias", ListKind::Command),
            ("Cmd_Alias", ListKind::Command),
        ];
        if self.eat("Defaults") {
            sudoers.defaults.push(self.defaults());
        } else if let Some((_, kind)) = aliases.into_iter().find(|(keyword, _)| self.eat(keyword)) {
            loop {
                let name = self.word();
                if !self.eat("=") {
                    return;
                }
                let members = self.list(if kind == ListKind::Command { Self::command } else { Self::word });
                sudoers.aliases.entry((kind, name)).or_insert(members);
                if !self.eat(":") {
                    return;
                }
            }
        } else {
            sudoers.rules.extend(self.user_specification().unwrap_or_default());
        }
    }

    fn defaults(&mut self) -> Defaults {
        let scopes =
            [(':', ListKind::User), ('@', ListKind::Host), ('>', ListKind::Runas), ('!', ListKind::Command)];
        let scope = scopes.into_iter().find_map(|(sign, kind)| {
            self.0 = self.0.strip_prefix(sign)?;
            Some((kind, self.list(Self::word)))
        });
        Defaults { scope, settings: self.list(|cursor| cursor.until(|sign| sign == ',').replace(' ', "")) }
    }

    fn user_specification(&mut self) -> Option<Vec<Rule>> {
        let users = self.list(Self::word);
        let mut rules = Vec::new();
        loop {
            let mut rule = Rule { users: users.clone(), hosts: self.list(Self::word), ..Rule::default() };
            let mut has_more = self.eat("=").then_some(true)?;
            while has_more {
                self.command_specification(&mut rule)?;
                rules.push(rule.clone());
                has_more = self.eat(",");
            }
            if !self.eat(":") {
                return Some(rules);
            }
        }
    }

    fn command_specification(&mut self, rule: &mut Rule) -> Option<()> {
        if self.eat("(") {
            rule.runas = Some(self.list(Self::word));
            self.0 = self.0.split_once(')')?.1;
        }
        while let Some(option) = OPTIONS.into_iter().find(|option| self.eat_keyword(option, "=")) {
            let time: String =
                self.until(char::is_whitespace).chars().take_while(char::is_ascii_digit).collect();
            match option {
                "NOTBEFORE" => rule.not_before = Some(time),
                "NOTAFTER" => rule.not_after = Some(time),
                _ => {}
            }
        }
        let tags = TAGS.map(|tag| [tag.to_owned(), format!("NO{tag}")]).concat();
        while let Some(tag) = tags.iter().find(|tag| self.eat_keyword(tag, ":")) {
            if tag.ends_with("PASSWD") {
                rule.needs_password = Some(tag == "PASSWD");
            }
        }
        rule.command = vec![self.item(Self::command)];
        Some(())
    }
}
