//! Sets up the signed package repositories of Kubernetes.
//!
//! Each minor version of Kubernetes has its own repository. This command configures
//! apt or dnf to use the right one, with its signing key. It disables old and
//! duplicate sources, and holds the packages at the platform's version, and
//! containerd at a minor version. It edits
//! existing files in place. It downloads nothing: pass the key as a file with
//! `--key`.
//!
//! To replace an old source in an image:
//!
//! ```console
//! $ mkdir -p image/etc/apt && printf 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n' > image/etc/os-release
//! $ echo 'deb https://apt.kubernetes.io/ kubernetes-xenial main' > image/etc/apt/sources.list
//! $ repo-setup apply --root image --host w1 --key kubernetes.asc platform.yaml
//! {"record":"change","target":"w1","path":"/etc/apt/keyrings/kubernetes-apt-keyring.asc","action":"create",[..]
//! {"record":"change","target":"w1","path":"/etc/apt/preferences.d/kubernetes","action":"create",[..]
//! {"record":"change","target":"w1","path":"/etc/apt/sources.list","action":"update",[..]
//! {"record":"change","target":"w1","path":"/etc/apt/sources.list.d/kubernetes.sources","action":"create",[..]
//! $ cat image/etc/apt/sources.list image/etc/apt/sources.list.d/kubernetes.sources
//! # deb https://apt.kubernetes.io/ kubernetes-xenial main
//! Types: deb
//! URIs: https://pkgs.k8s.io/core:/stable:/v1.36/deb/
//! Suites: /
//! Signed-By: /etc/apt/keyrings/kubernetes-apt-keyring.asc
//! $ repo-setup apply --root image --host w1 platform.yaml && echo nothing left to do
//! nothing left to do
//! $ repo-setup check --root image --host w1 --fingerprint 00112233445566778899AABBCCDDEEFF00112233 platform.yaml | grep -c '"key-fingerprint","status":"fail"'
//! 1
//! ```
//!
//! To use a mirror, or to add Docker's repository as well:
//!
//! ```sh
//! $ repo-setup plan --mirror https://mirror.lan/kubernetes --key kubernetes.asc platform.yaml
//! $ repo-setup apply --repos kubernetes,docker --key kubernetes.asc --docker-key docker.asc platform.yaml
//! ```
//!
//! # Checks
//!
//! - repository, repository-uri, repository-minor, repository-suite: the repository
//!   is missing, or has the wrong URL, minor version or release
//! - sources-malformed: a line that apt cannot parse; apt then reads no sources at
//!   all
//! - encoding: a file to edit is not UTF-8
//! - repository-dead: apt.kubernetes.io, packages.cloud.google.com, and copies of
//!   them
//! - repository-twice: two sources for the same packages
//! - repository-trusted: signatures are not checked (`trusted=yes`, `gpgcheck=0`)
//! - repository-signed-by: the packages are not verified with this repository's key
//!   alone
//! - repository-signature (warning): Debian 13's apt refuses the old signatures that
//!   repositories before 1.35 may have
//! - key, key-fingerprint, key-expired, key-revoked: the key is invalid, revoked,
//!   not the expected one, or expires within 30 days
//! - key-file, key-form: the key file is in the wrong place or format; apt needs
//!   armoured `.asc` or binary `.gpg` files, rpm armoured ones
//! - hold: nothing keeps kubelet, kubeadm and kubectl at the platform's version
//!   (`apt-mark hold`, a pin, or `exclude`), or another pin overrides it
//! - hold-containerd: nothing keeps containerd at its minor version, which is
//!   `cluster.runtime.containerd`, or else the installed one. A node that has joined
//!   stays at the installed one, unless you use `--force`. It is checked where the
//!   package is installed, and with `--repos docker`
//! - proxy: apt does not use `network.proxy`, or dnf does not for these repositories.
//!   Sources whose hosts are in `no_proxy` bypass it
//! - kubernetes-version: the node has joined a cluster with another minor or patch
//!   version. Nothing is changed, since the next package upgrade would replace the
//!   kubelet. As the first step of the node's upgrade, use `--force`
//!
//! Set the expected keys with `--fingerprint` and `--docker-fingerprint`. Without
//! them, a key that is not upstream's is a warning. Fingerprints and mirrors default to
//! those of the document's `packages`.
//!
//! # Files
//!
//! - apt: `/etc/apt/sources.list`, `/etc/apt/sources.list.d/`,
//!   `/etc/apt/keyrings/`, `/etc/apt/preferences.d/kubernetes`,
//!   `/etc/apt/preferences.d/containerd`, `/etc/apt/apt.conf.d/90bareplane-proxy`
//! - dnf: `/etc/yum.repos.d/`, `/etc/pki/rpm-gpg/`
//! - `/var/lib/bareplane/undo/repo-setup`: journals
//!
//! # Exit status
//!
//! 0 no problems found (warnings are allowed), or done; 1 findings, also those that
//! `apply` cannot fix, changes pending, a bad key or a joined node of another
//! version (nothing is changed), or `undo` refused because a file was changed since;
//! 2 invalid arguments or document, or no key; 3 another run is active, or a file
//! cannot be read or written: try again.
//!
//! # Notes
//!
//! An existing source that uses a mirror keeps it, unless you set `--mirror`;
//! `--mirror https://pkgs.k8s.io` leads back to upstream. A mirror is recognized by
//! the version in its path, after `core:/stable:` (with or without the colons),
//! `kubernetes` or `k8s`. If your mirror's paths differ from upstream's, give
//! `--mirror` the full URL of any minor version. A source with several URLs keeps
//! them all.
//!
//! Repositories that `--repos` does not name are left as they are, and so are the
//! pins, exclusions and key files of other packages.
//!
//! Pin the key by its fingerprint. The key's own signatures are not verified here;
//! apt and rpm do that.
//!
//! apt installs only the platform's version. With dnf, name the version and add
//! `--disableexcludes=kubernetes`. Both install patches of containerd. With dnf, only
//! Docker's package of it is held, by excluding later versions from that repository.

