//! Checks of the repositories of dnf, zypper and apk.

use conf::dnf::{Repo, RepoFile};
use hardening::{Files, init};

use super::Outcome;
use crate::facts::Facts;
use crate::system::System;

/// dnf's default for `reposdir`.
const DNF_REPO_DIRS: &str = "/etc/yum.repos.d /etc/yum/repos.d /etc/distro.repos.d";
const APK_REPOSITORIES: &str = "/etc/apk/repositories";

/// A section of a configuration, with the path of its file.
type Section = (String, Repo);

/// Checks that every enabled rpm repository verifies the signatures of packages (dnf.conf(5)).
pub(super) fn check_rpm_signatures(facts: &Facts) -> Result<Vec<Outcome>, String> {
    let system = facts.system;
    let config_path = ["/etc/dnf/dnf.conf", "/etc/yum.conf"].into_iter().find(|path| system.exists(path));
    let (main_sections, mut repos): (Vec<_>, Vec<_>) =
        read_sections(system, config_path.unwrap_or("/etc/dnf/dnf.conf"))?
            .into_iter()
            .partition(|(_, repo)| repo.id == "main");
    let main = main_sections.last();
    let repo_dirs = main.and_then(|(_, main)| main.get("reposdir")).unwrap_or(DNF_REPO_DIRS);
    for directory in repo_dirs.split([',', ' ', '\n']).filter(|directory| !directory.is_empty()) {
        repos.extend(read_sections(system, &format!("{directory}/*.repo"))?);
    }

    let is_enabled = |repo: &&Section| inherited_flag(repo, main, "enabled").is_none_or(|(is_on, _)| is_on);
    let mut outcomes: Vec<_> =
        repos.iter().filter(is_enabled).map(|repo| check_gpgcheck(repo, main, false)).collect();

    // Without repositories, [main] decides for those that are added later.
    if outcomes.is_empty() {
        outcomes.extend(main.map(|main| check_gpgcheck(main, None, false)));
    }

    let zypper_repos = read_sections(system, "/etc/zypp/repos.d/*.repo")?;
    let zypper_repos = zypper_repos.iter().filter(|(_, repo)| repo.is_enabled());
    outcomes.extend(zypper_repos.map(|repo| check_gpgcheck(repo, None, true)));
    if outcomes.is_empty() {
        return Ok(vec![Outcome::not_applicable("there is no enabled repository of dnf or zypper")]);
    }
    Ok(super::files::violations_or_first(outcomes))
}

fn read_sections(system: &System, pattern: &str) -> Result<Vec<Section>, String> {
    let mut sections = Vec::new();
    for path in system.glob(pattern) {
        let repos = RepoFile::new(system.read_text(&path)?.unwrap_or_default()).repos();
        sections.extend(repos.into_iter().map(|repo| (path.clone(), repo)));
    }
    Ok(sections)
}

/// Returns a boolean option and the section that sets it. dnf ignores an invalid value.
fn inherited_flag<'a>(
    repo: &'a Section,
    main: Option<&'a Section>,
    key: &str,
) -> Option<(bool, &'a Section)> {
    [repo].into_iter().chain(main).find_map(|section| match section.1.get(key)?.to_lowercase().as_str() {
        "1" | "yes" | "true" | "on" => Some((true, section)),
        "0" | "no" | "false" | "off" => Some((false, section)),
        _ => None,
    })
}

fn check_gpgcheck(repo: &Section, main: Option<&Section>, is_on_by_default: bool) -> Outcome {
    // dnf5 and zypper have a second name for the option.
    let explicit_off = inherited_flag(repo, main, "pkg_gpgcheck").filter(|(is_on, _)| !is_on);
    let key = if explicit_off.is_some() { "pkg_gpgcheck" } else { "gpgcheck" };
    let outcome = match inherited_flag(repo, main, key) {
        Some((is_on, (path, section))) => {
            let note =
                if section.id == repo.1.id { None } else { Some(format!("[{}] inherits this", repo.1.id)) };
            Outcome { note, ..Outcome::pass_if(is_on) }
                .at(path, section.line_of(key))
                .with_current(format!("{key} = {}", section.get(key).unwrap_or_default()))
        }
        None => Outcome::pass_if(is_on_by_default)
            .at(&repo.0, Some(repo.1.line))
            .with_current(format!("{key} = {}", u8::from(is_on_by_default)))
            .with_note(format!("not set for [{}]: this is the default", repo.1.id)),
    };
    outcome.with_expected(format!("{key} = 1"))
}

