//! Packages: those that are missing, and upgrades, by the system's own manager.
//!
//! A step of its own: what a package does to a machine cannot be undone.

use std::process::Command;
use std::time::Duration;

use cli::{Answer, Context, Error, Out};
use process::{ProcessExit, RunOptions, RunOutput};
use records::{Action, Change, Rule, Severity};

use crate::{Job, Looked, Upgrade};

/// How long apt waits for another apt, seconds.
const LOCK_S: u32 = 120;
/// What `dnf check-update` says when there are updates.
const UPDATES: i32 = 100;
const HELD: &str = "a package upgrade must not change the Kubernetes version of a node that has joined";
const UPGRADE_NODE: &str = "drain the node and follow `kubeadm upgrade`";

/// A package that would come, or come newer.
struct Pending {
    name: String,
    before: Option<String>,
    after: String,
}

/// The packages to install, and those that must keep their version.
struct Transaction {
    manager: Manager,
    pending: Vec<Pending>,
    held: Vec<Pending>,
}

pub(crate) fn plan(job: &Job, looked: &Looked, out: &mut Out) -> cli::Result {
    let Some(Transaction { pending, .. }) = transaction(job, looked)? else { return Ok(Answer::Yes) };
    pending.iter().try_for_each(|package| out.emit(&package.change(&looked.host)))?;
    Ok(Answer::from(pending.is_empty()))
}

pub(crate) fn apply(job: &Job, looked: &Looked, out: &mut Out) -> cli::Result {
    if job.upgrade != Upgrade::None || !looked.packages.is_empty() {
        refresh(*job.timeout);
    }
    let Some(Transaction { manager, pending, held }) = transaction(job, looked)? else {
        return Ok(Answer::Yes);
    };
    if pending.is_empty() {
        return Ok(Answer::Yes);
    }
    if let Some(package) = manager.pulls_in(&pending, &held, &RunOptions::with_timeout(*job.timeout))? {
        let rule = Rule::new(node::TOOL, "upgrade", Severity::High, HELD).fix(UPGRADE_NODE);
        return out.emit_findings([rule
            .pass_if(&looked.host, false)
            .with_current(format!("other upgrades require {package}"))]);
    }
    manager.install(&pending, &held, *job.timeout)?;
    pending.iter().try_for_each(|package| out.emit(&package.change(&looked.host)))?;
    cli::warn("undo does not downgrade packages");
    if std::path::Path::new("/run/reboot-required").exists() {
        cli::warn_with_hint("upgrades take effect after a reboot", "drain the node, then reboot it");
    }
    Ok(Answer::Yes)
}

/// Refuses what cannot be done, before anything is.
pub(crate) fn refuse(job: &Job) -> cli::Result<()> {
    let doing = "reading arguments";
    if job.upgrade != Upgrade::None && !job.is_about_packages() {
        let error = Error::invalid(doing, "--upgrade needs the packages area");
        return Err(error.hint("add --only packages"));
    }
    if job.is_about_packages() && !job.place.is_live() {
        let error = Error::invalid(doing, "an image tree has no running package manager");
        return Err(
            error.hint("install packages when the image is built; `check --only packages` tells which")
        );
    }
    Ok(())
}

/// Unlike dnf, apt knows of new packages only once it is told to ask for them.
/// Where nobody answers, what it knew before has to do.
fn refresh(time: Duration) {
    if let Ok(Manager::Apt) = Manager::find() {
        let mut command = Command::new("apt-get");
        command.env("LC_ALL", "C").args(["-q", "update"]);
        if let Err(error) = done(&mut command, &RunOptions::with_timeout(time)) {
            cli::warn(error.to_string());
        }
    }
}

