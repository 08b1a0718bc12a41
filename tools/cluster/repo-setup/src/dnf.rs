//! Checks and edits dnf's repositories, keys and package exclusions.

use conf::dnf::{Repo, RepoFile};
use file_transaction::InspectionReport;
use node::Machine;

use crate::desired::{Blockers, DesiredRepository};
use crate::key;
use crate::repository::{
    HELD_PACKAGES, Repository, has_replacement_chars, is_legacy, is_same_url, minor_from_url,
};

const REPOS_DIR: &str = "/etc/yum.repos.d";
const KEYS_DIR: &str = "/etc/pki/rpm-gpg";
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
        self.find_repos(Repo::is_enabled).iter().find_map(|(.., repo)| minor_from_url(repo.get("baseurl")?))
    }

    /// Returns whether dnf verifies other repositories with this key file.
    fn is_shared(&self, gpgkey: &str, desired: &DesiredRepository) -> bool {
        let is_other = |repo: &Repo| {
            repo.get("gpgkey").is_some_and(|urls| urls.split_whitespace().any(|url| url == gpgkey))
                && repo.get("baseurl").is_none_or(|url| desired.repository.base_url(url).is_none())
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
        let is_current =
            |repo: &Repo| repo.get("baseurl").is_some_and(|url| desired.repository.base_url(url).is_some());
        let needs_section = self.find_repos(is_current).is_empty();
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
        // Docker's repository file also has sections for source and test packages.
        let is_candidate = |repo: &Repo| {
            let base_url = repo.get("baseurl").filter(|url| desired.repository.base_url(url).is_some());
            base_url.is_some_and(|url| match desired.repository {
                Repository::Kubernetes => true,
                Repository::Docker => url.trim_end_matches('/').ends_with("$basearch/stable"),
            })
        };
        let mut candidates = self.find_repos(is_candidate);
        let has_correct_url =
            |repo: &Repo| repo.get("baseurl").is_some_and(|url| is_same_url(url, &desired.url(Some(url))));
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
        let url = desired.url(Some(current_url));
        if !is_same_url(current_url, &url) {
            let (check, reason) = desired.url_mismatch(current_url);
            fix_option(check, reason, "baseurl", &url);
        }
        if repo.get("gpgcheck") != Some("1") {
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
        let exclude_option = if repo.get("exclude").is_none() && repo.get("excludepkgs").is_some() {
            "excludepkgs"
        } else {
            "exclude"
        };
        let excluded_packages = repo.get(exclude_option).unwrap_or_default();
        let is_excluded = |name: &&str| excluded_packages.split([' ', ',', '\n']).any(|entry| entry == *name);
        if desired.repository == Repository::Kubernetes && !HELD_PACKAGES.iter().all(is_excluded) {
            let reason = "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
            let already_excluded = excluded_packages.split([' ', ',', '\n']).filter(|name| !name.is_empty());
            let names: Vec<_> = already_excluded
                .chain(EXCLUDED_PACKAGES.split(' ').filter(|name| !is_excluded(name)))
                .collect();
            fix_option("hold", reason.into(), exclude_option, &names.join(" "));
        } else if desired.repository == Repository::Kubernetes {
            let finding = report.pass("hold", "dnf skips them unless told otherwise").file(&*path);
            finding.line(repo.line).current(excluded_packages.replace('\n', " "));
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
            let follows_repository = desired.repository == Repository::Kubernetes
                && desired.repository.base_url(remote_key_url).is_some();
            let key_url = follows_repository
                .then(|| format!("{}repodata/repomd.xml.key", desired.url(Some(remote_key_url))));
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
