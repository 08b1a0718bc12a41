//! The SSH daemon: what holds for all, and what for some.

use base_image_records::Remedy;
use conf::sshd;
use records::Status;

use super::{Found, value};
use crate::facts::Facts;
use crate::rules::Expected;

pub(super) fn look(keyword: &str, expected: &Expected, facts: &Facts) -> Result<Vec<Found>, String> {
    let Some(daemon) = facts.sshd() else {
        return Ok(vec![Found::not_applicable("there is no SSH daemon")]);
    };
    let daemon = daemon?;
    let lower = keyword.to_lowercase();
    let line = sshd::effective(&daemon.lines, &lower);
    let by_version = |version| expected.default.as_deref().or_else(|| sshd::default_value(&lower, version));
    let default = match daemon.version {
        Some(version) => by_version(version),
        None if by_version((6, 0)) == by_version((99, 0)) => by_version((99, 0)),
        None if line.is_none() => {
            return Err("not set, and the daemon's version is unknown".to_owned());
        }
        None => None,
    };
    // What is compiled in has none of the ciphers anybody forbids, or the rule names a default.
    let default = default.or_else(|| (!expected.without.is_empty()).then_some(""));
    // Before OpenSSH 8.7, the older keyword switches the method on again.
    let is_overridden =
        lower == "kbdinteractiveauthentication" && daemon.version.is_some_and(|version| version < (8, 7));
    let keyword = if is_overridden { "ChallengeResponseAuthentication" } else { keyword };
    let accepted = Some(expected.accepted());
    let remedy = expected.target().map(|value| Remedy::Sshd { keyword: keyword.to_owned(), value, accepted });
    let mut found = value(expected, line.map(|line| line.value.as_str()), default).mended_by(remedy);
    if let Some(line) = line {
        // Before OpenSSH 8.2, 0 was the strictest value; since then it disables the check.
        if lower == "clientalivecountmax"
            && line.value == "0"
            && daemon.version.is_some_and(|version| version < (8, 2))
        {
            found = Found::holds(true).is("0").should_be(expected.words());
        }
        found = found.at(&line.file, Some(line.number));
    }
    let mut all = vec![found];
    // Somebody wanted it so for some: that is told, and left to them.
    let some = daemon.lines.iter().filter(|line| line.keyword == lower && !expected.holds(&line.value));
    all.extend(some.filter_map(|line| {
        let only = line.match_criteria.as_ref().filter(|_| !line.is_global())?;
        let found = Found::new(Status::Warn).at(&line.file, Some(line.number)).is(&line.value);
        Some(found.should_be(expected.words()).note(format!("this applies to: {only}")))
    }));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::system;

    fn looked(config: &str, keyword: &str, any: &[&str]) -> Vec<(Status, Option<u32>)> {
        let (_folder, system) = system(&[
            ("usr/sbin/sshd", "OpenSSH_9.2p1"),
            ("etc/ssh/sshd_config", config),
            ("etc/ssh/sshd_config.d/b.conf", "PermitRootLogin yes\n"),
            ("etc/ssh/sshd_config.d/a.conf", "PermitRootLogin no\n"),
        ]);
        let expected = Expected { any: any.iter().map(|&one| one.into()).collect(), ..Expected::default() };
        let found = look(keyword, &expected, &Facts::new(&system, SystemTime::now())).unwrap();
        found.iter().map(|found| (found.status, found.line)).collect()
    }

    #[test]
    fn the_first_value_counts_wherever_it_is() {
        let included = "Include /etc/ssh/sshd_config.d/*.conf\nPermitRootLogin yes\n";
        assert_eq!(looked(included, "PermitRootLogin", &["no"]), [(Status::Pass, Some(1))]);
        assert_eq!(looked("PermitRootLogin yes\n", "PermitRootLogin", &["no"]), [(Status::Fail, Some(1))]);
        assert_eq!(looked("", "PermitRootLogin", &["prohibit-password"]), [(Status::Pass, None)]);
    }

    // CISOfy/lynis#1506
    #[test]
    fn the_file_of_the_distribution_counts_until_there_is_another() {
        let files = [("usr/sbin/sshd", "OpenSSH_9.9"), ("usr/etc/ssh/sshd_config", "X11Forwarding yes\n")];
        let expected = Expected { any: vec!["no".into()], ..Expected::default() };
        let status = |files: &[(&str, &str)]| {
            let (_folder, system) = system(files);
            look("X11Forwarding", &expected, &Facts::new(&system, SystemTime::now())).unwrap()[0].status
        };
        assert_eq!(status(&files), Status::Fail);
        assert_eq!(status(&[files[0], files[1], ("etc/ssh/sshd_config", "")]), Status::Pass);
    }

    #[test]
    fn an_exception_for_some_is_told_and_not_mended() {
        let config = "PermitRootLogin no\nMatch Address 10.0.0.0/8\nPermitRootLogin yes\n";
        let found = looked(config, "PermitRootLogin", &["no"]);
        assert_eq!(found, [(Status::Pass, Some(1)), (Status::Warn, Some(3))]);
    }

    #[test]
    fn an_exception_for_all_is_the_rule() {
        let config = "PermitRootLogin no\nMatch all\nPermitRootLogin yes\n";
        assert_eq!(looked(config, "PermitRootLogin", &["no"]), [(Status::Fail, Some(3))]);
    }
}
