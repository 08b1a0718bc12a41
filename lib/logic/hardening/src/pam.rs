//! Reads the PAM configuration (pam.d(5)).

use std::collections::BTreeSet;

use crate::Files;

/// The directories of service files. A file hides those of its name in later directories.
const DIRECTORIES: [&str; 3] = ["/etc/pam.d", "/usr/lib/pam.d", "/usr/etc/pam.d"];
/// The endings of copies that editors and package managers leave behind. No program has such a service name.
const BACKUP_SUFFIXES: [&str; 13] = [
    "~",
    ".apk-new",
    ".bak",
    ".dpkg-bak",
    ".dpkg-dist",
    ".dpkg-new",
    ".dpkg-old",
    ".old",
    ".orig",
    ".pam-new",
    ".pam-old",
    ".rpmnew",
    ".rpmsave",
];

/// One rule of a service file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The path of the file that contains the rule.
    pub file: String,
    /// The 1-based number of the rule's first line.
    pub line: u32,
    /// The management group in lowercase, such as `auth`; empty for `@include`, which includes all groups.
    pub group: String,
    /// The control in lowercase, such as `required`, or the text between its brackets.
    pub control: String,
    /// The module as written, or the included file.
    pub module: String,
    /// The module's arguments, without brackets.
    pub arguments: Vec<String>,
}

impl Entry {
    /// Whether the rule calls the module with this file name.
    pub fn has_module(&self, name: &str) -> bool {
        self.module.rsplit('/').next() == Some(name)
    }

    /// Returns the value of the last argument `name=value`.
    pub fn argument(&self, name: &str) -> Option<&str> {
        let mut pairs = self.arguments.iter().filter_map(|argument| argument.split_once('='));
        pairs.rfind(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    fn is_include(&self) -> bool {
        ["include", "substack"].contains(&self.control.as_str())
    }
}

/// Parses the rules of one file, without following includes.
pub fn parse(file: &str, text: &str) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut rule = String::new();
    let mut first_line = None;
    for (number, line) in (1..).zip(text.lines()) {
        let content = line.split('#').next().unwrap_or_default().trim();
        if content.is_empty() {
            continue;
        }

        let line_number = *first_line.get_or_insert(number);
        if !line.contains('#')
            && let Some(start) = content.strip_suffix('\\')
        {
            rule += start;
            rule.push(' ');
            continue;
        }

        rule += content;
        let mut tokens = split_tokens(&rule).into_iter();
        let (group, control) = match tokens.next().unwrap_or_default().to_lowercase() {
            keyword if keyword == "@include" => (String::new(), Some("include".to_owned())),
            group => (group.trim_start_matches('-').to_owned(), tokens.next()),
        };
        if let Some((control, module)) = control.zip(tokens.next()) {
            let file = file.to_owned();
            let control = control.to_lowercase();
            let arguments = tokens.collect();
            entries.push(Entry { file, line: line_number, group, control, module, arguments });
        }

        rule = String::new();
        first_line = None;
    }

    entries
}

/// Splits a rule at whitespace outside of brackets.
fn split_tokens(rule: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    let mut remaining = rule.trim_start();
    while !remaining.is_empty() {
        let (token, tail) = match remaining.strip_prefix('[') {
            Some(inner) => inner.split_once(']').unwrap_or((inner, "")),
            None => remaining.split_once(char::is_whitespace).unwrap_or((remaining, "")),
        };
        tokens.push(token.to_owned());
        remaining = tail.trim_start();
    }

    tokens
}

fn find_file<F: Files + ?Sized>(system: &F, name: &str) -> Option<String> {
    if name.starts_with('/') {
        return system.resolve(name);
    }
    DIRECTORIES.iter().find_map(|directory| system.resolve(&format!("{directory}/{name}")))
}

/// Returns the rules of one management group of a service, with includes in place.
pub fn read_stack<F: Files + ?Sized>(system: &F, service: &str, group: &str) -> Result<Vec<Entry>, F::Error> {
    let service = if find_file(system, service).is_some() { service } else { "other" };
    expand(system, &[service.to_owned()], Some(group))
}

/// Returns the rules of all services.
pub fn read_all<F: Files + ?Sized>(system: &F) -> Result<Vec<Entry>, F::Error> {
    let mut services = system.drop_ins(&DIRECTORIES, "");
    services.retain(|path| !BACKUP_SUFFIXES.iter().any(|suffix| path.ends_with(suffix)));
    expand(system, &services, None)
}

/// Replaces includes by their rules. Each file is read once, which also ends cycles.
fn expand<F: Files + ?Sized>(
    system: &F,
    services: &[String],
    group: Option<&str>,
) -> Result<Vec<Entry>, F::Error> {
    let mut entries = Vec::new();
    let mut visited = BTreeSet::new();
    // `pending` is a stack, so the rules of a file are pushed last to first.
    let mut read_reversed = |name: &str| {
        let Some(path) = find_file(system, name).filter(|path| visited.insert(path.clone())) else {
            return Ok(Vec::new());
        };
        let rules = parse(&path, &system.read_text(&path)?.unwrap_or_default()).into_iter().rev();
        let is_selected =
            |entry: &Entry| entry.group.is_empty() || group.is_none_or(|name| name == entry.group);
        Ok(rules.filter(is_selected).collect::<Vec<_>>())
    };

    for service in services {
        let mut pending = read_reversed(service)?;
        while let Some(entry) = pending.pop() {
            if entry.is_include() {
                pending.extend(read_reversed(&entry.module)?);
            } else {
                entries.push(entry);
            }
        }
    }

    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_brackets_continuations_and_comments() {
        let text =
            "# a\n-AUTH [success=1 default=ignore] /lib/security/pam_unix.so \\\n  nullok [x=a b] # y=1\n";
        let [entry] = &parse("/f", text)[..] else { panic!("not one rule") };
        assert_eq!((entry.line, &*entry.group, &*entry.control), (2, "auth", "success=1 default=ignore"));
        assert!(entry.has_module("pam_unix.so"));
        assert_eq!(entry.arguments, ["nullok", "x=a b"]);
    }

    #[test]
    fn follows_includes_and_skips_backups_and_hidden_vendor_files() {
        let files = [
            ("/etc/pam.d/passwd", "@include base\nauth include passwd\npassword required last.so\n"),
            ("/etc/pam.d/passwd.pam-old", "password required backup.so\n"),
            ("/usr/lib/pam.d/base", "auth required auth.so\npassword substack /opt/extra\n"),
            ("/usr/lib/pam.d/passwd", "password required hidden.so\n"),
            ("/opt/extra", "password required first.so\n"),
        ];
        let modules = |entries: Vec<Entry>| entries.into_iter().map(|entry| entry.module).collect::<Vec<_>>();
        assert_eq!(modules(read_stack(&files[..], "passwd", "password").unwrap()), ["first.so", "last.so"]);
        assert_eq!(modules(read_all(&files[..]).unwrap()), ["auth.so", "first.so", "last.so"]);
    }
}
