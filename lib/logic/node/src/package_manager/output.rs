//! Parses what apt, dpkg and dnf print in the C locale.

use version::SemanticVersion as Version;

use super::{CONTAINERD_PACKAGES, KUBERNETES_PACKAGES};

/// The number of errors that a cause names.
const MAX_CAUSES: usize = 3;

/// One version of a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The package's name.
    pub name: String,
    /// The version in the package manager's syntax, such as `1:1.7.27-1~debian.12`.
    pub version: String,
}

impl Offer {
    /// Returns whether this is a revision of exactly this upstream version.
    pub fn has_version(&self, version: &Version) -> bool {
        self.version.split('-').next() == Some(&package_version(version))
    }
}

/// A package that a general upgrade or an installation would bring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingPackage {
    /// The package's name, with its architecture if the package manager prints one.
    pub name: String,
    /// The installed version.
    pub old_version: Option<String>,
    /// The version to install.
    pub new_version: String,
    /// Whether it is new, and only installed because another package needs it.
    pub is_dependency: bool,
}

impl PendingPackage {
    pub(super) fn new(name: &str, old_version: Option<&str>, new_version: &str) -> Self {
        let old_version = old_version.map(str::to_owned);
        Self { name: name.to_owned(), old_version, new_version: new_version.to_owned(), is_dependency: false }
    }
}

/// Formats a version as packages do, with a tilde before a prerelease.
pub(super) fn package_version(version: &Version) -> String {
    version.to_string().replacen('-', "~", 1)
}

/// Returns the upstream numbers of a package version such as `1:1.6.20~ds1-1`.
pub fn upstream_version(version: &str) -> Option<Version> {
    let without_epoch = version.split_once(':').map_or(version, |(_, rest)| rest);
    without_epoch.split(|c: char| !c.is_ascii_digit() && c != '.').next()?.trim_end_matches('.').parse().ok()
}

/// Parses lines of the form `NAME | VERSION | …`, without source packages.
pub fn offers(listing: &str) -> Vec<Offer> {
    let rows = listing.lines().filter(|line| !line.ends_with("Sources")).filter_map(|line| {
        let mut columns = line.split('|').map(|column| column.trim().to_owned());
        Some(Offer { name: columns.next()?, version: columns.next()? })
    });
    rows.collect()
}

/// Returns the newest offer of these packages that has all numbers of `wanted`. Among equals, the first package
/// wins, and then the first offer, since apt lists the newest revision first.
pub fn newest<'a>(offers: &'a [Offer], names: &[&str], wanted: Option<&Version>) -> Option<&'a Offer> {
    let named = names.iter().flat_map(|name| offers.iter().filter(move |offer| offer.name == *name));
    let versions = named.filter_map(|offer| Some((upstream_version(&offer.version)?, offer)));
    let matching = versions.filter(|(version, _)| {
        wanted.is_none_or(|wanted| version.numbers.starts_with(&wanted.numbers[..wanted.precision]))
    });
    matching.min_by(|a, b| b.0.cmp(&a.0)).map(|(_, offer)| offer)
}

/// Returns the packages of Kubernetes and containerd in the output of `apt-mark showhold`, or in dnf's lists of locks.
pub fn held_packages(list: &str) -> Vec<String> {
    let entries = list.lines().map(|line| line.trim().trim_start_matches("name = ").trim_matches('"'));
    let is_version =
        |rest: &str| rest.strip_prefix('-').is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    let is_listed = |name: &&str| {
        entries
            .clone()
            .filter_map(|entry| entry.strip_prefix(*name))
            .any(|rest| rest.is_empty() || is_version(rest))
    };
    KUBERNETES_PACKAGES.into_iter().chain(CONTAINERD_PACKAGES).filter(is_listed).map(str::to_owned).collect()
}

/// Parses the `Inst NAME [OLD] (NEW ORIGIN… [ARCH])` lines of `apt-get -s`.
pub fn apt_simulation(text: &str, is_security_only: bool) -> Vec<PendingPackage> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("Inst "));
    let lines =
        lines.filter(|line| !is_security_only || line.contains("-security") || line.contains("-Security"));
    let packages = lines.filter_map(|line| {
        let (name, versions) = line.split_once(' ')?;
        let (old, new) = versions.split_once('(')?;
        let old = old.trim().strip_circumfix('[', ']');
        Some(PendingPackage::new(name, old, new.split(' ').next()?))
    });
    packages.collect()
}

