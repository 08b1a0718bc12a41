//! Checks of sshd settings, both global and in `Match` blocks.

use base_image_records::Remedy;
use conf::sshd;
use records::Status;

use super::{Outcome, check_value};
use crate::facts::Facts;
use crate::rules::ValueConstraint;

pub(super) fn check(
    keyword: &str,
    expected: &ValueConstraint,
    facts: &Facts,
) -> Result<Vec<Outcome>, String> {
    let Some(daemon) = facts.sshd() else {
        return Ok(vec![Outcome::not_applicable("there is no SSH daemon")]);
    };
    let daemon = daemon?;
    let lowercase_keyword = keyword.to_lowercase();
    let line = sshd::effective(&daemon.directives, &lowercase_keyword);
    let default_for = |version| {
        expected.default_value.as_deref().or_else(|| sshd::default_value(&lowercase_keyword, version))
    };
    let default_value = match daemon.version {
        Some(version) => default_for(version),
        None if default_for((6, 0)) == default_for((99, 0)) => default_for((99, 0)),
        None if line.is_none() => {
            return Err("not set, and the daemon's version is unknown".to_owned());
        }
        None => None,
    };
    // The compiled-in algorithm lists contain nothing forbidden, unless the rule specifies a default.
    let default_value = default_value.or_else(|| (!expected.forbidden_items.is_empty()).then_some(""));
    // Before OpenSSH 8.7, the older keyword switches the method on again.
    let is_overridden = lowercase_keyword == "kbdinteractiveauthentication"
        && daemon.version.is_some_and(|version| version < (8, 7));
    let keyword = if is_overridden { "ChallengeResponseAuthentication" } else { keyword };
    let accepted = Some(expected.accepted_values());
    let remedy =
        expected.target_value().map(|value| Remedy::Sshd { keyword: keyword.to_owned(), value, accepted });
    let mut outcome =
        check_value(expected, line.map(|line| line.value.as_str()), default_value).with_remedy(remedy);
    if let Some(line) = line {
        // Before OpenSSH 8.2, 0 was the strictest value; since then it disables the check.
        if lowercase_keyword == "clientalivecountmax"
            && line.value == "0"
            && daemon.version.is_some_and(|version| version < (8, 2))
        {
            outcome = Outcome::pass_if(true).with_current("0").with_expected(expected.describe());
        }
        outcome = outcome.at(&line.file, Some(line.line_number));
    }
    let mut outcomes = vec![outcome];
    // An exception in a `Match` block is deliberate, so it gets a warning and no remedy.
    let exceptions = daemon
        .directives
        .iter()
        .filter(|line| line.keyword == lowercase_keyword && !expected.accepts(&line.value));
    outcomes.extend(exceptions.filter_map(|line| {
        let criteria = line.match_criteria.as_ref().filter(|_| !line.is_global())?;
        let warning =
            Outcome::new(Status::Warn).at(&line.file, Some(line.line_number)).with_current(&line.value);
        Some(warning.with_expected(expected.describe()).with_note(format!("this applies to: {criteria}")))
    }));
    Ok(outcomes)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    fn evaluate(config: &str, keyword: &str, accepted: &[&str]) -> Vec<(Status, Option<u32>)> {
        let (_dir, system) = temp_system(&[
            ("usr/sbin/sshd", "OpenSSH_9.2p1"),
            ("etc/ssh/sshd_config", config),
            ("etc/ssh/sshd_config.d/b.conf", "PermitRootLogin yes\n"),
            ("etc/ssh/sshd_config.d/a.conf", "PermitRootLogin no\n"),
        ]);
        let expected = ValueConstraint {
            any_of: accepted.iter().map(|&value| value.into()).collect(),
            ..ValueConstraint::default()
        };
        let outcomes = check(keyword, &expected, &Facts::new(&system, SystemTime::now())).unwrap();
        outcomes.iter().map(|outcome| (outcome.status, outcome.line)).collect()
    }

    #[test]
    fn first_value_wins_across_includes() {
        let config_with_include = "Include /etc/ssh/sshd_config.d/*.conf\nPermitRootLogin yes\n";
        assert_eq!(evaluate(config_with_include, "PermitRootLogin", &["no"]), [(Status::Pass, Some(1))]);
        assert_eq!(evaluate("PermitRootLogin yes\n", "PermitRootLogin", &["no"]), [(Status::Fail, Some(1))]);
        assert_eq!(evaluate("", "PermitRootLogin", &["prohibit-password"]), [(Status::Pass, None)]);
    }

    // CISOfy/lynis#1506
    #[test]
    fn uses_the_vendor_config_unless_etc_has_one() {
        let files = [("usr/sbin/sshd", "OpenSSH_9.9"), ("usr/etc/ssh/sshd_config", "X11Forwarding yes\n")];
        let expected = ValueConstraint { any_of: vec!["no".into()], ..ValueConstraint::default() };
        let status = |files: &[(&str, &str)]| {
            let (_dir, system) = temp_system(files);
            check("X11Forwarding", &expected, &Facts::new(&system, SystemTime::now())).unwrap()[0].status
        };
        assert_eq!(status(&files), Status::Fail);
        assert_eq!(status(&[files[0], files[1], ("etc/ssh/sshd_config", "")]), Status::Pass);
    }

    #[test]
    fn warns_about_an_exception_in_a_match_block() {
        let config = "PermitRootLogin no\nMatch Address 10.0.0.0/8\nPermitRootLogin yes\n";
        let outcomes = evaluate(config, "PermitRootLogin", &["no"]);
        assert_eq!(outcomes, [(Status::Pass, Some(1)), (Status::Warn, Some(3))]);
    }

    #[test]
    fn match_all_overrides_the_global_value() {
        let config = "PermitRootLogin no\nMatch all\nPermitRootLogin yes\n";
        assert_eq!(evaluate(config, "PermitRootLogin", &["no"]), [(Status::Fail, Some(3))]);
    }
}
