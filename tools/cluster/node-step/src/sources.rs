//! Asks the repositories that a host will have for the packages that it lacks, without changing the host.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use clap::Args as Group;
use cli::Context;
use fault::FailureReason;
use node::package_manager::output::{newest, upstream_version};
use node::package_manager::{self, CONTAINERD_PACKAGES, DISK_FULL, KUBERNETES_PACKAGES, Offer};
use node::{ContainerdSupport, Machine, PackageManager};
use process::ProcessExit;
use records::host_files::RUN_DIR;
use records::{Finding, Severity, Status};
use version::SemanticVersion as Version;

use crate::packages::{self, Containerd, DOCKER_FIX, OLDEST_CONTAINERD, parse_version};
use crate::step::{self, KUBELET_CONF, Result, Step, exists, text};

const CA_BUNDLES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// This host's name in the document
    name: String,
    /// Its roles, `monitored` and `backed-up`, separated by commas; '' checks only the keys
    roles: String,
    /// Its version of Kubernetes
    #[arg(value_name = "VERSION")]
    kubernetes: String,
    #[command(flatten)]
    containerd: Containerd,
    /// The options with which repo-setup will run
    #[arg(value_name = "ARG", trailing_var_arg = true, allow_hyphen_values = true)]
    setup: Vec<String>,
}

pub(crate) fn check(step: &mut Step, args: &Args) -> Result {
    let has_role = |role| args.roles.split(',').any(|name| name == role);
    let mut needed = Vec::new();
    if (has_role("control-plane") || has_role("worker")) && !exists(KUBELET_CONF) {
        needed = packages::missing_kubernetes(step, &args.kubernetes);
        if args.containerd.is_needed(step)? {
            match args.containerd.check_packaged(step) {
                Some(finding) => step.out.emit(&finding)?,
                None => needed.extend(CONTAINERD_PACKAGES),
            }
        }
    }

    needed.extend(["haproxy", "keepalived"].into_iter().filter(|name| has_role("lb") && !step.has(name)));
    if !needed.is_empty() && (has_role("control-plane") || has_role("lb")) && !step.has("nft") {
        cli::warn_with_hint(
            "without nft, requests may fail during later upgrades and reboots",
            "install the package nftables",
        );
    }
    if has_role("monitored") && !step.has("zabbix_agentd") {
        needed.push("zabbix-agent");
    }

    if has_role("backed-up") && (has_role("control-plane") || has_role("worker")) && !step.has("restic") {
        needed.push("restic");
    }
    if needed.is_empty() && args.setup.is_empty() {
        return Ok(());
    }

    let scratch = tempfile::Builder::new().prefix("sources.").tempdir_in(RUN_DIR).unavailable(RUN_DIR)?;
    // apt reads the keys as an ordinary user, and cp leaves a directory private if it creates it for a missing file.
    for path in ["", "etc", "etc/apt", "etc/pki"].map(|name| scratch.path().join(name)) {
        fs::create_dir_all(&path)
            .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o755)))
            .unavailable(RUN_DIR)?;
    }

    let root = scratch.path().to_string_lossy();
    let mut findings = stage(step, args, &root)?;
    if findings.is_empty() && !needed.is_empty() {
        findings = query(step, args, &needed, &root)?;
    }
    Ok(findings.iter().try_for_each(|finding| step.out.emit(finding))?)
}

/// Copies the sources to `root`, and sets them up there. Returns the reasons for which repo-setup refuses.
fn stage(step: &Step, args: &Args, root: &str) -> Result<Vec<Finding>> {
    let paths = package_manager::sources::PATHS.map(|path| format!("/{path}"));
    // Each distribution has only some of them.
    step.run(
        &[&["cp", "-aL", "--parents", "-t", root], &paths.each_ref().map(String::as_str)[..]].concat(),
        "",
    )?;
    if args.setup.is_empty() {
        return Ok(Vec::new());
    }

    let words = ["repo-setup", "apply", "--root", root, "--host", &args.name].into_iter();
    let words: Vec<_> = words.chain(args.setup.iter().map(String::as_str)).chain(["-"]).collect();
    let output = step.run(&words, step.document()?)?;
    let mut findings: Vec<Finding> = step::records(&output.stdout);
    findings.retain(|finding| finding.check.starts_with("key") && finding.status == Status::Fail);

    if findings.is_empty() && !matches!(output.exit, ProcessExit::Code(0 | 1)) {
        let fix = "correct --key, --docker-key and --mirror, or set up the repositories yourself";
        findings.push(step.finding(
            "repository",
            text(&output.stderr).lines().next().unwrap_or("repo-setup failed"),
            fix,
        ));
    }
    Ok(findings)
}

