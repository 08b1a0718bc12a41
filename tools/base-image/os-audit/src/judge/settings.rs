//! Files of keys and values, and words that should be in none.

use base_image_records::Remedy;
use hardening::Files;
use hardening::settings::Key;
use records::Status;

use super::{Found, value};
use crate::facts::Facts;
use crate::rules::{Setting, Words};

pub(super) fn look(wanted: &Setting, facts: &Facts) -> Result<Found, String> {
    let key =
        Key { file: &wanted.file, form: wanted.form, section: wanted.section.as_deref(), name: &wanted.key };
    let remedy = wanted.value.target().map(|value| Remedy::Setting {
        path: key.file_to_edit(),
        form: wanted.form,
        section: wanted.section.clone(),
        key: wanted.key.clone(),
        value,
        accepted: Some(wanted.value.accepted()),
    });
    let current = key.read(facts.system)?;
    let text = current.as_ref().map(|current| current.text.as_str());
    let found = value(&wanted.value, text, wanted.value.default.as_deref());
    Ok(match current {
        Some(current) if current.is_pam_argument => found
            .at(current.file, Some(current.line))
            .note("an argument of the PAM module overrides the file"),
        Some(current) => found.at(current.file, Some(current.line)).mended_by(remedy),
        None => found.at(&wanted.file, None).mended_by(remedy),
    })
}

pub(super) fn words(wanted: &Words, facts: &Facts) -> Result<Vec<Found>, String> {
    let paths: Vec<_> = wanted.paths.iter().flat_map(|pattern| facts.system.glob(pattern)).collect();
    if paths.is_empty() {
        return Ok(vec![Found::not_applicable(format!("no {}", wanted.paths.join(" or ")))]);
    }
    let mut found = Vec::new();
    for path in paths {
        let text = facts.system.text(&path)?.unwrap_or_default();
        for (number, line) in (1..).zip(text.lines()) {
            for word in wanted
                .lacks
                .iter()
                .filter(|word| hardening::words::line_contains(line, word, wanted.with.as_deref()))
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

    use base_image_records::SettingSyntax;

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
        let coredump = ("/etc/systemd/coredump.conf", SettingSyntax::Equals, Some("Coredump"));
        assert_eq!(judged(coredump.0, coredump.1, coredump.2, "Storage", "none"), (Status::Pass, Some(5)));
        let get = "APT::Get::AllowUnauthenticated";
        assert_eq!(
            judged("/etc/apt/apt.conf", SettingSyntax::Apt, None, get, "false"),
            (Status::Fail, Some(1))
        );
        assert_eq!(
            judged("/etc/login.defs", SettingSyntax::Words, None, "UMASK", "027"),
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
