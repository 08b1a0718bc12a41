//! Checks and edits dnf's repositories, keys and package exclusions.

use conf::dnf::{Repo, RepoFile};
use file_transaction::InspectionReport;
use node::Machine;
use node::package_manager::sources;
use platform::Platform;

use crate::containerd::{self, Hold};
use crate::desired::{Blockers, DesiredRepository};
use crate::repository::{
    HELD_PACKAGES, Repository, has_replacement_chars, is_legacy, is_same_url, minor_from_url,
};
use crate::{key, proxy};

const REPOS_DIR: &str = "/etc/yum.repos.d";
const KEYS_DIR: &str = "/etc/pki/rpm-gpg";
const KEY_IN_REPOSITORY: &str = "repodata/repomd.xml.key";
/// Packages that a general upgrade must skip.
const EXCLUDED_PACKAGES: &str = "kubelet kubeadm kubectl cri-tools kubernetes-cni";

/// All of dnf's repository files, with pending edits.
pub(crate) struct RepoConfig {
    files: Vec<ConfigFile>,
}

struct ConfigFile {
    path: String,
    original_text: String,
    repos: RepoFile,
}

/// A repository, with the index of its file and its index within that file.
type LocatedRepo = (usize, usize, Repo);

impl RepoConfig {
    pub(crate) fn load(machine: &Machine) -> node::Result<Self> {
        let mut files = Vec::new();
        for path in machine
            .list_with_extension(REPOS_DIR, "repo")
            .into_iter()
            .map(|name| format!("{REPOS_DIR}/{name}"))
        {
            if let Some(text) = machine.read_text(&path)? {
                files.push(ConfigFile { path, original_text: text.clone(), repos: RepoFile::new(text) });
            }
        }

        Ok(Self { files })
    }

    /// Edits the files so that the repository has exactly one section with a valid key, and reports each
    /// problem.
    pub(crate) fn set_up(
        &mut self,
        machine: &Machine,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) -> node::Result<Blockers> {
        let mut blockers = Blockers::default();
        let reusable_repo = if desired.repository == Repository::Kubernetes {
            self.disable_legacy(desired, report)
        } else {
            None
        };
        let chosen_repo = self.select_repo(desired, report).or(reusable_repo);
        let gpgkey = chosen_repo
            .as_ref()
            .filter(|(.., repo)| !is_legacy_repo(repo))
            .and_then(|(.., repo)| repo.get("gpgkey"));

        // A key given on the command line must not replace the keys of other repositories.
        let gpgkey =
            gpgkey.filter(|url| desired.key.is_none() || !self.is_shared(url, desired)).map(str::to_owned);
        let gpgkey = self::set_up_key(gpgkey.as_deref(), machine, desired, &mut blockers, report)?;
        match chosen_repo {
            Some(located) => self.fix_repo(&located, &gpgkey, desired, report),
            None => self.add_repo(&gpgkey, desired, report),
        }
        Ok(blockers)
    }

    /// Excludes later minor versions of containerd from Docker's repository, if that is enabled.
    pub(crate) fn hold_containerd(&mut self, hold: &Hold, report: &mut InspectionReport) {
        for (file_index, repo_index, repo) in
            self.find_repos(|repo| repo.is_enabled() && is_section_of(Repository::Docker, repo))
        {
            let ConfigFile { path, repos, .. } = &mut self.files[file_index];
            let (option, current) = exclusions(&repo);
            let (versions, others): (Vec<&str>, Vec<&str>) =
                current.into_iter().partition(|entry| containerd::is_version_exclusion(entry));
            let later_versions = hold.later_versions();

            if versions == later_versions {
                let finding = report.pass(containerd::CHECK, "dnf skips later minor versions");
                finding.file(&*path).line(repo.line).current(hold.pattern());
            } else {
                let finding = report.fail_fixable(containerd::CHECK, containerd::REASON);
                finding.file(&*path).line(repo.line).want(hold.pattern());
                let entries: Vec<&str> =
                    others.into_iter().chain(later_versions.iter().map(String::as_str)).collect();
                repos.set(repo_index, option, &entries.join(" "));
            }
        }
    }