fn query(step: &Step, args: &Args, needed: &[&str], root: &str) -> Result<Vec<Finding>> {
    let unavailable = |cause: &str| {
        let fix = if cause.contains("ertificate") && !CA_BUNDLES.into_iter().any(exists) {
            "this host trusts no CA: install the package ca-certificates on it"
        } else {
            "check the host's sources, its network, --mirror and the keys"
        };
        let finding = step.finding("repository-unavailable", "a package repository cannot be read", fix);
        finding.with_current(cause.replace(root, ""))
    };

    let manager = match packages::detect_manager(step) {
        Ok(manager) => manager.with_staged_sources(root.as_ref(), step.platform()?.as_ref()),
        Err(error) => {
            let finding = step.finding("packages", &error.message, "install these packages yourself");
            return Ok(vec![finding.with_expected(needed.join(" "))]);
        }
    };
    let (offers, warning) = match manager.and_then(|manager| list_offers(&manager, needed)) {
        Ok((Some(offers), warning)) => (offers, warning),
        Err(error) if error.code != DISK_FULL => return Ok(vec![unavailable(&error.message)]),
        // /run is small. If the indexes do not fit, the installation will tell.
        _ => return Ok(Vec::new()),
    };

    let mut findings = compare(step, args, needed, &offers)?;
    // apt only warns of a repository that it cannot reach.
    if findings.iter().any(Finding::is_failing)
        && let Some(warning) = warning
    {
        findings.insert(0, unavailable(&warning));
    }
    Ok(findings)
}

/// Returns the offers, unless apt cannot tell them, and apt's warning.
fn list_offers(
    manager: &PackageManager,
    needed: &[&str],
) -> std::result::Result<(Option<Vec<Offer>>, Option<String>), FailureReason> {
    if !manager.is_apt() {
        return Ok((Some(manager.offers(needed)?), None));
    }
    let warning = manager.refresh()?;
    // A working apt always knows dpkg.
    Ok((manager.offers(&[&["dpkg"], needed].concat()).ok().filter(|offers| !offers.is_empty()), warning))
}

/// Returns the needed packages that are not offered; those of Kubernetes count only in this version.
fn absent<'a>(needed: &[&'a str], offers: &[Offer], kubernetes: &Version) -> Vec<&'a str> {
    let is_offered = |name: &str| {
        let mut offers = offers.iter().filter(|offer| offer.name == name);
        offers.any(|offer| !KUBERNETES_PACKAGES.contains(&name) || offer.has_version(kubernetes))
    };
    needed.iter().copied().filter(|name| !CONTAINERD_PACKAGES.contains(name) && !is_offered(name)).collect()
}

fn compare(step: &Step, args: &Args, needed: &[&str], offers: &[Offer]) -> Result<Vec<Finding>> {
    let kubernetes = parse_version(&args.kubernetes)?;
    let mut findings = Vec::new();
    if needed.contains(&"containerd") {
        findings.extend(compare_containerd(step, &args.containerd, offers, &kubernetes)?);
    }

    let (of_kubernetes, others): (Vec<_>, Vec<_>) =
        absent(needed, offers, &kubernetes).into_iter().partition(|name| KUBERNETES_PACKAGES.contains(name));
    if !of_kubernetes.is_empty() {
        let why = format!("no repository of this host has kubelet, kubeadm and kubectl {}", args.kubernetes);
        let fix =
            "check the version, and give the repository's signing key with packages.kubernetes or --key";
        let mut finding = step.finding("kubernetes-packages", &why, fix).with_expected(&args.kubernetes);
        finding.current = newest(offers, &of_kubernetes, None).map(|offer| offer.version.clone());
        finding.reference(format!(
            "https://pkgs.k8s.io/core:/stable:/v1.{}/deb/Release.key",
            kubernetes.numbers[1]
        ));
        findings.push(finding);
    }

    findings.extend(others.into_iter().map(|name| {
        let why = format!("no repository of this host has {name}");
        step.finding("packages", &why, "add the distribution's repository to the host").with_expected(name)
    }));
    Ok(findings)
}

fn compare_containerd(
    step: &Step,
    args: &Containerd,
    offers: &[Offer],
    kubernetes: &Version,
) -> Result<Option<Finding>> {
    let offered =
        |wanted: Option<&Version>| upstream_version(&newest(offers, &CONTAINERD_PACKAGES, wanted)?.version);
    let oldest = parse_version(OLDEST_CONTAINERD)?;
    if let Some(version) = offered(args.wanted_version()?.as_ref()).filter(|version| *version >= oldest) {
        let support = ContainerdSupport::of(version.numbers[0], kubernetes.numbers[1]);
        let finding = step.finding("containerd", ContainerdSupport::DEPRECATION, DOCKER_FIX);
        let warning = Finding { status: Status::Warn, severity: Severity::Medium, ..finding };
        return Ok(
            (support != ContainerdSupport::Supported).then(|| warning.with_current(version).with_expected(2))
        );
    }

    let or_newer = if args.wanted().is_some() { "" } else { " or newer" };
    let why = format!("no repository of this host has containerd {}{or_newer}", args.minimum());
    let mut finding = args.finding(step, &why, DOCKER_FIX);
    finding.current = offered(None).map(|version| version.to_string());

    let id = Machine::running().os_release().context("reading os-release")?.id;
    let directory =
        if ["debian", "ubuntu", "fedora", "rhel"].contains(&id.as_str()) { &id } else { "centos" };
    finding.reference(format!("https://download.docker.com/linux/{directory}/gpg"));
    Ok(Some(finding))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_packages_of_kubernetes_need_an_exact_version() {
        let offers = package_manager::output::offers(
            "kubelet | 1.34.30-1.1\nkubeadm | 1.34.3-1.1\nkubectl | 1.34.3\nhaproxy | 2.6\n",
        );
        let needed = ["kubelet", "kubeadm", "kubectl", "containerd", "haproxy", "keepalived"];
        assert_eq!(absent(&needed, &offers, &"1.34.3".parse().unwrap()), ["kubelet", "keepalived"]);
    }
}