/// What the package manager would do; `None` if it was not asked for.
fn transaction(job: &Job, looked: &Looked) -> cli::Result<Option<Transaction>> {
    if !job.is_about_packages() {
        return Ok(None);
    }
    let manager = Manager::find()?;
    let limits = RunOptions::with_timeout(*job.timeout);
    let mut pending = Vec::new();
    if !looked.packages.is_empty() {
        pending.extend(manager.would_install(&looked.packages, &limits)?);
    }
    if job.upgrade != Upgrade::None {
        let upgrades = manager.would_upgrade(job.upgrade == Upgrade::Security, &limits)?;
        pending.extend(upgrades);
    }
    let (held, pending): (Vec<_>, Vec<_>) =
        pending.into_iter().partition(|package| looked.has_joined && package.is_kubernetes());
    for package in &held {
        cli::warn_with_hint(format!("{} {} is left out: {HELD}", package.name, package.after), UPGRADE_NODE);
    }
    Ok(Some(Transaction { manager, pending, held }))
}

impl Pending {
    /// Whether it has kubelet, kubeadm or kubectl. Fedora calls these `kubernetes1.36`, `kubernetes-node`, ….
    fn is_kubernetes(&self) -> bool {
        let name = self.name.split([':', '.']).next().unwrap_or_default();
        ["kubelet", "kubeadm", "kubectl"].contains(&name)
            || (name.starts_with("kubernetes") && name != "kubernetes-cni")
    }

    fn change(&self, host: &str) -> Change {
        let Self { name, before, after } = self;
        let minus = before.as_ref().map(|version| format!("-{name} {version}\n")).unwrap_or_default();
        Change {
            target: host.to_owned(),
            path: None,
            action: if before.is_some() { Action::Update } else { Action::Create },
            before_sha256: None,
            after_sha256: None,
            diff: Some(format!("{minus}+{name} {after}\n")),
        }
    }
}

#[derive(Clone, Copy)]
enum Manager {
    Apt,
    Dnf,
}

impl Manager {
    fn find() -> cli::Result<Self> {
        let there = |path: &str| std::path::Path::new(path).exists();
        match (there("/usr/bin/apt-get"), there("/usr/bin/dnf")) {
            (true, _) => Ok(Self::Apt),
            (false, true) => Ok(Self::Dnf),
            _ => Err(Error::invalid("looking at packages", "neither apt-get nor dnf is here")),
        }
    }

    fn would_install(self, packages: &[&str], limits: &RunOptions) -> cli::Result<Vec<Pending>> {
        match self {
            Self::Apt => Ok(simulated(&text(&done(&mut apt(&["-s", "install"], packages), limits)?), false)),
            // dnf has no simulation to read: the names are what will come.
            Self::Dnf => Ok(packages
                .iter()
                .map(|name| Pending { name: (*name).to_owned(), before: None, after: "newest".to_owned() })
                .collect()),
        }
    }

    fn would_upgrade(self, security: bool, limits: &RunOptions) -> cli::Result<Vec<Pending>> {
        match self {
            Self::Apt => {
                Ok(simulated(&text(&done(&mut apt(&["-s", "dist-upgrade"], &[]), limits)?), security))
            }
            Self::Dnf => {
                let mut command = Command::new("dnf");
                command.args(["-q", "check-update"]).args(security.then_some("--security"));
                let ran = ran(&mut command, limits)?;
                match ran.exit {
                    ProcessExit::Code(0) => Ok(Vec::new()),
                    ProcessExit::Code(UPDATES) => Ok(updates(&text(&ran))),
                    _ => Err(failure(&command, &ran)),
                }
            }
        }
    }

    /// Returns a held package that apt would upgrade as a dependency. dnf is told to exclude them.
    fn pulls_in(
        self,
        pending: &[Pending],
        held: &[Pending],
        limits: &RunOptions,
    ) -> cli::Result<Option<String>> {
        if held.is_empty() || matches!(self, Self::Dnf) {
            return Ok(None);
        }
        let all = simulated(&text(&done(&mut apt_install("-s", pending), limits)?), false);
        Ok(all.into_iter().find(Pending::is_kubernetes).map(|package| package.name))
    }