/// Returns apt's arguments for these packages. It marks a named package as manually installed, and would then never
/// remove an old kernel, so dependencies are not named.
pub(super) fn apt_specs(pending: &[PendingPackage]) -> Vec<String> {
    let named = pending.iter().filter(|package| !package.is_dependency);
    named.map(|package| format!("{}={}", package.name, package.new_version)).collect()
}

/// Parses the `NAME.ARCH VERSION REPOSITORY` rows of `dnf check-update`, which wraps a row after a name or version
/// that is too long for its column.
pub fn dnf_updates(text: &str) -> Vec<PendingPackage> {
    let text = text.replace("\n ", " ");
    let rows = text.lines().take_while(|line| !line.starts_with("Obsoleting")).filter_map(|row| {
        let [name, version, _] = row.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        Some(PendingPackage::new(name, Some("installed"), version))
    });
    rows.collect()
}

/// Returns whether another process holds a lock of apt, dpkg, dnf or rpm. Their exit status does not tell.
pub fn is_locked(stderr: &str) -> bool {
    let messages = [
        "Could not get lock",
        "locked by another process",
        "Locking fail",
        "already locked by",
        "Another transaction is in progress",
    ];
    stderr.lines().any(|line| {
        messages.iter().any(|message| line.contains(message))
            || (line.contains("transaction lock") && line.contains("temporarily unavailable"))
    })
}

pub(super) fn hint(stderr: &str) -> Option<&'static str> {
    if is_locked(stderr) {
        return Some("another package manager still runs; try again when it has finished");
    }

    let unknown =
        ["Unable to locate package", "no installation candidate", "was not found", "Unable to find a match"];
    if !unknown.iter().any(|message| stderr.contains(message)) {
        return None;
    }

    Some(
        "check that the host's repositories have this version; `apt-get update` or `dnf makecache` fetches their lists",
    )
}

/// Returns the repositories that a successful `apt-get update` could not read.
pub fn fetch_warning(stderr: &str) -> Option<String> {
    join(stderr.lines().filter(|line| line.starts_with("W: Failed to fetch")))
}

/// Returns the lines that name the cause of a failure, without the logins in URLs.
pub fn cause(stdout: &str, stderr: &str) -> Option<String> {
    // dpkg and dnf continue a message that ends with a colon on the next line.
    let text = format!("{stdout}\n{stderr}").replace('\r', "").replace(" \n", "\n").replace(":\n ", ": ");
    let errors = text.lines().filter(|line| {
        ["E: ", "Error", "dpkg: error", "Failed to "].iter().any(|start| line.starts_with(start))
            && !["E: Some index files", "E: Sub-process", "Errors were encountered"]
                .iter()
                .any(|it| line.starts_with(it))
    });

    // apt explains in a warning why a repository counts as unsigned. Other warnings are about other things.
    let is_explanation = |line: &str| {
        let is_rejected = |url: &str| errors.clone().any(|error| error.contains(&format!("'{url} ")));
        line.starts_with("W: ") && line.split(' ').any(|word| word.contains(":/") && is_rejected(word))
    };
    let details = text
        .lines()
        .filter(|line| is_explanation(line) || line.starts_with("The following packages have unmet"));
    join(details.chain(errors.clone())).or_else(|| join(stderr.lines().rfind(|line| !line.trim().is_empty())))
}

