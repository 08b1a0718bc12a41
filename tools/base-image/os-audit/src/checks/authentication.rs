//! Checks of PAM arguments, and of sudo and doas rules that need no password.

use std::collections::BTreeMap;

use cluster_records::Remedy;
use conf::sudoers::{Include, Sudoers};
use hardening::{Files, pam, words};

use super::Outcome;
use crate::facts::Facts;
use crate::rules::SudoCheck;
use crate::system::System;

const SUDOERS_DIR: &str = "/etc/sudoers.d";

/// Checks that no service calls a PAM module with one of the forbidden arguments.
pub(super) fn check_pam(module: &str, forbidden: &[String], facts: &Facts) -> Result<Vec<Outcome>, String> {
    let mut entries = pam::read_all(facts.system)?;
    entries.retain(|entry| entry.has_module(module));
    if entries.is_empty() {
        return Ok(vec![Outcome::not_applicable(format!("no PAM service uses {module}"))]);
    }

    let mut violations = Vec::new();
    let mut file_lines = BTreeMap::<_, Vec<String>>::new();
    for entry in &entries {
        for argument in entry.arguments.iter().filter(|argument| forbidden.contains(argument)) {
            if !file_lines.contains_key(&entry.file) {
                let text = facts.system.read_text(&entry.file)?.unwrap_or_default();
                file_lines.insert(&entry.file, text.lines().map(str::to_owned).collect());
            }

            let line = file_lines[&entry.file].get(entry.line as usize - 1).map_or("", |line| line.trim());
            // os-harden edits single lines, and a continued rule may have the argument on another.
            let remedy = if words::line_contains(line, argument, Some(&entry.module)) {
                Some(Remedy::Word {
                    path: entry.file.clone(),
                    word: argument.clone(),
                    with: Some(entry.module.clone()),
                })
            } else {
                None
            };
            let outcome = Outcome::pass_if(false).at(&entry.file, Some(entry.line)).with_current(line);
            violations.push(outcome.with_remedy(remedy));
        }
    }

    Ok(if violations.is_empty() { vec![Outcome::pass_if(true)] } else { violations })
}

pub(super) fn check_sudo(check: SudoCheck, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let mut files = read_sudoers_files(facts.system)?;
    if check == SudoCheck::Password {
        for path in
            ["/etc/doas.conf", "/etc/doas.d/*.conf"].iter().flat_map(|pattern| facts.system.glob(pattern))
        {
            files.insert(path.clone(), facts.system.read_text(&path)?.unwrap_or_default());
        }
    }

    if files.is_empty() {
        return Ok(vec![Outcome::not_applicable("there is no /etc/sudoers")]);
    }

    let lines = files.iter().flat_map(|(path, text)| (1..).zip(text.lines()).map(move |line| (path, line)));
    let violations: Vec<_> = lines
        .filter(|(_, (_, line))| waives_password(check, line))
        .map(|(path, (number, line))| {
            Outcome::pass_if(false).at(path, Some(number)).with_current(line.trim())
        })
        .collect();
    Ok(if violations.is_empty() { vec![Outcome::pass_if(true)] } else { violations })
}

/// Returns the text of sudoers, of the files that it includes and of those in sudoers.d, by path.
fn read_sudoers_files(system: &System) -> Result<BTreeMap<String, String>, String> {
    let main_file = if system.exists("/etc/sudoers") { "/etc/sudoers" } else { "/usr/etc/sudoers" };
    let mut files = BTreeMap::new();
    let mut read_error = None;
    Sudoers::parse("/", &format!("@include {main_file}\n@includedir {SUDOERS_DIR}"), &mut |include| {
        let paths = match include {
            // `%h` is the host name, which an image does not have yet.
            Include::File(path) => system.glob(&path.replace("%h", "*")),
            Include::Directory(directory) => {
                let names = system.list_directory(directory).into_iter();
                let names = names.filter(|name| !name.contains('.') && !name.ends_with('~'));
                names.map(|name| format!("{}/{name}", directory.trim_end_matches('/'))).collect()
            }
        };

        let mut new_files = Vec::new();
        for path in paths.iter().filter_map(|path| system.resolve(path)) {
            match system.read_text(&path) {
                Ok(Some(text)) if files.insert(path.clone(), text.clone()).is_none() => {
                    new_files.push((path, text));
                }
                Ok(_) => {}
                Err(error) => read_error = Some(error),
            }
        }

        new_files
    });
    read_error.map_or(Ok(files), Err)
}

fn waives_password(check: SudoCheck, line: &str) -> bool {
    // A `#` before a digit introduces a user or group ID.
    let is_comment = |index: &usize| !line[index + 1..].starts_with(|c: char| c.is_ascii_digit());
    let end = line.match_indices('#').map(|(index, _)| index).find(is_comment).unwrap_or(line.len());
    let spaced_line = line[..end].replace('!', " ! ");
    let words: Vec<_> = spaced_line
        .split(|c: char| c.is_whitespace() || ",:=()".contains(c))
        .filter(|word| !word.is_empty())
        .collect();

    match check {
        SudoCheck::Password => {
            words.contains(&"NOPASSWD") || (words.first() == Some(&"permit") && words.contains(&"nopass"))
        }
        SudoCheck::Authenticate => words.array_windows().any(|pair| match pair {
            ["!", "authenticate"] => true,
            [before, "exempt_group"] => *before != "!",
            _ => false,
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    fn locations(outcomes: Vec<Outcome>) -> Vec<String> {
        let location = |outcome: Outcome| Some(format!("{}:{}", outcome.file?, outcome.line?));
        outcomes.into_iter().filter_map(location).collect()
    }

    #[test]
    fn finds_nullok_in_any_service_and_fixes_only_single_lines() {
        let (_dir, system) = temp_system(&[
            ("etc/pam.d/common-password", "password required pam_unix.so \\\n nullok\n"),
            ("etc/pam.d/sshd", "auth required pam_otp.so nullok\n"),
            ("usr/lib/pam.d/base-auth", "auth required /lib/security/pam_unix.so nullok\n"),
        ]);
        let outcomes =
            check_pam("pam_unix.so", &["nullok".into()], &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(
            outcomes.iter().map(|outcome| outcome.remedy.is_some()).collect::<Vec<_>>(),
            [true, false]
        );
        assert_eq!(locations(outcomes), ["/usr/lib/pam.d/base-auth:1", "/etc/pam.d/common-password:1"]);
    }

    #[test]
    fn reads_the_files_that_sudo_and_doas_read() {
        let (_dir, system) = temp_system(&[
            ("etc/sudoers", "# NOPASSWD\n#include /opt/rules\nDefaults:ann ! authenticate\n"),
            ("etc/sudoers.d/old.bak", "ann ALL=NOPASSWD:ALL\n"),
            ("etc/sudoers.d/site", "Defaults exempt_group=ops\nann ALL=(ALL)NOPASSWD:ALL\n"),
            ("etc/doas.d/wheel.conf", "permit nopass :wheel\n"),
            ("opt/rules", "#1000 ALL=NOPASSWD: ALL\n"),
        ]);
        let check = |kind| locations(check_sudo(kind, &Facts::new(&system, SystemTime::now())).unwrap());
        assert_eq!(
            check(SudoCheck::Password),
            ["/etc/doas.d/wheel.conf:1", "/etc/sudoers.d/site:2", "/opt/rules:1"]
        );
        assert_eq!(check(SudoCheck::Authenticate), ["/etc/sudoers:3", "/etc/sudoers.d/site:1"]);
    }
}
