//! Drives apt and dnf. Every call waits for their locks, and a failure names its cause.
//!
//! [`output`] parses what they print, and [`sources`] reads their sources.

pub mod output;
pub mod sources;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use fault::FailureReason;
use platform::Platform;
use process::{ProcessExit, Retry, RunOptions, RunOutput};
use version::SemanticVersion as Version;

use crate::SearchPath;
pub use output::{Offer, PendingPackage};

/// Docker's package of containerd, and the distribution's.
pub const CONTAINERD_PACKAGES: [&str; 2] = ["containerd.io", "containerd"];
/// The packages that have the version of Kubernetes.
pub const KUBERNETES_PACKAGES: [&str; 3] = ["kubelet", "kubeadm", "kubectl"];
/// The code of a failure for lack of disk space.
pub const DISK_FULL: &str = "disk-full";
/// Lifts `exclude=` in dnf's configuration: `all` for dnf 4, `*` for dnf 5.
const DNF_WITHOUT_EXCLUDES: &str = "--setopt=disable_excludes=all,*";
/// Exit status of `dnf check-update` if updates are available.
const DNF_UPDATES_AVAILABLE: i32 = 100;
/// A fresh machine holds the locks for its first unattended upgrade.
const LOCK_TIMEOUT: Duration = Duration::from_mins(5);
/// Options of every installation. containerd.io ships a config.toml that disables the CRI.
const APT_INSTALL_OPTIONS: [&str; 4] = [
    "-q",
    "--no-install-recommends",
    "-oDpkg::Options::=--force-confdef",
    "-oDpkg::Options::=--force-confold",
];

type Result<T = ()> = std::result::Result<T, FailureReason>;

/// A package to install.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    /// The package's name.
    pub name: String,
    /// The name and version in the package manager's syntax.
    spec: String,
}

impl Package {
    /// Names a package in the version that the package manager prefers.
    pub fn any_version(name: &str) -> Self {
        Self { name: name.to_owned(), spec: name.to_owned() }
    }

    fn is_containerd(&self) -> bool {
        CONTAINERD_PACKAGES.contains(&self.name.as_str())
    }
}

/// The package manager of a host.
#[derive(Clone, Debug)]
pub struct PackageManager {
    search_path: SearchPath,
    root: PathBuf,
    is_apt: bool,
    deadline: Instant,
    /// The proxy's variables.
    environment: Vec<(&'static str, String)>,
    /// The options that point to staged sources.
    staging_options: Vec<String>,
}

impl PackageManager {
    /// Finds apt or dnf. Their files are below `root`, and no call lasts beyond `deadline`.
    pub fn detect(search_path: &SearchPath, root: &Path, deadline: Instant) -> Result<Self> {
        let is_apt = search_path.find("apt-get").is_some();
        if !is_apt && search_path.find("dnf").is_none() {
            return Err(FailureReason::invalid("unsupported", "this host has neither apt nor dnf"));
        }
        let search_path = search_path.clone();
        let root = root.to_owned();
        Ok(Self { search_path, root, is_apt, deadline, environment: Vec::new(), staging_options: Vec::new() })
    }

    /// Downloads through the document's proxy, if it has one.
    #[must_use]
    pub fn with_proxy(mut self, platform: &Platform) -> Self {
        self.environment = sources::proxy_variables(platform, &self.root);
        self
    }

    /// Uses the sources that were copied to `directory`, and keeps all indexes, caches and logs there.
    pub fn with_staged_sources(mut self, directory: &Path, platform: Option<&Platform>) -> Result<Self> {
        self.staging_options = sources::stage(directory, self.is_apt).map_err(|error| {
            FailureReason::unavailable(DISK_FULL, format!("{}: {error}", directory.display()))
        })?;
        self.environment = platform.map_or_default(|it| sources::proxy_variables(it, directory));
        Ok(self)
    }

    /// Returns whether this is apt rather than dnf.
    pub fn is_apt(&self) -> bool {
        self.is_apt
    }