    fn install(self, pending: &[Pending], held: &[Pending], time: Duration) -> cli::Result<()> {
        let mut command = match self {
            Self::Apt => apt_install("-y", pending),
            Self::Dnf => {
                let mut command = Command::new("dnf");
                let (news, olds): (Vec<_>, Vec<_>) = pending.iter().partition(|one| one.before.is_none());
                // One transaction for what is new, which also upgrades what is named.
                command.args(["-y", "-q", "install"]);
                command.args(held.iter().map(|package| format!("--exclude={}", package.name)));
                command.args(news.iter().chain(&olds).map(|one| one.name.as_str()));
                command
            }
        };
        // Half a package bars every later change.
        done(&mut command, &RunOptions { must_finish: true, ..RunOptions::with_timeout(time) }).map(drop)
    }
}

fn apt_install(mode: &str, pending: &[Pending]) -> Command {
    let exact: Vec<_> = pending.iter().map(|one| format!("{}={}", one.name, one.after)).collect();
    apt(&[mode, "install"], &exact.iter().map(String::as_str).collect::<Vec<_>>())
}

/// apt-get that asks nobody, keeps configuration files, and waits for another apt.
fn apt(verb: &[&str], packages: &[&str]) -> Command {
    let mut command = Command::new("apt-get");
    command
        .env("DEBIAN_FRONTEND", "noninteractive")
        .env("LC_ALL", "C")
        .args(["-q", "--no-install-recommends", "-o", &format!("DPkg::Lock::Timeout={LOCK_S}")])
        .args(["-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"])
        .args(verb)
        .args(packages);
    command
}

fn ran(command: &mut Command, limits: &RunOptions) -> cli::Result<RunOutput> {
    let program = command.get_program().to_string_lossy().into_owned();
    process::run(command, limits).context(format!("running {program}"))
}

fn done(command: &mut Command, limits: &RunOptions) -> cli::Result<RunOutput> {
    let ran = ran(command, limits)?;
    if ran.exit.success() { Ok(ran) } else { Err(failure(command, &ran)) }
}

fn failure(command: &Command, ran: &RunOutput) -> Error {
    let program = command.get_program().to_string_lossy();
    let stderr = String::from_utf8_lossy(&ran.stderr);
    let said = stderr.lines().find(|line| line.starts_with("E:") || line.starts_with("Error"));
    let why = match (ran.exit, said.or(stderr.lines().next_back())) {
        (ProcessExit::TimedOut, _) => "its time is up".to_owned(),
        (_, Some(line)) => line.to_owned(),
        (end, None) => format!("{end:?}"),
    };
    let unknown =
        ["Unable to locate package", "no installation candidate"].iter().any(|told| why.contains(told));
    let error = Error::unavailable(format!("running {program}"), why);
    if unknown { error.hint("`apt-get update` fetches the lists of packages") } else { error }
}

fn text(ran: &RunOutput) -> String {
    String::from_utf8_lossy(&ran.stdout).into_owned()
}

/// `Inst NAME [OLD] (NEW ORIGIN… [ARCH])` lines of `apt-get -s`.
fn simulated(text: &str, security: bool) -> Vec<Pending> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("Inst "));
    let lines = lines.filter(|line| !security || line.contains("-security") || line.contains("-Security"));
    lines
        .filter_map(|line| {
            let (name, rest) = line.split_once(' ')?;
            let (head, tail) = rest.split_once('(')?;
            let before = head.trim().strip_prefix('[').and_then(|old| old.strip_suffix(']'));
            let after = tail.split(' ').next()?.to_owned();
            Some(Pending { name: name.to_owned(), before: before.map(str::to_owned), after })
        })
        .collect()
}