    /// Sets the proxy of the repositories of Kubernetes and Docker.
    pub(crate) fn set_proxy(&mut self, platform: &Platform, report: &mut InspectionReport) {
        for ConfigFile { path, repos, .. } in &mut self.files {
            let text = proxy::with_dnf_proxies(repos.as_str(), |repo| {
                let is_ours = [Repository::Kubernetes, Repository::Docker]
                    .into_iter()
                    .any(|it| is_section_of(it, repo));
                platform.proxy_for(sources::hosts(repo.get("baseurl").filter(|_| is_ours)?).next()?)
            });
            if text != repos.as_str() {
                report.fail_fixable(proxy::CHECK, proxy::REASON).file(&*path);
                *repos = RepoFile::new(text);
            }
        }
    }

    /// Adds the edited files to the report's desired files.
    pub(crate) fn stage_edits(self, machine: &Machine, report: &mut InspectionReport) {
        for file in self.files.into_iter().filter(|file| file.repos.as_str() != file.original_text) {
            if has_replacement_chars(&file.original_text) {
                let finding = report.fail("encoding", "not UTF-8, so it is not edited").file(&file.path);
                finding.fix("convert it with iconv");
                continue;
            }
            report.desired_entries.push(machine.with_content(&file.path, file.repos.as_str()));
        }
    }

    fn find_repos(&self, predicate: impl Fn(&Repo) -> bool) -> Vec<LocatedRepo> {
        let mut matching_repos = Vec::new();
        for (file_index, file) in self.files.iter().enumerate() {
            let repos = file.repos.repos().into_iter().enumerate();
            matching_repos.extend(
                repos
                    .filter(|(_, repo)| predicate(repo))
                    .map(|(repo_index, repo)| (file_index, repo_index, repo)),
            );
        }
        matching_repos
    }

    /// Returns the minor version of the enabled Kubernetes repository.
    pub(crate) fn configured_minor(&self) -> Option<u32> {
        self.find_repos(Repo::is_enabled)
            .iter()
            .flat_map(|(.., repo)| base_urls(repo))
            .find_map(|url| minor_from_url(&url))
    }

    /// Returns whether dnf verifies other repositories with this key file.
    fn is_shared(&self, gpgkey: &str, desired: &DesiredRepository) -> bool {
        let is_other = |repo: &Repo| {
            repo.get("gpgkey").is_some_and(|urls| urls.split_whitespace().any(|url| url == gpgkey))
                && !base_urls(repo).iter().any(|url| desired.repository.is_at(url, &[]))
        };
        !self.find_repos(is_other).is_empty()
    }

    /// Disables the discontinued legacy repositories. Returns one that must be reused instead, if it has the
    /// ID that a new section would get: dnf reads only one section per ID.
    fn disable_legacy(
        &mut self,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) -> Option<LocatedRepo> {
        let needs_section = self.find_repos(|repo| is_section_of(desired.repository, repo)).is_empty();
        let is_reused =
            |repo: &Repo| needs_section && repo.id == desired.repository.name() && is_legacy_repo(repo);
        for (file_index, repo_index, repo) in
            self.find_repos(|repo| repo.is_enabled() && is_legacy_repo(repo) && !is_reused(repo))
        {
            let file = &mut self.files[file_index];
            let reason = "frozen in 2023 and removed in 2024: every update fails";
            let finding = report.fail_fixable("repository-dead", reason).file(&file.path).line(repo.line);
            finding.current(repo.get("baseurl").unwrap_or_default()).reference("kubernetes/release#3524");
            file.repos.set(repo_index, "enabled", "0");
        }

        self.find_repos(is_reused).into_iter().next()
    }

    /// Selects the section to keep, preferring an enabled one and then one with the correct URL, and disables
    /// its duplicates.
    fn select_repo(
        &mut self,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) -> Option<LocatedRepo> {
        let mut candidates = self.find_repos(|repo| is_section_of(desired.repository, repo));
        let has_correct_url =
            |repo: &Repo| base_urls(repo).iter().any(|url| is_same_url(url, &desired.url(Some(url))));
        candidates.sort_by_key(|(.., repo)| (!repo.is_enabled(), !has_correct_url(repo)));

        let mut candidates = candidates.into_iter();
        let chosen_repo = candidates.next();
        for (file_index, repo_index, repo) in candidates.filter(|(.., repo)| repo.is_enabled()) {
            let file = &mut self.files[file_index];
            let finding =
                report.fail_fixable("repository-twice", "the same packages come from two repositories");
            finding.file(&file.path).line(repo.line).current(&repo.id);
            file.repos.set(repo_index, "enabled", "0");
        }
        chosen_repo
    }

