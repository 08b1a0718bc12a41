//! Checks of key-value settings, and of forbidden words in configuration files.

use cluster_records::Remedy;
use hardening::Files;
use hardening::settings::{ConfigKey, ConfigValue, FileRole};
use records::Status;

use super::{Outcome, check_value};
use crate::facts::Facts;
use crate::rules::{ForbiddenWords, SettingRule};

pub(super) fn check(rule: &SettingRule, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let key =
        ConfigKey { file: &rule.file, form: rule.format, section: rule.section.as_deref(), name: &rule.key };
    let remedy = rule.value.target_value().map(|value| Remedy::Setting {
        path: key.file_to_edit(),
        form: rule.format,
        section: rule.section.clone(),
        key: rule.key.clone(),
        value,
        accepted: Some(rule.value.accepted_values()),
    });

    let check_setting = |setting: ConfigValue| {
        check_value(&rule.value, Some(&setting.text), None).at(setting.file, Some(setting.line))
    };
    let overrides = key.overrides(facts.system)?;
    let mut outcomes = Vec::new();
    match overrides.file_role {
        FileRole::NotInstalled => return Ok(vec![Outcome::not_applicable(format!("no {}", rule.file))]),
        FileRole::NotEnforced(module) => {
            let outcome = Outcome::pass_if(false).at(&rule.file, None).with_expected(rule.value.describe());
            return Ok(vec![
                outcome.with_note(format!("it has no effect, since passwd does not require {module}")),
            ]);
        }
        FileRole::Overridden => {}
        FileRole::Used => {
            let default =
                || check_value(&rule.value, None, rule.value.default_value.as_deref()).at(&rule.file, None);
            outcomes.push(key.read(facts.system)?.map_or_else(default, check_setting).with_remedy(remedy));
        }
    }

    let note = format!("this overrides {}", rule.file);
    outcomes.extend(overrides.values.into_iter().map(|setting| check_setting(setting).with_note(&note)));
    Ok(super::files::violations_or_first(outcomes))
}

pub(super) fn check_forbidden_words(rule: &ForbiddenWords, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let paths: Vec<_> = rule.paths.iter().flat_map(|pattern| facts.system.glob(pattern)).collect();
    if paths.is_empty() {
        return Ok(vec![Outcome::not_applicable(format!("no {}", rule.paths.join(" or ")))]);
    }

    let mut violations = Vec::new();
    for path in paths {
        let file_text = facts.system.read_text(&path)?.unwrap_or_default();
        for (line_number, line) in (1..).zip(file_text.lines()) {
            for word in rule
                .words
                .iter()
                .filter(|word| hardening::words::line_contains(line, word, rule.line_filter.as_deref()))
            {
                let remedy =
                    Remedy::Word { path: path.clone(), word: word.clone(), with: rule.line_filter.clone() };
                violations.push(
                    Outcome::new(Status::Fail)
                        .at(&path, Some(line_number))
                        .with_current(line.trim())
                        .with_remedy(remedy),
                );
            }
        }
    }

    Ok(if violations.is_empty() { vec![Outcome::pass_if(true)] } else { violations })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use cluster_records::SettingSyntax;

    use super::*;
    use crate::rules::ValueConstraint;
    use crate::system::tests::temp_system;

    #[test]
    fn a_drop_in_overrides_the_main_file() {
        let (_dir, system) = temp_system(&[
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
        let evaluate = |file: &str, format, section: Option<&str>, key: &str, accepted: &str| {
            let value = ValueConstraint { any_of: vec![accepted.into()], ..ValueConstraint::default() };
            let file = file.into();
            let section = section.map(str::to_owned);
            let key = key.into();
            let outcome =
                check(&SettingRule { file, format, section, key, value }, &facts).unwrap().remove(0);
            (outcome.status, outcome.line)
        };

        let coredump = ("/etc/systemd/coredump.conf", SettingSyntax::Equals, Some("Coredump"));
        assert_eq!(evaluate(coredump.0, coredump.1, coredump.2, "Storage", "none"), (Status::Pass, Some(5)));
        let apt_key = "APT::Get::AllowUnauthenticated";
        assert_eq!(
            evaluate("/etc/apt/apt.conf", SettingSyntax::Apt, None, apt_key, "false"),
            (Status::Fail, Some(1))
        );
        assert_eq!(
            evaluate("/etc/login.defs", SettingSyntax::Words, None, "UMASK", "027"),
            (Status::Fail, Some(1))
        );
    }

    #[test]
    fn ignores_forbidden_words_in_comments() {
        let (_dir, system) =
            temp_system(&[("etc/sudoers.d/a", "# NOPASSWD\nann ALL=(ALL) NOPASSWD:ALL # x\nbob ALL=ALL\n")]);
        let rule = ForbiddenWords {
            paths: vec!["/etc/sudoers.d/*".into()],
            words: vec!["NOPASSWD".into()],
            line_filter: None,
        };
        let outcomes = check_forbidden_words(&rule, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(outcomes.iter().map(|outcome| outcome.line).collect::<Vec<_>>(), [Some(2)]);
    }
}