fn join<'a>(lines: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let without_login = |word: &str| match word.split_once("://") {
        Some((scheme, rest)) => format!("{scheme}://{}", super::sources::strip_login(rest)),
        None => word.to_owned(),
    };
    let lines = lines.into_iter().take(MAX_CAUSES);
    let lines: Vec<_> =
        lines.map(|line| line.split_whitespace().map(without_login).collect::<Vec<_>>().join(" ")).collect();
    if lines.is_empty() { None } else { Some(lines.join("; ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SANDBOX_WARNING: &str =
        "W: Download is performed unsandboxed as root as file '/x/a.test_InRelease' couldn't be accessed\n";

    fn versions(packages: &[PendingPackage]) -> Vec<(&str, Option<&str>, &str)> {
        packages
            .iter()
            .map(|it| (it.name.as_str(), it.old_version.as_deref(), it.new_version.as_str()))
            .collect()
    }

    #[test]
    fn reads_holds_of_apt_and_locks_of_both_dnf_versions() {
        assert_eq!(held_packages("kubectx\nkubelet\ncontainerd.io\n"), ["kubelet", "containerd.io"]);
        assert_eq!(
            held_packages("# kubectl-0:1.2\nkubeadm-0:1.33.4-1.*\n!kubelet-0:1.33.1-1.*\n"),
            ["kubeadm"]
        );
        assert_eq!(
            held_packages("[[packages]]\nname = \"kubectl\"\nname = \"kubelet-extras\"\n"),
            ["kubectl"]
        );
    }

    #[test]
    fn chooses_the_newest_containerd_of_the_wanted_version() {
        let offers = offers(
            "containerd | 1:2.2.10~ds1-1 | x Packages\ncontainerd | 2.9.0-1 | x Sources\ncontainerd.io | 2.20.0-1 | x\n\
             containerd.io | 2.2.10-2 | x\ncontainerd.io | 2.2.10-1 | x\ncontainerd.io | 2.2.9-1 | x\n",
        );
        let choose = |wanted: &str| newest(&offers, &CONTAINERD_PACKAGES, wanted.parse().ok().as_ref());
        let chosen =
            ["", "2.2", "2.2.9", "2.9"].map(|wanted| choose(wanted).map(|offer| offer.version.as_str()));
        assert_eq!(chosen, [Some("2.20.0-1"), Some("2.2.10-2"), Some("2.2.9-1"), None]);
    }

    #[test]
    fn parses_an_apt_simulation_and_does_not_name_dependencies() {
        let text = "Inst libc6 [2.36-9] (2.36-10 Debian-Security:12/stable-security [amd64])\n\
                    Inst socat (1.7-2 Debian:12/stable [amd64])\nConf libc6 (2.36)\n";
        let mut packages = apt_simulation(text, false);
        assert_eq!(versions(&packages), [("libc6", Some("2.36-9"), "2.36-10"), ("socat", None, "1.7-2")]);
        assert_eq!(apt_simulation(text, true), packages[..1]);
        packages[1].is_dependency = true;
        assert_eq!(apt_specs(&packages), ["libc6=2.36-10"]);
    }

    #[test]
    fn joins_wrapped_dnf_rows_and_stops_at_obsoletes() {
        let text = "\nlong.noarch\n        1:2.0-1  appstream\nb.noarch  3-1  baseos\nObsoleting Packages\nold.x86_64 1 x\n";
        let old = Some("installed");
        assert_eq!(versions(&dnf_updates(text)), [("long.noarch", old, "1:2.0-1"), ("b.noarch", old, "3-1")]);
    }

    #[test]
    fn the_cause_is_about_the_repository_that_failed() {
        let warning = "W: GPG error: http://b.test InRelease: NO_PUBKEY 1";
        let error = "E: The repository 'http://b.test InRelease' is not signed.";
        let stderr =
            format!("{SANDBOX_WARNING}W: GPG error: http://c.test InRelease: old\n{warning}\n{error}\n");
        assert_eq!(cause("", &stderr), Some(format!("{warning}; {error}")));
        assert_eq!(fetch_warning(SANDBOX_WARNING), None);
        let stderr = format!("{SANDBOX_WARNING}W: Failed to fetch https://me:p@ss@b.test/a@b  Timeout\n");
        assert_eq!(fetch_warning(&stderr).unwrap(), "W: Failed to fetch https://b.test/a@b Timeout");
    }

    #[test]
    fn the_cause_is_the_package_rather_than_the_summary() {
        let stdout =
            "Setting up a (1) ...\r\ndpkg: error processing package a (--configure):\r\n script failed\r\n";
        let found = cause(stdout, "E: Sub-process /usr/bin/dpkg returned an error code (1)\n").unwrap();
        assert_eq!(found, "dpkg: error processing package a (--configure): script failed");
        let stdout =
            "The following packages have unmet dependencies:\n a : Depends: b but it is not installable\n";
        assert!(cause(stdout, "E: Unable to correct problems\n").unwrap().contains("a : Depends: b"));
    }

    #[test]
    fn waits_for_a_lock_that_is_held_but_not_for_one_that_is_forbidden() {
        assert!(is_locked(
            "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)"
        ));
        assert!(is_locked("dpkg: error: dpkg frontend lock was locked by another process with pid 7"));
        assert!(!is_locked("E: Could not open lock file /var/lib/dpkg/lock - open (13: Permission denied)"));
        assert!(hint("E: Unable to locate package socat\n").unwrap().contains("apt-get update"));
    }
}