    /// Fetches the package lists. Returns apt's warning if it could not read a repository, which does not fail it.
    pub fn refresh(&self) -> Result<Option<String>> {
        let output = if self.is_apt {
            self.run("apt-get", &["update", "-q"], &[])?
        } else {
            self.run("dnf", &["-q", "-y", "--refresh", "makecache"], &[])?
        };
        Ok(output::fetch_warning(&String::from_utf8_lossy(&output.stderr)))
    }

    /// Returns the versions of these packages that the repositories have, whatever is pinned, and those that apt
    /// has installed.
    pub fn offers(&self, names: &[&str]) -> Result<Vec<Offer>> {
        let listing = if self.is_apt {
            self.query("apt-cache", &["madison"], names)?
        } else {
            let options = ["-q", "-y", DNF_WITHOUT_EXCLUDES, "--disableplugin=versionlock"];
            self.query(
                "dnf",
                &[&options[..], &["repoquery", "--qf", "%{name} | %{version}\n"]].concat(),
                names,
            )?
        };
        let mut offers = output::offers(&listing);
        offers.extend(self.dpkg_packages());
        offers.retain(|offer| names.contains(&offer.name.as_str()));
        Ok(offers)
    }

    fn dpkg_packages(&self) -> Vec<Offer> {
        let status = if self.is_apt { self.read("var/lib/dpkg/status") } else { String::new() };
        let installed = conf::dpkg::parse_packages(&status).filter(|package| package.is_installed);
        installed.map(|package| Offer { name: package.name, version: package.version }).collect()
    }

    /// Names the package of an offer.
    pub fn package(&self, offer: &Offer) -> Package {
        let separator = if self.is_apt { '=' } else { '-' };
        Package { name: offer.name.clone(), spec: format!("{}{separator}{}", offer.name, offer.version) }
    }

    /// Names one of [`KUBERNETES_PACKAGES`] in any revision of this version.
    pub fn kubernetes(&self, name: &str, version: &Version) -> Package {
        let version = output::package_version(version) + if self.is_apt { "-*" } else { "" };
        self.package(&Offer { name: name.to_owned(), version })
    }

    /// Returns the name of the installed package of containerd.
    pub fn installed_containerd(&self) -> Option<&'static str> {
        let installed = self.dpkg_packages();
        CONTAINERD_PACKAGES.into_iter().find(|name| {
            installed.iter().any(|package| package.name == *name) || self.rpm_version(name).is_some()
        })
    }

    /// Returns the installed version of a package; `None` with apt.
    pub fn rpm_version(&self, name: &str) -> Option<String> {
        let args = ["--query", "--queryformat", "%{VERSION}-%{RELEASE}"];
        if self.is_apt { None } else { self.query("rpm", &args, &[name]).ok() }
    }

    /// Returns the newest containerd of this version; from the installed package if it has one.
    pub fn containerd(&self, wanted: &Version) -> Result<Option<Package>> {
        for name in self.installed_containerd().into_iter().chain(CONTAINERD_PACKAGES) {
            if let Some(offer) = output::newest(&self.offers(&[name])?, &[name], Some(wanted)) {
                return Ok(Some(self.package(offer)));
            }
        }
        Ok(None)
    }

    /// Returns those packages of Kubernetes and containerd that are held (apt) or locked (dnf).
    pub fn held_packages(&self) -> Result<Vec<String>> {
        Ok(output::held_packages(&if self.is_apt {
            self.query("apt-mark", &["showhold"], &[])?
        } else {
            ["etc/dnf/plugins/versionlock.list", "etc/dnf/versionlock.toml"]
                .map(|path| self.read(path))
                .join("\n")
        }))
    }

    /// Keeps these packages at their versions.
    pub fn hold(&self, names: &[String]) -> Result {
        self.mark(names, "hold", "add")
    }

    /// Reverts [`Self::hold`].
    pub fn release(&self, names: &[String]) -> Result {
        self.mark(names, "unhold", "delete")
    }

    fn mark(&self, names: &[String], apt_verb: &str, dnf_verb: &str) -> Result {
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        if names.is_empty() {
            Ok(())
        } else if self.is_apt {
            self.run("apt-mark", &[apt_verb], &names).map(drop)
        } else {
            self.run("dnf", &["-q", DNF_WITHOUT_EXCLUDES, "versionlock", dnf_verb], &names).map(drop)
        }
    }

