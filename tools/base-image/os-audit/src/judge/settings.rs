//! Files of keys and values, and words that should be in none.

use base_image_records::{Remedy, SettingForm};
use conf::apt_conf;
use records::Status;

use super::{Found, value};
use crate::facts::Facts;
use crate::rules::{Setting, Words};

/// A line that says what is asked for.
struct Said {
    file: String,
    line: u32,
    value: String,
}

pub(super) fn look(wanted: &Setting, facts: &Facts) -> Result<Found, String> {
    let (files, ours) = files(wanted, facts);
    let mut last = None;
    for path in files {
        let text = facts.system.text(&path)?.unwrap_or_default();
        if let Some((line, value)) = said(wanted, &text) {
            last = Some(Said { file: path, line, value });
        }
    }
    let remedy = wanted.value.target().map(|value| Remedy::Setting {
        path: ours,
        form: wanted.form,
        section: wanted.section.clone(),
        key: wanted.key.clone(),
        value,
    });
    let set = last.as_ref().map(|said| said.value.as_str());
    let mut found = value(&wanted.value, set, wanted.value.default.as_deref());
    if let Some(said) = &last {
        found = found.at(&said.file, Some(said.line));
    } else {
        found = found.at(&wanted.file, None);
    }
    Ok(found.mended_by(remedy))
}

/// The files that are read, the last one wins; and the one to change.
fn files(wanted: &Setting, facts: &Facts) -> (Vec<String>, String) {
    const NAME: &str = "99-zz-bareplane-hardening";
    let main = &wanted.file;
    match wanted.form {
        SettingForm::Apt => {
            let parts = facts.system.named("/etc/apt/apt.conf.d/*");
            // apt reads names without an ending, and `.conf`.
            let is_read = |path: &String| {
                let name = path.rsplit('/').next().unwrap_or_default();
                name.rsplit_once('.').is_none_or(|(_, ending)| ending == "conf")
            };
            let files = parts.into_iter().filter(is_read).chain(Some("/etc/apt/apt.conf".to_owned()));
            (files.collect(), format!("/etc/apt/apt.conf.d/{NAME}"))
        }
        // systemd reads drop-ins beside its files; others have the file alone.
        SettingForm::Equals if wanted.section.is_some() => {
            let name = main.rsplit('/').next().unwrap_or_default();
            let folders = [
                "/etc/systemd",
                "/run/systemd",
                "/usr/local/lib/systemd",
                "/usr/lib/systemd",
                "/lib/systemd",
            ]
            .map(|folder| format!("{folder}/{name}.d"));
            let folders: Vec<_> = folders.iter().map(String::as_str).collect();
            let parts = facts.system.layered(&folders, ".conf");
            let first = [main.clone(), format!("/usr/lib/systemd/{name}")]
                .into_iter()
                .find(|path| facts.system.has(path));
            (first.into_iter().chain(parts).collect(), format!("{main}.d/{NAME}.conf"))
        }
        SettingForm::Words | SettingForm::Equals => (vec![main.clone()], main.clone()),
    }
}

/// The last line of a text that sets the key, and its value.
fn said(wanted: &Setting, text: &str) -> Option<(u32, String)> {
    if wanted.form == SettingForm::Apt {
        let options = apt_conf::options(text);
        let found = options.into_iter().rfind(|option| option.name == wanted.key.to_lowercase())?;
        return Some((found.line, found.value));
    }
    let mut section = None;
    let mut found = None;
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            section = Some(name);
            continue;
        }
        let pair = match wanted.form {
            SettingForm::Words => line.split_once(char::is_whitespace),
            _ => line.split_once('='),
        };
        if let Some((key, value)) = pair
            && key.trim() == wanted.key
            && (wanted.section.is_none() || wanted.section.as_deref() == section)
        {
            found = Some((number, value.trim().to_owned()));
        }
    }
    found
}

pub(super) fn words(wanted: &Words, facts: &Facts) -> Result<Vec<Found>, String> {
    let paths: Vec<_> = wanted.paths.iter().flat_map(|pattern| facts.system.named(pattern)).collect();
    if paths.is_empty() {
        return Ok(vec![Found::not_applicable(format!("no {}", wanted.paths.join(" or ")))]);
    }
    let mut found = Vec::new();
    for path in paths {
        let text = facts.system.text(&path)?.unwrap_or_default();
        for (number, line) in (1..).zip(text.lines()) {
            let said = line.split('#').next().unwrap_or_default();
            let has = |word: &str| {
                let mut words = said.split(|sign: char| sign.is_whitespace() || ",:=".contains(sign));
                words.any(|one| one == word)
            };
            if let Some(word) = wanted.lacks.iter().find(|word| has(word))
                && wanted.with.as_deref().is_none_or(has)
            {
                let remedy =
                    Remedy::Word { path: path.clone(), word: word.clone(), with: wanted.with.clone() };
                found
                    .push(Found::new(Status::Fail).at(&path, Some(number)).is(line.trim()).mended_by(remedy));
            }
        }
    }
    Ok(if found.is_empty() { vec![Found::holds(true)] } else { found })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::rules::Expected;
    use crate::system::tests::system;

    #[test]
    fn a_drop_in_wins_over_the_file_it_stands_beside() {
        let (_folder, system) = system(&[
            ("etc/systemd/coredump.conf", "[Coredump]\nStorage=external\n"),
            (
                "usr/lib/systemd/coredump.conf.d/a.conf",
                "[Other]\nStorage=x\n[Coredump]\n#Storage=y\nStorage = none\n",
            ),
            ("etc/apt/apt.conf.d/10a", "APT::Get::AllowUnauthenticated \"true\";\n"),
            ("etc/apt/apt.conf.d/10a.bak", "APT::Get::AllowUnauthenticated \"false\";\n"),
            ("etc/login.defs", "UMASK\t022\n#UMASK 027\n"),
        ]);
        let facts = Facts::new(&system, SystemTime::now());
        let judged = |file: &str, form, section: Option<&str>, key: &str, any: &str| {
            let value = Expected { any: vec![any.into()], ..Expected::default() };
            let (file, section, key) = (file.into(), section.map(str::to_owned), key.into());
            let found = look(&Setting { file, form, section, key, value }, &facts).unwrap();
            (found.status, found.line)
        };
        let coredump = ("/etc/systemd/coredump.conf", SettingForm::Equals, Some("Coredump"));
        assert_eq!(judged(coredump.0, coredump.1, coredump.2, "Storage", "none"), (Status::Pass, Some(5)));
        let get = "APT::Get::AllowUnauthenticated";
        assert_eq!(
            judged("/etc/apt/apt.conf", SettingForm::Apt, None, get, "false"),
            (Status::Fail, Some(1))
        );
        assert_eq!(
            judged("/etc/login.defs", SettingForm::Words, None, "UMASK", "027"),
            (Status::Fail, Some(1))
        );
    }

    #[test]
    fn a_word_is_found_in_lines_that_count_alone() {
        let (_folder, system) =
            system(&[("etc/sudoers.d/a", "# NOPASSWD\nann ALL=(ALL) NOPASSWD:ALL # x\nbob ALL=ALL\n")]);
        let wanted =
            Words { paths: vec!["/etc/sudoers.d/*".into()], lacks: vec!["NOPASSWD".into()], with: None };
        let found = words(&wanted, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(found.iter().map(|found| found.line).collect::<Vec<_>>(), [Some(2)]);
    }
}
