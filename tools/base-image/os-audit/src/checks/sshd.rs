//! Checks of sshd settings, both global and in `Match` blocks.

use cluster_records::Remedy;
use conf::sshd;
use records::Status;

use super::{Outcome, check_value, services};
use crate::facts::Facts;
use crate::rules::ValueConstraint;

const OTHER_DAEMONS: [&str; 4] =
    ["dropbear.service", "dropbear.socket", "tinysshd.service", "tinysshd.socket"];

/// Two versions of OpenSSH that stand for an unknown one: a default that is the same in both applies to it too.
const OLDEST_VERSION: (u32, u32) = (6, 0);
const NEWEST_VERSION: (u32, u32) = (99, 0);

pub(super) fn check(
    keyword: &str,
    expected: &ValueConstraint,
    facts: &Facts,
) -> Result<Vec<Outcome>, String> {
    let Some(daemon) = facts.sshd() else {
        for unit in OTHER_DAEMONS {
            if services::is_enabled(unit, facts)? {
                return Err(format!("the SSH daemon is {unit}, whose configuration os-audit does not read"));
            }
        }
        return Ok(vec![Outcome::not_applicable("there is no SSH daemon")]);
    };

    let daemon = daemon?;
    let lowercase_keyword = keyword.to_lowercase();
    if lowercase_keyword == "usepam" && !daemon.config.has_pam {
        return Ok(vec![Outcome::not_applicable("this sshd is built without PAM")]);
    }

    let line = sshd::effective(&daemon.config.directives, &lowercase_keyword);
    let default_for = |version| {
        expected.default_value.as_deref().or_else(|| sshd::default_value(&lowercase_keyword, version))
    };
    let default_value = match daemon.version {
        Some(version) => default_for(version),
        None if default_for(OLDEST_VERSION) == default_for(NEWEST_VERSION) => default_for(NEWEST_VERSION),
        None if line.is_none() => {
            return Err("not set, and the daemon's version is unknown".to_owned());
        }
        None => None,
    };

    let default_value = default_value.or_else(|| {
        if expected.forbidden_items.is_empty() {
            None
        } else {
            Some(weak_default_algorithms(&lowercase_keyword, daemon.version))
        }
    });

    // Before OpenSSH 8.7, the older keyword switches the method on again.
    let is_overridden = lowercase_keyword == "kbdinteractiveauthentication"
        && daemon.version.is_some_and(|version| version < (8, 7));
    let keyword = if is_overridden { "ChallengeResponseAuthentication" } else { keyword };
    let accepted = Some(expected.accepted_values());
    let remedy =
        expected.target_value().map(|value| Remedy::Sshd { keyword: keyword.to_owned(), value, accepted });

    // os-harden edits only the default configuration, and no file overrides the command line.
    let is_option = line.is_some_and(|line| daemon.config.is_option(line));
    let remedy =
        if !is_option && sshd::CONFIG_PATHS.contains(&daemon.config.path.as_str()) { remedy } else { None };
    let mut outcome =
        check_value(expected, line.map(|line| line.value.as_str()), default_value).with_remedy(remedy);
    if let Some(line) = line {
        outcome = match (lowercase_keyword.as_str(), line.value.as_str()) {
            // Before OpenSSH 8.2, 0 was the strictest value; since then it disables the check.
            ("clientalivecountmax", "0") if daemon.version.is_some_and(|version| version < (8, 2)) => {
                Outcome::pass_if(true).with_current("0").with_expected(expected.describe())
            }
            ("maxauthtries", "0") if outcome.status == Status::Pass => {
                Outcome { status: Status::Warn, ..outcome }.with_note("0 rejects ordinary logins too")
            }
            _ if is_option => outcome.with_note("an option of the command line overrides sshd_config"),
            _ => outcome,
        }
        .at(&line.file, Some(line.line_number));
    }

    // sshd validates the lines that an earlier one overrides, too.
    let invalid_line =
        daemon.config.directives.iter().find(|line| line.keyword == lowercase_keyword && !is_valid(line));
    if outcome.status == Status::Pass
        && let Some(line) = invalid_line
    {
        let outcome =
            Outcome::pass_if(false).at(&line.file, Some(line.line_number)).with_current(&line.value);
        return Ok(vec![
            outcome.with_expected(expected.describe()).with_note("sshd does not start with this value"),
        ]);
    }

    let mut outcomes = vec![outcome];
    // An exception in a `Match` block is deliberate, so it gets a warning and no remedy.
    let exceptions = daemon
        .config
        .directives
        .iter()
        .filter(|line| line.keyword == lowercase_keyword && !expected.accepts(&line.value));
    outcomes.extend(exceptions.filter_map(|line| {
        if line.is_global() {
            return None;
        }
        let criteria = line.match_criteria.as_ref()?;
        let warning =
            Outcome::new(Status::Warn).at(&line.file, Some(line.line_number)).with_current(&line.value);
        Some(warning.with_expected(expected.describe()).with_note(format!("this applies to: {criteria}")))
    }));
    Ok(outcomes)
}

/// Whether sshd can parse a directive's value, as far as the keyword's default shows its type.
fn is_valid(line: &sshd::Directive) -> bool {
    let value = line.value.to_lowercase();
    let other_values: &[&str] = match line.keyword.as_str() {
        "allowstreamlocalforwarding" | "allowtcpforwarding" => &["all", "local", "remote"],
        "compression" => &["delayed"],
        "gatewayports" => &["clientspecified"],
        "ignorerhosts" => &["shosts-only"],
        "permitrootlogin" => &["prohibit-password", "without-password", "forced-commands-only"],
        "permittunnel" => &["point-to-point", "ethernet"],
        "permituserenvironment" => return true,
        _ => &[],
    };

    match sshd::default_value(&line.keyword, NEWEST_VERSION) {
        Some("yes" | "no" | "prohibit-password") => {
            ["yes", "no"].iter().chain(other_values).any(|word| *word == value)
        }
        Some(default) if default.parse::<u32>().is_ok() => sshd::parse_seconds(&value).is_some(),
        _ => true,
    }
}

/// Returns the weak algorithms in a keyword's default list. A rule that only forbids items needs no others.
fn weak_default_algorithms(keyword: &str, version: Option<(u32, u32)>) -> &'static str {
    let has_sha1_exchange = keyword == "kexalgorithms" && version.is_some_and(|version| version < (8, 2));
    if has_sha1_exchange { "diffie-hellman-group14-sha1" } else { "" }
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

    #[test]
    fn value_that_sshd_rejects_fails_even_if_overridden() {
        assert_eq!(
            evaluate("X11Forwarding no\nX11Forwarding maybe\n", "X11Forwarding", &["no"]),
            [(Status::Fail, Some(2))]
        );
        assert_eq!(evaluate("X11Forwarding off\n", "X11Forwarding", &["no"]), [(Status::Fail, Some(1))]);
        assert_eq!(
            evaluate("X11Forwarding No\nX11Forwarding yes\n", "X11Forwarding", &["no"]),
            [(Status::Pass, Some(1))]
        );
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
