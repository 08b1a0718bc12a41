//! Parser for the sudoers(5) grammar.

use super::{Defaults, Include, ListItem, ListKind, Rule, Sudoers};

/// sudo's limit on nested includes.
const MAX_INCLUDE_DEPTH: usize = 128;
const COMMAND_TAGS: [&str; 8] =
    ["PASSWD", "EXEC", "SETENV", "FOLLOW", "LOG_INPUT", "LOG_OUTPUT", "MAIL", "INTERCEPT"];
const COMMAND_OPTIONS: [&str; 8] =
    ["NOTBEFORE", "NOTAFTER", "TIMEOUT", "CWD", "CHROOT", "ROLE", "TYPE", "APPARMOR_PROFILE"];
const DIGEST_PREFIXES: [&str; 4] = ["sha224:", "sha256:", "sha384:", "sha512:"];

/// Parses a file into `sudoers`. `include_stack` lists the files being parsed, to detect include cycles.
pub(super) fn parse_file(
    sudoers: &mut Sudoers,
    path: &str,
    text: &str,
    include_stack: &mut Vec<String>,
    include: &mut dyn FnMut(Include) -> Vec<(String, String)>,
) {
    let mut statement = String::new();
    for line in text.lines().chain([""]) {
        if let Some((is_directory, target)) = parse_include(line) {
            let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
            let target = if target.starts_with('/') { target } else { format!("{directory}/{target}") };
            let target = if is_directory { Include::Directory(&target) } else { Include::File(&target) };
            for (path, text) in include(target) {
                if include_stack.len() < MAX_INCLUDE_DEPTH && !include_stack.contains(&path) {
                    include_stack.push(path.clone());
                    parse_file(sudoers, &path, &text, include_stack, include);
                    include_stack.pop();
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
            Cursor(statement.trim()).parse_statement(sudoers);
            statement.clear();
        }
    }
}

/// Parses an include directive. Returns whether it names a directory, and its path.
fn parse_include(line: &str) -> Option<(bool, String)> {
    let after_include = line.trim().strip_prefix(['#', '@'])?.strip_prefix("include")?;
    let (kind, path) = after_include.split_once(char::is_whitespace)?;
    if !["", "dir"].contains(&kind) {
        return None;
    }
    Some((kind == "dir", Cursor(path).read_until(char::is_whitespace)))
}

/// Strips the comment from a line. A `#` before a digit introduces a user or group ID instead.
fn without_comment(line: &str) -> &str {
    let is_comment = |index: &usize| {
        let preceding_text = &line[..*index];
        !line[index + 1..].starts_with(|c: char| c.is_ascii_digit())
            && !preceding_text.ends_with('\\')
            && preceding_text.matches('"').count().is_multiple_of(2)
    };
    line.match_indices('#').map(|(index, _)| index).find(is_comment).map_or(line, |index| &line[..index])
}

/// The unread part of a statement.
struct Cursor<'a>(&'a str);

impl Cursor<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        let after_prefix = self.0.trim_start().strip_prefix(prefix);
        self.0 = after_prefix.unwrap_or(self.0);
        after_prefix.is_some()
    }

    /// Consumes `keyword` and `separator`, or nothing.
    fn eat_keyword(&mut self, keyword: &str, separator: &str) -> bool {
        let mut lookahead = Cursor(self.0);
        let is_match = lookahead.eat(keyword) && lookahead.eat(separator);
        if is_match {
            self.0 = lookahead.0;
        }
        is_match
    }

    /// Reads up to a separator that is neither quoted nor escaped.
    fn read_until(&mut self, is_end: impl Fn(char) -> bool) -> String {
        let mut word = String::new();
        let mut is_quoted = false;
        let mut characters = self.0.trim_start().chars();

        loop {
            self.0 = characters.as_str();
            match characters.next() {
                Some('\\') => word.extend(characters.next()),
                Some('"') => is_quoted = !is_quoted,
                Some(c) if is_quoted || !is_end(c) => word.push(c),
                _ => return word.trim_end().to_owned(),
            }
        }
    }

    fn parse_word(&mut self) -> String {
        let prefix = if self.eat("%:") { "%:" } else { "" };
        prefix.to_owned() + &self.read_until(|c| c.is_whitespace() || ",=:()".contains(c))
    }

    fn parse_command(&mut self) -> String {
        if DIGEST_PREFIXES.iter().any(|digest| self.eat(digest)) {
            self.read_until(char::is_whitespace);
        }
        self.read_until(|c| ",:".contains(c))
    }

    fn parse_list_item(&mut self, read_name: fn(&mut Self) -> String) -> ListItem {
        let mut is_negated = false;
        while self.eat("!") {
            is_negated = !is_negated;
        }
        ListItem { is_negated, name: read_name(self) }
    }

    fn parse_list(&mut self, read_name: fn(&mut Self) -> String) -> Vec<ListItem> {
        let mut items = vec![self.parse_list_item(read_name)];
        while self.eat(",") {
            items.push(self.parse_list_item(read_name));
        }
        items
    }

    fn parse_statement(&mut self, sudoers: &mut Sudoers) {
        let alias_keywords = [
            ("User_Alias", ListKind::User),
            ("Host_Alias", ListKind::Host),
            ("Runas_Alias", ListKind::Runas),
            ("Cmnd_Alias", ListKind::Command),
            ("Cmd_Alias", ListKind::Command),
        ];
        if self.eat("Defaults") {
            sudoers.defaults.push(self.parse_defaults());
        } else if let Some((_, kind)) = alias_keywords.into_iter().find(|(keyword, _)| self.eat(keyword)) {
            loop {
                let name = self.parse_word();
                if !self.eat("=") {
                    return;
                }

                let members = self.parse_list(if kind == ListKind::Command {
                    Self::parse_command
                } else {
                    Self::parse_word
                });
                sudoers.aliases.entry((kind, name)).or_insert(members);
                if !self.eat(":") {
                    return;
                }
            }
        } else {
            sudoers.rules.extend(self.parse_user_specification().unwrap_or_default());
        }
    }

    fn parse_defaults(&mut self) -> Defaults {
        let scopes =
            [(':', ListKind::User), ('@', ListKind::Host), ('>', ListKind::Runas), ('!', ListKind::Command)];
        let scope = scopes.into_iter().find_map(|(prefix, kind)| {
            self.0 = self.0.strip_prefix(prefix)?;
            Some((kind, self.parse_list(Self::parse_word)))
        });
        Defaults {
            scope,
            settings: self.parse_list(|cursor| cursor.read_until(|c| c == ',').replace(' ', "")),
        }
    }

    fn parse_user_specification(&mut self) -> Option<Vec<Rule>> {
        let users = self.parse_list(Self::parse_word);
        let mut rules = Vec::new();
        loop {
            let mut rule =
                Rule { users: users.clone(), hosts: self.parse_list(Self::parse_word), ..Rule::default() };
            if !self.eat("=") {
                return None;
            }

            let mut has_more = true;
            while has_more {
                self.parse_command_specification(&mut rule)?;
                rules.push(rule.clone());
                has_more = self.eat(",");
            }
            if !self.eat(":") {
                return Some(rules);
            }
        }
    }

    fn parse_command_specification(&mut self, rule: &mut Rule) -> Option<()> {
        if self.eat("(") {
            rule.runas = Some(self.parse_list(Self::parse_word));
            self.0 = self.0.split_once(')')?.1;
        }

        while let Some(option) = COMMAND_OPTIONS.into_iter().find(|option| self.eat_keyword(option, "=")) {
            let time: String =
                self.read_until(char::is_whitespace).chars().take_while(char::is_ascii_digit).collect();
            match option {
                "NOTBEFORE" => rule.not_before = Some(time),
                "NOTAFTER" => rule.not_after = Some(time),
                _ => {}
            }
        }

        let tags = COMMAND_TAGS.map(|tag| [tag.to_owned(), format!("NO{tag}")]).concat();
        while let Some(tag) = tags.iter().find(|tag| self.eat_keyword(tag, ":")) {
            if tag.ends_with("PASSWD") {
                rule.needs_password = Some(tag == "PASSWD");
            }
        }

        rule.command = vec![self.parse_list_item(Self::parse_command)];
        Some(())
    }
}