    fn fix_repo(
        &mut self,
        (file_index, repo_index, repo): &LocatedRepo,
        gpgkey: &str,
        desired: &DesiredRepository,
        report: &mut InspectionReport,
    ) {
        let ConfigFile { path, repos, .. } = &mut self.files[*file_index];
        let original_repos = repos.clone();
        let mut fix_option = |check: &str, reason: String, key: &str, value: &str| {
            let finding =
                report.fail_fixable(check, reason).file(&*path).line(repo.line_of(key).unwrap_or(repo.line));
            finding.current = repo.get(key).map(str::to_owned);
            finding.want(format!("{key}={value}"));
            repos.set(*repo_index, key, value);
        };

        if !repo.is_enabled() {
            fix_option("repository", "it is disabled".into(), "enabled", "1");
        }

        let current_url = repo.get("baseurl").unwrap_or_default();
        let current_urls = base_urls(repo);
        let urls =
            desired.urls(&current_urls, |url| desired.repository.is_at(url, &[]) || is_legacy(url, &[]));
        if let Some(url) = current_urls.iter().find(|url| !urls.contains(url)) {
            let (check, reason) = desired.url_mismatch(url);
            fix_option(check, reason, "baseurl", &urls.join(" "));
        }

        let is_true = |value: &str| ["1", "yes", "true", "on"].contains(&value.to_lowercase().as_str());
        if !repo.get("gpgcheck").is_some_and(is_true) {
            fix_option(
                "repository-trusted",
                "an attacker in between could replace packages".into(),
                "gpgcheck",
                "1",
            );
        }

        if repo.get("gpgkey") != Some(gpgkey) {
            fix_option(
                "repository-signed-by",
                "dnf checks its packages with the key that is named here".into(),
                "gpgkey",
                gpgkey,
            );
        }

        let (exclude_option, excluded_packages) = exclusions(repo);
        let is_excluded = |name: &&str| {
            let is_match = |entry: &&str| {
                entry.strip_suffix('*').map_or(entry == name, |prefix| name.starts_with(prefix))
            };
            excluded_packages.iter().any(is_match)
        };
        if desired.repository == Repository::Kubernetes && !HELD_PACKAGES.iter().all(is_excluded) {
            let reason = "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
            let names: Vec<_> = excluded_packages
                .iter()
                .copied()
                .chain(EXCLUDED_PACKAGES.split(' ').filter(|name| !is_excluded(name)))
                .collect();
            fix_option("hold", reason.into(), exclude_option, &names.join(" "));
        } else if desired.repository == Repository::Kubernetes {
            let finding = report.pass("hold", "dnf skips them unless told otherwise").file(&*path);
            finding.line(repo.line).current(excluded_packages.join(" "));
        }

        if *repos == original_repos {
            report
                .pass("repository", "dnf installs packages from it")
                .file(&*path)
                .line(repo.line)
                .current(current_url);
        }
    }

    fn add_repo(&mut self, gpgkey: &str, desired: &DesiredRepository, report: &mut InspectionReport) {
        let name = desired.repository.name();
        let (file, id) = match desired.repository {
            Repository::Kubernetes => (name, name),
            Repository::Docker => ("docker-ce", "docker-ce-stable"),
        };
        let path = format!("{REPOS_DIR}/{file}.repo");
        let url = desired.url(None);
        let exclude_line = match desired.repository {
            Repository::Kubernetes => format!("exclude={EXCLUDED_PACKAGES}\n"),
            Repository::Docker => String::new(),
        };
        let section = format!(
            "[{id}]\nname={}\nbaseurl={url}\nenabled=1\ngpgcheck=1\ngpgkey={gpgkey}\n{exclude_line}",
            desired.repository.title()
        );

        report.fail_fixable("repository", "dnf knows no packages of it").file(&path).want(url);
        match self.files.iter_mut().find(|file| file.path == path) {
            Some(file) => file.repos.push(&section),
            None => {
                self.files.push(ConfigFile {
                    path,
                    original_text: String::new(),
                    repos: RepoFile::new(section),
                });
            }
        }
    }
}

/// Splits the value of a list option.
fn split_list(value: &str) -> impl Iterator<Item = &str> {
    value.split([' ', '\t', ',', '\n']).filter(|entry| !entry.is_empty())
}

