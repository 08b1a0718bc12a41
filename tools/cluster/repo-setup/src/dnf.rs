//! dnf: repositories, keys, exclusions.

use conf::dnf::{Repo, RepoFile};
use file_transaction::InspectionReport;
use node::Machine;

use crate::key;
use crate::repository::{HELD, Repository, is_dead, is_garbled, minor_of, same};
use crate::want::{Barred, Want};

const PARTS: &str = "/etc/yum.repos.d";
const KEYS: &str = "/etc/pki/rpm-gpg";
/// Packages of the repository that nobody upgrades in passing.
const EXCLUDED: &str = "kubelet kubeadm kubectl cri-tools kubernetes-cni";

/// Every file dnf takes repositories from.
pub(crate) struct Files {
    files: Vec<File>,
}

struct File {
    path: String,
    before: String,
    repos: RepoFile,
}

/// Which file, which repository in it, and what it says.
type Found = (usize, usize, Repo);

impl Files {
    pub(crate) fn load(machine: &Machine) -> node::Result<Self> {
        let mut files = Vec::new();
        for path in
            machine.list_with_extension(PARTS, "repo").into_iter().map(|name| format!("{PARTS}/{name}"))
        {
            if let Some(text) = machine.read_text(&path)? {
                files.push(File { path, before: text.clone(), repos: RepoFile::new(text) });
            }
        }
        Ok(Self { files })
    }

    /// Makes a repository one section, with its key, and says what was wrong.
    pub(crate) fn set_up(
        &mut self,
        machine: &Machine,
        want: &Want,
        report: &mut InspectionReport,
    ) -> node::Result<Barred> {
        let mut barred = Barred::default();
        let old = if want.repository == Repository::Kubernetes { self.bury(want, report) } else { None };
        let chosen = self.choose(want, report).or(old);
        let gpgkey = chosen
            .as_ref()
            .filter(|(.., repo)| !is_dead_repo(repo))
            .and_then(|(.., repo)| repo.get("gpgkey"));
        // A key that is given must not replace the keys of other repositories.
        let gpgkey = gpgkey.filter(|url| want.key.is_none() || !self.is_shared(url, want)).map(str::to_owned);
        let gpgkey = self::gpgkey(gpgkey.as_deref(), machine, want, &mut barred, report)?;
        match chosen {
            Some(found) => self.mend(&found, &gpgkey, want, report),
            None => self.add(&gpgkey, want, report),
        }
        Ok(barred)
    }

    /// What has to be written.
    pub(crate) fn wanted(self, machine: &Machine, report: &mut InspectionReport) {
        for file in self.files.into_iter().filter(|file| file.repos.as_str() != file.before) {
            if is_garbled(&file.before) {
                let finding = report.fail("encoding", "not UTF-8, so it is not edited").file(&file.path);
                finding.fix("convert it with iconv");
                continue;
            }
            report.desired.push(machine.with_content(&file.path, file.repos.as_str()));
        }
    }

    fn found(&self, is: impl Fn(&Repo) -> bool) -> Vec<Found> {
        let mut found = Vec::new();
        for (at, file) in self.files.iter().enumerate() {
            let repos = file.repos.repos().into_iter().enumerate();
            found.extend(repos.filter(|(_, repo)| is(repo)).map(|(place, repo)| (at, place, repo)));
        }
        found
    }

    /// The minor version of the Kubernetes repository that is enabled.
    pub(crate) fn minor(&self) -> Option<u32> {
        self.found(Repo::is_enabled).iter().find_map(|(.., repo)| minor_of(repo.get("baseurl")?))
    }

    /// Whether dnf verifies other repositories with this key file.
    fn is_shared(&self, gpgkey: &str, want: &Want) -> bool {
        let is_other = |repo: &Repo| {
            repo.get("gpgkey").is_some_and(|urls| urls.split_whitespace().any(|url| url == gpgkey))
                && repo.get("baseurl").is_none_or(|url| want.repository.prefix(url).is_none())
        };
        !self.found(is_other).is_empty()
    }