// `desired` describes each repository as it should be. `apt` (with `pin`) and `dnf` compare it with the
// host's files, and add findings and edits to a report, which the `plan_apply` crate prints, applies or
// undoes. `containerd` decides the version at which that package is held. `key` and `joined` hold the guards that block all changes.
mod apt;
mod containerd;
mod desired;
mod dnf;
mod joined;
mod key;
mod pin;
mod proxy;
mod repository;
mod system;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use conf::os_release::Family;
use file_transaction::{FileTree, InspectionReport};
use node::{KubernetesUrl, Machine};
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::{Host, Platform, Role};
use records::{Finding, Status};

use crate::desired::{Blockers, DesiredRepository, KeyFile};
use crate::key::KeyPolicy;
use crate::repository::Repository;
use crate::system::Distribution;

const TOOL: &str = "repo-setup";
const INSPECTION_CONTEXT: &str = "looking at the machine";

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check the repositories and their keys
    Check(SetupArgs),
    /// Show what would change
    Plan(SetupArgs),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        options: SetupArgs,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct SetupArgs {
    #[command(flatten)]
    target: RootArgs,
    /// Repositories to set up
    #[arg(long, value_name = "NAME", value_delimiter = ',', default_value = "kubernetes")]
    repos: Vec<Repository>,
    /// The distribution, such as debian-12 [default: from os-release]
    #[arg(long, value_name = "NAME-VERSION")]
    os: Option<String>,
    /// The minor version of Kubernetes, such as 1.36 [default: the platform's]
    #[arg(long, value_name = "MINOR", value_parser = parse_minor)]
    minor: Option<u32>,
    /// Mirror to use instead of <https://pkgs.k8s.io> and <https://download.docker.com>
    #[arg(long, value_name = "URL", value_parser = parse_mirror)]
    mirror: Option<String>,
    /// Mirror of Docker's repository, if it is not that of --mirror
    #[arg(long, value_name = "URL", value_parser = parse_mirror)]
    docker_mirror: Option<String>,
    /// File with the signing key of Kubernetes
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// File with the signing key of Docker
    #[arg(long, value_name = "FILE")]
    docker_key: Option<PathBuf>,
    /// Expected fingerprint of the Kubernetes key; may be repeated
    #[arg(long, value_name = "HEX", value_parser = parse_fingerprint)]
    fingerprint: Vec<String>,
    /// Expected fingerprint of the Docker key; may be repeated
    #[arg(long, value_name = "HEX", value_parser = parse_fingerprint)]
    docker_fingerprint: Vec<String>,
    /// Change the versions of a node that has joined, as the first step of its upgrade
    #[arg(long)]
    force: bool,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

fn parse_minor(text: &str) -> Result<u32, String> {
    let text = text.trim_prefix("1.");
    text.parse().map_err(|_| "expected a minor version such as 1.36".to_owned())
}

fn parse_mirror(text: &str) -> Result<String, String> {
    let is_url = ["https://", "http://", "file:/"].iter().any(|scheme| text.starts_with(scheme));
    if is_url && !text.contains(char::is_whitespace) {
        Ok(text.to_owned())
    } else {
        Err("expected a URL".to_owned())
    }
}

fn parse_fingerprint(text: &str) -> Result<String, String> {
    let digits: String = text.chars().filter(|c| !c.is_whitespace() && *c != ':').collect();
    let is_hex = digits.chars().all(|c| c.is_ascii_hexdigit());
    // Short key IDs are easy to forge.
    if is_hex && matches!(digits.len(), 40 | 64) {
        Ok(digits.to_uppercase())
    } else {
        Err("expected a full fingerprint: 40 hex digits, or 64".to_owned())
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(options) => check(options, out),
        Command::Plan(options) => plan(options, out),
        Command::Apply { options, keep } => apply(options, keep.keep, out),
        Command::Undo(undo) => {
            let _lock = undo.root_args.lock_node()?;
            undo.run(TOOL, out)
        }
    }
}

fn check(options: &SetupArgs, out: &mut Out) -> cli::Result {
    let inputs = options.inputs()?;
    let Inspection { tree, mut report, .. } = options.inspect(&inputs, None)?;

    if options.has_unpackaged_kubelet().context(INSPECTION_CONTEXT)? {
        report.findings.clear();
        let reason = "the kubelet here is a plain binary, not a package, as kubespray installs it";
        report.not_applicable("repository", reason).file(UNPACKAGED_KUBELET);
    }
    plan_apply::check(&tree, &report, out)
}

fn plan(options: &SetupArgs, out: &mut Out) -> cli::Result {
    let inputs = options.inputs()?;
    let inspection = options.inspect(&inputs, None)?;
    if inspection.is_blocked()? {
        return inspection.report_blockers(out);
    }

    plan_apply::plan_report(&inspection.tree, &inspection.report, out)
}

fn apply(options: &SetupArgs, keep: usize, out: &mut Out) -> cli::Result {
    let inputs = options.inputs()?;
    let _lock = options.target.lock_node()?;

    let before = options.inspect(&inputs, Some(out))?;
    if before.is_blocked()? {
        return before.report_blockers(out);
    }
    plan_apply::apply(&before.tree, &before.report.desired_entries, keep, out)?;

    let after = options.inspect(&inputs, None)?;
    plan_apply::verify(&before.report, &after.report, out)
}

/// Location of a kubelet that was installed as a plain binary.
const UNPACKAGED_KUBELET: &str = "/usr/local/bin/kubelet";

/// The findings, desired files and blockers of a host, with the file tree to apply them to.
struct Inspection {
    tree: FileTree,
    report: InspectionReport,
    blockers: Blockers,
}

/// The platform document and the key files. They are read only once, because they may be pipes.
struct Inputs {
    platform: Platform,
    kubernetes_key: Option<KeyFile>,
    docker_key: Option<KeyFile>,
}

impl SetupArgs {
    fn inputs(&self) -> cli::Result<Inputs> {
        let platform = self.file.parse_document(platform::parse)?;
        let kubernetes_key = read_key_file(self.key.as_deref())?;
        let docker_key = read_key_file(self.docker_key.as_deref())?;
        Ok(Inputs { platform, kubernetes_key, docker_key })
    }

    /// Returns whether the kubelet is installed without a package.
    fn has_unpackaged_kubelet(&self) -> node::Result<bool> {
        let machine = Machine::tree(&self.target.root);
        let dpkg_status = machine.read_text("/var/lib/dpkg/status")?.unwrap_or_default();
        let is_packaged = conf::dpkg::parse_packages(&dpkg_status).any(|package| package.name == "kubelet");
        if is_packaged {
            return Ok(false);
        }

        let binary = machine.read_bytes(UNPACKAGED_KUBELET)?;
        Ok(binary.is_some())
    }

    /// Inspects the host. With `recover`, as in `apply`, first cleans up after a killed run.
    fn inspect(&self, inputs: &Inputs, recover: Option<&mut Out>) -> cli::Result<Inspection> {
        let host = self.target.find_host(&inputs.platform)?;
        let tree = self.target.tree(TOOL, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }

        let mut report = InspectionReport::new(TOOL, &host.name);
        let mut blockers = Blockers::default();
        if host.has_role(Role::ControlPlane) || host.has_role(Role::Worker) {
            self.inspect_repositories(inputs, host, &mut report, &mut blockers)?;
        } else {
            report.not_applicable("repository", "no kubelet runs here");
        }

        Ok(Inspection { tree, report, blockers })
    }

    fn inspect_repositories(
        &self,
        inputs: &Inputs,
        host: &Host,
        report: &mut InspectionReport,
        blockers: &mut Blockers,
    ) -> cli::Result<()> {
        let platform = &inputs.platform;
        let machine = Machine::tree(&self.target.root);
        let distribution = Distribution::detect(self.os.as_deref(), &machine, host)?;
        let uses_dnf = distribution.family == Family::RedHat;

        let mut apt = apt::SourceFiles::load(&machine).context(INSPECTION_CONTEXT)?;
        let mut dnf = dnf::RepoConfig::load(&machine).context(INSPECTION_CONTEXT)?;
        apt.check_syntax(report);

        for repository in &self.repos {
            let desired_repo = self.desired_repository(*repository, &distribution, inputs, host)?;
            if *repository == Repository::Kubernetes && !self.force {
                let cluster_version = &platform.cluster.kubernetes;
                let configured_minor = apt.configured_minor().or(dnf.configured_minor());
                blockers.has_version_mismatch |= joined::is_other_version(
                    &self.target,
                    &desired_repo,
                    cluster_version,
                    configured_minor,
                    report,
                )?;
            }

            let setup_result = if uses_dnf {
                dnf.set_up(&machine, &desired_repo, report)
            } else {
                apt.set_up(&machine, &desired_repo, report)
            };
            let Blockers { has_bad_key, missing_keys, .. } = setup_result.context(INSPECTION_CONTEXT)?;
            blockers.has_bad_key |= has_bad_key;
            blockers.missing_keys.extend(missing_keys);
        }

        let has_docker = self.repos.contains(&Repository::Docker);
        let facts =
            containerd::Facts::gather(&machine, self.target.is_live(), platform, self.force, has_docker)?;
        if let Some(hold) = facts.hold(report) {
            if uses_dnf {
                dnf.hold_containerd(&hold, report);
            } else {
                pin::hold_containerd(&machine, &hold, report).context(INSPECTION_CONTEXT)?;
            }
        }

        if uses_dnf {
            dnf.set_proxy(platform, report);
        } else {
            let direct_hosts = node::package_manager::sources::direct_hosts(platform, &apt.text());
            let site_proxy = platform.network.proxy.as_ref();
            let settings = site_proxy.map(|site_proxy| proxy::apt_settings(&site_proxy.url, direct_hosts));
            proxy::check_apt(&machine, settings, report).context(INSPECTION_CONTEXT)?;
        }

        apt.stage_edits(&machine, report);
        dnf.stage_edits(&machine, report);

        // Sort by path, so that the plan is easy to read.
        report.desired_entries.sort_by(|a, b| a.path().cmp(b.path()));
        Ok(())
    }

    fn desired_repository<'a>(
        &'a self,
        repository: Repository,
        distribution: &'a Distribution,
        inputs: &'a Inputs,
        host: &Host,
    ) -> cli::Result<DesiredRepository<'a>> {
        // Docker's repository for apt has a suite for each codename, so an unknown one is an error.
        if repository == Repository::Docker && distribution.family == Family::Debian {
            distribution.codename()?;
        }

        let platform = &inputs.platform;
        let (_, platform_minor) = platform.kubernetes_version(host);
        let minor = self.minor.unwrap_or(platform_minor);
        let full_version = host.kubernetes.as_ref().unwrap_or(&platform.cluster.kubernetes);
        let version_pattern =
            if minor == platform_minor { format!("{full_version}-*") } else { format!("1.{minor}.*") };

        let mirror = match repository {
            Repository::Kubernetes => self.kubernetes_mirror(platform),
            Repository::Docker => self.docker_mirror(platform),
        };
        let key = match repository {
            Repository::Kubernetes => inputs.kubernetes_key.as_ref(),
            Repository::Docker => inputs.docker_key.as_ref(),
        };
        let key_policy = KeyPolicy::new(self.fingerprints(repository, platform));

        Ok(DesiredRepository { repository, distribution, minor, version_pattern, mirror, key, key_policy })
    }

    /// Returns the mirror of `--mirror`, or else that of the document.
    fn kubernetes_mirror<'a>(&'a self, platform: &'a Platform) -> Option<&'a str> {
        if let Some(mirror) = &self.mirror {
            return Some(mirror);
        }
        platform.packages.kubernetes.as_ref()?.mirror.as_deref()
    }

    /// Returns the mirror of `--docker-mirror`, else that of the document, else that of Kubernetes if it has both.
    fn docker_mirror<'a>(&'a self, platform: &'a Platform) -> Option<&'a str> {
        if let Some(mirror) = &self.docker_mirror {
            return Some(mirror);
        }
        if let Some(source) = &platform.packages.docker
            && let Some(mirror) = &source.mirror
        {
            return Some(mirror);
        }

        let mirror = self.kubernetes_mirror(platform)?;
        let has_only_kubernetes = KubernetesUrl::parse(mirror).is_some()
            || mirror.starts_with(Repository::Kubernetes.upstream_url());
        if has_only_kubernetes { None } else { Some(mirror) }
    }

    /// Returns the expected fingerprints: those of the command line, or else those of the document.
    fn fingerprints(&self, repository: Repository, platform: &Platform) -> Vec<String> {
        let (from_options, source) = match repository {
            Repository::Kubernetes => (&self.fingerprint, &platform.packages.kubernetes),
            Repository::Docker => (&self.docker_fingerprint, &platform.packages.docker),
        };

        if from_options.is_empty()
            && let Some(source) = source
        {
            return source.fingerprints.clone();
        }
        from_options.clone()
    }
}