    /// Completes the transaction of a killed run, without which apt refuses to work.
    pub fn recover(&self) -> Result {
        if self.is_apt {
            self.run("dpkg", &["--force-confdef", "--force-confold", "--configure", "-a"], &[])?;
        }
        Ok(())
    }

    /// Downloads packages for a later [`Self::install`].
    pub fn download(&self, packages: &[Package]) -> Result {
        let options: &[&str] = if self.is_apt {
            &["--download-only"]
        } else {
            &["--downloadonly", "--disableplugin=versionlock"]
        };
        self.transact(options, packages)
    }

    /// Installs packages, also in older versions. Their holds or locks end: hold them again.
    pub fn install(&self, packages: &[Package]) -> Result {
        if !self.is_apt {
            let mut locked = self.held_packages()?;
            locked.retain(|name| packages.iter().any(|package| package.name == *name));
            self.release(&locked)?;
        }
        self.transact(&[], packages)
    }

    fn transact(&self, options: &[&str], packages: &[Package]) -> Result {
        if packages.is_empty() {
            return Ok(());
        }

        let containerd = packages.iter().find(|package| package.is_containerd());
        // A hold also keeps Docker's package from replacing the distribution's.
        if let Some(new) = containerd {
            let mut replaced = self.held_packages().unwrap_or_default();
            replaced.retain(|name| CONTAINERD_PACKAGES.contains(&name.as_str()) && *name != new.name);
            self.release(&replaced)?;
        }

        let mut args = vec!["install", "-y"];
        if self.is_apt {
            args.extend(
                APT_INSTALL_OPTIONS.into_iter().chain(["--allow-change-held-packages", "--allow-downgrades"]),
            );
        } else {
            let is_excluded =
                |it: &Package| it.is_containerd() || KUBERNETES_PACKAGES.contains(&it.name.as_str());
            args.push("-q");
            if packages.iter().any(is_excluded) {
                args.push(DNF_WITHOUT_EXCLUDES);
            }
            // containerd.io replaces the distribution's runc.
            args.extend(containerd.map(|_| "--allowerasing"));
        }

        args.extend(options);
        let specs: Vec<_> = packages.iter().map(|package| package.spec.as_str()).collect();
        let mut command = self.command(self.program(), &args, &specs)?;

        // needrestart would restart the kubelet and containerd on a node that is not drained.
        check(self.program(), self.wait_and_run(command.env("NEEDRESTART_SUSPEND", "1"), true)?).map(drop)
    }

    /// Returns what installing these packages would bring. dnf has no simulation to parse, so it gives just the names.
    pub fn would_install(&self, names: &[&str]) -> Result<Vec<PendingPackage>> {
        if self.is_apt {
            return Ok(output::apt_simulation(&self.simulate("install", names)?, false));
        }
        Ok(names.iter().map(|name| PendingPackage::new(name, None, "newest")).collect())
    }

    /// Returns what a general upgrade would bring.
    pub fn would_upgrade(&self, is_security_only: bool) -> Result<Vec<PendingPackage>> {
        if self.is_apt {
            return Ok(output::apt_simulation(&self.simulate("dist-upgrade", &[])?, is_security_only));
        }
        let scope = Vec::from_iter(is_security_only.then_some("--security"));
        let output = self.wait_and_run(&mut self.command("dnf", &["-q", "check-update"], &scope)?, false)?;
        if output.exit == ProcessExit::Code(DNF_UPDATES_AVAILABLE) {
            return Ok(output::dnf_updates(&String::from_utf8_lossy(&output.stdout)));
        }
        check("dnf", output).map(|_| Vec::new())
    }

    /// Returns all that [`Self::upgrade`] would install with apt, dependencies included; nothing with dnf.
    pub fn would_also_install(&self, pending: &[PendingPackage]) -> Result<Vec<PendingPackage>> {
        let specs = output::apt_specs(pending);
        let specs: Vec<_> = specs.iter().map(String::as_str).collect();
        if self.is_apt { self.would_install(&specs) } else { Ok(Vec::new()) }
    }