    /// Disables the frozen repositories. Returns the one that must be reused instead: it has the id that a
    /// new section would get, and dnf reads only one section of an id.
    fn bury(&mut self, want: &Want, report: &mut InspectionReport) -> Option<Found> {
        let is_current =
            |repo: &Repo| repo.get("baseurl").is_some_and(|url| want.repository.prefix(url).is_some());
        let needs_section = self.found(is_current).is_empty();
        let is_reused =
            |repo: &Repo| needs_section && repo.id == want.repository.name() && is_dead_repo(repo);
        for (at, place, repo) in
            self.found(|repo| repo.is_enabled() && is_dead_repo(repo) && !is_reused(repo))
        {
            let file = &mut self.files[at];
            let why = "frozen in 2023 and removed in 2024: every update fails";
            let finding = report.fail_fixable("repository-dead", why).file(&file.path).line(repo.line);
            finding.current(repo.get("baseurl").unwrap_or_default()).reference("kubernetes/release#3524");
            file.repos.set(place, "enabled", "0");
        }
        self.found(is_reused).into_iter().next()
    }

    fn choose(&mut self, want: &Want, report: &mut InspectionReport) -> Option<Found> {
        // Docker's own file has sections for sources and for tests as well.
        let is = |repo: &Repo| {
            let place = repo.get("baseurl").filter(|url| want.repository.prefix(url).is_some());
            place.is_some_and(|url| match want.repository {
                Repository::Kubernetes => true,
                Repository::Docker => url.trim_end_matches('/').ends_with("$basearch/stable"),
            })
        };
        let mut ours = self.found(is);
        let right = |repo: &Repo| repo.get("baseurl").is_some_and(|url| same(url, &want.place(Some(url))));
        ours.sort_by_key(|(.., repo)| (!repo.is_enabled(), !right(repo)));
        let mut ours = ours.into_iter();
        let chosen = ours.next();
        for (at, place, repo) in ours.filter(|(.., repo)| repo.is_enabled()) {
            let file = &mut self.files[at];
            let finding =
                report.fail_fixable("repository-twice", "the same packages come from two repositories");
            finding.file(&file.path).line(repo.line).current(&repo.id);
            file.repos.set(place, "enabled", "0");
        }
        chosen
    }

    fn mend(&mut self, (at, place, repo): &Found, gpgkey: &str, want: &Want, report: &mut InspectionReport) {
        let File { path, repos, .. } = &mut self.files[*at];
        let before = repos.clone();
        let mut set = |check: &str, why: String, key: &str, value: &str| {
            let finding =
                report.fail_fixable(check, why).file(&*path).line(repo.line_of(key).unwrap_or(repo.line));
            finding.current = repo.get(key).map(str::to_owned);
            finding.want(format!("{key}={value}"));
            repos.set(*place, key, value);
        };
        if !repo.is_enabled() {
            set("repository", "it is disabled".into(), "enabled", "1");
        }
        let now = repo.get("baseurl").unwrap_or_default();
        let url = want.place(Some(now));
        if !same(now, &url) {
            let (check, why) = want.wrong_place(now);
            set(check, why, "baseurl", &url);
        }
        if repo.get("gpgcheck") != Some("1") {
            set(
                "repository-trusted",
                "an attacker in between could replace packages".into(),
                "gpgcheck",
                "1",
            );
        }
        if repo.get("gpgkey") != Some(gpgkey) {
            set(
                "repository-signed-by",
                "dnf checks its packages with the key that is named here".into(),
                "gpgkey",
                gpgkey,
            );
        }
        let key = if repo.get("exclude").is_none() && repo.get("excludepkgs").is_some() {
            "excludepkgs"
        } else {
            "exclude"
        };
        let excluded = repo.get(key).unwrap_or_default();
        let has = |name: &&str| excluded.split([' ', ',', '\n']).any(|found| found == *name);
        if want.repository == Repository::Kubernetes && !HELD.iter().all(has) {
            let why = "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
            let present = excluded.split([' ', ',', '\n']).filter(|name| !name.is_empty());
            let names: Vec<_> = present.chain(EXCLUDED.split(' ').filter(|name| !has(name))).collect();
            set("hold", why.into(), key, &names.join(" "));
        } else if want.repository == Repository::Kubernetes {
            let held = report.pass("hold", "dnf skips them unless told otherwise").file(&*path);
            held.line(repo.line).current(excluded.replace('\n', " "));
        }
        if *repos == before {
            report
                .pass("repository", "dnf installs packages from it")
                .file(&*path)
                .line(repo.line)
                .current(now);
        }
    }