/// Reads the key file named on the command line, if any.
fn read_key_file(path: Option<&Path>) -> cli::Result<Option<KeyFile>> {
    let Some(path) = path else { return Ok(None) };

    let bytes = files::read(path, pki::openpgp::MAX_KEYRING_BYTES).context("reading the key")?;
    Ok(Some(KeyFile { path: path.display().to_string(), bytes }))
}

impl Inspection {
    /// Returns whether a guard blocks all changes. Fails if a key is missing.
    fn is_blocked(&self) -> cli::Result<bool> {
        if self.blockers.has_version_mismatch {
            return Ok(true);
        }

        if !self.blockers.missing_keys.is_empty() {
            let hint = "fetch it, compare its fingerprint, and give it with --key or --docker-key";
            return Err(Error::invalid_all("looking for keys", &self.blockers.missing_keys).hint(hint));
        }
        Ok(self.blockers.has_bad_key)
    }

    /// Prints the findings that forbid all changes: a bad key, or another version on a joined node.
    fn report_blockers(&self, out: &mut Out) -> cli::Result {
        let findings = self.report.findings.iter().map(|item| &item.finding);
        let blocking_findings: Vec<_> = findings.filter(|finding| self.is_blocking(finding)).collect();

        for finding in &blocking_findings {
            out.emit(*finding)?;
        }
        for finding in blocking_findings {
            let file = finding.file.as_deref().unwrap_or(&finding.check);
            cli::warn(format!("refused: {file}: {}", finding.why));
        }

        Ok(Answer::No)
    }

    fn is_blocking(&self, finding: &Finding) -> bool {
        let is_about_version = finding.check == joined::VERSION_CHECK;
        let is_about_bad_key = self.blockers.has_bad_key && finding.check.starts_with("key");
        finding.status == Status::Fail && (is_about_version || is_about_bad_key)
    }
}