    /// Installs pending packages. dnf leaves out the `excluded` ones; apt is not asked for them.
    pub fn upgrade(&self, pending: &[PendingPackage], excluded: &[PendingPackage]) -> Result {
        // `dnf install` also upgrades named packages, so one transaction covers both.
        let (options, operands): (&[&str], Vec<String>) = if self.is_apt {
            (&APT_INSTALL_OPTIONS, output::apt_specs(pending))
        } else {
            let exclusions = excluded.iter().map(|package| format!("--exclude={}", package.name));
            (&["-q"], exclusions.chain(pending.iter().map(|package| package.name.clone())).collect())
        };
        let operands: Vec<_> = operands.iter().map(String::as_str).collect();
        self.run(self.program(), &[&["install", "-y"], options].concat(), &operands).map(drop)
    }

    fn simulate(&self, verb: &str, operands: &[&str]) -> Result<String> {
        self.query("apt-get", &[&[verb, "-s"], &APT_INSTALL_OPTIONS[..]].concat(), operands)
    }

    fn program(&self) -> &'static str {
        if self.is_apt { "apt-get" } else { "dnf" }
    }

    fn read(&self, path: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.root.join(path)).unwrap_or_default()).into_owned()
    }

    fn command(&self, program: &str, args: &[&str], operands: &[&str]) -> Result<Command> {
        let missing = || FailureReason::invalid("unsupported", format!("{program} is not installed"));
        let mut command = Command::new(self.search_path.find(program).ok_or_else(missing)?);
        command.envs([("DEBIAN_FRONTEND", "noninteractive"), ("LC_ALL", "C")]).envs(self.environment.clone());
        command.args(args).args(&self.staging_options).args(operands);
        Ok(command)
    }

    fn query(&self, program: &str, args: &[&str], operands: &[&str]) -> Result<String> {
        let output = check(program, self.wait_and_run(&mut self.command(program, args, operands)?, false)?)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn run(&self, program: &str, args: &[&str], operands: &[&str]) -> Result<RunOutput> {
        // Only fetching the lists may be interrupted: a half-installed package would block every later change.
        let must_finish = !args.iter().any(|arg| ["update", "makecache"].contains(arg));
        check(program, self.wait_and_run(&mut self.command(program, args, operands)?, must_finish)?)
    }

    /// Runs a command until it gets its locks. apt itself can wait only for those of dpkg, and dnf 5 for none.
    fn wait_and_run(&self, command: &mut Command, must_finish: bool) -> Result<RunOutput> {
        let mut retry = Retry::new(Duration::from_millis(500), Duration::from_secs(2))
            .deadline(self.deadline.min(Instant::now() + LOCK_TIMEOUT));
        loop {
            let timeout = self.deadline.saturating_duration_since(Instant::now());
            let options =
                RunOptions { must_finish, max_output_bytes: 16 << 20, ..RunOptions::with_timeout(timeout) };
            let output = process::run(command, &options)
                .map_err(|error| FailureReason::unavailable("failed", error.to_string()))?;
            let is_locked =
                !output.exit.success() && output::is_locked(&String::from_utf8_lossy(&output.stderr));
            if !is_locked || process::requested_reason().is_some() || retry.wait(None).is_err() {
                return Ok(output);
            }
        }
    }
}

/// Turns the output of a program that failed into an error with the cause.
fn check(program: &str, output: RunOutput) -> Result<RunOutput> {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    let cause = match output.exit {
        ProcessExit::Code(0) => return Ok(output),
        ProcessExit::Code(code) => {
            output::cause(&stdout, &stderr).unwrap_or_else(|| format!("exit status {code}"))
        }
        ProcessExit::Signal(signal) => format!("ended by signal {signal}"),
        ProcessExit::TimedOut => "the time limit is reached".to_owned(),
    };

    let code = if stderr.contains("No space left") { DISK_FULL } else { "failed" };
    let error = FailureReason::unavailable(code, format!("{program}: {cause}"));
    Err(match output::hint(&stderr) {
        Some(hint) => error.hint(hint),
        None => error,
    })
}