/// Checks that apk's repositories are those of the installed Alpine release. A tagged repository is used only
/// for packages that name its tag.
pub(super) fn check_apk_release(facts: &Facts) -> Result<Vec<Outcome>, String> {
    let Some(text) = facts.system.read_text(APK_REPOSITORIES)? else {
        return Ok(vec![Outcome::not_applicable("apk is not used here")]);
    };

    let os = init::os_release(facts.system)?.filter(|os| os.id == "alpine");
    let Some(minor) = os.as_ref().and_then(super::release::alpine_minor_version) else {
        return Ok(vec![Outcome::not_applicable("not a stable release of Alpine")]);
    };
    let own_branch = format!("v3.{minor}");
    let violations: Vec<_> = (1..)
        .zip(text.lines().map(str::trim))
        .filter(|(_, line)| !line.starts_with(['#', '@']))
        .filter_map(|(number, line)| {
            let mut segments = line.trim_end_matches('/').rsplit('/');
            let repository = segments.next()?;
            let branch = segments.next()?;
            let is_alpine = ["main", "community", "testing"].contains(&repository)
                && (["edge", "latest-stable"].contains(&branch) || branch.starts_with("v3."));
            let violation = Outcome::pass_if(false).at(APK_REPOSITORIES, Some(number)).with_current(branch);
            if is_alpine && branch != own_branch { Some(violation.with_expected(&own_branch)) } else { None }
        })
        .collect();

    Ok(if violations.is_empty() {
        vec![Outcome::pass_if(true).at(APK_REPOSITORIES, None)]
    } else {
        violations
    })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status::{Fail, Pass};

    use super::*;
    use crate::system::tests::temp_system;

    #[test]
    fn gpgcheck_is_inherited_from_main_and_off_by_default() {
        for (main, repo, expected) in [
            ("gpgcheck=1", "", Pass),
            ("gpgcheck=0", "gpgcheck=True", Pass),
            ("gpgcheck=1", "enabled=0\ngpgcheck=0", Pass),
            ("# gpgcheck=1", "", Fail),
            ("gpgcheck=1", "gpgcheck=oFF", Fail),
            ("gpgcheck=1\nreposdir=/opt/repos", "", Fail),
            ("gpgcheck=1\n[inline]\ngpgcheck=0", "", Fail),
        ] {
            let (_dir, system) = temp_system(&[
                ("etc/dnf/dnf.conf", &format!("[main]\n{main}\n")),
                ("etc/yum.repos.d/a.repo", &format!("[a]\n{repo}\n")),
                ("opt/repos/b.repo", "[b]\ngpgcheck=0\n"),
            ]);
            let outcomes = check_rpm_signatures(&Facts::new(&system, SystemTime::now())).unwrap();
            assert_eq!(outcomes[0].status, expected, "{main} / {repo}");
        }
    }

    #[test]
    fn reports_an_untagged_repository_of_another_alpine_branch() {
        let repositories = "https://m/v3.22/main\n@new https://m/edge/main\nhttps://m/edge/testing/\nhttps://vendor/v3.1/x\n";
        let (_dir, system) = temp_system(&[
            ("etc/os-release", "ID=alpine\nVERSION_ID=3.22.1\n"),
            ("etc/apk/repositories", repositories),
        ]);
        let outcomes = check_apk_release(&Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(outcomes.iter().map(|outcome| outcome.line).collect::<Vec<_>>(), [Some(3)]);
    }
}