    fn add(&mut self, gpgkey: &str, want: &Want, report: &mut InspectionReport) {
        let name = want.repository.name();
        let (file, id) = match want.repository {
            Repository::Kubernetes => (name, name),
            Repository::Docker => ("docker-ce", "docker-ce-stable"),
        };
        let path = format!("{PARTS}/{file}.repo");
        let url = want.place(None);
        let hold = match want.repository {
            Repository::Kubernetes => format!("exclude={EXCLUDED}\n"),
            Repository::Docker => String::new(),
        };
        let section = format!(
            "[{id}]\nname={}\nbaseurl={url}\nenabled=1\ngpgcheck=1\ngpgkey={gpgkey}\n{hold}",
            want.repository.title()
        );
        report.fail_fixable("repository", "dnf knows no packages of it").file(&path).want(url);
        match self.files.iter_mut().find(|file| file.path == path) {
            Some(file) => file.repos.push(&section),
            None => self.files.push(File { path, before: String::new(), repos: RepoFile::new(section) }),
        }
    }
}

fn is_dead_repo(repo: &Repo) -> bool {
    repo.get("baseurl").is_some_and(|url| is_dead(url, &[]))
}

/// Judges the key, and sees that it is where it ought to be; says what `gpgkey` ought to be.
fn gpgkey(
    now: Option<&str>,
    machine: &Machine,
    want: &Want,
    barred: &mut Barred,
    report: &mut InspectionReport,
) -> node::Result<String> {
    let usual = format!("{KEYS}/RPM-GPG-KEY-{}", want.repository.name());
    let named = now
        .and_then(|now| now.strip_prefix("file://"))
        .filter(|path| path.starts_with('/') && !path.contains('\n'));
    let path = named.unwrap_or(&usual);
    let there = machine.read_bytes(path)?;
    let remote = now.filter(|now| now.contains("://") && !now.starts_with("file:"));
    let (bytes, from) = match (want.key, &there, remote) {
        (Some(given), ..) => (&given.bytes, given.path.as_str()),
        (None, Some(bytes), None) => (bytes, path),
        (None, _, Some(remote)) => {
            let why = "dnf fetches the key at first use, without any check";
            let finding = report.warn("key-file", why).current(remote).want(format!("file://{usual}"));
            finding.fix("give it with --key");
            // The key of a minor version lies with its packages.
            let moves = want.repository == Repository::Kubernetes && want.repository.prefix(remote).is_some();
            let place = moves.then(|| format!("{}repodata/repomd.xml.key", want.place(Some(remote))));
            return Ok(place.unwrap_or_else(|| remote.to_owned()));
        }
        (None, None, None) => {
            barred.misses(want);
            let fix =
                format!("fetch {} and give it with --key", want.repository.key_url(want.system, want.minor));
            report.fail("key-file", "dnf cannot check its packages: the key is missing").file(path).fix(fix);
            return Ok(format!("file://{path}"));
        }
    };
    let judged = key::judge(bytes, from, want.repository, &want.trust, report);
    barred.by_key |= judged.is_none();
    if let Some(keyring) = judged {
        // rpm reads armoured keys alone.
        let content = key::content("key.asc", &keyring, bytes);
        if there.as_ref() == Some(&content) {
            report.pass("key-file", "it is where dnf looks for it").file(path);
        } else if want.key.is_none() {
            report.fail_fixable("key-form", "rpm only reads armoured keys").file(path);
            report.desired.push(machine.with_content(path, content));
        } else {
            report.fail_fixable("key-file", "dnf checks its packages with it").file(path);
            report.desired.push(machine.with_content(path, content));
        }
    }
    Ok(format!("file://{path}"))
}