/// Returns the URLs of a section, which dnf tries in turn.
fn base_urls(repo: &Repo) -> Vec<String> {
    split_list(repo.get("baseurl").unwrap_or_default()).map(str::to_owned).collect()
}

/// Returns the name under which a section lists its excluded packages, and the list.
fn exclusions(repo: &Repo) -> (&'static str, Vec<&str>) {
    let is_long_name = repo.get("exclude").is_none() && repo.get("excludepkgs").is_some();
    let option = if is_long_name { "excludepkgs" } else { "exclude" };
    (option, split_list(repo.get(option).unwrap_or_default()).collect())
}

/// Returns whether a section has the repository's stable binary packages. Docker's file also has sections for
/// source, debug and test packages.
fn is_section_of(repository: Repository, repo: &Repo) -> bool {
    base_urls(repo).iter().filter(|url| repository.is_at(url, &[])).any(|url| {
        let directory =
            url.trim_end_matches('/').strip_suffix("/stable").and_then(|url| url.rsplit('/').next());
        repository == Repository::Kubernetes
            || directory.is_some_and(|name| name != "source" && !name.starts_with("debug"))
    })
}

fn is_legacy_repo(repo: &Repo) -> bool {
    repo.get("baseurl").is_some_and(|url| is_legacy(url, &[]))
}

/// Validates the key and plans its installation. Returns the desired value of `gpgkey`.
fn set_up_key(
    current: Option<&str>,
    machine: &Machine,
    desired: &DesiredRepository,
    blockers: &mut Blockers,
    report: &mut InspectionReport,
) -> node::Result<String> {
    let default_path = format!("{KEYS_DIR}/RPM-GPG-KEY-{}", desired.repository.name());
    let configured_path = current
        .and_then(|current| current.strip_prefix("file://"))
        .filter(|path| path.starts_with('/') && !path.contains('\n'));
    let path = configured_path.unwrap_or(&default_path);
    let installed_key = machine.read_bytes(path)?;
    let remote_key_url = current.filter(|current| current.contains("://") && !current.starts_with("file:"));
    let (key_bytes, origin) = match (desired.key, &installed_key, remote_key_url) {
        (Some(key_file), ..) => (&key_file.bytes, key_file.path.as_str()),
        (None, Some(key_bytes), None) => (key_bytes, path),
        (None, _, Some(remote_key_url)) => {
            let reason = "dnf fetches the key at first use, without any check";
            let finding = report
                .warn("key-file", reason)
                .current(remote_key_url)
                .want(format!("file://{default_path}"));
            finding.fix("give it with --key");

            // Each minor version has its key URL inside its own repository.
            let key_url = remote_key_url
                .strip_suffix(KEY_IN_REPOSITORY)
                .filter(|url| {
                    desired.repository == Repository::Kubernetes && desired.repository.is_at(url, &[])
                })
                .map(|url| format!("{}/{KEY_IN_REPOSITORY}", desired.url(Some(url)).trim_end_matches('/')));
            return Ok(key_url.unwrap_or_else(|| remote_key_url.to_owned()));
        }
        (None, None, None) => {
            blockers.add_missing_key(desired);
            let fix = format!(
                "fetch {} and give it with --key",
                desired.repository.key_url(desired.distribution, desired.minor)
            );
            report.fail("key-file", "dnf cannot check its packages: the key is missing").file(path).fix(fix);
            return Ok(format!("file://{path}"));
        }
    };

    let valid_keyring = key::validate(key_bytes, origin, desired.repository, &desired.key_policy, report);
    blockers.has_bad_key |= valid_keyring.is_none();
    if let Some(keyring) = valid_keyring {
        // rpm reads only armoured keys.
        let armoured_key = key::encode_for_path("key.asc", &keyring, key_bytes);
        if installed_key.as_ref() == Some(&armoured_key) {
            report.pass("key-file", "it is where dnf looks for it").file(path);
        } else if desired.key.is_none() {
            report.fail_fixable("key-form", "rpm only reads armoured keys").file(path);
            report.desired_entries.push(machine.with_content(path, armoured_key));
        } else {
            report.fail_fixable("key-file", "dnf checks its packages with it").file(path);
            report.desired_entries.push(machine.with_content(path, armoured_key));
        }
    }

    Ok(format!("file://{path}"))
}