/// `NAME.ARCH VERSION REPOSITORY` lines of `dnf check-update`, which breaks
/// one behind a name or version that is too long for its column.
fn updates(text: &str) -> Vec<Pending> {
    let mut rows: Vec<String> = Vec::new();
    for line in text.lines().take_while(|line| !line.starts_with("Obsoleting")) {
        if line.starts_with(' ')
            && let Some(row) = rows.last_mut()
        {
            row.push_str(line);
        } else {
            rows.push(line.to_owned());
        }
    }
    rows.iter()
        .filter_map(|row| {
            let words: Vec<_> = row.split_whitespace().collect();
            let [name, version, _] = words[..] else { return None };
            Some(Pending {
                name: name.to_owned(),
                before: Some("installed".to_owned()),
                after: version.to_owned(),
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const APT: &str = "Reading package lists...\nInst libc6 [2.36-9] (2.36-9+deb12u13 Debian-Security:12/oldstable-security [amd64])\nInst socat (1.7.4.4-2 Debian:12.12/oldstable [amd64])\nConf libc6 (2.36)\n";

    #[test]
    fn what_apt_would_do_is_read_with_both_versions() {
        let all = simulated(APT, false);
        assert_eq!(all.len(), 2);
        assert_eq!((all[0].before.as_deref(), all[0].after.as_str()), (Some("2.36-9"), "2.36-9+deb12u13"));
        assert_eq!(all[1].change("cp1").diff.as_deref(), Some("+socat 1.7.4.4-2\n"));
    }

    #[test]
    fn who_has_no_lists_of_packages_is_told_how_to_get_them() {
        let hint = |stderr: &str| {
            let (stdout, stderr) = (Vec::new(), stderr.into());
            let ran = RunOutput {
                exit: ProcessExit::Code(100),
                stdout,
                stderr,
                is_truncated: false,
                elapsed: Duration::ZERO,
            };
            failure(&apt(&["-s", "install"], &["socat"]), &ran).hint_text().map(str::to_owned)
        };
        let unknown = "E: Unable to locate package socat\n";
        assert!(hint(unknown).is_some_and(|hint| hint.contains("apt-get update")));
        assert_eq!(hint("E: Could not get lock /var/lib/dpkg/lock\n"), None);
    }

    #[test]
    fn security_upgrades_are_told_by_their_origin() {
        let names: Vec<_> = simulated(APT, true).into_iter().map(|one| one.name).collect();
        assert_eq!(names, ["libc6"]);
    }

    #[test]
    fn updates_of_dnf_end_where_obsoletes_begin() {
        let text = "\nkernel.x86_64   5.14.0-503   baseos\nObsoleting Packages\nold.x86_64 1 x\n";
        let names: Vec<_> = updates(text).into_iter().map(|one| one.name).collect();
        assert_eq!(names, ["kernel.x86_64"]);
    }

    #[test]
    fn an_update_of_dnf_whose_name_is_long_goes_on_in_the_next_line() {
        let text = "\na-name-too-long-for-its-column.noarch\n                1:2.0-1    appstream\nb.noarch   3-1   baseos\n";
        let found: Vec<_> = updates(text).into_iter().map(|one| (one.name, one.after)).collect();
        let expected = [("a-name-too-long-for-its-column.noarch", "1:2.0-1"), ("b.noarch", "3-1")];
        assert_eq!(found, expected.map(|(name, version)| (name.to_owned(), version.to_owned())));
    }

    #[test]
    fn kubernetes_is_recognized_by_the_names_of_apt_and_dnf() {
        let is_held =
            |name: &str| Pending { name: name.into(), before: None, after: "1".into() }.is_kubernetes();
        for name in ["kubelet", "kubeadm:arm64", "kubectl.x86_64", "kubernetes1.36-kubeadm.x86_64"] {
            assert!(is_held(name), "{name}");
        }
        for name in ["kubernetes-cni.x86_64", "cri-tools", "kubectx", "libc6"] {
            assert!(!is_held(name), "{name}");
        }
    }
}
